import { MeshError, type MeshId, type NodeId } from '../../../util/index.ts';
import type { Facts } from '../../../protocol/mesh/facts.ts';
import {
  type MemberAddress,
  type MemberRecord,
  INCARNATION_MAX,
  RECORD_BYTES_MAX,
} from '../../../protocol/mesh/membership.ts';
import type { MembershipEffect } from './membership-types.ts';
import { recordText, recordFits, type SignedRecord } from './record.ts';

/**
 * What this node says of itself. Each change is signed, then announced. A higher incarnation
 * overrides older claims.
 *
 * 1. An incarnation is announced only once it is on the disk (`persisted`).
 * 2. At most one signature and one write are under way. Changes made meanwhile go into the next
 *    record.
 * 3. After `leave` every record says `left`.
 */
export class SelfRecord {
  readonly #mesh: MeshId;
  readonly #id: NodeId;
  #incarnation: number;
  #version = 0;
  #claim: 'here' | 'left' = 'here';
  #content: Pick<MemberRecord, 'facts' | 'addresses'> | null = null;
  /** The record that is being signed. Its version is the token of that effect. */
  #signing: MemberRecord | null = null;
  #changedSinceSigning = false;
  #incarnationBeingStored: number | null = null;
  #announced: SignedRecord | null = null;

  constructor(mesh: MeshId, id: NodeId, incarnation: number) {
    this.#mesh = mesh;
    this.#id = id;
    this.#incarnation = incarnation;
  }

  /**
   * The newest stored incarnation. The announced record may still carry the one before while a
   * signature is made.
   */
  get incarnation(): number {
    return this.#incarnation;
  }

  get version(): number {
    return this.#version;
  }

  get announced(): SignedRecord | null {
    return this.#announced;
  }

  /**
   * Announces new facts or addresses.
   * @throws MeshError `limit`, with nothing changed, if they are too large
   */
  change(facts: Facts, addresses: readonly MemberAddress[]): MembershipEffect[] {
    const content = { facts, addresses: [...addresses] };
    if (!recordFits(this.#buildRecord(content))) {
      const what = `this node's facts exceed ${RECORD_BYTES_MAX} bytes and were not announced`;
      throw new MeshError('limit', `${what}: give it fewer or shorter labels`);
    }
    this.#content = content;
    return this.#sign();
  }

  /** Asks to store an incarnation above the given one. `persisted` then announces it. */
  raiseAbove(incarnation: number): MembershipEffect[] {
    const next = Math.max(incarnation, this.#incarnation) + 1;
    if (next > INCARNATION_MAX || this.#claim === 'left') return [];
    if (this.#incarnationBeingStored !== null && this.#incarnationBeingStored >= next) return [];
    this.#incarnationBeingStored = next;
    return [{ kind: 'persist_incarnation', incarnation: next }];
  }

  persisted(incarnation: number): MembershipEffect[] {
    if (incarnation === this.#incarnationBeingStored) this.#incarnationBeingStored = null;
    if (incarnation <= this.#incarnation) return [];
    this.#incarnation = incarnation;
    return this.#sign();
  }

  persistFailed(incarnation: number): void {
    if (incarnation === this.#incarnationBeingStored) this.#incarnationBeingStored = null;
  }

  leave(): MembershipEffect[] {
    if (this.#claim === 'left') return [];
    this.#claim = 'left';
    // This node was never announced, so nobody needs to be told.
    if (this.#content === null) return [{ kind: 'left_announced' }];
    return this.#sign();
  }

  /** @returns the record to announce now, or null if the signature is no longer wanted */
  signed(
    token: number,
    sig: string,
  ): { readonly record: SignedRecord | null; readonly effects: MembershipEffect[] } {
    const record = this.#signing;
    if (record?.version !== token) return { record: null, effects: [] };
    this.#signing = null;
    const effects = this.#changedSinceSigning ? this.#sign() : [];
    this.#announced = { record, sig };
    return { record: this.#announced, effects };
  }

  #sign(): MembershipEffect[] {
    if (this.#content === null) return [];
    this.#changedSinceSigning = this.#signing !== null;
    if (this.#changedSinceSigning) return [];
    this.#version += 1;
    this.#signing = this.#buildRecord(this.#content);
    return [{ kind: 'sign', token: this.#version, text: recordText(this.#signing) }];
  }

  #buildRecord({ addresses, facts }: Pick<MemberRecord, 'facts' | 'addresses'>): MemberRecord {
    const stamp = { incarnation: this.#incarnation, version: this.#version };
    return { mesh: this.#mesh, id: this.#id, ...stamp, state_claim: this.#claim, addresses, facts };
  }
}
