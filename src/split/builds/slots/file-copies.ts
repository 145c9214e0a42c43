// The copies of this machine's files that one slot of another node has. Each lies at its own path
// below their root, and is sent once for as long as it does not change.
import { readFileSync } from 'node:fs';
import { dirname, relative } from 'node:path';
import type { Entry } from '../sources/path-walk.ts';
import { type Member, tarArchiveOf } from './tar-archive.ts';

/** compile-file.sh runs the member of this name. */
const COMMAND = 'command';
const ENTRIES_MAX = 100_000;

/** The node's disk may take two names that differ only in case for one. */
export const nameOnAnyDisk = ({ path }: Entry): string => path.toLowerCase();

export class FileCopies {
  /** The folder of the node in which archives are unpacked. */
  readonly folder: string;
  #copies = new Map<string, Entry>();
  /** No copy is ever removed. Where something would have to be, a new root begins. */
  #rootNumber = 1;

  constructor(folder: string) {
    this.folder = folder;
  }

  /**
   * Makes the archive that brings the copies up to these entries. The slot has to get it.
   * @param commandFor gives the shell line that is to run then, for the path of their root
   * @throws if a file can't be read. Then the copies are as they were
   */
  pack(
    entries: readonly Entry[],
    commandFor: (root: string) => string,
  ): { archive: Buffer; root: string } {
    const keepsRoot =
      this.#copies.size < ENTRIES_MAX && entries.every((entry) => this.#needsNoRemoval(entry));
    const copies = keepsRoot ? this.#copies : new Map<string, Entry>();
    const rootNumber = keepsRoot ? this.#rootNumber : this.#rootNumber + 1;
    const rootName = `root-${rootNumber}`;
    const root = `${this.folder}/${rootName}`;

    const lacking = entries.filter(
      (entry) => entry.kind !== 'absent' && !isCopyOf(copies.get(nameOnAnyDisk(entry)), entry),
    );
    const removeOldRoot = keepsRoot ? '' : `rm -rf root-${this.#rootNumber}\n`;
    const command = Buffer.from(`${removeOldRoot}${commandFor(root)}\n`);
    const archive = tarArchiveOf([
      { kind: 'file', name: COMMAND, content: command, modifiedS: 0 },
      ...lacking.map((entry) => memberOf(entry, rootName + entry.path)),
    ]);

    for (const entry of lacking) copies.set(nameOnAnyDisk(entry), entry);
    this.#copies = copies;
    this.#rootNumber = rootNumber;
    return { archive, root };
  }

  /** tar replaces a file by a file, but removes nothing else. */
  #needsNoRemoval(entry: Entry): boolean {
    const copy = this.#copies.get(nameOnAnyDisk(entry));
    if (copy === undefined) return true;
    return entry.kind === 'link' ? isCopyOf(copy, entry) : copy.kind === entry.kind;
  }
}

function isCopyOf(copy: Entry | undefined, entry: Entry): boolean {
  if (copy?.path !== entry.path) return false;
  if (entry.kind === 'link') return copy.kind === 'link' && copy.target === entry.target;
  if (entry.kind !== 'file') return copy.kind === entry.kind;
  return copy.kind === 'file' && entry.stamp !== null && copy.stamp === entry.stamp;
}

function memberOf(entry: Entry, name: string): Member {
  // For `#pragma once`, gcc takes two files with the same text and the same time for one.
  if (entry.kind === 'file')
    return { kind: 'file', name, content: readFileSync(entry.path), modifiedS: entry.modifiedS };
  if (entry.kind !== 'link') return { kind: 'folder', name };
  return { kind: 'link', name, target: relative(dirname(entry.path), entry.target) || '.' };
}
