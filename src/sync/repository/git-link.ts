import { fstatSync, writeFileSync } from 'node:fs';
import type { z } from 'zod';
import { escapeControls, parseJson } from '../../util/index.ts';
import { GIT_PIECE_BYTES, gitAnswerSchema, type GitRequest } from '../../protocol/sync/git-calls.ts';
import { GitFailure } from './failure.ts';
import { readPiece, withFile } from './git-files.ts';

/** Reaches `GitEndpoint.serve` there, and throws if the link is lost. */
export type GitCall = (args: unknown, body?: Uint8Array) => Promise<{ value: unknown; body: Uint8Array }>;

/** This is enough for an index of two million files. */
const JSON_BYTES_MAX = 256 * 1024 * 1024;

/** Carries the error of a lost link past the handling of git's failures: it ends the whole round. */
export class LinkLost extends Error {}

/** The origin's client for git calls. It cuts bodies into pieces, and validates each answer. */
export class GitLink {
  readonly #call: GitCall;
  readonly #nodeName: string;
  #packBytesLeft: number;

  /** @param packBytesMax holds for all packs together that come by this link */
  constructor(call: GitCall, nodeName: string, packBytesMax: number) {
    this.#call = call;
    this.#nodeName = nodeName;
    this.#packBytesLeft = packBytesMax;
  }

  async ask<V>(request: GitRequest, sent: unknown, answer: z.ZodType<V>): Promise<V> {
    const pieces: Uint8Array[] = [];
    await this.#exchange(request, bodyOf(sent), JSON_BYTES_MAX, (piece) => pieces.push(Buffer.from(piece)));
    return this.#parse(answer, parseJson(Buffer.concat(pieces).toString('utf8')));
  }

  sendFile(request: GitRequest, file: string | Buffer): Promise<void> {
    return withFile(file, 'r', (fd) => this.#exchange(request, fd, JSON_BYTES_MAX, () => undefined));
  }

  fetchPack(request: GitRequest, sent: unknown, file: string): Promise<void> {
    return withFile(file, 'w', async (fd) => {
      await this.#exchange(request, bodyOf(sent), this.#packBytesLeft, (piece) => writeFileSync(fd, piece));
      this.#packBytesLeft -= fstatSync(fd).size;
    });
  }

  /** Sends bytes or an open file with the request, and hands the pieces of the answer's body to `take`. */
  async #exchange(request: GitRequest, body: Buffer | number, bytesMax: number, take: (piece: Uint8Array) => void) {
    const size = typeof body === 'number' ? fstatSync(body).size : body.length;
    const pieceAt = (at: number): Uint8Array =>
      typeof body === 'number' ? readPiece(body, at, size) : new Uint8Array(body.subarray(at, at + GIT_PIECE_BYTES));
    let at = 0;
    for (; size - at > GIT_PIECE_BYTES; at += GIT_PIECE_BYTES) await this.#once({ kind: 'put' }, at, pieceAt(at));
    const { bytes, piece: first } = await this.#once(request, at, pieceAt(at));
    if (bytes > bytesMax)
      throw new GitFailure(`${this.#nodeName} would send ${bytes} bytes, and at most ${bytesMax} may come`);
    for (let from = 0; from < bytes; from += GIT_PIECE_BYTES) {
      const piece = from === 0 ? first : (await this.#once({ kind: 'get', from }, 0, new Uint8Array(0))).piece;
      if (piece.length !== Math.min(GIT_PIECE_BYTES, bytes - from)) this.#refuse();
      take(piece);
    }
  }

  async #once(request: GitRequest, at: number, body: Uint8Array): Promise<{ bytes: number; piece: Uint8Array }> {
    const said = await this.#call({ request, at }, body).catch((cause: unknown) => {
      throw new LinkLost('the link is lost', { cause });
    });
    const answer = this.#parse(gitAnswerSchema, said.value);
    if ('failed' in answer) throw new GitFailure(`on ${this.#nodeName}, ${escapeControls(answer.failed)}`);
    return { bytes: answer.bytes, piece: said.body };
  }

  #parse<T>(schema: z.ZodType<T>, value: unknown): T {
    const parsed = schema.safeParse(value);
    return parsed.success ? parsed.data : this.#refuse();
  }

  #refuse(): never {
    throw new GitFailure(`an answer of ${this.#nodeName} can't be read`);
  }
}

const bodyOf = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));
