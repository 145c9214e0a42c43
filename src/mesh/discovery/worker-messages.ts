// Messages between the daemon and its mDNS thread, which are checked, since that thread reads the
// network.
import { z } from 'zod';
import { isNodeName } from '../../util/index.ts';

export const MESSAGE_CHARS_MAX = 500;
const port = z.int().min(1).max(65_535);
const claimedId = z.string().regex(/^[a-z2-7]{52}$/);
const text = z.string().max(MESSAGE_CHARS_MAX);

export const fromThreadSchema = z.discriminatedUnion('t', [
  z.strictObject({ t: z.literal('pong') }),
  z.strictObject({ t: z.literal('running') }),
  z.strictObject({
    t: z.literal('failed'),
    message: text,
    isNoRoute: z.boolean().optional(),
    isBlocked: z.boolean().optional(),
  }),
  z.strictObject({ t: z.literal('notice'), text }),
  z.strictObject({
    t: z.literal('hint'),
    host: z.union([z.ipv4(), z.ipv6()]),
    port,
    claimedId,
    claimedName: z.string().refine(isNodeName).nullable(),
  }),
  z.strictObject({ t: z.literal('gone'), claimedId }),
]);
export type FromThread = z.infer<typeof fromThreadSchema>;

export type ToThread = { readonly t: 'ping' | 'refresh' | 'query' | 'stop' };
