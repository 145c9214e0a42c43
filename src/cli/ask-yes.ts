import { once } from 'node:events';
import { MeshError } from '../util/index.ts';

/** Stands for the answer of somebody who has ended the question without ending its line. */
const BROKEN_OFF = '\x03';

/** Asks the person at the terminal once. @throws MeshError `refused` unless the answer is yes */
export async function requireYes(question: string): Promise<void> {
  const { createInterface } = await import('node:readline/promises');
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  try {
    // Ctrl-C and Ctrl-D reject the question, or only close it, by the version of Node.js. Both mean no.
    const closed = once(lines, 'close').then(() => BROKEN_OFF);
    const answer = await Promise.race([lines.question(`${question} [y/N] `), closed]).catch(() => BROKEN_OFF);
    if (answer === BROKEN_OFF) process.stderr.write('\n');
    if (!/^y(?:es)?$/i.test(answer.trim())) throw new MeshError('refused', 'nothing was changed');
  } finally {
    lines.close();
  }
}

/** As `requireYes`, for a command that has `--yes`. Also throws if nobody can be asked. */
export async function requireConsent(json: boolean, question: string): Promise<void> {
  if (!json && process.stdin.isTTY) return requireYes(question);
  const why = json ? '`--json` asks no questions' : 'there is no terminal to ask at';
  throw new MeshError('refused', `nothing was changed, since ${why}: \`--yes\` agrees`);
}
