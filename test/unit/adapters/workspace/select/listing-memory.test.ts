import * as fc from 'fast-check';
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { KnownNames } from '../../../../../src/adapters/workspace/select/known-names.ts';
import { findProject } from '../../../../../src/adapters/workspace/look/project-root.ts';
import { selectFiles } from '../../../../../src/adapters/workspace/select/select-files.ts';
import { tellingDevice } from '../../../../../src/adapters/workspace/look/telling-folders.ts';
import type { Selection } from '../../../../../src/adapters/workspace/select/selection-draft.ts';
import { diskClockMovedOn } from '../../../../fixtures/disk-clock.ts';
import { gitEnvironment, gitRunner } from '../../../../fixtures/git-repositories.ts';
import { sized, someOf } from '../../../../fixtures/soak.ts';
import { temporaryFolders, writeTree } from '../../../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

/** A repository, and a git that counts how often it is started, and runs tests' scripts while it lists files. */
function repository() {
  const home = temporary();
  const root = join(home, 'project');
  const tools = join(home, 'tools');
  const calls = join(tools, 'calls');
  /** @param asked a part of the command line of the calls of git that this is about */
  const duringScan = (at: 'before' | 'after', asked: string, shell: string) =>
    writeFileSync(join(tools, `git.${at}`), `case "$*" in *'${asked}'*) ${shell} ;; esac`);
  for (const folder of [root, tools]) mkdirSync(folder);
  const plain = gitEnvironment(home);
  const real = execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim();
  const script = [
    '#!/bin/sh',
    `echo "$*" >> '${calls}'`,
    `run() { [ ! -e "$0.$at" ] || . "$0.$at"; }`,
    `at=before; run "$@"; '${real}' "$@" || exit; at=after; run "$@"`,
  ];
  writeFileSync(join(tools, 'git'), `${script.join('\n')}\n`);
  chmodSync(join(tools, 'git'), 0o755);
  const env = { ...plain, PATH: `${tools}:${plain['PATH'] ?? ''}` };
  const git = gitRunner(plain);
  git(root, 'init', '-q');
  writeTree(root, { '.gitignore': '*.o\nout/\n', 'src/a.c': 'a', 'src/b.c': 'b', 'out/made': '1' });
  git(root, 'add', '-A');
  git(root, 'commit', '-qm', 'first');
  const select = async (known: KnownNames): Promise<Selection> => {
    const project = findProject(root, null, new Set(['/', home]));
    if (!project.ok || project.value === null) throw new Error('no project');
    const ship = { include: [], exclude: [], ignored: [], git: true };
    const request = { project: project.value, ship, secrets: {}, filesMax: 10_000, bytesMax: 1e9 };
    const selected = await selectFiles(request, env, [], known);
    if (!selected.ok) throw new Error(selected.error.message);
    return selected.value;
  };
  const callsOf = async (act: () => Promise<unknown>): Promise<number> => {
    rmSync(calls, { force: true });
    await act();
    return existsSync(calls) ? readFileSync(calls, 'utf8').trim().split('\n').length : 0;
  };
  const clockMovedOn = () => diskClockMovedOn(tools);
  return { home, root, git, select, callsOf, duringScan, clockMovedOn };
}

/** On other disks git is always asked. */
const canRemember = tellingDevice(tmpdir()) !== null;

test.skipIf(!canRemember)('on a local disk, git is asked again only if names, rules or settings changed', async () => {
  const { home, root, git, select, callsOf, clockMovedOn } = repository();
  const known = new KnownNames();
  const again = () => callsOf(() => select(known));
  await clockMovedOn();
  expect(await again()).toBeGreaterThan(0);
  expect(await again()).toBe(0);
  writeFileSync(join(root, 'src/a.c'), 'changed');
  // An editor that replaces the file whole.
  writeFileSync(join(root, 'src/b.tmp'), 'new');
  renameSync(join(root, 'src/b.tmp'), join(root, 'src/b.c'));
  git(root, 'status');
  expect(await again()).toBe(0);
  const changes = [
    () => writeFileSync(join(root, 'src/new.c'), 'n'),
    () => writeFileSync(join(root, '.gitignore'), '*.o\nout/\nnew.c\n'),
    () => git(root, 'rm', '-q', '--cached', 'src/a.c'),
    () => git(root, 'config', 'core.excludesFile', join(home, 'mine')),
    () => writeFileSync(join(home, 'mine'), 'a.c\n'),
  ];
  for (const change of changes) {
    change();
    await clockMovedOn();
    expect(await again(), String(change)).toBeGreaterThan(0);
    expect(await again(), String(change)).toBe(0);
  }
});

const FOLDERS = ['', 'src', 'src/deep', 'obj', 'out', 'new', 'new/in', 'only'];
const NAMES = ['a.c', 'b.o', 'c', '.gitignore'];
const KINDS = [
  'remove',
  'removeFolder',
  'makeFolder',
  'move',
  'link',
  'exclude',
  'add',
  'untrack',
  'repository',
  'wait',
];
const change = fc.record({
  kind: fc.constantFrom('write', 'write', 'write', ...KINDS),
  folder: fc.constantFrom(...FOLDERS),
  name: fc.constantFrom(...NAMES),
  rule: fc.constantFrom('*.o\n', 'in/\n', 'c\n', '*\n', '!b.o\n', ''),
});

test('a scan with memory finds what one without finds, whatever changed between', async () => {
  const property = fc.asyncProperty(fc.array(change, { minLength: 5, maxLength: 25 }), async (changes) => {
    const { root, git, select, clockMovedOn } = repository();
    const known = new KnownNames();
    for (const { kind, folder, name, rule } of changes) {
      const [at, file] = [join(root, folder), join(root, folder, name)];
      if (kind === 'write') {
        rmSync(file, { force: true });
        writeTree(root, { [join(folder, name)]: name === '.gitignore' ? rule : 'x' });
      } else if (kind === 'remove') rmSync(file, { force: true });
      else if (kind === 'removeFolder' && folder !== '') rmSync(at, { recursive: true, force: true });
      else if (kind === 'makeFolder') mkdirSync(at, { recursive: true });
      else if (kind === 'move' && folder !== '' && existsSync(at) && !existsSync(join(root, 'moved')))
        renameSync(at, join(root, 'moved'));
      else if (kind === 'link' && existsSync(at)) {
        rmSync(file, { force: true });
        symlinkSync('a.c', file);
      } else if (kind === 'exclude') writeTree(root, { '.git/info/exclude': rule });
      else if (kind === 'add') git(root, 'add', '-A');
      else if (kind === 'untrack')
        git(root, 'rm', '-rqf', '--cached', '--ignore-unmatch', folder === '' ? '.' : folder);
      else if (kind === 'repository' && folder !== '' && existsSync(dirname(at))) {
        mkdirSync(at, { recursive: true });
        git(at, 'init', '-q');
        git(at, 'commit', '-q', '--allow-empty', '-m', 'inner');
      } else await clockMovedOn();
      expect(await select(known)).toEqual(await select(new KnownNames()));
    }
  });
  await fc.assert(property, { numRuns: sized(20, 3), endOnFailure: true });
});

type Step = (made: ReturnType<typeof repository> & { readonly scan: () => Promise<Selection> }) => unknown;

/** What is there before the first scan, and what changes after it. */
const CASES: Readonly<Record<string, readonly [before: Step, then: Step]>> = {
  'a file comes into a folder with tracked files and a repository of its own': [
    ({ root, git }) => {
      writeTree(root, { 'src/deep/d.c': 'd' });
      git(root, 'add', '-A');
      git(join(root, 'src'), 'init', '-q');
    },
    ({ root }) => writeTree(root, { 'src/deep/new.c': 'n' }),
  ],
  'a file comes into a folder whose .git is no repository': [
    ({ root }) => writeTree(root, { 'sub/.git/note': '', 'sub/deep/a.c': 'a' }),
    ({ root }) => writeTree(root, { 'sub/deep/new.c': 'n' }),
  ],
  'a file comes into a folder that was a repository': [
    ({ root, git }) => {
      writeTree(root, { 'sub/deep/a.c': 'a' });
      git(join(root, 'sub'), 'init', '-q');
    },
    async ({ root, scan }) => {
      rmSync(join(root, 'sub/.git/HEAD'));
      await scan();
      writeTree(root, { 'sub/deep/new.c': 'n' });
    },
  ],
  'core.excludesFile is relative': [
    ({ root, git }) => {
      writeTree(root, { '.mine': 'x\n', notes: 'n' });
      git(root, 'config', 'core.excludesFile', '.mine');
    },
    ({ root }) => writeTree(root, { '.mine': 'notes\n' }),
  ],
  'the file of a linked .git names another repository': [
    ({ home, root }) => {
      writeTree(root, { notes: 'n' });
      cpSync(join(root, '.git'), join(home, 'second'), { recursive: true });
      renameSync(join(root, '.git'), join(home, 'first'));
      writeTree(root, { '.git': `gitdir: ${join(home, 'first')}\n` });
      writeTree(home, { 'second/info/exclude': 'notes\n' });
    },
    ({ home, root }) => writeTree(root, { '.git': `gitdir: ${join(home, 'second')}\n` }),
  ],
  'an ignore file that a sparse checkout leaves out changes in the index': [
    ({ root, git }) => {
      writeTree(root, { 'deep/.gitignore': 'x\n', 'deep/tracked': 't' });
      git(root, 'add', '-A');
      git(root, 'update-index', '--skip-worktree', 'deep/.gitignore');
      rmSync(join(root, 'deep/.gitignore'));
      writeTree(root, { 'deep/notes': 'n' });
    },
    ({ home, root, git }) => {
      writeTree(home, { rules: 'notes\n' });
      const object = git(root, 'hash-object', '-w', join(home, 'rules')).trim();
      git(root, 'update-index', '--cacheinfo', `100644,${object},deep/.gitignore`);
      git(root, 'update-index', '--skip-worktree', 'deep/.gitignore');
    },
  ],
  'the file of core.excludesFile is removed while git runs': [
    ({ home, root, git, duringScan }) => {
      writeTree(root, { notes: 'n' });
      writeTree(home, { 'rules/mine': 'notes\n' });
      git(root, 'config', 'core.excludesFile', join(home, 'rules/mine'));
      duringScan('after', '--directory -z', `rm -f '${join(home, 'rules/mine')}'`);
    },
    () => null,
  ],
  'the link to core.excludesFile changes while git runs': [
    ({ home, root, git, duringScan }) => {
      writeTree(root, { notes: 'n' });
      writeTree(home, { 'rules/one': 'notes\n', 'rules/two': 'x\n' });
      const link = join(home, 'rules/mine');
      symlinkSync('one', link);
      git(root, 'config', 'core.excludesFile', link);
      duringScan('after', '--directory -z', `ln -sfn two '${link}'`);
    },
    () => null,
  ],
  'a file in a new folder is away only while git lists the folder': [
    ({ home, root, duringScan }) => {
      writeTree(root, { 'new/a.c': 'a', 'new/b.c': 'b' });
      duringScan('before', '-z -- ', `mv '${root}/new/b.c' '${home}/b.c'`);
      duringScan('after', '-z -- ', `mv '${home}/b.c' '${root}/new/b.c'`);
    },
    () => null,
  ],
  'a file is in the index only while git runs': [
    ({ root, git, duringScan }) => {
      writeTree(root, { notes: 'n' });
      const index = join(root, '.git/index');
      cpSync(index, `${index}.first`);
      git(root, 'add', 'notes');
      renameSync(index, `${index}.more`);
      cpSync(`${index}.first`, index);
      duringScan('before', '--directory -z', `cp '${index}.more' '${index}'`);
      duringScan('after', '--directory -z', `cp '${index}.first' '${index}'`);
    },
    () => null,
  ],
};

test.for(someOf(Object.entries(CASES), 4))('nothing stale is remembered when %s', async ([, [before, then]]) => {
  const known = new KnownNames();
  const { select, ...more } = repository();
  const made = { ...more, select, scan: () => select(known) };
  before(made);
  await made.clockMovedOn();
  await made.scan();
  for (const at of ['before', 'after'] as const) made.duringScan(at, 'none', ':');
  await then(made);
  expect(await made.scan()).toEqual(await select(new KnownNames()));
});
