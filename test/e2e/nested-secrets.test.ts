/** A job that was sent secrets calls meshwork itself. `guest` joins after they were allowed. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { gitEnvironment, gitRunner } from '../fixtures/git-repositories.ts';
import { CLI, PATIENT, TestMesh } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

type Kind = 'file' | 'variable' | 'answered' | 'included' | 'none';
const SECRET_KINDS = ['file', 'variable'] as const;
const TOKEN = randomBytes(18).toString('base64url');
const REFUSED = { code: 125, said: expect.stringContaining('may not get the secrets') };

const SUITE = `require('node:test')('in ' + process.env.MESHWORK_HOME, () => {});\n`;
const FILES = {
  '.meshwork.toml': '',
  '.gitignore': '.env\n',
  mw: `exec '${process.execPath}' '${CLI}' "$@"\n`,
  Makefile: 'test:\n\t@echo "$$MESHWORK_HOME"\n',
  ...Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [`${name}.test.cjs`, SUITE])),
};

let mesh: TestMesh;

beforeAll(async () => {
  const busy = { cpu_percent: 99 };
  const idle = { cpu_percent: 1 };
  const facts = { desk: busy, tower: busy, laptop: busy, guest: idle };
  mesh = await TestMesh.start(Object.keys(facts), { facts, env: { tower: PATIENT }, pair: false });
  const desk = mesh.node('desk');
  for (const name of ['tower', 'laptop']) await mesh.node(name).enter(desk);

  for (const kind of [...SECRET_KINDS, 'answered', 'included', 'none']) {
    const cwd = mesh.folder(kind);
    writeTree(cwd, { ...FILES, ...(kind === 'file' && { '.env': `SHOP_DSN=${TOKEN}\n` }) });
    gitRunner(gitEnvironment(cwd))(cwd, 'init', '-q');
  }
  await desk.must(['secrets', 'send', '.env'], placeOf('file'));
  await desk.must(['secrets', 'send', 'MAPS_KEY'], placeOf('variable'));

  await mesh.node('guest').enter(desk);
  await mesh.linked();
});
afterAll(() => mesh.stop());

const placeOf = (kind: Kind) => ({
  cwd: mesh.folder(kind),
  env: kind === 'variable' || kind === 'answered' ? { MAPS_KEY: TOKEN } : {},
});

/** Runs the line on tower, in the project that has this kind of secret. */
async function onTower(kind: Kind, line: string, ...flags: string[]) {
  const words = ['run', '--on', 'tower', ...flags, '--', line];
  const { code, stdout, stderr } = await mesh.node('desk').run(words, placeOf(kind));
  return { code, out: stdout.toString(), said: stderr.toString() };
}

const ranOn = (name: string) => ({ code: 0, out: `${mesh.node(name).home}\n` });

it.each(SECRET_KINDS)(
  'a job with a secret %s cannot name a node that may not get it',
  async (kind) => {
    expect(await onTower(kind, 'sh mw run --on guest -- make test')).toMatchObject(REFUSED);
  },
);

it.each(SECRET_KINDS)('what a job with a secret %s submits stays on its node', async (kind) => {
  expect(await onTower(kind, 'sh mw run -- make test')).toMatchObject(ranOn('tower'));
});

it.each(['laptop', 'desk'])('a job with a secret may name %s, which may have it', async (name) => {
  const ran = await onTower('variable', `sh mw run --on ${name} -- make test`);
  expect(ran).toMatchObject(ranOn(name));
});

it.each(['--local', '--on laptop', '--on desk'])(
  'a node that may not get a secret is refused three levels deep, after `run %s`',
  async (flags) => {
    const line = `sh mw run ${flags} -- sh mw run --local -- sh mw run --on guest -- make test`;
    expect(await onTower('variable', line)).toMatchObject(REFUSED);
  },
);

it('the items of a `map` in a job with a secret stay on its node', async () => {
  const { out } = await onTower('variable', "printf 'a\\nb\\n' | sh mw map -- make test X={}");
  expect(out).toBe(ranOn('tower').out.repeat(2));
});

it('the parts of a split run in a job with a secret stay on its node', async () => {
  const { code, out } = await onTower('file', 'sh mw run --split -- node --test');
  expect(code).toBe(0);
  expect(new Set(out.match(/(?<=in \S*\/)\w+(?=\s)/g))).toEqual(new Set(['tower']));
});

it('`explain` in a job with a secret says why a command stays', async () => {
  const { out } = await onTower('variable', 'sh mw explain -- make test');
  expect(out).toContain('inside a job with secrets');
});

it('what a job without a secret submits goes to an idle node', async () => {
  expect(await onTower('none', 'sh mw run -- make test')).toMatchObject(ranOn('guest'));
});

it('a job that `--include` has sent a secret cannot name a further node', async () => {
  writeTree(mesh.folder('included'), { ...FILES, '.env': `SHOP_DSN=${TOKEN}\n` });
  const line = 'sh mw run --on laptop -- make test';
  expect(await onTower('included', line, '--include', '.env')).toMatchObject(REFUSED);
});

it.each([
  { name: 'guest', expected: REFUSED },
  { name: 'laptop', expected: { code: 0 } },
])('the standing answer for $name decides whether a job with a secret may name it', async (row) => {
  const desk = mesh.node('desk');
  await desk.must(['secrets', 'send', '--variables', '--to', 'tower', 'laptop']);
  onTestFinished(async () => void (await desk.must(['secrets', 'forget', '--variables'])));

  const ran = await onTower('answered', `sh mw run --on ${row.name} -- make test`);
  expect(ran).toMatchObject(row.expected);
});

it('a job whose secret is excluded may name any node', async () => {
  const ran = await onTower('file', 'sh mw run --on guest -- make test', '--exclude', '.env');
  expect(ran).toMatchObject(ranOn('guest'));
});

it('a node that may not get a secret is still refused after a restart of the daemon', async () => {
  const desk = mesh.node('desk');
  const tower = mesh.node('tower');
  const signs = mesh.folder('signs');
  const wait = `touch '${signs}/begun'; until test -e '${signs}/go'; do sleep 0.1; done`;
  const line = `${wait}; sh mw run --on guest -- make test`;
  const { out } = await onTower('variable', line, '--background');
  await until('the job has begun', () => existsSync(join(signs, 'begun')));

  await tower.must(['restart']);
  await mesh.linked();
  writeTree(signs, { go: '' });
  const { code } = await desk.run(['wait', out.trim()]);
  const { stdout, stderr } = await desk.run(['logs', out.trim()]);
  expect({ code, said: `${stdout}${stderr}` }).toMatchObject(REFUSED);
});
