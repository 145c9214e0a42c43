// The origin's handle on one repository in a tree. States travel as their changed keys, and objects
// as packs.
import { z } from 'zod';
import {
  moveAnswerSchema,
  OBJECT_BYTES,
  type ObjectFormat,
  objectIdsSchema,
  type PackOrder,
  readAnswerSchema,
} from '../../protocol/sync/git-calls.ts';
import { bufferOf } from '../files/byte-files.ts';
import {
  CONFIG,
  deltaOf,
  type GitDelta,
  type GitState,
  type GitStates,
  isAcceptable,
  isEmpty,
  NO_STATE,
  onlyGoesThere,
  tipsOf,
  withDelta,
} from '../rules/git-state.ts';
import { GitFailure } from './failure.ts';
import type { GitLink } from './git-link.ts';
import {
  checksumIfLarge,
  type Needs,
  needsOf,
  packFiles,
  packLooseObjects,
  receivePack,
  writePack,
} from './packs.ts';
import type { Repositories } from './repositories.ts';
import type { Repository, Snapshot } from './repository.ts';

/**
 * With more blobs than this, first ask which ones the receiver has: after a checkout, most are in
 * another branch.
 */
const BLOBS_UNASKED_MAX = 32;

export interface NodeSnapshot extends Snapshot {
  /** It changes if a job replaces the repository. */
  readonly identity: string;
}

export interface NodeReading extends NodeSnapshot {
  readonly isLinked: boolean;
  /** The changed keys that may not come home. In the state they keep their agreed values. */
  readonly refused: readonly string[];
}

/** Checks all data from the node before returning it. */
export class NodeRepository {
  readonly #link: GitLink;
  readonly #folder: string;
  readonly #repositoriesHere: Repositories;
  /** The object format, if the node has offered to look for packs in the trees of other work trees. */
  #formatOfSiblings: ObjectFormat | null = null;

  constructor(link: GitLink, folder: string, repositoriesHere: Repositories) {
    this.#link = link;
    this.#folder = folder;
    this.#repositoriesHere = repositoriesHere;
  }

  /**
   * Reads the state there. `acceptsAll` is for a tree that is overwritten: none of its state comes
   * home, and all of it is to be replaced.
   */
  async read(
    agreed: NodeSnapshot | null,
    { acceptsAll }: { readonly acceptsAll: boolean },
  ): Promise<NodeReading> {
    const request = {
      kind: 'read',
      repository: this.#folder,
      known: agreed?.fingerprint ?? null,
    } as const;
    const answer = await this.#link.ask(request, null, readAnswerSchema);
    const { mark: fingerprint, identity, format, isLinked, isWhole } = answer;
    this.#formatOfSiblings = answer.hasSiblings ? format : null;

    const isSameRepository = agreed?.identity === identity && agreed.format === format;
    const base = isSameRepository ? agreed.state : NO_STATE;
    const answerRefersTo = isWhole || agreed === null ? NO_STATE : agreed.state;
    const stateAsSent = withDelta(answerRefersTo, answer.delta);

    const { accepted, refused } = checkChanges(deltaOf(base, stateAsSent), format, acceptsAll);
    const state = withDelta(base, accepted);
    if (!state.has('HEAD') && !acceptsAll)
      throw new GitFailure('its HEAD there names no branch and no commit');
    return { fingerprint, identity, format, isLinked, state, refused };
  }

  /**
   * Makes the repository, and reads it in the same round trip. Returns null if the folder is
   * missing there.
   */
  async make({ format, state }: Snapshot): Promise<NodeSnapshot | null> {
    const settings = [...state].filter(([key]) => key.startsWith(CONFIG));
    const made = this.#link.ask(
      { kind: 'make', repository: this.#folder, format },
      settings,
      z.boolean(),
    );
    const read = this.read(null, { acceptsAll: false });
    await Promise.allSettled([made, read]);
    return (await made) ? read : null;
  }

  async remove(): Promise<void> {
    await this.#link.ask({ kind: 'remove', repository: this.#folder }, null, z.null());
  }

  /**
   * Fetches the objects for what changed there. Returns the shallow commits, at which the history
   * here now ends.
   */
  async fetch(into: Repository, { agreed, here, there }: GitStates): Promise<string[]> {
    const needs = needsOf(here, there, deltaOf(agreed, there));
    const needed = [...needs.tips, ...needs.blobs];
    const canSpareNothing = needed.length === 0 || needs.known.length === 0;
    if (canSpareNothing) return this.#fetchPack(into, { wanted: needed, known: [] }, needs);

    // The node has the agreed commits, even if the branches here have moved since.
    const present = await into.typesOf([...needed, ...tipsOf(agreed)]);
    const missing = needed.filter((id) => !present.has(id));
    try {
      const known = [...needs.known, ...present.keys()];
      return await this.#fetchPack(into, { wanted: missing, known }, needs);
    } catch (error) {
      // An interrupted round may have left a commit here without what it refers to.
      const hasSparedCommit = needs.tips.some((id) => present.has(id));
      if (!(error instanceof GitFailure) || !hasSparedCommit) throw error;
      return this.#fetchPack(into, { wanted: needed, known: needs.known }, needs);
    }
  }

  /** Even if nothing is wanted, this checks that the repository has all that it needs. */
  #fetchPack(into: Repository, order: PackOrder, needs: Needs): Promise<string[]> {
    return this.#repositoriesHere.withScratchFile(async (file) => {
      if (order.wanted.length === 0) return receivePack(into, null, needs);

      await this.#link.fetchPack({ kind: 'pack', repository: this.#folder }, order, file);
      return receivePack(into, file, needs);
    });
  }

  /**
   * Sends objects and state. Returns the resulting state there; null if git was busy or the state
   * had changed.
   */
  async move(
    source: Repository,
    there: NodeSnapshot,
    to: GitState,
    overwrites: boolean,
  ): Promise<NodeSnapshot | null> {
    const delta = deltaOf(there.state, to);
    if (isEmpty(there.state)) await this.sendAllObjects(source);
    else await this.#sendObjects(source, needsOf(there.state, to, delta));

    const request = {
      kind: 'move',
      repository: this.#folder,
      from: there.fingerprint,
      endsRebase: overwrites,
    } as const;
    const answer = await this.#link.ask(request, delta, moveAnswerSchema);
    if (answer === null) return null;

    const asked = new Set(delta.map(([key]) => key));
    const notSetAsAsked = answer.missed.filter(
      ([key, value]) => asked.has(key) && isAcceptable(key, value, digitsOfId(there.format)),
    );
    return { ...there, fingerprint: answer.mark, state: withDelta(to, notSetAsAsked) };
  }

  /**
   * Sends every object. Packs are sent unchanged with their indexes, so neither side has to read a
   * large history.
   */
  async sendAllObjects(source: Repository): Promise<void> {
    const repository = this.#folder;
    // Loose objects go first, since `git gc` writes a pack before it deletes them.
    await this.#repositoriesHere.withScratchFile(async (file) => {
      if (await packLooseObjects(source, file))
        await this.#link.sendFile({ kind: 'unpack', repository }, file);
    });
    for (const [name, path] of packFiles(source)) {
      const isCopied = await this.#copyFromSiblings(name, path);
      if (!isCopied) await this.#link.sendFile({ kind: 'store', repository, name }, bufferOf(path));
    }
  }

  /** Work trees share their packs here, so the node may have got this one for another of them. */
  async #copyFromSiblings(name: string, path: string): Promise<boolean> {
    const format = this.#formatOfSiblings;
    const checksum = format === null ? null : checksumIfLarge(path, format);
    if (checksum === null) return false;
    const request = { kind: 'copy', repository: this.#folder, name, checksum } as const;
    return this.#link.ask(request, null, z.boolean());
  }

  async #sendObjects(source: Repository, { blobs, tips, known }: Needs): Promise<void> {
    const present =
      blobs.length > BLOBS_UNASKED_MAX ? await this.#askWhichArePresent(blobs) : new Set();
    const wanted = [...tips, ...blobs].filter((id) => !present.has(id));
    if (wanted.length === 0) return;

    await this.#repositoriesHere.withScratchFile(async (file) => {
      await writePack(source, { wanted, known }, file);
      await this.#link.sendFile({ kind: 'unpack', repository: this.#folder }, file);
    });
  }

  async #askWhichArePresent(ids: readonly string[]): Promise<Set<string>> {
    const request = { kind: 'has', repository: this.#folder } as const;
    return new Set(await this.#link.ask(request, ids, objectIdsSchema));
  }
}

const digitsOfId = (format: ObjectFormat): number => 2 * OBJECT_BYTES[format];

/** Sorts the node's changes into those that count, and the keys of those that may not come home. */
function checkChanges(
  changes: GitDelta,
  format: ObjectFormat,
  acceptsAll: boolean,
): { readonly accepted: GitDelta; readonly refused: readonly string[] } {
  const accepted: GitDelta[number][] = [];
  const refused: string[] = [];
  for (const change of changes) {
    const [key, value] = change;
    if (onlyGoesThere(key)) {
      // A tree that is overwritten must get such a value again if a job has removed it.
      if (acceptsAll && value === null) accepted.push(change);
    } else if (isAcceptable(key, value, digitsOfId(format))) {
      accepted.push(change);
    } else {
      refused.push(key);
    }
  }
  return { accepted, refused };
}
