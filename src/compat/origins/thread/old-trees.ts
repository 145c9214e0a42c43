import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { foldersAboveAll } from '../../../sync/rules/round/path-states.ts';
import {
  type AttemptKey,
  type NodeId,
  type Result,
  attemptName,
  bytesOfText,
  err,
  KeyedQueue,
  messageOf,
} from '../../../util/index.ts';
import { namesIn } from '../../../platform/files/if-there.ts';
import type { OldJob, TreeRefusal } from '../../../sync/thread/executor-interface.ts';
import {
  attemptOf,
  type ExecutorFiles,
  ExecutorOperations,
} from '../../../sync/thread/executor-operations.ts';
import {
  CHANGE_PROBLEM_CHARS_MAX,
  type ChangePack,
  NO_CHANGE_PACK,
} from '../../../protocol/sync/changes.ts';
import type { Entries } from '../../../protocol/sync/file-entry.ts';
import { SHARED_TREE, type WsOpen } from '../../../protocol/sync/tree-session.ts';
import { lstatOrNull } from '../../../sync/files/byte-files.ts';
import { isDiskFull } from '../../../sync/files/file-content.ts';
import type { LegacyState } from '../../../sync/trees/tree-server.ts';
import type { Tree } from '../../../sync/trees/tree.ts';
import type { SessionNote } from '../../../sync/executor/tree-session.ts';
import { collectTree } from './collect.ts';
import {
  earlierNoteOf,
  hasEarlierRecords,
  removeEarlierRecords,
  takeOverEarlierRecords,
} from './earlier-records.ts';
import { fillTree } from './fill.ts';
import {
  DELETED,
  Ledger,
  ledgerFolderOf,
  packFileOf,
  readFacts,
  type Row,
  writeFacts,
} from './tree-state.ts';
import { TreeReader } from './tree-reader.ts';
import { CHANGE_PACKS_FOLDER, type ReportStep } from '../../thread-interface.ts';
import { closingAsync } from '../../../platform/files/descriptors.ts';

export type OldOriginFiles = Pick<AllExecutorOperations, 'fillOld' | 'settleOld'>;

/**
 * Adds to an executor's operations those for old origins (protocols 1 and 2), and for trees that an
 * earlier release left here. An old origin runs no rounds: it sends a manifest, and later fetches a
 * pack of the job's changes. A tree is settled, and may be removed, once all its changes are in
 * packs that the origin has.
 */
export class AllExecutorOperations extends ExecutorOperations implements ExecutorFiles {
  protected override readonly earlier: LegacyState = {
    newerIn: (tree, all) => this.#newerIn(tree, all),
    forget,
  };
  /**
   * Fills of one tree run one after the other: they mostly bring the same files, which are then
   * sent only once.
   */
  readonly #fills = new KeyedQueue();

  /** Gives the tree the files of an old origin's manifest. */
  async fillOld(id: string, open: WsOpen, report: ReportStep): Promise<Result<null, TreeRefusal>> {
    const tree = this.treeOf(id);
    const ofNode = { trees: this.trees, room: this.room, env: this.settings.env };
    const inTurn = <T>(work: (ledger: Ledger) => Promise<T> | T): Promise<T> =>
      this.#withLedger(tree, work);
    try {
      return await this.#fills.run(tree.id, () => fillTree({ ...ofNode, open, report, inTurn }));
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      return err({ code: 'no_space', message: 'the disk there is full; nothing has run' });
    }
  }

  async collectOld(id: string, job: OldJob, wasInterrupted: boolean): Promise<ChangePack> {
    const tree = this.treeOf(id);
    const attempt = attemptOf(id);
    const pack = packFileOf(this.#packFolderOf(tree), attempt);
    try {
      return await this.#withLedger(tree, async (ledger) => {
        if (ledger.facts.manifest === null)
          throw new Error('what was placed there is not known any more');
        const changes = await collectTree({ ledger, job, attempt, wasInterrupted, pack });
        this.#settle(tree, attempt);
        return changes;
      });
    } catch (error) {
      const fate =
        tree.name === SHARED_TREE
          ? "they stay, and come with the project's next command there"
          : 'none comes back';
      const problem = `the changes could not be collected there (${messageOf(error)}): ${fate}`;
      return { ...NO_CHANGE_PACK, problem: problem.slice(0, CHANGE_PROBLEM_CHARS_MAX) };
    }
  }

  /** Call this when an old origin has dropped a change pack. */
  async settleOld(origin: NodeId): Promise<void> {
    await this.#settleFetched(this.trees.all([origin]));
  }

  /**
   * Marks the tree as busy first: if its origin has been upgraded to rounds, no pack will hold this
   * job's changes.
   */
  override async begin(id: string, note: string, returns: boolean): Promise<void> {
    await this.queue.run(this.treeOf(id).id, async () => {
      const tree = this.treeOf(id);
      const facts = readFacts(tree);
      if (facts?.mayHaveUncollectedChanges === false)
        writeFacts(tree, { ...facts, mayHaveUncollectedChanges: true });

      // For an old origin's private tree `returns` is false even if changes are wanted, since no
      // round fetches them.
      const isWanted = returns || (JSON.parse(note) as SessionNote).old?.returns === true;
      if (tree.name !== SHARED_TREE) tree.setThrowaway(!isWanted);
      tree.begin(attemptOf(id), note, returns);
    });
  }

  /**
   * A tree is idle again if it was filled for one command alone, and that command never started.
   */
  override async close(id: string, isUnused = false): Promise<void> {
    const tree = this.trees.find(id);
    await super.close(id, isUnused);
    if (tree === null || !isUnused) return;

    await this.queue.run(tree.id, async () => {
      const facts = readFacts(tree);
      if (facts?.filledOnlyFor !== attemptOf(id)) return;
      writeFacts(tree, { ...facts, mayHaveUncollectedChanges: false });
      this.#settle(tree, attemptOf(id));
    });
  }

  /**
   * An attempt that an earlier release started first gets the note that this release would have
   * written.
   */
  override async reopen(key: AttemptKey): ReturnType<ExecutorFiles['reopen']> {
    const attempt = attemptName(key);
    const tree = this.trees.all().find(({ leases }) => leases.get(attempt)?.note === null);
    const note = tree === undefined ? null : earlierNoteOf(tree);
    if (tree !== undefined && note !== null) {
      this.#ledgerOf(tree).save({ mayHaveUncollectedChanges: true });
      tree.begin(attempt, JSON.stringify(note), note.old.returns && tree.name === SHARED_TREE);
    }
    return super.reopen(key);
  }

  override async sweep(keepDays: number): Promise<void> {
    await this.#settleFetched(this.trees.all());
    await super.sweep(keepDays);
    // Earlier releases kept a second copy of all file contents in `store`, which is no longer used.
    rmSync(join(this.settings.folder, 'store'), { recursive: true, force: true });
  }

  protected override contentsOfOldOrigin(tree: Tree): ReadonlyMap<string, string> | null {
    if (readFacts(tree) === null && !hasEarlierRecords(tree)) return null;
    const ledger = this.#ledgerOf(tree);
    if (ledger.facts.manifest === null) return null;

    const fetched = [...ledger.rows.all].filter(([, row]) => !ledger.isPending(row.by));
    return new Map(fetched.map(([path, { content }]) => [path, content]));
  }

  /**
   * Lets trees be removed again once their origin has fetched all the change packs that waited for
   * it.
   */
  async #settleFetched(trees: readonly Tree[]): Promise<void> {
    for (const tree of trees.filter(({ isUnsettled }) => isUnsettled)) {
      await this.queue.run(tree.id, async () => {
        if ((readFacts(tree)?.awaitedPacks.length ?? 0) > 0) this.#settle(tree, null);
      });
    }
  }

  /** See `LegacyState`. Null if no ledger tells what the origin has. */
  async #newerIn(tree: Tree, entries: Entries): Promise<string[] | null> {
    if (readFacts(tree) === null && !this.#mayOweChangesOfEarlierRelease(tree)) return null;
    const ledger = this.#ledgerOf(tree);
    if (ledger.facts.manifest === null) return null;

    const isAtOrigin = (row: Row): boolean => row.content !== DELETED && !ledger.isPending(row.by);
    const atOrigin = new Map([...ledger.rows.all].filter(([, row]) => isAtOrigin(row)));
    return closingAsync(new TreeReader(tree.root, { isGit: false, rules: [] }), async (reader) => {
      const newer = await pathsThatDiffer(tree, reader, entries, atOrigin);
      return [...new Set([...newer, ...foldersAboveAll(newer)])];
    });
  }

  /**
   * An executor of an earlier release packed all changes of ended jobs, so the origin can lack only
   * those packs.
   */
  #mayOweChangesOfEarlierRelease(tree: Tree): boolean {
    return hasEarlierRecords(tree) && (tree.isUnsettled || this.#packNamesOf(tree).length > 0);
  }

  /**
   * Marks an idle tree as settled if its origin has all awaited packs.
   * @param ending counts as no longer running
   */
  #settle(tree: Tree, ending: string | null): void {
    const facts = readFacts(tree);
    if (facts === null || facts.mayHaveUncollectedChanges) return;
    if (tree.running.some((attempt) => attempt !== ending)) return;

    const packNames = new Set(this.#packNamesOf(tree));
    const isUnfetched = (attempt: string): boolean => packNames.has(packFileOf('', attempt));
    if (facts.awaitedPacks.some(isUnfetched)) return;

    writeFacts(tree, { ...facts, awaitedPacks: [] });
    tree.settle();
  }

  #withLedger<T>(tree: Tree, work: (ledger: Ledger) => Promise<T> | T): Promise<T> {
    return this.queue.run(tree.id, async () => work(this.#ledgerOf(tree)));
  }

  #ledgerOf(tree: Tree): Ledger {
    const ledger = new Ledger(tree, this.#packFolderOf(tree));
    if (ledger.facts.manifest === null) takeOverEarlierRecords(ledger);
    // This is no `else`: records that were just taken over have given the ledger its manifest.
    if (ledger.facts.manifest !== null) removeEarlierRecords(tree);
    return ledger;
  }

  #packNamesOf(tree: Tree): string[] {
    return namesIn(this.#packFolderOf(tree));
  }

  #packFolderOf({ origin }: Tree): string {
    return join(this.settings.folder, CHANGE_PACKS_FOLDER, origin);
  }
}

/** The scanned paths that hold something else than these rows say, or that have no row. */
async function pathsThatDiffer(
  tree: Tree,
  reader: TreeReader,
  entries: Entries,
  rows: ReadonlyMap<string, Row>,
): Promise<string[]> {
  const root = bytesOfText(tree.root);
  const knownFolders = foldersAboveAll(Array.from(rows.keys(), (path) => `${path}/`));

  const differing: string[] = [];
  for (const [path, { kind }] of entries) {
    if (kind === 'folder') {
      if (!knownFolders.has(path)) differing.push(path);
      continue;
    }

    const row = rows.get(path);
    const stat = row === undefined ? null : lstatOrNull(`${root}/${path}`);
    const content = await reader.contentAt(path, stat ?? undefined, row);
    if (content !== row?.content) differing.push(path);
  }
  return differing;
}

/** Removes all that was recorded of a tree for an old origin, or by an earlier release. */
function forget(tree: Tree): void {
  rmSync(ledgerFolderOf(tree), { recursive: true, force: true });
  if (!hasEarlierRecords(tree)) return;
  removeEarlierRecords(tree);
  tree.update({ manifest: undefined, rules: undefined });
}
