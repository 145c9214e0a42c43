import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { background, jobSpec, submit } from '../fixtures/job-rig.ts';
import { daemonPid } from '../fixtures/node-probes.ts';
import { PATIENT, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { someOf } from '../fixtures/soak.ts';
import { until } from '../fixtures/until.ts';

const LINES = 300_000;
const ALL = Array.from({ length: LINES }, (_, i) => `${i + 1}\n`).join('');

let mesh: TestMesh;
let gates = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['a', 'b', 'c'], { env: { a: PATIENT } });
});
afterAll(() => mesh.stop());

const node = (name: string): TestNode => mesh.node(name);

/** Half of the lines, then the gate, then the other half; exits with 3. Says how often it ran. */
function gated() {
  gates += 1;
  const path = join(mesh.root, `restart-gate-${gates}`);
  const half = LINES / 2;
  const line = `echo run >> ${path}.runs; seq 1 ${half}; while [ ! -e ${path} ]; do sleep 0.05; done; seq ${half + 1} ${LINES}; exit 3`;
  return {
    line,
    open: () => writeFileSync(path, ''),
    runs: () =>
      existsSync(`${path}.runs`) ? readFileSync(`${path}.runs`, 'utf8').split('\n').length - 1 : 0,
  };
}

async function restart(which: TestNode): Promise<void> {
  const before = daemonPid(which);
  const { jobs_running: running } = await which.call('restart', {});
  expect(running).toBeGreaterThan(0);
  await which.gone();
  await which.begin();
  expect(which.pid).not.toBe(before);
}

it('a node notes the other members in members.json, also those that only ever dialled it', async () => {
  const path = join(node('a').home, 'members.json');
  const others = [node('b').id, node('c').id];
  await until('a has written down where they are', () => {
    const text = existsSync(path) ? readFileSync(path, 'utf8') : '';
    return others.every((id) => text.includes(id));
  });
});

describe('a foreground job', () => {
  it.each(
    someOf(
      [
        { daemon: "its origin's daemon", restarted: 'a', on: 'b' },
        { daemon: "its executor's daemon", restarted: 'b', on: 'b' },
        { daemon: 'the daemon that is both', restarted: 'a', on: 'a' },
      ],
      1,
    ),
  )('a foreground job loses no output while $daemon is restarted', async ({ restarted, on }) => {
    const command = gated();
    const { ended, out } = await submit(node('a'), jobSpec(command.line, on));
    await until('a third of it has come', () => out().length >= ALL.length / 3);
    await restart(node(restarted));
    command.open();
    expect(await ended).toMatchObject({
      reason: 'exited',
      return_code: 3,
      executed_on: on,
    });
    expect(out() === ALL, `${out().length} bytes of ${ALL.length}`).toBe(true);
    expect(command.runs()).toBe(1);
    await mesh.whole();
  });
});

describe('a job in the background', () => {
  it('a job in the background can be followed from everywhere through restarts of both daemons', async () => {
    const command = gated();
    const job = await background(node('a'), jobSpec(command.line, 'b'));
    await until('it runs', () => command.runs() === 1);
    const follow = async (at: TestNode) => {
      let text = '';
      const io = { onBytes: (bytes: Uint8Array) => void (text += Buffer.from(bytes).toString()) };
      const read = await at.ask((api) =>
        api.logs({ job, stream: 'stdout', offset: 0, follow: true }, io),
      );
      return { read, text };
    };
    const followed = ['a', 'c'].map((name) => follow(node(name)));
    await restart(node('a'));
    await restart(node('b'));
    await mesh.whole();
    command.open();
    for (const { read, text } of await Promise.all(followed)) {
      expect(text === ALL, `${text.length} bytes of ${ALL.length}`).toBe(true);
      expect(read).toMatchObject({ ended: true, next_offset: ALL.length, job });
    }
    const record = await node('c').call('wait', { job, wait_ms: null });
    expect(record).toMatchObject({
      reason: 'exited',
      return_code: 3,
      stdout_bytes: ALL.length,
      late: false,
    });
    expect(command.runs()).toBe(1);
  });

  it('a job in the background of a daemon that has gone down is known to the next one', async () => {
    const job = await background(node('a'), jobSpec('echo known', 'b'));
    await node('a').call('wait', { job, wait_ms: null });
    await node('a').call('down', { drain: false });
    await node('a').gone();
    await node('a').begin();
    await mesh.whole();
    for (const name of ['a', 'b', 'c']) {
      const record = await node(name).call('job', { job: job.slice(0, 20) });
      expect(record).toMatchObject({ job, state: 'finished', return_code: 0, origin: 'a' });
    }
  });
});
