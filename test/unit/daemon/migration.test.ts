import { hash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliCompressSync, constants } from 'node:zlib';
import { beforeEach, expect, it } from 'vitest';
import { PackedChanges } from '../../../src/daemon/migration/packed-changes.ts';
import { HOUR_MS, MIB } from '../../../src/util/index.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

// `test/mesh/old-home.test.ts` has packs of real releases. These are the ones that it lacks.
const ATTEMPT = '01ARZ3NDEKTSV4RRFFQ69G5FAV.1';
const FAST = { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } };

const number = (value: number): Buffer =>
  value < 0x80
    ? Buffer.of(value)
    : Buffer.concat([Buffer.of(0x80 + (value % 0x80)), number(Math.floor(value / 0x80))]);
const text = (value: string): Buffer => Buffer.concat([number(value.length), Buffer.from(value)]);
const sha256 = (bytes: Buffer): Buffer => hash('sha256', bytes, 'buffer');

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

function file(path: string, ...pieces: Buffer[]): Buffer {
  const whole = Buffer.concat(pieces);
  const ofPieces =
    pieces.length > 1 ? pieces.flatMap((one) => [sha256(one), number(one.length)]) : [];
  const facts = [whole.length, 0o755, 0].map(number);
  return Buffer.concat([Buffer.of(0, 0), text(path), ...facts, sha256(whole), ...ofPieces]);
}

const link = (path: string, target: string): Buffer =>
  Buffer.concat([Buffer.of(1, 0), text(path), text(target)]);

function packOf(entries: readonly Buffer[], pieces: readonly Buffer[]): Buffer {
  const lists = Buffer.concat([number(entries.length), ...entries, Buffer.of(0, 0)]);
  const blocks = pieces.flatMap((piece) => {
    const body = brotliCompressSync(piece, FAST);
    return [
      Buffer.of(1),
      uint32(1),
      uint32(body.length),
      sha256(piece),
      uint32(piece.length),
      body,
    ];
  });
  return Buffer.concat([Buffer.from('MWCP\x01'), uint32(lists.length).swap32(), lists, ...blocks]);
}

const ONE = Buffer.from('one\n');
const TWO = Buffer.from('two\n');
const PACK = packOf([file('a', ONE), file('b', TWO)], [ONE, TWO]);

const temporaryFolder = temporaryFolders();
let workspaces: string;
let packFile: string;
let folder: string;
let changes: PackedChanges;

function write(path: string, content: string | Buffer): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
}

beforeEach(() => {
  workspaces = temporaryFolder();
  packFile = join(workspaces, 'changes-for/origin', `${ATTEMPT}.pack`);
  folder = join(workspaces, 'unpacked-changes', ATTEMPT);
  changes = new PackedChanges(workspaces);
  write(packFile, PACK);
});

it('a large file is joined from its compressed pieces, with its mode', async () => {
  const pieces = [Buffer.alloc(2 * MIB, 'a'), Buffer.alloc(MIB, 'b')];
  write(packFile, packOf([file('bin/large', ...pieces)], pieces.toReversed()));
  await changes.notices();
  expect(readFileSync(join(folder, 'files/bin/large')).equals(Buffer.concat(pieces))).toBe(true);
  expect(statSync(join(folder, 'files/bin/large')).mode & 0o100).toBe(0o100);
});

it('a pack that is cut off gives its whole files, and is kept beside them', async () => {
  const cut = PACK.subarray(0, -3);
  write(packFile, cut);
  await changes.sweep(HOUR_MS);
  expect(await changes.notices()).toEqual([expect.stringContaining('damaged.txt')]);
  expect(readdirSync(join(folder, 'files'))).toEqual(['a']);
  expect(readFileSync(join(folder, 'damaged.pack'))).toEqual(cut);
});

it('no damaged byte makes a file with wrong content, or keeps the pack from being named', async () => {
  for (let at = 0; at < PACK.length; at += 3) {
    rmSync(workspaces, { recursive: true });
    write(packFile, PACK.map((byte, index) => (index === at ? byte ^ 0xff : byte)) as Buffer);
    expect(await changes.notices()).toEqual([expect.stringContaining(folder)]);
    const a = join(folder, 'files/a');
    expect(existsSync(a) ? readFileSync(a) : ONE).toEqual(ONE);
  }
});

it.each([
  { way: '`..`', entries: () => [file('../../../outside/a', ONE)] },
  {
    way: 'a link',
    entries: (outside: string) => [link('l', outside), file('l/a', ONE), link('l/b', 'a')],
  },
])('nothing is written outside of the folder through $way', async ({ entries }) => {
  const outside = join(workspaces, 'outside');
  mkdirSync(outside);
  write(packFile, packOf(entries(outside), [ONE]));
  await changes.notices();
  expect(readdirSync(outside)).toEqual([]);
});

it('what a crash has left midway is made anew', async () => {
  write(join(`${folder}.tmp`, 'files/a'), 'on');
  await changes.notices();
  expect(readFileSync(join(folder, 'files/a'))).toEqual(ONE);
  expect(readdirSync(dirname(folder))).toEqual([ATTEMPT]);
});

it('a crash before the mark does not replace what the user has edited since', async () => {
  write(join(folder, 'files/a'), 'edited');
  await changes.sweep(HOUR_MS);
  expect(readFileSync(join(folder, 'files/a'), 'utf8')).toBe('edited');
});

it('a pack that cannot be unpacked now is named, and stays', async () => {
  write(dirname(folder), 'a file is in the way');
  await changes.sweep(HOUR_MS);
  expect(await changes.notices()).toEqual([expect.stringContaining(packFile)]);
  expect(readFileSync(packFile)).toEqual(PACK);
});

it('while an upgrade may still go back, the earlier release finds all its files', async () => {
  write(join(workspaces, 'sent/manifest'), '');
  await changes.notices();
  await changes.sweep(HOUR_MS - 1);
  expect(readFileSync(packFile)).toEqual(PACK);
  expect(existsSync(join(workspaces, 'sent/manifest'))).toBe(true);
});

it('later only the plain files are left', async () => {
  write(join(workspaces, 'sent/manifest'), '');
  await changes.sweep(HOUR_MS);
  expect(readdirSync(dirname(packFile))).toEqual([]);
  expect(existsSync(join(workspaces, 'sent'))).toBe(false);
  expect(readdirSync(join(folder, 'files'))).toEqual(['a', 'b']);
});

it('a folder that the user has deleted does not come back', async () => {
  await changes.notices();
  rmSync(folder, { recursive: true });
  expect(await changes.notices()).toEqual([]);
});
