import type { Doubt, DoubtedJob } from '../../commands/rules/doubts.ts';
import type { LineChecks } from '../../commands/rules/line-checks.ts';
import type { LineNature } from '../../commands/rules/purpose.ts';
import type { JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { Outcome } from '../../protocol/jobs/jobs.ts';
import type { FailedTry } from '../../protocol/jobs/journal-entries.ts';
import type { Changes } from '../../protocol/sync/changes.ts';
import type { JobId, NodeId } from '../../util/index.ts';
import type { EndedTry } from '../rules/tries/first-try.ts';
import type { SignsOfLack } from '../rules/tries/signs-of-lack.ts';
import type { TrustReason } from '../rules/tries/try-texts.ts';
import type { Run } from './compare-runs.ts';

export interface ExaminedLine extends LineNature {
  readonly checks?: LineChecks | undefined;
  readonly lockfiles?: string | undefined;
  readonly placement?: { readonly mustLeave?: unknown };
}

/** An attempt on another node that a second try here may follow. */
export interface FirstTry {
  /** Its node has passed this very line, so only its output can bring a second try. */
  readonly isPassedLine: boolean;
  /** For any other line: why a failure without signs of lack is to count; null if it is not. */
  readonly trust: TrustReason | null;
  readonly wasLinkPending: boolean;
}

/** What an attempt has left of the project's sources, if its locale has put them in doubt. */
export interface MadeSources {
  readonly root: string;
  /** The tracked files that the first try has changed. */
  readonly tracked: readonly string[];
  readonly hashes: Run['sources'];
}

/** Of a first try that an earlier daemon has made, only `failed` is known. */
export interface SecondTry {
  readonly failed: FailedTry;
  /** Those of the first try. */
  readonly variables?: readonly string[];
  /** The first try would have counted but for a missing module, which may not be written yet. */
  readonly mayAwaitOwnModule?: boolean;
  /** The node's pass of the suite would have held for the first try, but for a `conftest.py`. */
  readonly isDoubtedForConftest?: boolean;
  /** If this try fails too, the next run after an edit is a first try again. */
  readonly mayLeaveAfterEdit?: boolean;
  /** The signs of lack in the first try's output, if its failure might have counted without them. */
  readonly signs?: SignsOfLack | undefined;
  /** Set if the two are to be compared. */
  readonly first?: { readonly made: MadeSources; readonly output: Run['tests'] } | undefined;
  /** What the first try has left of the time limit, if there is one. */
  readonly leftMs?: number | undefined;
}

export interface AttemptEnd extends Omit<EndedTry, 'outcome'> {
  readonly job: JobId;
  readonly spec: JobSpec;
  readonly line: ExaminedLine;
  /** The top of its work tree here. */
  readonly root: string;
  readonly node: NodeId;
  readonly name: string;
  readonly isHere: boolean;
  readonly isNodeChosen: boolean;
  readonly isOtherPlatform: boolean;
  /** That of the line; null unless it has exited. */
  readonly exitCode: number | null;
  /** That of its checks, or `LOST`. Null if it did not run, or if nobody knows how it ended. */
  readonly outcome: Outcome | null;
  /** The names of the variables that it was sent. */
  readonly variables: readonly string[];
  /** This machine meets the job's requirements. */
  readonly canRunHere: boolean;
  /** The job's command and options allow a second try, too (T1). */
  readonly mayRunHereAgain: boolean;
  readonly firstTry: FirstTry | null;
  readonly secondTry: SecondTry | null;
}

export interface SearchedOutput {
  readonly isCut: boolean;
  /** Null without a summary of tests. */
  readonly skipped: number | null;
  readonly signs: SignsOfLack;
}

/** What has become of changes that did not arrive. */
type Fate = { readonly kind: 'lost' } | { readonly kind: 'waiting'; readonly job: JobId };

/** What the rounds have found that brought an attempt's changes home. See `ReturnResult`. */
export interface RoundFindings {
  readonly missing: string | null;
  readonly fate?: Fate;
  readonly doubts?: readonly Doubt[] | undefined;
  readonly doubted?: DoubtedJob;
}

export interface Findings {
  /** Null unless it is a check or build, and its output has been read here. */
  readonly output: SearchedOutput | null;
  readonly made?: MadeSources | undefined;
  readonly changes?: Changes | null | undefined;
  /** Its failure has counted, and an unchanged repeat will run here (`tries-by-hand.ts`). */
  readonly isRepeatedHere?: boolean;
  /** The end of the first try's output is still at hand. */
  readonly hasFirstEnding?: boolean;
}

/** What is known once the last round of an attempt has ended. */
export interface FinalFindings extends Findings {
  readonly round: RoundFindings;
  /** Its user has got output or files that can't be taken back. */
  readonly hasDelivered: boolean;
}

/** What the track record knows of the line on the attempt's node. */
export interface TrackView {
  skipsHere(): number;
  signsOfPass(): readonly string[];
}

interface OnNode {
  readonly node: NodeId;
  readonly lockfiles: string;
}

/** An entry for the line's track record. `learn` of `origin/job-verdict.ts` makes it. */
export type Lesson =
  | { readonly kind: 'pass'; readonly node: NodeId; readonly variables: readonly string[] }
  | ({ readonly kind: 'wrong failure' | 'more skips' | 'failure on full disk' } & OnNode)
  | { readonly kind: 'first failure here' | 'failure here' | 'confirming try' }
  | { readonly kind: 'agreement'; readonly node: NodeId; readonly paths: readonly string[] }
  | { readonly kind: 'mark'; readonly why: string }
  | { readonly kind: 'skips here'; readonly count: number; readonly isComplete: boolean }
  | {
      readonly kind: 'signs of pass';
      readonly node: NodeId;
      readonly hashes: readonly string[];
      readonly isComplete: boolean;
    };

export interface Learned {
  readonly lessons: readonly Lesson[];
  readonly notices: readonly string[];
  /** The client is to get the end of the first try's output. */
  readonly showsFirstEnding?: true;
}

export interface Failure {
  readonly follows: 'fails';
  readonly why: string;
  readonly fate?: Fate | undefined;
}

export interface Again extends Pick<SecondTry, 'mayAwaitOwnModule' | 'signs'> {
  readonly follows: 'again here';
  /** `whySecondTryStays` words it. */
  readonly why: FailedTry['outcome'];
}

export type Verdict = Learned & ({ readonly follows: 'stands' } | Again | Failure);
