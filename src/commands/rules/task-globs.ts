// The globs by which workspaces and filters name packages: `packages/*`, `apps/**`, `@acme/ui-*`.

/** Each further wildcard multiplies the time that a match may take. */
const WILDCARDS_MAX = 3;

/** False if it has other signs than `*` and `**`, such as braces, or a variable. */
export const isGlob = (glob: string): boolean =>
  /^[\w@.*/ +-]+$/.test(glob) && glob.split(/\*+/).length <= WILDCARDS_MAX + 1;

const EXPRESSIONS: Readonly<Record<string, string>> = {
  '**/': '(?:.*/)?',
  '/**': '(?:/.*)?',
  '**': '.*',
  '*': '[^/]*',
};

export function fitsGlob(glob: string, path: string): boolean {
  if (!glob.includes('*')) return glob === path;
  if (!isGlob(glob)) return false;
  const source = glob.replaceAll(
    /\*\*\/|\/\*\*$|\*\*?|[.+]/g,
    (sign) => EXPRESSIONS[sign] ?? `\\${sign}`,
  );
  return new RegExp(`^${source}$`).test(path);
}

/** In the name of a package, `*` also stands for the slash after its scope. */
export const fitsName = (glob: string, name: string): boolean =>
  fitsGlob(glob.replaceAll('/', ' '), name.replaceAll('/', ' '));
