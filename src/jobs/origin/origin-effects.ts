// The origin's I/O. The pure scheduler returns effects such as `start` or `attach`; this class
// first writes them to the journal, then sends the messages and tells the client. A `place` is the
// node and lease of an attempt. An "unresolved" attempt was given up with an unknown outcome, and
// may still run. Its end may come `late`, or never (`given_up`); either way it is then `settled`. A
// `durable` job runs in the background. A "way back" is a tunnel by which the command reaches a
// server on this machine.
import {
  type AttemptKey,
  type JobId,
  messageOf,
  type NodeId,
  unreachable,
} from '../../util/index.ts';
import type { AttemptPlace, OriginEffect } from '../rules/scheduling/origin-job.ts';
import { executionOf, type JobContext } from '../../protocol/job-spec.ts';
import {
  type JobMessage,
  type JobMessageOf,
  TOOL_CHARS_MAX,
  TOOLS_WANTED_MAX,
} from '../../protocol/jobs.ts';
import { STREAM_WINDOW_BYTES } from '../../protocol/stream-mux.ts';
import { isBeforeProtocol4 } from '../../protocol/version.ts';
import { noticesAtStart, longWaitMsAt, olderLimitNotice } from './long-waits.ts';
import { awayText, backText } from '../rules/node-away-text.ts';
import { otherFolderNotices } from './records/job-records.ts';
import {
  markToEnd,
  JOURNAL_DAMAGED,
  placeEntryOf,
  attemptOf,
  type ActiveJob,
  type SentAttempt,
} from './active-job.ts';
import { beginPortAdvice, endPortAdvice } from './port-advice.ts';
import { oddNamesLost } from './sent-environment.ts';
import {
  isPortNotice,
  knowsContext,
  lackingNotices,
  settingsForOlder,
  withZoneVariable,
} from '../../commands/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { namedFunctions } from '../../commands/rules/environment/shell-functions.ts';
import type { JobLink } from '../executor/executor-streams.ts';
import type { IntakeParts } from './job-intake.ts';

type EffectOf<K extends OriginEffect['kind']> = Extract<OriginEffect, { kind: K }>;

const hasFailed = ({ outcome }: JobMessageOf<'job.ended'>): boolean =>
  outcome.kind !== 'exited' || outcome.code !== 0;

export class OriginEffects {
  readonly #options: IntakeParts;

  constructor(options: IntakeParts) {
    this.#options = options;
  }

  carryOut(effect: OriginEffect): void {
    const { jobs, store, projects, environments, ends } = this.#options;
    switch (effect.kind) {
      case 'send':
        if (effect.message.t === 'job.reserve' && effect.message.workspace)
          projects?.sync.openChannelTo(effect.to);
        return void this.send(effect.to, effect.message);
      case 'sync': {
        const { job, attempt, place } = effect;
        const active = jobs.get(job);
        if (active === undefined) return;
        // Variables with a path in the project are left out, since the tree's path on the executor
        // is not known yet.
        const env = environments?.to(place.node, active)?.everywhere ?? active.spec.env;
        return projects?.sync.begin(
          job,
          attempt,
          place,
          { ...active.spec, env },
          active.environment ?? {},
        );
      }
      case 'sync_abort':
        return projects?.sync.abort(effect);
      case 'start':
        return this.#start(effect);
      case 'attach':
        return this.#attach(effect);
      case 'detached': {
        const active = jobs.get(effect.job);
        if (active?.stage.at !== 'scheduled') return;
        active.stage.sent = null;
        active.streams?.detach();
        return;
      }
      case 'requeued': {
        const { job, attempt } = effect;
        store.note({ e: 'requeued', job, attempt });
        projects?.returns.notStarted({ job, attempt });
        this.#dropAttempt(job);
        const active = jobs.get(job);
        // This attempt did not start, but the damaged journal may lack a later one that did.
        if (active !== undefined && store.isUncertain(job))
          this.#endAsLost(active, JOURNAL_DAMAGED);
        return;
      }
      case 'rerun':
        return this.#rerun(effect);
      case 'late':
        ends.onLateEnd(effect);
        return this.#onUnresolvedSettled(effect.unresolved.job);
      case 'given_up':
        store.note({
          e: 'settled',
          job: effect.unresolved.job,
          attempt: effect.unresolved.attempt,
        });
        return this.#onUnresolvedSettled(effect.unresolved.job);
      case 'lost_again':
        return this.#onUnresolvedSettled(effect.unresolved.job);
      case 'state':
        return this.#reportState(effect);
      case 'probe':
        return this.#options.mesh().links.probe(effect.node);
      case 'reach':
        return this.#reportReach(effect);
      case 'finish':
        return ends.finish(effect.job, effect.result);
      default:
        unreachable(effect);
    }
  }

  /**
   * Handles messages from executors. If the output is read here, the result waits until all of it
   * has arrived.
   */
  receive(from: NodeId, message: JobMessage): void {
    const { post, store, jobs } = this.#options;
    const active = 'job' in message ? this.#activeJobFor(from, message) : undefined;
    switch (message.t) {
      case 'job.ended': {
        const { job, attempt } = message;
        // The executor missed the acknowledgement and repeats the end.
        if (!jobs.has(job) && !store.isUnresolved(job, attempt) && store.finished.has(job))
          return this.#options.ends.ack(from, job, attempt);
        // The command may have failed for want of a server that has come up here just now. Its
        // result then says so.
        const late = active?.portAdvice?.late;
        if (late?.isAwaiting === true && hasFailed(message))
          return void late.lookLastTime().then(() => this.receive(from, message));
        if (active === undefined || active.streams === null)
          return post({ kind: 'message', from, message });
        const sent = attemptOf(active);
        // A node before protocol 4 does not say why it ended a command, so a notice names its limit
        // on lost links.
        const mayBeLimit =
          sent?.by === 'attach' && message.outcome.kind === 'cancelled' && active.end === null;
        if (mayBeLimit && isBeforeProtocol4(this.#options.jobLinks.executor(from)))
          active.notices = [
            ...active.notices,
            olderLimitNotice(this.#options.nameIfKnown(from), this.#options.name),
          ];
        active.streams.whenOutputsClosed(() => {
          // If the link was lost, the output is read over the next one, and the executor repeats
          // the end.
          if (this.#isCurrent(active, sent)) post({ kind: 'message', from, message });
        });
        return;
      }
      case 'job.started':
        if (active !== undefined && attemptOf(active)?.by === 'start') active.streams?.startStdin();
        return post({ kind: 'message', from, message });
      case 'job.items':
        if (active !== undefined) void this.#options.ends.onLastItemRuns(active, message.ended);
        return;
      case 'job.attached':
        post({ kind: 'message', from, message });
        if (active !== undefined) this.#onAttached(active, message);
        return;
      default:
        return post({ kind: 'message', from, message });
    }
  }

  /**
   * Called when an attempt that had been given up has ended after all, or its node is lost again.
   */
  #onUnresolvedSettled(job: JobId): void {
    // If another attempt of the job is under way, callers of `wait` keep waiting for that one.
    if (!this.#options.jobs.has(job)) this.#options.answerWaits(job);
  }

  #endAsLost(active: ActiveJob, because: string): void {
    markToEnd(active, because);
    this.#options.post({ kind: 'cancel', job: active.job });
  }

  /**
   * Sends `job.start`, or tells the scheduler why not. A background job's start is first flushed to
   * the disk.
   */
  #start({ job, attempt, place }: EffectOf<'start'>): void {
    const { jobs, store, post, origin, projects } = this.#options;
    const active = jobs.get(job);
    const notWritten = (reason: string): void =>
      post({ kind: 'start_not_written', job, attempt, reason });
    if (active?.stage.at !== 'scheduled') return notWritten('the job is gone');
    const executor = this.#options.jobLinks.executor(place.node);
    if (executor === null) return notWritten('the link is down');
    const { group, shell, unrecorded, serves } = active.spec;
    if (group !== undefined && !knowsContext(executor))
      return notWritten('its release takes no groups of commands');
    if (unrecorded === true && isBeforeProtocol4(executor))
      return notWritten('its release records every shell');
    active.longWaitMs = longWaitMsAt(executor, active.spec, this.#options.config);
    // The earlier notices are about files that were sent to another node; this attempt runs without
    // them.
    if (projects?.returns.nodeOf({ job, attempt }) !== place.node) {
      active.stage.syncNotices = otherFolderNotices(active.spec, place);
    }
    const passed = this.#options.environments?.to(place.node, active) ?? null;
    active.stage.passed = passed;
    if (active.streams !== null) {
      active.streams.onOutput = (bytes) => {
        passed?.onOutput?.(bytes);
        active.portAdvice?.taken.read(bytes);
      };
    }
    const variables = passed?.at(place.cwd);
    const context = this.#contextAt(place.node, active.stage.context);
    const phrases = [
      ...(place.differs ?? []),
      ...lackingNotices(context ?? {}, active.spec.command, executor),
      ...oddNamesLost(executor, variables?.odd_env),
    ];
    active.stage.syncNotices = [
      ...active.stage.syncNotices,
      ...phrases.map((text) => `${place.name} ${text}`),
    ];
    const view = origin.view(job, nowMs());
    const queueMs = view === null ? 0 : Math.max(0, place.reservedAtMs - view.submittedAtMs);
    store.note({ e: 'started', job, attempt, place: placeEntryOf(place), queue_ms: queueMs });
    const sent: SentAttempt = { node: place.node, attempt, mux: executor.mux, by: 'start' };
    active.stage.sent = sent;
    // The user must be told of a tunnel to a local server before the command starts. No notice
    // means no tunnel.
    const wayBack = place.differs?.find(isPortNotice);
    const ofShell = noticesAtStart(active, place, this.#options);
    for (const notice of wayBack === undefined ? ofShell : [...ofShell, `${place.name} ${wayBack}`])
      active.client?.onEvent({
        kind: 'state',
        state: 'syncing',
        node: place.name,
        detail: notice,
        notice,
      });
    this.#watchPorts(active, attempt, place, wayBack !== undefined);
    const send = (): void => {
      const streams = active.streams?.open(executor.mux) ?? null;
      const stdin = (streams?.stdin ?? null) !== null;
      const asked = { shell, unrecorded, serves, reconnect_ms: active.longWaitMs };
      const spec = {
        ...executionOf(active.spec),
        ...variables,
        ...asked,
        stdin,
        nesting: active.entry.nesting,
      };
      const isSent = executor.send({
        t: 'job.start',
        job,
        attempt,
        lease: place.lease,
        spec: knowsContext(executor)
          ? { ...spec, context, group }
          : { ...spec, env: withZoneVariable(context ?? {}, spec.env) },
        cwd: place.cwd,
        streams,
        window_bytes: STREAM_WINDOW_BYTES,
      });
      if (!isSent) notWritten('the link is down');
    };
    if (!active.spec.durable) return send();
    // A background job may outlive this daemon, so the journal must record its start before it
    // really starts.
    store.sync().then(
      () => (this.#isCurrent(active, sent) ? send() : notWritten('the link went down')),
      (error: unknown) => notWritten(`the journal of jobs cannot be written: ${messageOf(error)}`),
    );
  }

  /**
   * Asks the executor to go on with an attempt over new streams. One that was given up
   * (`unresolved`) gets none.
   */
  #attach({ job, attempt, place, unresolved }: EffectOf<'attach'>): void {
    const executor = this.#options.jobLinks.executor(place.node);
    // The link is down again, which the scheduler learns by `link_down`.
    if (executor === null) return;
    const active = unresolved ? undefined : this.#options.jobs.get(job);
    // The job may have gone to the background since it was sent. Telling the executor twice does no
    // harm.
    if (active?.spec.durable === true) executor.send({ t: 'job.detach', job, attempt });
    const received = active?.streams?.received ?? { stdout: 0, stderr: 0 };
    const streams = active?.streams?.open(executor.mux) ?? null;
    if (active?.stage.at === 'scheduled') {
      active.stage.sent = { node: place.node, attempt, mux: executor.mux, by: 'attach' };
      active.longWaitMs = longWaitMsAt(executor, active.spec, this.#options.config);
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

  #watchPorts(active: ActiveJob, attempt: number, place: AttemptPlace, mayLeadBack = true): void {
    const { job, spec, stage } = active;
    const { node, name } = place;
    beginPortAdvice(this.#options, active, place);
    if (node === this.#options.self() || stage.at !== 'scheduled') return;
    this.#options.ports?.origin.watch({
      job,
      attempt,
      node,
      name,
      comeHere: spec.ports === undefined,
      forward: spec.forward,
      back: mayLeadBack ? (this.#contextAt(node, stage.context)?.ports?.back ?? []) : [],
      notify: (notice) =>
        active.client?.onEvent({
          kind: 'state',
          state: 'running',
          node: name,
          detail: notice,
          notice,
        }),
    });
  }

  /**
   * Resends the stdin that the command has not received. If part of that is no longer buffered,
   * ends the job.
   */
  #onAttached(
    active: ActiveJob,
    { running, stdin_offset: offset }: JobMessageOf<'job.attached'>,
  ): void {
    if (running && active.streams?.startStdin(offset) === false)
      this.#endAsLost(
        active,
        'part of its stdin was lost with the link to its executor: it ran in part and was ended',
      );
  }

  /**
   * Journals why an attempt is retried, and its output's size. `over`: its executor has reported
   * that it ended.
   */
  #rerun({ unresolved, over, text }: EffectOf<'rerun'>): void {
    const { job, attempt, place } = unresolved;
    const { jobs, store } = this.#options;
    const active = jobs.get(job);
    const { stdout, stderr } = active?.streams?.bytes ?? { stdout: 0, stderr: 0 };
    const before = { stdout_before: stdout, stderr_before: stderr };
    store.note({ e: 'rerun', job, attempt, over, text: text.slice(0, 4096), ...before });
    if (over) this.#options.ends.ackAfterWrite(place.node, job, attempt, true);
    if (active !== undefined && stdout + stderr > 0) {
      const notice = `the output begins with that of attempt ${attempt} (${stdout} bytes of stdout, ${stderr} of stderr)`;
      active.notices = [...active.notices, notice];
    }
    this.#dropAttempt(job);
  }

  #reportState({ job, state, detail }: EffectOf<'state'>): void {
    const active = this.#options.jobs.get(job);
    if (active === undefined) return;
    active.steps?.onState(state, nowMs());
    const isRunning = state === 'running' || state === 'cancelling' || state === 'detached';
    const isSyncing = state === 'syncing' || state === 'preparing';
    const node = isRunning || isSyncing ? this.#options.origin.nodeNameOf(job) : null;
    const shown = isRunning ? 'running' : isSyncing ? state : 'queued';
    active.client?.onEvent({ kind: 'state', state: shown, node, detail });
  }

  #reportReach({ job, name, away }: EffectOf<'reach'>): void {
    const active = this.#options.jobs.get(job);
    const view = this.#options.origin.view(job, nowMs());
    const state =
      view?.isSent === true ? 'running' : view?.state === 'preparing' ? 'preparing' : 'syncing';
    const detail = away === null ? backText(name) : awayText(away);
    active?.client?.onEvent({ kind: 'state', state, node: name, detail, away });
  }

  /** Forgets what belongs to the present attempt, since another one follows. */
  #dropAttempt(job: JobId): void {
    this.#options.ports?.origin.forget(job);
    const active = this.#options.jobs.get(job);
    if (active?.stage.at !== 'scheduled') return;
    active.stage.sent = null;
    active.stage.syncNotices = [];
    active.stage.passed = null;
    endPortAdvice(active);
    active.streams?.dropAttempt();
  }

  /** Whether the attempt still belongs to the job and its link is up. */
  #isCurrent(active: ActiveJob, sent: SentAttempt | null): boolean {
    return (
      this.#options.jobs.get(active.job) === active &&
      attemptOf(active) === sent &&
      sent?.mux.isDead === false
    );
  }

  /**
   * Removes the tunnels back for local ports that are forwarded to `node`: their servers run on
   * that node already.
   */
  #contextAt(node: NodeId, context: JobContext | undefined): JobContext | undefined {
    if (context?.ports === undefined) return context;
    const back = context.ports.back.filter(
      (port) => this.#options.ports?.origin.isForwardedTo(node, port) !== true,
    );
    return { ...context, ports: { ...context.ports, back } };
  }

  /**
   * Sends a message once. No resend is needed: the scheduler learns of a lost link, and
   * reservations time out.
   */
  send(to: NodeId, message: JobMessage): boolean {
    const signal =
      message.t === 'job.cancel' ? this.#options.jobs.get(message.job)?.stopSignal : null;
    const link = this.#options.jobLinks.executor(to);
    const whole =
      message.t === 'job.reserve'
        ? reserveForPeer(message, link, this.#contextAt(to, message.context))
        : { ...message, ...(signal && { signal }) };
    const sent = link?.send(whole) ?? false;
    if (!sent) this.#options.log.debug('not sent: no link', { to, message: message.t });
    return sent;
  }

  /**
   * The job that a message is about. Undefined if it is from another node, or about an earlier
   * attempt.
   */
  #activeJobFor(from: NodeId, { job, attempt }: AttemptKey): ActiveJob | undefined {
    const active = this.#options.jobs.get(job);
    const sent = active === undefined ? null : attemptOf(active);
    return sent?.node === from && sent.attempt === attempt ? active : undefined;
  }
}

/**
 * Adapts a `job.reserve` request to the protocol version of the node at the other end of `link`.
 */
function reserveForPeer(
  reserve: JobMessageOf<'job.reserve'>,
  link: JobLink | null,
  context: JobContext | undefined,
): JobMessage {
  const { command, settings } = reserve;
  // An older node can't receive shell functions. Requiring them as programs makes that node refuse
  // the job.
  const named = knowsContext(link)
    ? []
    : Object.keys(namedFunctions(command, context?.functions ?? {}));
  return {
    ...reserve,
    tools: [...reserve.tools, ...named.map((name) => name.slice(0, TOOL_CHARS_MAX))].slice(
      0,
      TOOLS_WANTED_MAX,
    ),
    ...(context && { context }),
    ...(settings && isBeforeProtocol4(link) && { settings: settings.map(settingsForOlder) }),
  };
}
