/** Files that programs have open, mapped or locked while a round runs, with the real programs. */
import { closeSync, existsSync, openSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { until } from '../fixtures/until.ts';
import { LIVE, type Place, type PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess, RoundsMesh, type Stage } from '../fixtures/rounds-mesh.ts';
import { insertRows } from '../fixtures/small-projects.ts';

const mesh = new RoundsMesh(['n1']);
const inProcess = new RoundsInProcess();

/** Runs a line as a job, and not in the one folder. */
const runThere = async (p: PlayedProject, line: string) => (await p.submit('n1', line)).ended;

describe('a file that is open in a build folder', () => {
  const CMAKE_PROJECT = {
    '.gitignore': 'build/\n',
    'main.c': 'int main(void) { return 0; }\n',
    'CMakeLists.txt': [
      'cmake_minimum_required(VERSION 3.10)',
      'project(app C)',
      'enable_testing()',
      'add_executable(app main.c)',
      'add_test(NAME quick COMMAND app)',
      'add_test(NAME endless COMMAND sh -c "touch testing; exec sleep 600")',
      '',
    ].join('\n'),
  };

  it.skipIf(lacks('views', 'cmake', 'cc', 'make'))(
    'a file that is open in a build folder keeps no build from going there or coming home while ctest runs',
    async () => {
      const p = await mesh.project(CMAKE_PROJECT);
      await p.here.only('cmake -S . -B build && cmake --build build');
      await runThere(p, 'true');
      await p.submit('n1', 'cd build && ctest -R endless');
      await until('ctest runs', () => existsSync(join(p.treeOn('n1'), 'build/testing')));

      await p.here.only('perl -pi -e s/0/1/ main.c && cmake --build build');
      const broken = await runThere(p, 'build/app');
      expect(broken.return_code).toBe(1);
      expect(broken.notices.filter((one) => one.includes('older'))).toEqual([]);

      await runThere(p, 'perl -pi -e s/1/7/ main.c && cmake --build build');
      expect(await p.here.only('build/app || echo $?')).toBe('7\n');
    },
  );

  const build = (version: string): string =>
    `mkdir -p build; printf "$MAGIC ${version}" > build/app`;

  it.skipIf(lacks('views')).each([
    {
      why: 'was changed on both sides',
      open: 'build/report',
      alsoHere: 'echo here > build/report',
    },
    { why: 'is the state of a build tool', open: 'build/.ninja_log', alsoHere: 'true' },
  ])(
    'a new build stays here, with a notice, while a file in its folder is open there that $why',
    async ({ open, alsoHere }) => {
      const p = await inProcess.project({ '.gitignore': 'build/\n' });
      await p.here.only(build('old'));
      const job = await p.start('n1');
      await job.appendAndKeepOpen(open, 'there\n');
      await p.here.only(`${build('new')}; ${alsoHere}`);
      const { stdout, notices } = await runThere(p, 'tail -c 3 build/app');
      expect(stdout).toBe('old');
      expect(notices.join('\n')).toMatch(
        new RegExp(
          `build/app.* missing or older on n1, since a program there is writing to ${open}`,
        ),
      );
      await job.close(open);
      await job.end();
      expect((await runThere(p, 'tail -c 3 build/app')).stdout).toBe('new');
    },
  );
});

describe('a starting command', () => {
  it('a starting command is told of a file that it does not get since something else is in its place there', async () => {
    const p = await inProcess.project({ a: 'a\n' });
    await runThere(p, 'mkfifo data');
    await p.here.only('echo new > data');
    expect((await runThere(p, 'true')).notices).toContainEqual(
      expect.stringMatching(/^data is missing or older on n1/),
    );
  });

  it('a starting command is told of a log that a server here keeps open, but not to run again', async () => {
    const p = await inProcess.project({ '.gitignore': '*.log\n' });
    await p.here.appendAndKeepOpen('dev.log', 'started\n');
    await runThere(p, 'echo tested >> dev.log');
    await p.here.appendAndKeepOpen('dev.log', 'served\n');
    expect((await runThere(p, 'echo tested >> dev.log')).notices).toContain(
      'dev.log is missing or older on n1, since a program here is writing to it',
    );
  });

  it('a starting command is told of a deletion that has to wait for a writer there', async () => {
    const p = await inProcess.project({ a: 'a\n' });
    const job = await p.start('n1');
    await job.appendAndKeepOpen('a', '');
    await p.here.only('rm a');
    expect((await runThere(p, 'true')).notices).toContainEqual(
      expect.stringMatching(/^a is missing or older on n1/),
    );
  });
});

// macOS does not tell whether a mapping can be written.
describe.skipIf(lacks('Linux', 'python3'))(
  'a file that is written through a mapping, whose descriptor is closed',
  () => {
    const WRITER = readFileSync(join(import.meta.dirname, '../fixtures/write-mapped.py'), 'utf8');
    const SIZES = [
      ['small', 4096],
      ['large', 3_000_000],
    ] as const;

    const projectWith = (stage: Stage, bytes: number): Promise<PlayedProject> =>
      stage.project({ 'write.py': WRITER, result: '.'.repeat(bytes) });

    async function mapResult({ shell }: Place) {
      await shell.startHelper('python3 write.py result');
      return {
        write: async (word: string): Promise<void> => {
          await shell.tellHelper(word);
          expect(await shell.helperSays()).toBe('written');
        },
        end: () => shell.endHelper('quit'),
      };
    }

    const firstWordThere = async (p: PlayedProject): Promise<string> =>
      (await runThere(p, 'head -c 4 result')).stdout;

    it.each(SIZES)(
      'a file that is written through a mapping without a descriptor goes there as it is now, while it is mapped and afterwards (%s)',
      async (_, bytes) => {
        const p = await projectWith(inProcess, bytes);
        const mapped = await mapResult(p.here);
        for (const word of ['1111', '2222', '3333']) {
          await mapped.write(word);
          expect(await firstWordThere(p)).toBe(word);
        }
        await mapped.write('last');
        await mapped.end();
        expect(await firstWordThere(p)).toBe('last');
      },
    );

    it.each(SIZES)(
      'a file that is written through a mapping without a descriptor comes home as the program left it (%s)',
      async (_, bytes) => {
        const p = await projectWith(inProcess, bytes);
        const job = await p.start('n1', LIVE);
        const mapped = await mapResult(job);
        await mapped.write('half');
        await job.round();
        expect(p.text('result')?.slice(0, 4)).toBe('....');
        await mapped.write('full');
        await mapped.end();
        await job.end();
        expect(p.text('result')?.slice(0, 4)).toBe('full');
      },
    );

    it.each(SIZES)(
      'a file that is written through a mapping without a descriptor is read again after a restart of the daemon (%s)',
      async (_, bytes) => {
        const p = await projectWith(mesh, bytes);
        const mapped = await mapResult(p.here);
        await mapped.write('half');
        for (let runs = 0; runs < 2; runs++) expect(await firstWordThere(p)).toBe('half');
        await mapped.write('full');
        await mapped.end();
        await mesh.restart('here', 'in order');
        expect(await firstWordThere(p)).toBe('full');
      },
    );
  },
);

describe.skipIf(lacks('sqlite3'))('a database that was written in place', () => {
  const FILL = `create table t(x); ${insertRows(3000, 200)}`;
  const CHANGE = `sqlite3 store 'delete from t where rowid > 100; vacuum'`;

  /**
   * Begins a transaction in a reader that keeps little in memory.
   * @returns what asks it for the rows and the health
   */
  async function beginReading(
    { shell }: Place,
    file: string,
  ): Promise<() => Promise<string | null>> {
    await shell.startHelper(`sqlite3 -readonly ${file} 2>&1`);
    const ask = async (sql: string): Promise<string | null> => {
      await shell.tellHelper(sql);
      return shell.helperSays();
    };
    expect(await ask('pragma cache_size = 1; begin; select rowid from t limit 1;')).toBe('1');
    return () => ask('select count(*), (select * from pragma_integrity_check) from t;');
  }

  const rowsOf = async (place: Place): Promise<string> =>
    place.only(`sqlite3 store 'select count(*) from t'`);

  it.each([
    ['a source', ''],
    ['an ignored file', 'store\n'],
  ])(
    'a database that was written in place comes home as a new file, so that a reader here keeps its version (%s)',
    async (_, ignored) => {
      const p = await inProcess.project({ '.gitignore': ignored });
      await p.here.only(`sqlite3 store '${FILL}'`);
      await runThere(p, 'true');
      const read = await beginReading(p.here, 'store');
      await runThere(p, CHANGE);
      expect(await read()).toBe('3000|ok');
      expect(await rowsOf(p.here)).toBe('100\n');
    },
  );

  it('a database that was written in place goes there as a new file, so that a reader there keeps its version', async () => {
    const p = await inProcess.project({});
    await p.here.only(`sqlite3 store '${FILL}'`);
    const job = await p.start('n1');
    const read = await beginReading(job, 'store');
    await p.here.only(CHANGE);
    await job.round();
    expect(await read()).toBe('3000|ok');
    expect(await rowsOf(job)).toBe('100\n');
  });

  it.skipIf(lacks('views'))(
    'a database that was written in place waits for a reader that shares its -shm, also in a build folder',
    async () => {
      const p = await inProcess.project({ '.gitignore': 'build/\n' });
      await p.here.only(
        `mkdir build; cd build; printf "$MAGIC" > app; sqlite3 store 'pragma journal_mode=wal; ${FILL}'`,
      );
      await runThere(p, 'true');
      const read = await beginReading(p.here, 'build/store');
      const { changes } = await runThere(p, `cd build; ${CHANGE}`);
      expect(await read()).toBe('3000|ok');
      expect(changes.held_back).toContain('build/store');
    },
  );

  it('a database that was written in place is replaced whole in a format that meshwork does not know', async () => {
    const p = await mesh.project({ table: 'HEAD\0\0\0\0old' });
    await runThere(p, 'true');
    const reader = openSync(join(p.root, 'table'), 'r');
    onTestFinished(() => closeSync(reader));
    await runThere(p, 'printf new | dd of=table bs=1 seek=8 conv=notrunc status=none');
    expect(readFileSync(reader, 'latin1')).toBe('HEAD\0\0\0\0old');
    expect(p.text('table')).toBe('HEAD\0\0\0\0new');
  });
});
