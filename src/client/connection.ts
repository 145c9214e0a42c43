import { connect } from 'node:net';
import { availableParallelism } from 'node:os';
import { dirname } from 'node:path';
import {
  type ErrorCode,
  nothingRun,
  type Result,
  err,
  KIB,
  MeshError,
  messageOf,
  ok,
  PastEndError,
  cliCommand,
  systemCodeOf,
  withoutShims,
} from '../util/index.ts';
import { FrameSocket } from '../processes/frame-socket.ts';
import { withoutJobServer } from '../protocol/jobs/inherited-variables.ts';
import { fileFault } from '../platform/files/file-fault.ts';
import type {
  ApiDaemonMessage,
  ApiErrorBody,
  ApiResponse,
  ApiResults,
  GroupEvent,
  JobEvent,
} from '../protocol/control-reports.ts';
import { mayPass, otherProtocolError, protocolIn } from '../protocol/control-hello.ts';
import type { ApiHello, ApiMethod, ApiParams } from '../protocol/control-requests.ts';
import type { ClientEnvironment } from '../protocol/jobs/job-spec.ts';
import type { StreamMux } from '../protocol/streams/stream-mux.ts';
import { PROTOCOL_VERSION, PROTOCOL } from '../protocol/version.ts';
import { socketAddress } from '../settings/socket-address.ts';
import { deadline } from '../platform/pause.ts';
import { Pending } from '../platform/pending-requests.ts';

const HELLO_TIMEOUT_MS = 5000;
/** Size as JSON. Environment and command line together must fit into one message to the runner. */
const ENVIRONMENT_BYTES_MAX = 768 * KIB;
const NEEDS_ENVIRONMENT: ReadonlySet<ApiMethod> = new Set([
  'submit',
  'attach',
  'explain',
  'send_ahead',
  'awaited_secrets',
  'comparison_terms',
  'node_differs',
  'classify',
  'secrets',
  'variable_answers',
]);

type DaemonHello = Extract<ApiDaemonMessage, { t: 'hello' }>;

interface OpenRequest {
  readonly method: ApiMethod;
  readonly onEvent: (event: JobEvent | GroupEvent) => void;
}

/**
 * One socket to this machine's daemon. Once lost it stays closed: ApiClient opens another one when
 * that is needed.
 */
export class ApiConnection {
  readonly daemon: { readonly pid: number; readonly version: string; readonly protocol: number };
  readonly whenClosed: Promise<string>;
  /**
   * False if the daemon said that no new daemon will replace it, or if this side closed the
   * connection.
   */
  canReconnect = true;
  readonly #channel: FrameSocket;
  readonly #hello: DaemonHello;
  readonly #pending = new Pending<number, Result<unknown, MeshError>, OpenRequest>();
  #lastId = 0;
  /**
   * The id of the last request that a restarting daemon acted on. Later submissions can safely be
   * sent again.
   */
  #lastHandledId = Infinity;
  #isEnvironmentSent = false;
  readonly #closing = Promise.withResolvers<string>();

  /** @internal use openConnection, which also calls `onMessage` and `onClose` */
  constructor(channel: FrameSocket, hello: DaemonHello) {
    this.#channel = channel;
    this.#hello = hello;
    this.daemon = { pid: hello.pid, version: hello.version, protocol: protocolIn(hello) };
    this.whenClosed = this.#closing.promise;
  }

  get mux(): StreamMux {
    return this.#channel.mux;
  }

  get closed(): boolean {
    return this.#channel.closed;
  }

  /**
   * Sends a request; rejects with the daemon's error, `protocol_mismatch` or `lost`. Sends this
   * process's environment first if needed.
   * @param addedVariables variables that are added to that environment for this request alone
   */
  request(
    method: ApiMethod,
    params: unknown,
    onEvent: OpenRequest['onEvent'] = () => undefined,
    addedVariables?: ClientEnvironment,
  ): Promise<unknown> {
    const mismatch = mayPass(method, this.#hello) ? null : mismatchWith(this.daemon);
    if (mismatch !== null) return Promise.reject(mismatch);

    const isEnvironmentDue = !this.#isEnvironmentSent || addedVariables !== undefined;
    if (isEnvironmentDue && NEEDS_ENVIRONMENT.has(method)) {
      const own = ownEnvironment();
      if (own === null) return Promise.reject(environmentTooLarge());
      this.#sendEnvironment(own, addedVariables);
    }

    return this.#send(method, params, onEvent);
  }

  /** Closes the connection for good: ApiClient does not reconnect. */
  close(): void {
    this.canReconnect = false;
    this.#channel.close('closed by this side');
  }

  onMessage(message: Exclude<ApiDaemonMessage, DaemonHello>): void {
    if (message.t === 'bye') {
      this.canReconnect = message.comes_back;
      if (message.comes_back) this.#lastHandledId = message.last_request;
    } else if (message.t === 'event') {
      this.#pending.contextOf(message.id)?.onEvent(message.event);
    } else {
      this.#onResponse(message);
    }
  }

  #onResponse(response: ApiResponse): void {
    this.#pending.settle(
      response.id,
      response.ok ? ok(response.result) : err(refusalOf(response.error)),
    );
  }

  onClose(reason: string): void {
    const lost = connectionLost(reason);
    for (const [id, { method }] of this.#pending.entries()) {
      const mayBeSubmittedAgain = method === 'submit' && id > this.#lastHandledId;
      this.#pending.settle(id, err(mayBeSubmittedAgain ? daemonRestarting() : lost));
    }
    this.#closing.resolve(reason);
  }

  #sendEnvironment(own: ClientEnvironment, added: ClientEnvironment | undefined): void {
    // Added variables are for one request, so the next one sends the environment again.
    this.#isEnvironmentSent = added === undefined;
    // If this fails, so does the request that follows it.
    ignoreFailure(this.request('environment', { variables: { ...own, ...added } }));
  }

  #send(method: ApiMethod, params: unknown, onEvent: OpenRequest['onEvent']): Promise<unknown> {
    if (this.closed) return Promise.reject(connectionLost('the connection is closed'));

    const id = ++this.#lastId;
    return new Promise((resolve, reject) => {
      this.#pending.add(id, { method, onEvent }, (answer) => {
        if (answer.ok) resolve(answer.value);
        else reject(answer.error);
      });

      const isSent = this.#channel.sendControl({ t: 'request', id, method, params });
      if (!isSent) this.#pending.settle(id, err(requestTooLarge()));
    });
  }
}

export type PlainMethod = Exclude<ApiMethod, 'environment' | 'submit' | 'attach' | 'logs'>;

/** What jobs and logs need of ApiClient: the connection, and the next one after it is lost. */
export interface DaemonLink {
  /** Returns a promise only while the client is connecting again. */
  connection(): ApiConnection | Promise<ApiConnection>;
  /** Rejects with `lost` if the daemon does not come back within RECONNECT_MS. */
  reconnect(): Promise<ApiConnection>;
  call<M extends PlainMethod>(method: M, params: ApiParams<M>): Promise<ApiResults[M]>;
}

/** Why this program and the daemon cannot work together; null if they can. */
export function mismatchWith({ protocol, version }: ApiConnection['daemon']): MeshError | null {
  if (protocol === PROTOCOL) return null;
  return otherProtocolError(protocol < PROTOCOL ? 'daemon' : 'program', version);
}

const refusalOf = ({ code, message, log_bytes: logBytes }: ApiErrorBody): MeshError =>
  logBytes === undefined
    ? new MeshError(code as ErrorCode, message)
    : new PastEndError(message, logBytes);

const requestTooLarge = (): MeshError =>
  nothingRun('bad_argument', 'the request is larger than 1 MiB');

export const connectionLost = (reason: string): MeshError =>
  new MeshError(
    'lost',
    `the connection to this machine's daemon was lost (${reason}); that ends its jobs in the foreground, but none in the background: \`${cliCommand('jobs')}\` shows them once the daemon runs`,
  );

/**
 * The error for a submission that a restarting daemon has certainly not accepted, so that it can be
 * sent again.
 */
export const daemonRestarting = (): MeshError =>
  nothingRun('daemon_restarting', "this machine's daemon is being restarted");

/**
 * This process's environment for jobs, without `MESHWORK_*` variables.
 * @returns null if it is too large to be sent
 */
function ownEnvironment(): ClientEnvironment | null {
  const inherited = withoutJobServer(withoutShims(process.env), availableParallelism);
  const variables: Record<string, string> = {};
  for (const [name, value] of Object.entries(inherited)) {
    if (value !== undefined && name !== '' && !name.startsWith('MESHWORK_'))
      variables[name] = value;
  }
  return Buffer.byteLength(JSON.stringify(variables)) > ENVIRONMENT_BYTES_MAX ? null : variables;
}

function environmentTooLarge(): MeshError {
  const text = `the environment here is larger than ${ENVIRONMENT_BYTES_MAX / KIB} KiB, which no job can be given; nothing was run. Unset what is large, or pass it in a file`;
  return new MeshError('limit', text);
}

/** @throws MeshError `daemon_not_running`, `timeout`, `io`, `lost` */
export function openConnection(controlSocket: string): Promise<ApiConnection> {
  return new Promise((resolve, reject) => {
    let connection: ApiConnection | undefined;
    const socket = connect(socketAddress(controlSocket));
    const timer = deadline(() => {
      reject(noHello());
      channel.close('no hello');
    }, HELLO_TIMEOUT_MS);

    socket.once('error', (error) => {
      clearTimeout(timer);
      reject(connectFailure(error, controlSocket));
    });

    const onHello = (hello: DaemonHello): void => {
      clearTimeout(timer);
      connection = new ApiConnection(channel, hello);
      resolve(connection);
    };
    const channel = new FrameSocket(socket, 'first', {
      onControl: (json) => {
        // The cast is safe: the daemon is this user's own, and one of another protocol is asked
        // only what is frozen.
        const message = JSON.parse(json) as ApiDaemonMessage;
        if (message.t === 'hello') onHello(message);
        else connection?.onMessage(message);
        return null;
      },
      onClose: (reason) => {
        clearTimeout(timer);
        const why = reason ?? 'it went down';
        connection?.onClose(why);
        reject(connectionLost(why));
      },
    });

    channel.sendControl(ownHello());
  });
}

function ownHello(): ApiHello {
  const parentJob = process.env['MESHWORK_JOB_ID'] ?? null;
  return {
    t: 'hello',
    protocol: PROTOCOL_VERSION,
    mesh_protocol: PROTOCOL,
    client: 'other',
    parent_job: parentJob,
  };
}

function connectFailure(error: Error, controlSocket: string): MeshError {
  const code = systemCodeOf(error);
  if (code === 'ENOENT' || code === 'ECONNREFUSED') {
    const text = `no daemon runs here: start it with \`${cliCommand('up')}\``;
    return new MeshError('daemon_not_running', text, error);
  }
  if (code === 'ENOTDIR') {
    const text = `no daemon runs here, and none can: MESHWORK_HOME ${dirname(controlSocket)} is a file, or lies below one. Give a folder with --home or MESHWORK_HOME`;
    return new MeshError('daemon_not_running', text, error);
  }

  const text = `the control socket: ${messageOf(error)}`;
  return fileFault(error, controlSocket) ?? new MeshError('io', text, error);
}

function noHello(): MeshError {
  const text = `the daemon did not answer within ${HELLO_TIMEOUT_MS / 1000} s: \`${cliCommand('doctor')}\` says what to do`;
  return new MeshError('timeout', text);
}

/**
 * Ignores a promise's outcome, without an unhandled rejection. Each caller says why a failure is
 * acceptable.
 */
export const ignoreFailure = (call: Promise<unknown>): void => void Promise.allSettled([call]);
