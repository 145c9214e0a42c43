import { earlyTunnelNotice } from '../../commands/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { waitUpTo } from '../../platform/pause.ts';
import type { GroupEvent, JobEvent, RunObject } from '../../protocol/control-reports.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import { runsInBackground } from '../../protocol/jobs/job-spec.ts';
import { cliCommand, type JobId, MeshError } from '../../util/index.ts';
import { awayText } from '../rules/node-away-text.ts';
import { runObjectOf } from '../rules/run-object.ts';
import type { JobStatus } from '../rules/scheduling/origin-job.ts';
import type { Origin } from '../rules/scheduling/origin.ts';
import { RESERVE_TIMEOUT_MS } from '../rules/scheduling/answer-times.ts';
import { stdoutWaitsNotices } from '../rules/tries/try-texts.ts';
import {
  type ActiveJob,
  addResultNotice,
  connectedAttemptOf,
  isFromEarlierDaemon,
  noticesOf,
  portsTunnelledBack,
} from './active-job.ts';
import { statusFromJournal, withEarlierRunTime } from './earlier-jobs.ts';
import { itemOf } from './groups.ts';
import { firstTryForReaders } from './job-tries.ts';
import { factsOfJob, type OriginServiceOptions } from './shared-state.ts';
import type { OutputBytes } from './origin-streams.ts';
import { liveRecordOf } from './records/job-records.ts';

/** This margin lets the scheduler give up on a silent node before the client is answered. */
const AFTER_RESERVE_TIMEOUT_MS = 500;
/** How long a background submission waits for a slot. Slower nodes are not awaited. */
const RESERVING_WAIT_MS_MAX = RESERVE_TIMEOUT_MS + AFTER_RESERVE_TIMEOUT_MS;
const LIVE_NOTICES_MAX = 12;

export function recordOfActive(
  shared: OriginServiceOptions,
  active: ActiveJob,
  atMs = nowMs(),
): JobRecord {
  const ofStage = withEarlierRunTime(recordOfStage(shared, active, atMs), active.entry);
  const firstTry = firstTryForReaders(shared, active, ofStage);
  const record = firstTry === undefined ? ofStage : { ...ofStage, first_try: firstTry };
  const away = shared.origin.awayOf(active.job, atMs);
  return away === null ? record : { ...record, detail: awayText(away), away };
}

function recordOfStage(shared: OriginServiceOptions, active: ActiveJob, atMs: number): JobRecord {
  const { job, entry, stage, streams, runningLastItem } = active;
  if (stage.at === 'returning') return stage.shownRecord;

  // A group whose last item is still running is shown with only that item's command.
  const { spec } = runningLastItem === undefined ? active : itemOf(active, runningLastItem);
  const { ports, notices: portNotices } = shared.ports.origin.of(job);
  const notices = [...new Set([...portNotices, ...noticesOf(active), ...active.liveNotices])];
  const facts = {
    ...factsOfJob(shared, entry, spec),
    notices,
    received: streams?.received ?? null,
  };
  const live = liveRecordOf(schedulerStatusOf(shared, active, atMs), facts, atMs);
  const record = spec.forward === undefined ? live : { ...live, port_notice: portNotices[0] };

  if (ports.length > 0) return { ...record, ports };
  if (stage.at === 'examining' && stage.waitsFor !== undefined)
    return { ...record, detail: stage.waitsFor };
  return record;
}

function schedulerStatusOf(
  shared: OriginServiceOptions,
  active: ActiveJob,
  atMs: number,
): JobStatus | null {
  if (active.stage.at === 'scheduled') return shared.origin.statusOf(active.job, atMs);
  if (!isFromEarlierDaemon(active)) return null;
  return statusFromJournal(active.entry, 'goes on after a restart of the daemon', atMs);
}

export type ClientState = Extract<JobEvent, { kind: 'state' }>['state'];

/**
 * Has the job's client print a notice.
 * @param state must be the true one: clients act on it, as by leaving the terminal's raw mode
 */
export function notifyClient(
  { client }: ActiveJob,
  state: ClientState,
  nodeName: string | null,
  notice: string,
): void {
  client?.onEvent({ kind: 'state', state, node: nodeName, detail: notice, notice });
}

/**
 * Sends a notice to all who follow an unfinished job: to its client as an event, and to `logs -f`,
 * `attach`, `job_output` and the page through its record. It is not added to the job's result.
 */
export function notifyFollowers(
  shared: OriginServiceOptions,
  active: ActiveJob,
  text: string,
): void {
  // Readers of the record tell notices apart by their text, so a repeated one gets the time of day.
  // If it is repeated again within the same second, it is dropped.
  const isRepeated = active.liveNotices.some((earlier) => earlier.startsWith(text));
  const notice = isRepeated ? `${text} (again at ${timeOfDay()})` : text;
  if (active.liveNotices.includes(notice)) return;
  active.liveNotices = [...active.liveNotices, notice].slice(-LIVE_NOTICES_MAX);

  const { state, executed_on: nodeName } = recordOfActive(shared, active);
  if (state !== 'finished') notifyClient(active, state, nodeName, notice);
}

/** Like `notifyFollowers`, but only once for each text, and the job's result has the notice, too. */
export function announceNotice(
  shared: OriginServiceOptions,
  active: ActiveJob,
  notice: string,
): void {
  if (active.resultNotices.includes(notice)) return;

  addResultNotice(active, notice);
  notifyFollowers(shared, active, notice);
}

const timeOfDay = (): string => new Date().toTimeString().slice(0, 'hh:mm:ss'.length);

/** Answers the client's `submit` with the job's present state. The client gets no more events. */
export function answerUnfinished(shared: OriginServiceOptions, active: ActiveJob): void {
  const record = recordOfActive(shared, active);
  const run = runObjectOf(record);
  // Tunnels are announced when the job is sent. A client that leaves before would miss that.
  const unannouncedPorts = connectedAttemptOf(active) === null ? portsTunnelledBack(active) : [];
  const tunnelNotices = unannouncedPorts.length === 0 ? [] : [earlyTunnelNotice(unannouncedPorts)];
  // A client that has submitted a background job expects no output.
  const waitNotices = runsInBackground(active.entry.spec) ? [] : stdoutWaitsNotices(record);

  active.client?.resolve({ ...run, notices: [...run.notices, ...tunnelNotices, ...waitNotices] });
  active.client = null;
}

/**
 * For a background job: waits while nodes are asked for a slot, so that the client learns whether
 * it got one.
 */
export async function waitWhileReserving(
  origin: Origin,
  active: ActiveJob,
  jobFinished: Promise<RunObject>,
): Promise<void> {
  const { client } = active;
  const isReserving = (): boolean => origin.statusOf(active.job, nowMs())?.state === 'reserving';
  if (client === null || !isReserving()) return;

  // Each change of state sends the client an event.
  const reservingEnded = new Promise<void>((resolve) => {
    const onEvent = (event: JobEvent | GroupEvent): void => {
      client.onEvent(event);
      if (!isReserving()) resolve();
    };
    active.client = { ...client, onEvent };
  });

  await waitUpTo(Promise.race([reservingEnded, jobFinished]), RESERVING_WAIT_MS_MAX);
}

/** The answer for a client that comes back to a job that has ended or gone to the background. */
export function lateAnswer(job: JobId, record: JobRecord | null, received: OutputBytes): RunObject {
  if (record === null) {
    throw new MeshError(
      'job_unknown',
      `no job ${job} was under way here; what became of it is not known`,
    );
  }

  const run = runObjectOf(record);
  const writtenBytes = record.stdout_bytes + record.stderr_bytes;
  const missedBytes = writtenBytes - (received.stdout + received.stderr);
  if (record.state !== 'finished' || missedBytes <= 0) return run;

  const notice = `${missedBytes} bytes of output came while nobody read: \`${cliCommand(`logs ${job}`)}\` has them`;
  return { ...run, notices: [...run.notices, notice] };
}
