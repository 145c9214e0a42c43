import type { NodeId } from '../util/index.ts';
import type { TunnelMessage } from '../protocol/ports.ts';
import { ExecutorPorts, type ExecutorPortsOptions } from './executor-ports.ts';
import { OriginPorts } from './origin-ports.ts';
import { type Holder, PortHolders } from './port-holders.ts';
import type { HeldPort } from './taken-ports.ts';
import { type Destination, type TunnelLink, Tunnels } from './tunnels.ts';
import { UsersServers, type UsersServersOptions } from './users-servers.ts';

interface PortServiceOptions extends ExecutorPortsOptions, UsersServersOptions {
  readonly nameIfKnown: (node: NodeId) => string;
  readonly link: (node: NodeId) => TunnelLink | null;
}

/**
 * Joins all that handles TCP ports of jobs: the origin's side, the executor's side, and the
 * connections.
 */
export class PortService {
  readonly tunnels: Tunnels;
  readonly origin: OriginPorts;
  readonly executor: ExecutorPorts;
  readonly servers: UsersServers;
  readonly #options: PortServiceOptions;

  constructor(options: PortServiceOptions) {
    this.#options = options;
    const admit = (asked: Destination) => this.origin.admit(asked) ?? this.executor.admit(asked);
    this.tunnels = new Tunnels({ ...options, admit });
    this.executor = new ExecutorPorts(options, this.tunnels);
    const heldByOthers = () => this.executor.listed(options.nameIfKnown);
    this.origin = new OriginPorts(this.tunnels, options.log, heldByOthers);
    const holders = new PortHolders({ ...options, tunnelAt: (port) => this.#tunnelAt(port) });
    this.servers = new UsersServers(options, holders);
  }

  #tunnelAt(port: number): Holder | null {
    const cameHere = this.origin.heldHere().find((held) => held.port === port);
    if (cameHere !== undefined) return { kind: 'jobs', jobs: [cameHere.job] };

    const jobs = this.executor.jobsLedBackAt(port);
    return jobs.length === 0 ? null : { kind: 'way back', jobs };
  }

  receive(from: NodeId, message: TunnelMessage): void {
    if (message.t === 'port.ask') void this.executor.answer(from, message);
    else if (message.t === 'port.list') void this.origin.receive(from, message);
    else this.tunnels.receive(from, message);
  }

  /** The ports that this daemon holds for jobs, in either direction. */
  held(): HeldPort[] {
    return [...this.origin.heldHere(), ...this.executor.held(this.#options.nameIfKnown)];
  }

  stop(): void {
    this.origin.stop();
    this.executor.stop();
    this.tunnels.resetAll();
  }
}
