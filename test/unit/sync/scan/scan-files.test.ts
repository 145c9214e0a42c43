import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { probeIgnoresCase, timeUsOf } from '../../../../src/sync/scan/disk-facts.ts';
import type { Scan } from '../../../../src/sync/scan/scan-types.ts';
import { isBuildState, isMachineCode } from '../../../../src/sync/rules/machine-code.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { Bench, outOf, sourcesOf, topsOf, valueOf } from './bench.ts';

const temporary = temporaryFolders();
const NOTED = { hash: 'a'.repeat(64), timeUs: 1_000_000_123_456 };
const PLACED = { ...NOTED, isOwnContent: true };
const ELF = '\x7fELF\x02';
const NOBODY = 65_534;

afterEach(() => void vi.useRealTimers());

/** Sets the clock by which scans tell whether a change lies in the present tick of the disk. */
function setClock(made: Bench, path: string, laterMs: number): void {
  vi.useFakeTimers({ toFake: ['Date'], now: lstatSync(made.at(path)).ctimeMs + laterMs });
}

const pathsWith = ({ entries }: Scan, field: string): string[] =>
  [...entries].flatMap(([path, entry]) => (field in entry ? [path] : [])).toSorted();

test('what is unchanged stays the same object, and earlier scans stay as they were', async () => {
  const made = new Bench(temporary(), { a: '1', 'in/b': '2', 'node_modules/x': '' });
  const first = await made.scan();
  const second = await made.scan();
  for (const field of ['entries', 'excluded', 'treeRules'] as const)
    expect(second[field]).toBe(first[field]);
  made.write({ a: '22' });
  chmodSync(made.at('a'), 0o4750);
  const third = await made.scan();
  expect([first.entries.get('a'), third.entries.get('a')]).toMatchObject([
    { size: 1 },
    { size: 2, mode: 0o750, hash: null },
  ]);
  for (const path of ['in', 'in/b']) expect(third.entries.get(path)).toBe(first.entries.get(path));
  expect(third.excluded).toBe(first.excluded);
});

test('a note holds at once, in later scans and after a restart, until the file changes', async () => {
  const made = new Bench(temporary(), { '.gitignore': 'out/\n' }, []);
  symlinkSync('a', made.at('link'));
  const first = await made.scan();
  for (const path of ['link', '.gitignore'])
    expect(made.scanner.entryIfUnchanged(path, lstatSync(made.at(path)))).toBe(
      first.entries.get(path),
    );
  made.write({ 'out/a': '1' });
  utimesSync(made.at('out/a'), 1e6, 1e6);
  const stat = lstatSync(made.at('out/a'));
  expect(made.scanner.entryIfUnchanged('out/a', stat)).toBeNull();
  made.scanner.noteHash('out/a', PLACED, stat);
  const entry = { kind: 'file', size: 1, mode: stat.mode & 0o777, top: 'out', ...NOTED };
  expect(made.scanner.entryIfUnchanged('out/a', stat)).toEqual(entry);
  // Its time lies in the past, so it is not read again although it changed a moment ago.
  setClock(made, 'out/a', 3000);
  expect((await made.scan()).entries.get('out/a')).toEqual(entry);
  made.scanner.flush();
  expect((await made.fresh()).entries.get('out/a')).toEqual(entry);
  made.write({ 'out/other': '2' });
  utimesSync(made.at('out/other'), 1e6, 1e6);
  renameSync(made.at('out/other'), made.at('out/a'));
  expect(made.scanner.entryIfUnchanged('out/a', lstatSync(made.at('out/a')))).toBeNull();
  expect((await made.scan()).entries.get('out/a')).toMatchObject({ hash: null, timeUs: 1e12 });
});

test.each(['thorough', 'watched'] as const)(
  'a file read in the tick of its change is read once more (%s)',
  async (depth) => {
    const made = new Bench(temporary(), { a: '1' });
    const stat = lstatSync(made.at('a'));
    const entryAfter = async (laterMs: number) => {
      setClock(made, 'a', laterMs);
      return (await made.scan({}, depth)).entries.get('a');
    };
    await entryAfter(1);
    made.scanner.noteHash('a', PLACED, stat);
    expect(await entryAfter(2)).toMatchObject({ ...NOTED, hash: null });
    made.scanner.noteHash('a', PLACED, stat);
    expect(await entryAfter(3000)).toMatchObject({ ...NOTED, hash: null });
    made.scanner.noteHash('a', PLACED, stat);
    expect(await entryAfter(3001)).toMatchObject(NOTED);
    made.scanner.stopWatching();
  },
);

test('times are exact microseconds, rounded down', () => {
  const file = join(temporary(), 'a');
  writeFileSync(file, '');
  for (const nanos of [
    '123456999',
    '123457000',
    '123457001',
    '999998990',
    '000001000',
    '500000000',
  ]) {
    execFileSync('touch', ['-d', `2026-03-04T05:06:07.${nanos}Z`, file]);
    expect(timeUsOf(file, lstatSync(file))).toBe(
      Number(lstatSync(file, { bigint: true }).mtimeNs / 1000n),
    );
  }
  expect(timeUsOf(file, { mtimeMs: -5.5 })).toBe(0);
});

test('hard links name the first path as their twin, also in a watched scan', async () => {
  const made = new Bench(temporary(), { 'in/b': '1', other: '' });
  utimesSync(made.at('in/b'), 1e6, 1e6);
  setClock(made, 'in/b', 3000);
  await made.scan({}, 'watched');
  for (const path of ['a', 'c']) linkSync(made.at('in/b'), made.at(path));
  linkSync(made.at('other'), join(made.home, 'outside'));
  made.write({ a: '22' });
  const scan = await made.scan({}, 'watched');
  expect([pathsWith(scan, 'twin'), scan.entries.get('in/b')]).toMatchObject([
    ['c', 'in/b'],
    { twin: 'a', size: 2 },
  ]);
  rmSync(made.at('a'));
  const later = await made.scan({}, 'watched');
  expect([pathsWith(later, 'twin'), later.entries.get('in/b')]).toMatchObject([
    ['in/b'],
    { twin: 'c' },
  ]);
  made.scanner.stopWatching();
});

test('one file of each top shows that it is built, and another one when that goes', async () => {
  const made = new Bench(
    temporary(),
    { '.gitignore': '/[a-c]/\n*.o\n', source: ELF, 'x.o': ELF, 'y.o': 'text' },
    [],
  );
  made.write({
    'a/1': ELF,
    'a/2.txt': ELF,
    'b/in/CMakeCache.txt': '',
    'c/x.wasm': '\0asm',
    'c/x.tsbuildinfo': '{}',
  });
  const scan = await made.scan();
  const [one = '', ...others] = pathsWith(scan, 'isBuilt');
  expect([others, scan.facts.buildTree]).toEqual([
    ['b/in/CMakeCache.txt', 'x.o'],
    'b/in/CMakeCache.txt',
  ]);
  rmSync(made.at(one));
  made.write({ 'x.o': 'no code any more' });
  expect(pathsWith(await made.scan(), 'isBuilt')).toEqual([
    one === 'a/1' ? 'a/2.txt' : 'a/1',
    'b/in/CMakeCache.txt',
  ]);
});

test('machine code is known by its first bytes', () => {
  const pe = `MZ${'\0'.repeat(58)}\x40\0\0\0PE\0\0`;
  const code = [
    ELF,
    '\xcf\xfa\xed\xfe',
    '\xca\xfe\xba\xbe\0\0\0\x02',
    '!<arch>\n',
    pe,
    'BC\xc0\xde',
    'gpch+014',
    'CPCH\x01',
  ];
  const others = [
    '',
    '\xca\xfe\xba\xbe\0\0\0\x41',
    '\0asm\x01',
    `MZ${' text'.repeat(30)}`,
    'CPCH notes',
    '#!/bin/sh',
  ];
  expect([...code, ...others].filter(isMachineCode)).toEqual(code);
  expect(['a/.ninja_log', 'a/my.ninja_log', 'coredata.dat'].map(isBuildState)).toEqual([
    true,
    false,
    false,
  ]);
});

test('a root that is missing is refused, and another one has another identity', async () => {
  const made = new Bench(temporary(), { a: '' });
  const request = made.request();
  const first = await made.scan({}, 'watched');
  made.write({ b: '' });
  expect((await made.fresh()).identity).toBe(first.identity);
  renameSync(made.root, `${made.root}-old`);
  made.write({ c: '' });
  const second = await made.scan({}, 'watched');
  expect([second.identity === first.identity, sourcesOf(second)]).toEqual([false, ['c']]);
  made.write({ d: '' });
  expect(sourcesOf(await made.scan({}, 'watched'))).toEqual(['c', 'd']);
  rmSync(made.root, { recursive: true });
  expect(await made.scanner.scan(request, 'watched')).toMatchObject({
    error: { code: 'no_project' },
  });
});

test('whether a disk folds names is found in an empty folder too, and nothing is left there', () => {
  const empty = temporary();
  const filled = temporary();
  for (const name of ['a', 'A']) writeFileSync(join(filled, name), '');
  const folds = readdirSync(filled).length === 1;
  expect([probeIgnoresCase(empty), probeIgnoresCase(filled), readdirSync(empty)]).toEqual([
    folds,
    folds,
    [],
  ]);
});

/** Root may read everything, so it acts as another account meanwhile. */
async function withoutPrivileges(made: Bench, act: () => Promise<void>): Promise<void> {
  if (process.geteuid?.() !== 0) return act();
  execFileSync('chown', ['-R', String(NOBODY), join(made.home, '..')]);
  vi.spyOn(process, 'getuid').mockReturnValue(NOBODY);
  process.seteuid?.(NOBODY);
  try {
    await act();
  } finally {
    process.seteuid?.(0);
    vi.restoreAllMocks();
  }
}

test('what cannot be read is out or refused here, and read all the same there', async () => {
  const made = new Bench(temporary(), { '.gitignore': 'out/\n', 'src/a': '', 'out/kept': '' }, [
    '.',
  ]);
  made.write({ 'out/x': '', 'out/in/y': '', 'data/z': '' });
  mkdirSync(made.at('out/empty'));
  await withoutPrivileges(made, async () => {
    const whole = await made.scan({}, 'watched');
    const usual = lstatSync(made.at('src')).mode;
    for (const path of ['out/in', 'data']) chmodSync(made.at(path), 0);
    const scan = await made.scan({}, 'watched');
    expect([sourcesOf(scan), topsOf(scan)]).toEqual([['.gitignore', 'out/kept', 'src/a'], {}]);
    expect(outOf(scan)).toEqual({
      data: 'unreadable',
      'out/in': 'unreadable',
      'out/x': 'unreadable',
      'out/empty': 'unreadable',
    });
    expect(scan.facts.notices).toContain("data can't be read: what it holds is left out");
    expect(topsOf(await made.scan({ ship: { exclude: ['out/in'] } }))).toEqual({ 'out/x': 'out' });
    await made.scan({}, 'watched');
    const there = (await made.asThere(scan)).entries;
    expect([new Set(there.keys()), there.get('data')]).toEqual([
      new Set(whole.entries.keys()),
      { kind: 'folder', mode: 0 },
    ]);
    for (const path of ['out/in', 'data']) chmodSync(made.at(path), usual);
    expect((await made.scan({}, 'watched')).entries).toEqual(whole.entries);
    for (const [mode, path] of [
      [0, 'src'],
      [0o600, 'src/a'],
    ] as const) {
      chmodSync(made.at('src'), mode);
      const message = expect.stringContaining(
        `${path} cannot be read here (EACCES); nothing was sent.`,
      );
      expect(await made.scanner.scan(made.request(), 'watched')).toMatchObject({
        error: { code: 'unreadable_file', message },
      });
    }
    chmodSync(made.at('src'), usual);
    expect(valueOf(await made.scanner.scan(made.request(), 'watched')).entries).toEqual(
      whole.entries,
    );
    made.scanner.stopWatching();
  });
});
