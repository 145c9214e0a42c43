import { type Command, type CommanderError, Help, type HelpConfiguration } from 'commander';

/**
 * The headings of `meshwork --help`, with their commands in the order in which people need them.
 */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Daily use:': [
    'run',
    'shell',
    'map',
    'explain',
    'status',
    'jobs',
    'logs',
    'attach',
    'wait',
    'cancel',
    'ports',
    'ui',
  ],
  'Machines:': [
    'up',
    'down',
    'restart',
    'service',
    'add',
    'upgrade',
    'invite',
    'join',
    'rename',
    'promote',
    'leave',
    'uninstall',
    'revoke',
    'drain',
    'undrain',
    'doctor',
    'audit',
    'link',
  ],
  'Files:': ['cp', 'diff', 'undo', 'apply', 'secrets', 'workspaces'],
  'Agents:': ['setup', 'shims', 'unmark', 'mcp', 'hook'],
};
const REST = 'Other:';

const withoutAlias = (text: string, command: Command): string =>
  text.replace(`${command.name()}|${command.alias()}`, command.name());

/**
 * Commander would write `jobs|ps`, but scripts take the first word of a line of the help for a
 * command's name.
 */
export const HELP: HelpConfiguration = {
  showGlobalOptions: true,
  subcommandTerm: (command) => withoutAlias(new Help().subcommandTerm(command), command),
  commandUsage: (command) => withoutAlias(new Help().commandUsage(command), command),
};

/** Sorts the commands by GROUPS. Call this after all commands have been added. */
export function groupCommands(program: Command): void {
  program.commandsGroup(REST).helpCommand(true);
  const order = Object.values(GROUPS).flat();
  const placeOf = (command: Command): number =>
    (order.indexOf(command.name()) + order.length + 1) % (order.length + 1);
  // Commander shows groups in the order of this list, and has no call that changes it.
  (program.commands as Command[]).sort((a, b) => placeOf(a) - placeOf(b));
  for (const command of program.commands) {
    const [heading = REST] =
      Object.entries(GROUPS).find(([, names]) => names.includes(command.name())) ?? [];
    command.helpGroup(heading);
  }
}

/**
 * Never suggested for a typo, since users follow suggestions blindly: these are hard to undo or
 * skip a prompt.
 */
const NEVER_SUGGESTED: ReadonlySet<string> = new Set([
  'revoke',
  'leave',
  'down',
  'cancel',
  'stop',
  'kill',
  'undo',
  'apply',
  'rm',
  'uninstall',
  'close',
  'promote',
  '--purge',
  '--force',
  '--remove',
  '--clean',
  '--yes',
]);

/** Commands of other tools that users may try, each with its equivalent in meshwork. */
const EQUIVALENTS: ReadonlyMap<string, string> = new Map([
  ['ssh', 'shell NODE'],
  ['exec', 'run --on NODE -- COMMAND'],
  ['scp', 'cp NODE:PATH .'],
]);

/** What `meshwork` alone prints. */
export const DAILY_HELP = `Usage: meshwork COMMAND

  run -- COMMAND    run a command on the best node, in this project
  shell [NODE]      open your shell on another node
  status [NODE]     show the nodes and their load
  jobs              list the jobs of all nodes
  logs [JOB]        print the output of a job
  attach [JOB]      join a running job
  cancel JOB        end a job
  ports             list, open or close ports that lead to other nodes
  cp NODE:PATH .    copy files from or to another node
  undo              take back what the last job changed

\`meshwork up\` starts this node, and \`meshwork --help\` lists all commands.
`;

const isHarmless = (word: string): boolean => !NEVER_SUGGESTED.has(word);

/** Says what is wrong with a command line, and what may have been meant. */
export function usageErrorText(
  { code, message }: CommanderError,
  command: Command | undefined,
): string {
  const parts = command?.commands.map((part) => part.name()) ?? [];
  if (code === 'commander.excessArguments' && parts.length > 0) {
    return parts.every(isHarmless)
      ? `\`${command?.name()}\` is followed by ${parts.join(', ')} or nothing`
      : `\`${command?.name()}\` does not know the words that follow it`;
  }
  if (code === 'commander.excessArguments' && command?.name() === 'rename')
    return '`rename` takes only the new name: run it on the machine that is to get it';
  const [, fault = message, similar] =
    /^([^]*)\n\(Did you mean (?:one of )?(.*)\?\)$/.exec(message) ?? [];
  const known = EQUIVALENTS.get(/unknown command '(.*)'/.exec(fault)?.[1] ?? '');
  const meant =
    known === undefined
      ? (similar?.split(', ').filter(isHarmless) ?? [])
      : [`\`meshwork ${known}\``];
  return `${fault.replaceAll(/^error: |\.$/g, '')}${meant.length === 0 ? '' : ` (Did you mean ${meant.join(' or ')}?)`}`;
}
