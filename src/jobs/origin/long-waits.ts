// The executor of a shell, or of a command typed at a terminal, waits longer for a lost origin,
// such as a sleeping laptop. A shell also survives the closing of its terminal.
import { isTooOldFor } from '../../protocol/features.ts';
import { type JobSpec, runsInBackground } from '../../protocol/jobs/job-spec.ts';
import type { Config } from '../../settings/config-schema.ts';
import { cliCommand, MS_PER_SECOND } from '../../util/index.ts';
import { limitAdvice, waitsLong } from '../rules/node-away-text.ts';
import type { AttemptPlace } from '../rules/scheduling/origin-job.ts';
import type { ActiveJob } from './active-job.ts';
import type { SharedState } from './shared-state.ts';

/** Whether the job goes to the background when its client is gone, instead of being ended. */
export const outlastsClient = ({ shell, terminal }: JobSpec): boolean =>
  shell === true && terminal !== null;

/**
 * How long this link's executor should wait for a lost origin; undefined if its own
 * `jobs.reconnect_s` applies.
 */
export function longWaitMsAt(
  link: { readonly protocol?: number },
  spec: JobSpec,
  { jobs }: Config,
): number | undefined {
  return waitsLong(spec) && !isTooOldFor(link, 'lastingShells')
    ? jobs.terminal_reconnect_s * MS_PER_SECOND
    : undefined;
}

function olderLimitNotice(node: string, origin: string): string {
  const isLongWait = false;
  return `${node} has an earlier release, which also ends a shell or command if ${origin} is away for a minute: update it. There, ${limitAdvice(isLongWait)}`;
}

/**
 * Tells a new shell of earlier ones that still run, and if its node is too old to wait long. Other
 * jobs get no notices.
 */
export function noticesForNewShell(
  shared: SharedState,
  active: ActiveJob,
  place: AttemptPlace,
): string[] {
  if (!outlastsClient(active.spec)) return [];

  const notices = [...shared.jobs.values()].filter(isShellInBackground).map(({ job }) => {
    const node = shared.origin.nodeNameOf(job) ?? 'its node';
    return `an earlier shell of yours still runs on ${node}: \`${cliCommand(`attach ${job}`)}\` comes back to it`;
  });
  const isNodeTooOld = active.longWaitMs === undefined;
  if (isNodeTooOld) notices.push(olderLimitNotice(place.name, shared.name));
  return notices;
}

const isShellInBackground = ({ spec, endRequest }: ActiveJob): boolean =>
  outlastsClient(spec) && runsInBackground(spec) && endRequest === null;
