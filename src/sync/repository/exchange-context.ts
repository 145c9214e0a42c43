// What a round hands to the exchange of each of its repositories, and every step of that exchange
// reads.
import type { DoubtKind } from '../../commands/rules/doubts.ts';
import type { GitFingerprints } from '../../protocol/sync/git-calls.ts';
import type { AgreedStates } from './agreed-states.ts';
import type { GitChange } from './git-shelf.ts';
import type { NodeRepository } from './node-repository.ts';
import type { Repositories } from './repositories.ts';

export interface ExchangeContext {
  /** The repository's folder below the project's root, which is ''. */
  readonly folder: string;
  readonly scanned: ScannedRepository;
  readonly repositories: Repositories;
  readonly node: NodeRepository;
  readonly agreed: AgreedStates;
  readonly nodeName: string;
  /** Whether changes go both ways, only to the node, or to the node in the place of its own. */
  readonly mode: 'full' | 'outward' | 'overwrite';
  /** The repository lies in an ignored folder, so that its files are products. */
  readonly isClone: boolean;
  readonly notify: (kind: DoubtKind, notice: string) => void;
  /** For a notice that stays true from round to round, so that not every round repeats it. */
  readonly notifyOnce: (notice: string) => void;
  readonly shelve: (change: GitChange, whyHeld: 'held' | 'another branch' | null) => void;
  /**
   * Lists the project's topmost paths whose contents were never sent to the tree, each with the
   * reason.
   */
  readonly withheld: () => ReadonlyMap<string, string>;
  /** Whether some content would make an untracked file at this path of the project a secret. */
  readonly mayBeSecret: (path: string) => boolean;
}

/** What the two scans say of a repository. An endpoint that lacks it has no fingerprint. */
export type ScannedRepository = Readonly<
  Record<'here' | 'there', GitFingerprints[string] | undefined>
>;

/**
 * Where a round puts the node's changes in git:
 * - `checkout`: into the repository here, with its HEAD and index.
 * - `other branch`: the user works on another branch than the node. The node's commits go into
 *   their own branch, and what it has not committed goes on the shelf.
 * - `shelf`: all of them are held until the user applies them.
 */
export type Destination = 'checkout' | 'other branch' | 'shelf';
