// The origin knows the unchanged chunks of a large file by their CRC-32, which can be deceived.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { CHUNK_BYTES_MAX } from '../../../src/protocol/sync/chunks.ts';
import { TREE_ANSWERS, type TreeCall } from '../../../src/protocol/sync/tree-calls.ts';
import { decodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import { Chunker } from '../../../src/sync/files/chunker.ts';
import { hashOf } from '../../../src/sync/files/file-content.ts';
import { MIB } from '../../../src/util/units.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { listedContent, withSameCrc } from '../../fixtures/crc-collision.ts';
import { RoundTrips } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();

const OLD = listedContent();
const COLLIDING = withSameCrc(OLD, 4 * MIB);

const withInsert = (bytes: Buffer): Buffer => Buffer.concat([Buffer.from('x'), bytes]);
const hashIn = (folder: string): string => hashOf(readFileSync(join(folder, 'image')));
const opOf = (frame: Uint8Array): string =>
  (decodeCallFrame(frame).value as { call: TreeCall }).call.op;

function trueChunksOf(bytes: Buffer) {
  const chunker = new Chunker();
  chunker.add(bytes);
  return chunker.finish();
}

async function nodeWithOldFile() {
  const root = temporaryFolder();
  const home = temporaryFolder();
  const trips = new RoundTrips(home);
  writeFileSync(join(root, '.meshwork.toml'), '');

  /** Saves a version, checks that the next job finds it, and tells what crossed the link. */
  const send = async (bytes: Buffer) => {
    const ops: string[] = [];
    const messages: unknown[] = [];
    trips.link = async (call, serve) => {
      const answer = await serve(call);
      ops.push(opOf(call));
      messages.push(decodeCallFrame(call).value, decodeCallFrame(answer).value);
      return answer;
    };
    writeFileSync(join(root, 'image'), bytes);
    const { tree, end } = await trips.begin(root);
    expect(hashIn(tree)).toBe(hashOf(bytes));
    await end();
    return { ops, messages, tries: ops.filter((op) => op === 'place').length };
  };
  const listOf = (bytes: Buffer): string => {
    const paths = readdirSync(home, { recursive: true, encoding: 'utf8' });
    return join(home, paths.find((path) => path.endsWith(`chunks/${hashOf(bytes)}`)) ?? 'none');
  };

  await send(OLD);
  return { root, trips, send, listOf };
}

it('an edit that keeps the checksum of its chunk arrives at the second try', async () => {
  expect(crc32(COLLIDING)).toBe(crc32(OLD));
  const { send } = await nodeWithOldFile();
  expect((await send(COLLIDING)).tries).toBe(2);
});

describe.runIf(thorough)('checksums of chunks', () => {
  it('a collision leaves the true list', async () => {
    const { send, listOf } = await nodeWithOldFile();
    await send(COLLIDING);
    const list = TREE_ANSWERS.chunks.parse(JSON.parse(readFileSync(listOf(COLLIDING), 'utf8')));
    expect(list).toEqual(trueChunksOf(COLLIDING));
  });

  it('a collision in a round that is cut does not mislead the next edit', async () => {
    const { root, trips, send } = await nodeWithOldFile();
    writeFileSync(join(root, 'image'), COLLIDING);
    trips.link = (call, serve) =>
      opOf(call) === 'place' ? Promise.reject(new Error('the link is cut')) : serve(call);
    await expect(trips.begin(root)).rejects.toThrow('the link is cut');

    trips.link = (call, serve) => serve(call);
    trips.restart();
    await trips.releaseAll();
    expect(hashIn((await trips.run(root, 'true')).tree)).toBe(hashOf(COLLIDING));
    expect((await send(withInsert(COLLIDING))).tries).toBe(1);
  });

  it('a chunk with the checksum of the equal chunks before it arrives', async () => {
    const { send } = await nodeWithOldFile();
    const zeros = Buffer.alloc(OLD.length);
    await send(zeros);
    const { tries } = await send(withSameCrc(zeros, 4.5 * CHUNK_BYTES_MAX));
    expect(tries).toBeLessThanOrEqual(2);
  });

  it("a job's edit that keeps the checksum comes home, and can be undone", async () => {
    const { root, trips } = await nodeWithOldFile();
    const { job, tree, end } = await trips.begin(root);
    writeFileSync(join(tree, 'image'), COLLIDING);
    await end();
    expect(hashIn(root)).toBe(hashOf(COLLIDING));

    await trips.take(root, 'undo', job);
    expect(hashIn(root)).toBe(hashOf(OLD));
  });

  it('no checksum crosses the link', async () => {
    const { send } = await nodeWithOldFile();
    const { ops, messages } = await send(COLLIDING);
    expect(ops).toContain('chunks');
    expect(JSON.stringify(messages)).not.toContain('"crc"');
  });

  it('a stored list without checksums is still used', async () => {
    const { send, listOf } = await nodeWithOldFile();
    writeFileSync(listOf(OLD), JSON.stringify(trueChunksOf(OLD)));
    expect((await send(COLLIDING)).ops).not.toContain('chunks');
  });
});
