// Tells each session once of `meshwork init`, if a project's first commands show that it would help.
import { nowMs } from '../../../platform/machine-loop.ts';
import { isItemOfBatch } from '../../../protocol/jobs/job-spec.ts';
import { cliCommand } from '../../../util/index.ts';
import { wouldInitHelp } from '../../verdict/init-advice.ts';
import type { ActiveJob } from '../active-job.ts';
import type { EndedResult } from '../groups.ts';
import { outcomeOfTry } from '../job-tries.ts';
import type { SharedState } from '../shared-state.ts';

/** After this many jobs a project is no longer new, and its user may have declined the advice. */
const FIRST_JOBS_MAX = 30;

export function takeInitNotices(
  { origin, store, history, toldOfInit }: SharedState,
  active: ActiveJob,
  { ended, keptHereBy }: EndedResult,
): string[] {
  const { job, spec, secondTry } = active;
  const wouldHelp = wouldInitHelp({
    durationMs: ended.duration_ms,
    outcome: outcomeOfTry(active, ended),
    keptHereBy,
    firstTry: secondTry?.failed.outcome,
  });
  if (!wouldHelp || isItemOfBatch(spec)) return [];

  // A new work tree is no new project.
  const { id } = history.placeOf(spec.cwd);
  const earlierJobs = [...store.finished.values()].filter(
    ({ repository, project }) => (repository ?? project) === id,
  );
  const isAlone = origin.candidates().every(({ isSelf }) => isSelf);
  if (isAlone || earlierJobs.length >= FIRST_JOBS_MAX) return [];

  const notice = `\`${cliCommand('init')}\` prepares this project, so that fewer commands stay here or run twice. If you are an agent, propose it to your user`;
  return toldOfInit.takeDue(job, { submitter: spec.submitter }, id, [notice], nowMs());
}
