import {
  type ErrorCode,
  type NodeId,
  type Result,
  editDistance,
  err,
  ID_CHARS_SHOWN,
  namesOf,
  NODE_ID_PREFIX_CHARS_MIN,
  ok,
} from '../../util/index.ts';

interface Named {
  readonly id: NodeId;
  readonly name: string;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
}

export interface LookupRefusal {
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
  const shown = JSON.stringify(typed.slice(0, TYPED_CHARS_SHOWN));
  const whole = nodes.find((node) => node.id === typed);
  if (whole !== undefined) return ok(whole);
  const byId =
    typed.length < NODE_ID_PREFIX_CHARS_MIN
      ? []
      : nodes.filter((node) => node.id.startsWith(typed));
  const exact = nodes.filter((node) => node.name === typed);
  const isCaseless = exact.length === 0 && byId.length === 0;
  const named = isCaseless
    ? nodes.filter((node) => node.name.toLowerCase() === typed.toLowerCase())
    : exact;
  const present = named.filter((node) => node.state === 'alive' || node.state === 'suspect');
  const matches = [...new Set([...(present.length > 0 ? present : named), ...byId])];
  const [match, ...more] = matches;
  if (match !== undefined && more.length === 0) return ok(match);
  if (match !== undefined) {
    const message = `${shown} means more than one node: ${namesWithIds(matches)}; give more of the id`;
    return err({ code: 'ambiguous_node', message });
  }
  const message = `there is no node ${shown}${hintFor(typed, nodes)}; nodes: ${namesWithIds(nodes)}`;
  return err({ code: 'unknown_node', message });
}

/**
 * Suggests what `typed` may have meant: all nodes, a similar name, or the start of an id. '' if
 * nothing fits.
 */
function hintFor(typed: string, nodes: readonly Named[]): string {
  if (typed.toLowerCase() === 'all') return ' (only `meshwork run --on all` means each node)';
  const typosMax =
    typed.length > TYPED_CHARS_SHOWN
      ? 0
      : Math.min(TYPOS_MAX, Math.floor(typed.length / CHARS_PER_TYPO));
  const typos = nodes.map(({ name }) => editDistance(name.toLowerCase(), typed.toLowerCase()));
  const fewest = Math.min(typosMax, ...typos);
  const alike = nodes.filter((_, index) => typos[index] === fewest).map(({ name }) => name);
  if (alike.length > 0) return ` (did you mean ${[...new Set(alike)].join(' or ')}?)`;
  return typed.length < NODE_ID_PREFIX_CHARS_MIN
    ? ` (an id prefix needs ${NODE_ID_PREFIX_CHARS_MIN} characters)`
    : '';
}

function namesWithIds(nodes: readonly Named[]): string {
  const names = nodes.map((node) => `${node.name} (${node.id.slice(0, ID_CHARS_SHOWN)})`);
  return namesOf(names, names.length, NAMES_SHOWN_MAX);
}
