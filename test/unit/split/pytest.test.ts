import { describe, expect, it } from 'vitest';
import type { TestRunnerCall } from '../../../src/split/suites/test-runner.ts';
import { pytest } from '../../../src/split/suites/test-runners/pytest/pytest.ts';
import {
  type Note,
  partReportOf,
  reportOf,
} from '../../../src/split/suites/test-runners/pytest/notes.ts';
import { countsOf } from '../../../src/split/suites/verdict.ts';

const ENDED: Note = { kind: 'ended', has_stopped_early: false };

function resultOf(phase: string, outcome: string, unit = 'test_a.py'): Note {
  return {
    kind: 'result',
    unit,
    name: 'test_it',
    phase,
    outcome,
    seconds: 1,
    message: '',
    data: null,
  };
}

const callOf = (program: string, ...args: string[]): TestRunnerCall => ({
  program: [program],
  args,
  cwd: '/p',
  env: {},
});

describe('the notes of pytest', () => {
  it('the notes of pytest count a test once, whatever its subtests and its earlier tries', () => {
    const tries = [
      resultOf('setup', 'passed'),
      resultOf('call', 'rerun'),
      resultOf('subtest', 'passed'),
    ];
    const { cases } = reportOf(
      [...tries, resultOf('call', 'passed'), resultOf('teardown', 'passed'), ENDED],
      { hasFailed: false },
    );
    expect(countsOf(cases)).toEqual({ passed: 1, failed: 0, skipped: 0 });
  });

  it('the notes of pytest show a skipped subtest, since it may run and fail on another machine', () => {
    const { cases } = reportOf(
      [resultOf('subtest', 'skipped'), resultOf('call', 'passed'), ENDED],
      { hasFailed: false },
    );
    expect(countsOf(cases)).toEqual({ passed: 1, failed: 0, skipped: 1 });
  });

  it('the notes of pytest name the test in which a whole run has died', () => {
    expect(reportOf([resultOf('setup', 'passed')], { hasFailed: true }).cases).toMatchObject([
      { name: 'test_it', status: 'failed' },
    ]);
  });

  it('the notes of pytest are no report of a part that a test has ended, even with exit 0', () => {
    expect(() => partReportOf([resultOf('call', 'passed')], ['test_a.py'])).toThrow(
      'did not reach the end',
    );
  });

  it('the notes of pytest are no report of a part in which a plugin was kept from changing a file', () => {
    const notes = [
      resultOf('call', 'passed'),
      ENDED,
      { kind: 'refused', why: 'it changes x' } as const,
    ];
    expect(() => partReportOf(notes, ['test_a.py'])).toThrow('it changes x');
  });

  it("the notes of pytest leave another part's file out that has skipped itself during collection", () => {
    const notes = [resultOf('collect', 'skipped', 'test_b.py'), resultOf('call', 'passed'), ENDED];
    expect([...partReportOf(notes, ['test_a.py']).ran.keys()]).toEqual(['test_a.py']);
  });

  it('the notes of pytest do not count a file as run that was handed back after a skip during collection', () => {
    const handedBack: Note = { kind: 'handed back', units: ['test_b.py'] };
    const results = [resultOf('collect', 'skipped', 'test_b.py'), resultOf('call', 'passed')];
    const { ran } = partReportOf([...results, handedBack, ENDED], ['test_a.py', 'test_b.py']);
    expect([...ran.keys()]).toEqual(['test_a.py']);
  });
});

describe('a call of pytest', () => {
  it("a call of pytest names the pytest of the project's virtual environment by a relative path", () => {
    expect(pytest.typedAs(callOf('/p/.venv/bin/pytest', '-q'))).toEqual(['.venv/bin/pytest', '-q']);
  });

  it('a call of pytest runs no tests if it only lists them', () => {
    expect(pytest.runsTests(callOf('pytest', '--co'))).toBe(false);
  });
});
