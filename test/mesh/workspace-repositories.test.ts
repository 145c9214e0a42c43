import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { JobSpec } from '../../src/client/types.ts';
import { jobSpec, runJob } from '../fixtures/job-rig.ts';
import { lacksByteNames } from '../fixtures/needs.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { SHIPPED } from '../fixtures/plain-spec.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/**
 * Repositories of each kind, asked and changed at another node: what git says there is what it says
 * here.
 */
let mesh: TestMesh;
let made = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['a', 'b']);
});
afterAll(() => mesh.stop());

const node = (name: string): TestNode => mesh.node(name);
const onB = (line: string, cwd: string): JobSpec => jobSpec(line, 'b', { cwd, sync: SHIPPED });

const WHO = [
  '-c',
  'user.name=t',
  '-c',
  'user.email=t@example.org',
  '-c',
  'protocol.file.allow=always',
];
const git = (root: string, ...words: string[]): string =>
  execFileSync('git', [...WHO, ...words], { cwd: root, stdio: 'pipe', encoding: 'utf8' });

function repository(files: Readonly<Record<string, string>>): string {
  made += 1;
  const root = join(mesh.root, `repository-${made}`);
  mkdirSync(root);
  writeTree(root, files);
  git(root, 'init', '-q', '-b', 'main');
  git(root, 'add', '-A');
  git(root, 'commit', '-q', '-m', 'first');
  git(root, 'tag', 'v1.0');
  return root;
}

const FILES = {
  'a.c': 'a\n',
  'src/b.c': 'b\n',
  'gone.c': 'g\n',
  'run.sh': 'echo\n',
  '.gitignore': '*.o\n',
};
/** What people ask, what version stamps ask, and all that is there. */
const QUESTIONS = `git status --porcelain; git describe --always --dirty --tags; git log --oneline; git diff --stat
git diff-index --quiet HEAD && echo clean; git submodule foreach -q 'git status --porcelain'; git ls-files -s
find . -name .git -prune -o -print | LC_ALL=C sort | od -c | head -c 20000`;

async function expectSameAnswers(root: string): Promise<void> {
  // Here git knows the files as they are, as it does for whoever works here.
  git(root, 'status');
  const here = execFileSync('/bin/sh', ['-c', QUESTIONS], {
    cwd: root,
    stdio: 'pipe',
    encoding: 'utf8',
  });
  const there = await runJob(node('a'), onB(QUESTIONS, root));
  expect(there.executed_on).toBe('b');
  expect(there.out).toBe(here);
  expect(there.changes).toEqual({
    returned: [],
    deleted: [],
    conflicts: [],
    held_back: [],
    left_there: [],
  });
}

it('git says the same of a work tree there as here, whether it is clean or edited', async () => {
  const root = repository(FILES);
  await expectSameAnswers(root);
  writeTree(root, { 'a.c': 'edited\n', 'new/c.c': 'c\n', 'src/two\nlines': 'l\n' });
  rmSync(join(root, 'gone.c'));
  renameSync(join(root, 'src/b.c'), join(root, 'src/renamed.c'));
  chmodSync(join(root, 'run.sh'), 0o755);
  symlinkSync('a.c', join(root, 'link'));
  if (!lacksByteNames()) writeFileSync(Buffer.from(`${root}/caf\xe9.c`, 'latin1'), 'e\n');
  git(root, 'add', 'new');
  await expectSameAnswers(root);
});

it('git says the same of a linked work tree there as here', async () => {
  const main = repository(FILES);
  const root = join(mesh.root, 'linked');
  git(main, 'worktree', 'add', '-q', '-b', 'other', root);
  await expectSameAnswers(root);
  writeTree(root, { 'a.c': 'edited\n' });
  await expectSameAnswers(root);
});

it('submodules and nested repositories travel, and what a job changes in them comes back', async () => {
  const inner = repository({ 'inner.c': 'i\n' });
  const root = repository(FILES);
  git(root, 'submodule', 'add', '-q', inner, 'libs/inner');
  git(root, 'commit', '-q', '-m', 'libs');
  renameSync(repository({ 'own.c': 'o\n', '.gitignore': '*.tmp\n' }), join(root, 'nested'));
  await expectSameAnswers(root);
  const line =
    'echo x >> libs/inner/inner.c; echo x >> nested/own.c; echo x > nested/x.tmp; echo x > nested/x.o; echo x > x.o';
  const end = await runJob(node('a'), onB(line, root));
  const all = ['libs/inner/inner.c', 'nested/own.c', 'nested/x.o', 'nested/x.tmp', 'x.o'];
  expect(end.changes.returned.toSorted()).toEqual(all);
  expect(end.changes.left_there).toEqual([]);
  expect(readFileSync(join(root, 'libs/inner/inner.c'), 'utf8')).toBe('i\nx\n');
});

it('a submodule deleted by a job keeps its repository, also after `apply`', async () => {
  const inner = repository({ 'inner.c': 'i\n' });
  const root = repository(FILES);
  git(root, 'submodule', 'add', '-q', inner, 'libs/inner');
  git(root, 'commit', '-q', '-m', 'libs');
  git(join(root, 'libs/inner'), 'commit', '-q', '--allow-empty', '-m', 'unpushed');
  const end = await runJob(node('a'), onB('rm -rf libs/inner', root));
  // Nothing of `.git` travels as a file, so its deletion does not wait either.
  expect(end.changes).toMatchObject({
    deleted: ['libs/inner/inner.c'],
    held_back: [],
    conflicts: [],
  });
  await node('a').call('apply', { job: end.job_id });
  expect(git(root, 'status', '--porcelain')).toBe(' D libs/inner\n');
  git(root, 'submodule', 'update', '--init');
  expect(git(join(root, 'libs/inner'), 'log', '--format=%s', 'main')).toBe('unpushed\nfirst\n');
  await expectSameAnswers(root);
});

it('a sparse checkout is no mass deletion', async () => {
  const root = repository({
    ...FILES,
    'big/one.c': '1\n',
    'big/two.c': '2\n',
    'big/three.c': '3\n',
  });
  git(root, 'sparse-checkout', 'set', '--cone', 'src');
  await expectSameAnswers(root);
  const end = await runJob(node('a'), onB('echo x >> src/b.c', root));
  expect(end.changes).toMatchObject({ returned: ['src/b.c'], deleted: [], held_back: [] });
});

it('a commit that a job makes comes home through git, without `apply`', async () => {
  const root = repository(FILES);
  const commit = `echo x >> a.c; git -c user.name=t -c user.email=t@example.org commit -qam there`;
  const end = await runJob(node('a'), onB(commit, root));
  expect(end.changes).toMatchObject({ returned: ['.git', 'a.c'], held_back: [] });
  expect(git(root, 'log', '--format=%s')).toBe('there\nfirst\n');
  expect(git(root, 'status', '--porcelain')).toBe('');
  await expectSameAnswers(root);
});
