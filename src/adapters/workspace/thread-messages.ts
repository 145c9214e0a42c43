import { MeshError, messageOf, systemCodeOf, type ErrorCode } from '../../base/errors.ts';
import type { Result } from '../../base/result.ts';
import type { MirrorFiles, ProjectFiles } from '../../ports/rounds.ts';
import type { WorkspaceFiles } from '../../ports/workspace.ts';

/** Shapes are not checked: both ends are of one build. Byte arrays are transferred: a copy takes the whole buffer. */
export type ToWorkspaceThread =
  | {
      readonly t: 'call';
      readonly id: number;
      readonly op: string;
      /** A function can't be sent. Null takes its place, and its calls come back as `ask`. */
      readonly args: readonly unknown[];
      /** Position of the function among the arguments; -1 if there is none. */
      readonly callback: number;
    }
  | { readonly t: 'answer'; readonly ask: number; readonly answer: Result<unknown, string> }
  | { readonly t: 'stop' };

export type FromWorkspaceThread =
  | { readonly t: 'done'; readonly id: number; readonly value: unknown }
  | { readonly t: 'failed'; readonly id: number; readonly code: ErrorCode; readonly message: string }
  | { readonly t: 'ask'; readonly id: number; readonly ask: number; readonly args: readonly unknown[] };

/** Byte arrays are found down to this depth in arguments and results: a Result, and its value. */
const DEPTH_MAX = 2;

/** Prepares `value` for sending, and adds the buffers to transfer. The caller loses byte arrays that have one to themselves. */
export function detachable(value: unknown, transfer: ArrayBuffer[], depth = 0): unknown {
  if (value instanceof Uint8Array) {
    const isOwn = value.byteLength === value.buffer.byteLength;
    const whole = isOwn && value.buffer instanceof ArrayBuffer;
    const own = whole ? value : Uint8Array.prototype.slice.call(value);
    // A buffer that is listed twice would be refused.
    if (own.buffer instanceof ArrayBuffer && !transfer.includes(own.buffer)) transfer.push(own.buffer);
    return new Uint8Array(own.buffer, own.byteOffset, own.byteLength);
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value) || depth >= DEPTH_MAX) return value;
  return Object.fromEntries(Object.entries(value).map(([key, field]) => [key, detachable(field, transfer, depth + 1)]));
}

export const byteLengthIfBuffer = (value: unknown): number =>
  value instanceof Uint8Array || value instanceof ArrayBuffer ? value.byteLength : 0;

/** Converts an error for sending. System errors get the code `io`, unexpected ones `internal`. */
export function failureOf(error: unknown): { readonly code: ErrorCode; readonly message: string } {
  if (error instanceof MeshError) return { code: error.code, message: error.message };
  return { code: systemCodeOf(error) === '' ? 'internal' : 'io', message: messageOf(error) };
}

export interface ThreadSettings {
  readonly folder: string;
  /** Home directory of the user that jobs run as. It can't be a project. */
  readonly home: string;
  /** Environment of jobs, which gives the PATH for git. */
  readonly env: Readonly<Record<string, string>>;
  /** The account that runs commands, if it is not the daemon's own. */
  readonly user: { readonly uid: number; readonly gid: number } | null;
  /** Limit for the trees of one origin. */
  readonly quotaBytes: number;
  /** As for `nameOwnHome`. */
  readonly namedHome?: string | null;
}

export type Operations = MirrorFiles & ProjectFiles & WorkspaceFiles;
export type OperationName = keyof Operations;

const EXECUTOR_OPERATIONS: Readonly<Record<keyof WorkspaceFiles, true>> = {
  open: true,
  serve: true,
  fillOld: true,
  collectOld: true,
  settleOld: true,
  begin: true,
  digest: true,
  readNote: true,
  writeNote: true,
  siblings: true,
  close: true,
  reopen: true,
  releaseAllBut: true,
  list: true,
  remove: true,
  removeGone: true,
  sweep: true,
};

/** Creates each side's operations at first use. */
export class OperationTable {
  readonly #makeOrigin: () => ProjectFiles;
  readonly #makeExecutor: () => WorkspaceFiles;
  #origin: ProjectFiles | null = null;
  #executor: WorkspaceFiles | null = null;

  constructor(makeOrigin: () => ProjectFiles, makeExecutor: () => WorkspaceFiles) {
    this.#makeOrigin = makeOrigin;
    this.#makeExecutor = makeExecutor;
  }

  /** @throws MeshError `internal` for an unknown name, else what the operation rejects with */
  async run(name: string, args: readonly unknown[]): Promise<unknown> {
    const target = Object.hasOwn(EXECUTOR_OPERATIONS, name)
      ? (this.#executor ??= this.#makeExecutor())
      : (this.#origin ??= this.#makeOrigin());
    const operation: unknown = Reflect.get(target, name);
    if (typeof operation !== 'function') throw new MeshError('internal', `the workspace thread has no "${name}"`);
    const value: unknown = await Reflect.apply(operation, target, args);
    return value;
  }
}
