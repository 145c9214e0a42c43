// Finds out by one split run whether `[split] auto` would gain time for a suite.
import type { ComparedRun, Comparison } from '../../client/compare/comparison.ts';
import type { RunObject } from '../../client/types.ts';
import { gainsAt, hasGained, isClearlyQuicker, SUITE_MS_MIN } from '../../split/gains.ts';
import { readSplitFacts } from '../../split/split-facts.ts';
import { splitJobOf } from '../../split/split-job.ts';
import { formatDuration, MeshError, sumOf } from '../../util/index.ts';
import type { Choice } from './choices.ts';
import { say, type Session, specOf } from './session.ts';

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
  return `\`${line}\` takes ${wholeTime}. Split among ${runs.length} nodes, it may take only ${bestTime}. A trial takes up to about ${wholeTime}.`;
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

/** Runs the suite split. Null unless that gives the same counts, and is clearly quicker. */
async function timeOfGainingRun(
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

  const isQuicker = isClearlyQuicker(run.duration_ms, whole.duration_ms);
  const times = `${formatDuration(run.duration_ms)} instead of ${formatDuration(whole.duration_ms)}`;
  say(
    session,
    `  It gave the same counts, in ${times}.${isQuicker ? '' : ' That gains too little.'}`,
  );
  return isQuicker ? run.duration_ms : null;
}
