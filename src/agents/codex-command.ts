import { answerCodex } from './codex-hook.ts';
import { hookCommand } from './hook-command.ts';

/** What codex-main.ts runs: `meshwork hook codex` without the rest of meshwork. @returns the exit code */
export const answerCodexHook = (): Promise<number> => hookCommand('codex', answerCodex);
