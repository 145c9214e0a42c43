// Tells the model of a new session or subagent of Claude Code whether meshwork routes the commands
// of its shell. The MCP server's instructions advise cluster_bash unless the model was told so.
import { isTable } from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';
import { claudePaths, hasClaudeSandbox } from './claude-settings.ts';

const ROUTED =
  "meshwork already routes your shell's commands: builds, tests and linters that you type as usual in Bash wait for a slot and run on the best machine.";
const SANDBOXED =
  "meshwork can't route commands out of your shell's sandbox. Its tool cluster_bash runs builds, tests and linters on the best machine.";

/** Options of `claude` that may switch on a sandbox, which no hook can see. */
const SETTINGS_OPTIONS = /\s--(?:managed-)?settings\b/;

interface StartEvent {
  readonly hook_event_name: 'SessionStart' | 'SubagentStart';
  readonly cwd?: string;
}

export const isStartEvent = (event: unknown): event is StartEvent =>
  isTable(event) &&
  (event['hook_event_name'] === 'SessionStart' || event['hook_event_name'] === 'SubagentStart');

/**
 * Answers the plugin's hooks for a start, which it calls once the session has the shims. Returns ''
 * if meshwork is switched off, within a job, or if it is unknown whether there is a sandbox.
 */
export function answerClaudeStart(
  { hook_event_name: hookEventName, cwd = '/' }: StartEvent,
  env: NodeJS.ProcessEnv,
  claudePid: number,
): string {
  if (env['MESHWORK'] === 'off' || env['MESHWORK_JOB_ID']) return '';
  if (SETTINGS_OPTIONS.test(system.commandLineOf(claudePid))) return '';
  const hasSandbox = hasClaudeSandbox(claudePaths(env, cwd));
  if (hasSandbox === null) return '';

  // Exemptions change nothing here: the sandbox keeps even `make test | tail` in spite of `make *`.
  const additionalContext = hasSandbox ? SANDBOXED : ROUTED;
  return JSON.stringify({ hookSpecificOutput: { hookEventName, additionalContext } });
}
