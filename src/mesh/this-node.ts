import type { Logger, NodeId } from '../util/index.ts';
import type { Timings } from '../protocol/timings.ts';
import type { Mesh } from './mesh.ts';
import type { MachineLoop } from '../platform/machine-loop.ts';
import type { NodeProbe } from '../platform/machine/system-probe.ts';
import type { Launcher, Runner, RunRequest } from '../processes/index.ts';
import type { LoginEnvironment } from '../platform/machine/machine-interface.ts';
import type { Config } from '../settings/config-schema.ts';
import type { Home } from '../settings/home-paths.ts';
import type { Peer } from './link-table.ts';
import type { Facts } from '../protocol/mesh/facts.ts';
import type { AuditLog } from './audit/audit-log.ts';

/**
 * What all services of the daemon share. The options of each extend this with the other services
 * that it uses.
 */
export interface ThisNode {
  readonly home: Home;
  readonly config: Config;
  readonly timings: Timings;
  readonly log: Logger;
  readonly audit: AuditLog;
  readonly loop: MachineLoop;
  readonly name: string;
  readonly login: LoginEnvironment;
  /** The account that commands run as; null: the daemon's own. */
  readonly user: RunRequest['user'];
  readonly probe: NodeProbe;
  readonly launcher: Launcher;
  /** The id of this node, which gets a new one when it leaves a mesh. */
  readonly self: () => NodeId;
  /**
   * The present mesh.
   * @throws MeshError while the node is between two meshes
   */
  readonly mesh: () => Mesh;
  /** Null also if the node has another protocol. Only an upgrade uses `mesh().links` for such a one. */
  readonly link: (node: NodeId) => Peer | null;
  /** Null while the runner is being started again. */
  readonly runner: () => Runner | null;
  readonly facts: () => Facts;
  /** The facts of any node, also of this one; null if no record of that node has arrived. */
  readonly factsOfNode: (node: NodeId) => Facts | null;
  /** '' if the node is no member, or if no record of it has arrived. */
  readonly nameIfKnown: (node: NodeId) => string;
  readonly hasThisPlatform: (node: NodeId) => boolean;
}
