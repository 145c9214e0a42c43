import { expect, it } from 'vitest';
import { testSelectionOf } from '../../../src/commands/index.ts';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import { walkCommand } from '../../../src/commands/rules/shell/command-walk.ts';
import { SmallFileReader } from '../../../src/platform/files/small-file-reader.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

const SCRIPTS: Readonly<Record<string, string>> = {
  test: 'vitest run',
  'test:jest': 'tsc && NODE_ENV=test jest --ci',
  'test:nested': 'npm run test --',
  'test:unit': 'vitest run src/unit',
  'test:then-lint': 'vitest run && eslint',
  'test:turbo': 'turbo run test --',
  'test:nx': 'nx test web',
};

async function isPartOf(
  line: string,
  whole: string,
  files = {},
  known = SCRIPTS,
): Promise<boolean> {
  const cwd = folder();
  const manifests = {
    'package.json': JSON.stringify({ scripts: known }),
    'Cargo.toml': '[package]',
  };
  writeTree(cwd, { ...manifests, ...files });
  const scripts = (name: string): string | null => known[name] ?? null;
  const selectionOf = (text: string) => {
    const command = { kind: 'line', line: text.replaceAll('PROJECT', cwd) } as const;
    const { invocations } = walkCommand(command, {
      scripts,
      scriptsAt: (_, name) => scripts(name),
    });
    return testSelectionOf(invocations, { cwd, reader: new SmallFileReader() }, defaultClassLists);
  };
  const ofWhole = await selectionOf(whole);
  const passed = [ofWhole?.own, ofWhole?.plain].map((words) => words?.join(' '));
  const wholes = (await selectionOf(line))?.wholes ?? [];
  return wholes.some((words) => passed.includes(words.join(' ')));
}

it.each([
  ['npx vitest run src/x.test.ts -t adds 2>&1 | tail -30', 'npx vitest run'],
  ['npx vitest run --reporter verbose --bail=1 x.test.ts:12', 'npx vitest run 2>&1 | tail'],
  ['npx vitest --run x --testNamePattern="a b"', 'npx vitest run'],
  ['npx vitest run --project unit x.test.ts', 'npx vitest run --project unit'],
  ['npx vitest run --coverage x.test.ts', 'npx vitest run --coverage'],
  ['npx vitest run x.test.ts -t adds', 'npx vitest run x.test.ts'],
  ['pnpm vitest run x.test.ts', 'pnpm vitest run'],
  ['pnpm exec vitest run x.test.ts', 'pnpm exec vitest run'],
  ['pnpm test src/x.test.ts', 'pnpm test'],
  ['npm test -- -t adds', 'npm test'],
  ['npm run test -- x.test.ts', 'npm test'],
  ['npm run test:nested -- x.test.ts', 'npm run test:nested'],
  ['npm run test:unit -- -t adds', 'npm run test:unit'],
  ['yarn test:jest x.test.js -t adds --verbose', 'yarn test:jest'],
  ['npx jest x.test.js -t "adds up" --bail', 'npx jest'],
  ['npx tsc && pnpm test x.test.ts', 'npx tsc && pnpm test'],
  ['cd web && pnpm test x.test.ts', 'cd PROJECT/web && pnpm test'],
  ['cd PROJECT && timeout 60 pytest tests/test_x.py', 'pytest'],
  ['pytest tests/test_x.py::test_a -x -q', 'pytest'],
  ['pytest PROJECT/tests/test_x.py -xvs --tb=short', 'pytest -q'],
  ['pytest "tests/test_x.py::test_a[a/b.c]"', 'pytest tests/test_x.py'],
  ['pytest -k "adds and not slow"', 'pytest'],
  ['pytest tests/ -k adds', 'pytest tests/'],
  ['pytest -m slow tests/test_x.py', 'pytest -m slow'],
  ['uv run pytest tests/test_x.py --maxfail 1', 'uv run pytest'],
  ['python3 -m pytest tests/unit', 'python3 -m pytest'],
  ['source .venv/bin/activate && pytest -k adds', 'source .venv/bin/activate && pytest'],
  ['go test ./pkg/x -run TestA -v', 'go test ./...'],
  ['go test -count=1 -run=TestA ./pkg/...', 'go test -v ./...'],
  ['go test -run TestA', 'go test ./...'],
  ['go test -run TestA .', 'go test ./...'],
  ['go test -race ./pkg/x/', 'go test -race ./...'],
  ['go test ./pkg/x -run TestA', 'go test ./pkg/x'],
  ['cargo test adds -- --nocapture', 'cargo test'],
  ['cargo test -q -- --exact tests::adds', 'cargo test --no-fail-fast'],
  ['cargo test --workspace adds', 'cargo test --workspace'],
  ['pytest tests/unit/test_x.py::test_a -x', 'pytest tests/'],
  ['pytest ./tests/a tests/b/test_x.py', 'pytest tests'],
  ['pytest PROJECT/tests/test_x.py', 'pytest ./tests'],
  ['pytest tests -k adds', 'pytest tests/'],
  ['pytest tests/test_x.py', 'pytest .'],
  ['npx vitest run src/a/x.test.ts -t adds', 'npx vitest run src'],
  ['npx vitest run src/ -t adds', 'npx vitest run src'],
  ['npx jest src/x.test.js', 'npx jest src/'],
  ['go test ./internal -run TestA', 'go test ./internal/...'],
  ['go test -race ./internal/a/...', 'go test -race ./internal/...'],
  ['npx vitest run x.test.ts | tail', 'npm run test'],
  ['pnpm exec vitest run x.test.ts', 'pnpm test'],
  ['pnpm vitest run x.test.ts', 'pnpm test'],
  ['yarn vitest run x.test.ts', 'yarn test'],
  ['npx vitest run x.test.ts', 'npx vitest run --coverage'],
  ['npx jest x.test.js', 'npx jest --coverage'],
  ['cargo test --test api adds', 'cargo test'],
  ['cargo test --lib -- --nocapture', 'cargo test'],
  ['cargo test --test api adds', 'cargo test --test api'],
])('`%s` is a part of `%s`', async (line, whole) => {
  expect(await isPartOf(line, whole)).toBe(true);
});

it.each([
  ['npx vitest run b.test.ts', 'npx vitest run a.test.ts'],
  ['npx vitest run a.test.ts b.test.ts', 'npx vitest run a.test.ts'],
  ['npx vitest run -t subtracts', 'npx vitest run -t adds'],
  ['npx vitest run', 'npx vitest run -t adds'],
  ['npx vitest run --config e2e.config.ts', 'npx vitest run'],
  ['npx vitest run --project e2e', 'npx vitest run --project unit'],
  ['npx vitest run -u x.test.ts', 'npx vitest run'],
  ['npx vitest run --reporter html', 'npx vitest run'],
  ['npx vitest bench', 'npx vitest run'],
  ['npx vitest run $(git diff --name-only)', 'npx vitest run'],
  ['ls | xargs npx vitest run', 'ls | xargs npx vitest run'],
  ['npx vitest run x.test.ts', 'pnpm test'],
  ['CI=1 pnpm test x.test.ts', 'pnpm test'],
  ['cd web && pnpm test x.test.ts', 'pnpm test'],
  ['pnpm test x.test.ts && npx eslint .', 'pnpm test'],
  ['pnpm test:unit e2e/x.test.ts', 'pnpm test:unit'],
  ['pnpm test:then-lint x.test.ts', 'pnpm test:then-lint'],
  ['pnpm test:turbo x.test.ts', 'pnpm test:turbo'],
  ['pnpm test:nx x.test.ts', 'pnpm test:nx'],
  ['npx jest --selectProjects unit e2e', 'npx jest --selectProjects unit'],
  ['pytest -m slow', 'pytest'],
  ['.venv39/bin/pytest tests/test_x.py', '.venv/bin/pytest'],
  ['pytest tests/test_x.py', 'pytest -m "not slow"'],
  ['pytest tests/test_x.py', 'pytest --collect-only'],
  ['SLOW=1 pytest tests/test_x.py', 'pytest'],
  ['env SLOW=1 pytest tests/test_x.py', 'pytest'],
  ['export SLOW=1; pytest tests/test_x.py', 'pytest'],
  ['pytest scripts/by_hand.py', 'pytest'],
  ['pytest ../other/test_x.py', 'pytest'],
  ['pytest --ignore=e2e e2e/test_x.py', 'pytest --ignore=e2e'],
  ['pytest -c other.ini e2e/test_x.py', 'pytest -c other.ini'],
  ['uv run --extra gpu pytest -k adds', 'uv run pytest'],
  ['go test ./pkg/x', 'go test'],
  ['go test ./pkg/x', 'go test ./cmd/...'],
  ['go test -tags e2e ./pkg/x', 'go test ./...'],
  ['go test ./pkg/x', 'go test -short ./...'],
  ['go test ./pkg/testdata/x', 'go test ./...'],
  ['go test ./_old', 'go test ./...'],
  ['go test e2e_test.go', 'go test ./...'],
  ['go test example.com/other', 'go test ./...'],
  ['cargo test adds -- --ignored', 'cargo test'],
  ['cargo test -p other adds', 'cargo test'],
  ['cargo test adds', 'cargo test --no-run'],
  ['pytest', 'pytest tests'],
  ['pytest tests_e2e/test_x.py', 'pytest tests'],
  ['pytest tests/test_x.py e2e/test_x.py', 'pytest tests'],
  ['pytest tests/../e2e', 'pytest tests'],
  ['pytest tests/by_hand.py', 'pytest tests'],
  ['pytest tests/build/test_x.py', 'pytest tests'],
  ['pytest --deselect e2e/test_x.py', 'pytest --deselect e2e'],
  ['npx vitest run test', 'npx vitest run test/'],
  ['npx jest "src/a|e2e"', 'npx jest src'],
  ['go test ./internal/a', 'go test ./internal'],
  ['go test ./internal/a', 'go test ./internal/'],
  ['go test ./internal/testdata/a', 'go test ./internal/...'],
  ['cd web && npx vitest run x.test.ts', 'npm test'],
  ['cd src && npx vitest run x.test.ts', 'cd src && npm test'],
  ['SLOW=1 npx vitest run x.test.ts', 'npm test'],
  ['npx vitest run --browser x.test.ts', 'npm test'],
  ['npx -p vitest@1 vitest run x.test.ts', 'npm test'],
  ['npx tsc && npx vitest run x.test.ts', 'npm test'],
  ['npx vitest run --coverage x.test.ts', 'npx vitest run'],
  ['cargo test --test api', 'cargo test --lib'],
  ['cargo test --lib --examples', 'cargo test --examples'],
  ['cargo test --bench sorts', 'cargo test'],
  ['cargo test --all-targets', 'cargo test'],
  ['cargo test --manifest-path api/Cargo.toml --lib', 'cargo test --manifest-path api/Cargo.toml'],
])('`%s` is no part of `%s`', async (line, whole) => {
  expect(await isPartOf(line, whole)).toBe(false);
});

const IN_TOML = '[tool.pytest.ini_options]\ntestpaths = [\n  "tests", # e2e\n  "docs",\n]\n';
const IN_INI = '[pytest]\ntestpaths =\n    tests\n    docs\nmarkers = e2e\n';

it.each([
  { file: 'pyproject.toml', text: IN_TOML, path: 'docs/test_x.py', isPart: true },
  { file: 'pyproject.toml', text: IN_TOML, path: 'e2e/test_x.py', isPart: false },
  { file: 'pytest.ini', text: IN_INI, path: './docs/test_x.py', isPart: true },
  { file: 'pytest.ini', text: IN_INI, path: 'e2e', isPart: false },
  { file: 'pytest.ini', text: IN_INI, path: '.', isPart: false },
  { file: 'tox.ini', text: '[pytest]\nnorecursedirs = .* e2e', path: 'a/e2e', isPart: false },
  { file: 'tox.ini', text: '[pytest]\nnorecursedirs = .* e2e', path: 'a/unit', isPart: true },
  { file: 'setup.cfg', text: '[tool:pytest]\naddopts = --ignore e2e/', path: 'e2e', isPart: false },
  { file: 'pytest.ini', text: '[pytest]\naddopts = -k "not e2e"', path: '-k e2e', isPart: false },
])('with $text in $file, that `pytest $path` is a part of `pytest` is $isPart', async (row) => {
  expect(await isPartOf(`pytest ${row.path}`, 'pytest', { [row.file]: row.text })).toBe(row.isPart);
});

it.each([
  { settings: 'addopts = "--ignore-glob=*e2e*"', isPart: false },
  { settings: 'addopts = ["--ignore", "tests/e2e"]', isPart: false },
  { settings: `addopts = '--ignore="tests/e2e"'`, isPart: false },
  { settings: 'addopts = ["--ignore", "docs"]', isPart: true },
  { settings: 'addopts = ["--ignore=docs"]', isPart: true },
  { settings: '[tool.poe.tasks]\ntypes = "mypy --ignore-missing-imports"', isPart: true },
  { settings: 'python_files = ["*_test.py"]', isPart: false },
  { settings: 'python_files = "tests.py test_*.py"', isPart: true },
  { settings: 'norecursedirs = ["e2*"]', isPart: false },
  { settings: 'norecursedirs = ["tests/e[0-9]?"]', isPart: false },
  { settings: 'norecursedirs = [".*", "*.egg", "test_*"]', isPart: true },
])('with $settings, a file in tests/e2e is a part of suite and folder: $isPart', async (row) => {
  const files = { 'pyproject.toml': `[tool.pytest.ini_options]\n${row.settings}\n` };
  for (const whole of ['pytest', 'pytest tests'])
    expect(await isPartOf('pytest tests/e2e/test_x.py', whole, files), whole).toBe(row.isPart);
});

it.each([
  { file: 'conftest.py', words: 'e2e', isPart: false },
  { file: 'tests/conftest.py', words: 'tests/e2e/test_x.py::test_a', isPart: false },
  { file: 'docs/conftest.py', words: 'tests/test_x.py', isPart: true },
  { file: 'conftest.py', words: '-k adds', isPart: true },
])('with collect_ignore in $file, `pytest $words` is a part of `pytest`: $isPart', async (row) => {
  const files = { [row.file]: 'collect_ignore = ["e2e"]\n' };
  expect(await isPartOf(`pytest ${row.words}`, 'pytest', files)).toBe(row.isPart);
});

it.each<{ scripts: typeof SCRIPTS; isPart: boolean }>([
  { scripts: { test: 'vitest' }, isPart: true },
  { scripts: { test: 'vitest run src' }, isPart: true },
  { scripts: { test: 'vitest run lib' }, isPart: false },
  { scripts: { test: 'vitest run --project unit' }, isPart: false },
  { scripts: { test: 'MOCK=1 vitest run' }, isPart: false },
  { scripts: { test: 'vitest run || true' }, isPart: false },
  { scripts: { test: 'vitest run', pretest: 'mkdir -p out' }, isPart: false },
  { scripts: { test: 'vitest run --coverage' }, isPart: true },
  { scripts: { test: 'vitest run', pretest: 'npm run -s lint', lint: 'eslint .' }, isPart: true },
  { scripts: { test: 'tsc --noEmit && vitest run && prettier --check .' }, isPart: true },
  { scripts: { test: 'eslint . && vitest run || true' }, isPart: false },
  { scripts: { test: 'vitest run; eslint .' }, isPart: false },
  { scripts: { test: 'vitest run & eslint .' }, isPart: false },
  { scripts: { test: 'eslint . && MOCK=1 vitest run' }, isPart: false },
  { scripts: { test: 'eslint . && dotenv -e .env.test -- vitest run' }, isPart: false },
  { scripts: { test: 'vitest run', pretest: 'npm run seed', seed: 'node db.js' }, isPart: false },
  { scripts: { test: 'vitest run', pretest: 'npm run unknown' }, isPart: false },
  { scripts: { test: 'vitest run', pretest: 'cargo build' }, isPart: false },
  { scripts: { test: 'npm run unit', unit: 'vitest run || true' }, isPart: false },
])('with $scripts, `npm test` covers `npx vitest run FILE`: $isPart', async (row) => {
  const line = 'npx vitest run src/x.test.ts';
  expect(await isPartOf(line, 'npm test', {}, row.scripts)).toBe(row.isPart);
});

it.each([
  { path: 'api/e2e/test_x.py', isPart: false },
  { path: 'api/tests/test_x.py', isPart: true },
])('by the settings in api, `pytest $path` is a part of `pytest api`: $isPart', async (row) => {
  const files = { 'api/pytest.ini': '[pytest]\nnorecursedirs = e2e\n' };
  expect(await isPartOf(`pytest ${row.path}`, 'pytest api', files)).toBe(row.isPart);
});

it.each([
  { manifest: '[[test]]\nname = "e2e"\ntest = false\n' },
  { manifest: '[workspace]\nmembers = ["api"]\n' },
  { manifest: '' },
])('with $manifest in Cargo.toml, a target is no part of `cargo test`', async ({ manifest }) => {
  const files = { 'Cargo.toml': manifest };
  expect(await isPartOf('cargo test --test e2e', 'cargo test', files)).toBe(false);
});
