// Complete scans that pass over unchanged folders. The file watcher reports nothing here.
import * as fc from 'fast-check';
import { EventEmitter } from 'node:events';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { ifThere, NO_ACCESS } from '../../../../src/platform/files/if-there.ts';
import { system } from '../../../../src/platform/system/this-system.ts';
import { syncThreadPosition } from '../../../../src/platform/thread-position.ts';
import { FolderWatch } from '../../../../src/sync/scan/folder-watch.ts';
import { PathClassifier } from '../../../../src/sync/scan/path-classifier.ts';
import type { Scan } from '../../../../src/sync/scan/scan-types.ts';
import { scannerThere } from '../../../../src/sync/scan/scanners.ts';
import { diskClockMovedOn } from '../../../fixtures/disk-clock.ts';
import { sized, thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { Bench, sourcesOf, valueOf } from './bench.ts';

/** For some paths, what becomes of the answer of `lstat`. */
const onLstat = vi.hoisted(() => new Map<string, (stat: fs.Stats) => fs.Stats>());
vi.mock('node:fs', async (original) => {
  const real = await original<typeof fs>();
  return {
    ...real,
    watch: vi.fn<() => object>(() => Object.assign(new EventEmitter(), { close: () => undefined })),
    lstatSync(path: string, options: undefined) {
      const stat = real.lstatSync(path, options);
      return onLstat.get(String(path))?.(stat) ?? stat;
    },
  };
});

const FILE = 'a/b/x.c';
const DEPENDENCY = 'app/node_modules/a/x.c';
const FILES = [FILE, DEPENDENCY, 'a/x.c', 'a/a/y.o', 'b/a/x.c', 'b/out/a/y.o', 'b/deps/a/x.c'];

const temporary = temporaryFolders();
beforeEach(() => {
  // As on macOS, a scan for a command then checks the dependencies, too.
  Object.assign(system, { watchesRecursively: true });
  // Scans check a file that has just changed in any case, so the clock is an hour ahead of the disk's.
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 3_600_000 });
});
afterEach(() => {
  onLstat.clear();
  vi.useRealTimers();
  vi.restoreAllMocks();
});

function project(more: Record<string, string> = {}, isGit = true): Bench {
  const files = Object.fromEntries(FILES.map((path) => [path, '']));
  const made = new Bench(
    temporary(),
    { '.gitignore': 'out/\nnode_modules\n', ...files, ...more },
    isGit ? [] : null,
  );
  onTestFinished(() => made.scanner.stopWatching());
  return made;
}

async function scannedProject(more?: Record<string, string>): Promise<Bench> {
  const made = project(more);
  await made.scan({}, 'watched');
  return made;
}

async function foldersVisitedByScan(made: Bench): Promise<string[]> {
  const enter = vi.spyOn(PathClassifier.prototype, 'enter');
  await made.scan();
  return enter.mock.calls.map(([, path]) => path);
}

function freezeStamp(path: string): void {
  const stat = fs.lstatSync(path);
  onLstat.set(path, () => stat);
}

test('a complete scan visits the folders above a change, and not those beside it', async () => {
  const made = await scannedProject();
  made.write({ [FILE]: 'changed' });
  const visited = await foldersVisitedByScan(made);
  expect(visited.filter((path) => path.startsWith('a'))).toEqual(['a', 'a/b']);
});

test('a file beside a changed folder is checked once, and would be named if that hung', async () => {
  const made = await scannedProject();
  const named: string[] = [];
  syncThreadPosition.renew();
  onLstat.set(made.at('a/a/y.o'), (stat) => {
    named.push(...syncThreadPosition.blockedFor(0));
    return stat;
  });
  made.write({ [FILE]: 'changed' });
  await made.scan();
  expect(named).toEqual([made.at('a/a/y.o')]);
});

test.each(['.gitignore', '.meshworkignore'])(
  'a %s counts that changes without a new stamp',
  async (name) => {
    const made = await scannedProject({ [`a/b/${name}`]: 'z.c' });
    freezeStamp(made.at(`a/b/${name}`));
    made.write({ [`a/b/${name}`]: 'x.c' });
    expect(sourcesOf(await made.scan())).not.toContain(FILE);
  },
);

test('a name is found that came in the same clock tick as the last scan', async () => {
  const made = project();
  const now = new Date();
  fs.utimesSync(made.at('a/b'), now, now);
  freezeStamp(made.at('a/b'));
  await made.scan({}, 'watched');
  made.write({ 'a/b/new.c': '' });
  expect(sourcesOf(await made.scan())).toContain('a/b/new.c');
});

test.each(['a/b', FILE])(
  'the stamp of %s spares no visit once it is on another device',
  async (path) => {
    const made = await scannedProject();
    onLstat.set(made.at(path), (stat) => Object.assign(stat, { dev: stat.dev + 1 }));
    expect(await foldersVisitedByScan(made)).toContain('a/b');
  },
);

test('a source that can no longer be checked refuses the scan', async () => {
  const made = await scannedProject();
  onLstat.set(made.at(FILE), () => {
    throw Object.assign(new Error('denied'), { code: 'EACCES', errno: -13, syscall: 'lstat' });
  });
  await expect(made.scan()).rejects.toThrow(`${FILE} cannot be read here (EACCES)`);
});

test('unchanged folders get their watches when watching begins anew', async () => {
  Object.assign(system, { watchesRecursively: false });
  const made = await scannedProject();
  made.scanner.stopWatching();
  vi.mocked(fs.watch).mockClear();
  await made.scan({}, 'watched');
  expect(vi.mocked(fs.watch).mock.calls.map(([path]) => String(path))).toContain(made.at('a/b'));
});

test('dependencies that are left to the watcher are not compared', async () => {
  // The recursive watches of other tests have left a pause behind.
  vi.spyOn(FolderWatch.prototype, 'mayHavePaused', 'get').mockReturnValue(false);
  Object.assign(system, { watchesRecursively: false });
  const made = await scannedProject();
  const check = vi.fn<(stat: fs.Stats) => fs.Stats>((stat) => stat);
  onLstat.set(made.at(DEPENDENCY), check);
  await made.scan();
  expect(check).not.toHaveBeenCalled();
});

const FOLDERS = [...FILES.map((path) => dirname(path)), 'b', 'b/out', 'b/deps', 'a/b/.cache'];
const NAMES = [
  'a',
  'x.c',
  '.env',
  '.npmrc',
  'mix.lock',
  'pyvenv.cfg',
  '.gitignore',
  '.meshworkignore',
];
const anyPath = fc.oneof(
  fc.constantFrom(...FILES, ...FOLDERS),
  fc.tuple(fc.constantFrom(...FOLDERS), fc.constantFrom(...NAMES)).map((names) => join(...names)),
);

interface Operands {
  readonly path: string;
  readonly other: string;
  readonly text: string;
}

const ACTS: Record<string, (made: Bench, operands: Operands) => unknown> = {
  write: (made, { path, text }) => made.write({ [path]: text }),
  append: (made, { path, text }) => fs.appendFileSync(made.at(path), `\n${text}`),
  move: (made, { path, other }) => fs.renameSync(made.at(path), made.at(other)),
  link: (made, { path, other }) => fs.linkSync(made.at(path), made.at(other)),
  symlink: (made, { path }) => fs.symlinkSync('missing', made.at(path)),
  remove: (made, { path }) => fs.rmSync(made.at(path), { recursive: true }),
  mkdir: (made, { path }) => fs.mkdirSync(made.at(path), { recursive: true }),
  chmod: (made, { path }) => fs.chmodSync(made.at(path), 0o750),
  age: (made, { path }) => fs.utimesSync(made.at(path), 1e9, 1e9),
  init: (made, { path }) =>
    fs.lstatSync(made.at(path)).isDirectory() && made.git('init', '-q', path),
};
const anyStep = fc.record({
  act: fc.constantFrom('write', 'write', ...Object.keys(ACTS)),
  path: anyPath,
  other: anyPath,
  text: fc.constantFrom('', '*', '*.o', '*.c', 'a/', '!x.c', '_authToken=abc'),
});

/** A first scan can't know how a file was last written, and may mark another one as built. */
function comparable({ entries, excluded, repositories, foldersWithGit }: Scan): object {
  const plain = [...entries].map(([path, entry]) => [
    path,
    { ...entry, isRewritten: null, isBuilt: null },
  ]);
  return {
    entries: Object.fromEntries(plain),
    excluded: Object.fromEntries(excluded),
    repositories,
    foldersWithGit,
  };
}

test.runIf(thorough)(
  'after any unreported changes, a complete scan finds what a first scan finds',
  async () => {
    const anyRounds = fc.array(fc.array(anyStep, { maxLength: 3 }), {
      minLength: 8,
      maxLength: 16,
    });
    const property = fc.property(fc.boolean(), anyRounds, async (isGit, rounds) => {
      const made = project({}, isGit);
      const there = scannerThere({ root: made.root, hashFile: join(made.home, 'there') });
      onTestFinished(() => there.stopWatching());

      for (const steps of rounds) {
        for (const step of steps)
          ifThere(
            () => ACTS[step.act]?.(made, step),
            [...NO_ACCESS, 'EEXIST', 'ENOTEMPTY', 'EINVAL'],
          );
        await diskClockMovedOn(made.home);

        const fresh = await made.fresh();
        expect(comparable(await made.scan({}, 'watched'))).toEqual(comparable(fresh));
        const rules = {
          rules: fresh.treeRules,
          outputs: [],
          prepared: [],
          installed: ['deps'],
          filesMax: 1000,
        };
        const freshThere = await made.asThere(fresh, rules);
        expect(comparable(valueOf(await there.scan(rules, 'watched')))).toEqual(
          comparable(freshThere),
        );
      }
    });
    await fc.assert(property, { numRuns: sized(200, 15) });
  },
);
