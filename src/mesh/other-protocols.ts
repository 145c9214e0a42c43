import type { Load } from '../protocol/mesh/facts.ts';
import { PROTOCOL } from '../protocol/version.ts';
import { type NodeId, VERSION } from '../util/index.ts';
import type { Member } from './rules/membership/membership-types.ts';
import type { TrustSet } from './rules/trust/trust-set.ts';
import {
  isOlder,
  type UpgradeAdvice,
  upgradeAdvice,
  type VersionedNode,
} from './rules/upgrade-advice.ts';

interface Members {
  readonly trust: TrustSet;
  readonly load: Load;
  member(id: NodeId): Member | null;
  nameOf(id: NodeId): string;
}

/**
 * Knows which members have another protocol, and says what to do about it.
 * A member's protocol is remembered while it is away, so that no job waits for it.
 */
export class OtherProtocols {
  readonly #mesh: Members;
  readonly #self: NodeId;
  readonly #protocols = new Map<NodeId, number>();

  constructor(mesh: Members, self: NodeId) {
    this.#mesh = mesh;
    this.#self = self;
  }

  /** @returns whether this is news */
  note(id: NodeId, protocol: number): boolean {
    if (!this.#mesh.trust.members.has(id) || this.protocolOf(id) === protocol) return false;
    this.#protocols.set(id, protocol);
    return true;
  }

  /** Null if the member has not been heard since this node started. */
  protocolOf(id: NodeId): number | null {
    return id === this.#self ? PROTOCOL : (this.#protocols.get(id) ?? null);
  }

  /** Null unless the member is known to have another protocol. */
  adviceOn(id: NodeId): UpgradeAdvice | null {
    if ((this.protocolOf(id) ?? PROTOCOL) === PROTOCOL) return null;
    return this.#advice(id);
  }

  /** Like `adviceOn`, but also for a member of this protocol that has another version. */
  adviceOnVersionOf(id: NodeId): UpgradeAdvice | null {
    const self = this.#describe(this.#self);
    const other = this.#describe(id);
    return isOlder(self, other) || isOlder(other, self) ? this.#advice(id) : null;
  }

  #advice(id: NodeId): UpgradeAdvice {
    const members = [...this.#mesh.trust.members.keys()].map((member) => this.#describe(member));
    return upgradeAdvice(this.#describe(this.#self), this.#describe(id), members);
  }

  #describe(id: NodeId): VersionedNode {
    const isSelf = id === this.#self;
    const member = this.#mesh.member(id);
    return {
      name: this.#mesh.nameOf(id),
      isSelf,
      version: isSelf ? VERSION : (member?.facts.version ?? null),
      protocol: this.protocolOf(id),
      isAdmin: this.#mesh.trust.members.get(id)?.roles.includes('admin') === true,
      isCluster: (isSelf ? this.#mesh.load : member?.load)?.cluster !== undefined,
    };
  }
}
