import { addCount, countOf, firstThatFit, messageOf, sumOf, totalOf } from '../../util/index.ts';
import { awayText, silenceText } from '../../jobs/rules/node-away-text.ts';
import { shownRun } from '../../jobs/rules/run-object.ts';
import {
  type BatchEntry,
  boundedRun,
  askingForEnd,
  lacksRedraws,
  type ResultTerms,
} from './run-report.ts';
import { brief, briefChanges, briefError, briefNotices } from './brief-fields.ts';
import type { OutputCapture } from '../output/output-capture.ts';
import type { OutputFile } from '../output/output-files.ts';
import { redrawsNotice } from '../output/output-filter.ts';
import { fitText, jsonChars, escaped, type JsonDocument } from './shown-text.ts';
import { changeCounts, type RunReport } from '../../client/run-reports.ts';

const COMMAND_CHARS = { full: 2000, compact: 300, minimal: 80 } as const;
const COMPACT_CHANGES_MAX = 5;
const COMPACT_NOTICES_MAX = 2;
const COMPACT_DETAIL_CHARS_MAX = 300;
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
/** The same share once entries are left out anyway. The rest is for the outputs of those shown. */
const CHOSEN_BARE_SHARE_MAX = 0.7;
/** An output that has to be cut gets at least this many characters, or is left out. */
const SHARE_CHARS_MIN = 120;
const NODES_COUNTED_MAX = 32;
const FITTING_TRIES_MAX = 12;
const CUT_MARKER = '\n[... cut ...]\n';

type Shorten = (entry: JsonDocument) => JsonDocument;

interface BatchOptions extends ResultTerms {
  readonly wallMs: number;
  /** Makes the file for all results if some are not shown completely. */
  readonly openFile: () => OutputFile;
  readonly notices?: readonly string[];
}

/**
 * The result of `parallel_execute`, in order of the commands. If it is cut, a notice names a file
 * with more.
 */
export function batchDocument(entries: readonly BatchEntry[], options: BatchOptions): JsonDocument {
  const summary = batchSummary(entries, options);
  let fileNotice: string | null = null;

  // The notice and the count of what is left out need space, too, which the next try takes off.
  let resultsCharsMax = options.charsMax - jsonChars(summary);
  for (let tries = 1; ; tries++) {
    const { results, isCut, form } = resultsWithin(entries, resultsCharsMax, options.shorten);
    if (isCut) fileNotice ??= saveResults(entries, options.openFile);

    const leftOut = entries.length - results.length;
    const document = {
      ...summary,
      notices: [
        ...summary.notices,
        ...(fileNotice === null ? [] : [fileNotice]),
        ...(form === 'minimal' ? firstNoticesOf(entries) : []),
      ],
      ...(leftOut > 0 && { results_left_out: leftOut }),
      results,
    };

    const excess = jsonChars(document) - options.charsMax;
    if (excess <= 0 || tries > FITTING_TRIES_MAX) return document;
    resultsCharsMax -= excess;
  }
}

function batchSummary(
  entries: readonly BatchEntry[],
  { notices = [], waitS, wallMs }: BatchOptions,
) {
  const unfinished = entries.filter(isUnfinished).length;
  const ofRedraws = entries.some(({ outcome }) => lacksRedraws(outcome))
    ? [redrawsNotice('ID')]
    : [];
  return {
    notices: [...waitNotices(entries), ...notices, ...ofRedraws],
    succeeded: entries.filter(isSuccess).length,
    failed: entries.filter(isFailure).length,
    ...(unfinished > 0 && { unfinished, next: nextStep(unfinished, waitS) }),
    wall_ms: Math.round(wallMs),
    ran_on: countsByNode(entries),
  };
}

/** Says for what commands wait. In a large batch, the entries have no room for that. */
function waitNotices(entries: readonly BatchEntry[]): string[] {
  const runs = entries.map(({ outcome }) => outcome.run);
  const aways = runs.flatMap(({ away }) => away ?? []);
  const ofSilence = [...new Map(aways.map((away) => [away.node, away])).values()].map((away) => {
    if (away.restarting === true) return awayText(away);
    const { length: count } = aways.filter(({ node }) => node === away.node);
    return `${silenceText(away)}, and ${countOf(count, 'command waits', 'commands wait')} for it`;
  });

  const queued = runs.filter(({ state }) => state === 'queued');
  const reason = queued[0]?.detail;
  const ofQueue = `${countOf(queued.length, 'command is', 'commands are')} queued. The first: ${reason}`;
  return briefNotices(reason === undefined ? ofSilence : [...ofSilence, ofQueue]);
}

/** Entries in the shortest form have no notices, so the batch shows the first few. */
function firstNoticesOf(entries: readonly BatchEntry[]): string[] {
  const notices = new Set(entries.flatMap(({ outcome }) => outcome.run.notices));
  return briefNotices([...notices].slice(0, COMPACT_NOTICES_MAX));
}

function countsByNode(entries: readonly BatchEntry[]): Record<string, number> {
  const counts = new Map<string, number>();
  for (const { outcome } of entries) {
    if (outcome.run.executed_on === null) continue;
    const name = escaped(outcome.run.executed_on);
    if (counts.has(name) || counts.size < NODES_COUNTED_MAX) addCount(counts, name);
  }
  return Object.fromEntries(counts);
}

const isSuccess = (entry: BatchEntry): boolean => entry.outcome.run.success === true;
const isFailure = (entry: BatchEntry): boolean => entry.outcome.run.success === false;
const isUnfinished = (entry: BatchEntry): boolean => entry.outcome.run.state !== 'finished';

const nextStep = (unfinished: number, waitS: number): string =>
  `${countOf(unfinished, 'command goes', 'commands go')} on; do not start them again. Call job_output with the job_id of an entry, ${askingForEnd(waitS)}.`;

/** An entry before its outputs are fitted in. */
interface Draft {
  readonly entry: BatchEntry;
  readonly withoutOutput: JsonDocument;
}

interface FittedResults {
  readonly results: readonly JsonDocument[];
  /** Whether any output, field or entry is missing from them. */
  readonly isCut: boolean;
}

/**
 * Chooses the fullest form of entries that leaves space for outputs. If even the shortest is too
 * long, omits some.
 */
function resultsWithin(
  entries: readonly BatchEntry[],
  charsMax: number,
  shorten: Shorten = (entry) => entry,
): FittedResults & { readonly form: BatchForm } {
  for (const form of BATCH_FORMS) {
    const drafts = entries.map((entry) => ({
      entry,
      withoutOutput: shorten(bareEntry(entry, form)),
    }));
    const bareChars = charsOf(drafts);
    const outputChars = sumOf(outputsOf(drafts), ({ neededChars }) => neededChars);

    const fitsWhole = bareChars + outputChars <= charsMax;
    const leavesSpace = bareChars <= charsMax * BARE_SHARE_MAX[form];
    if (!fitsWhole && !leavesSpace) continue;

    const { results, isCut } = withOutputs(drafts, charsMax - bareChars);
    return { results, isCut: isCut || form !== 'full', form };
  }

  const chosen = draftsThatFit(entries, charsMax * CHOSEN_BARE_SHARE_MAX);
  const { results } = withOutputs(chosen, charsMax - charsOf(chosen));
  return { results, isCut: true, form: 'minimal' };
}

/** As many entries as fit, failures first. Each has its index, since others are missing. */
function draftsThatFit(entries: readonly BatchEntry[], charsMax: number): Draft[] {
  const failuresFirst = [...entries.filter(isFailure), ...entries.filter((one) => !isFailure(one))];

  const drafts = failuresFirst.map((entry) => ({
    entry,
    withoutOutput: { index: entry.index, ...bareEntry(entry, 'minimal') },
  }));
  const chosen = firstThatFit(drafts, charsMax, (draft) => charsOf([draft]));
  return chosen.sort((a, b) => a.entry.index - b.entry.index);
}

/** The length of these entries in a list of JSON, each with its comma. */
const charsOf = (drafts: readonly Draft[]): number =>
  sumOf(drafts, ({ withoutOutput }) => jsonChars(withoutOutput) + 1);

interface Output {
  readonly capture: OutputCapture;
  /** The characters that it would add to its entry as JSON, if shown whole. */
  readonly neededChars: number;
}

/** How many characters each output gets. An empty output has no share. */
type Shares = ReadonlyMap<OutputCapture, number>;

/** The outputs of these entries that are not empty. stderr comes first, to win a tie for space. */
function outputsOf(drafts: readonly Draft[]): Output[] {
  const outputs: Output[] = [];
  for (const { entry, withoutOutput } of drafts) {
    for (const stream of ['stderr', 'stdout'] as const) {
      const capture = entry.outcome[stream];
      const textChars = capture.escapedChars();
      if (textChars === 0) continue;

      const fieldChars = stream in withoutOutput ? 0 : jsonChars({ [stream]: '' });
      outputs.push({ capture, neededChars: textChars + fieldChars });
    }
  }
  return outputs;
}

/** Divides the remaining characters among the outputs, those of failures first. */
function withOutputs(drafts: readonly Draft[], charsLeft: number): FittedResults {
  const failures = drafts.filter(({ entry }) => isFailure(entry));
  const others = drafts.filter(({ entry }) => !isFailure(entry));

  const chars = Math.max(0, charsLeft);
  const ofFailures = shareOut(outputsOf(failures), chars);
  const ofOthers = shareOut(outputsOf(others), chars - totalOf([...ofFailures.values()]));
  const shares = new Map([...ofFailures, ...ofOthers]);

  const filled = drafts.map((draft) => filledEntry(draft, shares));
  return { results: filled.map(({ result }) => result), isCut: filled.some(({ isCut }) => isCut) };
}

/**
 * Outputs get equal shares, but none more than it needs (max-min fairness). If the shares are below
 * SHARE_CHARS_MIN, the first outputs that fit are shown whole instead.
 */
function shareOut(outputs: readonly Output[], chars: number): Shares {
  const shortestFirst = outputs.toSorted((a, b) => a.neededChars - b.neededChars);

  const shares = new Map<OutputCapture, number>();
  let charsLeft = chars;
  for (const [servedCount, { capture, neededChars }] of shortestFirst.entries()) {
    const equalShare = Math.floor(charsLeft / (outputs.length - servedCount));
    const wholeOrNothing = neededChars <= charsLeft ? neededChars : 0;
    const share =
      equalShare >= SHARE_CHARS_MIN ? Math.min(neededChars, equalShare) : wholeOrNothing;

    shares.set(capture, share);
    charsLeft -= share;
  }
  return shares;
}

/** An entry with its outputs. In the shortest form, an output without text gets no field. */
function filledEntry({ entry, withoutOutput }: Draft, shares: Shares) {
  const outputs: Record<string, string> = {};
  let isCut = false;
  for (const stream of ['stdout', 'stderr'] as const) {
    const { text, cut } = shownOutput(entry.outcome[stream], shares);
    if (stream in withoutOutput || text !== '') outputs[stream] = text;
    isCut ||= cut;
  }

  // Without outputs `truncated` is left out: it could come a thousand times, and the batch's notice
  // covers it.
  const isMarked = isCut && Object.keys(outputs).length > 0;
  const result = { ...withoutOutput, ...outputs, ...(isMarked && { truncated: true }) };
  return { result, isCut };
}

function shownOutput(capture: OutputCapture, shares: Shares): { text: string; cut: boolean } {
  const share = shares.get(capture);
  if (share === undefined) return { text: '', cut: false };
  if (share === 0) return { text: '', cut: true };

  const { head, tail } = capture.text();
  return fitText(head, tail, CUT_MARKER, share);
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

    const whichResults = file.truncated ? 'the first results are' : 'all results are';
    return escaped(
      `${what}: ${whichResults} in ${file.path} on this machine, one JSON object a line, in order`,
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
    const { head, tail } = outcome[stream].rawText();
    if (tail === null) return { [stream]: head };

    const file = outcome.run.state === 'finished' ? outcome[stream].saveToFile() : null;
    return {
      [stream]: `${head}${CUT_MARKER}${tail}`,
      ...(file === null ? {} : { [`${stream}_file`]: file.path }),
    };
  };
  return { index, command, ...shownRun(outcome.run), ...whole('stdout'), ...whole('stderr') };
}

/** An entry in one of the forms, without its outputs. */
export function bareEntry(
  { command: line, outcome: { run } }: BatchEntry,
  form: BatchForm,
): JsonDocument {
  const command = brief(line, COMMAND_CHARS[form]);
  if (form === 'full') return { command, ...boundedRun(run) };

  const unusual = unusualFacts(run, ERROR_CHARS[form]);
  if (form === 'minimal') return { command, return_code: run.return_code, ...unusual };
  return { command, ...compactRun(run), ...unusual };
}

/** The fields for a command that has not simply exited; empty for one that has. */
function unusualFacts(run: RunReport, errorCharsMax: number): JsonDocument {
  const { state, reason, signal, job_id } = run;
  const isFinished = state === 'finished';
  return {
    ...(!isFinished && { state, job_id }),
    ...(isFinished && reason !== 'exited' && { reason }),
    ...(signal !== null && { signal }),
    ...briefError(run.error, errorCharsMax),
  };
}

function compactRun(run: RunReport): JsonDocument {
  const { notices, return_code, executed_on, success } = boundedRun(run);
  const hasChanges = Object.values(changeCounts(run.changes)).some((count) => count > 0);
  // The output of a failure may be cut, and job_output needs the id.
  const needsId = success === false && run.job_id !== null;
  const waitsFor = run.state === 'queued' || run.away !== undefined ? run.detail : undefined;

  return {
    ...(run.notices.length > 0 && { notices: notices.slice(0, COMPACT_NOTICES_MAX) }),
    return_code,
    executed_on,
    stdout: '',
    stderr: '',
    ...(hasChanges && { changes: briefChanges(run.changes, COMPACT_CHANGES_MAX) }),
    success,
    ...(waitsFor !== undefined && { detail: brief(waitsFor, COMPACT_DETAIL_CHARS_MAX) }),
    ...(needsId && { job_id: run.job_id }),
  };
}
