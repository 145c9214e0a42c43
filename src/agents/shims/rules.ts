// Derives from the class lists the shell tests by which a shim decides, without Node.js, whether a
// call may be heavy.
import {
  ALIASES,
  type CommandPattern,
  patternsOf,
  withAliases,
} from '../../settings/rules/command-pattern.ts';
import { SHIM_FOLDER_PREFIX } from '../../util/index.ts';
import {
  defaultClassPatterns,
  smallSteps,
} from '../../commands/rules/classes/default-class-patterns.ts';
import { heavyWords, withLists } from '../../commands/rules/classes/heavy-words.ts';
import { FILE_RUNNERS } from '../../commands/rules/classes/named-work.ts';
import { wrappersThat } from '../../commands/rules/shell/wrappers.ts';
import { editorLists } from './editor-calls.ts';

/** The build derives these from the class lists, so that `meshwork shims` starts quickly. */
export interface BuiltShims {
  /**
   * A rule is shell code that succeeds if a call may be heavy. Its key is the program's name in the
   * lists.
   */
  readonly rules: Readonly<Record<string, string>>;
  /**
   * The rule for `bash -lc` and for a project's scripts. Bash is wrapped by a shell function instead of a shim, so scripts
   * start as usual.
   */
  readonly shellRule: string;
  /** This is the text of shim.sh, in which only the paths of a node are still to be filled in. */
  readonly script: string;
}

const HEAVY = patternsOf([...defaultClassPatterns.heavy, 'node --run']);
const LIGHT_OR_BOUND = patternsOf([...defaultClassPatterns.light, ...defaultClassPatterns.bound]);
/**
 * `timeout` has a shim so that its limit counts from the command's start, without the time waited
 * for a slot.
 */
const TIMEOUT = 'timeout';
/** The rule for a program that runs another command, which its arguments name. */
const LAUNCHER_RULE = 'mw_names_one "$@"';

/** Takes each `*` out of the single quotes around a text. */
const withWildcards = (text: string): string => text.replaceAll('*', "'*'");

/**
 * Makes a shell `case` pattern for calls that begin like the class pattern. It expects a space
 * around each word.
 */
function prefixPattern({ source, ends }: CommandPattern): string {
  // If the pattern `ends`, its last word is `$`.
  const afterName = source.split(' ').slice(1, ends ? -1 : undefined);
  const spaced = ['', ...afterName, ''].join(' ');
  const start = `'${withWildcards(spaced)}'`;
  return ends ? start : `${start}*`;
}

/**
 * Makes a `case` pattern for calls that have the class pattern's first operand or option anywhere,
 * since other options may precede it.
 */
const anywhere = ({ operands, options }: CommandPattern): string =>
  `*' ${withWildcards(operands[0] ?? options[0] ?? '')}'[' =']*`;

const branch = (patterns: readonly string[], command: string): string =>
  patterns.length === 0 ? '' : `${[...new Set(patterns)].toSorted().join('|')}) ${command};; `;

/** The rule for a program that is heavy unless its words say otherwise, such as `make`. */
function ruleOfHeavyProgram(name: string): string {
  const branches = [
    branch(longerPatternsOf(name, HEAVY).map(prefixPattern), 'true'),
    branch(longerPatternsOf(name, LIGHT_OR_BOUND).map(prefixPattern), 'false'),
  ];
  return caseRule(name, branches, 'true');
}

/** The rule for a program that is heavy only with certain words, such as `npm`. */
function ruleOfTool(name: string, isLauncher: boolean): string {
  const heavyCalls = branch(longerPatternsOf(name, HEAVY).map(anywhere), 'true');
  const ofOtherCalls = FILE_RUNNERS.has(name) ? 'mw_runs_check "$@"' : 'false';
  return caseRule(name, [heavyCalls], isLauncher ? LAUNCHER_RULE : ofOtherCalls);
}

/**
 * The program's patterns that have more words than its name (`weight` counts them), or that end in
 * `$`, so that no operand may follow.
 */
const longerPatternsOf = (name: string, patterns: readonly CommandPattern[]): CommandPattern[] =>
  patterns.filter((pattern) => pattern.name === name && (pattern.weight > 1 || pattern.ends));

function caseRule(name: string, branches: readonly string[], otherwise: string): string {
  // `python -m MODULE` runs another program.
  const moduleCall = name === 'python' ? branch(["*' -m '*"], LAUNCHER_RULE) : '';
  const all = branches.join('') + moduleCall;
  return all === '' ? otherwise : `case " \${*:+$* }" in ${all}*) ${otherwise};; esac`;
}

export function builtShims(template: string): BuiltShims {
  // `programs` may be heavy by their name alone, and `tools` only with a certain subcommand or
  // option.
  const { programs, tools } = heavyWords();
  const launchers = new Set([...wrappersThat('hasOwnSearchPath'), TIMEOUT]);

  // Version managers (launchers of the class `bound`) get no shim, since they must see the PATH
  // unchanged.
  const withoutShim = new Set([
    ...smallSteps,
    ...ALIASES.keys(),
    ...defaultClassPatterns.bound.filter((name) => launchers.has(name)),
  ]);
  const names = [...new Set([...programs, ...tools, ...launchers])]
    .filter((name) => !withoutShim.has(name))
    .toSorted();

  const ruleOf = (name: string): string =>
    programs.has(name) ? ruleOfHeavyProgram(name) : ruleOfTool(name, launchers.has(name));
  const rules = Object.fromEntries(names.map((name) => [name, ruleOf(name)]));

  const script = withLists(template, {
    ...editorLists(),
    prefix: SHIM_FOLDER_PREFIX,
    // Their shims leave the PATH unchanged; shim.sh says why.
    keepers: ['node', TIMEOUT].flatMap(withAliases).join(' | '),
    names: names.flatMap(withAliases).join(' '),
  });
  return { rules, shellRule: 'mw_names_one "$mw_program" "$@"', script };
}
