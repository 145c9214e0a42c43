import { type Command, Option } from 'commander';
import { VERSION } from '../client/daemon-control.ts';
import { addAddCommand } from './mesh/add-command.ts';
import { addAuditCommand } from './mesh/audit-command.ts';
import { addCopyCommand } from './transfer/copy-command.ts';
import { addDoctorCommand } from './mesh/doctor-command.ts';
import { addCompletionCommands } from './help/completion.ts';
import { addDrainCommands } from './mesh/drain-command.ts';
import { groupCommands } from './help/help-groups.ts';
import { addHookCommand } from './hook-command.ts';
import { addLinkCommand } from './mesh/link-command.ts';
import {
  downCommand,
  inviteCommand,
  joinCommand,
  type JoinOptions,
  leaveCommand,
  upCommand,
} from './mesh/mesh-commands.ts';
import { addMemberCommands } from './mesh/member-commands.ts';
import { addAttachCommand } from './attach/attach-command.ts';
import { addShellCommand } from './attach/shell-command.ts';
import { addPortsCommand } from './transfer/ports-command.ts';
import { removeWorkspacesCommand, secretsCommand, unmarkCommand, workspacesCommand } from './project-commands.ts';
import { restartCommand } from './mesh/restart-command.ts';
import { addServiceCommand } from './mesh/service-command.ts';
import { addSetupCommand } from './setup-command.ts';
import { addShelfCommands } from './shelf-commands.ts';
import type { UpOptions } from './mesh/up-flags.ts';
import { addUiCommand } from './ui-command.ts';
import { type CliParts, example, repeat, type Wiring } from './command-context.ts';

/** Adds all commands that are not in QUICK of first-word.ts. The build for the quick commands lacks this file. */
export function addOtherCommands(program: Command, wiring: Wiring, parts: CliParts): void {
  addMeshCommands(program, wiring, parts);
  addMemberCommands(program, wiring);
  addAddCommand(program, wiring);
  addLinkCommand(program, wiring);
  addDrainCommands(program, wiring);
  addShellCommand(program, wiring);
  addAttachCommand(program, wiring);
  addPortsCommand(program, wiring);
  addCopyCommand(program, wiring);
  addProjectCommands(program, wiring);
  addShelfCommands(program, wiring);
  addServiceCommand(program, wiring);
  addAuditCommand(program, wiring);
  addDoctorCommand(program, wiring, parts.examine);
  addUiCommand(program, wiring, parts.startUi);
  addHookCommand(program, wiring, parts.answerHook);
  addSetupCommand(program, wiring);
  addCompletionCommands(program, wiring, VERSION);
  groupCommands(program);
}

const PEER_ADDRESS = 'HOST:PORT, or ssh://[USER@]HOST if only ssh reaches it; may be repeated';

const addDaemonFlags = (command: Command): Command =>
  command
    .option('--name <name>', "name of this node; default: the host's name")
    .option('--listen <host:port>', 'where other nodes connect; default: 0.0.0.0:47470, on all addresses')
    .option('--peer <address>', `a node that mDNS does not find: ${PEER_ADDRESS}`, repeat)
    .option('--no-mdns', 'do not use mDNS to announce this node and to find others')
    .option('--slots <n>', 'how many jobs may run here at once; default: one per core')
    .option('--label <key=value>', 'a label that `--need label:KEY=VALUE` finds; may be repeated', repeat);

function addMeshCommands(program: Command, { context, act }: Wiring, parts: CliParts): void {
  example(
    addDaemonFlags(
      program
        .command('up')
        .description("start this node's daemon; the first start makes its identity and a mesh of one")
        .option('--foreground', 'stay in the foreground and log to stderr')
        .addOption(new Option('--detached-child', 'internal: started by `up`').hideHelp()),
    ),
    'meshwork up --name desk --label room=office',
  ).action(
    act((options: UpOptions) =>
      options.foreground === true ? parts.runDaemon(context().home, options) : upCommand(context(), options),
    ),
  );
  example(
    program.command('down').description('end all jobs, then the daemon').option('--drain', 'let jobs finish first'),
    'meshwork down --drain',
  ).action(act((options: { drain?: boolean }) => downCommand(context(), options.drain === true)));
  example(
    program
      .command('invite')
      .description('print a one-use token that lets one machine join this mesh')
      .option('--ttl <duration>', 'how long the token is valid, such as 5m; at most 24h', '10m')
      .option('--admin', 'let the new node invite and revoke nodes, too')
      .option('--for <duration>', 'end its membership after this time, such as 90d, if no admin can renew it'),
    'meshwork invite --ttl 5m',
  ).action(act((options: { ttl?: string; admin?: boolean; for?: string }) => inviteCommand(context(), options)));
  example(
    program
      .command('join')
      .argument('[token]', 'better given on stdin or when asked, since other accounts can see it here')
      .description('join the mesh of the node that made the token')
      .option('--name <name>', 'new name of this node')
      .option('--peer <address>', `another address of the node that made the token: ${PEER_ADDRESS}`, repeat)
      .option('--submit-only', 'run no jobs of other nodes here')
      .addOption(new Option('--passing-peer <host:port>', 'internal: the end of a tunnel of `add`').hideHelp()),
    'meshwork join',
  ).action(act((token: string | undefined, options: JoinOptions) => joinCommand(context(), token, options)));
  example(
    program
      .command('leave')
      .description('take this node out of its mesh')
      .option('--purge', 'then end the daemon and remove all files of this node')
      .option('--force', 'leave even if the other nodes then have no admin'),
    'meshwork leave',
  ).action(act((options: { purge?: boolean; force?: boolean }) => leaveCommand(context(), options)));
  example(
    program.command('mcp').description('the MCP server on stdio, for coding agents; starts the daemon if none runs'),
    'claude mcp add meshwork -- meshwork mcp',
  ).action(act(() => parts.runMcp(context().home, parts.cliPath)));
  example(
    addDaemonFlags(
      program
        .command('restart')
        .description("restart this node's daemon with its earlier flags and those given here; jobs run on meanwhile"),
    ),
    'npm install -g --prefix ~/.local ./meshwork-0.1.0.tgz && meshwork restart',
  ).action(act((options: UpOptions) => restartCommand(context(), options)));
}

function addProjectCommands(program: Command, { context, act, open }: Wiring): void {
  const workspaces = example(
    program
      .command('workspaces')
      .description("list or remove what this node keeps of other nodes' projects, and for its own"),
    'meshwork workspaces rm',
  );
  example(
    workspaces.command('ls', { isDefault: true }).description('list these projects, with their size and last use'),
    'meshwork workspaces ls --json',
  ).action(act(() => workspacesCommand(open, context().json)));
  example(
    workspaces
      .command('rm')
      .argument('[name...]', 'projects, as `ls` shows them; default: all that no job uses')
      .description(
        "remove copies of other nodes' projects, and what `undo` needs of your own; with a name, held changes too",
      ),
    'meshwork workspaces rm',
  ).action(act((names: string[]) => removeWorkspacesCommand(open, names, context().json)));
  example(
    program
      .command('unmark')
      .argument('<id>', 'the mark, as `explain` names it')
      .description('let a command leave again that stays here since it failed, or left processes, on another node'),
    'meshwork unmark 3f9c0a17d2b4e865',
  ).action(act((id: string) => unmarkCommand(open, id, context().json)));
  const secrets = example(
    program
      .command('secrets')
      .description('choose which secrets are sent with commands of this project: git-ignored files and variables'),
    'meshwork secrets send .env',
  );
  example(
    secrets.command('ls', { isDefault: true }).description('list the secrets, and whether they are sent'),
    'meshwork secrets ls',
  ).action(act(() => secretsCommand(open, 'ask', [], context().json)));
  for (const [decision, what] of [
    ['send', 'send these to the node that runs a command; only its account can read the files there'],
    ['skip', 'keep these on this machine'],
    ['forget', 'take back what was decided about these'],
  ] as const) {
    example(
      secrets
        .command(decision)
        .argument('<name...>', 'names of files or folders, relative to the current one, or of variables')
        .description(what),
      `meshwork secrets ${decision} .env`,
    ).action(
      act((names: string[]) => secretsCommand(open, decision === 'forget' ? 'ask' : decision, names, context().json)),
    );
  }
}
