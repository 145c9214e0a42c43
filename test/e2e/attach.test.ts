/**
 * `attach`, `run --background --tty` and Ctrl-Z at a real terminal. Jobs are submitted at `desk`
 * and run on `tower`.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { logOf } from '../fixtures/side-steps.ts';
import { Tmux, VIM } from '../fixtures/tmux.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/** Many a look starts a process. */
const POLL = { timeout: 60_000, interval: 200 };
let mesh: TestMesh;
let cwd: string;

beforeAll(async () => {
  const env = { desk: { MESHWORK_EXEC_ACCEPT: 'none' }, sofa: new ImitatedMac().env };
  mesh = await TestMesh.start(['desk', 'tower', 'sofa'], { env });
  cwd = mesh.folder('work');
  writeFileSync(join(cwd, 'mw'), `#!/bin/sh\nexec '${process.execPath}' '${CLI}' "$@"\n`, {
    mode: 0o755,
  });
});
afterAll(() => mesh.stop());

const terminalAt = (node: string): Promise<Tmux> =>
  Tmux.open(
    (line) =>
      startProgram('sh', ['-c', line], { cwd, env: { MESHWORK_HOME: mesh.node(node).home } }).done,
  );

async function inBackground(flags: readonly string[], line: string, on = 'tower'): Promise<string> {
  return (
    await mesh.node('desk').must(['run', '--background', '--on', on, ...flags, '--', line], { cwd })
  ).trim();
}

const hasWritten = (job: string, text: string): Promise<void> =>
  expect.poll(() => logOf(mesh.node('desk'), job), POLL).toContain(text);

/** Waits until the process whose id is in the file `pid` is stopped, or is not. */
function isStopped(expected: boolean): Promise<void> {
  const pid = readFileSync(join(cwd, 'pid'), 'utf8').trim();
  const look = (): boolean =>
    execFileSync('ps', ['-o', 'stat=', '-p', pid], { encoding: 'utf8' }).startsWith('T');
  return expect.poll(look, POLL).toBe(expected);
}

const isListedAs = (state: string): Promise<void> =>
  expect
    .poll(() => mesh.node('sofa').must(['jobs']), POLL)
    .toMatch(new RegExp(` ${state} .*echo begun`));

describe('attach', () => {
  it('`attach` says so if no job runs', async () => {
    expect((await mesh.node('sofa').run(['attach'])).stderr.toString()).toContain('no job runs');
  });

  it('`attach` says so if no node knows the job', async () => {
    expect((await mesh.node('sofa').run(['attach', 'ZZZZ'])).stderr.toString()).toContain(
      'knows a job ZZZZ',
    );
  });

  it.each(['attach', 'cancel', 'wait', 'logs', 'diff', 'apply'])(
    '`%s ""` says that the id of the job is empty',
    async (command) => {
      expect((await mesh.node('sofa').run([command, ''])).stderr.toString()).toContain(
        'the id of the job is empty',
      );
    },
  );

  const screenWithHints = sharedRun(async () => {
    const tmux = await terminalAt('desk');
    tmux.enter('./mw shell tower ls; ./mw run --background -- true');
    await tmux.shows(/joins it; .*ports/);
    return tmux.screen;
  });

  it('`shell` names `run` if it gets a command', async () => {
    expect(await screenWithHints()).toMatch(
      /shell takes no command.* --on tower .*-- COMMAND.*\n\w{26}\n/,
    );
  });

  it('`attach` is named at a terminal when a job goes to the background', async () => {
    expect(await screenWithHints()).toMatch(/\n\w{26}\n.*attach.* joins it; .*ports/);
  });

  it('`attach` joins an editor from a third node, leaves it, and comes back from its executor', async () => {
    writeFileSync(join(cwd, 'note.txt'), 'first line\n');
    const job = await inBackground(['--tty'], `exec ${VIM} note.txt`);
    await hasWritten(job, 'first line');
    const sofa = await terminalAt('sofa');
    sofa.enter('./mw attach');
    await sofa.shows(/^first line *\n~/);
    expect(sofa.isFullScreen).toBe(true);
    sofa.resize(120, 30);
    await sofa.shows(/(?:\n~ *){28}/);
    sofa.enter(':s/first/second/');
    sofa.press('C-p', 'C-q');
    await sofa.shows(
      new RegExp(
        `on tower .*Ctrl-P Ctrl-Q leaves it running\n+meshwork: job ${job} goes on.*\nhere\\$$`,
      ),
    );
    expect(sofa.isFullScreen).toBe(false);

    const tower = await terminalAt('tower');
    tower.enter(`./mw attach ${job}; echo code $?`);
    await tower.shows(/^second line *\n~/);
    tower.enter(':cq 4');
    await tower.shows(/code 4/);
    expect(readFileSync(join(mesh.node('tower').home, 'audit.log'), 'utf8')).toContain(
      '"event":"typed"',
    );
  });

  const attachedOverRestart = sharedRun(async () => {
    const job = await inBackground(
      ['--tty'],
      'echo early; read a; echo got $a; read b; echo got $b; exit 3',
    );
    await hasWritten(job, 'early');
    const now = mesh.node('sofa').start(['attach', job], { input: 'pipe' });
    now.child.stdin?.write('one\n');
    await expect.poll(() => now.stdoutSoFar().toString(), POLL).toContain('got one');
    await mesh.node('tower').must(['restart']);
    now.child.stdin?.end('two\n');
    const ran = await now.done;
    await mesh.linked();
    return { job, ran };
  });

  const TYPED_AND_ANSWERED = 'one\r\ngot one\r\ntwo\r\ngot two\r\n';

  it('`attach` types a piped stdin and shows what follows, across a restart of the executor', async () => {
    const { code, stdout } = (await attachedOverRestart()).ran;
    expect({ code, stdout: stdout.toString() }).toEqual({ code: 3, stdout: TYPED_AND_ANSWERED });
  });

  it('`attach --from-start` shows the earlier output, too', async () => {
    const { job } = await attachedOverRestart();
    const { code, stdout } = await mesh.node('desk').run(['attach', '--from-start', job]);
    expect({ code, stdout: stdout.toString() }).toEqual({
      code: 3,
      stdout: `early\r\n${TYPED_AND_ANSWERED}`,
    });
  });

  it('`attach` names `logs` for a job that has ended', async () => {
    const { job } = await attachedOverRestart();
    expect((await mesh.node('desk').run(['attach', job])).stderr.toString()).toMatch(
      /has ended \(exit 3\).*logs/,
    );
  });

  it.each([
    { at: 'sofa', greeting: '(sleep 600), sent by desk, without' },
    { at: 'desk', greeting: '(sleep 600), without' },
  ])('`attach` names the sender of a job only if that is another node: at $at', async (row) => {
    const job = await inBackground([], 'sleep 600');
    const terminal = await terminalAt(row.at);
    terminal.resize(200, 30);
    terminal.enter(`./mw attach ${job}`);
    await terminal.shows(/Ctrl-C leaves it running/);
    const { screen } = terminal;
    await mesh.node('desk').must(['cancel', job]);
    expect(screen).toContain(`attached to ${job} on tower ${row.greeting}`);
  });

  it('`attach` shares a job in the foreground, whose terminal gets its own size again', async () => {
    const desk = await terminalAt('desk');
    desk.enter(`./mw run --on tower -- 'echo ready; while read a; do echo $a $(stty size); done'`);
    await desk.shows(/\nready/);
    const sofa = await terminalAt('sofa');
    sofa.resize(120, 30);
    sofa.enter('./mw attach');
    await sofa.shows(/attached to/);
    const sizeAt = (tmux: Tmux) => (): string => {
      tmux.enter('size');
      return desk.screen.match(/size \d+ \d+/g)?.at(-1) ?? '';
    };
    await expect.poll(sizeAt(sofa), POLL).toBe('size 30 120');
    sofa.press('C-p', 'C-q');
    await expect.poll(sizeAt(desk), POLL).toBe('size 24 80');
    desk.press('C-d');
    await desk.shows(/here\$$/);
  });

  it('`attach` gives no keys to a node that may not run commands there, nor to a job', async () => {
    // `desk` accepts no commands of other nodes.
    const job = await inBackground(['--tty'], 'echo ready; read a; echo got $a', 'desk');
    await hasWritten(job, 'ready');
    const keys = { act: 'type', typist: 'a', count: 1, keys: btoa('x\n') } as const;
    const typed = mesh.node('sofa').ask((api) => api.call('steer', { job, steering: keys }));
    await expect(typed).rejects.toMatchObject({ code: 'not_permitted' });
    const sofa = await terminalAt('sofa');
    sofa.enter(`./mw attach ${job}`);
    await sofa.shows(/without your keys: desk .*exec\.accept/);
    const inside = await mesh
      .node('desk')
      .run(['run', '--on', 'tower', '--', `./mw attach ${job}`], { cwd });
    expect(inside.stderr.toString()).toContain('refused inside job');
    await mesh.node('desk').must(['attach', job], { input: 'mine\n' });
    await sofa.shows(/got mine\nhere\$$/);
  });

  it('`attach` comes back to a shell that was left, where Ctrl-Z belongs to that shell', async () => {
    const tmux = await terminalAt('desk');
    tmux.enter('./mw shell tower');
    tmux.enter(`PS1='there$ '; kept=yes`);
    await tmux.shows(/there\$$/);
    tmux.press('C-p', 'C-q');
    await tmux.shows(/goes on.*\nhere\$$/);
    tmux.enter('./mw attach');
    await tmux.shows(/\(shell\)/);
    tmux.press('C-u');
    tmux.enter(`sh -c "echo kept $kept; exec sleep 600"`);
    await tmux.shows(/kept yes/);
    tmux.press('C-z');
    await tmux.shows(/Stopped.*\nthere\$$/);
    tmux.enter('kill -9 %1; exec true');
    await tmux.shows(/\nhere\$$/);
  });
});

describe('Ctrl-Z', () => {
  const COUNT = `'echo $$ > pid; echo begun; until [ -e done ]; do sleep 0.1; done; rm done; exit 5'`;

  it.each([
    ['a terminal', `./mw run --on tower -- ${COUNT}`],
    ['a terminal of a Mac', `./mw run --on sofa -- ${COUNT}`],
    ['pipes', `./mw run --on tower -- ${COUNT} | cat`],
  ])('Ctrl-Z stops a command with %s, and bg and fg go on', async (_kind, line) => {
    const tmux = await terminalAt('desk');
    tmux.enter(`set -o pipefail; ${line}`);
    await tmux.shows(/\nbegun/);
    tmux.press('C-z');
    await tmux.shows(/Stopped[^]*here\$$/);
    await isStopped(true);
    await isListedAs('stopped');
    tmux.enter('clear; bg');
    await isStopped(false);
    await isListedAs('running');
    tmux.enter('clear; jobs');
    await tmux.shows(/^\S+ +Running/);
    tmux.enter('clear; fg');
    await tmux.shows(/^\.\/mw run/);
    tmux.press('C-z');
    await tmux.shows(/Stopped[^]*here\$$/);
    await isStopped(true);
    tmux.enter('touch done; fg; echo code $?');
    await tmux.shows(/code 5/);
  });

  it.each([
    ['an editor', `${VIM} note.txt`, /^first line *\n~/, [':q', 'Enter']],
    ['top', 'top', /PID +USER/, ['q']],
  ])(
    'Ctrl-Z gives the screen of %s back, and fg shows it again',
    async (_kind, line, screen, quit) => {
      writeFileSync(join(cwd, 'note.txt'), 'first line\n');
      const tmux = await terminalAt('desk');
      tmux.enter(`./mw run --on tower -- ${line}`);
      await tmux.shows(screen);
      tmux.press('C-z');
      await tmux.shows(/Stopped[^]*here\$$/);
      expect(tmux.isFullScreen).toBe(false);
      tmux.enter('clear; fg; echo code $?');
      await tmux.shows(/^(?![^]*Stopped)/);
      await tmux.shows(screen);
      tmux.press(...quit);
      await tmux.shows(/code 0/);
    },
  );

  it('`cancel` ends a job that Ctrl-Z has stopped', async () => {
    const tmux = await terminalAt('desk');
    tmux.enter(
      `./mw run --no-tty --on tower -- 'echo $$ > pid; echo job $MESHWORK_JOB_ID; exec sleep 600'`,
    );
    await tmux.shows(/\njob \w{26}/);
    tmux.press('C-z');
    await isStopped(true);
    const job = /\njob (\w{26})/.exec(tmux.screen)?.[1] ?? '';
    expect(await mesh.node('sofa').must(['cancel', job])).toContain('its process tree is gone');
    tmux.enter('fg; echo code $?');
    await tmux.shows(/code 130/);
  });

  it('`cancel` ends a job whose last output waits for its stopped client', async () => {
    // This is more than the daemon here takes for its client, and little enough to have left the
    // runner.
    const line =
      'echo $MESHWORK_JOB_ID; until [ -e go ]; do sleep 0.1; done; head -c 2600000 /dev/zero; echo; echo written; sleep 600';
    const client = mesh.node('desk').start(['run', '--on', 'tower', '--', line], { cwd });
    await expect.poll(() => client.stdoutSoFar().length, POLL).toBeGreaterThan(0);
    const job = client.stdoutSoFar().toString().trim();
    client.child.kill('SIGSTOP');
    try {
      writeFileSync(join(cwd, 'go'), '');
      await expect
        .poll(async () => (await logOf(mesh.node('desk'), job)).endsWith('written\n'), POLL)
        .toBe(true);
      await mesh.node('desk').must(['cancel', job], { timeoutMs: POLL.timeout });
    } finally {
      client.child.kill('SIGCONT');
    }
    expect((await client.done).code).toBe(130);
  });
});
