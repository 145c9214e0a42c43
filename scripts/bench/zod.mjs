// A real project to measure with: the sources and tests that the zod package ships, with vitest.
import { cpSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CHECKOUT } from '../loopback-mesh.mjs';
import { writeFiles } from './projects.mjs';

const { zod, vitest } = JSON.parse(
  readFileSync(join(CHECKOUT, 'package.json'), 'utf8'),
).devDependencies;
export const VERSIONS = { zod, vitest };

/** On a slowed node, one of zod's tests can outlast the five seconds that vitest allows. */
const TEST_TIMEOUT_MS = 60_000;
const CONFIG = `import { resolve } from 'node:path';
const entry = (find, replacement) => ({ find, replacement: resolve('src', replacement) });
export default { resolve: { alias: [entry(/^zod$/, 'index.ts'), entry(/^zod\\/(.*)$/, '$1/index.ts')] }, test: { include: FILES, testTimeout: ${TEST_TIMEOUT_MS} } };
`;

export async function installZod(programs, cwd) {
  const manifest = { type: 'module', scripts: { test: 'vitest run' }, devDependencies: VERSIONS };
  writeFiles(cwd, [
    ['package.json', JSON.stringify(manifest)],
    ['.gitignore', 'node_modules\n'],
  ]);
  // The hosts of a testbed can't reach npm's registry.
  await programs.run(['npm', 'install', '--no-audit', '--no-fund'], { cwd, env: process.env });
  cpSync(join(cwd, 'node_modules/zod/src'), join(cwd, 'src'), { recursive: true });
}

/** The package ships neither what these tests import nor the files of its repository. */
const NEEDS_MORE = /from "(?:@|recheck|ts-morph|esbuild|node:(?:fs|path|url|v8|vm)|path)/;

/** The test files that can run, in a fixed order. */
export const testFilesIn = (cwd) =>
  readdirSync(join(cwd, 'src'), { recursive: true })
    .map((path) => `src/${path}`)
    .filter((path) => path.endsWith('.test.ts'))
    .filter((path) => !NEEDS_MORE.test(readFileSync(join(cwd, path), 'utf8')))
    .toSorted();

/** Makes `npm test` run these files. */
export const chooseTests = (cwd, files) =>
  writeFiles(cwd, [['vitest.config.js', CONFIG.replace('FILES', JSON.stringify(files))]]);

/** How many tests have passed, by the output of vitest. */
export const passedIn = (stdout) => Number(/Tests .*?(\d+) passed/.exec(stdout)?.[1]);
