/** The `.jj` beside a `.git` travels one way. These tests imitate jj by writing its files. */
import { expect, it } from 'vitest';
import { RoundsInProcess } from '../fixtures/rounds-mesh.ts';

const inProcess = new RoundsInProcess();
const SHARED_WITH_JJ = { a: 'a\n', '.jj/.gitignore': '/*\n', '.jj/state': '1\n' };
const OPERATION = 'echo 2 > .jj/state; echo 2 > .jj/operation';

it('`workspaces check` has a reason for what jj has changed there', async () => {
  const p = await inProcess.project(SHARED_WITH_JJ);
  await p.run('n1', OPERATION);
  const { trees } = await inProcess.node('here').call('workspaces_check', { cwd: p.root });
  expect(trees).toMatchObject([{ differences: [{ path: '.jj', reason: 'jj_state' }] }]);
});

it('what jj has changed there stays there, and does not keep the tree', async () => {
  const p = await inProcess.project(SHARED_WITH_JJ);
  await p.run('n1', OPERATION);
  expect(p.text('.jj/state')).toBe('1\n');

  await inProcess.node('n1').call('workspaces_rm', { names: [] });
  const { workspaces } = await inProcess.node('n1').call('workspaces', {});
  expect(workspaces.map(({ root }) => root)).not.toContain(p.root);
});

it.each([
  { line: 'true || jj log', isTold: true },
  { line: 'echo jj', isTold: false },
])('`$line` is told that the changes of jj stay there: $isTold', async ({ line, isTold }) => {
  const p = await inProcess.project(SHARED_WITH_JJ);
  const { notices } = await p.run('n1', line);
  expect(notices.join().includes("jj's own state")).toBe(isTold);
});
