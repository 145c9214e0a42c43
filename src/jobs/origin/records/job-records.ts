// Builds the records of jobs at their origin: what `jobs` lists, and what a client gets as its
// result. A `durable` job runs in the background. `serves` names the meshwork command, such as
// `cp`, for which a job works.
import { homedir } from 'node:os';
import {
  type ErrorCode,
  type JobId,
  type MeshId,
  type NodeId,
  bounded,
  countOf,
  escapeControls,
  isAtOrBelow,
} from '../../../util/index.ts';
import { staysBecause } from '../../rules/scheduling/route-text.ts';
import type { AttemptPlace, JobResult, JobView } from '../../rules/scheduling/origin-job.ts';
import type { StaysHere } from '../../../commands/rules/placement-request.ts';
import { DIFFERENCES_START } from '../../../sync/rules/package-differences.ts';
import type { Facts } from '../../../protocol/facts.ts';
import {
  ERROR_CHARS_MAX,
  NOTICE_CHARS_MAX,
  NOTICES_MAX,
  ROUTE_CHARS_MAX,
  SHOWN_COMMAND_CHARS_MAX,
  TOOLS_MAX,
  VENV_VARIABLES,
  WAITS_AT_MAX,
  type JobRecord,
} from '../../../protocol/job-record.ts';
import {
  type ClientEnvironment,
  PATH_CHARS_MAX,
  type JobSpec,
} from '../../../protocol/job-spec.ts';
import { ATTEMPTS_MAX, type JobEnded, type Outcome } from '../../../protocol/jobs.ts';
import { isInheritedVariable } from '../../../protocol/inherited-variables.ts';
import {
  executorDownText,
  isAdviceOn,
  originAwayText,
  waitsLong,
} from '../../rules/node-away-text.ts';
import { NO_RECORD, SHELL_COMMAND } from '../../rules/run-object.ts';
import { CANCELLED_CODE, endOfOutcome, type JobEnd, shownCommand } from '../../executor/job-end.ts';
import type { OutputBytes } from '../origin-streams.ts';
import { isPortNotice } from '../../../commands/index.ts';
import { MEASURED_FIELDS, pickFields } from '../../../protocol/result-fields.ts';

/** What the daemon knows of a job apart from the scheduler's state. */
export interface JobFacts {
  readonly job: JobId;
  readonly origin: { readonly id: NodeId; readonly name: string };
  readonly mesh?: MeshId | undefined;
  readonly spec: Pick<JobSpec, 'command' | 'durable'> & Partial<JobSpec>;
  readonly environment?: ClientEnvironment | null;
  readonly projectOf?: ((cwd: string) => string) | undefined;
  /** Wall clock, milliseconds. */
  readonly submittedMs: number;
  readonly factsOf: (node: NodeId) => Facts | null;
  readonly notices: readonly string[];
  /** How much output of the last attempt has arrived here; null if nobody read it. */
  readonly received: OutputBytes | null;
}

export interface RecordContext extends JobFacts {
  readonly finishedMs: number;
  /** The outputs that the client stopped reading, as in `run … | head`. */
  readonly unread?: readonly (keyof OutputBytes)[];
  /**
   * Whether this node asked to cancel the job. If not, a cancelled attempt means that its node went
   * down.
   */
  readonly cancelAsked: boolean;
  readonly lostBecause: string | null;
  readonly staysHere: StaysHere | null;
  readonly onFailure: readonly string[];
  /**
   * Filters the project's recurring notices down to those not shown recently. Without it, all are
   * shown.
   */
  readonly due?: (recurring: readonly string[]) => readonly string[];
}

export function recordOf(result: JobResult, context: RecordContext): JobRecord {
  const place = 'place' in result ? result.place : null;
  const end = endOf(result, context);
  const ended = result.kind === 'ended' ? result.ended : null;
  return {
    ...recordOfSubmission(context),
    finished_ms: context.finishedMs,
    state: 'finished',
    return_code: end.returnCode,
    signal: end.signal,
    reason: end.reason,
    error: boundedError(end) ?? outputLossError(result, context),
    notices: boundedNotices(noticesOf(result, context)),
    ...placeFacts(place, context),
    attempt: Math.min(result.attempts, ATTEMPTS_MAX),
    attempts: result.attempts,
    route: bounded(result.route, ROUTE_CHARS_MAX),
    auto_routed: result.automatic,
    stdout_bytes: ended?.stdout_bytes ?? context.received?.stdout ?? 0,
    stderr_bytes: ended?.stderr_bytes ?? context.received?.stderr ?? 0,
    truncated: (ended?.truncated ?? false) || lostOutput(result, context),
    queue_ms: Math.round(result.queueMs),
    dispatch_ms: Math.round(result.dispatchMs),
    sync_ms: Math.round(result.syncMs),
    duration_ms: Math.round(ended?.duration_ms ?? 0),
    ...pickFields(MEASURED_FIELDS, ended),
  };
}

/**
 * Makes the record of an unfinished job.
 * @param view null while the project is being read
 */
export function liveRecordOf(view: JobView | null, facts: JobFacts, nowMs: number): JobRecord {
  const plain = { ...recordOfSubmission(facts), notices: boundedNotices(facts.notices) };
  if (view === null)
    return { ...plain, state: 'preparing', detail: 'reads what placement needs to know' };
  const { place, isSent } = view;
  return {
    ...plain,
    state: RECORD_STATES[view.state],
    detail: bounded(view.detail, NOTICE_CHARS_MAX),
    queue_position: view.queuePosition,
    notices: boundedNotices([
      ...facts.notices,
      ...view.reruns.map((text) => `${text}; it is run again`),
    ]),
    ...placeFacts(place, facts),
    // The directory on the executor is known only once the files are there.
    ...(isSent ? {} : { cwd: null }),
    attempt: isSent ? view.attempt : view.attempt - 1,
    attempts: isSent ? view.attempt : view.attempt - 1,
    route: bounded(view.route, ROUTE_CHARS_MAX),
    auto_routed: view.automatic,
    stdout_bytes: facts.received?.stdout ?? 0,
    stderr_bytes: facts.received?.stderr ?? 0,
    queue_ms: Math.round(Math.max(0, (place?.reservedAtMs ?? nowMs) - view.submittedAtMs)),
    sync_ms: Math.round(view.syncMs),
    duration_ms: view.startedAtMs === null ? 0 : Math.round(Math.max(0, nowMs - view.startedAtMs)),
    waits_at: view.queuePosition === null ? undefined : view.waitsAt?.slice(0, WAITS_AT_MAX),
    slotless: view.slotless,
  };
}

/**
 * The record of a job that was reported with an unknown outcome, but turns out to be still running.
 */
export function resumedRecordOf(record: JobRecord, wallMs: number): JobRecord {
  return {
    ...record,
    state: 'running',
    detail: `runs on ${record.executed_on ?? 'its node'}, which was unreachable for long`,
    finished_ms: null,
    reason: null,
    error: null,
    duration_ms: runTimeMs(record, wallMs),
  };
}

/** How long the command of an unfinished job has run, by the wall clock. */
export const runTimeMs = (record: JobRecord, wallMs: number): number =>
  Math.max(0, wallMs - record.submitted_ms - record.queue_ms - record.sync_ms - record.dispatch_ms);

/** The record of a job whose real outcome arrived after it had been reported as unknown. */
export function lateRecordOf(
  record: JobRecord,
  place: AttemptPlace,
  ended: JobEnded,
  at: { readonly finishedMs: number; readonly cancelAsked: boolean },
): JobRecord {
  const isByNode = ended.outcome.kind === 'cancelled' && !at.cancelAsked;
  const end = isByNode ? lost(executorDownText(place.name)) : endOfOutcome(ended.outcome, place);
  return {
    ...record,
    finished_ms: at.finishedMs,
    late: true,
    return_code: end.returnCode,
    signal: end.signal,
    reason: end.reason,
    error: boundedError(end),
    notices: boundedNotices([
      ...withoutApplyAdvice(record).notices,
      'how it ended was unknown at first and came to be known later',
    ]),
    stdout_bytes: ended.stdout_bytes,
    stderr_bytes: ended.stderr_bytes,
    truncated: ended.truncated,
    duration_ms: Math.round(ended.duration_ms),
  };
}

export const withNotice = (record: JobRecord, notice: string): JobRecord => ({
  ...record,
  notices: boundedNotices([...record.notices, notice]),
});

/**
 * Removes the advice to run `meshwork apply`, because the changes were applied or newer advice
 * follows.
 */
export function withoutApplyAdvice(record: JobRecord): JobRecord {
  const isAdvice = (text: string): boolean => isAdviceOn(record.job, text);
  const { error, notices } = record;
  return {
    ...record,
    error: error !== null && isAdvice(error.message) ? null : error,
    notices: notices.filter((notice) => !isAdvice(notice)),
  };
}

export function outcomeText(outcome: Outcome): string {
  switch (outcome.kind) {
    case 'exited':
      return `exit ${outcome.code}`;
    case 'signaled':
      return outcome.signal;
    case 'timeout':
      return 'timed out';
    case 'cancelled':
      return 'ended on request';
    case 'spawn_failed':
    case 'unknown':
      return outcome.message;
  }
}

function recordOfSubmission(facts: JobFacts): JobRecord {
  const { job, origin, mesh, spec, projectOf } = facts;
  const { command, cwd } = spec;
  const commands = spec.group?.commands.map(shownCommand);
  const text =
    commands === undefined
      ? shownCommand(command)
      : `${commands.length} items: ${commands.join('; ')}`;
  return {
    job,
    origin_id: origin.id,
    origin: origin.name,
    command:
      spec.shell === true ? SHELL_COMMAND : bounded(spec.serves ?? text, SHOWN_COMMAND_CHARS_MAX),
    background: spec.durable,
    submitted_ms: facts.submittedMs,
    ...NO_RECORD,
    mesh,
    session: spec.submitter,
    batch: spec.batch,
    ...(spec.group === undefined ? {} : { group: job }),
    again:
      text.length <= SHOWN_COMMAND_CHARS_MAX && spec.group === undefined
        ? rerunInfoOf(facts)
        : undefined,
    project: cwd === undefined ? undefined : projectOf?.(cwd),
  };
}

/**
 * What is needed besides the command to run a job again; undefined if the job had special variables
 * or options.
 */
function rerunInfoOf({ spec, origin, environment }: JobFacts): JobRecord['again'] {
  const {
    cwd,
    target,
    env = {},
    named_env: named,
    requires,
    sync,
    timeout_ms: timeoutMs = null,
  } = spec;
  if (cwd === undefined || target === undefined || requires === undefined || sync == null)
    return undefined;
  const lists = [requires.capabilities, sync.include, sync.exclude, sync.outputs, spec.locks ?? []];
  const options = [
    requires.os,
    requires.arch,
    requires.cpus,
    requires.memory_bytes,
    sync.root,
    named,
    ...lists.flat(),
  ];
  const hasOwn = options.some((one) => one != null) || !Object.keys(env).every(isInheritedVariable);
  if (hasOwn || spec.shell !== undefined || !sync.returns || sync.clean || spec.ports === 'none')
    return undefined;
  const activated = VENV_VARIABLES.map((variable) => ({
    variable,
    folder: environment?.[variable] ?? '',
  })).find(({ folder }) => folder !== '' && folder.length <= PATH_CHARS_MAX);
  return {
    cwd,
    node: target.kind === 'node' ? target.node : target.kind === 'local' ? origin.id : null,
    timeout_ms: timeoutMs,
    ...(activated === undefined ? {} : { activated }),
  };
}

/**
 * The record's fields for the node, its system, the directory and the tools; none if no node is
 * chosen yet.
 */
function placeFacts(place: AttemptPlace | null, { factsOf }: Pick<JobFacts, 'factsOf'>) {
  if (place === null) return {};
  const facts = factsOf(place.node);
  return {
    executed_on: place.name,
    executed_on_id: place.node,
    os: facts?.os ?? null,
    arch: facts?.arch ?? null,
    cwd: bounded(place.cwd, PATH_CHARS_MAX),
    tools: Object.fromEntries(Object.entries(place.tools).slice(0, TOOLS_MAX)),
  };
}

const RECORD_STATES: Readonly<Record<JobView['state'], JobRecord['state']>> = {
  queued: 'queued',
  reserving: 'queued',
  syncing: 'syncing',
  starting: 'preparing',
  preparing: 'preparing',
  running: 'running',
  detached: 'running',
  cancelling: 'running',
};

const boundedError = ({ error }: JobEnd) =>
  error === undefined ? null : { ...error, message: bounded(error.message, ERROR_CHARS_MAX) };

function boundedNotices(notices: readonly string[]): string[] {
  const shown = notices.slice(0, NOTICES_MAX).map((notice) => bounded(notice, NOTICE_CHARS_MAX));
  if (notices.length <= NOTICES_MAX) return shown;
  // The list may have been cut before: then its last line says how many are missing.
  const more = Number(/^and (\d+) more notices$/.exec(notices[NOTICES_MAX - 1] ?? '')?.[1] ?? 1);
  shown[NOTICES_MAX - 1] = `and ${notices.length - NOTICES_MAX + more} more notices`;
  return shown;
}

/**
 * Derives reason, exit code and error. A command that was cancelled without this node's request
 * counts as lost.
 */
function endOf(
  result: JobResult,
  { cancelAsked, lostBecause, origin, spec }: RecordContext,
): JobEnd {
  if (result.kind === 'refused') return failed('refused', result.code, result.message);
  if (result.kind === 'unknown') return failed('unknown', 'unknown_outcome', result.message);
  if (result.kind === 'ended' && result.ended.outcome.kind !== 'cancelled')
    return endOfOutcome(result.ended.outcome, result.place);
  if (lostBecause !== null) return lost(lostBecause);
  if (result.kind === 'cancelled')
    return { reason: 'cancelled', returnCode: CANCELLED_CODE, signal: null };
  if (cancelAsked) return endOfOutcome(result.ended.outcome, result.place);
  // Exit code 130 would wrongly say that the user ended it.
  const { name } = result.place;
  const awayMs = result.ended.origin_away_ms;
  return lost(
    awayMs === undefined
      ? executorDownText(name)
      : originAwayText(name, origin.name, awayMs, waitsLong(spec)),
  );
}

function failed(reason: JobEnd['reason'], code: ErrorCode, message: string): JobEnd {
  return { reason, returnCode: null, signal: null, error: { code, message } };
}

const lost = (message: string): JobEnd => failed('lost', 'lost', message);

/**
 * Warns that a named node ran the job in a folder of its own, unless expected: in the home, or with
 * `--no-sync`.
 */
export function otherFolderNotices(
  { cwd, sync, shell }: Pick<JobSpec, 'cwd' | 'sync' | 'shell'>,
  { name, cwd: there, isOtherDirectory }: Pick<AttemptPlace, 'name' | 'cwd' | 'isOtherDirectory'>,
): readonly string[] {
  if (isOtherDirectory !== true || shell === true || sync === null || isAtOrBelow(cwd, homedir()))
    return [];
  const text = `this folder is in no project: ${name} used its own ${there}, and what changed there stays there`;
  return [`${text}. \`git init\` or \`--sync .\` sends yours`];
}

/**
 * The first sentence is enough for a notice. `route` has the whole text, such as the largest
 * folders.
 */
const staysNotice = ({ text }: StaysHere): string => `ran here: ${text.split('. ')[0] ?? text}`;

const INSTALL_REMEDY =
  'To make them alike, install here anew from the lockfile; --local runs the command with those here';

/** Drops the notices that apply to every command of the project and were shown recently. */
function withoutRepeated(
  notices: readonly string[],
  place: AttemptPlace,
  { staysHere, due }: RecordContext,
): string[] {
  const known = (place.differs ?? [])
    .filter((text) => !isPortNotice(text))
    .map((text) => `${place.name} ${text}`);
  if (staysHere?.code === 'sync') known.push(staysNotice(staysHere));
  const recurring = notices.filter(
    (one) => known.includes(one) || one.startsWith(DIFFERENCES_START),
  );
  const reported = due?.(recurring) ?? recurring;
  return notices.filter((one) => !recurring.includes(one) || reported.includes(one));
}

function noticesOf(result: JobResult, context: RecordContext): string[] {
  let notices = [
    ...context.notices.map((one) =>
      one.startsWith(DIFFERENCES_START) ? `${one}. ${INSTALL_REMEDY}` : one,
    ),
    ...result.reruns.map((text) => `${text}; it was run again`),
  ];
  const { staysHere } = context;
  // If the command's own words keep it here, there is nothing for the user to decide, and `route`
  // is enough.
  const isToDecide = staysHere !== null && staysHere.code !== 'files';
  if (isToDecide && staysBecause(result.route, staysHere)) notices.push(staysNotice(staysHere));
  if (result.kind !== 'ended') return notices;
  const { left_running: left, changed_dependencies: changed, truncated, outcome } = result.ended;
  const hasFailed = outcome.kind === 'exited' ? outcome.code !== 0 : outcome.kind !== 'cancelled';
  if (hasFailed) notices.push(...context.onFailure.filter((notice) => !notices.includes(notice)));
  else notices = withoutRepeated(notices, result.place, context);
  const { name } = result.place;
  if (changed !== undefined)
    notices.push(
      `the command changed dependencies on ${name} (${escapeControls(changed)}), which that node installs for itself: only --out brings such files home. To change those here, run it with --local`,
    );
  const processes = countOf(left, 'process', 'processes');
  if (left > 0)
    notices.push(`${processes} that the command left running ${left === 1 ? 'was' : 'were'} ended`);
  if (truncated && result.ended.lost !== true)
    notices.push(
      `${name} kept a part of the output only (its exec.output_max_bytes or jobs.output_max_bytes)`,
    );
  return notices;
}

/** The error of a command that ran, but whose output or changes did not all arrive. */
export const incompleteError = (message: string): NonNullable<JobRecord['error']> => ({
  code: 'incomplete',
  message: bounded(message, ERROR_CHARS_MAX),
});

function outputLossError(result: JobResult, context: RecordContext): JobRecord['error'] {
  if (result.kind === 'ended' && result.ended.lost === true) {
    return incompleteError(
      `part of the output was lost: the disk of ${result.place.name} could not keep it`,
    );
  }
  return lostOutput(result, context) ? incompleteError('part of the output was lost') : null;
}

/**
 * Whether output was lost on its way here. Output that the client stopped reading does not count as
 * lost.
 */
function lostOutput(result: JobResult, { received, unread = [] }: RecordContext): boolean {
  if (received === null) return false;
  if (result.kind !== 'ended' || result.ended.truncated) return false;
  const isShort = (name: keyof OutputBytes): boolean =>
    received[name] < result.ended[`${name}_bytes`];
  return (['stdout', 'stderr'] as const).some((name) => isShort(name) && !unread.includes(name));
}
