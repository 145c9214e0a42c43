/**
 * A commit and its files arrive together, and a repository is left as git expects it, whatever
 * happens meanwhile.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import { runInProject } from '../fixtures/handed-jobs.ts';
import { InProcessMesh } from '../fixtures/in-process-mesh.ts';
import { cleanEnv, isAlive, PATIENT, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { toolFolder } from '../fixtures/real-tools.ts';

const recentGit = toolFolder('git-254');
const usualGit = execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim();
const home = mkdtempSync(join(tmpdir(), 'laws-git-'));
let mesh: TestMesh;
let desk: TestNode;
let project: string;
let projects = 0;
let jobs = 0;

/**
 * All use this git. It stops before `update-ref` while the file `stop` exists, and then writes its
 * id into `stopped`.
 */
const GIT = `#!/bin/sh
case " $* " in *' update-ref '*) if [ -e "$(cat ${home}/stop 2>/dev/null)" ] && [ "$2" -ef "$(cat ${home}/stop)" ]; then
  cat > ${home}/input; echo $$ > ${home}/stopped; exec sleep 60
fi;; esac
exec ${recentGit === null ? usualGit : `${recentGit}/git`} "$@"
`;
const CLASH = `git checkout -qb side; echo side > a; git commit -qam side; git checkout -q main; echo main > a; git commit -qam main`;
const COMMIT = 'echo job > b; echo new > c; git add b c; git commit -qm job';
const STATE = `git status --porcelain -b; git for-each-ref refs/heads refs/tags refs/remotes
git stash list --date=raw --format='%H %gn %ge %gd %gs'; git rev-parse -q --verify CHERRY_PICK_HEAD || true`;

const login = () => ({ HOME: home, PATH: `${home}:${cleanEnv()['PATH']}` });

beforeAll(async () => {
  writeFileSync(join(home, 'git'), GIT, { mode: 0o755 });
  // Accounts of macOS log in with zsh.
  for (const profile of ['.profile', '.zprofile'])
    writeFileSync(join(home, profile), `export PATH=${home}:$PATH\n`);
  writeFileSync(
    join(home, '.gitconfig'),
    '[user]\nname = U\nemail = u@example.invalid\n[core]\neditor = true\n',
  );
  mesh = await TestMesh.start(['desk', 'n1'], {
    env: { desk: { ...login(), ...PATIENT }, n1: login() },
  });
});
beforeEach(() => {
  desk = mesh.node('desk');
});
afterAll(async () => {
  await mesh.stop();
  rmSync(home, { recursive: true, force: true });
});

/**
 * Runs a line in the project.
 * @returns its stdout and stderr
 */
function here(line: string): string {
  const env = cleanEnv(login());
  return execFileSync('sh', ['-ec', `exec 2>&1; ${line}`], { cwd: project, env, encoding: 'utf8' });
}

function newProject(flags = ''): void {
  project = mesh.folder(`project-${++projects}`);
  here(
    `git init -q -b main ${flags}; for f in a b d e; do echo 1 > $f; done; git add .; git commit -qm start`,
  );
}

/** The running test needs no daemons. */
async function useNodesInProcess(): Promise<void> {
  desk = (await InProcessMesh.forThisTest(['desk', 'n1'], login())).node('desk');
}

async function run(line: string): Promise<RunObject> {
  const result = await runInProject(desk, `set -e; ${line}`, { node: 'n1', cwd: project });
  expect(result, line).toMatchObject({ return_code: 0 });
  return result;
}

/**
 * Starts a job that has done `first` when this returns. `open` lets it do `then`, and `end` also
 * waits for it.
 */
async function begin(first: string, then = 'true') {
  const gate = join(mesh.root, `gate-${projects}`);
  const begun = join(mesh.root, `begun-${++jobs}`);
  const line = `${first}; : > '${begun}'; until [ -e '${gate}' ]; do sleep 0.05; done; ${then}`;
  const job = (
    await desk.must(['run', '--background', '--on', 'n1', '--', line], { cwd: project })
  ).trim();
  await until('it has begun', () => existsSync(begun));
  const open = (): void => writeFileSync(gate, '');
  const end = async (): Promise<string> => {
    open();
    return (await desk.run(['wait', job])).stderr.toString();
  };
  return { job, open, end };
}

const expectAlike = async (): Promise<void> => expect((await run(STATE)).stdout).toBe(here(STATE));
const SHOW_COMMIT = 'git log -1 --format=%s; git status --porcelain; cat b c';
/** What SHOW_COMMIT prints after COMMIT: its subject, a clean status, and the texts of b and c. */
const WHOLE_COMMIT = 'job\njob\nnew\n';

describe('a job that commits and ends during a rebase here', () => {
  const ENDS = {
    abort: 'git rebase --abort',
    continue: 'echo both > a; git add a; git rebase --continue',
  };

  it.each([
    ['abort', 'before'],
    ['continue', 'after'],
  ] as const)(
    'a job that commits and ends during a rebase here brings commit and files after --%s, if it committed %s the rebase began',
    async (how, when) => {
      newProject();
      here(CLASH);
      const { job, end } = await (when === 'before' ? begin(COMMIT) : begin('true', COMMIT));
      here('git rebase side || true');
      const record = (): string =>
        readFileSync(join(desk.home, 'workspaces/jobs', `${job}.1.json`), 'utf8');
      await until('a round has met the rebase', () => record().includes('for a while no files'));
      expect(await end()).toContain(`apply ${job.slice(0, 14)}`);
      expect(here('cat b')).toBe('1\n');
      expect((await desk.run(['apply', job])).code).not.toBe(0);
      here(ENDS[how]);
      await desk.must(['apply', job]);
      expect(here(SHOW_COMMIT)).toBe(WHOLE_COMMIT);
      await expectAlike();
    },
  );

  it('the commit of a job that ends during a rebase here waits on the shelf, out of sight of the next command', async () => {
    newProject();
    here(CLASH);
    const { job, end } = await begin(COMMIT);
    here('git rebase side || true; echo both > a');
    await end();
    expect(await run('cat a b')).toMatchObject({ stdout: 'both\n1\n' });
    here(ENDS.continue);
    await desk.must(['apply', job]);
    expect(here(`${SHOW_COMMIT}; git log --format=%s`)).toBe(
      `${WHOLE_COMMIT}job\nmain\nside\nstart\n`,
    );
    await expectAlike();
  });
});

it('a commit on another branch keeps its files while git is locked here', async () => {
  newProject();
  const { end } = await begin(COMMIT);
  here('git checkout -qb other; touch .git/index.lock');
  // The round before a start is a full one, and is not repeated.
  const next = await begin('true');
  here('git symbolic-ref HEAD refs/heads/main; rm .git/index.lock');
  await end();
  await next.end();
  expect(here(SHOW_COMMIT)).toBe(WHOLE_COMMIT);
});

describe('`git gc`', () => {
  const GC = `git reflog expire --expire=now HEAD main; ${usualGit} gc -q --prune=now; git gc -q --prune=now; git fsck --no-dangling`;

  it('an undone commit can be applied after a `git gc` that has no complaint', async () => {
    await useNodesInProcess();
    newProject();
    const { job_id: job } = await run(COMMIT);
    await desk.must(['undo', job]);
    expect(here(`${GC}; git log --all --format=%s; git for-each-ref refs/meshwork`)).toBe(
      'start\n',
    );
    await desk.must(['apply', job]);
    expect(here(SHOW_COMMIT)).toBe(WHOLE_COMMIT);
  });

  it.each(['true', 'git pack-refs --all'])(
    '`git gc` has no complaint after `%s` with the ref of an earlier release',
    async (line) => {
      await useNodesInProcess();
      newProject();
      const kept = here('git commit-tree -m kept HEAD^{tree}').trim();
      here(
        `for id in ${kept} HEAD^{tree}; do git update-ref --create-reflog refs/meshwork/shelf $id; done; ${line}`,
      );
      await run('true');
      expect(here(`${GC}; git log --format=%s ${kept}`)).toBe('kept\n');
    },
  );
});

describe('a daemon that is killed while it moves git', () => {
  /** Kills the daemon and its git, which holds the locks that the real one would. */
  async function killAtUpdate(node: TestNode): Promise<string> {
    const text = (name: string): string =>
      existsSync(join(home, name)) ? readFileSync(join(home, name), 'utf8') : '';
    const pid = await until('git is about to move a ref', () => Number(text('stopped')) || null);
    const top = text('stop');
    await node.crash();
    process.kill(pid, 'SIGKILL');
    await until('git is gone', () => !isAlive(pid));
    writeFileSync(join(top, '.git/refs/heads/main.lock'), `${text('input').split('\0')[1]}\n`);
    writeFileSync(join(top, '.git/HEAD.lock'), '');
    for (const name of ['stop', 'stopped']) rmSync(join(home, name));
    expect(leftIn(top)).toContain('index.lock');
    onTestFinished(() => mesh.linked());
    return top;
  }
  const leftIn = (top: string): string[] =>
    readdirSync(join(top, '.git'), { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.lock$|meshwork-[0-9a-f]{8}-/.test(name))
      .toSorted();

  it('a commit comes home after a daemon was killed while it moved git, since the next one removes its locks', async () => {
    newProject();
    writeFileSync(join(home, 'stop'), project);
    const { job, open } = await begin(COMMIT);
    open();
    await killAtUpdate(desk);
    await desk.up();
    // Until then, the new daemon's own round has files there.
    await desk.run(['wait', job]);
    expect(leftIn(project)).toEqual([]);
    expect(here(SHOW_COMMIT)).toBe(WHOLE_COMMIT);
  });

  it('a daemon that is killed while it moves git leaves the locks that somebody else has taken since', async () => {
    newProject();
    writeFileSync(join(home, 'stop'), project);
    const { job, open } = await begin(COMMIT);
    open();
    await killAtUpdate(desk);
    here(': > .git/index.lock; git rev-parse HEAD > .git/refs/heads/main.lock');
    await desk.up();
    expect(leftIn(project)).toEqual(['HEAD.lock', 'index.lock', 'refs/heads/main.lock']);
    here('rm .git/*.lock .git/refs/heads/main.lock');
    await desk.run(['wait', job]);
  });

  it("a daemon that is killed while it moves git removes its locks in a node's tree, while a job runs in it", async () => {
    newProject();
    const { end } = await begin(`touch only-${projects}`, 'git add -A');
    const trees = join(mesh.node('n1').home, 'workspaces');
    const mark = readdirSync(trees, { recursive: true, encoding: 'utf8' }).find((path) =>
      path.endsWith(`only-${projects}`),
    );
    writeFileSync(join(home, 'stop'), join(trees, mark ?? '', '..'));
    here('git commit -q --allow-empty -m mine');
    const tree = await killAtUpdate(mesh.node('n1'));
    await mesh.node('n1').up();
    expect(
      leftIn(tree).filter((name) => name === 'HEAD.lock' || name.endsWith('main.lock')),
    ).toEqual([]);
    await end();
    expect(here('git status --porcelain')).toBe(`A  only-${projects}\n`);
    await expectAlike();
  });
});

describe.skipIf(recentGit === null).each(['here', 'there', 'on both sides'])(
  'reftables %s',
  (where) => {
    it(`with reftables ${where}, commits, branches, tags, stashes and a cherry-pick under way travel in both directions`, async () => {
      await useNodesInProcess();
      newProject(where === 'there' ? '' : '--ref-format=reftable');
      here(
        `${CLASH}; git tag -a v1 -m v1; for n in 1 2; do echo s$n > d; git stash -q -m s$n; done`,
      );
      if (where !== 'here') await run('git refs migrate --ref-format=reftable');
      await expectAlike();
      const ran = await run(
        `${COMMIT}; git tag v2; git tag -d v1; git stash drop -q stash@{1}; echo s3 > d; git stash -q -m s3`,
      );
      expect(ran.notices).toEqual([]);
      expect(here(`${SHOW_COMMIT}; git tag; git stash list --format=%gs`)).toBe(
        `${WHOLE_COMMIT}v2\nOn main: s3\nOn main: s2\n`,
      );
      await desk.must(['undo', ran.job_id]);
      expect(
        here(
          'git reflog expire --expire=now HEAD main; git gc -q --prune=now; git stash list --format=%gs',
        ),
      ).toBe('On main: s2\nOn main: s1\n');
      await desk.must(['apply', ran.job_id]);
      await expectAlike();
      await run('git checkout -qb work; git cherry-pick side || true');
      expect(here('git branch --show-current; git log -1 --format=%s CHERRY_PICK_HEAD')).toBe(
        'work\nside\n',
      );
      here('git cherry-pick --abort; git stash clear');
      await expectAlike();
      expect((await run('git rev-parse --show-ref-format')).stdout).toBe(
        where === 'here' ? 'files\n' : 'reftable\n',
      );
    });
  },
);

it.skipIf(recentGit === null)(
  'with reftables, the branch of another work tree moves only for a command in that work tree',
  async () => {
    await useNodesInProcess();
    newProject('--ref-format=reftable');
    const other = join(mesh.root, `other-${projects}`);
    here(`git worktree add -q ${other} -b taken`);
    await run(`git checkout -q taken; ${COMMIT}; git checkout -q main`);
    expect(here('git log --format=%s taken; git log -1 --format=%s taken.n1')).toBe('start\njob\n');
    project = other;
    await run(COMMIT);
    expect(here(`git branch --show-current; ${SHOW_COMMIT}`)).toBe(`taken\n${WHOLE_COMMIT}`);
  },
);

it.skipIf(recentGit === null)(
  'a repository with reftables and no commit gets its first one',
  async () => {
    project = mesh.folder(`project-${++projects}`);
    here('git init -q -b trunk --ref-format=reftable');
    await run(`${COMMIT}; mkdir inner; cd inner; git init -q --ref-format=reftable; ${COMMIT}`);
    expect(here(`git log --format=%s trunk; cd inner; ${SHOW_COMMIT}`)).toBe(
      `job\n${WHOLE_COMMIT}`,
    );
  },
);
