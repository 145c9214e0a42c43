import { describe, expect, it } from 'vitest';
import { lacksOnlyWhatItNames, type PlayedProject } from '../fixtures/played-project.ts';
import { RoundsInProcess, RoundsMesh } from '../fixtures/rounds-mesh.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/**
 * What came from a node never decides what is sent, where git pushes to, or what tools here obey.
 */
const mesh = new RoundsMesh(['n1']);
const inProcess = new RoundsInProcess();
const FILES = {
  '.env.example': 'A=example\n',
  'app/a': '1\n',
  'app/b': '2\n',
  'tests/t': '3\n',
  c: '4\n',
  d: '5\n',
};

async function there(p: PlayedProject, line: string) {
  const result = await (await p.submit('n1', `set -e; ${line}`)).ended;
  expect(result.return_code, `${line}: ${result.stderr}`).toBe(0);
  if (!lacksOnlyWhatItNames(result))
    expect(result.error, `${line}: ${result.stderr}`).toBeUndefined();
  return result;
}

const privateThere = async (p: PlayedProject): Promise<string> =>
  (await there(p, 'grep -rl PRIVATE . || :')).stdout;

describe('an entry of the index from a node', () => {
  it('a skipped secret is not sent, whether a node or the user adds it to the index', async () => {
    const p = await mesh.project({ ...FILES, '.gitignore': '.env\n' });
    await p.here.only('echo A=PRIVATE > .env');
    await p.must('secrets', 'skip', '.env');
    const { notices } = await there(p, 'cp .env.example .env; git add -f .env');
    expect(notices).toContainEqual(expect.stringMatching(/added to git's index .*: \.env; /));
    expect(await privateThere(p)).toBe('');
    const advice = /`(git rm .*) FILE`/.exec(notices.join('\n'))?.[1];
    expect(await p.here.only(`${advice} .env >/dev/null; git ls-files .env; cat .env`)).toBe(
      'A=PRIVATE\n',
    );
    await p.here.only('git add -f .env');
    expect(await privateThere(p)).toBe('');
  });

  it.each([
    ['git add -A', ':', 'cp .env.example .env; git add -A'],
    ['a commit', ':', 'cp .env.example .env; git add -A; git commit -qm env'],
    ['git add -N', ':', 'touch .env; git add -N .env'],
    [
      'a branch of the user that has the file',
      'touch .env; git add .env; git commit -qm old; git branch old; git rm -q .env; git commit -qm new',
      'git checkout -q old',
    ],
  ])(
    'an entry of the index from a node is no consent after %s, until the user gives it',
    async (_, before, line) => {
      const p = await inProcess.project(FILES);
      await p.here.only(`${before}; echo A=PRIVATE > .env`);
      await there(p, line);
      expect(await p.here.only('git ls-files .env; cat .env')).toBe('.env\nA=PRIVATE\n');
      expect(await privateThere(p)).toBe('');
      await p.here.only('git add .env');
      expect(await privateThere(p)).toBe('./.env\n');
    },
  );

  it('an entry of the index from a node is no consent to what the user writes into that file later', async () => {
    const p = await inProcess.project(FILES);
    await there(p, 'cp .env.example .env; git add -A');
    expect(await p.must('secrets')).toMatch(/no untracked secrets/);
    await p.here.only('echo A=PRIVATE > .env');
    expect(await privateThere(p)).toBe('');
    await p.must('secrets', 'send', '.env');
    expect(await privateThere(p)).toBe('./.env\n');
  });
});

it('`secrets send` refuses a folder of dependencies, also after a file in it', async () => {
  const p = await inProcess.project({ 'package.json': '{}', '.gitignore': 'node_modules\n' });
  await p.here.only('mkdir -p node_modules/a; echo A=PRIVATE > node_modules/a/.env');

  const { stderr } = await p.cli('secrets', 'send', 'node_modules/a/.env', 'node_modules/a');

  expect(stderr).toMatch(/node_modules\/a: dependencies, .*nothing was changed/);
});

describe('a looser rule from a node waits until the user applies it', () => {
  const LEFT_OUT =
    "echo '*.csv' > .meshworkignore; mkdir private; echo PRIVATE > private/patients.csv";
  const IGNORED = "echo '*.key' >> .gitignore; echo PRIVATE > tests/a.key";
  const EXCLUDED = String.raw`printf '[ship]\n' > .meshwork.toml; git add -A; git commit -qm 2; echo 'exclude = ["p"]' >> .meshwork.toml; echo PRIVATE > p`;

  it.each([
    ['git clean -fd', LEFT_OUT, '.meshworkignore'],
    ['git stash -u', LEFT_OUT, '.meshworkignore'],
    [
      "mkdir -p private; echo '!*.csv' > private/.meshworkignore",
      LEFT_OUT,
      'private/.meshworkignore',
    ],
    ["perl -ni -e 'print unless /key/' .gitignore", IGNORED, '.gitignore'],
    ["echo '!*.key' > tests/.gitignore", IGNORED, 'tests/.gitignore'],
    ['git checkout -q .', EXCLUDED, '.meshwork.toml'],
  ])(
    'a looser rule from a node waits until the user applies it: %s',
    async (line, before, file) => {
      const p = await inProcess.project(FILES);
      await p.here.only(before);
      const { changes, notices, job_id: job } = await there(p, line);
      expect(changes.held_back).toContain(file);
      expect(notices.join()).toContain(
        `later commands would get files that stay here now: ${file}`,
      );
      expect(await privateThere(p)).toBe('');
      await p.apply(job);
      expect(await privateThere(p)).not.toBe('');
    },
  );

  it('a rule in info/exclude, a new repository or a rename takes no file from under its rule', async () => {
    const p = await inProcess.project(FILES);
    await p.here
      .only(`mkdir -p .git/info; echo '*.key' > .git/info/exclude; echo PRIVATE > tests/a.key
      echo p > app/.meshworkignore; echo PRIVATE > app/p`);
    const { notices } = await there(p, ': > .git/info/exclude; git init -q tests; mv app web');
    expect(notices.join()).toMatch(/a looser info\/exclude/);
    expect(notices.join()).toMatch(/the new repository tests\/\.git stays on n1/);
    expect(await privateThere(p)).toBe('');
  });
});

describe('settings of git from a node', () => {
  const SETTINGS = "git config --local --get-regexp '^(remote|branch|submodule)'";
  const REMOTES = `git remote add origin https://me:pw@example.invalid/x; git remote add public https://example.invalid/p
    git config branch.main.remote origin; git config submodule.s.url https://me:pw@example.invalid/s`;

  /** `named` is what the notice must contain. */
  const REDIRECTIONS = [
    { line: 'git remote set-url origin https://example.invalid/other', named: 'remote.origin.url' },
    { line: 'git config --remove-section remote.origin', named: 'remote.origin.url' },
    { line: 'git remote add other https://example.invalid/other', named: 'remote.other.url' },
    { line: 'git config branch.main.remote public', named: 'branch.main.remote' },
    {
      line: 'git config branch.new.remote https://example.invalid/other',
      named: 'branch.new.remote',
    },
    { line: 'git config submodule.s.url https://example.invalid/other', named: 'submodule.s.url' },
  ];
  /** This leads nothing elsewhere, so it is not refused. But the URL here has a password. */
  const REMOVAL = 'git config --unset submodule.s.url';

  const changedThere = sharedRun(async () => {
    const p = await inProcess.project(FILES);
    const before = await p.here.only(`${REMOTES}; ${SETTINGS}`);
    const runAndUndo = async (line: string) => {
      const { notices, job_id: job } = await there(p, `${line}; echo more >> c`);
      const afterJob = await p.here.only(SETTINGS);
      await p.undo(job);
      return { line, notices, afterJob, afterUndo: await p.here.only(SETTINGS) };
    };
    const redirected = [];
    for (const { line, named } of REDIRECTIONS)
      redirected.push({ named, ...(await runAndUndo(line)) });
    const removed = await runAndUndo(REMOVAL);

    const { stdout: urlThere } = await there(
      p,
      'git config branch.new.remote origin; git config remote.origin.url',
    );
    const remoteOfNewBranch = await p.here.only('git config branch.new.remote');
    return { before, redirected, removed, urlThere, remoteOfNewBranch };
  });

  it('settings of git from a node lead no push or fetch elsewhere', async () => {
    const { before, redirected } = await changedThere();
    for (const { line, named, notices, afterJob } of redirected) {
      expect(notices.join(), line).toContain(named);
      expect(afterJob, line).toBe(before);
    }
  });

  it("a submodule's URL with a password stays here when a job removes it there", async () => {
    const { before, removed } = await changedThere();
    expect(removed.afterJob).toContain('submodule.s.url https://me:pw@example.invalid/s\n');
    expect(removed.afterJob).toBe(before);
  });

  it("a job that removes a submodule's URL with a password is told that it stays here", async () => {
    expect((await changedThere()).removed.notices).toEqual([
      expect.stringMatching(/stayed as it was here: submodule\.s\.url$/),
    ]);
  });

  it('`undo` of a job that has changed remotes there loses no password here', async () => {
    const { before, redirected, removed } = await changedThere();
    for (const { line, afterUndo } of [...redirected, removed])
      expect(afterUndo, line).toBe(before);
  });

  it('a node gets the URL of a remote without its password', async () => {
    expect((await changedThere()).urlThere).toBe('https://example.invalid/x\n');
  });

  it("a node may give a new branch one of the user's remotes", async () => {
    expect((await changedThere()).remoteOfNewBranch).toBe('origin\n');
  });
});

describe('files that steer tools', () => {
  const WAITING = [
    'AGENTS.override.md',
    '.agents/skills/a/SKILL.md',
    'lefthook.toml',
    'lefthook.json',
    '.lefthook-local.yml',
    '.cargo/config.toml',
    '.nvim.lua',
    '.github/hooks/a.json',
    'app/.unheard-of/settings.yaml',
    '.newrules',
  ];
  const COMING = [
    '.changeset/a.md',
    '.build-stamp',
    '.done',
    '.results/a.csv',
    '.out/config.json',
    'app/config.json',
  ];

  it('files that steer tools wait, while stamps, data and products come home', async () => {
    const make = `for f in ${[...WAITING, ...COMING].join(' ')}; do mkdir -p "$(dirname $f)"; echo "1 $f" > $f; done
      mkdir .tool; echo x > .tool/run; chmod +x .tool/run; echo 'runner = x' > .tool/main; ln -s app .linked; rm .oldrc`;
    const p = await inProcess.project({
      ...FILES,
      '.gitignore': '.out\n',
      'make.sh': make,
      '.oldrc': 'old\n',
    });
    const { changes, job_id: job } = await there(p, 'sh make.sh');
    expect(changes.held_back.toSorted()).toEqual(
      [...WAITING, '.tool/run', '.tool/main', '.linked', '.oldrc'].toSorted(),
    );
    expect(changes.returned).toEqual(expect.arrayContaining(COMING));
    expect(WAITING.filter((path) => p.text(path) !== null)).toEqual([]);
    await p.apply(job);
    expect(WAITING.filter((path) => p.text(path) === null)).toEqual([]);
  });

  it('a file that steers a tool comes home if the command names it', async () => {
    const p = await inProcess.project({ ...FILES, '.nvim.lua': '1\n' });
    const named = await there(p, 'echo 2 >> .nvim.lua');
    expect(named.changes).toMatchObject({ returned: ['.nvim.lua'], held_back: [] });
  });
});
