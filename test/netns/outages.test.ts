/** Work that people leave alone, while the only node that can take it is drained, off or cut off. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { createLan, type Lan } from '../fixtures/netns.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

const ITEMS = 100;
const SLOTS = 2;
const ON_THE_GPU = ['--need', 'label:gpu=yes'];
/** With this, a job that does not outwait an absence is refused after 3 s at the latest. */
const HASTE = { MESHWORK_JOBS_RECONNECT_S: '6' };

let lan: Lan;
let mesh: TestMesh;

beforeAll(async () => {
  lan = createLan(2);
  mesh = await TestMesh.start(['desk', 'tower'], {
    hosts: { desk: lan.host(0), tower: lan.host(1) },
    facts: { tower: { labels: { gpu: 'yes' } } },
    upFlags: { tower: ['--slots', String(SLOTS)] },
    env: { desk: HASTE },
    pair: false,
  });
  await mesh.node('tower').enter(mesh.node('desk'));
  await mesh.whole();
});
afterAll(async () => {
  try {
    await mesh.stop();
  } finally {
    await lan.close();
  }
});

interface Outage {
  readonly begin: () => unknown;
  readonly end: () => unknown;
}

const DRAIN: Outage = {
  begin: () => mesh.node('desk').must(['drain', 'tower']),
  end: () => mesh.node('desk').must(['undrain', 'tower']),
};
const REBOOT: Outage = {
  // The system ends the daemon by a signal. After `down`, a map would not wait.
  begin: () => {
    process.kill(Number(mesh.node('tower').pid), 'SIGTERM');
    return mesh.node('tower').gone();
  },
  end: () => mesh.node('tower').up(),
};
const PULLED_CABLE: Outage = {
  begin: () => lan.partition([lan.host(1)]),
  end: () => lan.heal(),
};

/** A folder with a file in which each command notes that it has begun. */
function notebook(name: string) {
  const cwd = mesh.folder(name);
  const file = join(cwd, 'begun');
  writeFileSync(file, '');
  return { cwd, begun: () => readFileSync(file, 'utf8').split('\n').filter(Boolean) };
}

describe('a sweep through a drain, a reboot and a pulled cable', () => {
  const sweep = sharedRun(async () => {
    const { cwd, begun } = notebook('sweep');
    const numbers = Array.from({ length: ITEMS }, (_, index) => String(index + 1));
    const line = 'echo {} >> begun; sleep 0.2';
    const words = ['map', '--json', '-j', '4', ...ON_THE_GPU, '--', line, ':::', ...numbers];
    const running = mesh.node('desk').start(words, { cwd });
    let errors = '';
    running.child.stderr?.on('data', (chunk: Buffer) => (errors += chunk.toString()));
    const waitLines = (): string[] => errors.split('\n').filter((one) => one.includes('waits for'));

    for (const [index, outage] of [DRAIN, REBOOT, PULLED_CABLE].entries()) {
      const begunBefore = begun().length;
      await until('further items have begun', () => begun().length > begunBefore + 10);
      await outage.begin();
      await until('map says for whom it waits', () => waitLines().length > index);
      await outage.end();
    }

    const lines = (await running.done).stdout.toString().trimEnd().split('\n');
    const runs = lines.map((one) => JSON.parse(one) as RunObject & { readonly arg: string });
    return { runs, begun: begun(), waitLines: waitLines() };
  });

  it('only items of a sweep that were running at an outage fail', async () => {
    const { runs } = await sweep();
    const failed = runs.filter(({ success }) => success !== true);

    expect(runs).toHaveLength(ITEMS);
    expect(failed.filter(({ attempts }) => attempts === 0)).toEqual([]);
    expect(failed.length).toBeLessThanOrEqual(2 * SLOTS);
  });

  it('no item of a sweep runs twice through outages', async () => {
    const { begun } = await sweep();
    expect(new Set(begun).size).toBe(begun.length);
  });

  it('a sweep says for whom it waits, in one line for each outage', async () => {
    expect((await sweep()).waitLines).toEqual([
      expect.stringContaining('tower, which is drained'),
      expect.stringMatching(/waits for tower, which is unreachable, .* 10 minutes$/),
      expect.stringMatching(/waits for tower, which is unreachable, .* 10 minutes$/),
    ]);
  });
});

it('queued background jobs outwait a reboot of their only node, and a restart of their own meanwhile', async () => {
  const desk = mesh.node('desk');
  const { cwd, begun } = notebook('night');
  const submit = async (line: string): Promise<string> => {
    const words = ['run', '--background', ...ON_THE_GPU, '--lock', 'gpu', '--', line];
    return (await desk.must(words, { cwd })).trim();
  };
  await submit('echo first >> begun; sleep 600');
  await until('the first job runs', () => begun().length === 1);
  const queued = [await submit('echo second >> begun'), await submit('echo third >> begun')];
  const areWaiting = async (): Promise<boolean> => {
    const shown = await desk.must(['jobs']);
    return shown.includes('waits for tower, which is unreachable');
  };

  await REBOOT.begin();
  await until('jobs says for whom they wait', areWaiting);
  await desk.crash();
  await desk.up();
  await until('jobs says so again', areWaiting);
  await REBOOT.end();

  for (const job of queued) await desk.must(['wait', job]);
  expect(begun().toSorted()).toEqual(['first', 'second', 'third']);
});
