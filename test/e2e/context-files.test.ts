import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, it } from 'vitest';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/**
 * What a project is besides the contents of its files: modes of folders, holes, other work trees, a
 * place in the home.
 */
const machines = new ForeignPeer();
const ON_TOWER = '--on tower';
const ROOM_KIB_MAX = 2048;
const here = async (root: string, line: string): Promise<string> =>
  (await machines.type('desk', root, line)).stdout;

const modeChangedAndUndone = sharedRun(async () => {
  const root = machines.project({ 'storage/key': 'x' });
  const mode = (): number => statSync(join(root, 'storage')).mode;
  const modeBefore = mode();
  const ran = await machines.run(root, 'chmod 700 storage');
  const modeAfterRun = mode();
  const said = await here(root, 'meshwork diff 2>&1; meshwork undo');
  return { ran, said, modeBefore, modeAfterRun, modeAfterUndo: mode() };
});

it('the mode of a folder comes home', async () => {
  const { ran, modeAfterRun } = await modeChangedAndUndone();
  expect(ran).toMatchObject({
    executed_on: 'tower',
    return_code: 0,
    changes: { returned: ['storage'] },
  });
  expect(modeAfterRun & 0o777).toBe(0o700);
});

it('`diff` tells of a changed mode of a folder', async () => {
  const { said } = await modeChangedAndUndone();
  expect(said).toContain('permissions of folders: storage');
});

it('`undo` takes back the mode of a folder', async () => {
  const { modeBefore, modeAfterUndo } = await modeChangedAndUndone();
  expect(modeAfterUndo).toBe(modeBefore);
});

const OWN_MODES_STAY = expect.stringContaining(
  "the modes of the project's own folder and of .git are not copied",
);

it("a named node says that it does not carry the mode of the project's own folder", async () => {
  const ran = await machines.run(machines.project({}), 'chmod 750 .', ON_TOWER);
  expect(ran).toMatchObject({ notices: [OWN_MODES_STAY] });
});

it("a command that changes the mode of the project's own folder stays here", async () => {
  const root = machines.project({});
  expect(await machines.run(root, 'chmod -R go-rwx .')).toMatchObject({
    executed_on: 'desk',
    route: OWN_MODES_STAY,
  });
  expect(statSync(root).mode & 0o777).toBe(0o700);
});

it('a sparse file keeps its holes there, back here, on the shelf and after `undo`', async () => {
  const root = machines.project({});
  const write = (text: string, file: string): string =>
    `echo ${text} | dd of=${file} bs=1M seek=20 conv=notrunc status=none`;
  const sum = await here(root, `truncate -s 40M a.img; ${write('one', 'a.img')}; cksum a.img`);
  const ran = await machines.run(
    root,
    `du -k a.img; ${write('two', 'a.img')}; truncate -s 40M b.img`,
    ON_TOWER,
  );
  const rooms = await here(root, 'du -k a.img b.img; du -sk "$MESHWORK_HOME/workspaces"');
  expect(await here(root, 'tr -d "\\0" < a.img; wc -c < b.img')).toBe('two\n41943040\n');
  const undone = await here(root, 'meshwork undo >&2; du -k a.img');
  const sizes = `${ran.stdout}${rooms}${undone}`.trim().split('\n');
  expect(sizes).toHaveLength(5);
  for (const line of sizes) expect(Number.parseInt(line), line).toBeLessThan(ROOM_KIB_MAX);
  expect(await here(root, 'cksum a.img')).toBe(sum);
});

const withLinkedWorkTrees = sharedRun(async () => {
  const root = machines.project({
    '.gitignore': 'ignored/\n',
    '.claude/notes': 'x',
    'ignored/report': 'x',
  });
  const trees = ['.claude/worktrees/one', 'ignored/two', 'three'];
  const add = trees.map((tree) => `git worktree add -q ${tree}; echo work > ${tree}/draft`);
  await here(
    root,
    `${add.join('\n')}; truncate -s 3G three/large; git init -q other; echo x > other/draft`,
  );

  const found = await machines.run(root, 'find . -name draft | sort');
  const named = await machines.run(root, 'cd .claude/worktrees/one && sort draft');
  const removeAll =
    'git worktree prune; git clean -qfdx; git branch -D one; rm -rf .claude ignored three';
  const removed = await machines.run(root, removeAll, ON_TOWER);
  const harmed = trees.filter((tree) => !existsSync(join(root, tree, 'draft')));
  const within = await machines.run(
    join(root, '.claude/worktrees/one'),
    'git status --short --branch | sort',
    ON_TOWER,
  );
  return { found, named, removed, harmed, within };
});

it('linked work trees are not sent, unlike another repository in the project', async () => {
  const { found } = await withLinkedWorkTrees();
  expect(found).toMatchObject({ executed_on: 'tower', stdout: './other/draft\n' });
});

it('a command that names a linked work tree stays here', async () => {
  const { named } = await withLinkedWorkTrees();
  expect(named).toMatchObject({
    executed_on: 'desk',
    stdout: 'work\n',
    route: expect.stringContaining('.claude/worktrees'),
  });
});

it('a command that removes linked work trees on another node harms none here', async () => {
  const { removed, harmed } = await withLinkedWorkTrees();
  expect(removed.notices).toContainEqual(
    expect.stringContaining('other work trees of the repository are not sent'),
  );
  expect(harmed).toEqual([]);
});

it('a linked work tree is a project of its own', async () => {
  const { within } = await withLinkedWorkTrees();
  expect(within.stdout).toBe('## one\n?? draft\n');
});

it.each(['nothing', 'a folder'])(
  '~/PROJECT leads to the project in the home of another account, which has %s of that name',
  async (what) => {
    const root = machines.project({
      'go.sh': 'cd "$HOME/$1" && cat README ~/beside && echo new > made\n',
    });
    const name = basename(root);
    const home = machines.homes.tower;
    writeTree(home, {
      beside: 'of the tower\n',
      ...(what === 'nothing' ? {} : { [`${name}/README`]: 'Another one.\n' }),
    });
    const ran = await machines.run(
      root,
      `cd ~/${name} && pwd -P && sh $HOME/${name}/go.sh ${name}`,
    );
    expect(ran).toMatchObject({
      executed_on: 'tower',
      stdout: `${root}\nA project.\nof the tower\n`,
      return_code: 0,
    });
    expect(readFileSync(join(root, 'made'), 'utf8')).toBe('new\n');
    expect(readdirSync(join(home, name))).toEqual(what === 'nothing' ? [] : ['README']);
  },
);

it('~/PROJECT in the words of a command leads to the project, even if the other home has a file of that name', async () => {
  const root = machines.project({});
  writeTree(machines.homes.tower, { [basename(root)]: 'a file' });
  const ran = await machines.run(root, `cd ~/${basename(root)} && pwd -P && sort README`);
  expect(ran).toMatchObject({ executed_on: 'tower', stdout: `${root}\nA project.\n` });
});
