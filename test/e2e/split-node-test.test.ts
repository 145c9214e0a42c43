/**
 * `run --split` with the test runner of Node.js, on the version that runs these tests and on the
 * oldest that a project may pin.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { installInto } from '../fixtures/installed-tool.ts';
import { splitMeshOnNode } from '../fixtures/pinned-node.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { BOTH, type Files, LONG, SplitMesh, type SplitRan } from '../fixtures/split-mesh.ts';
import { splitOver } from '../fixtures/split-outcome.ts';

const tsx = toolFolder('tsx');
const oldest = toolFolder('node-20');

const testFile = (
  body: string,
): string => `const { after, before, describe, test } = require('node:test');
const assert = require('node:assert');
const hook = (name) => require('node:child_process').execFileSync('./hook', [name]);
${body}\n`;

const filesOf = (names: readonly string[], bodyOf: (name: string) => string): Files =>
  Object.fromEntries(names.map((name) => [`test/${name}.test.js`, testFile(bodyOf(name))]));

const PASSING = filesOf(['a', 'b', 'c'], (name) => `test('${name}', () => { hook('${name}'); });`);
/** The fourth file never ends by itself, and has a test that fails. */
const WITH_LINGERING = {
  ...PASSING,
  'test/d.test.js': testFile(
    "test('a lingers', () => { setInterval(() => {}, 1000); }); test('no', () => assert.fail());",
  ),
};
/** Each file covers one function, so that only all of them together cover everything. */
const COVERING = {
  'lib.js': 'exports.a = () => {\n  return 1;\n};\nexports.b = () => {\n  return 2;\n};\n',
  ...filesOf(['a', 'b'], (name) => `test('${name}', () => { require('../lib.js').${name}(); });`),
};
const WHOLE_FOR_COVERAGE = /^the suite runs whole: --experimental-test-coverage/;
/** Node.js can't run an enum by itself. */
const WITH_ENUM =
  "import { test } from 'node:test';\nenum Kind { One }\ntest('t', () => void Kind.One);";
const IN_TYPESCRIPT = { 'a.test.ts': WITH_ENUM, 'b.test.ts': WITH_ENUM };

/** The lines in which the test runner counts its tests. */
const countLinesOf = (output: string): string[] =>
  output.match(/^(?:#|ℹ) (?:tests|suites|pass|fail|cancelled|skipped|todo) \d+$/gm) ?? [];
const failedNames = ({ tests }: SplitRan): string[] =>
  tests.failures.map(({ name }) => name).toSorted();

/** What has to hold on each version of Node.js. */
function testEachVersion(mesh: SplitMesh): void {
  const failingRun = sharedRun(async () => {
    const nested = `describe('cart', () => {
  test('sums', async (t) => { await t.test('adds (tax)', () => { hook('subtest'); assert.equal(119, 120); }); });
  test('other', () => { hook('other'); });
  test('later', { todo: true }, () => { throw new Error('not yet'); });
});`;
    const project = mesh.project({
      ...PASSING,
      'test/[id] *.test.js': testFile(nested),
      'test/plain.test.js': 'console.log("no test");',
    });
    const { split, plainOutput } = await project.compare('node --test');
    const failure = split.tests.failures.find(({ name }) => name === 'adds (tax)');
    return { project, split, plainOutput, failure };
  });

  it('a split run of `node --test` runs each file once, on one of both nodes', async () => {
    const { project, split } = await failingRun();
    expect(splitOver(split)).toEqual(BOTH);
    expect(project.namesThatRan).toEqual(['a', 'b', 'c', 'other', 'subtest']);
  });

  it('a split run of `node --test` prints one report, with the counts of the plain run', async () => {
    const { split, plainOutput } = await failingRun();
    expect(split.tests).toMatchObject({ passed: 5, failed: 2, skipped: 1 });
    expect(countLinesOf(split.stdout)).toEqual(countLinesOf(plainOutput));
  });

  it('a split run of `node --test` names a failed subtest with its file and message', async () => {
    const { failure } = await failingRun();
    expect(failure).toMatchObject({
      file: 'test/[id] *.test.js',
      message: expect.stringContaining('119'),
    });
  });

  it('a split run of `node --test` gives a line that runs a failed subtest alone', async () => {
    const { project, failure } = await failingRun();
    const alone = await project.rerun(failure);
    expect(alone.code).toBe(1);
    // The subtest makes the test around it fail, too.
    expect(countLinesOf(alone.stdout).join()).toMatch(/pass 0,. fail 2/);
  });

  it('a split run of `node --test` passes under --test-force-exit and a filter', async () => {
    const command = "node --test --test-force-exit --test-name-pattern '^[abc]'";
    const { split } = await mesh.project(WITH_LINGERING).compare(command);
    expect(split).toMatchObject({ code: 0, notices: [], tests: { passed: 4, failed: 0 } });
    expect(splitOver(split)).toEqual(BOTH);
  });

  it('a split run of `node --test` writes the report that is asked for, of the files that are named', async () => {
    const project = mesh.project(WITH_LINGERING);
    const command =
      'node --test --test-reporter=junit --test-reporter-destination=all.xml test/[abc].test.js';
    const { split } = await project.compare(command, { differing: /all\.xml/ });
    expect(splitOver(split)).toEqual(BOTH);
    expect(readJunit(project.text('all.xml')).map(({ name }) => name)).toEqual(['a', 'b', 'c']);
  });

  it('a split run of `node --test` names the failures outside of tests, in hooks and in loading a file', async () => {
    const project = mesh.project({
      'a.test.js': testFile(
        "describe('outer', () => describe('inner', () => { after(() => assert.fail('late')); test('t', () => {}); }));",
      ),
      'b.test.js': testFile(
        "describe('s', () => { before(() => assert.fail('early')); test('u', () => {}); });",
      ),
      'c.test.js': "require('missing');",
    });
    const { split } = await project.compare('node --test');
    expect(splitOver(split)).toEqual(BOTH);
    const messages = Object.fromEntries(
      split.tests.failures.map(({ name, message }) => [name, message]),
    );
    expect(messages).toEqual({
      inner: expect.stringContaining('late'),
      u: expect.stringContaining('early'),
      'c.test.js': expect.stringContaining("Cannot find module 'missing'"),
    });
  });

  it('a split run of `node --test` lets a reporter from .npmrc set the exit code by all tests', async () => {
    const reporter = `module.exports = async function* (events) {
  let passed = 0;
  for await (const { type } of events) if (type === 'test:pass') passed += 1;
  require('node:fs').writeFileSync('passed.txt', String(passed));
  if (passed === 3) process.exitCode = 7;
};`;
    const project = mesh.project({
      ...PASSING,
      'strict.cjs': reporter,
      'package.json': JSON.stringify({ scripts: { test: 'node --test' } }),
      '.npmrc': 'node-options=--test-reporter=./strict.cjs',
    });
    const { split } = await project.compare('npm test');
    expect(split.code).toBe(7);
    expect(splitOver(split)).toEqual(BOTH);
    expect(failedNames(split)).toEqual(['a reporter']);
  });

  it('a suite of `node --test` runs whole if it measures its own coverage', async () => {
    const split = await mesh.project(COVERING).split('node --test --experimental-test-coverage');
    expect(split.notices).toEqual([expect.stringMatching(WHOLE_FOR_COVERAGE)]);
    expect(split.stdout).toMatch(/lib\.js +\| 100\.00 \| +100\.00 \| +100\.00/);
  });

  it('a split run of `node --test` breaks no process of Node.js that is no test runner', async () => {
    const project = mesh.project({
      'tool.js': 'console.log(process.argv.length);',
      'worker.js': "new (require('node:worker_threads').Worker)('./tool.js');",
    });
    const lines = [
      'node tool --test',
      'node -p 1 /',
      'echo 1 | node -',
      'node worker.js',
      'flag=$(node --help | grep -o -m 1 -e "--[a-z-]*permission")',
      'node $flag --allow-fs-read="$PWD/tool.js" "$PWD/tool.js"',
    ];
    const { split, plainOutput } = await project.compare(lines.join(' && '));
    expect(split.code).toBe(0);
    expect(split.tests).toBeUndefined();
    expect(plainOutput).toContain(split.stdout);
  });
}

describe('a suite of `node --test`', LONG, () => {
  const mesh = new SplitMesh({ path: tsx === null ? [] : [tsx] });
  testEachVersion(mesh);

  it.each([
    { what: 'a test', body: "test('pays', (t) => (key ? assert.fail('declined') : t.skip()));" },
    {
      what: 'a suite',
      body: "test('t', () => {}); describe('s', { skip: !key }, () => test('pays', () => assert.fail()));",
    },
  ])(
    'a suite of `node --test` fails if $what fails here that skips itself without a secret',
    async ({ body }) => {
      const files = filesOf(['a', 'b'], () => `const key = require('../key.js');\n${body}`);
      const project = mesh.project({
        ...files,
        'key.js': 'module.exports = process.env.SHOP_API_KEY;',
      });
      const { split } = await project.compare('node --test', { env: { SHOP_API_KEY: 'sk-1' } });
      const failedHere = { name: 'pays', node: 'here' };
      expect(split.tests.failures).toMatchObject([failedHere, failedHere]);
      expect(split.notices.join()).toContain('there skipped tests');
    },
  );

  it('a suite of `node --test` runs whole, with counts, under --test-shard', async () => {
    const { split } = await mesh.project(PASSING).compare('node --test --test-shard=1/2');
    const why = expect.stringContaining("--test-shard can't hold for parts");
    expect(split).toMatchObject({ notices: [why], tests: { passed: 2 } });
  });

  it.runIf(tsx !== null)("a suite of `node --test` is split behind the project's tsx", async () => {
    const project = mesh.project({ ...IN_TYPESCRIPT, 'package.json': '{}' });
    installInto(project.root, tsx ?? '');
    const { split } = await project.compare('npx tsx --test *.test.ts');
    expect(split.tests.passed).toBe(2);
    expect(splitOver(split)).toEqual(BOTH);
  });

  it.runIf(tsx !== null)(
    'a suite of `node --test` is counted behind a tsx that only this machine has',
    async () => {
      const { split } = await mesh.project(IN_TYPESCRIPT).compare('tsx --test *.test.ts');
      expect(split.tests.passed).toBe(2);
      expect(splitOver(split)).toEqual(expect.stringContaining('outside the project'));
    },
  );
});

describe.runIf(oldest !== null)('a suite of `node --test` of Node.js 20', LONG, () => {
  testEachVersion(splitMeshOnNode(oldest));
});

describe('options that Node.js 20 lacks', LONG, () => {
  const mesh = new SplitMesh();

  it('a suite of `node --test` runs whole and fails if it misses the threshold of a config file', async () => {
    const test = { 'experimental-test-coverage': true, 'test-coverage-functions': 100 };
    const project = mesh.project({
      ...COVERING,
      'lib.js': `${COVERING['lib.js']}exports.c = () => 3;`,
      'settings.json': JSON.stringify({ test }),
    });
    const split = await project.split('node --experimental-config-file=settings.json --test');
    expect(split).toMatchObject({ code: 1, notices: [expect.stringMatching(WHOLE_FOR_COVERAGE)] });
  });

  it('a suite of `node --test` brings the snapshots of all parts home', async () => {
    const project = mesh.project(
      filesOf(['a', 'b'], (name) => `test('t', (t) => t.assert.snapshot('${name}'));`),
    );
    const { split } = await project.compare('node --test --test-update-snapshots');
    expect(splitOver(split)).toEqual(BOTH);
    const snapshots = ['test/a.test.js.snapshot', 'test/b.test.js.snapshot'];
    expect(snapshots.filter((path) => existsSync(join(project.root, path)))).toEqual(snapshots);
  });

  it('a suite of `node --test` runs whole if its global teardown may check the files of all tests', async () => {
    const writes = (name: string): string =>
      `test('t', () => require('node:fs').writeFileSync('${name}.out', ''));`;
    const teardown = 'exports.globalTeardown = () => {};';
    const project = mesh.project({ ...filesOf(['a', 'b'], writes), 'setup.cjs': teardown });
    const { split } = await project.compare('node --test --test-global-setup=./setup.cjs');
    expect(splitOver(split)).toContain('the module of --test-global-setup may check the files');
  });

  it('a suite of `node --test` is left alone without isolation, so that its global setup runs once', async () => {
    const setup =
      "exports.globalSetup = () => require('node:fs').appendFileSync('setups', 'once');";
    const project = mesh.project({ ...PASSING, 'setup.cjs': setup });
    await project.compare('node --test --test-isolation=none --test-global-setup=./setup.cjs');
    expect(project.text('setups')).toBe('once');
  });
});
