// Tells a starting job which files it does not get in their newest version. The outcome of the
// round says which files these are; the causes that are known only choose the words.
import { DENIED } from '../../../platform/files/if-there.ts';
import { USED_BY_CONTAINER } from '../../../protocol/sync/tree-calls.ts';
import { folderOf, isWithin, shownPath } from '../../../protocol/sync/tree-path.ts';
import { addCount, append, pathWord, quoteWord, textOfBytes } from '../../../util/index.ts';
import { newestUnportable } from '../../rules/round/carried-products.ts';
import {
  type EndpointName,
  isLog,
  isSource,
  pathsWhere,
  type States,
  withWholeUnits,
} from '../../rules/round/path-states.ts';
import { undeliveredPaths } from '../../rules/round/undelivered.ts';
import type { RoundOutcome, RoundRequest } from '../../thread/origin-interface.ts';
import type { Situation } from '../situation.ts';
import type { CompletedPass } from '../state/record-pass.ts';
import type { SyncState } from '../state/sync-state.ts';
import type { Decided } from '../steps/decide.ts';
import { clocksApartText, keptByClocks } from './clocks-apart.ts';
import { NAMED_PATHS_MAX, namesOfPaths, pluralize, quotedCommand } from './report.ts';

/** If more files of one ignored folder are missing, a notice names the folder. */
const NAMED_PER_FOLDER_MAX = 3;
const OPEN_FILES_NAMED_MAX = 3;
/** The time of a build that an endpoint does not have. */
const NEVER_US = -1;

interface Cause {
  readonly explains: (path: string) => boolean;
  /** The words after "since". */
  readonly text: string;
}

const UNKNOWN_CAUSE: Cause = {
  explains: () => true,
  text: 'files changed or could not be read while they were sent',
};

/** What starting jobs must know of files that they lack. Call it once the files are placed. */
export function startNoticesOf(
  request: RoundRequest,
  syncState: SyncState,
  pass: CompletedPass,
): Pick<RoundOutcome, 'startNotices' | 'boundHere' | 'missedForClock' | 'isTreeOutdated'> {
  const missed = missedPaths(request, syncState, pass.situation, pass.decided);
  // No verdict hangs on a log, even if git does not ignore it.
  const isNeeded = (path: string): boolean => isSource(pass.situation.states, path) && !isLog(path);
  return {
    isTreeOutdated: missed.some(isNeeded),
    startNotices: undeliveredNotices(request, pass, missed),
    missedForClock: missedForClockText(request, pass.situation, missed),
    boundHere: unportableBuildsNewerHere(pass.situation).map(shownPath),
  };
}

/**
 * The builds that would not work on the node, and that it has only in an older version, if at all.
 */
function unportableBuildsNewerHere({ states }: Situation): string[] {
  const timesHere = newestUnportable(states, 'here');
  const timesThere = newestUnportable(states, 'there');
  const lent = new Set(states.loan?.toSend.map(states.ignoredRootOf));
  const newer = pathsWhere(timesHere, (us, folder) => us > (timesThere.get(folder) ?? NEVER_US));
  return newer.filter((folder) => !lent.has(folder));
}

function missedForClockText(
  { nodeName }: RoundRequest,
  situation: Situation,
  missed: readonly string[],
): string | undefined {
  const kept = new Set(keptByClocks(situation));
  const names = namesToShow(
    situation.states,
    missed.filter((path) => kept.has(path)),
  );
  if (names.length === 0) return undefined;
  return `${namesOfPaths(names)} would be missing or older there, since ${clocksApartText(nodeName, situation.scans.skewMs)}`;
}

function undeliveredNotices(
  request: RoundRequest,
  { situation, decided, placed }: CompletedPass,
  missed: readonly string[],
): string[] {
  if (missed.length === 0) return [];

  const causes = [...otherOwnersCauses(request, placed), ...causesOf(request, situation, decided)];
  const pathsByCause = new Map<Cause, string[]>();
  for (const path of missed) {
    const cause = causes.find(({ explains }) => explains(path)) ?? UNKNOWN_CAUSE;
    append(pathsByCause, cause, path);
  }

  return [...pathsByCause].map(([cause, paths]) => {
    const names = namesToShow(situation.states, paths);
    return (
      `${namesOfPaths(names)} ${pluralize(names, 'is', 'are')} missing or older ` +
      `on ${request.nodeName}, since ${cause.text}`
    );
  });
}

function missedPaths(
  request: RoundRequest,
  syncState: SyncState,
  { states, scans }: Situation,
  { plan, postponed }: Decided,
): string[] {
  const undelivered = undeliveredPaths({
    states,
    agreed: syncState.agreed.all,
    isPlaced: (path) => plan.has(path) && !postponed.has(path),
    excludedThere: scans.there.excluded,
  });
  if (request.budget !== null) return undelivered;
  // Without a budget, the user has asked that no ignored file travels.
  return undelivered.filter((path) => isSource(states, path));
}

/** The first cause that explains a path counts. */
function causesOf(request: RoundRequest, { states, scans }: Situation, decided: Decided): Cause[] {
  const overBudget = states.overBudget.flatMap(({ paths }) => paths);
  return [
    causeAt(states.collidingNames, 'the disk there takes each for another name of the project'),
    causeAt(overBudget, whyOverBudget(request.nodeName, scans.skewMs)),
    openLogsCause(decided, 'there'),
    openLogsCause(decided, 'here'),
    openFilesCause(decided, 'there'),
    openFilesCause(decided, 'here'),
    causeAt(scans.there.excluded.keys(), 'something that is not synced is in the way there'),
  ];
}

function otherOwnersCauses(
  request: RoundRequest,
  { unplacedThere }: CompletedPass['placed'],
): Cause[] {
  const used = pathsWhere(unplacedThere, (code) => code === USED_BY_CONTAINER);
  const denied = pathsWhere(unplacedThere, (code) => DENIED.includes(String(code)));
  const folders = new Set(denied.map((path) => folderOf(path) || path));
  const topmost = [...folders].filter((path) => !isWithin(folderOf(path), folders));
  const words = topmost.slice(0, NAMED_PATHS_MAX).map((path) => pathWord(textOfBytes(path)));
  const line = quoteWord(`sudo chown -hR "$(id -u)" ${words.join(' ')}`);
  const command = quotedCommand(`run --on ${request.nodeName} -- sh -c ${line}`);
  return [
    causeAt(
      used,
      'the user of a running container owns it there: it follows once that has stopped',
    ),
    causeAt(
      denied,
      `another user owns it there: ${command} in the project's top folder fixes that`,
    ),
  ];
}

/** A cause that explains these paths and all below them. */
function causeAt(paths: Iterable<string>, text: string): Cause {
  const roots = new Set(paths);
  return { explains: (path) => isWithin(path, roots), text };
}

/** A server never closes its log, and no verdict hangs on one, so another run is not advised. */
const openLogsCause = ({ open }: Decided, side: EndpointName): Cause =>
  causeAt(open[side].filter(isLog), `a program ${side} is writing to it`);

function openFilesCause({ open, units }: Decided, side: EndpointName): Cause {
  const names = namesOfPaths(open[side], OPEN_FILES_NAMED_MAX);
  return causeAt(
    withWholeUnits(open[side], units),
    `a program ${side} is writing to ${names}: run the command again when it is done`,
  );
}

function whyOverBudget(node: string, skewMs: number): string {
  if (skewMs === 0) {
    return (
      'ignored files are sent only up to a limit (sync.ignored_bytes_max): ' +
      'name the node to send all'
    );
  }
  return `${clocksApartText(node, skewMs)}: set the clocks`;
}

/**
 * The paths with sources first, and with one name for an ignored folder that holds many of them.
 */
function namesToShow({ ignoredRootOf }: States, paths: readonly string[]): string[] {
  const sources: string[] = [];
  const products: { readonly path: string; readonly root: string }[] = [];
  const productsPerRoot = new Map<string, number>();
  for (const path of paths) {
    const root = ignoredRootOf(path);
    if (root === null) {
      sources.push(path);
    } else {
      products.push({ path, root });
      addCount(productsPerRoot, root);
    }
  }

  const crowdedRoots = new Set(
    pathsWhere(productsPerRoot, (count) => count > NAMED_PER_FOLDER_MAX),
  );
  const productNames = products.map(({ path, root }) => (crowdedRoots.has(root) ? root : path));
  return [...sources, ...new Set(productNames)];
}
