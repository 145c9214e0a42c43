// Remembers that the user wants this node on one address alone, or without mDNS.
//
// Flags and variables reach only the daemon that their command starts. But that start may fail, and
// `invite`, the MCP server or a service may start the next one. So the commands note the wish here
// before they act, and each daemon keeps within it, whatever its other settings say. A wish only
// ever closes something.
import { isIPv4 } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import { ifThere } from '../platform/files/if-there.ts';
import { readJsonFile, writeJsonFile } from '../platform/files/json-file.ts';
import type { DialAddress } from '../protocol/mesh/membership.ts';
import { parseHostPort, SETTINGS } from './config-schema.ts';
import { ensureHome } from './ensure-home.ts';
import type { Home } from './home-paths.ts';

const requestSchema = z.object({ listen: z.string().optional(), mdns: z.boolean().optional() });

/** What a command says about the network. A setting that it does not name has no key. */
type NetworkRequest = z.infer<typeof requestSchema>;

const wishSchema = z.object({
  /**
   * What the last start by `up`, and the commands since, have asked for. The next such start
   * replaces it.
   */
  last: requestSchema,
  /**
   * What commands that have failed asked for. Each setting holds until `up` or `restart` names it
   * again.
   */
  unmet: requestSchema,
});
type Wish = z.infer<typeof wishSchema>;

export interface NetworkLimits {
  /** The only address besides loopback at which the node may listen; null if it may use any. */
  readonly listen: DialAddress | null;
  readonly forbidsMdns: boolean;
}

export const ANY_PORT_ON_LOOPBACK: DialAddress = { host: '127.0.0.1', port: 0 };
const ALL_ADDRESSES: readonly string[] = ['0.0.0.0', '::'];
const NO_WISH: Wish = { last: {}, unmet: {} };
/** What a file counts as that can't be read. */
const STRICTEST_WISH: Wish = { last: {}, unmet: { listen: '127.0.0.1:0', mdns: false } };

/**
 * Reads the request of a command line, which need not be a valid one. Flags win over variables. A
 * value that makes no sense counts as a wish to stay off the network.
 */
export function requestIn(words: readonly string[], env: NodeJS.ProcessEnv = {}): NetworkRequest {
  const { MESHWORK_LISTEN: listen, MESHWORK_MDNS: mdns } = env;
  const request: NetworkRequest = {};
  if (listen !== undefined) request.listen = listen;
  if (mdns !== undefined) request.mdns = SETTINGS.get('mdns')?.fromText(mdns) === true;

  for (const [at, word] of words.entries()) {
    if (word === '--mdns' || word === '--no-mdns') request.mdns = word === '--mdns';
    else if (word === '--listen') request.listen = words[at + 1] ?? '';
    else if (word.startsWith('--listen=')) request.listen = word.slice('--listen='.length);
  }
  return request;
}

export function limitsOf({ listen, mdns }: NetworkRequest): NetworkLimits {
  const address = listen === undefined ? null : addressOf(listen);
  const isLimited = address !== null && !ALL_ADDRESSES.includes(address.host);
  return { listen: isLimited ? address : null, forbidsMdns: mdns === false };
}

/** A text that is no address counts as a wish to stay on loopback. */
export function addressOf(listen: string): DialAddress {
  const parsed = parseHostPort(listen);
  return parsed.ok ? parsed.value : ANY_PORT_ON_LOOPBACK;
}

export function allowsAddress({ listen }: NetworkLimits, { host }: DialAddress): boolean {
  const isLoopback = isIPv4(host) ? host.startsWith('127.') : ['localhost', '::1'].includes(host);
  return listen === null || host === listen.host || isLoopback;
}

/** The limits within which a daemon of this home starts. */
export function notedLimits(home: Home): NetworkLimits {
  const { last, unmet } = readWish(home);
  return limitsOf({ ...last, ...unmet });
}

/** Those of the limits that come from commands which have failed. */
export const unmetLimits = (home: Home): NetworkLimits => limitsOf(readWish(home).unmet);

/** Closes again what a request has opened. Call it if the request's command fails. */
export type CloseAgain = () => void;

/** Notes the request with which `up` is about to start a daemon. */
export function noteNewStart(home: Home, request: NetworkRequest): CloseAgain {
  const closeAgain = prepareToCloseAgain(home, request);
  changeWish(home, ({ unmet }) => ({ last: request, unmet: without(unmet, request) }));
  return closeAgain;
}

/** Notes a request that adds to those with which the node was started. */
export function noteRequest(home: Home, request: NetworkRequest): CloseAgain {
  const closeAgain = prepareToCloseAgain(home, request);
  changeWish(home, (wish) => withRequest(wish, request));
  return closeAgain;
}

function prepareToCloseAgain(home: Home, request: NetworkRequest): CloseAgain {
  const before = readWish(home);
  return () => changeWish(home, () => withRequest(before, closingPartOf(request)));
}

const withRequest = ({ last, unmet }: Wish, request: NetworkRequest): Wish => ({
  last: { ...last, ...request },
  unmet: without(unmet, request),
});

/** Notes what a request closes that was not carried out. What it would have opened is dropped. */
export function noteUnmet(home: Home, request: NetworkRequest): void {
  const closing = closingPartOf(request);
  changeWish(home, ({ last, unmet }) => ({ last, unmet: { ...unmet, ...closing } }));
}

function closingPartOf(request: NetworkRequest): NetworkRequest {
  const { listen, forbidsMdns } = limitsOf(request);
  return {
    ...(listen !== null && { listen: request.listen }),
    ...(forbidsMdns && { mdns: false }),
  };
}

/** The settings of a request that the other one does not name. */
export const without = (request: NetworkRequest, other: NetworkRequest): NetworkRequest =>
  Object.fromEntries(Object.entries(request).filter(([setting]) => !(setting in other)));

function readWish(home: Home): Wish {
  const read = readJsonFile(home.networkWish, wishSchema);
  return read.ok ? (read.value ?? NO_WISH) : STRICTEST_WISH;
}

function changeWish(home: Home, change: (wish: Wish) => Wish): void {
  const before = readWish(home);
  const after = change(before);
  if (isDeepStrictEqual(after, before)) return;

  ensureHome(home);
  // Two commands at the same moment share one draft, which the first of them puts in place.
  ifThere(() => writeJsonFile(home.networkWish, after, { indent: 2 }));
}
