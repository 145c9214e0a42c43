// A node without views links each project's path to its tree. If one project lies in another, as a
// work tree in `.claude/worktrees` does, that link is made in the outer project's tree.
import { lstatSync, mkdirSync, readdirSync, realpathSync, rmSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { MADE_LIST } from '../../../src/processes/rules/made-path.ts';
import { MadePaths } from '../../../src/processes/views/made-paths.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, seenIn, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();

const INNER = '.claude/worktrees/x';
const REMOVE = `git worktree remove ${INNER}`;
const IGNORED = { ignored: { bytesMax: 1e8, filesMax: 1000 } };

async function project(gitignore = '') {
  const root = realpathSync(temporaryFolder());
  const folder = temporaryFolder();
  const trips = new RoundTrips(folder);
  sh(root, `git init -q; echo '${gitignore}' > .gitignore; git add .; git commit -qm 1`);
  const { tree } = await trips.run(root, 'true', IGNORED);

  /** Both machines share this disk, so the link is made in the tree, where the node's path leads. */
  const addWorkTree = (inner = INNER) => {
    sh(root, `git worktree add -q --detach ${inner}`);
    const link = join(tree, inner);
    const target = temporaryFolder();
    const path = join(root, inner);
    const made = new MadePaths(join(folder, 'executor', MADE_LIST));
    made.record({ topmostMade: dirname(path), path, target });
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(target, link);
    return { link, target };
  };
  return { root, tree, addWorkTree, begin: () => trips.begin(root, IGNORED) };
}

it.each([
  { what: 'its work tree is removed', removal: REMOVE },
  { what: 'an ignored work tree is removed', removal: REMOVE, gitignore: '.claude' },
  { what: 'its folders are removed, too', removal: `${REMOVE}; rm -r .claude` },
  { what: 'a folder takes its path', removal: `${REMOVE}; mkdir ${INNER}; touch ${INNER}/file` },
])("the node's own link is dropped in silence if $what", async ({ removal, gitignore }) => {
  const { root, tree, addWorkTree, begin } = await project(gitignore);
  const { link, target } = addWorkTree();
  sh(root, removal);
  const before = seenIn(root);

  expect((await begin()).filled.notices).toEqual([]);
  expect(lstatSync(link, { throwIfNoEntry: false })?.isSymbolicLink()).not.toBe(true);
  expect(seenIn(root)).toEqual(before);
  expect(seenIn(tree)).toEqual(before);
  expect(readdirSync(target)).toEqual([]);
});

it("the node's own link stays while its work tree is there", async () => {
  const { addWorkTree, begin } = await project();
  const { link } = addWorkTree();
  await begin();
  expect(lstatSync(link).isSymbolicLink()).toBe(true);
});

it("a command's file beside the node's own link comes home without that link", async () => {
  const { root, tree, addWorkTree, begin } = await project();
  const { end } = await begin();
  addWorkTree('tasks/x');
  sh(tree, 'echo 42 > tasks/result');
  sh(root, 'git worktree remove tasks/x; rmdir tasks');
  await end();
  expect(readdirSync(join(root, 'tasks'))).toEqual(['result']);
});

it("another link in the place of the node's own is held as a change", async () => {
  const { root, addWorkTree, begin } = await project();
  const { link } = addWorkTree();
  sh(root, REMOVE);
  rmSync(link);
  symlinkSync('elsewhere', link);
  expect(JSON.stringify((await begin()).filled)).toContain('was changed while no command ran');
});
