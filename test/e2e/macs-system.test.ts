import { execFileSync } from 'node:child_process';
import {
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { ifThere } from '../../src/platform/files/if-there.ts';
import { linkNotices } from '../../src/client/link-reports.ts';
import type { Check } from '../../src/protocol/doctor.ts';
import type { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { alsoForDaemon } from '../fixtures/daemon-options.ts';
import {
  CLI,
  isAlive,
  processesAt,
  processesNamed,
  sleepWords,
  start,
  startProgram,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { lacks } from '../fixtures/needs.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { VERSIONED } from '../fixtures/small-projects.ts';
import { writeScript } from '../fixtures/temporary-folder.ts';
import { ranOn, type RunDocument, UnlikeMachines } from '../fixtures/unlike-machines.ts';

/** More than `ulimit -n` allows on a Mac. */
const MANY_FILES = 300;

const flagOf = (mac: ImitatedMac): string => join(mac.folder, 'is-holding');

/**
 * Until the returned function is called, each call on a path with `/blocked` hangs on this Mac, and
 * each write below `Documents`.
 */
function block(mac: ImitatedMac): () => void {
  const unblock = (): void => rmSync(flagOf(mac), { force: true });
  writeFileSync(flagOf(mac), '');
  onTestFinished(unblock);
  return unblock;
}

/** The variables with which a daemon and its runner obey `block`. */
function blockable(mac: ImitatedMac, library: string): Record<string, string> {
  // The runner gets none of the daemon's variables. So it is started through a script that sets
  // them.
  const node = join(mac.folder, 'node');
  const preload = join(mac.folder, 'as-script.cjs');
  writeScript(
    node,
    `LD_PRELOAD='${library}' BLOCKED_WHILE='${flagOf(mac)}' exec '${process.execPath}' "$@"`,
  );
  writeFileSync(preload, `process.execPath = ${JSON.stringify(node)};`);
  return {
    LD_PRELOAD: library,
    BLOCKED_WHILE: flagOf(mac),
    NODE_OPTIONS: alsoForDaemon(`${mac.env.NODE_OPTIONS} --require ${preload}`),
  };
}

describe.skipIf(lacks('cc'))(
  'an agent with two Macs and a Linux builder, where macOS is unlike Linux (needs cc)',
  () => {
    let machines: UnlikeMachines;
    let root: string;
    let library: string;

    beforeAll(async () => {
      library = join(folderOfRun('hold-'), 'hold.so');
      execFileSync('cc', [
        '-shared',
        '-fPIC',
        '-o',
        library,
        'test/fixtures/blocked-folders.c',
        '-ldl',
      ]);
      machines = await UnlikeMachines.start((mac) => blockable(mac, library));
      root = machines.project({ 'in.txt': 'hello' });
    });
    afterAll(async () => machines.stop());

    const ask = async (tool: string, args: Record<string, unknown> = {}) =>
      (await machines.agent.call(tool, args)).document;
    const outputOf = async (job: string): Promise<string> =>
      String((await ask('job_output', { job_id: job }))['output']);
    const statusOf = async (name: string) =>
      (await machines.status()).nodes.find((node) => node.name === name);
    async function wholeOutputOf(job: string): Promise<unknown> {
      await until(
        'the job ends',
        async () => (await ask('job_output', { job_id: job }))['at_end'] === true,
      );
      return outputOf(job);
    }

    it('a job on a Mac has no output of ~/.bashrc', async () => {
      const ran = await machines.on('laptop', root, 'bash -c "echo ran"');
      expect(ranOn('laptop', ran)).toBe('ran\n');
    });

    it('a job on macOS 13, which has no C.UTF-8, gets another locale with UTF-8', async () => {
      const ran = await machines.on('laptop', root, 'bash -c "echo $LANG $LC_CTYPE"');
      expect(ranOn('laptop', ran)).toBe('en_US.UTF-8 en_US.UTF-8\n');
    });

    it('a file that a job writes on another Mac comes home', async () => {
      ranOn('laptop', await machines.on('laptop', root, 'cp in.txt out.txt'));
      expect(readFileSync(join(root, 'out.txt'), 'utf8')).toBe('hello');
    });

    it('a tree on the laptop has a short real path, which leaves room for that of a socket', async () => {
      const line = 'real=$(pwd -P); echo "/Users/ada${real#"$HOME"}/tmp/a.sock"';
      const path = ranOn('laptop', await machines.on('laptop', root, line)).trim();
      expect(path).toMatch(/^\/Users\/ada\/meshwork-projects\/\w{8}\/\w{5}\/1\/app1\/tmp\/a.sock$/);
    });

    it.skipIf(lacks('make'))(
      "Apple's make on the laptop builds a source that changed during its last build",
      async () => {
        const cwd = machines.project(VERSIONED);
        const began = join(machines.mesh.root, 'began');
        const edited = join(machines.mesh.root, 'edited');
        const build = `cat version.c main.c > read.log; touch ${began}; until [ -e ${edited} ]; do sleep 0.05; done; cp read.log app`;
        const building = machines.on('laptop', cwd, build);
        await until('the build has read the source', () => existsSync(began));
        writeFileSync(join(cwd, 'version.c'), '2\n');
        writeFileSync(edited, '');
        await building;
        expect(ranOn('laptop', await machines.on('laptop', cwd, 'make -s; cat app'))).toBe(
          '2\nmain\n',
        );
      },
    );

    it('a Mac on battery takes no job of another node', async () => {
      // The imitated Mac at the desk is always on its battery.
      const words = ['run', '--on', 'desk', '--no-sync', '--', 'true'];
      const { stderr } = await machines.mesh.node('builder').run(words, { cwd: '/' });
      expect(stderr.toString()).toContain('is on battery');
    });

    it('two Macs exchange more files and folders than each may have open', async () => {
      const paths = Array.from({ length: MANY_FILES }, (_, at) => `${at}/file`);
      const cwd = machines.project(Object.fromEntries(paths.map((path) => [path, path])));
      const line = 'for file in */file; do echo > $file; done';
      ranOn('laptop', await machines.on('laptop', cwd, line));
      expect(paths.filter((path) => readFileSync(join(cwd, path), 'utf8') !== '\n')).toEqual([]);
    });

    it('a suite is split on a Mac, whose TMPDIR is long and lies behind a link', async () => {
      const cwd = machines.project({
        'a.test.js': "require('node:test')('a', () => {});",
        'b.test.js': "require('node:test')('b', () => {});",
      });
      const ran = await machines.bash(cwd, 'node --test', { split: true });
      expect(ran).toMatchObject({ return_code: 0, tests: { passed: 2, failed: 0 } });
    });

    it('a Mac cancels all processes of a job, also those in a session of their own, without a blocking ps', async () => {
      machines.macs.laptop.takeCalls();
      const sleep = sleepWords();
      const line = `(setsid ${sleep} >/dev/null 2>&1 &); ${sleep} & echo ready; wait`;
      const { job_id: job } = await machines.on('laptop', root, line, { background: true });
      await until('the command runs', async () => (await outputOf(job)).includes('ready'));
      await ask('job_cancel', { job_id: job });
      await until('its children are gone', () => processesNamed(sleep).length === 0);
      // The runner goes on looking for processes until the job has ended.
      await wholeOutputOf(job);
      const calls = machines.macs.laptop.takeCalls();
      expect(calls.filter(({ isBlocking, words }) => isBlocking && words.includes('/ps '))).toEqual(
        [],
      );
    });

    it('a Mac leaves no terminal open after a typed command, for which the runner starts no ps', async () => {
      const desk = machines.mesh.node('desk');
      const laptop = machines.mesh.node('laptop');
      machines.macs.laptop.takeCalls();
      // No tool of MCP has a terminal.
      const line = `'${process.execPath}' '${CLI}' --home '${desk.home}' run --on laptop -- sh -c 'sleep 1; tty'`;
      const ran = await startProgram('script', ['-qec', line, '/dev/null'], {
        input: 'pipe',
        cwd: root,
      }).done;
      expect(ran.stdout.toString()).toContain('/dev/pts/');
      expect(machines.macs.laptop.takeCalls().filter(({ pid }) => pid !== laptop.pid)).toEqual([]);
      const openBy = ({ pid }: { pid: number }) =>
        (ifThere(() => readdirSync(`/proc/${pid}/fd`)) ?? []).map((fd) =>
          ifThere(() => readlinkSync(`/proc/${pid}/fd/${fd}`)),
        );
      await expect
        .poll(() => processesAt(laptop.home).flatMap(openBy).join())
        .not.toMatch(/\/dev\/pt/);
    });

    it('a Mac counts as overloaded by the pressure on its memory, however full that is', async () => {
      const pressure = { normal: '1', warning: '2' };
      machines.macs.laptop.set({ memory_percent: '88' });
      await expect
        .poll(() => statusOf('laptop'))
        .toMatchObject({ status: 'healthy', memory_percent: 88 });
      machines.macs.laptop.set({ 'kern.memorystatus_vm_pressure_level': pressure.warning });
      await expect.poll(() => statusOf('laptop')).toMatchObject({ status: 'overloaded' });
      machines.macs.laptop.set({ 'kern.memorystatus_vm_pressure_level': pressure.normal });
    });

    it('a Mac with critical pressure on its memory comes behind a busy one', async () => {
      const setPressure = (level: string): void =>
        machines.macs.laptop.set({ 'kern.memorystatus_vm_pressure_level': level });
      onTestFinished(async () => {
        setPressure('1');
        await machines.overload();
      });
      await machines.overload('desk');
      setPressure('4');

      const cwd = machines.project({ Makefile: 'check:\n\t@true\n' });
      await expect
        .poll(() => machines.mesh.node('desk').must(['explain', '--', 'make check'], { cwd }))
        .toContain('laptop is short of memory');
    });

    it('an agent on a Mac learns which folder each job waits for, while other jobs run, and those go on afterwards', async () => {
      const folders = [1, 2, 3, 4, 5].map((number) => machines.mesh.folder(`blocked/${number}`));
      const unblock = block(machines.macs.desk);
      const waiting = await Promise.all(
        folders.map((cwd) => machines.on('desk', cwd, 'echo ran', { background: true })),
      );
      await until('five jobs name what they wait for', async () => {
        const jobs = JSON.stringify(await ask('job_list'));
        return folders.every((folder) => jobs.includes(`waits for ${folder}`));
      });
      expect((await machines.status()).notices.join()).toMatch(/waits for \S*\/blocked\//);
      expect(ranOn('builder', await machines.on('builder', root, 'echo free'))).toBe('free\n');
      unblock();
      for (const { job_id: job } of waiting) expect(await wholeOutputOf(job)).toBe('ran\n');
    });

    it('an agent on a Mac learns of a folder inside of a project that does not answer', async () => {
      const cwd = machines.project({ 'data/blocked/in': 'read\n' });
      ranOn('builder', await machines.on('builder', cwd, 'true'));
      const unblock = block(machines.macs.desk);
      const { job_id: job } = await machines.on('builder', cwd, 'cat data/*/in', {
        background: true,
      });
      await expect
        .poll(async () => JSON.stringify(await ask('job_list')))
        .toContain(`waits for ${cwd}/data/blocked,`);
      unblock();
      expect(await wholeOutputOf(job)).toBe('read\n');
    });

    it.each([
      { step: 'is examined', below: 'blocked', machine: 'desk' },
      { step: 'sends its files', below: '', machine: 'builder' },
    ] as const)(
      'every caller without a terminal is told once that a folder does not answer while its command $step',
      async ({ below, machine }) => {
        const project = machines.project({ 'blocked/in': '', Makefile: 'check:\n\t@true\n' });
        const cwd = join(project, below);
        ranOn('builder', await machines.on('builder', cwd, 'true'));
        const unblock = block(machines.macs.desk);
        const calls = [
          ['run', '--on', 'builder', '--', 'true'],
          ['run', '--auto', '--os', 'linux', '--', 'make', '-C', project, '-s', 'check'],
          ['--json', 'run', '--on', 'builder', '--', 'true'],
          ['map', '--on', 'builder', 'true', ':::', '1', '2'],
        ].map((words) => start(machines.mesh.node('desk').home, words, { cwd }));
        const told = new Set<object>();
        for (const call of calls) call.child.stderr?.on('data', () => told.add(call));

        const { job_id: job } = await machines.on(machine, cwd, 'true', { background: true });
        const wait = /waits for \S*\/blocked\S*, which does not answer/g;
        await expect
          .poll(async () =>
            String((await ask('job_output', { job_id: job }))['notices']).match(wait),
          )
          .toHaveLength(1);
        await expect.poll(() => told.size).toBe(calls.length);
        unblock();

        for (const { stderr, code } of await Promise.all(calls.map(({ done }) => done))) {
          expect(stderr.toString().match(wait)).toHaveLength(1);
          expect(code).toBe(0);
        }
      },
    );

    it("an agent on a Mac learns of the laptop's folders that do not answer: in a job's output, or in a refusal", async () => {
      const unblock = block(machines.macs.laptop);
      const env = { PATH: '/blocked/bin:/usr/bin:/bin' };
      const { job_id: job } = await machines.on('laptop', root, 'echo ran', {
        env,
        background: true,
      });
      const refused = await machines.on('laptop', machines.mesh.folder('blocked/peer'), 'true');
      expect(refused.error?.message).toMatch(/laptop: waits for \S*\/blocked\/peer/);
      await expect.poll(() => outputOf(job)).toContain('the command waits for /blocked/bin/bash');
      expect(ranOn('laptop', await machines.on('laptop', root, 'echo free'))).toBe('free\n');
      unblock();
      expect(await wholeOutputOf(job)).toMatch(/\nran\n$/);
    });

    function projectInDocuments(files: Record<string, string> = { 'in.txt': 'hello' }): string {
      const made = machines.project(files);
      const moved = join(machines.mesh.folder('ada/Documents'), basename(made));
      renameSync(made, moved);
      return moved;
    }
    const pwdOnLaptop = (cwd: string) => machines.on('laptop', cwd, 'echo "$PWD"', { wait_s: 20 });
    const aboutDialog = ({ notices }: RunDocument) => notices.filter((one) => /dialog/.test(one));

    it('a project in Documents has its own path on a Mac that has granted access', async () => {
      const cwd = projectInDocuments();
      const ran = await pwdOnLaptop(cwd);
      expect([ranOn('laptop', ran), aboutDialog(ran)]).toEqual([`${cwd}\n`, []]);
    });

    it("commands run at the tree's real path, each with one notice, until a dialog about Documents is answered", async () => {
      const cwd = projectInDocuments();
      const answer = block(machines.macs.laptop);
      for (const ran of [await pwdOnLaptop(cwd), await pwdOnLaptop(cwd)]) {
        expect(ranOn('laptop', ran)).toContain('/meshwork-projects/');
        expect(aboutDialog(ran)).toEqual([expect.stringMatching(/^laptop runs /)]);
      }
      answer();
      await expect.poll(async () => (await pwdOnLaptop(cwd)).stdout).toBe(`${cwd}\n`);
    });

    it('dialogs about several projects in Documents hold up no other project of that Mac', async () => {
      block(machines.macs.laptop);
      const waiting = [projectInDocuments(), projectInDocuments(), projectInDocuments()];
      for (const ran of await Promise.all(waiting.map(pwdOnLaptop))) ranOn('laptop', ran);
      expect(ranOn('laptop', await pwdOnLaptop(root))).toBe(`${root}\n`);
    });

    it('a command that names its project in Documents runs here while the other Mac shows a dialog', async () => {
      const cwd = projectInDocuments({ Makefile: 'check:\n\t@true\n' });
      block(machines.macs.laptop);
      await machines.overload('desk', 'builder');
      onTestFinished(() => machines.overload());
      ranOn('laptop', await machines.bash(cwd, 'make check', { wait_s: 20 }));
      ranOn('desk', await machines.bash(cwd, `make -C '${cwd}' check`));
    });

    /** A project in Documents whose `make check` names its path, and leaves the desk. */
    async function projectThatNamesItsPath(): Promise<string> {
      const cwd = projectInDocuments();
      writeFileSync(join(cwd, 'Makefile'), `check:\n\t@cat '${cwd}/in.txt'\n`);
      await machines.overload('desk', 'builder');
      onTestFinished(() => machines.overload());
      return cwd;
    }
    const check = (cwd: string) => machines.bash(cwd, 'make check', { wait_s: 20 });

    it('a first try that fails during a dialog names the dialog, and does not leave that Mac out', async () => {
      const cwd = await projectThatNamesItsPath();
      const answer = block(machines.macs.laptop);
      const during = await check(cwd);
      ranOn('desk', during);
      expect(aboutDialog(during)).toEqual([expect.stringContaining('laptop')]);

      answer();
      await expect.poll(async () => (await pwdOnLaptop(cwd)).stdout).toBe(`${cwd}\n`);
      ranOn('laptop', await check(cwd));
    });

    it('a command that has passed on the other Mac runs here again if it fails there during a dialog', async () => {
      const cwd = await projectThatNamesItsPath();
      ranOn('laptop', await check(cwd));
      // A daemon removes its links when it goes down.
      await machines.mesh.node('laptop').down();
      await machines.mesh.node('laptop').up();
      await machines.mesh.linked();

      block(machines.macs.laptop);
      expect(ranOn('desk', await check(cwd))).toBe('hello');
    });

    it("a Mac's daemon goes down although a link waits for a dialog", async () => {
      const laptop = machines.mesh.node('laptop');
      const pid = laptop.pid ?? 0;
      block(machines.macs.laptop);
      ranOn('laptop', await pwdOnLaptop(projectInDocuments()));
      await laptop.down();
      await until('the daemon is gone', () => !isAlive(pid));
      await laptop.up();
      await machines.mesh.linked();
    });

    it('an agent on a Mac finds the laptop by its name after a crash, in another network and time zone', async () => {
      const laptop = machines.mesh.node('laptop');
      const runner = readFileSync(join(laptop.home, 'runner.lock'), 'utf8');
      await laptop.crash();
      machines.macs.laptop.set({
        hostname: 'dhcp-17.example',
        timezone: 'PST8',
        'kern.bootsessionuuid': 'ANOTHER',
      });
      await laptop.up();
      await machines.mesh.linked();
      expect(ranOn('laptop', await machines.on('laptop', root, 'cat in.txt'))).toBe('hello');
      // The runner has outlived the daemon here, and was known again in the new zone.
      expect(readFileSync(join(laptop.home, 'runner.lock'), 'utf8')).toBe(runner);
    });

    it('an agent on a Mac is told which entry to allow if macOS keeps the daemon off the local network', async () => {
      const desk = machines.mesh.node('desk');
      const builder = machines.mesh.node('builder');
      machines.macs.desk.set({ local_network: 'denied' });
      await builder.crash();
      const entry = /Local Network, allow "node"/;
      await expect.poll(async () => (await machines.status()).notices.join()).toMatch(entry);
      // `service install` and `doctor` say so, too.
      expect((await desk.ask(linkNotices)).join()).toMatch(entry);
      const { code, stdout } = await desk.run(['--json', 'doctor', '--try']);
      const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
      expect(code).toBe(1);
      expect(checks.filter(({ node }) => node === 'builder')).toMatchObject([
        { name: 'link', ok: false, found: expect.stringMatching(entry) },
        { name: 'trial', ok: false },
      ]);
      expect(
        checks.filter(({ name, ok }) => ok && name === 'cancel').map(({ node }) => node),
      ).toEqual(['desk', 'laptop']);
      await builder.up();
    });

    it('an agent on a Mac is told why a daemon could not start although a folder of its PATH does not answer', async () => {
      const { desk } = machines.macs;
      block(desk);
      const env = {
        ...desk.env,
        ...blockable(desk, library),
        PATH: '/usr/bin:/bin:/blocked/bin',
        SHELL: '/no/shell',
      };
      const words = ['up', '--foreground', ...machines.mesh.node('desk').upFlags];
      const { stderr } = await start(machines.mesh.folder('second'), words, { env }).done;
      expect(stderr.toString()).toContain('[port_in_use]');
    });

    it("a Mac's daemon goes down although a folder does not answer", async () => {
      const desk = machines.mesh.node('desk');
      const cwd = machines.mesh.folder('blocked/last');
      const pid = desk.pid ?? 0;
      block(machines.macs.desk);
      const waiting = start(desk.home, ['run', '--on', 'desk', '--', 'true'], { cwd });
      await desk.sees('that it waits', ({ notices }) => notices.join().includes('/blocked/last'));
      await desk.down();
      await until('the daemon is gone', () => !isAlive(pid));
      expect((await waiting.done).code).toBe(125);
    });
  },
);
