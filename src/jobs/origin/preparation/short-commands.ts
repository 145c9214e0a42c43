// Recognises a command that stays on this machine because it is known to be short, before its
// project is scanned. Shims and hooks put meshwork in front of every build, and most builds have
// nothing to do.
import type { Classification } from '../../../commands/rules/classify.ts';
import {
  hasRequirements,
  SHORT_COMMAND_S,
  whenClassLeaves,
} from '../../../commands/rules/placement-request.ts';
import type { NodeProbe } from '../../../platform/machine/system-probe.ts';
import { type JobSpec, leavesOnlyIfWorthIt } from '../../../protocol/jobs/job-spec.ts';
import type { Load } from '../../../protocol/mesh/load-fields.ts';
import type { ProjectService } from '../../../sync/index.ts';
import { toolsHere } from '../../executor/tools-here.ts';
import type { HistoryStore } from '../history/history-store.ts';

export interface ShortCommandContext {
  readonly probe: NodeProbe;
  readonly projects: Pick<ProjectService, 'hasProductsElsewhere'>;
  readonly history: Pick<HistoryStore, 'estimate' | 'longestS'>;
  readonly ownLoad: () => Pick<Load, 'slots_free' | 'overloaded'>;
}

/** Whether automatic routing keeps the command here, whatever a scan of its project would show. */
export async function isTooShortToSend(
  spec: JobSpec,
  classified: Pick<Classification, 'class' | 'tools'>,
  { probe, projects, history, ownLoad }: ShortCommandContext,
): Promise<boolean> {
  if (!mayStayIfShort(spec, classified)) return false;

  const usualS = history.estimate(spec.cwd, spec.command);
  if (usualS === null || usualS >= SHORT_COMMAND_S) return false;
  if (projects.hasProductsElsewhere(spec.cwd)) return false;

  const load = ownLoad();
  if (load.slots_free <= 0) return false;

  // An overloaded node offloads even short commands. It keeps only a build that has always been
  // short.
  const longestS = history.longestS(spec.cwd, spec.command);
  const wasAlwaysShort = longestS !== null && longestS < SHORT_COMMAND_S;
  const isIdleBuild = classified.class === 'heavy' && wasAlwaysShort;
  if (load.overloaded && !isIdleBuild) return false;

  const found = await toolsHere(probe, classified.tools);
  return classified.tools.every((tool) => found.includes(tool));
}

function mayStayIfShort(spec: JobSpec, classified: Pick<Classification, 'class'>): boolean {
  // The items of a batch are examined before any of them takes a slot, so all of them would find
  // one free.
  const isAlone = spec.batch === undefined && spec.avoid.length === 0;
  const when = whenClassLeaves({ jobClass: classified.class, target: spec.target });
  const isSendable = when === 'freely' || when === 'if overloaded';
  return leavesOnlyIfWorthIt(spec) && isAlone && isSendable && !hasRequirements(spec.requires);
}
