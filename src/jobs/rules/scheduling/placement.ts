// Picks the nodes to ask for a slot. It collects each node's reasons against the job
// (`node-objections.ts`), narrows the rest by the command's class (`eligible-nodes.ts`), orders
// them by estimated finish (`ranking.ts`), and says why each was chosen (`routes.ts`).
import { type ErrorCode, type NodeId, assert, ID_CHARS_SHOWN } from '../../../util/index.ts';
import { type Candidate, isDrained, type Rejection, type UnseenMember } from './candidate.ts';
import { type Choice, chooseNodes } from './eligible-nodes.ts';
import { fitVersions } from './fitting-versions.ts';
import { askedCauseOf, localCauseOf } from './local-cause.ts';
import { findMissingCopies } from './missing-copies.ts';
import {
  type Assessment,
  assessNode,
  hasOnlyMismatch,
  hasPrograms,
  NO_LINK,
  type PlacementContext,
  reasonsOf,
} from './node-objections.ts';
import { lookupNode } from '../../../mesh/rules/node-lookup.ts';
import {
  type PlacementRequest,
  noHistoryOf,
  optionalTools,
} from '../../../commands/rules/placement-request.ts';
import { handicapOf, rank, type Scored } from './ranking.ts';
import { predicateOf, reasonOf, reasonsText } from '../../../protocol/jobs/refusal-reasons.ts';
import { toolDifferences } from './requirements.ts';
import { COMPARED, NAMED, noNodeText, routeText } from './route-text.ts';
import { routeSentences } from './routes.ts';
import { loadBeforeRun, type RunLoad } from './run-load.ts';
import { findTimingRun } from './timing-runs.ts';
import { type Expectation, expectationOf, type ScoreTerms } from './score.ts';
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import type { WhyHere } from './origin-job.ts';

export interface RankedCandidate extends Omit<WhyHere, 'idleWithoutFolder'> {
  readonly id: NodeId;
  readonly name: string;
  readonly isSelf: boolean;
  readonly score: ScoreTerms;
  readonly load: RunLoad;
  /** What has put it behind the first, other than its estimate, as a phrase to follow its name. */
  readonly handicap: string | null;
  /** Present in a timing run: the node whose speed is in doubt. */
  readonly times?: NodeId;
  readonly route: string;

  readonly tools: ReturnType<typeof toolDifferences>;
  /**
   * The tool versions that its version managers are to provide, and those that still differ. Absent
   * for this node.
   */
  readonly installed?: readonly string[];
  readonly differs?: readonly string[];
  /**
   * Tools that the node need not have, since only this platform's variables name them. Absent if
   * there are none.
   */
  readonly spared?: readonly string[];
}

export type Placement =
  | {
      readonly kind: 'candidates';
      /** Best first, never empty. */
      readonly ordered: readonly RankedCandidate[];
      readonly rejected: readonly Rejection[];
      readonly route: string;
      readonly expected: Expectation;
      /** Those of `ordered` that come after this node only because they lack the project. */
      readonly missingCopies: readonly RankedCandidate[];
    }
  | {
      readonly kind: 'impossible';
      readonly code: ErrorCode;
      readonly message: string;
      readonly rejected: readonly Rejection[];
    };

/**
 * Decides where a job may run (docs/reference/placement.md). It is called again, with fresh nodes,
 * for each placement try.
 */
export function place(request: PlacementRequest, context: PlacementContext): Placement {
  const self = context.nodes.find((node) => node.isSelf);
  assert(self !== undefined, 'this node is not among its own nodes');
  const { target } = request;
  if (target.kind === 'node') return placeOnNamed(target.node, self, request, context);
  if (target.kind === 'local')
    return placeOn(self, self, request, context, askedCauseOf(request).text);
  return placeAutomatically(self, request, context);
}

function placeOnNamed(
  typedName: string,
  self: Candidate,
  request: PlacementRequest,
  context: PlacementContext,
): Placement {
  const unseen = (context.unseen ?? []).map((member) => ({ ...member, state: 'dead' as const }));
  const found = lookupNode<Candidate | (typeof unseen)[number]>(typedName, [
    ...context.nodes,
    ...unseen,
  ]);
  if (!found.ok) {
    const { code, message } = found.error;
    return { kind: 'impossible', code, message, rejected: [] };
  }
  const node = found.value;
  const why = request.isOfComparison ? COMPARED.text : NAMED;
  if ('facts' in node) return placeOn(node, self, request, context, why);
  const rejected = [unseenRejection(node)];
  const message = impossibleMessage(rejected, self.id);
  return { kind: 'impossible', code: codeOf(UNSEEN_REASONS, node), message, rejected };
}

function placeOn(
  node: Candidate,
  self: Candidate,
  request: PlacementRequest,
  context: PlacementContext,
  why: string,
): Placement {
  const assessed = assessNode(node, self, request, context);
  const reasons = node.isSelf
    ? assessed.exclusions
    : [...assessed.exclusions, ...assessed.missingTools];
  const others = context.nodes
    .filter((other) => other.id !== node.id)
    .map((other) =>
      whyNotChosen(
        assessNode(other, self, request, context),
        reasonOf('other', `you chose ${node.name}`),
      ),
    );
  if (reasons.length > 0) {
    const refused = rejection(node, reasons);
    const message = impossibleMessage([refused], self.id);
    return {
      kind: 'impossible',
      code: codeOf(reasons, node),
      message,
      rejected: [refused, ...others],
    };
  }
  const expected = expectedOf(self, request, context);
  const scored = rank([node], self, expected, context.random);
  const ordered = toRankedCandidates(scored, self, request, context, expected, () => why).map(
    (one) => (one.isSelf ? { ...one, localCause: askedCauseOf(request) } : one),
  );
  return {
    kind: 'candidates',
    ordered,
    rejected: others,
    route: routeOfBest(ordered),
    expected,
    missingCopies: [],
  };
}

function placeAutomatically(
  self: Candidate,
  request: PlacementRequest,
  context: PlacementContext,
): Placement {
  const strictlyAssessed = context.nodes.map((node) => assessNode(node, self, request, context));
  // A job that can't run here may go to another platform, but only if no node of this platform can
  // run it.
  const allowsAnyPlatform =
    request.mustLeave !== undefined && strictlyAssessed.every((item) => reasonsOf(item).length > 0);
  const assessed = allowsAnyPlatform
    ? strictlyAssessed.map((item) =>
        hasCapabilities(item) ? { ...item, platformMismatches: [] } : item,
      )
    : strictlyAssessed;
  const expected = expectedOf(self, request, context);
  const choice = chooseNodes(assessed, self, request, expected);
  const chosen = new Set(choice.nodes.map((node) => node.id));
  const rejected = assessed
    .filter(({ node }) => !chosen.has(node.id))
    .map((item) => whyNotChosen(item, choice.othersStayOut))
    .concat((context.unseen ?? []).map(unseenRejection));
  if (choice.nodes.length === 0) {
    const [only, ...more] = rejected;
    const code = only !== undefined && more.length === 0 ? codeOf(only.reasons) : 'no_capable_node';
    return { kind: 'impossible', code, message: impossibleMessage(rejected, self.id), rejected };
  }
  const byEstimate = rank(choice.nodes, self, expected, context.random);
  const missingCopies = findMissingCopies(request, byEstimate, expected);
  const timing = missingCopies.length === 0 ? findTimingRun(byEstimate, self, expected) : null;
  const scored = timing === null ? byEstimate : [...new Set([timing.on, ...byEstimate])];
  const findings = {
    request,
    choice,
    ranked: scored,
    missingCopies,
    timing,
    rejected,
    nodes: context.nodes,
    expected,
  };
  const sentenceFor = routeSentences(findings);
  const ranked = toRankedCandidates(scored, self, request, context, expected, sentenceFor).map(
    (node) => (node.id === timing?.on.node.id ? { ...node, times: timing.of.node.id } : node),
  );
  const keptHereBy = choice.keptHereBy ?? lackOfAnswer(request, choice, assessed);
  const staysForInstall = staysOnlyFor('needs_prepare', choice, assessed);
  const lockAdvice = staysForInstall ? request.workspace?.lockAdvice : undefined;
  const upgradeAdvice = upgradeAdviceFor(choice, assessed);
  const ordered = ranked.map((node) => ({
    ...node,
    keptHereBy,
    lockAdvice,
    upgradeAdvice,
    localCause: node.isSelf ? localCauseOf(findings) : undefined,
  }));
  return {
    kind: 'candidates',
    ordered,
    rejected,
    route: routeOfBest(ordered),
    expected,
    missingCopies: ordered.filter(({ id }) => missingCopies.some(({ node }) => node.id === id)),
  };
}

/** A node that has its answer may be left out for other secrets, for which no answer is missing. */
function lackOfAnswer(
  { onlyAnswered }: PlacementRequest,
  choice: Choice,
  assessed: readonly Assessment[],
): PlacementRequest['reasonToStay'] {
  const unanswered = assessed.filter(({ node }) => onlyAnswered?.nodes.includes(node.id) === false);
  return staysOnlyFor('secrets', choice, unanswered) ? onlyAnswered?.reason : undefined;
}

/** Whether the job can't leave, although some node has only reasons of this code against it. */
function staysOnlyFor(
  code: Reason['code'],
  choice: Choice,
  assessed: readonly Assessment[],
): boolean {
  if (!lacksOtherNodes(choice)) return false;
  return assessed
    .map(reasonsOf)
    .some((reasons) => reasons.length > 0 && reasons.every((one) => one.code === code));
}

const lacksOtherNodes = ({ nodes, explanation }: Choice): boolean =>
  explanation.kind !== 'rule' && nodes.every(({ isSelf }) => isSelf);

function upgradeAdviceFor(choice: Choice, assessed: readonly Assessment[]): string | undefined {
  const outdated = assessed.find(
    (item) => item.node.state === 'alive' && hasOnlyMismatch(item.node, reasonsOf(item)),
  );
  if (outdated === undefined || !lacksOtherNodes(choice)) return undefined;
  return `${outdated.node.name} ${outdated.node.mismatch}`;
}

const hasCapabilities = (item: Assessment): boolean =>
  hasPrograms(item) && item.exclusions.every(({ code }) => code !== 'capability');

const UNSEEN_REASONS: readonly Reason[] = [
  reasonOf('state', 'is known, but nothing was heard of it since this node started, or for a day'),
  NO_LINK,
];

function unseenRejection({ id, name, mismatch, barred }: UnseenMember): Rejection {
  const cause = barred ?? mismatch;
  const reasons = cause === undefined ? UNSEEN_REASONS : [predicateOf('other', cause)];
  return { id, name, reasons, fitsWithAnyOs: false, isTemporary: false };
}

function expectedOf(
  self: Candidate,
  request: PlacementRequest,
  context: PlacementContext,
): Expectation {
  const { jobClass, workspace, memoryPeakBytes, slotless } = request;
  const bytesTo = workspace?.bytesTo ?? null;
  const history = context.history ?? noHistoryOf(request);
  return {
    ...expectationOf(jobClass, self.facts.cores, history, bytesTo, memoryPeakBytes),
    siblingCopyOn: workspace?.siblingCopyOn,
    reservesMemory: request.requires.memory_bytes !== null,
    slotless,
  };
}

/** @param othersStayOut why not even capable nodes were considered; null if they were */
function whyNotChosen(item: Assessment, othersStayOut: Reason | null): Rejection {
  const reasons = reasonsOf(item);
  const fitsWithAnyOs =
    othersStayOut === null &&
    reasons.length > 0 &&
    reasons.length === item.platformMismatches.length;
  const all = othersStayOut === null ? reasons : [...reasons, othersStayOut];
  return { ...rejection(item.node, all), fitsWithAnyOs };
}

/**
 * Says whether the node may take the job later. A drained node counts even if dead, as nodes are
 * drained for restarts.
 */
function rejection(node: Candidate, reasons: readonly Reason[]): Rejection {
  const mayBeAlive = node.state === 'alive' || node.state === 'suspect';
  const lasting = reasons.filter(
    ({ code }) => code !== 'state' && code !== 'unreachable' && code !== 'memory',
  );
  const drained =
    node.state !== 'left' && isDrained(node) && lasting.every(({ code }) => code === 'draining');
  const isTemporary = mayBeAlive && lasting.length === 0;
  const { id, name } = node;
  return { id, name, reasons, fitsWithAnyOs: false, isTemporary, ...(drained && { drained }) };
}

function toRankedCandidates(
  scored: readonly Scored[],
  self: Candidate,
  request: PlacementRequest,
  { rules }: PlacementContext,
  expected: Expectation,
  sentenceFor: (item: Scored) => string,
): RankedCandidate[] {
  const versionsAt = ({
    facts,
  }: Candidate): Pick<RankedCandidate, 'tools' | 'installed' | 'differs' | 'spared'> => {
    const { facts: fitted, installed, differs } = fitVersions(request, self.facts, facts, rules);
    const spared = optionalTools(request, self.facts, facts);
    return {
      installed,
      differs,
      tools: toolDifferences(request, self.facts, fitted),
      ...(spared.length > 0 ? { spared } : {}),
    };
  };
  return scored.map((item) => {
    const { node, score } = item;
    const route = routeText(node, sentenceFor(item));
    const versions = node.isSelf ? { tools: {} } : versionsAt(node);
    const load = loadBeforeRun(node, expected.history.coreUse);
    const handicap = handicapOf(item, scored[0] ?? item, expected);
    return {
      id: node.id,
      name: node.name,
      isSelf: node.isSelf,
      score,
      load,
      handicap,
      route,
      ...versions,
    };
  });
}

const routeOfBest = (ordered: readonly RankedCandidate[]): string => ordered[0]?.route ?? '';

function codeOf(reasons: readonly Reason[], node?: Pick<Candidate, 'mismatch'>): ErrorCode {
  if (node?.mismatch !== undefined) return 'protocol_mismatch';
  const has = (...codes: Reason['code'][]): boolean =>
    reasons.some(({ code }) => codes.includes(code));
  if (has('state', 'unreachable')) return 'node_unreachable';
  if (has('too_large')) return 'too_large';
  if (has('needs_prepare')) return 'needs_prepare';
  if (has('sync')) return 'sync_failed';
  if (has('cwd_missing')) return 'cwd_missing';
  if (has('cwd_not_allowed')) return 'cwd_not_allowed';
  return has('exec_off', 'denied', 'not_accepted', 'draining') ? 'refused' : 'no_capable_node';
}

function impossibleMessage(rejected: readonly Rejection[], self: NodeId): string {
  const isNameShared = (name: string): boolean =>
    rejected.filter((node) => node.name === name).length > 1;
  const whichOf = ({ id, name }: Rejection): string => {
    if (id === self) return ' (here)';
    return isNameShared(name) ? ` (${id.slice(0, ID_CHARS_SHOWN)})` : '';
  };
  const lines = rejected.map(
    (node) => `  ${node.name}${whichOf(node)}: ${reasonsText(node.reasons)}`,
  );
  return noNodeText(lines);
}
