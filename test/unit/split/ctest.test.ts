/** The adapter for ctest, with the real ctest and without daemons. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, realpathSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { ResultFiles, TestRunnerCall, Suite } from '../../../src/split/suites/test-runner.ts';
import { ctest } from '../../../src/split/suites/test-runners/ctest/ctest.ts';
import { uncaughtCtestNotice } from '../../../src/split/suites/test-runners/ctest/uncaught.ts';
import { ChildPrograms } from '../../../src/split/suites/this-machine.ts';
import { toolFolder } from '../../fixtures/real-tools.ts';
import { firstOf } from '../../fixtures/short-run.ts';
import { thorough } from '../../fixtures/soak.ts';
import { readTree, temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();
/** The exit code of ctest if tests have failed. */
const TESTS_FAILED = 8;
const SILENT = { write: () => undefined, announce: () => undefined, showProgress: () => undefined };

const test = (name: string, line = 'true', properties = ''): string =>
  `add_test([=[${name}]=] sh -c [=[${line}]=])\n` +
  (properties === '' ? '' : `set_tests_properties([=[${name}]=] PROPERTIES ${properties})\n`);

const presetsOf = (...testPresets: readonly object[]): Record<string, string> => ({
  'CMakePresets.json': JSON.stringify({
    version: 3,
    configurePresets: [{ name: 'c', binaryDir: 'build', generator: 'Unix Makefiles' }],
    testPresets: testPresets.map((preset) => ({ configurePreset: 'c', ...preset })),
  }),
});

function callOf(
  tests: readonly string[],
  options = '',
  files: Record<string, string> = {},
): TestRunnerCall {
  const cwd = realpathSync(newFolder());
  writeTree(cwd, { 'build/CTestTestfile.cmake': tests.join(''), ...files });
  const where = options.includes('--preset') ? '' : '--test-dir build';
  return {
    program: ['ctest'],
    args: `${where} ${options}`.trim().split(' '),
    cwd,
    env: process.env,
  };
}

const machineOf = (call: TestRunnerCall): ChildPrograms =>
  new ChildPrograms(call, newFolder(), SILENT);
const suiteOf = (call: TestRunnerCall): Promise<Suite> => ctest.resolve(call, machineOf(call));

function runPart({ cwd }: TestRunnerCall, suite: Suite, ids = suite.units.map(({ id }) => id)) {
  const mw = newFolder();
  mkdirSync(join(mw, 'out'));
  const { status } = spawnSync('sh', ['-c', suite.partLine(ids)], {
    cwd,
    env: { ...process.env, mw },
  });
  const file = (name: string) =>
    existsSync(join(mw, 'out', name)) ? readFileSync(join(mw, 'out', name)) : null;
  const files: ResultFiles = {
    file,
    report: () => String(file('report')),
    relative: (path) => path,
  };
  return { status, files, ids, read: () => suite.read(files, ids) };
}

const groupsIn = ({ units }: Suite): string[] =>
  [...new Set(units.map(({ tie }) => tie))].map((tie) =>
    units.flatMap((unit) => (unit.tie === tie ? unit.id : [])).join(' '),
  );

const FIXTURE = [
  test('other'),
  test('setup', 'true', 'FIXTURES_SETUP F'),
  test('x1', 'true', 'LABELS x'),
  test('x2', 'true', 'LABELS x FIXTURES_REQUIRED F'),
  test('cleanup', 'true', 'FIXTURES_CLEANUP F'),
  test('x3', 'true', 'LABELS x'),
];

/** Besides this machine's own, these are the oldest and the newest version that the docs name. */
const VERSIONS = thorough ? ['ctest', 'ctest-321', 'ctest-4'] : ['ctest'];

describe.each(VERSIONS)('a call of %s', { timeout: 60_000 }, (version) => {
  const folder = toolFolder(version);
  beforeEach(({ skip }) => {
    skip(folder === null);
    vi.stubEnv('PATH', [folder, process.env['PATH']].join(delimiter));
  });
  afterEach(() => void vi.unstubAllEnvs());

  it('a call of ctest has only those tests tied that are connected', async () => {
    const suite = await suiteOf(
      callOf([
        test('first'),
        test('setup', 'true', 'FIXTURES_SETUP F'),
        test('both', 'true', 'FIXTURES_REQUIRED F DEPENDS first'),
        test('lock1', 'true', 'RESOURCE_LOCK db'),
        test('serial', 'true', 'RUN_SERIAL ON DEPENDS unknown'),
        test('lock2', 'true', 'RESOURCE_LOCK db'),
        test('free', 'true', 'DEPENDS unknown'),
      ]),
    );
    expect(groupsIn(suite)).toEqual(['first setup both', 'lock1 lock2', 'serial', 'free']);
  });

  it.each(firstOf(['-L x', '-R x', '-I 3,6', '--preset labelled', '--preset numbered'], 1))(
    'a call of ctest with `%s` runs exactly the tests of each part, with their fixtures',
    async (options) => {
      const labelled = {
        name: 'labelled',
        filter: { include: { label: 'x' } },
        output: { verbosity: 'verbose' },
      };
      const numbered = {
        name: 'numbered',
        filter: { include: { index: { start: 3, end: 6, stride: 1 } } },
      };
      const call = callOf(FIXTURE, options, presetsOf(labelled, numbered));
      const suite = await suiteOf(call);
      expect(groupsIn(suite)).toEqual(['setup x2 cleanup', 'x1', 'x3']);
      for (const group of groupsIn(suite))
        expect([...runPart(call, suite, group.split(' ')).read().ran.keys()].join(' ')).toBe(group);
    },
  );

  it.runIf(thorough)('a call of ctest selects 1,500 tied tests', async () => {
    const names = Array.from(
      { length: 1500 },
      (_, at) => `a_rather_long_name_of_a_test.number_${at}`,
    );
    const tied = names.map((name) => test(name, 'true', 'RESOURCE_LOCK db DISABLED ON'));
    const call = callOf([test('free'), ...tied]);
    const suite = await suiteOf(call);
    const { status, read } = runPart(call, suite, names);
    expect({ groups: groupsIn(suite).length, status, cases: read().cases.length }).toEqual({
      groups: 2,
      status: 0,
      cases: 1500,
    });
  });

  it('a call of ctest tells skipped, disabled, missing and failed tests apart', async () => {
    const call = callOf([
      test('skip', 'exit 7', 'SKIP_RETURN_CODE 7'),
      test('off', 'exit 1', 'DISABLED ON'),
      'add_test(missing ./nope)\n',
      test('setup', 'echo boom; exit 1', 'FIXTURES_SETUP F'),
      test('needs', 'true', 'FIXTURES_REQUIRED F'),
    ]);
    const { status, read } = runPart(call, await suiteOf(call));
    expect(status).toBe(TESTS_FAILED);
    expect(
      read().cases.map((one) => ({
        ...one,
        isSkippedEverywhere: one.isSkippedEverywhere ?? false,
      })),
    ).toMatchObject([
      { unit: 'skip', name: 'skip', status: 'skipped', isSkippedEverywhere: false },
      { unit: 'off', name: 'off', status: 'skipped', isSkippedEverywhere: true },
      { unit: 'missing', name: '', status: 'failed', isSkippedEverywhere: false },
      {
        unit: 'setup',
        name: 'setup',
        status: 'failed',
        isSkippedEverywhere: false,
        message: 'boom',
      },
      { unit: 'needs', name: 'needs', status: 'failed', isSkippedEverywhere: false },
    ]);
  });

  it('a call of ctest counts each test of a unit whose name two folders have', async () => {
    const call = callOf([test('same'), test('other'), 'subdirs(sub)\n'], '', {
      'build/sub/CTestTestfile.cmake': test('same', 'exit 1'),
    });
    const suite = await suiteOf(call);
    expect(suite.units).toMatchObject([{ id: 'same', tests: 2 }, { id: 'other' }]);
    expect(runPart(call, suite, ['same']).read().cases).toMatchObject([
      { status: 'passed' },
      { status: 'failed' },
    ]);
  });

  it('a call of ctest does not fail for a part that has only disabled tests', async () => {
    const call = callOf([test('on'), test('off', 'true', 'DISABLED ON')], '--no-tests=error');
    expect(runPart(call, await suiteOf(call), ['off']).status).toBe(0);
  });

  describe('a flaky, a failing and a further test under --stop-on-failure', () => {
    async function runOnce() {
      const flaky = test('flaky', '[ -e tried ] || { : >tried; exit 1; }');
      const options = '--stop-on-failure --repeat until-pass:2';
      const call = callOf([flaky, test('bad', 'exit 1'), test('never')], options);
      return runPart(call, await suiteOf(call)).read();
    }
    let running: ReturnType<typeof runOnce> | undefined;
    const sharedReport = () => (running ??= runOnce());

    it('a part of ctest tells that it has stopped at a failure', async () => {
      expect((await sharedReport()).hasStoppedEarly).toBe(true);
    });

    it('a part of ctest counts a repeated test once', async () => {
      expect((await sharedReport()).cases).toMatchObject([
        { status: 'passed' },
        { status: 'failed' },
      ]);
    });
  });

  describe('two failing parts in a build with files of its own', () => {
    const KEPT = { 'build/Testing/Temporary/image.png': 'mine', 'build/report.xml': 'earlier' };

    async function runAndMerge() {
      const call = callOf(
        [test('a', 'exit 1'), test('b', 'exit 1')],
        '--output-junit report.xml',
        KEPT,
      );
      const suite = await suiteOf(call);
      const before = readTree(call.cwd);

      const parts = [['a'], ['b']].map((ids) => ({
        ...runPart(call, suite, ids),
        counted: ids,
        superseded: [],
      }));
      const afterParts = readTree(call.cwd);

      await suite.merge?.run(parts, TESTS_FAILED);
      return { cwd: call.cwd, suite, before, afterParts, afterMerge: readTree(call.cwd) };
    }
    let running: ReturnType<typeof runAndMerge> | undefined;
    const sharedRun = () => (running ??= runAndMerge());

    it('the parts of ctest leave the build as it was', async () => {
      const { before, afterParts } = await sharedRun();
      expect(afterParts).toEqual({ ...before, ...KEPT });
    });

    it('the merge of ctest logs the failures of all parts', async () => {
      const { afterMerge } = await sharedRun();
      expect(afterMerge['build/Testing/Temporary/LastTestsFailed.log']).toBe('1:a\n2:b\n');
    });

    it("the file of ctest's --output-junit lies in the build", async () => {
      const { suite, cwd } = await sharedRun();
      expect(suite.junit).toBe(join(cwd, 'build/report.xml'));
    });
  });

  it('a part of ctest calls its node unfit if the build is missing there', async () => {
    const call = callOf([test('a')]);
    const { files } = runPart({ ...call, cwd: newFolder() }, await suiteOf(call));
    expect(String(files.file('unfit'))).toBe('it has no build in ./build\n');
  });

  it.each<{ options: string; files: Record<string, string>; why: string }>([
    { options: '--rerun-failed', files: {}, why: "can't hold for parts" },
    { options: '-T Test', files: {}, why: "can't hold for parts" },
    {
      options: '--preset t',
      files: presetsOf(
        { name: 'base', output: { outputLogFile: 'log' } },
        { name: 't', inherits: 'base' },
      ),
      why: 'preset',
    },
    {
      options: '-j2',
      files: { 'build/CTestCustom.cmake': 'set(CTEST_CUSTOM_POST_TEST true)' },
      why: 'CTestCustom.cmake',
    },
  ])(
    'a call of ctest with $options runs whole for the reason $why',
    async ({ options, files, why }) => {
      await expect(suiteOf(callOf([test('a')], options, files))).rejects.toThrow(why);
    },
  );

  it.each(['-Q', '-Q --output-junit own.xml'])(
    'a call of ctest with `%s` is counted when it runs whole',
    async (options) => {
      const call = callOf([test('a'), test('b', 'exit 1')], options);
      const whole = await ctest.runWhole?.(call, machineOf(call));
      expect(whole).toMatchObject({
        exitCode: TESTS_FAILED,
        report: { cases: [{ status: 'passed' }, { status: 'failed' }] },
      });
      expect(existsSync(join(call.cwd, 'build/own.xml'))).toBe(options.includes('own'));
    },
  );
});

it.each(['build', 'build/dev', '.out/build/linux/debug'])(
  'a ctest that the target `test` has run in %s is noticed, although the command does not name that tree',
  (tree) => {
    const root = newFolder();
    writeTree(root, { [`${tree}/Testing/Temporary/LastTest.log`]: '' });
    const sinceMs = 1;
    const notice = uncaughtCtestNotice(root, 'cmake --build --preset dev --target test', sinceMs);
    expect(notice).toContain(`\`ctest --test-dir ${tree}\` can be split`);
  },
);
