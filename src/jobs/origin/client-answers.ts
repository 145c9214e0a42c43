// Builds the origin's answers for clients whose job is unfinished, or that reconnect after it has
// ended.
import { type JobId, MeshError, cliCommand } from '../../util/index.ts';
import type { Origin } from '../rules/scheduling/origin.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import { awayText } from '../rules/node-away-text.ts';
import { runObjectOf } from '../rules/run-object.ts';
import { itemOf } from './groups.ts';
import { noticesOf, type ActiveJob, type OriginServiceOptions, factsOfJob } from './active-job.ts';
import { RESERVE_TIMEOUT_MS } from '../rules/scheduling/slot-search.ts';
import type { GroupEvent, JobEvent, RunObject } from '../../protocol/control-socket.ts';
import type { JobView } from '../rules/scheduling/origin-job.ts';
import { viewFromJournal, withEarlierRunTime } from './earlier-jobs.ts';
import { liveRecordOf } from './records/job-records.ts';
import type { OutputBytes } from './origin-streams.ts';
import { earlyTunnelNotice } from '../../commands/index.ts';

/** How long a background submission waits until nodes have answered, or count as silent. */
const FIRST_ANSWER_MS_MAX = RESERVE_TIMEOUT_MS + 500;
const NEWS_MAX = 12;

export function recordOfActive(
  node: OriginServiceOptions,
  active: ActiveJob,
  atMs = nowMs(),
): JobRecord {
  const record = withEarlierRunTime(recordOfStage(node, active, atMs), active.entry);
  const away = node.origin.awayOf(active.job, atMs);
  return away === null ? record : { ...record, detail: awayText(away), away };
}

function recordOfStage(node: OriginServiceOptions, active: ActiveJob, atMs: number): JobRecord {
  const { job, entry, stage, streams, lastItem } = active;
  // A group whose last item is still running is shown with only that item's command.
  const { spec } = lastItem === undefined ? active : itemOf(active, lastItem);
  if (stage.at === 'returning') return stage.reported;
  const { ports = [], notices: ofPorts = [] } = node.ports?.origin.of(job) ?? {};
  const notices = [...new Set([...ofPorts, ...noticesOf(active), ...active.news])];
  const facts = { ...factsOfJob(node, entry, spec), notices };
  const record = liveRecordOf(
    viewOf(node, active, atMs),
    { ...facts, received: streams?.received ?? null },
    atMs,
  );
  if (ports.length > 0) return { ...record, ports };
  return stage.at === 'reading' && stage.waitsFor !== undefined
    ? { ...record, detail: stage.waitsFor }
    : record;
}

function viewOf(
  node: OriginServiceOptions,
  { job, entry, stage, steps }: ActiveJob,
  atMs: number,
): JobView | null {
  if (stage.at === 'scheduled') return node.origin.view(job, atMs);
  const isOfEarlierDaemon = steps === null;
  return isOfEarlierDaemon
    ? viewFromJournal(entry, 'is taken over: the daemon of this node started again', atMs)
    : null;
}

/**
 * Sends a notice to all who follow an unfinished job: to its client as an event, and to `logs -f`,
 * `attach`, `job_output` and the page through its record. Those readers tell notices apart by text,
 * so a repeated one gets the time of day. A notice that also belongs in the result must be added to
 * `active.notices` as well.
 */
export function notifyFollowers(node: OriginServiceOptions, active: ActiveJob, text: string): void {
  const isRepeated = active.news.some((one) => one.startsWith(text));
  const notice = isRepeated
    ? `${text} (again at ${new Date().toTimeString().slice(0, 'hh:mm:ss'.length)})`
    : text;
  if (active.news.includes(notice)) return;
  active.news = [...active.news, notice].slice(-NEWS_MAX);
  // Clients act on the state of every event, for example by leaving the terminal's raw mode, so it
  // must be true.
  const { state, executed_on: name } = recordOfActive(node, active);
  if (state !== 'finished')
    active.client?.onEvent({ kind: 'state', state, node: name, detail: notice, notice });
}

/**
 * Answers the client's `submit` with the job's current state. The client gets no further events.
 */
export function answerUnfinished(node: OriginServiceOptions, active: ActiveJob): void {
  const { stage } = active;
  // The job has not been sent, so the client would miss the notice about its tunnels `back` to
  // servers here.
  const back =
    stage.at === 'scheduled' && stage.sent === null ? (stage.context?.ports?.back ?? []) : [];
  const run = runObjectOf(recordOfActive(node, active));
  active.client?.resolve(
    back.length === 0 ? run : { ...run, notices: [...run.notices, earlyTunnelNotice(back)] },
  );
  active.client = null;
}

/**
 * For a background job: waits while nodes are asked for a slot, so that the client learns whether
 * it got one.
 */
export async function waitForFirstAnswer(
  origin: Origin,
  active: ActiveJob,
  result: Promise<RunObject>,
): Promise<void> {
  const { client } = active;
  const isAsked = (): boolean => origin.view(active.job, nowMs())?.state === 'reserving';
  if (client === null || !isAsked()) return;
  let timer: NodeJS.Timeout | undefined;
  const answered = new Promise<void>((resolve) => {
    timer = setTimeout(resolve, FIRST_ANSWER_MS_MAX);
    const onEvent = (event: JobEvent | GroupEvent): void => {
      client.onEvent(event);
      if (!isAsked()) resolve();
    };
    active.client = { ...client, onEvent };
  });
  await Promise.race([answered, result]);
  clearTimeout(timer);
}

/** The answer for a client that comes back to a job that has ended or gone to the background. */
export function lateAnswer(job: JobId, record: JobRecord | null, received: OutputBytes): RunObject {
  if (record === null) {
    throw new MeshError(
      'job_unknown',
      `no job ${job} was under way here; what became of it is not known`,
    );
  }
  const object = runObjectOf(record);
  const missing = record.stdout_bytes - received.stdout + (record.stderr_bytes - received.stderr);
  if (record.state !== 'finished' || missing <= 0) return object;
  const notice = `${missing} bytes of output came while nobody read: \`${cliCommand(`logs ${job}`)}\` has them`;
  return { ...object, notices: [...object.notices, notice] };
}
