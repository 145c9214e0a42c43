import { appendFileSync, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { decodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import { ExecutorOperations } from '../../../src/sync/thread/executor-operations.ts';
import { addressedCallSchema } from '../../../src/protocol/sync/tree-calls.ts';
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
  return { root, tree, sendUntilCut, removeSpare: () => executors.at(-1)?.remove(null) };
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
