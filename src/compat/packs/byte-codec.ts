import { assert } from '../../util/assert.ts';
import type { ObjectHash } from '../../protocol/sync/manifest.ts';

/** Thrown by readers when bytes are malformed. Decoders turn it into a refusal, so it never leaves them. */
export class Malformed extends Error {
  override readonly name = 'Malformed';
}

/** Limit for the arguments of one call. More could overflow the stack. */
const CODES_PER_CALL_MAX = 4096;
const SHORT_MAX = 64;
const HEX_CODES = Uint8Array.from('0123456789abcdef', (digit) => digit.charCodeAt(0));

/** Reads binary forms. Each method throws Malformed if the bytes end too early or are not in canonical form. */
export class ByteReader {
  readonly #bytes: Uint8Array;
  /** Reused argument lists, by length. For short texts they are faster than a view of the bytes. */
  readonly #codes = Array.from({ length: SHORT_MAX + 1 }, (_, length) => Array.from({ length }, () => 0));
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get left(): number {
    return this.#bytes.byteLength - this.#at;
  }

  byte(): number {
    const value = this.#bytes[this.#at++];
    if (value === undefined) throw new Malformed('it ends too early');
    return value;
  }

  u32(): number {
    const bytes = this.raw(4);
    return new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);
  }

  /** Reads a `ByteWriter.varint`, and refuses longer forms of the same number. */
  varint(max: number): number {
    let value = this.byte();
    if (value > 0x7f) {
      value &= 0x7f;
      for (let scale = 128; ; scale *= 128) {
        const group = this.byte();
        value += (group & 0x7f) * scale;
        if (value > Number.MAX_SAFE_INTEGER || (group === 0 && scale > 1)) throw new Malformed('a number is malformed');
        if (group <= 0x7f) break;
      }
    }
    if (value > max) throw new Malformed(`a number is ${value}, more than ${max}`);
    return value;
  }

  /** One character for each byte. */
  byteString(length: number): string {
    if (length <= SHORT_MAX) return this.#shortByteString(length);
    const bytes = this.raw(length);
    if (length <= CODES_PER_CALL_MAX) return fromCodes(bytes);
    let text = '';
    for (let at = 0; at < length; at += CODES_PER_CALL_MAX) {
      text += fromCodes(bytes.subarray(at, at + CODES_PER_CALL_MAX));
    }
    return text;
  }

  /** Like `byteString`, but faster, for at most SHORT_MAX bytes. */
  #shortByteString(length: number): string {
    if (this.left < length) throw new Malformed('it ends too early');
    const codes = this.#codes[length] ?? [];
    const bytes = this.#bytes;
    const from = this.#at;
    for (let index = 0; index < length; index++) codes[index] = bytes[from + index] ?? 0;
    this.#at = from + length;
    return String.fromCharCode.apply(null, codes);
  }

  /** Reads 32 bytes, as 64 hexadecimal digits. */
  hash(): ObjectHash {
    if (this.left < 32) throw new Malformed('it ends too early');
    const codes = this.#codes[64] ?? [];
    const bytes = this.#bytes;
    let at = this.#at;
    for (let index = 0; index < 64; index += 2) {
      const byte = bytes[at++] ?? 0;
      codes[index] = HEX_CODES[byte >> 4] ?? 0;
      codes[index + 1] = HEX_CODES[byte & 15] ?? 0;
    }
    this.#at = at;
    // The digits were made here, so they need no check.
    return String.fromCharCode.apply(null, codes) as ObjectHash;
  }

  /** Returns a view, not a copy. */
  raw(length: number): Uint8Array {
    if (this.left < length) throw new Malformed('it ends too early');
    this.#at += length;
    return this.#bytes.subarray(this.#at - length, this.#at);
  }

  /** Throws if bytes are left. */
  end(): void {
    if (this.left > 0) throw new Malformed(`${this.left} bytes follow its end`);
  }
}

function fromCodes(bytes: Uint8Array): string {
  return String.fromCharCode.apply(null, bytes as unknown as number[]);
}

/** Values of lower case hexadecimal digits, by character code. */
const DIGITS = Uint8Array.from({ length: 0x67 }, (_, code) => (code < 0x3a ? code - 0x30 : code - 0x57));

export class ByteWriter {
  #bytes: Uint8Array;
  #at = 0;

  constructor(expectedBytes = 1024) {
    this.#bytes = new Uint8Array(Math.max(expectedBytes, 64));
  }

  get length(): number {
    return this.#at;
  }

  byte(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#at++] = value;
  }

  u32(value: number): void {
    this.#reserve(4);
    new DataView(this.#bytes.buffer, this.#at).setUint32(0, value);
    this.#at += 4;
  }

  /** Writes a whole number from 0 to 2^53-1 in groups of seven bits, the lowest first (LEB128). */
  varint(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, 'a varint is a whole number');
    this.#reserve(8);
    let rest = value;
    while (rest > 0x7f) {
      this.#bytes[this.#at++] = (rest % 128) | 0x80;
      rest = rest < 0x8000_0000 ? rest >>> 7 : Math.floor(rest / 128);
    }
    this.#bytes[this.#at++] = rest;
  }

  /** Writes a byte for each character, beginning with the one at `from`. */
  byteString(text: string, from = 0): void {
    this.#reserve(text.length - from);
    const bytes = this.#bytes;
    let at = this.#at;
    for (let index = from; index < text.length; index++) bytes[at++] = text.charCodeAt(index);
    this.#at = at;
  }

  /** Writes a byte for each two digits, which must be lower case. */
  hex(text: string): void {
    this.#reserve(text.length / 2);
    const bytes = this.#bytes;
    let at = this.#at;
    for (let index = 0; index < text.length; index += 2) {
      bytes[at++] = ((DIGITS[text.charCodeAt(index)] ?? 0) << 4) | (DIGITS[text.charCodeAt(index + 1)] ?? 0);
    }
    this.#at = at;
  }

  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.byteLength);
    this.#bytes.set(bytes, this.#at);
    this.#at += bytes.byteLength;
  }

  /** Returns a view of what was written. The writer must not be used after that. */
  finish(): Uint8Array {
    return this.#bytes.subarray(0, this.#at);
  }

  #reserve(bytes: number): void {
    const needed = this.#at + bytes;
    if (needed <= this.#bytes.byteLength) return;
    const larger = new Uint8Array(Math.max(needed, this.#bytes.byteLength * 2));
    larger.set(this.#bytes.subarray(0, this.#at));
    this.#bytes = larger;
  }
}
