import { brotliCompressSync, constants } from 'node:zlib';
import * as fc from 'fast-check';
import { resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { magic, varint } from '../../../src/compat/packs/byte-codec.ts';
import {
  CHANGE_HEAD_BYTES,
  decodeChangeHead,
  decodeChangeList,
  encodeChangeList,
} from '../../../src/compat/packs/change-pack.ts';
import {
  decodeManifest,
  encodeManifest,
  type Manifest,
  type ManifestEntry,
  objectsOf,
  sortEntries,
} from '../../../src/compat/packs/manifest-codec.ts';
import type { ObjectHash, TreePath } from '../../../src/protocol/sync/manifest.ts';
import {
  BLOCK_HEAD_BYTES,
  decodePack,
  encodeBlock,
  OBJECT_HEAD_BYTES,
  type PackedObject,
} from '../../../src/compat/packs/object-pack.ts';
import { anyCharacter } from '../../fixtures/any-text.ts';
import { drawSeed } from '../../fixtures/seed.ts';
import { firstOf } from '../../fixtures/short-run.ts';
import { sized, thorough } from '../../fixtures/soak.ts';
import { sha256 } from '../../fixtures/sent-project.ts';

const HUGE_MANIFEST_MS_MAX = 600_000;
const RUNS = sized(10_000, 500);
const hashOf = (byte: number): ObjectHash =>
  byte.toString(16).padStart(2, '0').repeat(32) as ObjectHash;
const MiB = 1024 * 1024;

/** No check: what a hostile sender could write. */
const at = (path: string): TreePath => path as TreePath;
const file = (
  path: string,
  more: Partial<Extract<ManifestEntry, { kind: 'file' }>> = {},
): ManifestEntry => ({
  kind: 'file',
  path: at(path),
  size: 5,
  mode: 0o644,
  mtimeMs: 1_790_000_000_123,
  hash: hashOf(path.length & 0xff),
  chunks: null,
  ...more,
});
const link = (path: string, target: string): ManifestEntry => ({
  kind: 'link',
  path: at(path),
  target,
});
const folder = (path: string): ManifestEntry => ({ kind: 'folder', path: at(path) });
const sorted = (...entries: ManifestEntry[]): Manifest => ({ entries: sortEntries(entries) });
const refusal = (manifest: Manifest): string => {
  const decoded = decodeManifest(encodeManifest(manifest));
  return decoded.ok ? 'taken' : decoded.error;
};

/** It stands for 320 MB of paths, which `encodeManifest` would take many seconds to compare. */
function manifestOfLongFolders(): Uint8Array {
  const folderKind = varint(2);
  const prefix = 'a'.repeat(4000);
  const names = Array.from({ length: 80_000 }, (_, index) => String(index).padStart(5, '0'));
  const entries = names.map((name, index) => {
    const previous = names[index - 1];
    if (previous === undefined)
      return folderKind + varint(0) + varint(prefix.length + name.length) + prefix + name;
    const shared = name.split('').findIndex((digit, place) => digit !== previous[place]);
    const rest = name.slice(shared);
    return folderKind + varint(prefix.length + shared) + varint(rest.length) + rest;
  });
  return Buffer.from(magic('MWMF') + varint(entries.length) + entries.join(''), 'latin1');
}

const PATH_NAMES = [
  'a',
  'b',
  'A',
  'src',
  '.',
  '..',
  '',
  '.git',
  '.GIT',
  'git~1',
  '.g\xe2\x80\x8cit',
  'hooks',
  'HEAD',
  'x\0',
  'new\nline',
  '\xff',
  '.claude',
  '\\',
  'refs',
];
const anyPath = fc.oneof(
  fc
    .array(fc.constantFrom(...PATH_NAMES), { minLength: 1, maxLength: 4 })
    .map((parts) => parts.join('/')),
  fc.string({ unit: anyCharacter, maxLength: 8 }),
);
const anyEntry: fc.Arbitrary<ManifestEntry> = fc.oneof(
  fc
    .record({ path: anyPath, size: fc.nat(9), mode: fc.nat(0o1777), mtimeMs: fc.nat() })
    .map(({ path, ...more }) => file(path, more)),
  fc.record({ path: anyPath, target: anyPath }).map(({ path, target }) => link(path, target)),
  anyPath.map(folder),
) as fc.Arbitrary<ManifestEntry>;
const anyEntries = fc
  .tuple(fc.array(anyEntry, { maxLength: 6 }), fc.integer({ min: 0, max: 3 }))
  .map(([entries, order]) => (order === 0 ? entries : sortEntries(entries)));
const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 });

function damaged(bytes: Uint8Array, changes: readonly (readonly [number, number])[]): Uint8Array {
  const copy = Uint8Array.from(bytes);
  for (const [where, value] of changes) if (copy.length > 0) copy[where % copy.length] = value;
  return copy;
}

/** Judges without the code that is tested, by what the platform makes of each path. */
function expectInside(
  entries: readonly ManifestEntry[],
  { isManifest }: { isManifest: boolean },
): void {
  const paths = new Set(entries.map((entry) => entry.path as string));
  expect(paths.size).toBe(entries.length);
  for (const { path, kind } of entries) {
    expect(resolve('/root/of/tree', path)).toBe(`/root/of/tree/${path}`);
    expect(path).not.toContain('\0');
    const parts = path.split('/');
    for (const part of parts) {
      const name = Buffer.from(part, 'latin1')
        .toString('utf8')
        .replaceAll(/\p{Cf}/gu, '')
        .toLowerCase();
      if (part !== '.git') expect(name).not.toMatch(/^(\.git|git~1)[. ]*$/);
    }
    // The folder of hooks, which is empty, and nothing that would be run.
    if (isManifest && kind !== 'folder') expect(path).not.toMatch(/(^|\/)\.git\/hooks/);
    if (isManifest) expect(path).not.toMatch(/(^|\/)\.git\/(hooks\/|logs)/);
    parts
      .slice(1)
      .forEach((_, index) => expect(paths.has(parts.slice(0, index + 1).join('/'))).toBe(false));
  }
}

/** The same runs each time, and others: a failure prints its seed and path. */
const seeds = firstOf([4711, drawSeed()], 1);

describe('manifests in binary', () => {
  const whole = sorted(
    file('a-b'),
    file('a/b', { mode: 0o755 }),
    file('caf\xc3\xa9\n.txt', { size: 0 }),
    file('a/big', {
      size: 3 * MiB,
      chunks: [
        { hash: hashOf(1), size: 2 * MiB },
        { hash: hashOf(2), size: MiB },
      ],
    }),
    link('l', 'a/b'),
    folder('empty'),
    file('.git/HEAD'),
    folder('.git/refs'),
    file('far', { mtimeMs: 2 ** 45 + 1 }),
  );

  it('manifests in binary come back as they were', () => {
    expect(decodeManifest(encodeManifest(whole))).toEqual({ ok: true, value: whole });
    expect(decodeManifest(encodeManifest({ entries: [] }))).toEqual({
      ok: true,
      value: { entries: [] },
    });
  });

  it.each([
    ['../x', /has '\.\.' as a part/],
    ['/etc/cron.d/x', /is absolute/],
    ['.GIT/hooks/pre-commit', /take for \.git/],
    ['.git/hooks/pre-commit', /not among the files of \.git/],
    ['a//b', /an empty part/],
    ['a\0b', /NUL/],
  ])('manifests in binary are refused with %j, by name', (path, message) => {
    expect(refusal(sorted(file(path)))).toMatch(message);
  });

  it('manifests in binary are refused with what lies below a file or link, wherever that is in the list', () => {
    expect(refusal(sorted(link('a', 'b'), file('a/x')))).toMatch(
      /^a manifest is malformed: a\/x lies below/,
    );
    expect(refusal(sorted(file('a'), file('a-b'), file('a-c'), file('a/x')))).toMatch(
      /a\/x lies below/,
    );
    expect(refusal(sorted(folder('a/b'), file('a/b-'), file('a/b/c/d')))).toMatch(/lies below/);
  });

  it("manifests in binary are taken with folders whose names only begin like a file's", () => {
    expect(refusal(sorted(file('a'), file('a-b/c'), file('ab/c')))).toBe('taken');
  });

  it('manifests in binary are refused with duplicates and out of order', () => {
    expect(refusal({ entries: [file('b'), file('a')] })).toMatch(/a is out of order/);
    expect(refusal({ entries: [file('a'), file('a')] })).toMatch(
      /a is out of order or there twice/,
    );
    expect(refusal({ entries: [file('ab'), file('a')] })).toMatch(/a is out of order/);
  });

  const chunkOf = (size: number) => ({ hash: hashOf(1), size });

  it.each([
    { flaw: 'a setuid bit', entry: file('a', { mode: 0o4755 }), message: /more than 511/ },
    {
      flaw: 'a link to the outside',
      entry: link('a/b', '../../c'),
      message: /leads out of the project/,
    },
    { flaw: 'a link in .git', entry: link('.git/HEAD', 'x'), message: /is a link within \.git/ },
    {
      flaw: 'a chunk that is too large',
      entry: file('a', { size: 3 * MiB, chunks: [chunkOf(3 * MiB)] }),
      message: /more than 2097152/,
    },
    {
      flaw: 'chunks that are larger than their file',
      entry: file('a', { size: 3 * MiB, chunks: [chunkOf(2 * MiB), chunkOf(2 * MiB)] }),
      message: /chunks of a are not its size/,
    },
  ])('manifests in binary are refused with $flaw', ({ entry, message }) => {
    expect(refusal(sorted(entry))).toMatch(message);
  });

  it('manifests in binary are refused where bytes are missing', () => {
    const bytes = encodeManifest(whole);
    for (let length = 0; length < bytes.length; length++)
      expect(decodeManifest(bytes.subarray(0, length)).ok).toBe(false);
  });

  it('manifests in binary are refused where a byte is left over', () => {
    expect(decodeManifest(new Uint8Array([...encodeManifest(whole), 0])).ok).toBe(false);
  });

  it('manifests in binary are refused where they announce more entries than they have', () => {
    const headAlone = Buffer.from(magic('MWMF') + varint(1000), 'latin1');
    expect(decodeManifest(headAlone)).toEqual({
      ok: false,
      error: 'a manifest is malformed: 1000 items in 0 bytes',
    });
  });

  it.runIf(thorough)(
    'manifests in binary are refused with more folders or paths than memory holds',
    { timeout: HUGE_MANIFEST_MS_MAX },
    () => {
      const deep = Array.from({ length: 600 }, (_, index) =>
        file(`${index}/${'a/'.repeat(2000)}x`),
      );
      expect(refusal(sorted(...deep))).toMatch(/more than 1000000 folders/);
      expect(decodeManifest(manifestOfLongFolders())).toEqual({
        ok: false,
        error: expect.stringMatching(/paths of more than/),
      });
    },
  );

  it('manifests in binary give their distinct objects in order of first appearance', () => {
    const twice = sorted(
      file('a', { hash: hashOf(9) }),
      file('b', { hash: hashOf(8) }),
      file('c', { hash: hashOf(9) }),
    );
    expect(objectsOf(twice.entries)).toEqual([
      { hash: hashOf(9), size: 5 },
      { hash: hashOf(8), size: 5 },
    ]);
  });

  it('manifests in binary give the chunks of a large file as objects', () => {
    expect(objectsOf(whole.entries)).toContainEqual({ hash: hashOf(2), size: MiB });
  });

  it.each(seeds)(
    `manifests in binary never lead out of the root, whatever the bytes (${RUNS} runs, seed %i)`,
    (seed) => {
      let taken = 0;
      fc.assert(
        fc.property(anyEntries, damage, (entries, changes) => {
          const bytes = damaged(encodeManifest({ entries }), changes);
          const decoded = decodeManifest(bytes);
          if (!decoded.ok) return;
          taken++;
          expectInside(decoded.value.entries, { isManifest: true });
          expect(Buffer.compare(encodeManifest(decoded.value), bytes)).toBe(0);
        }),
        { numRuns: RUNS, seed },
      );
      // Or else the runs would show nothing.
      expect(taken).toBeGreaterThan(RUNS / 50);
    },
  );
});

describe('lists of changes', () => {
  const list = {
    changed: sorted(file('.git/hooks/x'), link('l', '/etc'), file('n')).entries,
    deleted: [at('a'), at('a/b')],
    earlier: [at('n')],
    ignored: [at('n'), at('out')],
  };

  it('lists of changes in which nothing is ignored come back from a shorter encoding', () => {
    // The first release refuses a list of ignored paths, so an empty one is left out.
    const none = { ...list, ignored: [] };
    const bytes = encodeChangeList(none);
    expect(bytes.length).toBeLessThan(encodeChangeList(list).length);
    expect(decodeChangeList(bytes.subarray(CHANGE_HEAD_BYTES))).toEqual({ ok: true, value: none });
  });

  it('lists of changes come back as they were', () => {
    const bytes = encodeChangeList(list);
    expect(decodeChangeHead(bytes.subarray(0, CHANGE_HEAD_BYTES))).toEqual({
      ok: true,
      value: bytes.length - CHANGE_HEAD_BYTES,
    });
    expect(decodeChangeList(bytes.subarray(CHANGE_HEAD_BYTES))).toEqual({ ok: true, value: list });
  });

  it('lists of changes are refused with a path that is changed and deleted', () => {
    const bytes = encodeChangeList({
      changed: [file('a')],
      deleted: [at('a')],
      earlier: [],
      ignored: [],
    });
    expect(decodeChangeList(bytes.subarray(CHANGE_HEAD_BYTES))).toMatchObject({
      ok: false,
      error: expect.stringMatching(/: a is changed and deleted/),
    });
  });

  it('lists of changes are refused with an earlier change of a path that they do not list', () => {
    const stray = encodeChangeList({
      changed: [file('a')],
      deleted: [],
      earlier: [at('b')],
      ignored: [],
    });
    expect(decodeChangeList(stray.subarray(CHANGE_HEAD_BYTES))).toMatchObject({ ok: false });
  });

  it.each(seeds)(
    `lists of changes never lead out of the root, whatever the bytes (${RUNS} runs, seed %i)`,
    (seed) => {
      fc.assert(
        fc.property(
          anyEntries,
          fc.array(anyPath, { maxLength: 4 }),
          damage,
          (changed, deleted, changes) => {
            const earlier = changed.slice(0, 1).map(({ path }) => path);
            const bytes = damaged(
              encodeChangeList({
                changed,
                deleted: deleted.toSorted().map(at),
                earlier,
                ignored: [],
              }),
              changes,
            );
            expect(typeof decodeChangeHead(bytes.subarray(0, CHANGE_HEAD_BYTES)).ok).toBe(
              'boolean',
            );
            const decoded = decodeChangeList(bytes.subarray(CHANGE_HEAD_BYTES));
            if (!decoded.ok) return;
            expectInside(decoded.value.changed, { isManifest: false });
            for (const path of decoded.value.deleted)
              expect(resolve('/r', path)).toBe(`/r/${path}`);
          },
        ),
        { numRuns: RUNS, seed },
      );
    },
  );
});

describe('packs', () => {
  const objectOf = (bytes: Uint8Array): PackedObject => ({
    hash: sha256(bytes),
    bytes: Buffer.from(bytes),
  });
  const compressedBlock = (objects: readonly PackedObject[], content: Uint8Array): Buffer => {
    const heads = encodeBlock(objects).subarray(
      0,
      BLOCK_HEAD_BYTES + objects.length * OBJECT_HEAD_BYTES,
    );
    const body = brotliCompressSync(content, { params: { [constants.BROTLI_PARAM_QUALITY]: 1 } });
    heads.writeUInt8(1, 0);
    heads.writeUInt32LE(body.length, 5);
    return Buffer.concat([heads, body]);
  };

  const small = objectOf(Buffer.from('abc'));

  it('a compressed pack is read', () => {
    expect(decodePack(compressedBlock([small], small.bytes))).toEqual({ ok: true, value: [small] });
  });

  it('a compressed pack is not read beyond the size that it states', () => {
    expect(decodePack(compressedBlock([small], Buffer.from('abcd'))).ok).toBe(false);
  });

  it('a compressed pack is not read beyond the size that a pack may have', () => {
    const large = objectOf(Buffer.alloc(2 * MiB));
    const block = compressedBlock([large], large.bytes);
    expect(decodePack(block).ok).toBe(true);
    expect(decodePack(Buffer.concat([block, block]))).toMatchObject({
      error: expect.stringMatching(/too large/),
    });
  });

  it.each(seeds)(
    `packs give objects that fit their hashes or are refused (${RUNS} runs, seed %i)`,
    (seed) => {
      const block = fc.array(fc.uint8Array({ maxLength: 40 }).map(objectOf), { maxLength: 4 });
      fc.assert(
        fc.property(fc.array(block, { maxLength: 4 }), damage, (blocks, changes) => {
          const bytes = Buffer.concat(blocks.map(encodeBlock));
          expect(decodePack(bytes)).toEqual({ ok: true, value: blocks.flat() });
          const pack = decodePack(damaged(bytes, changes));
          for (const object of pack.ok ? pack.value : [])
            expect(object.hash).toBe(sha256(object.bytes));
        }),
        { numRuns: RUNS, seed },
      );
    },
  );
});
