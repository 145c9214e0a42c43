import { type Command, Help, type HelpConfiguration } from 'commander';

/** The headings of `meshwork --help`, with their commands in the order in which people need them. */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Daily use:': ['run', 'shell', 'map', 'explain', 'status', 'jobs', 'logs', 'attach', 'wait', 'cancel', 'ports', 'ui'],
  'Machines:':
    'up down restart service add upgrade invite join rename promote leave uninstall revoke drain undrain doctor audit link'.split(
      ' ',
    ),
  'Files:': ['cp', 'diff', 'undo', 'apply', 'secrets', 'workspaces'],
  'Agents:': ['setup', 'shims', 'unmark', 'mcp', 'hook'],
};
const REST = 'Other:';

const withoutAlias = (text: string, command: Command): string =>
  text.replace(`${command.name()}|${command.alias()}`, command.name());

/** Commander would write `jobs|ps`, but scripts take the first word of a line of the help for a command's name. */
export const HELP: HelpConfiguration = {
  showGlobalOptions: true,
  subcommandTerm: (command) => withoutAlias(new Help().subcommandTerm(command), command),
  commandUsage: (command) => withoutAlias(new Help().commandUsage(command), command),
};

/** Sorts the commands by GROUPS. Call it once all of them are there. */
export function groupCommands(program: Command): void {
  program.commandsGroup(REST).helpCommand(true);
  const order = Object.values(GROUPS).flat();
  const placeOf = (command: Command): number => (order.indexOf(command.name()) + order.length + 1) % (order.length + 1);
  // Commander shows groups in the order of this list, and has no call that changes it.
  (program.commands as Command[]).sort((a, b) => placeOf(a) - placeOf(b));
  for (const command of program.commands) {
    const [heading = REST] = Object.entries(GROUPS).find(([, names]) => names.includes(command.name())) ?? [];
    command.helpGroup(heading);
  }
}
