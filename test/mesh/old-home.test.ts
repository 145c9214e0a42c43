import { readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { resolveHome } from '../../src/settings/home-paths.ts';
import { removeHome } from '../../src/settings/remove-home.ts';
import { HashCache } from '../../src/sync/scan/hash-cache.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import {
  restoreHomes,
  STORED_RELEASES,
  type StoredHomes,
  TIMED_LINE,
} from '../fixtures/stored-homes.ts';
import { treeAt } from '../fixtures/tree-places.ts';

/** These kept held changes in packs, and had no shelf. */
const WITH_PACKS = ['protocol-1', 'protocol-2'];
/** Otherwise what is stored would expire a week after it was made. */
const KEEPS_ALL = { MESHWORK_JOBS_KEEP_DAYS: '3650', MESHWORK_WORKSPACES_KEEP_DAYS: '3650' };

function noteAsScanned(tree: string, path: string): void {
  const cache = new HashCache(`${dirname(tree)}.slot/look`);
  cache.set(path, statSync(join(tree, path)), 0, null, null);
  cache.flush();
}

/**
 * What users cannot make again is there after an upgrade. `scripts/store-homes.mjs` shows what each
 * release has done in its homes.
 */
describe.each(STORED_RELEASES)('the homes that %s has left', (release) => {
  const hasPacks = WITH_PACKS.includes(release);
  let mesh: TestMesh;
  let desk: TestNode;
  let tower: TestNode;
  let jobs: StoredHomes['jobs'];
  let said: StoredHomes['said'];
  let auditLog: string;
  let project: string;

  const read = (...path: readonly string[]): string => readFileSync(join(...path), 'utf8');
  const apply = (node: TestNode, job: string) => node.call('apply', { job });
  const unpacked = (node: TestNode, job: string): string =>
    join(node.home, 'workspaces/unpacked-changes', `${job}.1`);

  beforeAll(async () => {
    mesh = await TestMesh.start(['desk', 'tower'], {
      pair: false,
      env: { desk: KEEPS_ALL, tower: KEEPS_ALL },
      prepare: async (unstarted) => {
        desk = unstarted.node('desk');
        tower = unstarted.node('tower');
        const ports = { desk: await desk.reservePort(), tower: await tower.reservePort() };
        const stored = restoreHomes(release, unstarted.root, ports);
        ({ jobs, said } = stored);
        auditLog = stored.entries.find(({ path }) => path === 'tower/audit.log')?.text ?? '';
      },
    });
    project = mesh.folder('project');
    await mesh.linked();
  });
  afterAll(() => mesh.stop());

  it('the identity and the mesh are the same', async () => {
    expect(await desk.status()).toMatchObject(said.status);
  });

  it('no node calls anything damaged or unknown', async () => {
    for (const node of mesh.nodes) {
      expect((await node.status()).notices.join('\n')).not.toMatch(/damaged|cannot|unknown|copy/);
      expect(read(node.home, 'daemon.log')).not.toMatch(/damaged|malformed|cannot be read/);
    }
  });

  it('the settings stay', () => {
    expect(read(desk.home, 'config.toml')).toContain('keep_max = 77');
  });

  it('decisions about secrets stay', async () => {
    expect(await desk.json(['secrets'], { cwd: project })).toMatchObject({ files: said.secrets });
  });

  it('ended jobs are listed as they were', async () => {
    const listed = (await desk.json(['jobs', '--all'])) as { jobs: { job_id: string }[] };
    expect(listed.jobs.filter(({ job_id }) => job_id !== jobs.uncollected)).toEqual(said.jobs);
  });

  it('the output of ended jobs stays, here and on the other node', async () => {
    const outputs = await Promise.all([
      desk.must(['logs', '--stream', 'stdout', jobs.ended]),
      desk.must(['logs', '--stream', 'stderr', jobs.ended]),
      desk.must(['logs', jobs.cancelled]),
    ]);
    expect(outputs).toEqual(['out\n', 'err\n', said.output]);
  });

  it('it is still known how long commands take', async () => {
    const report = await desk.json(['explain', '--', TIMED_LINE], { cwd: project });
    expect(report).toMatchObject({ expected: { ...said.expected, source: 'history' } });
  });

  it('the audit log stays, and goes on without a gap', async () => {
    expect(await tower.json(['audit'])).toMatchObject({ ok: true });
    if (auditLog !== '') expect(read(tower.home, 'audit.log')).toContain(auditLog);
  });

  it('a job’s version of a file that changed here is kept aside', () => {
    expect(read(desk.home, 'conflicts', jobs.conflict, 'mine.txt')).toBe('theirs\n');
  });

  function testShelf(): void {
    it('a job that ended while its origin was away brings its changes home', async () => {
      expect((await desk.run(['wait', jobs.uncollected])).code).toBe(0);
      expect(read(project, 'made.txt')).toBe('made\n');
    });

    it('held changes are applied', async () => {
      await apply(desk, jobs.held);
      expect(read(project, '.envrc')).toBe('export A=1\n');
      await apply(tower, jobs.ofTower);
      expect(read(mesh.folder('spare'), '.mcp.json')).toBe('{}\n');
    });

    it('the changes of a cancelled job are applied, and its advice goes', async () => {
      expect((await apply(desk, jobs.cancelled)).changes.deleted).toEqual(['other.txt']);
      expect(read(project, 'link')).toBe('late\n');
      const { notices } = await desk.call('job', { job: jobs.cancelled });
      expect(notices.join('\n')).not.toContain('apply');
    });

    it('what a job has changed is undone', async () => {
      await desk.call('undo', { job: jobs.undone, cwd: project });
      expect(read(project, 'undone.txt')).toBe('first\n');
    });
  }

  function testPacks(): void {
    it('`apply` says on which node the changes are of a job that ended while its origin was away', async () => {
      await desk.call('wait', { job: jobs.uncollected, wait_ms: null });
      await expect(apply(desk, jobs.uncollected)).rejects.toThrow('has stayed on tower');
    });

    it('`workspaces` there names the folder that has them', async () => {
      expect(await tower.must(['workspaces'])).toContain(unpacked(tower, jobs.uncollected));
      expect(read(unpacked(tower, jobs.uncollected), 'files/made.txt')).toBe('made\n');
    });

    it('`apply` says where held changes are, and they are there', async () => {
      await expect(apply(desk, jobs.held)).rejects.toThrow(unpacked(desk, jobs.held));
      expect(read(unpacked(desk, jobs.held), 'files/.envrc')).toBe('export A=1\n');
    });

    it('the changes of a cancelled job are plain files, with a list of what it deleted', async () => {
      // The first release fetched them only for `apply`.
      const keeper = release === 'protocol-1' ? tower : desk;
      await keeper.call('workspaces', {});
      expect(read(unpacked(keeper, jobs.cancelled), 'files/link')).toBe('late\n');
      expect(read(unpacked(keeper, jobs.cancelled), 'deleted.txt')).toBe('other.txt\n');
    });

    it('unpacked changes count as work that `uninstall` would lose', async () => {
      const { losses } = await tower.call('workspaces', { proves: true });
      expect(losses?.join('\n')).toContain(unpacked(tower, jobs.uncollected));
    });
  }

  describe('changes that wait', hasPacks ? testPacks : testShelf);

  it('the project goes on in its tree', async () => {
    const tree = treeAt(tower, project) ?? 'no tree';
    const line = 'cat mine.txt; echo new > new.txt';
    expect(await desk.must(['run', '--on', 'tower', '--', line], { cwd: project })).toBe('mine\n');
    expect([read(project, 'new.txt'), read(tree, 'new.txt')]).toEqual(['new\n', 'new\n']);
  });

  it('a clean-up keeps the tree that has an only copy', async () => {
    // A later scan must not make a file pass for one that has come home.
    if (hasPacks) noteAsScanned(treeAt(tower, mesh.folder('logging')) ?? 'no tree', 'logs/run.log');
    await tower.call('workspaces_rm', { names: [] });
    const { workspaces } = await tower.call('workspaces', {});
    const logging = workspaces.find(({ root }) => root === mesh.folder('logging'));
    expect(logging?.only_copies).toContainEqual(expect.stringMatching(/^logs/));
  });

  it('a clean-up removes the tree that has none, unless no round has seen it', async () => {
    const { workspaces } = await tower.call('workspaces', {});
    expect(workspaces.some(({ root }) => root === mesh.folder('spare'))).toBe(hasPacks);
  });

  it('`uninstall` knows every file of a home', async () => {
    await Promise.all(mesh.nodes.map((node) => node.down()));
    for (const { home } of mesh.nodes) {
      removeHome(resolveHome(home, {}));
      expect(readdirSync(home)).toEqual(['config.toml']);
    }
  });
});
