import { hash } from 'node:crypto';
import { existsSync, mkdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { attemptName, isJobId, type NodeId, parseJson } from '../../util/index.ts';
import { ifThere, namesIn, NO_ACCESS, NO_ROOM, textIn } from '../../platform/files/if-there.ts';
import { temporaryOf, writeTemporary } from '../../platform/files/replace-file.ts';
import { onlyCopiesSchema } from '../../protocol/sync/only-copies.ts';
import { type RoundCounts, roundCountSchema } from '../../protocol/sync/tree-calls.ts';
import type { Budget } from '../rules/round/carried-products.ts';
import { FirstCopy } from './first-copy.ts';

export const PRIVATE_FOLDER_MODE = 0o700;
const LEASE = 'lease-';
/** Also matches a temporary file that a crash has left. */
const LEASE_FILE = /^lease-([^.]+\.\d+)(?:\.tmp)?$/;

export interface Removal {
  readonly budget: Budget;
  /** Git has dropped the work tree. Otherwise it is only missing: it may be away, or moved. */
  readonly isCertain: boolean;
}
const removalSchema = z.object({
  budget: z.object({ bytesMax: z.number(), filesMax: z.number() }),
  isCertain: z.boolean().default(false),
  usedMs: z.number(),
});

/** A stored record may have other fields, which are kept. */
const recordSchema = z.looseObject({
  /** The name of the tree's folder. */
  folder: z.string().min(1),
  usedMs: z.number(),
  /** The tree's size at `measuredMs`, and what was written into it since. */
  bytes: z.number(),
  measuredMs: z.number(),
  /** In a stored record: products have stayed here. This only holds `settledMs` back. */
  holdsOnlyCopies: z.boolean().optional(),
  /** The tree is private, and nobody wants what its last command made, as with `--no-return`. */
  isThrowaway: z.boolean().optional(),
  /** The tree was sent ahead, and no command has used it since. */
  isOnlyAhead: z.boolean().optional(),
  /**
   * The origin has said that the work tree is gone. That holds only while its `usedMs` is the
   * record's, since a stored record may have kept the field when a job used the tree again.
   */
  gone: removalSchema.optional(),
  /** A stored record may have `gone` under this name. */
  removal: removalSchema.optional(),
  /** The only copies that the last proof found, and when. */
  kept: onlyCopiesSchema.pick({ paths: true, more: true }).extend({ atMs: z.number() }).optional(),
  /**
   * `UID:GID` of the `exec.user` to whom the files were given. Absent: they are the daemon's, or it
   * is unknown.
   */
  account: z.string().optional(),
  /** A stored record may name the tree's one command here, in place of a lease file. */
  lease: z.object({ job: z.string().refine(isJobId), attempt: z.number() }).nullish(),
});
type TreeRecord = z.infer<typeof recordSchema>;

/** The content of a lease file. A stored one may have `wanted`: its files were not in place yet. */
const leaseSchema = z.object({ wanted: z.unknown().optional(), note: z.string().optional() });
interface Lease {
  /** The tree was filled for the command, which may be running. */
  readonly hasBegun: boolean;
  readonly note: string | null;
}

/**
 * One tree of another node's project, at `NAME/FOLDER` in the project's folder. Its records lie
 * in `NAME.slot` beside `NAME`, so that a job that looks at `..` finds none of them.
 */
export class Tree {
  readonly origin: NodeId;
  readonly project: string;
  readonly name: string;
  /** The folder `NAME` around the tree's root. */
  readonly parentFolder: string;
  /** The folder `NAME.slot` with the tree's records. */
  readonly meta: string;
  readonly firstCopy: FirstCopy;
  /** This thread has made the tree, and no round has scanned it since. */
  isUnscanned = false;
  /** Where the command that has ended last wrote beside the project, if it did. */
  writtenBeside: readonly string[] | undefined;
  #record: TreeRecord;
  #isFilledAhead = false;
  /** The commands that use the tree, by the names of their attempts. */
  readonly #leases = new Map<string, Lease>();

  constructor(
    projectFolder: string,
    key: Pick<Tree, 'origin' | 'project' | 'name'>,
    record: TreeRecord,
  ) {
    this.origin = key.origin;
    this.project = key.project;
    this.name = key.name;
    this.parentFolder = join(projectFolder, key.name);
    this.meta = `${this.parentFolder}.slot`;
    this.firstCopy = new FirstCopy(this.meta);
    this.#record = record;
    const gone = [record.gone, record.removal].find((note) => note?.usedMs === record.usedMs);
    this.update({ gone, removal: undefined });
    this.#readLeases();
  }

  /** Finds the commands that an earlier daemon or thread has left in the tree. */
  #readLeases(): void {
    const inRecord = this.#record.lease;
    if (inRecord) this.#leases.set(attemptName(inRecord), { hasBegun: true, note: null });

    for (const file of namesIn(this.meta, NO_ACCESS)) {
      const attempt = LEASE_FILE.exec(file)?.[1];
      if (attempt === undefined) continue;
      const lease = readRecord(join(this.meta, LEASE + attempt), leaseSchema);
      this.#leases.set(attempt, {
        hasBegun: (lease?.wanted ?? null) === null,
        note: lease?.note ?? null,
      });
    }
  }

  static read(projectFolder: string, key: Pick<Tree, 'origin' | 'project' | 'name'>): Tree | null {
    const record = readRecord(join(projectFolder, `${key.name}.slot`, 'slot.json'), recordSchema);
    return record === null ? null : new Tree(projectFolder, key, record);
  }

  get id(): string {
    return `${this.origin}/${this.project}/${this.name}`;
  }

  get root(): string {
    return join(this.parentFolder, this.#record.folder);
  }

  get hashFile(): string {
    return join(this.meta, 'look');
  }

  get record(): TreeRecord {
    return this.#record;
  }

  /** Null unless the work tree is gone at its origin, and no job has used its path since. */
  get removal(): Removal | null {
    return this.#record.gone ?? null;
  }

  noteRemoval(removal: Removal): void {
    const isNews = this.removal === null || (removal.isCertain && !this.removal.isCertain);
    if (!isNews) return;
    this.update({ gone: { ...removal, usedMs: this.#record.usedMs }, kept: undefined });
    this.saveIfRoom();
  }

  forgetRemoval(): void {
    if (this.removal === null) return;
    this.update({ gone: undefined });
    this.save();
  }

  /** Whether the origin's latest call belongs to a copy that is sent ahead. */
  get isFilledAhead(): boolean {
    return this.#isFilledAhead;
  }

  noteCall(isAhead: boolean): void {
    this.#isFilledAhead = isAhead;
    if (isAhead && this.firstCopy.isUnfinished) this.#setOnlyAhead(true);
  }

  #setOnlyAhead(isOnlyAhead: boolean): void {
    if (isOnlyAhead === (this.#record.isOnlyAhead ?? false)) return;
    this.update({ isOnlyAhead });
    this.saveIfRoom();
  }

  update(change: Partial<TreeRecord>): void {
    this.#record = { ...this.#record, ...change };
  }

  save(): void {
    mkdirSync(this.meta, { recursive: true, mode: PRIVATE_FOLDER_MODE });
    const gone = this.removal && { ...this.removal, usedMs: this.#record.usedMs };
    const record = { ...this.#record, gone: gone ?? undefined };
    replaceRecord(join(this.meta, 'slot.json'), JSON.stringify(record));
  }

  /** Saves what is only worth knowing, so that a full disk is no reason to fail. */
  saveIfRoom(): void {
    ifThere(() => this.save(), NO_ROOM);
  }

  get leases(): ReadonlyMap<string, Lease> {
    return this.#leases;
  }

  /** The attempts whose commands may be running. */
  get running(): string[] {
    return [...this.#leases].flatMap(([attempt, { hasBegun }]) => (hasBegun ? [attempt] : []));
  }

  /**
   * Keeps the tree from being removed. A lease needs no file before its command begins: it ends
   * with the daemon.
   */
  lease(attempt: string): void {
    this.#leases.set(attempt, { hasBegun: false, note: null });
  }

  /**
   * Notes that a command may run from now on. If its changes go home, the tree is kept until they
   * have arrived.
   */
  begin(attempt: string, note: string, changesGoHome: boolean): void {
    this.writtenBeside = undefined;
    this.#setOnlyAhead(false);
    if (!this.isUnsettled) this.#touchSettled();
    if (changesGoHome && !this.isUnsettled) {
      writeFileSync(this.#unsettledFile, '');
      this.save();
    }
    writeFileSync(join(this.meta, LEASE + attempt), JSON.stringify({ note }), { mode: 0o600 });
    this.#leases.set(attempt, { hasBegun: true, note });
  }

  /**
   * Notes whether the changes of the command that is about to begin may be dropped. Call it for
   * private trees only.
   */
  setThrowaway(isThrowaway: boolean): void {
    if (isThrowaway === (this.#record.isThrowaway ?? false)) return;
    this.update({ isThrowaway });
    this.save();
  }

  release(attempt: string): void {
    this.#leases.delete(attempt);
    const { lease } = this.#record;
    if (lease && attempt === attemptName(lease)) {
      this.update({ lease: undefined });
      this.save();
    }
    for (const file of [temporaryOf(LEASE + attempt), LEASE + attempt])
      rmSync(join(this.meta, file), { force: true });
  }

  /** The tree may hold changes of a job that its origin lacks. */
  get isUnsettled(): boolean {
    return existsSync(this.#unsettledFile);
  }

  /**
   * No command uses the tree, and no round has changes to fetch. Before it may go, `onlyCopiesIn`
   * must find none. No round will come for a removed work tree.
   */
  get isIdle(): boolean {
    return this.#leases.size === 0 && (!this.isUnsettled || this.removal !== null);
  }

  /** Notes that the origin has all changes that jobs made in the tree. */
  settle(): void {
    this.#touchSettled();
    rmSync(this.#unsettledFile, { force: true });
  }

  /**
   * When the tree was last in sync. Of the files that travel, the origin has all that have not
   * changed since then.
   */
  get settledMs(): number {
    const markedMs = statSync(join(this.meta, 'rested'), { throwIfNoEntry: false })?.mtimeMs;
    if (markedMs !== undefined) return markedMs;

    const mayHaveChanges = this.isUnsettled || this.running.length > 0;
    return mayHaveChanges ? 0 : Number.POSITIVE_INFINITY;
  }

  readNote(name: string): string | null {
    return textIn(this.#noteFile(name));
  }

  /** When a note was last changed; 0 if there is none. */
  noteWrittenMs(name: string): number {
    return statSync(this.#noteFile(name), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  }

  writeNote(name: string, text: string): void {
    if (this.readNote(name) === text) return;
    mkdirSync(join(this.meta, 'notes'), { recursive: true, mode: PRIVATE_FOLDER_MODE });
    replaceRecord(this.#noteFile(name), text);
  }

  /**
   * The path of the marker file behind `isUnsettled`. It is empty, so that it can be made even on a
   * full disk.
   */
  get #unsettledFile(): string {
    return join(this.meta, 'uncollected');
  }

  /**
   * Advances `settledMs`, unless the tree has files that exist nowhere else: these must keep
   * counting as new.
   */
  #touchSettled(): void {
    if (this.#record.holdsOnlyCopies === true) return;
    writeFileSync(join(this.meta, 'rested'), '');
  }

  /** Names of notes may contain any characters, so their files are named by a hash. */
  #noteFile(name: string): string {
    return join(this.meta, 'notes', hash('sha256', name, 'hex').slice(0, 32));
  }
}

/**
 * Replaces a file, deleting the old one first: a rename over it makes ext4 flush for milliseconds
 * (auto_da_alloc).
 */
export function replaceRecord(path: string, content: string | Uint8Array): void {
  writeTemporary(path, content);
  rmSync(path, { force: true });
  renameSync(temporaryOf(path), path);
}

/**
 * Returns null if the record is missing or damaged. A crash in `replaceRecord` may leave only the
 * temporary file.
 */
export function readRecord<T>(path: string, schema: z.ZodType<T>): T | null {
  const read = (file: string): string | null => textIn(file, NO_ACCESS);
  const text = read(path) ?? read(temporaryOf(path)) ?? 'null';
  return schema.safeParse(parseJson(text)).data ?? null;
}

/**
 * Advances the round counter of the tree whose records lie in `meta`. If the counter differs from
 * the origin's, one node was restored from a backup, and the counter stays unchanged until the
 * origin has noticed that and adopted it.
 * @returns the tree's count now; null if it has none, and the disk has no room for one
 */
export function countRound(meta: string, { last, next }: RoundCounts): string | null {
  const file = join(meta, 'rounds');
  const own = roundCountSchema.safeParse(textIn(file)).data ?? null;
  const differsFromOrigin = own !== null && last !== null && own !== last;
  if (differsFromOrigin) return own;

  // All counts have one length, so one write in place replaces the last one whole.
  const write = (): void =>
    writeFileSync(file, next, { flag: existsSync(file) ? 'r+' : 'w', mode: 0o600 });
  const isWritten = ifThere(write, NO_ROOM) !== null;
  return isWritten ? next : own;
}
