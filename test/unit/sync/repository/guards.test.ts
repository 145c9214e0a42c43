import { describe, expect, it } from 'vitest';
import type { GitDelta } from '../../../../src/sync/rules/git-state.ts';
import { gitFingerprintsSchema } from '../../../../src/protocol/sync/git-calls.ts';
import { lacks } from '../../../fixtures/needs.ts';
import { toolFolder } from '../../../fixtures/real-tools.ts';
import { START, TwoFolders } from './two-folders.ts';
import { thorough } from '../../../fixtures/soak.ts';

const NOBODY = 65_534;
const STATE =
  'git for-each-ref; git ls-files -s; cat .git/HEAD .git/config; find .git -type f ! -path "*/objects/*" | sort';

/** Makes the node add keys to what it says about its state. */
function claim(two: TwoFolders, delta: GitDelta): void {
  two.there('git pack-refs --all');
  two.wrap = (call) => async (args, sent) => {
    const answer = await call(args, sent);
    if (two.calls.at(-1) !== 'read') return answer;
    const said = JSON.parse(Buffer.from(answer.body).toString()) as { delta: GitDelta };
    const body = Buffer.from(JSON.stringify({ ...said, delta: [...said.delta, ...delta] }));
    return { value: { ...(answer.value as object), bytes: body.length }, body };
  };
}

describe('what a node answers', () => {
  it.runIf(thorough)(
    'what a node answers is not taken if its names or values are wrong',
    async () => {
      const two = await TwoFolders.after();
      const [commit = '', blob = ''] = two.here('git rev-parse HEAD HEAD:a').split('\n');
      const before = two.here(STATE);
      const paths = ['.git/hooks/x', '../x', '/x', '.GIT/config', 'git~1/x', 'a\0b', 'x//y'];
      const refs = [
        'refs/replace/x',
        'refs/meshwork/shelf',
        'refs/stash',
        'refs/heads/../../config',
        'refs/heads/a\0b',
        'refs/heads/x.lock',
      ];
      claim(two, [
        ...paths.map((path) => [`index:${path}`, `100644 ${blob} 0 `] as const),
        ...refs.map((ref) => [ref, commit] as const),
        ['index:mode', `104755 ${blob} 0 `],
        ['index:stages', `100644 ${blob} 0 ,100644 ${blob} 1 `],
        ['refs/heads/option', '--all'],
        ['refs/heads/link', 'ref: refs/meshwork/shelf'],
        ['HEAD', 'ref: refs/heads/../x'],
        ['file:hooks/pre-commit', 'true'],
        ['file:MERGE_HEAD', '--all'],
        ['stash', `${commit} no name`],
        ['config:core.fsmonitor', 'true'],
        ['config:remote.x.url', 'ext::true'],
        ['config:remote.x.promisor', 'true'],
        ['excludes', '*'],
      ]);
      expect(await two.round()).toEqual({ isSettled: true, hasMovedHere: false });
      expect(two.here(STATE)).toBe(before);
      expect(two.told).toEqual([expect.stringContaining('must not take')]);
    },
  );

  it.runIf(thorough).each([
    { key: 'refs/heads/x', named: 'a missing object', claimed: (): string => 'a'.repeat(40) },
    { key: 'refs/heads/x', named: 'a blob', claimed: (blob: string): string => blob },
    {
      key: 'index:x',
      named: 'a commit',
      claimed: (_: string, commit: string): string => `100644 ${commit} 0 `,
    },
  ])('what a node answers moves nothing if $key names $named', async ({ key, claimed }) => {
    const two = await TwoFolders.after();
    const [commit = '', blob = ''] = two.here('git rev-parse HEAD HEAD:a').split('\n');
    const before = two.here(STATE);
    claim(two, [[key, claimed(blob, commit)]]);
    expect((await two.round()).isSettled).toBe(false);
    expect(two.here(STATE)).toBe(before);
    expect(two.told).toEqual([expect.stringContaining('missing or of another type')]);
  });

  // Fewer than 100 objects are unpacked, and more are kept as a pack.
  it.runIf(thorough).each([1, 150])(
    'what a node answers is refused if a commit with %i files holds a .git folder',
    async (files) => {
      const two = await TwoFolders.after();
      two.there(`for i in $(seq ${files}); do echo x$i > f$i; done; git add .; tree=$(printf '40000 tree %s\\t.git\\n' $(git write-tree) | git mktree)
      git branch x $(git commit-tree -m x $tree)`);
      expect((await two.round()).isSettled).toBe(false);
      expect(two.here('git branch')).toBe('* main\n');
      expect(two.told).toEqual([expect.stringContaining('hasDotgit')]);
    },
  );

  it.runIf(thorough)("what a node answers can't cut off a history that is whole here", async () => {
    const two = await TwoFolders.after(`${START}; git commit -q --allow-empty -m two`);
    await two.job('git rev-parse HEAD > .git/shallow');
    expect(two.log()).toEqual(['two', 'start']);
    await two.expectAlike();
  });

  it.runIf(thorough)(
    'a round completes a commit that an interrupted one has left here without its files',
    async () => {
      const two = await TwoFolders.after();
      two.there(
        'echo 2 > b; git commit -qam two; git cat-file commit HEAD | git -C ../here hash-object -w -t commit --stdin',
      );
      await two.round({ files: 'there' });
      await two.expectAlike();
      expect(two.log()).toEqual(['two', 'start']);
    },
  );

  it('what a node answers brings no more bytes than are allowed', async () => {
    const two = await TwoFolders.after();
    two.there('head -c 9000 /dev/urandom > big; git add big');
    expect((await two.round({ bytesMax: 5000 })).isSettled).toBe(false);
    expect(two.told).toEqual([expect.stringContaining('at most 5000')]);
  });

  it('what a node answers makes no repository through a link', async () => {
    const two = await TwoFolders.after(`${START}; mkdir ../outside; ln -s ../outside sub`);
    two.repositories = ['', 'sub'];
    two.there('rm sub; git init -q sub; git -C sub commit -q --allow-empty -m x');
    await two.round();
    expect(two.sh('outside', 'ls -A')).toBe('');
  });

  it.each(['..', '/x', 'a/.git/b'])(
    'what a node answers is refused if it names a repository at %s',
    (folder) => {
      const answer = { [folder]: { mark: '', busy: null } };
      expect(gitFingerprintsSchema.safeParse(answer).success).toBe(false);
    },
  );
});

describe('programs', () => {
  it('programs that a repository names are not run here: no hook, filter, merge driver or monitor', async () => {
    const two = await TwoFolders.after();
    two.here(`perl -pi -e s/1/one/ a; git commit -qam here; printf '#!/bin/sh\\ntouch ${two.top}/ran; cat\\n' > ../run; chmod +x ../run
      for hook in reference-transaction post-index-change; do cp ../run .git/hooks/$hook; done
      for key in filter.x.clean filter.y.process merge.x.driver core.fsmonitor; do git config --global $key ${two.top}/run; done; git config filter.x.required true`);
    two.there(
      `export HOME=/nonexistent; perl -pi -e s/9/nine/ a; git commit -qam there; printf 'a filter=x merge=x\\nb filter=y\\n' > .gitattributes`,
    );
    two.sides.there = two.side('there', { ...two.env, HOME: '/nonexistent' });
    expect((await two.round({ files: 'there' })).hasMovedHere).toBe(true);
    two.here('touch a b');
    await two.sides.here.refresh(['']);
    expect(two.sh('.', 'ls')).not.toContain('ran');
  });

  const recentGit = toolFolder('git-254');
  it.skipIf(recentGit === null)(
    'programs that a repository names are not run on either side if the settings define them as hooks',
    async () => {
      const two = await TwoFolders.after();
      const env = { ...two.env, PATH: `${recentGit}:${two.env.PATH}` };
      two.here('git branch made-here');
      two.there('perl -pi -e s/9/nine/ a; git commit -qam there');
      two.here(`git config --global hook.mine.command 'touch ${two.top}/ran; :'
      for event in reference-transaction post-index-change; do git config --global --add hook.mine.event $event; done`);
      two.sides.here = two.side('here', env);
      two.sides.there = two.side('there', env);
      expect((await two.round({ files: 'there' })).hasMovedHere).toBe(true);
      expect(two.there('git branch')).toContain('made-here');
      expect(two.sh('.', 'ls')).not.toContain('ran');
    },
  );

  it.runIf(thorough)(
    'the paths in the project that git would run or include are listed, even if they do not exist yet',
    async () => {
      const two =
        await TwoFolders.after(`${START}; mkdir real; ln -s real linked; ln -s ../../scripts/check .git/hooks/pre-commit
      git config core.hooksPath linked/hooks; git config include.path ../team.cfg; git config includeIf.onbranch:x.path ../x.cfg`);
      expect(await two.sides.here.pathsThatRun([''])).toEqual([
        'team.cfg',
        'x.cfg',
        'scripts/check',
        'linked/hooks',
        'real/hooks',
      ]);
      two.here(`git config -f team.cfg core.fsmonitor 'tools/watch --fast'`);
      expect(await two.sides.here.pathsThatRun([''])).toContain('tools/watch');
    },
  );
});

describe("a job's tree", () => {
  it("a job's tree is neither read nor written through links in .git", async () => {
    const two = await TwoFolders.after(
      `${START}; mkdir ../outside; echo private > ../outside/file`,
    );
    await two.job('ln -s ../../outside/file .git/MERGE_MSG; git tag v1');
    two.there('rm -r .git/info; ln -s ../../outside .git/info');
    two.here("test ! -e .git/MERGE_MSG; echo '* text' > .git/info/attributes");
    await two.round();
    expect(two.sh('outside', 'ls')).toBe('file\n');
    expect(two.told).toEqual([expect.stringContaining('through a link')]);
  });

  it.skipIf(!thorough || lacks('root'))("a job's tree keeps its owner", async () => {
    const two = new TwoFolders();
    two.here(
      `${START}; git gc -q; echo 2 > b; git stash -q; chmod 755 ..; chown ${NOBODY}:${NOBODY} ../there`,
    );
    const handOver = (): string => two.there(`chown ${NOBODY} a b`);
    await two.round({
      files: 'here',
      between: () => two.there(`chown ${NOBODY}:${NOBODY} .`) + handOver(),
    });
    two.here('git commit -q --allow-empty -m two; git tag v1');
    await two.round();
    two.there('touch a');
    await two.sides.there.refresh(['']);

    expect(two.told).toEqual([]);
    expect(two.there(`find .git ! -user ${NOBODY}`)).toBe('');
    expect(two.there('cat .git/refs/tags/v1')).toBe(two.here('git rev-parse v1'));
  });
});
