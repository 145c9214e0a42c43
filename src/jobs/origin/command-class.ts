import type { Classification } from '../../commands/rules/classify.ts';
import type { MustLeave } from '../../commands/rules/placement-request.ts';
import type { ApiResults } from '../../protocol/control-socket.ts';
import type { ClientEnvironment, JobSpec } from '../../protocol/job-spec.ts';
import { SmallFileReader } from '../../platform/small-file-reader.ts';
import { locksOf } from './job-locks.ts';
import { classifyInProject, type PreparationContext, whyItMustLeave } from './job-preparation.ts';

/** Tells a command's class, such as `heavy`, and whether automatic routing leaves it in place. */
export async function classOf(
  spec: JobSpec,
  { lists, probe }: Pick<PreparationContext, 'lists' | 'probe'>,
  environment: ClientEnvironment | null,
  isOverloaded: boolean,
): Promise<ApiResults['classify']> {
  const reader = new SmallFileReader();
  const classified = await classifyInProject(spec, lists, environment, reader);
  const { class: jobClass, reason, containers, servesOrWatches: serves } = classified;
  const locks = await locksOf(spec, reader, async () => classified);
  const mustLeave = await whyItMustLeave(spec, { class: jobClass, containers }, probe, null);
  const stays = locks.length === 0 && staysInPlace(spec, { class: jobClass, mustLeave }, isOverloaded);
  return { class: jobClass, reason, stays, ...(serves && { serves }), ...(locks.length > 0 && { locks }) };
}

/** Whether automatic routing runs a command where it was typed, without a slot. */
export function staysInPlace(
  { requires }: Pick<JobSpec, 'requires'>,
  { class: jobClass, mustLeave }: Pick<Classification, 'class'> & { readonly mustLeave: MustLeave | undefined },
  isOverloaded: boolean,
): boolean {
  if (jobClass === 'bound') return mustLeave === undefined;
  const { os, arch, capabilities, cpus, memory_bytes: memory } = requires;
  if (os !== null || arch !== null || capabilities.length > 0 || cpus !== null || memory !== null) return false;
  return jobClass === 'light' || (jobClass === 'other' && !isOverloaded);
}
