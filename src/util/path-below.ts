/** Whether a path is the folder itself or lies below it. Both are absolute and normalised. Links are not followed. */
export const isAtOrBelow = (folder: string, path: string): boolean =>
  folder === '/' || path === folder || path.startsWith(`${folder}/`);
