// Finds the commands that another command runs: through a wrapper, a shell, an interpreter,
// `find -exec` and so on.
import { byNames, itemsBefore } from '../../../util/index.ts';
import { canonicalName, type CommandArg } from '../../../settings/rules/command-pattern.ts';
import { fromPrograms, programsWith } from '../../../toolchains/tables/collect.ts';
import {
  asksForHelpOrVersion,
  boundBecause,
  byName,
  classByOperands,
  type ClassWithReason,
} from '../classes/class-by-operands.ts';
import { builtInPatterns, isListedAmong, matchClass } from '../classes/class-lists.ts';
import { classOfName } from '../classes/names.ts';
import { ANY_MANAGER, RUN_ALL_PROGRAMS } from './package-scripts.ts';
import { literal } from './word-paths.ts';
import { PARALLEL } from './wrapper-table.ts';
import { unwrap, withToolOfPackage, wrapperOf } from './wrappers.ts';

export interface InnerCommands {
  /** The commands that it starts directly. */
  readonly argvs: readonly (readonly CommandArg[])[];
  /** The commands that it has a shell read. */
  readonly lines: readonly string[];
  /** The words after the line of `sh -c`, from `$0` on. */
  readonly parameters?: readonly CommandArg[];
  /**
   * Set if the inner commands may come from node_modules, a virtualenv or the like, so that PATH need
   * not have them: the words that name the outer command in reasons, such as `poetry run`.
   */
  readonly launcher: string | null;
  /**
   * They get another PATH, by an assignment or from an environment that brings its own basic tools.
   */
  readonly assignsPath: boolean;
  /**
   * True if the inner commands decide the class (`env`). The outer one then counts only if it is
   * stricter (`sudo`).
   */
  readonly onlyRunsOthers: boolean;
  readonly classByArguments: ClassWithReason | null;
}

const NOTHING: InnerCommands = {
  argvs: [],
  lines: [],
  launcher: null,
  assignsPath: false,
  onlyRunsOthers: false,
  classByArguments: null,
};

export interface Input {
  readonly isPiped: boolean;
  readonly hereDoc: string | null;
}

export const SHELLS = new Set(['sh', 'bash', 'zsh', 'dash', 'ksh', 'ash', 'fish', 'mksh', 'rbash']);
export const INTERPRETERS = new Set([...programsWith('isInterpreter'), 'perl']);
/** Programs that search for files, with the options that a command for each file follows. */
const FINDERS = byNames({
  find: new Set(['-exec', '-execdir', '-ok', '-okdir']),
  'fd fdfind': new Set(['-x', '--exec', '-X', '--exec-batch']),
});

export function seeThroughWrappers(
  name: string,
  args: readonly CommandArg[],
  input: Input,
): InnerCommands {
  if (name === 'parallel' || name === 'env_parallel' || name === 'sem')
    return unwrapParallel(name, args);

  if (RUN_ALL_PROGRAMS.includes(name)) {
    const scripts = args.flatMap(({ text }) => (text.startsWith('-') ? [] : text.split(' ', 1)));
    return onlyRunning({ argvs: scripts.map((one) => ['npm', 'run', one].map(literal)) });
  }

  const wrapped = unwrapListedWrapper(name, args);
  if (wrapped !== null) return wrapped;

  const canonical = canonicalName(name);
  if (SHELLS.has(canonical)) return unwrapShell(name, args, input);

  const execOptions = FINDERS.get(canonical);
  if (execOptions !== undefined) return { ...NOTHING, argvs: executedBy(execOptions, args) };

  const isDenoTask = canonical === 'deno' && args[0]?.text === 'task';
  if (INTERPRETERS.has(canonical) && !isDenoTask) return unwrapInterpreter(canonical, args, input);
  return classedAs(classByOperands(canonical, args));
}

/** No inner command is known, so only the outer one can have a class. */
const classedAs = (classByArguments: ClassWithReason | null): InnerCommands => ({
  ...NOTHING,
  classByArguments,
});

const onlyRunning = (inner: Partial<InnerCommands>): InnerCommands => ({
  ...NOTHING,
  onlyRunsOthers: true,
  ...inner,
});

/** concurrently takes `npm:lint` for `npm run lint`. Its `*` also fits several parts of a name. */
const withScriptInFull = (line: string): string =>
  line.replace(
    new RegExp(String.raw`^(${ANY_MANAGER}):(\S*)`),
    (_, manager: string, name: string) => `${manager} run ${name.replace('*', '**')}`,
  );

/** Null if the program is not in the table of wrappers, or if it runs no command that counts. */
function unwrapListedWrapper(name: string, args: readonly CommandArg[]): InnerCommands | null {
  const found = wrapperOf(name, args);
  // `command -v x` only says where x is.
  const isQuery = name === 'command' && /^-[pvV]*[vV]/.test(args[0]?.text ?? '');
  if (found === null || isQuery) return null;

  const { wrapper, from, key } = found;
  const { argv, lines, assigned } = unwrap(wrapper, args.slice(from));
  if (argv.length === 0 && lines.length === 0) return null;

  const { hasOwnSearchPath = false, bringsTools = false, runsTasks = false } = wrapper;
  const command = hasOwnSearchPath ? withToolOfPackage(argv, wrapper.toolInWord) : argv;
  const namesTool = wrapper.toolInWord?.test(argv[0]?.text ?? '') ?? true;
  if (wrapper.needsKnownTool === true && !(namesTool && isUnmistakable(command))) return null;

  return onlyRunning({
    argvs: argv.length === 0 ? [] : [command],
    lines: lines.map(withScriptInFull),
    launcher: hasOwnSearchPath ? key : null,
    assignsPath: bringsTools || assigned.includes('PATH'),
    classByArguments: runsTasks ? classOfTask(key, argv[0]?.text ?? '') : null,
  });
}

/** Any program may be called `sort` or `convert`, but not `staticcheck` or `flutter test`. */
function isUnmistakable([program, ...args]: readonly CommandArg[]): boolean {
  const pattern = matchClass(builtInPatterns, program?.text ?? '', args)?.pattern ?? '';
  return pattern.includes(' ') || (pattern !== '' && isListedAmong('checks', pattern));
}

/**
 * In `hatch run docs:serve` the word may be a task of the project. Classifies it by name; null if
 * that fails.
 */
function classOfTask(wrapper: string, word: string): ClassWithReason | null {
  // Nix puts a flake before the task, as in `nix run .#serve`.
  const task = word.replace(/^.*#/, '');
  const isFile = /\.\w+$/.test(task);
  const found = classOfName(task);
  if (isFile || found === 'other' || isListedAmong('checks', task)) return null;
  return byName(`${wrapper} ${task}`, found);
}

const REMOTE_OPTION = /^(?:-S|--sshlogin|--slf|--sshloginfile|--onall|--nonall)/;

/**
 * Finds what GNU parallel runs: its command, or else each word after `:::` as a line. Runs by ssh
 * are bound.
 */
function unwrapParallel(name: string, args: readonly CommandArg[]): InnerCommands {
  const beforeInputs = itemsBefore(args, ({ text }) => text.startsWith(':::'));
  const { argv } = unwrap(PARALLEL, beforeInputs);
  const options = textsOf(beforeInputs.slice(0, beforeInputs.length - argv.length));

  if (options.some((option) => REMOTE_OPTION.test(option)))
    return classedAs(boundBecause(`\`${name}\` runs it on other machines by ssh`));
  if (options.includes('-q') || options.includes('--quote')) return onlyRunning({ argvs: [argv] });
  if (argv.length > 0) return onlyRunning({ lines: [textsOf(argv).join(' ')] });

  const [separator, ...inputs] = textsOf(args.slice(beforeInputs.length));
  if (separator === ':::' && inputs.length > 0) return onlyRunning({ lines: inputs });
  return classedAs(asksForHelpOrVersion(args) ? null : unseenProgram(name));
}

const textsOf = (words: readonly CommandArg[]): string[] => words.map(({ text }) => text);

const SHELL_OPTION = /^[-+]/;
/** The letter o takes the next word: `-euo pipefail`. */
const SHELL_OPTION_WITH_VALUE = /^[-+][A-Za-z]*[oO]$|^--(?:rcfile|init-file)$/;
const SHELL_RUNS_LINE = /^-[A-Za-z]*c[A-Za-z]*$/;
const SHELL_READS_INPUT = /^-[A-Za-z]*s[A-Za-z]*$|^-$/;

/**
 * Finds what a shell runs: the line after `-c`, a script file or a here-document. A program from a
 * pipe is bound.
 */
function unwrapShell(name: string, args: readonly CommandArg[], input: Input): InnerCommands {
  for (let at = 0; at < args.length; at++) {
    const text = args[at]?.text ?? '';
    const takesValue = SHELL_OPTION_WITH_VALUE.test(text);
    if (takesValue) at += 1;

    if (SHELL_RUNS_LINE.test(text)) return unwrapShellLine(name, args.slice(at + 1));
    if (!takesValue && SHELL_READS_INPUT.test(text)) break;
    if (!SHELL_OPTION.test(text)) return unwrapShellScript(name, args.slice(at));
  }

  if (input.hereDoc !== null) return onlyRunning({ lines: [input.hereDoc] });
  return classedAs(classOfPipedProgram(name, input));
}

/** A shell line that begins with a substitution, as in `sh -c "$(curl …)"`. */
const UNSEEN_PROGRAM = /^\s*(?:\$\(\u2026\)|`\u2026`)/;

/** @param words those after `-c`: maybe further options, then the line and its parameters */
function unwrapShellLine(name: string, words: readonly CommandArg[]): InnerCommands {
  const options = itemsBefore(words, ({ text }) => !SHELL_OPTION.test(text));
  const [line, ...parameters] = words.slice(options.length);
  if (line === undefined) return NOTHING;
  if (line.dynamic && UNSEEN_PROGRAM.test(line.text)) return classedAs(unseenProgram(name));

  return { ...NOTHING, lines: [line.text], parameters, onlyRunsOthers: !line.dynamic };
}

/** The lists may know the name of a script file (`deploy.sh`), but PATH is not searched for it. */
function unwrapShellScript(name: string, argv: readonly CommandArg[]): InnerCommands {
  if (argv[0]?.text.startsWith('<(') === true) return classedAs(unseenProgram(name));
  return onlyRunning({ argvs: [asPath(argv)] });
}

const unseenProgram = (name: string): ClassWithReason =>
  boundBecause(`\`${name}\` runs a program that another command writes, unseen`);

function asPath(argv: readonly CommandArg[]): readonly CommandArg[] {
  const [first, ...rest] = argv;
  if (first === undefined || first.text.includes('/')) return argv;
  return [{ text: `./${first.text}`, dynamic: first.dynamic }, ...rest];
}

function classOfPipedProgram(name: string, input: Input): ClassWithReason | null {
  return input.isPiped && input.hereDoc === null ? unseenProgram(name) : null;
}

/**
 * The commands that follow options such as `-exec` of find. They end with `;`, or with `+` right
 * after `{}`.
 */
function executedBy(options: ReadonlySet<string>, args: readonly CommandArg[]): CommandArg[][] {
  const argvs: CommandArg[][] = [];
  let current: CommandArg[] | null = null;
  for (const arg of args) {
    if (current === null) {
      if (options.has(arg.text)) current = [];
      continue;
    }

    const isEnd = arg.text === ';' || (arg.text === '+' && current.at(-1)?.text === '{}');
    if (isEnd) {
      argvs.push(current);
      current = null;
    } else {
      current.push(arg);
    }
  }

  if (current !== null) argvs.push(current);
  return argvs.filter((argv) => argv.length > 0);
}

/** Each finds the name of a tool in the path of its script. */
const SCRIPTS_OF_TOOLS: readonly RegExp[] = [
  /node_modules\/(?:\.bin|(?:@[^/]+\/)?[^/]+\/(?:dist\/|lib\/)?bin)\/([^/]+?)(?:\.[cm]?js)?$/,
  ...Object.values(fromPrograms(({ script }) => script)),
  /(?:^|\/)(?:vendor\/bin\/|bin\/(?=rails|rake|rspec|phpunit)|(?=(?:idf|esptool|espefuse)\.py$))([^/]+)$/,
];

/** With one of these options, an interpreter does something else than run a file once. */
const RUNS_NO_FILE = /^-[ecprR]$|^--(?:eval|print|test|run|watch|check|version|help)\b/;
const INTERPRETER_OPTION_WITH_VALUE = /^-[WXId]$|^--(?:require|import|loader)$/;

/**
 * Finds a tool that an interpreter only starts, as `python -m pytest` does. A program from a pipe
 * is bound.
 */
function unwrapInterpreter(name: string, args: readonly CommandArg[], input: Input): InnerCommands {
  for (let at = 0; at < args.length; at++) {
    const text = args[at]?.text ?? '';
    const next = args[at + 1];
    if (name === 'python' && text === '-m' && next !== undefined)
      return startingTool(`python -m ${next.text}`, args.slice(at + 1));

    if (RUNS_NO_FILE.test(text)) return NOTHING;
    if (text === '-') break;
    if (!text.startsWith('-')) return unwrapInterpretedFile(name, text, args.slice(at + 1));
    if (INTERPRETER_OPTION_WITH_VALUE.test(text)) at += 1;
  }
  return classedAs(classOfPipedProgram(name, input));
}

function unwrapInterpretedFile(
  interpreter: string,
  file: string,
  args: readonly CommandArg[],
): InnerCommands {
  const [tool] = SCRIPTS_OF_TOOLS.flatMap((place) => place.exec(file)?.[1] ?? []);
  return tool === undefined ? NOTHING : startingTool(interpreter, [literal(tool), ...args]);
}

const startingTool = (launcher: string, argv: readonly CommandArg[]): InnerCommands =>
  onlyRunning({ argvs: [argv], launcher });
