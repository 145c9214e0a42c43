// The HTTP server of `meshwork ui`, and who may use it.
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import {
  createServer,
  type IncomingMessage,
  type Server,
  type ServerResponse,
  type IncomingHttpHeaders,
} from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { MeshError, messageOf } from '../util/index.ts';
import type { Handler } from './api-routes.ts';

const HOST = '127.0.0.1';
const LOCALHOST_WITH_ANY_PORT = /^(?:127\.0\.0\.1|localhost)(?::\d{1,5})?$/;
const SECRET_BYTES = 24;
const REQUEST_BYTES_MAX = 4096;
const CONNECTIONS_MAX = 512;
/**
 * The most connections that have not authenticated. Any local user can open them, so the oldest is
 * closed first.
 */
const ANONYMOUS_MAX = 256;

const HEADERS = {
  'content-security-policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'same-origin',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
};
const HTML = 'text/html; charset=utf-8';
const FILES: Readonly<Record<string, string>> = {
  'page.js': 'text/javascript; charset=utf-8',
  'page.css': 'text/css; charset=utf-8',
  'icon.svg': 'image/svg+xml',
};
const ACCESS_DENIED =
  'An address of `meshwork ui` lets one browser in, once. Run `meshwork ui` for a new one.\n';

const pageWith = (key: string): string => `<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="key" content="${key}"><title>meshwork</title><link rel="icon" href="/icon.svg">
<link rel="stylesheet" href="/page.css"><script type="module" src="/page.js"></script><body></body></html>
`;
const PAGE_WITHOUT_KEY = pageWith('');

const newSecret = (): string => randomBytes(SECRET_BYTES).toString('base64url');

function matchesSecret(given: unknown, secret: string | null): boolean {
  if (typeof given !== 'string' || secret === null || Buffer.byteLength(given) !== secret.length)
    return false;
  return timingSafeEqual(Buffer.from(given), Buffer.from(secret));
}

/**
 * Serves the page only to the first browser that presents the token in its URL. It gets a cookie
 * and a key, and needs both: browsers send a cookie to every port of localhost, while only pages of
 * this port can read the key.
 */
export class PageServer {
  /** Resolves once a browser has used the one-time token. */
  readonly whenTokenUsed: Promise<unknown>;
  readonly #server: Server;
  readonly #handlers: ReadonlyMap<string, Handler>;
  readonly #files: ReadonlyMap<string, { readonly type: string; readonly bytes: Buffer }>;
  readonly #cookie = newSecret();
  readonly #key = newSecret();
  readonly #anonymous = new Set<Socket>();
  #token: string | null = newSecret();

  /** @param folder the folder with the built files of the page */
  constructor(folder: string, handlers: Readonly<Record<string, Handler>>) {
    this.#handlers = new Map(
      Object.entries(handlers).map(([name, handler]) => [`/api/${name}`, handler]),
    );
    this.#files = new Map(
      Object.entries(FILES).map(([name, type]) => [
        `/${name}`,
        { type, bytes: readFileSync(join(folder, name)) },
      ]),
    );

    this.#server = createServer((request, response) => void this.#serve(request, response));
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.on('connection', (socket: Socket) => this.#noteAnonymous(socket));
    this.whenTokenUsed = new Promise((resolve) => this.#server.once('entered', resolve));
  }

  /**
   * @param port 0 picks a free one
   * @returns the URL with the one-time token
   * @throws MeshError `port_in_use`
   */
  async listen(port: number): Promise<string> {
    try {
      await once(this.#server.listen(port, HOST), 'listening');
    } catch (error) {
      const remedy = 'leave --port out to take a free one';
      throw new MeshError(
        'port_in_use',
        `the page can't be served on port ${port} (${messageOf(error)}): ${remedy}`,
      );
    }
    return `http://${HOST}:${this.#port}/?token=${this.#token}`;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  get #port(): number {
    return (this.#server.address() as AddressInfo | null)?.port ?? 0;
  }

  /** Browsers share the cookies of all ports of localhost, so each port has a name of its own. */
  get #cookieName(): string {
    return `meshwork-${this.#port}`;
  }

  #noteAnonymous(socket: Socket): void {
    this.#anonymous.add(socket);
    socket.once('close', () => this.#anonymous.delete(socket));
    if (this.#anonymous.size <= ANONYMOUS_MAX) return;

    const [oldest = socket] = this.#anonymous;
    oldest.destroy();
    this.#anonymous.delete(oldest);
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method, url = '', headers } = request;
    const whyForeign = whyOfAnotherSite(headers);
    if (whyForeign !== null) return refuse(response, 403, whyForeign);

    const [path = '', query = ''] = url.split('?', 2);
    const wantsPage = method === 'GET' && path === '/';
    if (wantsPage && matchesSecret(new URLSearchParams(query).get('token'), this.#token))
      return this.#admit(response);

    if (!this.#hasCookie(headers)) return refuse(response, 403, ACCESS_DENIED);
    this.#anonymous.delete(request.socket);

    const file = this.#files.get(path);
    const handler = this.#handlers.get(path);
    if (wantsPage) return send(response, 200, HTML, PAGE_WITHOUT_KEY);
    if (method === 'GET' && file !== undefined) return send(response, 200, file.type, file.bytes);
    if (method === 'POST' && handler !== undefined)
      return this.#serveApi(request, response, handler);
    refuse(response, 404, 'There is no such page.\n');
  }

  /** Spends the token, and gives the browser the cookie and the key. */
  #admit(response: ServerResponse): void {
    this.#token = null;
    this.#server.emit('entered');

    // With SameSite=Strict, Firefox would omit the cookie on a reload, as the visit began at a
    // file. Lax gives the links of other sites only the page without its key.
    const cookie = `${this.#cookieName}=${this.#cookie}; HttpOnly; SameSite=Lax; Path=/`;
    send(response, 200, HTML, pageWith(this.#key), { 'set-cookie': cookie });
  }

  #hasCookie({ cookie = '' }: IncomingHttpHeaders): boolean {
    const prefix = `${this.#cookieName}=`;
    return cookie
      .split(/; */)
      .some(
        (one) => one.startsWith(prefix) && matchesSecret(one.slice(prefix.length), this.#cookie),
      );
  }

  async #serveApi(
    request: IncomingMessage,
    response: ServerResponse,
    handler: Handler,
  ): Promise<void> {
    const { headers } = request;
    if (!matchesSecret(headers['x-key'], this.#key)) return refuse(response, 403, ACCESS_DENIED);
    // A request that does not give its length counts as too long.
    const isShort = Number(headers['content-length']) <= REQUEST_BYTES_MAX;
    if (!isShort) return refuse(response, 413, 'The request is too long.\n');

    try {
      const question = await json(request);
      send(response, 200, 'application/json', JSON.stringify(await handler(question)));
    } catch (error) {
      const isExpected = error instanceof MeshError || error instanceof SyntaxError;
      refuse(response, isExpected ? 400 : 500, messageOf(error));
    }
  }
}

/** Null for a request of the page itself. */
function whyOfAnotherSite({ host = '', origin }: IncomingHttpHeaders): string | null {
  // The host check stops DNS rebinding by other sites. The port is not checked, since `ssh -L` may
  // change it.
  if (!LOCALHOST_WITH_ANY_PORT.test(host)) return 'This page is only for localhost.\n';
  if (origin !== undefined && origin !== `http://${host}`)
    return 'This page answers no other page.\n';
  return null;
}

function send(
  response: ServerResponse,
  status: number,
  type: string,
  body: string | Buffer,
  moreHeaders: object = {},
): void {
  response.writeHead(status, { ...HEADERS, 'content-type': type, ...moreHeaders }).end(body);
}

function refuse(response: ServerResponse, status: number, text: string): void {
  send(response, status, 'text/plain; charset=utf-8', text);
}
