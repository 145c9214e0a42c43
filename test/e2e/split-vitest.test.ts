/** `run --split` with the real vitest: each split run is compared with the plain one. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { isLacking, lacks } from '../fixtures/needs.ts';
import { splitMeshOnNode } from '../fixtures/pinned-node.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import {
  BOTH,
  type Files,
  LONG,
  nodesOf,
  SplitMesh,
  type SplitProject,
} from '../fixtures/split-mesh.ts';

const TOOLS = process.env['TEST_TOOLS'] ?? '';
const OWN_VITEST = resolve('node_modules/vitest/vitest.mjs');
const COVERAGE_FROM_VITEST = '../../@vitest/coverage-v8/dist/index.js';
const PNPM = toolFolder('pnpm');
const node20 = toolFolder('node-20');
const FAILING = `says "no" & 'never' (1)`;
/** Tests that are not about the way to the test runner spare themselves the start of npm. */
const VITEST = 'node_modules/.bin/vitest';

const installedVitest = (major: number): string =>
  join(TOOLS, `vitest-${major}/node_modules/vitest/vitest.mjs`);
const lacksVitest = (major: number): boolean =>
  isLacking(
    `vitest-${major}`,
    existsSync(installedVitest(major)) ? null : 'run `scripts/test --all`',
  );

const env = { NO_COLOR: '1' };
const mesh = new SplitMesh({ path: PNPM === null ? [] : [PNPM], env });

/** A test that notes where it ran. */
const noting = (name: string): string =>
  `test('works', () => { require('node:child_process').execFileSync('./hook', [${JSON.stringify(name)}]); });\n`;
const configOf = (test: object): string =>
  `export default ${JSON.stringify({ test: { globals: true, ...test } })};`;

function projectOf(files: Files, { on = mesh, vitest = OWN_VITEST } = {}): SplitProject {
  return on.project({
    'node_modules/.bin/vitest': `#!/bin/sh\nexec node '${vitest}' "$@"\n`,
    'node_modules/@vitest/coverage-v8/package.json': '{ "type": "module", "main": "index.js" }',
    'node_modules/@vitest/coverage-v8/index.js': `export { default } from '${join(vitest, COVERAGE_FROM_VITEST)}';`,
    'package.json': JSON.stringify({ type: 'module', scripts: { test: 'vitest run' } }),
    'vitest.config.js': configOf({}),
    ...files,
  });
}

/** `a.test.js` is a part of the name `data.test.js`, and vitest's own filters match substrings. */
const SUITE = {
  'a.test.js': noting('a'),
  'data.test.js': noting('data'),
  "it's here.test.js": `${noting('quoted')}test.todo('later');
describe('outer', () => {
  test(${JSON.stringify(FAILING)}, () => { if (process.env.FAIL) throw new Error('boom <&>'); });
  test(${JSON.stringify(`${FAILING} again`)}, () => {});
});`,
};

const THROWS_LATE = {
  'a.test.js':
    "test('t', async () => { Promise.reject(new Error('late')); await new Promise(setImmediate); });",
  'b.test.js': noting('b'),
};

const HALVES = {
  'lib.js': 'export function one() {\n  return 1;\n}\nexport function two() {\n  return 2;\n}\n',
  // Only one part loads this file, and the other reports it as uncovered.
  'only.js': 'export const only = () => 1;\n',
  'one.test.js':
    "import { only } from './only.js';\nonly();\nimport { one } from './lib.js';\ntest('t', () => expect(one()).toMatchSnapshot());",
  'two.test.js':
    "import { two } from './lib.js';\ntest('t', () => expect(two()).toMatchSnapshot());",
  'vitest.config.js': configOf({
    coverage: { include: ['lib.js', 'only.js'], reporter: ['text'], thresholds: { 100: true } },
  }),
};

/**
 * What has to hold with each version of vitest.
 * @param vitest the name and version, for titles
 */
function testEachVersion(vitest: string, projectWith: (files: Files) => SplitProject): void {
  const failingRun = sharedRun(() =>
    projectWith(SUITE).compare('npm test', { env: { FAIL: '1' } }),
  );

  it(`a split suite of ${vitest} runs each file once, on one of both nodes`, async () => {
    const { project, split } = await failingRun();
    expect(nodesOf(split)).toEqual(BOTH);
    expect(split.notices).toEqual([]);
    expect(project.namesThatRan).toEqual(['a', 'data', 'quoted']);
  });

  it(`a split suite of ${vitest} prints one summary of all tests`, async () => {
    const { split } = await failingRun();
    expect(split).toMatchObject({ code: 1, tests: { passed: 4, failed: 1, skipped: 1 } });
    expect(split.stdout.match(/Tests .*/g)).toEqual(['Tests  1 failed | 4 passed | 1 todo (6)']);
  });

  it(`the caches of a split suite of ${vitest} cause no conflict`, async () => {
    const { split } = await failingRun();
    expect(split.changes.conflicts).toEqual([]);
  });

  it(`a split suite of ${vitest} names a failed test with its file and message`, async () => {
    const { split } = await failingRun();
    expect(split.tests.failures).toMatchObject([
      {
        file: "it's here.test.js",
        name: `outer ${FAILING}`,
        message: expect.stringContaining('boom <&>'),
      },
    ]);
  });

  it(`a split suite of ${vitest} gives a line that runs a failed test alone`, async () => {
    const { project, split } = await failingRun();
    expect(await project.rerun(split.tests.failures[0], { FAIL: '1' })).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/Tests +1 failed \| \d skipped/),
    });
  });

  describe.skipIf(lacks('views'))('with coverage', () => {
    const coveredRun = sharedRun(() => projectWith(HALVES).compare(`${VITEST} run --coverage -u`));

    it(`a split suite of ${vitest} merges the coverage of its parts`, async () => {
      const { split, plainOutput } = await coveredRun();
      expect(split).toMatchObject({ code: 0, notices: [] });
      expect(nodesOf(split)).toEqual(BOTH);
      expect(split.stdout.match(/All files.*/g)).toEqual(plainOutput.match(/All files.*/g));
    });

    it(`a split suite of ${vitest} counts the snapshots that all parts have brought home`, async () => {
      const { split } = await coveredRun();
      expect(split.stdout).toMatch(/Snapshots +2 written/);
    });
  });
}

describe('a split suite of vitest', LONG, () => {
  testEachVersion('vitest', projectOf);

  it.skipIf(lacks('views'))(
    'a split suite of vitest fails if all parts together miss a threshold of coverage',
    async () => {
      const project = projectOf({
        ...HALVES,
        'lib.js': `${HALVES['lib.js']}export function three() {}\n`,
      });
      const split = await project.split(`${VITEST} run --coverage -u`);
      expect(split).toMatchObject({
        code: 1,
        tests: { passed: 2, failures: [{ name: 'coverage' }] },
      });
    },
  );

  const runWithReporters = sharedRun(() => {
    const project = projectOf({
      ...SUITE,
      'strict.js': `export default class {
  onTestRunEnd(modules) { console.log('saw', modules.length); process.exitCode = 7; }
}`,
      'vitest.config.js': configOf({
        reporters: ['./strict.js', ['junit', { outputFile: 'out/junit.xml' }], 'json'],
        outputFile: { json: 'out/all.json' },
      }),
    });
    return project.compare(`${VITEST} run`, { differing: /^out\// });
  });

  it('a split suite of vitest ends with the exit code that a reporter sets', async () => {
    const { split } = await runWithReporters();
    expect(split).toMatchObject({
      code: 7,
      tests: { passed: 5, failures: [{ name: 'reporters' }] },
    });
  });

  it('a split suite of vitest feeds the reporters of the config file once', async () => {
    const { project, split } = await runWithReporters();
    expect(nodesOf(split)).toEqual(BOTH);
    expect(split.stdout.match(/saw \d+/g)).toEqual(['saw 3']);
    expect(project.text('out/junit.xml').match(/<testcase /g)).toHaveLength(6);
    expect(JSON.parse(project.text('out/all.json'))).toMatchObject({
      numPassedTests: 5,
      numTodoTests: 1,
    });
  });

  const runWithSecretOnlyHere = sharedRun(() => {
    // The other node is not sent a variable that looks like a secret. The files do not name it, so
    // only their reports show that they need it.
    const test =
      "import { key } from './key.js';\ntest.skipIf(!key)('pays', () => { throw new Error('declined'); });";
    const project = projectOf({
      'key.js': 'export const key = process.env.SHOP_API_KEY;',
      'a.test.js': test,
      'b.test.js': test,
      'c.test.js': `test('works', () => {});`,
      'd.test.js': `test('works', () => {});`,
    });
    return project.compare(`${VITEST} run`, { env: { SHOP_API_KEY: 'sk-0123456789abcdef' } });
  });

  it('a split suite of vitest runs a file here again whose test skipped itself elsewhere', async () => {
    const { split } = await runWithSecretOnlyHere();
    const otherNode = 'there';
    expect(split.tests).toMatchObject({ passed: 2, failed: 2, skipped: 0 });
    expect(split.notices).toContainEqual(
      expect.stringContaining(`ran here again, since ${otherNode} skipped tests`),
    );
  });

  it('a split suite of vitest replays only the run here of a file that has run twice', async () => {
    const { split } = await runWithSecretOnlyHere();
    expect(split.stdout.match(/Tests .*/g)).toEqual(['Tests  2 failed | 2 passed (4)']);
  });

  it('a split suite of vitest runs no file again for the tests that -t skips', async () => {
    const other = "test('other', () => {});";
    const project = projectOf({
      'a.test.js': noting('a') + other,
      'b.test.js': noting('b') + other,
    });
    const split = await project.split('npx vitest -t works');
    expect(split).toMatchObject({ code: 0, notices: [], tests: { passed: 2, skipped: 2 } });
    expect(nodesOf(split)).toEqual(BOTH);
    expect(project.namesThatRan).toEqual(['a', 'b']);
  });

  const runThatBailsAtTimeout = sharedRun(() => {
    const test = "test('fails', () => new Promise(() => {}), 1);\ntest('next', () => {});";
    const project = projectOf(
      Object.fromEntries(['a', 'b', 'c', 'd', 'e', 'f'].map((at) => [`${at}.test.js`, test])),
    );
    return project.split(`${VITEST} run --bail 1 --maxWorkers 1`);
  });

  it('a split suite of vitest says that a failed test has timed out', async () => {
    const split = await runThatBailsAtTimeout();
    expect(split.tests.failures[0]?.message).toMatch(/^(TestTimeoutError: )?Test timed out in 1ms/);
  });

  it('a split suite of vitest counts no file as failed that --bail kept from running', async () => {
    const split = await runThatBailsAtTimeout();
    // On each of the two nodes, only the first test of one file has run.
    expect(split).toMatchObject({ code: 1, notices: [], tests: { passed: 0, failed: 2 } });
    expect(split.tests.failures.map(({ name }) => name)).toEqual(['fails', 'fails']);
  });

  it('a split suite of vitest passes with --changed if nothing has changed', async () => {
    const project = projectOf(SUITE);
    await project.plain(
      'git add -A && git -c user.name=t -c user.email=t@example.invalid commit -qm all',
    );
    const { split } = await project.compare(`${VITEST} run --changed`);
    expect(split).toMatchObject({ code: 0, tests: { passed: 0, failed: 0 } });
    expect(split.notices).toEqual(['the suite runs whole: its runner lists no file']);
  });

  const runOfTwoProjects = sharedRun(() => {
    const inProject = (name: string) => ({
      test: { name, globals: true, env: { PROJECT: name } },
    });
    const project = projectOf({
      'vitest.config.js': configOf({ projects: [inProject('old'), inProject('new')] }),
      'one/index.test.js': "test('t', () => expect(process.env.PROJECT).toBe('new'));",
      'two/index.test.js': "import './missing.js';",
      'three/index.test.js':
        "describe('s', () => { afterAll(() => { throw new Error('late'); }); test('t', () => {}); });",
    });
    return project.split(`${VITEST} run`);
  });

  it('a split suite of vitest runs a file in each of its projects', async () => {
    const split = await runOfTwoProjects();
    // `one` passes only in `new`. In both, `two` fails, and `three` passes but its hook fails.
    expect(split).toMatchObject({ code: 1, tests: { passed: 3, failed: 5 } });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it('a split suite of vitest names the project in the line that runs a failure', async () => {
    const split = await runOfTwoProjects();
    expect(split.tests.failures.map(({ rerun }) => rerun)).toEqual(
      expect.arrayContaining([
        "npx vitest run one/index.test.js --project=old -t '^t$'",
        'npx vitest run two/index.test.js --project=new',
        "npx vitest run three/index.test.js --project=new -t '^s '",
      ]),
    );
  });

  it('a split suite of vitest runs whole if a test throws after its end', async () => {
    const split = await projectOf(THROWS_LATE).split(`${VITEST} run`);
    expect(split).toMatchObject({ code: 1, tests: { passed: 2 } });
    expect(split.notices).toEqual([expect.stringContaining('although none of its tests failed')]);
  });

  it('a split suite of vitest keeps its files together under --no-file-parallelism', async () => {
    const split = await projectOf(THROWS_LATE).split(
      `${VITEST} run --no-file-parallelism --dangerouslyIgnoreUnhandledErrors`,
    );
    expect(split).toMatchObject({ code: 0, tests: { passed: 2 } });
    expect(split.notices).toEqual([expect.stringContaining("its files can't run apart")]);
  });

  it.runIf(PNPM !== null).each(['npm test --workspaces', 'pnpm -r test'])(
    'a split suite of vitest sums up the suites of a monorepo behind `%s` in one last line',
    async (command) => {
      const packageOf = (name: string): Files => ({
        [`packages/${name}/package.json`]: JSON.stringify({
          name,
          scripts: { test: 'vitest run --globals' },
        }),
        [`packages/${name}/a.test.js`]: "test('t', () => {});",
        [`packages/${name}/b.test.js`]: "test('t', () => {});",
      });
      const project = projectOf({
        'package.json': JSON.stringify({ type: 'module', workspaces: ['packages/*'] }),
        'pnpm-workspace.yaml': 'packages:\n  - packages/*\n',
        ...packageOf('cart'),
        ...packageOf('shop'),
      });
      const { code, stderr } = await project.splitAsText(command);
      const lastLine = stderr.trim().split('\n').at(-1);
      expect(code).toBe(0);
      expect(lastLine).toMatch(
        /^meshwork: 2 suites with 4 files on here and there: 4 passed, 0 failed, in /,
      );
    },
  );
});

describe.runIf(!lacksVitest(2))('a split suite of vitest 2', LONG, () => {
  testEachVersion('vitest 2', (files) => projectOf(files, { vitest: installedVitest(2) }));
});

describe.runIf(!lacksVitest(4))('a split suite of vitest 4', LONG, () => {
  testEachVersion('vitest 4', (files) => projectOf(files, { vitest: installedVitest(4) }));
});

describe.runIf(!lacksVitest(4) && node20 !== null)('vitest on Node.js 20', LONG, () => {
  const on = splitMeshOnNode(node20, { env });

  it('a split suite of vitest on Node.js 20 gives the results of the plain run', async () => {
    const project = projectOf(SUITE, { on, vitest: installedVitest(4) });
    const { split } = await project.compare(`${VITEST} run`, { env: { FAIL: '1' } });
    expect(nodesOf(split)).toEqual(BOTH);
    expect(split).toMatchObject({ code: 1, tests: { passed: 4, failed: 1, skipped: 1 } });
  });
});
