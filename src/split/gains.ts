// Remembers whether split runs of a suite save time. That holds for all work trees of a repository.
import { z } from 'zod';
import type { Home } from '../client/types.ts';
import { locateProject } from '../jobs/origin/history/project-locator.ts';
import { type ProjectLocation, withoutOutputFilters } from '../jobs/rules/history/command-key.ts';
import { MS_PER_SECOND } from '../util/index.ts';
import { HistoryFile } from './history.ts';

/** A shorter suite is never split unasked. */
export const SUITE_MS_MIN = 10 * MS_PER_SECOND;
/** A split run counts as clearly quicker if it takes at most this share of a whole run. */
const TIME_SHARE_MAX = 0.75;
/** One split run may gain nothing because a node is busy, or has yet to get the files. */
const RUNS_KEPT_MAX = 3;

const gainsSchema = z.object({
  /** How long the suite takes on one node. */
  whole_ms: z.number().default(0),
  /** The times of the last split runs that passed. Null stands for one that used a single node. */
  split_ms: z.array(z.number().nullable()).default([]),
});
type Gains = z.infer<typeof gainsSchema>;

export interface SplitRun {
  readonly hasPassed: boolean;
  /** Several nodes have run its tests. */
  readonly wasShared: boolean;
  readonly tookMs: number;
  /** How long its tests would take on one node; 0 if it has not shown that. */
  readonly aloneMs: number;
}

/** `init` tries `npm run test`, and agents type `npm test 2>&1 | tail`. */
const suiteOf = (line: string): string =>
  withoutOutputFilters(line).replace(/\b(npm|pnpm|yarn) run (?=test)/g, '$1 ');

export const gainsOf = (
  home: Pick<Home, 'suites'>,
  { id, prefix }: ProjectLocation,
  line: string,
): HistoryFile<Gains> => new HistoryFile(home, ['gains', id, prefix, suiteOf(line)], gainsSchema);

/** For a process that has not found the project of `cwd` yet. */
export const gainsAt = async (
  home: Pick<Home, 'suites'>,
  cwd: string,
  line: string,
): Promise<HistoryFile<Gains>> => gainsOf(home, await locateProject(cwd), line);

export const isClearlyQuicker = (splitMs: number, wholeMs: number): boolean =>
  splitMs <= wholeMs * TIME_SHARE_MAX;

/** @param lastMs how long its whole runs have taken, with what comes before the tests; 0 if unknown */
export function hasGained(gains: Gains, lastMs: number): boolean {
  const wholeMs = Math.max(gains.whole_ms, lastMs);
  if (wholeMs <= SUITE_MS_MIN) return false;
  return gains.split_ms.some((ms) => ms !== null && isClearlyQuicker(ms, wholeMs));
}

/** The time of a run that has failed says nothing, since it may have ended early. */
export async function noteSplitRun(
  file: HistoryFile<Gains>,
  { hasPassed, wasShared, tookMs, aloneMs }: SplitRun,
): Promise<void> {
  if (!hasPassed) return;

  const earlier = await file.read();
  await file.write({
    whole_ms: aloneMs > 0 ? aloneMs : earlier.whole_ms,
    split_ms: [...earlier.split_ms, wasShared ? tookMs : null].slice(-RUNS_KEPT_MAX),
  });
}
