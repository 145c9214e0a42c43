import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { decodeCallFrame, encodeCallFrame } from '../../../../src/adapters/workspace/side/call-frame.ts';
import { RoundTrips, seenIn, sh } from '../../../fixtures/round-trips.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';

/** What a node may not do to this machine, whether its jobs try it or its answers are wrong; and links that are cut. */
const temporaryFolder = temporaryFolders();
const ignored = { bytesMax: 1e8, filesMax: 1000 };
const SET_UP =
  'git init -q -b main; echo out > .gitignore; for n in 1 2 3 4; do echo $n > f$n; done; git add .; git commit -qm 1';

function setUp(more = ':'): { root: string; mesh: RoundTrips } {
  const root = join(temporaryFolder(), 'project');
  sh('/', `mkdir ${root}; cd ${root}; ${SET_UP}; ${more}`);
  return { root, mesh: new RoundTrips(temporaryFolder()) };
}

const opOf = (call: Uint8Array): string => (decodeCallFrame(call).value as { call: { op: string } }).call.op;

/** From now on the node's answers to such calls are changed. */
function lie<T>(mesh: RoundTrips, op: string, change: (value: T, body: Uint8Array) => void): void {
  mesh.link = async (call, serve) => {
    const isMeant = opOf(call) === op;
    const answer = decodeCallFrame(await serve(call));
    if (isMeant) change((answer.value as { value: T }).value, answer.body);
    return encodeCallFrame(answer);
  };
}

interface Listed {
  entries: [string, Record<string, unknown> | null][];
  repositories: string[];
  marks: Record<string, unknown>;
}

describe('a job', () => {
  it.each([
    ['git config core.hooksPath hk', 'mkdir hk; echo x > hk/pre-commit', 'hk/pre-commit'],
    ['git config include.path ../more', 'echo x > more', 'more'],
    [':', 'git init -q --bare lib', 'lib/config'],
    [':', 'echo x > opencode.json', 'opencode.json'],
    [':', 'echo x > mise.toml', 'mise.toml'],
    [':', 'echo x > a.code-workspace', 'a.code-workspace'],
    [':', 'echo x > lefthook.yml', 'lefthook.yml'],
    [':', 'mkdir -p a/b/c; ln -s ../../.. a/b/c/up; ln -s a/b/c/up/.. away', 'away'],
  ])('after `%s` brings nothing that runs here by `%s`', async (before, line, path) => {
    const { root, mesh } = setUp(before);
    const { tree, end } = await mesh.begin(root);
    sh(tree, `${line}; echo fine > Makefile`);
    const { changes } = await end();
    expect(changes.held_back).toContain(path);
    expect(changes.returned).toContain('Makefile');
    expect(seenIn(root)).not.toHaveProperty([path]);
  });

  it('brings no hook of a repository in which the project only lies', async () => {
    const { root, mesh } = setUp('mkdir part; echo 1 > part/a; git config core.hooksPath part/hk');
    const { applied } = await mesh.run(join(root, 'part'), 'mkdir hk; : > hk/"pre"-commit');
    expect(applied.changes.held_back).toContain('hk/pre-commit');
  });

  it('that was cut off has what runs things named by itself', async () => {
    const { root, mesh } = setUp();
    const { tree, end } = await mesh.begin(root);
    sh(tree, 'touch 1 2 3 4 5; mkdir .vscode; echo x > .vscode/tasks.json');
    const { notices } = await end({ isInterrupted: true });
    expect(notices).toContainEqual(expect.stringMatching(/programs obey such files.*\.vscode\/tasks\.json/));
  });

  it('keeps a secret that it made itself', async () => {
    const { root, mesh } = setUp();
    const job = await mesh.begin(root, { isLive: true, ignored });
    sh(job.tree, 'echo A=1 > .env');
    for (let round = 0; round < 3; round++) await job.tick();
    expect((await mesh.run(root, 'cat .env', { ignored })).stdout).toBe('A=1\n');
  });

  it('finds no old version of a file that is left out by now', async () => {
    const { root, mesh } = setUp();
    await mesh.run(root, 'true');
    sh(root, 'echo f1 > .meshworkignore; echo new > f1');
    expect((await mesh.run(root, 'ls f1 f2')).stdout).toBe('f2\n');
    expect(sh(root, 'cat f1').stdout).toBe('new\n');
  });

  it('has what it wrote of .meshworkignore named, and fetched by an output, with a way back', async () => {
    const { root, mesh } = setUp('echo dist/ > .meshworkignore; mkdir dist; echo mine > dist/p');
    const { applied } = await mesh.run(root, 'mkdir -p dist/deep; echo 1 > dist/p; echo 2 > dist/deep/q', { ignored });
    expect(applied.changes.left_there).toEqual([{ path: 'dist', files: 2, bytes: 4 }]);
    const { job } = await mesh.run(root, 'echo 3 > dist/p', { ignored, outputs: ['dist/p'] });
    expect(sh(root, 'cat dist/p; ls dist').stdout).toBe('3\np\n');
    await mesh.take(root, 'undo', job);
    expect(sh(root, 'cat dist/p').stdout).toBe('mine\n');
  });
});

describe('a node that answers wrongly', () => {
  const FILE = { kind: 'file', size: 0, mode: 0o755, timeUs: 1, hash: null };

  it.each(['../x', '.git/hooks/post-checkout', '.GIT/config', '/tmp/x', 'a//b'])('gets no file to %s', async (path) => {
    const { root, mesh } = setUp();
    const { end } = await mesh.begin(root);
    lie<Listed>(mesh, 'look', ({ entries }) => entries.push([path, FILE]));
    expect((await end()).fault?.message).toContain('gave a wrong answer');
    expect(readdirSync(join(root, '..'))).toEqual(['project']);
  });

  it('does not hide a mass deletion by calling the files ignored', async () => {
    const { root, mesh } = setUp();
    const { tree, tick, end } = await mesh.begin(root, { ignored, isLive: true });
    lie<Listed>(mesh, 'look', ({ entries }) => {
      for (const [path, entry] of entries) if (entry !== null) entry['top'] = path;
    });
    sh(tree, 'touch f*');
    await tick();
    sh(tree, 'rm f*');
    expect((await end()).changes).toMatchObject({ deleted: [], held_back: ['f1', 'f2', 'f3', 'f4'] });
  });

  it('gets no content in that does not fit its hash', async () => {
    const { root, mesh } = setUp();
    const { tree, end } = await mesh.begin(root);
    sh(tree, 'echo new > f1');
    lie(mesh, 'read', (_, body) => body.fill(0x78));
    expect(await end()).toMatchObject({ owes: true, changes: { returned: [] } });
    expect(sh(root, 'cat f1').stdout).toBe('1\n');
  });

  it('is not sent a repository that is left out here, although it names it', async () => {
    const { root, mesh } = setUp(`echo own > .meshworkignore; mkdir own; cd own; ${SET_UP}`);
    const { tree, end } = await mesh.begin(root);
    sh(tree, 'git init -q own');
    const called: string[] = [];
    lie<Listed>(mesh, 'look', (look) => {
      look.repositories.push('own');
      look.marks['own'] = look.marks[''];
    });
    const { link } = mesh;
    mesh.link = (call, serve) => (called.push(opOf(call)), link(call, serve));
    expect((await end()).fault).toBeNull();
    expect(called).not.toContain('git');
  });
});

describe('a link that is cut in the middle of a large file', () => {
  /** Cuts the link after every few calls. @returns the bytes that have crossed it */
  function cutOften(mesh: RoundTrips): () => number {
    let [calls, bytes] = [0, 0];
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

  it.each(['here', 'there'])('costs little of one that was made %s', async (side) => {
    const { root, mesh } = setUp();
    const job = await mesh.begin(root, { isLive: true });
    sh(side === 'here' ? root : job.tree, 'head -c 30000000 /dev/urandom > large');
    const crossed = cutOften(mesh);
    for (let rounds = 0; rounds < 20 && (await job.tick()).fault !== null; rounds++) mesh.restart();
    expect(seenIn(root)).toEqual(seenIn(job.tree));
    expect(crossed()).toBeLessThan(55_000_000);
  });
});
