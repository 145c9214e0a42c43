import { expect, test } from 'vitest';
import {
  jobMessageWithKinds,
  queryMessageWithKinds,
  recordWithKinds,
  responseWithKinds,
  treeMessageWithKinds,
} from '../../../src/compat/earlier-sentences.ts';
import type { QueryMessage } from '../../../src/protocol/jobs/job-query.ts';
import type { JobMessage } from '../../../src/protocol/jobs/jobs.ts';
import type { TreeMessage } from '../../../src/protocol/sync/tree-session.ts';
import { makeJobId } from '../../../src/util/ids.ts';
import { jobRecord } from '../../fixtures/job-record.ts';

const JOB = makeJobId(1, new Uint8Array(16));
const OTHER_JOB = makeJobId(2, new Uint8Array(16));
const EARLIER_PROTOCOL = 5;
const PRESENT_PROTOCOL = 6;

// The sentences of this file are those of release 1.1.0.
const ORIGIN_DOWN =
  'the daemon of this node went down: what had been started of the command was ended';
const TUNNEL = 'leads its localhost:5432 back to this machine while the command runs';
const held = (job: string): string =>
  `what it changed on tower is held, since it timed out: \`meshwork apply ${job}\` applies it here`;

const failed = (code: string, message: string) =>
  jobRecord({ job: JOB, executed_on: 'tower', error: { code, message } });
const grant = { t: 'job.reserved', differs: ['runs node 20.1.0', TUNNEL] } as JobMessage;

test.each([
  { code: 'lost', message: ORIGIN_DOWN, kind: 'node_down' },
  {
    code: 'lost',
    message: 'tower ended the command before it was done, as it went down: it ran in part',
    kind: 'node_down',
  },
  { code: 'lost', message: 'its client did not come back', kind: undefined },
  { code: 'incomplete', message: held(JOB), kind: 'changes_wait' },
  { code: 'incomplete', message: held(OTHER_JOB), kind: 'changes_missing' },
  {
    code: 'incomplete',
    message: 'what it changed on tower is lost: gone',
    kind: 'changes_missing',
  },
  { code: 'incomplete', message: 'part of the output was lost', kind: undefined },
])('the earlier error $message is of the kind $kind', ({ code, message, kind }) => {
  expect(recordWithKinds(failed(code, message)).error).toEqual({ code, message, kind });
});

test('the records in the answer of an earlier node get the kinds of their errors', () => {
  const answer = { kind: 'records', records: [failed('lost', ORIGIN_DOWN)] };

  const read = queryMessageWithKinds(
    { t: 'query.answer', answer } as QueryMessage,
    EARLIER_PROTOCOL,
  );

  expect(read).toMatchObject({ answer: { records: [{ error: { kind: 'node_down' } }] } });
});

const PAST_END = {
  code: 'offset_out_of_range',
  message: `offset 99 is past the end: stdout of job ${JOB} has 12 bytes; nothing was read`,
};

test("an earlier node's refusal of a read past the end tells the size of the log", () => {
  const refusal = { t: 'query.answer', id: 1, answer: { kind: 'error', ...PAST_END } } as const;

  expect(queryMessageWithKinds(refusal, EARLIER_PROTOCOL)).toMatchObject({
    answer: { log_bytes: 12 },
  });
});

test("an earlier daemon's refusal of a read past the end tells the size of the log", () => {
  const refusal = { t: 'response', id: 1, ok: false, error: PAST_END } as const;

  expect(responseWithKinds(refusal, 'logs')).toMatchObject({ error: { log_bytes: 12 } });
});

test.each([
  { method: 'job', resultWith: (record: object) => record },
  { method: 'wait', resultWith: (record: object) => record },
  { method: 'jobs', resultWith: (record: object) => ({ jobs: [record] }) },
  { method: 'watch', resultWith: (record: object) => ({ records: [record] }) },
] as const)(
  "an earlier daemon's answer to $method gets the kinds of its errors",
  ({ method, resultWith }) => {
    const result = resultWith(failed('lost', ORIGIN_DOWN));

    expect(responseWithKinds({ t: 'response', id: 1, ok: true, result }, method)).toMatchObject({
      result: resultWith({ error: { kind: 'node_down' } }),
    });
  },
);

test.each([
  'localhost:5432 leads to tower; `meshwork ports close 5432` frees it',
  'port 5432 of tower is not open here: 5432 is taken here',
  'tower opens no port by hand: it runs an earlier release',
])("an earlier daemon's notice on a port is recognised: %s", (notice) => {
  const result = jobRecord({ notices: ['another notice', notice] });

  expect(responseWithKinds({ t: 'response', id: 1, ok: true, result }, 'job')).toMatchObject({
    result: { port_notice: notice },
  });
});

test('the tunnel that an earlier node announces is recognised', () => {
  expect(jobMessageWithKinds(grant, EARLIER_PROTOCOL)).toMatchObject({ tunnel_phrase: TUNNEL });
});

test('the sentences of a node that names their kinds are not read', () => {
  expect(jobMessageWithKinds(grant, PRESENT_PROTOCOL)).not.toHaveProperty('tunnel_phrase');
});

test('the notice of an earlier node on differing packages is recognised', () => {
  const onPackages = 'dependencies there, made by `npm ci`, differ from those here: left-pad';
  const ready = { t: 'ws.ready', notices: ['another notice', onPackages] } as TreeMessage;

  expect(treeMessageWithKinds(ready, EARLIER_PROTOCOL)).toMatchObject({
    package_notices: [onPackages],
  });
});

test.each([
  { notice: held(JOB), facts: { remedies: [held(JOB)] } },
  { notice: held(OTHER_JOB), facts: undefined },
])('the facts of the earlier notice $notice are found', ({ notice, facts }) => {
  const record = jobRecord({ job: JOB, notices: [notice] });

  expect(recordWithKinds(record).notice_facts).toEqual(facts);
});

test.each([
  { code: 'tool_missing', text: 'has no pnpm, which the command runs', fields: { tool: 'pnpm' } },
  { code: 'sync', text: 'was told to start too early', fields: { grammar: 'predicate' } },
  { code: 'other', text: 'its disk is full', fields: { grammar: 'clause' } },
])("an earlier node's reason $text gets its fields", ({ code, text, fields }) => {
  const refusal = { t: 'job.refused', reasons: [{ code, text }] } as JobMessage;

  expect(jobMessageWithKinds(refusal, EARLIER_PROTOCOL)).toMatchObject({ reasons: [fields] });
});

test("a node's own advice on a folder that it lacks is cut off", () => {
  const cause = 'the directory "/work" does not exist on that node';
  const text = `${cause}. Files go along with a project alone: run \`git init\` in that folder`;
  const refusal = { t: 'job.refused', reasons: [{ code: 'cwd_missing', text }] } as JobMessage;

  expect(jobMessageWithKinds(refusal, PRESENT_PROTOCOL)).toMatchObject({
    reasons: [{ text: cause }],
  });
});
