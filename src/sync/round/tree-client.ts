// The origin's end of the calls by which a round scans, reads and changes a tree
// (`protocol/sync/tree-calls.ts`). On the wire, a scan is called `look`, and its excluded paths
// `out`. A "placing" writes or deletes one path.
import { messageOf } from '../../util/index.ts';
import type { Rename } from '../rules/round/renames.ts';
import type {
  CallTree,
  RoundFault,
  RoundProgress,
  RoundRequest,
} from '../thread/origin-interface.ts';
import type { Entries, ExclusionReason } from '../../protocol/sync/file-entry.ts';
import { type Chunk, MANIFEST_ENTRIES_MAX } from '../../protocol/sync/manifest.ts';
import {
  answerSchema,
  type RoundCounts,
  type Hashed,
  PATHS_PER_CALL_MAX,
  type Piece,
  type Placed,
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

/** Aborts a round with a fault that is reported to its jobs. */
export class RoundError extends Error {
  readonly fault: RoundFault;

  constructor(code: RoundFault['code'], message: string) {
    super(message);
    this.fault = { code, message };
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
const OUTDATING = new Set<TreeCall['op']>(['read', 'place', 'rename', 'clear', 'uv']);

export interface ScanThere extends Omit<TreeAnswer<'look'>, 'entries' | 'out'> {
  readonly entries: Entries;
  readonly excluded: ReadonlyMap<string, ExclusionReason>;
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
  #hasScanAhead: boolean;
  /**
   * These came with the last scan, and save calls: file contents, and the files that nobody has
   * open for writing.
   */
  #contents = new Map<string, Uint8Array>();
  #closed = new Set<string>();
  readonly #ask: CallTree;
  readonly #request: RoundRequest;
  readonly #known: { list: TreeList | null };

  /**
   * @param known caches the tree's file list between rounds, so that a scan need only send the
   *   difference
   */
  constructor(ask: CallTree, request: RoundRequest, known: { list: TreeList | null }) {
    this.#known = known;
    this.#ask = ask;
    this.#request = request;
    this.#hasScanAhead = request.hasScanAhead === true;
  }

  /**
   * Whether the tree's node knows the calls and fields that came with this version of the protocol.
   */
  speaks(protocol: number): boolean {
    return (this.#request.protocol ?? protocol) >= protocol;
  }

  async scan(call: ScanCall): Promise<ScanThere> {
    const known = this.#known.list;
    const answer = await this.#call({ op: 'look', ...call, version: known?.version ?? null });
    const seen = this.#applyScan(answer, known);
    this.#known.list = new TreeList(seen.version, seen.entries, seen.excluded);
    return seen;
  }

  /**
   * Gives, only once, the scan that the node sent unasked at a job's end, if its `question` is the
   * hash of `call`.
   */
  async scanSentAhead(call: ScanCall): Promise<ScanThere | null> {
    const known = this.#known.list;
    if (!this.#hasScanAhead || known === null) return null;
    this.#hasScanAhead = false;
    const { value, body } = await this.#exchange(new Uint8Array(0));
    const { data } = TREE_ANSWERS.look.safeParse(value);
    return data?.question === known.requestHashOf(call)
      ? this.#applyScan({ value: data, body }, known)
      : null;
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

  /**
   * Applies a scan's answer to the known file list, and keeps the file contents that came with it.
   */
  #applyScan({ value, body }: Answer<'look'>, known: TreeList | null): ScanThere {
    const last = value.isWhole || known === null ? new TreeList('', new Map(), new Map()) : known;
    const entries = last.withDifference(value.entries);
    if (entries.size > MANIFEST_ENTRIES_MAX)
      throw this.#invalid(`more than ${MANIFEST_ENTRIES_MAX} files`);
    let used = 0;
    this.#contents = new Map(
      value.ahead?.files.map(([path, size]) => [path, body.subarray(used, (used += size))]),
    );
    this.#closed = new Set(value.ahead?.closed);
    if (used !== body.length)
      throw this.#invalid(`${body.length} bytes where ${used} were announced`);
    return { ...value, entries, excluded: value.out === null ? last.excluded : new Map(value.out) };
  }

  /** Returns the bytes of these pieces if all of them came with the scan, and otherwise null. */
  #sentAhead(pieces: readonly Piece[]): Uint8Array[] | null {
    const found = pieces.flatMap(({ path, offset, size }) => {
      const bytes = this.#contents.get(path);
      return bytes?.length === offset + size ? [bytes.subarray(offset)] : [];
    });
    return found.length === pieces.length ? found : null;
  }

  async hash(files: readonly FileToHash[]): Promise<readonly (Hashed | null)[]> {
    const contents = this.#sentAhead(files.map((file) => ({ ...file, offset: 0 })));
    if (contents !== null) {
      return contents.map((bytes, at) => {
        return {
          hash: hashOf(bytes),
          prefixHash: hashOf(bytes.subarray(0, files[at]?.prefixBytes)),
          isSteady: true,
        };
      });
    }
    const hashed: (Hashed | null)[] = [];
    for (let at = 0; at < files.length; at += PATHS_PER_CALL_MAX) {
      const some = files.slice(at, at + PATHS_PER_CALL_MAX);
      hashed.push(...this.#oneForEach(some, (await this.#call({ op: 'hash', files: some })).value));
    }
    return hashed;
  }

  /** Returns those of the paths that a program there has open for writing. */
  async beingWritten(paths: readonly string[]): Promise<readonly string[]> {
    return paths.every((path) => this.#closed.has(path))
      ? []
      : (await this.#call({ op: 'writing', paths })).value;
  }

  async read(pieces: readonly Piece[]): Promise<readonly (Uint8Array | null)[]> {
    const contents = this.#sentAhead(pieces);
    if (contents !== null) return contents;
    const { value, body } = await this.#call({ op: 'read', pieces });
    let used = 0;
    const read = this.#oneForEach(pieces, value).map((isThere, at) =>
      isThere ? body.subarray(used, (used += pieces[at]?.size ?? 0)) : null,
    );
    if (used !== body.length)
      throw this.#invalid(`${body.length} bytes where ${used} were announced`);
    return read;
  }

  async chunks(path: string): Promise<readonly Chunk[]> {
    return (await this.#call({ op: 'chunks', path })).value as readonly Chunk[];
  }

  /**
   * Appends to a temporary ("staged") file there, in which a content is assembled before it is
   * placed.
   */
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

  /**
   * Counts the files written since `sinceMs` at and below each of these paths, which scans leave
   * out.
   */
  async countWritten(paths: readonly string[], sinceMs: number): Promise<TreeAnswer<'written'>> {
    const counts: TreeAnswer<'written'>[number][] = [];
    for (let at = 0; at < paths.length; at += PATHS_PER_CALL_MAX) {
      const some = paths.slice(at, at + PATHS_PER_CALL_MAX);
      counts.push(
        ...this.#oneForEach(
          some,
          (await this.#call({ op: 'written', paths: some, sinceMs })).value,
        ),
      );
    }
    return counts;
  }

  async audit(question: Omit<TreeCallOf<'audit'>, 'op'>): Promise<TreeAnswer<'audit'>> {
    return (await this.#call({ op: 'audit', ...question })).value;
  }

  async clear(paths: readonly string[]): Promise<void> {
    if (paths.length > 0) await this.#call({ op: 'clear', paths });
  }

  async place(
    placings: readonly Placing[],
    body: Uint8Array,
    areClocksApart: boolean,
    id?: string,
  ): Promise<readonly Placed[]> {
    const { list } = this.#known;
    try {
      const { value } = await this.#call({ op: 'place', placings, areClocksApart, id }, body);
      const placed = this.#oneForEach(placings, value);
      list?.notePlaced(placings, placed);
      return placed;
    } catch (error) {
      // It is unknown what the node has placed, so the next scan has to send the whole list.
      this.#known.list = null;
      throw error;
    }
  }

  async rename(all: readonly Rename[]): Promise<readonly boolean[]> {
    const made: boolean[] = [];
    for (let at = 0; at < all.length; at += PATHS_PER_CALL_MAX) {
      const renames = all.slice(at, at + PATHS_PER_CALL_MAX);
      made.push(...this.#oneForEach(renames, (await this.#call({ op: 'rename', renames })).value));
    }
    return made;
  }

  async writeUvRecords(records: readonly UvRecord[]): Promise<void> {
    if (records.length > 0)
      await this.#call({ op: 'uv', records: records.slice(0, PATHS_PER_CALL_MAX) });
  }

  /**
   * Ends the round. Nothing depends on the answer, and a lost call is like a link that was cut just
   * before. A node of protocol 4 carries the call out before it starts a job (`after_call` of
   * `ws.filled`), so it is not waited for.
   */
  async finish(call: Omit<TreeCallOf<'finish'>, 'op'>): Promise<void> {
    const finished = this.#call({ op: 'finish', ...call });
    if ((this.#request.protocol ?? 0) >= 4) void Promise.allSettled([finished]);
    else await finished;
  }

  git = (
    args: unknown,
    body: Uint8Array = NO_BYTES,
  ): Promise<{ value: unknown; body: Uint8Array }> => this.#call({ op: 'git', args }, body);

  async #call<C extends TreeCall>(call: C, body: Uint8Array = NO_BYTES): Promise<Answer<C['op']>> {
    const { scan, tree, isFar } = this.#request;
    if (this.#known.list !== null) this.#known.list.calls += 1;
    if (OUTDATING.has(call.op)) this.#contents.clear();
    const value = { project: scan.project.key, tree, call };
    const answer = await this.#exchange(encodeCallFrame({ value, body, isFar }));
    if (answer.fault !== undefined) throw new RoundError(answer.fault.code, answer.fault.message);
    const parsed = TREE_ANSWERS[call.op].safeParse(answer.value);
    if (parsed.success) return { value: parsed.data as TreeAnswer<C['op']>, body: answer.body };
    const [issue] = parsed.error.issues;
    throw this.#invalid(`${call.op}: ${issue?.path.join('.') ?? ''} ${issue?.message ?? ''}`);
  }

  async #exchange(
    frame: Uint8Array,
  ): Promise<{ value?: unknown; fault?: TreeFault; body: Uint8Array }> {
    const bytes = await this.#ask(frame, this.progress).catch((error: unknown) => {
      throw new RoundError('away', messageOf(error));
    });
    const { value, body } = decodeCallFrame(bytes);
    return { ...answerSchema.safeParse(value).data, body };
  }

  #oneForEach<T>(asked: readonly unknown[], answers: readonly T[]): readonly T[] {
    if (answers.length !== asked.length)
      throw this.#invalid(`${answers.length} answers to ${asked.length} questions`);
    return answers;
  }

  #invalid(what: string): RoundError {
    const { nodeName } = this.#request;
    return new RoundError(
      'refused',
      `${nodeName} gave a wrong answer about the project's files (${what})`,
    );
  }
}
