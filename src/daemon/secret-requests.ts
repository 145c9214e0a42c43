import { resolve } from 'node:path';
import { bytesOfText, escapeControls, MeshError, namesOf, textOfBytes } from '../util/index.ts';
import {
  secretsToAnswer,
  type UndecidedVariable,
} from '../commands/rules/environment/undecided-variables.ts';
import { isAgentCredential } from '../commands/rules/environment/variable-tables.ts';
import type { SecretDecision } from '../commands/rules/secrets/secret-files.ts';
import type { EnvironmentFilter, TrackStore } from '../jobs/index.ts';
import type { ThisNode } from '../mesh/index.ts';
import { onlyMemberNamed } from '../mesh/rules/node-lookup.ts';
import { userFiles } from '../platform/files/user-files.ts';
import type { ApiResults, SecretsReport, VariableAnswers } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import { type ClientEnvironment, ENV_NAME } from '../protocol/jobs/job-spec.ts';
import {
  laterMembersNotices,
  type Project,
  type ProjectFiles,
  settingsOf,
  variableKey,
} from '../sync/index.ts';
import type { LocalProjects } from './local-projects.ts';
import { nodesWithNames } from './node-views.ts';
import { pathBelow, projectAt, unchangedError } from './project-paths.ts';

export interface SecretRequestsOptions extends ThisNode {
  readonly environments: Pick<EnvironmentFilter, 'undecidedIn'>;
  readonly files: ProjectFiles;
  readonly projects: LocalProjects;
  readonly track: Pick<TrackStore, 'forgetNodes'>;
}

/** By the path below the project's root, as bytes. */
type Decisions = ReadonlyMap<string, SecretDecision>;

/** Which of a project's secrets would be sent or withheld under some decisions. */
interface SecretsScan {
  readonly undecided: readonly string[];
  readonly skipped: readonly string[];
  readonly tracked: readonly string[];
  /** The dependency folders, as bytes. */
  readonly dependencies: readonly string[];
  readonly notices: readonly string[];
}

/** @param environment the submitter's variables */
export async function answerSecrets(
  options: SecretRequestsOptions,
  { cwd, decision, files: names }: ApiParams<'secrets'>,
  environment: ClientEnvironment | null,
): Promise<ApiResults['secrets']> {
  const { secrets } = options.projects;
  const project = await projectAt(options.files, cwd);
  const { paths, variables } = await readNames(project, cwd, names);

  await secrets.locate(project.root);
  const decided = new Map(Object.entries(secrets.of(project.root)));
  for (const path of paths) {
    if (decision === 'ask') decided.delete(path);
    else decided.set(path, decision);
  }
  const scan = await scanSecrets(options, project, decided);

  // No decision holds for a tracked file, unless the user chose to skip it before git tracked it.
  const isSentAnyway = (path: string): boolean =>
    decision !== 'ask' && isTracked(path, scan) && secrets.of(project.root)[path] !== 'skip';
  if (decision === 'send') refuseDependencyFolder(paths, scan);
  if (decision === 'skip') refuseToSkip(paths.filter(isSentAnyway));

  const keys = [...paths.filter((path) => !isSentAnyway(path)), ...variables.map(variableKey)];
  const { stillSending, stillSkipping } =
    keys.length > 0
      ? await secrets.decide(project.root, keys, decision === 'ask' ? null : decision)
      : { stillSending: [], stillSkipping: [] };

  const notices = await noticesOf(project, paths, scan);
  if (decision === 'skip' && stillSending.length > 0) notices.push(stillSentNotice(stillSending));
  if (decision === 'send' && stillSkipping.length > 0)
    notices.push(stillSkippedNotice(stillSkipping));
  const undecided = await options.environments.undecidedIn(
    project.root,
    { cwd, env: {} },
    environment ?? {},
  );
  const withheld = undecided.map(({ name }) => name);
  const ofVariables = secrets.variablesOf(project.root);
  const stillWithheld = withheld.filter((name) => ofVariables[name] === 'send');
  if (stillWithheld.length > 0) notices.push(stillWithheldNotice(stillWithheld));
  notices.push(...laterMembersNotices(secrets.recipientsAt(project.root), options));
  const answers = listAnswers(options);
  return {
    root: project.root,
    notices,
    files: listFiles(new Map(Object.entries(secrets.of(project.root))), scan),
    variables: listVariables(ofVariables, undecided, answers, environment ?? {}),
    answers,
  };
}

export function answerVariables(
  options: SecretRequestsOptions,
  { decision, nodes: names }: ApiParams<'variable_answers'>,
  environment: ClientEnvironment | null,
): VariableAnswers {
  const nodes = names.map((name) => {
    const { id, state } = onlyMemberNamed(name, nodesWithNames(options));
    if (id === options.self()) throw unchangedError('bad_argument', `${name} is this node`);
    if (state === 'left') throw unchangedError('bad_argument', `${name} has left the mesh`);
    return id;
  });
  const changed = options.projects.secrets.setAnswer(nodes, decision === 'ask' ? null : decision);
  // What a node has passed or failed with other variables says nothing about it now.
  options.track.forgetNodes(changed);
  return { answers: listAnswers(options), covered: secretsToAnswer(environment ?? {}) };
}

function listAnswers(options: SecretRequestsOptions): VariableAnswers['answers'] {
  const { mesh, self, nameIfKnown, projects } = options;
  return [...mesh().trust.members.keys()]
    .filter((id) => id !== self())
    .map((id) => ({
      node: nameIfKnown(id),
      node_id: id,
      decision: projects.secrets.answerFor(id) ?? null,
    }))
    .toSorted((a, b) => (a.node < b.node ? -1 : 1));
}

/** Sorts what the user has typed into paths, as bytes below the root, and variables. */
async function readNames(project: Project, cwd: string, names: readonly string[]) {
  const variableOfEach = await Promise.all(names.map((name) => variableNamed(project, cwd, name)));
  const files = names.filter((_, at) => variableOfEach[at] === null);
  const paths = await Promise.all(files.map((file) => pathBelow(project, cwd, file)));
  return { paths, variables: variableOfEach.filter((variable) => variable !== null) };
}

/**
 * The variable that a user means by `$NAME`, or by NAME in capitals if no file has that name; else
 * null.
 */
async function variableNamed({ root }: Project, cwd: string, name: string): Promise<string | null> {
  const hasDollarSign = name.startsWith('$');
  const variable = hasDollarSign ? name.slice(1) : name;
  const isSpelledAsVariable = hasDollarSign || name === name.toUpperCase();
  if (!ENV_NAME.test(variable) || !isSpelledAsVariable) return null;

  const isFile =
    (await userFiles.exists(resolve(cwd, name))) || (await userFiles.exists(resolve(root, name)));
  return isFile ? null : variable;
}

async function scanSecrets(
  { files, projects }: SecretRequestsOptions,
  project: Project,
  decided: Decisions,
): Promise<SecretsScan> {
  const request = projects.service.scanRequest(project, await settingsOf(project));
  const scan = { ...request, secrets: Object.fromEntries(decided) };
  const scanned = await files.survey({ scan, isBusy: false, budget: null, nodesWithTree: [] });
  if (!scanned.ok) {
    const notices = [`the project cannot be looked through: ${scanned.error.message}`];
    return { undecided: [], skipped: [], tracked: [], dependencies: [], notices };
  }

  const { undecided, withheld, tracked, dependencies } = scanned.value;
  const skipped = [...new Set(withheld).difference(new Set(undecided))];
  const folders = dependencies.map(bytesOfText);
  return { undecided, skipped, tracked, dependencies: folders, notices: [] };
}

const isTracked = (path: string, { tracked }: SecretsScan): boolean =>
  tracked.includes(escapeControls(textOfBytes(path)));

/** @throws MeshError if a path is a whole folder of dependencies */
function refuseDependencyFolder(paths: readonly string[], { dependencies }: SecretsScan): void {
  const wholeFolders = paths.filter((path) => path.endsWith('/'));
  const path = wholeFolders.find((one) => dependencies.some((top) => one.startsWith(`${top}/`)));
  if (path !== undefined) throw new MeshError('bad_argument', whyDependenciesStay(path));
}

function refuseToSkip(trackedPaths: readonly string[]): void {
  if (trackedPaths.length === 0) return;
  const files = trackedPaths.map((path) => textOfBytes(path));
  throw new MeshError('bad_argument', whyTrackedAreSent(files));
}

async function noticesOf(
  project: Project,
  paths: readonly string[],
  scan: SecretsScan,
): Promise<string[]> {
  const doExist = await Promise.all(paths.map((path) => existsIn(project, path)));
  const missing = paths.filter((_, at) => doExist[at] === false).map((path) => textOfBytes(path));

  const notices = [...scan.notices];
  if (missing.length > 0) notices.push(`not there now: ${missing.join(', ')}`);
  if (scan.tracked.length > 0)
    notices.push(
      `tracked, so git's version is sent whatever is decided: ${scan.tracked.join(', ')}`,
    );
  return notices;
}

const stillSentNotice = (workTrees: readonly string[]): string =>
  `still sent from ${escapeControls(workTrees.join(', '))}, where that was decided: run this command there, too, to end that`;

const stillSkippedNotice = (workTrees: readonly string[]): string =>
  `an earlier \`skip\` still holds in ${escapeControls(workTrees.join(', '))} and in new work trees, until each work tree has a \`send\` of its own`;

const stillWithheldNotice = (names: readonly string[]): string =>
  `not sent all the same, for a path outside the project or for want of room: ${namesOf(names)}. Tests and builds stay here until \`secrets skip\``;

function listFiles(decided: Decisions, scan: SecretsScan): SecretsReport['files'] {
  const all = new Map<string, SecretDecision | null>(scan.undecided.map((path) => [path, null]));
  for (const path of scan.skipped) all.set(path, 'skip');
  for (const [path, decision] of decided)
    if (decision === 'skip' || !isTracked(path, scan)) all.set(textOfBytes(path), decision);

  return [...all]
    .map(([path, decision]) => ({ path, decision }))
    .toSorted((a, b) => (a.path < b.path ? -1 : 1));
}

function listVariables(
  decided: Readonly<Record<string, SecretDecision>>,
  undecided: readonly UndecidedVariable[],
  answers: VariableAnswers['answers'],
  environment: ClientEnvironment,
): NonNullable<SecretsReport['variables']> {
  const ofAllNodes = answerOfAll(answers);
  const whyUndecided = new Map(undecided.map(({ name, why }) => [name, why]));
  const covered = secretsToAnswer(environment);
  const isLeftToAnswers = (name: string): boolean => {
    if (!covered.includes(name) || decided[name] !== undefined) return false;
    // One that is undecided although each node has its answer needs the project's own decision.
    if (ofAllNodes !== null) return !whyUndecided.has(name);
    return whyUndecided.get(name) !== 'skipped file';
  };

  const names = new Set([...Object.keys(decided), ...whyUndecided.keys(), ...covered]);
  return [...names].toSorted().map((name) => ({
    name,
    decision: decided[name] ?? null,
    ...(isLeftToAnswers(name) && { decision: ofAllNodes, by_answer: true }),
    ...(isAgentCredential(name, environment) && { of_agent: true }),
  }));
}

function answerOfAll(answers: VariableAnswers['answers']): SecretDecision | null {
  const decisions = new Set(answers.map(({ decision }) => decision));
  if (decisions.size === 0 || decisions.has(null)) return null;
  return decisions.has('skip') ? 'skip' : 'send';
}

function whyTrackedAreSent(files: readonly string[]): string {
  const names = files.map((file) => escapeControls(file)).join(', ');
  const remedy =
    'name it in .meshworkignore, or take it out of git (`git rm --cached FILE`, and a line in .gitignore)';
  return `${names}: in git's index, and tracked files are sent with the repository; nothing was changed. To keep one here, ${remedy}`;
}

function whyDependenciesStay(path: string): string {
  const folder = escapeControls(textOfBytes(path)).slice(0, -1);
  const remedy = `name the files in it, or \`[ship] ignored = [${JSON.stringify(folder)}]\` in .meshwork.toml sends it as it is`;
  return `${folder}: dependencies, which are sent without a decision where they work; nothing was changed. To send some to every node, ${remedy}`;
}

const existsIn = ({ root }: Project, path: string): Promise<boolean> =>
  userFiles.exists(Buffer.from(`${bytesOfText(root)}/${path}`, 'latin1'));
