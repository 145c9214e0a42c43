import { chmodSync, readdirSync, type Stats } from 'node:fs';
import { systemCodeOf } from '../../../base/errors.ts';
import { ifThere, UNREADABLE } from '../../../host/if-there.ts';
import { isTemporary, lookAt, nativePath, readIgnoreFile } from '../files/byte-files.ts';
import { isSettled } from '../files/disk-clock.ts';
import { isSameStamp, type Stamp, stampOf } from './disk-facts.ts';

const OWNER_READS = 0o500;
const OWNER_ALL = 0o700;

/** Runs a call of the system. @returns the code of its error if it fails */
export function orCode<T extends object>(call: () => T): T | string {
  try {
    return call();
  } catch (error) {
    if (systemCodeOf(error) === '') throw error;
    return systemCodeOf(error);
  }
}

/** The names and ignore files of one folder. Each is read again only if its stamp does not prove it unchanged. */
export class Listing {
  names: readonly string[] = [];
  readonly #folder: string;
  #stamp: Stamp | null = null;
  #texts: Map<string, { readonly stamp: Stamp; readonly text: string }> | null = null;

  /** @param folder absolute, as bytes */
  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Gives back what a job took from the folder's permissions. Root needs none, and a link could mislead it. */
  unlock(stat: Stats): void {
    if ((stat.mode & OWNER_READS) === OWNER_READS || stat.uid === 0 || stat.uid !== process.geteuid?.()) return;
    ifThere(() => chmodSync(nativePath(this.#folder), (stat.mode & 0o7777) | OWNER_ALL), UNREADABLE);
  }

  /** @param timesTell the folder's times change with its names @returns the code of an error; else null */
  read(stat: Stats, lookMs: number, timesTell: boolean): string | null {
    if (timesTell && isSameStamp(this.#stamp, stat)) return null;
    this.#stamp = null;
    // Without types: some file systems have none in their listings.
    const names = orCode(() => readdirSync(nativePath(this.#folder), { encoding: 'latin1' }));
    if (typeof names === 'string') return names;
    this.names = names.filter((name) => !isTemporary(name));
    if (isSettled(stat, lookMs)) this.#stamp = stampOf(stat);
    return null;
  }

  textOf(name: string, lookMs: number): string {
    const stat = this.names.includes(name) ? lookAt(`${this.#folder}/${name}`) : null;
    if (stat === null) return '';
    const known = this.#texts?.get(name);
    if (known !== undefined && isSameStamp(known.stamp, stat)) return known.text;
    const text = readIgnoreFile(`${this.#folder}/${name}`);
    if (isSettled(stat, lookMs)) (this.#texts ??= new Map()).set(name, { stamp: stampOf(stat), text });
    return text;
  }
}
