// Brings a job's changes home when it ends, and tells the user if that fails. The job's `stage` is
// `running`, then `done`, `cut` (cancelled or timed out) or `lost`; after a full round it is
// `home`, or `owed` while changes are still there. Its `terms` name the tree and its node. A
// "second copy" is a batch's duplicate of a slow job. A round fails with `away` (node unreachable),
// `gone` (tree removed), `locked` (git is busy) or `paused` (rounds are paused).
import {
  type AttemptKey,
  type JobId,
  MeshError,
  namesOf,
  type NodeId,
  cliCommand,
} from '../../util/index.ts';
import { CHANGES_WAIT_MS } from '../../protocol/timings.ts';
import { pause } from '../../platform/pause.ts';
import { otherPlaceText, type RoundOutcome } from '../thread/origin-interface.ts';
import { type Changes, NO_CHANGES } from '../../protocol/sync/changes.ts';
import { type JobEnded, endedByItself, type Outcome } from '../../protocol/jobs.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { sendCommand, skipCommand } from './named-paths.ts';
import { fromOwnFolder } from './project-parts.ts';
import type { RoundQueue, Demand } from './round-queue.ts';
import type { TreeJob, TreeJobs } from './tree-jobs.ts';

/** `meshwork apply` waits less for a node than the end of a job does, since it can be repeated. */
export const APPLY_TIMEOUT_MS = 5000;
export const RETRY_MS = 200;
/**
 * A round that lasted this long must have had answers from its node, so the timeout for that node
 * starts again.
 */
const ACTIVE_ROUND_MS_MIN = 5000;
/**
 * An item of a batch that succeeds sooner than this after its start waits, so that several items
 * share one round.
 */
const LINGERS_MS = 1000;
const WITHHELD_NAMES_MAX = 4;
/**
 * Replaces the fault of a cancelled round. Such a round reports `away`, although its node may be
 * reachable.
 */
const GIVEN_UP = { code: 'busy', message: 'the job was cancelled on its way home' } as const;

/**
 * `changes` is set only by executors of protocols 1 and 2, which got the job's files as a manifest.
 */
export interface JobEnd
  extends Pick<JobEnded, 'job' | 'attempt' | 'outcome'>, Partial<Pick<JobEnded, 'changes'>> {
  /** The command was ended because a node was shut down. Its `outcome` says `cancelled` then. */
  readonly isNodeDown?: boolean;
}

export interface ReturnResult {
  readonly changes: Changes;
  readonly notices: readonly string[];
  /**
   * Why changes are missing although the command ended by itself. Null if all arrived, or if a rule
   * held them back.
   */
  readonly missing: string | null;
  readonly advice?: RoundOutcome['advice'];
}

export class JobEnds {
  readonly #rounds: RoundQueue;
  readonly #jobs: TreeJobs;
  readonly #waiting = new Map<JobId, AbortController>();

  constructor(rounds: RoundQueue, jobs: TreeJobs) {
    this.#rounds = rounds;
    this.#jobs = jobs;
  }

  nodeOf(key: AttemptKey): NodeId | null {
    return this.#jobs.get(key)?.terms.node ?? null;
  }

  notStarted(key: AttemptKey): void {
    this.#jobs.forget(key);
  }

  /**
   * Stops waiting for a job's changes; they stay on its node until `meshwork apply` or the next
   * command there.
   */
  giveUp(job: JobId): void {
    this.#waiting.get(job)?.abort();
  }

  /**
   * Brings home the changes of a job that has ended. Waits CHANGES_WAIT_MS for a lost node. Never
   * throws.
   */
  async bringBack({ outcome, isNodeDown, ...key }: JobEnd): Promise<ReturnResult> {
    const begun = this.#jobs.get(key);
    if (begun === null) return { changes: NO_CHANGES, notices: [], missing: null };
    const { terms, returns } = begun;
    const isWhole = endedByItself(outcome);
    const isOver = begun.stage === 'returned' || begun.stage === 'partly returned';
    const stage = !returns ? 'returned' : isWhole ? 'done' : 'interrupted';
    if (!isOver)
      this.#jobs.update(
        key,
        { stage, whyInterrupted: isWhole ? null : whyInterrupted(outcome, isNodeDown) },
        false,
      );
    const why = terms.isSecondCopy && !isWhole ? 'discard' : 'end';
    // A failure is reported at once, since it may halt its batch.
    const mayLinger = terms.batch !== undefined && outcome.kind === 'exited' && outcome.code === 0;
    const lingersMs = mayLinger ? Math.min(LINGERS_MS, begun.sinceMs + LINGERS_MS - Date.now()) : 0;
    const round =
      returns && !isOver
        ? await this.#roundFor(key.job, { terms, why, lingersMs }, CHANGES_WAIT_MS)
        : null;
    const job = this.#jobs.get(key) ?? begun;
    const known = {
      changes: job.changes,
      notices: [...notSentNotices(job, outcome), ...job.notices],
      missing: null,
    };
    const { nodeName } = terms;
    const held = (because: string): ReturnResult => ({
      ...known,
      missing: heldNotice(job.job, nodeName, because),
    });
    if (round === null) return known;
    // Another round may have brought the changes since this one failed.
    if (round.fault === null || job.stage === 'returned')
      return round.missing === null ? known : held(round.missing);
    const { code, message } = round.fault;
    // Write the job's end to disk now, since the executor does not report it again after a restart.
    this.#jobs.update(key, code === 'gone' ? { stage: 'returned' } : {});
    if (code === 'gone')
      return { ...known, missing: `what it changed on ${nodeName} is lost: ${message}` };
    const then = `once ${nodeName} is back, \`${cliCommand(`apply ${job.job}`)}\` applies it`;
    const away = `what it changed is still on ${nodeName}, which is unreachable; ${then}`;
    if (code === 'away') return { ...known, missing: away };
    if (code !== 'paused') return held(`it could not be brought here (${message})`);
    return {
      ...known,
      notices: [...known.notices, `what it changed stays on ${nodeName} for now, since ${message}`],
    };
  }

  /**
   * Brings home the changes that a running job has made so far, and files them under the id `part`.
   * Never throws.
   */
  async bringBackPart(key: AttemptKey, part: JobId, outcome: Outcome): Promise<ReturnResult> {
    const whole = this.#jobs.get(key);
    if (whole !== null) this.#jobs.addInMemory({ ...whole, job: part });
    const returned = await this.bringBack({ job: part, attempt: key.attempt, outcome });
    this.#jobs.forget({ job: part, attempt: key.attempt });
    return returned;
  }

  /** Called when the job's end is in the journal. */
  finished(job: JobId): void {
    for (const one of this.#jobs.attemptsOf(job)) {
      if (one.stage === 'returned' || !one.returns) this.#jobs.forget(one);
      else if (one.stage === 'running') this.#jobs.update(one, { stage: 'lost' });
    }
  }

  /**
   * Called when a job's outcome is unknown.
   * @returns a notice for the user, if the job ran in a tree of that node
   */
  lost(job: JobId, node: NodeId, mayGoOn = false): readonly string[] {
    const known = this.#jobs
      .attemptsOf(job)
      .findLast((one) => one.terms.node === node && one.returns);
    return known === undefined ? [] : [lostNotice(job, known.terms.nodeName, mayGoOn)];
  }

  /**
   * Shelves the changes of an attempt that ended after it was given up.
   * @returns a notice; null if it had no tree
   */
  hold(key: Omit<JobEnd, 'outcome'>): string | null {
    const job = this.#jobs.get(key);
    if (job === null || job.stage === 'returned' || job.stage === 'partly returned') return null;
    this.#jobs.update(key, { stage: 'interrupted', whyInterrupted: 'its end came late' });
    // The node has just come back, and its first link is often replaced by another.
    void this.#retryRound(
      { terms: job.terms, why: 'end' },
      APPLY_TIMEOUT_MS,
      new AbortController().signal,
    );
    const name = job.terms.nodeName;
    if (!job.isLive) return lateNotice(job.job, name);
    // A live job, such as a dev server, has all changes brought home, but its result does not wait
    // for that round.
    return `what it changed last on ${name} may not be here yet, since its end came late: \`${cliCommand(`apply ${job.job}`)}\` brings the rest`;
  }

  /**
   * Runs any round that a finished job needs before `apply` or `diff`.
   * @throws MeshError `job_unreachable`, `io`
   */
  async catchUp(job: JobId): Promise<ReturnResult | null> {
    const due = this.#jobs.attemptsOf(job).findLast(({ stage }) => stage !== 'returned');
    if (due === undefined) return null;
    const { nodeName } = due.terms;
    const round = await this.#roundFor(job, { terms: due.terms, why: 'end' }, APPLY_TIMEOUT_MS);
    const { fault, notices, missing, running } = round;
    if (fault?.code === 'gone' || this.#jobs.get(due)?.stage === 'returned') this.#jobs.forget(due);
    const still = running.includes(job) ? [`job ${job} still runs on ${nodeName}`] : [];
    if (fault === null && missing === null) return { ...round, notices: [...notices, ...still] };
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
    const due = this.#jobs
      .attemptsOf(job)
      .findLast(({ stage }) => stage === 'done' || stage === 'partly returned');
    if (due === undefined) return null;
    return `some of what it changed is still on ${due.terms.nodeName}, and is not shown: \`${cliCommand(`apply ${job}`)}\` brings it`;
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
      if (stage === 'interrupted' && terms.isSecondCopy && !this.#waiting.has(job))
        void this.#rounds.run({ terms, why: 'discard' });
  }

  /** Runs a round that `giveUp` can end. */
  async #roundFor(job: JobId, demand: Demand, timeoutMs: number): Promise<RoundOutcome> {
    const control = new AbortController();
    this.#waiting.set(job, control);
    try {
      return await this.#retryRound(demand, timeoutMs, control.signal);
    } finally {
      this.#waiting.delete(job);
    }
  }

  /**
   * Repeats a round while its node is unreachable or git holds a lock. Stops after `timeoutMs`
   * without progress.
   */
  async #retryRound(demand: Demand, timeoutMs: number, signal: AbortSignal): Promise<RoundOutcome> {
    for (let awaySinceMs: number | null = null; ; await pause(RETRY_MS, signal)) {
      const beganMs = nowMs();
      const outcome = await this.#rounds.run({ ...demand, signal });
      if (awaySinceMs === null || nowMs() - beganMs > ACTIVE_ROUND_MS_MIN) awaySinceMs = nowMs();
      const isTransient = outcome.fault?.code === 'away' || outcome.fault?.code === 'locked';
      if (isTransient && signal.aborted) return { ...outcome, fault: GIVEN_UP };
      if (!isTransient || nowMs() - awaySinceMs > timeoutMs) return outcome;
    }
  }
}

/**
 * Why the changes of a command that did not end by itself are held. The text completes "… is held,
 * since".
 */
export function whyInterrupted({ kind }: Outcome, isNodeDown = false): string {
  if (isNodeDown) return 'a node went down before it was done';
  return kind === 'timeout'
    ? 'it timed out'
    : kind === 'cancelled'
      ? 'it was cancelled'
      : 'how it ended is not known';
}

export function lostNotice(job: JobId, name: string, mayGoOn = false): string {
  const when = `${name} is back${mayGoOn ? ' and the command has ended' : ''}`;
  return `what it may have changed on ${name} stays there; once ${when}, \`${cliCommand(`apply ${job}`)}\` applies it`;
}

export function lateNotice(job: JobId, name: string): string {
  const then = `\`${cliCommand(`diff ${job}`)}\` shows it, and \`${cliCommand(`apply ${job}`)}\` applies it here`;
  return `what it may have changed on ${name} is held, since its end came late: ${then}`;
}

export function heldNotice(job: JobId, name: string, why: string): string {
  return `what it changed on ${name} is held, since ${why}: \`${cliCommand(`apply ${job}`)}\` applies it here`;
}

/**
 * Notices that name the secrets which the command did not get, with the remedy, and the builds it
 * may have missed.
 */
export function notSentNotices(
  job: Pick<TreeJob, 'withheld' | 'boundHere' | 'namesBuild' | 'terms' | 'changes'>,
  outcome: Outcome,
): string[] {
  const { withheld, boundHere, namesBuild, terms, changes } = job;
  const hasFailed = outcome.kind !== 'exited' || outcome.code !== 0;
  const names = withheld.map((path) => fromOwnFolder(terms.scan.project, path));
  const shown = names.slice(0, WITHHELD_NAMES_MAX);
  const [verb, pronoun] = names.length === 1 ? ['was', 'it'] : ['were', 'them'];
  const secrets = `${namesOf(shown, names.length)} ${verb} not sent: \`${sendCommand(shown)}\` sends ${pronoun}, \`${skipCommand(shown)}\` ends this notice`;
  const mayBeOld = namesBuild && changes.left_there.length === 0;
  const builds = `${namesOf(boundHere, boundHere.length, WITHHELD_NAMES_MAX)} did not go along, since ${terms.nodeName} ${otherPlaceText(terms)}: it needs a build of its own`;
  return [
    ...(names.length === 0 ? [] : [hasFailed ? `the command failed, and ${secrets}` : secrets]),
    ...(boundHere.length > 0 && (hasFailed || mayBeOld) && outcome.kind === 'exited'
      ? [builds]
      : []),
  ];
}
