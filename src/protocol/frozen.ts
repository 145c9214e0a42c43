// What passes between nodes of different protocols: enough to stay a member, to learn of
// revocations, and to be upgraded. Every upgrade runs between two different builds, so no release
// may change these shapes, except by a new optional field outside of what is signed.
import { z } from 'zod';
import { parseJson } from '../util/index.ts';
import { helloRefusalSchema, helloSchema } from './mesh/hello.ts';
import { memberMessageSchema } from './mesh/membership.ts';
import { pairReplySchema, pairRequestSchema } from './mesh/pairing.ts';
import { trustMessageSchema } from './mesh/trust.ts';
import { upgradeAnswerSchema, upgradeStepSchema } from './mesh/upgrade.ts';

const ERROR_CHARS_MAX = 2000;

const id = z.int().positive();
const upgradeMessageSchema = z.discriminatedUnion('t', [
  z.object({
    t: z.literal('query.ask'),
    id,
    question: z.object({ kind: z.literal('upgrade'), step: upgradeStepSchema }),
  }),
  z.object({
    t: z.literal('query.answer'),
    id,
    answer: z.discriminatedUnion('kind', [
      upgradeAnswerSchema,
      z.object({
        kind: z.literal('error'),
        code: z.string().max(64),
        message: z.string().max(ERROR_CHARS_MAX),
      }),
    ]),
  }),
]);

export const FROZEN_SCHEMAS = {
  hello: helloSchema,
  helloRefusal: helloRefusalSchema,
  pairRequest: pairRequestSchema,
  pairReply: pairReplySchema,
  member: memberMessageSchema,
  trust: trustMessageSchema,
  upgrade: upgradeMessageSchema,
};

const sharedSchema = z.union([memberMessageSchema, trustMessageSchema, upgradeMessageSchema]);

export const isFrozenMessage = (json: string): boolean =>
  sharedSchema.safeParse(parseJson(json)).success;
