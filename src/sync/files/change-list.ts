// The hosts of a cluster share a tree, and each caches its names and attributes for a while. So the
// login host lists what has changed in it, whoever has written it, and a compute host checks these
// paths before it starts a command: see `src/processes/runner/cluster/check-tree.sh`.
// What NFS promises: "Data and metadata coherence" in nfs(5).
import { type BigIntStats, linkSync, lstatSync, readdirSync, realpathSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { ifThere, UNREADABLE, orErrorCode } from '../../platform/files/if-there.ts';
import { replaceFile } from '../../platform/files/replace-file.ts';
import { syncThreadPosition } from '../../platform/thread-position.ts';
import { bytesOfText, HOUR_MS } from '../../util/index.ts';
import { bufferOf, nativePath } from './byte-files.ts';
import { freshStat } from './fresh-stat.ts';
import { TimeSlice } from './time-slice.ts';

/** No host is taken to cache anything for longer. By default, NFS does so for a minute at most. */
const LISTED_MS = HOUR_MS;
const NS_PER_SECOND = 1_000_000_000n;

interface Version {
  readonly ctimeNs: bigint;
  readonly size: bigint;
  readonly isGone: boolean;
  readonly isLink: boolean;
  /** When a walk first found it so. */
  readonly foundMs: number;
}

/** Who has written to the tree since the last walk. A host's cache has its own writes. */
export type Writer = 'this host' | 'any host';

/**
 * Finds the changes of all of a tree, also of `.git` and of what no round carries. It compares with
 * the last walk, since times show neither what was deleted nor what a renamed folder holds.
 */
export class ChangeList {
  readonly #root: string;
  readonly #folder: string;
  /** By absolute path, in bytes. A folder comes before what it holds. */
  #versions = new Map<string, Version>();
  #walkedMs = 0;

  /** @param folder where the list is written, outside of the tree */
  constructor(root: string, folder: string) {
    this.#root = bytesOfText(root);
    this.#folder = folder;
  }

  /**
   * Walks the tree. After `any host`, this host's cache has all that the others have written.
   * @returns the list's real path, since other hosts may lack a link on the way
   */
  async update(writer: Writer): Promise<string> {
    this.#walkedMs = Math.max(Date.now(), this.#walkedMs + 1);
    const found = new Map<string, Version>();
    await new TimeSlice().runInSlices(this.#walk(this.#root, writer, found));

    // Below a link, a host would show the files of its target.
    const belowLinks = new Set<string>();
    for (const [path, last] of this.#versions) {
      if (found.has(path)) continue;
      const folder = dirname(path);
      if (found.get(folder)?.isLink === true || belowLinks.has(folder)) {
        belowLinks.add(path);
        continue;
      }

      if (!last.isGone && writer === 'any host') lookUpAnew(nativePath(path));
      const gone = last.isGone ? last : { ...last, isGone: true, foundMs: this.#walkedMs };
      if (this.#isRecent(gone.foundMs)) found.set(path, gone);
    }
    this.#versions = found;

    const file = join(this.#folder, 'changed-paths');
    replaceFile(file, bufferOf(this.#text()));
    return realpathSync(file);
  }

  *#walk(path: string, writer: Writer, found: Map<string, Version>): Generator<void, void> {
    const stat = ifReadable(path, (native) => statOf(native, writer));
    if (stat === null) return;
    found.set(path, this.#versionOf(path, stat));
    yield;

    if (!stat.isDirectory()) return;
    const names = ifReadable(path, (native) => readdirSync(native, 'latin1')) ?? [];
    for (const name of names) yield* this.#walk(`${path}/${name}`, writer, found);
  }

  #versionOf(path: string, stat: BigIntStats): Version {
    const { ctimeNs, ctimeMs, size } = stat;
    const last = this.#versions.get(path);
    if (last?.isGone === false && last.ctimeNs === ctimeNs && last.size === size) return last;

    // The first walk, as after a restart, has nothing to compare with.
    const isOld = this.#versions.size === 0 && !this.#isRecent(Number(ctimeMs));
    const foundMs = isOld ? 0 : this.#walkedMs;
    return { ctimeNs, size, isGone: false, isLink: stat.isSymbolicLink(), foundMs };
  }

  #isRecent(timeMs: number): boolean {
    return this.#walkedMs - timeMs < LISTED_MS;
  }

  /** `check-tree.sh` describes the lines. A name with a line break has only that of its folder. */
  #text(): string {
    const rootFromList = relative(bytesOfText(this.#folder), this.#root);
    let text = `${this.#walkedMs}\n`;
    for (const [path, version] of this.#versions) {
      if (!this.#isRecent(version.foundMs) || path.includes('\n')) continue;
      const below = path.slice(this.#root.length);
      text += `${version.foundMs} ${stampOf(version)} ${rootFromList}${below}\n`;
    }
    return text;
  }
}

/** A job that runs meanwhile may remove any path, which NFS can answer with ESTALE. */
const ifReadable = <T>(path: string, read: (native: string | Buffer) => T): T | null =>
  syncThreadPosition.touching(path, () => ifThere(() => read(nativePath(path)), UNREADABLE));

function statOf(path: string | Buffer, writer: Writer): BigIntStats {
  if (writer === 'any host') {
    lookUpAnew(path);
    freshStat(path);
  }
  return lstatSync(path, { bigint: true });
}

/**
 * Makes Linux ask the file system for a name that it has cached, as present or as missing. It does
 * so for a name that is to be made. Nothing is made, since a folder can't get a second name.
 */
function lookUpAnew(path: string | Buffer): void {
  orErrorCode(() => linkSync('/', path));
}

/** The ctime as `TZ=UTC0 stat -c %z` prints it, with "gone" in place of the zone if the path is. */
function stampOf({ ctimeNs, isGone }: Version): string {
  const time = new Date(Number(ctimeNs / NS_PER_SECOND) * 1000).toISOString().replace('T', ' ');
  const fraction = String(ctimeNs % NS_PER_SECOND).padStart(9, '0');
  return time.replace('000Z', `${fraction} ${isGone ? 'gone' : '+0000'}`);
}
