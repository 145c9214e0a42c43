import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { lacks } from '../fixtures/needs.ts';
import { startProgram, TestMesh } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const DOTENV = [
  '# The shop',
  'export SHOP_DSN="https://k3y@errors.example.org/7" # of the team',
  "SHOP_SALT='pepper and salt'",
  'SHOP_MODE=quick',
  'SHOP_ENV=development',
  'VITE_TITLE=The-little-shop',
  '',
].join('\r\n');
const SHOWS = `console.log(Object.keys(process.env).filter((name) => /^(SHOP|VITE)_/.test(name)).sort().join());`;
const LEFT_ALONE = 'SHOP_ENV,SHOP_MODE,VITE_TITLE';
const SKIP_BOTH = 'secrets skip SHOP_DSN SHOP_SALT --home';

describe.skipIf(lacks('direnv'))('with a skipped .env that direnv loads', () => {
  let mesh: TestMesh;

  beforeAll(async () => {
    mesh = await TestMesh.start(['desk', 'tower']);
    mesh.node('desk').setFacts({ cpu_percent: 95 });
    await mesh
      .node('desk')
      .sees('its own load', ({ nodes }) => nodes.some(({ status }) => status === 'overloaded'));
  });

  afterAll(() => mesh.stop());

  /** Makes a project, and returns what calls meshwork in it with the variables of its `.envrc`. */
  async function shopIn(name: string) {
    const cwd = mesh.folder(name);
    const files = { '.meshwork.toml': '', '.envrc': 'dotenv\n', '.env': DOTENV };
    writeTree(cwd, { ...files, 'shop.test.js': SHOWS });
    const env = { XDG_DATA_HOME: mesh.folder(`${name}-data`), XDG_CONFIG_HOME: cwd };
    const direnv = (...words: string[]) => startProgram('direnv', words, { cwd, env }).done;
    await direnv('allow');

    const cli = process.env['MESHWORK_TEST_CLI'] ?? join(process.cwd(), 'dist/cli.js');
    const start = [process.execPath, cli, '--home', mesh.node('desk').home, '--json'];
    const meshwork = async (...words: string[]): Promise<unknown> =>
      JSON.parse((await direnv('exec', '.', ...start, ...words)).stdout.toString());
    await meshwork('secrets', 'skip', '.env', '.envrc');
    return meshwork;
  }

  it('a check stays here, and one command in its notice names all variables of the file', async () => {
    const meshwork = await shopIn('undecided');
    expect(await meshwork('run', '--auto', '--', 'node --test')).toMatchObject({
      executed_on: 'desk',
      notices: [expect.stringContaining('secrets send SHOP_DSN SHOP_SALT --home')],
    });
  });

  it("a light command on a named node does not get the file's values, and a notice says so", async () => {
    const meshwork = await shopIn('named');
    const line = "printenv | grep -E '^(SHOP|VITE)_' | cut -d= -f1 | sort | paste -sd, -";
    expect(await meshwork('run', '--on', 'tower', '--', line)).toMatchObject({
      stdout: `${LEFT_ALONE}\n`,
      notices: expect.arrayContaining([expect.stringContaining(SKIP_BOTH)]),
    });
  });

  it('each command that leaves without the values is told so', async () => {
    const meshwork = await shopIn('again');
    for (const options of [[], [], ['--no-sync'], ['--no-sync']])
      expect(await meshwork('run', '--on', 'tower', ...options, '--', 'true')).toMatchObject({
        notices: expect.arrayContaining([expect.stringContaining(SKIP_BOTH)]),
      });
  });

  it('a check leaves once the user has decided, with only the variable that is to be sent', async () => {
    const meshwork = await shopIn('decided');
    await meshwork('secrets', 'skip', 'SHOP_DSN');
    await meshwork('secrets', 'send', 'SHOP_SALT');
    expect(await meshwork('run', '--auto', '--', 'node --test')).toMatchObject({
      executed_on: 'tower',
      stdout: expect.stringMatching(/^(?:# )?SHOP_ENV,SHOP_MODE,SHOP_SALT,VITE_TITLE$/m),
    });
  });

  it('--env sends a variable of the file', async () => {
    const meshwork = await shopIn('option');
    await meshwork('secrets', 'skip', 'SHOP_SALT');
    const words = ['run', '--on', 'tower', '--env', 'SHOP_DSN', '--', 'node shop.test.js'];
    expect(await meshwork(...words)).toMatchObject({ stdout: `SHOP_DSN,${LEFT_ALONE}\n` });
  });

  it("`secrets` lists the file's variables as undecided", async () => {
    const meshwork = await shopIn('listed');
    expect(await meshwork('secrets')).toMatchObject({
      variables: ['SHOP_DSN', 'SHOP_SALT'].map((name) => ({ name, decision: null })),
    });
  });
});
