/** With `--no-return`, a command never runs in the user's folder. */
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TestMesh } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const SPOILS = 'echo spoiled > work; basename "$MESHWORK_HOME"';

let mesh: TestMesh;
let folders = 0;

beforeAll(async () => {
  // So desk is the best node.
  mesh = await TestMesh.start(['desk', 'tower'], { facts: { tower: { cpu_percent: 80 } } });
});
afterAll(() => mesh.stop());

/** Runs meshwork in a new folder, whose file `work` is not committed. */
async function typed(words: readonly string[], { isProject = true, env = {} } = {}) {
  folders += 1;
  const cwd = mesh.folder(`folder-${folders}`);
  writeTree(cwd, { work: 'committed', Makefile: `test:\n\t@${SPOILS.replace('$', '$$$$')}\n` });
  if (isProject) execFileSync('sh', ['-c', 'git init -q && git add .'], { cwd });
  writeFileSync(join(cwd, 'work'), 'mine');

  const { code, stdout, stderr } = await mesh.node('desk').run(words, { cwd, env });
  const work = readFileSync(join(cwd, 'work'), 'utf8');
  return { code, out: stdout.toString(), err: stderr.toString(), work };
}

it.each([
  { words: ['run', '--no-return', '--', 'git checkout -q . && make test'] },
  { words: ['run', '--no-return', '--', SPOILS] },
  { words: ['run', '--auto', '--no-return', '--', SPOILS] },
  { words: ['run', '--auto', '--no-return', '--', 'make test'], env: { MESHWORK: 'off' } },
  { words: ['map', '--no-return', '--', `: {}; ${SPOILS}`, ':::', 'a'] },
])('command %# runs on another node, although this one is the best', async ({ words, env }) => {
  expect(await typed(words, { env })).toMatchObject({ code: 0, out: 'tower\n', work: 'mine' });
});

it.each([
  { what: 'is bound to this machine', line: `git push; ${SPOILS}` },
  { what: 'has a reason to stay', line: `${SPOILS} > ../outside` },
  { what: 'is in no project', line: SPOILS, isProject: false },
  { what: 'has no project for its node', line: SPOILS, isProject: false, flags: ['--on=tower'] },
])('a command that $what is refused', async ({ line, isProject = true, flags = [] }) => {
  expect(await typed(['run', '--no-return', ...flags, '--', line], { isProject })).toMatchObject({
    code: 125,
    err: expect.stringContaining('--no-return'),
    work: 'mine',
  });
});

it.each([
  { start: 'run --on desk' },
  { start: 'run --on desk --background' },
  { start: 'run --on desk', isProject: false },
  { start: 'run --on all', isProject: false },
  { start: 'map --on desk', items: [':::', 'a'] },
  { start: 'run --split' },
  { start: 'run --split --auto' },
])('command %#, `$start`, is refused', async ({ start, isProject = true, items = [] }) => {
  const words = [...start.split(' '), '--no-return', '--', SPOILS, ...items];
  expect(await typed(words, { isProject })).toMatchObject({
    err: expect.stringContaining('--no-return'),
    work: 'mine',
  });
});

it('a question about a named machine needs no project', async () => {
  const words = ['run', '--no-return', '--on', 'tower', '--', 'hostname'];
  expect((await typed(words, { isProject: false })).code).toBe(0);
});

describe('without another node', () => {
  beforeAll(() => mesh.node('tower').run(['drain']));

  it.each(['run', 'run --auto'])('`%s` refuses the command', async (start) => {
    expect(await typed([...start.split(' '), '--no-return', '--', 'make test'])).toMatchObject({
      code: 125,
      work: 'mine',
    });
  });
});
