import { dirname, join } from 'node:path';
import {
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
import { MADE_LIST } from '../processes/rules/made-path.ts';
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
  type AttemptJournal,
  BackPortsFile,
  checkJob,
  EnvironmentFilter,
  ExecutorService,
  findContainers,
  type HistoryStore,
  isForExecutor,
  JobLinks,
  MeshJobs,
  OriginService,
  type OriginServiceOptions,
  type PeerQuestions,
  type PreparationContext,
  prepareJob,
  RunnerHost,
  shownCommand,
  steeringRefusal,
  ToolSearch,
  TrackStore,
  TriesByHand,
} from '../jobs/index.ts';
import { DrainControl } from './drain-control.ts';
import { UpgradeControl } from './upgrade-control.ts';
import { settleDataLeftBehind } from './data-left-behind.ts';
import { LocalProjects } from './local-projects.ts';
import { openAttemptJournal, openJobStore } from './job-journals.ts';
import { AgeLimits } from '../platform/storage/age-limits.ts';
import { nodeViews, unseenMembers } from './node-views.ts';
import type { ServerAccess } from '../commands/index.ts';
import { upkeepOf } from './upkeep.ts';
import { OwnLoad } from './own-load.ts';
import { timingsOfConfig } from '../settings/config-schema.ts';
import { MachineLoop, nowMs } from '../platform/machine-loop.ts';
import { type KnownJob, PortService } from '../ports/index.ts';
import type { LocalDirectories } from '../platform/machine/directory-proofs.ts';
import type { MachineLists } from '../commands/rules/classes/class-lists.ts';
import { installCounting } from '../split/counting.ts';
import { SyncThread } from '../sync/index.ts';

const TOOL_RULES: ToolRules = {
  compatible,
  pinSatisfied,
  isCatalogued: (tool) => KNOWN_TOOLS.has(tool),
};

type Opened = 'home' | 'config' | 'log' | 'name' | 'login' | 'user' | 'probe' | 'launcher';

/** What the daemon has opened and found out before it joins the services of its node. */
export interface NodeSetup extends Pick<ThisNode, Opened> {
  readonly audit: ChainedLog;
  readonly machineLists: MachineLists;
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
  readonly awaitingRestart: () => string[];
}

/** What exists before the first service, and is given to all of them. */
type Shared = NodeSetup & Omit<ThisNode, keyof NodeSetup>;

/** The services of this node, in the order in which they are made. */
export interface NodeServices extends Shared {
  /** Has this node's id and its mesh, which change when it joins or leaves one. */
  readonly joinAndLeave: JoinAndLeave;
  readonly runnerHost: RunnerHost;
  /** The pure scheduler, whose decisions `originJobs` carries out. */
  readonly origin: Origin;
  /** The pure rules of slots and attempts, whose decisions `executorJobs` carries out. */
  readonly executor: Executor;
  readonly loadReporter: OwnLoad;
  readonly drain: DrainControl;
  readonly upgrades: UpgradeControl;
  readonly syncThread: SyncThread;
  readonly files: SyncThread['files'];
  readonly views: PathViews;
  readonly projects: LocalProjects;
  readonly environments: EnvironmentFilter;
  readonly track: TrackStore;
  /** Learns from the user's own run here of a command that has failed elsewhere. */
  readonly triesByHand: TriesByHand;
  readonly ports: PortService;
  readonly prepare: OriginServiceOptions['prepare'];
  readonly originJobs: OriginService;
  readonly explain: ExplainService;
  readonly attempts: AttemptJournal;
  readonly executorJobs: ExecutorService;
  readonly jobs: MeshJobs;
  readonly toolSearch: ToolSearch;
}

/** Returns all services. Only for callbacks, which run after `buildServices` has returned. */
type Later = () => NodeServices;

/**
 * Builds and connects the services of a node. Each is given the earlier services that it uses, so
 * a wrong order does not compile. A service that is made later, it reaches only by a callback.
 */
export function buildServices(
  setup: NodeSetup,
  daemon: { readonly isGoingDown: boolean },
): NodeServices {
  const { home, log, user, launcher, random, history } = setup;
  const later: Later = () => services;
  const node: Shared = { ...setup, ...sharedByAll(setup, later) };

  const joinAndLeave = newJoinAndLeave(node, later);
  const runnerHost = new RunnerHost({
    ...node,
    isUpgrading: () => later().upgrades.isBusy,
    onLost: (message) => later().executorJobs.runnerLost(message),
  });
  const jobLinks = new JobLinks(node, (from, message) => receiveJobMessage(later(), from, message));

  const basis = { rules: TOOL_RULES, random, historyOf: history.of };
  const origin = newOrigin(node, basis, later);
  const executor = newExecutor(node, later);

  const isDrained = (): boolean => later().drain.isDrained;
  const loadReporter = new OwnLoad({ ...node, origin, executor, isDrained });
  const ask: PeerQuestions['ask'] = (...question) => later().jobs.questions.ask(...question);
  const drain = new DrainControl({ ...node, origin, loadReporter, ask });
  const upgrades = new UpgradeControl({ ...node, ask, runnerHost });

  const syncThread = newSyncThread(setup, later);
  const { files } = syncThread;
  const madeList = join(home.workspaces, MADE_LIST);
  const views = new PathViews({ user, madeList, elsewhere: launcher.elsewhere, log });
  const ageLimits = new AgeLimits(home.boot, log);
  const projects = new LocalProjects({
    ...node,
    ageLimits,
    files,
    views,
    executor,
    originJobs: () => later().originJobs,
    executorJobs: () => later().executorJobs,
  });

  const { service, secrets } = projects;
  const environments = new EnvironmentFilter({ ...node, projects: service, secrets });
  const track = new TrackStore({ ...node, projects: service });
  const triesByHand = new TriesByHand({ ...node, projects: service, track });

  const accessRefusal = (from: NodeId): string | null => steeringRefusal(node, from, from);
  const ports = newPortService(node, accessRefusal, later);

  const prepare: NodeServices['prepare'] = async (job, spec, environment) => {
    for (const folder of new Set([spec.cwd, spec.sync?.root ?? spec.cwd]))
      await secrets.locate(folder);
    const prepared = await prepareJob(job, spec, preparationContext(later()), environment);
    await later().toolSearch.askNodesThatLackTools(prepared.placement, spec.batch);
    return prepared;
  };
  const store = openJobStore({ ...setup, ageLimits });
  const originJobs = new OriginService({
    ...node,
    origin,
    jobLinks,
    projects,
    environments,
    track,
    triesByHand,
    ports,
    prepare,
    store,
    backPorts: new BackPortsFile({ ...node, store }),
    askForContainers: (...question) => later().jobs.askForContainers(...question),
    askForUpkeep: (id) => later().jobs.askForUpkeep(id),
    readLog: (...asked) => later().jobs.readLog(...asked),
    busyShareOf: (job) => later().executorJobs.memory.busyShareOf(job),
  });
  const explain = new ExplainService(origin, basis, originJobs.send);

  const attempts = openAttemptJournal({ ...setup, ageLimits });
  const checking = { ...node, daemon, drain };
  const cliPath = join(dirname(node.runnerPath), 'cli.js');
  const executorJobs = new ExecutorService({
    ...node,
    executor,
    runnerHost,
    attempts,
    jobLinks,
    originJobs,
    projects,
    ports,
    accessRefusal,
    installCounting: (file) => installCounting(node.home, cliPath, file),
    check: (from, reserve) => checkJob(checking, from, reserve),
    workspaces: projects.sessions,
  });

  const answering = { originJobs, executorJobs, projects, loadReporter, drain, upgrades };
  const onContainersAsked = (): void => ports.executor.published.outdate();
  const jobs = new MeshJobs({
    ...node,
    ...answering,
    files,
    runnerHost,
    attempts,
    onContainersAsked,
    upkeep: () => upkeepOf(later()),
  });
  const toolSearch = new ToolSearch({ ...node, origin, jobs }, TOOL_RULES);

  const services: NodeServices = {
    ...node,
    ...answering,
    joinAndLeave,
    runnerHost,
    origin,
    executor,
    syncThread,
    files,
    views,
    environments,
    track,
    triesByHand,
    ports,
    prepare,
    explain,
    attempts,
    jobs,
    toolSearch,
  };
  return services;
}

function sharedByAll({ config, log }: NodeSetup, later: Later): Omit<ThisNode, keyof NodeSetup> {
  const self = (): NodeId => later().joinAndLeave.id;
  const mesh = (): Mesh => later().joinAndLeave.mesh;
  const facts = (): Facts => later().loadReporter.facts();
  const factsOfNode = (id: NodeId): Facts | null =>
    id === self() ? facts() : (mesh().member(id)?.facts ?? null);

  return {
    timings: timingsOfConfig(config),
    loop: new MachineLoop((error) =>
      log.error('a step failed', { error: messageOf(error), stack: stackOf(error) }),
    ),
    self,
    mesh,
    link: (id) => mesh().jobLink(id),
    runner: () => later().runnerHost.runner,
    facts,
    factsOfNode,
    nameIfKnown: (id) => mesh().member(id)?.facts?.name ?? '',
    hasThisPlatform: (id) => sharePlatform(facts(), factsOfNode(id)),
  };
}

function newJoinAndLeave(node: Shared, later: Later): JoinAndLeave {
  return new JoinAndLeave({
    ...node,
    startMesh: meshStarter(later),
    settleDataLeftBehind: (purge, givesUpOnlyCopies) =>
      settleDataLeftBehind(later(), purge, givesUpOnlyCopies),
  });
}

function newSyncThread(setup: NodeSetup, later: Later): SyncThread {
  const { home, login, user, config, log } = setup;
  return new SyncThread({
    folder: home.workspaces,
    home: login.home,
    env: login.env,
    user,
    quotaBytes: config.workspaces.quota_bytes,
    workerUrl: setup.workspaceWorkerUrl,
    wantsRest: () => later().projects.firstCopies.shouldRest(),
    log,
  });
}

/** @param accessRefusal why an origin may no longer reach into its jobs here; null if it may */
function newPortService(
  node: Shared,
  accessRefusal: (origin: NodeId) => string | null,
  later: Later,
): PortService {
  return new PortService({
    ...node,
    accessRefusal,
    running: () => later().executorJobs.processTrees,
    findContainers: (...question) => findContainers(later(), ...question),
    knownJob: (job) => knownJobOf(later(), job),
    shownCommand,
    ancestorsOf: (job) => {
      const parent = later().originJobs.parentOf(job);
      return parent === null ? [] : [parent, ...later().executor.ancestorsOf(parent)];
    },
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
  const { environments, ports, projects } = services;
  const servers: ServerAccess = {
    sentToAnyNode: (submitted) => environments.sentToAnyNode(submitted),
    mayMention: (root, text) => environments.mayMention(root, text),
    serversAmong: (named, job) => ports.servers.among(named, job),
  };
  return {
    ...services,
    projects: projects.service,
    servers,
    ownLoad: () => services.loadReporter.load(),
  };
}

function newOrigin(node: Shared, basis: PlacementBasis, later: Later): Origin {
  const { timings, self, mesh, facts } = node;
  return new Origin({
    ...basis,
    ancestorsOf: (job) => later().executor.ancestorsOf(job),
    timings,
    nodes: () => nodeViews(mesh(), self(), facts(), later().loadReporter.load(), nowMs()),
    unseen: () => unseenMembers(mesh(), self()),
    settledAtMs: () => mesh().settledAtMs,
    isMember: (id) => id === self() || mesh().trust.members.has(id),
    heardAtMs: (id) => mesh().links.get(id)?.heardAtMs() ?? null,
    canRerun: (job) => later().originJobs.canRerun(job),
    endsWithClient: (job) => later().originJobs.endsWithClient(job),
    isGoingDownForGood: () => later().originJobs.isGoingDownForGood,
    longWaitMs: (job) => later().originJobs.longWaitMs(job),
    mayRunHereIfSilent: (...asked) => later().originJobs.mayRunHereIfSilent(...asked),
    ownNetwork: () => mesh().ownNetwork,
    returningJobs: () => later().originJobs.returningJobs,
  });
}

function newExecutor(node: Shared, later: Later): Executor {
  const { config, timings } = node;
  return new Executor({
    ...node,
    // `slots_changed` brings the number once the machine has been probed.
    slots: 0,
    load: () => later().loadReporter.load(),
    instance: () => later().runnerHost.instance,
    reconnectMs: timings.reconnectMs,
    share: { onBattery: config.share.on_battery, yieldToOwner: config.share.yield_to_owner },
    memoryOf: (attempt) => later().executorJobs.memory.currentBytes(attempt),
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
function meshStarter(later: Later): (seed: MeshSeed) => Promise<Mesh> {
  let previousOwnId: NodeId | null = null;
  return async (seed) => {
    const services = later();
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
    onJob: (from, message) => receiveJobMessage(services, from, message),
    onQuery: (from, message) => jobs.receive(from, message),
    onWorkspace: (from, message) => projects.receive(from, message),
    onPort: (from, message) => ports.receive(from, message),
    onPeerUp: (peer) => {
      for (const service of [originJobs, jobs.questions, projects, ports.tunnels])
        service.linkUp(peer);
    },
    onPeerDown: (peer, heardAtMs) => {
      for (const service of [originJobs, executorJobs, projects, jobs])
        service.linkDown(peer, heardAtMs);
    },
    onOtherPeerDown: (peer) => jobs.linkDown(peer),
    onChanged: () => originJobs.nodesChanged(),
    onRevoked: () => cutOffNonMembers(services, services.mesh()),
  };
}

function cutOffNonMembers({ executorJobs, ports }: NodeServices, mesh: Mesh): void {
  const { members } = mesh.trust;
  executorJobs.cancelNonMembers((node) => members.has(node));
  ports.tunnels.resetAll((node) => members.has(node));
}
