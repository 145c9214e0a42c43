// Brings a job's changes home when it ends, and tells the user if that fails.
import type { Acceptance, Doubt, DoubtedJob } from '../../commands/rules/doubts.ts';
import {
  type AttemptKey,
  attemptName,
  cliCommand,
  type JobId,
  MeshError,
  type NodeId,
} from '../../util/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { pause } from '../../platform/pause.ts';
import { endedByItself, hasPassed, type JobEnded, type Outcome } from '../../protocol/jobs/jobs.ts';
import { type Changes, NO_CHANGES } from '../../protocol/sync/changes.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import { CHANGES_WAIT_MS } from '../../protocol/timings.ts';
import { namesOfPaths } from '../round/notices/report.ts';
import type { RoundFault, RoundOutcome } from '../thread/origin-interface.ts';
import {
  heldNotice,
  lateNotice,
  lostInSharedTreeNotice,
  lostNotice,
  notSentNotices,
  whyInterrupted,
} from './end-notices.ts';
import type { RoundQueue } from './round-queue.ts';
import { awaitsBusyBuild } from './round-records.ts';
import type { Demand } from './round-request.ts';
import { hadFinalRound, type TreeJob, type TreeJobs } from './tree-jobs.ts';

/** `meshwork apply` waits less for a node than the end of a job does, since it can be repeated. */
const APPLY_TIMEOUT_MS = 5000;
const RETRY_MS = 200;
/**
 * A round that lasted this long must have had answers from its node, so the timeout for that node
 * starts again.
 */
const LONG_ROUND_MS_MIN = 5000;
/** Long rounds may also fail without end, as when a crashed git has left its lock behind. */
const LONG_ROUNDS_MAX = 20;
/**
 * If an item of a batch succeeds within this time, its round waits for the rest of the time, so
 * that several items share one round.
 */
const LINGERS_MS = 1000;
/**
 * Replaces the fault of a cancelled round, which reports `away` although its node may be
 * reachable.
 */
const GIVEN_UP = { code: 'busy', message: 'the job was cancelled during the copy back' } as const;

export interface JobEnd extends Pick<JobEnded, 'job' | 'attempt' | 'outcome'> {
  /** The command was ended because a node was shut down. Its `outcome` says `cancelled` then. */
  readonly isNodeDown?: boolean;
  /** The job runs here again, so its changes are held, unless other jobs have made some of them. */
  readonly isFailedTry?: boolean;
  /** SIGTERM or SIGKILL has ended it after Ctrl-C. */
  readonly wasKilled?: boolean;
}

export interface ReturnResult {
  readonly changes: Changes;
  readonly notices: readonly string[];
  /**
   * Why changes could not be fetched although the command ended by itself. Null if all arrived, or if
   * a rule held them back: that is one of the `doubts`.
   */
  readonly missing: string | null;
  /** What has become of the missing changes. Absent if that is not known. */
  readonly fate?: { readonly kind: 'lost' } | { readonly kind: 'waiting'; readonly job: JobId };
  readonly doubts?: RoundOutcome['doubts'];
  /**
   * The facts about the job by which its `doubts` are judged. Absent if there are none to judge.
   */
  readonly doubted?: DoubtedJob;
  readonly hasChangedTracked?: RoundOutcome['hasChangedTracked'];
  readonly advice?: RoundOutcome['advice'];
  readonly noticeFacts?: RoundOutcome['noticeFacts'];
  readonly olderPrograms?: RoundOutcome['olderPrograms'];
}

/**
 * The real paths of a tree and of its project, if the node can't show the tree at the project's
 * path.
 */
interface OtherPath {
  readonly there: string;
  readonly here: string;
}

type MissingChanges = Required<Pick<ReturnResult, 'missing' | 'fate'>>;

const lostChanges = (nodeName: string, why: string): MissingChanges => ({
  missing: `what it changed on ${nodeName} is lost: ${why}`,
  fate: { kind: 'lost' },
});

/** Changes that `meshwork apply` can still bring. */
export const heldChanges = (job: JobId, nodeName: string, why: string): MissingChanges => ({
  missing: heldNotice(job, nodeName, why),
  fate: { kind: 'waiting', job },
});

export class JobEnds {
  readonly #rounds: RoundQueue;
  readonly #jobs: TreeJobs;
  /** The jobs whose changes somebody waits for. */
  readonly #awaitedJobs = new Map<JobId, AbortController>();
  /**
   * By attempt name, the rounds that shelve the changes of attempts which ended after they were
   * given up.
   */
  readonly #holdingRounds = new Map<string, Promise<unknown>>();

  constructor(rounds: RoundQueue, jobs: TreeJobs) {
    this.#rounds = rounds;
    this.#jobs = jobs;
  }

  nodeOf(key: AttemptKey): NodeId | null {
    return this.#jobs.get(key)?.terms.node ?? null;
  }

  otherPathOf(key: AttemptKey): OtherPath | null {
    const job = this.#jobs.get(key);
    if (job?.treePath === undefined) return null;
    return { there: job.treePath, here: job.terms.scan.project.root };
  }

  sharesTree(key: AttemptKey): boolean {
    const job = this.#jobs.get(key);
    return job !== null && this.#rounds.jobsIn(job.terms).length > 1;
  }

  isInPrivateTree(key: AttemptKey): boolean {
    return (this.#jobs.get(key)?.terms.tree ?? SHARED_TREE) !== SHARED_TREE;
  }

  notStarted(key: AttemptKey): void {
    this.#jobs.forget(key);
  }

  /**
   * Stops waiting for a job's changes; they stay on its node until `meshwork apply` or the next
   * command there.
   */
  giveUp(job: JobId): void {
    this.#awaitedJobs.get(job)?.abort();
  }

  /**
   * Brings home the changes of a job that has ended. Waits CHANGES_WAIT_MS for a lost node. Never
   * throws.
   */
  async bringBack(end: JobEnd): Promise<ReturnResult> {
    const { outcome, isNodeDown, isFailedTry, wasKilled, ...key } = end;
    const beforeEnd = this.#jobs.get(key);
    if (beforeEnd === null) return { changes: NO_CHANGES, notices: [], missing: null };
    if (hadFinalRound(beforeEnd.stage)) return resultSoFar(beforeEnd, outcome);

    this.#noteEnd(beforeEnd, outcome, isNodeDown);
    if (isFailedTry === true) this.#jobs.update(key, { isFailedTry });
    if (wasKilled === true)
      this.#jobs.update(key, { wasKilled, whyInterrupted: 'it was killed after Ctrl-C' });
    if (!beforeEnd.returns) return resultSoFar(beforeEnd, outcome);

    const round = await this.#roundUnlessGivenUp(
      key.job,
      demandAtEnd(beforeEnd, outcome),
      CHANGES_WAIT_MS,
    );
    const job = this.#jobs.get(key) ?? beforeEnd;
    const result = resultSoFar(job, outcome);

    this.#jobs.updateInMemory(key, { awaitsProducts: false, cutOffEnd: undefined });
    if (job.stage === 'done' && awaitsBusyBuild(job, round)) {
      // The job no longer counts as a build, so that its products, when they arrive at last, do not
      // replace what is built here from now on.
      this.#jobs.update(key, { purpose: undefined });
      const why = `another program is at work in ${namesOfPaths(round.busyBuilds ?? [])}`;
      const text = heldNotice(job.job, job.terms.nodeName, why);
      return withDoubt(result, { kind: 'busy build', text });
    }

    // Another round may have brought the changes since this one failed.
    if (round.fault === null || job.stage === 'returned') {
      if (round.missing === null) return result;
      return { ...result, ...heldChanges(job.job, job.terms.nodeName, round.missing) };
    }

    // Even an empty update writes the job's end to disk. The executor does not report that end
    // again after a restart.
    const isTreeGone = round.fault.code === 'gone';
    const cutOffEnd = round.fault.code === 'away' ? outcome : undefined;
    this.#jobs.update(key, isTreeGone ? { stage: 'returned' } : { cutOffEnd });
    return withFault(result, job, round.fault);
  }

  /** The end is noted only in memory: until it is acknowledged, the executor reports it again. */
  #noteEnd(job: TreeJob, outcome: Outcome, isNodeDown = false): void {
    const why = endedByItself(outcome) ? null : whyInterrupted(outcome, isNodeDown);
    const stageBeforeRound = why === null ? 'done' : 'interrupted';
    const stage = job.returns ? stageBeforeRound : 'returned';
    const awaitsProducts = job.purpose === 'build' && needsProducts(job, outcome);
    this.#jobs.updateInMemory(job, {
      stage,
      whyInterrupted: why,
      awaitsProducts,
      needsProducts: needsProducts(job, outcome),
      ...(job.cutOffEnd !== undefined && { wasGivenUp: true }),
    });
  }

  /** The jobs that have ended by themselves, and whose changes a lost link has left on the node. */
  cutOffAt(node: NodeId): JobEnd[] {
    return this.#jobs.all.flatMap(({ job, attempt, terms, stage, cutOffEnd: outcome }) =>
      terms.node === node && stage === 'done' && outcome !== undefined
        ? { job, attempt, outcome }
        : [],
    );
  }

  /**
   * Brings home the changes that a running job has made so far. Never throws.
   * @param filedUnder the id by which `undo` and `diff` find these changes
   */
  async bringBackSoFar(
    key: AttemptKey,
    filedUnder: JobId,
    outcome: Outcome,
  ): Promise<ReturnResult> {
    const running = this.#jobs.get(key);
    const standIn = { job: filedUnder, attempt: key.attempt };
    if (running !== null) this.#jobs.addInMemory({ ...running, job: filedUnder });

    const returned = await this.bringBack({ ...standIn, outcome });
    this.#jobs.forget(standIn);
    return returned;
  }

  /**
   * Called when the job's end is in the journal. Attempts with nothing left to bring are forgotten,
   * and those whose end never came count as lost.
   */
  finished(job: JobId): void {
    for (const attempt of this.#jobs.attemptsOf(job)) {
      if (attempt.stage === 'returned' || !attempt.returns) this.#jobs.forget(attempt);
      else if (attempt.stage === 'running') this.#jobs.update(attempt, { stage: 'lost' });
    }
  }

  /**
   * The notice for a job whose outcome is unknown, if it may have left changes in a tree of that
   * node. Nothing is changed.
   */
  noticesOnUnknownOutcome(job: JobId, node: NodeId, mayStillRun = false): readonly string[] {
    const attempt = this.#jobs
      .attemptsOf(job)
      .findLast(({ terms, returns }) => terms.node === node && returns);
    if (attempt === undefined) return [];

    const { nodeName } = attempt.terms;
    if (!mayStillRun && this.sharesTree(attempt)) return [lostInSharedTreeNotice(job, nodeName)];
    return [lostNotice(job, nodeName, mayStillRun)];
  }

  /**
   * Notes that a lost attempt is replaced by a second try, so that later rounds hold all that it has
   * changed.
   * @returns what has come home of it so far; null if it has no tree
   */
  abandon(key: AttemptKey): ReturnResult | null {
    this.#jobs.update(key, { stage: 'lost', isFailedTry: true });
    const job = this.#jobs.get(key);
    return job === null ? null : { changes: job.changes, notices: [], missing: null };
  }

  /** Notes that a job was cancelled while that node was out of reach. */
  noteAbandoned(job: JobId, node: NodeId): void {
    for (const attempt of this.#jobs.attemptsOf(job))
      if (attempt.terms.node === node) this.#jobs.update(attempt, { isAbandoned: true });
  }

  /**
   * Makes rounds treat a lost attempt as running, until its end is reported or `finished` is
   * called. Otherwise a round that comes before that report would hold its changes, as if it had
   * been cut off.
   */
  expectEnd(key: AttemptKey): void {
    if (this.#jobs.get(key)?.stage !== 'lost') return;
    this.#jobs.updateInMemory(key, { stage: 'running', wasGivenUp: true });
  }

  /**
   * Shelves the changes of an attempt that ended after it was given up.
   * @returns a notice; null if the attempt had no tree, has had its final round, or was abandoned
   */
  holdLateChanges(key: Omit<JobEnd, 'outcome'>): string | null {
    const job = this.#jobs.get(key);
    if (job === null || hadFinalRound(job.stage)) return null;

    const why = 'its end came late';
    this.#jobs.update(key, { stage: 'interrupted', whyInterrupted: why, isAbandoned: true });
    // The node has just come back, and its first link is often replaced by another.
    const neverAborted = new AbortController().signal;
    const round = this.#retryRound(
      { terms: job.terms, why: 'end' },
      APPLY_TIMEOUT_MS,
      neverAborted,
    );
    this.#holdingRounds.set(
      attemptName(key),
      round.finally(() => this.#holdingRounds.delete(attemptName(key))),
    );

    if (job.isFailedTry === true) return null;

    const name = job.terms.nodeName;
    if (!job.isLive) return lateNotice(job.job, name);
    // A live job, such as a dev server, has all changes brought home, but its result does not wait
    // for that round.
    return `what it changed last on ${name} may not be here yet, since its end came late: \`${cliCommand(`apply ${job.job}`)}\` brings the rest`;
  }

  /**
   * Waits for the round of `holdLateChanges`. That may hold nothing, as when the changes are mixed
   * with those of other jobs. Never throws.
   * @returns what has become of the changes; null if no round has settled them
   */
  async resultOfHolding({ outcome, ...key }: JobEnd): Promise<ReturnResult | null> {
    await this.#holdingRounds.get(attemptName(key));
    const job = this.#jobs.get(key);
    if (job === null || !hadFinalRound(job.stage)) return null;
    return resultSoFar(job, outcome);
  }

  /**
   * Runs any round that a finished job needs before `apply` or `diff`.
   * @throws MeshError `job_unreachable`, `io`
   */
  async catchUp(job: JobId): Promise<ReturnResult | null> {
    const unreturned = this.#jobs.attemptsOf(job).findLast(({ stage }) => stage !== 'returned');
    if (unreturned === undefined) return null;

    const { nodeName } = unreturned.terms;
    const round = await this.#roundUnlessGivenUp(
      job,
      { terms: unreturned.terms, why: 'end' },
      APPLY_TIMEOUT_MS,
    );
    const { fault, notices, missing, running } = round;
    if (fault?.code === 'gone' || this.#jobs.get(unreturned)?.stage === 'returned')
      this.#jobs.forget(unreturned);

    const runningNotices = running.includes(job) ? [`job ${job} still runs on ${nodeName}`] : [];
    if (fault === null && missing === null)
      return { ...round, notices: [...notices, ...runningNotices] };

    if (fault?.code !== 'away')
      throw new MeshError(
        'io',
        `what job ${job} changed on ${nodeName} is not here: ${missing ?? fault?.message}`,
      );
    const away = `what job ${job} changed is on ${nodeName}, which is unreachable; nothing was changed`;
    throw new MeshError('job_unreachable', away);
  }

  /** The notice that a job which ended by itself still has changes on its node; else null. */
  pendingNotice(job: JobId): string | null {
    const unreturned = this.#jobs
      .attemptsOf(job)
      .findLast(({ stage }) => stage === 'done' || stage === 'partly returned');
    if (unreturned === undefined) return null;
    return `some of what it changed is still on ${unreturned.terms.nodeName}, and is not shown: \`${cliCommand(`apply ${job}`)}\` brings it`;
  }

  /**
   * Forgets jobs whose trees have expired by now, and frees the trees of second copies that were
   * stopped.
   */
  sweep(beforeMs: number): void {
    for (const job of this.#jobs.all)
      if (job.sinceMs < beforeMs && job.stage !== 'running') this.#jobs.forget(job);

    // If the round after a stopped copy failed, no other code asks for one, and its node would keep
    // the tree for ever.
    for (const { job, stage, terms } of this.#jobs.all)
      if (stage === 'interrupted' && terms.isSecondCopy && !this.#awaitedJobs.has(job))
        void this.#rounds.run({ terms, why: 'discard' });
  }

  async #roundUnlessGivenUp(job: JobId, demand: Demand, timeoutMs: number): Promise<RoundOutcome> {
    const control = new AbortController();
    this.#awaitedJobs.set(job, control);
    const isUnfinished = (outcome: RoundOutcome): boolean =>
      this.#jobs.attemptsOf(job).some((attempt) => awaitsBusyBuild(attempt, outcome));
    try {
      return await this.#retryRound(demand, timeoutMs, control.signal, isUnfinished);
    } finally {
      this.#awaitedJobs.delete(job);
    }
  }

  /**
   * Repeats a round while its node is unreachable, git holds a lock, or it is unfinished. Stops
   * `timeoutMs` after the first failure, or after the last round that lasted long.
   */
  async #retryRound(
    demand: Demand,
    timeoutMs: number,
    signal: AbortSignal,
    isUnfinished: (outcome: RoundOutcome) => boolean = () => false,
  ): Promise<RoundOutcome> {
    let stalledSinceMs: number | null = null;
    let longRounds = 0;
    while (true) {
      const beganMs = nowMs();
      const outcome = await this.#rounds.run({ ...demand, signal });
      const isTransient = outcome.fault?.code === 'away' || outcome.fault?.code === 'locked';
      if (!isTransient && !isUnfinished(outcome)) return outcome;
      if (signal.aborted) return { ...outcome, fault: GIVEN_UP };

      const hasLastedLong = nowMs() - beganMs > LONG_ROUND_MS_MIN;
      if (hasLastedLong) longRounds += 1;
      if (hasLastedLong || stalledSinceMs === null) stalledSinceMs = nowMs();

      if (nowMs() - stalledSinceMs > timeoutMs || longRounds >= LONG_ROUNDS_MAX) return outcome;
      await pause(RETRY_MS, signal);
    }
  }
}

function demandAtEnd({ terms, sinceMs }: TreeJob, outcome: Outcome): Demand {
  // A batch gives a slow job a second copy, and stops that if the first one ends sooner.
  const isStoppedCopy = terms.isSecondCopy && !endedByItself(outcome);
  // A failure is reported at once, since it may halt its batch.
  const mayLinger = terms.batch !== undefined && hasPassed(outcome);
  const lingersUntilMs = sinceMs + LINGERS_MS;
  return {
    terms,
    why: isStoppedCopy ? 'discard' : 'end',
    lingersMs: mayLinger ? Math.min(LINGERS_MS, lingersUntilMs - Date.now()) : 0,
  };
}

const resultSoFar = (job: TreeJob, outcome: Outcome): ReturnResult => ({
  changes: job.changes,
  notices: [...notSentNotices(job, outcome), ...job.notices],
  noticeFacts: job.noticeFacts,
  olderPrograms: job.olderPrograms,
  missing: null,
  doubts: job.doubts,
  hasChangedTracked: job.hasChangedTracked,
  doubted: { isCheck: job.purpose === 'check', isLive: job.isLive, accepts: acceptancesOf(job) },
});

function acceptancesOf({ namesOs, asked, terms }: TreeJob): Acceptance[] {
  const given: Acceptance[] = [];
  if (namesOs === true) given.push('--os');
  if (asked.length > 0) given.push('--out');
  if (terms.budget === null) given.push('--clean');
  return given;
}

const withDoubt = (result: ReturnResult, doubt: Doubt): ReturnResult => ({
  ...result,
  doubts: [...(result.doubts ?? []), doubt],
});

/**
 * Whether the job has only succeeded once its products are copied back. A check, a live job such as
 * a shell, and a failed job keep their exit code without them.
 */
const needsProducts = ({ purpose, isLive, isCompared }: TreeJob, outcome: Outcome): boolean =>
  hasPassed(outcome) && purpose !== 'check' && !isLive && isCompared !== true;

/** Says in a result where the job's changes are, after the round for them has failed. */
function withFault(
  result: ReturnResult,
  { job, terms: { nodeName }, awaitsProducts }: TreeJob,
  fault: RoundFault,
): ReturnResult {
  const { code, message, remedyFor } = fault;
  if (code === 'gone') return { ...result, ...lostChanges(nodeName, message) };

  if (code === 'away') {
    const remedy = `once ${nodeName} is back, \`${cliCommand(`apply ${job}`)}\` applies it`;
    const missing = `what it changed is still on ${nodeName}, which went out of reach; ${remedy}`;
    return { ...result, missing, fate: { kind: 'waiting', job } };
  }

  if (fault === GIVEN_UP) {
    const remedy = `\`${cliCommand(`apply ${job}`)}\` or the next command there brings it`;
    const missing = `what it changed is still on ${nodeName}, since ${message}: ${remedy}`;
    return { ...result, missing, fate: { kind: 'waiting', job } };
  }

  if (code === 'paused' && awaitsProducts === true)
    return { ...result, ...heldChanges(job, nodeName, message) };
  if (code === 'paused') {
    const notice = `what it changed stays on ${nodeName} for now, since ${message}`;
    const noticeFacts = [...(result.noticeFacts ?? []), { notice, remedyFor }];
    const told = { ...result, notices: [...result.notices, notice], noticeFacts };
    // In other pauses, as for a rebase on that node, nobody knows whether the job changed anything.
    return remedyFor === job ? withDoubt(told, { kind: 'waiting change', text: notice }) : told;
  }

  const why = `it could not be brought here (${message})`;
  return { ...result, ...heldChanges(job, nodeName, why) };
}
