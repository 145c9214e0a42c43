import type * as Fs from 'node:fs';
import { appendFileSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { hashOf } from '../../../src/sync/files/file-content.ts';
import { scannerThere } from '../../../src/sync/scan/scanners.ts';
import { FolderEndpoint } from '../../../src/sync/endpoint/folder-endpoint.ts';
import { clearOn, placeOn } from '../../../src/sync/endpoint/only-copy.ts';
import type { Placing } from '../../../src/protocol/sync/tree-calls.ts';
import { thorough } from '../../fixtures/soak.ts';
import { readTree, temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

/**
 * Is called before each call that changes the file with this inode. A write that it fails is half
 * done.
 */
const disk = vi.hoisted(() => ({ ino: 0, onChange: (): void => undefined, isDead: false }));
vi.mock('node:fs', async (original) => {
  const fs = await original<typeof Fs>();
  const change = (fd: number, half?: () => void): void => {
    if (disk.isDead) throw new Error('the process is dead');
    try {
      if (fs.fstatSync(fd).ino === disk.ino) disk.onChange();
    } catch (error) {
      half?.();
      throw error;
    }
  };
  return {
    ...fs,
    // So it ends on macOS with Node.js 23 or newer, if a folder's mode protects its files.
    rmSync: (path: Fs.PathLike, options?: Fs.RmOptions) => {
      if (!String(path).endsWith('/protected')) return fs.rmSync(path, options);
      throw Object.assign(new Error('Directory not empty'), { code: 'ENOTEMPTY', syscall: 'rm' });
    },
    ftruncateSync: (fd: number, size: number) => (change(fd), fs.ftruncateSync(fd, size)),
    futimesSync: (fd: number, atime: number, mtime: number) => {
      if (disk.isDead) throw new Error('the process is dead');
      fs.futimesSync(fd, atime, mtime);
    },
    writeSync: (
      fd: number,
      bytes: Uint8Array,
      at: number,
      length: number,
      position: number | null,
    ) => {
      change(fd, () => fs.writeSync(fd, bytes, at, length >> 1, position));
      return fs.writeSync(fd, bytes, at, length, position);
    },
  };
});
afterEach(() => void Object.assign(disk, { ino: 0, isDead: false }));

const temporary = temporaryFolders();

function folderWith(files: Record<string, string>, where: 'here' | 'there' = 'there') {
  const root = temporary();
  const own = temporary();
  writeTree(root, files);
  const start = (): FolderEndpoint => {
    const memory = scannerThere({ root, hashFile: join(own, 'look') });
    return new FolderEndpoint({
      side: where,
      root,
      privateFolder: own,
      scanCache: memory,
      owner: null,
      isQuiet: () => false,
    });
  };
  const side = start();
  const placingOf = async (path: string, text: string): Promise<Placing> => {
    const facts = { size: text.length, mode: 0o644, timeUs: 1e15, hash: hashOf(Buffer.from(text)) };
    const entry = { kind: 'file', ...facts, isRewritten: true } as const;
    return { path, seen: (await side.entriesAt([path])).get(path), entry, content: text.length };
  };
  return { root, side, start, placingOf };
}

it('a folder here that cannot be emptied stays, whichever error the system gives', async () => {
  const { root, side } = folderWith({ 'protected/a': 'a', 'cache/b': 'b' }, 'here');
  await clearOn(side, ['protected', 'cache'], () => 'agreed');
  expect(readTree(root)).toEqual({ 'protected/a': 'a' });
});

it('the placer changes every path but those that may hold an only copy', async () => {
  const { root, side, placingOf } = folderWith({
    only: 'only',
    spare: 'spare',
    'kept/a': 'a',
    'cache/b': 'b',
  });
  const whyExpendable = (path: string) => (['spare', 'cache'].includes(path) ? 'agreed' : null);
  const placings = await Promise.all(
    ['only', 'spare', 'new'].map((path) => placingOf(path, path.toUpperCase())),
  );
  const placed = await placeOn(
    side,
    { placings, body: Buffer.from('ONLYSPARENEW'), areClocksApart: false },
    whyExpendable,
  );
  await clearOn(side, ['kept', 'cache'], whyExpendable);

  const outcomes = Object.fromEntries(placings.map(({ path }, at) => [path, placed[at]]));
  expect(outcomes).toEqual({ only: 'it would destroy an only copy', spare: true, new: true });
  expect(readTree(root)).toEqual({ only: 'only', spare: 'SPARE', new: 'NEW', 'kept/a': 'a' });
});

describe('a write in place', () => {
  const LONG = 'an old line\n'.repeat(50_000);
  const CHANGES = {
    grows: LONG + 'a new line\n'.repeat(50_000),
    'is rewritten': LONG.toUpperCase(),
    'is rewritten and grows': `${LONG.toUpperCase()}the end\n`,
    'is rewritten and shrinks': LONG.toUpperCase().slice(0, 300_000),
  };

  /**
   * Fails the nth change of the file.
   * @returns null if there are fewer
   */
  async function cutOff(text: string, nth: number, how: 'error' | 'kill') {
    const { root, side, start, placingOf } = folderWith({ f: LONG });
    const file = join(root, 'f');
    const placing = await placingOf('f', text);
    let count = 0;
    disk.ino = statSync(file).ino;
    disk.onChange = () => {
      if (++count !== nth) return;
      disk.isDead = how === 'kill';
      throw Object.assign(new Error('cut off'), { code: 'EIO' });
    };
    await Promise.allSettled([side.place([placing], Buffer.from(text), false)]);
    Object.assign(disk, { ino: 0, isDead: false });
    if (count < nth) expect(readFileSync(file, 'utf8') === text).toBe(true);
    return count < nth ? null : { file, seen: placing.seen, next: how === 'kill' ? start() : side };
  }

  it.runIf(thorough).each(Object.entries(CHANGES))(
    'a write in place is taken back wherever it is cut off, if the file %s',
    async (_, text) => {
      for (const how of ['error', 'kill'] as const) {
        let nth = 1;
        for (let cut; (cut = await cutOff(text, nth, how)) !== null; nth++) {
          if (how === 'kill') await cut.next.finish();
          expect(readFileSync(cut.file, 'utf8') === LONG, `${how} at change ${nth}`).toBe(true);
          expect((await cut.next.entriesAt(['f'])).get('f')).toEqual(cut.seen);
        }
        expect(nth).toBeGreaterThan(3);
      }
    },
  );

  it('a write in place is not taken back over a later edit', async () => {
    const cut = await cutOff(CHANGES['is rewritten'], 2, 'kill');
    writeFileSync(cut?.file ?? '', 'mine\n');
    await cut?.next.finish();
    expect(readFileSync(cut?.file ?? '', 'utf8')).toBe('mine\n');
  });

  it('a write in place keeps a line whole that somebody appends in the same instant', async () => {
    const { root, side, placingOf } = folderWith({ f: 'one\nthere\n' });
    const file = join(root, 'f');
    const text = 'one\nfrom here, longer\nthere\n';
    disk.ino = statSync(file).ino;
    disk.onChange = () => {
      disk.ino = 0;
      appendFileSync(file, 'meanwhile\n');
    };
    expect(await side.place([await placingOf('f', text)], Buffer.from(text), false)).toEqual([
      true,
    ]);
    expect(readFileSync(file, 'utf8')).toBe(`${text}meanwhile\n`);
  });
});
