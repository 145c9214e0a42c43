// The executor of a shell, or of a command typed at a terminal, waits longer for a lost origin,
// such as a sleeping laptop. A shell also survives the closing of its terminal.
import { type JobSpec, runsInBackground } from '../../protocol/jobs/job-spec.ts';
import type { Config } from '../../settings/config-schema.ts';
import { cliCommand, MS_PER_SECOND } from '../../util/index.ts';
import { waitsLong } from '../rules/node-away-text.ts';
import type { ActiveJob } from './active-job.ts';
import type { SharedState } from './shared-state.ts';

/** Whether the job goes to the background when its client is gone, instead of being ended. */
export const outlastsClient = ({ shell, terminal }: JobSpec): boolean =>
  shell === true && terminal !== null;

/** How long the executor should wait for a lost origin; undefined if its own `jobs.reconnect_s` applies. */
export const longWaitMsOf = (spec: JobSpec, { jobs }: Config): number | undefined =>
  waitsLong(spec) ? jobs.terminal_reconnect_s * MS_PER_SECOND : undefined;

/** Tells a new shell of earlier ones that still run. Other jobs get no notices. */
export function noticesForNewShell(shared: SharedState, active: ActiveJob): string[] {
  if (!outlastsClient(active.spec)) return [];

  return [...shared.jobs.values()].filter(isShellInBackground).map(({ job }) => {
    const node = shared.origin.nodeNameOf(job) ?? 'its node';
    return `an earlier shell of yours still runs on ${node}: \`${cliCommand(`attach ${job}`)}\` comes back to it`;
  });
}

const isShellInBackground = ({ spec, endRequest }: ActiveJob): boolean =>
  outlastsClient(spec) && runsInBackground(spec) && endRequest === null;
