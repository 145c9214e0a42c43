// While two clocks are apart, ignored files travel only for a named node. This finds those without
// which a command's result would be wrong.
import { formatDuration } from '../../../util/index.ts';
import { isLog } from '../../rules/round/path-states.ts';
import { isToolCache, recordOf } from '../../rules/tool-caches.ts';
import type { Situation } from '../situation.ts';

/** The ignored paths that the clocks keep from travelling either way, except logs and caches. */
export function keptByClocks({ states, scans }: Situation): string[] {
  if (scans.skewMs === 0) return [];
  const kept = states.overBudget.flatMap(({ paths }) => paths);
  return kept.filter((path) => !isLog(path) && !isToolCache(path) && recordOf(path) === null);
}

export const clocksApartText = (node: string, skewMs: number): string =>
  `ignored files are not copied while the clock of ${node} is off by ${formatDuration(Math.abs(skewMs))}`;
