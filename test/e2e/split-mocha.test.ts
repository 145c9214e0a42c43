/** `run --split` with the newest mocha, and with the oldest that the docs name. */
import { describe, expect, it } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { installInto } from '../fixtures/installed-tool.ts';
import { lacks } from '../fixtures/needs.ts';
import { splitMeshOnNode } from '../fixtures/pinned-node.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import {
  BOTH,
  type Files,
  LONG,
  SplitMesh,
  type SplitMeshOptions,
} from '../fixtures/split-mesh.ts';
import { splitOver } from '../fixtures/split-outcome.ts';

const newest = toolFolder('mocha');
const oldest = toolFolder('mocha-10');
const node20 = toolFolder('node-20');
const c8 = toolFolder('c8');
const nyc = toolFolder('nyc');

const optionsWith = (...folders: readonly (string | null)[]): SplitMeshOptions => ({
  path: folders.filter((folder) => folder !== null),
  tools: { mocha: '1.0.0' },
  env: { CI: '' },
});

const testFile = (body: string): string => `const assert = require('node:assert');
const hook = (name) => require('node:child_process').execFileSync('./hook', [name]);
${body}\n`;

const filesOf = (names: readonly string[], bodyOf: (name: string) => string): Files =>
  Object.fromEntries(names.map((name) => [`test/${name}.js`, testFile(bodyOf(name))]));

const NAMES = ['a', 'b', 'c'];
const PASSING = filesOf(NAMES, (name) => `it('${name}', () => {});`);
const FAILING = filesOf(
  NAMES,
  (name) => `it('${name}1', () => assert.fail()); it('${name}2', () => assert.fail());`,
);
/** Each file covers one function, so that only all of them together cover everything. */
const COVERING = {
  '.gitignore': 'coverage\n.nyc_output\nnode_modules\n',
  'package.json': '{}',
  'lib.js': 'exports.a = () => {\n  return 1;\n};\nexports.b = () => {\n  return 2;\n};\n',
  ...filesOf(['a', 'b'], (name) => `it('${name}', () => { require('../lib.js').${name}(); });`),
};
/** On a busy machine, nyc takes longer to instrument a file than mocha gives a test. */
const ALL_COVERED = '--check-coverage --lines 100 mocha --timeout=0';
const FULL_COVERAGE = /lib\.js +\| +100 \| +100 \| +100 \| +100/;

/** What has to hold with each version of mocha. */
function testEachVersion(mesh: SplitMesh): void {
  /** In each file, the first test passes only with all settings, hooks and globals. */
  const failingRun = sharedRun(async () => {
    const bodyOf = (name: string): string => `describe('${name}', () => {
  it('is set up', () => { hook('${name}'); assert.deepEqual([byFile, byRequire, bySibling], [1, 2, 3]); });
  it('adds (tax)', () => assert.equal(119, 120));
  it.skip('later');
});`;
    const project = mesh.project({
      ...filesOf(['a', 'b'], bodyOf),
      'more/c.js': testFile(bodyOf('c')),
      'test/helper.js': 'before(() => { global.bySibling = 3; });',
      'first.js': 'global.byFile = 1;',
      'hooks.js': 'exports.mochaHooks = { beforeAll() { global.byRequire = 2; } };',
      '.mocharc.yml': 'spec: test/*.js\nfile: first.js\ntimeout: 0\nnode-option: no-warnings',
      'package.json': JSON.stringify({ mocha: { require: './hooks.js' } }),
    });
    const { split } = await project.compare('mocha more/c.js');
    const failure = split.tests.failures.find(({ file }) => file === 'test/b.js');
    return { project, split, failure };
  });

  it('a split run of mocha has the settings, hooks and globals of the plain run', async () => {
    const { split } = await failingRun();
    expect(split).toMatchObject({ notices: [], tests: { passed: 3, failed: 3, skipped: 3 } });
  });

  it('a split run of mocha runs each test once, on one of both nodes', async () => {
    const { project, split } = await failingRun();
    expect(splitOver(split)).toEqual(BOTH);
    expect(project.namesThatRan).toEqual(NAMES);
  });

  it('the exit code of a split run of mocha counts the failures of all parts', async () => {
    const { split } = await failingRun();
    expect(split.code).toBe(3);
  });

  it('a split run of mocha names a failed test with its message', async () => {
    const { failure } = await failingRun();
    expect(failure).toMatchObject({
      name: 'b adds (tax)',
      message: expect.stringContaining('119'),
    });
  });

  it('a split run of mocha gives a line that runs a failed test alone', async () => {
    const { project, failure } = await failingRun();
    expect(await project.rerun(failure)).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/0 passing.*\n +1 failing/),
    });
  });

  it('a split run of mocha lets `.only` and --grep silence the tests of other parts', async () => {
    const only = filesOf(
      ['d', 'e'],
      (name) => `it.only('${name}', () => {}); it.only('no', () => assert.fail());`,
    );
    const { split } = await mesh
      .project({ ...FAILING, ...only })
      .compare('mocha --grep no --invert');
    expect(split.tests).toMatchObject({ passed: 2, failed: 0 });
    expect(splitOver(split)).toEqual(BOTH);
  });

  it('a suite of mocha runs whole under --parallel', async () => {
    const split = await mesh.project(PASSING).split('mocha --parallel --jobs 2');
    expect(split).toMatchObject({ code: 0, tests: { passed: 3 } });
    expect(split.notices).toEqual([expect.stringMatching(/^the suite runs whole: .*--parallel/)]);
  });

  it('a split run of mocha leaves one report of xunit', async () => {
    const project = mesh.project({
      ...PASSING,
      'test/d.js': testFile("it('d', () => assert.fail());"),
    });
    expect(splitOver(await project.split('mocha -R xunit -O output=out/all.xml'))).toEqual(BOTH);
    expect(readJunit(project.text('out/all.xml'))).toHaveLength(4);
  });
}

describe.skipIf(newest === null)('a suite of mocha', LONG, () => {
  const mesh = new SplitMesh(optionsWith(newest, c8, nyc));
  testEachVersion(mesh);

  it('a split run of mocha keeps the command that follows it', async () => {
    const project = mesh.project(PASSING);
    const { split } = await project.compare('mocha && echo done >linted && exit 4');
    expect(split.code).toBe(4);
    expect(splitOver(split)).toEqual(BOTH);
    expect(project.text('linted')).toBe('done\n');
  });

  it('a split run of mocha does not count the tests that --bail kept from running as failures', async () => {
    const { split } = await mesh.project(FAILING).compare('mocha --bail');
    expect(splitOver(split)).toEqual(BOTH);
    expect(split.tests.failures.map(({ name }) => name).join()).toMatch(/^[abc]1(?:,[abc]1)?$/);
  });

  const runWithFailingHook = sharedRun(() => {
    const body =
      "describe('shop', () => { before(() => assert.fail('closed')); it('sells', () => {}); });";
    const project = mesh.project({ ...PASSING, 'test/d.js': testFile(body) });
    return project.compare('mocha');
  });

  it('a split run of mocha names a hook that fails', async () => {
    const { split } = await runWithFailingHook();
    expect(split.tests).toMatchObject({
      passed: 3,
      failures: [{ message: expect.stringContaining('closed') }],
    });
  });

  it('a split run of mocha gives a line that runs a failed hook', async () => {
    const { project, split } = await runWithFailingHook();
    expect(await project.rerun(split.tests.failures[0])).toMatchObject({ code: 1 });
  });

  it.each<{ what: string; files: Files; why: string }>([
    {
      what: 'a root hook fails',
      files: { 'test/z.js': testFile('before(() => assert.fail());') },
      why: 'belongs to all files',
    },
    {
      what: 'a file cannot be loaded',
      files: { 'test/z.js': "require('missing');" },
      why: 'before it had listed its tests',
    },
    {
      what: 'its reporter is not one of its own',
      files: {
        '.mocharc.json': '{ "reporter": "./strict.js" }',
        'strict.js': 'module.exports = class { done(failures, end) { end(9); } };',
      },
      why: 'the reporter ./strict.js',
    },
  ])('a split run of mocha runs whole if $what', async ({ files, why }) => {
    const { split } = await mesh.project({ ...PASSING, ...files }).compare('mocha');
    expect(split.code).not.toBe(0);
    expect(split.notices).toEqual([expect.stringContaining(why)]);
  });

  it.each([
    {
      what: 'skips itself',
      body: "it('pays', function () { if (!key) this.skip(); assert.fail(); });",
    },
    {
      what: 'is not defined',
      body: "it('t', () => {}); if (key) it('pays', () => assert.fail());",
    },
  ])(
    'a split run of mocha fails if a test fails here that $what without a secret',
    async ({ body }) => {
      const files = filesOf(['a', 'b'], () => `const key = require('../key.js');\n${body}`);
      const project = mesh.project({
        ...files,
        'key.js': 'module.exports = process.env.SHOP_API_KEY;',
      });
      const { split } = await project.compare('mocha', { env: { SHOP_API_KEY: 'sk-1' } });
      const failedHere = { name: 'pays', node: 'here' };
      expect(split.tests.failures).toMatchObject([failedHere, failedHere]);
      expect(split.notices.join()).toContain('ran here again');
    },
  );

  it.runIf(c8 !== null && nyc !== null && !lacks('views')).each([
    { tool: 'c8', dependency: null },
    { tool: 'npx nyc', dependency: nyc },
  ])('a split run of mocha has its whole coverage under $tool', async ({ tool, dependency }) => {
    const project = mesh.project(COVERING);
    if (dependency !== null) installInto(project.root, dependency);
    const split = await project.split(`${tool} ${ALL_COVERED}`);
    expect(split).toMatchObject({
      code: 0,
      notices: [],
      stdout: expect.stringMatching(FULL_COVERAGE),
    });
    expect(splitOver(split)).toEqual(BOTH);
  });

  it.runIf(nyc !== null && !lacks('views'))(
    'a split run of mocha has its whole coverage under a nyc that only this machine has',
    async () => {
      const split = await mesh.project(COVERING).split(`nyc ${ALL_COVERED}`);
      expect(split).toMatchObject({
        code: 0,
        executed_on: 'here',
        stdout: expect.stringMatching(FULL_COVERAGE),
      });
      expect(split.notices).toEqual([expect.stringContaining("it can't measure coverage")]);
    },
  );
});

// This version does not start on Node.js 26.
describe.runIf(oldest !== null && node20 !== null)('a suite of mocha 10', LONG, () => {
  testEachVersion(splitMeshOnNode(node20, optionsWith(oldest)));
});
