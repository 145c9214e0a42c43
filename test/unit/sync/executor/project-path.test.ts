import { existsSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { PathViews } from '../../../../src/processes/views/path-views.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { ensureFolder, placeOf } from '../../../../src/sync/executor/project-path.ts';
import { stepPathProblem } from '../../../../src/sync/executor/dependency-installer.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const temporary = temporaryFolders();

it("an executor makes a job's directory, never through a link", () => {
  const outside = temporary();
  const tree = join(temporary(), 'tree');
  mkdirSync(join(tree, 'a'), { recursive: true });
  symlinkSync(outside, join(tree, 'a/link'));
  symlinkSync('nowhere', join(tree, 'dangling'));
  writeFileSync(join(tree, 'file'), '');
  expect(ensureFolder(tree, '', null)).toEqual({ ok: true, value: tree });
  expect(ensureFolder(tree, 'a/b/c', null)).toEqual({ ok: true, value: join(tree, 'a/b/c') });
  expect(ensureFolder(tree, 'a/b/c', null)).toMatchObject({ ok: true });
  expect(existsSync(join(tree, 'a/b/c'))).toBe(true);
  for (const wrong of [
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
  ]) {
    expect(ensureFolder(tree, wrong, null), wrong).toMatchObject({ ok: false });
  }
  expect(readdirSync(outside)).toEqual([]);
  symlinkSync(tree, join(outside, 'tree'));
  expect(ensureFolder(join(outside, 'tree'), 'x', null)).toMatchObject({ ok: false });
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

it('an executor finds what a preparation must not name', () => {
  const step = {
    folder: '',
    run: 'true',
    tool: '',
    inputs: ['package.json', 'a/b'],
    makes: ['node_modules/', './x'],
  };
  expect(stepPathProblem({ prepare: [step], builds: ['a/target'] })).toBeNull();
  expect(stepPathProblem({ prepare: [{ ...step, folder: '../x' }] })).toContain('../x');
  expect(stepPathProblem({ prepare: [{ ...step, inputs: ['/etc/shadow'] }] })).toContain(
    '/etc/shadow',
  );
  expect(stepPathProblem({ prepare: [{ ...step, makes: ['a/../../.venv'] }] })).toContain('.venv');
  expect(stepPathProblem({ prepare: [], builds: ['../target'] })).toContain('../target');
});
