// A real project to measure with: the sources and tests that networkx ships, with pytest.
import { cpSync, globSync } from 'node:fs';
import { join } from 'node:path';
import { ToolCache } from '../test-run/tool-cache.mjs';
import { SEARCH_PATH } from './programs.mjs';
import { writeFiles } from './projects.mjs';

export const VERSIONS = { python: '3.13', pytest: '9.1.1', networkx: '3.7' };
const TOOL = {
  name: 'networkx',
  source: 'conda-forge',
  packages: Object.entries(VERSIONS).map(([name, version]) => `${name}=${version}`),
};
const TEST_FILES = 'networkx/{algorithms,classes}/tests/test_*.py';
/** Each of these takes about as long as all the others together, which is about 20 s. */
const LONG_FILES = ['**/test_distance_measures.py', '**/test_graph_hashing.py'];

/**
 * Fetches the packages into the cache of the tests' tools, unless they are there.
 * @param folder gets a link to them
 * @returns the folder of the packages, and the variables with which their pytest is found
 */
export async function fetchNetworkx(programs, folder) {
  const steps = {
    async check(title, words, options) {
      console.error(`… ${title}`);
      await programs.run(words, options);
      return true;
    },
  };
  await new ToolCache(folder).provide(steps, [TOOL], folder);
  const prefix = join(folder, TOOL.name);
  return { prefix, env: { PATH: `${join(prefix, 'bin')}:${SEARCH_PATH}` } };
}

/** @returns the test files, in a fixed order */
export function copyNetworkx(prefix, cwd) {
  const sources = join(prefix, `lib/python${VERSIONS.python}/site-packages/networkx`);
  cpSync(sources, join(cwd, 'networkx'), {
    recursive: true,
    filter: (path) => !path.endsWith('__pycache__'),
  });
  writeFiles(cwd, [['.gitignore', '__pycache__\n.pytest_cache\n']]);
  return globSync(TEST_FILES, { cwd, exclude: LONG_FILES }).toSorted();
}

/** Makes `pytest` run these files. */
export const chooseTests = (cwd, files) =>
  writeFiles(cwd, [
    ['pyproject.toml', `[tool.pytest.ini_options]\ntestpaths = ${JSON.stringify(files)}\n`],
  ]);

/** How many tests have passed, by the output of pytest. */
export const passedIn = (stdout) => Number(/(\d+) passed.* in [\d.]+s/.exec(stdout)?.[1]);
