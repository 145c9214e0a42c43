/**
 * What the standing answer about secret variables does to commands. `desk` is busy, so whatever may
 * leave runs on `tower`.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { gitEnvironment, gitRunner } from '../fixtures/git-repositories.ts';
import { startProgram, TestMesh, type TestNode } from '../fixtures/nodes.ts';
import { randomKey } from '../fixtures/random-key.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const SHOP_TOKEN = randomKey();
const NAMES_AND_COMMANDS = /SHOP_TOKEN[^]*secrets send --variables[^]*secrets skip --variables/;
/** It is red only with the token, whose name no source has. */
const SUITE = `require('node:test')('pays', () => {
  if (process.env['SHOP_' + 'TOKEN']) throw new Error('declined');
});`;

let mesh: TestMesh;
let desk: TestNode;
let projects = 0;

beforeAll(async () => {
  const facts = { desk: { cpu_percent: 99 } };
  const env = { desk: { MESHWORK_JOBS_SECOND_TRY: 'false' } };
  mesh = await TestMesh.start(['desk', 'tower', 'laptop'], { facts, env, pair: false });
  desk = mesh.node('desk');
  await mesh.node('laptop').down();
  await mesh.node('tower').enter(desk);
  await mesh.linked();
});
afterAll(() => mesh.stop());

function shop(files: Readonly<Record<string, string>> = {}) {
  const cwd = mesh.folder(`shop${++projects}`);
  writeTree(cwd, { 'shop.test.js': SUITE, ...files });
  gitRunner(gitEnvironment(cwd))(cwd, 'init', '-q');

  const optionsIn = (session: string) => ({
    cwd,
    env: { SHOP_TOKEN, CLAUDE_CODE_SESSION_ID: session },
  });
  return {
    async meshwork(...words: string[]) {
      const { code, stdout, stderr } = await desk.run(words, optionsIn('one'));
      return { code, said: `${stdout.toString()}${stderr.toString()}` };
    },
    async run(flags: readonly string[], line: string, session = 'one'): Promise<RunObject> {
      const { stdout } = await desk.run(
        ['run', '--json', ...flags, '--', line],
        optionsIn(session),
      );
      return JSON.parse(stdout.toString()) as RunObject;
    },
  };
}

describe('without an answer', () => {
  const testedThrice = sharedRun(async () => {
    const project = shop();
    const test = (session: string) => project.run(['--auto'], 'node --test', session);
    return {
      project,
      first: await test('one'),
      again: await test('one'),
      other: await test('two'),
    };
  });

  it('a test stays here, although no source names the token', async () => {
    expect((await testedThrice()).first).toMatchObject({ executed_on: 'desk', return_code: 1 });
  });

  it('each session is told the variables and both commands once', async () => {
    const { first, again, other } = await testedThrice();
    const told = [expect.stringMatching(NAMES_AND_COMMANDS)];
    expect([first.notices, again.notices, other.notices]).toEqual([told, [], told]);
  });

  it.each([{ words: ['explain', '--auto', '--', 'node --test'] }, { words: ['stats'] }])(
    '`$words.0` names the variables and both commands',
    async ({ words }) => {
      const { project } = await testedThrice();
      expect((await project.meshwork(...words)).said).toMatch(NAMES_AND_COMMANDS);
    },
  );

  it('a light command is told nothing of them', async () => {
    expect(await shop().run(['--auto'], 'ls')).toMatchObject({ executed_on: 'desk', notices: [] });
  });

  it('a split suite gives no part to another node', async () => {
    const project = shop({ 'other.test.js': SUITE });
    expect(await project.run(['--split'], 'node --test')).toMatchObject({
      executed_on: 'desk',
      tests: { passed: 0, failed: 2 },
    });
  });

  it('a command with `--on` runs without a secret that it does not name, and says so', async () => {
    expect(await shop().run(['--on', 'tower'], 'node --test')).toMatchObject({
      executed_on: 'tower',
      return_code: 0,
      notices: [expect.stringMatching(NAMES_AND_COMMANDS)],
    });
  });

  const NAMING = {
    'package.json': JSON.stringify({ scripts: { pay: 'echo $SHOP_TOKEN', plain: 'echo plain' } }),
    Makefile: 'pay:\n\techo $$SHOP_TOKEN\nexpand:\n\techo $(SHOP_TOKEN)\nplain:\n\techo plain\n',
  };

  it.each(['echo $SHOP_TOKEN', 'npm run pay', 'make pay', 'make expand'])(
    '`%s` with `--on` is refused, since it names the secret',
    async (line) => {
      expect(await shop(NAMING).meshwork('run', '--on', 'tower', '--', line)).toEqual({
        code: 125,
        said: expect.stringMatching(NAMES_AND_COMMANDS),
      });
    },
  );

  it.each(['npm run plain', 'make plain'])(
    '`%s` with `--on` runs, although another task names the secret',
    async (line) => {
      expect(await shop(NAMING).run(['--on', 'tower'], line)).toMatchObject({ return_code: 0 });
    },
  );

  it('a recipe with `--on` runs if its makefile sets the variable itself', async () => {
    const project = shop({ Makefile: 'export SHOP_TOKEN = own\npay:\n\t@echo $$SHOP_TOKEN\n' });
    expect(await project.run(['--on', 'tower'], 'make pay')).toMatchObject({ stdout: 'own\n' });
  });

  it('a command with `--on` gets the secret that it names if that node is this one', async () => {
    const ran = await shop().run(['--on', 'desk'], 'test -n "$SHOP_TOKEN"');
    expect(ran).toMatchObject({ return_code: 0, notices: [] });
  });
});

describe('after `send`', () => {
  beforeAll(() => desk.answer('send'));

  const tested = sharedRun(() => shop().run(['--auto'], 'node --test'));

  it('a suite that takes another branch without its token is as red on a node as here', async () => {
    expect(await tested()).toMatchObject({ executed_on: 'tower', return_code: 1 });
  });

  it('the node has the token in none of its files once the job has ended', async () => {
    await tested();
    const search = ['-rlF', '-D', 'skip', SHOP_TOKEN, mesh.node('tower').home];
    expect((await startProgram('grep', search).done).stdout.toString()).toBe('');
  });

  describe('when `laptop` has joined', () => {
    beforeAll(async () => {
      await mesh.node('laptop').begin();
      await mesh.node('laptop').enter(desk);
      await mesh.linked();
    });

    it('routing passes over it, and says how to answer for it', async () => {
      const { said } = await shop().meshwork('explain', '--auto', '--', 'node --test');
      expect(said).toMatch(/Runs on tower[^]*secrets send --variables --to laptop/);
    });

    it('it does not get the token', async () => {
      const ran = await shop().run(['--on', 'laptop'], 'env | grep ^SHOP_');
      expect(ran).toMatchObject({ executed_on: 'laptop', stdout: '' });
    });

    it('files of a split suite that name the token still go to the node that gets it', async () => {
      const test = "require('node:test')('t', () => void process.env.SHOP_TOKEN.length);";
      const project = shop({ 'shop.test.js': test, 'other.test.js': test });
      const { said } = await project.meshwork('run', '--split', '--json', '--', 'node --test');
      expect(JSON.parse(said)).toMatchObject({
        tests: { passed: 2 },
        parts: expect.arrayContaining([expect.objectContaining({ node: 'tower' })]),
      });
    });
  });
});
