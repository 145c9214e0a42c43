// Reads the standing answers about this machine's secret variables.
import type { VariableAnswers } from '../protocol/control-reports.ts';
import type { ApiClient, SecretsReport } from './types.ts';

export { choiceOfAnswers } from '../commands/rules/secrets/answer-advice.ts';

export const answersOf = (api: Pick<ApiClient, 'call'>): Promise<VariableAnswers> =>
  api.call('variable_answers', { decision: 'ask', nodes: [] });

export const unanswered = ({ answers }: Pick<VariableAnswers, 'answers'>) =>
  answers.filter(({ decision }) => decision === null);

/** A project's variables, each with the decision that holds for one node. */
export function variablesFor(
  { variables, answers }: SecretsReport,
  node: string,
): SecretsReport['variables'] {
  const decision = answers.find(({ node_id: id }) => id === node)?.decision ?? null;
  return variables.map((one) => (one.by_answer === true ? { ...one, decision } : one));
}

/** The first secret that one of these nodes is sent; undefined if they get none. */
export function firstSentSecret(
  secrets: SecretsReport,
  nodes: readonly string[],
): string | undefined {
  const variables = nodes.flatMap((node) => variablesFor(secrets, node));
  const sent = [...secrets.files, ...variables].find(({ decision }) => decision === 'send');
  return sent !== undefined && 'path' in sent ? sent.path : sent?.name;
}
