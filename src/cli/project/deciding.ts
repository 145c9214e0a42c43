// Decides about several secrets in one step: for `--all`, and by a question at the terminal if a job
// has to leave.
import { MeshError, MS_PER_SECOND, nothingChanged, nothingRun } from '../../util/index.ts';
import type { SecretDecision } from '../../commands/rules/secrets/secret-files.ts';
import { nullIfRefused } from '../../client/run-reports.ts';
import type { ApiClient, JobSpec, SecretsReport } from '../../client/types.ts';
import { pause } from '../../platform/pause.ts';
import type { AwaitedSecrets } from '../../protocol/control-reports.ts';
import { DECISIONS_MAX } from '../../protocol/sync/file-limits.ts';
import { printError } from '../output/print.ts';
import { answerTo, canAsk } from '../output/questions.ts';
import { isUserTyped } from '../run/terminal.ts';

/** After this long a batch begins without the answer, since only its jobs tell what they wait for. */
const ANSWER_MS_MAX = 5 * MS_PER_SECOND;

type ApiCaller = Pick<ApiClient, 'call'>;

/** The user is asked once, even if the answer leaves something undecided. */
let hasAsked = false;

/** Decides about all that `secrets` lists as undecided. A skipped file may add variables to that. */
export async function decideAll(
  api: ApiCaller,
  cwd: string,
  decision: SecretDecision,
): Promise<SecretsReport> {
  const list = () => api.call('secrets', { cwd, decision: 'ask', files: [] });

  const { root, files } = await list();
  const paths = files.filter(isUndecided).map(({ path }) => `./${path}`);
  const ofFiles = await decideEach(api, root, decision, paths);

  const { variables } = await list();
  const names = variables
    .filter(isUndecided)
    .filter((one) => decision === 'skip' || one.of_agent !== true)
    .map(({ name }) => `$${name}`);
  const ofVariables = await decideEach(api, cwd, decision, names);

  const report = await list();
  return { ...report, notices: [...new Set([...ofFiles, ...ofVariables, ...report.notices])] };
}

const isUndecided = ({ decision }: { readonly decision: SecretDecision | null }): boolean =>
  decision === null;

/**
 * One request decides about all names, so that it changes all or nothing.
 * @returns the daemon's notices
 */
export async function decideEach(
  api: ApiCaller,
  cwd: string,
  decision: SecretDecision,
  names: readonly string[],
): Promise<readonly string[]> {
  if (names.length === 0) return [];
  if (names.length > DECISIONS_MAX) {
    const text = `${names.length} secrets are more than the ${DECISIONS_MAX} that can be decided one by one: name their folders instead`;
    throw nothingChanged('limit', text);
  }
  return (await api.call('secrets', { cwd, decision, files: [...names] })).notices;
}

/**
 * After a refusal: asks the person at the terminal about the secrets that have caused it, if any.
 * @returns whether the job is to be submitted again
 * @throws MeshError if the answer is to stop
 */
export async function askAfterRefusal(
  api: ApiCaller,
  spec: JobSpec,
  json: boolean,
): Promise<boolean> {
  const awaited = mayAsk(json) ? await awaitedBy(api, spec).catch(nullIfRefused) : null;
  if (awaited !== null) await askAndStore(api, awaited);
  return awaited !== null;
}

/**
 * Before a batch, so that its jobs are not refused one by one. Any other fault is left to them.
 * @param firstSpec makes the first of its jobs
 * @throws MeshError if secrets stay undecided
 */
export async function requireDecisions(
  api: ApiCaller,
  firstSpec: () => JobSpec,
  json: boolean,
): Promise<void> {
  const askDaemon = async () => awaitedBy(api, firstSpec());
  const answered = new AbortController();
  const awaited = await Promise.race([
    askDaemon().catch(nullIfRefused),
    pause(ANSWER_MS_MAX, answered.signal).then(() => null),
  ]).finally(() => answered.abort());
  if (awaited === null) return;
  if (!mayAsk(json)) throw new MeshError('no_capable_node', awaited.refusal);
  await askAndStore(api, awaited);
}

const awaitedBy = async (api: ApiCaller, spec: JobSpec): Promise<AwaitedSecrets | null> =>
  spec.sync === null ? null : (await api.call('awaited_secrets', { spec })).awaited;

/** Neither a coding agent nor a job may decide, although either may have a terminal. */
export const isUserAtTerminal = (json: boolean): boolean =>
  canAsk(json) && isUserTyped() && process.env['MESHWORK_JOB_ID'] === undefined;

const mayAsk = (json: boolean): boolean => !hasAsked && isUserAtTerminal(json);

async function askAndStore(api: ApiCaller, awaited: AwaitedSecrets): Promise<void> {
  hasAsked = true;
  printError(`this command has to run on another machine, and ${awaited.cause}`);
  const maySkip = awaited.skip.length > 0;
  const question = maySkip
    ? 'Send such secrets along, skip them, or stop? This project keeps the answer. [send/skip/STOP] '
    : 'Send such secrets there, too, or stop? This project keeps the answer. [send/STOP] ';
  const answer = await answerUnlessEnded(question);
  const isDecision = answer === 'send' || (answer === 'skip' && maySkip);
  if (!isDecision) throw nothingRun('refused', 'nothing was decided');

  const notices = await decideEach(api, awaited.root, answer, awaited[answer]);
  for (const notice of new Set(notices)) printError(notice);
}

/** A refused job has left its handler of SIGTERM, so that signal would not end the wait by itself. */
async function answerUnlessEnded(question: string): Promise<string | undefined> {
  const ended = new AbortController();
  const end = (): void => ended.abort();
  process.once('SIGTERM', end);
  const answer = await answerTo(question, ended.signal);
  process.off('SIGTERM', end);
  return answer?.toLowerCase();
}
