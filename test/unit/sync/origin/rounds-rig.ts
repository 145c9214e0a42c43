import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, vi } from 'vitest';
import { readInstall } from '../../../../src/sync/packages/read-install.ts';
import { messageOf } from '../../../../src/util/errors.ts';
import type { JobId, LeaseId, NodeId } from '../../../../src/util/ids.ts';
import { silentLogger as log } from '../../../../src/util/log.ts';
import { err, ok } from '../../../../src/util/result.ts';
import type { SyncInput } from '../../../../src/sync/rules/sync-events.ts';
import { ProjectRegistry } from '../../../../src/sync/origin/project-registry.ts';
import { JobEnds, type ReturnResult } from '../../../../src/sync/origin/job-ends.ts';
import { FirstCopies } from '../../../../src/sync/origin/start/first-copies.ts';
import { JobStarts } from '../../../../src/sync/origin/start/job-starts.ts';
import type { StartMessage } from '../../../../src/sync/origin/start/start-types.ts';
import type { Demand } from '../../../../src/sync/origin/round-request.ts';
import { RoundQueue } from '../../../../src/sync/origin/round-queue.ts';
import { SecretDecisions } from '../../../../src/sync/origin/secret-decisions.ts';
import { WorkTrees } from '../../../../src/sync/origin/work-trees.ts';
import { ProjectService } from '../../../../src/sync/origin/project-service.ts';
import { LiveRounds } from '../../../../src/sync/origin/live-rounds.ts';
import { TreeJobs } from '../../../../src/sync/origin/tree-jobs.ts';
import type { TreeChannel, TreeLink } from '../../../../src/sync/thread/tree-channel.ts';
import { userFiles } from '../../../../src/platform/files/user-files.ts';
import { pause } from '../../../../src/platform/pause.ts';
import type {
  CallTree,
  RoundOutcome,
  RoundRequest,
} from '../../../../src/sync/thread/origin-interface.ts';
import { NO_CHANGES } from '../../../../src/protocol/sync/changes.ts';
import type { JobSpec, SyncSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { Outcome } from '../../../../src/protocol/jobs/jobs.ts';
import { SHARED_TREE, type TreeMessage } from '../../../../src/protocol/sync/tree-session.ts';
import { lineSpec, SHIPPED } from '../../../fixtures/plain-spec.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { idOf } from '../../jobs/rules/scheduling/nodes.ts';
import { jobId } from '../../jobs/rules/scheduling/origin-world.ts';
import { JoinedMuxes } from '../../protocol/streams/joined-muxes.ts';
import { SURVEY, FACTS } from './plain-survey.ts';
import { typed } from '../../../fixtures/typed.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';

export const LEASE = 'a'.repeat(26) as LeaseId;
export const EXITED: Outcome = { kind: 'exited', code: 0 };
/** The name that the rig's nodes give to a private tree. */
export const PRIVATE_TREE = '2';
const COPY_IDS_FROM = 10_000;
const CONFIG = {
  sync: { ignored_bytes_max: 1e9, ignored_files_max: 1e5, send_ahead: true },
  workspaces: {
    files_max: 100,
    project_bytes_max: 1000,
    quota_bytes: 1,
    shelf_bytes_max: 1,
    keep_days: 1,
  },
};

/** The rig's nodes answer no calls of rounds. */
class QueueWithoutCalls extends RoundQueue {
  /** A real round confirms a guessed grant at its first answer. */
  override run(demand: Demand): Promise<RoundOutcome> {
    void demand.starting?.confirmGuess?.();
    return super.run(demand);
  }

  /** A real node sends a scan when a job ends. */
  override openChannel(link: TreeLink): TreeChannel {
    return Object.assign(super.openChannel(link), { takeExpected: () => null });
  }
}

/** What a round tells that has brought these files. */
export const bringing = (...returned: string[]): Partial<RoundOutcome> => ({
  changes: { ...NO_CHANGES, returned },
});

/**
 * Puts the file's tests on a virtual clock.
 * @returns what makes a rig; with an earlier one, its daemon after a restart
 */
export function roundsRigs(): (earlier?: RoundsRig) => RoundsRig {
  const folder = temporaryFolders();
  beforeEach(() => {
    // The clock here is virtual, and would race ahead of calls on other threads. The rig's projects
    // are empty anyway.
    vi.spyOn(userFiles, 'realpath').mockImplementation(async (path) => realpathSync(path) as never);
    vi.spyOn(userFiles, 'readStart').mockRejectedValue(
      Object.assign(new Error('no such file'), { code: 'ENOENT' }),
    );
    vi.useFakeTimers({
      toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'Date', 'performance'],
    });
  });
  afterEach(() => void vi.useRealTimers().restoreAllMocks());
  return (earlier) => {
    earlier?.ticker.stop();
    return new RoundsRig(earlier?.home ?? realpathSync(folder()));
  };
}

/** Lets virtual time pass until the promise is settled. */
export async function awaited<T>(promise: Promise<T>): Promise<T> {
  const state = { isSettled: false };
  const settle = (): void => void (state.isSettled = true);
  promise.then(settle, settle);
  await vi.advanceTimersByTimeAsync(0);
  while (!state.isSettled) await vi.advanceTimersToNextTimerAsync();
  return promise;
}

/**
 * One project at its origin. Rounds only take time and tell what the test wants; nodes give a tree
 * at once.
 */
export class RoundsRig {
  readonly home: string;
  readonly jobs: TreeJobs;
  readonly starts: JobStarts;
  readonly firstCopies: FirstCopies;
  readonly rounds: RoundQueue;
  readonly registry: ProjectRegistry;
  readonly config = structuredClone(CONFIG);
  readonly ends: JobEnds;
  readonly ticker: LiveRounds;
  readonly requests: RoundRequest[] = [];
  readonly sent: TreeMessage[] = [];
  readonly posted: SyncInput[] = [];
  readonly notices = new Map<JobId, readonly string[]>();
  /** The jobs that have not finished. */
  readonly open = new Set<JobId>();
  /** The jobs that were told that all their changes are here. */
  readonly allHome = new Set<JobId>();
  readonly aboutToStart = new Set<JobId>();
  /** The names of nodes without a link, and of those that have one but answer no call. */
  readonly away = new Set<string>();
  readonly silent = new Set<string>();
  /** The names of nodes that grant no lease for a first copy. */
  readonly refusing = new Set<string>();
  /** What became of the leases for first copies, such as `asked beta` and `released beta`. */
  readonly copyLeases: string[] = [];
  /** The secret files that scans find undecided. */
  undecided: string[] = [];
  isRunningCommands = false;
  roundMs = 10;
  /** The batch of the jobs that are submitted from now on. */
  batch: JobId | undefined;
  tell: (request: RoundRequest) => Partial<RoundOutcome> = () => ({});
  /** The most rounds that have run at the same time. */
  mostAtOnce = 0;
  readonly #service: ProjectService;
  readonly #links = new Map<NodeId, { readonly name: string; readonly link: TreeLink }>();
  readonly #onPosted = new Map<JobId, (input: SyncInput) => void>();
  #running = 0;

  constructor(home: string) {
    this.home = home;
    for (const name of ['beta', 'gamma'])
      this.#links.set(idOf(name), { name, link: this.#linkTo(idOf(name)) });
    const link = (node: NodeId): TreeLink | null => {
      const known = this.#links.get(node);
      if (known === undefined || this.away.has(known.name)) return null;
      return known.link;
    };
    const jobs = new TreeJobs(join(home, 'jobs'), log);
    const registry = new ProjectRegistry(join(home, 'projects.json'), log);
    const shared = {
      jobs,
      registry,
      ...fakeNode({
        log,
        link,
        config: this.config,
        home: { conflicts: join(home, 'conflicts') },
        self: () => idOf('here'),
        name: 'here',
        mesh: () => ({ trust: { members: this.#links } }),
        probe: { facts: () => FACTS },
        factsOfNode: () => FACTS,
        hasThisPlatform: () => true,
      }),
      secrets: new SecretDecisions(
        join(home, 'secrets.json'),
        new WorkTrees(join(home, 'work-trees.json'), log),
      ),
    };
    const projects = new ProjectService({
      ...shared,
      files: {
        readInstall,
        findProject: async () => ok({ root: home, key: '1'.repeat(32), kind: 'plain' }),
        survey: async () => ok({ ...SURVEY, undecided: this.undecided }),
      },
      receiverOf: () => null,
    });
    const rounds = new QueueWithoutCalls({
      tell: () => undefined,
      noteAllHome: (job) => this.allHome.add(job),
      ...shared,
      files: {
        check: () => Promise.reject(new Error('this rig has no check')),
        round: (request, ask) => this.#round(request, ask),
      },
      projects,
    });
    this.jobs = jobs;
    this.#service = projects;
    this.ticker = new LiveRounds({
      rounds,
      jobs,
      isOpen: (job) => this.open.has(job),
      isAboutToStart: (job) => this.aboutToStart.has(job),
    });
    this.rounds = rounds;
    this.ends = new JobEnds(rounds, jobs);
    this.registry = registry;
    this.firstCopies = new FirstCopies({
      ...shared,
      projects,
      rounds,
      receiverOf: () => null,
      announce: (job, notice) => void this.notices.set(job, [notice]),
      isRunningCommands: () => this.isRunningCommands,
    });
    this.starts = new JobStarts({
      ...shared,
      projects,
      rounds,
      receiverOf: () => null,
      post: (input) => {
        this.posted.push(input);
        if (input.kind !== 'sync_progress') this.#onPosted.get(input.job)?.(input);
      },
      pathForSubmitter: (_, path) => path,
      announce: () => undefined,
      notify: (job, notices) => void this.notices.set(job, notices),
      onStarted: () => this.ticker.wake(),
    });
  }

  /**
   * Submits a job.
   * @returns what grants it a slot, and resolves with what the scheduler hears of its files
   */
  async submit(
    number: number,
    name = 'beta',
    sync: Partial<SyncSpec> = {},
    target: JobSpec['target'] = { kind: 'node', node: name },
  ): Promise<() => Promise<SyncInput>> {
    const job = jobId(number);
    const spec = await this.#examine(job, target, sync);
    const place = {
      node: idOf(name),
      name,
      lease: LEASE,
      instance: 'i',
      cwd: '/',
      route: '',
      tools: {},
      reservedAtMs: 0,
      syncMs: 0,
    };
    return () =>
      new Promise((resolve) => {
        this.#onPosted.set(job, resolve);
        this.starts.begin(job, 1, place, spec);
      });
  }

  async start(number: number, name = 'beta', sync: Partial<SyncSpec> = {}): Promise<SyncInput> {
    return awaited((await this.submit(number, name, sync))());
  }

  /** A job stays here although these nodes would be faster. Resolves when its copy is over. */
  async stayHere(number: number, names = ['beta'], sync: Partial<SyncSpec> = {}): Promise<void> {
    const job = jobId(number);
    const spec = await this.#examine(job, { kind: 'any' }, sync);
    const key = { job: jobId(COPY_IDS_FROM + number), attempt: 1, lease: LEASE };
    const targets = names.map((name) => ({
      node: idOf(name),
      name,
      requestLease: async () => {
        this.copyLeases.push(`asked ${name}`);
        const release = (): void => void this.copyLeases.push(`released ${name}`);
        return this.refusing.has(name) ? err('is on battery') : ok({ key, release });
      },
    }));
    await this.firstCopies.send(job, spec, targets);
  }

  /** The command has ended. Its changes are brought, and the job finishes. */
  async end(number: number, outcome: Outcome = EXITED): Promise<ReturnResult> {
    const returned = await this.ends.bringBack({ job: jobId(number), attempt: 1, outcome });
    this.finish(number);
    return returned;
  }

  finish(number: number): void {
    const job = jobId(number);
    this.open.delete(job);
    void this.#service.forget(job);
    this.ends.finished(job);
  }

  async #examine(job: JobId, target: JobSpec['target'], sync: Partial<SyncSpec>): Promise<JobSpec> {
    const spec = lineSpec('make', {
      cwd: this.home,
      target,
      sync: { ...SHIPPED, ...sync },
      batch: this.batch,
    });
    this.open.add(job);
    await this.#service.scanForPlacement(job, spec, {
      class: 'heavy',
      typed: typed(spec.command),
      invocations: [],
      files: [],
      servesOrWatches: false,
      purpose: 'other',
      containers: null,
    });
    return spec;
  }

  #linkTo(node: NodeId): TreeLink {
    const answer = (message: TreeMessage): void => {
      if (message.t !== 'ws.tree' && message.t !== 'ws.filled') return;
      const { job, attempt } = message;
      const reply: StartMessage =
        message.t === 'ws.tree'
          ? {
              t: 'ws.taken',
              job,
              attempt,
              tree: message.is_private ? PRIVATE_TREE : SHARED_TREE,
              is_own_path: true,
            }
          : {
              t: 'ws.ready',
              job,
              attempt,
              cwd: '/there',
              notices: [],
              package_notices: [],
              has_run: false,
              prepare_ms: 0,
            };
      this.starts.receive(node, reply);
      this.firstCopies.receive(node, reply);
    };
    const send = (message: TreeMessage): boolean => {
      queueMicrotask(() => answer(message));
      return this.sent.push(message) > 0;
    };
    return { mux: new JoinedMuxes().first, isHere: false, ownPaths: true, send };
  }

  async #round(request: RoundRequest, ask: CallTree): Promise<RoundOutcome> {
    const atMs = Date.now();
    this.requests.push(request);
    this.mostAtOnce = Math.max(this.mostAtOnce, ++this.#running);
    const why = this.silent.has(request.nodeName)
      ? await ask(new Uint8Array(1), null).catch(messageOf)
      : null;
    await pause(this.roundMs);
    this.#running -= 1;
    return {
      atMs,
      changes: NO_CHANGES,
      missing: null,
      hasPending: false,
      sent: { files: 0, bytes: 0 },
      notices: [],
      startNotices: [],
      boundHere: [],
      overBudget: [],
      unmatched: [],
      fault: typeof why === 'string' ? { code: 'away', message: why } : null,
      running: request.jobs.filter(({ stage }) => stage === 'running').map(({ job }) => job),
      ...this.tell(request),
    };
  }
}
