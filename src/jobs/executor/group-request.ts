import type { Launcher } from '../../processes/index.ts';
import type { Command, Group } from '../../protocol/jobs/job-spec.ts';
import type { Reason } from '../../protocol/jobs/jobs.ts';
import { reasonOf } from '../../protocol/jobs/refusal-reasons.ts';
import type { Config } from '../../settings/config-schema.ts';
import { KIB } from '../../util/index.ts';

/** A request to the runner has at most 1 MiB, and must also carry the environment. */
const ITEMS_BYTES_MAX = 256 * KIB;
/** Each request names a command, but the runner runs only the items of a group. */
const IDLE_COMMAND: Command = { kind: 'argv', argv: ['/bin/sh', '-c', ':'] };

/** The reasons why this node accepts no groups. The batch then sends their items one by one. */
export function groupRefusals(
  exec: Pick<Config['exec'], 'output_max_bytes'>,
  launcher: Pick<Launcher, 'elsewhere'>,
): Reason[] {
  const obstacles: string[] = [];
  if (launcher.elsewhere !== null) obstacles.push('it has a launcher');
  if (exec.output_max_bytes !== 0) obstacles.push('it limits the output of each command');

  return obstacles.map((why) =>
    reasonOf('not_accepted', `takes no groups of commands, since ${why}`),
  );
}

/**
 * Builds a group's part of the runner's request. The client resubmits items that don't fit, as
 * unstarted ones.
 */
export function groupRequest(
  group: Group,
  wrap: (item: Command) => Command,
): { command: Command; items: Group } {
  const commands: Command[] = [];
  let bytes = 0;
  for (const item of group.commands) {
    const command = wrap(item);
    bytes += Buffer.byteLength(JSON.stringify(command));
    if (bytes > ITEMS_BYTES_MAX && commands.length > 0) break;
    commands.push(command);
  }
  return { command: IDLE_COMMAND, items: { ...group, commands } };
}
