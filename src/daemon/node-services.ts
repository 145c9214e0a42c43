import { join } from 'node:path';
import {
  DAY_MS,
  type LeaseId,
  messageOf,
  type JobId,
  type NodeId,
  type Random,
  stackOf,
  VERSION,
} from '../util/index.ts';
import {
  type ChainedLog,
  type LoadedIdentity,
  type MeshOptions,
  type MeshSeed,
  type ThisNode,
  Discovery,
  JoinAndLeave,
  Mesh,
} from '../mesh/index.ts';
import { PathViews } from '../processes/index.ts';
import { KNOWN_TOOLS } from '../platform/machine/version-questions.ts';
import { compatible, pinSatisfied } from '../commands/rules/tools/compatible-versions.ts';
import { Executor } from '../jobs/rules/executor/executor.ts';
import { Origin } from '../jobs/rules/scheduling/origin.ts';
import type { ToolRules } from '../commands/rules/placement-request.ts';
import { type Facts, sharePlatform } from '../protocol/mesh/facts.ts';
import { homesOf } from '../protocol/mesh/hello.ts';
import type { JobMessage } from '../protocol/jobs/jobs.ts';
import { ExplainService, type PlacementBasis } from './control/explain.ts';
import {
  AttemptJournal,
  checkJob,
  shownCommand,
  steeringRefusal,
  CommandMarks,
  EnvironmentFilter,
  ExecutorService,
  type HistoryStore,
  isForExecutor,
  JobLinks,
  JobStore,
  MeshJobs,
  OriginService,
  type OriginServiceOptions,
  type PreparationContext,
  prepareJob,
  ToolSearch,
  TrackStore,
  RunnerHost,
} from '../jobs/index.ts';
import { DrainControl } from './drain-control.ts';
import { UpgradeControl } from './upgrade-control.ts';
import { settleDataLeftBehind } from './data-left-behind.ts';
import { LocalProjects } from './local-projects.ts';
import { nodeViews, unseenMembers } from './node-views.ts';
import type { ServerAccess } from '../commands/index.ts';
import { OwnLoad } from './own-load.ts';
import { timingsOfConfig } from '../settings/config-schema.ts';
import { MachineLoop, nowMs } from '../platform/machine-loop.ts';
import { type KnownJob, PortService } from '../ports/index.ts';
import type { LocalDirectories } from '../platform/machine/directory-proofs.ts';
import type { ClassLists } from '../commands/rules/classes/class-lists.ts';
import { SyncThread } from '../sync/index.ts';
import {
  type CompatFiles,
  isRefusalOfMessage,
  jobMessageWithKinds,
  queryMessageWithKinds,
  recordWithKinds,
  treeMessageWithKinds,
} from '../compat/index.ts';

const TOOL_RULES: ToolRules = {
  compatible,
  pinSatisfied,
  isCatalogued: (tool) => KNOWN_TOOLS.has(tool),
};

type Opened = 'home' | 'config' | 'log' | 'name' | 'login' | 'user' | 'probe' | 'launcher';

/** What the daemon has opened and found out before it joins the services of its node. */
export interface NodeSetup extends Pick<ThisNode, Opened> {
  readonly audit: ChainedLog;
  readonly lists: ClassLists;
  readonly directories: LocalDirectories;
  readonly identity: LoadedIdentity;
  /** Whether this is the first start in a copy of a home, whose jobs belong to the original. */
  readonly isNewCopy: boolean;
  readonly random: Random;
  readonly history: HistoryStore;
  readonly newLeaseId: () => LeaseId;
  readonly runnerPath: string;
  readonly mdnsWorkerUrl: URL;
  readonly workspaceWorkerUrl: URL;
  /**
   * The options given to `up`. A daemon that is not `detached` is restarted by whatever started it.
   */
  readonly startedWith: { readonly flags: readonly string[]; readonly detached: boolean };
}

/** All services of this node, in the order in which they are made. */
export interface NodeServices extends NodeSetup, Omit<ThisNode, 'audit'> {
  readonly daemon: { readonly isGoingDown: boolean };
  readonly prepare: OriginServiceOptions['prepare'];
  /** Has this node's facts and load. */
  loadReporter: OwnLoad;
  drain: DrainControl;
  upgrades: UpgradeControl;
  /** Has this node's id and its mesh, which change when it joins or leaves one. */
  joinAndLeave: JoinAndLeave;
  runnerHost: RunnerHost;
  jobLinks: JobLinks;
  syncThread: SyncThread<CompatFiles>;
  files: SyncThread<CompatFiles>['files'];
  views: PathViews;
  projects: LocalProjects;
  environments: EnvironmentFilter;
  /** Remembers where commands have passed, and where they have failed wrongly. */
  track: TrackStore;
  /** Remembers the commands that proved to need this machine, so that they stay here. */
  marks: CommandMarks;
  ports: PortService;
  /** The pure scheduler, and the service that carries out what it decides. */
  origin: Origin;
  originJobs: OriginService;
  explain: ExplainService;
  /** The pure rules of slots and attempts, and the service that carries out what they decide. */
  executor: Executor;
  attempts: AttemptJournal;
  executorJobs: ExecutorService;
  jobs: MeshJobs;
  toolSearch: ToolSearch;
  /**
   * Why an origin may no longer reach into its jobs that run here, by ports or input; null if it
   * may.
   */
  accessRefusal: (origin: NodeId) => string | null;
}

/**
 * Builds and connects the services of a node. They need each other, so each gets the same object,
 * and its options type names what it uses. A constructor, or a copy of that object, sees only the
 * services built earlier. A stored reference later sees all.
 */
export function buildServices(setup: NodeSetup, daemon: NodeServices['daemon']): NodeServices {
  const { home, log, user, launcher, random, history } = setup;
  const shared = sharedByAll(setup, (): NodeServices => services);
  const services = { ...setup, ...shared, daemon } as NodeServices;

  services.loadReporter = new OwnLoad(services);
  services.drain = new DrainControl(services);
  services.upgrades = new UpgradeControl(services);
  services.joinAndLeave = newJoinAndLeave(services);
  services.runnerHost = new RunnerHost({
    ...services,
    onLost: (message) => services.executorJobs.runnerLost(message),
  });
  services.jobLinks = new JobLinks(services, (from, message) =>
    receiveJobMessage(services, from, message),
  );

  services.syncThread = newSyncThread(setup);
  services.files = services.syncThread.files;
  const madeList = join(home.workspaces, 'folders-made');
  services.views = new PathViews({ user, madeList, elsewhere: launcher.elsewhere, log });
  services.projects = new LocalProjects(services);

  const { service: projects, secrets } = services.projects;
  services.environments = new EnvironmentFilter({ ...services, projects, secrets });
  services.track = new TrackStore({ ...services, projects });
  services.marks = new CommandMarks({ ...services, projects });

  services.accessRefusal = (origin) => steeringRefusal(services, origin, origin);
  services.ports = newPortService(services);

  const basis = { rules: TOOL_RULES, random, historyOf: history.of };
  services.origin = newOrigin(services, basis);
  services.originJobs = new OriginService({
    ...services,
    store: openJobStore(setup),
    busyShareOf: (job) => services.executorJobs.memory.busyShareOf(job),
  });
  services.explain = new ExplainService(services.origin, basis, services.originJobs.send);

  services.executor = newExecutor(services);
  services.attempts = openAttemptJournal(setup);
  services.executorJobs = newExecutorService(services);

  services.jobs = new MeshJobs(services);
  services.toolSearch = new ToolSearch(services, TOOL_RULES);
  return services;
}

/** @param built returns the services, which do not exist yet when this is called */
function sharedByAll(
  { config, log }: NodeSetup,
  built: () => NodeServices,
): Omit<ThisNode, keyof NodeSetup> & Pick<NodeServices, 'prepare'> {
  const self = (): NodeId => built().joinAndLeave.id;
  const mesh = (): Mesh => built().joinAndLeave.mesh;
  const facts = (): Facts => built().loadReporter.facts();
  const factsOfNode = (id: NodeId): Facts | null =>
    id === self() ? facts() : (mesh().member(id)?.facts ?? null);

  return {
    timings: timingsOfConfig(config),
    loop: new MachineLoop((error) =>
      log.error('a step failed', { error: messageOf(error), stack: stackOf(error) }),
    ),
    self,
    mesh,
    link: (id) => mesh().links.get(id),
    runner: () => built().runnerHost.runner,
    facts,
    factsOfNode,
    nameIfKnown: (id) => mesh().member(id)?.facts?.name ?? '',
    hasThisPlatform: (id) => sharePlatform(facts(), factsOfNode(id)),
    prepare: async (job, spec, environment) => {
      const prepared = await prepareJob(job, spec, preparationContext(built()), environment);
      await built().toolSearch.askNodesThatLackTools(prepared.placement, spec.batch);
      return prepared;
    },
  };
}

function newJoinAndLeave(services: NodeServices): JoinAndLeave {
  return new JoinAndLeave({
    ...services,
    startMesh: meshStarter(services),
    settleDataLeftBehind: (purge, givesUpOnlyCopies) =>
      settleDataLeftBehind(services, purge, givesUpOnlyCopies),
  });
}

function newSyncThread(setup: NodeSetup): SyncThread<CompatFiles> {
  const { home, login, user, config, log } = setup;
  return new SyncThread({
    folder: home.workspaces,
    home: login.home,
    env: login.env,
    user,
    quotaBytes: config.workspaces.quota_bytes,
    workerUrl: setup.workspaceWorkerUrl,
    log,
  });
}

function newPortService(services: NodeServices): PortService {
  return new PortService({
    ...services,
    running: () => services.executorJobs.processTrees,
    knownJob: (job) => knownJobOf(services, job),
    shownCommand,
    ancestorsOf: (job) => {
      const parent = services.originJobs.parentOf(job);
      return parent === null ? [] : [parent, ...services.executor.ancestorsOf(parent)];
    },
  });
}

function openJobStore({ home, config, log }: NodeSetup): JobStore {
  return JobStore.open(home.originJournal, {
    log,
    keepMax: config.jobs.keep_max,
    keepDays: config.jobs.keep_days,
    wallMs: () => Date.now(),
    upgradeRecord: recordWithKinds,
  });
}

/** The origin's record knows more of a job, but jobs of other origins have none here. */
function knownJobOf({ originJobs, attempts }: NodeServices, job: JobId): KnownJob | null {
  const ofOrigin = originJobs.isOpen(job) ? originJobs.record(job) : null;
  if (ofOrigin?.cwd != null) {
    const { command, cwd, slotless, batch } = ofOrigin;
    return { command, cwd, isSlotless: slotless === true, isInBatch: batch !== undefined };
  }

  const attempt = attempts.records.running.find((one) => one.job === job);
  if (attempt === undefined) return null;
  const { command, cwd, grant } = attempt;
  return { command, cwd, isSlotless: grant.slotless === true, isInBatch: false };
}

function preparationContext(services: NodeServices): PreparationContext {
  const { environments, link, ports, projects } = services;
  const servers: ServerAccess = {
    sentToAnyNode: (submitted) => environments.sentToAnyNode(submitted),
    mayMention: (root, text) => environments.mayMention(root, text),
    serversAmong: (named, job) => ports.servers.among(named, job),
    // A linked node without a link for tunnels runs a release that can't lead ports back here.
    isOlder: (node) => link(node) !== null && ports.tunnels.linkTo(node) === null,
  };
  return {
    ...services,
    projects: projects.service,
    servers,
    ownLoad: () => services.loadReporter.load(),
  };
}

function newOrigin(services: NodeServices, basis: PlacementBasis): Origin {
  const { timings, self, mesh, link, loadReporter } = services;
  return new Origin({
    ...basis,
    ancestorsOf: (job) => services.executor.ancestorsOf(job),
    timings,
    nodes: () => nodeViews(mesh(), self(), loadReporter.facts(), loadReporter.load(), nowMs()),
    unseen: () => unseenMembers(mesh(), self()),
    settledAtMs: () => mesh().settledAtMs,
    isMember: (node) => node === self() || mesh().trust.members.has(node),
    heardAtMs: (node) => link(node)?.heardAtMs() ?? null,
    rerunObstacle: (job) => services.originJobs.rerunObstacle(job),
    endsWithClient: (job) => services.originJobs.endsWithClient(job),
    longWaitMs: (job) => services.originJobs.longWaitMs(job),
    returningJobs: () => services.originJobs.returningJobs,
  });
}

function newExecutor(services: NodeServices): Executor {
  const { config, timings, runner, loadReporter } = services;
  return new Executor({
    ...services,
    // `slots_changed` brings the number once the machine has been probed.
    slots: 0,
    load: () => loadReporter.load(),
    instance: () => runner()?.instance ?? 'none',
    reconnectMs: timings.reconnectMs,
    share: { onBattery: config.share.on_battery, yieldToOwner: config.share.yield_to_owner },
    memoryOf: (attempt) => services.executorJobs.memory.currentBytes(attempt),
  });
}

function openAttemptJournal({ home, config: { jobs }, log }: NodeSetup): AttemptJournal {
  const bounds = {
    ageMsMax: jobs.keep_days * DAY_MS,
    bytesMax: jobs.keep_max_bytes,
    attemptsMax: jobs.keep_max,
    logBytesMax: jobs.output_max_bytes,
  };
  return AttemptJournal.open(home.executorJournal, bounds, log);
}

function newExecutorService(services: NodeServices): ExecutorService {
  return new ExecutorService({
    ...services,
    check: (from, reserve) => checkJob(services, from, reserve, services.jobLinks.origin(from)),
    workspaces: services.projects.sessions,
  });
}

function receiveJobMessage(
  { executorJobs, explain, originJobs }: NodeServices,
  from: NodeId,
  message: JobMessage,
): void {
  if (isForExecutor(message)) executorJobs.receive(from, message);
  else if (!explain.receive(from, message)) originJobs.receive(from, message);
}

/**
 * Returns a function that starts this node's `Mesh`, and ends the jobs that run here for
 * non-members.
 */
function meshStarter(services: NodeServices): (seed: MeshSeed) => Promise<Mesh> {
  let previousOwnId: NodeId | null = null;
  return async (seed) => {
    const { self, loadReporter, originJobs } = services;
    const mesh = await Mesh.start(
      meshOptions(services, seed),
      loadReporter.facts(),
      loadReporter.load(),
    );

    // Jobs may be left from an earlier mesh, or from a node that was revoked while this daemon did
    // not run.
    cutOffNonMembers(services, mesh);
    if (previousOwnId !== null && previousOwnId !== self()) originJobs.linkDown(previousOwnId);
    previousOwnId = self();
    return mesh;
  };
}

function meshOptions(services: NodeServices, seed: MeshSeed): MeshOptions {
  const { config, log, views, originJobs, executorJobs, jobs, projects, ports } = services;
  return {
    ...services,
    ...seed,
    productVersion: VERSION,
    ownPaths: () => views.problem === null,
    homes: homesOf(services.login.env),
    listen: { host: config.listen.host, port: seed.port ?? config.listen.port },
    peers: config.peers,
    discovery: config.mdns ? new Discovery({ workerUrl: services.mdnsWorkerUrl, log }) : null,
    onJob: (from, message, protocol) =>
      receiveJobMessage(services, from, jobMessageWithKinds(message, protocol)),
    onQuery: (from, message, protocol) =>
      jobs.receive(from, queryMessageWithKinds(message, protocol)),
    onWorkspace: (from, message, protocol) =>
      projects.receive(from, treeMessageWithKinds(message, protocol)),
    onPort: (from, message) => ports.receive(from, message),
    isRefusalOfMessage,
    onPeerUp: (peer) => {
      for (const service of [originJobs, jobs.questions, projects, ports.tunnels])
        service.linkUp(peer);
    },
    onPeerDown: (peer, heardAtMs) => {
      for (const service of [originJobs, executorJobs, projects, jobs])
        service.linkDown(peer, heardAtMs);
    },
    onChanged: () => originJobs.nodesChanged(),
    onRevoked: () => cutOffNonMembers(services, services.mesh()),
  };
}

function cutOffNonMembers({ executorJobs, ports }: NodeServices, mesh: Mesh): void {
  const { members } = mesh.trust;
  executorJobs.cancelNonMembers((node) => members.has(node));
  ports.tunnels.resetAll((node) => members.has(node));
}
