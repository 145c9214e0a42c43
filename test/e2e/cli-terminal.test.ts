import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { spawn } from '@lydell/node-pty';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CLI, PATIENT, startProgram, TestMesh, type Ran, type Running } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';

/**
 * `run` as a person types it. `bare` is a node for whose platform the package has no
 * pseudo-terminals.
 */
const withoutTerminals = mkdtempSync(join(tmpdir(), 'mw-bare-'));
let mesh: TestMesh;
let folder: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['origin', 'peer', 'bare'], {
    env: { origin: PATIENT },
    builds: { bare: buildWithoutTerminals() },
  });
  folder = mesh.folder('ground');
});
afterAll(async () => {
  await mesh.stop();
  rmSync(withoutTerminals, { recursive: true, force: true });
});

function buildWithoutTerminals(): string {
  const root = withoutTerminals;
  cpSync(dirname(CLI), join(root, 'dist'), { recursive: true });
  cpSync('package.json', join(root, 'package.json'));
  rmSync(join(root, 'dist/terminals/prebuilds'), { recursive: true });
  return join(root, 'dist', 'cli.js');
}

const quoted = (words: readonly string[]): string =>
  words.map((word) => `'${word.replaceAll("'", `'\\''`)}'`).join(' ');
const meshwork = (...args: readonly string[]): string =>
  quoted([process.execPath, CLI, '--home', mesh.node('origin').home, ...args]);

/**
 * util-linux's script(1) runs the line on a pseudo-terminal of its own. What is written to
 * `child.stdin` is typed there.
 */
const atTerminal = (line: string, env: Record<string, string> = {}): Running =>
  startProgram('script', ['-qec', `stty rows 33 cols 77; ${line}`, '/dev/null'], {
    cwd: folder,
    input: 'pipe',
    env: { TERM: 'xterm', ...env },
  });

/** As above, to its end, with nothing typed. */
const ranAtTerminal = (line: string, env?: Record<string, string>): Promise<Ran> =>
  atTerminal(line, env).done;

const shown = (running: Running, text: string): Promise<boolean> =>
  until(`the terminal shows ${text}`, () => running.stdoutSoFar().toString().includes(text));

/** Runs the line between two looks at the terminal's settings, which must be the same. */
const checkingSettings = (line: string): string =>
  `stty -g > before; ${line}; code=$?; stty -g > after; cmp before after && echo "code $code, as before"`;

it('status --watch ends with q, and leaves the terminal as it was', async () => {
  const running = atTerminal(checkingSettings(meshwork('status', '--watch')));
  await shown(running, 'origin');
  running.child.stdin?.write('q');
  expect((await running.done).stdout.toString()).toContain('code 0, as before');
});

const KINDS = 'for n in 0 1 2; do test -t $n && echo "$n terminal" || echo "$n pipe"; done';
const PIPES = /0 pipe\r?\n1 pipe\r?\n2 pipe\r?\n/;
const TERMINALS = /0 terminal\r\n1 terminal\r\n2 terminal\r\n/;

describe('a command that is typed at a terminal', () => {
  it.each(['origin', 'peer'])(
    "a typed command has a terminal of the same size on %s, and leaves the user's as it was",
    async (node) => {
      const command = `${KINDS}; stty size; echo $TERM; tty < /dev/tty; exit 5`;
      const ran = await ranAtTerminal(
        checkingSettings(meshwork('run', '--on', node, '--', command)),
      );
      const text = ran.stdout.toString();
      expect(text).toMatch(TERMINALS);
      expect(text).toMatch(/33 77\r\nxterm\r\n\/dev\/tty\r\n/);
      expect(text).toContain('code 5, as before');
    },
  );

  it('a command at a terminal may catch Ctrl-C, and end with an exit code of its own', async () => {
    const command = 'trap "echo caught; exit 7" INT; echo ready; while :; do sleep 0.05; done';
    const running = atTerminal(checkingSettings(meshwork('run', '--on', 'peer', '--', command)));
    await shown(running, 'ready');
    running.child.stdin?.write('\u0003');
    expect((await running.done).stdout.toString()).toMatch(/caught\r\n[^]*code 7, as before/);
  });

  it('a command at a terminal is ended by three Ctrl-C within a second, whatever it makes of them', async () => {
    const running = atTerminal(
      checkingSettings(
        meshwork('run', '--on', 'peer', '--', 'stty raw; echo ready; exec sleep 98765'),
      ),
    );
    await shown(running, 'ready');
    running.child.stdin?.write('\u0003\u0003\u0003');
    const text = (await running.done).stdout.toString();
    expect(text).toContain('code 130, as before');
    expect(text).not.toContain('the job was cancelled');
  });

  it('`run` exits by itself, and dies of no signal, when its terminal is closed', async () => {
    const args = [
      '--home',
      mesh.node('origin').home,
      'run',
      '--on',
      'peer',
      '--',
      'echo ready; exec sleep 98764',
    ];
    const terminal = spawn(process.execPath, [CLI, ...args], { cwd: folder });
    const ended = new Promise((settle) => terminal.onExit(settle));
    // Closed, as a window is.
    terminal.onData(
      (text) => text.includes('ready') && (terminal as unknown as { destroy(): void }).destroy(),
    );
    expect(await ended).toMatchObject({ signal: 0 });
  });

  it('a command at a terminal is told of another size of the window', async () => {
    // stty sets rows and columns one after the other, so the command may be told of a size in
    // between.
    const isReported = '[ -n "$told" ] && [ "$(stty size)" = "44 99" ]';
    const command = `trap told=yes WINCH; touch ready; until ${isReported}; do sleep 0.05; done; stty size`;
    const resize = '(until [ -e ready ]; do sleep 0.05; done; stty rows 44 cols 99 < /dev/tty) &';
    const ran = await ranAtTerminal(`${resize} ${meshwork('run', '--local', '--', command)}`);
    expect(ran.stdout.toString()).toContain('44 99\r\n');
  });

  it('a bare LF of a command at a terminal does not become CR LF on the way', async () => {
    const ran = await ranAtTerminal(
      meshwork('run', '--on', 'peer', '--', 'stty -opost; printf "a\\nb"; sleep 0.1'),
    );
    expect(ran.stdout.toString()).toContain('a\nb');
  });

  it('a command at a terminal goes on, and reads what is typed, while the daemon here starts again', async () => {
    const command = 'echo ready; read -r line; echo "got $line"; exit 4';
    const running = atTerminal(checkingSettings(meshwork('run', '--on', 'peer', '--', command)));
    await shown(running, 'ready');
    await mesh.node('origin').must(['restart']);
    await mesh.linked();
    await until('the job runs on', async () => {
      const { jobs } = (await mesh.node('origin').json(['jobs'])) as {
        jobs: { state: string; detail: string }[];
      };
      return jobs.some(
        ({ state, detail }) => state === 'running' && !detail.includes('waits for its caller'),
      );
    });
    running.child.stdin?.write('hello\r');
    expect((await running.done).stdout.toString()).toMatch(/got hello\r\n[^]*code 4, as before/);
  });

  it('a command at a terminal gives the terminal back where the daemon is gone for good', async () => {
    const running = atTerminal(
      checkingSettings(meshwork('run', '--on', 'peer', '--', 'stty raw; echo ready; sleep 98765')),
    );
    await shown(running, 'ready');
    await mesh.node('origin').down();
    expect((await running.done).stdout.toString()).toMatch(/code \d+, as before/);
    await mesh.node('origin').up();
    await mesh.linked();
  });
});

describe('pipes are what a command gets', () => {
  it.each([
    ['its output is read by another command', 'run', '| cat'],
    ['its output goes to a file', 'run', '> out; cat out'],
    ['its errors go to a file', 'run', '2> errors'],
    ['its input is a file', 'run', '< /dev/null'],
    ['it runs in the background of the shell', 'run', '& wait'],
    ['--no-tty says so', 'run --no-tty', ''],
    ['-n says that it reads nothing', 'run -n', ''],
    ['map runs it', 'map', '::: x'],
  ])('a command gets pipes where %s', async (_, words, after) => {
    const command = meshwork(...words.split(' '), '--', `: {}; ${KINDS}`);
    const ran = await ranAtTerminal(`set -m; ${command} ${after}`);
    expect(ran.stdout.toString()).toMatch(PIPES);
  });

  it('a command gets pipes without a word if its node has no terminals', async () => {
    const ran = await ranAtTerminal(meshwork('run', '--on', 'bare', '--', KINDS));
    expect(ran.stdout.toString()).toMatch(PIPES);
    expect(ran.stdout.toString()).not.toContain('meshwork:');
  });

  it('a command with --tty is told that it gets pipes if its node has no terminals', async () => {
    const asked = await ranAtTerminal(meshwork('run', '--tty', '--on', 'bare', '--', KINDS));
    expect(asked.stdout.toString()).toMatch(/meshwork: .*no pseudo-terminals.*with pipes instead/);
    expect(asked.stdout.toString()).toMatch(PIPES);
  });

  it('--tty without a terminal is refused', async () => {
    const ran = await mesh.node('origin').run(['run', '--tty', '--', 'true']);
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toMatch(
      /--tty needs a terminal.*nothing was run.*\[bad_argument\]/,
    );
  });

  it.each(['--json', '-n'])('--tty is refused with %s', async (other) => {
    const both = await mesh.node('origin').run(['run', '--tty', other, '--', 'true']);
    expect(both.stderr.toString()).toMatch(new RegExp(`--tty and ${other} exclude each other`));
  });
});

it('`run` at a terminal ends with one dim line: where, and how long', async () => {
  const ran = await ranAtTerminal(meshwork('run', '--on', 'peer', '--', 'exit 3'));
  expect(ran.code).toBe(3);
  const dim = '\u001B[2m';
  const reset = '\u001B[0m';
  expect(ran.stdout.toString().replace(dim, '<').replace(reset, '>')).toMatch(
    /^<exit 3 on peer in \d.*s>\r\n$/,
  );
});

it('the last line of `run` at a terminal is plain with NO_COLOR', async () => {
  const plain = await ranAtTerminal(meshwork('run', '--on', 'peer', '--', 'true'), {
    NO_COLOR: '1',
  });
  expect(plain.stdout.toString()).toMatch(/^ran on peer in \d.*s\r\n$/);
});

it('`run --json` at a terminal has no last line of its own', async () => {
  const json = await ranAtTerminal(meshwork('run', '--json', '--on', 'peer', '--', 'true'));
  expect(json.stdout.toString()).not.toContain('on peer in');
});

it('join asks for the token, so that no list of processes has it', async () => {
  const running = atTerminal(meshwork('join'));
  await shown(running, 'Token, as `meshwork invite` printed it: ');
  running.child.stdin?.write(`${await mesh.node('origin').token()}\n`);
  const ran = await running.done;
  expect({ code: ran.code, shown: ran.stdout.toString() }).toEqual({
    code: 0,
    shown: expect.stringMatching(/was in the mesh of .* already/),
  });
});
