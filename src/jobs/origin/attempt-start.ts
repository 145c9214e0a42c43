// Connects a job to its executor: starts an attempt there, or goes on with one over a new link.
import { nowMs } from '../../platform/machine-loop.ts';
import {
  type AttemptSpec,
  executionOf,
  type JobContext,
  runsInBackground,
} from '../../protocol/jobs/job-spec.ts';
import { STREAM_WINDOW_BYTES } from '../../protocol/streams/stream-mux.ts';
import { type AttemptKey, messageOf, type NodeId } from '../../util/index.ts';
import { FOLLOWER_WAIT_MS } from '../containers/followed-containers.ts';
import type { JobLink } from '../job-links.ts';
import { isAutomatic } from '../rules/scheduling/node-objections.ts';
import type { AttemptPlace } from '../rules/scheduling/origin-job.ts';
import { type ActiveJob, isTakenOver, type ScheduledStage } from './active-job.ts';
import { type Attempt, type ConnectedAttempt, newAttempt } from './attempt.ts';
import { notifyClient } from './client-answers.ts';
import { containerSearchOf } from './container-ends.ts';
import { beginTry } from './job-tries.ts';
import { placeEntryOf } from './journal/entry-conversion.ts';
import { longWaitMsOf, noticesForNewShell } from './long-waits.ts';
import { isStillConnected, type SharedState } from './shared-state.ts';
import { type AttemptStreams, NO_OUTPUT } from './origin-streams.ts';
import { contextForNode } from './outgoing-messages.ts';
import { otherFolderNotices } from './records/record-notices.ts';
import { secretRecipientsOf } from './secret-recipients.ts';
import type { SentVariables } from './sent-environment.ts';
import { needsCountOfSkips } from './watchers/test-output.ts';
import { beginWatching } from './watchers/watchers.ts';

interface PlacedAttempt extends AttemptKey {
  readonly place: AttemptPlace;
}

interface LinkedAttempt extends PlacedAttempt {
  readonly active: ActiveJob;
  readonly stage: ScheduledStage;
  readonly link: JobLink;
}

interface Inheritance {
  /** Undefined if the submitter's variables need no filtering. */
  readonly variables: SentVariables | undefined;
  readonly context: JobContext | undefined;
  readonly secretRecipients: NodeId[] | undefined;
}

export function startAttempt(shared: SharedState, placed: PlacedAttempt): void {
  const active = shared.jobs.get(placed.job);
  if (active?.stage.at !== 'scheduled') return reportNotSent(shared, placed, 'the job is gone');

  const link = shared.jobLinks.executor(placed.place.node);
  if (link === null) return reportNotSent(shared, placed, 'the link is down');

  startLinkedAttempt(shared, { ...placed, active, stage: active.stage, link });
}

function startLinkedAttempt(shared: SharedState, linked: LinkedAttempt): void {
  const { active, stage, place } = linked;

  const sent = shared.environments.forNode(place.node, active);
  const inheritance = {
    variables: sent?.at(place.cwd),
    context: contextForNode(shared, place.node, stage.context),
    secretRecipients: secretRecipientsOf(shared, active, place.node, sent?.secretNames ?? []),
  };
  const attempt = newAttempt(sent, [...fileNotices(shared, linked), ...differenceNotices(place)]);
  active.attempt = attempt;

  journalStart(shared, linked);
  beginTry(shared, active, attempt, place.node);
  const connected = connectAttempt(shared, linked, attempt, 'start');
  announceStart(shared, linked);
  // No tunnel leads to a server here unless the user has been told of it.
  const backPorts = tunnelNoticeOf(place) === null ? [] : (inheritance.context?.ports?.back ?? []);
  shared.backPorts.note(place.lease, backPorts);
  watchPorts(shared, linked, backPorts);

  if (!runsInBackground(active.spec)) return sendStart(shared, linked, inheritance);

  // A background job may outlive this daemon, so its start must be on the disk before it happens.
  const sendIfConnected = (): void => {
    if (isStillConnected(shared, active, connected)) sendStart(shared, linked, inheritance);
    else reportNotSent(shared, linked, 'the link went down');
  };
  shared.store.sync().then(sendIfConnected, (error: unknown) => {
    reportNotSent(shared, linked, `the journal of jobs cannot be written: ${messageOf(error)}`);
  });
}

function reportNotSent({ post }: SharedState, { job, attempt }: AttemptKey, reason: string): void {
  post({ kind: 'start_not_written', job, attempt, reason });
}

function fileNotices(
  { projects }: SharedState,
  { job, attempt, place, active, stage }: LinkedAttempt,
): readonly string[] {
  const runsInTree = projects.returns.nodeOf({ job, attempt }) === place.node;
  return runsInTree ? (stage.tree?.notices ?? []) : otherFolderNotices(active.spec, place);
}

const differenceNotices = ({ name, differs = [] }: AttemptPlace): string[] =>
  differs.map((phrase) => `${name} ${phrase}`);

function journalStart(
  { origin, store }: SharedState,
  { job, attempt, place }: PlacedAttempt,
): void {
  const status = origin.statusOf(job, nowMs());
  // A slot is asked for only after the submission. The bound is a guard: the journal's schema
  // refuses a negative time.
  const queueMs = status === null ? 0 : Math.max(0, place.reservedAtMs - status.submittedAtMs);
  store.note({ e: 'started', job, attempt, place: placeEntryOf(place), queue_ms: queueMs });
}

function connectAttempt(
  shared: SharedState,
  linked: LinkedAttempt,
  attempt: Attempt,
  request: ConnectedAttempt['request'],
): ConnectedAttempt {
  const { active, place, link } = linked;
  if (attempt.watchers.length === 0)
    beginWatching({
      shared,
      active,
      attempt,
      place,
      key: linked,
      isTakenOver: request === 'attach',
    });

  const isFollower = shared.followed.of(active.job) !== undefined;
  attempt.longWaitMs = isFollower ? FOLLOWER_WAIT_MS : longWaitMsOf(active.spec, shared.config);
  attempt.connection = { node: place.node, attempt: linked.attempt, mux: link.mux, request };
  return attempt.connection;
}

function announceStart(shared: SharedState, { active, place }: LinkedAttempt): void {
  for (const notice of noticesForNewShell(shared, active))
    notifyClient(active, 'syncing', place.name, notice);

  const tunnelNotice = tunnelNoticeOf(place);
  if (tunnelNotice !== null) notifyClient(active, 'syncing', place.name, tunnelNotice);
}

function tunnelNoticeOf({ name, tunnelPhrase }: AttemptPlace): string | null {
  return tunnelPhrase === undefined ? null : `${name} ${tunnelPhrase}`;
}

function watchPorts(
  shared: SharedState,
  { active, job, attempt, place }: LinkedAttempt,
  back: readonly number[],
): void {
  const { node, name } = place;
  if (node === shared.self()) return;

  // The ports of a check or build are its own affair, and the same command may need them here.
  const wasSentAway = isAutomatic(active.spec) && active.prepared?.rerun === 'harmless';
  const mayPublish = active.prepared?.containers?.mayPublish || shared.followed.of(job);
  const containers = mayPublish && !wasSentAway ? containerSearchOf(shared, active, node) : null;
  shared.ports.origin.watch({
    job,
    attempt,
    node,
    name,
    comeHere: active.spec.ports === undefined && !wasSentAway,
    mayMissServers: active.attempt?.seen.isAwaitingServers?.() === true,
    forward: active.spec.forward,
    containers: containers ?? undefined,
    back,
    notify: (notice) => notifyClient(active, 'running', name, notice),
  });
}

function sendStart(shared: SharedState, linked: LinkedAttempt, inheritance: Inheritance): void {
  const { active, job, attempt, place, link } = linked;
  const streams = active.streams?.open(link.mux) ?? null;

  const isSent = link.send({
    t: 'job.start',
    job,
    attempt,
    lease: place.lease,
    spec: attemptSpecOf(active, inheritance, streams),
    cwd: place.cwd,
    streams,
    window_bytes: STREAM_WINDOW_BYTES,
  });
  if (!isSent) reportNotSent(shared, linked, 'the link is down');
}

function attemptSpecOf(
  active: ActiveJob,
  { variables, context, secretRecipients }: Inheritance,
  streams: AttemptStreams | null,
): AttemptSpec {
  const { group, shell, unrecorded, serves } = active.spec;
  return {
    ...executionOf(active.spec),
    ...variables,
    context,
    group,
    shell,
    unrecorded,
    serves,
    timeout_ms: active.secondTry?.leftMs ?? active.spec.timeout_ms,
    ...(active.prepared?.checks?.codes === 'noted' && { notes_codes: true }),
    ...(needsCountOfSkips(active) && { counts_skips: true }),
    reconnect_ms: active.attempt?.longWaitMs,
    stdin: streams !== null && streams.stdin !== null,
    nesting: active.entry.nesting,
    secret_recipients: secretRecipients,
  };
}

/**
 * Asks the executor to go on with an attempt over new streams.
 * @param active undefined if no job waits for the attempt any more, which then gets no streams
 */
export function attachAttempt(
  shared: SharedState,
  placed: PlacedAttempt,
  active: ActiveJob | undefined,
): void {
  const { job, attempt, place } = placed;
  const link = shared.jobLinks.executor(place.node);
  // The link is down again, which the scheduler learns by `link_down`.
  if (link === null) return;

  // The job may have gone to the background since it was sent. Saying so twice does no harm.
  if (active !== undefined && runsInBackground(active.spec))
    link.send({ t: 'job.detach', job, attempt });

  if (active?.stage.at === 'scheduled') {
    const linked = { ...placed, active, stage: active.stage, link };
    active.attempt ??= newAttempt();
    if (isTakenOver(active, place)) beginTry(shared, active, active.attempt, place.node);
    connectAttempt(shared, linked, active.attempt, 'attach');
    watchPorts(shared, linked, shared.backPorts.of(place.lease));
  }

  const received = active?.streams?.received ?? NO_OUTPUT;
  const streams = active?.streams?.open(link.mux) ?? null;
  link.send({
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
