import {
  KIB,
  type MeshId,
  MS_PER_SECOND,
  type NodeId,
  TokenBucket,
  unreachable,
} from '../../../util/index.ts';
import {
  DIGEST_CHARS,
  type Statement,
  type StatementHash,
  type TrustDigest,
  type TrustMessage,
  type TrustStatements,
  type UnsignedGrant,
} from '../../../protocol/mesh/trust.ts';
import { type VerifiedStatement, chainsOf } from './authority.ts';
import {
  keptGrants,
  renewalsDue,
  type TrustedNode,
  type TrustSet,
  trustSetOf,
} from './trust-set.ts';
import { StatementStore } from './statement-store.ts';
import { pagesOf } from '../pages.ts';

export const PAGE_BYTES_MAX = 256 * KIB;
/**
 * The share of a page that statements may fill. The largest statement (KEPT_MAX hashes) takes less
 * than a quarter.
 */
const STATEMENTS_BYTES_MAX = PAGE_BYTES_MAX - KIB;
export const PAGE_STATEMENTS_MAX = 512;

/**
 * Digests answered per peer: first a burst, then one per interval. Each answer may hold all
 * statements.
 */
export const DIGEST_BURST_MAX = 4;
export const DIGEST_INTERVAL_MS = 1000;
const PEERS_MAX = 1024;

/** Looks up the public key that is stored for a node, in base64. */
export type KeyOf = (node: NodeId) => string | undefined;

export interface Verified {
  readonly genuine: readonly VerifiedStatement[];
  readonly forged: number;
}

type Verify = (statements: readonly Statement[], keyOf: KeyOf) => Verified;

export type TrustInput =
  | { readonly kind: 'link_up'; readonly peer: NodeId }
  | { readonly kind: 'link_down'; readonly peer: NodeId }
  | { readonly kind: 'message'; readonly peer: NodeId; readonly message: TrustMessage }
  | { readonly kind: 'add'; readonly entry: VerifiedStatement }
  | { readonly kind: 'sync'; readonly peer: NodeId }
  /** The caller must send this regularly, so that expired grants stop counting. */
  | { readonly kind: 'tick' };

export type TrustEffect =
  | { readonly kind: 'send'; readonly peer: NodeId; readonly message: TrustMessage }
  /**
   * Replace the roster file before the next effect. Go on even if that fails: a revocation must
   * spread although a disk is full.
   */
  | { readonly kind: 'persist'; readonly statements: readonly Statement[] }
  /** `removed` nodes are no longer members: close their links and end their jobs at once. */
  | { readonly kind: 'changed'; readonly trust: TrustSet; readonly removed: readonly NodeId[] }
  /** A peer broke the protocol or a limit. The caller writes a rate-limited log line. */
  | { readonly kind: 'misbehaved'; readonly peer: NodeId; readonly what: string };

interface TrustClock {
  readonly nowMs: number;
  /**
   * Wall-clock time in milliseconds since 1970. It is used only to decide whether grants have
   * expired.
   */
  readonly wallMs: number;
}

/**
 * Keeps a mesh's signed grants and revocations (statements) equal at all nodes. The daemon carries
 * out the effects.
 *
 * On a new link, and on `sync`, two nodes compare digests (lists of hashes), and each sends what
 * the other lacks. New statements go to all other peers once they are on the disk.
 * 1. Nothing is stored, passed on or counted before its signature was checked (`verify`).
 * 2. Only what a present or former admin signed is stored, and a member's own leaving
 *    (`StatementStore.offer`).
 * 3. Nodes with the same statements and time derive the same `trust` (`trustSetOf`).
 */
export class TrustMachine {
  readonly #self: NodeId;
  readonly #store: StatementStore;
  readonly #verify: Verify;
  /** The linked peers, each with the limit for its digests. */
  readonly #peers = new Map<NodeId, TokenBucket>();
  #trust: TrustSet;

  /** @param statements verified; those without effect in this mesh are dropped */
  constructor(
    self: NodeId,
    meshId: MeshId,
    statements: readonly VerifiedStatement[],
    wallMs: number,
    verify: Verify,
  ) {
    this.#self = self;
    this.#verify = verify;
    this.#store = new StatementStore(meshId);
    this.#store.offer(statements);
    this.#store.removeSuperseded(wallMs);
    this.#trust = this.#trustSetAt(wallMs);
  }

  get trust(): TrustSet {
    return this.#trust;
  }

  get statementCount(): number {
    return this.#store.all.length;
  }

  step(input: TrustInput, clock: TrustClock): TrustEffect[] {
    switch (input.kind) {
      case 'link_up':
        return this.#linkUp(input.peer, clock);
      case 'link_down':
        this.#peers.delete(input.peer);
        return [];
      case 'message':
        return this.#onMessage(input.peer, input.message, clock);
      case 'add':
        return this.#accept([input.entry], null, clock);
      case 'sync':
        return this.#peers.has(input.peer) ? [this.#digest(input.peer, { exchange: true })] : [];
      case 'tick':
        return this.#reevaluate(clock);
      default:
        return unreachable(input);
    }
  }

  keptGrants(node: NodeId): StatementHash[] {
    const rulings = this.#store.rulings;
    return rulings === null ? [] : keptGrants(rulings, node);
  }

  renewalsDue(linked: readonly NodeId[], wallMs: number): UnsignedGrant[] {
    return renewalsDue(this.#trust, this.#store.relevant, { self: this.#self, linked }, wallMs);
  }

  /**
   * Statements for a node that joins, above all those that prove the membership of `nodes`. Gossip
   * brings the rest.
   */
  statementsFor(nodes: readonly NodeId[]): Statement[] {
    const rulings = this.#store.rulings;
    if (rulings === null) return [];
    const chain = chainsOf(rulings, nodes);
    const { relevant } = this.#store;
    const needed = relevant.filter(({ hash }) => chain.has(hash));
    const others = relevant.filter(({ hash }) => !chain.has(hash));

    const offered = [...needed, ...others].map(({ statement }) => statement);
    const [firstPage] = pagesOf(offered, PAGE_STATEMENTS_MAX, STATEMENTS_BYTES_MAX);
    const chosen = new Set(firstPage);
    return relevant.map(({ statement }) => statement).filter((one) => chosen.has(one));
  }

  #linkUp(peer: NodeId, clock: TrustClock): TrustEffect[] {
    if (this.#peers.size >= PEERS_MAX && !this.#peers.has(peer)) return [];
    const digests = new TokenBucket(
      MS_PER_SECOND / DIGEST_INTERVAL_MS,
      DIGEST_BURST_MAX,
      clock.nowMs,
    );
    this.#peers.set(peer, digests);
    return [this.#digest(peer, { exchange: false })];
  }

  #onMessage(from: NodeId, message: TrustMessage, clock: TrustClock): TrustEffect[] {
    const digests = this.#peers.get(from);
    if (digests === undefined) return [];
    if (message.mesh !== this.#store.meshId)
      return [misbehaved(from, `sent statements of mesh ${message.mesh}`)];
    if (message.t === 'trust.statements') return this.#onStatements(from, message, clock);
    if (!digests.take(clock.nowMs)) return [misbehaved(from, 'sent too many digests')];
    return this.#onDigest(from, message);
  }

  #onDigest(from: NodeId, message: TrustDigest): TrustEffect[] {
    const theirs = new Set(message.have);
    const missing = this.#store.relevant.filter(
      ({ hash }) => !theirs.has(hash.slice(0, DIGEST_CHARS)),
    );
    const effects = this.#send(from, missing);

    if (message.exchange) {
      for (const { hash } of this.#store.all) theirs.delete(hash.slice(0, DIGEST_CHARS));
      const lacksSomeOfTheirs = theirs.size > 0;
      if (lacksSomeOfTheirs) effects.push(this.#digest(from, { exchange: false }));
    }
    return effects;
  }

  #onStatements(from: NodeId, message: TrustStatements, clock: TrustClock): TrustEffect[] {
    // A peer may still hold grants that are superseded here.
    const unknown = message.statements.filter(
      (statement) =>
        !this.#store.hasSignature(statement.sig) &&
        !this.#store.isSuperseded(statement, clock.wallMs),
    );
    const { genuine, forged } = this.#verify(unknown, (node) => this.#store.keyOf(node));
    const effects = this.#accept(genuine, from, clock);

    if (forged > 0)
      effects.push(misbehaved(from, `sent ${forged} statements with a wrong signature`));
    return effects;
  }

  /**
   * Stores the statements that count, and reports what that changes. `from`: the peer that sent
   * them, if any.
   */
  #accept(
    entries: readonly VerifiedStatement[],
    from: NodeId | null,
    clock: TrustClock,
  ): TrustEffect[] {
    const { stored, irrelevant, refused } = this.#store.offer(entries);
    const effects: TrustEffect[] = [];
    if (stored.length > 0) {
      this.#store.removeSuperseded(clock.wallMs);
      const statements = this.#store.all.map(({ statement }) => statement);
      effects.push(...this.#reevaluate(clock), { kind: 'persist', statements });
      for (const peer of this.#peers.keys())
        if (peer !== from) effects.push(...this.#send(peer, stored));
    }

    const sender = from ?? this.#self;
    if (irrelevant > 0)
      effects.push(
        misbehaved(sender, `sent ${irrelevant} statements that count for nothing in this mesh`),
      );
    if (refused > 0)
      effects.push(misbehaved(sender, `sent ${refused} statements more than are kept`));
    return effects;
  }

  #reevaluate({ wallMs }: TrustClock): TrustEffect[] {
    const before = this.#trust;
    const after = this.#trustSetAt(wallMs);
    this.#trust = after;
    if (sameTrust(before, after)) return [];
    const removed = [...before.members.keys()].filter((node) => !after.members.has(node));
    return [{ kind: 'changed', trust: after, removed }];
  }

  #trustSetAt(wallMs: number): TrustSet {
    const { rulings, meshId } = this.#store;
    return trustSetOf(rulings, meshId, wallMs);
  }

  /**
   * `exchange`: the peer is to answer with its own digest if this one lists statements that the
   * peer lacks.
   */
  #digest(peer: NodeId, { exchange }: { readonly exchange: boolean }): TrustEffect {
    const have = this.#store.relevant.map(({ hash }) => hash.slice(0, DIGEST_CHARS));
    return {
      kind: 'send',
      peer,
      message: { t: 'trust.digest', mesh: this.#store.meshId, have, exchange },
    };
  }

  #send(peer: NodeId, entries: readonly VerifiedStatement[]): TrustEffect[] {
    const mesh = this.#store.meshId;
    const all = entries.map(({ statement }) => statement);
    const pages = pagesOf(all, PAGE_STATEMENTS_MAX, STATEMENTS_BYTES_MAX);
    return pages.map((statements) => ({
      kind: 'send',
      peer,
      message: { t: 'trust.statements', mesh, statements },
    }));
  }
}

const misbehaved = (peer: NodeId, what: string): TrustEffect => ({
  kind: 'misbehaved',
  peer,
  what,
});

function sameTrust(a: TrustSet, b: TrustSet): boolean {
  if (a.members.size !== b.members.size || a.revoked.size !== b.revoked.size) return false;

  if (![...b.revoked].every((node) => a.revoked.has(node))) return false;
  return [...b.members.values()].every((member) => sameMember(member, a.members.get(member.node)));
}

const sameMember = (one: TrustedNode, other: TrustedNode | undefined): boolean =>
  other !== undefined &&
  one.name === other.name &&
  one.expiresWallMs === other.expiresWallMs &&
  one.roles.join() === other.roles.join();
