// Tells the port that a job opens for its own use, as a test does, from a server of the user's. A
// command that is not known to be either counts as a server, as one that was started by hand does.
import type { Classification } from '../../commands/rules/classify.ts';
import { isTestRunner } from '../../commands/rules/test-runners.ts';

export interface JobWithPort {
  readonly classified: Pick<Classification, 'invocations' | 'purpose' | 'servesOrWatches'>;
  /** It takes no slot, as a shell, a known server, a watcher and `ports open` do. */
  readonly isSlotless: boolean;
  /** It is an item of a batch, or belongs to a split run. */
  readonly isInBatch: boolean;
  /**
   * The job that names the port has the same command, in the same folder of the same repository. So
   * it is about to open the port itself.
   */
  readonly isTwin: boolean;
}

/** Whether a job's ports are its own affair, so that they are no servers for another job. */
export function hasPrivatePorts({
  classified,
  isSlotless,
  isInBatch,
  isTwin,
}: JobWithPort): boolean {
  const { invocations, purpose, servesOrWatches } = classified;
  const startsTestRunner = invocations.some(isTestRunner);
  // `vitest --watch` only tests, whereas `npm run test:serve` and `vitest run && vite` serve.
  if (isSlotless)
    return startsTestRunner && invocations.every((one) => one.onlyRunsOthers || isTestRunner(one));

  return purpose === 'check' || startsTestRunner || isTwin || (isInBatch && !servesOrWatches);
}
