import { execFileSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import {
  CLI,
  PATIENT,
  PATIENT_LIMIT_S,
  startProgram,
  TestMesh,
  type TestNode,
} from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { buildAt, hasCommit, RELEASED, SECOND_RELEASE } from '../fixtures/other-builds.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { someOf } from '../fixtures/soak.ts';

let mesh: TestMesh;
let desk: TestNode;
let old: TestNode;
let project: string;
let projects = 0;

const read = (name: string): string => readFileSync(join(project, name), 'utf8');
const has = (name: string): boolean => existsSync(join(project, name));
const git = (...args: readonly string[]): string =>
  execFileSync('git', args, { cwd: project }).toString().trimEnd();
const gate = (name: string): string => join(mesh.root, `${name}-${basename(project)}`);
const waitFor = (name: string): string => `until [ -e '${gate(name)}' ]; do sleep 0.05; done`;
const open = (name: string): void => writeFileSync(gate(name), '');
const LINES = 'one\ntwo\nthree\nfour\nfive\nsix\n';

function write(name: string, content: string | Buffer): void {
  mkdirSync(dirname(join(project, name)), { recursive: true });
  writeFileSync(join(project, name), content);
}

/** Expects the text of each of these files here, or with null that it is missing. */
function expectFiles(texts: Readonly<Record<string, string | null>>): void {
  const found = Object.keys(texts).map((name) => [name, has(name) ? read(name) : null]);
  expect(Object.fromEntries(found)).toEqual(texts);
}

function newProject(): void {
  project = mesh.folder(`project-${++projects}`);
  write('.gitignore', 'dist/\nnode_modules/\n.env\n');
  write('a.txt', LINES);
  write('sub/b.txt', 'b\n');
  git('init', '-q', '-b', 'main');
  git('config', 'user.name', 'n');
  git('config', 'user.email', 'e@e');
  git('add', '.');
  git('commit', '-qm', 'first');
}

async function runOld(line: string, flags: readonly string[] = []): Promise<RunObject> {
  const ran = await desk.run(['run', '--json', '--on', 'old', ...flags, '--', line], {
    cwd: project,
  });
  return JSON.parse(ran.stdout.toString()) as RunObject;
}

/**
 * Starts a job that has done `first` when this returns, and does `then` once the gate of that name
 * is open.
 */
async function begin(first: string, name: string, then: string): Promise<string> {
  const line = `${first}; echo begun; ${waitFor(name)}; ${then}`;
  const job = (
    await desk.must(['run', '--background', '--on', 'old', '--', line], { cwd: project })
  ).trim();
  await until('it has begun', async () => (await desk.run(['logs', job])).stdout.includes('begun'));
  return job;
}

async function finish(job: string, name: string): Promise<void> {
  open(name);
  const ran = await desk.run(['wait', job]);
  expect(ran.code, ran.stderr.toString()).toBe(0);
}

async function cancelled(line: string): Promise<string> {
  const job = await begin(line, 'never', 'true');
  await desk.must(['cancel', job]);
  expect((await desk.run(['wait', job])).code).toBe(130);
  return job;
}

async function startMesh(builds: Readonly<Record<string, string>>): Promise<void> {
  mesh = await TestMesh.start(['desk', 'old'], {
    builds,
    env: { desk: PATIENT },
    upFlags: { old: ['--label', 'age=old'] },
  });
  desk = mesh.node('desk');
  old = mesh.node('old');
}

async function update(node: TestNode): Promise<void> {
  node.install(null);
  await node.must(['restart']);
  await mesh.linked();
}

/** One adapter serves both releases, so they take turns. Under --soak, each test runs with both. */
const RELEASES = someOf([RELEASED, SECOND_RELEASE].filter(hasCommit), 1);

describe.each(RELEASES)('an executor of release %s', (release) => {
  beforeAll(() => startMesh({ old: buildAt(release).cli }));
  beforeEach(newProject);
  afterAll(() => mesh.stop());

  /** Runs a line there from a shell that has lowered a limit, and exports the function `f`. */
  const typed = async (line: string) => {
    const script = `f() { :; }; export -f f; ulimit -s 4096; "$@" run --json --on old -- '${line}'`;
    const words = ['-c', script, 'bash', process.execPath, CLI, '--home', desk.home];
    return JSON.parse(
      (await startProgram('bash', words, { cwd: project }).done).stdout.toString(),
    ) as RunObject;
  };

  it('an executor of an earlier release runs a command without the limits of its caller, and says so', async () => {
    expect(await typed('cat sub/b.txt')).toMatchObject({
      stdout: 'b\n',
      notices: expect.arrayContaining([expect.stringMatching(/older meshwork.*ulimit -s/)]),
    });
  });

  it('an executor of an earlier release is refused for a command that calls an exported function', async () => {
    expect(await typed('f')).toMatchObject({ reason: 'refused' });
  });

  it('an executor of an earlier release opens a shell', async () => {
    expect(await desk.must(['shell', 'old'], { cwd: project, input: 'cat sub/b.txt' })).toBe('b\n');
  });

  it('an executor of an earlier release is refused for `attach`', async () => {
    const job = await begin('true', 'attached', 'true');
    expect((await desk.run(['attach', job])).stderr.toString()).toMatch(
      /old has an earlier release.*logs -f/,
    );
    await finish(job, 'attached');
  });

  it('an executor of an earlier release is refused for a job in the background with a terminal', async () => {
    expect((await runOld('cat', ['--background', '--tty'])).error?.message).toContain(
      'keeps no terminal for `attach`',
    );
  });

  it('an executor of an earlier release gets files, links, folders and git, and its changes come home and can be undone', async () => {
    const large = drawBytes(5_000_000);
    write('large.bin', large);
    write('empty.txt', '');
    symlinkSync('a.txt', join(project, 'link'));
    mkdirSync(join(project, 'hollow'));
    const ran = await runOld(
      'git status --short; git log --format=%s; ls -d hollow; cp large.bin copy.bin; rm -r sub; echo x >> link; ln -s a.txt other; mkdir -p new/empty',
    );
    expect(ran).toMatchObject({
      return_code: 0,
      stdout: '?? empty.txt\n?? large.bin\n?? link\nfirst\nhollow\n',
    });
    expect(readFileSync(join(project, 'copy.bin')).equals(large)).toBe(true);
    expectFiles({ 'a.txt': `${LINES}x\n`, sub: null });
    expect(has('new/empty')).toBe(true);
    expect(readlinkSync(join(project, 'other'))).toBe('a.txt');
    await desk.must(['undo', ran.job_id]);
    expectFiles({ 'a.txt': LINES, 'sub/b.txt': 'b\n', 'copy.bin': null });
    expect(await runOld('cat sub/b.txt; ls copy.bin')).toMatchObject({ stdout: 'b\n' });
    expect(readdirSync(join(desk.home, 'workspaces', 'changes'))).toEqual([]);
  });

  it('an executor of an earlier release brings commits, branches and stashes', async () => {
    const ran = await runOld(
      'echo c > c.txt; git add .; git commit -qm second; git branch side; echo s >> a.txt; git stash -q',
    );
    expect(ran).toMatchObject({ return_code: 0, stderr: '' });
    // Whoever runs the tests may have set limits, which an old node can't give.
    expect(ran.notices.filter((notice) => !notice.includes('did not get your ulimit'))).toEqual([]);
    expect(git('log', '--format=%s')).toBe('second\nfirst');
    expect(git('status', '--short')).toBe('');
    expect(git('rev-parse', 'side')).toBe(git('rev-parse', 'main'));
    expect(git('stash', 'show', '--name-only')).toBe('a.txt');
    expect(await runOld('git log --format=%s; git status --short')).toMatchObject({
      stdout: 'second\nfirst\n',
    });
  });

  it('an executor of an earlier release keeps what was edited and committed here while a job ran, though another job started meanwhile', async () => {
    const job = await begin(
      'sed -i.bak s/six/SIX/ a.txt; rm a.txt.bak',
      'edited',
      'echo job > sub/b.txt; echo c > c.txt; git add c.txt; git commit -qm job',
    );
    write('sub/b.txt', 'mine\n');
    write('d.txt', 'd\n');
    git('add', '.');
    git('commit', '-qm', 'mine');
    expect(await runOld('cat sub/b.txt', ['--no-return'])).toMatchObject({ stdout: 'mine\n' });
    write('a.txt', LINES.replace('one', 'ONE'));
    await finish(job, 'edited');
    expect(read('a.txt')).toBe(LINES.replace('one', 'ONE').replace('six', 'SIX'));
    expectFiles({ 'sub/b.txt': 'mine\n', 'c.txt': 'c\n', 'd.txt': 'd\n' });
    expect(git('log', '--format=%s')).toBe('job\nmine\nfirst');
    expect(git('status', '--short')).toBe(' M a.txt');
    expect(await desk.must(['diff', job])).toContain('+job');
  });

  it('an executor of an earlier release runs several jobs at once', async () => {
    const names = ['p', 'q', 'r', 's'];
    const all = await Promise.all(
      names.map((name) => runOld(`echo ${name} > ${name}.out; echo ${name} >> a.txt`)),
    );
    expect(all.map(({ return_code }) => return_code)).toEqual([0, 0, 0, 0]);
    expect(names.map((name) => read(`${name}.out`).trim())).toEqual(names);
    // A shared tree can lose a line and get it back with a later manifest, so that it comes home
    // twice.
    expect(new Set(read('a.txt').slice(LINES.length).trim().split('\n'))).toEqual(new Set(names));
  });

  it('an executor of an earlier release holds the changes of a job that timed out', async () => {
    const ran = await runOld('echo late > late.txt; git add .; git commit -qm late; sleep 98761', [
      '--timeout',
      `${PATIENT_LIMIT_S}s`,
    ]);
    expect(ran.changes?.held_back).toContain('late.txt');
    expect(has('late.txt')).toBe(false);
    expect(await runOld('ls; git log --format=%s')).toMatchObject({
      stdout: 'a.txt\nsub\nfirst\n',
    });
    expect(await desk.must(['diff', ran.job_id])).toContain('+late');
    await desk.must(['apply', ran.job_id]);
    expect(read('late.txt')).toBe('late\n');
    expect(git('log', '--format=%s')).toBe('late\nfirst');
    expect(git('status', '--short')).toBe('');
  });

  it('an executor of an earlier release lets nothing take effect here that makes git run programs', async () => {
    const program = `touch ${gate('ran')}`;
    const settings = ['core.fsmonitor', 'filter.x.clean']
      .map((key) => `git config ${key} '${program}'`)
      .join('; ');
    const ran = await runOld(
      `echo '* filter=x' > .gitattributes; git add .; git config user.name m; ${settings}; echo '${program}' > .git/hooks/post-checkout; echo A=1 > .envrc`,
    );
    expect(ran.changes?.held_back).toEqual(['.envrc']);
    expect(ran.notices.join('\n')).toMatch(/post-checkout[^]*core\.fsmonitor/);
    expect(has('.git/hooks/post-checkout')).toBe(false);
    expect(git('config', 'user.name')).toBe('m');
    expect(read('.git/config')).not.toContain('touch');
    expect(existsSync(gate('ran'))).toBe(false);
  });

  it('an executor of an earlier release writes nothing through a link that took the place of a folder', async () => {
    const outside = mesh.folder(`outside-${projects}`);
    const job = await begin('true', 'linked', 'echo job > sub/new.txt');
    await runOld(`rm -r sub; ln -s '${outside}' sub`, release === RELEASED ? [] : ['--clean']);
    await finish(job, 'linked');
    expect(readdirSync(outside)).toEqual([]);
    expect(read('sub/new.txt')).toBe('job\n');
  });

  it('an executor of an earlier release treats ignored files, outputs, secrets, --clean and --no-return as its release did', async () => {
    write('.env', 'TOKEN=1\n');
    const built = await runOld('ls .env; mkdir dist; echo 1 > dist/one');
    const leavesIgnoredThere = release === RELEASED;
    expect(built.stdout).toBe('');
    expect(has('dist/one')).toBe(!leavesIgnoredThere);
    expect(built.changes?.left_there.map(({ path }) => path)).toEqual(
      leavesIgnoredThere ? ['dist'] : [],
    );
    await runOld('echo 2 > dist/two', ['--out', 'dist/**']);
    expectFiles({ 'dist/one': '1\n', 'dist/two': '2\n' });
    await desk.must(['secrets', 'send', '.env'], { cwd: project });
    expect(await runOld('cat .env; echo x > x.txt', ['--no-return'])).toMatchObject({
      stdout: 'TOKEN=1\n',
    });
    expect(await runOld('ls; echo y > y.txt', ['--clean'])).toMatchObject({
      stdout: 'a.txt\nsub\n',
    });
    expect(has('x.txt')).toBe(false);
    expect(has('y.txt')).toBe(true);
    expect(has('dist/one')).toBe(true);
    if (leavesIgnoredThere) return;
    write('dist/three', '3\n');
    rmSync(join(project, 'dist/one'));
    expect(await runOld('ls dist')).toMatchObject({ stdout: 'three\ntwo\n' });
  });

  it.runIf(release === SECOND_RELEASE)(
    'an executor of an earlier release leaves ignored folders over the budget on their side',
    async () => {
      writeFileSync(join(desk.home, 'config.toml'), '[sync]\nignored_bytes_max = 100000\n');
      await desk.down();
      await desk.up();
      await mesh.linked();
      const routed = async (line: string): Promise<RunObject> =>
        (await desk.json(['run', '--need', 'label:age=old', '--', line], {
          cwd: project,
        })) as RunObject;
      const built = await routed('mkdir dist; head -c 300000 /dev/urandom > dist/large');
      expect(built.changes?.left_there).toEqual([{ path: 'dist', files: 1, bytes: 300_000 }]);
      expect(has('dist')).toBe(false);
      expect(await routed('ls dist')).toMatchObject({ stdout: 'large\n' });
      await runOld('true', ['--out', 'dist/**']);
      expect(readFileSync(join(project, 'dist/large')).length).toBe(300_000);
    },
  );

  it('an executor of an earlier release brings no output again that was deleted on both sides', async () => {
    await runOld('mkdir dist; echo 1 > dist/one', ['--clean', '--out', 'dist/**']);
    rmSync(join(project, 'dist/one'));
    await runOld('mkdir dist; echo 2 > dist/two', ['--clean', '--out', 'dist/**']);
    expect(readdirSync(join(project, 'dist'))).toEqual(['two']);
  });

  it('an executor of an earlier release applies the changes of a job that was given up while its node was away', async () => {
    const job = await begin('echo made > made.txt', 'never', 'true');
    await old.crash();
    await desk.run(['cancel', job]);
    await desk.run(['wait', job]);
    const away = await desk.run(['apply', job]);
    expect(away.code).toBe(125);
    expect(away.stderr.toString()).toContain('nothing was changed');
    await old.up();
    await mesh.linked();
    await until('it is applied', async () => (await desk.run(['apply', job])).code === 0);
    expect(read('made.txt')).toBe('made\n');
  });

  it('an executor of an earlier release prepares dependencies once, and keeps them there', async () => {
    write(
      '.meshwork.toml',
      `[prepare]\nrun = "mkdir -p node_modules; echo made >> node_modules/log"\n`,
    );
    expect(await runOld('cat node_modules/log')).toMatchObject({ stdout: 'made\n' });
    expect(await runOld('cat node_modules/log')).toMatchObject({ stdout: 'made\n' });
    expect(has('node_modules')).toBe(false);
  });

  it('an executor of an earlier release says that --live needs a newer node', async () => {
    const ran = await desk.run(['run', '--on', 'old', '--live', '--', 'true'], { cwd: project });
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toContain('--live needs a newer node');
  });

  it('an executor of an earlier release brings the changes of a job that ended while its origin was away', async () => {
    const job = await begin('true', 'away', `echo made > made.txt; touch '${gate('made')}'`);
    await desk.crash();
    open('away');
    await until('it has ended', () => existsSync(gate('made')));
    await desk.up();
    await finish(job, 'away');
    expect(read('made.txt')).toBe('made\n');
  });
});

describe.each(RELEASES)('an origin that is updated from release %s', (release) => {
  const startOldMesh = (): Promise<void> =>
    startMesh({ desk: buildAt(release).cli, old: buildAt(release).cli });

  // One update serves these tests. Each has a project of its own, and leaves the mesh as the next
  // one needs it.
  describe('while jobs run and changes are held', () => {
    const FATES = ['stays old', 'is updated, too'];
    const running: { readonly root: string; readonly job: string }[] = [];
    const records = (): string[] => readdirSync(join(desk.home, 'workspaces', 'changes'));
    let held: { readonly root: string; readonly consent: string; readonly cut: string };

    beforeAll(async () => {
      await startOldMesh();
      newProject();
      const consent = (await runOld('echo A=1 > .envrc; echo came > came.txt')).job_id;
      const cut = await cancelled(
        'echo job > sub/b.txt; echo c > c.txt; git add c.txt; git commit -qm job; echo e > e.txt',
      );
      held = { root: project, consent, cut };
      while (running.length < FATES.length) {
        newProject();
        const then = 'echo job >> a.txt; rm sub/b.txt; git add early.txt; git commit -qm job';
        running.push({
          root: project,
          job: await begin('echo early > early.txt', 'updated', then),
        });
      }
      await update(desk);
      await until('both are on the shelf', () =>
        records().every((name) => running.some(({ job }) => name.includes(job))),
      );
    });
    afterAll(() => mesh.stop());

    it.each(FATES)(
      'an updated origin keeps the changes of a running job whose executor %s',
      async (fate) => {
        const { root = '', job = '' } = running[FATES.indexOf(fate)] ?? {};
        project = root;
        if (fate !== 'stays old') await update(old);
        write('a.txt', LINES.replace('one', 'ONE'));
        await finish(job, 'updated');
        expectFiles({ 'early.txt': 'early\n', 'sub/b.txt': null });
        expect(git('log', '--format=%s')).toBe('job\nfirst');
        expect(read('a.txt')).toContain('ONE');
        // The job's line is in the file, or else in the changes that `diff` shows.
        expect(read('a.txt') + (await desk.must(['diff', job]))).toContain('job\n');
        expect(await runOld('cat early.txt; head -1 a.txt')).toMatchObject({
          stdout: 'early\nONE\n',
        });
      },
    );

    it('an updated origin moves held changes onto the shelf, from where they come without replacing newer work', async () => {
      const { root, consent, cut } = held;
      project = root;
      await until(
        'what nothing needs is gone',
        () => records().length === 0 && !existsSync(join(desk.home, 'workspaces', 'scan')),
      );
      await old.down();
      write('came.txt', 'mine\n');
      write('sub/b.txt', 'mine\n');
      expectFiles({ '.envrc': null, 'c.txt': null });
      expect(git('log', '--format=%s')).toBe('first');
      expect(await desk.must(['diff', cut])).toContain('+job');
      await desk.must(['apply', consent]);
      await desk.run(['apply', cut]);
      expectFiles({
        '.envrc': 'A=1\n',
        'came.txt': 'mine\n',
        'sub/b.txt': 'mine\n',
        'e.txt': 'e\n',
      });
      expect(git('log', '--format=%s')).toBe('job\nfirst');
    });
  });

  it('an updated origin fetches what waits on a node that was away, and keeps a commit that was made here before the update', async () => {
    await startOldMesh();
    onTestFinished(() => mesh.stop());
    newProject();
    const cut = await cancelled('echo c > c.txt; git add c.txt; git commit -qm job');
    write('d.txt', 'd\n');
    git('add', '.');
    git('commit', '-qm', 'mine');
    await old.down();
    desk.install(null);
    await desk.must(['restart']);
    await old.up();
    await mesh.linked();
    await desk.must(['apply', cut]);
    expectFiles({ 'c.txt': 'c\n', 'd.txt': 'd\n' });
    expect(git('status', '--short')).toBe('');
    expect(git('log', '--format=%s')).toBe('job\nmine\nfirst');
  });
});

it.runIf(hasCommit(SECOND_RELEASE))(
  'an origin brings a commit through a spare mirror that is older than its job',
  async () => {
    const { cli } = buildAt(SECOND_RELEASE);
    await startMesh({ desk: cli, old: cli });
    onTestFinished(() => mesh.stop());
    newProject();
    // The updated origin makes the spare mirror to put this held change on its shelf.
    await runOld('echo A=1 > .envrc');
    await update(desk);
    await until(
      'it is on the shelf',
      () => readdirSync(join(desk.home, 'workspaces', 'changes')).length === 0,
    );

    write('d.txt', 'd\n');
    git('add', '.');
    git('commit', '-qm', 'mine');
    const job = await begin('true', 'updated', 'echo c > c.txt; git add c.txt; git commit -qm job');
    // Now no branch here has the commit on which the job builds.
    git('commit', '--amend', '-qm', 'amended');
    await update(old);
    await finish(job, 'updated');
    expect(git('log', '--format=%s')).toBe('job\namended\nfirst');
    expect(git('status', '--short')).toBe('');
    expect(read('c.txt')).toBe('c\n');
  },
);

it.each(RELEASES)(
  'an origin keeps the changes of a job whose executor goes back to release %s',
  async (release) => {
    await startMesh({});
    onTestFinished(() => mesh.stop());
    newProject();
    // The first release can't take a running command over, so this one does its work first.
    const job = await begin(
      'echo early > early.txt; rm sub/b.txt; git add -A; git commit -qm job',
      'back',
      'true',
    );
    old.install(buildAt(release).cli);
    await old.crash();
    await old.up();
    await mesh.linked();
    open('back');
    const ended = await desk.run(['wait', job]);
    expect(ended.code).toBe(125);
    expect(ended.stderr.toString()).toContain('gone back to an earlier release');
    expect(await runOld('cat sub/b.txt; echo next > next.txt')).toMatchObject({
      stdout: 'b\n',
      notices: expect.arrayContaining([
        expect.stringContaining(`what job ${job} changed is missing`),
      ]),
    });
    // That release deletes the trees that it does not list.
    expect(await old.json(['workspaces'])).toMatchObject({ workspaces: [{}, {}] });
    await update(old);
    await desk.must(['apply', job]);
    expectFiles({ 'early.txt': 'early\n', 'sub/b.txt': null });
    expect(git('log', '--format=%s')).toBe('job\nfirst');
    expect(await runOld('git status --short')).toMatchObject({ stdout: '?? next.txt\n' });
  },
);
