import { execFileSync } from 'node:child_process';
import { mkdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeEach, describe, expect, it } from 'vitest';
import { err, type MeshError, ok } from '../../../src/util/index.ts';
import { WorkingDirectory } from '../../../src/mcp/callers/working-directory.ts';
import { repositoryAround } from '../../../src/mcp/callers/work-trees.ts';
import { clusterBash, offloadTo } from '../../../src/mcp/tools/run-tools.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';
import { FakeDaemon, noRoots, of, quiet } from './fake-daemon.ts';

const temporary = temporaryFolders();
let root: string;
/** The user's home in these tests; projects lie in it. */
let home: string;
let project: string;

beforeEach(() => {
  root = realpathSync(temporary());
  home = join(root, 'home');
  project = join(home, 'project');
  for (const folder of [join(project, 'src'), join(root, 'elsewhere')])
    mkdirSync(folder, { recursive: true });
});

/** A repository as git lays it out, with linked work trees (gitrepository-layout(5)). */
function repository(
  top: string,
  linked: Readonly<Record<string, string>>,
  { relativePaths = false } = {},
): void {
  writeTree(top, { '.git/HEAD': 'ref: refs/heads/main\n' });
  for (const [name, path] of Object.entries(linked)) {
    const entry = join(top, '.git/worktrees', name);
    writeTree(entry, {
      gitdir: relativePaths ? `../../../../${name}/.git\n` : `${join(path, '.git')}\n`,
      commondir: '../..\n',
      HEAD: 'ref: refs/heads/other\n',
    });
    writeTree(path, { '.git': `gitdir: ${entry}\n` });
  }
}

const UNKNOWN = { client: { worksInOneFolder: false }, caller: { place: null } };

const resolved = async (
  base: string,
  cwd: string | undefined,
  roots: readonly string[] = [],
  asker: Parameters<WorkingDirectory['resolve']>[1] = UNKNOWN,
): Promise<string> => {
  const result = await new WorkingDirectory(base, async () => roots, home)
    .resolve(cwd, asker)
    .then(ok, (error: MeshError) => err(error));
  return result.ok ? result.value : result.error.code;
};

describe('the directory of a command', () => {
  it('the directory of a command is the project where none is given', async () => {
    expect(await resolved(project, undefined)).toBe(project);
  });

  it('a command without a directory is refused where the project is gone', async () => {
    expect(await resolved(join(root, 'gone'), undefined)).toBe('cwd_missing');
  });

  it('the directory of a command may be anywhere in the project', async () => {
    expect(await resolved(project, join(project, 'src'))).toBe(join(project, 'src'));
    expect(await resolved(project, `${project}/src/../src/`)).toBe(join(project, 'src'));
  });

  it('the directory of a command may be anywhere in the work tree that the server was started within', async () => {
    repository(project, {});
    expect(await resolved(join(project, 'src'), project)).toBe(project);
  });

  it('the directory of a command is found where a FIFO is called .git', async () => {
    execFileSync('mkfifo', [join(project, '.git')]);
    expect(await resolved(join(project, 'src'), undefined)).toBe(join(project, 'src'));
  });

  it('the directory of a command is refused outside the project', async () => {
    expect(await resolved(project, join(root, 'elsewhere'))).toBe('cwd_not_allowed');
    expect(await resolved(project, '/')).toBe('cwd_not_allowed');
    expect(await resolved(project, `${project}/../../elsewhere`)).toBe('cwd_not_allowed');
    mkdirSync(`${project}-two`);
    expect(await resolved(project, `${project}-two`)).toBe('cwd_not_allowed');
  });

  it('the directory of a command is refused where a symbolic link leads out of the project', async () => {
    symlinkSync(join(root, 'elsewhere'), join(project, 'out'));
    expect(await resolved(project, join(project, 'out'))).toBe('cwd_not_allowed');
  });

  it('the directory of a command may be a symbolic link into the project', async () => {
    symlinkSync(join(project, 'src'), join(root, 'elsewhere', 'in'));
    expect(await resolved(project, join(root, 'elsewhere', 'in'))).toBe(
      join(root, 'elsewhere', 'in'),
    );
  });

  it('the directory of a command may lie in the roots of the settings', async () => {
    expect(await resolved(project, join(root, 'elsewhere'), [join(root, 'elsewhere')])).toBe(
      join(root, 'elsewhere'),
    );
  });

  it('a root of the settings that does not exist allows no directory', async () => {
    expect(await resolved(project, join(root, 'elsewhere'), [join(root, 'gone')])).toBe(
      'cwd_not_allowed',
    );
  });

  it('the directory of a command is refused where it is not absolute', async () => {
    expect(await resolved(project, 'src')).toBe('bad_argument');
  });

  it('the directory of a command is refused where it does not exist', async () => {
    expect(await resolved(project, join(project, 'gone'))).toBe('cwd_missing');
  });

  it('the directory of a command is refused where it is a file', async () => {
    writeFileSync(join(project, 'file'), '');
    expect(await resolved(project, join(project, 'file'))).toBe('cwd_missing');
  });

  it.each(['/', 'the home', 'a folder above the home'])(
    'a server that was started in %s allows that folder, but a plain one below it only through the roots of the settings',
    async (which) => {
      const base = { '/': '/', 'the home': home, 'a folder above the home': root }[which] ?? '';
      expect(await resolved(base, undefined)).toBe(base);
      expect(await resolved(base, base)).toBe(base);
      expect(await resolved(base, project)).toBe('cwd_not_allowed');
      expect(await resolved(base, project, [home])).toBe(project);
    },
  );
});

describe.each(['/', 'the home'])('a server without a project, started in %s', (which) => {
  let base: string;
  beforeEach(() => {
    base = which === '/' ? '/' : home;
    repository(project, {});
  });

  it('a server without a project allows a folder in any project', async () => {
    expect(await resolved(base, join(project, 'src'))).toBe(join(project, 'src'));
  });

  it("a server without a project takes no repository of the home's dotfiles for one", async () => {
    repository(home, {});
    mkdirSync(join(home, '.ssh'));
    expect(await resolved(base, join(home, '.ssh'))).toBe('cwd_not_allowed');
  });

  it('a server without a project allows none if the settings have a root, even one that is gone', async () => {
    expect(await resolved(base, project, [join(root, 'gone')])).toBe('cwd_not_allowed');
  });

  it('a server without a project allows no other than a root of its client', async () => {
    const directory = new WorkingDirectory(base, noRoots, home);
    directory.setClientRoots(Promise.resolve([pathToFileURL(join(root, 'elsewhere')).href]));
    await expect(directory.resolve(project, UNKNOWN)).rejects.toThrow('outside the project');
  });
});

it('a server in a project refuses another, and advises the command that adds it to the roots', async () => {
  const other = join(home, 'other app');
  for (const top of [project, other]) repository(top, {});
  mkdirSync(join(other, 'src'));
  const directory = new WorkingDirectory(project, async () => ['/earlier'], home);
  await expect(directory.resolve(join(other, 'src'), UNKNOWN)).rejects.toThrow(
    `config set mcp.roots /earlier '${other}'`,
  );
});

describe('a repository with linked work trees', () => {
  it('a command without a cwd is refused with the list of the linked work trees', async () => {
    const linked = join(root, 'linked');
    repository(project, { linked });
    for (const base of [project, join(project, 'src')]) {
      const result = await new WorkingDirectory(base, noRoots, home)
        .resolve(undefined, UNKNOWN)
        .then(ok, (error: MeshError) => err(error));
      expect(result).toMatchObject({ ok: false, error: { code: 'worktree_ambiguous' } });
      expect(result.ok ? '' : result.error.message).toContain(`${project}, ${linked}`);
    }
  });

  it.each(['linked', 'linked/src'])(
    'a command without a cwd runs where the server began, in %s',
    async (folder) => {
      repository(project, { linked: join(root, 'linked') });
      mkdirSync(join(root, 'linked/src'));
      expect(await resolved(join(root, folder), undefined)).toBe(join(root, folder));
    },
  );

  it('the directory of a command may lie in any work tree of the repository', async () => {
    const linked = join(root, 'linked');
    repository(project, { linked });
    expect(await resolved(project, linked)).toBe(linked);
    expect(await resolved(linked, join(project, 'src'))).toBe(join(project, 'src'));
  });

  /** The server was started in the user's home, and the client names the project as its root. */
  function rootedByClient() {
    const linked = join(root, 'linked');
    repository(project, { linked });
    const directory = new WorkingDirectory(home, noRoots, home);
    directory.setClientRoots(Promise.resolve([pathToFileURL(project).href]));
    return { directory, linked };
  }

  it("a command needs a cwd where the client's root has linked work trees", async () => {
    const { directory } = rootedByClient();
    await expect(directory.resolve(undefined, UNKNOWN)).rejects.toMatchObject({
      code: 'worktree_ambiguous',
    });
  });

  it("a command may run in a linked work tree of the client's root", async () => {
    const { directory, linked } = rootedByClient();
    expect(await directory.resolve(linked, UNKNOWN)).toBe(linked);
  });

  it("a command may not run outside the work trees of the client's root", async () => {
    const { directory } = rootedByClient();
    await expect(directory.resolve(join(root, 'elsewhere'), UNKNOWN)).rejects.toMatchObject({
      code: 'cwd_not_allowed',
    });
  });

  it('a client whose agents all work in one folder needs no cwd beside linked work trees', async () => {
    repository(project, { linked: join(root, 'linked') });
    const asker = { ...UNKNOWN, client: { worksInOneFolder: true } };
    expect(await resolved(project, undefined, [], asker)).toBe(project);
  });

  it('a caller in the work tree of the server works in the folder where the server began', async () => {
    repository(project, { linked: join(root, 'linked') });
    const asker = { ...UNKNOWN, caller: { place: { kind: 'work tree', path: project } as const } };
    expect(await resolved(join(project, 'src'), undefined, [], asker)).toBe(join(project, 'src'));
  });

  it('the search for work trees forgets those whose folder is gone', async () => {
    const linked = join(root, 'linked');
    repository(project, { linked });
    rmSync(linked, { recursive: true });
    expect(await resolved(project, undefined)).toBe(project);
  });

  it('the search for work trees reads relative paths', async () => {
    repository(project, { linked: join(home, 'linked') }, { relativePaths: true });
    expect((await repositoryAround(project))?.worktrees).toEqual([project, join(home, 'linked')]);
  });

  it('the search for work trees finds those of a bare repository', async () => {
    const bare = join(root, 'bare.git');
    writeTree(bare, {
      HEAD: 'ref: refs/heads/main\n',
      'worktrees/one/gitdir': `${join(root, 'one/.git')}\n`,
      'worktrees/one/commondir': '../..\n',
    });
    writeTree(join(root, 'one'), { '.git': `gitdir: ${bare}/worktrees/one\n` });
    expect((await repositoryAround(join(root, 'one')))?.worktrees).toEqual([join(root, 'one')]);
  });

  it('the search for work trees takes a submodule for a repository of its own', async () => {
    repository(project, { linked: join(root, 'linked') });
    writeTree(project, {
      '.git/modules/sub/HEAD': 'x\n',
      'sub/.git': 'gitdir: ../.git/modules/sub\n',
    });
    expect(await repositoryAround(join(project, 'sub'))).toEqual({
      workTreeRoot: join(project, 'sub'),
      isLinked: false,
      worktrees: [join(project, 'sub')],
    });
  });

  it('a folder whose .git is no repository has no linked work trees', async () => {
    mkdirSync(join(project, '.git'));
    expect(await repositoryAround(join(project, 'src'))).toBeNull();
  });
});

describe('a line that begins with `cd`', () => {
  let other: string;
  beforeEach(() => {
    other = join(home, 'other tree');
    repository(project, { other });
    writeTree(other, { 'src/a.ts': '', 'clone/.git/HEAD': '' });
  });

  /** Writes the two work trees as MAIN and OTHER, in what it takes and in what it returns. */
  async function submitted(call: object, tool = clusterBash): Promise<object | undefined> {
    const text = JSON.stringify(call).replaceAll('MAIN', project).replaceAll('OTHER', other);
    const daemon = new FakeDaemon();
    const server = { ...of(daemon), directory: new WorkingDirectory(project, noRoots, home) };
    const { document } = await tool(server).run(JSON.parse(text), quiet());

    const [spec] = daemon.specs;
    if (spec?.command.kind !== 'line') return document['error'] as object;
    const job = JSON.stringify({ command: spec.command.line, cwd: spec.cwd });
    return JSON.parse(job.replaceAll(project, 'MAIN').replaceAll(other, 'OTHER'));
  }

  it.each([
    { call: { command: 'cd "OTHER" && make' }, command: 'make', cwd: 'OTHER' },
    { call: { command: 'cd "MAIN" && make' }, command: 'make', cwd: 'MAIN' },
    {
      call: { command: 'cd "OTHER/src/" && make', cwd: 'MAIN' },
      command: 'make',
      cwd: 'OTHER/src',
    },
    { call: { command: 'cd ../other\\ tree && make', cwd: 'MAIN' }, command: 'make', cwd: 'OTHER' },
    { call: { command: 'cd "OTHER" && ! A=1 make; ls' }, command: '! A=1 make; ls', cwd: 'OTHER' },
    { call: { command: 'cd "OTHER" &&\n>log make' }, command: '>log make', cwd: 'OTHER' },
  ])('cluster_bash takes the `cd` of $call for its `cwd`', async ({ call, ...job }) => {
    expect(await submitted(call)).toEqual(job);
  });

  it.each([
    { command: 'cd src && make' },
    { command: 'cd "MAIN/src" && make', outputs: ['src/app'] },
    { command: 'cd "MAIN/../../elsewhere" && make' },
    { command: 'cd "OTHER/gone" && make || ls' },
    { command: 'cd "OTHER/clone" && make' },
    { command: 'cd "OTHER"; make' },
    { command: 'cd "OTHER" && make & make' },
    { command: 'cd "OTHER" && make && cd - && make' },
    { command: 'cd "OTHER" && cp app "$OLDPWD"' },
    { command: 'cd "OTHER"/s* && make' },
    { command: 'cd "OTHER" && make "' },
  ])('cluster_bash runs $command as it is', async ({ command, ...more }) => {
    expect(await submitted({ command, cwd: 'MAIN', ...more })).toEqual({ command, cwd: 'MAIN' });
  });

  it('cluster_bash runs a line as it is if its `cd` leads to settings with a fault', async () => {
    writeTree(other, { '.meshwork.toml': '[ship' });
    const job = { command: 'cd "OTHER" && make', cwd: 'MAIN' };
    expect(await submitted(job)).toEqual(job);
  });

  it.each([
    { command: 'cd ../project && make', cwd: 'MAIN' },
    { command: 'cd "../other tree/src" && make', cwd: 'OTHER/src' },
  ])(
    '$command needs no `cwd`, since it leads to one folder from each work tree',
    async ({ command, cwd }) => {
      expect(await submitted({ command })).toEqual({ command: 'make', cwd });
    },
  );

  it.each(['cd src && make', 'cd . && make', 'cd .. && make', 'cd ../gone && make'])(
    '`%s` does not tell cluster_bash which of several work trees is meant',
    async (command) => {
      expect(await submitted({ command })).toMatchObject({ code: 'worktree_ambiguous' });
    },
  );

  it('`cd ../project` is refused if it leads elsewhere from one of the work trees', async () => {
    repository(project, { far: join(root, 'far') });
    const refusal = await submitted({ command: 'cd ../project && make' });
    expect(refusal).toMatchObject({ code: 'worktree_ambiguous' });
  });

  it('offload_to runs a line with a leading `cd` as it is', async () => {
    const job = { command: 'cd "OTHER" && make', cwd: 'MAIN' };
    expect(await submitted({ ...job, node_id: 'tower' }, offloadTo)).toEqual(job);
  });
});
