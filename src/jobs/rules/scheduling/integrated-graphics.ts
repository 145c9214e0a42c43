// Most PCs have graphics in their processor, on which a job that needs a GPU would mostly compute
// with the CPU. So these meet `gpu` only in a mesh that has nothing else.
import type { Requirements } from '../../../protocol/jobs/job-spec.ts';
import type { Reason } from '../../../protocol/jobs/jobs.ts';
import { reasonOf } from '../../../protocol/jobs/refusal-reasons.ts';
import type { Facts } from '../../../protocol/mesh/facts.ts';
import type { NodeView, UnseenMember } from './candidate.ts';

/** lspci says only `Device` of a chip that is newer than its list, as those of laptops often are. */
const INTEGRATED = /\bGraphics\b|\bIris\b|Lake\b|Radeon (?:\d{3}M|Vega (?:Series|\d))|^Device\b/;
/** lspci has only a code name for these processors of AMD. */
const AMD_PROCESSOR =
  /\b(?:Picasso|Renoir|Lucienne|Cezanne|Barcelo|Rembrandt|Mendocino|VanGogh|Raphael|Phoenix|HawkPoint|Strix|Krackan)/;
/** Some of these cards have `Graphics` in their names, too. */
const CARD = /NVIDIA|\bDG\d|Battlemage/;

const isIntegrated = (name: string): boolean =>
  (INTEGRATED.test(name) || AMD_PROCESSOR.test(name)) && !CARD.test(name);

/**
 * Why a node's graphics don't meet `gpu`, or nothing. A member that is away still counts, and so
 * does one whose hardware is not known, since a refusal costs less than a night on the CPU.
 */
export function graphicsReasons(
  { capabilities }: Requirements,
  { gpus }: Pick<Facts, 'gpus'>,
  nodes: readonly NodeView[],
  unseen: readonly UnseenMember[] = [],
): Reason[] {
  if (!capabilities.includes('gpu') || gpus.length === 0 || !gpus.every(isIntegrated)) return [];

  const withCard = nodes.find(
    ({ state, facts }) => state !== 'left' && !facts.gpus.every(isIntegrated),
  );
  const other = withCard ?? unseen[0];
  if (other === undefined) return [];

  const verb = withCard === undefined ? 'may have' : 'has';
  const text = `has only integrated graphics (${gpus[0]}), while ${other.name} ${verb} another GPU (to use them, name the node and require no gpu)`;
  return [reasonOf('capability', text)];
}
