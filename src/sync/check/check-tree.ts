// Checks one tree of a project, for `meshwork workspaces check`. What differs is found by fresh
// walks and by git alone. The engine of rounds is asked only for its reasons, and each is checked. A
// difference without a reason that holds is a fault.
import { err, MeshError, ok, type Result } from '../../util/index.ts';
import type { DiskState, TreeCheck } from '../../protocol/sync/check.ts';
import {
  type BothDisks,
  type Difference,
  differencesOf,
  type DiskStates,
  filesOfEqualSize,
  hasEqualContent,
  type JudgedDifference,
  summaryOf,
  withoutMereContainers,
} from '../rules/check/differences.ts';
import { judgeOf } from '../rules/check/reasons.ts';
import type { RoundSetup } from '../round/situation.ts';
import type { ProjectStore } from '../round/state/project-store.ts';
import { RoundError, TreeClient } from '../round/tree-client.ts';
import type { CheckRequest, CallTree, RoundRequest } from '../thread/origin-interface.ts';
import { type DiskQuestion, readDiskStates } from './disk-states.ts';
import { gatherEvidence } from './evidence.ts';
import { compareRepositories } from './repositories.ts';
import { accountOfRounds } from './rounds-account.ts';

/**
 * Compares a project with its shared tree on one node. It changes no file. Where a difference has
 * no reason, it corrects what both scanners believe, so that the next round sees the difference.
 * @returns null if that node has no such tree; or, as a message, why the tree can't be checked now
 */
export async function checkTree(
  store: ProjectStore,
  request: CheckRequest,
  ask: CallTree,
): Promise<Result<TreeCheck | null, string>> {
  const syncState = store.syncState(request.node, request.tree);
  const terms = syncState.facts.lastTerms;
  if (terms === undefined)
    return err(
      'it is not known how its tree was last synced. Run a command there, and check again',
    );

  const scan = terms.withholdsIgnored
    ? { ...request.scan, isForOtherPlatform: true }
    : request.scan;
  const asRound: RoundRequest = { ...request, ...terms, ...NO_JOB_STARTS, scan };
  const tree = new TreeClient(ask, asRound, syncState);

  try {
    return ok(await compareAndJudge({ request: asRound, store, syncState, tree }));
  } catch (error) {
    if (error instanceof RoundError)
      return error.fault.code === 'gone' ? ok(null) : err(error.message);
    if (error instanceof MeshError) return err(error.message);
    throw error;
  } finally {
    syncState.flush();
  }
}

/** What a check lacks to be the request of a round, which the engine's first step needs. */
const NO_JOB_STARTS = {
  kind: 'full',
  isPeriodic: false,
  isThorough: false,
  isSecondCopy: false,
  starting: [],
  foldersNewerThere: [],
  bytesMax: 0,
} as const;

async function compareAndJudge(round: RoundSetup): Promise<TreeCheck> {
  const disks = await readBothDisks(round.store, round.tree);
  // The engine scans after the walks, so it has had the chance to see every change that they have
  // seen.
  const { account, scans } = await accountOfRounds(round);
  const { differences: inGit, tracked } = await compareRepositories(round, account);
  const { scope, hasUnfinishedJobs } = account;
  const evidence = await gatherEvidence(round, { disks, scans, scope, tracked, hasUnfinishedJobs });

  const judge = judgeOf(account, evidence);
  const secrets = { sent: scans.here.secrets, leftThere: evidence.secretsLeftThere };
  const judged = differencesOf(disks, secrets).map((one) => ({ ...one, ...judge(one) }));
  const confirmed = await confirmFaults(round.store, round.tree, judged);
  return summaryOf(confirmed, inGit, countFilesAlike(disks));
}

/** Lists both disks, and then hashes the files that their sizes don't tell apart. */
async function readBothDisks(store: ProjectStore, tree: TreeClient): Promise<BothDisks> {
  const listed = await askBothDisks(store, tree, { paths: null, corrects: false });
  const paths = filesOfEqualSize(listed.here, listed.there);
  const hashed = await askBothDisks(store, tree, { paths, corrects: false });
  return {
    here: withUpdates(listed.here, paths, hashed.here),
    there: withUpdates(listed.there, paths, hashed.there),
  };
}

async function askBothDisks(
  store: ProjectStore,
  tree: TreeClient,
  question: DiskQuestion,
): Promise<BothDisks> {
  const project = { root: store.project.root, side: 'project', scanner: store.scanner } as const;
  const [here, there] = await Promise.all([
    readDiskStates(project, question),
    tree.diskStates(question),
  ]);
  return { here: new Map(here), there: new Map(there) };
}

/** A path that was asked for again and not found has vanished meanwhile. */
function withUpdates(states: DiskStates, asked: readonly string[], found: DiskStates): DiskStates {
  const updated = new Map(states);
  for (const path of asked) {
    const state = found.get(path);
    if (state === undefined) updated.delete(path);
    else updated.set(path, state);
  }
  return updated;
}

/**
 * Reads the differences without a reason once more, and lets both scanners learn the truth about
 * them. One that has changed since the walk is no fault: a program is at work on it.
 */
async function confirmFaults(
  store: ProjectStore,
  tree: TreeClient,
  all: readonly JudgedDifference[],
): Promise<JudgedDifference[]> {
  const suspects = withoutMereContainers(all).filter(({ explanation }) => explanation === null);
  if (suspects.length === 0) return [...all];

  const now = await askBothDisks(store, tree, {
    paths: suspects.map(({ path }) => path),
    corrects: true,
  });
  const changing = new Set(suspects.filter((one) => hasChangedSince(one, now)));
  return all.map((one) => {
    const { path, here, there } = one;
    return changing.has(one) ? { path, here, there, explanation: { reason: 'changing' } } : one;
  });
}

const hasChangedSince = ({ path, here, there }: Difference, now: BothDisks): boolean =>
  !isStill(here, now.here.get(path)) || !isStill(there, now.there.get(path));

/** The first walk did not hash every file. */
function isStill(before: DiskState | undefined, now: DiskState | undefined): boolean {
  if (before?.kind !== 'file' || now?.kind !== 'file') return before?.kind === now?.kind;
  return before.size === now.size && (before.hash === undefined || before.hash === now.hash);
}

function countFilesAlike({ here, there }: BothDisks): number {
  return [...here].filter(
    ([path, state]) => state.kind === 'file' && hasEqualContent(state, there.get(path)),
  ).length;
}
