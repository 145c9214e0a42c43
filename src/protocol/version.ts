// The protocol versions that this release speaks, and how messages are trimmed for older nodes.
import { cliCommand } from '../util/index.ts';
import { FEATURES, laterFieldsOf } from './features.ts';

/**
 * Version of the messages within one MESHWORK_HOME. It stays at 1: each side ignores fields that it
 * does not know.
 */
export const PROTOCOL_VERSION = 1;

export interface ProtocolRange {
  readonly oldest: number;
  readonly newest: number;
}

/**
 * The versions that this node speaks. Each side sends its range in an HTTP header; the newest
 * common version is used.
 */
export const PROTOCOLS: ProtocolRange = {
  oldest: 1,
  newest: Math.max(...Object.values(FEATURES).map(({ since }) => since)),
};
const FIRST_RELEASE: ProtocolRange = { oldest: 1, newest: 1 };

export const PROTOCOLS_HEADER = 'x-meshwork-protocols';
const RANGE = /^(\d{1,5})-(\d{1,5})$/;

export const protocolsText = ({ oldest, newest }: ProtocolRange): string => `${oldest}-${newest}`;

/** Reads the other side's header. Without a valid one it counts as a node of the first release. */
export function protocolsOf(header: string | readonly string[] | undefined): ProtocolRange {
  const range = RANGE.exec(typeof header === 'string' ? header : '');
  return range === null ? FIRST_RELEASE : { oldest: Number(range[1]), newest: Number(range[2]) };
}

export function commonProtocol(theirs: ProtocolRange): number | null {
  const newest = Math.min(theirs.newest, PROTOCOLS.newest);
  return newest >= Math.max(theirs.oldest, PROTOCOLS.oldest) ? newest : null;
}

/**
 * Says which protocols both nodes speak, and which node to update. Users read it after the other
 * node's name.
 */
export function mismatchText(theirs: ProtocolRange): string {
  const whichToUpdate =
    theirs.newest < PROTOCOLS.oldest
      ? `it is the older one: ${updateAdvice('there')}`
      : `this node is the older one: ${updateAdvice('here', cliCommand)}`;
  return `speaks protocol ${protocolsText(theirs)}, this node ${protocolsText(PROTOCOLS)}; ${whichToUpdate}`;
}

const updateAdvice = (
  place: string,
  command = (words: string): string => `meshwork ${words}`,
): string =>
  `install the newest meshwork ${place}, then run \`${command('restart')}\`; jobs run on`;

/** The message without fields that a node of that version does not know. */
export function messageFor(protocol: number, message: object): object {
  if (protocol >= PROTOCOLS.newest) return message;
  const type = 't' in message ? String(message.t) : '';
  const unknownFields = Object.values(FEATURES).flatMap((feature) =>
    feature.since > protocol ? laterFieldsOf(feature, type) : [],
  );
  return unknownFields.reduce((trimmed, field) => withoutField(trimmed, field.split('.')), message);
}

function withoutField(value: object, path: readonly string[]): object {
  if (Array.isArray(value)) return value.map((entry: object) => withoutField(entry, path));
  const [name = '', ...inner] = path;
  if (!Object.hasOwn(value, name)) return value;
  const { [name]: field, ...rest } = value as Record<string, unknown>;
  if (inner.length === 0) return rest;
  return typeof field === 'object' && field !== null
    ? { ...rest, [name]: withoutField(field, inner) }
    : value;
}
