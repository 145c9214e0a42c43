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
 * Removes the shims from a job's PATH. The job has a slot already, so it must run the real
 * programs.
 */
export function withoutShims<Value extends string | undefined>(
  variables: Readonly<Record<string, Value>>,
): Record<string, Value | string> {
  const real = variables['PATH']?.split(':').filter((entry) => !isShimFolder(entry));
  return real === undefined ? { ...variables } : { ...variables, PATH: real.join(':') };
}
