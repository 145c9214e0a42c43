import {
  type AttemptKey,
  type JobId,
  type Logger,
  type NodeId,
  attemptKey,
  KeyedQueue,
  MeshError,
  messageOf,
  cliCommand,
  PORT_MAX,
} from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';
import type { ApiResults, ListedPort } from '../protocol/control-reports.ts';
import type { JobPort } from '../protocol/job-record.ts';
import { type JobSpec, PORTS_MAX } from '../protocol/job-spec.ts';
import { JOBS_ASKED_MAX, type TunnelMessageOf } from '../protocol/ports.ts';
import { nowMs } from '../platform/machine-loop.ts';
import { EPHEMERAL_PORT_MIN, listenOnLoopback, LOCALHOST, type LoopbackHost } from './loopback.ts';
import type { HeldPort } from './taken-ports.ts';
import { type Destination, LAST_BYTES_MS, type Tunnels } from './tunnels.ts';

/**
 * Executors are polled at a twentieth of the youngest job's age, within these bounds: servers
 * mostly start early.
 */
const POLL_MS_MIN = 200;
const POLL_MS_MAX = 1000;
const AGE_PER_POLL = 20;
const PORTS_TRIED_MAX = 100;
const ROOT_PORT_MAX = 1023;
/**
 * Ports up to ROOT_PORT_MAX belong to this machine's services. The search begins this much higher:
 * 80 becomes 8080.
 */
const ROOT_PORT_SHIFT = 8000;
const NOTICES_MAX = 8;

/** An attempt of this origin that runs on another node. */
export interface RemoteJob extends AttemptKey {
  readonly node: NodeId;
  readonly name: string;
  /** Whether the ports on which the job listens are opened on this machine automatically. */
  readonly comeHere: boolean;
  /** The ports of this machine that the job may reach. */
  readonly back: readonly number[];
  /**
   * Set by `ports open`: `port` here, or else a free one, leads to `port_there`, whoever listens on
   * that.
   */
  readonly forward?: JobSpec['forward'];
  /** Shows a notice to the job's client, if the job has one. */
  readonly notify: (line: string) => void;
}

interface OpenPort {
  readonly port: number;
  readonly close: () => void;
}

interface Watched extends RemoteJob {
  readonly sinceMs: number;
  /**
   * Maps each port of the job on its node to the port that is open here, or to null if none was
   * free.
   */
  readonly opened: Map<number, OpenPort | null>;
  /** The ports there that the user has closed. They stay closed, even if the job listens anew. */
  readonly closed: Set<number>;
  /** The notices that were sent to the job's client, each with the job's port that it is about. */
  readonly reported: Map<string, number>;
  /**
   * The ports that the executor forwards to this machine for the job, according to its last report.
   */
  backPorts: readonly number[];
  /** The notice about ports that the executor does not forward; null while there are none. */
  withheld: string | null;
}

/**
 * The origin's side of ports: asks executors where its jobs listen, and opens these ports on
 * localhost here.
 */
export class OriginPorts {
  readonly #tunnels: Tunnels;
  readonly #log: Logger;
  readonly #jobs = new Map<JobId, Watched>();
  readonly #queue = new KeyedQueue();
  /** The nodes whose last list is still being worked on. They are not asked meanwhile. */
  readonly #busy = new Set<NodeId>();
  #timer: NodeJS.Timeout | null = null;

  constructor(tunnels: Tunnels, log: Logger) {
    this.#tunnels = tunnels;
    this.#log = log;
  }

  /**
   * Call this when an attempt is sent or reattached. Its ports stay open while its link is lost.
   */
  watch(there: RemoteJob): void {
    if (this.#jobs.get(there.job)?.attempt === there.attempt) return;
    this.forget(there.job);
    if (!there.comeHere && there.back.length === 0 && there.forward === undefined) return;
    const fresh = {
      opened: new Map(),
      closed: new Set<number>(),
      reported: new Map(),
      backPorts: [],
      withheld: null,
    };
    this.#jobs.set(there.job, { ...there, ...fresh, sinceMs: nowMs() });
    if (this.#timer === null) this.#timer = setTimeout(this.#poll, POLL_MS_MIN).unref();
  }

  /**
   * Closes a job's ports. Connections to its servers go on until their last bytes have been read.
   */
  forget(job: JobId): void {
    const watched = this.#jobs.get(job);
    if (watched === undefined) return;
    for (const opened of watched.opened.values()) opened?.close();
    this.#jobs.delete(job);
    if (watched.back.length > 0)
      setTimeout(() => this.#resetBackTunnels(watched), LAST_BYTES_MS).unref();
  }

  /**
   * Resets an ended job's connections to servers here, without relying on the executor to do so.
   */
  #resetBackTunnels({ node, back }: RemoteJob): void {
    for (const port of back)
      if (this.admit({ node, port }) === null) this.#tunnels.resetPort(node, port, false);
  }

  stop(): void {
    for (const job of this.#jobs.keys()) this.forget(job);
  }

  /**
   * A job's open ports, and the notices about them that its client was shown and that are still
   * true.
   */
  of(job: JobId): { readonly ports: JobPort[]; readonly notices: string[] } {
    const watched = this.#jobs.get(job);
    if (watched === undefined) return { ports: [], notices: [] };
    const { name: node, opened, backPorts, reported, withheld } = watched;
    const here = [...opened].flatMap(([there, one]) =>
      one === null ? [] : { port: one.port, port_there: there },
    );
    const lines = [...opened].map(([there, one]) => portNotice(watched, there, one));
    return {
      ports: [
        ...here.map((one) => ({ ...one, node, leads: 'there' as const })),
        ...backPorts.map((port) => ({ port, port_there: port, node, leads: 'here' as const })),
      ],
      notices: [
        ...lines.filter((line) => reported.has(line)),
        ...(withheld === null ? [] : [withheld]),
      ],
    };
  }

  /**
   * Whether this port is forwarded to a job's same port on `node`, or is that job's own if `node`
   * is this machine.
   */
  isForwardedTo(node: NodeId, port: number): boolean {
    const ports = [...this.#jobs.values()].flatMap(
      (one) => (one.node === node && one.opened.get(port)) || [],
    );
    return ports.some((here) => here.port === port || this.#tunnels.linkTo(node)?.isHere === true);
  }

  /**
   * Whether a job on `node` finds its server at this port without a way back: it runs there, or
   * that is this machine.
   */
  isServedAt(node: NodeId, job: JobId, port: number): boolean {
    const isOwn = this.#jobs.get(job)?.opened.has(port) === true;
    return isOwn || this.isForwardedTo(node, port) || this.#tunnels.linkTo(node)?.isHere === true;
  }

  /** The ports that are open here for jobs on other nodes. */
  heldHere(): HeldPort[] {
    return [...this.#jobs.values()].flatMap(({ job, name, opened }) =>
      [...opened.values()].flatMap((one) =>
        one === null ? [] : { port: one.port, job, leadsTo: name, isOwn: true },
      ),
    );
  }

  /** The ports that another node leads back here. */
  heldThere(node: NodeId): HeldPort[] {
    const there = [...this.#jobs.values()].filter((one) => one.node === node);
    return there.flatMap(({ job, backPorts }) =>
      backPorts.map((port) => ({ port, job, leadsTo: 'this machine', isOwn: true })),
    );
  }

  /**
   * Answers the request `ports`.
   * @throws MeshError `bad_argument` if the port to close is not open
   */
  report(close: number | undefined, commandOf: (job: JobId) => string): ApiResults['ports'] {
    const list = (): (ListedPort & { readonly job: JobId })[] =>
      [...this.#jobs.keys()]
        .flatMap((job) => {
          const byHand =
            this.#jobs.get(job)?.forward === undefined ? {} : { by_hand: true as const };
          return this.of(job).ports.map((port) => ({
            ...port,
            job,
            command: commandOf(job),
            ...byHand,
          }));
        })
        .toSorted((one, other) => one.port - other.port);
    if (close === undefined) return { ports: list() };
    const closed = list().filter(({ port }) => port === close);
    this.#close(close, closed);
    return { ports: list(), closed };
  }

  /** Closes a port of this machine for all jobs that have it, and resets its connections. */
  #close(port: number, found: readonly (JobPort & { readonly job: JobId })[]): void {
    if (found.length === 0) {
      const remedy = `\`${cliCommand('ports')}\` lists those that are`;
      throw new MeshError(
        'bad_argument',
        `port ${port} is not open for a job; nothing was closed. ${remedy}`,
      );
    }
    for (const { job, port_there: there, leads } of found) {
      const watched = this.#jobs.get(job);
      if (watched === undefined) continue;
      watched.closed.add(there);
      watched.backPorts = watched.backPorts.filter((one) => one !== there);
      watched.opened.get(there)?.close();
      watched.opened.delete(there);
      this.#tunnels.resetPort(watched.node, there, leads === 'there');
    }
  }

  /**
   * An executor may reach the ports named for any of its jobs, since it can't tell which job
   * connects.
   */
  admit({ node, port }: Pick<Destination, 'node' | 'port'>): readonly LoopbackHost[] | null {
    return [...this.#jobs.values()].some((one) => one.node === node && backOf(one).includes(port))
      ? LOCALHOST
      : null;
  }

  /**
   * Opens and closes ports here to match an executor's `port.list`. A job that is missing from that
   * list has none.
   */
  async receive(node: NodeId, { jobs }: TunnelMessageOf<'port.list'>): Promise<void> {
    if (this.#busy.has(node)) return;
    this.#busy.add(node);
    try {
      for (const watched of [...this.#jobs.values()].filter((one) => one.node === node)) {
        const reported = jobs.find(
          ({ job, attempt }) => job === watched.job && attempt === watched.attempt,
        );
        watched.backPorts = backOf(watched).filter((port) => reported?.back.includes(port));
        const isWanted = (port: number): boolean =>
          watched.comeHere || port === watched.forward?.port_there;
        await this.#updatePorts(watched, reported?.listens.filter(isWanted) ?? []);
        const withheld = reported === undefined ? null : withheldNotice(watched, reported);
        if (withheld !== null && watched.withheld === null) watched.notify(withheld);
        watched.withheld = withheld;
      }
    } catch (error) {
      this.#log.warn('the ports of jobs cannot be opened', { error: messageOf(error) });
    } finally {
      this.#busy.delete(node);
    }
  }

  async #updatePorts(watched: Watched, listens: readonly number[]): Promise<void> {
    const { job, opened, closed, reported } = watched;
    for (const [there, one] of opened) {
      if (listens.includes(there)) continue;
      one?.close();
      opened.delete(there);
    }
    for (const there of listens) {
      if (opened.has(there) || closed.has(there)) continue;
      const one = await this.#queue.run('', () => this.#open(watched, there, listens));
      if (this.#jobs.get(job) !== watched) return one?.close();
      opened.set(there, one);
      const line = portNotice(watched, there, one);
      // Test suites open many ephemeral ports, so the user is notified only of the first one of
      // each job.
      const isOneOfMany =
        there >= EPHEMERAL_PORT_MIN && Math.max(...reported.values()) >= EPHEMERAL_PORT_MIN;
      if (reported.has(line) || reported.size >= NOTICES_MAX || isOneOfMany) continue;
      reported.set(line, there);
      watched.notify(line);
    }
  }

  /**
   * Opens the same port here, or else the next free port that the job does not listen on itself.
   */
  async #open(
    { node, job, forward }: Watched,
    there: number,
    others: readonly number[],
  ): Promise<OpenPort | null> {
    const first = there > ROOT_PORT_MAX ? there + 1 : there + ROOT_PORT_SHIFT;
    const next = Array.from({ length: PORTS_TRIED_MAX }, (_, at) => first + at);
    const same = there > ROOT_PORT_MAX || forward !== undefined ? [there] : [];
    const free = next.filter((one) => one <= PORT_MAX && !others.includes(one));
    for (const port of forward?.port === undefined ? [...same, ...free] : [forward.port]) {
      const taken = await system.listeningPorts([port]);
      if (taken.has(port)) continue;
      const to = { node, job, port: there };
      const close = await listenOnLoopback(
        port,
        (socket) => this.#tunnels.forward(socket, to),
        this.#log,
      );
      if (close !== null) return { port, close };
    }
    return null;
  }

  readonly #poll = (): void => {
    const all = [...this.#jobs.values()];
    // To answer, a node scans all its processes. So it is not asked while all its jobs are very
    // young.
    const older = all.filter(({ sinceMs }) => nowMs() - sinceMs >= POLL_MS_MIN / 2);
    for (const node of new Set(older.map((one) => one.node))) {
      const asked = all.filter((one) => one.node === node).slice(0, JOBS_ASKED_MAX);
      const jobs = asked.map((one) => ({
        ...attemptKey(one),
        back: backOf(one),
        forward: one.forward?.port_there,
      }));
      if (!this.#busy.has(node)) this.#tunnels.linkTo(node)?.send({ t: 'port.ask', jobs });
    }
    const youngest = all.at(-1);
    const pauseMs = Math.min(
      POLL_MS_MAX,
      Math.max(POLL_MS_MIN, (nowMs() - (youngest?.sinceMs ?? 0)) / AGE_PER_POLL),
    );
    this.#timer = youngest === undefined ? null : setTimeout(this.#poll, pauseMs).unref();
  };
}

const backOf = ({ back, closed }: Watched): number[] => back.filter((port) => !closed.has(port));

function portNotice(
  { name: node, forward }: RemoteJob,
  there: number,
  here: OpenPort | null,
): string {
  const taken = (port: number): string =>
    `${port} is taken here${port > ROOT_PORT_MAX ? '' : ', or only for root'}`;
  if (here === null) {
    const why =
      forward?.port === undefined
        ? `none of ${PORTS_TRIED_MAX} ports is free`
        : taken(forward.port);
    return `port ${there} of ${node} is not open here: ${why}`;
  }
  const isLow = there <= ROOT_PORT_MAX && forward === undefined;
  const why = isLow ? `no port below ${ROOT_PORT_MAX + 1} is taken unasked` : taken(there);
  const other =
    here.port === there
      ? ''
      : `, port ${there}${forward?.port === undefined ? `, since ${why}` : ''}`;
  return `localhost:${here.port} leads to ${node}${other}; \`${cliCommand(`ports close ${here.port}`)}\` frees it`;
}

function withheldNotice(
  { name, comeHere, forward }: RemoteJob,
  { listens, unlisted }: TunnelMessageOf<'port.list'>['jobs'][number],
): string | null {
  if (forward !== undefined && !listens.includes(forward.port_there))
    return `${name} opens no port by hand: it runs an earlier release, no longer takes your jobs (exec.accept), or restricts commands (exec.user, exec.mode, exec.deny)`;
  if (!comeHere || unlisted === undefined) return null;
  const remedy = `\`${cliCommand(`ports open ${name}:${unlisted}`)}\` opens one more`;
  return `at most ${PORTS_MAX} ports of a job open here, so those from ${unlisted} on stay closed; ${remedy}`;
}
