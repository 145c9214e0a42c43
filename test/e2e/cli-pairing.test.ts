import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { userInfo } from 'node:os';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { decodeToken, encodeToken, type InviteToken } from '../../src/protocol/mesh/pairing.ts';
import {
  processesAt,
  processesNamed,
  run,
  sleepWords,
  TestMesh,
  type Ran,
  type StatusJson,
  type TestNode,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { knownTools, tokenOf } from '../fixtures/side-steps.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/** invite, join and leave, as people meet them: among strangers, in a mesh that grows, and back. */
let mesh: TestMesh;
let folder: string;
const node = (name: string): TestNode => mesh.node(name);
/** For the daemons that commands of the tests start. */
const env = knownTools();

/** Gives the tests of a `describe` daemons of their own, which do not know each other. */
function useStrangers(names: readonly string[]): void {
  beforeAll(async () => {
    mesh = await TestMesh.start(names, { pair: false });
    folder = mesh.folder('ground');
  });
  afterAll(() => mesh.stop());
}

const runOn = (from: string, on: string, line: string): Promise<Ran> =>
  node(from).run(['run', '--on', on, '--', line], { cwd: folder });

const text = (ran: Ran): string => `${ran.stdout.toString()}${ran.stderr.toString()}`;

function read(token: string): InviteToken {
  const decoded = decodeToken(token);
  if (!decoded.ok) throw new Error(decoded.error.message);
  return decoded.value;
}

/** The same invitation with another secret: what a guesser would send. */
function withSecret(token: string, fill: number): string {
  const parts = read(token);
  return encodeToken({ ...parts, secret: new Uint8Array(parts.secret.length).fill(fill) });
}

const isLinkedTo =
  (peer: string) =>
  ({ nodes }: StatusJson): boolean =>
    nodes.some(({ name, reachable, state }) => name === peer && reachable && state === 'alive');

interface Roster {
  readonly submit_only: boolean;
  readonly statements: readonly { readonly at: number; readonly expires?: number }[];
}
const trustOf = (name: string): string => readFileSync(join(node(name).home, 'trust.json'), 'utf8');

async function tryToJoin(name: string, token: string) {
  const trustBefore = trustOf(name);
  const ran = await node(name).run(['join', token]);
  return { ran, trustBefore, trustAfter: trustOf(name) };
}

function expectRefused(
  { ran, trustBefore, trustAfter }: Awaited<ReturnType<typeof tryToJoin>>,
  code: string,
  message: RegExp,
): void {
  expect(text(ran)).toContain(`[${code}]`);
  expect(text(ran)).toMatch(message);
  expect(ran.code).toBe(125);
  expect(trustAfter).toBe(trustBefore);
}

describe('strangers', () => {
  useStrangers(['admin', 'second', 'third']);

  it('strangers see nobody', async () => {
    const status = await node('second').status();
    expect(status.nodes).toHaveLength(1);
  });

  it('strangers run nothing elsewhere', async () => {
    expect((await node('second').run(['run', '--on', 'admin', '--', 'true'])).code).toBe(125);
  });

  it('an invitation is alone on stdout', async () => {
    const plain = await node('admin').run(['invite']);
    expect(plain.stdout.toString()).toMatch(/^mw1[A-Za-z0-9_-]+\n$/);
    expect(plain.stderr.toString()).toMatch(/meshwork join/);
  });

  it('`invite --json` gives the lifetime of the invitation, and a token with the address of the inviter', async () => {
    const json = (await node('admin').json(['invite', '--ttl', '90s'])) as { token: string };
    expect(json).toMatchObject({ expires_in_s: 90 });
    expect(read(json.token).addresses).toEqual([
      { host: '127.0.0.1', port: expect.any(Number) as number },
    ]);
  });

  it('an invitation that has expired is refused', async () => {
    const token = await node('admin').token(['--ttl', '1s']);
    const madeMs = performance.now();
    await until('the second has passed', () => performance.now() - madeMs > 1100);
    expectRefused(
      await tryToJoin('second', token),
      'token_expired',
      /expired.*meshwork invite|invite/s,
    );
  });

  it('an invitation with a wrong secret is refused, and after five guesses also with the right one', async () => {
    const token = await tokenOf(node('admin'));
    const before = trustOf('second');
    for (const fill of [1, 2, 3, 4, 5]) {
      const guess = { token: withSecret(token, fill), peers: [], submit_only: false };
      await expect(node('second').ask((api) => api.call('join', guess))).rejects.toMatchObject({
        code: 'bad_token',
        message: expect.stringMatching(/token/),
      });
    }
    expect(trustOf('second')).toBe(before);
    // A guesser never learns that the invitation exists; who has the right secret is told what
    // became of it.
    expectRefused(
      await tryToJoin('second', withSecret(token, 6)),
      'bad_token',
      /does not know this token/,
    );
    expectRefused(
      await tryToJoin('second', token),
      'token_guesses_exhausted',
      /guessed at wrongly/,
    );
    expect((await node('admin').status()).nodes).toHaveLength(1);
  });

  it('an invitation is refused if the node at its address has another key than it names', async () => {
    const parts = read(await tokenOf(node('admin')));
    const { local_node: other } = await node('third').status();
    const forged = encodeToken({ ...parts, inviter: other as InviteToken['inviter'] });
    expectRefused(await tryToJoin('second', forged), 'node_unreachable', /key|identity|another/);
  });

  const inviterGoesDown = sharedRun(async () => {
    const token = await tokenOf(node('third'));
    await node('third').down();
    const whileDown = await tryToJoin('second', token);
    await node('third').up();
    return { whileDown, afterRestart: await tryToJoin('second', token) };
  });

  it('an invitation of an inviter that is down says so', async () => {
    const { whileDown } = await inviterGoesDown();
    expectRefused(whileDown, 'node_unreachable', /127\.0\.0\.1:\d+.*--peer/s);
  });

  it('an invitation does not outlast a restart of its inviter, which keeps secrets in memory only', async () => {
    const { afterRestart } = await inviterGoesDown();
    expectRefused(afterRestart, 'bad_token', /may have been restarted since.*meshwork invite/s);
  });
});

describe('a mesh that grows', () => {
  useStrangers(['admin', 'second', 'third', 'fourth']);

  async function joinPlainly() {
    // As `meshwork invite | ssh second meshwork join`: the token is in no list of processes.
    const token = await tokenOf(node('admin'));
    const joined = await node('second').run(['join'], { input: `${token}\n` });
    const status = await node('second').sees('the admin', isLinkedTo('admin'));
    const ranAtOnce = await runOn('second', 'admin', 'exit 7');

    const withUsedToken = await tryToJoin('third', token);
    const intoOtherMesh = await tryToJoin('second', await tokenOf(node('third')));
    return { joined, status, ranAtOnce, withUsedToken, intoOtherMesh };
  }

  async function joinToSubmitOnly() {
    const token = await node('admin').token(['--for', '90d']);
    const joined = await node('third').run(['join', '--submit-only', token]);
    const roster = JSON.parse(trustOf('third')) as Roster;
    await node('admin').sees('the third', isLinkedTo('third'));
    return { joined, roster };
  }

  async function joinAsAdmin() {
    const warningBefore = (await node('admin').run(['invite'])).stderr.toString();
    const { notices: noticesBefore } = await node('admin').status();
    await node('fourth').must(['join', await node('admin').token(['--admin'])]);
    const warningAfter = (await node('admin').run(['invite'])).stderr.toString();
    return { warningBefore, noticesBefore, warningAfter };
  }

  /** The second joins as a plain member, the third to submit only, and the fourth as an admin. */
  const allJoin = sharedRun(async () => {
    const plain = await joinPlainly();
    const submitOnly = await joinToSubmitOnly();
    const asAdmin = await joinAsAdmin();
    await mesh.linked();
    return { plain, submitOnly, asAdmin };
  });
  beforeEach(async () => void (await allJoin()));

  it('`join` says who may now run what here, as whom', async () => {
    const { joined } = (await allJoin()).plain;
    expect(joined.code).toBe(0);
    expect(joined.stdout.toString()).toMatch(/joined the mesh of admin/);
    expect(joined.stdout.toString()).toContain(`as user ${userInfo().username}`);
  });

  it('`join` links at once', async () => {
    const { status, ranAtOnce } = (await allJoin()).plain;
    expect(status.mesh_id).toBe((await node('admin').status()).mesh_id);
    expect(ranAtOnce.code).toBe(7);
  });

  it('an invitation lets only one node in', async () => {
    const { withUsedToken } = (await allJoin()).plain;
    expectRefused(withUsedToken, 'token_used', /used|invite/);
  });

  it('`join` changes nothing on a node that is in that mesh already', async () => {
    const again = await node('second').run(['join', await tokenOf(node('admin'))]);
    expect(again.code).toBe(0);
    expect(again.stdout.toString()).toMatch(
      /^this node was in the mesh of admin already: nothing was changed/,
    );
  });

  it('`join` refuses a node that shares another mesh with others, and names `leave`', async () => {
    const { intoOtherMesh } = (await allJoin()).plain;
    expectRefused(intoOtherMesh, 'already_in_mesh', /meshwork leave/);
  });

  it('a plain newcomer may not invite, and is told who may', async () => {
    const ran = await node('second').run(['--json', 'invite']);
    expect(ran.code).toBe(125);
    expect(JSON.parse(ran.stdout.toString())).toMatchObject({
      error: { code: 'not_permitted', message: expect.stringMatching(/admin/) as string },
    });
  });

  it('`join --submit-only` says that nobody may run commands here', async () => {
    const { joined } = (await allJoin()).submitOnly;
    expect(joined.code).toBe(0);
    expect(joined.stdout.toString()).toMatch(/nobody may run commands here/);
  });

  it('a node that joins with --submit-only has that decision on its disk', async () => {
    const { roster } = (await allJoin()).submitOnly;
    expect(roster.submit_only).toBe(true);
  });

  it('a node that is invited with --for has the end of its grant on its disk', async () => {
    const { roster } = (await allJoin()).submitOnly;
    const days = roster.statements.map(({ at, expires }) =>
      expires === undefined ? null : (expires - at) / 86_400_000,
    );
    expect(days).toEqual(expect.arrayContaining([null, 90]));
  });

  it('a node that has joined with --submit-only runs for nobody', async () => {
    const refused = await runOn('admin', 'third', 'touch ran');
    expect(refused.code).toBe(125);
    expect(refused.stderr.toString()).toMatch(/third: takes no jobs/);
    expect(existsSync(join(folder, 'ran'))).toBe(false);
  });

  it('a node that has joined with --submit-only may submit', async () => {
    expect((await runOn('third', 'admin', 'exit 6')).code).toBe(6);
    const { nodes } = await node('admin').status();
    expect(nodes.find(({ name }) => name === 'third')).toMatchObject({ roles: ['submit'] });
  });

  it('`invite`, unlike `status`, warns of a single admin until a second one has joined', async () => {
    const { warningBefore, noticesBefore, warningAfter } = (await allJoin()).asAdmin;
    expect(warningBefore).toMatch(/the only admin/);
    expect(noticesBefore).toEqual([]);
    expect(warningAfter).not.toMatch(/the only admin/);
  });

  it('a node that is invited with --admin may invite', async () => {
    expect(await node('fourth').token()).toMatch(/^mw1/);
  });

  /** Makes a home without a daemon, whose settings give it the name that `fourth` has. */
  function homeOfNamesake(name: string): string {
    const home = join(mesh.root, name);
    mkdirSync(home, { mode: 0o700 });
    writeFileSync(
      join(home, 'config.toml'),
      'name = "fourth"\nlisten = "127.0.0.1:0"\nmdns = false\n',
    );
    return home;
  }

  async function leaveAndPurge(home: string) {
    const left = await run(home, ['leave', '--purge']);
    const files = readdirSync(home);
    await until('its daemon is gone', () => processesAt(home).length === 0);
    return { left, files };
  }

  const namesakeVisits = sharedRun(async () => {
    const home = homeOfNamesake('fifth');
    const joined = await run(home, ['join', await tokenOf(node('fourth'))], { env });
    const { local_node: fifth } = JSON.parse(
      text(await run(home, ['status', '--json'])),
    ) as StatusJson;

    // Everyone learns of everyone, not only of the inviter.
    const isThere = ({ nodes }: StatusJson): boolean =>
      nodes.some(({ id, reachable }) => id === fifth && reachable);
    await node('third').sees('the fifth', isThere);
    await node('admin').sees('the fifth', isThere);

    const { notices } = await node('second').status();
    const byName = await runOn('admin', 'fourth', 'touch ran');
    const byId = await runOn('admin', fifth.slice(0, 12), 'exit 9');
    const nowhere = await node('admin').run(['run', '--need', 'tool:no-such-tool', '--', 'true'], {
      cwd: folder,
    });

    const purge = await leaveAndPurge(home);
    const isGone = ({ nodes }: StatusJson): boolean =>
      nodes.find(({ id }) => id === fifth)?.state !== 'alive';
    await node('admin').sees('the fifth leave', isGone);
    return { shortId: fifth.slice(0, 8), joined, notices, byName, byId, nowhere, purge };
  });

  it('`join` starts the daemon where none runs', async () => {
    const { joined } = await namesakeVisits();
    expect(text(joined)).toMatch(/joined the mesh of fourth/);
    expect(joined.stderr.toString()).toMatch(
      /^started .*name fourth, listen 127\.0\.0\.1:0, mDNS off/,
    );
    expect(joined.code).toBe(0);
  });

  it('`join` and `status` say that two nodes bear one name', async () => {
    const { shortId, joined, notices } = await namesakeVisits();
    expect(joined.stdout.toString()).toMatch(/2 nodes are called fourth.*meshwork rename/);
    expect(notices.join()).toMatch(new RegExp(`2 nodes are called fourth.*${shortId}`));
  });

  it('`run --on` refuses a name that two nodes bear', async () => {
    const { shortId, byName } = await namesakeVisits();
    expect(byName.code).toBe(125);
    expect(byName.stderr.toString()).toContain(`fourth (${shortId})`);
    expect(byName.stderr.toString()).toMatch(/more than one node.*\[ambiguous_node\]/);
  });

  it('`run --on` finds a node by its id if another one bears its name', async () => {
    const { byId } = await namesakeVisits();
    expect(byId.code).toBe(9);
  });

  it('a refusal tells two nodes of one name apart by their ids', async () => {
    const { shortId, nowhere } = await namesakeVisits();
    expect(nowhere.stderr.toString()).toContain(`fourth (${shortId}): `);
  });

  it('`leave --purge` removes all of a home but its settings', async () => {
    const { left, files } = (await namesakeVisits()).purge;
    expect(text(left)).toMatch(/removed/);
    expect(left.code).toBe(0);
    expect(files).toEqual(['config.toml']);
  });

  const joinsUnderNewName = sharedRun(async () => {
    const home = homeOfNamesake('sixth');
    const invited = await run(home, ['invite'], { env });
    const upWithOtherName = await run(home, ['up', '--name', 'other']);

    await node('fourth').must(['restart', '--name', 'renamed']);
    const token = await tokenOf(node('fourth'));
    const joined = await run(home, ['join', '--name', 'sixth', token], { env });
    await node('fourth').must(['restart', '--name', 'fourth']);
    await node('admin').sees('the fourth by its old name', isLinkedTo('fourth'));
    await node('admin').sees('the sixth by its name', isLinkedTo('sixth'));

    await run(home, ['down']);
    const nextStart = await run(home, ['up'], { env });
    const { left } = await leaveAndPurge(home);
    expect(left.code).toBe(0);
    await mesh.linked();
    return { invited, upWithOtherName, joined, nextStart };
  });

  it('`invite` starts the daemon where none runs', async () => {
    const { invited } = await joinsUnderNewName();
    expect(invited.stdout.toString()).toMatch(/^mw1\S+\n$/);
    expect(invited.stderr.toString()).toMatch(/^started .*name fourth, listen 127\.0\.0\.1:0/);
  });

  it('`up` refuses another name for a daemon that runs, and names `restart`', async () => {
    const { upWithOtherName } = await joinsUnderNewName();
    expect(upWithOtherName.code).toBe(125);
    expect(upWithOtherName.stderr.toString()).toContain('`meshwork restart --name other --home ');
  });

  it('a name given with join is the one that the node bears, also where its daemon ran with another', async () => {
    const { joined, nextStart } = await joinsUnderNewName();
    expect(joined.code).toBe(0);
    expect(text(joined)).not.toContain('nodes are called');
    expect(text(joined)).toMatch(/^joined the mesh of renamed /);
    expect(nextStart.stdout.toString()).toMatch(/^started: sixth /);
  });

  it('a mesh is kept over a restart of every daemon', async () => {
    const alive = ({ nodes }: StatusJson) =>
      nodes.filter(({ state, reachable }) => state === 'alive' && reachable);
    const allFour = () => node('admin').sees('all four', (status) => alive(status).length === 4);
    const before = await allFour();
    await Promise.all(mesh.nodes.map((each) => each.down()));
    await Promise.all(mesh.nodes.map((each) => each.up()));
    await mesh.linked();
    const after = await allFour();
    expect(after.mesh_id).toBe(before.mesh_id);
    const rows = (status: StatusJson): string[] =>
      alive(status)
        .map(({ id, name, roles }) => `${id} ${name} ${String(roles)}`)
        .toSorted();
    expect(rows(after)).toEqual(rows(before));
    expect((await runOn('second', 'fourth', 'exit 5')).code).toBe(5);
  });
});

describe('a mesh that its members leave', () => {
  useStrangers(['admin', 'second', 'third', 'fourth']);

  // The second is a plain member, the third submits only, and the fourth is an admin.
  beforeAll(async () => {
    const admin = node('admin');
    await node('second').enter(admin);
    await node('third').call('join', { token: await tokenOf(admin), peers: [], submit_only: true });
    const { token } = await admin.call('invite', { ttl_ms: 600_000, admin: true });
    await node('fourth').call('join', { token, peers: [], submit_only: false });
    await mesh.linked();
  });

  async function secondLeaves() {
    const before = await node('second').status();
    const left = await node('second').run(['leave']);
    const after = await node('second').status();
    for (const name of ['admin', 'third', 'fourth']) {
      await node(name).sees('the second leave', ({ nodes }) => {
        const row = nodes.find(({ id }) => id === before.local_node);
        return row === undefined || (row.state === 'left' && !row.reachable);
      });
    }
    const ranOnIt = await runOn('admin', 'second', 'true');
    const ranForIt = await runOn('second', 'admin', 'true');
    return { before, left, after, ranOnIt, ranForIt };
  }

  async function secondComesBack() {
    await node('second').must(['join', await tokenOf(node('fourth'))]);
    await mesh.linked();
    return { ranOnIt: await runOn('admin', 'second', 'exit 4') };
  }

  async function secondIsRevoked() {
    const byPlainMember = await node('third').run(['revoke', 'second']);

    const executors = ['admin', 'fourth'];
    const words = sleepWords();
    const runs = executors.map((on) =>
      node('second').start(['run', '--on', on, '--', words], { cwd: folder }),
    );
    const running = (): number => processesNamed(words).filter(({ args }) => args === words).length;
    await until('both run', () => running() === 2);
    const saidToAdmin = await node('admin').must(['revoke', 'second']);
    await until('what it ran is gone', () => running() === 0);

    await node('fourth').down();
    await node('fourth').up();
    // Here nobody can know that they ended, before the link is given up.
    for (const { child, done } of runs) {
      child.kill('SIGKILL');
      await done;
    }

    const laterExitCodes: Record<string, number | null> = {};
    for (const on of executors) {
      laterExitCodes[on] = (await runOn('second', on, 'true')).code;
      await node(on).sees('it is gone', ({ nodes }) =>
        nodes.every(({ name }) => name !== 'second'),
      );
    }
    return { byPlainMember, saidToAdmin, laterExitCodes };
  }

  async function bothAdminsLeave() {
    // It was just restarted, and tells only the nodes that it is linked to.
    await node('fourth').sees('the admin', isLinkedTo('admin'));
    await node('fourth').must(['leave']);
    await node('admin').sees(
      'that the fourth is no admin any more',
      ({ nodes, local_node: self }) =>
        nodes.every(
          ({ id, roles }) => id === self || (Array.isArray(roles) && !roles.includes('admin')),
        ),
    );

    const refused = await node('admin').run(['leave', '--purge']);
    const { nodes: nodesAfterRefusal } = await node('admin').status();
    const forced = await node('admin').run(['leave', '--force']);
    return { refused, nodesAfterRefusal, forced };
  }

  const meshDissolves = sharedRun(async () => {
    const leaving = await secondLeaves();
    const comingBack = await secondComesBack();
    const revoking = await secondIsRevoked();
    const lastAdmin = await bothAdminsLeave();
    return { leaving, comingBack, revoking, lastAdmin };
  });

  it('`leave` makes a mesh of one with a new key', async () => {
    const { before, left, after } = (await meshDissolves()).leaving;
    expect(left.code).toBe(0);
    expect(left.stdout.toString()).toMatch(/mesh of one again/);
    expect(after.nodes).toHaveLength(1);
    expect(after.mesh_id).not.toBe(before.mesh_id);
    expect(after.local_node).not.toBe(before.local_node);
  });

  it('no command passes between a node that has left and its former mesh', async () => {
    const { ranOnIt, ranForIt } = (await meshDissolves()).leaving;
    expect(ranOnIt.code).toBe(125);
    expect(ranForIt.code).toBe(125);
  });

  it('a node that has left may come back with a new token, under its new key', async () => {
    const { ranOnIt } = (await meshDissolves()).comingBack;
    expect(ranOnIt.code).toBe(4);
  });

  it('only an admin can revoke a node', async () => {
    const { byPlainMember } = (await meshDissolves()).revoking;
    expect(byPlainMember.code).toBe(125);
    expect(byPlainMember.stderr.toString()).toMatch(/only an admin can revoke.*nothing was/);
  });

  it('`revoke` takes a node out for good, also at a member that is restarted', async () => {
    const { saidToAdmin, laterExitCodes } = (await meshDissolves()).revoking;
    expect(saidToAdmin).toMatch(/^revoked second \([a-z0-9]{8}\)/);
    expect(laterExitCodes).toEqual({ admin: 125, fourth: 125 });
  });

  it('the last admin stays in its mesh without --force, and is told what it means to leave', async () => {
    const { refused, nodesAfterRefusal } = (await meshDissolves()).lastAdmin;
    expect(refused.code).toBe(125);
    expect(refused.stderr.toString()).toMatch(/only admin of .*third.*--force/);
    expect(nodesAfterRefusal.length).toBeGreaterThan(1);
  });

  it('the last admin leaves with --force', async () => {
    const { forced } = (await meshDissolves()).lastAdmin;
    expect(forced.code).toBe(0);
    expect(forced.stdout.toString()).toMatch(/only admin/);
  });
});
