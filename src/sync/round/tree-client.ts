// The origin's end of the calls by which a round scans, reads and changes a tree. The calls are
// declared in `protocol/sync/tree-calls.ts`.
import { messageOf } from '../../util/index.ts';
import type { Rename } from '../rules/round/renames.ts';
import type {
  CallTree,
  RoundFault,
  RoundProgress,
  RoundRequest,
} from '../thread/origin-interface.ts';
import type { Entries, ExclusionReason } from '../../protocol/sync/file-entry.ts';
import type { Chunk } from '../../protocol/sync/chunks.ts';
import { MANIFEST_ENTRIES_MAX } from '../../protocol/sync/file-limits.ts';
import {
  answerSchema,
  type RoundCounts,
  type Hashed,
  PATHS_PER_CALL_MAX,
  type Piece,
  type PlacingResult,
  type Placing,
  type FileToHash,
  TREE_ANSWERS,
  type TreeAnswer,
  type TreeCall,
  type TreeCallOf,
  type TreeFault,
  type UvRecord,
} from '../../protocol/sync/tree-calls.ts';
import { decodeCallFrame, encodeCallFrame, NO_BYTES } from '../endpoint/call-frame.ts';
import type { Endpoint } from '../endpoint/folder-endpoint.ts';
import { TreeList } from '../endpoint/tree-list.ts';
import { hashOf } from '../files/file-content.ts';
import { sectionsOfAgreed } from '../endpoint/list-sections.ts';

/** Aborts a round with a fault that is reported to its jobs. */
export class RoundError extends Error {
  readonly fault: RoundFault;

  constructor(
    code: RoundFault['code'],
    message: string,
    more?: Omit<RoundFault, 'code' | 'message'>,
  ) {
    super(message);
    this.fault = { code, message, ...more };
  }
}

export type ScanCall = Omit<TreeCallOf<'look'>, 'op' | 'version'>;
type Answer<Op extends TreeCall['op']> = {
  readonly value: TreeAnswer<Op>;
  readonly body: Uint8Array;
};

/**
 * These calls change files or may see newer versions, so they invalidate the contents that came
 * with the scan.
 */
const CALLS_THAT_OUTDATE_CONTENTS = new Set<TreeCall['op']>([
  'read',
  'place',
  'rename',
  'setAside',
  'clear',
  'removeDependencies',
  'uv',
]);

export interface ScanThere extends Omit<TreeAnswer<'look'>, 'entries' | 'out'> {
  readonly entries: Entries;
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
}

interface ListCache {
  list: TreeList | null;
  /** Stands in for the list after a restart. */
  readonly agreed: { readonly all: Entries };
}

interface RawAnswer {
  readonly value?: unknown;
  readonly fault?: TreeFault;
  readonly body: Uint8Array;
}

/**
 * The endpoint for a tree on another node. Every answer is validated. All methods throw a
 * RoundError on failure.
 */
export class TreeClient implements Endpoint {
  /** The round's progress, which is reported to the daemon with each call. */
  progress: RoundProgress | null = null;
  /**
   * The tree's answer to `advanceCount`. It is null until that is called; a lost answer resolves to
   * null.
   */
  confirmedCount: Promise<string | null> | null = null;
  /** The node has sent a scan unasked, and `scanSentAhead` has not taken it yet. */
  #hasScanAhead: boolean;
  /** By path, the contents that came with the last scan. They save calls. */
  #contentsFromScan = new Map<string, Uint8Array>();
  /** The files of which the last scan said that nobody has them open for writing. */
  #closedAtScan = new Set<string>();
  readonly #callTree: CallTree;
  readonly #request: RoundRequest;
  readonly #cache: ListCache;

  constructor(callTree: CallTree, request: RoundRequest, cache: ListCache) {
    this.#cache = cache;
    this.#callTree = callTree;
    this.#request = request;
    this.#hasScanAhead = request.hasScanAhead === true;
  }

  async scan(call: ScanCall): Promise<ScanThere> {
    const lastList = this.#cache.list;
    let scan: ScanThere;
    if (lastList === null) {
      scan = await this.#scanWithoutList(call);
    } else {
      const answer = await this.#call({ op: 'look', ...call, version: lastList.version });
      scan = this.#applyScan(answer, lastList);
    }
    this.#cache.list = new TreeList(scan.version, scan.entries, scan.excluded);
    return scan;
  }

  async isUnchangedSince(version: string): Promise<boolean> {
    return (await this.#call({ op: 'unchanged', version })).value;
  }

  /** Gets the whole list, but for the sections in which the tree is as it was agreed. */
  async #scanWithoutList(call: ScanCall): Promise<ScanThere> {
    const agreed = this.#cache.agreed.all;
    const offered = agreed.size > 0 ? sectionsOfAgreed(agreed) : undefined;
    const sections = offered?.map(({ hash }) => hash);
    const { value, body } = await this.#call({ op: 'look', ...call, version: null, sections });

    const asAgreed = (value.sameSections ?? []).flatMap((index) => {
      const section = offered?.[index];
      if (section === undefined) throw this.#wrongAnswerError('a section that was not offered');
      return section.entries;
    });
    const entries = [...asAgreed, ...value.entries].toSorted(([one], [other]) =>
      one < other ? -1 : 1,
    );
    return this.#applyScan({ value: { ...value, entries }, body }, null);
  }

  /**
   * Gives, only once, the scan that the node sent unasked at a job's end.
   * @returns null if there is none, or if it answers another question than `call`
   */
  async scanSentAhead(call: ScanCall): Promise<ScanThere | null> {
    const lastList = this.#cache.list;
    if (!this.#hasScanAhead || lastList === null) return null;
    this.#hasScanAhead = false;

    // The daemon answers an empty frame with the scan that it holds.
    const { value, body } = await this.#exchange(new Uint8Array(0));
    const scan = TREE_ANSWERS.look.safeParse(value).data;
    const hashOfCall = lastList.requestHashOf(call);
    if (scan === undefined || scan.question !== hashOfCall) return null;
    return this.#applyScan({ value: scan, body }, lastList);
  }

  /**
   * Advances the tree's round counter without waiting. If the answer is lost, the next round counts
   * again.
   */
  advanceCount(counts: RoundCounts): void {
    this.confirmedCount = this.#call({ op: 'count', counts }).then(
      ({ value }) => value,
      () => null,
    );
  }

  /** Applies a scan's answer to the last file list, and keeps the contents that came with it. */
  #applyScan({ value, body }: Answer<'look'>, lastList: TreeList | null): ScanThere {
    const base =
      value.isWhole || lastList === null ? new TreeList('', new Map(), new Map()) : lastList;
    const entries = base.withDifference(value.entries);
    if (entries.size > MANIFEST_ENTRIES_MAX)
      throw this.#wrongAnswerError(`more than ${MANIFEST_ENTRIES_MAX} files`);

    const files = value.ahead?.files ?? [];
    const sizes = files.map(([, size]) => size);
    const contents = this.#splitBody(body, sizes);
    this.#contentsFromScan = new Map(files.map(([path], at) => [path, contents[at] ?? NO_BYTES]));
    this.#closedAtScan = new Set(value.ahead?.closed);

    const excluded = value.out === null ? base.excluded : new Map(value.out);
    return { ...value, entries, excluded };
  }

  /**
   * The bytes of these pieces, if each reaches to the end of a file that came with the scan, and
   * otherwise null.
   */
  #readFromScan(pieces: readonly Piece[]): Uint8Array[] | null {
    const found = pieces.flatMap(({ path, offset, size }) => {
      const bytes = this.#contentsFromScan.get(path);
      return bytes?.length === offset + size ? [bytes.subarray(offset)] : [];
    });
    return found.length === pieces.length ? found : null;
  }

  async hash(files: readonly FileToHash[]): Promise<readonly (Hashed | null)[]> {
    const contents = this.#readFromScan(files.map((file) => ({ ...file, offset: 0 })));
    if (contents === null)
      return this.#callInBatches(files, (batch) => this.#call({ op: 'hash', files: batch }));

    return contents.map((bytes, at) => ({
      hash: hashOf(bytes),
      prefixHash: hashOf(bytes.subarray(0, files[at]?.prefixBytes)),
      isSteady: true,
    }));
  }

  async beingWritten(paths: readonly string[]): Promise<readonly string[]> {
    if (paths.every((path) => this.#closedAtScan.has(path))) return [];
    return (await this.#call({ op: 'writing', paths })).value;
  }

  /** @returns the bytes of each piece, or null if the tree no longer has it */
  async read(pieces: readonly Piece[]): Promise<readonly (Uint8Array | null)[]> {
    const contents = this.#readFromScan(pieces);
    if (contents !== null) return contents;

    const { value, body } = await this.#call({ op: 'read', pieces });
    const wasRead = this.#requireOneForEach(pieces, value);
    const sizes = pieces.map(({ size }, at) => (wasRead[at] ? size : 0));
    return this.#splitBody(body, sizes).map((bytes, at) => (wasRead[at] ? bytes : null));
  }

  async chunks(path: string): Promise<readonly Chunk[]> {
    return (await this.#call({ op: 'chunks', path })).value as readonly Chunk[];
  }

  async stage(
    name: string,
    offset: number,
    parts: readonly (number | Piece)[],
    body: Uint8Array,
  ): Promise<boolean> {
    return (await this.#call({ op: 'stage', name, offset, parts }, body)).value;
  }

  async stagedBytes(name: string): Promise<number> {
    return (await this.#call({ op: 'staged', name })).value;
  }

  countWritten(paths: readonly string[], sinceMs: number): Promise<TreeAnswer<'written'>> {
    return this.#callInBatches(paths, (batch) =>
      this.#call({ op: 'written', paths: batch, sinceMs }),
    );
  }

  /** Lists what was written into these folders since then, except caches and installs. */
  async listWrittenInDependencies(
    folders: readonly string[],
    sinceMs: number,
  ): Promise<TreeAnswer<'writtenInDependencies'>> {
    if (folders.length === 0) return [];
    const asked = folders.slice(0, PATHS_PER_CALL_MAX);
    return (await this.#call({ op: 'writtenInDependencies', folders: asked, sinceMs })).value;
  }

  /** @returns for each folder whether it is gone. A file that may be an only copy stays */
  removeDependencies(folders: readonly string[]): Promise<readonly boolean[]> {
    return this.#callInBatches(folders, (batch) =>
      this.#call({ op: 'removeDependencies', folders: batch }),
    );
  }

  /** Lists those files of `countWritten` that may be new at their path. The tree may omit some. */
  async listWritten(
    paths: readonly string[],
    sinceMs: number,
  ): Promise<TreeAnswer<'writtenFiles'>> {
    if (paths.length === 0) return [];
    const asked = paths.slice(0, PATHS_PER_CALL_MAX);
    return (await this.#call({ op: 'writtenFiles', paths: asked, sinceMs })).value;
  }

  async openSiblingsAndCount(sample: TreeCallOf<'siblings'>['sample']): Promise<number> {
    return (await this.#call({ op: 'siblings', sample })).value;
  }

  async diskStates(question: Omit<TreeCallOf<'audit'>, 'op'>): Promise<TreeAnswer<'audit'>> {
    return (await this.#call({ op: 'audit', ...question })).value;
  }

  async installStates(): Promise<TreeAnswer<'installStates'>> {
    return (await this.#call({ op: 'installStates' })).value;
  }

  async clear(paths: readonly string[]): Promise<void> {
    if (paths.length > 0) await this.#call({ op: 'clear', paths });
  }

  async place(
    placings: readonly Placing[],
    body: Uint8Array,
    areClocksApart: boolean,
    id?: string,
  ): Promise<readonly PlacingResult[]> {
    const { list } = this.#cache;
    try {
      const { value } = await this.#call({ op: 'place', placings, areClocksApart, id }, body);
      const results = this.#requireOneForEach(placings, value);
      list?.notePlaced(placings, results);
      return results;
    } catch (error) {
      // It is unknown what the node has placed, so the next scan has to send the whole list.
      this.#cache.list = null;
      throw error;
    }
  }

  rename(renames: readonly Rename[]): Promise<readonly boolean[]> {
    return this.#callInBatches(renames, (batch) => this.#call({ op: 'rename', renames: batch }));
  }

  setAside(paths: readonly string[]): Promise<readonly boolean[]> {
    return this.#callInBatches(paths, (batch) => this.#call({ op: 'setAside', paths: batch }));
  }

  async writeUvRecords(records: readonly UvRecord[]): Promise<void> {
    if (records.length > 0)
      await this.#call({ op: 'uv', records: records.slice(0, PATHS_PER_CALL_MAX) });
  }

  async pnpmRecord(path: string, text?: string): Promise<string> {
    return (await this.#call({ op: 'pnpm', path, text })).value;
  }

  /**
   * Ends the round, without waiting. Nothing depends on the answer, and a lost call is like a link
   * that was cut just before. A job's start can't overtake it (`after_call` of `ws.filled`).
   */
  finish(call: Omit<TreeCallOf<'finish'>, 'op'>): void {
    void Promise.allSettled([this.#call({ op: 'finish', ...call })]);
  }

  git = (
    args: unknown,
    body: Uint8Array = NO_BYTES,
  ): Promise<{ value: unknown; body: Uint8Array }> => this.#call({ op: 'git', args }, body);

  async #call<C extends TreeCall>(call: C, body: Uint8Array = NO_BYTES): Promise<Answer<C['op']>> {
    const { scan, tree, mayCompress } = this.#request;
    if (this.#cache.list !== null) this.#cache.list.calls += 1;
    if (CALLS_THAT_OUTDATE_CONTENTS.has(call.op)) this.#contentsFromScan.clear();

    const value = { project: scan.project.key, tree, call, isAhead: this.#request.isAhead };
    const answer = await this.#exchange(encodeCallFrame({ value, body, mayCompress }));
    if (answer.fault !== undefined) throw new RoundError(answer.fault.code, answer.fault.message);

    const parsed = TREE_ANSWERS[call.op].safeParse(answer.value);
    if (parsed.success) return { value: parsed.data as TreeAnswer<C['op']>, body: answer.body };
    const [issue] = parsed.error.issues;
    throw this.#wrongAnswerError(
      `${call.op}: ${issue?.path.join('.') ?? ''} ${issue?.message ?? ''}`,
    );
  }

  /** Asks about any number of items, in one call after the other. No items cost no call. */
  async #callInBatches<Item, Value>(
    items: readonly Item[],
    call: (batch: Item[]) => Promise<{ readonly value: readonly Value[] }>,
  ): Promise<Value[]> {
    const values: Value[] = [];
    for (let at = 0; at < items.length; at += PATHS_PER_CALL_MAX) {
      const batch = items.slice(at, at + PATHS_PER_CALL_MAX);
      const answer = await call(batch);
      values.push(...this.#requireOneForEach(batch, answer.value));
    }
    return values;
  }

  async #exchange(frame: Uint8Array): Promise<RawAnswer> {
    const bytes = await this.#callTree(frame, this.progress).catch((error: unknown) => {
      throw new RoundError('away', messageOf(error));
    });
    const { value, body } = decodeCallFrame(bytes);
    return { ...answerSchema.safeParse(value).data, body };
  }

  /** Cuts the body of an answer into parts of the announced sizes, which must use it up. */
  #splitBody(body: Uint8Array, sizes: readonly number[]): Uint8Array[] {
    const parts: Uint8Array[] = [];
    let offset = 0;
    for (const size of sizes) {
      parts.push(body.subarray(offset, offset + size));
      offset += size;
    }
    if (offset !== body.length)
      throw this.#wrongAnswerError(`${body.length} bytes where ${offset} were announced`);
    return parts;
  }

  #requireOneForEach<T>(asked: readonly unknown[], answers: readonly T[]): readonly T[] {
    if (answers.length !== asked.length)
      throw this.#wrongAnswerError(`${answers.length} answers to ${asked.length} questions`);
    return answers;
  }

  #wrongAnswerError(detail: string): RoundError {
    const { nodeName } = this.#request;
    return new RoundError(
      'refused',
      `${nodeName} gave a wrong answer about the project's files (${detail})`,
    );
  }
}
