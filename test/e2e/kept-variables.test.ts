/** A secret variable that a job was sent is in no file of its node's home once the job has ended. */
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { ifThere, MISSING } from '../../src/platform/files/if-there.ts';
import { gitEnvironment, gitRunner } from '../fixtures/git-repositories.ts';
import { CLI, TestMesh } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const ITEMS = Array.from({ length: 20 }, (_, item) => `${item}\n`).join('');

let mesh: TestMesh;
let projects = 0;

beforeAll(async () => {
  const env = { grid: { MESHWORK_EXEC_LAUNCHER: 'env,JOB_ID=7' } };
  mesh = await TestMesh.start(['desk', 'tower', 'grid'], { env });
});
afterAll(() => mesh.stop());

/** A project that sends MAPS_KEY. Its script `use` leaves a sign if it has got the value. */
async function project(files: Readonly<Record<string, string>> = {}) {
  projects += 1;
  const token = randomBytes(18).toString('hex');
  const cwd = mesh.folder(`maps${projects}`);
  const signs = mesh.folder(`signs${projects}`);
  writeTree(cwd, {
    '.meshwork.toml': '',
    use: `printf %s "$MAPS_KEY" > '${signs}/got'\n`,
    mw: `exec '${process.execPath}' '${CLI}' "$@"\n`,
    ...files,
  });
  gitRunner(gitEnvironment(cwd))(cwd, 'init', '-q');

  const desk = mesh.node('desk');
  const place = { cwd, env: { MAPS_KEY: token } };
  await desk.must(['secrets', 'send', 'MAPS_KEY'], place);

  const sign = join(signs, 'got');
  return {
    token,
    hasGotToken: (): boolean => existsSync(sign) && readFileSync(sign, 'utf8') === token,
    meshwork: async (words: readonly string[], input?: string): Promise<string> =>
      (await desk.run(words, { ...place, ...(input && { input }) })).stdout.toString().trim(),
  };
}
type Project = Awaited<ReturnType<typeof project>>;

/** Follows no link, since some lead out of the home. A file may go while it is searched. */
function filesWith(token: string, folder: string): string[] {
  const entries = ifThere(() => readdirSync(folder, { withFileTypes: true }), MISSING) ?? [];
  return entries.flatMap((entry) => {
    const path = join(folder, entry.name);
    if (entry.isDirectory()) return filesWith(token, path);
    const content = entry.isFile() ? ifThere(() => readFileSync(path), MISSING) : null;
    return content?.includes(token) ? path : [];
  });
}

function expectNoTrace({ token, hasGotToken }: Project, node: string): void {
  expect(hasGotToken()).toBe(true);
  expect(filesWith(token, mesh.node(node).home)).toEqual([]);
}

const ON_ANY_NODE = [
  { kind: 'a job', words: ['--', 'sh use'] },
  { kind: 'a job with `--env`', words: ['--env', 'MAPS_KEY', '--', 'sh', 'use'] },
  { kind: 'a job that fails', words: ['--', 'sh use; exit 3'] },
  { kind: 'a job that cannot start its last program', words: ['--', 'sh use; exec ./missing'] },
];
const ON_TOWER = [
  { kind: 'a job without its changes', words: ['--no-return', '--', 'sh use'] },
  { kind: 'a nested job', words: ['--', 'sh mw run --env MAPS_KEY -- sh use'] },
  {
    kind: 'a nested job in the background',
    words: ['--', 'sh mw wait $(sh mw run --background -- sh use)'],
  },
  { kind: 'a nested split run', words: ['--', 'sh mw run --split --env MAPS_KEY -- sh use'] },
];

it.each([
  ...ON_ANY_NODE.map((row) => ({ ...row, node: 'grid' })),
  ...[...ON_ANY_NODE, ...ON_TOWER].map((row) => ({ ...row, node: 'tower' })),
])('$kind leaves no secret variable on $node', async ({ words, node }) => {
  const maps = await project();
  await maps.meshwork(['run', '--on', node, ...words]);
  expectNoTrace(maps, node);
});

it.each(['tower', 'grid'])('a background job leaves no secret variable on %s', async (node) => {
  const maps = await project();
  const job = await maps.meshwork(['run', '--on', node, '--background', '--', 'sh use']);
  await maps.meshwork(['wait', job]);
  expectNoTrace(maps, node);
});

it.each(['tower', 'grid'])('a cancelled job leaves no secret variable on %s', async (node) => {
  const maps = await project();
  const job = await maps.meshwork(['run', '--on', node, '--background', '--', 'sh use; sleep 600']);
  await until('the job has begun', maps.hasGotToken);
  await maps.meshwork(['cancel', job]);
  await maps.meshwork(['wait', job]);
  expectNoTrace(maps, node);
});

it.each(['tower', 'grid'])('a `map` leaves no secret variable on %s', async (node) => {
  const maps = await project();
  await maps.meshwork(['map', '--on', node, '--', 'sh', 'use', '{}'], ITEMS);
  expectNoTrace(maps, node);
});

it('the install of dependencies leaves no secret variable on its node', async () => {
  const maps = await project({
    '.meshwork.toml': '[prepare]\nrun = ["sh use && touch installed"]\n',
  });
  await maps.meshwork(['run', '--on', 'tower', '--', 'test -e installed && sh use']);
  expectNoTrace(maps, 'tower');
});

it('the search finds a secret variable that a job itself has written into its copy', async () => {
  const maps = await project();
  await maps.meshwork(['run', '--on', 'tower', '--', 'printenv MAPS_KEY > written']);
  expect(filesWith(maps.token, mesh.node('tower').home)).toHaveLength(1);
});
