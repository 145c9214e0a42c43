import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';

let mesh: TestMesh;
let node: TestNode;
let log: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk']);
  node = mesh.node('desk');
  log = join(node.home, 'audit.log');
});
afterAll(() => mesh?.stop());

const ITEMS = 40;

const step = stepsInOrder();

const verifiedDuringJobs = step(async () => {
  const jobs = node.run(['map', '--', 'true'], {
    input: Array.from({ length: ITEMS }, (_, i) => `${i}\n`).join(''),
  });
  const meanwhile: unknown[] = [];
  do {
    const { stdout } = await node.run(['--json', 'audit', 'verify']);
    meanwhile.push(JSON.parse(stdout.toString()));
  } while ((await Promise.race([jobs, null])) === null);
  expect((await jobs).code).toBe(0);

  const lines = readFileSync(log, 'utf8').trim().split('\n');
  return { meanwhile, lines, afterwards: await node.must(['audit', 'verify']) };
});

test('`audit verify` finds the log whole while jobs are written to it', async () => {
  const { meanwhile, lines, afterwards } = await verifiedDuringJobs();
  expect(meanwhile.length).toBeGreaterThan(0);
  for (const report of meanwhile) expect(report).toMatchObject({ ok: true, faults: [], cut: [] });
  expect(afterwards.trim()).toBe(`${log} is whole: ${lines.length} lines in 1 file`);
});

test('the audit log has one start and one end for each item of a batch', async () => {
  const { lines } = await verifiedDuringJobs();
  // A group of items has a start and an end of its own.
  const entries = lines.map(
    (line) => JSON.parse(line) as { event: string; job: string; command?: string },
  );
  const items = entries.filter(({ command }) => /^\W*true\W+\d+\W*$/.test(command ?? ''));
  expect(items).toHaveLength(ITEMS);
  for (const { job } of items)
    expect(entries.filter((one) => one.job === job).map(({ event }) => event)).toEqual([
      'start',
      'end',
    ]);
});

const FOUND = 'audit.log, line 5 was changed after it was written';

const afterChangedByte = step(async () => {
  const lines = readFileSync(log, 'utf8').split('\n');
  writeFileSync(log, lines.with(4, (lines[4] ?? '').replace('event', 'evont')).join('\n'));
  const withDaemon = await node.run(['audit', 'verify']);

  await node.down();
  const withoutDaemon = await node.run(['--json', 'audit', 'verify']);

  await node.up();
  const { notices } = await node.status();
  const daemonLog = readFileSync(join(node.home, 'daemon.log'), 'utf8');
  return { withDaemon, withoutDaemon, notices, daemonLog };
});

test('`audit verify` finds a changed byte while the daemon runs', async () => {
  const { code, stdout } = (await afterChangedByte()).withDaemon;
  expect(code).toBe(1);
  expect(stdout.toString().split('\n')[0]).toBe(`! ${FOUND}`);
});

test('`audit verify` finds a changed byte without a daemon', async () => {
  expect((await afterChangedByte()).withoutDaemon.code).toBe(1);
});

test('the next daemon tells of a changed byte of the audit log', async () => {
  const { notices, daemonLog } = await afterChangedByte();
  expect(notices).toEqual([expect.stringContaining(FOUND)]);
  expect(daemonLog).toContain(FOUND);
});

test('`audit verify` exits with 125 where there is no log', async () => {
  const ran = await run(mesh.folder('empty'), ['audit', 'verify']);
  expect(ran.code, ran.stderr.toString()).toBe(125);
  expect(ran.stderr.toString()).toContain('no node was started there');
});
