import type { Watcher } from '../attempt.ts';
import { buildOf } from '../left-states.ts';
import { PathInOutput } from './tree-path.ts';
import type { Watched } from './watched.ts';

/** ctest prints its total only if it has found tests. After a failure, `tail` may leave only its advice. */
const SIGNS_OF_CTEST = ['% tests passed', 'to re-run the failed cases'];

export function watchCtest({ active, attempt }: Watched): Watcher | undefined {
  if (!buildOf(active)?.leaves?.length) return undefined;
  const signs = SIGNS_OF_CTEST.map((text) => new PathInOutput(text));
  return {
    read(bytes) {
      for (const sign of signs) sign.read(bytes);
      attempt.seen.hasRunCtest = signs.some(({ isFound }) => isFound);
    },
  };
}
