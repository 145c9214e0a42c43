/**
 * A separate file, so that a coding agent's hook can find MESHWORK_HOME without loading the
 * daemon's code.
 */
export {
  ensureHome,
  hasNode,
  homeAt,
  nodeOwnedPaths,
  removeHome,
  resolveHome,
  uncheckedWork,
  type Home,
} from '../settings/home-paths.ts';
export {
  missingFolders,
  noteMadeFolders,
  readMadeFolders,
  removeEmptyFolders,
  tidyMadeFolders,
} from '../settings/made-folders.ts';
export { folderForPath } from '../settings/path-folder.ts';
