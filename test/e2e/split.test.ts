/** `run --split` with the real runners, on one mesh of two nodes. */
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFailed, onTestFinished } from 'vitest';
import { readJunit } from '../../src/client/split/verdict.ts';
import type { SplitReport } from '../../src/client/split/split-run.ts';
import { homeAt } from '../../src/settings/home-paths.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lineSpec, SHIPPED } from '../fixtures/plain-spec.ts';
import { barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { startProgram, TestMesh, until, type Ran } from '../fixtures/nodes.ts';
import { someOf, soak, thorough } from '../fixtures/soak.ts';
import { GO_FOLDER, NAMES, SUITES } from '../fixtures/split-suites.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { writeSuiteHistory } from '../../src/client/split/suite-history.ts';

type Variables = Readonly<Record<string, string>>;

const PATH = [GO_FOLDER ?? [], barePath].flat().join(':');
/** It outlasts the test, since compiling Go's own library takes longer than all else here. */
const GOCACHE = join(process.env['TEST_TOOLS'] ?? tmpdir(), 'go-cache');
const RUN_MS_MAX = 240_000;
let mesh: TestMesh;
let projects = 0;

beforeAll(async () => {
  const facts = { cores: 1, tools: { ...MACHINE_TOOLS, go: '1.26.0', ctest: '3.25.0' } };
  mesh = await TestMesh.start(['here', 'there'], {
    facts: { here: facts, there: facts },
    env: { here: { PATH }, there: { PATH } },
  });
});
afterAll(() => mesh.stop());

class Project {
  readonly root = mesh.folder(`p${++projects}`);
  /** Outside of the project, so that both nodes write to the same files. */
  readonly notes = mesh.folder(`notes${projects}`);

  constructor(files: Variables) {
    const hook = `#!/bin/sh\nnotes=$(cat "$(dirname "$0")/notes")\ncase $MESHWORK_HOME in */there) node=there ;; *) node=here ;; esac
echo "$1 $node" >>"$notes/ran"
if [ $node = there ]; then for i in $(seq 2400); do [ -e "$notes/hold" ] || break; sleep 0.1; done; fi\n`;
    this.write({
      '.gitignore': '__pycache__\n.pytest_cache\n.vite\n.coverage\ncoverage\n',
      hook,
      notes: this.notes,
      ...files,
    });
    execFileSync('git', ['init', '-q'], { cwd: this.root });
  }

  write(files: Variables): void {
    writeTree(this.root, files);
    for (const [path, text] of Object.entries(files))
      if (text.startsWith('#!')) chmodSync(join(this.root, path), 0o755);
  }

  text(path: string): string {
    return readFileSync(join(this.root, path), 'utf8');
  }

  /** What has called the hook, each with its node. */
  get ran(): string[] {
    const file = join(this.notes, 'ran');
    return existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n').toSorted() : [];
  }

  #options(env: Variables = {}) {
    return { cwd: this.root, env: { PATH, ...env }, timeoutMs: RUN_MS_MAX };
  }

  cli(...words: string[]): Promise<Ran> {
    return mesh.node('here').run(['run', '--env', `GOCACHE=${GOCACHE}`, ...words], this.#options());
  }

  async split(command: string, ...options: string[]): Promise<SplitReport & { readonly code: number | null }> {
    const ran = await this.cli('--split', '--json', ...options, '--', command);
    onTestFailed(() => console.error(`${ran.stdout}${ran.stderr}`));
    return { ...(JSON.parse(ran.stdout.toString()) as SplitReport), code: ran.code };
  }

  /** Has the origin believe that each of these units took so long last time. */
  remember(line: string, units: readonly string[], ms: number): Promise<void> {
    const history = {
      costs_ms: units.map((id): [string, number] => [id, ms]),
      speeds: {},
      failed: [],
      longest_ms: ms,
      was_hinted: true,
    };
    return writeSuiteHistory(
      homeAt(mesh.node('here').home),
      { cwd: this.root, command: { kind: 'line', line } },
      history,
    );
  }

  /** Runs a line without meshwork. */
  plain(line: string, env: Variables = {}): Promise<Ran> {
    return startProgram('bash', ['-c', line], this.#options({ GOCACHE, ...env })).done;
  }
}

const nodesOf = ({ parts }: SplitReport): string[] => [...new Set(parts.map(({ node }) => node))].toSorted();
const firstWords = (lines: readonly string[]): string[] => lines.map((line) => line.split(' ')[0] ?? '');
const inFile = (file: string): unknown => expect.objectContaining({ file });
const UNITS = NAMES.map((_, at) => String(at));

describe.runIf(thorough).each(Object.entries(SUITES))('a suite of %s', { timeout: RUN_MS_MAX }, (name, suite) => {
  const steps = suite.command === 'npm test' ? ['build', 'pre'] : [];

  it.skipIf(suite.isLacking)('runs each unit once, and names a failure with its node and its line', async () => {
    const project = new Project(suite.files);
    const run = await project.split(suite.command, '--env', 'FAIL=1', '--junit', 'out/all.xml');
    expect(run).toMatchObject({ code: name === 'ctest' ? 8 : 1, success: false, notices: [] });
    expect(run.tests).toMatchObject({ passed: 5, failed: 1, skipped: 1 });
    expect(nodesOf(run)).toEqual(['here', 'there']);
    expect(firstWords(project.ran)).toEqual([...UNITS, ...steps]);
    // What a part leaves on its node must not draw the next run to that node alone.
    const next = await mesh.node('here').json(['explain', '--', suite.command], { cwd: project.root, env: { PATH } });
    expect(next).toMatchObject({ candidates: [{}, {}] });
    const [failure] = run.tests.failures;
    expect(failure).toMatchObject({ name: suite.failing, message: expect.stringContaining('boom <&>') });
    expect(nodesOf(run)).toContain(failure?.node);
    const reported = readJunit(project.text('out/all.xml'));
    expect(reported).toHaveLength(7);
    expect(reported.filter(({ status }) => status === 'failed')).toMatchObject([{ name: suite.failing }]);

    const alone = await project.plain(failure?.rerun ?? '', { FAIL: '1' });
    expect(`${alone.stdout}${alone.stderr}`).toContain('boom <&>');
    expect(alone.code).toBe(run.code);
    expect(firstWords(project.ran)).toEqual([...UNITS, ...steps]);
  });

  it.skipIf(suite.isLacking || (!soak && name !== 'node' && name !== 'pytest'))(
    'fails with the name of a unit that crashes',
    async () => {
      const project = new Project({ ...suite.files, ...suite.crash });
      const run = await project.split(suite.command);
      expect(run.code).not.toBe(0);
      expect(run.code).toBe((await project.plain(`${suite.command}; exit`)).code);
      expect(run.tests.failures.map(({ file }) => file).join()).toMatch(/crash|test_z/);
    },
  );
});

describe.runIf(thorough).each(someOf(Object.entries(SUITES), 1))(
  'a node that dies in a suite of %s',
  { timeout: RUN_MS_MAX },
  (_name, suite) => {
    it.skipIf(suite.isLacking)('has its units run elsewhere', async () => {
      const project = new Project(suite.files);
      writeFileSync(join(project.notes, 'hold'), '');
      const running = project.split(suite.command);
      await until('a test runs there', () => project.ran.some((line) => line.endsWith('there')), RUN_MS_MAX);
      await mesh.node('there').crash();
      const run = await running.finally(async () => {
        rmSync(join(project.notes, 'hold'));
        await mesh.node('there').up();
        await mesh.linked();
      });
      expect(run).toMatchObject({ code: 0, tests: { passed: 6, failed: 0, skipped: 1 } });
      expect(run.notices.join()).toMatch(/there dropped out, so its \d+ \w+ ran elsewhere/);
      expect(firstWords(project.ran.filter((line) => /^\d here/.test(line)))).toEqual(UNITS);
    });
  },
);

/** A project whose runner is a shell script. The unit `b` fails if FAIL is set, and each unit writes a snapshot. */
function ownProject(settings = 'junit = "report.xml"'): Project {
  const script = `#!/bin/sh
[ $# = 0 ] && set -- a b c d
echo '<testsuite>' >report.xml
for unit; do
  ./hook "$unit"; echo "ran $unit"; echo new >"$unit.snap"
  [ "$unit" = b ] && [ -n "$FAIL" ] && fault='<failure message="boom"/>' code=3 || fault=
  [ "$unit" = "$FORGET" ] || echo "<testcase name='t' file='$unit'>$fault</testcase>" >>report.xml
done
echo '</testsuite>' >>report.xml; exit \${code:-0}\n`;
  const toml = `[split]\nlist = "cat units"\nrun = "./test.sh {}"\n${settings}\n`;
  return new Project({ 'test.sh': script, units: 'a\nb\nc\nd\n', '.meshwork.toml': toml });
}

describe("a project's own runner", { timeout: RUN_MS_MAX }, () => {
  it('prints failures last, then the summary, and brings all snapshots home', async () => {
    const project = ownProject();
    const { code, stdout, stderr } = await project.cli('--split', '--env', 'FAIL=1', '--', './test.sh');
    expect(stderr.toString()).toMatch(
      /^meshwork: failed on t?here: b: t\n {4}boom\n {4}to run it here: \.\/test\.sh b\nmeshwork: 4 units on here and there: 3 passed, 1 failed, in .* on here alone\)\n$/,
    );
    expect(code).toBe(3);
    expect(stdout.toString().trim().split('\n').toSorted()).toEqual(['ran a', 'ran b', 'ran c', 'ran d']);
    expect(stdout.toString()).toMatch(/ran b\n(ran .\n)?$/);
    expect(['a', 'b', 'c', 'd'].map((unit) => project.text(`${unit}.snap`))).toEqual(Array(4).fill('new\n'));
    expect(readJunit(project.text('report.xml'))).toHaveLength(4);
  });

  it.runIf(thorough)('fails for a unit without a report, and for an empty list', async () => {
    const project = ownProject();
    const forgetful = await project.split('./test.sh', '--env', 'FORGET=c');
    expect(forgetful).toMatchObject({ code: 1, tests: { passed: 3, failures: [{ file: 'c' }] } });
    project.write({ units: '' });
    const empty = await project.split('./test.sh');
    expect(empty).toMatchObject({ code: 1, tests: { failures: [{ message: 'it is empty, so no test ran' }] } });
  });

  it.runIf(thorough)("neither reads nor removes other files that fit the report's pattern", async () => {
    const project = ownProject('junit = "*.xml"');
    const others = { 'pom.xml': '<project/>', 'old.xml': '<testcase name="t" file="c"/>' };
    project.write(others);
    const run = await project.split('./test.sh', '--env', 'FORGET=c');
    expect(run).toMatchObject({ code: 1, tests: { passed: 3, failures: [{ file: 'c' }] } });
    expect(Object.keys(others).map((name) => project.text(name))).toEqual(Object.values(others));
  });

  it('judges each unit by its exit code if there is no report', async () => {
    const project = ownProject('');
    project.write({ '.meshworkignore': 'report.xml\n' });
    const run = await project.split('no-such-program', '--env', 'FAIL=1');
    expect(run).toMatchObject({ code: 1, tests: { passed: 3, failures: [{ file: 'b', message: 'exit 3' }] } });
    expect([nodesOf(run), run.notices]).toEqual([['here', 'there'], [expect.stringContaining('in the place of')]]);
  });

  it('ends all parts at Ctrl-C', async () => {
    const project = ownProject();
    writeFileSync(join(project.notes, 'hold'), '');
    const running = mesh.node('here').start(['run', '--split', '--', './test.sh'], { cwd: project.root });
    await until('a test runs there', () => project.ran.some((line) => line.endsWith('there')));
    running.child.kill('SIGINT');
    expect((await running.done).code).toBe(130);
    expect(
      (await mesh.node('there').ask((api) => api.call('jobs', { all: false }))).jobs.map(({ state }) => state),
    ).not.toContain('running');
  });

  it('gives the counts to cluster_bash, and to job_output if the call has not waited', async () => {
    const { root } = ownProject();
    const mcp = await McpSession.start(mesh.node('here').home, root);
    onTestFinished(() => mcp.close());
    const asked = { command: './test.sh', split: true, cwd: root, env: { FAIL: '1' } };
    const tests = { passed: 3, failed: 1, failures: [{ file: 'b', message: 'boom', rerun: './test.sh b' }] };
    const waited = await mcp.call('cluster_bash', { ...asked, wait_s: 200 });
    expect(waited.document).toMatchObject({ return_code: 3, tests, stdout: expect.stringContaining('ran a') });
    const job = String((await mcp.call('cluster_bash', { ...asked, wait_s: 0 })).document['job_id']);
    expect((await mesh.node('here').run(['wait', job])).code).toBe(3);
    expect((await mcp.call('job_output', { job_id: job })).document).toMatchObject({ return_code: 3, tests });
  });
});

describe.skipIf(SUITES.pytest.isLacking)('pytest', { timeout: RUN_MS_MAX }, () => {
  const passing = { 'test_b.py': 'def test_b(): pass' };

  it.runIf(thorough)('does not pass by its subtests if a test ends the process with exit 0', async () => {
    // This is how pytest 9 and pytest-subtests report a subtest.
    const text = `import os, pytest
def test_many(request):
    for i in range(2):
        report = pytest.TestReport(request.node.nodeid, request.node.location, {}, "passed", None, "call", context=i)
        request.node.ihook.pytest_runtest_logreport(report=report)
def test_exit(): os._exit(0)`;
    const run = await new Project({ ...passing, 'test_a.py': text }).split(SUITES.pytest.command);
    expect(run).toMatchObject({ code: 1, tests: { failures: expect.arrayContaining([inFile('test_a.py')]) } });
  });

  it.runIf(thorough)('skips what -x keeps from running, and merges the report that its settings ask for', async () => {
    const project = new Project({
      ...passing,
      'test_a.py': 'def test_first(): assert False\ndef test_second(): pass',
      'pytest.ini': '[pytest]\naddopts = -x\n  --junitxml=all.xml\n',
    });
    const run = await project.split(SUITES.pytest.command);
    expect(run).toMatchObject({ code: 1, tests: { failures: [{ name: 'test_first' }] } });
    expect(readJunit(project.text('all.xml'))).toHaveLength(3);
  });

  it("names a file that can't be loaded", async () => {
    const run = await new Project({ ...passing, 'test_a.py': 'import missing' }).split(SUITES.pytest.command);
    expect(run).toMatchObject({ code: 2, tests: { passed: 0, failures: [inFile('test_a.py')] } });
  });
});

it.runIf(thorough)('names a suite of `node --test` whose hook fails', { timeout: RUN_MS_MAX }, async () => {
  const text = `const { after, describe, test } = require('node:test');
describe('outer', () => describe('inner', () => { after(() => { throw new Error('boom'); }); test('t', () => {}); }));`;
  const run = await new Project({ 'a.test.js': text }).split('node --test');
  const failures = [{ file: 'a.test.js', name: 'inner', message: expect.stringContaining('boom') }];
  expect(run).toMatchObject({ code: 1, tests: { passed: 1, failures } });
});

describe('a suite that is not split', { timeout: RUN_MS_MAX }, () => {
  it('runs whole, with the reason', async () => {
    const run = await new Project({}).split('echo whole');
    expect(run).toMatchObject({
      code: 0,
      stdout: 'whole\n',
      notices: [expect.stringContaining('runs whole: no runner')],
    });
  });

  it('runs as one part if it is known to be short', async () => {
    const project = ownProject();
    await project.remember('./test.sh', ['a', 'b', 'c', 'd'], 100);
    const run = await project.split('./test.sh');
    expect(run).toMatchObject({ code: 0, parts: [{ units: 4 }], notices: [expect.stringContaining('too short')] });
  });

  it('gets one hint if it is long, and is split unasked under [split] auto', async () => {
    const project = new Project(SUITES.node.files);
    const spec = lineSpec('npm test', { cwd: project.root, target: { kind: 'bash' }, sync: SHIPPED });
    const offer = () => mesh.node('here').ask((api) => api.call('split_offer', { spec, took_ms: 31_000 }));
    expect((await offer()).hint).toMatch(/run --split .*-- 'npm test'/);
    expect((await offer()).hint).toBeNull();
    await project.remember(
      'npm test',
      NAMES.map((name) => `test/${name}.test.js`),
      10_000,
    );
    project.write({ '.meshwork.toml': '[split]\nauto = true\n' });
    const { code, stderr } = await project.cli('--auto', '--shim', '--', 'npm', 'test');
    expect([code, stderr.toString()]).toEqual([
      0,
      expect.stringContaining('5 files on here and there: 6 passed, 0 failed, 1 skipped'),
    ]);
  });
});

describe('coverage is judged on the whole', { timeout: RUN_MS_MAX }, () => {
  const HALVES = ['one', 'two'];

  it.runIf(thorough)('with vitest', async () => {
    const project = new Project({
      'node_modules/.bin/vitest': SUITES.vitest.files['node_modules/.bin/vitest'] ?? '',
      'package.json': '{ "type": "module", "scripts": { "test": "vitest run --globals --coverage" } }',
      'vitest.config.js': 'export default { test: { coverage: { reporter: ["text"], thresholds: { 100: true } } } };',
      'lib.js': HALVES.map((name) => `export function ${name}() {\n  return 1;\n}\n`).join(''),
      ...Object.fromEntries(
        HALVES.map((name) => [`${name}.test.js`, `import { ${name} } from './lib.js';\ntest('t', () => ${name}());`]),
      ),
    });
    const run = await project.split('npm test');
    expect([run.code, nodesOf(run)]).toEqual([0, ['here', 'there']]);
    if (!soak) return;
    project.write({ 'lib.js': `${project.text('lib.js')}export function three() {\n  return 1;\n}\n` });
    expect(await project.split('npm test')).toMatchObject({
      code: 1,
      tests: { passed: 2, failures: [{ name: 'coverage' }] },
    });
  });

  it.skipIf(!thorough || SUITES.pytest.isLacking).each([
    ['/usr/bin/python3 -m pytest --cov=lib --cov-fail-under=100', 0, ''],
    ['/usr/bin/python3 -m pytest --cov=lib --cov-fail-under=100 -v', 1, 'def three():\n    return 1\n'],
    [
      '/usr/bin/python3 -m coverage run -m pytest && /usr/bin/python3 -m coverage report --include=lib.py --fail-under=100',
      0,
      '',
    ],
  ])('with %s', async (command, code, unused) => {
    const project = new Project({
      'lib.py': HALVES.map((name) => `def ${name}():\n    return 1\n`).join('') + unused,
      ...Object.fromEntries(HALVES.map((name) => [`test_${name}.py`, `import lib\ndef test_it(): lib.${name}()`])),
    });
    const run = await project.split(command);
    expect([run.code, run.tests.passed, nodesOf(run)]).toEqual([code, 2, ['here', 'there']]);
  });

  it.skipIf(SUITES.go.isLacking || !soak)('with go', async () => {
    const library = Object.fromEntries(UNITS.map((at) => [`p${at}/p.go`, 'package p\nfunc F() int { return 1 }\n']));
    const project = new Project({ ...SUITES.go.files, ...library });
    expect((await project.split('go test -vet=off -coverprofile=c.out ./...')).code).toBe(0);
    expect(project.text('c.out')).toMatch(/^mode: set\n(example\.invalid.*\n){5}$/);
  });
});
