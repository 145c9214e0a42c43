// A Mac and a Linux builder: how the user learns that the builder gets no work, and allows it.
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { LONG_WORK_S } from '../../src/protocol/limits.ts';
import type { ExplainReport } from '../../src/protocol/control-reports.ts';
import type { Check } from '../../src/protocol/doctor.ts';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

const ANY = '[route]\nos = "any"\n';
const SAME = '[route]\nos = "same"\n';
const QUESTION = '[y/N]';

let mesh: TestMesh;
let mac: TestNode;
let builder: TestNode;
let projects = 0;

const settingsOf = (node: TestNode): string => join(node.home, 'config.toml');

beforeAll(async () => {
  mesh = await TestMesh.start(['mac', 'builder'], {
    facts: { mac: { os: 'darwin', arch: 'arm64' }, builder: { os: 'linux', arch: 'x64' } },
  });
  mac = mesh.node('mac');
  builder = mesh.node('builder');
});
beforeEach(() => {
  for (const node of mesh.nodes) rmSync(settingsOf(node), { force: true });
});
afterAll(() => mesh.stop());

async function explained(ofProject: string, line = './check.sh'): Promise<ExplainReport> {
  const cwd = mesh.folder(`app${(projects += 1)}`);
  writeTree(cwd, { '.meshwork.toml': ofProject, 'check.sh': '', 'render.sh': '' });
  return (await mac.json(['explain', '--', line], { cwd })) as ExplainReport;
}

const mayGoToBuilder = ({ candidates }: ExplainReport): boolean =>
  candidates.some(({ name }) => name === 'builder');

describe('[route] os', () => {
  it.each([
    { machine: '', project: '', goes: false },
    { machine: ANY, project: '', goes: true },
    { machine: ANY, project: SAME, goes: false },
    { machine: SAME, project: ANY, goes: true },
    { machine: 'a fault', project: '', goes: false },
  ])(
    'with $machine for the machine and $project for the project, a check may go to the builder without a restart: $goes',
    async ({ machine, project, goes }) => {
      writeFileSync(settingsOf(mac), machine);
      expect(mayGoToBuilder(await explained(project))).toBe(goes);
    },
  );

  it('the setting of the machine lets nothing but checks go to another platform', async () => {
    writeFileSync(settingsOf(mac), ANY);
    expect(mayGoToBuilder(await explained('', './render.sh'))).toBe(false);
  });

  it.each([
    {
      project: '',
      line: './check.sh',
      end: ', or for all projects with `meshwork config set route.os any',
    },
    { project: SAME, line: './check.sh', end: '[route] os = "any" in .meshwork.toml)' },
    { project: '', line: './render.sh', end: '(--os any would allow it)' },
  ])(
    'the route of $line names only the places where the setting would help, if the project has $project',
    async ({ project, line, end }) => {
      expect((await explained(project, line)).route).toContain(end);
    },
  );
});

async function checksNamed(wanted: string): Promise<Check[]> {
  const { stdout } = await mac.run(['--json', 'doctor']);
  const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
  return checks.filter(({ name }) => name === wanted);
}

describe('doctor', () => {
  it('`doctor` names a node that gets no work for its platform, with the step and as no fault', async () => {
    const remedy = expect.stringContaining('`meshwork config set route.os any');
    expect(await checksNamed('platform')).toMatchObject([{ node: 'builder', ok: true, remedy }]);
  });

  it('`doctor` says nothing of platforms once the machine allows others', async () => {
    writeFileSync(settingsOf(mac), ANY);
    expect(await checksNamed('platform')).toEqual([]);
  });
});

describe('commands that take long on the Mac', () => {
  const MS = (LONG_WORK_S + 1) * 1000;
  const WORKS = `node -e 'while (performance.now() < ${MS});'`;
  const WAITS = `node -e 'setTimeout(() => {}, ${MS})'`;

  const afterOneRun = sharedRun(async () => {
    const cwd = mesh.folder('long');
    writeTree(cwd, { '.meshwork.toml': '' });
    const scripts = { 'in-place': WORKS, 'as-job': WORKS, waits: WAITS, 'check.sh': WAITS };
    for (const [name, line] of Object.entries(scripts)) writeScript(join(cwd, name), line);
    await Promise.all([
      mac.must(['run', '--auto', '--', './in-place'], { cwd }),
      mac.must(['run', '--auto', '--', './waits'], { cwd }),
      mac.must(['run', '--local', '--', './as-job'], { cwd }),
      mac.must(['run', '--', './check.sh'], { cwd }),
    ]);
    return cwd;
  });

  it('long work does not let an unknown command leave a calm machine', async () => {
    const cwd = await afterOneRun();
    expect(await mac.json(['explain', '--auto', '--', './as-job'], { cwd })).toMatchObject({
      class: 'other',
    });
  });

  it.each([
    { line: './in-place', place: 'in a slot' },
    { line: './as-job', place: 'in a slot' },
    { line: './waits', place: 'without a slot' },
  ])('$line runs $place after one long run', async ({ line, place }) => {
    const cwd = await afterOneRun();
    const says = '[ -n "$MESHWORK_JOB_ID" ] && echo in a slot || echo without a slot';
    writeScript(join(cwd, line), says);
    expect(await mac.must(['run', '--auto', '--', line], { cwd })).toContain(place);
  });

  it('`doctor` names a long check that stayed for its platform, with that step', async () => {
    await afterOneRun();
    expect(await checksNamed('time here')).toMatchObject([
      {
        ok: true,
        found: expect.stringContaining('`./check.sh`'),
        remedy: expect.stringMatching(/^set \[route\] os = "any"/),
      },
    ]);
  });
});

describe('join', () => {
  /** Takes the node out of the mesh, and gives the token by which it can come back. */
  async function tokenAfterLeaving(node: TestNode): Promise<string> {
    await mesh.linked();
    const other = node === mac ? builder : mac;
    await node.must(['leave', '--force']);
    await other.must(['leave', '--force']);
    return other.token();
  }

  it('`join` at a terminal offers other platforms after a pasted token, and a yes holds at once', async () => {
    const token = await tokenAfterLeaving(mac);
    writeFileSync(settingsOf(mac), '# mine\n');
    const { code } = await atTerminal(
      mac,
      ['join', '--variables', 'skip'],
      [
        ['Token', `${token}\r`],
        [QUESTION, 'y\r'],
      ],
    );
    await mesh.linked();
    expect({ code, settings: readFileSync(settingsOf(mac), 'utf8') }).toEqual({
      code: 0,
      settings: `# mine\n\n${ANY}`,
    });
    expect(mayGoToBuilder(await explained(''))).toBe(true);
  });

  it.each([
    { key: 'Enter', keys: '\r' },
    { key: 'Ctrl-C', keys: '\x03' },
  ])(
    '`join` on the builder says what to do on the Mac, and sets nothing after $key',
    async ({ keys }) => {
      const token = await tokenAfterLeaving(builder);
      const words = ['join', '--variables', 'skip', token];
      const { code, shown } = await atTerminal(builder, words, [[QUESTION, keys]]);
      expect(shown).toMatch(/To let mac .* send tests and checks to builder, write .* there/);
      expect({ code, isSet: existsSync(settingsOf(builder)) }).toEqual({ code: 0, isSet: false });
    },
  );

  it('`join` on a second Mac offers the builder, and has no advice for other machines', async () => {
    const facts = { laptop: { os: 'darwin', arch: 'arm64' } };
    const other = await TestMesh.start(['laptop'], { facts });
    onTestFinished(() => other.stop());
    const token = await tokenAfterLeaving(mac);
    await mac.must(['join', token]);

    const words = ['join', '--variables', 'skip', await builder.token()];
    const { shown } = await atTerminal(other.node('laptop'), words, [[QUESTION, '\r']]);
    expect(shown).toContain('none goes to builder');
    expect(shown).not.toContain('To let');
  });

  it('`join --json` at a terminal asks for nothing but the token', async () => {
    const token = await tokenAfterLeaving(mac);
    const { code, shown } = await atTerminal(mac, ['--json', 'join'], [['Token', `${token}\r`]]);
    expect(code).toBe(0);
    expect(shown).not.toContain('[route]');
  });

  it('`join` without a terminal says nothing of platforms', async () => {
    const { code, stdout, stderr } = await mac.run(['join', await tokenAfterLeaving(mac)]);
    expect(code).toBe(0);
    expect(`${stdout}${stderr}`).not.toContain('[route]');
  });
});
