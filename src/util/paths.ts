/** Whether a path is the folder itself or lies below it. Both are absolute and normalised. Links are not followed. */
export const isAtOrBelow = (folder: string, path: string): boolean =>
  folder === '/' || path === folder || path.startsWith(`${folder}/`);

/** Makes a glob for this path. Braces become `?`, as a `\` does not quote them, so other names may fit, too. */
export function literalGlob(path: string): string {
  const escaped = path.replaceAll(/[*?[\\]/g, String.raw`\$&`).replaceAll(/[{}]/g, '?');
  return escaped.startsWith('!') ? `\\${escaped}` : escaped;
}

/** The start of the name of each folder of shims. By it they are known in any PATH, whichever node made them. */
export const SHIM_FOLDER_PREFIX = 'meshwork-shims-';

export const isShimFolder = (entry: string): boolean => entry.includes(`/${SHIM_FOLDER_PREFIX}`);

/** Removes the shims from PATH for a command that meshwork starts. It has its slot, so it gets the real programs. */
export function withoutShims<Value extends string | undefined>(
  variables: Readonly<Record<string, Value>>,
): Record<string, Value | string> {
  const real = variables['PATH']?.split(':').filter((entry) => !isShimFolder(entry));
  return real === undefined ? { ...variables } : { ...variables, PATH: real.join(':') };
}
