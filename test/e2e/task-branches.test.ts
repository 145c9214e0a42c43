/**
 * Tasks that call a container tool in one branch only. Both nodes are idle, and only `tower` has
 * the tool: a stand-in for nerdctl, since many machines that run these tests have a real docker.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';

const WHERE = 'echo "${MESHWORK_HOME##*/}"';
const MAKEFILE = `fixtures test:
ifdef IN_CONTAINER
\t@nerdctl run app
else
\t@sh where.sh; exit $(CODE)
endif
image:
ifdef CI
\t@nerdctl build --no-cache .
else
\t@nerdctl build .
endif
`;
const FILES = {
  '.meshwork.toml': '',
  Makefile: MAKEFILE,
  'where.sh': WHERE,
  'load.sh': 'if [ -n "$IN_CONTAINER" ]; then nerdctl run app; fi\n',
  'quiet.sh': 'nerdctl start db 2>/dev/null || false\n',
};
const NOTICE = 'this machine has no nerdctl, but tower has';

let mesh: TestMesh;
let cwd: string;

beforeAll(async () => {
  const home = folderOfRun('tower-');
  const path = `${join(home, 'bin')}:${barePath}`;
  writeScript(join(home, 'bin/nerdctl'), `case $1 in build) ${WHERE};; esac`);
  writeTree(home, { '.profile': `export PATH='${path}'\n` });
  mesh = await TestMesh.start(['desk', 'tower'], {
    facts: { tower: { tools: { ...MACHINE_TOOLS, nerdctl: '2.0.0' } } },
    env: { tower: { HOME: home, PATH: path, SHELL: '/bin/sh' } },
  });
  cwd = mesh.folder('app');
  writeTree(cwd, FILES);
});
afterAll(async () => mesh.stop());

async function run(words: string, folder = cwd) {
  const ran = await mesh.node('desk').run(['run', ...words.split(' ')], { cwd: folder });
  return { code: ran.code, out: ran.stdout.toString(), said: ran.stderr.toString() };
}

it.each(['--auto -- make fixtures', '-- make fixtures'])('`run %s` stays here', async (words) => {
  expect(await run(words)).toEqual({ code: 0, out: 'desk\n', said: '' });
});

it('a check runs here although its .env is undecided', async () => {
  const folder = mesh.folder('with-secret');
  writeTree(folder, { ...FILES, '.gitignore': '.env\n', '.env': 'PASSWORD=word\n' });

  expect(await run('--auto -- make test', folder)).toMatchObject({ code: 0, out: 'desk\n' });
});

it('a task that calls the tool in every branch goes to the node that has it', async () => {
  expect(await run('--auto -- make image')).toMatchObject({ code: 0, out: 'tower\n' });
});

it.each(['make test IN_CONTAINER=1', 'env IN_CONTAINER=1 sh load.sh', 'sh quiet.sh'])(
  '`%s` fails for lack of the tool, and is told the node that has it',
  async (line) => {
    expect((await run(`--auto -- ${line}`)).said).toContain(NOTICE);
  },
);
