// What the steps of a round work with, and what its first step finds out for the later ones.
import type { ExclusionReason } from '../../protocol/sync/file-entry.ts';
import type { GitFingerprints } from '../../protocol/sync/git-calls.ts';
import type { GitRound } from '../repository/git-round.ts';
import type { RoundScope } from '../rules/round/carried-products.ts';
import type { HoldRules } from '../rules/round/held-changes.ts';
import { fileOf, type States } from '../rules/round/path-states.ts';
import type { ScanHere } from '../scan/scan-types.ts';
import type { RoundJob, RoundRequest } from '../thread/origin-interface.ts';
import type { Provenance } from './state/intention-log.ts';
import type { ProjectStore } from './state/project-store.ts';
import type { SyncState } from './state/sync-state.ts';
import type { ScanThere, TreeClient } from './tree-client.ts';

/**
 * What a round is asked to do, and between which two endpoints. It is enough to scan and compare
 * them, which `workspaces check` does without running a round.
 */
export interface RoundSetup {
  readonly request: RoundRequest;
  readonly store: ProjectStore;
  /** What is stored of the earlier rounds with this tree. */
  readonly syncState: SyncState;
  readonly tree: TreeClient;
}

export interface Scans {
  readonly here: ScanHere;
  readonly there: ScanThere;
  readonly fingerprintsHere: GitFingerprints;
  /**
   * Unlike `there.marks`, these include clones that have no agreed state, and what the rules here
   * don't accept.
   */
  readonly allFingerprintsThere: GitFingerprints;
  /** When the scan here began. */
  readonly scannedMs: number;
  /** The project's folder was replaced by another one since earlier jobs ran. */
  readonly isNewFolder: boolean;
  /** How far the clock there is ahead, if the two are too far apart to compare times; else 0. */
  readonly skewMs: number;
}

/** What a round does with the files of build folders that an image needs. */
export interface Loan {
  /** The paths to send. They replace what the node has built earlier. */
  readonly toSend: readonly string[];
  /** The copies that have to leave the tree. */
  readonly toWithdraw: readonly string[];
  readonly notices: readonly string[];
}

export interface Compared extends RoundScope {
  /** There was no agreed state with this tree, so nothing merges. */
  readonly lacksAgreedState: boolean;
  /** Files that could not be read as the scan saw them. */
  readonly unsteady: ReadonlySet<string>;
  /** Files that were only appended to: they begin with their agreed content. */
  readonly grewHere: ReadonlySet<string>;
  readonly grewThere: ReadonlySet<string>;
  /**
   * Whether the agreed state of a path is unknown, after an interrupted round or a restored backup.
   */
  readonly isInDoubt: (path: string) => boolean;
  readonly loan?: Loan | undefined;
}

export interface RoundRepositories {
  /** Of all repositories that take part in the round, clones included. */
  readonly fingerprints: { readonly here: GitFingerprints; readonly there: GitFingerprints };
  /** The clones that take part. */
  readonly clones: ReadonlySet<string>;
  /** The clones that the round leaves as they are on both sides, with their agreed state. */
  readonly skippedClones: ReadonlySet<string>;
}

/** All that a pass knows before it decides. */
export interface Situation extends Pick<HoldRules, 'reasonToHoldAll' | 'isOnOtherBranch'> {
  readonly scans: Scans;
  readonly states: Compared;
  /** The jobs since the last full round. None is `lost`, since the scan has shown which run. */
  readonly jobs: readonly RoundJob[];
  readonly repositories: RoundRepositories;
  readonly git: GitRound;
}

/** Whether no job runs in the tree, as far as either node knows. */
export const isTreeIdle = ({ jobs, scans }: Situation): boolean =>
  scans.there.running.length === 0 && jobs.every(({ stage }) => stage !== 'running');

/** When the oldest of these jobs began; Infinity if there are none. */
export const firstStartMs = (jobs: readonly RoundJob[]): number =>
  Math.min(...jobs.map(({ sinceMs }) => sinceMs));

/** How the file that is here now came from a node; undefined if it was made or edited here. */
export function provenanceOf(
  store: ProjectStore,
  { here }: Compared,
  path: string,
): Provenance | undefined {
  const noted = store.provenance.get(path);
  if (noted === undefined) return undefined;
  const isStillThatFile = noted.hash === fileOf(here.get(path))?.hash;
  return isStillThatFile ? noted : undefined;
}

/**
 * The paths here that the tree never got: those that the scan leaves out, except caches, and unsent
 * ignored files.
 */
export function withheldIn(
  here: ScanHere,
  agreed: States['agreed'],
): Map<string, ExclusionReason | 'unsent'> {
  const withheld = new Map<string, ExclusionReason | 'unsent'>();
  for (const [path, { top: ignoredRoot }] of here.entries)
    if (ignoredRoot !== undefined && !agreed.has(path)) withheld.set(ignoredRoot, 'unsent');
  for (const [path, why] of here.excluded) if (why !== 'cache') withheld.set(path, why);
  return withheld;
}
