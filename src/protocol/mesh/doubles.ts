// How nodes notice that two daemons have one identity (docs/reference/protocol.md#doubles).
import { z } from 'zod';
import { memberAddressSchema } from './membership.ts';
import { nodeIdSchema } from './trust.ts';

// A daemon at all of these limits still fits into a hello.
export const HOMES_MAX = 16;
export const DAEMON_ADDRESSES_MAX = 4;
export const HOST_NAME_CHARS_MAX = 64;
export const HOME_PATH_CHARS_MAX = 200;
export const DAEMONS_PER_REPORT_MAX = 64;

export const OPAQUE_ID_CHARS = 16;
/** Stands for a run of a daemon, or for a folder. Such ids are only compared. */
export const opaqueIdSchema = z.string().regex(new RegExp(`^[0-9a-f]{${OPAQUE_ID_CHARS}}$`));

/** What a daemon says of itself, to be told from another one with the same key. */
export const daemonSchema = z.object({
  node: nodeIdSchema,
  /** Drawn at each start. */
  run: opaqueIdSchema,
  /** The folders from which its MESHWORK_HOME was copied, the oldest first, and last its own. */
  homes: z.array(opaqueIdSchema).min(1).max(HOMES_MAX),
  host: z.string().max(HOST_NAME_CHARS_MAX),
  /** The path of its MESHWORK_HOME. Like `host`, it is only shown to people. */
  path: z.string().max(HOME_PATH_CHARS_MAX),
  addresses: z.array(memberAddressSchema).max(DAEMON_ADDRESSES_MAX),
  /** base64 of the node's signature over `daemonText`, so that no member can invent a double. */
  sig: z.string().max(128),
});
export type Daemon = z.infer<typeof daemonSchema>;

/** Sent first on each link, and whenever the list changes. It replaces the list before. */
export const doublesMessageSchema = z.object({
  t: z.literal('doubles.seen'),
  daemons: z.array(daemonSchema).max(DAEMONS_PER_REPORT_MAX),
});
export type DoublesMessage = z.infer<typeof doublesMessageSchema>;
