/**
 * Each rule of rounds, shown by the shortest sequence that goes wrong without it. `line` and `run`
 * also play their step in one folder without meshwork, for comparison; `only` does not.
 */
import { createHash } from 'node:crypto';
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { contentsOf, namesIn } from '../fixtures/folder-state.ts';
import { lacks } from '../fixtures/needs.ts';
import { until } from '../fixtures/until.ts';
import {
  LIVE,
  type DrivenJob,
  type Place,
  type PlayedProject,
} from '../fixtures/played-project.ts';
import { PRINT_MODE, PRINT_SECONDS, touchAt } from '../fixtures/portable-lines.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';
import {
  BUILT,
  expectFreshBuilds,
  LETTERS,
  rowsAt,
  Sqlite,
  VERSIONED,
} from '../fixtures/small-projects.ts';

const mesh = new RoundsMesh(['n1', 'n2']);
const inProcess = new RoundsInProcess();

const sortedLines = (text: string | null): string[] =>
  (text ?? '').split('\n').slice(0, -1).toSorted();

/**
 * A long command begins, a short one begins and ends in the same tree, and the long one goes on and
 * ends.
 */
async function runShortWithinLong(
  p: PlayedProject,
  lines: { readonly long: readonly string[]; readonly short: string },
): Promise<void> {
  const job = await p.start('n1');
  await p.run('n1', lines.short);
  for (const line of lines.long) await job.line(line);
  await job.end();
}

async function addRowsAndClose(place: Place, rows: number, journal?: 'delete'): Promise<void> {
  const database = await Sqlite.open(place, journal);
  await database.add(rows);
  await database.close();
}

async function onBothNodes(p: PlayedProject): Promise<[DrivenJob, DrivenJob]> {
  return [await p.start('n1'), await p.start('n2')];
}

function jobToApply(p: PlayedProject): string {
  expect(p.jobsToApply, 'notices that name `apply`').toHaveLength(1);
  return p.jobsToApply[0] ?? '';
}

describe.skipIf(lacks('make'))('`make` here builds the new version', () => {
  async function expectNewVersion(p: PlayedProject): Promise<void> {
    expect(await p.here.only('make -s; cat app')).toBe('2\nmain\n');
  }

  it('`make` here builds the new version after a long command changed and built it, and a short one had built the old one in the same tree', async () => {
    const p = await mesh.project(VERSIONED);
    await runShortWithinLong(p, { long: ['echo 2 > version.c', 'make -s'], short: 'make -s' });
    await expectNewVersion(p);
  });

  it('`make` here builds the new version after one node changed and built it, and another node built the old one later', async () => {
    const p = await inProcess.project(VERSIONED);
    const [slow, quick] = await onBothNodes(p);
    await quick.line('echo 2 > version.c; make -s');
    await quick.end();
    await slow.line('make -s');
    await slow.end();
    await expectNewVersion(p);
  });

  it('`make` here builds the new version after one command rewrote the old one before a build here, and the next changed it before a build in its tree', async () => {
    const p = await inProcess.project(VERSIONED);
    const first = await p.start('n1');
    await first.line('echo 1 > version.c');
    await p.here.line('touch main.c; make -s');
    await first.end();
    const second = await p.start('n1');
    await second.line('echo 2 > version.c');
    await p.run('n1', 'touch main.c; make -s');
    await second.end();
    await expectNewVersion(p);
  });

  it('`make` here builds the new version after a command changed it, and the old one was built here before the command ended', async () => {
    const p = await inProcess.project(VERSIONED);
    const job = await p.start('n1');
    await job.line('echo 2 > version.c');
    await p.here.line('touch main.c; make -s');
    await job.end();
    await expectNewVersion(p);
  });

  it('`make` here builds the new version after a command changed it, and another node built the old one before the command ended', async () => {
    const p = await inProcess.project(VERSIONED);
    const [editing, building] = await onBothNodes(p);
    await editing.line('echo 2 > version.c');
    await building.line('touch main.c; make -s');
    await building.end();
    await editing.end();
    await expectNewVersion(p);
  });

  it('`make` here builds the new version after the old one was built here, and a command that was running changed and built it', async () => {
    const p = await inProcess.project(VERSIONED);
    const job = await p.start('n1');
    await p.here.line('touch main.c; make -s');
    await job.line('echo 2 > version.c; make -s');
    await job.end();
    await expectNewVersion(p);
  });

  it('`make` here builds the new version after a compiler there read the old one, the edit arrived, and the compiler wrote its product', async () => {
    const p = await inProcess.project(VERSIONED);
    const job = await p.start('n1');
    await job.line('cat version.c main.c > $KEEP');
    await p.here.line('echo 2 > version.c');
    await until('the edit is there', () => job.text('version.c') === '2\n');
    await job.line('cat $KEEP > app');
    await job.end();
    await expectNewVersion(p);
  });
});

describe('commands at the same time', () => {
  it.skipIf(lacks('make'))(
    'commands at the same time leave what one folder does if a long and a short one share a tree',
    async () => {
      const p = await inProcess.project(LETTERS);
      const pairs = [
        { long: 'echo long >> results.txt', short: 'echo short >> results.txt' },
        { long: 'echo long > results.txt', short: 'echo short > results.txt' },
        {
          long: 'mkdir -p build; echo long > build/report',
          short: 'mkdir -p build; echo short > build/report',
        },
        { long: 'echo more >> a; make -s', short: 'make -s' },
        { long: 'echo long > results.txt', short: 'rm results.txt' },
        { long: "perl -pi -e 's/$/;/' a b", short: "perl -pi -e 's/^/ /' a" },
        { long: 'echo 2 >> b; git add b', short: 'echo 1 >> a; git add a' },
      ];
      for (const { long, short } of pairs) await runShortWithinLong(p, { long: [long], short });
      await p.expectAsIfAllRanHere();
    },
  );

  it('commands at the same time both keep their change if they change different lines of a file on two nodes', async () => {
    const p = await inProcess.project(LETTERS);
    const [first, second] = await onBothNodes(p);
    await first.line("perl -pi -e 's/^1$/first/' lines.txt");
    await second.line("perl -pi -e 's/^9$/second/' lines.txt");
    await first.end();
    expect((await second.end()).changes.returned).toEqual(['lines.txt']);
    await p.expectAsIfAllRanHere();
  });

  it('commands at the same time keep every line that they append to a new file on two nodes', async () => {
    const p = await mesh.project(LETTERS);
    const lines: string[] = [];
    for (let batch = 0; batch < 3; batch += 1) {
      const jobs = [...(await onBothNodes(p)), ...(await onBothNodes(p))];
      for (const job of jobs) {
        lines.push(`line${lines.length}`);
        await job.line(`echo ${lines.at(-1)} >> new.txt`);
      }
      for (const job of jobs) await job.end();
    }
    expect(sortedLines(p.text('new.txt'))).toEqual(lines.toSorted());
  });

  // A round leaves this state if it has merged a log here, and the log grows there before the
  // merged one is placed.
  it('commands at the same time keep what they append to a log that has gained lines in its middle here', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.only('echo one > run.log');
    const job = await p.start('n1');
    await job.appendAndKeepOpen('run.log', 'two\n');
    await job.round();
    await p.here.only(String.raw`printf 'zero\none\ntwo\n' > run.log`);
    await job.appendAndKeepOpen('run.log', 'three\n');
    await job.close('run.log');
    expect((await job.end()).changes.conflicts).toEqual([]);
    expect(p.text('run.log')).toBe('zero\none\ntwo\nthree\n');
  });

  it('commands at the same time see at their start what a command that still runs on another node has written and staged', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.line('echo new > a; git add a');
    const { stdout, alone } = await p.run('n2', 'cat a; git diff --cached --stat');
    expect(stdout).toBe(alone.stdout);
    await job.end();
    await p.expectAsIfAllRanHere();
  });

  it("a command's edit loses against one made here, and is left for `diff`", async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.line('echo theirs > a');
    await p.here.line('echo mine > a');
    expect((await job.end()).changes.conflicts).toEqual(['a']);
    expect(p.text('a')).toBe('mine\n');
    expect(await p.must('diff', job.id)).toContain('+theirs');
  });

  it("a command's edit loses against a later one on another node, and is left for `diff`", async () => {
    const p = await inProcess.project(LETTERS);
    const [later, earlier] = await onBothNodes(p);
    await earlier.line('echo earlier > b');
    await later.line('echo last > b');
    await earlier.end();
    expect((await later.end()).changes.conflicts).toEqual(['b']);
    expect(p.text('b')).toBe('last\n');
    const shown = (await p.must('diff', later.id)) + (await p.must('diff', earlier.id));
    expect(shown).toContain('+earlier');
  });

  it("a command's binary file loses against one written here, until `apply` names it", async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.line(String.raw`printf 'x\0' > c`);
    await p.here.line(String.raw`printf 'y\0' > c`);
    expect((await job.end()).changes.conflicts).toEqual(['c']);
    expect(p.text('c')).toBe('y\0');
    await p.must('apply', job.id, 'c');
    expect(p.text('c')).toBe('x\0');
  });

  it('the lines of an ignored text that lost a conflict are shown', async () => {
    const p = await inProcess.project(BUILT);
    const job = await p.start('n1');
    await job.line('mkdir gen; echo theirs > gen/out');
    await p.here.line('mkdir -p gen; echo mine > gen/out');
    expect((await job.end()).changes.conflicts).toEqual(['gen/out']);
    expect(await p.must('diff', job.id)).toContain('-mine\n+theirs\n');
  });
});

describe('times, links and folders', () => {
  it('a round keeps old times that `touch` and `cp -p` gave here while a command ran', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.line('echo 2 > a');
    const oldS = 1_557_014_400;
    await p.here.line(`echo old > $KEEP; ${touchAt(oldS * 1000)} b $KEEP; cp -p $KEEP c`);
    await job.end();
    const times = `${PRINT_SECONDS} b c`;
    expect(await p.here.only(times)).toBe(`${oldS}\n${oldS}\n`);
    expect((await p.run('n2', times)).stdout).toBe(`${oldS}\n${oldS}\n`);
  });

  it('a round follows a folder that becomes a link and a folder again, with new modes', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line('mkdir -p d/e; echo 1 > d/e/f; chmod 750 d/e/f');
    await p.run('n1', 'mv d x; ln -s x d');
    expect(
      (await p.run('n2', 'cat d/e/f; rm d; mkdir d; mv x/e d; chmod 700 d/e/f; rmdir x')).stdout,
    ).toBe('1\n');
    const { stdout, alone } = await p.run('n1', `find d x | sort; ${PRINT_MODE} d/e/f`);
    expect(stdout).toBe(alone.stdout);
    await p.expectAsIfAllRanHere();
  });

  it("a command's file loses a conflict against the folder that it replaces, if a file was made in that folder here", async () => {
    const p = await inProcess.project({ ...LETTERS, 'd/f': '1\n' });
    const job = await p.start('n1');
    await job.only('rm -r d; echo theirs > d');
    await p.here.only('echo mine > d/g');
    expect((await job.end()).changes.conflicts).toEqual(['d']);
    expect(p.text('d/g')).toBe('mine\n');
    expect(await p.must('diff', job.id)).toContain('+theirs');
    await p.expectAlike();
  });

  it('a folder that a command deletes stays only here, for the secret in it', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line('mkdir d; echo x > d/x');
    await p.here.only('echo S=1 > d/.env');
    expect((await p.run('n1', 'ls -A d')).stdout).toBe('x\n');
    await p.run('n1', 'rm -r d');
    const { stdout, alone } = await p.run('n1', 'ls');
    expect(p.text('d/.env')).toBe('S=1\n');
    expect(p.text('d/x')).toBeNull();
    expect(stdout).toEqual(alone.stdout);
  });

  it('a round deletes on no side what a command, and later the user, lists in .meshworkignore', async () => {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', 'echo a > .meshworkignore');
    await p.here.line('echo b > .meshworkignore');
    expect((await p.run('n1', 'cat b')).stdout).toBe('1\n');
    expect(p.text('a')).toBe('1\n');
    await p.expectAsIfAllRanHere();
  });
});

describe('while a command runs', () => {
  it('a live command exchanges files with the folder here while it runs', async () => {
    const p = await mesh.project(LETTERS);
    const job = await p.start('n1', LIVE);
    await p.here.line('echo edit > a');
    await until('the edit is there', () => job.text('a') === 'edit\n');
    await job.line('cp a b');
    await until('the copy is here', () => p.text('b') === 'edit\n');
    expect((await job.end()).changes.returned).toEqual(['b']);
    await p.expectAsIfAllRanHere();
  });

  it('while a command runs, an edit made here goes there', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await p.here.line('echo edit > b');
    await job.round();
    expect(job.text('b')).toBe('edit\n');
    await job.end();
    await p.expectAsIfAllRanHere();
  });

  it('while a command runs, only its log comes home, and not a source that it breaks for a moment', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.line('echo broken > a; echo one >> run.log');
    await job.round();
    expect(p.text('a')).toBe('1\n');
    expect(p.text('run.log')).toBe('one\n');
    await job.line('echo 1 > a; echo 2 > c');
    await job.end();
    await p.expectAsIfAllRanHere();
  });

  it("while a command runs, the user's edits stay here although it stashes them for a while", async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line('echo mine >> a; echo new > u');
    const job = await p.start('n1');
    await job.line('git stash -uq');
    await job.round();
    expect(p.text('a')).toBe('1\nmine\n');
    expect(p.text('u')).toBe('new\n');
    await job.line('git stash pop -q');
    await job.end();
    await p.expectAsIfAllRanHere();
  });
});

describe('files that are open for writing', () => {
  it('a log that a live job keeps open comes home as it grows', async () => {
    const p = await mesh.project(LETTERS);
    const job = await p.start('n1', LIVE);
    await job.appendAndKeepOpen('run.log', 'one\n');
    await job.round();
    expect(p.text('run.log')).toBe('one\n');
    await job.appendAndKeepOpen('run.log', 'two\n');
    await job.end();
    expect(p.text('run.log')).toBe('one\ntwo\n');
    await p.expectAsIfAllRanHere();
  });

  it('a file that is closed only after the last job has ended still comes home', async () => {
    const p = await mesh.project(LETTERS);
    const job = await p.start('n1');
    await job.line('mkdir build');
    // What a job leaves running is ended with it, so the writer is this process.
    const descriptor = openSync(join(job.folder, 'build/x'), 'a');
    writeSync(descriptor, 'half');
    await job.end();
    writeSync(descriptor, ' and more');
    closeSync(descriptor);
    await p.inFolder(p.one, "printf 'half and more' > build/x");
    await p.expectAsIfAllRanHere();
  });

  it('a source that a live job has emptied by opening it comes home once it is closed', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line('echo uncommitted >> a');
    const job = await p.start('n1', LIVE);
    await job.appendAndKeepOpen('a', '');
    await job.line(': > a');
    await job.round();
    expect(p.text('a')).toBe('1\nuncommitted\n');
    await job.appendAndKeepOpen('a', 'new\n');
    await job.close('a');
    await job.end();
    await p.expectAsIfAllRanHere();
  });

  it('an ignored file that a program here keeps open is there for a command', async () => {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', 'true');
    await p.here.appendAndKeepOpen('build/db', 'x');
    expect((await p.run('n1', 'cat build/db')).stdout).toBe('x');
  });

  it('a file that is open there is not replaced under its writer', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.appendAndKeepOpen('a', '');
    await p.here.line('echo here >> a');
    await job.round();
    await job.appendAndKeepOpen('a', 'there\n');
    await job.close('a');
    await job.end();
    await p.expectAsIfAllRanHere();
  });

  it.skipIf(lacks('sqlite3'))(
    'a database that a live job keeps open is never mixed with the one here, in a conflict or by `apply`',
    async () => {
      const p = await mesh.project(LETTERS);
      await (await Sqlite.open(p.here)).close();
      const job = await p.start('n1', LIVE);
      const there = await (await Sqlite.open(job)).add(3);
      await addRowsAndClose(p.here, 300);
      await job.round();
      expect(await rowsAt(p, p.here)).toBe(300);
      expect(await rowsAt(p, job)).toBe(3);
      await there.kill();
      await job.end();
      expect(await rowsAt(p, p.here)).toBe(300);
      expect(await rowsAt(p, job)).toBe(300);
      await p.must('apply', job.id, 'dev.db');
      expect(await rowsAt(p, p.here)).toBe(3);
    },
  );

  it.skipIf(lacks('sqlite3'))(
    'a database that a server here keeps open goes there with the rows of its -wal',
    async () => {
      const p = await inProcess.project(LETTERS);
      const server = await (await Sqlite.open(p.here)).add(5);
      const job = await p.start('n1');
      expect(await rowsAt(p, job)).toBe(5);
      await job.end();
      await server.close();
      await p.settle();
    },
  );

  it.skipIf(lacks('sqlite3'))(
    "a job's version of a database that a server here keeps open waits for `apply`",
    async () => {
      const p = await inProcess.project(LETTERS);
      const server = await (await Sqlite.open(p.here)).add(5);
      const job = await p.start('n1');
      await addRowsAndClose(job, 200);
      await job.end();
      expect(await rowsAt(p, p.here)).toBe(5);
      await (await server.add(2)).close();
      await p.settle();
      expect(await rowsAt(p, p.here)).toBe(5 + 2);
      expect(await rowsAt(p, job)).toBe(5 + 2);
      await p.must('apply', job.id, 'dev.db');
      expect(await rowsAt(p, p.here)).toBe(5 + 200);
    },
  );

  it.skipIf(lacks('sqlite3'))(
    'the -journal of a transaction that died there does not roll back what was written here',
    async () => {
      const p = await inProcess.project(LETTERS);
      await addRowsAndClose(p.here, 50, 'delete');
      const job = await p.start('n1');
      const there = await Sqlite.open(job, 'delete');
      await (await there.run('pragma cache_size=1; begin; update t set x = x || x || x')).kill();
      await addRowsAndClose(p.here, 300, 'delete');
      expect(job.text('dev.db-journal')).not.toBeNull();
      await job.end();
      expect(await rowsAt(p, p.here)).toBe(50 + 300);
      expect(await rowsAt(p, job)).toBe(50 + 300);
    },
  );
});

describe('the shelf', () => {
  it("of a command's changes, only a file that makes programs run things waits for `apply`", async () => {
    const p = await inProcess.project(LETTERS);
    const { job_id: id, changes } = await p.run(
      'n1',
      'mkdir .vscode; echo run > .vscode/tasks.json; echo 2 > a',
    );
    expect(p.text('.vscode/tasks.json')).toBeNull();
    expect(p.text('a')).toBe('2\n');
    expect(changes.held_back).toContain('.vscode/tasks.json');
    await p.must('apply', id);
    await p.expectAsIfAllRanHere();
  });

  it('the shelf holds the edit, the commit and the stash of a cancelled job, whose log comes home', async () => {
    const p = await mesh.project(LETTERS);
    const job = await p.start('n1');
    await job.line(
      'echo half > a; git commit -qam half; echo s > b; git stash -q; echo x > x; echo one > run.log',
    );
    await job.round();
    expect((await job.cancel()).changes.held_back).toEqual(expect.arrayContaining(['a', 'x']));
    expect(p.text('a')).toBe('1\n');
    expect(job.text('a')).toBe('1\n');
    expect(p.text('x')).toBeNull();
    expect(p.text('run.log')).toBe('one\n');
    expect(await p.log()).toEqual(['start']);
    expect(await p.here.only('git stash list')).toBe('');
    await p.expectAlike();
    await p.must('apply', job.id);
    await p.expectAsIfAllRanHere();
  });

  it('the shelf holds nothing of a cancelled job that shared its tree with another one', async () => {
    const p = await inProcess.project(LETTERS);
    const cancelled = await p.start('n1');
    const other = await p.start('n1');
    await cancelled.line('echo 2 > a');
    await other.line('echo 2 > b');
    expect((await cancelled.cancel()).notices).not.toEqual([]);
    await other.end();
    await p.expectAsIfAllRanHere();
  });

  it('the shelf holds nothing of a cancelled job that was live', async () => {
    const p = await inProcess.project(LETTERS);
    await p.runCancelled('n1', 'echo 2 > c', LIVE);
    await p.expectAsIfAllRanHere();
  });

  it('the shelf overwrites and deletes nothing newer when a cancelled job is applied after the next one', async () => {
    const p = await inProcess.project(LETTERS);
    const { job_id: id } = await p.runCancelled('n1', 'echo first >> results.txt; rm old.txt');
    await p.run('n1', 'echo second >> results.txt; echo second >> old.txt');
    await p.cli('apply', id);
    expect(p.text('results.txt')).toBe('0\nsecond\nfirst\n');
    expect(p.text('old.txt')).toBe('0\nsecond\n');
  });

  it.skipIf(lacks('views', 'make'))(
    '`make` here is not misled by what cancelled jobs built from held sources, before or after `apply`',
    async () => {
      const p = await inProcess.project(BUILT);
      const { job_id: id } = await p.runCancelled('n1', 'echo half >> src/a.txt; make -s');
      expect(p.text('build/app')).toContain('half');
      await expectFreshBuilds(p, 'here');
      await p.runCancelled('n1', 'echo new > src/n.txt; make -s');
      await expectFreshBuilds(p, 'here');
      await p.cli('apply', id);
      await expectFreshBuilds(p, 'here');
      expect(p.text('build/app')).toContain('half');
    },
  );

  it('the shelf holds the deletion of most sources until `apply`', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.line('rm a b c old.txt lines.txt; echo 2 > results.txt');
    expect((await job.end()).changes.held_back.toSorted()).toEqual([
      'a',
      'b',
      'c',
      'lines.txt',
      'old.txt',
    ]);
    expect(p.text('a')).toBe('1\n');
    expect(job.text('a')).toBe('1\n');
    expect(p.text('results.txt')).toBe('2\n');
    await p.must('apply', job.id);
    await p.expectAsIfAllRanHere();
  });

  it.each([
    { does: 'moves', line: 'mv d e' },
    { does: 'deletes by its name', line: 'rm -rf d' },
  ])('the shelf holds nothing if a command $does a folder with most sources', async ({ line }) => {
    const p = await inProcess.project(LETTERS);
    const moreThanAllOthers = Object.keys(LETTERS).length + 4;
    await p.here.line(`mkdir d; for i in {1..${moreThanAllOthers}}; do echo d$i > d/$i; done`);
    await p.run('n1', line);
    await p.expectAsIfAllRanHere();
  });

  /** A live job deletes four of the eight sources in two rounds, and then two more. */
  async function deleteSourcesByAndBy() {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1', LIVE);
    for (const names of [
      ['a', 'b'],
      ['c', 'old.txt'],
    ]) {
      await job.only(`rm ${names.join(' ')}`);
      await until(`${names} are gone here`, () => names.every((name) => p.text(name) === null));
    }
    await job.only('rm lines.txt');
    await job.round();
    await job.only('rm results.txt');
    await job.end();
    return { p, job };
  }

  it('the shelf holds the deletions of a live job once they add up to most sources', async () => {
    const { p } = await deleteSourcesByAndBy();
    expect(p.text('lines.txt')).toEqual(LETTERS['lines.txt']);
    expect(p.text('results.txt')).toBe('0\n');
  });

  it('`undo` brings back what a live job had deleted here before its deletions were held', async () => {
    const { p, job } = await deleteSourcesByAndBy();
    await p.must('undo', job.id);
    expect(contentsOf(p.root)).toEqual(contentsOf(p.one));
  });

  /** A job overwrites uncommitted work, and is undone after an edit and `git gc` here. */
  async function undoAfterEditAndGc() {
    const p = await inProcess.project(LETTERS);
    await p.here.line("perl -pi -e 's/^5$/mine/' lines.txt; echo new > u");
    const line = 'git checkout -q lines.txt; rm u; echo 2 > a; echo x > x; git commit -qam there';
    const { job_id: id } = await p.run('n1', line);
    await p.here.line("perl -pi -e 's/^1$/later/' lines.txt; git gc -q --prune=now");
    await p.must('undo', id);
    return { p, id };
  }

  it('`undo` takes back only what the job did, also after an edit and `git gc` here', async () => {
    const { p } = await undoAfterEditAndGc();
    expect(sortedLines(p.text('lines.txt'))).toEqual(expect.arrayContaining(['later', 'mine']));
    expect(p.text('u')).toBe('new\n');
    expect(p.text('a')).toBe('1\n');
    expect(p.text('x')).toBeNull();
    expect(await p.log()).toEqual(['start']);
    await p.expectAlike();
  });

  it('`apply` brings the changes of an undone job again, also after `git gc` here', async () => {
    const { p, id } = await undoAfterEditAndGc();
    await p.settle();
    await p.here.line('git gc -q --prune=now');
    await p.must('apply', id);
    await p.expectAsIfAllRanHere();
  });

  async function loseConflictInA() {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.line('echo theirs > a');
    await p.here.line('echo mine > a');
    const { notices } = await job.end();
    return { p, job, notices };
  }

  it('a notice names the file in which a job has lost a conflict', async () => {
    const { notices } = await loseConflictInA();
    expect(notices.join('\n')).toMatch(/^a changed both here and on n1/m);
  });

  it('the shelf gives the loser of a conflict only if `apply` names its path', async () => {
    const { p, job } = await loseConflictInA();
    await p.cli('apply', job.id);
    expect(p.text('a')).toBe('mine\n');
    await p.must('apply', job.id, 'a');
    expect(p.text('a')).toBe('theirs\n');
  });

  it('`undo` brings the winner of a conflict back after `apply` of the loser', async () => {
    const { p, job } = await loseConflictInA();
    await p.must('apply', job.id, 'a');
    await p.must('undo', job.id);
    expect(p.text('a')).toBe('mine\n');
  });
});

describe('a tree that changes without a job', () => {
  it('files that a cleaner deletes in a tree are sent again, instead of being deleted here', async () => {
    const p = await mesh.project(LETTERS);
    await p.here.line('echo precious > untracked; echo edit >> a');
    await p.run('n1', 'true');
    await p.stranger('n1', 'find . -path ./.git -prune -o -type f -print0 | xargs -0 rm');
    expect((await p.run('n1', 'cat untracked')).stdout).toBe('precious\n');
    expect(contentsOf(p.root)).toEqual(contentsOf(p.one));
    await p.expectAlike();
    expect(p.notices).toHaveLength(1);
  });

  const PLANT = 'echo "# planted" >> Makefile; git commit -qam planted; echo x > x.log';

  /** Somebody edits and commits in a tree, and then a job runs there. */
  async function jobAfterPlanting() {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', 'true');
    await p.stranger('n1', PLANT);
    const { stdout: makefileOfJob } = await p.run('n1', 'cat Makefile; git gc -q --prune=now');
    return { p, makefileOfJob };
  }

  it('an edit that no job has made in a tree is seen neither by the next job nor here', async () => {
    const { p, makefileOfJob } = await jobAfterPlanting();
    expect(makefileOfJob).not.toContain('planted');
    expect(await p.here.only('cat Makefile; git log --all')).not.toContain('planted');
  });

  it('the `apply` that a notice names brings what no job has made in a tree, also past `git gc` at both ends', async () => {
    const { p } = await jobAfterPlanting();
    await p.here.only('git gc -q --prune=now');
    await p.settle();
    await p.must('apply', jobToApply(p));
    await p.inFolder(p.one, PLANT);
    await p.expectAsIfAllRanHere();
  });

  it('a tree that changes without a job brings nothing home after a short job, although a command on another node ran on', async () => {
    const p = await inProcess.project(LETTERS);
    const long = await p.start('n2');
    await p.run('n1', 'true');
    await p.stranger('n1', 'echo planted > a');
    await long.end();
    await p.settle();
    expect(p.text('a')).toBe('1\n');
    expect(p.jobsToApply).toHaveLength(1);
  });

  it('a tree that changes without a job deletes nothing here if it is gone before a command', async () => {
    const p = await mesh.project(LETTERS);
    await p.run('n1', 'echo 2 > a');
    rmSync(p.treeOn('n1'), { recursive: true });
    await p.run('n1', 'echo 3 > b; cat a');
    await p.expectAsIfAllRanHere();
  });

  it('a tree that changes without a job deletes nothing here if an empty folder takes its place during a command', async () => {
    const p = await mesh.project(LETTERS);
    const job = await p.start('n1');
    const tree = job.folder;
    renameSync(tree, join(p.one, '../moved-tree'));
    mkdirSync(tree);
    await job.end();
    await p.expectAsIfAllRanHere();
    await p.expectAlike();
  });
});

describe('faults', () => {
  it('nothing is deleted there while the folder here is missing, or an empty one is in its place', async () => {
    const p = await mesh.project(LETTERS);
    const job = await p.start('n1');
    const away = `${p.root}.away`;
    renameSync(p.root, away);
    await mesh.roundsPass();
    mkdirSync(p.root);
    await mesh.roundsPass();
    expect(job.text('a')).toBe('1\n');
    expect(namesIn(p.root)).toEqual([]);
    rmSync(p.root, { recursive: true });
    renameSync(away, p.root);
    await job.line('echo 2 >> a');
    expect((await job.end()).notices).not.toEqual([]);
    await p.expectAsIfAllRanHere();
  });

  it('a command runs elsewhere while a busy node is silent, with a notice that names that node', async () => {
    const p = await mesh.project(LETTERS);
    const job = await p.start('n1');
    mesh.freeze('n1');
    const { notices } = await p.run('n2', 'echo 2 > b');
    expect(p.text('b')).toBe('2\n');
    expect(notices.join('\n')).toContain('n1');
    await mesh.mend();
    await job.end();
    await p.expectAsIfAllRanHere();
  });

  it.skipIf(lacks('make'))(
    'a node that comes back with older results replaces no newer ones',
    async () => {
      const p = await mesh.project(LETTERS);
      const job = await p.start('n1');
      mesh.freeze('n1');
      await job.line('echo older >> results.txt; make -s');
      await p.run('n2', 'echo newer >> results.txt; echo 2 > a; make -s');
      await mesh.mend();
      await job.end();
      expect(sortedLines(p.text('results.txt'))).toEqual(['0', 'newer', 'older']);
      expect(p.text('app')).toBe('2\n1\n');
    },
  );

  /** So many files take a round long enough to be killed in the middle of them. */
  const MANY = 150;
  const eachFile = (line: string): string => `for i in {1..${MANY}}; do ${line}; done`;

  it.each(['here', 'n1'] as const)(
    'no line is lost or doubled if the daemon %s is killed while a round merges files',
    async (killed) => {
      const p = await mesh.project(LETTERS);
      await p.here.line(`mkdir d; ${eachFile('echo 0 > d/$i')}`);
      const job = await p.start('n1');
      await job.line(`${eachFile('echo there >> d/$i')}; echo there > x`);
      await p.here.line(`${eachFile('echo here >> d/$i')}; echo here > y; rm c`);
      const first = join(killed === 'here' ? p.root : job.folder, 'd/1');
      const before = statSync(first).size;
      const ended = job.end();
      // A look without a pause: `until` would let the round finish.
      await expect.poll(() => statSync(first).size, { interval: 1 }).not.toBe(before);
      await mesh.restart(killed, 'killed');
      await ended;
      await p.run('n1', eachFile('echo later >> d/$i'));
      await p.settle();
      const lines = (root: string): Record<string, string[]> =>
        Object.fromEntries(
          Object.entries(contentsOf(root)).map(([path, text]) => [path, sortedLines(text)]),
        );
      expect(lines(p.root)).toEqual(lines(p.one));
      expect(
        p.results.flatMap(({ changes }) => [...changes.conflicts, ...changes.held_back]),
      ).toEqual([]);
    },
  );

  it('an edit here and a result there both stay if the agreed state is lost during a command', async () => {
    const p = await mesh.project(LETTERS);
    const job = await p.start('n1');
    await job.line('echo result > r');
    await mesh.node('here').crash();
    await p.here.line('echo 2 > a');
    rmSync(join(mesh.node('here').home, 'workspaces/projects'), { recursive: true });
    await mesh.mend();
    await job.end();
    await p.settle();
    // With the state, the origin may have forgotten that a job ran in the tree.
    if (p.text('r') === null) await p.must('apply', jobToApply(p));
    expect(p.text('a')).toBe('2\n');
    expect(p.text('r')).toBe('result\n');
    expect(p.text('b')).toBe('1\n');
    await p.expectAlike();
  });

  it("a live job's stash is here before the edits that it took away are gone here", async () => {
    const p = await mesh.project(LETTERS);
    await p.here.line('echo mine >> a; echo new > u');
    const job = await p.start('n1', LIVE);
    await job.line('git stash -uq');
    await expect.poll(() => p.text('u'), { interval: 1 }).toBeNull();
    await mesh.node('here').crash();
    // The third parent of a stash has its untracked files.
    expect(await p.here.only('git show stash^3:u')).toBe('new\n');
  });
});

describe('commits and stashes', () => {
  it('two commits, one after the other, are both in the branch', async () => {
    const p = await inProcess.project(LETTERS);
    for (const file of ['a', 'b'])
      await p.run('n1', `echo 2 >> ${file} && git commit -qm "change ${file}" ${file}`);
    expect(await p.log()).toEqual(['change b', 'change a', 'start']);
    await p.expectAsIfAllRanHere();
  });

  it('a commit there leaves an index here that knows its files as unchanged', async () => {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', 'echo 2 >> a; git commit -qam two');
    await p.here.only('git diff-index --quiet HEAD');
    await p.expectAsIfAllRanHere();
  });

  it('a commit there is not reverted by `git add` here meanwhile and a commit afterwards', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.line('echo 2 >> a; git commit -qam fix');
    await p.here.line('echo new > d; git add d');
    await job.end();
    await p.here.line("git commit -qm 'add d'");
    expect(await p.log()).toEqual(['add d', 'fix', 'start']);
    await p.expectAsIfAllRanHere();
  });

  it('a commit there comes home after `git gc` here', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.line('echo 2 >> a; git commit -qam fix');
    await p.here.line('git gc -q');
    await job.end();
    expect(await p.log()).toEqual(['fix', 'start']);
    await p.expectAsIfAllRanHere();
  });

  it('a file that a commit there removed can be made anew here', async () => {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', "git rm -q b; git commit -qm 'without b'");
    await p.here.line('echo new > b');
    await p.expectAsIfAllRanHere();
    expect(await p.log()).toEqual(['without b', 'start']);
    expect(p.notices).toEqual([]);
  });

  it('of two commits made at once on two nodes, the later goes on top of the other, with a notice of its new hash', async () => {
    const p = await mesh.project(LETTERS);
    const [first, second] = await onBothNodes(p);
    await first.line('echo 2 >> a; git commit -qam one');
    await second.line('echo 2 >> b; git commit -qam two');
    const old = await second.only('git rev-parse HEAD');
    await first.end();
    const told = (await second.end()).notices.join('\n');
    expect(await p.log()).toEqual(['two', 'one', 'start']);
    for (const hash of [old, await p.here.only('git rev-parse HEAD')])
      expect(told).toContain(hash.slice(0, 7));
    await p.expectAsIfAllRanHere();
  });

  it('stashes made at once on two nodes are both in the list', async () => {
    const p = await inProcess.project(LETTERS);
    const [first, second] = await onBothNodes(p);
    await first.line('echo first >> a; git stash -q');
    await second.line('echo second >> b; git stash -q');
    await first.end();
    await second.end();
    const shown = await p.here.only('for i in 0 1; do git stash show -p stash@{$i}; done');
    expect(shown.match(/^\+[a-z]+$/gm)).toEqual(['+second', '+first']);
    await p.expectAsIfAllRanHere();
  });

  it('tags, packed refs, and a branch whose name becomes a folder follow from node to node', async () => {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', 'git tag -a -m t v1; git branch x; git pack-refs --all');
    await p.run('n2', 'git branch -d x; git branch x/y; git checkout -q x/y');
    await p.expectAsIfAllRanHere();
  });

  it('entries of the index there that name files of .git or above the project do not come home', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    const add = 'git update-index --add --cacheinfo 100755,$(git rev-parse :a),$name';
    await job.only(
      `for name in .-/x .gis/hooks/post-checkout; do ${add}; done; echo new > d; git add d`,
    );
    // Git refuses to write such names, so they replace harmless ones that sort at the same place.
    const index = join(job.folder, '.git/index');
    const checksumBytes = 20;
    const entries = readFileSync(index, 'latin1')
      .slice(0, -checksumBytes)
      .replace('.-/x', '../x')
      .replace('.gis/', '.git/');
    const bytes = Buffer.from(entries, 'latin1');
    writeFileSync(index, Buffer.concat([bytes, createHash('sha1').update(bytes).digest()]));
    await job.end();
    expect(sortedLines(await p.here.only('git ls-files; git restore .'))).toEqual(
      [...Object.keys(LETTERS), 'd'].toSorted(),
    );
    expect(
      ['.git/hooks/post-checkout', '../x'].filter((path) => existsSync(join(p.root, path))),
    ).toEqual([]);
  });
});

describe('branches and work trees', () => {
  it('`git checkout -` goes back to the branch that was left on the other side', async () => {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', 'git checkout -q -b side; echo 2 > a; git commit -qam two');
    await p.here.line('git checkout -q -');
    const { stdout, alone } = await p.run(
      'n1',
      'git checkout -q -; git branch --show-current; git checkout -q --detach; git status',
    );
    expect(stdout).toBe(alone.stdout);
    await p.expectAsIfAllRanHere();
  });

  it("of a job's work on main, only the commit comes home before `apply` if the user has gone to another branch", async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.only('git branch other');
    const job = await p.start('n1');
    await job.only('echo 2 > a; git commit -qam there; echo 3 >> a; echo x > x; git add x');
    await p.here.only('git checkout -q other');
    await inProcess.roundsPass();
    await job.end();
    expect(await p.here.only('git status -sb; cat a; git log -1 --format=%s main')).toBe(
      '## other\n1\nthere\n',
    );
    await p.expectAlike();
    await p.here.only('git checkout -q main');
    await p.must('apply', job.id);
    expect(await p.here.only('git status -s; cat a')).toBe(' M a\nA  x\n2\n3\n');
  });

  it("a formatter's changes wait for `apply` if the user has gone to another commit", async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.only(
      'git checkout -qb other; perl -pi -e s/^1$/other/ lines.txt; git rm -q c; git commit -qam o; git checkout -q main',
    );
    const job = await p.start('n1');
    await job.only('perl -pi -e s/^9$/fmt/ lines.txt; echo fmt > c');
    await p.here.only('git checkout -q other');
    await inProcess.roundsPass();
    await job.end();
    expect(await p.here.only('git status -sb; git checkout -q main')).toBe('## other\n');
    await p.must('apply', job.id);
    expect(p.text('c')).toBe('fmt\n');
  });

  it("a formatter's changes come home if the user has only begun a new branch", async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.only('echo fmt > b');
    await p.here.only('git checkout -qb new');
    await job.end();
    expect(p.text('b')).toBe('fmt\n');
  });
});

describe('git at work', () => {
  const CLASH =
    'git checkout -qb side; echo side > a; git commit -qam side; git checkout -q main; echo main | tee a > b; git commit -qam main';

  it('a rebase that has stopped there with a notice comes home once the next command finishes it', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line(CLASH);
    expect((await p.run('n1', 'git rebase side')).notices.join('\n')).toContain('rebase');
    await p.run('n1', 'echo both > a; git add a; git rebase --continue');
    expect(await p.log()).toEqual(['main', 'side', 'start']);
    await p.expectAsIfAllRanHere();
  });

  it('a rebase that stopped there brings no conflict marks here', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line(`${CLASH}; git checkout -q side`);
    await p.run('n1', 'git rebase main');
    expect(await p.here.only('git status -sb; cat a')).toBe('## side\nside\n');
    await p.run('n1', 'git rebase --abort');
  });

  it('a rebase that stopped there can be aborted by the next command', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line(`${CLASH}; git checkout -q side`);
    await p.run('n1', 'git rebase main');
    await p.run('n1', 'git rebase --abort');
    await p.expectAsIfAllRanHere();
  });

  it.each(['grep a a', 'git status && grep a a', 'git status; (grep a a)'])(
    '`%s` is refused, with the way out, while a bisect is open there',
    async (line) => {
      const p = await inProcess.project(LETTERS);
      await p.play('n1', 'git bisect start');
      await p.here.only('echo broken > a');
      await expect(p.play('n1', line)).rejects.toThrow(/bisect.*run --on n1 -- git status/);
      await p.play('n1', 'git bisect reset');
    },
  );

  it('an interactive shell starts while a bisect is open there', async () => {
    const p = await inProcess.project(LETTERS);
    await p.play('n1', 'git bisect start');
    const { ended } = await p.submit('n1', 'sh -i < /dev/null');
    expect(await ended).toMatchObject({ return_code: 0 });
    await p.play('n1', 'git bisect reset');
  });

  it('a bisect that is open there goes on by git, which may run any program', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line('for f in x y z; do touch $f; git add $f; git commit -qm $f; done');
    await p.run('n1', 'git bisect start HEAD HEAD~3');
    const { stdout } = await p.run('n1', 'git bisect run sh -c "! test -f y" | tail -n 5');
    expect(stdout).toMatch(/^ +y \| 0$/m);
    await p.run('n1', 'git bisect reset');
  });

  it('during a rebase here, commands get the files and their results come home', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line(`${CLASH}; git checkout -q side`);
    await p.run('n1', 'true');
    await p.here.line('git rebase main');
    await p.here.line('echo both > a');
    await p.run('n1', 'cat a b > x');
    expect(p.text('x')).toBe('both\nmain\n');
    await p.here.line('git add a; git rebase --continue');
    await p.expectAsIfAllRanHere();
    await p.expectAlike();
  });

  it('no half of a checkout comes home from a live job while index.lock exists', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.line(
      'git checkout -qb other; echo 2 > a; echo 2 > b; git commit -qam o; git checkout -q main',
    );
    const job = await p.start('n1', LIVE);
    await job.only('touch .git/index.lock; echo 2 > a');
    await inProcess.roundsPass();
    expect(p.text('a')).toBe('1\n');
    await job.only('echo 1 > a; rm .git/index.lock');
    await job.line('git checkout -q other');
    await job.end();
    await p.expectAsIfAllRanHere();
  });

  it('an index.lock that a cancelled job left keeps no files from the next one', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.only('touch .git/index.lock');
    await job.cancel();
    await p.here.line('echo 2 > a');
    await p.run('n1', 'git commit -qam two');
    await p.expectAsIfAllRanHere();
  });
});

describe('build folders', () => {
  async function buildHereAndOnMac() {
    const p = await inProcess.project(BUILT);
    await p.here.line('make -s');
    const line = 'echo 2 >> src/a.txt; make -s; mkdir gen; echo r > gen/report; echo l > run.log';
    const { changes, notices } = await p.run('mac', line);
    return { p, changes, notices };
  }

  const heldBackIn = (p: PlayedProject): string[] =>
    p.results.flatMap(({ changes }) => changes.held_back);

  it.skipIf(lacks('make'))('build folders stay with their platform', async () => {
    const { p, changes, notices } = await buildHereAndOnMac();
    expect(changes.left_there.map(({ path }) => path)).toEqual(['build']);
    expect(notices.join('\n')).toContain('build');
    await expectFreshBuilds(p, 'here', 'mac');
    expect(heldBackIn(p)).toEqual([]);
  });

  it.skipIf(lacks('make'))(
    'reports and logs of a build on another platform come home',
    async () => {
      const { p } = await buildHereAndOnMac();
      expect(p.text('gen/report')).toBe('r\n');
      expect(p.text('run.log')).toBe('l\n');
    },
  );

  it.skipIf(lacks('make'))(
    'a build folder stays here if that of another platform is deleted',
    async () => {
      const { p } = await buildHereAndOnMac();
      await p.run('mac', 'rm -rf build');
      expect(p.text('build/app')).toContain('CODE linux');
      expect(heldBackIn(p)).toEqual([]);
    },
  );

  it.skipIf(lacks('make'))(
    'build folders are stale on no side after sources were edited, moved and deleted on the other one',
    async () => {
      const p = await inProcess.project(BUILT);
      const job = await p.start('mac');
      await job.line('echo 2 >> src/a.txt');
      await p.here.line('make -s');
      await job.end();
      await expectFreshBuilds(p, 'here', 'mac');
      await p.run('mac', 'mv notes/n1 src/b.txt; make -s clean; make -s');
      await expectFreshBuilds(p, 'here', 'mac');
      await p.here.line('rm src/c.txt; make -s clean; make -s');
      await expectFreshBuilds(p, 'here', 'mac');
    },
  );

  async function buildOnBothSidesAtOnce() {
    const p = await inProcess.project(BUILT);
    await p.here.line('make -s');
    const job = await p.start('n1');
    await job.line('echo 2 >> src/a.txt; make -s; mkdir gen; echo t > gen/t');
    await p.here.line('echo 2 >> src/b.txt; make -s; mkdir -p gen; echo h > gen/h');
    const builtHere = contentsOf(join(p.root, 'build'));
    await job.end();
    return { p, builtHere };
  }

  it.skipIf(lacks('views', 'make'))(
    'the build folder here wins whole if both sides built at once',
    async () => {
      const { p, builtHere } = await buildOnBothSidesAtOnce();
      expect(contentsOf(join(p.root, 'build'))).toEqual(builtHere);
      await expectFreshBuilds(p, 'here');
    },
  );

  it.skipIf(lacks('views', 'make'))(
    'a folder of reports gets those of both sides if both built at once',
    async () => {
      const { p } = await buildOnBothSidesAtOnce();
      expect(p.text('gen/t')).toBe('t\n');
      expect(p.text('gen/h')).toBe('h\n');
    },
  );
});
