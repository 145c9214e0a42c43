// Changes the files of the tree. A "placing" writes or deletes one path, if that is still as the
// scan saw it (`seen`). Small files go in the body of the call that places them. Large ones are
// first copied to a "staged" file on the node. A file's `twin` is another path of the same
// hard-linked file, and its `top` the ignored folder that it lies in.
import { closeSync } from 'node:fs';
import { systemCodeOf } from '../../../util/index.ts';
import { isText } from '../../rules/round/merge-kinds.ts';
import { hasDependencyName } from '../../rules/sent-dependencies.ts';
import { inPlacingOrder } from '../../rules/round/reconcile.ts';
import {
  type MaybeEntry,
  fileOf,
  hasSameContent,
  isLog,
  isSame,
  seemsTheSame,
  sizeOf,
} from '../../rules/round/path-states.ts';
import type { FileEntry } from '../../../protocol/sync/file-entry.ts';
import { BODY_BYTES_MAX, type Placed, type Placing } from '../../../protocol/sync/tree-calls.ts';
import { isSettled } from '../../../platform/disk-clock.ts';
import { hashOf } from '../../files/file-content.ts';
import { readAt } from '../../../platform/descriptors.ts';
import { timeUsOf } from '../../scan/disk-facts.ts';
import {
  isUnchanged,
  type OpenFile,
  type FileOpener,
  resumableName,
} from '../../endpoint/folder-endpoint.ts';
import { placeOn, type WhyExpendable } from '../../endpoint/only-copy.ts';
import { BATCH_BYTES, batchesOf, Pipeline } from '../contents/pipeline.ts';
import type { Compared, RoundParts } from '../situation.ts';
import { reusableOf } from '../contents/fetcher.ts';
import { type IntendedCall, intendedCall } from '../state/intentions.ts';
import { copyLarge, sendLarge } from '../contents/large-files.ts';

/** A file that changes while it is read is read up to this many times, to get a consistent copy. */
const READS_MAX = 3;
/**
 * A buffer that all calls share. That is safe, since a call copies its body before any other code
 * runs.
 */
let body: Buffer | null = null;

export interface SendOptions {
  readonly areClocksApart: boolean;
  /** No job runs in the tree, so the order of files does not matter. */
  readonly isQuiet: boolean;
  readonly whyExpendable: WhyExpendable;
}

/** One path at which the tree changes. */
interface Step {
  readonly path: string;
  readonly entry: MaybeEntry;
  readonly seen: MaybeEntry;
  /**
   * The tree lacks `size` bytes of the file from this offset on. It is null if the path needs no
   * content.
   */
  readonly offset: number | null;
  readonly size: number;
  /** The placing of a large file, once its content is staged there. */
  staged: Placing | null;
}
type StepWithContent = Step & { readonly entry: FileEntry; readonly offset: number };
const needsContent = (step: Step): step is StepWithContent => step.offset !== null;

/**
 * Whether a hard link needs no content of its own, since the file that it links to will have that
 * content.
 */
export function comesAsHardLink(
  entry: FileEntry,
  plan: ReadonlyMap<string, MaybeEntry>,
  entries: ReadonlyMap<string, MaybeEntry>,
): boolean {
  if (entry.twin === undefined) return false;
  const twin = (plan.has(entry.twin) ? plan : entries).get(entry.twin);
  return seemsTheSame(twin, entry) && fileOf(twin)?.hash === entry.hash;
}

/**
 * Writes the plan into the tree. Each file is opened, read and hashed once, and is sent as it is at
 * that moment.
 */
export class Sender {
  /** What was not placed: `false` if it changed meanwhile, else the code of the system's error. */
  readonly unplaced = new Map<string, Exclude<Placed, true>>();
  /** Files here that can't be read, with the system's code. */
  readonly unreadable = new Map<string, string>();
  readonly progress = { files: 0, bytes: 0, filesInAll: 0, bytesInAll: 0 };
  readonly #parts: RoundParts;
  readonly #states: Compared;
  readonly #plan: ReadonlyMap<string, MaybeEntry>;
  /**
   * Files that other hard links name as their `twin`, each with the entry that it had when it was
   * read.
   */
  readonly #twins = new Map<string, FileEntry | null>();

  constructor(parts: RoundParts, states: Compared, plan: ReadonlyMap<string, MaybeEntry>) {
    this.#parts = parts;
    this.#states = states;
    this.#plan = plan;
  }

  /** @returns the paths at which the tree has changed */
  async send({ areClocksApart, isQuiet, whyExpendable }: SendOptions): Promise<string[]> {
    const { store, tree, syncState } = this.#parts;
    const { there } = this.#states;
    const plan = this.#plan;
    const steps: Step[] = [];
    for (const path of inPlacingOrder(plan, isQuiet ? 'by path' : 'by time')) {
      const entry = plan.get(path);
      const seen = there.get(path);
      if (isSame(entry, seen)) syncState.agreed.set(path, entry ?? null);
      else steps.push(this.#stepOf(path, entry, seen));
    }
    syncState.agreed.flush();
    const unhashed = steps.filter((step) => needsContent(step) && step.entry.hash === null);
    store.scanner.expectReads(unhashed.map(({ path }) => path));
    tree.progress = this.progress;
    // Large files come first: the tree may have their parts in files that are about to be deleted.
    for (const step of steps)
      if (needsContent(step) && step.size > BATCH_BYTES) await this.#stage(step);
    const calls = new Pipeline();
    await store.endpoint.withFiles(async (open) => {
      for (const batch of batchesOf(steps, ({ size }) => (size > BATCH_BYTES ? 0 : size))) {
        const { placings, bytes } = this.#pack(batch, open);
        const intended = intendedCall(store, syncState, { hasNoReceipt: !tree.speaks(4) });
        const call = placeOn(
          tree,
          { ...intended, placings, body: bytes, areClocksApart },
          whyExpendable,
        );
        // If this round ends before the answer, the next one asks for the receipt.
        void Promise.allSettled([call]);
        // Flushing the content store and the hash cache while the node is busy saves time at the
        // end of the round.
        for (const stored of [store.contents, store.scanner]) stored.flush();
        await calls.add(call, (placed) => this.#recordResults(intended, placings, placed));
      }
    });
    await calls.end();
    tree.progress = null;
    return steps.map(({ path }) => path).filter((path) => !this.unplaced.has(path));
  }

  #stepOf(path: string, entry: MaybeEntry, seen: MaybeEntry): Step {
    const { agreed, here, there, grewHere } = this.#states;
    if (entry?.kind === 'file' && entry.twin !== undefined) this.#twins.set(entry.twin, null);
    if (
      entry?.kind !== 'file' ||
      hasSameContent(entry, seen) ||
      comesAsHardLink(entry, this.#plan, there)
    )
      return { path, entry, seen, offset: null, size: 0, staged: null };
    const isAppended = grewHere.has(path) && isLog(path) && hasSameContent(entry, here.get(path));
    const offset = isAppended && hasSameContent(seen, agreed.get(path)) ? sizeOf(seen) : 0;
    this.progress.filesInAll += 1;
    this.progress.bytesInAll += entry.size - offset;
    return { path, entry, seen, offset, size: entry.size - offset, staged: null };
  }

  async #stage(step: StepWithContent): Promise<void> {
    const { path, entry, seen, offset, size } = step;
    const { store, tree } = this.#parts;
    const { there } = this.#states;
    await store.endpoint.withFiles(async (open) => {
      const file = this.#open(open, path);
      if (file === null) return;
      try {
        const now = offset > 0 ? entry : this.#entryNow(path, entry, file);
        const { ino, mtimeMs, ctimeMs } = file.stat;
        const onBytes = (bytes: number): void => void (this.progress.bytes += bytes);
        const piece = {
          path,
          offset,
          size: offset > 0 ? size : now.size,
          from: store.endpoint,
          to: tree,
          onBytes,
        };
        const like = offset > 0 ? null : reusableOf(path, now, there);
        let name = resumableName(path, offset, piece.size, ino, mtimeMs, ctimeMs);
        const isWholeFile = offset === 0 && like?.isSame !== true;
        const [begun, had] = isWholeFile
          ? await Promise.all([
              tree.stagedBytes(name),
              like === null ? [] : (store.chunkLists.get(fileOf(seen)?.hash) ?? tree.chunks(path)),
            ])
          : [null, []];
        const lists = hasDependencyName(entry.top ?? '') ? null : store.chunkLists;
        const send = (chunks: typeof had) => sendLarge({ ...piece, name }, file.fd, chunks, lists);
        let copied = await (begun === 0 ? send(had) : copyLarge({ ...piece, name, like }));
        let isUnchecked = copied?.hash === null || had.length > 0;
        // If the file changed here during the copy, the mixed pieces match no known hash. So it is
        // sent again, whole.
        if (
          copied === null
            ? like !== null
            : copied.hash === null && offset === 0 && !isUnchanged(file)
        ) {
          name = store.endpoint.newStagedName();
          isUnchecked = false;
          copied = await send([]);
        }
        const known = offset > 0 ? entry.hash : (copied?.hash ?? now.hash);
        const [hashed] =
          known === null && copied !== null
            ? await store.endpoint.hash([{ ...now, path, prefixBytes: 0 }])
            : [];
        const hash = known ?? (hashed?.isSteady === true ? hashed.hash : null);
        if (copied === null || hash === null) return void this.unplaced.set(path, false);
        if (offset === 0 && isUnchanged(file))
          store.scanner.note(path, { hash, timeUs: now.timeUs }, file.stat);
        const appends =
          offset > 0 ? { appends: true as const } : isUnchecked ? { isUnchecked } : {};
        step.staged = { path, seen, entry: { ...now, hash }, content: name, ...appends };
      } finally {
        closeSync(file.fd);
      }
    });
  }

  /** Reads the small files of one call. */
  #pack(steps: readonly Step[], open: FileOpener): { placings: Placing[]; bytes: Uint8Array } {
    body ??= Buffer.allocUnsafeSlow(BODY_BYTES_MAX);
    const placings: Placing[] = [];
    const startedMs = Date.now();
    let used = 0;
    for (const step of steps) {
      const { path } = step;
      if (this.unplaced.has(path)) continue;
      const placing =
        step.staged ??
        (needsContent(step)
          ? this.#withContent(step, open, body.subarray(used), startedMs)
          : this.#withoutContent(step));
      if (placing === null) this.unplaced.set(path, false);
      if (placing === null) continue;
      if (typeof placing.content === 'number') used += placing.content;
      if (placing.entry?.kind === 'file' && this.#twins.has(path))
        this.#twins.set(path, placing.entry);
      placings.push(placing);
    }
    return { placings, bytes: body.subarray(0, used) };
  }

  /**
   * Makes a placing that needs no content. A hard link takes the size, time and hash that its twin
   * had when read.
   */
  #withoutContent({ path, entry, seen }: Step): Placing {
    const twin = this.#twins.get(fileOf(entry)?.twin ?? '') ?? null;
    if (entry?.kind !== 'file' || twin === null) return { path, seen, entry };
    return {
      path,
      seen,
      entry: { ...entry, size: twin.size, timeUs: twin.timeUs, hash: twin.hash },
    };
  }

  /**
   * Makes a placing with content, which it reads into `into`. Null if the file is unreadable or
   * does not fit.
   */
  #withContent(
    step: StepWithContent,
    open: FileOpener,
    into: Buffer,
    startedMs: number,
  ): Placing | null {
    const { path, entry, seen, offset, size } = step;
    const { scanner, contents } = this.#parts.store;
    for (let reads = 1; ; reads++) {
      const file = this.#open(open, path);
      if (file === null) return null;
      try {
        if (offset > 0) {
          const isWhole =
            size <= into.length && readAt(file.fd, offset, size, into).length === size;
          return isWhole ? { path, seen, entry, content: size, appends: true } : null;
        }
        if (file.stat.size > into.length) return null;
        const bytes = readAt(file.fd, 0, file.stat.size, into);
        // A write to a file that has been idle changes its time, so the next scan sees it without a
        // second `fstat`.
        const isSteady =
          bytes.length === file.stat.size && (isSettled(file.stat, startedMs) || isUnchanged(file));
        if (!isSteady && reads < READS_MAX) continue;
        const now = {
          ...this.#entryNow(path, entry, file),
          size: bytes.length,
          hash: hashOf(bytes),
        };
        if (isSteady) scanner.note(path, now, file.stat);
        if (now.top === undefined && contents.acceptsTexts && isText(bytes))
          contents.keep(now.hash, bytes);
        this.progress.bytes += bytes.length;
        return { path, seen, entry: now, content: bytes.length };
      } finally {
        closeSync(file.fd);
      }
    }
  }

  #open(open: FileOpener, path: string): OpenFile | null {
    let file: OpenFile | null = null;
    try {
      file = open(path);
    } catch (error) {
      if (systemCodeOf(error) === '') throw error;
      this.unreadable.set(path, systemCodeOf(error));
    }
    if (file === null) this.unplaced.set(path, false);
    return file;
  }

  /** The planned entry, updated if the file has changed since the scan. */
  #entryNow(path: string, entry: FileEntry, { stat, where }: OpenFile): FileEntry {
    if (stat.size === entry.size && Math.abs(stat.mtimeMs * 1000 - entry.timeUs - 0.5) < 1)
      return entry;
    const timeUs =
      fileOf(this.#parts.store.scanner.known(path, stat) ?? undefined)?.timeUs ??
      timeUsOf(where, stat);
    if (timeUs === entry.timeUs && stat.size === entry.size) return entry;
    return { ...entry, size: stat.size, timeUs, hash: null };
  }

  #recordResults(
    call: IntendedCall,
    placings: readonly Placing[],
    placed: readonly Placed[],
  ): void {
    for (const [at, { path, content, seen, isUnchecked }] of placings.entries()) {
      const result = placed[at] ?? false;
      if (result !== true) this.unplaced.set(path, result);
      // A file built from the tree's own chunks (`isUnchecked`) has its hash checked there. The
      // cached chunk list may be damaged, or the file there changed unnoticed. The next try asks
      // the node for one.
      if (result !== true && isUnchecked) this.#parts.store.chunkLists.drop(fileOf(seen)?.hash);
      if (content !== undefined) this.progress.files += 1;
    }
    call.conclude(placings, placed);
  }
}
