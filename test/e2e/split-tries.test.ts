/** A unit of `run --split` that fails on a node where it has never passed runs here again. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { isLacking, lacks } from '../fixtures/needs.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { BOTH, type Files, LONG, nodesOf, SplitMesh } from '../fixtures/split-mesh.ts';

const MOCHA = toolFolder('mocha');
const PYTEST = toolFolder('pytest-9');
const JEST = join(process.env['TEST_TOOLS'] ?? '', 'jest/node_modules/jest/bin/jest.js');
const lacksJest = isLacking('jest', existsSync(JEST) ? null : 'run `scripts/test --all`');

const mesh = new SplitMesh({
  hasSecondTries: true,
  path: [MOCHA, PYTEST].filter((folder) => folder !== null),
  tools: { mocha: '1.0.0', pytest: '1.0.0' },
  env: { NO_COLOR: '1' },
});

/** Every unit fails on `there`, and with RED here too. */
const OWN_TEST_RUNNER: Files = {
  '.meshwork.toml': '[split]\nlist = "cat units"\nrun = "./test.sh {}"\n',
  units: 'a\nb\n',
  'test.sh': `#!/bin/sh
[ $# = 0 ] && set -- a b
for unit; do
  ./hook "$unit"
  case $MESHWORK_HOME in */there) echo "$unit fails there"; exit 1 ;; esac
  [ -z "$RED" ] || exit 1
done\n`,
};

const FAILS_THERE = `test('works', () => {
  if (/there$/.test(process.env.MESHWORK_HOME ?? '')) throw new Error('only there');
});\n`;
const NODE_TEST = `const { test } = require('node:test');\n${FAILS_THERE}`;

const PYTHON_TEST = `import os
def test_it():
    if os.environ.get("MESHWORK_HOME", "").endswith("there"): raise Exception("only there")\n`;
const ctestOf = (name: string): string =>
  `add_test(${name} sh -c [=[case $MESHWORK_HOME in */there) exit 1 ;; esac]=])\n`;

interface TestRunner {
  readonly name: string;
  readonly command: string;
  /** A suite of two units, each of which fails only on `there`. */
  readonly files: Files;
  readonly isMissing?: boolean;
}

const TEST_RUNNERS: readonly TestRunner[] = [
  { name: 'a script of the project', command: './test.sh', files: OWN_TEST_RUNNER },
  {
    name: 'node --test',
    command: 'node --test',
    files: { 'a.test.js': NODE_TEST, 'b.test.js': NODE_TEST },
  },
  {
    name: 'vitest',
    command: 'node_modules/.bin/vitest run --globals',
    files: {
      'node_modules/.bin/vitest': `#!/bin/sh\nexec node '${resolve('node_modules/vitest/vitest.mjs')}' "$@"\n`,
      'package.json': '{ "type": "module" }',
      'a.test.js': FAILS_THERE,
      'b.test.js': FAILS_THERE,
    },
  },
  {
    name: 'jest',
    isMissing: lacksJest,
    command: './jest',
    files: {
      jest: `#!/bin/sh\nexec node '${JEST}' "$@"\n`,
      'package.json': '{ "jest": { "watchman": false, "maxWorkers": 1, "transform": {} } }',
      'a.test.js': FAILS_THERE,
      'b.test.js': FAILS_THERE,
    },
  },
  {
    name: 'mocha',
    isMissing: MOCHA === null,
    command: 'mocha --ui tdd',
    files: { 'test/a.js': FAILS_THERE, 'test/b.js': FAILS_THERE },
  },
  {
    name: 'pytest',
    isMissing: PYTEST === null,
    command: 'pytest',
    files: { 'test_a.py': PYTHON_TEST, 'test_b.py': PYTHON_TEST },
  },
  {
    name: 'ctest',
    isMissing: lacks('ctest'),
    command: 'ctest --test-dir checks',
    files: { 'checks/CTestTestfile.cmake': ctestOf('a') + ctestOf('b') },
  },
];

const INSTALLED = TEST_RUNNERS.filter(({ isMissing }) => isMissing !== true);

describe.each(INSTALLED)('second tries with $name', LONG, ({ name, command, files }) => {
  const runThatFailsThere = sharedRun(() => mesh.project(files).split(command));

  it(`with ${name}, a unit that fails only on another node passes by its second try`, async () => {
    const split = await runThatFailsThere();
    expect(split).toMatchObject({ code: 0, tests: { passed: 2, failed: 0 } });
    expect(split.notices).toContainEqual(
      expect.stringContaining('ran here again, since there failed what it has never passed'),
    );
  });

  it(`with ${name}, the failure of a unit's first try is not on stdout`, async () => {
    const split = await runThatFailsThere();
    expect(split.stdout).not.toMatch(/fails there|only there/);
  });
});

describe('the run after a second try', LONG, () => {
  it.each([
    { fate: 'has passed here', env: {}, code: 0 },
    { fate: 'has failed here too', env: { RED: '1' }, code: 1 },
  ])(
    'a unit that has failed on another node and $fate does not go there again',
    async ({ env, code }) => {
      const project = mesh.project(OWN_TEST_RUNNER);
      const first = await project.split('./test.sh', { env });
      expect(first.code).toBe(code);
      expect(nodesOf(first)).toEqual(BOTH);
      const [tried = ''] = project.ran.filter((line) => line.endsWith(' there'));

      project.forgetWhatRan();
      expect((await project.split('./test.sh', { env })).code).toBe(code);
      expect(project.ran).not.toContain(tried);
    },
  );
});
