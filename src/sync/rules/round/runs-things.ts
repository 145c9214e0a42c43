// Finds the changes of a node that would make programs here run things: files that tools obey, such
// as `.envrc` or a git hook, folders that git takes for a repository, and symbolic links that lead
// out of the project.
import { type Entries, isProductEntry } from '../../../protocol/sync/file-entry.ts';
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
  foldersAbove,
  isSource,
  type MaybeEntry,
  pathsWhere,
  type States,
  withFoldersAbove,
} from './path-states.ts';

export interface RunRules {
  /** The project's path here, as bytes. */
  readonly root: string;
  /**
   * Paths that git's settings here name as hooks or as more settings, and those that protected
   * links lead to.
   */
  readonly pathsThatRun: ReadonlySet<string>;
  /** The protected paths that the jobs' commands name. Naming one consents to its change. */
  readonly named: ReadonlySet<string>;
  /** The paths that the commands give to `rm`, which consents to their deletion. */
  readonly removed: ReadonlySet<string>;
  /**
   * Paths whose version there equals that in a commit that was here before the jobs, as after a
   * checkout.
   */
  readonly committed?: ReadonlySet<string>;
  /** Sources with a dot name that only their content shows to be settings or scripts. */
  readonly readLikeSettings?: ReadonlySet<string>;
}

type EntryAt = (path: string) => MaybeEntry;

export function changesThatRunThings(
  states: States,
  changes: readonly string[],
  rules: RunRules,
): string[] {
  const { here, there } = states;
  const coming = new Set(changes);
  const afterwards: EntryAt = (path) => (coming.has(path) ? there.get(path) : here.get(path));
  const repositories = bareRepositories(changes, afterwards);
  const leadingOut = linksLeadingOut(states, coming, afterwards, rules.root);
  const pathsThatRun = new Set([...rules.pathsThatRun].map(foldedPath));
  const abovePathsThatRun = new Set([...pathsThatRun].flatMap(foldersAbove));

  return changes.filter((path) => {
    if (leadingOut.has(path)) return true;
    if (rules.committed?.has(path) && !isWithin(path, repositories)) return false;
    if (changesSettingsUnasked(states, rules, path)) return true;
    if (isWithin(foldedPath(path), pathsThatRun)) return true;

    const entry = there.get(path);
    if (entry?.kind === 'link' && abovePathsThatRun.has(foldedPath(path))) return true;
    return entry !== undefined && isPartOfRepository(path, repositories);
  });
}

function changesSettingsUnasked(states: States, rules: RunRules, path: string): boolean {
  const isRemovedByCommand = !states.there.has(path) && isWithin(path, rules.removed);
  const consented = isRemovedByCommand ? rules.removed : rules.named;

  if (isProtected(path, consented)) return true;
  return mayConfigureTool(states, rules, path) && !isWithin(path, consented);
}

function mayConfigureTool(states: States, rules: RunRules, path: string): boolean {
  if (fromDotName(path) === null || !isSource(states, path)) return false;

  const entry = states.there.get(path) ?? states.here.get(path);
  if (entry?.kind !== 'file') return entry?.kind === 'link';

  const isExecutable = (entry.mode & 0o111) !== 0;
  return (
    isExecutable ||
    classifyToolConfig(path) === 'settings' ||
    rules.readLikeSettings?.has(path) === true
  );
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
      (!isProductEntry(entry) && classifyToolConfig(path) === 'settings'));

  const targets = pathsWhere(here, isProtectedLink).flatMap((link) => {
    const { passed, end } = followLink(link, root, (path) => here.get(path));
    const furtherLinks = passed.slice(1);
    return [...furtherLinks, end];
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
const HAS_BARE_PART = /(?:^|\/)(?:head|objects|refs|commondir|config|hooks)(?:\/|$)/;

/** If the project's root itself would be a bare repository, only git's own names in it count. */
function isPartOfRepository(path: string, repositories: ReadonlySet<string>): boolean {
  if (isWithin(path, repositories)) return true;
  const [firstName = ''] = path.split('/');
  return repositories.has('') && BARE_PARTS.has(foldedPath(firstName));
}

/**
 * The folders in which the changes touch one of BARE_PARTS, and that git would take for a
 * repository and obey.
 */
function bareRepositories(coming: readonly string[], afterwards: EntryAt): Set<string> {
  const touchedPartsByFolder = new Map<string, Set<string>>();
  for (const path of coming) {
    if (!HAS_BARE_PART.test(foldedPath(path))) continue;
    for (const one of withFoldersAbove(path)) {
      const name = foldedPath(nameOf(one));
      if (!BARE_PARTS.has(name) || afterwards(one) === undefined) continue;
      const parts = touchedPartsByFolder.get(folderOf(one)) ?? new Set<string>();
      touchedPartsByFolder.set(folderOf(one), parts.add(name));
    }
  }

  const bare = new Set<string>();
  for (const [folder, names] of touchedPartsByFolder) {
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
  const newLinks = [...coming].filter((path) => there.get(path)?.kind === 'link');
  if (newLinks.length === 0) return new Set();

  const oldLinks = pathsWhere(
    here,
    ({ kind }, path) => kind === 'link' && afterwards(path)?.kind === 'link',
  );
  const links = [...newLinks, ...oldLinks];
  // Some disks ignore case or Unicode form, so a link may be reached by another spelling of its
  // name.
  const linkByFoldedPath = new Map(links.map((path) => [foldedPath(path), path]));
  const respell = (path: string): string =>
    (afterwards(path) === undefined ? linkByFoldedPath.get(foldedPath(path)) : null) ?? path;

  const ways = links.map((link) => followLink(link, root, afterwards, respell));
  return new Set(
    ways.flatMap(({ passed, isOut }) => (isOut ? passed.filter((path) => coming.has(path)) : [])),
  );
}

/** Linux follows at most this many links in one path. */
const LINKS_FOLLOWED_MAX = 40;

interface FollowedLink {
  /** The links that were followed, in their order. */
  readonly passed: readonly string[];
  /** The path at which they end; '' unless that is below the project's root. */
  readonly end: string;
  /** They lead out of the project, and not just to the programs that every machine has. */
  readonly isOut: boolean;
}

/** Resolves a link as the kernel would. */
function followLink(
  link: string,
  root: string,
  entryAt: EntryAt,
  respell = (path: string): string => path,
): FollowedLink {
  const passed: string[] = [];
  const remaining = link.split('/');
  let resolved: string[] = [];

  for (let name = remaining.shift(); name !== undefined; name = remaining.shift()) {
    if (name === '..' && resolved.length === 0) return { passed, end: '', isOut: true };
    if (name === '..') resolved.pop();
    else if (name !== '' && name !== '.') resolved.push(name);

    const path = respell(resolved.join('/'));
    const entry = entryAt(path);
    if (entry?.kind !== 'link') continue;
    passed.push(path);
    if (passed.length > LINKS_FOLLOWED_MAX) return { passed, end: '', isOut: false };

    const { target } = entry;
    if (`${target}/`.startsWith(`${root}/`)) {
      resolved = [];
      remaining.unshift(...target.slice(root.length).split('/'));
    } else if (target.startsWith('/')) {
      return {
        passed,
        end: '',
        isOut: !isPortableTarget(target, root) || remaining.includes('..'),
      };
    } else {
      resolved.pop();
      remaining.unshift(...target.split('/'));
    }
  }
  return { passed, end: resolved.join('/'), isOut: false };
}
