import { literalPattern } from '../../../util/index.ts';
import { isSystemPath } from '../system-paths.ts';

/**
 * Finds paths in values: `/x`, `a=/x`, `-I/x`, `file:///x`, `/x:/y`, but not `https://host/x` and
 * `host:/x`.
 */
const PATH_BEGINS = String.raw`(?<=^|^:|[\s"'=,;(<>|&]|(?:^|\s)-[A-Za-z]|file:\/\/|\/[^\s:]*:)`;
const PATH_ENDS = String.raw`(?=$|[\s"':;,()<>|&=/])`;
const CHAR_AFTER_PATH = /^[\s"':;,()<>|&=/]?$/;
const PATH = new RegExp(String.raw`${PATH_BEGINS}\/(?!\/)[^\s"':;,()<>|&]*`, 'g');

export interface PathContext {
  /** The project's real root and, if the shell calls it by another path, that one. */
  readonly roots: readonly string[];
  /** Names in `/`: `/api/v1` is a path only if `/api` exists. */
  readonly topNames: ReadonlySet<string>;
}

export interface OutsidePath {
  /** The first path that lies neither in the project nor in a folder of the system. */
  readonly outside: string | null;
  /** A path before that one lies in the project. */
  readonly isInProject: boolean;
}

export function findOutsidePath(value: string, { roots, topNames }: PathContext): OutsidePath {
  let isInProject = false;
  for (const { 0: path, index } of value.matchAll(PATH)) {
    // The root may hold characters that end a path elsewhere, such as a space, so it is compared as
    // a whole.
    const isAtRoot = (root: string): boolean =>
      value.startsWith(root, index) && CHAR_AFTER_PATH.test(value.charAt(index + root.length));
    const isPath = topNames.has(path.split('/')[1] ?? '');
    const mayLeadAnywhere = hasDotDot(path);

    if (!mayLeadAnywhere && roots.some(isAtRoot)) isInProject = true;
    else if (isPath && (mayLeadAnywhere || !isSystemPath(path)))
      return { outside: path, isInProject };
  }
  return { outside: null, isInProject };
}

export const systemPathsIn = (value: string): string[] =>
  (value.match(PATH) ?? []).filter(isSystemPath);

const hasDotDot = (path: string): boolean => /\/\.\.(?:\/|$)/.test(path);

/** Replaces the project's root by that of its tree, wherever a path in a value begins with it. */
export function translatePaths(value: string, roots: readonly string[], tree: string): string {
  const escapedRoots = roots.filter((root) => root !== tree).map(literalPattern);
  if (escapedRoots.length === 0) return value;
  // The longer root comes first, because it may begin with the shorter one.
  const anyRoot = escapedRoots.toSorted((one, other) => other.length - one.length).join('|');
  return value.replaceAll(new RegExp(`${PATH_BEGINS}(?:${anyRoot})${PATH_ENDS}`, 'g'), () => tree);
}
