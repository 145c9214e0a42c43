import { offerFor } from '../split/suites/offer.ts';
import { isJobId, MeshError, MS_PER_SECOND, type NodeId } from '../util/index.ts';
import { waitUpTo } from '../platform/pause.ts';
import { moveToPlainPath } from '../platform/plain-path.ts';
import type { DetectedFacts } from '../platform/machine/machine-interface.ts';
import { type ClientEnvironment, type JobSpec, NESTING_MAX } from '../protocol/job-spec.ts';
import { daemonRestarting } from '../client/connection.ts';
import type { ApiHandlers } from './control/server.ts';
import { classOf, newJobId, unknownEndNotices } from '../jobs/index.ts';
import { nodesWithNames, statusReport } from './node-views.ts';
import { refuseToLoseOnlyCopies } from './data-left-behind.ts';
import { ProjectRequests } from './project-requests.ts';
import { slotCount } from '../settings/load-config.ts';
import { nowMs } from '../platform/machine-loop.ts';
import { settingsOfEnv } from '../settings/daemon-flags.ts';
import { homeNotice } from '../settings/home-risk.ts';
import { buildParts, type NodeParts, type NodeSetup } from './node-parts.ts';
import { cgroupsProblem } from '../processes/index.ts';
import type { DoctorReport, PeerFindings } from '../protocol/doctor.ts';
import {
  isOwnHost,
  type Mesh,
  promoteMember,
  reachMember,
  revokeMember,
  targetOf,
} from '../mesh/index.ts';
import { permissionAdvice } from '../mesh/rules/missing-links/cause-texts.ts';
import { programHash } from '../platform/program-hash.ts';

/** How long a stopping daemon waits for origins to fetch what their jobs changed in trees here. */
const COLLECT_MS_MAX = 8000;
const TIDY_MS_MAX = 3000;

/** Why a daemon ends. `comesBack` is true if another daemon takes over its runner and its jobs. */
export interface Ending {
  readonly why: string;
  readonly comesBack: boolean;
}

/**
 * Starts and stops this node's parts in order, and answers clients. The part `control` joins and
 * leaves meshes.
 */
export class LocalNode {
  readonly #parts: NodeParts;
  #settleDown: (ending: Ending) => void = () => undefined;
  readonly whenDown = new Promise<Ending>((resolve) => (this.#settleDown = resolve));
  isGoingDown = false;
  #restarting = false;

  constructor(setup: NodeSetup) {
    this.#parts = buildParts(setup, this);
  }

  get id(): NodeId {
    return this.#parts.control.id;
  }

  get port(): number {
    return this.#parts.mesh().port;
  }

  /** @throws MeshError if the port, the roster or the runner can't be used */
  async start(): Promise<void> {
    const { probe, home, login, user, launcher, runnerHost, views } = this.#parts;
    const { thread, executorJobs, control, mesh, originJobs, jobs, state, projects } = this.#parts;
    const [detected] = await Promise.all([
      probe.start((facts) => this.#publishFacts(facts)),
      runnerHost.start(),
      views.probe(),
      thread.removeOwnLocks(),
    ]);
    this.#publishFacts(detected);
    // Without views, trees move to a plain path in the user's home. Not for a cluster, which may
    // not see that home.
    if (views.problem !== null && user === null && launcher.elsewhere === null)
      moveToPlainPath(home.trees, login.home);
    await executorJobs.restore();
    await control.start();
    // If a cluster runs the commands and gains or loses views, peers must link anew: only the hello
    // tells them.
    launcher.elsewhere?.onViews(() =>
      mesh().links.closeAll('this node has something new to say in its hello'),
    );
    for (const part of [executorJobs, originJobs]) part.compact();
    jobs.begin();
    originJobs.restore();
    state.start();
    projects.start();
  }

  async stopWithJobs(why: string): Promise<void> {
    const { state, probe, originJobs, projects, ports } = this.#parts;
    const { views, runnerHost, executorJobs, control, loop, thread } = this.#parts;
    state.stop();
    probe.stop();
    originJobs.cancelAll();
    projects.stop();
    ports.stop();
    views.close();
    await runnerHost.stop();
    // Keep the links open until the origins have fetched what their jobs changed here.
    await executorJobs.whenEndsAcked(COLLECT_MS_MAX);
    await control.stop(why);
    loop.stop();
    await Promise.all([executorJobs.close(), originJobs.release(), thread.stop()]);
    await waitUpTo(views.tidy(), TIDY_MS_MAX);
  }

  /** Leaves the runner, its commands and the jobs that were submitted here to the next daemon. */
  async release(why: string): Promise<void> {
    const { state, probe, loop, projects, ports } = this.#parts;
    const { views, executorJobs, originJobs, thread, runnerHost, control } = this.#parts;
    state.stop();
    probe.stop();
    // The loop stops first, so that losing links and clients during the shutdown does not end any
    // job.
    loop.stop();
    projects.stop();
    ports.stop();
    views.close({ jobsGoOn: true });
    await Promise.all([executorJobs.close(), originJobs.release(), thread.stop()]);
    runnerHost.release();
    await control.stop(why);
  }

  get handlers(): ApiHandlers {
    const { state, origin, mesh, startedWith, control, drain, upgrades } = this.#parts;
    const { config, originJobs, jobs, ports, history, projects } = this.#parts;
    return {
      status: () => {
        const own = { facts: state.facts(), load: state.load(), away: origin.awayNodes(nowMs()) };
        return statusReport(mesh(), this.id, own, this.#statusNotices(), nowMs());
      },
      doctor: () => doctorReportOf(this.#parts),
      settings: () => ({ ...state.settings(), ...startedWith }),
      explain: ({ spec }, _signal, environment, parent) =>
        this.#explainPlacement(this.#cwdHere(parent, spec), environment),
      split_offer: async ({ spec, took_ms: tookMs }, _signal, environment, parent) => {
        const here = this.#cwdHere(parent, spec);
        await history.loadProject(here.cwd);
        const lastMs = (history.estimate(here.cwd, here.command) ?? 0) * MS_PER_SECOND;
        const explain = () => this.#explainPlacement(here, environment);
        const classify = () => classOf(here, this.#parts, environment, false);
        const nodes = origin.candidates();
        return offerFor(here, tookMs, { home: this.#parts.home, lastMs, classify, explain, nodes });
      },
      classify: ({ spec }, _signal, environment) => {
        const isOverloaded = origin
          .candidates()
          .some(({ isSelf, load }) => isSelf && load?.overloaded === true);
        return classOf(spec, this.#parts, environment, isOverloaded);
      },
      invite: (params) => control.invite(params),
      join: (params) => control.join(params, this.#jobsOpen),
      leave: async ({ force = false, purge = false, gives_up: givesUp = false }) => {
        if (purge && !force) await refuseToLoseOnlyCopies(this.#parts);
        return control.leave({ force, purge, givesUp });
      },
      leave_as_copy: async ({ force, purge }) => {
        if (purge && !force) await refuseToLoseOnlyCopies(this.#parts);
        return control.leaveAsCopy({ force, purge });
      },
      promote: async ({ node }) => promoteMember(this.#parts, node, nodesWithNames(this.#parts)),
      revoke: async ({ node }) => revokeMember(this.#parts, node, nodesWithNames(this.#parts)),
      drain: (params) => drain.change(params),
      upgrade: ({ node, step }) => upgrades.send(node, step),
      upgrade_ended: (end) =>
        upgrades.ended(end).catch((error: unknown) => this.#giveWayToOldBuild(error)),
      reach: ({ node, peers }) => reachMember(mesh(), node, peers),
      down: (params) => this.#goDown(params.drain),
      submit: ({ spec }, streams, onEvent, parent, environment) => {
        if (this.#restarting) throw daemonRestarting();
        if (this.isGoingDown)
          throw new MeshError('refused', 'this node is going down; nothing was run');
        const { jobs_max: jobsMax } = config.queue;
        if (origin.jobsQueued >= jobsMax) {
          throw new MeshError(
            'queue_full',
            `${jobsMax} jobs wait here already (queue.jobs_max); nothing was run`,
          );
        }
        return originJobs.submit(
          this.#cwdHere(parent?.job ?? null, spec),
          streams,
          onEvent,
          parent,
          environment,
        );
      },
      cancel: (params, signal) => jobs.cancel(params, signal),
      steer: (params, signal) => jobs.steering.steer(params, signal),
      jobs: ({ all }, signal) => jobs.directory.jobs(all, signal),
      ports: ({ close }) =>
        ports.origin.report(close, (job) => originJobs.record(job)?.command ?? ''),
      watch: (params, signal) => jobs.watch(params, signal),
      job: ({ job }, signal) => jobs.directory.find(job, signal),
      wait: ({ job, wait_ms: waitMs }, signal) => jobs.directory.wait(job, waitMs, signal),
      logs: (params, to, signal) => jobs.logs(params, to, signal),
      attach: (
        { job, stdout_offset: stdout, stderr_offset: stderr },
        streams,
        onEvent,
        environment,
      ) => originJobs.attach(job, streams, { stdout, stderr }, onEvent, environment),
      clientGone: (job) => {
        // During a restart the job is not cancelled, since its client reconnects to the next
        // daemon.
        if (!this.#restarting) originJobs.clientGone(job);
      },
      detach: async ({ job }) => ({ detached: await originJobs.detach(job) }),
      signal: ({ job, signal }) => ({ noted: originJobs.setStopSignal(job, signal) }),
      resize: ({ job, size }) => ({ resized: originJobs.resize(job, size) }),
      estimate: async ({ cwd, commands }) => ({ seconds: await history.estimates(cwd, commands) }),
      restart: () => this.#goDownForRestart(),
      ...new ProjectRequests(this.#parts).handlers,
      passing_project: (params, clientGone) => projects.temporary.register(params, clientGone),
      nesting: {
        depthOf: (job) => this.#depthOf(job),
        isWithin: (name, parent) => originJobs.isChildOf(name, parent),
      },
    };
  }

  /**
   * A job's nesting depth. Commands that install a tree's dependencies get the maximum, so they
   * can't submit jobs.
   */
  #depthOf(job: string): number | null {
    const { projects, executor, originJobs } = this.#parts;
    if (projects.preparer.running.has(job)) return NESTING_MAX;
    return isJobId(job) ? (executor.nestingOf(job) ?? originJobs.nestingOf(job)) : null;
  }

  /**
   * Translates `spec.cwd` to the path here: the job `parent`, which submits `spec`, may see its
   * project elsewhere.
   */
  #cwdHere(parent: string | null, spec: JobSpec): JobSpec {
    const place = parent !== null && isJobId(parent) ? this.#parts.projects.placeIn(parent) : null;
    return place === null ? spec : { ...spec, cwd: place.toTree(spec.cwd) };
  }

  async #explainPlacement(spec: JobSpec, environment: ClientEnvironment | null) {
    const job = newJobId();
    const { projects, explain } = this.#parts;
    try {
      const prepared = await this.#parts.prepare(job, spec, environment);
      return projects.service.withPreparation(job, await explain.explain(prepared));
    } finally {
      await projects.service.forget(job);
    }
  }

  #publishFacts(detected: DetectedFacts): void {
    const { state, executorJobs, config, control, originJobs } = this.#parts;
    state.setDetected(detected);
    executorJobs.post({ kind: 'slots_changed', slots: slotCount(config, detected.cores) });
    control.factsChanged(state.facts());
    originJobs.nodesChanged();
  }

  #statusNotices(): string[] {
    const { login, audit, home, state, executorJobs, originJobs } = this.#parts;
    const minimal =
      login.warning === null ? null : `jobs here get a minimal environment: ${login.warning}`;
    const risk = homeNotice(home.path);
    const loss = audit.lossNotice();
    const lossy = loss === null ? null : `the audit log ${loss}`;
    const parts = [minimal, risk, audit.notice, lossy, state.notice, executorJobs.notice];
    const own = parts.filter((notice) => notice !== null);
    return [...own, ...originJobs.notices, ...unknownEndNotices(originJobs.records(), Date.now())];
  }

  get #jobsOpen(): number {
    const { originJobs, executorJobs } = this.#parts;
    return new Set([...originJobs.openJobs, ...executorJobs.runningJobs]).size;
  }

  async #goDown(waitsForJobs: boolean) {
    const { originJobs, executorJobs } = this.#parts;
    this.isGoingDown = true;
    const jobs = this.#jobsOpen;
    if (waitsForJobs) await Promise.all([originJobs.whenIdle(), executorJobs.whenIdle()]);
    // The answer goes out before the node goes down.
    setImmediate(() => this.#settleDown({ why: 'asked to', comesBack: false }));
    return { jobs_ended: waitsForJobs ? 0 : jobs };
  }

  /**
   * Stops listening before the installer hears that this build has failed. The installer then kills
   * this daemon, and that of 1.0.0 starts no other one if it still gets through to this socket.
   */
  async #giveWayToOldBuild(failure: unknown): Promise<never> {
    this.#goDownForRestart();
    await new Promise((resolve) => setImmediate(resolve));
    throw failure;
  }

  /** @returns how to start the next daemon, which takes over the jobs */
  #goDownForRestart() {
    this.isGoingDown = true;
    this.#restarting = true;
    setImmediate(() => this.#settleDown({ why: 'restart', comesBack: true }));
    return {
      jobs_running: this.#jobsOpen,
      ...this.#parts.startedWith,
      env: settingsOfEnv(process.env),
    };
  }
}

/** The hash is taken when the daemon starts, because an upgrade may replace the program later. */
const program = programHash();

/**
 * What this node knows of itself and its peers, for `doctor`. Null in `own_paths` or `runner` means
 * no problem.
 */
function doctorReportOf(parts: NodeParts): DoctorReport {
  const { name: ownName, config, login, audit, views, executorJobs } = parts;
  const mesh = parts.mesh();
  const self = parts.self();
  const { discovery, trust, diagnostics } = mesh;
  const admins = [...trust.members.values()].filter(({ roles }) => roles.includes('admin'));
  const nameOf = (id: NodeId): string => mesh.nameOf(id);
  return {
    id: self,
    name: ownName,
    program,
    listen: mesh.listening,
    mdns: { state: discovery.kind, message: discovery.kind === 'failed' ? discovery.message : '' },
    own_paths: views.problem,
    runner: executorJobs.notice,
    control_groups: config.exec.contain === 'auto' ? cgroupsProblem() : 'exec.contain is "off"',
    login: login.warning,
    admins: admins.map(({ node }) => (node === self ? ownName : nameOf(node))),
    doubles: mesh.doubles.findings,
    audit_loss: audit.lossNotice(),
    audit_last: audit.lastHash(),
    local_network: parts.facts().os === 'darwin' ? permissionAdvice(process.execPath) : null,
    network: mesh.missingLinks.ownNetwork,
    peers: [...trust.members.keys()]
      .filter((id) => id !== self)
      .map((id) => peerFindings(mesh, id, nameOf(id))),
    // Some users give all nodes the same list of peers, so a node's own address is left out.
    unanswered: config.peers
      .filter(({ host, port }) => port !== mesh.port || !isOwnHost(host))
      .flatMap((address) => diagnostics.answersOf(targetOf(address)))
      .filter(({ kind }) => kind !== 'linked'),
  };
}

function peerFindings(mesh: Mesh, id: NodeId, name: string): PeerFindings {
  const { diagnostics, links, missingLinks } = mesh;
  const member = mesh.member(id);
  const link = links.get(id);
  const dials = diagnostics.answersOf(id);
  const cause = missingLinks.causeOf(id);
  const isFirstDial = (dials.length === 0 && links.isDialling(id)) || cause?.kind === 'dialling';
  return {
    id,
    name,
    state: member?.state ?? null,
    ...(diagnostics.hasStopped(id) ? { stopped: true as const } : {}),
    ...(mesh.obstacles.isRestarting(id) ? { restarting: true as const } : {}),
    reachable: link !== null,
    elsewhere: links.addressesOf(id).some(({ host, ssh }) => ssh !== true && !isOwnHost(host)),
    dials,
    ...(isFirstDial || missingLinks.awaitsTestimony(id) ? { dialling: true as const } : {}),
    cause,
    local_network: missingLinks.localNetworkOf(id),
    refused: mesh.refusalOf(id),
    version: member?.facts.version ?? null,
    protocol: link?.protocol ?? null,
    clock_ahead_ms: diagnostics.clockAheadMs(id),
    overloaded_ms: diagnostics.overloadedMs(id, nowMs()),
  };
}
