/** `run --split` with the real jest, compared with the plain run. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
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
  otherNoticesOf,
  SplitMesh,
  type SplitProject,
} from '../fixtures/split-mesh.ts';

const scriptIn = (folder: string): string =>
  join(process.env['TEST_TOOLS'] ?? '', folder, 'node_modules/jest/bin/jest.js');
const NEWEST = scriptIn('jest');
const OLDEST = scriptIn('jest-29');
const isInstalled = existsSync(NEWEST) && existsSync(OLDEST);
const lacksJest = isLacking(
  'jest',
  isInstalled ? null : 'run `scripts/test --all`, which fetches it',
);

const node20 = toolFolder('node-20');
const mesh = new SplitMesh();
const FAILING = 'a group fails (if $FAIL) [1+1]';

const testOf = (name: string, more = ''): string =>
  `test('works', () => { require('node:child_process').execFileSync('./hook', ['${name}']); ${more} });\n`;

const TWO_FILES = { 'a.test.js': testOf('a'), 'b.test.js': testOf('b') };
const WITH_FAILURE = {
  ...TWO_FILES,
  "it's [1].test.js": `${testOf('c')}test.todo('later');
describe('a group', () => test('fails (if $FAIL) [1+1]', () => { if (process.env.FAIL) throw new Error('boom <&>'); }));`,
};
/** Each test covers one of three functions, and no test loads `unused.js`. */
const COVERED = {
  'lib/both.js': 'exports.a = () => 1;\nexports.b = () => 2;\n',
  'lib/unused.js': 'exports.c = () => 3;\n',
  'a.test.js': testOf('a', "require('./lib/both.js').a();"),
  'b.test.js': testOf('b', "require('./lib/both.js').b();"),
};
const SECRET = { SHOP_API_KEY: 'sk-test-123456' };
const PAYING =
  "(require('./shop.js').key ? test : test.skip)('pays', () => { throw new Error('declined'); });";
/** Each file has a test that fails with the secret, and skips itself without it. */
const NEEDS_SECRET = {
  'shop.js': 'exports.key = process.env.SHOP_API_KEY;',
  'a.test.js': testOf('a') + PAYING,
  'b.test.js': testOf('b') + PAYING,
};

/** @param settings members of the object in jest.config.js */
function jestProject(files: Files, settings = '', script = NEWEST, on = mesh): SplitProject {
  return on.project({
    'package.json': JSON.stringify({ scripts: { test: './jest' } }),
    jest: `#!/bin/sh\nexec node '${script}' "$@"\n`,
    'jest.config.js': `module.exports = { watchman: false, maxWorkers: 1, transform: {}, ${settings} };`,
    ...files,
  });
}

describe.skipIf(lacksJest)('a split run of jest', LONG, () => {
  const failingRun = sharedRun(() =>
    jestProject(WITH_FAILURE).compare('npm test', { env: { FAIL: '1' } }),
  );

  it('a split run of jest counts its tests as the plain run does', async () => {
    const { split, plainOutput } = await failingRun();
    expect(plainOutput).toContain('1 failed, 1 todo, 3 passed');
    expect(split).toMatchObject({ code: 1, tests: { passed: 3, failed: 1, skipped: 1 } });
    expect(otherNoticesOf(split)).toEqual([]);
  });

  it('a split run of jest runs each file once, on one of both nodes', async () => {
    const { project, split } = await failingRun();
    expect(nodesOf(split)).toEqual(BOTH);
    expect(project.namesThatRan).toEqual(['a', 'b', 'c']);
  });

  it('a split run of jest names a failed test with its message', async () => {
    const { split } = await failingRun();
    expect(split.tests.failures).toMatchObject([
      { name: FAILING, message: expect.stringContaining('boom <&>') },
    ]);
  });

  it('a split run of jest gives a line that runs a failed test alone', async () => {
    const { project, split } = await failingRun();
    const alone = await project.rerun(split.tests.failures[0], { FAIL: '1' });
    expect(alone.stderr).toMatch(/Tests: +1 failed, (?:2 skipped|1 skipped, 1 todo), 3 total/);
  });

  it.for([
    { what: 'the newest jest', script: NEWEST, provider: 'babel' },
    { what: 'the oldest jest', script: OLDEST, provider: 'babel' },
    { what: 'V8', script: NEWEST, provider: 'v8' },
  ])(
    'a split run of jest gives reporters, processor and thresholds the results of all parts, with $what',
    async ({ script, provider }, { skip }) => {
      skip(provider === 'v8' && lacks('views'));
      const reporter = `module.exports = class {
      cases = 0;
      onTestCaseResult() { this.cases += 1; }
      onRunComplete(_, all) { require('node:fs').appendFileSync('reported', this.cases + ' ' + all.numPassedTests); }
    };`;
      const processor = `module.exports = (all) => {
      require('node:fs').appendFileSync('processed', JSON.stringify(all.coverageMap.getCoverageSummary()));
      return all;
    };`;
      const settings = `collectCoverage: !!process.env.COVER, coverageProvider: '${provider}', collectCoverageFrom: ['lib/*'],
      coverageReporters: ['lcovonly'], coverageThreshold: { global: { functions: 60 } },
      reporters: ['default', './reporter.js'], testResultsProcessor: './processor.js'`;
      const project = jestProject(
        { ...COVERED, 'reporter.js': reporter, 'processor.js': processor },
        settings,
        script,
      );
      const { split } = await project.compare('./jest', { env: { COVER: '1' } });
      expect(split).toMatchObject({ code: 0, tests: { passed: 2, failed: 0 } });
      // `compare` has checked the file that the processor writes.
      expect(project.text('reported')).toBe('2 2');
      expect(nodesOf(split)).toEqual(BOTH);
    },
  );

  it('a split run of jest fails if a reporter sets the exit code although all tests pass', async () => {
    const reporter =
      'module.exports = class { onRunComplete(_, all) { process.exitCode = all.numPassedTests + 5; } };';
    const project = jestProject(
      { ...TWO_FILES, 'reporter.js': reporter },
      "reporters: ['./reporter.js']",
    );
    const { split } = await project.compare('./jest');
    // The reporter has seen both tests, and its verdict counts as one failure.
    expect(split).toMatchObject({ code: 7, tests: { passed: 2, failed: 1 } });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it('a split run of jest brings the snapshots of -u home, for modules and a file that two projects run', async () => {
    const snapshot = (name: string): string =>
      `test('${name}', () => expect(import.meta.url.at(-9)).toMatchSnapshot());`;
    const files = {
      'package.json': '{ "type": "module" }',
      'jest.config.js': `const project = (displayName, name) => ({ displayName, transform: {}, testMatch: ['**/' + name] });
        // jest crashes if two projects both remove one obsolete snapshot.
        const one = { ...project('one', 'a.test.js'), modulePathIgnorePatterns: ['gone.test'] };
        export default { watchman: false, maxWorkers: 1, projects: [project('all', '*.test.js'), one] };`,
      'a.test.js': snapshot('a'),
      'b.test.js': snapshot('b'),
      '__snapshots__/gone.test.js.snap': '',
    };
    const project = jestProject(files);
    const { split } = await project.compare('NODE_OPTIONS=--experimental-vm-modules ./jest -u');
    expect(split).toMatchObject({ code: 0, tests: { passed: 3, failed: 0 } });
    expect(otherNoticesOf(split)).toEqual([]);
    expect(nodesOf(split)).toEqual(BOTH);
    expect(project.text('__snapshots__/b.test.js.snap')).toContain('"b"');
  });

  it('a split run of jest runs a test here that skips itself without a secret', async () => {
    const { split } = await jestProject(NEEDS_SECRET).compare('./jest', { env: SECRET });
    expect(split).toMatchObject({ code: 1, tests: { passed: 2, failed: 2, skipped: 0 } });
  });

  it('a split run of jest runs no file again for the tests that -t skips', async () => {
    const project = jestProject(NEEDS_SECRET);
    const split = await project.split('./jest -t works', { env: SECRET });
    const nodeOfEachRun = project.ran.map((line) => line.split(' ')[1]);
    expect(split).toMatchObject({ code: 0, tests: { passed: 2, skipped: 2 } });
    expect(nodeOfEachRun.toSorted()).toEqual(BOTH);
  });

  it('a split run of jest counts no failure for the files that --bail keeps from running', async () => {
    const failing = ['a', 'b', 'c', 'd'].map((name) => [
      `${name}.test.js`,
      testOf(name, "throw new Error('boom');"),
    ]);
    const split = await jestProject(Object.fromEntries(failing) as Files).split('./jest --bail');
    expect(split).toMatchObject({ code: 1 });
    expect(otherNoticesOf(split)).toEqual([]);
    expect(new Set(split.tests.failures.map(({ name }) => name))).toEqual(new Set(['works']));
    expect(split.tests.failed).toBeLessThan(4);
  });

  it('a split run of jest names the files that cannot be loaded', async () => {
    const project = jestProject({
      'a.test.js': "require('./missing');",
      'b.test.js': '// no test',
    });
    const { split } = await project.compare('./jest');
    expect(split.tests.failures.toSorted((a, b) => a.file.localeCompare(b.file))).toMatchObject([
      { file: 'a.test.js', message: expect.stringContaining('./missing') },
      { file: 'b.test.js', message: expect.stringContaining('at least one test') },
    ]);
  });

  it.each(['--onlyChanged', '--passWithNoTests nothing'])(
    'a split run of `jest %s` passes although it finds no test',
    async (options) => {
      const project = jestProject(TWO_FILES);
      await project.plain(
        'git add -A && git -c user.name=a -c user.email=a@example.com commit -qm first',
      );
      const split = await project.split(`./jest ${options}`);
      expect(split).toMatchObject({ code: 0, tests: { passed: 0, failed: 0 } });
    },
  );

  it('a split run of jest runs whole, with counts, if a sequencer of the project orders the files', async () => {
    const sequencer = 'module.exports = class { sort(tests) { return tests; } cacheResults() {} };';
    const project = jestProject(
      { ...TWO_FILES, 'order.js': sequencer },
      "testSequencer: './order.js'",
    );
    const split = await project.split('./jest');
    expect(split).toMatchObject({ code: 0, tests: { passed: 2 } });
    expect(otherNoticesOf(split)).toEqual([expect.stringContaining('testSequencer')]);
    expect(project.ran).toEqual(['a here', 'b here']);
  });

  it('a split run of jest passes if a test fails only because each part runs globalSetup', async () => {
    const setup =
      "module.exports = ({ reporters }) => { process.env.IS_PART = reporters ? 'yes' : ''; };";
    const files = {
      ...TWO_FILES,
      'setup.js': setup,
      'a.test.js': testOf('a', "expect(process.env.IS_PART).toBe('');"),
    };
    const split = await jestProject(files, "globalSetup: './setup.js'").split('./jest');
    expect(split).toMatchObject({ code: 0, tests: { passed: 2 } });
    expect(otherNoticesOf(split)).toEqual([expect.stringContaining('globalSetup')]);
  });
});

describe.skipIf(lacksJest || node20 === null)('jest on Node.js 20', LONG, () => {
  const on = splitMeshOnNode(node20);

  it('a split run of jest on Node.js 20 gives the results of the plain run', async () => {
    const project = jestProject(WITH_FAILURE, '', NEWEST, on);
    const { split } = await project.compare('./jest', { env: { FAIL: '1' } });
    expect(nodesOf(split)).toEqual(BOTH);
    expect(split).toMatchObject({ code: 1, tests: { passed: 3, failed: 1, skipped: 1 } });
  });
});
