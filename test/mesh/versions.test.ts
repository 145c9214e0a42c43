import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { cleanEnv, type Ran, run, TestMesh } from '../fixtures/nodes.ts';
import { buildAt, hasCommit, RELEASED } from '../fixtures/other-builds.ts';
import { sharedRun } from '../fixtures/shared-run.ts';

const DIRECTIONS = [
  { from: 'fresh', to: 'old' },
  { from: 'old', to: 'fresh' },
];

const HAS_RELEASE = hasCommit(RELEASED);

/** A node `fresh` of this build and a node `old` of the released version, not yet paired. */
const startBothVersions = (): Promise<TestMesh> =>
  TestMesh.start(['fresh', 'old'], { builds: { old: buildAt(RELEASED).cli }, pair: false });

async function pairForSomeDays(mesh: TestMesh): Promise<void> {
  // Grants with an end were not made by the released version, but it verifies them.
  await mesh.node('old').must(['join', await mesh.node('fresh').token(['--for', '90d'])]);
  await mesh.linked();
}

/** Runs a command that turns `in.txt` of a new project into `out.txt`, and ends with 3. */
async function runWithFiles(mesh: TestMesh, from: string, to: string) {
  const project = mesh.folder(`from-${from}`);
  writeFileSync(join(project, '.meshworkignore'), '');
  writeFileSync(join(project, 'in.txt'), 'content\n');
  const line = 'tr a-z A-Z < in.txt | tee out.txt; exit 3';
  const ran = await mesh.node(from).run(['run', '--on', to, '--', line], { cwd: project });
  return { project, ...textsOf(ran) };
}

const textsOf = ({ code, stdout, stderr }: Ran) => ({
  code,
  stdout: stdout.toString(),
  stderr: stderr.toString(),
});

describe.runIf(HAS_RELEASE)('a node of the released version', () => {
  let mesh: TestMesh;

  beforeAll(async () => {
    mesh = await startBothVersions();
    await pairForSomeDays(mesh);
  });
  afterAll(() => mesh.stop());

  const runsWithFiles = DIRECTIONS.map(({ from, to }) => ({
    from,
    to,
    ran: sharedRun(async () => ({
      ...(await runWithFiles(mesh, from, to)),
      notices: (await mesh.node(from).status()).notices,
    })),
  }));

  it.each(runsWithFiles)(
    '$from runs commands on $to with the files of a project',
    async ({ ran }) => {
      const { code, stdout, project } = await ran();
      expect(code).toBe(3);
      expect(stdout).toBe('CONTENT\n');
      expect(readFileSync(join(project, 'out.txt'), 'utf8')).toBe('CONTENT\n');
    },
  );

  it.each(runsWithFiles)('$from does not complain of the protocol of $to', async ({ ran }) => {
    const { stderr, notices } = await ran();
    expect(stderr).not.toContain('protocol');
    expect(notices.join()).not.toContain('speaks protocol');
  });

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

  const ranWithVariables = sharedRun(async () => {
    const project = mesh.folder('with-variables');
    writeFileSync(join(project, '.meshworkignore'), '');
    const env = {
      'a.b': '1',
      MODE: 'fast',
      OWN: join(project, 'lib'),
      PATH: `${project}/bin:${cleanEnv()['PATH']}`,
    };
    const words = ['run', '--on', 'old', '--', 'echo "$MODE ${OWN##*/}"; command -v node'];
    return textsOf(await mesh.node('fresh').run(words, { cwd: project, env }));
  });

  it("a node of the released version gets its submitter's variables as far as it understands them", async () => {
    expect((await ranWithVariables()).stdout).toMatch(/^fast lib\n\/.*\/node\n$/);
  });

  it('a submitter is told which variable a node of the released version did not get', async () => {
    expect((await ranWithVariables()).stderr).toContain('did not get your a.b');
  });

  it('a daemon of the released version gets no job from this build, which advises a restart', async () => {
    const ran = await run(mesh.node('old').home, ['run', '--local', '--', 'echo', 'served']);
    expect(textsOf(ran)).toMatchObject({
      code: 125,
      stdout: '',
      stderr: expect.stringMatching(/is older than this program.*`meshwork restart/) as string,
    });
  });

  it('`run --auto` of this build runs a command beside a daemon of the released version', async () => {
    const ran = await run(mesh.node('old').home, ['run', '--auto', '--', 'echo', 'served']);
    expect(textsOf(ran)).toMatchObject({ code: 0, stdout: 'served\n' });
  });

  /** What `doctor` of this build finds in the home of that node. */
  async function checksAt(name: string): Promise<unknown> {
    const { stdout } = await run(mesh.node(name).home, ['--json', 'doctor']);
    return (JSON.parse(stdout.toString()) as { checks: unknown }).checks;
  }

  it('a daemon of the released version is called the older one by `doctor` on its own node', async () => {
    const olderDaemon = {
      name: 'daemon',
      ok: false,
      remedy: expect.stringMatching(/^meshwork restart/) as string,
      found: expect.stringContaining('is older than this program'),
    };
    expect(await checksAt('old')).toContainEqual(expect.objectContaining(olderDaemon));
  });

  it('a node of the released version is called the older one by `doctor` on a node of this build', async () => {
    const olderPeer = {
      name: 'version',
      node: 'old',
      ok: false,
      remedy: 'on old: meshwork restart',
    };
    expect(await checksAt('fresh')).toContainEqual(expect.objectContaining(olderPeer));
  });

  it('a node of the released version is not asked for its service by `doctor`', async () => {
    const untold = { name: 'service', node: 'old', ok: true, found: 'is not told by its release' };
    expect(await checksAt('fresh')).toContainEqual(expect.objectContaining(untold));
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

  const drainedForAWhile = sharedRun(async () => {
    const fresh = mesh.node('fresh');
    const old = mesh.node('old');
    await fresh.must(['drain']);
    const whileDrained = textsOf(await old.run(['run', '--on', 'fresh', '--', 'true']));
    await fresh.must(['undrain']);
    const afterwards = textsOf(await old.run(['run', '--on', 'fresh', '--', 'echo', 'again']));
    return { whileDrained, afterwards };
  });

  it('a node of the released version is refused by another node while that is drained', async () => {
    const { whileDrained } = await drainedForAWhile();
    expect(whileDrained.code).toBe(125);
    expect(whileDrained.stderr).toMatch(/fresh: is drained/);
  });

  it('a node of the released version is served again by another node after its `undrain`', async () => {
    expect((await drainedForAWhile()).afterwards).toMatchObject({ code: 0, stdout: 'again\n' });
  });
});

describe.runIf(HAS_RELEASE)('a node of the released version that is updated in place', () => {
  let mesh: TestMesh;

  beforeAll(async () => {
    mesh = await startBothVersions();
    await pairForSomeDays(mesh);
  });
  afterAll(() => mesh.stop());

  const updated = sharedRun(async () => {
    const old = mesh.node('old');
    // The new daemon is to find what the released one has stored as an origin and as an executor.
    for (const { from, to } of DIRECTIONS) await runWithFiles(mesh, from, to);
    const job = (await old.json(['run', '--on', 'old', '--', 'echo', 'before'])) as {
      job_id: string;
    };
    const idBefore = old.id;
    await old.down();
    old.install(null);
    await old.up();
    await mesh.linked();
    return {
      earlierLog: await old.must(['logs', job.job_id]),
      laterOutput: await mesh.node('fresh').must(['run', '--on', 'old', '--', 'echo', 'after']),
      hasIdentity: existsSync(join(old.home, 'identity')),
      idBefore,
      idAfter: old.id,
    };
  });

  it('a node of the released version keeps its logs when it is updated in place', async () => {
    expect((await updated()).earlierLog).toBe('before\n');
  });

  it('a node of the released version keeps its identity when it is updated in place', async () => {
    const { hasIdentity, idBefore, idAfter } = await updated();
    expect(hasIdentity).toBe(true);
    expect(idAfter).toBe(idBefore);
  });

  it('a node of the released version stays in its mesh when it is updated in place', async () => {
    expect((await updated()).laterOutput).toBe('after\n');
  });
});
