import { statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { mayHaveChangedSince } from '../../../src/platform/files/disk-clock.ts';
import type { TreeCall } from '../../../src/protocol/sync/tree-calls.ts';
import { decodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const opOf = (frame: Uint8Array): string =>
  (decodeCallFrame(frame).value as { call: TreeCall }).call.op;

it('a round does not ask for the hash of a file that a command wrote in its last moment, and that has come home', async () => {
  const root = temporaryFolder();
  sh(root, 'git init -q; echo keep > keep; git add .');
  const mesh = new RoundTrips(temporaryFolder());
  const { tree, end } = await mesh.begin(root);
  const made = join(tree, 'made');
  mesh.link = async (call, serve) => {
    if (opOf(call) === 'look') writeFileSync(made, 'made\n');
    if (opOf(call) === 'finish')
      await expect.poll(() => mayHaveChangedSince(statSync(made).ctimeMs, Date.now())).toBe(false);
    return serve(call);
  };
  await end();
  expect(sh(root, 'cat made').stdout).toBe('made\n');

  const calls: string[] = [];
  mesh.link = (call, serve) => {
    calls.push(opOf(call));
    return serve(call);
  };
  await mesh.begin(root);
  expect(calls).toEqual(['look']);
});

it('files that only have new times count for the progress of a round, but not as sent', async () => {
  const root = temporaryFolder();
  sh(root, 'git init -q; echo a > a; echo b > b; git add .');
  const mesh = new RoundTrips(temporaryFolder());
  await (await mesh.begin(root)).end();

  sh(root, 'touch a b');
  const { filled } = await mesh.begin(root);
  expect(mesh.lastProgress).toMatchObject({ files: 2, filesInAll: 2, bytesInAll: 0 });
  expect(filled.sent).toEqual({ files: 0, bytes: 0 });
});
