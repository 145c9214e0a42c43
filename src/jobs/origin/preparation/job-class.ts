import { type MachineLists, matchClass } from '../../../commands/rules/classes/class-lists.ts';
import { boundPatternOfProject } from '../../../commands/rules/classes/invocation-class.ts';
import { lineChecksOf } from '../../../commands/rules/line-checks.ts';
import { isParallelBuild } from '../../../commands/rules/parallel-builds.ts';
import { hasRequirements, whenClassLeaves } from '../../../commands/rules/placement-request.ts';
import { isTestRunner } from '../../../commands/rules/test-runners.ts';
import type { NodeProbe } from '../../../platform/machine/system-probe.ts';
import type { ApiResults } from '../../../protocol/control-reports.ts';
import type { ApiParams } from '../../../protocol/control-requests.ts';
import type { ClientEnvironment, JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { HistoryStore } from '../history/history-store.ts';
import { type CommandInProject, readCommand, workFormIn } from './command-in-project.ts';
import { locksOf } from './job-locks.ts';
import { bareClientsOf, mayMissEngine, whyItMustLeave } from './missing-here.ts';

interface ClassSources {
  readonly machineLists: MachineLists;
  readonly history: Pick<HistoryStore, 'loadProject' | 'worksLong'>;
  readonly probe: NodeProbe;
}

export async function recordWorkWithoutJob(
  { spec, seconds, busy_share: busyShare }: ApiParams<'ran_long'>,
  sources: { readonly machineLists: MachineLists; readonly history: HistoryStore },
  environment: ClientEnvironment | null,
): Promise<void> {
  // The run is known only by the exit code of its whole line.
  const hasPassed = lineChecksOf(spec.command).codes === 'shown';
  const command = await readCommand(spec, sources.machineLists, environment);
  const form = hasPassed ? workFormIn(command) : undefined;
  sources.history.recordWork(spec.cwd, spec.command, seconds, busyShare, form);
}

/**
 * Whether a command that is in no list has kept this machine busy for long, and so deserves a slot.
 * Its class stays, since its time does not tell whether it acts on this machine.
 */
export async function hasEarnedSlot(
  command: CommandInProject,
  history: ClassSources['history'],
): Promise<boolean> {
  const { spec, classified, projectLists } = command;
  const isOtherBySettings = classified.invocations.some(
    ({ name, args }) => matchClass(projectLists.settings, name, args)?.class === 'other',
  );
  if (classified.class !== 'other' || classified.servesOrWatches || isOtherBySettings) return false;

  await history.loadProject(spec.cwd);
  const form = workFormIn(command);
  // Only a job tells the exit code of a command that a pipe follows.
  const lines = [spec.command, lineChecksOf(spec.command).command];
  return lines.some((line) => history.worksLong(spec.cwd, line, form));
}

/**
 * Tells a command's class, such as `heavy`, and whether automatic routing runs it in place, without
 * a slot.
 */
export async function classOf(
  spec: JobSpec,
  { machineLists, history, probe }: ClassSources,
  environment: ClientEnvironment | null,
  isOverloaded: boolean,
): Promise<ApiResults['classify']> {
  const command = await readCommand(spec, machineLists, environment);
  const { classified, projectLists, isListedAsHeavy } = command;
  const { locks, settingsFault } = await locksOf(command);
  // This first look leaves out `--env`, and searches for tools only in the login's PATH.
  const bareClients = await bareClientsOf({ ...command, variables: { ...environment } }, probe);
  const mustLeave = await whyItMustLeave({ ...command, environment: null }, probe, bareClients);

  const jobClass = classified.class;
  const needsSlot =
    classified.mayBeHeavy || isListedAsHeavy || (await hasEarnedSlot(command, history));
  const when = whenClassLeaves({ jobClass, target: { kind: 'bash' }, mustLeave });
  const isLight =
    when === 'if it cannot run here' || (when === 'if overloaded' && !isOverloaded && !needsSlot);
  const belongsHere = when === 'never' || (isLight && !hasRequirements(spec.requires));
  // Only a job can hold a lock, or tell of a fault in the project's settings or of a missing engine.
  const needsJob = locks.length > 0 || settingsFault !== null || mayMissEngine(command, probe);
  const namesBound = classified.invocations.some((one) => boundPatternOfProject(one, projectLists));

  return {
    class: jobClass,
    reason: classified.reason,
    stays: belongsHere && !needsJob,
    ...(classified.servesOrWatches && { serves: true }),
    ...(locks.length > 0 && { locks }),
    ...(classified.invocations.some(isTestRunner) && { names_runner: true }),
    ...(classified.invocations.some(isParallelBuild) && { names_build: true }),
    ...(jobClass === 'bound' && namesBound && { names_bound: true }),
  };
}
