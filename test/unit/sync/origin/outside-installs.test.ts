import { expect, it } from 'vitest';
import { findOutsideInstalls } from '../../../../src/sync/origin/installs/outside-installs.ts';
import { stepsCalledFor } from '../../../../src/sync/rules/prepare-steps.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

function found(
  files: readonly string[],
  { ignored = [] as readonly string[], run = null as false | null } = {},
) {
  const root = folder();
  writeTree(root, Object.fromEntries(files.map((file) => [file, ''])));
  const scan = {
    lockfiles: files.filter((file) => file.endsWith('.lock')),
    dependencies: ignored,
  };
  return findOutsideInstalls(root, scan, { prepare: { run, inputs: [], makes: [] } });
}

it.each([
  { lockfile: 'yarn.lock', generated: '.pnp.cjs' },
  { lockfile: 'ä/yarn.lock', generated: 'ä/.pnp.data.json' },
])(
  "a node has its own copy of the source $generated if Yarn's cache lies outside of the project",
  async ({ lockfile, generated }) => {
    expect((await found([lockfile, generated])).trackedFiles).toEqual([generated]);
  },
);

it.each<{ when: string; files: string[]; options?: Parameters<typeof found>[1] }>([
  { when: 'the cache lies in the project', files: ['yarn.lock', '.pnp.cjs', '.yarn/cache/a.zip'] },
  { when: 'git ignores it', files: ['yarn.lock', '.pnp.cjs'], options: { ignored: ['.pnp.cjs'] } },
  { when: 'prepare.run is false', files: ['yarn.lock', '.pnp.cjs'], options: { run: false } },
  { when: 'the project has none', files: ['yarn.lock'] },
  { when: 'there is no yarn.lock', files: ['.pnp.cjs'] },
])(
  '.pnp.cjs is no source of which a node has its own copy if $when',
  async ({ files, options }) => {
    expect((await found(files, options)).trackedFiles).toEqual([]);
  },
);

it('no further step is planned for a .venv that lies beside poetry.lock', async () => {
  expect((await found(['poetry.lock', '.venv/pyvenv.cfg'])).stepsOnDemand).toEqual([]);
});

it.each([
  { line: 'poetry run pytest', cwd: '', made: ['.venv'] },
  { line: 'poetry run pytest', cwd: 'api/tests', made: ['api/.venv'] },
  { line: 'poetry run pytest', cwd: 'api-docs', made: ['.venv'] },
  { line: 'poetry build', cwd: '', made: [] },
  { line: 'cargo run', cwd: '', made: [] },
])('`$line` in "$cwd" has the node make $made', async ({ line, cwd, made }) => {
  const { stepsOnDemand } = await found(['poetry.lock', 'api/poetry.lock']);
  const [program = '', ...operands] = line.split(' ');

  const steps = stepsCalledFor(stepsOnDemand, [{ program, operands, folder: cwd }]);
  expect(steps.flatMap(({ makes }) => makes)).toEqual(made);
});

it.each([
  { subcommands: ['install', 'run'], first: 'run true' },
  { subcommands: ['lock', 'add'], first: 'run true' },
  { subcommands: ['run', 'install'], first: 'install --no-interaction' },
])(
  "before poetry's $subcommands, a node makes the environment in its tree by `poetry $first`",
  async ({ subcommands, first }) => {
    const { stepsOnDemand } = await found(['poetry.lock']);
    const calls = subcommands.map((word) => ({ program: 'poetry', operands: [word], folder: '' }));

    expect(stepsCalledFor(stepsOnDemand, calls)).toMatchObject([
      { run: `poetry ${first}`, makes: ['.venv'] },
    ]);
  },
);
