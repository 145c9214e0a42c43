import { expect, it } from 'vitest';
import { StatementStore } from '../../../../../src/mesh/rules/trust/statement-store.ts';
import { KEPT_MAX } from '../../../../../src/protocol/mesh/trust.ts';
import { makeGenesis, makeGrant, makeRevoke, nodeAt } from './statements.ts';

it('a full store of statements still replaces a revocation by one of the same node with a smaller hash', () => {
  const admin = nodeAt(0);
  const { mesh, genesis } = makeGenesis(admin);
  // 16 revocations that keep KEPT_MAX grants each are all that the store has room for.
  const nodes = Array.from({ length: 16 }, (_, n) => nodeAt(n + 1));
  const grants = nodes.map((node) => makeGrant(mesh, admin, node));
  const kept = Array.from(
    { length: KEPT_MAX + 1 },
    (_, n) => makeGrant(mesh, admin, admin, { at: n }).hash,
  );
  const byHash = [kept.slice(0, -1), kept.slice(1)]
    .map((some) => makeRevoke(mesh, admin, nodes[0] ?? admin, some))
    .toSorted((a, b) => (a.hash < b.hash ? -1 : 1));
  const [lasting, first] = byHash;
  if (lasting === undefined || first === undefined) throw new Error('two revocations were made');

  const store = new StatementStore(mesh);
  const others = nodes.slice(1).map((node) => makeRevoke(mesh, admin, node, kept.slice(1)));
  expect(store.offer([genesis, ...grants, first, ...others])).toMatchObject({
    irrelevant: 0,
    refused: 0,
  });
  expect(store.offer([lasting])).toMatchObject({ stored: [lasting], refused: 0 });
  expect(store.all).not.toContain(first);
});
