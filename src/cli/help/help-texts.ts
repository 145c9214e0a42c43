import { type Command, type CommanderError, Help, type HelpConfiguration } from 'commander';

/**
 * The headings of `meshwork --help`, with their commands in the order in which people need them.
 */
const GROUPS: Readonly<Record<string, readonly string[]>> = {
  'Daily use:': [
    'init',
    'run',
    'shell',
    'map',
    'explain',
    'compare',
    'status',
    'jobs',
    'logs',
    'attach',
    'wait',
    'cancel',
    'ports',
    'stats',
    'ui',
  ],
  'Machines:': [
    'up',
    'down',
    'restart',
    'config',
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
  'Files:': ['cp', 'diff', 'undo', 'apply', 'secrets', 'workspaces', 'prune'],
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

/** Call this after all commands have been added. */
export function groupCommands(program: Command): void {
  program.commandsGroup(REST).helpCommand(true);

  const order = Object.values(GROUPS).flat();
  const placeOf = (command: Command): number =>
    order.includes(command.name()) ? order.indexOf(command.name()) : order.length;
  // Commander shows groups in the order of this list, and has no call that changes it.
  (program.commands as Command[]).sort((a, b) => placeOf(a) - placeOf(b));

  for (const command of program.commands) command.helpGroup(headingOf(command.name()));
}

const headingOf = (name: string): string =>
  Object.keys(GROUPS).find((heading) => GROUPS[heading]?.includes(name)) ?? REST;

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

  init              make this project ready for offloading
  run -- COMMAND    run a command on the best node, in this project
  shell [NODE]      open your shell on another node
  status [NODE]     show the nodes and their load
  jobs              list the jobs of all nodes
  logs [JOB]        print the output of a job
  attach [JOB]      join a running job
  cancel JOB…       end jobs
  ports             list, open or close ports forwarded to other nodes
  cp NODE:PATH .    copy files from or to another node
  undo              take back what the last job changed

\`meshwork up\` starts this node, and \`meshwork --help\` lists all commands.
`;

const isHarmless = (word: string): boolean => !NEVER_SUGGESTED.has(word);

export function usageErrorText(
  { code, message }: CommanderError,
  command: Command | undefined,
): string {
  const hasExcess = code === 'commander.excessArguments' && command !== undefined;
  return (hasExcess ? excessWordsText(command) : null) ?? withOwnSuggestions(message);
}

/** Null if commander's own text serves. */
function excessWordsText(command: Command): string | null {
  const name = command.name();
  if (name === 'rename')
    return '`rename` takes only the new name: run it on the machine that is to get it';

  const subcommands = command.commands.map((one) => one.name());
  if (subcommands.length === 0) return null;
  return subcommands.every(isHarmless)
    ? `\`${name}\` is followed by ${subcommands.join(', ')} or nothing`
    : `\`${name}\` does not know the words that follow it`;
}

const FAULT_AND_SUGGESTIONS = /^([^]*)\n\(Did you mean (?:one of )?(.*)\?\)$/;

function withOwnSuggestions(message: string): string {
  const [, fault = message, suggestions] = FAULT_AND_SUGGESTIONS.exec(message) ?? [];
  const unknownCommand = /unknown command '(.*)'/.exec(fault)?.[1] ?? '';

  const equivalent = EQUIVALENTS.get(unknownCommand);
  const harmless = suggestions?.split(', ').filter(isHarmless) ?? [];
  const meant = equivalent === undefined ? harmless : [`\`meshwork ${equivalent}\``];

  const text = fault.replaceAll(/^error: |\.$/g, '');
  return meant.length === 0 ? text : `${text} (Did you mean ${meant.join(' or ')}?)`;
}
