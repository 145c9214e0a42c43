/**
 * What users see of a restart that was asked for: the times of jobs run on, and the node is not
 * called unreachable.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { JobRecord } from '../../src/client/types.ts';
import { isAlive, PATIENT, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

/** Times are compared once they are this long, so that one that begins anew is shorter. */
const AGE_MS = 2000;
let mesh: TestMesh;
let cwd: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], { env: { desk: PATIENT } });
  cwd = mesh.folder('work');
});
afterAll(() => mesh.stop());

const desk = () => mesh.node('desk');
const recordOf = (job: string): Promise<JobRecord> => desk().ask((api) => api.call('job', { job }));
const gated = (gate: string): string =>
  `touch ${gate}.begun; until [ -e ${gate} ]; do sleep 0.05; done`;

async function submit(flags: readonly string[], line: string): Promise<string> {
  return (await desk().must(['run', '--background', ...flags, '--', line], { cwd })).trim();
}

/** Ends a daemon as `restart` and `upgrade` do. The next one starts when `meanwhile` is done. */
async function restart(name: string, meanwhile?: () => Promise<void>): Promise<void> {
  const node = mesh.node(name);
  const { pid } = node;
  await node.ask((api) => api.call('restart', {}));
  await until(`${name} has ended`, () => pid === null || !isAlive(pid));
  try {
    await meanwhile?.();
  } finally {
    await node.up();
    await mesh.linked();
  }
}

it('the times of running and waiting jobs go on over restarts of origin and executor', async () => {
  const here = await submit(['--local'], gated('first'));
  const there = await submit(['--on', 'tower', '--lock', 'turn'], gated('first'));
  await until('the lock is taken', async () => (await recordOf(there)).state === 'running');
  const waiting = await submit(['--on', 'tower', '--lock', 'turn'], 'true');
  const times = async (): Promise<Record<string, number>> => ({
    runningHere: (await recordOf(here)).duration_ms,
    runningThere: (await recordOf(there)).duration_ms,
    waiting: (await recordOf(waiting)).queue_ms,
  });
  await until('all have an age', async () => Math.min(...Object.values(await times())) > AGE_MS);
  for (const name of ['desk', 'tower']) {
    const before = await times();
    await restart(name);
    const after = await times();
    for (const [job, ms] of Object.entries(before))
      expect(after[job], `${job} after the restart of ${name}`).toBeGreaterThan(ms);
  }
  const waitedMs = (await recordOf(waiting)).queue_ms;
  writeFileSync(join(cwd, 'first'), '');
  for (const job of [here, there, waiting]) await desk().must(['wait', job]);
  expect((await recordOf(waiting)).queue_ms).toBeGreaterThanOrEqual(waitedMs);
});

it('a node that restarts is called so by run, jobs, status, explain and doctor', async () => {
  const run = desk().start(['run', '--on', 'tower', '--', gated('second')], { cwd });
  let said = '';
  run.child.stderr?.on('data', (bytes: Buffer) => (said += bytes.toString()));
  await until('the command runs', () => existsSync(join(cwd, 'second.begun')));
  const shown: string[] = [];
  await restart('tower', async () => {
    await until('run says something', () => said !== '');
    const asked = [['jobs'], ['status'], ['status', '--short', 'tower'], ['explain', '--', 'make']];
    shown.push(...(await Promise.all(asked.map((words) => desk().must(words, { cwd })))));
    const { stdout } = await desk().run(['doctor'], { cwd });
    shown.push(stdout.toString());
  });
  await until('run says that it is over', () => said.includes('is back'));
  writeFileSync(join(cwd, 'second'), '');
  expect((await run.done).code).toBe(0);
  expect(said).toBe(
    'meshwork: tower is restarting its daemon; its jobs go on\nmeshwork: tower is back\n',
  );
  for (const text of shown) expect(text).toContain('restarting');
  expect(shown.join('\n')).not.toMatch(/unreachable|meshwork up\b/);
});
