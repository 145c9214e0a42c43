/** Projects on unusual disks, and the room that a project's shelf takes. */
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { MIB } from '../../src/util/units.ts';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { runInProject } from '../fixtures/handed-jobs.ts';
import { lacks } from '../fixtures/needs.ts';
import { startProgram, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { sh } from '../fixtures/round-trips.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

const LIMIT_BYTES = 8 * MIB;
let mesh: TestMesh;
beforeAll(async () => {
  const env = { a: { MESHWORK_WORKSPACES_SHELF_BYTES_MAX: String(LIMIT_BYTES) } };
  mesh = await TestMesh.start(['a', 'b'], { env });
});
afterAll(() => mesh.stop());

function project(root: string, setUp: string): string {
  expect(
    sh('/', `mkdir -p ${root}; cd ${root}; git init -q; ${setUp}; git add -A; git commit -qm 1`)
      .status,
  ).toBe(0);
  return root;
}

const run = (cwd: string, line: string): Promise<RunObject> =>
  runInProject(mesh.node('a'), line, { node: 'b', cwd });

describe('other disks', () => {
  it.skipIf(lacks('FUSE', 'bindfs'))(
    'rounds see what another machine wrote, although lstat is stale',
    async () => {
      const server = mesh.folder('server');
      const disk = mesh.folder('disk');
      const driver = startProgram('bindfs', ['-f', '-o', 'attr_timeout=600', server, disk]);
      onTestFinished(async () => {
        spawnSync('umount', ['--lazy', disk]);
        driver.child.kill('SIGKILL');
        await driver.done;
      });
      await until('the disk is mounted', () => statSync(disk).dev !== statSync(server).dev);
      const root = project(
        join(disk, 'p'),
        'echo old > result.csv; : > empty; echo old > replaced',
      );
      await run(root, 'true');
      for (const name of ['result.csv', 'empty', 'replaced']) statSync(join(root, name));
      sh(
        join(server, 'p'),
        'echo new > result.csv; echo filled > empty; echo other > x; mv x replaced',
      );
      expect((await run(root, 'cat result.csv empty replaced')).stdout).toBe(
        'new\nfilled\nother\n',
      );
    },
  );

  it.skipIf(lacks('a loop device', 'mkfs.ext2'))(
    'rounds serve a project whose listings have no file types',
    async () => {
      const image = join(mesh.folder('image'), 'ext2');
      const disk = mesh.folder('untyped');
      writeFileSync(image, '');
      truncateSync(image, 16 * MIB);
      execFileSync('mkfs.ext2', ['-q', '-O', '^filetype', image]);
      execFileSync('mount', ['-o', 'loop', image, disk]);
      onTestFinished(() => void spawnSync('umount', ['--lazy', disk]));
      const root = project(join(disk, 'p'), 'mkdir d; echo 1 | tee a c d/é');
      const ran = await run(
        root,
        'cat d/é; rm -r d; echo 2 > b; git -c user.name=u -c user.email=u@x commit -qam 2',
      );
      expect(ran.error).toBeUndefined();
      expect(ran.stdout).toBe('1\n');
      expect(ran.notices).toEqual([]);
      expect(sh(root, 'ls; git log --format=%s').stdout).toBe('a\nb\nc\n2\n1\n');
    },
  );
});

describe('the limit of the shelf', () => {
  /** Beside the contents, a store has a few small records. */
  const RECORDS_BYTES_MAX = MIB / 4;
  const STORE_BYTES_MAX = LIMIT_BYTES + RECORDS_BYTES_MAX;
  async function storeOf(root: string) {
    const { projects = [] } = await mesh.node('a').call('workspaces', {});
    return projects.find((one) => one.root === root) ?? expect.unreachable(`${root} is not listed`);
  }

  /** Five commands each replace four files, which together have nearly half of the limit. */
  const overfilledBySmallFiles = sharedRun(async () => {
    const root = project(mesh.folder('small'), 'echo 1 > a');
    const notices: string[] = [];
    const bytesAfterRounds: number[] = [];
    for (let round = 0; round < 5; round++) {
      const ran = await run(root, 'for n in 1 2 3 4; do head -c 900000 /dev/urandom > f$n; done');
      notices.push(...ran.notices);
      bytesAfterRounds.push((await storeOf(root)).bytes);
    }

    const newest = readFileSync(join(root, 'f1'));
    await mesh.node('a').must(['undo'], { cwd: root });
    const isUndone = !readFileSync(join(root, 'f1')).equals(newest);

    const listed = await mesh.node('a').must(['workspaces']);
    await mesh.node('a').must(['workspaces', 'rm']);
    return {
      notices,
      bytesAfterRounds,
      isUndone,
      listed,
      bytesAfterRm: (await storeOf(root)).bytes,
    };
  });

  it('the limit of the shelf holds after each round with small files', async () => {
    const { notices, bytesAfterRounds } = await overfilledBySmallFiles();
    expect(Math.max(...bytesAfterRounds)).toBeLessThan(STORE_BYTES_MAX);
    expect(notices.join()).toContain('dropped the saved versions of');
  });

  it('the last job can be undone although the shelf has let go of earlier ones', async () => {
    expect((await overfilledBySmallFiles()).isUndone).toBe(true);
  });

  it('`workspaces` shows the room that a shelf takes', async () => {
    expect((await overfilledBySmallFiles()).listed).toMatch(/^small-\w+ +[\d.]+ MiB /m);
  });

  it('`workspaces rm` frees the room that a shelf takes', async () => {
    expect((await overfilledBySmallFiles()).bytesAfterRm).toBeLessThan(RECORDS_BYTES_MAX);
  });

  it('a small change of a file that exceeds the limit of the shelf is undone and applied within that limit', async () => {
    const root = project(mesh.folder('large'), 'echo 1 > a');
    const old = drawBytes(2 * LIMIT_BYTES);
    writeFileSync(join(root, 'data'), old, { flag: 'wx' });
    const { job_id: job } = await run(
      root,
      'printf xy | dd of=data bs=1 seek=5000000 conv=notrunc',
    );
    const changed = readFileSync(join(root, 'data'));
    expect(changed.equals(old)).toBe(false);
    expect((await storeOf(root)).bytes).toBeLessThan(STORE_BYTES_MAX);
    for (const [verb, wanted] of [
      ['undo', old],
      ['apply', changed],
    ] as const) {
      await mesh.node('a').must([verb, job], { cwd: root });
      expect(readFileSync(join(root, 'data')).equals(wanted), verb).toBe(true);
      expect((await storeOf(root)).bytes, verb).toBeLessThan(STORE_BYTES_MAX);
    }
  });

  /** Two commands each write a hook, which is held. Together they exceed the shelf's limit. */
  const overfilledByHeldFiles = sharedRun(async () => {
    const root = project(mesh.folder('held'), 'echo 1 > a');
    const writeHook = (name: string): Promise<RunObject> =>
      run(root, `mkdir -p .husky; head -c 5000000 /dev/urandom > .husky/${name}`);

    const first = await writeHook('first');
    await mesh.node('a').must(['workspaces', 'rm']);
    const afterPlainRm = await storeOf(root);

    const second = await writeHook('second');
    const afterSecond = await storeOf(root);
    await mesh.node('a').must(['workspaces', 'rm', afterSecond.name, '--force']);
    return { first, afterPlainRm, second, afterSecond, afterNamedRm: await storeOf(root) };
  });

  it('no later command pushes a held change off the shelf', async () => {
    const { first, second, afterSecond } = await overfilledByHeldFiles();
    expect(afterSecond.waiting).toEqual([first.job_id, second.job_id]);
  });

  it('`workspaces rm` keeps a held change unless it is given the name of the project', async () => {
    const { first, afterPlainRm, afterNamedRm } = await overfilledByHeldFiles();
    expect(afterPlainRm.waiting).toEqual([first.job_id]);
    expect(afterNamedRm.waiting).toEqual([]);
  });
});
