import { homedir } from 'node:os';
import {
  ARCH_ALIASES,
  MeshError,
  MIB,
  MS_PER_SECOND,
  nothingRun,
  OS_ALIASES,
  parseSize,
  cliCommand,
} from '../../util/index.ts';
import {
  checkedLocks,
  environmentOf,
  type JobTemplate,
  jobTemplateOf,
} from '../../client/job-spec.ts';
import { describeDestruction, destructionOf } from '../../commands/rules/destructive-commands.ts';
import { onlyAsksAboutMachine } from '../../commands/rules/machine-questions.ts';
import type { Command, Requirements, SyncSpec, Target } from '../../client/types.ts';
import type { DaemonSettings } from '../daemon-connection.ts';
import type { PlacementArguments } from './run-arguments.ts';
import type { ToolCall } from '../tool.ts';

/** As `cwd`, this names the home folder on the node that runs the command. */
const HOME_THERE = '~';

const badArgument = (what: string): MeshError => nothingRun('bad_argument', what);

export function shellLineOf(line: unknown): Extract<Command, { kind: 'line' }> {
  const refusal = (what: string): MeshError => nothingRun('bad_command', what);
  if (typeof line !== 'string') throw refusal('the command is not a string');
  if (line.trim() === '') throw refusal('the command is empty');
  if (line.includes('\0'))
    throw refusal('the command holds a NUL byte, which no shell can be given');
  return { kind: 'line', line };
}

/**
 * The shell line of a call. This guards against accidents and is no sandbox: it reads only the line.
 * @throws MeshError if it is none, may not run in a home folder, or would destroy a home folder or a disk on any node
 */
export function allowedCommand(
  given: unknown,
  { cwd, env, target, in_home: isInHome }: JobTemplate,
  settings: DaemonSettings,
): Command {
  const command = shellLineOf(given);
  // Such a job may run in this machine's home, which `[mcp] roots` does not allow.
  const isOfClusterBash = target.kind === 'bash' || target.kind === 'local';
  if (isInHome === true && isOfClusterBash && !onlyAsksAboutMachine(command))
    throw badArgument(
      'in this tool, cwd "~" is only for questions about a machine, such as `uptime`: give an absolute path, or use offload_to',
    );
  if (settings.allow_destructive) return command;

  const variables = { ...process.env, ...env };
  // The command may start in another node's home folder. That path is not known here, so the guard
  // judges the command as if it started in this machine's home folder.
  const home = homedir();
  const folders = isInHome === true ? [home, cwd] : [cwd];
  const [destruction] = folders.flatMap(
    (folder) => destructionOf(command.line, { cwd: folder, home, variables }) ?? [],
  );
  if (destruction === undefined) return command;
  const remedy = `If it is meant, ask your user to run it, or to run \`${cliCommand('config set mcp.allow_destructive true')}\` and \`${cliCommand('restart')}\``;
  throw new MeshError('refused', `${describeDestruction(destruction)}; nothing was run. ${remedy}`);
}

/** @throws MeshError if the arguments don't go together, or it may not run in that directory */
export async function requestedJob(
  args: PlacementArguments,
  target: Target,
  call: ToolCall,
  settings: DaemonSettings,
): Promise<JobTemplate> {
  const variables = environmentOf(args.env ?? [], call.env, 'env');
  const place =
    args.cwd === HOME_THERE
      ? await placeInHome(target, call)
      : { cwd: await call.directory.resolve(args.cwd, call) };

  return jobTemplateOf({
    ...place,
    ...variables,
    ...checkedLocks(args.lock === undefined ? [] : [args.lock], 'lock'),
    submitter: call.caller.session,
    from_mcp: true,
    target,
    requires: requirementsOf(args),
    priority: args.priority ?? 0,
    timeout_ms: Math.ceil((args.timeout_s ?? settings.timeout_s) * MS_PER_SECOND),
    sync: syncOf(args),
  });
}

/**
 * With `in_home`, a command starts in the home folder of its node. An item of a batch that stays on
 * this machine starts in the call's default directory instead, so that `[mcp] roots` holds. The
 * caller has asked for no work tree, so it does not matter that there may be several.
 */
async function placeInHome(
  target: Target,
  call: ToolCall,
): Promise<Pick<JobTemplate, 'cwd' | 'in_home'>> {
  const cwd = target.kind === 'any' ? await call.directory.usualFolder(call) : homedir();
  return { cwd, in_home: true };
}

const requirementsOf = (args: PlacementArguments): Requirements => ({
  os: args.requires_os === undefined ? null : OS_ALIASES[args.requires_os],
  arch: args.requires_arch === undefined ? null : ARCH_ALIASES[args.requires_arch],
  capabilities: args.requires ?? [],
  cpus: args.cpus ?? null,
  memory_bytes: args.mem === undefined ? null : memoryBytesOf(String(args.mem)),
});

function memoryBytesOf(size: string): number {
  const bytes = parseSize(size);
  if (!bytes.ok) throw badArgument(`\`mem\`: ${bytes.error}`);
  if (bytes.value < MIB)
    throw badArgument(`\`mem\` ${size} is less than 1M: give a unit, as in "512M" or "2G"`);
  return bytes.value;
}

function syncOf({ cwd, sync, outputs = [] }: PlacementArguments): Partial<SyncSpec> | null {
  if (sync !== false && cwd !== HOME_THERE) return { outputs };
  if (outputs.length === 0) return null;

  const cause = sync === false ? '`sync` false' : 'cwd "~"';
  throw badArgument(
    `\`outputs\` brings files back, and with ${cause} no files are copied: omit one of them`,
  );
}
