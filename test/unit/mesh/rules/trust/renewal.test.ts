import { beforeAll, describe, expect, it } from 'vitest';
import type { NodeId } from '../../../../../src/util/ids.ts';
import type { VerifiedStatement } from '../../../../../src/mesh/rules/trust/authority.ts';
import { TrustMachine } from '../../../../../src/mesh/rules/trust/trust-machine.ts';
import type { Grant, UnsignedGrant } from '../../../../../src/protocol/mesh/trust.ts';
import { thorough } from '../../../../fixtures/soak.ts';
import { makeGenesis, makeGrant, makeRevoke, nodeAt } from './statements.ts';

const DAY_MS = 86_400_000;
const TERM_MS = 90 * DAY_MS;
const FOUNDER = nodeAt(50);
const A = nodeAt(1);
const B = nodeAt(2);
const { mesh, genesis } = makeGenesis(FOUNDER);
const ADMIN = { roles: ['submit', 'run', 'admin'] as const };
const forTerm = (node: NodeId): VerifiedStatement<Grant> =>
  makeGrant(mesh, FOUNDER, node, { at: 0, expires: TERM_MS, name: 'laptop' });
const machineOf = (self: NodeId, ...entries: VerifiedStatement[]): TrustMachine =>
  new TrustMachine(self, mesh, [genesis, ...entries], 0, () => ({ genuine: [], forged: 0 }));
const signed = ({ by, node, roles, at, expires, name }: UnsignedGrant): VerifiedStatement<Grant> =>
  makeGrant(mesh, by, node, {
    roles,
    at,
    ...(expires === undefined ? {} : { expires }),
    ...(name === undefined ? {} : { name }),
  });

describe('an admin', () => {
  it('an admin renews the grant of a linked member once half of its time is over, for as long again', () => {
    const machine = machineOf(FOUNDER, forTerm(A));
    expect(machine.renewalsDue([A], TERM_MS / 2 - 1)).toEqual([]);
    const atMs = TERM_MS / 2 + 5;
    const [grant, ...more] = machine.renewalsDue([A, B], atMs);
    expect(more).toEqual([]);
    expect(grant).toMatchObject({
      node: A,
      by: FOUNDER,
      name: 'laptop',
      roles: ['submit', 'run'],
      expires: atMs + TERM_MS,
    });
    if (grant === undefined) throw new Error('nothing is due');
    machine.step({ kind: 'add', entry: signed(grant) }, { nowMs: 0, wallMs: atMs });
    expect(machine.trust.members.get(A)?.expiresWallMs).toBe(atMs + TERM_MS);
    expect(machine.renewalsDue([A], atMs)).toEqual([]);
  });

  it('an admin renews no grant that has no end', () => {
    const machine = machineOf(FOUNDER, makeGrant(mesh, FOUNDER, A));
    expect(machine.renewalsDue([A], TERM_MS)).toEqual([]);
  });

  it('an admin renews no grant of a revoked member', () => {
    const machine = machineOf(FOUNDER, forTerm(A), makeRevoke(mesh, FOUNDER, A));
    expect(machine.renewalsDue([A], TERM_MS)).toEqual([]);
  });

  it('an admin renews no grant of a member that is away', () => {
    const away = A;
    const linked = B;
    const machine = machineOf(FOUNDER, forTerm(away), forTerm(linked));
    expect(machine.renewalsDue([linked], TERM_MS)).toMatchObject([{ node: linked }]);
  });

  it('only an admin renews grants', () => {
    expect(machineOf(B, forTerm(A), makeGrant(mesh, FOUNDER, B)).renewalsDue([A], TERM_MS)).toEqual(
      [],
    );
    expect(
      machineOf(B, forTerm(A), makeGrant(mesh, FOUNDER, B, ADMIN)).renewalsDue([A], TERM_MS),
    ).toHaveLength(1);
  });
});

it('a node that missed a revocation trusts the revoked one only until a day after the end of its grant', () => {
  const uninformed = machineOf(B, forTerm(A), makeGrant(mesh, FOUNDER, B));
  const tickOnDay = (days: number) =>
    uninformed.step({ kind: 'tick' }, { nowMs: 0, wallMs: days * DAY_MS });
  expect(tickOnDay(90)).toEqual([]);
  expect(tickOnDay(91)).toMatchObject([{ kind: 'changed', removed: [A] }]);
});

describe.runIf(thorough)('after twenty years of renewals', () => {
  const first = forTerm(A);
  const machine = machineOf(FOUNDER, first);
  let mostStatements = 0;
  let daysWithoutGrant = 0;

  beforeAll(() => {
    for (let day = 0; day < 20 * 365; day += 1) {
      const wallMs = day * DAY_MS;
      machine.step({ kind: 'tick' }, { nowMs: 0, wallMs });
      for (const grant of machine.renewalsDue([A], wallMs)) {
        machine.step({ kind: 'add', entry: signed(grant) }, { nowMs: 0, wallMs });
      }
      if (!machine.trust.members.has(A)) daysWithoutGrant += 1;
      mostStatements = Math.max(mostStatements, machine.statementCount);
    }
  });

  it('a member whose grant is renewed for twenty years is a member on every day', () => {
    expect(daysWithoutGrant).toBe(0);
  });

  it('twenty years of renewals leave a few statements', () => {
    expect(mostStatements).toBeLessThan(6);
  });

  it('a late copy of a grant of twenty years ago is not even verified', () => {
    const clock = { nowMs: 0, wallMs: 20 * 365 * DAY_MS };
    machine.step({ kind: 'link_up', peer: B }, clock);
    const message = { t: 'trust.statements' as const, mesh, statements: [first.statement] };
    expect(machine.step({ kind: 'message', peer: B, message }, clock)).toEqual([]);
  });
});
