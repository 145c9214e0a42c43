/**
 * A rename arrives as a rename, and what no round sees in a folder that moves or goes is not
 * destroyed.
 */
import { existsSync, renameSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { caselessDisk, lacksCaselessDisk } from '../fixtures/caseless-disk.ts';
import { textAt } from '../fixtures/folder-state.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';

const mesh = new RoundsMesh(['n1']);
const inProcess = new RoundsInProcess();

const EXPERIMENT = { '.meshworkignore': 'runs/\n', 'exp/train.py': 'train\n', a: 'a\n', b: 'b\n' };
const API = {
  '.gitignore': '.cache/\n.tox/\n__pycache__/\n',
  'api/main.py': 'main\n',
  a: 'a\n',
  b: 'b\n',
};
const WRITE_MODEL = 'mkdir exp/runs; echo weights > exp/runs/model';
const DOWNLOAD = 'mkdir api/.cache; echo download > api/.cache/download.bin';

describe('what no round sees in a folder that goes', () => {
  it('what no round sees in a folder that goes stays there after a checkout here, and is named', async () => {
    const p = await inProcess.project(EXPERIMENT);
    await p.here.only(
      'git checkout -qb without; git rm -qr exp; git commit -qm gone; git checkout -q main',
    );
    await p.play('n1', WRITE_MODEL);
    await p.here.only('git checkout -q without');
    const { stdout, notices } = await p.play('n1', 'ls exp; cat exp/runs/model');
    expect(stdout).toBe('runs\nweights\n');
    expect(notices.join()).toContain('still there: exp/runs');
    expect(await p.here.only('ls')).toBe('a\nb\n');
  });

  it('what no round sees in a folder that goes keeps a command from starting while a file has to take the place of its folder', async () => {
    const p = await mesh.project(EXPERIMENT);
    await p.play('n1', WRITE_MODEL);
    await p.here.only('rm -r exp; echo file > exp');
    expect((await p.cli('run', '--on', 'n1', '--', 'true')).stderr).toContain(
      'holds exp/runs on n1',
    );
    await p.must('run', '--on', 'n1', '--exclude', '/exp', '--', 'mv exp/runs runs');
    expect((await p.play('n1', 'cat exp runs/model')).stdout).toBe('file\nweights\n');
  });

  it('what no round sees in a folder that goes stays here after `git rm` there, and is named, unless it was made from the files that went', async () => {
    const p = await inProcess.project(API);
    await p.here.only(
      'mkdir api/.tox api/__pycache__; echo report > api/.tox/report; echo code > api/__pycache__/main.pyc',
    );
    const { notices } = await p.play('n1', 'git rm -qr api');
    expect(notices.join()).toContain('still here: api/.tox');
    expect(await p.here.only('find api -type f')).toBe('api/.tox/report\n');
  });
});

describe('a renamed folder', () => {
  it('a renamed folder takes along what .meshworkignore keeps there', async () => {
    const p = await inProcess.project(EXPERIMENT);
    await p.play('n1', WRITE_MODEL);
    await p.here.only('git mv exp exp1');
    const { stdout, changes } = await p.play(
      'n1',
      'ls; cat exp1/runs/model; git status --short -uno',
    );
    expect(stdout).toBe('a\nb\nexp1\nweights\nR  exp/train.py -> exp1/train.py\n');
    expect(changes.held_back).toEqual([]);
  });

  it('a renamed folder takes along a cache and a secret here, also when `undo` takes the rename back', async () => {
    const p = await inProcess.project(API);
    await p.here.only(`${DOWNLOAD}; echo SECRET=1 > api/.env`);
    const { changes, job_id: job } = await p.play('n1', 'git mv api server');
    expect(p.text('server/.cache/download.bin')).toBe('download\n');
    expect(existsSync(join(p.root, 'api'))).toBe(false);
    expect(changes).toMatchObject({
      returned: ['.git', 'server/.cache/download.bin', 'server/main.py'],
      deleted: ['api/.cache/download.bin', 'api/main.py'],
    });
    expect((await p.diffOf(job)).map(({ path }) => path)).toEqual([
      'api/main.py',
      'server/main.py',
    ]);
    await p.must('undo');
    expect(
      await p.here.only('git status --short -uno; ls; cat api/.cache/download.bin api/.env'),
    ).toBe('a\napi\nb\ndownload\nSECRET=1\n');
  });

  it('a renamed folder stays the directory of a command there, whose files come home by the new name', async () => {
    const p = await mesh.project({ 'app/main.js': 'one\n' });
    const job = await p.start('n1');
    await job.shell.inside('cd app; echo early > early');
    await p.here.only('mv app web');
    await job.round();
    expect(await job.only('cat main.js; echo late > late')).toBe('one\n');
    expect((await job.end()).changes.returned).toEqual(['web/early', 'web/late']);
    expect(await p.here.only('ls -d app 2>&- || ls web')).toBe('early\nlate\nmain.js\n');
  });

  it('a renamed folder takes back a secret by `undo` even if the job has edited every source in it', async () => {
    const p = await inProcess.project({ ...API, '.gitignore': '*.log\n' });
    await p.here.only('echo SECRET=1 > api/.env; echo log > api/run.log');
    await p.play('n1', 'mv api server; echo more >> server/main.py');
    expect(p.text('server/.env')).toBe('SECRET=1\n');
    await p.must('undo');
    expect(await p.here.only('ls . api; cat api/.env')).toBe(
      '.:\na\napi\nb\n\napi:\nmain.py\nrun.log\nSECRET=1\n',
    );
  });
});

describe('`undo`', () => {
  it('`undo` names a secret that stays in a folder which the job has made', async () => {
    const p = await inProcess.project(API);
    await p.play('n1', 'mkdir server; echo new > server/app.py');
    await p.here.only('echo SECRET=1 > server/.env');
    expect(await p.must('undo')).toContain('server/.env');
    expect(p.text('server/.env')).toBe('SECRET=1\n');
  });

  it('`undo` exits with 1 if it cannot put back an ignored file', async () => {
    const p = await inProcess.project({ '.gitignore': 'results\n', a: 'a\n' });
    await p.here.only('echo mine > results');
    const { job_id: job } = await p.play('n1', 'rm results; mkdir results; echo 1 > results/run');
    await p.here.only('echo 2 > results/later');
    const { code, stdout } = await p.cli('undo', job);
    expect({ code, stdout }).toEqual({
      code: 1,
      stdout: expect.stringMatching(/conflict +results/),
    });
  });
});

describe.skipIf(lacksCaselessDisk())(
  'a folder that is renamed by case alone, on a disk that ignores case,',
  () => {
    const FILES = { ...API, 'api/lib/util.py': 'util\n' };
    const RESPELL = 'mv api API; mv API/lib API/Lib; mv API/main.py API/Main.py';
    const LIST = 'find . -ipath "./api/*" -type f | LC_ALL=C sort | xargs';

    it('a folder that is renamed by case alone keeps its new spelling if a change in it is held, and gets the old one back by `undo`', async () => {
      const p = await mesh.project(FILES, join(await caselessDisk(), 'project'));
      await p.here.only('echo SECRET=1 > api/.env; echo SECRET=2 > api/lib/.env');
      const { changes, job_id: job } = await p.play('n1', `${RESPELL}; echo x > API/.envrc`);
      expect(changes.held_back).toEqual(['API/.envrc']);
      expect((await p.play('n1', LIST)).stdout).toBe('./API/Lib/util.py ./API/Main.py\n');
      expect(await p.here.only(LIST)).toBe(
        './API/.env ./API/Lib/.env ./API/Lib/util.py ./API/Main.py\n',
      );
      await p.must('undo', job);
      expect(await p.here.only(LIST)).toBe(
        './api/.env ./api/lib/.env ./api/lib/util.py ./api/main.py\n',
      );
      expect((await p.play('n1', LIST)).stdout).toBe('./api/lib/util.py ./api/main.py\n');
    });

    it('a folder that is renamed by case alone gets its new spelling by `apply` after its job was cancelled', async () => {
      const p = await inProcess.project(FILES, join(await caselessDisk(), 'project'));
      await p.here.only('echo SECRET=1 > api/.env');
      const { job_id: job } = await p.runCancelled('n1', RESPELL);
      await p.must('apply', job);
      expect(await p.here.only(LIST)).toBe('./API/.env ./API/Lib/util.py ./API/Main.py\n');
    });

    it('a folder that is renamed by case alone is named and loses no file if the new spelling would send what is left out', async () => {
      const p = await inProcess.project(
        { ...FILES, '.meshworkignore': '/api/private\n' },
        join(await caselessDisk(), 'project'),
      );
      await p.here.only('echo mine > api/private');
      const { notices } = await p.play('n1', 'mv api API; echo x > API/.envrc');
      expect(notices.join()).toContain('api keeps its old spelling here');
      expect((await p.play('n1', LIST)).stdout).toBe('./api/lib/util.py ./api/main.py\n');
      expect(await p.here.only(LIST)).toBe('./api/lib/util.py ./api/main.py ./api/private\n');
    });
  },
);

it('a renamed file is the same file on the other side, in both directions', async () => {
  const p = await inProcess.project({ a: 'a\n', b: 'b\n' });
  await p.run('n1', 'true');
  // A new file may get the inode of a deleted one, but not its time of birth.
  const inodeOf = (path: string): string => `${statSync(path).ino} ${statSync(path).birthtimeMs}`;
  const inodes = (names: { here: string; there: string }) => ({
    here: inodeOf(join(p.root, names.here)),
    there: inodeOf(join(p.treeOn('n1'), names.there)),
  });
  const before = inodes({ here: 'a', there: 'b' });
  await p.here.line('mv b d');
  expect((await p.run('n1', 'mkdir sub; mv a sub/c')).changes).toMatchObject({
    returned: ['sub/c'],
    deleted: ['a'],
  });
  expect(inodes({ here: 'sub/c', there: 'd' })).toEqual(before);
  await p.expectAsIfAllRanHere();
});

it('`apply` and `undo` work from a project that was renamed during the job', async () => {
  const p = await mesh.project({ a: 'a\n' });
  const job = await p.start('n1');
  await job.only('echo there >> a; echo new > b; git add b; git commit -qm there');
  const renamed = `${p.root}-renamed`;
  renameSync(p.root, renamed);
  expect((await job.end()).error?.message).toContain(`apply ${job.id}`);
  const inRenamed = async (...words: string[]) => {
    const { code, stderr } = await mesh.node('here').start(words, { cwd: renamed }).done;
    return {
      code,
      stderr: stderr.toString(),
      a: textAt(join(renamed, 'a')),
      b: textAt(join(renamed, 'b')),
    };
  };
  expect(await inRenamed('apply', job.id)).toMatchObject({ code: 0, a: 'a\nthere\n', b: 'new\n' });
  expect((await p.inFolder(renamed, 'git log --format=%s')).stdout).toBe('there\nstart\n');
  expect(await inRenamed('undo')).toMatchObject({ code: 0, a: 'a\n', b: null });
  expect(existsSync(p.root)).toBe(false);
});

it('`undo` passes in silence over a file that only the user has edited', async () => {
  const project = await inProcess.project({ 'a.txt': 'start\n' });
  const job = await project.start('n1');
  await job.only('echo new > b.txt');
  await job.end();
  await project.here.only('echo mine > a.txt');
  const undone = await inProcess.node('here').run(['undo', '--json'], { cwd: project.root });
  expect(JSON.parse(String(undone.stdout))).toMatchObject({
    notices: [],
    changes: { deleted: ['b.txt'] },
  });
  expect(project.text('a.txt')).toBe('mine\n');
});
