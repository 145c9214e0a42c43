// A node of this build beside a real one of the last release, which has another protocol.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Ran, sleepWords, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { buildAt, hasCommit, LAST_RELEASE } from '../fixtures/other-builds.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';

const HAS_RELEASE = hasCommit(LAST_RELEASE);
const NAMES_UPGRADE = /needs an upgrade.*`meshwork upgrade old\b/;
/** Far below the 10 s after which a job gives up a node that does not answer, plus a start. */
const PROMPT_MS_MAX = 9000;
/** Outlasts the 15 s for which an origin waits for news of a job over a new link. */
const BEYOND_PATIENCE_MS = 20_000;
const BUSY = { cpu_percent: 99, load_1m: 64 };

function newProject(mesh: TestMesh, name: string): string {
  const project = mesh.folder(name);
  writeFileSync(join(project, '.meshworkignore'), '');
  writeFileSync(join(project, 'Makefile'), 'test:\n\t@echo tested\n');
  return project;
}

const textOf = ({ stdout, stderr }: Ran): string => `${stdout}${stderr}`;
const linkLosses = ({ home }: TestNode): string[] =>
  readFileSync(join(home, 'daemon.log'), 'utf8').match(/.*(malformed|violation).*/g) ?? [];

describe.runIf(HAS_RELEASE)('beside a node of the last release', () => {
  let mesh: TestMesh;
  let project: string;

  beforeAll(async () => {
    const builds = { old: buildAt(LAST_RELEASE).cli };
    mesh = await TestMesh.start(['fresh', 'old'], { builds, facts: { fresh: BUSY, old: BUSY } });
    project = newProject(mesh, 'project');
  });
  afterAll(() => mesh.stop());

  const typeOn = (node: string, line: string): Promise<Ran> =>
    mesh.node(node).run(line.split(' '), { cwd: project, timeoutMs: PROMPT_MS_MAX });

  it('status lists it as linked, and as needing an upgrade', async () => {
    const { nodes } = await mesh.node('fresh').status();
    expect(nodes.find(({ name }) => name === 'old')).toMatchObject({
      reachable: true,
      needs_upgrade: true,
    });
  });

  it.each(['status', 'doctor', 'jobs', 'explain -- make test'])(
    '`%s` names the command that upgrades it',
    async (line) => {
      const ran = await mesh.node('fresh').run(line.split(' '), { cwd: project });
      expect(textOf(ran).replaceAll(/\s+/g, ' ')).toMatch(NAMES_UPGRADE);
    },
  );

  it.each([
    'run --on old -- true',
    'run --on old --background -- true',
    'run --on all -- true',
    'cp Makefile old:/tmp/never-copied',
    'shell old',
    'drain old',
    'ports open old:8080',
  ])('`%s` refuses it, and names the command that upgrades it', async (line) => {
    const ran = await typeOn('fresh', line);
    expect(textOf(ran)).toMatch(NAMES_UPGRADE);
    expect(ran.code).not.toBe(0);
  });

  const routedTwice = sharedRun(async () => [
    await typeOn('fresh', 'run --auto -- make test'),
    await typeOn('fresh', 'run --auto -- make test'),
  ]);

  it('routing leaves it out', async () => {
    expect((await routedTwice()).map(({ stdout }) => `${stdout}`)).toEqual([
      'tested\n',
      'tested\n',
    ]);
  });

  it('only the first command that stays for that reason says so', async () => {
    expect((await routedTwice()).map(({ stderr }) => NAMES_UPGRADE.test(`${stderr}`))).toEqual([
      true,
      false,
    ]);
  });

  it.each(
    ['fresh', 'old'].flatMap((node) =>
      ['run -- make test', 'run --auto -- make test', 'map echo ::: 1 2 3 4 5 6', 'jobs'].map(
        (line) => ({ node, line }),
      ),
    ),
  )('`$line` works on $node', async ({ node, line }) => {
    expect(await typeOn(node, line)).toMatchObject({ code: 0 });
  });

  it.each(['run --on fresh -- true', 'cp Makefile fresh:/tmp/never-copied', 'shell fresh'])(
    '`%s` on the old node is refused, and names the command that upgrades it',
    async (line) => {
      expect(textOf(await typeOn('old', line))).toMatch(/`meshwork upgrade old` on fresh/);
    },
  );

  it('neither node has closed the link over a message', () => {
    expect(mesh.nodes.flatMap(linkLosses)).toEqual([]);
  });
});

describe.runIf(HAS_RELEASE)('a node of the last release', () => {
  async function startMesh(names: readonly string[], old: readonly string[]): Promise<TestMesh> {
    const builds = Object.fromEntries(old.map((name) => [name, buildAt(LAST_RELEASE).cli]));
    // A job whose node is away is given up after this time, unless something holds it.
    const env = Object.fromEntries(names.map((name) => [name, { MESHWORK_JOBS_RECONNECT_S: '6' }]));
    const mesh = await TestMesh.start(names, { builds, env });
    onTestFinished(() => mesh.stop());
    return mesh;
  }

  async function upgradeByHand(mesh: TestMesh, name: string): Promise<void> {
    mesh.node(name).install(null);
    await mesh.node(name).must(['restart']);
    await mesh.linked();
  }

  it('lets a node of this build join, which is told where to begin the upgrade', async () => {
    const builds = { old: buildAt(LAST_RELEASE).cli };
    const mesh = await TestMesh.start(['old', 'fresh'], { builds, pair: false });
    onTestFinished(() => mesh.stop());
    const joined = await mesh.node('fresh').run(['join', await mesh.node('old').token()]);
    expect(textOf(joined)).toMatch(/install meshwork \S+ on old, and run `meshwork upgrade` there/);
  });

  it('learns of a revocation', async () => {
    const mesh = await startMesh(['fresh', 'old', 'gone'], ['old']);
    await mesh.node('fresh').must(['revoke', 'gone', '--yes']);
    await mesh
      .node('old')
      .sees('no role of gone', ({ nodes }) =>
        nodes.every(({ name, roles }) => name !== 'gone' || (roles as string[]).length === 0),
      );
  });

  it.each(['logs', 'cancel'])('has a job whose `%s` names the upgrade', async (command) => {
    const mesh = await startMesh(['fresh', 'old'], ['fresh', 'old']);
    const words = ['run', '--background', '--on', 'old', '--', sleepWords()];
    const job = (await mesh.node('fresh').must(words, { cwd: newProject(mesh, 'project') })).trim();
    await mesh.node('old').sees('the job', ({ nodes }) => nodes[0]?.['jobs_running'] === 1);
    onTestFinished(async () => void (await mesh.node('old').run(['cancel', job])));

    await upgradeByHand(mesh, 'fresh');
    expect(textOf(await mesh.node('fresh').run([command, job]))).toMatch(NAMES_UPGRADE);
  });

  it.each([
    { first: 'origin', second: 'executor' },
    { first: 'executor', second: 'origin' },
  ])(
    'keeps a background job while the $first is upgraded long before the $second',
    async ({ first, second }) => {
      const mesh = await startMesh(['origin', 'executor'], ['origin', 'executor']);
      const origin = mesh.node('origin');
      const cwd = newProject(mesh, 'project');
      const begun = join(mesh.root, 'begun');
      const go = join(mesh.root, 'go');
      const line = `echo >> ${begun}; until [ -e ${go} ]; do sleep 0.1; done; echo made > out.txt`;
      const words = ['run', '--background', '--on', 'executor', '--retry', '1', '--', line];
      const job = (await origin.must(words, { cwd })).trim();
      await until('the job has begun', () => existsSync(begun));

      await upgradeByHand(mesh, first);
      await origin.run(['wait', job], { signal: AbortSignal.timeout(BEYOND_PATIENCE_MS) });
      expect(await origin.json(['jobs'])).toMatchObject({ jobs: [{ state: 'running' }] });
      writeFileSync(go, '');
      expect(
        await origin.run(['run', '--', 'true'], { cwd, timeoutMs: PROMPT_MS_MAX }),
      ).toMatchObject({ code: 0 });

      await upgradeByHand(mesh, second);
      await origin.must(['wait', job]);
      expect([join(cwd, 'out.txt'), begun].map((path) => readFileSync(path, 'utf8'))).toEqual([
        'made\n',
        '\n',
      ]);
    },
  );
});
