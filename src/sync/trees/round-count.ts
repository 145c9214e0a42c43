import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ifThere } from '../../platform/if-there.ts';
import { type Counts, roundCountSchema } from '../../protocol/sync/tree-calls.ts';

/**
 * Counts a round of the tree whose records lie in `meta`, unless its count is not the origin's. Then one of the two
 * was restored from a backup, and the count stays as it is until the origin has stored that and taken it over.
 * @returns the tree's count now; null if it has none, and the disk has no room for one
 */
export function countRound(meta: string, { last, next }: Counts): string | null {
  const file = join(meta, 'rounds');
  const own = roundCountSchema.safeParse(ifThere(() => readFileSync(file, 'utf8'))).data ?? null;
  if (own !== null && last !== null && own !== last) return own;
  // All counts have one length, so one write in place replaces the last one whole.
  const write = (): void => writeFileSync(file, next, { flag: existsSync(file) ? 'r+' : 'w', mode: 0o600 });
  return ifThere(write, ['ENOSPC', 'EDQUOT']) === null ? own : next;
}
