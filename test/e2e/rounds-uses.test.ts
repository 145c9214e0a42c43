/** What people do with a project on several machines, with the real programs. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, realpathSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { join, resolve } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { NodeId } from '../../src/util/ids.ts';
import { caselessDisk, lacksCaselessDisk } from '../fixtures/caseless-disk.ts';
import { filesOf, namesIn } from '../fixtures/folder-state.ts';
import { CALLERS_HOME } from '../fixtures/bare-machine.ts';
import { lacks } from '../fixtures/needs.ts';
import { PATIENT_LIMIT_S, sleepWords, startProgram } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { ownPort } from '../fixtures/own-port.ts';
import type { PlayedProject, ProjectFiles } from '../fixtures/played-project.ts';
import { RoundsInProcess, RoundsMesh, type Stage } from '../fixtures/rounds-mesh.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { LETTERS, rowsAt, Sqlite } from '../fixtures/small-projects.ts';
import { quoted } from '../fixtures/step-shell.ts';

const mesh = new RoundsMesh(['n1', 'n2', 'mac', 'apart']);
const inProcess = new RoundsInProcess();

/** Options of `map` for the two nodes that are like this one. */
const ON_ALIKE = ['--need', 'label:kind=alike'];
const C: ProjectFiles = {
  Makefile: `CC = $(if $(filter mac,$(PLATFORM)),aarch64-linux-gnu-gcc -static,gcc)
build/app: build/main.o build/version.o
\t@echo LINK; $(CC) -o $@ $^
build/%.o: %.c
\t@echo CC $<; mkdir -p build; $(CC) -DROOT='"$(CURDIR)"' -c -o $@ $<
`,
  '.gitignore': 'build/\n*.log\n',
  'main.c':
    '#include <stdio.h>\nextern int version;\nint main(int n, char **w) { n > 1 ? puts(ROOT) : printf("%d\\n", version); }\n',
  'version.c': 'int version = 1;\n',
};
const NEW_VERSION = "echo 'int version = 2;' > version.c";

describe('builds', () => {
  it.skipIf(lacks('views', 'gcc', 'make'))(
    'builds are not replaced by those of a node that began before an edit and ends last',
    async () => {
      const p = await inProcess.project(C);
      const slow = await p.start('n1');
      await slow.only('make');
      await p.here.only(NEW_VERSION);
      await (
        await p.submit('n2', 'make')
      ).ended;
      await slow.end();
      expect(await p.here.only('build/app; make >&2; build/app')).toBe('2\n2\n');
    },
  );

  it.for(['here', 'mac'] as const)(
    'builds of two platforms stay apart and warm, if %s builds first',
    async (first, { skip }) => {
      skip(lacks('aarch64-linux-gnu-gcc', 'qemu-aarch64', 'gcc', 'make'));
      const p = await mesh.project(C);
      const build = {
        here: (): Promise<string> => p.here.only('make -s; build/app'),
        mac: async (): Promise<string> =>
          (await (await p.submit('mac', 'make -s && qemu-aarch64 build/app')).ended).stdout,
      };
      const inTurn = async (): Promise<string[]> => [
        await build[first](),
        await build[first === 'mac' ? 'here' : 'mac'](),
      ];
      expect(await inTurn()).toEqual(Array(2).fill('CC main.c\nCC version.c\nLINK\n1\n'));
      expect(await inTurn()).toEqual(['1\n', '1\n']);
      await p.here.only(NEW_VERSION);
      expect(await inTurn()).toEqual(Array(2).fill('CC version.c\nLINK\n2\n'));
    },
  );

  it('builds of another platform come home with --out', async () => {
    const p = await inProcess.project(LETTERS);
    const line = 'mkdir build; printf "$MAGIC" > build/app; printf "$MAGIC" > build/main.o';
    const { changes } = await p.run('mac', line, { sync: { outputs: ['build/app'] } });
    expect(namesIn(join(p.root, 'build'))).toEqual(['app']);
    expect(changes.returned).toEqual(expect.arrayContaining(['build/app']));
  });

  it.skipIf(lacks('gcc', 'make'))(
    'builds of a node that has the project at another real path stay there, so that path is in nothing here',
    async () => {
      const p = await mesh.project(C);
      const there = await p.run('apart', 'make >&2; build/app root');
      expect(there.stdout).not.toBe(`${p.root}\n`);
      expect(there.changes.left_there.map(({ path }) => path)).toEqual(['build']);
      expect(await p.here.only('make >&2; build/app root')).toBe(`${p.root}\n`);
      expect((await p.run('apart', 'make -s; build/app root')).stdout).toBe(there.stdout);
    },
  );

  it('builds of cargo on a node with another real path do not make `cargo run` here use that path', async ({
    skip,
  }) => {
    skip(lacks('cargo'));
    const p = await mesh.project({
      'Cargo.toml': '[package]\nname="app"\nversion="0.1.0"\nedition="2021"\n',
      'Cargo.lock': 'version = 3\n[[package]]\nname = "app"\nversion = "0.1.0"\n',
      'src/main.rs': 'fn main(){println!("{}", env!("CARGO_MANIFEST_DIR"))}\n',
      '.gitignore': 'target/\n',
    });
    const line = `HOME=${quoted(CALLERS_HOME)} PATH=${quoted(process.env['PATH'] ?? '')} cargo run -q --offline`;
    expect((await (await p.submit('apart', line)).ended).return_code).toBe(0);
    expect(await p.here.only(line)).toBe(`${p.root}\n`);
  });
});

describe('commands that overlap', () => {
  it('`apply` of a command that timed out overwrites and deletes nothing that the next one wrote', async () => {
    const p = await mesh.project(LETTERS);
    const job = await p.start('n1', { timeout_ms: PATIENT_LIMIT_S * 1000 });
    await job.only('echo first > a; echo first > b; rm old.txt');
    const { reason, changes } = await until('the job times out', () => p.results[0]);
    expect(reason).toBe('timeout');
    expect(changes.held_back.toSorted()).toEqual(['a', 'b', 'old.txt']);
    await p.run('n1', 'echo second > a; echo second > old.txt');
    expect((await p.cli('apply', job.id)).code).toBe(1);
    expect(p.text('a')).toBe('second\n');
    expect(p.text('b')).toBe('first\n');
    expect(p.text('old.txt')).toBe('second\n');
    expect(await p.must('diff', job.id)).toContain('+first');
  });

  it.each(['results.txt', 'run.log'])(
    '`map` on two nodes appends each of its lines to %s',
    async (file) => {
      const p = await mesh.project(LETTERS);
      const words = Array.from({ length: 12 }, (_, at) => `line${at}`);
      await p.must('map', ...ON_ALIKE, '--', `echo {} >> ${file}`, ':::', ...words);
      expect(
        p
          .text(file)
          ?.match(/line\d+/g)
          ?.toSorted(),
      ).toEqual(words.toSorted());
    },
  );

  it('`map` on two nodes exits with 125 if rows of an ignored database are lost', async () => {
    const p = await mesh.project({
      '.gitignore': '*.db\n',
      'insert.mjs': `import { DatabaseSync } from 'node:sqlite';
        const db = new DatabaseSync('rows.db', { timeout: 60_000 });
        db.exec('create table if not exists items (id); insert into items values (' + process.argv[2] + ')');`,
    });
    const items = Array.from({ length: 8 }, (_, at) => String(at));
    const words = ['map', '-j8', ...ON_ALIKE, '--', 'node insert.mjs {}', ':::', ...items];
    expect(await p.cli(...words)).toMatchObject({
      code: 125,
      stderr: expect.stringMatching(/rows\.db.*--on NODE/),
    });
  });

  it('`diff` and `undo` after a `map` on two nodes take all its items, and nothing from before it', async () => {
    const p = await mesh.project(LETTERS);
    await p.run('n1', 'echo before > all.txt');
    const words = Array.from({ length: 12 }, (_, at) => `item${at}`);
    const made = (): string[] => words.filter((word) => p.text(`${word}.txt`) !== null);
    await p.must(
      'map',
      '-j3',
      ...ON_ALIKE,
      '--',
      'echo {} | tee {}.txt >> all.txt',
      ':::',
      ...words,
    );
    expect((await p.must('diff')).match(/^\+\+\+ b\/item/gm)).toHaveLength(words.length);
    const [, batch = ''] = /apply (\w+)/.exec(await p.must('undo')) ?? [];
    expect(made()).toEqual([]);
    expect(p.text('all.txt')).toBe('before\n');
    await p.must('apply', batch);
    expect(made()).toEqual(words);
    expect(p.text('all.txt')?.match(/item/g)?.length).toEqual(words.length);
  });

  it.each([
    ['a restart here', (): Promise<void> => mesh.restart('here', 'in order')],
    ['a restart there', (): Promise<void> => mesh.restart('n1', 'in order')],
    ['a quiet while', (): Promise<void> => mesh.roundsPass()],
  ])(
    'the result of a long command stays if it writes a file after a short one, with %s between',
    async (_, between) => {
      const p = await mesh.project(LETTERS);
      const long = await p.start('n1');
      await p.run('n1', 'echo short > results.txt');
      await between();
      await long.line('echo long > results.txt');
      await long.end();
      expect(p.text('results.txt')).toBe('long\n');
      await p.expectAsIfAllRanHere();
    },
  );

  it('`apply` of a commit that has come home changes nothing, even after `git add`, `git gc` and a commit here', async () => {
    const p = await inProcess.project(LETTERS);
    const { job_id: id, changes } = await p.run('n1', 'echo 2 > a; git commit -qam there');
    expect(changes.returned).toEqual(expect.arrayContaining(['a']));
    expect(changes.held_back).toEqual([]);
    await p.here.line('echo 2 > b; git add b; git gc -q; git commit -qm here');
    await p.must('apply', id);
    await p.here.line('echo 2 > c; git commit -qam next');
    expect(await p.log()).toEqual(['next', 'here', 'there', 'start']);
    await p.expectAsIfAllRanHere();
  });

  it.skipIf(lacks('sqlite3'))(
    'a server here that has dev.db open loses no later commit to a command that adds a row',
    async () => {
      const p = await inProcess.project({ ...LETTERS, '.gitignore': 'dev.db*\n*.log\n' });
      const server = await (await Sqlite.open(p.here)).add(5);
      const { notices, return_code: code } = await (
        await p.submit('n1', `sqlite3 dev.db "insert into t values('there')"`)
      ).ended;
      expect(code).toBe(0);
      expect(notices.join('\n')).toContain('dev.db');
      await server.add(2);
      await p.settle();
      await (await server.add(3)).close();
      await p.settle();
      expect(await rowsAt(p, p.here)).toBe(10);
    },
  );
});

describe.skipIf(lacks('mount namespaces'))('a node that shows the project by a link', () => {
  it('a node that shows the project by a link keeps the edits and commits that somebody made in its tree for `apply`', async () => {
    const p = await mesh.project(LETTERS);
    await p.run('apart', 'true');
    await p.stranger('apart', 'echo 2 > a; git commit -qam theirs; echo edited > b');
    const { stdout } = await p.run('apart', 'cat a b');
    expect(stdout).toBe('1\n1\n');
    expect(p.text('b')).toBe('1\n');
    await p.must('apply', p.jobsToApply[0] ?? 'no notice names a job');
    expect(await p.log()).toEqual(['theirs', 'start']);
    expect(await p.here.only('git status -s; cat a b')).toBe(' M b\n2\nedited\n');
  });
});

describe('hard links', () => {
  it('hard links that were made here are one file there, or the command does not run there', async () => {
    const p = await mesh.project(LETTERS);
    await p.here.line('ln a twin');
    const { stdout, reason } = await p.play('n1', 'echo new > a; cat twin');
    const refused = { reason: 'refused', stdout: '', twin: '1\n' };
    const ran = { reason: 'exited', stdout: 'new\n', twin: 'new\n' };
    expect({ reason, stdout, twin: p.text('twin') }).toEqual(reason === 'refused' ? refused : ran);
  });

  it('hard links that a command made are one file for the next command', async () => {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', 'ln a twin');
    expect((await p.run('n1', 'echo new > a; cat twin')).stdout).toBe('new\n');
    await p.expectAsIfAllRanHere();
  });
});

describe('a disk here that ignores case', () => {
  const BOOT = { 'boot.c': 'c\n', 'boot.S': 'source\n', '.gitignore': '*.log\n' };
  const isSkipped = lacksCaselessDisk();

  it.skipIf(isSkipped)(
    'a disk here that ignores case takes a change of spelling there as a rename',
    async () => {
      const p = await mesh.project(BOOT, join(await caselessDisk(), 'project'));
      const { changes } = await p.run('n1', 'mv boot.c Boot.c');
      expect(namesIn(p.root).filter((name) => name.endsWith('.c'))).toEqual(['Boot.c']);
      expect(changes.conflicts).toEqual([]);
      expect((await p.run('n1', 'ls *.c; cat Boot.c')).stdout).toBe('Boot.c\nc\n');
    },
  );

  it.skipIf(isSkipped)(
    'a new boot.s beside boot.S stays there, with a notice, if the disk here ignores case',
    async () => {
      const p = await inProcess.project(BOOT, join(await caselessDisk(), 'project'));
      expect((await p.run('n1', 'echo made > boot.s')).notices.join('\n')).toContain('boot.s');
      expect((await p.run('n1', 'cat boot.S boot.s')).stdout).toBe('source\nmade\n');
      expect(p.text('boot.S')).toBe('source\n');
    },
  );
});

describe('`undo`', () => {
  const TEN_LINES = Array.from({ length: 10 }, (_, at) => `line  ${at}\n`).join('');
  const SOURCES: ProjectFiles = {
    ...LETTERS,
    'src/main.c': TEN_LINES,
    'src/old/x.c': 'x  \n',
    'src/old/deep/y.c': 'y  \n',
  };
  const JOBS = [
    ['a formatter', "perl -pi -e 's/ +/ / if $. <= 3; close ARGV if eof' src/main.c src/old/x.c"],
    ['`rm -r src/old`', 'rm -r src/old'],
    ['`git commit -a`', 'git commit -qam there'],
  ] as const;

  async function withWork(stage: Stage): Promise<PlayedProject> {
    const p = await stage.project(SOURCES);
    await p.here.line(
      'echo uncommitted >> src/old/x.c; echo untracked > src/old/new; chmod 755 src/old/deep/y.c',
    );
    return p;
  }

  it.each(JOBS)('`undo` after %s leaves the project as it was, here and there', async (_, line) => {
    const p = await withWork(mesh);
    const before = await p.stateOf(p.root);
    await p.run('n1', line);
    expect(await p.stateOf(p.root)).not.toEqual(before);
    await p.must('undo');
    expect(await p.stateOf(p.root)).toEqual(before);
    await p.expectAlike();
  });

  it.each(JOBS)('`undo` after %s and an edit here keeps that edit', async (_, line) => {
    const p = await withWork(inProcess);
    const before = await p.stateOf(p.root);
    const { job_id: id } = await p.run('n1', line);
    await p.here.only("perl -pi -e 's/.*/edited/ if eof' src/main.c");
    await p.must('undo', id);
    expect(p.text('src/main.c')).toBe(TEN_LINES.replace('line  9', 'edited'));
    await p.here.only("perl -pi -e 's/.*/line  9/ if eof' src/main.c");
    expect(await p.stateOf(p.root)).toEqual(before);
  });

  it('`undo` exits with 1, and keeps the edit, if the same line was changed here since', async () => {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', 'echo there | tee a > b');
    await p.here.only('echo mine > a');
    expect((await p.cli('undo')).code).toBe(1);
    expect(p.text('a')).toBe('mine\n');
    expect(p.text('b')).toBe('1\n');
  });
});

describe('`diff`', () => {
  it('`diff` shows the last job that changed sources, without its products, as a patch that git takes back', async () => {
    const p = await inProcess.project(LETTERS);
    await p.run('n1', 'echo earlier > c');
    const before = await p.stateOf(p.root, (path) => path !== 'app');
    await p.run('n2', 'echo 2 > a; rm b; echo new > n; chmod 755 old.txt; echo product > app');
    await p.run('n1', 'cat a');
    const patch = await p.must('diff');
    expect(patch).not.toMatch(/earlier|product/);
    await p.here.only(`printf %s ${quoted(patch)} | git apply -R`);
    expect(await p.stateOf(p.root, (path) => path !== 'app')).toEqual(before);
  });

  it('`diff` shows an earlier job that it is given', async () => {
    const p = await inProcess.project(LETTERS);
    const { job_id: earlier } = await p.run('n1', 'echo earlier > c');
    await p.run('n2', 'echo 2 > a');
    expect(await p.must('diff', earlier)).toContain('-1\n+earlier\n');
  });
});

describe('commands that keep running', () => {
  it('`tail -f` here follows a log that a command there keeps open', async () => {
    const p = await inProcess.project({ ...LETTERS, 'run.log': 'old\n' });
    const tail = startProgram('tail', ['-f', 'run.log'], { cwd: p.root });
    onTestFinished(() => void tail.child.kill());
    const job = await p.start('n1');
    let all = 'old\n';
    for (const line of ['one\n', 'two\n']) {
      await job.appendAndKeepOpen('run.log', line);
      all += line;
      await until(`tail prints ${line}`, () => tail.stdoutSoFar().toString() === all);
    }
    await job.end();
  });

  it('`run --live` brings a file home, and gets the answer, before it ends', async () => {
    const p = await mesh.project(LETTERS);
    const line = 'echo question > a; until grep -q answer b; do sleep 0.1; done; cat b';
    const running = p.startCli(['run', '--on', 'n1', '--live', '--', line]);
    onTestFinished(() => void running.child.kill());
    await until('the file is here', () => p.text('a') === 'question\n');
    await p.here.only('echo answer > b');
    const { code, stdout } = await running.done;
    expect(code).toBe(0);
    expect(stdout.toString()).toBe('answer\n');
  });

  it('`vite` there is live in both directions without being told', async () => {
    const p = await mesh.project({
      'index.html': '<script type="module" src="/main.js"></script>\n',
      'main.js': 'alert("old")\n',
    });
    const port = await ownPort();
    const vite = resolve('node_modules/.bin/vite');
    const { handle, ended } = await p.submit(
      'n1',
      `${quoted(vite)} --host 127.0.0.1 --port ${port} --strictPort`,
    );
    const served = (): Promise<string> =>
      fetch(`http://127.0.0.1:${port}/main.js`).then((answer) => answer.text(), String);
    await expect.poll(served).toContain('"old"');
    await p.here.only(`echo 'alert("new")' > main.js`);
    await expect.poll(served).toContain('"new"');
    await p.stranger('n1', 'echo generated > routes.js');
    await until(
      'a file that was written there is here',
      () => p.text('routes.js') === 'generated\n',
    );
    handle.cancel();
    expect((await ended).changes.held_back).toEqual([]);
  });
});

describe('private trees', () => {
  const cleanBesideOtherJob = sharedRun(async () => {
    const p = await mesh.project(LETTERS);
    const other = await p.start('n1');
    await other.line('mkdir build; echo warm > build/x');
    const { stdout: listed } = await p.run('n1', 'ls; echo 2 > a', { sync: { clean: true } });
    const editHere = p.text('a');
    const productInSharedTree = await other.only('cat build/x');
    await other.end();
    await p.expectAsIfAllRanHere();
    return { listed, editHere, productInSharedTree };
  });

  it('--clean sees no ignored files', async () => {
    expect((await cleanBesideOtherJob()).listed).not.toContain('build');
  });

  it('--clean brings its changes home', async () => {
    expect((await cleanBesideOtherJob()).editHere).toBe('2\n');
  });

  it('--clean leaves the ignored files of the shared tree alone', async () => {
    expect((await cleanBesideOtherJob()).productInSharedTree).toBe('warm\n');
  });

  it('--no-return brings nothing home, not even with a live job or a later one on that node', async () => {
    const p = await mesh.project(LETTERS);
    const other = await p.start('n1', { sync: { live: true } });
    const job = await p.start('n1', { sync: { returns: false } });
    await job.only('echo 2 > a; rm b; git commit -qam private; echo x > app; echo one >> run.log');
    await other.round();
    expect(await other.only('cat a b')).toBe('1\n1\n');
    expect((await job.end()).changes).toMatchObject({ returned: [], deleted: [], held_back: [] });
    await other.end();
    await p.expectAsIfAllRanHere();
  });

  it("the second copy of a slow --idempotent job wins, and its files replace the first one's", async () => {
    const p = await mesh.project(LETTERS);
    // Each copy of the item `last` asks this server for its role, so the first one is the slow one.
    const roles = ['slow', 'quick'];
    const server = createServer((socket) => socket.end(`${roles.shift()}\n`)).listen(
      0,
      '127.0.0.1',
    );
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const ask = `read role < /dev/tcp/127.0.0.1/${(server.address() as AddressInfo).port}`;
    const line = `role=quick; [ {} != last ] || ${ask}; echo $role > {}.txt; [ $role = quick ] || ${sleepWords()}`;
    await p.must('map', '--idempotent', ...ON_ALIKE, '--', line, ':::', 'w', 'x', 'y', 'z', 'last');
    expect(roles).toEqual([]);
    expect(p.text('last.txt')).toBe('quick\n');
    expect(p.text('w.txt')).toBe('quick\n');
    for (const node of ['n1', 'n2'] as const)
      expect((await p.play(node, 'cat last.txt')).stdout).toBe('quick\n');
    expect(p.text('last.txt')).toBe('quick\n');
  });

  it.each(['lost the race', 'lost its link'])(
    'the private tree of a second copy that %s is free again, and nothing of it comes home',
    async (fate) => {
      const p = await mesh.project(LETTERS);
      // A second copy is a job that avoids the node of the first.
      const nodeOfFirstCopy = 'a'.repeat(52) as NodeId;
      const copy = await p.start('n1', { idempotent: true, avoid: [nodeOfFirstCopy] });
      await copy.only('echo loser > loser.txt');
      const trees = join(mesh.node('n1').home, 'workspaces');
      const isKept = (): boolean =>
        spawnSync('find', [trees, '-path', '*/2.slot/uncollected']).stdout.length > 0;
      expect(isKept()).toBe(true);
      if (fate === 'lost its link') await mesh.node('n1').crash();
      await copy.cancel();
      await mesh.mend();
      await until('the tree may be used again or removed', () => !isKept());
      expect(p.text('loser.txt')).toBeNull();
    },
  );
});

describe('what a command on a node cannot do to this machine', () => {
  const write = (paths: readonly string[]): string =>
    `for f in ${paths.join(' ')}; do mkdir -p "$(dirname $f)"; echo '# there' > $f; done`;
  const UNLESS_NAMED = [
    'lefthook.yml',
    '.pre-commit-config.yaml',
    '.cursorrules',
    'CLAUDE.local.md',
  ];

  it('a command on a node cannot place files that make programs run here, while Makefiles and package.json come', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.only(
      'git config core.hooksPath tools/hooks; git config include.path ../shared.gitconfig',
    );
    const held = [
      'tools/hooks/pre-commit',
      'shared.gitconfig',
      'opencode.json',
      'mise.toml',
      'sub/app.code-workspace',
      ...UNLESS_NAMED,
    ];
    const job = await p.start('n1');
    await job.only(`${write([...held, 'Makefile'])}; echo {} > package.json`);
    const { changes } = await job.end();
    expect(held.filter((path) => p.text(path) !== null)).toEqual([]);
    expect(changes.held_back).toEqual(expect.arrayContaining(held));
    expect(p.text('Makefile')).toBe('# there\n');
    expect(p.text('package.json')).toBe('{}\n');
  });

  it.each(UNLESS_NAMED)(
    'the protected file %s comes home if the command names it',
    async (path) => {
      const p = await inProcess.project(LETTERS);
      await p.run('n1', `touch ${path}`);
      expect(p.text(path)).toBe('');
    },
  );

  it('a command on a node cannot place a bare repository in a folder of any name', async () => {
    const p = await inProcess.project(LETTERS);
    const job = await p.start('n1');
    await job.only(
      'git init -q --bare --template= docs/store; git -C docs/store config core.pager cat',
    );
    expect((await job.end()).changes.held_back.join('\n')).toContain('docs/store');
    expect(
      await p.here.only('cd docs/store 2>/dev/null || :; git rev-parse --is-bare-repository'),
    ).toBe('false\n');
  });

  it('a command on a node cannot place a link that leads out of the project through another link', async () => {
    const p = await inProcess.project(LETTERS);
    const { notices } = await p.run(
      'n1',
      'mkdir -p x/y/z; ln -s ../../.. x/y/z/up; ln -s x/y/z/up/.. out; echo 2 > a',
    );
    const links = [...filesOf(p.root)]
      .filter(([, { kind }]) => kind === 'link')
      .map(([path]) => join(p.root, path));
    const targets = links
      .filter((link) => existsSync(link))
      .map((link) => realpathSync.native(link));
    expect(targets.filter((target) => !`${target}/`.startsWith(`${p.root}/`))).toEqual([]);
    expect(p.text('a')).toBe('2\n');
    expect(notices.join('\n')).toMatch(/\bout\b/);
  });

  it('a command on a node cannot delete most sources by calling them ignored', async () => {
    const p = await inProcess.project(LETTERS);
    await p.here.only('mkdir work; for i in {1..12}; do echo $i > work/$i; done');
    const job = await p.start('n1');
    await job.only(
      "mkdir -p .git/info; echo '*' | tee -a .gitignore >> .git/info/exclude; rm -r work",
    );
    await job.end();
    await p.settle();
    expect(namesIn(join(p.root, 'work'))).toHaveLength(12);
  });

  it('a command on a node cannot hide a file that runs things behind many others and a commit in the notice of held changes', async () => {
    const p = await inProcess.project(LETTERS);
    const line = `for i in {1..40}; do echo $i > .a$i; done; ${write(['.vscode/tasks.json'])}; git add -A; git commit -qm many`;
    const told = (await p.runCancelled('n1', line)).notices.join('\n');
    expect(told).toContain('.vscode/tasks.json');
    expect(told).not.toContain('.git/objects');
  });

  it('a command on a node cannot get a secret because a committed .meshwork.toml includes it: only the user can send it', async () => {
    const p = await mesh.project({
      ...LETTERS,
      '.gitignore': '.env\n',
      '.meshwork.toml': '[ship]\ninclude = [".env"]\n',
    });
    await p.here.only('echo SECRET=1 > .env');
    const { stdout, notices } = await p.play('n1', 'cat .env');
    expect(stdout).toBe('');
    expect(notices.join('\n')).toContain('.env');
    expect((await p.play('n1', 'cat .env', { sync: { include: ['.env'] } })).stdout).toBe(
      'SECRET=1\n',
    );
  });
});
