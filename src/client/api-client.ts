// How does a program use the daemon?
//
// The CLI, the MCP server and the page are clients: processes that talk to their machine's daemon
// through its control socket. This folder has what they share. `ApiClient` is the connection; it
// opens the socket again after a restart of the daemon. `job-spec.ts` makes a job from a command
// and its options, `job-session.ts` follows one submitted job with its input and output, and
// `logs.ts` reads the output of any job.
// `batch/` runs many jobs for `map` and `parallel_execute`. `daemon-control.ts` and
// `system-service.ts` start and stop the daemon itself.

import { statSync } from 'node:fs';
import { hasCode, MeshError, systemCodeOf } from '../util/index.ts';
import { DEFAULT_TIMINGS } from '../protocol/timings.ts';
import { ifThere, NO_ACCESS } from '../platform/files/if-there.ts';
import { pause } from '../platform/pause.ts';
import type { ApiResults } from '../protocol/control-reports.ts';
import type { ApiParams } from '../protocol/control-requests.ts';
import type { JobSpec } from '../protocol/jobs/job-spec.ts';
import type { Home } from '../settings/home-paths.ts';
import {
  type ApiConnection,
  type DaemonLink,
  type PlainMethod,
  connectionLost,
  openConnection,
} from './connection.ts';
import { JobSession, type JobHandle, type JobIo, NO_IO } from './job-session.ts';
import { readLogs, type LogsIo, type LogsRequest } from './logs.ts';

/** How long clients wait for a daemon that went away: as long as a start or `restart` may take. */
const RECONNECT_MS = DEFAULT_TIMINGS.restoreMs;
const RECONNECT_POLL_MS = 50;
/** What reading and writing fail with if the other side has closed the socket. */
const SOCKET_CLOSED_CODES: readonly string[] = ['ECONNRESET', 'EPIPE'];

/**
 * Connects the CLI and the MCP server to the daemon. Jobs and followed logs survive a restart of
 * the daemon.
 */
export class ApiClient {
  readonly #open: () => Promise<ApiConnection>;
  #connection: ApiConnection;
  #reconnecting: Promise<ApiConnection> | null = null;
  #isClosedForGood = false;

  /** @internal use connectDaemon */
  constructor(connection: ApiConnection, open: () => Promise<ApiConnection>) {
    this.#connection = connection;
    this.#open = open;
  }

  get daemon(): ApiConnection['daemon'] {
    return this.#connection.daemon;
  }

  get whenClosed(): Promise<string> {
    return this.#connection.whenClosed;
  }

  /** True if the connection is closed and the client is not connecting again. */
  get closed(): boolean {
    return this.#connection.closed && this.#reconnecting === null;
  }

  /** @throws MeshError with the daemon's code, or `protocol_mismatch` */
  async call<M extends PlainMethod>(method: M, params: ApiParams<M>): Promise<ApiResults[M]> {
    for (;;) {
      const connection = this.#reconnecting === null ? this.#connection : await this.#reconnecting;
      try {
        return (await connection.request(method, params)) as ApiResults[M];
      } catch (error) {
        // Only a wait without a limit is repeated at the next daemon. Callers repeat other requests
        // themselves.
        const waitsForEnd = method === 'wait' && 'wait_ms' in params && params.wait_ms === null;
        const isRepeated = waitsForEnd && connection.closed && connection.canReconnect;
        if (!isRepeated) throw error;
      }
      await this.#nextConnection();
    }
  }

  /** @param io without it, the job's stdin is empty and its output is not read */
  submit(spec: JobSpec, io: JobIo = NO_IO): JobHandle {
    return new JobSession(this.#link, spec, io);
  }

  /**
   * Delivers each byte once, in order (see `readLogs`).
   * @throws MeshError `job_unknown`, `offset_out_of_range`, …
   */
  logs(request: LogsRequest, io: LogsIo): Promise<ApiResults['logs']> {
    return readLogs(this.#link, request, io);
  }

  /** Closes the connection for good, which also ends this client's foreground jobs. */
  close(): void {
    this.#isClosedForGood = true;
    this.#connection.close();
  }

  get #link(): DaemonLink {
    return {
      connection: () => (this.#reconnecting === null ? this.#connection : this.#reconnecting),
      reconnect: () => this.#nextConnection(),
      call: (method, params) => this.call(method, params),
    };
  }

  /** Reconnects after a lost connection. Concurrent callers share the same new connection. */
  #nextConnection(): Promise<ApiConnection> {
    if (!this.#connection.closed) return Promise.resolve(this.#connection);
    this.#reconnecting ??= this.#reconnect().finally(() => (this.#reconnecting = null));
    return this.#reconnecting;
  }

  /**
   * Throws `lost` after RECONNECT_MS, or at once if the daemon has said that no new daemon will
   * replace it.
   */
  async #reconnect(): Promise<ApiConnection> {
    const reason = await this.#connection.whenClosed;
    const deadlineMs = performance.now() + RECONNECT_MS;
    while (
      !this.#isClosedForGood &&
      this.#connection.canReconnect &&
      performance.now() < deadlineMs
    ) {
      try {
        const connection = await this.#open();
        this.#connection = connection;
        if (this.#isClosedForGood) connection.close();
        return connection;
      } catch (error) {
        if (!(error instanceof MeshError)) throw error;
        await pause(RECONNECT_POLL_MS);
      }
    }
    throw connectionLost(reason);
  }
}

/** As `connectDaemon`, but while a daemon is restarted, waits for the next one. */
export async function connectNextDaemon(
  home: Pick<Home, 'controlSocket' | 'restarting'>,
): Promise<ApiClient> {
  let isLastTry = false;
  for (;;) {
    try {
      return await connectDaemon(home.controlSocket);
    } catch (error) {
      if (!isDaemonGone(error)) throw error;

      const isRestarting = hasFreshMarker(home.restarting);
      if (isLastTry && !isRestarting) throw error;
      // The next daemon removes the restart marker once it listens, which may have been after this
      // try. So one more try follows when the marker is gone.
      isLastTry = !isRestarting;
    }
    if (!isLastTry) await pause(RECONNECT_POLL_MS);
  }
}

function isDaemonGone(error: unknown): boolean {
  // The daemon that is shutting down may still have accepted the connection.
  const isCutOff =
    error instanceof MeshError && SOCKET_CLOSED_CODES.includes(systemCodeOf(error.cause));
  return isCutOff || hasCode(error, 'daemon_not_running', 'lost');
}

/** An older marker was left by a restart that has failed. */
function hasFreshMarker(path: string): boolean {
  const writtenMs = ifThere(() => statSync(path), NO_ACCESS)?.mtimeMs ?? 0;
  return Math.abs(Date.now() - writtenMs) < RECONNECT_MS;
}

export async function connectDaemon(controlSocket: string): Promise<ApiClient> {
  const open = (): Promise<ApiConnection> => openConnection(controlSocket);
  return new ApiClient(await open(), open);
}
