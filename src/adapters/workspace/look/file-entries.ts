import { closeSync, constants, openSync, readSync, type Stats } from 'node:fs';
import { HEAD_BYTES, isBuildState, isMachineCode } from '../../../core/workspace/machine-code.ts';
import { ifThere, UNREADABLE } from '../../../host/if-there.ts';
import type { Entry, FileEntry } from '../../../wire/entry.ts';
import { nativePath } from '../files/byte-files.ts';
import { mayBeSince } from '../files/disk-clock.ts';
import { StoredMap } from '../files/stored-map.ts';
import type { Turn } from '../files/turn.ts';
import { inodeOf, isSameStamp, type Stamp, stampOf, timeUsOf } from './disk-facts.ts';
import type { Ledger } from './ledger.ts';

const MODE_MASK = 0o777;
/** What is remembered of files that are gone is dropped once there are this many more of them than of others. */
const GONE_FILES_MIN = 1024;

/** What was learned by reading a file. It holds while the stamp is the same. */
interface Remembered extends Stamp {
  readonly timeUs: number;
  readonly hash: string | null;
  /** The file was read in the tick of its last change, so it may have changed again without a new stamp. */
  readonly isDoubted?: true;
  readonly isCode?: boolean;
}

interface SeenFile extends Stamp {
  readonly mode: number;
  readonly timeUs: number;
  readonly top: string | null;
  /** Null unless the file has several names. */
  readonly inode: string | null;
}

/** Makes the entries of files from what a walk saw and what is remembered of their contents. */
export class FileEntries {
  /** A file has got a second name, which the system does not report for its first one. */
  hasNewLink = false;
  readonly #root: string;
  readonly #memory: StoredMap<Remembered>;
  readonly #seen = new Map<string, SeenFile>();
  readonly #changed = new Set<string>();
  readonly #linked = new Map<string, string>();
  #twins = new Map<string, string>();
  readonly #tops = new Map<string, { readonly files: Set<string>; built: string | null }>();
  readonly #changedTops = new Set<string>();
  readonly #head = Buffer.alloc(HEAD_BYTES);
  #noted = new Set<string>();
  #lookMs = Date.now();

  constructor(root: string, memory: string) {
    this.#root = root;
    this.#memory = new StoredMap(memory);
  }

  /** Begins a look. @returns the paths that were noted since the last one */
  begin(lookMs: number): ReadonlySet<string> {
    const noted = this.#noted;
    this.#noted = new Set();
    this.#lookMs = lookMs;
    return noted;
  }

  see(path: string, stat: Stats, top: string | null): void {
    const { ino, size, mtimeMs, ctimeMs } = stat;
    const before = this.#seen.get(path);
    const known = this.#memory.get(path);
    if (known?.isDoubted === true) this.#memory.set(path, { ...stampOf(known), timeUs: known.timeUs, hash: null });
    // A new mode or a new link leaves the noted time as it is.
    const timed = known?.mtimeMs === mtimeMs && known.ino === ino ? known : isSameStamp(before, stat) ? before : null;
    const timeUs = timed?.timeUs ?? timeUsOf(`${this.#root}/${path}`, stat);
    const inode = stat.nlink > 1 ? inodeOf(`${this.#root}/${path}`, stat) : null;
    this.hasNewLink ||= inode !== null && inode !== before?.inode;
    if (before !== undefined && (before.top !== top || before.inode !== inode)) this.drop(path);
    this.#seen.set(path, { ino, size, mtimeMs, ctimeMs, mode: stat.mode & MODE_MASK, timeUs, top, inode });
    this.#changed.add(path);
    if (inode !== null) this.#linked.set(path, inode);
    if (top === null) return;
    const group = this.#tops.get(top) ?? { files: new Set(), built: null };
    this.#tops.set(top, group);
    group.files.add(path);
    this.#changedTops.add(top);
  }

  drop(path: string): void {
    const top = this.#seen.get(path)?.top ?? null;
    if (!this.#seen.delete(path)) return;
    this.#linked.delete(path);
    this.#changed.add(path);
    if (top === null) return;
    this.#tops.get(top)?.files.delete(path);
    this.#changedTops.add(top);
  }

  /** Ends a look: writes the entries of all files that may have changed. */
  async finish(entries: Ledger<Entry>, turn: Turn): Promise<void> {
    if (this.#changed.size === 0) return;
    this.#findTwins();
    for (const top of this.#changedTops) await this.#findBuilt(top, turn);
    this.#changedTops.clear();
    for (const path of this.#changed) {
      const seen = this.#seen.get(path);
      if (seen !== undefined) entries.set(path, this.#entryOf(path, seen));
    }
    this.#changed.clear();
    if (this.#memory.all.size <= 2 * this.#seen.size + GONE_FILES_MIN) return;
    for (const path of this.#memory.all.keys())
      if (!this.#seen.has(path) && !this.#noted.has(path)) this.#memory.set(path, null);
  }

  note(path: string, { hash, timeUs }: { readonly hash: string; readonly timeUs: number }, stat: Stats): void {
    const { ino, size, mtimeMs, ctimeMs } = stat;
    const before = this.#memory.get(path);
    // The file was read at some moment since the last look began. If its time is older, any write gives it a new one;
    // only on a disk that stores whole seconds is there time to write and to set that old time again.
    const isDoubted = mayBeSince(ctimeMs, this.#lookMs) && (mayBeSince(mtimeMs, this.#lookMs) || ctimeMs % 1000 === 0);
    const isCode = before?.isCode !== undefined && isSameStamp(before, stat) ? { isCode: before.isCode } : null;
    this.#memory.set(path, { ino, size, mtimeMs, ctimeMs, timeUs, hash, ...isCode, ...(isDoubted && { isDoubted }) });
    this.#noted.add(path);
  }

  /** The entry of a file that was seen or noted with this stat; else null. It also answers in the middle of a look. */
  known(path: string, stat: Stats, topOf: () => string | null): FileEntry | null {
    const [seen, known] = [this.#seen.get(path), this.#memory.get(path)];
    const mode = stat.mode & MODE_MASK;
    if (known === undefined || known.hash === null || !isSameStamp(known, stat)) {
      return seen?.mode === mode && isSameStamp(seen, stat) ? this.#entryOf(path, seen) : null;
    }
    return this.#entryOf(path, { ...known, mode, top: seen === undefined ? topOf() : seen.top, inode: null });
  }

  flush(): void {
    this.#memory.flush();
  }

  #entryOf(path: string, seen: SeenFile): FileEntry {
    const { size, mode, timeUs, top } = seen;
    const known = this.#memory.get(path);
    const hash = known !== undefined && isSameStamp(known, seen) ? known.hash : null;
    const twin = this.#twins.get(path);
    const entry: FileEntry = { kind: 'file', size, mode, timeUs, hash };
    if (top === null && twin === undefined) return entry;
    const isBuilt = top !== null && this.#tops.get(top)?.built === path;
    return { ...entry, ...(twin !== undefined && { twin }), ...(top !== null && { top }), ...(isBuilt && { isBuilt }) };
  }

  #findTwins(): void {
    const firsts = new Map<string, string>();
    for (const [path, inode] of this.#linked) if (path <= (firsts.get(inode) ?? path)) firsts.set(inode, path);
    const twins = new Map<string, string>();
    for (const [path, inode] of this.#linked) {
      const first = firsts.get(inode) ?? path;
      if (first !== path) twins.set(path, first);
      if (twins.get(path) !== this.#twins.get(path)) this.#changed.add(path);
    }
    this.#twins = twins;
  }

  async #findBuilt(top: string, turn: Turn): Promise<void> {
    const group = this.#tops.get(top);
    if (group === undefined) return;
    const { files, built } = group;
    if (files.size === 0) this.#tops.delete(top);
    if (built !== null && files.has(built) && (isBuildState(built) || this.#isCode(built))) return;
    const paths = [...files];
    // First what is known without opening a file.
    group.built = paths.find((path) => this.#knownAsCode(path) === true || isBuildState(path)) ?? null;
    for (const path of group.built === null ? paths : []) {
      if (this.#knownAsCode(path) === false) continue;
      if (turn.isOver()) await turn.pass();
      if (!this.#isCode(path)) continue;
      group.built = path;
      break;
    }
    for (const path of [built, group.built]) if (path !== null) this.#changed.add(path);
  }

  #knownAsCode(path: string): boolean | undefined {
    const known = this.#memory.get(path);
    return known !== undefined && isSameStamp(this.#seen.get(path), known) ? known.isCode : undefined;
  }

  #isCode(path: string): boolean {
    const seen = this.#seen.get(path);
    if (seen === undefined || seen.size === 0) return false;
    const isCode = this.#knownAsCode(path) ?? isMachineCode(this.#headOf(path));
    const known = this.#memory.get(path);
    const same = known !== undefined && isSameStamp(known, seen) ? known : null;
    if (same?.isCode === undefined && !mayBeSince(seen.ctimeMs, this.#lookMs)) {
      this.#memory.set(path, { ...(same ?? { ...stampOf(seen), timeUs: seen.timeUs, hash: null }), isCode });
    }
    return isCode;
  }

  /** Empty if the file can't be read. A link or a FIFO may have taken its place by now. */
  #headOf(path: string): string {
    const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
    const fd = ifThere(() => openSync(nativePath(`${this.#root}/${path}`), flags), UNREADABLE);
    if (fd === null) return '';
    try {
      const bytes = ifThere(() => readSync(fd, this.#head, 0, HEAD_BYTES, 0), [...UNREADABLE, 'ESPIPE']);
      return this.#head.toString('latin1', 0, bytes ?? 0);
    } finally {
      closeSync(fd);
    }
  }
}
