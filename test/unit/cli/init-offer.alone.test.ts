import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { confirmChoices, offerOf } from '../../../src/cli/init/choices.ts';
import type { Mode, Session } from '../../../src/cli/init/session.ts';
import { printLine } from '../../../src/cli/output/print.ts';
import { answerTo } from '../../../src/cli/output/questions.ts';
import { openProject } from '../../../src/client/project/this-project.ts';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { temporaryFolders, writeScript, writeTree } from '../../fixtures/temporary-folder.ts';

vi.mock('../../../src/cli/output/print.ts');
vi.mock('../../../src/cli/output/questions.ts');

type Files = Record<string, string>;

const folder = temporaryFolders();

beforeEach(() => {
  const programs = folder();
  for (const name of ['make', 'npm', 'yarn', 'uv', 'go', 'cmake', 'ctest', 'pytest', 'mypy'])
    writeScript(join(programs, name), ':');
  vi.stubEnv('PATH', programs);
});
afterEach(() => void vi.unstubAllEnvs());

function projectOf(files: Files) {
  const cwd = folder();
  const home = homeAt(folder());
  writeTree(cwd, { '.meshwork.toml': '', ...files });

  return async (mode: Mode, { answers = [] as string[], words = [] as string[] } = {}) => {
    vi.mocked(printLine).mockClear();
    vi.mocked(answerTo).mockImplementation(async () => answers.shift() ?? '');
    const project = await openProject(cwd, home);
    const session = { root: project.root, mode, json: false } as Session;
    const choices = await confirmChoices(session, await offerOf(project, words, cwd, mode));
    return {
      offered: choices.map(({ line }) => line),
      ticked: choices.filter(({ isTicked }) => isTicked).map(({ line }) => line),
      shown: vi.mocked(printLine).mock.calls.join('\n'),
    };
  };
}

const packageOf = (scripts: Files, more = {}): string => JSON.stringify({ scripts, ...more });

const OWN_SCRIPTS = {
  'package.json': packageOf({ 'test:odd': 'node odd.js', lint: 'eslint .', test: 'node run.js' }),
};

it('at a terminal, a main task is ticked although it has unknown programs', async () => {
  expect((await projectOf(OWN_SCRIPTS)('ask')).ticked).toEqual(['npm run test', 'npm run lint']);
});

it.each(['yes', 'plan'] as const)('in the mode %s, only known tools are ticked', async (mode) => {
  expect((await projectOf(OWN_SCRIPTS)(mode)).ticked).toEqual(['npm run lint']);
});

const PREPARED = { Makefile: 'test:\n\t./own-tool\n\tpytest\n', 'pytest.ini': '' };

it('at a terminal, the task stands for the tool that it runs', async () => {
  expect((await projectOf(PREPARED)('ask')).offered).toEqual(['make test']);
});

it('`--yes` takes the tool, if it may not take the task that runs it', async () => {
  expect((await projectOf(PREPARED)('yes')).ticked).toEqual(['pytest']);
});

const JEST = packageOf({ test: 'jest' }, { devDependencies: { jest: '1' } });

it.each<{ of: string; files: Files; lines: string[] }>([
  {
    of: 'a task that only joins others',
    files: { Makefile: 'ci: lint test\nlint:\n\truff check\ntest:\n\tpytest\n' },
    lines: ['make test', 'make lint'],
  },
  {
    of: 'scripts that differ in what they print',
    files: { 'package.json': packageOf({ 'test:ci': 'jest --silent', test: 'jest' }) },
    lines: ['npm run test'],
  },
  {
    of: 'two suites of one runner',
    files: { Makefile: 'test:\n\tpytest a\ne2e:\n\tpytest b\n', 'a/x.py': '', 'b/x.py': '' },
    lines: ['make test', 'make e2e'],
  },
  {
    of: 'a task that calls a tool in its own way',
    files: { Makefile: 'test:\n\tgo test -tags own ./...\n', 'go.mod': '' },
    lines: ['make test', 'go vet ./...'],
  },
  {
    of: 'a task whose tests are chosen by a variable, so that its pass holds for no other line',
    files: { Makefile: 'test:\n\tgo test $(ARGS) ./...\n', 'go.mod': '' },
    lines: ['make test', 'go test ./...', 'go vet ./...'],
  },
  {
    of: 'mypy with files in its settings',
    files: { 'pyproject.toml': '[tool.mypy]\nstrict = true\nfiles = ["src"]\n' },
    lines: ['mypy'],
  },
  {
    of: 'mypy beside the files of another tool',
    files: { 'pyproject.toml': '[tool.mypy]\nstrict = true\n[tool.other]\nfiles = ["src"]\n' },
    lines: ['mypy .'],
  },
  { of: 'CMake without a build folder', files: { 'CMakeLists.txt': 'include(CTest)' }, lines: [] },
  { of: 'a package that is not installed', files: { 'package.json': JEST }, lines: [] },
  {
    of: 'a recipe that needs such a package',
    files: { 'package.json': JEST, Makefile: 'test:\n\tnpx jest\n' },
    lines: [],
  },
  {
    of: 'uv without an environment',
    files: { 'pytest.ini': '', 'uv.lock': '[[package]]\n' },
    lines: [],
  },
  {
    of: 'an installed workspace, and a part with its own lockfile',
    files: {
      'node_modules/jest/index.js': '',
      'member/package.json': JEST,
      'own/package.json': JEST,
      'own/package-lock.json': '',
    },
    lines: ['cd member && npm run test'],
  },
  {
    of: "Yarn's Plug'n'Play",
    files: { 'package.json': JEST, 'yarn.lock': '', '.pnp.cjs': '' },
    lines: ['yarn run test'],
  },
])('the offered lines of $of are $lines', async ({ files, lines }) => {
  expect((await projectOf(files)('ask')).offered).toEqual(lines);
});

it('a line whose dependencies are not installed is named', async () => {
  const { shown } = await projectOf({ 'package.json': JEST })('plan');
  expect(shown).toContain('Install the dependencies of `npm run test`');
});

it('a given line replaces those of the project that reach its check', async () => {
  const init = projectOf({ 'package.json': packageOf({ test: 'jest' }) });
  expect((await init('yes', { words: ['npx jest'] })).offered).toEqual(['npx jest']);
});

it('a row names the programs of a recipe, without their computed words', async () => {
  const Makefile = 'test:\n\tgo test $(shell go list ./...)\n\t./own-tool $(shell date)\n';
  const { shown } = await projectOf({ Makefile })('plan');
  expect(shown).toMatch(/runs go test, own-tool$/m);
});

it('a row says so if a recipe computes the name of a program', async () => {
  const Makefile =
    'BIN := $(shell pwd)/bin\ntest:\n\tpytest\n\t$(BIN)/own $(BIN)\n\t$(shell which x) y\n';
  const { shown } = await projectOf({ Makefile })('plan');
  expect(shown).toMatch(/runs pytest, a program whose name is not known$/m);
});

it.each(['ask', 'yes'] as const)('a second `init` in the mode %s remembers', async (mode) => {
  const init = projectOf(OWN_SCRIPTS);
  await init('ask', { answers: ['2'] });
  expect((await init(mode)).ticked).not.toContain('npm run lint');
});

it('a line that is ticked again stays ticked', async () => {
  const init = projectOf(OWN_SCRIPTS);
  await init('ask', { answers: ['2'] });
  await init('ask', { answers: ['2'] });
  expect((await init('yes')).ticked).toEqual(['npm run lint']);
});

it('in a monorepo, the root comes first, and what is left out is counted', async () => {
  const scripts = packageOf({ test: 'jest', lint: 'eslint .' });
  const parts = Array.from({ length: 40 }, (_, at) => [`p${at + 10}/package.json`, scripts]);
  const init = projectOf({ 'package.json': scripts, ...Object.fromEntries(parts) });

  expect((await init('plan')).shown).toMatch(
    / 1 \[x\] npm run test\n[^]*leaves out 18 further lines.*init 'cd p41 && npm run test'/,
  );
});
