import { readFileSync, writeSync, appendFileSync } from 'node:fs';
import { messageOf, KIB } from '../util/index.ts';
import { ifThere, textIn, UNWRITABLE } from '../platform/files/if-there.ts';
import { resolveHome } from '../client/home-paths.ts';

/**
 * With this exit code, agents show the hook's stderr and still run the command. Only 2 would block
 * it.
 */
const EXIT_UNREADABLE = 125;

export type HookedAgent = 'claude' | 'codex';
const NAMES: Readonly<Record<HookedAgent, string>> = { claude: 'Claude Code', codex: 'Codex' };

/**
 * Returns a hook's answer; '' changes nothing.
 * @param onUnknown gets the name of a field in an unknown format
 */
type Answer = (
  event: unknown,
  env: NodeJS.ProcessEnv,
  onUnknown: (field: string) => void,
) => string;

/** @returns the exit code; EXIT_UNREADABLE if stdin holds no JSON */
export async function hookCommand(agent: HookedAgent, answerTo: Answer): Promise<number> {
  let event: unknown;
  try {
    event = JSON.parse(readFileSync(0, 'utf8'));
  } catch (error) {
    const what = `stdin holds no JSON of a hook (${messageOf(error)}), so the command stays as it was typed`;
    process.stderr.write(
      `meshwork: ${what}. ${NAMES[agent]} calls \`meshwork hook ${agent}\` by itself\n`,
    );
    return EXIT_UNREADABLE;
  }

  const note = (field: string): void =>
    noteUnknown(NAMES[agent], resolveHome(undefined, process.env).agentsLog)(field);
  // Write to the descriptor directly, since Node.js takes some milliseconds to create
  // `process.stdout`.
  writeSync(1, answerTo(event, process.env, note));
  return 0;
}

const LOG_BYTES_MAX = 64 * KIB;

/**
 * Makes a function that logs to `file`, once per field, that an agent sent a field in an unknown
 * format.
 */
export const noteUnknown =
  (agent: string, file: string) =>
  (field: string): void => {
    const line = `${agent} gives its hook \`${field}\` in a shape that this version of meshwork does not know. Such commands stay as they were typed`;
    const note = (): void => {
      const logged = textIn(file) ?? '';
      if (logged.includes(line) || logged.length > LOG_BYTES_MAX) return;
      appendFileSync(file, `${new Date().toISOString()} ${line}\n`, { mode: 0o600 });
    };
    // Errors in writing the log are ignored: the agent needs its answer even if no node is set up.
    ifThere(note, UNWRITABLE);
  };

/**
 * The answer by which a `PreToolUse` hook makes an agent run a call with changed input, and allows
 * it once.
 */
export const allowChanged = (updatedInput: object): string =>
  JSON.stringify({
    hookSpecificOutput: { hookEventName: 'PreToolUse', permissionDecision: 'allow', updatedInput },
  });
