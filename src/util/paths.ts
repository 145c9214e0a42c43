/**
 * Whether a path is the folder itself or lies below it. Both are absolute and normalised. Links are
 * not followed.
 */
export const holdsPath = (folder: string, path: string): boolean =>
  folder === '/' || path === folder || path.startsWith(`${folder}/`);

/** Whether a shell, make and a PATH all take this path as it is, without quotes. */
export const isPlainPath = (path: string): boolean => /^\/[\p{L}\p{M}\p{N}_@+./-]*$/u.test(path);

/**
 * Makes a glob for this path. Braces become `?`, as a `\` does not quote them, so other names may
 * fit, too.
 */
export function literalGlob(path: string): string {
  const escaped = path.replaceAll(/[*?[\\]/g, String.raw`\$&`).replaceAll(/[{}]/g, '?');
  return escaped.startsWith('!') ? `\\${escaped}` : escaped;
}

/**
 * Every folder of shims has a name with this prefix, so it is recognised in any PATH, whichever
 * node made it.
 */
export const SHIM_FOLDER_PREFIX = 'meshwork-shims-';

export const isShimFolder = (entry: string): boolean => entry.includes(`/${SHIM_FOLDER_PREFIX}`);

/**
 * For `process.env`, `Object.keys` would look up each name, which is a search through the whole
 * environment each time.
 */
export const variableNames = (variables: object): string[] => Object.getOwnPropertyNames(variables);

/**
 * Removes the shims from a job's PATH. The job has a slot already, so it must run the real
 * programs.
 */
export function withoutShims<Value extends string | undefined>(
  variables: Readonly<Record<string, Value>>,
): Record<string, Value | string> {
  const real = variables['PATH']?.split(':').filter((entry) => !isShimFolder(entry));
  // `process.env` lists a name that is not UTF-8, but gives no value for it.
  const entries = variableNames(variables)
    .map((name) => [name, variables[name]])
    .filter(([, value]) => value !== undefined);
  return Object.fromEntries(real === undefined ? entries : [...entries, ['PATH', real.join(':')]]);
}
