// Tells a caller why its commands stay here while other nodes are idle: their folder is not sent.
import { homedir } from 'node:os';
import { nowMs } from '../../../platform/machine-loop.ts';
import { isItemOfBatch, type JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { RepeatedNotices } from '../../../sync/index.ts';
import { type JobId, namesOf } from '../../../util/index.ts';
import { howToSendFolder, howToSpreadToHomes } from '../../rules/folder-advice.ts';
import type { JobResult } from '../../rules/scheduling/origin-job.ts';

interface EndedJob {
  readonly job: JobId;
  readonly spec: JobSpec;
}

export class UnsentFolderNotices {
  readonly #ofSessions = new RepeatedNotices(Infinity);
  /** These are kept apart, since many batches would push the sessions out. */
  readonly #ofBatches = new RepeatedNotices(Infinity);

  /** Tells each batch once. For single commands, it tells each session once about a folder. */
  takeDue({ job, spec }: EndedJob, result: JobResult): string[] {
    const { kind, idleWithoutFolder = [] } = result;
    if (kind !== 'ended' || idleWithoutFolder.length === 0 || spec.sync === null) return [];

    // The names of the idle nodes are not in the key, so the notice is not repeated for each of
    // them.
    const remedy = howToSendFolder(spec, homedir());
    const batch = isItemOfBatch(spec) ? spec.batch : undefined;
    const told = batch === undefined ? this.#ofSessions : this.#ofBatches;
    const session = { submitter: spec.submitter };
    if (told.takeDue(job, session, batch ?? spec.cwd, [remedy], nowMs()).length === 0) return [];

    const cause = `this folder is in no project, so it is not sent to ${namesOf(idleWithoutFolder)}`;
    if (batch === undefined)
      return [`ran here, although this machine is overloaded: ${cause}. ${remedy}`];

    const toUseHomes = howToSpreadToHomes(spec);
    const remedies = toUseHomes === null ? remedy : `${remedy}. Or ${toUseHomes}`;
    return [`the batch runs here, although this machine is busy: ${cause}. ${remedies}`];
  }
}
