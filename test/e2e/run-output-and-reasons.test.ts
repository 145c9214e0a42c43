import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { CLI, startProgram, TestMesh, type Ran } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/** What `run` keeps of the output of a command, and how it explains a refusal or a wait. */
const LOG_BYTES_MAX = 2 * 1024 * 1024;

let mesh: TestMesh;
let folder: string;

beforeAll(async () => {
  mesh = await TestMesh.start(['here', 'there'], {
    env: {
      there: {
        MESHWORK_EXEC_ENV_ALLOW: 'LANG,MODE',
        MESHWORK_JOBS_OUTPUT_MAX_BYTES: String(LOG_BYTES_MAX),
      },
    },
    // That node has none of the folders in which commands are run here.
    launcherOf: (root) => {
      const work = join(root, 'work');
      const script = `mkdir -p ${work} && mount -t tmpfs tmpfs ${work} && exec "$@"`;
      return {
        there: ['unshare', '--mount', '--propagation', 'private', 'sh', '-c', script, 'sh'],
      };
    },
  });
  folder = mesh.folder('plain');
});
afterAll(() => mesh.stop());

const run = (...args: readonly string[]): Promise<Ran> => mesh.node('here').run(args, { cwd: '/' });
const atTerminal = (...args: readonly string[]) => {
  const words = [process.execPath, CLI, '--home', mesh.node('here').home, ...args];
  const line = words.map((word) => `'${word.replaceAll("'", `'\\''`)}'`).join(' ');
  return startProgram('script', ['-qec', line, '/dev/null'], {
    cwd: '/',
    input: 'pipe',
    env: { TERM: 'xterm' },
  });
};

it('what still writes when the command has ended is not cut off', async () => {
  const ran = await run(
    'run',
    '--on',
    'there',
    '--',
    'exec > >(while read l; do sleep .05; echo "$l"; done); seq 1 40',
  );
  const lines = Array.from({ length: 40 }, (_, index) => `${index + 1}\n`).join('');
  expect({ code: ran.code, stdout: ran.stdout.toString() }).toEqual({ code: 0, stdout: lines });
});

it('the bound of a log holds for a command in the foreground, too', async () => {
  const written = 4 * LOG_BYTES_MAX;
  const ran = await run('run', '--on', 'there', '--', `head -c ${written} /dev/zero`);
  expect({ code: ran.code, bytes: ran.stdout.byteLength }).toEqual({ code: 0, bytes: written });
  const jobs = join(mesh.node('there').home, 'jobs');
  const bytes = (): number =>
    readdirSync(jobs, { recursive: true, encoding: 'utf8' })
      .filter((name) => name.endsWith('.log'))
      .reduce(
        (sum, name) => sum + (statSync(join(jobs, name), { throwIfNoEntry: false })?.size ?? 0),
        0,
      );
  await until('the log is within its bound', () => bytes() < LOG_BYTES_MAX + 256 * 1024);
});

it('a node takes a variable that exec.env_allow names', async () => {
  const taken = await run('run', '--on', 'there', '--env', 'MODE=fast', '--', 'echo "$MODE"');
  expect({ code: taken.code, stdout: taken.stdout.toString() }).toEqual({
    code: 0,
    stdout: 'fast\n',
  });
});

it('a variable that a node does not take is a reason against it', async () => {
  const ran = await run('run', '--on', 'there', '--env', 'FOO=1', '--', 'true');
  expect({ code: ran.code, stderr: ran.stderr.toString() }).toEqual({
    code: 125,
    stderr: expect.stringContaining('set FOO (exec.env_allow)'),
  });
});

it('a folder in no project is told as such, with what to do', async () => {
  const ran = await mesh.node('here').run(['run', '--on', 'there', '--', 'true'], { cwd: folder });
  expect({ code: ran.code, stderr: ran.stderr.toString() }).toEqual({
    code: 125,
    stderr: expect.stringMatching(/does not exist on that node\. `--sync \.` sends/),
  });
});

it('explain says how long a command takes here, and when a candidate would be done', async () => {
  const text = (await run('explain', '--', 'make')).stdout.toString();
  expect(text).toMatch(/^takes +about [\d.]+ (s|min) here/m);
  expect(text).toMatch(/ done in about [\d.]+/);
});

const REASON_TO_WAIT = /queue|waits|cpus/;

const waitedAtTerminal = sharedRun(async () => {
  const { nodes } = await mesh.node('here').status();
  const all = ['run', '--local', '--cpus', String(nodes[0]?.['cores']), '--'];
  const first = mesh
    .node('here')
    .start([...all, 'echo up; read line'], { cwd: '/', input: 'pipe' });
  await until('it runs', () => first.stdoutSoFar().toString() === 'up\n');
  const waiting = atTerminal(...all, String.raw`stty -onlcr; printf "abc\ndef"`);
  await until('the terminal says why', () => REASON_TO_WAIT.test(waiting.stdoutSoFar().toString()));
  first.child.stdin?.end('\n');
  await first.done;
  return (await waiting.done).stdout.toString();
});

it('a terminal shows why a command waits', async () => {
  expect(await waitedAtTerminal()).toMatch(REASON_TO_WAIT);
});

it('a terminal shows the bytes of a command that has waited as they are', async () => {
  expect(await waitedAtTerminal()).toContain('abc\ndef');
});
