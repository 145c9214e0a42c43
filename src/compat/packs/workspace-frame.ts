import { FrameReader } from '../../protocol/streams/framing.ts';
import { MANIFEST_BYTES_MAX, PACK_BYTES_MAX } from '../../protocol/sync/tree-session.ts';

/**
 * Frames that carry a project's files: `u8 kind | u32 length (big endian) | payload`. The
 * compressed manifest is first, then packs, then the end. An old origin sends other kinds only to
 * an executor that names a base in `ws.base`.
 */
export const FRAME_HEAD_BYTES = 5;
/** The kinds are numbered from 1, in this order. */
const KINDS = ['manifest', 'pack', 'end'] as const;
const BYTES_MAX = { manifest: MANIFEST_BYTES_MAX, pack: PACK_BYTES_MAX, end: 0 };

export type FrameKind = (typeof KINDS)[number];

export function encodeFrameHeader(kind: FrameKind, payloadBytes: number): Uint8Array {
  const kindNumber = KINDS.indexOf(kind) + 1;
  const header = Buffer.alloc(FRAME_HEAD_BYTES, kindNumber);
  header.writeUInt32BE(payloadBytes, 1);
  return header;
}

/**
 * @param reserve is asked before memory for the manifest is allocated, and returns why it may not
 *   be, or null
 */
export function fileFrameReader(
  reserve: (bytes: number) => string | null,
): FrameReader<{ readonly kind: FrameKind }> {
  let last: FrameKind | null = null;
  return new FrameReader({
    headBytes: FRAME_HEAD_BYTES,
    readHead(head) {
      const kind = KINDS[head.getUint8(0) - 1];
      const bodyBytes = head.getUint32(1);
      if (kind === undefined) return `an unknown frame kind ${head.getUint8(0)}`;

      const isInTurn = last === null ? kind === 'manifest' : last !== 'end' && kind !== 'manifest';
      if (!isInTurn) return `a frame '${kind}' out of turn`;
      if (bodyBytes > BYTES_MAX[kind]) return `a frame '${kind}' of ${bodyBytes} bytes`;

      last = kind;
      const whyNoRoom = kind === 'manifest' ? reserve(bodyBytes) : null;
      return whyNoRoom ?? { kind, bodyBytes };
    },
  });
}
