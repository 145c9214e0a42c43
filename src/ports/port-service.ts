import { type NodeId, unreachable } from '../util/index.ts';
import type { TunnelMessage } from '../protocol/ports.ts';
import { ExecutorPorts, type ExecutorPortsOptions } from './executor-ports.ts';
import { OriginPorts } from './origin-ports.ts';
import { type TunnelLink, Tunnels } from './tunnels.ts';

/** Joins the parts that handle TCP ports of jobs: the origin's side, the executor's side, and the connections. */
export class PortService {
  readonly tunnels: Tunnels;
  readonly origin: OriginPorts;
  readonly executor: ExecutorPorts;

  constructor(options: ExecutorPortsOptions & { readonly link: (node: NodeId) => TunnelLink | null }) {
    this.tunnels = new Tunnels({
      ...options,
      admit: (asked) => this.origin.admit(asked) ?? this.executor.admit(asked),
    });
    this.origin = new OriginPorts(this.tunnels, options.log);
    this.executor = new ExecutorPorts(options, this.tunnels);
  }

  receive(from: NodeId, message: TunnelMessage): void {
    switch (message.t) {
      case 'port.ask':
        return void this.executor.answer(from, message);
      case 'port.list':
        return void this.origin.receive(from, message);
      case 'port.connect':
      case 'port.done':
        return this.tunnels.receive(from, message);
      default:
        unreachable(message);
    }
  }

  stop(): void {
    this.origin.stop();
    this.executor.stop();
    this.tunnels.cutAll();
  }
}
