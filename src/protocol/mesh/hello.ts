import { z } from 'zod';
import {
  err,
  isMeshId,
  type MeshId,
  ok,
  parseJson,
  type Result,
  type Variables,
} from '../../util/index.ts';
import { daemonSchema } from './doubles.ts';
import type { ProtocolRange } from '../version.ts';
import { nodeNameSchema } from './trust.ts';

/**
 * Subprotocols of the WebSocket upgrade. Their number is not the version of the messages
 * (version.ts).
 */
export const CONTROL_SUBPROTOCOL = 'meshwork.control.1';
export const BULK_SUBPROTOCOL = 'meshwork.bulk.1';
/**
 * For pairing: one request of at most PAIR_REQUEST_BYTES_MAX and one reply. An unknown key may use
 * nothing else.
 */
export const PAIR_SUBPROTOCOL = 'meshwork.pair.1';
export const LINK_PATH = '/meshwork';
/**
 * The status text of a refused WebSocket upgrade if the node's key was revoked. Others get the
 * usual text.
 */
export const REVOKED_TEXT = 'Revoked';
/** Sent with the upgrade of a bulk socket: the `link_id` of its control socket. */
export const LINK_ID_HEADER = 'x-meshwork-link';
/**
 * Label of the TLS exporter (RFC 8446 §7.5) that pairing proofs include, with an empty context and
 * 32 bytes.
 */
export const PAIR_EXPORTER_LABEL = 'EXPORTER-meshwork-pair-1';
export const PAIR_EXPORTER_BYTES = 32;
export const PAIR_REQUEST_BYTES_MAX = 4096;
/** Longest hello or refusal, in UTF-16 code units. Checked before it is parsed. */
export const HELLO_CHARS_MAX = 4096;
/** 128 random bits in base32. */
export const LINK_ID = /^[a-z2-7]{26}$/;

const HOME_CHARS_MAX = 256;
const homePath = z.string().max(HOME_CHARS_MAX);
/** The folders of an account that builds may record: its home, and Cargo's. */
const homesSchema = z.object({ account: homePath, cargo: homePath });
export type Homes = z.infer<typeof homesSchema>;

export function homesOf({ HOME = '', CARGO_HOME = '' }: Variables): Homes {
  const cargo = CARGO_HOME === '' ? `${HOME}/.cargo` : CARGO_HOME;
  return { account: HOME.slice(0, HOME_CHARS_MAX), cargo: cargo.slice(0, HOME_CHARS_MAX) };
}

/**
 * The first message, from both sides, on a link's control socket (JSON messages; the bulk socket
 * carries bytes).
 */
export const helloSchema = z.object({
  type: z.literal('hello'),
  protocol: z.int().nonnegative(),
  mesh: z.string().refine(isMeshId, 'not a mesh id'),
  /**
   * The incarnation with which the node's process started. A newer process of the node has a higher
   * one.
   */
  incarnation: z.int().nonnegative(),
  name: nodeNameSchema,
  /** Whether commands there see projects at the projects' own paths. */
  own_paths: z.boolean().optional(),
  /** Those of the account that runs commands there. */
  homes: homesSchema.optional(),
  daemon: daemonSchema.optional(),
  /** Chosen by the side that dials, repeated by the other. */
  link_id: z.string().regex(LINK_ID),
});
export type Hello = z.infer<typeof helloSchema>;

/** Sent instead of a hello before the socket is closed, so that both sides know the reason. */
export const helloRefusalSchema = z.object({
  type: z.literal('refuse'),
  code: z.enum(['protocol_mismatch', 'wrong_mesh', 'bad_hello']),
  /** The newest version that the refusing side speaks. */
  protocol: z.int().nonnegative(),
});
export type HelloRefusal = z.infer<typeof helloRefusalSchema>;

/**
 * The beginning of every version's hello, read first because later versions may have other fields.
 */
const versionSchema = z.object({ type: z.literal('hello'), protocol: z.int().nonnegative() });

export type HelloFault =
  | { readonly code: 'protocol_mismatch'; readonly theirs: ProtocolRange }
  | { readonly code: 'wrong_mesh'; readonly theirs: MeshId }
  | { readonly code: 'bad_hello'; readonly detail: string };

/** Reads a peer's hello. `protocol` is the version on which both sides agreed by their headers. */
export function readHello(text: string, mesh: MeshId, protocol: number): Result<Hello, HelloFault> {
  const json = boundedJson(text);
  if (json === undefined) return err({ code: 'bad_hello', detail: 'not JSON, or too long' });
  const version = versionSchema.safeParse(json);
  if (!version.success) return err({ code: 'bad_hello', detail: 'not a hello' });
  const { protocol: claimed } = version.data;
  if (claimed !== protocol)
    return err({ code: 'protocol_mismatch', theirs: { oldest: claimed, newest: claimed } });
  const hello = helloSchema.safeParse(json);
  if (!hello.success) {
    const issue = hello.error.issues[0];
    return err({
      code: 'bad_hello',
      detail: `${issue?.path.join('.') ?? ''}: ${issue?.message ?? 'invalid'}`,
    });
  }
  if (hello.data.mesh !== mesh) return err({ code: 'wrong_mesh', theirs: hello.data.mesh });
  return ok(hello.data);
}

export function readHelloAnswer(
  text: string,
  mesh: MeshId,
  protocol: number,
): Result<Hello, HelloFault | { readonly code: 'refused'; readonly refusal: HelloRefusal }> {
  const refusal = helloRefusalSchema.safeParse(boundedJson(text));
  if (refusal.success) return err({ code: 'refused', refusal: refusal.data });
  return readHello(text, mesh, protocol);
}

const boundedJson = (text: string): unknown =>
  text.length > HELLO_CHARS_MAX ? undefined : parseJson(text);
