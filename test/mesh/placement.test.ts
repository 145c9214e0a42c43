import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type JobEnd, runJob } from '../fixtures/job-rig.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { lineSpec } from '../fixtures/plain-spec.ts';
import { sized } from '../fixtures/soak.ts';

/** Each is a daemon and a runner, and links grow by the square. The simulation has more. */
const ORIGINS = sized(8, 4);
const JOBS_PER_ORIGIN = sized(50, 12);
const SLOTS = 2;

/** Equal nodes of four cores, whatever this machine has. They are stopped after the test. */
async function startMesh(names: readonly string[], slots: number): Promise<TestMesh> {
  const mesh = await TestMesh.start(names, {
    facts: Object.fromEntries(names.map((name) => [name, { cores: 4 }])),
    upFlags: Object.fromEntries(names.map((name) => [name, ['--slots', String(slots)]])),
    pair: false,
  });
  onTestFinished(() => mesh.stop());
  await growOneByOne(mesh);
  return mesh;
}

/**
 * A node joins only when the one before it has all its links. They are all made on the cores of one
 * machine, and `join` waits only 10 s for its own among them.
 */
async function growOneByOne(mesh: TestMesh): Promise<void> {
  const [inviter = expect.unreachable(), ...newcomers] = mesh.nodes;
  const members = [inviter];
  for (const newcomer of newcomers) {
    await newcomer.enter(inviter);
    members.push(newcomer);
    await newcomer.sees(
      'all members',
      ({ nodes }) => nodes.filter(({ reachable }) => reachable).length === members.length,
    );
  }
  await mesh.linked();
}

const countBy = (items: readonly string[]): Record<string, number> => {
  const counts: Record<string, number> = {};
  for (const item of items) counts[item] = (counts[item] ?? 0) + 1;
  return counts;
};

/** The most of these spans that overlap. */
function concurrencyMax(spans: readonly (readonly [startNs: bigint, endNs: bigint])[]): number {
  const edges = spans.flatMap(([start, end]) => [
    { at: start, by: 1 },
    { at: end, by: -1 },
  ]);
  edges.sort((x, y) => Number(x.at - y.at) || x.by - y.by);
  let now = 0;
  let max = 0;
  for (const { by } of edges) {
    now += by;
    max = Math.max(max, now);
  }
  return max;
}

describe('placement over real daemons', () => {
  it('twelve jobs at once go in equal shares to three nodes of four slots', async () => {
    const mesh = await startMesh(['a', 'b', 'c'], 4);
    const a = mesh.node('a');
    const folder = mesh.folder('up');
    // Each goes on once all of them run, however long it takes to start them.
    const line = 'touch $$; until [ $(ls | wc -l) -ge 12 ]; do sleep 0.05; done';
    const ends = await Promise.all(
      Array.from({ length: 12 }, () => runJob(a, lineSpec(line, { cwd: folder }))),
    );
    expect(countBy(ends.map(({ executed_on: on }) => on ?? '?'))).toEqual({ a: 4, b: 4, c: 4 });
  });

  it(`with ${ORIGINS} origins × ${JOBS_PER_ORIGIN} jobs at once, no node exceeds its slots, and each job runs once`, async () => {
    const names = Array.from({ length: ORIGINS }, (_, index) => `n${index}`);
    const mesh = await startMesh(names, SLOTS);
    const folder = mesh.folder('marks');
    const ends = await Promise.all(
      mesh.nodes.flatMap((origin) =>
        Array.from(
          { length: JOBS_PER_ORIGIN },
          async (_, index): Promise<JobEnd & { file: string }> => {
            const file = `${origin.name}-${index}`;
            const mark =
              process.platform === 'linux'
                ? 'date +%s%N'
                : `perl -MTime::HiRes=time -e 'printf "%.0f\\n", time * 1e9'`;
            const end = await runJob(
              origin,
              lineSpec(`${mark} >> ${file}; sleep 0.0${index % 10}; ${mark} >> ${file}`, {
                cwd: folder,
              }),
            );
            return { ...end, file };
          },
        ),
      ),
    );
    expect(countBy(ends.map(({ reason, return_code: code }) => `${reason} ${code}`))).toEqual({
      'exited 0': ORIGINS * JOBS_PER_ORIGIN,
    });
    expect(readdirSync(folder).length).toBe(ends.length);
    const spans = new Map<string, (readonly [bigint, bigint])[]>();
    for (const { file, executed_on: on } of ends) {
      const marks = readFileSync(join(folder, file), 'utf8').trim().split('\n');
      expect(marks.length, `${file} ran once`).toBe(2);
      const [start, end] = marks.map(BigInt);
      const known = spans.get(on ?? '?') ?? [];
      known.push([start ?? 0n, end ?? 0n]);
      spans.set(on ?? '?', known);
    }
    expect([...spans.keys()].sort()).toEqual(names.sort());
    for (const [name, own] of spans) expect(concurrencyMax(own), name).toBeLessThanOrEqual(SLOTS);
  });
});
