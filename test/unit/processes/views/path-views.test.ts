import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { PathView } from '../../../../src/processes/views/held-view.ts';
import { PathViews } from '../../../../src/processes/views/path-views.ts';
import { silentLogger } from '../../../../src/util/log.ts';
import {
  serverFolderOf,
  VIEW_VARIABLE,
} from '../../../../src/commands/rules/environment/server-tools.ts';
import type { Command } from '../../../../src/protocol/jobs/job-spec.ts';
import { lacks, lacksViews } from '../../../fixtures/needs.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders, writeScript } from '../../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
/** A view makes a folder beside its tree, which has to go with the test's. */
const temporaryTree = (): string => {
  const folder = temporaryFolder();
  chmodSync(folder, 0o755);
  return mkdtempSync(join(folder, 'tree-'));
};
const NOBODY = { uid: 65_534, gid: 65_534 };

async function madeFor(user: typeof NOBODY | null): Promise<PathViews> {
  const views = new PathViews({ user, madeList: '/dev/null', log: silentLogger });
  await views.probe();
  return views;
}

const line = (text: string): Command => ({ kind: 'line', line: text });

/**
 * What a command in the view says, as the runner starts it: by a name that is looked up in the
 * command's own PATH.
 */
function saidIn(
  view: PathView | null,
  command: Command,
  cwd: string,
  {
    searchPath = process.env['PATH'],
    user,
  }: { searchPath?: string | undefined; user?: typeof NOBODY } = {},
): string {
  const entered = view?.enter(command, cwd);
  const [program = '', ...args] = entered?.kind === 'argv' ? entered.argv : [];
  const { error, stdout, stderr } = spawnSync(program, args, {
    ...user,
    // Another account may have no right to enter the checkout.
    cwd: '/',
    env: { PATH: searchPath },
    // With a socket as stdin, bash would read ~/.bashrc.
    stdio: ['ignore', 'pipe', 'pipe'],
    encoding: 'utf8',
  });
  return error === undefined ? `${stdout}${stderr}` : error.message;
}

const { problem: trouble } = await madeFor(null);
describe.skipIf(lacksViews(trouble))('a view', () => {
  it('all views end when their node closes them', async () => {
    const views = await madeFor(null);
    const path = temporaryFolder();
    const trees = [temporaryTree(), temporaryTree()];
    const opened = await Promise.all(trees.map((tree) => views.open(tree, [{ folder: '', path }])));
    for (const view of opened) expect(view?.isAlive).toBe(true);
    views.close();
    for (const view of opened) await expect.poll(() => view?.isAlive).toBe(false);
  });

  it('a view that a command made for itself leaves no folder, although the daemon restarts', async () => {
    const elsewhere = { whyNoViews: () => null, onViews: () => undefined };
    const folder = temporaryFolder();
    const options = { user: null, madeList: join(folder, 'list'), elsewhere, log: silentLogger };
    const views = new PathViews(options);
    await views.probe();
    const path = join(folder, 'made/app');
    const view = await views.open(temporaryTree(), [{ folder: '', path }]);
    expect(saidIn(view, line('pwd -P'), path)).toBe(`${path}\n`);
    await new PathViews(options).tidy();
    expect(existsSync(join(folder, 'made'))).toBe(false);
  });

  it.skipIf(lacks('root'))(
    'what an ordinary user writes into a folder that only the view has can be found from outside',
    async () => {
      const views = await madeFor(NOBODY);
      onTestFinished(() => views.close());
      const tree = temporaryTree();
      const closed = temporaryTree();
      for (const folder of [tree, closed]) chmodSync(folder, 0o755);
      const path = `${closed}/ann/app`;
      const view = await views.open(tree, [{ folder: '', path }]);
      expect(saidIn(view, line('touch ../site'), path, { user: NOBODY })).toBe('');
      const made = await views.topmostMadeAbove(path);
      expect(readdirSync(`${view?.viewRoot}${made}`).toSorted()).toEqual(['app', 'site']);
    },
  );

  it.skipIf(lacks('root'))(
    'a view shows an ordinary user the tree at a path in a home, too, if that user may write there',
    async () => {
      const views = await madeFor(NOBODY);
      const tree = temporaryTree();
      const own = temporaryTree();
      const home = temporaryTree();
      const closed = temporaryTree();
      for (const folder of [tree, own, home, closed]) chmodSync(folder, 0o755);
      chownSync(home, NOBODY.uid, NOBODY.gid);
      mkdirSync(join(tree, 'src'));
      const inHomes = [`${home}/code/app`, `${closed}/app`].map((path) => ({
        folder: '',
        path,
        isInHome: true as const,
      }));
      const view = await views.open(tree, [{ folder: '', path: own }, ...inHomes]);
      const said = saidIn(view, line(`ls ${home}/code/app; ls ${closed}; touch ${home}/new`), own, {
        user: NOBODY,
      });
      expect(said).toBe('src\n');
      expect(readdirSync(home)).toEqual(['code', 'new']);
      expect(readdirSync(`${home}/code/app`)).toEqual([]);
      views.close();
    },
  );

  it('commands that begin in a tree at once share one view', async () => {
    const views = await madeFor(null);
    const tree = temporaryTree();
    const path = temporaryFolder();
    const [one, other] = await Promise.all(
      [1, 2].map(() => views.open(tree, [{ folder: '', path }])),
    );
    expect(one).not.toBeNull();
    expect(other).toBe(one);
    views.close();
  });

  it('views count as long unused only half an hour after their last command', async () => {
    const views = await madeFor(null);
    expect(views.isLongUnused).toBe(true);
    const view = await views.open(temporaryTree(), [{ folder: '', path: temporaryFolder() }]);
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    if (view !== null) views.release(view);
    vi.advanceTimersByTime(29 * 60_000);
    expect(views.isLongUnused).toBe(false);
    vi.advanceTimersByTime(2 * 60_000);
    expect(views.isLongUnused).toBe(true);
    views.close();
  });

  it('a view forgets commands that have ended, and none that runs', async () => {
    const views = await madeFor(null);
    const path = temporaryFolder();
    const view = await views.open(temporaryTree(), [{ folder: '', path }]);
    const inCommands = (text: string): string =>
      saidIn(view, line(`cd "$${VIEW_VARIABLE}/commands"; ${text}`), path);
    // Each command has a file named for its pid. Those of ended ones go only once there are many.
    inCommands(`touch ${process.pid} $(seq 5000000 5000100)`);
    expect(inCommands('rm $$; ls')).toBe(`${process.pid}\n`);
    views.close();
  });

  it('a view runs a command whose PATH has nothing of the system', async () => {
    const views = await madeFor(null);
    const tree = temporaryTree();
    const path = temporaryFolder();
    const tools = temporaryFolder();
    writeScript(join(tools, 'tool'), 'echo "it runs"');
    const view = await views.open(tree, [{ folder: '', path }]);
    expect(saidIn(view, line('tool; pwd'), path, { searchPath: tools })).toBe(`it runs\n${path}\n`);
    expect(saidIn(view, { kind: 'argv', argv: ['tool'] }, path, { searchPath: tools })).toBe(
      'it runs\n',
    );
    views.close();
  });
});

const isSkipped = lacks('root') || lacksViews((await madeFor(NOBODY)).problem);
describe.skipIf(isSkipped)(
  'a view for an account that may not make the path of the project',
  () => {
    const isLeft = (name: string): boolean =>
      name.startsWith('tmp.') &&
      lstatSync(`/tmp/${name}`, { throwIfNoEntry: false })?.uid === NOBODY.uid;

    async function opened(path: string): Promise<string | null> {
      const before = readdirSync('/tmp').filter(isLeft);
      const views = await madeFor(NOBODY);
      const tree = temporaryTree();
      chmodSync(tree, 0o755);
      const view = await views.open(tree, [{ folder: '', path }]);
      const listed =
        view === null
          ? null
          : saidIn(view, line('ls -dA /* /.* /etc/* /etc/.*'), path, { user: NOBODY });
      views.close();
      // Another run of these tests may have one for a moment.
      const left = (): string[] =>
        readdirSync('/tmp').filter((name) => isLeft(name) && !before.includes(name));
      await expect.poll(left).toEqual([]);
      return listed;
    }

    it("a view for an account that may not make the project's path can be made by the command itself, as on a cluster, which then has no more rights than before", async () => {
      const elsewhere = { whyNoViews: () => null, onViews: () => undefined };
      const views = new PathViews({
        user: NOBODY,
        madeList: '/dev/null',
        elsewhere,
        log: silentLogger,
      });
      await views.probe();
      const tree = temporaryTree();
      const path = "/Users/it's me/app";
      chmodSync(tree, 0o755);
      mkdirSync(join(tree, 'src'));
      const view = await views.open(tree, [{ folder: '', path }]);
      const asked = line(
        'pwd -P; ls; echo "${SBT_GLOBAL_SERVER_DIR#"$MW_VIEW"}"; ls "$MW_VIEW" | head -1; grep CapEff /proc/$$/status; wait; echo $PATH',
      );
      const [cwd, files, serverFolder, firstPrivateFile, capabilities, searchPath, ...rest] =
        saidIn(view, asked, path, { searchPath: '/bin:/x', user: NOBODY }).split('\n');
      expect({
        cwd,
        files,
        serverFolder,
        firstPrivateFile,
        capabilities,
        searchPath,
        rest,
      }).toEqual({
        cwd: path,
        files: 'src',
        serverFolder: '/sbt',
        firstPrivateFile: 'commands',
        capabilities: 'CapEff:\t0000000000000000',
        searchPath: expect.stringMatching(/\/bin:\/x$/),
        rest: [''],
      });
    });

    it.runIf(thorough)(
      "a view for an account that may not make the project's path has all else that lies beside it",
      async () => {
        const beside = ['/', '/etc/'].flatMap((folder) =>
          readdirSync(folder).map((name) => `${folder}${name}`),
        );
        const listed = (await opened('/etc/not-here/project'))?.split('\n');
        expect(listed).toContain('/etc/not-here');
        expect(listed).toEqual(
          expect.arrayContaining(
            beside.filter((path) => lstatSync(path, { throwIfNoEntry: false })),
          ),
        );
      },
    );

    it("a view for an account that may not make the project's path shows a tree that lies on a file system of its own", async () => {
      const tree = mkdtempSync('/dev/shm/mw-tree-');
      onTestFinished(() =>
        [tree, serverFolderOf(tree)].forEach((folder) => rmSync(folder, { recursive: true })),
      );
      mkdirSync(join(tree, 'src'));
      chmodSync(tree, 0o755);
      const views = await madeFor(NOBODY);
      const path = '/Users-of-a-test/ada/app';
      const view = await views.open(tree, [{ folder: '', path }]);
      expect(view && saidIn(view, line('pwd -P; ls'), path, { user: NOBODY })).toBe(
        `${path}\nsrc\n`,
      );
      views.close();
    });

    it.each([
      { access: 'may list', mode: 0o755, listed: 'beside\nnew\n' },
      { access: 'may not enter', mode: 0o700, listed: 'new\n' },
      // Such a folder could not be shown whole, so there is no view.
      { access: 'may enter but not list', mode: 0o711, listed: null },
    ])(
      "a view of a path in root's folder, which the account $access, shows that folder as $listed",
      async ({ mode, listed }) => {
        const folder = temporaryFolder();
        const tree = temporaryTree();
        mkdirSync(join(folder, 'beside'));
        chmodSync(folder, mode);
        chmodSync(tree, 0o755);
        const views = await madeFor(NOBODY);
        const path = join(folder, 'new/project');
        const view = await views.open(tree, [{ folder: '', path }]);
        expect(view && saidIn(view, line(`ls ${folder}`), path, { user: NOBODY })).toBe(listed);
        expect(readdirSync(folder)).toEqual(['beside']);
        views.close();
      },
    );
  },
);
