import {
  err,
  type ErrorCode,
  isTable,
  MeshError,
  messageOf,
  ok,
  type Result,
  systemCodeOf,
  type Variables,
} from '../../util/index.ts';
import { Pending } from '../../platform/pending-requests.ts';

/**
 * A message between the daemon and its sync thread. Both run the same build, so messages are not
 * validated.
 */
export type ThreadMessage =
  | {
      readonly t: 'call';
      readonly id: number;
      /**
       * The name of an operation, or the id of the receiver's own call whose function is called
       * back.
       */
      readonly op: string | number;
      readonly args: readonly unknown[];
      /**
       * A function can't be sent, so this tells its position among the arguments. It is -1 if there
       * is none.
       */
      readonly callback: number;
    }
  | { readonly t: 'done'; readonly id: number; readonly value: unknown }
  | {
      readonly t: 'failed';
      readonly id: number;
      readonly code: ErrorCode;
      readonly message: string;
    };

type Post = (message: ThreadMessage, transfer: ArrayBuffer[]) => void;
type Run = (op: string, args: readonly unknown[]) => Promise<unknown>;

/**
 * One end of the calls between the daemon and its sync thread. A function among the arguments is
 * called back.
 */
export class ThreadCalls {
  readonly #post: Post;
  readonly #run: Run | undefined;
  /**
   * The calls that await an answer, each with its callback argument, which the other end may call
   * meanwhile.
   */
  readonly #open = new Pending<number, Result<unknown, MeshError>, unknown>();
  #lastId = 0;

  /** @param run carries out the operations that the other end calls by name */
  constructor(post: Post, run?: Run) {
    this.#post = post;
    this.#run = run;
  }

  get size(): number {
    return this.#open.size;
  }

  /**
   * Calls the other end. A byte array that fills its whole buffer is transferred, so the caller
   * can't use it again.
   */
  async call(op: string | number, args: readonly unknown[]): Promise<unknown> {
    const id = ++this.#lastId;
    const callbackAt = args.findIndex((arg) => typeof arg === 'function');
    const transfer: ArrayBuffer[] = [];
    const sentArgs = args.map((arg, at) => (at === callbackAt ? null : detachable(arg, transfer)));
    this.#post({ t: 'call', id, op, args: sentArgs, callback: callbackAt }, transfer);
    const answer = await this.#open.wait(id, args[callbackAt]);
    if (!answer.ok) throw answer.error;
    return answer.value;
  }

  receive(message: ThreadMessage): void {
    if (message.t === 'call') void this.#answer(message);
    else if (message.t === 'done') this.#open.settle(message.id, ok(message.value));
    else this.#open.settle(message.id, err(new MeshError(message.code, message.message)));
  }

  rejectAll(error: MeshError): void {
    this.#open.settleAll(err(error));
  }

  async #answer({
    id,
    op,
    args: sentArgs,
    callback: callbackAt,
  }: Extract<ThreadMessage, { t: 'call' }>): Promise<void> {
    const args = sentArgs.map((arg, at) =>
      at === callbackAt ? (...callbackArgs: unknown[]) => this.call(id, callbackArgs) : arg,
    );
    const invokesOurCallback = typeof op === 'number';
    const called = invokesOurCallback ? this.#open.contextOf(op) : this.#run;
    if (typeof called !== 'function') return;

    try {
      const value: unknown = await Reflect.apply(
        called,
        null,
        invokesOurCallback ? args : [op, args],
      );
      const transfer: ArrayBuffer[] = [];
      this.#post({ t: 'done', id, value: detachable(value, transfer) }, transfer);
    } catch (error) {
      this.#post({ t: 'failed', id, code: codeOf(error), message: messageOf(error) }, []);
    }
  }
}

/** Byte arrays are found down to this depth in arguments and results: a Result, and its value. */
const DEPTH_MAX = 2;

/**
 * Prepares `value` for sending, and collects buffers to transfer. The caller loses arrays that own
 * their buffer.
 */
export function detachable(value: unknown, transfer: ArrayBuffer[], depth = 0): unknown {
  if (value instanceof Uint8Array) return detachableBytes(value, transfer);

  if (!isTable(value) || depth >= DEPTH_MAX) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, field]) => [key, detachable(field, transfer, depth + 1)]),
  );
}

/** An array that shares its buffer is copied, since a transfer would take that from the others. */
function detachableBytes(bytes: Uint8Array, transfer: ArrayBuffer[]): Uint8Array {
  const fillsBuffer = bytes.byteLength === bytes.buffer.byteLength;
  const ownsBuffer = fillsBuffer && bytes.buffer instanceof ArrayBuffer;
  // The `slice` of a Buffer makes no copy.
  const own = ownsBuffer ? bytes : Uint8Array.prototype.slice.call(bytes);

  // A buffer that is listed twice would be refused.
  if (own.buffer instanceof ArrayBuffer && !transfer.includes(own.buffer))
    transfer.push(own.buffer);
  return new Uint8Array(own.buffer, own.byteOffset, own.byteLength);
}

export function codeOf(error: unknown): ErrorCode {
  if (error instanceof MeshError) return error.code;
  return systemCodeOf(error) === '' ? 'internal' : 'io';
}

export interface ThreadSettings {
  readonly folder: string;
  /** Home directory of the user that jobs run as. It can't be a project. */
  readonly home: string;
  /** Environment of jobs, which gives the PATH for git. */
  readonly env: Variables;
  /** The account that runs commands, if it is not the daemon's own. */
  readonly user: { readonly uid: number; readonly gid: number } | null;
  /** Limit for the trees of one origin. */
  readonly quotaBytes: number;
  /**
   * The thread passes this to `setCommandHome`, so that commands in its notices name the daemon's
   * home.
   */
  readonly namedHome?: string | null;
  /**
   * Shared memory in which the thread notes the path that it is accessing, in case it hangs
   * (`syncThreadPosition`).
   */
  readonly trail?: SharedArrayBuffer;
}
