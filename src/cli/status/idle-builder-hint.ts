// Tells the user of a Mac, once, why a Linux builder gets none of their commands.
import { existsSync, writeFileSync } from 'node:fs';
import type { NodeReport, StatusReport } from '../../client/types.ts';
import { ifThere } from '../../platform/files/if-there.ts';
import { cliCommand } from '../../util/index.ts';

/** `status` has to work on a full or read-only disk. The hint then comes again the next time. */
const CANNOT_WRITE: readonly string[] = ['ENOSPC', 'EDQUOT', 'EROFS', 'EACCES', 'EPERM'];

/**
 * Adds the hint to the notices, if a builder stands idle and the hint was never given.
 * @param markerFile the file whose existence says that the hint was given
 */
export function withIdleBuilderHint(status: StatusReport, markerFile: string): StatusReport {
  const builder = idleBuilderOf(status);
  if (builder === undefined || existsSync(markerFile)) return status;
  ifThere(() => writeFileSync(markerFile, '', { mode: 0o600 }), CANNOT_WRITE);
  return { ...status, notices: [...status.notices, hintAbout(builder)] };
}

function idleBuilderOf({ nodes, local_node: ownId }: StatusReport): NodeReport | undefined {
  const isMac = nodes.some(({ id, os }) => id === ownId && os === 'darwin');
  if (!isMac) return undefined;
  return nodes.find((node) => node.os === 'linux' && takesJobs(node) && node.jobs_running === 0);
}

function takesJobs({ reachable, roles, slots, draining }: NodeReport): boolean {
  return reachable && roles.includes('run') && (slots ?? 0) > 0 && draining !== true;
}

function hintAbout({ name }: NodeReport): string {
  return [
    `${name} stands idle: it runs Linux, and commands keep to this platform unless you allow another.`,
    `To send it a project's tests and checks, set [route] os = "any" in .meshwork.toml.`,
    `To send it one command, use \`${cliCommand('run --os linux -- COMMAND')}\`.`,
    'This is said only once; see docs/macs-and-builder.md',
  ].join(' ');
}
