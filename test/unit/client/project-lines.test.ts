import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runnableLinesOf } from '../../../src/client/project/candidate-lines.ts';
import { findLines, type ProjectLine } from '../../../src/client/project/project-lines.ts';
import { listingOf, saveChange } from '../../../src/client/project/this-project.ts';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import { SmallFileReader } from '../../../src/platform/files/small-file-reader.ts';
import { temporaryFolders, writeScript, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

function projectOf(files: Record<string, string>): string {
  const root = folder();
  writeTree(root, files);
  return root;
}

const linesOfScripts = (scripts: Record<string, string>): Promise<ProjectLine[]> =>
  findLines(projectOf({ 'package.json': JSON.stringify({ scripts }) }), defaultClassLists);

it.each([
  { name: 'test', text: 'vitest run', standing: 'known' },
  { name: 'lint', text: 'eslint --format json .', standing: 'known' },
  { name: 'format:check', text: 'prettier --check .', standing: 'known' },
  { name: 'typecheck', text: 'tsc --noEmit', standing: 'known' },
  { name: 'build', text: 'node pack.js', standing: 'only a name' },
])('a script $name that runs `$text` is offered as $standing', async ({ name, text, standing }) => {
  expect(await linesOfScripts({ [name]: text })).toMatchObject([{ runs: [text], standing }]);
});

it.each([
  { name: 'format', text: 'prettier --write .' },
  { name: 'format', text: 'node tidy.js' },
  { name: 'lint', text: 'eslint --fix .' },
  { name: 'lint', text: 'black .' },
  { name: 'check', text: 'cargo fmt && cargo test' },
  { name: 'bench', text: 'node measure.js' },
  { name: 'test:perf', text: 'vitest run perf' },
  { name: 'test', text: 'vitest bench' },
  { name: 'test:watch', text: 'vitest --watch' },
  { name: 'build', text: 'tsc && git push' },
  { name: 'deploy', text: 'tsc' },
  { name: 'test', text: 'echo "no tests" && exit 1' },
])('a script $name that runs `$text` is not offered', async ({ name, text }) => {
  expect(await linesOfScripts({ [name]: text })).toEqual([]);
});

it('of two scripts that run the same, only the first is offered', async () => {
  const lines = await linesOfScripts({ test: 'vitest run', ci: 'npm test' });
  expect(lines.map(({ line }) => line)).toEqual(['npm run test']);
});

it.each([
  { files: { 'go.mod': '' }, lines: ['go test ./...', 'go vet ./...'] },
  { files: { 'pyproject.toml': '[tool.pytest.ini_options]' }, lines: ['pytest'] },
  { files: { 'pyproject.toml': '[project]' }, lines: [] },
  { files: { 'pytest.ini': '', 'uv.lock': '' }, lines: ['uv run pytest'] },
  { files: { 'app.csproj': '' }, lines: ['dotnet test'] },
  { files: { 'Cargo.toml': '' }, lines: [] },
])('on a machine without Cargo, the usual lines of $files are $lines', async ({ files, lines }) => {
  const programs = folder();
  for (const name of ['go', 'pytest', 'uv', 'dotnet']) writeScript(join(programs, name), ':');
  expect(await runnableLinesOf(projectOf(files), new SmallFileReader(), programs)).toEqual(lines);
});

async function listAsHeavy(root: string, line: string): Promise<string> {
  const change = await listingOf(root, line);
  if (change !== null) saveChange(root, change);
  return join(root, '.meshwork.toml');
}

it('a line is added to `heavy`, and the comments of the settings stay', async () => {
  const root = projectOf({ '.meshwork.toml': '# ours\n[classes]\nheavy = ["a"] # slow\n' });
  expect(readFileSync(await listAsHeavy(root, 'bin/lint'), 'utf8')).toBe(
    '# ours\n[classes]\nheavy = ["a", "bin/lint"] # slow\n',
  );
});

it('new settings get the mode of any other new file', async () => {
  const root = projectOf({ other: '' });
  const file = await listAsHeavy(root, 'bin/lint');
  expect(statSync(file).mode).toBe(statSync(join(root, 'other')).mode);
});

it('a script file that is not executable is not offered', async () => {
  const root = projectOf({ 'scripts/build.mjs': '' });
  writeScript(join(root, 'scripts/lint'), './own-linter');
  const lines = await findLines(root, defaultClassLists);
  expect(lines.map(({ line }) => line)).toEqual(['scripts/lint']);
});
