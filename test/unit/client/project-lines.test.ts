import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { runnableLinesOf } from '../../../src/client/project/candidate-lines.ts';
import { distinctLines } from '../../../src/client/project/distinct-lines.ts';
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

const linesIn = async (root: string): Promise<ProjectLine[]> =>
  distinctLines((await findLines(root, defaultClassLists)).lines);

const linesOfScripts = (scripts: Record<string, string>): Promise<ProjectLine[]> =>
  linesIn(projectOf({ 'package.json': JSON.stringify({ scripts }) }));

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
  { name: 'clean', text: 'tsc --build --clean' },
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

const PROGRAMS = 'just task tox nox make cmake ctest cargo gradle go npm pnpm uv';

/** What `init` offers on a machine that has all these programs. */
async function offeredIn(files: Record<string, string>): Promise<string[]> {
  const programs = folder();
  for (const name of PROGRAMS.split(' ')) writeScript(join(programs, name), ':');
  vi.stubEnv('PATH', programs);
  onTestFinished(() => void vi.unstubAllEnvs());
  return (await linesIn(projectOf(files))).map(({ line }) => line);
}

const CARGO = ['cargo test', 'cargo clippy', 'cargo build'];
const VITEST = '{"scripts":{"test":"vitest run"}}';

it.each<{ of: string; files: Record<string, string>; lines: string[] }>([
  {
    of: 'a justfile and its import',
    files: {
      justfile:
        'import "more.just"\ndefault:\n  just --list\ntest *args:\n  pytest {{args}}\n_check:\n  mypy .\nfmt:\n  black .\n',
      'more.just': 'lint:\n  ruff check\n',
    },
    lines: ['just test', 'just lint'],
  },
  {
    of: 'a Taskfile.yaml',
    files: {
      'Taskfile.yaml':
        'version: 3\ntasks:\n  test: go test ./...\n  lint:\n    internal: true\n    cmd: go vet ./...\n',
    },
    lines: ['task test'],
  },
  {
    of: 'a tox.ini, with one Python',
    files: {
      'tox.ini':
        '[tox]\nenvlist = py{312,313}, lint\n[testenv]\ncommands = pytest\n[testenv:lint]\ncommands = ruff check\n',
    },
    lines: ['tox -e py', 'tox -e lint'],
  },
  { of: 'Deno', files: { 'package.json': VITEST, 'deno.lock': '' }, lines: ['npm run test'] },
  { of: 'nox', files: { 'noxfile.py': 'def tests(session):' }, lines: ['nox -s tests'] },
  {
    of: 'a GNUmakefile and its include',
    files: {
      GNUmakefile: 'include more.mk\ntest check:\n\tpytest\nclean:\n\tcargo clean\n',
      'more.mk': 'lint:\n\truff check\n',
    },
    lines: ['make test', 'make lint'],
  },
  {
    of: 'CMake',
    files: { 'CMakeLists.txt': 'project(a)', 'build/CMakeCache.txt': '' },
    lines: ['cmake --build build'],
  },
  {
    of: 'CMake with tests',
    files: {
      'CMakeLists.txt': 'include(CTest)',
      'src/CMakeLists.txt': '',
      'out/build/debug/CMakeCache.txt': '',
    },
    lines: ['cmake --build out/build/debug', 'ctest --test-dir out/build/debug'],
  },
  {
    of: 'Gradle',
    files: { 'settings.gradle': '', 'app/build.gradle': '' },
    lines: ['gradle test'],
  },
  { of: 'a workspace of Cargo', files: { 'Cargo.toml': '', 'core/Cargo.toml': '' }, lines: CARGO },
  {
    of: 'a front end and a back end',
    files: {
      'frontend/package.json': VITEST,
      'backend/pyproject.toml': '[tool.pytest.ini_options]',
      'backend/uv.lock': '',
    },
    lines: ['cd backend && uv run pytest', 'cd frontend && npm run test'],
  },
  {
    of: 'two parts that run the same words',
    files: { 'pnpm-lock.yaml': '', 'a/package.json': VITEST, 'b c/package.json': VITEST },
    lines: ['cd a && pnpm run test', "cd 'b c' && pnpm run test"],
  },
  {
    of: 'a part that a script of the root runs',
    files: {
      'package.json': '{"scripts":{"test":"cd web && npm test"}}',
      'web/package.json': VITEST,
    },
    lines: ['npm run test'],
  },
  {
    of: 'examples, submodules and hidden folders',
    files: {
      'examples/package.json': VITEST,
      'lib/package.json': VITEST,
      'lib/.git': '',
      '.cache/package.json': VITEST,
    },
    lines: [],
  },
])('the offered lines of $of are $lines', async ({ files, lines }) => {
  expect(await offeredIn(files)).toEqual(lines);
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

it('settings with a byte order mark and CRLF keep both', async () => {
  const before = '\ufeff# ours\r\n[route]\r\nos = "same"\r\n';
  const file = await listAsHeavy(projectOf({ '.meshwork.toml': before }), 'bin/lint');
  expect(readFileSync(file, 'utf8')).toBe(`${before}\r\n[classes]\r\nheavy = ["bin/lint"]\r\n`);
});

it('new settings get the mode of any other new file', async () => {
  const root = projectOf({ other: '' });
  const file = await listAsHeavy(root, 'bin/lint');
  expect(statSync(file).mode).toBe(statSync(join(root, 'other')).mode);
});

it('a script file that is not executable is not offered', async () => {
  const root = projectOf({ 'scripts/build.mjs': '' });
  writeScript(join(root, 'scripts/lint'), './own-linter');
  const lines = await linesIn(root);
  expect(lines.map(({ line }) => line)).toEqual(['scripts/lint']);
});
