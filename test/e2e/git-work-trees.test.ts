/**
 * Work trees of one repository share its stashes and refs. A round loses none that others make
 * while it is at work.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import { cleanEnv, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';

const recentGit = toolFolder('git-254');
const realGit =
  recentGit === null
    ? execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim()
    : `${recentGit}/git`;
const home = mkdtempSync(join(tmpdir(), 'git-work-trees-'));
const env = { HOME: home, PATH: `${home}:${cleanEnv()['PATH']}` };
const FORMATS = recentGit === null ? ['files'] : ['files', 'reftable'];
let mesh: TestMesh;
let projects = 0;

/**
 * Just before a round moves refs on the node that the file `meddler` names, this git makes a stash
 * and a tag there.
 */
const MEDDLING_GIT = `#!/bin/sh
case " $* " in *' update-ref -m meshwork: '*' --stdin '*)
  case "$2" in "$(cat ${home}/meddler 2>/dev/null || echo none)"*)
    rm ${home}/meddler
    tree=$('${realGit}' -C "$2" rev-parse 'HEAD^{tree}')
    staged=$('${realGit}' -C "$2" commit-tree -m index -p HEAD "$tree")
    '${realGit}' -C "$2" update-ref --create-reflog -m 'On main: meanwhile' refs/stash \\
      "$('${realGit}' -C "$2" commit-tree -m meanwhile -p HEAD -p "$staged" "$tree")"
    '${realGit}' -C "$2" tag meanwhile
  esac
esac
exec '${realGit}' "$@"
`;

beforeAll(async () => {
  writeFileSync(join(home, 'git'), MEDDLING_GIT, { mode: 0o755 });
  writeFileSync(join(home, '.profile'), `export PATH=${home}:$PATH\n`);
  writeFileSync(join(home, '.gitconfig'), '[user]\nname = U\nemail = u@example.invalid\n');
  mesh = await TestMesh.start(['desk', 'n1'], { env: { desk: env, n1: env } });
});
afterAll(async () => {
  await mesh.stop();
  rmSync(home, { recursive: true, force: true });
});

const sh = (cwd: string, line: string): string =>
  execFileSync('sh', ['-ec', line], { cwd, env: cleanEnv(env), encoding: 'utf8' });

const stash = (name: string): string => `echo ${name} > a; git stash -q -m ${name}`;
const STASHES = "git stash list --format=%gs | sed 's/.*: //' | sort | xargs";

function newProject(format = 'files'): string {
  const project = mesh.folder(`project-${++projects}`);
  const flags = format === 'files' ? '' : `--ref-format=${format}`;
  sh(project, `git init -q -b main ${flags}; echo 1 > a; git add .; git commit -qm start`);
  return project;
}

async function run(cwd: string, line: string): Promise<RunObject> {
  const ran = await mesh
    .node('desk')
    .run(['run', '--json', '--on', 'n1', '--', `set -e; ${line}`], { cwd });
  const result = JSON.parse(ran.stdout.toString()) as RunObject;
  expect(result, line).toMatchObject({ return_code: 0 });
  return result;
}

it('the stashes and branches of jobs that end at once in three work trees all come home', async () => {
  const project = newProject();
  sh(
    project,
    `${stash('own')}; git worktree add -q ../second-tree; git worktree add -q ../third-tree`,
  );
  const trees = [project, join(project, '../second-tree'), join(project, '../third-tree')];
  const names: string[] = [];
  for (const turn of [1, 2, 3]) {
    const gate = join(mesh.root, `gate-${turn}`);
    const meet = `echo >> ${gate}; until [ $(wc -l < ${gate}) = ${trees.length} ]; do sleep 0.02; done`;
    const ofTurn = trees.map((_, at) => `job-${turn}-${at}`);
    const words = ['run', '--on', 'n1', '--'];
    const ends = trees.map((cwd, at) => {
      const line = `set -e; ${stash(ofTurn[at] ?? '')}; git branch ${ofTurn[at]}; ${meet}`;
      return mesh.node('desk').must([...words, line], { cwd });
    });
    await Promise.all(ends);
    names.push(...ofTurn);
    expect(sh(project, STASHES)).toBe(`${names.join(' ')} own\n`);
    expect(sh(project, "git branch --list 'job-*' | xargs")).toBe(`${names.join(' ')}\n`);
  }
});

it.each(FORMATS)(
  'a stash made here while a round drops another stays, also after `undo`, with refs as %s',
  async (format) => {
    const project = newProject(format);
    sh(project, `${stash('kept')}; ${stash('dropped')}`);
    const arm = `echo ${project} > ${home}/meddler`;
    const { job_id: job } = await run(
      project,
      `git stash drop -q; ${stash('job')}; git branch job; ${arm}`,
    );
    expect(sh(project, STASHES)).toBe('job kept meanwhile\n');
    await mesh.node('desk').must(['undo', job], { cwd: project });
    expect(sh(project, `${STASHES}; git tag; git branch --list job`)).toBe(
      'dropped kept meanwhile\nmeanwhile\n',
    );
  },
);

it('a stash made here stays while a round brings `git stash clear` home', async () => {
  const project = newProject();
  sh(project, stash('cleared'));
  await run(project, `git stash clear; git branch job; echo ${project} > ${home}/meddler`);
  expect(sh(project, STASHES)).toBe('meanwhile\n');
});

it('a stash made there while a round sends another one comes home', async () => {
  const project = newProject();
  await run(project, 'true');
  sh(project, `${stash('own')}; git branch new`);
  writeFileSync(join(home, 'meddler'), mesh.node('n1').home);
  expect((await run(project, STASHES)).stdout).toBe('meanwhile own\n');
  expect(existsSync(join(home, 'meddler'))).toBe(false);
  expect(sh(project, STASHES)).toBe('meanwhile own\n');
});

it("a job's stash waits for `apply` while git holds the lock of the list of stashes", async () => {
  const project = newProject();
  sh(project, stash('own'));
  const lock = join(project, '.git/refs/stash.lock');
  await run(project, 'true');
  writeFileSync(lock, 'of git');
  const { job_id: job, notices } = await run(project, stash('job'));
  expect(notices.join('\n')).toContain('list of stashes is locked');
  expect(readFileSync(lock, 'utf8')).toBe('of git');
  expect(sh(project, STASHES)).toBe('own\n');
  rmSync(lock);
  await mesh.node('desk').must(['apply', job], { cwd: project });
  expect(sh(project, STASHES)).toBe('job own\n');
});
