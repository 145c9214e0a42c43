/**
 * `meshwork workspaces check` walks a project and its trees afresh, and gives each difference its
 * reason.
 */
import {
  linkSync,
  mkdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { CheckReport } from '../../src/protocol/sync/check.ts';
import { checkWorkspaces, differencesIn } from '../fixtures/workspaces-check.ts';
import { lacks } from '../fixtures/needs.ts';
import type { PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';

const mesh = new RoundsMesh(['n1']);
const inProcess = new RoundsInProcess();

async function check(
  project: PlayedProject,
  ...words: string[]
): Promise<{ code: number; lines: string[] }> {
  const { code, stdout } = await project.cli('workspaces', 'check', ...words, '--json');
  return { code, lines: differencesIn(JSON.parse(stdout) as CheckReport, () => true) };
}

/** As `check`, for nodes in this process, and without a process of the command line. */
async function listed(project: PlayedProject): Promise<string[]> {
  return differencesIn(await checkWorkspaces(inProcess.node('here'), project.root), () => true);
}

/** Changes a file's content, and leaves its size and its time of modification as they were. */
function tamperWith(file: string, text: string): void {
  const { atime, mtimeMs } = statSync(file);
  writeFileSync(file, text);
  utimesSync(file, atime, mtimeMs / 1000);
}

it('a project and its tree have no difference after a command', async () => {
  const project = await mesh.project({ 'a.txt': 'a', 'src/b.txt': 'b' });
  await project.run('n1', 'echo c > c.txt');
  expect(await project.must('workspaces', 'check')).toBe('n1: 4 files alike, no difference\n');
});

it('each difference that a rule makes is listed with that rule, and folders are summed up', async () => {
  const project = await inProcess.project({
    '.gitignore': '.env\n__pycache__/\nbuild/\n',
    '.meshworkignore': 'logs/\n',
  });
  await project.here.only(
    'echo KEY=1 > .env; mkdir __pycache__; echo x > __pycache__/a.pyc; mkfifo pipe',
  );
  symlinkSync(dirname(project.root), join(project.root, 'outside'));
  await project.play(
    'mac',
    'mkdir -p logs/old build; echo 1 > logs/1; echo 22 > logs/old/2; printf "$MAGIC%64s" > build/app',
  );
  expect(await check(project)).toEqual({
    code: 0,
    lines: [
      'mac: .env, here, secret',
      'mac: build, there, other_place',
      'mac: logs, there, ignore_file',
      'mac: outside, here, outward',
      'mac: pipe, here, special',
      'mac: __pycache__, here, cache',
    ],
  });
  const text = await project.must('workspaces', 'check', 'mac');
  expect(text).toContain('6 differences, each with a reason');
  expect(text).toMatch(/only there +logs \(2 files, 5 B\) +left out by \.meshworkignore/);
});

it('edits made here since the last command are no fault, and the next command removes the difference', async () => {
  const project = await inProcess.project({
    'edited.txt': 'old',
    'deleted.txt': 'old',
    'same-size.txt': 'old',
  });
  await project.run('n1', 'true');
  await project.here.line(
    'echo new > edited.txt; rm deleted.txt; mkdir -p new/deep; touch new/1 new/deep/2',
  );
  tamperWith(join(project.root, 'same-size.txt'), 'new');
  expect(await check(project)).toEqual({
    code: 0,
    lines: [
      'n1: deleted.txt, there, changed_here',
      'n1: edited.txt, both, changed_here',
      'n1: new, here, changed_here',
      'n1: same-size.txt, both, changed_here',
    ],
  });
  await project.run('n1', 'true');
  expect(await check(project)).toEqual({ code: 0, lines: [] });
});

it('what a running command has written is no fault', async () => {
  const project = await inProcess.project({});
  const job = await project.start('n1');
  await job.line('echo half > result.txt');
  expect(await check(project)).toEqual({ code: 0, lines: ['n1: result.txt, there, not_home_yet'] });
  await job.end();
  await project.expectAsIfAllRanHere();
});

it('a tree that changed without a command makes the check exit with 1, and the next command mends it', async () => {
  const project = await inProcess.project({ 'a.txt': 'right', 'gone.txt': 'right' });
  await project.run('n1', 'true');
  tamperWith(join(project.treeOn('n1'), 'a.txt'), 'wrong');
  await project.stranger('n1', 'rm gone.txt; echo x > stray.txt');
  expect(await check(project)).toEqual({
    code: 1,
    lines: [
      'n1: a.txt, both, no reason',
      'n1: gone.txt, here, no reason',
      'n1: stray.txt, there, no reason',
    ],
  });
  expect((await project.cli('workspaces', 'check')).stdout).toMatch(
    /3 without a reason\n +differs +a\.txt +NO REASON/,
  );
  expect((await project.run('n1', 'cat a.txt gone.txt')).stdout).toBe('rightright');
  expect(project.text('a.txt')).toBe('right');
  expect(await check(project)).toEqual({ code: 0, lines: [] });
});

// On macOS, the scan before a command does not rely on the watcher.
it.skipIf(lacks('Linux'))(
  'a change here that the file watcher misses makes the check exit with 1, and the next command sends it',
  async () => {
    const lock = JSON.stringify({ name: 'p', lockfileVersion: 3, packages: { '': {} } });
    const project = await mesh.project({
      '.gitignore': 'node_modules/\n',
      'package.json': '{}',
      'package-lock.json': lock,
    });
    const installed = join(project.root, 'node_modules/left-pad/index.js');
    const inStore = join(dirname(project.root), 'store.js');
    mkdirSync(dirname(installed), { recursive: true });
    // Each scan reads a few small files again, and would see the change.
    const padding = ' '.repeat(300_000);
    writeFileSync(inStore, `old${padding}`);
    utimesSync(inStore, 1e9, 1e9);
    linkSync(inStore, installed);
    await project.play('n1', 'true');
    await project.settle();
    writeFileSync(inStore, `new${padding}`);
    expect(await check(project)).toEqual({
      code: 1,
      lines: ['n1: node_modules/left-pad/index.js, both, no reason'],
    });
    await project.play('n1', 'true');
    expect(
      readFileSync(join(project.treeOn('n1'), 'node_modules/left-pad/index.js'), 'utf8').trim(),
    ).toBe('new');
    expect(await check(project)).toEqual({ code: 0, lines: [] });
  },
);

it("a clone's .git on just one side is a fault unless a rule or a change here explains it", async () => {
  const project = await inProcess.project({
    '.gitignore': 'ext/\n',
    '.meshworkignore': 'ext/kept/.git\n',
  });
  await project.here.only(
    'mkdir -p ext/kept ext/fake/.git ext/late; touch ext/kept/1 ext/fake/1 ext/late/1',
  );
  await project.here.only('git init -q ext/kept');
  await project.run('n1', 'git worktree add -q ext/linked');
  const byRule = [
    'n1: ext/fake/.git, here, git_stays',
    'n1: ext/kept/.git, here, git_stays',
    'n1: ext/linked/.git, there, git_stays',
  ];
  expect(await check(project)).toEqual({ code: 0, lines: byRule });
  await project.stranger('n1', 'git init -q ext/late');
  expect(await check(project)).toEqual({
    code: 1,
    lines: ['n1: ext/late/.git, there, no reason', ...byRule],
  });
  await project.stranger('n1', 'rm -rf ext/late/.git');
  await project.here.only('git init -q ext/late');
  expect((await check(project)).lines).toContain('n1: ext/late/.git, here, changed_here');
  await project.run('n1', 'true');
  expect(await check(project)).toEqual({ code: 0, lines: byRule });
});

describe('git', () => {
  const COMMIT = 'git commit -q --allow-empty -m new';

  it.each([
    [COMMIT, 'refs/heads/main, both'],
    ['git tag v1', 'refs/tags/v1, there'],
    ['git branch -qD side', 'refs/heads/side, here'],
    ['git checkout -q --detach', 'HEAD, both'],
    ['git rm -q --cached a', 'index, both'],
    ['echo 2 > a; git stash -q', 'refs/stash, there'],
  ])('`%s` in a tree without a command is a fault, until the next command', async (line, found) => {
    const project = await inProcess.project({ a: '1' });
    await project.here.only('git branch side');
    await project.run('n1', 'true');
    await project.stranger('n1', line);
    expect(await listed(project)).toEqual([`n1: .git/${found}, no reason`]);
    await project.run('n1', 'true');
    expect(await listed(project)).toEqual([]);
  });

  it('a commit has a reason while it is on its way, in either direction', async () => {
    const project = await inProcess.project({});
    await project.run('n2', 'true');
    const job = await project.start('n1');
    await job.only(COMMIT);
    expect(await listed(project)).toEqual(['n1: .git/refs/heads/main, both, not_home_yet']);
    await job.end();
    expect(await listed(project)).toEqual(['n2: .git/refs/heads/main, both, changed_here']);
  });

  it('a commit that waits for a bisect here has that as its reason', async () => {
    const project = await inProcess.project({});
    const job = await project.start('n1');
    await job.only(COMMIT);
    await project.here.only('git bisect start');
    await job.end();
    expect(await listed(project)).toEqual(['n1: .git/refs/heads/main, both, rebase']);
  });

  it('refs and entries of the index that rounds never carry are no fault', async () => {
    const project = await inProcess.project({});
    await project.here.only('echo left > .meshworkignore; touch left; git add -N left');
    await project.run('n1', 'git update-ref refs/runs/1 HEAD');
    expect(await listed(project)).toEqual([
      'n1: left, here, ignore_file',
      'n1: .git/index, both, never_travels',
      'n1: .git/refs/runs/1, there, never_travels',
    ]);
  });

  it('a clone that travels is compared like the repository around it', async () => {
    const project = await inProcess.project({ '.gitignore': 'ext/\n' });
    await project.run('n1', `git init -q -b main ext/lib; cd ext/lib; ${COMMIT}`);
    await project.stranger('n1', 'git -C ext/lib tag v1');
    expect(await listed(project)).toEqual(['n1: ext/lib/.git/refs/tags/v1, there, no reason']);
    await project.run('n1', 'true');
  });
});

describe('a secret that was sent', () => {
  async function withSkippedSecret(): Promise<PlayedProject> {
    const project = await inProcess.project({ '.gitignore': '.env\n' });
    const decide = (decision: 'send' | 'skip') =>
      inProcess.node('here').call('secrets', { cwd: project.root, decision, files: ['.env'] });
    await project.here.only('umask 077; echo KEY=1 > .env');
    await decide('send');
    await project.run('n1', 'true');
    await decide('skip');
    return project;
  }

  it('a skipped secret counts as not sent only once it is gone there', async () => {
    const project = await withSkippedSecret();
    expect(await listed(project)).toEqual(['n1: .env, both, withdrawn']);
    await project.run('n1', 'true');
    expect(await listed(project)).toEqual(['n1: .env, here, secret']);
  });

  it('a skipped secret that is there after the next command is a fault', async () => {
    const project = await withSkippedSecret();
    await project.run('n1', 'true');
    await project.stranger('n1', 'umask 077; echo KEY=1 > .env');
    const { code, stdout } = await project.cli('workspaces', 'check');
    await project.stranger('n1', 'rm .env');
    expect(code).toBe(1);
    expect(stdout).toMatch(/\.env +NO REASON: wrongly taken for "a secret that is not sent"/);
  });
});

it('the check says when no node has a tree of the project', async () => {
  const project = await inProcess.project({});
  expect(await project.must('workspaces', 'check')).toMatch(
    /^no node has a tree of .*, so there is nothing to check\n$/,
  );
});

it('the check says when only the node that it is given has no tree', async () => {
  const project = await inProcess.project({});
  await project.run('n1', 'true');
  expect(await project.must('workspaces', 'check', 'mac')).toMatch(/^mac has no tree of /);
});

it('the check is refused for an unknown node', async () => {
  const project = await inProcess.project({});
  await project.run('n1', 'true');
  const unknown = await project.cli('workspaces', 'check', 'nowhere');
  expect(unknown.code, unknown.stderr).toBe(125);
  expect(unknown.stderr).toContain('[unknown_node]');
});

it('the check is refused outside of a project', async () => {
  const project = await inProcess.project({});
  const outside = await inProcess
    .node('here')
    .start(['workspaces', 'check'], { cwd: dirname(project.root) }).done;
  expect(outside.code, String(outside.stderr)).toBe(125);
  expect(String(outside.stderr)).toContain('lies in no project');
});

it('a node that is switched off is named as not checked, which is no success', async () => {
  const project = await mesh.project({});
  await project.run('n1', 'true');
  await mesh.node('n1').crash();
  const { code, stdout } = await project.cli('workspaces', 'check');
  expect({ code, stdout }).toEqual({
    code: 125,
    stdout: expect.stringMatching(/^! n1 was not checked: /),
  });
  expect(JSON.parse((await project.cli('workspaces', 'check', '--json')).stdout)).toMatchObject({
    ok: false,
  });
});
