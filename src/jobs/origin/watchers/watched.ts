import type { AttemptKey } from '../../../util/index.ts';
import type { AttemptPlace } from '../../rules/scheduling/origin-job.ts';
import type { ActiveJob } from '../active-job.ts';
import type { Attempt } from '../attempt.ts';
import type { SharedState } from '../shared-state.ts';

export interface Watched {
  readonly shared: SharedState;
  readonly active: ActiveJob;
  readonly attempt: Attempt;
  readonly key: AttemptKey;
  readonly place: AttemptPlace;
  /** An earlier daemon has started it, so no watcher gets its output. */
  readonly isTakenOver: boolean;
}
