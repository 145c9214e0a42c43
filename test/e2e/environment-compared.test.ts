import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { barePath } from '../fixtures/bare-machine.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { CLI, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

/**
 * What could turn a failure into a pass is compared. `desk` is overloaded, so a command goes to
 * `tower` unless something keeps it. Each has a home of its own.
 */
const homes = { desk: folderOfRun('ada-'), tower: folderOfRun('builder-') };
const hasVenv = spawnSync('python3', ['-c', 'import venv']).status === 0;
const OF_LOGIN = {
  APP_STRICT: '1',
  APP_SIZE: 'small',
  APP_TOKEN: 'hush',
  APP_SHELL: '/bin/sh',
  APP_HOME: '/usr/lib/no-such-app',
};
const FAILED_MAKE = 2;
let mesh: TestMesh;

type Variables = Readonly<Record<string, string>>;

function writeLogin(home: string, variables: Variables): void {
  const lines = Object.entries(variables).map(([name, value]) => `export ${name}=${value}\n`);
  const text = lines.join('');
  writeTree(home, { '.profile': text, '.zshenv': text, '.config/fish/config.fish': text });
}

async function startMesh(): Promise<void> {
  mesh = await TestMesh.start(['desk', 'tower'], {
    facts: { desk: { cpu_percent: 95 } },
    env: { desk: { HOME: homes.desk }, tower: { HOME: homes.tower } },
  });
  await mesh.node('desk').answer('skip');
}

beforeAll(async () => {
  writeLogin(homes.desk, OF_LOGIN);
  writeLogin(homes.tower, { APP_SIZE: 'large' });
  await startMesh();
});
afterAll(() => mesh.stop());

function project(name: string, recipe: string, files: Variables = {}): string {
  const root = mesh.folder(name);
  writeTree(root, { '.meshwork.toml': '', Makefile: `test:\n\t@${recipe}\n`, ...files });
  return root;
}

interface Result {
  readonly executed_on: string;
  readonly return_code: number;
  readonly stdout: string;
  readonly route: string;
  readonly notices: readonly string[];
}

async function run(cwd: string, env: Variables, ...words: string[]): Promise<Result> {
  const options = { cwd, env: { HOME: homes.desk, ...env } };
  const { stdout } = await mesh.node('desk').run(['--json', 'run', ...words], options);
  return JSON.parse(stdout.toString()) as Result;
}

async function exitCodeBehindShim(cwd: string, env: Variables): Promise<number | null> {
  const line = `eval "$('${process.execPath}' '${CLI}' shims bash)"; make test`;
  const all = { HOME: homes.desk, MESHWORK_HOME: mesh.node('desk').home, ...env };
  return (await startProgram('bash', ['-c', line], { cwd, env: all }).done).code;
}

async function clusterBash(cwd: string, env: Variables): Promise<unknown> {
  const session = await McpSession.start(mesh.node('desk').home, cwd, { HOME: homes.desk, ...env });
  try {
    return (await session.call('cluster_bash', { command: 'make test' })).document;
  } finally {
    await session.close();
  }
}

/** @returns the variables that activate it */
function makeVenv(home: string, name: string, modules: Variables): Variables {
  const venv = join(home, '.virtualenvs', name);
  execFileSync('python3', ['-m', 'venv', '--without-pip', venv]);
  const [python = ''] = readdirSync(join(venv, 'lib'));
  writeTree(join(venv, 'lib', python, 'site-packages'), modules);
  return { VIRTUAL_ENV: venv, PATH: `${venv}/bin:${barePath}` };
}

describe.skipIf(!hasVenv)('an environment outside of the project', () => {
  /** Like a test that is skipped without an optional package, and fails with it. */
  const TEST = 'import importlib.util, sys\nsys.exit(bool(importlib.util.find_spec("extra")))\n';

  let cwd: string;
  let unequal: Variables;

  beforeAll(() => {
    cwd = project('python', 'python3 -B t.py', { 't.py': TEST });
    unequal = makeVenv(homes.desk, 'unequal', { 'extra.py': '' });
    makeVenv(homes.tower, 'unequal', {});
  });

  it('a command stays with an environment that the node does not have, and its route says why', async () => {
    expect(await run(cwd, unequal, '--', 'make test')).toMatchObject({
      executed_on: 'desk',
      return_code: FAILED_MAKE,
      route: expect.stringContaining('the packages of ~/.virtualenvs/unequal'),
    });
  });

  it('a command behind a shim stays with its environment', async () => {
    expect(await exitCodeBehindShim(cwd, unequal)).toBe(FAILED_MAKE);
  });

  it('a command stays with the active environment if Python is named only in a script whose calls meshwork does not follow', async () => {
    const script = 'process.exit(require("child_process").spawnSync("python3", ["t.py"]).status)';
    const callsPythonFromNode = project('unread', 'node t.cjs', { 't.py': TEST, 't.cjs': script });
    expect(await run(callsPythonFromNode, unequal, '--', 'make test')).toMatchObject({
      executed_on: 'desk',
      return_code: FAILED_MAKE,
    });
  });

  it('a command that has no use for the active environment leaves', async () => {
    const result = await run(project('plain', 'true'), unequal, '--', 'make test');
    expect(result).toMatchObject({ executed_on: 'tower', notices: [] });
  });

  it('a named node says that it lacks the environment', async () => {
    const { notices } = await run(cwd, unequal, '--on', 'tower', '--', 'make test');
    expect(notices).toContainEqual(expect.stringContaining('tower has no environment with'));
  });

  it('a node with an equal environment gets the command, and runs it in that one', async () => {
    const equal = makeVenv(homes.desk, 'equal', { 'extra.py': '' });
    const { VIRTUAL_ENV: there } = makeVenv(homes.tower, 'equal', { 'extra.py': '' });
    const shows = project('shows', 'python3 -c "import extra, sys; print(sys.prefix)"');
    expect(await run(shows, equal, '--', 'make test')).toMatchObject({
      executed_on: 'tower',
      stdout: `${there}\n`,
    });
  });
});

describe('the variables of the login', () => {
  it("a node gets the variables of the login that its own lacks, but no secret and no place that it doesn't have", async () => {
    const line = 'echo "$APP_STRICT|$APP_SIZE|$APP_TOKEN|$APP_SHELL|$APP_HOME"';
    const result = await run(project('login', 'true'), OF_LOGIN, '--on', 'tower', '--', line);
    expect(result).toMatchObject({
      stdout: '1|large||/bin/sh|\n',
      notices: [expect.stringContaining('APP_HOME')],
    });
  });

  it('a command of cluster_bash gets the variables of the login on the node that is chosen', async () => {
    const cwd = project('strict', 'echo "strict: $$APP_STRICT"');
    expect(await clusterBash(cwd, OF_LOGIN)).toMatchObject({
      executed_on: 'tower',
      stdout: 'strict: 1\n',
    });
  });
});

describe('a server behind a socket', () => {
  const DATABASE = { DATABASE_URL: 'postgresql:///app' };

  it('a command of cluster_bash stays with the socket that its variable names', async () => {
    expect(await clusterBash(project('variable', 'true'), DATABASE)).toMatchObject({
      executed_on: 'desk',
      route: expect.stringContaining('DATABASE_URL names a server by a socket'),
    });
  });

  it("a command stays with the socket that its project's settings name", async () => {
    const cwd = project('settings', 'true', { 'database.yml': 'host: /var/run/postgresql\n' });
    expect(await run(cwd, {}, '--', 'make test')).toMatchObject({
      executed_on: 'desk',
      route: expect.stringContaining('database.yml names a server by a socket'),
    });
  });

  it('a named node says that the socket is not this one', async () => {
    const { notices } = await run(
      project('named', 'true'),
      DATABASE,
      '--on',
      'tower',
      '--',
      'true',
    );
    expect(notices).toEqual([expect.stringMatching(/by a socket of this machine: on tower/)]);
  });
});
