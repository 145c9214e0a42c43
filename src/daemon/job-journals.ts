// Opens the journals of this node's jobs, with the limits on what they keep.
import { AttemptJournal, JobStore } from '../jobs/index.ts';
import type { ThisNode } from '../mesh/index.ts';
import type { AgeLimits } from '../platform/storage/age-limits.ts';
import { DAY_MS } from '../util/index.ts';
import { withKinds } from './migration/job-records.ts';

interface JournalOptions extends Pick<ThisNode, 'home' | 'config' | 'log'> {
  readonly ageLimits: AgeLimits;
}

export function openJobStore({ home, config: { jobs }, log, ageLimits }: JournalOptions): JobStore {
  return JobStore.open(home.originJournal, {
    log,
    keepMax: jobs.keep_max,
    upgradeRecord: withKinds,
    get keepDays(): number {
      return ageLimits.daysByClock(jobs.keep_days);
    },
    wallMs: () => Date.now(),
  });
}

export function openAttemptJournal(options: JournalOptions): AttemptJournal {
  const { home, config, log, ageLimits } = options;
  const bounds = {
    get ageMsMax(): number {
      return ageLimits.daysByClock(config.jobs.keep_days) * DAY_MS;
    },
    bytesMax: config.jobs.keep_max_bytes,
    attemptsMax: config.jobs.keep_max,
    logBytesMax: config.jobs.output_max_bytes,
  };
  return AttemptJournal.open(home.executorJournal, bounds, log);
}
