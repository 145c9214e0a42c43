import { realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { gitReasonToStay } from '../../../../src/commands/git-hook-variables.ts';
import { SmallFileReader } from '../../../../src/platform/files/small-file-reader.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

/**
 * The name of the variable that keeps a command here; null if it may go.
 * @param assignments `@` stands for the folder with the repository `app`, its linked work tree
 *   `linked`, and `other`
 */
async function decidedBy(
  cwd: string,
  assignments: string,
  root = cwd.split('/')[0] ?? '',
): Promise<string | null> {
  const base = realpathSync(folder());
  writeTree(base, {
    'app/.git/worktrees/linked/commondir': '../..\n',
    'app/sub/a': '',
    'linked/.git': 'gitdir: ../app/.git/worktrees/linked\n',
    'other/.git/HEAD': '',
  });
  symlinkSync('app', join(base, 'link'));
  const pairs = assignments.replaceAll('@', base).matchAll(/(\w+)=(\S*)/g);
  const env = Object.fromEntries([...pairs].map(([, name = '', value = '']) => [name, value]));
  const hook = { env, cwd: join(base, cwd), reader: new SmallFileReader(), calls: [] };
  return (await gitReasonToStay(hook, [join(base, root)], env))?.text.split(' ')[0] ?? null;
}

it.each([
  ['app', 'GIT_INDEX_FILE=.git/index GIT_PREFIX=sub/ GIT_NAMESPACE=a'],
  ['app/sub', 'GIT_INDEX_FILE=.git/index'],
  ['app/sub', 'GIT_DIR=../.git GIT_WORK_TREE=.. GIT_OBJECT_DIRECTORY=@/link/.git/objects'],
  ['app', "GIT_CONFIG_PARAMETERS='core.hooksPath'='/dev/null' GIT_DIR="],
  [
    'linked',
    'GIT_DIR=@/app/.git/worktrees/linked GIT_INDEX_FILE=@/link/.git/worktrees/linked/index',
  ],
  ['linked', 'GIT_COMMON_DIR=@/app/.git'],
])('in %s, a command may go with %s', async (cwd, assignments) => {
  expect(await decidedBy(cwd, assignments)).toBeNull();
});

it.each([
  ['app', 'GIT_INDEX_FILE=@/app/.git/index.lock'],
  ['linked', 'GIT_INDEX_FILE=@/app/.git/index'],
  ['app', 'GIT_DIR=@/other/.git'],
  ['app/.git', 'GIT_QUARANTINE_PATH=objects/incoming GIT_DIR=.'],
  ['app', 'GIT_WORK_TREE=sub'],
  ['app', 'GIT_COMMON_DIR=@/other/.git'],
  ['app', 'GIT_OBJECT_DIRECTORY=@/other/.git/objects'],
  ['app', 'GIT_ALTERNATE_OBJECT_DIRECTORIES=@/other/.git/objects'],
  ['app', "GIT_CONFIG_PARAMETERS='include.path'='@/other/config'"],
])('in %s, a command stays here with %s', async (cwd, assignments) => {
  expect(await decidedBy(cwd, assignments)).toBe(assignments.split('=')[0]);
});

it('the usual index keeps a command here if its project goes without the repository', async () => {
  const project = 'app/sub';
  expect(await decidedBy(project, 'GIT_INDEX_FILE=.git/index', project)).toBe('GIT_INDEX_FILE');
});

it('a value that only --env gives is meant for the other node', async () => {
  const hook = {
    env: { GIT_DIR: '/srv/app.git' },
    cwd: folder(),
    reader: new SmallFileReader(),
    calls: [],
  };
  const inherited = {};
  expect(await gitReasonToStay(hook, null, inherited)).toBeNull();
});
