import {
  editDistance,
  err,
  type ErrorCode,
  ID_CHARS_SHOWN,
  MeshError,
  namesOf,
  NODE_ID_PREFIX_CHARS_MIN,
  type NodeId,
  ok,
  type Result,
} from '../../util/index.ts';

export interface Named {
  readonly id: NodeId;
  readonly name: string;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
}

interface LookupRefusal {
  readonly code: Extract<ErrorCode, 'unknown_node' | 'ambiguous_node'>;
  readonly message: string;
}

const NAMES_SHOWN_MAX = 50;
const TYPED_CHARS_SHOWN = 80;
/**
 * A similar name is suggested only if it has at most this many typos, and at most one per
 * CHARS_PER_TYPO typed.
 */
const TYPOS_MAX = 2;
const CHARS_PER_TYPO = 2;

/**
 * Finds the node that a person means by its whole id, its exact name, or the first 4 or more
 * characters of its id. Of several nodes with one name, dead ones and those that left count only if
 * there are no others. A name that is also the beginning of another node's id is ambiguous. If
 * nothing matches exactly, the case of names does not matter.
 */
export function lookupNode<T extends Named>(
  typed: string,
  nodes: readonly T[],
): Result<T, LookupRefusal> {
  const matches = nodesMeantBy(typed, nodes, presentOrAll);
  const [match] = matches;
  if (match !== undefined && matches.length === 1) return ok(match);

  const shown = JSON.stringify(typed.slice(0, TYPED_CHARS_SHOWN));
  if (match !== undefined) {
    const message = `${shown} means more than one node: ${namesWithIds(matches)}; give more of the id`;
    return err({ code: 'ambiguous_node', message });
  }
  const message = `there is no node ${shown}${hintFor(typed, nodes)}; nodes: ${namesWithIds(nodes)}`;
  return err({ code: 'unknown_node', message });
}

/**
 * As `lookupNode`.
 * @param state what has become of the request, such as `nothing was changed`
 * @throws MeshError `unknown_node`, `ambiguous_node`
 */
export function nodeNamed<T extends Named>(typed: string, nodes: readonly T[], state?: string): T {
  const found = lookupNode(typed, nodes);
  if (found.ok) return found.value;
  const { code, message } = found.error;
  throw new MeshError(code, state === undefined ? message : `${message}; ${state}`);
}

/**
 * As `nodeNamed`, for a change that holds for good. It does not prefer the living one of two
 * namesakes: after a machine was reinstalled, the user means the other one.
 * @throws MeshError `unknown_node`, `ambiguous_node`
 */
export function onlyMemberNamed<T extends Named>(typed: string, nodes: readonly T[]): T {
  const unchanged = 'nothing was changed';
  const members = nodesMeantBy(typed, nodes, withoutLeft);
  if (members.length <= 1) return nodeNamed(typed, nodes, unchanged);

  const described = members.map(({ id, name, state }) => {
    const shownState = state === 'alive' ? state : 'unreachable';
    return `${name} (${id.slice(0, ID_CHARS_SHOWN)}, ${shownState})`;
  });
  const list = namesOf(described, described.length, NAMES_SHOWN_MAX);
  const text = `${JSON.stringify(typed)} means more than one node: ${list}; ${unchanged}`;
  throw new MeshError('ambiguous_node', `${text}. Give the id of the one that you mean`);
}

/** @param narrow picks those that count among the nodes of one name */
function nodesMeantBy<T extends Named>(
  typed: string,
  nodes: readonly T[],
  narrow: (namesakes: T[]) => T[],
): T[] {
  const byWholeId = nodes.find(({ id }) => id === typed);
  if (byWholeId !== undefined) return [byWholeId];

  const mayBeIdPrefix = typed.length >= NODE_ID_PREFIX_CHARS_MIN;
  const byId = mayBeIdPrefix ? nodes.filter(({ id }) => id.startsWith(typed)) : [];
  const byName = nodes.filter(({ name }) => name === typed);
  if (byId.length > 0 || byName.length > 0) return [...new Set([...narrow(byName), ...byId])];

  return narrow(nodes.filter(({ name }) => name.toLowerCase() === typed.toLowerCase()));
}

const withoutLeft = <T extends Named>(nodes: T[]): T[] =>
  nodes.filter(({ state }) => state !== 'left');

function presentOrAll<T extends Named>(nodes: T[]): T[] {
  const present = nodes.filter(({ state }) => state === 'alive' || state === 'suspect');
  return present.length > 0 ? present : nodes;
}

/**
 * Suggests what `typed` may have meant: all nodes, a similar name, or the start of an id. '' if
 * nothing fits.
 */
function hintFor(typed: string, nodes: readonly Named[]): string {
  if (typed.toLowerCase() === 'all') return ' (only `meshwork run --on all` means each node)';
  const similar = mostSimilarNames(typed, nodes);
  if (similar.length > 0) return ` (did you mean ${similar.join(' or ')}?)`;
  const isTooShort = typed.length < NODE_ID_PREFIX_CHARS_MIN;
  return isTooShort ? ` (an id prefix needs ${NODE_ID_PREFIX_CHARS_MIN} characters)` : '';
}

function mostSimilarNames(typed: string, nodes: readonly Named[]): string[] {
  const typosMax =
    typed.length > TYPED_CHARS_SHOWN
      ? 0
      : Math.min(TYPOS_MAX, Math.floor(typed.length / CHARS_PER_TYPO));
  const names = [...new Set(nodes.map(({ name }) => name))];
  const typoCounts = names.map((name) => editDistance(name.toLowerCase(), typed.toLowerCase()));
  const fewest = Math.min(typosMax, ...typoCounts);
  return names.filter((_, index) => typoCounts[index] === fewest);
}

function namesWithIds(nodes: readonly Named[]): string {
  const names = nodes.map((node) => `${node.name} (${node.id.slice(0, ID_CHARS_SHOWN)})`);
  return namesOf(names, names.length, NAMES_SHOWN_MAX);
}
