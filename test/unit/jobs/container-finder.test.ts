// Which containers may see a tree, by the mounts that an engine reports.
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { findContainers, type FindingNode } from '../../../src/jobs/containers/container-finder.ts';
import type { AttemptKey, NodeId } from '../../../src/util/index.ts';
import { folderOfRun } from '../../fixtures/run-folder.ts';
import { writeScript, writeTree } from '../../fixtures/temporary-folder.ts';

const ORIGIN = 'b'.repeat(52) as NodeId;
const ID = 'a'.repeat(64);

/** What a node says of a new container with one mount. `TREE` stands for the project's tree. */
async function foundWith(source: string) {
  const root = realpathSync(folderOfRun('finder-'));
  const tree = join(root, 'trees/app');
  const inspected = {
    Id: ID,
    Name: '/web',
    State: { StartedAt: new Date().toISOString() },
    Mounts: [{ Type: 'bind', Source: source.replace('TREE', tree) }],
    Config: { Image: 'web' },
  };
  writeTree(root, { 'trees/app/src/a.txt': '', 'inspected.json': JSON.stringify([inspected]) });
  writeScript(
    join(root, 'bin/docker'),
    `if [ "$1" = ps ]; then echo ${ID}; else cat '${root}/inspected.json'; fi`,
  );
  const node = {
    home: { trees: join(root, 'trees') },
    login: { env: { PATH: `${root}/bin:/usr/bin:/bin` } },
    user: null,
    launcher: { elsewhere: null },
    attempts: { records: { get: () => ({ from: ORIGIN, startedAtMs: 0, cwd: tree }) } },
    files: { sharedRoot: async () => tree },
  } as unknown as FindingNode;

  const search = { engines: ['docker' as const], project: 'app', start_words: ['run', 'web'] };
  return findContainers(node, ORIGIN, {} as AttemptKey, search);
}

it.each([
  { source: 'TREE/src', isOfTree: true, maySee: true },
  { source: '/host_mntTREE/src', isOfTree: true, maySee: true },
  { source: '/run/desktop/mnt/hostTREE', isOfTree: false, maySee: true },
  { source: '/usr/bin', isOfTree: false, maySee: false },
  { source: '/host_mnt/usr/bin', isOfTree: false, maySee: false },
])('a container that mounts $source may see the tree: $maySee', async (row) => {
  expect(await foundWith(row.source)).toMatchObject({
    value: [{ is_of_tree: row.isOfTree, may_see_tree: row.maySee }],
  });
});
