// Tells the user what a round did not sync, and why. A job that has ended learns which of its changes stayed on the
// node. "Unportable" build folders work only on their own platform and
// path. "Folded" names collide on a disk that ignores case. `pair` is the stored state of project and tree. Its
// `pending` paths have yet to come home, and `owesGit` says the same of commits. A request's `newerThere` are the
// ignored folders whose newest version the node has. `open` files are being written.
import { pinsProject } from '../rules/newest-products.ts';
import { leftThereOf } from '../rules/round/carried-products.ts';
import { pathsWhere, withWholeUnits } from '../rules/round/path-states.ts';
import { otherPlaceText, type RoundRequest } from '../thread/origin-interface.ts';
import type { LeftThere } from '../../protocol/sync/changes.ts';
import { PATHS_PER_CALL_MAX } from '../../protocol/sync/tree-calls.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import type { Compared, Scans, RoundParts } from './compare.ts';
import { type Decided, type Situation, firstStartMs } from './decide.ts';
import { quoted, pluralize } from './report.ts';

const BUILDS_NAMED_MAX = 3;

/** Reports to ended jobs which of their changes are not here. @param isTaken says whether `--out` has fetched a file */
export async function reportLeft(
  parts: RoundParts,
  { states, scans, jobs }: Situation,
  { postponed, open, units }: Decided,
  isTaken: (path: string) => boolean,
): Promise<void> {
  const { request, report, pair, tree } = parts;
  const node = request.nodeName;
  const ended = jobs.filter(({ stage }) => stage !== 'running');
  if (ended.length === 0) return;

  const sinceMs = firstStartMs(ended) + scans.skewMs;
  const unlisted = pathsWhere(scans.there.excluded, (why) => why === 'ignore_file').slice(0, PATHS_PER_CALL_MAX);
  const sums = await tree.countWritten(unlisted, Math.floor(sinceMs));
  const written = sums.flatMap((sum, at) => (sum.files === 0 ? [] : [{ path: unlisted[at] ?? '', ...sum }]));
  report.leftThere = [...leftThereOf(states, sinceMs * 1000, isTaken), ...written];
  const unportable = report.leftThere.map(({ path }) => path).filter((path) => states.unportable.has(path));
  const stay = `${pluralize(unportable, 'stays', 'stay')} on ${node}, which ${otherPlaceText(request)}`;
  const own =
    'each machine keeps its own build, and --out fetches files from it until the node removes the unused project';
  report.notifyOf(unportable, (names) => `${names} ${stay}: ${own}`, BUILDS_NAMED_MAX);
  if (request.budget !== null) reportInstalls(parts, scans);

  const isPending = (path: string): boolean => postponed.has(path) && pair.pending.get(path) === true;
  const blocked = [...withWholeUnits(open.here, units)].filter(isPending);
  for (const path of blocked) report.held.add(path);
  const once = `once it is closed, ${quoted(`apply ${jobs[0]?.job ?? ''}`)} or the next command there brings the change`;
  const isMissing = `so what was changed in it on ${node} is not here`;
  report.notifyOf(blocked, (names) => `a program here is writing to ${names}, ${isMissing}: ${once}`);
  const unclosed = ended.length === jobs.length ? open.there.filter(isPending) : [];
  const later = 'the next command there brings it';
  report.notifyOf(unclosed, (names) => `a program on ${node} is still writing to ${names}: ${later}`);
  const excludedThereAs = (reason: string): string[] =>
    pathsWhere(scans.there.excluded, (why, path) => why === reason && !scans.here.excluded.has(path));
  const [tooMany, unreadable] = [excludedThereAs('too_many'), excludedThereAs('unreadable')];
  report.notifyOf(tooMany, (names) => `${names} has too many files to travel, and stayed on ${node}`);
  report.notifyOf(unreadable, (names) => `${names} can't be read on ${node}, and stayed there`);
  const folded = states.folded.filter((path) => states.there.has(path) && !states.here.has(path));
  const whyFolded = 'this disk takes each for another name that is there, too';
  report.notifyOf(folded, (names) => `${names} stayed on ${node}: ${whyFolded}`);
  const wasCut = jobs.length > 1 && ended.some(({ stage, isLive }) => stage === 'cut' && !isLive);
  if (wasCut && report.returned.size + report.deleted.size > 0)
    report.notify(
      `a command was cut off on ${node} while others ran in the project there, so all that they changed came here`,
    );
}

/** Reports dependencies that exist only there, since a command installed them there or they were removed here. */
function reportInstalls({ request, report, pair }: RoundParts, scans: Scans): void {
  const isExpected = (path: string): boolean =>
    scans.here.entries.has(path) || scans.here.excluded.has(path) || request.prepared.includes(path);
  const all = pathsWhere(scans.there.excluded, (why, path) => why === 'dependency' && !isExpected(path));
  const news = all.filter((path) => !pair.onlyThere.includes(path));
  pair.onlyThere = all;
  const only = `${pluralize(news, 'is', 'are')} installed only on ${request.nodeName}, and might not work here`;
  report.notifyOf(news, (names) => `${names} ${only}: commands here need an install here`, BUILDS_NAMED_MAX);
}

/** The paths that jobs made there and that `.meshworkignore` keeps from coming home. Later jobs go to that node. */
export function unlistedProducts({ request, report }: RoundParts, scans: Scans): LeftThere[] {
  const earlier = request.newerThere.filter((path) => report.leftThere.every((one) => one.path !== path));
  // The size of the earlier products is no longer known. `files: 2` makes `pinsProject` treat each as a folder.
  const all = [...report.leftThere, ...earlier.map((path) => ({ path, files: 2, bytes: 0 }))];
  return all.filter(({ path }) => scans.there.excluded.get(path) === 'ignore_file');
}

/** Whether the tree has the only copy of files that commands made, builds aside. Then no limit may remove the tree. */
export function holdsOnlyCopies({ tree }: RoundRequest, states: Compared, { there }: Scans): boolean {
  const isMadeThere = (why: string, path: string): boolean =>
    (why === 'ignore_file' || why === 'too_many') &&
    !states.agreed.has(path) &&
    pinsProject({ path, files: 1, bytes: 0 });
  const large = leftThereOf(states, Number.POSITIVE_INFINITY, () => false);
  return tree === SHARED_TREE && large.length + pathsWhere(there.excluded, isMadeThere).length > 0;
}

/** Reports to a job that has ended, or to `apply`, that its commits are still on the node. */
export function reportPendingGit({ request, report, pair }: RoundParts, { jobs, git }: Situation): void {
  const ended = jobs.find(({ stage }) => stage !== 'running');
  if (!pair.facts.owesGit || (ended === undefined && (request.isPeriodic || request.starting.length > 0))) return;
  const then = ended === undefined ? 'try again' : `${quoted(`apply ${ended.job}`)} brings it`;
  report.notify(
    `what changed in git on ${request.nodeName} is not here yet, since ${git.whyChangesStayedThere}: ${then} afterwards`,
  );
}
