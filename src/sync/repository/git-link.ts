// Carries the origin's git calls to a node. A body of any size travels in pieces, both ways.
import { randomUUID } from 'node:crypto';
import { fstatSync, writeFileSync } from 'node:fs';
import type { z } from 'zod';
import { escapeControls, MIB, parseJson } from '../../util/index.ts';
import {
  type gitCallSchema,
  type GitRequest,
  GIT_PIECE_BYTES,
  FAILED_WITHOUT_GIT,
  gitAnswerSchema,
} from '../../protocol/sync/git-calls.ts';
import { GitFailure, MissingGit } from './failure.ts';
import { readPiece, withFile } from './git-files.ts';

/** Reaches `GitEndpoint.serve` there, and throws if the link is lost. */
export type GitCall = (
  args: unknown,
  body?: Uint8Array,
) => Promise<{ value: unknown; body: Uint8Array }>;

/** This is enough for an index of two million files. */
const JSON_BYTES_MAX = 256 * MIB;
/** At most this many calls that only upload data may be unanswered while the next one is sent. */
const UNANSWERED_MAX = 3;

/** The size of an answer's whole body, and one piece of it. */
type Answer = { readonly bytes: number; readonly piece: Uint8Array };

/**
 * Wraps the error of a lost link, so that it is not handled as a failure of git but ends the whole
 * round.
 */
export class LinkLost extends Error {}

/** The origin's client for git calls. It cuts bodies into pieces, and validates each answer. */
export class GitLink {
  readonly #call: GitCall;
  readonly #nodeName: string;
  readonly #unanswered: { readonly id: string; readonly answer: Promise<Answer> }[] = [];
  #packBytesLeft: number;

  /** @param packBytesMax holds for all packs together that come by this link */
  constructor(call: GitCall, nodeName: string, packBytesMax: number) {
    this.#call = call;
    this.#nodeName = nodeName;
    this.#packBytesLeft = packBytesMax;
  }

  async ask<V>(request: GitRequest, sent: unknown, answerSchema: z.ZodType<V>): Promise<V> {
    const pieces: Uint8Array[] = [];
    await this.#exchange(request, bodyOf(sent), JSON_BYTES_MAX, (piece) =>
      pieces.push(Buffer.from(piece)),
    );
    return this.#parse(answerSchema, parseJson(Buffer.concat(pieces).toString('utf8')));
  }

  /**
   * Uploads a file, and may return before the answer. If the upload fails, the next `ask` fails
   * without running.
   */
  sendFile(request: GitRequest, file: string | Buffer): Promise<void> {
    return withFile(file, 'r', async (fd) => void (await this.#send(request, fd, UNANSWERED_MAX)));
  }

  fetchPack(request: GitRequest, sent: unknown, file: string): Promise<void> {
    return withFile(file, 'w', async (fd) => {
      await this.#exchange(request, bodyOf(sent), this.#packBytesLeft, (piece) =>
        writeFileSync(fd, piece),
      );
      this.#packBytesLeft -= fstatSync(fd).size;
    });
  }

  /**
   * Sends a body with the request, and waits until at most `unansweredMax` calls are unanswered.
   * @param body bytes, or the descriptor of an open file
   * @returns the answer inside an object, so that awaiting this method does not wait for it
   */
  async #send(
    request: GitRequest,
    body: Buffer | number,
    unansweredMax: number,
  ): Promise<{ answer: Promise<Answer> }> {
    const size = typeof body === 'number' ? fstatSync(body).size : body.length;
    for (let at = 0; ; at += GIT_PIECE_BYTES) {
      const isLast = size - at <= GIT_PIECE_BYTES;
      const piece = pieceOf(body, at, size);
      const answer = this.#callWithoutWaiting(isLast ? request : { kind: 'put' }, at, piece);
      await this.#waitForAllBut(isLast ? unansweredMax : UNANSWERED_MAX);
      if (isLast) return { answer };
    }
  }

  /** The node runs this call only if the unanswered one before it succeeds. */
  #callWithoutWaiting(request: GitRequest, at: number, piece: Uint8Array): Promise<Answer> {
    const id = randomUUID();
    const after = this.#unanswered.at(-1)?.id;
    const answer = this.#callOnce({ request, at, id, after }, piece);

    this.#unanswered.push({ id, answer });
    // `#waitForAllBut` throws a failure later. Until then the rejection must not count as
    // unhandled.
    void Promise.allSettled([answer]);
    return answer;
  }

  async #waitForAllBut(unansweredMax: number): Promise<void> {
    try {
      while (this.#unanswered.length > unansweredMax) await this.#unanswered.shift()?.answer;
    } catch (error) {
      await Promise.allSettled(this.#unanswered.splice(0).map(({ answer }) => answer));
      throw error;
    }
  }

  async #exchange(
    request: GitRequest,
    body: Buffer,
    bytesMax: number,
    take: (piece: Uint8Array) => void,
  ): Promise<void> {
    const unansweredMax = 0;
    const { answer } = await this.#send(request, body, unansweredMax);
    const first = await answer;
    const { bytes } = first;
    if (bytes > bytesMax)
      throw new GitFailure(
        `${this.#nodeName} would send ${bytes} bytes, and at most ${bytesMax} may come`,
      );

    for (let from = 0; from < bytes; from += GIT_PIECE_BYTES) {
      const { piece } = from === 0 ? first : await this.#getPiece(from);
      if (piece.length !== Math.min(GIT_PIECE_BYTES, bytes - from)) this.#refuse();
      take(piece);
    }
  }

  #getPiece(from: number): Promise<Answer> {
    return this.#callOnce({ request: { kind: 'get', from }, at: 0 }, new Uint8Array(0));
  }

  async #callOnce(call: z.infer<typeof gitCallSchema>, body: Uint8Array): Promise<Answer> {
    const reply = await this.#call(call, body).catch((cause: unknown) => {
      throw new LinkLost('the link is lost', { cause });
    });
    const answer = this.#parse(gitAnswerSchema, reply.value);
    if (!('failed' in answer)) return { bytes: answer.bytes, piece: reply.body };

    const message = `on ${this.#nodeName}, ${escapeControls(answer.failed)}`;
    throw answer.failed === FAILED_WITHOUT_GIT ? new MissingGit(message) : new GitFailure(message);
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

function pieceOf(body: Buffer | number, at: number, size: number): Uint8Array {
  if (typeof body === 'number') return readPiece(body, at, size);
  return new Uint8Array(body.subarray(at, at + GIT_PIECE_BYTES));
}
