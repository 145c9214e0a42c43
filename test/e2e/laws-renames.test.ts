/** A rename arrives as a rename, and what no round sees in a folder that moves or goes is not destroyed. */
import { describe, expect, it } from 'vitest';
import { RoundsMesh } from '../fixtures/rounds-mesh.ts';

const mesh = new RoundsMesh(['n1']);

const EXPERIMENT = { '.meshworkignore': 'runs/\n', 'exp/train.py': 'train\n', a: 'a\n', b: 'b\n' };
const API = { '.gitignore': '.cache/\n__pycache__/\n', 'api/main.py': 'main\n', a: 'a\n', b: 'b\n' };
const WRITE_MODEL = 'mkdir exp/runs; echo weights > exp/runs/model';
const DOWNLOAD = 'mkdir api/.cache; echo download > api/.cache/download.bin';

describe('what no round sees in a folder that goes', () => {
  it('stays there after a checkout here, and is named', async () => {
    const p = await mesh.project(EXPERIMENT);
    await p.here.only('git checkout -qb without; git rm -qr exp; git commit -qm gone; git checkout -q main');
    await p.play('n1', WRITE_MODEL);
    await p.here.only('git checkout -q without');
    const { stdout, notices } = await p.play('n1', 'ls exp; cat exp/runs/model');
    expect([stdout, notices.join()]).toEqual(['runs\nweights\n', expect.stringContaining('still there: exp/runs')]);
    expect(await p.here.only('ls')).toBe('a\nb\n');
  });

  it('keeps a command from starting while a file has to take the place of its folder', async () => {
    const p = await mesh.project(EXPERIMENT);
    await p.play('n1', WRITE_MODEL);
    await p.here.only('rm -r exp; echo file > exp');
    expect((await p.cli('run', '--on', 'n1', '--', 'true')).stderr).toContain('holds exp/runs on n1');
    await p.must('run', '--on', 'n1', '--exclude', '/exp', '--', 'mv exp/runs runs');
    expect((await p.play('n1', 'cat exp runs/model')).stdout).toBe('file\nweights\n');
  });

  it('stays here after `git rm` there, and is named, unless it was made from the files that went', async () => {
    const p = await mesh.project(API);
    await p.here.only(`${DOWNLOAD}; mkdir api/__pycache__; echo code > api/__pycache__/main.pyc`);
    const { notices } = await p.play('n1', 'git rm -qr api');
    expect(notices.join()).toContain('still here: api/.cache');
    expect(await p.here.only('find api -type f')).toBe('api/.cache/download.bin\n');
  });
});
