// Where the build puts the catchers that outlast a split run. scripts/build.mjs reads this file, so
// it imports nothing.

/** This folder lies beside dist/cli.js. */
export const CATCHERS_FOLDER = 'catchers';
export const NODE_CATCHER = 'catch-in-node.cjs';
/**
 * `catch-in-path.sh` is installed as NAME/NAME for each of these, so that each can be put into a
 * PATH by itself.
 */
export const CAUGHT_IN_PATH: readonly string[] = [
  'cargo',
  'coverage',
  'ctest',
  'go',
  'node',
  'pytest',
  'python',
  'python3',
  'uv',
];
