// Carries out what the pure scheduler has decided. A decision is first written to the journal, and
// then told to the executor and the client.
import { nowMs } from '../../platform/machine-loop.ts';
import { type AttemptKey, type JobId, unreachable } from '../../util/index.ts';
import { awayText, backText } from '../rules/node-away-text.ts';
import type { JobStatus, OriginEffect, ReportedState } from '../rules/scheduling/origin-job.ts';
import { addResultNotice, dropAttempt } from './active-job.ts';
import { attachAttempt, startAttempt } from './attempt-start.ts';
import { announceNotice, type ClientState } from './client-answers.ts';
import type { SharedStateWithEnds } from './origin-ends.ts';
import { sendAheadOfJob } from './send-ahead.ts';
import { endAsLost, type SharedState } from './shared-state.ts';
import { NO_OUTPUT } from './origin-streams.ts';
import { sendToExecutor } from './outgoing-messages.ts';
import { JOURNAL_DAMAGED } from './unplaced-results.ts';

type EffectOf<K extends OriginEffect['kind']> = Extract<OriginEffect, { kind: K }>;

const STORED_REASON_CHARS_MAX = 4096;

/** Clients know fewer states than the scheduler. */
const CLIENT_STATES: Readonly<Record<ReportedState, ClientState>> = {
  queued: 'queued',
  reserving: 'queued',
  syncing: 'syncing',
  preparing: 'preparing',
  starting: 'queued',
  running: 'running',
  detached: 'running',
  cancelling: 'running',
};

export function carryOutEffect(shared: SharedStateWithEnds, effect: OriginEffect): void {
  switch (effect.kind) {
    case 'send':
      return sendMessage(shared, effect);
    case 'sync':
      announceWhyPlacedAgain(shared, effect.job);
      return beginSendingFiles(shared, effect);
    case 'sync_abort':
      return shared.projects.sync.abort(effect);
    case 'send_ahead':
      return sendAheadOfJob(shared, effect.job, effect.copies);
    case 'start':
      announceWhyPlacedAgain(shared, effect.job);
      return startAttempt(shared, effect);
    case 'attach': {
      if (effect.unresolved) shared.lateEnds.onAsked(effect, effect.place.node);
      const waitingJob = effect.unresolved ? undefined : shared.jobs.get(effect.job);
      return attachAttempt(shared, effect, waitingJob);
    }
    case 'detached':
      return onLinkLost(shared, effect.job);
    case 'requeued':
      return onAttemptNotStarted(shared, effect);
    case 'rerun':
      return onAttemptLost(shared, effect);
    case 'late':
      return void shared.lateEnds.onEnded(effect);
    case 'given_up':
      if (effect.neverStarted === true) shared.lateEnds.onNeverStarted(effect.unresolved);
      shared.lateEnds.stopExpecting(effect.unresolved.job);
      shared.store.noteResolved(effect.unresolved);
      return answerWaitsIfFinished(shared, effect.unresolved.job);
    case 'lost_again':
      return answerWaitsIfFinished(shared, effect.unresolved.job);
    case 'state':
      return reportState(shared, effect);
    case 'probe':
      return shared.mesh().links.probe(effect.node);
    case 'reach':
      return reportNodeAwayOrBack(shared, effect);
    case 'finish':
      return shared.ends.finish(effect.job, effect.result);
    default:
      unreachable(effect);
  }
}

function sendMessage(shared: SharedState, { to, message }: EffectOf<'send'>): void {
  const filesWillFollow = message.t === 'job.reserve' && message.workspace;
  if (filesWillFollow) shared.projects.sync.openChannelTo(to);
  sendToExecutor(shared, to, message);
}

function announceWhyPlacedAgain(shared: SharedState, job: JobId): void {
  const active = shared.jobs.get(job);
  if (active?.noticeIfPlacedAgain === undefined) return;

  announceNotice(shared, active, active.noticeIfPlacedAgain);
  active.noticeIfPlacedAgain = undefined;
}

function beginSendingFiles(shared: SharedState, { job, attempt, place }: EffectOf<'sync'>): void {
  const active = shared.jobs.get(job);
  if (active === undefined) return;

  // The tree's path on the executor is not known yet, so variables with paths in the project are
  // left out.
  const env =
    shared.environments.forNode(place.node, active)?.withoutProjectPaths ?? active.spec.env;
  shared.projects.sync.begin(
    job,
    attempt,
    place,
    { ...active.spec, env },
    active.environment ?? {},
  );
}

function onLinkLost({ jobs }: SharedState, job: JobId): void {
  const active = jobs.get(job);
  if (active?.stage.at !== 'scheduled') return;

  if (active.attempt !== null) active.attempt.connection = null;
  active.streams?.releaseExecutorStreams();
}

function onAttemptNotStarted(shared: SharedState, { job, attempt }: AttemptKey): void {
  shared.store.note({ e: 'requeued', job, attempt });
  shared.projects.returns.notStarted({ job, attempt });
  forgetAttempt(shared, job);

  // This attempt did not start, but a damaged journal may lack a later one that did.
  const active = shared.jobs.get(job);
  if (active !== undefined && shared.store.mayHaveLostStart(job))
    endAsLost(shared, active, JOURNAL_DAMAGED);
}

function onAttemptLost(shared: SharedState, effect: EffectOf<'rerun'>): void {
  const { over: hasExecutorReportedEnd, text: reason } = effect;
  const { job, attempt, place } = effect.unresolved;
  const active = shared.jobs.get(job);
  const { stdout, stderr } = active?.streams?.passedOnOfAllAttempts ?? NO_OUTPUT;

  shared.store.note({
    e: 'rerun',
    job,
    attempt,
    over: hasExecutorReportedEnd,
    text: reason.slice(0, STORED_REASON_CHARS_MAX),
    stdout_before: stdout,
    stderr_before: stderr,
  });
  if (hasExecutorReportedEnd) shared.acks.sendOnceJournalIsOnDisk(place.node, { job, attempt });

  if (active !== undefined && stdout + stderr > 0) {
    const notice = `the output begins with that of attempt ${attempt} (${stdout} bytes of stdout, ${stderr} of stderr)`;
    addResultNotice(active, notice);
  }
  forgetAttempt(shared, job);
}

/** Forgets what belongs to the present attempt, since another one follows. */
function forgetAttempt({ ports, jobs }: SharedState, job: JobId): void {
  ports.origin.forget(job);
  const active = jobs.get(job);
  if (active?.stage.at !== 'scheduled') return;

  active.stage = { at: 'scheduled', context: active.stage.context };
  dropAttempt(active);
  active.streams?.dropAttempt();
}

/** If another attempt of the job is under way, callers of `wait` keep waiting for that one. */
function answerWaitsIfFinished({ jobs, answerWaits }: SharedState, job: JobId): void {
  if (!jobs.has(job)) answerWaits(job);
}

function reportState(
  { jobs, origin }: SharedState,
  { job, state, detail, isWaiting, awaitsNode }: EffectOf<'state'>,
): void {
  const active = jobs.get(job);
  if (active === undefined) return;
  active.stepTimes?.onState(state, nowMs());

  const clientState = CLIENT_STATES[state];
  const node = clientState === 'queued' ? null : origin.nodeNameOf(job);
  const waiting = isWaiting && {
    is_waiting: isWaiting,
    ...(awaitsNode && { awaits_node: awaitsNode }),
  };
  active.client?.onEvent({ kind: 'state', state: clientState, node, detail, ...waiting });
}

function reportNodeAwayOrBack(
  { jobs, origin }: SharedState,
  { job, name, away }: EffectOf<'reach'>,
): void {
  const state = stateOfPlacedJob(origin.statusOf(job, nowMs()));
  const detail = away === null ? backText(name) : awayText(away);
  const active = jobs.get(job);
  const runsInSilence = state === 'running' && away !== null && away.restarting !== true;
  const mayHaveWork = runsInSilence && active?.prepared?.rerun !== 'harmless';
  const event = { kind: 'state', state, node: name, detail, away } as const;
  active?.client?.onEvent(mayHaveWork ? { ...event, awaits_ctrl_c: true } : event);
}

/** @param status null once the command has ended, while its changes come back */
function stateOfPlacedJob(status: JobStatus | null): ClientState {
  if (status?.isSent === true) return 'running';
  return status?.state === 'preparing' ? 'preparing' : 'syncing';
}
