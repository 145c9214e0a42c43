import { expect, it } from 'vitest';
import {
  isPlainFailure,
  signsOfLackIn,
  signsOfTestedCode,
} from '../../../../../src/jobs/rules/tries/signs-of-lack.ts';

function failureCounts(output: string, outputOfPass = ''): boolean {
  const harmless = signsOfLackIn(outputOfPass).hashes;
  return isPlainFailure({ kind: 'exited', code: 1 }, signsOfLackIn(output), harmless);
}

const SIGNS = [
  { of: 'python', line: "ModuleNotFoundError: No module named 'numpy'" },
  {
    of: 'an older Python library',
    line: "ImportError: cannot import name 'Self' from 'attr' (/usr/lib/python3/dist-packages/attr/__init__.py)",
  },
  { of: 'python -m', line: '/usr/bin/python3: No module named pytest' },
  { of: 'pytest without a plugin', line: "E       fixture 'mocker' not found" },
  {
    of: 'pytest without a plugin',
    line: 'pytest: error: unrecognized arguments: -n\n  inifile: None',
  },
  { of: 'pytest', line: "E   ModuleNotFoundError: No module named 'yaml'\u001B[0m" },
  { of: "node's require", line: "Error: Cannot find module 'left-pad'" },
  { of: "node's require", line: "Error: Cannot find module '@scope/pkg/sub'" },
  { of: "node's require", line: "Error: Cannot find module 'lodash.merge'" },
  {
    of: "node's import",
    line: "Error [ERR_MODULE_NOT_FOUND]: Cannot find package '@scope/pkg' imported from /p/a.mjs",
  },
  {
    of: 'vitest',
    line: "\u001B[1mError\u001B[22m: Cannot find package 'left-pad' imported from /p/a.test.mjs",
  },
  {
    of: 'vitest 2',
    line: 'Error: Failed to load url left-pad (resolved id: left-pad) in /p/a.test.mjs. Does the file exist?',
  },
  {
    of: 'vitest with jsdom',
    line: 'Error: Failed to resolve import "left-pad" from "a.test.mjs". Does the file exist?',
  },
  { of: 'jest', line: "    Cannot find module 'left-pad' from 'a.test.js'" },
  {
    of: 'ld.so',
    line: './app: error while loading shared libraries: libf.so: cannot open shared object file: No such file or directory',
  },
  {
    of: 'ld.so in German',
    line: 'OSError: libf.so: cannot open shared object file: Datei oder Verzeichnis nicht gefunden',
  },
  { of: 'dyld', line: 'dyld[4711]: Library not loaded: @rpath/libf.dylib' },
  {
    of: "dyld's dlopen",
    line: "OSError: dlopen(libf.dylib, 0x0006): tried: 'libf.dylib' (no such file), '/usr/lib/libf.dylib' (no such file, not in dyld cache)",
  },
];

/** How tests fail that were written before their code. */
const NO_SIGNS = [
  "E   ModuleNotFoundError: No module named 'shop.cart'",
  '/usr/bin/python3: No module named shop.cart',
  "ImportError: cannot import name 'total' from 'shop' (/home/ada/app/shop/__init__.py)",
  "E   ImportError: cannot import name 'total' from 'shop' (/p/shop/__init__.py)",
  "SKIPPED [1] tests/test_a.py:4: could not import 'pandas': No module named 'pandas'\nFAILED tests/test_a.py::test_sum - assert 3 == 5",
  'pytest: error: unrecognized arguments: --jobs',
  "Error: Cannot find module './sum'",
  "Error [ERR_MODULE_NOT_FOUND]: Cannot find module '/p/sum.js' imported from /p/a.mjs",
  "Error [ERR_MODULE_NOT_FOUND]: Cannot find package '@/sum' imported from /p/a.mjs",
  "Error [ERR_MODULE_NOT_FOUND]: Cannot find package '~' imported from /p/a.mjs",
  "Error: Cannot find module '#sum' imported from /p/a.test.mjs",
  "Error: Cannot find package '$lib/sum' imported from /p/a.test.mjs",
  "    Cannot find module '../sum' from 'a.test.js'",
  'Error: Failed to load url ./sum (resolved id: ./sum) in /p/a.test.mjs. Does the file exist?',
  'Error: Failed to resolve import "@/sum" from "a.test.mjs". Does the file exist?',
];

it.each(SIGNS)('a failure does not count if $of prints: $line', ({ line }) => {
  expect(failureCounts(`${line}\n`)).toBe(false);
});

it.each(NO_SIGNS)('a failure counts if it prints: %s', (line) => {
  expect(failureCounts(`${line}\n`)).toBe(true);
});

it.each(['a.py:5: UserWarning:', 'WARNING  root:a.py:6', 'DEBUG:shop:'])(
  'a missing module behind %j is no sign',
  (start) => {
    expect(failureCounts(`${start} slow: No module named 'ujson'\n`)).toBe(true);
  },
);

it('a warning of a missing library is no sign', () => {
  const warning = "io.py:13: UserWarning: 'libjpeg.so.8: cannot open shared object file'\n";
  expect(failureCounts(warning)).toBe(true);
});

it.each([
  "E       fixture 'client' not found",
  "ImportError: cannot import name 'total' from 'shop' (/p/.tox/lib/site-packages/shop/__init__.py)",
])('a test may be waiting for code of its own project if it prints: %s', (line) => {
  expect(signsOfLackIn(`${line}\n`).areOnlyOfModules).toBe(true);
});

const CUT_SUMMARY = 'FAILED tests/test_signer.py::test_signs_with_salt - ModuleNotFoundErr...\n';

it("a failure does not count if only pytest's shortened summary tells of a missing module", () => {
  expect(failureCounts(CUT_SUMMARY)).toBe(false);
});

it('such a summary is no sign if the output names the module, and that is one of a package', () => {
  expect(failureCounts(`E   No module named 'shop.cart'\n${CUT_SUMMARY}`)).toBe(true);
});

it.each([
  {
    pass: '14:47:10 connect ECONNREFUSED 127.0.0.1:40123',
    now: '9:02:11 connect ECONNREFUSED 127.0.0.1:51004',
  },
  {
    pass: "ENOENT: open '/tmp/run-Xa3k/cache.json'",
    now: "ENOENT: open '/tmp/run-pQ9z/cache.json'",
  },
  { pass: '  ✓ survives ENOENT', now: '  ✓ survives ENOENT (3 ms)' },
])('a sign that a pass has printed too does not count: $now', ({ pass, now }) => {
  expect(failureCounts(`${now}\n`, `${pass}\n`)).toBe(true);
});

it.each([
  { pass: "ENOENT: open '/home/ada/cache.json'", now: "ENOENT: open '/home/ada/data.csv'" },
  { pass: "ENOENT: open '/tmp/a/data1.csv'", now: "ENOENT: open '/tmp/a/data2.csv'" },
  { pass: "ENOENT: open 'test-images/a.png'", now: "ENOENT: open 'test-videos/a.png'" },
  { pass: 'connect ECONNREFUSED 127.0.0.1:6379', now: 'connect ECONNREFUSED 127.0.0.1:5432' },
])('a sign counts although a pass has printed one of its kind: $now', ({ pass, now }) => {
  expect(failureCounts(`${pass}\n${now}\n`, `${pass}\n`)).toBe(false);
});

/** Whether the same failure counts on its node, once a second try in /Users/ada/shop has printed this. */
function countsNextTime(there: string, here = there): boolean {
  const signs = signsOfLackIn(`${there}\n`);
  const harmless = signsOfTestedCode(signs, signsOfLackIn(`${here}\n`), '/Users/ada/shop');
  return isPlainFailure({ kind: 'exited', code: 1 }, signs, harmless);
}

const pythonMisses = (path: string): string =>
  `E   FileNotFoundError: [Errno 2] No such file or directory: '${path}'`;

it.each([
  { there: pythonMisses('out/a.csv') },
  { there: pythonMisses('report.csv') },
  {
    there: pythonMisses('/Users/bob/meshwork-projects/shop-1a/out/a.csv'),
    here: pythonMisses('/Users/ada/shop/out/a.csv'),
  },
  {
    there: pythonMisses('/tmp/pytest-of-bob/pytest-3/test_a0/a.csv'),
    here: pythonMisses('/private/var/folders/x1/T/pytest-of-ada/pytest-9/test_a0/a.csv'),
  },
  { there: "Error: ENOENT: no such file or directory, open 'out/a.json'\n    code: 'ENOENT'," },
  { there: "Serialized Error: { errno: -2, code: 'ENOENT', syscall: 'open', path: 'out/a.json' }" },
  { there: '    a_test.go:9: open testdata/a.json: no such file or directory' },
])('a sign of the code under test does not count again: $there', ({ there, here }) => {
  expect(countsNextTime(there, here)).toBe(true);
});

const nodeMisses = (path: string): string =>
  `Error: ENOENT: no such file or directory, open '${path}'`;
const PYTHON_NAMES = ['d26lw77p', 'qimnuaze', '7oho_jmn'];
const NODE_NAMES = ['S3rTqF', 'x81kPa', 'Mq0Zbb'];

it.each([
  { sign: pythonMisses('/tmp/tmp*/a.csv'), names: PYTHON_NAMES },
  { sign: pythonMisses('/tmp/tmp*'), names: PYTHON_NAMES },
  { sign: pythonMisses('/scratch/tmp*/out/a.csv'), names: PYTHON_NAMES },
  { sign: pythonMisses('./tmp*/a.csv'), names: PYTHON_NAMES },
  {
    sign: `${pythonMisses('/tmp/shop*/a.csv')}\nFAILED a.py::t - No such file or directory: '/tmp/shop*...`,
    names: PYTHON_NAMES,
  },
  { sign: nodeMisses('test-*/a.json'), names: NODE_NAMES },
  { sign: nodeMisses('/Users/ada/shop/test/.out-*/a.json'), names: NODE_NAMES },
  { sign: nodeMisses('/run/user/1000/shop-*/a.json'), names: NODE_NAMES },
])('a sign of both tries is known under a third temporary name: $sign', ({ sign, names }) => {
  const signsOfRun = (at: number) => signsOfLackIn(`${sign.replaceAll('*', names[at] ?? '')}\n`);
  const harmless = signsOfTestedCode(signsOfRun(0), signsOfRun(1), '/Users/ada/shop');
  expect(isPlainFailure({ kind: 'exited', code: 1 }, signsOfRun(2), harmless)).toBe(true);
});

it.each([
  { there: pythonMisses('/Users/ada/.cache/model-a1b2c3d4/weights.bin') },
  { there: pythonMisses('ffmpeg') },
  { there: pythonMisses('python3.12') },
  { there: pythonMisses('/Users/ada/data.csv') },
  { there: pythonMisses('../data/a.csv') },
  { there: pythonMisses('out/a.csv'), here: pythonMisses('out/b.csv') },
  { there: `${pythonMisses('out/a.csv')}\nError: spawn ffmpeg ENOENT` },
  { there: `FAILED tests/test_a.py::test_a - ${pythonMisses('ffmpeg')}` },
  { there: 'Error: connect ENOENT /tmp/.s.PGSQL.5432' },
  { there: 'dial unix /tmp/mysql.sock: connect: no such file or directory' },
])('a sign counts again although the second try has failed too: $there', ({ there, here }) => {
  expect(countsNextTime(there, here)).toBe(false);
});

it.each([
  { output: "KeyError: 'MAPS_KEY'\n", signs: 1 },
  { output: 'OTHER_MAPS_KEY is not set\n', signs: 0 },
])('with MAPS_KEY withheld, $output has $signs signs of lack', ({ output, signs }) => {
  expect(signsOfLackIn(output, ['MAPS_KEY']).hashes).toHaveLength(signs);
});
