// Finds out by a trial whether `[split] auto` would gain time for a suite.
import type { ComparedRun, Comparison } from '../../client/compare/comparison.ts';
import type { RunObject } from '../../client/types.ts';
import { gainsAt, hasGained, isClearlyQuicker, SUITE_MS_MIN } from '../../split/gains.ts';
import { readSplitFacts } from '../../split/split-facts.ts';
import { splitJobOf } from '../../split/split-job.ts';
import { formatDuration, MeshError, sumOf } from '../../util/index.ts';
import type { Choice } from './choices.ts';
import { say, type Session, specOf } from './session.ts';

/** A first split run has to guess how long each file takes, so it may gain far less than later ones. */
const TRIAL_RUNS_MAX = 2;

/** A suite that has passed alike on several nodes. */
interface AgreedSuite extends Pick<Choice, 'line' | 'synonyms'> {
  readonly runs: readonly ComparedRun[];
  /** The quickest of these runs. */
  readonly whole: ComparedRun;
}

export function suitesWorthTrial(
  comparisons: ReadonlyMap<Choice, Comparison | null>,
): AgreedSuite[] {
  return [...comparisons].flatMap(([{ line, synonyms }, comparison]) => {
    if (comparison?.outcome !== 'all pass') return [];
    const runs = comparison.runs.filter(({ verdict }) => verdict !== 'not compared');
    const [whole] = runs.toSorted((one, other) => one.duration_ms - other.duration_ms);
    const isWorthIt = whole?.tests?.passed != null && whole.duration_ms > SUITE_MS_MIN;
    return isWorthIt ? { line, synonyms, runs, whole } : [];
  });
}

export function describeTrial({ line, runs, whole }: AgreedSuite): string {
  const wholeTime = formatDuration(whole.duration_ms);
  // At best, each node takes a share by its speed, and all end together.
  const bestTime = formatDuration(1 / sumOf(runs, (run) => 1 / run.duration_ms));
  const trialTime = formatDuration(TRIAL_RUNS_MAX * whole.duration_ms);
  return `\`${line}\` takes ${wholeTime}. Split among ${runs.length} nodes, it may take only ${bestTime}. A trial takes up to about ${trialTime}.`;
}

export async function hasGainedBefore(
  { program, root }: Session,
  { line, whole }: AgreedSuite,
): Promise<boolean> {
  const file = await gainsAt(program.home, root, line);
  return hasGained(await file.read(), whole.duration_ms);
}

/** Its measured times replace what the split run has noted, which only estimates the whole run. */
export async function paysToSplit(session: Session, suite: AgreedSuite): Promise<boolean> {
  const { line, synonyms, whole } = suite;
  const splitMs = await timeOfGainingRun(session, suite);
  const gains = { whole_ms: whole.duration_ms, split_ms: splitMs === null ? [] : [splitMs] };
  for (const one of [line, ...synonyms]) {
    const file = await gainsAt(session.program.home, session.root, one);
    await file.write(gains);
  }
  return splitMs !== null;
}

/** Null unless the split runs give the same counts, and one of them is clearly quicker. */
async function timeOfGainingRun(session: Session, suite: AgreedSuite): Promise<number | null> {
  const wholeMs = suite.whole.duration_ms;
  for (let run = 1; run <= TRIAL_RUNS_MAX; run++) {
    const splitMs = await timeOfSplitRun(session, suite);
    if (splitMs === null) return null;

    const times = `${formatDuration(splitMs)} instead of ${formatDuration(wholeMs)}`;
    say(session, `  It gave the same counts, in ${times}.`);
    if (isClearlyQuicker(splitMs, wholeMs)) return splitMs;
    if (run < TRIAL_RUNS_MAX) say(session, '  It runs again, now that its times are known.');
  }
  say(session, '  That gains too little.');
  return null;
}

/** Null unless the run gives the same counts as the whole one. */
async function timeOfSplitRun(
  session: Session,
  { line, whole }: AgreedSuite,
): Promise<number | null> {
  const { api, program, signal } = session;
  const spec = await splitJobOf(api, specOf(session, line), program);
  if (typeof spec === 'string') {
    say(session, `  ${spec}`);
    return null;
  }

  const drop = (): void => undefined;
  const job = api.submit(spec, { stdin: null, onStdout: drop, onStderr: drop });
  const cancel = (): void => job.cancel('SIGINT');
  signal.addEventListener('abort', cancel);
  const run: RunObject = await job.result.finally(() =>
    signal.removeEventListener('abort', cancel),
  );
  if (signal.aborted) throw new MeshError('cancelled', 'the split run was stopped');

  const { tests } = (await readSplitFacts(program.home, spec.batch)) ?? {};
  const isSame =
    run.success === true &&
    tests !== undefined &&
    tests.passed === whole.tests?.passed &&
    tests.skipped === (whole.tests.skipped ?? 0);
  if (!isSame) {
    say(session, '  It did not give the same counts, so the suite stays whole.');
    return null;
  }
  return run.duration_ms;
}
