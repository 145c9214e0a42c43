// One step of placement: of the nodes that could run a job, picks those that automatic routing
// considers.
import {
  isUserPlaced,
  type PlacementRequest,
  SHORT_COMMAND_S,
  whatKeepsHere,
} from '../../../commands/rules/placement-request.ts';
import { leavesOnlyIfWorthIt } from '../../../protocol/job-spec.ts';
import type { Reason } from '../../../protocol/jobs.ts';
import { reasonOf } from '../../../protocol/refusal-reasons.ts';
import { formatDuration, MS_PER_SECOND } from '../../../util/index.ts';
import { type Candidate, freeSlots } from './candidate.ts';
import { type Assessment, reasonsOf } from './node-objections.ts';
import { objectionText, relativeObjectionText, staysText } from './route-text.ts';
import type { Expectation } from './score.ts';

/**
 * Why these nodes were chosen. A `note` is empty, or says that the project's products are
 * elsewhere.
 */
export type Explanation =
  /** A rule has decided, and `why` says all that there is to say. */
  | { readonly kind: 'rule'; readonly why: string }
  /** Something that the command needs keeps it here (`whatKeepsHere`), and `why` names it. */
  | { readonly kind: 'kept here'; readonly why: string }
  /** All capable nodes were chosen, and compete. */
  | { readonly kind: 'capable'; readonly note: string }
  /** No node is capable, so the job runs here, where the shell reports what `lack` names. */
  | { readonly kind: 'last resort'; readonly lack: string; readonly note: string };

export interface Choice {
  readonly nodes: readonly Candidate[];
  readonly explanation: Explanation;
  /** Why the other capable nodes are not considered; null if they are. */
  readonly othersStayOut: Reason | null;
}

const byRule = (why: string): Explanation => ({ kind: 'rule', why });

/**
 * Chooses the nodes that may get the job, by its class, the project's products and the time that it
 * took before.
 */
export function chooseNodes(
  assessed: readonly Assessment[],
  self: Candidate,
  request: PlacementRequest,
  expected: Expectation,
): Choice {
  const label = request.classReason;
  const here = assessed.find((item) => item.node.isSelf);
  const isAllowedHere = here !== undefined && here.exclusions.length === 0;

  const hasToolElsewhere = assessed.some(
    ({ node, missingTools }) => !node.isSelf && node.state !== 'left' && missingTools.length === 0,
  );
  const leaves =
    request.mustLeave === 'containers' ? hasToolElsewhere : request.mustLeave !== undefined;
  if (request.jobClass === 'bound' && !leaves) {
    const explanation = byRule(`${label}, so it stays here`);
    const only = reasonOf('other', 'bound commands stay here unless a node is named');
    return { nodes: isAllowedHere ? [self] : [], explanation, othersStayOut: only };
  }
  if (request.mustLeave !== undefined && request.usesContainers)
    return chooseForContainers(assessed, self, request);

  const { choice, note = '' } = followProducts(assessed, request);
  if (choice !== undefined) return choice;

  const isCapableHere = isAllowedHere && here.missingTools.length === 0;
  const stays =
    leavesOnlyIfWorthIt(request) &&
    (request.jobClass === 'light' ||
      (request.jobClass === 'other' && self.load?.overloaded !== true));
  if (stays && isCapableHere) {
    const only =
      request.jobClass === 'light'
        ? 'light commands stay here'
        : 'only heavy commands leave a calm node';
    const explanation = byRule(`${label}, so it stays here${note}`);
    return { nodes: [self], explanation, othersStayOut: reasonOf('other', only) };
  }

  const isShort = expected.source === 'history' && expected.hereS < SHORT_COMMAND_S;
  const staysAsShort =
    leavesOnlyIfWorthIt(request) && isShort && hasCapacity(self) && isCapableHere;
  if (staysAsShort || (request.isTooShortToSend === true && isAllowedHere)) {
    const takes = formatDuration(expected.hereS * MS_PER_SECOND);
    const explanation = byRule(`${label}, but takes only about ${takes}, so it stays here${note}`);
    const limit = formatDuration(SHORT_COMMAND_S * MS_PER_SECOND);
    const only = reasonOf('other', `commands known to take less than ${limit} stay here`);
    return { nodes: [self], explanation, othersStayOut: only };
  }
  return { ...chooseCapable(assessed, self, request, note), othersStayOut: null };
}

/**
 * Always picks the same node (most cores), so that a project's first container commands share it
 * even if they race.
 */
function chooseForContainers(
  assessed: readonly Assessment[],
  self: Candidate,
  request: PlacementRequest,
): Choice {
  const { nodes, explanation } = chooseCapable(assessed, self, request, '');
  const [largest] = nodes.toSorted(
    (one, other) => other.facts.cores - one.facts.cores || (one.id < other.id ? -1 : 1),
  );
  if (largest === undefined || nodes.length === 1)
    return { nodes, explanation, othersStayOut: null };
  const text = `container commands of a project keep to one node, ${largest.name}`;
  const lack =
    request.mustLeave === 'containers' ? 'lacks its tool' : 'does not meet what is required';
  const why = `${request.classReason}, but this node ${lack}, and ${text}`;
  return { nodes: [largest], explanation: byRule(why), othersStayOut: reasonOf('other', text) };
}

/**
 * Chooses all capable nodes, or else this one if it lacks only programs: its shell then reports
 * which are missing.
 */
function chooseCapable(
  assessed: readonly Assessment[],
  self: Candidate,
  request: PlacementRequest,
  note: string,
): Pick<Choice, 'nodes' | 'explanation'> {
  const capable = assessed.filter((item) => reasonsOf(item).length === 0).map((item) => item.node);
  const staysHere = isUserPlaced(request) ? null : whatKeepsHere(request);
  const staying = (although: string): Explanation | null =>
    staysHere === null
      ? null
      : { kind: 'kept here', why: staysText(request.classReason, staysHere, although) };
  if (capable.length > 0)
    return { nodes: capable, explanation: staying(note) ?? { kind: 'capable', note } };
  const here = assessed.find((item) => item.node.isSelf);
  // A container command is not run here: "command not found" would hide why it can't go to the node
  // with its tool.
  if (here === undefined || here.exclusions.length > 0 || request.mustLeave === 'containers')
    return { nodes: [], explanation: { kind: 'capable', note } };
  const lack = objectionText('this node', here.missingTools);
  return {
    nodes: [self],
    explanation: staying(`, although ${lack}`) ?? { kind: 'last resort', lack, note },
  };
}

/**
 * Chooses the other node with the newest products. If it can't run the job, `note` says where they
 * are.
 */
function followProducts(
  assessed: readonly Assessment[],
  { jobClass, classReason, workspace }: PlacementRequest,
): { readonly choice?: Choice; readonly note?: string } {
  const products = workspace?.productsAt ?? null;
  if (products === null || jobClass === 'light') return {};
  const named = `the project's newest products (${products.what})`;
  const there = assessed.find(({ node }) => node.id === products.node);
  if (there === undefined)
    return { note: `, although ${named} are on a node that is not known here any more` };
  if (there.node.isSelf) return {};
  const reasons = reasonsOf(there);
  const { name } = there.node;
  if (reasons.length > 0) {
    // The route text already says what keeps the command here, so that reason is not repeated.
    const ofNode = reasons.filter(({ code }) => code !== workspace?.staysHere?.code);
    const why = ofNode.length === 0 ? '' : relativeObjectionText(ofNode);
    return { note: `, although ${named} are on ${name}${why}` };
  }
  const othersStayOut = reasonOf('products', `${named} are on ${name}`);
  const explanation = byRule(`${classReason}, and goes where ${named} are`);
  return { choice: { nodes: [there.node], explanation, othersStayOut } };
}

const hasCapacity = (node: Candidate): boolean =>
  node.load?.overloaded !== true && freeSlots(node) > 0;
