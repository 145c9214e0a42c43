// Byte strings hold one character (U+0000 to U+00FF) per byte, for paths that may not be UTF-8.
const ASCII = /^[\0-\x7f]*$/;

/**
 * Decodes a UTF-8 byte string. Invalid bytes become U+FFFD, as in the WHATWG decoder.
 */
export const textOfBytes = (bytes: string): string => decoded(bytes, () => '\uFFFD');

/**
 * Decodes UTF-8. Each invalid byte becomes a lone surrogate (U+DC80 to U+DCFF), as in Python's
 * `surrogateescape`.
 */
export const losslessText = (bytes: string): string =>
  decoded(bytes, (broken) =>
    String.fromCharCode(...[...broken].map((byte) => 0xdc00 + byte.charCodeAt(0))),
  );

function decoded(bytes: string, textOfBroken: (sequence: string) => string): string {
  if (ASCII.test(bytes)) return bytes;
  let text = '';
  for (let at = 0; at < bytes.length;) {
    const { code, size } = sequenceAt(bytes, at);
    text += code === null ? textOfBroken(bytes.slice(at, at + size)) : String.fromCodePoint(code);
    at += size;
  }
  return text;
}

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

/**
 * Converts a text file to UTF-8 without a byte-order mark. If its lines end with CR alone, they get
 * LF instead.
 */
export function normalisedText(bytes: string): string {
  const isLittleEndian = bytes.startsWith('\xff\xfe');
  const isUtf16 = isLittleEndian || bytes.startsWith('\xfe\xff');
  const text = isUtf16
    ? bytesOfText(textOfUtf16(bytes.slice(2), isLittleEndian))
    : bytes.replace(/^\xef\xbb\xbf/, '');
  // If there are LFs, a CR may belong to a name, such as macOS's `Icon\r`.
  return text.includes('\n') ? text : text.replaceAll('\r', '\n');
}

function textOfUtf16(bytes: string, isLittleEndian: boolean): string {
  let text = '';
  for (let at = 0; at + 1 < bytes.length; at += 2) {
    const first = bytes.charCodeAt(at);
    const second = bytes.charCodeAt(at + 1);
    text += String.fromCharCode(isLittleEndian ? first | (second << 8) : (first << 8) | second);
  }
  return text;
}

/** The length of a sequence of several bytes, or 0 if none begins with this byte. */
function sequenceLengthOf(first: number): number {
  if (first >= 0xc2 && first < 0xe0) return 2;
  if (first >= 0xe0 && first < 0xf0) return 3;
  if (first >= 0xf0 && first < 0xf5) return 4;
  return 0;
}

/** A lower byte would begin a longer form of a character that has a short one. */
function lowestSecondByte(first: number): number {
  if (first === 0xe0) return 0xa0;
  return first === 0xf0 ? 0x90 : 0x80;
}

/** A higher byte would begin a surrogate, or a code point beyond U+10FFFF. */
function highestSecondByte(first: number): number {
  if (first === 0xed) return 0x9f;
  return first === 0xf4 ? 0x8f : 0xbf;
}

/**
 * Decodes the code point at `at`. If it is invalid, `size` covers its valid start (Unicode 15,
 * table 3-7).
 */
function sequenceAt(
  bytes: string,
  at: number,
): { readonly code: number | null; readonly size: number } {
  const first = bytes.charCodeAt(at);
  if (first < 0x80) return { code: first, size: 1 };
  const length = sequenceLengthOf(first);
  if (length === 0) return { code: null, size: 1 };
  let code = first & (0x7f >> length);
  for (let next = 1; next < length; next++) {
    // `charCodeAt` gives NaN past the end, and no comparison with NaN is true.
    const byte = bytes.charCodeAt(at + next);
    const low = next > 1 ? 0x80 : lowestSecondByte(first);
    const high = next > 1 ? 0xbf : highestSecondByte(first);
    if (!(byte >= low && byte <= high)) return { code: null, size: next };
    code = (code << 6) | (byte & 0x3f);
  }
  return { code, size: length };
}
