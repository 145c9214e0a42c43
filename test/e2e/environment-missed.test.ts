/** `desk` is busy, so whatever may leave runs on `tower`, which lacks some of its environment. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { PATIENT, TestMesh } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

type Texts = Readonly<Record<string, string>>;

/** No machine has this locale. */
const LOCALE = { LANG: 'xx_XX.UTF-8' };

let mesh: TestMesh;
let projects = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower'], {
    env: { desk: PATIENT },
    facts: { desk: { cpu_percent: 99 }, tower: { cpu_percent: 1 } },
    upFlags: { tower: ['--label', 'room=attic'] },
  });
});

afterAll(() => mesh.stop());

/** A repository that tracks `words.txt`, and whose `make` and `make test` run this recipe. */
function project(recipe: string, env: Texts) {
  const cwd = mesh.folder(`projects/${++projects}`);
  writeTree(cwd, { Makefile: `build test:\n\t@${recipe}\n`, 'words.txt': '' });
  execFileSync('sh', ['-c', 'git init -q && git add .'], { cwd });

  const meshwork = (...words: string[]) => mesh.node('desk').json(words, { cwd, env });
  return {
    meshwork,
    run: (...words: string[]) => meshwork('run', ...words) as Promise<RunObject>,
    write: (files: Texts) => writeTree(cwd, files),
    words: (): string => readFileSync(join(cwd, 'words.txt'), 'utf8'),
  };
}

it('a test stays here for a path that a source names, until the listed variable is skipped', async () => {
  const { run, meshwork } = project('echo $$DATA_DIR', { DATA_DIR: mesh.folder('data') });
  expect(await run('--auto', '--', 'make test')).toMatchObject({
    executed_on: 'desk',
    notices: [expect.stringContaining('secrets skip DATA_DIR')],
  });
  expect(await meshwork('secrets')).toMatchObject({
    variables: [{ name: 'DATA_DIR', decision: null }],
  });

  await meshwork('secrets', 'skip', 'DATA_DIR');
  expect(await run('--auto', '--', 'make test')).toMatchObject({ executed_on: 'tower' });
});

it('a command on another node gets 4,000 variables', async () => {
  const many = Array.from({ length: 4000 }, (_, at) => [`MANY_${at}`, 'x']);
  const { run } = project('env | grep -c ^MANY_', Object.fromEntries(many));
  expect(await run('--', 'make test')).toMatchObject({ executed_on: 'tower', stdout: '4000\n' });
});

it('a build that has changed a tracked file under a replaced locale runs again here, and then avoids that node', async () => {
  const { run, words } = project('echo $$LANG >> words.txt', LOCALE);
  expect(await run('--', 'make')).toMatchObject({ executed_on: 'desk', attempts: 2 });
  expect(words()).toBe(`${LOCALE.LANG}\n`);
  expect(await run('--', 'make')).toMatchObject({ executed_on: 'desk', attempts: 1 });
});

it('a build that writes the same tracked file under both locales runs twice only once', async () => {
  const { run, write } = project('cat version > words.txt; echo $$LANG > app.o', LOCALE);
  write({ version: '1', '.gitignore': 'app.o' });
  expect(await run('--', 'make')).toMatchObject({ executed_on: 'desk', attempts: 2 });
  write({ version: '2' });
  expect(await run('--', 'make')).toMatchObject({ executed_on: 'tower', attempts: 1 });
});

it('a tracked file that was the same under both locales vouches for no other', async () => {
  const { run, write } = project('cat version > $$(cat target)', LOCALE);
  write({ version: '1', target: 'words.txt' });
  await run('--', 'make');
  write({ target: 'Makefile' });
  expect(await run('--', 'make')).toMatchObject({ executed_on: 'desk', attempts: 2 });
});

it('a build that changes a further source only under your locale avoids that node', async () => {
  const recipe = `echo 1 >> words.txt; [ $$LANG != ${LOCALE.LANG} ] || echo 1 > more.txt`;
  const { run } = project(recipe, LOCALE);
  await run('--', 'make');
  expect(await run('--', 'make')).toMatchObject({ executed_on: 'desk', attempts: 1 });
});

it.each([
  { what: 'a build that changes no tracked file', file: 'new.txt', words: ['--', 'make'] },
  { what: 'a test', file: 'words.txt', words: ['--', 'make test'] },
  { what: 'a build on a named node', file: 'words.txt', words: ['--on', 'tower', '--', 'make'] },
])('under a replaced locale, the result of $what stands', async ({ file, words }) => {
  const { run } = project(`echo $$LANG > ${file}`, LOCALE);
  expect(await run(...words)).toMatchObject({ executed_on: 'tower', success: true });
});

it('under a replaced locale, a build that cannot run here passes with a notice', async () => {
  const { run } = project('echo $$LANG > words.txt', LOCALE);
  expect(await run('--need', 'label:room=attic', '--', 'make')).toMatchObject({
    success: true,
    notices: [expect.stringContaining('which lacks your locale')],
  });
});

it('`doctor` names the locale that a peer lacks', async () => {
  const { stdout } = await mesh.node('desk').run(['doctor'], { env: LOCALE });
  expect(stdout.toString()).toContain('on tower: sudo localedef -i xx_XX');
});
