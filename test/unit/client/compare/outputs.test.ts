import { expect, it } from 'vitest';
import { linesOnlyIn, testsIn } from '../../../../src/client/compare/outputs.ts';

it.each([
  {
    runner: 'vitest',
    output: ' Test Files  2 passed (2)\n      Tests  412 passed | 3 skipped (415)\n',
    tests: { passed: 412, failed: null, skipped: 3 },
  },
  {
    runner: 'cargo test',
    output:
      'test result: ok. 5 passed; 0 failed; 1 ignored;\ntest result: ok. 2 passed; 0 failed; 0 ignored;\n',
    tests: { passed: 7, failed: 0, skipped: 1 },
  },
  {
    runner: 'pytest',
    output: '===== 1 failed, 8 passed in 0.12s =====\n',
    tests: { passed: 8, failed: 1, skipped: 0 },
  },
  { runner: 'a program without a summary', output: '3 passed the gate\n', tests: null },
])('a comparison counts the tests of $runner', ({ output, tests }) => {
  expect(testsIn(output)).toEqual(tests);
});

it('outputs do not part over times, temporary folders or the order of lines', () => {
  const here = 'a took 12 ms\nwrote /tmp/x1y/out\nb is fine\n';
  const there = 'b is skipped\nwrote /tmp/zq/out\na took 1.5 s\n';
  expect(linesOnlyIn(there, here)).toEqual(['b is skipped']);
});

it.each([
  { here: 'done in 1m30.5s', there: 'done in 12 seconds' },
  { here: '[09:15:02.120] built', there: '[09:15:07.004] built' },
  { here: 'ok  shop  (cached)', there: 'ok  shop  0.002s' },
  { here: 'cache in /home/ann', there: 'cache in /Users/bob' },
])('"$here" and "$there" are equal output', ({ here, there }) => {
  expect(linesOnlyIn(here, there)).toEqual([]);
});

it.each([
  { here: '1 files checked', there: '0 files checked', only: '1 files checked' },
  { here: '3/4 suites', there: '3/3 suites', only: '3/4 suites' },
  { here: 'ok\nok', there: 'ok', only: 'ok' },
])('other output has the line $only', ({ here, there, only }) => {
  expect(linesOnlyIn(here, there)).toEqual([only]);
});

it.each([
  { runner: 'unittest', output: 'Ran 3 tests in 0.000s\n\nOK' },
  { runner: 'rspec', output: '3 examples, 0 failures' },
  { runner: 'minitest', output: '3 runs, 5 assertions, 0 failures, 0 errors, 0 skips' },
  { runner: 'PHPUnit', output: 'OK (3 tests, 5 assertions)' },
  { runner: 'PHPUnit with skips', output: 'Tests: 3, Assertions: 1, Skipped: 2.' },
  {
    runner: 'Maven',
    output:
      'Tests run: 3, Failures: 0, Errors: 0, Skipped: 0, Time elapsed: 0.1 s\nTests run: 3, Failures: 0, Errors: 0, Skipped: 0',
  },
  { runner: 'ctest', output: '100% tests passed, 0 tests failed out of 3' },
  { runner: 'meson', output: 'Ok:                 3   ' },
  { runner: 'ExUnit', output: '3 tests, 0 failures' },
  { runner: 'dotnet', output: 'Failed:     0, Passed:     3, Skipped:     0, Total:     3' },
  { runner: 'XCTest', output: 'Executed 3 tests, with 0 failures' },
  { runner: 'zig', output: 'All 3 tests passed.' },
])('a comparison reads how many tests $runner has run', ({ output }) => {
  expect(testsIn(`${output}\n`)?.ran).toBe(3);
});
