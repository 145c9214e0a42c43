import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { matchEnvironments } from '../../../../src/commands/environment/equal-environments.ts';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';
import { findOutsideEnvironments } from '../../../../src/commands/tools/outside-environments.ts';
import { callsOf } from '../../../../src/commands/tools/followed-calls.ts';
import { SmallFileReader } from '../../../../src/platform/files/small-file-reader.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const SITE = 'lib/python3.12/site-packages';
const VENV = '.virtualenvs/app';
const PIPX = '.local/pipx/venvs/tools';
/** Has the home here, the home `there`, the project `app` and the `system`'s programs. */
let base: string;

function writeProgram(path: string, text = ''): void {
  mkdirSync(dirname(join(base, path)), { recursive: true });
  writeFileSync(join(base, path), text, { mode: 0o755 });
}

function writeVenv(path: string, files: Readonly<Record<string, string>> = {}): void {
  writeTree(join(base, path), { 'pyvenv.cfg': '', [`${SITE}/six-1.16.dist-info/A`]: '', ...files });
  for (const name of ['python', 'python3', 'pytest']) writeProgram(`${path}/bin/${name}`);
}

beforeEach(() => {
  base = realpathSync(folder());
  for (const venv of [VENV, PIPX, '.pyenv/versions/app']) writeVenv(`here/${venv}`);
  writeVenv('app/.venv');
  writeTree(base, {
    'here/conda/conda-meta/python-3.12.1-h1_0.json': '',
    'app/Makefile': `test:\n\tpython3 t.py\nown:\n\t$(HOME)/${VENV}/bin/pytest\nall:\n\tcc a.c\n`,
  });
  for (const program of ['system/python3', 'here/conda/bin/python3', 'here/.pyenv/shims/python3'])
    writeProgram(program);
  writeProgram('here/.pyenv/versions/3.12.1/bin/python3');
  writeProgram('app/check.py', '#!/usr/bin/env python3\n');
  writeProgram('app/check.sh', '#!/bin/sh\npytest -q\n');
  writeProgram('here/.local/bin/mypy', `#!${base}/here/${PIPX}/bin/python\n`);
  for (const tool of ['pytest', 'poetry'])
    symlinkSync(`${base}/here/${PIPX}/bin/pytest`, `${base}/here/.local/bin/${tool}`);
});

interface Situation {
  readonly line: string;
  /** The folder that is first in the PATH, from the home. */
  readonly first?: string;
  readonly variables?: Readonly<Record<string, string>>;
  readonly mayStartUnseen?: boolean;
  readonly isNamed?: boolean;
}

async function needsOf({ line, first = `${VENV}/bin`, variables, ...doubts }: Situation) {
  const root = join(base, 'app');
  const HOME = join(base, 'here');
  const env = { HOME, PATH: `${join(HOME, first)}:${base}/system`, ...variables };
  const reader = new SmallFileReader();
  const { invocations } = walkCommand({ kind: 'line', line }, { scripts: () => null, env });
  const calls = await callsOf(invocations, root, reader, env);
  return findOutsideEnvironments(
    { roots: [root], cwd: root },
    { calls, reader, env, machine: { os: 'linux', arch: 'x64' } },
    {
      isNamed: doubts.isNamed ?? false,
      mayStartUnseen: async () => doubts.mayStartUnseen ?? false,
    },
  );
}

describe('at the origin', () => {
  it.each<Situation & { readonly uses: string }>([
    { line: 'pytest', uses: VENV },
    { line: 'make test', uses: VENV },
    { line: './check.sh', uses: VENV },
    { line: './check.py', uses: VENV },
    { line: 'just test', mayStartUnseen: true, uses: VENV },
    { line: 'python3 t.py', first: 'conda/bin', uses: 'conda' },
    { line: 'pytest', first: '.local/bin', uses: PIPX },
    { line: 'mypy .', first: '.local/bin', uses: PIPX },
    {
      line: 'python3 t.py',
      first: '.pyenv/shims',
      variables: { PYENV_VERSION: 'app' },
      uses: '.pyenv/versions/app',
    },
  ])('`$line` uses the environment $uses', async ({ uses, ...situation }) => {
    expect(await needsOf(situation)).toMatchObject({
      used: [{ folder: `~/${uses}` }],
      reasonToStay: null,
    });
  });

  it.each<Situation>([
    { line: 'make all' },
    { line: 'pytest -q', first: '../app/.venv/bin' },
    { line: '.venv/bin/python -m pytest', mayStartUnseen: true },
    { line: '. .venv/bin/activate && pytest' },
    { line: 'poetry run pytest', first: '.local/bin' },
    { line: 'uv run pytest', mayStartUnseen: true },
    { line: 'pipenv run pytest' },
    { line: 'python3 t.py', first: '.pyenv/shims', variables: { PYENV_VERSION: '3.12.1' } },
  ])('`$line` uses no environment outside of the project', async (situation) => {
    expect(await needsOf(situation)).toMatchObject({ used: [], reasonToStay: null });
  });

  it.each(['conda run -n app pytest', 'make own', `. ~/${VENV}/bin/activate; pytest`])(
    '`%s` chooses its environment itself, and stays here',
    async (line) => {
      const { reasonToStay } = await needsOf({ line, first: 'bin' });
      expect(reasonToStay?.text).toMatch(/environment.* outside the project/);
    },
  );

  it('an environment that imports from another folder keeps its command here', async () => {
    writeVenv(`here/${VENV}`, { [`${SITE}/lib.pth`]: `${base}/lib\n` });
    expect((await needsOf({ line: 'pytest' })).reasonToStay?.text).toContain(`from ${base}/lib`);
  });

  it('an environment that is reached through a link may import from its own real path', async () => {
    writeVenv(`here/${VENV}`, { [`${SITE}/own.pth`]: `${base}/here/${VENV}/lib\n` });
    symlinkSync(VENV, join(base, 'here/linked'));
    expect(await needsOf({ line: 'pytest', first: 'linked/bin' })).toMatchObject({
      used: [{ folder: '~/linked' }],
      reasonToStay: null,
    });
  });

  it("an environment that imports from the project needs the project's own path", async () => {
    writeVenv(`here/${VENV}`, { [`${SITE}/app.pth`]: `${base}/app/src\n` });
    expect((await needsOf({ line: 'pytest' })).needsOwnPath).toContain(VENV);
  });

  it('a named node need not have an active environment that no call leads into', async () => {
    const { used } = await needsOf({ line: 'make all', isNamed: true });
    expect(used).toMatchObject([{ optional: true }]);
  });
});

describe('at the executor', () => {
  async function matched(situation: Situation, { maySetVariables = true } = {}) {
    const env = { HOME: join(base, 'there'), PATH: `${base}/there/.local/bin:${base}/system` };
    const { used } = await needsOf(situation);
    return matchEnvironments(used, {
      env,
      reader: new SmallFileReader(),
      maySet: () => maySetVariables,
    });
  }

  it('an equal environment at the same place below the home is activated', async () => {
    const there = join(base, 'there', VENV);
    // The version of pip itself is not compared.
    writeVenv(`there/${VENV}`, { [`${SITE}/pip-9.dist-info/A`]: '' });
    const variables = { VIRTUAL_ENV: join(base, 'here', VENV) };
    expect(await matched({ line: 'pytest', variables })).toEqual({
      unmatched: [],
      variables: {
        VIRTUAL_ENV: there,
        PATH: `${base}/there/.local/bin:${there}/bin:${base}/system`,
      },
    });
  });

  it.each([
    { has: 'another package', file: `${SITE}/extra-1.dist-info/A` },
    { has: 'another module', file: `${SITE}/extra.py` },
    { has: 'another Python', file: 'lib/python3.9/site-packages/A' },
  ])('an environment that has $has is not equal', async ({ file }) => {
    writeVenv(`there/${VENV}`, { [file]: '' });
    expect((await matched({ line: 'pytest' })).unmatched).toHaveLength(1);
  });

  it('an equal environment does not count on a node that lets nobody set the PATH', async () => {
    writeVenv(`there/${VENV}`);
    expect((await matched({ line: 'pytest' }, { maySetVariables: false })).unmatched).toHaveLength(
      1,
    );
  });

  it("a tool of pipx counts if the node's own comes from an equal environment, wherever that lies", async () => {
    writeVenv('there/elsewhere');
    writeProgram('there/.local/bin/mypy', `#!${base}/there/elsewhere/bin/python\n`);
    expect((await matched({ line: 'mypy .', first: '.local/bin' })).unmatched).toEqual([]);
  });
});
