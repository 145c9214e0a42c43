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
import { sharedRun } from '../fixtures/shared-run.ts';
import { someOf } from '../fixtures/soak.ts';
import { treesFolderOf } from '../fixtures/tree-places.ts';

const MIB = 1024 * 1024;
const OWNER_EXECUTES = 0o100;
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

  /** The text that each of these files has here now, or null if it is missing. */
  textsOf(...paths: readonly string[]): Record<string, string | null> {
    return Object.fromEntries(paths.map((path) => [path, this.has(path) ? this.read(path) : null]));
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

/** Only `desk` is of that release. */
const startWithOldOrigin = (release: string): Promise<TestMesh> =>
  TestMesh.start(['desk', 'tower'], {
    builds: { desk: buildAt(release).cli },
    env: { desk: PATIENT },
  });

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
    mesh = await startWithOldOrigin(release);
  });
  afterAll(() => mesh.stop());

  const changedAllKinds = sharedRun(async () => {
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
    const first = await project.run(line);
    const cameBack = {
      isLargeWhole: readFileSync(join(project.root, 'twice')).equals(Buffer.concat([large, large])),
      texts: project.textsOf('a.txt', 'b.txt', 'none', 'dir', 'empty/y'),
      hasEmptyFolder: project.has('hollow'),
      mode: statSync(join(project.root, 'c.txt')).mode,
      linkTarget: readlinkSync(join(project.root, 'link')),
    };

    project.shell(
      'rm -r twice dir empty ä; mkdir dir; echo z > dir/z; echo file > empty; echo edited > a.txt',
    );
    const list = 'find . -name .git -prune -o -print | LC_ALL=C sort; cat a.txt empty dir/z';
    return { first, cameBack, second: await project.run(list), listHere: project.shell(list) };
  });

  it('an origin of an earlier release sends its files', async () => {
    expect((await changedAllKinds()).first.stdout).toBe('a\nin\n');
  });

  it('an origin of an earlier release gets back every kind of change that a command makes', async () => {
    const { first, cameBack } = await changedAllKinds();
    expect(first.changes).toMatchObject({ conflicts: [], held_back: [] });
    expect(cameBack.isLargeWhole).toBe(true);
    expect(cameBack.texts).toEqual({
      'a.txt': 'a\nmore\n',
      'b.txt': null,
      none: '',
      dir: 'file\n',
      'empty/y': 'y\n',
    });
    expect(cameBack.hasEmptyFolder).toBe(true);
    expect(cameBack.mode & OWNER_EXECUTES).toBe(OWNER_EXECUTES);
    expect(cameBack.linkTarget).toBe('c.txt');
  });

  it('an origin of an earlier release sends what has changed here since its last command', async () => {
    const { second, listHere } = await changedAllKinds();
    expect(second).toMatchObject({ stdout: listHere, changes: { returned: [], deleted: [] } });
  });

  const timesThere = sharedRun(async () => {
    const project = new Project(mesh, 'times');
    const seconds = 1_600_000_000.1235;
    const sendWithOldTime = async (text: string): Promise<number> => {
      project.write('a.txt', text);
      utimesSync(join(project.root, 'a.txt'), seconds, seconds);
      return Number((await project.run(`node -p 'fs.statSync("a.txt").mtimeMs'`)).stdout);
    };
    return {
      firstMs: await sendWithOldTime('first\n'),
      editedMs: await sendWithOldTime('edited\n'),
    };
  });

  it('a source of an old origin keeps its time', async () => {
    expect(Math.floor((await timesThere()).firstMs)).toBe(1_600_000_000_123);
  });

  it('a source of an old origin gets a later time if only its content changes', async () => {
    expect((await timesThere()).editedMs).toBeGreaterThan(1_600_000_001_000);
  });

  const committed = sharedRun(async () => {
    const project = new Project(mesh, 'git');
    const firstLook = await project.run(
      'git diff-index --quiet HEAD && git status --short && git log --format=%s',
    );
    const { job_id: job } = await project.run(
      `echo new > a.txt; git ${AS_SOMEBODY} commit -qam second`,
    );
    await mesh.node('desk').must(['apply', job]);
    const look = 'git fsck 2>&1; git status --short; git log --format=%s';
    return { firstLook, logHere: project.shell(look), logThere: (await project.run(look)).stdout };
  });

  it('an origin of an earlier release has its repository there', async () => {
    const { firstLook } = await committed();
    expect(firstLook).toMatchObject({
      stdout: 'first\n',
      changes: { returned: [], held_back: [] },
    });
  });

  it('an origin of an earlier release gets a commit by `apply`', async () => {
    const { logHere, logThere } = await committed();
    expect(logHere).toBe('second\nfirst\n');
    expect(logThere).toBe('second\nfirst\n');
  });

  const withSubmodule = sharedRun(async () => {
    const project = new Project(mesh, 'outer');
    const library = new Project(mesh, 'library');
    project.shell(
      `git -c protocol.file.allow=always submodule -q add ../library lib; git ${AS_SOMEBODY} commit -qm lib`,
    );
    const look =
      'git status --short; git submodule status; git stash list; git -C lib log --format=%s; cat a.txt';
    const atFirst = { there: (await project.run(look)).stdout, here: project.shell(look) };
    const stashed = {
      inItsJob: (await project.run(`echo stashed > a.txt; git ${AS_SOMEBODY} stash -q; ${look}`))
        .stdout,
      inNextJob: (await project.run(look)).stdout,
      here: project.shell(look),
    };
    await project.run('git stash pop -q; echo changed > ../library/a.txt', [
      '--sync',
      '../library',
    ]);
    return { atFirst, stashed, popped: project.read('a.txt'), inLibrary: library.read('a.txt') };
  });

  it.runIf(bringsProducts)('an origin of an earlier release has its submodules there', async () => {
    const { atFirst } = await withSubmodule();
    expect(atFirst.there).toBe(atFirst.here);
  });

  it.runIf(bringsProducts)(
    'an origin of an earlier release shares its stashes with its commands',
    async () => {
      const { stashed, popped } = await withSubmodule();
      expect(stashed.inItsJob).toBe(stashed.here);
      expect(stashed.inNextJob).toBe(stashed.here);
      expect(popped).toBe('stashed\n');
    },
  );

  it.runIf(bringsProducts)(
    'an origin of an earlier release gets back changes in a folder that `--sync` names',
    async () => {
      expect((await withSubmodule()).inLibrary).toBe('changed\n');
    },
  );

  const copiedThousands = sharedRun(async () => {
    const files = Array.from(
      { length: 4200 },
      (_, at) => [`many/${at % 7}/${at}`, drawBytes(3000)] as const,
    );
    const project = new Project(mesh, 'many', { '.gitignore': '' });
    for (const [path, content] of files) project.write(path, content);
    const sum = (folder: string): string =>
      `find ${folder} -type f | LC_ALL=C sort | xargs cat | cksum`;
    const { stdout: sumThere } = await project.run(
      `${sum('many')}; cp -R many copy; chmod 0 a.txt; chmod 555 copy/0`,
    );
    const sumHere = project.shell(sum('many'));
    const sumOfCopy = project.shell(sum('copy'));
    project.shell('rm -r copy; chmod 644 a.txt');
    const list = 'ls; cat a.txt';
    const listThere = (await project.run(list)).stdout;
    return { sumThere, sumHere, sumOfCopy, listThere, listHere: project.shell(list) };
  });

  it('an origin of an earlier release sends thousands of files', async () => {
    const { sumThere, sumHere } = await copiedThousands();
    expect(sumThere).toBe(sumHere);
  });

  it('an origin of an earlier release gets thousands of files, although the command takes permissions away', async () => {
    const { sumOfCopy, sumThere } = await copiedThousands();
    expect(sumOfCopy).toBe(sumThere);
  });

  it('an origin of an earlier release sends changes to files whose permissions a command has taken away', async () => {
    const { listThere, listHere } = await copiedThousands();
    expect(listThere).toBe(listHere);
  });

  const built = sharedRun(async () => {
    const project = new Project(mesh, 'products');
    const { changes } = await project.run(
      'mkdir build .cache; cp a.txt build/a.o; echo "*" > .cache/.gitignore',
    );
    const hasProduct = project.has('build/a.o');
    const hasCache = project.has('.cache');
    project.write('a.txt', 'edited\n');
    await project.run(`${isNewer('a.txt', 'build/a.o')} && test -e .cache`, ['--out', 'build/*']);
    const leftThere = changes?.left_there.map(({ path }) => path);
    return { hasProduct, hasCache, leftThere, namedProduct: project.read('build/a.o') };
  });

  it('an origin of an earlier release gets ignored files if its release brings them', async () => {
    const { hasProduct, leftThere } = await built();
    expect(hasProduct).toBe(bringsProducts);
    expect(leftThere).toEqual(bringsProducts ? [] : ['build']);
  });

  it('an origin of an earlier release gets no cache that a command makes', async () => {
    expect((await built()).hasCache).toBe(false);
  });

  it('an origin of an earlier release gets ignored files that `--out` names', async () => {
    expect((await built()).namedProduct).toBe('a\n');
  });

  it('an origin of an earlier release keeps a file that a command moves to where it cannot come back from', async () => {
    const project = new Project(mesh, 'moved');
    const { changes } = await project.run(
      'mkdir .cache; echo "*" > .cache/.gitignore; mv b.txt .cache; rm c.txt',
    );
    // b.txt, which now lies in a cache there, is not among the deleted files.
    expect(changes).toMatchObject({ returned: [], deleted: ['c.txt'] });
  });

  const ranInPrivateTrees = sharedRun(async () => {
    const project = new Project(mesh, 'private');
    await project.run('mkdir build; touch build/x');
    const clean = await project.run('ls && echo clean > a.txt', ['--clean']);
    const afterClean = project.read('a.txt');
    await project.run('grep clean a.txt && echo lost > a.txt && touch stray', ['--no-return']);
    const next = await project.run('test ! -e stray && cat a.txt', ['--no-return']);
    return { clean, afterClean, next, afterNoReturn: project.textsOf('a.txt', 'stray') };
  });

  it('an origin of an earlier release runs with `--clean` in a tree without earlier products', async () => {
    expect((await ranInPrivateTrees()).clean.stdout).toBe('a.txt\nb.txt\nc.txt\n');
  });

  it('an origin of an earlier release gets the changes of a command with `--clean`', async () => {
    expect((await ranInPrivateTrees()).afterClean).toBe('clean\n');
  });

  it('the changes of a command with `--no-return` reach neither an old origin nor its next command', async () => {
    const { next, afterNoReturn } = await ranInPrivateTrees();
    expect(next.stdout).toBe('clean\n');
    expect(afterNoReturn).toEqual({ 'a.txt': 'clean\n', stray: null });
  });

  const prepared = sharedRun(async () => {
    const settings = '[prepare]\nrun = "mkdir -p node_modules && echo made >> node_modules/runs"\n';
    const project = new Project(mesh, 'prepared', {
      '.gitignore': 'node_modules\n',
      '.meshwork.toml': settings,
    });
    project.write('node_modules/own', '');
    await project.run('true');
    const { stdout } = await project.run(`cat ${project.root}/a.txt node_modules/runs`);
    const [atOwnPath, ...preparations] = stdout.split(/(?<=\n)/);
    return { atOwnPath, preparations, hasPreparedHere: project.has('node_modules/runs') };
  });

  it('an origin of an earlier release has dependencies prepared once', async () => {
    expect((await prepared()).preparations).toEqual(['made\n']);
  });

  it('an origin of an earlier release does not get the dependencies that are prepared there', async () => {
    expect((await prepared()).hasPreparedHere).toBe(false);
  });

  it('a command of an old origin sees the project at its own path', async () => {
    expect((await prepared()).atOwnPath).toBe('a\n');
  });

  const SHORT_JOBS = ['one', 'two', 'three'];
  /** No test changes the project that this returns. */
  const ranSeveralJobs = sharedRun(async () => {
    const project = new Project(mesh, 'several');
    const long = await project.begin(
      'echo job > b.txt; echo early > early',
      'cp a.txt seen; echo late > late',
    );
    project.write('a.txt', 'edited\n');
    project.write('b.txt', 'mine\n');
    await Promise.all(SHORT_JOBS.map((name) => project.run(`echo ${name} > ${name}`)));
    await long.end();
    return project;
  });

  it('an origin of an earlier release gets the changes of several jobs in one tree', async () => {
    const project = await ranSeveralJobs();
    for (const name of [...SHORT_JOBS, 'early', 'late'])
      expect(project.read(name)).toBe(`${name}\n`);
  });

  it('a running job of an old origin sees the edits that later jobs bring to its tree', async () => {
    expect((await ranSeveralJobs()).read('seen')).toBe('edited\n');
  });

  it('an origin of an earlier release loses no version of a file that both sides change', async () => {
    const project = await ranSeveralJobs();
    expect(project.read('b.txt')).toBe('mine\n');
    expect(project.read('b.txt.meshwork-kept-1')).toBe('job\n');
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

  const cancelledAndApplied = sharedRun(async () => {
    const project = new Project(mesh, 'held');
    const job = await project.cancelled('echo half > half; rm b.txt');
    const next = await project.run('test ! -e half && cat b.txt');
    await mesh.node('tower').must(['restart']);
    await mesh.linked();
    await mesh.node('desk').must(['apply', job]);
    return { next, afterApply: project.textsOf('half', 'b.txt') };
  });

  it('the next command of an old origin does not see the changes of a cancelled job', async () => {
    expect((await cancelledAndApplied()).next.stdout).toBe('b\n');
  });

  it('an origin of an earlier release gets the changes of a cancelled job by `apply`, even after a restart there', async () => {
    expect((await cancelledAndApplied()).afterApply).toEqual({ half: 'half\n', 'b.txt': null });
  });

  it('an origin of an earlier release gets the changes of a job during which the executor was restarted', async () => {
    const project = new Project(mesh, 'restart');
    const job = await project.begin('echo before > before', 'echo after > a.txt');
    await restartUnderJobs(mesh, release);
    await job.end();
    expect(project.textsOf('before', 'a.txt')).toEqual({ before: 'before\n', 'a.txt': 'after\n' });
  });
});

describe.each(RELEASES)('an origin of the release %s that is upgraded', (release) => {
  let mesh: TestMesh;

  beforeAll(async () => {
    mesh = await startWithOldOrigin(release);
  });
  afterAll(() => mesh.stop());

  const upgraded = sharedRun(async () => {
    const project = new Project(mesh, 'upgraded');
    await project.run('echo job > a.txt; echo made > made');
    const cancelledJob = await project.cancelled('echo half > half');
    await upgradeDesk(mesh);
    project.write('a.txt', 'edited\n');
    for (const path of ['made', 'b.txt']) rmSync(join(project.root, path));
    const list = 'ls; cat a.txt; git status --short; git log --format=%s';
    return {
      cancelledJob,
      hereBefore: project.shell(list),
      there: (await project.run(list)).stdout,
      hereAfter: project.shell(list),
    };
  });

  it('an upgraded origin has its files as they are now in the tree of its earlier release', async () => {
    const { there, hereBefore } = await upgraded();
    expect(there).toBe(hereBefore);
  });

  it('an upgraded origin gets nothing old back from the tree of its earlier release', async () => {
    const { hereAfter, hereBefore } = await upgraded();
    expect(hereAfter).toBe(hereBefore);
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

  /**
   * Upgrades the executor, and later the origin. This is one run, since the `workspaces check` after
   * its first test looks at both projects only if the origin is of this build by then.
   */
  const upgradedInTurn = sharedRun(async () => {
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
    const afterExecutor = {
      ofRunningJobs: project.textsOf('one', 'two', 'late', 'a.txt', 'b.txt'),
      ofStoredPack: project.textsOf('half'),
      editedHere: project.textsOf('told'),
      hasConflicts: existsSync(join(mesh.node('desk').home, 'conflicts', first.id)),
      listThere: (await project.run('ls')).stdout,
      listHere: project.shell('ls'),
      oldRecords: readdirSync(treesFolderOf(mesh.node('tower')), { recursive: true })
        .map(String)
        .filter((path) => /\/1\.slot\/(manifest-|state|told)/.test(path)),
    };

    await upgradeDesk(mesh);
    other.write('c.txt', 'edited\n');
    await both.end();
    const afterOrigin = {
      ofRunningJob: other.read('a.txt'),
      textsThere: (await other.run('cat early a.txt c.txt')).stdout,
      textsHere: other.textsOf('early', 'a.txt', 'c.txt'),
    };
    return { afterExecutor, afterOrigin };
  });

  it('an upgraded executor brings the changes of running jobs home', async () => {
    expect((await upgradedInTurn()).afterExecutor.ofRunningJobs).toEqual({
      one: 'one\n',
      two: 'two\n',
      late: 'late\n',
      'a.txt': 'changed\n',
      'b.txt': null,
    });
  });

  it('an upgraded executor hands out a pack that its earlier release has stored', async () => {
    expect((await upgradedInTurn()).afterExecutor.ofStoredPack).toEqual({ half: 'half\n' });
  });

  it('an upgraded executor does not bring a change home again that its earlier release has brought', async () => {
    const { editedHere, hasConflicts } = (await upgradedInTurn()).afterExecutor;
    expect(editedHere).toEqual({ told: 'edited\n' });
    expect(hasConflicts).toBe(false);
  });

  it('an upgraded executor has the files of the origin for the next command', async () => {
    const { listThere, listHere } = (await upgradedInTurn()).afterExecutor;
    expect(listThere).toBe(listHere);
  });

  it('an upgraded executor removes the records that its earlier release has kept of a tree', async () => {
    expect((await upgradedInTurn()).afterExecutor.oldRecords).toEqual([]);
  });

  it('a job that outlives the upgrades of both its nodes brings its changes home', async () => {
    expect((await upgradedInTurn()).afterOrigin.ofRunningJob).toBe('job\n');
  });

  it('executor and origin have the same files after both were upgraded under a job', async () => {
    const { textsThere, textsHere } = (await upgradedInTurn()).afterOrigin;
    expect(textsThere).toBe('early\njob\nedited\n');
    expect(textsHere).toEqual({ early: 'early\n', 'a.txt': 'job\n', 'c.txt': 'edited\n' });
  });
});
