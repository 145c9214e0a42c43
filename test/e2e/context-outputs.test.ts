import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { writeScript } from '../fixtures/temporary-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

/**
 * What variables and the settings of tools say about a command: its places of output, its programs,
 * its repository.
 */
const machines = new ForeignPeer();

const EXISTS = 0;
const IS_MISSING = 1;
const HERE_AND_NOT_THERE = { desk: EXISTS, tower: IS_MISSING };
/** The exit codes of `test -e` for a path on both machines. */
const existenceOf = async (path: string) => ({
  desk: (await machines.type('desk', '/', `test -e ${path}`)).code,
  tower: (await machines.type('tower', '/', `test -e ${path}`)).code,
});

describe('a place of output outside the project', () => {
  /**
   * The machine's own tools would take long, so both get a `tsc` and a `go` that only write where
   * they are told to.
   */
  beforeAll(() => {
    for (const home of Object.values(machines.homes)) {
      writeScript(
        join(home, 'bin/go'),
        '[ "$1" != install ] || { mkdir -p "$GOBIN"; touch "$GOBIN/app"; }',
      );
      writeScript(
        join(home, 'bin/tsc'),
        `[ $# != 0 ] || mkdir -p "$(sed 's/.*"\\(.*\\)".*/\\1/' base.json)"`,
      );
    }
  });

  it('of the goals of make, only the one that installs into GOBIN stays here', async () => {
    const root = machines.project({ Makefile: 'tools:\n\tgo install .\ntest:\n\tgo test\n' });
    const env = { GOBIN: '/opt/go-bin' };
    expect((await machines.run(root, 'make test', '', { env })).executed_on).toBe('tower');
    const ran = await machines.run(root, 'make tools', '--env GOBIN=/opt/go-bin');
    expect(ran.route).toContain('`go install` needs this machine');
    expect(await existenceOf('/opt/go-bin/app')).toEqual(HERE_AND_NOT_THERE);
  });

  it('a named node says that what a recipe installs stays there', async () => {
    const root = machines.project({ Makefile: 'tools:\n\tgo install .\n' });
    const ran = await machines.run(root, 'make tools', '--on tower --env GOBIN=/opt/other-bin');
    expect(ran.notices.join()).toContain('what go installs outside the project stays there');
  });

  const builtHereAndThere = sharedRun(async () => {
    const root = machines.project({
      'tsconfig.json': '{"extends": "./base"}',
      'base.json': '{"compilerOptions": {"outDir": "/srv/site"}}',
    });
    const routed = await machines.run(root, 'tsc');
    const existence = await existenceOf('/srv/site');
    return { routed, existence, named: await machines.run(root, 'tsc', '--on tower') };
  });

  it("a place of output outside the project keeps a command here by the tool's settings", async () => {
    const { routed, existence } = await builtHereAndThere();
    expect(routed.route).toContain('/srv/site (set by base.json)');
    expect(existence).toEqual(HERE_AND_NOT_THERE);
  });

  it('a named node says that a place of output outside the project is its own, not that of this machine', async () => {
    const { named } = await builtHereAndThere();
    expect(named.notices.join()).toMatch(
      /\/srv\/site .* the files of tower, not those of this machine/,
    );
  });

  it('a place of output outside the project keeps a goal of make and a script here that write to it', async () => {
    const root = machines.project({
      Makefile:
        'PREFIX ?= /usr/local\ntest:\n\techo $(PREFIX)\nplace: README\n\tinstall $< $(DESTDIR)$(PREFIX)/bin/one\n',
      'place.sh': 'cp README "${TO:-/opt}/two"\n',
    });
    expect((await machines.run(root, 'make test')).executed_on).toBe('tower');
    expect((await machines.run(root, 'make place')).route).toContain('/usr/local/bin/one');
    expect((await machines.run(root, 'sh place.sh')).route).toContain('/opt/two');
    for (const path of ['/usr/local/bin/one', '/opt/two'])
      expect(await existenceOf(path)).toEqual(HERE_AND_NOT_THERE);
  });
});

describe('a wrapper of the compiler that only this machine has', () => {
  const env = { CC: 'desk-cache true' };
  const files = { Makefile: 'app:\n\t$(CC) a.c\ntest:\n\ttrue\n' };
  beforeAll(() => writeScript(join(machines.homes.desk, 'bin/desk-cache'), 'exec "$@"'));

  it('a wrapper of the compiler that only this machine has keeps the commands here that would run it', async () => {
    const root = machines.project(files);
    expect(await machines.run(root, 'make', '', { env })).toMatchObject({
      executed_on: 'desk',
      return_code: 0,
    });
    expect(await machines.run(root, 'make CC=desk-cache\\ true')).toMatchObject({
      executed_on: 'desk',
      return_code: 0,
    });
    expect(await machines.run(root, 'make test', '', { env })).toMatchObject({
      executed_on: 'tower',
      return_code: 0,
    });
  });

  it('a wrapper of the compiler that only this machine has is why a named node refuses', async () => {
    const { error } = await machines.run(machines.project(files), 'make', '--on tower', { env });
    expect(error?.message).toContain('has no desk-cache');
  });
});

describe('a hook of git that calls meshwork', () => {
  /** Says where it runs, by the zone, and fails if the word BAD is staged. */
  const CHECK = 'cat /etc/timezone; ! git diff --cached | grep BAD';
  const HERE = 'Europe/Berlin';
  const THERE = 'Asia/Tokyo';
  const hooked = (call: string, hook = 'pre-commit'): string => {
    const root = machines.project({ 'a.txt': 'good\n' });
    writeScript(join(root, '.git/hooks', hook), `exec meshwork ${call}`);
    return root;
  };
  /** Makes a bad change, and types the line. Git gives its hooks stderr for their output. */
  const commit = async (root: string, line: string) => {
    const { code, stdout, stderr } = await machines.type(
      'desk',
      root,
      `git config user.name Ada; git config user.email ada@b; echo BAD >> a.txt; ${line}`,
    );
    return { code, said: stdout + stderr };
  };
  /** The check has run on the machine of that zone, has seen the bad change, and has failed. */
  const stoppedAt = (zone: string) => ({
    code: 1,
    said: expect.stringMatching(`${zone}[^]*\\+BAD`) as unknown,
  });

  it.each([
    [`run -- '${CHECK}'`, 'git commit -am x'],
    [`run -- '${CHECK}'`, 'git commit -m x a.txt'],
    [`run --local -- '${CHECK}'`, 'git commit -am x'],
    [`map '${CHECK} # {}' ::: one`, 'git commit -am x'],
  ])('in a hook of git, `%s` sees here what `%s` commits', async (call, line) => {
    expect(await commit(hooked(call), line)).toEqual(stoppedAt(HERE));
  });

  it('a hook of git that calls meshwork is refused by a named node, with the variable that decided', async () => {
    const { code, said } = await commit(hooked(`run --on tower -- '${CHECK}'`), 'git commit -am x');
    expect(code).toBe(1);
    expect(said).toMatch(/nothing ran:\s+tower: GIT_INDEX_FILE names \S+\/index\.lock/);
  });

  it('`explain` in a hook of git names the variable that keeps a command here', async () => {
    expect((await commit(hooked('explain -- make'), 'git commit -am x')).said).toMatch(
      /Runs locally: GIT_INDEX_FILE/,
    );
  });

  it.each([
    'git commit -m x',
    'git reset -q --hard; git worktree add -q ../linked; cd ../linked; echo BAD >> a.txt; git add .; git commit -m x',
  ])(
    'a hook of git that calls meshwork goes to the idle node with the usual index: %s',
    async (line) => {
      expect(await commit(hooked(`run -- '${CHECK}'`), `git add .; ${line}`)).toEqual(
        stoppedAt(THERE),
      );
    },
  );

  const CHECK_LAST_COMMIT = `run -- 'cat /etc/timezone; git config --get my.mood; ! git show | grep BAD'`;

  it('a hook of git that calls meshwork sees there the commits of a push, and the settings that git passes to it', async () => {
    const push =
      'git commit -qam x; git init -q --bare ../bare; git -c my.mood=calm push ../bare HEAD';
    expect(await commit(hooked(CHECK_LAST_COMMIT, 'pre-push'), push)).toEqual(
      stoppedAt(`${THERE}\\ncalm`),
    );
  });

  it.each(['git bisect bad', 'git -c color.ui=never bisect run true', "'cd . && git bisect skip'"])(
    '`%s` is refused for a named node while the bisect is open here',
    async (words) => {
      const line = `git bisect start; meshwork run --on tower -- ${words}`;
      const { said } = await commit(machines.project({ 'a.txt': '' }), line);
      expect(said).toContain('a bisect is open here');
    },
  );

  it('other commands go to a named node while a bisect is open here', async () => {
    const line = 'git bisect start; meshwork run --on tower -- git config --default there bisect.x';
    expect((await commit(machines.project({ 'a.txt': '' }), line)).said).toMatch(/^there$/m);
  });

  it('a step of a rebase that calls meshwork sees its commit there', async () => {
    const rebase = `git commit -qam x; git commit -q --allow-empty -m y; git rebase -x "meshwork ${CHECK_LAST_COMMIT}" HEAD~2`;
    expect(await commit(machines.project({ 'a.txt': '' }), rebase)).toEqual(stoppedAt(THERE));
  });

  it('a hook of git that calls meshwork sees there the author that git passes to it', async () => {
    const author = hooked(`run -- 'cat /etc/timezone; git var GIT_AUTHOR_IDENT'`);
    const { said } = await commit(author, 'git add .; git commit -m x --author "Bo <bo@b>"');
    expect(said).toContain(`${THERE}\nBo <bo@b>`);
  });

  it('a hook of git that calls meshwork reads the message of the commit here', async () => {
    const root = hooked(`run -- "cat /etc/timezone; ! grep BAD $1"`, 'commit-msg');
    expect(await commit(root, 'git add .; git commit -m +BAD')).toEqual(stoppedAt(HERE));
  });
});
