import { statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, seenIn, sh } from '../../fixtures/round-trips.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
assumeFilesClosed();
const ignored = { bytesMax: 1e8, filesMax: 1000 };
const SET_UP = [
  "git init -q; printf 'build/\\n.env\\n__pycache__\\nnode_modules\\n' > .gitignore",
  'mkdir -p build/.cache src/__pycache__ sub/node_modules/.bin sub/node_modules/a',
  'echo o > build/x.o; echo c > build/.cache/c; echo p > src/__pycache__/p.pyc; echo s > src/s.py; echo t > sub/t',
  'echo a > sub/node_modules/a/a.js; ln -s ../a/a.js sub/node_modules/.bin/a; echo keep > keep; git add .',
].join('\n');

function newProject(): string {
  const root = temporaryFolder();
  sh(root, SET_UP);
  return root;
}

it.runIf(thorough).each(['rm -rf build src', 'rm -r sub', 'rm -rf sub/t; rm -rf build'])(
  'a folder that a command deletes there by name is gone here, with dependencies and caches: %s',
  async (line) => {
    const here = newProject();
    const there = newProject();
    sh(here, line);
    const { applied } = await new RoundTrips(temporaryFolder()).run(there, line, { ignored });
    expect(applied.notices).toEqual([]);
    expect(seenIn(there)).toEqual(seenIn(here));
  },
);

it.runIf(thorough)(
  'a secret that stays in a folder which a command has deleted is named',
  async () => {
    const root = newProject();
    sh(root, 'echo SECRET=1 > build/.env');
    const { applied } = await new RoundTrips(temporaryFolder()).run(root, 'rm -rf build', {
      ignored,
    });
    expect(applied.notices).toEqual([expect.stringMatching(/still here: build\/\.env$/)]);
    expect(sh(root, 'find build').stdout).toBe('build\nbuild/.env\n');
  },
);

it.runIf(thorough).each([
  ['was not named', 'find sub -name t -delete'],
  ['holds a new file', 'rm -rf sub; mkdir sub; echo n > sub/n'],
  ['would not go here either', 'rm sub/t; rmdir sub'],
])('a round leaves dependencies in a folder that %s', async (_, line) => {
  const root = newProject();
  await new RoundTrips(temporaryFolder()).run(root, line, { ignored });
  expect(sh(root, 'cat sub/node_modules/a/a.js').stdout).toBe('a\n');
});

it('a round leaves dependencies that were made here while the command ran', async () => {
  const root = newProject();
  const folder = join(root, 'sub/node_modules');
  const meanwhile = (): void => {
    // The disk's clock lags behind.
    for (const beganMs = Date.now(); statSync(folder).ctimeMs <= beganMs;)
      sh(folder, 'rm -f n; echo n > n');
  };
  const { applied } = await new RoundTrips(temporaryFolder()).run(root, 'rm -rf sub', {
    ignored,
    meanwhile,
  });
  expect(sh(root, 'cat sub/node_modules/n').stdout).toBe('n\n');
  expect(applied.notices).toEqual([expect.stringContaining('still here: sub/node_modules')]);
});

it.runIf(thorough)(
  'folders that a command made there stay deleted here while another one runs there',
  async () => {
    const root = newProject();
    const mesh = new RoundTrips(temporaryFolder());
    const running = await mesh.begin(root, { ignored });
    await mesh.run(root, 'mkdir -p d/e/f; echo n > d/n', { ignored });
    expect(sh(root, 'ls d').stdout).toBe('e\nn\n');
    sh(root, 'rm -rf d');
    expect((await mesh.run(root, 'ls -d d; echo x > here', { ignored })).stdout).toBe('');
    await running.end();
    expect(sh(root, 'ls -d d here').stdout).toBe('here\n');
  },
);

it.runIf(thorough)(
  'a folder that is empty since a tracked folder in it was deleted here is there, too',
  async () => {
    const root = newProject();
    sh(root, 'mkdir -p d/e/f/g; echo x > d/e/f/g/x; git add -A; rm -rf d/e/f');
    const { stdout } = await new RoundTrips(temporaryFolder()).run(root, 'find d', { ignored });
    expect(stdout).toBe('d\nd/e\n');
  },
);
