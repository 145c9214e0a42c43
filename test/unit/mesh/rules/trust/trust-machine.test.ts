import * as fc from 'fast-check';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import type { MeshId, NodeId } from '../../../../../src/util/ids.ts';
import { pick, seededRandom } from '../../../../../src/util/random.ts';
import type { VerifiedStatement } from '../../../../../src/mesh/rules/trust/authority.ts';
import { GRANTS_PER_ISSUER_MAX } from '../../../../../src/mesh/rules/trust/statement-store.ts';
import {
  DIGEST_BURST_MAX,
  DIGEST_INTERVAL_MS,
  type KeyOf,
  PAGE_BYTES_MAX,
  type TrustEffect,
  type TrustInput,
  TrustMachine,
  type Verified,
} from '../../../../../src/mesh/rules/trust/trust-machine.ts';
import { EXPIRY_TOLERANCE_MS } from '../../../../../src/mesh/rules/trust/trust-set.ts';
import {
  KEPT_MAX,
  trustMessageSchema,
  type Statement,
  type TrustMessage,
} from '../../../../../src/protocol/mesh/trust.ts';
import { makeGenesis, makeGrant, makeRevoke, nodeAt, verified } from './statements.ts';
import { thorough } from '../../../../fixtures/soak.ts';

/** The founder, who has signed the genesis. */
const G = nodeAt(50);
const A = nodeAt(1);
const B = nodeAt(2);
const C = nodeAt(3);
const Z = nodeAt(99);
const ADMIN = { roles: ['submit', 'run', 'admin'] as const };
const { mesh, genesis } = makeGenesis(G);
const toA = makeGrant(mesh, G, A, { ...ADMIN, at: 1 });
const toB = makeGrant(mesh, G, B, { at: 2 });
const CLOCK = { nowMs: 0, wallMs: 0 };

/** A statement with this signature fails its check. */
const FORGED = 'forged';
function verify(statements: readonly Statement[]): Verified {
  const genuine = statements.filter(({ sig }) => sig !== FORGED).map((one) => verified(one));
  return { genuine, forged: statements.length - genuine.length };
}
const machineOf = (self: NodeId, ...entries: VerifiedStatement[]): TrustMachine =>
  new TrustMachine(self, mesh, [genesis, ...entries], 0, verify);
const ofKind = <K extends TrustEffect['kind']>(effects: readonly TrustEffect[], kind: K) =>
  effects.filter((effect): effect is Extract<TrustEffect, { kind: K }> => effect.kind === kind);
const page = (...entries: VerifiedStatement[]): TrustMessage => ({
  t: 'trust.statements',
  mesh,
  statements: entries.map(({ statement }) => statement),
});
const digest = (...entries: VerifiedStatement[]): TrustMessage => ({
  t: 'trust.digest',
  mesh,
  have: entries.map(({ hash }) => hash.slice(0, 16)),
  exchange: false,
});

describe('a link', () => {
  it('a link starts with a digest', () => {
    const machine = machineOf(G, toA, toB);
    const [first] = ofKind(machine.step({ kind: 'link_up', peer: A }, CLOCK), 'send');
    expect(first).toMatchObject({ peer: A, message: { t: 'trust.digest', mesh, exchange: false } });
  });

  it('a digest is answered with the statements that it lacks', () => {
    const machine = machineOf(G, toA, toB);
    machine.step({ kind: 'link_up', peer: A }, CLOCK);
    const sent = ofKind(
      machine.step({ kind: 'message', peer: A, message: digest(genesis, toA) }, CLOCK),
      'send',
    );
    expect(sent).toEqual([{ kind: 'send', peer: A, message: page(toB) }]);
    expect(
      machine.step({ kind: 'message', peer: A, message: digest(genesis, toA, toB) }, CLOCK),
    ).toEqual([]);
  });

  it('a digest that lists unknown statements is answered with a digest only if it asks for an exchange', () => {
    const machine = machineOf(A, toA);
    machine.step({ kind: 'link_up', peer: G }, CLOCK);
    const asked = { ...digest(genesis, toA, toB), exchange: true } as TrustMessage;
    const sent = ofKind(machine.step({ kind: 'message', peer: G, message: asked }, CLOCK), 'send');
    expect(sent.map(({ message }) => message)).toMatchObject([
      { t: 'trust.digest', exchange: false },
    ]);
    const notAsked = digest(genesis, toA, toB);
    expect(machine.step({ kind: 'message', peer: G, message: notAsked }, CLOCK)).toEqual([]);
  });

  it('a link that is gone or never was brings nothing', () => {
    const machine = machineOf(G);
    expect(machine.step({ kind: 'message', peer: A, message: page(toA) }, CLOCK)).toEqual([]);
    expect(machine.step({ kind: 'sync', peer: A }, CLOCK)).toEqual([]);
    machine.step({ kind: 'link_up', peer: A }, CLOCK);
    expect(machine.step({ kind: 'sync', peer: A }, CLOCK)).toMatchObject([
      { message: { exchange: true } },
    ]);
    machine.step({ kind: 'link_down', peer: A }, CLOCK);
    expect(machine.step({ kind: 'message', peer: A, message: page(toA) }, CLOCK)).toEqual([]);
  });
});

describe('a statement', () => {
  it('a statement of this node counts at once and is sent when it is on the disk', () => {
    const machine = machineOf(G, toA);
    machine.step({ kind: 'link_up', peer: A }, CLOCK);
    const effects = machine.step({ kind: 'add', entry: toB }, CLOCK);
    expect(effects.map(({ kind }) => kind)).toEqual(['changed', 'persist', 'send']);
    expect(machine.trust.members.has(B)).toBe(true);
    expect(ofKind(effects, 'persist')[0]?.statements).toHaveLength(3);
    expect(ofKind(effects, 'send')).toEqual([{ kind: 'send', peer: A, message: page(toB) }]);
  });

  it('a statement of a peer is checked, then passed on to all but that peer', () => {
    const check = vi.fn<(statements: readonly Statement[], keyOf: KeyOf) => Verified>(verify);
    const machine = new TrustMachine(B, mesh, [genesis, toA, toB], 0, check);
    for (const peer of [G, A]) machine.step({ kind: 'link_up', peer }, CLOCK);
    const toC = makeGrant(mesh, A, C);
    const effects = machine.step({ kind: 'message', peer: A, message: page(toC) }, CLOCK);
    const [statements, keyOf] = check.mock.lastCall ?? [];
    expect(statements).toEqual([toC.statement]);
    expect(keyOf?.(A)).toBe(toA.statement.spki);
    expect(effects.map(({ kind }) => kind)).toEqual(['changed', 'persist', 'send']);
    expect(ofKind(effects, 'send')).toEqual([{ kind: 'send', peer: G, message: page(toC) }]);
    expect(machine.step({ kind: 'message', peer: G, message: page(toC) }, CLOCK)).toEqual([]);
  });

  it('a statement may come in one page with the grant of its signer', () => {
    const machine = machineOf(B, toB);
    machine.step({ kind: 'link_up', peer: G }, CLOCK);
    const toC = makeGrant(mesh, A, C);
    machine.step({ kind: 'message', peer: G, message: page(toA, toC) }, CLOCK);
    expect(machine.trust.members.has(C)).toBe(true);
  });

  it('a statement by a stranger is not stored', () => {
    const machine = machineOf(G, toA, toB);
    machine.step({ kind: 'link_up', peer: B }, CLOCK);
    const before = machine.statementCount;
    machine.step({ kind: 'message', peer: B, message: page(makeGrant(mesh, Z, C)) }, CLOCK);
    expect(machine.statementCount).toBe(before);
  });

  it('a statement by a member without admin is reported instead of stored', () => {
    const machine = machineOf(G, toA, toB);
    machine.step({ kind: 'link_up', peer: B }, CLOCK);
    const before = machine.statementCount;
    const byMember = machine.step(
      { kind: 'message', peer: B, message: page(makeGrant(mesh, B, C), makeRevoke(mesh, B, A)) },
      CLOCK,
    );
    expect(ofKind(byMember, 'misbehaved')).toHaveLength(1);
    expect(ofKind(byMember, 'persist')).toEqual([]);
    expect(machine.statementCount).toBe(before);
  });

  it('a statement that was forged is reported instead of stored', () => {
    const machine = machineOf(G, toA);
    machine.step({ kind: 'link_up', peer: A }, CLOCK);
    const message = page({ ...toB, statement: { ...toB.statement, sig: FORGED } });
    const effects = machine.step({ kind: 'message', peer: A, message }, CLOCK);
    expect(machine.trust.members.has(B)).toBe(false);
    expect(effects).toMatchObject([
      { kind: 'misbehaved', peer: A, what: expect.stringContaining('wrong signature') },
    ]);
  });

  it('a statement of another mesh is reported', () => {
    const machine = machineOf(G, toA);
    machine.step({ kind: 'link_up', peer: A }, CLOCK);
    const message = { ...page(toB), mesh: 'a'.repeat(52) as MeshId } as TrustMessage;
    expect(machine.step({ kind: 'message', peer: A, message }, CLOCK)).toMatchObject([
      { kind: 'misbehaved' },
    ]);
  });
});

describe('a revocation', () => {
  it('a revocation says who lost membership, those whose grants are void included', () => {
    const toC = makeGrant(mesh, A, C);
    const machine = machineOf(G, toA, toB, toC);
    const [changed] = ofKind(
      machine.step({ kind: 'add', entry: makeRevoke(mesh, G, A) }, CLOCK),
      'changed',
    );
    expect(changed?.removed.toSorted()).toEqual([A, C].toSorted());
    expect(changed?.trust).toBe(machine.trust);
  });

  it('a revocation that keeps the grants listed by keptGrants removes one node alone', () => {
    const toC = makeGrant(mesh, A, C);
    const machine = machineOf(G, toA, toB, toC);
    const entry = makeRevoke(mesh, G, A, machine.keptGrants(A));
    const [changed] = ofKind(machine.step({ kind: 'add', entry }, CLOCK), 'changed');
    expect(changed?.removed).toEqual([A]);
  });
});

describe('time', () => {
  it('time ends a grant on a tick', () => {
    const ends = 1_000_000_000;
    const machine = machineOf(G, makeGrant(mesh, G, A, { expires: ends }));
    const dueMs = ends + EXPIRY_TOLERANCE_MS;
    expect(machine.step({ kind: 'tick' }, { nowMs: 0, wallMs: dueMs - 1 })).toEqual([]);
    const [changed] = ofKind(
      machine.step({ kind: 'tick' }, { nowMs: 0, wallMs: dueMs }),
      'changed',
    );
    expect(changed?.removed).toEqual([A]);
  });
});

describe('bounds', () => {
  it('digests are answered at a bounded rate', () => {
    const machine = machineOf(G, toA, toB);
    machine.step({ kind: 'link_up', peer: A }, CLOCK);
    const answers = (nowMs: number): number =>
      ofKind(
        machine.step({ kind: 'message', peer: A, message: digest() }, { nowMs, wallMs: 0 }),
        'send',
      ).length;
    let answered = 0;
    for (let n = 0; n < DIGEST_BURST_MAX * 3; n++) answered += answers(0);
    expect(answered).toBe(DIGEST_BURST_MAX);
    expect(answers(DIGEST_INTERVAL_MS)).toBe(1);
    expect(answers(DIGEST_INTERVAL_MS)).toBe(0);
  });

  function floodedByAdmin() {
    const machine = machineOf(G, toA);
    machine.step({ kind: 'link_up', peer: A }, CLOCK);
    const flood = Array.from({ length: GRANTS_PER_ISSUER_MAX + 50 }, (_, n) =>
      makeGrant(mesh, A, B, { at: n }),
    );
    const effects = machine.step({ kind: 'message', peer: A, message: page(...flood) }, CLOCK);
    return { machine, effects };
  }

  it('an admin cannot fill the store', () => {
    const { machine, effects } = floodedByAdmin();
    expect(ofKind(effects, 'misbehaved')).toMatchObject([
      { what: 'sent 50 statements more than are kept' },
    ]);
    // The other two are the genesis and the grant of the admin.
    expect(machine.statementCount).toBe(GRANTS_PER_ISSUER_MAX + 2);
  });

  it('a revocation still gets in after a flood of grants', () => {
    const { machine } = floodedByAdmin();
    machine.step({ kind: 'add', entry: makeRevoke(mesh, G, A) }, CLOCK);
    expect([...machine.trust.members.keys()]).toEqual([G]);
  });
});

describe('more statements than fit into a page', () => {
  let machine: TrustMachine;

  beforeAll(() => {
    const crowd = Array.from({ length: 700 }, (_, n) =>
      makeGrant(mesh, G, B, { at: n, name: 'n'.repeat(63) }),
    );
    const toC = makeGrant(mesh, A, C);
    const kept = Array.from({ length: KEPT_MAX }, (_, n) => makeGrant(mesh, G, Z, { at: n }).hash);
    machine = machineOf(G, ...crowd, makeRevoke(mesh, G, B, kept), toA, toC);
  });

  it('many statements are all sent, in pages that the wire takes', () => {
    machine.step({ kind: 'link_up', peer: A }, CLOCK);
    const sent = ofKind(
      machine.step({ kind: 'message', peer: A, message: digest() }, CLOCK),
      'send',
    );
    for (const { message } of sent) {
      expect(JSON.stringify(message).length).toBeLessThanOrEqual(PAGE_BYTES_MAX);
      expect(trustMessageSchema.safeParse(message).success).toBe(true);
    }
    const count = sent.flatMap(({ message }) =>
      message.t === 'trust.statements' ? message.statements : [],
    ).length;
    expect(count).toBe(machine.statementCount);
  });

  it('of many statements, one page holds what a newcomer needs', () => {
    const first = machine.statementsFor([G, C]);
    expect(JSON.stringify(first).length).toBeLessThanOrEqual(PAGE_BYTES_MAX);
    const joined = new TrustMachine(
      C,
      mesh,
      first.map((statement: Statement) => verified(statement)),
      0,
      verify,
    );
    expect([...joined.trust.members.keys()]).toEqual(expect.arrayContaining([G, A, C]));
  });
});

describe.runIf(thorough)('a network of machines', () => {
  const NODES = [G, A, B, C, nodeAt(4), nodeAt(5)];

  /**
   * Random statements at random nodes over links that lose, repeat and reorder; then a few clean
   * rounds of sync.
   */
  function converge(seed: number): TrustMachine[] {
    const random = seededRandom(seed);
    const machines = new Map(NODES.map((node) => [node, machineOf(node)]));
    const flying: { readonly to: NodeId; readonly from: NodeId; readonly message: TrustMessage }[] =
      [];
    let nowMs = 0;
    const step = (node: NodeId, input: TrustInput): void => {
      const machine = machines.get(node);
      if (machine === undefined) return;
      for (const effect of machine.step(input, { nowMs, wallMs: 0 })) {
        if (effect.kind === 'send')
          flying.push({ to: effect.peer, from: node, message: effect.message });
      }
    };
    const deliver = (lossy: boolean): void => {
      const at = Math.floor(random.next() * flying.length);
      const [packet] =
        lossy && random.next() < 0.2 ? flying.slice(at, at + 1) : flying.splice(at, 1);
      if (packet === undefined || (lossy && random.next() < 0.3)) return;
      step(packet.to, { kind: 'message', peer: packet.from, message: packet.message });
    };
    const linkAll = (): void => {
      for (const node of NODES) {
        for (const peer of NODES) if (peer !== node) step(node, { kind: 'link_up', peer });
      }
    };
    linkAll();
    for (let n = 0; n < 12; n++) {
      nowMs += 100;
      const by = pick(random, NODES) ?? G;
      const about = pick(random, NODES) ?? A;
      const entry =
        random.next() < 0.7
          ? makeGrant(mesh, by, about, { ...(random.next() < 0.6 ? ADMIN : {}), at: n })
          : makeRevoke(mesh, by, about, machines.get(by)?.keptGrants(about));
      step(by, { kind: 'add', entry });
      for (let packets = Math.floor(random.next() * 8); packets > 0; packets--) deliver(true);
    }
    flying.length = 0;
    for (let round = 0; round < 4; round++) {
      nowMs += 60_000;
      for (const node of NODES) {
        for (const peer of NODES) {
          nowMs += DIGEST_INTERVAL_MS;
          if (peer !== node) step(node, { kind: 'sync', peer });
          while (flying.length > 0) deliver(false);
        }
      }
    }
    return [...machines.values()];
  }

  it('a network of machines agrees on members and revocations after loss, repetition and reordering', async () => {
    await fc.assert(
      fc.property(fc.integer(), (seed) => {
        const [first, ...others] = converge(seed).map(({ trust }) => ({
          members: [...trust.members.values()].toSorted((a, b) => (a.node < b.node ? -1 : 1)),
          revoked: [...trust.revoked].toSorted(),
        }));
        for (const other of others) expect(other).toEqual(first);
      }),
      // A node's own revocation came late to some, when nothing named that node any more.
      { numRuns: 100, examples: [[-1791287122]] },
    );
  });
});
