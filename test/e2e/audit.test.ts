import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run, TestMesh, type TestNode } from '../fixtures/nodes.ts';

let mesh: TestMesh;
let node: TestNode;
let log: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk']);
  node = mesh.node('desk');
  log = join(node.home, 'audit.log');
});
afterAll(() => mesh?.stop());

test('`audit verify` finds the log whole while jobs are written to it', async () => {
  const jobs = node.run(['map', '--', 'true'], {
    input: Array.from({ length: 40 }, (_, i) => `${i}\n`).join(''),
  });
  let checks = 0;
  for (let running = true; running; checks++) {
    const check = await node.run(['--json', 'audit', 'verify']);
    expect(JSON.parse(check.stdout.toString())).toMatchObject({ ok: true, faults: [], cut: [] });
    running = (await Promise.race([jobs, null])) === null;
  }
  expect((await jobs).code).toBe(0);
  expect(checks).toBeGreaterThan(0);
  const lines = readFileSync(log, 'utf8').trim().split('\n');
  expect((await node.must(['audit', 'verify'])).trim()).toBe(
    `${log} is whole: ${lines.length} lines in 1 file`,
  );
  // A group of items has a start and an end of its own.
  const entries = lines.map(
    (line) => JSON.parse(line) as { event: string; job: string; command?: string },
  );
  const items = entries.filter(({ command }) => /^\W*true\W+\d+\W*$/.test(command ?? ''));
  expect(items).toHaveLength(40);
  for (const { job } of items)
    expect(entries.filter((one) => one.job === job).map(({ event }) => event)).toEqual([
      'start',
      'end',
    ]);
});

test('a changed byte is found, with and without a daemon, and `status` tells of it after the next start', async () => {
  const lines = readFileSync(log, 'utf8').split('\n');
  writeFileSync(log, lines.with(4, (lines[4] ?? '').replace('event', 'evont')).join('\n'));
  const found = 'audit.log, line 5 was changed after it was written';
  const looked = await node.run(['audit', 'verify']);
  expect(looked.code).toBe(1);
  expect(looked.stdout.toString().split('\n')[0]).toBe(`! ${found}`);
  await node.down();
  expect((await node.run(['--json', 'audit', 'verify'])).code).toBe(1);
  await node.up();
  expect((await node.status()).notices).toEqual([expect.stringContaining(found)]);
  expect(readFileSync(join(node.home, 'daemon.log'), 'utf8')).toContain(found);
});

test('`audit verify` exits with 125 where there is no log', async () => {
  const ran = await run(mesh.folder('empty'), ['audit', 'verify']);
  expect(ran.code, ran.stderr.toString()).toBe(125);
  expect(ran.stderr.toString()).toContain('no node was started there');
});
