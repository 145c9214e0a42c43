// Derives from the class lists the shell tests by which a shim decides, without Node.js, whether a
// call may be heavy.
import {
  type CommandPattern,
  parsePattern,
  ALIASES,
  VERSIONED,
} from '../../settings/rules/command-pattern.ts';
import { SHIM_FOLDER_PREFIX } from '../../util/index.ts';
import {
  defaultClassPatterns,
  smallSteps,
} from '../../commands/rules/classes/default-class-patterns.ts';
import { heavyWords } from '../../commands/rules/classes/heavy-words.ts';
import { projectLaunchers } from '../../commands/rules/shell/wrappers.ts';

/** The build derives these from the class lists, so that `meshwork shims` starts quickly. */
export interface ShimParts {
  /**
   * A rule is shell code that succeeds if a call may be heavy. Its key is the program's name in the
   * lists.
   */
  readonly rules: Readonly<Record<string, string>>;
  /**
   * The rule for `bash -lc`. Bash is wrapped by a shell function instead of a shim, so scripts
   * start as usual.
   */
  readonly shellRule: string;
  /** This is the text of shim.sh, in which only the paths of a node are still to be filled in. */
  readonly script: string;
}

const patternsOf = (sources: readonly string[]): CommandPattern[] =>
  sources.flatMap((source) => {
    const pattern = parsePattern(source);
    return pattern.ok ? [pattern.value] : [];
  });

const HEAVY = patternsOf([...defaultClassPatterns.heavy, 'node --run']);
const LIGHT_OR_BOUND = patternsOf([...defaultClassPatterns.light, ...defaultClassPatterns.bound]);
/**
 * `timeout` has a shim so that its limit counts from the command's start, without the time waited
 * for a slot.
 */
const TIMEOUT = 'timeout';
/** The rule for a program that runs another command, which its arguments name. */
const LAUNCHER_RULE = 'mw_names_one "$@"';

/**
 * Makes a shell `case` pattern for calls that begin like the class pattern. It expects a space
 * around each word.
 */
function prefixPattern({ source, ends }: CommandPattern): string {
  const words = source.split(' ').slice(1, ends ? -1 : undefined);
  return `'${['', ...words, ''].join(' ').replaceAll('*', "'*'")}'${ends ? '' : '*'}`;
}

/**
 * Makes a `case` pattern for calls that have the class pattern's first word anywhere, since options
 * may precede it.
 */
const anywhere = ({ operands, options }: CommandPattern): string =>
  `*' ${operands[0] ?? options[0]}'[' =']*`;

const branch = (patterns: readonly string[], command: string): string =>
  patterns.length === 0 ? '' : `${[...new Set(patterns)].join('|')}) ${command};; `;

function ruleOf(name: string, isHeavyAlone: boolean, isLauncher: boolean): string {
  const own = (patterns: readonly CommandPattern[]): CommandPattern[] =>
    // These patterns have more words than the name (`weight` counts them), or end in `$`: no
    // operand may follow.
    patterns.filter((pattern) => pattern.name === name && (pattern.weight > 1 || pattern.ends));
  const branches = [
    branch(own(HEAVY).map(isHeavyAlone ? prefixPattern : anywhere), 'true'),
    isHeavyAlone ? branch(own(LIGHT_OR_BOUND).map(prefixPattern), 'false') : '',
    name === 'python' ? branch(["*' -m '*"], LAUNCHER_RULE) : '',
  ].join('');
  const unlessHeavyAlone = isLauncher ? LAUNCHER_RULE : 'false';
  const otherwise = isHeavyAlone ? 'true' : unlessHeavyAlone;
  return branches === '' ? otherwise : `case " \${*:+$* }" in ${branches}*) ${otherwise};; esac`;
}

const spellings = (name: string): string[] => [
  name,
  ...[...ALIASES].flatMap(([other, to]) => (to === name ? other : [])),
];

export function shimParts(template: string): ShimParts {
  // `programs` may be heavy by their name alone, and `tools` only with a certain subcommand or
  // option.
  const { programs, tools } = heavyWords();
  const launchers = new Set([...projectLaunchers(), TIMEOUT]);
  // Version managers (launchers of the class `bound`) get no shim, since they must see the PATH
  // unchanged.
  const without = new Set([
    ...smallSteps,
    ...ALIASES.keys(),
    ...defaultClassPatterns.bound.filter((name) => launchers.has(name)),
  ]);
  const names = [...new Set([...programs, ...tools, ...launchers])].filter(
    (name) => !without.has(name),
  );
  const rules = Object.fromEntries(
    names.map((name) => [name, ruleOf(name, programs.has(name), launchers.has(name))]),
  );
  const lists: Readonly<Record<string, string>> = {
    prefix: SHIM_FOLDER_PREFIX,
    keepers: ['node', TIMEOUT].flatMap(spellings).join(' | '),
    versioned: VERSIONED.map((name) => `${name}[0-9]* | ${name}-[0-9]*`).join(' | '),
    names: names.flatMap(spellings).join(' '),
  };
  const script = template.replaceAll(/@(\w+)@/g, (mark, name: string) => lists[name] ?? mark);
  return { rules, shellRule: LAUNCHER_RULE, script };
}
