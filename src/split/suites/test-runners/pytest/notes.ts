// Reads what meshwork's plugins for pytest have noted, and turns the notes of a run into a report.
import { hash } from 'node:crypto';
import { z } from 'zod';
import { addCount, MS_PER_SECOND } from '../../../../util/index.ts';
import { jsonLines } from '../../../shell-lines.ts';
import { CannotSplit, type Report, type TestCase } from '../../test-runner.ts';

const words = z.array(z.string());

const noteSchema = z.discriminatedUnion('kind', [
  /** `why` completes the words "it runs whole: ". */
  z.object({ kind: z.literal('refused'), why: z.string() }),
  z.object({
    kind: z.literal('listed'),
    units: z.array(
      z.object({
        id: z.string(),
        /** One entry for each test. */
        functions: words,
        /** The tests that a mark skips or expects to fail. */
        skips: words,
      }),
    ),
    files_without_tests: words,
    plugins: words,
    settings: z.string(),
    workers: z.number(),
    has_coverage: z.boolean(),
    hook_after_all: z.string().nullable(),
    /** The ids of the tests that `-k`, `-m` or a plugin has left out. */
    deselected: words,
  }),
  /** These two are a `ReportedDependence`. */
  z.object({ kind: z.literal('shared memory'), hook: z.string() }),
  z.object({ kind: z.literal('skip by plugin'), plugin: z.string(), unit: z.string() }),
  /** `options` are the call's arguments without its paths. */
  z.object({ kind: z.literal('began'), options: words }),
  z.object({ kind: z.literal('collected'), functions: z.array(z.tuple([z.string(), words])) }),
  z.object({
    kind: z.literal('result'),
    unit: z.string(),
    name: z.string(),
    /**
     * Mostly `collect`, `setup`, `call`, `subtest` or `teardown`. Plugins add their own, as they
     * add outcomes.
     */
    phase: z.string().nullable(),
    outcome: z.string(),
    seconds: z.number(),
    message: z.string(),
    /** The report as pytest serializes it. */
    data: z.unknown(),
  }),
  z.object({ kind: z.literal('handed back'), units: words }),
  z.object({ kind: z.literal('ended'), has_stopped_early: z.boolean() }),
  /** `exit_code` follows from the reports and the coverage, before a plugin may change it. */
  z.object({ kind: z.literal('replayed'), exit_code: z.number() }),
]);

export type Note = z.infer<typeof noteSchema>;
export type NoteOf<Kind extends Note['kind']> = Extract<Note, { kind: Kind }>;

/** @throws if a note is malformed */
export const notesIn = (text: string): Note[] => z.array(noteSchema).parse(jsonLines(text));

export function notesOf<Kind extends Note['kind']>(
  kind: Kind,
  notes: readonly Note[],
): NoteOf<Kind>[] {
  return notes.filter((note): note is NoteOf<Kind> => note.kind === kind);
}

/** @throws CannotSplit if one of meshwork's plugins has found a reason to run whole */
export function checkNotRefused(notes: readonly Note[]): void {
  const [refused] = notesOf('refused', notes);
  if (refused !== undefined) throw new CannotSplit(refused.why);
}

export const makeupOf = (functions: readonly string[]): string =>
  hash('sha256', functions.toSorted().join('\n'));

/**
 * A test has one report for each phase, and counts as pytest counts it. A subtest counts only if it
 * does not pass.
 */
function caseOf(result: NoteOf<'result'>, options: readonly string[]): TestCase | null {
  const { unit, name, phase, outcome: status, seconds, message } = result;
  const test = { unit, file: unit, name, message, ms: seconds * MS_PER_SECOND };
  if (status === 'failed') return { ...test, status, selector: options };
  if (status === 'skipped' || (status === 'passed' && phase === 'call')) return { ...test, status };
  return null;
}

/** If the process has died, the test that had begun and not ended is the one that failed. */
function crashedCaseOf(
  results: readonly NoteOf<'result'>[],
  options: readonly string[],
): TestCase[] {
  const last = results.at(-1);
  if (last === undefined || last.phase === 'teardown' || last.phase === 'collect') return [];
  const message = 'pytest ended in the middle of this test';
  return [
    {
      unit: last.unit,
      file: last.unit,
      name: last.name,
      status: 'failed',
      ms: 0,
      message,
      selector: options,
    },
  ];
}

export function reportOf(notes: readonly Note[], { hasFailed }: { hasFailed: boolean }): Report {
  const results = notesOf('result', notes);
  const options = notesOf('began', notes)[0]?.options ?? [];
  const [ended] = notesOf('ended', notes);

  const ran = new Map<string, number>();
  for (const { unit, phase, seconds } of results)
    addCount(ran, unit, phase === 'subtest' ? 0 : seconds * MS_PER_SECOND);

  const cases = results.flatMap((result) => caseOf(result, options) ?? []);
  const crashed = ended === undefined && hasFailed ? crashedCaseOf(results, options) : [];
  return { ran, cases: [...cases, ...crashed], hasStoppedEarly: ended?.has_stopped_early ?? true };
}

/**
 * The report of a part. It leaves out what pytest has said of other files while it collected.
 * @throws if the part's results don't count
 */
export function partReportOf(notes: readonly Note[], ids: readonly string[]): Report {
  checkNotRefused(notes);
  if (notesOf('ended', notes).length === 0)
    throw new Error('pytest did not reach the end of its session');

  const handedBack = notesOf('handed back', notes)[0]?.units ?? [];
  const unitsOfPart = new Set(ids);
  for (const id of handedBack) unitsOfPart.delete(id);
  const ownNotes = notes.filter(
    (note) => note.kind !== 'result' || note.phase !== 'collect' || unitsOfPart.has(note.unit),
  );
  const functions = new Map(notesOf('collected', notes)[0]?.functions);
  return {
    ...reportOf(ownNotes, { hasFailed: false }),
    handedBack,
    dependences: [...notesOf('shared memory', notes), ...notesOf('skip by plugin', notes)],
    makeups: new Map(ids.map((id) => [id, makeupOf(functions.get(id) ?? [])])),
  };
}
