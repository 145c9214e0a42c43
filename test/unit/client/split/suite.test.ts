import { describe, expect, it } from 'vitest';
import type { CustomCommands } from '../../../../src/client/split/other-runners.ts';
import { CannotSplit } from '../../../../src/client/split/runner.ts';
import { asTyped, findSuite, type Suite } from '../../../../src/client/split/suite.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();
const scripts = (all: Record<string, string>): Record<string, string> => ({
  'package.json': JSON.stringify({ scripts: all }),
});

function suiteOf(line: string, files: Record<string, string> = {}, own: CustomCommands | null = null): Promise<Suite> {
  const root = newFolder();
  writeTree(root, files);
  return findSuite({ kind: 'line', line }, root, own === null ? null : { ...own, root });
}

describe('the line of a part', () => {
  it.each([
    ['npx vitest run unit -t "a b" --retry 2', 'npx vitest run U -t "a b" --retry 2 --reporter=default'],
    ['pnpm vitest --run --reporter dot', 'pnpm vitest run U --reporter=dot'],
    ['pnpm exec jest --ci src/ -w 2', 'pnpm exec jest U --ci -w 2 --runTestsByPath'],
    [
      'node --experimental-vm-modules node_modules/jest/bin/jest.js -o',
      'node_modules/jest/bin/jest.js U --runTestsByPath',
    ],
    ['node --import tsx --test test/*.ts', 'node --import tsx --test --test-reporter=spec'],
    [
      'uv run --with pytest pytest -k "a or b" tests/x.py::y',
      'uv run --with pytest pytest -p meshwork_split -k "a or b" tests/x.py::y',
    ],
    ['.venv/bin/python3.12 -m pytest --odd word 2>&1', '.venv/bin/python3.12 -m pytest -p meshwork_split --odd word'],
    ['go test -race --run X ./... -update=true', 'go test -json U -race --run X -update=true'],
    ['ctest --test-dir build -R unit -j4', "ctest --test-dir build -j4 -R '^U$'"],
  ])('of `%s`', async (line, expected) => {
    expect((await suiteOf(line)).runner.run(['U'])).toContain(expected);
  });
});

describe('the report of a runner', () => {
  it.each([
    ['pytest.ini', '[pytest]\naddopts = -q --junitxml=a.xml', 'a.xml'],
    ['pyproject.toml', 'addopts = [\n  "-q",\n  "--junit-xml", "out/a.xml",\n]', 'out/a.xml'],
    ['pytest.ini', '[pytest]\naddopts = -q\n  # --junitxml=a.xml', undefined],
    ['tox.ini', '[pytest]\naddopts = -q\n[testenv]\ncommands = pytest --junitxml=a.xml', undefined],
  ])('is asked for by %s with %j: %s', async (name, text, file) => {
    expect((await suiteOf('pytest', { [name]: text })).runner.junit).toBe(file);
  });

  it.each([
    ['vitest run --bail=1', 'failed', 'skipped'],
    ['vitest run --bail=1', 'passed', 'failed'],
    ['vitest run', 'failed', 'failed'],
  ])('of `%s`, after a test that %s, counts an unfinished one as %s', async (line, first, expected) => {
    const assertionResults = [first, 'pending'].map((status) => ({ fullName: status, status }));
    const testResults = [{ name: 'a', status: first, assertionResults }];
    const report = (): string => JSON.stringify({ numFailedTests: Number(first === 'failed'), testResults });
    const { cases } = (await suiteOf(line)).runner.read({ report, relative: String }, ['a']);
    expect(cases.map(({ status }) => status)).toEqual([first, expected]);
  });
});

describe('a suite runs whole', () => {
  it.each<[string, string, Record<string, string>?]>([
    ['vitest watch', 'watch mode'],
    ['jest --watchAll', '`--watchAll`'],
    ['vitest run --shard 1/2', '`--shard`'],
    ['vitest run a.test.ts:12', 'a.test.ts:12'],
    ['vitest run --reporter=html', '--reporter=html'],
    ['vitest run --new-option word', 'filter or a value'],
    ['vitest run $FILES', 'only the shell knows'],
    ['jest --coverage', 'coverage'],
    ['jest', 'coverage', { 'jest.config.js': 'module.exports = { collectCoverage: true }' }],
    ['node --test --experimental-test-coverage', 'coverage'],
    ['node tool.js --test', 'follows a file'],
    ['pytest --lf', '`--lf`'],
    ['go test ./... -args x', '`-args`'],
    ['c8 node --test', 'no runner'],
    ['vitest run || true', 'no runner'],
    ['vitest run; echo', 'no runner'],
    ['vitest run | tail', 'no runner'],
    ['vitest run > log', 'no runner'],
    ['vitest run && jest', 'more than one'],
    ['cd $X && jest', 'only the shell knows'],
    ['npm test --workspaces', 'no runner', scripts({ test: 'jest' })],
    ['npm test --ignore-scripts', 'no runner', scripts({ test: 'jest' })],
    ['npm test', 'no runner', scripts({ test: 'npm test' })],
  ])('`%s`: %s', async (line, reason, files) => {
    const error: unknown = await suiteOf(line, files).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(CannotSplit);
    expect(String(error)).toContain(reason);
  });
});

describe('the steps around the runner', () => {
  const texts = ({ before, after }: Suite): string[][] => [before, after].map((steps) => steps.map(({ text }) => text));

  it('are those of the line and of its scripts, in their order', async () => {
    const files = scripts({
      pretest: 'lint',
      test: 'npm run build && npm run unit -- --ci',
      build: 'tsc',
      unit: 'cross-env A=1 jest',
      posttest: 'report',
    });
    const suite = await suiteOf('make && npm test -- -t "x y" && done-it', files);
    expect(texts(suite)).toEqual([
      ['make', 'lint', 'npm run build'],
      ['report', 'done-it'],
    ]);
    expect(suite.step.text).toBe('jest --ci -t "x y"');
    expect(suite.step.setup.at(-1)).toBe('export A=1');
  });

  it('leave their directory and variables to the line that runs a test alone', async () => {
    const { step, runner } = await suiteOf('cd web && TZ=UTC pnpm test', {
      'web/package.json': '{"scripts":{"test":"vitest"}}',
    });
    const alone = runner.runAlone({ unit: 'a b.ts', file: '', name: 'x (1)', status: 'failed', ms: 0, message: '' });
    expect(asTyped(step, alone)).toBe(String.raw`cd web && export TZ=UTC && npx vitest run 'a b.ts' -t '^x \(1\)$'`);
  });

  it.each([
    ['npm test', false, [['build'], []]],
    ['other', true, [[], []]],
  ])("stay around the project's own runner in `%s`", async (line, isReplaced, around) => {
    const suite = await suiteOf(line, scripts({ pretest: 'build', test: 'mocha' }), {
      list: 'ls',
      run: 'mocha {}',
      junit: null,
    });
    expect([suite.isReplaced, texts(suite)]).toEqual([isReplaced, around]);
  });

  it.each(['lint; other', 'other | tee log'])("are not replaced by the project's own runner in `%s`", async (line) => {
    const own = { list: 'ls', run: 'mocha {}', junit: null };
    await expect(suiteOf(line, scripts({}), own)).rejects.toThrow('one plain command');
  });
});
