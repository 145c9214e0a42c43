import { MeshError, type MeshId, type NodeId } from '../../../util/index.ts';
import type { Facts } from '../../../protocol/facts.ts';
import {
  INCARNATION_MAX,
  RECORD_BYTES_MAX,
  type MemberAddress,
  type MemberRecord,
} from '../../../protocol/membership.ts';
import type { MembershipEffect } from './membership-types.ts';
import { recordBytes, recordFits, type SignedRecord } from './record.ts';

/**
 * This node's own member record. Each change is signed and then announced.
 *
 * 1. An incarnation is announced only once it is on the disk (`persisted`).
 * 2. At most one signature and one write are under way. Changes made meanwhile go into the next record.
 * 3. After `leave` every record says `left`.
 */
export class SelfRecord {
  readonly #mesh: MeshId;
  readonly #id: NodeId;
  #incarnation: number;
  #version = 0;
  #claim: 'here' | 'left' = 'here';
  #wanted: { readonly facts: Facts; readonly addresses: readonly MemberAddress[] } | null = null;
  #signing: { readonly token: number; readonly record: MemberRecord } | null = null;
  #changedSinceSigning = false;
  #persisting: number | null = null;
  #announced: SignedRecord | null = null;
  #nextToken = 1;

  constructor(mesh: MeshId, id: NodeId, incarnation: number) {
    this.#mesh = mesh;
    this.#id = id;
    this.#incarnation = incarnation;
  }

  /** The newest stored incarnation. The announced record may still carry the one before while a signature is made. */
  get incarnation(): number {
    return this.#incarnation;
  }

  get announced(): SignedRecord | null {
    return this.#announced;
  }

  get leaving(): boolean {
    return this.#claim === 'left';
  }

  /** Announces new facts or addresses. @throws MeshError `limit`, with nothing changed, if they are too large */
  change(facts: Facts, addresses: readonly MemberAddress[]): MembershipEffect[] {
    const before = this.#wanted;
    this.#wanted = { facts, addresses };
    if (!recordFits(this.#buildRecord(this.#wanted))) {
      this.#wanted = before;
      throw new MeshError(
        'limit',
        `this node's facts exceed ${RECORD_BYTES_MAX} bytes and were not announced: give it fewer or shorter labels`,
      );
    }
    return this.#sign();
  }

  /** Asks to store an incarnation above the given one. `persisted` then announces it. */
  raiseAbove(incarnation: number): MembershipEffect[] {
    const next = Math.max(incarnation, this.#incarnation) + 1;
    if (next > INCARNATION_MAX || this.leaving) return [];
    if (this.#persisting !== null && this.#persisting >= next) return [];
    this.#persisting = next;
    return [{ kind: 'persist_incarnation', incarnation: next }];
  }

  persisted(incarnation: number): MembershipEffect[] {
    if (incarnation === this.#persisting) this.#persisting = null;
    if (incarnation <= this.#incarnation) return [];
    this.#incarnation = incarnation;
    return this.#sign();
  }

  persistFailed(incarnation: number): void {
    if (incarnation === this.#persisting) this.#persisting = null;
  }

  leave(): MembershipEffect[] {
    if (this.leaving) return [];
    this.#claim = 'left';
    // This node was never announced, so nobody needs to be told.
    if (this.#wanted === null) return [{ kind: 'left_announced' }];
    return this.#sign();
  }

  /** @returns the record to announce now, or null if the signature is no longer wanted */
  signed(token: number, sig: string): { readonly record: SignedRecord | null; readonly effects: MembershipEffect[] } {
    if (this.#signing === null || token !== this.#signing.token) return { record: null, effects: [] };
    const { record } = this.#signing;
    this.#signing = null;
    const effects = this.#changedSinceSigning ? this.#sign() : [];
    this.#announced = { record, sig };
    return { record: this.#announced, effects };
  }

  #sign(): MembershipEffect[] {
    if (this.#wanted === null) return [];
    if (this.#signing !== null) {
      this.#changedSinceSigning = true;
      return [];
    }
    this.#changedSinceSigning = false;
    this.#version += 1;
    const record = this.#buildRecord(this.#wanted);
    this.#signing = { token: this.#nextToken++, record };
    return [{ kind: 'sign', token: this.#signing.token, text: recordBytes(record) }];
  }

  #buildRecord(wanted: { readonly facts: Facts; readonly addresses: readonly MemberAddress[] }): MemberRecord {
    return {
      mesh: this.#mesh,
      id: this.#id,
      incarnation: this.#incarnation,
      version: this.#version,
      state_claim: this.#claim,
      addresses: [...wanted.addresses],
      facts: wanted.facts,
    };
  }
}
