import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { loadOrCreateIdentity } from '../../../src/mesh/identity/identity.ts';
import { createGenesis, signGrant, type Identity } from '../../../src/mesh/identity/signatures.ts';
import { joinMesh } from '../../../src/mesh/pairing.ts';
import type { InviteToken } from '../../../src/protocol/mesh/pairing.ts';
import type { Role } from '../../../src/protocol/mesh/trust.ts';

let home = '';
let inviter: Identity;
let joiner: Identity;

beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), 'meshwork-pairing-'));
  inviter = (await loadOrCreateIdentity(join(home, 'a'), Date.now())).identity;
  joiner = (await loadOrCreateIdentity(join(home, 'b'), Date.now())).identity;
});
afterAll(() => rmSync(home, { recursive: true, force: true }));

/** Joins through an inviter that grants these roles, whatever it was asked for. */
function joined({ submitOnly, granted: roles }: { submitOnly: boolean; granted: Role[] }) {
  const { meshId, genesis } = createGenesis(inviter, 'desk', 1);
  const spki = Buffer.from(joiner.spki).toString('base64');
  const by = { mesh: meshId, by: inviter.nodeId, at: 2 };
  const grant = signGrant(inviter, { kind: 'grant', node: joiner.nodeId, spki, roles, ...by });
  const value = { t: 'pair.granted', statements: [genesis.statement, grant.statement], peers: [] };
  const address = { host: '127.0.0.1', port: 1 };
  const token = {
    mesh: meshId,
    inviter: inviter.nodeId,
    addresses: [address],
  } as unknown as InviteToken;
  const mesh = { pair: () => Promise.resolve({ ok: true as const, value }) };
  return joinMesh(mesh, joiner, token, { name: 'laptop', submitOnly, addresses: [] });
}

it('a joining node takes the roles that it has asked for', async () => {
  for (const roles of [['submit', 'run'], ['submit']] satisfies Role[][]) {
    const { statements } = await joined({ submitOnly: roles.length === 1, granted: roles });
    expect(statements.at(-1)?.statement).toMatchObject({ roles });
  }
});

it('a joining node refuses a grant of more than was asked for', async () => {
  const refusal = {
    code: 'refused',
    message: expect.stringMatching(/more than .* asked for \(run\): nothing was changed/),
  };
  await expect(joined({ submitOnly: true, granted: ['submit', 'run'] })).rejects.toMatchObject(
    refusal,
  );
});
