import { describe, expect, it } from 'vitest';
import type { GitRound } from '../../../../src/sync/repository/git-round.ts';
import { namesOfGitChange } from '../../../../src/sync/repository/git-shelf.ts';
import { firstOf } from '../../../fixtures/short-run.ts';
import { START, TwoFolders } from './two-folders.ts';
import { lacksByteNames } from '../../../fixtures/needs.ts';
import { thorough } from '../../../fixtures/soak.ts';
import { describeGitChange } from '../../../../src/sync/repository/describe-change.ts';

const UPSTREAM = `git init -q -b main ../up; cd ../up; mkdir d; for i in 1 2 3; do echo $i > a; echo $i > d/x; git add .; git commit -qm c$i; done
  git config uploadpack.allowFilter true; cd - > /dev/null`;
const CLASH =
  'git checkout -qb side; echo s > b; git commit -qam s; git checkout -q main; echo m > b; git commit -qam m';

describe('a repository that goes there', () => {
  it.runIf(thorough).each([
    ['an unborn branch', 'git init -q -b trunk'],
    ['staged files without a commit', 'git init -q; echo 1 > a; git add a'],
    [
      'tags, notes and stashes',
      `${START}; git tag -a -m t v1; git notes add -m n; for i in 1 2; do echo $i >> a; git stash push -qm "s $i"; done`,
    ],
    [
      'packs and many refs',
      `${START}; for i in $(seq 40); do git tag t$i; done; git gc -q; echo 2 > b; git commit -qam two`,
    ],
    [
      'flags in the index',
      `${START}; echo n > n; git add -N n; git update-index --assume-unchanged a; git update-index --skip-worktree b`,
    ],
    ['a merge that stopped', `${START}; ${CLASH}; git merge side || true`],
    ['a detached HEAD', `${START}; git checkout -q --detach; git commit -q --allow-empty -m x`],
    ['SHA-256', START.replace('init', 'init --object-format=sha256')],
    ['an index of version 4', `${START}; git update-index --index-version 4`],
    ['a split index', `${START}; git config core.splitIndex true; git update-index --split-index`],
    [
      'odd names',
      `${START}; echo 1 > "$(printf 'x${lacksByteNames() ? '' : '\\377'} \\n,y')"; git add .; git checkout -qb grün-à`,
    ],
    ['a clone', `${UPSTREAM}; git clone -q ../up .`],
    ['borrowed objects', `${UPSTREAM}; git -C ../up repack -q; git clone -q --shared ../up .`],
    ['a shallow clone', `${UPSTREAM}; git clone -q --depth 1 file://$PWD/../up .`],
    [
      'a sparse index',
      `${UPSTREAM}; git clone -q ../up .; git sparse-checkout set --sparse-index none`,
    ],
    ['a linked work tree', `${UPSTREAM}; git -C ../up worktree add -q -b side ../here`],
  ])(
    'a repository that goes there stays the same on both sides through commits on each: %s',
    async (_, line) => {
      const two = await TwoFolders.after(line);
      await two.expectAlike();

      const made = await two.job('echo there > t; git add -u; git add t; git commit -qm there');
      expect(made.isSettled).toBe(true);
      expect(two.log()[0]).toBe('there');
      two.here('echo here > h; git add h; git commit -qm here');
      await two.round({ files: 'here' });
      await two.expectAlike();
      for (const side of [two.here, two.there]) side('git diff-index --quiet HEAD');
    },
  );

  it.runIf(thorough)(
    'commits travel both ways in a partial clone whose remote is gone',
    async () => {
      const two = await TwoFolders.after(
        `${UPSTREAM}; git clone -q --filter=blob:none file://$PWD/../up .; mv ../up ../away`,
      );
      await two.job('echo 4 > a; git commit -qam there');
      two.here('echo 5 > a; git commit -qam here; git tag old HEAD~4');
      await two.round({ files: 'here' });
      expect(two.log().slice(0, 2)).toEqual(['here', 'there']);
      await two.expectAlike();
    },
  );

  it.runIf(thorough).each(['here', 'there'] as const)(
    'a repository that goes there follows a shallow history that is deepened %s',
    async (side) => {
      const two = await TwoFolders.after(`${UPSTREAM}; git clone -q --depth 1 file://$PWD/../up .`);
      for (const { how, commits } of [
        { how: '--deepen 1', commits: '2\n' },
        { how: '--unshallow', commits: '3\n' },
      ]) {
        two[side](`git fetch -q ${how}`);
        await two.round();
        expect(two.here('git rev-list --count HEAD')).toBe(commits);
        expect(two.there('git rev-list --count HEAD')).toBe(commits);
      }
      await two.expectAlike();
    },
  );

  it.runIf(thorough)(
    'a repository that goes there sends large packs in pieces, both ways',
    async () => {
      const two = await TwoFolders.after(
        `${START}; head -c 5000000 /dev/urandom > big; git add .; git commit -qm big; git gc -q`,
      );
      expect(two.calls).toEqual(expect.arrayContaining(['put', 'store']));
      await two.job(
        'head -c 5000000 /dev/urandom > big; for i in $(seq 150); do echo $i > f$i; done; git add .; git commit -qm more',
      );
      expect(two.calls).toContain('get');
      await two.expectAlike();
    },
  );

  const WITH_OWN_SETTINGS = `${START}; mkdir -p ~/.config/git; echo '*.mine' > ~/.config/git/ignore; echo '*.own' > .git/info/exclude
      git config --global user.name Me; git remote add origin https://me:secret@example.invalid/x; git config alias.x '!true'`;

  it("a repository that goes there has the user's own patterns and settings, but no password and no program", async () => {
    const two = await TwoFolders.after(WITH_OWN_SETTINGS);
    const config = two.there('cat .git/config');
    expect(config).toMatch(/name = "Me"/);
    expect(config).not.toMatch(/secret|alias/);
    expect(two.there('cat .git/info/exclude')).toMatch(/^\*\.mine\n.*\*\.own\n$/s);
  });

  it("of what a job changes in git's settings and patterns, only the harmless comes home", async () => {
    const two = await TwoFolders.after(WITH_OWN_SETTINGS);
    await two.job(
      `echo '*.job' >> .git/info/exclude; git config diff.context 7; git config core.pager evil; git config core.filemode false`,
    );

    expect(two.here('cat .git/info/exclude')).toBe('*.own\n*.job\n');
    expect(two.here('git config diff.context')).toBe('7\n');
    expect(two.here('git config core.filemode')).toBe('true\n');
    expect(two.here('git config remote.origin.url')).toBe('https://me:secret@example.invalid/x\n');
    expect(two.here('cat .git/config')).not.toMatch(/evil|Me/);
    await two.expectAlike([/only harmless settings.*core\.pager$/]);
  });

  it.each(
    firstOf(
      [
        [
          'echo true > .git/hooks/pre-commit; touch .git/hooks/x.sample',
          /\.git\/hooks\/pre-commit$/,
        ],
        ['rmdir .git/hooks; ln -s ../../home .git/hooks', /\.git\/hooks$/],
      ],
      1,
    ),
  )('a hook that a job installs stays there, with one notice: %s', async (line, name) => {
    const two = await TwoFolders.after();
    await two.job(line);
    expect(two.here('ls .git/hooks | grep -v sample || true')).toBe('');
    expect(two.told).toEqual([expect.stringMatching(name)]);
    two.here('git commit -q --allow-empty -m two');
    await two.round();
    await two.expectAlike([/^hooks of git never come back/]);
  });

  it.runIf(thorough).each(['true', 'git gc -q'])(
    'a repository that goes there gets objects again that it has lost, after `%s`',
    async (line) => {
      const two = await TwoFolders.after(`${START}; ${line}`);
      await two.job('rm -rf .git/objects/??/ .git/objects/pack/*.pack');
      await two.expectAlike([/had lost objects/]);
    },
  );

  it.runIf(thorough)('`apply` names a URL with a password that it does not remove', async () => {
    const two = await TwoFolders.after(
      `${START}; git config submodule.s.url https://me:pw@example.invalid/s`,
    );
    two.there('git config --unset submodule.s.url');
    await two.round({ isHeld: true });
    await two.take(two.shelf[0]?.change, 'apply');
    expect(two.told).toEqual([expect.stringMatching(/stayed as it was here: submodule\.s\.url$/)]);
  });

  it('a round needs no call after `git status`', async () => {
    const two = await TwoFolders.after();
    for (const side of [two.here, two.there]) side('touch a; git status');
    await two.round();
    expect(two.calls).toEqual([]);
  });

  it('the fingerprint of a repository changes at once when a branch is written by hand', () => {
    const two = new TwoFolders();
    two.here(`${START}; git commit -q --allow-empty -m two`);
    const before = two.sides.here.fingerprints(['']);
    two.here('id=$(git rev-parse HEAD~); echo $id > .git/refs/heads/main');
    expect(two.sides.here.fingerprints([''])).not.toEqual(before);
  });

  it('a repository that is missing has no fingerprint', () => {
    const two = new TwoFolders();
    two.here('git init -q');
    expect(Object.keys(two.sides.here.fingerprints(['', 'missing']))).toEqual(['']);
  });

  it.each([
    { file: 'has the size that git knows', path: 'b', size: 2, worth: [''] },
    { file: 'has another size', path: 'b', size: 3, worth: [] },
    { file: 'is not tracked', path: 'new', size: 2, worth: [] },
    { file: 'has no size in the index', path: 'unsized', size: 2, worth: [''] },
  ])(
    'a refresh of the index is worth it in $worth for a file that $file',
    ({ path, size, worth }) => {
      const two = new TwoFolders();
      two.here(`${START}; git update-index --add --cacheinfo 100644,$(git rev-parse :b),unsized`);
      const entry = { kind: 'file', size, mode: 0o644, timeUs: 0, hash: null } as const;
      expect(two.sides.here.worthRefreshing([''], [{ path, entry }])).toEqual(worth);
    },
  );

  it.each([
    { format: 'sha1', size: 0, worth: [''] },
    { format: 'sha1', size: 2, worth: [] },
    { format: 'sha256', size: 2, worth: [] },
  ])(
    'a refresh of a $format index is worth it in $worth if a file that was empty has $size bytes',
    ({ format, size, worth }) => {
      const two = new TwoFolders();
      two.here(`git init -q --object-format=${format}; touch empty; git add empty`);
      const entry = { kind: 'file', size, mode: 0o644, timeUs: 0, hash: null } as const;
      expect(two.sides.here.worthRefreshing([''], [{ path: 'empty', entry }])).toEqual(worth);
    },
  );

  it('a refresh of the index makes git see a touched file as unchanged, even after one that met a lock', async () => {
    const two = await TwoFolders.after();
    two.here('touch -t 202001010000 a; ! git diff-index --quiet HEAD; touch .git/index.lock');
    await two.sides.here.refresh(['']);
    two.here('rm .git/index.lock');
    await two.sides.here.refresh(['']);
    two.here('git diff-index --quiet HEAD');
  });

  it.runIf(thorough)(
    'a round that overwrites a tree whose .git was copied brings nothing home',
    async () => {
      const two = new TwoFolders();
      two.here(`${START}; ${CLASH}; cp -a . ../there`);
      two.there('git tag old; git rebase side || true');
      two.here('git commit -q --allow-empty -m newer');
      await two.round({ mode: 'overwrite', files: 'here' });
      expect(two.shelf).toEqual([]);
      expect(two.here('git tag')).toBe('');
      await two.expectAlike();
    },
  );

  /** Overwrites a tree that has a commit of its own. */
  async function overwriteOwnCommit(): Promise<TwoFolders> {
    const two = await TwoFolders.after();
    two.there('git commit -q --allow-empty -m there');
    two.here('git commit -q --allow-empty -m here');
    await two.round({ mode: 'overwrite' });
    return two;
  }

  it.runIf(thorough)('a round overwrites a tree that has a commit of its own', async () => {
    await (await overwriteOwnCommit()).expectAlike();
  });

  it.runIf(thorough)('a round overwrites a tree whose index is damaged', async () => {
    const two = await overwriteOwnCommit();
    two.there('echo damaged > .git/index');
    await two.round({ mode: 'overwrite' });
    await two.expectAlike();
  });

  it.runIf(thorough)('a round goes on after both sides were started anew', async () => {
    const two = await TwoFolders.after();
    two.sides = { here: two.side('here'), there: two.side('there') };
    await two.round();
    expect(two.calls).toEqual([]);
    expect(await two.job('echo 2 > b; git commit -qam two')).toEqual({
      isSettled: true,
      hasMovedHere: true,
    });
    expect(two.shelf.flatMap(({ change }) => namesOfGitChange(change))).toEqual([
      '.git (branch main)',
      '.git (index)',
    ]);
    await two.expectAlike();
  });
});

describe('work on both sides', () => {
  it.runIf(thorough)(
    'a round puts the commits made there on top of one made here, even if both change one file',
    async () => {
      const two = await TwoFolders.after();
      two.here('perl -pi -e s/1/one/ a; git commit -qam here');
      two.there('perl -pi -e s/9/nine/ a; git commit -qam there; git mv b c; git commit -qm moved');
      await two.round({
        files: 'there',
        between: () => [two.here, two.there].map((sh) => sh('perl -pi -e s/1/one/ a')),
      });
      expect(two.log()).toEqual(['moved', 'there', 'here', 'start']);
      expect(two.here('git status -s')).toBe('');
      await two.expectAlike([/^commit \w{7} is now \w{7}$/, /is now/]);
    },
  );

  it.runIf(thorough)(
    'a round moves a tag made there along with its commit, unless it is signed',
    async () => {
      const two = await TwoFolders.after();
      two.here('git commit -q --allow-empty -m here');
      await two.job(`git tag before; echo 2 > b; git commit -qam there; git tag plain; git tag -a -m words told
      git tag signed $( (git cat-file tag told | sed s/told/signed/; echo '-----BEGIN PGP SIGNATURE-----') | git mktag)`);
      expect(two.log('before')).toEqual(['start']);
      expect(two.log('signed')).toEqual(['there', 'start']);
      expect(two.here('git tag --points-at HEAD; git describe; git tag -n -l told')).toMatch(
        /^plain\ntold\ntold\ntold +words\n$/,
      );
      await two.expectAlike([
        /^commit \w{7} is now/,
        /tag plain is now on/,
        /tag signed stays on \w{7}/,
        /tag told is now on/,
      ]);
    },
  );

  it.runIf(thorough).each([
    ['dropped', 'git reset -q --hard HEAD~', ['there', 'start']],
    ['amended', 'echo 3 > b; git commit -q --amend -am amended', ['there', 'amended', 'start']],
  ])('a round does not bring back a commit that was %s here', async (_, line, log) => {
    const two = await TwoFolders.after(`${START}; echo 2 > b; git commit -qam two`);
    two.here(line);
    two.there('echo 1 > t; git add t; git commit -qm there');
    await two.round({
      files: 'here',
      between: () => [two.here, two.there].map((sh) => sh('echo 1 > t')),
    });
    expect(two.log()).toEqual(log);
    expect(two.here('git status -s')).toBe('');
    await two.expectAlike([/is now/]);
  });

  it.each(
    firstOf(
      [
        ['conflict', 'echo x > b; git commit -qam there'],
        [
          'are signed',
          `git commit -q --allow-empty -m there; git update-ref HEAD $(git cat-file commit HEAD | perl -pe '$_ .= "gpgsig made-up\\n" if /^committer/' | git hash-object -w -t commit --stdin)`,
        ],
        [
          'put a folder in the place of a file',
          'echo 1 > t; mkdir new; echo 1 > new/x; git add .; git commit -qm there',
        ],
      ],
      1,
    ),
  )('a round keeps commits that %s in a branch with the name of the node', async (_, line) => {
    // The node is n1. The name main.n1 is taken, so the new branch gets a number.
    const two = await TwoFolders.after(`${START}; git branch main.n1`);
    two.here('echo y > b; echo 1 > new; git add .; git commit -qm here');
    two.there(line);
    await two.round();
    expect(two.log()[0]).toBe('here');
    expect(two.log('main.n1.2')[0]).toBe('there');
    expect(two.told).toEqual([expect.stringContaining('main.n1.2')]);
  });

  it.runIf(thorough)(
    'a round keeps both of two branches of which one would be the folder of the other',
    async () => {
      const two = await TwoFolders.after();
      two.here('git branch x');
      await two.job('git branch x/y');
      await two.expectAlike([/in x-y\.n1/]);
      await two.job('git branch -d x; git checkout -qb x/z');
      expect(
        two.here('git branch --show-current; git checkout -q -; git branch --show-current'),
      ).toBe('x/z\nmain\n');
    },
  );

  it('a round merges the lists of stashes of both sides, before it places the files', async () => {
    const two = await TwoFolders.after(`${START}; echo 0 >> a; git stash push -qm old`);
    two.here('echo 1 >> a; git stash push -qm here');
    two.there('git stash drop -q; echo 2 >> a; git stash push -qm there');
    await two.round({ between: () => expect(two.here('git stash list')).toContain('there') });
    expect(two.here('git stash list --format=%gs')).toBe('On main: there\nOn main: here\n');
    await two.expectAlike();
  });

  it.runIf(thorough)('a round removes the stashes here that a job has cleared', async () => {
    const two = await TwoFolders.after(`${START}; echo 0 >> a; git stash push -qm here`);
    await two.job('echo 1 >> a; git stash push -qm there');
    await two.job('git stash clear');
    expect(two.here('git stash list')).toBe('');
  });

  it.runIf(thorough)('a round lets a merge that stopped there be finished here', async () => {
    const two = await TwoFolders.after(`${START}; ${CLASH}`);
    await two.job('git merge side || true');
    await two.expectAlike();
    two.here('echo both > b; git commit -qam merged');
    await two.round({ files: 'here' });
    expect(two.there('git rev-list --count HEAD; ls .git | grep -c MERGE_ || true')).toBe('4\n0\n');
  });

  it.runIf(thorough)('a round does not move a branch under another work tree', async () => {
    const two = await TwoFolders.after(`${START}; git worktree add -q -b side ../wt`);
    two.there('git checkout -q side; git commit -q --allow-empty -m there');
    await two.round();
    expect(two.log('side')).toEqual(['start']);
    expect(two.log('side.n1')[0]).toBe('there');
    await two.expectAlike([/another work tree/, /side\.n1/]);
  });

  it('an outward round leaves changes of git there for the next full one', async () => {
    const two = await TwoFolders.after();
    two.there('git tag v1');
    expect((await two.round({ mode: 'outward' })).isSettled).toBe(false);
    expect(two.here('git tag')).toBe('');
    expect(await two.round()).toEqual({ isSettled: true, hasMovedHere: true });
  });

  it('a round leaves changes of git there for as long as git is at work here', async () => {
    const two = await TwoFolders.after();
    two.there('git tag v1');
    const lockedMeanwhile = await two.round({ between: () => two.here('touch .git/index.lock') });
    expect(lockedMeanwhile.isSettled).toBe(false);
    expect((await two.round()).isSettled).toBe(false);
    expect(two.here('git tag')).toBe('');

    two.here('rm .git/index.lock');
    expect(await two.round()).toEqual({ isSettled: true, hasMovedHere: true });
    expect(two.here('git tag')).toBe('v1\n');
  });

  it('a round leaves a commit that was made there after the scan to the next round', async () => {
    const two = await TwoFolders.after();
    two.there('git tag v1');
    two.wrap = (call) => (args, body) => {
      if (two.calls.length === 0) two.there('echo 2 > b; git commit -qam late');
      return call(args, body);
    };
    expect(await two.round()).toEqual({ isSettled: false, hasMovedHere: false });
  });

  it.runIf(thorough)(
    'a round sends the state of a rebase here to a tree whose dead locks were removed',
    async () => {
      const two = await TwoFolders.after(`${START}; ${CLASH}`);
      two.here('git rebase side || true');
      two.there('touch .git/index.lock .git/HEAD.lock .git/refs/heads/main.lock');
      expect(two.sides.here.fingerprints([''])['']?.busy).toBe('rebase');
      expect(two.sides.there.fingerprints([''])['']?.busy).toBe('locked');
      two.sides.there.removeDeadLocks(['']);
      await two.round({ files: 'here' });
      expect(two.there('git status -s; find .git -name "*.lock"')).toBe('UU b\n');
    },
  );

  it.runIf(thorough)(
    'what a job has committed or staged is kept for its branch if the user went to another one',
    async () => {
      const two = await TwoFolders.after(`${START}; git branch other`);
      two.there(
        'echo 2 > b; git rm -q a; git commit -qam there; echo 3 > b; echo x > x; git add x',
      );
      two.here('git checkout -q other');
      const deciding = async (round: GitRound): Promise<void> => {
        expect(round.isOnOtherBranch(true)).toBe(true);
        expect([...(await round.changesOfNodeCommits(['a', 'b', 'x']))]).toEqual([
          ['a', null],
          ['b', { mode: 0o100644, content: Buffer.from('2\n') }],
        ]);
      };
      await two.round({ files: 'here', deciding });
      expect(two.here('git status -sb; git log -1 --format=%s main')).toBe('## other\nthere\n');
      await two.expectAlike([/its commits are in main/]);
      two.here('git checkout -q main; echo x > x');
      await two.take(two.shelf.find(({ waits }) => waits === 'another branch')?.change, 'apply');
      expect(two.here('git status -s')).toBe('A  x\n');
    },
  );

  it.runIf(thorough).each([1, 2, 3, 4, 5])(
    'a round loses nothing if the answer to call %i is lost',
    async (lost) => {
      const two = await TwoFolders.after();
      two.here('git commit -q --allow-empty -m here');
      two.there('echo 2 > b; git commit -qam there; echo 3 > b; git stash -q');
      two.wrap = (call) => async (args, body) => {
        const answer = await call(args, body);
        if (two.calls.length === lost) throw new Error('cut');
        return answer;
      };
      await two
        .round({ files: 'there' })
        .catch((error: Error) => expect(error.message).toBe('cut'));
      two.wrap = (call) => call;
      await two.round({ files: 'there' });
      expect(two.log()).toEqual(['there', 'here', 'start']);
      expect(two.here('git stash list | wc -l').trim()).toBe('1');
      await two.expectAlike([/is now/]);
    },
  );

  it.runIf(thorough)('a round takes the newer commits without an agreed state', async () => {
    const two = await TwoFolders.after();
    two.here('rm ../agreed');
    await two.job('git rm -q b; git commit -qm there');
    expect(two.log()).toEqual(['there', 'start']);
    expect(two.here('git status -s')).toBe('');
    await two.expectAlike();
  });
});

describe('repositories that come and go', () => {
  it.runIf(thorough).each([
    ['init', 'git init -q -b x sub; cd sub; echo 1 > f; git add f; git commit -qm c3'],
    ['clone', 'git clone -q ../up sub'],
    ['a shallow clone', 'git clone -q --depth 1 file://$PWD/../up sub'],
    ['submodule add', 'git submodule -q add ../up sub; git commit -qm sub'],
  ])('a round makes a repository here that %s made there', async (_, line) => {
    const two = await TwoFolders.after(`${UPSTREAM}; ${START}`);
    two.repositories = ['', 'sub'];
    await two.job(line);
    expect(two.here('git -C sub log -1 --format=%s; git -C sub status -s')).toBe('c3\n');
    await two.expectAlike();
  });

  it.runIf(thorough)(
    'a commit made there in a submodule comes home, and outlasts the removal of the submodule there',
    async () => {
      const two = new TwoFolders();
      two.repositories = ['', 'sub'];
      two.here(`${UPSTREAM}; ${START}; git submodule -q add ../up sub; git commit -qm sub`);
      await two.round({ files: 'here' });
      await two.job('cd sub; echo 4 > a; git commit -qam four; cd ..; git commit -qam newer');
      expect(two.here('git -C sub log -1 --format=%s; git status -s')).toBe('four\n');
      await two.expectAlike();

      two.there('rm -rf sub; mkdir sub; git config --remove-section submodule.sub');
      await two.round({ files: 'there', between: () => two.here('rmdir sub/d') });
      expect(two.told).toEqual([expect.stringContaining('submodule sub was removed')]);
      expect(
        two.here('git status -s; git submodule -q update --init; git -C sub log -1 --format=%s'),
      ).toBe('four\n');
    },
  );

  it.runIf(thorough)(
    'of a work tree made there only the branch comes home, with one notice',
    async () => {
      const two = await TwoFolders.after();
      two.repositories = ['', 'wt'];
      await two.job('git worktree add -q wt; git -C wt commit -q --allow-empty -m there');
      expect((await two.round()).isSettled).toBe(true);
      expect(two.log('wt')[0]).toBe('there');
      expect(two.told).toEqual([expect.stringContaining('git worktree add')]);
    },
  );

  it.each(
    firstOf(
      [
        ['deleted', 'rm -rf .git', [/was deleted on n1/]],
        [
          'replaced',
          'rm -rf .git; git init -q -b main; git add .; git commit -qm anew; git tag new',
          [/took the place/],
        ],
      ],
      1,
    ),
  )('a round keeps the commits of a repository that was %s there', async (_, line, notices) => {
    const two = await TwoFolders.after(`${START}; git branch side`);
    await two.job(line);
    expect(two.log()).toEqual(['start']);
    expect(two.log('side')).toEqual(['start']);
    await two.expectAlike([...notices, ...(line.includes('anew') ? [/main\.n1/] : [])]);
  });

  it.runIf(thorough)(
    'a round deletes a repository there that was deleted here, unless it has changed there',
    async () => {
      const two = await TwoFolders.after();
      two.here('rm -rf .git');
      await two.job('git tag v1');
      expect(two.here('git tag; rm -rf .git')).toBe('v1\n');
      await two.round();
      expect(two.there('ls -A')).toBe('a\nb\n');
    },
  );

  it.each(['here', 'there'] as const)(
    'rounds leave the repository alone, with one notice, if git is missing %s',
    async (side) => {
      const two = new TwoFolders();
      two.here(START);
      two.sides[side] = two.side(side, { ...two.env, PATH: two.env.HOME });
      for (let round = 0; round < 3; round++)
        expect((await two.round({ files: 'here' })).isSettled).toBe(true);
      expect(two.told).toEqual([expect.stringContaining('git is not on PATH')]);
      expect(two.calls).toEqual([]);
    },
  );
});

describe('the shelf', () => {
  /** A round holds back a commit, a tag, a stash and a staged file. Then `git gc` runs here. */
  async function holdBackChanges() {
    const two = await TwoFolders.after();
    two.there(
      'echo 2 > b; git commit -qam planted; git tag -a -m t v1; echo 3 > b; git stash push -qm kept; echo x > x; git add x',
    );
    expect(await two.round({ isHeld: true, files: 'here' })).toEqual({
      isSettled: true,
      hasMovedHere: false,
    });
    await two.expectAlike();
    expect(two.here('git gc -q --prune=now; git log --all --format=%s')).toBe('start\n');

    const [shelved] = two.shelf;
    if (shelved === undefined) throw new Error('the shelf is empty');
    return { two, ...shelved };
  }

  it('held changes of git are applied whole, but only on the branch that they were made on', async () => {
    const { two, change } = await holdBackChanges();
    two.here('git checkout -qb third');
    expect(await two.take(change, 'apply')).toMatch(/made on main/);

    two.here('git checkout -q main');
    await two.take(change, 'apply');
    expect(two.here('git fsck --no-dangling; git describe; git show :x stash:b')).toBe(
      'v1\nx\n3\n',
    );
  });

  it('the shelf tells which changes of git are held', async () => {
    const { two, change, waits } = await holdBackChanges();
    expect(waits).toBe('held');
    expect(namesOfGitChange(change)).toEqual(
      ['branch main', 'index', 'stash', 'tag v1'].map((name) => `.git (${name})`),
    );
    expect(await describeGitChange(two.sides.here, change)).toMatch(
      /branch main: \w{7} \(start\) -> \w{7} \(planted\).*new stash: On main: kept/s,
    );
  });

  it.runIf(thorough)(
    'a change of git that came home can be undone and applied again, past `git gc`',
    async () => {
      const two = await TwoFolders.after(`${START}; echo staged > b; git add b`);
      await two.job('git checkout -qb side; echo 2 > b; git commit -qam there');
      two.here('git reflog expire --expire=now HEAD side; git gc -q --prune=now');
      await two.take(two.shelf[0]?.change, 'undo');
      expect(two.here('git branch; git show :b; git gc -q --prune=now')).toBe('* main\nstaged\n');
      await two.take(two.shelf[0]?.change, 'apply');
      expect(two.log()).toEqual(['there', 'start']);
    },
  );
});
