// What all binary formats here share. Encoders return strings with one character for each byte.
import { err, ok, type Result } from '../../util/index.ts';
import type { ObjectHash } from '../../protocol/sync/manifest.ts';

export const HASH_BYTES = 32;
const FORMAT_VERSION = 1;

/** Readers throw this for malformed bytes, and `tryDecode` turns it into a result. */
export class Malformed extends Error {}

/**
 * Returns an error if `decode` throws Malformed. Any other exception is a bug, and is thrown again.
 */
export function tryDecode<T>(what: string, decode: () => T): Result<T, string> {
  try {
    return ok(decode());
  } catch (error) {
    if (error instanceof Malformed) return err(`${what} is malformed: ${error.message}`);
    throw error;
  }
}

/** Each method throws Malformed if the bytes end too early or are not in canonical form. */
export class ByteReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get left(): number {
    return this.#bytes.length - this.#at;
  }

  /** Returns a view, not a copy. */
  raw(length: number): Buffer {
    return this.#bytes.subarray(this.#skip(length), this.#at);
  }

  byte(): number {
    return this.#bytes.readUInt8(this.#skip(1));
  }

  byteString(length: number): string {
    return this.#bytes.toString('latin1', this.#skip(length), this.#at);
  }

  hash(): ObjectHash {
    return this.raw(HASH_BYTES).toString('hex') as ObjectHash;
  }

  /** Reads what `varint` writes, and refuses longer forms of the same number. */
  varint(max: number): number {
    let value = 0;
    for (let scale = 1, group = 0x80; group > 0x7f; scale *= 128) {
      group = this.byte();
      value += (group & 0x7f) * scale;
      if (!Number.isSafeInteger(value) || (group === 0 && scale > 1))
        throw new Malformed('a number is malformed');
    }
    if (value > max) throw new Malformed(`a number is ${value}, more than ${max}`);
    return value;
  }

  magic(name: string): void {
    if (this.byteString(name.length) !== name) throw new Malformed(`it doesn't begin with ${name}`);
    const version = this.byte();
    if (version !== FORMAT_VERSION)
      throw new Malformed(`it has version ${version}, this node knows ${FORMAT_VERSION}`);
  }

  end(): void {
    if (this.left > 0) throw new Malformed(`${this.left} bytes follow its end`);
  }

  /** @returns the offset of the skipped bytes */
  #skip(length: number): number {
    if (this.left < length) throw new Malformed('it ends too early');
    this.#at += length;
    return this.#at - length;
  }
}

/** Encodes a whole number in groups of seven bits, the lowest first (LEB128). */
export const varint = (value: number): string =>
  value > 0x7f
    ? String.fromCharCode(0x80 + (value % 128)) + varint(Math.floor(value / 128))
    : String.fromCharCode(value);

export const magic = (name: string): string => name + String.fromCharCode(FORMAT_VERSION);
