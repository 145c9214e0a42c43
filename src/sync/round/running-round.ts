// A round while it runs: what it begins with, and what it stores however it ends.
import type {
  CallTree,
  RoundFault,
  RoundOutcome,
  RoundRequest,
} from '../thread/origin-interface.ts';
import { Report } from './notices/report.ts';
import { ShelfWriter } from './shelving/shelf-writer.ts';
import type { RoundParts } from './situation.ts';
import type { ProjectStore } from './state/project-store.ts';
import { TreeClient } from './tree-client.ts';

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] };

export interface Round extends RoundParts {
  /** When the round began. It is later than the last round, even if the clock was set back. */
  readonly atMs: number;
  readonly shelfWriter: ShelfWriter;
  /** The outcome so far. It is kept up to date, since an aborted round reports it, too. */
  readonly outcome: Mutable<
    Omit<RoundOutcome, 'atMs' | 'fault' | 'changes' | 'notices' | 'advice'>
  >;
}

export function beginRound(store: ProjectStore, request: RoundRequest, callTree: CallTree): Round {
  const syncState = store.syncState(request.node, request.tree);
  const tree = new TreeClient(callTree, request, syncState);
  const parts = { request, store, syncState, tree, report: new Report() };
  const atMs = Math.max(Date.now(), syncState.facts.atMs + 1);

  return {
    ...parts,
    atMs,
    shelfWriter: new ShelfWriter(parts, atMs),
    outcome: {
      startNotices: [],
      boundHere: [],
      overBudget: [],
      unmatched: [],
      running: [],
      missing: null,
      hasPending: false,
      sent: { files: 0, bytes: 0 },
    },
  };
}

/** Writes to the disk all that the round has learned, also after a fault. */
export async function endRound(round: Round): Promise<void> {
  const { store, syncState, shelfWriter, atMs } = round;
  syncState.update({ atMs });
  syncState.flush();
  store.provenance.flush();
  store.scanner.flush();
  shelfWriter.close();

  giveRestoreNoticeToStartingJobs(round);
  syncState.flush();
  await store.endpoint.finish();
}

function giveRestoreNoticeToStartingJobs({ request, syncState, outcome }: Round): void {
  const { restoreNotice } = syncState.facts;
  if (restoreNotice === undefined || request.starting.length === 0) return;

  outcome.startNotices = [restoreNotice, ...outcome.startNotices];
  syncState.update({ restoreNotice: undefined });
}

export function outcomeOf(
  { atMs, outcome, report }: Round,
  fault: RoundFault | null,
): RoundOutcome {
  const { changes, notices, advice } = report;
  return { atMs, ...outcome, fault, changes, notices: [...notices], advice };
}
