import { expect, it } from 'vitest';
import type { Entry } from '../../../../src/protocol/sync/file-entry.ts';
import {
  type FileHistory,
  isChangedOnNode,
  judgeWrites,
  type Write,
} from '../../../../src/sync/rules/write-clashes.ts';
import { makeJobId } from '../../../../src/util/index.ts';

const jobOf = (number: number) => makeJobId(number, new Uint8Array(16));
const HERE = jobOf(1);
const HERE_LATER = jobOf(2);
const THERE = jobOf(3);
const THERE_LATER = jobOf(4);
const FAILED_TRY = jobOf(5);
const OTHER_JOB = jobOf(6);
const PARTS = [HERE, HERE_LATER, THERE, THERE_LATER, FAILED_TRY].map((job) => ({
  job,
  isRepeated: job === FAILED_TRY,
}));

const fileWith = (hash: string): Entry => ({ kind: 'file', size: 1, mode: 0o644, timeUs: 0, hash });

const deletes = (job: string): Write => ({
  jobs: [job],
  isFromNode: job !== HERE && job !== HERE_LATER,
  entry: undefined,
  keepsContent: false,
  isConflict: false,
  losesRewrite: false,
});
const writes = (job: string, text: string): Write => ({ ...deletes(job), entry: fileWith(text) });
const appends = (job: string, text: string): Write => ({
  ...writes(job, text),
  keepsContent: true,
});
const conflicts = (job: string): Write => ({ ...writes(job, 'winner'), isConflict: true });

const historyOf = (changes: Write[], more: Partial<FileHistory> = {}): FileHistory => ({
  original: undefined,
  isInFolderOfCall: true,
  writes: changes,
  ...more,
});
const OLD = { original: fileWith('old') };
const FIXTURE: Entry = { kind: 'file', size: 7, mode: 0o644, timeUs: 5000, hash: 'fixture' };
const PROJECT = new Map([['fixtures/a', FIXTURE]]);

it.each([
  {
    what: 'a node deletes what was written here',
    history: historyOf([writes(HERE, 'a'), deletes(THERE)]),
    clash: 'deleted',
  },
  {
    what: 'the part here deletes what came from a node',
    history: historyOf([writes(THERE, 'a'), deletes(HERE)]),
    clash: 'deleted',
  },
  {
    what: 'a second part here deletes what the first wrote',
    history: historyOf([writes(HERE, 'a'), deletes(HERE_LATER)]),
    clash: 'deleted',
  },
  {
    what: 'a second part on a node replaces what the first wrote',
    history: historyOf([writes(THERE, 'a'), writes(THERE_LATER, 'b')]),
    clash: 'replaced',
  },
  {
    what: 'two parts write a file at once',
    history: historyOf([writes(HERE, 'a'), conflicts(THERE)]),
    clash: 'replaced',
  },
  {
    what: 'a part deletes a file of an earlier run',
    history: historyOf([deletes(HERE)], OLD),
    clash: undefined,
  },
  {
    what: 'a round deletes a file of an earlier run that a part has written anew',
    history: historyOf([deletes(HERE), { ...deletes(THERE), losesRewrite: true }], OLD),
    clash: 'deleted',
  },
  {
    what: 'a part deletes a copy that an earlier run has made with the time of its source',
    history: historyOf([deletes(HERE)], { original: FIXTURE }),
    clash: 'deleted older',
  },
  {
    what: 'a part deletes a link of an earlier run',
    history: historyOf([deletes(HERE)], { original: { kind: 'link', target: 'b' } }),
    clash: 'deleted older',
  },
  {
    what: 'a second try deletes what the first wrote',
    history: historyOf([writes(FAILED_TRY, 'a'), deletes(HERE)]),
    clash: 'deleted',
  },
  {
    what: "a node deletes what was written here, outside of the call's folder",
    history: historyOf([writes(HERE, 'a'), deletes(THERE)], { isInFolderOfCall: false }),
    clash: 'deleted',
  },
  {
    what: 'a part removes its own temporary file',
    history: historyOf([writes(HERE, 'a'), deletes(HERE)]),
    clash: undefined,
  },
  {
    what: 'two parts write the same content',
    history: historyOf([writes(HERE, 'a'), deletes(THERE), writes(THERE, 'a')]),
    clash: undefined,
  },
  {
    what: 'two parts append',
    history: historyOf([writes(HERE, 'a'), appends(THERE, 'ab')]),
    clash: undefined,
  },
  {
    what: 'a part writes a file of an earlier run anew that another has deleted',
    history: historyOf([deletes(HERE), writes(THERE, 'a')], OLD),
    clash: undefined,
  },
  {
    what: 'a second try replaces what the first wrote',
    history: historyOf([writes(FAILED_TRY, 'a'), writes(HERE, 'b')]),
    clash: undefined,
  },
  {
    what: "another command's job deletes a file",
    history: historyOf([writes(HERE, 'a'), deletes(OTHER_JOB)], { original: FIXTURE }),
    clash: undefined,
  },
  {
    what: "a file here vanishes outside of the call's folder",
    history: historyOf([deletes(HERE)], { original: FIXTURE, isInFolderOfCall: false }),
    clash: undefined,
  },
])('the clash is $clash if $what', ({ history, clash }) => {
  expect(judgeWrites(new Map([['out/a', history]]), PARTS, PROJECT).clash?.kind).toBe(clash);
});

it.each([
  { who: 'a part on a node', write: writes(THERE, 'a'), isCertain: true },
  { who: 'a part here, or a person', write: writes(HERE, 'a'), isCertain: false },
  {
    who: 'a part on a node, or another job there',
    write: { ...writes(THERE, 'a'), jobs: [THERE, OTHER_JOB] },
    isCertain: false,
  },
])(
  'a change by $who is certain to come from the parts on a node: $isCertain',
  ({ write, isCertain }) => {
    expect(isChangedOnNode(historyOf([write]), new Set([HERE, THERE]))).toBe(isCertain);
  },
);
