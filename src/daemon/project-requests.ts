import { basename, dirname, join, relative, resolve } from 'node:path';
import {
  type ErrorCode,
  type JobId,
  bytesOfText,
  escapeControls,
  hasCode,
  MeshError,
  messageOf,
  cliCommand,
  textOfBytes,
} from '../util/index.ts';
import { UNREADABLE, whenThere } from '../platform/if-there.ts';
import { userFiles, whenResponsive } from '../platform/user-files.ts';
import {
  describesMachine,
  isAgentCredential,
  looksSecret,
} from '../commands/rules/environment/variable-tables.ts';
import type { SecretDecision } from '../commands/rules/secret-files.ts';
import {
  type ExecutorFiles,
  type Project,
  type ProjectFiles,
  type ShelvedJob,
  type Unshelved,
  type UndoRequest,
  settingsOf,
  variableKey,
} from '../sync/index.ts';
import type { ApiResults, SecretsReport } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import type { ApiHandlers } from './control/server.ts';
import { joinedChanges, NO_CHANGES } from '../protocol/sync/changes.ts';
import { type ClientEnvironment, ENV_NAME } from '../protocol/job-spec.ts';
import { changeCounts } from '../client/run-reports.ts';
import type { LocalProjects } from './local-projects.ts';
import { type OnlyCopies, onlyCopiesText } from '../protocol/sync/only-copies.ts';
import { onlyCopiesAtStake, type OnlyCopiesOptions } from './data-left-behind.ts';
import { findTreeRoot, type TreeRootOptions } from './tree-root.ts';
import { checkWorkspaces } from './workspace-check.ts';
import { writeLogHandlers } from './write-log-requests.ts';
import type { AttemptJournal, CommandMarks, OriginService, TrackStore } from '../jobs/index.ts';
import type { ThisNode } from '../mesh/index.ts';

export interface ProjectRequestsOptions extends ThisNode {
  readonly files: ProjectFiles & Pick<ExecutorFiles, 'list' | 'remove' | 'onlyCopies'>;
  readonly jobs: OnlyCopiesOptions['jobs'] & TreeRootOptions['jobs'];
  readonly projects: LocalProjects;
  readonly marks: CommandMarks;
  readonly track: Pick<TrackStore, 'circumstances'>;
  readonly attempts: AttemptJournal;
  readonly originJobs: Pick<OriginService, 'find' | 'noteApplied' | 'records'>;
}

const unchangedError = (code: ErrorCode, why: string): MeshError =>
  new MeshError(code, `${why}; nothing was changed`);

type ShelfRequest = Omit<UndoRequest, 'scan' | 'paths'>;

const isNoMatch = (error: unknown): boolean =>
  hasCode(error, 'nothing_to_apply') || hasCode(error, 'bad_argument');

/** Carries out `apply`, `undo`, `diff`, `workspaces`, `secrets` and `unmark` for clients. */
export class ProjectRequests {
  readonly #options: ProjectRequestsOptions;

  constructor(options: ProjectRequestsOptions) {
    this.#options = options;
  }

  readonly handlers = {
    ...writeLogHandlers(() => this.#options),
    apply: (params, signal) => this.apply(params, signal),
    undo: (params) => this.undo(params),
    diff: (params) => this.diff(params),
    workspaces: (params) => this.workspaces(params),
    workspaces_rm: (params) => this.remove(params),
    workspaces_check: (params) => checkWorkspaces(this.#options, params),
    tree_root: (params) => findTreeRoot(this.#options, params),
    secrets: (params, _signal, environment) => this.secrets(params, environment),
    // A command runs here without a job; the code is null at its start. If it failed elsewhere and
    // now passes on the same files, that node is left out for it.
    run_in_place: async ({ spec, exit_code: code }) => {
      if (code !== null)
        return { notices: this.#options.marks.onEndedHere(spec, { hasPassed: code === 0 }) };
      await this.#options.marks.onBeginsHere(spec);
      return { notices: [] };
    },
    circumstances: ({ spec }) => this.#options.track.circumstances(spec),
    unmark: ({ id }) => {
      this.#options.marks.unmark(id);
      return { unmarked: id };
    },
  } satisfies Partial<ApiHandlers>;

  /**
   * Applies a job's held changes to its project. First runs a round if some of its changes are
   * still on its node.
   */
  async apply(
    { job: name, paths, cwd }: ApiParams<'apply'>,
    signal: AbortSignal,
  ): Promise<ApiResults['apply']> {
    const { returns } = this.#options.projects;
    if (cwd !== undefined) await this.#options.projects.followRenamed(cwd);
    const job = await this.#jobOf(name);
    const giveUp = (): void => returns.giveUp(job);
    const askedMs = Date.now();
    // `late` is that round's result, or null. A round for a job that still runs would bring its
    // half-written files.
    const isRunning = this.#isUnfinished(job);
    if (!isRunning) signal.addEventListener('abort', giveUp);
    const stopListening = (): void => signal.removeEventListener('abort', giveUp);
    const late = isRunning ? null : await returns.catchUp(job).finally(stopListening);
    const roundChanges = { ...(late?.changes ?? NO_CHANGES), left_there: [] };
    const followsRound = roundChanges.returned.length + roundChanges.deleted.length > 0;
    // Dangerous changes that this very round held stay held unless paths are named: the user has
    // had no warning yet.
    const unwarnedSinceMs = paths === undefined ? askedMs : undefined;
    const taken = await this.#applyOrUndo(
      { job, direction: 'apply', unwarnedSinceMs, followsRound },
      paths,
      cwd,
    );
    const kind = this.#options.originJobs.find(job)[0]?.error?.kind;
    const lacksChanges = kind === 'changes_wait' || kind === 'changes_missing';
    if (lacksChanges && late === null && taken === null)
      throw unchangedError('nothing_to_apply', `what job ${job} changed is not kept any more`);
    // Changes that the round above held have just been applied, or are reported as conflicts, so
    // they are left out.
    const changes =
      taken === null
        ? roundChanges
        : joinedChanges({ ...roundChanges, held_back: [] }, taken.changes);
    if (paths === undefined && changeCounts(changes).heldBack === 0)
      this.#options.originJobs.noteApplied(job);
    // `advice` are the notices that ask the user to run `apply`, which is outdated once all has
    // been applied.
    const reported =
      late?.notices.filter(
        (notice) => paths !== undefined || late.advice?.includes(notice) !== true,
      ) ?? [];
    const isNews = followsRound || roundChanges.held_back.length > 0;
    const rest = isRunning ? 'it has not finished' : 'all that was to come home is here already';
    const idle = isNews ? [] : [`no change of job ${job} waits: ${rest}`];
    return { job, changes, notices: [...reported, ...(taken?.notices ?? idle)] };
  }

  /**
   * Reverts a job's changes to its project's sources and to git, but keeps what was changed
   * afterwards.
   */
  async undo({ job: name, cwd, paths }: ApiParams<'undo'>): Promise<ApiResults['undo']> {
    await this.#options.projects.followRenamed(cwd);
    const job = await this.#jobOf(name ?? (await this.#lastJobAt(cwd)));
    const taken = await this.#applyOrUndo({ job, direction: 'undo' }, paths);
    if (taken === null) throw unchangedError('nothing_to_apply', `${this.#whyNotShelved(job)}`);
    return { job: this.#loneJobOf(job), ...taken };
  }

  async diff({ job: name, cwd, offset = 0 }: ApiParams<'diff'>): Promise<ApiResults['diff']> {
    const { files, projects } = this.#options;
    await projects.followRenamed(cwd);
    const job = await this.#jobOf(name ?? (await this.#lastJobAt(cwd)));
    const isFinished = this.#options.originJobs.find(job)[0]?.state === 'finished';
    // `diff` must not change the project, so it runs a round only if that round would hold the
    // job's changes back.
    const pendingNotice = projects.returns.pendingNotice(job);
    const late =
      offset > 0 || !isFinished
        ? null
        : (pendingNotice ?? (await projects.returns.catchUp(job).catch(messageOf)));
    const [shelved] = await files.findShelved(job);
    const report =
      shelved === undefined
        ? { job, notices: [this.#whyNotShelved(job)], git: [], files: [], more: 0 }
        : await files.diff(shelved, offset);
    const notices = [...(typeof late === 'string' ? [late] : []), ...report.notices];
    return { ...report, job: this.#loneJobOf(report.job), notices };
  }

  /**
   * Maps the id of a one-job batch to that job's id: an MCP call is a batch, but its caller knows
   * only the job.
   */
  #loneJobOf(id: string): string {
    const [first, second] = this.#options.originJobs.records(({ batch }) => batch === id);
    return first === undefined || second !== undefined ? id : first.job;
  }

  #isUnfinished(job: JobId): boolean {
    return this.#options.originJobs.find(job).some(({ state }) => state !== 'finished');
  }

  /**
   * Applies or undoes a job's changes from the shelf; null if the shelf has none.
   * @param named the paths that the user gave, made absolute
   * @param cwd where they were typed. If they match nothing, they are tried from the root, as
   *   notices print them
   */
  async #applyOrUndo(
    request: ShelfRequest,
    named?: readonly string[],
    cwd?: string,
  ): Promise<Unshelved | null> {
    const [shelved] = await this.#options.files.findShelved(request.job);
    if (shelved === undefined) return null;
    try {
      return await this.#applyOrUndoAt(shelved, request, named);
    } catch (error) {
      if (named === undefined || cwd === undefined || !isNoMatch(error)) throw error;
      const from = await userFiles.realpath(cwd);
      const fromRoot = named.map((path) => join(shelved.project.root, relative(from, path)));
      // If a path exists, such as `.` or this folder's README.md, the user means it and not its
      // namesake at the root.
      for (const path of named) if (await userFiles.exists(path)) throw error;
      return this.#applyOrUndoAt(shelved, request, fromRoot).catch((second: unknown) => {
        throw isNoMatch(second) ? error : second;
      });
    }
  }

  async #applyOrUndoAt(
    shelved: ShelvedJob,
    request: ShelfRequest,
    named?: readonly string[],
  ): Promise<Unshelved> {
    const { files, projects } = this.#options;
    const paths =
      named === undefined
        ? null
        : await Promise.all(named.map((path) => pathInProject(shelved, path)));
    const scan = projects.service.scanRequest(shelved.project, await settingsOf(shelved.project));
    const taking = files.take({ ...request, scan, paths, shelf: projects.shelfTerms });
    const taken = await projects.rounds.rightOfWay.claimFor(taking);
    if (!taken.ok) throw new MeshError('no_project', `${taken.error.message} Nothing was changed`);
    projects.service.noteApplied(shelved.project);
    return taken.value;
  }

  #whyNotShelved(job: JobId): string {
    const [record] = this.#options.originJobs.find(job);
    if (this.#isUnfinished(job)) return `job ${job} has brought no change here so far`;
    return record !== undefined && record.executed_on_id === record.origin_id
      ? `job ${job} ran here, and meshwork keeps only what commands on other nodes change`
      : `no change that job ${job} made to sources is kept here`;
  }

  /** @throws MeshError `no_project`, `job_unknown` */
  async #lastJobAt(cwd: string): Promise<string> {
    const { files } = this.#options;
    await whenResponsive(cwd);
    // A folder that was sent with `--sync` is not found as a project, so the shelf is then searched
    // for `cwd`.
    const found = await files.findProject(cwd, null);
    const last = await files.lastShelved((found.ok ? found.value?.root : null) ?? cwd);
    if (last !== null) return last;
    const { root } = await this.#projectAt(cwd);
    throw unchangedError(
      'job_unknown',
      `no command on another node has changed sources of ${root} lately`,
    );
  }

  async #projectAt(cwd: string): Promise<Project> {
    await whenResponsive(cwd);
    const found = await this.#options.files.findProject(cwd, null);
    if (!found.ok) throw new MeshError('no_project', found.error.message);
    if (found.value === null) throw unchangedError('no_project', `${cwd} lies in no project`);
    return found.value;
  }

  /**
   * Lists the trees of other nodes' projects that are kept here, and what is stored for this node's
   * own.
   */
  async workspaces({ proves }: ApiParams<'workspaces'>): Promise<ApiResults['workspaces']> {
    const proved = proves === true ? { losses: await onlyCopiesAtStake(this.#options) } : {};
    const { workspaces: kept } = await this.#options.files.list();
    const workspaces = kept.map(({ origin, inUse, usedMs, onlyCopies, ...same }) => ({
      ...same,
      origin: this.#options.nameIfKnown(origin),
      origin_id: origin,
      in_use: inUse,
      used_ms: usedMs,
      only_copies: onlyCopies.flatMap(({ paths }) => paths.map(({ path }) => path)),
    }));
    const projects = await this.#options.files.listStores();
    const { attempts, mesh } = this.#options;
    const ended = attempts.records.find('').filter(({ end }) => end?.acked === false);
    const unfetched = ended
      .filter(
        ({ from }) => kept.some(({ origin }) => origin === from) && mesh().trust.members.has(from),
      )
      .map(({ job }) => job);
    const bytes = projects.reduce((sum, one) => sum + one.bytes, 0);
    const notices = this.#onlyCopyNotices(kept.flatMap(({ onlyCopies }) => onlyCopies));
    return { notices, workspaces, projects, unfetched, store_bytes: bytes, ...proved };
  }

  #onlyCopyNotices(trees: readonly OnlyCopies[]): string[] {
    const { nameIfKnown, self } = this.#options;
    return trees.map((tree) => onlyCopiesText(tree, nameIfKnown(self())));
  }

  /**
   * Removes trees that no job uses, and empties shelves: those with these names, or else all that
   * are spare.
   */
  async remove({ names }: ApiParams<'workspaces_rm'>): Promise<ApiResults['workspaces_rm']> {
    const { files, projects } = this.#options;
    const meant = names.length === 0 ? null : names;
    const trees = await files.remove(meant);
    const stores = await files.freeStores(meant, projects.shelfTerms.conflicts);
    const removed = [...trees.removed, ...stores.removed];
    const kept = names.filter((name) => !removed.includes(name));
    const notices =
      kept.length === 0
        ? []
        : [`not removed, since a job uses it or it is unknown: ${kept.join(', ')}`];
    const ofTrees = this.#onlyCopyNotices(trees.kept);
    return {
      removed,
      bytes: trees.bytes + stores.bytes,
      notices: [...notices, ...ofTrees, ...stores.notices],
    };
  }

  /**
   * Shows or changes what was decided about a project's secrets.
   * @param environment the submitter's variables
   */
  async secrets(
    params: ApiParams<'secrets'>,
    environment: ClientEnvironment | null,
  ): Promise<ApiResults['secrets']> {
    const { cwd, decision, files } = params;
    const project = await this.#projectAt(cwd);
    const { secrets } = this.#options.projects;
    const meant = await Promise.all(files.map((name) => variableNamed(project, cwd, name)));
    const variables = meant.filter((variable) => variable !== null);
    const named = files.filter((_, at) => meant[at] === null);
    const paths = await Promise.all(named.map((file) => pathBelow(project, cwd, file)));
    const decided = new Map(Object.entries(secrets.of(project.root)));
    for (const path of paths) {
      if (decision === 'ask') decided.delete(path);
      else decided.set(path, decision);
    }
    const { undecided, skipped, tracked, dependencies, notices } = await this.#scanSecrets(
      project,
      decided,
    );
    const prepared = paths.find((path) =>
      dependencies.some((folder) => path.startsWith(`${folder}/`)),
    );
    if (decision === 'send' && prepared?.endsWith('/') === true)
      throw new MeshError('bad_argument', whyDependenciesStay(prepared));
    const isTracked = (path: string): boolean =>
      tracked.includes(escapeControls(textOfBytes(path)));
    // A file that the user chose to skip before git tracked it stays skipped.
    const isSkipped = (path: string): boolean => secrets.of(project.root)[path] === 'skip';
    const wanted = paths
      .filter((path) => decision !== 'ask' && isTracked(path) && !isSkipped(path))
      .map((path) => textOfBytes(path));
    if (decision === 'skip' && wanted.length > 0)
      throw new MeshError('bad_argument', whyTrackedAreSent(wanted));
    const deciding = paths.filter((path) => !wanted.includes(textOfBytes(path)));
    const keys = [...deciding, ...variables.map(variableKey)];
    if (keys.length > 0) secrets.decide(project.root, keys, decision === 'ask' ? null : decision);
    const all = new Map<string, SecretDecision | null>(undecided.map((path) => [path, null]));
    for (const path of skipped) all.set(path, 'skip');
    for (const [path, one] of decided)
      if (!isTracked(path) || one === 'skip') all.set(textOfBytes(path), one);
    const areThere = await Promise.all(paths.map((path) => existsIn(project, path)));
    const missing = paths
      .filter((_, at) => areThere[at] === false)
      .map((path) => textOfBytes(path));
    if (missing.length > 0) notices.push(`not there now: ${missing.join(', ')}`);
    if (tracked.length > 0)
      notices.push(`tracked, so git's version is sent whatever is decided: ${tracked.join(', ')}`);
    return {
      root: project.root,
      notices,
      files: [...all]
        .map(([path, one]) => ({ path, decision: one }))
        .toSorted((a, b) => (a.path < b.path ? -1 : 1)),
      variables: this.#variablesOf(project, environment ?? {}),
    };
  }

  /**
   * Lists variables with a decision, and the submitter's that look secret.
   */
  #variablesOf(
    { root }: Project,
    environment: ClientEnvironment,
  ): NonNullable<SecretsReport['variables']> {
    const { projects } = this.#options;
    const decided = projects.secrets.variablesOf(root);
    const isSecret = (name: string): boolean =>
      ENV_NAME.test(name) &&
      looksSecret(name, environment[name] ?? '') &&
      !describesMachine(name) &&
      !isAgentCredential(name, environment);
    const names = new Set([...Object.keys(decided), ...Object.keys(environment).filter(isSecret)]);
    return [...names].toSorted().map((name) => ({ name, decision: decided[name] ?? null }));
  }

  /**
   * Scans the project to find out which of its secrets would be sent or withheld under these
   * decisions.
   */
  async #scanSecrets(project: Project, decided: ReadonlyMap<string, SecretDecision>) {
    const request = this.#options.projects.service.scanRequest(project, await settingsOf(project));
    const scan = { ...request, secrets: Object.fromEntries(decided) };
    const scanned = await this.#options.files.survey({
      scan,
      isBusy: false,
      budget: null,
      nodesWithTree: [],
    });
    if (!scanned.ok) {
      const notices = [`the project cannot be looked through: ${scanned.error.message}`];
      return { undecided: [], skipped: [], tracked: [], dependencies: [], notices };
    }
    const { undecided, withheld, tracked, dependencies } = scanned.value;
    const skipped = withheld.filter((path) => !undecided.includes(path));
    const folders = dependencies.map(({ folder }) => bytesOfText(folder));
    return { undecided, skipped, tracked, dependencies: folders, notices: [] as string[] };
  }

  /** @throws MeshError unless the name means one job that was submitted here */
  async #jobOf(name: string): Promise<JobId> {
    const prefix = name.toUpperCase();
    const records = this.#options.originJobs.find(prefix);
    // The shelf may outlast a job's record.
    const found = records.length > 0 ? records : await this.#options.files.findShelved(prefix);
    const [job, ...more] = found.map((one) => one.job);
    if (job === undefined) {
      const remedy = `changes are kept where the job was submitted; \`${cliCommand('jobs')}\` shows where that was`;
      throw unchangedError('job_unknown', `no job ${name} was submitted here: ${remedy}`);
    }
    if (more.length > 0)
      throw new MeshError(
        'job_ambiguous',
        `${more.length + 1} jobs begin with ${name}; give more of it`,
      );
    // Rounds know only the id of a group, not those of its items.
    return records[0]?.group ?? (job as JobId);
  }
}

/**
 * Makes an absolute path relative to the project's root, as bytes. It need not exist.
 * @throws `bad_argument`
 */
async function pathInProject(
  { job, project: { root } }: ShelvedJob,
  path: string,
): Promise<string> {
  const real = async (one: string): Promise<string> =>
    (await whenThere(userFiles.realpath(one), UNREADABLE)) ??
    join(await real(dirname(one)), basename(one));
  const spellings = [path, join(await real(dirname(path)), basename(path)), await real(path)];
  const inside = spellings
    .map((one) => relative(root, one))
    .find((one) => one !== '..' && !one.startsWith('../'));
  if (inside !== undefined) return bytesOfText(inside);
  throw unchangedError(
    'bad_argument',
    `${path} does not lie in ${root}, the project of job ${job}`,
  );
}

/**
 * The variable that a user means by `$NAME`, or by NAME in capitals if no file has that name; else
 * null.
 */
async function variableNamed({ root }: Project, cwd: string, name: string): Promise<string | null> {
  const variable = name.startsWith('$') ? name.slice(1) : name;
  if (!ENV_NAME.test(variable) || (variable === name && name !== name.toUpperCase())) return null;
  const isFile =
    (await userFiles.exists(resolve(cwd, name))) || (await userFiles.exists(resolve(root, name)));
  return isFile ? null : variable;
}

function whyTrackedAreSent(files: readonly string[]): string {
  const names = files.map((file) => escapeControls(file)).join(', ');
  const remedy =
    'name it in .meshworkignore, or take it out of git (`git rm --cached FILE`, and a line in .gitignore)';
  return `${names}: in git's index, and what is tracked goes along with the repository; nothing was changed. To keep one here, ${remedy}`;
}

function whyDependenciesStay(path: string): string {
  const folder = escapeControls(textOfBytes(path)).slice(0, -1);
  const remedy = `name the files in it, or \`[ship] ignored = [${JSON.stringify(folder)}]\` in .meshwork.toml sends it as it is`;
  return `${folder}: dependencies, which go along without a decision where they work; nothing was changed. To send some to every node, ${remedy}`;
}

/**
 * The path below the root, as bytes, of a file named relative to `cwd` or the root; a folder's ends
 * in a slash.
 */
async function pathBelow({ root }: Project, cwd: string, file: string): Promise<string> {
  const isFromRoot =
    !(await userFiles.exists(resolve(cwd, file))) && (await userFiles.exists(resolve(root, file)));
  const absolute = resolve(isFromRoot ? root : cwd, file);
  const below = relative(root, absolute);
  if (below === '')
    throw unchangedError(
      'bad_argument',
      `${file} is the whole project: name files or folders in it`,
    );
  if (below === '..' || below.startsWith('../'))
    throw unchangedError('bad_argument', `${file} does not lie in ${root}: decide there`);
  const isHere = await userFiles.exists(absolute);
  const isFolder = isHere ? (await userFiles.stat(absolute)).isDirectory() : file.endsWith('/');
  if (isHere && isFolder && (await userFiles.lstat(absolute)).isSymbolicLink())
    throw unchangedError('bad_argument', `${file} is a link to a folder: name that folder`);
  return `${bytesOfText(below)}${isFolder ? '/' : ''}`;
}

const existsIn = ({ root }: Project, path: string): Promise<boolean> =>
  userFiles.exists(Buffer.from(`${bytesOfText(root)}/${path}`, 'latin1'));
