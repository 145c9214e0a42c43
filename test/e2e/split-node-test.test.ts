/**
 * `run --split` with the test runner of Node.js, on the version that runs these tests and on the
 * newest.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { bareHome } from '../fixtures/bare-machine.ts';
import { installInto } from '../fixtures/installed-tool.ts';
import { lacks } from '../fixtures/needs.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { type Files, SPLIT_MS_MAX, SplitMesh, type SplitRan } from '../fixtures/split-mesh.ts';
import { splitOver } from '../fixtures/split-outcome.ts';

const BOTH = ['here', 'there'];
const tsx = toolFolder('tsx');
const newest = toolFolder('node-24');

const testFile = (
  body: string,
): string => `const { after, before, describe, test } = require('node:test');
const assert = require('node:assert');
const hook = (name) => require('node:child_process').execFileSync('./hook', [name]);
${body}\n`;

const filesOf = (names: readonly string[], bodyOf: (name: string) => string): Files =>
  Object.fromEntries(names.map((name) => [`test/${name}.test.js`, testFile(bodyOf(name))]));

const PASSING = filesOf(['a', 'b', 'c'], (name) => `test('${name}', () => { hook('${name}'); });`);
/** Each file covers one function, so that only all of them together cover everything. */
const COVERING = {
  'lib.js': 'exports.a = () => {\n  return 1;\n};\nexports.b = () => {\n  return 2;\n};\n',
  ...filesOf(['a', 'b'], (name) => `test('${name}', () => { require('../lib.js').${name}(); });`),
};
/** Node.js can't run an enum by itself. */
const WITH_ENUM =
  "import { test } from 'node:test';\nenum Kind { One }\ntest('t', () => void Kind.One);";
const IN_TYPESCRIPT = { 'a.test.ts': WITH_ENUM, 'b.test.ts': WITH_ENUM };

/** The lines in which the runner counts its tests. */
const countLinesOf = (output: string): string[] =>
  output.match(/^(?:#|ℹ) (?:tests|suites|pass|fail|cancelled|skipped|todo) \d+$/gm) ?? [];
const failedNames = ({ tests }: SplitRan): string[] =>
  tests.failures.map(({ name }) => name).toSorted();

const versionIn = (folder: string | null): string =>
  folder === null
    ? ''
    : execFileSync(join(folder, 'node'), ['-p', 'process.versions.node'], {
        encoding: 'utf8',
      }).trim();

/** What has to hold on each version of Node.js. */
function testEachVersion(mesh: SplitMesh): void {
  it('a split run of `node --test` runs each file once, prints one report, and says how to run a failed subtest', async () => {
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
    expect(splitOver(split)).toEqual(BOTH);
    expect(split.tests).toMatchObject({ passed: 5, failed: 2, skipped: 1 });
    expect(countLinesOf(split.stdout)).toEqual(countLinesOf(plainOutput));
    expect(project.ran.map((line) => line.split(' ')[0])).toEqual([
      'a',
      'b',
      'c',
      'other',
      'subtest',
    ]);
    const failure = split.tests.failures.find(({ name }) => name === 'adds (tax)');
    expect(failure).toMatchObject({
      file: 'test/[id] *.test.js',
      message: expect.stringContaining('119'),
    });
    const alone = await project.plain(failure?.rerun ?? '');
    expect(alone.code).toBe(1);
    expect(countLinesOf(alone.stdout.toString()).join()).toMatch(/pass 0,. fail 2/);
  });

  it('a split run of `node --test` passes under --test-force-exit and a filter, and writes the report that is asked for', async () => {
    const lingering =
      "test('a lingers', () => { setInterval(() => {}, 1000); }); test('no', () => assert.fail());";
    const project = mesh.project({ ...PASSING, 'test/d.test.js': testFile(lingering) });
    const forced = await project.compare(
      "node --test --test-force-exit --test-name-pattern '^[abc]'",
    );
    expect(forced.split).toMatchObject({ code: 0, notices: [], tests: { passed: 4, failed: 0 } });
    expect(splitOver(forced.split)).toEqual(BOTH);
    const command =
      'node --test --test-reporter=junit --test-reporter-destination=all.xml test/[abc].test.js';
    const { split } = await project.compare(command, { differing: /all\.xml/ });
    expect(splitOver(split)).toEqual(BOTH);
    expect(readJunit(project.text('all.xml')).map(({ name }) => name)).toEqual(['a', 'b', 'c']);
  });

  it("a split run of `node --test` names hooks that fail, and a file that can't be loaded", async () => {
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

  it('a split run of `node --test` lets a reporter from .npmrc see all tests, and set the exit code', async () => {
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
    expect([split.code, splitOver(split), failedNames(split)]).toEqual([7, BOTH, ['a reporter']]);
  });

  it.skipIf(lacks('views'))(
    'a split run of `node --test` reports the coverage of all parts together',
    async () => {
      const { split, plainOutput } = await mesh
        .project(COVERING)
        .compare('node --test --experimental-test-coverage');
      expect(splitOver(split)).toEqual(BOTH);
      const tableOf = (output: string) => output.slice(output.indexOf('start of coverage report'));
      expect(tableOf(split.stdout)).toBe(tableOf(plainOutput));
      expect(split.stdout).toMatch(/lib\.js +\| 100\.00 \| +100\.00 \| +100\.00/);
    },
  );

  it('a split run of `node --test` breaks no process of Node.js that is no runner', async () => {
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
    expect([split.code, split.tests]).toEqual([0, undefined]);
    expect(plainOutput).toContain(split.stdout);
  });
}

describe('a suite of `node --test`', { timeout: SPLIT_MS_MAX }, () => {
  const mesh = new SplitMesh({ path: tsx === null ? [] : [tsx] });
  testEachVersion(mesh);

  it.each([
    ['a test', "test('pays', (t) => (key ? assert.fail('declined') : t.skip()));"],
    [
      'a suite',
      "test('t', () => {}); describe('s', { skip: !key }, () => test('pays', () => assert.fail()));",
    ],
  ])(
    'a suite of `node --test` fails if %s fails here that skips itself without a secret',
    async (_, body) => {
      const files = filesOf(['a', 'b'], () => `const key = require('../key.js');\n${body}`);
      const project = mesh.project({
        ...files,
        'key.js': 'module.exports = process.env.SHOP_API_KEY;',
      });
      const { split } = await project.compare('node --test', { env: { SHOP_API_KEY: 'sk-1' } });
      expect(split.tests.failures).toMatchObject(
        [1, 2].map(() => ({ name: 'pays', node: 'here' })),
      );
      expect(split.notices.join()).toContain('there skipped tests');
    },
  );

  it('a suite of `node --test` runs whole under --test-shard, and is counted all the same', async () => {
    const { split } = await mesh.project(PASSING).compare('node --test --test-shard=1/2');
    const why = expect.stringContaining("--test-shard can't hold for parts");
    expect(split).toMatchObject({ notices: [why], tests: { passed: 2 } });
  });

  it.runIf(tsx !== null)("a suite of `node --test` is split behind the project's tsx", async () => {
    const project = mesh.project({ ...IN_TYPESCRIPT, 'package.json': '{}' });
    installInto(project.root, tsx ?? '');
    const { split } = await project.compare('npx tsx --test *.test.ts');
    expect([split.tests.passed, splitOver(split)]).toEqual([2, BOTH]);
  });

  it.runIf(tsx !== null)(
    'a suite of `node --test` is counted behind a tsx that only this machine has',
    async () => {
      const { split } = await mesh.project(IN_TYPESCRIPT).compare('tsx --test *.test.ts');
      expect([split.tests.passed, splitOver(split)]).toEqual([
        2,
        expect.stringContaining('outside the project'),
      ]);
    },
  );
});

describe.runIf(newest !== null)(
  'a suite of the newest `node --test`',
  { timeout: SPLIT_MS_MAX },
  () => {
    // A node's jobs get the PATH of a login, in which /etc/profile puts the system's Node.js first.
    beforeAll(() => writeFileSync(join(bareHome(), '.profile'), `PATH="${newest}:$PATH"\n`));
    const mesh = new SplitMesh({ path: [newest ?? ''], tools: { node: versionIn(newest) } });
    testEachVersion(mesh);

    it('a suite of the newest `node --test` judges the thresholds of a config file on the whole', async () => {
      const settings = {
        test: { 'experimental-test-coverage': true, 'test-coverage-functions': 100 },
      };
      const files = { ...COVERING, 'settings.json': JSON.stringify(settings) };
      const command = 'node --experimental-config-file=settings.json --test';
      const covered = await mesh.project(files).compare(command);
      expect([covered.split.code, splitOver(covered.split)]).toEqual([0, BOTH]);
      const lacking = await mesh
        .project({ ...files, 'lib.js': `${files['lib.js']}exports.c = () => 3;` })
        .compare(command);
      expect([splitOver(lacking.split), failedNames(lacking.split)]).toEqual([
        BOTH,
        ['coverage or a reporter'],
      ]);
    });

    it('a suite of the newest `node --test` brings the snapshots of all parts home', async () => {
      const project = mesh.project(
        filesOf(['a', 'b'], (name) => `test('t', (t) => t.assert.snapshot('${name}'));`),
      );
      const { split } = await project.compare('node --test --test-update-snapshots');
      expect(splitOver(split)).toEqual(BOTH);
      expect(
        ['a', 'b'].every((name) => existsSync(join(project.root, `test/${name}.test.js.snapshot`))),
      ).toBe(true);
    });

    it('a suite of the newest `node --test` is left alone without isolation, so that its global setup runs once', async () => {
      const setup =
        "exports.globalSetup = () => require('node:fs').appendFileSync('setups', 'once');";
      const project = mesh.project({ ...PASSING, 'setup.cjs': setup });
      await project.compare('node --test --test-isolation=none --test-global-setup=./setup.cjs');
      expect(project.text('setups')).toBe('once');
    });
  },
);
