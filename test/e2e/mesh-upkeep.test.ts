import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { run, TestMesh, type StatusJson, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

/**
 * What people meet while they keep a mesh: daemons that start anew, machines that are gone, joins
 * that fail.
 */
let mesh: TestMesh;
const node = (name: string): TestNode => mesh.node(name);

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'laptop']);
});
afterAll(() => mesh.stop());

it('status --watch goes on over a restart of the daemon, with one line that says so', async () => {
  const watching = node('desk').start(['--json', 'status', '--watch']);
  // Whole ones: behind the last line's end is nothing yet.
  const pids = (): number[] =>
    watching
      .stdoutSoFar()
      .toString()
      .split('\n')
      .slice(0, -1)
      .map((line) => (JSON.parse(line) as StatusJson).daemon_pid);
  const [first] = await until('a first look', () => (pids().length > 0 ? pids() : null));
  await node('desk').must(['restart']);
  await until('a look at the next daemon', () => pids().some((pid) => pid !== first));
  watching.child.kill('SIGINT');
  expect((await watching.done).stderr.toString()).toMatch(
    /^meshwork: the daemon has ended; waiting for the next one.*\n$/,
  );
});

it('a revoked node can join again only after the `leave` that its notice advises', async () => {
  await node('desk').must(['revoke', 'laptop']);
  const { notices } = await node('laptop').sees('that it was revoked', (status) =>
    status.notices.some((notice) => notice.includes('was revoked')),
  );
  expect(notices).toEqual([
    expect.stringContaining(
      `was revoked in its mesh, says desk: it may do nothing there any more. \`meshwork leave --home ${node('laptop').home}\``,
    ),
  ]);
  const token = await node('desk').token();
  const refused = await node('laptop').run(['join'], { input: token });
  expect(refused.code, refused.stderr.toString()).toBe(125);
  expect(refused.stderr.toString()).toMatch(/was revoked.*meshwork leave/);
  await node('laptop').must(['leave']);
  const brokenIntoTwoLines = `${token.slice(0, 80)}\n${token.slice(80)}\n`;
  await node('laptop').must(['join'], { input: brokenIntoTwoLines });
  await mesh.linked();
});

it('a daemon that was started for a join that fails ends again', async () => {
  const home = mesh.folder('new');
  writeFileSync(join(home, 'config.toml'), 'listen = "127.0.0.1:0"\nmdns = false\n');
  const joined = await run(home, ['join'], { input: 'mw1nonsense\n' });
  expect(joined.code, joined.stderr.toString()).toBe(125);
  expect(joined.stderr.toString()).toMatch(
    /^started this node's daemon .*\nthe daemon .* has ended again\n.*\[bad_token\]\n$/,
  );
  expect((await run(home, ['status'])).stderr.toString()).toContain('[daemon_not_running]');
});
