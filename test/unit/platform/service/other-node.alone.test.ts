import { spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ensureDaemon, resolveHome } from '../../../../src/client/daemon-control.ts';
import { SystemService } from '../../../../src/client/system-service.ts';
import { CallDispatcher, type Operation } from '../../../../src/platform/files/file-calls.ts';
import { currentUser } from '../../../../src/platform/machine/exec-user.ts';
import { captureLoginEnvironment } from '../../../../src/platform/machine/login-environment.ts';
import { ToolVersions } from '../../../../src/platform/machine/tool-versions.ts';
import { finderOf, nodeSearch } from '../../../../src/platform/service/lasting-node.ts';
import type { ServiceCommand } from '../../../../src/platform/service/service-host.ts';
import { system } from '../../../../src/platform/system/this-system.ts';
import { V8_FLAGS } from '../../../../src/settings/daemon-flags.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import { temporaryFolders, writeScript, writeTree } from '../../../fixtures/temporary-folder.ts';
import { makeRig, run } from '../../processes/runner/rig.ts';

const folder = temporaryFolders();
const { execPath: REAL_NODE, argv: REAL_ARGV } = process;
afterEach(() => {
  process.execPath = REAL_NODE;
  process.argv = REAL_ARGV;
  vi.restoreAllMocks();
});

function imitate(facts: Partial<typeof system>): void {
  const before = { ...system };
  onTestFinished(() => void Object.assign(system, before));
  Object.assign(system, facts);
}

async function outputOfNewRunner(): Promise<string> {
  const rig = await makeRig();
  onTestFinished(() => rig.close());
  return (await run(rig.runner, 'echo ran').result).stdout;
}

/** This process runs version 22, whose folder is gone, and Homebrew's link leads to version 24. */
function upgradeByBrew(): void {
  const brew = folder();
  writeScript(join(brew, 'Cellar/node/24.0.0/bin/node'), `exec '${REAL_NODE}' "$@"`);
  mkdirSync(join(brew, 'opt'));
  symlinkSync('../Cellar/node/24.0.0', join(brew, 'opt/node'));
  process.execPath = join(brew, 'Cellar/node/22.0.0/bin/node');
}

describe('after the running Node.js was removed', () => {
  it('the version of the Node.js that replaces the running one is reported', async () => {
    upgradeByBrew();
    const node = writeScript(join(folder(), 'node'), 'echo v24.0.0');
    const options = { env: {}, cwd: '/', user: null, log: silentLogger, timeoutMs: 60_000 };
    const seen: string[] = [];
    await new ToolVersions(options).detectAll(new Map([['node', node]]), (_, version) =>
      seen.push(version),
    );
    expect(seen).toEqual(['24.0.0']);
  });

  it('a runner starts after `brew upgrade node`', async () => {
    upgradeByBrew();
    expect(await outputOfNewRunner()).toBe('ran\n');
  });

  it('a runner starts with a Node.js that is searched for, if no link leads to a new one', async () => {
    const dist = folder();
    writeTree(dist, { 'cli.js': '' });
    cpSync('src/platform/service/find-node.sh', finderOf(join(dist, 'cli.js')));
    process.argv = [REAL_NODE, join(dist, 'cli.js')];
    process.execPath = join(folder(), '.nvm/versions/node/v22.0.0/bin/node');
    expect(await outputOfNewRunner()).toBe('ran\n');
  });

  it('a runner starts with the running Node.js while that is there, although a newer one is linked', async () => {
    upgradeByBrew();
    const mark = join(folder(), 'mark');
    writeScript(process.execPath, `echo 22 > '${mark}'`, `exec '${REAL_NODE}' "$@"`);
    await outputOfNewRunner();
    expect(readFileSync(mark, 'utf8')).toBe('22\n');
  });

  it("a Mac's login environment is read after `brew upgrade node`", async () => {
    upgradeByBrew();
    imitate({ hasProc: false });
    const home = folder();
    writeTree(home, { '.profile': 'export FROM_PROFILE=yes' });
    const user = { ...currentUser(process.env), home, shell: '/bin/sh' };
    const options = { user, root: folder(), daemonEnv: {}, timeoutMs: 60_000 };
    expect((await captureLoginEnvironment(options)).env['FROM_PROFILE']).toBe('yes');
  });

  it('files are read while other calls hang, after `brew upgrade node`', async () => {
    upgradeByBrew();
    const { promises } = await import('node:fs');
    const hanging = vi.spyOn(promises, 'access');
    const releases: (() => void)[] = [];
    hanging.mockImplementation(() => new Promise((resolve) => releases.push(resolve)));
    onTestFinished(() => releases.forEach((release) => release()));
    const dispatcher = new CallDispatcher();
    const call = (operation: Operation): Promise<unknown> =>
      new Promise((resolve, reject) =>
        dispatcher.submit({ operation, args: ['/'], resolve, reject }),
      );
    void Promise.all([call('access'), call('access')]);
    expect(await call('realpath')).toBe('/');
  });
});

/** All releases up to 2.0.0 have written these. */
const EARLIER_FLAGS = [
  '--max-semi-space-size=1',
  '--initial-old-space-size=48',
  '--heap-growing-percent=60',
  '--no-concurrent-array-buffer-sweeping',
];

/** Makes this process's Node.js one that does not know a flag. */
function refuse(flag: string): void {
  process.execPath = writeScript(
    join(folder(), 'a folder/node'),
    `for word; do [ "$word" != '${flag}' ] || { echo "bad option: $word" >&2; exit 9; }; done`,
    `exec '${REAL_NODE}' "$@"`,
  );
}

/** A home, and a program that ends as a failed daemon does, with its flags as the message. */
function reportingDaemon() {
  const root = folder();
  // An imitated Mac has each process load its stand-ins.
  const flags = 'process.execArgv.filter((flag) => !flag.startsWith("--require=")).join(" ")';
  const report = `{ code: "refused", message: ${flags}, pid: process.pid }`;
  writeTree(root, { 'cli.js': `console.error(JSON.stringify(${report}))` });
  return { home: resolveHome(join(root, 'home'), {}), cliPath: join(root, 'cli.js') };
}

async function serviceOf(serviceManager: 'launchd' | 'systemd') {
  imitate({ serviceManager });
  const { home, cliPath } = reportingDaemon();
  const file = join(dirname(cliPath), 'service-file');
  const withFile = (text: string): SystemService => {
    const record = { scope: 'user', file, flags: [], env: {}, path: '' };
    mkdirSync(home.path, { recursive: true });
    writeFileSync(file, text);
    writeFileSync(home.service, JSON.stringify({ ...record, sum: hash('sha256', text, 'hex') }));
    return new SystemService(home);
  };
  const service = withFile('');
  const textOf = vi.spyOn(service.host, 'textOf');
  await service.isCurrent({ cliPath });
  const command = textOf.mock.calls[0]?.[0] as ServiceCommand;
  const daemon = [cliPath, '--home', home.path, 'up', '--foreground'];
  const writtenWith = (node: readonly string[]): SystemService =>
    withFile(service.host.textOf({ ...command, words: [...node, ...daemon] }));
  return { cliPath, command, writtenWith };
}

describe.each([
  { refused: '--heap-growing-percent=60', which: 'the flags that Node.js accepts' },
  { refused: '--none', which: 'all flags, if Node.js accepts them' },
])('with $refused refused', ({ refused, which }) => {
  const message = V8_FLAGS.filter((flag) => flag !== refused).join(' ');

  it(`\`up\` starts the daemon with ${which}`, async () => {
    refuse(refused);
    const { home, cliPath } = reportingDaemon();
    await expect(ensureDaemon(home, { cliPath, flags: [] })).rejects.toMatchObject({ message });
  });

  it.each(['launchd', 'systemd'] as const)(
    `the process that %s starts becomes the daemon, with ${which}`,
    async (manager) => {
      refuse(refused);
      const [program = '', ...args] = (await serviceOf(manager)).command.words;
      const { pid, stderr } = spawnSync(program, args, { encoding: 'utf8' });
      expect(stderr).toContain(JSON.stringify({ code: 'refused', message, pid }));
    },
  );
});

it('a runner starts with a Node.js that refuses its flag', async () => {
  refuse('--max-semi-space-size=1');
  expect(await outputOfNewRunner()).toBe('ran\n');
});

it('launchd starts Node.js itself, which macOS then takes for the service', async () => {
  refuse('--none');
  expect((await serviceOf('launchd')).command.words[0]).toBe(process.execPath);
});

const SCRIPT_OF_180 = `node=$0; flags='${EARLIER_FLAGS.join(' ')}'; "$node" $flags --version >/dev/null || flags=$(for flag in $flags; do "$node" $flag --version >/dev/null && echo $flag; done); exec "$node" $flags "$@"`;
const wordsOf170 = (): string[] => [process.execPath, ...EARLIER_FLAGS];
const wordsOf180 = (): string[] => ['/bin/sh', '-c', SCRIPT_OF_180, process.execPath];

describe.each([
  { release: '1.7.0', manager: 'launchd', words: wordsOf170 },
  { release: '1.7.0', manager: 'systemd', words: wordsOf170 },
  { release: '1.8.0', manager: 'launchd', words: wordsOf180 },
  { release: '1.8.0', manager: 'systemd', words: wordsOf180 },
] as const)('a file that $release wrote for $manager', ({ release, manager, words }) => {
  it(`a file of ${release} for ${manager} is unedited, and starts this program but no other`, async () => {
    refuse('--none');
    const { cliPath, writtenWith } = await serviceOf(manager);
    const service = writtenWith(words());
    expect({
      isEdited: service.hasForeignFile,
      startsThis: await service.startsProgram(cliPath),
      startsOther: await service.startsProgram('/other/cli.js'),
    }).toEqual({ isEdited: false, startsThis: true, startsOther: false });
  });

  it(`a file of ${release} for ${manager} is written anew at the next start`, async () => {
    refuse('--none');
    const { cliPath, command, writtenWith } = await serviceOf(manager);
    const service = writtenWith(words());
    const enable = vi.spyOn(service.host, 'enable').mockResolvedValue();
    await service.renew({ cliPath });
    expect(readFileSync(service.file, 'utf8')).toBe(service.host.textOf(command));
    expect(enable).toHaveBeenCalledTimes(1);
  });
});

it.each(['launchd', 'systemd'] as const)(
  'a file that 2.0.0 wrote for %s, with a Node.js of nvm, starts this program',
  async (manager) => {
    const node = writeScript(join(folder(), 'v26.0.0/bin/node'), `exec '${REAL_NODE}' "$@"`);
    process.execPath = node;
    const { cliPath, writtenWith } = await serviceOf(manager);
    const search = `[ -x "$node" ] || ${nodeSearch(cliPath)}; `;
    const script = SCRIPT_OF_180.replace('flags=', () => `${search}flags=`);
    const words = manager === 'launchd' ? wordsOf170() : ['/bin/sh', '-c', script, node];
    expect(await writtenWith(words).startsProgram(cliPath)).toBe(true);
  },
);

it.each(['launchd', 'systemd'] as const)(
  'a current file for %s stays at the next start',
  async (manager) => {
    const { cliPath, command, writtenWith } = await serviceOf(manager);
    const service = writtenWith(command.words.slice(0, command.words.indexOf(cliPath)));
    const enable = vi.spyOn(service.host, 'enable').mockResolvedValue();
    await service.renew({ cliPath });
    expect(enable).not.toHaveBeenCalled();
  },
);
