// Finds out who listens on a port of this machine: a job that runs here, this daemon for a job on
// another node, or somebody else.
import { system } from '../platform/system/this-system.ts';
import type { JobTree } from '../processes/index.ts';
import { type JobId, sharedRuns } from '../util/index.ts';
import { searchListeners } from './job-listeners.ts';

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

const holderOf = (jobs: readonly JobId[]): Holder =>
  jobs.length === 0 ? { kind: 'no job' } : { kind: 'jobs', jobs };

export class PortHolders {
  readonly #options: PortHoldersOptions;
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
    const sockets = await system.listeningPorts(ports);
    const mayBeOfJob = hadJobs || running().length > 0;

    const holders = new Map<number, Holder>();
    const socketsToSearch = new Map<number, string>();
    for (const port of ports) {
      const socket = sockets.get(port);
      if (socket === undefined) continue;
      const tunnel = tunnelAt(port) ?? tunnelsBefore.get(port);
      const holder = tunnel ?? (mayBeOfJob ? null : holderOf([]));
      if (holder === null) socketsToSearch.set(port, socket);
      else holders.set(port, holder);
    }
    if (socketsToSearch.size === 0) return holders;

    const found = await this.#find(socketsToSearch);
    return new Map([...holders, ...found]);
  }

  async #find(sockets: ReadonlyMap<number, string>): Promise<ReadonlyMap<number, Holder>> {
    const found = await this.#search();
    const socketsAfter = await system.listeningPorts([...sockets.keys()]);

    const holders = new Map<number, Holder>();
    for (const [port, socket] of sockets) {
      const jobs = found.flatMap(({ tree, listeners }) =>
        listeners.some((one) => one.port === port) ? [tree.job] : [],
      );
      // Tests open and close their ports all the time, and the search misses a socket that closes.
      if (jobs.length === 0 && socketsAfter.get(port) !== socket) continue;
      holders.set(port, holderOf(jobs));
    }
    return holders;
  }
}
