import { setMaxListeners } from 'node:events';
import { chmodSync, rmSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { dirname } from 'node:path';
import { FrameSocket } from '../../processes/index.ts';
import {
  assert,
  errorCodeOf,
  isJobId,
  isTable,
  type JobId,
  type Logger,
  MeshError,
  messageOf,
  nothingRun,
  PastEndError,
  stackOf,
  systemCodeOf,
} from '../../util/index.ts';
import { groupIdOf } from '../../protocol/jobs/groups.ts';
import { fileFault } from '../../platform/files/file-fault.ts';
import { mayPass, otherProtocolError, protocolIn } from '../../protocol/control-hello.ts';
import type {
  ApiDaemonMessage,
  ApiErrorBody,
  ApiResults,
  GroupEvent,
  JobEvent,
} from '../../protocol/control-reports.ts';
import {
  type ApiHello,
  apiHelloSchema,
  type ApiParams,
  type ApiRequest,
  apiRequestSchema,
} from '../../protocol/control-requests.ts';
import { FRAME_BYTES_MAX } from '../../protocol/streams/framing.ts';
import type { ClientEnvironment } from '../../protocol/jobs/job-spec.ts';
import { PROTOCOL_VERSION, PROTOCOL } from '../../protocol/version.ts';
import type { PlainMethod } from '../../client/connection.ts';
import type { ClientStreams, LogsTarget, ParentJob, SubmittedJob } from '../../jobs/index.ts';
import { socketAddress } from '../../settings/socket-address.ts';
import { deadline } from '../../platform/pause.ts';
import { type NestedJobs, parentOf, refusalInsideJob } from './nested-clients.ts';

const CLIENTS_MAX = 256;
const HELLO_TIMEOUT_MS = 5000;
const GOODBYE_MS_MAX = 500;
/** Unanswered requests of one client. A batch keeps far fewer open. */
const REQUESTS_OPEN_MAX = 4096;
const ISSUES_SHOWN_MAX = 3;

type OnEvent = (event: JobEvent | GroupEvent) => void;
type Issue = { readonly path: readonly PropertyKey[]; readonly message: string };

/**
 * Methods without streams. A MeshError becomes the answer. `signal` is aborted when the client is
 * gone.
 */
type PlainHandlers = {
  readonly [M in PlainMethod]: (
    params: ApiParams<M>,
    signal: AbortSignal,
    environment: ClientEnvironment | null,
    parent: string | null,
  ) => ApiResults[M] | Promise<ApiResults[M]>;
};

export interface ApiHandlers extends PlainHandlers {
  /** Opens the client's streams before it returns, so that none of their frames is missed. */
  submit(
    params: ApiParams<'submit'>,
    streams: ClientStreams,
    onEvent: OnEvent,
    parent: ParentJob | null,
    environment: ClientEnvironment | null,
  ): SubmittedJob;
  /**
   * Takes back a client whose connection to its foreground job was lost. Opens the streams as
   * `submit` does.
   */
  attach(
    params: ApiParams<'attach'>,
    streams: ClientStreams,
    onEvent: OnEvent,
    environment: ClientEnvironment | null,
  ): SubmittedJob;
  /** Opens the stream before the first `await`, and ends it before the promise settles. */
  logs(params: ApiParams<'logs'>, to: LogsTarget, signal: AbortSignal): Promise<ApiResults['logs']>;
  /** Called for each unfinished foreground job when its client's connection closes. */
  clientGone(job: JobId): void;
  readonly nesting: NestedJobs;
}

export interface ControlServer {
  /** Stops accepting clients. Resolves once all connected clients have disconnected. */
  stopListening(): Promise<void>;
  /**
   * @param comesBack true if another daemon takes the jobs over at once, so that clients should
   *   wait for it
   */
  close(comesBack: boolean): Promise<void>;
}

/**
 * Serves the control socket to processes of the same user (mode 0600).
 * @throws MeshError `io` if it can't be made
 */
export async function serveControl(
  socketPath: string,
  version: string,
  handlers: ApiHandlers,
  log: Logger,
): Promise<ControlServer> {
  const sessions = new Set<ControlSession>();
  const served = { version, home: dirname(socketPath), handlers, log };
  const server = createServer((socket) => {
    if (sessions.size >= CLIENTS_MAX) {
      log.warn('control client refused: too many', { clients: sessions.size });
      return void socket.destroy();
    }
    const session = new ControlSession(socket, served, () => sessions.delete(session));
    sessions.add(session);
  });

  await listenPrivately(server, socketPath);
  server.on('error', (error) =>
    log.error('control socket', { error: messageOf(error), code: systemCodeOf(error) }),
  );

  let allGone: Promise<void> | null = null;
  const stopListening = (): Promise<void> =>
    (allGone ??= new Promise((resolve) => void server.close(() => resolve())));
  return {
    stopListening,
    close: (comesBack) => {
      const gone = stopListening();
      for (const session of sessions) session.end('the daemon is going down', comesBack);
      return gone;
    },
  };
}

async function listenPrivately(server: Server, socketPath: string): Promise<void> {
  // This process holds the daemon's lock, so a socket file that exists belongs to a dead daemon.
  rmSync(socketPath, { force: true });
  const earlierUmask = process.umask(0o177);
  try {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(socketAddress(socketPath), resolve);
    });
    chmodSync(socketPath, 0o600);
  } catch (error) {
    throw new MeshError(
      'io',
      `the control socket ${socketPath} can't be made: ${messageOf(error)}`,
      error,
    );
  } finally {
    process.umask(earlierUmask);
  }
}

interface ServedNode {
  readonly version: string;
  readonly home: string;
  readonly handlers: ApiHandlers;
  readonly log: Logger;
}

class ControlSession {
  readonly #node: ServedNode;
  readonly #channel: FrameSocket;
  readonly #jobs = new Set<JobId>();
  readonly #disconnected = new AbortController();
  readonly #helloTimer: NodeJS.Timeout;
  #requestsOpen = 0;
  #lastRequestId = 0;
  #hasSaidBye = false;
  #hello: ApiHello | null = null;
  /** The client's environment, shared by all its jobs. Null until it has sent one. */
  #environment: ClientEnvironment | null = null;

  constructor(socket: Socket, node: ServedNode, onGone: () => void) {
    this.#node = node;
    // Each open request may add a listener; REQUESTS_OPEN_MAX bounds them.
    setMaxListeners(0, this.#disconnected.signal);
    this.#channel = new FrameSocket(socket, 'second', {
      onControl: (json) => this.#receiveText(json),
      onClose: () => {
        clearTimeout(this.#helloTimer);
        for (const job of this.#jobs) node.handlers.clientGone(job);
        this.#disconnected.abort();
        onGone();
      },
    });
    this.#helloTimer = deadline(() => this.#channel.close('no hello'), HELLO_TIMEOUT_MS);
    this.#send({
      t: 'hello',
      protocol: PROTOCOL_VERSION,
      mesh_protocol: PROTOCOL,
      pid: process.pid,
      version: node.version,
    });
  }

  /** Says goodbye, and closes the connection after GOODBYE_MS_MAX at the latest. */
  end(reason: string, comesBack = false): void {
    this.#hasSaidBye = true;
    this.#send({ t: 'bye', comes_back: comesBack, last_request: this.#lastRequestId });
    this.#channel.end();
    // A client that never closes its side must not keep the daemon from ending.
    setTimeout(() => this.#channel.close(reason), GOODBYE_MS_MAX).unref();
  }

  /** @returns why to close the connection, if the text is no JSON; else null */
  #receiveText(json: string): string | null {
    try {
      this.#receive(JSON.parse(json));
      return null;
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      return `malformed: ${messageOf(error)}`;
    }
  }

  #receive(raw: unknown): void {
    const isHello = fieldOf(raw, 't') === 'hello';
    if (!isHello && this.#hello !== null && !mayPass(fieldOf(raw, 'method'), this.#hello))
      return this.#refuseOtherProtocol(fieldOf(raw, 'id'), this.#hello);

    const parsed = (isHello ? apiHelloSchema : apiRequestSchema).safeParse(raw);
    if (!parsed.success) return this.#refuseMalformed(fieldOf(raw, 'id'), parsed.error.issues);

    const message = parsed.data;
    if (message.t === 'hello') {
      clearTimeout(this.#helloTimer);
      this.#hello = message;
      return;
    }

    if (this.#hello === null) return this.#channel.close('a request before hello');
    // `bye` has told the client that later requests have no effect, so it may repeat them at the
    // next daemon.
    if (this.#hasSaidBye) return;
    this.#lastRequestId = Math.max(this.#lastRequestId, message.id);

    const refusal = this.#refusal(message);
    if (refusal !== null) return this.#answerError(message.id, refusal);
    this.#requestsOpen += 1;
    void this.#serve(message);
  }

  /**
   * Ends the connection once the requests that came with this one have the same answer. A client
   * that lives on, as an MCP server does, would otherwise keep one connection for each refusal.
   */
  #refuseOtherProtocol(id: unknown, hello: ApiHello): void {
    const older = protocolIn(hello) < PROTOCOL ? 'program' : 'daemon';
    const refusal = errorBodyOf(otherProtocolError(older, this.#node.version));
    if (typeof id === 'number') this.#answerError(id, refusal);
    setTimeout(() => this.end('another protocol'), GOODBYE_MS_MAX).unref();
  }

  /**
   * Answers a malformed request with its faults if it has an id; otherwise closes the connection.
   */
  #refuseMalformed(id: unknown, issues: readonly Issue[]): void {
    const shown = issues.slice(0, ISSUES_SHOWN_MAX).map((issue) => {
      const where = issue.path.filter((key) => key !== 'params' && key !== 'spec').join('.');
      return where === '' ? issue.message : `${where}: ${issue.message}`;
    });
    if (typeof id !== 'number')
      return this.#channel.close(`malformed message: ${shown.join('; ')}`);
    this.#answerError(id, {
      code: 'bad_argument',
      message: `${shown.join('; ')}; nothing was run`,
    });
  }

  #refusal(request: ApiRequest): ApiErrorBody | null {
    // A client at its limit must still be able to cancel jobs. A cancel is answered at once, so
    // none pile up.
    if (this.#requestsOpen >= REQUESTS_OPEN_MAX && request.method !== 'cancel') {
      return {
        code: 'limit',
        message: `more than ${REQUESTS_OPEN_MAX} requests at once; nothing was run`,
      };
    }
    return refusalInsideJob(request, this.#parent, this.#node.handlers.nesting);
  }

  get #parent(): string | null {
    const job = this.#hello?.parent_job ?? null;
    // If the client runs inside an item of a group, the group is its parent job, since the group
    // holds the slot.
    const group = job !== null && isJobId(job) ? groupIdOf(job) : null;
    return group !== null && this.#node.handlers.nesting.depthOf(group) !== null ? group : job;
  }

  async #serve(request: ApiRequest): Promise<void> {
    try {
      const result = await this.#call(request);
      this.#send({ t: 'response', id: request.id, ok: true, result });
    } catch (error) {
      const fields = { method: request.method, error: messageOf(error), stack: stackOf(error) };
      if (!(error instanceof MeshError)) this.#node.log.error('a control request failed', fields);
      this.#answerError(request.id, errorBodyOf(fileFault(error, this.#node.home) ?? error));
    } finally {
      this.#requestsOpen -= 1;
    }
  }

  async #call(request: ApiRequest): Promise<unknown> {
    const { handlers } = this.#node;
    const onEvent: OnEvent = (event) => this.#send({ t: 'event', id: request.id, event });
    switch (request.method) {
      case 'environment':
        // Set before anything is awaited: the next request may be a submission that needs it.
        this.#environment = request.params.variables;
        return { taken: true } satisfies ApiResults['environment'];
      case 'submit': {
        const client = this.#clientStreams(request.params.streams, request.params.window_bytes);
        const parent = parentOf(this.#parent, handlers.nesting);
        return this.#follow(
          handlers.submit(request.params, client, onEvent, parent, this.#environment),
        );
      }
      case 'attach': {
        const { stdin_stream: stdin = null, streams, window_bytes: windowBytes } = request.params;
        const client = this.#clientStreams({ stdin, ...streams }, windowBytes);
        return this.#follow(handlers.attach(request.params, client, onEvent, this.#environment));
      }
      case 'logs': {
        const { stream_id: id, window_bytes: creditBytes } = request.params;
        this.#requireFreeStreams([id]);
        return handlers.logs(
          request.params,
          { mux: this.#channel.mux, id, creditBytes },
          this.#disconnected.signal,
        );
      }
      default: {
        // The cast is needed because TypeScript can't match each handler to the parameters of its
        // own method here.
        const handler = handlers[request.method] as (...args: readonly unknown[]) => unknown;
        return handler(request.params, this.#disconnected.signal, this.#environment, this.#parent);
      }
    }
  }

  /**
   * Waits for a job's result. If the connection closes before that, `handlers.clientGone` is called
   * with its id.
   */
  async #follow({ job, result }: SubmittedJob): Promise<unknown> {
    assert(!this.#jobs.has(job), 'a client follows a job once');
    this.#jobs.add(job);
    return result.finally(() => this.#jobs.delete(job));
  }

  #clientStreams(streams: ApiParams<'submit'>['streams'], windowBytes: number): ClientStreams {
    this.#requireFreeStreams([
      streams.stdout,
      streams.stderr,
      ...(streams.stdin === null ? [] : [streams.stdin]),
    ]);
    return { mux: this.#channel.mux, ...streams, windowBytes };
  }

  #requireFreeStreams(ids: readonly number[]): void {
    if (this.#channel.mux.canOpen(ids)) return;
    throw nothingRun('limit', 'the streams of this request are in use or too many');
  }

  #answerError(id: number, error: ApiErrorBody): void {
    this.#send({ t: 'response', id, ok: false, error });
  }

  /** Sends a message. If an answer is too large for a frame, only its request fails. */
  #send(message: ApiDaemonMessage): void {
    if (this.#channel.closed || this.#channel.sendControl(message)) return;
    this.#node.log.error('an answer is larger than a frame', { kind: message.t });
    if (!('id' in message)) return this.#channel.close('a message larger than a frame');
    this.#answerError(message.id, {
      code: 'limit',
      message: `the answer is larger than ${FRAME_BYTES_MAX} bytes`,
    });
  }
}

const fieldOf = (raw: unknown, name: string): unknown => (isTable(raw) ? raw[name] : undefined);

function errorBodyOf(error: unknown): ApiErrorBody {
  const body = { code: errorCodeOf(error), message: messageOf(error) };
  return error instanceof PastEndError ? { ...body, log_bytes: error.logBytes } : body;
}
