import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { decodeCallFrame, encodeCallFrame } from '../../../src/sync/endpoint/call-frame.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, seenIn, sh } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

/**
 * What a node may not do to this machine, whether its jobs try it or its answers are wrong; and
 * links that are cut.
 */
const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const ignored = { bytesMax: 1e8, filesMax: 1000 };
const SET_UP =
  'git init -q -b main; echo out > .gitignore; for n in 1 2 3 4; do echo $n > f$n; done; git add .; git commit -qm 1';

function setUp(more = ':'): { root: string; mesh: RoundTrips } {
  const root = join(temporaryFolder(), 'project');
  sh('/', `mkdir ${root}; cd ${root}; ${SET_UP}; ${more}`);
  return { root, mesh: new RoundTrips(temporaryFolder()) };
}

const opOf = (call: Uint8Array): string =>
  (decodeCallFrame(call).value as { call: { op: string } }).call.op;

/** From now on the node's answers to such calls are changed. */
function lie<T>(mesh: RoundTrips, op: string, change: (value: T, body: Uint8Array) => void): void {
  mesh.link = async (call, serve) => {
    const isMeant = opOf(call) === op;
    const answer = decodeCallFrame(await serve(call));
    if (isMeant) change((answer.value as { value: T }).value, answer.body);
    return encodeCallFrame(answer);
  };
}

/** Beside a file of this size no contents come with the scan, so the round has to `read` them. */
const LARGE_FILE = 'head -c 1100000 /dev/urandom > large';

interface Listed {
  entries: [string, Record<string, unknown> | null][];
  repositories: string[];
  marks: Record<string, unknown>;
}

describe('a job', () => {
  it.runIf(thorough).each([
    ['git config core.hooksPath hk', 'mkdir hk; echo x > hk/pre-commit', 'hk/pre-commit'],
    ['git config include.path ../more', 'echo x > more', 'more'],
    [':', 'git init -q --bare lib', 'lib/config'],
    [':', 'git init -q --bare lib; cp -R lib/HEAD lib/objects lib/refs .', 'lib/config'],
    [':', 'echo x > opencode.json', 'opencode.json'],
    [':', 'echo x > mise.toml', 'mise.toml'],
    [':', 'echo x > a.code-workspace', 'a.code-workspace'],
    [':', 'echo x > lefthook.yml', 'lefthook.yml'],
    [':', 'mkdir -p a/b/c; ln -s ../../.. a/b/c/up; ln -s a/b/c/up/.. away', 'away'],
  ])(
    'after `%s` here, `%s` there has %s held back, while a Makefile comes home',
    async (before, line, path) => {
      const { root, mesh } = setUp(before);
      const { tree, end } = await mesh.begin(root);
      sh(tree, `${line}; echo fine > Makefile`);
      const { changes } = await end();
      expect(changes.held_back).toContain(path);
      expect(changes.returned).toContain('Makefile');
      expect(seenIn(root)).not.toHaveProperty([path]);
    },
  );

  it('a job brings no hook of a repository in which the project only lies', async () => {
    const { root, mesh } = setUp('mkdir part; echo 1 > part/a; git config core.hooksPath part/hk');
    const { applied } = await mesh.run(join(root, 'part'), 'mkdir hk; : > hk/"pre"-commit');
    expect(applied.changes.held_back).toContain('hk/pre-commit');
  });

  it.runIf(thorough)(
    'among the held changes of a job that was cut off, files that programs obey get a notice of their own',
    async () => {
      const { root, mesh } = setUp();
      const { tree, end } = await mesh.begin(root);
      sh(tree, 'touch 1 2 3 4 5; mkdir .vscode; echo x > .vscode/tasks.json');
      const { notices } = await end({ isInterrupted: true });
      expect(notices).toContainEqual(
        expect.stringMatching(/such files can run commands.*\.vscode\/tasks\.json/),
      );
    },
  );

  it.runIf(thorough)(
    'a job changes no protected file through a link that the user made, or through another name',
    async () => {
      const { root, mesh } = setUp(
        'echo a > dev; ln -s dev .envrc; mkdir cfg; ln -s cfg .vscode; echo a > mise.toml; ln mise.toml x.log',
      );
      const { tree, end } = await mesh.begin(root, { ignored });
      sh(tree, 'echo b >> dev; echo b > cfg/tasks.json; echo b >> x.log');
      expect((await end()).changes.held_back.toSorted()).toEqual([
        'cfg/tasks.json',
        'dev',
        'mise.toml',
      ]);
      expect(sh(root, 'cat dev mise.toml; ls cfg').stdout).toBe('a\na\n');
    },
  );

  it.runIf(thorough)(
    'a job changes no protected file whose link leads through a link to a folder',
    async () => {
      const { root, mesh } = setUp(
        'mkdir real; echo mine > real/env; ln -s real conf; ln -s conf/env .envrc',
      );
      const { applied } = await mesh.run(root, 'echo theirs > real/env');
      expect(applied.changes.held_back).toEqual(['real/env']);
      expect(sh(root, 'cat .envrc').stdout).toBe('mine\n');
    },
  );

  it.runIf(thorough)('a job gets no protected file in with a build folder that wins', async () => {
    const { root, mesh } = setUp('mkdir out; echo 1 > out/CMakeCache.txt; echo 1 > out/old');
    const meanwhile = () => sh(root, 'rm out/old');
    const { applied } = await mesh.run(
      root,
      'echo x > out/.envrc; echo 2 | tee out/new > out/old',
      {
        ignored,
        meanwhile,
      },
    );
    expect(applied.changes.held_back).toEqual(['out/.envrc']);
    expect(readdirSync(join(root, 'out'))).toEqual(['CMakeCache.txt', 'new', 'old']);
  });

  it.runIf(thorough)(
    'a sweep removes only those copies from conflicts that the shelf has let go of',
    async () => {
      const { root, mesh } = setUp();
      const { job } = await mesh.run(root, 'echo theirs > f1', {
        meanwhile: () => sh(root, 'echo mine > f1'),
      });
      // Earlier releases had no shelf, so their copies are the only ones.
      sh(mesh.conflicts, 'mkdir earlier');
      const shelfDays = { keepingTheJob: 1, keepingNothing: -1 };
      await mesh.sweep(shelfDays.keepingTheJob);
      expect(readdirSync(mesh.conflicts)).toEqual([job, 'earlier']);
      await mesh.take(root, 'apply', job, ['f1']);
      await mesh.sweep(shelfDays.keepingNothing);
      expect(readdirSync(mesh.conflicts)).toEqual(['earlier']);
    },
  );

  it('a job hides no mass deletion behind a rule that an earlier one wrote', async () => {
    const { root, mesh } = setUp('mkdir w; for n in 1 2 3 4 5 6 7 8; do echo w$n > w/$n; done');
    await mesh.run(root, 'echo w >> .gitignore', { ignored });
    const { applied } = await mesh.run(root, 'find w -type f -delete', { ignored });
    expect(applied.changes.deleted).toEqual([]);
  });

  it.runIf(thorough)(
    'a file that .meshworkignore leaves out stays in the tree when the rest of its folder is held back',
    async () => {
      const { root, mesh } = setUp("echo '*.ckpt' > .meshworkignore");
      const { tree, end } = await mesh.begin(root, { ignored });
      sh(tree, 'mkdir run; echo c > run/config; echo m > run/model.ckpt');
      await end({ isInterrupted: true });
      expect(sh(tree, 'cat run/*').stdout).toBe('m\n');
    },
  );

  it.runIf(thorough)(
    'a small result can be applied although its large build folder has lost a conflict',
    async () => {
      const { root, mesh } = setUp(
        'mkdir out; cp /bin/echo out; head -c 70000000 /dev/zero > out/input; echo 1 > out/notes',
      );
      const meanwhile = (): void => void sh(root, 'echo 2 >> out/notes');
      const { job } = await mesh.run(root, 'echo r | tee out/notes > out/result', {
        ignored,
        meanwhile,
      });
      await mesh.take(root, 'apply', job, ['out/result']);
      expect(sh(root, 'cat out/result').stdout).toBe('r\n');
    },
  );

  it.runIf(thorough)(
    'a product that has no room here holds up neither the sources of its job nor a later job',
    async () => {
      const { root, mesh } = setUp();
      mesh.bytesMax = 100_000;
      const { applied } = await mesh.run(
        root,
        'mkdir out; head -c 200000 /dev/zero > out/large; echo new > f1',
        {
          ignored,
        },
      );
      expect(applied).toMatchObject({
        missing: expect.stringContaining('quota_bytes'),
        changes: { returned: ['f1', 'out'] },
      });
      expect((await mesh.run(root, 'rm -r out', { ignored })).applied).toMatchObject({
        fault: null,
        missing: null,
      });
    },
  );

  it('a file that has no room here is not among those for which clients advise `--out`', async () => {
    const { root, mesh } = setUp();
    mesh.bytesMax = 100_000;
    const { applied } = await mesh.run(root, 'head -c 200000 /dev/zero > large', { ignored });
    expect(applied).toMatchObject({ missing: expect.any(String), changes: { left_there: [] } });
  });

  it.runIf(thorough)(
    'a job of a project that was deleted puts nothing into a new one at its path',
    async () => {
      const { root, mesh } = setUp();
      const old = await mesh.begin(root);
      sh(old.tree, 'echo n > n');
      await old.leave();
      sh('/', `mv ${root} ${root}.old; mkdir ${root}; cd ${root}; git init -q; echo o > other`);
      expect((await mesh.run(root, 'ls')).stdout).toBe('other\n');
      expect(sh(root, 'ls; git branch').stdout).toBe('other\n');
    },
  );

  it.runIf(thorough)(
    'a job gets no protected file in by a commit that an earlier one has brought',
    async () => {
      const { root, mesh } = setUp();
      await mesh.run(root, 'echo x > mise.toml; git add .; git commit -qm 2');
      const { applied } = await mesh.run(root, 'git reset -q --hard');
      expect(applied.changes.held_back).toEqual(['mise.toml']);
      expect(sh(root, 'ls mise.toml').stdout).toBe('');
    },
  );

  it.runIf(thorough)('a job keeps a secret that it made itself', async () => {
    const { root, mesh } = setUp();
    const job = await mesh.begin(root, { isLive: true, ignored });
    sh(job.tree, 'echo A=1 > .env');
    for (let round = 0; round < 3; round++) await job.tick();
    expect((await mesh.run(root, 'cat .env', { ignored })).stdout).toBe('A=1\n');
  });

  /**
   * One job writes two files below `dist`, which .meshworkignore leaves out. A second one fetches
   * one of them as an output, and is undone.
   */
  async function writeIntoIgnored() {
    const { root, mesh } = setUp('echo dist/ > .meshworkignore; mkdir dist; echo mine > dist/p');
    const line = 'mkdir -p dist/deep; echo 1 > dist/p; echo 2 > dist/deep/q';
    const { applied: firstEnd } = await mesh.run(root, line, { ignored });

    const { job } = await mesh.run(root, 'echo 3 > dist/p', { ignored, outputs: ['dist/p'] });
    const afterOutput = sh(root, 'cat dist/p; ls dist').stdout;

    await mesh.take(root, 'undo', job);
    return { firstEnd, afterOutput, afterUndo: sh(root, 'cat dist/p').stdout };
  }
  let played: ReturnType<typeof writeIntoIgnored> | undefined;
  const writtenIntoIgnored = () => (played ??= writeIntoIgnored());

  it.runIf(thorough)(
    'what a job wrote into a folder of .meshworkignore is named as left there',
    async () => {
      const { firstEnd } = await writtenIntoIgnored();
      expect(firstEnd.changes.left_there).toEqual([{ path: 'dist', files: 2, bytes: 4 }]);
      expect(firstEnd.overBudget).toEqual(firstEnd.changes.left_there);
    },
  );

  it.runIf(thorough)(
    'an output fetches only its own file from a folder of .meshworkignore',
    async () => {
      expect((await writtenIntoIgnored()).afterOutput).toBe('3\np\n');
    },
  );

  it.runIf(thorough)(
    '`undo` restores what an output has replaced in a folder of .meshworkignore',
    async () => {
      expect((await writtenIntoIgnored()).afterUndo).toBe('mine\n');
    },
  );
});

describe('a node that answers wrongly', () => {
  const FILE = { kind: 'file', size: 0, mode: 0o755, timeUs: 1, hash: null };

  it.runIf(thorough).each(['../x', '.git/hooks/post-checkout', '.GIT/config', '/tmp/x', 'a//b'])(
    'a node that answers wrongly gets no file to %s',
    async (path) => {
      const { root, mesh } = setUp();
      const { end } = await mesh.begin(root);
      lie<Listed>(mesh, 'look', ({ entries }) => entries.push([path, FILE]));
      expect((await end()).fault?.message).toContain('gave a wrong answer');
      expect(readdirSync(join(root, '..'))).toEqual(['project']);
    },
  );

  it.runIf(thorough)(
    'a node that answers wrongly does not hide a mass deletion by calling the files ignored',
    async () => {
      const { root, mesh } = setUp();
      const { tree, tick, end } = await mesh.begin(root, { ignored, isLive: true });
      lie<Listed>(mesh, 'look', ({ entries }) => {
        for (const [path, entry] of entries) if (entry !== null) entry['top'] = path;
      });
      sh(tree, 'touch f*');
      await tick();
      sh(tree, 'rm f*');
      expect((await end()).changes).toMatchObject({
        deleted: [],
        held_back: ['f1', 'f2', 'f3', 'f4'],
      });
    },
  );

  it('a node that answers wrongly gets no content in that does not fit its hash', async () => {
    const { root, mesh } = setUp();
    const { tree, end } = await mesh.begin(root);
    sh(tree, `echo new > f1; ${LARGE_FILE}`);
    lie(mesh, 'read', (_, body) => body.fill(0x78));
    expect(await end()).toMatchObject({ hasPending: true, changes: { returned: [] } });
    expect(sh(root, 'cat f1').stdout).toBe('1\n');
  });

  it.runIf(thorough)(
    'a node that answers wrongly is not sent a repository that is left out here, although it names it',
    async () => {
      const { root, mesh } = setUp(`echo own > .meshworkignore; mkdir own; cd own; ${SET_UP}`);
      const { tree, end } = await mesh.begin(root);
      sh(tree, 'git init -q own');
      const called: string[] = [];
      lie<Listed>(mesh, 'look', (look) => {
        look.repositories.push('own');
        look.marks['own'] = look.marks[''];
      });
      const { link } = mesh;
      mesh.link = (call, serve) => {
        called.push(opOf(call));
        return link(call, serve);
      };
      expect((await end()).fault).toBeNull();
      expect(called).not.toContain('git');
    },
  );
});

describe('what changes under a round', () => {
  /** Does something just before the first such call reaches the node. */
  function before(mesh: RoundTrips, op: string, act: () => void): void {
    let isDone = false;
    mesh.link = async (call, serve) => {
      if (!isDone && opOf(call) === op) act();
      isDone ||= opOf(call) === op;
      return serve(call);
    };
  }

  it('a log that is rewritten during a round does not come home with an old beginning and a new end', async () => {
    const { root, mesh } = setUp("echo '*.log' >> .gitignore; echo old > a.log");
    const job = await mesh.begin(root, { ignored });
    sh(job.tree, 'echo more >> a.log');
    before(mesh, 'read', () => sh(job.tree, 'echo AAAAAAAAAAAAAAAA > a.log'));
    await job.tick();
    await job.end();
    expect(sh(root, 'cat a.log').stdout).toBe('AAAAAAAAAAAAAAAA\n');
  });

  it.runIf(thorough)(
    '`undo` restores the version from before the job, although a file has changed between two passes of its round',
    async () => {
      const { root, mesh } = setUp('echo v0 > f1');
      const { job, tree, end } = await mesh.begin(root);
      sh(tree, `echo v1 > f1; echo v1 > f2; ${LARGE_FILE}`);
      before(mesh, 'read', () => sh(tree, 'echo raced > f2'));
      const { link } = mesh;
      let looks = 0;
      mesh.link = (call, serve) => {
        if (opOf(call) === 'look' && ++looks === 2) sh(tree, 'echo v2.0 > f1');
        return link(call, serve);
      };
      await end();
      expect(sh(root, 'cat f1').stdout).toBe('v2.0\n');
      await mesh.take(root, 'undo', job);
      expect(sh(root, 'cat f1 f2').stdout).toBe('v0\n2\n');
    },
  );

  it.runIf(thorough)(
    'a file that is put back here stays, although the answer to its deletion there was lost',
    async () => {
      const { root, mesh } = setUp();
      const job = await mesh.begin(root);
      sh(root, 'mv f1 ..');
      mesh.link = async (call, serve) => {
        const isLost = opOf(call) === 'place';
        const answer = await serve(call);
        if (isLost) throw new Error('the link is down');
        return answer;
      };
      expect((await job.tick()).fault?.code).toBe('away');
      mesh.link = (call, serve) => serve(call);
      sh(root, 'mv ../f1 .');
      await job.end();
      expect(sh(root, `cat f1 ${job.tree}/f1`).stdout).toBe('1\n1\n');
    },
  );
});

describe.runIf(thorough)('a link that is cut in the middle of a large file', () => {
  /**
   * Cuts the link after every few calls.
   * @returns the bytes that have crossed it
   */
  function cutOften(mesh: RoundTrips): () => number {
    let calls = 0;
    let bytes = 0;
    mesh.link = async (call, serve) => {
      if (opOf(call) === 'look') calls = 0;
      if (++calls > 12) throw new Error('the link is down');
      bytes += call.length;
      const answer = await serve(call);
      bytes += answer.length;
      return answer;
    };
    return () => bytes;
  }

  it.each(['here', 'there'])(
    'a file of 30 MB that was made %s costs less than twice its size on a link that is cut again and again',
    async (side) => {
      const { root, mesh } = setUp();
      const job = await mesh.begin(root, { isLive: true });
      sh(side === 'here' ? root : job.tree, 'head -c 30000000 /dev/urandom > large');
      const crossed = cutOften(mesh);
      for (let rounds = 0; rounds < 20 && (await job.tick()).fault !== null; rounds++)
        mesh.restart();
      expect(seenIn(root)).toEqual(seenIn(job.tree));
      expect(crossed()).toBeLessThan(55_000_000);
    },
  );
});
