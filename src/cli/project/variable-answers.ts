// The ways to give the standing answer about secret variables: by `secrets --variables`, by the flag
// of `add`, `join` and `upgrade`, and at the question that these share with `init` and `setup`.
import { Option } from 'commander';
import { cliCommand, escapeControls, messageOf, namesOf } from '../../util/index.ts';
import type { SecretDecision } from '../../commands/rules/secrets/secret-files.ts';
import type { ApiClient } from '../../client/types.ts';
import { answersOf, choiceOfAnswers, unanswered } from '../../client/variable-answers.ts';
import type { VariableAnswers } from '../../protocol/control-reports.ts';
import { type CliContext, nullIfDown, withApi } from '../command-context.ts';
import { printError, printLine } from '../output/print.ts';
import { answerTo, UNWATCHED_MS_MAX } from '../output/questions.ts';
import { isUserAtTerminal } from './deciding.ts';

const EXIT_NOT_STORED = 1;
const PROMPT = 'Send them, or skip them? This holds in all projects. [send/skip, Enter for later] ';
const EFFECTS = {
  send: 'are sent to',
  skip: 'are not sent to',
  none: 'are not decided for',
} as const;

export interface VariablesFlag {
  readonly variables?: SecretDecision;
}

export const variablesOption = (forWhom: string): Option =>
  new Option(
    '--variables <answer>',
    `whether commands on ${forWhom} get this machine's secret variables; default: ask at a terminal`,
  ).choices(['send', 'skip']);

/** One line for each answer that some node has. */
export function answerLines({ answers }: Pick<VariableAnswers, 'answers'>): string[] {
  return [...Map.groupBy(answers, ({ decision }) => decision)].map(
    ([decision, nodes]) =>
      `secret variables ${EFFECTS[decision ?? 'none']} ${escapeControls(nodes.map(({ node }) => node).join(', '))}`,
  );
}

export const idsOf = (nodes: VariableAnswers['answers']): string[] =>
  nodes.map(({ node_id: id }) => id);

/**
 * Asks once for all nodes that have no answer. It asks even if the shell has no secret now, since the
 * answer covers later ones.
 * @param ask gives null if the question was ended
 */
export async function askForAnswers(
  api: Pick<ApiClient, 'call'>,
  ask: (prompt: string) => Promise<string | null>,
): Promise<void> {
  const before = await answersOf(api);
  const open = unanswered(before);
  if (open.length === 0) return;

  const nodes = escapeControls(open.map(({ node }) => node).join(', '));
  const seen =
    before.covered.length === 0 ? 'none now' : namesOf(before.covered, undefined, Infinity);
  printLine('');
  printLine(`May commands on ${nodes} get your secret variables? This shell has ${seen}.`);
  printLine('  send  They get these and later ones. Whoever may submit there can then read them.');
  printLine('  skip  They run without them, so a test may behave otherwise than here.');

  for (;;) {
    const typed = (await ask(PROMPT))?.toLowerCase() ?? '';
    if (typed === '') return void printLine(`Nothing was decided. ${choiceOfAnswers()}.`);
    if (typed !== 'send' && typed !== 'skip') continue;

    await api.call('variable_answers', { decision: typed, nodes: idsOf(open) });
    const change = cliCommand('secrets send|skip --variables --to NODE');
    return void printLine(
      `Secret variables ${EFFECTS[typed]} ${nodes}. \`${change}\` changes that.`,
    );
  }
}

/**
 * The last step of a command: stores the answer of its flag, or else asks a person at the terminal.
 * The command's work is done by now, so a failure is only reported.
 * @param named the nodes for which the flag holds. If there are none, it holds for those that have
 *   no answer, so that it overrules no choice that the user has made for one node
 * @returns the exit code
 */
export async function settleVariables(
  { connect, json }: CliContext,
  { variables: decision }: VariablesFlag,
  named: readonly string[] = [],
): Promise<number> {
  const store = async (api: ApiClient, given: SecretDecision): Promise<void> => {
    const nodes = named.length > 0 ? [...named] : idsOf(unanswered(await answersOf(api)));
    const after = await api.call('variable_answers', { decision: given, nodes });
    if (!json) for (const line of answerLines(after)) printLine(line);
  };
  const ask = (prompt: string) => answerTo(prompt, AbortSignal.timeout(UNWATCHED_MS_MAX));

  try {
    if (decision !== undefined) await withApi(connect, (api) => store(api, decision));
    else if (isUserAtTerminal(json))
      await withApi(connect, (api) => askForAnswers(api, ask)).catch(nullIfDown);
    return 0;
  } catch (error) {
    printError(`no answer about secret variables was stored: ${messageOf(error)}`);
    return decision === undefined ? 0 : EXIT_NOT_STORED;
  }
}
