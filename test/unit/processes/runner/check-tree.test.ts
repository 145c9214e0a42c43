/** The check of a tree on a cluster's machine. Caches are in `test/e2e/slurm.test.ts`. */
import { spawnSync } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { ClusterLaunch } from '../../../../src/processes/runner/cluster/launch.ts';
import { LAUNCH_FILES } from '../../../../src/protocol/jobs/launch-files.ts';
import type { RunnerRun } from '../../../../src/protocol/runner.ts';
import { ChangeList } from '../../../../src/sync/files/change-list.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { diskClockMovedOn } from '../../../fixtures/disk-clock.ts';

const NAME = "it's a é\\ name";
let project: string;
let root: string;
let changes: ChangeList;

beforeEach(() => {
  project = mkdtempSync(join(tmpdir(), 'mw-check-'));
  onTestFinished(() => rmSync(project, { recursive: true }));
  root = join(project, '1', 'my app');
  for (const folder of [root, join(project, '1.slot')]) mkdirSync(folder, { recursive: true });
  for (const name of [NAME, 'other', 'two\nlines']) writeFileSync(join(root, name), '');
  changes = new ChangeList(root, join(project, '1.slot'));
});

async function launch(list: string) {
  const folder = join(project, 'launch');
  const order = { job: 'job', attempt: 1, cwd: root, env: {}, umask: 0o022 } as RunnerRun;
  const command = { kind: 'argv', argv: ['echo', 'ran'] } satisfies RunnerRun['command'];
  const spec = { folder, command, env: {}, change_list: list };
  const launched = new ClusterLaunch(order, spec, silentLogger);
  expect(await launched.prepare()).toBeNull();

  const { status, stdout } = spawnSync('/bin/sh', [join(folder, LAUNCH_FILES.script)]);
  const { outcome } = await launched.end({ code: status, signal: null });
  return { outcome, stdout: String(stdout) };
}

/** Gives a file a later time in the list than any host can show. */
function postdate(list: string, name: string): void {
  const lines = readFileSync(list, 'utf8').split('\n');
  const changed = lines.map((line) => (line.endsWith(name) ? line.replace(/ 2/, ' 3') : line));
  writeFileSync(list, changed.join('\n'));
}

// The check needs the `stat` of Linux.
describe.runIf(process.platform === 'linux')('the check of a tree', () => {
  it('a host that still shows an old version of a file runs nothing, and names the file', async () => {
    const list = await changes.update('this host');
    postdate(list, NAME);
    expect(await launch(list)).toEqual({
      outcome: { kind: 'spawn_failed', message: expect.stringContaining(`version of ${NAME} on`) },
      stdout: '',
    });
  });

  it('a host runs a command although another job has changed the tree since it was listed', async () => {
    await changes.update('this host');
    rmSync(join(root, 'other'));
    const list = await changes.update('any host');
    rmSync(join(root, NAME));
    await diskClockMovedOn(project);
    writeFileSync(join(root, 'other'), 'made again');
    expect((await launch(list)).stdout).toBe('ran\n');
  });

  it('a host checks only what has changed since its last command', async () => {
    await launch(await changes.update('this host'));
    writeFileSync(join(root, 'other'), 'edited');
    const list = await changes.update('this host');
    postdate(list, NAME);
    expect((await launch(list)).stdout).toBe('ran\n');
  });

  it('a host runs a command after a folder was moved, and a link to it has taken its place', async () => {
    mkdirSync(join(root, 'out', 'deep'), { recursive: true });
    writeFileSync(join(root, 'out', 'deep', 'file'), '');
    await changes.update('this host');
    renameSync(join(root, 'out'), join(root, 'out.1'));
    symlinkSync('out.1', join(root, 'out'));
    expect((await launch(await changes.update('this host'))).stdout).toBe('ran\n');
  });
});
