import { readdirSync } from 'node:fs';
import { expect, it, vi } from 'vitest';
import { FileGuard } from '../../../src/cli/init/guards.ts';
import type { Session } from '../../../src/cli/init/session.ts';
import type { ComparedRun } from '../../../src/client/compare/comparison.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

vi.mock('../../../src/cli/output/print.ts');

const folder = temporaryFolders();

function guardedProject() {
  const root = folder();
  writeTree(root, { 'src/main.rs': '' });
  const guard = new FileGuard({ root, json: true } as Session);
  return {
    save: (path: string) => writeTree(root, { [path]: 'mine' }),
    run: async (madeThere: string, madeHere: string) => {
      const there = { node: 'tower', changed: [madeThere], causes: [], return_code: 0 };
      await guard.beforeLocalRun([there as unknown as ComparedRun]);
      writeTree(root, { [madeHere]: '' });
      guard.afterLocalRun();
    },
    leftAtEnd: () => {
      guard.removeMadeFiles();
      return readdirSync(root, { recursive: true, encoding: 'utf8' }).toSorted();
    },
  };
}

it('init removes a folder that both runs have made, although its files have other names', async () => {
  const project = guardedProject();
  await project.run('target/a1/x.o', 'target/b2/x.o');
  await project.run('target/c3/y.o', 'target/d4/y.o');
  expect(project.leftAtEnd()).toEqual(['src', 'src/main.rs']);
});

it('init keeps a file that was saved in such a folder between two runs', async () => {
  const project = guardedProject();
  await project.run('out/a', 'out/b');
  project.save('out/notes');
  await project.run('out/c', 'out/d');
  expect(project.leftAtEnd()).toEqual(['out', 'out/notes', 'src', 'src/main.rs']);
});

it('init keeps a new file of an old folder that no node has made', async () => {
  const project = guardedProject();
  await project.run('src/a.rs', 'src/b.rs');
  expect(project.leftAtEnd()).toContain('src/b.rs');
});
