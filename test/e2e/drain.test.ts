import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { PATIENT, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

let mesh: TestMesh;
let folder: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['admin', 'desk', 'third'], {
    env: { third: PATIENT },
    upFlags: { desk: ['--slots', '1'] },
  });
  folder = mesh.folder('drain');
});
afterAll(() => mesh.stop());

const node = (name: string): TestNode => mesh.node(name);
const seesDesk = (at: string, state: 'drained' | 'taking jobs') =>
  node(at).sees(`desk ${state}`, ({ nodes }) => {
    const row = nodes.find(({ name }) => name === 'desk');
    const draining = state === 'drained' ? true : undefined;
    return row?.reachable === true && row['draining'] === draining;
  });

const step = stepsInOrder();

const refusedDrains = step(async () => ({
  byMember: await node('third').run(['drain', 'desk']),
  ofNobody: await node('admin').run(['drain', 'nobody']),
  afterwards: await node('desk').status(),
}));

it('`drain` of another node is for admins', async () => {
  const { byMember, afterwards } = await refusedDrains();
  expect(byMember.code).toBe(125);
  expect(byMember.stderr.toString()).toMatch(
    /only an admin can drain another node \(admin\); nothing was changed/,
  );
  expect(afterwards.nodes.filter((row) => 'draining' in row)).toEqual([]);
});

it('`drain` refuses a name that nobody has', async () => {
  const { ofNobody } = await refusedDrains();
  expect(ofNobody.code).toBe(125);
  expect(ofNobody.stderr.toString()).toMatch(/nothing was changed/);
});

/** One job runs in the only slot of `desk`, and another one waits for it. */
const drained = step(async () => {
  const gate = join(folder, 'gate');
  const running = node('admin').start(
    ['run', '--on', 'desk', '--', `echo on; while [ ! -e ${gate} ]; do sleep 0.05; done; exit 3`],
    { cwd: folder },
  );
  await until('the command runs', () => running.stdoutSoFar().toString() === 'on\n');
  const words = ['run', '--background', '--on', 'desk', '--', 'sleep 0; echo ran'];
  const queuedJob = (await node('third').must(words, { cwd: folder })).trim();

  const said = await node('admin').must(['drain', 'desk']);
  const rowOfDesk = (await node('admin').status()).nodes.find(({ name }) => name === 'desk');
  const saidAgain = await node('admin').must(['drain', 'desk']);
  for (const at of ['admin', 'desk', 'third']) await seesDesk(at, 'drained');

  writeFileSync(gate, '');
  return { queuedJob, said, rowOfDesk, saidAgain, ran: await running.done };
});

it('`drain` shows in `status` as soon as it returns', async () => {
  expect((await drained()).rowOfDesk).toMatchObject({ draining: true });
});

it('`drain` says how to take it back', async () => {
  expect((await drained()).said).toMatch(
    /^drained desk \(\w{8}\): .*`meshwork undrain desk --home /,
  );
});

it('`drain` counts the jobs that wait for the node', async () => {
  expect((await drained()).said).toMatch(
    /1 queued job waits, since no other node than desk can take it/,
  );
});

it('`drain` changes nothing the second time', async () => {
  expect((await drained()).saidAgain).toMatch(/was drained already: nothing was changed/);
});

it('`drain` lets a running job go on to its end', async () => {
  expect((await drained()).ran.code).toBe(3);
});

const restarted = step(async () => {
  await node('desk').down();
  await node('desk').up();
  for (const at of ['admin', 'desk', 'third']) await seesDesk(at, 'drained');

  const options = { cwd: folder };
  return {
    jobOfOther: await node('admin').run(['run', '--on', 'desk', '--', 'true'], options),
    explainedToMember: await node('third').must(['explain', '--', 'make'], options),
    explainedToAdmin: await node('admin').must(['explain', '--', 'make'], options),
    ownOutput: await node('desk').must(['run', '--on', 'desk', '--', 'echo own'], options),
    jobsOfThird: await node('third').must(['jobs']),
  };
});

it('a drained node refuses the jobs of others, also after a restart', async () => {
  const { code, stderr } = (await restarted()).jobOfOther;
  expect(code).toBe(125);
  expect(stderr.toString()).toMatch(/desk: is drained/);
});

it('`explain` tells a member who can undrain a node', async () => {
  expect((await restarted()).explainedToMember).toMatch(
    /desk +is drained: .* until its owner or an admin undrains it/,
  );
});

it('`explain` tells an admin how to undrain a node', async () => {
  expect((await restarted()).explainedToAdmin).toMatch(
    /desk +is drained: .* until `meshwork undrain desk --home /,
  );
});

it('a drained node runs its own jobs', async () => {
  expect((await restarted()).ownOutput).toBe('own\n');
});

it('a job that waits for a drained node stays in the queue', async () => {
  expect((await restarted()).jobsOfThird).toMatch(/queued/);
});

const undrained = step(async () => {
  const { queuedJob } = await drained();
  const said = await node('desk').must(['undrain']);
  await node('third').must(['wait', queuedJob]);
  const outputOfQueued = await node('third').must(['logs', queuedJob]);
  await seesDesk('admin', 'taking jobs');

  return {
    said,
    outputOfQueued,
    auditLog: readFileSync(join(node('desk').home, 'audit.log'), 'utf8'),
    hasMark: existsSync(join(node('desk').home, 'drained')),
  };
});

it('`undrain` lets the job run that has waited', async () => {
  const { said, outputOfQueued } = await undrained();
  expect(said).toMatch(/^undrained desk/);
  expect(outputOfQueued).toBe('ran\n');
});

it('`undrain` removes the file that makes a drain last', async () => {
  expect((await undrained()).hasMark).toBe(false);
});

it('the audit log says who has drained a node', async () => {
  const { auditLog } = await undrained();
  expect(auditLog).toContain(`"by":"${node('admin').id}","outcome":"drained this node"`);
});

const withOnlyAdminUp = step(async () => {
  for (const name of ['desk', 'third', 'admin']) await node(name).down();
  await node('admin').up();
  return {
    drain: await node('admin').run(['drain', 'third']),
    revoke: await node('admin').must(['revoke', 'third']),
  };
});

it('a node that has been down since this one started cannot be drained', async () => {
  const { code, stderr } = (await withOnlyAdminUp()).drain;
  expect(code).toBe(125);
  expect(stderr.toString()).toMatch(/third is not linked to this node; nothing was changed/);
});

it('a node that has been down since this one started can be revoked by its name', async () => {
  expect((await withOnlyAdminUp()).revoke).toMatch(/^revoked third/);
});
