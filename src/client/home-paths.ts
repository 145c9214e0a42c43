/**
 * A separate file, so that a coding agent's hook can find MESHWORK_HOME without loading the
 * daemon's code.
 */
export { ensureHome } from '../settings/ensure-home.ts';
export { hasNode, homeAt, resolveHome, type Home } from '../settings/home-paths.ts';
export {
  handBackTrees,
  nodeOwnedPaths,
  removeHome,
  uncheckedWork,
} from '../settings/remove-home.ts';
export {
  missingFolders,
  noteMadeFolders,
  readMadeFolders,
  removeEmptyFolders,
  tidyMadeFolders,
} from '../settings/made-folders.ts';
export { folderForPath, removeFolderForPath } from '../settings/path-folder.ts';
