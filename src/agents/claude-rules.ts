import { defaultClassPatterns } from '../commands/rules/default-class-patterns.ts';
import type { PlainCommand, ShellCall } from './shell-call.ts';

/** Permission rules of Claude Code, such as `Bash(npm test *)`, from all of its settings that count. */
export interface ClaudeRules {
  readonly allow: readonly string[];
  /** The rules that deny a call, and those that make Claude Code ask the user. */
  readonly stop: readonly string[];
}

/** In these modes a command runs without a question only where a rule allows it. */
const BY_RULES: readonly string[] = ['default', 'acceptEdits', 'dontAsk', 'auto'];
/** Patterns with `*` that Claude Code was seen to keep in auto mode. It ignores broad ones, such as `npm run *`. */
const KEPT_IN_AUTO =
  /^(?:(?:make|ninja|cargo|gradle|mvn|tsc|eslint|pytest|tox|just)\b|(?:go|npm|pnpm|yarn|bun) test\b|npm run \w)/;
/** Rules for these tools count for files that a command names, too. */
const FILE_TOOLS: readonly string[] = ['Read', 'Edit', 'Write', 'MultiEdit', 'NotebookEdit', 'Glob', 'Grep'];
/** `rm` of a home, a root or a path that the shell computes. Claude Code asks about that in every mode. */
const REMOVES_MUCH = /\brm(?:dir)?\s(?:[^;&|]*\s)?["']?(?:[/~$*]|\.)/;
/** Programs that read what they are given by a pipe, with the options that name no file. */
const FILTERS: ReadonlyMap<string, { readonly options: RegExp; readonly words: number }> = new Map([
  ['head', { options: /^-(?:[nc]?\d*)$/, words: 0 }],
  ['tail', { options: /^-(?:[nc]?\d*)$/, words: 0 }],
  ['wc', { options: /^-[lwcm]+$/, words: 0 }],
  ['cat', { options: /^$/, words: 0 }],
  ['grep', { options: /^-[ivnEFwxoqchABC]+\d*$/, words: 1 }],
  ['true', { options: /^$/, words: 0 }],
  ['echo', { options: /^-n$/, words: Number.POSITIVE_INFINITY }],
]);

/**
 * Whether Claude Code would run a line as typed without a question; false if that can't be known. Claude Code itself
 * checks only the line as the hook has rewritten it.
 * @param texts the whole line as typed, and as rewritten: a rule may stop either
 */
export function runsUnasked(
  { commands, line }: ShellCall,
  { texts, cwd, mode, rules }: { texts: readonly string[]; cwd: string; mode: string; rules: ClaudeRules },
): boolean {
  if (texts.some((text) => rules.stop.some((rule) => mayForbid(rule, text, cwd, commands !== null)))) return false;
  if (mode === 'bypassPermissions') return !REMOVES_MUCH.test(line);
  if (!BY_RULES.includes(mode) || commands === null) return false;
  const allow = rules.allow.filter((rule) => mode !== 'auto' || isNarrowEnoughForAutoMode(rule));
  return commands.every((command) => isFilter(command) || (!isFileCommand(command) && allow.some(allowing(command))));
}

/** Claude Code checks the files that these commands name, whatever rule allows the commands. */
const isFileCommand = ({ name }: PlainCommand): boolean => defaultClassPatterns.light.includes(name);

/** Whether a command reads nothing but its stdin, such as `tail -5` at the end of a pipeline. */
function isFilter({ name, args }: PlainCommand): boolean {
  const filter = FILTERS.get(name);
  const words = args.filter((word) => !/^\d+$/.test(word) && filter?.options.test(word) !== true);
  return filter !== undefined && words.length <= filter.words && !words.some((word) => word.startsWith('-'));
}

const BASH_RULE = /^Bash(?:\((.*)\))?$/s;

function isNarrowEnoughForAutoMode(rule: string): boolean {
  const pattern = BASH_RULE.exec(rule)?.[1] ?? '*';
  return !pattern.includes('*') || KEPT_IN_AUTO.test(pattern);
}

/** Tests whether a rule allows the command. `npm test:*` and `npm test *` allow it with and without more words. */
function allowing({ text }: PlainCommand): (rule: string) => boolean {
  return (rule) => {
    const found = BASH_RULE.exec(rule);
    if (found === null) return false;
    const pattern = found[1] ?? '*';
    const start = pattern.replace(/(?::| )\*$/, '');
    const end = start === pattern ? '' : '(?: .*)?';
    return new RegExp(`^${globRegExpSource(start)}${end}$`, 's').test(text);
  };
}

const globRegExpSource = (glob: string): string =>
  glob
    .split('*')
    .map((text) => text.replaceAll(/[\\^$.+?()[\]{}|]/g, String.raw`\$&`).replaceAll(/\s+/g, String.raw`\s+`))
    .join('.*');

/** Whether a `deny` or `ask` rule could match any part of a line. A false match is the safe error here. */
function mayForbid(rule: string, line: string, cwd: string, isPlain: boolean): boolean {
  const [tool = '', ...rest] = rule.trim().split('(');
  const isFor = new RegExp(`^${globRegExpSource(tool)}$`);
  const pattern = rest.join('(').replace(/\)$/, '');
  const unquoted = line.replaceAll(/["'\\]/g, '');
  if (isFor.test('Bash')) {
    const source = globRegExpSource(pattern.replace(/:?[\s*]*$/, '').replace(/^\*\s*/, ''));
    const start = pattern.startsWith('*') ? '' : String.raw`(?<![\w.-])`;
    return [line, unquoted].some((text) => new RegExp(start + source, 's').test(text));
  }
  if (!FILE_TOOLS.some((name) => isFor.test(name))) return false;
  // `Read(./secrets/**)` is looked for as `secrets`.
  const names = pattern.split(/[*/{},[\]?!~]+/).filter((name) => !/^\.{0,2}$/.test(name));
  const longest = names.toSorted((a, b) => b.length - a.length)[0];
  return !isPlain || longest === undefined || `${cwd}/ ${unquoted}`.includes(longest);
}
