import { setTimeout as sleep } from 'node:timers/promises';
import { offerFor } from '../split/offer.ts';
import { isJobId, MS_PER_SECOND, type NodeId, nothingRun } from '../util/index.ts';
import { waitUpTo } from '../platform/pause.ts';
import { forgetCopiedRunner } from '../processes/index.ts';
import { moveToPlainPath } from '../platform/files/plain-path.ts';
import type { DetectedFacts } from '../platform/machine/machine-interface.ts';
import { type ClientEnvironment, type JobSpec, NESTING_MAX } from '../protocol/jobs/job-spec.ts';
import { daemonRestarting } from '../client/connection.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import type { StatusReport } from '../protocol/control-reports.ts';
import type { ApiHandlers } from './control/server.ts';
import { avoidDifferingNode, comparisonTermsOf } from './control/comparison-requests.ts';
import { classOf, newJobId, type PreparedJob, recordWorkWithoutJob } from '../jobs/index.ts';
import { statsOf } from '../jobs/rules/stats/stats.ts';
import { nodesWithNames, statusReport } from './node-views.ts';
import { refuseToLoseOnlyCopies } from './data-left-behind.ts';
import { doctorReportOf } from './doctor-report.ts';
import { projectHandlers } from './project-requests.ts';
import { slotCount } from '../settings/load-config.ts';
import { nowMs } from '../platform/machine-loop.ts';
import { settingsOfEnv } from '../settings/daemon-flags.ts';
import { homeNotice } from '../settings/home-risk.ts';
import { buildServices, type NodeServices, type NodeSetup } from './node-services.ts';
import { promoteMember, reachMember, revokeMember, STOPPED_ON_REQUEST } from '../mesh/index.ts';

const IDLE_CHECK_MS = 50;

/** How long a stopping daemon waits for origins to fetch what their jobs changed in trees here. */
const COLLECT_MS_MAX = 8000;
const TIDY_MS_MAX = 3000;

/** Why a daemon ends. `comesBack` is true if another daemon takes over its runner and its jobs. */
export interface Ending {
  readonly why: string;
  readonly comesBack: boolean;
}

export class LocalNode {
  readonly #services: NodeServices;
  readonly #down = Promise.withResolvers<Ending>();
  readonly whenDown = this.#down.promise;
  isGoingDown = false;
  #isRestarting = false;

  constructor(setup: NodeSetup) {
    this.#services = buildServices(setup, this);
  }

  get id(): NodeId {
    return this.#services.joinAndLeave.id;
  }

  get port(): number {
    return this.#services.mesh().port;
  }

  /** @throws MeshError if the port, the roster or the runner can't be used */
  async start(): Promise<void> {
    const { probe, home, login, user, launcher, runnerHost, views, log } = this.#services;
    const {
      syncThread,
      executorJobs,
      joinAndLeave,
      mesh,
      originJobs,
      jobs,
      loadReporter,
      projects,
    } = this.#services;

    if (this.#services.isNewCopy) await forgetCopiedRunner(home.runnerSocket, log);
    const [detected] = await Promise.all([
      probe.start((facts) => this.#publishFacts(facts)),
      runnerHost.start(),
      views.probe(),
      syncThread.removeOwnLocks(),
    ]);
    this.#publishFacts(detected);

    // Without views, trees move to a plain path in the user's home. Not for another account, which
    // can't enter that private folder, nor for a cluster, which may not see that home.
    const lacksViews = views.problem !== null;
    const jobsUseOwnAccount = user === null;
    const jobsRunOnThisMachine = launcher.elsewhere === null;
    if (lacksViews && jobsUseOwnAccount && jobsRunOnThisMachine)
      moveToPlainPath(home.trees, login.home);

    await executorJobs.restore();
    await joinAndLeave.start();
    // If a cluster runs the commands and gains or loses views, peers must link anew: only the hello
    // tells them.
    launcher.elsewhere?.onViews(() =>
      mesh().links.closeAll('this node has something new to say in its hello'),
    );

    for (const service of [executorJobs, originJobs]) service.compact();
    jobs.begin();
    originJobs.restore();
    loadReporter.start();
    projects.start();
  }

  async stopWithJobs(why: string): Promise<void> {
    const { loadReporter, probe, originJobs, projects, ports } = this.#services;
    const { views, runnerHost, executorJobs, joinAndLeave, loop, syncThread } = this.#services;

    // The jobs that end now free their slots, which must not be granted again.
    this.isGoingDown = true;
    loadReporter.stop();
    probe.stop();
    originJobs.cancelAll();
    projects.stop();
    ports.stop();
    views.close();
    await runnerHost.stop();

    // Keep the links open until the origins have fetched what their jobs changed here.
    await executorJobs.whenEndsAcked(COLLECT_MS_MAX);
    await joinAndLeave.stop(why);
    loop.stop();
    await Promise.all([executorJobs.close(), originJobs.release(), syncThread.stop()]);
    await waitUpTo(views.tidy(), TIDY_MS_MAX);
  }

  /** Leaves the runner, its commands and the jobs that were submitted here to the next daemon. */
  async release(why: string): Promise<void> {
    const { loadReporter, probe, loop, projects, ports } = this.#services;
    const { views, executorJobs, originJobs, syncThread, runnerHost, joinAndLeave } =
      this.#services;

    loadReporter.stop();
    probe.stop();
    // The loop stops first, so that losing links and clients during the shutdown does not end any
    // job.
    loop.stop();
    projects.stop();
    ports.stop();
    views.close({ jobsGoOn: true });
    await Promise.all([executorJobs.close(), originJobs.release(), syncThread.stop()]);
    runnerHost.release();
    await joinAndLeave.stop(why);
  }

  get handlers(): ApiHandlers {
    const { projects, originJobs } = this.#services;
    return {
      ...this.#daemonHandlers(),
      ...this.#meshHandlers(),
      ...this.#placementHandlers(),
      ...this.#jobHandlers(),
      ...projectHandlers(this.#services),
      passing_project: (params, clientGone) => projects.temporary.register(params, clientGone),
      nesting: {
        depthOf: (job) => this.#depthOf(job),
        isWithin: (name, parent) => originJobs.isChildOf(name, parent),
      },
    };
  }

  #daemonHandlers() {
    const { loadReporter, startedWith, awaitingRestart, upgrades } = this.#services;
    return {
      status: () => this.#status(),
      doctor: () => doctorReportOf(this.#services),
      upkeep: ({ node }) => this.#services.jobs.askForUpkeep(node),
      settings: () => ({
        ...loadReporter.settings(),
        ...startedWith,
        variables: settingsOfEnv(process.env),
        awaiting_restart: awaitingRestart(),
      }),
      upgrade: ({ node, step }) => upgrades.send(node, step),
      upgrade_ended: (end) =>
        upgrades.ended(end).catch((error: unknown) => this.#giveWayToOldBuild(error)),
      down: (params) => this.#goDown(params.drain),
      restart: () => this.#goDownForRestart(),
    } satisfies Partial<ApiHandlers>;
  }

  #meshHandlers() {
    const services = this.#services;
    const { joinAndLeave, drain, mesh } = services;
    return {
      invite: (params) => joinAndLeave.invite(params),
      join: (params) => joinAndLeave.join(params, this.#openJobCount),
      leave: async ({ force = false, purge = false, gives_up: givesUpOnlyCopies = false }) => {
        if (purge && !force) await refuseToLoseOnlyCopies(services);
        return joinAndLeave.leave({ force, purge, givesUpOnlyCopies });
      },
      leave_as_copy: async ({ force, purge }) => {
        if (purge && !force) await refuseToLoseOnlyCopies(services);
        return joinAndLeave.leaveAsCopy({ force, purge });
      },
      promote: async ({ node }) => promoteMember(services, node, nodesWithNames(services)),
      revoke: async ({ node }) => revokeMember(services, node, nodesWithNames(services)),
      reach: async ({ node, peers }) => reachMember(mesh(), node, peers),
      drain: (params) => drain.change(params),
    } satisfies Partial<ApiHandlers>;
  }

  /** These say where and how a command would run, and run nothing. */
  #placementHandlers() {
    const { origin, history, track } = this.#services;
    return {
      explain: ({ spec }, _signal, environment, parent) =>
        this.#explainPlacement(this.#nestedIn(parent, spec), environment),
      awaited_secrets: ({ spec }, _signal, environment, parent) =>
        this.#withPrepared(this.#nestedIn(parent, spec), environment, async (prepared) => ({
          awaited: this.#services.explain.awaitedSecrets(prepared),
        })),
      comparison_terms: ({ spec }, _signal, environment) =>
        this.#withPrepared(spec, environment, async (prepared) => comparisonTermsOf(prepared)),
      node_differs: (report, _signal, environment) =>
        this.#withPrepared(report.spec, environment, async (prepared) =>
          avoidDifferingNode(track, prepared, report),
        ),
      split_offer: ({ spec, took_ms: tookMs }, _signal, environment, parent) =>
        this.#offerSplit(this.#nestedIn(parent, spec), tookMs, environment),
      classify: ({ spec }, _signal, environment) => {
        const self = origin.candidates().find(({ isSelf }) => isSelf);
        const isOverloaded = self?.load?.overloaded === true;
        return classOf(spec, this.#services, environment, isOverloaded);
      },
      ran_long: async (run, _signal, environment) => {
        const { cwd, command } = run.spec;
        await history.loadProject(cwd);
        history.record(cwd, command, this.#services.self(), run.seconds);
        await recordWorkWithoutJob(run, this.#services, environment);
        return {};
      },
      estimate: async ({ cwd, commands }) => ({ seconds: await history.estimates(cwd, commands) }),
    } satisfies Partial<ApiHandlers>;
  }

  #jobHandlers() {
    const { originJobs, jobs, ports, history } = this.#services;
    return {
      send_ahead: async ({ template }, _signal, environment) => {
        await history.loadProject(template.cwd);
        originJobs.sendAhead(template, environment);
        return {};
      },
      submit: ({ spec }, streams, onEvent, parent, environment) => {
        this.#requireRoomForJob();
        // If the network has come back since the last check, the job must wait for the new links.
        if (spec.batch === undefined) this.#services.mesh().checkAddresses();
        const nested = this.#nestedIn(parent?.job ?? null, spec);
        return originJobs.submit(nested, streams, onEvent, parent, environment);
      },
      attach: (params, streams, onEvent, environment) => {
        const offsets = { stdout: params.stdout_offset, stderr: params.stderr_offset };
        return originJobs.attach(params.job, streams, offsets, onEvent, environment);
      },
      detach: async ({ job }) => ({ detached: await originJobs.detach(job) }),
      clientGone: (job) => {
        // During a restart the job is not cancelled, since its client reconnects to the next
        // daemon.
        if (!this.#isRestarting) originJobs.clientGone(job);
      },

      cancel: (params, signal) => jobs.cancel(params, signal),
      steer: (params, signal) => jobs.steering.steer(params, signal),
      signal: ({ job, signal }) => ({ noted: originJobs.setStopSignal(job, signal) }),
      resize: ({ job, size }) => ({ resized: originJobs.resize(job, size) }),

      jobs: ({ all }, signal) => jobs.directory.jobs(all, signal),
      job: ({ job }, signal) => jobs.directory.find(job, signal),
      wait: ({ job, wait_ms: waitMs }, signal) => jobs.directory.wait(job, waitMs, signal),
      watch: (params, signal) => jobs.watch(params, signal),
      stats: async ({ cwd, period_ms: periodMs }) => {
        if (cwd !== null) await history.loadProject(cwd);
        const repository = cwd === null ? null : history.placeOf(cwd).id;
        return statsOf(originJobs.records(), { repository, periodMs, nowMs: Date.now() });
      },
      logs: (params, to, signal) => jobs.logs(params, to, signal),
      ports: ({ close }) =>
        ports.origin.report(close, (job) => originJobs.record(job)?.command ?? ''),
    } satisfies Partial<ApiHandlers>;
  }

  /** @throws MeshError if this node takes no job now */
  #requireRoomForJob(): void {
    if (this.#isRestarting) throw daemonRestarting();
    if (this.isGoingDown) throw nothingRun('refused', 'this node is going down');

    const { config, origin } = this.#services;
    const { jobs_max: jobsMax } = config.queue;
    if (origin.jobsQueued < jobsMax) return;
    const text = `${jobsMax} jobs wait here already (queue.jobs_max)`;
    throw nothingRun('queue_full', text);
  }

  async #offerSplit(
    spec: JobSpec,
    tookMs: ApiParams<'split_offer'>['took_ms'],
    environment: ClientEnvironment | null,
  ) {
    const { home, history, origin } = this.#services;
    await history.loadProject(spec.cwd);
    const isOverloaded = false;
    return offerFor(spec, tookMs, {
      home,
      project: history.placeOf(spec.cwd),
      jobsQueued: origin.jobsQueued,
      lastMs: (history.estimate(spec.cwd, spec.command) ?? 0) * MS_PER_SECOND,
      classify: () => classOf(spec, this.#services, environment, isOverloaded),
      explain: () => this.#explainPlacement(spec, environment),
      nodes: origin.candidates(),
    });
  }

  /**
   * A job's nesting depth. Commands that install a tree's dependencies get the maximum, so they
   * can't submit jobs.
   */
  #depthOf(job: string): number | null {
    const { projects, executor, originJobs } = this.#services;
    if (projects.preparer.running.has(job)) return NESTING_MAX;
    if (!isJobId(job)) return null;
    return executor.nestingOf(job) ?? originJobs.submissionOf(job)?.nesting ?? null;
  }

  /**
   * The job `parent`, which submits `spec`, may see its project at another path, so `cwd` is
   * translated to the one here. It may also have secrets, which limit where `spec` may run.
   */
  #nestedIn(parent: string | null, spec: JobSpec): JobSpec {
    if (parent === null || !isJobId(parent)) return spec;

    const { projects, executor, originJobs } = this.#services;
    const ownJob = originJobs.submissionOf(parent);
    const recipients = ownJob ? ownJob.spec.secret_recipients : executor.secretRecipientsOf(parent);
    return {
      ...spec,
      cwd: projects.placeIn(parent)?.toTree(spec.cwd) ?? spec.cwd,
      ...(recipients && { secret_recipients: recipients }),
    };
  }

  #explainPlacement(spec: JobSpec, environment: ClientEnvironment | null) {
    const { projects, explain } = this.#services;
    return this.#withPrepared(spec, environment, async (prepared) =>
      projects.service.withPreparation(prepared.job, await explain.explain(prepared)),
    );
  }

  async #withPrepared<T>(
    spec: JobSpec,
    environment: ClientEnvironment | null,
    use: (prepared: PreparedJob) => Promise<T>,
  ): Promise<T> {
    const job = newJobId();
    try {
      return await use(await this.#services.prepare(job, spec, environment));
    } finally {
      await this.#services.projects.service.forget(job);
    }
  }

  #publishFacts(detected: DetectedFacts): void {
    const { loadReporter, executorJobs, config, joinAndLeave, originJobs } = this.#services;
    loadReporter.setDetected(detected);
    executorJobs.post({ kind: 'slots_changed', slots: slotCount(config, detected.cores) });
    joinAndLeave.factsChanged(loadReporter.facts());
    originJobs.nodesChanged();
  }

  #status(): StatusReport {
    const { loadReporter, origin, mesh, joinAndLeave } = this.#services;
    const own = {
      facts: loadReporter.facts(),
      load: loadReporter.load(),
      away: origin.awayNodes(nowMs()),
    };
    const report = statusReport(mesh(), this.id, own, this.#statusNotices(), nowMs());
    return joinAndLeave.isNamedAfterHost() ? { ...report, named_after_host: true } : report;
  }

  #statusNotices(): string[] {
    const { login, audit, home, loadReporter, executorJobs, originJobs } = this.#services;
    const ofLogin =
      login.warning === null ? null : `jobs here get a minimal environment: ${login.warning}`;
    const ofHome = homeNotice(home.path);
    const loss = audit.lossNotice();
    const ofLoss = loss === null ? null : `the audit log ${loss}`;

    const candidates = [
      ofLogin,
      ofHome,
      audit.notice,
      ofLoss,
      loadReporter.notice,
      executorJobs.notice,
      this.#services.runnerHost.notice,
    ];
    const own = candidates.filter((notice) => notice !== null);
    return [...own, ...originJobs.notices, ...this.#services.projects.notices];
  }

  get #openJobCount(): number {
    const { originJobs, executorJobs } = this.#services;
    return new Set([...originJobs.openJobs, ...executorJobs.runningJobs]).size;
  }

  async #goDown(waitsForJobs: boolean) {
    const { originJobs, executorJobs } = this.#services;
    this.isGoingDown = true;
    const openJobCount = this.#openJobCount;
    if (waitsForJobs) {
      // Containers may run for weeks, and do so without the jobs that follow them.
      originJobs.cancelFollowers();
      executorJobs.cancelStandbys();
      // This timer must not keep a daemon alive that is restarted meanwhile.
      while (this.#openJobCount > 0) await sleep(IDLE_CHECK_MS, null, { ref: false });
    }
    // The answer goes out before the node goes down.
    setImmediate(() => this.#down.resolve({ why: STOPPED_ON_REQUEST, comesBack: false }));
    return { jobs_ended: waitsForJobs ? 0 : openJobCount };
  }

  /**
   * Stops listening before the installer hears that this build has failed. The installer then kills
   * this daemon, so clients must know by then that another one follows.
   */
  async #giveWayToOldBuild(failure: unknown): Promise<never> {
    this.#goDownForRestart();
    await new Promise((resolve) => setImmediate(resolve));
    throw failure;
  }

  /** @returns how to start the next daemon, which takes over the jobs */
  #goDownForRestart() {
    this.isGoingDown = true;
    this.#isRestarting = true;
    setImmediate(() => this.#down.resolve({ why: 'restart', comesBack: true }));
    return {
      jobs_running: this.#openJobCount,
      ...this.#services.startedWith,
      env: settingsOfEnv(process.env),
    };
  }
}
