import { readFileSync, writeSync } from 'node:fs';
import { messageOf } from '../util/index.ts';
import { noteUnknown } from './unknown-shape.ts';

/** With this exit code, agents show the hook's stderr and still run the command. Only 2 would block it. */
const EXIT_UNREADABLE = 125;

export type HookedAgent = 'claude' | 'codex';
const NAMES: Readonly<Record<HookedAgent, string>> = { claude: 'Claude Code', codex: 'Codex' };

/** @param onUnknown called for a field whose shape a newer agent has changed @returns '' for no opinion */
type Answer = (event: unknown, env: NodeJS.ProcessEnv, onUnknown: (field: string) => void) => string;

/** Answers a hook of an agent on stdin and stdout. @returns the exit code; EXIT_UNREADABLE if stdin holds no JSON */
export async function hookCommand(agent: HookedAgent, answerTo: Answer): Promise<number> {
  let event: unknown;
  try {
    event = JSON.parse(readFileSync(0, 'utf8'));
  } catch (error) {
    const what = `stdin holds no JSON of a hook (${messageOf(error)}), so the command stays as it was typed`;
    process.stderr.write(`meshwork: ${what}. ${NAMES[agent]} calls \`meshwork hook ${agent}\` by itself\n`);
    return EXIT_UNREADABLE;
  }
  let unknown: string | null = null;
  const answer = answerTo(event, process.env, (field) => (unknown = field));
  // Node.js takes some milliseconds to make a stream of stdout.
  writeSync(1, answer);
  if (unknown !== null) {
    // Imported only here, because an agent waits for its hook at every call.
    const { resolveHome } = await import('../client/home-paths.ts');
    noteUnknown(NAMES[agent], resolveHome(undefined, process.env).agentsLog)(unknown);
  }
  return 0;
}
