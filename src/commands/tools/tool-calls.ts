import { homedir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { programsThat, programsWith } from '../../toolchains/tables/collect.ts';
import type { SmallFileReader } from '../../platform/files/small-file-reader.ts';
import type { Facts } from '../../protocol/mesh/facts.ts';
import { operandsOf } from '../rules/operands.ts';
import type { Variables } from '../../util/index.ts';
import type { SeenCall } from '../rules/classes/engine-use.ts';
import type { Flow } from '../rules/flow.ts';
import type { NamedFile } from '../rules/line-needs.ts';
import { type Recipes, splitMakeOption } from '../rules/recipes/recipes.ts';
import type { Invocation, Step } from '../rules/shell/command-walk.ts';
import { UNKNOWN_DIRECTORY } from '../rules/shell/shell-scope.ts';
import { PLACEHOLDER } from '../rules/shell/word-paths.ts';
import { assignmentsAmong } from '../rules/shell/word-expansion.ts';

interface ChangesOfStep {
  readonly changes: readonly NamedFile[];
  readonly directories: readonly string[];
}

/**
 * A program that a command runs, itself or by way of a package script, a makefile or a shell
 * script.
 */
export interface ToolCall extends SeenCall, Pick<Invocation, 'name' | 'program'> {
  readonly words: readonly string[];
  readonly operands: readonly string[];
  /** The absolute path of the folder in which it works. */
  readonly folder: string;
  /**
   * What the call's makefile or shell script writes and removes. Relative paths begin at `folder`.
   */
  readonly changes?: readonly NamedFile[];
  /** The changes of each of its tasks, in the first of the packages that have that task alike. */
  readonly steps?: readonly ChangesOfStep[] | undefined;
  /** The absolute paths of the files that its makefile or justfile includes. */
  readonly includes?: readonly string[];
  /** The call in whose makefile or script it stands. */
  readonly caller?: ToolCall | undefined;
  /** One call stands for those of all packages that are alike. They run in these directories. */
  readonly directories?: readonly string[];
  /** It stands in no recipe of a file, and in no assignment of a makefile. */
  readonly isOfTask?: boolean;
  /** Nothing that its tasks or its script run is missing among the calls. */
  readonly isReadWhole?: boolean;
  /** For a shell script: where in its branches each call stands. */
  readonly course?: Step | undefined;
  /** The line of a makefile, script or task in which it stands, and the call as that line has it. */
  readonly written?: { readonly call: Invocation; readonly line: Step } | undefined;
  /**
   * For make or a script: its flow without the recipes that make may skip, or whose failure it ignores.
   * @param exists whether there is a file of a target's name
   */
  readonly heededFlow?:
    | ((subcommand: string | undefined, exists: (target: string) => boolean) => Flow)
    | undefined;
  /** For make: what its makefile says of the goals. */
  readonly goalKinds?: Recipes['goalKinds'];
  readonly reachedTasks?: Recipes['reachedTasks'];
  /**
   * The variables that the line, a makefile or the call's words set. What only a shell knows is
   * `${UNKNOWN}`.
   */
  readonly variables: Variables;
  /**
   * The variables that the call's makefile uses, that its words set, or that name its program, as
   * in `$CC x.c`.
   */
  readonly usedVariables: ReadonlySet<string>;
}

/** All that a command runs, with the environment and the machine of its submitter. */
export interface Caller {
  readonly calls: readonly ToolCall[];
  readonly env: Variables;
  readonly machine: Pick<Facts, 'os' | 'arch'>;
  readonly reader: SmallFileReader;
  /**
   * The command's tools that only other nodes have. Here it would end with "command not found", so a
   * mere precaution must not keep it here.
   */
  readonly toolsOfOthers?: readonly string[] | undefined;
  /** No node is named, and this machine lacks a tool or an engine that the command needs. */
  readonly cannotRunHere?: boolean;
  /** No node is named, and this machine takes no jobs. */
  readonly hasNoSlots?: boolean;
}

const FOLDER_OPTION = /^(?:-C|--directory|--prefix|--dir|--cwd|--project-dir|--project)$/;
export const MANIFEST_OPTION = /^(?:-f|--file|--manifest-path)$/;
const ACCEPTS_VARIABLES = new Set(programsWith('takesVariables'));
const VARIABLE_IN_WORD = /^(?:-D)?([A-Za-z_]\w*)(?::\w*)?=([^]*)/;
export const ACCEPTS_FOLDER = new Set([...programsWith('changesFolderBy'), 'git']);
const WORKS_AT_MANIFEST = new Set(
  programsThat(({ changesFolderBy }) => changesFolderBy === 'option or manifest'),
);

export interface LineStart {
  readonly cwd: string;
  /** The variables that the makefiles and scripts around the line have set. */
  readonly inherited: Variables;
}

export function callOf(invocation: Invocation, start: LineStart, home: string): ToolCall {
  const { name, program, assigned, argv } = invocation;
  const args = program === 'make' ? invocation.args.flatMap(splitMakeOption) : invocation.args;
  const words = args.map(({ text }) => text);

  const inWords = ACCEPTS_VARIABLES.has(program)
    ? Object.fromEntries(assignmentsAmong(args, VARIABLE_IN_WORD))
    : {};
  const own = withoutPlaceholders({ ...assigned, ...inWords }, start.cwd, home);
  const variableOfProgram = /^\$\{?(\w+)/.exec(argv[0]?.written ?? '')?.slice(1) ?? [];

  return {
    name,
    program,
    words,
    operands: operandsOf(program, args).operands,
    folder: folderOf(program, words, directoryOf(invocation, start.cwd)),
    invocation,
    variables: { ...start.inherited, ...own },
    usedVariables: new Set([...Object.keys(inWords), ...variableOfProgram]),
  };
}

function withoutPlaceholders(variables: Variables, cwd: string, home: string): Variables {
  const replacements: Variables = {
    [PLACEHOLDER.home]: home,
    [PLACEHOLDER.start]: cwd,
    [PLACEHOLDER.ofCaller]: '',
  };
  const filled = (value: string): string =>
    value.replaceAll(/\0./g, (placeholder) => replacements[placeholder] ?? '${UNKNOWN}');
  return Object.fromEntries(
    Object.entries(variables).map(([name, value]) => [name, filled(value)]),
  );
}

/** Where the line's `cd` has led. If that is not known, the line's own directory has to do. */
export function directoryOf({ directory }: Invocation, cwd: string): string {
  if (directory === null || directory.includes(UNKNOWN_DIRECTORY)) return cwd;
  return directoryFrom(cwd, directory);
}

export function directoryFrom(cwd: string, named: string): string {
  if (named === '~' || named.startsWith('~/')) return join(homedir(), named.slice(1));
  return resolve(cwd, named);
}

/** The first value of an option that no shell has to expand. */
export function plainOptionValue(words: readonly string[], option: RegExp): string | undefined {
  const split = words.flatMap((word) => /^(--[\w-]+)=(.*)/.exec(word)?.slice(1) ?? word);
  return split.find((word, at) => option.test(split[at - 1] ?? '') && !/[$\0]/.test(word));
}

function folderOf(program: string, words: readonly string[], directory: string): string {
  if (!ACCEPTS_FOLDER.has(program)) return directory;

  const manifest = WORKS_AT_MANIFEST.has(program)
    ? plainOptionValue(words, MANIFEST_OPTION)
    : undefined;
  if (manifest === undefined)
    return resolve(directory, plainOptionValue(words, FOLDER_OPTION) ?? '.');

  // Maven also takes the folder of its manifest.
  const isFile = /\.(?:toml|xml)$/.test(manifest);
  return resolve(directory, isFile ? dirname(manifest) : manifest);
}
