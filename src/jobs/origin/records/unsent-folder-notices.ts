// Tells a caller why its commands stay here while other nodes are idle: their folder is not sent.
import { homedir } from 'node:os';
import { nowMs } from '../../../platform/machine-loop.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { RepeatedNotices } from '../../../sync/index.ts';
import { type JobId, namesOf } from '../../../util/index.ts';
import { howToSendFolder } from '../../rules/folder-advice.ts';
import type { JobResult } from '../../rules/scheduling/origin-job.ts';

interface EndedJob {
  readonly job: JobId;
  readonly spec: JobSpec;
}

export class UnsentFolderNotices {
  readonly #ofSessions = new RepeatedNotices(Infinity);

  /** Tells each session once why the commands of a folder stay on this overloaded machine. */
  takeDue({ job, spec }: EndedJob, result: JobResult): string[] {
    const { kind, idleWithoutFolder = [] } = result;
    if (kind !== 'ended' || idleWithoutFolder.length === 0 || spec.sync === null) return [];

    // The names are no part of the key, since another idle node is no news.
    const remedy = howToSendFolder(spec, homedir());
    const session = { submitter: spec.submitter };
    const due = this.#ofSessions.takeDue(job, session, spec.cwd, [remedy], nowMs());
    if (due.length === 0) return [];
    const cause = `this folder is in no project, so it is not sent to ${namesOf(idleWithoutFolder)}`;
    return [`ran here, although this machine is overloaded: ${cause}. ${remedy}`];
  }
}
