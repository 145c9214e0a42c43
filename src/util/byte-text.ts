// Byte strings hold one character (U+0000 to U+00FF) per byte, for paths that may not be UTF-8.
/** Node.js and browsers both have this class, but pure code is compiled without their types. */
declare const TextDecoder: new (
  encoding: string,
  options: { readonly ignoreBOM: boolean },
) => { decode(bytes: Uint8Array): string };

const ASCII = /^[\0-\x7f]*$/;
/** A first byte with as many continuation bytes as it announces, or any other byte beyond ASCII. */
const SEQUENCE =
  /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;

/** Decodes a UTF-8 byte string. Invalid bytes become U+FFFD. */
export function textOfBytes(bytes: string): string {
  if (ASCII.test(bytes)) return bytes;
  const codes = Uint8Array.from(bytes, (byte) => byte.charCodeAt(0));
  return new TextDecoder('utf-8', { ignoreBOM: true }).decode(codes);
}

/**
 * Decodes UTF-8. Each invalid byte becomes a lone surrogate (U+DC80 to U+DCFF), as in Python's
 * `surrogateescape`.
 */
export const losslessText = (bytes: string): string =>
  bytes.replaceAll(SEQUENCE, (sequence) =>
    isUtf8(sequence)
      ? textOfBytes(sequence)
      : String.fromCharCode(...[...sequence].map((byte) => 0xdc00 + byte.charCodeAt(0))),
  );

/** The inverse of `losslessText`. */
export const bytesOfLossless = (text: string): string =>
  text.replaceAll(/(\p{Surrogate})|\P{Surrogate}+/gu, (piece, surrogate?: string) =>
    surrogate === undefined ? bytesOfText(piece) : String.fromCharCode(piece.charCodeAt(0) & 0xff),
  );

/** For byte strings and for pure code, neither of which `buffer.isUtf8` serves. */
export function isUtf8(bytes: string): boolean {
  return ASCII.test(bytes) || bytesOfText(textOfBytes(bytes)) === bytes;
}

/** Encodes a text as UTF-8, one character per byte. A lone surrogate becomes U+FFFD. */
export function bytesOfText(text: string): string {
  if (ASCII.test(text)) return text;
  const encoded = encodeURI(text.replaceAll(/\p{Surrogate}/gu, '\uFFFD'));
  return encoded.replaceAll(/%(..)/g, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}
