/** `run --split` with the real ctest. */
import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { MIB } from '../../src/util/units.ts';
import { lacks } from '../fixtures/needs.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { BOTH, LONG, nodesOf, SplitMesh, type SplitProject } from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh();
const FAILING = 'fails (1+1) <&>';

const test = (name: string, line: string, properties = ''): string =>
  `add_test([=[${name}]=] sh -c [=[${line}]=])\n` +
  (properties === '' ? '' : `set_tests_properties([=[${name}]=] PROPERTIES ${properties})\n`);
const hooked = (name: string, properties = ''): string => test(name, `../hook ${name}`, properties);

const projectOf = (...tests: readonly string[]): SplitProject =>
  mesh.project({ 'checks/CTestTestfile.cmake': tests.join('') });

/** Runs a command as a plain job, which leaves its logs in the tree of the other node. */
async function passThere(project: SplitProject, command: string): Promise<void> {
  const { code } = await project.start(['--on', 'there', '--', command]).done;
  expect(code).toBe(0);
}

/** The logs of ctest in all trees of the other node. */
function logsThere(): string[] {
  const words = [mesh.node('there').home, '-name', 'LastTest.log'];
  return spawnSync('find', words, { encoding: 'utf8' }).stdout.split('\n').toSorted();
}

describe.skipIf(lacks('ctest'))('a suite of ctest', LONG, () => {
  const failingRun = sharedRun(async () => {
    const project = projectOf(
      ...['a', 'ab', 'c', 'd'].map((name) => hooked(name)),
      test('off', 'exit 1', 'DISABLED ON'),
      test(FAILING, 'echo "boom <&>"; exit 1'),
    );
    const command = 'ctest --test-dir checks --output-junit all.xml';
    const { split } = await project.compare(command, { differing: /all\.xml$/ });
    const report = project.text('checks/all.xml');
    const logOfFailures = project.text('checks/Testing/Temporary/LastTestsFailed.log');
    return { project, split, report, logOfFailures };
  });

  it('a split run of ctest ends as the plain run does', async () => {
    const { split } = await failingRun();
    expect(split).toMatchObject({
      code: 8,
      notices: [],
      tests: { passed: 4, failed: 1, skipped: 1 },
    });
  });

  it('a split run of ctest runs each test once, on one of both nodes', async () => {
    const { project, split } = await failingRun();
    expect(nodesOf(split)).toEqual(BOTH);
    expect(project.namesThatRan).toEqual(['a', 'ab', 'c', 'd']);
  });

  it('a split run of ctest leaves one report of all tests', async () => {
    const { report } = await failingRun();
    expect(readJunit(report)).toHaveLength(6);
  });

  it('a split run of ctest leaves one set of logs, without a conflict', async () => {
    const { split, logOfFailures } = await failingRun();
    expect(logOfFailures).toBe(`6:${FAILING}\n`);
    expect(split.changes).toMatchObject({ conflicts: [], left_there: [] });
  });

  it('a split run of ctest names a failed test with its output', async () => {
    const { split } = await failingRun();
    expect(split.tests.failures[0]).toMatchObject({ name: FAILING, message: 'boom <&>' });
  });

  it('a split run of ctest gives a line that runs a failed test alone', async () => {
    const { project, split } = await failingRun();
    expect(await project.rerun(split.tests.failures[0])).toMatchObject({
      code: 8,
      stdout: expect.stringMatching(/boom <&>[^]*out of 1\n/),
    });
  });

  const runAfterJobThere = sharedRun(async () => {
    const project = projectOf(
      hooked('first'),
      hooked('setup', 'FIXTURES_SETUP F'),
      hooked('both', 'FIXTURES_REQUIRED F DEPENDS first'),
      ...['x', 'y', 'z'].map((name) => hooked(name)),
    );
    await passThere(project, 'cd checks && ctest');
    project.forgetWhatRan();
    return project.compare('cd checks && ctest');
  });

  it('a split run of ctest in the folder of its tests has no conflict with the logs that a plain job has left there', async () => {
    const { split } = await runAfterJobThere();
    expect(split).toMatchObject({
      tests: { passed: 6 },
      changes: { conflicts: [], left_there: [] },
    });
  });

  it('a split run of ctest runs the tests that a fixture or DEPENDS connects on one node', async () => {
    const { project, split } = await runAfterJobThere();
    const nodesOfConnected = project.ran
      .filter((line) => /^(?:first|setup|both) /.test(line))
      .map((line) => line.split(' ')[1]);
    expect(nodesOf(split)).toEqual(BOTH);
    expect(nodesOfConnected).toHaveLength(3);
    expect(new Set(nodesOfConnected).size).toBe(1);
  });

  it('a split run of ctest says nothing of logs that the other node has from an earlier job', async () => {
    const project = projectOf(...['a', 'b', 'c', 'd'].map((name) => hooked(name)));
    await passThere(project, 'ctest --test-dir checks');
    const split = await project.split('ctest --test-dir checks');
    expect(split).toMatchObject({
      executed_on: 'here, there',
      notices: [],
      changes: { conflicts: [], left_there: [] },
    });
  });

  it('the logs of ctest do not travel with a large project that is sent while its tests are listed', async () => {
    const project = projectOf(...['a', 'b', 'c', 'd'].map((name) => hooked(name)));
    // A project is sent that early from 1 MiB on.
    project.write({ 'large.txt': 'x'.repeat(3 * MIB) });
    expect((await project.plain('ctest --test-dir checks')).code).toBe(0);
    const logsBefore = logsThere();
    const split = await project.split('ctest --test-dir checks');
    expect(split).toMatchObject({
      executed_on: 'here, there',
      notices: [],
      changes: { conflicts: [], left_there: [] },
    });
    expect(logsThere()).toEqual(logsBefore);
  });

  it('a split run of ctest fails for tests that skip themselves elsewhere, crash or have no program', async () => {
    const needsKey = '[ -n "$SHOP_API_KEY" ] || exit 7; exit 1';
    const project = projectOf(
      ...['a', 'b', 'c', 'd'].map((name) => test(name, needsKey, 'SKIP_RETURN_CODE 7')),
      test('crash', 'kill -9 $$'),
      'add_test(missing ./nope)\n',
    );
    const { split } = await project.compare('ctest --test-dir checks', {
      env: { SHOP_API_KEY: 'secret' },
    });
    expect(split.tests).toMatchObject({ passed: 0, failed: 6, skipped: 0 });
    expect(split.notices).toContainEqual(expect.stringContaining('ran here again'));
  });
});
