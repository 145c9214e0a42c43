// Words a job's `route`: what tells the user why it runs where it does. It names
// the cause against each node that is left out. `explain` lists all their other reasons.
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import type { Candidate, Rejection } from './candidate.ts';

const NODES_NAMED_MAX = 3;
export const NAMED = 'you named that node';
export const COMPARED = { code: 'compared', text: 'it is a run of a comparison' };
export const NO_NODE = 'no node can take this command';

/**
 * How the text of a reason joins its node's name. A `predicate` follows the name, and a `clause` has
 * a subject of its own. A `quote` is in the node's own words, in which it calls itself "this node".
 */
type Grammar = 'predicate' | 'clause' | 'quote';

/** A reason that differs from the others of its code says so itself. */
const USUAL_GRAMMAR: Readonly<Record<Reason['code'], Grammar>> = {
  os: 'predicate',
  arch: 'predicate',
  capability: 'predicate',
  tool_missing: 'predicate',
  tool_version: 'predicate',
  cpus: 'predicate',
  memory: 'predicate',
  overloaded: 'predicate',
  full: 'predicate',
  locked: 'predicate',
  cwd_not_allowed: 'predicate',
  not_accepted: 'predicate',
  state: 'predicate',
  draining: 'predicate',
  unreachable: 'predicate',
  other: 'predicate',
  exec_off: 'quote',
  denied: 'quote',
  files: 'clause',
  cwd_missing: 'clause',
  too_large: 'clause',
  secrets: 'clause',
  products: 'clause',
  needs_prepare: 'clause',
  sync: 'clause',
};

function grammarOf([first]: readonly Reason[]): Grammar {
  if (first === undefined) return 'clause';
  return first.grammar ?? USUAL_GRAMMAR[first.code];
}

export const firstSentenceOf = (text: string): string => text.split('. ')[0] ?? text;

/**
 * @param although is empty, or says what speaks against staying. It follows the cause, before any
 *   remedy
 */
export function staysText(text: string, although: string): string {
  const cause = firstSentenceOf(text);
  return `${cause}${although}${text.slice(cause.length)}`;
}

type Place = Pick<Candidate, 'isSelf' | 'name'>;

export const routeText = ({ isSelf, name }: Place, why: string): string =>
  `Runs ${isSelf ? 'locally' : `on ${name}`}: ${why}`;

/** Takes the place off a route, which has the form `PLACE: SENTENCE`. */
export const sentenceOf = (route: string): string => route.replace(/^[\w. -]+: /, '');

/** The error text that takes the place of a route if no node can take the job. */
export const noNodeText = (linesOfNodes: readonly string[]): string =>
  `${NO_NODE}, so nothing ran:\n${linesOfNodes.join('\n')}`;

/** After "Runs on tower", "this machine" would be taken for tower. */
export const calledInRoute = ({ isSelf, name }: Place): string =>
  isSelf ? 'the local machine' : name;

/**
 * The one cause that a route gives against a node: its first reason, or all the programs that it
 * lacks.
 */
function causeOf(reasons: readonly Reason[]): string {
  const [first] = reasons;
  if (first === undefined) return '';
  if (grammarOf(reasons) === 'quote') return `says "${withoutQuotedOutput(first.text)}"`;
  if (first.code === 'draining') return upToColon(first.text);
  if (!isMissingTool(first)) return withoutQuotedOutput(first.text);

  const lacks = reasons.filter(isMissingTool).map(({ tool }) => `no ${tool}`);
  return `has ${lacks.join(' and ')}`;
}

const isMissingTool = ({ code, tool }: Reason): boolean =>
  code === 'tool_missing' && tool !== undefined;

const upToColon = (text: string): string => text.split(': ')[0] ?? text;

/** The first line, without the full stop or colon at its end. */
const withoutQuotedOutput = (text: string): string =>
  (text.split('\n')[0] ?? '').replace(/[.:]$/, '');

/** Says what speaks against a node, such as "tower has no pnpm". */
export function objectionText(name: string, reasons: readonly Reason[]): string {
  const cause = causeOf(reasons);
  return grammarOf(reasons) === 'clause' ? `for ${name}, ${cause}` : `${name} ${cause}`;
}

/** The same as words to append to the node's name, such as ", which has no pnpm". */
export function relativeObjectionText(reasons: readonly Reason[]): string {
  const cause = causeOf(reasons);
  return grammarOf(reasons) === 'clause' ? `, for which ${cause}` : `, which ${cause}`;
}

/**
 * Says why these nodes are left out; '' if there are none.
 * @param relaxHint what would allow the nodes that are left out only for their platform
 */
export function leftOutText(nodes: readonly Rejection[], relaxHint: string | null): string {
  // The nodes that an option would allow come first, so that its hint is never among those that are
  // only counted.
  const named = nodes
    .toSorted((a, b) => Number(b.fitsWithAnyOs) - Number(a.fitsWithAnyOs))
    .slice(0, NODES_NAMED_MAX);
  const lastThatFitsWithAnyOs = named.findLast(({ fitsWithAnyOs }) => fitsWithAnyOs);
  const objections = named.map((node, at) => {
    const whole = objectionText(node.name, node.reasons);
    // A remedy is a sentence of its own, which has room only at the end.
    const text = at === nodes.length - 1 ? whole : firstSentenceOf(whole);
    return node === lastThatFitsWithAnyOs && relaxHint !== null ? `${text} (${relaxHint})` : text;
  });
  const more = nodes.length - named.length;
  return listText(
    more > 0 ? [...objections, `${more} more ${more === 1 ? 'is' : 'are'} left out`] : objections,
  );
}

export function listText(clauses: readonly string[]): string {
  if (clauses.length <= 1) return clauses.join('');
  return `${clauses.slice(0, -1).join(', ')}, and ${clauses.at(-1)}`;
}
