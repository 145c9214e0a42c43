import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import { PATIENT, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { buildAt, hasCommit, RELEASED, SECOND_RELEASE } from '../fixtures/other-builds.ts';
import { isNewer } from '../fixtures/portable-lines.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { someOf } from '../fixtures/soak.ts';
import { treesFolderOf } from '../fixtures/tree-places.ts';

const MIB = 1024 * 1024;
/** One adapter serves both releases, so they take turns. Under --soak, each test runs with both. */
const RELEASES = someOf([RELEASED, SECOND_RELEASE].filter(hasCommit), 1);
const AS_SOMEBODY = '-c user.name=n -c user.email=e@e';

/** A git project at `desk`, whose commands run on `tower`. */
class Project {
  readonly root: string;
  readonly #mesh: TestMesh;
  readonly #desk: TestNode;

  constructor(mesh: TestMesh, name: string, files: Readonly<Record<string, string | Buffer>> = {}) {
    this.#mesh = mesh;
    this.#desk = mesh.node('desk');
    this.root = mesh.folder(name);
    const all = {
      '.gitignore': 'build/\ndeps/\n*.log\n',
      'a.txt': 'a\n',
      'b.txt': 'b\n',
      'c.txt': 'c\n',
      ...files,
    };
    for (const [path, content] of Object.entries(all)) this.write(path, content);
    this.shell(`git init -q && git add . && git ${AS_SOMEBODY} commit -qm first`);
  }

  shell = (line: string): string => execFileSync('sh', ['-c', line], { cwd: this.root }).toString();
  has = (path: string): boolean => existsSync(join(this.root, path));
  read = (path: string): string => readFileSync(join(this.root, path), 'utf8');

  /** Expects the text of each of these files here, or with null that it is missing. */
  expectFiles(texts: Readonly<Record<string, string | null>>): void {
    const found = Object.keys(texts).map((path) => [path, this.has(path) ? this.read(path) : null]);
    expect(Object.fromEntries(found)).toEqual(texts);
  }

  write(path: string, content: string | Buffer): void {
    mkdirSync(dirname(join(this.root, path)), { recursive: true });
    writeFileSync(join(this.root, path), content);
  }

  async run(line: string, options: readonly string[] = []): Promise<RunObject> {
    const ran = await this.#desk.run(['run', '--json', '--on', 'tower', ...options, '--', line], {
      cwd: this.root,
    });
    expect(ran.code, `${ran.stdout}${ran.stderr}`).toBe(0);
    return JSON.parse(ran.stdout.toString()) as RunObject;
  }

  /** Starts a job that waits between two commands. */
  async begin(
    before: string,
    after = 'true',
  ): Promise<{ id: string; go: () => void; end: () => Promise<void> }> {
    const gate = join(this.#mesh.root, `gate-${randomBytes(4).toString('hex')}`);
    const line = `${before}; touch ${gate}.begun; until [ -e ${gate} ]; do sleep 0.05; done; ${after}`;
    const id = (
      await this.#desk.must(['run', '--background', '--on', 'tower', '--', line], {
        cwd: this.root,
      })
    ).trim();
    await until('it has begun', () => existsSync(`${gate}.begun`));
    const go = (): void => writeFileSync(gate, '');
    return { id, go, end: async () => void (go(), await this.#desk.must(['wait', id])) };
  }

  async cancelled(line: string): Promise<string> {
    const { id } = await this.begin(line);
    await this.#desk.must(['cancel', id]);
    expect((await this.#desk.run(['wait', id])).code).toBe(130);
    return id;
  }
}

async function upgradeDesk(mesh: TestMesh): Promise<void> {
  mesh.node('desk').install(null);
  await mesh.node('desk').must(['restart']);
  await mesh.linked();
}

/**
 * Restarts the daemon of `tower` while jobs of `desk` run there. No setting makes the first release
 * wait longer than 10 s for that, so it stands still meanwhile, and its wait begins afterwards.
 */
async function restartUnderJobs(mesh: TestMesh, releaseOfDesk: string): Promise<void> {
  const frozen = releaseOfDesk === RELEASED ? mesh.node('desk').pid : null;
  if (frozen !== null) process.kill(frozen, 'SIGSTOP');
  try {
    await mesh.node('tower').must(['restart']);
  } finally {
    if (frozen !== null) process.kill(frozen, 'SIGCONT');
  }
  await mesh.linked();
}

describe.each(RELEASES)('an origin of the release %s', (release) => {
  const bringsProducts = release === SECOND_RELEASE;
  let mesh: TestMesh;

  beforeAll(async () => {
    mesh = await TestMesh.start(['desk', 'tower'], {
      builds: { desk: buildAt(release).cli },
      env: { desk: PATIENT },
    });
  });
  afterAll(() => mesh.stop());

  it('an origin of an earlier release sends its files and gets back what a command makes of them', async () => {
    const large = drawBytes(3 * MIB);
    const project = new Project(mesh, 'kinds', {
      large,
      empty: '',
      'ä/in.txt': 'in\n',
      'dir/x': 'x',
    });
    project.shell('ln -s a.txt link');
    const line = `cat link ä/in.txt; cat large large > twice; echo more >> a.txt; rm b.txt; chmod +x c.txt; : > none
      mkdir hollow; ln -sf c.txt link; rm -r dir empty; echo file > dir; mkdir empty; echo y > empty/y`;
    expect(await project.run(line)).toMatchObject({
      stdout: 'a\nin\n',
      changes: { conflicts: [], held_back: [] },
    });
    expect(readFileSync(join(project.root, 'twice')).equals(Buffer.concat([large, large]))).toBe(
      true,
    );
    project.expectFiles({
      'a.txt': 'a\nmore\n',
      'b.txt': null,
      none: '',
      dir: 'file\n',
      'empty/y': 'y\n',
    });
    expect(project.has('hollow')).toBe(true);
    expect(statSync(join(project.root, 'c.txt')).mode & 0o100).toBe(0o100);
    expect(readlinkSync(join(project.root, 'link'))).toBe('c.txt');

    project.shell(
      'rm -r twice dir empty ä; mkdir dir; echo z > dir/z; echo file > empty; echo edited > a.txt',
    );
    const list = 'find . -name .git -prune -o -print | LC_ALL=C sort; cat a.txt empty dir/z';
    const again = await project.run(list);
    expect(again).toMatchObject({
      stdout: project.shell(list),
      changes: { returned: [], deleted: [] },
    });
  });

  it('a source of an old origin keeps its time, and gets a later one if only its content changes', async () => {
    const project = new Project(mesh, 'times');
    const seconds = 1_600_000_000.1235;
    const writeWithOldTime = (text: string): void => {
      project.write('a.txt', text);
      utimesSync(join(project.root, 'a.txt'), seconds, seconds);
    };
    const timeThere = async (): Promise<number> =>
      Number((await project.run(`node -p 'fs.statSync("a.txt").mtimeMs'`)).stdout);

    writeWithOldTime('first\n');
    expect(Math.floor(await timeThere())).toBe(1_600_000_000_123);
    writeWithOldTime('edited\n');
    expect(await timeThere()).toBeGreaterThan(1_600_000_001_000);
  });

  it('an origin of an earlier release has its repository there, and gets a commit by `apply`', async () => {
    const project = new Project(mesh, 'git');
    const looked = await project.run(
      'git diff-index --quiet HEAD && git status --short && git log --format=%s',
    );
    expect(looked).toMatchObject({ stdout: 'first\n', changes: { returned: [], held_back: [] } });
    const { job_id: job } = await project.run(
      `echo new > a.txt; git ${AS_SOMEBODY} commit -qam second`,
    );
    await mesh.node('desk').must(['apply', job]);
    const look = 'git fsck 2>&1; git status --short; git log --format=%s';
    expect(project.shell(look)).toBe('second\nfirst\n');
    expect((await project.run(look)).stdout).toBe('second\nfirst\n');
  });

  it.runIf(bringsProducts)(
    'an origin of an earlier release has its submodules and stashes there, and a folder that `--sync` names',
    async () => {
      const project = new Project(mesh, 'outer');
      const library = new Project(mesh, 'library');
      project.shell(
        `git -c protocol.file.allow=always submodule -q add ../library lib; git ${AS_SOMEBODY} commit -qm lib`,
      );
      const look =
        'git status --short; git submodule status; git stash list; git -C lib log --format=%s; cat a.txt';
      expect((await project.run(look)).stdout).toBe(project.shell(look));
      const stashed = await project.run(
        `echo stashed > a.txt; git ${AS_SOMEBODY} stash -q; ${look}`,
      );
      const next = await project.run(look);
      expect(stashed.stdout).toBe(project.shell(look));
      expect(next.stdout).toBe(project.shell(look));
      await project.run('git stash pop -q; echo changed > ../library/a.txt', [
        '--sync',
        '../library',
      ]);
      expect(project.read('a.txt')).toBe('stashed\n');
      expect(library.read('a.txt')).toBe('changed\n');
    },
  );

  it('an origin of an earlier release sends and gets thousands of files, although the command takes permissions away', async () => {
    const files = Array.from(
      { length: 4200 },
      (_, at) => [`many/${at % 7}/${at}`, drawBytes(3000)] as const,
    );
    const project = new Project(mesh, 'many', { '.gitignore': '' });
    for (const [path, content] of files) project.write(path, content);
    const sum = (folder: string): string =>
      `find ${folder} -type f | LC_ALL=C sort | xargs cat | cksum`;
    const { stdout } = await project.run(
      `${sum('many')}; cp -R many copy; chmod 0 a.txt; chmod 555 copy/0`,
    );
    expect(project.shell(sum('many'))).toBe(stdout);
    expect(project.shell(sum('copy'))).toBe(stdout);
    project.shell('rm -r copy; chmod 644 a.txt');
    expect((await project.run('ls; cat a.txt')).stdout).toBe(project.shell('ls; cat a.txt'));
  });

  it('an origin of an earlier release gets ignored files if its release brings them, or if `--out` names them', async () => {
    const project = new Project(mesh, 'products');
    const made = await project.run(
      'mkdir build .cache; cp a.txt build/a.o; echo "*" > .cache/.gitignore',
    );
    expect(project.has('build/a.o')).toBe(bringsProducts);
    expect(project.has('.cache')).toBe(false);
    expect(made.changes?.left_there.map(({ path }) => path)).toEqual(
      bringsProducts ? [] : ['build'],
    );
    project.write('a.txt', 'edited\n');
    await project.run(`${isNewer('a.txt', 'build/a.o')} && test -e .cache`, ['--out', 'build/*']);
    expect(project.read('build/a.o')).toBe('a\n');
  });

  it('an origin of an earlier release keeps a file that a command moves to where it cannot come back from', async () => {
    const project = new Project(mesh, 'moved');
    const { changes } = await project.run(
      'mkdir .cache; echo "*" > .cache/.gitignore; mv b.txt .cache; rm c.txt',
    );
    // b.txt, which now lies in a cache there, is not among the deleted files.
    expect(changes).toMatchObject({ returned: [], deleted: ['c.txt'] });
  });

  it('an origin of an earlier release runs with `--clean` and `--no-return`', async () => {
    const project = new Project(mesh, 'private');
    await project.run('mkdir build; touch build/x');
    await project.run('test ! -e build && echo clean > a.txt', ['--clean']);
    await project.run('grep clean a.txt && echo lost > a.txt && touch stray', ['--no-return']);
    expect((await project.run('test ! -e stray && cat a.txt', ['--no-return'])).stdout).toBe(
      'clean\n',
    );
    project.expectFiles({ 'a.txt': 'clean\n', stray: null });
  });

  it('an origin of an earlier release has dependencies prepared once, and sees the project at its own path', async () => {
    const settings = '[prepare]\nrun = "mkdir -p node_modules && echo made >> node_modules/runs"\n';
    const project = new Project(mesh, 'prepared', {
      '.gitignore': 'node_modules\n',
      '.meshwork.toml': settings,
    });
    project.write('node_modules/own', '');
    await project.run('true');
    const { stdout } = await project.run(`cat ${project.root}/a.txt node_modules/runs`);
    expect(stdout).toBe('a\nmade\n');
    expect(project.has('node_modules/runs')).toBe(false);
  });

  it('an origin of an earlier release runs several jobs in one tree, and loses no version of a file that both sides change', async () => {
    const project = new Project(mesh, 'several');
    const long = await project.begin(
      'echo job > b.txt; echo early > early',
      'cp a.txt seen; echo late > late',
    );
    project.write('a.txt', 'edited\n');
    project.write('b.txt', 'mine\n');
    const names = ['one', 'two', 'three'];
    await Promise.all(names.map((name) => project.run(`echo ${name} > ${name}`)));
    await long.end();
    for (const name of [...names, 'early', 'late']) expect(project.read(name)).toBe(`${name}\n`);
    project.expectFiles({ seen: 'edited\n', 'b.txt': 'mine\n', 'b.txt.meshwork-kept-1': 'job\n' });
  });

  it.runIf(release !== RELEASED)(
    'an origin of an earlier release keeps what a job wrote to an ignored file that is sent anew meanwhile',
    async () => {
      const project = new Project(mesh, 'ignored-twice');
      const long = await project.begin('mkdir build; echo job > build/result');
      project.write('build/result', 'mine\n');
      expect((await project.run('cat build/result build/result.meshwork-kept-1')).stdout).toBe(
        'mine\njob\n',
      );
      await long.end();
    },
  );

  it('an origin of an earlier release gets the changes of a cancelled job by `apply` alone, also after a restart there', async () => {
    const project = new Project(mesh, 'held');
    const job = await project.cancelled('echo half > half; rm b.txt');
    expect((await project.run('test ! -e half && cat b.txt')).stdout).toBe('b\n');
    await mesh.node('tower').must(['restart']);
    await mesh.linked();
    await mesh.node('desk').must(['apply', job]);
    project.expectFiles({ half: 'half\n', 'b.txt': null });
  });

  it('an origin of an earlier release gets the changes of a job during which the executor was restarted', async () => {
    const project = new Project(mesh, 'restart');
    const job = await project.begin('echo before > before', 'echo after > a.txt');
    await restartUnderJobs(mesh, release);
    await job.end();
    project.expectFiles({ before: 'before\n', 'a.txt': 'after\n' });
  });

  it('an origin of an earlier release goes on in the same tree after its own upgrade, and nothing old comes back', async () => {
    const project = new Project(mesh, 'upgraded');
    await project.run('echo job > a.txt; echo made > made');
    const job = await project.cancelled('echo half > half');
    await upgradeDesk(mesh);
    project.write('a.txt', 'edited\n');
    for (const path of ['made', 'b.txt']) rmSync(join(project.root, path));
    const list = 'ls; cat a.txt; git status --short; git log --format=%s';
    const before = project.shell(list);
    expect((await project.run(list)).stdout, job).toBe(before);
    expect(project.shell(list), job).toBe(before);
  });
});

describe.each(RELEASES)('an executor of the release %s that is upgraded', (release) => {
  let mesh: TestMesh;

  beforeAll(async () => {
    const { cli } = buildAt(release);
    mesh = await TestMesh.start(['desk', 'tower'], {
      builds: { desk: cli, tower: cli },
      env: { desk: PATIENT },
    });
  });
  afterAll(() => mesh.stop());

  it('an upgraded executor brings the changes of running jobs and stored packs home, also once the origin is upgraded too', async () => {
    const project = new Project(mesh, 'running');
    const other = new Project(mesh, 'both');
    const held = await project.cancelled('echo half > half');
    const first = await project.begin('echo one > one; rm b.txt', 'echo changed > a.txt');
    const second = await project.begin('echo two > two', 'echo late > late');
    const both = await other.begin(
      'echo early > early',
      `echo job > a.txt; git ${AS_SOMEBODY} commit -qam second`,
    );
    await project.run('echo told > told');
    project.write('told', 'edited\n');
    mesh.node('tower').install(null);
    await restartUnderJobs(mesh, release);
    await first.end();
    await second.end();
    await mesh.node('desk').must(['apply', held]);
    project.expectFiles({
      one: 'one\n',
      two: 'two\n',
      late: 'late\n',
      half: 'half\n',
      told: 'edited\n',
      'a.txt': 'changed\n',
      'b.txt': null,
    });
    expect(existsSync(join(mesh.node('desk').home, 'conflicts', first.id))).toBe(false);
    expect((await project.run('ls')).stdout).toBe(project.shell('ls'));
    const records = readdirSync(treesFolderOf(mesh.node('tower')), {
      recursive: true,
    }).map(String);
    expect(records.filter((path) => /\/1\.slot\/(manifest-|state|told)/.test(path))).toEqual([]);

    await upgradeDesk(mesh);
    other.write('c.txt', 'edited\n');
    await both.end();
    expect(other.read('a.txt')).toBe('job\n');
    expect((await other.run('cat early a.txt c.txt')).stdout).toBe('early\njob\nedited\n');
    other.expectFiles({ early: 'early\n', 'a.txt': 'job\n', 'c.txt': 'edited\n' });
  });
});
