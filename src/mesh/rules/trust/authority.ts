// Works out from a mesh's signed grants and revocations who is or was an admin, and which
// revocations count.
import { append, type MeshId, type NodeId, compareTexts } from '../../../util/index.ts';
import {
  type Grant,
  type Revoke,
  ROLES,
  type Statement,
  type StatementHash,
} from '../../../protocol/mesh/trust.ts';

/** A statement whose signature and hash were checked. The rules of trust reason about no others. */
export interface VerifiedStatement<S extends Statement = Statement> {
  readonly statement: S;
  readonly hash: StatementHash;
}

/**
 * A node that is or was an admin. Where two of them revoke each other, the smaller depth wins, then
 * the smaller id.
 */
interface Authority {
  readonly node: NodeId;
  /** Number of grants that lead from the genesis to this node. */
  readonly depth: number;
  /** The grant that made this node an admin. */
  readonly via: VerifiedStatement<Grant>;
}

/** Which of a mesh's statements count. */
export interface Rulings {
  /** The first grant, which the founder gave itself. */
  readonly genesis: VerifiedStatement<Grant>;
  readonly authorities: ReadonlyMap<NodeId, Authority>;
  /** By the node that they remove. */
  readonly revocationsInForce: ReadonlyMap<NodeId, readonly VerifiedStatement<Revoke>[]>;
  /** A grant is void if a revocation of its signer does not list it under `kept`. */
  isVoid(grant: VerifiedStatement<Grant>): boolean;
  /** The grants, indexed by the node that signed them. The genesis is not among them. */
  readonly grantsBy: ReadonlyMap<NodeId, readonly VerifiedStatement<Grant>[]>;
  /**
   * By signer, then by the revoked node. Of several such revocations the one with the smallest hash
   * counts.
   */
  readonly revokesBy: ReadonlyMap<NodeId, ReadonlyMap<NodeId, VerifiedStatement<Revoke>>>;
}

/**
 * Decides which revocations are in force. Only the set of statements matters, not their order,
 * number or age. Null if the genesis of `meshId` is not among them.
 *
 * Authorities are evaluated from the genesis outwards, by (depth, id), each once:
 * 1. A node is an authority if an authority granted it admin and no revocation judged so far voids
 *    that grant.
 * 2. A revocation by an authority is in force, even after that authority was revoked or left.
 * 3. But a revoked authority can't revoke its own revoker, nor anyone who outranks that revoker. So
 *    a stolen machine, once revoked, can't take over the mesh.
 * 4. Every member may revoke itself (`leave`).
 */
export function evaluateStatements(
  statements: readonly VerifiedStatement[],
  meshId: MeshId,
): Rulings | null {
  const genesis = findGenesis(statements, meshId);
  if (genesis === null) return null;
  const { grantsBy, revokesBy } = bySigner(
    statements.filter(({ statement }) => statement.mesh === meshId),
  );

  const authorities = new Map<NodeId, Authority>();
  const revocationsInForce = new Map<NodeId, VerifiedStatement<Revoke>[]>();
  /**
   * For each revoked node the highest-ranking authority that revoked it, the node itself not
   * counted.
   */
  const revokers = new Map<NodeId, Authority>();
  const isVoid = makeIsVoid(revocationsInForce);
  for (const [signer, revokes] of revokesBy) {
    const ofItself = revokes.get(signer);
    if (ofItself !== undefined) append(revocationsInForce, signer, ofItself);
  }

  let frontier: Authority[] = [{ node: genesis.statement.node, depth: 0, via: genesis }];
  while (frontier.length > 0) {
    const level = frontier.toSorted(compareRank);
    for (const authority of level) authorities.set(authority.node, authority);
    for (const authority of level) {
      const itsRevocations = revokesBy.get(authority.node)?.values() ?? [];
      const revoker = revokers.get(authority.node);
      for (const revoke of itsRevocations) {
        if (!mayRevoke(revoke.statement, revoker, authorities)) continue;
        const { node } = revoke.statement;
        append(revocationsInForce, node, revoke);
        const highestRevoker = revokers.get(node);
        if (highestRevoker === undefined || compareRank(authority, highestRevoker) < 0)
          revokers.set(node, authority);
      }
    }
    frontier = nextAuthorities(level, { authorities, grantsBy, isVoid });
  }
  return { genesis, authorities, revocationsInForce, isVoid, grantsBy, revokesBy };
}

/** Negative if `a` outranks `b`. */
const compareRank = (a: Authority, b: Authority): number =>
  a.depth - b.depth || compareTexts(a.node, b.node);

/**
 * Whether an authority's revocation comes into force. That of itself is in force already (rule 4),
 * and a revoked authority can't strike back (rule 3).
 * @param revoker who has revoked the signer, if anybody has
 */
function mayRevoke(
  { by, node }: Revoke,
  revoker: Authority | undefined,
  authorities: Rulings['authorities'],
): boolean {
  if (node === by) return false;
  const target = authorities.get(node);
  return revoker === undefined || target === undefined || compareRank(target, revoker) > 0;
}

/**
 * The admins one grant further from the genesis. Of several grants for one node, that of smallest
 * hash is `via`.
 */
function nextAuthorities(
  level: readonly Authority[],
  { authorities, grantsBy, isVoid }: Pick<Rulings, 'authorities' | 'grantsBy' | 'isVoid'>,
): Authority[] {
  const next = new Map<NodeId, Authority>();
  for (const authority of level) {
    for (const grant of grantsBy.get(authority.node) ?? []) {
      const { node, roles } = grant.statement;
      if (!roles.includes('admin') || authorities.has(node) || isVoid(grant)) continue;
      const known = next.get(node);
      if (known === undefined || grant.hash < known.via.hash) {
        next.set(node, { node, depth: authority.depth + 1, via: grant });
      }
    }
  }
  return [...next.values()];
}

/**
 * Builds `Rulings.isVoid`. If a signer has left and was also revoked by others, only their `kept`
 * lists count.
 */
function makeIsVoid(revocationsInForce: Rulings['revocationsInForce']): Rulings['isVoid'] {
  const keptSets = new Map<StatementHash, ReadonlySet<StatementHash>>();
  const keptBy = ({ statement, hash }: VerifiedStatement<Revoke>): ReadonlySet<StatementHash> => {
    const kept = keptSets.get(hash) ?? new Set(statement.kept);
    keptSets.set(hash, kept);
    return kept;
  };

  return (grant) => {
    const revokes = revocationsInForce.get(grant.statement.by) ?? [];
    const byOthers = revokes.filter(({ statement }) => statement.by !== statement.node);
    const deciding = byOthers.length > 0 ? byOthers : revokes;
    return deciding.some((revoke) => !keptBy(revoke).has(grant.hash));
  };
}

function findGenesis(
  statements: readonly VerifiedStatement[],
  meshId: MeshId,
): VerifiedStatement<Grant> | null {
  for (const { statement, hash } of statements) {
    if (hash === meshId && statement.kind === 'grant' && isGenesis(statement))
      return { statement, hash };
  }
  return null;
}

/** The first statement of a mesh: a node grants itself all roles, without an end. */
function isGenesis(grant: Grant): boolean {
  return (
    grant.mesh === '' &&
    grant.by === grant.node &&
    grant.roles.length === ROLES.length &&
    grant.expires === undefined
  );
}

function bySigner(
  statements: readonly VerifiedStatement[],
): Pick<Rulings, 'grantsBy' | 'revokesBy'> {
  const grantsBy = new Map<NodeId, VerifiedStatement<Grant>[]>();
  const revokesBy = new Map<NodeId, Map<NodeId, VerifiedStatement<Revoke>>>();
  for (const { statement, hash } of statements) {
    if (statement.kind === 'grant') append(grantsBy, statement.by, { statement, hash });
    else {
      const revokes = revokesBy.get(statement.by) ?? new Map<NodeId, VerifiedStatement<Revoke>>();
      const known = revokes.get(statement.node);
      if (known === undefined || hash < known.hash)
        revokes.set(statement.node, { statement, hash });
      revokesBy.set(statement.by, revokes);
    }
  }
  return { grantsBy, revokesBy };
}

/**
 * The statements to keep and pass on, each after the grant of its signer, so that receivers can
 * check it at once.
 */
export function relevantStatements(rulings: Rulings): VerifiedStatement[] {
  const grants = relevantGrants(rulings);
  const ordered = new Map<StatementHash, VerifiedStatement>(
    grants.map((grant) => [grant.hash, grant]),
  );

  const granted = new Set<NodeId>(grants.map(({ statement }) => statement.node));
  for (const [signer, revokes] of rulings.revokesBy) {
    const isAuthority = rulings.authorities.has(signer);
    for (const [node, revoke] of revokes) {
      if (granted.has(node) && (isAuthority || node === signer)) ordered.set(revoke.hash, revoke);
    }
  }
  return [...ordered.values()];
}

/**
 * The nodes that have a relevant grant. Revoking any other node has no effect, and not every node
 * stores that.
 */
export function grantedNodes(rulings: Rulings): Set<NodeId> {
  return new Set(relevantGrants(rulings).map(({ statement }) => statement.node));
}

/**
 * The grants worth keeping: the valid ones that authorities signed, and every grant that made a
 * node an authority.
 */
function relevantGrants(rulings: Rulings): VerifiedStatement<Grant>[] {
  const vias = new Set<StatementHash>([...rulings.authorities.values()].map(({ via }) => via.hash));
  const byAuthorities = [...rulings.authorities.keys()].flatMap(
    (node) => rulings.grantsBy.get(node) ?? [],
  );
  return [
    rulings.genesis,
    ...byAuthorities.filter((grant) => !rulings.isVoid(grant) || vias.has(grant.hash)),
  ];
}

/** Hashes of the grants that prove the membership of `nodes`, up to the genesis. */
export function chainsOf(rulings: Rulings, nodes: readonly NodeId[]): Set<StatementHash> {
  const chain = new Set<StatementHash>([rulings.genesis.hash]);
  const wanted = new Set<NodeId>(nodes);
  const follow = (grant: VerifiedStatement<Grant>): void => {
    for (let step = grant; !chain.has(step.hash);) {
      chain.add(step.hash);
      const issuer = rulings.authorities.get(step.statement.by);
      if (issuer === undefined) return;
      step = issuer.via;
    }
  };

  for (const grants of rulings.grantsBy.values()) {
    for (const grant of grants)
      if (wanted.has(grant.statement.node) && !rulings.isVoid(grant)) follow(grant);
  }
  return chain;
}
