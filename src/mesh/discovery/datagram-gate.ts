import { RecentMap, sumOf, TokenBucket } from '../../util/index.ts';

/**
 * Our announcements have about 400 bytes. One packet should fit into an Ethernet frame (RFC 6762
 * §17).
 */
export const DATAGRAM_BYTES_MAX = 2048;
/**
 * Limit for the records in one packet, because the library's work grows with the square of their
 * number.
 */
const RECORDS_MAX = 64;
/**
 * Limits for datagrams decoded per second, from one source and in all, and for the first burst
 * after a quiet time.
 */
const SOURCE_PER_SECOND_MAX = 20;
export const SOURCE_BURST_MAX = 60;
const ALL_PER_SECOND_MAX = 200;
export const ALL_BURST_MAX = 600;
const SOURCES_MAX = 256;

const HEADER_BYTES = 12;
const RESPONSE_BIT = 0x80;
/** Where the header counts the records of each of the four sections. */
const COUNTS_AT = [4, 6, 8, 10];

type DatagramClass = 'admitted' | 'irrelevant' | 'excess';

/**
 * Filters and rate-limits packets for the mDNS library, which would need most of a minute for
 * 20,000 forged names.
 */
export class DatagramGate {
  readonly #ownLabel: string;
  readonly #isOwnSource: (source: string) => boolean;
  readonly #totalRate: TokenBucket;
  readonly #ratesBySource = new RecentMap<string, TokenBucket>(SOURCES_MAX);

  constructor(ownId: string, nowMs: number, isOwnSource: (source: string) => boolean) {
    this.#ownLabel = label(ownId);
    this.#isOwnSource = isOwnSource;
    this.#totalRate = new TokenBucket(ALL_PER_SECOND_MAX, ALL_BURST_MAX, nowMs);
  }

  /**
   * Decides whether the library may decode a packet. Packets that concern this node count towards
   * the limits.
   */
  check(datagram: Buffer, source: string, nowMs: number): DatagramClass {
    if (datagram.byteLength < HEADER_BYTES) return 'irrelevant';
    const isResponse = ((datagram[2] ?? 0) & RESPONSE_BIT) !== 0;
    if (!this.#concernsThisNode(datagram, source, isResponse)) return 'irrelevant';
    return isOversized(datagram) || !this.#isWithinRate(source, nowMs) ? 'excess' : 'admitted';
  }

  #concernsThisNode(datagram: Buffer, source: string, isResponse: boolean): boolean {
    // The first occurrence of a label is plain text, and only later ones are compressed (RFC 1035
    // §4.1.4).
    const text = datagram.toString('latin1', 0, DATAGRAM_BYTES_MAX).toLowerCase();
    const isOurType = text.includes(TYPE_LABEL);
    const isAboutUs = text.includes(this.#ownLabel);
    if (!isResponse) return isOurType || isAboutUs || text.includes(LISTING_LABEL);

    // Multicast returns this node's own responses to it. Those from elsewhere show a double.
    return isOurType && !(isAboutUs && this.#isOwnSource(source));
  }

  #isWithinRate(source: string, nowMs: number): boolean {
    const sourceRate = this.#ratesBySource.getOrCreate(
      source,
      () => new TokenBucket(SOURCE_PER_SECOND_MAX, SOURCE_BURST_MAX, nowMs),
    );
    return sourceRate.take(nowMs) && this.#totalRate.take(nowMs);
  }
}

function isOversized(datagram: Buffer): boolean {
  const records = sumOf(COUNTS_AT, (offset) => datagram.readUInt16BE(offset));
  return datagram.byteLength > DATAGRAM_BYTES_MAX || records > RECORDS_MAX;
}

/** A label as it appears in a packet: its length, then its characters. */
const label = (text: string): string => `${String.fromCharCode(text.length)}${text}`;

const TYPE_LABEL = label('_meshwork');
/**
 * From `_services._dns-sd._udp`, with which tools list all service types of a network (RFC 6763
 * §9).
 */
const LISTING_LABEL = label('_dns-sd');
