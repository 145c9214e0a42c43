import { join } from 'node:path';
import { DAY_MS, HOUR_MS, type JobId, messageOf, type NodeId, unreachable } from '../util/index.ts';
import type { AgeLimits } from '../platform/storage/age-limits.ts';
import { keptChangesNotices, type OnlyCopies } from '../protocol/sync/only-copies.ts';
import type { PathViews } from '../processes/index.ts';
import { libraryDifference, runsProgramsOf } from '../sync/rules/machine-fit.ts';
import type { Receiver } from '../sync/rules/sent-dependencies.ts';
import { namesIn } from '../platform/files/if-there.ts';
import { whenResponsive } from '../platform/files/user-files.ts';
import {
  DependencyInstaller,
  type ExecutorFiles,
  FirstCopies,
  JobEnds,
  JobStarts,
  LiveRounds,
  type Project,
  type ProjectFiles,
  type ProjectPlace,
  ProjectRegistry,
  ProjectService,
  recipientsOfSentFiles,
  removedAmong,
  reportRemoved,
  reportRemovedAgain,
  type RemovedWorkTree,
  RoundQueue,
  SecretDecisions,
  settingsOf,
  type ShelfTerms,
  storesIn,
  TemporaryProjects,
  TreeJobs,
  TreeSessions,
  reloadProjectInUse,
  WorkTrees,
} from '../sync/index.ts';
import type { TreeMessage, TreeMessageOf } from '../protocol/sync/tree-session.ts';
import { type ExecutorService, type OriginService, type ProjectSync } from '../jobs/index.ts';
import type { Executor } from '../jobs/rules/executor/executor.ts';
import { hasChangesToApply } from '../jobs/rules/run-object.ts';
import { nowMs } from '../platform/machine-loop.ts';
import type { JobSpec } from '../protocol/jobs/job-spec.ts';
import type { ThisNode } from '../mesh/index.ts';
import { PackedChanges } from './migration/packed-changes.ts';

const SWEEP_MS = HOUR_MS;
/** The first cleanup comes late enough that it does not delay jobs, which need the same thread. */
const FIRST_SWEEP_MS = 60_000;
/**
 * How often this node checks whether work trees were removed. That takes a few `stat` calls for
 * each.
 */
const REMOVED_CHECK_MS = 15_000;

const hasEntries = (folder: string): boolean => namesIn(folder).length > 0;

export interface LocalProjectsOptions extends ThisNode {
  readonly files: ProjectFiles & ExecutorFiles;
  readonly ageLimits: AgeLimits;
  readonly views: PathViews;
  readonly executor: Pick<Executor, 'holdsLease'>;
  readonly originJobs: () => Pick<
    OriginService,
    | 'post'
    | 'isOpen'
    | 'isAboutToStart'
    | 'noteSync'
    | 'announce'
    | 'showNotice'
    | 'noteApplied'
    | 'noteAllApplied'
    | 'record'
    | 'parentOf'
    | 'followed'
  >;
  readonly executorJobs: () => Pick<ExecutorService, 'runningJobs' | 'post'>;
}

/** Connects the services of this node that sync project files, as an origin and as an executor. */
export class LocalProjects implements ProjectSync {
  readonly service: ProjectService;
  readonly registry: ProjectRegistry;
  readonly secrets: SecretDecisions;
  /** Serves this node's trees to their origins. */
  readonly sessions: TreeSessions;
  readonly preparer: DependencyInstaller;
  /** Fills a tree on another node before a job. */
  readonly sync: JobStarts;
  /** Fills a tree for later jobs, while a job that would have gone there runs here. */
  readonly firstCopies: FirstCopies;
  readonly rounds: RoundQueue;
  /** Brings a job's changes home. */
  readonly returns: JobEnds;
  readonly packed: PackedChanges;
  /** Projects that last only as long as their client, such as those of `doctor --try`. */
  readonly temporary: TemporaryProjects;
  /** For `status`, which must not wait for the sync thread: held changes that are long overdue. */
  notices: readonly string[] = [];
  readonly #options: LocalProjectsOptions;
  /** By job: restores the times of the files that were dated back for its second try. */
  readonly #timeRestorers = new Map<JobId, () => Promise<void>>();
  readonly #jobs: TreeJobs;
  readonly #liveRounds: LiveRounds;
  #sweepTimer: NodeJS.Timeout | undefined;
  #removedCheckTimer: NodeJS.Timeout | undefined;

  constructor(options: LocalProjectsOptions) {
    const { home, log, login } = options;
    this.#options = options;
    this.registry = new ProjectRegistry(join(home.workspaces, 'projects.json'), log);
    this.#jobs = new TreeJobs(join(home.workspaces, 'jobs'), log);
    const workTrees = new WorkTrees(join(home.workspaces, 'work-trees.json'), log);
    const members = (): NodeId[] => [...options.mesh().trust.members.keys()];
    this.secrets = new SecretDecisions(home.secrets, workTrees, login.env['PATH'], members);

    const shared = {
      ...options,
      registry: this.registry,
      jobs: this.#jobs,
      secrets: this.secrets,
      conflictsFolder: home.conflicts,
      exec: options.config.exec,
      isOpen: (job: JobId) => options.originJobs().isOpen(job),
      announce: (job: JobId, notice: string, when?: 'if placed again') =>
        options.originJobs().announce(job, notice, when),
      receiverOf: (node: NodeId) => this.#receiverOf(node),
    };

    const projects = new ProjectService(shared);
    this.service = projects;
    const rounds = new RoundQueue({
      ...shared,
      projects,
      hasContainers: (node, root) => options.originJobs().followed.mayWriteInto(node, root),
      tell: (job, text) => options.originJobs().showNotice(job, text),
      noteAllHome: (job) => options.originJobs().noteApplied(job),
    });
    this.rounds = rounds;
    this.temporary = new TemporaryProjects({ ...shared, projects });
    this.#liveRounds = new LiveRounds({
      ...shared,
      rounds,
      isAboutToStart: (job) => options.originJobs().isAboutToStart(job),
    });

    this.packed = new PackedChanges(home.workspaces);
    this.returns = new JobEnds(rounds, this.#jobs);

    this.sync = new JobStarts({
      ...shared,
      projects,
      rounds,
      post: (input) => options.originJobs().post(input),
      notify: (...news) => options.originJobs().noteSync(...news),
      pathForSubmitter: (job, path) => this.placeOfParent(job)?.fromTree(path) ?? path,
      onStarted: () => this.#liveRounds.wake(),
    });
    this.firstCopies = new FirstCopies({
      ...shared,
      projects,
      rounds,
      isRunningCommands: () => options.executorJobs().runningJobs.length > 0,
    });

    this.preparer = new DependencyInstaller(shared);
    this.sessions = new TreeSessions({
      ...shared,
      preparer: this.preparer,
      visible: [home.path, login.home],
      accountHome: login.home,
      holdsLease: (from, key) => options.executor.holdsLease(from, key, nowMs()),
      post: (input) => options.executorJobs().post(input),
    });
  }

  /**
   * The facts that decide which installed dependencies a node may be sent. Null if it may be sent
   * none, since it has another platform.
   */
  #receiverOf(node: NodeId): Receiver | null {
    const { link, factsOfNode, probe, hasThisPlatform } = this.#options;
    const here = probe.facts();
    const there = factsOfNode(node);
    if (there === null || !hasThisPlatform(node)) return null;
    return {
      isOwnPath: link(node)?.ownPaths !== false,
      libraryDifference: libraryDifference(here, there),
      runsOurPrograms: here.os === 'linux' && runsProgramsOf(there, here),
      toolsHere: here.tools,
      toolsThere: there.tools,
      programs: null,
    };
  }

  /**
   * Maps between the path at which a job sees its project and the real one. Null if the two are the
   * same.
   */
  placeIn(job: JobId): ProjectPlace | null {
    return this.sessions.placeOfJob(job) ?? this.placeOfParent(job);
  }

  /**
   * How the job that submitted `job` sees its project. Null: at the project's path here, or no job
   * submitted `job`.
   */
  placeOfParent(job: JobId): ProjectPlace | null {
    const parent = this.#options.originJobs().parentOf(job);
    return parent === null ? null : this.placeIn(parent);
  }

  /**
   * If `cwd` lies in a project whose folder was renamed, moves the project's jobs and shelf to the
   * new name.
   */
  async followRenamed(cwd: string): Promise<void> {
    await whenResponsive(cwd);
    for (const project of await this.#options.files.followRenamed(cwd)) {
      const jobs = this.#jobs.all.filter(({ terms }) => terms.scan.project.key === project.key);
      for (const job of jobs)
        this.#jobs.update(job, { terms: { ...job.terms, scan: { ...job.terms.scan, project } } });
    }
  }

  start(): void {
    try {
      this.secrets.noteFirstMembers();
    } catch (error) {
      this.#options.log.warn('it is not known who may get secrets', { error: messageOf(error) });
    }
    this.#liveRounds.wake();
    const sweep = (): void => {
      void this.#sweep();
      this.#sweepTimer = setTimeout(sweep, SWEEP_MS).unref();
    };
    this.#sweepTimer = setTimeout(sweep, FIRST_SWEEP_MS).unref();
    this.#removedCheckTimer = setInterval(
      () => void reportRemoved(this.registry, { ...this.#options, jobs: this.#jobs }),
      REMOVED_CHECK_MS,
    ).unref();
  }

  stop(): void {
    this.#liveRounds.stop();
    clearInterval(this.#removedCheckTimer);
    clearTimeout(this.#sweepTimer);
  }

  receive(from: NodeId, message: TreeMessage): void {
    switch (message.t) {
      case 'ws.tree':
      case 'ws.filled':
      case 'ws.close':
      case 'ws.channel':
        return this.sessions.receive(from, message);
      case 'ws.expect':
        return void this.sessions.scanEarly(from, message.project);
      case 'ws.gone':
        return void this.#removeGone(from, message);
      case 'ws.discard':
        return void this.#discard(from, message);
      case 'ws.back':
        return void this.#noteBack(from, message);
      case 'ws.taken':
      case 'ws.progress':
      case 'ws.ready':
      case 'ws.failed':
        this.firstCopies.receive(from, message);
        return this.sync.receive(from, message);
      default:
        unreachable(message);
    }
  }

  /**
   * Resumes rounds when a peer is linked again, since a job whose end was unknown may turn out to
   * be running.
   */
  linkUp(peer: NodeId): void {
    void reloadProjectInUse(peer, {
      ...this.#options,
      registry: this.registry,
      jobs: this.#jobs,
      projects: this.service,
    });
    this.temporary.linkUp(peer);
    void reportRemovedAgain(peer, this.registry, { ...this.#options, jobs: this.#jobs });
    this.#liveRounds.wake();
  }

  linkDown(peer: NodeId): void {
    this.sessions.linkDown(peer);
  }

  noteOnlyAhead(job: JobId): void {
    this.service.noteOnlyAhead(job);
  }

  projectOf(job: JobId): Project | null {
    return this.service.scannedFor(job)?.project ?? null;
  }

  recipientsOfSentFiles(job: JobId, node: NodeId): readonly ReadonlySet<NodeId>[] {
    const scanned = this.service.scannedFor(job);
    return scanned === null ? [] : recipientsOfSentFiles(scanned, node, this.secrets);
  }

  /** Forgets what was kept for a job's files, except changes that may still be applied. */
  finished(job: JobId, ranOn: NodeId | null): void {
    const ranHere = ranOn === this.#options.self();
    this.service.forget(job, ranHere).catch((error: unknown) => {
      this.#options.log.warn('the products of a job cannot be looked for', {
        job,
        error: messageOf(error),
      });
    });
    this.returns.finished(job);

    // Changes of a live job may have been applied while it ran.
    const record = this.#options.originJobs().record(job);
    if (record !== null && hasChangesToApply(record)) void this.noteAppliedJobs();

    const restoring = this.#timeRestorers.get(job)?.();
    this.#timeRestorers.delete(job);
    restoring?.catch((error: unknown) =>
      this.#options.log.warn('files that were dated back keep that time', {
        job,
        error: messageOf(error),
      }),
    );
  }

  /** Brings `notices` and the records of ended jobs up to date with the shelf. Never rejects. */
  async noteAppliedJobs(): Promise<void> {
    const { files, originJobs, log } = this.#options;
    try {
      originJobs().noteAllApplied(new Set(await files.appliedJobs()));
      if (this.notices.length > 0) await this.#findOverdueChanges();
    } catch (error) {
      log.warn('it is not known which held changes were applied', { error: messageOf(error) });
    }
  }

  async outdateUntilEnd(job: JobId, spec: JobSpec, paths: readonly string[]): Promise<boolean> {
    const { files, log } = this.#options;
    try {
      const found = await files.findProject(spec.cwd, spec.sync?.root ?? null);
      const project = found.ok ? found.value : null;
      if (project === null) return false;

      const outdated = await files.outdate(project, job, paths);
      this.#timeRestorers.set(job, () => files.restoreTimes(project, outdated));
      return true;
    } catch (error) {
      log.warn('the files of a failed try cannot be dated back', { job, error: messageOf(error) });
      return false;
    }
  }

  async takeBack(job: JobId, beforeMs: number): Promise<readonly string[]> {
    const { files, log } = this.#options;
    try {
      const [shelved] = await files.findShelved(job);
      if (shelved === undefined) return [];

      const scan = this.service.scanRequest(shelved.project, await settingsOf(shelved.project));
      const request = { job, direction: 'undo', paths: null, onlyOwnBeforeMs: beforeMs } as const;
      const taken = await files.take({ ...request, scan, shelf: this.shelfTerms });
      this.service.noteApplied(shelved.project);
      return taken.ok ? [...taken.value.changes.returned, ...taken.value.changes.deleted] : [];
    } catch (error) {
      log.warn('the changes of a failed try cannot be undone', { job, error: messageOf(error) });
      return [];
    }
  }

  /**
   * Removes an origin's trees, except those that a job uses.
   * @param givesUpOnlyCopies without it, a tree that has an only copy stays, too
   * @returns how many projects are `remaining`, and the only copies for which trees were `kept`
   */
  async forget(
    origin: NodeId,
    givesUpOnlyCopies: boolean,
  ): Promise<{ remaining: number; kept: readonly OnlyCopies[] }> {
    const { files } = this.#options;
    const { kept } = await files.forgetOrigin(origin, givesUpOnlyCopies);
    await this.#tidyIfIdle();
    const remaining = (await files.list()).workspaces.filter((one) => one.origin === origin).length;
    return { remaining, kept };
  }

  async removedWorkTrees(): Promise<RemovedWorkTree[]> {
    const removed: RemovedWorkTree[] = [];
    const reporter = { ...this.#options, jobs: this.#jobs };
    for await (const { key, root } of removedAmong(this.registry.workTrees, reporter)) {
      const isOpenInTree = this.#jobs.all.some(
        ({ job, terms }) =>
          terms.scan.project.key === key && this.#options.originJobs().isOpen(job),
      );
      removed.push({
        key,
        root,
        hasOpenJob: isOpenInTree || this.service.countJobsOf({ key }) > 0,
      });
    }
    return removed;
  }

  async #removeGone(from: NodeId, message: TreeMessageOf<'ws.gone'>): Promise<void> {
    const { projects, budget, only_notes: onlyNotes } = message;
    const { files, log } = this.#options;
    try {
      const unjudged = await files.noteGone(from, projects, {
        budget: { bytesMax: budget.bytes_max, filesMax: budget.files_max },
        isCertain: message.is_certain,
      });
      if (onlyNotes !== true && unjudged.length > 0) await files.removeGone(from, unjudged);
    } catch (error) {
      log.warn('trees of projects that are gone at their origin could not be removed', {
        error: messageOf(error),
      });
    }
  }

  async #discard(from: NodeId, { projects }: TreeMessageOf<'ws.discard'>): Promise<void> {
    const { files, log } = this.#options;
    try {
      await files.discard(from, projects);
      await this.#tidyIfIdle();
    } catch (error) {
      log.warn('the trees of a trial could not be removed', { error: messageOf(error) });
    }
  }

  async #noteBack(from: NodeId, { projects }: TreeMessageOf<'ws.back'>): Promise<void> {
    const { files, log } = this.#options;
    await files.noteBack(from, projects).catch((error: unknown) => {
      log.warn('it could not be noted that a work tree is back', { error: messageOf(error) });
    });
  }

  get shelfTerms(): ShelfTerms {
    const { config, home } = this.#options;
    return { shelfBytesMax: config.workspaces.shelf_bytes_max, conflictsFolder: home.conflicts };
  }

  async #findOverdueChanges(): Promise<void> {
    this.notices = (await this.#options.files.overdueChanges()).flatMap(keptChangesNotices);
  }

  async #tidyIfIdle(): Promise<void> {
    // Commands that install dependencies are not jobs, but they too need the folders that
    // `views.tidy` removes.
    const { executorJobs, views } = this.#options;
    if (this.sessions.isIdle && executorJobs().runningJobs.length === 0) await views.tidy();
  }

  /**
   * Deletes project files that are too old or over quota, and the folders of `PathViews` if no job
   * came lately.
   */
  async #sweep(): Promise<void> {
    const { files, log, config, home, ageLimits } = this.#options;
    const shelfDays = ageLimits.daysByClock(config.jobs.keep_days);
    const treeDays = ageLimits.daysByClock(config.workspaces.keep_days);
    const stateDays = Math.max(shelfDays, treeDays);
    try {
      this.returns.sweep(Date.now() - stateDays * DAY_MS);
      // Any call of `files` starts the sync thread, and much of its memory is never given back.
      if (hasEntries(storesIn(home.workspaces))) {
        for (const jobs of await files.sweepProjects(shelfDays, stateDays, home.conflicts))
          log.info('the shelf let go of old changes', { jobs });
        await this.#findOverdueChanges();
      } else this.notices = [];
      if (hasEntries(home.trees)) await files.sweep(treeDays);
      if (this.#options.views.isLongUnused) await this.#tidyIfIdle();
      await this.packed.sweep(process.uptime() * 1000);
    } catch (error) {
      log.warn('workspaces could not be looked through', { error: messageOf(error) });
    }
  }
}
