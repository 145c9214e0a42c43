import { execFileSync } from 'node:child_process';
import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import {
  processesAt,
  startProgram,
  TREE_GONE_MS_MAX,
  type Running,
  type RunOptions,
} from '../fixtures/nodes.ts';
import { hasCommit } from '../fixtures/other-builds.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';
import { npmSettings } from '../fixtures/npm-settings.ts';

/**
 * Two ways to install meshwork, each with nothing of the checkout: the file that `npm pack` makes,
 * which needs no network, and a git URL, whose last commit npm builds itself.
 */
const INSTALL_MS_MAX = 900_000;
const FLAGS = ['--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'];
/** `scripts/test --arm64` installs Node.js for arm64, and names it here. */
const ARM_NODE = process.env['TEST_ARM64_NODE'];
const EMULATED_MS_MAX = 200_000;
const folder = realpathSync(mkdtempSync(join(tmpdir(), 'mwt-')));
const packed = join(folder, 'packed');
const clone = join(folder, 'clone');
const fromGit = join(folder, 'from-git');

/**
 * Starts a program that is looked for in `bin`, beside the Node.js that runs these tests, and on
 * the PATH.
 */
const startIn = (
  bin: string,
  program: string,
  args: readonly string[],
  options: RunOptions = {},
): Running => {
  const path = [bin, dirname(process.execPath), process.env['PATH']].join(delimiter);
  return startProgram(program, args, {
    cwd: folder,
    env: { ...npmSettings, PATH: path },
    ...options,
  });
};

const must = async (program: string, args: readonly string[], cwd = folder): Promise<void> => {
  const ran = await startIn(folder, program, args, { cwd, timeoutMs: INSTALL_MS_MAX }).done;
  expect(`${ran.stderr.toString()}${ran.code}`).toMatch(/^(npm warn .*\n|\n)*0$/);
};

async function installPacked(): Promise<void> {
  await must(
    'npm',
    ['pack', '--ignore-scripts', ...FLAGS, '--pack-destination', folder],
    process.cwd(),
  );
  const file = readdirSync(folder).find((name) => name.endsWith('.tgz')) ?? '';
  // As the README says it: with a prefix of the user's own, since npm's global folder may belong to
  // root.
  const [, words = ''] =
    /^npm ci .* npm (install .*~\/\.local) /m.exec(readFileSync('README.md', 'utf8')) ?? [];
  const install = words.split(' ').map((word) => (word === '~/.local' ? packed : word));
  await must('npm', [...install, ...FLAGS, join(folder, file)]);
}

async function installFromGit(): Promise<void> {
  // The `npm ci` of this checkout has left there all packages that the build needs.
  const cache = execFileSync('npm', ['config', 'get', 'cache'], { encoding: 'utf8' }).trim();
  const checkout = pathToFileURL(process.cwd()).href;
  const quietly = ['--quiet', '--config=advice.detachedHead=false'];
  await must('git', ['clone', ...quietly, '--depth=1', checkout, clone]);
  await must('npm', [
    'install',
    '-g',
    '--prefix',
    fromGit,
    '--allow-git=all',
    `--cache=${cache}`,
    ...FLAGS,
    `git+${pathToFileURL(clone).href}`,
  ]);
}

afterAll(async () => {
  await until('nothing runs there', () => processesAt(folder).length === 0, TREE_GONE_MS_MAX);
  rmSync(folder, { recursive: true, force: true });
});

describe.each([
  { source: 'the packed file', install: installPacked, bin: join(packed, 'bin') },
  ...(hasCommit('HEAD')
    ? [{ source: 'a git URL', install: installFromGit, bin: join(fromGit, 'bin') }]
    : []),
])('installed from $source', ({ install, bin }) => {
  const home = `${bin}-home`;
  const meshwork = (args: readonly string[], options?: RunOptions): Running =>
    startIn(bin, 'meshwork', ['--home', home, ...args], options);

  beforeAll(install, 2 * INSTALL_MS_MAX);
  afterAll(() => meshwork(['down']).done);

  it('the installed package is both meshwork and mw', async () => {
    const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
    for (const name of ['meshwork', 'mw']) {
      expect((await startIn(bin, name, ['--version']).done).stdout.toString()).toContain(
        `${version}\ncommit `,
      );
    }
  });

  const started = sharedRun(() => meshwork(['up', '--listen', '127.0.0.1:0', '--no-mdns']).done);

  it('the installed package starts a daemon', async () => {
    const up = await started();
    expect(up.stderr.toString()).toBe('');
    expect(up.stdout.toString()).toMatch(/^started: /);
  });

  it('the installed package runs a command', async () => {
    await started();
    const ran = await meshwork(['run', '--', 'echo "from $PWD"; exit 3']).done;
    expect({ code: ran.code, stdout: ran.stdout.toString() }).toEqual({
      code: 3,
      stdout: `from ${folder}\n`,
    });
  });

  it('the installed package speaks MCP', async () => {
    await started();
    const mcp = meshwork(['mcp'], { input: 'pipe' });
    const clientInfo = { name: 'test', version: '1' };
    const params = { protocolVersion: '2025-06-18', capabilities: {}, clientInfo };
    mcp.child.stdin?.write(
      `${JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'initialize', params })}\n`,
    );
    await until('it answers', () => mcp.stdoutSoFar().includes('\n'));
    mcp.child.stdin?.end();
    const [answer = ''] = (await mcp.done).stdout.toString().split('\n');
    expect(JSON.parse(answer)).toMatchObject({
      id: 1,
      result: { serverInfo: { name: 'meshwork' } },
    });
  });

  it.runIf(install === installPacked)(
    'the installed package also installs, runs and goes without a network or a cache',
    async () => {
      const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
      await must(resolve('scripts/try-package'), [`meshwork-${version}.tgz`, version]);
    },
  );

  it.runIf(ARM_NODE !== undefined && install === installPacked)(
    'the installed package runs on another processor, in qemu',
    async () => {
      // Without binfmt_misc the system can't start that Node.js, so meshwork is told that a script
      // is its program.
      const node = join(folder, 'arm-node');
      const preload = join(folder, 'arm-node.cjs');
      writeFileSync(preload, `process.execPath = '${node}';`);
      const emulated = `qemu-aarch64 -L /usr/aarch64-linux-gnu '${ARM_NODE}' -r '${preload}'`;
      writeFileSync(node, `#!/bin/sh\nexec ${emulated} "$@"\n`, { mode: 0o755 });
      const said = async (...args: string[]): Promise<string> => {
        const words = [join(bin, 'meshwork'), '--home', `${home}-arm`, ...args];
        const { stdout, stderr, code } = await startIn(bin, node, words, {
          timeoutMs: EMULATED_MS_MAX,
        }).done;
        expect(code, String(stderr)).toBe(0);
        return String(stdout);
      };
      onTestFinished(async () => void (await said('down')), EMULATED_MS_MAX);
      // The second start has the cache that the first one made.
      for (const _ of [1, 2]) expect(await said('--version')).toMatch(/^\d+\.\d+/);
      expect(await said('up', '--listen', '127.0.0.1:0', '--no-mdns')).toMatch(/^started: /);
      expect(await said('status', '--json')).toMatch(/"arch": ?"arm64"/);
      expect(await said('run', '--', 'echo ran')).toBe('ran\n');
    },
  );
});
