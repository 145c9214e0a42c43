// Writes a plan into the tree. Small files go in the body of the call that places them. Large ones
// are first copied to a staged file on the node.
import { closeSync } from 'node:fs';
import { closingAsync, readAt } from '../../../platform/files/descriptors.ts';
import { isSettled } from '../../../platform/files/disk-clock.ts';
import { type FileEntry, isProductEntry } from '../../../protocol/sync/file-entry.ts';
import {
  BODY_BYTES_MAX,
  type PlacingResult,
  type Placing,
} from '../../../protocol/sync/tree-calls.ts';
import { systemCodeOf } from '../../../util/index.ts';
import { NO_BYTES } from '../../endpoint/call-frame.ts';
import { type FileOpener, isUnchanged, type OpenFile } from '../../endpoint/file-reading.ts';
import { placeOn, type WhyExpendable } from '../../endpoint/only-copy.ts';
import { hashOf } from '../../files/file-content.ts';
import { asCopy } from '../../rules/round/hard-links.ts';
import {
  entryAfter,
  fileOf,
  hasSameContent,
  isLog,
  isSame,
  type MaybeEntry,
  type Plan,
  seemsTheSame,
  sizeOf,
} from '../../rules/round/path-states.ts';
import { inPlacingOrder } from '../../rules/round/reconcile.ts';
import { FILE_COST_BYTES } from '../../rules/sent-dependencies.ts';
import type { RoundOutcome } from '../../thread/origin-interface.ts';
import { BATCH_BYTES, batchesOf, inLanes, Pipeline } from '../contents/pipeline.ts';
import type { Compared, RoundSetup } from '../situation.ts';
import { intendedCall } from '../state/intentions.ts';
import type { ProjectStore } from '../state/project-store.ts';
import type { SyncState } from '../state/sync-state.ts';
import type { TreeClient } from '../tree-client.ts';
import { filesToOffer } from './sibling-offers.ts';
import { currentEntry, type FileToSend, hashIfSteady, stageLargeFile } from './stage-there.ts';

/** A file that changes while it is read is read up to this many times, to get a consistent copy. */
const READS_MAX = 3;

/** One transfer alone leaves the link idle while it waits for the node's first and last answers. */
const TRANSFERS_AT_ONCE_MAX = 3;

/** Offers put no contents on the link, so only the buffers of both nodes limit their calls. */
const OFFERED_BYTES_PER_CALL = BODY_BYTES_MAX / 2;

/**
 * The buffer in which all calls have their body. Sharing it is safe, since a call copies its body
 * before any other code runs.
 */
let sharedBody: Buffer | null = null;

/** What an endpoint answers for a path that is no longer as the scan saw it. */
export const CHANGED_MEANWHILE = false;

/** Why each of these paths was not placed: CHANGED_MEANWHILE, or the code of the system's error. */
export type Unplaced = Map<string, Exclude<PlacingResult, true>>;

interface SendOptions {
  readonly areClocksApart: boolean;
  /** No job runs in the tree, so the order of files does not matter. */
  readonly isTreeIdle: boolean;
  readonly whyExpendable: WhyExpendable;
}

export interface SendResult {
  /** The paths at which the tree has changed. */
  readonly sent: readonly string[];
  readonly unplaced: Unplaced;
  /** Those of the unplaced files that can't be read here, with the system's code. */
  readonly unreadable: ReadonlyMap<string, string>;
}

/** A deletion, a folder, a link, or a file whose content the tree has. */
interface ChangeWithoutContent {
  readonly kind: 'no content';
  readonly path: string;
  readonly entry: MaybeEntry;
  readonly seen: MaybeEntry;
}

type Change = ChangeWithoutContent | FileToSend;

const bytesInBody = (change: Change): number => (change.kind === 'small file' ? change.size : 0);

interface Packed {
  readonly placings: readonly Placing[];
  readonly bytes: Uint8Array;
}

type OnResult = (placing: Placing, result: PlacingResult) => void;

/**
 * Whether a hard link needs no content of its own, since the file that it links to will have it.
 */
export function comesAsHardLink(
  entry: FileEntry,
  plan: Plan,
  entries: ReadonlyMap<string, MaybeEntry>,
): boolean {
  if (entry.twin === undefined) return false;
  const target = entryAfter(plan, entries, entry.twin);
  // A file that has no hash yet gets one when it is read, and hands that on to its further names.
  const targetHash = fileOf(target)?.hash;
  return seemsTheSame(target, entry) && (targetHash === null || targetHash === entry.hash);
}

/**
 * Sends one plan. Each file is opened, read and hashed once, and is sent as it is at that moment.
 */
export class Sender {
  readonly progress = { files: 0, bytes: 0, reusedBytes: 0, filesInAll: 0, bytesInAll: 0 };
  /** Unlike the progress, this leaves out the files that get only a time, a mode or another name. */
  filesWithContent = 0;
  copiedThere: RoundOutcome['copiedThere'];
  readonly #store: ProjectStore;
  readonly #syncState: SyncState;
  readonly #tree: TreeClient;
  readonly #states: Compared;
  readonly #plan: Plan;
  readonly #options: SendOptions;
  readonly #unplaced: Unplaced = new Map();
  readonly #unreadable = new Map<string, string>();
  /** The placings of the large files whose content is staged on the node. */
  readonly #staged = new Map<string, Placing>();
  /** The files to which hard links lead, each as it was when it was read; null until then. */
  readonly #hardLinkTargets = new Map<string, FileEntry | null>();

  constructor(
    { store, syncState, tree }: RoundSetup,
    states: Compared,
    plan: Plan,
    options: SendOptions,
  ) {
    this.#store = store;
    this.#syncState = syncState;
    this.#tree = tree;
    this.#states = states;
    this.#plan = plan;
    this.#options = options;
  }

  async send(): Promise<SendResult> {
    const changes = this.#listChangesAndAgreeOnRest();
    const unhashed = changes.filter(
      (change) => change.kind !== 'no content' && change.entry.hash === null,
    );
    this.#store.scanner.expectReads(unhashed.map(({ path }) => path));

    this.#tree.progress = this.progress;
    const copied = await this.#offerNewFiles(this.#placeableEarly(changes));
    await this.#sendContents(changes.filter(({ path }) => !copied.has(path)));
    this.#tree.progress = null;

    const sent = changes.map(({ path }) => path).filter((path) => !this.#unplaced.has(path));
    return { sent, unplaced: this.#unplaced, unreadable: this.#unreadable };
  }

  /** Lists the changes in their order. A path that the tree has as planned is agreed at once. */
  #listChangesAndAgreeOnRest(): Change[] {
    const { agreed } = this.#syncState;
    const order = this.#options.isTreeIdle ? 'by path' : 'by time';

    const changes: Change[] = [];
    for (const path of inPlacingOrder(this.#plan, order)) {
      const entry = this.#plan.get(path);
      const seen = this.#states.there.get(path);
      if (isSame(entry, seen)) agreed.set(path, entry ?? null);
      else changes.push(this.#registerChange(path, entry, seen));
    }

    agreed.flush();
    return changes;
  }

  /** Finds out what the tree needs for one path, and adds that to the totals of the progress. */
  #registerChange(path: string, entry: MaybeEntry, seen: MaybeEntry): Change {
    const { agreed, here, there, grewHere } = this.#states;
    if (entry?.kind !== 'file') return { kind: 'no content', path, entry, seen };

    this.progress.filesInAll += 1;
    if (entry.twin !== undefined) this.#hardLinkTargets.set(entry.twin, null);
    if (hasSameContent(entry, seen) || comesAsHardLink(entry, this.#plan, there))
      return { kind: 'no content', path, entry, seen };

    const isGrownLog = grewHere.has(path) && isLog(path) && hasSameContent(entry, here.get(path));
    const canAppendThere = isGrownLog && hasSameContent(seen, agreed.get(path));
    const offset = canAppendThere ? sizeOf(seen) : 0;
    const size = entry.size - offset;

    this.progress.bytesInAll += size;
    return {
      kind: size > BATCH_BYTES ? 'large file' : 'small file',
      path,
      entry: asCopy(entry),
      seen,
      offset,
      size,
    };
  }

  /**
   * The changes that may be placed ahead of the others. A running job would see that, a deletion may
   * have to make room first, and a hard link must follow its target.
   */
  #placeableEarly(changes: readonly Change[]): Change[] {
    const hasDeletion = changes.some(({ entry }) => entry === undefined);
    if (!this.#options.isTreeIdle || hasDeletion) return [];
    return changes.filter(({ entry }) => fileOf(entry)?.twin === undefined);
  }

  /**
   * Lets the node copy the new files that it has in other trees.
   * @returns the paths that are placed now
   */
  async #offerNewFiles(changes: readonly Change[]): Promise<ReadonlySet<string>> {
    const placed = new Set<string>();
    const files = changes.filter((change) => change.kind !== 'no content');
    const offered = await filesToOffer(this.#tree, files);
    if (offered.length === 0) return placed;

    const beganMs = performance.now();
    const newFolders = changes.filter(({ entry, seen }) => entry?.kind === 'folder' && !seen);
    await this.#placeInBatches(
      this.#batchesOfOffers([...newFolders, ...offered]),
      (batch, open) => this.#packOffers(batch, open),
      ({ path, entry }, result) => {
        if (result !== true) return;
        placed.add(path);
        if (entry?.kind !== 'file') return;
        this.filesWithContent += 1;
        this.progress.files += 1;
        this.progress.reusedBytes += sizeOf(this.#plan.get(path));
      },
    );
    const bytes = this.progress.reusedBytes + placed.size * FILE_COST_BYTES;
    this.copiedThere = { bytes, ms: performance.now() - beganMs };
    return placed;
  }

  /** Large files keep this node busy, so they are hashed while the other one copies small ones. */
  async *#batchesOfOffers(changes: readonly Change[]): AsyncGenerator<readonly Change[]> {
    const small = changes.filter(({ kind }) => kind !== 'large file');
    yield* batchesOf(small, bytesInBody, OFFERED_BYTES_PER_CALL);

    for (const { kind, path, entry, seen } of changes) {
      if (kind !== 'large file') continue;
      const hash = entry.hash ?? (await hashIfSteady(this.#store, path, entry));
      if (hash !== null) yield [{ kind: 'no content', path, entry: { ...entry, hash }, seen }];
    }
  }

  /** Reads small files as if to send them, for their hashes and texts, but packs no content. */
  #packOffers(changes: readonly Change[], open: FileOpener): Packed {
    const { placings } = this.#pack(changes, open);
    return { placings: placings.map(({ path, entry }) => ({ path, entry })), bytes: NO_BYTES };
  }

  /**
   * Large files are staged before they are placed. They keep this node busy and small files the
   * other one, so both go at once if they may.
   */
  async #sendContents(changes: readonly Change[]): Promise<void> {
    const { endpoint } = this.#store;
    const place = (some: Iterable<Change>): Promise<void> =>
      this.#placeInBatches(
        batchesOf(some, bytesInBody),
        (batch, open) => this.#pack(batch, open),
        (placing, result) => this.#noteResult(placing, result),
      );

    const stagings = changes
      .filter((change): change is FileToSend => change.kind === 'large file')
      .map((file) => () => endpoint.withFiles((open) => this.#stage(file, open)));
    if (stagings.length === 0) return place(changes);

    const early = new Set(
      this.#placeableEarly(changes).filter(({ kind }) => kind !== 'large file'),
    );
    await inLanes([() => place(early), ...stagings], TRANSFERS_AT_ONCE_MAX);
    await place(changes.filter((change) => !early.has(change)));
  }

  async #stage(change: FileToSend, open: FileOpener): Promise<void> {
    const file = this.#open(open, change.path);
    if (file === null) return;

    const onBytes = (bytes: number, reusedBytes: number): void => {
      this.progress.bytes += bytes;
      this.progress.reusedBytes += reusedBytes;
    };
    const placing = await closingAsync(file, () =>
      stageLargeFile(this.#store, this.#tree, { ...change, file, onBytes }),
    );
    if (placing === null) this.#unplaced.set(change.path, CHANGED_MEANWHILE);
    else this.#staged.set(change.path, placing);
  }

  async #placeInBatches(
    batches: Iterable<readonly Change[]> | AsyncIterable<readonly Change[]>,
    pack: (batch: readonly Change[], open: FileOpener) => Packed,
    onResult: OnResult,
  ): Promise<void> {
    const { areClocksApart, whyExpendable } = this.#options;
    const calls = new Pipeline();

    await this.#store.endpoint.withFiles(async (open) => {
      for await (const batch of batches) {
        const { placings, bytes } = pack(batch, open);
        this.progress.bytes += bytes.length;
        const intended = intendedCall(this.#store, this.#syncState);
        const call = placeOn(
          this.#tree,
          { ...intended, placings, body: bytes, areClocksApart },
          whyExpendable,
        );
        // If this round ends before the answer, the next one asks for the receipt.
        void Promise.allSettled([call]);

        // Flushing while the node is busy saves time at the end of the round.
        this.#store.contents.flush();
        this.#store.scanner.flush();
        await calls.add(call, (results) => {
          for (const [at, placing] of placings.entries())
            onResult(placing, results[at] ?? CHANGED_MEANWHILE);
          intended.conclude(placings, results);
        });
      }
    });
    await calls.end();
  }

  #pack(changes: readonly Change[], open: FileOpener): Packed {
    sharedBody ??= Buffer.allocUnsafeSlow(BODY_BYTES_MAX);
    const placings: Placing[] = [];
    const startedMs = Date.now();
    let usedBytes = 0;

    for (const change of changes) {
      const { path } = change;
      if (this.#unplaced.has(path)) continue;

      let placing: Placing | null;
      if (change.kind === 'no content') {
        placing = this.#placingWithoutContent(change);
      } else {
        const staged = this.#staged.get(path);
        placing =
          staged ?? this.#readSmallFile(change, open, sharedBody.subarray(usedBytes), startedMs);
      }
      if (placing === null) {
        this.#unplaced.set(path, CHANGED_MEANWHILE);
        continue;
      }

      placings.push(placing);
      // A content is either a number of bytes in the body, or the name of a staged file.
      if (typeof placing.content === 'number') usedBytes += placing.content;
      if (placing.entry?.kind === 'file' && this.#hardLinkTargets.has(path))
        this.#hardLinkTargets.set(path, placing.entry);
    }
    return { placings, bytes: sharedBody.subarray(0, usedBytes) };
  }

  /** A hard link takes the size, time and hash that its target had when it was read. */
  #placingWithoutContent({ path, entry, seen }: ChangeWithoutContent): Placing {
    if (entry?.kind !== 'file' || entry.twin === undefined) return { path, seen, entry };

    const target = this.#hardLinkTargets.get(entry.twin) ?? null;
    if (target === null) return { path, seen, entry };

    const { size, timeUs, hash } = target;
    return { path, seen, entry: { ...entry, size, timeUs, hash } };
  }

  /**
   * @returns null if the file is gone or unreadable, no longer fits into the buffer, or is a log
   *   that has shrunk
   */
  #readSmallFile(
    change: FileToSend,
    open: FileOpener,
    into: Buffer,
    startedMs: number,
  ): Placing | null {
    for (let reads = 1; ; reads++) {
      const file = this.#open(open, change.path);
      if (file === null) return null;

      try {
        const isAppend = change.offset > 0;
        if (isAppend) return readAppendedPart(change, file, into);
        if (file.stat.size > into.length) return null;

        const bytes = readAt(file.fd, 0, file.stat.size, into);
        // A write to a file that has been idle changes its time, so the next scan sees it without a
        // second `fstat`.
        const isSteady =
          bytes.length === file.stat.size && (isSettled(file.stat, startedMs) || isUnchanged(file));
        if (isSteady || reads === READS_MAX)
          return this.#placingOfBytes(change, file, bytes, isSteady);
      } finally {
        closeSync(file.fd);
      }
    }
  }

  /** Also caches the hash, and keeps the text of a source as the base of later merges. */
  #placingOfBytes(change: FileToSend, file: OpenFile, bytes: Buffer, isSteady: boolean): Placing {
    const { path, seen } = change;
    const entry = {
      ...currentEntry(this.#store, change, file),
      size: bytes.length,
      hash: hashOf(bytes),
    };

    if (isSteady) this.#store.scanner.noteHash(path, entry, file.stat);
    const isSource = !isProductEntry(entry);
    if (isSource) this.#store.contents.keepForMerges(entry.hash, bytes);

    return { path, seen, entry, content: bytes.length };
  }

  /** Opens a file here. One that is gone or unreadable is noted as unplaced. */
  #open(open: FileOpener, path: string): OpenFile | null {
    let file: OpenFile | null = null;
    try {
      file = open(path);
    } catch (error) {
      if (systemCodeOf(error) === '') throw error;
      this.#unreadable.set(path, systemCodeOf(error));
    }

    if (file === null) this.#unplaced.set(path, CHANGED_MEANWHILE);
    return file;
  }

  #noteResult(placing: Placing, result: PlacingResult): void {
    if (placing.entry?.kind === 'file') this.progress.files += 1;
    if (placing.content !== undefined) this.filesWithContent += 1;
    if (result === true) return;

    this.#unplaced.set(placing.path, result);
    // The file was built from the tree's own chunks. Their cached list may be damaged, or the file
    // there changed unnoticed, so the next try asks the node for a new list.
    if (placing.isUnchecked) this.#store.chunkLists.drop(fileOf(placing.seen)?.hash);
  }
}

function readAppendedPart(
  { path, seen, entry, offset, size }: FileToSend,
  file: OpenFile,
  into: Buffer,
): Placing | null {
  if (size > into.length) return null;

  const bytes = readAt(file.fd, offset, size, into);
  return bytes.length === size ? { path, seen, entry, content: size, appends: true } : null;
}
