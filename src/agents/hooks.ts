// How do coding agents and shells come to meshwork?
//
// An agent's Bash tool asks a hook before each command. The hooks for Claude Code
// (`claude-hook.ts`) and Codex (`codex-hook.ts`) read the line, and rewrite one that is heavy or
// takes a lock to `meshwork run --auto`. They must answer at once and without a daemon, so they use
// only the pure rules of `src/commands` and the project's settings. `shims/` does the same for any
// shell: a folder in the PATH has a script for each heavy program, such as `make`. `setup/` is
// `meshwork setup`: it adds the MCP server and the hooks to an agent's settings, shows the change
// first, and can take it back. The plugins that agents load are in `integrations/`. docs/agents.md
// has the user's view.

import { answerClaude } from './claude-hook.ts';
import { answerClaudeStart, isStartEvent } from './claude-start.ts';
import { answerCodex } from './codex-hook.ts';
import { type HookedAgent, hookCommand } from './hook-command.ts';

export const answerHook = (agent: HookedAgent): Promise<number> =>
  hookCommand(agent, (event, env, onUnknown) => {
    if (agent === 'codex') return answerCodex(event, env, onUnknown);
    const claudePid = Number(env['CLAUDE_PID'] ?? process.ppid);
    return isStartEvent(event)
      ? answerClaudeStart(event, env, claudePid)
      : answerClaude(event, env, claudePid, onUnknown);
  });
