// Tells the scheduler what each job's files mean for placement (its `terms`): how many bytes each
// node needs, and what keeps the job here, such as undecided secrets. The answers come from a
// "survey", a summary of one scan. "Preparation" is a node's own install of the dependencies that
// are not sent. The `budget` limits the ignored files that are sent. A survey has the costs of
// sending to a node without a tree (`cold`) and to each with one (`warm`), and in them the ignored
// files beyond the budget (`missed`). `mustLeave` is set if this machine can't run the job.
import { join, posix, relative, resolve } from 'node:path';
import {
  bytesOfText,
  err,
  formatSize,
  type JobId,
  KeyedQueue,
  literalGlob,
  MeshError,
  messageOf,
  namesOf,
  type NodeId,
  ok,
  RecentMap,
  type Result,
  textOfBytes,
} from '../../util/index.ts';
import { userFiles, whenResponsive } from '../../platform/user-files.ts';
import type { Classification } from '../../commands/rules/classify.ts';
import { type Purpose, wordsWithoutTask } from '../../commands/rules/purpose.ts';
import { isLive } from '../../commands/rules/lasting-jobs.ts';
import type { TypedParts } from '../../commands/rules/command-walk.ts';
import { lookupNode } from '../../mesh/rules/node-lookup.ts';
import {
  type PlacementRequest,
  type StaysHere,
  type WorkspaceTerms,
  hasRequirements,
  isUserPlaced,
  SENT_ANYWHERE,
} from '../../commands/rules/placement-request.ts';
import { PLACEHOLDER, pathsOf } from '../../commands/rules/word-paths.ts';
import { mentionsPath } from '../rules/own-path.ts';
import { isInProduct } from '../rules/newest-products.ts';
import type { PrepareRefusal } from '../rules/prepare-steps.ts';
import {
  BEST_RECEIVER,
  type SendingPlan,
  sendingPlanOf,
  type Receiver,
} from '../rules/sent-dependencies.ts';
import type { Budget } from '../rules/round/carried-products.ts';
import type { SendCosts, Survey, SurveyRequest } from '../thread/origin-interface.ts';
import type { ProjectFiles } from '../thread/origin-operations.ts';
import type { Project, ScanRefusal, ScanRequest } from '../thread/executor-interface.ts';
import type { ExecutorFiles } from '../thread/executor-operations.ts';
import { GLOB_CHARS_MAX, OUTPUT_GLOBS_MAX } from '../../protocol/limits.ts';
import type { JobSpec, SyncSpec } from '../../protocol/job-spec.ts';
import type { PrepareStep, ViewNeeds } from '../../protocol/sync/tree-session.ts';
import { requestEarlyScans } from './early-scans.ts';
import { PROJECTS_MAX, type ProjectRegistry } from './project-registry.ts';
import {
  installFingerprint,
  installNotice,
  Installs,
  needsDependencyInstall,
  planDependencyInstall,
} from './installs.ts';
import type { Demand } from './round-queue.ts';
import type { SecretDecisions } from './secret-decisions.ts';
import type { ExplainReport } from '../../protocol/control-socket.ts';
import { sendCommand, skipCommand, unsyncedNotices, whyUnsynced } from './named-paths.ts';
import { decisionsOf, fromOwnFolder, patternOf, rootsOf, settingsOf } from './project-parts.ts';
import { hasDotDot, type ProjectSettings } from './project-settings.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { ThisNode } from '../../mesh/index.ts';

/**
 * A scan older than this is repeated before the project's files are sent, unless scanning is slow.
 */
const SCAN_AGE_MS_MAX = 1000;
/**
 * A scan stays valid for this multiple of its duration: on a slow disk, rescanning could outlast
 * the slot's lease.
 */
const SCAN_AGE_PER_DURATION = 2;
const NAMES_SHOWN_MAX = 5;

export interface ProjectServiceOptions extends ThisNode {
  readonly files: Pick<ProjectFiles, 'findProject' | 'survey'> & Pick<ExecutorFiles, 'readInstall'>;
  readonly registry: ProjectRegistry;
  readonly secrets: SecretDecisions;
  /** Describes a node that can receive installed dependencies as files; null for any other node. */
  readonly receiverOf: (node: NodeId) => Receiver | null;
}

type ClassifiedCommand = Pick<Classification, 'class' | 'typed'> &
  Pick<PlacementRequest, 'mustLeave'>;

interface Scanned {
  readonly survey: Survey;
  /** When the scan began, in monotonic ms. Everything written before that is in the survey. */
  readonly scannedAtMs: number;
  readonly scanTookMs: number;
}

/** What is known of the project of a job whose files may be sent. */
export interface JobProject extends Scanned {
  readonly project: Project;
  /** The job's directory relative to the root, one character per byte. */
  readonly folder: string;
  readonly typed: TypedParts;
  readonly files: Classification['files'];
  readonly sync: SyncSpec;
  readonly settings: ProjectSettings;
  /** The limit for ignored files. With null, none travel. */
  readonly budget: Budget | null;
  readonly isLive: boolean;
  /** Whether the command waits for these steps of a preparation, or runs without them. */
  readonly awaits: (steps: readonly PrepareStep[]) => boolean;
  /**
   * The job is sent even if dependencies differ: the user named a node or gave `--clean`, or it
   * can't run here.
   */
  readonly mustGo: boolean;
  readonly containers: Classification['containers'];
  readonly view?: ViewNeeds | undefined;
  /**
   * The versions of the tools in the submitter's PATH, once known. The project's dependencies were
   * built for them.
   */
  readonly versions: Record<string, string>;
  /** This is set if the job is an item of a batch. */
  readonly item: Demand['item'];
  readonly scan: ScanRequest;
  /** The nodes that `survey.warm` is about. */
  readonly warm: readonly NodeId[];
  /**
   * The steps that would install all dependencies. `dependenciesTo` tells which of them a given
   * node runs.
   */
  readonly plan: Result<readonly PrepareStep[], PrepareRefusal>;
  /** Globs of outputs relative to the root; those of the settings come first. */
  readonly outputs: readonly string[];
}

export class ProjectService {
  readonly installs: Installs;
  readonly #options: ProjectServiceOptions;
  readonly #scans: ScanQueue;
  readonly #jobs = new Map<JobId, JobProject>();
  /** When changes of jobs were last applied, in monotonic ms, by the project's key. */
  readonly #appliedAtMs = new RecentMap<string, number>(PROJECTS_MAX);
  /**
   * Jobs that may make new products, if the newest products of their project are on another node.
   */
  readonly #producingJobs = new Map<JobId, Pick<Project, 'key' | 'root'>>();

  constructor(options: ProjectServiceOptions) {
    this.#options = options;
    this.installs = new Installs(options.files);
    this.#scans = new ScanQueue(options.files);
  }

  /**
   * Scans a job's project, and returns what the scheduler needs to place the job; null if no files
   * would be sent.
   * @param outside finds what the job needs outside the project's folders; then automatic routing
   *   keeps it here
   */
  async terms(
    job: JobId,
    spec: JobSpec,
    classified: ClassifiedCommand &
      Pick<Classification, 'invocations' | 'files' | 'servesOrWatches' | 'purpose' | 'containers'> &
      Pick<JobProject, 'view'>,
    outside: (roots: readonly string[]) => Promise<StaysHere | null> = async () => null,
  ): Promise<WorkspaceTerms | null> {
    const { sync } = spec;
    const submittedMs = nowMs();
    const jobClass = classified.class;
    const elsewhere = this.#options.registry.withProductsElsewhere(spec.cwd);
    if (elsewhere !== undefined && (jobClass === 'heavy' || jobClass === 'other'))
      this.#producingJobs.set(job, elsewhere);
    if (sync === null || !this.mayLeave(spec, classified)) return null;
    // The items of a batch come by the thousand, and the first ones bring the trees up to date.
    if (spec.batch === undefined || this.#jobs.size === 0) requestEarlyScans(spec, this.#options);
    await whenResponsive(spec.cwd);
    const found = await this.#options.files.findProject(spec.cwd, sync.root);
    if (!found.ok) throw new MeshError('no_project', found.error.message);
    const project = found.value;
    if (project === null) return null;
    const reasonToStay = await outside(rootsOf(project));
    const isNamed = isUserPlaced({ target: spec.target, mustLeave: classified.mustLeave });
    if (reasonToStay !== null && !isNamed) {
      return {
        ...SENT_ANYWHERE,
        staysHere: reasonToStay,
        productsAt: this.#options.registry.productsAt(project),
      };
    }
    const folder = await folderBelow(project, spec.cwd);
    const settings = await settingsOf(project);
    const item = spec.batch === undefined ? undefined : { batch: spec.batch, submittedMs };
    const asked = {
      project,
      folder,
      typed: classified.typed,
      files: classified.files,
      sync,
      settings,
      item,
      budget: this.#budgetOf(sync, spec.target.kind === 'node'),
      isLive: isLive(spec, classified),
      awaits: (steps: readonly PrepareStep[]) =>
        spec.shell !== true && needsDependencyInstall(spec.command, classified, steps),
      mustGo: isNamed || classified.mustLeave !== undefined || sync.clean,
      containers: classified.containers,
      view: classified.view,
      versions: {},
    };
    const scanned = await this.#scanProject(asked, spec, submittedMs);
    if (!scanned.ok) return cannotBeSent(scanned.error);
    // A job that must leave also gets the large ignored folders it would miss. Otherwise the budget
    // applies both ways.
    const needsLarge = isNamed && scanned.value.survey.cold.alike.missed.length > 0;
    this.#jobs.set(
      job,
      needsLarge ? { ...scanned.value, budget: this.#budgetOf(sync, true) } : scanned.value,
    );
    const terms = this.#termsOf(
      scanned.value,
      spec,
      classified.purpose,
      await this.installs.differences(asked),
    );
    return reasonToStay === null ? terms : { ...terms, staysHere: reasonToStay };
  }

  /**
   * The job's project, scanned again if the last scan is too old. Null if `terms` found none to
   * send.
   */
  async fresh(job: JobId, spec: JobSpec): Promise<Result<JobProject, ScanRefusal> | null> {
    const known = this.#jobs.get(job);
    if (known === undefined) return null;
    const ageMaxMs = Math.max(SCAN_AGE_MS_MAX, SCAN_AGE_PER_DURATION * known.scanTookMs);
    // Another job may have changed a lockfile since the scan, and lockfiles decide what a node
    // installs.
    const appliedMs =
      known.scanTookMs <= SCAN_AGE_MS_MAX ? this.#appliedAtMs.get(known.project.key) : undefined;
    const afterMs = Math.max(nowMs() - ageMaxMs, appliedMs ?? Number.NEGATIVE_INFINITY);
    if (known.scannedAtMs > afterMs) return ok(known);
    const scanned = await this.#scanProject(
      { ...known, settings: await settingsOf(known.project) },
      spec,
      afterMs,
    );
    if (scanned.ok) {
      this.#jobs.set(job, scanned.value);
      return scanned;
    }
    const { code, message } = scanned.error;
    return err({ code: code === 'needs_prepare' ? 'unstable' : code, message });
  }

  /**
   * The notice that a node will run these steps; none if it has prepared the project by the same
   * commands before.
   */
  installNotes(
    { project, settings }: JobProject,
    node: NodeId,
    name: string,
    steps: readonly PrepareStep[],
  ): string[] {
    if (
      steps.length === 0 ||
      this.#options.registry.hasPrepared(project, installFingerprint(node, steps))
    )
      return [];
    return [installNotice(name, steps, settings.prepare.run !== null)];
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
    const steps = prepare.ok && scanned.awaits(prepare.value) ? prepare.value : [];
    const announced = this.installNotes(scanned, node, report.would_run_on ?? node, steps);
    return { ...report, notices: [...report.notices, ...unsyncedNotices(scanned), ...announced] };
  }

  #withLackedBuilds({ survey, folder }: JobProject, report: ExplainReport): ExplainReport {
    const builds = survey.builds.map(
      (build) => relative(`/${textOfBytes(folder)}`, `/${build}`) || '.',
    );
    const lacksThem = (node: NodeId): boolean =>
      builds.length > 0 && node !== this.#options.self() && !this.#isAlike(node);
    const candidates = report.candidates.map((one) =>
      lacksThem(one.id as NodeId) ? { ...one, lacked_builds: builds } : one,
    );
    return { ...report, candidates };
  }

  /**
   * Whether the node has this platform and shows projects at their own paths, so that build folders
   * work there.
   */
  #isAlike(node: NodeId): boolean {
    return this.#options.hasThisPlatform(node) && this.#options.link(node)?.ownPaths !== false;
  }

  /**
   * A hash that changes whenever a source of the command's project does; null if no project can be
   * scanned.
   */
  async stampOf({ cwd, sync }: JobSpec): Promise<string | null> {
    try {
      const found = await this.#options.files.findProject(cwd, sync?.root ?? null);
      if (!found.ok || found.value === null) return null;
      const scan = this.scanRequest(found.value, await settingsOf(found.value));
      const request: SurveyRequest = {
        scan,
        isBusy: false,
        budget: null,
        warm: [],
        wantsStamp: true,
      };
      const scanned = await this.#options.files.survey(request);
      return scanned.ok ? (scanned.value.stamp ?? null) : null;
    } catch (error) {
      this.#options.log.warn('a project cannot be scanned', { cwd, error: messageOf(error) });
      return null;
    }
  }

  noteVersions(job: JobId, versions: Readonly<Record<string, string>> = {}): void {
    Object.assign(this.#jobs.get(job)?.versions ?? {}, versions);
  }

  /**
   * Notes that a job's changes were applied to the project. If scans are fast, the next `fresh`
   * scans it again.
   */
  noteApplied({ key }: Project): void {
    this.#appliedAtMs.set(key, nowMs());
  }

  /** Counts the project's unfinished jobs whose files may be sent to another node. */
  jobsOf({ key }: Project): number {
    return [...this.#jobs.values()].filter(({ project }) => project.key === key).length;
  }

  /**
   * The project's root, and the job's directory relative to it. Returns null if no files are sent.
   */
  placeOf(job: JobId): {
    readonly root: string;
    readonly folder: string;
    readonly settings: readonly string[];
  } | null {
    const known = this.#jobs.get(job);
    if (known === undefined) return null;
    const [root = known.project.root] = rootsOf(known.project);
    const folder = relative(root, join(known.project.root, textOfBytes(known.folder)));
    return { root, folder, settings: known.survey.settings };
  }

  /**
   * Drops what is known of a job.
   * @param ranHere the job ran on this machine, so it may have made newer products
   */
  async forget(job: JobId, ranHere = false): Promise<void> {
    this.#jobs.delete(job);
    const project = this.#producingJobs.get(job);
    this.#producingJobs.delete(job);
    if (project !== undefined && ranHere) await this.#noteIfHere(project);
  }

  /**
   * Whether jobs have left the newest products of the project around this directory on another
   * node.
   */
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
    const { class: jobClass, tools } = classified;
    const { root = '', products_at: products = null } =
      this.#options.registry.withProductsElsewhere(spec.cwd) ?? {};
    if (products === null || this.mayLeave(spec, classified)) return null;
    // Commands that publish use the products without naming them.
    const isPublished = jobClass === 'bound' && tools.some((tool) => tool !== 'git');
    const named = namedPaths(classified.typed, root, spec.cwd);
    if (!isPublished && !named.some((path) => isInProduct(path, products.paths))) return null;
    return `stays here, where the project's newest products (${products.what}) are not: what is here is older, or missing`;
  }

  /**
   * Notes that the newest products are here, if they exist now. A command that failed may have made
   * none.
   */
  async #noteIfHere(project: Pick<Project, 'key' | 'root'>): Promise<void> {
    const { registry } = this.#options;
    const products = registry.productsAt(project);
    const paths = products?.paths ?? [];
    const areHere = paths.length === 0 || (await userFiles.hasAny(project.root, paths));
    if (areHere && registry.productsAt(project) === products) registry.setProductsAt(project, null);
  }

  /**
   * Builds a scan request from the settings and the globs that the user typed.
   * @throws MeshError `bad_config`
   */
  scanRequest(project: Project, { ship }: ProjectSettings, typed?: SyncSpec): ScanRequest {
    const { files_max: filesMax, project_bytes_max: bytesMax } = this.#options.config.workspaces;
    const typedInclude = typed?.include.map((glob) => patternOf(project, glob)) ?? [];
    const typedExclude = typed?.exclude.map((glob) => patternOf(project, glob)) ?? [];
    const joined = {
      ...ship,
      include: ship.include.concat(typedInclude),
      exclude: ship.exclude.concat(typedExclude),
    };
    const secrets = decisionsOf(project, this.#options.secrets);
    const handedOver = typed?.handed_over?.map((glob) => patternOf(project, glob)) ?? [];
    return {
      project,
      ship: joined,
      secrets,
      filesMax,
      bytesMax,
      typedInclude,
      typedExclude,
      handedOver,
    };
  }

  /**
   * The limit for ignored files: unlimited if the user named a node, and null (none are synced)
   * with `--clean`.
   */
  #budgetOf({ clean }: SyncSpec, isNamed: boolean): Budget | null {
    if (clean) return null;
    if (isNamed) return { bytesMax: Number.MAX_SAFE_INTEGER, filesMax: Number.MAX_SAFE_INTEGER };
    const { ignored_bytes_max: bytesMax, ignored_files_max: filesMax } = this.#options.config.sync;
    return { bytesMax, filesMax };
  }

  /**
   * Plans installs from a scan begun after `afterMs`.
   * @throws MeshError `bad_argument`, `limit` for bad globs
   */
  async #scanProject(
    of: Omit<JobProject, keyof Scanned | 'scan' | 'warm' | 'plan' | 'outputs'>,
    spec: JobSpec,
    afterMs: number,
  ): Promise<Result<JobProject, Refusal>> {
    const { project, folder, sync, settings, budget } = of;
    const astray = [...sync.include, ...sync.exclude].find(hasDotDot);
    if (astray !== undefined) {
      const remedy = `globs of --include and --exclude are relative to the project's root, ${project.root}, without ".."`;
      throw new MeshError('bad_argument', `${astray}: ${remedy}; nothing was run`);
    }
    const scan = this.scanRequest(project, settings, sync);
    const warm = this.#options.registry.warmNodes(project);
    const request = { scan, budget, warm, isBusy: this.jobsOf(project) > 0 };
    const scanned = await this.#scans.scan(request, afterMs);
    if (!scanned.ok) return scanned;
    const plan = await planDependencyInstall(
      project.root,
      scanned.value.survey,
      settings,
      of.typed,
      folder,
    );
    if (!plan.ok && !dependenciesTo(BEST_RECEIVER, { ...of, ...scanned.value, plan }).prepare.ok)
      return plan;
    const at = { root: project.root, cwd: spec.cwd, folder: textOfBytes(folder) };
    const outputs = [...settings.outputs, ...sync.outputs.map((glob) => globBelow(at, glob))];
    if (outputs.length > OUTPUT_GLOBS_MAX) {
      throw new MeshError(
        'limit',
        `more than ${OUTPUT_GLOBS_MAX} globs of outputs; nothing was run`,
      );
    }
    return ok({ ...of, ...scanned.value, scan, warm, plan, outputs });
  }

  /**
   * What placement must know of a project's files: what keeps them here, and what each node lacks.
   */
  #termsOf(
    scanned: JobProject,
    { requires }: JobSpec,
    purpose: Purpose,
    differences: ReadonlyMap<NodeId, string>,
  ): WorkspaceTerms {
    const { project, survey, warm, settings, sync } = scanned;
    const { registry, receiverOf } = this.#options;
    const productsAt = registry.productsAt(project);
    const costsOf = (node: NodeId): SendCosts => survey.warm[warm.indexOf(node)] ?? survey.cold;
    /**
     * Names ignored files too large for automatic routing to send, unless a node has newer ones;
     * else null.
     */
    const oversizeOf = ({ missed }: SendCosts['alike']): string | null => {
      const all = missed.map(({ path, bytes }) => ({ path: textOfBytes(path), bytes }));
      const lacked = all.filter(({ path }) => !isInProduct(path, productsAt?.paths ?? []));
      return lacked.length === 0 ? null : oversizeText(project, lacked);
    };
    const costOf = (node: NodeId): SendCosts['alike'] =>
      costsOf(node)[this.#isAlike(node) ? 'alike' : 'unlike'];
    const isOnlyHere = [survey.cold.unlike, ...warm.map(costOf)].every(
      (lack) => oversizeOf(lack) !== null,
    );
    const large = isOnlyHere
      ? ({ code: 'products', text: oversizeOf(survey.cold.alike) ?? '' } as const)
      : null;
    // A job that accepts any platform also accepts a build made there.
    const [build] = requires.os !== 'any' ? buildsNamedBy(scanned) : [];
    const unbuilt = (node: NodeId): string | null =>
      build === undefined || this.#isAlike(node)
        ? null
        : `lacks ${build}, which the command names and which was built for this machine`;
    const isBuildWanted =
      purpose === 'build' && survey.compiles && sync.returns && sync.outputs.length === 0;
    const installedBytesTo = (node: NodeId): number => {
      const lacked = [...costsOf(node).installedBytes].filter(([, bytes]) => bytes > 0);
      const staying = new Set(
        lacked.length === 0 ? [] : dependenciesTo(receiverOf(node), scanned).staying,
      );
      return lacked.reduce((sum, [top, bytes]) => sum + (staying.has(top) ? 0 : bytes), 0);
    };
    return {
      staysHere: whyStaysHere(survey, project) ?? whyUnsynced(scanned) ?? large,
      needsOwnPath: whyNeedsOwnPath(survey, scanned.typed, rootsOf(project)),
      refused: null,
      refusedBy: (node) => {
        const prepare = scanned.plan.ok
          ? scanned.plan
          : dependenciesTo(receiverOf(node), scanned).prepare;
        return prepare.ok ? null : { code: prepare.error.code, text: prepare.error.message };
      },
      bytesTo: (node) => costOf(node).bytes + installedBytesTo(node),
      whyAvoided: (node) =>
        costsOf(node).pauseReason ??
        oversizeOf(costOf(node)) ??
        unbuilt(node) ??
        differences.get(node) ??
        null,
      productsAt,
      imagesAt: registry.imagesAt(project),
      runsAnywhere:
        purpose === 'check' && settings.route.os === 'any' && settings.ship.ignored.length === 0,
      checksRunAnywhere: settings.route.os === 'any',
      buildsInVain: (node) => isBuildWanted && !this.#isAlike(node),
    };
  }

  /**
   * Whether the job could run on another node. The target `bash` is automatic routing, as by
   * `--auto`.
   */
  mayLeave(
    { target, requires }: JobSpec,
    { class: jobClass, mustLeave }: ClassifiedCommand,
  ): boolean {
    if (this.#options.mesh().trust.members.size <= 1) return false;
    if (mustLeave !== undefined) return true;
    const id = this.#options.self();
    const name = this.#options.name;
    switch (target.kind) {
      case 'local':
        return false;
      case 'node':
        // The scheduler's own lookup decides whether the name means this node, so that both agree.
        return !lookupNode(target.node, [{ id, name, state: 'alive' }]).ok;
      case 'any':
        return jobClass !== 'bound';
      case 'bash':
        return jobClass !== 'bound' && (jobClass !== 'light' || hasRequirements(requires));
    }
  }
}

/**
 * Which of a job's dependencies go to a node as they are installed, and the steps that make the
 * others there.
 */
export function dependenciesTo(
  receiver: Receiver | null,
  {
    survey,
    settings,
    sync,
    plan,
    versions,
  }: Pick<JobProject, 'survey' | 'settings' | 'sync' | 'plan' | 'versions'>,
): SendingPlan & { readonly prepare: JobProject['plan'] } {
  // It is unknown what a custom `prepare.run` installs. So no dependencies are sent then, and it
  // must install all.
  const getsNone = receiver === null || sync.clean || Array.isArray(settings.prepare.run);
  const to = getsNone ? null : { ...receiver, toolsHere: { ...receiver.toolsHere, ...versions } };
  const folders = survey.dependencies.map(({ folder }) => bytesOfText(folder));
  const passage = sendingPlanOf(folders, survey.installed, survey.lockfiles.map(bytesOfText), to);
  const { staying, reasons } = passage;
  if (to === null) return { ...passage, prepare: plan };
  if (!plan.ok && staying.length > 0) {
    const message = [...reasons.slice(0, 1), plan.error.message].join('. ');
    return { ...passage, prepare: err({ ...plan.error, message }) };
  }
  const steps = plan.ok
    ? plan.value.filter(({ makes }) => makes.some((path) => staying.includes(path)))
    : [];
  return { ...passage, prepare: ok(steps) };
}

type Refusal = ScanRefusal | { readonly code: 'needs_prepare'; readonly message: string };

/**
 * The project cannot be sent: automatic routing keeps the job here, and a node that the user named
 * refuses it.
 */
function cannotBeSent({ code, message }: Refusal): WorkspaceTerms {
  const known = code === 'too_large' || code === 'needs_prepare' ? code : 'sync';
  const reason = { code: known, text: message } as const;
  return { ...SENT_ANYWHERE, staysHere: reason, refused: reason };
}

/**
 * The job's directory below the project's root, as bytes.
 * @throws MeshError `no_project`, `cwd_missing`
 */
async function folderBelow(project: Project, cwd: string): Promise<string> {
  const real = await userFiles.realpath(cwd).catch((error: unknown) => {
    // U+FFFD stands for bytes that a decoder could not read.
    const why = cwd.includes('\uFFFD')
      ? 'its name is not UTF-8: meshwork passes paths on as text'
      : messageOf(error);
    throw new MeshError('cwd_missing', `${cwd} cannot be found (${why}); nothing was run`, error);
  });
  const below = relative(project.root, real);
  if (below === '..' || below.startsWith('../')) {
    throw new MeshError(
      'no_project',
      `${cwd} does not lie in ${project.root}, which --sync names; nothing was run`,
    );
  }
  return bytesOfText(below);
}

/**
 * The paths, relative to the root, that a command may mean: its directory, each word, and what
 * follows a `=`.
 */
export const namedPaths = ({ invocations }: TypedParts, root: string, cwd: string): string[] =>
  ['', ...invocations.flatMap(wordsWithoutTask)]
    .flatMap((word) => [word, word.slice(word.indexOf('=') + 1)])
    .map((word) => relative(root, resolve(cwd, word)));

/** The build folders here that a command names or runs in. */
export function buildsNamedBy({ project: { root }, typed, folder, survey }: JobProject): string[] {
  const named =
    survey.builds.length === 0 ? [] : namedPaths(typed, root, join(root, textOfBytes(folder)));
  return survey.builds.filter((build) => named.some((path) => isInProduct(path, [build])));
}

/**
 * Makes a glob of `--out` relative to the project's root.
 * @throws MeshError `bad_argument` if it leads out of that
 */
function globBelow(
  at: { readonly root: string; readonly cwd: string; readonly folder: string },
  glob: string,
): string {
  const isNot = glob.startsWith('!');
  const given = isNot ? glob.slice(1) : glob;
  const below = (top: string): string | null =>
    given === top || given.startsWith(`${top}/`) ? `.${given.slice(top.length)}` : null;
  // The prefix (cwd or root) is stripped before the glob is parsed, since it may contain special
  // glob characters.
  const ofCwd = below(at.cwd);
  const ofRoot = ofCwd === null ? below(at.root) : null;
  const joined =
    ofRoot === null ? posix.join(literalGlob(at.folder), ofCwd ?? given) : posix.normalize(ofRoot);
  // No pattern can match the root itself, so all of its files are meant.
  const path = /^\.\/?$/.test(joined) ? '**' : joined;
  if (path === '..' || path.startsWith('../') || /^\/+$/.test(path)) {
    throw new MeshError(
      'bad_argument',
      `the output ${glob} lies outside of the project; nothing was run`,
    );
  }
  const whole = `${isNot ? '!' : ''}${path}`;
  if (whole.length > GLOB_CHARS_MAX) {
    const size = `has ${whole.length} characters from the project's root on, more than ${GLOB_CHARS_MAX}`;
    throw new MeshError('bad_argument', `the output ${glob} ${size}; nothing was run`);
  }
  return whole;
}

/**
 * Reports undecided secrets, or links out of the project. Either keeps the job here unless the user
 * named a node.
 */
function whyStaysHere(
  { undecided: secrets, outward, dependencies }: Survey,
  project: Project,
): StaysHere | null {
  if (secrets.length > 0)
    return {
      code: 'secrets',
      text: undecidedText(secrets.map((path) => fromOwnFolder(project, path))),
    };
  return outward.length > 0 ? { code: 'sync', text: outwardText(outward, dependencies) } : null;
}

/** Why the job works only if its project is shown at its own path; null if it works anywhere. */
function whyNeedsOwnPath(
  { buildTree, isBuildTreeBound, home }: Survey,
  { invocations, otherWords }: TypedParts,
  roots: readonly string[],
): string | null {
  const words = [...invocations.flatMap(({ argv }) => argv), ...otherWords.map(({ word }) => word)];
  const texts = words.flatMap((word) => [
    word.text,
    ...pathsOf(word).map((path) => path.replaceAll(PLACEHOLDER.home, () => home)),
  ]);
  const named = roots.find((root) => texts.some((text) => mentionsPath(text, root)));
  if (named !== undefined) return `the command names ${named}`;
  // A build folder is not sent to a node that has the project at another path. That node makes its
  // own build.
  return buildTree === null || isBuildTreeBound ? null : `${buildTree} was made for ${roots[0]}`;
}

function oversizeText(
  project: Project,
  lacked: readonly { readonly path: string; readonly bytes: number }[],
): string {
  const names = lacked.map(({ path, bytes }) => {
    const name = fromOwnFolder(project, path);
    return bytes === 0 ? name : `${name} (${formatSize(bytes)})`;
  });
  const [verb, pronoun] = names.length === 1 ? ['is', 'it'] : ['are', 'them'];
  const shown = namesOf(names, names.length, NAMES_SHOWN_MAX);
  return `${shown} ${verb} ignored by git and too large to be sent unasked. Name a node to send ${pronoun}, or leave ${pronoun} out (.meshworkignore) where commands do without`;
}

/** Why links that lead out of the project keep a job here. */
function outwardText(links: readonly string[], dependencies: Survey['dependencies']): string {
  const shown = namesOf(links, links.length, NAMES_SHOWN_MAX);
  const [verb, pronoun] = links.length === 1 ? ['leads', 'it'] : ['lead', 'them'];
  const remedy = links.every((link) =>
    dependencies.some(({ folder }) => link.startsWith(`${folder}/`)),
  )
    ? '`--sync FOLDER` sends the folder of such a package along'
    : `if commands do without, .meshworkignore or --exclude leaves ${pronoun} out`;
  return `${shown} ${verb} out of the project, and what is behind ${pronoun} would be missing there (${remedy})`;
}

/** This is short enough for the one line that a shim prints, so that both decisions are seen. */
function undecidedText(files: readonly string[]): string {
  const shown = files.slice(0, NAMES_SHOWN_MAX);
  const [verb, pronoun] = files.length === 1 ? ['is', 'it'] : ['are', 'them'];
  const choice = `\`${sendCommand(shown)}\` sends ${pronoun} along, \`${skipCommand(shown)}\` leaves ${pronoun} out`;
  return `${namesOf(shown, files.length)} ${verb} not tracked and may be secret (${choice})`;
}

type ScanResult = Result<Scanned, ScanRefusal>;

/**
 * Runs one scan at a time for each request. Callers share a scan if it began late enough for them.
 */
export class ScanQueue {
  readonly #files: Pick<ProjectFiles, 'survey'>;
  readonly #queue = new KeyedQueue();
  readonly #last = new RecentMap<string, { atMs: number; readonly done: Promise<ScanResult> }>(
    PROJECTS_MAX,
  );

  constructor(files: Pick<ProjectFiles, 'survey'>) {
    this.#files = files;
  }

  /**
   * @param afterMs the scan must include all that was written until this moment, in monotonic ms
   */
  scan(request: SurveyRequest, afterMs: number): Promise<ScanResult> {
    const key = JSON.stringify(request);
    const last = this.#last.get(key);
    if (last !== undefined && last.atMs > afterMs) return last.done;
    const run = async (): Promise<ScanResult> => {
      const scannedAtMs = (next.atMs = nowMs());
      const result = await this.#files.survey(request);
      return result.ok
        ? ok({ survey: result.value, scannedAtMs, scanTookMs: nowMs() - scannedAtMs })
        : result;
    };
    const next = { atMs: Number.POSITIVE_INFINITY, done: this.#queue.run(key, run) };
    this.#last.set(key, next);
    return next.done;
  }
}
