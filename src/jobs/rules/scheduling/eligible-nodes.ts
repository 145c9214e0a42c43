// One step of placement: of the nodes that could run a job, picks those that automatic routing
// considers.
import {
  isUserPlaced,
  type PlacementRequest,
  SHORT_COMMAND_S,
  whenClassLeaves,
} from '../../../commands/rules/placement-request.ts';
import {
  effectsOf,
  getsNotice,
  type ReasonToStay,
  withHint,
} from '../../../commands/rules/reasons-to-stay.ts';
import { leavesOnlyIfWorthIt } from '../../../protocol/jobs/job-spec.ts';
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import { reasonOf } from '../../../protocol/jobs/refusal-reasons.ts';
import { formatDuration, MS_PER_SECOND } from '../../../util/index.ts';
import { type Candidate, freeSlots } from './candidate.ts';
import { type Assessment, hasPrograms, reasonsOf } from './node-objections.ts';
import { objectionText, relativeObjectionText, staysText } from './route-text.ts';
import type { Expectation } from './score.ts';

type RuleCode =
  | 'bound'
  | 'light'
  | 'not_overloaded'
  | 'short'
  | 'containers'
  | 'products'
  | 'stays';

/**
 * Why these nodes were chosen. A `note` is empty, or says that the project's products are
 * elsewhere.
 */
export type Explanation =
  /** A rule has decided, and `why` says all that there is to say. */
  | { readonly kind: 'rule'; readonly code: RuleCode; readonly why: string }
  /** All capable nodes were chosen, and compete. */
  | { readonly kind: 'capable'; readonly note: string }
  /** No node is capable, so the job runs here, where the shell reports what `lack` names. */
  | { readonly kind: 'last resort'; readonly lack: string; readonly note: string };

export interface Choice {
  readonly nodes: readonly Candidate[];
  readonly explanation: Explanation;
  /** Why the other capable nodes are not considered; null if they are. */
  readonly othersStayOut: Reason | null;
  readonly keptHereBy?: ReasonToStay;
}

const byRule = (code: RuleCode, why: string): Explanation => ({ kind: 'rule', code, why });

export function chooseNodes(
  assessed: readonly Assessment[],
  self: Candidate,
  request: PlacementRequest,
  expected: Expectation,
): Choice {
  const here = assessed.find((item) => item.node.isSelf);

  const mustLeave = hasToLeave(request, assessed) ? request.mustLeave : undefined;
  const when = whenClassLeaves({ ...request, mustLeave });
  if (when === 'never') {
    const nodes = isAllowed(here) ? [self] : [];
    return chosenByRule(
      nodes,
      byRule('bound', request.classReason),
      'gets such a command only if you name it',
    );
  }
  if (request.mustLeave !== undefined && request.usesContainers)
    return chooseForContainers(assessed, self, request);

  const { choice, note = '' } = followProducts(assessed, request);
  if (choice !== undefined) return choice;

  if (when === 'if it cannot run here' && isCapable(here))
    return chosenByRule(
      [self],
      byRule('light', request.classReason + note),
      'sending it would save no time',
    );
  if (when === 'if overloaded' && isCapable(here) && self.load?.overloaded !== true) {
    const noNeed = 'this machine is not overloaded';
    const why = `${request.classReason}, and ${noNeed}${note}`;
    const calm = chosenByRule([self], byRule('not_overloaded', why), noNeed);
    // A reason that lies in the command itself says more, and tells how to let it go.
    if (request.reasonToStay === undefined || getsNotice(request.reasonToStay)) return calm;
    return { ...chooseCapable(assessed, self, request, note), othersStayOut: calm.othersStayOut };
  }
  if (staysAsShort(request, here, self, expected)) return chooseHereAsShort(self, expected, note);
  return chooseCapable(assessed, self, request, note);
}

const isAllowed = (node: Assessment | undefined): boolean => node?.exclusions.length === 0;
const isCapable = (node: Assessment | undefined): boolean =>
  isAllowed(node) && node?.missingTools.length === 0;

function chosenByRule(
  nodes: readonly Candidate[],
  explanation: Explanation,
  againstOthers: string,
): Choice {
  return { nodes, explanation, othersStayOut: reasonOf('other', againstOthers) };
}

/**
 * A container command whose tool this node lacks leaves only if another node has that tool. If no
 * engine answers at all, a client that is here says so itself.
 */
function hasToLeave(request: PlacementRequest, assessed: readonly Assessment[]): boolean {
  if (request.mustLeave !== 'containers') return request.mustLeave !== undefined;
  const others = assessed.filter(({ node }) => !node.isSelf && node.state !== 'left');
  return request.bareClientsHere === undefined
    ? others.some(hasPrograms)
    : others.some(({ missingTools }) => missingTools.length === 0);
}

function staysAsShort(
  request: PlacementRequest,
  here: Assessment | undefined,
  self: Candidate,
  expected: Expectation,
): boolean {
  if (request.isTooShortToSend === true && isAllowed(here)) return true;
  const isKnownAsShort = expected.source === 'history' && expected.hereS < SHORT_COMMAND_S;
  return leavesOnlyIfWorthIt(request) && isKnownAsShort && hasCapacity(self) && isCapable(here);
}

function chooseHereAsShort(self: Candidate, expected: Expectation, note: string): Choice {
  const usualTime = formatDuration(expected.hereS * MS_PER_SECOND);
  const limit = formatDuration(SHORT_COMMAND_S * MS_PER_SECOND);
  const why = `it takes only about ${usualTime}, so sending it would save no time${note}`;
  const againstOthers = `commands known to take less than ${limit} stay here`;
  return chosenByRule([self], byRule('short', why), againstOthers);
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
  const noNote = '';
  const choice = chooseCapable(assessed, self, request, noNote);
  const [largest] = choice.nodes.toSorted(
    (one, other) => other.facts.cores - one.facts.cores || (one.id < other.id ? -1 : 1),
  );
  if (largest === undefined || choice.nodes.length === 1) return choice;
  const rule = `container commands of a project keep to one node, ${largest.name}`;
  const lack =
    request.mustLeave === 'containers'
      ? 'has no container engine for it'
      : 'is not what you required';
  const why = `the local machine ${lack}, and ${rule}`;
  return chosenByRule([largest], byRule('containers', why), rule);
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
): Choice {
  const capable = assessed.filter((item) => reasonsOf(item).length === 0).map((item) => item.node);
  const keptHereBy = isUserPlaced(request) ? undefined : request.reasonToStay;
  const choose = (nodes: Choice['nodes'], explanation: Explanation, although = note): Choice => {
    if (keptHereBy === undefined) return { nodes, explanation, othersStayOut: null };
    const why = staysText(withHint(keptHereBy), although);
    return { nodes, explanation: byRule('stays', why), othersStayOut: null, keptHereBy };
  };
  if (capable.length > 0) return choose(capable, { kind: 'capable', note });

  const here = assessed.find((item) => item.node.isSelf);
  // A container command is not run here: "command not found" would hide why it can't go to the node
  // with its tool. Nor is any command that waits for a decision on secrets.
  const belongsToEngine = request.mustLeave === 'containers' && hasToLeave(request, assessed);
  const mustNotRunHere = belongsToEngine || keptHereBy?.kind === 'awaited decision';
  if (here === undefined || here.exclusions.length > 0 || mustNotRunHere)
    return choose([], { kind: 'capable', note });

  const lack = objectionText('this machine', here.missingTools);
  return choose([self], { kind: 'last resort', lack, note }, `, although ${lack}`);
}

/**
 * Chooses the other node with the newest products. If it can't run the job, `note` says where they
 * are.
 */
function followProducts(
  assessed: readonly Assessment[],
  { jobClass, workspace, reasonToStay }: PlacementRequest,
): { readonly choice?: Choice; readonly note?: string } {
  const products = workspace?.productsAt ?? null;
  if (products === null || jobClass === 'light') return {};
  const productsText = `the project's newest generated files (${products.what})`;
  const holder = assessed.find(({ node }) => node.id === products.node);
  if (holder === undefined)
    return { note: `, although ${productsText} are on a node that is not known here any more` };
  if (holder.node.isSelf) return {};
  const reasons = reasonsOf(holder);
  const { name } = holder.node;
  if (reasons.length > 0) {
    // The route text already says what keeps the command here, so that reason is not repeated.
    const ofNode = reasons.filter(
      ({ code }) => code !== (reasonToStay && effectsOf(reasonToStay).code),
    );
    const why = ofNode.length === 0 ? '' : relativeObjectionText(ofNode);
    return { note: `, although ${productsText} are on ${name}${why}` };
  }
  const othersStayOut = reasonOf('products', `${productsText} are on ${name}`);
  const explanation = byRule('products', `${productsText} are there`);
  return { choice: { nodes: [holder.node], explanation, othersStayOut } };
}

const hasCapacity = (node: Candidate): boolean =>
  node.load?.overloaded !== true && freeSlots(node) > 0;
