/**
 * The adapter for vitest without daemons: its listing, its parts, and how it reads and replays
 * their reports.
 */
import { cpSync, existsSync, readFileSync, realpathSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { TestRunnerCall } from '../../../src/split/suites/test-runner.ts';
import { vitest } from '../../../src/split/suites/test-runners/vitest/vitest.ts';
import {
  type ObservedRun,
  reportOfPart,
  reportOfWhole,
} from '../../../src/split/suites/test-runners/vitest/report.ts';
import { machineFor, RUN_MS_MAX, runPart } from '../../fixtures/adapter-runs.ts';
import { toolFolder } from '../../fixtures/real-tools.ts';
import { sharedRun } from '../../fixtures/shared-run.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders, writeScript, writeTree } from '../../fixtures/temporary-folder.ts';

const SCRIPT = resolve('node_modules/vitest/vitest.mjs');
const PASSING = "test('t', () => {});";
const temporaryFolder = temporaryFolders();

function callIn(files: Record<string, string>, ...args: string[]): TestRunnerCall {
  const cwd = realpathSync(temporaryFolder());
  writeTree(cwd, { 'package.json': '{ "type": "module" }', ...files });
  return {
    program: [process.execPath, SCRIPT],
    args,
    cwd,
    env: { PATH: process.env['PATH'], NO_COLOR: '1' },
  };
}

describe.runIf(thorough)('the real vitest', { timeout: 2 * RUN_MS_MAX }, () => {
  it('the adapter for vitest runs exactly the files of a part among 5,000 of one name', async () => {
    const names = Array.from({ length: 5000 }, (_, at) => `${at}/index.test.ts`);
    const call = callIn(
      Object.fromEntries(names.map((name) => [name, PASSING])),
      'run',
      '--globals',
    );
    const suite = await vitest.resolve(call, machineFor(call, temporaryFolder()));
    expect(suite.units.map(({ id }) => id).toSorted()).toEqual(names.toSorted());
    const ids = ['1/index.test.ts'];
    expect([...suite.read(runPart(suite, ids, call, temporaryFolder()), ids).ran.keys()]).toEqual(
      ids,
    );
  });

  describe('a part at another path, in which b.test.js fails', () => {
    async function runPartElsewhere() {
      const failing = "test('t', () => { throw new Error('boom'); });";
      const reporter =
        'export default class { onTestModuleEnd({ moduleId }) { console.log(`saw ${moduleId}`); } }';
      const files = { 'a.test.js': PASSING, 'b.test.js': failing, 'paths.js': reporter };
      const call = callIn(files, 'run', '--globals', '--reporter', './paths.js');
      const elsewhere = { ...call, cwd: join(realpathSync(temporaryFolder()), 'tree') };
      cpSync(call.cwd, elsewhere.cwd, { recursive: true });

      const here = machineFor(call, temporaryFolder());
      const suite = await vitest.resolve(call, here);
      const part = runPart(suite, ['a.test.js', 'b.test.js'], elsewhere, temporaryFolder());
      const failure = suite.read(part, []).cases.find(({ status }) => status === 'failed');

      const ended = { files: part, counted: ['a.test.js'], superseded: ['b.test.js'] };
      const exitCode = await suite.merge?.run([ended], 0);
      return { cwd: call.cwd, failure, exitCode, shown: here.shown.join('') };
    }
    const runElsewhere = sharedRun(runPartElsewhere);

    it("the adapter for vitest selects a failed test with the call's options, except for its reporter", async () => {
      expect((await runElsewhere()).failure?.selector).toEqual(['--globals', '-t', '^t$']);
    });

    it('the adapter for vitest does not fail for a file that has run here again', async () => {
      expect((await runElsewhere()).exitCode).toBe(0);
    });

    it('the adapter for vitest replays only the files that count, under the paths of this machine', async () => {
      const { shown, cwd } = await runElsewhere();
      expect(shown).toBe(`saw ${cwd}/a.test.js\n`);
    });
  });

  // Version 2 does not show itself to globalSetup, so its test could not wait for the hand-back.
  describe.each([
    { major: 3, folder: thorough ? toolFolder('vitest-3') : null },
    { major: 4, folder: thorough ? toolFolder('vitest-4') : null },
    { major: 5, folder: resolve('node_modules/.bin') },
  ])('a late part of vitest $major', ({ folder }) => {
    const ids = ['a.test.js', 'b.test.js', 'c.test.js'];
    // The first file runs until vitest is cancelling, and then has one more test.
    const test = `import { appendFileSync, existsSync } from 'node:fs';
test('waits', () => vi.waitUntil(() => existsSync('late'), ${RUN_MS_MAX}), ${RUN_MS_MAX});
test('notes', () => appendFileSync('ran', 'once'));`;
    const setup = `import { writeFileSync } from 'node:fs';
export default ({ vitest }) => {
  vitest.onCancel(() => writeFileSync('cancelled', ''));
  setInterval(() => vitest.isCancelling && writeFileSync('late', ''), 50).unref();
};`;
    const config = `export default { test: { globals: true, minWorkers: 1, maxWorkers: 1, globalSetup: 'setup.js' } };`;

    const lateRun = sharedRun(async () => {
      const files = {
        ...Object.fromEntries(ids.map((id) => [id, test])),
        'setup.js': setup,
        'vitest.config.js': config,
      };
      const program = [process.execPath, join(folder ?? '', '../vitest/vitest.mjs')];
      const call = { ...callIn(files, 'run'), program };
      const here = machineFor(call, temporaryFolder());
      const suite = await vitest.resolve(call, here);

      const schedule = { dueMs: 0, costsMs: [1, 1, 1], lateCostMs: 2 };
      const part = runPart(suite, ids, call, temporaryFolder(), schedule);
      const { ran, handedBack = [] } = suite.read(part, ids);
      await suite.merge?.run([{ files: part, counted: [...ran.keys()], superseded: [] }], 0);
      return {
        exitCode: part.exitCode,
        units: [...ran.keys(), ...handedBack].toSorted(),
        noted: readFileSync(join(call.cwd, 'ran'), 'utf8'),
        summary: here.shown.join('').match(/(?:Files|Tests) .*/g),
        hasHeardOfCancel: existsSync(join(call.cwd, 'cancelled')),
      };
    });

    it.skipIf(folder === null)(
      'ends the file that runs, and hands back those that it has not begun',
      async () => {
        expect(await lateRun()).toMatchObject({ exitCode: 0, units: ids, noted: 'once' });
      },
    );

    it.skipIf(folder === null)('shows the reporters only the files that it has run', async () => {
      expect((await lateRun()).summary).toEqual(['Files  1 passed (1)', 'Tests  2 passed (2)']);
    });

    it.skipIf(folder === null)('does not tell globalSetup that the run is cancelled', async () => {
      expect((await lateRun()).hasHeardOfCancel).toBe(false);
    });
  });

  it('the adapter for vitest replays the files that the compiler has checked', async () => {
    const files = { 'a.test-d.ts': PASSING, 'tsconfig.json': '{}' };
    const call = callIn(files, 'run', '--typecheck', '--typecheck.checker=./check');
    writeScript(join(call.cwd, 'check'), 'echo');
    const here = machineFor(call, temporaryFolder());
    const suite = await vitest.resolve(call, here);
    const counted = ['a.test-d.ts'];
    expect(
      await suite.merge?.run(
        [{ files: runPart(suite, counted, call, temporaryFolder()), counted, superseded: [] }],
        0,
      ),
    ).toBe(0);
    expect(here.shown.join('')).toMatch(/Tests +1 passed/);
  });

  it('the adapter for vitest changes no report and no coverage while it lists', async () => {
    const files = { 'a.test.js': PASSING, 'coverage/old': 'old' };
    const call = callIn(files, '--coverage', '--reporter=junit', '--outputFile=junit.xml');
    expect(await vitest.resolve(call, machineFor(call, temporaryFolder()))).toMatchObject({
      units: [{ id: 'a.test.js' }],
    });
    expect({
      hasOldCoverage: existsSync(join(call.cwd, 'coverage/old')),
      hasReport: existsSync(join(call.cwd, 'junit.xml')),
    }).toEqual({ hasOldCoverage: true, hasReport: false });
  });

  it.each([
    { words: '--globals watch', why: '`watch` is no single run of tests' },
    { words: '-w', why: '`--watch` is no single run of tests' },
    { words: 'run --shard=1/2', why: 'it is a shard already' },
    {
      words: 'run --no-such-option',
      why: 'vitest ended with exit 1 before it had listed its files',
    },
  ])('the adapter for vitest does not split `vitest $words`', async ({ words, why }) => {
    const call = callIn({ 'a.test.js': PASSING }, ...words.split(' '));
    await expect(vitest.resolve(call, machineFor(call, temporaryFolder()))).rejects.toThrow(why);
  });
});

type Task = ObservedRun['files'][number]['suite'];

const taskOf = (name: string, state: string, tasks?: Task[]): Task => ({
  name,
  state,
  tasks,
  isTodo: false,
  ms: 1,
  errors: [],
});

function runOf(
  suite: Task,
  { nameFilter, ...more }: Partial<ObservedRun> & { nameFilter?: string } = {},
): ObservedRun {
  const file = {
    id: 'a.test.js',
    project: '',
    loadMs: 0,
    namePattern: nameFilter === undefined ? null : { source: nameFilter, flags: '' },
    suite,
  };
  const nothing = {
    hasBailed: false,
    hasUnhandledErrors: false,
    hasTeardown: false,
    optionsForOneTest: [],
    snapshots: [],
  };
  return { version: '4.1.0', cwd: '/shop', files: [file], ...nothing, ...more };
}

describe('a report of vitest', () => {
  it.each([
    { version: '4.1.0', pattern: String.raw`^cart adds \(1\)$` },
    { version: '5.0.0', pattern: String.raw`^cart > adds \(1\)$` },
  ])(
    'a report of vitest selects a failed test of version $version by the name that this version matches',
    ({ version, pattern }) => {
      const suite = taskOf('a.test.js', 'fail', [
        taskOf('cart', 'fail', [taskOf('adds (1)', 'fail')]),
      ]);
      const { cases } = reportOfPart(runOf(suite, { version }));
      expect(cases).toMatchObject([{ name: 'cart adds (1)', selector: ['-t', pattern] }]);
    },
  );

  it('a report of vitest trusts a skip only if the filter on names explains it', () => {
    const suite = taskOf('a.test.js', 'skip', [taskOf('pays', 'skip'), taskOf('other', 'skip')]);
    const { cases } = reportOfPart(runOf(suite, { nameFilter: 'pays' }));
    expect(cases).toMatchObject([
      { name: 'pays', isSkippedEverywhere: false },
      { name: 'other', isSkippedEverywhere: true },
    ]);
  });

  const WITH_DEAD_WORKER = runOf(taskOf('a.test.js', 'run', [taskOf('dies', 'run')]));

  it('a report of vitest has no result for a file whose worker died in a part', () => {
    expect(reportOfPart(WITH_DEAD_WORKER).ran.size).toBe(0);
  });

  it('a report of vitest has a failure for a test whose worker died in the whole run', () => {
    expect(reportOfWhole(WITH_DEAD_WORKER).cases).toMatchObject([
      { name: 'dies', status: 'failed', message: 'it did not finish' },
    ]);
  });

  it('a report of vitest counts the tests that --bail has cut off as skipped', () => {
    const suite = taskOf('a.test.js', 'run', [taskOf('first', 'fail'), taskOf('second', 'run')]);
    expect(reportOfPart(runOf(suite, { hasBailed: true }))).toMatchObject({
      hasStoppedEarly: true,
      cases: [{ status: 'failed' }, { status: 'skipped', isSkippedEverywhere: true }],
    });
  });
});
