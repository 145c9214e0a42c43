// Finds the products of jobs that a round has not brought here. A job that has passed without them
// has not succeeded, since whoever runs its program gets an older one.
import { isBuildState } from '../../rules/machine-code.ts';
import { isResult } from '../../rules/round/job-products.ts';
import type { LeftFiles } from '../../rules/round/left-there.ts';
import { filesOf, hasSameContent, isFileOrLink } from '../../rules/round/path-states.ts';
import type { Round } from '../running-round.ts';
import { firstStartMs, type Situation } from '../situation.ts';
import type { Decided } from '../steps/decide.ts';
import { clocksApartText, keptByClocks } from './clocks-apart.ts';

const COVERAGE = /(?:^|\/)(?:\.?coverage|htmlcov|\.nyc_output)$/;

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
 * Placement can't know that a project's first build will hold machine code, as a bundle may, or that
 * a node's clock will keep its products there.
 */
export function noteUnfitBuilds(
  { request, report }: Pick<Round, 'request' | 'report'>,
  situation: Situation,
  left: readonly LeftFiles[],
): void {
  const { jobs, states, scans } = situation;
  // Nobody knows which of several builds has made a folder, and one may have been sent there for it.
  const builds = jobs.filter(({ purpose }) => purpose === 'build');
  if (!builds.every((job) => job.wantsBuildHere) || !builds.some((job) => job.awaitsProducts))
    return;
  for (const { path, why } of left) if (why === 'unportable') report.lostProducts.add(path);

  // Other old files count, since a build may have found its products up to date.
  const sinceUs = (firstStartMs(builds) + scans.skewMs) * 1000;
  const kept = filesOf(states.there, keptByClocks(situation)).filter(
    ({ entry }) => entry.timeUs >= sinceUs || !COVERAGE.test(entry.top ?? ''),
  );
  const roots = new Set(kept.map(({ path }) => states.ignoredRootOf(path)));
  const lost = left.filter(({ path, why }) => why === 'over budget' && roots.has(path));
  if (lost.length === 0) return;

  for (const { path } of lost) report.lostProducts.add(path);
  const notice = clocksApartText(request.nodeName, scans.skewMs);
  report.notify(notice);
  report.noticeFacts.push({ notice, isLossByClock: true });
}

/**
 * The build folders for which a build that has passed has to wait, since another program is at work
 * in them. A file that is still open there is another job's, and so is a folder whose state is.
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
  for (const path of open.there.filter(isBuildState)) waitingUnits.delete(units.get(path));
  return [...waitingUnits].flatMap((unit) => (unit?.kind === 'build' ? [unit.name] : []));
}
