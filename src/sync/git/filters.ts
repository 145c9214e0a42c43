import { escapeControls, textOfBytes } from '../../util/index.ts';
import type { GitSetting } from '../../protocol/sync/git-config.ts';
import { foldersAbove } from '../rules/round/path-states.ts';
import { childPath, nameOf } from '../../protocol/sync/tree-path.ts';
import { readIgnoreFile } from '../files/byte-files.ts';
import { Patterns } from '../patterns/ignore-matcher.ts';

const ATTRIBUTES_FILE = '.gitattributes';
const FILES_READ_MAX = 64;
const NAMES_SHOWN_MAX = 3;

/**
 * Names the git filters (gitattributes(5)) that tracked files use here, such as git-lfs. Their
 * programs stay here.
 */
export function filtersInUse(
  settings: readonly GitSetting[],
  workTree: string,
  tracked: readonly string[],
): string[] {
  const known = new Set(
    settings.flatMap(({ key }) => /^filter\.(.+)\.(?:clean|process)$/.exec(key)?.[1] ?? []),
  );
  if (known.size === 0) return [];
  const files = tracked.filter((path) => nameOf(path) === ATTRIBUTES_FILE).slice(0, FILES_READ_MAX);
  const lines = files.flatMap((path) => readIgnoreFile(`${workTree}/${path}`).split('\n'));
  const used = lines.flatMap((line) =>
    line.startsWith('#') ? [] : (/\sfilter=(\S+)/.exec(line)?.[1] ?? []),
  );
  return [...new Set(used)].filter((name) => known.has(name));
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

const LFS_PATTERN = /^[^#\s]\S*(?=\s)(?=.*\sfilter=lfs\b)/gm;

/**
 * Returns a function that tells whether the `.gitattributes` files above a path assign it to
 * git-lfs.
 */
export function lfsMatcher(root: string): (path: string) => boolean {
  const patterns = new Patterns();
  const read = new Set<string>();
  return (path) => {
    for (const folder of ['', ...foldersAbove(path)].filter((one) => !read.has(one))) {
      read.add(folder);
      const lines = readIgnoreFile(`${root}/${childPath(folder, ATTRIBUTES_FILE)}`).match(
        LFS_PATTERN,
      );
      if (lines !== null) patterns.add(folder, lines.join('\n'));
    }
    return patterns.match(path, false);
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
