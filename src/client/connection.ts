// One socket to the daemon: how it is opened, how requests meet their answers, and what an older
// daemon is not asked.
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
import type { ApiHello, ApiMethod, ApiParams } from '../protocol/control-requests.ts';
import type { ClientEnvironment } from '../protocol/jobs/job-spec.ts';
import type { StreamMux } from '../protocol/streams/stream-mux.ts';
import { PROTOCOL_VERSION } from '../protocol/version.ts';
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
  'classify',
  'secrets',
]);

/** A daemon from before release 1.0.0 would carry these out as if they lacked newer options. */
const NEEDS_VERSION_ONE: ReadonlySet<ApiMethod> = new Set(['submit', 'explain', 'apply']);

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
  readonly daemon: { readonly pid: number; readonly version: string };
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
  #settleClosed: (reason: string) => void = () => undefined;

  /** @internal use openConnection, which also calls `onMessage` and `onClose` */
  constructor(channel: FrameSocket, hello: DaemonHello) {
    this.#channel = channel;
    this.#hello = hello;
    this.daemon = { pid: hello.pid, version: hello.version };
    this.whenClosed = new Promise((settle) => (this.#settleClosed = settle));
  }

  get mux(): StreamMux {
    return this.#channel.mux;
  }

  get closed(): boolean {
    return this.#channel.closed;
  }

  /**
   * Sends a request; rejects with the daemon's error, or `lost`. Sends this process's environment
   * first if needed.
   * @param addedVariables variables that are added to that environment for this request alone
   */
  request(
    method: ApiMethod,
    params: unknown,
    onEvent: OpenRequest['onEvent'] = () => undefined,
    addedVariables?: ClientEnvironment,
  ): Promise<unknown> {
    const isBeforeVersionOne = this.#hello.locks !== true;
    if (isBeforeVersionOne && NEEDS_VERSION_ONE.has(method))
      return Promise.reject(olderDaemonError(this.daemon));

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
      if (message.comes_back) this.#lastHandledId = message.last_request ?? Infinity;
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
    this.#settleClosed(reason);
  }

  #sendEnvironment(own: ClientEnvironment, added: ClientEnvironment | undefined): void {
    // Added variables are for one request, so the next one sends the environment again.
    this.#isEnvironmentSent = added === undefined;
    // An older daemon refuses the `environment` request, which is harmless: it treats the
    // environment as before.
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

export function olderDaemonError(
  { version, pid }: ApiConnection['daemon'],
  cause?: unknown,
): MeshError {
  const text = `the running daemon (version ${version}, pid ${pid}) is older than this program and does not know this command or one of its options; nothing was changed. Run \`${cliCommand('restart')}\`: jobs run on meanwhile`;
  return new MeshError('protocol_mismatch', text, cause);
}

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

/** @throws MeshError `daemon_not_running`, `protocol_mismatch`, `timeout`, `io`, `lost` */
export function openConnection(controlSocket: string): Promise<ApiConnection> {
  return new Promise((resolve, reject) => {
    let connection: ApiConnection | undefined;
    const socket = connect(socketAddress(controlSocket));
    const giveUp = (error: MeshError, why: string): void => {
      reject(error);
      channel.close(why);
    };
    const timer = deadline(() => giveUp(noHello(), 'no hello'), HELLO_TIMEOUT_MS);

    socket.once('error', (error) => {
      clearTimeout(timer);
      reject(connectFailure(error, controlSocket));
    });

    const onHello = (hello: DaemonHello): void => {
      clearTimeout(timer);
      if (hello.protocol !== PROTOCOL_VERSION)
        return giveUp(otherProtocol(hello), 'protocol mismatch');
      connection = new ApiConnection(channel, hello);
      resolve(connection);
    };
    const channel = new FrameSocket(socket, 'first', {
      onControl: (json) => {
        // The cast is safe: the daemon is this user's own, and another version is refused by its
        // hello.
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
  // Daemons require `client`, though none reads it.
  return { t: 'hello', protocol: PROTOCOL_VERSION, client: 'other', parent_job: parentJob };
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

function otherProtocol({ version, protocol }: DaemonHello): MeshError {
  const text = `the running daemon (version ${version}) speaks protocol ${protocol}, this program ${PROTOCOL_VERSION}: run \`${cliCommand('down')}\` and \`${cliCommand('up')}\``;
  return new MeshError('protocol_mismatch', text);
}

/**
 * Ignores a promise's outcome, without an unhandled rejection. Each caller says why a failure is
 * acceptable.
 */
export const ignoreFailure = (call: Promise<unknown>): void => void Promise.allSettled([call]);
