/**
 * `meshwork shell` between two machines that share no folder, at a real terminal and without one.
 */
import { existsSync, readFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { Tmux, VIM } from '../fixtures/tmux.ts';

const peer = new ForeignPeer({ upFlags: { tower: ['--slots', '1'] } });

it.each([
  [80, 120],
  [120, 80],
])(
  '`shell` runs top, vim and python3 at %i columns, and follows the window to %i',
  async (columns, resized) => {
    writeTree(peer.homes.tower, { '.bashrc': "PS1='there$ '\n" });
    const root = peer.project({ 'src/note.txt': 'first\n' });
    const tmux = await Tmux.open((line) => peer.type('desk', join(root, 'src'), line), columns);
    tmux.enter('meshwork shell');
    await tmux.shows(/opening a shell on tower;[^]*there\$$/);
    tmux.press('C-c', 'C-c', 'C-c');
    await tmux.shows(/\^C\nthere\$$/);
    tmux.enter('top');
    await tmux.shows(/PID +USER/);
    tmux.press('q');
    await tmux.shows(/there\$$/);

    tmux.enter(`${VIM} note.txt`);
    await tmux.shows(/^first\n~/);
    tmux.enter(':set columns?');
    await tmux.shows(new RegExp(`columns=${columns}`));
    tmux.resize(resized, 30);
    await tmux.shows(/(?:\n~ *){28}/);
    tmux.enter(':set columns?');
    await tmux.shows(new RegExp(`columns=${resized}`));
    tmux.enter(':s/first/second/ | wq');
    await expect.poll(() => readFileSync(join(root, 'src/note.txt'), 'utf8')).toBe('second\n');

    tmux.enter('clear; python3');
    await tmux.shows(/>>>$/);
    tmux.press('C-z');
    await tmux.shows(/Stopped +python3\nthere\$$/);
    tmux.enter('fg');
    await tmux.shows(/fg\npython3/);
    tmux.enter('import os; print(*os.get_terminal_size()); exit()');
    await tmux.shows(new RegExp(`${resized} 30\nthere\\$$`));
    tmux.enter('exit 7');
    await tmux.shows(/here\$$(?<!there\$)/);
    tmux.enter('echo code $?');
    await tmux.shows(/code 7/);
  },
);

/** Prints the shell and its folder. */
const input = 'echo $0 $PWD; exit 3\n';

it("`shell` runs its stdin in the project, with the node's shell that is named like the caller's", async () => {
  const root = peer.project({});
  const inProject = await peer.type('desk', root, 'SHELL=/elsewhere/bash meshwork shell tower', {
    input,
  });
  expect(inProject).toMatchObject({
    code: 3,
    stdout: expect.stringContaining(`/bash ${root}\n`),
    stderr: '',
  });
});

it("`shell` falls back on the node's own shell and home, outside a project and for a shell that it lacks", async () => {
  const outside = await peer.type('desk', '/usr', 'SHELL=/bin/nosuchsh meshwork shell tower', {
    input,
  });
  expect(outside).toEqual({
    code: 3,
    stdout: `${userInfo().shell} ${peer.homes.tower}\n`,
    stderr: '',
  });
});

it('`shell` waits for no preparation, and says so', async () => {
  const root = peer.project({ '.meshwork.toml': '[prepare]\nrun = "touch prepared"\n' });
  const ran = await peer.type('desk', root, 'meshwork shell tower', { input: 'ls\n' });
  expect(ran).toMatchObject({
    code: 0,
    stdout: 'README\n',
    stderr: expect.stringContaining('touch prepared'),
  });
  expect(existsSync(join(root, 'prepared'))).toBe(false);
});

it('a `shell` and 20 light commands run on a node whose only slot is taken', async () => {
  const root = peer.project({});
  const script = `job=$(meshwork run --background --on tower -- 'echo begun; sleep 600')
    until meshwork logs $job | grep -q begun; do sleep 0.1; done
    for i in $(seq 20); do meshwork run --on tower -- ls & done; wait
    echo ls | meshwork shell tower
    meshwork cancel $job`;
  const { stdout } = await peer.type('desk', root, script, { timeoutMs: 90_000 });
  // Each `ls` lists the README, which `peer.project` puts into every project.
  expect(stdout).toMatch(/^(?:README\n){21}cancelled on tower/);
});

it('`shell` says why no other node can open one', async () => {
  await peer.node('tower').must(['drain']);
  onTestFinished(async () => {
    await peer.node('tower').must(['undrain']);
    await peer
      .node('desk')
      .sees('no drained node', ({ nodes }) => nodes.every((node) => !('draining' in node)));
  });
  const ran = await peer.type('desk', peer.homes.desk, 'meshwork shell');
  expect(ran).toMatchObject({
    code: 125,
    stderr: expect.stringMatching(/no other node can open.*\n +tower: .*drain/),
  });
});
