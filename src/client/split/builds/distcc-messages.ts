// Requests and answers in version 1 of distcc's protocol. Each is a row of tokens: a name of four
// letters and a number of eight hexadecimal digits, which for some is the size of a body behind it.
import { MIB } from '../../../util/index.ts';

const NAME_BYTES = 4;
const HEAD_BYTES = 12;
const BODY_BYTES_MAX = 512 * MIB;
const WITH_BODY: ReadonlySet<string> = new Set(['ARGV', 'DOTI', 'SERR', 'SOUT', 'DOTO']);
const ANSWER_TOKENS: readonly string[] = ['DONE', 'STAT', 'SERR', 'SOUT', 'DOTO'];

/**
 * The compiler runs in this shell line. Its messages go to stdout, since distccd writes its own
 * into the compiler's stderr. serve-slot.sh waits for the line on descriptor 3.
 */
const COMPILER_LINE = '"$0" "$@" 2>&1 3>&-; code=$?; echo >&3; exit $code';

interface Token {
  readonly name: string;
  readonly value: number;
  readonly body: Buffer;
}

export interface CompileRequest {
  /** The compiler's arguments, without those for the preprocessor. */
  readonly args: readonly string[];
  /** The preprocessed source. */
  readonly source: Buffer;
}

export interface CompileAnswer {
  /** As wait(2) reports it. */
  readonly status: number;
  /** All that the compiler has printed. */
  readonly messages: string;
  readonly object: Buffer;
}

const head = (name: string, value: number): string =>
  name + value.toString(16).padStart(HEAD_BYTES - NAME_BYTES, '0');

/** The answer for a compiler that has ended with this exit code, and has left nothing. */
export const failureAnswer = (code: number): string =>
  head('DONE', 1) + head('STAT', code << 8) + head('SERR', 0) + head('SOUT', 0) + head('DOTO', 0);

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

/** @throws if the request is damaged or cut short */
export function readRequest(bytes: Buffer): CompileRequest {
  const tokens = [...new TokenReader().push(bytes)];
  const source = tokens.at(-1);
  if (source?.name !== 'DOTI') throw new Error("distcc's request has no source");
  const words = tokens.filter(({ name }) => name === 'ARGV').map(({ body }) => body.toString());
  return { args: words.slice(1), source: source.body };
}

/** @param compiler its path on the node that gets the request */
export function writeRequest(compiler: string, { args, source }: CompileRequest): Buffer {
  const words = ['/bin/sh', '-c', COMPILER_LINE, compiler, ...args];
  const heads = [
    head('DIST', 1),
    head('ARGC', words.length),
    ...words.map((word) => head('ARGV', Buffer.byteLength(word)) + word),
    head('DOTI', source.length),
  ];
  return Buffer.concat([Buffer.from(heads.join('')), source]);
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
      const [, status, , messages, object] = this.#tokens;
      if (status === undefined || messages === undefined || object === undefined) continue;
      this.#tokens = [];
      yield { status: status.value, messages: messages.body.toString(), object: object.body };
    }
  }
}
