import { expect, it } from 'vitest';
import {
  blameOf,
  haveSameEnding,
  type TryOutput,
} from '../../../../../src/jobs/rules/tries/alike-failures.ts';

const HERE = '/Users/ann/shop';
const THERE = '/srv/bob/.meshwork/trees/shop-1';
const here = (stdout: string, stderr = ''): TryOutput => ({
  stdout,
  stderr,
  paths: ['/Users/ann', HERE],
});
const there = (stdout: string, stderr = ''): TryOutput => ({
  stdout,
  stderr,
  paths: ['/srv/bob', THERE],
});
const PLAIN = { isFiltered: false };
const FILTERED = { isFiltered: true };

const errors = (count: number): string =>
  Array.from({ length: count }, (_, index) => `error ${count - index}\n`).join('');

it.each([
  ["eslint's path", `${HERE}/l.js`, `${THERE}/l.js`],
  ['an unknown home', '/Users/ann/.cargo/a.rs:1', '/home/carl/.cargo/a.rs:1'],
  ["root's home", 'file:///root/.nvm/a.js', 'file:///srv/bob/.nvm/a.js'],
  [
    'a temporary folder',
    "PosixPath('/private/var/folders/x/T/pytest-1/test_b0')",
    "PosixPath('/tmp/pytest-of-root/pytest-0/test_b0')",
  ],
  [
    'an address',
    'E  assert <object at 0x7fcd48e55610> == 3',
    'E  assert <object at 0x104a95610> == 3',
  ],
  ['a chosen port', 'GET http://127.0.0.1:41234/a', 'GET http://127.0.0.1:50001/a'],
  ["pytest's padding", '===== 1 failed in 2.06s =====', '=== 1 failed in 65.20s (0:01:05) ===='],
  [
    "vitest's colours",
    '\u001B[31m×\u001B[31m adds\u001B[32m 31\u001B[2mms\u001B[22m',
    '× adds 8ms',
  ],
  ["vitest's time", 'Start at  12:54:31', 'Start at  09:55:02'],
  ['the time of a log', '2027/01/03 23:59:59 no row', '2027/01/04 00:00:01 no row'],
  ["jest's duration", 'FAIL ./c.test.js (5.1 s)', 'FAIL ./c.test.js'],
  ["Go's duration", 'FAIL\tshop/b\t0.004s', 'FAIL\tshop/b\t0.131s'],
  ['a goroutine', 'goroutine 7 [running]:', 'goroutine 21 [running]:'],
  [
    "Rust's thread",
    "thread 'b' (32010) panicked at a.rs:2:16:",
    "thread 'b' (998) panicked at a.rs:2:16:",
  ],
  ["Node's process", '(node:4711) Warning: old', '(node:12) Warning: old'],
  [
    "Cargo's hash",
    'Running a.rs (deps/shop-34790ba73fdceaa0)',
    'Running a.rs (deps/shop-0f1e2d3c4b5a6978)',
  ],
  [
    "oxlint's threads",
    'Finished in 135ms on 2 files using 2 threads.',
    'Finished in 1.2s on 2 files using 16 threads.',
  ],
  ['the order of failed tests', 'b failed\nc failed', 'c failed\nb failed'],
  ['what precedes the last 20 lines', `one\n${errors(20)}`, `other\n${errors(20)}`],
])('two tries that differ only in %s end alike', (_, first, second) => {
  expect(haveSameEnding(here(first), there(second), PLAIN)).toBe(true);
});

it.each([
  '   Compiling shop v0.1.0 (/a/shop)',
  '    Blocking waiting for file lock on package cache',
  '    Finished `test` profile [unoptimized + debuginfo] target(s) in 8.76s',
  'test d ... ok',
  'ok  \tshop/a\t(cached)',
  '?   \tshop/c\t[no test files]',
  '=== RUN   TestA',
  '--- PASS: TestA (0.00s)',
  ' \u001B[32m✓\u001B[39m a.test.js (1 test) 34ms',
  '   Duration  7.66s (transform 186ms, setup 0ms)',
  'PASS ./b.test.js',
  'Time:        0.897 s, estimated 1 s',
  'tests/test_x.py .F                 [ 50%]',
])('the line %j makes no difference', (line) => {
  expect(haveSameEnding(here(`failed\n${line}\n`), there('failed\n'), PLAIN)).toBe(true);
});

it.each([
  ['a count', '=== 1 failed, 1 passed in 2.06s ===', '=== 1 failed, 2 passed in 2.06s ==='],
  ['a count of files', 'Finished in 1ms on 2 files', 'Finished in 1ms on 3 files'],
  ['a value', '  left: 0x1f', '  left: 0x20'],
  ['a place', 'l.ts(2,5): error TS2322', 'l.ts(3,5): error TS2322'],
  ['a file of the project', `${HERE}/a.js:10:11`, `${THERE}/b.js:10:11`],
  ['a folder named home', 'src/home/a.ts', 'src/home/b.ts'],
  ['the twentieth line from the end', `one\n${errors(19)}`, `other\n${errors(19)}`],
  ['a further line', errors(9), errors(10)],
  ['a failed test above the last 20 lines', errors(20), `--- FAIL: TestA (0.00s)\n${errors(20)}`],
])('two tries that differ in %s do not end alike', (_, first, second) => {
  expect(haveSameEnding(here(first), there(second), PLAIN)).toBe(false);
});

it('a difference in stderr is not hidden by a long stdout', () => {
  expect(haveSameEnding(here(errors(30), 'one'), there(errors(30), 'other'), PLAIN)).toBe(false);
});

it.each(['', '\n=====\n ✓ adds\n'])('two tries that print only %j do not end alike', (text) => {
  expect(haveSameEnding(here(text), there(text), PLAIN)).toBe(false);
});

it.each([
  { have: '7 lines', first: here(`✓ a\n\n${errors(7)}`), second: there(errors(7)), isAlike: false },
  {
    have: '8 lines in two streams',
    first: here(errors(5), errors(3)),
    second: there(errors(5), errors(3)),
    isAlike: true,
  },
  {
    have: 'tails that begin at different places',
    first: here(`${errors(8)}✓ a\n✓ b\n`),
    second: there(errors(10)),
    isAlike: true,
  },
  {
    have: 'only 7 lines in both tails',
    first: here(`${errors(7)}✓ a\n`),
    second: there(errors(8)),
    isAlike: false,
  },
  {
    have: 'a further line that no tail has cut',
    first: here(errors(9)),
    second: there(errors(10)),
    isAlike: false,
  },
  {
    have: 'a further failed test above the last 20 lines',
    first: here(errors(20)),
    second: there(`--- FAIL: TestA (0.00s)\n${errors(20)}`),
    isAlike: false,
  },
  {
    have: 'a stream that only one has filled',
    first: here(errors(9), '✓ a\n'),
    second: there(errors(9), 'no library\n'),
    isAlike: false,
  },
])('filtered tries that have $have end alike: $isAlike', ({ first, second, isAlike }) => {
  expect(haveSameEnding(first, second, FILTERED)).toBe(isAlike);
  expect(haveSameEnding(second, first, FILTERED)).toBe(isAlike);
});

it.each(['1', ' ', '1.', '1m', '[ ', '/tmp', 'test ', '-', '\u001B['])(
  'a long line of %j is compared',
  (piece) => {
    const text = `failed ${piece.repeat(65_536 / piece.length)} here`;
    expect(haveSameEnding(here(text), there(text), PLAIN)).toBe(true);
  },
);

it.each([
  {
    tool: 'pytest',
    text: 'tests/test_add.py:1: in <module>\n!!! Interrupted: 1 error during collection !!!',
    file: 'test_add.py',
  },
  {
    tool: 'Go',
    text: './add_test.go:5:6: undefined: Add\nFAIL\tapp [build failed]',
    file: 'add_test.go',
  },
  {
    tool: 'Cargo',
    text: ' --> tests/add.rs:3:5\nerror: could not compile `app` (test "add")',
    file: 'add.rs',
  },
  {
    tool: "Cargo's unit tests",
    text: "thread 'sum' panicked at src/lib.rs:3:5:\nerror: test failed, to rerun pass `--lib`",
    file: 'lib.rs',
  },
  {
    tool: 'mocha',
    text: 'Exception during run: /p/lib.js:3\nSyntaxError: Unexpected token',
    file: 'lib.js',
  },
  {
    tool: 'Gradle',
    text: "/p/App.java:3: error: ';' expected\n> Compilation failed; see the compiler error output",
    file: 'App.java',
  },
  {
    tool: 'pytest -x',
    text: 'FAILED test_add.py::test_add - assert 0\n!!! stopping after 1 failures !!!',
    file: 'test_add.py',
  },
  {
    tool: "pytest's conftest",
    text: "ImportError while loading conftest '/p/conftest.py'.\nconftest.py:1: in <module>",
    file: 'conftest.py',
  },
])('a run of $tool that ends before its last test blames $file', ({ text, file }) => {
  expect(blameOf(here(text))).toEqual({ files: [file], hasEndedEarly: true });
});

it('a failure does not blame the files of tests that have passed', () => {
  const text = 'test_add.py::test_add PASSED [ 50%]\nFAILED test_old.py::test_branch - assert 0';
  expect(blameOf(here(text))).toEqual({ files: ['test_old.py'], hasEndedEarly: false });
});

it.each([
  '../.venv/lib/python3.13/site-packages/_pytest/python.py:507: in importtestmodule',
  '/usr/lib/python3.13/importlib/__init__.py:88: in import_module',
  'at load (/p/node_modules/mocha/lib/mocha.js:414:36)',
])("a failure does not blame the tool's own frame %j", (frame) => {
  expect(blameOf(here(`${frame}\ntest_b.py:1: in <module>`)).files).toEqual(['test_b.py']);
});
