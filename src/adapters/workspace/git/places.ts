import { isAbsolute } from 'node:path';
import { below } from '../../../wire/tree-path.ts';
import { lookThroughLinks, readByteText, resolveLinks } from '../files/byte-files.ts';

/** Where a work tree's repository lies (gitrepository-layout(5)): absolute, no links, one character per byte. */
export interface GitPlaces {
  readonly own: string;
  /** The git folder with objects and refs. Only a linked work tree has another one as `own`. */
  readonly shared: string;
}

const GITDIR = 'gitdir: ';

/** Null if `top` is not the top of a work tree, or its `.git` file names a missing folder. */
export function gitPlacesOf(top: string): GitPlaces | null {
  const dotGit = below(top, '.git');
  const stats = lookThroughLinks(dotGit);
  if (stats === null) return null;
  return gitPlacesFrom(stats.isDirectory() ? resolveLinks(dotGit) : folderNamedIn(top, dotGit));
}

/** @param own the work tree's own git folder, without links; null if there is none */
export function gitPlacesFrom(own: string | null): GitPlaces | null {
  if (own === null || lookThroughLinks(below(own, 'HEAD')) === null) return null;
  const shared = readByteText(below(own, 'commondir'))?.trimEnd() ?? null;
  const resolved = shared === null ? own : resolveLinks(isAbsolute(shared) ? shared : below(own, shared));
  return resolved === null ? null : { own, shared: resolved };
}

function folderNamedIn(top: string, dotGit: string): string | null {
  const text = readByteText(dotGit) ?? '';
  if (!text.startsWith(GITDIR)) return null;
  let end = text.length;
  while (text.charAt(end - 1) === '\n') end--;
  const named = text.slice(GITDIR.length, end);
  return named === '' ? null : resolveLinks(isAbsolute(named) ? named : below(top, named));
}

export function splitAtGit(path: string): { readonly repository: string; readonly inside: string } | null {
  const at = path.startsWith('.git/') ? 0 : path.indexOf('/.git/') + 1;
  if (at === 0 && !path.startsWith('.git/')) return null;
  return { repository: path.slice(0, Math.max(at - 1, 0)), inside: path.slice(at + '.git/'.length) };
}
