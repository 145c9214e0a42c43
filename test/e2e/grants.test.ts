import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { loadOrCreateIdentity } from '../../src/mesh/identity/identity.ts';
import { loadRoster, saveRoster } from '../../src/mesh/identity/roster-file.ts';
import { signGrant } from '../../src/mesh/identity/signatures.ts';
import type { Grant } from '../../src/protocol/mesh/trust.ts';
import { TestMesh, type StatusJson, type TestNode } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';

/**
 * Grants that end or say more than was asked for, as they are after some weeks: no test waits for
 * that.
 */
const DAY_MS = 86_400_000;
let mesh: TestMesh;
const node = (name: string): TestNode => mesh.node(name);
const trustOf = (name: string): string => join(node(name).home, 'trust.json');

beforeAll(async () => {
  mesh = await TestMesh.start(['admin', 'laptop', 'guest'], { pair: false });
  const joined = await node('laptop').must(['join'], {
    input: await node('admin').token(['--for', '90d']),
  });
  expect(joined).toMatch(/this node is a member until \d{4}-\d\d-\d\d; admins/);
  await node('guest').must(['join', '--submit-only'], { input: await node('admin').token() });
  await mesh.linked();
});
afterAll(() => mesh.stop());

const grantOf = (name: string): Grant => {
  const grants = loadRoster(trustOf(name))?.statements.flatMap(({ statement }) =>
    statement.kind === 'grant' && statement.expires !== undefined ? statement : [],
  );
  const [latest] = (grants ?? []).toSorted((a, b) => (b.expires ?? 0) - (a.expires ?? 0));
  if (latest === undefined) throw new Error(`${name} has no grant with an end`);
  return latest;
};

/**
 * All nodes start with a grant of the laptop that was made so many days ago, and know no later one.
 */
async function afterDays(days: number): Promise<void> {
  const { identity } = await loadOrCreateIdentity(join(node('admin').home, 'identity'), Date.now());
  const { sig: _, ...grant } = grantOf('admin');
  const at = Date.now() - days * DAY_MS;
  const older = signGrant(identity, { ...grant, at, expires: at + 90 * DAY_MS });
  for (const each of mesh.nodes) await each.down();
  for (const { name } of mesh.nodes) {
    const roster = loadRoster(trustOf(name));
    if (roster === null) throw new Error(`${name} is in no mesh`);
    const others = roster.statements.flatMap(({ statement }) =>
      statement.kind === 'grant' && statement.expires !== undefined ? [] : statement,
    );
    saveRoster(
      trustOf(name),
      roster.meshId,
      [...others, older.statement],
      roster.submitOnly === true,
    );
  }
  for (const each of mesh.nodes) await each.up();
}

const step = stepsInOrder();

const after60Days = step(async () => {
  await afterDays(60);
  await mesh.linked();
  const daysLeft = (): number => ((grantOf('laptop').expires ?? 0) - Date.now()) / DAY_MS;
  await node('laptop').sees('its new grant', () => daysLeft() > 89);
  return { daysLeft: daysLeft() };
});

it('grants are renewed while an admin is linked', async () => {
  expect((await after60Days()).daysLeft).toBeGreaterThan(89);
});

const after92Days = step(async () => {
  await afterDays(92);
  const isGone = ({ nodes }: StatusJson): boolean => nodes.every(({ name }) => name !== 'laptop');
  return {
    atAdmin: await node('admin').sees('no laptop any more', isGone),
    atLaptop: await node('laptop').status(),
    job: await node('laptop').run(['run', '--on', 'admin', '--', 'true']),
  };
});

it('grants end where no admin was met for so long', async () => {
  const { atAdmin, job } = await after92Days();
  expect(atAdmin.nodes.map(({ name }) => name)).not.toContain('laptop');
  expect(job.code).toBe(125);
});

it('a node whose grant has ended says how to join again', async () => {
  const { notices } = (await after92Days()).atLaptop;
  expect(notices.join()).toMatch(/no member of its mesh any more.*meshwork join/);
});

const joinedAgain = step(async () => {
  await node('laptop').must(['join'], { input: await node('admin').token() });
  await mesh.linked();
  return {
    id: (await node('laptop').status()).local_node,
    output: await node('laptop').must(['run', '--on', 'admin', '--', 'echo back']),
  };
});

it('a new token brings a node whose grant has ended back with its key', async () => {
  const { atLaptop } = await after92Days();
  expect(await joinedAgain()).toEqual({ id: atLaptop.local_node, output: 'back\n' });
});

/**
 * The first release kept `--submit-only` in the grant alone. So the node has to recover the decision
 * from that grant when it starts, before a wider one arrives.
 */
async function restartWithRosterOfFirstRelease(name: string): Promise<void> {
  const decision = '"submit_only": true,';
  await node(name).down();
  const roster = readFileSync(trustOf(name), 'utf8');
  expect(roster).toContain(decision);
  writeFileSync(trustOf(name), roster.replace(decision, ''));
  await node(name).up();
}

it('a node that joined to submit only takes no jobs, whatever it is granted since', async () => {
  // All three nodes must be members, and the laptop is none between the steps above.
  await joinedAgain();
  const { local_node: guest } = await node('guest').status();
  await restartWithRosterOfFirstRelease('guest');
  await node('admin').down();
  const { identity } = await loadOrCreateIdentity(join(node('admin').home, 'identity'), Date.now());
  const roster = loadRoster(trustOf('admin'));
  const statements = (roster?.statements ?? []).map(({ statement }) => statement);
  const own = statements.find(
    (statement): statement is Grant => statement.kind === 'grant' && statement.node === guest,
  );
  if (own === undefined || roster === null) throw new Error('the guest has no grant');
  const { sig: _, ...grant } = own;
  const more = signGrant(identity, { ...grant, roles: ['submit', 'run'], at: Date.now() });
  saveRoster(trustOf('admin'), roster.meshId, [...statements, more.statement], false);
  await node('admin').up();
  await mesh.linked();
  await node('guest').sees(
    'its new role',
    ({ nodes }) => String(nodes.find(({ id }) => id === guest)?.['roles']) === 'submit,run',
  );
  for (const restarts of [false, true]) {
    if (restarts) await node('guest').must(['restart']);
    await mesh.linked();
    const ran = await node('admin').run(['run', '--on', 'guest', '--', 'true']);
    expect(ran.code, ran.stderr.toString()).toBe(125);
    expect(ran.stderr.toString()).toMatch(/takes no jobs from others.*--submit-only/);
  }
});
