import type { Command } from '../../protocol/jobs/job-spec.ts';
import type { Reason } from '../../protocol/jobs/jobs.ts';
import {
  type CommandPattern,
  parsePattern,
  patternMatches,
} from '../../settings/rules/command-pattern.ts';
import { err, ok, type Result } from '../../util/index.ts';
import { asksForHelpOrVersion } from './classes/class-by-operands.ts';
import { goalsOf } from './operands.ts';
import { type Invocation, type Walk, walkCommand } from './shell/command-walk.ts';
import { seeThroughWrappers, SHELLS } from './shell/inner-commands.ts';
import { isPlainCommand } from './shell/shell-line.ts';

type ExecMode =
  /** Anything runs that `deny` doesn't name. */
  | 'shell'
  /** Only one plain command without shell features runs, whose executables are all in `allow`. */
  | 'commands'
  /** Nothing runs. */
  | 'off';

/**
 * Which commands an executor runs for others (`exec.mode`, `exec.allow`, `exec.deny`).
 *
 * `deny` guards against accidents, not against attackers: `"$X"`, a script file or `python -c` hide
 * a command from any list. What a submitter can reach depends on the account that jobs run as
 * (`exec.user`).
 */
export interface ExecPolicy {
  readonly mode: ExecMode;
  /**
   * First words of allowed commands. `git status` allows neither `git -c x=y status` nor
   * `/usr/bin/git status`.
   */
  readonly allow: readonly string[];
  /** Word-prefix patterns as in the class lists, for every mode. */
  readonly deny: readonly string[];
}

/** @param user the account of `exec.user`, if that is set */
export const restrictsCommands = (
  { mode, deny }: Omit<ExecPolicy, 'allow'>,
  user: object | null,
): boolean => user !== null || mode !== 'shell' || deny.length > 0;

const REASON_TEXT_CHARS_MAX = 300;
const STDIN = /^\/(?:dev\/stdin|(?:dev|proc\/self)\/fd\/0)$/;
const PIPED_SHELL_REFUSAL =
  'commands that a shell reads from a pipe cannot be held against exec.deny: put them into the line';

export function checkExecPolicy(command: Command, policy: ExecPolicy): Result<null, Reason> {
  if (policy.mode === 'off')
    return refuse('exec_off', 'this node runs no commands of others (exec.mode is off)');

  const walk = walkCommand(command);
  const denial = whyDenied(walk, policy.deny);
  if (denial !== null) return refuse('denied', denial);
  if (policy.mode === 'shell') return ok(null);

  const objection = whyNotAllowed(command, walk, policy.allow);
  return objection === null ? ok(null) : refuse('denied', objection);
}

const refuse = (code: Reason['code'], text: string): Result<never, Reason> =>
  err({ code, text: text.replace(/[\p{C}]/gu, '?').slice(0, REASON_TEXT_CHARS_MAX) });

/** Why a command must not get piped input on a node with this `exec.deny`; null if it may. */
export function whyNoInput(command: Command, deny: readonly string[]): string | null {
  if (deny.length === 0) return null;

  const { invocations } = walkCommand(command);
  return invocations.some(mayRunItsInput) ? PIPED_SHELL_REFUSAL : null;
}

function mayRunItsInput({ name, program, argv, args, hereDoc }: Invocation): boolean {
  const [fileThatRuns] = name === '.' || name === 'source' ? args : argv;
  if (STDIN.test(fileThatRuns?.text ?? '')) return true;

  // A program that a variable names may be a shell.
  const mayBeShell = SHELLS.has(program) || argv[0]?.dynamic === true;
  if (!mayBeShell || asksForHelpOrVersion(args)) return false;

  // A shell has a `classByArguments` only if it runs a program that another command writes, as into
  // a pipe.
  return seeThroughWrappers('sh', args, { isPiped: true, hereDoc }).classByArguments !== null;
}

/** A line is denied if it fits a pattern of `deny`, or if it can't be searched whole. Else null. */
function whyDenied(walk: Walk, deny: readonly string[]): string | null {
  if (deny.length === 0) return null;
  if (walk.hasHitLimit) return 'it is nested too deeply to hold against exec.deny';

  const patterns: CommandPattern[] = [];
  for (const source of deny) {
    const pattern = parsePattern(source);
    if (!pattern.ok) return `exec.deny of this node holds no pattern: ${pattern.error}`;
    patterns.push(pattern.value);
  }

  for (const invocation of walk.invocations) {
    const found = firstFitting(patterns, invocation);
    if (found !== undefined) return `\`${found.source}\` is on exec.deny of this node`;
  }

  if (walk.invocations.some(isShellWithUnseenProgram)) return PIPED_SHELL_REFUSAL;
  // The parser may have stopped before the end of such a line, so a denied command could follow.
  if (walk.hasSyntaxError)
    return 'a shell would refuse the line, so it cannot be held against exec.deny';
  return null;
}

function firstFitting(
  patterns: readonly CommandPattern[],
  { name, program, args }: Invocation,
): CommandPattern | undefined {
  const ofProgram = [...new Set([name, program])].flatMap((one) =>
    patterns.filter((pattern) => pattern.name === one),
  );
  if (ofProgram.length === 0) return undefined;

  const spellings = goalsOf(program, args).flat();
  return ofProgram.find((pattern) => spellings.some((one) => patternMatches(pattern, one)));
}

const isShellWithUnseenProgram = (invocation: Invocation): boolean =>
  SHELLS.has(invocation.name) && invocation.classByArguments !== null && mayRunItsInput(invocation);

/** Null for a plain command, if `allow` lists it and every command that it wraps, as `env` does. */
function whyNotAllowed(command: Command, walk: Walk, allow: readonly string[]): string | null {
  if (walk.hasHitLimit || walk.invocations.length === 0)
    return 'this node runs plain commands only, and this is none';
  if (command.kind === 'line' && (walk.tree === null || !isPlainCommand(command.line, walk.tree)))
    return 'this node runs plain commands only (exec.mode is commands): words, with no shell feature';

  const allowed = allow.map((source) => source.split(/\s+/).filter((word) => word !== ''));
  const unlisted = walk.invocations.find(
    (invocation) => !allowed.some((words) => startsWith(invocation, words)),
  );
  if (unlisted === undefined) return null;
  return `\`${unlisted.argv[0]?.text ?? ''}\` is not on exec.allow of this node`;
}

const startsWith = ({ argv }: Invocation, words: readonly string[]): boolean =>
  words.length > 0 && words.every((word, at) => argv[at]?.text === word);
