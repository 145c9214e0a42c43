import type { Command } from 'commander';
import { CliCommand } from '../command-context.ts';

export function manualPage(program: Command, version: string): string {
  const help = program.createHelp();
  const commands = help.visibleCommands(program).filter((command) => command.name() !== 'help');
  return [
    `.TH MESHWORK 1 "" "meshwork ${version}"`,
    '.SH NAME',
    `meshwork, mw \\- ${escapeRoff(program.description())}`,
    '.SH SYNOPSIS',
    escapeRoff(help.commandUsage(program)),
    '.SH OPTIONS',
    ...parametersOf(program),
    '.SH EXAMPLE',
    ...examplesFor(program),
    '.SH COMMANDS',
    ...commands.flatMap((command) => sectionOf(command)),
    '.SH SEE ALSO',
    escapeRoff(
      'meshwork COMMAND --help; the folder docs of the package, with exit codes, settings and files.',
    ),
  ].join('\n');
}

function sectionOf(command: Command): readonly string[] {
  const help = command.createHelp();
  const subcommands = help
    .visibleCommands(command)
    .filter((subcommand) => subcommand.name() !== 'help');
  return [
    `.SS "${escapeRoff(help.commandUsage(command).replace(/^meshwork /, ''))}"`,
    escapeRoff(`${command.description()}.`),
    ...parametersOf(command),
    ...examplesFor(command),
    ...subcommands.flatMap((subcommand) => sectionOf(subcommand)),
  ];
}

function parametersOf(command: Command): readonly string[] {
  const help = command.createHelp();
  // `--help` is listed only once, among the options of meshwork itself.
  const options = help
    .visibleOptions(command)
    .filter(({ long }) => long !== '--help' || command.parent === null);

  return [
    ...help
      .visibleArguments(command)
      .flatMap((one) => entry(one.name(), help.argumentDescription(one))),
    ...options.flatMap((one) => entry(one.flags, help.optionDescription(one))),
  ];
}

const entry = (term: string, description: string): string[] => [
  '.TP',
  `.B ${escapeRoff(term)}`,
  escapeRoff(description),
];

const examplesFor = (command: Command): readonly string[] =>
  (command instanceof CliCommand ? command.examples : []).flatMap((line) => [
    '.PP',
    '.nf',
    escapeRoff(`    $ ${line}`),
    '.fi',
  ]);

/**
 * Escapes characters that roff would interpret, such as a dot at the start, or a hyphen that may
 * become a dash.
 */
const escapeRoff = (plain: string): string =>
  plain
    .replaceAll('\\', '\\e')
    .replaceAll('-', '\\-')
    .replaceAll('"', '\\(dq')
    .replace(/^[.']/, '\\&$&');
