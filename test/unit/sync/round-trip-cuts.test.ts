/**
 * Rounds after a lost answer: by the tree's receipt, or without one.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { decodeCallFrame, encodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import type { TreeCall } from '../../../src/protocol/sync/tree-calls.ts';
import { SHARED_TREE } from '../../../src/protocol/sync/tree-session.ts';
import { insertSecondLine } from '../../fixtures/portable-lines.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const opOf = (frame: Uint8Array): string =>
  (decodeCallFrame(frame).value as { call: TreeCall }).call.op;
const wordsOf = (root: string): string =>
  readFileSync(join(root, 'f'), 'utf8').trim().replaceAll('\n', ' ');

function withoutReceipts(answer: Uint8Array): Uint8Array {
  const frame = decodeCallFrame(answer);
  const { value } = frame.value as { value: object };
  return encodeCallFrame({
    ...frame,
    value: { value: { ...value, receipts: [] } },
  });
}

async function liveJob({ lacksReceipt = false } = {}) {
  const root = temporaryFolder();
  const homes = temporaryFolder();
  writeTree(root, { '.meshwork.toml': '', f: 'one\n' });
  const trips = new RoundTrips(homes);
  const link = { loses: '', isDelivered: true };
  trips.link = async (call, serve) => {
    const op = opOf(call);
    if (op !== link.loses)
      return lacksReceipt && op === 'look' ? withoutReceipts(await serve(call)) : serve(call);
    if (link.isDelivered) await serve(call);
    throw new Error('the link is cut');
  };
  const job = await trips.begin(root, { isLive: true });
  const cut = async (loses: string, isDelivered = true): Promise<void> => {
    Object.assign(link, { loses, isDelivered });
    expect((await job.tick()).fault?.code).toBe('away');
    link.loses = '';
    trips.restart();
  };
  return { root, homes, trips, job, cut };
}

describe.runIf(thorough)(
  'a line is appended here, the link is cut during `place`, and the job edits the file',
  () => {
    it.each([
      {
        lacksReceipt: false,
        isDelivered: true,
        edit: insertSecondLine('there', 'f'),
        words: 'one there here',
        held: [],
      },
      { lacksReceipt: false, isDelivered: true, edit: 'echo one > f', words: 'one', held: [] },
      {
        lacksReceipt: false,
        isDelivered: true,
        edit: 'perl -pi -e s/here/there/ f',
        words: 'one there',
        held: [],
      },
      {
        lacksReceipt: false,
        isDelivered: false,
        edit: 'echo there >> f',
        words: 'one here there',
        held: [],
      },
      {
        lacksReceipt: true,
        isDelivered: true,
        edit: insertSecondLine('there', 'f'),
        words: 'one there here',
        held: [],
      },
      {
        lacksReceipt: true,
        isDelivered: true,
        edit: 'echo there >> f',
        words: 'one here there',
        held: [],
      },
      { lacksReceipt: true, isDelivered: false, edit: 'true', words: 'one here', held: [] },
      // So a node leaves a file if it dies between making and writing it.
      { lacksReceipt: true, isDelivered: false, edit: ': > f', words: 'one here', held: [] },
      {
        lacksReceipt: true,
        isDelivered: true,
        edit: 'perl -pi -e s/here/there/ f',
        words: 'one here',
        held: ['f'],
      },
    ])(
      'a line appended here, a cut during `place` and $edit there leave $words on both sides (no receipt: $lacksReceipt, delivered: $isDelivered)',
      async ({ isDelivered, edit, words, held, ...node }) => {
        const { root, trips, job, cut } = await liveJob(node);
        sh(root, 'echo here >> f');
        await cut('place', isDelivered);
        sh(job.tree, edit);
        const { changes } = await job.end();
        expect(wordsOf(root)).toBe(words);
        expect(wordsOf(job.tree)).toBe(words);
        expect(changes).toMatchObject({ held_back: held, conflicts: [] });
        await trips.take(root, 'apply', job.job);
        expect(wordsOf(root)).toBe(held.length === 0 ? words : 'one there');
      },
    );
  },
);

it('several cut scans in a row are not taken for a restore from a backup', async () => {
  const { root, job, cut } = await liveJob();
  for (const isDelivered of [true, true, false, true, false]) await cut('look', isDelivered);
  sh(job.tree, 'echo there >> f');
  expect((await job.end()).notices).toEqual([]);
  expect(wordsOf(root)).toBe('one there');
});

it('a round merges nothing at a path that an earlier release was placing when it died', async () => {
  const { root, homes, trips, job } = await liveJob();
  const projects = join(homes, 'origin/projects');
  const pair = join(projects, readdirSync(projects)[0] ?? '', `agreed/executor.${SHARED_TREE}`);
  writeFileSync(
    join(pair, 'sending'),
    '[["f",{"kind":"file","size":9,"mode":420,"timeUs":1,"hash":null}]]\n',
  );
  trips.restart();
  sh(root, 'echo here >> f');
  sh(job.tree, 'printf "there\\nhere\\n" >> f');
  expect((await job.end()).changes.held_back).toEqual(['f']);
  expect(wordsOf(root)).toBe('one here');
});
