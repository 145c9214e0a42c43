import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { err, ok, type Result } from '../../util/index.ts';
import {
  BULK_SUBPROTOCOL,
  CONTROL_SUBPROTOCOL,
  LINK_ID,
  LINK_ID_HEADER,
  LINK_PATH,
  PAIR_SUBPROTOCOL,
} from '../../protocol/mesh/hello.ts';
import type { RefusalKind } from './refusal-log.ts';
import type { LocalPeer, PeerKey } from './tls-peer.ts';

export type Upgrade =
  | { readonly kind: 'control' | 'pair'; readonly key: PeerKey }
  | { readonly kind: 'bulk'; readonly key: PeerKey; readonly linkId: string };

type Checked<T> = Result<T, { readonly status: number; readonly kind: RefusalKind }>;

const refuse = (status: number, kind: RefusalKind): Checked<never> => err({ status, kind });

/**
 * Checks an upgrade by its headers and the key that TLS proved. The reply must tell a stranger
 * nothing about the mesh.
 */
export function checkUpgrade(
  request: IncomingMessage,
  key: PeerKey | null,
  local: LocalPeer,
): Checked<Upgrade> {
  const kind = requestedKind(request);
  if (!kind.ok) return kind;
  if (key === null) return refuse(401, 'no_certificate');
  if (kind.value === 'pair') return checkJoiner(key, local);
  return checkPeer(kind.value, request.headers, key, local);
}

function requestedKind({ url, method, headers }: IncomingMessage): Checked<Upgrade['kind']> {
  if (url !== LINK_PATH) return refuse(404, 'path');
  // An `Origin` header means a browser, and no web page may connect.
  if (headers.origin !== undefined || headers['sec-websocket-origin'] !== undefined)
    return refuse(403, 'origin');
  if (method !== 'GET' || headers.upgrade?.toLowerCase() !== 'websocket')
    return refuse(426, 'not_websocket');
  if (headers['sec-websocket-version'] !== '13') return refuse(426, 'not_websocket');

  switch (headers['sec-websocket-protocol']) {
    case CONTROL_SUBPROTOCOL:
      return ok('control');
    case BULK_SUBPROTOCOL:
      return ok('bulk');
    case PAIR_SUBPROTOCOL:
      return ok('pair');
    default:
      return refuse(400, 'subprotocol');
  }
}

/** Any stranger may ask to pair. */
function checkJoiner(key: PeerKey, local: LocalPeer): Checked<Upgrade> {
  if (key.peer === local.nodeId) return refuse(403, 'self');
  if (local.authorize(key.peer) === 'revoked') return refuse(403, 'revoked');
  return ok({ kind: 'pair', key });
}

function checkPeer(
  kind: 'control' | 'bulk',
  headers: IncomingHttpHeaders,
  key: PeerKey,
  local: LocalPeer,
): Checked<Upgrade> {
  // This node's own key passes, so that it and a double learn of each other.
  const trust = local.authorize(key.peer);
  if (trust === 'revoked') return refuse(403, 'revoked');
  if (trust !== 'trusted') return refuse(403, 'untrusted');
  if (kind === 'control') return ok({ kind, key });

  const linkId = headers[LINK_ID_HEADER];
  if (typeof linkId !== 'string' || !LINK_ID.test(linkId)) return refuse(409, 'unmatched_bulk');
  return ok({ kind, key, linkId });
}
