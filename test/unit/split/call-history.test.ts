import { join } from 'node:path';
import { expect, it } from 'vitest';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { callHistory, historyToPlanBy } from '../../../src/split/suites/call-history.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();
const WORDS = ['pytest'];

/** The history of a further work tree, after a run in the main one in which `a.py` took 5 s and failed. */
async function historyOfFurther(ownCostsMs: [string, number][]) {
  const home = homeAt(newFolder());
  const main = newFolder();
  const further = newFolder();
  writeTree(further, { '.git': `gitdir: ${join(main, '.git/worktrees/further')}\n` });

  const empty = await callHistory(home, main, WORDS).read();
  await callHistory(home, main, WORDS).write({
    ...empty,
    costs_ms: [['a.py', 5000]],
    failed: ['a.py'],
  });
  await callHistory(home, further, WORDS).write({ ...empty, costs_ms: ownCostsMs });
  return historyToPlanBy(home, further, WORDS);
}

it('the first split run in a further work tree knows the times of the main one', async () => {
  expect((await historyOfFurther([])).costs_ms).toEqual([['a.py', 5000]]);
});

it('a further work tree takes no results from the main one', async () => {
  expect((await historyOfFurther([])).failed).toEqual([]);
});

it('a work tree that has times of its own is planned by those', async () => {
  expect((await historyOfFurther([['a.py', 70]])).costs_ms).toEqual([['a.py', 70]]);
});
