// Finds and scans the project of each job that may run elsewhere, and keeps the result until the
// job has finished. The scheduler learns from it what the job's files mean for its placement.
import { join, relative } from 'node:path';
import {
  err,
  type JobId,
  MeshError,
  messageOf,
  type NodeId,
  ok,
  RecentMap,
  type Result,
  textOfBytes,
  type Variables,
} from '../../util/index.ts';
import type { Classification } from '../../commands/rules/classify.ts';
import {
  hasRequirements,
  isUserPlaced,
  NEUTRAL_TERMS,
  whenClassLeaves,
  type WorkspaceTerms,
} from '../../commands/rules/placement-request.ts';
import type { ReasonToStay } from '../../commands/rules/reasons-to-stay.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { lookupNode } from '../../mesh/rules/node-lookup.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { whenResponsive } from '../../platform/files/user-files.ts';
import { hasProgram } from '../../protocol/mesh/facts.ts';
import type { ExplainReport } from '../../protocol/control-reports.ts';
import type { JobSpec, SyncSpec } from '../../protocol/jobs/job-spec.ts';
import type { PrepareStep } from '../../protocol/sync/tree-session.ts';
import { homeDifference, libraryDifference, runsProgramsOf } from '../rules/machine-fit.ts';
import { BEST_RECEIVER, type Receiver } from '../rules/sent-dependencies.ts';
import type { Project, ScanRefusal, ScanRequest } from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';
import type { Survey, SurveyRequest } from '../thread/origin-interface.ts';
import type { ProjectFiles } from '../thread/origin-operations.ts';
import { requestEarlyScans } from './early-scans.ts';
import { fullQuotaNotice, FullQuotas } from './full-quotas.ts';
import {
  installFingerprint,
  installNotice,
  planDependencyInstall,
} from './installs/install-plan.ts';
import { findOutsideInstalls } from './installs/outside-installs.ts';
import { Installs } from './installs/installs.ts';
import { whyLinkedFolderRefuses } from './linked-folders.ts';
import {
  dependenciesTo,
  hashOfUnsentLockfiles,
  type JobProject,
  linkedRepositoryOf,
  stepsBeforeCommand,
} from './job-project.ts';
import { currentRouteOs } from '../../settings/load-config.ts';
import {
  cannotBeSent,
  placementTermsOf,
  type Refusal,
  whyProjectStays,
} from './placement-terms.ts';
import { ProducingJobs, staleProductsNotice } from './products-elsewhere.ts';
import { programsOfTests } from './programs-of-tests.ts';
import { decisionsOf, fromOwnFolder, patternOf, rootsOf, settingsOf } from './joined-folders.ts';
import { withoutLaterMembers } from './later-members.ts';
import { type ProjectRegistry, PROJECTS_MAX } from './project-registry.ts';
import type { ProjectSettings } from './project-settings.ts';
import { ScanQueue } from './scan-queue.ts';
import type { SecretDecisions } from './secret-decisions.ts';
import { secretNamesAround, variablesOfExcludedFiles, whyBundleStays } from './skipped-files.ts';
import { SiblingCopies } from './sibling-copies.ts';
import { checkSyncGlobs, outputGlobsOf } from './typed-globs.ts';
import {
  budgetOf,
  type ClassifiedCommand,
  type CommandFacts,
  describeUnscanned,
  type Submission,
  type UnscannedProject,
} from './unscanned-project.ts';
import { unsyncedNotices } from './unsynced-paths.ts';
import { WrongClocks } from './wrong-clocks.ts';

/**
 * A scan older than this is repeated before the project's files are sent, unless scanning is slow.
 */
const SCAN_AGE_MS_MAX = 1000;
/**
 * A scan stays valid for this multiple of its duration: on a slow disk, rescanning could outlast
 * the slot's lease.
 */
const SCAN_AGE_PER_DURATION = 2;

export interface ProjectServiceOptions extends ThisNode {
  readonly files: Pick<ProjectFiles, 'findProject' | 'survey'> & Pick<ExecutorFiles, 'readInstall'>;
  readonly registry: ProjectRegistry;
  readonly secrets: SecretDecisions;
  readonly receiverOf: (node: NodeId) => Receiver | null;
}

interface PlacementScan {
  readonly terms: WorkspaceTerms;
  readonly reasonToStay: ReasonToStay | null;
}

export class ProjectService {
  readonly installs: Installs;
  readonly wrongClocks = new WrongClocks();
  readonly fullQuotas = new FullQuotas();
  readonly siblingCopies: SiblingCopies;
  readonly #options: ProjectServiceOptions;
  readonly #scans: ScanQueue;
  readonly #jobs = new Map<JobId, JobProject>();
  /** The ids under which a project is examined only to be sent ahead. */
  readonly #onlyAhead = new Set<JobId>();
  /** When changes of jobs were last applied, in monotonic ms, by the project's key. */
  readonly #appliedAtMs = new RecentMap<string, number>(PROJECTS_MAX);
  readonly #producingJobs: ProducingJobs;

  constructor(options: ProjectServiceOptions) {
    this.#options = options;
    this.installs = new Installs(options.files, options.secrets);
    const keepDays = (): number => options.config.workspaces.keep_days;
    this.siblingCopies = new SiblingCopies(options.registry, keepDays);
    this.#scans = new ScanQueue(options.files);
    this.#producingJobs = new ProducingJobs(options.registry);
  }

  /**
   * Scans a job's project, and returns what the scheduler needs to place the job; null if no files
   * would be sent.
   * @param needsScan is told the project's folders, and answers false for a job that stays anyway
   */
  async scanForPlacement(
    job: JobId,
    spec: JobSpec,
    classified: CommandFacts,
    needsScan: (roots: readonly string[]) => Promise<boolean> = async () => true,
  ): Promise<PlacementScan | null> {
    const { sync } = spec;
    const submittedMs = nowMs();
    this.#producingJobs.addIfProducing(job, spec.cwd, classified.class);
    if (sync === null || !this.mayLeave(spec, classified)) return null;

    // The items of a batch come by the thousand, and the first ones bring the trees up to date.
    const tellsNodesAhead = spec.batch === undefined || this.#jobs.size === 0;
    if (tellsNodesAhead) requestEarlyScans(spec, this.#options);
    const project = await this.#findProject(spec.cwd, sync);
    if (project === null) return null;

    if (!(await needsScan(rootsOf(project)))) {
      const productsAt = this.#options.registry.productsAt(project);
      return { terms: { ...NEUTRAL_TERMS, productsAt }, reasonToStay: null };
    }

    const isPlacedByUser = isUserPlaced({ target: spec.target, mustLeave: classified.mustLeave });
    const submission = { spec, sync, classified, submittedMs, isPlacedByUser };
    const unscanned = await describeUnscanned(project, submission, this.#options.config);
    const scanned = await this.#scanProject(unscanned, spec, submittedMs, this.#onlyAhead.has(job));
    if (!scanned.ok) return { terms: NEUTRAL_TERMS, reasonToStay: cannotBeSent(scanned.error) };
    this.#options.registry.noteRepository(project, linkedRepositoryOf(scanned.value.survey));
    // The user has not named the node of a job that meshwork submits for itself.
    const getsAll = isPlacedByUser && spec.serves === undefined && !spec.compared;
    this.#jobs.set(job, getsAll ? this.#withLargeProducts(scanned.value) : scanned.value);

    return this.#placementTerms(scanned.value, submission);
  }

  async #findProject(cwd: string, sync: SyncSpec): Promise<Project | null> {
    await whenResponsive(cwd);
    const found = await this.#options.files.findProject(cwd, sync.root);
    if (!found.ok) throw new MeshError('no_project', found.error.message);
    return found.value;
  }

  /**
   * Lifts the limit for ignored files if a node without a tree would miss some. If none would be
   * missed, the limit stays, since it also applies to what comes home.
   */
  #withLargeProducts(scanned: JobProject): JobProject {
    if (scanned.survey.costsWithoutTree.withBuilds.missed.length === 0) return scanned;
    const budget = budgetOf(scanned.sync, this.#options.config, { isUnlimited: true });
    return { ...scanned, budget };
  }

  async #placementTerms(scanned: JobProject, submission: Submission): Promise<PlacementScan> {
    const { spec, classified } = submission;
    const { registry, receiverOf, home, config, factsOfNode, self } = this.#options;
    // A skipped file or the paths of coverage only spoil a command's products. If it can't run here
    // at all, it is better off on another node, with a notice of that.
    const { mustLeave, toolsOfOthers = [], mayMakeBundle = true, env = {} } = classified;
    const canRunHere = mustLeave === undefined && toolsOfOthers.length === 0;
    const hasSlots = factsOfNode(self())?.slots !== 0;
    const installDifferences = await this.installs.differences(scanned, canRunHere && hasSlots);
    const productsAt = registry.productsAt(scanned.project);
    const areOfChecks = registry.areProductsOfChecks(scanned.project);
    const facts = {
      scanned,
      purpose: classified.purpose,
      canRunHere,
      hasSlots,
      reasonOfBundle: canRunHere && mayMakeBundle ? await whyBundleStays(scanned, env) : null,
      programsOfTests: programsOfTests(scanned, submission),
      acceptsAnyPlatform: spec.requires.os === 'any',
      isForModel: spec.from_mcp === true,
      machinesRouteOs: () => currentRouteOs(home.config, config),
      recentDifference: (node: NodeId) =>
        installDifferences.get(node) ?? this.wrongClocks.whyAvoided(scanned, node),
      productsAt: productsAt && { ...productsAt, areOfChecks },
      imagesAt: registry.imagesAt(scanned.project),
      receiverOf,
      siblingCopies: this.siblingCopies,
      placeDifference: (node: NodeId) => this.placeDifference(scanned, node),
    };
    const refusal = await whyLinkedFolderRefuses(scanned, submission);
    const terms = withoutLaterMembers(placementTermsOf(facts), scanned, submission, this.#options);
    return { terms, reasonToStay: refusal ?? whyProjectStays(facts) };
  }

  /**
   * The job's project, scanned again if the last scan is too old. Null if placement found none to
   * send.
   */
  async rescanIfOld(job: JobId, spec: JobSpec): Promise<Result<JobProject, ScanRefusal> | null> {
    const lastScanned = this.#jobs.get(job);
    if (lastScanned === undefined) return null;
    const scanned = await this.renewedIfOld(lastScanned, spec, { isAhead: false });
    if (scanned.ok && scanned.value !== lastScanned) this.#jobs.set(job, scanned.value);
    return scanned;
  }

  /** Like `rescanIfOld`, for a project whose job may have been forgotten. */
  async renewedIfOld(
    lastScanned: JobProject,
    spec: JobSpec,
    { isAhead }: { readonly isAhead: boolean },
  ): Promise<Result<JobProject, ScanRefusal>> {
    const outdatedUntilMs = this.#outdatedUntilMs(lastScanned);
    if (lastScanned.scannedAtMs > outdatedUntilMs) return ok(lastScanned);

    const settings = await settingsOf(lastScanned.project);
    const scanned = await this.#scanProject(
      { ...lastScanned, settings },
      spec,
      outdatedUntilMs,
      isAhead,
    );
    if (scanned.ok) return scanned;

    // The first scan accepted the dependencies, so `needs_prepare` means a change since then.
    const { code, message } = scanned.error;
    return err({ code: code === 'needs_prepare' ? 'unstable' : code, message });
  }

  /** The job's project as of its last scan; null if placement found none to send. */
  scannedFor(job: JobId): JobProject | null {
    return this.#jobs.get(job) ?? null;
  }

  /** A scan that began at this moment or earlier is too old to send files by. */
  #outdatedUntilMs({ project, scanTookMs }: JobProject): number {
    const ageMaxMs = Math.max(SCAN_AGE_MS_MAX, SCAN_AGE_PER_DURATION * scanTookMs);
    const tooOldUntilMs = nowMs() - ageMaxMs;
    const isScanSlow = scanTookMs > SCAN_AGE_MS_MAX;
    if (isScanSlow) return tooOldUntilMs;

    // Another job may have changed a lockfile since the scan, and lockfiles decide what a node
    // installs.
    const appliedAtMs = this.#appliedAtMs.get(project.key);
    return appliedAtMs === undefined ? tooOldUntilMs : Math.max(tooOldUntilMs, appliedAtMs);
  }

  /**
   * The notice that a node will run these steps; none if it has prepared the project by the same
   * commands before.
   */
  installNotices(
    { project, settings }: JobProject,
    node: NodeId,
    nodeName: string,
    steps: readonly PrepareStep[],
  ): string[] {
    if (steps.length === 0) return [];
    if (this.#options.registry.hasPrepared(project, installFingerprint(node, steps))) return [];
    const isOwnCommand = settings.prepare.run !== null;
    return [installNotice(nodeName, steps, isOwnCommand)];
  }

  /**
   * Adds to a report of `explain` what the node that it has chosen would run first, and what would
   * not travel.
   */
  withPreparation(job: JobId, explained: ExplainReport): ExplainReport {
    const scanned = this.#jobs.get(job);
    if (scanned === undefined) return explained;
    const report = this.#withLackedBuilds(scanned, explained);
    const node = report.would_run_on_id as NodeId | null;
    if (node === null || node === this.#options.self()) return report;

    const { prepare } = dependenciesTo(this.#options.receiverOf(node), scanned);
    const steps = prepare.ok ? stepsBeforeCommand(scanned, prepare.value) : [];
    const nodeName = report.would_run_on ?? node;
    const announced = this.installNotices(scanned, node, nodeName, steps);
    if (this.fullQuotas.has(node)) announced.push(fullQuotaNotice(nodeName));
    return { ...report, notices: [...report.notices, ...unsyncedNotices(scanned), ...announced] };
  }

  #withLackedBuilds(scanned: JobProject, report: ExplainReport): ExplainReport {
    const { survey, folder } = scanned;
    const buildsFromCwd = survey.builds.map(
      (build) => relative(`/${textOfBytes(folder)}`, `/${build}`) || '.',
    );
    const lacksBuilds = (node: NodeId): boolean =>
      buildsFromCwd.length > 0 &&
      node !== this.#options.self() &&
      this.placeDifference(scanned, node) !== null;
    const candidates = report.candidates.map((candidate) =>
      lacksBuilds(candidate.id as NodeId)
        ? { ...candidate, lacked_builds: buildsFromCwd }
        : candidate,
    );
    return { ...report, candidates };
  }

  /**
   * Why the project's build folders can't pass between this machine and a node, so that each keeps
   * its own; null if they can. The text completes "the node …".
   * @param isOwnPath the node shows the project at its own path; without it, what it mostly does
   */
  placeDifference(
    { survey, homes, calls, toolsOfOthers = [] }: JobProject,
    node: NodeId,
    isOwnPath = this.#options.link(node)?.ownPaths !== false,
  ): string | null {
    const { hasThisPlatform, probe, factsOfNode, link } = this.#options;
    const there = factsOfNode(node);
    if (there === null || !hasThisPlatform(node)) return 'has another platform';
    if (!isOwnPath) return 'has the project at another path';

    // A node without a link has not told its homes, and gets no job anyway.
    const homesThere = link(node)?.homes ?? homes;
    // Each restore of dotnet notes the home in `obj`, and a foreign one misleads the dotnet here.
    // That counts only if both machines can run dotnet, since many projects in other languages have
    // a binding for .NET that their users never build.
    const mayRestore =
      survey.hasDotnetProjects &&
      !toolsOfOthers.includes('dotnet') &&
      (hasProgram(there, 'dotnet') || calls.some(({ program }) => program === 'dotnet'));
    const recorded = mayRestore
      ? ['account' as const, ...survey.recordedHomes]
      : survey.recordedHomes;
    return libraryDifference(probe.facts(), there) ?? homeDifference(recorded, homes, homesThere);
  }

  /** Whether a node's programs start here. Undefined unless both are Linuxes of one platform. */
  runsProgramsOf(node: NodeId): boolean | undefined {
    const { hasThisPlatform, probe, factsOfNode } = this.#options;
    const there = factsOfNode(node);
    if (there?.os !== 'linux' || !hasThisPlatform(node)) return undefined;
    return runsProgramsOf(probe.facts(), there);
  }

  /**
   * A hash that changes whenever a source of the command's project does; null if no project can be
   * scanned.
   */
  async scanForStamp(
    spec: JobSpec,
    terms?: Pick<SurveyRequest, 'unlessEdited'>,
  ): Promise<string | null> {
    const surveyed = await this.#surveyAround(spec, { ...terms, isBusy: false, wantsStamp: true });
    return surveyed?.stamp ?? null;
  }

  /** A hash of the lockfiles of the command's project; '' if no project can be scanned. */
  async hashOfLockfiles(spec: JobSpec): Promise<string> {
    // The files are read anew, so the file watcher is good enough for finding them.
    const surveyed = await this.#surveyAround(spec, { isBusy: true });
    return surveyed?.lockfileHash ?? '';
  }

  /**
   * For a job that sends no files, the undecided secrets from which its shell may have variables.
   * The project is scanned only if a file on the way to the job's folder sets one of them.
   */
  async undecidedAround(
    spec: JobSpec,
    env: Variables,
  ): Promise<{ readonly root: string; readonly undecided: readonly string[] } | null> {
    const found = await this.#options.files.findProject(spec.cwd, null);
    if (!found.ok || found.value === null) return null;

    const { root } = found.value;
    const suspects = await secretNamesAround(root, spec.cwd);
    if ((await variablesOfExcludedFiles(root, [], suspects, env)).length === 0) return null;
    const surveyed = await this.#surveyAround(spec, { isBusy: true });
    return { root, undecided: surveyed?.undecided ?? suspects };
  }

  async #surveyAround(
    { cwd, sync }: JobSpec,
    wanted: Pick<SurveyRequest, 'isBusy' | 'wantsStamp'>,
  ): Promise<Survey | null> {
    try {
      const found = await this.#options.files.findProject(cwd, sync?.root ?? null);
      if (!found.ok || found.value === null) return null;

      const scan = this.scanRequest(found.value, await settingsOf(found.value));
      const request = { ...wanted, scan, budget: null, nodesWithTree: [] };
      const scanned = await this.#options.files.survey(request);
      return scanned.ok ? scanned.value : null;
    } catch (error) {
      this.#options.log.warn('a project cannot be scanned', { cwd, error: messageOf(error) });
      return null;
    }
  }

  noteVersions(job: JobId, versions: Readonly<Record<string, string>> = {}): void {
    const toolVersions = this.#jobs.get(job)?.toolVersions;
    for (const [tool, version] of Object.entries(versions)) toolVersions?.set(tool, version);
  }

  /**
   * Notes that a job's changes were applied to the project. If scans are fast, the next
   * `rescanIfOld` scans it again.
   */
  noteApplied({ key }: Project): void {
    this.#appliedAtMs.set(key, nowMs());
  }

  /** Counts the project's unfinished jobs whose files may be sent to another node. */
  countJobsOf({ key }: Pick<Project, 'key'>): number {
    return [...this.#jobs.values()].filter(({ project }) => project.key === key).length;
  }

  /**
   * The project's root, and the job's directory relative to it. If `--sync` joins several folders,
   * the root is the command's own. Returns null if no files are sent.
   */
  placeOf(job: JobId): {
    readonly root: string;
    readonly folder: string;
    /** The absolute paths of sent files that may hold addresses of servers. */
    readonly settings: readonly string[];
    readonly withheldSecrets: readonly string[];
    /** The secrets that await a decision, relative to `root`. */
    readonly undecided: readonly string[];
    readonly lockfileHash: string;
    readonly lockfileHashOn: (node: NodeId) => string;
  } | null {
    const scanned = this.#jobs.get(job);
    if (scanned === undefined) return null;
    const { project, survey } = scanned;
    const [ownRoot = project.root] = rootsOf(project);
    const cwd = join(project.root, textOfBytes(scanned.folder));
    const { settings, withheldSecrets, lockfileHash } = survey;
    return {
      root: ownRoot,
      folder: relative(ownRoot, cwd),
      settings,
      withheldSecrets,
      undecided: survey.undecided.map((path) => fromOwnFolder(project, path)),
      lockfileHash,
      lockfileHashOn: (node) => hashOfUnsentLockfiles(this.#options.receiverOf(node), scanned),
    };
  }

  /** No command runs under this id, so its scan takes the place of no project in memory. */
  noteOnlyAhead(job: JobId): void {
    this.#onlyAhead.add(job);
  }

  /**
   * Drops what is known of a job.
   * @param ranHere the job ran on this machine, so it may have made newer products
   */
  forget(job: JobId, ranHere = false): Promise<void> {
    this.#jobs.delete(job);
    this.#onlyAhead.delete(job);
    return this.#producingJobs.finish(job, { ranHere });
  }

  hasProductsElsewhere(cwd: string): boolean {
    return this.#options.registry.withProductsElsewhere(cwd) !== undefined;
  }

  /**
   * Warns if a command stays here but seems to use products whose newest version is elsewhere; else
   * null.
   */
  staleNotice(
    spec: JobSpec,
    classified: ClassifiedCommand & Pick<Classification, 'tools'>,
  ): string | null {
    const project = this.#options.registry.withProductsElsewhere(spec.cwd);
    if (project === undefined || this.mayLeave(spec, classified)) return null;
    return staleProductsNotice(project, spec.cwd, classified);
  }

  /**
   * Builds a scan request from the settings and the globs that the user typed.
   * @throws MeshError `bad_config`
   */
  scanRequest(project: Project, { ship }: ProjectSettings, sync?: SyncSpec): ScanRequest {
    const { files_max: filesMax, project_bytes_max: bytesMax } = this.#options.config.workspaces;
    const typedInclude = sync?.include.map((glob) => patternOf(project, glob)) ?? [];
    const typedExclude = sync?.exclude.map((glob) => patternOf(project, glob)) ?? [];
    const shipWithTyped = {
      ...ship,
      include: ship.include.concat(typedInclude),
      exclude: ship.exclude.concat(typedExclude),
    };

    const secrets = decisionsOf(project, this.#options.secrets);
    const handedOver = sync?.handed_over?.map((glob) => patternOf(project, glob)) ?? [];
    return {
      project,
      ship: shipWithTyped,
      secrets,
      filesMax,
      bytesMax,
      typedInclude,
      typedExclude,
      handedOver,
    };
  }

  /**
   * Gets a scan that began after `afterMs`, and plans the job's installs and outputs.
   * @throws MeshError `bad_argument`, `limit` for bad globs
   */
  async #scanProject(
    unscanned: UnscannedProject,
    spec: JobSpec,
    afterMs: number,
    isAhead: boolean,
  ): Promise<Result<JobProject, Refusal>> {
    const { project, folder, sync, settings, budget } = unscanned;
    checkSyncGlobs(project, sync);

    const scan = this.scanRequest(project, settings, sync);
    const nodesWithTree = this.#options.registry.nodesWithTree(project);
    const request = { scan, budget, nodesWithTree, isAhead, isBusy: this.countJobsOf(project) > 0 };
    const scanned = await this.#scans.scan(request, afterMs);
    if (!scanned.ok) return scanned;

    const installs = await planInstalls(unscanned, scanned.value.survey);
    const { installPlan } = installs;
    const planned = { ...unscanned, ...scanned.value, ...installs, scan, nodesWithTree };
    // Dependencies that no node can install are no obstacle if they might be sent as files.
    if (!installPlan.ok && !dependenciesTo(BEST_RECEIVER, planned).prepare.ok) return installPlan;

    const place = { root: project.root, cwd: spec.cwd, folder: textOfBytes(folder) };
    return ok({ ...planned, outputs: outputGlobsOf(place, settings, sync) });
  }

  /** Whether the job could run on another node. */
  mayLeave(
    { target, requires }: JobSpec,
    { class: jobClass, mustLeave }: ClassifiedCommand,
  ): boolean {
    if (this.#options.mesh().trust.members.size <= 1) return false;
    if (target.kind === 'local') return false;
    if (target.kind === 'node') {
      const { self, name } = this.#options;
      // The scheduler's own lookup decides whether the name means this node, so that both agree.
      return !lookupNode(target.node, [{ id: self(), name, state: 'alive' }]).ok;
    }

    const when = whenClassLeaves({ jobClass, target, mustLeave });
    return when === 'if it cannot run here' ? hasRequirements(requires) : when !== 'never';
  }
}

/**
 * Plans how a node would install the project's dependencies.
 * @returns also the survey, with the dependencies that no ignored folder has shown to the scan
 */
async function planInstalls(
  { project: { root }, settings, typed, folder }: UnscannedProject,
  asScanned: Survey,
): Promise<Pick<JobProject, 'survey' | 'installPlan' | 'stepsOnDemand'>> {
  const { trackedFiles, stepsOnDemand } = await findOutsideInstalls(root, asScanned, settings);
  const survey = { ...asScanned, dependencies: [...asScanned.dependencies, ...trackedFiles] };

  const installPlan = await planDependencyInstall(root, survey, settings, typed, folder);
  return { survey, installPlan, stepsOnDemand };
}
