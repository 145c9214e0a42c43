import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { decodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import { DAY_MS, MeshError } from '../../../src/util/index.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const SECOND_MS = 1000;
/** After so long without changes, rounds are left out for several seconds in a row. */
const IDLE_SECONDS = 20;

const temporaryFolder = temporaryFolders();
beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
afterEach(() => void vi.useRealTimers());

const opOf = (call: Uint8Array): string =>
  (decodeCallFrame(call).value as { call: { op: string } }).call.op;

const roundsAmong = (calls: readonly string[]): number =>
  calls.filter((op) => op === 'look').length;

async function liveJob() {
  const root = join(temporaryFolder(), 'project');
  const stores = temporaryFolder();
  sh('/', `git init -q -b main ${root}; cd ${root}; echo 1 > a; git add .; git commit -qm 1`);
  const mesh = new RoundTrips(stores);
  const job = await mesh.begin(root, { isLive: true });

  const calls: string[] = [];
  mesh.link = (call, serve) => {
    calls.push(opOf(call));
    return serve(call);
  };
  /** @returns the calls that the node has got meanwhile */
  async function pass(seconds: number): Promise<string[]> {
    for (let second = 0; second < seconds; second++) {
      vi.advanceTimersByTime(SECOND_MS);
      await job.tick();
    }
    return calls.splice(0);
  }
  /** Waits for a tick without a round that follows one with a round, so that none is due soon. */
  async function rest(): Promise<void> {
    await pass(IDLE_SECONDS);
    for (let ticks = 0; ticks < 10 * IDLE_SECONDS; ticks++) {
      const hadRound = (await pass(1)).includes('look');
      if (hadRound && !(await pass(1)).includes('look')) return;
    }
    throw new Error('no round was left out');
  }
  return { ...job, root, stores, mesh, pass, rest };
}

describe.runIf(process.platform === 'linux')('while a live job changes nothing', () => {
  it('there are two rounds a minute', async () => {
    const { pass } = await liveJob();
    await pass(150);
    expect(roundsAmong(await pass(60))).toBe(2);
  });

  it('neither node writes to its disk between them', async () => {
    const { stores, rest, pass } = await liveJob();
    const stored = (): string[] =>
      readdirSync(stores, { recursive: true, encoding: 'utf8' }).map((path) => {
        const { size, ctimeMs } = statSync(join(stores, path));
        return `${path} ${size} ${ctimeMs}`;
      });
    await rest();
    const before = stored();
    await pass(1);
    expect(stored()).toEqual(before);
  });

  it.each([
    { from: 'root', to: 'tree', change: 'echo new > a', show: 'cat a' },
    { from: 'tree', to: 'root', change: 'echo new > b', show: 'cat b' },
    { from: 'root', to: 'tree', change: 'git tag new', show: 'git tag' },
    { from: 'tree', to: 'root', change: 'git tag new', show: 'git tag' },
  ] as const)('`$change` in the $from travels at once', async ({ from, to, change, show }) => {
    const job = await liveJob();
    await job.rest();
    sh(job[from], change);
    await job.pass(1);
    expect(sh(job[to], show).stdout).toBe('new\n');
  });

  it('another command still gets its round', async () => {
    const { mesh, root, rest, pass } = await liveJob();
    await rest();
    await mesh.begin(root);
    expect(await pass(0)).toContain('look');
  });

  it('a lost link is reported', async () => {
    const { mesh, rest, tick } = await liveJob();
    await rest();
    mesh.link = () => Promise.reject(new MeshError('job_unreachable', 'the link is down'));
    expect((await tick()).fault).toMatchObject({ code: 'away' });
  });

  it('a database that stays open lets rounds rest, and comes home once it is closed', async () => {
    const { root, tree, rest, pass } = await liveJob();
    const line = 'exec 3> app.db; echo SQLite format 3 >&3; echo > app.db-wal; echo open; read _';
    const service = spawn('sh', ['-c', line], { cwd: tree });
    onTestFinished(() => void service.kill());
    await once(service.stdout, 'data');
    await rest();
    expect(existsSync(join(root, 'app.db'))).toBe(false);

    service.kill();
    await once(service, 'exit');
    await pass(30);
    expect(readFileSync(join(root, 'app.db'), 'utf8')).toContain('SQLite');
  });

  it('the agreed state outlasts the days for which unused projects are kept', async () => {
    const { mesh, stores, tick } = await liveJob();
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 30 * DAY_MS });
    await tick();
    await mesh.sweep(7);
    expect(sh(stores, 'find -L origin -name agreed').stdout).not.toBe('');
  });
});
