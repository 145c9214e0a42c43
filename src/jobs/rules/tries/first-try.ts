// A failure on another node counts only if that node has passed the command before. Until then an
// attempt there is a "first try": if it fails, the job gets a "second try" here, whose result counts.
// So does a build on any node that passes, but whose products don't become the ones here.
//
// T1 Only a check or a build whose node meshwork has chosen gets a second try (`mayGetSecondTry`).
// T2 It gets one only after it has failed by itself or lost its products, and has taken no input
//    (`needsSecondTry`).
// T3 The second try runs here and nowhere else, so there is no third (`placementOfSecondTry`).
import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { ATTEMPTS_MAX, hasPassed, type Outcome } from '../../../protocol/jobs/jobs.ts';
import type { FailedTry } from '../../../protocol/jobs/journal-entries.ts';
import { MIB, MS_PER_SECOND } from '../../../util/index.ts';
import { isAutomatic } from '../scheduling/node-objections.ts';
import { whySecondTryStays } from './try-texts.ts';

/**
 * A first try's stdout waits for the verdict for this long after the start, and up to this size.
 * Beyond that it flows, since its reader should not take a long command for one that hangs.
 */
export const STDOUT_WAIT_MS_MAX = 60 * MS_PER_SECOND;
export const STDOUT_WAIT_BYTES_MAX = 8 * MIB;

/** These signals say that somebody has ended the command, or has stopped reading its output. */
const ENDING_SIGNALS: readonly string[] = ['SIGHUP', 'SIGINT', 'SIGPIPE', 'SIGQUIT', 'SIGTERM'];

/** Whether the job's command and options allow a second try. */
export function mayGetSecondTry(
  { sync, group }: Pick<JobSpec, 'sync' | 'group'>,
  placement: PlacementRequest,
  { isCheckOrBuild = false }: { readonly isCheckOrBuild?: boolean },
): boolean {
  // A group goes only to nodes that have passed all of its items.
  if (!isCheckOrBuild || !isAutomatic(placement) || group !== undefined) return false;

  // Here the command would see ignored files despite `--clean`, and would change the project
  // despite `--no-return`.
  const needsPrivateTree = sync !== null && (sync.clean || !sync.returns);
  const hasProductsElsewhere = (placement.workspace?.productsAt ?? null) !== null;
  return placement.mustLeave === undefined && !needsPrivateTree && !hasProductsElsewhere;
}

/** What is known of a first try that has ended. */
export interface EndedTry {
  readonly attempt: number;
  readonly outcome: Outcome;
  /** It has passed, but its products have not become the ones here. */
  readonly lacksProducts?: boolean;
  readonly mayHaveTakenInput: boolean;
  /** The job was cancelled meanwhile, or its client has stopped reading. */
  readonly isGivenUp: boolean;
  /** The journal is damaged, and may have lost the start of a second try. */
  readonly mayHaveHadSecondTry: boolean;
}

export function needsSecondTry(ended: EndedTry): boolean {
  const hasFailed = hasFailedByItself(ended.outcome) || ended.lacksProducts === true;
  if (!hasFailed || ended.mayHaveTakenInput || ended.isGivenUp) return false;
  return !ended.mayHaveHadSecondTry && ended.attempt < ATTEMPTS_MAX;
}

function hasFailedByItself(outcome: Outcome): boolean {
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

/** What a second try has shown of the node on which the first one failed. */
type Verdict = 'wrong failure' | 'fails here too' | 'none';

/** @param outcome null if the second try did not run, or if nobody knows how it ended */
export function verdictOf(outcome: Outcome | null): Verdict {
  if (outcome === null) return 'none';
  if (hasPassed(outcome)) return 'wrong failure';
  return hasFailedByItself(outcome) ? 'fails here too' : 'none';
}

export function placementOfSecondTry(first: PlacementRequest, failed: FailedTry): PlacementRequest {
  const { workspace: _notSent, mustLeave: _notObeyed, ...placement } = first;
  return { ...placement, staysHere: { code: 'files', text: whySecondTryStays(failed) } };
}
