/**
 * What meshwork says of where a command runs and how long it takes, and how it finds tools that are
 * installed later.
 */
import { appendFileSync, mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ExplainReport, RunObject } from '../../src/protocol/control-reports.ts';
import { PROFILE_FOR_OWN_NODE } from '../fixtures/bare-machine.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { type StatusJson, type TestFacts, TestMesh } from '../fixtures/nodes.ts';
import { sharedRun, stepsInOrder } from '../fixtures/shared-run.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

/** Facts without a list of tools, so that a node finds its tools itself. */
const REAL_TOOLS = { tools: undefined, cores: 2 } as unknown as TestFacts;
const DAEMONS_PATH = '/usr/bin:/bin';
let mesh: TestMesh;
let towerHome: string;
let towerBin: string;
let deskBin: string;
let cwd: string;

/** Installs a program that prints `says`, whatever it is asked. */
function install(path: string, says: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeScript(path, `echo ${says}`);
}

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    facts: { desk: REAL_TOOLS, tower: REAL_TOOLS },
    env: { desk: { MESHWORK_CLASSES_OTHER: 'perl' } },
    launcherOf: (root) => {
      towerHome = join(root, 'tower-user');
      towerBin = join(root, 'tower-bin');
      deskBin = join(root, 'desk-bin');
      for (const folder of [towerHome, towerBin, deskBin]) mkdirSync(folder, { recursive: true });
      writeTree(towerHome, PROFILE_FOR_OWN_NODE);
      install(join(towerBin, 'node'), process.version);
      return { tower: ['env', `HOME=${towerHome}`, `PATH=${towerBin}:${DAEMONS_PATH}`] };
    },
  });
  cwd = mesh.folder('app');
  writeTree(cwd, {
    '.meshwork.toml': '',
    'package.json': JSON.stringify({ scripts: { test: 'vitest run' } }),
  });
});

afterAll(() => mesh.stop());

const atDesk = () => ({
  cwd,
  env: { PATH: `${deskBin}:${dirname(process.execPath)}:${DAEMONS_PATH}` },
});
const explain = async (line: string, flags: readonly string[] = []): Promise<ExplainReport> =>
  (await mesh.node('desk').json(['explain', ...flags, '--', line], atDesk())) as ExplainReport;
const run = async (line: string, flags: readonly string[] = []): Promise<RunObject> =>
  (await mesh.node('desk').json(['run', ...flags, '--', line], atDesk())) as RunObject;

const IDLE = { cpu_percent: 1, load_1m: 0.1 };
const BUSY = { cpu_percent: 100, load_1m: 6 };

async function setLoad(name: string, load: typeof IDLE): Promise<void> {
  mesh.node(name).setFacts({ ...REAL_TOOLS, ...load });
  await mesh
    .node('desk')
    .sees('the load', ({ nodes }) =>
      nodes.some((one) => one.name === name && one.cpu_percent === load.cpu_percent),
    );
}

/** A node remembers where it has found a tool, so what needs the tool to be missing comes first. */
const step = stepsInOrder();

describe('an estimate', () => {
  const runSecondsOf = async (line: string, flags: readonly string[]): Promise<number> =>
    (await explain(line, flags)).candidates[0]?.terms['run'] ?? Number.NaN;

  describe.each([
    { name: 'desk', flags: ['--local'] },
    { name: 'tower', flags: ['--on', 'tower'] },
  ])('on $name', ({ name, flags }) => {
    const ranWhileBusy = sharedRun(async () => {
      const line = `: on ${name}; sleep 0.2`;
      await setLoad(name, BUSY);
      const tookS = (await run(line, flags)).duration_ms / 1000;
      const whileBusyS = await runSecondsOf(line, flags);
      await setLoad(name, IDLE);
      return { tookS, whileBusyS, whileIdleS: await runSecondsOf(line, flags) };
    });

    it(`an estimate on ${name} is the time that the command took under this very load`, async () => {
      const { tookS, whileBusyS } = await ranWhileBusy();
      expect(whileBusyS / tookS).toBeCloseTo(1, 1);
    });

    it(`an estimate on ${name} is less than the time under load once the node is idle`, async () => {
      const { tookS, whileIdleS } = await ranWhileBusy();
      expect(whileIdleS).toBeLessThan(tookS / 2);
    });
  });

  it("an estimate from runs on an idle node grows by the command's share of the busy cores, not fifty-fold", async () => {
    const line = ': first idle; sleep 0.2';
    await setLoad('desk', IDLE);
    const tookS = (await run(line, ['--local'])).duration_ms / 1000;
    await setLoad('desk', BUSY);
    // Seven threads share two cores.
    expect((await runSecondsOf(line, ['--local'])) / tookS).toBeCloseTo(3.5, 1);
  });
});

describe('the reason for a placement', () => {
  beforeAll(() => setLoad('desk', BUSY));

  const withoutPnpmOnTower = step(async () => {
    install(join(deskBin, 'pnpm'), 'desk');
    return {
      explained: await explain('pnpm test'),
      ran: await run('pnpm test'),
      printed: await mesh.node('desk').must(['explain', '--', 'pnpm test'], atDesk()),
    };
  });

  it('the reason for a placement names the program that the other node lacks, alike in run, explain and their JSON', async () => {
    const { explained, ran, printed } = await withoutPnpmOnTower();
    const sentence = 'no other node can take it, since tower has no pnpm';
    expect(explained.route).toBe(`Runs locally: ${sentence}`);
    expect(ran.route).toBe(`Runs locally: ${sentence}`);
    expect(printed.split('\n')[0]).toBe(`Runs locally: ${sentence}.`);
  });

  it('the reason for a placement tells an agent that a command leaves because this node is overloaded', async () => {
    const session = await McpSession.start(mesh.node('desk').home, cwd);
    const { document } = await session
      .call('explain_route', { command: 'perl -e 1' })
      .finally(() => session.close());
    expect(document['route']).toMatch(/^Runs on tower: the local machine is overloaded$/);
  });

  describe('while the other node is drained', () => {
    const isDrained = ({ nodes }: StatusJson): boolean => nodes.some((node) => 'draining' in node);

    beforeAll(async () => {
      await mesh.node('tower').must(['drain']);
      await mesh.node('desk').sees('the drain', isDrained);
    });

    afterAll(async () => {
      await mesh.node('tower').must(['undrain']);
      await mesh.node('desk').sees('the end of the drain', (status) => !isDrained(status));
    });

    it('the reason for a placement says that the other node is drained', async () => {
      const { route } = await explain('perl -e 1');
      expect(route).toMatch(/^Runs locally: no other node can take it, since tower is drained$/);
    });

    it('a suite that is not split gives the same reason about a drained node', async () => {
      const suite = mesh.folder('suite');
      const test = "require('node:test')('passes', () => {});";
      writeTree(suite, { '.meshwork.toml': '', 'a.test.js': test, 'b.test.js': test });
      const words = ['run', '--split', '--', 'node --test'];
      const { notices } = (await mesh
        .node('desk')
        .json(words, { ...atDesk(), cwd: suite })) as RunObject;
      const sentence =
        /^the suite ran whole on desk: no other node can take it, since tower is drained$/;
      expect(notices).toEqual([expect.stringMatching(sentence)]);
    });
  });
});

describe("a tool that is installed after its node's start is found by the next command", () => {
  beforeAll(() => setLoad('desk', BUSY));

  it('the next command finds a tool that was newly installed in a folder of the PATH', async () => {
    install(join(deskBin, 'nim'), 'desk');
    expect(await run('nim c')).toMatchObject({
      stdout: 'desk\n',
      route: expect.stringContaining('tower has no nim'),
    });
    install(join(towerBin, 'nim'), 'tower');
    expect(await run('nim c')).toMatchObject({ executed_on: 'tower', stdout: 'tower\n' });
  });

  const withPnpmOnTower = step(() => {
    install(join(towerHome, '.local/share/pnpm/pnpm'), 'tower');
    return run('pnpm test');
  });

  it("the next command finds a tool that was newly installed in the folder of pnpm's installer, which no login shell names", async () => {
    expect(await withPnpmOnTower()).toMatchObject({ executed_on: 'tower', stdout: 'tower\n' });
  });

  it('the next command finds a tool that was newly installed in a folder that its installer has added to the profile, also if no node lists such programs', async () => {
    install(join(deskBin, 'frobnicate'), 'desk');
    install(join(towerHome, 'frob/frobnicate'), 'tower');
    appendFileSync(join(towerHome, '.profile'), 'PATH=$HOME/frob:$PATH\n');
    appendFileSync(join(towerHome, '.zprofile'), 'PATH=$HOME/frob:$PATH\n');
    expect(await run('frobnicate', ['--on', 'tower'])).toMatchObject({ stdout: 'tower\n' });
  });

  const withVoltaOnTower = step(async () => {
    install(join(deskBin, 'node'), 'v98.1.0');
    try {
      const before = await explain('node build.js');
      install(join(towerHome, '.volta/tools/image/node/98.2.0/bin/node'), 'v98.2.0');
      return { before, after: await run('node build.js') };
    } finally {
      // Another test needs the real Node.js at the desk.
      rmSync(join(deskBin, 'node'));
    }
  });

  it("the next command finds a tool that was newly installed in Volta's store, where it is the version of Node.js that fits", async () => {
    const { before, after } = await withVoltaOnTower();
    expect(before.route).toMatch(/since tower has node [\d.]+ instead of 98\.1\.0/);
    expect(after).toMatchObject({ executed_on: 'tower', stdout: 'v98.2.0\n' });
  });

  it("a command does not get Volta's mark of a running shim, with which Volta would pass over its own Node.js", async () => {
    const words = ['run', '--on', 'tower', '--', 'echo "mark $_VOLTA_TOOL_RECURSION"'];
    expect(await mesh.node('desk').must(words, { cwd, env: { _VOLTA_TOOL_RECURSION: '1' } })).toBe(
      'mark \n',
    );
  });
});
