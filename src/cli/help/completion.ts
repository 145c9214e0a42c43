// Tab completion: works out what may follow in a command line, including the names of nodes and
// jobs.
import type { Command, Argument } from 'commander';
import { MeshError, VERSION } from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import { optionAwaitingValue, separateWords, takesCommand } from '../command-words.ts';
import fish from './complete.fish' with { type: 'text' };
import bash from './complete.sh' with { type: 'text' };
import zsh from './complete.zsh' with { type: 'text' };
import { type CliCommand, type Connect, withApi } from '../command-context.ts';
import { loadSettings } from '../config-command.ts';
import { printLine, printText } from '../output/print.ts';
import { manualPage } from './manual-page.ts';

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

const nodeNames = async (api: ApiClient): Promise<readonly Candidate[]> =>
  (await api.call('status', {})).nodes.map(({ name, state }) => ({ word: name, about: state }));

const jobIds = async (api: ApiClient): Promise<readonly Candidate[]> =>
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
  node: nodeNames,
  job: jobIds,
  capability: capabilities,
  dir: { kind: 'folders' },
  file: { kind: 'files' },
  path: { kind: 'files' },
  glob: { kind: 'files' },
  os: oneOf(wordsOf('linux', 'darwin', 'any')),
  arch: oneOf(wordsOf('x64', 'arm64', 'any')),
  answer: oneOf(wordsOf('send', 'skip')),
  shell: oneOf(wordsOf(...SHELLS)),
};

/** `words` are those after `meshwork`; the last one is empty or incomplete. */
async function completionOf(
  program: Command,
  words: readonly string[],
  connect: Connect,
): Promise<Completion> {
  const before = words.slice(0, -1);
  const last = words.at(-1) ?? '';
  const previous = before.at(-1) ?? '';
  const typed = separateWords(program, before);

  const option = optionAwaitingValue(program, typed.command, previous);
  if (option !== undefined) return valuesOf(option.flags, connect);

  const isOwnOption = last.startsWith('-') && typed.words.length === 0 && previous !== '--';
  if (takesCommand(typed.command) && !isOwnOption)
    return { kind: 'command', at: before.length - typed.words.length };

  const command = innermost(typed.command ?? program, typed.own);
  if (last.startsWith('-')) return oneOf(optionsOf(command, program));

  const subcommands = subcommandsOf(command);
  if (subcommands.length > 0) return oneOf(subcommands);

  const argument = nextArgumentOf(command, typed.own);
  return argument === undefined ? oneOf([]) : valuesOf(`<${argument.name()}>`, connect);
}

function optionsOf(command: Command, program: Command): Candidate[] {
  return [...command.options, ...program.options]
    .filter(({ hidden }) => !hidden)
    .map(({ long, short, description }) => ({ word: long ?? short ?? '', about: description }));
}

function subcommandsOf(command: Command): Candidate[] {
  const spellings = (one: Command): Candidate[] =>
    [one.name(), ...one.aliases()].map((word) => ({ word, about: one.description() }));
  return command.createHelp().visibleCommands(command).flatMap(spellings);
}

function nextArgumentOf(command: Command, own: readonly string[]): Argument | undefined {
  const [first, second] = command.registeredArguments;
  const afterName = own.slice(own.indexOf(command.name()) + 1);
  const hasFirst = afterName.some((word) => !word.startsWith('-'));
  return hasFirst ? (second ?? first) : first;
}

/** The subcommand that the words name, such as `rm` of `workspaces rm`; else the command itself. */
function innermost(command: Command, own: readonly string[]): Command {
  const inner = command.commands.find((one) => own.includes(one.name()));
  const isMeshworkItself = command.parent === null;
  return inner === undefined || isMeshworkItself ? command : innermost(inner, own);
}

/** @param flags such as `--on <node>` */
async function valuesOf(flags: string, connect: Connect): Promise<Completion> {
  const name = /[<[]([a-z]+)/.exec(flags)?.[1] ?? '';
  if (name === 'setting') return oneOf(wordsOf(...(await loadSettings()).SETTING_KEYS));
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

  const asAsciiLine = (about: string): string =>
    about.replaceAll(/[^ -~]+/g, ' ').slice(0, ABOUT_CHARS_MAX);
  return completion.words
    .filter(({ word }) => word.startsWith(last))
    .map(({ word, about }) => `${word}\t${asAsciiLine(about)}\n`)
    .join('');
}

export function addCompletionCommands(program: CliCommand): void {
  const connect: Connect = () => program.invocation.context().connect();
  program
    .subcommand(
      'completion',
      'print a script that completes commands, options, settings, names of nodes and ids of jobs',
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
