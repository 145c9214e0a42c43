// One step of placement: collects the reasons why a node can't or shouldn't run a job.
import type { NodeId, Random } from '../../../util/index.ts';
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import { hasBareClient } from '../../../protocol/mesh/facts.ts';
import { type Candidate, isDrained, type NodeView, type UnseenMember } from './candidate.ts';
import { fitVersions } from './fitting-versions.ts';
import { graphicsReasons } from './integrated-graphics.ts';
import {
  type JobHistory,
  type PlacementRequest,
  type ToolRules,
  isUserPlaced,
  optionalTools,
} from '../../../commands/rules/placement-request.ts';
import { asObjection, effectsOf } from '../../../commands/rules/reasons-to-stay.ts';
import { missingToolReasons, platformReasons, requirementReasons } from './requirements.ts';
import {
  drainedReason,
  isKnownReason,
  predicateOf,
  reasonOf,
} from '../../../protocol/jobs/refusal-reasons.ts';

export interface PlacementContext {
  readonly nodes: readonly Candidate[];
  readonly unseen?: readonly UnseenMember[];
  readonly rules: ToolRules;
  readonly random: Random;
  readonly refusals?: ReadonlyMap<NodeId, readonly Reason[]>;
  readonly history?: JobHistory | undefined;
}

export interface Assessment {
  readonly node: Candidate;
  /**
   * Reasons that always exclude the node: state, link, roles, stated requirements, project files,
   * earlier refusals.
   */
  readonly exclusions: readonly Reason[];
  /**
   * Programs of the command that the node lacks. They exclude only other nodes: here the shell
   * itself reports them.
   */
  readonly missingTools: readonly Reason[];
  /**
   * The node has another platform, or its builds could not come home. These reasons affect only
   * automatic routing.
   */
  readonly platformMismatches: readonly Reason[];
}

export function assessNode(
  candidate: Candidate,
  self: Candidate,
  request: PlacementRequest,
  context: PlacementContext,
): Assessment {
  const node = candidate.isSelf
    ? candidate
    : {
        ...candidate,
        facts: fitVersions(request, self.facts, candidate.facts, context.rules).facts,
      };
  const hasTool = toolCheck(node, request, context);
  const exclusions = [
    ...barredReasons(node, request),
    ...stateReasons(node),
    ...snapshotReasons(node, request),
    ...nestingReasons(node, request),
    ...requirementReasons(request.requires, node.facts, node.load, hasTool),
    ...graphicsReasons(request.requires, node.facts, context.nodes, context.unseen),
  ];
  if (isAutomatic(request) && request.avoid?.includes(node.id) === true) {
    exclusions.push(reasonOf('other', 'is to be avoided: another copy runs there'));
  }
  exclusions.push(...filesReasons(node, request), ...imagesReasons(node, request, context));

  const spared = optionalTools(request, self.facts, node.facts);
  const missingTools = missingToolReasons(
    request,
    (tool) => spared.includes(tool) || hasTool(tool),
    (tool) => isBareClient(node, request, tool),
  );

  // An executor's refusal repeats the reasons that follow from its facts, so duplicates are
  // dropped.
  const knownReasons = [...exclusions, ...missingTools];
  const refused = (context.refusals?.get(node.id) ?? []).filter(
    (reason) => !isKnownReason(reason, knownReasons),
  );
  return {
    node: candidate,
    exclusions: [...exclusions, ...refused.map((reason) => withFolderAdvice(reason, request))],
    missingTools,
    platformMismatches: node.isSelf ? [] : routingReasons(node, self, request, context.rules),
  };
}

function withFolderAdvice(reason: Reason, { folderAdvice }: PlacementRequest): Reason {
  const isAboutFolder = reason.code === 'cwd_missing' || reason.code === 'files';
  if (!isAboutFolder || folderAdvice === undefined) return reason;
  return { ...reason, text: `${reason.text}. ${folderAdvice}` };
}

/**
 * The reasons that `--os any` overrides: the same-platform rule, or else that a build could not
 * come home.
 */
function routingReasons(
  node: Candidate,
  self: Candidate,
  request: PlacementRequest,
  rules: ToolRules,
): Reason[] {
  const reasons = platformReasons(request, self.facts, node.facts, rules);
  if (reasons.length > 0 || request.requires.os === 'any') return reasons;

  const why = request.workspace?.whyBuildsInVain(node.id) ?? null;
  return why === null
    ? []
    : [reasonOf('other', `${why}, so what it builds could not be used here`)];
}

/** A node that is sent no files may share the user's folder. */
function snapshotReasons({ isSelf }: Candidate, request: PlacementRequest): Reason[] {
  const { needsSnapshot, folderAdvice } = request;
  if (needsSnapshot !== true) return [];

  if (isSelf) return [predicateOf('other', 'would change your folder despite --no-return')];
  return folderAdvice !== undefined
    ? [predicateOf('other', 'gets no snapshot for --no-return outside a project (add --sync .)')]
    : [];
}

/** This node can't tell which files and variables of a nested job hold the secrets of its parent. */
function nestingReasons({ id, isSelf }: Candidate, request: PlacementRequest): Reason[] {
  const { secretRecipients } = request;
  if (secretRecipients === undefined || isSelf) return [];

  if (!secretRecipients.includes(id))
    return [predicateOf('secrets', 'may not get the secrets of the job that calls this command')];
  const text = 'gets a command from inside a job with secrets only if you name it';
  return isUserPlaced(request) ? [] : [predicateOf('secrets', text)];
}

/** The reasons against sending the project's files to the node. This node has them already. */
function filesReasons(node: Candidate, request: PlacementRequest): Reason[] {
  if (node.isSelf) return [];
  const { workspace, reasonToStay, onlyAnswered } = request;
  const isChosenByMeshwork = isAutomatic(request) && !isUserPlaced(request);
  const reasons: Reason[] = [];

  const whyUnsendable = workspace?.refusedBy?.(node.id) ?? null;
  if (whyUnsendable !== null) reasons.push(reasonOf(whyUnsendable.code, whyUnsendable.text));
  if (onlyAnswered?.nodes.includes(node.id) === false)
    reasons.push(asObjection(onlyAnswered.reason));

  if (reasonToStay !== undefined && (isChosenByMeshwork || effectsOf(reasonToStay).bindsNamed))
    reasons.push(asObjection(reasonToStay));
  if (!isChosenByMeshwork) return reasons;

  const needsOwnPath = workspace?.needsOwnPath ?? null;
  if (needsOwnPath !== null && !node.ownPaths)
    reasons.push(predicateOf('sync', `has the project at another path, and ${needsOwnPath}`));

  const whyAvoided = workspace?.whyAvoided(node.id) ?? null;
  if (whyAvoided !== null && whyAvoided.text !== reasonToStay?.text)
    reasons.push({ ...reasonOf('products', whyAvoided.text), grammar: whyAvoided.grammar });
  return reasons;
}

/**
 * Keeps container commands on the node that has the project's images, even while that node is out
 * of reach: other nodes have no images or older ones. This does not apply if that node could never
 * run the command.
 */
function imagesReasons(
  node: Candidate,
  request: PlacementRequest,
  context: PlacementContext,
): Reason[] {
  const imagesAt =
    request.mustLeave !== undefined && request.usesContainers ? request.workspace?.imagesAt : null;
  const imageHolder = context.nodes.find(({ id, state }) => id === imagesAt && state !== 'left');
  const holderName = (imageHolder ?? context.unseen?.find(({ id }) => id === imagesAt))?.name;
  if (holderName === undefined || imagesAt === node.id || node.isSelf) return [];
  if (imageHolder !== undefined) {
    const hasToolNow = toolCheck(imageHolder, request, context);
    const hasTool = (tool: string): boolean =>
      hasToolNow(tool) || hasBareClient(imageHolder.facts, tool);
    const againstHolder = [
      ...requirementReasons(request.requires, imageHolder.facts, null, hasTool),
      ...missingToolReasons(request, hasTool),
    ];
    if (againstHolder.length > 0) return [];
  }
  const canBuild = missingToolReasons(request, toolCheck(node, request, context)).length === 0;
  const remedy = canBuild ? ': name it to build them there, too' : '';
  const text = `does not have the project's images, which are on ${holderName}${remedy}`;
  return [predicateOf('products', text)];
}

/**
 * If no node lists an uncommon tool, every other node is assumed to have it, and checks when asked
 * for a slot.
 */
function toolCheck(
  node: Candidate,
  request: PlacementRequest,
  context: PlacementContext,
): (tool: string) => boolean {
  return (tool) => {
    // On a named node, the command may start the engine, or need none.
    if (isBareClient(node, request, tool)) return !isAutomatic(request);
    if (listsTool(node, tool)) return true;
    if (node.isSelf) return request.toolsHere.includes(tool);
    return (
      !context.rules.isCatalogued(tool) && !context.nodes.some((other) => listsTool(other, tool))
    );
  };
}

/** This node's facts are about the engine of its login, and the caller may mean another. */
const isBareClient = (node: Candidate, request: PlacementRequest, tool: string): boolean =>
  node.isSelf ? request.bareClientsHere?.includes(tool) === true : hasBareClient(node.facts, tool);

const listsTool = (node: Candidate, tool: string): boolean => Object.hasOwn(node.facts.tools, tool);

/** Whether the node has the command's programs, even if their container engine does not answer. */
export const hasPrograms = ({ node, missingTools }: Assessment): boolean =>
  missingTools.every(({ tool = '' }) => hasBareClient(node.facts, tool));

export const reasonsOf = (item: Assessment): Reason[] => [
  ...item.exclusions,
  ...item.missingTools,
  ...item.platformMismatches,
];

/**
 * Whether meshwork picks the node. Unlike `any`, the target `bash` (`--auto`) keeps light and short
 * commands here.
 */
export const isAutomatic = ({ target }: Pick<PlacementRequest, 'target'>): boolean =>
  target.kind === 'bash' || target.kind === 'any';

/** A copied node still runs its own commands, unless they name it: that may mean the original. */
function barredReasons({ barred, isSelf }: Candidate, { target }: PlacementRequest): Reason[] {
  const isOwnCommand = isSelf && target.kind !== 'node';
  return barred === undefined || isOwnCommand ? [] : [reasonOf('denied', barred)];
}

/** Whether the node's protocol is all that keeps it from a job. Of the reasons, that is always one. */
export const hasOnlyMismatch = (node: NodeView | undefined, reasons: readonly Reason[]): boolean =>
  node?.mismatch !== undefined && reasons.length === 1;

export const NO_LINK = reasonOf('unreachable', 'has no link to this node');

function stateReasons(node: Candidate): Reason[] {
  const reasons: Reason[] = [];
  if (node.mismatch !== undefined) {
    reasons.push(predicateOf('other', node.mismatch));
  } else if ((node.stopped || node.restarting) && node.state !== 'left') {
    const text = node.stopped ? 'is stopped (start meshwork there)' : 'is restarting';
    reasons.push(reasonOf('state', text), NO_LINK);
  } else if (!node.isSelf) {
    if (node.state !== 'alive')
      reasons.push(
        reasonOf('state', node.state === 'left' ? 'has left the mesh' : 'is unreachable'),
      );
    if (!node.reachable) reasons.push(NO_LINK);
    else if (node.load === null) reasons.push(reasonOf('state', 'has not told its load yet'));
  }
  if (!node.acceptsOurs) reasons.push(reasonOf('not_accepted', 'takes no jobs from this node'));
  if (isDrained(node)) reasons.push(drainedReason(node.mayUndrain === true ? node.name : null));
  if (node.facts.slots === 0) reasons.push(reasonOf('full', 'takes no jobs (0 slots)'));
  return reasons;
}
