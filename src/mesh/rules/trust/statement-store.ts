import type { MeshId, NodeId } from '../../../util/index.ts';
import type { Grant, Revoke, Statement, StatementHash } from '../../../protocol/mesh/trust.ts';
import {
  evaluateStatements,
  type Rulings,
  type VerifiedStatement,
  relevantStatements,
} from './authority.ts';
import { EXPIRY_TOLERANCE_MS } from './trust-set.ts';

/**
 * Grants and revocations have separate limits, so that a flood of grants can't keep a revocation
 * out.
 */
export const GRANTS_MAX = 2048;
export const REVOKES_MAX = 2048;
/** Limit for one admin, so that none can fill the store. */
export const GRANTS_PER_ISSUER_MAX = 1024;
/**
 * How long an expired grant is kept: clocks differ, and nodes that dropped it must not get it again
 * from others.
 */
const EXPIRED_KEPT_MS = 2 * EXPIRY_TOLERANCE_MS;
/**
 * A revocation lists in `kept` its node's grants to others that stay valid. All lists together stay
 * below 1 MiB.
 */
const KEPT_TOTAL_MAX = 16_384;

interface Evaluation {
  readonly rulings: Rulings | null;
  readonly relevant: readonly VerifiedStatement[];
}

interface OfferResult {
  readonly stored: readonly VerifiedStatement[];
  /**
   * How many statements were dropped as not signed by an authority, about unknown nodes, or void.
   */
  readonly irrelevant: number;
  /** How many statements count, but found no room. */
  readonly refused: number;
}

/**
 * The verified statements (grants and revocations) of one mesh. Only what an "authority", a present
 * or former admin, signed gets in, and a member's revocation of itself, so other members can't fill
 * the store. Statements stay, because a grant counts again when the revocation that voided it is
 * overruled. There are two exceptions. Of several revocations of one node by one signer, all nodes
 * keep the one with the smallest hash. And superseded grants are deleted (see `isSuperseded`), so
 * that renewals don't fill the store.
 */
export class StatementStore {
  readonly meshId: MeshId;
  readonly #entries = new Map<StatementHash, VerifiedStatement>();
  readonly #signatures = new Set<string>();
  readonly #keys = new Map<NodeId, string>();
  readonly #grantsByIssuer = new Map<NodeId, number>();
  /**
   * For each node, when its last grant expires, in milliseconds since 1970; Infinity if a grant
   * never expires.
   */
  readonly #lastExpiries = new Map<NodeId, number>();
  /** The hash of the stored revocation for each pair of signer and revoked node. */
  readonly #revokes = new Map<string, StatementHash>();
  #grantCount = 0;
  #keptHashCount = 0;
  #evaluation: Evaluation = { rulings: null, relevant: [] };

  constructor(meshId: MeshId) {
    this.meshId = meshId;
  }

  get all(): readonly VerifiedStatement[] {
    return [...this.#entries.values()];
  }

  /**
   * Who is an authority, and which revocations count. Null until the mesh's first grant is stored.
   */
  get rulings(): Rulings | null {
    return this.#evaluation.rulings;
  }

  /**
   * The statements that count at present, and so are passed on. Each comes after the grant of its
   * signer.
   */
  get relevant(): readonly VerifiedStatement[] {
    return this.#evaluation.relevant;
  }

  hasSignature(sig: string): boolean {
    return this.#signatures.has(sig);
  }

  keyOf(node: NodeId): string | undefined {
    return this.#keys.get(node);
  }

  /**
   * Whether a grant expired `EXPIRED_KEPT_MS` ago and has a successor. Admin grants stay: others
   * depend on them.
   */
  isSuperseded(statement: Statement, nowWallMs: number): boolean {
    if (statement.kind !== 'grant' || statement.roles.includes('admin')) return false;
    const { node, expires } = statement;
    if (expires === undefined || expires + EXPIRED_KEPT_MS > nowWallMs) return false;
    return (this.#lastExpiries.get(node) ?? 0) > expires;
  }

  removeSuperseded(nowWallMs: number): void {
    const superseded = this.all.filter(({ statement }) => this.isSuperseded(statement, nowWallMs));
    if (superseded.length === 0) return;
    for (const { hash } of superseded) this.#remove(hash);
    this.#evaluation = this.#evaluate(this.all);
  }

  #evaluate(statements: readonly VerifiedStatement[]): Evaluation {
    const rulings = evaluateStatements(statements, this.meshId);
    return { rulings, relevant: rulings === null ? [] : relevantStatements(rulings) };
  }

  /**
   * Stores the statements that count. They are evaluated together: one may make the signer of
   * another an authority.
   */
  offer(candidates: readonly VerifiedStatement[]): OfferResult {
    const fresh = candidates.filter(({ hash }) => !this.#entries.has(hash));
    if (fresh.length === 0) return { stored: [], irrelevant: 0, refused: 0 };
    const { relevant } = this.#evaluate([...this.all, ...fresh]);
    const relevantHashes = new Set(relevant.map(({ hash }) => hash));

    const stored: VerifiedStatement[] = [];
    let refused = 0;
    let irrelevant = 0;
    // A statement that is among the candidates twice is stored once.
    for (const entry of fresh) {
      if (!relevantHashes.has(entry.hash)) irrelevant += 1;
      else if (this.#entries.has(entry.hash)) continue;
      else if (this.#insert(entry)) stored.push(entry);
      else refused += 1;
    }

    if (stored.length > 0) this.#evaluation = this.#evaluate(this.all);
    return { stored, irrelevant, refused };
  }

  /** @returns false if the store is full */
  #insert({ statement, hash }: VerifiedStatement): boolean {
    const hasRoom =
      statement.kind === 'grant' ? this.#indexGrant(statement) : this.#indexRevoke(statement, hash);
    if (!hasRoom) return false;

    this.#entries.set(hash, { statement, hash });
    this.#signatures.add(statement.sig);
    return true;
  }

  #indexGrant({ by, node, spki, expires = Infinity }: Grant): boolean {
    const issued = this.#grantsByIssuer.get(by) ?? 0;
    if (this.#grantCount >= GRANTS_MAX || issued >= GRANTS_PER_ISSUER_MAX) return false;

    this.#grantCount += 1;
    this.#grantsByIssuer.set(by, issued + 1);
    this.#keys.set(node, spki);
    this.#lastExpiries.set(node, Math.max(expires, this.#lastExpiries.get(node) ?? 0));
    return true;
  }

  /** A revocation replaces one of larger hash that its signer made of the same node. */
  #indexRevoke(revoke: Revoke, hash: StatementHash): boolean {
    const signerAndNode = `${revoke.by} ${revoke.node}`;
    const replacedHash = this.#revokes.get(signerAndNode);
    if (replacedHash === undefined && this.#revokes.size >= REVOKES_MAX) return false;

    const keptCount = keptGrantCount(revoke);
    const replaced =
      replacedHash === undefined ? undefined : this.#entries.get(replacedHash)?.statement;
    if (this.#keptHashCount + keptCount - keptGrantCount(replaced) > KEPT_TOTAL_MAX) return false;

    this.#keptHashCount += keptCount;
    if (replacedHash !== undefined) this.#remove(replacedHash);
    this.#revokes.set(signerAndNode, hash);
    return true;
  }

  #remove(hash: StatementHash): void {
    const statement = this.#entries.get(hash)?.statement;
    if (statement === undefined) return;
    this.#entries.delete(hash);
    this.#signatures.delete(statement.sig);
    this.#keptHashCount -= keptGrantCount(statement);
    if (statement.kind === 'revoke') return;
    this.#grantCount -= 1;
    this.#grantsByIssuer.set(statement.by, (this.#grantsByIssuer.get(statement.by) ?? 1) - 1);
  }
}

const keptGrantCount = (statement: Statement | undefined): number =>
  statement?.kind === 'revoke' ? (statement.kept?.length ?? 0) : 0;
