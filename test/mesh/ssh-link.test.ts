import { createHash } from 'node:crypto';
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { MIB } from '../../src/util/units.ts';
import { lacks } from '../fixtures/needs.ts';
import {
  CLI,
  processesAt,
  startProgram,
  TestMesh,
  type StatusJson,
  type TestNode,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { sized } from '../fixtures/soak.ts';
import { SshMachine } from '../fixtures/ssh-machine.ts';
import { writeScript } from '../fixtures/temporary-folder.ts';

const isLinkedTo =
  (peer: string) =>
  ({ nodes }: StatusJson): boolean =>
    nodes.some(({ name, reachable, state }) => name === peer && reachable && state === 'alive');

const sha = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

describe.skipIf(lacks('sshd', 'network namespaces'))('a node whose port only ssh reaches', () => {
  let mesh: TestMesh;
  let box: SshMachine;
  let desk: TestNode;
  let token = '';

  const onBox = async (words: string): Promise<string> => {
    const ran = await startProgram('ssh', ['box', `~/.local/bin/meshwork ${words}`], {
      env: { PATH: box.path },
    }).done;
    if (ran.code !== 0) throw new Error(`meshwork ${words}: ${ran.stderr}`);
    return ran.stdout.toString().trim();
  };
  /** The processes that carry the link: ssh here, with the test's settings. */
  const carriers = () =>
    processesAt(join(box.folder, 'ssh_config')).filter(({ args }) => args.includes(' link'));

  beforeAll(async () => {
    box = await SshMachine.start(realpathSync(mkdtempSync(join(tmpdir(), 'mw-box-'))), {
      alone: true,
    });
    writeScript(join(box.home, '.local/bin/meshwork'), `exec '${process.execPath}' '${CLI}' "$@"`);
    mesh = await TestMesh.start(['desk'], { env: { desk: { PATH: box.path } } });
    desk = mesh.node('desk');
    await onBox('up --name box --listen 127.0.0.1:0 --no-mdns --slots 2');
    token = await onBox('invite');
  });

  afterAll(async () => {
    try {
      await onBox('down');
      await mesh.stop();
    } finally {
      box.stop();
      rmSync(box.folder, { recursive: true, force: true });
    }
  });

  it.each([
    ['the key is refused', ['IdentityFile none', 'PubkeyAuthentication no'], /Permission denied/],
    ['the host is unknown', ['UserKnownHostsFile /dev/null'], /host key|Host key/],
    ['the machine does not answer', ['ProxyCommand false'], /closed|broken pipe|ended with 255/i],
  ])('a node whose port only ssh reaches says so where %s', async (_what, settings, says) => {
    box.configure(settings);
    const ran = await desk.run(['join', token, '--peer', 'ssh://box']);
    box.configure();
    expect(ran.stderr.toString()).toMatch(says);
    expect(ran.stderr.toString()).toMatch(/nothing was changed/);
    expect(ran.code).toBe(125);
  });

  it('a node whose port only ssh reaches joins and runs commands', async () => {
    await desk.must(['join', token, '--peer', 'ssh://box']);
    expect((await desk.run(['run', '--on', 'box', '--', 'exit 7'])).code).toBe(7);
    expect(carriers()).toHaveLength(2);
  });

  // A stream has a window of 1 MiB, and ssh one of 2 MiB.
  const size = sized(200, 16);
  it(`a node whose port only ssh reaches gets and returns ${size} MiB whole`, async () => {
    const sent = drawBytes(size * MIB);
    const ran = await desk.run(['run', '--on', 'box', '--', 'cat'], { input: sent });
    expect(ran.stderr.toString()).toBe('');
    expect(sha(ran.stdout)).toBe(sha(sent));
  });

  it('a node whose port only ssh reaches links again when ssh was killed, and jobs go on', async () => {
    const job = desk.start(['run', '--on', 'box', '--', 'echo begun; read line; echo "$line"'], {
      input: 'pipe',
    });
    await until('the job runs', () => job.stdoutSoFar().includes('begun'));
    const before = carriers().map(({ pid }) => pid);
    for (const pid of before) process.kill(pid, 'SIGKILL');
    await until(
      'others carry the link',
      () => carriers().filter(({ pid }) => !before.includes(pid)).length === 2,
    );
    job.child.stdin?.end('whole\n');
    const { code, stdout } = await job.done;
    expect([code, stdout.toString()]).toEqual([0, 'begun\nwhole\n']);
  });

  it('a node whose port only ssh reaches is found again after a restart, without the flag', async () => {
    await desk.must(['restart']);
    await desk.sees('the box', isLinkedTo('box'));
  });
});
