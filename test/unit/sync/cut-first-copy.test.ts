import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { decodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import { ExecutorOperations } from '../../../src/sync/thread/executor-operations.ts';
import { addressedCallSchema } from '../../../src/protocol/sync/tree-calls.ts';
import type { JobId } from '../../../src/util/index.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';
import { projectFoldersOf } from '../../fixtures/tree-places.ts';

const temporary = temporaryFolders();

/** Sends a git project whose link is cut once its files are placed. Then the node restarts. */
async function cutFirstCopy() {
  const root = temporary();
  const home = temporary();
  writeTree(root, { 'src/a.c': 'a\n', 'b.c': 'b\n' });
  sh(root, 'git init -q && git add . && git commit -qm first');

  const executors: ExecutorOperations[] = [];
  const trips = new RoundTrips(home, null, (_, make) => {
    const made = make();
    if (made instanceof ExecutorOperations) executors.push(made);
    return made;
  });
  let isCut = false;
  let lastOp = 'place';
  trips.link = async (frame, serve) => {
    if (isCut) throw new Error('the link is cut');
    isCut = addressedCallSchema.parse(decodeCallFrame(frame).value).call.op === lastOp;
    const answer = await serve(frame);
    if (isCut) throw new Error('the link is cut');
    return answer;
  };
  // A node keeps its trees in the folder of this name.
  const node = 'workspaces';
  const sendUntilCut = async (op = 'place'): Promise<void> => {
    isCut = false;
    lastOp = op;
    await expect(trips.begin(root, { node })).rejects.toThrow();
    trips.restart(node);
    await trips.releaseAll(node);
  };
  await sendUntilCut();

  const tree = join(projectFoldersOf({ home })[0] ?? '', '1', 'project');
  expect(existsSync(join(tree, 'b.c'))).toBe(true);
  const mendLink = (): void => {
    isCut = false;
    lastOp = 'none';
  };
  const removeSpare = () => executors.at(-1)?.remove(null);
  return { root, tree, trips, node, mendLink, sendUntilCut, removeSpare };
}

it('a tree whose first copy was cut off is spare', async () => {
  const { tree, removeSpare } = await cutFirstCopy();
  expect(await removeSpare()).toMatchObject({ kept: [] });
  expect(existsSync(tree)).toBe(false);
});

it('a tree whose first copy was cut off stays for what somebody has written into it since', async () => {
  const { tree, removeSpare } = await cutFirstCopy();
  appendFileSync(join(tree, 'b.c'), 'by hand\n');
  writeFileSync(join(tree, 'notes'), 'by hand\n');
  expect(await removeSpare()).toMatchObject({
    kept: [{ paths: [{ path: 'b.c' }, { path: 'notes' }] }],
  });
});

it('a tree that is cut off twice is spare', async () => {
  const { root, sendUntilCut, removeSpare } = await cutFirstCopy();
  writeTree(root, { 'c.c': 'c\n' });
  await sendUntilCut();
  expect(await removeSpare()).toMatchObject({ kept: [] });
});

it.each([
  { work: 'echo by hand > notes', path: 'notes' },
  { work: 'git -c user.name=a -c user.email=a@b commit -q --allow-empty -m mine', path: '.git' },
])('a tree stays for $path that was written between two cut-off rounds', async ({ work, path }) => {
  const { tree, sendUntilCut, removeSpare } = await cutFirstCopy();
  sh(tree, work);
  await sendUntilCut('look');
  expect(await removeSpare()).toMatchObject({ kept: [{ paths: [{ path }] }] });
});

it.each([{ path: 'notes' }, { path: 'b.c' }, { path: 'new/notes' }])(
  'the next round holds $path, which was written by hand into a half-sent tree',
  async ({ path }) => {
    const { root, tree, trips, node, mendLink } = await cutFirstCopy();
    writeTree(tree, { [path]: 'by hand\n' });
    mendLink();
    const { job, filled } = await trips.begin(root, { node });
    expect(filled.changes.held_back).toEqual([path]);

    await trips.take(root, 'apply', job);
    expect(readFileSync(join(root, path), 'utf8')).toBe('by hand\n');
  },
);

it('nothing is held of a half-sent tree whose files have changed only here', async () => {
  const { root, tree, trips, node, mendLink } = await cutFirstCopy();
  sh(root, 'rm -r src; echo edited > b.c');
  mendLink();
  const { filled } = await trips.begin(root, { node });
  expect(filled.changes.held_back).toEqual([]);
  expect(sh(tree, 'ls; cat b.c').stdout).toBe('b.c\nedited\n');
});

it('what a round without a job holds of a half-sent tree can be applied by the id in its notice', async () => {
  const { root, tree, trips, node, mendLink } = await cutFirstCopy();
  writeTree(tree, { notes: 'by hand\n' });
  mendLink();
  const { notices } = await trips.catchUp(root, { node });
  const [, job] = /apply (\w+)/.exec(notices.join()) ?? [];
  await trips.take(root, 'apply', job as JobId);
  expect(readFileSync(join(root, 'notes'), 'utf8')).toBe('by hand\n');
});
