import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, statSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { basename, join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Macos } from '../../../src/platform/system/macos.ts';
import { system as own } from '../../../src/platform/system/this-system.ts';
import { ImitatedMac } from '../../fixtures/imitated-mac.ts';
import { lacks } from '../../fixtures/needs.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders, writeScript, writeTree } from '../../fixtures/temporary-folder.ts';
import { until } from '../../fixtures/until.ts';

const folder = temporaryFolders();
const IS_LINUX = process.platform === 'linux';
const adapterOn = (mac: ImitatedMac): Macos =>
  new Macos((program) => join(mac.folder, 'bin', basename(program)));

function startHolderOf(fds: readonly number[]): void {
  const child = spawn('sleep', ['98764'], {
    stdio: ['ignore', 'ignore', 'ignore', ...fds],
    detached: true,
  });
  onTestFinished(() => void child.kill('SIGKILL'));
}

describe.each([
  ['this system', own] as const,
  ...(IS_LINUX ? [['macOS, with stand-ins', adapterOn(new ImitatedMac())] as const] : []),
])('the adapter for %s', (_name, system) => {
  describe('a process that lives and then ends', () => {
    async function observeLife() {
      const child = spawn('sleep', ['98764'], { stdio: 'ignore', detached: true });
      const pid = child.pid ?? 0;
      const exited = once(child, 'exit');
      const whileAlive = await observeAlive(pid).finally(() => child.kill('SIGKILL'));
      await exited;

      const afterExit = {
        row: system.process(pid),
        mayBeAlive: system.mayBeAlive(whileAlive.row),
        commandLine: system.commandLineOf(pid),
      };
      return { pid, whileAlive, afterExit, rowsAfterExit: (await system.processes()).rows };
    }

    async function observeAlive(pid: number) {
      const row = system.process(pid) ?? expect.unreachable();
      const { rows, bytesOf } = await system.processes();
      // Linux shows no command line until it has loaded the program.
      await until(
        'it has its command line',
        () => system.commandLineOf(pid).trim() === 'sleep 98764',
      );
      return {
        row,
        rows,
        isRunning: {
          byOwnTag: system.isStillRunning(pid, row.startTag),
          byOtherTag: system.isStillRunning(pid, '1'),
        },
        mayBeAlive: system.mayBeAlive(row),
        bytes: { ofThisProcess: bytesOf(process.pid), ofNoProcess: bytesOf(2 ** 30) },
        ownCommandLines: system.ownCommandLines(),
      };
    }

    let seen: Awaited<ReturnType<typeof observeLife>>;
    beforeAll(async () => void (seen = await observeLife()));

    it('the adapter of the system knows a process while it lives', () => {
      const { pid, whileAlive } = seen;
      expect(whileAlive.row).toMatchObject({ pid, ppid: process.pid, pgid: pid, sid: pid });
      expect(whileAlive.rows).toContainEqual(whileAlive.row);
      expect(whileAlive.mayBeAlive).toBe(true);
    });

    it('the adapter of the system tells a process from another one with its pid', () => {
      expect(seen.whileAlive.isRunning).toEqual({ byOwnTag: true, byOtherTag: false });
    });

    it('the adapter of the system knows the memory of a process', () => {
      expect(seen.whileAlive.bytes.ofThisProcess).toBeGreaterThan(2 ** 20);
      expect(seen.whileAlive.bytes.ofNoProcess).toBe(0);
    });

    it("the adapter of the system knows the command lines of this account's processes", () => {
      expect(seen.whileAlive.ownCommandLines).toContainEqual({
        pid: seen.pid,
        line: expect.stringMatching(/^sleep 98764/),
      });
    });

    it('the adapter of the system knows nothing of a process that has ended', () => {
      expect(seen.afterExit).toEqual({ row: null, mayBeAlive: false, commandLine: '' });
      expect(seen.rowsAfterExit).not.toContainEqual(seen.whileAlive.row);
    });
  });

  it('the adapter of the system tells the variables of a process from arguments that look alike', async () => {
    const child = spawn(
      process.execPath,
      ['-e', 'console.log(); process.stdin.resume()', 'WORD=1'],
      {
        env: { FIRST: 'a', LAST: 'b' },
      },
    );
    onTestFinished(() => void child.kill('SIGKILL'));
    // Linux shows no variables until it has loaded the program.
    await once(child.stdout, 'data');
    const environmentOf = await system.environments();
    expect(environmentOf(child.pid ?? 0)).toBe('\0FIRST=a\0LAST=b\0');
    expect(environmentOf(2 ** 30) ?? '').toBe('');
  });

  it('the adapter of the system gives the id of the boot in the form of a UUID', () =>
    expect(system.bootId()).toMatch(/^[\da-f-]{36}$/i));

  it('the adapter of the system gives the same id of the boot each time', () => {
    const first = system.bootId();
    expect(system.bootId()).toBe(first);
  });

  it('the adapter of the system finds the files that another process writes', () => {
    const root = folder();
    writeTree(root, { written: '', read: '', closed: '' });
    const fds = [openSync(join(root, 'written'), 'a'), openSync(join(root, 'read'), 'r')];
    startHolderOf(fds);
    for (const fd of fds) closeSync(fd);
    const files = ['written', 'read', 'closed'].map((name) => ({
      path: join(root, name),
      stat: statSync(join(root, name)),
    }));
    expect(system.filesBeingWritten(files)).toEqual(files.slice(0, 1));
  });

  it.skipIf(!thorough || lacks('python3'))(
    'the adapter of the system finds a file that another process has mapped, after it closed the file',
    async () => {
      const root = folder();
      writeTree(root, { mapped: 'some text', closed: '' });
      const files = ['mapped', 'closed'].map((name) => ({
        path: join(root, name),
        stat: statSync(join(root, name)),
      }));
      const program = join(import.meta.dirname, '../../fixtures/write-mapped.py');
      const child = spawn('python3', [program, 'mapped'], { cwd: root });
      onTestFinished(() => void child.kill('SIGKILL'));
      child.stdin.write('word\n');
      await once(child.stdout, 'data');
      expect(system.filesBeingWritten(files, { countsUnclear: true })).toEqual(files.slice(0, 1));
    },
  );

  async function listeningServer() {
    const server = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    return { server, port: (server.address() as AddressInfo).port };
  }

  it('the adapter of the system finds a port for as long as something listens on it', async () => {
    const { server, port } = await listeningServer();
    expect((await system.listeningPorts([port])).has(port)).toBe(true);
    await once(server.close(), 'close');
    expect((await system.listeningPorts([port])).has(port)).toBe(false);
  });

  it('the adapter of the system knows which process listens on a port', async () => {
    const { port } = await listeningServer();
    expect(await system.listenersOf([process.pid])).toContainEqual({
      pid: process.pid,
      port,
      on: 'ipv4',
    });
    expect(await system.listenersOf([1])).not.toContainEqual(expect.objectContaining({ port }));
  });

  it('the adapter of the system finds a connection of this account for as long as it is open', async () => {
    const { port } = await listeningServer();
    const client = connect(port, '127.0.0.1');
    await once(client, 'connect');
    const name = `127.0.0.1:${client.localPort}->127.0.0.1:${port}`;
    await expect.poll(() => system.ownConnections()).toContain(name);
    await once(client.destroy(), 'close');
    expect(await system.ownConnections()).not.toContain(name);
  });
});

describe.runIf(IS_LINUX)('macOS (the stand-ins need Linux)', () => {
  it('the adapter for macOS recognises a process after a change of time zone, also by a stored local start time', async () => {
    const mac = new ImitatedMac({ timezone: 'NPT-5:45' });
    const system = adapterOn(mac);
    const tag = system.process(process.pid)?.startTag ?? '';
    const ps = spawn(join(mac.folder, 'bin/ps'), ['-p', String(process.pid), '-o', 'lstart='], {
      env: {},
    });
    const local = String(await once(ps.stdout, 'data')).trim();
    mac.set({ timezone: 'PST8' });
    const otherSecond = local.replace(/\d(?= \d{4}$)/, (digit) => String((Number(digit) + 1) % 10));
    const isKnownBy = (written: string): boolean => system.isStillRunning(process.pid, written);
    expect({
      ownTag: isKnownBy(tag),
      localTime: isKnownBy(local),
      otherSecond: isKnownBy(otherSecond),
      localTimeAsUtc: isKnownBy(`${local} UTC`),
    }).toEqual({ ownTag: true, localTime: true, otherSecond: false, localTimeAsUtc: false });
  });

  it('the adapter for macOS leaves the variables open of a process that is younger than its lists', async () => {
    const environmentOf = await adapterOn(new ImitatedMac()).environments();
    const child = spawn('sleep', ['1000']);
    onTestFinished(() => void child.kill('SIGKILL'));
    expect(environmentOf(child.pid ?? 0)).toBeNull();
  });

  it('the adapter for macOS takes no process for dead because ps fails', () => {
    expect(() => new Macos(() => '/no/such/program').process(process.pid)).toThrow('says nothing');
  });

  it.each(['kill -9 $$', 'exit 126', 'echo "lsof: can\'t get PID byte count" >&2; exit 1'])(
    'the adapter for macOS takes no file for closed because lsof fails by `%s`',
    (line) => {
      const path = join(folder(), 'lsof');
      writeScript(path, line);
      expect(() =>
        new Macos(() => path).filesBeingWritten([{ path, stat: statSync(path) }]),
      ).toThrow(/lsof has failed/);
    },
  );

  it('the adapter for macOS does not count it as a failure of lsof that a file is gone', () => {
    const path = join(folder(), 'lsof');
    writeScript(path, 'echo "lsof: status error on x: No such file or directory" >&2; exit 1');
    expect(new Macos(() => path).filesBeingWritten([{ path, stat: statSync(path) }])).toEqual([]);
  });

  it('the adapter for macOS tells when it runs on battery', async () => {
    expect(await adapterOn(new ImitatedMac()).isOnBattery()).toBe(false);
    expect(await adapterOn(new ImitatedMac({ power: 'Battery Power' })).isOnBattery()).toBe(true);
  });
});
