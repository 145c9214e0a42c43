// The messages about jobs whose node is out of reach or was shut down, and about results that
// arrive late.
import { formatDuration, MS_PER_SECOND, cliCommand, shortened } from '../../util/index.ts';
import type { JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { NodeAway, JobRecord } from '../../protocol/jobs/job-record.ts';

export const originDownText = (node: string): string =>
  `the daemon of ${node} went down: what had been started of the command was ended`;

export const executorDownText = (node: string): string =>
  `${node} ended the command before it was done, as it went down: it ran in part`;

/**
 * Whether `jobs.terminal_reconnect_s` applies: to shells and commands `typed` at a terminal, unless
 * they retry.
 */
export const waitsLong = ({ shell, typed, retries = 0 }: Partial<JobSpec>): boolean =>
  (shell === true || typed === true) && retries === 0;

/** Names the setting that limits the wait for a lost link, and the way around it. */
export const limitAdvice = (isLong: boolean): string =>
  `jobs.${isLong ? 'terminal_' : ''}reconnect_s sets how long a command waits; one that is run with --background has no such limit`;

const SECONDS_SHOWN_MS_MAX = 120 * MS_PER_SECOND;
const waitText = (ms: number): string =>
  ms > SECONDS_SHOWN_MS_MAX ? formatDuration(ms) : `${Math.round(ms / MS_PER_SECOND)} s`;

export const originAwayText = (node: string, origin: string, awayMs: number): string =>
  `${origin} was away for more than ${waitText(awayMs)}, so ${node} ended the command: it ran in part`;

export const originAwayTextWithAdvice = (
  node: string,
  origin: string,
  awayMs: number,
  isLong: boolean,
): string => `${originAwayText(node, origin, awayMs)}. ${limitAdvice(isLong)}`;

/** Whether a job is `lost` because a node was shut down. */
export const endedByShutdown = ({ error }: Pick<JobRecord, 'error'>): boolean =>
  error?.kind === 'node_down';

/**
 * Says that a job's node is out of reach, what follows if it stays so, and when; or that it only
 * restarts.
 */
export function awayText(away: NodeAway): string {
  if (away.restarting === true) return `${away.node} is restarting its daemon; its jobs go on`;
  const time = waitText(away.in_ms);
  if (away.runs_here === true)
    return `${silenceText(away)}; if it stays so, the command runs again locally in ${time}`;

  const outlooks: Readonly<Record<NodeAway['fate'], string>> = {
    ends: `if it stays so, its foreground commands end in ${time}`,
    given_up: `if it stays so, the command is given up in ${time}`,
    unknown: `its background jobs may go on, but if it stays so, they count as unknown in ${time}`,
    not_begun: `the command has not begun there; if it stays so, it goes back to the queue within ${time}`,
    changes_wait: `the command has ended there; if it stays so, the wait for its changes ends within ${time}`,
  };
  return `${silenceText(away)}; ${outlooks[away.fate]}`;
}

/** Such as `tower is unreachable (silent for 12 s)`. */
export const silenceText = ({
  node,
  silent_ms: silentMs,
}: Pick<NodeAway, 'node' | 'silent_ms'>): string =>
  `${node} is unreachable${silentMs === undefined ? '' : ` (silent for ${waitText(silentMs)})`}`;

export const awayAfter = (away: NodeAway, passedMs: number): NodeAway => ({
  ...away,
  in_ms: Math.max(0, away.in_ms - passedMs),
  ...(away.silent_ms !== undefined && { silent_ms: away.silent_ms + passedMs }),
});

/**
 * For a cancelled job whose end is not waited for any longer.
 * @param silentMs null if the node is in reach
 */
export function mayStillRunText(node: string, silentMs: number | null): string {
  if (silentMs === null) return `${node} did not say that the command is gone: it may still run`;
  const silence = silenceText({ node, silent_ms: silentMs });
  return `${silence}, so the command may still run there; it is ended once ${node} is back`;
}

export const backText = (node: string): string => `${node} is back`;

export const lastRemedyOf = ({ notice_facts: facts }: Pick<JobRecord, 'notice_facts'>) =>
  facts?.remedies?.at(-1);

const LATE_COMMAND_CHARS_MAX = 40;

/** Whether a job has ended by itself, and was closed although its changes had not come home. */
export const hasPendingChanges = ({ error }: JobRecord): boolean => error?.kind === 'changes_wait';

/**
 * The message for a job whose outcome or changes were late: how it ended, and how to get changes
 * that still wait.
 */
export function lateText(record: JobRecord): string {
  const { job, command, executed_on: node, reason, return_code: code, signal } = record;
  const shownCommand = shortened(command, LATE_COMMAND_CHARS_MAX);
  const ends = {
    exited: `exit ${code}`,
    signaled: signal,
    timeout: 'it timed out',
    unknown: 'how is not known',
  };
  const end =
    reason !== null && reason in ends
      ? ends[reason as keyof typeof ends]
      : 'it was ended before it was done';
  // A later command on that node may have brought the changes meanwhile.
  const advice = hasPendingChanges(record)
    ? `its changes were not copied back: \`${cliCommand(`apply ${job}`)}\` brings what is missing`
    : lastRemedyOf(record);
  return `job ${job} (${shownCommand.replaceAll('\n', ' ')}) has ended on ${node}: ${end}${advice === undefined ? '' : `; ${advice}`}`;
}
