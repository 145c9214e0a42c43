import { spawn, type ChildProcess } from 'node:child_process';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { copyPackage } from '../../src/client/program-folder.ts';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { lacks } from '../fixtures/needs.ts';
import { CLI, isAlive, startProgram, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { OTHER_OS } from '../fixtures/other-platform.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';
import { SshMachine } from '../fixtures/ssh-machine.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

const SETTINGS = { MESHWORK_LISTEN: '127.0.0.1:0', MESHWORK_MDNS: 'off', MESHWORK_SLOTS: '2' };

/** A machine that only ssh knows, and a node beside it, for the tests of one group. */
function machineAndNode({ alone }: { readonly alone: boolean }) {
  const made = {} as { box: SshMachine; desk: TestNode; mesh: TestMesh };
  beforeAll(async () => {
    const folder = realpathSync(mkdtempSync(join(tmpdir(), 'mw-box-')));
    made.box = await SshMachine.start(folder, {
      alone,
      env: { ...SETTINGS, PATH: `${join(folder, 'tools')}:${barePath}` },
    });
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
  const made = machineAndNode({ alone: false });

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

  it('`add` says why ssh does not let it in', async () => {
    made.box.configureClient(['PubkeyAuthentication no']);
    const ran = await made.desk.run(['add', 'box']);
    made.box.configureClient();
    expect(ran.stderr.toString()).toMatch(
      /Permission denied \([^)]*\)\. `ssh.*ssh-copy-id box`\. Nothing was changed \[node_unreachable\]/s,
    );
  });

  // The first steps need a machine with an empty home, and the later ones need it as a node.
  const step = stepsInOrder();

  async function addWithName(name: string) {
    const ran = await made.desk.run(['add', 'box', '--name', name]);
    return { said: ran.stderr.toString(), inHome: readdirSync(made.box.home) };
  }

  const withTakenName = step(() => addWithName('desk'));

  it('`add` refuses a name that the mesh has, before anything is done', async () => {
    const { said, inHome } = await withTakenName();
    expect(said).toMatch(/has a node of the name desk already.*--name/);
    expect(inHome).toEqual([]);
  });

  const withBadName = step(() => addWithName('Bad Name'));

  it('`add` refuses a name that no node can have, before anything is done', async () => {
    const { said, inHome } = await withBadName();
    expect(said).toMatch(/--name Bad Name: give 1 to 63 of .*nothing was changed \[bad_argument\]/);
    expect(inHome).toEqual([]);
  });

  async function addUntilItSays(words: string, signal: NodeJS.Signals) {
    const nodesBefore = (await made.desk.status()).nodes.length;
    const adding = made.desk.start(['add', 'box', '--name', 'box'], { ownGroup: true });
    // A terminal tells each process of the group, so every ssh, too.
    const group = -(adding.child.pid ?? 0);
    adding.child.stderr?.on(
      'data',
      (text: Buffer) => text.includes(words) && process.kill(group, signal),
    );
    const ran = await adding.done;

    const files = readdirSync(made.box.home, { recursive: true }).map(String);
    const { nodes } = await made.desk.status();
    rmSync(join(made.box.home, '.local'), { recursive: true, force: true });
    return { code: ran.code, said: ran.stderr.toString(), files, nodesBefore, nodes };
  }

  const SIGNALS = [
    { after: 'started', signal: 'SIGHUP', code: 129 },
    { after: 'MiB free', signal: 'SIGINT', code: 130 },
    { after: 'copied', signal: 'SIGTERM', code: 143 },
  ] as const;
  const interruptions = SIGNALS.map((row) => ({
    ...row,
    interrupted: step(() => addUntilItSays(row.after, row.signal)),
  }));

  it.each(interruptions)(
    '`add` undoes what was done where $signal comes after it said $after',
    async ({ signal, code, interrupted }) => {
      const ended = await interrupted();
      expect(ended.code, ended.said).toEqual(code);
      expect(ended.said).toMatch(
        new RegExp(`undoing.*ended by ${signal}\\. box is as it was \\[cancelled\\]`, 's'),
      );
      expect(ended.files.filter((file) => file.includes('meshwork'))).toEqual([]);
      expect(ended.nodes.filter(({ state }) => state === 'alive')).toHaveLength(ended.nodesBefore);
    },
  );

  const inAnotherMesh = step(async () => {
    const { box } = made;
    const other = await TestMesh.start(['tower', 'attic'], { env: { tower: { PATH: box.path } } });
    try {
      const tower = other.node('tower');
      writeTree(box.home, { '.profile': `export MESHWORK_HOME='${tower.home}'\n` });
      const before = await tower.status();
      const ran = await made.desk.run(['add', 'box', '--name', 'hijack']);
      const after = await tower.status();
      return { before, said: ran.stderr.toString(), after, inHome: readdirSync(box.home) };
    } finally {
      rmSync(join(box.home, '.profile'));
      await other.stop();
    }
  });

  it('`add` leaves a member of another mesh as it is', async () => {
    const { before, said, after, inHome } = await inAnotherMesh();
    expect(said).toMatch(/in another mesh, with 1 other node; nothing was changed there.*leave/);
    expect(after.daemon_pid).toEqual(before.daemon_pid);
    expect(after.nodes.map(({ name }) => name).toSorted()).toEqual(['attic', 'tower']);
    expect(inHome).toEqual(['.profile']);
  });

  const withBadSettings = step(async () => {
    const local = join(made.box.home, '.local');
    writeTree(made.box.home, {
      '.local/share/meshwork/config.toml': 'nonsense = 1\n',
      '.local/bin/meshwork': 'mine',
    });
    const ran = await made.desk.run(['add', 'box']);
    const left = {
      inLib: readdirSync(join(local, 'lib')),
      inBin: readdirSync(join(local, 'bin')),
      hasSettings: existsSync(join(local, 'share/meshwork/config.toml')),
    };
    rmSync(local, { recursive: true });
    return { said: ran.stderr.toString(), ...left };
  });

  it('`add` takes everything back where a step fails', async () => {
    const { said, inLib } = await withBadSettings();
    expect(said).toMatch(/nonsense.*box is as it was \[bad_config\]/s);
    expect(inLib).toEqual([]);
  });

  it('`add` leaves what was there before where a step fails', async () => {
    const { inBin, hasSettings } = await withBadSettings();
    expect(inBin).toEqual(['meshwork']);
    expect(hasSettings).toBe(true);
  });

  const addedFromMac = step(async () => {
    const installed = join(made.mesh.root, 'installed');
    copyPackage('.', installed);
    const cwd = made.mesh.folder('shop');
    writeTree(cwd, { '.meshwork.toml': '', '.env': 'TOKEN=hush\n' });
    await made.desk.must(['secrets', 'send', '.env'], { cwd });
    made.desk.install(join(installed, 'dist/cli.js'));
    const env = process.platform === 'linux' ? new ImitatedMac().env : {};
    const added = await made.desk
      .json(['add', 'box', '--name', 'box'], { env })
      .finally(() => made.desk.install(null));
    const job = await made.desk.run(['run', '--on', 'box', '--', 'exit 7']);
    const ofSecret = await made.desk.run(['run', '--on', 'box', '--', 'cat', '.env'], { cwd });
    return { added, job, secret: ofSecret.stdout.toString() };
  });

  it('`add` links a machine at its port', async () => {
    expect((await addedFromMac()).added).toMatchObject({
      name: 'box',
      host: 'box',
      address: expect.stringMatching(/^127\.0\.0\.1:\d+$/) as string,
    });
  });

  it('`add` makes the machine a node that runs commands, also from another platform', async () => {
    expect((await addedFromMac()).job.code).toBe(7);
  });

  it('a node that `add` has installed gets a secret that was allowed before', async () => {
    expect((await addedFromMac()).secret).toBe('TOKEN=hush\n');
  });

  const addressesOfDesk = step(async () => {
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
    return { own, knownAtBox: known() };
  });

  it('a node that `add` has made keeps no address of the tunnel that the token went through', async () => {
    const { own, knownAtBox } = await addressesOfDesk();
    expect(knownAtBox).toEqual(own);
  });

  const ttyAtBox = step(async () => {
    // The `script` of macOS has other options.
    if (process.platform !== 'linux') return null;
    const line = `'${process.execPath}' '${CLI}' --home '${made.desk.home}' run --on box -- tty`;
    const ran = await startProgram('script', ['-qec', line, '/dev/null'], { input: 'pipe' }).done;
    return ran.stdout.toString();
  });

  it.runIf(process.platform === 'linux')(
    'a node that `add` has made can give terminals',
    async () => {
      expect(await ttyAtBox()).toContain('/dev/pts/');
    },
  );

  const addedAgain = step(
    async () =>
      (await made.desk.json(['add', 'box', '--name', 'other'])) as Record<string, unknown>,
  );

  it('`add` changes nothing on a node that has its build already', async () => {
    expect((await addedAgain())['change']).toBe('none');
  });

  const updated = step(async () => {
    const { box, desk } = made;
    const program = join(box.home, '.local/lib/meshwork/dist/cli.js');
    const build = readFileSync(program);
    appendFileSync(program, '\n// an earlier release\n');
    const job = desk.start(['run', '--on', 'box', '--', 'echo begun; read line; echo "$line"'], {
      input: 'pipe',
    });
    await until('the job runs', () => job.stdoutSoFar().includes('begun'));

    const added = await desk.json(['add', 'box', '--name', 'box']);
    const hasOwnBuild = readFileSync(program).equals(build);
    job.child.stdin?.end('whole\n');
    return { added, hasOwnBuild, outputOfJob: (await job.done).stdout.toString() };
  });

  it('`add` brings its own build to a machine that is a node already', async () => {
    const { node } = await addedAgain();
    const { added, hasOwnBuild } = await updated();
    expect(added).toMatchObject({ node, name: 'box', change: 'updated' });
    expect(hasOwnBuild).toBe(true);
  });

  it('the jobs of a node run on while `add` brings it another build', async () => {
    expect((await updated()).outputOfJob).toBe('begun\nwhole\n');
  });

  const withBrokenBuild = step(async () => {
    const { box, desk, mesh } = made;
    const broken = join(mesh.root, 'broken');
    copyPackage('.', broken);
    writeTree(broken, { 'dist/workspace-worker.js': "throw new Error('broken');\n" });
    appendFileSync(join(broken, 'dist/cli.js'), '\n// another build\n');
    const worker = join(box.home, '.local/lib/meshwork/dist/workspace-worker.js');
    const workerBefore = readFileSync(worker, 'utf8');
    desk.install(join(broken, 'dist/cli.js'));
    const ran = await desk.run(['add', 'box']).finally(() => desk.install(null));
    return {
      said: ran.stderr.toString(),
      workerBefore,
      workerAfter: readFileSync(worker, 'utf8'),
      inLib: readdirSync(join(box.home, '.local/lib')),
    };
  });

  it('`add` leaves the build of a node in place if the new one cannot run a job with files', async () => {
    const { said, workerBefore, workerAfter, inLib } = await withBrokenBuild();
    expect(said).toMatch(/running a small job with the new build at box failed.*box is as it was/s);
    expect(workerAfter).toBe(workerBefore);
    expect(inLib).toEqual(['meshwork']);
  });

  const uninstalled = step(async () => {
    const { home } = made.box;
    const ran = await startProgram(join(home, '.local/bin/meshwork'), ['uninstall', '--yes'], {
      env: { HOME: home },
    }).done;
    return {
      code: ran.code,
      said: ran.stderr.toString(),
      hasLocal: existsSync(join(home, '.local')),
    };
  });

  it('`add` tells a node which folders it made, so that `uninstall` there removes them', async () => {
    const { code, said, hasLocal } = await uninstalled();
    expect(code, said).toBe(0);
    expect(hasLocal, said).toBe(false);
  });
});

describe.skipIf(lacks('sshd'))('add, where the name of the host is taken', () => {
  const made = machineAndNode({ alone: false });
  const step = stepsInOrder();

  const addWith = (files: Record<string, string>) => {
    writeTree(join(made.box.home, '.local/share/meshwork'), files);
    return made.desk.run(['add', '--no-service', 'box']);
  };

  const wipe = async (): Promise<void> => {
    const env = { PATH: made.box.path };
    await startProgram('ssh', ['box', '~/.local/bin/meshwork down'], { env }).done;
    rmSync(join(made.box.home, '.local'), { recursive: true });
  };

  const withChosenName = step(async () => {
    const ran = await addWith({ 'config.toml': 'name = "desk"\n' });
    const { nodes } = await made.desk.status();
    await wipe();
    return { said: ran.stderr.toString(), nodes };
  });

  it('`add` refuses a machine whose settings give it the name of a living member', async () => {
    const { said, nodes } = await withChosenName();
    expect(said).toMatch(/has a node of the name desk already.*--name/);
    expect(nodes).toHaveLength(1);
  });

  /** Starts and stops the node of the box, and returns its id. */
  const idAfterUp = async (...flags: string[]): Promise<string> => {
    const meshwork = `'${process.execPath}' '${CLI}'`;
    const line = `${meshwork} up --json ${flags.join(' ')} && ${meshwork} down >&2`;
    const ran = await startProgram('ssh', ['box', line], { env: { PATH: made.box.path } }).done;
    return (JSON.parse(ran.stdout.toString()) as { local_node: string }).local_node;
  };

  const withGivenName = step(async () => {
    const idBefore = await idAfterUp('--name', 'desk');
    const ran = await addWith({});
    const idAfter = await idAfterUp();
    await wipe();
    return { said: ran.stderr.toString(), idBefore, idAfter };
  });

  it('a machine keeps its key where `add` refuses the name that it got by `up --name`', async () => {
    const { said, idBefore, idAfter } = await withGivenName();
    expect(said).toMatch(/has a node of the name desk already.*nothing was changed at box/);
    expect(idAfter).toBe(idBefore);
  });

  const numbered = step(async () => {
    const ran = await addWith({ 'host-name': 'desk\n' });
    return { ran, nodes: (await made.desk.status()).nodes };
  });

  it('`add` numbers the name of a host if a living member has it, and says so', async () => {
    const { ran, nodes } = await numbered();
    expect(`${ran.stdout}${ran.stderr}`).toContain('so this one is called desk-2');
    expect(ran.stdout.toString()).toContain('added desk-2');
    expect(nodes.map(({ name }) => name)).toEqual(['desk', 'desk-2']);
  });

  const afterWipe = step(async () => {
    await wipe();
    const { nodes } = await made.desk.sees('the box go', (now) => now.nodes[1]?.state !== 'alive');
    const ran = await addWith({ 'host-name': 'desk-2\n' });
    return { said: ran.stderr.toString(), oldId: nodes[1]?.id.slice(0, 8) };
  });

  it('`add` names `revoke` with the id of a namesake that is not alive', async () => {
    const { said, oldId } = await afterWipe();
    expect(said).toMatch(new RegExp(`was reinstalled, run .meshwork revoke ${oldId}`));
  });
});

describe.skipIf(lacks('sshd'))('add, at a terminal', () => {
  const made = machineAndNode({ alone: false });
  const step = stepsInOrder();

  const addedAtTerminal = step(async () => {
    const { box, desk } = made;
    desk.setFacts({ os: OTHER_OS });
    await desk.sees('its other system', ({ nodes }) => nodes[0]?.['os'] === OTHER_OS);

    const env = { PATH: box.path };
    const dialogue = [
      ['[y/N]', 'y\r'],
      ['[send/skip', 'send\r'],
    ] as const;
    const { code } = await atTerminal(desk, ['add', '--no-service', 'box'], dialogue, { env });
    return { code, settings: readFileSync(join(desk.home, 'config.toml'), 'utf8') };
  });

  it('`add` offers to send checks to a node of another platform, and notes a yes', async () => {
    expect(await addedAtTerminal()).toEqual({ code: 0, settings: '[route]\nos = "any"\n' });
  });

  it('`add` asks about secret variables, and stores the answer for the new node', async () => {
    await addedAtTerminal();
    const stored = readFileSync(join(made.desk.home, 'secret-variables.json'), 'utf8');
    expect(Object.values(JSON.parse(stored) as object)).toEqual(['send']);
  });

  describe.skipIf(lacks('Linux'))('the service', () => {
    const giveTool = (name: string, line: string): void =>
      void writeScript(join(made.box.folder, 'tools', name), line);

    /** Runs `add`, and tells what it has printed, and whether that has left a unit. */
    async function addWith(...flags: readonly string[]) {
      const { code, stdout } = await made.desk.run(['add', ...flags, 'box']);
      const hasUnit = existsSync(join(made.box.home, '.config/systemd/user/meshwork.service'));
      return { code, said: stdout.toString(), hasUnit };
    }
    const withoutUnitBut = (notice: RegExp) => ({
      code: 0,
      said: expect.stringMatching(notice) as string,
      hasUnit: false,
    });

    const withoutSystemd = step(() => {
      giveTool('systemctl', 'echo Failed to connect to bus >&2; exit 1');
      return addWith('--service');
    });

    it('`add --service` says why a machine without systemd gets no service', async () => {
      expect(await withoutSystemd()).toEqual(withoutUnitBut(/got no service.*bus.*crontab/));
    });

    const withoutFlag = step(() => {
      const state = join(made.box.folder, 'systemd');
      mkdirSync(state);
      const mock = `'${process.execPath}' '${resolve('test/fixtures/mock-systemctl.mjs')}'`;
      giveTool('systemctl', `MOCK_SYSTEMD='${state}' exec ${mock} "$@"`);
      giveTool('loginctl', 'echo Access denied >&2; exit 1');
      return addWith();
    });

    it('`add` without a terminal installs no service, and says when the node ends', async () => {
      expect(await withoutFlag()).toEqual(
        withoutUnitBut(/ends with the next reboot: `meshwork add --service box/),
      );
    });

    const withoutLingering = step(() => addWith('--service'));

    it('`add --service` installs no service that would end at logout', async () => {
      expect(await withoutLingering()).toEqual(
        withoutUnitBut(/got no service.*`sudo loginctl enable-linger /),
      );
    });

    const afterYes = step(async () => {
      giveTool('loginctl', 'echo Linger=yes');
      const env = { PATH: made.box.path };
      await atTerminal(made.desk, ['add', '--variables', 'skip', 'box'], [['[y/N]', 'y\r']], {
        env,
      });
      const line = '~/.local/bin/meshwork service status --json';
      const { stdout } = await startProgram('ssh', ['box', line], { env }).done;
      return JSON.parse(stdout.toString()) as unknown;
    });

    it('`add` gives a member the service after a yes at the terminal', async () => {
      expect(await afterYes()).toMatchObject({ running: true, starts_at: 'boot' });
    });
  });
});

describe.skipIf(lacks('sshd', 'network namespaces'))(
  'add, where only ssh reaches the machine',
  () => {
    let agent: ChildProcess | null = null;
    afterAll(() => void agent?.kill());
    const made = machineAndNode({ alone: true });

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
      box.configureClient([`IdentityAgent ${socket}`]);
    }

    const step = stepsInOrder();

    const addedWithAgent = step(async () => {
      await giveKeyToAgent(made.box);
      const ran = await made.desk.run(['add', 'box', '--name', 'box']);
      return {
        stdout: ran.stdout.toString(),
        stderr: ran.stderr.toString(),
        addedAgain: await made.desk.json(['add', 'box']),
        job: await made.desk.run(['run', '--on', 'box', '--', 'exit 7']),
      };
    });

    it('`add` of a machine that only ssh reaches says each step', async () => {
      expect((await addedWithAgent()).stderr).toMatch(
        /^box: linux .*\n.*copied.*\n.*started.*\n.*joined.*\n.*linked through ssh.*\n$/,
      );
    });

    it('`add` of a machine that only ssh reaches tells that the link needs the agent', async () => {
      expect((await addedWithAgent()).stdout).toMatch(/^added box.*needs your ssh agent/s);
    });

    it('`add` of a machine that only ssh reaches links through ssh', async () => {
      const { addedAgain, job } = await addedWithAgent();
      expect(addedAgain).toMatchObject({ change: 'none', address: 'ssh://box' });
      expect(job.code).toBe(7);
    });

    const addedWithLinkKey = step(async () => {
      const { box, desk } = made;
      await desk.must(['revoke', 'box']);
      await startProgram('ssh', ['box', '~/.local/bin/meshwork leave'], { env: { PATH: box.path } })
        .done;
      const added = await desk.run(['add', 'box', '--name', 'box', '--link-key']);
      expect(added.code, added.stderr.toString()).toBe(0);

      const key = join(desk.home, 'identity.ssh');
      const other = await startProgram('ssh', ['-i', key, 'box', 'touch ran'], {
        env: { PATH: box.path },
        input: '',
      }).done;
      return {
        stdout: added.stdout.toString(),
        stderr: added.stderr.toString(),
        otherCommand: {
          hasRun: existsSync(join(box.home, 'ran')),
          stdout: other.stdout.toString(),
        },
      };
    });

    it('`add --link-key` makes a key that may only link', async () => {
      const { stderr, otherCommand } = await addedWithLinkKey();
      expect(stderr).toContain('to link, and nothing else');
      expect(otherCommand).toEqual({ hasRun: false, stdout: '' });
    });

    it('`add --link-key` does not ask for an agent', async () => {
      expect((await addedWithLinkKey()).stdout).not.toContain('agent');
    });

    const restartedWithoutAgent = step(async () => {
      const { box, desk } = made;
      box.configureClient(['IdentityAgent none']);
      await desk.must(['restart']);
      const status = await desk.sees('box through ssh', ({ nodes }) =>
        nodes.some(({ name, reachable }) => name === 'box' && reachable),
      );
      // What ends the machine's node afterwards needs the agent.
      box.configureClient([`IdentityAgent ${join(box.folder, 'agent')}`]);
      return status;
    });

    it('a machine that was added with --link-key is linked without an agent', async () => {
      const { nodes } = await restartedWithoutAgent();
      expect(nodes).toContainEqual(expect.objectContaining({ name: 'box', reachable: true }));
    });
  },
);
