import { hash } from 'node:crypto';
import { join, relative } from 'node:path';
import { cliCommand, hasCode, type JobId, MeshError, messageOf, namesOf } from '../util/index.ts';
import { changeCounts } from '../client/run-reports.ts';
import type { OriginService } from '../jobs/index.ts';
import { userFiles } from '../platform/files/user-files.ts';
import type { ApiResults, UndoQuestion } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import { joinedChanges, NO_CHANGES } from '../protocol/sync/changes.ts';
import {
  type ProjectFiles,
  settingsOf,
  type ShelvedJob,
  type UndoRequest,
  type UndoScope,
  type Unshelved,
} from '../sync/index.ts';
import type { LocalProjects } from './local-projects.ts';
import { pathInProject, projectAround, projectAt, unchangedError } from './project-paths.ts';

export interface ShelfRequestsOptions {
  readonly files: ProjectFiles;
  readonly projects: LocalProjects;
  readonly originJobs: Pick<OriginService, 'find' | 'noteApplied' | 'records'>;
}

/** The result of a round for a job that has ended already; null if none was needed. */
type LateRound = Awaited<ReturnType<LocalProjects['returns']['catchUp']>> | null;

type ShelfRequest = Omit<UndoRequest, 'scan' | 'paths'>;

const OTHER_JOBS_SHOWN_MAX = 8;

const isNoMatch = (error: unknown): boolean => hasCode(error, 'nothing_to_apply', 'bad_argument');

export class ShelfRequests {
  readonly #options: ShelfRequestsOptions;

  constructor(options: ShelfRequestsOptions) {
    this.#options = options;
  }

  /**
   * Applies a job's held changes to its project. First runs a round if some of its changes are
   * still on its node.
   */
  async apply(
    { job: name, paths, cwd }: ApiParams<'apply'>,
    signal: AbortSignal,
  ): Promise<ApiResults['apply']> {
    const { projects, originJobs } = this.#options;
    if (cwd !== undefined) await projects.followRenamed(cwd);
    const job = await this.#jobOf(name);
    const askedMs = Date.now();

    // A round for a job that still runs would bring its half-written files.
    const isRunning = this.#isUnfinished(job);
    const lateRound = isRunning ? null : await this.#catchUp(job, signal);
    const ofRound = { ...(lateRound?.changes ?? NO_CHANGES), left_there: [] };
    const hasRoundChangedFiles = ofRound.returned.length + ofRound.deleted.length > 0;

    // Dangerous changes that this very round held stay held unless paths are named: the user has
    // had no warning yet.
    const unwarnedSinceMs = paths === undefined ? askedMs : undefined;
    const request = {
      job,
      direction: 'apply',
      unwarnedSinceMs,
      followsRound: hasRoundChangedFiles,
    } as const;
    const taken = await this.#applyOrUndo(request, paths, cwd);
    const onPacked = await projects.packed.noticesOn(job);
    if (taken === null && onPacked.length > 0)
      throw new MeshError('nothing_to_apply', onPacked.join('\n'));
    if (lateRound === null && taken === null && this.#lacksChanges(job))
      throw unchangedError('nothing_to_apply', `what job ${job} changed is not kept any more`);

    // Changes that the round above held have just been applied, or are reported as conflicts, so
    // they are left out.
    const changes =
      taken === null ? ofRound : joinedChanges({ ...ofRound, held_back: [] }, taken.changes);
    if (paths === undefined && changeCounts(changes).heldBack === 0) originJobs.noteApplied(job);
    await projects.noteAppliedJobs();

    const roundNotices =
      paths === undefined ? withoutAdvice(lateRound) : (lateRound?.notices ?? []);
    const hasRoundBroughtNews = hasRoundChangedFiles || ofRound.held_back.length > 0;
    const noticesIfNoneTaken = hasRoundBroughtNews ? [] : [nothingWaitsText(job, isRunning)];
    const notices = [...roundNotices, ...(taken?.notices ?? noticesIfNoneTaken), ...onPacked];
    return { job, changes, notices };
  }

  /** Brings what is still on the job's node, and gives that up if the client goes away. */
  #catchUp(job: JobId, clientGone: AbortSignal): Promise<LateRound> {
    const { returns } = this.#options.projects;
    const giveUp = (): void => returns.giveUp(job);
    clientGone.addEventListener('abort', giveUp);
    return returns.catchUp(job).finally(() => clientGone.removeEventListener('abort', giveUp));
  }

  #lacksChanges(job: JobId): boolean {
    const kind = this.#options.originJobs.find(job)[0]?.error?.kind;
    return kind === 'changes_wait' || kind === 'changes_missing';
  }

  /**
   * Reverts a job's changes to its project's sources and to git, but keeps what was changed
   * afterwards. If other jobs may have made some of them, it only asks.
   */
  async undo(params: ApiParams<'undo'>): Promise<ApiResults['undo']> {
    const { cwd, paths, session, consent } = params;
    await this.#options.projects.followRenamed(cwd);
    const name = params.job ?? (await this.#lastJobAt(cwd, session));
    const job = await this.#jobOf(name);

    const mayAsk = paths === undefined && params.with_others !== true;
    const scope = mayAsk ? await this.#undoScopeOf(job) : null;
    const question = scope === null ? null : this.#questionOn(scope, job, name);
    if (question !== null && question.consent !== consent) return question;
    if (question === null && consent !== undefined && params.job === undefined)
      throw unchangedError('job_ambiguous', 'the last job may be another by now: give its id');

    // A round may come in between. What it brings of further jobs stays, like any later change.
    const request = { job, direction: 'undo', onlyOfJobs: scope?.jobs } as const;
    const taken = await this.#applyOrUndo(request, paths);
    if (taken === null) throw unchangedError('nothing_to_apply', this.#whyNotShelved(job));
    return { job: this.#loneJobOf(job), ...taken };
  }

  async #undoScopeOf(job: JobId): Promise<UndoScope> {
    const { files, projects } = this.#options;
    const [shelved] = await files.findShelved(job);
    if (shelved === undefined) return { jobs: [], changed: '' };
    return projects.rounds.rightOfWay.claimFor(files.undoScope(shelved));
  }

  /**
   * Nobody knows which of the jobs in one tree, or which item of a group, has made a change.
   * @param job the id by which the shelf knows the job
   * @param name the beginning of the id of the job, item or batch that the user means
   * @returns null if no other job is concerned
   */
  #questionOn({ jobs, changed }: UndoScope, job: JobId, name: string): UndoQuestion | null {
    const { originJobs } = this.#options;
    const undone = new Set(jobs);
    const records = originJobs.records().filter((one) => undone.has(one.group ?? one.job));
    const prefix = name.toUpperCase();
    const others: string[] = records
      .filter((one) => ![one.job, one.group, one.batch].some((id) => id?.startsWith(prefix)))
      .map((one) => one.job);

    // The shelf may outlast a job's record. Such a job counts as an item of a batch that is named.
    const known = new Set<string>([job, ...records.map((one) => one.group ?? one.job)]);
    if (undone.has(job)) others.push(...undone.difference(known));
    if (others.length === 0) return null;

    const meant = originJobs.find(prefix)[0]?.job ?? this.#loneJobOf(job);
    // Ids rise with time. The newest come first, so a question that is asked again shows them.
    others.sort().reverse();
    const shown = others.slice(0, OTHER_JOBS_SHOWN_MAX);
    const withCommands = shown.map((id) => {
      const [record] = originJobs.find(id);
      return record === undefined ? id : `${id} (${record.command})`;
    });
    return {
      job: meant,
      changed,
      others: shown,
      more: others.length - shown.length,
      text:
        `undoing job ${meant} would take back ${changed}. Some of that may be the work of jobs ` +
        `that shared its tree: ${namesOf(withCommands, others.length, OTHER_JOBS_SHOWN_MAX)}. ` +
        'Their other changes stay',
      consent: hash('sha256', [meant, ...others].join()),
    };
  }

  async diff({ job: name, cwd, offset = 0 }: ApiParams<'diff'>): Promise<ApiResults['diff']> {
    const { files, projects } = this.#options;
    await projects.followRenamed(cwd);
    const job = await this.#jobOf(name ?? (await this.#lastJobAt(cwd)));

    const isLaterPage = offset > 0;
    const isFinished = this.#options.originJobs.find(job)[0]?.state === 'finished';
    // `diff` must not change the project, so it runs a round only if that round would hold the
    // job's changes back.
    const pendingNotice = projects.returns.pendingNotice(job);
    const lateRoundOrWhyNot =
      isLaterPage || !isFinished
        ? null
        : (pendingNotice ?? (await projects.returns.catchUp(job).catch(messageOf)));

    const [shelved] = await files.findShelved(job);
    const report =
      shelved === undefined
        ? { job, notices: [this.#whyNotShelved(job)], git: [], files: [], more: 0 }
        : await files.diff(shelved, offset);
    const notices = [
      ...(typeof lateRoundOrWhyNot === 'string' ? [lateRoundOrWhyNot] : []),
      ...report.notices,
      ...(await projects.packed.noticesOn(job)),
    ];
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
      const realCwd = await userFiles.realpath(cwd);
      const fromRoot = named.map((path) => join(shelved.project.root, relative(realCwd, path)));
      // If a path exists, such as `.` or this folder's README.md, the user means it and not its
      // namesake at the root.
      for (const path of named) if (await userFiles.exists(path)) throw error;
      return this.#applyOrUndoAt(shelved, request, fromRoot).catch((secondError: unknown) => {
        throw isNoMatch(secondError) ? error : secondError;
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

  /**
   * @param session if given, only its jobs count
   * @throws MeshError `no_project`, `job_unknown`
   */
  async #lastJobAt(cwd: string, session?: string): Promise<string> {
    const { files } = this.#options;
    const among = session === undefined ? undefined : this.#jobsAndBatchesOf(session);
    // A folder that was sent with `--sync` is not found as a project, so the shelf is then searched
    // for `cwd`.
    const project = await projectAround(files, cwd);
    const last = await files.lastShelved(project?.root ?? cwd, among);
    if (last !== null) return last;
    const { root } = await projectAt(files, cwd);
    const command = session === undefined ? 'command' : 'command of this session';
    throw unchangedError(
      'job_unknown',
      `no ${command} on another node has changed sources of ${root} lately`,
    );
  }

  #jobsAndBatchesOf(session: string): string[] {
    const records = this.#options.originJobs.records((record) => record.session === session);
    return records.flatMap(({ job, batch }) => (batch === undefined ? job : [job, batch]));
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

/** Drops the notices that ask the user to run `apply`, which are outdated once all is applied. */
function withoutAdvice(late: LateRound): readonly string[] {
  return late?.notices.filter((notice) => late.advice?.includes(notice) !== true) ?? [];
}

function nothingWaitsText(job: JobId, isRunning: boolean): string {
  const why = isRunning ? 'it has not finished' : 'all its changes are here already';
  return `no change of job ${job} waits: ${why}`;
}
