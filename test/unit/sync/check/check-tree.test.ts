/** The proofs of `workspaces check` accept what the real engine leaves out, on real disks. */
import { expect, it } from 'vitest';
import { assumeFilesClosed } from '../../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../../fixtures/round-trips.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();

const REPOSITORY = 'git init -q -b main; echo out > .gitignore; git add -A; git commit -qm first';
const ignored = { filesMax: 100, bytesMax: 1000 };

it.runIf(thorough).each([
  ['a folder over the budget', REPOSITORY, 'mkdir out; head -c 2000 /dev/zero > out/large'],
  ['a build that git does not ignore', REPOSITORY, 'mkdir b; touch b/CMakeCache.txt b/Makefile'],
  ['a work tree inside the project', `${REPOSITORY}; git worktree add -q inner`, 'true'],
  [
    'what a project without git leaves out',
    'touch Cargo.toml; mkdir target .terraform tmp env; touch target/1 .terraform/1 tmp/CACHEDIR.TAG env/pyvenv.cfg',
    'mkdir .svn; touch .svn/1',
  ],
  [
    'a merge that has stopped',
    `${REPOSITORY}; git checkout -qb side; echo 1 > a; git add a; git commit -qm side; git checkout -q main`,
    'echo 2 > a; git add a; git commit -qm main; git merge side',
  ],
  [
    'a sparse checkout',
    `mkdir in x; touch in/1 x/1; ${REPOSITORY}; git sparse-checkout set --sparse-index in`,
    'true',
  ],
])('`workspaces check` finds no fault in %s', async (_, before, line) => {
  const root = temporaryFolder();
  sh(root, before);
  const mesh = new RoundTrips(temporaryFolder());
  await mesh.run(root, line, { ignored, isElsewhere: true });
  expect(await mesh.unexplained(root)).toEqual([]);
});

it.runIf(thorough)(
  'a file that an ignore file kept from coming home is no fault after that is removed here',
  async () => {
    const root = temporaryFolder();
    sh(root, `echo logs > .meshworkignore; ${REPOSITORY}`);
    const mesh = new RoundTrips(temporaryFolder());
    await mesh.run(root, 'mkdir logs; touch logs/1', { ignored });
    sh(root, 'rm .meshworkignore');
    expect(await mesh.unexplained(root)).toEqual([]);
  },
);

it.runIf(thorough)('`workspaces check` finds a tag that was planted in a tree', async () => {
  const root = temporaryFolder();
  sh(root, REPOSITORY);
  const mesh = new RoundTrips(temporaryFolder());
  const { tree } = await mesh.run(root, 'git tag of-job', { ignored });
  sh(root, 'git tag of-user');
  sh(tree, 'git tag planted');
  const unexplained = await mesh.unexplained(root);
  expect(unexplained).toEqual(['.git/refs/tags/planted']);
});
