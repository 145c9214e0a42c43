// What passes between nodes of different protocols: enough to stay a member, to learn of
// revocations, and to be upgraded. Every upgrade runs between two different builds, so no release
// may change these shapes, except by a new optional field outside of what is signed.
import { z } from 'zod';
import { parseJson } from '../util/index.ts';
import { helloRefusalSchema, helloSchema } from './mesh/hello.ts';
import type { Load } from './mesh/load-fields.ts';
import { memberMessageSchema } from './mesh/membership.ts';
import { pairReplySchema, pairRequestSchema } from './mesh/pairing.ts';
import { trustMessageSchema } from './mesh/trust.ts';
import { upgradeAnswerSchema, upgradeStepSchema } from './mesh/upgrade.ts';
import { encodeStreamHeader, FRAME_ABORT, STREAM_ID_MAX } from './streams/stream-frame.ts';

const ERROR_CHARS_MAX = 2000;
const REASON_CHARS_MAX = 500;
const JOB_ID_CHARS = 26;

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

const attempt = { job: z.string().length(JOB_ID_CHARS), attempt: id };
/**
 * The requests whose sender waits for an answer. Only nodes before protocol 14 send them to a node
 * of another protocol, since they take it for one of their own.
 */
const requestSchema = z.discriminatedUnion('t', [
  z.object({ t: z.literal('job.reserve'), ...attempt }),
  z.object({ t: z.literal('job.attach'), ...attempt, streams: z.object({}).nullable() }),
  z.object({ t: z.literal('query.ask'), id }),
  z.object({ t: z.literal('ws.channel'), down: id.max(STREAM_ID_MAX) }),
]);
type Request = z.infer<typeof requestSchema>;
const JOB_REFUSALS: readonly unknown[] = ['job.refused', 'job.attached', 'job.gone'];

export const FROZEN_SCHEMAS = {
  hello: helloSchema,
  helloRefusal: helloRefusalSchema,
  pairRequest: pairRequestSchema,
  pairReply: pairReplySchema,
  member: memberMessageSchema,
  trust: trustMessageSchema,
  upgrade: upgradeMessageSchema,
  request: requestSchema,
};

const sharedSchema = z.union([memberMessageSchema, trustMessageSchema, upgradeMessageSchema]);

/** What a node of another protocol has sent: a message of this module, a request, or neither. */
export function readFrozen(json: string): 'shared' | Request | null {
  const raw = parseJson(json);
  if (sharedSchema.safeParse(raw).success) return 'shared';
  return requestSchema.safeParse(raw).data ?? null;
}

/** Whether a node of another protocol may get this message. It may close its link over any other. */
export function isFrozenMessage(json: string): boolean {
  const raw = parseJson(json) as { readonly t?: unknown } | undefined;
  return JOB_REFUSALS.includes(raw?.t) || sharedSchema.safeParse(raw).success;
}

export const isFrozenFrame = (header: Uint8Array): boolean => header[0] === FRAME_ABORT;

/**
 * The answer that ends the wait for a request: a message, or the header of a stream frame.
 * @param why follows this node's name
 */
export function refusalOf(request: Request, why: string, load: Load): object | Uint8Array {
  const text = why.slice(0, REASON_CHARS_MAX);
  switch (request.t) {
    case 'job.reserve': {
      const reasons = [{ code: 'denied', text, grammar: 'predicate' }];
      return { ...request, t: 'job.refused', reasons, full: false, load };
    }
    case 'job.attach': {
      const { streams, ...key } = request;
      // The origin of a background job would give it up, or run it again, if it heard nothing. It
      // asks anew once it has been upgraded, and then learns how the job has ended.
      if (streams === null) return { ...key, t: 'job.attached', running: true, stdin_offset: 0 };
      const message = `it ${why}`.slice(0, REASON_CHARS_MAX);
      return { ...key, t: 'job.gone', instance: '', kind: 'unknown', message };
    }
    case 'query.ask': {
      const answer = { kind: 'error', code: 'protocol_mismatch', message: `it ${text}` };
      return { t: 'query.answer', id: request.id, answer };
    }
    case 'ws.channel':
      return encodeStreamHeader(FRAME_ABORT, request.down);
  }
}
