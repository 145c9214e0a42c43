// Builds the MCP result of a batch (`parallel_execute`) within the size that clients accept.
import { messageOf } from '../util/index.ts';
import {
  type BatchEntry,
  boundedRun,
  brief,
  briefChanges,
  briefError,
  askingForEnd,
  type ResultTerms,
} from './run-report.ts';
import { RESULT_CHARS_MAX } from './clients.ts';
import type { OutputFile } from './output-capture.ts';
import { fitText, jsonChars, escaped, type JsonDocument } from './shown-text.ts';
import { changeCounts } from '../client/run-reports.ts';

const COMMAND_CHARS = { full: 2000, compact: 300, minimal: 80 } as const;
const COMPACT_CHANGES_MAX = 5;
const ERROR_CHARS = { compact: 500, minimal: 160 } as const;

/** How much a batch's result says about each command: the more commands, the less. */
const BATCH_FORMS = ['full', 'compact', 'minimal'] as const;
type BatchForm = (typeof BATCH_FORMS)[number];

/**
 * Share of the result that entries may take without outputs. If they need more, the next shorter
 * form is used.
 */
const BARE_SHARE_MAX: Readonly<Record<BatchForm, number>> = {
  full: 0.5,
  compact: 0.7,
  minimal: 0.95,
};
/** An output that has to be cut gets at least this many characters, or is left out. */
const SHARE_CHARS_MIN = 120;
const NODES_COUNTED_MAX = 32;
const FITTING_TRIES_MAX = 12;
const CUT_MARK = '\n[... cut ...]\n';

type Shorten = (entry: JsonDocument) => JsonDocument;

interface BatchOptions extends ResultTerms {
  readonly wallMs: number;
  /** Makes the file for all results if some are not shown completely. */
  readonly openFile: () => OutputFile;
  readonly notices?: readonly string[];
  /** Makes the form in which the client gets an entry, so that only what it gets is counted. */
  readonly shorten?: Shorten | undefined;
}

/**
 * The result of `parallel_execute`, in order of the commands. If it is cut, a notice names a file
 * with more.
 */
export function batchDocument(entries: readonly BatchEntry[], options: BatchOptions): JsonDocument {
  const envelope = batchSummary(entries, options);
  let kept: string | null = null;
  let budget = options.charsMax;
  for (let tries = 1; ; tries++) {
    const { results, cut } = resultsWithin(entries, budget - jsonChars(envelope), options.shorten);
    if (cut) kept ??= saveResults(entries, options.openFile);
    const leftOut = entries.length - results.length;
    const document = {
      ...envelope,
      notices: [...envelope.notices, ...(kept === null ? [] : [kept])],
      ...(leftOut === 0 ? {} : { results_left_out: leftOut }),
      results,
    };
    const excess = jsonChars(document) - options.charsMax;
    if (excess <= 0 || tries > FITTING_TRIES_MAX) return document;
    budget -= excess;
  }
}

function batchSummary(entries: readonly BatchEntry[], options: BatchOptions) {
  const succeeded = entries.filter((entry) => entry.outcome.run.success === true).length;
  const unfinished = entries.filter(isUnfinished).length;
  const counts = new Map<string, number>();
  for (const { outcome } of entries) {
    if (outcome.run.executed_on === null) continue;
    const name = escaped(outcome.run.executed_on);
    if (counts.has(name) || counts.size < NODES_COUNTED_MAX)
      counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  return {
    notices: [...(options.notices ?? [])],
    succeeded,
    failed: entries.filter(isFailure).length,
    ...(unfinished === 0 ? {} : { unfinished, next: nextStep(unfinished, options.waitS) }),
    wall_ms: Math.round(options.wallMs),
    ran_on: Object.fromEntries(counts),
  };
}

const isFailure = (entry: BatchEntry): boolean => entry.outcome.run.success === false;
const isUnfinished = (entry: BatchEntry): boolean => entry.outcome.run.state !== 'finished';

const nextStep = (unfinished: number, waitS: number): string =>
  `${unfinished === 1 ? '1 command goes' : `${unfinished} commands go`} on; do not start them again. Call job_output with the job_id of an entry, ${askingForEnd(waitS)}.`;

/** An entry while its outputs are being fitted in. */
interface Draft {
  readonly entry: BatchEntry;
  readonly withoutOutput: JsonDocument;
  readonly shown: { stdout: string; stderr: string };
  isCut: boolean;
}

const emptyDraft = (entry: BatchEntry, withoutOutput: JsonDocument): Draft => ({
  entry,
  withoutOutput,
  shown: { stdout: '', stderr: '' },
  isCut: false,
});

/**
 * Chooses the fullest form of entries that leaves space for outputs. If even the shortest is too
 * long, omits some.
 */
function resultsWithin(
  entries: readonly BatchEntry[],
  charsMax: number,
  shorten: Shorten = (entry) => entry,
): { results: JsonDocument[]; cut: boolean } {
  for (const form of BATCH_FORMS) {
    const slots = entries.map((entry) => emptyDraft(entry, shorten(bareEntry(entry, form))));
    const bareChars = charsOf(slots);
    const charsLeft = charsMax - bareChars;
    const fits =
      charsLeft >= sum(slots.map((slot) => needOf(slot, 'stdout') + needOf(slot, 'stderr')));
    if (!fits && bareChars > charsMax * BARE_SHARE_MAX[form]) continue;
    fill(slots, charsLeft);
    return {
      results: slots.map(filledEntry),
      cut: form !== 'full' || slots.some(({ isCut }) => isCut),
    };
  }
  const some = choose(entries, charsMax * BARE_SHARE_MAX.compact);
  fill(some, charsMax - charsOf(some));
  return { results: some.map(filledEntry), cut: true };
}

/** As many entries as fit, failures first. Each has its index, since others are missing. */
function choose(entries: readonly BatchEntry[], charsMax: number): Draft[] {
  const chosen: Draft[] = [];
  let charsLeft = charsMax;
  for (const entry of [...entries.filter(isFailure), ...entries.filter((one) => !isFailure(one))]) {
    const withoutOutput = { index: entry.index, ...bareEntry(entry, 'minimal') };
    charsLeft -= jsonChars(withoutOutput) + 1;
    if (charsLeft < 0) break;
    chosen.push(emptyDraft(entry, withoutOutput));
  }
  return chosen.sort((a, b) => a.entry.index - b.entry.index);
}

const sum = (numbers: readonly number[]): number =>
  numbers.reduce((total, number) => total + number, 0);
const charsOf = (slots: readonly Draft[]): number =>
  sum(slots.map(({ withoutOutput }) => jsonChars(withoutOutput) + 1));

/** The characters that an output would add to its entry as JSON, if shown whole. */
function needOf({ entry, withoutOutput }: Draft, stream: 'stdout' | 'stderr'): number {
  const chars = entry.outcome[stream].escapedChars(RESULT_CHARS_MAX);
  return chars === 0 || stream in withoutOutput ? chars : chars + jsonChars({ [stream]: '' });
}

/** Divides the remaining characters among the outputs, those of failures first. */
function fill(slots: readonly Draft[], charsLeft: number): void {
  let left = Math.max(0, charsLeft);
  for (const failures of [true, false]) {
    const wants = slots
      .filter(({ entry }) => isFailure(entry) === failures)
      .flatMap((slot) =>
        (['stderr', 'stdout'] as const).map((stream) => ({
          slot,
          stream,
          need: needOf(slot, stream),
        })),
      )
      .filter(({ need }) => need > 0)
      .sort((a, b) => a.need - b.need);
    // Outputs get equal shares, but none more than it needs (max-min fairness).
    // If the shares are below SHARE_CHARS_MIN, the first outputs that fit are shown whole instead.
    for (const [done, { slot, stream, need }] of wants.entries()) {
      const share = Math.floor(left / (wants.length - done));
      const isShareUseful = share >= need || share >= SHARE_CHARS_MIN;
      const wholeOrNothing = need <= left ? need : 0;
      const useful = isShareUseful ? Math.min(need, share) : wholeOrNothing;
      left -= useful;
      const { head, tail } = slot.entry.outcome[stream].text();
      const fit = useful === 0 ? { text: '', cut: true } : fitText(head, tail, CUT_MARK, useful);
      slot.shown[stream] = fit.text;
      slot.isCut ||= fit.cut;
    }
  }
}

/**
 * Writes the results to a file, a JSON line each, up to its limit.
 * @returns a notice: its path, or why it failed
 */
function saveResults(entries: readonly BatchEntry[], openFile: () => OutputFile): string {
  const what = 'not everything is shown here (what an entry does not name, it may still have)';
  try {
    const file = openFile();
    try {
      for (const entry of entries)
        file.write(Buffer.from(`${JSON.stringify(wholeEntry(entry))}\n`));
    } finally {
      file.close();
    }
    const all = file.truncated ? 'the first results are' : 'all results are';
    return escaped(
      `${what}: ${all} in ${file.path} on this machine, one JSON object a line, in order`,
    );
  } catch (error) {
    return escaped(`${what}, and the results could not be kept in a file: ${messageOf(error)}`);
  }
}

/**
 * An entry for the file of all results. A very long output is given as its two ends and its file's
 * path, if any.
 */
function wholeEntry({ index, command, outcome }: BatchEntry): JsonDocument {
  const whole = (stream: 'stdout' | 'stderr'): Record<string, string> => {
    const { head, tail } = outcome[stream].text();
    if (tail === null) return { [stream]: head };
    const file = outcome.run.state === 'finished' ? outcome[stream].saveToFile() : null;
    return {
      [stream]: `${head}${CUT_MARK}${tail}`,
      ...(file === null ? {} : { [`${stream}_file`]: file.path }),
    };
  };
  return { index, command, ...outcome.run, ...whole('stdout'), ...whole('stderr') };
}

export function bareEntry(entry: BatchEntry, form: BatchForm): JsonDocument {
  const { run } = entry.outcome;
  const command = brief(entry.command, COMMAND_CHARS[form]);
  if (form === 'full') return { command, ...boundedRun(run) };
  const outcome = {
    ...(run.state === 'finished' ? {} : { state: run.state, job_id: run.job_id }),
    ...(run.reason === 'exited' || run.state !== 'finished' ? {} : { reason: run.reason }),
    ...(run.signal === null ? {} : { signal: run.signal }),
    ...briefError(run.error, ERROR_CHARS[form]),
  };
  if (form === 'minimal') return { command, return_code: run.return_code, ...outcome };
  const notices = run.notices.length === 0 ? {} : { notices: boundedRun(run).notices.slice(0, 2) };
  const { return_code, executed_on, success } = boundedRun(run);
  const hasChanges = Object.values(changeCounts(run.changes)).some((count) => count > 0);
  const changes = hasChanges ? { changes: briefChanges(run.changes, COMPACT_CHANGES_MAX) } : {};
  return {
    command,
    ...notices,
    return_code,
    executed_on,
    stdout: '',
    stderr: '',
    ...changes,
    success,
    // The output of a failure may be cut, and job_output needs the id.
    ...(success === false && run.job_id !== null ? { job_id: run.job_id } : {}),
    ...outcome,
  };
}

/** An entry with its outputs. In the shortest form, an output without text gets no field. */
function filledEntry({ withoutOutput, shown: outputs, isCut }: Draft): JsonDocument {
  const included = Object.entries(outputs).filter(
    ([stream, text]) => stream in withoutOutput || text !== '',
  );
  // Without outputs `truncated` is left out: it could come a thousand times, and the batch's notice
  // covers it.
  return {
    ...withoutOutput,
    ...Object.fromEntries(included),
    ...(isCut && included.length > 0 ? { truncated: true } : {}),
  };
}
