/** A command leaves unasked on evidence alone. `desk` is overloaded, so all that may leave does. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { Check } from '../../src/protocol/doctor.ts';
import { LONG_WORK_S } from '../../src/protocol/limits.ts';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { startProgram, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { temporaryFolders, writeScript, writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

/** With this load, the history of durations takes a run for much shorter than it was. */
const OVERLOADED = { cpu_percent: 99, cores: 16, load_1m: 64 };
const LONG_MS = (LONG_WORK_S + 1) * 1000;
const NOT_YET = 'do long work and pass yet';
const MIGHT_CHANGE = 'might change something on this machine';

const folder = temporaryFolders();
let mesh: TestMesh;
let desk: TestNode;
let agent: McpSession;
let cwd: string;

/** Each program notes its node outside of the project. On `tower` it fails at once. */
const program = (notes: string, work: string): string => `
const node = require('node:path').basename(process.env.MESHWORK_HOME);
require('node:fs').appendFileSync(process.env.NOTES ?? ${JSON.stringify(notes)}, node + ' ');
if (node === 'tower') process.exit(1);
console.log('begun');
if (!process.env.QUICK) { ${work} }
`;
const COMPUTES = `while (performance.now() < ${LONG_MS});`;
const PROGRAMS = {
  'scripts/check-db.js': `setTimeout(() => {}, ${LONG_MS});`,
  'scripts/check-all.js': COMPUTES,
  'scripts/check-red.js': `${COMPUTES} process.exit(1);`,
  'scripts/check-typed.js': `require('node:fs').readSync(0, Buffer.alloc(9)); ${COMPUTES}`,
  'simulate.js': COMPUTES,
  'render.js': COMPUTES,
  'wait.js': `setTimeout(() => {}, ${LONG_MS});`,
};

async function setLoad(facts: Parameters<TestNode['setFacts']>[0], status: string): Promise<void> {
  desk.setFacts(facts);
  await desk.sees('its own load', ({ nodes }) =>
    nodes.some((node) => node.name === 'desk' && node.status === status),
  );
}

beforeAll(async () => {
  const upFlags = { desk: ['--slots', '16'] };
  mesh = await TestMesh.start(['desk', 'tower'], { upFlags, facts: { desk: OVERLOADED } });
  desk = mesh.node('desk');
  cwd = mesh.folder('app');
  const notes = join(mesh.folder('notes'), 'all');
  const programs = Object.entries(PROGRAMS).map(([path, work]) => [path, program(notes, work)]);
  writeTree(cwd, { '.meshwork.toml': '', ...Object.fromEntries(programs) });
  writeScript(join(cwd, 'python'), 'true');

  agent = await McpSession.start(desk.home, cwd);
  await until('the other node is the best', async () =>
    (await desk.must(['explain', '--', 'node render.js'], { cwd })).includes('> tower'),
  );
});
afterAll(async () => {
  await agent.close();
  await mesh.stop();
});

const explain = async (command: string) =>
  (await agent.call('explain_route', { command })).document;
const call = async (command: string, env = {}) =>
  (await agent.call('cluster_bash', { command, env })).document;

/** The nodes on which a quick run of the command begins, in their order. */
async function nodesOf(command: string): Promise<string> {
  const notes = join(folder(), 'nodes');
  await call(command, { QUICK: '1', NOTES: notes });
  return readFileSync(notes, 'utf8').trim();
}

describe('before any run', () => {
  it.each([
    { command: 'node scripts/check-db.js --new', rule: NOT_YET },
    { command: './python -m manage migrate', rule: 'looks as if it changes something' },
    { command: 'node simulate.js --new', rule: MIGHT_CHANGE },
  ])(
    '`$command` stays on an overloaded machine, and only its route says why',
    async ({ command, rule }) => {
      expect(await call(command, { QUICK: '1' })).toMatchObject({
        executed_on: 'desk',
        route: expect.stringContaining(rule),
        notices: [],
      });
    },
  );

  it('a program that only the other node has goes there', async () => {
    const tower = mesh.node('tower');
    const setProgram = async (isThere: boolean): Promise<void> => {
      tower.setFacts(isThere ? { tools: { simulate: '1.0' } } : {});
      await desk.sees('its tools', ({ nodes }) => {
        return nodes.some((node) => node.capabilities.includes('tool:simulate')) === isThere;
      });
    };
    await setProgram(true);
    onTestFinished(() => setProgram(false));

    expect(await explain('simulate --all')).toMatchObject({ would_run_on: 'tower' });
  });

  it('`explain` says how to let a command go that lacks evidence', async () => {
    expect(await desk.must(['explain', '--auto', '--', 'node render.js --new'], { cwd })).toMatch(
      /send it with plain `meshwork run/,
    );
  });
});

describe('with `[classes]` in the project', () => {
  function setClasses(lists: string): void {
    writeTree(cwd, { '.meshwork.toml': `[classes]\n${lists}\n` });
    onTestFinished(() => writeTree(cwd, { '.meshwork.toml': '' }));
  }

  it('a check leaves at once with the line that `doctor` prints', async () => {
    const { stdout } = await desk.run(['doctor'], { cwd });
    setClasses(/heavy = .*/.exec(stdout.toString())?.[0] ?? '');
    expect(await nodesOf('node scripts/check-db.js --listed')).toBe('tower desk');
  });

  it('a shim hands over a program that is listed as heavy', async () => {
    setClasses('heavy = ["node simulate.js --listed"]');
    const shims = await desk.must(['shims', 'bash'], { cwd });
    const env = { MESHWORK_HOME: desk.home, QUICK: '1' };
    await startProgram('bash', ['-c', `${shims}\nnode simulate.js --listed`], { cwd, env }).done;
    expect(await desk.must(['jobs', '--all'])).toMatch(/tower.*node simulate.js --listed/);
  });

  it('no program gets a shim for being listed as heavy', async () => {
    const before = await desk.must(['shims', 'bash'], { cwd });
    setClasses('heavy = ["perl own.pl", "./python"]');
    expect(await desk.must(['shims', 'bash'], { cwd })).toBe(before);
  });

  it('`run` keeps a command here that is listed as bound', async () => {
    setClasses('bound = ["node render.js"]');
    expect(await desk.must(['explain', '--', 'node render.js'], { cwd })).toContain(
      '`node render.js` is listed under [classes] bound in .meshwork.toml',
    );
  });

  it.each([
    ['runs whole and here', [], /^(?:desk\n)+$/],
    ['is sent to a node that is named', ['--on', 'tower'], /tower/],
  ])('with `--split`, a suite that is listed as bound %s', async (_, flags, nodes) => {
    const root = mesh.folder(`cloud-${flags.length}`);
    const notes = join(mesh.folder('notes'), `cloud-${flags.length}`);
    const test = `require('node:fs').appendFileSync(${JSON.stringify(notes)}, require('node:path').basename(process.env.MESHWORK_HOME) + '\\n');`;
    writeTree(root, {
      '.meshwork.toml': '[classes]\nbound = ["npm run cloud"]\n',
      'package.json': JSON.stringify({ scripts: { cloud: 'node --test' } }),
      ...Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [`${name}.test.js`, test])),
    });
    await desk.must(['run', '--split', ...flags, '--', 'npm run cloud'], { cwd: root });
    expect(readFileSync(notes, 'utf8')).toMatch(nodes);
  });
});

describe('after one run here', () => {
  const afterOneRun = sharedRun(async () => {
    const typedInto = ['run', '--local', '--cwd', cwd, '--', 'node scripts/check-typed.js'];
    await Promise.all([
      call('node scripts/check-all.js 2>&1 | grep error'),
      call('node scripts/check-red.js 2>&1 | tail -20'),
      call('node scripts/check-db.js'),
      call('node simulate.js | tail -20'),
      call('node wait.js'),
      call('node scripts/check-all.js && QUICK=1 node wait.js'),
      desk.must(['run', '--auto', '--', 'node render.js'], { cwd }),
      atTerminal(desk, typedInto, [['begun', 'yes\r']]),
    ]);
  });

  it('a check by its name that has computed leaves, and gets its second try', async () => {
    await afterOneRun();
    expect(await nodesOf('node scripts/check-all.js | tail -5')).toBe('tower desk');
  });

  it('an unknown program that has computed leaves an overloaded machine, and runs once', async () => {
    await afterOneRun();
    expect(await nodesOf('node simulate.js | tail -20')).toBe('tower');
  });

  it('a check by its name keeps its evidence with other operands', async () => {
    await afterOneRun();
    expect(await explain('cd . && CI=1 node scripts/check-all.js one > log')).toMatchObject({
      would_run_on: 'tower',
    });
  });

  it('a run of `--auto` on an overloaded machine counts as evidence', async () => {
    await afterOneRun();
    expect(await explain('node render.js')).toMatchObject({ would_run_on: 'tower' });
  });

  it.each([
    { command: 'node scripts/check-db.js', what: 'has only waited' },
    { command: 'node wait.js', what: 'has only waited', rule: MIGHT_CHANGE },
    { command: 'node scripts/check-red.js 2>&1 | tail -20', what: 'has failed behind a pipe' },
    { command: 'node scripts/check-typed.js', what: 'was typed into' },
  ])('`$command`, which $what, still stays', async ({ command, rule = NOT_YET }) => {
    await afterOneRun();
    expect(await explain(command)).toMatchObject({
      would_run_on: 'desk',
      route: expect.stringContaining(rule),
    });
  });

  it('an unknown program earns nothing by what another command of its line has computed', async () => {
    await afterOneRun();
    expect(await explain('node scripts/check-all.js && QUICK=1 node wait.js')).toMatchObject({
      would_run_on: 'desk',
      route: expect.stringContaining(MIGHT_CHANGE),
    });
  });

  it.each([
    ['node render.js', 'this machine is not overloaded'],
    ['node render.js && node --test', MIGHT_CHANGE],
  ])('`%s` stays on a calm machine, whatever it has earned', async (command, rule) => {
    await afterOneRun();
    onTestFinished(() => setLoad(OVERLOADED, 'overloaded'));
    await setLoad({ cpu_percent: 1 }, 'healthy');

    expect(await explain(command)).toMatchObject({
      would_run_on: 'desk',
      route: expect.stringContaining(rule),
    });
  });

  it('`doctor` names the rule that keeps a long command here, and the setting that lets it go', async () => {
    await afterOneRun();
    const { stdout } = await desk.run(['--json', 'doctor']);
    const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };

    expect(checks).toContainEqual(
      expect.objectContaining({
        name: 'time here',
        found: expect.stringContaining(NOT_YET),
        remedy: expect.stringContaining('[classes] heavy'),
      }),
    );
  });
});
