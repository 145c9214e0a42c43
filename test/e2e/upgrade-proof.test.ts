import {
  appendFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { buildHashOf, copyPackage } from '../../src/client/program-folder.ts';
import { CLI, TestMesh } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

let folder: string;
let mesh: TestMesh;

const packageOf = (name: string): string => join(folder, name, 'meshwork');

/** Starts `desk` and `tower`, each from a package of its own. Their builds differ by a comment. */
function withTwoBuilds(): void {
  beforeAll(async () => {
    folder = realpathSync(mkdtempSync(join(tmpdir(), 'mw-upgrade-')));
    copyPackage(dirname(dirname(CLI)), packageOf('desk'));
    copyPackage(dirname(dirname(CLI)), packageOf('tower'));
    const builds = {
      desk: join(packageOf('desk'), 'dist/cli.js'),
      tower: join(packageOf('tower'), 'dist/cli.js'),
    };
    appendFileSync(builds.tower, '\n// another build\n');
    mesh = await TestMesh.start(['desk', 'tower'], { builds });
  });
  afterAll(async () => {
    await mesh.stop();
    rmSync(folder, { recursive: true });
  });
}

/**
 * Runs `upgrade` while a file of desk's package has this text, or is missing.
 * @returns the exit code and the output
 */
async function upgradeWith(file: string, text: string | null): Promise<string> {
  const path = join(packageOf('desk'), 'dist', file);
  const aside = join(folder, 'aside');
  renameSync(path, aside);
  if (text !== null) writeFileSync(path, text);
  return upgrade().finally(() => renameSync(aside, path));
}

async function upgrade(): Promise<string> {
  const { code, stdout, stderr } = await mesh.node('desk').run(['upgrade']);
  return `${code}: ${stdout.toString()}${stderr.toString()}`;
}

async function expectThatTowerRunsProjects(): Promise<void> {
  await mesh.linked();
  const cwd = mkdtempSync(join(mesh.folder('projects'), 'app-'));
  writeTree(cwd, { '.meshwork.toml': '', sent: 'text\n' });
  await mesh.node('desk').must(['run', '--on', 'tower', '--', 'cat sent > made'], { cwd });
  expect(readFileSync(join(cwd, 'made'), 'utf8')).toBe('text\n');
}

async function expectGoingBack(brokenFile: string): Promise<void> {
  const before = buildHashOf(packageOf('tower'));
  expect(await upgradeWith(brokenFile, 'throw new Error("broken");')).toMatch(
    /^1: tower went back to version .*could not run a small job with files: `(up|run)` failed: \S/,
  );
  expect(buildHashOf(packageOf('tower'))).toBe(before);
  await expectThatTowerRunsProjects();
}

describe('the proof of an upgrade', () => {
  withTwoBuilds();

  it.each([/^workspace-worker-.*\.cjs$/, /^mdns-worker\.js$/, /^shims\.json$/])(
    '`upgrade` sends no package that lacks the file %s',
    async (name) => {
      const file = readdirSync(join(packageOf('desk'), 'dist')).find((one) => name.test(one)) ?? '';
      const said = await upgradeWith(file, null);
      expect(said).toContain(
        `1: tower was not changed: the package in ${packageOf('desk')} lacks dist/${file}.`,
      );
    },
  );

  it('`upgrade` goes back from a build whose thread for project files does not start', () =>
    expectGoingBack('workspace-worker.js'));

  it('`upgrade` goes back from a build whose runner is broken, although the old runner lives on', () =>
    expectGoingBack('runner.js'));

  it('`upgrade` is refused by default where settings of `exec` limit commands, and names each', async () => {
    await restartTowerWith('[exec]\ndeny = ["rm"]\ncwd_root = "/srv"\ntimeout_max_s = 60\n');
    const said = await upgrade();
    const refusal = /^1: tower takes no upgrades, since it limits what others run there \((.*?)\)/;
    expect(refusal.exec(said)?.[1]?.split(', ').toSorted(), said).toEqual([
      'exec.cwd_root',
      'exec.deny',
      'exec.timeout_max_s',
    ]);
  });

  it('`upgrade` proves a build also on a node that runs no commands at all', async () => {
    await restartTowerWith('[exec]\nmode = "off"\n[upgrade]\naccept = "admins"\n');
    expect(await upgrade()).toMatch(/^0: tower went from version/);
  });

  async function restartTowerWith(settings: string): Promise<void> {
    const tower = mesh.node('tower');
    writeFileSync(join(tower.home, 'config.toml'), settings);
    onTestFinished(() => rmSync(join(tower.home, 'config.toml')));
    await tower.must(['restart']);
    await mesh.linked();
  }
});
