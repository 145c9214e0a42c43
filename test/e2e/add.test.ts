import { spawn, type ChildProcess } from 'node:child_process';
import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { copyPackage } from '../../src/client/program-folder.ts';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { lacks } from '../fixtures/needs.ts';
import { CLI, isAlive, startProgram, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { SshMachine } from '../fixtures/ssh-machine.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

const SETTINGS = { MESHWORK_LISTEN: '127.0.0.1:0', MESHWORK_MDNS: 'off', MESHWORK_SLOTS: '2' };

/** A machine that only ssh knows, and a node beside it, for the tests of one group. */
function machineAndNode(alone: boolean) {
  const made = {} as { box: SshMachine; desk: TestNode; mesh: TestMesh };
  beforeAll(async () => {
    const folder = realpathSync(mkdtempSync(join(tmpdir(), 'mw-box-')));
    made.box = await SshMachine.start(folder, { alone, env: SETTINGS });
    made.mesh = await TestMesh.start(['desk'], { env: { desk: { PATH: made.box.path } } });
    made.desk = made.mesh.node('desk');
  });
  afterAll(async () => {
    const { box, mesh } = made;
    const down = startProgram('ssh', ['box', '~/.local/bin/meshwork down'], {
      env: { PATH: box.path },
    });
    try {
      await Promise.all([down.done, mesh.stop()]);
    } finally {
      box.stop();
      rmSync(box.folder, { recursive: true, force: true });
    }
  });
  return made;
}

describe.skipIf(lacks('sshd'))('add, where the port is open', () => {
  const made = machineAndNode(false);

  it.each(['-oProxyCommand=touch /tmp/x', 'a b', 'ada@-l', '\u001B[2J'])(
    '`add` refuses %j as a host',
    async (host) => {
      const ran = await made.desk.run(['add', '--', host]);
      expect(ran.stderr.toString()).toMatch(
        /names no machine for ssh.*nothing was changed \[bad_argument\]/,
      );
      expect(ran.code).toBe(125);
    },
  );

  it('`add` refuses a name that the mesh has, before anything is done', async () => {
    const ran = await made.desk.run(['add', 'box', '--name', 'desk']);
    expect(ran.stderr.toString()).toMatch(/has a node of the name desk already.*--name/);
    expect(readdirSync(made.box.home)).toEqual([]);
  });

  it('`add` refuses a name that no node can have, before anything is done', async () => {
    const ran = await made.desk.run(['add', 'box', '--name', 'Bad Name']);
    expect(ran.stderr.toString()).toMatch(
      /--name Bad Name: give 1 to 63 of .*nothing was changed \[bad_argument\]/,
    );
    expect(readdirSync(made.box.home)).toEqual([]);
  });

  it('`add` leaves no connection behind where it is ended from outside', async () => {
    const bin = join(made.box.folder, 'waiting');
    const pid = join(bin, 'pid');
    writeScript(join(bin, 'ssh'), `echo $$ > '${pid}'`, 'exec sleep 60');
    const adding = made.desk.start(['add', 'box'], { env: { PATH: `${bin}:${made.box.path}` } });
    const ssh = await until('ssh was started', () =>
      existsSync(pid) ? Number(readFileSync(pid, 'utf8')) || null : null,
    );
    adding.child.kill('SIGTERM');
    expect(await adding.done).toMatchObject({ code: 143 });
    await until('ssh has ended', () => !isAlive(ssh));
  });

  const SIGNALS = [
    ['started', 'SIGHUP', 129],
    ['MiB free', 'SIGINT', 130],
    ['copied', 'SIGTERM', 143],
  ] as const;
  it.each(SIGNALS)(
    '`add` undoes what was done where a signal comes after it said "%s"',
    async (step, signal, code) => {
      const before = (await made.desk.status()).nodes.length;
      const adding = made.desk.start(['add', 'box', '--name', 'box'], { ownGroup: true });
      // A terminal tells each process of the group, so every ssh, too.
      const group = -(adding.child.pid ?? 0);
      adding.child.stderr?.on(
        'data',
        (text: Buffer) => text.includes(step) && process.kill(group, signal),
      );
      const ran = await adding.done;
      expect(ran.code, ran.stderr.toString()).toEqual(code);
      expect(ran.stderr.toString()).toMatch(
        new RegExp(`undoing.*ended by ${signal}\\. box is as it was \\[cancelled\\]`, 's'),
      );
      const files = readdirSync(made.box.home, { recursive: true }).map(String);
      expect(files.filter((file) => file.includes('meshwork'))).toEqual([]);
      const { nodes } = await made.desk.status();
      expect(nodes.filter(({ state }) => state === 'alive')).toHaveLength(before);
      rmSync(join(made.box.home, '.local'), { recursive: true, force: true });
    },
  );

  it('`add` leaves a member of another mesh as it is', async () => {
    const { box } = made;
    const other = await TestMesh.start(['tower', 'attic'], { env: { tower: { PATH: box.path } } });
    try {
      const tower = other.node('tower');
      writeTree(box.home, { '.profile': `export MESHWORK_HOME='${tower.home}'\n` });
      const before = await tower.status();
      const ran = await made.desk.run(['add', 'box', '--name', 'hijack']);
      expect(ran.stderr.toString()).toMatch(
        /in another mesh, with 1 other node; nothing was changed there.*leave/,
      );
      const { daemon_pid: pid, nodes } = await tower.status();
      expect(pid).toEqual(before.daemon_pid);
      expect(nodes.map(({ name }) => name).toSorted()).toEqual(['attic', 'tower']);
      expect(readdirSync(box.home)).toEqual(['.profile']);
    } finally {
      rmSync(join(box.home, '.profile'));
      await other.stop();
    }
  });

  it('`add` says why ssh does not let it in', async () => {
    made.box.configure(['PubkeyAuthentication no']);
    const ran = await made.desk.run(['add', 'box']);
    made.box.configure();
    expect(ran.stderr.toString()).toMatch(
      /Permission denied \([^)]*\)\. `ssh.*ssh-copy-id box`\. Nothing was changed \[node_unreachable\]/s,
    );
  });

  it('`add` takes everything back where a step fails, and leaves what was there', async () => {
    writeTree(made.box.home, {
      '.local/share/meshwork/config.toml': 'nonsense = 1\n',
      '.local/bin/meshwork': 'mine',
    });
    const ran = await made.desk.run(['add', 'box']);
    expect(ran.stderr.toString()).toMatch(/nonsense.*box is as it was \[bad_config\]/s);
    expect(readdirSync(join(made.box.home, '.local/lib'))).toEqual([]);
    expect(readdirSync(join(made.box.home, '.local/bin'))).toEqual(['meshwork']);
    expect(existsSync(join(made.box.home, '.local/share/meshwork/config.toml'))).toBe(true);
    rmSync(join(made.box.home, '.local'), { recursive: true });
  });

  it('`add` makes the machine a node that runs commands, linked at its port, also from another platform', async () => {
    const installed = join(made.mesh.root, 'installed');
    copyPackage('.', installed);
    made.desk.install(join(installed, 'dist/cli.js'));
    const env = process.platform === 'linux' ? new ImitatedMac().env : {};
    const added = await made.desk
      .json(['add', 'box', '--name', 'box'], { env })
      .finally(() => made.desk.install(null));
    expect(added).toMatchObject({
      name: 'box',
      host: 'box',
      address: expect.stringMatching(/^127\.0\.0\.1:\d+$/) as string,
    });
    expect((await made.desk.run(['run', '--on', 'box', '--', 'exit 7'])).code).toBe(7);
    // The end of the tunnel that the token went through is none of them.
    const own = (await made.desk.status()).nodes.find(({ name }) => name === 'desk')?.addresses;
    const members = join(made.box.home, '.local/share/meshwork/members.json');
    const kept = (): readonly {
      readonly addresses: readonly { readonly host: string; readonly port: number }[];
    }[] =>
      existsSync(members)
        ? (JSON.parse(readFileSync(members, 'utf8')) as { peers: ReturnType<typeof kept> }).peers
        : [];
    const known = (): string[] =>
      kept().flatMap(({ addresses }) => addresses.map(({ host, port }) => `${host}:${port}`));
    await until('only the addresses of desk are kept', () => known().join() === own?.join());
  });

  it.runIf(process.platform === 'linux')(
    'a node that `add` has made can give terminals',
    async () => {
      const line = `'${process.execPath}' '${CLI}' --home '${made.desk.home}' run --on box -- tty`;
      const ran = await startProgram('script', ['-qec', line, '/dev/null'], { input: 'pipe' }).done;
      expect(ran.stdout.toString()).toContain('/dev/pts/');
    },
  );

  it('`add` brings its own build to a machine that is a node already, whose jobs run on', async () => {
    const { box, desk } = made;
    const program = join(box.home, '.local/lib/meshwork/dist/cli.js');
    const build = readFileSync(program);
    const { node, change } = (await desk.json(['add', 'box', '--name', 'other'])) as Record<
      string,
      unknown
    >;
    expect(change).toBe('none');
    appendFileSync(program, '\n// an earlier release\n');
    const job = desk.start(['run', '--on', 'box', '--', 'echo begun; read line; echo "$line"'], {
      input: 'pipe',
    });
    await until('the job runs', () => job.stdoutSoFar().includes('begun'));
    expect(await desk.json(['add', 'box', '--name', 'box'])).toMatchObject({
      node,
      name: 'box',
      change: 'updated',
    });
    expect(readFileSync(program).equals(build)).toBe(true);
    job.child.stdin?.end('whole\n');
    expect((await job.done).stdout.toString()).toBe('begun\nwhole\n');
  });

  it('`add` leaves the build of a node in place if the new one cannot run a job with files', async () => {
    const { box, desk, mesh } = made;
    const broken = join(mesh.root, 'broken');
    copyPackage('.', broken);
    writeTree(broken, { 'dist/workspace-worker.js': "throw new Error('broken');\n" });
    appendFileSync(join(broken, 'dist/cli.js'), '\n// another build\n');
    const worker = join(box.home, '.local/lib/meshwork/dist/workspace-worker.js');
    const before = readFileSync(worker, 'utf8');
    desk.install(join(broken, 'dist/cli.js'));
    const ran = await desk.run(['add', 'box']).finally(() => desk.install(null));
    expect(ran.stderr.toString()).toMatch(
      /running a small job with the new build at box failed.*box is as it was/s,
    );
    expect(readFileSync(worker, 'utf8')).toBe(before);
    expect(readdirSync(join(box.home, '.local/lib'))).toEqual(['meshwork']);
  });

  it('`add` tells a node which folders it made, so that `uninstall` there removes them', async () => {
    const { home } = made.box;
    const ran = await startProgram(join(home, '.local/bin/meshwork'), ['uninstall', '--yes'], {
      env: { HOME: home },
    }).done;
    expect(ran.code, ran.stderr.toString()).toBe(0);
    expect(existsSync(join(home, '.local')), ran.stderr.toString()).toBe(false);
  });
});

describe.skipIf(lacks('sshd', 'network namespaces'))(
  'add, where only ssh reaches the machine',
  () => {
    let agent: ChildProcess | null = null;
    afterAll(() => void agent?.kill());
    const made = machineAndNode(true);

    /** From then on an agent alone has the key. */
    async function giveKeyToAgent(box: SshMachine): Promise<void> {
      const { folder } = box;
      const socket = join(folder, 'agent');
      const key = join(folder, 'user_key');
      agent = spawn('ssh-agent', ['-D', '-a', socket], { stdio: 'ignore' });
      await until('the agent is there', () => existsSync(socket));
      const added = await startProgram('ssh-add', [key], { env: { SSH_AUTH_SOCK: socket } }).done;
      expect(added.code).toBe(0);
      rmSync(key);
      box.configure([`IdentityAgent ${socket}`]);
    }

    it('`add` of a machine that only ssh reaches says each step, links through ssh, and tells that this needs the agent', async () => {
      await giveKeyToAgent(made.box);
      const ran = await made.desk.run(['add', 'box', '--name', 'box']);
      expect(ran.stderr.toString()).toMatch(
        /^box: linux .*\n.*copied.*\n.*started.*\n.*joined.*\n.*linked through ssh.*\n$/,
      );
      expect(ran.stdout.toString()).toMatch(/^added box.*needs your ssh agent/s);
      expect(await made.desk.json(['add', 'box'])).toMatchObject({
        change: 'none',
        address: 'ssh://box',
      });
      expect((await made.desk.run(['run', '--on', 'box', '--', 'exit 7'])).code).toBe(7);
    });

    it('`add` of a machine that only ssh reaches needs no agent with a key of its own, which may only link', async () => {
      const { box, desk } = made;
      await desk.must(['revoke', 'box']);
      await startProgram('ssh', ['box', '~/.local/bin/meshwork leave'], { env: { PATH: box.path } })
        .done;
      const added = await desk.run(['add', 'box', '--name', 'box', '--link-key']);
      expect(added.code, added.stderr.toString()).toBe(0);
      expect(added.stderr.toString()).toContain('to link, and nothing else');
      expect(added.stdout.toString()).not.toContain('agent');
      const key = join(desk.home, 'identity.ssh');
      const other = await startProgram('ssh', ['-i', key, 'box', 'touch ran'], {
        env: { PATH: box.path },
        input: '',
      }).done;
      expect(existsSync(join(box.home, 'ran'))).toBe(false);
      expect(other.stdout.toString()).toBe('');
      box.configure(['IdentityAgent none']);
      await desk.must(['restart']);
      await desk.sees('box through ssh', ({ nodes }) =>
        nodes.some(({ name, reachable }) => name === 'box' && reachable),
      );
      // What ends the machine's node afterwards needs the agent.
      box.configure([`IdentityAgent ${join(box.folder, 'agent')}`]);
    });
  },
);
