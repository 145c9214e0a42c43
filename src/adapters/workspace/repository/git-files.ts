import { hash, randomUUID } from 'node:crypto';
import { closeSync, fchownSync, lchownSync, mkdirSync, openSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { ifThere } from '../../../host/if-there.ts';
import { folderOf, shownPath } from '../../../wire/tree-path.ts';
import { lookAt, lookThroughLinks, pathOf, readBytes, resolveLinks } from '../files/byte-files.ts';
import { isSettled } from '../files/disk-clock.ts';
import { GitFailure } from './failure.ts';

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/** What was made of a file, with a fingerprint that changes whenever the value does. */
export interface Seen<T> {
  readonly value: T;
  readonly digest: string;
}

export const digestOf = (content: string | Uint8Array): string => hash('sha1', content, 'hex');

/** Remembers what was made of files or folders, for as long as their stats show that they are unchanged. */
export class Remembered<T> {
  readonly #known = new Map<string, { readonly stats: string; readonly made: T }>();

  /** Null if the path is missing. */
  of(path: string, make: () => T): T | null {
    const startedMs = Date.now();
    const found = lookThroughLinks(path);
    const known = this.#known.get(path);
    const stats = found === null ? '' : `${found.ino} ${found.size} ${found.mtimeMs} ${found.ctimeMs}`;
    if (known?.stats === stats) return known.made;
    this.#known.delete(path);
    if (found === null) return null;
    const made = make();
    if (isSettled(found, startedMs)) this.#known.set(path, { stats, made });
    return made;
  }
}

/** Reads and writes files of a git folder. Paths are absolute, one character per byte. */
export class GitFiles {
  readonly #owner: Owner | null;
  readonly #followsLinks: boolean;

  /** @param followsLinks for reading. False in a job's tree: this process may be able to read more than the job */
  constructor(owner: Owner | null, followsLinks: boolean) {
    this.#owner = owner;
    this.#followsLinks = followsLinks;
  }

  read(path: string, bytesMax: number): Buffer | null {
    return this.#followsLinks || resolveLinks(path) === path ? readBytes(path, bytesMax) : null;
  }

  /** Makes a file that must not exist yet. False if it does, which for a lock means that git is at work. */
  create(path: string, content: string | Uint8Array): boolean {
    this.makeFolder(folderOf(path));
    const fd = ifThere(() => openSync(pathOf(path), 'wx'), ['EEXIST']);
    if (fd === null) return false;
    try {
      if (this.#owner !== null) fchownSync(fd, this.#owner.uid, this.#owner.gid);
      writeFileSync(fd, content, 'latin1');
    } catch (error) {
      this.remove(path);
      throw error;
    } finally {
      closeSync(fd);
    }
    return true;
  }

  /** Replaces a file by way of its lock, as git does. Null removes it. */
  write(path: string, content: string | null): void {
    if (content === null) return this.remove(path);
    if (!this.create(`${path}.lock`, content)) throw new GitFailure(`${shownPath(path)}.lock exists`);
    renameSync(pathOf(`${path}.lock`), pathOf(path));
  }

  remove(path: string): void {
    if (resolveLinks(folderOf(path)) === folderOf(path)) rmSync(pathOf(path), { force: true, recursive: true });
  }

  makeFolder(path: string): void {
    if (lookAt(path) === null) {
      this.makeFolder(folderOf(path));
      mkdirSync(pathOf(path));
      this.handOver(path);
    } else if (resolveLinks(path) !== path) throw new GitFailure(`${shownPath(path)} is reached through a link`);
  }

  handOver(path: string): void {
    if (this.#owner !== null) lchownSync(pathOf(path), this.#owner.uid, this.#owner.gid);
  }

  /** Lends a free name in a git folder, where git can reach it under any account. */
  async withTemporary<T>(folder: string, use: (path: string) => Promise<T>): Promise<T> {
    const path = `${folder}/meshwork-${randomUUID()}`;
    try {
      return await use(path);
    } finally {
      this.remove(path);
    }
  }
}
