import { isProvidedBy } from '../../../toolchains/tables/managed-tools.ts';
import { isUserPlaced } from '../../../commands/rules/placement-request.ts';
import { NESTING_MAX } from '../../../protocol/jobs/job-spec.ts';
import { type JobReserve, TOOL_CHARS_MAX, TOOLS_WANTED_MAX } from '../../../protocol/jobs/jobs.ts';
import type { JobId } from '../../../util/index.ts';
import type { CopyRequest, Submission } from './origin-job.ts';
import type { RankedCandidate } from './placement.ts';

export const sendsProject = ({ placement }: Submission, isSelf: boolean): boolean =>
  placement.workspace !== undefined && !isSelf;

interface ReserveOptions {
  readonly attempt: number;
  readonly dryRun: boolean;
  readonly isSelf: boolean;
  /** The tool versions that the node's version managers (nvm, pyenv, …) are to provide. */
  readonly installed?: readonly string[] | undefined;
  readonly spared?: readonly string[] | undefined;
  readonly ancestors?: readonly JobId[] | undefined;
}

/**
 * Makes the message that asks for a slot. With `dryRun`, as in `explain`, the node only says
 * whether it has one.
 */
export function reserveMessage(
  submission: Submission,
  { attempt, dryRun, isSelf, installed = [], spared = [], ancestors = [] }: ReserveOptions,
): JobReserve {
  const { memoryPeakBytes, slotless, locks, spreadsToHomes = false } = submission.placement;
  return {
    t: 'job.reserve',
    job: submission.job,
    attempt,
    dry_run: dryRun,
    command: submission.command,
    requires: submission.placement.requires,
    tools: toolsWanted(submission, installed).filter((tool) => !spared.includes(tool)),
    variables: submission.variables?.slice(),
    settings: isSelf ? undefined : submission.settings,
    context: submission.context,
    group: submission.group,
    cwd: submission.cwd,
    // Without this, a node would want proof that its home has the files of the job's folder.
    explicit: isUserPlaced(submission.placement) || (spreadsToHomes && !isSelf),
    workspace: sendsProject(submission, isSelf),
    parent: submission.terms?.parent ?? null,
    memory_peak_bytes: memoryPeakBytes,
    slotless,
    locks: locks?.slice(),
    ...(ancestors.length === 0 ? {} : { ancestors: ancestors.slice(0, NESTING_MAX) }),
  };
}

/**
 * Asks a node whether it would take the command, for a lease under which it only gets the files.
 * That lease holds no slot, lock, cores or memory, so that no job has to wait for it.
 */
export function reserveForCopy(
  submission: Submission,
  { installed, spared }: Pick<ReserveOptions, 'installed' | 'spared'>,
): JobReserve {
  const options = { attempt: 1, dryRun: false, isSelf: false, installed, spared };
  const {
    locks: _locks,
    memory_peak_bytes: _peak,
    ...reserve
  } = reserveMessage(submission, options);
  const requires = { ...reserve.requires, cpus: null, memory_bytes: null };
  return { ...reserve, requires, slotless: true };
}

export const copyRequestOf = (submission: Submission, ranked: RankedCandidate): CopyRequest => ({
  node: ranked.id,
  name: ranked.name,
  reserve: reserveForCopy(submission, ranked),
});

/**
 * The programs that the executor must have. If the user named the executor, those missing here too
 * are left out.
 */
function toolsWanted(
  { placement: { target, tools, toolsHere } }: Submission,
  installed: readonly string[],
): string[] {
  const wanted = target.kind === 'node' ? tools.filter((tool) => toolsHere.includes(tool)) : tools;
  const others = wanted.filter(
    (tool) => tool.length <= TOOL_CHARS_MAX && !isProvidedBy(installed, tool),
  );
  return [...installed, ...others].slice(0, TOOLS_WANTED_MAX);
}
