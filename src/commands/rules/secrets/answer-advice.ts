// Tells the user how to give the standing answer about secret variables.
import { cliCommand } from '../../../util/index.ts';
import type { SecretDecision } from './secret-files.ts';

/** @param nodes their names; none for all present members */
export function answerCommand(answer: SecretDecision, nodes: readonly string[] = []): string {
  const to = nodes.length === 0 ? [] : ['--to', ...nodes];
  return `\`${cliCommand(['secrets', answer, '--variables', ...to].join(' '))}\``;
}

export const eitherAnswer = (nodes: readonly string[] = []): string =>
  `${answerCommand('send', nodes)} or ${answerCommand('skip', nodes)}`;

export const choiceOfAnswers = (nodes: readonly string[] = []): string =>
  `For all projects, ${answerCommand('send', nodes)} sends secret variables, and ${answerCommand('skip', nodes)} lets commands run elsewhere without them`;
