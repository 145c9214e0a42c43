/**
 * `desk` is busy, so meshwork chooses `tower`. Commands must find the newest sources there, and
 * leave their products here. A small budget for ignored files saves sending hundreds of megabytes.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

const fills = (path: string): string =>
  `mkdir -p ${join(path, '..')}; head -c 200000 /dev/zero > ${path}`;
const FILES = {
  '.gitignore': 'dist\nout\nreports\nmade\n.cache\n*.log\n',
  Makefile: [
    `build:\n\t@${fills('dist/app.js')}`,
    `test:\n\t@${fills('reports/video')}`,
    'check:\n\t@cat data/set',
    // Only the node has the reports of `make test`.
    'lint:\n\t@test ! -e reports/video && test ! -e made/data\n',
  ].join('\n'),
  'data/set': 'old',
};

let mesh: TestMesh;
let projects = 0;

beforeAll(async () => {
  mesh = await TestMesh.start(['desk', 'tower', 'tablet'], {
    env: { desk: { MESHWORK_SYNC_IGNORED_BYTES_MAX: '64KiB' } },
    facts: { desk: { cpu_percent: 99 }, tower: { cpu_percent: 1 } },
    upFlags: { tablet: ['--slots', '0'] },
  });
});
afterAll(() => mesh.stop());

function project(origin = 'desk') {
  const cwd = mesh.folder(`projects/${++projects}`);
  writeTree(cwd, FILES);
  execFileSync('git', ['init', '-q'], { cwd });

  return {
    has: (path: string) => existsSync(join(cwd, path)),
    write: (files: Readonly<Record<string, string>>) => writeTree(cwd, files),
    remove: (path: string) => rmSync(join(cwd, path)),
    run: async (line: string, ...flags: string[]) => {
      const words = ['run', '--json', ...flags, '--', line];
      const { stdout } = await mesh.node(origin).run(words, { cwd });
      return JSON.parse(stdout.toString()) as RunObject;
    },
  };
}

const ON_TOWER = ['--on', 'tower'];
const leftBy = ({ changes }: RunObject): string[] => changes.left_there.map(({ path }) => path);

describe('ignored files beyond the budget', () => {
  it.each([
    { by: 'a first build', line: 'make build', path: 'dist/app.js' },
    { by: 'a script', line: 'sh convert.sh', path: 'out/data' },
  ])('come home from $by', async ({ line, path }) => {
    const p = project();
    p.write({ 'convert.sh': fills('out/data') });
    expect(await p.run(line)).toMatchObject({ executed_on: 'tower', return_code: 0 });
    expect(p.has(path)).toBe(true);
  });

  it.each([
    { what: 'a cache', script: fills('.cache/entry'), left: '.cache' },
    { what: 'a log', script: fills('debug.log'), left: 'debug.log' },
    { what: 'the work of a failed script', script: `${fills('out/data')}; false`, left: 'out' },
  ])('stay there as $what', async ({ script, left }) => {
    const p = project();
    p.write({ 'convert.sh': script });
    expect(leftBy(await p.run('sh convert.sh'))).toEqual([left]);
  });

  it('stay there if --out names the files that are wanted', async () => {
    const p = project();
    p.write({ 'convert.sh': `${fills('out/data')}; echo 42 > out/result` });
    await p.run('sh convert.sh', '--out', 'out/result');
    expect({ result: p.has('out/result'), data: p.has('out/data') }).toEqual({
      result: true,
      data: false,
    });
  });

  it('are not fetched by a later build, once --out has left them there', async () => {
    const p = project();
    p.write({ 'convert.sh': `${fills('out/data')}; echo 42 > result` });
    await p.run('sh convert.sh', '--out', 'result');
    expect(leftBy(await p.run('make build'))).toEqual(['out']);
  });

  it('come home from a build that finds them made by a check', async () => {
    const p = project();
    p.write({ Makefile: `build test: dist/app.js\ndist/app.js:\n\t@${fills('dist/app.js')}\n` });
    expect(leftBy(await p.run('make test'))).toEqual(['dist']);
    await p.run('make build');
    expect(p.has('dist/app.js')).toBe(true);
  });

  const BUILDS_ONCE = `build: dist/app.js\n\t@echo 42 > result; test ! -e broken\ndist/app.js:\n\t@${fills('dist/app.js')}\n`;

  it('come home from a build that finds them made by a build with --out', async () => {
    const p = project();
    p.write({ Makefile: BUILDS_ONCE });
    expect(leftBy(await p.run('make build', '--out', 'result'))).toEqual(['dist']);
    await p.run('make build');
    expect(p.has('dist/app.js')).toBe(true);
  });

  it("come home from a build that finds them made by a failed build, while a script's stay", async () => {
    const p = project();
    // After a pass on that node, a failure there gets no second try.
    p.write({ Makefile: 'build:\n\t@true\n', 'convert.sh': `${fills('out/data')}; false` });
    await p.run('make build');
    await p.run('sh convert.sh');
    p.write({ Makefile: BUILDS_ONCE, broken: '' });
    expect(leftBy(await p.run('make build')).toSorted()).toEqual(['dist', 'out']);
    p.remove('broken');
    expect(leftBy(await p.run('make build'))).toEqual(['out']);
    expect(p.has('dist/app.js')).toBe(true);
  });
});

describe('a check that has left large files on a node', () => {
  const played = sharedRun(async () => {
    const p = project();
    p.write({ 'convert.sh': 'echo 42 > result' });
    await p.run('make test');
    const script = await p.run('sh convert.sh');
    return { script, next: await p.run('make check'), failed: await p.run('make lint') };
  });

  it('does not make a later script fetch them', async () => {
    expect(leftBy((await played()).script)).toEqual(['reports']);
  });

  it('draws later checks to that node', async () => {
    expect((await played()).next.executed_on).toBe('tower');
  });

  it('leaves later checks their second try', async () => {
    expect((await played()).failed).toMatchObject({ executed_on: 'desk', return_code: 0 });
  });
});

it('a check gets no second try here, where the left-out products of a script are missing', async () => {
  const p = project();
  p.write({ '.meshworkignore': 'made\n', 'convert.sh': 'mkdir made; touch made/data' });
  await p.run('sh convert.sh');
  expect(await p.run('make lint')).toMatchObject({ executed_on: 'tower', return_code: 2 });
});

it('a check avoids a node that cannot get an edit, since the source is open there', async () => {
  const p = project();
  const begun = join(mesh.folder('signals'), 'begun');
  const go = join(mesh.folder('signals'), 'go');
  const waits = `touch ${begun}; until [ -e ${go} ]; do sleep 0.05; done`;
  const writer = p.run(`exec 3>> data/set; ${waits}`, ...ON_TOWER);
  await until('the file is open on tower', () => existsSync(begun));

  p.write({ 'data/set': 'edited' });
  const checked = await p.run('make check').finally(() => writeFileSync(go, ''));
  await writer;
  expect(checked).toMatchObject({ executed_on: 'desk', stdout: 'edited' });
});

describe('a file that was sent, is left out now, and has changed here', () => {
  async function leftOut() {
    const p = project();
    await p.run('make check', ...ON_TOWER);
    p.write({ '.meshworkignore': 'data\n' });
    return p;
  }

  async function changedOnBothSides() {
    const p = await leftOut();
    await p.run('echo theirs > data/set', ...ON_TOWER);
    p.write({ 'data/set': 'ours' });
    return p;
  }

  it('is removed there, so that no check passes on it', async () => {
    const p = await leftOut();
    p.write({ 'data/set': 'newer' });
    expect(await p.run('make check', ...ON_TOWER)).toMatchObject({ stdout: '', return_code: 2 });
  });

  const kept = sharedRun(async () => {
    const p = await changedOnBothSides();
    const chosen = await p.run('make check');
    const named = await p.run('make check', ...ON_TOWER);
    await p.run('rm data/set', ...ON_TOWER);
    return { chosen, named, afterRemoval: await p.run('make test') };
  });

  it('keeps commands from a node that has an only copy of it', async () => {
    expect((await kept()).chosen).toMatchObject({ executed_on: 'desk', stdout: 'ours' });
  });

  it('stays on a named node that has an only copy of it', async () => {
    expect((await kept()).named.stdout).toBe('theirs\n');
  });

  it('keeps no command from that node once the only copy is gone', async () => {
    expect((await kept()).afterRemoval.executed_on).toBe('tower');
  });

  it('keeps no command from that node if it is an old product', async () => {
    const p = project();
    p.write({ 'dist/app-1.js': 'old' });
    await p.run('make check');
    p.write({ '.meshworkignore': 'dist\n' });
    p.remove('dist/app-1.js');
    expect((await p.run('make check')).executed_on).toBe('tower');
  });

  const withoutSlots = sharedRun(async () => {
    const p = project('tablet');
    await p.run('true', ...ON_TOWER);
    p.write({ '.meshworkignore': 'data\n' });
    p.remove('data/set');
    const withOtherNode = await p.run('make check');

    p.write({ 'data/set': 'old', '.meshworkignore': '' });
    for (const node of ['tower', 'desk']) await p.run('true', '--on', node);
    p.write({ '.meshworkignore': 'data\n' });
    p.remove('data/set');
    return { withOtherNode, withNone: await p.run('make check') };
  });

  it('sends the command of a machine without slots to another node', async () => {
    expect((await withoutSlots()).withOtherNode.executed_on).toBe('desk');
  });

  it('lets that command run anyway if no other node is left', async () => {
    expect((await withoutSlots()).withNone.stdout).toBe('old');
  });
});
