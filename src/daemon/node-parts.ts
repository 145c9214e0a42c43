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
import { sharePlatform } from '../protocol/facts.ts';
import type { JobMessage } from '../protocol/jobs.ts';
import { type ExplainBasis, ExplainService } from './control/explain.ts';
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

/** What the daemon has opened and found out before it joins the parts of its node. */
export interface NodeSetup extends Pick<ThisNode, Opened> {
  readonly audit: ChainedLog;
  readonly lists: ClassLists;
  readonly directories: LocalDirectories;
  readonly identity: LoadedIdentity;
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

/** All parts of this node, in the order in which they are made. */
export interface NodeParts extends NodeSetup, Omit<ThisNode, 'audit'> {
  readonly daemon: { readonly isGoingDown: boolean };
  readonly prepare: OriginServiceOptions['prepare'];
  /**
   * `state` has this node's facts and load, `control` its id and its mesh, which it joins and
   * leaves.
   */
  state: OwnLoad;
  drain: DrainControl;
  upgrades: UpgradeControl;
  control: JoinAndLeave;
  runnerHost: RunnerHost;
  jobLinks: JobLinks;
  thread: SyncThread<CompatFiles>;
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
 * Builds and connects the parts of a node. Each part gets the same `parts` object; its options type
 * names what it uses. A constructor, or a copy of `parts`, sees only the parts built earlier. A
 * stored reference later sees all.
 */
export function buildParts(setup: NodeSetup, daemon: NodeParts['daemon']): NodeParts {
  const { home, config, log, login, user, launcher, random, history } = setup;
  const node: Omit<ThisNode, keyof NodeSetup> & Pick<NodeParts, 'prepare'> = {
    timings: timingsOfConfig(config),
    loop: new MachineLoop((error) =>
      log.error('a step failed', { error: messageOf(error), stack: stackOf(error) }),
    ),
    self: () => parts.control.id,
    mesh: () => parts.control.mesh,
    link: (id) => node.mesh().links.get(id),
    runner: () => parts.runnerHost.runner,
    facts: () => parts.state.facts(),
    factsOf: (id) => (id === node.self() ? node.facts() : (node.mesh().member(id)?.facts ?? null)),
    nameIfKnown: (id) => node.mesh().member(id)?.facts?.name ?? '',
    hasThisPlatform: (id) => sharePlatform(node.facts(), node.factsOf(id)),
    prepare: async (job, spec, environment) => {
      const prepared = await prepareJob(job, spec, preparationContext(parts), environment);
      await parts.toolSearch.askNodesThatLackTools(prepared.placement, spec.batch);
      return prepared;
    },
  };
  const parts = { ...setup, ...node, daemon } as NodeParts;
  parts.state = new OwnLoad(parts);
  parts.drain = new DrainControl(parts);
  parts.upgrades = new UpgradeControl(parts);
  const settle = (purge: boolean, givesUp: boolean) => settleDataLeftBehind(parts, purge, givesUp);
  parts.control = new JoinAndLeave({
    ...parts,
    startMesh: meshStarter(parts),
    settleDataLeftBehind: settle,
  });
  parts.runnerHost = new RunnerHost({
    ...parts,
    onLost: (message) => parts.executorJobs.runnerLost(message),
  });
  parts.jobLinks = new JobLinks(parts, (from, message) => receiveJobMessage(parts, from, message));
  parts.thread = new SyncThread({
    folder: home.workspaces,
    home: login.home,
    env: login.env,
    user,
    quotaBytes: config.workspaces.quota_bytes,
    workerUrl: setup.workspaceWorkerUrl,
    log,
  });
  parts.files = parts.thread.files;
  const madeList = join(home.workspaces, 'folders-made');
  parts.views = new PathViews({ user, madeList, elsewhere: launcher.elsewhere, log });
  parts.projects = new LocalProjects(parts);
  const { service: projects, secrets } = parts.projects;
  parts.environments = new EnvironmentFilter({ ...parts, projects, secrets });
  parts.track = new TrackStore({ ...parts, projects });
  parts.marks = new CommandMarks({ ...parts, projects });
  parts.accessRefusal = (origin) => steeringRefusal(parts, origin, origin);
  parts.ports = new PortService({
    ...parts,
    running: () => parts.executorJobs.processTrees,
    knownJob: (job) => knownJobOf(parts, job),
    shownCommand,
    ancestorsOf: (job) => {
      const parent = parts.originJobs.parentOf(job);
      return parent === null ? [] : [parent, ...parts.executor.ancestorsOf(parent)];
    },
  });
  const basis = { rules: TOOL_RULES, random, historyOf: history.of };
  parts.origin = newOrigin(parts, basis);
  const kept = {
    log,
    keepMax: config.jobs.keep_max,
    keepDays: config.jobs.keep_days,
    wallMs: () => Date.now(),
    upgradeRecord: recordWithKinds,
  };
  parts.originJobs = new OriginService({
    ...parts,
    store: JobStore.open(home.originJournal, kept),
  });
  parts.explain = new ExplainService(parts.origin, basis, parts.originJobs.send);
  parts.executor = newExecutor(parts);
  parts.executorJobs = newExecutorService(parts);
  parts.jobs = new MeshJobs(parts);
  parts.toolSearch = new ToolSearch(parts, TOOL_RULES);
  return parts;
}

/** The origin's record knows more of a job, but jobs of other origins have none here. */
function knownJobOf({ originJobs, attempts }: NodeParts, job: JobId): KnownJob | null {
  const own = originJobs.isOpen(job) ? originJobs.record(job) : null;
  if (own?.cwd != null) {
    const { command, cwd, slotless, batch } = own;
    return { command, cwd, isSlotless: slotless === true, isInBatch: batch !== undefined };
  }

  const attempt = attempts.records.running.find((one) => one.job === job);
  if (attempt === undefined) return null;
  const { command, cwd, grant } = attempt;
  return { command, cwd, isSlotless: grant.slotless === true, isInBatch: false };
}

function preparationContext(parts: NodeParts): PreparationContext {
  const { environments, link, ports, projects } = parts;
  const servers: ServerAccess = {
    sent: (submitted) => environments.sent(submitted),
    mayMention: (root, text) => environments.mayMention(root, text),
    serversAmong: (named, job) => ports.servers.among(named, job),
    // A linked node without a link for tunnels runs a release that can't lead ports back here.
    isOlder: (node) => link(node) !== null && ports.tunnels.linkTo(node) === null,
  };
  return { ...parts, projects: projects.service, servers, ownLoad: () => parts.state.load() };
}

function newOrigin(parts: NodeParts, basis: ExplainBasis): Origin {
  const { timings, self, mesh, link, state } = parts;
  return new Origin({
    ...basis,
    ancestorsOf: (job) => parts.executor.ancestorsOf(job),
    timings,
    nodes: () => nodeViews(mesh(), self(), state.facts(), state.load(), nowMs()),
    unseen: () => unseenMembers(mesh(), self()),
    settledAtMs: () => mesh().settledAtMs,
    isMember: (node) => node === self() || mesh().trust.members.has(node),
    heardAtMs: (node) => link(node)?.heardAtMs() ?? null,
    rerunObstacle: (job) => parts.originJobs.rerunObstacle(job),
    endsWithClient: (job) => parts.originJobs.endsWithClient(job),
    longWaitMs: (job) => parts.originJobs.longWaitMs(job),
    returningJobs: () => parts.originJobs.returningJobs,
  });
}

function newExecutor(parts: NodeParts): Executor {
  const { config, timings, runner, state } = parts;
  return new Executor({
    ...parts,
    slots: 0,
    load: () => state.load(),
    instance: () => runner()?.instance ?? 'none',
    reconnectMs: timings.reconnectMs,
    share: { onBattery: config.share.on_battery, yieldToOwner: config.share.yield_to_owner },
    memoryOf: (attempt) => parts.executorJobs.memory.currentBytes(attempt),
  });
}

function newExecutorService(parts: NodeParts): ExecutorService {
  const { jobs } = parts.config;
  const bounds = {
    ageMsMax: jobs.keep_days * DAY_MS,
    bytesMax: jobs.keep_max_bytes,
    attemptsMax: jobs.keep_max,
    logBytesMax: jobs.output_max_bytes,
  };
  parts.attempts = AttemptJournal.open(parts.home.executorJournal, bounds, parts.log);
  return new ExecutorService({
    ...parts,
    check: (from, reserve) => checkJob(parts, from, reserve, parts.jobLinks.origin(from)),
    workspaces: parts.projects.sessions,
  });
}

function receiveJobMessage(
  { executorJobs, explain, originJobs }: NodeParts,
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
function meshStarter(parts: NodeParts): (seed: MeshSeed) => Promise<Mesh> {
  let selfBefore: NodeId | null = null;
  return async (seed) => {
    const { config, log, self, views, state, originJobs, executorJobs, jobs, projects, ports } =
      parts;
    const endForeign = ({ trust: { members } }: Mesh): void => {
      executorJobs.cancelNonMembers((node) => members.has(node));
      ports.tunnels.resetAll((node) => members.has(node));
    };
    const options: MeshOptions = {
      ...parts,
      ...seed,
      productVersion: VERSION,
      ownPaths: () => views.problem === null,
      listen: { host: config.listen.host, port: seed.port ?? config.listen.port },
      peers: config.peers,
      discovery: config.mdns ? new Discovery({ workerUrl: parts.mdnsWorkerUrl, log }) : null,
      onJob: (from, message, protocol) =>
        receiveJobMessage(parts, from, jobMessageWithKinds(message, protocol)),
      onQuery: (from, message, protocol) =>
        jobs.receive(from, queryMessageWithKinds(message, protocol)),
      onWorkspace: (from, message, protocol) =>
        projects.receive(from, treeMessageWithKinds(message, protocol)),
      onPort: (from, message) => ports.receive(from, message),
      onPeerUp: (peer) => {
        for (const part of [originJobs, jobs.questions, projects, ports.tunnels]) part.linkUp(peer);
      },
      onPeerDown: (peer, heardAtMs) => {
        for (const part of [originJobs, executorJobs, projects, jobs])
          part.linkDown(peer, heardAtMs);
      },
      onChanged: () => originJobs.nodesChanged(),
      onRevoked: () => endForeign(parts.mesh()),
    };
    const mesh = await Mesh.start(options, state.facts(), state.load());
    // Jobs may be left from an earlier mesh, or from a node that was revoked while this daemon did
    // not run.
    endForeign(mesh);
    if (selfBefore !== null && selfBefore !== self()) originJobs.linkDown(selfBefore);
    selfBefore = self();
    return mesh;
  };
}
