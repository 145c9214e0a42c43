import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { cleanEnv, CLI, run, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { buildAt, hasCommit, RELEASED, UNRELEASED } from '../fixtures/other-builds.ts';

const DIRECTIONS = [
  { from: 'fresh', to: 'old' },
  { from: 'old', to: 'fresh' },
];

describe.runIf(hasCommit(RELEASED))('a node of the released version', () => {
  const released = buildAt(RELEASED);
  let mesh: TestMesh;

  beforeAll(async () => {
    mesh = await TestMesh.start(['fresh', 'old'], { builds: { old: released.cli }, pair: false });
    // Grants with an end were not made by the released version, but it verifies them.
    await mesh.node('old').must(['join', await mesh.node('fresh').token(['--for', '90d'])]);
    await mesh.linked();
  });
  afterAll(async () => {
    await mesh.stop();
    released.remove();
  });

  it.each(DIRECTIONS)(
    '$from runs commands on $to with the files of a project',
    async ({ from, to }) => {
      const project = mesh.folder(`from-${from}`);
      writeFileSync(join(project, '.meshworkignore'), '');
      writeFileSync(join(project, 'in.txt'), 'content\n');
      const node = mesh.node(from);
      const ran = await node.run(
        ['run', '--on', to, '--', 'tr a-z A-Z < in.txt | tee out.txt; exit 3'],
        {
          cwd: project,
        },
      );
      expect(ran.stderr.toString()).not.toContain('protocol');
      expect(ran.code).toBe(3);
      expect(ran.stdout.toString()).toBe('CONTENT\n');
      expect(readFileSync(join(project, 'out.txt'), 'utf8')).toBe('CONTENT\n');
      expect((await node.status()).notices.join()).not.toContain('speaks protocol');
    },
  );

  it.each(DIRECTIONS)(
    '$from gets output from $to that is long enough for large frames',
    async ({ from, to }) => {
      const ran = await mesh
        .node(from)
        .run(['run', '--on', to, '--', 'head -c 16000000 /dev/zero']);
      // Whoever runs the tests may have set limits, which an old node can't give.
      const said = ran.stderr.toString().replace(/.*did not get your ulimit.*\n/, '');
      expect({ code: ran.code, bytes: ran.stdout.byteLength, said }).toEqual({
        code: 0,
        bytes: 16_000_000,
        said: '',
      });
    },
  );

  it("a node of the released version gets its submitter's variables as far as it understands them", async () => {
    const project = mesh.folder('with-variables');
    writeFileSync(join(project, '.meshworkignore'), '');
    const env = {
      'a.b': '1',
      MODE: 'fast',
      OWN: join(project, 'lib'),
      PATH: `${project}/bin:${cleanEnv()['PATH']}`,
    };
    const words = ['run', '--on', 'old', '--', 'echo "$MODE ${OWN##*/}"; command -v node'];
    const ran = await mesh.node('fresh').run(words, { cwd: project, env });
    expect(ran.stdout.toString()).toMatch(/^fast lib\n\/.*\/node\n$/);
    expect(ran.stderr.toString()).toContain('did not get your a.b');
  });

  it('a daemon of the released version serves the command line of this build', async () => {
    const ran = await run(mesh.node('old').home, ['run', '--local', '--', 'echo', 'served']);
    expect(ran.code).toBe(0);
    expect(ran.stdout.toString()).toBe('served\n');
    const routed = await run(mesh.node('old').home, [
      '--json',
      'run',
      '--auto',
      '--',
      'echo',
      'served',
    ]);
    expect(JSON.parse(routed.stdout.toString())).toMatchObject({
      return_code: 0,
      stdout: 'served\n',
    });
  });

  it('a daemon of the released version serves the command line of this build without the limits of its shell, and says so', async () => {
    const words = [
      '-c',
      'ulimit -s 4096; "$@"',
      'bash',
      process.execPath,
      CLI,
      '--home',
      mesh.node('old').home,
    ];
    const ran = await startProgram('bash', [...words, 'run', '--local', '--', 'true']).done;
    expect(ran.code).toBe(0);
    expect(ran.stderr.toString()).toContain("your shell's `ulimit`");
  });

  it('a node of the released version is called the older one by `doctor`, here and by a node of today', async () => {
    const found = async (home: string): Promise<unknown> =>
      (JSON.parse((await run(home, ['--json', 'doctor'])).stdout.toString()) as { checks: unknown })
        .checks;
    const olderDaemon = {
      ok: false,
      remedy: expect.stringMatching(/^meshwork restart/) as string,
      found: expect.stringContaining('is older than this program'),
    };
    expect(await found(mesh.node('old').home)).toContainEqual(
      expect.objectContaining({ name: 'daemon', ...olderDaemon }),
    );
    const peer = { name: 'version', node: 'old', ok: false, remedy: 'on old: meshwork restart' };
    expect(await found(mesh.node('fresh').home)).toContainEqual(expect.objectContaining(peer));
  });

  it('a node of the released version is linked again after a restart of the node of this build', async () => {
    await mesh.node('fresh').down();
    await mesh.node('fresh').up();
    await mesh.linked();
    expect(await mesh.node('old').must(['run', '--on', 'fresh', '--', 'echo', 'here'])).toBe(
      'here\n',
    );
  });

  it('a node of the released version cannot be drained from another node', async () => {
    const ran = await mesh.node('fresh').run(['drain', 'old']);
    expect(ran.code).toBe(125);
    expect(ran.stderr.toString()).toMatch(/knows no `drain`; nothing was/);
  });

  it('a node of the released version is refused by another node while that is drained', async () => {
    const fresh = mesh.node('fresh');
    const old = mesh.node('old');
    await fresh.must(['drain']);
    const refused = await old.run(['run', '--on', 'fresh', '--', 'true']);
    expect(refused.code).toBe(125);
    expect(refused.stderr.toString()).toMatch(/fresh: is drained/);
    await fresh.must(['undrain']);
    expect(await old.must(['run', '--on', 'fresh', '--', 'echo', 'again'])).toBe('again\n');
  });

  it('a node of the released version keeps its logs, its identity and its mesh when it is updated in place', async () => {
    const old = mesh.node('old');
    const job = JSON.parse(
      await old.must(['--json', 'run', '--on', 'old', '--', 'echo', 'before']),
    ) as {
      job_id: string;
    };
    await old.down();
    old.install(null);
    await old.up();
    await mesh.linked();
    expect(await old.must(['logs', job.job_id])).toBe('before\n');
    expect(await mesh.node('fresh').must(['run', '--on', 'old', '--', 'echo', 'after'])).toBe(
      'after\n',
    );
    expect(existsSync(join(old.home, 'identity'))).toBe(true);
  });
});

describe.runIf(hasCommit(UNRELEASED))('a build that speaks no version that this one knows', () => {
  const unreleased = buildAt(UNRELEASED);
  let mesh: TestMesh;

  beforeAll(async () => {
    mesh = await TestMesh.start(['fresh', 'stray'], {
      builds: { stray: unreleased.cli },
      pair: false,
    });
  });
  afterAll(async () => {
    await mesh.stop();
    unreleased.remove();
  });

  it('a build that speaks no version that this one knows is told as such by `run` and `status`, with what to do', async () => {
    const fresh = mesh.node('fresh');
    await mesh.node('stray').must(['join', await fresh.token()]);
    await fresh.sees('the other node', ({ nodes }) =>
      nodes.some(({ name, reachable }) => name === 'stray' && reachable),
    );
    const ran = await fresh.run(['--json', 'run', '--on', 'stray', '--', 'true']);
    expect(ran.code).toBe(125);
    expect(JSON.parse(ran.stdout.toString())).toMatchObject({
      error: { code: 'protocol_mismatch' },
    });
    const { notices } = await fresh.status();
    expect(notices.join()).toMatch(
      /stray .*it is the older one: install the newest meshwork there/,
    );
  });
});
