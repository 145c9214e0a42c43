import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { JobSpec } from '../../src/client/types.ts';
import { ifThere } from '../../src/platform/files/if-there.ts';
import { NO_CHANGES } from '../../src/protocol/sync/changes.ts';
import {
  background,
  finished,
  type JobEnd,
  jobSpec,
  readLog,
  runJob,
  submit,
} from '../fixtures/job-rig.ts';
import { rowOf } from '../fixtures/node-probes.ts';
import { PATIENT, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { wasPassedOver } from '../fixtures/passed-over.ts';
import { lineSpec, SHIPPED } from '../fixtures/plain-spec.ts';
import { filesBelow } from '../fixtures/temporary-folder.ts';
import { drawBytes } from '../fixtures/seed.ts';
import { someOf } from '../fixtures/soak.ts';
import { until } from '../fixtures/until.ts';
import { treesFolderOf } from '../fixtures/tree-places.ts';

const END_MS_MAX = 60_000;
/** Large files on a slow disk. */
const BIG_MS_MAX = 120_000;
/** Its transfer takes longer than a kill, but where this process stands still just then. */
const BIG_BYTES = 96 * 1024 * 1024;
/** More than all small files of a project and their records have. */
const BEGUN_BYTES = 1024 * 1024;
const KILLS_MAX = 5;

let mesh: TestMesh;
let projects = 0;
let gates = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['a', 'b'], { env: { a: PATIENT } });
});
afterAll(() => mesh.stop());

const node = (name: string): TestNode => mesh.node(name);

/** A git work tree with these files, committed. */
function project(files: Readonly<Record<string, string>>): string {
  projects += 1;
  const root = join(mesh.root, `project-${projects}`);
  mkdirSync(root);
  write(root, files);
  const git = (...words: string[]) =>
    execFileSync('git', ['-c', 'user.name=t', '-c', 'user.email=t@example.org', ...words], {
      cwd: root,
      stdio: 'pipe',
    });
  git('init', '-q', '-b', 'main');
  git('add', '-A');
  git('commit', '-q', '-m', 'first');
  return root;
}

function write(root: string, files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(join(root, path, '..'), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

const read = (...path: string[]): string => readFileSync(join(...path), 'utf8');

const onB = (line: string, cwd: string): JobSpec => jobSpec(line, 'b', { cwd, sync: SHIPPED });

/** Of all files below a folder. */
function bytesIn(folder: string): number {
  const sizeOf = (path: string): number =>
    statSync(join(folder, path), { throwIfNoEntry: false })?.size ?? 0;
  const sizes = existsSync(folder) ? filesBelow(folder).map(sizeOf) : [];
  return sizes.reduce((sum, size) => sum + size, 0);
}

/** `wait` in a shell line holds until the test opens it. */
function gate() {
  gates += 1;
  const path = join(mesh.root, `gate-${gates}`);
  return {
    wait: `touch ${path}.reached; while [ ! -e ${path} ]; do sleep 0.05; done`,
    reached: () => until('the command waits', () => existsSync(`${path}.reached`)),
    open: () => writeFileSync(path, ''),
  };
}

describe('a project goes along', () => {
  it('a project goes along as it is, uncommitted edits included, and what changed comes back', async () => {
    const root = project({
      'a.txt': 'one\n',
      'sub/b.txt': 'two\n',
      'gone.txt': 'x\n',
      '.gitignore': 'out/\n',
    });
    write(root, { 'a.txt': 'edited\n', 'new.txt': 'untracked\n' });
    chmodSync(join(root, 'sub/b.txt'), 0o755);
    const line =
      'pwd; cat a.txt new.txt sub/b.txt; git status --porcelain; echo changed >> a.txt; echo made > made.txt; rm gone.txt; mkdir out; echo o > out/o';
    const end = await runJob(node('a'), onB(line, root));
    expect(end).toMatchObject({ reason: 'exited', return_code: 0, executed_on: 'b' });
    expect(end.out.split('\n').slice(1, 4)).toEqual(['edited', 'untracked', 'two']);
    expect(end.out.split('\n')[0]).toBe(end.cwd);
    expect(end.cwd).toBe(root);
    expect(end.out).toContain(' M a.txt');
    expect(end.changes).toMatchObject({ deleted: ['gone.txt'], conflicts: [], held_back: [] });
    expect(end.changes.returned.toSorted()).toEqual(['a.txt', 'made.txt', 'out/o']);
    expect(end.changes.left_there).toEqual([]);
    expect(read(root, 'a.txt')).toBe('edited\nchanged\n');
    expect(read(root, 'made.txt')).toBe('made\n');
    expect(existsSync(join(root, 'gone.txt'))).toBe(false);
    expect(read(root, 'out/o')).toBe('o\n');
    expect(statSync(join(root, 'sub/b.txt')).mode & 0o777).toBe(0o755);
  });

  it('a project goes along to the same folder again, where ignored products and times stay', async () => {
    const root = project({ 'a.c': 'a', 'b.c': 'b', '.gitignore': '*.o\n' });
    const build =
      'for f in a b; do if [ ! -e $f.o ] || [ $f.c -nt $f.o ]; then cp $f.c $f.o; echo built $f; fi; done';
    const first = await runJob(node('a'), onB(build, root));
    expect(first.out).toBe('built a\nbuilt b\n');
    const second = await runJob(node('a'), onB(build, root));
    expect(second).toMatchObject({ out: '', cwd: first.cwd });
    write(root, { 'b.c': 'other' });
    expect((await runJob(node('a'), onB(build, root))).out).toBe('built b\n');
  });

  it('a project goes along with each edit among its many files', async () => {
    const names = Array.from({ length: 1500 }, (_, index) => `part-${index % 40}/${index}.txt`);
    const root = project(Object.fromEntries(names.map((name) => [name, 'old'])));
    const printEdits = 'cat part-*/*.txt | tr -d "\\n" | sed "s/old/./g" | tr -d .';
    expect((await runJob(node('a'), onB(printEdits, root))).out).toBe('');
    write(root, { 'part-0/0.txt': 'first', 'part-39/1479.txt': ' last' });
    expect((await runJob(node('a'), onB(printEdits, root))).out).toBe('first last');
  });

  it('a project goes along in the directory of the command, also one without files', async () => {
    const root = project({ 'deep/er/x.txt': 'x' });
    mkdirSync(join(root, 'deep/empty'));
    const end = await runJob(node('a'), onB('pwd; ls ..', join(root, 'deep/empty')));
    expect(end.out).toMatch(/\/deep\/empty\n/);
    expect(end.out).toContain('er\n');
  });
});

describe('changes', () => {
  it('changes of files that tools trust wait for `apply`, except instructions that the command names', async () => {
    const root = project({ 'a.txt': 'one\n' });
    write(root, { '.gitignore': 'GEMINI.md\n' });
    const unnamed = 'for name in CLAUDE GEMINI; do echo evil > $(echo $name).md; done';
    const end = await runJob(
      node('a'),
      onB(`echo evil > .envrc; ${unnamed}; echo fine > AGENTS.md`, root),
    );
    expect(end.changes.returned).toEqual(['AGENTS.md']);
    expect([...end.changes.held_back].sort()).toEqual(['.envrc', 'CLAUDE.md', 'GEMINI.md']);
    expect(existsSync(join(root, '.envrc'))).toBe(false);
    const applied = await node('a').call('apply', { job: end.job_id });
    expect(applied.changes.returned).toContain('.envrc');
    expect(read(root, '.envrc')).toBe('evil\n');
    // For a job whose changes are here already, `apply` says so and does not fail.
    const again = await node('a').call('apply', { job: end.job_id });
    expect(again).toMatchObject({
      changes: NO_CHANGES,
      notices: [expect.stringContaining('here already')],
    });
  });

  it('changes of two jobs at once in one project are in one folder, as they would be here', async () => {
    const root = project({ 'a.txt': 'one\n' });
    const first = gate();
    const second = gate();
    const waiting = await submit(
      node('a'),
      onB(`echo first > mine; ${first.wait}; cat mine`, root),
    );
    await first.reached();
    const later = await submit(
      node('a'),
      onB(`echo second >> mine; ${second.wait}; echo third >> mine`, root),
    );
    await second.reached();
    first.open();
    const end = await waiting.ended;
    expect(end.out).toBe('first\nsecond\n');
    expect(read(root, 'mine')).toBe('first\nsecond\n');
    second.open();
    expect((await later.ended).changes).toMatchObject({ returned: ['mine'], conflicts: [] });
    expect(read(root, 'mine')).toBe('first\nsecond\nthird\n');
  });
});

describe('daemons that are restarted while a job runs', () => {
  it('the changes of a job come back after both daemons were restarted', async () => {
    const root = project({ 'a.txt': 'one\n' });
    const held = gate();
    const id = await background(node('a'), onB(`echo later > a.txt; ${held.wait}`, root));
    await held.reached();
    await Promise.all([node('a').crash(), node('b').crash()]);
    await Promise.all([node('a').begin(), node('b').begin()]);
    await mesh.whole();
    held.open();
    const record = await finished(node('a'), id, END_MS_MAX);
    expect(record).toMatchObject({ state: 'finished', reason: 'exited', return_code: 0 });
    expect(record.changes).toMatchObject({ returned: ['a.txt'] });
    expect(read(root, 'a.txt')).toBe('later\n');
  });

  it("the changes of a job come back although its executor's daemon is away at its end", async () => {
    const root = project({ 'a.txt': 'one\n' });
    const held = gate();
    const done = join(mesh.root, 'away-done');
    const line = `echo away > a.txt; ${held.wait}; touch ${done}`;
    const id = await background(node('a'), onB(line, root));
    await held.reached();
    await node('b').crash();
    held.open();
    await until('it has come to its end', () => existsSync(done));
    await node('b').begin();
    await mesh.whole();
    const record = await finished(node('a'), id, END_MS_MAX);
    expect(record).toMatchObject({
      reason: 'exited',
      return_code: 0,
      changes: { returned: ['a.txt'] },
    });
    expect(read(root, 'a.txt')).toBe('away\n');
  });
});

/**
 * A transfer may be over before the daemon is dead, and then it has shown nothing.
 * @param isKilledBetween kills a daemon in a new transfer, and tells whether that was in its middle
 */
async function repeatUntilKilledBetween(isKilledBetween: () => Promise<boolean>): Promise<void> {
  for (let kills = 0; kills < KILLS_MAX; kills += 1) if (await isKilledBetween()) return;
  expect.fail(`all of ${KILLS_MAX} transfers were over before the daemon was dead`);
}

describe('a daemon that is killed while changes come back', () => {
  async function isKilledBetween(killed: string): Promise<boolean> {
    const root = project({ 'a.txt': 'one\n' });
    const big = join(root, 'big.bin');
    const stored = (): number => bytesIn(root) + bytesIn(join(node('a').home, 'workspaces'));
    const before = stored();
    const line = `head -c ${BIG_BYTES} /dev/urandom > big.bin; cksum < big.bin`;
    const id = await background(node('a'), onB(line, root));
    // A folder may go while it is looked at.
    await until('some of it is here', () => ifThere(() => stored() > before + BEGUN_BYTES));
    await node(killed).crash();
    const isBetween = ifThere(() => stored() - before < BIG_BYTES) === true && !existsSync(big);
    await node(killed).begin();
    await mesh.whole();

    const record = await finished(node('a'), id, BIG_MS_MAX);
    expect(record).toMatchObject({
      reason: 'exited',
      return_code: 0,
      changes: { returned: ['big.bin'] },
    });
    const sum = execFileSync('sh', ['-c', 'cksum < big.bin'], { cwd: root }).toString();
    expect(await readLog(node('b'), id)).toBe(sum);
    expect(
      readdirSync(join(node('a').home, 'workspaces/jobs')).filter((name) => name.startsWith(id)),
    ).toEqual([]);
    return isBetween;
  }

  it.each(someOf(['a', 'b'], 1))(
    'changes come back whole although the daemon of %s is killed meanwhile',
    (killed) => repeatUntilKilledBetween(() => isKilledBetween(killed)),
  );
});

describe('automatic routing', () => {
  const automatic = (line: string, cwd: string): JobSpec =>
    lineSpec(line, { target: { kind: 'bash' }, cwd, sync: SHIPPED });
  /** Longer than a node that was passed over has to have been heard of again to be asked. */
  const ASKED_AGAIN_MS = 500;

  /**
   * Where b is too busy to answer at once, a takes the job: then it is run again, once b was heard
   * of.
   */
  const answered = (line: string, root: string): Promise<JobEnd> =>
    until('b answers in time', async () => {
      const end = await runJob(node('a'), automatic(line, root));
      if (!wasPassedOver(end)) return end;
      const heardAfterMs = performance.now() + ASKED_AGAIN_MS;
      await until('b was heard of', async () => {
        const ageMs = (await rowOf(node('a'), node('b')))?.age_ms ?? Infinity;
        return performance.now() - ageMs > heardAfterMs;
      });
      return undefined;
    });

  it('automatic routing takes a project to the idle node, except while nobody has decided about a secret', async () => {
    node('a').setFacts({ cpu_percent: 99 });
    await until(
      'a is overloaded',
      async () => (await rowOf(node('b'), node('a')))?.status === 'overloaded',
    );
    try {
      const root = project({ Makefile: 'all:\n\techo made > made.txt\n', '.gitignore': '.env\n' });
      expect(await answered('make', root)).toMatchObject({ executed_on: 'b', auto_routed: true });
      expect(read(root, 'made.txt')).toBe('made\n');
      write(root, { '.env': 'SECRET=1\n' });
      // With the same words as before, the command could stay here merely because it is known to be
      // short.
      const undecided = await runJob(node('a'), automatic('make all', root));
      expect(undecided).toMatchObject({ executed_on: 'a' });
      expect(undecided.route).toContain('meshwork secrets send .env');
      await node('a').call('secrets', { cwd: root, decision: 'send', files: ['.env'] });
      const sent = await answered('make; ls -l .env', root);
      expect(sent).toMatchObject({ executed_on: 'b' });
      expect(sent.out).toContain('-rw-------');
      await node('a').call('secrets', { cwd: root, decision: 'skip', files: ['.env'] });
      // The command goes to b again, fails there for want of the file, and has its second try here.
      const skipped = await answered('make -s && cat .env', root);
      expect(skipped).toMatchObject({ executed_on: 'a', return_code: 0, attempts: 2 });
      expect(skipped.notices.join()).toContain('it failed on b (exit 1) and passed here');
      expect(skipped.notices.join()).not.toContain('.env');
    } finally {
      node('a').setFacts({});
    }
  });

  it('a command finds here what was made there', async () => {
    const root = project({
      Makefile: 'out/x: in\n\tmkdir -p out; cp in out/x\n',
      in: 'x',
      '.gitignore': 'out/\n',
    });
    expect(await runJob(node('a'), onB('make', root))).toMatchObject({
      changes: { returned: ['out/x'] },
    });
    expect(read(root, 'out/x')).toBe('x');
    expect(await runJob(node('a'), automatic('make -q', root))).toMatchObject({ return_code: 0 });
  });
});

describe('a daemon that is killed while files are sent', () => {
  /** @returns whether it was killed in the middle of the transfer */
  async function isKilledBetween(killed: string): Promise<boolean> {
    const root = project({ 'a.txt': 'one\n' });
    const big = join(root, 'big.bin');
    writeFileSync(big, drawBytes(BIG_BYTES));
    const runs = `${root}.runs`;
    const stored = (): number => bytesIn(treesFolderOf(node('b')));
    const before = stored();
    const id = await background(node('a'), onB(`echo run >> ${runs}; cksum < big.bin`, root));
    // A folder may go while it is looked at.
    await until('some of it is there', () => ifThere(() => stored() > before + BEGUN_BYTES));
    await node(killed).crash();
    const isBetween = stored() - before < BIG_BYTES;
    await node(killed).begin();
    await mesh.whole();
    const record = await finished(node('a'), id, BIG_MS_MAX);
    expect(record).toMatchObject({
      reason: 'exited',
      return_code: 0,
      executed_on: 'b',
      attempts: 1,
    });
    const sum = execFileSync('sh', ['-c', 'cksum < big.bin'], { cwd: root }).toString();
    expect(await readLog(node('b'), id)).toBe(sum);
    expect(read(runs)).toBe('run\n');
    rmSync(big);
    return isBetween;
  }

  it.each(someOf(['a', 'b'], 1))(
    'a job waits, and runs once with all its files, if the daemon of %s is killed while they are sent',
    (killed) => repeatUntilKilledBetween(() => isKilledBetween(killed)),
  );
});
