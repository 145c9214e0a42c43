// Syncs the commits, refs, index and stashes of a project's repositories. Each endpoint's scan
// gives a fingerprint of every repository, and only one whose fingerprint has changed gets an
// `Exchange`. A round calls `open`, then `beforePlacing`, places files, and calls `afterPlacing`.
import type { GitFingerprints } from '../../protocol/sync/git-calls.ts';
import { childPath } from '../../protocol/sync/tree-path.ts';
import type { StoredMap } from '../files/stored-map.ts';
import { type GitState, withDelta } from '../rules/git-state.ts';
import { foldersAbove, type MaybeEntry } from '../rules/round/path-states.ts';
import { AgreedStates, type Agreement, type GitAgreed } from './agreed-states.ts';
import type { CommittedFile } from './committed-files.ts';
import type { Destination, ExchangeContext, ScannedRepository } from './exchange-context.ts';
import { Exchange } from './exchange.ts';
import { describeFailure, ignoreGitOrDiskFailure, MissingGit } from './failure.ts';
import type { GitEndpoint } from './git-endpoint.ts';
import { type GitCall, GitLink, LinkLost } from './git-link.ts';
import { beforeOf, type GitChange, shownGit } from './git-shelf.ts';
import { NodeRepository } from './node-repository.ts';
import { matchingUserCommits } from './own-commits.ts';
import { removeShelfRef } from './pinned-objects.ts';

export type { GitAgreed } from './agreed-states.ts';

/**
 * A repository that failed twice without changing is skipped for this long, since each try may send
 * a large pack.
 */
const BACKOFF_MS = 60_000;
/** A notice that stays true is repeated after this time. */
const REPEAT_MS = 60 * 60_000;

interface GitRoundOptions extends Pick<
  ExchangeContext,
  'nodeName' | 'mode' | 'notify' | 'shelve' | 'withheld' | 'mayBeSecret'
> {
  readonly here: GitEndpoint;
  readonly there: GitCall;
  /** All packs that the node sends in this round may have this size together. */
  readonly bytesMax: number;
  /**
   * The fingerprint of each repository, and whether git is busy in it. Both scans must cover the
   * same folders.
   */
  readonly fingerprints: { readonly here: GitFingerprints; readonly there: GitFingerprints };
  /**
   * Of the repositories that take part, those in ignored folders, and the mode that holds for them.
   */
  readonly clones?: {
    readonly folders: ReadonlySet<string>;
    readonly mode: ExchangeContext['mode'];
  };
  /** Repositories that take no part, and keep their agreed state. */
  readonly skipped?: ReadonlySet<string>;
  /**
   * The stored agreed states of all repositories, in the format of `AgreedStates`. Empty before the
   * first round.
   */
  readonly agreed: StoredMap<GitAgreed>;
}

export const agreedRepositories = (agreed: StoredMap<GitAgreed>): string[] => [
  ...new AgreedStates(agreed).all.keys(),
];

/**
 * What one round does in git. A repository for which git fails is skipped with a notice. Only a
 * lost link throws.
 */
export class GitRound {
  readonly #options: GitRoundOptions;
  readonly #exchanges: Exchange[] = [];
  /**
   * The exchanges that have not failed in this round and are not skipped for earlier failures, each
   * with the key under which its failures are remembered.
   */
  readonly #running = new Map<Exchange, string>();

  /**
   * Begins the round's work in git. If all fingerprints are as agreed, it calls no node and starts
   * no process.
   */
  static async open(options: GitRoundOptions): Promise<GitRound> {
    await removeOldShelfRefs(options.here, Object.keys(options.fingerprints.here));

    const round = new GitRound(options);
    await round.#forEachRunning((exchange) => exchange.open());
    return round;
  }

  private constructor(options: GitRoundOptions) {
    this.#options = options;
    const { repositories, lastEventMs } = options.here;
    const agreed = new AgreedStates(options.agreed);
    const link = new GitLink(options.there, options.nodeName, options.bytesMax);
    const context = {
      ...options,
      repositories,
      agreed,
      notifyOnce: this.#notifyOnce.bind(this),
    };

    for (const { folder, mode, isClone, here, there } of changedRepositories(options, agreed)) {
      const node = new NodeRepository(link, folder, repositories);
      const scanned = { here, there };
      const exchange = new Exchange({ ...context, folder, scanned, node, mode, isClone });
      this.#exchanges.push(exchange);

      const failureKey = [options.nodeName, mode, folder, here?.mark, there?.mark].join('\0');
      const failedAgainMs = lastEventMs.get(repeatedFailureOf(failureKey)) ?? -Infinity;
      if (Date.now() - failedAgainMs >= BACKOFF_MS) this.#running.set(exchange, failureKey);
    }
  }

  /**
   * Whether the root's repository is on different branches here and there, so that the node's edits
   * must wait.
   */
  isOnOtherBranch(sourcesChangedThere: boolean): boolean {
    const root = this.#exchanges.find(({ folder }) => folder === '');
    return root?.isOnOtherBranch({ sourcesChangedThere }) ?? false;
  }

  /**
   * Returns the given paths that the root's repository tracks; none if git's state changed at
   * neither endpoint.
   */
  tracked(paths: readonly string[]): string[] {
    return this.#exchanges.find(({ folder }) => folder === '')?.tracked(paths) ?? [];
  }

  /**
   * Whether the node's changes must wait for a rebase or the like here: the node has commits that
   * can't come home now, or an outward round would detach the tree's HEAD while its job may still
   * commit to the branch.
   */
  get waitsForRebase(): boolean {
    const { fingerprints, mode } = this.#options;
    const waits = ({ folder, hasCommitsThere, hasLeftBranch }: Exchange): boolean =>
      fingerprints.here[folder]?.busy === 'rebase' &&
      (hasCommitsThere || (mode === 'outward' && hasLeftBranch));
    return [...this.#running.keys()].some(waits);
  }

  /** Whether the root's repository has commits there that are neither here nor on the shelf. */
  get hasCommitsThere(): boolean {
    return [...this.#running.keys()].some(
      ({ folder, hasCommitsThere }) => folder === '' && hasCommitsThere,
    );
  }

  /**
   * For each given path that the node's commits changed, returns its file in the last commit, or
   * null if deleted.
   */
  async changesOfNodeCommits(paths: readonly string[]): Promise<Map<string, CommittedFile | null>> {
    let files = new Map<string, CommittedFile | null>();
    await this.#forEachRunning(async (exchange) => {
      if (exchange.folder === '') files = await exchange.changesOfNodeCommits(paths);
    });
    return files;
  }

  /**
   * Finds the changed paths whose new version is in a commit that the user had before the jobs, as
   * after `git checkout`, and the folders above them. The round need not hold these as dangerous.
   * @param cameHome what earlier rounds did to git here, oldest first; their commits are not the
   *   user's
   */
  async matchingUserCommits(
    changes: ReadonlyMap<string, MaybeEntry>,
    cameHome: readonly GitChange[],
  ): Promise<Set<string>> {
    const { fingerprints, mode } = this.#options;
    const found = new Set<string>();
    if (changes.size === 0 || mode !== 'full') return found;

    const statesThere = await this.#fetchStatesThere();
    for (const folder of Object.keys(fingerprints.here)) {
      const inside = filesInside(folder, changes);
      const there = statesThere.get(folder);
      if (inside.size === 0 || there === null) continue;
      for (const path of await this.#matchInRepository(folder, inside, there, cameHome))
        found.add(childPath(folder, path));
    }

    const isFolder = (path: string): boolean => (changes.get(path)?.kind ?? 'folder') === 'folder';
    const foldersOnTheWay = [...found].flatMap(foldersAbove).filter(isFolder);
    return new Set([...found, ...foldersOnTheWay]);
  }

  /**
   * Runs before files are placed: brings objects and new stashes, and deletes there the
   * repositories deleted here. With `isHeld`, git's changes there go on the shelf, and are reverted
   * in the tree.
   */
  beforePlacing({
    isHeld,
    areProductsHeld = isHeld,
    isOnOtherBranch,
  }: {
    readonly isHeld: boolean;
    /** Holds for clones in the place of `isHeld`, since a commit and its files wait together. */
    readonly areProductsHeld?: boolean;
    readonly isOnOtherBranch: boolean;
  }): Promise<void> {
    const destinationOf = ({ folder, isClone }: Exchange): Destination => {
      const isRepositoryHeld = isClone ? areProductsHeld : isHeld;
      if (isRepositoryHeld) return 'shelf';
      return isOnOtherBranch && folder === '' ? 'other branch' : 'checkout';
    };
    return this.#forEachRunning((exchange) => exchange.beforePlacing(destinationOf(exchange)));
  }

  /**
   * Runs after files are placed: creates missing repositories, and updates refs and the index at
   * both endpoints.
   * @param isDeleted says whether the round deletes a folder
   */
  async afterPlacing(
    isDeleted: (folder: string) => boolean = () => false,
  ): Promise<{ isSettled: boolean; hasMovedHere: boolean }> {
    await this.#forEachRunning((exchange) =>
      exchange.afterPlacing({ isFolderDeleted: isDeleted(exchange.folder) }),
    );
    const isSettled = this.#exchanges.every((exchange) => exchange.isSettled);
    return { isSettled, hasMovedHere: this.#exchanges.some((exchange) => exchange.hasMovedHere) };
  }

  /**
   * Says, for a notice, why git's changes there have not come home, if `afterPlacing` returned
   * `isSettled: false`.
   */
  get whyChangesStayedThere(): string {
    const unsettled = this.#exchanges.filter(({ isSettled }) => !isSettled);
    const busy = unsettled.map(({ folder }) => this.#options.fingerprints.here[folder]?.busy);
    if (busy.includes('locked')) return 'git is at work here (index.lock)';
    return busy.includes('rebase')
      ? 'a rebase, a bisect or the like is under way here'
      : 'git was at work or failed';
  }

  /** By folder, the state there of each repository that has an exchange; null if it is unknown. */
  async #fetchStatesThere(): Promise<Map<string, GitState | null>> {
    const states = new Map<string, GitState | null>(
      this.#exchanges.map(({ folder }) => [folder, null]),
    );
    await this.#forEachRunning(async (exchange) => {
      states.set(exchange.folder, await exchange.fetchStateThere());
    });
    return states;
  }

  /**
   * @param there undefined for a repository without an exchange, which is alike at both endpoints
   */
  async #matchInRepository(
    folder: string,
    changes: ReadonlyMap<string, MaybeEntry>,
    there: GitState | undefined,
    cameHome: readonly GitChange[],
  ): Promise<string[]> {
    const { here, nodeName } = this.#options;
    const reversal = cameHome
      .filter(({ repository }) => repository === folder)
      .flatMap(beforeOf)
      .toReversed();
    try {
      const repository = here.repositories.get(folder);
      const { state } = await repository.read();
      const states = { beforeJobs: withDelta(state, reversal), there: there ?? state };
      return await matchingUserCommits(repository, states, changes);
    } catch (error) {
      const why = describeFailure(error);
      this.#notifyOnce(
        `the changes on ${nodeName} can't be compared with ${shownGit(folder)}: ${why}`,
      );
      return [];
    }
  }

  /** An exchange in which git fails takes no further step in this round. */
  async #forEachRunning(step: (exchange: Exchange) => Promise<void>): Promise<void> {
    for (const [exchange, failureKey] of this.#running) {
      try {
        await step(exchange);
      } catch (error) {
        if (error instanceof LinkLost) throw error.cause;
        this.#giveUp(exchange, failureKey, error);
      }
    }
  }

  #giveUp(exchange: Exchange, failureKey: string, error: unknown): void {
    const why = describeFailure(error);
    const { here, nodeName } = this.#options;
    this.#running.delete(exchange);
    const hasFailedBefore = here.lastEventMs.has(failureKey);
    here.lastEventMs.set(hasFailedBefore ? repeatedFailureOf(failureKey) : failureKey, Date.now());

    // Without git, all repositories fail alike, and one notice is enough for them.
    const what = error instanceof MissingGit ? '.git' : shownGit(exchange.folder);
    this.#notifyOnce(`${what} is not kept alike with ${nodeName}, only the files are: ${why}`);
  }

  #notifyOnce(notice: string): void {
    const { here, notify } = this.#options;
    const lastShownMs = here.lastEventMs.get(notice) ?? -Infinity;
    if (Date.now() - lastShownMs < REPEAT_MS) return;

    here.lastEventMs.set(notice, Date.now());
    notify('only informs', notice);
  }
}

/** The key under which a failure is remembered from its second time on. */
const repeatedFailureOf = (failureKey: string): string => `${failureKey}\0again`;

/** Removes the shelf's ref where a repository has it. If git is busy, the next round tries again. */
async function removeOldShelfRefs(
  { repositories, withoutOldShelfRef }: GitEndpoint,
  folders: readonly string[],
): Promise<void> {
  for (const repository of repositories.among(folders)) {
    if (withoutOldShelfRef.has(repository)) continue;
    const noteRemoved = () => withoutOldShelfRef.add(repository);
    await removeShelfRef(repository).then(noteRemoved, ignoreGitOrDiskFailure);
  }
}

interface ChangedRepository extends ScannedRepository, Pick<ExchangeContext, 'mode' | 'isClone'> {
  readonly folder: string;
}

/** The repositories that need an exchange. A submodule comes before the repository around it. */
function changedRepositories(options: GitRoundOptions, agreed: AgreedStates): ChangedRepository[] {
  const { fingerprints, clones, skipped } = options;
  const here = new Map(Object.entries(fingerprints.here));
  const there = new Map(Object.entries(fingerprints.there));
  const folders = new Set([...here.keys(), ...there.keys(), ...agreed.all.keys()]);

  return [...folders]
    .toSorted()
    .toReversed()
    .filter((folder) => skipped?.has(folder) !== true)
    .map((folder) => {
      const isClone = clones?.folders.has(folder) === true;
      const mode = isClone ? clones.mode : options.mode;
      return { folder, isClone, mode, here: here.get(folder), there: there.get(folder) };
    })
    .filter((repository) => needsExchange(repository, agreed.all.get(repository.folder)));
}

function needsExchange(
  { isClone, mode, here, there }: ChangedRepository,
  agreement: Agreement | undefined,
): boolean {
  const hasChangedThere = there?.mark !== agreement?.there;
  // The job may be deleting this clone, or cloning it anew. Only a full round can tell what has
  // become of it.
  if (isClone && mode === 'outward' && hasChangedThere) return false;

  const endsRebase = mode === 'overwrite' && there?.busy === 'rebase';
  return agreement === undefined || here?.mark !== agreement.here || hasChangedThere || endsRebase;
}

/** The changes below a folder, by their paths from there, without those that make folders. */
function filesInside(
  folder: string,
  changes: ReadonlyMap<string, MaybeEntry>,
): Map<string, MaybeEntry> {
  const prefix = folder === '' ? '' : `${folder}/`;
  const inside = new Map<string, MaybeEntry>();
  for (const [path, entry] of changes)
    if (path.startsWith(prefix) && entry?.kind !== 'folder')
      inside.set(path.slice(prefix.length), entry);
  return inside;
}
