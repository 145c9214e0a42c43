import { join, resolve } from 'node:path';
import { holdsPath, MS_PER_SECOND } from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';
import { claudePaths, readClaudeRules, type ClaudePaths } from './claude-settings.ts';
import { allowChanged } from './hook-command.ts';
import { rewriteLine, type RewrittenLine } from './shell-call.ts';
import { readSessionShell, realFolder } from './agent-files.ts';
import { runsUnasked } from './claude-permissions.ts';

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
  const call = readBashCall(event, onUnknown);
  if (call === null || call.input.run_in_background === true) return '';
  const { input, cwd } = call;

  const paths = claudePaths(env, cwd);
  const rewritten = rewriteLine(input.command, cwd, () =>
    readSessionShell(join(paths.config, 'shell-snapshots'), env['SHELL'] ?? ''),
  );
  if (rewritten === null || !needsNoPrompt(call, rewritten, paths)) return '';
  if (PERMISSION_OPTIONS.test(system.commandLineOf(claudePid))) return '';

  const timeout = timeoutWithWait(input.timeout, env);
  return allowChanged({ ...input, command: rewritten.command, timeout });
}

/** Whether it is certain that Claude Code would run the line as typed without asking the user. */
function needsNoPrompt(
  { input, cwd, mode }: BashCall,
  rewritten: RewrittenLine,
  paths: ClaudePaths,
): boolean {
  const folder = realFolder(resolve(cwd, rewritten.call.directory ?? '.'));
  const project = realFolder(paths.project);
  if (folder === null || project === null) return false;
  // Claude Code prompts the user before it leaves the project.
  if (mode !== 'bypassPermissions' && !holdsPath(project, folder)) return false;

  const rules = readClaudeRules(paths);
  const texts = [input.command, rewritten.command];
  return rules !== null && runsUnasked(rewritten.call, { texts, cwd: folder, mode, rules });
}

interface BashCall {
  readonly input: BashInput;
  readonly cwd: string;
  /** The session's permission mode. */
  readonly mode: string;
}

/** Null if a field has an unknown form. `onUnknown` then gets its name. */
function readBashCall(event: unknown, onUnknown: (field: string) => void): BashCall | null {
  const fields = (event ?? {}) as Readonly<Record<string, unknown>>;
  const { cwd, permission_mode: mode } = fields;
  const input = bashInput(fields['tool_input']);

  if (input === null) onUnknown('tool_input');
  else if (typeof cwd !== 'string') onUnknown('cwd');
  else if (typeof mode !== 'string') onUnknown('permission_mode');
  else return { input, cwd, mode };
  return null;
}

interface BashInput {
  readonly command: string;
  /** In milliseconds. */
  readonly timeout?: number;
  readonly run_in_background?: boolean;
}

function bashInput(toolInput: unknown): BashInput | null {
  if (typeof toolInput === 'string')
    return toolInput.startsWith('{') ? bashInput(JSON.parse(toolInput)) : null;
  const { command, timeout } = (toolInput ?? {}) as Readonly<Record<string, unknown>>;
  const hasKnownForm =
    typeof command === 'string' && (timeout === undefined || typeof timeout === 'number');
  return hasKnownForm ? (toolInput as BashInput) : null;
}

/** Adds the time to wait for a slot, up to Claude Code's own limit for timeouts. */
function timeoutWithWait(givenMs: number | undefined, env: NodeJS.ProcessEnv): number {
  const baseMs = givenMs ?? (Number(env['BASH_DEFAULT_TIMEOUT_MS']) || BASH_DEFAULT_MS);
  const limitMs = Number(env['BASH_MAX_TIMEOUT_MS']) || BASH_MS_MAX;
  return Math.max(baseMs, Math.min(baseMs + SLOT_WAIT_MS_MAX, limitMs));
}
