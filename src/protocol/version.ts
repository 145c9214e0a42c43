/**
 * Version of the messages within one MESHWORK_HOME. It stays at 1: a runner outlives its daemon,
 * and would be ended with its jobs if the number rose.
 */
export const PROTOCOL_VERSION = 1;

/**
 * Nodes run commands together only if this is the same. A release that changes a schema on the wire
 * raises it.
 */
export const PROTOCOL = 16;

export interface ProtocolRange {
  readonly oldest: number;
  /** The node's own protocol. */
  readonly newest: number;
}

/**
 * The protocols with which this node links: those whose nodes keep to frozen.ts with a node of
 * another protocol. Each side sends its range in an HTTP header.
 */
export const PROTOCOLS: ProtocolRange = { oldest: 14, newest: PROTOCOL };
const WITHOUT_HEADER: ProtocolRange = { oldest: 1, newest: 1 };

export const PROTOCOLS_HEADER = 'x-meshwork-protocols';
const RANGE = /^(\d{1,5})-(\d{1,5})$/;

export const protocolsText = ({ oldest, newest }: ProtocolRange): string => `${oldest}-${newest}`;

export function protocolsOf(header: string | readonly string[] | undefined): ProtocolRange {
  const range = RANGE.exec(typeof header === 'string' ? header : '');
  return range === null ? WITHOUT_HEADER : { oldest: Number(range[1]), newest: Number(range[2]) };
}

/** The number that both hellos, or a request to pair, must carry; null if the nodes can't link. */
export function commonProtocol(theirs: ProtocolRange): number | null {
  const newest = Math.min(theirs.newest, PROTOCOLS.newest);
  return newest >= Math.max(theirs.oldest, PROTOCOLS.oldest) ? newest : null;
}
