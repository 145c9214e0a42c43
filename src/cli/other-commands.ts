// Gathers the commands that need not start quickly, and declares those that only lead into other
// subjects: `ui`, `mcp` and `hook`.
import { Argument } from 'commander';
import { PORT_MAX } from '../util/index.ts';
import type { HookedAgent } from '../agents/hook-command.ts';
import { addAddCommand, addLinkCommand } from './mesh/ssh-commands.ts';
import { addCompareCommand } from './compare/compare-command.ts';
import { addCopyCommand } from './transfer/copy-command.ts';
import { addCompletionCommands } from './help/completion.ts';
import { addDrainCommands, addMemberCommands } from './mesh/member-commands.ts';
import { groupCommands } from './help/help-texts.ts';
import { addMeshCommands } from './mesh/mesh-commands.ts';
import { addAttachCommand } from './attach/attach-command.ts';
import { addShellCommand } from './attach/shell-command.ts';
import { addStatsCommand } from './jobs/stats-command.ts';
import { addPortsCommand } from './transfer/ports-command.ts';
import { addProjectCommands } from './project/project-commands.ts';
import { addInitCommand } from './init/init-command.ts';
import { addPruneCommand } from './project/prune-command.ts';
import { addShelfCommands } from './project/shelf-commands.ts';
import { addServiceCommand } from './mesh/service-command.ts';
import { addSetupCommand } from './setup-command.ts';
import { addUpgradeCommand } from './mesh/upgrade-command.ts';
import { addUninstallCommand } from './uninstall/uninstall-command.ts';
import type { CliCommand, CliContext, EntryPoints, StartUi } from './command-context.ts';
import { printError, printJson, printLine } from './output/print.ts';
import { onSignal } from './run/exit-code.ts';
import { wholeNumber } from './bad-arguments.ts';
import { addAuditCommand } from './mesh/audit-command.ts';
import { addConfigCommand } from './config-command.ts';
import { addDoctorCommand } from './mesh/doctor-command.ts';

/**
 * Adds all commands that are not in QUICK of first-word.ts. The build for the quick commands lacks
 * this file.
 */
export function addOtherCommands(program: CliCommand, entryPoints: EntryPoints): void {
  addMeshCommands(program, entryPoints);
  addMemberCommands(program);
  addAddCommand(program);
  addUpgradeCommand(program);
  addLinkCommand(program);
  addDrainCommands(program);
  addCompareCommand(program);
  addShellCommand(program);
  addAttachCommand(program);
  addPortsCommand(program);
  addStatsCommand(program);
  addCopyCommand(program);
  addInitCommand(program);
  addProjectCommands(program);
  addPruneCommand(program);
  addShelfCommands(program);
  addServiceCommand(program);
  addConfigCommand(program);
  addUninstallCommand(program);
  addAuditCommand(program);
  addDoctorCommand(program, entryPoints.examine);
  addUiCommand(program, entryPoints.startUi);
  addAgentCommands(program, entryPoints);
  addSetupCommand(program);
  addCompletionCommands(program);
  groupCommands(program);
}

/**
 * Adds the commands that coding agents run. `hook` runs before each shell command, and needs no
 * node or CliContext.
 */
function addAgentCommands(program: CliCommand, entryPoints: EntryPoints): void {
  program
    .subcommand('mcp', 'the MCP server on stdio, for coding agents; starts the daemon if none runs')
    .example('claude mcp add meshwork -- meshwork mcp')
    .runs(({ home }) => entryPoints.runMcp(home));
  program
    .subcommand(
      'hook',
      'answer a hook of a coding agent, so that its heavy commands wait for a slot; the agent runs this by itself',
    )
    .addArgument(new Argument('<client>', 'whose hook it is').choices(['claude', 'codex']))
    .example('meshwork hook claude < call.json')
    .action(async (agent: HookedAgent) => {
      program.invocation.exitCode = await entryPoints.answerHook(agent);
    });
}

interface UiFlags {
  readonly print?: boolean;
  readonly port?: string;
}

function addUiCommand(program: CliCommand, start: StartUi): void {
  program
    .subcommand('ui', 'show all machines and jobs on a page in the browser, until you press Ctrl-C')
    .option('--print', 'open no browser: only print the address, which lets one browser in, once')
    .option(
      '--port <n>',
      'serve it on this port of localhost, such as for `ssh -L`; default: a free one',
    )
    .example('meshwork ui')
    .runs((context, flags: UiFlags) => uiCommand(context, flags, start));
}

async function uiCommand(
  context: CliContext,
  { print, port }: UiFlags,
  start: StartUi,
): Promise<void> {
  const ui = await start(context, wholeNumber('--port', port, 1, PORT_MAX));
  const ended = new Promise((resolve) => onSignal(resolve));

  if (context.json) printJson({ address: ui.address }, 0);
  else printLine(ui.address);
  if (print !== true && !context.json) {
    printError(
      'the page opens in your browser; if not, open the address above. It is served until you press Ctrl-C',
    );
    ui.open((why) =>
      printError(`no browser was opened, since ${why}: open the address above yourself`),
    );
  }

  await ended;
  ui.close();
}
