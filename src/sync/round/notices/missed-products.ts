// Finds the products of jobs that a round has not brought here. A job that has passed without them
// has not succeeded, since whoever runs its program gets an older one.
import type { DoubtKind } from '../../../commands/rules/doubts.ts';
import { isBuildState } from '../../rules/machine-code.ts';
import { isResult } from '../../rules/round/job-products.ts';
import type { LeftFiles } from '../../rules/round/left-there.ts';
import { filesOf, hasSameContent, isFileOrLink } from '../../rules/round/path-states.ts';
import { otherPlaceText } from '../../thread/origin-interface.ts';
import type { Round } from '../running-round.ts';
import { firstStartMs, type Situation } from '../situation.ts';
import type { Decided } from '../steps/decide.ts';
import { clocksApartText, keptByClocks } from './clocks-apart.ts';
import { applyCommand, namesOfPaths } from './report.ts';

const COVERAGE = /(?:^|\/)(?:\.?coverage|htmlcov|\.nyc_output)$/;

const WAYS_TO_PRODUCTS =
  'run it with --local, fetch files with --out, or do without them by --no-return';

/**
 * Notes that these products have not become the ones here. That is told only if it fails a job.
 * @param why follows "is not here, since"
 */
export function doubtProducts(
  { request, report }: Pick<Round, 'request' | 'report'>,
  kind: DoubtKind,
  paths: readonly string[],
  why = `${request.nodeName} ${otherPlaceText(request)}: ${WAYS_TO_PRODUCTS}`,
): void {
  if (paths.length === 0) return;
  const names = namesOfPaths([...new Set(paths)]);
  const text = `what it made of ${names} on ${request.nodeName} is not here, since ${why}`;
  report.doubts.set(kind, text);
}

/**
 * Notes the products that have lost a conflict. Other commands than builds lose only a build
 * folder, and only if they were alone, since nobody else can have made it then.
 */
export function noteLostProducts(
  round: Pick<Round, 'request' | 'report' | 'shelfWriter'>,
  { states, jobs }: Situation,
  { losers, units }: Decided,
): void {
  const hasBuild = jobs.some(({ purpose }) => purpose === 'build');
  if (!hasBuild && jobs.length !== 1) return;

  const lost = new Set<string>();
  for (const { path, entry } of losers) {
    if (round.shelfWriter.losses.get(path) !== 'there' || !isFileOrLink(entry)) continue;
    if (isResult(states, units, path) && (hasBuild || units.has(path)))
      lost.add(units.get(path)?.name ?? path);
  }

  const maker = jobs.find(({ stage }) => stage !== 'running') ?? jobs[0];
  const apply = applyCommand(maker?.job ?? '', [...lost]);
  const why = `that was changed here too: the job's version was saved, and ${apply} takes it`;
  doubtProducts(round, 'product conflict', [...lost], why);
}

/**
 * Placement can't know that a project's first build will hold machine code, as a bundle may, or that
 * a node's clock will keep its products there.
 */
export function noteUnfitBuilds(
  round: Pick<Round, 'request' | 'report'>,
  situation: Situation,
  left: readonly LeftFiles[],
): void {
  const { jobs, states, scans } = situation;
  // Nobody knows which of several builds has made a folder, and one may have been sent there for it.
  const builds = jobs.filter(({ purpose }) => purpose === 'build');
  if (!builds.every((job) => job.wantsBuildHere) || !builds.some((job) => job.awaitsProducts))
    return;
  const unfit = left.flatMap(({ path, why }) => (why === 'unportable' ? path : []));
  doubtProducts(round, 'unfit build', unfit);

  // Other old files count, since a build may have found its products up to date.
  const sinceUs = (firstStartMs(builds) + scans.skewMs) * 1000;
  const kept = filesOf(states.there, keptByClocks(situation)).filter(
    ({ entry }) => entry.timeUs >= sinceUs || !COVERAGE.test(entry.top ?? ''),
  );
  const roots = new Set(kept.map(({ path }) => states.ignoredRootOf(path)));
  const lost = left.filter(({ path, why }) => why === 'over budget' && roots.has(path));
  if (lost.length === 0) return;

  const notice = clocksApartText(round.request.nodeName, scans.skewMs);
  round.report.notify('only informs', notice);
  const paths = lost.map(({ path }) => path);
  doubtProducts(round, 'clocks apart', paths, `${notice}: ${WAYS_TO_PRODUCTS}`);
}

/** Other commands than builds are often sent to a node in order to change something there. */
export function reportWrittenBeside(
  { request, report }: Pick<Round, 'request' | 'report'>,
  { jobs, scans }: Situation,
): void {
  const { writtenBeside = [] } = scans.there;
  if (writtenBeside.length === 0) return;

  report.notify(
    jobs.some(({ awaitsProducts }) => awaitsProducts) ? 'written outside' : 'only informs',
    `what it wrote to ${namesOfPaths(writtenBeside)} stays on ${request.nodeName}, ` +
      'since that lies outside the project: to get it here, run the command with --local',
  );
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
