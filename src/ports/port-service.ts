import type { NodeId } from '../util/index.ts';
import type { TunnelMessage } from '../protocol/ports.ts';
import { ExecutorPorts, type ExecutorPortsOptions } from './executor-ports.ts';
import { OriginPorts } from './origin-ports.ts';
import { type Destination, type TunnelLink, Tunnels } from './tunnels.ts';

/** Joins the parts that handle TCP ports of jobs: the origin's side, the executor's side, and the connections. */
export class PortService {
  readonly tunnels: Tunnels;
  readonly origin: OriginPorts;
  readonly executor: ExecutorPorts;

  constructor(options: ExecutorPortsOptions & { readonly link: (node: NodeId) => TunnelLink | null }) {
    const admit = (asked: Destination) => this.origin.admit(asked) ?? this.executor.admit(asked);
    this.tunnels = new Tunnels({ ...options, admit });
    this.origin = new OriginPorts(this.tunnels, options.log);
    this.executor = new ExecutorPorts(options, this.tunnels);
  }

  receive(from: NodeId, message: TunnelMessage): void {
    if (message.t === 'port.ask') void this.executor.answer(from, message);
    else if (message.t === 'port.list') void this.origin.receive(from, message);
    else this.tunnels.receive(from, message);
  }

  stop(): void {
    this.origin.stop();
    this.executor.stop();
    this.tunnels.resetAll();
  }
}
