/** What people type who know ssh, scp and git. The other node has a disk and a home of its own. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { ForeignPeer } from '../fixtures/foreign-peer.ts';
import { lacks } from '../fixtures/needs.ts';
import { readTree, writeScript, writeTree } from '../fixtures/temporary-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { rowOf } from '../../src/web/job-row.ts';

const peer = new ForeignPeer();
const type = (cwd: string, line: string) => peer.type('desk', cwd, line);
const atTower = (line: string) => peer.type('tower', peer.homes.tower, line);
const emptyProject = (): string => peer.project({});

describe('the name of a node in the place of the command', () => {
  // test/unit/cli/misplaced-node.test.ts has the other ways to write the name.
  it.each([
    ['run tower -- make -j8', 'run --on tower -- make -j8'],
    ['map tower -- gzip ::: a', 'map --on tower -- gzip ::: a'],
  ])(
    '`meshwork %s`, which has a node in the place of the command, suggests `%s`',
    async (typed, meant) => {
      const { stderr } = await type(emptyProject(), `meshwork ${typed}`);
      expect(stderr.replace(/ --home \S+/, '')).toContain(
        `was taken for the program to run. --on names a node: \`meshwork ${meant}`,
      );
    },
  );

  it('the name of a node in the place of the command gets no hint if it is a program, too', async () => {
    const root = emptyProject();
    writeScript(join(root, 'bin/tower'), 'echo "$@"; exit 3');
    const ran = await type(root, 'PATH=$PWD/bin:$PATH meshwork run tower -- make');
    expect(ran).toMatchObject({
      code: 3,
      stdout: '-- make\n',
      stderr: expect.not.stringContaining('--on names'),
    });
  });

  it('a missing program that is called like no node gets no hint at --on', async () => {
    const { stderr } = await type(emptyProject(), 'meshwork run no-such-program -- make');
    expect(stderr).not.toContain('--on names');
  });
});

describe('what a command has changed', () => {
  const summedUp = sharedRun(async () => {
    const root = peer.project({ 'a.txt': '1\n-- x\n3\n', 'old.txt': 'gone\n', 'run.sh': ':\n' });
    await peer.run(
      root,
      String.raw`printf '1\n++ y\n3\n4' > a.txt; rm old.txt; chmod +x run.sh; seq 3 > new.txt`,
    );
    const { stdout: ofGit } = await type(root, 'git add -N new.txt; git diff --stat --no-renames');
    const asText = await type(root, 'meshwork diff --stat');
    const asJson = await type(root, 'meshwork diff --stat --json');
    const { stdout: job } = await type(
      root,
      `meshwork undo --json | grep -oE '[0-9A-Z]{26}' | head -1`,
    );
    return { ofGit, asText, asJson, afterUndo: await type(root, `meshwork diff --stat ${job}`) };
  });

  it('diff --stat sums up what a command has changed as git does', async () => {
    const { ofGit, asText } = await summedUp();
    expect(ofGit).toContain('4 files changed, 5 insertions(+), 2 deletions(-)');
    expect(asText).toEqual({ code: 0, stdout: ofGit, stderr: '' });
  });

  it('diff --stat --json gives the numbers of each file', async () => {
    const { asJson } = await summedUp();
    const { files } = JSON.parse(asJson.stdout) as { files: unknown[] };
    expect(files[0]).toEqual({
      path: 'a.txt',
      state: 'applied',
      insertions: 2,
      deletions: 1,
      binary: false,
    });
  });

  it('diff --stat marks a change that was undone', async () => {
    const { afterUndo } = await summedUp();
    expect(afterUndo.stdout).toContain(' a.txt   | 3 ++- (undone)\n');
  });

  it.each([
    [
      'diff --stat sub',
      /sub is no id of a job.* diff takes no paths: `meshwork diff --stat.*` shows all/,
    ],
    ['apply src/a.c', /The job comes first: `meshwork apply JOB src\/a\.c.*\[job_unknown\]/],
  ])(
    'what a command has changed is not found by a path alone, so `%s` says what to type',
    async (typed, said) => {
      expect((await type(emptyProject(), `meshwork ${typed}`)).stderr).toMatch(said);
    },
  );

  it('diff --stat keeps its bars within a line, and counts no lines of a binary file', async () => {
    const root = emptyProject();
    await peer.run(root, String.raw`seq 5000 > long; echo 1 > one; printf '\0' > zero`);
    expect((await type(root, 'meshwork diff --stat')).stdout.split('\n')).toEqual([
      ` long | 5000 ${'+'.repeat(67)}`,
      ' one  |    1 +',
      ' zero |  Bin',
      ' 3 files changed, 5001 insertions(+)',
      '',
    ]);
  });

  it.each([
    ["run --on tower -- 'touch a b'", '2 files copied back (a, b)'],
    [
      "run --on tower -- 'touch a b c d e; rm README'",
      '5 files copied back (a, b, c and 2 more); README deleted',
    ],
    [
      "map --on tower -j 1 -- 'echo {} | tee {} > last' ::: a b",
      '3 files copied back (a, last, b)',
    ],
  ])(
    'what a command has changed is named at a terminal: `%s` ends with "%s"',
    async (typed, line) => {
      const { stdout } = await type(emptyProject(), `script -qec "meshwork ${typed}" /dev/null`);
      expect(stdout).toContain(line);
    },
  );
});

describe('cp', () => {
  const copiesFromProject = sharedRun(async () => {
    const root = peer.project({ '.meshworkignore': 'build/\n', 'src/main.c': 'old\n' });
    const beforeAnyJob = await type(root, 'meshwork cp tower:src/main.c .');
    await peer.run(root, 'mkdir build; echo built > build/app; echo project > build/both');
    await atTower('mkdir build; echo home > build/both');
    writeTree(root, { 'src/main.c': 'new\n' });
    const into = join(peer.homes.desk, 'fetched');
    writeTree(into, { '.keep': '' });

    const ofProduct = await type(root, 'meshwork cp tower:build/app .');
    const several = `meshwork cp tower:main.c tower:../build/app tower:build/both ${into}`;
    await type(join(root, 'src'), several);
    return { root, beforeAnyJob, ofProduct, fetched: readTree(into) };
  });

  it("cp takes from the project on that node what the node's home lacks", async () => {
    const { root, ofProduct, fetched } = await copiesFromProject();
    expect(ofProduct).toMatchObject({
      code: 0,
      stderr:
        'meshwork: on tower: ./build/app is taken from the project, since the home folder has none\n',
    });
    expect(readFileSync(join(root, 'app'), 'utf8')).toBe('built\n');
    expect(fetched).toEqual({
      '.keep': '',
      'main.c': expect.any(String),
      app: 'built\n',
      both: 'home\n',
    });
  });

  it('cp does not send the project to the node from which it takes a file', async () => {
    const { beforeAnyJob, fetched } = await copiesFromProject();
    expect(beforeAnyJob.stderr).toContain('no such file or folder [io]');
    expect(fetched).toMatchObject({ 'main.c': 'old\n' });
  });

  it('cp says that a file is neither in the home nor in the project', async () => {
    const { root } = await copiesFromProject();
    expect((await type(root, 'meshwork cp tower:build/ap .')).stderr).toContain(
      'nor in the project',
    );
  });

  it.each(['~/build/app', '../outside'])(
    'cp does not look for %s in the project',
    async (source) => {
      const { root } = await copiesFromProject();
      expect((await type(root, `meshwork cp tower:${source} .`)).stderr).toContain(
        'no such file or folder [io]',
      );
    },
  );

  it('cp finds a file of the project by its absolute path, also through a link', async () => {
    const root = peer.project({ '.meshworkignore': 'build/\n' });
    await peer.run(root, 'mkdir build; echo built > build/app');
    const direct = await type(root, 'meshwork cp tower:$PWD/build/app one; cat one');
    expect(direct).toMatchObject({
      stdout: 'built\n',
      stderr: expect.stringContaining('is taken from the project'),
    });
    const linked = `ln -s ${root} ${root}-link; cd ${root}-link; meshwork cp tower:$PWD/build/app two; cat two`;
    expect((await type(root, linked)).stdout).toBe('built\n');
  });

  it('cp says that it expands no patterns', async () => {
    const root = emptyProject();
    for (const words of ["'tower:build/*' .", "'tower:~/a?' .", "'[ab]' tower:"])
      expect((await type(root, `meshwork cp ${words}`)).stderr, words).toContain(
        'Patterns are not expanded',
      );
  });

  it('cp copies a file whose name looks like a pattern', async () => {
    const root = emptyProject();
    expect((await type(root, "touch 'a*'; meshwork cp 'a*' tower:")).code).toBe(0);
  });

  const foldersCopied = sharedRun(async () => {
    const root = emptyProject();
    await atTower('mkdir -p out/sub; echo 1 > out/sub/a');
    const copies =
      'meshwork cp tower:out/ new/ && meshwork cp new tower:again// && meshwork cp tower:again tower:third/';
    return { root, copied: await type(root, copies) };
  });

  it('cp makes a missing folder the copy of a folder, in both directions', async () => {
    const { root, copied } = await foldersCopied();
    expect(copied).toEqual({ code: 0, stdout: '', stderr: '' });
    expect(readTree(join(root, 'new'))).toEqual({ 'sub/a': '1\n' });
    expect((await atTower('cat again/sub/a third/sub/a')).stdout).toBe('1\n1\n');
  });

  it('cp makes no missing folder for a file, for several sources, or below another missing one', async () => {
    const { root } = await foldersCopied();
    for (const words of [
      'tower:out/sub/a missing/',
      'tower:out tower:again missing/',
      'tower:out missing/below/',
    ])
      expect((await type(root, `meshwork cp ${words}`)).stderr).toContain(
        './missing: no such folder',
      );
    expect(existsSync(join(root, 'missing'))).toBe(false);
  });

  const inBanner = async (word: string): Promise<string[]> => {
    const { records } = await peer.node('desk').ask(async (api) => {
      const { local_node: node } = await api.call('status', {});
      return api.call('watch', { node, since_ms: 0 });
    });
    const rows = records.map((record) => rowOf(record, Date.now()));
    return rows
      .filter(({ command, isFailure }) => command.includes(word) && isFailure)
      .map(({ command }) => command);
  };

  it("cp is no failure for the page's banner if a path is mistyped", async () => {
    const root = emptyProject();
    await atTower('mkdir -p typo-folder/README');
    const mistyped = [
      'tower:typo .',
      'typo tower:',
      'README tower:/typo/b',
      'README tower:typo-folder',
      'tower:typo tower:',
    ];
    for (const words of mistyped)
      expect((await type(root, `meshwork cp ${words}`)).code, words).toBe(125);
    expect(await inBanner('typo')).toEqual([]);
  });

  it("cp is a failure for the page's banner if the transfer fails", async () => {
    const root = emptyProject();
    await type(root, 'meshwork cp README tower:/proc/unwritable');
    expect(await inBanner('unwritable')).toEqual(['cp README tower:/proc/unwritable']);
  });

  it.skipIf(lacks('bsdtar', 'python3'))(
    "cp prints no warnings if one end has a Mac's tar",
    async () => {
      const root = emptyProject();
      const longName = 'n'.repeat(120);
      const files = { 'plain.txt': '1\n', 'größe.txt': '2\n', [`${longName}/${longName}`]: '3\n' };
      writeTree(join(root, 'marked'), files);
      const mark = `python3 -c 'import os, sys; [os.setxattr(p, "user.com.apple.provenance", b"1") for p in sys.argv[1:]]'`;
      const prepare = `mkdir mac; ln -s "$(command -v bsdtar)" mac/tar; ${mark} marked marked/*; PATH=$PWD/mac:$PATH`;
      const copies =
        'meshwork cp marked tower: && meshwork cp marked/plain.txt tower: && meshwork cp tower:marked returned';
      expect(await type(root, `set -e; ${prepare}; ${copies}`)).toEqual({
        code: 0,
        stdout: '',
        stderr: '',
      });
      expect(readTree(join(root, 'returned'))).toEqual(files);
    },
  );
});
