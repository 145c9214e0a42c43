// Records the folders through which a node's key has come here, so that a copy of MESHWORK_HOME can
// be told from its original. Neither a machine's id nor a path could tell that: both may be equal.
import { hash } from 'node:crypto';
import { statSync } from 'node:fs';
import { z } from 'zod';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';
import {
  DAEMON_ADDRESSES_MAX,
  HOMES_MAX,
  OPAQUE_ID_CHARS,
  opaqueIdSchema,
} from '../../protocol/mesh/doubles.ts';
import { type MemberAddress, memberAddressSchema } from '../../protocol/mesh/membership.ts';
import { nodeIdSchema } from '../../protocol/mesh/trust.ts';
import type { Home } from '../../settings/home-paths.ts';
import { type Logger, type NodeId, tryOrWarn } from '../../util/index.ts';

const addressesSchema = z.array(memberAddressSchema).max(DAEMON_ADDRESSES_MAX);
const lineageSchema = z.object({
  version: z.literal(1),
  node: nodeIdSchema,
  /** The ids of folders, the oldest first, and last that of this home. */
  homes: z.array(opaqueIdSchema).min(1).max(HOMES_MAX),
  /** Where this home's daemon has listened last. A copy looks for its original there. */
  addresses: addressesSchema,
  /** Null unless the home is a copy. `at_ms` is the time of its first start here. */
  copied: z.object({ from: addressesSchema, at_ms: z.number() }).nullable(),
});
export type Lineage = z.infer<typeof lineageSchema>;

/** Reads the lineage, and adds this home if the file was written in another one. */
export function loadLineage(home: Home, node: NodeId, nowWallMs: number, log: Logger): Lineage {
  const homeId = idOfFolder(home.identity);
  const read = readJsonFile(home.lineage, lineageSchema);
  if (!read.ok)
    log.warn('a damaged file is made anew', { path: home.lineage, error: read.error.what });

  const stored = read.ok ? read.value : null;
  if (stored?.node !== node)
    return { version: 1, node, homes: [homeId], addresses: [], copied: null };
  if (stored.homes.at(-1) === homeId) return stored;

  log.info('this MESHWORK_HOME was copied, moved or restored');
  const homes = [...stored.homes.filter((one) => one !== homeId), homeId].slice(-HOMES_MAX);
  return { ...stored, homes, copied: { from: stored.addresses, at_ms: nowWallMs } };
}

/** Whether the last daemon of this home ran in another folder, of which this one is a copy. */
export function isNewCopy(home: Home): boolean {
  const read = readJsonFile(home.lineage, lineageSchema);
  const lastHome = read.ok ? read.value?.homes.at(-1) : undefined;
  return lastHome !== undefined && lastHome !== idOfFolder(home.identity);
}

export function saveLineage(
  home: Home,
  lineage: Lineage,
  addresses: readonly MemberAddress[],
  log: Logger,
): void {
  const write = (): void => writeJsonFile(home.lineage, { ...lineage, addresses });
  tryOrWarn(log, 'a copy of this home could not be told from it', { path: home.lineage }, write);
}

/**
 * Stays the same over reboots and renames, and differs in a copy, even in one that keeps all times.
 * The number of the device is left out, since it changes with the order of mounts.
 *
 * The id also changes on a disk that numbers its folders anew, and after a `chmod` where Node.js
 * gives the ctime for the birth time. That is the safe error: a supposed copy drops its queued jobs
 * with a notice, while a copy that is taken for its original would run them a second time.
 */
function idOfFolder(folder: string): string {
  const { ino, birthtimeNs } = statSync(folder, { bigint: true });
  return hash('sha256', `${ino} ${birthtimeNs}`, 'hex').slice(0, OPAQUE_ID_CHARS);
}
