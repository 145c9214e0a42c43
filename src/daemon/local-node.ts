import { join } from 'node:path';
import { createDiscovery } from '../mesh/discovery/discovery.ts';
import { groupsLeft } from '../processes/control-groups.ts';
import { PathViews } from '../processes/views/path-views.ts';
import { killTrees } from '../processes/process-tree.ts';
import { KNOWN_TOOLS } from '../platform/machine/version-questions.ts';
import { SyncThread } from '../sync/thread/sync-thread.ts';
import { MeshError, messageOf, stackOf } from '../util/errors.ts';
import { isJobId, type JobId, type NodeId } from '../util/ids.ts';
import { Executor } from '../jobs/rules/executor/executor.ts';
import { compatible, pinSatisfied } from '../commands/rules/tools/compatible-versions.ts';
import { Origin } from '../jobs/rules/scheduling/origin.ts';
import type { ToolRules } from '../commands/rules/placement-request.ts';
import type { Timings } from '../protocol/timings.ts';
import { within } from '../platform/pause.ts';
import { moveToPlainPath } from '../platform/plain-path.ts';
import type { DetectedFacts } from '../platform/machine/machine-interface.ts';
import { haveOnePlatform } from '../protocol/facts.ts';
import { type ClientEnvironment, NESTING_MAX, type JobSpec } from '../protocol/job-spec.ts';
import type { JobMessage } from '../protocol/jobs.ts';
import { daemonRestarting } from '../client/connection.ts';
import { ExplainService } from './control/explain.ts';
import type { ApiHandlers } from './control/server.ts';
import { unknownEnds } from '../jobs/queries/merge-lists.ts';
import { MeshJobs } from '../jobs/queries/mesh-jobs.ts';
import { DrainControl } from './drain-control.ts';
import { AttemptJournal } from '../jobs/executor/attempt-journal.ts';
import { checkJob, type JobCheckContext } from '../jobs/executor/job-check.ts';
import { RunnerHost } from '../jobs/executor/runner-host.ts';
import { ExecutorService } from '../jobs/executor/executor-service.ts';
import { findingsOf } from './doctor/findings.ts';
import { isForExecutor, JobLinks } from '../jobs/job-links.ts';
import { DataLeftBehind } from './data-left-behind.ts';
import type { LocalNodeOptions } from './local-node-options.ts';
import { LocalProjects } from './local-projects.ts';
import { JoinAndLeave, type MeshSeed } from '../mesh/join-and-leave.ts';
import { Mesh } from '../mesh/mesh.ts';
import { nodesWithNames, nodeViews, statusReport, unheardMembers } from './node-views.ts';
import { EnvironmentPassing } from '../jobs/origin/sent-environment.ts';
import { JobStore } from '../jobs/origin/job-store.ts';
import { classOf } from '../jobs/origin/command-class.ts';
import { type PreparedJob, prepareJob } from '../jobs/origin/job-preparation.ts';
import type { ServerAccess } from '../commands/local-servers.ts';
import { newJobId, OriginService } from '../jobs/origin/origin-service.ts';
import { OwnLoad } from './own-load.ts';
import { ProjectRequests } from './project-requests.ts';
import { timingsOfConfig } from '../settings/config-schema.ts';
import { slotCount } from '../settings/load-config.ts';
import { MachineLoop, nowMs } from '../platform/machine-loop.ts';
import { settingsOfEnv } from '../settings/daemon-flags.ts';
import { homeNotice } from '../settings/home-permissions.ts';
import { isUsualHome } from '../settings/home-paths.ts';
import { VERSION } from '../util/version.ts';
import { PortService } from '../ports/port-service.ts';
import type { CompatFiles } from '../compat/thread-interface.ts';

const TOOL_RULES: ToolRules = { compatible, pinSatisfied, isCatalogued: (tool) => KNOWN_TOOLS.has(tool) };
const DAY_MS = 86_400_000;
/** How long a daemon that ends waits for what its jobs changed in workspaces. */
const COLLECT_MS_MAX = 8000;
const TIDY_MS_MAX = 3000;

/** Why a daemon ends. `comesBack`: another one takes over its runner and its jobs. */
export interface Ending {
  readonly why: string;
  readonly comesBack: boolean;
}

/** All parts of this node, joined: its mesh, its jobs as origin and as executor, its runner, its answers to clients. */
export class LocalNode {
  readonly #options: LocalNodeOptions;
  readonly #loop: MachineLoop;
  readonly #state: OwnLoad;
  readonly #runner: RunnerHost;
  readonly #origin: Origin;
  readonly #executor: Executor;
  readonly #origins: OriginService;
  readonly #executors: ExecutorService;
  readonly #explain: ExplainService;
  readonly #jobs: MeshJobs;
  readonly #dataLeftBehind: DataLeftBehind;
  readonly #drain: DrainControl;
  readonly #jobLinks = new JobLinks({
    self: () => this.id,
    link: (node) => this.#mesh.links.get(node),
    receive: (from, message) => this.#receive(from, message),
  });
  readonly #control: JoinAndLeave;
  readonly #thread: SyncThread<CompatFiles>;
  readonly #views: PathViews;
  readonly #projects: LocalProjects;
  readonly #environments: EnvironmentPassing;
  readonly #ports: PortService;
  readonly #down: Promise<Ending>;
  #settleDown: (ending: Ending) => void = () => undefined;
  #goingDown = false;
  /** The id of this node in its last mesh. It gets a new one when it leaves a mesh. */
  #selfBefore: NodeId | null = null;
  #restarting = false;

  constructor(options: LocalNodeOptions) {
    const { config, log, random } = options;
    this.#options = options;
    this.#loop = new MachineLoop((error) =>
      log.error('a step failed', { error: messageOf(error), stack: stackOf(error) }),
    );
    this.#down = new Promise((resolve) => {
      this.#settleDown = resolve;
    });
    this.#state = new OwnLoad({
      ...options,
      machines: () => ({ origin: this.#origin, executor: this.#executor }),
      mesh: () => this.#mesh,
      isDrained: () => this.#drain.isDrained,
    });
    this.#control = new JoinAndLeave({
      ...options,
      user: options.login.user,
      startMesh: (seed) => this.#startMesh(seed),
      settleDataLeftBehind: (purge) => this.#dataLeftBehind.settle(purge),
    });
    const timings = timingsOfConfig(config);
    this.#runner = new RunnerHost({
      runnerPath: options.runnerPath,
      home: options.home,
      logBytesMax: config.jobs.output_max_bytes,
      contain: config.exec.contain === 'auto',
      patience: timings,
      log,
      onLost: (message) => this.#executors.runnerLost(message),
    });
    this.#thread = new SyncThread({
      folder: options.home.workspaces,
      home: options.login.home,
      env: options.login.env,
      user: options.user,
      quotaBytes: config.workspaces.quota_bytes,
      workerUrl: options.workspaceWorkerUrl,
      log,
    });
    const madeList = join(options.home.workspaces, 'folders-made');
    this.#views = new PathViews({ user: options.user, madeList, elsewhere: options.launcher.elsewhere, log });
    this.#projects = this.#newProjects();
    this.#environments = this.#newEnvironments();
    this.#ports = this.#newPorts();
    this.#origin = this.#newOrigin(timings);
    this.#origins = this.#newOriginService(timings);
    this.#executor = new Executor({
      slots: 0,
      facts: () => this.#state.facts(),
      load: () => this.#state.load(),
      self: () => this.id,
      instance: () => this.#runner.runner?.instance ?? 'none',
      newLeaseId: options.newLeaseId,
      reconnectMs: timings.reconnectMs,
      share: { onBattery: config.share.on_battery, yieldToOwner: config.share.yield_to_owner },
      memoryOf: (attempt) => this.#executors.memory.now(attempt),
    });
    const basis = { rules: TOOL_RULES, random, historyOf: options.history.of };
    this.#explain = new ExplainService(this.#origin, basis, (to, message) => this.#origins.send(to, message));
    this.#executors = this.#newExecutorService();
    this.#jobs = this.#newMeshJobs();
    this.#dataLeftBehind = this.#newDataLeftBehind();
    this.#drain = this.#newDrainControl();
  }

  get id(): NodeId {
    return this.#control.id;
  }

  get port(): number {
    return this.#mesh.port;
  }

  get whenDown(): Promise<Ending> {
    return this.#down;
  }

  /** @throws MeshError if the port, the roster or the runner can't be used */
  async start(): Promise<void> {
    const { probe, home, login, user, launcher } = this.#options;
    const [detected] = await Promise.all([
      probe.start((facts) => this.#passOnFacts(facts)),
      this.#runner.start(),
      this.#views.probe(),
      this.#thread.removeOwnLocks(),
    ]);
    this.#passOnFacts(detected);
    // A cluster may not see the account's home.
    if (this.#views.trouble !== null && user === null && launcher.elsewhere === null)
      moveToPlainPath(home.trees, login.home);
    await this.#executors.restore();
    await this.#control.start();
    launcher.elsewhere?.onViews(() => this.#mesh.links.closeAll('this node has something new to say in its hello'));
    for (const part of [this.#executors, this.#origins]) part.compact();
    this.#jobs.begin();
    this.#origins.restore();
    this.#state.start();
    this.#projects.start();
  }

  async stopWithJobs(why: string): Promise<void> {
    this.#state.stop();
    this.#options.probe.stop();
    this.#origins.cancelAll();
    this.#projects.stop();
    this.#ports.stop();
    this.#views.close();
    await this.#runner.stop();
    // Origins fetch what their jobs changed here, so the links stay until they have.
    await this.#executors.whenEndsTaken(COLLECT_MS_MAX);
    await this.#control.stop(why);
    this.#loop.stop();
    await Promise.all([this.#executors.close(), this.#origins.release(), this.#thread.stop()]);
    await within(this.#views.tidy(), TIDY_MS_MAX);
  }

  /** Leaves the runner, its commands and the jobs that were submitted here to the next daemon. */
  async release(why: string): Promise<void> {
    this.#state.stop();
    this.#options.probe.stop();
    // Links and clients are lost from here on, which must not end jobs.
    this.#loop.stop();
    this.#projects.stop();
    this.#ports.stop();
    this.#views.close({ jobsGoOn: true });
    await Promise.all([this.#executors.close(), this.#origins.release(), this.#thread.stop()]);
    this.#runner.release();
    await this.#control.stop(why);
  }

  get handlers(): ApiHandlers {
    const [control, { directory }] = [this.#control, this.#jobs];
    const projects = new ProjectRequests({
      files: this.#thread.files,
      projects: this.#projects,
      find: (prefix) => this.#origins.find(prefix),
      noteApplied: (job) => this.#origins.noteApplied(job),
      login: this.#options.login,
      nameOf: (node) => this.#nameOf(node),
    });
    return {
      status: () => {
        const own = { facts: this.#state.facts(), load: this.#state.load(), away: this.#origin.awayNodes(nowMs()) };
        return statusReport(this.#mesh, this.id, own, this.#statusNotices(), nowMs());
      },
      doctor: () => findingsOf(this.#mesh, this.id, this.#state.facts(), this.#options, this.#views, this.#executors),
      settings: () => ({ ...this.#state.settings(), ...this.#options.startedWith }),
      explain: ({ spec }, _signal, environment, parent) =>
        this.#explainPlacement(newJobId(), this.#cwdHere(parent, spec), environment),
      classify: ({ spec }, _signal, environment) => {
        const isOverloaded = this.#origin.candidates().some(({ isSelf, load }) => isSelf && load?.overloaded === true);
        return classOf(spec, this.#options, environment, isOverloaded);
      },
      invite: (params) => control.invite(params),
      join: (params) => control.join(params, this.#jobsOpen),
      leave: ({ force, purge }) => control.leave({ force: force === true, purge: purge === true }),
      promote: async ({ node }) => control.promote(node, nodesWithNames(this.#mesh, this.id, this.#options.name)),
      revoke: async ({ node }) => control.revoke(node, nodesWithNames(this.#mesh, this.id, this.#options.name)),
      drain: (params) => this.#drain.change(params),
      reach: ({ node, peers }) => control.reach(node, peers),
      down: ({ drain }) => this.#goDown(drain),
      submit: ({ spec }, streams, onEvent, parent, environment) => {
        if (this.#restarting) throw daemonRestarting();
        if (this.#goingDown) throw new MeshError('refused', 'this node is going down; nothing was run');
        const { jobs_max: jobsMax } = this.#options.config.queue;
        if (this.#origin.jobsQueued >= jobsMax) {
          throw new MeshError('queue_full', `${jobsMax} jobs wait here already (queue.jobs_max); nothing was run`);
        }
        return this.#origins.submit(this.#cwdHere(parent?.job ?? null, spec), streams, onEvent, parent, environment);
      },
      cancel: (params, signal) => this.#jobs.cancel(params, signal),
      steer: (params, signal) => this.#jobs.steering.steer(params, signal),
      jobs: ({ all }, signal) => directory.jobs(all, signal),
      ports: ({ close }) => this.#ports.origin.report(close, (job) => this.#origins.record(job)?.command ?? ''),
      watch: (params, signal) => this.#jobs.watch(params, signal),
      job: ({ job }, signal) => directory.find(job, signal),
      wait: ({ job, wait_ms: waitMs }, signal) => directory.wait(job, waitMs, signal),
      logs: (params, to, signal) => this.#jobs.logs(params, to, signal),
      attach: ({ job, stdout_offset: stdout, stderr_offset: stderr }, streams, onEvent, environment) =>
        this.#origins.attach(job, streams, { stdout, stderr }, onEvent, environment),
      clientGone: (job) => {
        // A client of a daemon that is restarted comes back to the next one.
        if (!this.#restarting) this.#origins.cancel(job);
      },
      detach: async ({ job }) => ({ detached: await this.#origins.detach(job) }),
      signal: ({ job, signal }) => ({ noted: this.#origins.setStopSignal(job, signal) }),
      resize: ({ job, size }) => ({ resized: this.#origins.resize(job, size) }),
      estimate: async ({ cwd, commands }) => ({ seconds: await this.#options.history.estimates(cwd, commands) }),
      restart: () => this.#goDownForAnother(),
      ...projects.handlers,
      passing_project: (params, clientGone) => this.#projects.passing.note(params, clientGone),
      nesting: {
        depthOf: (job) => this.#depthOf(job),
        isWithin: (name, parent) => this.#origins.isWithin(name, parent),
      },
    };
  }

  /** How many jobs a job is inside of. Commands that prepare a workspace get the maximum, so they can't submit any. */
  #depthOf(job: string): number | null {
    if (this.#projects.preparer.running.has(job)) return NESTING_MAX;
    return isJobId(job) ? (this.#executors.nestingOf(job) ?? this.#origins.nestingOf(job)) : null;
  }

  /** Translates `spec.cwd` to the path here: the job `parent`, which submits `spec`, may see its project elsewhere. */
  #cwdHere(parent: string | null, spec: JobSpec): JobSpec {
    const place = parent !== null && isJobId(parent) ? this.#projects.placeIn(parent) : null;
    return place === null ? spec : { ...spec, cwd: place.toTree(spec.cwd) };
  }

  /** '' if the node is no member, or if nothing is known of it. */
  #nameOf(node: NodeId): string {
    return this.#mesh.member(node)?.facts?.name ?? '';
  }

  get #mesh(): Mesh {
    return this.#control.mesh;
  }

  /** Starts this node's part in a mesh, and ends commands here of nodes that are no members of it. */
  async #startMesh(seed: MeshSeed): Promise<Mesh> {
    const { config, log, random, home, mdnsWorkerUrl, name } = this.#options;
    const mesh = await Mesh.start(
      {
        ...seed,
        home,
        loop: this.#loop,
        log,
        random,
        name,
        productVersion: VERSION,
        ownPaths: () => this.#views.trouble === null,
        listen: { host: config.listen.host, port: seed.port ?? config.listen.port },
        peers: [...config.peers, ...seed.peers],
        discovery: config.mdns ? createDiscovery({ workerUrl: mdnsWorkerUrl, log }) : null,
        onJob: (from, message) => this.#receive(from, message),
        onQuery: (from, message) => this.#jobs.receive(from, message),
        onWorkspace: (from, message) => this.#projects.receive(from, message),
        onPort: (from, message) => this.#ports.receive(from, message),
        onPeerUp: (peer) => {
          for (const part of [this.#origins, this.#jobs, this.#projects, this.#ports.tunnels]) part.linkUp(peer);
        },
        onPeerDown: (peer, heardAtMs) => {
          for (const part of [this.#origins, this.#executors, this.#projects, this.#jobs])
            part.linkDown(peer, heardAtMs);
        },
        onChanged: () => this.#origins.nodesChanged(),
        onRevoked: () => this.#endForeign(this.#mesh),
      },
      this.#state.facts(),
      this.#state.load(),
    );
    // Jobs may be left from an earlier mesh, or from a node that was revoked while this daemon did not run.
    this.#endForeign(mesh);
    if (this.#selfBefore !== null && this.#selfBefore !== this.id) this.#origins.linkDown(this.#selfBefore);
    this.#selfBefore = this.id;
    return mesh;
  }

  #endForeign({ trust: { members } }: Mesh): void {
    this.#executors.endForeign((node) => members.has(node));
    this.#ports.tunnels.cutAll((node) => members.has(node));
  }

  #newOrigin(timings: Timings): Origin {
    const { random, history } = this.#options;
    return new Origin({
      timings,
      random,
      rules: TOOL_RULES,
      historyOf: history.of,
      nodes: () => this.#nodes(),
      unheard: () => unheardMembers(this.#mesh, this.id),
      settledAtMs: () => this.#mesh.settledAtMs,
      isMember: (node) => node === this.id || this.#mesh.trust.members.has(node),
      rerunObstacle: (job) => this.#origins.rerunObstacle(job),
      endsWithClient: (job) => this.#origins.endsWithClient(job),
      heardAtMs: (node) => this.#mesh.links.get(node)?.heardAtMs() ?? null,
      homeward: () => this.#origins.homeward,
    });
  }

  #newOriginService(timings: Timings): OriginService {
    const { home, config, log, history, name } = this.#options;
    const { keep_max: keepMax, keep_days: keepDays } = config.jobs;
    return new OriginService({
      loop: this.#loop,
      origin: this.#origin,
      log,
      store: JobStore.open(home.originJournal, { log, keepMax, keepDays, wallMs: () => Date.now() }),
      self: () => ({ id: this.id, name, mesh: this.#mesh.id }),
      executor: this.#jobLinks.executor,
      probe: (node) => this.#mesh.links.probe(node),
      projectOf: history.projectOf,
      factsOf: (node) => (node === this.id ? this.#state.facts() : (this.#mesh.member(node)?.facts ?? null)),
      prepare: (job, spec, env) => this.#prepare(job, spec, env),
      onFinished: (record, spec, hadInput) => history.onFinished(record, spec, hadInput),
      projects: this.#projects,
      environments: this.#environments,
      ports: this.#ports.origin,
      clientGraceMs: timings.clientMs,
    });
  }

  #newEnvironments(): EnvironmentPassing {
    const { login, user } = this.#options;
    return new EnvironmentPassing({
      login,
      projects: this.#projects.service,
      secrets: this.#projects.secrets,
      // If jobs run as another account, they get that account's environment, as on another node.
      getsAll: (node) => node === this.id && user === null,
      hasThisPlatform: (id) => id === this.id || haveOnePlatform(this.#state.facts(), this.#mesh.member(id)?.facts),
    });
  }

  #newPorts(): PortService {
    const link = (node: NodeId) => this.#mesh.links.get(node);
    return new PortService({ ...this.#options, link, running: () => this.#executors.trees });
  }

  #prepare(job: JobId, spec: JobSpec, environment: ClientEnvironment | null): Promise<PreparedJob> {
    const servers: ServerAccess = {
      sent: (submitted) => this.#environments.sent(submitted),
      isOlder: (node) => this.#mesh.links.get(node) !== null && this.#ports.tunnels.linkTo(node) === null,
    };
    return prepareJob(job, spec, { ...this.#options, projects: this.#projects.service, servers }, environment);
  }

  #newProjects(): LocalProjects {
    return new LocalProjects({
      ...this.#options,
      files: this.#thread.files,
      views: this.#views,
      isIdle: () => this.#executors.runningJobs.length === 0,
      runner: () => this.#runner.runner,
      self: () => ({ id: this.id, name: this.#options.name }),
      isAlone: () => this.#mesh.trust.members.size <= 1,
      isOpen: (job) => this.#origins.isOpen(job),
      factsOf: (node) => (node === this.id ? this.#state.facts() : (this.#mesh.member(node)?.facts ?? null)),
      link: (node) => this.#mesh.links.get(node),
      holdsLease: (from, key) => this.#executor.holdsLease(from, key, nowMs()),
      postLease: (input) => this.#executors.postLease(input),
      post: (input) => this.#origins.postSync(input),
      notify: (job, notices, sent) => this.#origins.noteSync(job, notices, sent),
      announce: (job, notice) => this.#origins.announce(job, notice),
      parentOf: (job) => this.#origins.parentOf(job),
    });
  }

  async #explainPlacement(job: JobId, spec: JobSpec, environment: ClientEnvironment | null) {
    const projects = this.#projects.service;
    try {
      const prepared = await this.#prepare(job, spec, environment);
      return projects.withPreparation(job, await this.#explain.explain(prepared));
    } finally {
      await projects.forget(job);
    }
  }

  #newExecutorService(): ExecutorService {
    const { home, config, log, user } = this.#options;
    const { jobs } = config;
    const bounds = {
      ageMsMax: jobs.keep_days * DAY_MS,
      bytesMax: jobs.keep_max_bytes,
      attemptsMax: jobs.keep_max,
      logBytesMax: jobs.output_max_bytes,
    };
    const check: JobCheckContext = {
      ...this.#options,
      self: () => this.id,
      trust: () => this.#mesh.trust,
      submitOnly: () => this.#mesh.submitOnly,
      isGoingDown: () => this.#goingDown,
      isDrained: () => this.#drain.isDrained,
    };
    return new ExecutorService({
      ...this.#options,
      loop: this.#loop,
      executor: this.#executor,
      origin: this.#jobLinks.origin,
      runner: () => this.#runner.runner,
      check: (from, reserve) => checkJob(check, from, reserve, this.#jobLinks.origin(from)),
      workspaces: this.#projects.sessions,
      ports: this.#ports.executor,
      attempts: AttemptJournal.open(home.executorJournal, bounds, log),
      self: () => ({
        self: this.id,
        facts: this.#state.facts(),
        launcher: this.#options.launcher,
        nameOf: (node) => this.#nameOf(node),
      }),
      mesh: () => this.#mesh.id,
      exec: config.exec,
      endTree: (attempt) => killTrees([attempt], groupsLeft(home.path, log), log, config.exec.stop_grace_s * 1000),
      homeOfJobs: user !== null || isUsualHome(home) ? null : home.path,
      placeOfParent: (job) => this.#projects.placeOfParent(job),
      submitterHere: (job) => (user === null ? this.#origins.environmentOf(job) : null),
    });
  }

  #newMeshJobs(): MeshJobs {
    return new MeshJobs({
      ...this.#options,
      self: () => this.id,
      nodeName: this.#options.name,
      load: this.#state.loadOfDay,
      mesh: () => this.#mesh,
      origin: this.#origins,
      executor: this.#executors,
      runner: () => this.#runner.runner,
      forget: async (node) => {
        await this.#executors.forget(node);
        return this.#projects.forget(node);
      },
      drain: (from, question) => this.#drain.answer(from, question),
    });
  }

  #newDataLeftBehind(): DataLeftBehind {
    return new DataLeftBehind({
      self: () => this.id,
      mesh: () => this.#mesh,
      nameOf: (node) => this.#nameOf(node),
      submitted: () => this.#origins.records(),
      executor: this.#executors,
      sentTo: () => this.#projects.sentTo,
      files: this.#thread.files,
      askToForget: (node) => this.#jobs.askToForget(node),
      keepDays: this.#options.config.jobs.keep_days,
    });
  }

  #newDrainControl(): DrainControl {
    return new DrainControl({
      ...this.#options,
      self: () => this.id,
      mesh: () => this.#mesh,
      nodes: () => nodesWithNames(this.#mesh, this.id, this.#options.name),
      ask: (node, question, waitMs) => this.#jobs.ask(node, question, waitMs),
      stranded: (node) => this.#origin.strandedBy(node, nowMs()),
      onChanged: () => this.#state.tellLoad(),
    });
  }

  #receive(from: NodeId, message: JobMessage): void {
    if (isForExecutor(message)) this.#executors.receive(from, message);
    else if (!this.#explain.receive(from, message)) this.#origins.receive(from, message);
  }

  #nodes() {
    return nodeViews(this.#mesh, this.id, this.#state.facts(), this.#state.load(), nowMs());
  }

  #passOnFacts(detected: DetectedFacts): void {
    this.#state.setDetected(detected);
    this.#executors.slotsChanged(slotCount(this.#options.config, detected.cores));
    this.#control.factsChanged(this.#state.facts());
    this.#origins.nodesChanged();
  }

  #statusNotices(): string[] {
    const { login, audit, home } = this.#options;
    const minimal = login.warning === null ? null : `jobs here get a minimal environment: ${login.warning}`;
    const risk = homeNotice(home.path);
    const loss = audit.loss();
    const lossy = loss === null ? null : `the audit log ${loss}`;
    const parts = [minimal, risk, audit.notice, lossy, this.#state.notice, this.#executors.notice];
    const own = parts.filter((notice) => notice !== null);
    return [...own, ...this.#origins.notices, ...unknownEnds(this.#origins.records(), Date.now())];
  }

  get #jobsOpen(): number {
    return new Set([...this.#origins.openJobs, ...this.#executors.runningJobs]).size;
  }

  async #goDown(waitsForJobs: boolean) {
    this.#goingDown = true;
    const jobs = this.#jobsOpen;
    if (waitsForJobs) await Promise.all([this.#origins.whenIdle(), this.#executors.whenIdle()]);
    // The answer goes out before the node goes down.
    setImmediate(() => this.#settleDown({ why: 'asked to', comesBack: false }));
    return { jobs_ended: waitsForJobs ? 0 : jobs };
  }

  /** @returns how to start the next daemon, which takes over the jobs */
  #goDownForAnother() {
    this.#goingDown = true;
    this.#restarting = true;
    setImmediate(() => this.#settleDown({ why: 'restart', comesBack: true }));
    return { jobs_running: this.#jobsOpen, ...this.#options.startedWith, env: settingsOfEnv(process.env) };
  }
}
