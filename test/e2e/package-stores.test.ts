import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { copyPackage } from '../../src/client/program-folder.ts';
import type { Check } from '../../src/protocol/doctor.ts';
import { VERSION } from '../../src/util/index.ts';
import { barePath } from '../fixtures/bare-machine.ts';
import { CLI, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { mockedAccount, type ServiceAccount } from '../fixtures/service-managers.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

const FILE = `meshwork-${VERSION}.tgz`;
const PNPM_ADD = `pnpm add -g "$PWD/${FILE}"`;
const UP = 'meshwork up --name tower --listen 127.0.0.1:0 --no-mdns';

let mesh: TestMesh;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk']);
});
afterAll(() => mesh.stop());

/** Copies a build, and makes it differ from all others by `mark`. */
function copyBuild(cli: string, to: string, mark: string): void {
  copyPackage(dirname(dirname(cli)), to);
  appendFileSync(join(to, 'dist/cli.js'), `\n// ${mark}\n`);
}

const packages = new Map<string, string>();

/**
 * Packs a marked copy of a build, once for all tests.
 * @returns the path of the package
 */
function packageOf(cli: string, mark: string): string {
  const key = `${mark} ${cli}`;
  const packed = packages.get(key);
  if (packed !== undefined) return packed;
  const folder = folderOfRun('package-');
  copyBuild(cli, join(folder, 'package'), mark);
  execFileSync('tar', ['-czf', FILE, 'package'], { cwd: folder });
  packages.set(key, join(folder, FILE));
  return join(folder, FILE);
}

/** A user with a home and a service manager of their own, whose node is ended after the test. */
class User {
  readonly home: string;
  readonly #account: ServiceAccount;
  readonly #env: Record<string, string>;

  /** @param programs folders for the PATH, absolute or in the home */
  constructor(account: ServiceAccount, programs: readonly string[]) {
    this.#account = account;
    this.home = account.home;
    const folders = [...programs, 'bin'].map((folder) =>
      folder.startsWith('/') ? folder : join(this.home, folder),
    );
    const path = [...folders, barePath].join(':');
    const facts = mesh.node('desk').factsPath;
    this.#env = {
      PATH: path,
      SHELL: '/bin/sh',
      PNPM_HOME: join(this.home, 'pnpm'),
      MESHWORK_FACTS_FILE: facts,
    };
    writeTree(this.home, {
      '.profile': `PATH='${path}'\n`,
      '.config/pnpm/rc': 'update-notifier=false\n',
    });
    onTestFinished(async () => {
      await account.run(['sh', '-c', 'meshwork down'], this.#env);
      await account.close();
    });
  }

  async must(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.#account.run(
      ['sh', '-ec', `cd; ${line}`],
      this.#env,
    );
    expect(code, `${line}: ${stdout.toString()}${stderr.toString()}`).toBe(0);
    return stdout.toString().trim();
  }

  /**
   * Installs a build by pnpm. As a new version would, each `mark` gets a place of its own in the
   * store.
   */
  async addByPnpm(cli: string, mark: string): Promise<void> {
    mkdirSync(join(this.home, mark));
    copyFileSync(packageOf(cli, mark), join(this.home, mark, FILE));
    await this.must(`cd ${mark}; ${PNPM_ADD} --offline`);
  }

  /** The paths of dist/cli.js that the service, the shims, Codex and Claude Code lead to. */
  namedPrograms(): string[] {
    const named = (file: string, path: RegExp): string =>
      path.exec(readFileSync(join(this.home, file), 'utf8'))?.[0] ?? '';
    return [
      named('.config/systemd/user/meshwork.service', /\/[^\s"]+\/cli\.js/),
      named('.local/share/meshwork/shims/meshwork-shim', /(?<=mw_cli=')\/[^']+/),
      join(named('.codex/hooks.json', /\/[^"']+\/codex-hook/), '../cli.js'),
      join(realpathSync(join(this.home, '.claude/skills/meshwork')), '../../dist/cli.js'),
    ];
  }

  /** What `doctor` says of the place where meshwork is installed. */
  async installCheck(): Promise<Check | undefined> {
    const { checks } = JSON.parse(await this.must('meshwork doctor --json || true')) as {
      checks: Check[];
    };
    return checks.find(({ name }) => name === 'install');
  }

  /**
   * Joins the mesh of desk for the time of an `upgrade` from there.
   * @returns its exit code and stdout
   */
  async upgradeFromDesk(): Promise<{ code: number | null; stdout: string }> {
    const desk = mesh.node('desk');
    await this.must(`meshwork join ${await desk.token()}`);
    const id = (JSON.parse(await this.must('meshwork status --json')) as { local_node: string })
      .local_node;
    await desk.sees('the new node', ({ nodes }) =>
      nodes.some((node) => node.id === id && node.reachable),
    );
    const { code, stdout } = await desk.run(['upgrade', id]);
    await this.must('meshwork leave');
    return { code, stdout: stdout.toString() };
  }
}

describe.each(['pnpm', 'pnpm-11', 'pnpm-12'])('installed by %s', (name) => {
  const pnpm = toolFolder(name);
  const isLacking = pnpm === null;
  const newUser = async (): Promise<User> =>
    new User(await mockedAccount(), ['pnpm', 'pnpm/bin', pnpm ?? '']);

  it.skipIf(isLacking)(
    'the service, the shims and the agents lead to the next version once the store is pruned',
    async () => {
      const user = await newUser();
      await user.addByPnpm(CLI, 'earlier');
      await user.must(
        `${UP}; meshwork service install; meshwork setup claude --yes; meshwork setup codex --yes`,
      );
      await user.must('meshwork shims bash; meshwork down');
      await user.addByPnpm(CLI, 'later');
      await user.must('pnpm store prune');

      for (const program of user.namedPrograms())
        expect(readFileSync(program, 'utf8'), program).toContain('// later');
    },
  );

  it.skipIf(isLacking)(
    "`upgrade` and `uninstall` name pnpm's commands instead of doing its work",
    async () => {
      const user = await newUser();
      await user.addByPnpm(CLI, 'earlier');
      await user.must(UP);
      expect(await user.upgradeFromDesk()).toEqual({
        code: 1,
        stdout: `tower was installed by pnpm, which alone may replace it. Copy the package there and run: ${PNPM_ADD} && meshwork restart\n`,
      });
      const line = (await user.must('meshwork uninstall --yes')).split('\n').at(-1) ?? '';
      expect(line).toBe('pnpm remove -g meshwork');
      expect(
        await user.must(`${line} >/dev/null; hash -r; command -v meshwork || true`),
      ).not.toContain(user.home);
    },
  );
});

it("in Volta's folder for packages, `upgrade` refuses, and `doctor` and `uninstall` name Volta's command", async () => {
  // No registry that the tests use has Volta, so this imitates where it puts a package.
  const image = '.volta/tools/image/packages/meshwork';
  const user = new User(await mockedAccount(), [`${image}/bin`]);
  copyBuild(CLI, join(user.home, image, 'lib/node_modules/meshwork'), 'earlier');
  mkdirSync(join(user.home, image, 'bin'));
  symlinkSync('../lib/node_modules/meshwork/dist/cli.js', join(user.home, image, 'bin/meshwork'));
  // Only a node with an earlier version is offered an upgrade.
  const dist = join(user.home, image, 'lib/node_modules/meshwork/dist');
  for (const file of [
    ...readdirSync(dist).filter((name) => name.endsWith('.cjs')),
    '../package.json',
  ]) {
    const path = join(dist, file);
    // The build may wrap a line within a string.
    const text = readFileSync(path, 'utf8').replaceAll(/"[\d.]*\\\n[\d.]*"/g, (wrapped) =>
      wrapped.replace('\\\n', ''),
    );
    writeFileSync(path, text.replaceAll(`"${VERSION}"`, '"0.9.0"'));
  }
  expect(await user.must('meshwork --version')).toMatch(/^0\.9\.0/);
  await user.must(UP);
  expect(await user.upgradeFromDesk()).toEqual({
    code: 1,
    stdout: `tower was installed by Volta, which alone may replace it. Move it to \`--prefix ~/.local\` as \`meshwork doctor\` says there, and upgrade again\n`,
  });
  expect((await user.installCheck())?.remedy).toMatch(/ && volta uninstall meshwork$/);
  expect(await user.must('meshwork uninstall --yes')).toMatch(/\nvolta uninstall meshwork$/);
  expect(existsSync(join(user.home, image, 'bin/meshwork'))).toBe(true);
});

it('the line that `doctor` advises moves all from a version of nvm to ~/.local, and keeps the node', async () => {
  const version = '.nvm/versions/node/v26.0.0';
  const user = new User(await mockedAccount(), [`${version}/bin`, '.local/bin']);
  const npm = realpathSync(join(dirname(process.execPath), 'npm'));
  writeScript(
    join(user.home, version, 'bin/npm'),
    `exec node '${npm}' --offline --no-audit --no-update-notifier "$@"`,
  );
  symlinkSync(process.execPath, join(user.home, version, 'bin/node'));
  await user.must(`npm install -g --prefix ${version} '${packageOf(CLI, 'earlier')}'`);
  await user.must(
    `${UP}; meshwork service install; meshwork setup claude --yes; meshwork setup codex --yes`,
  );
  await user.must('meshwork shims bash');
  const ownId = 'meshwork status --json | grep local_node';
  const idBefore = await user.must(ownId);

  const check = await user.installCheck();
  expect(check?.ok).toBe(true);
  await user.must(check?.remedy ?? 'false');
  // A new shell runs this from its start file.
  await user.must('meshwork shims bash');

  const moved = join(user.home, '.local/lib/node_modules/meshwork/dist/cli.js');
  expect(new Set(user.namedPrograms().map((path) => realpathSync(path)))).toEqual(new Set([moved]));
  expect(existsSync(join(user.home, version, 'lib/node_modules/meshwork'))).toBe(false);
  expect(await user.must(ownId)).toBe(idBefore);
  expect(await user.installCheck()).toBeUndefined();
});
