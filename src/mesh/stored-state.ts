// What a node stores of its mesh between starts, besides the roster: its incarnation number, and
// the last addresses of its peers.
import { z } from 'zod';
import { type Logger, type NodeId, tryOrWarn } from '../util/index.ts';
import { formatSshUrl, parseSshDestination } from '../platform/ssh.ts';
import type { Address } from './transport/link-interface.ts';
import {
  ADDRESSES_MAX,
  INCARNATION_MAX,
  memberAddressSchema,
} from '../protocol/mesh/membership.ts';
import { nodeIdSchema } from '../protocol/mesh/trust.ts';
import { readJsonFile, writeJsonFile } from '../platform/files/json-file.ts';

/** Peers whose last addresses are kept: as many as a mesh has members. */
const PEERS_KEPT_MAX = 1024;

/**
 * The schema for ssh addresses comes first, because the other one would accept them without `ssh`.
 */
const addressSchema = z.union([
  z
    .object({ ssh: z.literal(true), host: z.string(), port: z.int().min(0).max(65_535) })
    .refine((address) => parseSshDestination(formatSshUrl(address)).ok),
  memberAddressSchema,
]);
const stateSchema = z.strictObject({
  version: z.literal(1),
  incarnation: z.int().min(0).max(INCARNATION_MAX),
});
const membersSchema = z.strictObject({
  version: z.literal(1),
  peers: z
    .array(
      z.strictObject({ id: nodeIdSchema, addresses: z.array(addressSchema).max(ADDRESSES_MAX) }),
    )
    .max(PEERS_KEPT_MAX),
});

function incarnationAfter(stored: { readonly incarnation: number } | 'absent' | 'damaged'): number {
  if (stored === 'absent') return 1;
  if (stored === 'damaged') return Math.floor(Date.now() / 1000);
  return stored.incarnation + 1;
}

/**
 * Stores and returns a number for this start, above all earlier ones; after a damaged file, the
 * seconds since 1970.
 */
export function nextIncarnation(path: string, log: Logger): number {
  const stored = readOrLog(path, stateSchema, log);
  const incarnation = incarnationAfter(stored);
  saveIncarnation(path, incarnation);
  return incarnation;
}

/**
 * Stores the incarnation, and flushes it to the disk before returning. Throws the file system's
 * error.
 */
export function saveIncarnation(path: string, incarnation: number): void {
  writeJsonFile(path, { version: 1, incarnation }, { flush: true });
}

/**
 * The last known addresses of peers. A damaged file counts as empty: peers are then only found
 * later.
 */
export function loadAddresses(path: string, log: Logger): ReadonlyMap<NodeId, readonly Address[]> {
  const stored = readOrLog(path, membersSchema, log);
  if (stored === 'absent' || stored === 'damaged') return new Map();
  return new Map(stored.peers.map(({ id, addresses }) => [id, addresses]));
}

export function saveAddresses(
  path: string,
  byNode: ReadonlyMap<NodeId, readonly Address[]>,
  log: Logger,
): void {
  const peers = [...byNode].slice(0, PEERS_KEPT_MAX).map(([id, addresses]) => ({ id, addresses }));
  const write = (): void => writeJsonFile(path, { version: 1, peers }, { indent: 1, flush: true });
  tryOrWarn(log, 'the last addresses of peers were not saved', { path }, write);
}

function readOrLog<T>(path: string, schema: z.ZodType<T>, log: Logger): T | 'absent' | 'damaged' {
  const read = readJsonFile(path, schema);
  if (read.ok) return read.value ?? 'absent';
  log.warn('a damaged file is made anew', { path, error: read.error.what });
  return 'damaged';
}

/** Several links may come up at once, and one write is enough for all. */
const SAVE_AFTER_MS = 1000;

/** Writes the members' last-known addresses to members.json, a moment after they changed. */
export class AddressSaver {
  readonly #path: string;
  readonly #byNode: () => ReadonlyMap<NodeId, readonly Address[]>;
  readonly #log: Logger;
  #timer: NodeJS.Timeout | undefined;
  #hasSavedAddress = false;

  constructor(path: string, byNode: () => ReadonlyMap<NodeId, readonly Address[]>, log: Logger) {
    this.#path = path;
    this.#byNode = byNode;
    this.#log = log;
  }

  /**
   * The first address is saved at once, or a node that crashes might not find the mesh that it has
   * just joined.
   */
  changed(): void {
    this.#timer ??= setTimeout(() => this.#save(), this.#hasSavedAddress ? SAVE_AFTER_MS : 0);
  }

  flush(): void {
    if (this.#timer !== undefined) this.#save();
  }

  #save(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const withAddresses = [...this.#byNode()].filter(([, addresses]) => addresses.length > 0);
    this.#hasSavedAddress = withAddresses.length > 0;
    saveAddresses(this.#path, new Map(withAddresses), this.#log);
  }
}
