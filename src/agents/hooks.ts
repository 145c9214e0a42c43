// The hooks that meshwork answers, by the name of the coding agent.
import { answerClaude } from './claude-hook.ts';
import { answerCodex } from './codex-hook.ts';
import { type HookedAgent, hookCommand } from './hook-command.ts';

export const answerHook = (agent: HookedAgent): Promise<number> =>
  hookCommand(agent, (event, env, onUnknown) =>
    agent === 'claude'
      ? answerClaude(event, env, Number(env['CLAUDE_PID'] ?? process.ppid), onUnknown)
      : answerCodex(event, env, onUnknown),
  );
