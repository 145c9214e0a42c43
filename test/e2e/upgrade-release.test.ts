/** Takes nodes of the last release to this build by the two steps of docs/upgrading.md. */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { pidLockHolder } from '../../src/platform/storage/process-lock.ts';
import { PROTOCOL } from '../../src/protocol/version.ts';
import { VERSION } from '../../src/util/index.ts';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import {
  CLI,
  type Ran,
  type Running,
  startProgram,
  TestMesh,
  type TestNode,
} from '../fixtures/nodes.ts';
import { buildAt, hasCommit, LAST_RELEASE } from '../fixtures/other-builds.ts';
import { install, packageOf } from '../fixtures/packed-builds.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { stepsInOrder } from '../fixtures/shared-run.ts';
import { SshMachine } from '../fixtures/ssh-machine.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const OLD = '2.1.0';
const OLD_PROTOCOL = 15;
const hasRelease = hasCommit(LAST_RELEASE);

const textAt = (project: string, name: string): string => readFileSync(join(project, name), 'utf8');
const shown = ({ code, stdout, stderr }: Ran) => ({
  code,
  stdout: stdout.toString(),
  stderr: stderr.toString(),
});

function makeProject(mesh: TestMesh, name: string): string {
  const project = mesh.folder(name);
  writeTree(project, { source: 'first\n' });
  const commit = 'git -c user.name=n -c user.email=e@e commit -qm first';
  execFileSync('sh', ['-ec', `git init -q; git add .; ${commit}`], { cwd: project });
  return project;
}

/** Makes the file `GATE.begun`, and writes into its project once `gate` exists. */
const gatedLine = (gate: string): string =>
  `touch '${gate}.begun'; until [ -e '${gate}' ]; do sleep 0.1; done; tr a-z A-Z < source > made`;
const whenBegun = (gate: string) => until('the job runs', () => existsSync(`${gate}.begun`));

/** @returns what a command on the node `to` has made of a file of the project */
async function roundTrip(mesh: TestMesh, from: TestNode, to: string): Promise<string> {
  const cwd = makeProject(mesh, `${from.name}-to-${to}`);
  await from.must(['run', '--on', to, '--', 'tr a-z A-Z < source > made'], { cwd });
  return textAt(cwd, 'made');
}

/** The protocol tells the two builds apart, since this one gets its own version only at its release. */
const seesLinked = (node: TestNode, name: string, protocol: number) =>
  node.sees(`${name} with protocol ${protocol}`, ({ nodes }) =>
    nodes.some((one) => one.name === name && one.reachable && one['protocol'] === protocol),
  );

function startBox({ alone }: { readonly alone: boolean }): Promise<SshMachine> {
  const env = { MESHWORK_LISTEN: '127.0.0.1:0', MESHWORK_MDNS: 'off', MESHWORK_SLOTS: '4' };
  return SshMachine.start(realpathSync(folderOfRun('box-')), { alone, env });
}

const runOn = ({ path }: SshMachine, line: string): Promise<Ran> =>
  startProgram('ssh', ['box', `PATH=~/.local/bin:$PATH; ${line}`], { env: { PATH: path } }).done;

describe.runIf(hasRelease && !lacks('sshd', 'network namespaces'))(
  'the upgrade of desk, of box that only ssh reaches, and of laptop that is off',
  () => {
    let prefixes: string;
    let box: SshMachine;
    let mesh: TestMesh;
    let desk: TestNode;
    let laptop: TestNode;
    let mcp: McpSession;
    let foreground: Running;

    const runnerOfDesk = (): number | null => pidLockHolder(join(desk.home, 'runner.lock'));

    beforeAll(async () => {
      prefixes = realpathSync(folderOfRun('prefixes-'));
      box = await startBox({ alone: true });
      const release = packageOf(buildAt(LAST_RELEASE).cli);
      const builds = {
        desk: install(release, join(prefixes, 'desk')),
        laptop: install(release, join(prefixes, 'laptop')),
      };
      mesh = await TestMesh.start(['desk', 'laptop'], {
        builds,
        env: { desk: { PATH: box.path } },
      });
      desk = mesh.node('desk');
      laptop = mesh.node('laptop');
      await desk.must(['add', 'box', '--name', 'box']);
    });
    afterAll(async () => {
      await runOn(box, 'meshwork down');
      await mesh.stop().finally(() => box.stop());
    });

    const step = stepsInOrder();

    /** Each of desk and box has a background job on the other. */
    const atWork = step(async () => {
      const jobOf = (name: string) => ({
        project: makeProject(mesh, name),
        gate: join(mesh.root, `${name}.gate`),
      });
      const jobs = { desk: jobOf('of-desk'), box: jobOf('of-box'), foreground: jobOf('typed') };
      await desk.must(['run', '--background', '--on', 'box', '--', gatedLine(jobs.desk.gate)], {
        cwd: jobs.desk.project,
      });
      await runOn(
        box,
        `cd '${jobs.box.project}' && meshwork run --background --on desk -- "${gatedLine(jobs.box.gate)}"`,
      );
      foreground = desk.start(['run', '--on', 'box', '--', gatedLine(jobs.foreground.gate)], {
        cwd: jobs.foreground.project,
      });
      for (const { gate } of Object.values(jobs)) await whenBegun(gate);

      await laptop.must(['run', '--local', '--', 'echo before the upgrade']);
      await laptop.down();
      const cli = join(prefixes, 'desk/bin/meshwork');
      mcp = await McpSession.start(desk.home, mesh.root, {}, [], cli);
      await mcp.call('cluster_status', {});
      return { jobs, runner: runnerOfDesk() };
    });

    const installed = step(async () => {
      install(packageOf(CLI), join(prefixes, 'desk'));
      const cwd = makeProject(mesh, 'beside');
      const ran = async (...words: string[]) => shown(await desk.run(words, { cwd }));
      return {
        auto: await ran('run', '--auto', '--', 'echo here; exit 3'),
        status: await ran('status'),
        refused: {
          run: await ran('run', '--on', 'box', '--', 'true'),
          invite: await ran('invite'),
          doctor: await ran('doctor'),
        },
      };
    });

    it('a shim or hook beside the old daemon runs its command here', async () => {
      expect((await installed()).auto).toMatchObject({ code: 3, stdout: 'here\n' });
    });

    it('`status` beside the old daemon lists the nodes, and names `upgrade`', async () => {
      const { status } = await installed();
      expect(status).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/box.*`meshwork upgrade/s),
      });
    });

    it.each(['run', 'invite', 'doctor'] as const)(
      '`%s` beside the old daemon names `upgrade`',
      async (command) => {
        const { stdout, stderr } = (await installed()).refused[command];
        expect(stdout + stderr).toMatch(/meshwork upgrade/);
      },
    );

    const upgraded = step(async () => {
      const upgrade = shown(await desk.run(['upgrade']));
      const callsOfAgent = [
        await mcp.call('cluster_status', {}),
        await mcp.call('cluster_bash', { command: 'true' }),
      ];
      await mcp.close();
      const ofForeground = shown(await foreground.done);
      return { upgrade, callsOfAgent, ofForeground, runner: runnerOfDesk() };
    });

    it('`upgrade` first names the node that is off, then restarts this one, then upgrades the other', async () => {
      const { code, stdout } = (await upgraded()).upgrade;
      expect(stdout.trim().split('\n')).toEqual([
        expect.stringMatching(/^laptop was not changed: it is off.*`meshwork upgrade laptop/),
        `desk was restarted, and went from version ${OLD} to ${VERSION}`,
        expect.stringContaining(`box went from version ${OLD} to ${VERSION}`),
      ]);
      expect(code).toBe(1);
    });

    it('`upgrade` names the job in the foreground that it ends, and no other', async () => {
      const { stderr } = (await upgraded()).upgrade;
      expect(stderr).toMatch(/^meshwork: the upgrade ends job \w+ \(`touch .*typed\.gate.*\n.*\n$/);
    });

    it('a command in the foreground of the last release fails, and says that meshwork was upgraded', async () => {
      const { ofForeground } = await upgraded();
      expect(ofForeground).toMatchObject({ code: 125, stderr: expect.stringContaining('upgrade') });
    });

    it('an MCP server of the last release says to restart the agent, whatever is called', async () => {
      const refusal = { isError: true, text: expect.stringContaining('restart the agent') };
      expect((await upgraded()).callsOfAgent).toMatchObject([refusal, refusal]);
    });

    it('the runner of the last release stays for as long as it has jobs', async () => {
      expect((await upgraded()).runner).toBe((await atWork()).runner);
    });

    const jobsEnded = step(async () => {
      const { jobs } = await atWork();
      await seesLinked(desk, 'box', PROTOCOL);
      const besideThem = await roundTrip(mesh, desk, 'box');
      for (const { gate } of [jobs.desk, jobs.box]) writeFileSync(gate, '');
      for (const { project } of [jobs.desk, jobs.box])
        await until(`the file of ${project} is home`, () => existsSync(join(project, 'made')));
      return {
        besideThem,
        check: shown(await desk.run(['workspaces', 'check'], { cwd: jobs.desk.project })),
        desk: textAt(jobs.desk.project, 'made'),
        box: textAt(jobs.box.project, 'made'),
      };
    });

    it.each(['desk', 'box'] as const)(
      'a background job that %s began before the upgrade brings its file home',
      async (origin) => {
        expect((await jobsEnded())[origin]).toBe('FIRST\n');
      },
    );

    it('`workspaces check` finds no fault after a job that has outlived the upgrade', async () => {
      expect((await jobsEnded()).check).toMatchObject({ code: 0 });
    });

    it('a new command runs beside the jobs that have outlived the upgrade', async () => {
      expect((await jobsEnded()).besideThem).toBe('FIRST\n');
    });

    const laptopIsBack = step(async () => {
      await laptop.up();
      return (await seesLinked(desk, 'laptop', OLD_PROTOCOL)).notices;
    });

    it('a node that comes back is listed as needing an upgrade', async () => {
      expect(await laptopIsBack()).toContainEqual(
        expect.stringMatching(/^laptop has the older version .*`meshwork upgrade laptop/),
      );
    });

    const proofFailed = step(async () => {
      const cli = realpathSync(join(prefixes, 'desk/bin/meshwork'));
      const worker = join(dirname(cli), 'workspace-worker.js');
      const whole = readFileSync(worker);
      writeFileSync(worker, 'throw new Error("broken");');
      const upgrade = shown(await desk.run(['upgrade', 'laptop']));
      writeFileSync(worker, whole);
      return {
        upgrade,
        version: await laptop.must(['--version']),
        ran: await laptop.must(['run', '--local', '--', 'echo works']),
        jobs: await laptop.must(['jobs', '--all']),
      };
    });

    it('a node of the last release goes back after a failed proof', async () => {
      const { upgrade, version } = await proofFailed();
      expect(upgrade).toMatchObject({
        code: 1,
        stdout: expect.stringMatching(
          /^laptop went back to .*could not run a small job with files/,
        ),
      });
      expect(version).toContain(`protocol ${OLD_PROTOCOL}`);
    });

    it('a node that has gone back runs commands, and knows its earlier jobs', async () => {
      const { ran, jobs } = await proofFailed();
      expect(ran).toBe('works\n');
      expect(jobs).toContain('echo before the upgrade');
    });

    const laptopUpgraded = step(async () => {
      await seesLinked(desk, 'laptop', OLD_PROTOCOL);
      const upgrade = shown(await desk.run(['upgrade']));
      await seesLinked(desk, 'laptop', PROTOCOL);
      return { upgrade, made: await roundTrip(mesh, desk, 'laptop') };
    });

    it('a second `upgrade` changes only the node that has come back', async () => {
      expect((await laptopUpgraded()).upgrade).toEqual({
        code: 0,
        stdout: `box has this build already\nlaptop went from version ${OLD} to ${VERSION}\n`,
        stderr: expect.stringMatching(/^meshwork: each machine .* needs its own answer .*\n$/),
      });
    });

    it('a node that was upgraded later runs commands with files', async () => {
      expect((await laptopUpgraded()).made).toBe('FIRST\n');
    });
  },
);

describe.runIf(hasRelease)('a new program beside a daemon of the last release', () => {
  async function oldMeshOf(...names: string[]): Promise<TestMesh> {
    const prefixes = realpathSync(folderOfRun('prefixes-'));
    const release = packageOf(buildAt(LAST_RELEASE).cli);
    const builds = names.map((name) => [name, install(release, join(prefixes, name))] as const);
    const mesh = await TestMesh.start(names, { builds: Object.fromEntries(builds) });
    onTestFinished(() => mesh.stop());
    return mesh;
  }

  it('`upgrade` at a terminal waits for a job in the foreground, and then restarts a mesh of one', async () => {
    const mesh = await oldMeshOf('desk');
    const desk = mesh.node('desk');
    const gate = join(mesh.root, 'gate');
    const job = desk.start(['run', '--', gatedLine(gate)], { cwd: makeProject(mesh, 'app') });
    await whenBegun(gate);
    desk.install(null);

    const aborted = await atTerminal(desk, ['upgrade'], [['[Y/n]', '\u0003']]);
    const openGate = (): void => writeFileSync(gate, '');
    const { shown: said } = await atTerminal(
      desk,
      ['upgrade'],
      [
        ['[Y/n]', '\r'],
        ['waits for them', openGate],
      ],
    );

    expect(aborted.shown).toContain('nothing was changed');
    expect(said).toContain(`desk was restarted, and went from version ${OLD} to ${VERSION}`);
    expect(await job.done).toMatchObject({ code: 0 });
  });

  it('`upgrade` on a node that is no admin changes nothing, and says where to run it', async () => {
    const tower = (await oldMeshOf('desk', 'tower')).node('tower');
    const { daemon_pid: pid } = await tower.status();
    tower.install(null);

    const { code, stderr } = shown(await tower.run(['upgrade']));
    expect({ code, stderr }).toEqual({
      code: 125,
      stderr: expect.stringMatching(
        /no admin.*nothing was changed.*on desk.*restart.* upgrades only/,
      ),
    });
    expect((await tower.status()).daemon_pid).toBe(pid);
  });

  it('`restart` and `upgrade` bring home the file of a background job that ends between them', async () => {
    const mesh = await oldMeshOf('desk', 'tower');
    const desk = mesh.node('desk');
    const cwd = makeProject(mesh, 'app');
    const gate = join(mesh.root, 'gate');
    const line = `${gatedLine(gate)}; touch '${gate}.ended'`;
    const words = ['run', '--background', '--on', 'tower', '--', line];
    const { job_id: job } = (await desk.json(words, { cwd })) as { job_id: string };
    await whenBegun(gate);

    desk.install(install(packageOf(CLI), realpathSync(folderOfRun('prefix-'))));
    await desk.must(['restart']);
    writeFileSync(gate, '');
    await until('the job has ended', () => existsSync(`${gate}.ended`));
    await desk.must(['upgrade']);

    await desk.must(['wait', job]);
    expect(textAt(cwd, 'made')).toBe('FIRST\n');
  });
});

it.runIf(hasRelease && !lacks('sshd'))(
  '`add` brings a member of the last release up to date',
  async () => {
    const box = await startBox({ alone: false });
    const builds = { desk: buildAt(LAST_RELEASE).cli };
    const mesh = await TestMesh.start(['desk'], { builds, env: { desk: { PATH: box.path } } });
    const desk = mesh.node('desk');
    try {
      await desk.must(['add', 'box', '--name', 'box']);
      desk.install(null);
      await desk.must(['restart']);

      expect(await desk.json(['add', 'box'])).toMatchObject({ change: 'updated' });
      expect(await roundTrip(mesh, desk, 'box')).toBe('FIRST\n');
    } finally {
      await runOn(box, 'meshwork down');
      await mesh.stop().finally(() => box.stop());
    }
  },
);
