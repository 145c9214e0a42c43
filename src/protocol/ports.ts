// Messages about the TCP ports of jobs, and about connections through them
// (docs/reference/protocol.md, "Ports").
import { z } from 'zod';
import { containerSearchSchema } from './jobs/containers.ts';
import { PORTS_MAX, portSchema } from './jobs/job-spec.ts';
import { attemptShape, jobIdSchema, streamIdSchema } from './jobs/jobs.ts';

/**
 * The limit for jobs in one `port.ask`. The ports of further jobs stay closed until earlier jobs
 * have ended.
 */
export const JOBS_ASKED_MAX = 512;
/** Bytes of one connection that may be under way in each direction. */
export const TUNNEL_WINDOW_BYTES = 256 * 1024;
/**
 * The same limit for a `wide` connection. It fills 50 Mbit/s at a round trip of 100 ms, or 1 Gbit/s
 * at 5 ms.
 */
export const WIDE_TUNNEL_WINDOW_BYTES = 1024 * 1024;

const ports = z.array(portSchema).max(PORTS_MAX);
const tunnelId = z.string().min(1).max(64);

export const tunnelMessageSchema = z.discriminatedUnion('t', [
  /** Origin → executor, repeatedly: asks for the ports of these attempts. */
  z.object({
    t: z.literal('port.ask'),
    jobs: z
      .array(
        z.object({
          ...attemptShape,
          /** The ports that may still lead to the origin. */
          back: ports,
          /**
           * A port of the executor that the user asked for with `ports open`, whoever listens on
           * it.
           */
          forward: portSchema.optional(),
          /** Finds the containers whose published ports count as the attempt's. */
          containers: containerSearchSchema.optional(),
        }),
      )
      .max(JOBS_ASKED_MAX),
  }),
  /**
   * Executor → origin: the ports on which each attempt listens, and those that lead back to the
   * origin.
   */
  z.object({
    t: z.literal('port.list'),
    jobs: z
      .array(
        z.object({
          ...attemptShape,
          /** Includes an accepted `forward`. */
          listens: ports,
          back: ports,
          /** The lowest port that did not fit into the list. */
          unlisted: portSchema.optional(),
        }),
      )
      .max(JOBS_ASKED_MAX),
  }),
  /**
   * Sent by the node that has accepted a connection, and again over each later link. The other node
   * dials the port.
   */
  z.object({
    t: z.literal('port.connect'),
    id: tunnelId,
    job: jobIdSchema,
    port: portSchema,
    /**
     * Streams from and to the sender. `back` begins with a 64-bit float: how many bytes the other
     * node has received. Only then does the sender write to `forth`.
     */
    forth: streamIdSchema,
    back: streamIdSchema,
    /** How many bytes the sender has received; null if it has never had an answer. */
    received: z.int().nonnegative().nullable(),
    /**
     * Selects the larger window. Fixed for a connection, since a node can resend no more than its
     * window.
     */
    wide: z.boolean(),
  }),
  /**
   * The sender is done with a connection: it has received all bytes and their end, or the
   * connection has failed.
   */
  z.object({ t: z.literal('port.done'), id: tunnelId, is_whole: z.boolean() }),
]);
export type TunnelMessage = z.infer<typeof tunnelMessageSchema>;
export type TunnelMessageOf<T extends TunnelMessage['t']> = Extract<TunnelMessage, { t: T }>;
