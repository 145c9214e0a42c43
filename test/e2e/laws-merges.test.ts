/**
 * A merge neither doubles nor swallows lines, and no cache makes a command run a version that was
 * replaced.
 */
import { describe, expect, it } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { PRINT_SECONDS } from '../fixtures/portable-lines.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';
import { until } from '../fixtures/until.ts';

const mesh = new RoundsMesh(['n1']);
const inProcess = new RoundsInProcess();

const LIST = '1\n2\n3\n4\n5\n6\n';
const EDITED = LIST.replace('2', 'two');

describe('a list that is new at its path on both sides', () => {
  it('a list that is new at its path on both sides gets the edit of one side if a round during the job finds that both have moved it there', async () => {
    const p = await inProcess.project({ 'list.txt': LIST, a: 'a\n', b: 'b\n' });
    const job = await p.start('n1');
    await job.only('mv list.txt done.txt; perl -pi -e s/2/two/ done.txt');
    await p.here.only('mv list.txt done.txt');
    await job.round();
    expect((await job.end()).changes.conflicts).toEqual([]);
    expect(p.text('done.txt')).toEqual(EDITED);
  });

  it('a list that is new at its path on both sides gets the edits of both sides if both have renamed its folder', async () => {
    const p = await inProcess.project({ 'old/list.txt': LIST, a: 'a\n', b: 'b\n' });
    const job = await p.start('n1');
    await job.only('mv old new; perl -pi -e s/2/two/ new/list.txt');
    await p.here.only('mv old new; perl -pi -e s/6/six/ new/list.txt');
    expect((await job.end()).changes.conflicts).toEqual([]);
    expect(p.text('new/list.txt')).toEqual(EDITED.replace('6', 'six'));
  });

  it('a list that is new at its path on both sides is a conflict if both sides have made it from a text that no round knows', async () => {
    const p = await inProcess.project({ a: 'a\n' });
    const job = await p.start('n1');
    await job.only('seq 6 | sed s/2/two/ > done.txt');
    await p.here.only('seq 6 > done.txt');
    expect((await job.end()).changes.conflicts).toEqual(['done.txt']);
    expect(p.text('done.txt')).toEqual(LIST);
    await p.apply(job.id, 'done.txt');
    expect(p.text('done.txt')).toBe(EDITED);
  });
});

describe('the same line from two nodes', () => {
  it('the same line from two nodes counts twice if both append it, and no later round adds a third', async () => {
    const p = await inProcess.project({ 'results.txt': 'start\n' });
    const jobs = [await p.start('n1'), await p.start('n2')];
    for (const job of jobs) await job.line('echo ok >> results.txt');
    for (const job of jobs) await job.end();
    await p.expectAsIfAllRanHere();
    expect(p.text('results.txt')).toBe('start\nok\nok\n');
  });

  it('the same line from two nodes counts once if git has put it there on both sides', async () => {
    const p = await inProcess.project({ 'list.txt': LIST });
    await p.here.only(
      'git checkout -qb more; echo 7 >> list.txt; git commit -qam more; git checkout -q main',
    );
    const jobs = [await p.start('n1'), await p.start('n2')];
    for (const job of jobs) await job.only('git checkout -q more -- list.txt');
    for (const job of jobs) await job.end();
    expect(p.text('list.txt')).toBe(`${LIST}7\n`);
  });

  it('the same line from two nodes counts once, with a notice, if it is all of a new file and nothing tells how it was written', async () => {
    const p = await inProcess.project({ a: 'a\n' });
    const jobs = [await p.start('n1'), await p.start('n2')];
    for (const job of jobs) await job.only('echo ok >> results.txt');
    for (const job of jobs) await job.end();
    expect(p.text('results.txt')).toBe('ok\n');
    expect(p.notices.join()).toMatch(/once.* results.txt/);
  });
});

describe('a command and the user write the same lines', () => {
  it.each([
    { count: 'twice', line: 'echo ok >> new', path: 'new', expected: 'ok\nok\n' },
    { count: 'once', line: 'seq 7 > list.txt', path: 'list.txt', expected: `${LIST}7\n` },
  ])(
    'lines that were also written here count $count if the words of the command say $line',
    async ({ line, path, expected }) => {
      const p = await mesh.project({ 'list.txt': LIST, '.gitignore': '*.log\n' });
      const { ended } = await p.submit(
        'n1',
        `${line}; echo > wrote.log; until [ -e go ]; do sleep 0.05; done`,
      );
      await until('the command has written', () => p.text('wrote.log') !== null);
      await p.here.only(`${line}; touch go`);
      expect((await ended).notices).toEqual([]);
      expect(p.text(path)).toEqual(expected);
    },
  );
});

describe.skipIf(lacks('python3'))(
  'Python runs the source as it is now, and not an earlier one of the same size and second',
  () => {
    const MODULE = { 'm.py': 'print("old")\n', '.gitignore': '__pycache__/\n' };
    const RUN = 'env -u PYTHONDONTWRITEBYTECODE -u PYTHONPYCACHEPREFIX python3 -c "import m"';
    /** Edits the module, and leaves its time in the same second. */
    const EDIT = `t=$(perl -MPOSIX -e 'print strftime("%Y-%m-%dT%H:%M:%S", gmtime((stat "m.py")[9]))')
      perl -pi -e s/old/new/ m.py; touch -d $t.999Z m.py`;

    it('Python runs the current source, not one of the same size and second, after the edit of a cancelled command was withdrawn', async () => {
      const p = await inProcess.project(MODULE);
      const job = await p.start('n1');
      expect(await job.only(`${EDIT}; ${RUN}`)).toBe('new\n');
      await job.cancel();
      expect((await p.play('n1', RUN)).stdout).toBe('old\n');
    });

    it('Python runs the current source, not one of the same size and second, after a quick edit on the other side, in both directions', async () => {
      const p = await inProcess.project(MODULE);
      expect((await p.play('n1', RUN)).stdout).toBe('old\n');
      await p.here.only(EDIT);
      expect((await p.play('n1', RUN)).stdout).toBe('new\n');
      expect(await p.here.only(RUN)).toBe('new\n');
      await p.play('n1', EDIT.replace('old/new', 'new/end'));
      expect(await p.here.only(RUN)).toBe('end\n');
    });

    it('Python runs the current source, not one of the same size and second, after `undo` and `apply`, on both sides', async () => {
      const p = await inProcess.project(MODULE);
      const { job_id: job } = await p.play('n1', 'perl -pi -e s/old/new/ m.py');
      const seconds = [];
      for (const verb of ['undo', 'apply', 'undo'] as const) {
        await p[verb](job);
        seconds.push(await p.here.only(`${PRINT_SECONDS} m.py`));
        const printed = verb === 'undo' ? 'old\n' : 'new\n';
        expect(await p.here.only(RUN)).toBe(printed);
      }
      expect(new Set(seconds).size).toEqual(seconds.length);
      expect((await p.play('n1', RUN)).stdout).toBe('old\n');
    });
  },
);
