import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import { LocalDirectories } from '../../../../src/platform/machine/directory-proofs.ts';
import { GitCheckouts } from '../../../../src/platform/machine/git-checkouts.ts';
import { cwdEvidenceSchema } from '../../../../src/protocol/jobs/job-spec.ts';
import { firstOf } from '../../../fixtures/short-run.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { temporaryFolders, writeScript, writeTree } from '../../../fixtures/temporary-folder.ts';

const makeFolder = temporaryFolders();
/** Without symbolic links: macOS keeps its temporary files behind one. */
const folder = (): string => realpathSync(makeFolder());
const env = { PATH: '/usr/local/bin:/usr/bin:/bin' };
/** For one look of git, whose processes give way to all others of a busy machine. */
const timeoutMs = 60_000;

function git(cwd: string, ...args: readonly string[]): string {
  const identity = [
    '-c',
    'user.name=T',
    '-c',
    'user.email=t@example.com',
    '-c',
    'protocol.file.allow=always',
  ];
  const quiet = { GIT_CONFIG_GLOBAL: '/dev/null', GIT_CONFIG_SYSTEM: '/dev/null', HOME: cwd };
  return execFileSync('git', [...identity, ...args], {
    cwd,
    env: { ...env, ...quiet },
    encoding: 'utf8',
    stdio: 'pipe',
  });
}

function repository(path: string): string {
  mkdirSync(path, { recursive: true });
  git(path, 'init', '-q', '-b', 'main');
  writeTree(path, { 'src/a.c': 'int a;\n', README: 'r\n', '.gitignore': 'build/\n' });
  git(path, 'add', '.');
  git(path, 'commit', '-q', '-m', 'first');
  return git(path, 'rev-parse', 'HEAD').trim();
}

const machine = (home: string, bootId: string | null) =>
  new LocalDirectories({ home, env, bootId, timeoutMs });

/** The second argument of `resolve`: whether the user has named the node. */
const EXPLICIT = true;
const AUTOMATIC = false;

describe('evidence', () => {
  it('the evidence of a directory names the directory as given, its numbers and its place in the home', async () => {
    const home = folder();
    mkdirSync(join(home, 'p/q'), { recursive: true });
    const stats = statSync(join(home, 'p/q'), { bigint: true });
    const evidence = await machine(home, 'boot').evidence(`${home}/p/q`);
    expect(cwdEvidenceSchema.parse(evidence)).toEqual({
      path: `${home}/p/q`,
      home_relative: 'p/q',
      boot_id: 'boot',
      device: String(stats.dev),
      inode: String(stats.ino),
      clean_commit: null,
      git_prefix: null,
    });
  });

  it.each([
    { what: 'the home itself', home: '/usr', cwd: '/usr', inHome: '' },
    { what: 'a directory outside of the home', home: '/usr', cwd: '/', inHome: null },
    { what: 'any directory if the home is /', home: '/', cwd: '/usr', inHome: null },
  ])(
    'the evidence of $what has $inHome as its place in the home',
    async ({ home, cwd, inHome }) => {
      expect((await machine(home, 'boot').evidence(cwd)).home_relative).toBe(inHome);
    },
  );

  it('the evidence of a directory knows a home behind a symbolic link', async () => {
    const root = folder();
    mkdirSync(join(root, 'real/p'), { recursive: true });
    symlinkSync(join(root, 'real'), join(root, 'link'));
    expect(
      (await machine(join(root, 'link'), null).evidence(join(root, 'real/p'))).home_relative,
    ).toBe('p');
  });

  it.each([
    ['/no/such/place', 'does not exist'],
    ['/no/caf\uFFFD', 'has a name that is not UTF-8, or does not exist'],
    ['/etc/passwd', 'is not a directory'],
    ['/etc/passwd/x', 'a part of its path is a file'],
    ['relative', 'not an absolute path'],
  ])('the directory %s gives no evidence, and is refused: %s', async (cwd, why) => {
    await expect(machine('/root', 'boot').evidence(cwd)).rejects.toMatchObject({
      code: 'cwd_missing',
      message: expect.stringMatching(new RegExp(`"${cwd}".*${why}`)),
    });
  });

  it('the evidence of a directory holds the commit of a clean checkout, unless git is to be left out', async () => {
    const root = folder();
    const commit = repository(join(root, 'repo'));
    const directories = machine('/nonexistent', 'boot');
    expect(await directories.evidence(join(root, 'repo/src'))).toMatchObject({
      clean_commit: commit,
      git_prefix: 'src',
    });
    expect(await directories.evidence(join(root, 'repo'))).toMatchObject({
      clean_commit: commit,
      git_prefix: '',
    });
    expect(await directories.evidence(join(root, 'repo'), { git: false })).toMatchObject({
      clean_commit: null,
    });
  });
});

describe('a checkout is clean only if its files are those of the commit', () => {
  const spoilers: readonly (readonly [string, (repo: string) => void, string])[] = [
    ['a changed file', (repo) => writeFileSync(join(repo, 'src/a.c'), 'int b;\n'), 'src/a.c'],
    ['a new file', (repo) => writeFileSync(join(repo, 'new name'), ''), 'new name'],
    ['a removed file', (repo) => rmSync(join(repo, 'README')), 'README'],
    [
      'a staged change',
      (repo) => {
        writeFileSync(join(repo, 'README'), 'x');
        git(repo, 'add', 'README');
      },
      'README',
    ],
    [
      'a change that git was told not to see',
      (repo) => {
        git(repo, 'update-index', '--assume-unchanged', 'README');
        writeFileSync(join(repo, 'README'), 'x');
      },
      'does not watch',
    ],
    [
      'a sparse file',
      (repo) => git(repo, 'update-index', '--skip-worktree', 'README'),
      'does not watch',
    ],
    [
      'new files that the configuration hides',
      (repo) => {
        git(repo, 'config', 'status.showUntrackedFiles', 'no');
        writeFileSync(join(repo, 'hidden'), '');
      },
      'hidden',
    ],
    ['no commit', (repo) => rmSync(join(repo, '.git/refs/heads/main')), 'no commit yet'],
    ['a broken repository', (repo) => writeFileSync(join(repo, '.git/HEAD'), 'x'), 'failed'],
  ];

  it.each(firstOf(spoilers, 3))(
    'a checkout with %s proves no commit, and says why',
    async (_, spoil, named) => {
      const repo = join(folder(), 'repo');
      repository(repo);
      spoil(repo);
      const checkout = await new GitCheckouts({ env, home: '/nonexistent', timeoutMs }).inspect(
        repo,
      );
      expect(checkout).toMatchObject({ commit: null, why: expect.stringContaining(named) });
    },
  );

  describe('a checkout with an ignored file', () => {
    async function inspectThreePlaces() {
      const repo = join(folder(), 'repo');
      const commit = repository(repo);
      writeTree(repo, { 'build/out.o': 'x' });
      const checkouts = new GitCheckouts({ env, home: '/nonexistent', timeoutMs });
      return {
        commit,
        root: await checkouts.inspect(repo),
        ignoredFolder: await checkouts.inspect(join(repo, 'build')),
        gitFolder: await checkouts.inspect(join(repo, '.git')),
      };
    }
    let found: Awaited<ReturnType<typeof inspectThreePlaces>>;
    beforeAll(async () => void (found = await inspectThreePlaces()));

    it('ignored files leave a checkout clean', () => {
      expect(found.root).toMatchObject({ commit: found.commit });
    });

    it('a directory without tracked files proves no commit', () => {
      expect(found.ignoredFolder).toMatchObject({ commit: null, prefix: 'build' });
    });

    it('the folder .git is no checkout', () => {
      expect(found.gitFolder).toBeNull();
    });
  });

  describe.runIf(thorough)('a checkout with a submodule', () => {
    async function inspectAroundChange() {
      const root = folder();
      repository(join(root, 'lib'));
      const repo = join(root, 'repo');
      repository(repo);
      git(repo, 'submodule', 'add', '-q', join(root, 'lib'), 'lib');
      git(repo, 'commit', '-q', '-m', 'submodule');
      git(repo, 'config', 'submodule.lib.ignore', 'all');
      const head = git(repo, 'rev-parse', 'HEAD').trim();
      const checkouts = new GitCheckouts({ env, home: '/nonexistent', timeoutMs });
      const unchanged = await checkouts.inspect(repo);

      git(repo, 'worktree', 'add', '-q', join(root, 'linked'));
      const linked = await checkouts.inspect(join(root, 'linked/src'));

      writeFileSync(join(repo, 'lib/README'), 'changed');
      return { head, unchanged, linked, changed: await checkouts.inspect(repo) };
    }
    let found: Awaited<ReturnType<typeof inspectAroundChange>>;
    beforeAll(async () => void (found = await inspectAroundChange()));

    it('a checkout is clean only until its submodule changes', () => {
      expect(found.unchanged).toMatchObject({ commit: found.head });
      expect(found.changed).toMatchObject({ commit: null });
    });

    it('a linked work tree counts as a checkout', () => {
      expect(found.linked).toMatchObject({ commit: found.head, prefix: 'src' });
    });
  });

  it('a home, and what lies above one, is no project', async () => {
    const home = join(folder(), 'home');
    repository(home);
    mkdirSync(join(home, 'plain'));
    expect(await new GitCheckouts({ env, home, timeoutMs }).inspect(join(home, 'src'))).toBeNull();
    expect(
      await new GitCheckouts({ env, home: join(home, 'src'), timeoutMs }).inspect(
        join(home, 'plain'),
      ),
    ).toBeNull();
  });

  it('the check of a checkout ignores a GIT_DIR that leads to another repository', async () => {
    const root = folder();
    const commit = repository(join(root, 'repo'));
    const other = join(root, 'other');
    repository(other);
    writeFileSync(join(other, 'README'), 'other');
    git(other, 'commit', '-q', '-a', '-m', 'second');
    const checkouts = new GitCheckouts({
      env: { ...env, GIT_DIR: join(other, '.git') },
      home: '/nonexistent',
      timeoutMs,
    });
    expect(await checkouts.inspect(join(root, 'repo'))).toMatchObject({ commit });
  });

  it('the check of a checkout gives up on a git that hangs', async () => {
    const root = folder();
    repository(join(root, 'repo'));
    writeScript(join(root, 'bin/git'), 'sleep 95');
    const slow = {
      env: { PATH: `${root}/bin:/usr/bin:/bin` },
      home: '/nonexistent',
      timeoutMs: 200,
    };
    expect(await new GitCheckouts(slow).inspect(join(root, 'repo'))).toMatchObject({
      why: 'git status took too long',
    });
  });

  it('the check of a checkout says so if git is missing', async () => {
    const root = folder();
    repository(join(root, 'repo'));
    const none = { env: { PATH: '/nowhere' }, home: '/nonexistent' };
    expect(await new GitCheckouts(none).inspect(join(root, 'repo'))).toMatchObject({
      why: 'git is not on PATH here',
    });
  });

  it('all who ask about a checkout while git looks at it share the next look', async () => {
    const root = folder();
    const repo = join(root, 'repo');
    repository(repo);
    const go = join(root, 'go');
    const wait = `until [ -e ${go} ]; do sleep 0.01; done`;
    writeScript(join(root, 'bin/git'), `echo run >> ${root}/count`, wait, 'exec git-real "$@"');
    symlinkSync(
      execFileSync('which', ['git'], { encoding: 'utf8' }).trim(),
      join(root, 'bin/git-real'),
    );
    const ownEnv = { PATH: `${root}/bin:/usr/bin:/bin` };
    const checkouts = new GitCheckouts({ env: ownEnv, home: '/nonexistent', timeoutMs });
    const first = checkouts.inspect(repo);
    await vi.waitUntil(() => existsSync(join(root, 'count')), { timeout: 60_000 });
    // The first look has begun: what changes now must be seen by those who ask from now on.
    writeFileSync(join(repo, 'new'), '');
    const asked = Array.from({ length: 50 }, () => checkouts.inspect(repo));
    // Each of the 50 makes a few calls on files before it waits for the first look. This longer
    // row of such calls lets them all get there.
    for (let step = 0; step < 200; step++) await stat(repo);
    writeFileSync(go, '');
    const later = await Promise.all(asked);
    await first;
    for (const checkout of later) expect(checkout?.commit).toBeNull();
    const runs = execFileSync('wc', ['-l', join(root, 'count')], { encoding: 'utf8' });
    // Each of the two looks runs `git status` and `git ls-files`.
    expect(Number(runs.trim().split(' ')[0])).toBe(2 * 2);
  });
});

describe('automatic routing', () => {
  it('automatic routing takes a directory outside of git only if boot, device and inode are the same', async () => {
    const root = folder();
    const evidence = await machine('/nonexistent', 'boot').evidence(root);
    expect(await machine('/other', 'boot').resolve(evidence, AUTOMATIC)).toEqual({
      ok: true,
      cwd: root,
    });
    const refusals = [
      machine('/other', 'another boot').resolve(evidence, AUTOMATIC),
      machine('/other', null).resolve({ ...evidence, boot_id: null }, AUTOMATIC),
      machine('/other', 'boot').resolve({ ...evidence, inode: '1' }, AUTOMATIC),
      machine('/other', 'boot').resolve({ ...evidence, device: '1' }, AUTOMATIC),
    ];
    for (const refusal of await Promise.all(refusals)) {
      expect(refusal).toMatchObject({
        ok: false,
        code: 'files',
        message: expect.stringContaining(root),
      });
    }
  });

  it('automatic routing takes clean checkouts of one commit, at the same path or in the same place of the home', async () => {
    const here = folder();
    const there = folder();
    const commit = repository(join(here, 'repo'));
    git(there, 'clone', '-q', join(here, 'repo'), join(there, 'repo'));
    const evidence = await machine(here, 'boot 1').evidence(join(here, 'repo/src'));
    expect(evidence).toMatchObject({ clean_commit: commit, home_relative: 'repo/src' });
    expect(await machine('/nonexistent', 'boot 2').resolve(evidence, AUTOMATIC)).toEqual({
      ok: true,
      cwd: `${here}/repo/src`,
    });
    const gone = { ...evidence, path: '/gone/repo/src' };
    expect(await machine(there, 'boot 2').resolve(gone, AUTOMATIC)).toEqual({
      ok: true,
      cwd: `${there}/repo/src`,
    });
  });

  it('automatic routing says how a checkout differs from that of the origin', async () => {
    const here = folder();
    repository(join(here, 'repo'));
    const evidence = await machine('/nonexistent', 'boot 1').evidence(join(here, 'repo/src'));
    const other = machine('/nonexistent', 'boot 2');
    const why = async (path = evidence.path) => {
      const resolved = await other.resolve({ ...evidence, path }, AUTOMATIC);
      return resolved.ok ? '' : resolved.message;
    };
    expect(await why('/gone')).toBe('"/gone" does not exist on that node');
    expect(await why(here)).toContain('in no git work tree');
    expect(await why(join(here, 'repo'))).toContain('another part of its work tree');
    writeFileSync(join(here, 'repo/README'), 'changed');
    expect(await why()).toContain('uncommitted or new files (README)');
    git(join(here, 'repo'), 'commit', '-q', '-a', '-m', 'second');
    expect(await why()).toMatch(/is at commit [0-9a-f]{12} on that node and at [0-9a-f]{12} here/);
    const dirty = await other.resolve({ ...evidence, clean_commit: null }, AUTOMATIC);
    expect(dirty).toMatchObject({ message: expect.stringContaining('its files are not sent') });
  });
});

describe('an explicit target', () => {
  it("on an explicit target, a directory in the origin's home means the same place in its own home", async () => {
    const here = folder();
    const there = folder();
    mkdirSync(join(here, 'p'));
    mkdirSync(join(there, 'p'));
    const evidence = await machine(here, 'boot').evidence(join(here, 'p'));
    expect(await machine(there, 'boot').resolve(evidence, EXPLICIT)).toEqual({
      ok: true,
      cwd: `${there}/p`,
      isOtherDirectory: true,
    });
  });

  it.each([
    { boot: 'other', isOtherDirectory: true },
    { boot: 'boot', isOtherDirectory: false },
  ])(
    'on an explicit target with the boot id $boot, a directory outside of the home keeps its path',
    async ({ boot, isOtherDirectory }) => {
      const outside = await machine(folder(), 'boot').evidence('/usr');
      expect(await machine(folder(), boot).resolve(outside, EXPLICIT)).toEqual({
        ok: true,
        cwd: '/usr',
        isOtherDirectory,
      });
    },
  );

  it("on an explicit target, the origin's home means its own home", async () => {
    const here = folder();
    const there = folder();
    const home = await machine(here, 'boot').evidence(here);
    expect(await machine(there, 'other').resolve(home, EXPLICIT)).toEqual({
      ok: true,
      cwd: there,
      isOtherDirectory: true,
    });
  });

  it('an explicit target is refused where the directory is missing, with both paths named', async () => {
    const here = folder();
    const there = folder();
    mkdirSync(join(here, 'p'));
    const evidence = await machine(here, 'boot').evidence(join(here, 'p'));
    expect(await machine(there, 'boot').resolve(evidence, EXPLICIT)).toEqual({
      ok: false,
      code: 'cwd_missing',
      message: `the directory "${there}/p" (for "${here}/p" here) does not exist on that node`,
    });
  });

  it.each(['../..', '/etc', 'p/../../x'])(
    'an explicit target is refused where %s would leave the home',
    async (path) => {
      const home = folder();
      const evidence = await machine(home, 'boot').evidence(home, { git: false });
      const refused = await machine(folder(), 'boot').resolve(
        { ...evidence, home_relative: path },
        EXPLICIT,
      );
      expect(refused).toMatchObject({ ok: false, code: 'cwd_missing' });
    },
  );
});
