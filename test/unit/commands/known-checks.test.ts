import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';
import { TOWER, trackedLine, trackOfProject } from '../../fixtures/tracked-lines.ts';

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

const PROGRAMS = ['.venv', '.venv39'].flatMap((one) => [`${one}/bin/python`, `${one}/bin/pytest`]);

/** The shell of its user has activated `.venv`. */
function project(files = {}, scripts = SCRIPTS) {
  const cwd = folder();
  const manifest = JSON.stringify({ scripts });
  writeTree(cwd, {
    'package.json': manifest,
    'web/package.json': manifest,
    'Cargo.toml': '[package]\nname = "app"',
    'go.mod': '',
    'pyproject.toml': '',
    '.venv/pyvenv.cfg': '',
    '.venv39/pyvenv.cfg': '',
    ...Object.fromEntries(PROGRAMS.map((path) => [path, ''])),
    ...files,
  });
  for (const path of PROGRAMS) chmodSync(join(cwd, path), 0o755);

  const track = trackOfProject(cwd, folder());
  const read = (line: string) =>
    trackedLine(line.replaceAll('PROJECT', cwd), { cwd }, { PATH: `${cwd}/.venv/bin` });
  return {
    track,
    read,
    pass: async (line: string) => track.notePass(await read(line), TOWER),
    failWrongly: async (line: string) => track.noteWrongFailure(await read(line), TOWER, ''),
    isTrusted: async (line: string) => track.hasPassedChecksOn(await read(line), TOWER),
    whyAvoided: async (line: string) =>
      (await track.leftOutNodes(await read(line))).get(TOWER)?.[0]?.text,
  };
}

async function isPartOf(line: string, whole: string, files = {}, scripts = SCRIPTS) {
  const { pass, isTrusted } = project(files, scripts);
  await pass(whole);
  return isTrusted(line);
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
  ['npx vitest run x.test.ts', 'pnpm test'],
  ['CI=1 NO_COLOR=1 npm t -s -- x.test.ts', 'npm run test'],
  ['cd src && npx vitest run x.test.ts', 'cd src && npm test'],
  ['./node_modules/.bin/vitest run -t adds', 'yarn test'],
  ['node node_modules/.bin/jest --runInBand x.test.js', 'npm run test:jest'],
  ['yarn jest x.test.js', 'npx --no-install jest'],
  ['timeout 60 npx tsc', 'npm run test:jest'],
  ['.venv/bin/pytest -ra --no-header', 'uv run pytest'],
  ['python -m pytest tests/test_x.py', 'pytest --cov -q'],
  ['uv run --frozen python -m pytest -p no:cacheprovider', '.venv/bin/python -m pytest'],
  ['source .venv39/bin/activate && pytest -k adds', '.venv39/bin/pytest'],
  ['cd tests && pytest test_x.py', 'pytest'],
  ['pytest tests/test_a.py', 'pytest tests/test_a.py tests/test_b.py'],
  ['pytest tests/test_a.py::Sums::test_a', 'pytest tests/test_a.py::Sums'],
  ['cd pkg/x && go test -timeout 30s', 'go test -cover ./...'],
  ['node --test test/a.js --test-name-pattern=adds', 'node --test'],
  ['node --test --test-reporter=dot src/a.test.js', 'node --test src/*.test.js'],
  ['node --test src/a/b.test.js', 'node --test "src/**/*.test.js"'],
  ['RUST_BACKTRACE=1 cargo test -p app --lib adds', 'cargo test'],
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
  ['cd web && pnpm test x.test.ts', 'pnpm test'],
  ['pnpm test x.test.ts && npx eslint .', 'pnpm test'],
  ['pnpm test:unit e2e/x.test.ts', 'pnpm test:unit'],
  ['pnpm test:turbo x.test.ts', 'pnpm test:turbo'],
  ['pnpm test:nx x.test.ts', 'pnpm test:nx'],
  ['npx jest --selectProjects unit e2e', 'npx jest --selectProjects unit'],
  ['pytest -m slow', 'pytest'],
  ['python3.12 -m pytest', 'pytest'],
  ['npx vitest@1 run', 'npx vitest run'],
  ['npm run test:jest', 'npx jest'],
  ['npx vitest run', 'npm run test:turbo'],
  ['pytest', 'test -f skip || pytest'],
  ['source .env.test && pytest', 'pytest'],
  ['go test -race ./pkg/x', 'go test ./...'],
  ['go test ./pkg/x', 'go test -count=0 ./...'],
  ['node --test scripts/by-hand.js', 'node --test'],
  ['node --test e2e/a.test.js', 'node --test src/*.test.js'],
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
  ['cd "$PART" && npx vitest run', 'npm test'],
  ['npm test', 'cd "$PART" && npx vitest run'],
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
  { scripts: { test: 'vitest run', pretest: 'mkdir -p out' }, isPart: true },
  { scripts: { test: 'vitest run --coverage' }, isPart: true },
  { scripts: { test: 'vitest run', pretest: 'npm run -s lint', lint: 'eslint .' }, isPart: true },
  { scripts: { test: 'tsc --noEmit && vitest run && prettier --check .' }, isPart: true },
  { scripts: { test: 'eslint . && vitest run || true' }, isPart: false },
  { scripts: { test: 'vitest run; eslint .' }, isPart: false },
  { scripts: { test: 'vitest run & eslint .' }, isPart: false },
  { scripts: { test: 'eslint . && MOCK=1 vitest run' }, isPart: false },
  { scripts: { test: 'eslint . && dotenv -e .env.test -- vitest run' }, isPart: false },
  { scripts: { test: 'vitest run', pretest: 'npm run seed', seed: 'node db.js' }, isPart: true },
  { scripts: { test: 'vitest run', pretest: 'npm run unknown' }, isPart: true },
  { scripts: { test: 'vitest run', pretest: 'cargo build' }, isPart: true },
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
  { manifest: '[workspace]\nmembers = ["crates/*"]\n' },
  { manifest: '' },
])('with $manifest in Cargo.toml, a target is no part of `cargo test`', async ({ manifest }) => {
  const files = { 'Cargo.toml': manifest, 'crates/api/Cargo.toml': '[[test]]\ntest = false' };
  expect(await isPartOf('cargo test --test e2e', 'cargo test', files)).toBe(false);
});

it.each([
  { line: 'cargo test -p api --lib', whole: 'cargo test', root: '', isPart: true },
  { line: 'cd api && cargo test adds', whole: 'cargo test -p api', root: '', isPart: true },
  { line: 'cargo test', whole: 'cargo test -p api', root: '', isPart: false },
  { line: 'cargo test -p api', whole: 'cargo test', root: 'default-members = []', isPart: false },
  { line: 'cargo test -p api', whole: 'cargo test', root: '[package]\nname = "a"', isPart: false },
  { line: 'cargo test', whole: 'cargo test --all', root: '[package]\nname = "a"', isPart: true },
])('in a workspace with $root, `$line` is a part of `$whole`: $isPart', async (row) => {
  const files = {
    'Cargo.toml': `[workspace]\nmembers = ["api"]\n${row.root}`,
    'api/Cargo.toml': '[package]\nname = "api"',
  };
  expect(await isPartOf(row.line, row.whole, files)).toBe(row.isPart);
});

it.each([
  { makefile: 'test:\n\t@pytest -q', isEarned: true },
  { makefile: 'RUN ?= uv run\ntest: lint\n\t$(RUN) pytest\nlint:\n\truff check', isEarned: true },
  { makefile: '.PHONY: test\ntest:\n\tpytest', file: 'test/a', isEarned: true },
  { makefile: 'test:\n\tpytest', file: 'test/a', isEarned: false },
  { makefile: 'test:\n\t@-pytest', isEarned: false },
  { makefile: '.IGNORE:\ntest:\n\tpytest', isEarned: false },
  { makefile: 'test:\n\tpytest || true', isEarned: false },
  { makefile: 'test:\n\tpytest | tee log', isEarned: false },
  { makefile: 'test:\nifdef FULL\n\tpytest\nendif', isEarned: false },
  { makefile: 'test:\n\tpytest $(ARGS)', isEarned: false },
  { makefile: 'test: export FAST = 1\ntest: run\nrun:\n\tpytest', isEarned: false },
  { makefile: 'PART = .\ntest: PART = unit\ntest:\n\tpytest $(PART)', isEarned: false },
  { makefile: 'fast: export FAST = 1\nfast: test\ntest:\n\tpytest', isEarned: true },
])('with $makefile and $file, `make -j2 test` earns pytest a pass: $isEarned', async (row) => {
  const files = { Makefile: `${row.makefile}\n`, [row.file ?? 'README']: '' };
  expect(await isPartOf('pytest -k adds', 'make -j2 test', files)).toBe(row.isEarned);
});

it.each([
  { line: 'cd web && npx vitest run -t adds', whole: 'pnpm -r test', isPart: true },
  { line: 'pnpm --filter shop test a.test.ts', whole: 'pnpm -r test', isPart: true },
  { line: 'cd web && npx vitest run', whole: 'pnpm --filter=shop test', isPart: true },
  { line: 'cd web && npx vitest run', whole: 'pnpm --filter web test', isPart: false },
  { line: 'pnpm -r test', whole: 'pnpm --filter shop test', isPart: false },
  { line: 'cd web && npx vitest run', whole: 'turbo run test', isPart: false },
  { line: 'turbo run test', whole: 'pnpm -r test', isPart: false },
])('among packages, `$line` is a part of `$whole`: $isPart', async ({ line, whole, isPart }) => {
  const manifestOf = (name: string) => JSON.stringify({ name, scripts: { test: 'vitest run' } });
  const files = {
    'pnpm-workspace.yaml': 'packages: [api, web]',
    'turbo.json': '{"tasks": {"test": {}}}',
    'api/package.json': manifestOf('api'),
    'web/package.json': manifestOf('shop'),
  };
  expect(await isPartOf(line, whole, files, {})).toBe(isPart);
});

const MAKEFILE = { Makefile: 'test:\n\tpytest\n' };

it('`make -i test` earns its runner no pass', async () => {
  expect(await isPartOf('pytest', 'make -i test', MAKEFILE)).toBe(false);
});

it.each(['make -s test', 'make -j$(nproc) test'])(
  'a pass of its runner holds for `%s`, whose recipe runs nothing else',
  async (line) => {
    expect(await isPartOf(line, 'pytest', MAKEFILE)).toBe(true);
  },
);

it('a pass of its runner does not hold for a recipe that builds first', async () => {
  const Makefile = 'test: lib.so\n\tpytest\nlib.so: lib.c\n\tgcc -o $@ lib.c\n';
  expect(await isPartOf('make test', 'pytest', { Makefile })).toBe(false);
});

it.each([
  { script: 'exec pytest "$@"', isEarned: true },
  { script: 'set -eu\npytest\nruff check', isEarned: true },
  { script: 'pytest\nruff check', isEarned: false },
  { script: 'set -e\npytest && echo fine\nruff check', isEarned: false },
])('the script $script earns pytest a pass: $isEarned', async ({ script, isEarned }) => {
  const files = { 'test.sh': `#!/bin/sh\n${script}\n` };
  expect(await isPartOf('pytest -k adds', './test.sh', files)).toBe(isEarned);
});

it.each([
  { script: 'if [ "$1" = slow ]; then export SLOW=1; fi\npytest', isPart: false },
  { script: 'SUITE="$1" pytest', isPart: false },
  { script: 'pytest "$@"', isPart: true },
])('with $script, `./test.sh slow` is a part of `./test.sh`: $isPart', async (row) => {
  const files = { 'test.sh': `#!/bin/sh\n${row.script}\n` };
  expect(await isPartOf('./test.sh slow', './test.sh', files)).toBe(row.isPart);
});

it.each([
  { file: 'e2e/vitest.config.ts', line: 'cd e2e && npx vitest run', whole: 'npm test' },
  { file: 'e2e/jest.config.js', line: 'cd e2e && npx jest', whole: 'npx jest' },
  { file: 'e2e/go.mod', line: 'go test ./e2e/api', whole: 'go test ./...' },
])('with $file, `$line` is no part of `$whole`', async ({ file, line, whole }) => {
  expect(await isPartOf(line, whole, { [file]: '' })).toBe(false);
});

it('a script that a shell only parses earns no pass', async () => {
  expect(await isPartOf('pytest', 'bash -n test.sh', { 'test.sh': 'pytest\n' })).toBe(false);
});

it('a line is not trusted before its `pretest` has passed', async () => {
  const scripts = { test: 'vitest run', pretest: 'node seed.js' };
  expect(await isPartOf('npm test', 'npx vitest run', {}, scripts)).toBe(false);
});

it('a line that earns its check no pass still earns one for its own words', async () => {
  const { pass, read, track } = project({}, { test: 'vitest run || true' });
  await pass('npm test');
  expect(track.hasPassedOn(await read('npm test'), TOWER)).toBe(true);
});

it.each([
  { line: 'pytest tests/test_b.py', isTrusted: true },
  { line: 'pytest tests/e2e/test_b.py', isTrusted: false },
])('a pass of one file settles the doubt of conftest.py for `$line`: $isTrusted', async (row) => {
  const { pass, isTrusted } = project({ 'conftest.py': 'collect_ignore = ["tests/e2e"]' });
  await pass('pytest');
  await pass('pytest tests/test_a.py');
  expect(await isTrusted(row.line)).toBe(row.isTrusted);
});

it.each([
  { failed: 'npm run test', line: 'npm test', isAvoided: true },
  { failed: 'npm run test', line: 'npx vitest run a.test.ts -t adds', isAvoided: true },
  { failed: 'npx vitest run adds', line: 'npm test -- sums', isAvoided: true },
  { failed: 'npx vitest run', line: 'npm run test:then-lint', isAvoided: true },
  { failed: 'npx vitest run', line: 'npx vitest run $(cat list)', isAvoided: true },
  { failed: 'npm run test:then-lint', line: 'npx eslint', isAvoided: false },
  { failed: 'npm test', line: 'cd web && npm test', isAvoided: false },
  { failed: 'pytest a/test_a.py -k adds', line: 'uv run pytest a -k other', isAvoided: true },
  { failed: 'pytest a/test_a.py', line: 'make test', isAvoided: true },
  { failed: 'pytest a/test_a.py', line: 'pytest a/test_b.py', isAvoided: false },
  { failed: 'go test ./a -run X', line: 'go test ./...', isAvoided: true },
  { failed: 'go test ./a', line: 'go test ./a/b', isAvoided: false },
  { failed: 'cargo test --test api', line: 'cargo test adds', isAvoided: true },
  { failed: 'cargo test --test api', line: 'cargo test --lib', isAvoided: false },
])('a node that has failed `$failed` wrongly is avoided for `$line`: $isAvoided', async (row) => {
  const { failWrongly, whyAvoided } = project(MAKEFILE);
  await failWrongly(row.failed);
  expect((await whyAvoided(row.line)) !== undefined).toBe(row.isAvoided);
});

it('after a wrong failure, the other lines of the check get a first try', async () => {
  const { pass, failWrongly, isTrusted, read, track } = project();
  await pass('pytest test_b.py');
  await failWrongly('pytest test_a.py');
  expect(await isTrusted('pytest test_b.py')).toBe(false);
  expect(track.hasPassedOn(await read('pytest test_b.py'), TOWER)).toBe(false);
});

it('`unmark` ends an avoidance by the id that another line of the check is told', async () => {
  const { failWrongly, whyAvoided, track } = project();
  await failWrongly('npm run test');
  track.unmark(/(?<=unmark )\w+/.exec((await whyAvoided('npm t')) ?? '')?.[0] ?? '');
  expect(await whyAvoided('npm t')).toBeUndefined();
});

it.each([
  { passed: 'npx vitest run', isAvoided: false },
  { passed: 'npx vitest run -t adds', isAvoided: true },
])('after a pass of `$passed` there, the node is still avoided: $isAvoided', async (row) => {
  const { failWrongly, pass, whyAvoided } = project();
  await failWrongly('npm test');
  await pass(row.passed);
  expect((await whyAvoided('npm test')) !== undefined).toBe(row.isAvoided);
});

it.each([
  { counted: 'make test', line: 'python -m pytest tests/test_a.py', skips: 2 },
  { counted: 'pytest tests/test_a.py', line: 'pytest', skips: 0 },
  { counted: 'pytest && npx jest', line: 'pytest', skips: 0 },
])('two skips of `$counted` here allow `$line` $skips', async ({ counted, line, skips }) => {
  const { read, track } = project(MAKEFILE);
  track.noteSkipsHere(await read(counted), 2, { isComplete: true });
  expect(track.skipsHere(await read(line), TOWER)).toBe(skips);
});
