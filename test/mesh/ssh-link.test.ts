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
  type Ran,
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

/** A link is two WebSockets, and each has an ssh of its own. */
const CARRIERS_OF_LINK = 2;

const SSH_FAULTS = [
  {
    fault: 'the key is refused',
    settings: ['IdentityFile none', 'PubkeyAuthentication no'],
    says: /Permission denied/,
  },
  {
    fault: 'the host is unknown',
    settings: ['UserKnownHostsFile /dev/null'],
    says: /host key|Host key/,
  },
  {
    fault: 'the machine does not answer',
    settings: ['ProxyCommand false'],
    says: /closed|broken pipe|ended with 255/i,
  },
];

describe.skipIf(lacks('sshd', 'network namespaces'))('a node whose port only ssh reaches', () => {
  let mesh: TestMesh;
  let box: SshMachine;
  let desk: TestNode;
  const failedJoins = new Map<string, Ran>();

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

    // Only a node that is no member yet can fail to join, so those tries come first.
    const joinWords = ['join', await onBox('invite'), '--peer', 'ssh://box'];
    for (const { fault, settings } of SSH_FAULTS) {
      box.configureClient(settings);
      failedJoins.set(fault, await desk.run(joinWords));
      box.configureClient();
    }
    await desk.must(joinWords);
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

  it.each(SSH_FAULTS)('a join through ssh says why it fails where $fault', ({ fault, says }) => {
    const ran = failedJoins.get(fault) ?? expect.unreachable();

    expect(ran.stderr.toString()).toMatch(says);
    expect(ran.stderr.toString()).toMatch(/nothing was changed/);
    expect(ran.code).toBe(125);
  });

  it('a node whose port only ssh reaches runs commands', async () => {
    expect((await desk.run(['run', '--on', 'box', '--', 'exit 7'])).code).toBe(7);
    expect(carriers()).toHaveLength(CARRIERS_OF_LINK);
  });

  // A stream has a window of 1 MiB, and ssh one of 2 MiB.
  const size = sized(200, 16);
  it(`a node whose port only ssh reaches gets and returns ${size} MiB whole`, async () => {
    const sent = drawBytes(size * MIB);
    const ran = await desk.run(['run', '--on', 'box', '--', 'cat'], { input: sent });
    expect(ran.stderr.toString()).toBe('');
    expect(sha(ran.stdout)).toBe(sha(sent));
  });

  it('a job on a node whose port only ssh reaches goes on when ssh is killed', async () => {
    const job = desk.start(['run', '--on', 'box', '--', 'echo begun; read line; echo "$line"'], {
      input: 'pipe',
    });
    await until('the job runs', () => job.stdoutSoFar().includes('begun'));
    const before = carriers().map(({ pid }) => pid);
    for (const pid of before) process.kill(pid, 'SIGKILL');
    await until(
      'others carry the link',
      () => carriers().filter(({ pid }) => !before.includes(pid)).length === CARRIERS_OF_LINK,
    );
    job.child.stdin?.end('whole\n');
    const { code, stdout } = await job.done;
    expect(code).toBe(0);
    expect(stdout.toString()).toBe('begun\nwhole\n');
  });

  it('a node whose port only ssh reaches is found again after a restart, without --peer', async () => {
    await desk.must(['restart']);
    await desk.sees('the box', isLinkedTo('box'));
  });
});
