import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { KIB } from '../../src/util/units.ts';
import { LanPair } from '../fixtures/lan-pair.ts';
import { drawBytes } from '../fixtures/seed.ts';

/** At this rate a frame of 256 KiB takes four seconds, which is twice a round's limit on silence. */
const KBIT_PER_S = 512;
const QUEUE_MS = 400;
const FILE_BYTES = 600 * KIB;
/** Headers, acknowledgements and heartbeats fit into this, but a second copy of a frame does not. */
const OVERHEAD = 1.3;

const pair = new LanPair();

it('over a slow link a project goes there and a product comes back, and each is sent once', async () => {
  const { a, lan, mesh } = pair;
  const root = join(mesh.root, 'project');
  mkdirSync(root);
  execFileSync('git', ['init', '-q', '-b', 'main'], { cwd: root });
  const source = Buffer.from(drawBytes(FILE_BYTES));
  writeFileSync(join(root, 'source'), source);
  for (const host of lan.hosts) lan.setRateTo(host, KBIT_PER_S, QUEUE_MS);
  const before = lan.hosts.map((host) => lan.receivedBytes(host));

  const line = `head -c ${FILE_BYTES} /dev/urandom > product; cat source product | sha256sum`;
  const ran = await a.run(['run', '--on', 'b', '--', line], { cwd: root, timeoutMs: 110_000 });

  expect(ran.stderr.toString()).not.toContain('unreachable');
  expect(ran.code).toBe(0);
  const input = Buffer.concat([source, readFileSync(join(root, 'product'))]);
  expect(ran.stdout.toString()).toBe(execFileSync('sha256sum', { input, encoding: 'utf8' }));
  for (const host of lan.hosts)
    expect(lan.receivedBytes(host) - (before[host.index] ?? 0)).toBeLessThan(FILE_BYTES * OVERHEAD);
});
