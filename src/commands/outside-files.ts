// Finds the files outside the project that a command reads or changes, which tie the command to
// this machine.
import { tmpdir } from 'node:os';
import { basename, dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { escapeControls, isAtOrBelow, namesOf } from '../util/index.ts';
import { isChange, type LineNeeds, type NamedFile } from './rules/line-needs.ts';
import { isPackagedPath, isSystemPath } from './rules/system-paths.ts';
import type { StaysHere } from './rules/placement-request.ts';
import { UNREADABLE, whenThere } from '../platform/if-there.ts';
import { userFiles } from '../platform/user-files.ts';
import { directoryFrom } from './tools/tool-calls.ts';

/**
 * How many paths of one command are checked on the disk. Further ones are classified by their names
 * alone.
 */
const CHECKS_MAX = 64;
const FOUND_MAX = 3;
const LINKS_MAX = 8;
const WORD_CHARS_MAX = 80;
const UNKNOWN = '…';

/**
 * Where a job runs: its directory, and the real paths of the synced folders, beginning with its
 * own.
 */
export interface JobFolders {
  readonly roots: readonly string[];
  readonly cwd: string;
}

/** Why a command is tied to this machine. */
export interface ReasonToStay {
  readonly reason: StaysHere;
  /** Says what happens if that node runs the command anyway. */
  readonly warningFor: ((node: string) => string) | null;
}

/**
 * Finds the files that lie outside the synced folders, except files of the system that are only
 * read.
 * @returns at most FOUND_MAX files, as written or relative to the directory
 */
export async function filesOutside(
  { roots, cwd }: JobFolders,
  files: readonly NamedFile[],
): Promise<string[]> {
  const isInside = (place: string): boolean => roots.some((root) => isAtOrBelow(root, place));
  const found = new Set<string>();
  let from: string | undefined;
  let checks = 0;
  for (const file of files) {
    const { path, access } = file;
    const isChanged = isChange(file);
    // A link in the project may lead to the system, which matters only if the file may be changed.
    const isRead = !isChanged && access !== 'name';
    if (path.startsWith(UNKNOWN) || path === '.' || (isRead && !/^[~/]|\.\./.test(path))) continue;
    from ??= (await whenThere(userFiles.realpath(cwd), UNREADABLE)) ?? cwd;
    const place = directoryFrom(from, path);
    const isShared = (one: string): boolean => isRead && isAbsolute(path) && isSystemPath(one);
    // A path such as `/home/$(whoami)/app` may be the project itself.
    const mayBeRoot =
      !isChanged &&
      place.endsWith(UNKNOWN) &&
      roots.some((root) => root.startsWith(place.replace(/[*…].*/s, '')));
    if ((isRead && isInside(place)) || isShared(place) || mayBeRoot) continue;
    checks += 1;
    const real = checks > CHECKS_MAX ? place : await placeOnDisk(place, file);
    if (real === null || isInside(real) || isShared(real)) continue;
    if (!isChanged && isInside(place) && !isSystemPath(real)) continue;
    const shown = /^[~/]/.test(path) ? path : relative(from, place);
    found.add(isInside(place) ? `${shown} (${real})` : shown);
    if (found.size >= FOUND_MAX) break;
  }
  return [...found];
}

/**
 * Resolves the links in a path.
 * @returns null if the word is probably no path, or names a file of a system package
 */
async function placeOnDisk(place: string, file: NamedFile): Promise<string | null> {
  // Removing a link does not affect its target.
  const isItself = file.access === 'remove' && !file.path.endsWith('/');
  const { real, missing } = await nearest(isItself ? dirname(place) : place);
  const whole = join(real, ...missing, isItself ? basename(place) : '');
  if (isChange(file)) return whole;
  if (file.access === 'name' && missing.length === 0 && isPackagedPath(real)) {
    const isFolder = (await whenThere(userFiles.stat(real), UNREADABLE))?.isDirectory() === true;
    return isFolder ? whole : null;
  }
  if (missing.length === 0) return whole;
  // A word that looks like a file in `/` is more often a regular expression or a route.
  if (real === '/') return null;
  const isPattern = /[*…]/.test(missing[0] ?? '');
  return file.access === 'name' || isPattern || (file.access === 'read' && missing.length === 1)
    ? whole
    : null;
}

/** The real path of as much of a path as exists, and the names that follow. */
async function nearest(
  path: string,
  links = 0,
): Promise<{ readonly real: string; readonly missing: string[] }> {
  const real = path === '/' ? path : await whenThere(userFiles.realpath(path), UNREADABLE);
  if (real !== null) return { real, missing: [] };
  const above = await nearest(dirname(path), links);
  // Writing to a dangling link makes the file at the link's target.
  const mayBeLink = above.missing.length === 0 && links < LINKS_MAX;
  const target = mayBeLink ? await whenThere(userFiles.readlink(path), UNREADABLE) : null;
  if (target !== null) return nearest(resolve(above.real, target), links + 1);
  return { real: above.real, missing: [...above.missing, basename(path)] };
}

const changesThere = (node: string): string =>
  `on ${node} it changes the files of ${node}, not those of this machine`;
const reasonToStay = (text: string, warningFor: ReasonToStay['warningFor']): ReasonToStay => ({
  reason: { code: 'files', text: escapeControls(text) },
  warningFor,
});

export const stayForChange = (text: string): ReasonToStay => reasonToStay(text, changesThere);

const VERBS = [
  ['remove', 'removes'],
  ['write', 'writes'],
  ['mode', 'changes the mode of'],
] as const;

/**
 * Finds changes that would not be synced back; else null. `doubt` says why the line may change more
 * than `files`.
 */
export async function whatItChanges(
  place: JobFolders,
  { files, doubt }: Pick<LineNeeds, 'files' | 'doubt'>,
): Promise<ReasonToStay | null> {
  const texts: string[] = [];
  for (const [access, verb] of VERBS) {
    const changed = files.filter((file) => file.access === access);
    const found = await filesOutside(place, changed);
    if (found.length > 0) texts.push(`${verb} ${namesOf(found)}`);
  }
  if (texts.length > 0)
    return reasonToStay(`it ${texts.join(' and ')}, outside the project`, changesThere);
  const shownWord = ({ word = '' }: NamedFile): string => word.slice(0, WORD_CHARS_MAX);
  const owned = files.find(({ access }) => access === 'owner');
  if (owned !== undefined) {
    const name = owned.path.startsWith(UNKNOWN) ? shownWord(owned) : owned.path;
    return reasonToStay(
      `it changes the owner or ACL of ${name}, and these do not travel`,
      changesThere,
    );
  }
  const unsure = files.filter(({ access, path }) => access === 'name' && isSystemPath(path));
  const named = await filesOutside(place, unsure);
  const maybeTheirs = (node: string): string => `on ${node} these are the files of ${node}`;
  if (named.length > 0)
    return reasonToStay(`it may change ${namesOf(named)}, outside the project`, maybeTheirs);
  const unknown = files.find((file) => isChange(file) && file.path.startsWith(UNKNOWN));
  if (unknown === undefined) return doubt === null ? null : reasonToStay(doubt, null);
  const text = `it changes a path that is known only when it runs (${shownWord(unknown)})`;
  return reasonToStay(
    text,
    (node) => `if that lies outside the project, then ${changesThere(node)}`,
  );
}

/**
 * Like `whatItChanges`, for commands whose files are not sent. It counts only changes of owner, and
 * changes of paths that begin with `/` or `~` and are not temporary files.
 */
export function whatItSurelyChanges(
  { roots, cwd }: JobFolders,
  files: readonly NamedFile[],
): Promise<ReasonToStay | null> {
  const known = files.filter(({ path, access }) => access === 'owner' || /^[~/]/.test(path));
  return whatItChanges(
    { cwd, roots: [...roots, '/tmp', '/private/tmp', tmpdir()] },
    { files: known, doubt: null },
  );
}

/** The reason to stay on this machine for a command that needs something which other nodes lack. */
export const stayForMissing = (reason: StaysHere | null): ReasonToStay | null =>
  reason && { reason, warningFor: (node) => `on ${node} that is something else, or missing` };

/**
 * The warnings for a user who has named a node for a command that would otherwise have stayed here.
 */
export function noticesThere(
  tied: ReasonToStay | null,
  needs: Pick<LineNeeds, 'installer'>,
  node: string,
): string[] {
  const { installer } = needs;
  const reported = tied?.warningFor ? [`${tied.reason.text}: ${tied.warningFor(node)}`] : [];
  if (installer === null || tied?.warningFor === changesThere) return reported;
  return [
    ...reported,
    `what ${escapeControls(installer)} installs outside the project stays there: ${changesThere(node)}`,
  ];
}
