import { join, resolve } from 'node:path';
import { isAtOrBelow, MS_PER_SECOND } from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';
import {
  type ClaudeRules,
  claudePaths,
  readClaudeRules,
  readSessionShell,
  realFolder,
} from './claude-settings.ts';
import { allowChanged } from './hook-command.ts';
import { type PlainCommand, rewriteLine, type ShellCall } from './shell-call.ts';
import { defaultClassPatterns } from '../commands/rules/classes/default-class-patterns.ts';

const SLOT_WAIT_MS_MAX = 300 * MS_PER_SECOND;
/**
 * Claude Code's default and maximum timeout for a Bash call, unless its environment variables set
 * others.
 */
const BASH_DEFAULT_MS = 120 * MS_PER_SECOND;
const BASH_MS_MAX = 600 * MS_PER_SECOND;

/** Options of `claude` that hold permission rules. Hooks can't see those rules. */
const PERMISSION_OPTIONS = /\s--(?:disallowed-?tools|(?:managed-)?settings|setting-sources)\b/i;

/**
 * Answers Claude Code's `PreToolUse` hook for Bash. A heavy command that Claude Code would run
 * without a permission prompt is rewritten to `meshwork run --auto` and allowed this once. Returns
 * '' to leave the command as typed.
 */
export function answerClaude(
  event: unknown,
  env: NodeJS.ProcessEnv,
  claudePid: number,
  onUnknown: (field: string) => void = () => undefined,
): string {
  const {
    cwd,
    permission_mode: mode,
    tool_input: given,
  } = (event ?? {}) as Readonly<Record<string, unknown>>;
  const input = bashInput(given);
  if (input === null || typeof cwd !== 'string' || typeof mode !== 'string') {
    if (input === null) onUnknown('tool_input');
    else onUnknown(typeof cwd === 'string' ? 'permission_mode' : 'cwd');
    return '';
  }
  if (input.run_in_background === true) return '';
  const places = claudePaths(env, cwd);
  const line = rewriteLine(input.command, cwd, () =>
    readSessionShell(join(places.config, 'shell-snapshots'), env['SHELL'] ?? ''),
  );
  if (line === null) return '';
  const folder = realFolder(resolve(cwd, line.call.directory ?? '.'));
  const project = realFolder(places.project);
  if (folder === null || project === null) return '';
  // Claude Code prompts the user before it leaves the project, and the hook must not skip that
  // prompt.
  if (mode !== 'bypassPermissions' && !isAtOrBelow(project, folder)) return '';
  const rules = readClaudeRules(places);
  const texts = [input.command, line.command];
  if (rules === null || !runsUnasked(line.call, { texts, cwd: folder, mode, rules })) return '';
  if (PERMISSION_OPTIONS.test(system.commandLineOf(claudePid))) return '';
  return allowChanged({
    ...input,
    command: line.command,
    timeout: timeoutWithWait(input.timeout, env),
  });
}

interface BashInput {
  readonly command: string;
  /** In milliseconds. */
  readonly timeout?: number;
  readonly run_in_background?: boolean;
}

function bashInput(given: unknown): BashInput | null {
  if (typeof given === 'string') return given.startsWith('{') ? bashInput(JSON.parse(given)) : null;
  const { command, timeout } = (given ?? {}) as Readonly<Record<string, unknown>>;
  const isKnown =
    typeof command === 'string' && (timeout === undefined || typeof timeout === 'number');
  return isKnown ? (given as BashInput) : null;
}

/** Adds the time to wait for a slot, up to Claude Code's own limit for timeouts. */
function timeoutWithWait(givenMs: number | undefined, env: NodeJS.ProcessEnv): number {
  const baseMs = givenMs ?? (Number(env['BASH_DEFAULT_TIMEOUT_MS']) || BASH_DEFAULT_MS);
  return Math.max(
    baseMs,
    Math.min(baseMs + SLOT_WAIT_MS_MAX, Number(env['BASH_MAX_TIMEOUT_MS']) || BASH_MS_MAX),
  );
}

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

/**
 * Whether Claude Code would run the original line without a permission prompt; false if that can't
 * be known. The hook has to check this, because Claude Code itself sees only the rewritten line.
 * `commands` is null unless the line has only plain commands. `rules.stop` holds the `deny` and
 * `ask` rules.
 * @param texts the whole line as typed, and as rewritten: a rule may stop either
 */
export function runsUnasked(
  { commands, line }: ShellCall,
  {
    texts,
    cwd,
    mode,
    rules,
  }: { texts: readonly string[]; cwd: string; mode: string; rules: ClaudeRules },
): boolean {
  if (
    texts.some((text) => rules.stop.some((rule) => mayForbid(rule, text, cwd, commands !== null)))
  )
    return false;
  if (mode === 'bypassPermissions') return !RISKY_REMOVAL.test(line);
  if (!RULE_BASED_MODES.includes(mode) || commands === null) return false;
  const allow = rules.allow.filter((rule) => mode !== 'auto' || isNarrowEnoughForAutoMode(rule));
  return commands.every(
    (command) => isFilter(command) || (!isFileCommand(command) && allow.some(allowing(command))),
  );
}

/** Claude Code checks the files that these commands name, whatever rule allows the commands. */
const isFileCommand = ({ name }: PlainCommand): boolean =>
  defaultClassPatterns.light.includes(name);

/** Whether a command reads nothing but its stdin, such as `tail -5` at the end of a pipeline. */
function isFilter({ name, args }: PlainCommand): boolean {
  const filter = FILTERS.get(name);
  const words = args.filter((word) => !/^\d+$/.test(word) && filter?.options.test(word) !== true);
  return (
    filter !== undefined &&
    words.length <= filter.words &&
    !words.some((word) => word.startsWith('-'))
  );
}

const BASH_RULE = /^Bash(?:\((.*)\))?$/s;

function isNarrowEnoughForAutoMode(rule: string): boolean {
  const pattern = BASH_RULE.exec(rule)?.[1] ?? '*';
  return !pattern.includes('*') || KEPT_IN_AUTO.test(pattern);
}

/**
 * Tests whether a rule allows the command. `npm test:*` and `npm test *` allow it with and without
 * more words.
 */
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
    .map((text) =>
      text.replaceAll(/[\\^$.+?()[\]{}|]/g, String.raw`\$&`).replaceAll(/\s+/g, String.raw`\s+`),
    )
    .join('.*');

/**
 * Whether a `deny` or `ask` rule could match any part of a line. A false match is the safe error
 * here.
 */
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
  // For a rule such as `Read(./secrets/**)`, search the folder and the line for its longest name,
  // `secrets`.
  const names = pattern.split(/[*/{},[\]?!~]+/).filter((name) => !/^\.{0,2}$/.test(name));
  const longest = names.toSorted((a, b) => b.length - a.length)[0];
  return !isPlain || longest === undefined || `${cwd}/ ${unquoted}`.includes(longest);
}
