import {
  CONFIG,
  deltaOf,
  type GitDelta,
  type GitState,
  isAcceptable,
  isEmpty,
  NO_STATE,
  onlyGoesThere,
  tipsOf,
  withDelta,
} from '../../../core/workspace/git-state.ts';
import {
  emptyAnswerSchema,
  gitDeltaSchema,
  makeAnswerSchema,
  moveAnswerSchema,
  objectIdsSchema,
  readAnswerSchema,
} from '../../../wire/git-calls.ts';
import { pathOf } from '../files/byte-files.ts';
import { GitFailure } from './failure.ts';
import type { GitLink } from './link.ts';
import { needsOf, packFiles, packLooseObjects, receive, writePack } from './packs.ts';
import type { Repositories } from './repositories.ts';
import type { Repository, Snapshot } from './repository.ts';
import { toolsOf } from './state-reader.ts';

/** With more, the receiver is asked first: after a checkout it has most of them in another branch. */
const BLOBS_UNASKED_MAX = 32;

export interface NodeSnapshot extends Snapshot {
  readonly identity: string;
}

export interface NodeReading extends NodeSnapshot {
  readonly isLinked: boolean;
  readonly refusedSettings: readonly string[];
  readonly refusedKeys: readonly string[];
}

/** A repository there, as the origin reaches it. All that comes from the node is checked before it leaves this class. */
export class NodeRepository {
  readonly #link: GitLink;
  readonly #folder: string;
  readonly #here: Repositories;

  constructor(link: GitLink, folder: string, here: Repositories) {
    this.#link = link;
    this.#folder = folder;
    this.#here = here;
  }

  /**
   * Keys that may not come home keep their agreed values.
   * @param takesAll for a tree that is overwritten: none of its state comes home, and all of it is to be replaced
   */
  async read(agreed: NodeSnapshot | null, takesAll: boolean): Promise<NodeReading> {
    const request = { kind: 'read', repository: this.#folder, known: agreed?.mark ?? null } as const;
    const [answer, sent] = await this.#link.askForBody(request, null, readAnswerSchema, gitDeltaSchema);
    const base = agreed?.identity === answer.identity && agreed.format === answer.format ? agreed.state : NO_STATE;
    const whole = answer.isWhole ? withDelta(NO_STATE, sent) : withDelta(agreed?.state ?? NO_STATE, sent);
    const digits = 2 * toolsOf(answer.format).hashBytes;
    const refusedKeys: string[] = [];
    const delta = deltaOf(base, whole).filter(([key, value]) => {
      if (onlyGoesThere(key)) return takesAll && value === null;
      if (isAcceptable(key, value, digits)) return true;
      refusedKeys.push(key);
      return false;
    });
    const state = withDelta(base, delta);
    if (!state.has('HEAD') && !takesAll) throw new GitFailure('its HEAD there names no branch and no commit');
    const { mark, format, identity, isLinked } = answer;
    return { mark, format, identity, isLinked, state, refusedSettings: answer.refused, refusedKeys };
  }

  /** False if the folder is missing there. */
  make({ format, state }: Snapshot): Promise<boolean> {
    const settings = [...state].filter(([key]) => key.startsWith(CONFIG));
    return this.#link.ask({ kind: 'make', repository: this.#folder, format }, settings, makeAnswerSchema);
  }

  async remove(): Promise<void> {
    await this.#link.ask({ kind: 'remove', repository: this.#folder }, null, emptyAnswerSchema);
  }

  /** Brings the objects for what changed there. Returns the commits at which the history here ends now. */
  async fetch(
    into: Repository,
    agreed: GitState,
    here: GitState,
    there: GitState,
    bytesMax: number,
  ): Promise<string[]> {
    const needs = needsOf(here, there, deltaOf(agreed, there));
    const present = needs.blobs.length > BLOBS_UNASKED_MAX ? await into.typesOf(needs.blobs) : new Map();
    const wanted = [...needs.tips, ...needs.blobs.filter((id) => !present.has(id))];
    if (wanted.length === 0) return receive(into, null, needs, here, there);
    const mine = new Set(needs.known);
    // The node knows the agreed commits even if the branches here have gone on.
    const common =
      needs.known.length === 0
        ? []
        : await into.typesOf(tipsOf(agreed).filter((id) => !mine.has(id))).then((types) => [...types.keys()]);
    return this.#here.withScratchFile(async (file) => {
      await this.#link.fetchFile(
        { kind: 'pack', repository: this.#folder },
        { wanted, known: [...needs.known, ...common] },
        file,
        bytesMax,
      );
      return receive(into, file, needs, here, there);
    });
  }

  /** Sends objects and state. Returns the state that git made of it there; null if git was busy or had moved. */
  async move(from: Repository, there: NodeSnapshot, to: GitState, endsRebase: boolean): Promise<NodeSnapshot | null> {
    const delta = deltaOf(there.state, to);
    await (isEmpty(there.state) ? this.#sendAllObjects(from) : this.#sendObjects(from, there.state, to, delta));
    const request = { kind: 'move', repository: this.#folder, from: there.mark, endsRebase } as const;
    const [answer, missed] = await this.#link.askForBody(request, delta, moveAnswerSchema, gitDeltaSchema);
    if (answer === null) return null;
    const [asked, digits] = [new Set(delta.map(([key]) => key)), 2 * toolsOf(there.format).hashBytes];
    const kept = missed.filter(([key, value]) => asked.has(key) && isAcceptable(key, value, digits));
    return { ...there, mark: answer.mark ?? '', state: withDelta(to, kept) };
  }

  /** Packs go as they are with their indexes, so neither side has to read a large history. */
  async #sendAllObjects(from: Repository): Promise<void> {
    const repository = this.#folder;
    // Loose objects go first, since `git gc` writes a pack before it deletes them.
    await this.#here.withScratchFile(async (file) => {
      if (await packLooseObjects(from, file)) await this.#link.sendFile({ kind: 'unpack', repository }, file);
    });
    for (const [name, path] of packFiles(from))
      await this.#link.sendFile({ kind: 'store', repository, name }, pathOf(path));
  }

  async #sendObjects(from: Repository, there: GitState, to: GitState, delta: GitDelta): Promise<void> {
    const repository = this.#folder;
    const { blobs, tips, known } = needsOf(there, to, delta);
    const asked =
      blobs.length > BLOBS_UNASKED_MAX
        ? await this.#link.askForBody({ kind: 'has', repository }, blobs, emptyAnswerSchema, objectIdsSchema)
        : null;
    const present = new Set(asked?.[1]);
    const wanted = [...tips, ...blobs.filter((id) => !present.has(id))];
    if (wanted.length === 0) return;
    await this.#here.withScratchFile(async (file) => {
      await writePack(from, { wanted, known: [...known] }, file);
      await this.#link.sendFile({ kind: 'unpack', repository }, file);
    });
  }
}
