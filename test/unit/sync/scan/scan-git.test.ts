import * as fc from 'fast-check';
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { findProject } from '../../../../src/sync/scan/project-root.ts';
import { diskClockMovedOn } from '../../../fixtures/disk-clock.ts';
import { sized, thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { Bench, outOf, sourcesOf, topsOf, valueOf } from './bench.ts';

const temporary = temporaryFolders();
const FILES = { 'a.c': 'a', 'src/b.c': 'b', '.gitignore': '*.o\nout/\nnode_modules/\n.env\n' };
const SOURCES = ['.gitignore', 'a.c', 'src/b.c'];

function committed(more: Readonly<Record<string, string>> = {}): Bench {
  const made = new Bench(temporary(), { ...FILES, ...more }, ['.']);
  made.git('commit', '-qm', 'first');
  return made;
}

/** Scans a repository that holds one of each kind of path: here, there, and without its .git. */
async function scanEveryKind() {
  const made = committed();
  made.write({
    'new/c.c': '',
    'src/b.o': '',
    'out/deep/x': '',
    'out/.turbo/y': '',
    'out/node_modules/z': '',
  });
  made.write({
    'node_modules/x/i.js': '',
    '.DS_Store': '',
    'src/._b.c': '',
    '.meshwork-tmp-1': '',
    'out/.git/HEAD': '',
  });
  mkdirSync(made.at('empty'));
  symlinkSync('a.c', made.at('link'));
  execFileSync('mkfifo', [made.at('pipe')]);

  const here = await made.scan();
  const answers = {
    ignoredRoots: answersFor(['out/new/x', 'gone/x.o', 'gone/x.c'], (path) =>
      here.ignoredRootOf(path, false),
    ),
    isLeftOut: answersFor(['node_modules/.turbo/b', 'out/x.pyc', 'out/x', 'id_rsa'], (path) =>
      here.leavesOut(path, false),
    ),
  };
  return {
    here,
    answers,
    there: await made.asThere(here),
    withGitOff: await made.scan({ ship: { git: false } }),
    withGitExcluded: await made.scan({ ship: { exclude: ['.git'] } }),
  };
}

const answersFor = <T>(paths: readonly string[], ask: (path: string) => T): Record<string, T> =>
  Object.fromEntries(paths.map((path) => [path, ask(path)]));

let scannedOnce: ReturnType<typeof scanEveryKind> | undefined;
const scansOfEveryKind = () => (scannedOnce ??= scanEveryKind());

test('the sources of a repository are the files and links that git does not ignore', async () => {
  const { here } = await scansOfEveryKind();
  expect(sourcesOf(here)).toEqual(['.gitignore', 'a.c', 'link', 'new/c.c', 'src/b.c']);
});

test('a scan lists ignored files with their ignored roots', async () => {
  const { here } = await scansOfEveryKind();
  expect(topsOf(here)).toEqual({
    'node_modules/x/i.js': 'node_modules',
    'src/b.o': 'src/b.o',
    'out/deep/x': 'out',
    'out/node_modules/z': 'out',
  });
});

test('a scan leaves out caches and special files', async () => {
  const { here } = await scansOfEveryKind();
  expect(outOf(here)).toEqual({
    'out/.turbo': 'cache',
    '.DS_Store': 'cache',
    'src/._b.c': 'cache',
    pipe: 'special',
  });
});

test('a scan lists folders, even empty and ignored ones', async () => {
  const { entries } = (await scansOfEveryKind()).here;
  expect(entries.get('empty')).toEqual({ kind: 'folder', mode: expect.any(Number) });
  expect(entries.get('out/deep')).toEqual({ kind: 'folder', mode: expect.any(Number), top: 'out' });
});

test('a scan names the repository and the dependencies of a project, without a notice', async () => {
  expect((await scansOfEveryKind()).here).toMatchObject({
    repositories: [''],
    facts: { notices: [], dependencies: ['node_modules'] },
  });
});

test('a scan knows the ignored root of a path that does not exist', async () => {
  const { ignoredRoots } = (await scansOfEveryKind()).answers;
  expect(ignoredRoots).toEqual({ 'out/new/x': 'out', 'gone/x.o': 'gone/x.o', 'gone/x.c': null });
});

test('a scan knows whether it would leave out a path that does not exist', async () => {
  const { isLeftOut } = (await scansOfEveryKind()).answers;
  expect(isLeftOut).toEqual({
    'node_modules/.turbo/b': true,
    'out/x.pyc': true,
    'out/x': false,
    id_rsa: false,
  });
});

test('an executor scans a repository as the origin does', async () => {
  const { here, there } = await scansOfEveryKind();
  expect(there.entries).toEqual(here.entries);
  expect(there.excluded).toEqual(here.excluded);
  expect(there.repositories).toEqual(['']);
});

test('a scan lists no repository if ship.git is off', async () => {
  expect((await scansOfEveryKind()).withGitOff.repositories).toEqual([]);
});

test('a scan lists no repository if .git is excluded', async () => {
  expect((await scansOfEveryKind()).withGitExcluded.repositories).toEqual([]);
});

test('tracked files are sources on both sides whatever ignores them, also those that are missing here', async () => {
  const tracked = {
    'kept.o': '',
    'out/in/kept': '',
    'node_modules/x/kept.js': '',
    '.DS_Store': '',
    '.env': '',
    'gone.o': '',
  };
  const made = committed(tracked);
  made.write({ 'out/in/made': '', 'node_modules/x/i.js': '', 'node_modules/y/i.js': '' });
  rmSync(made.at('gone.o'));
  const scan = await made.scan();
  expect(sourcesOf(scan)).toEqual([...SOURCES, ...Object.keys(tracked).slice(0, -1)].toSorted());
  expect(topsOf(scan)).toEqual({
    'out/in/made': 'out',
    'node_modules/x/i.js': 'node_modules',
    'node_modules/y/i.js': 'node_modules',
  });
  expect(scan.entries.get('out')).toEqual({ kind: 'folder', mode: expect.any(Number) });
  expect(outOf(scan)).toEqual({});
  expect(scan.treeRules.tracked).toEqual(Object.keys(tracked).toSorted());
  const there = await made.asThere(scan);
  expect(there.entries).toEqual(scan.entries);
  expect(there.excluded).toEqual(scan.excluded);
});

test('inside packages only logins count as secrets, and the keys that the user skips', async () => {
  const made = committed();
  const login = '//example.test/:_authToken=abc';
  const plain = 'fund=false';
  made.write({
    'node_modules/x/.npmrc': login,
    'node_modules/x/.netrc': '',
    'node_modules/x/a.key': '',
  });
  made.write({
    'node_modules/y/.npmrc': plain,
    'node_modules/y/a.key': '',
    'node_modules/y/i.js': '',
  });
  expect(outOf(await made.scan({ secrets: { 'node_modules/y/': 'skip' } }))).toEqual({
    'node_modules/x/.npmrc': 'secret',
    'node_modules/x/.netrc': 'secret',
    'node_modules/y/a.key': 'secret',
  });
});

test('a folder whose whole content is ignored is scanned as if it were ignored itself', async () => {
  const made = new Bench(temporary(), { '.gitignore': 'vendor/*\n', 'vendor/a/x.key': '' }, []);
  for (const folder of ['.venv', '.ruff_cache', 'build'])
    made.write({ [`${folder}/.gitignore`]: '*\n', [`${folder}/in/x`]: '' });
  const scan = await made.scan();
  expect(topsOf(scan)).toEqual({
    '.venv/.gitignore': '.venv',
    '.venv/in/x': '.venv',
    'vendor/a/x.key': 'vendor',
    'build/.gitignore': 'build',
    'build/in/x': 'build',
  });
  expect(outOf(scan)).toEqual({ '.ruff_cache': 'cache' });
  expect(scan.facts).toMatchObject({
    undecided: [],
    dependencies: ['.venv', 'vendor'],
  });
  expect(scan.ignoredRootOf('build/new', false)).toBe('build');
});

test('a repository counts again once its .git, which one scan has missed, is back', async () => {
  const made = committed({ 'tracked.o': '' });
  const { project } = made.request();
  await diskClockMovedOn(made.root);
  await made.scan({ project });
  renameSync(made.at('.git'), join(made.home, 'away'));
  await made.scan({ project });
  renameSync(join(made.home, 'away'), made.at('.git'));

  expect(sourcesOf(await made.scan({ project }))).toContain('tracked.o');
});

test('a scan goes by the disk where a link or a folder has replaced what git tracks', async () => {
  const made = committed();
  renameSync(made.at('src'), made.at('moved'));
  symlinkSync('moved', made.at('src'));
  rmSync(made.at('a.c'));
  made.write({ 'a.c/inner': '' });
  expect(sourcesOf(await made.scan())).toEqual(['.gitignore', 'a.c/inner', 'moved/b.c', 'src']);
});

test.runIf(thorough)(
  'submodules and other repositories within have their own rules, also in a tree without their .git',
  async () => {
    const made = committed();
    writeTree(made.home, { 'lib/lib.o': '' });
    for (const args of [
      ['init', '-q'],
      ['add', '.'],
      ['commit', '-qm', 'lib'],
    ])
      made.git('-C', '../lib', ...args);
    for (const path of ['out/lib', 'absent'])
      made.git('submodule', 'add', '-q', '-f', join(made.home, 'lib'), path);
    made.git('submodule', 'deinit', '-q', '-f', 'absent');
    made.write({ 'own/x.o': '', 'own/y.tmp': '', 'out/lib/new.o': '', 'out/clone/z': '' });
    for (const path of ['own', 'out/clone']) made.git('init', '-q', path);
    made.write({ 'own/.git/info/exclude': '*.tmp\n' });
    const scan = await made.scan();
    expect(scan.repositories).toEqual(['', 'out/lib', 'own']);
    expect(sourcesOf(scan)).toEqual(
      [...SOURCES, '.gitmodules', 'out/lib/lib.o', 'out/lib/new.o', 'own/x.o'].toSorted(),
    );
    expect(topsOf(scan)).toEqual({ 'own/y.tmp': 'own/y.tmp', 'out/clone/z': 'out' });
    expect(scan.entries.get('absent')).toEqual({ kind: 'folder', mode: expect.any(Number) });
    for (const path of ['.git', 'own/.git', 'out/lib/.git'])
      rmSync(made.at(path), { recursive: true });
    const there = await made.asThere(scan);
    expect(there.entries).toEqual(scan.entries);
    expect(there.repositories).toEqual([]);
  },
);

test('a scan reads an index of version 4, also once it is split', async () => {
  const made = committed({ 'kept.o': '' });
  for (const args of [['--index-version', '4'], ['--split-index']]) {
    made.git('update-index', ...args);
    expect(sourcesOf(await made.scan())).toContain('kept.o');
  }
});

test('a scan reads the index of a linked work tree', async () => {
  const made = committed({ 'kept.o': '' });
  made.git('update-index', '--index-version', '4', '--split-index');
  made.git('worktree', 'add', '-q', '../linked');
  expect(sourcesOf(await made.fresh({}, join(made.home, 'linked')))).toContain('kept.o');
});

test('a repository whose index gets damaged stays here, with a notice', async () => {
  const made = committed();
  await made.scan();
  made.write({ '.git/index': 'damaged' });
  expect(await made.scan()).toMatchObject({
    repositories: [],
    facts: { notices: ['the repository: its index is damaged; .git stays here'] },
  });
});

test("the scans of both sides follow each change of the user's own excludes and of core.ignoreCase", async () => {
  const made = committed();
  // On a disk that ignores case, `git init` has turned it on.
  made.git('config', 'core.ignoreCase', 'false');
  made.write({ 'a.swp': '', 'b.bak': '', 'c.mine': '', 'D.O': '' });
  const ignored = async (): Promise<string[]> => {
    const scan = await made.scan({}, 'watched');
    expect(topsOf(await made.asThere(scan))).toEqual(topsOf(scan));
    return Object.keys(topsOf(scan)).toSorted();
  };
  expect(await ignored()).toEqual([]);
  writeTree(made.home, { '.config/git/ignore': '*.swp\n', mine: '*.mine\n' });
  made.write({ '.git/info/exclude': '*.bak\n' });
  expect(await ignored()).toEqual(['a.swp', 'b.bak']);
  made.git('config', 'include.path', '~/included');
  await diskClockMovedOn(made.home);
  expect(await ignored()).toEqual(['a.swp', 'b.bak']);
  writeTree(made.home, { included: '[core]\nexcludesFile = ~/mine\nignoreCase = true\n' });
  made.git('add', '-f', 'b.bak');
  expect(await ignored()).toEqual(['D.O', 'c.mine']);
  made.scanner.stopWatching();
});

test('git is not started again while its settings stay the same', async () => {
  const made = committed();
  const real = execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim();
  writeTree(made.home, {
    'bin/git': `#!/bin/sh\necho >> ${made.home}/starts\nexec ${real} "$@"\n`,
  });
  chmodSync(join(made.home, 'bin/git'), 0o755);
  const scanner = made.newScanner(made.root, { ...made.env, PATH: join(made.home, 'bin') });
  await diskClockMovedOn(made.home);
  const first = valueOf(await scanner.scan(made.request(), 'thorough'));
  made.write({ 'new.c': '' });
  made.git('add', 'new.c');
  expect(valueOf(await scanner.scan(made.request(), 'thorough')).treeRules).toEqual(
    first.treeRules,
  );
  expect(readFileSync(join(made.home, 'starts'), 'utf8')).toBe('\n');
});

test('if git is not installed, a scan finds the same files, with a notice', async () => {
  const made = committed({ 'kept.o': '' });
  made.write({ 'a.o': '', 'node_modules/x': '' });
  const without = await made.fresh({}, made.root, { PATH: '/nonexistent', HOME: made.home });
  expect(without.entries).toEqual((await made.scan()).entries);
  expect(without.facts.notices).toEqual([
    'the repository: git is not on PATH; its files were listed without git',
  ]);
});

test.each(['.gitignore', 'src/.gitignore'])(
  'a FIFO as %s is named, and not waited for',
  async (name) => {
    const made = committed();
    rmSync(made.at(name), { force: true });
    execFileSync('mkfifo', [made.at(name)]);
    expect((await made.scan()).facts.notices).toEqual([
      expect.stringContaining(`the repository: ${name} is no regular file`),
    ]);
  },
);

test('a filter of git gives a standing notice, unless .git stays here', async () => {
  const made = committed({ 'docs/.gitattributes': '*.bin filter=swap\n' });
  made.git('config', 'filter.swap.clean', 'tr a b');
  expect((await made.scan()).facts.recurring).toEqual([
    expect.stringContaining('by a filter (swap)'),
  ]);
  expect((await made.scan({ ship: { git: false } })).facts.recurring).toEqual([]);
});

test('tracked files that are left out give a standing notice', async () => {
  const { facts } = await committed().scan({ ship: { git: false, exclude: ['src', 'a.c'] } });
  expect(facts.recurring).toEqual([
    'git there misses 2 tracked files that .meshworkignore or --exclude leaves out',
  ]);
});

test('a folder of a work tree follows the rules from above', async () => {
  const made = committed({ 'apps/web/kept.o': '', 'apps/.gitignore': '/*/cache\n' });
  made.write({ '.git/info/exclude': '/apps/*/mine\n' });
  for (const path of ['a.o', 'cache/x', 'in/cache', 'mine'])
    made.write({ [`apps/web/${path}`]: '' });

  const scan = await made.fresh({}, made.at('apps/web'));
  expect(sourcesOf(scan)).toEqual(['in/cache', 'kept.o']);
  expect(scan.repositories).toEqual([]);
  expect(scan.facts.recurring).toEqual([
    expect.stringContaining(`is a folder of the repository ${made.root}, so`),
  ]);
  expect((await made.asThere(scan, {}, made.at('apps/web'))).entries).toEqual(scan.entries);
});

test('a folder that its work tree ignores follows only its own rules', async () => {
  const made = committed();
  made.write({ 'out/a.o': '', 'out/.gitignore': '*.tmp\n', 'out/x.tmp': '' });

  const scan = await made.fresh({}, made.at('out'));
  expect(sourcesOf(scan)).toEqual(['.gitignore', 'a.o']);
  expect(scan.facts.notices).toEqual([
    expect.stringContaining('ignored by the repository around it'),
  ]);
});

test('a repository whose core.worktree is another folder goes without .git', async () => {
  const made = committed();
  made.git('config', 'core.worktree', '../..');
  const scan = await made.scan();
  expect(sourcesOf(scan)).toEqual(SOURCES);
  expect(scan.repositories).toEqual([]);
  expect(scan.facts.notices.join()).toMatch(/another folder \(core\.worktree\).*\.git stays here/);
});

/** A project that joins the repository `a/app` and the folder `dep`, among other things. */
function joinedFolders() {
  const made = new Bench(temporary(), {
    'a/app/.gitignore': '*.o\n',
    'a/app/x.o': '',
    'a/other': '',
    'dep/y.o': '',
  });
  made.write({ 'dep/node_modules/z': '', 'third/z': '', '.meshworkignore': 'y.o\n' });
  made.git('init', '-q', 'a/app');
  const project = valueOf(findProject(made.at('a/app'), made.at('dep'), new Set(['/', made.home])));
  if (project === null) throw new Error('no project');
  return { made, project };
}

test('in a project of several folders, nothing beside them is scanned', async () => {
  const { made, project } = joinedFolders();
  const scan = await made.scan({ project });
  expect([...scan.entries.keys()].toSorted()).toEqual([
    'a',
    'a/app',
    'a/app/.gitignore',
    'a/app/x.o',
    'dep',
    'dep/node_modules',
    'dep/node_modules/z',
    'dep/y.o',
  ]);
  expect([...scan.excluded.keys()].toSorted()).toEqual(['.meshworkignore', 'a/other', 'third']);
  expect(scan.repositories).toEqual(['a/app']);
  expect(scan.leavesOut('third/new', false)).toBe(true);
  expect((await made.asThere(scan)).entries).toEqual(scan.entries);
});

test('in a project of several folders, one that goes missing is not taken for deleted', async () => {
  const { made, project } = joinedFolders();
  await made.scan({ project });
  rmSync(made.at('dep'), { recursive: true });
  expect(await made.scanner.scan(made.request({ project }), 'thorough')).toMatchObject({
    error: { code: 'no_project' },
  });
});

test.runIf(thorough)(
  'in random work trees the sources are exactly what git lists, on both sides',
  async () => {
    const name = fc.constantFrom('a', 'b', 'c.o', 'd.log', 'out', 'x y');
    const path = fc.array(name, { minLength: 1, maxLength: 4 }).map((parts) => parts.join('/'));
    const rule = fc.constantFrom(
      '*.o',
      'out/',
      '!c.o',
      '/a',
      'b/',
      'a/b',
      '*.log',
      'x y',
      '!d.log',
      '**/b/*',
      '*',
      '!*/',
    );
    const files = fc.uniqueArray(fc.tuple(path, fc.boolean()), {
      minLength: 1,
      maxLength: 15,
      selector: ([at]) => at,
    });
    const rules = fc.array(
      fc.tuple(
        fc.constantFrom('', 'a', 'out', 'a/b'),
        fc.array(rule, { minLength: 1, maxLength: 3 }),
      ),
      { maxLength: 3 },
    );
    const property = fc.property(files, rules, async (wanted, ignores) => {
      const texts = Object.fromEntries(
        ignores.map(([folder, lines]) => [join(folder, '.gitignore'), lines.join('\n')]),
      );
      const all = [...wanted.map(([at]) => at), ...Object.keys(texts)];
      const kept = wanted.filter(([at]) => !all.some((other) => other.startsWith(`${at}/`)));
      const tracked = kept.filter(([, isTracked]) => isTracked).map(([at]) => at);
      const made = new Bench(
        temporary(),
        { ...Object.fromEntries(kept.map(([at]) => [at, ''])), ...texts },
        tracked,
      );
      const listed = made
        .git('ls-files', '-co', '--exclude-standard', '-z')
        .split('\0')
        .filter(Boolean);
      const scan = await made.scan();
      expect(sourcesOf(scan)).toEqual(listed.toSorted());
      expect((await made.asThere(scan)).entries).toEqual(scan.entries);
    });
    await fc.assert(property, { numRuns: sized(300, 15) });
  },
);
