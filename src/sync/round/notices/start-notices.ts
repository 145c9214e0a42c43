// Tells a starting job which files it does not get in their newest version. The outcome of the
// round says which files these are; the causes that are known only choose the words.
import { isWithin, shownPath } from '../../../protocol/sync/tree-path.ts';
import { formatDuration } from '../../../util/index.ts';
import { newestUnportable } from '../../rules/round/carried-products.ts';
import { pathsWhere, type States, withWholeUnits } from '../../rules/round/path-states.ts';
import { undeliveredPaths } from '../../rules/round/undelivered.ts';
import type { RoundOutcome } from '../../thread/origin-interface.ts';
import type { RoundParts, Situation } from '../situation.ts';
import type { Decided } from '../steps/decide.ts';
import { namesOfPaths, pluralize } from './report.ts';

/** If more files of one ignored folder are missing, a notice names the folder. */
const NAMED_PER_FOLDER_MAX = 3;

interface Cause {
  readonly explains: (path: string) => boolean;
  /** The words after "since". */
  readonly text: string;
}

/**
 * Call this once the round has placed its files. `boundHere` are the unportable builds that are
 * newer here.
 */
export function startNoticesOf(
  parts: RoundParts,
  situation: Situation,
  decided: Decided,
): Pick<RoundOutcome, 'startNotices' | 'boundHere'> {
  const { states } = situation;
  const mine = newestUnportable(states, 'here');
  const theirs = newestUnportable(states, 'there');
  const newer = pathsWhere(mine, (timeUs, top) => timeUs > (theirs.get(top) ?? -1));
  return {
    startNotices: undeliveredNotices(parts, situation, decided),
    boundHere: newer.map((top) => shownPath(top)),
  };
}

function undeliveredNotices(parts: RoundParts, situation: Situation, decided: Decided): string[] {
  const { request, syncState } = parts;
  const { states, scans } = situation;
  const undelivered = undeliveredPaths({
    states,
    agreed: syncState.agreed.all,
    isPlaced: (path) => decided.plan.has(path) && !decided.postponed.has(path),
    excludedThere: scans.there.excluded,
  });
  // Without a budget, the user has asked that no ignored file travels.
  const missed = undelivered.filter(
    (path) => request.budget !== null || states.ignoredRootOf(path) === null,
  );
  if (missed.length === 0) return [];
  const causes = causesOf(parts, situation, decided);
  const byCause = new Map<Cause | undefined, string[]>();
  for (const path of missed) {
    const cause = causes.find(({ explains }) => explains(path));
    const paths = byCause.get(cause) ?? [];
    paths.push(path);
    byCause.set(cause, paths);
  }
  return [...byCause].map(([cause, paths]) => {
    const names = summedUp(states, paths);
    const what = `${namesOfPaths(names)} ${pluralize(names, 'is', 'are')} missing or older on ${request.nodeName}`;
    return `${what}, since ${cause?.text ?? 'files changed or could not be read while they were sent'}`;
  });
}

function causesOf(
  { request }: RoundParts,
  { states, scans }: Situation,
  { open, units }: Decided,
): Cause[] {
  const among = (paths: Iterable<string>): Cause['explains'] => {
    const set = new Set(paths);
    return (path) => isWithin(path, set);
  };
  const offBy = formatDuration(Math.abs(scans.skewMs));
  const overBudget =
    scans.skewMs === 0
      ? 'only so many ignored files go along unasked (sync.ignored_bytes_max): name the node to send all'
      : `ignored files do not travel while the clock of ${request.nodeName} is off by ${offBy}: set the clocks`;
  const onceClosed = 'run the command again when it is done';
  return [
    {
      explains: among(states.collidingNames),
      text: 'the disk there takes each for another name of the project',
    },
    { explains: among(states.overBudget.flatMap(({ paths }) => paths)), text: overBudget },
    {
      explains: among(withWholeUnits(open.there, units)),
      text: `a program there is writing to ${namesOfPaths(open.there, NAMED_PER_FOLDER_MAX)}: ${onceClosed}`,
    },
    {
      explains: among(withWholeUnits(open.here, units)),
      text: `a program here is writing to ${namesOfPaths(open.here, NAMED_PER_FOLDER_MAX)}: ${onceClosed}`,
    },
    {
      explains: among(scans.there.excluded.keys()),
      text: 'something that does not travel is in the way there',
    },
  ];
}

/**
 * The paths with sources first, and with one name for an ignored folder that holds many of them.
 */
function summedUp({ ignoredRootOf }: States, paths: readonly string[]): string[] {
  const counts = new Map<string | null, number>();
  for (const top of paths.map(ignoredRootOf)) counts.set(top, (counts.get(top) ?? 0) + 1);
  const ignored = paths.flatMap((path) => {
    const top = ignoredRootOf(path);
    if (top === null) return [];
    return (counts.get(top) ?? 0) > NAMED_PER_FOLDER_MAX ? [top] : [path];
  });
  return [...paths.filter((path) => ignoredRootOf(path) === null), ...new Set(ignored)];
}
