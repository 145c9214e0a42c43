import { existsSync, lstatSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { touchAt } from '../../fixtures/portable-lines.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, seenIn, sh } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/** Repositories that are not one folder `.git`, sent, used there and brought back. */
const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const REPOSITORY = 'git init -q -b main . && echo 1 > a && git add -A && git commit -qm first';

const ask = (root: string, line: string): string => {
  const { status, stdout } = sh(root, line);
  return `${stdout}${status === 0 ? '' : `exit ${status}`}`;
};

describe.runIf(thorough)('a linked work tree', () => {
  it('git works in a linked work tree there as it does here, commits included', async () => {
    const folder = temporaryFolder();
    const main = join(folder, 'main');
    const root = join(folder, 'linked');
    mkdirSync(main);
    sh(main, `${REPOSITORY} && git worktree add -q -b topic ../linked`);
    writeFileSync(join(root, 'b'), 'b');
    const mesh = new RoundTrips(temporaryFolder());
    const line = 'git status --porcelain; git log --format=%s; git branch --show-current';
    expect((await mesh.run(root, line)).stdout).toBe(ask(root, line));
    const trip = await mesh.run(root, 'git add -A && git commit -qm second');
    expect(trip.applied.changes).toMatchObject({ conflicts: [], held_back: [] });
    expect(ask(root, `${line}; git fsck`)).toBe('second\nfirst\ntopic\n');
    expect(
      ask(main, 'git log --format=%s topic; git log --format=%s; git status --porcelain'),
    ).toBe('second\nfirst\nfirst\n');
    expect(lstatSync(join(root, '.git')).isFile()).toBe(true);
    expect((await mesh.run(root, line)).stdout).toBe(ask(root, line));
  });
});

describe.runIf(thorough)('repositories within a repository', () => {
  it('repositories within a repository travel as such: nested ones and submodules', async () => {
    const folder = temporaryFolder();
    const library = join(folder, 'library');
    const root = join(folder, 'project');
    for (const path of [library, root]) mkdirSync(path);
    sh(library, REPOSITORY);
    sh(
      root,
      `${REPOSITORY} && git -c protocol.file.allow=always submodule -q add ../library sub && git commit -qm sub`,
    );
    mkdirSync(join(root, 'nested'));
    sh(join(root, 'nested'), `${REPOSITORY} && echo 2 > a`);
    writeFileSync(join(root, 'sub/a'), 'changed');
    const mesh = new RoundTrips(temporaryFolder());
    const line =
      'git status --porcelain; git submodule status; git -C sub status --porcelain; git -C nested status --porcelain; git -C nested log --format=%s';
    expect((await mesh.run(root, line)).stdout).toBe(ask(root, line));
    const trip = await mesh.run(
      root,
      'git -C sub commit -qam s; git -C nested commit -qam n; echo x > nested/x',
    );
    expect(trip.applied.changes).toMatchObject({ conflicts: [], held_back: [] });
    expect(
      ask(
        root,
        'git -C sub log -1 --format=%s; git -C nested log -1 --format=%s; git -C sub fsck; git -C nested fsck',
      ),
    ).toBe('s\nn\n');
    expect(readFileSync(join(root, 'nested/x'), 'utf8')).toBe('x\n');
    expect((await mesh.run(root, line)).stdout).toBe(ask(root, line));
  });
});

describe.runIf(thorough)('an index that git writes in another form', () => {
  it.each(['feature.manyFiles', 'core.splitIndex'])(
    'an index that git writes in another form (%s) is understood before and after a commit there',
    async (name) => {
      const root = temporaryFolder();
      const touched = `${touchAt(1000)} a; git update-index --refresh; echo 2 > b`;
      sh(
        root,
        `git init -q -b main .; git config ${name} true; echo 1 > a; git add -A; git commit -qm first; ${touched}`,
      );
      const mesh = new RoundTrips(temporaryFolder());
      const line = 'git status --porcelain; git log --format=%s';
      expect((await mesh.run(root, line)).stdout).toBe(ask(root, line));
      const trip = await mesh.run(root, 'git add -A && git commit -qm second');
      expect(trip.applied.changes).toMatchObject({ conflicts: [], held_back: [] });
      expect(ask(root, line)).toBe('second\nfirst\n');
    },
  );
});

it.runIf(thorough).each([
  [REPOSITORY, 'git init -q lib', 'git -C lib'],
  [REPOSITORY, 'git init -q lib; echo x > lib/x; git -C lib add x', 'git -C lib'],
  ['echo 1 > a', 'git init -q; git add a', 'git'],
])('a repository that a command made there is one here: %j, %j', async (before, line, git) => {
  const root = temporaryFolder();
  sh(root, before);
  const mesh = new RoundTrips(temporaryFolder());
  const more = { ignored: { filesMax: 100, bytesMax: 1e6 } };
  const look = `${git} rev-parse --show-prefix --git-dir; ${git} status --porcelain; ${git} fsck 2>&1 | sed /^notice:/d`;
  const { tree, end } = await mesh.begin(root, more);
  const made = ask(tree, `${line}; ${look}`);
  await end();
  expect(ask(root, look)).toBe(made);
  expect((await mesh.run(root, look, more)).stdout).toBe(made);
});

it.runIf(thorough)('branches stay there after `git pack-refs` beside another command', async () => {
  const root = temporaryFolder();
  sh(root, `${REPOSITORY}; git branch topic`);
  const mesh = new RoundTrips(temporaryFolder());
  const more = { ignored: { filesMax: 100, bytesMax: 1e6 } };
  const running = await mesh.begin(root, more);
  await mesh.run(root, 'git pack-refs --all', more);
  const look = 'git log --format=%D; git status --porcelain';
  expect((await mesh.run(root, look, more)).stdout).toBe(ask(root, look));
  await running.end();
  expect(ask(root, 'git for-each-ref --format="%(refname)"')).toBe(
    'refs/heads/main\nrefs/heads/topic\n',
  );
});

describe.runIf(thorough)('a sparse checkout', () => {
  it('a sparse checkout is no mass deletion, neither there nor when changes come back', async () => {
    const root = temporaryFolder();
    sh(
      root,
      'git init -q -b main . && mkdir in out && for n in 1 2 3 4 5; do echo $n > out/$n; done; echo i > in/i; git add -A; git commit -qm x; git sparse-checkout set in',
    );
    expect(existsSync(join(root, 'out'))).toBe(false);
    const mesh = new RoundTrips(temporaryFolder());
    const line = 'git status --porcelain; ls; echo j > in/j';
    const trip = await mesh.run(root, line);
    expect(trip.stdout).toBe('in\n');
    expect(trip.applied.changes).toMatchObject({
      returned: ['in/j'],
      deleted: [],
      conflicts: [],
      held_back: [],
    });
    expect(ask(root, 'git status --porcelain')).toBe('?? in/j\n');
    const whole = await mesh.run(root, 'rm in/i; mkdir out; echo 9 > out/1');
    expect(whole.applied.changes).toMatchObject({ conflicts: [] });
    expect(ask(root, 'git ls-files -t out | head -2')).toContain('S out/');
  });
});

describe.runIf(thorough)('what git does while a job runs', () => {
  it('`git gc` there counts as no change of the repository, which stays alike on both sides', async () => {
    const root = temporaryFolder();
    sh(
      root,
      `${REPOSITORY}; git branch b; git pack-refs --all; git commit -q --allow-empty -m second`,
    );
    const mesh = new RoundTrips(temporaryFolder());
    const ignored = { filesMax: 100, bytesMax: 1000 };
    expect((await mesh.run(root, 'git gc -q', { ignored })).applied.changes.returned).toEqual([]);
    const line =
      'git log --format=%s; git branch -v; git fsck --connectivity-only; git status --porcelain';
    expect((await mesh.run(root, line, { ignored })).stdout).toBe(ask(root, line));
    const next = 'git commit -q --allow-empty -m third; git gc -q';
    await mesh.run(root, next, { ignored });
    expect(ask(root, line)).toMatch(/^third\nsecond\nfirst\n/);
    expect((await mesh.run(root, line, { ignored })).stdout).toBe(ask(root, line));
  });

  it('the commit of a job is put on top of one that was made here while it ran', async () => {
    const root = temporaryFolder();
    sh(root, REPOSITORY);
    const mesh = new RoundTrips(temporaryFolder());
    const trip = await mesh.run(root, 'echo t > t; git add -A; git commit -qm there', {
      meanwhile: () => sh(root, 'echo h > h; git add -A; git commit -qm here'),
    });
    expect(trip.applied.changes.conflicts).toEqual([]);
    expect(ask(root, 'git log --format=%s; git fsck 2>&1 | grep -v dangling')).toContain(
      'there\nhere\nfirst\n',
    );
    expect(readFileSync(join(root, 'h'), 'utf8')).toBe('h\n');
  });
});

describe('a stash', () => {
  const EDITS = 'echo edited > a; echo staged > b; git add b; echo new > c';
  const EARLIER = 'echo earlier > a; git stash -q';
  const look =
    'git stash list; git status --porcelain; git stash show -p --include-untracked; git fsck --connectivity-only --no-dangling';

  it.runIf(thorough).each([
    ['without an earlier one', EDITS, 'git stash'],
    ['beside an earlier one', `${EARLIER}; ${EDITS}`, 'git stash'],
    ['with new files', EDITS, 'git stash -u'],
    ['made twice', EDITS, 'git stash; echo again > a; git stash'],
    ['that was made here and is used there', `${EARLIER}`, 'git stash pop'],
    ['above others, used there', `${EARLIER}; ${EDITS}; git stash -qu`, 'git stash pop'],
    [
      'below others, dropped there',
      `${EARLIER}; ${EDITS}; git stash -qu`,
      'git stash drop stash@{1}',
    ],
    ['whose ref is packed', `${EARLIER}; git pack-refs --all; ${EDITS}`, 'git stash'],
  ])('a stash %s is here as if the command had run here', async (_, before, line) => {
    const here = temporaryFolder();
    const there = temporaryFolder();
    for (const root of [here, there])
      sh(root, `mkdir d; touch d/1 d/2 d/3 d/4 d/5; ${REPOSITORY}; ${before}`);
    const local = sh(here, line);
    const mesh = new RoundTrips(temporaryFolder());
    const trip = await mesh.run(there, line);
    expect({ status: trip.status, stdout: trip.stdout }).toEqual({
      status: local.status,
      stdout: local.stdout,
    });
    expect(trip.applied.changes).toMatchObject({ conflicts: [], held_back: [] });
    expect(seenIn(there)).toEqual(seenIn(here));
    expect(ask(there, look)).toBe(ask(here, look));
    expect((await mesh.run(there, look)).stdout).toBe(sh(here, look).stdout);
    expect(ask(there, 'git stash pop -q --index; cat a b c')).toBe(
      ask(here, 'git stash pop -q --index; cat a b c'),
    );
    const next = 'git reset -q --hard; echo next > a; git stash -q';
    await mesh.run(there, next);
    sh(here, next);
    expect(ask(there, look)).toBe(ask(here, look));
  });

  const list = 'git stash list --format=%gs; git stash show -p | grep ^+[a-z]';
  const project = (before: string): string => {
    const root = temporaryFolder();
    sh(root, `${REPOSITORY}; ${before}`);
    return root;
  };

  it.runIf(thorough)(
    'a stash is gone here once it was used there, although its ref is packed with others',
    async () => {
      const root = project(`${EARLIER}; git pack-refs --all`);
      await new RoundTrips(temporaryFolder()).run(root, 'git stash pop');
      expect(ask(root, 'git stash list; cat a')).toBe('earlier\n');
    },
  );

  it.runIf(thorough)('a stash is added to those that were made here meanwhile', async () => {
    const root = project('echo there > a');
    const meanwhile = (): void => void sh(root, 'echo here > a; git stash');
    await new RoundTrips(temporaryFolder()).run(root, 'git stash', { meanwhile });
    expect(ask(root, `${list}; git stash drop -q; ${list}`)).toMatch(
      /^(WIP on main: .* first\n){2}\+there\n.*\n\+here\n$/,
    );
  });
});

describe('ignored links that a command made', () => {
  it.runIf(thorough)(
    'ignored links that a command made are gone there, too, once they were removed here',
    async () => {
      const root = temporaryFolder();
      sh(root, `${REPOSITORY} && echo out/ > .gitignore`);
      const mesh = new RoundTrips(temporaryFolder());
      const ignored = { filesMax: 100, bytesMax: 1000 };
      await mesh.run(root, 'mkdir out; echo 1 > out/lib.so.1; ln -s lib.so.1 out/lib.so', {
        ignored,
      });
      expect(sh(root, 'cat out/lib.so; rm -r out').stdout).toBe('1\n');
      expect((await mesh.run(root, 'ls', { ignored })).stdout).toBe('a\n');
      expect(existsSync(join(root, 'out'))).toBe(false);
    },
  );
});

describe.runIf(thorough)('a folder with nothing but what is ignored', () => {
  it('a folder with nothing but what is ignored goes there and comes back', async () => {
    const root = temporaryFolder();
    sh(
      root,
      `${REPOSITORY} && echo '*.o' > .gitignore && mkdir -p obj/deep && echo 1 > obj/deep/a.o`,
    );
    const mesh = new RoundTrips(temporaryFolder());
    const ignored = { filesMax: 100, bytesMax: 1000 };
    const trip = await mesh.run(
      root,
      'cat obj/deep/a.o; mkdir -p new/deep; echo 2 > new/deep/b.o',
      { ignored },
    );
    expect(trip.stdout).toBe('1\n');
    expect(trip.applied.changes.returned).toEqual(['new/deep/b.o']);
    expect(
      (await mesh.run(root, 'cat obj/deep/a.o new/deep/b.o; rm -r new', { ignored })).stdout,
    ).toBe('1\n2\n');
    expect(existsSync(join(root, 'new'))).toBe(false);
    sh(root, 'mkdir -p alone/x.o/k empty/y.o; echo 3 > alone/x.o/k/z');
    expect((await mesh.run(root, 'cat alone/x.o/k/z; ls empty', { ignored })).stdout).toBe(
      '3\ny.o\n',
    );
  });
});

describe('what would be held back', () => {
  const SETTINGS = 'mkdir .vscode; echo s > .vscode/settings.json; ln -s CLAUDE.md AGENTS.md';
  const BRANCHES = `echo main > CLAUDE.md; ${REPOSITORY}; git checkout -qb f; echo f > CLAUDE.md; ${SETTINGS}; git add -A; git commit -qm f`;
  const MANY = 'for n in 1 2 3 4 5 6 7 8; do echo $n > d$n; done';
  const ON_MAIN = 'git checkout -q main; echo 2 > a; git commit -qam second';
  const look = 'git status --porcelain; git log --format=%s';

  it.runIf(thorough).each([
    ['', 'git checkout -q main'],
    [ON_MAIN, 'git checkout -q f; echo 3 > a; git commit -qam top'],
    [ON_MAIN, 'git merge -q --no-edit f'],
    [ON_MAIN, 'git rebase -q main f'],
    ['', 'git reset -q --hard HEAD~'],
    ['echo edited > CLAUDE.md', 'git stash -q'],
    ['echo edited > CLAUDE.md', 'git checkout -q .'],
    ['echo edited > CLAUDE.md; git stash -q', 'git stash pop -q'],
    [`${MANY}; git add -A; git commit -qm many`, 'git checkout -q main'],
  ])(
    'what would be held back comes home if commits from here have it: %j, %j',
    async (before, line) => {
      const here = temporaryFolder();
      const there = temporaryFolder();
      for (const root of [here, there]) sh(root, `${BRANCHES}\n${before}`);
      sh(here, line);
      const trip = await new RoundTrips(temporaryFolder()).run(there, line);
      expect(trip.applied.changes).toMatchObject({ conflicts: [], held_back: [] });
      expect(seenIn(there)).toEqual(seenIn(here));
      expect(ask(there, look)).toBe(ask(here, look));
    },
  );

  it.runIf(thorough).each([
    {
      what: 'a newly committed protected file',
      before: '',
      line: 'echo new > CLAUDE.md; git commit -qam new',
      path: 'CLAUDE.md',
    },
    {
      what: 'a protected file of a made-up merge',
      before: '',
      line: 'echo new > CLAUDE.md; git add -u; git write-tree > .git/MERGE_HEAD',
      path: 'CLAUDE.md',
    },
    {
      what: 'an outward link, even from a commit',
      before: 'ln -s ../../out l; git add l; git commit -qm l; git checkout -q main',
      line: 'git checkout -q f',
      path: 'l',
    },
    { what: 'a mass deletion of untracked files', before: MANY, line: 'git clean -fq', path: 'd1' },
    {
      what: 'a newly committed mass deletion',
      before: `${MANY}; git add -A; git commit -qm many`,
      line: 'git rm -q d?; git commit -qm none',
      path: 'd1',
    },
  ])(
    'a change that a job makes with git does not come home if it is $what',
    async ({ before, line, path }) => {
      const root = temporaryFolder();
      sh(root, `${BRANCHES}\n${before}`);
      const was = seenIn(root)[path];
      const { tree, end } = await new RoundTrips(temporaryFolder()).begin(root);
      sh(tree, line);
      await end();
      expect(seenIn(root)[path]).toBe(was);
    },
  );

  it.runIf(thorough)(
    'what would be held back stays held although the commit came home earlier in the same job',
    async () => {
      const root = temporaryFolder();
      sh(root, BRANCHES);
      const { tree, tick, end } = await new RoundTrips(temporaryFolder()).begin(root, {
        isLive: true,
      });
      sh(tree, 'echo new > CLAUDE.md; git commit -qam new; echo f > CLAUDE.md');
      await tick();
      expect(ask(root, 'git log -1 --format=%s')).toBe('new\n');
      sh(tree, 'git reset -q --hard');
      expect((await end()).changes.held_back).toEqual(['CLAUDE.md']);
    },
  );
});

describe('a commit there while git is locked here', () => {
  const committed = async () => {
    const root = temporaryFolder();
    sh(root, REPOSITORY);
    const mesh = new RoundTrips(temporaryFolder());
    const begun = await mesh.begin(root);
    sh(begun.tree, 'echo 2 > a; git commit -qam there');
    sh(root, 'touch .git/index.lock');
    return { ...begun, root, mesh };
  };

  it.runIf(thorough)(
    'a commit there while git is locked here waits, with a notice that says how to get it',
    async () => {
      const { root, mesh, job, end } = await committed();
      expect((await end()).notices.join()).toMatch(
        new RegExp(`index\\.lock.*\`meshwork apply ${job}\``),
      );
      expect((await mesh.catchUp(root)).notices.join()).toContain('index.lock');
      sh(root, 'rm .git/index.lock');
      expect((await mesh.catchUp(root)).notices).toEqual([]);
      expect(ask(root, 'git log --format=%s; git status --porcelain')).toBe('there\nfirst\n');
    },
  );

  it.runIf(thorough)(
    'a commit there while git is locked here comes without a word if the lock goes soon',
    async () => {
      const { root, mesh, end } = await committed();
      mesh.link = (call, serve) => {
        sh(root, 'rm -f .git/index.lock');
        return serve(call);
      };
      expect(await end()).toMatchObject({ notices: [], hasPending: false });
      expect(ask(root, 'git log --format=%s')).toBe('there\nfirst\n');
    },
  );
});

/** A job commits a change of `b`, another commit follows here, and then the job is undone. */
async function undoEarlierCommit() {
  const root = temporaryFolder();
  sh(root, `echo 1 > b; ${REPOSITORY}`);
  const mesh = new RoundTrips(temporaryFolder());
  const { job } = await mesh.run(root, 'echo 2 > b; git commit -qam there');
  sh(root, 'echo 2 > a; git commit -qam here');
  return { root, mesh, job, undone: await mesh.take(root, 'undo', job) };
}

it('`undo` of a commit that others follow is a conflict that stages nothing', async () => {
  const { root, undone } = await undoEarlierCommit();
  const { changes, notices } = undone;
  expect(changes).toMatchObject({ returned: [], conflicts: ['.git'] });
  expect(notices.join()).toContain('stays in the branch');
  expect(ask(root, 'git log --format=%s; git status --porcelain')).toBe('here\nthere\nfirst\n');
});

it('`undo` of one file of a commit that others follow changes that file without staging it', async () => {
  const { root, mesh, job } = await undoEarlierCommit();
  await mesh.take(root, 'undo', job, ['b']);
  expect(ask(root, 'git status --porcelain')).toBe(' M b\n');
});

describe('a tree whose repository has lost objects', () => {
  it.runIf(thorough).each([
    ['', 'rm -rf .git/objects/*'],
    ['git gc -q', 'rm -f .git/objects/pack/*.pack'],
    ['git gc -q; echo 2 > a; git commit -qam second', 'rm -rf .git/objects/??'],
  ])('a tree whose repository has lost objects gets them again: %j, %j', async (before, loss) => {
    const root = temporaryFolder();
    sh(root, `${REPOSITORY}; ${before}`);
    const mesh = new RoundTrips(temporaryFolder());
    const { tree, filled, end } = await mesh.begin(root);
    expect([...filled.notices, ...(await end()).notices]).toEqual([]);
    sh(tree, loss);
    const line = 'git log -p --format=%s; git status --porcelain';
    expect((await mesh.run(root, line)).stdout).toBe(ask(root, line));
  });

  it.runIf(thorough)(
    'a tree whose repository has lost objects is reported with a remedy if its commit was never here',
    async () => {
      const root = temporaryFolder();
      sh(root, REPOSITORY);
      const mesh = new RoundTrips(temporaryFolder());
      const { applied } = await mesh.run(
        root,
        'git commit -q --allow-empty -m lost; rm -rf .git/objects/*',
      );
      expect(applied.notices.join()).toContain('rm -rf .git');
      await mesh.run(root, 'rm -rf .git');
      expect((await mesh.run(root, 'git log --format=%s')).stdout).toBe('first\n');
    },
  );
});

describe('the `.jj` of a repository that jj shares with git', () => {
  const ignored = { filesMax: 100, bytesMax: 1000 };
  const INIT =
    "mkdir -p .jj/heads; echo '/*' > .jj/.gitignore; echo 1 > .jj/state; touch .jj/heads/1";
  /** Like jj, this replaces the head of its log of operations, and rewrites its state. */
  const OPERATION = 'rm .jj/heads/1; touch .jj/heads/2; echo 2 >> .jj/state';

  function project(setUp = `${REPOSITORY}; ${INIT}`): { root: string; mesh: RoundTrips } {
    const root = temporaryFolder();
    sh(root, setUp);
    return { root, mesh: new RoundTrips(temporaryFolder()) };
  }

  const CHANGES = [
    { change: 'an operation', line: OPERATION },
    { change: 'its removal', line: 'rm -r .jj' },
    { change: 'growth beyond the budget', line: 'head -c 2000 /dev/zero > .jj/large' },
  ];

  it.each(CHANGES)('$change there does not come home, not even by `--out`', async ({ line }) => {
    const { root, mesh } = project();
    const before = seenIn(root);
    const { applied } = await mesh.run(root, line, { ignored, outputs: ['.jj/**'] });
    expect(seenIn(root)).toEqual(before);
    expect(applied).toMatchObject({ overBudget: [], changes: { left_there: [], held_back: [] } });
    expect(await mesh.unexplained(root)).toEqual([]);
  });

  it.each(CHANGES.slice(0, 2))('the next start undoes $change there', async ({ line }) => {
    const { root, mesh } = project();
    await mesh.run(root, line, { ignored });
    sh(root, 'echo 3 >> .jj/state');
    mesh.restart();
    const { tree, filled } = await mesh.begin(root, { ignored });
    expect(seenIn(tree)).toEqual(seenIn(root));
    expect(filled.changes).toMatchObject({ conflicts: [], held_back: [] });
  });

  it('it stays here if a command renames it there', async () => {
    const { root, mesh } = project();
    await mesh.run(root, 'mv .jj old', { ignored });
    expect(ask(root, 'cat .jj/state')).toBe('1\n');
  });

  it('one that a command has made there does not come home', async () => {
    const { root, mesh } = project(REPOSITORY);
    await mesh.run(root, INIT, { ignored });
    expect(existsSync(join(root, '.jj'))).toBe(false);
  });

  it.each([true, false])('no round changes it under a running job (live: %s)', async (isLive) => {
    const { root, mesh } = project();
    const job = await mesh.begin(root, { ignored, isLive });
    sh(job.tree, OPERATION);
    const before = seenIn(job.tree);
    sh(root, 'touch .jj/heads/3');
    await job.tick();
    expect(seenIn(job.tree)).toEqual(before);
  });

  it.each([
    { owner: 'a repository of jj alone', setUp: INIT },
    { owner: 'a store of its own', setUp: `${REPOSITORY}; ${INIT}; mkdir -p .jj/repo/store/git` },
    { owner: 'tracked files', setUp: `${INIT}; rm .jj/.gitignore; ${REPOSITORY}` },
  ])('the changes of a `.jj` with $owner come home', async ({ setUp }) => {
    const { root, mesh } = project(setUp);
    await mesh.run(root, OPERATION, { ignored });
    expect(ask(root, 'cat .jj/state')).toBe('1\n2\n');
  });
});
