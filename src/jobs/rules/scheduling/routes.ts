import type { PlacementRequest } from '../../../commands/rules/placement-request.ts';
import type { Candidate, Rejection } from './candidate.ts';
import type { Choice } from './eligible-nodes.ts';
import { handicapOf, type Scored, takenShare } from './ranking.ts';
import { calledInRoute, leftOutText, listText } from './route-text.ts';
import type { Expectation } from './score.ts';
import type { TimingRun } from './timing-runs.ts';

export interface Findings {
  readonly request: PlacementRequest;
  readonly nodes: readonly Candidate[];
  readonly choice: Choice;
  /** The chosen nodes in the order in which they are asked. */
  readonly ranked: readonly Scored[];
  /** The ranked nodes that come after this one only because they lack the project. */
  readonly missingCopies: readonly Scored[];
  /** Set if the first of `ranked` is there only in order to be timed. */
  readonly timing: TimingRun | null;
  readonly rejected: readonly Rejection[];
  readonly expected: Expectation;
}

const RIVALS_NAMED_MAX = 2;

/**
 * @returns a function that says why the job runs on one of the ranked nodes, if it comes to run
 *   there
 */
export function routeSentences(findings: Findings): (item: Scored) => string {
  const { choice } = findings;
  const { explanation } = choice;
  if (explanation.kind === 'rule') return () => explanation.why;

  const { note } = explanation;
  const setting = findings.request.workspace?.routeSetting;
  if (choice.nodes.length > 1) {
    return (item) => {
      // The route advises `[route] os` only if the job stays here or goes to an overloaded node.
      const isRelieved = !item.node.isSelf && item.node.load?.overloaded !== true;
      const others = whyLeftOut(findings, note !== '', isRelieved ? undefined : setting);
      return `${whyPreferred(item, findings)}${others === '' ? '' : `, while ${others}`}${note}`;
    };
  }
  const leftOut = whyLeftOut(findings, note !== '', setting);
  const since = (leftOut === '' ? '' : `, since ${leftOut}`) + note;
  if (explanation.kind === 'last resort')
    return () => `no other node can take it${since}. It may fail, since ${explanation.lack}`;
  if (since === '') return () => 'the mesh has no other node';
  return ({ node }) => `${node.isSelf ? 'no other node' : `only ${node.name}`} can take it${since}`;
}

/**
 * @param hasProductsNote whether the sentence says elsewhere what speaks against the node with the
 *   newest products
 * @param setting the one to advise for nodes of another platform
 */
function whyLeftOut(
  { request, nodes, rejected }: Findings,
  hasProductsNote: boolean,
  setting: string | undefined,
): string {
  const nodeInNote = hasProductsNote ? request.workspace?.productsAt?.node : undefined;
  const gone = new Set(nodes.filter(({ state }) => state === 'left').map(({ id }) => id));
  const self = nodes.find(({ isSelf }) => isSelf)?.id;
  const leftOut = rejected
    .filter(({ id }) => id !== nodeInNote && !gone.has(id))
    .map((node) => ({
      ...node,
      name: calledInRoute({ name: node.name, isSelf: node.id === self }),
    }));
  // No hint is given for a compiled build: whoever followed it would be left with an old program
  // here.
  const wouldBuildInVain = ({ id, fitsWithAnyOs }: Rejection): boolean =>
    fitsWithAnyOs && (request.workspace?.whyBuildsInVain(id) ?? null) !== null;
  if (leftOut.some(wouldBuildInVain)) return leftOutText(leftOut, null);

  const settingHint = setting === undefined ? '' : `, and so would ${setting}`;
  return leftOutText(leftOut, `--os any would allow it${settingHint}`);
}

/**
 * Why the job goes to this one of several capable nodes. The estimate is named only if it has
 * decided.
 */
function whyPreferred(item: Scored, findings: Findings): string {
  const { request, choice, ranked, missingCopies, timing, expected } = findings;
  const place = item.node.isSelf ? 'here' : 'there';
  const [best] = ranked;
  if (best !== undefined && best !== item)
    return `${calledInRoute(best.node)}, the first choice, could not start it at once`;
  if (timing !== null)
    return `meshwork uses this short command to compare the speed of ${timing.of.node.name} with this machine's`;
  const [withoutCopy] = missingCopies;
  if (withoutCopy !== undefined)
    return `${withoutCopy.node.name}, which would be faster, has no copy of the project yet`;
  // This node is named even if its estimate is worse, since some commands leave it only because it
  // is overloaded.
  const rivals = ranked.filter(
    (other) => other !== item && (other.node.isSelf || other.score.finishS < item.score.finishS),
  );
  const handicaps = rivals.flatMap((other) => {
    const handicap = handicapOf(other, item, expected);
    return handicap === null ? [] : [`${calledInRoute(other.node)} ${handicap}`];
  });
  if (handicaps.length > 0) return listText(handicaps.slice(0, RIVALS_NAMED_MAX));

  // Whether a node has a folder that is not sent shows only once that node is asked.
  const ofAll =
    request.folderAdvice === undefined
      ? `of the ${choice.nodes.length} nodes that can take it`
      : `of the ${choice.nodes.length} nodes that could take it if they had its folder`;
  const sooner = rivals.find((other) => other.score.finishS < item.score.finishS);
  if (sooner === undefined) return `it should finish soonest ${place}, ${ofAll}`;
  const hasMoreSlots = takenShare(item) < takenShare(sooner);
  const tie = hasMoreSlots ? `, and more of the slots are free ${place}` : '';
  return `it should finish about as soon ${place} as on any ${ofAll}${tie}`;
}
