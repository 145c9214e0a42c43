import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, test } from 'vitest';
import { findProject, homeFolders } from '../../../../src/sync/scan/project-root.ts';
import { gitEnvironment, gitRunner } from '../../../fixtures/git-repositories.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';
import { valueOf } from './bench.ts';

const temporary = temporaryFolders();

function world(files: Readonly<Record<string, string>>) {
  const home = join(temporary(), 'home');
  writeTree(home, { '.profile': '', ...files });
  const homes = homeFolders([home]);
  return {
    home,
    git: gitRunner(gitEnvironment(home)),
    rootOf(folder: string): string | null {
      const found = findProject(join(home, folder), null, homes);
      if (!found.ok) throw new Error(found.error.message);
      return found.value === null
        ? null
        : `${found.value.kind} ${found.value.root.slice(home.length + 1)}`;
    },
    named: (folder: string) => findProject(home, folder, homes),
  };
}

test('the root of a project is the nearest top of a work tree, or folder with .meshwork.toml', () => {
  const made = world({
    'p/a/b/x': '',
    'p/a/.meshworkignore': '',
    'p/pkg/.meshwork.toml': '',
    'p/pkg/in/y': '',
    'q/z': '',
  });
  made.git(made.home, 'init', '-q', 'p');
  expect(made.rootOf('p/a/b')).toBe('git p');
  expect(made.rootOf('p')).toBe('git p');
  expect(made.rootOf('p/pkg/in')).toBe('git p/pkg');
  expect(made.rootOf('p/.git/refs')).toBeNull();
  expect(made.rootOf('q')).toBeNull();
});

test('.meshworkignore marks a root outside of work trees only', () => {
  const made = world({
    'p/.meshworkignore': '',
    'p/a/x': '',
    't/.meshwork.toml': '',
    't/in/.meshworkignore': '',
    't/in/deep/x': '',
  });
  expect(made.rootOf('p/a')).toBe('plain p');
  expect(made.rootOf('t/in/deep')).toBe('plain t/in');
  expect(made.rootOf('t')).toBe('plain t');
});

/** A repository in `code/app` and plain folders around it. All paths are relative to the home. */
function appAmongFolders() {
  const { home, git } = world({
    'code/app/src/x': '',
    'code/app/docs/x': '',
    'code/dep/x': '',
    'lib/x': '',
  });
  git(home, 'init', '-q', 'code/app');
  const naming = (named: string, from = 'code/app/src') =>
    findProject(join(home, from), join(home, named), homeFolders([home]));
  return { home, naming };
}

test('a folder that is named beside the project is added to it', () => {
  const { home, naming } = appAmongFolders();
  expect(naming('code/dep')).toMatchObject({
    ok: true,
    value: {
      root: join(home, 'code'),
      kind: 'plain',
      parts: [
        { folder: 'app', kind: 'git' },
        { folder: 'dep', kind: 'plain' },
      ],
    },
  });
});

test('a named folder is added to the project even if only the home holds both', () => {
  const { home, naming } = appAmongFolders();
  expect(naming('lib')).toMatchObject({
    value: { root: home, parts: [{ folder: 'code/app' }, { folder: 'lib' }] },
  });
});

test('a folder that is named inside the project leaves the project as it is', () => {
  const { home, naming } = appAmongFolders();
  expect(naming('code/app/docs')).toMatchObject({ value: { root: join(home, 'code/app') } });
});

test('a folder that is named around the project takes its place', () => {
  const { home, naming } = appAmongFolders();
  expect(naming('code')).toMatchObject({ value: { root: join(home, 'code'), kind: 'plain' } });
});

test('a folder above the home does not take the place of the project', () => {
  expect(appAmongFolders().naming('../..', 'code/app').ok).toBe(false);
});

test('a home directory is no project, also where it is a repository', () => {
  const made = world({ 'notes/x': '', '.meshwork.toml': '' });
  made.git(made.home, 'init', '-q');
  expect(made.rootOf('notes')).toBeNull();
  expect(made.rootOf('')).toBeNull();
});

function worldWithCommitsIn(...names: string[]): ReturnType<typeof world> {
  const made = world(Object.fromEntries(names.map((name) => [`${name}/x`, ''])));
  for (const name of names) {
    made.git(made.home, 'init', '-q', name);
    made.git(join(made.home, name), 'add', '-A');
    made.git(join(made.home, name), 'commit', '-qm', 'x');
  }
  return made;
}

test('a linked work tree is a project of its own', () => {
  const made = worldWithCommitsIn('p');
  made.git(join(made.home, 'p'), 'worktree', 'add', '-q', '../linked');
  const keyOf = (name: string) => valueOf(made.named(join(made.home, name)))?.key;

  expect(made.rootOf('linked')).toBe('git linked');
  expect(keyOf('linked')).not.toBe(keyOf('p'));
});

test('a submodule is the root of a project of its own', () => {
  const made = worldWithCommitsIn('p', 'sub');
  made.git(join(made.home, 'p'), 'submodule', 'add', '-q', join(made.home, 'sub'), 'lib');
  expect(made.rootOf('p/lib')).toBe('git p/lib');
});

test('--sync makes a project of any folder, at its real path', () => {
  const made = world({});
  mkdirSync(join(made.home, 'real'));
  symlinkSync('real', join(made.home, 'link'));
  expect(made.named(join(made.home, 'link'))).toMatchObject({
    ok: true,
    value: {
      root: join(made.home, 'real'),
      kind: 'plain',
      key: expect.stringMatching(/^[0-9a-f]{32}$/),
    },
  });
});

test.each([
  { fromHome: '/', why: 'the root of the file system' },
  { fromHome: '.', why: 'a home directory' },
  { fromHome: '..', why: 'above a home directory' },
  { fromHome: 'p/.git', why: 'part of a .git folder' },
  { fromHome: 'nowhere', why: 'is not a directory here' },
  { fromHome: 'q/z', why: 'is not a directory here' },
])('--sync refuses $fromHome, seen from the home: $why', ({ fromHome, why }) => {
  const made = world({ 'q/z': '', 'p/x': '' });
  made.git(made.home, 'init', '-q', 'p');
  expect(made.named(resolve(made.home, fromHome))).toMatchObject({
    ok: false,
    error: { message: expect.stringContaining(why) },
  });
});

test('a FIFO with the name .git is passed over in the search for a root', () => {
  const made = world({ 'p/x': '', 'q/.meshwork.toml': '', 'q/in/y': '' });
  execFileSync('mkfifo', [join(made.home, 'p/.git'), join(made.home, 'q/in/.git')]);
  expect(made.rootOf('p')).toBeNull();
  expect(made.rootOf('q/in')).toBe('plain q');
});
