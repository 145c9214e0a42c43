import { closeSync, constants, openSync, readSync } from 'node:fs';
import { MIB } from '../../../base/units.ts';
import { ifThere } from '../../../host/if-there.ts';
import { listNames, lookAt, pathOf } from '../files/byte-files.ts';
import { Remembered } from './git-files.ts';

/** The layout of a pack's index in version 2, see gitformat-pack(5). */
const INDEX_START = Buffer.from('ff744f6300000002', 'hex');
const COUNT_BYTES = 4;
const NAMES_AT = INDEX_START.length + 256 * COUNT_BYTES;
const SEARCHED_BYTES_MAX = 16 * MIB;

/** Tells without a process whether a repository lacks an object. In doubt it lacks none. */
export class StoredObjects {
  readonly #folder: string;
  readonly #packed = new Remembered<{ id: string; isPacked: boolean }>();

  constructor(gitFolder: string) {
    this.#folder = `${gitFolder}/objects`;
  }

  /** The loose one is looked for first, since `git gc` writes a pack before it deletes that. */
  lacks(id: string): boolean {
    const names = [`${id.slice(0, 2)}/${id.slice(2)}`, 'info/alternates'];
    if (names.some((name) => lookAt(`${this.#folder}/${name}`) !== null)) return false;
    const packs = `${this.#folder}/pack`;
    const last = this.#packed.of(packs, () => ({ id, isPacked: isInPacks(packs, id) }));
    if (last === null) return true;
    if (last.id !== id) Object.assign(last, { id, isPacked: isInPacks(packs, id) });
    return !last.isPacked;
  }
}

function isInPacks(folder: string, id: string): boolean {
  const names = new Set(listNames(folder));
  return [...names].some(
    (name) =>
      name.endsWith('.idx') &&
      names.has(name.replace(/idx$/, 'pack')) &&
      mayList(`${folder}/${name}`, Buffer.from(id, 'hex')),
  );
}

function mayList(index: string, id: Buffer): boolean {
  if (lookAt(index)?.isFile() !== true) return true;
  const flags = constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW;
  const fd = ifThere(() => openSync(pathOf(index), flags), ['ENOENT', 'EACCES', 'ELOOP']);
  if (fd === null) return true;
  try {
    const read = (at: number, bytes: number): Buffer => {
      const piece = Buffer.alloc(bytes);
      readSync(fd, piece, 0, bytes, at);
      return piece;
    };
    const start = read(0, NAMES_AT);
    const countBelow = (byte: number): number =>
      byte === 0 ? 0 : start.readUInt32BE(INDEX_START.length + (byte - 1) * COUNT_BYTES);
    const first = countBelow(id.readUInt8(0));
    const bytes = (countBelow(id.readUInt8(0) + 1) - first) * id.length;
    if (start.indexOf(INDEX_START) !== 0 || bytes < 0 || bytes > SEARCHED_BYTES_MAX) return true;
    return read(NAMES_AT + first * id.length, bytes).includes(id);
  } finally {
    closeSync(fd);
  }
}
