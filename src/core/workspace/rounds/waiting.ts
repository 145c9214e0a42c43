import type { Entries, Entry } from '../../../wire/entry.ts';
import { foldedPath, folderOf, isProtected, isWithin, nameOf } from '../../../wire/tree-path.ts';
import { meansTheSame } from '../own-path.ts';
import { foldersAbove, isFileOrLink, looksTheSame, movedTo, type States, type Unit } from './states.ts';

/** Decides which changes there do not come home by themselves. They wait on the shelf, and the tree is made like here. */

export type WaitReason = 'no job' | 'cut off' | 'another branch' | 'runs things' | 'mass deletion';

/** A job that has run in a tree since the last full round. `cut`: it was cancelled, timed out or lost. */
export interface JobInTree {
  readonly stage: 'running' | 'done' | 'cut';
  readonly isLive: boolean;
}

/** Why the changes in a tree wait as a whole; null if they come home. */
export function verdictOn(jobs: readonly JobInTree[]): 'no job' | 'cut off' | null {
  const [only, ...others] = jobs;
  if (only === undefined) return 'no job';
  return others.length === 0 && only.stage === 'cut' && !only.isLive ? 'cut off' : null;
}

export interface WaitRules {
  readonly verdict: ReturnType<typeof verdictOn>;
  /** What an earlier round had to leave there although it was to come home. */
  readonly owed: ReadonlySet<string>;
  /** The two sides are on different branches. */
  readonly isSplit: boolean;
  readonly units: readonly Unit[];
  /** The project's path here, as bytes. */
  readonly root: string;
  /** Paths that git's settings here name as hooks or as more settings, and those that protected links lead to. */
  readonly pathsThatRun: ReadonlySet<string>;
  /** Protected paths that the jobs' commands name, and what their `rm` names. */
  readonly named: ReadonlySet<string>;
  readonly removed: ReadonlySet<string>;
  /** How many sources were deleted by earlier rounds since the oldest of the jobs began. */
  readonly deletedBefore: number;
  /** Whether a file came from a node since then. */
  readonly isOfJobs: (path: string) => boolean;
  /** Paths that are there as in a commit that was here before the jobs, as after a checkout. */
  readonly committed?: ReadonlySet<string>;
}

export interface Waiting {
  readonly waits: ReadonlyMap<string, WaitReason>;
  /** Deletions of sources that come home, and that count towards a mass deletion in later rounds. */
  readonly deleted: readonly string[];
}

/** The paths at which there has something that is neither agreed nor here. */
export function changedThere({ agreed, here, there, changed }: States): string[] {
  return [...changed].filter((path) => {
    const entry = there.get(path);
    return !looksTheSame(entry, agreed.get(path)) && !looksTheSame(entry, here.get(path));
  });
}

export function waitingChanges(states: States, rules: WaitRules): Waiting {
  const { verdict, owed, isSplit } = rules;
  const theirs = changedThere(states);
  const waits = new Map<string, WaitReason>();
  for (const path of theirs) {
    const isSource = states.topOf(path) === null;
    if (verdict !== null && !isWithin(path, owed) && (verdict === 'no job' || isSource)) waits.set(path, verdict);
    else if (isSplit && isSource) waits.set(path, 'another branch');
  }
  const deleted = countedDeletions(states, theirs, waits, rules);
  const isMass = deleted.length > 0 && deleted.length + rules.deletedBefore > sourcesIn(states) - deleted.length;
  if (isMass) {
    const among = new Set(theirs);
    for (const path of deleted) {
      for (const one of [path, ...foldersAbove(path)]) if (among.has(one)) waits.set(one, 'mass deletion');
    }
  }
  for (const { members } of rules.units) {
    const reason = members.map((path) => waits.get(path)).find((one) => one !== undefined);
    if (reason !== undefined) for (const path of members) if (states.changed.has(path)) waits.set(path, reason);
  }
  const coming = theirs.filter((path) => !waits.has(path));
  // What runs things is named as such, also where it would wait anyway.
  const running = [coming, ...(waits.size === 0 ? [] : [theirs])].flatMap((paths) =>
    thoseThatRunThings(states, paths, rules),
  );
  for (const path of running) if (waits.get(path) !== 'no job') waits.set(path, 'runs things');
  // A move waits as a whole.
  for (const [path, target] of movedTo(states, waits.keys()))
    waits.set(path, waits.get(path) ?? waits.get(target) ?? 'cut off');
  return { waits, deleted: isMass ? [] : deleted };
}

function sourcesIn({ agreed, here }: States): number {
  let count = 0;
  for (const [path, entry] of here)
    if (entry.kind !== 'folder' && agreed.has(path) && (entry.top === undefined || agreed.get(path)?.top === undefined))
      count += 1;
  return count;
}

/** Deleted sources, without those that were moved, that a command names, or that the jobs had made themselves. */
function countedDeletions(
  { agreed, here, there, topOf }: States,
  theirs: readonly string[],
  waits: ReadonlyMap<string, WaitReason>,
  { removed, isOfJobs, committed }: WaitRules,
): string[] {
  const contentOf = (entry: Entry | undefined): string =>
    entry?.kind === 'file' ? (entry.hash ?? '') : entry?.kind === 'link' ? `link ${entry.target}` : '';
  const copies = new Map<string, number>();
  for (const path of theirs) {
    const content = contentOf(there.get(path));
    if (!waits.has(path) && !isProtected(path)) copies.set(content, (copies.get(content) ?? 0) + 1);
  }
  return theirs.filter((path) => {
    const old = agreed.get(path);
    if (there.has(path) || !isFileOrLink(old) || !looksTheSame(here.get(path), old) || waits.has(path)) return false;
    if (committed?.has(path)) return false;
    // A job may have written the rule by which a source is ignored now.
    if ((topOf(path) !== null && old?.top !== undefined) || isWithin(path, removed) || isOfJobs(path)) return false;
    const left = copies.get(contentOf(old)) ?? 0;
    copies.set(contentOf(old), left - 1);
    return left <= 0;
  });
}

/** Of the changes that would come home, those that make programs here run things, and links that lead out. */
function thoseThatRunThings(states: States, coming: readonly string[], rules: WaitRules): string[] {
  const { here, there } = states;
  const isComing = new Set(coming);
  const afterwards = (path: string): Entry | undefined => (isComing.has(path) ? there : here).get(path);
  const bare = bareRepositories(coming, afterwards);
  const leadingOut = linksLeadingOut(states, isComing, afterwards, rules.root);
  const named = new Set([...rules.pathsThatRun].map(foldedPath));
  const above = new Set([...named].flatMap(foldersAbove));
  return coming.filter((path) => {
    const entry = there.get(path);
    if (rules.committed?.has(path) && !leadingOut.has(path) && !isWithin(path, bare)) return false;
    const consent = entry === undefined && isWithin(path, rules.removed) ? rules.removed : rules.named;
    if (isProtected(path, consent) || isWithin(foldedPath(path), named) || leadingOut.has(path)) return true;
    if (entry?.kind === 'link' && above.has(foldedPath(path))) return true;
    return entry !== undefined && (bare.has('') ? BARE_PARTS.has(partOf(path)) : isWithin(path, bare));
  });
}

/** What links such as `.envrc` or `.vscode` lead to, by other links too. A target that is protected has its own rule. */
export function targetsOfProtectedLinks(here: Entries, root: string): Set<string> {
  const targets = new Set<string>();
  const links = [...here].flatMap(([path, { kind }]) =>
    kind === 'link' && (isProtected(path) || isProtected(`${path}/settings.json`)) ? [path] : [],
  );
  for (const link of links) {
    const entry = here.get(link);
    if (entry?.kind !== 'link') continue;
    const isInside = entry.target.startsWith(`${root}/`);
    const parts = isInside || folderOf(link) === '' ? [] : folderOf(link).split('/');
    for (const part of entry.target.slice(isInside ? root.length : 0).split('/')) {
      if (part === '..') parts.pop();
      else if (part !== '' && part !== '.') parts.push(part);
    }
    const target = parts.join('/');
    if (target === '' || targets.has(target) || isProtected(target)) continue;
    targets.add(target);
    links.push(target);
  }
  return targets;
}

/** Git takes a folder for a repository if it has HEAD, and objects and refs or a file that says where they are. */
const BARE_PARTS: ReadonlySet<string> = new Set(['head', 'objects', 'refs', 'commondir', 'config', 'hooks']);
const partOf = (path: string): string => foldedPath(path.split('/')[0] ?? '');

/** Folders that git would take for a repository, and so obey their settings, in which the changes touch such a part. */
function bareRepositories(coming: readonly string[], afterwards: (path: string) => Entry | undefined): Set<string> {
  const touched = new Map<string, Set<string>>();
  for (const path of coming) {
    if (!/(?:^|\/)(?:head|objects|refs|commondir|config|hooks)(?:\/|$)/.test(foldedPath(path))) continue;
    for (const one of [path, ...foldersAbove(path)]) {
      const name = foldedPath(nameOf(one));
      if (!BARE_PARTS.has(name) || afterwards(one) === undefined) continue;
      touched.set(folderOf(one), (touched.get(folderOf(one)) ?? new Set<string>()).add(name));
    }
  }
  const bare = new Set<string>();
  for (const [folder, names] of touched) {
    const has = (name: string): boolean =>
      names.has(name.toLowerCase()) || afterwards(folder === '' ? name : `${folder}/${name}`) !== undefined;
    if (has('HEAD') && (has('commondir') || (has('objects') && has('refs')))) bare.add(folder);
  }
  return bare;
}

/** As Linux, which follows at most this many links in one path. */
const LINKS_FOLLOWED_MAX = 40;

/** The new links by which any link of the project would lead out of it. A link is judged by where it leads here. */
function linksLeadingOut(
  { here, there }: States,
  coming: ReadonlySet<string>,
  afterwards: (path: string) => Entry | undefined,
  root: string,
): ReadonlySet<string> {
  const guilty = new Set<string>();
  const links = [...coming].filter((path) => there.get(path)?.kind === 'link');
  if (links.length === 0) return guilty;
  for (const [path, { kind }] of here) if (kind === 'link' && afterwards(path)?.kind === 'link') links.push(path);
  // Some disks take other spellings for the same name.
  const byName = new Map(links.map((path) => [foldedPath(path), path]));
  for (const link of links) {
    const passed: string[] = [];
    const at: string[] = [];
    const ahead = link.split('/');
    let isOut = false;
    for (let part = ahead.shift(); part !== undefined && !isOut; part = ahead.shift()) {
      if (part === '..') isOut = at.pop() === undefined;
      else if (part !== '' && part !== '.') at.push(part);
      const spelt = at.join('/');
      const path = afterwards(spelt) === undefined ? (byName.get(foldedPath(spelt)) ?? spelt) : spelt;
      const entry = afterwards(path);
      if (entry?.kind !== 'link') continue;
      if (passed.push(path) > LINKS_FOLLOWED_MAX) break;
      const { target } = entry;
      const isInside = `${target}/`.startsWith(`${root}/`);
      if (target.startsWith('/') && !isInside) {
        isOut = !meansTheSame(target, root) || ahead.includes('..');
        break;
      }
      at.length = isInside ? 0 : at.length - 1;
      ahead.unshift(...target.slice(isInside ? root.length : 0).split('/'));
    }
    if (isOut) for (const path of passed) if (coming.has(path)) guilty.add(path);
  }
  return guilty;
}
