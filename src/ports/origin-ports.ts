import type { Socket } from 'node:net';
import {
  type AttemptKey,
  type JobId,
  type Logger,
  type NodeId,
  attemptKey,
  JOB_ID_CHARS,
  KeyedQueue,
  MeshError,
  messageOf,
  cliCommand,
} from '../util/index.ts';
import { system } from '../platform/system/this-system.ts';
import type { ApiResults, ListedPort, PortOfOtherNode } from '../protocol/control-reports.ts';
import type { ContainerSearch } from '../protocol/jobs/containers.ts';
import type { JobPort } from '../protocol/jobs/job-record.ts';
import { type JobSpec, PORTS_MAX } from '../protocol/jobs/job-spec.ts';
import { JOBS_ASKED_MAX, type TunnelMessageOf } from '../protocol/ports.ts';
import { nowMs } from '../platform/machine-loop.ts';
import { EPHEMERAL_PORT_MIN, listenOnLoopback, LOCALHOST, type LoopbackHost } from './loopback.ts';
import { portNotice, portsToTry } from './rules/origin-port.ts';
import type { HeldPort } from './taken-ports.ts';
import { type Destination, type Tunnels } from './tunnels.ts';

/**
 * Executors are polled at a twentieth of the youngest job's age, within these bounds: servers
 * mostly start early.
 */
const POLL_MS_MIN = 200;
const POLL_MS_MAX = 1000;
const AGE_PER_POLL = 20;
const NOTICES_MAX = 8;
/** How long connections through a port that leads back may go on after its last job has ended. */
const LAST_BYTES_MS = 5000;

/** An attempt of this origin that runs on another node. */
interface RemoteJob extends AttemptKey {
  readonly node: NodeId;
  /** The name of that node. */
  readonly name: string;
  /** Whether the ports on which the job listens are opened on this machine automatically. */
  readonly comeHere: boolean;
  /** The job names ports that nobody serves here, so it matters whether it opens them itself. */
  readonly mayMissServers?: boolean;
  /** The ports of this machine that the job may reach. */
  readonly back: readonly number[];
  /**
   * Set by `ports open`: `port` here, or else a free one, leads to `port_there`, whoever listens on
   * that.
   */
  readonly forward?: JobSpec['forward'];
  /** Set if the ports that the job's containers publish count as its own. */
  readonly containers?: ContainerSearch | undefined;
  /** Shows a notice to the job's client, if the job has one. */
  readonly notify: (line: string) => void;
}

interface OpenPort {
  readonly port: number;
  readonly close: () => void;
}

type ReportOfJob = TunnelMessageOf<'port.list'>['jobs'][number];
type PortOfJob = ListedPort & { readonly job: JobId };

interface Watched extends RemoteJob {
  readonly sinceMs: number;
  /**
   * Maps each port of the job on its node to the port that is open here, or to null if none was
   * free.
   */
  readonly opened: Map<number, OpenPort | null>;
  /** The ports on which the job listens there, according to the executor's last report. */
  listening: readonly number[];
  /** The ports there that the user has closed. They stay closed, even if the job listens anew. */
  readonly closed: Set<number>;
  /** The notices that were sent to the job's client, each with the job's port that it is about. */
  readonly notified: Map<string, number>;
  /**
   * The ports that the executor forwards to this machine for the job, according to its last report.
   */
  confirmedBack: readonly number[];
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
  readonly #heldByOthers: () => readonly PortOfOtherNode[];
  readonly #jobs = new Map<JobId, Watched>();
  /** Ports are opened one at a time, so that two jobs do not try for the same free port. */
  readonly #queue = new KeyedQueue();
  /** The nodes whose last list is still being worked on. They are not asked meanwhile. */
  readonly #busyNodes = new Set<NodeId>();
  #timer: NodeJS.Timeout | null = null;

  /** @param heldByOthers the ports of this machine that `report` lists apart from its own */
  constructor(tunnels: Tunnels, log: Logger, heldByOthers = (): readonly PortOfOtherNode[] => []) {
    this.#heldByOthers = heldByOthers;
    this.#tunnels = tunnels;
    this.#log = log;
  }

  /**
   * Call this when an attempt is sent or reattached. Its ports stay open while its link is lost.
   */
  watch(remote: RemoteJob): void {
    if (this.#jobs.get(remote.job)?.attempt === remote.attempt) return;
    this.forget(remote.job);

    const usesPorts = remote.comeHere || remote.back.length > 0 || remote.forward !== undefined;
    if (!usesPorts && remote.mayMissServers !== true) return;

    this.#jobs.set(remote.job, {
      ...remote,
      sinceMs: nowMs(),
      opened: new Map(),
      listening: [],
      closed: new Set(),
      notified: new Map(),
      confirmedBack: [],
      withheld: null,
    });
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
      if (this.admit({ node, port }) === null)
        this.#tunnels.resetPort(node, port, { wereOffered: false });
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
    return { ports: openPortsOf(watched), notices: validNoticesOf(watched) };
  }

  /** The notice on a port of that node, once a job has tried to open it here; else null. */
  noticeOn(node: NodeId, there: number): string | null {
    const watched = this.#jobsOn(node).find((one) => one.comeHere && one.opened.has(there));
    return watched ? noticeOf(watched, there, watched.opened.get(there) ?? null) : null;
  }

  /**
   * Whether this port is forwarded to a job's same port on `node`, or is that job's own if `node`
   * is this machine.
   */
  isForwardedTo(node: NodeId, port: number): boolean {
    const openedHere = this.#jobsOn(node).flatMap(({ opened }) => opened.get(port) ?? []);
    return openedHere.some((here) => here.port === port || this.#isThisMachine(node));
  }

  /**
   * Whether a job on `node` finds its server at this port without a way back: the server runs on
   * `node`, or `node` is this machine.
   */
  isServedAt(node: NodeId, job: JobId, port: number): boolean {
    const isPortOfJob = this.#jobs.get(job)?.listening.includes(port) === true;
    return isPortOfJob || this.isForwardedTo(node, port) || this.#isThisMachine(node);
  }

  heldHere(): HeldPort[] {
    return [...this.#jobs.values()].flatMap(({ job, name, opened }) =>
      [...opened.values()].flatMap((one) =>
        one === null ? [] : { port: one.port, job, leadsTo: name, isOwn: true },
      ),
    );
  }

  /** @throws MeshError `bad_argument` if the port to close is not open */
  report(portToClose: number | undefined, commandOf: (job: JobId) => string): ApiResults['ports'] {
    const ofOthers = { held_by_others: this.#heldByOthers() };
    if (portToClose === undefined) return { ports: this.#list(commandOf), ...ofOthers };

    const closed = this.#list(commandOf).filter(({ port }) => port === portToClose);
    this.#close(portToClose, closed);
    return { ports: this.#list(commandOf), closed, ...ofOthers };
  }

  #list(commandOf: (job: JobId) => string): PortOfJob[] {
    const all = [...this.#jobs.values()].flatMap((watched) => {
      const { job, forward } = watched;
      const byHand = forward === undefined ? {} : { by_hand: true as const };
      return openPortsOf(watched).map((port) => ({
        ...port,
        job,
        command: commandOf(job),
        ...byHand,
      }));
    });
    return all.toSorted((one, other) => one.port - other.port);
  }

  #whyNotClosed(port: number): string {
    const holder = this.#heldByOthers().find((held) => held.port === port);
    if (holder === undefined)
      return `port ${port} is not open for a job; nothing was closed. \`${cliCommand('ports')}\` lists those that are`;

    const job = holder.job.slice(0, JOB_ID_CHARS);
    return `port ${port} is held by job ${job} of ${holder.node}; nothing was closed. It is free when that job has ended`;
  }

  #close(port: number, found: readonly PortOfJob[]): void {
    if (found.length === 0) throw new MeshError('bad_argument', this.#whyNotClosed(port));
    for (const { job, port_there: there, leads } of found) {
      const watched = this.#jobs.get(job);
      if (watched === undefined) continue;
      watched.closed.add(there);
      watched.confirmedBack = watched.confirmedBack.filter((one) => one !== there);
      watched.opened.get(there)?.close();
      watched.opened.delete(there);
      this.#tunnels.resetPort(watched.node, there, { wereOffered: leads === 'there' });
    }
  }

  /**
   * An executor may reach the ports named for any of its jobs, since it can't tell which job
   * connects.
   */
  admit({ node, port }: Pick<Destination, 'node' | 'port'>): readonly LoopbackHost[] | null {
    const isNamed = this.#jobsOn(node).some((watched) => wantedBackPortsOf(watched).includes(port));
    return isNamed ? LOCALHOST : null;
  }

  /**
   * Opens and closes ports here to match an executor's `port.list`. A job that is missing from that
   * list has none.
   */
  async receive(node: NodeId, { jobs }: TunnelMessageOf<'port.list'>): Promise<void> {
    if (this.#busyNodes.has(node)) return;
    this.#busyNodes.add(node);
    try {
      for (const watched of this.#jobsOn(node)) {
        const { job, attempt } = watched;
        const report = jobs.find((one) => one.job === job && one.attempt === attempt);
        await this.#applyReport(watched, report);
      }
    } catch (error) {
      this.#log.warn('the ports of jobs cannot be opened', { error: messageOf(error) });
    } finally {
      this.#busyNodes.delete(node);
    }
  }

  async #applyReport(watched: Watched, report: ReportOfJob | undefined): Promise<void> {
    watched.confirmedBack = wantedBackPortsOf(watched).filter((port) =>
      report?.back.includes(port),
    );

    // A container may count for several jobs. Its port opens here for the oldest of them.
    const jobs = this.#jobsOn(watched.node);
    const older = jobs.slice(0, jobs.indexOf(watched)).filter((one) => one.comeHere);
    const isWanted = (port: number): boolean =>
      port === watched.forward?.port_there ||
      (watched.comeHere && !older.some(({ listening }) => listening.includes(port)));
    watched.listening = report?.listens ?? [];
    const listeningThere = watched.listening.filter(isWanted);
    closeAllBut(watched, listeningThere);
    await this.#openMissing(watched, listeningThere);

    const withheld = report === undefined ? null : withheldNotice(watched, report);
    if (withheld !== null && watched.withheld === null) watched.notify(withheld);
    watched.withheld = withheld;
  }

  async #openMissing(watched: Watched, listeningThere: readonly number[]): Promise<void> {
    const { job, opened, closed } = watched;
    for (const there of listeningThere) {
      if (opened.has(there) || closed.has(there)) continue;

      const here = await this.#queue.run('', () => this.#open(watched, there, listeningThere));
      const isForgotten = this.#jobs.get(job) !== watched;
      if (isForgotten) return here?.close();

      opened.set(there, here);
      announcePort(watched, there, here);
    }
  }

  async #open(
    { node, job, forward }: Watched,
    there: number,
    listeningThere: readonly number[],
  ): Promise<OpenPort | null> {
    const onSocket = (socket: Socket): void =>
      this.#tunnels.forward(socket, { node, job, port: there });

    for (const port of portsToTry({ there, forward }, listeningThere)) {
      const takenHere = await system.listeningPorts([port]);
      if (takenHere.has(port)) continue;
      const close = await listenOnLoopback(port, onSocket, this.#log);
      if (close !== null) return { port, close };
    }
    return null;
  }

  readonly #poll = (): void => {
    const all = [...this.#jobs.values()];
    // To answer, a node scans all its processes. So it is not asked while all its jobs are very
    // young.
    const older = all.filter(({ sinceMs }) => nowMs() - sinceMs >= POLL_MS_MIN / 2);
    for (const node of new Set(older.map((one) => one.node)))
      if (!this.#busyNodes.has(node)) this.#askForPorts(node);

    const youngest = all.at(-1);
    this.#timer =
      youngest === undefined ? null : setTimeout(this.#poll, pollPauseMsFor(youngest)).unref();
  };

  #askForPorts(node: NodeId): void {
    const asked = this.#jobsOn(node).slice(0, JOBS_ASKED_MAX);
    const jobs = asked.map((watched) => ({
      ...attemptKey(watched),
      back: wantedBackPortsOf(watched),
      forward: watched.forward?.port_there,
      containers: watched.containers,
    }));
    this.#tunnels.linkTo(node)?.send({ t: 'port.ask', jobs });
  }

  #jobsOn(node: NodeId): Watched[] {
    return [...this.#jobs.values()].filter((watched) => watched.node === node);
  }

  /** Two nodes may run on one machine, and then share its ports. */
  #isThisMachine(node: NodeId): boolean {
    return this.#tunnels.linkTo(node)?.isHere === true;
  }
}

const pollPauseMsFor = ({ sinceMs }: Watched): number =>
  Math.min(POLL_MS_MAX, Math.max(POLL_MS_MIN, (nowMs() - sinceMs) / AGE_PER_POLL));

const wantedBackPortsOf = ({ back, closed }: Watched): number[] =>
  back.filter((port) => !closed.has(port));

function openPortsOf({ name: node, opened, confirmedBack }: Watched): JobPort[] {
  const leadingThere = [...opened].flatMap(([there, here]): JobPort[] =>
    here === null ? [] : [{ port: here.port, port_there: there, node, leads: 'there' }],
  );
  const leadingHere = confirmedBack.map((port): JobPort => ({
    port,
    port_there: port,
    node,
    leads: 'here',
  }));
  return [...leadingThere, ...leadingHere];
}

function closeAllBut({ opened }: Watched, listeningThere: readonly number[]): void {
  for (const [there, here] of opened) {
    if (listeningThere.includes(there)) continue;
    here?.close();
    opened.delete(there);
  }
}

const noticeOf = ({ name, forward }: RemoteJob, there: number, here: OpenPort | null): string =>
  portNotice({ there, forward }, here?.port ?? null, name);

/** Tells the job's client of a port, unless it knows, or has been told of too many. */
function announcePort(watched: Watched, there: number, here: OpenPort | null): void {
  const { notified } = watched;
  const line = noticeOf(watched, there, here);
  // Test suites open many ephemeral ports, so the user is notified only of the first one of each
  // job.
  const isOneOfMany =
    there >= EPHEMERAL_PORT_MIN && Math.max(...notified.values()) >= EPHEMERAL_PORT_MIN;
  if (notified.has(line) || notified.size >= NOTICES_MAX || isOneOfMany) return;

  notified.set(line, there);
  watched.notify(line);
}

function validNoticesOf(watched: Watched): string[] {
  const { opened, notified, withheld } = watched;
  const ofPorts = [...opened].map(([there, here]) => noticeOf(watched, there, here));
  const shown = ofPorts.filter((line) => notified.has(line));
  return withheld === null ? shown : [...shown, withheld];
}

function withheldNotice(
  { name, comeHere, forward }: RemoteJob,
  { listens, unlisted: firstUnlisted }: ReportOfJob,
): string | null {
  if (forward !== undefined && !listens.includes(forward.port_there))
    return `${name} opens no port by hand: it no longer takes your jobs (exec.accept), or restricts commands (exec.user, exec.mode, exec.deny)`;
  if (!comeHere || firstUnlisted === undefined) return null;
  const remedy = `\`${cliCommand(`ports open ${name}:${firstUnlisted}`)}\` opens one more`;
  return `at most ${PORTS_MAX} ports of a job open here, so those from ${firstUnlisted} on stay closed; ${remedy}`;
}
