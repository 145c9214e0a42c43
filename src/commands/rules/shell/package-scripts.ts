import type { CommandArg } from '../../../settings/rules/command-pattern.ts';
import { byNames, quoteWord, wordsIn } from '../../../util/index.ts';
import { anyOfNames, fromPrograms } from '../../../toolchains/tables/collect.ts';
import { operandsOf, watchOptionOf } from '../operands.ts';

export interface ScriptCall {
  /** As typed, for people: `npm run build`. */
  readonly label: string;
  readonly name: string;
  readonly args: readonly CommandArg[];
  /** Those of `args` that do not reach the script as options. */
  readonly notAsOptions?: readonly CommandArg[];
  /** The script belongs to another package than that of the current directory. */
  readonly isOfOtherPackage: boolean;
  /**
   * If there is no such script, the name may be an executable of node_modules, as in `yarn jest`.
   */
  readonly mayBeExecutable: boolean;
}

const SYNTAXES = byNames(fromPrograms(({ packageScripts }) => packageScripts));
/** A script that the settings name for several managers counts as a call of the first. */
export const MANAGERS: readonly string[] = [...new Set(['npm', ...SYNTAXES.keys()])];
export const ANY_MANAGER = anyOfNames(MANAGERS);

const NPM_TEST = new Set(['test', 't', 'tst']);
const NPM_RUN = new Set(['run', 'run-script', 'rum', 'urn']);
const LIFECYCLE = new Set(['test', 'start', 'stop', 'restart']);

/** Whether the words of Yarn ask for a script or a program of the workspace's root: `run -T tsc`. */
export const isRunAtTopLevel = ([first, second]: readonly CommandArg[]): boolean =>
  first?.text === 'run' && (second?.text === '-T' || second?.text === '--top-level');

/** npm-run-all and its short forms, whose operands are all scripts. */
export const RUN_ALL_PROGRAMS: readonly string[] = ['run-s', 'run-p', 'npm-run-all'];

export const programsThatRunScripts = (): readonly string[] => [...MANAGERS, ...RUN_ALL_PROGRAMS];

/** What the operands of a package manager say about the script. */
interface NamedScript {
  /** The operand that names it. */
  readonly word: string;
  /** Its name, if the word is a short form of that. */
  readonly name?: string;
  readonly label: string;
  readonly mayBeExecutable?: boolean;
  readonly isInEveryPackage?: boolean;
}

/**
 * The script that `npm run X`, `npm test`, `yarn X`, `pnpm X`, `bun run X` or `node --run X` runs,
 * or null.
 */
export function scriptCallOf(manager: string, args: readonly CommandArg[]): ScriptCall | null {
  if (manager === 'node') return nodeRunCall(args);
  const syntax = SYNTAXES.get(manager);
  if (syntax === undefined) return null;

  const { operands, options } = operandsOf(manager, args);
  // With a filter, `bun test` runs the packages' scripts, and not Bun's own test runner.
  const isFiltered = manager === 'bun' && /^(?:--filter|-F)/.test(args[0]?.text ?? '');
  const isScript = isFiltered && (operands[0] === 'test' || operands[0] === 'build');
  const script = scriptNamedBy(manager, isScript ? ['run', ...operands] : operands);
  if (script === null) return null;

  const namesPackage =
    (manager === 'yarn' && (args[0]?.text === 'workspace' || isRunAtTopLevel(args))) ||
    wordsIn(syntax.otherPackageBy).some((option) => options.has(option));
  return {
    label: script.label,
    name: script.name ?? script.word,
    args: argsAfter(manager, script.word, args),
    notAsOptions: notAsOptions(manager, args),
    isOfOtherPackage: namesPackage || script.isInEveryPackage === true,
    mayBeExecutable: script.mayBeExecutable === true,
  };
}

function scriptNamedBy(manager: string, operands: readonly string[]): NamedScript | null {
  const [first = '', second = '', third = ''] = operands;
  const label = `${manager} ${first}`;
  if (NPM_RUN.has(first)) return scriptAfterRun(manager, second);
  if ((manager === 'npm' || manager === 'pnpm') && NPM_TEST.has(first))
    return { word: first, name: 'test', label };
  if (manager === 'npm') return LIFECYCLE.has(first) ? { word: first, label } : null;

  if (manager === 'pnpm' && (first === 'recursive' || first === 'm') && second !== '') {
    const word = NPM_RUN.has(second) ? third : second;
    return { word, label: `pnpm -r ${word}`, isInEveryPackage: true };
  }
  if (manager === 'yarn' && first === 'workspaces') return scriptOfAllWorkspaces(operands);

  // All managers but npm take a script's name without `run`.
  const isSubcommand = wordsIn(SYNTAXES.get(manager)?.subcommands ?? '').includes(first);
  if (isSubcommand || !mayNameScript(manager, first)) return null;
  return { word: first, label, mayBeExecutable: true };
}

function scriptAfterRun(manager: string, word: string): NamedScript | null {
  if (!mayNameScript(manager, word)) return null;
  const mayBeExecutable = manager === 'bun' || manager === 'yarn';
  return { word, label: `${manager} run ${word}`, mayBeExecutable };
}

/** Bun runs a word that looks like a path as a file. */
const mayNameScript = (manager: string, word: string): boolean =>
  word !== '' && !(manager === 'bun' && /[./]/.test(word));

function scriptOfAllWorkspaces(operands: readonly string[]): NamedScript | null {
  const runAt = operands.indexOf('run');
  if (runAt < 0) return null;

  const word = operands[runAt + 1] ?? '';
  const label = `yarn workspaces run ${word}`;
  return { word, label, mayBeExecutable: true, isInEveryPackage: true };
}

function nodeRunCall(args: readonly CommandArg[]): ScriptCall | null {
  const at = args.findIndex((arg) => arg.text === '--run' || arg.text.startsWith('--run='));
  if (at < 0) return null;

  const afterEquals = args[at]?.text.split('=')[1];
  const name = afterEquals ?? args[at + 1]?.text ?? '';
  const rest = args.slice(afterEquals === undefined ? at + 2 : at + 1);
  return {
    label: `node --run ${name}`,
    name,
    args: withoutDashes(rest),
    isOfOtherPackage: false,
    mayBeExecutable: false,
  };
}

/** Only npm takes a later `--` for itself. The others hand it on: `pnpm nx test web -- -t name`. */
function argsAfter(
  manager: string,
  script: string,
  args: readonly CommandArg[],
): readonly CommandArg[] {
  const at = args.findIndex((arg) => arg.text === script);
  const rest = at < 0 ? [] : args.slice(at + 1);
  return manager === 'npm' || rest[0]?.text === '--' ? withoutDashes(rest) : rest;
}

function withoutDashes(rest: readonly CommandArg[]): readonly CommandArg[] {
  const dashesAt = rest.findIndex((arg) => arg.text === '--');
  return dashesAt < 0 ? rest : rest.toSpliced(dashesAt, 1);
}

/** npm keeps the options before `--` for itself, and pnpm hands on the `--` with what follows. */
function notAsOptions(manager: string, args: readonly CommandArg[]): readonly CommandArg[] {
  const found = args.findIndex((arg) => arg.text === '--');
  const dashesAt = found < 0 ? args.length : found;
  if (manager === 'npm') return args.slice(0, dashesAt);
  return manager === 'pnpm' ? args.slice(dashesAt) : [];
}

/** A script's text with its arguments. `npm test --watch=false` does not stop it from watching. */
export function lineOfScript(text: string, call: ScriptCall): string {
  const isInVain = (arg: CommandArg): boolean =>
    call.notAsOptions?.includes(arg) === true &&
    watchOptionOf(arg) !== undefined &&
    text.split(/\s+/).includes(`--${watchOptionOf(arg)}`);
  const args = call.args.filter((arg) => !isInVain(arg));
  return [text, ...args.map((arg) => quoteWord(arg.text))].join(' ');
}
