import { constants, type KeyObject } from 'node:crypto';
import type { ConnectionOptions, TLSSocket } from 'node:tls';
import type { NodeId } from '../../util/index.ts';
import { nodeIdOf } from '../identity/signatures.ts';
import type { HelloFacts, Trust } from './link-interface.ts';
import { type Hello, PAIR_EXPORTER_BYTES, PAIR_EXPORTER_LABEL } from '../../protocol/mesh/hello.ts';

/**
 * Time from TCP accept to the finished upgrade; when dialling, from TCP connect to the end of TLS.
 */
export const HANDSHAKE_MS = 5_000;

export interface LocalPeer {
  readonly keyPem: string;
  readonly certPem: string;
  readonly nodeId: NodeId;
  readonly authorize: (peer: NodeId) => Trust;
  /** Called for every hello, since the facts change. */
  readonly hello: () => HelloFacts;
  /** A key for links through ssh, if that file exists. `meshwork add --link-key` makes it. */
  readonly sshKey?: string;
}

/** The first message that this node sends on a link's control socket. */
export function helloOf(local: LocalPeer, linkId: string, protocol: number): Hello {
  const { mesh, incarnation, name, ownPaths, homes, daemon } = local.hello();
  return {
    type: 'hello',
    protocol,
    mesh,
    incarnation,
    name,
    own_paths: ownPaths,
    homes,
    daemon,
    link_id: linkId,
  };
}

/** A key that the other side has proved to own, by TLS. */
export interface PeerKey {
  readonly peer: NodeId;
  readonly spki: Uint8Array;
}

/**
 * Certificates are self-signed and only carry a key, which is checked by its hash, so
 * `rejectUnauthorized` is off. OpenSSL still checks that the other side owns the key (RFC 8446
 * §4.4.3). A resumed session would skip that check, so `SSL_OP_NO_TICKET` prevents resuming.
 */
export const tlsOptionsOf = (local: LocalPeer) =>
  ({
    key: local.keyPem,
    cert: local.certPem,
    // Without this, Node.js loads its built-in CA certificates, which takes 14 ms although they are
    // not used here.
    ca: [],
    minVersion: 'TLSv1.3',
    maxVersion: 'TLSv1.3',
    sigalgs: 'ed25519:ecdsa_secp256r1_sha256',
    secureOptions: constants.SSL_OP_NO_TICKET,
    rejectUnauthorized: false,
  }) satisfies ConnectionOptions;

/** Null if the other side sent no certificate, or one whose key is neither Ed25519 nor P-256. */
export function peerKeyOf(socket: TLSSocket): PeerKey | null {
  const key = publicKeyOf(socket);
  if (key === null) return null;
  const isP256 =
    key.asymmetricKeyType === 'ec' && key.asymmetricKeyDetails?.namedCurve === 'prime256v1';
  if (key.asymmetricKeyType !== 'ed25519' && !isP256) return null;

  const spki = new Uint8Array(key.export({ type: 'spki', format: 'der' }));
  return { peer: nodeIdOf(spki), spki };
}

function publicKeyOf(socket: TLSSocket): KeyObject | null {
  try {
    return socket.getPeerX509Certificate()?.publicKey ?? null;
  } catch {
    // Nothing that a stranger sends may end the process, so a malformed certificate counts as none.
    return null;
  }
}

/** A secret that only the two ends of this connection know (RFC 5705). */
export function exporterOf(socket: TLSSocket): Uint8Array {
  return new Uint8Array(
    socket.exportKeyingMaterial(PAIR_EXPORTER_BYTES, PAIR_EXPORTER_LABEL, Buffer.alloc(0)),
  );
}
