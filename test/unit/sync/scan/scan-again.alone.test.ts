import * as fc from 'fast-check';
import { execSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  linkSync,
  lstatSync,
  mkdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { TICK_MS } from '../../../../src/platform/files/disk-clock.ts';
import { FolderWatch, REPORTS_MAX } from '../../../../src/sync/scan/folder-watch.ts';
import type { Scan, ScanHere } from '../../../../src/sync/scan/scan-types.ts';
import { scannerThere } from '../../../../src/sync/scan/scanners.ts';
import { ifThere, NO_ACCESS } from '../../../../src/platform/files/if-there.ts';
import { system } from '../../../../src/platform/system/this-system.ts';
import { folderOf, isWithin } from '../../../../src/protocol/sync/tree-path.ts';
import { sized, thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { type Asked, Bench, namesBelow, sourcesOf, valueOf } from './bench.ts';

const temporary = temporaryFolders();
afterEach(() => void vi.useRealTimers());

const folder = fc.array(fc.constantFrom('a', 'a', 'b', 'out', 'node_modules', 'deps', '.cache'), {
  maxLength: 2,
});
const leaf = fc.constantFrom(
  'a',
  'x.c',
  'y.o',
  '.env',
  '.npmrc',
  'mix.lock',
  'pyvenv.cfg',
  'CMakeCache.txt',
);
const path = fc.tuple(folder, leaf).map(([names, name]) => join(...names, name));
const any = fc.oneof(
  path,
  folder.map((names) => join(...names)).filter((one) => one !== '.'),
);
const rule = fc.constantFrom(
  '*.o',
  'out/',
  '/a',
  'b/',
  '*',
  '!x.c',
  'node_modules',
  'deps',
  '.cache',
);
const ruleFile = fc
  .tuple(folder, fc.constantFrom('.gitignore', '.gitignore', '.meshworkignore'))
  .map(([names, name]) => join(...names, name));
const text = fc.constantFrom('', 'one', 'two', '\x7fELF', '_authToken=abc');
const step = fc.oneof(
  { weight: 4, arbitrary: fc.tuple(fc.constantFrom('write', 'append'), path, text) },
  {
    weight: 2,
    arbitrary: fc.tuple(
      fc.constant('write'),
      ruleFile,
      fc.array(rule, { maxLength: 3 }).map((lines) => lines.join('\n')),
    ),
  },
  { weight: 3, arbitrary: fc.tuple(fc.constantFrom('move', 'link', 'symlink'), any, any) },
  {
    weight: 4,
    arbitrary: fc.tuple(
      fc.constantFrom('remove', 'renew', 'chmod', 'age', 'track', 'init', 'uninit'),
      any,
      text,
    ),
  },
  { weight: 1, arbitrary: fc.tuple(fc.constantFrom('include', 'exclude', 'send'), any, text) },
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

/** @returns the options of the next look */
function take(made: Bench, [kind, one, other]: Step, asked: Asked): Asked {
  if (kind === 'include' || kind === 'exclude') return { ...asked, ship: { [kind]: [one] } };
  if (kind === 'send') return { ...asked, secrets: { [one]: 'send', [`${one}/`]: 'send' } };
  const at = made.at(one);
  const acts: Record<typeof kind, () => unknown> = {
    write: () => made.write({ [one]: other }),
    append: () => appendFileSync(at, other),
    move: () => renameSync(at, made.at(other)),
    link: () => lstatSync(at).isFile() && linkSync(at, made.at(other)),
    symlink: () => symlinkSync(`missing-${other}`, at),
    remove: () => rmSync(at, { recursive: true }),
    renew: () => [rmSync(at, { recursive: true, force: true }), mkdirSync(at, { recursive: true })],
    chmod: () => chmodSync(at, 0o750),
    age: () => utimesSync(at, 1e9, 1e9),
    track: () =>
      made.git(
        'update-index',
        '--add',
        '--replace',
        '--cacheinfo',
        `100644,${'1'.repeat(40)},${one}`,
      ),
    init: () => lstatSync(dirname(at)).isDirectory() && made.git('init', '-q', dirname(at)),
    uninit: () =>
      dirname(at) !== made.root && rmSync(join(dirname(at), '.git'), { recursive: true }),
  };
  const isPossible = kind !== 'track' || ifThere(() => lstatSync(made.at('.git'))) !== null;
  if (isPossible) ifThere(acts[kind], [...NO_ACCESS, 'EEXIST', 'ENOTEMPTY', 'EINVAL']);
  return asked;
}

/**
 * Which file of a top is marked as built may differ, and a first look can't know how a file was
 * last written.
 */
function comparable({
  entries,
  excluded,
  repositories,
  facts,
  treeRules,
  secrets,
}: Scan & Partial<ScanHere>): object {
  const built = new Set(
    [...entries.values()].flatMap((entry) => ('isBuilt' in entry ? [entry.top] : [])),
  );
  const plain = Object.fromEntries(
    [...entries].map(([at, entry]) => [
      at,
      { ...entry, isBuilt: undefined, isRewritten: undefined },
    ]),
  );
  return {
    entries: plain,
    built,
    excluded: Object.fromEntries(excluded),
    repositories,
    facts,
    treeRules,
    secrets,
  };
}

function expectComplete(root: string, { entries, excluded }: Scan): void {
  const tops = new Set(excluded.keys());
  for (const at of namesBelow(root)) expect(entries.has(at), at).toBe(!isWithin(at, tops));
  for (const at of [...entries.keys(), ...tops])
    if (at.includes('/')) expect(entries.get(folderOf(at))?.kind).toBe('folder');
}

/**
 * Lets a tick of the disk pass. Then looks may be told that all changes lie far back, and so trust
 * all they can.
 */
async function tick(): Promise<void> {
  const beganMs = performance.now();
  await vi.waitUntil(() => performance.now() > beganMs + TICK_MS, { timeout: 60_000, interval: 2 });
}

test.runIf(thorough)(
  'scans that use the watcher or the cache find what a first scan finds',
  async () => {
    const files = fc.array(fc.tuple(fc.constant('write' as const), path, text), {
      minLength: 8,
      maxLength: 20,
    });
    const rounds = fc.array(fc.array(step, { minLength: 1, maxLength: 4 }), {
      minLength: 6,
      maxLength: 12,
    });
    const property = fc.property(
      fc.boolean(),
      fc.boolean(),
      files,
      rounds,
      async (isGit, isCalm, first, later) => {
        const made = new Bench(temporary(), { '.gitignore': '*.o\nout/\n' }, isGit ? [] : null);
        const remembering = made.newScanner();
        const there = scannerThere({ root: made.root, hashFile: join(made.home, 'there') });
        vi.useRealTimers();
        if (isCalm) vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 3_600_000 });
        let asked: Asked = {};
        try {
          for (const steps of [first, ...later]) {
            for (const one of steps) asked = take(made, one, asked);
            if (isCalm) await tick();
            const fresh = await made.fresh(asked);
            expectComplete(made.root, fresh);
            expect(comparable(await made.scan(asked, 'watched'))).toEqual(comparable(fresh));
            expect(
              comparable(valueOf(await remembering.scan(made.request(asked), 'thorough'))),
            ).toEqual(comparable(fresh));
            const rules = {
              rules: fresh.treeRules,
              outputs: ['**/x.c'],
              prepared: ['b/b'],
              installed: ['node_modules', 'deps'],
              filesMax: 1000,
            };
            const freshThere = await made.asThere(fresh, rules);
            expectComplete(made.root, freshThere);
            expect(comparable(valueOf(await there.scan(rules, 'watched')))).toEqual(
              comparable(freshThere),
            );
            const sources = sourcesOf(fresh).filter((at) => !isWithin(at, new Set(rules.prepared)));
            expect(sourcesOf(freshThere)).toEqual(expect.arrayContaining(sources));
          }
        } finally {
          for (const scanner of [made.scanner, there]) scanner.stopWatching();
        }
      },
    );
    await fc.assert(property, { numRuns: sized(100, 10) });
  },
);

test.runIf(thorough)(
  'a watched scan misses nothing after another project has had more changes than the system can report',
  async () => {
    const made = new Bench(temporary(), { 'noise/a': '', 'noise/b': '' });
    const other = new Bench(temporary(), { 'in/a': '' });
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 3_600_000 });
    await tick();
    for (const one of [made, other]) await one.scan({}, 'watched');
    for (let count = 0; count < 20_000; count++)
      utimesSync(made.at(count % 2 === 0 ? 'noise/a' : 'noise/b'), count, count);
    writeFileSync(other.at('in/b'), '');
    expect(sourcesOf(await other.scan({}, 'watched'))).toEqual(['in/a', 'in/b']);
    for (const { scanner } of [made, other]) scanner.stopWatching();
  },
);

test.runIf(!system.watchesRecursively)(
  'a change in dependencies that the system does not report is found only after some minutes',
  async () => {
    const made = new Bench(temporary(), {
      'node_modules/a/b/linked.js': '',
      'node_modules/a/b/patched.js': '',
    });
    linkSync(made.at('node_modules/a/b/linked.js'), join(made.home, 'store'));
    vi.useFakeTimers({ toFake: ['Date', 'performance'], now: Date.now() + 3_600_000 });
    await made.scan({}, 'watched');
    for (const file of [join(made.home, 'store'), made.at('node_modules/a/b/patched.js')])
      appendFileSync(file, 'x');

    const scannedFiles = async () => {
      const { entries } = await made.scan();
      return {
        linked: entries.get('node_modules/a/b/linked.js'),
        patched: entries.get('node_modules/a/b/patched.js'),
      };
    };
    expect(await scannedFiles()).toMatchObject({ linked: { size: 0 }, patched: { size: 1 } });
    vi.advanceTimersByTime(11 * 60_000);
    expect(await scannedFiles()).toMatchObject({ linked: { size: 1 }, patched: { size: 1 } });
    made.scanner.stopWatching();
  },
);

/** More reports than a watch takes between two scans, but never enough to fill the system's queue. */
async function keepBusy(made: Bench, files: readonly string[]): Promise<void> {
  for (let count = 0; count < 3 * REPORTS_MAX; count++) {
    utimesSync(made.at(files[count % files.length] ?? ''), count, count);
    if (count % 256 === 0) await setImmediate();
  }
  await setImmediate();
}

describe.runIf(!system.watchesRecursively)('after thousands of reports', () => {
  const DEPENDENCY = 'app/node_modules/a/index.js';
  const BUSY = ['one.log', 'app/two.log', 'app/three.log'];

  async function watchedProject(): Promise<Bench> {
    const files = [DEPENDENCY, 'src/a', ...BUSY].map((file) => [file, '']);
    const made = new Bench(temporary(), Object.fromEntries(files));
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 3_600_000 });
    await tick();
    await made.scan({}, 'watched');
    onTestFinished(() => made.scanner.stopWatching());
    return made;
  }

  test.each(['this', 'another'])(
    'in %s project, dependencies are left to the watcher',
    async (which) => {
      const made = await watchedProject();
      const store = join(made.home, 'store');
      linkSync(made.at(DEPENDENCY), store);
      appendFileSync(store, 'unreported');
      await keepBusy(which === 'this' ? made : await watchedProject(), BUSY);

      expect((await made.scan()).entries.get(DEPENDENCY)).toMatchObject({ size: 0 });
    },
  );

  test.each([
    ['a write into a busy folder', `echo more >> app/two.log`],
    ['a write into a quiet folder', `echo more >> ${DEPENDENCY}`],
    ['a new folder', 'mkdir new; touch new/a'],
    ['a removed folder', 'rm -r src'],
    ['a folder that was made anew', 'rm -r app/node_modules; mkdir -p app/node_modules/a'],
    ['a busy folder that was replaced', 'mv app old; cp -R old app'],
  ])('a scan finds %s, and later writes there', async (_, line) => {
    const made = await watchedProject();
    await keepBusy(made, BUSY);
    execSync(line, { cwd: made.root });
    await tick();
    expect(comparable(await made.scan({}, 'watched'))).toEqual(comparable(await made.fresh()));

    made.write({ [DEPENDENCY]: 'later', 'app/two.log': 'later' });
    expect(comparable(await made.scan({}, 'watched'))).toEqual(comparable(await made.fresh()));
  });

  test('a folder that is still written to is no longer watched', async () => {
    const made = await watchedProject();
    const watch = new FolderWatch(made.root);
    onTestFinished(() => watch.stop());
    watch.add('app', false);
    await watch.takeChanges();
    await keepBusy(made, BUSY.slice(1));

    made.write({ 'app/late': '' });
    expect(await watch.takeChanges()).toEqual(new Set(BUSY.slice(1)));
  });
});

test.runIf(!system.watchesRecursively)(
  "the end of a large project's watch costs another project no events",
  async () => {
    const large = new FolderWatch(temporary());
    const other = new FolderWatch(temporary());
    onTestFinished(() => other.stop());
    // Other spellings of one folder stand for as many folders.
    for (let count = 0; count < 10_000; count++)
      large.add(`${'./'.repeat(count / 100)}.${'/'.repeat(count % 100)}`, false);
    await other.takeChanges();

    large.stop();
    expect(await other.takeChanges()).toEqual(new Set());
  },
);

/** A watched project with one dependency. A write to it through a package store is not reported. */
async function pausedProject({ isLinkedAtFirst = false } = {}) {
  const made = new Bench(temporary(), { 'node_modules/a/b/linked.js': '' });
  const store = join(made.home, 'store');
  const link = () => linkSync(made.at('node_modules/a/b/linked.js'), store);
  if (isLinkedAtFirst) link();
  vi.useFakeTimers({
    toFake: ['Date', 'performance', 'setTimeout', 'clearTimeout'],
    now: Date.now() + 3_600_000,
  });
  await made.scan({}, 'watched');
  onTestFinished(() => made.scanner.stopWatching());

  return {
    writeUnseen: () => {
      if (!isLinkedAtFirst) link();
      appendFileSync(store, 'x');
    },
    pause: (minutes: number) => vi.advanceTimersByTimeAsync(minutes * 60_000),
    scannedFile: async () => (await made.scan()).entries.get('node_modules/a/b/linked.js'),
  };
}

describe.runIf(!system.watchesRecursively)('dependencies during a pause', () => {
  test('a write that the watcher missed is found during the pause', async () => {
    const project = await pausedProject();
    await project.pause(10);
    project.writeUnseen();
    await project.pause(10);
    expect(await project.scannedFile()).toMatchObject({ size: 1 });
  });

  test.each([2, 20])(
    'the scan after %i minutes checks the files that have hard links',
    async (minutes) => {
      const project = await pausedProject({ isLinkedAtFirst: true });
      await project.pause(minutes);
      project.writeUnseen();
      expect(await project.scannedFile()).toMatchObject({ size: 1 });
    },
  );

  test('the scan after 20 minutes relies on the check that was just made, and so misses a later write', async () => {
    const project = await pausedProject();
    await project.pause(20);
    project.writeUnseen();
    expect(await project.scannedFile()).toMatchObject({ size: 0 });
  });

  test('the checks of dependencies end after an hour', async () => {
    const project = await pausedProject();
    await project.pause(70);
    expect(vi.getTimerCount()).toBe(0);
  });

  test('the scan after more than an hour checks every file of the dependencies', async () => {
    const project = await pausedProject();
    await project.pause(70);
    project.writeUnseen();
    expect(await project.scannedFile()).toMatchObject({ size: 1 });
  });
});
