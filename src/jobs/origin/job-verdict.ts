// Gathers the facts about an attempt's end for `src/jobs/verdict`, and notes what is learned.
import { amongOtherJobs, type Doubt } from '../../commands/rules/doubts.ts';
import { isItemOfBatch } from '../../protocol/jobs/job-spec.ts';
import { sharePlatform } from '../../protocol/mesh/facts.ts';
import { NONE_OMITTED } from '../../protocol/sync/changes.ts';
import type { ReturnResult } from '../../sync/index.ts';
import { unreachable } from '../../util/index.ts';
import { writesLiveLog } from '../rules/tries/first-try.ts';
import type { AttemptEnd, Findings, Lesson, TrackView, Verdict } from '../verdict/facts.ts';
import { verdictAfterLastRound, verdictAtExit } from '../verdict/verdict.ts';
import { type ActiveJob, trackedOf } from './active-job.ts';
import { recordOfActive } from './client-answers.ts';
import { limitsOfTry, mayRunHereAgain, outcomeOfTry, type PastTry } from './job-tries.ts';
import type { SharedState } from './shared-state.ts';

interface Known extends Pick<Findings, 'changes' | 'isRepeatedHere'> {
  /** The job is about to be closed, so no second try can follow. */
  readonly isLast?: true;
}

/** @param past null if no attempt is known to have ended */
export function judgeExit(
  shared: SharedState,
  active: ActiveJob,
  past: PastTry | null,
  known: Known = {},
): Verdict {
  const { end, findings, track } = factsOfEnd(shared, active, past, known);
  return verdictAtExit(end, findings, track);
}

export function judgeAfterLastRound(
  shared: SharedState,
  active: ActiveJob,
  past: PastTry,
  round: ReturnResult,
  known: Known = {},
): Verdict {
  const { end, findings, track } = factsOfEnd(shared, active, past, known);
  const ofRound = { round, changes: round.changes, hasDelivered: hasDelivered(active, round) };
  return verdictAfterLastRound(end, { ...findings, ...ofRound }, track);
}

function factsOfEnd(
  shared: SharedState,
  active: ActiveJob,
  past: PastTry | null,
  { isLast, ...known }: Known,
): { end: AttemptEnd; findings: Findings; track: TrackView } {
  const { track, origin } = shared;
  const { secondTry } = active;
  const end = endOf(shared, active, past);
  // Without another node, nothing in the output is worth the search.
  const isAlone = end.isHere && !secondTry && origin.candidates().every(({ isSelf }) => isSelf);
  return {
    end: { ...end, isGivenUp: isLast ?? end.isGivenUp },
    findings: {
      output: isAlone ? null : outputOf(active),
      made: active.attempt?.seen.made,
      hasFirstEnding: active.streams?.hasEndings === true,
      ...known,
    },
    track: {
      skipsHere: () => track.skipsHere(trackedOf(active), end.node),
      signsOfPass: () => track.signsOfPass(trackedOf(active), end.node),
    },
  };
}

/** A line may print what it has redirected, so the two counts of skips are not added up. */
function outputOf({ attempt }: ActiveJob): Findings['output'] {
  const { output = null, skippedInFiles = null } = attempt?.seen ?? {};
  if (output === null || skippedInFiles === null) return output;
  const { isCut, signs, skipped } = output;
  return { isCut, signs, skipped: Math.max(skipped ?? 0, skippedInFiles) };
}

function endOf(shared: SharedState, active: ActiveJob, past: PastTry | null): AttemptEnd {
  const { job, spec, prepared, attempt, secondTry } = active;
  const { node, name } = past?.place ?? { node: shared.self(), name: shared.name };
  const isHere = node === shared.self();
  const factsOf = (id: typeof node) =>
    shared.origin.candidates().find((one) => one.id === id)?.facts;
  const there = isHere ? undefined : factsOf(node);
  return {
    ...limitsOfTry(shared, active, past),
    job,
    spec,
    line: prepared ?? {},
    root: shared.history.placeOf(spec.cwd).root,
    node,
    name,
    isHere,
    isNodeChosen: past?.automatic === true,
    isOtherPlatform: there !== undefined && !sharePlatform(there, factsOf(shared.self())),
    exitCode: past?.ended.outcome.kind === 'exited' ? past.ended.outcome.code : null,
    outcome: past && outcomeOfTry(active, past.ended),
    variables: attempt?.sent?.names ?? [],
    canRunHere: isHere || (prepared !== null && shared.origin.canRunHere(prepared.placement)),
    mayRunHereAgain: mayRunHereAgain(shared, active, node),
    firstTry: attempt?.firstTry ?? null,
    secondTry,
  };
}

/**
 * The sources that came in the last round don't count, since all of them are taken back before the
 * job ends. Products and logs can't be taken back, and sources of an earlier round may have been read.
 */
function hasDelivered(
  { spec, streams }: ActiveJob,
  { changes, noticeFacts }: ReturnResult,
): boolean {
  const { returned: written, deleted, more = NONE_OMITTED } = changes;
  const cameHome = written.length + deleted.length + more.returned + more.deleted;
  const canBeTakenBack = noticeFacts?.flatMap((fact) => fact.sourcesBrought ?? []).at(-1) ?? 0;
  const hasPrinted = (streams?.passedOnOfAllAttempts.stdout ?? 0) > 0;
  return cameHome > canBeTakenBack || (hasPrinted && !writesLiveLog(spec));
}

export function withDoubtsOfJob(
  shared: SharedState,
  active: ActiveJob,
  returned: ReturnResult,
): ReturnResult {
  // No change of such a run is wanted here.
  if (active.spec.compared) return { ...returned, doubts: [] };
  const ofRounds = returned.doubts ?? [];
  // A round can't tell which item of a group has changed a file.
  const isGroup = (active.spec.group?.commands.length ?? 0) > 1;
  const doubts = (isGroup ? amongOtherJobs(ofRounds, true) : ofRounds).map((doubt): Doubt => {
    const mayHaveLostToItem = doubt.kind === 'conflict' && hasItemRunHere(shared, active);
    return mayHaveLostToItem ? { ...doubt, mayBeOthers: true } : doubt;
  });
  return { ...returned, doubts };
}

/** If another item of the batch has run here, a round takes what it wrote for an edit by the user. */
function hasItemRunHere(shared: SharedState, { spec }: ActiveJob): boolean {
  if (!isItemOfBatch(spec)) return false;
  const unfinished = [...shared.jobs.values()].map((job) => recordOfActive(shared, job));
  return [...unfinished, ...shared.store.finished.values()].some(
    ({ batch, executed_on_id: node }) => batch === spec.batch && node === shared.self(),
  );
}

export function learn(
  { track, triesByHand }: SharedState,
  active: ActiveJob,
  lesson: Lesson,
): void {
  const line = trackedOf(active);
  switch (lesson.kind) {
    case 'pass': {
      const lockfiles = active.prepared?.lockfilesOn?.(lesson.node);
      return track.notePass(line, lesson.node, lockfiles, lesson.variables);
    }
    case 'wrong failure':
      return track.noteWrongFailure(line, lesson.node, lesson.lockfiles);
    case 'more skips':
      return track.noteWrongFailure(line, lesson.node, lesson.lockfiles, { hasSkipped: true });
    case 'failure on full disk':
      return track.noteFailureOnFullDisk(line, lesson.node, lesson.lockfiles);
    case 'first failure here':
      return triesByHand.onFailedOnBoth(line);
    case 'failure here':
      triesByHand.forget(line);
      return track.noteFailureHere(line);
    case 'confirming try':
      // Only the job's record keeps this, as `confirms_failure`.
      return;
    case 'agreement':
      return track.noteAgreement(line, lesson.node, lesson.paths);
    case 'mark':
      return track.mark(line, lesson.why);
    case 'signs of pass':
      return track.noteSignsOfPass(line, lesson.node, lesson.hashes, lesson);
    case 'skips here':
      return track.noteSkipsHere(line, lesson.count, lesson);
    default:
      unreachable(lesson);
  }
}
