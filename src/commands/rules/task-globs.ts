// The globs by which workspaces and filters name packages: `packages/*`, `apps/**`, `@acme/ui-*`.
import { matchesPath, pathPattern } from '../../util/index.ts';

/** False if it has other signs than `*` and `**`, such as braces, or a variable. */
export const isGlob = (glob: string): boolean => /^[\w@.*/ +-]+$/.test(glob);

export function fitsGlob(glob: string, path: string): boolean {
  if (!glob.includes('*')) return glob === path;
  // Unlike in git, `apps/**` also fits the folder `apps` itself.
  const start = glob.replace(/\/\*\*$/, '');
  return isGlob(glob) && matchesPath(pathPattern(start, start !== glob), path.split('/'));
}

/** In the name of a package, `*` also stands for the slash after its scope. */
export const fitsName = (glob: string, name: string): boolean =>
  fitsGlob(glob.replaceAll('/', ' '), name.replaceAll('/', ' '));
