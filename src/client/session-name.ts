import { terminalOf } from '../platform/system/linux.ts';
import { SUBMITTER_CHARS_MAX } from '../protocol/limits.ts';

/** Variables in which coding agents name their session. Codex comes first: it may have been started by Claude Code. */
const AGENT_SESSIONS = [
  ['codex', 'CODEX_THREAD_ID'],
  ['claude', 'CLAUDE_CODE_SESSION_ID'],
] as const;

/** Names the submitter, for fair turns in the queue: by a coding agent's session, or else by the terminal. */
export const sessionOf = (env: NodeJS.ProcessEnv, otherwise: string): string =>
  agentSessionOf(env) ?? terminalOf() ?? otherwise;

export function agentSessionOf(env: NodeJS.ProcessEnv): string | null {
  for (const [agent, variable] of AGENT_SESSIONS) {
    const id = env[variable];
    if (id !== undefined && id !== '') return `${agent}:${id}`.slice(0, SUBMITTER_CHARS_MAX);
  }
  return null;
}
