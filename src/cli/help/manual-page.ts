import type { Command } from 'commander';
import { CliCommand } from '../command-context.ts';

/** The manual page, see man(7), with the texts that `--help` shows. */
export function manualPage(program: Command, version: string): string {
  const help = program.createHelp();
  const commands = help.visibleCommands(program).filter((command) => command.name() !== 'help');
  return [
    `.TH MESHWORK 1 "" "meshwork ${version}"`,
    '.SH NAME',
    `meshwork, mw \\- ${text(program.description())}`,
    '.SH SYNOPSIS',
    text(help.commandUsage(program)),
    '.SH OPTIONS',
    ...parametersOf(program),
    '.SH EXAMPLE',
    ...examplesFor(program),
    '.SH COMMANDS',
    ...commands.flatMap((command) => sectionOf(command)),
    '.SH SEE ALSO',
    text('meshwork COMMAND --help; the folder docs of the package, with exit codes, settings and files.'),
  ].join('\n');
}

function sectionOf(command: Command): readonly string[] {
  const help = command.createHelp();
  const parts = help.visibleCommands(command).filter((part) => part.name() !== 'help');
  return [
    `.SS "${text(help.commandUsage(command).replace(/^meshwork /, ''))}"`,
    text(`${command.description()}.`),
    ...parametersOf(command),
    ...examplesFor(command),
    ...parts.flatMap((part) => sectionOf(part)),
  ];
}

function parametersOf(command: Command): readonly string[] {
  const help = command.createHelp();
  // `--help` is listed only once, among the options of meshwork itself.
  const options = help.visibleOptions(command).filter(({ long }) => long !== '--help' || command.parent === null);
  return [...help.visibleArguments(command), ...options].flatMap((one) => [
    '.TP',
    `.B ${text('flags' in one ? one.flags : one.name())}`,
    text('flags' in one ? help.optionDescription(one) : help.argumentDescription(one)),
  ]);
}

const examplesFor = (command: Command): readonly string[] =>
  (command instanceof CliCommand ? command.examples : []).flatMap((line) => [
    '.PP',
    '.nf',
    text(`    $ ${line}`),
    '.fi',
  ]);

/** Escapes what roff would obey or change, such as a dot at the start, or a hyphen that may become a dash. */
const text = (plain: string): string =>
  plain.replaceAll('\\', '\\e').replaceAll('-', '\\-').replaceAll('"', '\\(dq').replace(/^[.']/, '\\&$&');
