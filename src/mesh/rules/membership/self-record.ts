import { MeshError } from '../../../util/index.ts';
import type { Facts } from '../../../protocol/mesh/facts.ts';
import {
  type MemberAddress,
  type MemberRecord,
  INCARNATION_MAX,
  RECORD_BYTES_MAX,
} from '../../../protocol/mesh/membership.ts';
import type { MembershipEffect, MembershipOptions } from './membership-types.ts';
import { recordText, recordFits, type SignedRecord } from './record.ts';

/**
 * What this node says of itself. Each change is signed, then announced. A higher incarnation
 * overrides older claims.
 *
 * 1. An incarnation is announced only once it is on the disk (`persisted`).
 * 2. After `leave` every record says `left`.
 */
export class SelfRecord {
  readonly #options: MembershipOptions;
  #incarnation: number;
  #version = 0;
  #claim: 'here' | 'left' = 'here';
  #content: Pick<MemberRecord, 'facts' | 'addresses'> | null = null;

  #incarnationBeingStored: number | null = null;
  #announced: SignedRecord | null = null;

  constructor(options: MembershipOptions) {
    this.#options = options;
    this.#incarnation = options.incarnation;
  }

  /** The newest stored incarnation. */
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
  change(facts: Facts, addresses: readonly MemberAddress[]): void {
    const content = { facts, addresses: [...addresses] };
    if (!recordFits(this.#buildRecord(content))) {
      const what = `this node's facts exceed ${RECORD_BYTES_MAX} bytes and were not announced`;
      throw new MeshError('limit', `${what}: give it fewer or shorter labels`);
    }
    this.#content = content;
    this.#sign();
  }

  /** Asks to store an incarnation above the given one. `persisted` then announces it. */
  raiseAbove(incarnation: number): MembershipEffect[] {
    const next = Math.max(incarnation, this.#incarnation) + 1;
    if (next > INCARNATION_MAX || this.#claim === 'left') return [];
    if (this.#incarnationBeingStored !== null && this.#incarnationBeingStored >= next) return [];
    this.#incarnationBeingStored = next;
    return [{ kind: 'persist_incarnation', incarnation: next }];
  }

  persisted(incarnation: number): void {
    if (incarnation === this.#incarnationBeingStored) this.#incarnationBeingStored = null;
    if (incarnation <= this.#incarnation) return;
    this.#incarnation = incarnation;
    this.#sign();
  }

  persistFailed(incarnation: number): void {
    if (incarnation === this.#incarnationBeingStored) this.#incarnationBeingStored = null;
  }

  leave(): void {
    if (this.#claim === 'left') return;
    this.#claim = 'left';
    this.#sign();
  }

  #sign(): void {
    if (this.#content === null) return;
    this.#version += 1;
    const record = this.#buildRecord(this.#content);
    this.#announced = { record, sig: this.#options.sign(recordText(record)) };
  }

  #buildRecord({ addresses, facts }: Pick<MemberRecord, 'facts' | 'addresses'>): MemberRecord {
    const stamp = { incarnation: this.#incarnation, version: this.#version };
    const { mesh, self: id } = this.#options;
    return { mesh, id, ...stamp, state_claim: this.#claim, addresses, facts };
  }
}
