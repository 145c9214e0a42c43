import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { seededRandom } from '../../src/util/random.ts';
import { background, finished, jobSpec, readLog } from '../fixtures/job-rig.ts';
import { logOf } from '../fixtures/node-probes.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { sized } from '../fixtures/soak.ts';

const END_MS_MAX = 60_000;
const SEEDS = Array.from({ length: sized(20, 1) }, (_, i) => i + 1);
const NEWLINE = 0x0a;
const JOURNALS = ['origin.journal', 'executor.journal'] as const;

let mesh: TestMesh;

beforeAll(async () => {
  mesh = await TestMesh.start(['a', 'b']);
});
afterAll(() => mesh.stop());

/** What a disk or an interrupted write does to a file. */
const DAMAGES: Readonly<Record<string, (bytes: Buffer, random: () => number) => Buffer>> = {
  'cut off': (bytes, random) => bytes.subarray(0, Math.floor(random() * bytes.length)),
  'flipped bits': (bytes, random) => {
    const flipped = Buffer.from(bytes);
    for (let i = 0; i < 8; i++) {
      const at = Math.floor(random() * flipped.length);
      flipped[at] = (flipped[at] ?? 0) ^ (1 << Math.floor(random() * 8));
    }
    return flipped;
  },
  'a hole of zeroes': (bytes, random) => {
    const holed = Buffer.from(bytes);
    const at = Math.floor(random() * holed.length);
    return holed.fill(0, at, at + 512);
  },
};

describe.each(JOURNALS)('%s damaged while the daemon is down', (name) => {
  it.each(Object.keys(DAMAGES).flatMap((how) => SEEDS.map((seed) => [how, seed] as const)))(
    `a daemon gets over a damaged ${name} (%s, seed %i) with a notice, and without a wrong result`,
    async (how, seed) => {
      const a = mesh.node('a');
      const random = seededRandom(seed);
      // This node's own jobs, so that it is origin and executor of them.
      const before: string[] = [];
      for (let i = 0; i < 6; i++)
        before.push(await background(a, jobSpec(`echo ${i}; exit ${i}`, 'a')));
      for (const job of before) await finished(a, job, END_MS_MAX);
      await a.crash();
      const path = join(a.home, 'jobs', name);
      const bytes = readFileSync(path);
      expect(bytes.length, 'the journal has something to lose').toBeGreaterThan(100);
      const damaged = DAMAGES[how]?.(bytes, () => random.next()) ?? bytes;
      writeFileSync(path, damaged);
      await a.begin();
      await mesh.whole();
      if (!damaged.equals(bytes) && !isCutBetween(damaged, bytes)) {
        expect((await a.status()).notices.join('\n')).toMatch(/journal/);
        expect(logOf(a)).toMatch(/journal/);
      }
      for (const [code, job] of before.entries()) {
        const record = await a.call('job', { job }).catch((error: { code?: string }) => error);
        if ('code' in record) expect(record.code, job).toMatch(/^job_(unknown|expired)$/);
        // The line with its end may be lost. But if an exit code is told, it is the right one.
        else if ('state' in record && record.reason === 'exited')
          expect(record).toMatchObject({ return_code: code });
      }
      for (const on of ['a', 'b']) {
        const job = await background(a, jobSpec('echo still here; exit 3', on));
        expect(await finished(a, job, END_MS_MAX)).toMatchObject({
          reason: 'exited',
          return_code: 3,
        });
        expect(await readLog(a, job)).toBe('still here\n');
      }
    },
  );
});

/**
 * A cut between two lines is no damage that anybody could see; neither is the loss of a newline
 * alone, which is put back.
 */
const isCutBetween = (damaged: Buffer, bytes: Buffer): boolean =>
  damaged.length < bytes.length &&
  (damaged.length === 0 || damaged.at(-1) === NEWLINE || bytes[damaged.length] === NEWLINE);
