// Runs a round: one pass through its six steps, and further passes if files change meanwhile.
import { fullDiskFault } from '../../platform/files/file-fault.ts';
import { MeshError, messageOf, systemCodeOf } from '../../util/index.ts';
import { type Rewrites, withRewritesIn } from '../rules/round/rewrites.ts';
import {
  type CallTree,
  preventsStart,
  type RoundFault,
  type RoundOutcome,
  type RoundRequest,
} from '../thread/origin-interface.ts';
import { noteIfIdle, wouldRepeat } from './idle-rounds.ts';
import { reportBundledPaths } from './notices/bundled-paths.ts';
import { namesOfPaths } from './notices/report.ts';
import {
  beginRound,
  type Conclusion,
  endRound,
  NOTHING_CONCLUDED,
  outcomeOf,
  type Round,
  handOutRestoreNotice,
} from './running-round.ts';
import type { ProjectStore } from './state/project-store.ts';
import type { CompletedPass } from './state/record-pass.ts';
import { expectResultsAt, noLongerLeftOut } from './steps/changed-rules.ts';
import { compareEndpoints, type OnlyCleared } from './steps/compare.ts';
import { concludePass, finishEndpoints } from './steps/conclude.ts';
import { decide } from './steps/decide.ts';
import { bringGitObjects, moveGitRefs } from './steps/git-steps.ts';
import { CHANGED_MEANWHILE } from './placing/place-there.ts';
import { placeFiles } from './steps/place.ts';
import { removeOutdatedCopies } from './steps/remove-outdated-copies.ts';
import { setAsidePrograms } from './steps/set-aside-programs.ts';
import { shelveChanges } from './steps/shelve-changes.ts';
import { withdrawSecrets } from './steps/withdraw-secrets.ts';
import { RoundError } from './tree-client.ts';

/**
 * If files change during a round that somebody waits for, its steps are repeated, up to this many
 * passes in all.
 */
const PASSES_MAX = 3;

/**
 * Runs one round. If it is interrupted, the next round resumes its work.
 * @param onCounted gets the round number that the tree has confirmed, which may arrive after the
 *   round's end (`state/round-counts.ts`)
 */
export async function runRound(
  store: ProjectStore,
  request: RoundRequest,
  callTree: CallTree,
  onCounted?: (count: string | null) => void,
): Promise<RoundOutcome & { readonly rewrites: Rewrites }> {
  const round = beginRound(store, request, callTree);

  let conclusion = NOTHING_CONCLUDED;
  let fault: RoundFault | null = null;
  try {
    const { idleRound } = round.syncState;
    if (idleRound !== null && (await wouldRepeat(round, idleRound)))
      return { ...idleRound.outcome, rewrites: round.report.rewrites };

    try {
      for await (const latest of runToEnd(round)) conclusion = latest;
    } finally {
      await endRound(round);
      conclusion = handOutRestoreNotice(round, conclusion);
      reportBundledPaths(round);
    }
  } catch (error) {
    fault = faultOf(error, store);
  }

  void round.tree.confirmedCount?.then(onCounted);
  const outcome = outcomeOf(round, conclusion, fault);
  noteIfIdle(round, outcome);
  return { ...outcome, rewrites: round.report.rewrites };
}

/**
 * Runs the passes, and then takes outdated copies and programs, and withdrawn secrets, out of the
 * tree. A job may start although syncing is paused, so the removal also happens then.
 */
async function* runToEnd(round: Round): AsyncGenerator<Conclusion> {
  let conclusion = NOTHING_CONCLUDED;
  let pause: RoundError | null = null;
  try {
    for await (conclusion of runPasses(round)) yield conclusion;
  } catch (error) {
    const isPause = error instanceof RoundError && !preventsStart(error.fault);
    if (!isPause || round.request.starting.length === 0) throw error;
    pause = error;
  }

  conclusion = await removeOutdatedCopies(round, conclusion);
  conclusion = await setAsidePrograms(round, conclusion);
  const notices = await withdrawSecrets(round);
  yield { ...conclusion, startNotices: [...conclusion.startNotices, ...notices] };
  if (pause !== null) throw pause;
}

/** Yields each conclusion at once, since it still holds if a later step fails. */
async function* runPasses(round: Round): AsyncGenerator<Conclusion> {
  const passesMax = round.request.isPeriodic ? 1 : PASSES_MAX;

  let conclusion = NOTHING_CONCLUDED;
  for (let passes = 1; passes <= passesMax; passes++) {
    const pass = await runPass(round);
    if (pass !== 'only cleared the tree') {
      conclusion = await concludePass(round, pass);
      yield conclusion;
      await finishEndpoints(round, pass, conclusion);

      const overlooked = noLongerLeftOut(round.request, pass);
      expectResultsAt(round.syncState, pass, overlooked);
      if (overlooked.length === 0 && !needsAnotherPass(round, pass)) return;
    }
    if (passes === passesMax) yield withWhatIsLeftUndone(round, pass, conclusion);
  }
}

async function runPass(round: Round): Promise<CompletedPass | OnlyCleared> {
  const compared = await compareEndpoints(round);
  if (compared === 'only cleared the tree') return compared;
  if (round.request.kind !== 'overwrite')
    round.report.rewrites = withRewritesIn(compared.states, round.report.rewrites);

  const { situation, decided: wanted } = await decide(round, compared);
  const safe = await shelveChanges(round, situation, wanted);
  await bringGitObjects(round, situation);
  const { placed, decided } = await placeFiles(round, situation, safe);
  const { isGitSettled } = await moveGitRefs(round, situation, decided);

  return { situation, decided, placed, isGitSettled };
}

/** Whether files changed during the pass. If there is no room for them here, no pass would help. */
function needsAnotherPass({ report }: Round, { decided, placed }: CompletedPass): boolean {
  if (report.whyNoRoom !== null) return false;
  return decided.unsteady.size > 0 || [...placed.unplaced.values()].includes(CHANGED_MEANWHILE);
}

/**
 * If files were still changing in the last pass, reports them as missing, unless another round will
 * follow and bring them.
 * @throws RoundError if jobs are to start, and the last pass got no further than clearing the tree
 */
function withWhatIsLeftUndone(
  { request, syncState, report }: Round,
  lastPass: CompletedPass | OnlyCleared,
  conclusion: Conclusion,
): Conclusion {
  if (lastPass === 'only cleared the tree' && request.starting.length > 0)
    throw new RoundError('paused', 'files there came back each time that they were removed');

  const anotherRoundFollows = request.isPeriodic || report.runningJobs.length > 0;
  if (anotherRoundFollows || syncState.pending.all.size === 0) return conclusion;

  const keptChanging = `${namesOfPaths([...syncState.pending.all.keys()])} kept changing`;
  return { ...conclusion, missing: conclusion.missing ?? keptChanging };
}

/** Turns an expected error into a fault for the round's jobs. A bug is thrown again. */
function faultOf(error: unknown, store: ProjectStore): RoundFault {
  if (error instanceof RoundError) return error.fault;
  const isExpected = error instanceof MeshError || systemCodeOf(error) !== '';
  if (!isExpected) throw error;

  const diskFault = fullDiskFault(error, store.folder);
  if (diskFault === null) return { code: 'io', message: messageOf(error) };
  return { code: 'no_space', message: `on this machine, ${diskFault.message}` };
}
