import { mkdirSync, readdirSync, realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { barePath } from '../fixtures/bare-machine.ts';
import { KEEPS_CODE_CACHE } from '../fixtures/kept-code-cache.ts';
import { lacks } from '../fixtures/needs.ts';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { temporaryFolders, writeTree } from '../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const pathsIn = (root: string): string[] =>
  readdirSync(root, { recursive: true, encoding: 'utf8' }).toSorted();

describe('the folders around the files of meshwork', () => {
  let home: string;
  let path: string;

  beforeEach(() => {
    const bin = folder();
    symlinkSync(CLI, join(bin, 'meshwork'));
    path = `${bin}:${barePath}`;
    home = realpathSync(folder());
    writeTree(home, { '.profile': `PATH='${path}'\n` });
  });

  async function must(line: string): Promise<void> {
    const env = { ...KEEPS_CODE_CACHE, HOME: home, PATH: path, SHELL: '/bin/sh' };
    const { code, stdout, stderr } = await startProgram('sh', ['-ec', line], { cwd: home, env })
      .done;
    expect(code, `${stdout.toString()}${stderr.toString()}`).toBe(0);
  }

  it.each(['claude', 'codex'])(
    'the folders around the files of meshwork go with `setup %s --remove` if setup has made them',
    async (agent) => {
      await must(`meshwork setup ${agent} --yes; meshwork setup ${agent} --remove --yes`);
      expect(pathsIn(home)).toEqual(['.profile']);
    },
  );

  it('the folders around the files of meshwork stay if they were there before, also if empty, or if the agent has put files into them', async () => {
    await must(
      'mkdir -p .claude/skills .local/share; meshwork setup claude --yes; meshwork setup codex --yes',
    );
    await must(
      'touch .codex/history; meshwork setup claude --remove --yes; meshwork uninstall --yes',
    );
    const stay = [
      '.claude',
      '.claude/skills',
      '.codex',
      '.codex/history',
      '.local',
      '.local/share',
      '.profile',
    ];
    expect(pathsIn(home)).toEqual(stay);
  });

  it('the folders around the files of meshwork go with `uninstall` if a node has made them for its home, wherever that is', async () => {
    await must(
      'export MESHWORK_HOME=$HOME/nodes/a/b; meshwork up --listen 127.0.0.1:0 --no-mdns; meshwork uninstall --yes',
    );
    expect(pathsIn(home)).toEqual(['.profile']);
  });
});

describe.skipIf(lacks('mount namespaces'))(
  'the folders that show projects at their paths on a builder',
  () => {
    const NO_VIEWS = 'echo 0 > /proc/sys/user/max_mnt_namespaces';

    /**
     * Runs a job in each of three projects below `src`, and uninstalls the builder.
     * @returns what is left on its disk
     */
    async function leftAfterUninstall(steps: {
      readonly beforeDaemon?: string;
      readonly afterJobs?: (disk: string) => void;
    }): Promise<string[]> {
      const { beforeDaemon = 'true', afterJobs } = steps;
      const disk = realpathSync(folder());
      const launcherOf = (root: string) => {
        const script = `mkdir -p ${root}/work; mount --bind ${disk} ${root}/work; ${beforeDaemon}; exec "$@"`;
        return {
          builder: ['unshare', '--user', '--map-root-user', '--mount', 'sh', '-ec', script, 'sh'],
        };
      };
      const mesh = await TestMesh.start(['desk', 'builder'], { launcherOf });
      onTestFinished(() => mesh.stop());
      for (const name of ['src/app', 'src/lib', 'src/group/tool']) {
        const cwd = mesh.folder(name);
        writeTree(cwd, { '.meshwork.toml': '' });
        await mesh.node('desk').must(['run', '--on', 'builder', '--', 'true'], { cwd });
      }
      expect(readdirSync(join(disk, 'src'))).toEqual(['app', 'group', 'lib']);
      afterJobs?.(disk);
      await mesh.node('builder').must(['uninstall', '--yes'], { env: KEEPS_CODE_CACHE });
      return pathsIn(disk);
    }

    it('the folders that show projects at their paths on a builder go with `uninstall`, also the one that several projects share', async () => {
      expect(await leftAfterUninstall({})).toEqual([]);
    });

    it('the folders that show projects at their paths on a builder go where links stand in for views, unless its user has put a folder into one', async () => {
      const left = await leftAfterUninstall({
        beforeDaemon: NO_VIEWS,
        afterJobs: (disk) => mkdirSync(join(disk, 'src/mine')),
      });
      expect(left).toEqual(['src', 'src/mine']);
    });
  },
);
