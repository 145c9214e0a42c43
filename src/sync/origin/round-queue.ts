// A project has one round at a time. Callers queue a `Demand`, whose `terms` identify a tree, and
// all requests for one tree share the next round. In a batch, further items may reuse a recent
// round, and ended items "linger" (wait briefly) to share one. A job's `stage` is `running`, then
// `done`, `cut` (cancelled or timed out) or `lost`; after a full round it is `home`, or `owed`
// while changes are still there. The fault `paused` means that rounds are paused, as during a
// rebase. A job that `isLive`, such as a dev server, needs full rounds while it runs. The `budget`
// limits the ignored files that travel. The `installed` dependencies are sent, and the node makes
// the `prepared` ones itself.
import {
  attemptName,
  bytesOfText,
  type JobId,
  MeshError,
  messageOf,
  namesOf,
  RecentMap,
} from '../../util/index.ts';
import { pinsProject } from '../rules/newest-products.ts';
import type {
  AuditRequest,
  CallTree,
  RoundFault,
  RoundJob,
  RoundOutcome,
  RoundProgress,
  RoundRequest,
  TreeTerms,
} from '../thread/origin-interface.ts';
import type { ProjectFiles } from '../thread/origin-operations.ts';
import type { Project, ScanRequest } from '../thread/executor-interface.ts';
import { isUnchanged, joinedChanges, NO_CHANGES } from '../../protocol/sync/changes.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { isWorthCompressing, TreeChannel, type TreeLink } from '../thread/tree-channel.ts';
import type { ProjectRegistry } from './project-registry.ts';
import { decisionsOf, downgradedText, isOldExecutor } from './project-parts.ts';
import type { SecretDecisions } from './secret-decisions.ts';
import { treeIdOf, type TreeJob, type TreeJobs, type TreeName } from './tree-jobs.ts';
import type { ThisNode } from '../../mesh/index.ts';

/**
 * How long a node may be silent in a round before a job's start, and (the short limit) in rounds
 * that are retried.
 */
const TIMEOUT_MS = 30_000;
const SHORT_TIMEOUT_MS = 2000;
/**
 * The last round of a job shorter than this trusts the file watcher, if other jobs are under way.
 */
const SHORT_JOB_MS = 2000;
/**
 * For this long, the round before one item of a batch also counts for the items submitted before
 * that round began.
 */
const REUSE_MS = 1000;
const TREES_MAX = 256;
const NOTICES_MAX = 16;

export interface RoundQueueOptions extends ThisNode {
  readonly files: Pick<ProjectFiles, 'round' | 'audit'>;
  readonly jobs: TreeJobs;
  readonly registry: ProjectRegistry;
  readonly secrets: SecretDecisions;
  readonly projects: { jobsOf(project: Project): number; noteApplied(project: Project): void };
  /** Sends a notice to every client that follows a running job. */
  readonly tell: (job: JobId, notice: string) => void;
}

/** A request for a round with a tree. All requests that wait for the same tree share one round. */
export interface Demand {
  readonly terms: TreeTerms;
  /**
   * `start`: a job is about to start. `end`: somebody waits for changes. `beside`: a job is about
   * to start elsewhere. `tick`: jobs run. `closing`: the last round of a batch trusted the file
   * watcher. `discard`: the second copy of a job was stopped. `prepared`: the node has installed
   * dependencies, and a job is about to start.
   */
  readonly why: 'start' | 'end' | 'beside' | 'tick' | 'closing' | 'discard' | 'prepared';
  readonly starting?: {
    readonly job: JobId;
    readonly onProgress: (progress: RoundProgress) => void;
    /** Called before the project's next round begins, so that the next round knows of the job. */
    readonly onFilled: (outcome: RoundOutcome) => void;
    /**
     * Set if the terms are a guess. The round gets the node's answers only once this returns true;
     * false aborts it.
     */
    readonly isGuessRight?: (() => Promise<boolean>) | undefined;
  };
  /**
   * For `start` and `beside`: the job that is about to start is an item of a batch. The time is
   * monotonic.
   */
  readonly item?: { readonly batch: string; readonly submittedMs: number } | undefined;
  /**
   * For `end`: how long the request may wait to share another's round, as long as enough jobs wait
   * for a slot.
   */
  readonly lingersMs?: number;
  /** Aborts the round, unless another request shares it. */
  readonly signal?: AbortSignal;
}

interface QueuedDemand extends Demand {
  readonly resolve: (outcome: RoundOutcome) => void;
  isLingering: boolean;
}

/**
 * A tree's last round before a job's start. Further items of the same batch may start on it without
 * a new round.
 */
interface ReusableRound extends Pick<Demand, 'why' | 'item'> {
  readonly beganMs: number;
  readonly outcome: RoundOutcome;
}

/**
 * The queues of rounds, one for each project. No other code moves a project's files between nodes.
 */
export class RoundQueue {
  /**
   * Trees that still need a `closing` round, since their last one may have missed changes of a
   * batch.
   */
  readonly needingClosingRound = new Map<string, TreeTerms>();
  readonly #options: RoundQueueOptions;
  readonly #waiting = new Set<QueuedDemand>();
  /** The keys of the projects that have a round now. */
  readonly #busyProjects = new Set<string>();
  readonly #reusable = new RecentMap<string, ReusableRound>(TREES_MAX);
  /**
   * For each tree, the notices of rounds that had no job to report to. The next job that starts
   * there gets them.
   */
  readonly #unreported = new RecentMap<string, readonly string[]>(TREES_MAX);
  /** For each tree whose rounds are paused, the notice about the pause that its jobs have got. */
  readonly #paused = new RecentMap<string, string>(TREES_MAX);
  readonly #channels = new WeakMap<TreeLink['mux'], TreeChannel>();

  constructor(options: RoundQueueOptions) {
    this.#options = options;
  }

  /**
   * Resolves after a round that began after this call (for a batch's item: after its submission).
   * Never rejects.
   */
  run(demand: Demand): Promise<RoundOutcome> {
    const { terms, lingersMs = 0 } = demand;
    return new Promise((resolve) => {
      const waiting = { ...demand, resolve, isLingering: lingersMs > 0 };
      const hurry = (): void => {
        waiting.isLingering = false;
        void this.#drainQueue(terms.scan.project);
      };
      if (waiting.isLingering) setTimeout(hurry, lingersMs).unref();
      this.#waiting.add(waiting);
      void this.#drainQueue(terms.scan.project);
    });
  }

  /** Has the sync thread compare a project with its shared tree on a node, between two rounds. */
  audit(
    of: Pick<TreeTerms, 'scan' | 'node' | 'nodeName'>,
    link: TreeLink,
  ): ReturnType<ProjectFiles['audit']> {
    const { files, config, home } = this.#options;
    const terms = { ...of, tree: SHARED_TREE };
    const request: AuditRequest = {
      ...terms,
      protocol: link.protocol,
      isFar: isWorthCompressing(link),
      jobs: this.jobsIn(terms).map(roundJobOf),
      shelfBytesMax: config.workspaces.shelf_bytes_max,
      conflicts: home.conflicts,
    };
    const channel = this.channelOf(link);
    return files.audit(request, (call) => channel.call(call, TIMEOUT_MS));
  }

  /** The jobs whose changes no full round has brought yet, the oldest first. */
  jobsIn(terms: TreeName): TreeJob[] {
    return this.#options.jobs
      .inTree(terms)
      .filter(
        ({ returns, stage }) => returns && stage !== 'returned' && stage !== 'partly returned',
      );
  }

  /** When the last round began that left the tree ready for a start. The time is monotonic. */
  lastSyncMs(terms: TreeTerms): number {
    return this.#reusable.get(treeIdOf(terms))?.beganMs ?? Number.NEGATIVE_INFINITY;
  }

  async #drainQueue(project: Project): Promise<void> {
    if (this.#busyProjects.has(project.key)) return;
    this.#busyProjects.add(project.key);
    for (
      let demands = this.#takeDue(project);
      demands.length > 0;
      demands = this.#takeDue(project)
    ) {
      const wanted = demands.filter(({ signal }) => signal?.aborted !== true);
      const outcome = await this.#round(wanted).catch((error: unknown) => {
        if (!(error instanceof MeshError))
          this.#options.log.error('a round failed', { error: messageOf(error) });
        return emptyOutcome({ code: 'io', message: messageOf(error) });
      });
      for (const { resolve } of demands) resolve(outcome);
    }
    this.#busyProjects.delete(project.key);
  }

  /**
   * Dequeues the requests for the project's next round, after resolving those that need no round.
   */
  #takeDue(project: Project): QueuedDemand[] {
    const all = [...this.#waiting].filter(
      (demand) => demand.terms.scan.project.key === project.key && !this.#tryReuseRound(demand),
    );
    // A batch submits a new item only when one returns, so ended items must not linger if its queue
    // would run dry.
    const mayLinger = this.#jobCounts(project).waiting > all.length;
    const first = all.find(({ isLingering }) => !isLingering || !mayLinger);
    const due =
      first === undefined
        ? []
        : all.filter(({ terms }) => treeIdOf(terms) === treeIdOf(first.terms));
    for (const demand of due) this.#waiting.delete(demand);
    return due;
  }

  /** How many jobs of the project have not started in a tree, and how many run in one. */
  #jobCounts(project: Project): { readonly waiting: number; readonly running: number } {
    const { jobs, projects } = this.#options;
    const started = jobs.all.filter(
      ({ terms, stage }) => terms.scan.project.key === project.key && stage !== 'partly returned',
    );
    const running = started.filter(({ stage }) => stage === 'running').length;
    return { waiting: Math.max(0, projects.jobsOf(project) - started.length), running };
  }

  /**
   * Lets an item of a batch start without a round of its own, if a recent round for another item
   * covers it.
   */
  #tryReuseRound(demand: QueuedDemand): boolean {
    const { terms, why, item, starting, signal } = demand;
    const last = item === undefined ? undefined : this.#reusable.get(treeIdOf(terms));
    if (
      item === undefined ||
      last?.item?.batch !== item.batch ||
      (why === 'start' && last.why !== 'start')
    )
      return false;
    if (last.beganMs <= Math.max(item.submittedMs, nowMs() - REUSE_MS)) return false;
    // The changes of a job that was cut off must be held back before another job works on them.
    if (this.jobsIn(terms).some(({ stage }) => stage === 'interrupted' || stage === 'lost'))
      return false;
    const { atMs, startNotices, boundHere } = last.outcome;
    const outcome = {
      ...emptyOutcome(null),
      atMs: Math.max(atMs, Date.now() - 1),
      startNotices,
      boundHere,
    };
    this.#waiting.delete(demand);
    if (signal?.aborted !== true) starting?.onFilled(outcome);
    demand.resolve(outcome);
    return true;
  }

  async #round(demands: readonly Demand[]): Promise<RoundOutcome> {
    const terms = (demands.findLast(({ why }) => why === 'start') ?? demands.at(-1))?.terms;
    if (terms === undefined) return emptyOutcome({ code: 'away', message: 'it was given up' });
    const link = this.#options.link(terms.node);
    if (link === null) return emptyOutcome({ code: 'away', message: 'the link is down' });
    if (isOldExecutor(link))
      return emptyOutcome({ code: 'refused', message: downgradedText(terms.nodeName) });
    const isNeeded = demands.some(({ why }) => why === 'start' || why === 'prepared');
    const channel = this.channelOf(link);
    if (!isNeeded && channel.isSilent)
      return emptyOutcome({ code: 'away', message: 'it does not answer' });
    const jobs = this.jobsIn(terms);
    const timeoutMs = isNeeded ? TIMEOUT_MS : SHORT_TIMEOUT_MS;
    const [only] = jobs.length === 1 ? jobs : [];
    const scanAhead =
      only?.stage === 'done' ? channel.takeExpected(attemptName(only), timeoutMs) : null;
    const request = {
      ...this.#requestOf(terms, demands, jobs, link),
      hasScanAhead: scanAhead !== null,
    };
    const ask: CallTree = async (call, progress) => {
      if (demands.every(({ signal }) => signal?.aborted === true))
        throw new MeshError('job_unreachable', 'it was given up');
      if (progress !== null) for (const { starting } of demands) starting?.onProgress(progress);
      const answer = await (scanAhead !== null && call.length === 0
        ? scanAhead()
        : channel.call(call, timeoutMs));
      for (const { starting } of demands)
        if ((await starting?.isGuessRight?.()) === false)
          throw new MeshError('job_unreachable', 'it was given up');
      return answer;
    };
    const beganMs = nowMs();
    const outcome = this.#withUnreported(
      request,
      demands,
      await this.#options.files.round(request, ask),
    );
    this.#noteReusable(request, demands, beganMs, outcome);
    this.#notifyRunning(request, jobs, outcome);
    this.#recordOutcome(terms, request, jobs, outcome);
    for (const { starting, signal } of demands)
      if (signal?.aborted !== true) starting?.onFilled(outcome);
    return outcome;
  }

  #withUnreported(
    request: RoundRequest,
    demands: readonly Demand[],
    outcome: RoundOutcome,
  ): RoundOutcome {
    const name = treeIdOf(request);
    const unreported = this.#unreported.get(name) ?? [];
    if (request.starting.length > 0 && outcome.fault === null) {
      this.#unreported.delete(name);
      return { ...outcome, startNotices: [...unreported, ...outcome.startNotices] };
    }
    if (
      request.jobs.length === 0 &&
      outcome.notices.length > 0 &&
      demands.every(({ why }) => why !== 'end')
    )
      this.#unreported.set(name, [...unreported, ...outcome.notices].slice(0, NOTICES_MAX));
    return outcome;
  }

  /**
   * Remembers the last round before a start. A later round that sent nothing extends its validity.
   */
  #noteReusable(
    request: RoundRequest,
    demands: readonly Demand[],
    beganMs: number,
    outcome: RoundOutcome,
  ): void {
    const name = treeIdOf(request);
    const last = this.#reusable.get(name);
    const served =
      demands.findLast(({ why }) => why === 'start') ??
      demands.findLast(({ why }) => why === 'beside');
    if (outcome.fault !== null || request.kind === 'overwrite') this.#reusable.delete(name);
    else if (served !== undefined)
      this.#reusable.set(name, { why: served.why, item: served.item, beganMs, outcome });
    else if (last !== undefined && !request.isPeriodic && outcome.sent.files === 0)
      this.#reusable.set(name, { ...last, beganMs });
  }

  channelOf(link: TreeLink): TreeChannel {
    const known = this.#channels.get(link.mux);
    const channel = known === undefined || known.isClosed ? new TreeChannel(link) : known;
    this.#channels.set(link.mux, channel);
    return channel;
  }

  #requestOf(
    terms: TreeTerms,
    demands: readonly Demand[],
    jobs: readonly TreeJob[],
    link: TreeLink,
  ): RoundRequest {
    const { config, home, secrets, registry } = this.#options;
    const { node, tree, scan } = terms;
    const has = (wanted: Demand['why']): boolean => demands.some(({ why }) => why === wanted);
    const all = [...jobs, ...demands].map((one) => one.terms);
    const ended = jobs.filter(({ stage }) => stage === 'done' || stage === 'interrupted');
    const isPeriodic = demands.every(({ why }) => why === 'tick');
    const isOverwritten = tree !== SHARED_TREE && (has('start') || has('discard'));
    const isOutward = isPeriodic && ended.length === 0 && !jobs.some(({ isLive }) => isLive);
    const { waiting, running } = this.#jobCounts(scan.project);
    const isBatch =
      waiting + running > 0 && ended.every(({ sinceMs }) => Date.now() - sinceMs < SHORT_JOB_MS);
    const budgets = all
      .flatMap(({ budget }) => budget ?? [])
      .sort((one, other) => other.bytesMax - one.bytesMax);
    return {
      ...terms,
      scan: { ...joinedScan(scan, all), secrets: decisionsOf(scan.project, secrets) },
      isFar: isWorthCompressing(link),
      protocol: link.protocol,
      kind: isOverwritten ? 'overwrite' : isOutward ? 'outward' : 'full',
      isPeriodic,
      isThorough:
        has('closing') ||
        has('prepared') ||
        isOverwritten ||
        (ended.length > 0 && !(isBatch && tree === SHARED_TREE)),
      isRetry: has('end') && ended.length === 0,
      jobs: isOverwritten ? [] : jobs.map(roundJobOf),
      followsInstall: has('prepared'),
      starting: demands.flatMap(({ starting }) => starting?.job ?? []),
      batch: (ended[0] ?? jobs[0] ?? demands.find(({ why }) => why === 'closing'))?.terms.batch,
      budget: budgets[0] ?? null,
      prepared: [...new Set(all.flatMap(({ prepared }) => prepared))],
      installed: terms.installed?.filter((name) =>
        all.every(({ installed }) => installed?.includes(name)),
      ),
      newerThere: registry.productsOn(scan.project, node).map(bytesOfText),
      bytesMax: config.workspaces.quota_bytes,
      shelfBytesMax: config.workspaces.shelf_bytes_max,
      conflicts: home.conflicts,
    };
  }

  /**
   * Tells running jobs the round's notices, and when rounds pause or resume. A server has no result
   * to carry them.
   */
  #notifyRunning(request: RoundRequest, jobs: readonly TreeJob[], outcome: RoundOutcome): void {
    const tree = treeIdOf(request);
    const why = whyPaused(request, outcome);
    const paused =
      why === null ? null : `no files go to or from ${request.nodeName} for now: ${why}`;
    const lines = paused === null || paused === this.#paused.get(tree) ? [] : [paused];
    if (paused !== null) this.#paused.set(tree, paused);
    else if (outcome.fault === null && this.#paused.delete(tree))
      lines.push(`files go to and from ${request.nodeName} again`);
    // Most notices stay true from round to round, but a second conflict in one file is a second
    // event.
    const isEvent = outcome.changes.conflicts.length > 0;
    for (const { job, stage, notices } of jobs) {
      if (stage !== 'running' && !outcome.running.includes(job)) continue;
      const news = outcome.notices.filter((one) => isEvent || !notices.includes(one));
      for (const notice of [...lines, ...news]) this.#options.tell(job, notice);
    }
  }

  /**
   * Adds the round's changes and notices to each job of the tree, and advances the stage of those
   * that have ended.
   */
  #recordOutcome(
    terms: TreeTerms,
    request: RoundRequest,
    jobs: readonly TreeJob[],
    outcome: RoundOutcome,
  ): void {
    const { jobs: store, registry, projects } = this.#options;
    const { changes, fault } = outcome;
    const why = whyPaused(request, outcome);
    const pauseNotices =
      why === null ? [] : [`for a while no files went to or from ${terms.nodeName}: ${why}`];
    const notices = [
      ...outcome.notices,
      ...pauseNotices.filter((one) => jobs.some((job) => !job.notices.includes(one))),
    ];
    const isFull = request.kind !== 'outward' && fault === null;
    const hasNews = !isUnchanged(changes) || notices.length > 0;
    if (hasNews) projects.noteApplied(terms.scan.project);
    for (const job of jobs) {
      // A job that ended during the round needs another round.
      const isOver = isFull && job.stage !== 'running' && !outcome.running.includes(job.job);
      const own = isOver ? changes : { ...changes, left_there: [] };
      const unmatched = isOver ? unmatchedNotices(job, outcome) : [];
      const allNotices = [...new Set([...job.notices, ...notices, ...unmatched])].slice(
        -NOTICES_MAX,
      );
      const stage = isOver
        ? ({ stage: outcome.hasPending ? 'partly returned' : 'returned' } as const)
        : {};
      const change = { changes: joinedChanges(job.changes, own), notices: allNotices, ...stage };
      if (hasNews || isOver) store.update(job, change, hasNews || outcome.hasPending);
    }
    if (!isFull) return;
    const name = treeIdOf(terms);
    if (request.isThorough) this.needingClosingRound.delete(name);
    else if (jobs.length > 0) this.needingClosingRound.set(name, terms);
    const completed = outcome.hasPending
      ? []
      : store.inTree(terms).filter(({ stage }) => stage === 'partly returned');
    for (const job of completed) store.update(job, { stage: 'returned' });
    if (request.kind !== 'full' || request.budget === null || terms.tree !== SHARED_TREE) return;
    // Automatic routing sends later jobs to the node that has products which were too large to come
    // home.
    const products = outcome.overBudget.filter(pinsProject).map(({ path }) => path);
    registry.noteProducts(terms, products);
  }
}

const whyPaused = ({ isPeriodic }: RoundRequest, { fault }: RoundOutcome): string | null =>
  isPeriodic && (fault?.code === 'paused' || fault?.code === 'no_project') ? fault.message : null;

function roundJobOf({ stage, ...all }: TreeJob): RoundJob {
  const {
    job,
    isLive,
    whyInterrupted,
    sinceMs,
    named,
    removed,
    cleared,
    redirected,
    outputs,
    asked,
    isPreparing,
  } = all;
  const shown = stage === 'returned' || stage === 'partly returned' ? 'done' : stage;
  return {
    job,
    isLive,
    whyInterrupted,
    sinceMs,
    named,
    removed,
    cleared,
    redirected,
    outputs,
    asked,
    isPreparing,
    stage: shown,
  };
}

/**
 * Merges the scan requests of jobs that share a tree: it gets what any includes, and omits what all
 * exclude.
 */
function joinedScan(scan: ScanRequest, all: readonly TreeTerms[]): ScanRequest {
  const scans = all.map((terms) => terms.scan);
  const typedInclude = [...new Set(scans.flatMap((one) => one.typedInclude ?? []))];
  const isWanted = (glob: string): boolean =>
    scan.typedExclude?.includes(glob) === true &&
    scans.some((one) => one.typedExclude?.includes(glob) !== true);
  const kept = (globs: readonly string[] = []): string[] => globs.filter((glob) => !isWanted(glob));
  const more = typedInclude.filter((glob) => !scan.ship.include.includes(glob));
  const ship = {
    ...scan.ship,
    include: [...scan.ship.include, ...more],
    exclude: kept(scan.ship.exclude),
  };
  return { ...scan, ship, typedInclude, typedExclude: kept(scan.typedExclude) };
}

/**
 * Names outputs that matched no file. Only this job's own globs count: not every job makes what the
 * settings name.
 */
export function unmatchedNotices(
  { asked, terms }: Pick<TreeJob, 'asked' | 'terms'>,
  { unmatched }: Pick<RoundOutcome, 'unmatched'>,
): string[] {
  const globs = asked.filter((glob) => unmatched.includes(glob)).map((glob) => `'${glob}'`);
  const text = `no file on ${terms.nodeName} matched the output ${namesOf(globs, globs.length, 4)}, from the project's root, when the job ended`;
  return globs.length === 0 ? [] : [text];
}

const emptyOutcome = (fault: RoundFault | null): RoundOutcome => ({
  fault,
  atMs: Date.now(),
  changes: NO_CHANGES,
  missing: null,
  hasPending: false,
  sent: { files: 0, bytes: 0 },
  notices: [],
  startNotices: [],
  boundHere: [],
  overBudget: [],
  unmatched: [],
  running: [],
});
