/**
 * `run --split` with the real pytest: Debian's is the oldest, and the newest and the plugins come
 * from conda-forge.
 */
import { execFileSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { lacks } from '../fixtures/needs.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import {
  BOTH,
  type Files,
  LONG,
  nodesOf,
  SplitMesh,
  type SplitRan,
} from '../fixtures/split-mesh.ts';

const NEWEST = toolFolder('pytest-9');
const WITH_SYRUPY = toolFolder('pytest-8');
const UV = toolFolder('uv');

const FAILING = 'TestWords::test_says[a "b" or c]';

const testOf = (name: string): string =>
  `import os\ndef test_${name}(): assert os.system("./hook ${name}") == 0\n`;
const PAIR: Files = { 'tests/test_a.py': testOf('a'), 'tests/test_b.py': testOf('b') };
const SUITE: Files = {
  ...PAIR,
  'tests/sub/test_absent.py': 'import pytest\npytest.importorskip("absent")\n',
  "tests/test_it's.py": `import os, pytest
@pytest.mark.skip
def test_later(): pass
class TestWords:
    @pytest.mark.parametrize("word", ['a "b" or c', "a"])
    def test_says(self, word): assert word == "a" or not os.environ.get("FAIL"), "boom <&>"
`,
};
/** Each test covers one half of `lib.py`. */
const HALVES: Files = {
  // Debian's coverage.py would measure pytest itself.
  '.coveragerc': '[run]\nomit = /usr/*\n',
  'lib.py': 'def one():\n    return 1\ndef two():\n    return 2\n',
  'test_one.py': 'import lib\ndef test_it(): lib.one()\n',
  'test_two.py': 'import lib\ndef test_it(): lib.two()\n',
};
const TEST_THAT_STARTS_PYTEST = `import os
def test_it():
    assert os.system("pytest inner/check.py") == 256
    open(__file__ + ".snap", "w").write("new")`;
/** Each test expects another pytest to fail, and then writes a file. */
const STARTS_PYTEST: Files = {
  'test_a.py': TEST_THAT_STARTS_PYTEST,
  'test_b.py': TEST_THAT_STARTS_PYTEST,
  'inner/check.py': 'def test_it(): 1 / 0',
};

/** Without this, a hook at the end of the session alone would keep a suite whole. */
const INDEPENDENT: Files = { '.meshwork.toml': '[split]\nindependent = true\n' };

const expectSplit = (split: SplitRan, counts: Partial<SplitRan['tests']>): void => {
  expect(split.notices.join('\n')).not.toContain('whole');
  expect(nodesOf(split)).toEqual(BOTH);
  expect(split.tests).toMatchObject(counts);
};

const expectWhole = (split: SplitRan, why: string, counts: Partial<SplitRan['tests']>): void => {
  expect(split.notices.filter((notice) => notice.includes('runs whole'))).toEqual([
    expect.stringContaining(why),
  ]);
  expect(split.tests).toMatchObject(counts);
};

/** The lines in which pytest sums up a run, without their times. */
const summariesIn = (output: string): string[] =>
  [...output.matchAll(/^=* ?(\d+ \w+.*) in [\d.]+s/gm)].map(([, counts = '']) => counts);

/** What has to hold for the oldest and the newest pytest alike. */
function testAnyVersion(mesh: SplitMesh): void {
  const env = { FAIL: '1' };
  const failingRun = sharedRun(async () => {
    const project = mesh.project(SUITE);
    const command = 'pytest tests --junitxml=all.xml';
    const { split, plainOutput } = await project.compare(command, { env, differing: /xml$/ });
    const report = project.text('all.xml');
    const lastFailed = JSON.parse(project.text('.pytest_cache/v/cache/lastfailed')) as object;
    return { project, split, plainOutput, report, lastFailed };
  });

  it('a split run of pytest fails as the plain run does, with the name of the failed test', async () => {
    const { split } = await failingRun();
    expectSplit(split, {
      passed: 3,
      failed: 1,
      skipped: 2,
      failures: [expect.objectContaining({ name: FAILING })],
    });
  });

  it('a split run of pytest prints one summary, as the plain run does', async () => {
    const { split, plainOutput } = await failingRun();
    expect(summariesIn(split.stdout)).toEqual(summariesIn(plainOutput));
    expect(split.stdout).toContain('boom <&>');
  });

  it('a split run of pytest runs each file once', async () => {
    const { project } = await failingRun();
    expect(project.namesThatRan).toEqual(['a', 'b']);
  });

  it('a split run of pytest leaves one JUnit file with all tests', async () => {
    const { report } = await failingRun();
    expect(readJunit(report)).toHaveLength(6);
  });

  it('a split run of pytest notes its failures for --lf', async () => {
    const { lastFailed } = await failingRun();
    expect(Object.keys(lastFailed)).toEqual([`tests/test_it's.py::${FAILING}`]);
  });

  it('a split run of pytest gives a line that runs a failed test alone', async () => {
    const { project, split } = await failingRun();
    const alone = await project.rerun(split.tests.failures[0], env);
    expect(summariesIn(alone.stdout)).toEqual(['1 failed']);
  });

  it.each([
    { threshold: 'reached', unused: '', counts: { passed: 2, failed: 0 } },
    {
      threshold: 'missed',
      unused: 'def three():\n    return 3\n',
      counts: { passed: 2, failed: 1 },
    },
  ])(
    'a split run of pytest merges the coverage of pytest-cov, whose threshold is $threshold',
    async ({ unused, counts }) => {
      const project = mesh.project({ ...HALVES, 'lib.py': `${HALVES['lib.py']}${unused}` });
      const command =
        'pytest --cov --cov-branch --cov-fail-under=100 --cov-report=lcov --cov-report=term';
      const { split } = await project.compare(command, { differing: /^\.coverage$/ });
      expectSplit(split, counts);
      expect(split.stdout.match(/^TOTAL/gm)).toHaveLength(1);
    },
  );

  it('a split run of pytest leaves the data of all parts to the `coverage report` that follows `coverage run`', async () => {
    const command =
      'python3 -m coverage run -m pytest && python3 -m coverage report --fail-under=100 >report.txt';
    const { split } = await mesh.project(HALVES).compare(command, { differing: /^\.coverage$/ });
    expectSplit(split, { passed: 2, failed: 0 });
  });

  it('a split run of pytest counts the tests of a single file, which stays here, without changing its coverage', async () => {
    const command =
      'python3 -m coverage run -m pytest test_one.py && python3 -m coverage report >report.txt';
    const { split } = await mesh.project(HALVES).compare(command, { differing: /^\.coverage$/ });
    expect(split).toMatchObject({ code: 0, tests: { passed: 1 } });
    expect(nodesOf(split)).toEqual(['here']);
  });

  const runWithSettingsFile = sharedRun(async () => {
    const project = mesh.project({
      'ci/pytest.ini': '[pytest]\npython_files = check_*.py\naddopts = --junitxml=all.xml\n',
      'tests/check_a.py': testOf('a'),
      'tests/check_b.py': 'def test_b(): assert False\n',
      'tests/test_not.py': 'def test_not(): assert False\n',
    });
    const { split } = await project.compare('pytest -c ci/pytest.ini tests', {
      differing: /xml$/,
    });
    return { project, split, report: project.text('all.xml') };
  });

  it('a split run of pytest takes its settings from the file that -c names', async () => {
    const { split, report } = await runWithSettingsFile();
    expectSplit(split, { passed: 1, failed: 1 });
    expect(readJunit(report)).toHaveLength(2);
  });

  it('a split run of pytest with -c gives a line that runs a failed test alone', async () => {
    const { project, split } = await runWithSettingsFile();
    const alone = await project.rerun(split.tests.failures[0]);
    expect(summariesIn(alone.stdout)).toEqual(['1 failed']);
  });
}

describe.skipIf(lacks('pytest-cov'))('a split run of the oldest pytest', LONG, () => {
  testAnyVersion(new SplitMesh({ path: ['/usr/bin'] }));
});

describe.skipIf(NEWEST === null)('a split run of the newest pytest', LONG, () => {
  const version =
    NEWEST === null
      ? ''
      : execFileSync(`${NEWEST}/python`, ['-V'], { encoding: 'utf8' }).replaceAll(/[^\d.]/g, '');
  const tools = { python: version, python3: version };
  const mesh = new SplitMesh({ path: [NEWEST ?? [], UV ?? []].flat(), tools });
  testAnyVersion(mesh);

  it('a split run of pytest heeds pytest.toml in a parent folder and PYTEST_ADDOPTS, behind make', async () => {
    const project = mesh.project({
      ...Object.fromEntries(Object.entries(HALVES).map(([path, text]) => [`app/${path}`, text])),
      'pytest.toml': '[pytest]\naddopts = ["--cov=lib", "--cov-fail-under=100"]\n',
      Makefile:
        'check:\n\tcd app && PYTEST_ADDOPTS=--junitxml=all.xml pytest\n\techo linted >lint.txt\n',
    });
    const { split } = await project.compare('make check', { differing: /xml$|\.coverage$/ });
    expectSplit(split, { passed: 2, failed: 0 });
    expect(readJunit(project.text('app/all.xml'))).toHaveLength(2);
  });

  it.each([
    { command: 'pytest', importsFromCwd: 'False', isInDevMode: 'False' },
    { command: 'PYTHONPATH=. pytest', importsFromCwd: 'True', isInDevMode: 'False' },
    { command: 'python -X dev -m pytest', importsFromCwd: 'True', isInDevMode: 'True' },
  ])(
    'a split run of pytest gives the tests of $command their import path and options of Python',
    async ({ command, importsFromCwd, isInDevMode }) => {
      const test = `import os, sys\ndef test_it(): assert f"{os.getcwd() in sys.path} {sys.flags.dev_mode}" == "${importsFromCwd} ${isInDevMode}"`;
      const { split } = await mesh
        .project({ 'tests/test_a.py': test, 'tests/test_b.py': test })
        .compare(command);
      expectSplit(split, { passed: 2, failed: 0 });
    },
  );

  it.skipIf(UV === null)(
    'a split run of pytest catches the pytest behind `uv run`, even if the command replaces PYTHONPATH',
    async () => {
      const { split } = await mesh
        .project(PAIR)
        .compare('PYTHONPATH=. uv run --offline --no-cache --no-project pytest');
      expectSplit(split, { passed: 2, failed: 0 });
    },
  );

  it('a split run of pytest splits a suite that runs in workers of pytest-xdist, with its coverage', async () => {
    const command = 'pytest -n 2 --cov=lib --cov-fail-under=100';
    const { split } = await mesh.project(HALVES).compare(command, { differing: /^\.coverage$/ });
    expectSplit(split, { passed: 2, failed: 0 });
  });

  it('a split run of pytest counts no test that -x has kept from running as failed', async () => {
    const first = 'def test_first(): assert False\ndef test_second(): pass';
    const { split } = await mesh
      .project({ ...PAIR, 'tests/test_a.py': first })
      .compare('pytest -x');
    expectSplit(split, { failed: 1, skipped: 0 });
  });

  it('a split run of pytest fails by a test that skips itself without a secret, which only this machine has', async () => {
    const test =
      'import pytest, shop\ndef test_it():\n    if not shop.KEY: pytest.skip()\n    assert False';
    const shop = 'import os\nKEY = os.environ.get("SHOP_API_KEY")';
    const project = mesh.project({ 'shop.py': shop, 'test_a.py': test, 'test_b.py': test });
    const { split } = await project.compare('pytest', { env: { SHOP_API_KEY: 'k' } });
    expectSplit(split, { failed: 2, skipped: 0 });
  });

  it('a split run of pytest counts subtests as pytest does', async () => {
    const test =
      'def test_many(subtests):\n    for i in range(3):\n        with subtests.test(i=i): assert i';
    const { split, plainOutput } = await mesh
      .project({ ...PAIR, 'tests/test_a.py': test })
      .compare('pytest');
    expectSplit(split, { passed: 1, failed: 2 });
    expect(summariesIn(split.stdout)).toEqual(summariesIn(plainOutput));
  });

  const runWithInnerPytest = sharedRun(() => mesh.project(STARTS_PYTEST).compare('pytest'));

  it('a split run of pytest leaves a pytest alone that a test starts', async () => {
    const { split } = await runWithInnerPytest();
    expectSplit(split, { passed: 2, failed: 0 });
  });

  it('a split run of pytest brings home the files that tests write', async () => {
    const { project } = await runWithInnerPytest();
    expect(project.text('test_a.py.snap')).toBe('new');
    expect(project.text('test_b.py.snap')).toBe('new');
  });

  it('a split run leaves a pytest alone that a program calls by `pytest.main`', async () => {
    const command = `python -c "import pytest; exit(pytest.main(['test_a.py']))"`;
    const { split } = await mesh.project(STARTS_PYTEST).compare(command);
    expect(split.notices).toEqual([expect.stringContaining('no runner')]);
  });

  it('a split run of pytest simply runs a pytest that loads no plugins by itself', async () => {
    const { split } = await mesh.project(PAIR).compare('PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 pytest');
    expect(split).toMatchObject({ code: 0, notices: [expect.stringContaining('no runner')] });
  });

  it.each([
    { what: 'against that of the files', orderOfA: 2, orderOfB: 1 },
    { what: 'that happens to be that of the files', orderOfA: 1, orderOfB: 2 },
  ])(
    'a split run of pytest runs whole if a plugin gives its tests an order $what',
    async ({ orderOfA, orderOfB }) => {
      const marked = (order: number): string =>
        `import pytest\n@pytest.mark.order(${order})\ndef test_it(): pass`;
      const { split } = await mesh
        .project({ 'test_a.py': marked(orderOfA), 'test_b.py': marked(orderOfB) })
        .compare('pytest');
      expectWhole(split, 'orders its tests across files', { passed: 2 });
    },
  );

  it.each([
    { when: 'in any run', condition: 'True' },
    { when: 'only once tests have run', condition: 'not session.config.option.collectonly' },
  ])(
    'a split run of pytest runs whole if a plugin writes a report of its own $when',
    async ({ condition }) => {
      const plugin = `def pytest_sessionfinish(session):
    if ${condition}: open("report.txt", "w").write(str(len(session.items)))`;
      const { split } = await mesh
        .project({ ...PAIR, ...INDEPENDENT, 'conftest.py': plugin })
        .compare('pytest');
      expectWhole(split, 'the suite runs whole: pytest or a plugin changes report.txt', {
        passed: 2,
      });
    },
  );

  it('a split run of pytest lets no fixture of a part delete the files that it takes for unused', async () => {
    const plugin = `import os, pytest
@pytest.fixture(scope="session", autouse=True)
def prune(request):
    yield
    for name in set(os.listdir("golden")) - {item.name for item in request.session.items}: os.remove(f"golden/{name}")`;
    const golden = { 'golden/test_a': 'a', 'golden/test_b': 'b', 'golden/test_gone': 'c' };
    const { split } = await mesh
      .project({ ...PAIR, ...golden, 'conftest.py': plugin })
      .compare('pytest');
    expectWhole(split, 'changes golden/', { passed: 2 });
  });

  it.each([
    { what: 'cannot be loaded', text: 'import missing' },
    { what: 'crashes', text: 'import os\ndef test_dies(): os.kill(os.getpid(), 9)' },
  ])('a split run of pytest fails with the name of a file that $what', async ({ text }) => {
    const { split } = await mesh.project({ ...PAIR, 'tests/test_z.py': text }).compare('pytest');
    expect(split.tests.failures).toMatchObject([{ file: 'tests/test_z.py' }]);
  });
});

describe.skipIf(WITH_SYRUPY === null)('a split run with syrupy', LONG, () => {
  const mesh = new SplitMesh({ path: [WITH_SYRUPY ?? []].flat() });
  const test = 'def test_it(snapshot): assert snapshot == 1';
  const snapshotOf = (value: number): string =>
    `# serializer version: 1\n# name: test_it\n  ${value}\n# ---\n`;
  const projectWith = (value: number) =>
    mesh.project({
      'test_a.py': test,
      'test_b.py': test,
      '__snapshots__/test_a.ambr': snapshotOf(value),
      '__snapshots__/test_b.ambr': snapshotOf(value),
    });

  it("a split run with syrupy runs whole, since each part would take the other's snapshots for unused", async () => {
    const { split } = await projectWith(1).compare('pytest');
    expect(split.code).toBe(0);
    expectWhole(split, 'the plugin syrupy', { passed: 2 });
  });

  it('a split run with syrupy updates the snapshots of all files without deleting any', async () => {
    const project = projectWith(0);
    project.write(INDEPENDENT);
    const { split } = await project.compare('pytest --snapshot-update');
    expectWhole(split, 'changes __snapshots__/', { passed: 2 });
    expect(project.text('__snapshots__/test_b.ambr')).toBe(snapshotOf(1));
  });
});
