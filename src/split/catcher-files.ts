// Where the build puts the catchers that lie in the package. scripts/build.mjs reads this file, so
// it imports nothing.

/** This folder lies beside dist/cli.js. */
export const CATCHERS_FOLDER = 'catchers';
export const NODE_CATCHER = 'catch-in-node.cjs';
/** `catch-in-path.sh` stands in the PATH for each of these. */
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
