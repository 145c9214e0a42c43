import { unreachable } from '../../util/assert.ts';
import { messageOf } from '../../util/errors.ts';
import { itemIdOf } from '../../protocol/groups.ts';
import type { AttemptKey, JobId, NodeId } from '../../util/ids.ts';
import { ownCommand } from '../../util/meshwork-command.ts';
import { RecentMap } from '../../util/recent-map.ts';
import type { AttemptPlace, JobResult, OriginEffect, OriginInput } from '../rules/scheduling/origin-job.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import { executionOf, type JobContext } from '../../protocol/job-spec.ts';
import { type ItemEnd, type JobMessage, type JobMessageOf } from '../../protocol/jobs.ts';
import { STREAM_WINDOW_BYTES } from '../../protocol/stream-mux.ts';
import { awayText, backText, endedByDown } from '../rules/node-away-text.ts';
import { runObjectOf } from '../rules/run-object.ts';
import { takeLateNews, timeHereOf } from './local-time-estimate.ts';
import {
  begunEvent,
  begunItems,
  type EndedResult,
  itemOf,
  itemResults,
  outcomeForChanges,
  resultSoFar,
  withReturned,
} from './groups.ts';
import { lateRecordOf, otherFolderNotices, outcomeText, recordOf, withNotice } from './job-records.ts';
import {
  markToEnd,
  JOURNAL_DAMAGED,
  noticesOf,
  placeEntryOf,
  sentOf,
  type ActiveJob,
  type OriginServiceOptions,
  type Sent,
} from './active-job.ts';
import { OriginStreams, type ClientStreams, type PassedOn } from './origin-streams.ts';
import type { Returned } from '../../sync/origin/job-ends.ts';
import { RepeatedNotices } from '../../sync/origin/repeated-notices.ts';
import { fittedReserve } from './fitted-reserve.ts';
import { oddNamesLost } from './sent-environment.ts';
import { isAboutWayBack, knowsContext, withoutContext } from '../../commands/environment/job-context.ts';
import { nowMs } from '../../platform/machine-loop.ts';

/** How many acknowledgements per node are repeated. Fewer than this can be lost with one link. */
const ACKS_MAX = 64;
const ACKED_NODES_MAX = 256;

type EffectOf<K extends OriginEffect['kind']> = Extract<OriginEffect, { kind: K }>;

export interface OriginEffectsOptions extends OriginServiceOptions {
  readonly jobs: Map<JobId, ActiveJob>;
  readonly post: (input: OriginInput) => void;
  /** Another daemon takes the jobs over: everything that is not in the book by then is left to that daemon. */
  readonly isReleased: () => boolean;
  readonly onRecorded: (record: JobRecord, active: ActiveJob) => void;
  /** An attempt that had been given up has ended after all, or its node is lost again. */
  readonly onLooseSettled: (job: JobId) => void;
}

/** Carries out the effects of the origin's scheduler: first the journal, then messages, streams and answers. */
export class OriginEffects {
  readonly #options: OriginEffectsOptions;
  /** The last acknowledgements of each executor. Those lost with a link are repeated over the next one. */
  readonly #acked = new RecentMap<NodeId, readonly AttemptKey[]>(ACKED_NODES_MAX);
  readonly #standing = new RepeatedNotices();

  constructor(options: OriginEffectsOptions) {
    this.#options = options;
  }

  carryOut(effect: OriginEffect): void {
    switch (effect.kind) {
      case 'send':
        return void this.send(effect.to, effect.message);
      case 'sync': {
        const { job, attempt, place } = effect;
        const active = this.#options.jobs.get(job);
        if (active === undefined) return;
        // Without the variables that name a path in the project: the executor has no folder for it yet.
        const env = this.#options.environments?.to(place.node, active)?.everywhere ?? active.spec.env;
        this.#options.projects?.sync.begin(job, attempt, place, { ...active.spec, env }, active.environment ?? {});
        return;
      }
      case 'sync_abort':
        return this.#options.projects?.sync.abort(effect);
      case 'start':
        return this.#start(effect);
      case 'attach':
        return this.#attach(effect);
      case 'detached': {
        const active = this.#options.jobs.get(effect.job);
        if (active?.stage.at !== 'scheduled') return;
        active.stage.sent = null;
        active.streams?.detach();
        return;
      }
      case 'requeued': {
        const { job, attempt } = effect;
        this.#options.store.note({ e: 'requeued', job, attempt });
        this.#options.projects?.returns.notStarted({ job, attempt });
        this.#dropAttempt(job);
        const active = this.#options.jobs.get(job);
        // This attempt did not start, but the damaged journal may lack a later one that did.
        if (active !== undefined && this.#options.store.isUncertain(job)) this.#endAsLost(active, JOURNAL_DAMAGED);
        return;
      }
      case 'rerun':
        return this.#rerun(effect);
      case 'late':
        this.#onLateEnd(effect);
        return this.#options.onLooseSettled(effect.loose.job);
      case 'given_up':
        this.#options.store.note({ e: 'settled', job: effect.loose.job, attempt: effect.loose.attempt });
        return this.#options.onLooseSettled(effect.loose.job);
      case 'lost_again':
        return this.#options.onLooseSettled(effect.loose.job);
      case 'state':
        return this.#tellClient(effect);
      case 'probe':
        return this.#options.probe?.(effect.node);
      case 'reach':
        return this.#tellReach(effect);
      case 'finish':
        return this.finish(effect.job, effect.result);
      default:
        unreachable(effect);
    }
  }

  repeatAcks(node: NodeId): void {
    const acked = this.#acked.get(node) ?? [];
    this.#acked.delete(node);
    for (const { job, attempt } of acked) this.#ack(node, job, attempt);
  }

  /** Handles messages from executors. If the output is read here, the result waits until all of it has arrived. */
  receive(from: NodeId, message: JobMessage): void {
    const { post, store, jobs } = this.#options;
    const active = 'job' in message ? this.#ownerOf(from, message) : undefined;
    switch (message.t) {
      case 'job.ended': {
        const { job, attempt } = message;
        // The executor missed the acknowledgement and repeats the end.
        if (!jobs.has(job) && !store.isLoose(job, attempt) && store.finished.has(job))
          return this.#ack(from, job, attempt);
        if (active === undefined || active.streams === null) return post({ kind: 'message', from, message });
        const sent = sentOf(active);
        active.streams.whenOutputsClosed(() => {
          // If the link was lost, the output is read over the next one, and the executor repeats the end.
          if (this.#isCurrent(active, sent)) post({ kind: 'message', from, message });
        });
        return;
      }
      case 'job.started':
        if (active !== undefined && sentOf(active)?.by === 'start') active.streams?.started();
        return post({ kind: 'message', from, message });
      case 'job.items':
        if (active !== undefined) void this.#onLastRuns(active, message.ended);
        return;
      case 'job.attached':
        post({ kind: 'message', from, message });
        if (active !== undefined) this.#onAttached(active, message);
        return;
      default:
        return post({ kind: 'message', from, message });
    }
  }

  /** Opens the client's streams. When stdin ends, the journal is told, so that another daemon can take the job over. */
  openClientStreams(active: ActiveJob, client: ClientStreams, passedOnEarlier?: PassedOn): OriginStreams {
    const { job } = active;
    const onEnded = (bytes: number): void => {
      if (this.#options.jobs.get(job) === active) this.#options.store.note({ e: 'stdin_ended', job, bytes });
    };
    return new OriginStreams(client, { onEnded }, passedOnEarlier);
  }

  /** Closes the client's streams; the job goes on without a reader. */
  letReaderGo(active: ActiveJob): void {
    active.streams?.finish(true);
    active.streams = null;
  }

  /** Tells the executor that a foreground job goes on in the background, and closes the client's streams. */
  detach(active: ActiveJob): void {
    const sent = sentOf(active);
    if (sent !== null) this.send(sent.node, { t: 'job.detach', job: active.job, attempt: sent.attempt });
    this.letReaderGo(active);
  }

  /** Finishes a job. If it ended where its files had been sent, its changes are brought back before it is finished. */
  finish(job: JobId, result: JobResult): void {
    const active = this.#options.jobs.get(job);
    // Work that fails because this daemon stops is not the job's end: the next daemon finds the job in the journal.
    if (active === undefined || active.stage.at === 'returning' || this.#options.isReleased()) return;
    this.#options.ports?.forget(job);
    const returns = this.#options.projects?.returns;
    const ends = result.kind === 'ended' && active.spec.group !== undefined ? begunItems(result) : null;
    const items =
      ends === null || result.kind !== 'ended' ? [] : this.#itemRecords(active, itemResults(result, ends, true));
    if (ends !== null) active.client?.onEvent(begunEvent(ends.length, ends));
    const record = this.#recordOf(active, result);
    if (result.kind !== 'ended' || returns === undefined || returns.nodeOf(result.ended) !== result.place.node) {
      const lost = result.kind === 'unknown' ? this.#adviceOnLoss(active, result.place) : [];
      this.#closeItems(active, items);
      return this.#closeJob(active, lost.reduce(withNotice, record), result);
    }
    const { name } = result.place;
    const detail = `brings changes back from ${name}`;
    const open = { finished_ms: null, return_code: null, signal: null, reason: null, error: null } as const;
    const isNodeDown = endedByDown(record);
    active.stage = { at: 'returning', reported: { ...record, ...open, state: 'syncing', detail }, isNodeDown };
    active.client?.onEvent({ kind: 'state', state: 'syncing', node: name, detail });
    active.steps?.enter('returning', nowMs());
    active.streams?.finish();
    const awaited = ends?.filter((_, at) => !this.#options.store.finished.has(itemIdOf(job, at)));
    const outcome = outcomeForChanges(awaited ?? []) ?? result.ended.outcome;
    void this.#finishWithChanges(
      active,
      [record, ...items],
      result,
      returns.bringBack({ ...result.ended, outcome, isNodeDown }),
    );
  }

  /** Lets the items of a group finish that have ended before its last one, which goes on. */
  async #onLastRuns(active: ActiveJob, ended: readonly ItemEnd[]): Promise<void> {
    const { origin, projects, isReleased } = this.#options;
    const result = resultSoFar(active.job, origin.view(active.job, nowMs()));
    if (result === null || active.lastItem !== undefined || ended.length >= (active.spec.group?.commands.length ?? 0))
      return;
    active.lastItem = ended.length;
    active.client?.onEvent({ ...begunEvent(ended.length + 1, ended), is_slow: true });
    const items = this.#itemRecords(active, itemResults(result, ended, false));
    const outcome = outcomeForChanges(ended);
    const hasTree = projects?.returns.nodeOf(result.ended) === result.place.node;
    if (outcome === undefined || !hasTree) return this.#closeItems(active, items);
    const returned = await projects.returns.bringBackPart(result.ended, itemIdOf(active.job, 0), outcome);
    // If their changes did not come, these items wait for the round at the end of the group.
    if (!isReleased() && returned.missing === null)
      this.#closeItems(
        active,
        items.map((item) => withReturned(item, returned)),
      );
  }

  #itemRecords(group: ActiveJob, results: readonly EndedResult[]): JobRecord[] {
    const most = group.spec.group?.commands.length;
    return results
      .slice(0, most)
      .map((result, at) => ({ ...this.#recordOf(itemOf(group, at), result), group: group.job }));
  }

  /** Writes the records of items, unless they have one already, and tells the client. */
  #closeItems(group: ActiveJob, items: readonly JobRecord[]): void {
    const { store, onRecorded } = this.#options;
    for (const [index, item] of items.entries()) {
      const known = store.finished.get(item.job);
      if (known === undefined) store.note({ e: 'finished', record: item });
      group.client?.onEvent({ kind: 'item', index, run: runObjectOf(known ?? item) });
      if (known === undefined) onRecorded(item, itemOf(group, index));
    }
  }

  /** The one command that helps with a job of unknown outcome, if any does. */
  #adviceOnLoss({ job, spec }: ActiveJob, { node, name }: AttemptPlace): readonly string[] {
    const ofChanges = this.#options.projects?.returns.lost(job, node, spec.durable) ?? [];
    if (ofChanges.length > 0 || this.#options.executor(node) !== null) return ofChanges;
    return [`once ${name} is back, \`${ownCommand(`wait ${job}`)}\` says what that node knows of its end`];
  }

  /** Closes the job once its changes are here or can't be had, unless another daemon takes it over. */
  async #finishWithChanges(
    active: ActiveJob,
    [record, ...items]: readonly [JobRecord, ...JobRecord[]],
    result: JobResult,
    returning: Promise<Returned>,
  ): Promise<void> {
    const returned = await returning;
    if (this.#options.isReleased()) return;
    this.#closeItems(
      active,
      items.map((item) => withReturned(item, returned)),
    );
    // The record has an error of its own, which does not say where the changes are.
    const isLeft = returned.missing !== null && endedByDown(record) && result.kind === 'ended';
    const left = isLeft ? (this.#options.projects?.returns.lost(active.job, result.place.node) ?? []) : [];
    this.#closeJob(active, left.reduce(withNotice, withReturned(record, returned)), result);
  }

  #recordOf(active: ActiveJob, result: JobResult): JobRecord {
    const { factsOf, projectOf, self } = this.#options;
    const { job, entry, spec, stage, end, streams } = active;
    const root = projectOf?.(spec.cwd) ?? spec.cwd;
    const where = `${root} ${result.kind === 'ended' ? result.place.node : ''}`;
    return recordOf(result, {
      job,
      spec,
      mesh: entry.mesh,
      submittedMs: entry.submitted_ms,
      notices: noticesOf(active),
      staysHere: stage.at === 'scheduled' ? stage.staysHere : null,
      onFailure: stage.at === 'scheduled' ? (stage.passed?.onFailure ?? []) : [],
      due: (standing) => this.#standing.dueFor(job, spec.command, where, standing, nowMs()),
      cancelAsked: end !== null,
      lostBecause: end?.lostBecause ?? null,
      received: streams?.received ?? null,
      unread: streams?.unread ?? [],
      factsOf,
      projectOf,
      origin: self(),
      finishedMs: Date.now(),
    });
  }

  /** Writes the job's record, lets the executor forget the attempt, and answers the client. */
  #closeJob(active: ActiveJob, ended: JobRecord, result: JobResult): void {
    const { jobs, store, projects } = this.#options;
    const { job, spec, end, streams, client } = active;
    const news = client === null || result.kind !== 'ended' ? [] : takeLateNews(ended.project, store);
    // Without a client, as after a restart, only the journal can tell that the input was empty.
    const hadInput = streams?.hasStdin === true ? streams.hasInput : spec.stdin && active.entry.stdin_bytes !== 0;
    const wasFed = hadInput && spec.terminal === null;
    const record = {
      ...news.reduce(withNotice, ended),
      trace: active.steps?.trace(nowMs()),
      ...(wasFed ? { again: undefined } : {}),
    };
    jobs.delete(job);
    if (result.kind === 'unknown') {
      const place = placeEntryOf(result.place);
      store.note({ e: 'loose', job, attempt: record.attempt, place, unwanted: end !== null || !spec.durable });
    }
    store.note({ e: 'finished', record });
    projects?.finished(job, result.kind === 'ended' ? result.place.node : null);
    if (result.kind === 'ended') this.#ackWritten(result.place.node, job, result.ended.attempt, spec.durable);
    streams?.finish();
    const hereMs = client === null ? null : timeHereOf(record, spec.cwd, store);
    const object = { ...runObjectOf(record), ...(hereMs === null ? {} : { here_ms: hereMs }) };
    // The record's texts are cut off, but the waiting client gets every reason of every node.
    const isRefusal = result.kind === 'refused';
    client?.resolve(isRefusal ? { ...object, error: { code: result.code, message: result.message } } : object);
    this.#options.onRecorded(record, active);
  }

  #endAsLost(active: ActiveJob, because: string): void {
    markToEnd(active, because);
    this.#options.post({ kind: 'cancel', job: active.job });
  }

  /** Sends `job.start`, or tells the scheduler why not. A job in the background must be on the disk before. */
  #start({ job, attempt, place }: EffectOf<'start'>): void {
    const { jobs, store, post, origin, projects } = this.#options;
    const active = jobs.get(job);
    const notWritten = (reason: string): void => post({ kind: 'start_not_written', job, attempt, reason });
    if (active?.stage.at !== 'scheduled') return notWritten('the job is gone');
    const executor = this.#options.executor(place.node);
    if (executor === null) return notWritten('the link is down');
    const { group } = active.spec;
    if (group !== undefined && !knowsContext(executor)) return notWritten('its release takes no groups of commands');
    // The earlier notices are about files that were sent to another node; this attempt runs without them.
    if (projects?.returns.nodeOf({ job, attempt }) !== place.node) {
      active.stage.syncNotices = otherFolderNotices(active.spec, place);
    }
    const passed = this.#options.environments?.to(place.node, active) ?? null;
    active.stage.passed = passed;
    const variables = passed?.at(place.cwd);
    const context = this.#contextAt(place.node, active.stage.context);
    const older = context === undefined || knowsContext(executor) ? null : withoutContext(context, active.spec.command);
    active.stage.syncNotices = active.stage.syncNotices.concat(
      [...(place.differs ?? []), ...(older?.notices ?? []), ...oddNamesLost(executor, variables?.odd_env)].map(
        (text) => `${place.name} ${text}`,
      ),
    );
    const view = origin.view(job, nowMs());
    const queueMs = view === null ? 0 : Math.max(0, place.reservedAtMs - view.submittedAtMs);
    store.note({ e: 'started', job, attempt, place: placeEntryOf(place), queue_ms: queueMs });
    const sent: Sent = { node: place.node, attempt, mux: executor.mux, by: 'start' };
    active.stage.sent = sent;
    // The user hears of a way to a server here before the command starts. Without that notice, none is opened.
    const wayBack = place.differs?.find(isAboutWayBack);
    const notice = wayBack && `${place.name} ${wayBack}`;
    if (notice) active.client?.onEvent({ kind: 'state', state: 'syncing', node: place.name, detail: notice, notice });
    this.#watchPorts(active, attempt, place, wayBack !== undefined);
    const send = (): void => {
      const streams = active.streams?.open(executor.mux) ?? null;
      const stdin = (streams?.stdin ?? null) !== null;
      const spec = { ...executionOf(active.spec), ...variables, stdin, nesting: active.entry.nesting };
      const isSent = executor.send({
        t: 'job.start',
        job,
        attempt,
        lease: place.lease,
        spec: older === null ? { ...spec, context, group } : { ...spec, env: older.variables(spec.env) },
        cwd: place.cwd,
        streams,
        window_bytes: STREAM_WINDOW_BYTES,
      });
      if (!isSent) notWritten('the link is down');
    };
    if (!active.spec.durable) return send();
    // A job in the background may outlive this daemon. The disk must say that the job may have started, before it does.
    store.sync().then(
      () => (this.#isCurrent(active, sent) ? send() : notWritten('the link went down')),
      (error: unknown) => notWritten(`the journal of jobs cannot be written: ${messageOf(error)}`),
    );
  }

  /** Asks the executor to go on with an attempt over new streams. One that was given up (`loose`) gets none. */
  #attach({ job, attempt, place, loose }: EffectOf<'attach'>): void {
    const executor = this.#options.executor(place.node);
    // The link is down again, which the scheduler learns by `link_down`.
    if (executor === null) return;
    const active = loose ? undefined : this.#options.jobs.get(job);
    // The job may have gone to the background since it was sent. Telling the executor twice does no harm.
    if (active?.spec.durable === true) executor.send({ t: 'job.detach', job, attempt });
    const received = active?.streams?.received ?? { stdout: 0, stderr: 0 };
    const streams = active?.streams?.open(executor.mux) ?? null;
    if (active?.stage.at === 'scheduled') {
      active.stage.sent = { node: place.node, attempt, mux: executor.mux, by: 'attach' };
      this.#watchPorts(active, attempt, place);
    }
    executor.send({
      t: 'job.attach',
      job,
      attempt,
      instance: place.instance,
      streams,
      stdout_offset: received.stdout,
      stderr_offset: received.stderr,
      window_bytes: STREAM_WINDOW_BYTES,
    });
  }

  #watchPorts(active: ActiveJob, attempt: number, { node, name }: AttemptPlace, mayLeadBack = true): void {
    const { job, spec, stage } = active;
    if (node === this.#options.self().id || stage.at !== 'scheduled') return;
    this.#options.ports?.watch({
      job,
      attempt,
      node,
      name,
      comeHere: spec.ports === undefined,
      back: mayLeadBack ? (this.#contextAt(node, stage.context)?.ports?.back ?? []) : [],
      tell: (notice) => active.client?.onEvent({ kind: 'state', state: 'running', node: name, detail: notice, notice }),
    });
  }

  /** Sends on the stdin that the command lacks. If part of it is gone, the job is ended. */
  #onAttached(active: ActiveJob, { running, stdin_offset: offset }: JobMessageOf<'job.attached'>): void {
    if (!running || active.streams === null) return;
    if (!active.streams.started(offset)) {
      this.#endAsLost(active, 'part of its stdin was lost with the link to its executor: it ran in part and was ended');
    }
  }

  /** Another attempt follows this one. Notes why, and how much output this one left. */
  #rerun({ loose, over, text }: EffectOf<'rerun'>): void {
    const { job, attempt, place } = loose;
    const { jobs, store } = this.#options;
    const active = jobs.get(job);
    const streams = active?.streams ?? null;
    const { stdout, stderr } = streams?.bytes ?? { stdout: 0, stderr: 0 };
    store.note({
      e: 'rerun',
      job,
      attempt,
      over,
      text: text.slice(0, 4096),
      stdout_before: stdout,
      stderr_before: stderr,
    });
    if (over) this.#ackWritten(place.node, job, attempt, true);
    if (active !== undefined && stdout + stderr > 0) {
      const notice = `the output begins with that of attempt ${attempt} (${stdout} bytes of stdout, ${stderr} of stderr)`;
      active.notices = [...active.notices, notice];
    }
    this.#dropAttempt(job);
  }

  /** An attempt ended after it had been given up. Its outcome counts only if the job's own is unknown. */
  #onLateEnd({ loose, ended }: EffectOf<'late'>): void {
    const { job, attempt, place } = loose;
    const { jobs, store } = this.#options;
    const active = jobs.get(job);
    const record = store.finished.get(job);
    const notice = `attempt ${attempt} on ${place.name} ended after all (${outcomeText(ended.outcome)}); it does not count`;
    const held = this.#options.projects?.returns.hold(ended) ?? null;
    const isNews = ended.outcome.kind !== 'unknown' || held !== null;
    if (isNews && active !== undefined) active.notices = [...active.notices, notice];
    else if (isNews && record !== undefined) {
      const at = { finishedMs: Date.now(), cancelAsked: loose.unwanted };
      // A result of another attempt stays, and so does a cancellation while the job waited for another attempt.
      const isSuperseded = record.attempts > attempt || record.reason !== 'unknown';
      const reported = isSuperseded
        ? withNotice(record, notice)
        : { ...lateRecordOf(record, place, ended, at), untold: true as const };
      store.note({ e: 'late', record: held === null ? reported : withNotice(reported, held) });
    }
    store.note({ e: 'settled', job, attempt });
    this.#ackWritten(place.node, job, attempt, true);
  }

  #tellClient({ job, state, detail }: EffectOf<'state'>): void {
    const active = this.#options.jobs.get(job);
    if (active === undefined) return;
    active.steps?.onState(state, nowMs());
    const isRunning = state === 'running' || state === 'cancelling' || state === 'detached';
    const isSyncing = state === 'syncing' || state === 'preparing';
    const node = isRunning || isSyncing ? this.#options.origin.nodeNameOf(job) : null;
    active.client?.onEvent({
      kind: 'state',
      state: isRunning ? 'running' : isSyncing ? state : 'queued',
      node,
      detail,
    });
  }

  #tellReach({ job, name, away }: EffectOf<'reach'>): void {
    const active = this.#options.jobs.get(job);
    const view = this.#options.origin.view(job, nowMs());
    const state = view?.isSent === true ? 'running' : view?.state === 'preparing' ? 'preparing' : 'syncing';
    const detail = away === null ? backText(name) : awayText(away);
    active?.client?.onEvent({ kind: 'state', state, node: name, detail, away });
  }

  /** Forgets what belongs to the present attempt, since another one follows. */
  #dropAttempt(job: JobId): void {
    this.#options.ports?.forget(job);
    const active = this.#options.jobs.get(job);
    if (active?.stage.at !== 'scheduled') return;
    active.stage.sent = null;
    active.stage.syncNotices = [];
    active.stage.passed = null;
    active.streams?.dropAttempt();
  }

  /** Whether the attempt still belongs to the job and its link is up. */
  #isCurrent(active: ActiveJob, sent: Sent | null): boolean {
    return this.#options.jobs.get(active.job) === active && sentOf(active) === sent && sent?.mux.isDead === false;
  }

  /** Lets the executor forget the attempt. With `waitForDisk`, the journal must be on the disk first. */
  #ackWritten(node: NodeId, job: JobId, attempt: number, waitForDisk: boolean): void {
    if (waitForDisk) void this.#ackOnceOnDisk(node, job, attempt);
    // After the answer to the client, who waits for it.
    else setImmediate(() => this.#ack(node, job, attempt));
  }

  async #ackOnceOnDisk(node: NodeId, job: JobId, attempt: number): Promise<void> {
    try {
      await this.#options.store.sync();
      this.#ack(node, job, attempt);
    } catch (error) {
      this.#options.log.warn('an end is not acknowledged', { job, error: messageOf(error) });
    }
  }

  /** Lets the executor forget the attempt, and remembers that for `repeatAcks`. */
  #ack(node: NodeId, job: JobId, attempt: number): void {
    this.#acked.set(node, [...(this.#acked.get(node) ?? []), { job, attempt }].slice(-ACKS_MAX));
    this.send(node, { t: 'job.ack', job, attempt });
  }

  /** A port here that leads to a job on that very node need not lead back: the command finds the server there. */
  #contextAt(node: NodeId, context: JobContext | undefined): JobContext | undefined {
    if (context?.ports === undefined) return context;
    const back = context.ports.back.filter((port) => this.#options.ports?.leadsTo(node, port) !== true);
    return { ...context, ports: { ...context.ports, back } };
  }

  /** A lost message needs no repetition: the scheduler learns that the link is down, and reservations have a deadline. */
  send(to: NodeId, message: JobMessage): boolean {
    const signal = message.t === 'job.cancel' ? this.#options.jobs.get(message.job)?.stopSignal : null;
    const link = this.#options.executor(to);
    const whole =
      message.t === 'job.reserve'
        ? fittedReserve(message, link, this.#contextAt(to, message.context))
        : { ...message, ...(signal && { signal }) };
    const sent = link?.send(whole) ?? false;
    if (!sent) this.#options.log.debug('not sent: no link', { to, message: message.t });
    return sent;
  }

  /** Undefined if the message comes from another node, or is about an earlier attempt. */
  #ownerOf(from: NodeId, { job, attempt }: AttemptKey): ActiveJob | undefined {
    const active = this.#options.jobs.get(job);
    const sent = active === undefined ? null : sentOf(active);
    return sent?.node === from && sent.attempt === attempt ? active : undefined;
  }
}
