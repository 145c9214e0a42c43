import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere } from '../../platform/if-there.ts';
import { type Counts, roundCountSchema } from '../../protocol/sync/tree-calls.ts';

/**
 * Advances the round counter of the tree whose records lie in `meta`, unless it differs from the origin's. Then one
 * node was restored from a backup, and the counter stays until the origin has noted that and adopted it. @returns the
 * tree's count now; null if it has none, and the disk has no room for one
 */
export function countRound(meta: string, { last, next }: Counts): string | null {
  const file = join(meta, 'rounds');
  const own = roundCountSchema.safeParse(ifThere(() => readFileSync(file, 'utf8'))).data ?? null;
  if (own !== null && last !== null && own !== last) return own;
  // All counts have one length, so one write in place replaces the last one whole.
  const write = (): void => writeFileSync(file, next, { flag: existsSync(file) ? 'r+' : 'w', mode: 0o600 });
  return ifThere(write, ['ENOSPC', 'EDQUOT']) === null ? own : next;
}
