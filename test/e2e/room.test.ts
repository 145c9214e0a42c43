/** What meshwork keeps on a small disk, and how `prune` frees it. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Check } from '../../src/protocol/doctor.ts';
import { MIB } from '../../src/util/units.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { CLI, PATIENT, type Running, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const DISK_MIB = 32;
/** The reserve is a sixteenth of the disk. Writers check only now and then, so they use a little. */
const LEFT_BYTES_MIN = (0.7 * DISK_MIB * MIB) / 16;

let mesh: TestMesh;
/** Keeps tower's mount namespace, in which its jobs and trees share one small disk. */
let holder: Running;

beforeAll(async () => {
  const mountsIn = (root: string): string =>
    `cd ${root} && mkdir disk && mount -t tmpfs -o size=${DISK_MIB}m tmpfs disk &&
    for name in jobs workspaces; do
      mkdir -p disk/$name tower/$name && mount --bind disk/$name tower/$name
    done; exec "$@"`;
  const unshare = ['unshare', '--mount', '--propagation', 'private', 'sh', '-c'];
  mesh = await TestMesh.start(['desk', 'tower'], {
    env: { desk: PATIENT, tower: PATIENT },
    launcherOf: (root) => ({ tower: [...unshare, mountsIn(root), 'sh'] }),
  });
  const target = `--target=${mesh.node('tower').pid}`;
  holder = startProgram('nsenter', [target, '--mount', 'sleep', '600']);
});
afterAll(async () => {
  holder.child.kill();
  await mesh.stop();
});

const enter = (): string[] => [`--target=${holder.child.pid}`, '--mount'];
/** Runs a line on tower's machine, in the folder around its disk. `mw` is its meshwork. */
function onTower(line: string): string {
  const mw = `mw() { '${process.execPath}' '${CLI}' --home tower "$@"; }`;
  const words = [...enter(), 'sh', '-c', `cd ${mesh.root}; ${mw}; ${line}`];
  return execFileSync('nsenter', words, { encoding: 'utf8' });
}
const freeBytes = (): number => Number(onTower('df -B1 --output=avail disk | tail -1'));
const fillDisk = (): string => onTower('cat /dev/zero >> disk/filler 2>&- || true');
const hasLog = (job: string): boolean => onTower('ls disk/jobs').includes(job);
const treeNames = (): string[] =>
  onTower('ls disk/workspaces/for/p*/1 2>&- || true').match(/^\w+$/gm)?.toSorted() ?? [];

const print = (mib: number): string => `head -c ${mib * MIB} /dev/zero`;
async function submit(line: string): Promise<string> {
  const words = ['run', '--on', 'tower', '--no-sync', '--background', '--', line];
  return (await mesh.node('desk').must(words)).trim();
}
const isFetched = (job: string): boolean =>
  onTower('cat disk/jobs/executor.journal').includes(`"acked","job":"${job}"`);
async function ended(line: string): Promise<string> {
  const job = await submit(line);
  await until('desk has the result', () => isFetched(job));
  return job;
}

async function runInProject(name: string, line: string): Promise<void> {
  const cwd = mesh.folder(name);
  writeTree(cwd, { '.meshworkignore': 'results/\n', source: 'x'.repeat(MIB) });
  await mesh.node('desk').must(['run', '--on', 'tower', '--', line], { cwd });
}

async function diskCheckOfTower(): Promise<Check | undefined> {
  const { stdout } = await mesh.node('desk').run(['doctor', '--json']);
  const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
  return checks.find(({ node, name }) => node === 'tower' && name === 'disk');
}

const step = stepsInOrder();

const afterLargeOutputs = step(async () => {
  const read = (job: string) => mesh.node('desk').run(['logs', job]);
  const unread = await ended('echo result');
  const oldest = await ended(print(12));
  await read(oldest);
  const older = await ended(print(12));
  await read(older);
  const { stdout } = await read(await ended(print(12)));
  const kept = [oldest, older].map(hasLog);
  return { kept, keptUnread: hasLog(unread), newestBytes: stdout.byteLength };
});

it('the output of a job is kept whole on a disk that old output has filled', async () => {
  expect((await afterLargeOutputs()).newestBytes).toBe(12 * MIB);
});

it('only the oldest output goes to make room', async () => {
  expect((await afterLargeOutputs()).kept).toEqual([false, true]);
});

it('the output of a background job that nobody has read stays although room is short', async () => {
  expect((await afterLargeOutputs()).keptUnread).toBe(true);
});

const afterLargeCall = step(async () => {
  const cwd = mesh.folder('agent');
  const words = ['nsenter', ...enter(), `--wd=${cwd}`];
  const session = await McpSession.start(mesh.node('tower').home, cwd, {}, words);
  const { text } = await session.call('offload_to', {
    command: print(DISK_MIB + 8),
    node_id: 'desk',
    sync: false,
  });
  await session.close();
  return { text: text.slice(0, 1000), copies: onTower('ls -A disk/jobs/mcp-output') };
});

it("no copy stays of an MCP call's output that does not fit, and the result names `prune`", async () => {
  const { text, copies } = await afterLargeCall();
  expect(copies).toBe('');
  expect(text).toMatch(/could not be kept here.*prune --yes/);
});

const afterSmallOutputs = step(async () => {
  onTower(`${print(DISK_MIB - 4)} > disk/filler || true`);
  const items = Array.from({ length: 60 }, (_, index) => String(index));
  const map = ['map', '--on', 'tower', '--no-sync', '--', 'head -c 60000 /dev/zero; : {}', ':::'];
  await mesh.node('desk').must([...map, ...items]);
  const bytes = freeBytes();
  onTower('rm disk/filler');
  return bytes;
});

it('many short outputs leave the reserve, too', async () => {
  expect(await afterSmallOutputs()).toBeGreaterThan(LEFT_BYTES_MIN);
});

const pruned = step(async () => {
  await runInProject('spare', 'true');
  await runInProject('precious', 'mkdir results; echo 1 > results/only');
  const old = await ended(print(8));
  const wait = (name: string): string =>
    `echo begun; until [ -e ${mesh.root}/${name} ]; do sleep 0.1; done`;
  const running = await submit(wait('never'));
  const unfetched = await submit(wait('go'));
  await until('both jobs run', () => hasLog(running) && hasLog(unfetched));

  const deskPid = (await mesh.node('desk').status()).daemon_pid;
  process.kill(deskPid, 'SIGSTOP');
  try {
    writeFileSync(join(mesh.root, 'go'), '');
    await until('the job has ended', () => !onTower('ls tower/runner-jobs').includes(unfetched));
    fillDisk();
    const shown: unknown = JSON.parse(onTower('mw prune --json'));
    const freeWhenShown = freeBytes();
    onTower('mw prune --yes');
    const logs = { old: hasLog(old), running: hasLog(running), unfetched: hasLog(unfetched) };
    return { shown, freeWhenShown, logs, trees: treeNames() };
  } finally {
    process.kill(deskPid, 'SIGCONT');
    writeFileSync(join(mesh.root, 'never'), '');
  }
});

it('`prune` without --yes shows what is spare by kind, and removes nothing', async () => {
  const { shown, freeWhenShown } = await pruned();
  const atLeast = (bytes: number): unknown => expect.toSatisfy((spare: number) => spare >= bytes);
  expect(shown).toMatchObject({
    removed: false,
    kinds: expect.arrayContaining([
      expect.objectContaining({ kind: 'output', spare_bytes: atLeast(8 * MIB) }),
      expect.objectContaining({ kind: 'trees', count: 2, spare_bytes: atLeast(MIB) }),
    ]),
  });
  expect(freeWhenShown).toBeLessThan(MIB);
});

it('`prune --yes` keeps the output of a running job, and what an origin has yet to fetch', async () => {
  expect((await pruned()).logs).toEqual({ old: false, running: true, unfetched: true });
});

it('`prune --yes` removes a spare tree from a full disk, and keeps one with an only copy', async () => {
  expect((await pruned()).trees).toEqual(['precious']);
});

const examined = step(async () => {
  await mesh.linked();
  fillDisk();
  const whileFull = await diskCheckOfTower();
  onTower('rm disk/filler');
  return { whileFull, withRoom: await diskCheckOfTower() };
});

it('`doctor` finds a fault while the disk of a peer is full, and only then', async () => {
  const { whileFull, withRoom } = await examined();
  expect(whileFull).toMatchObject({ ok: false, remedy: 'on tower: meshwork prune --yes' });
  expect(withRoom).toBeUndefined();
});

const prunedWhileDown = step(async () => {
  await runInProject('again', 'true');
  const job = await ended(print(4));
  await mesh.node('tower').down();
  fillDisk();
  onTower('mw prune --yes');
  return { hasLog: hasLog(job), trees: treeNames() };
});

it('`prune --yes` works on a full disk without a daemon', async () => {
  expect(await prunedWhileDown()).toEqual({ hasLog: false, trees: ['precious'] });
});
