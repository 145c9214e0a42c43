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
    dependencies: ignored.map((path) => ({ folder: path })),
  };
  return findOutsideInstalls(root, scan, { prepare: { run, inputs: [], makes: [] } });
}

it.each([
  { files: ['yarn.lock', '.pnp.cjs'], own: ['.pnp.cjs'] },
  { files: ['ä/yarn.lock', 'ä/.pnp.data.json'], own: ['ä/.pnp.data.json'] },
  { files: ['yarn.lock', '.pnp.cjs', '.yarn/cache/a.zip'], own: [] },
  { files: ['yarn.lock', '.pnp.cjs'], ignored: ['.pnp.cjs'], own: [] },
  { files: ['yarn.lock', '.pnp.cjs'], run: false as const, own: [] },
  { files: ['yarn.lock'], own: [] },
  { files: ['.pnp.cjs'], own: [] },
])('a node has its own copy of a source of Yarn only with a global cache: %j', async (row) => {
  expect((await found(row.files, row)).trackedFiles).toEqual(row.own);
});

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
