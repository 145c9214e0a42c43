// Decides which changes of a node are held on the shelf instead of coming home. Either their cause
// is doubtful (no job ran, the job was cut off, the agreed state is unknown), or they are
// dangerous: they make programs here run things, let secrets be sent, or delete most sources. A
// "protected" path is one that tools obey, such as `.envrc`. A command that names such a path
// consents to its change. "Link" means a symbolic link in this file. A dot file "steers" if its
// name shows it to be a tool's settings. An entry without a `top` (ignored root) is a source. The
// members of one of the `units`, a build folder or a database, are held together.
import type { Entries, Entry } from '../../../protocol/sync/file-entry.ts';
import {
  childPath,
  foldedPath,
  folderOf,
  isProtected,
  isWithin,
  nameOf,
} from '../../../protocol/sync/tree-path.ts';
import { isPortableTarget } from '../own-path.ts';
import { classifyToolConfig, fromDotName } from '../tool-config-files.ts';
import {
  type AtomicUnits,
  deletionsByMove,
  foldersAbove,
  isEquivalent,
  isFileOrLink,
  type MaybeEntry,
  modeOf,
  pathsWhere,
  type States,
} from './path-states.ts';

export type HoldReason =
  | 'restored'
  | 'in doubt'
  | 'no job'
  | 'cut off'
  | 'rebase'
  | 'another branch'
  | 'runs things'
  | 'sends more'
  | 'mass deletion'
  | 'lfs';

/** `apply` leaves such changes on the shelf until somebody has been warned of them. */
export const needsWarning = (why: string): boolean =>
  ['runs things', 'sends more', 'mass deletion'].includes(why);

type EntryAt = (path: string) => MaybeEntry;

/**
 * A job that has run in a tree since the last full round. It is `cut` if it was cancelled, timed
 * out or lost.
 */
export interface JobInTree {
  readonly stage: 'running' | 'done' | 'interrupted';
  readonly isLive: boolean;
}

/**
 * Why all changes in a tree are held; null if they come home. A `--live` job is never held as cut
 * off.
 */
export function whyAllHeld(jobs: readonly JobInTree[]): 'no job' | 'cut off' | null {
  const [only, ...others] = jobs;
  if (only === undefined) return 'no job';
  return others.length === 0 && only.stage === 'interrupted' && !only.isLive ? 'cut off' : null;
}

/** Whether a change lets files be sent that are withheld now, or possibly future ones, or none. */
export type Exposure = 'exposes' | 'may expose' | null;

export interface HoldRules {
  /** A reason that applies to the whole tree, not to single paths; null if there is none. */
  readonly reasonToHoldAll: ReturnType<typeof whyAllHeld> | 'rebase' | 'restored';
  /**
   * Whether the agreed state of a path is unknown, so that it is unclear which endpoint changed it.
   */
  readonly isInDoubt?: (path: string) => boolean;
  /** The paths that an earlier round was to bring home, and had to postpone. */
  readonly pending: ReadonlySet<string>;
  readonly isOnOtherBranch: boolean;
  readonly units: AtomicUnits;
  /** The project's path here, as bytes. */
  readonly root: string;
  /**
   * Paths that git's settings here name as hooks or as more settings, and those that protected
   * links lead to.
   */
  readonly pathsThatRun: ReadonlySet<string>;
  /**
   * `named` has the protected paths that the jobs' commands name, and `removed` the paths that they
   * give to `rm`.
   */
  readonly named: ReadonlySet<string>;
  readonly removed: ReadonlySet<string>;
  /** How many sources were deleted by earlier rounds since the oldest of the jobs began. */
  readonly deletedBefore: number;
  /** Whether the file here came from a node since the oldest of the jobs began. */
  readonly isOfJobs: (path: string) => boolean;
  /**
   * Paths whose version there equals that in a commit that was here before the jobs, as after a
   * checkout.
   */
  readonly committed?: ReadonlySet<string>;
  /**
   * Files of git-lfs that are gone there or have become pointers, as git leaves them when it lacks
   * their content.
   */
  readonly lostByLfs?: ReadonlySet<string>;
  /**
   * What the changes of ignore files, settings and lockfiles would let travel.
   */
  readonly exposures?: ReadonlyMap<string, Exposure>;
  /** Sources with a dot name that only their content shows to be settings or scripts. */
  readonly readLikeSettings?: ReadonlySet<string>;
}

export interface HeldChanges {
  readonly holdReasons: ReadonlyMap<string, HoldReason>;
  /**
   * Deletions of sources that come home, and that count towards a mass deletion in later rounds.
   */
  readonly deleted: readonly string[];
}

/** The paths whose version there differs from both the agreed one and the one here. */
export function changedThere({ agreed, here, there, changed }: States): string[] {
  return [...changed].filter((path) => {
    const entry = there.get(path);
    // A folder that both sides have made gets the mode that it has here.
    if (
      entry?.kind === 'folder' &&
      here.get(path)?.kind === 'folder' &&
      modeOf(agreed.get(path)) === undefined
    )
      return false;
    return !isEquivalent(entry, agreed.get(path)) && !isEquivalent(entry, here.get(path));
  });
}

export function heldChanges(states: States, rules: HoldRules): HeldChanges {
  const { reasonToHoldAll, pending, isOnOtherBranch } = rules;
  const theirs = changedThere(states);
  const holdReasons = new Map<string, HoldReason>();
  for (const path of theirs) {
    const isSource = states.ignoredRootOf(path) === null;
    if (rules.isInDoubt?.(path) === true)
      holdReasons.set(path, reasonToHoldAll === 'restored' ? reasonToHoldAll : 'in doubt');
    else if (
      reasonToHoldAll !== null &&
      !isWithin(path, pending) &&
      (reasonToHoldAll === 'no job' || isSource)
    )
      holdReasons.set(path, reasonToHoldAll);
    else if (isOnOtherBranch && isSource) holdReasons.set(path, 'another branch');
  }
  for (const path of rules.lostByLfs ?? []) {
    const isMeant =
      !states.there.has(path) &&
      (isWithin(path, rules.removed) || rules.committed?.has(path) === true);
    if (!isMeant && !holdReasons.has(path)) holdReasons.set(path, 'lfs');
  }
  const deleted = countedDeletions(states, theirs, holdReasons, rules);
  const isMass =
    deleted.length > 0 &&
    deleted.length + rules.deletedBefore > countSources(states) - deleted.length;
  if (isMass) {
    const among = new Set(theirs);
    for (const path of deleted) {
      for (const one of [path, ...foldersAbove(path)])
        if (among.has(one)) holdReasons.set(one, 'mass deletion');
    }
  }
  for (const { members } of new Set(rules.units.values())) {
    const reason = members.map((path) => holdReasons.get(path)).find((one) => one !== undefined);
    if (reason !== undefined)
      for (const path of members) if (states.changed.has(path)) holdReasons.set(path, reason);
  }
  const coming = theirs.filter((path) => !holdReasons.has(path));
  // A change that makes programs run things is reported as such, even if it is held for another
  // reason, too.
  const running = changesThatRunThings(states, coming, rules);
  const alsoRunning = holdReasons.size === 0 ? [] : changesThatRunThings(states, theirs, rules);
  for (const path of [...running, ...alsoRunning])
    if (holdReasons.get(path) !== 'no job') holdReasons.set(path, 'runs things');
  for (const [path, effect] of rules.exposures ?? []) {
    const isLooser =
      effect === 'exposes' || (effect === 'may expose' && rules.committed?.has(path) !== true);
    if (isLooser && holdReasons.get(path) !== 'no job' && holdReasons.get(path) !== 'runs things')
      holdReasons.set(path, 'sends more');
  }
  // If a move's new path is held back, so is the deletion of its old path.
  for (const [path, target] of deletionsByMove(states, holdReasons.keys()))
    holdReasons.set(path, holdReasons.get(path) ?? holdReasons.get(target) ?? 'cut off');
  return { holdReasons, deleted: isMass ? [] : deleted };
}

/**
 * Counts the agreed files and links here that are sources, or were sources when they were agreed.
 */
function countSources({ agreed, here }: States): number {
  const isSource = ({ top }: Entry, path: string): boolean =>
    top === undefined || agreed.get(path)?.top === undefined;
  return pathsWhere(
    here,
    (entry, path) => entry.kind !== 'folder' && agreed.has(path) && isSource(entry, path),
  ).length;
}

/**
 * The deletions that count towards a mass deletion. Moves, paths given to `rm` and files the jobs
 * made don't.
 */
function countedDeletions(
  { agreed, here, there, ignoredRootOf }: States,
  theirs: readonly string[],
  holdReasons: ReadonlyMap<string, HoldReason>,
  { removed, isOfJobs, committed }: HoldRules,
): string[] {
  const contentOf = (entry: MaybeEntry): string =>
    entry?.kind === 'file'
      ? (entry.hash ?? '')
      : entry?.kind === 'link'
        ? `link ${entry.target}`
        : '';
  const copies = new Map<string, number>();
  for (const path of theirs) {
    const content = contentOf(there.get(path));
    if (!holdReasons.has(path) && !isProtected(path))
      copies.set(content, (copies.get(content) ?? 0) + 1);
  }
  return theirs.filter((path) => {
    const old = agreed.get(path);
    if (
      there.has(path) ||
      !isFileOrLink(old) ||
      !isEquivalent(here.get(path), old) ||
      holdReasons.has(path)
    )
      return false;
    if (committed?.has(path)) return false;
    // A job may have written the rule by which a source is ignored now.
    if (
      (ignoredRootOf(path) !== null && old?.top !== undefined) ||
      isWithin(path, removed) ||
      isOfJobs(path)
    )
      return false;
    const left = copies.get(contentOf(old)) ?? 0;
    copies.set(contentOf(old), left - 1);
    return left <= 0;
  });
}

/**
 * Finds among the changes that would come home those that make programs here run things, and links
 * that lead out.
 */
function changesThatRunThings(
  states: States,
  coming: readonly string[],
  rules: HoldRules,
): string[] {
  const { here, there } = states;
  const isComing = new Set(coming);
  const afterwards = (path: string): MaybeEntry => (isComing.has(path) ? there : here).get(path);
  const bare = bareRepositories(coming, afterwards);
  const leadingOut = linksLeadingOut(states, isComing, afterwards, rules.root);
  const named = new Set([...rules.pathsThatRun].map(foldedPath));
  const above = new Set([...named].flatMap(foldersAbove));
  const configuresTool = (path: string): boolean => {
    if (fromDotName(path) === null || states.ignoredRootOf(path) !== null) return false;
    const entry = there.get(path) ?? here.get(path);
    if (entry?.kind !== 'file') return entry?.kind === 'link';
    const isExecutable = (entry.mode & 0o111) !== 0;
    return (
      isExecutable ||
      classifyToolConfig(path) === 'steers' ||
      rules.readLikeSettings?.has(path) === true
    );
  };
  return coming.filter((path) => {
    const entry = there.get(path);
    if (rules.committed?.has(path) && !leadingOut.has(path) && !isWithin(path, bare)) return false;
    const consent =
      entry === undefined && isWithin(path, rules.removed) ? rules.removed : rules.named;
    if (isProtected(path, consent) || isWithin(foldedPath(path), named) || leadingOut.has(path))
      return true;
    if (configuresTool(path) && !isWithin(path, consent)) return true;
    if (entry?.kind === 'link' && above.has(foldedPath(path))) return true;
    return (
      entry !== undefined && (bare.has('') ? BARE_PARTS.has(partOf(path)) : isWithin(path, bare))
    );
  });
}

/**
 * The targets of protected links such as `.envrc`, through other links too. Protected targets have
 * their own rule.
 */
export function targetsOfProtectedLinks(here: Entries, root: string): Set<string> {
  const isProtectedLink = (entry: MaybeEntry, path: string): boolean =>
    entry?.kind === 'link' &&
    (isProtected(path) ||
      isProtected(`${path}/settings.json`) ||
      (entry.top === undefined && classifyToolConfig(path) === 'steers'));
  const targets = pathsWhere(here, isProtectedLink).flatMap((link) => {
    const { passed, end } = followLink(link, root, (path) => here.get(path));
    return [...passed.slice(1), end];
  });
  return new Set(targets.filter((target) => target !== '' && !isProtected(target)));
}

/**
 * Git takes a folder for a repository if it has HEAD, and objects and refs or a file that says
 * where they are.
 */
const BARE_PARTS: ReadonlySet<string> = new Set([
  'head',
  'objects',
  'refs',
  'commondir',
  'config',
  'hooks',
]);
const partOf = (path: string): string => foldedPath(path.split('/')[0] ?? '');

/**
 * The folders in which the changes touch one of BARE_PARTS, and that git would take for a
 * repository and obey.
 */
function bareRepositories(coming: readonly string[], afterwards: EntryAt): Set<string> {
  const touched = new Map<string, Set<string>>();
  for (const path of coming) {
    if (!/(?:^|\/)(?:head|objects|refs|commondir|config|hooks)(?:\/|$)/.test(foldedPath(path)))
      continue;
    for (const one of [path, ...foldersAbove(path)]) {
      const name = foldedPath(nameOf(one));
      if (!BARE_PARTS.has(name) || afterwards(one) === undefined) continue;
      touched.set(folderOf(one), (touched.get(folderOf(one)) ?? new Set<string>()).add(name));
    }
  }
  const bare = new Set<string>();
  for (const [folder, names] of touched) {
    const has = (name: string): boolean =>
      names.has(name.toLowerCase()) || afterwards(childPath(folder, name)) !== undefined;
    if (has('HEAD') && (has('commondir') || (has('objects') && has('refs')))) bare.add(folder);
  }
  return bare;
}

/**
 * The new links through which any link of the project would lead out of it, when followed on this
 * machine.
 */
function linksLeadingOut(
  { here, there }: States,
  coming: Set<string>,
  afterwards: EntryAt,
  root: string,
): Set<string> {
  const fresh = [...coming].filter((path) => there.get(path)?.kind === 'link');
  if (fresh.length === 0) return new Set();
  const staying = pathsWhere(
    here,
    ({ kind }, path) => kind === 'link' && afterwards(path)?.kind === 'link',
  );
  const links = [...fresh, ...staying];
  // Some disks ignore case or Unicode form, so a link may be reached by another spelling of its
  // name.
  const byName = new Map(links.map((path) => [foldedPath(path), path]));
  const respell = (path: string): string =>
    (afterwards(path) === undefined ? byName.get(foldedPath(path)) : null) ?? path;
  const ways = links.map((link) => followLink(link, root, afterwards, respell));
  return new Set(
    ways.flatMap(({ passed, isOut }) => (isOut ? passed.filter((path) => coming.has(path)) : [])),
  );
}

/** Linux follows at most this many links in one path. */
const LINKS_FOLLOWED_MAX = 40;

/**
 * Resolves a link as the kernel would. `passed` lists the links followed; `end` is '' unless below
 * the root.
 */
function followLink(
  link: string,
  root: string,
  entryAt: EntryAt,
  respell = (path: string): string => path,
) {
  const passed: string[] = [];
  const at: string[] = [];
  const ahead = link.split('/');
  for (let part = ahead.shift(); part !== undefined; part = ahead.shift()) {
    if (part === '..' && at.pop() === undefined) return { passed, end: '', isOut: true };
    if (part !== '..' && part !== '' && part !== '.') at.push(part);
    const path = respell(at.join('/'));
    const entry = entryAt(path);
    if (entry?.kind !== 'link') continue;
    if (passed.push(path) > LINKS_FOLLOWED_MAX) return { passed, end: '', isOut: false };
    const { target } = entry;
    const isInside = `${target}/`.startsWith(`${root}/`);
    if (target.startsWith('/') && !isInside)
      return { passed, end: '', isOut: !isPortableTarget(target, root) || ahead.includes('..') };
    at.length = isInside ? 0 : at.length - 1;
    ahead.unshift(...target.slice(isInside ? root.length : 0).split('/'));
  }
  return { passed, end: at.join('/'), isOut: false };
}
