// Finds the commands that another command runs: through a wrapper, a shell, an interpreter,
// `find -exec` and so on.
import {
  canonicalName,
  type CommandArg,
  type CommandClass,
  operandsOf,
} from '../../../settings/rules/command-pattern.ts';
import { byNames } from '../word-lists.ts';
import { classOfScriptName } from './package-scripts.ts';
import { literal } from './word-paths.ts';
import { PARALLEL, plainName, unwrap, wrapperOf } from './wrappers.ts';

/**
 * A class that follows from a command's arguments rather than from the class lists, with a reason
 * to show the user.
 */
export interface ClassWithReason {
  readonly class: CommandClass;
  readonly reason: string;
}

export interface InnerCommands {
  readonly argvs: readonly (readonly CommandArg[])[];
  readonly lines: readonly string[];
  /** The words after the line of `sh -c`, from `$0` on. */
  readonly parameters?: readonly CommandArg[];
  /** The words that name the outer command in reasons: `poetry run`. */
  readonly label: string;
  /**
   * The inner commands may come from node_modules, a virtualenv or the like, so PATH need not have
   * them.
   */
  readonly hasOwnSearchPath: boolean;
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

export const NOTHING: InnerCommands = {
  argvs: [],
  lines: [],
  label: '',
  hasOwnSearchPath: false,
  assignsPath: false,
  onlyRunsOthers: false,
  classByArguments: null,
};

export interface Input {
  readonly piped: boolean;
  readonly hereDoc: string | null;
}

export const SHELLS = new Set(['sh', 'bash', 'zsh', 'dash', 'ksh', 'ash', 'fish', 'mksh', 'rbash']);
const INTERPRETERS = new Set(['python', 'node', 'ruby', 'perl', 'php', 'deno', 'bun']);
const FETCHERS = new Set(['curl', 'wget', 'http', 'https', 'xh', 'httpie']);
const FINDERS = byNames({
  find: new Set(['-exec', '-execdir', '-ok', '-okdir']),
  'fd fdfind': new Set(['-x', '--exec', '-X', '--exec-batch']),
});

const bound = (reason: string): ClassWithReason => ({ class: 'bound', reason });

/**
 * Finds the commands that a command wraps, interprets or starts, or else the class that its words
 * tell.
 */
export function seeThroughWrappers(
  name: string,
  args: readonly CommandArg[],
  input: Input,
): InnerCommands {
  if (name === 'parallel' || name === 'env_parallel' || name === 'sem')
    return unwrapParallel(name, args);
  const wrapped = wrapperOf(name, args);
  // `command -v x` only says where x is.
  const isQuery = name === 'command' && /^-[pvV]*[vV]/.test(args[0]?.text ?? '');
  if (wrapped !== null && !isQuery) {
    const { wrapper, key } = wrapped;
    const { argv, lines, assigned } = unwrap(wrapper, args.slice(wrapped.from));
    if (argv.length > 0 || lines.length > 0) {
      return {
        ...NOTHING,
        argvs:
          argv.length === 0 ? [] : [wrapper.hasOwnSearchPath === true ? plainName(argv) : argv],
        lines,
        label: key,
        hasOwnSearchPath: wrapper.hasOwnSearchPath === true,
        assignsPath: wrapper.bringsTools === true || assigned.includes('PATH'),
        onlyRunsOthers: true,
        classByArguments: wrapper.runsTasks === true ? classOfTask(key, argv[0]?.text ?? '') : null,
      };
    }
  }
  const canonical = canonicalName(name);
  if (SHELLS.has(canonical)) return unwrapShell(name, args, input);
  const finder = FINDERS.get(canonical);
  if (finder !== undefined) return { ...NOTHING, argvs: executedBy(finder, args), label: name };
  const isDenoTask = canonical === 'deno' && args[0]?.text === 'task';
  if (INTERPRETERS.has(canonical) && !isDenoTask) return unwrapInterpreter(canonical, args, input);
  return { ...NOTHING, classByArguments: classByOperands(canonical, args) };
}

/**
 * In `hatch run docs:serve` the word may be a task of the project. Classifies it by name; null if
 * that fails.
 */
function classOfTask(runner: string, word: string): ClassWithReason | null {
  const task = word.replace(/^.*#/, '');
  const found = /\.\w+$/.test(task) ? 'other' : classOfScriptName(task);
  return found === 'other'
    ? null
    : { class: found, reason: `\`${runner} ${task}\` is ${found}, by its name` };
}

const REMOTE_OPTION = /^(?:-S|--sshlogin|--slf|--sshloginfile|--onall|--nonall)/;

/**
 * Finds what GNU parallel runs: its command, or else each word after `:::` as a line. Runs by ssh
 * are bound.
 */
function unwrapParallel(name: string, args: readonly CommandArg[]): InnerCommands {
  const end = args.findIndex((arg) => arg.text.startsWith(':::'));
  const own = end < 0 ? args : args.slice(0, end);
  const { argv } = unwrap(PARALLEL, own);
  const options = own.slice(0, own.length - argv.length);
  if (options.some(({ text }) => REMOTE_OPTION.test(text))) {
    return { ...NOTHING, classByArguments: bound(`\`${name}\` runs it on other machines by ssh`) };
  }
  const found = { ...NOTHING, label: name, onlyRunsOthers: true };
  if (options.some(({ text }) => text === '-q' || text === '--quote'))
    return { ...found, argvs: [argv] };
  if (argv.length > 0) return { ...found, lines: [argv.map(({ text }) => text).join(' ')] };
  const inputs = args[end]?.text === ':::' ? args.slice(end + 1) : [];
  if (inputs.length > 0) return { ...found, lines: inputs.map(({ text }) => text) };
  return { ...NOTHING, classByArguments: asksForHelpOrVersion(args) ? null : unseenProgram(name) };
}

/**
 * Finds what a shell runs: the line after `-c`, a script file or a here-document. A program from a
 * pipe is bound.
 */
function unwrapShell(name: string, args: readonly CommandArg[], input: Input): InnerCommands {
  for (let i = 0; i < args.length; i++) {
    const text = args[i]?.text ?? '';
    if (/^[-+][A-Za-z]*[oO]$/.test(text) || text === '--rcfile' || text === '--init-file') {
      // The letter o takes the next word: `-euo pipefail`.
      i += 1;
      if (!/^-[A-Za-z]*c/.test(text)) continue;
    }
    if (/^-[A-Za-z]*c[A-Za-z]*$/.test(text)) {
      const line = args.slice(i + 1).find((arg) => !/^[-+]/.test(arg.text));
      if (line === undefined) return NOTHING;
      if (line.dynamic && UNSEEN_PROGRAM.test(line.text))
        return { ...NOTHING, classByArguments: unseenProgram(name) };
      const parameters = args.slice(args.indexOf(line) + 1);
      return {
        ...NOTHING,
        lines: [line.text],
        parameters,
        label: `${name} -c`,
        onlyRunsOthers: !line.dynamic,
      };
    }
    if (/^-[A-Za-z]*s[A-Za-z]*$/.test(text) || text === '-') break;
    if (/^[-+]/.test(text)) continue;
    // A script file. The lists may know its name (`deploy.sh`), but PATH is not searched for it.
    if (text.startsWith('<(')) return { ...NOTHING, classByArguments: unseenProgram(name) };
    return { ...NOTHING, argvs: [asPath(args.slice(i))], label: name, onlyRunsOthers: true };
  }
  if (input.hereDoc !== null)
    return { ...NOTHING, lines: [input.hereDoc], label: name, onlyRunsOthers: true };
  return { ...NOTHING, classByArguments: classOfPipedProgram(name, input) };
}

/** A shell line that begins with a substitution, as in `sh -c "$(curl …)"`. */
const UNSEEN_PROGRAM = /^\s*(?:\$\(…\)|`…`)/;

const unseenProgram = (name: string): ClassWithReason =>
  bound(`\`${name}\` runs a program that another command writes, unseen`);

function asPath(argv: readonly CommandArg[]): readonly CommandArg[] {
  const [first, ...rest] = argv;
  if (first === undefined || first.text.includes('/')) return argv;
  return [{ text: `./${first.text}`, dynamic: first.dynamic }, ...rest];
}

function classOfPipedProgram(name: string, input: Input): ClassWithReason | null {
  return input.piped && input.hereDoc === null ? unseenProgram(name) : null;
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
    } else if (arg.text === ';' || (arg.text === '+' && current.at(-1)?.text === '{}')) {
      argvs.push(current);
      current = null;
    } else current.push(arg);
  }
  if (current !== null) argvs.push(current);
  return argvs.filter((argv) => argv.length > 0);
}

const INSTALLED =
  /node_modules\/(?:\.bin|(?:@[^/]+\/)?[^/]+\/(?:dist\/|lib\/)?bin)\/([^/]+?)(?:\.[cm]?js)?$/;

const DEVICE_SCRIPT = /(?:^|\/)((?:idf|esptool|espefuse)\.py)$/;

/**
 * Finds a tool that an interpreter only starts, as `python -m pytest` does. A program from a pipe
 * is bound.
 */
function unwrapInterpreter(name: string, args: readonly CommandArg[], input: Input): InnerCommands {
  const startsTool = { ...NOTHING, label: name, hasOwnSearchPath: true, onlyRunsOthers: true };
  let i = 0;
  for (; i < args.length; i++) {
    const text = args[i]?.text ?? '';
    if (name === 'python' && text === '-m' && i + 1 < args.length)
      return {
        ...startsTool,
        argvs: [args.slice(i + 1)],
        label: `python -m ${args[i + 1]?.text ?? ''}`,
      };
    if (/^-[ecprR]$|^--(?:eval|print|test|run|watch|check|version|help)\b/.test(text))
      return NOTHING;
    if (!text.startsWith('-') || text === '-') break;
    if (/^-[WXI]$|^--(?:require|import|loader)$/.test(text)) i += 1;
  }
  const program = args[i];
  if (program === undefined || program.text === '-')
    return { ...NOTHING, classByArguments: classOfPipedProgram(name, input) };
  const installed = (INSTALLED.exec(program.text) ?? DEVICE_SCRIPT.exec(program.text))?.[1];
  return installed === undefined
    ? NOTHING
    : { ...startsTool, argvs: [[literal(installed), ...args.slice(i + 1)]] };
}

/**
 * Targets of `kill` that belong to the line itself: a shell job (`%1`), the last background
 * process, the shell.
 */
const OWN_PROCESS = /^(?:%.*|\$[!$]|\$\{[!$]\}|\$BASHPID)$/;

const LOCAL_URL =
  /^(?:[a-z+]+:\/\/)?(?:[^/@\s]*@)?(?:localhost|[\w.-]+\.localhost|127(?:\.\d+){3}|0\.0\.0\.0|\[::1?\])(?::\d+)?(?:[/?#]|$)/i;

/**
 * Tools that test in a browser, with the subcommand that does so; null if no subcommand is needed.
 */
const BROWSER_TESTS: ReadonlyMap<string, string | null> = byNames({
  playwright: 'test',
  'cypress karma': 'run',
  ng: 'e2e',
  'test-storybook testcafe nightwatch wdio wtr web-test-runner lost-pixel': null,
});
const BROWSER_OPTION = /^--browser(?!=false$)/;
const MAY_USE_BROWSER = new Set(['vitest', 'pytest']);

/**
 * Keeps browser tests here: lockfiles install no browser, or not the libraries and the display that
 * it needs.
 */
function classOfBrowser(name: string, args: readonly CommandArg[]): ClassWithReason | null {
  const wanted = BROWSER_TESTS.get(name);
  const isMeant =
    wanted === undefined
      ? MAY_USE_BROWSER.has(name) && args.some(({ text }) => BROWSER_OPTION.test(text))
      : wanted === null || operandsOf(name, args).operands[0] === wanted;
  const reason = `\`${name}\` needs a browser, which another node may lack`;
  return isMeant ? bound(reason) : null;
}

/**
 * Build tools whose targets follow an option, and the targets that act on this machine or on an
 * attached device.
 */
const TAKE_TARGETS = new Set(['cmake', 'pio', 'west']);
const BOUND_TARGET =
  / (?:--target[ =]|-t ?)(?:[^-\s]\S* )*?((?:un)?install|upload\w*|\S*flash|program|monitor|erase|fuses|bootloader|debug)\b/;

/**
 * Classifies commands whose class depends on their operands in ways that a pattern can't express.
 */
function classByOperands(name: string, args: readonly CommandArg[]): ClassWithReason | null {
  if (asksForHelpOrVersion(args)) return null;
  if (FETCHERS.has(name)) {
    const local = args.find((arg) => LOCAL_URL.test(arg.text) || /^:\d/.test(arg.text));
    return local === undefined
      ? null
      : bound(`\`${name} ${local.text}\` speaks to a server of this machine`);
  }
  if (TAKE_TARGETS.has(name)) {
    const target = BOUND_TARGET.exec(args.map(({ text }) => ` ${text}`).join(''))?.[1];
    return target === undefined ? null : bound(`\`${name} --target ${target}\` is bound`);
  }
  if (name === 'rsync') {
    const remote = args.find((arg) => /^[^/\s-][^/\s]*:|^rsync:\/\//.test(arg.text));
    return remote === undefined ? null : bound('`rsync` with another machine is bound');
  }
  if (GOAL_TOOLS.has(name)) return classOfGoalTool(name, args);
  if (name === 'kill') {
    const targets = args.filter(
      (arg, i) => !arg.text.startsWith('-') && !/^-[sn]$/.test(args[i - 1]?.text ?? ''),
    );
    const own = targets.length > 0 && targets.every((arg) => OWN_PROCESS.test(arg.text));
    return own ? { class: 'light', reason: '`kill` of its own process is light' } : null;
  }
  return classOfBrowser(name, args);
}

/**
 * Tools that run named goals from a file of the project, with the subcommands that take such names.
 */
export const GOAL_TOOLS: ReadonlyMap<string, readonly string[]> = byNames({
  'turbo nx lage just task rake mage poe invoke inv tox nox': [],
  'lerna moon': ['run'],
  deno: ['task'],
  composer: ['run', 'run-script'],
});

/**
 * Classifies goals by their names, like package scripts whose text is unknown. Null if the names
 * tell nothing.
 */
function classOfGoalTool(name: string, args: readonly CommandArg[]): ClassWithReason | null {
  const end = args.findIndex(({ text }) => text === '--');
  // Goals may also come as `nox --session=docs` or `tox -e lint,docs`.
  const words = args.slice(0, end < 0 ? undefined : end).flatMap(({ text, dynamic }) => {
    const parts = text.replace(/^--sessions?=/, '').split(',');
    return parts.map((part) => ({ text: part, dynamic }));
  });
  const { operands } = operandsOf(name, words);
  const subcommands = GOAL_TOOLS.get(name) ?? [];
  if (subcommands.length > 0 && !subcommands.includes(operands[0] ?? '')) return null;
  const goals = subcommands.length > 0 ? operands.slice(1) : operands;
  for (const wanted of ['bound', 'heavy'] as const) {
    const goal = goals.find((operand) => classOfScriptName(operand) === wanted);
    if (goal !== undefined)
      return { class: wanted, reason: `\`${name} ${goal}\` is ${wanted}, by its name` };
  }
  return null;
}

export function asksForHelpOrVersion(args: readonly CommandArg[]): boolean {
  return args.length === 1 && (args[0]?.text === '--version' || args[0]?.text === '--help');
}
