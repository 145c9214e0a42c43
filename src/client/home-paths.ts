/** Apart from `daemon.ts`, so that a hook of a coding agent loads little. */
export { ensureHome, resolveHome, type Home } from '../settings/home-paths.ts';
