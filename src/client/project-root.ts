import { findProject, homeFolders } from '../sync/scan/project-root.ts';

/** The top of the project that a job in this folder would have; null if it would have none. */
export function projectRootAround(folder: string, userHome: string): string | null {
  const found = findProject(folder, null, homeFolders([userHome]));
  return found.ok ? (found.value?.root ?? null) : null;
}
