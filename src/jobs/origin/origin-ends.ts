// Takes a job from the scheduler's result to its final record. A job ends in this order: its
// changes come home, its record is written, and only then its executor may forget it.
import { nowMs } from '../../platform/machine-loop.ts';
import { itemIdOf } from '../../protocol/jobs/groups.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { runsInBackground } from '../../protocol/jobs/job-spec.ts';
import { hasPassed, type ItemEnd, wasEndedByForce } from '../../protocol/jobs/jobs.ts';
import { RepeatedNotices, type ReturnResult } from '../../sync/index.ts';
import { type AttemptKey, cliCommand, type JobId } from '../../util/index.ts';
import { UnsentFolderNotices } from './records/unsent-folder-notices.ts';
import { endedByShutdown } from '../rules/node-away-text.ts';
import type { AttemptPlace, JobResult } from '../rules/scheduling/origin-job.ts';
import type { Again, Failure, Learned } from '../verdict/facts.ts';
import { type ActiveJob, noticesOf, scheduledStageOf } from './active-job.ts';
import { stopWatchers } from './attempt.ts';
import { closeItems, closeJob, keepAttemptUnresolved } from './close-job.ts';
import { followContainers } from './container-ends.ts';
import {
  begunEvent,
  begunItems,
  type EndedResult,
  itemOf,
  itemResults,
  outcomeForChanges,
  resultOfEarlierItem,
} from './groups.ts';
import {
  lostTryIn,
  noteCountedFailure,
  outcomeOfTry,
  type PastTry,
  queueSecondTry,
  takeBackFirstTry,
  type TryAtHome,
} from './job-tries.ts';
import { judgeAfterLastRound, judgeExit, learn, withDoubtsOfJob } from './job-verdict.ts';
import type { LateEnds } from './late-ends.ts';
import { factsOfJob, type SharedState, type ProjectSync } from './shared-state.ts';
import { recordOf, returningRecordOf, withChanges } from './records/job-records.ts';
import {
  withNotices,
  withoutNotices,
  withoutRepeats,
  withRemedies,
} from './records/record-notices.ts';
import type { SentEnvironment } from './sent-environment.ts';
import { withDoubtOfLocale } from './watchers/other-locale.ts';
import { readRedirectedOutput } from './watchers/redirected-output.ts';

export interface SharedStateWithEnds extends SharedState {
  readonly ends: OriginEnds;
  readonly lateEnds: LateEnds;
}

interface DraftRecords {
  readonly job: JobRecord;
  readonly items: readonly JobRecord[];
}

/** An attempt that a second try is to follow. */
interface Replaced {
  readonly active: ActiveJob;
  readonly result: JobResult;
  readonly past: PastTry;
  /** The job's record if no second try comes about. */
  readonly draft: JobRecord;
  readonly verdict: Again & Learned;
}

type Returns = ProjectSync['returns'];

export class OriginEnds {
  readonly #shared: SharedState;
  readonly #recurringNotices = new RepeatedNotices();
  readonly #singleNotices = new RepeatedNotices(Infinity);
  readonly #unsentFolders = new UnsentFolderNotices();
  /** These are kept apart, since a build's many paths would push the other notices out. */
  readonly #namedBuilds = new RepeatedNotices(Infinity);

  constructor(shared: SharedState) {
    this.#shared = shared;
  }

  finish(job: JobId, result: JobResult): void {
    const { jobs, ports, isDaemonEnding } = this.#shared;
    const active = jobs.get(job);
    if (active === undefined || active.stage.at === 'returning') return;
    // Work that fails because this daemon stops is not the job's end: the next daemon finds the job
    // in the journal.
    if (isDaemonEnding()) return;

    ports.origin.forget(job);
    stopWatchers(active.attempt);

    const items = result.kind === 'ended' ? this.#announceBegunItems(active, result) : [];
    const drafts = { job: this.#recordOf(active, result), items };

    const ended = result.kind === 'ended' ? result : null;
    const past = lostTryIn(this.#shared, active, result, drafts.job) ?? ended;
    if (past !== null && past.place.node !== this.#shared.self()) {
      const verdict = judgeExit(this.#shared, active, past);
      if (verdict.follows === 'again here')
        return void this.#holdChangesAndRunHere({
          active,
          result,
          past,
          draft: drafts.job,
          verdict,
        });
    }
    if (result.kind !== 'ended') return this.#closeWithoutChanges(active, result, drafts);

    const returns = this.#returnsIfRanInTree(result.ended, result.place);
    const onContainers = followContainers(this.#shared, active, result);
    if (returns !== null) this.#bringChangesBack(active, result, drafts, returns, onContainers);
    else if (onContainers !== null)
      void this.#closeAfterContainers(active, result, drafts, onContainers);
    else this.#closeWithoutChanges(active, result, drafts);
  }

  async #closeAfterContainers(
    active: ActiveJob,
    result: EndedResult,
    drafts: DraftRecords,
    onContainers: Promise<string[]>,
  ): Promise<void> {
    enterReturningStage(active, drafts.job, result.place.name);
    const job = withNotices(drafts.job, await onContainers);
    if (!this.#shared.isDaemonEnding())
      this.#closeWithoutChanges(active, result, { ...drafts, job });
  }

  /** Finishes the items of a group that have ended, while its last item keeps running. */
  async finishEarlierItems(group: ActiveJob, endedItems: readonly ItemEnd[]): Promise<void> {
    const { origin, isDaemonEnding } = this.#shared;
    const { job } = group;
    const status = origin.statusOf(job, nowMs());
    // The scheduler may be done with the group, or may have put it back in the queue.
    if (status === null || status.place === null) return;

    const wasReportedBefore = group.runningLastItem !== undefined;
    const isAnItemLeft = endedItems.length < (group.spec.group?.commands.length ?? 0);
    if (wasReportedBefore || !isAnItemLeft) return;

    group.runningLastItem = endedItems.length;
    group.client?.onEvent({ ...begunEvent(endedItems.length + 1, endedItems), is_slow: true });

    const { place, attempt } = status;
    const results = endedItems.map((item) => resultOfEarlierItem({ ...status, job, place }, item));
    const drafts = this.#itemRecords(group, results);
    const outcome = outcomeForChanges(endedItems);
    if (outcome === undefined) return closeItems(this.#shared, group, drafts, place);

    const returns = this.#returnsIfRanInTree({ job, attempt }, place);
    if (returns === null) return closeItems(this.#shared, group, drafts, place);

    const firstItem = itemIdOf(job, 0);
    const returned = await returns.bringBackSoFar({ job, attempt }, firstItem, outcome);
    // If their changes did not come, these items wait for the round at the end of the group.
    if (isDaemonEnding() || returned.missing !== null) return;

    const judged = withDoubtsOfJob(this.#shared, group, returned);
    const items = drafts.map((item) => this.#withChanges(group, item, judged));
    closeItems(this.#shared, group, items, place);
  }

  #returnsIfRanInTree(attempt: AttemptKey, place: AttemptPlace): Returns | null {
    const { returns } = this.#shared.projects;
    return returns.nodeOf(attempt) === place.node ? returns : null;
  }

  /**
   * Tells the client of a group how many items have started, if that is known.
   * @returns the records of those items
   */
  #announceBegunItems(active: ActiveJob, result: EndedResult): JobRecord[] {
    const begun = begunItems(active, result);
    if (begun === null) return [];

    const records = this.#itemRecords(active, itemResults(result, begun));
    active.client?.onEvent(begunEvent(begun.length, begun));
    return records;
  }

  #closeWithoutChanges(active: ActiveJob, result: JobResult, drafts: DraftRecords): void {
    const advice =
      result.kind === 'unknown' ? this.#adviceOnUnknownOutcome(active, result.place) : [];
    if (result.kind === 'ended') closeItems(this.#shared, active, drafts.items, result.place);
    closeJob(this.#shared, active, withRemedies(drafts.job, advice), result);
  }

  #adviceOnUnknownOutcome(
    { job, spec, endRequest }: ActiveJob,
    { node, name }: AttemptPlace,
  ): readonly string[] {
    const { projects, jobLinks } = this.#shared;
    const mayStillRun = runsInBackground(spec) && endRequest === null;
    const adviceOnChanges = projects.returns.noticesOnUnknownOutcome(job, node, mayStillRun);
    if (adviceOnChanges.length > 0) return adviceOnChanges;

    const isNodeInReach = jobLinks.executor(node) !== null;
    if (isNodeInReach) return [];
    return [
      `once ${name} is back, \`${cliCommand(`wait ${job}`)}\` says what that node knows of its end`,
    ];
  }

  #bringChangesBack(
    active: ActiveJob,
    result: EndedResult,
    drafts: DraftRecords,
    returns: Returns,
    onContainers: Promise<string[]> | null,
  ): void {
    enterReturningStage(active, drafts.job, result.place.name);
    const finalDrafts = withFinalVariableNotices(drafts, active.attempt?.sent ?? null);
    // A second try may follow, so the client's streams stay open, and a first try's stdout waits.
    active.streams?.abortExecutorStreams();

    const outcome =
      outcomeForChanges(this.#unrecordedItems(active, result)) ?? result.ended.outcome;
    const wasKilled = active.stopSignal === 'SIGINT' && wasEndedByForce(result.ended.outcome);
    const end = { ...result.ended, outcome, wasKilled, isNodeDown: endedByShutdown(drafts.job) };
    const stopsContainers = this.#shared.followed.of(active.job)?.verb === 'stop';
    // Containers that `cancel` stops write their last files before the round.
    const returning = stopsContainers
      ? Promise.resolve(onContainers).then(() => returns.bringBack(end))
      : returns.bringBack(end);

    const examined = returning.then(async (home) => {
      if (home.missing === null) await readRedirectedOutput(this.#shared, active);
      return withDoubtOfLocale(this.#shared, active, result, home);
    });
    void Promise.all([finalDrafts, examined, onContainers]).then(([final, withLocale, notices]) => {
      const returned = withDoubtsOfJob(this.#shared, active, withLocale);
      const draft = withNotices(final.job, notices ?? []);
      const verdict = judgeAfterLastRound(this.#shared, active, result, returned);
      if (verdict.follows !== 'again here')
        return this.#closeWithChanges(active, result, { ...final, job: draft }, returned);

      const replaced = { active, result, past: result, draft, verdict };
      return this.#runHereAgain(replaced, { returned, endedMs: Date.now() });
    });
  }

  /** Has the changes of a try that has failed or was lost held, before the second one begins. */
  async #holdChangesAndRunHere(replaced: Replaced): Promise<void> {
    const { active, result, past, draft } = replaced;
    const endedMs = Date.now();
    const key = { job: active.job, attempt: past.ended.attempt };
    const returns = this.#returnsIfRanInTree(key, past.place);
    enterReturningStage(active, draft, past.place.name, { isGivenUp: result.kind !== 'ended' });
    active.streams?.abortExecutorStreams();
    // The node may be back with the attempt's end at any time. Unless the attempt is noted by then,
    // that end would be taken for a repeated one, and its changes would not be held.
    if (result.kind === 'unknown')
      keepAttemptUnresolved(this.#shared, active, key.attempt, past.place, { getsSecondTry: true });

    const returned =
      result.kind === 'ended'
        ? await returns?.bringBack({ ...result.ended, isFailedTry: true })
        : returns?.abandon(key);
    await this.#runHereAgain(replaced, { returned: returned ?? null, endedMs, isFailedTry: true });
  }

  /**
   * Follows an attempt with a second try. If the job is cancelled before that, or its files can't
   * be set aside, the attempt's result stands. If this daemon is ending, the next daemon learns of
   * the attempt's end anew.
   */
  async #runHereAgain(replaced: Replaced, atHome: TryAtHome): Promise<void> {
    const { active, result, past, verdict } = replaced;
    for (const lesson of verdict.lessons) learn(this.#shared, active, lesson);
    const failedTry = await takeBackFirstTry(this.#shared, active, past, verdict, atHome);
    if (this.#shared.isDaemonEnding()) return;

    if (failedTry !== null && active.endRequest === null)
      return queueSecondTry(this.#shared, active, past, verdict, failedTry);
    const draft = withNotices(replaced.draft, verdict.notices);
    const record = atHome.returned === null ? draft : withChanges(draft, atHome.returned);
    closeJob(this.#shared, active, record, result);
  }

  #unrecordedItems(active: ActiveJob, result: EndedResult): ItemEnd[] {
    const begun = begunItems(active, result) ?? [];
    return begun.filter(
      (_, index) => !this.#shared.store.finished.has(itemIdOf(active.job, index)),
    );
  }

  /**
   * Closes a job whose changes have come or can't be fetched. If this daemon is ending, that is
   * left to the next one.
   */
  async #closeWithChanges(
    active: ActiveJob,
    result: EndedResult,
    drafts: DraftRecords,
    returned: ReturnResult,
  ): Promise<void> {
    const { projects, isDaemonEnding } = this.#shared;
    const outcomes = [result.ended.outcome, outcomeOfTry(active, result.ended)];
    const draft = withNotices(drafts.job, [
      ...this.#olderProgramsNotices(active, result, returned),
      ...(active.attempt?.watchers ?? []).flatMap((one) => one.noticesAtEnd?.(outcomes) ?? []),
    ]);

    const isRepeatedHere = await noteCountedFailure(this.#shared, active, result, returned);
    if (isDaemonEnding()) return;
    const verdict = judgeAfterLastRound(this.#shared, active, result, returned, {
      isRepeatedHere,
      isLast: true,
    });

    const items = drafts.items.map((item) => this.#withChanges(active, item, returned));
    closeItems(this.#shared, active, items, result.place);

    // If the node went down, the record's error says only that, and not where the changes are.
    const needsAdvice = returned.missing !== null && endedByShutdown(draft);
    const advice = needsAdvice
      ? projects.returns.noticesOnUnknownOutcome(active.job, result.place.node)
      : [];
    const failure = verdict.follows === 'fails' ? verdict : null;
    const record = withRemedies(this.#withChanges(active, draft, returned, failure), advice);
    closeJob(this.#shared, active, record, result, verdict);
  }

  /** Each session is told only once why a build stays on a node. `left_there` names it each time. */
  #withChanges(
    { job, spec }: ActiveJob,
    draft: JobRecord,
    returned: ReturnResult,
    failure?: Failure | null,
  ): JobRecord {
    const place = `${this.#shared.history.placeOf(spec.cwd).root} ${draft.executed_on_id}`;
    const session = { submitter: spec.submitter };
    const areKnown = (paths: readonly string[] = []): boolean =>
      this.#namedBuilds.takeDue(job, session, place, paths, nowMs()).length === 0;

    const repeats = (returned.noticeFacts ?? [])
      .filter(({ isRoutine, explainedPaths }) => isRoutine && areKnown(explainedPaths))
      .map(({ notice }) => notice);
    return withoutRepeats(withChanges(draft, returned, failure), repeats);
  }

  /** Most tests start no program, so a session is told only once for each build here. */
  #olderProgramsNotices(
    active: ActiveJob,
    { ended }: EndedResult,
    { olderPrograms }: ReturnResult,
  ): string[] {
    if (olderPrograms === undefined || !hasPassed(outcomeOfTry(active, ended))) return [];
    const { job, spec } = active;
    const build = `${this.#shared.history.placeOf(spec.cwd).root} ${olderPrograms.builtHereUs}`;
    return this.#singleNotices.takeDue(job, spec, build, [olderPrograms.notice], nowMs());
  }

  /** Tells each session once that commands stay here for want of a lockfile, an answer or an upgrade. */
  #adviceToLeave({ job, spec }: ActiveJob, result: JobResult, project: string): string[] {
    if (result.kind !== 'ended') return [];
    const session = { submitter: spec.submitter };
    const once = (scope: string, advice: string | undefined): string[] =>
      advice === undefined
        ? []
        : this.#singleNotices.takeDue(job, session, scope, [`ran here: ${advice}`], nowMs());

    const inAnyProject = '';
    const ofVariables =
      result.keptHereBy?.kind === 'secret variable' ? result.keptHereBy : undefined;
    return [
      ...once(project, result.lockAdvice),
      ...once(project, ofVariables?.text),
      ...once(inAnyProject, result.upgradeAdvice),
    ];
  }

  /** Results beyond the number of the group's commands are ignored. */
  #itemRecords(group: ActiveJob, results: readonly EndedResult[]): JobRecord[] {
    return results.slice(0, group.spec.group?.commands.length).map((result, index) => ({
      ...this.#recordOf(itemOf(group, index), result),
      group: group.job,
    }));
  }

  #recordOf(active: ActiveJob, result: JobResult): JobRecord {
    const { job, entry, spec, endRequest, streams, attempt } = active;
    const project = this.#shared.history.placeOf(spec.cwd).root;
    const projectAndNode = `${project} ${result.kind === 'ended' ? result.place.node : ''}`;

    return recordOf(result, {
      ...factsOfJob(this.#shared, entry, spec),
      job,
      environment: active.environment,
      noticesIfFailed: (attempt?.watchers ?? []).flatMap((one) => one.causesOfFailure?.() ?? []),
      notices: [
        ...noticesOf(active),
        ...this.#unsentFolders.takeDue(active, result),
        ...this.#adviceToLeave(active, result, project),
      ],
      noticesOnPackages: scheduledStageOf(active)?.tree?.onPackages,
      notShownRecently: (notices) =>
        this.#recurringNotices.takeDue(job, spec, projectAndNode, notices, nowMs()),
      cancelAsked: endRequest !== null,
      lostBecause: endRequest?.kind === 'cancelled' ? null : endRequest,
      received: streams?.received ?? null,
      unread: streams?.unread ?? [],
      finishedMs: Date.now(),
    });
  }
}

function enterReturningStage(
  active: ActiveJob,
  draft: JobRecord,
  nodeName: string,
  { isGivenUp = false } = {},
): void {
  const detail = `brings changes back from ${nodeName}`;
  active.stage = {
    at: 'returning',
    shownRecord: returningRecordOf(draft, detail),
    isNodeDown: endedByShutdown(draft),
    isGivenUp,
  };

  active.client?.onEvent({ kind: 'state', state: 'syncing', node: nodeName, detail });
  active.stepTimes?.enter('returning', nowMs());
}

/** Searches the project for the names of withheld variables, and rewrites the notices on them. */
async function withFinalVariableNotices(
  drafts: DraftRecords,
  sent: SentEnvironment | null,
): Promise<DraftRecords> {
  if (sent?.searchProject === undefined) return drafts;

  // A failed job gets the most notices, so the drafts have no others on variables than these.
  const provisional = sent.notices({ hasFailed: true });
  await sent.searchProject([drafts.job, ...drafts.items].some(hasFailed));

  const rewritten = (record: JobRecord): JobRecord =>
    withNotices(
      withoutNotices(record, provisional),
      sent.notices({ hasFailed: hasFailed(record) }),
    );
  return { job: rewritten(drafts.job), items: drafts.items.map(rewritten) };
}

const hasFailed = (record: JobRecord): boolean =>
  record.reason !== 'cancelled' && record.return_code !== 0;
