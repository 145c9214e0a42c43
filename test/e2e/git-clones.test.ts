/**
 * A clone in an ignored folder is a repository on both sides. Where its `.git` can't follow, the
 * command is told.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import { cleanEnv, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { OTHER_ARCH } from '../fixtures/other-platform.ts';

const home = mkdtempSync(join(tmpdir(), 'git-clones-'));
const env = { HOME: home };
let mesh: TestMesh;
let project = home;
let projects = 0;

const here = (line: string): string =>
  execFileSync('sh', ['-ec', line], {
    cwd: project,
    env: cleanEnv(env),
    encoding: 'utf8',
    stdio: 'pipe',
  });

/** Clones as CMake's FetchContent does: one commit deep, with a detached HEAD. */
const fetchContent = (tag: string, folder = 'build/_deps/lib-src'): string =>
  `git clone -q --depth 1 --branch ${tag} upstream:lib ${folder}`;
const CLONE = 'git clone -q upstream:lib ext/lib';
/** Prints an empty line if the clone is a repository of its own, then its tag and any changes. */
const FETCHED =
  'cd build/_deps/lib-src; git rev-parse --show-prefix; git describe --tags; git status --porcelain';

async function run(line: string, { on = 'n1' } = {}): Promise<RunObject> {
  const words = ['run', '--json', '--on', on, '--', `set -e; ${line}`];
  const result = JSON.parse(
    (await mesh.node('desk').run(words, { cwd: project })).stdout.toString(),
  ) as RunObject;
  expect(result, `${line}\n${result.stderr}`).toMatchObject({ return_code: 0 });
  return result;
}

beforeAll(async () => {
  const upstream = `[url "file://${home}/"]\ninsteadOf = upstream:\n`;
  const user = '[user]\nname = U\nemail = u@example.invalid\n[advice]\ndetachedHead = false\n';
  writeFileSync(join(home, '.gitconfig'), upstream + user);
  here(
    'git init -q -b main lib; cd lib; for v in v1 v2; do echo $v > f; git add f; git commit -qm $v; git tag $v; done',
  );
  const names = ['desk', 'n1', 'foreign'];
  mesh = await TestMesh.start(names, {
    env: Object.fromEntries(names.map((name) => [name, env])),
    facts: { foreign: { arch: OTHER_ARCH } },
  });
});
afterAll(async () => {
  await mesh.stop();
  rmSync(home, { recursive: true, force: true });
});
beforeEach(() => {
  project = mesh.folder(`project-${++projects}`);
  here(
    "git init -q -b main; printf 'ext\\nbuild\\n' > .gitignore; echo 1 > a; git add .; git commit -qm start",
  );
});

describe('clones in ignored folders', () => {
  it('`git reset --hard` in an ignored clone resets that clone, and its commit comes home', async () => {
    here(`${CLONE}; echo edited > a; echo edited > ext/lib/f`);
    const ran = await run(
      'git -C ext/lib reset -q --hard; git -C ext/lib commit -q --allow-empty -m job',
    );
    expect(ran.notices).toEqual([]);
    expect(here('cat a ext/lib/f; git -C ext/lib log --format=%s; git log --format=%s')).toBe(
      'edited\nv2\njob\nv2\nv1\nstart\n',
    );
  });

  it('a repository that a command makes in an ignored folder comes home, also one without files', async () => {
    await run(
      'git init -q ext/empty; git init -q ext/new; cd ext/new; echo 1 > f; git add f; git commit -qm new',
    );
    expect(here('cd ext/new; git log --format=%s; git status --porcelain; ls -A ../empty')).toBe(
      'new\n.git\n',
    );
  });

  it("a command's shallow clone follows when commands make it anew and delete it", async () => {
    await run(fetchContent('v1'));
    expect(here(FETCHED)).toBe('\nv1\n');
    expect((await run(`rm -rf build; ${fetchContent('v2')}`)).notices).toEqual([]);
    expect(here(`${FETCHED}; git tag`)).toBe('\nv2\nv2\n');
    expect((await run('rm -rf build')).notices).toEqual([]);
    expect(existsSync(join(project, 'build'))).toBe(false);
    await run('test ! -e build');
  });

  it('a clone that a command makes anew comes home although another of its changes is held', async () => {
    await run(fetchContent('v1'));
    const ran = await run(`rm -rf build; ${fetchContent('v2')}; echo {} > .mcp.json`);
    expect(ran.changes.held_back).toEqual(['.mcp.json']);
    expect(ran.notices).toEqual([expect.stringContaining('.mcp.json')]);
    expect(here(`${FETCHED}; git tag`)).toBe('\nv2\nv2\n');
  });

  it('`rm -rf build` here removes the clone there, too', async () => {
    here(fetchContent('v1'));
    expect((await run(FETCHED)).stdout).toBe('\nv1\n');
    here('rm -rf build');
    expect((await run('test ! -e build')).notices).toEqual([]);
    expect(existsSync(join(project, 'build'))).toBe(false);
  });

  it('`rm -rf build` there keeps a commit that was made here, and a later clone takes its place', async () => {
    await run(fetchContent('v1'));
    here('cd build/_deps/lib-src; git branch mine $(git commit-tree -m mine -p HEAD HEAD^{tree})');
    expect((await run('rm -rf build')).notices.join('\n')).toContain(
      'stays here with all its commits',
    );
    await run('test ! -e build');
    await run(fetchContent('v2'));
    expect(here(`${FETCHED}; git log -1 --format=%s mine`)).toBe('\nv2\nmine\n');
    expect((await run(FETCHED)).stdout).toBe('\nv2\n');
  });

  it('a clone that was made here gets the HEAD of the one that a command puts in its place', async () => {
    here(fetchContent('v1'));
    await run(`rm -rf build; ${fetchContent('v2')}`);
    expect(here(`${FETCHED}; git tag`)).toBe('\nv2\nv1\nv2\n');
  });

  it('`undo` takes back a commit in a clone of the user', async () => {
    here(CLONE);
    const { job_id: job } = await run('cd ext/lib; echo job > f; git commit -qam job');
    await mesh.node('desk').must(['undo', job], { cwd: project });
    expect(here('cd ext/lib; git log -1 --format=%s; git status --porcelain; cat f')).toBe(
      'v2\nv2\n',
    );
  });

  it('the commit of a cancelled command comes home with the files of its clone', async () => {
    here(CLONE);
    const desk = mesh.node('desk');
    const begun = join(home, 'begun');
    const line = `cd ext/lib; echo job > f; git commit -qam job; touch ${begun}; sleep 600`;
    const job = (
      await desk.must(['run', '--background', '--on', 'n1', '--', line], { cwd: project })
    ).trim();
    await until('it has begun', () => existsSync(begun));
    await desk.must(['cancel', job]);
    await desk.run(['wait', job]);
    expect(here('cd ext/lib; git log -1 --format=%s; git status --porcelain; cat f')).toBe(
      'job\njob\n',
    );
  });

  it('a clone in a folder of dependencies is a repository there, too', async () => {
    here(`echo node_modules >> .gitignore; echo {} > package.json; echo {} > package-lock.json`);
    here(fetchContent('v1', 'node_modules/lib'));
    expect((await run('git -C node_modules/lib describe --tags')).stdout).toBe('v1\n');
  });

  it('a clone that a command renames stays one repository', async () => {
    here(CLONE);
    await run('mv ext/lib ext/moved');
    expect(here('ls -A ext; git -C ext/moved log -1 --format=%s')).toBe('moved\nv2\n');
    expect((await run('git -C ext/moved log -1 --format=%s')).stdout).toBe('v2\n');
  });

  it('a clone stays here with its files if they are left out, and nobody is told', async () => {
    here(`${CLONE}; echo ext > .meshworkignore`);
    expect((await run('test ! -e ext')).notices).toEqual([]);
  });

  it.each([
    ['.meshworkignore names it', 'echo ext/lib/.git > .meshworkignore'],
    [
      'it tracks a withheld secret',
      'cd ext/lib; echo KEY=1 > .env; git add .env; git commit -qm key',
    ],
  ])('each command is told that a .git stays here since %s', async (_, line) => {
    here(`${CLONE}; ${line}`);
    for (const command of ['first', 'second']) {
      const { notices } = await run('test -e ext/lib/f; test ! -e ext/lib/.git');
      expect(notices.join('\n'), command).toContain('the .git of ext/lib did not go to n1');
    }
  });

  it('a clone beyond the first 64 keeps its .git there, and the command is told', async () => {
    // These are 65, one more than CLONES_MAX of src/sync/round/comparing/clones.ts.
    const { notices } = await run(
      'for n in $(seq 10 74); do git init -q ext/$n; echo $n > ext/$n/f; done',
    );
    expect(notices.join('\n')).toContain('the .git of ext/74 stayed on n1');
    expect(here('ls -d ext/*/.git | wc -l').trim()).toBe('64');
  });
});

describe('with a node of another platform', () => {
  it('each side keeps the clone in its own build folder, also when the other deletes that folder', async () => {
    here(`${fetchContent('v1')}; echo here > build/CMakeCache.txt`);
    await run(`test ! -e build; ${fetchContent('v2')}; echo there > build/CMakeCache.txt`, {
      on: 'foreign',
    });
    expect(here(FETCHED)).toBe('\nv1\n');
    here('rm -rf build');
    expect((await run(FETCHED, { on: 'foreign' })).stdout).toBe('\nv2\n');
    expect(existsSync(join(project, 'build'))).toBe(false);
  });
});
