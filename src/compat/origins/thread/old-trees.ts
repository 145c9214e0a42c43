import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { bytesOfText } from '../../../util/byte-text.ts';
import { messageOf } from '../../../util/errors.ts';
import { err, type Result } from '../../../util/result.ts';
import { KeyedQueue } from '../../../util/keyed-queue.ts';
import { ifThere } from '../../../platform/if-there.ts';
import {
  CHANGE_PACKS_FOLDER,
  type OldJob,
  type OldTalk,
  type TreeRefusal,
} from '../../../sync/thread/executor-interface.ts';
import { CHANGE_PROBLEM_CHARS_MAX, type ChangePack, NO_CHANGE_PACK } from '../../../protocol/sync/changes.ts';
import type { Entries } from '../../../protocol/sync/file-entry.ts';
import { SHARED_TREE, type WsOpen } from '../../../protocol/sync/tree-session.ts';
import { lstatOrNull } from '../../../sync/files/byte-files.ts';
import { isDiskFull } from '../../../sync/files/file-content.ts';
import type { EarlierUse, Surroundings } from '../../../sync/trees/tree-server.ts';
import type { Tree } from '../../../sync/trees/tree.ts';
import { collectTree } from './collect.ts';
import { earlierNoteOf, hasEarlierRecords, removeEarlierRecords, takeOverEarlierRecords } from './earlier-records.ts';
import { fillTree } from './fill.ts';
import { GONE, Ledger, packFileOf, readFacts, removeLedger, writeFacts } from './tree-state.ts';
import { foldersAbove, TreeReader } from './tree-reader.ts';

export interface OldTreesOptions extends Pick<Surroundings, 'trees' | 'room' | 'env'> {
  /** MESHWORK_HOME/workspaces. */
  readonly folder: string;
  /** The turns of all work on trees, by their ids. */
  readonly queue: KeyedQueue;
}

/** The work on trees for origins that speak version 1 or 2 of the protocol, and on trees that such executors left. */
export class OldTrees implements EarlierUse {
  readonly #options: OldTreesOptions;
  /** A session waits for those before it, which mostly bring the same files. */
  readonly #fills = new KeyedQueue();

  constructor(options: OldTreesOptions) {
    this.#options = options;
  }

  async fill(tree: Tree, open: WsOpen, talk: OldTalk): Promise<Result<null, TreeRefusal>> {
    const inTurn = <T>(work: (ledger: Ledger) => Promise<T> | T): Promise<T> => this.#inTurn(tree, work);
    try {
      return await this.#fills.take(tree.id, () => fillTree({ ...this.#options, open, talk, inTurn }));
    } catch (error) {
      if (!isDiskFull(error)) throw error;
      return err({ code: 'no_space', message: 'the disk there is full; nothing has run' });
    }
  }

  async collect(tree: Tree, attempt: string, job: OldJob, isCut: boolean): Promise<ChangePack> {
    const pack = packFileOf(this.#packsOf(tree), attempt);
    try {
      return await this.#inTurn(tree, async (ledger) => {
        if (ledger.facts.manifest === null) throw new Error('what was placed there is not known any more');
        const changes = await collectTree({ ledger, job, attempt, isCut, pack });
        this.#settle(tree, attempt);
        return changes;
      });
    } catch (error) {
      const fate =
        tree.name === SHARED_TREE ? "they stay, and come with the project's next command there" : 'none comes back';
      const problem = `the changes could not be collected there (${messageOf(error)}): ${fate}`;
      return { ...NO_CHANGE_PACK, problem: problem.slice(0, CHANGE_PROBLEM_CHARS_MAX) };
    }
  }

  /** Gives an attempt that an earlier release has started the note that today's would have written. */
  adopt(tree: Tree, attempt: string): void {
    const note = earlierNoteOf(tree);
    if (note === null) return;
    this.#ledgerOf(tree).save({ isBusy: true });
    tree.begin(attempt, JSON.stringify(note), note.old.returns && tree.name === SHARED_TREE);
  }

  /** Lets a tree be removed again if the origin has fetched the last pack that it was waiting for. */
  async settleIfFetched(tree: Tree): Promise<void> {
    if (!tree.isUnsettled) return;
    await this.#options.queue.take(tree.id, async () => {
      if ((readFacts(tree)?.awaited.length ?? 0) > 0) this.#settle(tree, null);
    });
  }

  /** Called if the command that a tree was filled for never starts. */
  async giveUp(tree: Tree, attempt: string): Promise<void> {
    await this.#options.queue.take(tree.id, async () => {
      const facts = readFacts(tree);
      if (facts?.soleUser !== attempt) return;
      writeFacts(tree, { ...facts, isBusy: false });
      this.#settle(tree, attempt);
    });
  }

  /** Called before any job begins. If its origin runs rounds by now, no pack will hold its changes. */
  noteJob(tree: Tree): void {
    const facts = readFacts(tree);
    if (facts?.isBusy === false) writeFacts(tree, { ...facts, isBusy: true });
  }

  async newerIn(tree: Tree, entries: Entries): Promise<string[] | null> {
    // An earlier executor has collected all that ended jobs changed, so only what a pack holds can be missing.
    const hasPacks = (): boolean => (ifThere(() => readdirSync(this.#packsOf(tree))) ?? []).length > 0;
    if (readFacts(tree) === null && !(hasEarlierRecords(tree) && (tree.isUnsettled || hasPacks()))) return null;
    const ledger = this.#ledgerOf(tree);
    if (ledger.facts.manifest === null) return null;
    const rows = new Map([...ledger.rows.all].filter(([, row]) => row.content !== GONE && !ledger.isPending(row.by)));
    const reader = new TreeReader(tree.root, { isGit: false, rules: [] });
    try {
      const root = bytesOfText(tree.root);
      const known = foldersAbove(Array.from(rows.keys(), (path) => `${path}/`));
      const newer: string[] = [];
      for (const [path, { kind }] of entries) {
        const row = rows.get(path);
        const stat = kind === 'folder' || row === undefined ? undefined : (lstatOrNull(`${root}/${path}`) ?? undefined);
        const isOld = kind === 'folder' ? known.has(path) : (await reader.contentAt(path, stat, row)) === row?.content;
        if (!isOld) newer.push(path);
      }
      return [...new Set([...newer, ...foldersAbove(newer)])];
    } finally {
      reader.close();
    }
  }

  forget(tree: Tree): void {
    removeLedger(tree);
    if (!hasEarlierRecords(tree)) return;
    removeEarlierRecords(tree);
    tree.update({ manifest: undefined, rules: undefined });
  }

  /** @param ending an attempt that has ended */
  #settle(tree: Tree, ending: string | null): void {
    const facts = readFacts(tree);
    if (facts === null || facts.isBusy || tree.running.some((attempt) => attempt !== ending)) return;
    const packs = new Set(ifThere(() => readdirSync(this.#packsOf(tree))));
    if (facts.awaited.some((attempt) => packs.has(packFileOf('', attempt)))) return;
    writeFacts(tree, { ...facts, awaited: [] });
    tree.settle();
  }

  #inTurn<T>(tree: Tree, work: (ledger: Ledger) => Promise<T> | T): Promise<T> {
    return this.#options.queue.take(tree.id, async () => work(this.#ledgerOf(tree)));
  }

  #ledgerOf(tree: Tree): Ledger {
    const ledger = new Ledger(tree, this.#packsOf(tree));
    if (ledger.facts.manifest === null) takeOverEarlierRecords(ledger);
    if (ledger.facts.manifest !== null) removeEarlierRecords(tree);
    return ledger;
  }

  #packsOf({ origin }: Tree): string {
    return join(this.#options.folder, CHANGE_PACKS_FOLDER, origin);
  }
}
