// A round while it runs: what it begins with, and what it stores however it ends.
import type {
  CallTree,
  RoundFault,
  RoundOutcome,
  RoundRequest,
} from '../thread/origin-interface.ts';
import { Report } from './notices/report.ts';
import { ShelfWriter } from './shelving/shelf-writer.ts';
import type { RoundSetup } from './situation.ts';
import type { ProjectStore } from './state/project-store.ts';
import { TreeClient } from './tree-client.ts';

/** What the last completed pass of a round has found out for its jobs. */
export type Conclusion = Pick<
  RoundOutcome,
  | 'hasPending'
  | 'missing'
  | 'unmatched'
  | 'overBudget'
  | 'busyBuilds'
  | 'olderPrograms'
  | 'startNotices'
  | 'boundHere'
  | 'areClocksApart'
  | 'missedForClock'
  | 'isTreeOutdated'
  | 'refusalOfTests'
  | 'hasLeftOutProducts'
> & {
  /**
   * Files that were sent to the tree before a rule excluded them, and that have changed here since.
   */
  readonly outdatedCopies?: readonly string[];
  readonly programsToSetAside?: readonly string[];
};

export const NOTHING_CONCLUDED: Conclusion = {
  hasPending: false,
  missing: null,
  unmatched: [],
  overBudget: [],
  startNotices: [],
  boundHere: [],
};

/** What stays the same through all passes of a round. */
export interface Round extends RoundSetup {
  /** When the round began. It is later than the last round, even if the clock was set back. */
  readonly atMs: number;
  readonly report: Report;
  readonly shelfWriter: ShelfWriter;
}

export function beginRound(store: ProjectStore, request: RoundRequest, callTree: CallTree): Round {
  const syncState = store.syncState(request.node, request.tree);
  const tree = new TreeClient(callTree, request, syncState);
  const atMs = Math.max(Date.now(), syncState.facts.atMs + 1);

  const report = new Report();
  const shelfWriter = new ShelfWriter({ request, store, syncState }, report, atMs);
  return { request, store, syncState, tree, atMs, report, shelfWriter };
}

/** Writes to the disk all that the round has learned, also after a fault. */
export async function endRound(round: Round): Promise<void> {
  const { store, syncState, shelfWriter, atMs } = round;
  syncState.update({ atMs });
  syncState.flush();
  store.provenance.flush();
  store.scanner.flush();

  // Closing the shelf's sets may add the notice of a restore to the sync state.
  shelfWriter.close();
  syncState.flush();
  await store.endpoint.finish();
}

/** The first jobs that start after a restore from a backup are told of it, and no later ones. */
export function handOutRestoreNotice(
  { request, syncState }: Round,
  conclusion: Conclusion,
): Conclusion {
  const { restoreNotice } = syncState.facts;
  if (restoreNotice === undefined || request.starting.length === 0) return conclusion;

  syncState.update({ restoreNotice: undefined });
  syncState.flush();
  return { ...conclusion, startNotices: [restoreNotice, ...conclusion.startNotices] };
}

export function outcomeOf(
  { atMs, report }: Round,
  conclusion: Conclusion,
  fault: RoundFault | null,
): RoundOutcome {
  const { changes, advice, noticeFacts, sent, runningJobs: running } = report;
  const doubts = [...report.doubts].map(([kind, text]) => ({ kind, text }));
  const { hasChangedTracked, copiedThere } = report;
  return {
    atMs,
    ...conclusion,
    notices: [...report.notices],
    doubts,
    fault,
    changes,
    hasChangedTracked,
    advice,
    noticeFacts,
    sent,
    copiedThere,
    running,
  };
}
