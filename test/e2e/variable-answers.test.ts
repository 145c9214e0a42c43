/** The ways to give the standing answer about secret variables, and what shows it. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { Comparison } from '../../src/client/compare/comparison.ts';
import type { SecretsReport, VariableAnswers } from '../../src/protocol/control-reports.ts';
import type { Check } from '../../src/protocol/doctor.ts';
import { atTerminal } from '../fixtures/at-terminal.ts';
import { gitEnvironment, gitRunner } from '../fixtures/git-repositories.ts';
import { CLI, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const QUESTION = '[send/skip';
const env = { SHOP_TOKEN: randomBytes(18).toString('hex') };

let mesh: TestMesh;
let desk: TestNode;
let cwd: string;

function project(name: string, files: Readonly<Record<string, string>> = {}): string {
  const root = mesh.folder(name);
  writeTree(root, { '.meshwork.toml': '', ...files });
  gitRunner(gitEnvironment(root))(root, 'init', '-q');
  return root;
}

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower', 'laptop']);
  desk = mesh.node('desk');
  cwd = project('shop');
});
beforeEach(() => desk.must(['secrets', 'forget', '--variables']));
afterAll(() => mesh.stop());

const answer = (words: string) => desk.must(['secrets', ...words.split(' ')]);
const listed = async (node = desk, folder = cwd) =>
  (await node.json(['secrets'], { cwd: folder, env })) as SecretsReport;
const byNode = ({ answers }: Pick<VariableAnswers, 'answers'>) =>
  Object.fromEntries(answers.map(({ node, decision }) => [node, decision]));
const answers = async (node = desk) => byNode(await listed(node));

describe('secrets --variables', () => {
  it('an answer is for all other members, and needs no project', async () => {
    const options = { cwd: mesh.folder('empty'), env };
    const report = (await desk.json(
      ['secrets', 'send', '--variables'],
      options,
    )) as VariableAnswers;
    expect({ answers: byNode(report), covered: report.covered }).toEqual({
      answers: { laptop: 'send', tower: 'send' },
      covered: ['SHOP_TOKEN'],
    });
  });

  it('an answer with `--to` leaves the other nodes alone', async () => {
    await answer('skip --variables --to tower');
    expect(await answers()).toEqual({ laptop: null, tower: 'skip' });
  });

  it.each([
    { words: '--variables --to tower nowhere', says: 'there is no node "nowhere"' },
    { words: '--variables --to tower desk', says: 'desk is this node' },
    { words: 'SHOP_TOKEN --to tower', says: '--to is only for --variables' },
    { words: 'SHOP_TOKEN --variables', says: 'takes either names, --all or --variables' },
  ])('`secrets send $words` is refused, and changes nothing', async ({ words, says }) => {
    const { stderr } = await desk.run(['secrets', 'send', ...words.split(' ')], { cwd });
    expect(stderr.toString()).toContain(says);
    expect(await answers()).toEqual({ laptop: null, tower: null });
  });

  it('a job cannot answer', async () => {
    const inner = [process.execPath, CLI, '--home', desk.home, 'secrets', 'send', '--variables'];
    const { stderr } = await desk.run(['run', '--local', '--', ...inner], { cwd });
    expect(stderr.toString()).toContain('a job cannot decide about secrets');
  });

  it('`secrets` shows the answers, and the variables that they cover', async () => {
    await answer('send --variables --to tower');
    await answer('skip --variables --to laptop');
    const { stdout } = await desk.run(['secrets'], { cwd, env });
    expect(stdout.toString().trim().split('\n').slice(1)).toEqual([
      expect.stringContaining('$SHOP_TOKEN (by the answer for each node)'),
      'secret variables are not sent to laptop',
      'secret variables are sent to tower',
    ]);
  });

  it("a project's own decision is listed in the place of the answer", async () => {
    const own = project('own');
    await desk.must(['secrets', 'skip', 'SHOP_TOKEN'], { cwd: own });
    await answer('send --variables');
    expect((await listed(desk, own)).variables).toEqual([{ name: 'SHOP_TOKEN', decision: 'skip' }]);
  });
});

describe('the question', () => {
  it('`init` names the variables, and asks only for the nodes without an answer', async () => {
    await answer('skip --variables --to laptop');
    const { shown } = await atTerminal(desk, ['init'], [[QUESTION, 'send\r']], { cwd, env });
    expect(shown).toMatch(/commands on tower get .* SHOP_TOKEN/);
    expect(await answers()).toEqual({ laptop: 'skip', tower: 'send' });
  });

  it('`init` does not ask about a variable that the answers cover', async () => {
    await answer('skip --variables');
    const { shown } = await atTerminal(desk, ['init'], [], { cwd, env });
    expect(shown).not.toContain('SHOP_TOKEN');
  });

  it.each([
    { key: 'Enter', keys: '\r' },
    { key: 'Ctrl-C', keys: '\x03' },
  ])('`upgrade` asks in a shell without secrets, and $key decides nothing', async ({ keys }) => {
    const { code } = await atTerminal(desk, ['upgrade'], [[QUESTION, keys]]);
    expect({ code, ...(await answers()) }).toEqual({ code: 0, laptop: null, tower: null });
  });

  it.each([
    { who: '`--yes`', words: ['init', '--yes'], added: {} },
    { who: 'an agent', words: ['init'], added: { CLAUDE_CODE_SESSION_ID: 'one' } },
  ])('$who is not asked, and is told the two commands', async ({ words, added }) => {
    const { shown } = await atTerminal(desk, words, [], { cwd, env: { ...env, ...added } });
    expect(shown).toMatch(/secrets send --variables.*secrets skip --variables/);
    expect(await answers()).toEqual({ laptop: null, tower: null });
  });

  it('`join` asks for the members of the mesh that it has joined', async () => {
    const nodes = await TestMesh.start(['first']);
    const late = await TestMesh.start(['late']);
    onTestFinished(async () => void (await Promise.all([nodes.stop(), late.stop()])));
    const words = ['join', await nodes.node('first').token()];
    await atTerminal(late.node('late'), words, [[QUESTION, 'skip\r']]);
    expect(await answers(late.node('late'))).toEqual({ first: 'skip' });
  });
});

describe('upgrade --variables', () => {
  it('the flag overrules no answer of a node that is not named', async () => {
    await answer('skip --variables --to laptop');
    await desk.must(['upgrade', '--variables', 'send']);
    expect(await answers()).toEqual({ laptop: 'skip', tower: 'send' });
  });

  it('the flag replaces the answer of a node that is named', async () => {
    await answer('send --variables');
    await desk.must(['upgrade', 'tower', '--variables', 'skip']);
    expect(await answers()).toEqual({ laptop: 'send', tower: 'skip' });
  });
});

describe('doctor', () => {
  async function findings(): Promise<Check[]> {
    const { stdout } = await desk.run(['doctor', '--json'], { cwd, env });
    const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
    return checks.filter(({ name }) => name === 'variables');
  }

  it('`doctor` names the variables and both commands as advice, which is no fault', async () => {
    expect(await findings()).toMatchObject([
      {
        ok: true,
        found: expect.stringContaining('SHOP_TOKEN'),
        remedy: expect.stringMatching(/secrets send --variables.*secrets skip --variables/),
      },
    ]);
  });

  it('`doctor` says nothing of variables once each node has an answer', async () => {
    await answer('skip --variables');
    expect(await findings()).toEqual([]);
  });
});

describe('compare', () => {
  let suites = 0;
  /** Its test fails without the token, whose name no source has, and is long enough to leave. */
  const suite = (): string =>
    project(`suite${++suites}`, {
      'a.test.js':
        "setTimeout(() => {}, 1100); require('node:assert').ok(process.env['SHOP_' + 'TOKEN']);",
    });
  const compare = (folder: string) =>
    desk.run(['compare', '--json', '--on', 'tower', '--', 'node --test'], { cwd: folder, env });

  async function runOnTower(folder: string) {
    const words = ['compare', '--json', '--yes', '--on', 'tower', '--', 'node --test'];
    const { stdout } = await desk.run(words, { cwd: folder, env });
    const { verdict, avoided = false } =
      (JSON.parse(stdout.toString()) as Comparison).runs[1] ?? {};
    return { verdict, avoided };
  }

  it('a difference teaches nothing while a variable is undecided', async () => {
    expect(await runOnTower(suite())).toEqual({ verdict: 'differs', avoided: false });
  });

  it('a node is avoided for a difference after `skip`, until its answer changes', async () => {
    const folder = suite();
    const explain = () => desk.must(['explain', '--auto', 'node --test'], { cwd: folder, env });
    await answer('skip --variables');
    await runOnTower(folder);
    await answer('skip --variables');
    expect(await explain()).toContain('unmark');

    await answer('send --variables');
    expect(await explain()).not.toContain('unmark');
  });

  it('a comparison needs consent if one of its nodes gets the variables', async () => {
    await answer('skip --variables');
    await answer('send --variables --to tower');
    const { stdout, stderr } = await compare(suite());
    expect(`${stdout.toString()}${stderr.toString()}`).toContain('gets the secret SHOP_TOKEN');
  });
});
