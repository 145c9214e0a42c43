/** `run --split` with the real ctest. */
import { spawnSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { MIB } from '../../src/util/units.ts';
import { lacks } from '../fixtures/needs.ts';
import { nodesOf, SPLIT_MS_MAX, SplitMesh, type SplitProject } from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh();
const FAILING = 'fails (1+1) <&>';

const test = (name: string, line: string, properties = ''): string =>
  `add_test([=[${name}]=] sh -c [=[${line}]=])\n` +
  (properties === '' ? '' : `set_tests_properties([=[${name}]=] PROPERTIES ${properties})\n`);
const hooked = (name: string, properties = ''): string => test(name, `../hook ${name}`, properties);

const projectOf = (...tests: readonly string[]): SplitProject =>
  mesh.project({ 'checks/CTestTestfile.cmake': tests.join('') });

/** The logs of ctest in all trees of the other node. */
function logsThere(): string[] {
  const words = [mesh.node('there').home, '-name', 'LastTest.log'];
  return spawnSync('find', words, { encoding: 'utf8' }).stdout.split('\n').toSorted();
}

describe.skipIf(lacks('ctest'))('a suite of ctest', { timeout: SPLIT_MS_MAX }, () => {
  it('a split run of ctest ends as the plain run does, with one report and one log, and says how to run a failure', async () => {
    const project = projectOf(
      ...['a', 'ab', 'c', 'd'].map((name) => hooked(name)),
      test('off', 'exit 1', 'DISABLED ON'),
      test(FAILING, 'echo "boom <&>"; exit 1'),
    );
    const command = 'ctest --test-dir checks --output-junit all.xml';
    const { split } = await project.compare(command, { differing: /all\.xml$/ });
    expect(split).toMatchObject({
      code: 8,
      notices: [],
      tests: { passed: 4, failed: 1, skipped: 1 },
    });
    expect(split.changes).toMatchObject({ conflicts: [], left_there: [] });
    expect([nodesOf(split), project.ran.length]).toEqual([['here', 'there'], 4]);
    expect(readJunit(project.text('checks/all.xml'))).toHaveLength(6);
    expect(project.text('checks/Testing/Temporary/LastTestsFailed.log')).toBe(`6:${FAILING}\n`);
    const [failure] = split.tests.failures;
    expect(failure).toMatchObject({ name: FAILING, message: 'boom <&>' });
    const alone = await project.plain(failure?.rerun ?? '');
    expect([alone.code, alone.stdout.toString()]).toEqual([
      8,
      expect.stringMatching(/boom <&>[^]*out of 1\n/),
    ]);
  });

  it('a split run of ctest runs connected tests on one node, also after a plain job has left its logs there', async () => {
    const project = projectOf(
      hooked('first'),
      hooked('setup', 'FIXTURES_SETUP F'),
      hooked('both', 'FIXTURES_REQUIRED F DEPENDS first'),
      ...['x', 'y', 'z'].map((name) => hooked(name)),
    );
    expect((await project.start(['--on', 'there', '--', 'cd checks && ctest']).done).code).toBe(0);
    project.forgetWhatRan();
    const { split } = await project.compare('cd checks && ctest');
    expect(split).toMatchObject({
      tests: { passed: 6 },
      changes: { conflicts: [], left_there: [] },
    });
    const tied = project.ran
      .filter((line) => /^(?:first|setup|both) /.test(line))
      .map((line) => line.split(' ')[1]);
    expect([nodesOf(split), tied.length, new Set(tied).size]).toEqual([['here', 'there'], 3, 1]);
  });

  it('a split run of ctest says nothing of logs that the other node has from an earlier job', async () => {
    const project = projectOf(...['a', 'b', 'c', 'd'].map((name) => hooked(name)));
    expect(
      (await project.start(['--on', 'there', '--', 'ctest --test-dir checks']).done).code,
    ).toBe(0);
    const split = await project.split('ctest --test-dir checks');
    expect(split).toMatchObject({
      executed_on: 'here, there',
      notices: [],
      changes: { conflicts: [], left_there: [] },
    });
  });

  it('the logs of ctest do not travel with a large project that is sent while its tests are listed', async () => {
    const project = projectOf(...['a', 'b', 'c', 'd'].map((name) => hooked(name)));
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
