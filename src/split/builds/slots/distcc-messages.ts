// Requests and answers in version 1 of distcc's protocol. Each is a row of tokens: a name of four
// letters and a number of eight hexadecimal digits, which for some is the size of a body behind it.
import { fillScript, MIB } from '../../../util/index.ts';
import COMPILE_FILE from './compile-file.sh' with { type: 'text' };

const NAME_BYTES = 4;
const HEAD_BYTES = 12;
const BODY_BYTES_MAX = 512 * MIB;
const WITH_BODY: ReadonlySet<string> = new Set(['SERR', 'SOUT', 'DOTO']);
const ANSWER_TOKENS: readonly string[] = ['DONE', 'STAT', 'SERR', 'SOUT', 'DOTO'];

interface Token {
  readonly name: string;
  readonly value: number;
  readonly body: Buffer;
}

export interface CompileAnswer {
  /** As wait(2) reports it. */
  readonly status: number;
  /** All that the compiler has printed. */
  readonly output: string;
  readonly object: Buffer;
}

const head = (name: string, value: number): string =>
  name + value.toString(16).padStart(HEAD_BYTES - NAME_BYTES, '0');

class TokenReader {
  #chunks: Uint8Array[] = [];
  #bytes = 0;
  #neededBytes = HEAD_BYTES;

  /** Yields the tokens that these bytes complete. */
  *push(chunk: Uint8Array): Generator<Token> {
    this.#chunks.push(chunk);
    this.#bytes += chunk.byteLength;
    if (this.#bytes < this.#neededBytes) return;
    let rest = Buffer.concat(this.#chunks);
    while (rest.length >= this.#neededBytes) {
      const { name, value } = readHead(rest);
      this.#neededBytes = HEAD_BYTES + (WITH_BODY.has(name) ? value : 0);
      if (rest.length < this.#neededBytes) break;
      yield { name, value, body: rest.subarray(HEAD_BYTES, this.#neededBytes) };
      rest = rest.subarray(this.#neededBytes);
      this.#neededBytes = HEAD_BYTES;
    }
    this.#chunks = [rest];
    this.#bytes = rest.length;
  }
}

function readHead(bytes: Buffer): Omit<Token, 'body'> {
  const text = bytes.toString('latin1', 0, HEAD_BYTES);
  const value = Number.parseInt(text.slice(NAME_BYTES), 16);
  if (!/^[A-Z]{4}[\da-f]{8}$/.test(text) || value > BODY_BYTES_MAX)
    throw new Error(`${JSON.stringify(text)} is no token of distcc, or too large a one`);
  return { name: text.slice(0, NAME_BYTES), value };
}

/** distccd stores the archive as it would a source, and puts its own paths for the two names. */
export function writeRequest(archive: Buffer): Buffer {
  const words = ['/bin/sh', '-c', fillScript(COMPILE_FILE), 'sh', 'archive.i', '-o', 'object.o'];
  const tokens = [
    head('DIST', 1),
    head('ARGC', words.length),
    ...words.map((word) => head('ARGV', Buffer.byteLength(word)) + word),
    head('DOTI', archive.length),
  ];
  return Buffer.concat([Buffer.from(tokens.join('')), archive]);
}

export class AnswerReader {
  readonly #reader = new TokenReader();
  #tokens: Token[] = [];

  /**
   * Yields the answers that these bytes complete.
   * @throws if they are no answers of distccd
   */
  *push(chunk: Uint8Array): Generator<CompileAnswer> {
    for (const token of this.#reader.push(Buffer.from(chunk))) {
      if (token.name !== ANSWER_TOKENS[this.#tokens.length])
        throw new Error(`distccd has sent ${token.name} out of turn`);
      this.#tokens.push(token);
      const [, status, , output, object] = this.#tokens;
      if (status === undefined || output === undefined || object === undefined) continue;
      this.#tokens = [];
      yield { status: status.value, output: output.body.toString(), object: object.body };
    }
  }
}
