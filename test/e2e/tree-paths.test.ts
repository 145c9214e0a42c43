/** New trees have short paths, and those of release 1.1.0 keep their long ones. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { buildAt, FIFTH_RELEASE, hasCommit } from '../fixtures/other-builds.ts';
import { treeAt } from '../fixtures/tree-places.ts';

describe.skipIf(!hasCommit(FIFTH_RELEASE))('a node that was upgraded from 1.1.0', () => {
  let mesh: TestMesh;
  let there: TestNode;
  let oldTree: string | null;

  function runThere(project: string, line: string): Promise<string> {
    const cwd = mesh.folder(project);
    if (!existsSync(join(cwd, '.meshworkignore')))
      writeFileSync(join(cwd, '.meshworkignore'), 'stays\n');
    return mesh.node('here').must(['run', '--on', 'there', '--', line], { cwd });
  }

  async function nameOf(project: string): Promise<string | undefined> {
    const { workspaces } = await there.call('workspaces', {});
    return workspaces.find(({ root }) => root === mesh.folder(project))?.name;
  }

  beforeAll(async () => {
    const builds = { there: buildAt(FIFTH_RELEASE).cli };
    mesh = await TestMesh.start(['here', 'there'], { builds });
    there = mesh.node('there');
    await runThere('kept', 'echo old > stays');
    await runThere('removed', 'true');
    oldTree = treeAt(there, mesh.folder('kept'));

    await there.down();
    there.install(null);
    await there.up();
    await mesh.linked();
  });
  afterAll(() => mesh?.stop());

  it('a tree of 1.1.0 stays in use', async () => {
    expect(await runThere('kept', 'cat stays')).toBe('old\n');
  });

  it('a tree of 1.1.0 keeps its path', async () => {
    await runThere('kept', 'true');
    expect(treeAt(there, mesh.folder('kept'))).toBe(oldTree ?? 'no tree');
  });

  it('a tree of 1.1.0 is listed', async () => {
    expect(await nameOf('kept')).toMatch(/^kept-/);
  });

  it('a tree of 1.1.0 is checked', async () => {
    const cwd = mesh.folder('kept');
    const report = await mesh.node('here').json(['workspaces', 'check'], { cwd });
    expect(report).toMatchObject({ trees: [{ node: 'there' }] });
  });

  it('a tree of 1.1.0 is removed', async () => {
    await there.call('workspaces_rm', { names: [(await nameOf('removed')) ?? 'no tree'] });
    expect(treeAt(there, mesh.folder('removed'))).toBeNull();
  });

  it('a new project gets a short path beside the trees of 1.1.0', async () => {
    await runThere('new', 'true');
    expect(treeAt(there, mesh.folder('new'))).toMatch(/\/for\/p[0-9a-f]{4}\/1\/new$/);
  });
});
