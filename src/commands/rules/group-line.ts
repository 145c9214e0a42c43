import { quoteWord } from '../../util/index.ts';
import type { Command } from '../../protocol/jobs/job-spec.ts';

/**
 * The line by which the items of a group are classified together. It is never run. Each item is
 * quoted and has a shell of its own, so that none changes the folder or the variables of the next
 * one.
 */
export const groupLine = (commands: readonly Command[]): string =>
  commands
    .map((command) => (command.kind === 'line' ? ['bash', '-c', command.line] : command.argv))
    .map((words) => `(${words.map(quoteWord).join(' ')})`)
    .join('; ');
