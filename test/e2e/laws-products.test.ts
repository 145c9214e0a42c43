/**
 * Products are never lost to a unit or a bound, and a tool's record of them is never older than
 * they are.
 */
import { existsSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { until } from '../fixtures/until.ts';
import type { NodeName, ProjectFiles } from '../fixtures/played-project.ts';
import { touchAt } from '../fixtures/portable-lines.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';

const mesh = new RoundsMesh(['n1', 'n2', 'apart']);
const inProcess = new RoundsInProcess();

const DAY_MS = 86_400_000;
const LARGE_BYTES = 70_000_000;
const WRITE_LARGE = `head -c ${LARGE_BYTES} /dev/zero > out/result.dat`;
const WITH_PROGRAM = 'mkdir out; printf "$MAGIC" > out/program';

describe.skipIf(lacks('views'))('a folder that holds a program', () => {
  it('a folder that holds a program gets the results of all items of a map over two nodes', async () => {
    const p = await mesh.project({ '.gitignore': 'build\n' });
    await p.here.only('mkdir build; cp /bin/echo build/sim');
    const items = Array.from({ length: 12 }, (_, at) => String(at + 1));
    await p.must(
      'map',
      '--need',
      'label:kind=alike',
      '--',
      'build/sim {} > build/r{}.txt',
      ':::',
      ...items,
    );
    expect(items.map((item) => p.text(`build/r${item}.txt`))).toEqual(
      items.map((item) => `${item}\n`),
    );
  });

  it('a folder that holds a program gets what two nodes wrote into it at once', async () => {
    const p = await inProcess.project({ '.gitignore': 'out\n' });
    await p.here.line(WITH_PROGRAM);
    const jobs = [await p.start('n1'), await p.start('n2')];
    for (const job of jobs) await job.line(`echo ${job.name} > out/${job.name}.txt`);
    for (const job of jobs) await job.end();
    await p.expectAsIfAllRanHere();
  });

  it('a folder that holds a program gets a large result while notes are saved in it here', async () => {
    const p = await inProcess.project({ '.gitignore': 'out\n' });
    await p.here.only(WITH_PROGRAM);
    const job = await p.start('n1');
    await job.only(WRITE_LARGE);
    await p.here.only('echo mine > out/notes.txt');
    expect((await job.end()).changes.conflicts).toEqual([]);
    expect(p.text('out/notes.txt')).toBe('mine\n');
    expect(statSync(join(p.root, 'out/result.dat')).size).toEqual(LARGE_BYTES);
  });

  async function buildProgramOnBothSides() {
    const p = await inProcess.project({ '.gitignore': 'out\n' });
    await p.here.only(WITH_PROGRAM);
    const job = await p.start('n1');
    await job.only(`echo there >> out/program; ${WRITE_LARGE}`);
    await p.here.only('echo here >> out/program');
    const { changes } = await job.end();
    return { p, job, changes };
  }

  it('a folder that holds a program stays whole if both sides built the program', async () => {
    const { p, changes } = await buildProgramOnBothSides();
    expect(changes.conflicts).toEqual(['out']);
    expect(await p.here.only('ls out')).toBe('program\n');
  });

  it('`apply` brings a folder with a program that has lost a conflict, with its large result', async () => {
    const { p, job } = await buildProgramOnBothSides();
    await p.must('apply', job.id, 'out');
    expect(statSync(join(p.root, 'out/result.dat')).size).toBe(LARGE_BYTES);
  });
});

describe("a tool's record", () => {
  /** Like `tsc --incremental`, it builds only if its record is not of this source. */
  const buildWith = (record: string): string =>
    `mkdir -p dist ${dirname(record)}; cmp -s a.ts ${record} || { cp a.ts dist/a.js; cp a.ts ${record}; }; cat dist/a.js`;
  const IGNORED = 'dist\nnative\nnode_modules\n.cache\n.gradle\n*.tsbuildinfo\n';
  const SOURCES = { '.gitignore': IGNORED, 'a.ts': 'first\n' };
  const INSTALLED = { '.meshwork.toml': '[prepare]\nrun = false\n', 'node_modules/a/index.js': '' };
  const NATIVE = { 'native/addon': '\x7fELF' };

  it.each<{ record: string; node: NodeName; given: string; more: ProjectFiles }>([
    { record: '.gradle/8.5/history', node: 'n1', given: 'only sources', more: {} },
    { record: '.cache/any', node: 'n1', given: 'only sources', more: {} },
    { record: 'node_modules/.cache/any', node: 'n1', given: 'packages', more: INSTALLED },
    { record: 'node_modules/.cache/any', node: 'mac', given: 'packages', more: INSTALLED },
    { record: 'node_modules/.tmp/a.tsbuildinfo', node: 'mac', given: 'packages', more: INSTALLED },
    { record: 'a.tsbuildinfo', node: 'mac', given: 'machine code beside dist', more: NATIVE },
    {
      record: 'a.tsbuildinfo',
      node: 'mac',
      given: 'machine code in dist',
      more: { 'dist/addon': '\x7fELF' },
    },
    {
      record: 'a.tsbuildinfo',
      node: 'n1',
      given: 'a left-out dist',
      more: { '.meshworkignore': 'dist\n' },
    },
  ])(
    "a tool's record in $record keeps no reverted edit on $node, in a project with $given",
    async ({ record, node, more }) => {
      const p = await inProcess.project({ ...SOURCES, ...more });
      const build = buildWith(record);
      const there = async (): Promise<string> => (await p.run(node, build)).stdout;
      expect(await there()).toBe('first\n');
      expect(await p.here.only(`echo second > a.ts; ${build}`)).toBe('second\n');
      await p.here.only('git checkout -q a.ts');
      expect(await there()).toBe('first\n');
      expect(await p.here.only(`echo second > a.ts; ${build}`)).toBe('second\n');
      expect(await there()).toBe('second\n');
    },
  );

  it("of a tool's folder, only its record is dropped on both sides if both wrote it", async () => {
    const p = await mesh.project({
      ...SOURCES,
      '.gradle/gradle.properties': 'mine\n',
      '.gradle/8.5/a': 'old',
    });
    const job = await p.start('n1');
    await job.only('echo there > .gradle/8.5/b');
    await p.here.only('echo here > .gradle/8.5/c');
    expect((await job.end()).changes.conflicts).toEqual([]);
    expect(await p.here.only('find .gradle -type f')).toBe('.gradle/gradle.properties\n');
    expect((await p.play('n1', 'find .gradle -type f')).stdout).toBe('.gradle/gradle.properties\n');
  });

  it("a recent cache here, which may be a tool's record of a changed product, is removed with a way back", async () => {
    const p = await inProcess.project({
      ...SOURCES,
      ...INSTALLED,
      'dist/a.js': 'old',
      'node_modules/.cache/new': 'new',
    });
    await p.here.only(
      `echo old > node_modules/.cache/download; ${touchAt(Date.now() - DAY_MS)} node_modules/.cache/download`,
    );
    const { job_id: job } = await p.run('mac', 'cp a.ts dist/a.js');
    expect(await p.here.only('ls node_modules/.cache')).toBe('download\n');
    await p.must('undo', job);
    expect(p.text('node_modules/.cache/new')).toBe('new');
  });

  const LAST_FAILED = '.pytest_cache/v/cache/lastfailed';

  /** A job edits a source. It, the user and a second job each write pytest's record in turn. */
  async function writeFailedTestsInTurn() {
    const p = await inProcess.project({ ...NATIVE, ...SOURCES });
    const mark =
      'mkdir -p .pytest_cache/v/cache; echo "*" > .pytest_cache/.gitignore; touch .pytest_cache/CACHEDIR.TAG';
    await p.run('mac', `${mark}; echo job1 > ${LAST_FAILED}; echo edited > a.ts`);
    await p.here.only(`echo user > ${LAST_FAILED}`);
    const second = await p.play('mac', `cat ${LAST_FAILED}; echo job2 > ${LAST_FAILED}`);
    return { p, foundBySecondJob: second.stdout };
  }

  it("pytest's record of the tests that failed goes to a node of another platform", async () => {
    expect((await writeFailedTestsInTurn()).foundBySecondJob).toBe('user\n');
  });

  it("`undo` passes over a job that has changed only pytest's record of the tests that failed", async () => {
    const { p } = await writeFailedTestsInTurn();
    await p.must('undo');
    expect(p.text(LAST_FAILED)).toBe('job2\n');
    expect(p.text('a.ts')).toBe('first\n');
  });
});

describe('dependencies', () => {
  it("dependencies have pnpm's state with the real path of each side", async () => {
    const p = await mesh.project({ '.gitignore': 'node_modules\n', 'node_modules/a/index.js': '' });
    const state = 'node_modules/.pnpm-workspace-state-v1.json';
    const ofFolder = 'printf \'{"%s": 1, "%s/lib": 2}\' "$(pwd -P)" "$(pwd -P)"';
    await p.here.only(`${ofFolder} > ${state}`);
    expect((await p.play('apart', `${ofFolder} | cmp - ${state}; echo >> ${state}`)).code).toBe(0);
    await p.here.only(`${ofFolder} | cmp - ${state}`);
  });

  it('dependencies that `[ship] ignored` names pass only between nodes of one platform', async () => {
    const p = await inProcess.project({
      '.gitignore': 'node_modules\nthird_party\n',
      '.meshwork.toml': '[ship]\nignored = ["node_modules", "third_party"]\n',
      'node_modules/a': 'mine',
      'third_party/b': 'mine',
    });
    const list = 'find . -name "[ab]"  | sort';
    const other = await p.play(
      'mac',
      `${list}; mkdir node_modules third_party; echo | tee node_modules/a > third_party/b`,
    );
    expect(other.code).toBe(0);
    expect(other.stdout).toBe('');
    expect(other.notices.join()).toContain('[ship] ignored');
    expect(p.text('node_modules/a')).toBe('mine');
    expect(p.text('third_party/b')).toBe('mine');
    expect((await p.play('n1', 'cat node_modules/a third_party/b')).stdout).toBe('minemine');
  });
});

describe('what stays on a node', () => {
  it('what stays on a node keeps its tree from being removed as spare, until it is gone', async () => {
    const p = await inProcess.project({ '.gitignore': 'runs\n', '.meshworkignore': 'runs\n' });
    const removeSpare = () =>
      inProcess.node('n2').ask((api) => api.call('workspaces_rm', { names: [] }));
    await p.run('n2', 'mkdir runs; echo weights > runs/model');
    await p.run('n2', 'true');
    const model = join(p.treeOn('n2'), 'runs/model');
    await removeSpare();
    expect(existsSync(model)).toBe(true);
    await p.run('n2', 'rm -r runs');
    await until(
      'the tree is removed',
      async () => (await removeSpare()) && !existsSync(p.treeOn('n2')),
    );
  });

  it('what stays on a node replaces a build here by --out only with a way back', async () => {
    const p = await inProcess.project({ '.gitignore': 'out\n' });
    await p.here.only(`${WITH_PROGRAM}; echo mine > out/result.dat`);
    const line = `${WITH_PROGRAM}; echo theirs > out/result.dat`;
    const { job_id: job } = await p.play('mac', line, { sync: { outputs: ['out/result.dat'] } });
    expect(p.text('out/result.dat')).toBe('theirs\n');
    await p.must('undo', job);
    expect(p.text('out/result.dat')).toBe('mine\n');
  });
});
