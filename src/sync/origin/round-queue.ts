// A project has one round at a time. Whoever needs one queues a demand, and all demands for the
// same tree share the next round. The items of a batch may also start on a round that has just run.
import { attemptName, MeshError, messageOf, RecentMap } from '../../util/index.ts';
import type { ThisNode } from '../../mesh/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { NO_CHANGES } from '../../protocol/sync/changes.ts';
import { SHARED_TREE } from '../../protocol/sync/tree-session.ts';
import type { Project } from '../thread/executor-interface.ts';
import type {
  CheckRequest,
  CallTree,
  RoundFault,
  RoundOutcome,
  TreeTerms,
} from '../thread/origin-interface.ts';
import type { ProjectFiles } from '../thread/origin-operations.ts';
import { isWorthCompressing, TreeChannel, type TreeLink } from '../thread/tree-channel.ts';
import { RightOfWay } from './right-of-way.ts';
import {
  type FinishedRound,
  hasSettledTree,
  RoundRecords,
  type RoundRecordsOptions,
  TREES_MAX,
} from './round-records.ts';
import {
  type Demand,
  type DueRound,
  type RequestSources,
  roundJobOf,
  roundRequestOf,
} from './round-request.ts';
import { SendingPace } from './start/sending-pace.ts';
import { hadFinalRound, projectKeyOf, treeIdOf, type TreeJob, type TreeName } from './tree-jobs.ts';
import { unlessGivenUp } from './unless-given-up.ts';

/** How long a node may be silent in a round before a job's start, or for a first copy. */
const START_ROUND_TIMEOUT_MS = 30_000;
/** How long it may be silent in the other rounds, which are retried. */
const RETRIED_ROUND_TIMEOUT_MS = 2000;
/**
 * For this long, the round before one item of a batch also counts for the items submitted before
 * that round began.
 */
const ROUND_REUSE_MS = 1000;

interface RoundQueueOptions extends ThisNode, RoundRecordsOptions, RequestSources {
  readonly files: Pick<ProjectFiles, 'round' | 'check'>;
}

type RoundNode = Pick<TreeTerms, 'node' | 'nodeName'>;

interface QueuedDemand extends Demand {
  readonly resolve: (outcome: RoundOutcome) => void;
  /** The demand still waits for others to share its round. */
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
   * Trees that still need a thorough round, since their last one may have missed changes of a
   * batch.
   */
  readonly needingClosingRound = new Map<string, TreeTerms>();
  /** A first copy gives way to the rounds of all projects, since they share thread and links. */
  readonly rightOfWay = new RightOfWay();
  readonly #options: RoundQueueOptions;
  readonly #waiting = new Set<QueuedDemand>();
  /** The projects that have a round now, by their keys, with its node once that is chosen. */
  readonly #busyProjects = new Map<string, RoundNode | null>();
  /** The pace of each round under way, by the key of its project. */
  readonly #paces = new Map<string, SendingPace>();
  readonly #reusable = new RecentMap<string, ReusableRound>(TREES_MAX);
  readonly #records: RoundRecords;
  readonly #channels = new WeakMap<TreeLink['mux'], TreeChannel>();

  constructor(options: RoundQueueOptions) {
    this.#options = options;
    this.#records = new RoundRecords(options);
  }

  /**
   * Resolves after a round that began after this call (for a batch's item: after its submission).
   * Never rejects.
   */
  run(demand: Demand): Promise<RoundOutcome> {
    const outcome = this.#enqueue(demand);
    return isAwaited(demand) ? this.rightOfWay.claimFor(outcome) : outcome;
  }

  #enqueue(demand: Demand): Promise<RoundOutcome> {
    const { terms, lingersMs = 0 } = demand;
    return new Promise((resolve) => {
      const queued = { ...demand, resolve, isLingering: lingersMs > 0 };
      const stopLingering = (): void => {
        queued.isLingering = false;
        void this.#drainQueue(terms.scan.project);
      };
      if (queued.isLingering) setTimeout(stopLingering, lingersMs).unref();
      this.#waiting.add(queued);
      void this.#drainQueue(terms.scan.project);
    });
  }

  /** Has the sync thread compare a project with its shared tree on a node, between two rounds. */
  check(
    target: Pick<TreeTerms, 'scan' | 'node' | 'nodeName'>,
    link: TreeLink,
  ): ReturnType<ProjectFiles['check']> {
    const { files, config, home } = this.#options;
    const terms = { ...target, tree: SHARED_TREE };
    const request: CheckRequest = {
      ...terms,
      mayCompress: isWorthCompressing(link),
      jobs: this.jobsIn(terms).map(roundJobOf),
      shelfBytesMax: config.workspaces.shelf_bytes_max,
      conflictsFolder: home.conflicts,
    };
    const channel = this.openChannel(link);
    return files.check(request, (call) => channel.call(call, START_ROUND_TIMEOUT_MS));
  }

  /** The jobs whose changes no full round has brought yet, the oldest first. */
  jobsIn(terms: TreeName): TreeJob[] {
    return this.#options.jobs
      .inTree(terms)
      .filter(({ returns, stage }) => returns && !hadFinalRound(stage));
  }

  /** When the last round began that left the tree ready for a start. The time is monotonic. */
  lastSyncMs(terms: TreeTerms): number {
    return this.#reusable.get(treeIdOf(terms))?.beganMs ?? Number.NEGATIVE_INFINITY;
  }

  /** The node of the project's present round, which its other rounds wait for; null if none runs. */
  nodeInRound(project: Project): RoundNode | null {
    return this.#busyProjects.get(project.key) ?? null;
  }

  /** How long the project's round under way should still send files; null if that is not known. */
  sendingLeftMs(project: Project): number | null {
    return this.#paces.get(project.key)?.leftMs ?? null;
  }

  async #drainQueue(project: Project): Promise<void> {
    if (this.#busyProjects.has(project.key)) return;
    this.#busyProjects.set(project.key, null);

    let demands = this.#takeDueDemands(project);
    while (demands[0] !== undefined) {
      this.#busyProjects.set(project.key, demands[0].terms);
      const wanted = demands.filter((demand) => !isGivenUp(demand));
      const outcome = await this.#roundIfPossible(wanted).catch((error: unknown) =>
        this.#outcomeOfError(error),
      );
      this.#paces.delete(project.key);
      for (const { resolve } of demands) resolve(outcome);
      demands = this.#takeDueDemands(project);
    }

    this.#busyProjects.delete(project.key);
  }

  #outcomeOfError(error: unknown): RoundOutcome {
    const message = messageOf(error);
    if (!(error instanceof MeshError))
      this.#options.log.error('a round failed', { error: message });
    return emptyOutcome({ code: 'io', message });
  }

  /** Dequeues the demands for the project's next round, after resolving those that need none. */
  #takeDueDemands(project: Project): QueuedDemand[] {
    const ofProject = [...this.#waiting].filter((demand) => projectKeyOf(demand) === project.key);
    const needingRound: QueuedDemand[] = [];
    for (const demand of ofProject) {
      const recent = this.#recentRoundCovering(demand);
      if (recent === null) needingRound.push(demand);
      else this.#resolveWithoutRound(demand, recent);
    }

    // A batch submits a new item only when one returns, so ended items must not linger if its queue
    // would run dry.
    const mayLinger = this.#jobCounts(project).waiting > needingRound.length;
    const firstDue = needingRound.find(({ isLingering }) => !isLingering || !mayLinger);
    if (firstDue === undefined) return [];

    const due = needingRound.filter(({ terms }) => treeIdOf(terms) === treeIdOf(firstDue.terms));
    for (const demand of due) this.#waiting.delete(demand);
    return due;
  }

  #jobCounts(project: Project): { readonly waiting: number; readonly running: number } {
    const { jobs, projects } = this.#options;
    // A partly returned job stays among `jobs` long after it has finished.
    const started = jobs.all.filter(
      (job) => projectKeyOf(job) === project.key && job.stage !== 'partly returned',
    );
    const running = started.filter(({ stage }) => stage === 'running').length;
    return { waiting: Math.max(0, projects.countJobsOf(project) - started.length), running };
  }

  /** A round for another item of the same batch, on which this item may start, too. */
  #recentRoundCovering({ terms, why, item }: Demand): ReusableRound | null {
    if (item === undefined) return null;
    const last = this.#reusable.get(treeIdOf(terms));
    if (last?.item?.batch !== item.batch) return null;
    const wasOnlyForStartElsewhere = last.why !== 'start';
    if (why === 'start' && wasOnlyForStartElsewhere) return null;
    const beganAfterSubmission = last.beganMs > item.submittedMs;
    const isRecent = last.beganMs > nowMs() - ROUND_REUSE_MS;
    if (!beganAfterSubmission || !isRecent) return null;

    // The changes of an interrupted job must be held back before another job works on them.
    const hasChangesToHold = this.jobsIn(terms).some(
      ({ stage }) => stage === 'interrupted' || stage === 'lost',
    );
    return hasChangesToHold ? null : last;
  }

  #resolveWithoutRound(demand: QueuedDemand, recent: ReusableRound): void {
    const { atMs, startNotices, boundHere, isTreeOutdated } = recent.outcome;
    const outcome = {
      ...emptyOutcome(null),
      atMs: Math.max(atMs, Date.now() - 1),
      startNotices,
      boundHere,
      isTreeOutdated,
    };

    this.#waiting.delete(demand);
    if (!isGivenUp(demand)) demand.starting?.onRoundEnded(outcome);
    demand.resolve(outcome);
  }

  async #roundIfPossible(demands: readonly Demand[]): Promise<RoundOutcome> {
    const leading = demands.findLast(({ why }) => why === 'start') ?? demands.at(-1);
    if (leading === undefined) return emptyOutcome({ code: 'away', message: 'it was given up' });
    const { terms } = leading;

    const link = this.#options.link(terms.node);
    if (link === null) return emptyOutcome({ code: 'away', message: 'the link is down' });

    const channel = this.openChannel(link);
    if (channel.isSilent && !demands.some(isPatient))
      return emptyOutcome({ code: 'away', message: 'it does not answer' });

    const { waiting, running } = this.#jobCounts(terms.scan.project);
    const jobs = this.jobsIn(terms);
    return this.#round(
      { terms, demands, jobs, link, hasJobsUnderWay: waiting + running > 0 },
      channel,
    );
  }

  async #round(due: DueRound, channel: TreeChannel): Promise<RoundOutcome> {
    const { demands } = due;
    const sending = new SendingPace();
    this.#paces.set(projectKeyOf(due), sending);
    const { callTree, hasScanAhead } = treeCallerFor(due, channel, sending);
    const request = { ...roundRequestOf(due, this.#options), hasScanAhead };

    const beganMs = nowMs();
    const threadOutcome = await this.#options.files.round(request, callTree);
    const outcome = this.#records.passOnUnreportedNotices({
      ...due,
      request,
      outcome: threadOutcome,
    });

    const finished = { ...due, request, outcome };
    this.#noteReusable(finished, beganMs);
    this.#records.record(finished);
    if (hasSettledTree(finished)) this.#noteNeedOfClosingRound(finished);

    for (const demand of demands) if (!isGivenUp(demand)) demand.starting?.onRoundEnded(outcome);
    return outcome;
  }

  #noteNeedOfClosingRound({ terms, request, jobs }: FinishedRound): void {
    if (request.isThorough) this.needingClosingRound.delete(treeIdOf(terms));
    else if (jobs.length > 0) this.needingClosingRound.set(treeIdOf(terms), terms);
  }

  /**
   * Remembers the last round before a start. A later round that sent nothing extends its validity,
   * unless it is periodic, since that may have looked only where a file watcher pointed. A round
   * that fails or overwrites the tree ends it.
   */
  #noteReusable({ request, demands, outcome }: FinishedRound, beganMs: number): void {
    const tree = treeIdOf(request);
    const last = this.#reusable.get(tree);
    const start =
      demands.findLast(({ why }) => why === 'start') ??
      demands.findLast(({ why }) => why === 'start elsewhere');

    if (outcome.fault !== null || request.kind === 'overwrite') this.#reusable.delete(tree);
    else if (start !== undefined)
      this.#reusable.set(tree, { why: start.why, item: start.item, beganMs, outcome });
    else if (last !== undefined && !request.isPeriodic && outcome.sent.files === 0)
      this.#reusable.set(tree, { ...last, beganMs });
  }

  openChannel(link: TreeLink): TreeChannel {
    const existing = this.#channels.get(link.mux);
    const channel = existing === undefined || existing.isClosed ? new TreeChannel(link) : existing;
    this.#channels.set(link.mux, channel);
    return channel;
  }
}

const isGivenUp = ({ signal }: Demand): boolean => signal?.aborted === true;

const isAwaited = ({ why }: Demand): boolean => why !== 'tick' && why !== 'first copy';

/** Whether the round waits long for a silent node, since no retry follows soon. */
const isPatient = ({ why }: Demand): boolean =>
  why === 'start' || why === 'installed' || why === 'first copy';

/** A round that only starts or copies need ends as soon as they are all given up, even within a call. */
function signalsThatEnd(demands: readonly Demand[]): AbortSignal[] | null {
  const signals = demands.flatMap(({ why, signal }) =>
    why === 'start' || why === 'first copy' ? (signal ?? []) : [],
  );
  return signals.length === demands.length ? signals : null;
}

/**
 * Makes the function by which the sync thread calls the tree during a round. After a job that ran
 * alone, the node may have sent its scan unasked; an empty call fetches that.
 */
function treeCallerFor(
  { demands, jobs }: DueRound,
  channel: TreeChannel,
  sending: SendingPace,
): { readonly callTree: CallTree; readonly hasScanAhead: boolean } {
  const timeoutMs = demands.some(isPatient) ? START_ROUND_TIMEOUT_MS : RETRIED_ROUND_TIMEOUT_MS;
  const signals = signalsThatEnd(demands);
  const onlyJob = jobs.length === 1 ? jobs[0] : undefined;
  const scanAhead =
    onlyJob?.stage === 'done' ? channel.takeExpected(attemptName(onlyJob), timeoutMs) : null;

  const callTree: CallTree = async (call, progress) => {
    if (demands.every(isGivenUp)) throw new MeshError('job_unreachable', 'it was given up');
    const noteAnswer = sending.noteCall(progress);
    if (progress !== null) for (const { starting } of demands) starting?.onProgress(progress);

    const wantsScanAhead = scanAhead !== null && call.length === 0;
    const answering = wantsScanAhead ? scanAhead() : channel.call(call, timeoutMs);
    const answer = await (signals === null ? answering : unlessGivenUp(answering, signals));
    noteAnswer();

    for (const { starting } of demands) {
      const isWrongGuess = (await starting?.confirmGuess?.()) === false;
      if (isWrongGuess) throw new MeshError('job_unreachable', 'it was given up');
    }
    return answer;
  };
  return { callTree, hasScanAhead: scanAhead !== null };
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
