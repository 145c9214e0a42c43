/**
 * Suites whose parts depend on each other, through a hook or plugin or through files. Each split run
 * is compared with the plain one, and ordinary suites must still be split.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { isLacking, lacks } from '../fixtures/needs.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { type Files, SPLIT_MS_MAX, SplitMesh } from '../fixtures/split-mesh.ts';
import { splitOver } from '../fixtures/split-outcome.ts';

const BOTH = ['here', 'there'];
const LONG = { timeout: SPLIT_MS_MAX };
const MOCHA = toolFolder('mocha');
const PYTEST = toolFolder('pytest-9');
const JEST = join(process.env['TEST_TOOLS'] ?? '', 'jest/node_modules/jest/bin/jest.js');
const lacksJest = isLacking('jest', existsSync(JEST) ? null : 'run `scripts/test --all`');
const PLAYWRIGHT = join(
  process.env['TEST_TOOLS'] ?? '',
  'playwright/node_modules/@playwright/test',
);
const lacksPlaywright = isLacking(
  'Playwright Test',
  existsSync(PLAYWRIGHT) ? null : 'run `scripts/test --all`, which installs it',
);

const mesh = new SplitMesh({
  path: [MOCHA, PYTEST].filter((folder) => folder !== null),
  tools: { mocha: '1.0.0', pytest: '1.0.0' },
  env: { NO_COLOR: '1' },
});

const INDEPENDENT: Files = { '.meshwork.toml': '[split]\nindependent = true\n' };

/** The notice has the reason and the setting, and nothing that reads like a crash. */
const wholeSince = (reason: string) =>
  expect.stringMatching(new RegExp(`^the suite runs whole: ${reason}[^()]*independent = true`));

describe.skipIf(MOCHA === null)('mocha', LONG, () => {
  const registers = "it('registers', () => { (global.routes ??= []).push('/home'); });";
  const SAME_ROUTE_TWICE: Files = { 'test/a.js': registers, 'test/b.js': registers };
  const check = "() => require('node:assert').equal(new Set(routes).size, routes.length)";

  it.each([
    { hook: 'a root `after` hook', setup: `after(${check});`, option: '--file' },
    {
      hook: 'mochaGlobalTeardown',
      setup: `exports.mochaGlobalTeardown = () => { if (routes.length > 1) process.exit(1); };`,
      option: '--require',
    },
    {
      hook: "a handler of the process's exit",
      setup: "process.on('exit', () => { if (routes.length > 1) process.reallyExit(1); });",
      option: '--file',
    },
    {
      hook: "a handler of the process's exit",
      setup: `exports.mochaHooks = { beforeAll() { process.on('exit', () => { if (routes.length > 1) process.reallyExit(1); }); } };`,
      option: '--require',
    },
  ])(
    'mocha runs whole if $hook, given by $option, checks what all files did',
    async ({ hook, setup, option }) => {
      const project = mesh.project({ ...SAME_ROUTE_TWICE, 'setup.js': setup });
      const { split } = await project.compare(`mocha ${option} setup.js`);
      expect(split).toMatchObject({ code: 1, notices: [wholeSince(hook)] });
    },
  );

  it('mocha is split in spite of a root `after` hook if the project calls its files independent', async () => {
    const files = { ...SAME_ROUTE_TWICE, ...INDEPENDENT, 'test/z.js': 'after(() => {});' };
    expect(splitOver(await mesh.project(files).split('mocha'))).toEqual(BOTH);
  });

  it('mocha is split if a test removes the handler of the exit that it has set', async () => {
    const test =
      "it('shuts down', () => { const end = () => {}; process.on('exit', end).off('exit', end); });";
    const project = mesh.project({ 'test/a.js': test, 'test/b.js': test });
    expect(splitOver(await project.split('mocha'))).toEqual(BOTH);
  });

  it('mocha with root hooks around each test is split, and prints one total', async () => {
    const project = mesh.project({
      'test/a.js': "it('passes', () => {}); it('later');",
      'test/b.js': "it('fails', () => { throw new Error('boom'); }); it('passes', () => {});",
      'test/hooks.js': 'beforeEach(() => {}); afterEach(() => {});',
    });
    const split = await project.split('mocha');
    expect({
      nodes: splitOver(split),
      counts: split.stdout.match(/\d+ (?:passing|pending|failing)/g),
      showsFailure: split.stdout.includes('Error: boom'),
    }).toEqual({
      nodes: BOTH,
      counts: ['2 passing', '1 pending', '1 failing'],
      showsFailure: true,
    });
  });
});

describe.skipIf(PYTEST === null)('pytest', LONG, () => {
  /** Does what pytest-dependency does, and lies where installed packages lie. */
  const DEPENDENCY_PLUGIN = `import pytest
passed = set()
def pytest_runtest_logreport(report):
    if report.when == "call" and report.passed: passed.add(report.nodeid)
def pytest_runtest_setup(item):
    for mark in item.iter_markers("depends"):
        if mark.args[0] not in passed: pytest.skip("a dependency has not passed")`;
  const registers = 'def test_it(routes): routes.append("/home")';
  const SAME_ROUTE_TWICE: Files = { 'test_a.py': registers, 'test_b.py': registers };

  it.each([
    {
      what: 'an installed plugin skips a test whose dependency lies in another file',
      reason: 'depending skips a test of test_b.py',
      files: {
        'site-packages/depending.py': DEPENDENCY_PLUGIN,
        'pytest.ini':
          '[pytest]\npythonpath = site-packages\naddopts = -p depending\nmarkers = depends',
        'test_a.py': 'def test_login(): pass',
        'test_b.py':
          'import pytest\n@pytest.mark.depends("test_a.py::test_login")\ndef test_pay(): assert False',
      },
    },
    {
      what: 'a fixture skips a test unless another file has run',
      reason: 'conftest.py skips a test of test_b.py',
      files: {
        'conftest.py': `import pytest
users = []
@pytest.fixture
def login(): users.append("ada")
@pytest.fixture
def user(): return users[0] if users else pytest.skip()`,
        'test_a.py': 'def test_login(login): pass',
        'test_b.py': 'def test_pay(user): assert False',
      },
    },
    {
      what: 'a fixture of the session checks what all files did',
      reason: 'the end of the fixture routes',
      files: {
        ...SAME_ROUTE_TWICE,
        'conftest.py': `import pytest
def check(routes): assert len(routes) == len(set(routes))
@pytest.fixture(scope="session")
def routes():
    routes = []
    yield routes
    check(routes)`,
      },
    },
    {
      what: 'a fixture of the session has a library check what all files did',
      reason: 'the end of the fixture routes',
      files: {
        ...SAME_ROUTE_TWICE,
        'conftest.py': `import pytest, unittest.mock
@pytest.fixture(scope="session")
def routes():
    routes = unittest.mock.Mock()
    yield routes
    routes.append.assert_called_once()`,
      },
    },
    {
      what: 'conftest.py sets the exit code by what all files did',
      reason: 'pytest_sessionfinish in conftest.py',
      files: {
        ...SAME_ROUTE_TWICE,
        'conftest.py': `import pytest
seen = []
@pytest.fixture
def routes(): return seen
def pytest_sessionfinish(session): session.exitstatus = len(seen) - len(set(seen))`,
      },
    },
    {
      what: 'a finalizer of the session checks what all files did',
      reason: 'a finalizer of the session',
      files: {
        ...SAME_ROUTE_TWICE,
        'conftest.py': `import pytest
seen = []
def check(): assert len(seen) == len(set(seen))
@pytest.fixture
def routes(request):
    if not seen: request.session.addfinalizer(check)
    return seen`,
      },
    },
    {
      what: 'a hook checks what all files did once no test follows',
      reason: 'pytest_runtest_teardown in conftest.py',
      files: {
        ...SAME_ROUTE_TWICE,
        'conftest.py': `import pytest
seen = []
@pytest.fixture
def routes(): return seen
@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(nextitem):
    if nextitem is None: assert len(seen) == len(set(seen))`,
      },
    },
  ])('pytest runs whole if $what', async ({ reason, files }) => {
    const { split } = await mesh.project(files).compare('pytest');
    expect(split).toMatchObject({ code: 1, notices: [wholeSince(reason)] });
  });

  it('pytest with workers runs whole if a plugin skips a test whose dependency lies in another file', async () => {
    const inOneWorker = 'import pytest\n@pytest.mark.xdist_group("shop")';
    const project = mesh.project({
      'site-packages/depending.py': DEPENDENCY_PLUGIN.replace(
        'report.nodeid',
        'report.location[2]',
      ),
      'pytest.ini':
        '[pytest]\npythonpath = site-packages\naddopts = -p depending\nmarkers = depends',
      'test_a.py': `${inOneWorker}\ndef test_login(): pass`,
      'test_b.py': `${inOneWorker}\n@pytest.mark.depends("test_login")\ndef test_pay(): assert False`,
    });
    const { split } = await project.compare('pytest -n 2 --dist loadgroup');
    expect(split).toMatchObject({ code: 1, notices: [wholeSince('depending skips a test')] });
  });

  it('pytest with workers runs whole if conftest.py judges what they have gathered', async () => {
    const conftest = `import pytest
seen = []
@pytest.fixture
def routes(): return seen
def pytest_testnodedown(node): seen.extend(node.workeroutput["routes"])
def pytest_sessionfinish(session):
    if hasattr(session.config, "workeroutput"): session.config.workeroutput["routes"] = seen
    else: session.exitstatus = len(seen) - len(set(seen))`;
    const project = mesh.project({ ...SAME_ROUTE_TWICE, 'conftest.py': conftest });
    const { split } = await project.compare('pytest -n 2');
    expect(split).toMatchObject({
      code: 1,
      notices: [wholeSince('pytest_sessionfinish in conftest.py')],
    });
  });

  it('pytest with plain fixtures and tests that skip themselves is split, and counts what -k deselects', async () => {
    const tests = `import pytest
def test_it(db): pass
def test_skips(): pytest.skip()
@pytest.mark.skip
def test_later(): pass
def test_slow(): pass`;
    const conftest = `import os, pytest
@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item, nextitem):
    if item.name == "test_it": os.environ.pop("USER_OF_TEST", None)
@pytest.fixture(scope="session")
def db():
    if "DB" not in os.environ: os.environ["DB"] = "memory"
    with open(os.devnull) as file:
        yield file
    del os.environ["DB"]`;
    const project = mesh.project({
      'conftest.py': conftest,
      'test_a.py': tests,
      'test_b.py': tests,
    });
    const split = await project.split('pytest -k "not slow"');
    expect({ nodes: splitOver(split), stdout: split.stdout }).toEqual({
      nodes: BOTH,
      stdout: expect.stringContaining('2 passed, 4 skipped, 2 deselected'),
    });
  });

  it('pytest is split if marks skip all tests of a part', async () => {
    const project = mesh.project({
      'test_a.py': 'def test_it(): pass',
      'test_b.py': 'import pytest\n@pytest.mark.skip\ndef test_later(): pass',
    });
    const { split } = await project.compare('pytest');
    expect(splitOver(split)).toEqual(BOTH);
  });

  it('a usage error of pytest is not summed up as a failed test', async () => {
    expect(await mesh.project(SAME_ROUTE_TWICE).split('pytest absent.py')).toMatchObject({
      code: 4,
      route: 'no test ran on here: the runner ended with exit 4',
      tests: { failed: 0 },
    });
  });
});

/** Each of two test files writes a file into `out`. */
const WRITING_TESTS: Files = Object.fromEntries(
  ['a', 'b'].map((name) => [
    `${name}.test.js`,
    `test('writes', () => { const fs = require('node:fs'); fs.mkdirSync('out', { recursive: true }); fs.writeFileSync('out/${name}', ''); });`,
  ]),
);

describe.skipIf(lacksJest)('jest', LONG, () => {
  const jestProject = (hook: 'globalSetup' | 'globalTeardown', body: string) =>
    mesh.project({
      ...WRITING_TESTS,
      jest: `#!/bin/sh\nexec node '${JEST}' "$@"\n`,
      'package.json': JSON.stringify({
        jest: { watchman: false, maxWorkers: 1, transform: {}, [hook]: './hook.js' },
      }),
      'hook.js': `const fs = require('node:fs');\nmodule.exports = async () => { ${body} };`,
    });

  it('jest runs whole if globalSetup empties a folder into which another part has written', async () => {
    const body = `const isThere = /there$/.test(process.env.MESHWORK_HOME ?? '');
      const hasResult = () => fs.existsSync('out/a') || fs.existsSync('out/b');
      while (isThere && !hasResult()) await new Promise((go) => setTimeout(go, 50));
      fs.rmSync('out', { recursive: true, force: true });`;
    const { split } = await jestProject('globalSetup', body).compare('./jest');
    expect(splitOver(split)).toMatch(/a part deleted out\/[ab], which another had written/);
  });

  it('jest runs whole if globalTeardown may check the files of all tests', async () => {
    const body = "console.log(fs.readdirSync('out'));";
    const { split } = await jestProject('globalTeardown', body).compare('./jest');
    expect(splitOver(split)).toEqual(wholeSince('globalTeardown may check the files'));
  });

  it('jest with a globalTeardown is split, with a notice, if its tests leave no files', async () => {
    const project = jestProject('globalTeardown', '');
    const passing = "test('passes', () => {});";
    project.write({ 'a.test.js': passing, 'b.test.js': passing });
    const split = await project.split('./jest');
    expect(splitOver(split)).toEqual(BOTH);
    expect(split.notices).toContainEqual(
      expect.stringMatching(/^each part ran globalTeardown for itself.*independent = true/),
    );
  });

  it('jest with a globalSetup that only sets a variable is split', async () => {
    const { split } = await jestProject('globalSetup', "process.env.TZ = 'UTC';").compare('./jest');
    expect(splitOver(split)).toEqual(BOTH);
  });
});

it('vitest runs whole if globalSetup returns a teardown, and tests write files', LONG, async () => {
  const project = mesh.project({
    ...WRITING_TESTS,
    'node_modules/.bin/vitest': `#!/bin/sh\nexec node '${resolve('node_modules/vitest/vitest.mjs')}' "$@"\n`,
    'vitest.config.mjs': "export default { test: { globals: true, globalSetup: 'setup.mjs' } };",
    'setup.mjs': `import { readdirSync } from 'node:fs';
export default () => () => console.log(readdirSync('out'));`,
  });
  const { split } = await project.compare('node_modules/.bin/vitest run');
  expect(splitOver(split)).toEqual(wholeSince('the teardown of globalSetup'));
});

/** WRITING_TESTS for a test runner whose tests get their function `test` from this expression. */
const writingTestsWith = (test: string): Files =>
  Object.fromEntries(
    Object.entries(WRITING_TESTS).map(([path, text]) => [path, `const test = ${test};\n${text}`]),
  );
const LISTS_OUT = "() => console.log(require('node:fs').readdirSync('out'))";

it.skipIf(lacksPlaywright)(
  'Playwright runs whole if globalTeardown may check the files of all tests',
  LONG,
  async () => {
    const project = mesh.project({
      ...writingTestsWith(`require('${PLAYWRIGHT}').test`),
      'package.json': '{}',
      playwright: `#!/bin/sh\nexec node '${PLAYWRIGHT}/cli.js' "$@"\n`,
      'playwright.config.js': "module.exports = { globalTeardown: './hook.js' };",
      'hook.js': `module.exports = ${LISTS_OUT};`,
    });
    const { split } = await project.compare('./playwright test');
    expect(splitOver(split)).toEqual(wholeSince('globalSetup or globalTeardown may check'));
  },
);

describe("the files of a project's own runner", LONG, () => {
  /** @param each runs for each unit, which is `$unit` */
  const ownProject = (each: string, more: Files = {}) =>
    mesh.project({
      '.meshwork.toml': '[split]\nlist = "cat units"\nrun = "./test.sh {}"\n',
      units: 'a\nb\n',
      'test.sh': `#!/bin/sh\n[ $# = 0 ] && set -- a b\nfor unit; do ${each}; done\n`,
      ...more,
    });
  const NOTES_LAST = 'echo "$unit" >last; echo "ran $unit" >>history.txt';

  it('a file that each part replaces makes the suite run whole, without the lines that parts appended', async () => {
    const { split } = await ownProject(NOTES_LAST).compare('./test.sh');
    expect(splitOver(split)).toContain('a part replaced last, which another had written');
  });

  it('a suite whose parts have replaced a file runs whole until .meshworkignore names the file', async () => {
    const project = ownProject('echo "$unit" >last');
    await project.split('./test.sh');
    expect((await project.split('./test.sh')).parts).toEqual([]);

    project.write({ '.meshworkignore': 'last\n' });
    expect(splitOver(await project.split('./test.sh'))).toEqual(BOTH);
  });

  it('the results of an earlier run that parts delete and write alike are all there afterwards', async () => {
    const each = '[ -n "$begun" ] || { rm -rf out; mkdir out; begun=1; }; echo ok >"out/$unit"';
    const project = ownProject(each, { 'out/a': 'ok\n', 'out/b': 'ok\n' });
    expect((await project.compare('./test.sh')).split.code).toBe(0);
  });

  it("parts that write the same file of Python's cache are split, even if git does not ignore it", async () => {
    const each = 'mkdir -p __pycache__; echo "$unit" >__pycache__/shop.pyc';
    const project = ownProject(each, { '.gitignore': '' });
    expect(splitOver(await project.split('./test.sh'))).toEqual(BOTH);
  });

  it('the results of an earlier run that parts delete and copy with their old times are all there afterwards', async () => {
    const each = '[ -n "$begun" ] || { rm -rf out; mkdir out; begun=1; }; cp -p units "out/$unit"';
    const project = ownProject(each);
    await project.plain('./test.sh');
    expect((await project.compare('./test.sh')).split.code).toBe(0);
  });

  it.each([
    { what: 'its own folder', each: 'rm -r "out/$unit"; mkdir "out/$unit"; : >"out/$unit/new"' },
    { what: 'the same outdated files', each: 'rm -f out/*/old; : >"out/$unit/new"' },
  ])('a suite is split if each part cleans $what after an earlier run', async ({ each }) => {
    const project = ownProject(each, { 'out/a/old': 'outdated', 'out/b/old': 'outdated' });
    expect(splitOver((await project.compare('./test.sh')).split)).toEqual(BOTH);
  });

  it('a suite that runs whole after its parts names a change of the part here that stays', async () => {
    const project = ownProject('echo "$unit" >last; echo ran >>"$unit.log"');
    expect((await project.split('./test.sh')).notices).toContainEqual(
      expect.stringMatching(/^the changes of its parts here stay.* [ab]\.log$/),
    );
  });

  it('parts that append to one log, fill one cache and remove their own files are split', async () => {
    const each =
      'echo "$unit" | tee -a run.log cache/index "$unit.tmp" >cache/last; rm "$unit.tmp"';
    const project = ownProject(each, { 'cache/CACHEDIR.TAG': '', '.gitignore': 'cache\n' });
    expect(splitOver(await project.split('./test.sh'))).toEqual(BOTH);
  });
});

it('`node --test` prints the duration of the split run, not of its replay', LONG, async () => {
  const testMs = 1500;
  const test = `require('node:test')('waits', () => new Promise((go) => setTimeout(go, ${testMs})));`;
  const split = await mesh.project({ 'a.test.js': test, 'b.test.js': test }).split('node --test');
  const [, totalMs] = /^(?:#|ℹ) duration_ms ([\d.]+)$/m.exec(split.stdout) ?? [];
  expect(Number(totalMs)).toBeGreaterThan(testMs);
});

it.skipIf(lacks('ctest'))("CMake's `make test` is told how it can be split", LONG, async () => {
  const project = mesh.project({
    'CMakeLists.txt': `cmake_minimum_required(VERSION 3.21)
project(shop NONE)
enable_testing()
add_test(works true)`,
  });
  await project.plain('cmake -B build');
  expect((await project.split('make -C build test')).notices).toEqual([
    expect.stringContaining('`ctest --test-dir build` can be split'),
  ]);
});
