import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, it } from 'vitest';
import { isAlive, sleepWords, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { writeScript } from '../fixtures/temporary-folder.ts';

/**
 * A machine that falls asleep would take the jobs of others with it. Its real programs are stood in
 * for.
 */
let mesh: TestMesh;
const bin = mkdtempSync(join(tmpdir(), 'mw-awake-'));
const pidFile = join(bin, 'pid');

beforeAll(async () => {
  for (const program of ['systemd-inhibit', 'caffeinate']) {
    writeScript(
      join(bin, program),
      `echo $$ > ${pidFile}.new && mv ${pidFile}.new ${pidFile}`,
      'exec cat',
    );
  }
  const env = { helper: { PATH: `${bin}:${barePath}` } };
  mesh = await TestMesh.start(['asker', 'helper'], { env });
});
afterAll(async () => {
  await mesh.stop();
  rmSync(bin, { recursive: true, force: true });
});

const keeper = (): number | null => {
  const pid = existsSync(pidFile) ? Number(readFileSync(pidFile, 'utf8')) : 0;
  return pid > 0 && isAlive(pid) ? pid : null;
};

it('a node stays awake while it runs the job of another, and no longer', async () => {
  const helper = mesh.node('helper');
  const own = helper.start(['run', '--local', '--', sleepWords()]);
  const job = mesh.node('asker').start(['run', '--on', 'helper', '--', sleepWords()]);
  await until('the machine is kept awake', keeper);
  job.child.kill('SIGINT');
  await job.done;
  await until('it may sleep again, whatever it runs for itself', () => keeper() === null);
  own.child.kill('SIGINT');
  await own.done;
});

it('the program that keeps a node awake ends with a daemon that is killed', async () => {
  const job = mesh.node('asker').start(['run', '--on', 'helper', '--', sleepWords()]);
  await until('the machine is kept awake', keeper);
  await mesh.node('helper').crash();
  await until('nothing keeps it awake', () => keeper() === null);
  await mesh.node('helper').up();
  job.child.kill('SIGINT');
  await job.done;
});
