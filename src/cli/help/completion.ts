// Tab completion: works out what may follow in a command line, including the names of nodes and jobs.
import type { Command } from 'commander';
import { MeshError } from '../../util/index.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { optionOf, splitAtCommand, takesCommand } from '../command-words.ts';
import { COMPLETION_SCRIPTS } from './completion-scripts.ts';
import { withApi, type Connect } from '../connect.ts';
import { manualPage } from './manual-page.ts';
import { printLine, printText } from '../output.ts';
import { example, type Wiring } from '../command-context.ts';

/** What may follow in a command line. The shell itself completes files, folders and other programs. */
export type Completion =
  | { readonly kind: 'words'; readonly words: readonly Candidate[] }
  | { readonly kind: 'files' | 'folders' }
  /** The user's command begins at this word of the line. */
  | { readonly kind: 'command'; readonly at: number };

interface Candidate {
  readonly word: string;
  readonly about: string;
}

const wordsOf = (...words: readonly string[]): readonly Candidate[] => words.map((word) => ({ word, about: '' }));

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

/** Where the values of an option or argument come from, by its name in the help, such as `node` of `--on <node>`. */
const SOURCES: Readonly<Record<string, Source>> = {
  node: nodes,
  job: jobs,
  capability: capabilities,
  dir: { kind: 'folders' },
  file: { kind: 'files' },
  path: { kind: 'files' },
  glob: { kind: 'files' },
  os: { kind: 'words', words: wordsOf('linux', 'darwin', 'any') },
  arch: { kind: 'words', words: wordsOf('x64', 'arm64', 'any') },
  shell: { kind: 'words', words: wordsOf(...Object.keys(COMPLETION_SCRIPTS)) },
};

/** Finds what can complete a command line. `words` are those after `meshwork`; the last one is empty or incomplete. */
export async function completionOf(program: Command, words: readonly string[], connect: Connect): Promise<Completion> {
  const before = words.slice(0, -1);
  const last = words.at(-1) ?? '';
  const split = splitAtCommand(program, before);
  const option = optionOf(program, split.command, before.at(-1) ?? '');
  if (option !== undefined) return valuesOf(option.flags, connect);
  if (takesCommand(split.command) && (split.words.length > 0 || before.at(-1) === '--' || !last.startsWith('-'))) {
    return { kind: 'command', at: before.length - split.words.length };
  }
  const command = innermost(split.command ?? program, split.own);
  if (last.startsWith('-')) {
    const options = [...command.options, ...program.options].filter((one) => !one.hidden);
    return {
      kind: 'words',
      words: options.map(({ long, short, description }) => ({ word: long ?? short ?? '', about: description })),
    };
  }
  const named = command.createHelp().visibleCommands(command);
  if (named.length > 0) {
    return {
      kind: 'words',
      words: named.flatMap((one) => [one.name(), ...one.aliases()].map((word) => ({ word, about: one.description() }))),
    };
  }
  const [first, second] = command.registeredArguments;
  const hasFirst = split.own.slice(split.own.indexOf(command.name()) + 1).some((word) => !word.startsWith('-'));
  const argument = hasFirst ? (second ?? first) : first;
  return argument === undefined ? { kind: 'words', words: [] } : valuesOf(`<${argument.name()}>`, connect);
}

/** The subcommand that the words name, such as `rm` of `workspaces rm`; else the command itself. */
function innermost(command: Command, own: readonly string[]): Command {
  const part = command.commands.find((one) => own.includes(one.name()));
  return part === undefined || command.parent === null ? command : innermost(part, own);
}

/** Finds the values of an option or argument. @param flags such as `--on <node>` */
async function valuesOf(flags: string, connect: Connect): Promise<Completion> {
  const name = /[<[]([a-z]+)/.exec(flags)?.[1] ?? '';
  const source = Object.hasOwn(SOURCES, name) ? SOURCES[name] : undefined;
  if (typeof source !== 'function') return source ?? { kind: 'words', words: [] };
  try {
    return { kind: 'words', words: await withApi(connect, source) };
  } catch (error) {
    // Without a daemon no name is known. A message would end up in the middle of the user's command line.
    if (error instanceof MeshError) return { kind: 'words', words: [] };
    throw error;
  }
}

const ABOUT_CHARS_MAX = 80;

/** Makes a line for each candidate that begins with `last`, or one like `:files` for the shell's own completion. */
function completionText(completion: Completion, last: string): string {
  if (completion.kind === 'command') return `:command ${completion.at}\n`;
  if (completion.kind !== 'words') return `:${completion.kind}\n`;
  return completion.words
    .filter(({ word }) => word.startsWith(last))
    .map(({ word, about }) => `${word}\t${about.replaceAll(/[^ -~]+/g, ' ').slice(0, ABOUT_CHARS_MAX)}\n`)
    .join('');
}

/** Adds `completion` and two hidden commands: `complete`, which its scripts call, and `manual`. */
export function addCompletionCommands(program: Command, { act, open }: Wiring, version: string): void {
  example(
    program
      .command('completion')
      .argument('<shell>', Object.keys(COMPLETION_SCRIPTS).join(', '))
      .description('print a script that completes commands, options, names of nodes and ids of jobs'),
    `echo 'eval "$(meshwork completion bash)"' >> ~/.bashrc`,
  ).action(
    act(async (shell: string) => {
      const script = Object.hasOwn(COMPLETION_SCRIPTS, shell) ? COMPLETION_SCRIPTS[shell] : undefined;
      if (script === undefined) {
        throw new MeshError('bad_argument', `${shell}: give one of ${Object.keys(COMPLETION_SCRIPTS).join(', ')}`);
      }
      printText(script);
      return 0;
    }),
  );
  program
    .command('complete', { hidden: true })
    .argument('[words...]')
    .description('internal: asked by the scripts of `completion`')
    .action(
      act(async (words: readonly string[]) => {
        printText(completionText(await completionOf(program, words, open), words.at(-1) ?? ''));
        return 0;
      }),
    );
  program
    .command('manual', { hidden: true })
    .description('internal: prints the manual page for the package')
    .action(
      act(async () => {
        printLine(manualPage(program, version));
        return 0;
      }),
    );
}
