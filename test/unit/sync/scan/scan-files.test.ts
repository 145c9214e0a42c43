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
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { probeIgnoresCase, timeUsOf } from '../../../../src/sync/scan/disk-facts.ts';
import type { Scan } from '../../../../src/sync/scan/scan-types.ts';
import { isBuildState, isMachineCode } from '../../../../src/sync/rules/machine-code.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { Bench, outOf, sourcesOf, topsOf } from './bench.ts';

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

const smallProject = (): Bench =>
  new Bench(temporary(), { a: '1', 'in/b': '2', 'node_modules/x': '' });

/** Scans a project before and after its file `a` gets another size and mode. */
async function scansAroundChange(): Promise<{ before: Scan; after: Scan }> {
  const made = smallProject();
  const before = await made.scan();
  made.write({ a: '22' });
  chmodSync(made.at('a'), 0o4750);
  return { before, after: await made.scan() };
}

test('a scan that finds no change gives the same objects as the one before', async () => {
  const made = smallProject();
  const first = await made.scan();
  const second = await made.scan();
  for (const field of ['entries', 'excluded', 'treeRules'] as const)
    expect(second[field], field).toBe(first[field]);
});

test('a change shows in the next scan, but not in an earlier one', async () => {
  const { before, after } = await scansAroundChange();
  expect(before.entries.get('a')).toMatchObject({ size: 1 });
  expect(after.entries.get('a')).toMatchObject({ size: 2, mode: 0o750, hash: null });
});

test('a scan that finds a change keeps the objects of all that is unchanged', async () => {
  const { before, after } = await scansAroundChange();
  for (const path of ['in', 'in/b']) expect(after.entries.get(path)).toBe(before.entries.get(path));
  expect(after.excluded).toBe(before.excluded);
});

test('the entry of a file or link that is unchanged since its scan is known without another', async () => {
  const made = new Bench(temporary(), { '.gitignore': 'out/\n' }, []);
  symlinkSync('a', made.at('link'));
  const { entries } = await made.scan();
  for (const path of ['link', '.gitignore'])
    expect(made.scanner.entryIfUnchanged(path, lstatSync(made.at(path)))).toBe(entries.get(path));
});

test('a noted hash holds at once, in later scans and after a restart, until the file changes', async () => {
  const made = new Bench(temporary(), { '.gitignore': 'out/\n' }, []);
  await made.scan();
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

test.each(['123456999', '123457000', '123457001', '999998990', '000001000', '500000000'])(
  'the time of a file with %s nanoseconds is rounded down to an exact microsecond',
  (nanos) => {
    const file = join(temporary(), 'a');
    execFileSync('touch', ['-d', `2026-03-04T05:06:07.${nanos}Z`, file]);
    const exactUs = Number(lstatSync(file, { bigint: true }).mtimeNs / 1000n);
    expect(timeUsOf(file, lstatSync(file))).toBe(exactUs);
  },
);

test('the time of a file from before 1970 counts as 0', () => {
  const file = join(temporary(), 'a');
  writeFileSync(file, '');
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
  expect(pathsWith(scan, 'twin')).toEqual(['c', 'in/b']);
  expect(scan.entries.get('in/b')).toMatchObject({ twin: 'a', size: 2 });
  rmSync(made.at('a'));
  const later = await made.scan({}, 'watched');
  expect(pathsWith(later, 'twin')).toEqual(['in/b']);
  expect(later.entries.get('in/b')).toMatchObject({ twin: 'c' });
  made.scanner.stopWatching();
});

test('one file of each ignored root shows that it is built, for as long as it has such a file', async () => {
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
  expect(others).toEqual(['b/in/CMakeCache.txt', 'x.o']);
  expect(scan.facts.buildTree).toBe('b/in/CMakeCache.txt');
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
});

test.each([
  { path: 'a/.ninja_log', isState: true },
  { path: 'a/my.ninja_log', isState: false },
  { path: 'coredata.dat', isState: false },
])('$path is the state of a build tool: $isState', ({ path, isState }) => {
  expect(isBuildState(path)).toBe(isState);
});

test('a root keeps its identity when files are added, also for a new scanner', async () => {
  const made = new Bench(temporary(), { a: '' });
  const first = await made.scan({}, 'watched');
  made.write({ b: '' });
  expect((await made.fresh()).identity).toBe(first.identity);
  made.scanner.stopWatching();
});

test('another folder in the place of the root is scanned and watched as a new one', async () => {
  const made = new Bench(temporary(), { a: '' });
  const first = await made.scan({}, 'watched');
  renameSync(made.root, `${made.root}-old`);
  made.write({ c: '' });

  const second = await made.scan({}, 'watched');
  expect(second.identity).not.toBe(first.identity);
  expect(sourcesOf(second)).toEqual(['c']);

  made.write({ d: '' });
  expect(sourcesOf(await made.scan({}, 'watched'))).toEqual(['c', 'd']);
  made.scanner.stopWatching();
});

test('the scan of a root that has gone missing is refused', async () => {
  const made = new Bench(temporary(), { a: '' });
  const request = made.request();
  await made.scan({}, 'watched');
  rmSync(made.root, { recursive: true });
  expect(await made.scanner.scan(request, 'watched')).toMatchObject({
    error: { code: 'no_project' },
  });
});

test('whether a disk folds names is found without a trace, even in an empty folder', () => {
  const empty = temporary();
  const filled = temporary();
  for (const name of ['a', 'A']) writeFileSync(join(filled, name), '');
  const folds = readdirSync(filled).length === 1;
  expect(probeIgnoresCase(empty)).toBe(folds);
  expect(probeIgnoresCase(filled)).toBe(folds);
  expect(readdirSync(empty)).toEqual([]);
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

/** A repository that tracks `src/a` and `out/kept`, and ignores the rest of `out`. */
function projectToLock(): Bench {
  const tracked = { '.gitignore': 'out/\n', 'src/a': '', 'out/kept': '' };
  const made = new Bench(temporary(), tracked, ['.']);
  made.write({ 'out/x': '', 'out/in/y': '', 'data/z': '' });
  mkdirSync(made.at('out/empty'));
  onTestFinished(() => made.scanner.stopWatching());
  return made;
}

/** @returns what gives the folders their modes back */
function lock(made: Bench, folders: readonly string[], mode = 0): () => void {
  const usual = lstatSync(made.at('src')).mode;
  for (const folder of folders) chmodSync(made.at(folder), mode);
  return () => {
    for (const folder of folders) chmodSync(made.at(folder), usual);
  };
}

test('a folder without tracked files is left out here while it cannot be read, with all of its ignored root', async () => {
  const made = projectToLock();
  await withoutPrivileges(made, async () => {
    const whole = await made.scan({}, 'watched');
    const unlock = lock(made, ['out/in', 'data']);

    const scan = await made.scan({}, 'watched');
    expect(sourcesOf(scan)).toEqual(['.gitignore', 'out/kept', 'src/a']);
    expect(topsOf(scan)).toEqual({});
    expect(outOf(scan)).toEqual({
      data: 'unreadable',
      'out/in': 'unreadable',
      'out/x': 'unreadable',
      'out/empty': 'unreadable',
    });
    expect(scan.facts.notices).toContain("data can't be read: what it holds is left out");

    unlock();
    expect(new Map((await made.scan({}, 'watched')).entries)).toEqual(new Map(whole.entries));
  });
});

test('an ignored root is scanned once its unreadable folder is excluded', async () => {
  const made = projectToLock();
  await withoutPrivileges(made, async () => {
    const unlock = lock(made, ['out/in', 'data']);
    await made.scan({}, 'watched');
    expect(topsOf(await made.scan({ ship: { exclude: ['out/in'] } }))).toEqual({ 'out/x': 'out' });
    unlock();
  });
});

test('the scan of a tree reads locked folders all the same', async () => {
  const made = projectToLock();
  await withoutPrivileges(made, async () => {
    const whole = await made.scan({}, 'watched');
    const unlock = lock(made, ['out/in', 'data']);
    const there = await made.asThere(await made.scan({}, 'watched'));
    unlock();
    expect(new Set(there.entries.keys())).toEqual(new Set(whole.entries.keys()));
    expect(there.entries.get('data')).toEqual({ kind: 'folder', mode: 0 });
  });
});

test.each([
  { mode: 0, unreadable: 'src' },
  { mode: 0o600, unreadable: 'src/a' },
])(
  'a scan here is refused for as long as the tracked $unreadable cannot be read',
  async ({ mode, unreadable }) => {
    const made = projectToLock();
    await withoutPrivileges(made, async () => {
      const whole = await made.scan({}, 'watched');
      const unlock = lock(made, ['src'], mode);

      const message = expect.stringContaining(
        `${unreadable} cannot be read here (EACCES); nothing was sent.`,
      );
      expect(await made.scanner.scan(made.request(), 'watched')).toMatchObject({
        error: { code: 'unreadable_file', message },
      });

      unlock();
      expect((await made.scan({}, 'watched')).entries).toEqual(whole.entries);
    });
  },
);
