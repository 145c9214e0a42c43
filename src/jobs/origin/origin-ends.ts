// An executor keeps an attempt's result until the origin acknowledges it. So a job ends in this
// order: its changes come home, its record is written, and only then the end is acknowledged. If
// the outcome is unknown, the journal keeps the attempt as `loose` (unresolved), since its end may
// still come late. A `durable` job runs in the background. An `unwanted` attempt is ended once its
// node is back, and a `settled` one is no longer awaited. A `late` entry replaces the job's record,
// which is `untold` until a notice has reported it. `marks` learns which commands must stay here:
// from failures of those routed automatically (target `bash`), and from processes left running by
// those typed without meshwork (`keeps_leftovers`). A record's `again` is what is needed to repeat
// the job.
import {
  type AttemptKey,
  type JobId,
  messageOf,
  type NodeId,
  cliCommand,
  RecentMap,
} from '../../util/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { itemIdOf } from '../../protocol/groups.ts';
import type { AttemptPlace, JobResult, OriginEffect } from '../rules/scheduling/origin-job.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import type { JobSpec } from '../../protocol/job-spec.ts';
import type { ItemEnd } from '../../protocol/jobs.ts';
import { endedByShutdown, lateText } from '../rules/node-away-text.ts';
import { hasSucceeded, runObjectOf } from '../rules/run-object.ts';
import {
  type EndedResult,
  begunEvent,
  begunItems,
  itemOf,
  itemResults,
  outcomeForChanges,
  resultSoFar,
  withChanges,
} from './groups.ts';
import { lateRecordOf, outcomeText, recordOf, withNotice } from './records/job-records.ts';
import {
  noticesOf,
  placeEntryOf,
  type ActiveJob,
  type OriginParts,
  factsOfJob,
} from './active-job.ts';
import { RepeatedNotices, type ReturnResult } from '../../sync/index.ts';
import type { SentEnvironment } from './sent-environment.ts';
import { timeHereMs, type MeasuredRun } from '../rules/history/same-work.ts';
import { shownCommand } from '../executor/job-end.ts';
import type { JobStore } from './journal/job-store.ts';

/**
 * How many acknowledgements per node are kept for resending. A broken link loses fewer than this.
 */
const ACKS_MAX = 64;
const ACKED_NODES_MAX = 256;

/** The record of a job, and those of its items if it is a group. */
type JobRecords = readonly [JobRecord, ...JobRecord[]];

/**
 * Rewrites the notices about withheld variables, after searching the project for the names of those
 * variables.
 */
async function withVariablesNamed(
  [job, ...items]: JobRecords,
  passed: SentEnvironment | null,
): Promise<JobRecords> {
  if (passed?.searchProject === undefined) return [job, ...items];
  const hasFailed = ({ reason, return_code: code }: JobRecord): boolean =>
    reason !== 'cancelled' && code !== 0;
  await passed.searchProject([job, ...items].some(hasFailed));
  const anew = (record: JobRecord): JobRecord => {
    const notices = record.notices.filter((notice) => !/^variables (?:not )?sent/.test(notice));
    return passed.notices(hasFailed(record)).reduce(withNotice, { ...record, notices });
  };
  return [anew(job), ...items.map(anew)];
}

export class OriginEnds {
  readonly #options: OriginParts;
  /**
   * The last acknowledgements of each executor. Those lost with a link are repeated over the next
   * one.
   */
  readonly #acked = new RecentMap<NodeId, readonly AttemptKey[]>(ACKED_NODES_MAX);
  readonly #recurring = new RepeatedNotices();

  constructor(options: OriginParts) {
    this.#options = options;
  }

  /** Finishes a job. If it ran in a tree, its changes are first brought back from there. */
  finish(job: JobId, result: JobResult): void {
    const active = this.#options.jobs.get(job);
    // Work that fails because this daemon stops is not the job's end: the next daemon finds the job
    // in the journal.
    if (active === undefined || active.stage.at === 'returning' || this.#options.isReleased())
      return;
    this.#options.ports?.origin.forget(job);
    active.portAdvice?.late.stop();
    const returns = this.#options.projects?.returns;
    const ends =
      result.kind === 'ended' && active.spec.group !== undefined ? begunItems(result) : null;
    const items =
      ends === null || result.kind !== 'ended'
        ? []
        : this.#itemRecords(active, itemResults(result, ends, true));
    if (ends !== null) active.client?.onEvent(begunEvent(ends.length, ends));
    const record = this.#recordOf(active, result);
    if (
      result.kind !== 'ended' ||
      returns === undefined ||
      returns.nodeOf(result.ended) !== result.place.node
    ) {
      const lost = result.kind === 'unknown' ? this.#adviceOnLoss(active, result.place) : [];
      this.#closeItems(active, result, items);
      return this.#closeJob(active, lost.reduce(withNotice, record), result);
    }
    const { name } = result.place;
    const detail = `brings changes back from ${name}`;
    const open = {
      finished_ms: null,
      return_code: null,
      signal: null,
      reason: null,
      error: null,
    } as const;
    const isNodeDown = endedByShutdown(record);
    const passed = active.stage.at === 'scheduled' ? active.stage.passed : null;
    active.stage = {
      at: 'returning',
      reported: { ...record, ...open, state: 'syncing', detail },
      isNodeDown,
    };
    active.client?.onEvent({ kind: 'state', state: 'syncing', node: name, detail });
    active.steps?.enter('returning', nowMs());
    active.streams?.finish();
    const awaited = ends?.filter((_, at) => !this.#options.store.finished.has(itemIdOf(job, at)));
    const outcome = outcomeForChanges(awaited ?? []) ?? result.ended.outcome;
    const records = withVariablesNamed([record, ...items], passed);
    void this.#finishWithChanges(
      active,
      records,
      result,
      returns.bringBack({ ...result.ended, outcome, isNodeDown }),
    );
  }

  /** Finishes the items of a group that have ended, while its last item keeps running. */
  async onLastItemRuns(active: ActiveJob, ended: readonly ItemEnd[]): Promise<void> {
    const { origin, projects, isReleased } = this.#options;
    const result = resultSoFar(active.job, origin.view(active.job, nowMs()));
    if (
      result === null ||
      active.lastItem !== undefined ||
      ended.length >= (active.spec.group?.commands.length ?? 0)
    )
      return;
    active.lastItem = ended.length;
    active.client?.onEvent({ ...begunEvent(ended.length + 1, ended), is_slow: true });
    const items = this.#itemRecords(active, itemResults(result, ended, false));
    const outcome = outcomeForChanges(ended);
    const hasTree = projects?.returns.nodeOf(result.ended) === result.place.node;
    if (outcome === undefined || !hasTree) return this.#closeItems(active, result, items);
    const returned = await projects.returns.bringBackPart(
      result.ended,
      itemIdOf(active.job, 0),
      outcome,
    );
    // If their changes did not come, these items wait for the round at the end of the group.
    if (!isReleased() && returned.missing === null)
      this.#closeItems(active, result, items, returned);
  }

  #itemRecords(group: ActiveJob, results: readonly EndedResult[]): JobRecord[] {
    const known = results.slice(0, group.spec.group?.commands.length);
    return known.map((result, at) => ({
      ...this.#recordOf(itemOf(group, at), result),
      group: group.job,
    }));
  }

  #closeItems(
    group: ActiveJob,
    result: JobResult,
    items: readonly JobRecord[],
    returned?: ReturnResult,
  ): void {
    const { store } = this.#options;
    for (const [index, ended] of items.entries()) {
      const item = returned === undefined ? ended : withChanges(ended, returned);
      const known = store.finished.get(item.job);
      if (known === undefined) store.note({ e: 'finished', record: item });
      group.client?.onEvent({ kind: 'item', index, run: runObjectOf(known ?? item) });
      if (known === undefined) this.#onRecorded(item, itemOf(group, index), result);
    }
  }

  /** Advice on which command helps with a job of unknown outcome, if any does. */
  #adviceOnLoss({ job, spec }: ActiveJob, { node, name }: AttemptPlace): readonly string[] {
    const ofChanges = this.#options.projects?.returns.lost(job, node, spec.durable) ?? [];
    if (ofChanges.length > 0 || this.#options.jobLinks.executor(node) !== null) return ofChanges;
    return [
      `once ${name} is back, \`${cliCommand(`wait ${job}`)}\` says what that node knows of its end`,
    ];
  }

  /**
   * Closes the job once its changes have arrived or can't be fetched, unless another daemon takes
   * it over.
   */
  async #finishWithChanges(
    active: ActiveJob,
    records: Promise<JobRecords>,
    result: JobResult,
    returning: Promise<ReturnResult>,
  ): Promise<void> {
    const [[record, ...items], returned] = await Promise.all([records, returning]);
    if (
      active.spec.target.kind === 'bash' &&
      record.reason === 'exited' &&
      record.return_code !== 0
    )
      await this.#options.marks?.onFailedThere(active.spec, record.executed_on ?? '');
    if (this.#options.isReleased()) return;
    this.#closeItems(active, result, items, returned);
    // If the node went down, the record's error does not say where the changes are, so a notice is
    // added.
    const isLeft = returned.missing !== null && endedByShutdown(record) && result.kind === 'ended';
    const left = isLeft
      ? (this.#options.projects?.returns.lost(active.job, result.place.node) ?? [])
      : [];
    this.#closeJob(active, left.reduce(withNotice, withChanges(record, returned)), result);
  }

  #recordOf(active: ActiveJob, result: JobResult): JobRecord {
    const { job, entry, spec, stage, end, streams } = active;
    const root = this.#options.history?.projectOf(spec.cwd) ?? spec.cwd;
    const where = `${root} ${result.kind === 'ended' ? result.place.node : ''}`;
    const ofVariables = stage.at === 'scheduled' ? (stage.passed?.notices(true) ?? []) : [];
    const ofPorts = active.portAdvice?.taken.notices(shownCommand(spec.command)) ?? [];
    return recordOf(result, {
      ...factsOfJob(this.#options, entry, spec),
      job,
      environment: active.environment,
      notices: noticesOf(active),
      staysHere: stage.at === 'scheduled' ? stage.staysHere : null,
      onFailure: [...ofVariables, ...ofPorts],
      due: (recurring) => this.#recurring.dueFor(job, spec.command, where, recurring, nowMs()),
      cancelAsked: end !== null,
      lostBecause: end?.lostBecause ?? null,
      received: streams?.received ?? null,
      unread: streams?.unread ?? [],
      finishedMs: Date.now(),
    });
  }

  /** Writes the job's record, lets the executor forget the attempt, and answers the client. */
  #closeJob(active: ActiveJob, ended: JobRecord, result: JobResult): void {
    const { jobs, store, projects } = this.#options;
    const { job, spec, end, streams, client } = active;
    const news =
      client === null || result.kind !== 'ended' ? [] : takeLateResultNotices(ended.project, store);
    // Without a client, as after a restart, only the journal can tell that the input was empty.
    const hadInput =
      streams?.hasStdin === true ? streams.hasInput : spec.stdin && active.entry.stdin_bytes !== 0;
    const wasFed = hadInput && spec.terminal === null;
    const record = {
      ...[...this.#markNotices(spec, ended, result), ...news].reduce(withNotice, ended),
      trace: active.steps?.trace(nowMs()),
      ...(wasFed ? { again: undefined } : {}),
    };
    jobs.delete(job);
    if (result.kind === 'unknown') {
      const place = placeEntryOf(result.place);
      store.note({
        e: 'loose',
        job,
        attempt: record.attempt,
        place,
        unwanted: end !== null || !spec.durable,
      });
    }
    store.note({ e: 'finished', record });
    projects?.finished(job, result.kind === 'ended' ? result.place.node : null);
    if (result.kind === 'ended')
      this.ackAfterWrite(result.place.node, job, result.ended.attempt, spec.durable);
    streams?.finish();
    const hereMs = client === null ? null : timeHereOf(record, spec.cwd, store);
    const object = { ...runObjectOf(record), ...(hereMs === null ? {} : { here_ms: hereMs }) };
    // The stored record has a shortened refusal. The waiting client gets the whole one, with each
    // node's reasons.
    const isRefusal = result.kind === 'refused';
    client?.resolve(
      isRefusal ? { ...object, error: { code: result.code, message: result.message } } : object,
    );
    this.#onRecorded(record, active, result);
  }

  /**
   * Reports a command's end to `CommandMarks`. A failure on another node is reported in
   * `#finishWithChanges`.
   */
  #markNotices(spec: JobSpec, record: JobRecord, result: JobResult): string[] {
    const { marks, self } = this.#options;
    if (marks === undefined || result.kind !== 'ended') return [];
    const isHere = result.place.node === self();
    const hasPassed = record.return_code === 0;
    if (!isHere && spec.keeps_leftovers === true && result.ended.left_running > 0)
      return marks.onLeftRunning(spec, result.place.name);
    return isHere || hasPassed ? marks.onEnded(spec, isHere && hasPassed) : [];
  }

  #onRecorded(record: JobRecord, { spec, streams }: ActiveJob, result: JobResult): void {
    const loadFactor = result.kind === 'ended' ? result.place.loadFactor : undefined;
    const hadInput = streams?.hasInput === true;
    if (spec.group === undefined)
      this.#options.history?.onFinished(record, spec, hadInput, loadFactor);
    this.#options.answerWaits(record.job);
  }

  /**
   * Handles the end of an attempt that was given up. Its outcome counts only if the job's outcome
   * is unknown.
   */
  onLateEnd({ unresolved, ended }: Extract<OriginEffect, { kind: 'late' }>): void {
    const { job, attempt, place } = unresolved;
    const { jobs, store } = this.#options;
    const active = jobs.get(job);
    const record = store.finished.get(job);
    const notice = `attempt ${attempt} on ${place.name} ended after all (${outcomeText(ended.outcome)}); it does not count`;
    const held = this.#options.projects?.returns.hold(ended) ?? null;
    const isNews = ended.outcome.kind !== 'unknown' || held !== null;
    if (isNews && active !== undefined) active.notices = [...active.notices, notice];
    else if (isNews && record !== undefined) {
      const at = { finishedMs: Date.now(), cancelAsked: unresolved.unwanted };
      // The late outcome does not replace the result of a later attempt, nor a cancellation between
      // two attempts.
      const isSuperseded = record.attempts > attempt || record.reason !== 'unknown';
      const updated = isSuperseded
        ? withNotice(record, notice)
        : { ...lateRecordOf(record, place, ended, at), untold: true as const };
      store.note({ e: 'late', record: held === null ? updated : withNotice(updated, held) });
    }
    store.note({ e: 'settled', job, attempt });
    this.ackAfterWrite(place.node, job, attempt, true);
  }

  repeatAcks(node: NodeId): void {
    const acked = this.#acked.get(node) ?? [];
    this.#acked.delete(node);
    for (const { job, attempt } of acked) this.ack(node, job, attempt);
  }

  /**
   * Lets the executor forget the attempt. With `waitForDisk`, the journal must be on the disk
   * first.
   */
  ackAfterWrite(node: NodeId, job: JobId, attempt: number, waitForDisk: boolean): void {
    const ack = (): void => this.ack(node, job, attempt);
    // Deferred, so that the waiting client gets its answer first.
    if (!waitForDisk) return void setImmediate(ack);
    const { store, log } = this.#options;
    const warn = (error: unknown): void =>
      log.warn('an end is not acknowledged', { job, error: messageOf(error) });
    store.sync().then(ack, warn);
  }

  ack(node: NodeId, job: JobId, attempt: number): void {
    this.#acked.set(node, [...(this.#acked.get(node) ?? []), { job, attempt }].slice(-ACKS_MAX));
    const isSent = this.#options.jobLinks.executor(node)?.send({ t: 'job.ack', job, attempt });
    if (isSent !== true)
      this.#options.log.debug('not sent: no link', { to: node, message: 'job.ack' });
  }
}

const LATE_REPORTED_MAX = 3;

const workOf = (record: JobRecord): MeasuredRun => ({
  durationMs: record.duration_ms,
  outputBytes: record.stdout_bytes + record.stderr_bytes,
});

/**
 * How long the job's work takes here, by earlier runs in `cwd`; null if unknown, or if it ran here
 * or failed.
 */
function timeHereOf(record: JobRecord, cwd: string, { finished }: JobStore): number | null {
  const isHere = (one: JobRecord): boolean => one.executed_on_id === record.origin_id;
  if (isHere(record) || !hasSucceeded(record)) return null;
  const isSame = (one: JobRecord): boolean => one.command === record.command && one.cwd === cwd;
  const here = [...finished.values()].filter(
    (one) => isSame(one) && isHere(one) && hasSucceeded(one),
  );
  return timeHereMs(workOf(record), here.map(workOf));
}

/**
 * Notices about a project's results that came late and were never reported. Marks these results as
 * reported.
 */
function takeLateResultNotices(project: string | undefined, store: JobStore): string[] {
  const unreported = [...store.finished.values()].filter(
    (one) => one.untold === true && one.project === project,
  );
  return unreported.slice(0, LATE_REPORTED_MAX).map((record) => {
    store.note({ e: 'late', record: { ...record, untold: undefined } });
    return lateText(record);
  });
}
