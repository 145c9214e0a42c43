import type { MachineLoop } from '../platform/machine-loop.ts';
import type { QueryMessage } from '../protocol/jobs/job-query.ts';
import type { JobMessage } from '../protocol/jobs/jobs.ts';
import type { Homes } from '../protocol/mesh/hello.ts';
import type { TunnelMessage } from '../protocol/ports.ts';
import type { TreeMessage } from '../protocol/sync/tree-session.ts';
import type { Home } from '../settings/home-paths.ts';
import type { Logger, MeshId, NodeId, Random } from '../util/index.ts';
import type { Discovery } from './discovery/discovery.ts';
import type { LoadedIdentity } from './identity/identity.ts';
import type { VerifiedStatement } from './rules/trust/authority.ts';
import type { Address, PairContext } from './transport/link-interface.ts';

export interface MeshOptions {
  readonly home: Home;
  readonly loop: MachineLoop;
  readonly log: Logger;
  readonly random: Random;
  readonly identity: LoadedIdentity;
  readonly meshId: MeshId;
  readonly statements: readonly VerifiedStatement[];
  /**
   * The user's decision when this node joined: it takes no jobs of others, whatever its grant says.
   */
  readonly submitOnly: boolean;
  readonly name: string;
  readonly productVersion: string;
  /** Whether commands on this node see a project at the same path as on its origin. */
  readonly ownPaths: () => boolean;
  readonly homes: Homes;
  readonly listen: Address;
  readonly peers: readonly Address[];
  /** Null with `--no-mdns`. */
  readonly discovery: Discovery | null;
  readonly onPair: (request: unknown, context: PairContext) => unknown;
  readonly onJob: (from: NodeId, message: JobMessage) => void;
  readonly onQuery: (from: NodeId, message: QueryMessage) => void;
  readonly onWorkspace: (from: NodeId, message: TreeMessage) => void;
  readonly onPort: (from: NodeId, message: TunnelMessage) => void;
  /** Like all messages but those of an upgrade, these two come only for peers of this protocol. */
  readonly onPeerUp: (peer: NodeId) => void;
  readonly onPeerDown: (peer: NodeId, heardAtMs: number) => void;
  /** The link to a peer of another protocol has ended, maybe during a step of its upgrade. */
  readonly onOtherPeerDown: (peer: NodeId) => void;
  /** A member, its load or a link changed, so jobs that wait may find a node now. */
  readonly onChanged: () => void;
  /** Members lost their rights: their jobs here must end at once. */
  readonly onRevoked: () => void;
}
