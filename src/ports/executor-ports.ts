import type { Socket } from 'node:net';
import { restrictsCommands } from '../commands/rules/exec-policy.ts';
import type { UnopenedPort } from '../commands/index.ts';
import type { JobTree } from '../processes/index.ts';
import {
  type AttemptKey,
  type JobId,
  KeyedQueue,
  type Logger,
  messageOf,
  type NodeId,
} from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';
import type { PortOfOtherNode } from '../protocol/control-reports.ts';
import { PORTS_MAX } from '../protocol/jobs/job-spec.ts';
import type { TunnelMessageOf } from '../protocol/ports.ts';
import type { Config } from '../settings/config-schema.ts';
import type { AuditLog } from '../mesh/index.ts';
import { JobListeners } from './job-listeners.ts';
import { isOfOwnAccount, listenOnLoopback, LOCALHOST, type LoopbackHost } from './loopback.ts';
import { PublishedPorts, type PublishedPortsOptions } from './published-ports.ts';
import type { HeldPort } from './taken-ports.ts';
import { type Destination, type Tunnels } from './tunnels.ts';

/**
 * Origins ask at least once a second. If none has asked for this long, the executor checks the
 * ports by itself.
 */
const UNASKED_MS_MAX = 2000;

type AskedJob = TunnelMessageOf<'port.ask'>['jobs'][number];
type ReportOfJob = TunnelMessageOf<'port.list'>['jobs'][number];

export interface ExecutorPortsOptions extends PublishedPortsOptions {
  readonly log: Logger;
  /** The attempts that run here, each with its origin. */
  readonly running: () => readonly (JobTree & { readonly from: NodeId })[];
  readonly config: { readonly exec: Pick<Config['exec'], 'mode' | 'deny'> };
  /** The account that commands run as; null: the daemon's own. */
  readonly user: object | null;
  readonly audit: Pick<AuditLog, 'append'>;
  /**
   * Why an origin may use no port here; null if it may. Its jobs may have started before settings
   * or roles changed.
   */
  readonly accessRefusal: (origin: NodeId) => string | null;
}

/**
 * A localhost port here that is forwarded ("leads back") to the same port at an origin, whose jobs
 * share it.
 */
interface BackPort {
  readonly origin: NodeId;
  readonly jobs: Set<JobId>;
  readonly close: () => void;
}

/**
 * The executor's side of ports: tells origins where their jobs listen, and opens the ports that
 * lead back to them.
 */
export class ExecutorPorts {
  readonly published: PublishedPorts;
  readonly #options: ExecutorPortsOptions;
  readonly #tunnels: Tunnels;
  readonly #listeners: JobListeners;
  readonly #backPorts = new Map<number, BackPort>();
  /**
   * The jobs whose ports this daemon has tried to open. A port that was taken then is not tried
   * again.
   */
  readonly #jobsWithTriedPorts = new Set<JobId>();
  /**
   * For each job that the command `ports open` has started, the port that its origin has asked for.
   */
  readonly #forwards = new Map<JobId, number>();
  readonly #queue = new KeyedQueue();
  #nextScan: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(options: ExecutorPortsOptions, tunnels: Tunnels) {
    this.#options = options;
    this.#tunnels = tunnels;
    this.published = new PublishedPorts(options);
    this.#listeners = new JobListeners(options.running);
  }

  /**
   * Opens ports that are forwarded to the origin, until `ended` is called for the job. Without a
   * job, only tests them.
   * @returns the ports that can't be opened
   */
  openBackPorts(
    origin: NodeId,
    job: JobId | null,
    ports: readonly number[],
  ): Promise<UnopenedPort[]> {
    if (job !== null) this.#jobsWithTriedPorts.add(job);
    return this.#queue.run('', async () => {
      if (this.#whyNoForwarding(origin) !== null) return [...ports];

      // A port that this daemon has open must not count as taken: it may be closed during the wait.
      const notOpenYet = ports.filter((port) => !this.#backPorts.has(port));
      const taken = notOpenYet.length === 0 ? new Set() : await system.listeningPorts(notOpenYet);

      const failed: UnopenedPort[] = [];
      for (const port of ports) {
        const mustOpen = !this.#backPorts.has(port) && !taken.has(port);
        const backPort = mustOpen
          ? await this.#openBackPort(origin, port)
          : this.#backPorts.get(port);
        if (backPort === undefined) failed.push({ port, takenBy: 'own server' });
        else if (backPort === null) failed.push(port);
        else if (backPort.origin !== origin) failed.push({ port, takenBy: 'other origin' });
        // The job may have ended meanwhile.
        else if (job !== null && this.#jobsWithTriedPorts.has(job)) backPort.jobs.add(job);
      }

      this.#closeUnused();
      return failed;
    });
  }

  /**
   * Where settings restrict commands, the daemon forwards no port, as that could bypass the rules.
   * Null if it may.
   */
  #whyNoForwarding(origin: NodeId): string | null {
    const { config, user, accessRefusal } = this.#options;
    const isRestricted = restrictsCommands(config.exec, user);
    return (
      accessRefusal(origin) ??
      (isRestricted ? 'restricts commands (exec.user, exec.mode, exec.deny)' : null)
    );
  }

  /**
   * Logs the port that is really opened, whatever the job's command says. A job can't change it
   * afterwards.
   */
  #noteForward(by: NodeId, key: AttemptKey, port: number): void {
    if (this.#forwards.has(key.job)) return;
    this.#forwards.set(key.job, port);
    const refusal = this.#whyNoForwarding(by);
    const outcome = refusal === null ? 'opened' : `refused: this node ${refusal}`;
    this.#options.audit.append({ event: 'port', ...key, by, port, outcome });
  }

  #forwardOf(origin: NodeId, job: JobId): number | undefined {
    return this.#whyNoForwarding(origin) === null ? this.#forwards.get(job) : undefined;
  }

  /** The origin resets the connections that are left. */
  ended(job: JobId): void {
    this.#forwards.delete(job);
    this.published.forget(job);
    if (!this.#jobsWithTriedPorts.delete(job)) return;

    for (const { jobs } of this.#backPorts.values()) jobs.delete(job);
    this.#closeUnused();
  }

  held(nameOf: (node: NodeId) => string): HeldPort[] {
    return [...this.#backPorts].flatMap(([port, { origin, jobs }]) =>
      [...jobs].slice(0, 1).map((job) => ({ port, job, leadsTo: nameOf(origin), isOwn: false })),
    );
  }

  /** The ports that lead back from here, once for each of their jobs. */
  listed(nameOf: (node: NodeId) => string): PortOfOtherNode[] {
    return [...this.#backPorts]
      .flatMap(([port, { origin, jobs }]) =>
        [...jobs].map((job) => ({ port, node: nameOf(origin), node_id: origin, job })),
      )
      .toSorted((one, other) => one.port - other.port);
  }

  /** The jobs for which a port leads back from here to their origin. */
  jobsLedBackAt(port: number): JobId[] {
    return [...(this.#backPorts.get(port)?.jobs ?? [])];
  }

  /**
   * An origin may reach only the ports on which its own job listens, or which that job forwards.
   */
  admit({ node, job, port }: Destination): readonly LoopbackHost[] | null {
    const tree = this.#runningJob(node, job);
    if (tree === undefined || this.#options.accessRefusal(node) !== null) return null;
    if (this.#forwardOf(node, job) === port || this.published.of(job).includes(port))
      return LOCALHOST;
    return this.#listeners.of(tree).get(port) ?? null;
  }

  #runningJob(origin: NodeId, job: JobId): JobTree | undefined {
    return this.#options.running().find((one) => one.job === job && one.from === origin);
  }

  /**
   * Tells an origin the ports of its jobs. Never rejects: the origin asks again if it gets no
   * answer.
   */
  async answer(origin: NodeId, { jobs: asked }: TunnelMessageOf<'port.ask'>): Promise<void> {
    try {
      await this.#scan();
      const isRefused = this.#options.accessRefusal(origin) !== null;

      const jobs: ReportOfJob[] = [];
      for (const one of asked) {
        const { job, attempt, forward } = one;
        if (this.#runningJob(origin, job) === undefined) continue;
        if (forward !== undefined) this.#noteForward(origin, { job, attempt }, forward);

        const wantedBack = isRefused ? [] : one.back;
        // An earlier daemon has started this job, and its ports were closed with that daemon.
        if (wantedBack.length > 0 && !this.#jobsWithTriedPorts.has(job))
          await this.openBackPorts(origin, job, wantedBack);
        const back = this.#keepOnlyBackPorts(job, wantedBack);

        if (one.containers !== undefined && !isRefused)
          await this.published.refresh(origin, { job, attempt }, one.containers);
        const ports = isRefused ? [] : this.#reachablePortsOf(origin, one);
        const listens = ports.slice(0, PORTS_MAX);
        jobs.push({ job, attempt, back, listens, unlisted: ports[PORTS_MAX] });
      }

      this.#closeUnused();
      this.#tunnels.linkTo(origin)?.send({ t: 'port.list', jobs });
    } catch (error) {
      this.#warn(error);
    }
  }

  /**
   * Takes a job off the ports that its origin no longer wants to lead back.
   * @returns those of the wanted ones that are open for it
   */
  #keepOnlyBackPorts(job: JobId, wanted: readonly number[]): number[] {
    for (const [port, { jobs }] of this.#backPorts) if (!wanted.includes(port)) jobs.delete(job);
    return wanted.filter((port) => this.#backPorts.get(port)?.jobs.has(job) === true);
  }

  #reachablePortsOf(origin: NodeId, asked: AskedJob): number[] {
    const forwarded = this.#forwardOf(origin, asked.job);
    if (forwarded !== undefined) return [forwarded];
    return [...new Set([...this.#listeners.of(asked).keys(), ...this.published.of(asked.job)])];
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#nextScan);
    for (const job of this.#jobsWithTriedPorts) this.ended(job);
  }

  /**
   * Rescans while any job listens. With a stale list, `admit` could expose a port that another
   * program reuses.
   */
  async #scan(): Promise<void> {
    try {
      await this.#listeners.refresh();
    } finally {
      this.#planNextScan();
    }
  }

  #planNextScan(): void {
    clearTimeout(this.#nextScan);
    if (this.#isStopped) return;

    const anyListens = this.#options.running().some((tree) => this.#listeners.of(tree).size > 0);
    const scan = (): void => void this.#scan().catch(this.#warn);
    if (anyListens) this.#nextScan = setTimeout(scan, UNASKED_MS_MAX).unref();
  }

  readonly #warn = (error: unknown): void =>
    this.#options.log.warn('the ports of commands cannot be found out', {
      error: messageOf(error),
    });

  async #openBackPort(origin: NodeId, port: number): Promise<BackPort | null> {
    const jobs = new Set<JobId>();
    const onSocket = (socket: Socket): void => void this.#forwardIfOwn(socket, origin, port, jobs);
    const close = await listenOnLoopback(port, onSocket, this.#options.log);
    if (close === null) return null;
    const backPort = { origin, jobs, close };
    this.#backPorts.set(port, backPort);
    return backPort;
  }

  /**
   * Ports are forwarded only for commands that run as the daemon's account, so no other account may
   * connect.
   */
  async #forwardIfOwn(
    socket: Socket,
    node: NodeId,
    port: number,
    jobs: ReadonlySet<JobId>,
  ): Promise<void> {
    socket.on('error', () => socket.destroy());
    const isOwn = await isOfOwnAccount(socket).catch(this.#warn);

    // A job may have ended during the wait above.
    const job = [...jobs].at(-1);
    if (isOwn === true && job !== undefined && !socket.destroyed)
      return this.#tunnels.forward(socket, { node, job, port });
    socket.resetAndDestroy();
    if (isOwn === false)
      this.#options.log.warn("a connection was reset: the job's account does not hold it", {
        port,
      });
  }

  #closeUnused(): void {
    for (const [port, { jobs, close }] of this.#backPorts) {
      if (jobs.size > 0) continue;
      close();
      this.#backPorts.delete(port);
    }
  }
}
