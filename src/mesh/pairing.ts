// Pairing is how a machine joins a mesh: it proves that it knows an invitation's secret, and gets a
// signed grant.
import { makeInviteSecret, checkPairProof, makePairProof } from './identity/pair-proof.ts';
import { type Identity, signGrant, verifySet } from './identity/signatures.ts';
import {
  type Logger,
  MeshError,
  type NodeId,
  cliCommand,
  nothingChanged,
  openPortAdvice,
} from '../util/index.ts';
import type { VerifiedStatement } from './rules/trust/authority.ts';
import { InviteTable, type Redemption } from './rules/trust/invites.ts';
import { adminsOf, evaluateTrust } from './rules/trust/trust-set.ts';
import type { Address, DialFailure, PairContext } from './transport/link-interface.ts';
import {
  decodeToken,
  encodeToken,
  pairHeadSchema,
  pairReplySchema,
  pairRequestSchema,
  PAIR_PEERS_MAX,
  rolesGranted,
  type InviteToken,
  type PairReply,
  type PairRequest,
} from '../protocol/mesh/pairing.ts';
import { ROLES, statementSchema, type Role } from '../protocol/mesh/trust.ts';
import { PROTOCOL } from '../protocol/version.ts';
import { isLoopback } from './discovery/interfaces.ts';
import { freeNameIn } from './same-names.ts';
import { requireAdmin } from './require-admin.ts';
import type { Mesh } from './mesh.ts';
import { DEFAULT_PORT, formatHostPort } from '../settings/config-schema.ts';
import { nowMs } from '../platform/machine-loop.ts';

const PLAIN_ROLES: readonly Role[] = ['submit', 'run'];
/** Keeps a refusal within what the joiner's schema takes. */
const REFUSAL_CHARS_MAX = 490;

/** The inviting side: makes tokens, checks the proofs of joiners, and signs their grants. */
export class Inviter {
  readonly #invites = new InviteTable();
  readonly #identity: Identity;
  readonly #mesh: () => Mesh;
  readonly #log: Logger;

  constructor(identity: Identity, mesh: () => Mesh, log: Logger) {
    this.#identity = identity;
    this.#mesh = mesh;
    this.#log = log;
  }

  /**
   * Makes a token for a grant of `termMs`, or for ever.
   * @throws MeshError `not_permitted`, `limit`, `bad_argument`
   */
  invite(ttlMs: number, admin: boolean, termMs?: number): string {
    const mesh = this.#mesh();
    const inviter = this.#identity.nodeId;
    requireAdmin(mesh, inviter, 'invite');

    const { id, secret } = makeInviteSecret();
    const roles = admin ? ROLES : PLAIN_ROLES;
    const created = this.#invites.create({ id, secret, roles, ttlMs, termMs }, nowMs());
    if (!created.ok) throw new MeshError(created.error.code, created.error.message);

    return encodeToken({
      mesh: mesh.id,
      inviter,
      invite: id,
      secret,
      addresses: mesh.addresses,
    });
  }

  /** Answers a joiner. Its key is proven by TLS; everything else it says is checked here. */
  answer(raw: unknown, context: PairContext): PairReply {
    const head = pairHeadSchema.safeParse(raw);
    if (!head.success) return refusal('bad_token', 'this is not a pairing request');
    if (head.data.protocol !== context.protocol) {
      const older = head.data.protocol < PROTOCOL ? 'joining' : 'inviting';
      const versions = `the inviting node has protocol ${PROTOCOL}, the joining one ${head.data.protocol}; nothing was changed`;
      const remedy = `Install the newest meshwork on the ${older} machine, and run \`meshwork restart\` there`;
      return refusal('protocol_mismatch', `${versions}. ${remedy}`);
    }

    const request = pairRequestSchema.safeParse(raw);
    if (!request.success || request.data.node !== context.peer)
      return refusal('bad_token', 'this is not a pairing request');
    return this.#redeem(request.data, context);
  }

  /**
   * Grants the joiner its roles if it proves the secret of a valid invitation, and its key was not
   * revoked.
   */
  #redeem(request: PairRequest, context: PairContext): PairReply {
    const mesh = this.#mesh();
    const isProven = this.#provesSecret(request, context);
    const redeemed = this.#invites.redeem(request.invite, context.peer, isProven, nowMs());
    if (!redeemed.ok) {
      const { code, message } = redeemed.error;
      this.#log.warn('a join was refused', { code, address: context.remoteAddress });
      return refusal(code === 'bad_argument' ? 'internal' : code, message);
    }

    const obstacle = this.#whyNotLetIn(mesh, context.peer);
    if (obstacle !== null) return refusal('not_permitted', obstacle);

    // There is a grant already if this joiner asks again because the reply was lost.
    if (redeemed.value.grant === null) {
      const grant = this.#makeGrant(mesh, request, context, redeemed.value);
      // The grant contains fields that the joiner sent. A malformed one would make the roster
      // unreadable for all.
      if (!statementSchema.safeParse(grant.statement).success) {
        const why = 'the invitation offers none of the roles asked for, or this key is not Ed25519';
        return refusal('not_permitted', why);
      }
      this.#invites.granted(request.invite, grant.statement);
      mesh.roster.add(grant);
      const { peer, remoteAddress: address } = context;
      this.#log.info('a node joined', { peer, name: request.name, address });
    }
    return this.#welcome(mesh, context.peer);
  }

  #provesSecret({ invite, mac }: PairRequest, { exporter, peer: joiner }: PairContext): boolean {
    const proofInput = { exporter, inviter: this.#identity.nodeId, joiner, invite };
    return checkPairProof(this.#invites.secretOf(invite), proofInput, mac);
  }

  /** Why even a valid invitation does not let the joiner in; null if it does. */
  #whyNotLetIn({ trust }: Mesh, joiner: NodeId): string | null {
    if (trust.revoked.has(joiner)) {
      const remedy = 'run `meshwork leave` on the joining machine, which makes a new one';
      return `this key was revoked in the mesh for good: ${remedy}`;
    }
    const isAdmin = adminsOf(trust).includes(this.#identity.nodeId);
    return isAdmin ? null : 'the inviting node is no admin of its mesh any more';
  }

  /** The reply with which a new member can prove its membership, and find the others. */
  #welcome(mesh: Mesh, joiner: NodeId): PairReply {
    const inviter = this.#identity.nodeId;
    const statements = mesh.roster.machine.statementsFor([inviter, joiner]);
    const peers = mesh.members
      .filter(({ id, state }) => id !== joiner && id !== inviter && state === 'alive')
      .flatMap(({ addresses }) => addresses.map(({ host, port }) => ({ host, port })));
    return { t: 'pair.granted', statements, peers: peers.slice(0, PAIR_PEERS_MAX) };
  }

  #makeGrant(
    mesh: Mesh,
    request: PairRequest,
    context: PairContext,
    { roles: offered, termMs }: Redemption,
  ) {
    const at = Date.now();
    // Others show the name in the grant while the node is off, so that one gets the number, too.
    const name =
      request.may_number === true ? freeNameIn(mesh, context.peer, request.name) : request.name;
    return signGrant(this.#identity, {
      kind: 'grant',
      mesh: mesh.id,
      node: context.peer,
      spki: Buffer.from(context.peerSpki).toString('base64'),
      name,
      roles: rolesGranted(offered, request.wants),
      by: this.#identity.nodeId,
      at,
      ...(termMs === undefined ? {} : { expires: at + termMs }),
    });
  }
}

function refusal(
  code: Extract<PairReply, { t: 'pair.refused' }>['code'],
  message: string,
): PairReply {
  return { t: 'pair.refused', code, message: message.slice(0, REFUSAL_CHARS_MAX) };
}

export function readToken(text: string): InviteToken {
  const token = decodeToken(text);
  if (!token.ok) throw new MeshError(token.error.code, token.error.message);
  return token.value;
}

interface JoinRequest {
  readonly name: string;
  /** Nobody chose the name, so the inviter may give it a number. */
  readonly mayNumber?: boolean;
  readonly submitOnly: boolean;
  /** These are tried before the addresses in the token. */
  readonly addresses: readonly Address[];
}

interface Granted {
  readonly statements: readonly VerifiedStatement[];
  /** Where the other members are. */
  readonly peers: readonly Address[];
}

export interface Joined extends Granted {
  /** Where the inviter has answered. */
  readonly address: Address;
}

/**
 * The joining side: tries the inviter's addresses in turn, proves the secret and checks the reply.
 * Stores nothing.
 */
export async function joinMesh(
  transport: Pick<Mesh['transport'], 'pair'>,
  identity: Identity,
  token: InviteToken,
  { name, mayNumber = false, submitOnly, addresses }: JoinRequest,
): Promise<Joined> {
  const { inviter, invite, secret } = token;
  const joiner = identity.nodeId;
  // These are the roles that the joiner accepts. The invitation decides whether it becomes an
  // admin.
  const wants: readonly Role[] = submitOnly ? ['submit', 'admin'] : ROLES;
  const makeRequest = ({ protocol, exporter }: PairContext): PairRequest => ({
    t: 'pair.request',
    protocol: protocol ?? PROTOCOL,
    invite,
    node: joiner,
    name,
    ...(mayNumber ? { may_number: true } : {}),
    wants: [...wants],
    mac: makePairProof(secret, { inviter, joiner, invite, exporter }),
  });

  const failures: string[] = [];
  for (const address of [...addresses, ...token.addresses]) {
    const answered = await transport.pair({ ...address, expectedPeer: inviter, makeRequest });
    if (answered.ok) return { ...checkReply(answered.value, identity, token, wants), address };
    if (answered.error.kind === 'revoked') throw keyRevoked();
    if (answered.error.kind === 'protocol_mismatch')
      throw nothingChanged('protocol_mismatch', answered.error.message);
    failures.push(withAddress(answered.error, formatHostPort(address)));
  }
  throw inviterUnreachable(failures, [...addresses, ...token.addresses]);
}

function keyRevoked(): MeshError {
  const remedy = `Run \`${cliCommand('leave')}\`, which makes a new one, and join with the same token`;
  return nothingChanged('not_permitted', 'the key of this node was revoked in that mesh', remedy);
}

function inviterUnreachable(failures: readonly string[], addresses: readonly Address[]): MeshError {
  const tried = failures.length > 0 ? failures.join('; ') : 'the token names no address';
  const opening = openPortAdvice(addresses.at(-1)?.port ?? DEFAULT_PORT);
  const question = addresses.every(({ host }) => isLoopback(host))
    ? 'Is it up, and on this machine? The token holds only a loopback address. For another machine, invite again once that node listens on a network'
    : `Is it up, and is its port open? There, ${opening}`;
  const remedy = `${question}. Another address can be given with --peer HOST:PORT`;
  const text = `the inviting node could not be reached (${tried})`;
  return nothingChanged('node_unreachable', text, remedy);
}

/** Only the message of a dial that was called off does not name its address. */
const withAddress = ({ message, isCalledOff }: DialFailure, at: string): string =>
  isCalledOff === true ? `${at}: ${message}` : message;

/** Checks that the grant makes this node a member, and gives it no role that it did not ask for. */
function checkReply(
  raw: unknown,
  self: Identity,
  token: InviteToken,
  wants: readonly Role[],
): Granted {
  const reply = pairReplySchema.safeParse(raw);
  if (!reply.success) throw nothingChanged('bad_token', 'the inviting node answered with nonsense');
  if (reply.data.t === 'pair.refused') throw new MeshError(reply.data.code, reply.data.message);

  const statements = verifySet(reply.data.statements).genuine;
  const trust = evaluateTrust(statements, token.mesh, Date.now());
  const own = trust.members.get(self.nodeId);
  if (own === undefined || !trust.members.has(token.inviter)) {
    const text =
      'what the inviting node sent does not make this node a member of the mesh that the token names';
    throw nothingChanged('bad_token', text);
  }

  const unasked = own.roles.filter((role) => !wants.includes(role));
  if (unasked.length > 0) {
    const remedy = `Run \`${cliCommand('leave')}\` here, which makes a new key, and join with a new token`;
    const text = `the inviting node grants more than this node asked for (${unasked.join(', ')}): nothing was changed`;
    throw new MeshError('refused', `${text}. ${remedy}`);
  }
  return { statements, peers: reply.data.peers };
}
