/** A project pins an older Node.js, which comes first in the PATH and so starts `meshwork`. */
import { spawnSync } from 'node:child_process';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { barePath } from '../fixtures/bare-machine.ts';
import { cleanEnv, CLI, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { temporaryFolders } from '../fixtures/temporary-folder.ts';

const node20 = toolFolder('node-20');
const node22 = toolFolder('node-22');
const folder = temporaryFolders();

function runWithPinned(pinned: string | null, [file = '', ...args]: string[], input = '') {
  const home = folder();
  const env = cleanEnv({ HOME: home, PATH: `${pinned}:${barePath}` });
  return spawnSync(file, args, { cwd: home, env, input, encoding: 'utf8' });
}

const REFUSED = {
  status: 125,
  stdout: '',
  stderr: expect.stringMatching(/^meshwork: Node\.js 20\.\S+ is too old.*Install 26 or newer/),
};

it.skipIf(node22 === null)(
  'under Node.js 22, a command gets its input and that version, and gives its exit code',
  async () => {
    const mesh = await TestMesh.start(['desk']);
    onTestFinished(() => mesh.stop());
    const words = [CLI, '--home', mesh.node('desk').home, 'run', '--local', '--'];

    const ran = runWithPinned(node22, [...words, 'cat; node -v; exit 3'], 'typed\n');

    expect(ran).toMatchObject({ status: 3, stdout: expect.stringMatching(/^typed\nv22\./) });
  },
);

it.skipIf(node20 === null)('under Node.js 20, the program says which version to install', () => {
  expect(runWithPinned(node20, [CLI, '--version'])).toMatchObject(REFUSED);
});

it.skipIf(node20 === null)("under Node.js 20, Codex's hook hands no command over", () => {
  const hook = join(dirname(CLI), 'codex-hook.cjs');
  expect(runWithPinned(node20, ['node', hook], '{}')).toMatchObject(REFUSED);
});
