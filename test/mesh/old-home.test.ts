import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/client/types.ts';
import { CLI, processesAt, TestMesh, type StatusJson, type TestNode } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import {
  buildAt,
  EIGHTH_RELEASE,
  ELEVENTH_RELEASE,
  FIFTH_RELEASE,
  FOURTH_RELEASE,
  hasCommit,
  NINTH_RELEASE,
  RELEASED,
  SECOND_RELEASE,
  SEVENTH_RELEASE,
  SIXTH_RELEASE,
  TENTH_RELEASE,
  THIRD_RELEASE,
  TWELFTH_RELEASE,
} from '../fixtures/other-builds.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { someOf } from '../fixtures/soak.ts';

const EARLIER = [
  RELEASED,
  SECOND_RELEASE,
  THIRD_RELEASE,
  FOURTH_RELEASE,
  FIFTH_RELEASE,
  SIXTH_RELEASE,
  SEVENTH_RELEASE,
  EIGHTH_RELEASE,
  NINTH_RELEASE,
  TENTH_RELEASE,
  ELEVENTH_RELEASE,
];
const RELEASES = [...someOf(EARLIER, 4), TWELFTH_RELEASE].filter(hasCommit);

/**
 * What users of the released version have and cannot make again is there after an update in place:
 * changes that wait for `apply`, versions kept aside, decisions about secrets, ended jobs,
 * identity, mesh, history and settings.
 */
describe.each(RELEASES)('a MESHWORK_HOME that the release %s wrote', (release) => {
  const released = buildAt(release);
  let mesh: TestMesh;
  let desk: TestNode;
  let tower: TestNode;
  let project: string;
  /** What the released version said before the update. */
  const before = new Map<string, unknown>();
  const jobs = {
    held: '',
    cancelled: '',
    cancelledToo: '',
    conflict: '',
    ended: '',
    here: '',
    there: '',
    ofTower: '',
  };

  const read = (name: string): string => readFileSync(join(project, name), 'utf8');
  const git = (...args: readonly string[]): unknown => execFileSync('git', args, { cwd: project });
  const gate = (name: string): string => join(mesh.root, name);
  const waitFor = (name: string): string => `until [ -e '${gate(name)}' ]; do sleep 0.05; done`;

  const runOn = async (node: string, line: string, from = desk): Promise<RunObject> =>
    JSON.parse(
      (
        await from.run(['run', '--json', '--on', node, '--', line], { cwd: project })
      ).stdout.toString(),
    );

  async function background(node: string, line: string): Promise<string> {
    const job = (
      await desk.must(['run', '--background', '--on', node, '--', line], { cwd: project })
    ).trim();
    await until('it has begun', async () =>
      (await desk.run(['logs', job])).stdout.includes('begun'),
    );
    return job;
  }

  async function cancelled(line: string): Promise<string> {
    const job = await background('tower', `${line}; echo begun; sleep 98764`);
    await desk.must(['cancel', job]);
    expect((await desk.run(['wait', job])).code).toBe(130);
    return job;
  }

  const apply = async (node: TestNode, job: string): Promise<RunObject['changes']> =>
    ((await node.json(['apply', job])) as { changes: RunObject['changes'] }).changes;

  async function update(node: TestNode): Promise<void> {
    node.install(null);
    await node.must(['restart']);
    await mesh.linked();
    expect(processesAt(node.home).some(({ args }) => args.includes(CLI))).toBe(true);
  }

  const FACTS: Readonly<Record<string, () => Promise<unknown>>> = {
    'the identity and the mesh': async () => {
      const { mesh_id, local_node, nodes } = (await desk.json(['status'])) as StatusJson;
      return {
        mesh_id,
        local_node,
        nodes: nodes.map(({ id, name, state, roles }) => ({ id, name, state, roles })),
      };
    },
    'decisions about secrets': async () =>
      ((await desk.json(['secrets'], { cwd: project })) as { files: unknown }).files,
    'ended jobs': async () => {
      const { jobs: all } = (await desk.json(['jobs', '--all'])) as {
        jobs: Record<string, unknown>[];
      };
      return all.filter(({ state }) => state === 'finished');
    },
    'output of ended jobs': async () => [
      await desk.must(['logs', jobs.ended]),
      await desk.must(['logs', '--stream', 'stderr', jobs.ended]),
      await desk.must(['logs', jobs.cancelled]),
    ],
    'how long commands take': async () => {
      const report = (await desk.json(['explain', '--', 'echo out; echo err >&2'], {
        cwd: project,
      })) as {
        expected: { seconds_here: number; source: string };
      };
      expect(report.expected.source).toBe('history');
      return report.expected;
    },
  };

  beforeAll(async () => {
    const builds = { desk: released.cli, tower: released.cli };
    // The settings are there before the first start, which saves a restart of both nodes.
    const settings = join(folderOfRun('settings-'), 'config.toml');
    writeFileSync(
      settings,
      execFileSync('git', ['--git-dir=.git', 'show', `${release}:config/meshwork.example.toml`]),
    );
    const script = `mkdir -p -m 700 "$0"; cp ${settings} "$0"; exec "$@"`;
    mesh = await TestMesh.start(['desk', 'tower'], {
      builds,
      launcherOf: (root) => ({
        desk: ['sh', '-ec', script, join(root, 'desk')],
        tower: ['sh', '-ec', script, join(root, 'tower')],
      }),
    });
    desk = mesh.node('desk');
    tower = mesh.node('tower');

    project = mesh.folder('project');
    for (const name of ['mine.txt', 'other.txt']) writeFileSync(join(project, name), 'first\n');
    writeFileSync(join(project, '.gitignore'), '.env\n.env.local\n');
    for (const name of ['.env', '.env.local']) writeFileSync(join(project, name), 'TOKEN=1\n');
    git('init', '-q');
    git('add', '.');
    git('-c', 'user.name=n', '-c', 'user.email=e@e', 'commit', '-qm', 'first');
    await desk.must(['secrets', 'send', '.env'], { cwd: project });
    await desk.must(['secrets', 'skip', '.env.local'], { cwd: project });

    jobs.ended = (await runOn('desk', 'echo out; echo err >&2')).job_id;
    jobs.held = (await runOn('tower', 'echo "export A=1" > .envrc')).job_id;
    jobs.cancelled = await cancelled('echo late > late.txt; rm other.txt');
    jobs.cancelledToo = await cancelled('echo later > later.txt');
    const conflict = runOn(
      'tower',
      `touch '${gate('begun')}'; ${waitFor('edited')}; echo theirs > mine.txt`,
    );
    await until('it runs', () => existsSync(gate('begun')));
    writeFileSync(join(project, 'mine.txt'), 'mine\n');
    writeFileSync(gate('edited'), '');
    jobs.conflict = (await conflict).job_id;
    jobs.ofTower = (await runOn('desk', 'echo "{}" > .mcp.json', tower)).job_id;
    jobs.here = await background('desk', `echo begun; ${waitFor('updated')}; echo over; exit 6`);
    jobs.there = await background(
      'tower',
      `echo begun; ${waitFor('updated')}; echo made > made.txt`,
    );

    for (const [name, ask] of Object.entries(FACTS)) before.set(name, await ask());
    await update(desk);
  });
  afterAll(async () => {
    await mesh.stop();
    released.remove();
  });

  it.each(Object.entries(FACTS))(
    'a home of an earlier release opens whole: %s',
    async (name, ask) => {
      expect(await ask()).toEqual(before.get(name));
    },
  );

  it('no notice calls anything in the home of an earlier release damaged or unknown', async () => {
    const { notices } = await desk.status();
    expect(notices.join('\n')).not.toMatch(/damaged|cannot|unknown/);
  });

  it('the settings file of an earlier release is still there after the update', () => {
    expect(readFileSync(join(desk.home, 'config.toml'), 'utf8')).toContain('[exec]');
  });

  it('jobs that ran during the update end as they would have, here and on the other node', async () => {
    writeFileSync(gate('updated'), '');
    expect((await desk.run(['wait', jobs.here])).code).toBe(6);
    expect(await desk.must(['logs', jobs.here])).toBe('begun\nover\n');
    expect((await desk.run(['wait', jobs.there])).code).toBe(0);
    expect(read('made.txt')).toBe('made\n');
  });

  it('changes that wait on a node of the released version are applied', async () => {
    expect(await apply(desk, jobs.held)).toMatchObject({ returned: ['.envrc'], held_back: [] });
    expect(read('.envrc')).toBe('export A=1\n');
    expect(await apply(desk, jobs.cancelled)).toMatchObject({
      returned: ['late.txt'],
      deleted: ['other.txt'],
    });
    expect(read('late.txt')).toBe('late\n');
    expect(existsSync(join(project, 'other.txt'))).toBe(false);
  });

  it('a job’s version of a file that changed here is kept aside', () => {
    expect(read('mine.txt')).toBe('mine\n');
    expect(readFileSync(join(desk.home, 'conflicts', jobs.conflict, 'mine.txt'), 'utf8')).toBe(
      'theirs\n',
    );
  });

  it('changes that an updated node keeps for another one are applied there', async () => {
    expect(await apply(tower, jobs.ofTower)).toMatchObject({
      returned: ['.mcp.json'],
      held_back: [],
    });
    expect(read('.mcp.json')).toBe('{}\n');
  });

  it('changes that wait are applied once the other node is updated, too, and the project goes on there', async () => {
    await update(tower);
    expect(await apply(desk, jobs.cancelledToo)).toMatchObject({ returned: ['later.txt'] });
    expect(read('later.txt')).toBe('later\n');
    expect(await runOn('tower', 'cat later.txt mine.txt')).toMatchObject({
      stdout: 'later\nmine\n',
      return_code: 0,
    });
  });
});

describe.each(someOf([SECOND_RELEASE, THIRD_RELEASE].filter(hasCommit), 1))(
  'a node of the release %s',
  (release) => {
    it.each(someOf(['inviter', 'joiner'], 1))(
      'a node of an earlier release pairs as the %s, and jobs with files run both ways',
      async (old) => {
        const mesh = await TestMesh.start(['inviter', 'joiner'], {
          builds: { [old]: buildAt(release).cli },
        });
        try {
          for (const [from, to] of [
            ['inviter', 'joiner'],
            ['joiner', 'inviter'],
          ] as const) {
            const cwd = mesh.folder(from);
            writeFileSync(join(cwd, '.meshworkignore'), '');
            writeFileSync(join(cwd, 'in'), from);
            const ran = await mesh
              .node(from)
              .json(['run', '--on', to, '--', 'tr a-z A-Z < in > out'], { cwd });
            expect(ran).toMatchObject({ executed_on: to, changes: { returned: ['out'] } });
            expect(readFileSync(join(cwd, 'out'), 'utf8')).toBe(from.toUpperCase());
          }
        } finally {
          await mesh.stop();
        }
      },
    );
  },
);
