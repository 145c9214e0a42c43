import { Option, Argument } from 'commander';
import { INSTALL_LINE, PORT_MAX } from '../util/index.ts';
import type { HookedAgent } from '../agents/hook-command.ts';
import { addAddCommand, addLinkCommand } from './mesh/ssh-commands.ts';
import { addAuditCommand, addDoctorCommand } from './mesh/check-commands.ts';
import { addCopyCommand } from './transfer/copy-command.ts';
import { addCompletionCommands } from './help/completion.ts';
import { addDrainCommands, addMemberCommands } from './mesh/member-commands.ts';
import { groupCommands } from './help/help-texts.ts';
import { downCommand, inviteCommand, joinCommand, leaveCommand, upCommand } from './mesh/mesh-commands.ts';
import { addAttachCommand, addShellCommand } from './attach/attach-commands.ts';
import { addPortsCommand } from './transfer/ports-command.ts';
import {
  addShelfCommands,
  removeWorkspacesCommand,
  secretsCommand,
  unmarkCommand,
  workspacesCommand,
} from './project-commands.ts';
import { restartCommand } from './mesh/restart-command.ts';
import { addServiceCommand } from './mesh/service-command.ts';
import { addSetupCommand } from './setup-command.ts';
import type { UpOptions } from './mesh/up-flags.ts';
import { addUpgradeCommand } from './mesh/upgrade-command.ts';
import { addUninstallCommand } from './uninstall/uninstall-command.ts';
import { type CliCommand, type CliContext, type CliParts, repeat, type StartUi } from './command-context.ts';
import { wholeNumber } from './job-options.ts';
import { printError, printJson, printLine } from './output.ts';
import { onSignal } from './run/exit-code.ts';

/** Adds all commands that are not in QUICK of first-word.ts. The build for the quick commands lacks this file. */
export function addOtherCommands(program: CliCommand, parts: CliParts): void {
  addMeshCommands(program, parts);
  addMemberCommands(program);
  addAddCommand(program);
  addUpgradeCommand(program);
  addLinkCommand(program);
  addDrainCommands(program);
  addShellCommand(program);
  addAttachCommand(program);
  addPortsCommand(program);
  addCopyCommand(program);
  addProjectCommands(program);
  addShelfCommands(program);
  addServiceCommand(program);
  addUninstallCommand(program);
  addAuditCommand(program);
  addDoctorCommand(program, parts.examine);
  addUiCommand(program, parts.startUi);
  addHookCommand(program, parts.answerHook);
  addSetupCommand(program);
  addCompletionCommands(program);
  groupCommands(program);
}

const PEER_ADDRESS = 'HOST:PORT, or ssh://[USER@]HOST if only ssh reaches it; may be repeated';

const addDaemonFlags = (command: CliCommand): CliCommand =>
  command
    .option('--name <name>', "name of this node; default: the host's name")
    .option('--listen <host:port>', 'where other nodes connect; default: 0.0.0.0:47470, on all addresses')
    .option('--peer <address>', `a node that mDNS does not find: ${PEER_ADDRESS}`, repeat)
    .option('--no-mdns', 'do not use mDNS to announce this node and to find others')
    .option('--slots <n>', 'how many jobs may run here at once; default: one per core')
    .option('--label <key=value>', 'a label that `--need label:KEY=VALUE` finds; may be repeated', repeat);

function addMeshCommands(program: CliCommand, parts: CliParts): void {
  addDaemonFlags(
    program
      .subcommand('up', "start this node's daemon; the first start makes its identity and a mesh of one")
      .option('--foreground', 'stay in the foreground and log to stderr')
      .addOption(new Option('--detached-child', 'internal: started by `up`').hideHelp()),
  )
    .example('meshwork up --name desk --label room=office')
    .runs((context, options: UpOptions) =>
      options.foreground === true ? parts.runDaemon(context.home, options) : upCommand(context, options),
    );
  program
    .subcommand('down', 'end all jobs, then the daemon')
    .option('--drain', 'let jobs finish first')
    .example('meshwork down --drain')
    .runs(downCommand);
  program
    .subcommand('invite', 'print a one-use token that lets one machine join this mesh')
    .option('--ttl <duration>', 'how long the token is valid, such as 5m; at most 24h', '10m')
    .option('--admin', 'let the new node invite and revoke nodes, too')
    .option('--for <duration>', 'end its membership after this time, such as 90d, if no admin can renew it')
    .example('meshwork invite --ttl 5m')
    .runs(inviteCommand);
  program
    .subcommand('join', 'join the mesh of the node that made the token')
    .argument('[token]', 'better given on stdin or when asked, since other accounts can see it here')
    .option('--name <name>', 'new name of this node')
    .option('--peer <address>', `another address of the node that made the token: ${PEER_ADDRESS}`, repeat)
    .option('--submit-only', 'run no jobs of other nodes here')
    .addOption(new Option('--passing-peer <host:port>', 'internal: the end of a tunnel of `add`').hideHelp())
    .example('meshwork join')
    .runs(joinCommand);
  program
    .subcommand('leave', 'take this node out of its mesh')
    .option('--purge', 'then end the daemon and remove all files of this node')
    .option('--force', 'leave even if the other nodes then have no admin')
    .example('meshwork leave')
    .runs(leaveCommand);
  program
    .subcommand('mcp', 'the MCP server on stdio, for coding agents; starts the daemon if none runs')
    .example('claude mcp add meshwork -- meshwork mcp')
    .runs(({ home }) => parts.runMcp(home, parts.cliPath));
  addDaemonFlags(
    program.subcommand(
      'restart',
      "restart this node's daemon with its earlier flags and those given here; jobs run on meanwhile",
    ),
  )
    .example(INSTALL_LINE)
    .runs(restartCommand);
}

function addProjectCommands(program: CliCommand): void {
  const workspaces = program
    .subcommand('workspaces', "list or remove what this node keeps of other nodes' projects, and for its own")
    .example('meshwork workspaces rm');
  workspaces
    .subcommand('ls', 'list these projects, with their size and last use', { isDefault: true })
    .example('meshwork workspaces ls --json')
    .runs(workspacesCommand);
  workspaces
    .subcommand(
      'rm',
      "remove copies of other nodes' projects, and what `undo` needs of your own; with a name, held changes too",
    )
    .argument('[name...]', 'projects, as `ls` shows them; default: all that no job uses')
    .example('meshwork workspaces rm')
    .runs(removeWorkspacesCommand);
  program
    .subcommand(
      'unmark',
      'let a command leave again that stays here since it failed, or left processes, on another node',
    )
    .argument('<id>', 'the mark, as `explain` names it')
    .example('meshwork unmark 3f9c0a17d2b4e865')
    .runs(unmarkCommand);
  const secrets = program
    .subcommand(
      'secrets',
      'choose which secrets are sent with commands of this project: git-ignored files and variables',
    )
    .example('meshwork secrets send .env');
  secrets
    .subcommand('ls', 'list the secrets, and whether they are sent', { isDefault: true })
    .example('meshwork secrets ls')
    .runs((context) => secretsCommand(context, 'ask', []));
  for (const [decision, what] of [
    ['send', 'send these to the node that runs a command; only its account can read the files there'],
    ['skip', 'keep these on this machine'],
    ['forget', 'take back what was decided about these'],
  ] as const) {
    secrets
      .subcommand(decision, what)
      .argument('<name...>', 'names of files or folders, relative to the current one, or of variables')
      .example(`meshwork secrets ${decision} .env`)
      .runs((context, names: string[]) => secretsCommand(context, decision === 'forget' ? 'ask' : decision, names));
  }
}

/** A coding agent calls `hook` before each of its shell commands. It needs no node, and so no context. */
function addHookCommand(program: CliCommand, answer: CliParts['answerHook']): void {
  program
    .subcommand(
      'hook',
      'answer a hook of a coding agent, so that its heavy commands wait for a slot; the agent runs this by itself',
    )
    .addArgument(new Argument('<client>', 'whose hook it is').choices(['claude', 'codex']))
    .example('meshwork hook claude < call.json')
    .action(async (agent: HookedAgent) => void (program.invocation.exitCode = await answer(agent)));
}

// `meshwork ui`: serves the mesh's web page on localhost, and opens it in the browser.

interface UiFlags {
  readonly print?: boolean;
  readonly port?: string;
}

function addUiCommand(program: CliCommand, start: StartUi): void {
  program
    .subcommand('ui', 'show all machines and jobs on a page in the browser, until you press Ctrl-C')
    .option('--print', 'open no browser: only print the address, which lets one browser in, once')
    .option('--port <n>', 'serve it on this port of localhost, such as for `ssh -L`; default: a free one')
    .example('meshwork ui')
    .runs((context, flags: UiFlags) => uiCommand(context, flags, start));
}

async function uiCommand(context: CliContext, { print, port }: UiFlags, start: StartUi): Promise<void> {
  const ui = await start(context, wholeNumber('--port', port, 1, PORT_MAX));
  const ended = new Promise((resolve) => onSignal(resolve));
  if (context.json) printJson({ address: ui.address }, 0);
  else printLine(ui.address);
  if (print !== true && !context.json) {
    printError('the page opens in your browser; if not, open the address above. It is served until you press Ctrl-C');
    ui.open((why) => printError(`no browser was opened, since ${why}: open the address above yourself`));
  }
  await ended;
  ui.close();
}
