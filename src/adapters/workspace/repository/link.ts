import { fstatSync, readSync, writeFileSync } from 'node:fs';
import type { z } from 'zod';
import { escapeControls } from '../../../base/escape.ts';
import { emptyAnswerSchema, GIT_PIECE_BYTES, gitAnswerSchema, type GitRequest } from '../../../wire/git-calls.ts';
import { GitFailure } from './failure.ts';
import { withFile } from './packs.ts';

/** Reaches `GitSide.serve` there, and throws if the link is lost. */
export type GitCall = (args: unknown, body?: Uint8Array) => Promise<{ value: unknown; body: Uint8Array }>;

/** Enough for an index of two million files. */
const JSON_BYTES_MAX = 256 * 1024 * 1024;

/** Carries the error of a lost link past the handling of git's failures: it ends the whole round. */
export class LinkLost extends Error {}

interface Body {
  readonly bytes: number;
  pieceAt(at: number): Uint8Array;
}

interface Sink {
  readonly bytesMax: number;
  take(piece: Uint8Array): void;
}

const NO_SINK: Sink = { bytesMax: 0, take: () => undefined };

export function readPiece(fd: number, at: number, bytes: number): Uint8Array {
  const piece = Buffer.alloc(Math.max(Math.min(GIT_PIECE_BYTES, bytes - at), 0));
  if (readSync(fd, piece, 0, piece.length, at) < piece.length) throw new GitFailure('a pack changed while it was read');
  return piece;
}

/** The origin's end of the calls. It cuts bodies into pieces, and checks the form of each answer. */
export class GitLink {
  readonly #call: GitCall;
  readonly #nodeName: string;

  #packBytesLeft: number;

  /** @param packBytesMax for all packs that come by this link */
  constructor(call: GitCall, nodeName: string, packBytesMax: number) {
    this.#packBytesLeft = packBytesMax;
    this.#call = call;
    this.#nodeName = nodeName;
  }

  async ask<V>(request: GitRequest, sent: unknown, answer: z.ZodType<V>): Promise<V> {
    return this.#parse(answer, await this.#exchange(request, bodyOf(sent), NO_SINK));
  }

  async askForBody<V, B>(
    request: GitRequest,
    sent: unknown,
    answer: z.ZodType<V>,
    body: z.ZodType<B>,
  ): Promise<[V, B]> {
    const pieces: Uint8Array[] = [];
    const value = await this.#exchange(request, bodyOf(sent), {
      bytesMax: JSON_BYTES_MAX,
      take: (piece) => pieces.push(Buffer.from(piece)),
    });
    return [this.#parse(answer, value), this.#parse(body, jsonOf(Buffer.concat(pieces)))];
  }

  async sendFile(request: GitRequest, file: string | Buffer): Promise<void> {
    await withFile(file, 'r', async (fd) => {
      const bytes = fstatSync(fd).size;
      this.#parse(
        emptyAnswerSchema,
        await this.#exchange(request, { bytes, pieceAt: (at) => readPiece(fd, at, bytes) }, NO_SINK),
      );
    });
  }

  async fetchPack(request: GitRequest, sent: unknown, file: string): Promise<void> {
    await withFile(file, 'w', async (fd) => {
      await this.#exchange(request, bodyOf(sent), {
        bytesMax: this.#packBytesLeft,
        take: (piece) => writeFileSync(fd, piece),
      });
      this.#packBytesLeft -= fstatSync(fd).size;
    });
  }

  async #exchange(request: GitRequest, body: Body, sink: Sink): Promise<unknown> {
    let at = 0;
    for (; body.bytes - at > GIT_PIECE_BYTES; at += GIT_PIECE_BYTES)
      await this.#once({ kind: 'put' }, at, body.pieceAt(at));
    const { value, bytes, piece: first } = await this.#once(request, at, body.pieceAt(at));
    if (bytes > sink.bytesMax)
      throw new GitFailure(`${this.#nodeName} would send ${bytes} bytes, and at most ${sink.bytesMax} may come`);
    for (let from = 0; from < bytes;) {
      const piece = from === 0 ? first : (await this.#once({ kind: 'get', from }, 0, new Uint8Array(0))).piece;
      if (piece.length !== Math.min(GIT_PIECE_BYTES, bytes - from)) throw this.#unreadable();
      sink.take(piece);
      from += piece.length;
    }
    return value;
  }

  async #once(
    request: GitRequest,
    at: number,
    body: Uint8Array,
  ): Promise<{ value: unknown; bytes: number; piece: Uint8Array }> {
    const said = await this.#call({ request, at }, body).catch((cause: unknown) => {
      throw new LinkLost('the link is lost', { cause });
    });
    const answer = this.#parse(gitAnswerSchema, said.value);
    if ('failed' in answer) throw new GitFailure(`on ${this.#nodeName}, ${escapeControls(answer.failed)}`);
    return { ...answer, piece: said.body };
  }

  #parse<T>(schema: z.ZodType<T>, value: unknown): T {
    const parsed = schema.safeParse(value);
    if (!parsed.success) throw this.#unreadable();
    return parsed.data;
  }

  #unreadable(): GitFailure {
    return new GitFailure(`an answer of ${this.#nodeName} can't be read`);
  }
}

function bodyOf(value: unknown): Body {
  const bytes = Buffer.from(JSON.stringify(value));
  return { bytes: bytes.length, pieceAt: (at) => new Uint8Array(bytes.subarray(at, at + GIT_PIECE_BYTES)) };
}

function jsonOf(bytes: Buffer): unknown {
  try {
    return JSON.parse(bytes.toString('utf8'));
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
