/**
 * A folder of dependencies is a node's own install only by the record of who has made it. All
 * others follow the rules of any ignored folder.
 */
import { hash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { NodeName, PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';

const inProcess = new RoundsInProcess();
const IGNORED = { '.gitignore': 'vendor\nnode_modules\n.venv\n' };

const writes = (path: string, text: string): string =>
  `mkdir -p "$(dirname ${path})"; echo ${text} > ${path}`;

/** Asks the node to remove its spare trees, and gives what has kept the project's. */
async function onlyCopiesOn(stage: RoundsInProcess | RoundsMesh, node: NodeName, p: PlayedProject) {
  await stage.node(node).call('workspaces_rm', { names: [] });
  const { workspaces } = await stage.node(node).call('workspaces', {});
  const kept = workspaces.find(({ root }) => root === p.root);
  return kept === undefined ? [] : kept.only_copies;
}

async function differencesByCheck(stage: RoundsInProcess | RoundsMesh, p: PlayedProject) {
  const { trees } = await stage.node('here').call('workspaces_check', { cwd: p.root });
  return trees.flatMap(({ differences }) => differences);
}

describe('dependencies that travel', () => {
  it.each(['vendor', 'node_modules', 'pk/a/node_modules'])(
    'what overlapping jobs on two nodes write into a new %s all comes home',
    async (folder) => {
      const p = await inProcess.project(IGNORED);
      const first = await p.start('n1');
      const second = await p.start('n2');
      await first.line(writes(`${folder}/lib1/x`, 'one'));
      await second.line(writes(`${folder}/lib2/x`, 'two'));
      await first.end();
      await second.end();
      await p.expectAsIfAllRanHere();
    },
  );

  it('a new install here reaches a node where a server keeps a cache in the old one', async () => {
    const p = await inProcess.project({ ...IGNORED, 'node_modules/dep/index.js': 'old\n' });
    const server = await p.start('n1');
    await server.only(writes('node_modules/.vite/deps', 'cache'));
    await p.here.only('rm -rf node_modules');
    await server.round();
    await p.here.only(writes('node_modules/dep/index.js', 'new'));
    expect((await p.play('n1', 'cat node_modules/dep/index.js')).stdout).toBe('new\n');
  });

  it("a package's first install reaches a busy node that has only a cache in that folder", async () => {
    const p = await inProcess.project({ ...IGNORED, 'pk/a/package.json': '{}' });
    await p.play('n1', writes('pk/a/node_modules/.vite/results', 'cache'));
    await p.start('n1');
    await p.here.only(writes('pk/a/node_modules/dep/version', '2'));
    expect((await p.play('n1', 'cat pk/a/node_modules/dep/version')).stdout).toBe('2\n');
  });

  it("a project's first .venv reaches a node on which a job runs", async () => {
    const p = await inProcess.project(IGNORED);
    await p.start('n1');
    await p.here.only(writes('.venv/bin/tool', 'new'));
    expect((await p.play('n1', 'cat .venv/bin/tool')).stdout).toBe('new\n');
  });

  it('a job that began before the first .venv brings home what it writes into that', async () => {
    const p = await inProcess.project(IGNORED);
    const older = await p.start('n1');
    await p.here.line(writes('.venv/bin/tool', 'new'));
    await p.run('n1', 'true');
    await older.line(writes('.venv/lib/added', 'there'));
    await older.end();
    expect(p.text('.venv/lib/added')).toBe('there\n');
  });

  it('dependencies that are no longer left out reach the next command, although a result lies in their place', async () => {
    const p = await inProcess.project({
      ...IGNORED,
      '.meshworkignore': 'node_modules\n',
      '.meshwork.toml': '[prepare]\nrun = false\n',
      'node_modules/dep/index.js': 'mine\n',
    });
    await p.play('n1', writes('node_modules/result', 'only'));
    await p.here.only('rm .meshworkignore .meshwork.toml');
    expect((await p.play('n1', 'cat node_modules/dep/index.js')).stdout).toBe('mine\n');
  });

  it('an install there comes home although a tool here has made a cache in its folder', async () => {
    const p = await inProcess.project(IGNORED);
    const install = await p.start('n1');
    await install.line(writes('node_modules/dep/index.js', 'there'));
    await p.here.line(writes('node_modules/.cache/tool/a', 'here'));
    await install.end();
    await p.expectAsIfAllRanHere();
  });

  it('a .venv that is deleted here goes there, too, with its caches', async () => {
    const p = await inProcess.project({ ...IGNORED, '.venv/lib/a.py': '' });
    await p.run('n1', writes('.venv/lib/__pycache__/a.pyc', 'cache'));
    await p.here.only('rm -r .venv');
    expect((await p.play('n1', 'ls -A')).stdout).not.toContain('.venv');
  });
});

describe('dependencies that stay on their node', () => {
  const NPM_CI = `${writes('node_modules/dep/package.json', '{}')}; echo {} > node_modules/.package-lock.json`;

  it.each(['vendor/lib/x', 'node_modules/result', '.venv/result'])(
    'the result of a command names what it has written to %s',
    async (path) => {
      const p = await inProcess.project(IGNORED);
      const { changes } = await p.run('mac', writes(path, 'four'));
      expect(changes?.left_there).toEqual([{ path: path.split('/')[0], files: 1, bytes: 5 }]);
    },
  );

  it('`--out` of one file does not call the packages beside it installed only there', async () => {
    const p = await inProcess.project({
      ...IGNORED,
      '.meshwork.toml': '[prepare]\nrun = false\n',
      'node_modules/dep/package.json': '{}',
    });
    await p.play('mac', NPM_CI);
    const sync = { outputs: ['node_modules/result'] };
    const { notices } = await p.play('mac', writes('node_modules/result', 'only'), { sync });
    expect(notices).toEqual([]);
  });

  it('what a command has written there keeps its tree, also beside a lockfile', async () => {
    const p = await inProcess.project({ ...IGNORED, 'composer.json': '{}', 'composer.lock': '{}' });
    await p.run('mac', writes('vendor/result', 'only'));
    expect(await onlyCopiesOn(inProcess, 'mac', p)).toEqual(['vendor']);
  });

  it('what the package manager of a command has installed does not keep its tree', async () => {
    const p = await inProcess.project(IGNORED);
    await p.run('mac', `${NPM_CI}; ${writes('node_modules/.cache/a', 'cache')}`);
    expect(await onlyCopiesOn(inProcess, 'mac', p)).toEqual([]);
  });

  it('the package manager of a later command does not make an earlier result its own', async () => {
    const p = await inProcess.project(IGNORED);
    await p.run('mac', writes('node_modules/result', 'only'));
    await p.run('mac', NPM_CI);
    const { changes } = await p.run('mac', 'true');
    expect(changes?.left_there).toEqual([]);
    expect(await onlyCopiesOn(inProcess, 'mac', p)).toEqual(['node_modules']);
  });

  it.each([
    { result: 'node_modules/results/x', install: NPM_CI },
    { result: '.venv/lib/x', install: writes('.venv/lib/dep.dist-info/RECORD', 'dep.py,,') },
  ])('an install later in the same command does not make $result its own', async (row) => {
    const p = await inProcess.project(IGNORED);
    const { changes } = await p.run('mac', `${writes(row.result, 'only')}; ${row.install}`);
    expect(changes?.left_there).toMatchObject([{ files: 1 }]);
  });

  it.each([
    { fate: 'is linked elsewhere', afterwards: 'ln dep.py link; rm link', onlyCopies: [] },
    { fate: 'is edited', afterwards: 'echo two > dep.py', onlyCopies: ['.venv'] },
  ])(
    "a package's file that $fate after its RECORD leaves $onlyCopies as only copies",
    async (row) => {
      const p = await inProcess.project(IGNORED);
      const record = `dep.py,sha256=${hash('sha256', 'one\n', 'base64url')},4`;
      const install = `${writes('dep.py', 'one')}; ${writes('dep.dist-info/RECORD', record)}`;
      const nextTick =
        'until touch tick && [ "$(find tick -newer dep.dist-info/RECORD)" ]; do :; done; rm tick';
      const line = `mkdir -p .venv/lib; cd .venv/lib; ${install}; ${nextTick}; ${row.afterwards}`;
      const { changes } = await p.run('mac', line);
      expect(changes?.left_there).toHaveLength(row.onlyCopies.length);
      expect(await onlyCopiesOn(inProcess, 'mac', p)).toEqual(row.onlyCopies);
    },
  );

  it('`workspaces check` knows that a command has made a folder of dependencies there', async () => {
    const p = await inProcess.project(IGNORED);
    await p.run('mac', NPM_CI);
    expect(await differencesByCheck(inProcess, p)).toMatchObject([{ reason: 'made_there' }]);
  });

  it('`workspaces check` finds a fault in a folder of dependencies that no record knows', async () => {
    const p = await inProcess.project(IGNORED);
    await p.run('mac', 'true');
    await p.stranger('mac', writes('node_modules/dep/index.js', 'planted'));
    expect(await differencesByCheck(inProcess, p)).toMatchObject([
      { reason: null, disproved: 'dependency' },
    ]);
    await p.stranger('mac', 'rm -r node_modules');
  });

  it('what a command has written into a .venv there is held when one from here takes its place', async () => {
    const p = await inProcess.project(IGNORED);
    await p.run(
      'n1',
      `${writes('.venv/lib/old.py', 'old')}; ${writes('.venv/lib/old.dist-info/RECORD', 'old.py,,')}`,
    );
    await p.run('n1', writes('.venv/result', 'only'));
    await p.here.only(writes('.venv/lib/new.py', 'new'));
    const next = await p.play('n1', 'find .venv -type f');
    expect(next.stdout).toBe('.venv/lib/new.py\n');

    for (const job of p.jobsToApply) await p.apply(job);
    expect(p.text('.venv/result')).toBe('only\n');
    expect(p.text('.venv/lib/old.py')).toBeNull();
  });
});

describe("a node's own install", () => {
  const mesh = new RoundsMesh(['mac']);
  const INSTALL = `ls lock || exit; rm -rf node_modules; ${writes('node_modules/dep/version', '$(cat lock)')}`;
  const PREPARED = {
    ...IGNORED,
    lock: '1\n',
    '.meshwork.toml': `[prepare]\nrun = '''${INSTALL}'''\ninputs = ["lock"]\nmakes = ["node_modules"]\n`,
  };
  const USES = 'cat node_modules/dep/version';

  it('an install that no command has written to goes with its tree', async () => {
    const p = await mesh.project(PREPARED);
    expect(await p.play('mac', USES)).toMatchObject({ stdout: '1\n', changes: { left_there: [] } });
    expect(await onlyCopiesOn(mesh, 'mac', p)).toEqual([]);
  });

  it.each(['node_modules/result', 'node_modules/dep/version'])(
    'an install in which a command has written %s keeps its tree',
    async (path) => {
      const p = await mesh.project(PREPARED);
      await p.play('mac', `${USES}; echo only >> ${path}`);
      expect(await onlyCopiesOn(mesh, 'mac', p)).toHaveLength(1);
    },
  );

  it('many files that were sent for a command whose install has failed do not keep their tree', async () => {
    const p = await mesh.project(PREPARED);
    await p.play('mac', USES);
    // More than the 1024 paths beyond which a tree's first record waits for the end of its job.
    await p.here.only('rm lock; mkdir many; for name in $(seq 1100); do echo > many/$name; done');
    const { error } = await p.play('mac', USES);
    expect(error?.message).toContain('lock');
    expect(await onlyCopiesOn(mesh, 'mac', p)).toEqual([]);
  });

  it("`workspaces check` calls a node's install due once its lockfile has changed", async () => {
    const p = await mesh.project(PREPARED);
    await p.play('mac', USES);
    expect(await differencesByCheck(mesh, p)).toMatchObject([
      { path: 'node_modules', reason: 'dependency' },
    ]);
    await p.play('mac', 'echo 2 > lock');
    expect(await differencesByCheck(mesh, p)).toMatchObject([
      { path: 'node_modules', reason: 'install_due' },
    ]);
  });

  it('the next install moves what a command has written to a place that a notice names', async () => {
    const p = await mesh.project(PREPARED);
    await p.play('mac', `${USES}; echo only > node_modules/result`);
    await p.here.only('echo 2 > lock');
    const { stdout, notices } = await p.play('mac', `${USES}; ls node_modules`);
    expect(stdout).toBe('2\ndep\n');

    const kept = /\(node_modules\/result\); it is kept in (.*) until/.exec(notices.join('\n'))?.[1];
    expect((await p.play('mac', `cat '${kept}/node_modules/result'`)).stdout).toBe('only\n');
  });
});
