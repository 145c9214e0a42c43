/** A separate file, so that a coding agent's hook can find MESHWORK_HOME without loading the daemon's code. */
export {
  ensureHome,
  hasNode,
  nodeOwnedPaths,
  removeHome,
  resolveHome,
  uncheckedWork,
  type Home,
} from '../settings/home-paths.ts';
