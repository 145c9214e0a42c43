// Tab completion: works out what may follow in a command line, including the names of nodes and
// jobs.
import type { Command } from 'commander';
import { MeshError, VERSION } from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { optionOf, separateWords, takesCommand } from '../command-words.ts';
import fish from './complete.fish' with { type: 'text' };
import bash from './complete.sh' with { type: 'text' };
import zsh from './complete.zsh' with { type: 'text' };
import { CliCommand, type Connect, withApi } from '../command-context.ts';
import { printLine, printText } from '../output/print.ts';

/**
 * The completion script of each shell. The scripts ask `meshwork complete` for the candidates at
 * the cursor.
 */
const COMPLETION_SCRIPTS = new Map(Object.entries({ bash, zsh, fish }));
const SHELLS = [...COMPLETION_SCRIPTS.keys()];

/**
 * What may follow in a command line. The shell itself completes files, folders and other programs.
 */
type Completion =
  | { readonly kind: 'words'; readonly words: readonly Candidate[] }
  | { readonly kind: 'files' | 'folders' }
  /** The user's command begins at this word of the line. */
  | { readonly kind: 'command'; readonly at: number };

interface Candidate {
  readonly word: string;
  readonly about: string;
}

const oneOf = (words: readonly Candidate[]): Completion => ({ kind: 'words', words });
const wordsOf = (...words: readonly string[]): readonly Candidate[] =>
  words.map((word) => ({ word, about: '' }));

const nodes = async (api: ApiClient): Promise<readonly Candidate[]> =>
  (await api.call('status', {})).nodes.map(({ name, state }) => ({ word: name, about: state }));

const jobs = async (api: ApiClient): Promise<readonly Candidate[]> =>
  (await api.call('jobs', { all: true })).jobs.map(({ job, state, command }) => ({
    word: job,
    about: `${state}: ${command}`,
  }));

const capabilities = async (api: ApiClient): Promise<readonly Candidate[]> =>
  wordsOf(...new Set((await api.call('status', {})).nodes.flatMap((node) => node.capabilities)));

type Source = Completion | ((api: ApiClient) => Promise<readonly Candidate[]>);

/**
 * Where the values of an option or argument come from, by its name in the help, such as `node` of
 * `--on <node>`.
 */
const SOURCES: Readonly<Record<string, Source>> = {
  node: nodes,
  job: jobs,
  capability: capabilities,
  dir: { kind: 'folders' },
  file: { kind: 'files' },
  path: { kind: 'files' },
  glob: { kind: 'files' },
  os: oneOf(wordsOf('linux', 'darwin', 'any')),
  arch: oneOf(wordsOf('x64', 'arm64', 'any')),
  shell: oneOf(wordsOf(...SHELLS)),
};

/**
 * Finds what can complete a command line. `words` are those after `meshwork`; the last one is empty
 * or incomplete.
 */
async function completionOf(
  program: Command,
  words: readonly string[],
  connect: Connect,
): Promise<Completion> {
  const before = words.slice(0, -1);
  const last = words.at(-1) ?? '';
  const split = separateWords(program, before);
  const option = optionOf(program, split.command, before.at(-1) ?? '');
  if (option !== undefined) return valuesOf(option.flags, connect);
  if (
    takesCommand(split.command) &&
    (split.words.length > 0 || before.at(-1) === '--' || !last.startsWith('-'))
  ) {
    return { kind: 'command', at: before.length - split.words.length };
  }
  const command = innermost(split.command ?? program, split.own);
  if (last.startsWith('-')) {
    const options = [...command.options, ...program.options].filter((one) => !one.hidden);
    return oneOf(
      options.map(({ long, short, description }) => ({
        word: long ?? short ?? '',
        about: description,
      })),
    );
  }
  const named = command.createHelp().visibleCommands(command);
  const spellings = (one: Command): Candidate[] =>
    [one.name(), ...one.aliases()].map((word) => ({ word, about: one.description() }));
  if (named.length > 0) return oneOf(named.flatMap(spellings));
  const [first, second] = command.registeredArguments;
  const hasFirst = split.own
    .slice(split.own.indexOf(command.name()) + 1)
    .some((word) => !word.startsWith('-'));
  const argument = hasFirst ? (second ?? first) : first;
  return argument === undefined ? oneOf([]) : valuesOf(`<${argument.name()}>`, connect);
}

/** The subcommand that the words name, such as `rm` of `workspaces rm`; else the command itself. */
function innermost(command: Command, own: readonly string[]): Command {
  const part = command.commands.find((one) => own.includes(one.name()));
  return part === undefined || command.parent === null ? command : innermost(part, own);
}

/**
 * Finds the values of an option or argument.
 * @param flags such as `--on <node>`
 */
async function valuesOf(flags: string, connect: Connect): Promise<Completion> {
  const name = /[<[]([a-z]+)/.exec(flags)?.[1] ?? '';
  const source = Object.hasOwn(SOURCES, name) ? SOURCES[name] : undefined;
  if (typeof source !== 'function') return source ?? oneOf([]);
  // Errors are ignored, as when no daemon runs: a message would appear in the middle of the user's
  // command line.
  return oneOf((await withApi(connect, source).catch(nullIfRefused)) ?? []);
}

const ABOUT_CHARS_MAX = 80;

/**
 * Makes a line for each candidate that begins with `last`, or one like `:files` for the shell's own
 * completion.
 */
function completionText(completion: Completion, last: string): string {
  if (completion.kind === 'command') return `:command ${completion.at}\n`;
  if (completion.kind !== 'words') return `:${completion.kind}\n`;
  return completion.words
    .filter(({ word }) => word.startsWith(last))
    .map(
      ({ word, about }) =>
        `${word}\t${about.replaceAll(/[^ -~]+/g, ' ').slice(0, ABOUT_CHARS_MAX)}\n`,
    )
    .join('');
}

export function addCompletionCommands(program: CliCommand): void {
  const connect: Connect = () => program.invocation.context().connect();
  program
    .subcommand(
      'completion',
      'print a script that completes commands, options, names of nodes and ids of jobs',
    )
    .argument('<shell>', SHELLS.join(', '))
    .example(`echo 'eval "$(meshwork completion bash)"' >> ~/.bashrc`)
    .action((shell: string) => {
      const script = COMPLETION_SCRIPTS.get(shell);
      if (script === undefined)
        throw new MeshError('bad_argument', `${shell}: give one of ${SHELLS.join(', ')}`);
      printText(script);
    });
  program
    .subcommand('complete', 'internal: asked by the scripts of `completion`', { hidden: true })
    .argument('[words...]')
    .action(async (words: readonly string[]) => {
      printText(completionText(await completionOf(program, words, connect), words.at(-1) ?? ''));
    });
  program
    .subcommand('manual', 'internal: prints the manual page for the package', { hidden: true })
    .action(() => void printLine(manualPage(program, VERSION)));
}

/** The manual page, see man(7), with the texts that `--help` shows. */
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
  const parts = help.visibleCommands(command).filter((part) => part.name() !== 'help');
  return [
    `.SS "${escapeRoff(help.commandUsage(command).replace(/^meshwork /, ''))}"`,
    escapeRoff(`${command.description()}.`),
    ...parametersOf(command),
    ...examplesFor(command),
    ...parts.flatMap((part) => sectionOf(part)),
  ];
}

function parametersOf(command: Command): readonly string[] {
  const help = command.createHelp();
  // `--help` is listed only once, among the options of meshwork itself.
  const options = help
    .visibleOptions(command)
    .filter(({ long }) => long !== '--help' || command.parent === null);
  return [...help.visibleArguments(command), ...options].flatMap((one) => [
    '.TP',
    `.B ${escapeRoff('flags' in one ? one.flags : one.name())}`,
    escapeRoff('flags' in one ? help.optionDescription(one) : help.argumentDescription(one)),
  ]);
}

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
