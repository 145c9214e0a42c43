/** The start of the name of each folder of shims. By it they are known in any PATH, whichever node made them. */
export const SHIM_FOLDER_PREFIX = 'meshwork-shims-';

export const isShimFolder = (entry: string): boolean => entry.includes(`/${SHIM_FOLDER_PREFIX}`);

/** The variables for a command that meshwork starts. It has had its turn, so it finds the real programs. */
export function withoutShims<Value extends string | undefined>(
  variables: Readonly<Record<string, Value>>,
): Record<string, Value | string> {
  const real = variables['PATH']?.split(':').filter((entry) => !isShimFolder(entry));
  return real === undefined ? { ...variables } : { ...variables, PATH: real.join(':') };
}
