import { escapeControls, textOfBytes } from '../../util/index.ts';
import type { GitSetting } from '../../protocol/sync/git-config.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import { childPath, nameOf } from '../../protocol/sync/tree-path.ts';
import { readIgnoreFile } from '../files/byte-files.ts';
import { Patterns } from '../patterns/ignore-matcher.ts';

const ATTRIBUTES_FILE = '.gitattributes';
const FILES_READ_MAX = 64;
const NAMES_SHOWN_MAX = 3;
const NOT_A_FOLDER = false;
const FILTER_SETTING = /^filter\.(.+)\.(?:clean|process)$/;
const FILTER_ATTRIBUTE = /\sfilter=(\S+)/;

/**
 * Names the git filters (gitattributes(5)) that tracked files use here, such as git-lfs. Their
 * programs stay here.
 */
export function filtersInUse(
  settings: readonly GitSetting[],
  workTree: string,
  tracked: readonly string[],
): string[] {
  const configured = new Set(settings.flatMap(({ key }) => FILTER_SETTING.exec(key)?.[1] ?? []));
  if (configured.size === 0) return [];

  const attributeFiles = tracked
    .filter((path) => nameOf(path) === ATTRIBUTES_FILE)
    .slice(0, FILES_READ_MAX);
  const assigned = attributeFiles
    .flatMap((path) => readIgnoreFile(`${workTree}/${path}`).split('\n'))
    .filter((line) => !line.startsWith('#'))
    .flatMap((line) => FILTER_ATTRIBUTE.exec(line)?.[1] ?? []);
  return [...new Set(assigned)].filter((name) => configured.has(name));
}

/** Warns that git on another node shows files as modified if it lacks their filter. */
export function filterNotice(filters: readonly string[]): string {
  const shown = filters.slice(0, NAMES_SHOWN_MAX).map((name) => escapeControls(textOfBytes(name)));
  const names = `${shown.join(', ')}${filters.length > shown.length ? ', …' : ''}`;
  const lfs = filters.includes('lfs')
    ? `; .git/lfs stays here, so git there can't check out files of git-lfs`
    : '';
  return `files that git changes by a filter (${names}) count as modified where git there has no such filter${lfs}`;
}

/** The pattern at the start of each line that says `filter=lfs`. */
const LFS_PATTERN = /^[^#\s]\S*(?=\s)(?=.*\sfilter=lfs\b)/gm;

/**
 * Returns a function that tells whether the `.gitattributes` files above a path assign it to
 * git-lfs.
 */
export function lfsMatcher(root: string): (path: string) => boolean {
  const patterns = new Patterns();
  const foldersRead = new Set<string>();
  const readAttributesIn = (folder: string): void => {
    foldersRead.add(folder);
    const attributes = readIgnoreFile(`${root}/${childPath(folder, ATTRIBUTES_FILE)}`);
    const lfsPatterns = attributes.match(LFS_PATTERN);
    if (lfsPatterns !== null) patterns.add(folder, lfsPatterns.join('\n'));
  };

  return (path) => {
    const unread = ['', ...foldersAbove(path)].filter((folder) => !foldersRead.has(folder));
    for (const folder of unread) readAttributesIn(folder);
    return patterns.match(path, NOT_A_FOLDER);
  };
}

/**
 * A git-lfs pointer file has three lines. Only the line with the content's size varies in length.
 */
const POINTER_BYTES = { min: 126, max: 144 };
const POINTER_START = 'version https://git-lfs.github.com/spec/';

export const mayBeLfsPointer = (bytes: number): boolean =>
  bytes >= POINTER_BYTES.min && bytes <= POINTER_BYTES.max;

export const isLfsPointer = (content: Uint8Array | null): boolean =>
  content !== null && Buffer.from(content).toString('latin1').startsWith(POINTER_START);
