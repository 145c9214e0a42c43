// The rules of first and second tries, by which `src/jobs/verdict` decides.
//
// A failure elsewhere counts only if that node has passed the line before, or all its checks in
// other lines, and if its tests print no new sign of lack (`signs-of-lack.ts`). Otherwise the origin
// runs the job here, and only that result counts. It does the same for a pass that has skipped more
// tests than this machine is known to skip, for a failure on a disk that is nearly full, for a build
// on any node that passes, but whose products don't become the ones here, and for a command that
// left unasked, and whose changes are held. With `jobs.second_try = "if_lacking"`, every check is
// treated as if other lines had passed it.
//
// T1 Only a check or a build whose node meshwork has chosen gets a second try.
// T2 It gets one only after its checks have failed by themselves, or have not told how they ended,
//    or have skipped tests, or have lost their products, or have exited with changes held, or were
//    cut off by a pipe of the line on a node that is not trusted with them; and only if its input
//    and enough of its time limit are left. A check in the foreground that left unasked also gets
//    one if it was lost, and so does a single check whose node has stayed silent (`isSingleCheck`).
//    Its first attempt may then still run, but none of its changes are wanted.
// T3 The second try runs here and nowhere else, so there is no third.
import { type LineChecks, SIGPIPE_CODE } from '../../../commands/rules/line-checks.ts';
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import type { LineNature } from '../../../commands/rules/purpose.ts';
import {
  isItemOfBatch,
  type JobSpec,
  leavesOnlyIfWorthIt,
  runsInBackground,
} from '../../../protocol/jobs/job-spec.ts';
import type { JobEnded, Outcome } from '../../../protocol/jobs/jobs.ts';
import { KIB, MIB, MS_PER_SECOND, type NodeId } from '../../../util/index.ts';
import type { Candidate } from '../scheduling/candidate.ts';
import { isAutomatic } from '../scheduling/node-objections.ts';
import type { JobResult } from '../scheduling/origin-job.ts';

/**
 * A first try's stdout waits for the verdict for this long after the start, and up to this size.
 * Beyond that it flows, since its reader should not take a long command for one that hangs.
 */
export const STDOUT_WAIT_MS_MAX = 60 * MS_PER_SECOND;
export const STDOUT_WAIT_BYTES_MAX = 8 * MIB;
/** So much of the end of each output of a first try is kept, in case the second is cut short. */
export const ENDING_BYTES_MAX = 64 * KIB;

/** These signals say that somebody has ended the command, or has stopped reading its output. */
const ENDING_SIGNALS: readonly string[] = ['SIGHUP', 'SIGINT', 'SIGPIPE', 'SIGQUIT', 'SIGTERM'];

/** Whether the job's command and options allow a second try (T1). */
export function mayGetSecondTry(
  { sync, group }: Pick<JobSpec, 'sync' | 'group'>,
  placement: PlacementRequest,
  { rerun }: LineNature,
): boolean {
  // A group goes only to nodes that have passed all of its items.
  if (rerun !== 'harmless' || !isAutomatic(placement) || group !== undefined) return false;

  // Here the command would see ignored files despite `--clean`, and would change the project
  // despite `--no-return`.
  const needsPrivateTree = sync !== null && (sync.clean || !sync.returns);
  const productsAt = placement.workspace?.productsAt ?? null;
  // Products on another node rule out a second try, unless only checks have made them. A check
  // makes them again here.
  const hasProductsElsewhere = productsAt !== null && productsAt.areOfChecks !== true;
  return placement.mustLeave === undefined && !needsPrivateTree && !hasProductsElsewhere;
}

/**
 * Whether both outputs go to one file, as after `> test.log 2>&1`. Like a terminal, that gets both
 * tries as they come, with a line between them.
 */
export const writesLiveLog = (spec: Pick<JobSpec, 'stdout_is_file' | 'merge'>): boolean =>
  spec.stdout_is_file === true && spec.merge;

export const nodesWithFullDisk = (nodes: readonly Candidate[]): NodeId[] =>
  nodes.filter(({ load }) => load?.low_disk_bytes !== undefined).map(({ id }) => id);

/** The job as the track record knows it. */
export type TrackedSpec = JobSpec & Pick<LineChecks, 'known'>;

export const trackedSpecOf = (spec: JobSpec, checks: LineChecks | undefined): TrackedSpec =>
  checks === undefined ? spec : { ...spec, command: checks.command, known: checks.known };

/** timeout(1) ends with this code when it has ended its command. */
const TIMEOUT_CODE = 124;
/** The line has ended, but not all of its checks have told how they did. */
export const UNTOLD: Outcome = {
  kind: 'unknown',
  message: 'its checks have not told how they ended',
};

/**
 * How the checks of a line have ended, whatever the line has made of that. Every try is judged by
 * this, wherever it ran.
 * @param checks undefined if the line is not known to be a check or build
 * @param isReaderGone whether the job's client has stopped reading, which fails most programs
 */
export function outcomeOfChecks(
  { outcome, check_codes: noted = [] }: Pick<JobEnded, 'outcome' | 'check_codes'>,
  checks: Pick<LineChecks, 'codes' | 'count'> | undefined,
  isReaderGone = false,
): Outcome {
  if (outcome.kind !== 'exited') return outcome;

  const isHidden = checks !== undefined && checks.codes !== 'shown';
  const isUntold = isHidden && noted.length < checks.count;
  // `set -e` ends the line with the code of a check, before that code is noted.
  const codes = isHidden && !isUntold ? noted : [...noted, outcome.code];
  if (codes.includes(TIMEOUT_CODE)) return { kind: 'timeout', code: TIMEOUT_CODE, signal: null };

  const failure = codes.find((code) => code !== 0 && code !== SIGPIPE_CODE);
  if (failure !== undefined && !isReaderGone) return { kind: 'exited', code: failure };
  if (codes.some((code) => code !== 0)) return { kind: 'signaled', signal: 'SIGPIPE' };
  return isUntold ? UNTOLD : { kind: 'exited', code: 0 };
}

/** Whether the reader of a check has left before its end, so that its exit code says nothing. */
export const isCutOff = (outcome: Outcome | null): boolean =>
  outcome?.kind === 'signaled' && outcome.signal === 'SIGPIPE';

/** Stands for the end of a lost check. Its node has ended it, or is told to once it is in reach. */
export const LOST: Outcome = { kind: 'cancelled', code: null, signal: null };

/**
 * Whether a check has no verdict only because it has left: without a mesh it would have gone on
 * when a machine slept. A background job does go on, and may yet bring its result.
 * @param result of a job that nobody has cancelled
 */
export function isLostCheck(
  spec: Pick<JobSpec, 'target' | 'durable'>,
  { aim }: LineNature,
  result: JobResult,
): boolean {
  if (aim !== 'verdict' || !leavesOnlyIfWorthIt(spec) || runsInBackground(spec)) return false;
  if (result.kind !== 'ended') return result.kind === 'unknown';
  return ['cancelled', 'unknown'].includes(result.ended.outcome.kind);
}

/**
 * Whether somebody waits for this very check, so that it is not to wait long for a silent node. A
 * lock says that the command must not run twice at once, and `--retry` has its own way to go on.
 * @param submitted the job as it was submitted, before it may have gone to the background
 */
export function isSingleCheck(
  submitted: Pick<JobSpec, 'batch' | 'sole' | 'durable' | 'retries'>,
  prepared: LineNature & { readonly placement: Pick<PlacementRequest, 'locks'> },
): boolean {
  if (prepared.aim !== 'verdict' || isItemOfBatch(submitted)) return false;
  const hasLock = (prepared.placement.locks?.length ?? 0) > 0;
  return !hasLock && !runsInBackground(submitted) && submitted.retries === 0;
}

export interface EndedTry {
  readonly attempt: number;
  /** As `outcomeOfChecks` gives it, or `LOST`. */
  readonly outcome: Outcome;
  readonly tookMs: number;
  /** The time that remains for a second try, since both tries share one time limit. */
  readonly leftMs?: number;
  /** Its result is in doubt, however it has ended. */
  readonly isInDoubt?: boolean;
  /** It may have got input that a second try could not get. */
  readonly mayHaveTakenInput: boolean;
  /** The job was cancelled meanwhile, or its client has stopped reading. */
  readonly isGivenUp: boolean;
  /** The journal is damaged, and may have lost the start of a second try. */
  readonly mayHaveHadSecondTry: boolean;
}

export function hasFailedByItself(outcome: Outcome): boolean {
  switch (outcome.kind) {
    case 'exited':
      return outcome.code !== 0;
    case 'signaled':
      return !ENDING_SIGNALS.includes(outcome.signal);
    case 'spawn_failed':
      return true;
    case 'timeout':
    case 'cancelled':
    case 'unknown':
      return false;
  }
}
