import type { SecretsReport } from '../../client/types.ts';
import { choiceOfAnswers } from '../../client/variable-answers.ts';
import { cliCommand } from '../../util/index.ts';
import { decideAll, decideEach } from '../project/deciding.ts';
import { askForAnswers } from '../project/variable-answers.ts';
import { ask, indexesIn, say, type Session } from './session.ts';

const QUESTION =
  'Which may be sent to other nodes? Commands run there without the others. Type their numbers, `all` or `none`; Enter decides nothing: ';

interface Secret {
  readonly shown: string;
  /** As `secrets send` takes it. */
  readonly name: string;
  /** A coding agent logs in with it, so `all` leaves it out. */
  readonly isOfAgent?: boolean;
}

const undecidedIn = ({ files, variables }: SecretsReport): Secret[] => [
  ...files
    .filter(({ decision }) => decision === null)
    .map(({ path }) => ({ shown: path, name: `./${path}` })),
  ...variables
    .filter(({ decision }) => decision === null)
    .map(({ name, of_agent: isOfAgent = false }) => ({
      shown: `$${name}${isOfAgent ? " (an agent's key, which `all` leaves out)" : ''}`,
      name: `$${name}`,
      isOfAgent,
    })),
];

/** @returns the project's secrets as they are decided now */
export async function decideSecrets(session: Session): Promise<SecretsReport> {
  const { api, root, mode } = session;
  if (mode === 'ask') await askForAnswers(api, (prompt) => ask(session, prompt));
  const report = await api.call('secrets', { cwd: root, decision: 'ask', files: [] });
  const undecided = undecidedIn(report);
  if (undecided.length === 0) return report;

  const rows = undecided.map(({ shown }, at) => `  ${at + 1}  ${shown}`);
  say(session, 'Commands that may need these secrets stay here until you decide:', ...rows);
  if (mode !== 'ask') {
    const how = `\`${cliCommand('secrets send NAME…')}\` or \`${cliCommand('secrets skip NAME…')}\``;
    const lacksAnswer = report.variables.some((one) => one.by_answer && one.decision === null);
    say(
      session,
      `Only the user decides that, by \`${cliCommand('init')}\` at a terminal, or by ${how}.`,
      ...(lacksAnswer ? [`${choiceOfAnswers()}.`] : []),
      '',
    );
    return report;
  }

  const sent = await askWhichToSend(session, undecided);
  if (sent === null) {
    say(session, '');
    return report;
  }
  const notices = await decideEach(
    api,
    root,
    'send',
    sent.map(({ name }) => name),
  );
  const decided = await decideAll(api, root, 'skip');
  const allNotices = [...new Set([...notices, ...decided.notices])].map((text) => `! ${text}`);
  say(
    session,
    ...allNotices,
    `This project now sends ${sent.length} of them, and skips the others. \`${cliCommand('secrets')}\` shows and changes that.`,
    '',
  );
  return decided;
}

/** Null if the user decides nothing. */
async function askWhichToSend(
  session: Session,
  secrets: readonly Secret[],
): Promise<Secret[] | null> {
  for (;;) {
    const answer = await ask(session, QUESTION);
    if (answer === '') return null;
    if (answer === 'none') return [];
    if (answer === 'all') return secrets.filter(({ isOfAgent }) => isOfAgent !== true);

    const indexes = indexesIn(answer, secrets.length);
    if (indexes !== null) return secrets.filter((_, at) => indexes.includes(at));
  }
}
