// Code that finds no GPU mostly falls back to the CPU, or skips its tests, and exits with 0.
import { packageForGpu } from '../../../commands/index.ts';
import type { WorkspaceTerms } from '../../../commands/rules/placement-request.ts';
import type { Facts } from '../../../protocol/mesh/facts.ts';
import type { ExaminedCommand, PreparationContext } from './examine-command.ts';

/** Older drivers leave the maker out of a model's name. */
const OF_NVIDIA = /nvidia|geforce|quadro|tesla|titan/i;

const hasNvidiaGpu = ({ gpus }: Facts): boolean => gpus.some((name) => OF_NVIDIA.test(name));

/** A job that this machine can't run is spared, since it might else be refused. */
export async function withNeedOfGpu(
  terms: WorkspaceTerms,
  { caller, routing, projectLists }: ExaminedCommand,
  roots: readonly string[] | null,
  { origin }: PreparationContext,
): Promise<WorkspaceTerms> {
  const nodes = origin.candidates();
  const here = nodes.find(({ isSelf }) => isSelf)?.facts;
  const canRunHere = routing.isFreeToChoose && !caller.cannotRunHere && !caller.hasNoSlots;
  if (here === undefined || !hasNvidiaGpu(here) || !canRunHere) return terms;

  const without = nodes.filter(({ facts }) => !hasNvidiaGpu(facts)).map(({ id }) => id);
  if (without.length === 0) return terms;

  const used = await packageForGpu(caller, roots?.[0] ?? caller.cwd, projectLists);
  if (used === undefined) return terms;

  const text = `has no NVIDIA GPU, which ${used} would use here (CUDA_VISIBLE_DEVICES=-1 would allow it)`;
  return {
    ...terms,
    whyAvoided: (node, hasNeededBuild) =>
      without.includes(node)
        ? { text, grammar: 'predicate' }
        : terms.whyAvoided(node, hasNeededBuild),
  };
}
