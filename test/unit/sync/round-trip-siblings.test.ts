// A further work tree costs its differences: the node copies the rest from the trees of the others.
import { createHash } from 'node:crypto';
import { lstatSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { TreeCall } from '../../../src/protocol/sync/tree-calls.ts';
import { decodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import { KIB, MIB } from '../../../src/util/units.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, seenIn, sh } from '../../fixtures/round-trips.ts';
import { drawBytes } from '../../fixtures/seed.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();

const SAME_REPOSITORY = { repository: 'a'.repeat(32) };
const SMALL_BYTES = 2 * KIB;
const LARGE_BYTES = 2 * MIB + KIB;
const SIZES = { 'lib/a': SMALL_BYTES, 'lib/b': SMALL_BYTES, one: LARGE_BYTES, two: LARGE_BYTES };
const ALL_BYTES = 2 * (SMALL_BYTES + LARGE_BYTES);

const contentOf = (seed: string, bytes: number): Buffer =>
  Buffer.alloc(bytes, createHash('sha256').update(seed).digest());
const opOf = (frame: Uint8Array): string =>
  (decodeCallFrame(frame).value as { call: TreeCall }).call.op;

/** @param differing these files have another content of the same size */
function workTree(differing: readonly string[] = []): string {
  const root = temporaryFolder();
  writeTree(root, { '.meshwork.toml': '', 'lib/empty': '' });
  for (const [path, bytes] of Object.entries(SIZES))
    writeFileSync(join(root, path), contentOf(differing.includes(path) ? 'other' : path, bytes));
  return root;
}

async function nodeWithFirstTree() {
  const trips = new RoundTrips(temporaryFolder());
  const { tree: firstTree } = await trips.run(workTree(), 'true', SAME_REPOSITORY);

  /** Starts a command, and checks that its tree is like its work tree. */
  const send = async (root: string, options = SAME_REPOSITORY) => {
    const begun = await trips.begin(root, options);
    expect(seenIn(begun.tree)).toEqual(seenIn(root));
    expect((await begun.end()).changes).toMatchObject({ returned: [], held_back: [] });
    return begun;
  };
  return { trips, firstTree, send };
}

it('a further work tree is sent only the files that differ', async () => {
  const { send } = await nodeWithFirstTree();
  const { sentBytes } = await send(workTree(['lib/a', 'two']));
  expect(sentBytes).toBe(SMALL_BYTES + LARGE_BYTES);
});

it('a round measures what the node has copied from another work tree', async () => {
  const { send } = await nodeWithFirstTree();
  const { copiedThere } = (await send(workTree())).filled;
  expect(copiedThere?.bytes).toBeGreaterThanOrEqual(ALL_BYTES);
  expect(copiedThere?.ms).toBeGreaterThan(0);
});

it('a further tree has files of its own, with the modes and times of its work tree', async () => {
  const { trips, send } = await nodeWithFirstTree();
  const root = workTree();
  sh(root, 'chmod 755 lib/a one; touch -t 202001020304 lib/a one');
  const { tree, sentBytes } = await send(root);

  expect(sentBytes).toBe(0);
  for (const path of ['lib/a', 'one']) {
    const { mtimeMs } = lstatSync(join(root, path));
    expect(lstatSync(join(tree, path))).toMatchObject({ nlink: 1, mtimeMs });
  }
  expect(await trips.unexplained(root)).toEqual([]);
});

it.runIf(thorough).each([
  {
    change: 'were written in place and have their old times',
    line: 'for f in lib/a one; do touch -r $f t; printf x | dd of=$f conv=notrunc 2>&1; touch -r t $f; done',
    sentBytes: SMALL_BYTES + LARGE_BYTES,
  },
  { change: 'were only touched', line: 'touch lib/a one', sentBytes: 0 },
  {
    change: 'lie behind links',
    line: 'mv lib moved; ln -s moved lib; mv one 1; ln -s 1 one',
    sentBytes: 2 * SMALL_BYTES + LARGE_BYTES,
  },
  { change: 'are gone with their tree', line: 'rm -r "$PWD"', sentBytes: ALL_BYTES },
])(
  "a further tree gets the right files if the other one's $change",
  async ({ line, sentBytes }) => {
    const { firstTree, send } = await nodeWithFirstTree();
    expect(sh(firstTree, line).status).toBe(0);
    expect((await send(workTree())).sentBytes).toBe(sentBytes);
  },
);

it.runIf(thorough)('a further tree takes its files from several others', async () => {
  const { send } = await nodeWithFirstTree();
  const second = workTree();
  sh(second, 'rm lib/a one');
  await send(second);
  expect((await send(workTree())).sentBytes).toBe(0);
});

it.runIf(thorough)('a tree takes nothing from that of another repository', async () => {
  const { send } = await nodeWithFirstTree();
  const { sentBytes } = await send(workTree(), { repository: 'b'.repeat(32) });
  expect(sentBytes).toBe(ALL_BYTES);
});

it.runIf(thorough)('hard links within a further work tree arrive as such', async () => {
  const { send } = await nodeWithFirstTree();
  const root = workTree(['lib/a']);
  const linked = ['lib/a', 'lib/b', 'one'];
  for (const path of linked) sh(root, `ln ${path} ${path}.twin`);
  const { tree, sentBytes } = await send(root);

  const inodeOf = (path: string): number => lstatSync(join(tree, path)).ino;
  for (const path of linked) expect(inodeOf(`${path}.twin`), path).toBe(inodeOf(path));
  expect(sentBytes).toBe(SMALL_BYTES);
});

it.runIf(thorough).each([
  { what: 'the first offers', op: 'place', count: 1, isDelivered: true },
  { what: 'a later offer', op: 'place', count: 2, isDelivered: false },
  { what: 'a file that differs', op: 'stage', count: 2, isDelivered: true },
])('a further tree is completed after a cut at $what', async ({ op, count, isDelivered }) => {
  const { trips, send } = await nodeWithFirstTree();
  const root = workTree(['lib/a', 'two']);
  const served: Promise<unknown>[] = [];
  let calls = 0;
  trips.link = async (call, serve) => {
    const wasCut = calls >= count;
    if (opOf(call) === op) calls += 1;
    if (calls < count) return serve(call);
    if (isDelivered && !wasCut) served.push(serve(call));
    throw new Error('the link is cut');
  };
  await expect(trips.begin(root, SAME_REPOSITORY)).rejects.toThrow('the link is cut');

  await Promise.all(served);
  trips.link = (call, serve) => serve(call);
  trips.restart();
  await trips.releaseAll();
  await send(root);
});

const PACK = '.git/objects/pack/*.pack';

/** Two work trees whose history is larger than their files. The node has a tree of the first. */
async function nodeWithHistory() {
  const trips = new RoundTrips(temporaryFolder());
  const first = temporaryFolder();
  const second = temporaryFolder();
  writeFileSync(join(first, 'old'), drawBytes(LARGE_BYTES));
  const commit = 'git add -A; git -c user.name=A -c user.email=a@b commit -qm step';
  const history = `git init -q; ${commit}; rm old; echo 1 > a; ${commit}; git gc -q`;
  expect(sh(first, `set -e; ${history}; git worktree add -q '${second}'`).status).toBe(0);
  const { tree: firstTree } = await trips.run(first, 'true', SAME_REPOSITORY);

  const sendSecond = async () => {
    let linkBytes = 0;
    trips.link = (call, serve) => {
      linkBytes += call.length;
      return serve(call);
    };
    const { tree } = await trips.run(second, 'true', SAME_REPOSITORY);
    return { tree, linkBytes };
  };
  return { firstTree, sendSecond };
}

it.runIf(thorough)('a further tree copies its history from another one', async () => {
  const { firstTree, sendSecond } = await nodeWithHistory();
  const { tree, linkBytes } = await sendSecond();
  expect(linkBytes).toBeLessThan(MIB);

  sh(firstTree, `chmod u+w ${PACK}; for pack in ${PACK}; do echo > $pack; done`);
  expect(sh(tree, 'git fsck && git cat-file -e HEAD~:old').status).toBe(0);
});

it.runIf(thorough).each([
  {
    change: 'is damaged',
    line: `chmod u+w ${PACK}; printf damage | dd of=$(echo ${PACK}) bs=1 seek=99999 conv=notrunc`,
  },
  { change: 'is gone', line: `rm -f ${PACK}` },
])("a further tree is sent its history if the other one's $change", async ({ line }) => {
  const { firstTree, sendSecond } = await nodeWithHistory();
  expect(sh(firstTree, line).status).toBe(0);
  const { tree } = await sendSecond();
  expect(sh(tree, 'git fsck && git cat-file -e HEAD~:old').status).toBe(0);
});
