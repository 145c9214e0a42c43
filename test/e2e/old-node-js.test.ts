/** A project pins an older Node.js, which comes first in the PATH and so starts `meshwork`. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { barePath } from '../fixtures/bare-machine.ts';
import { cleanEnv, CLI, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { temporaryFolders } from '../fixtures/temporary-folder.ts';

const node20 = toolFolder('node-20');
const node22 = toolFolder('node-22');
const folder = temporaryFolders();

/** Runs a program of a user whose nvm also has the Node.js that runs these tests. */
function runWithPinned(pinned: string | null, [file = '', ...args]: string[], input = '') {
  const home = folder();
  const installed = join(home, '.nvm/versions/node', process.version, 'bin/node');
  mkdirSync(dirname(installed), { recursive: true });
  symlinkSync(process.execPath, installed);
  const env = cleanEnv({ HOME: home, PATH: `${pinned}:${barePath}` });
  return spawnSync(file, args, { cwd: home, env, input, encoding: 'utf8' });
}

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

it.skipIf(node22 === null)('the search for a Node.js passes over one that only hands over', () => {
  const finder = join(dirname(CLI), 'find-node.sh');
  const found = runWithPinned(node22, ['/bin/sh', finder, CLI, '--version']).stdout.trim();

  const major = spawnSync(found, ['-p', 'parseInt(process.versions.node)'], { encoding: 'utf8' });

  expect(Number(major.stdout)).toBeGreaterThanOrEqual(26);
});

it.skipIf(node20 === null)('under Node.js 20, the program says which version to install', () => {
  expect(runWithPinned(node20, [CLI, '--version'])).toMatchObject({
    status: 125,
    stdout: '',
    stderr: expect.stringMatching(/^meshwork: Node\.js 20\.\S+ is too old.*Install 26 or newer/),
  });
});
