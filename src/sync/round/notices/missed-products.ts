// Finds the products of jobs that a round has not brought here. A job that has passed without them
// has not succeeded, since whoever runs its program gets an older one.
import { isResult } from '../../rules/round/job-products.ts';
import { hasSameContent, isFileOrLink } from '../../rules/round/path-states.ts';
import type { Round } from '../running-round.ts';
import type { Situation } from '../situation.ts';
import type { Decided } from '../steps/decide.ts';

/**
 * Notes the products that have lost a conflict. Other commands than builds lose only a build
 * folder, and only if they were alone, since nobody else can have made it then.
 */
export function noteLostProducts(
  { report, shelfWriter }: Pick<Round, 'report' | 'shelfWriter'>,
  { states, jobs }: Situation,
  { losers, units }: Decided,
): void {
  const hasBuild = jobs.some(({ purpose }) => purpose === 'build');
  if (!hasBuild && jobs.length !== 1) return;

  for (const { path, entry } of losers) {
    if (shelfWriter.losses.get(path) !== 'there' || !isFileOrLink(entry)) continue;
    if (isResult(states, units, path) && (hasBuild || units.has(path)))
      report.lostProducts.add(units.get(path)?.name ?? path);
  }
}

/**
 * The build folders for which a build that has passed has to wait, since another program is at work
 * in them. A file that is still open there is none of that build's.
 */
export function busyBuildFolders(
  { syncState }: Pick<Round, 'syncState'>,
  { states: { here, there }, jobs }: Situation,
  { postponed, units, open }: Decided,
): string[] {
  if (!jobs.some(({ awaitsProducts }) => awaitsProducts)) return [];

  const isDue = (path: string): boolean =>
    syncState.pending.get(path) === true &&
    isFileOrLink(there.get(path)) &&
    !hasSameContent(here.get(path), there.get(path)) &&
    !open.there.includes(path);
  const waitingUnits = new Set([...postponed].filter(isDue).map((path) => units.get(path)));
  return [...waitingUnits].flatMap((unit) => (unit?.kind === 'build' ? [unit.name] : []));
}
