import type { ApiClient } from '../../client/api-client.ts';
import { answersOf, unanswered } from '../../client/variable-answers.ts';
import { eitherAnswer } from '../../commands/rules/secrets/answer-advice.ts';
import { namesOf } from '../../util/index.ts';
import { advice, type Finding } from './check.ts';

/**
 * Null unless this shell has secret variables, and some node has no answer about them. That is only
 * advice: an ordinary shell has tokens, and the commands that stay here for them run as they should.
 */
export async function variablesFinding(api: Pick<ApiClient, 'call'>): Promise<Finding | null> {
  const report = await answersOf(api);
  const nodes = unanswered(report).map(({ node }) => node);
  if (nodes.length === 0 || report.covered.length === 0) return null;

  return advice(
    'variables',
    `tests and builds are not offloaded to ${namesOf(nodes)} until you say whether they get secret variables there: ${namesOf(report.covered)}`,
    eitherAnswer(nodes.length === report.answers.length ? [] : nodes),
  );
}
