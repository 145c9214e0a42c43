import { HEAD_BYTES, isMachineCode } from '../../rules/machine-code.ts';
import type { FileAt } from '../../rules/round/path-states.ts';
import type { TreeClient } from '../tree-client.ts';

const HEADS_PER_CALL = 512;

export async function machineCodeAmong(
  endpoint: Pick<TreeClient, 'read'>,
  files: readonly FileAt[],
): Promise<Set<string>> {
  const found = new Set<string>();
  for (let from = 0; from < files.length; from += HEADS_PER_CALL) {
    const pieces = files
      .slice(from, from + HEADS_PER_CALL)
      .map(({ path, entry }) => ({ path, offset: 0, size: Math.min(entry.size, HEAD_BYTES) }));
    const heads = await endpoint.read(pieces);
    for (const [at, { path }] of pieces.entries())
      if (isMachineCode(Buffer.from(heads[at] ?? []).toString('latin1'))) found.add(path);
  }
  return found;
}
