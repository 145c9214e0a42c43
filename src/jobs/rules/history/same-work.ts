import { median } from '../../../util/index.ts';

export interface MeasuredRun {
  readonly durationMs: number;
  readonly outputBytes: number;
}

const RUNS_MIN = 2;
const RUNS_MAX = 5;
/** Runs whose amounts of output differ by a larger factor have done different work. */
const OUTPUT_FACTOR_MAX = 1.1;
/** If runs here differ by a larger factor, the command has no usual time. */
const DURATION_FACTOR_MAX = 1.5;
/**
 * A run elsewhere that was faster by a larger factor probably had less work to do, rather than a
 * better machine.
 */
const SPEED_FACTOR_MAX = 8;

const factorOf = (values: readonly number[]): number =>
  Math.max(1, ...values) / Math.max(1, Math.min(...values));

/**
 * How long the work of a run elsewhere takes here, in milliseconds; null unless earlier runs show
 * that. A command such as `make` does not always do the same work, so only runs with about the same
 * amount of output count.
 * @param here runs of the same command in the same folder on this node, the oldest first
 */
export function timeHereMs(run: MeasuredRun, here: readonly MeasuredRun[]): number | null {
  const alike = here.filter(
    ({ outputBytes }) => factorOf([outputBytes, run.outputBytes]) <= OUTPUT_FACTOR_MAX,
  );
  const durations = alike.slice(-RUNS_MAX).map(({ durationMs }) => durationMs);
  if (durations.length < RUNS_MIN || factorOf(durations) > DURATION_FACTOR_MAX) return null;
  const usualMs = median(durations);
  return usualMs <= SPEED_FACTOR_MAX * run.durationMs ? Math.round(usualMs) : null;
}
