import { mkdirSync, rmdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import { loadOrCreateIdentity } from '../../../src/mesh/identity/identity.ts';
import { JoinAndLeave, type MeshSeed } from '../../../src/mesh/join-and-leave.ts';
import type { Mesh } from '../../../src/mesh/mesh.ts';
import { evaluateTrust } from '../../../src/mesh/rules/trust/trust-set.ts';
import { temporaryOf } from '../../../src/platform/files/replace-file.ts';
import { type Home, homeAt } from '../../../src/settings/home-paths.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';
import { fakeNode } from '../../fixtures/this-node.ts';

const folder = temporaryFolders();

const meshWithoutNetwork = ({ meshId, statements }: MeshSeed): Mesh =>
  ({
    id: meshId,
    trust: evaluateTrust(statements, meshId, Date.now()),
    members: [],
    doubles: { ownRole: null, search: { isInFirstRound: false } },
    stop: () => Promise.resolve(),
  }) as unknown as Mesh;

async function startNode(home: Home): Promise<JoinAndLeave> {
  const node = new JoinAndLeave({
    ...fakeNode({ home, name: 'desk' }),
    identity: await loadOrCreateIdentity(home.identity, Date.now()),
    startMesh: (seed) => Promise.resolve(meshWithoutNetwork(seed)),
    settleDataLeftBehind: () => Promise.resolve([]),
  });
  await node.start();
  return node;
}

it('a node starts alone after a `leave` that ended between its new key and its new roster', async () => {
  const home = homeAt(folder());
  const leaving = await startNode(home);
  const formerId = leaving.id;
  mkdirSync(temporaryOf(home.trust));
  await expect(leaving.leave({ force: false, purge: false })).rejects.toThrow('cannot write');
  rmdirSync(temporaryOf(home.trust));

  const { id, mesh } = await startNode(home);
  expect(id).not.toBe(formerId);
  expect([...mesh.trust.members.keys()]).toEqual([id]);
});
