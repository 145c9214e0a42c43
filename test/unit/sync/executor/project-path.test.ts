import { existsSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { PathViews } from '../../../../src/processes/views/path-views.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { ensureFolder, placeOf } from '../../../../src/sync/executor/project-path.ts';
import { stepPathProblem } from '../../../../src/sync/executor/dependency-installer.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

it("an executor takes the tree itself for the directory of a job at the project's root", () => {
  const tree = temporary();
  expect(ensureFolder(tree, '', null)).toEqual({ ok: true, value: tree });
});

it("an executor makes the folders of a job's directory that are missing", () => {
  const tree = temporary();
  mkdirSync(join(tree, 'a'));
  expect(ensureFolder(tree, 'a/b/c', null)).toEqual({ ok: true, value: join(tree, 'a/b/c') });
  expect(existsSync(join(tree, 'a/b/c'))).toBe(true);
});

it("an executor accepts a job's directory that exists already", () => {
  const tree = temporary();
  mkdirSync(join(tree, 'a/b/c'), { recursive: true });
  expect(ensureFolder(tree, 'a/b/c', null)).toMatchObject({ ok: true });
});

it.each([
  'a/link',
  'a/link/x',
  'dangling',
  'dangling/x',
  'file',
  'file/x',
  '..',
  'a/../..',
  '/etc',
  'a//b',
])(
  "an executor refuses a job's directory that is no plain path of folders in the tree: %s",
  (wrong) => {
    const outside = temporary();
    const tree = join(temporary(), 'tree');
    mkdirSync(join(tree, 'a'), { recursive: true });
    symlinkSync(outside, join(tree, 'a/link'));
    symlinkSync('nowhere', join(tree, 'dangling'));
    writeFileSync(join(tree, 'file'), '');

    expect(ensureFolder(tree, wrong, null)).toMatchObject({ ok: false });
    expect(readdirSync(outside)).toEqual([]);
  },
);

it('an executor makes no directory in a tree that is itself a link', () => {
  const linked = join(temporary(), 'tree');
  const target = temporary();
  symlinkSync(target, linked);
  expect(ensureFolder(linked, 'x', null)).toMatchObject({ ok: false });
  expect(readdirSync(target)).toEqual([]);
});

it('an executor translates the words that lead through the home to the project, where no view can be made', async () => {
  const home = temporary();
  const tree = temporary();
  const accountHome = temporary();
  const root = join(home, 'app');
  mkdirSync(root);
  const views = new PathViews({ user: null, madeList: '/dev/null', log: silentLogger });
  const place = await placeOf({ root, folder: '', home }, tree, {
    views,
    visible: [],
    accountHome,
  });
  const entered = place.enter(
    { kind: 'line', line: 'cd ~/app && cat "$HOME"/app/x ~/other' },
    place.cwd,
  );
  expect(entered).toEqual({ kind: 'line', line: `cd ${tree} && cat ${tree}/x ~/other` });
  expect(readdirSync(accountHome)).toEqual([]);
});

it('an executor shows only one of two folders whose paths in its home lead to the same place', async () => {
  const home = temporary();
  const accountHome = temporary();
  mkdirSync(join(accountHome, 'work/lib'), { recursive: true });
  symlinkSync('lib', join(accountHome, 'work/app'));
  const views = new PathViews({ user: null, madeList: '/dev/null', log: silentLogger });
  const open = vi.spyOn(views, 'open').mockResolvedValue(null);

  const request = { root: join(home, 'work'), folder: 'app', parts: ['app', 'lib'], home };
  const machine = { views, visible: [], accountHome };
  await placeOf({ ...request, shunsView: true }, temporary(), machine);

  const [, shown = []] = open.mock.lastCall ?? [];
  expect(shown.filter(({ isInHome }) => isInHome)).toMatchObject([{ folder: 'app' }]);
});

const STEP = {
  folder: '',
  run: 'true',
  tool: '',
  inputs: ['package.json', 'a/b'],
  makes: ['node_modules/', './x'],
};

it('an executor accepts a preparation whose paths lie in the project', () => {
  expect(stepPathProblem({ prepare: [STEP], builds: ['a/target'] })).toBeNull();
});

it.each([
  { what: 'folder', wish: { prepare: [{ ...STEP, folder: '../x' }] }, named: '../x' },
  {
    what: 'input',
    wish: { prepare: [{ ...STEP, inputs: ['/etc/shadow'] }] },
    named: '/etc/shadow',
  },
  { what: 'product', wish: { prepare: [{ ...STEP, makes: ['a/../../.venv'] }] }, named: '.venv' },
  { what: 'build folder', wish: { prepare: [], builds: ['../target'] }, named: '../target' },
])(
  'an executor objects to a preparation whose $what lies outside the project',
  ({ wish, named }) => {
    expect(stepPathProblem(wish)).toContain(named);
  },
);
