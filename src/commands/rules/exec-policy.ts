import { err, ok, type Result } from '../../util/index.ts';
import type { Command } from '../../protocol/job-spec.ts';
import type { Reason } from '../../protocol/jobs.ts';
import {
  type CommandPattern,
  canonicalName,
  operandsOf,
  parsePattern,
  patternMatches,
} from '../../settings/rules/command-pattern.ts';
import { asksForHelpOrVersion, seeThroughWrappers, SHELLS } from './shell/inner-commands.ts';
import { type Invocation, type Walk, walkCommand } from './shell/command-walk.ts';
import { goalsOf } from './classes/build-goals.ts';
import { isPlainCommand } from './shell/shell-line.ts';

/**
 * Which commands an executor runs for others (`exec.mode`, `exec.allow`, `exec.deny`). Mode `shell`
 * allows anything that `deny` doesn't name, `commands` only one plain command without shell
 * features whose executables are all in `allow`, and `off` nothing.
 *
 * `deny` guards against accidents, not against attackers: `"$X"`, a script file or `python -c` hide
 * a command from any list. What a submitter can reach depends on the account that jobs run as
 * (`exec.user`).
 */
export interface ExecPolicy {
  readonly mode: 'shell' | 'commands' | 'off';
  /**
   * First words of allowed commands. `git status` allows neither `git -c x=y status` nor
   * `/usr/bin/git status`.
   */
  readonly allow: readonly string[];
  /** Word-prefix patterns as in the class lists, for every mode. */
  readonly deny: readonly string[];
}

const REASON_TEXT_CHARS_MAX = 300;
const STDIN = /^\/(?:dev\/stdin|(?:dev|proc\/self)\/fd\/0)$/;
const PIPED_SHELL =
  'commands that a shell reads from a pipe cannot be held against exec.deny: put them into the line';

export function checkExecPolicy(command: Command, policy: ExecPolicy): Result<null, Reason> {
  if (policy.mode === 'off')
    return refuse('exec_off', 'this node runs no commands of others (exec.mode is off)');
  const walk = walkCommand(command, { scripts: () => null });
  const denied = deniedBy(walk, policy.deny);
  if (denied !== null) return denied;
  return policy.mode === 'shell' ? ok(null) : checkPlainCommand(command, walk, policy.allow);
}

/** Why a command must not get piped input on a node with this `exec.deny`; null if it may. */
export function whyNoInput(command: Command, deny: readonly string[]): string | null {
  if (deny.length === 0) return null;
  return walkCommand(command, { scripts: () => null }).invocations.some(mayRunItsInput)
    ? PIPED_SHELL
    : null;
}

/**
 * Whether this is a shell that takes commands from stdin. A program that a variable names may be a
 * shell.
 */
function mayRunItsInput({ name, argv, args, hereDoc }: Invocation): boolean {
  if (STDIN.test((name === '.' || name === 'source' ? args : argv)[0]?.text ?? '')) return true;
  if ((!SHELLS.has(canonicalName(name)) && argv[0]?.dynamic !== true) || asksForHelpOrVersion(args))
    return false;
  // A shell has a `classByArguments` only if it runs a program that another command writes, as into
  // a pipe.
  return seeThroughWrappers('sh', args, { piped: true, hereDoc }).classByArguments !== null;
}

const refuse = (code: Reason['code'], text: string): Result<never, Reason> =>
  err({ code, text: text.replace(/[\p{C}]/gu, '?').slice(0, REASON_TEXT_CHARS_MAX) });

/**
 * Refuses a command that fits a pattern of `deny`, or that can't be searched whole.
 * Else null.
 */
function deniedBy(walk: Walk, deny: readonly string[]): Result<never, Reason> | null {
  if (deny.length === 0) return null;
  if (walk.hasHitLimit)
    return refuse('denied', 'it is nested too deeply to hold against exec.deny');
  const all: CommandPattern[] = [];
  for (const source of deny) {
    const pattern = parsePattern(source);
    if (!pattern.ok)
      return refuse('denied', `exec.deny of this node holds no pattern: ${pattern.error}`);
    all.push(pattern.value);
  }
  for (const { name, args } of walk.invocations) {
    const canonical = canonicalName(name);
    const patterns = [...new Set([name, canonical])].flatMap((one) =>
      all.filter((pattern) => pattern.name === one),
    );
    if (patterns.length === 0) continue;
    const forms = [operandsOf(canonical, args), ...goalsOf(canonical, args).flat()];
    const found = patterns.find((pattern) => forms.some((form) => patternMatches(pattern, form)));
    if (found !== undefined)
      return refuse('denied', `\`${found.source}\` is on exec.deny of this node`);
  }
  if (
    walk.invocations.some(
      (one) => one.classByArguments !== null && mayRunItsInput(one) && SHELLS.has(one.name),
    )
  )
    return refuse('denied', PIPED_SHELL);
  // The parser may have stopped before the end of such a line, so a denied command could follow.
  return walk.hasSyntaxError
    ? refuse('denied', 'a shell would refuse the line, so it cannot be held against exec.deny')
    : null;
}

/** Allows a plain command if `allow` lists it and every command that it wraps, as `env` does. */
function checkPlainCommand(
  command: Command,
  walk: Walk,
  allow: readonly string[],
): Result<null, Reason> {
  if (walk.hasHitLimit || walk.invocations.length === 0) {
    return refuse('denied', 'this node runs plain commands only, and this is none');
  }
  if (command.kind === 'line' && (walk.tree === null || !isPlainCommand(command.line, walk.tree))) {
    return refuse(
      'denied',
      'this node runs plain commands only (exec.mode is commands): words, with no shell feature',
    );
  }
  const allowed = allow.map((source) => source.split(/\s+/).filter((word) => word !== ''));
  const missing = walk.invocations.find(
    (invocation) => !allowed.some((words) => startsWith(invocation, words)),
  );
  if (missing === undefined) return ok(null);
  return refuse('denied', `\`${missing.argv[0]?.text ?? ''}\` is not on exec.allow of this node`);
}

const startsWith = ({ argv }: Invocation, words: readonly string[]): boolean =>
  words.length > 0 && words.every((word, i) => argv[i]?.text === word);
