// Finds out who listens on a port of this machine: a job that runs here, this daemon for a job on
// another node, or somebody else.
import { system } from '../platform/system/this-system.ts';
import { nowMs } from '../platform/machine-loop.ts';
import type { JobTree } from '../processes/index.ts';
import { type JobId, RecentMap, sharedRuns } from '../util/index.ts';
import { searchListeners } from './job-listeners.ts';

/**
 * A search reads all processes, so its result is kept for as long as the socket is the same. Where
 * the system does not tell sockets apart, this bounds how long it may be wrong.
 */
const KEPT_MS_MAX = 5000;
const PORTS_KEPT_MAX = 256;

export type Holder =
  /** A process of these jobs listens, or the port leads to such a process on another node. */
  | { readonly kind: 'jobs'; readonly jobs: readonly JobId[] }
  /** The port leads back to the origin of these jobs, which run here. */
  | { readonly kind: 'way back'; readonly jobs: readonly JobId[] }
  | { readonly kind: 'no job' };

interface PortHoldersOptions {
  readonly running: () => readonly JobTree[];
  /** For whom this daemon itself listens on a port; null if it does not. */
  readonly tunnelAt: (port: number) => Holder | null;
}

interface Searched {
  /** What tells the listening socket from a later one at the same port. */
  readonly socket: string;
  readonly jobs: readonly JobId[];
  readonly atMs: number;
}

const holderOf = (jobs: readonly JobId[]): Holder =>
  jobs.length === 0 ? { kind: 'no job' } : { kind: 'jobs', jobs };

export class PortHolders {
  readonly #options: PortHoldersOptions;
  readonly #searched = new RecentMap<number, Searched>(PORTS_KEPT_MAX);
  readonly #search = sharedRuns(() => searchListeners(this.#options.running()));

  constructor(options: PortHoldersOptions) {
    this.#options = options;
  }

  /** The holders of those ports on which something listens. Rejects if the system does not answer. */
  async of(ports: readonly number[]): Promise<ReadonlyMap<number, Holder>> {
    const { running, tunnelAt } = this.#options;
    // A job may begin or end while the system is asked, so jobs are looked at before and after.
    const tunnelsBefore = new Map(ports.map((port) => [port, tunnelAt(port)]));
    const hadJobs = running().length > 0;
    const sockets = await system.listeningSockets(ports);
    const mayBeOfJob = hadJobs || running().length > 0;

    const holders = new Map<number, Holder>();
    const socketsToSearch = new Map<number, string>();
    for (const port of ports) {
      const socket = sockets.get(port);
      if (socket === undefined) {
        this.#searched.delete(port);
        continue;
      }
      const tunnel = tunnelAt(port) ?? tunnelsBefore.get(port);
      const holder = tunnel ?? (mayBeOfJob ? this.#remembered(port, socket) : holderOf([]));
      if (holder === null) socketsToSearch.set(port, socket);
      else holders.set(port, holder);
    }
    if (socketsToSearch.size === 0) return holders;

    const found = await this.#find(socketsToSearch);
    return new Map([...holders, ...found]);
  }

  #remembered(port: number, socket: string): Holder | null {
    const last = this.#searched.get(port);
    if (last?.socket !== socket || nowMs() - last.atMs > KEPT_MS_MAX) return null;

    const runningJobs = this.#options.running().map(({ job }) => job);
    return last.jobs.every((job) => runningJobs.includes(job)) ? holderOf(last.jobs) : null;
  }

  async #find(sockets: ReadonlyMap<number, string>): Promise<ReadonlyMap<number, Holder>> {
    const found = await this.#search();
    const socketsAfter = await system.listeningSockets([...sockets.keys()]);

    const holders = new Map<number, Holder>();
    for (const [port, socket] of sockets) {
      const jobs = found.flatMap(({ tree, listeners }) =>
        listeners.some((one) => one.port === port) ? [tree.job] : [],
      );
      // Tests open and close their ports all the time, and the search misses a socket that closes.
      if (jobs.length === 0 && socketsAfter.get(port) !== socket) continue;
      this.#searched.set(port, { socket, jobs, atMs: nowMs() });
      holders.set(port, holderOf(jobs));
    }
    return holders;
  }
}
