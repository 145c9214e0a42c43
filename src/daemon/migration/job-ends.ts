import { NO_CHANGES } from '../../protocol/sync/changes.ts';
import { JobEnds, type RoundQueue, type TreeJobs } from '../../sync/index.ts';
import type { AttemptKey, NodeId } from '../../util/index.ts';
import type { PackedChanges } from './packed-changes.ts';

/**
 * A job that protocol 1 or 2 has sent may end after the upgrade. No round brings its changes, so its
 * result says where they are.
 */
export class JobEndsWithPacks extends JobEnds {
  readonly #packed: PackedChanges;

  constructor(rounds: RoundQueue, jobs: TreeJobs, packed: PackedChanges) {
    super(rounds, jobs);
    this.#packed = packed;
  }

  override nodeOf(key: AttemptKey): NodeId | null {
    return super.nodeOf(key) ?? this.#packed.nodeOf(key);
  }

  override async bringBack(
    end: Parameters<JobEnds['bringBack']>[0],
  ): ReturnType<JobEnds['bringBack']> {
    if (super.nodeOf(end) !== null) return super.bringBack(end);
    const [missing = null] = await this.#packed.noticesOn(end.job);
    return { changes: NO_CHANGES, notices: [], missing };
  }
}
