// Foresees whether Claude Code would ask the user before it runs a shell line. A hook that rewrites a
// line also allows it, so it must leave every line alone about which Claude Code would ask.
import { fitsWildcards } from '../util/index.ts';
import type { ClaudeRules } from './claude-settings.ts';
import type { PlainCommand, ShellCall } from './shell-call.ts';
import { defaultClassPatterns } from '../commands/rules/classes/default-class-patterns.ts';

/**
 * In these permission modes, Claude Code runs a command without a prompt only if a rule allows it.
 */
const RULE_BASED_MODES: readonly string[] = ['default', 'acceptEdits', 'dontAsk', 'auto'];

/**
 * Wildcard rules that Claude Code was seen to honour in auto mode. It ignores broad ones, such as
 * `npm run *`.
 */
const KEPT_IN_AUTO =
  /^(?:(?:make|ninja|cargo|gradle|mvn|tsc|eslint|pytest|tox|just)\b|(?:go|npm|pnpm|yarn|bun) test\b|npm run \w)/;

/** Permission rules for these tools also apply to the files that a shell command names. */
const FILE_TOOLS: readonly string[] = [
  'Read',
  'Edit',
  'Write',
  'MultiEdit',
  'NotebookEdit',
  'Glob',
  'Grep',
];

/**
 * `rm` of a home, a root or a path that the shell computes. Claude Code asks about that in every
 * mode.
 */
const RISKY_REMOVAL = /\brm(?:dir)?\s(?:[^;&|]*\s)?["']?(?:[/~$*]|\.)/;

/**
 * Programs that filter a pipe. With only these options, and at most `words` other arguments, they
 * read no file.
 */
const FILTERS: ReadonlyMap<string, { readonly options: RegExp; readonly words: number }> = new Map([
  ['head', { options: /^-(?:[nc]?\d*)$/, words: 0 }],
  ['tail', { options: /^-(?:[nc]?\d*)$/, words: 0 }],
  ['wc', { options: /^-[lwcm]+$/, words: 0 }],
  ['cat', { options: /^$/, words: 0 }],
  ['grep', { options: /^-[ivnEFwxoqchABC]+\d*$/, words: 1 }],
  ['true', { options: /^$/, words: 0 }],
  ['echo', { options: /^-n$/, words: Number.POSITIVE_INFINITY }],
]);

interface PermissionContext {
  /** The whole line as typed, and as rewritten: a rule may stop either. */
  readonly texts: readonly string[];
  readonly cwd: string;
  /** The session's permission mode. */
  readonly mode: string;
  readonly rules: ClaudeRules;
}

/**
 * Whether Claude Code would run the original line without a permission prompt; false if that can't
 * be known. The hook has to check this, because Claude Code itself sees only the rewritten line.
 */
export function runsUnasked(
  { commands, line }: ShellCall,
  { texts, cwd, mode, rules }: PermissionContext,
): boolean {
  const isPlain = commands !== null;
  const mayBeStopped = (text: string): boolean =>
    rules.stop.some((rule) => mayForbid(rule, text, cwd, isPlain));
  if (texts.some(mayBeStopped)) return false;

  if (mode === 'bypassPermissions') return !RISKY_REMOVAL.test(line);
  if (!RULE_BASED_MODES.includes(mode) || !isPlain) return false;

  const allowRules = rules.allow.filter(
    (rule) => mode !== 'auto' || isNarrowEnoughForAutoMode(rule),
  );
  const isAllowed = (command: PlainCommand): boolean =>
    !isFileCommand(command) && allowRules.some((rule) => allows(rule, command));
  return commands.every((command) => isFilter(command) || isAllowed(command));
}

/** Claude Code checks the files that these commands name, whatever rule allows the commands. */
const isFileCommand = ({ name }: PlainCommand): boolean =>
  defaultClassPatterns.light.includes(name);

/** Whether a command reads nothing but its stdin, such as `tail -5` at the end of a pipeline. */
function isFilter({ name, args }: PlainCommand): boolean {
  const filter = FILTERS.get(name);
  if (filter === undefined) return false;

  const isNumber = (word: string): boolean => /^\d+$/.test(word);
  const otherWords = args.filter((word) => !isNumber(word) && !filter.options.test(word));
  return otherWords.length <= filter.words && !otherWords.some((word) => word.startsWith('-'));
}

const BASH_RULE = /^Bash(?:\((.*)\))?$/s;

function isNarrowEnoughForAutoMode(rule: string): boolean {
  const pattern = BASH_RULE.exec(rule)?.[1] ?? '*';
  return !pattern.includes('*') || KEPT_IN_AUTO.test(pattern);
}

/** `npm test:*` and `npm test *` allow that command with and without more words. */
function allows(rule: string, { text }: PlainCommand): boolean {
  const found = BASH_RULE.exec(rule);
  if (found === null) return false;

  const pattern = found[1] ?? '*';
  const start = pattern.replace(/(?::| )\*$/, '');
  const patterns = start === pattern ? [pattern] : [start, `${start} *`];
  return patterns.some((one) => fitsWildcards(withSingleSpaces(one), withSingleSpaces(text)));
}

const withSingleSpaces = (text: string): string => text.replaceAll(/\s+/g, ' ');

/**
 * Whether a `deny` or `ask` rule could match any part of a line. A false match is the safe error
 * here.
 */
function mayForbid(rule: string, line: string, cwd: string, isPlain: boolean): boolean {
  const [tool = '', ...rest] = rule.trim().split('(');
  const pattern = rest.join('(').replace(/\)$/, '');

  if (fitsWildcards(tool, 'Bash')) return mayMatchCommand(pattern, line);
  if (!FILE_TOOLS.some((name) => fitsWildcards(tool, name))) return false;
  // A line that is not plain may compute the name of any file.
  return !isPlain || mayMatchFile(pattern, line, cwd);
}

const WORD_START = /(?<![\w.-])/g;

/** Searches for the pattern's start anywhere in the line, not only where a command begins. */
function mayMatchCommand(pattern: string, line: string): boolean {
  const withoutOuterStars = pattern.replace(/:?[\s*]*$/, '').replace(/^\*\s*/, '');
  const wanted = withSingleSpaces(`${withoutOuterStars}*`);
  const isIn = (text: string): boolean =>
    pattern.startsWith('*')
      ? fitsWildcards(`*${wanted}`, text)
      : [...text.matchAll(WORD_START)].some(({ index }) =>
          fitsWildcards(wanted, text.slice(index)),
        );
  return [line, withoutQuotes(line)].map(withSingleSpaces).some(isIn);
}

/** For a pattern such as `./secrets/**`, searches folder and line for its longest name, `secrets`. */
function mayMatchFile(pattern: string, line: string, cwd: string): boolean {
  const names = pattern.split(/[*/{},[\]?!~]+/).filter((name) => !['', '.', '..'].includes(name));
  const [longest] = names.toSorted((a, b) => b.length - a.length);
  return longest === undefined || `${cwd}/ ${withoutQuotes(line)}`.includes(longest);
}

const withoutQuotes = (line: string): string => line.replaceAll(/["'\\]/g, '');
