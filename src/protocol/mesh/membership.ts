// Messages about members, on the control socket between any two linked nodes
// (docs/reference/protocol.md).
import { z } from 'zod';
import { KIB, MS_PER_SECOND } from '../../util/index.ts';
import { factsSchema, loadSchema } from './facts.ts';
import { meshIdSchema, nodeIdSchema } from './trust.ts';

export const ADDRESSES_MAX = 16;
export const MEMBERS_MAX = 1024;
export const RECORD_BYTES_MAX = 64 * KIB;
/** Size of one message. Longer lists of records are sent as several. */
export const MEMBER_MESSAGE_BYTES_MAX = 256 * KIB;
export const RECORDS_PER_MESSAGE_MAX = 256;
/** Far above what restarts and refutations reach, and far below where adding 1 stops working. */
export const INCARNATION_MAX = 2 ** 48;
/** How long a dead or left member is remembered, and a dead one dialled again. */
export const TOMBSTONE_MS = 24 * 3600 * MS_PER_SECOND;

const incarnation = z.int().min(0).max(INCARNATION_MAX);
const version = z.int().min(0).max(INCARNATION_MAX);
const BASE64 = /^[A-Za-z0-9+/]+={0,2}$/;
const HOST = /^[A-Za-z0-9:][A-Za-z0-9._:%-]*$/;
const ageMs = z.int().min(0).max(TOMBSTONE_MS);

export const memberAddressSchema = z.object({
  /** An IP address or a host name, without port, brackets or blanks. */
  host: z.string().regex(HOST).max(255),
  port: z.int().min(1).max(65_535),
});
export type MemberAddress = z.infer<typeof memberAddressSchema>;

/**
 * What a member says of itself, signed. The higher incarnation wins, and within one the higher
 * version.
 */
export const memberRecordSchema = z.object({
  mesh: meshIdSchema,
  id: nodeIdSchema,
  /**
   * Raised by the member at each start, on waking, and to refute a claim that it is dead. Stored,
   * then announced.
   */
  incarnation,
  version,
  state_claim: z.enum(['here', 'left']),
  addresses: z.array(memberAddressSchema).max(ADDRESSES_MAX),
  facts: factsSchema,
});
export type MemberRecord = z.infer<typeof memberRecordSchema>;

const memberState = z.enum(['alive', 'suspect', 'dead', 'left']);
export type MemberState = z.infer<typeof memberState>;

const digestEntrySchema = z.object({
  id: nodeIdSchema,
  incarnation,
  version,
  state: memberState,
  /** How long the sender has listed the member as dead or left; 0 in other states. */
  age_ms: ageMs,
});
export type DigestEntry = z.infer<typeof digestEntrySchema>;

const recordItemSchema = z.object({
  record: memberRecordSchema,
  /** base64 of the member's signature over `recordText(record)`. */
  sig: z.string().regex(BASE64).max(128),
  state: memberState,
  age_ms: ageMs,
});
export type RecordItem = z.infer<typeof recordItemSchema>;

export const MISSING_MAX = 16;

/**
 * How a node's dials of a member end. `diverted`: a VPN takes their route. `denied`: macOS refuses
 * them.
 */
const dialOutcome = z.enum(['pending', 'failed', 'diverted', 'denied']);
export type DialOutcome = z.infer<typeof dialOutcome>;

export const memberMessageSchema = z.discriminatedUnion('t', [
  /**
   * Sent every 2 s, and earlier if the load changed much. Unsigned, so it counts only on its
   * sender's own link.
   */
  z.object({
    t: z.literal('member.heartbeat'),
    /**
     * Incarnation and version of the sender's newest record, so that the receiver notices if it
     * lacks that record.
     */
    incarnation,
    version,
    /** Grows by one with each heartbeat, so that the load of an overtaken one is ignored. */
    seq: z.int().min(0).max(Number.MAX_SAFE_INTEGER),
    load: loadSchema.nullable(),
    /** The sender's time, in milliseconds since 1970. */
    clock_ms: z.int().nonnegative().optional(),
    /** The members to which the sender has no link. */
    missing: z
      .array(z.object({ id: nodeIdSchema, dial: dialOutcome }))
      .max(MISSING_MAX)
      .optional(),
    /**
     * For each member that the receiver misses: whether the sender is linked with it, and what it
     * says of its dials of the receiver.
     */
    sightings: z
      .array(z.object({ id: nodeIdSchema, linked: z.boolean(), dial: dialOutcome.optional() }))
      .max(MISSING_MAX)
      .optional(),
    /** From a Mac that is finding out whether it may use the local network, or that may not. */
    local_network: z.enum(['trying', 'denied']).optional(),
  }),
  /**
   * The sender's member table in short form. The receiver answers with records that are newer or
   * missing in it.
   */
  z.object({
    t: z.literal('member.digest'),
    reply: z.boolean(),
    entries: z.array(digestEntrySchema).max(MEMBERS_MAX),
  }),
  z.object({
    t: z.literal('member.records'),
    items: z.array(recordItemSchema).min(1).max(RECORDS_PER_MESSAGE_MAX),
  }),
  /**
   * Tells a member that the sender lists it as suspect or dead. The member refutes that with a
   * higher incarnation.
   */
  z.object({
    t: z.literal('member.accuse'),
    incarnation,
    state: z.enum(['suspect', 'dead', 'left']),
  }),
]);
export type MemberMessage = z.infer<typeof memberMessageSchema>;
export type MemberMessageOf<T extends MemberMessage['t']> = Extract<MemberMessage, { t: T }>;

export interface DialAddress extends MemberAddress {
  /**
   * `host` and `port` are those of ssh (0: as its settings say). Such an address is never sent to
   * other nodes.
   */
  readonly ssh?: true;
}
