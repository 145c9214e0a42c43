import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type JobEnd, runJob } from '../fixtures/job-rig.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { lineSpec } from '../fixtures/plain-spec.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { sized } from '../fixtures/soak.ts';

/** Each is a daemon and a runner, and links grow by the square. The simulation has more. */
const ORIGINS = sized(8, 4);
const JOBS_PER_ORIGIN = sized(50, 12);
const SLOTS = 2;
const PRINT_TIME_NS =
  process.platform === 'linux'
    ? 'date +%s%N'
    : `perl -MTime::HiRes=time -e 'printf "%.0f\\n", time * 1e9'`;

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

  it('an overloaded node that is not kept free yields to an equal one', async () => {
    const env = { MESHWORK_OVERLOADED_KEEP_FREE: 'never' };
    const mesh = await TestMesh.start(['busy', 'calm'], {
      facts: { busy: { cpu_percent: 99 } },
      env: { busy: env, calm: env },
    });
    onTestFinished(() => mesh.stop());
    const end = await runJob(mesh.node('busy'), lineSpec('true', { cwd: mesh.folder('up') }));
    expect(end.executed_on).toBe('calm');
  });

  const rush = `${ORIGINS} origins × ${JOBS_PER_ORIGIN} jobs at once`;

  /** Each job writes the times of its start and its end to a file of its own. */
  const rushOfJobs = sharedRun(async () => {
    const names = Array.from({ length: ORIGINS }, (_, index) => `n${index}`);
    const mesh = await startMesh(names, SLOTS);
    const folder = mesh.folder('marks');
    const ends = await Promise.all(
      mesh.nodes.flatMap((origin) =>
        Array.from(
          { length: JOBS_PER_ORIGIN },
          async (_, index): Promise<JobEnd & { file: string }> => {
            const file = `${origin.name}-${index}`;
            const end = await runJob(
              origin,
              lineSpec(
                `${PRINT_TIME_NS} >> ${file}; sleep 0.0${index % 10}; ${PRINT_TIME_NS} >> ${file}`,
                {
                  cwd: folder,
                },
              ),
            );
            return { ...end, file };
          },
        ),
      ),
    );
    const timesIn = (file: string): bigint[] =>
      readFileSync(join(folder, file), 'utf8').trim().split('\n').map(BigInt);
    const timesByFile = new Map(readdirSync(folder).map((file) => [file, timesIn(file)]));
    return { names, ends, timesByFile };
  });

  it(`with ${rush}, every job succeeds`, async () => {
    const { ends } = await rushOfJobs();

    expect(countBy(ends.map(({ reason, return_code: code }) => `${reason} ${code}`))).toEqual({
      'exited 0': ORIGINS * JOBS_PER_ORIGIN,
    });
  });

  it(`with ${rush}, each job runs once`, async () => {
    const { ends, timesByFile } = await rushOfJobs();

    expect(timesByFile.size).toBe(ends.length);
    for (const { file } of ends) expect(timesByFile.get(file), file).toHaveLength(2);
  });

  it(`with ${rush}, every node gets jobs`, async () => {
    const { names, ends } = await rushOfJobs();

    expect(new Set(ends.map(({ executed_on: on }) => on))).toEqual(new Set(names));
  });

  it(`with ${rush}, no node exceeds its slots`, async () => {
    const { names, ends, timesByFile } = await rushOfJobs();
    const spanOf = ({ file }: { file: string }) => {
      const [startNs = 0n, endNs = 0n] = timesByFile.get(file) ?? [];
      return [startNs, endNs] as const;
    };

    for (const name of names) {
      const spans = ends.filter(({ executed_on: on }) => on === name).map(spanOf);
      expect(concurrencyMax(spans), name).toBeLessThanOrEqual(SLOTS);
    }
  });
});
