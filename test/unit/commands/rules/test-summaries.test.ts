import { expect, it } from 'vitest';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';
import { skippedTestsIn, testRunOf } from '../../../../src/commands/rules/test-summaries.ts';

/** The runner, its output with two skipped tests, and that with none. */
const OUTPUTS = [
  ['pytest', '=== 1 passed, 2 skipped, 1 xfailed, 3 warnings in 0.05s ===', '3 passed in 0.01s'],
  ['pytest -q', '1 failed, 2 skipped in 61.02s (0:01:01)', '1 failed, 2 deselected in 0.01s'],
  ['unittest', 'Ran 3 tests in 0.000s\n\nOK (skipped=2)', 'Ran 3 tests in 0.000s\n\nOK'],
  ['unittest, red', 'FAILED (failures=1, skipped=2)', 'Ran 1 test in 0.000s\n\nFAILED (errors=1)'],
  [
    'vitest',
    ' ✓ a.test.js (3 tests | 2 skipped)\n Test Files  1 passed | 1 skipped (2)\n      Tests  2 passed | 2 skipped (4)',
    '      Tests  4 passed (4)',
  ],
  ['vitest as JSON', '{"numPassedTests":1,"numPendingTests":2}', '{"numPendingTests":0}'],
  [
    'jest',
    'Test Suites: 1 skipped, 1 passed, 1 of 2 total\nTests:       2 skipped, 2 passed, 4 total',
    'Tests:       4 passed, 4 total',
  ],
  ['mocha', '  1 passing (1s)\n  2 pending', '  3 passing (1s)'],
  ['node --test', 'ok 2 - b # SKIP\n# pass 1\n# skipped 2', 'ℹ skipped 0'],
  [
    'node --test with a skipped suite',
    '﹣ db (0.18ms) # no server\n▶ a\n  ﹣ b (0.1ms) # SKIP\nℹ skipped 1',
    '✔ a (0.18ms) # TODO\nℹ skipped 0',
  ],
  [
    'node --test with a skipped suite, as TAP',
    'ok 1 - db # SKIP no server\n    ok 1 - b # SKIP\n# skipped 1',
    'ok 1 - a \\# SKIP\n# skipped 0',
  ],
  ['playwright', '  2 skipped\n  1 passed (3.3s)', '  3 passed (3.3s)'],
  ['bun', '(skip) b\n 1 pass\n 2 skip', ' 3 pass'],
  ['deno', 'ok | 1 passed | 0 failed | 2 ignored (36ms)', 'ok | 3 passed | 0 failed (34ms)'],
  [
    'cargo',
    'test result: ok. 1 passed; 0 failed; 1 ignored; 0 measured; 7 filtered out; finished in 0.00s\n'.repeat(
      2,
    ),
    'test result: ok. 1 passed; 0 failed; 0 ignored; 0 measured',
  ],
  [
    'nextest',
    'Summary [ 0.1s] 1 test run: 1 passed, 2 skipped',
    ' 3 tests run: 3 passed, 0 skipped',
  ],
  ['go -v', '    --- SKIP: TestA/x (0.00s)\n--- SKIP: TestB (0.00s)', '--- PASS: TestA (0.00s)'],
  ['ctest', '\t  2 - b (Skipped)\n\t  3 - c (Disabled)', '100% tests passed out of 3'],
  ['meson', 'Ok:                 1   \nSkipped:            2   ', 'Ok:                3   '],
  [
    'Maven',
    'Tests run: 3, Failures: 0, Errors: 0, Skipped: 2, Time elapsed: 0.1 s -- in ATest\nTests run: 3, Failures: 0, Errors: 0, Skipped: 2',
    '[INFO] Tests run: 3, Failures: 0, Errors: 0, Skipped: 0',
  ],
  ['Gradle', '> Task :jar SKIPPED\nATest > b SKIPPED\nATest > c() SKIPPED', '> Task :app:test'],
  ['rspec', '3 examples, 0 failures, 2 pending', '3 examples, 0 failures'],
  [
    'minitest',
    '3 runs, 0 assertions, 0 failures, 0 errors, 2 skips',
    '0 failures, 0 errors, 0 skips',
  ],
  [
    'test-unit',
    '3 tests, 1 assertions, 0 failures, 0 errors, 1 pendings, 1 omissions, 0 notifications',
    '3 tests, 3 assertions, 0 failures, 0 errors, 0 pendings, 0 omissions, 4 notifications',
  ],
  ['Pest', '  Tests:    2 skipped, 1 passed (1 assertions)', '  Tests:    3 passed (3 assertions)'],
  [
    'Pest with other results',
    '  Tests:    1 deprecated, 3 todos, 2 skipped, 1 passed (1 assertions)',
    '  Tests:    1 risky, 2 passed (3 assertions)',
  ],
  ['PHPUnit', 'Tests: 3, Assertions: 1, Skipped: 2.', 'OK (3 tests, 3 assertions)'],
  ['ExUnit', '3 tests, 0 failures, 1 excluded, 1 skipped', '3 tests, 0 failures'],
  ['ExUnit 1.19', '3 doctests, 0 failures, 1 skipped (1 excluded)', '1 property, 0 failures'],
  [
    'ExUnit 1.20',
    'Result: 3 passed (1 doctest, 2 tests), 1 skipped, 1 excluded',
    'Result: 3 passed',
  ],
  ['ExUnit 1.20 without a pass', 'Result: 0 tests, 2 skipped', 'Result: 0/2 passed'],
  [
    "dotnet's Testing Platform",
    '  total: 3\n  failed: 0\n  succeeded: 1\n  skipped: 2',
    '  total: 3\n  failed: 0\n  succeeded: 3\n  skipped: 0',
  ],
  [
    'Swift Testing',
    '➜ Test a() skipped.\n➜ Test "b c" skipped: "no server"\n✔ Test run with 3 tests passed',
    '✔ Test run with 3 tests in 1 suite passed after 0.001 seconds.',
  ],
  ['dotnet', 'Failed:     0, Passed:     1, Skipped:     2, Total:', 'succeeded: 3, skipped: 0'],
  [
    'swift',
    'Executed 3 tests, with 2 tests skipped and 0 failures',
    'Executed 3 tests, with 0 failures',
  ],
  [
    'dotnet with a higher verbosity',
    'Total tests: 4\n     Passed: 1\n     Failed: 1\n    Skipped: 2\n Total time: 0.5 Seconds',
    'Total tests: 3\n     Passed: 3\n Total time: 0.5 Seconds',
  ],
  [
    'zig build',
    'Build Summary: 3/4 steps succeeded (1 skipped); 1/3 tests passed (2 skipped)',
    'Build Summary: 3/3 steps succeeded; 3/3 tests passed',
  ],
  [
    'an older zig build',
    'Build Summary: 3/4 steps succeeded; 1 skipped; 1/3 tests passed; 2 skipped',
    'Build Summary: 3/4 steps succeeded; 1 skipped; 3/3 tests passed',
  ],
  ['zig', '1 passed; 2 skipped; 0 failed.', 'All 3 tests passed.'],
] as const;

it.each(OUTPUTS)('the skipped tests of %s are counted', (_, output) => {
  expect(skippedTestsIn(`${output}\n`)).toBe(2);
});

it.each(OUTPUTS)(
  'those of %s are counted behind the name of a package, and at a terminal',
  (_, output) => {
    const lines = output.split('\n').map((line) => `web:test: ${line}\r\n`);
    expect(skippedTestsIn(lines.join(''), { isTerminal: true })).toBe(2);
  },
);

it.each(OUTPUTS)('a summary of %s without skipped tests counts none', (_, __, output) => {
  expect(skippedTestsIn(`${output}\n`)).toBe(0);
});

it.each([
  'ok  \texample.com/a\t0.002s',
  'check yaml........(no files to check)Skipped',
  'Success: no issues found in 3 source files, 2 skipped',
  '> Task :test UP-TO-DATE',
])('this output has no count: %s', (output) => {
  expect(skippedTestsIn(`${output}\n`)).toBeNull();
});

it.each([
  'Tests:       1 skipped, 1 total\r\nTests:       2 skipped, 1 passed, 3 total\r\n',
  '      Tests 1 passed | 1 skipped (3)\r\n      Tests  1 passed | 2 skipped (3)\r\n',
])('a summary that a terminal shows again and again counts once: %j', (output) => {
  expect(skippedTestsIn(output, { isTerminal: true })).toBe(2);
});

const runOf = (line: string) =>
  testRunOf(walkCommand({ kind: 'line', line }, { scripts: () => null }).invocations);

it.each([
  ['npx vitest run -t adds', true],
  ['pytest -k adds', true],
  ['go test -v -run TestA ./...', true],
  ['cargo test adds', true],
  ['python3 -m unittest -k adds', true],
  ['node --test --test-name-pattern=adds', true],
  ['npx mocha --grep adds', true],
  ['cargo test -p core', false],
  ['pytest tests/test_a.py', false],
  ['npx mocha | grep -f words', false],
  ['pytest -k adds && pytest', false],
  ['npx react-scripts test --watchAll=false -t login', true],
  ['npx nx test shop --testNamePattern=login', true],
  ['npx nx run-many -t test', undefined],
])('whether `%s` picks tests by name is %s', (line, expected) => {
  expect(runOf(line)?.picksByName).toBe(expected);
});

it.each([
  ['npx vitest run --reporter=json', true],
  ['go test -json ./...', true],
  ['node --test --test-reporter tap', true],
  ['bundle exec rspec -f json', true],
  ['npx vitest run --reporter=verbose', false],
  ['npx jest --config jest.config.json', false],
  ['pytest -q json/test_a.py', false],
])("whether `%s` names a report's format is %s", (line, expected) => {
  expect(runOf(line)?.namesReportFormat).toBe(expected);
});

it.each(['npx eslint --format json .', 'cargo clippy', 'node build.js'])(
  '`%s` runs no tests',
  (line) => {
    expect(runOf(line)).toBeUndefined();
  },
);
