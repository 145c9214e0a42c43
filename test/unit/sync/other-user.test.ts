import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const NOBODY = { uid: 65_534, gid: 65_534 };

const temporaryFolder = temporaryFolders();
const asNobody = (command: string, cwd: string): { status: number | null; stdout: string } =>
  spawnSync('/bin/sh', ['-c', command], { cwd, encoding: 'utf8', ...NOBODY });

function setUp(homeMode = 0o711): { root: string; home: string; mesh: RoundTrips } {
  const root = temporaryFolder();
  const home = temporaryFolder();
  chmodSync(home, homeMode);
  sh(
    root,
    'git init -q; mkdir a empty; echo 1 > a/b; ln -s a link; echo : > run; chmod 755 run; git add a; git commit -qm 1',
  );
  return { root, home, mesh: new RoundTrips(join(home, 'below'), NOBODY) };
}

describe('trees of another user', () => {
  it.runIf(thorough)(
    'all that rounds put into the tree of another user belongs to that user, who can work with it',
    async () => {
      const { root, mesh } = setUp();
      const { tree, end } = await mesh.begin(root);
      const owners = spawnSync('find', [tree, '-printf', '%U:%G\\n'], { encoding: 'utf8' }).stdout;
      expect(new Set(owners.trim().split('\n'))).toEqual(new Set(['65534:65534']));

      const line = 'echo 2 > a/b && echo new > c && mkdir d && cat a/b && git add c';
      expect(asNobody(line, tree)).toMatchObject({ status: 0, stdout: '2\n' });
      expect((await end()).changes.returned).toEqual(['.git', 'a/b', 'c', 'd']);

      sh(root, 'echo 3 > a/b');
      await mesh.begin(root);
      expect(statSync(join(tree, 'a/b'))).toMatchObject(NOBODY);
    },
  );

  it.runIf(thorough)(
    'the folders above the tree of another user are closed to that user',
    async () => {
      const { root, home, mesh } = setUp();
      const { tree } = await mesh.begin(root);
      const top = join(home, 'below/executor');

      for (let folder = join(tree, '..'); folder !== top; folder = join(folder, '..')) {
        expect(asNobody(`ls ${folder}`, '/').status).not.toBe(0);
        expect(statSync(folder)).toMatchObject({ uid: 0 });
      }
    },
  );

  it('trees of another user are refused where a folder above keeps that user out', async () => {
    const { root, home, mesh } = setUp(0o700);
    await expect(mesh.begin(root)).rejects.toThrow(`cannot pass through ${home}`);
  });

  it('trees of another user give root no way out: a link in the place of a folder is replaced, not followed', async () => {
    const { root, home, mesh } = setUp();
    const outside = join(home, 'outside');
    mkdirSync(outside);
    writeFileSync(join(outside, 'b'), 'root’s');
    const { tree, tick, end } = await mesh.begin(root);
    asNobody('rm -r a', tree);
    symlinkSync(outside, join(tree, 'a'));
    sh(root, 'echo 2 > a/b');
    await tick();
    await end();
    expect(readFileSync(join(outside, 'b'), 'utf8')).toBe('root’s');
    expect(statSync(join(outside, 'b')).uid).toBe(0);
    expect(readFileSync(join(tree, 'a/b'), 'utf8')).toBe('2\n');
  });
});
