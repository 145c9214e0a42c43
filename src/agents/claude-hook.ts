import { join, resolve } from 'node:path';
import { isAtOrBelow, MS_PER_SECOND } from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';
import { runsUnasked } from './claude-rules.ts';
import { placesOf, readClaudeRules, readSessionShell, realFolder } from './claude-settings.ts';
import { allowChanged } from './hook-command.ts';
import { rewriteLine } from './shell-call.ts';

const SLOT_WAIT_MS_MAX = 300 * MS_PER_SECOND;
/** Claude Code's own limits for a Bash call, where its environment names no others. */
const DEFAULT_MS = 120 * MS_PER_SECOND;
const MOST_MS = 600 * MS_PER_SECOND;

/** Options of `claude` that hold permission rules. Hooks can't see those rules. */
const RULES_OF_ITS_OWN = /\s--(?:disallowed-?tools|(?:managed-)?settings|setting-sources)\b/i;

/**
 * Answers a `PreToolUse` hook of Claude Code for its Bash tool: a heavy command that Claude Code would run without a
 * question goes through `meshwork run --auto`, and is allowed this once. Returns '' if the command stays as typed.
 */
export function answerClaude(
  event: unknown,
  env: NodeJS.ProcessEnv,
  claudePid: number,
  onUnknown: (field: string) => void = () => undefined,
): string {
  const { cwd, permission_mode: mode, tool_input: given } = (event ?? {}) as Readonly<Record<string, unknown>>;
  const input = bashInput(given);
  if (input === null || typeof cwd !== 'string' || typeof mode !== 'string') {
    onUnknown(input === null ? 'tool_input' : typeof cwd === 'string' ? 'permission_mode' : 'cwd');
    return '';
  }
  if (input.run_in_background === true) return '';
  const places = placesOf(env, cwd);
  const line = rewriteLine(input.command, () =>
    readSessionShell(join(places.config, 'shell-snapshots'), env['SHELL'] ?? ''),
  );
  if (line === null) return '';
  const folder = realFolder(resolve(cwd, line.call.directory ?? '.'));
  const project = realFolder(places.project);
  if (folder === null || project === null) return '';
  // Claude Code asks before it leaves the project.
  if (mode !== 'bypassPermissions' && !isAtOrBelow(project, folder)) return '';
  const rules = readClaudeRules(places);
  const texts = [input.command, line.command];
  if (rules === null || !runsUnasked(line.call, { texts, cwd: folder, mode, rules })) return '';
  if (RULES_OF_ITS_OWN.test(system.commandLineOf(claudePid))) return '';
  return allowChanged({ ...input, command: line.command, timeout: timeoutWithWait(input.timeout, env) });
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
  const isKnown = typeof command === 'string' && (timeout === undefined || typeof timeout === 'number');
  return isKnown ? (given as BashInput) : null;
}

/** Adds the time to wait for a slot, up to Claude Code's own limit for timeouts. */
function timeoutWithWait(givenMs: number | undefined, env: NodeJS.ProcessEnv): number {
  const own = givenMs ?? (Number(env['BASH_DEFAULT_TIMEOUT_MS']) || DEFAULT_MS);
  return Math.max(own, Math.min(own + SLOT_WAIT_MS_MAX, Number(env['BASH_MAX_TIMEOUT_MS']) || MOST_MS));
}
