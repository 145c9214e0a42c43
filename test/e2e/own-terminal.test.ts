/**
 * The terminal stays the user's: keys typed ahead, its settings, a closed window, and what is
 * recorded.
 */
import { spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { Tmux } from '../fixtures/tmux.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

const POLL = { timeout: 60_000, interval: 100 };
let mesh: TestMesh;
let cwd: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower']);
  cwd = mesh.folder('work');
  writeFileSync(join(cwd, 'mw'), `#!/bin/sh\nexec '${process.execPath}' '${CLI}' "$@"\n`, {
    mode: 0o755,
  });
  writeFileSync(
    join(cwd, 'Makefile'),
    'test:\n\t@echo begun; until [ -e gate ]; do sleep 0.05; done; echo over\n',
  );
});
afterAll(() => mesh.stop());

const terminal = (): Promise<Tmux> =>
  Tmux.open(
    (line) =>
      startProgram('sh', ['-c', line], { cwd, env: { MESHWORK_HOME: mesh.node('desk').home } })
        .done,
  );
const shells = async () =>
  (await mesh.node('desk').ask((api) => api.call('jobs', { all: false }))).jobs.filter(
    ({ command, state }) => command === 'shell' && state !== 'finished',
  );

async function openShell(flags = ''): Promise<Tmux> {
  const tmux = await terminal();
  tmux.enter(`./mw shell tower ${flags}`);
  tmux.enter(`unset HISTFILE; PS1='there$ '; kept=$((6 * 7))`);
  await tmux.shows(/there\$$/);
  return tmux;
}

// Only Linux shows what a process waits for.
describe.runIf(process.platform === 'linux')('keys', () => {
  it.each(['desk', 'tower'])(
    "a line typed ahead of a job on %s is run by the user's shell",
    async (node) => {
      rmSync(join(cwd, 'gate'), { force: true });
      const tmux = await terminal();
      tmux.enter(`./mw run --on ${node} -- make -j2 test`);
      await tmux.shows(/begun/);
      tmux.enter('echo ahead $((6 * 7))');
      await tmux.shows(/begun\necho ahead/);
      writeFileSync(join(cwd, 'gate'), '');
      await tmux.shows(/\nover\n[^]*ahead 42/);
    },
  );

  it('output keeps its order although each of its pieces might be a prompt', async () => {
    const tmux = await terminal();
    tmux.enter(
      `./mw run --on tower -- 'for i in $(seq 60); do printf $i,; sleep 0.002; done; echo'; echo code $?`,
    );
    await tmux.shows(/code 0/);
    expect(tmux.screen).toContain(Array.from({ length: 60 }, (_, at) => `${at + 1},`).join(''));
  });

  it('a command that asks late gets a line typed ahead, and then a password without an echo', async () => {
    rmSync(join(cwd, 'gate'), { force: true });
    const tmux = await terminal();
    tmux.enter(
      `./mw run --on tower -- 'make; read a; stty -echo; printf word:; read b; echo "$a \${#b}"'`,
    );
    await tmux.shows(/begun/);
    tmux.enter('early');
    writeFileSync(join(cwd, 'gate'), '');
    await tmux.shows(/\nword:$/);
    tmux.enter('secret');
    await tmux.shows(/word:early 6/);
  });

  it('Ctrl-C reaches a command that reads nothing, whose own exit code counts', async () => {
    const tmux = await terminal();
    tmux.enter(
      `./mw run --on tower -- 'trap "exit 7" INT; echo ready; while :; do sleep 0.05; done'; echo code $?`,
    );
    await tmux.shows(/\nready$/);
    tmux.press('C-c');
    await tmux.shows(/code 7/);
  });

  it('three Ctrl-C end a job that ignores them', async () => {
    const tmux = await terminal();
    tmux.enter(`./mw run --on tower -- 'trap "" INT; echo deaf; sleep 600'; echo code $?`);
    await tmux.shows(/\ndeaf$/);
    tmux.press('C-c', 'C-c', 'C-c');
    await tmux.shows(/code 130/);
  });
});

it("a job's terminal has the settings of the user's", async () => {
  const tmux = await terminal();
  tmux.enter(
    `stty iutf8 erase ^H; ./mw run --tty --on tower -- 'echo ready; head -n 1 | od -An -tx1'`,
  );
  await tmux.shows(/\nready$/);
  // The keys are é, ^H, e and Enter. Only with both settings does ^H erase the two bytes of é.
  tmux.press('-H', 'c3', 'a9', '08', '65', '0d');
  await tmux.shows(/\n +65 +0a\n/);
});

describe('a shell', () => {
  const shellLosesItsWindow = sharedRun(async () => {
    const first = await openShell();
    const firstScreen = first.screen;
    first.closeWindow();
    await expect.poll(shells, POLL).toMatchObject([{ background: true, state: 'running' }]);
    const server = (
      await mesh.node('desk').must(['run', '--background', '--', 'sleep 600'], { cwd })
    ).trim();

    const second = await openShell();
    const secondScreen = second.screen;
    second.enter('exit');
    await second.shows(/\nhere\$$/);
    second.enter('./mw attach');
    await second.shows(/\(shell\)/);
    second.enter('echo kept $kept; exit');
    await second.shows(/kept 42[^]*\nhere\$$/);
    const attachedScreen = second.screen;
    await mesh.node('desk').must(['cancel', server]);
    return { firstScreen, secondScreen, attachedScreen };
  });

  it('a shell says that it is recorded', async () => {
    const { firstScreen } = await shellLosesItsWindow();
    expect(firstScreen).toMatch(/meshwork: opening a shell on tower; .*recorded.*--no-record/);
  });

  it('a shell that has outlasted its window is named by the next one', async () => {
    const { secondScreen } = await shellLosesItsWindow();
    expect(secondScreen).toMatch(/an earlier shell of yours still runs on tower: .*attach \w+/);
  });

  it('`attach` takes a shell that has outlasted its window, rather than a later job', async () => {
    const { attachedScreen } = await shellLosesItsWindow();
    expect(attachedScreen).toContain('kept 42');
  });

  it('the output of a shell with --no-record reaches only the terminals that are attached to it', async () => {
    const tmux = await openShell('--no-record --need tool:sh');
    expect(tmux.screen).not.toContain('recorded');
    tmux.enter('echo private$kept');
    await tmux.shows(/private42/);
    const [{ job } = { job: '' }] = await shells();
    for (const node of mesh.nodes) {
      const { stdout, stderr } = await node.run(['logs', job]);
      expect({ stdout: stdout.toString(), stderr: stderr.toString() }).toEqual({
        stdout: '',
        stderr: expect.stringContaining('--no-record'),
      });
    }
    tmux.press('C-p', 'C-q');
    await tmux.shows(/goes on.*\nhere\$$/);
    tmux.enter('./mw attach; echo code $?');
    await tmux.shows(/\(shell\)/);
    tmux.press('C-u');
    tmux.enter('echo private$kept again; exit 3');
    await tmux.shows(/private42 again[^]*code 3/);
    expect(
      spawnSync('grep', ['-rlD', 'skip', 'private42', mesh.root], { encoding: 'utf8' }).stdout,
    ).toBe('');
  });
});
