import { once } from 'node:events';
import { system } from '../../platform/system/this-system.ts';
import { MeshError } from '../../util/index.ts';

/**
 * Used as the answer if the user aborts the prompt by Ctrl-C or Ctrl-D, which leaves the line
 * unfinished.
 */
const ABORTED = '\x03';

/** How long an offer waits. A script can have a terminal that nobody watches, as with `ssh -t`. */
export const UNWATCHED_MS_MAX = 60_000;

/** Whether a person sits at the terminal, so that an offer does not hold up a script. */
export function canAsk(json: boolean): boolean {
  const hasTerminal = [process.stdin, process.stdout, process.stderr].every(({ isTTY }) => isTTY);
  return !json && hasTerminal && system.isInForeground();
}

/** @returns null if the prompt was aborted */
export async function answerTo(prompt: string, signal?: AbortSignal): Promise<string | null> {
  const { createInterface } = await import('node:readline/promises');
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  try {
    // Depending on the version of Node.js, Ctrl-C and Ctrl-D reject the promise or only close the
    // prompt.
    const closed = once(lines, 'close').then(() => ABORTED);
    const answer = await Promise.race([lines.question(prompt, { signal }), closed]).catch(
      () => ABORTED,
    );
    if (answer !== ABORTED) return answer.trim();
    process.stderr.write('\n');
    return null;
  } finally {
    lines.close();
  }
}

/**
 * Asks the person at the terminal once.
 * @param signal ends the wait, which counts as a no
 */
export async function saysYes(question: string, signal?: AbortSignal): Promise<boolean> {
  return /^y(?:es)?$/i.test((await answerTo(`${question} [y/N] `, signal)) ?? '');
}

/**
 * For a question whose no loses something: only a typed no counts.
 * @throws MeshError `cancelled` after Ctrl-C or Ctrl-D
 */
export async function saysYesByDefault(question: string): Promise<boolean> {
  const answer = await answerTo(`${question} [Y/n] `);
  if (answer === null) throw new MeshError('cancelled', 'nothing was changed');
  return !/^no?$/i.test(answer);
}

/** @throws MeshError `refused` unless the answer is yes */
export async function requireYes(question: string): Promise<void> {
  if (!(await saysYes(question))) throw new MeshError('refused', 'nothing was changed');
}

/**
 * Like `requireYes`, for a command that has `--yes`. Also throws with `--json` or without a
 * terminal.
 */
export async function requireConsent(json: boolean, question: string): Promise<void> {
  if (!json && process.stdin.isTTY) return requireYes(question);
  const why = json ? '`--json` asks no questions' : 'there is no terminal to ask at';
  throw new MeshError('refused', `nothing was changed, since ${why}: \`--yes\` agrees`);
}
