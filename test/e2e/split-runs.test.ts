/**
 * What holds for `run --split` with any test runner. `node --test` and a project's own test runner
 * stand for them all here.
 */
import { describe, expect, it, onTestFinished } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { commandHistory } from '../../src/split/history.ts';
import { homeAt } from '../../src/settings/home-paths.ts';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { until } from '../fixtures/until.ts';
import { lineSpec, SHIPPED } from '../fixtures/plain-spec.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeScript, writeTree } from '../fixtures/temporary-folder.ts';
import {
  BOTH,
  type Files,
  LONG,
  nodesOf,
  printedBy,
  SplitMesh,
  type SplitProject,
} from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh();
const UNITS = ['a', 'b', 'c', 'd'];

/**
 * A project whose test runner is a shell script. The unit that FAIL names fails, and each unit writes
 * a snapshot. With SKIP, units skip themselves without SHOP_API_KEY. With PICKY, the script fails
 * unless it is given no unit.
 */
function ownProject(): SplitProject {
  const script = `#!/bin/sh
[ $# = 0 ] && whole=1 && set -- a b c d
echo '<testsuite>' >report.xml
for unit; do
  ./hook "$unit"; echo "ran $unit"; echo new >"$unit.snap"; inner=
  if [ -n "$SKIP" ] && [ -z "$SHOP_API_KEY" ]; then inner='<skipped/>'
  elif [ "$unit" = "$FAIL" ] || [ "$FAIL" = all ]; then inner='<failure message="boom"/>' code=3; fi
  echo "<testcase name='t' file='$unit'>$inner</testcase>" >>report.xml
done
echo '</testsuite>' >>report.xml
[ -n "$PICKY" ] && [ -z "$whole" ] && exit 9
exit \${code:-0}\n`;
  const settings = '[split]\nlist = "cat units"\nrun = "./test.sh {}"\njunit = "report.xml"\n';
  return mesh.project({ 'test.sh': script, units: UNITS.join('\n'), '.meshwork.toml': settings });
}

const REPORT = /^report\.xml$/;

/** What the mesh remembers of a suite that takes long enough to be split unasked. */
const LONG_HISTORY = { alone_ms: 40_000, costs_ms: [], was_hinted: true };
const historyOf = (project: SplitProject, command: string) =>
  commandHistory(homeAt(mesh.node('here').home), project.root, command);

function nodeProject(scripts: Files, more: Files = {}): SplitProject {
  const test = (name: string): string =>
    `require('node:test')('t', () => void require('node:child_process').execFileSync('./hook', ['${name}']));`;
  return mesh.project({
    'package.json': JSON.stringify({ scripts }),
    'a.test.js': test('a'),
    'b.test.js': test('b'),
    ...more,
  });
}

describe('what a caught test runner inherits', LONG, () => {
  /** Each of the project's two tests passes if this line of bash succeeds. */
  const projectThatChecks = (line: string): SplitProject => {
    const test = `require('node:test')('t', () => void require('node:child_process').execFileSync('bash', ['-c', ${JSON.stringify(line)}]));`;
    return mesh.project({ 'a.test.js': test, 'b.test.js': test });
  };

  it('the parts of a suite inherit the umask, limits, functions and variables that the command has set', async () => {
    const project = projectThatChecks(
      'greet && printenv CFLAGS_a.o && [ "$(umask) $(ulimit -t)" = "0027 500" ]',
    );
    const before = 'greet() { :; }; export -f greet; umask 027; ulimit -t 500';
    const run = await project.split(`${before}; env CFLAGS_a.o=-O0 node --test`);
    expect(run).toMatchObject({ code: 0, tests: { passed: 2 }, executed_on: 'here, there' });
  });

  it('the parts of a suite ignore the signals that its caller ignores', async () => {
    const settings = '[split]\nlist = "echo a; echo b"\nrun = "suite {}"\n';
    const project = mesh.project({
      'bin/suite': '#!/bin/sh\nkill -USR2 $$\n',
      script: "#!/bin/sh\ntrap '' USR2\nsuite\n",
      '.meshwork.toml': settings,
    });
    const run = await project.split('./script', {
      env: { PATH: `${project.root}/bin:${mesh.path}` },
    });
    expect(run).toMatchObject({ code: 0, tests: { passed: 2 } });
  });

  it('a suite whose test runner has a further descriptor runs whole, and with that descriptor', async () => {
    const project = mesh.project({ 'a.test.js': "require('node:test')('t', () => {});" });
    const line = 'node --test --test-reporter=tap --test-reporter-destination=/dev/fd/7 7>report';
    const run = await project.split(line);
    expect(run.notices).toEqual([expect.stringMatching(/runs whole.*descriptor 7/)]);
    expect(project.text('report')).toContain('# pass 1');
  });

  it.skipIf(lacks('make'))("a suite is split although it inherits make's job server", async () => {
    const project = projectThatChecks('true');
    project.write({ Makefile: 'check:\n\t+node --test </dev/null\n' });
    const run = await project.split('make -j4 check');
    expect(run).toMatchObject({ code: 0, notices: [], executed_on: 'here, there' });
  });

  it('a suite whose test runner is given input runs whole', async () => {
    const run = await projectThatChecks('true').split('node --test <hook');
    expect(run.notices).toEqual([expect.stringMatching(/runs whole.*given input/)]);
  });
});

describe.skipIf(lacks('Linux'))('DYLD_* on a Mac', LONG, () => {
  /** With these, the client names a Node.js for the run's first process that sees a Mac. */
  function onMac() {
    const { env, folder } = new ImitatedMac();
    const node = writeScript(
      `${folder}/node`,
      `exec '${process.execPath}' ${env.NODE_OPTIONS} "$@"`,
    );
    writeTree(folder, {
      'names-node.cjs': `if (process.argv[1]?.endsWith('/cli.js')) process.execPath = '${node}';`,
    });
    return { NODE_OPTIONS: `--require=${folder}/names-node.cjs` };
  }

  it('a catcher on a Mac restores the DYLD_* that --env has given', async () => {
    // This is what macOS does when it starts the catcher's shell.
    const script = '#!/bin/sh\nunset DYLD_LIBRARY_PATH\nnode -p process.env.DYLD_LIBRARY_PATH\n';
    const options = ["--env=DYLD_LIBRARY_PATH=/it's/lib"];
    const run = await mesh.project({ script }).split('./script', { options, env: onMac() });
    expect(run.stdout).toBe("/it's/lib\n");
  });

  const runThatSetsDyld = sharedRun(() =>
    mesh.project({}).split('export DYLD_LIBRARY_PATH=lib; echo "$PATH"', { env: onMac() }),
  );

  it('a command that sets DYLD_* on a Mac meets no catcher in its PATH', async () => {
    const run = await runThatSetsDyld();
    expect(run.stdout).not.toContain('catchers');
  });

  it('a command that sets DYLD_* on a Mac is told that it runs whole, and what to do', async () => {
    const run = await runThatSetsDyld();
    expect(run.notices).toEqual([expect.stringMatching(/runs whole.*DYLD_.*--env/)]);
  });
});

describe('the command of a split run', LONG, () => {
  const runWithSteps = sharedRun(async () => {
    const project = nodeProject({
      pretest: './hook pre',
      test: 'node --test && ./hook lint',
      posttest: './hook post',
    });
    const split = await project.split('npm test', { options: ['--junit', 'out/all.xml'] });
    return { project, split };
  });

  it('a suite is split between the other steps of its command', async () => {
    const { split } = await runWithSteps();
    expect(split).toMatchObject({
      code: 0,
      success: true,
      notices: [],
      tests: { passed: 2, failed: 0 },
    });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it('the steps before and after the test runner of a split run run once and here', async () => {
    const { project } = await runWithSteps();
    const steps = project.ran.filter((line) => !/^[ab] /.test(line));
    expect(steps).toEqual(['lint here', 'post here', 'pre here']);
  });

  it('--junit of a split run writes one report of all parts', async () => {
    const { project } = await runWithSteps();
    expect(readJunit(project.text('out/all.xml'))).toHaveLength(2);
  });

  it.each([
    { what: 'a script that replaces NODE_OPTIONS', command: 'npm run other' },
    { what: 'node-options in .npmrc', command: 'npm test', npmrc: 'node-options=--no-warnings' },
    { what: 'make and a pipe', command: 'make check | cat' },
    { what: 'a tool that keeps only the PATH', command: 'env -i PATH="$PATH" node --test' },
  ])('the command of a split run is split behind $what', async ({ command, npmrc = '' }) => {
    const scripts = { test: 'node --test', other: 'NODE_OPTIONS=--no-warnings node --test' };
    const project = nodeProject(scripts, { '.npmrc': npmrc, Makefile: 'check:\n\tnode --test\n' });
    const split = await project.split(command);
    expect(split).toMatchObject({ code: 0, tests: { passed: 2 } });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it('the command of a split run fails with its own exit code if a step after the passing tests fails', async () => {
    const { split } = await nodeProject({}).compare('node --test && exit 4');
    expect(split).toMatchObject({ code: 4, success: false, tests: { passed: 2, failed: 0 } });
  });

  it('a split run leaves a test runner alone that one of its tests starts', async () => {
    const inner = `const { NODE_TEST_CONTEXT, ...env } = process.env;
require('node:test')('outer', () => void require('node:child_process').execSync('node --test inner.js', { env }));`;
    const project = nodeProject(
      {},
      { 'c.test.js': inner, 'inner.js': "require('node:test')('inner', () => {});" },
    );
    expect((await project.split('node --test')).route).toMatch(
      /^3 files on here and there: 3 passed, 0 failed/,
    );
  });

  const runWithoutTests = sharedRun(() => mesh.project({}).splitAsText('echo whole; exit 3'));

  it('the command of a split run simply runs if it starts no test runner', async () => {
    expect(await runWithoutTests()).toMatchObject({ code: 3, stdout: 'whole\n' });
  });

  it('a split run says in one line that its command has started no test runner', async () => {
    const { stderr } = await runWithoutTests();
    expect(stderr).toMatch(/^meshwork: the suite runs whole: no runner .*\n$/);
  });

  it('the command of a split run runs on the node that was named if it names no test runner', async () => {
    const project = mesh.project({});
    const split = await project.split('./hook all', { options: ['--on', 'there'] });
    expect(split.executed_on).toBe('there');
    expect(project.ran).toEqual(['all there']);
  });

  it('the command of a split run is refused if its options leave no node', async () => {
    const project = mesh.project({});
    const split = await project.split('./hook all', { options: ['--os', 'windows'] });
    expect(split.reason).toBe('refused');
    expect(project.ran).toEqual([]);
  });
});

describe('what a split run with a failure prints and leaves', LONG, () => {
  const failingRun = sharedRun(async () => {
    const project = ownProject();
    const printed = await project.splitAsText('./test.sh', { FAIL: 'b' });
    return { project, ...printed };
  });

  it('a split run prints the output of each part once, under its node', async () => {
    const { stdout, stderr } = await failingRun();
    expect(stdout.trim().split('\n').toSorted()).toEqual(['ran a', 'ran b', 'ran c', 'ran d']);
    expect(stderr).toMatch(/^meshwork: \d units? on there:$/m);
  });

  it('a split run prints the output of a failed part last', async () => {
    const { stdout } = await failingRun();
    expect(stdout).toMatch(/ran b\n(ran .\n)?$/);
  });

  it('a split run ends with its failures and one line that sums it up', async () => {
    const { stderr } = await failingRun();
    expect(stderr).toMatch(
      /\nmeshwork: failed on t?here: b: t\n {4}boom\n {4}to run it here: \.\/test\.sh b\nmeshwork: 4 units on here and there: 3 passed, 1 failed, in .* on here alone\)\n$/,
    );
  });

  it("a split run says the list line of a project's own test runner first and once", async () => {
    const { stderr } = await failingRun();
    const withoutHeadings = stderr.replaceAll(/^meshwork: \d units? on t?here:\n/gm, '');
    expect(withoutHeadings.split('\n')).toEqual([
      '',
      'meshwork: the units are listed by `cat units`, as [split] in .meshwork.toml says',
      expect.stringMatching(/^meshwork: failed on t?here: b: t$/),
      '    boom',
      '    to run it here: ./test.sh b',
      expect.stringMatching(/^meshwork: 4 units on here and there: 3 passed, 1 failed, in /),
      '',
    ]);
  });

  it('a split run ends with the exit code of its failed part', async () => {
    const { code } = await failingRun();
    expect(code).toBe(3);
  });

  it('a split run brings home the files that its parts have written', async () => {
    const { project } = await failingRun();
    expect(UNITS.map((unit) => project.text(`${unit}.snap`))).toEqual(Array(4).fill('new\n'));
  });

  it("a split run merges the reports of a project's own test runner", async () => {
    const { project } = await failingRun();
    expect(readJunit(project.text('report.xml'))).toHaveLength(4);
  });
});

describe('the verdict of a split run', LONG, () => {
  const runsOfPickySuite = sharedRun(async () => {
    const project = ownProject();
    const { split: first } = await project.compare('./test.sh', { env: { PICKY: '1' } });
    const second = await project.split('./test.sh', { env: { PICKY: '1' } });

    const settings = project.text('.meshwork.toml');
    project.write({ '.meshwork.toml': settings.replace('cat units', 'sort units') });
    const withOtherSettings = await project.split('./test.sh');
    return { first, second, withOtherSettings };
  });

  it('the verdict of a split run is that of a whole run if a part fails without a failed test', async () => {
    const { first } = await runsOfPickySuite();
    expect(first.notices.join()).toMatch(/runs whole: a part on t?here ended with exit 9/);
    expect(first).toMatchObject({ code: 0, executed_on: 'here' });
  });

  it('a suite that has passed only as a whole is not split the next time', async () => {
    const { second } = await runsOfPickySuite();
    expect(second).toMatchObject({ code: 0, parts: [] });
    expect(second.notices.join()).toContain('until its');
  });

  it('a suite that has passed only as a whole is split again once its settings change', async () => {
    const { withOtherSettings } = await runsOfPickySuite();
    expect(nodesOf(withOtherSettings)).toEqual(BOTH);
  });

  it('the verdict of a split run counts no skip of another node, but what that unit does here', async () => {
    const env = { SKIP: '1', SHOP_API_KEY: 'hush', FAIL: 'all' };
    const { split } = await ownProject().compare('./test.sh', { env, differing: REPORT });
    expect(split).toMatchObject({
      code: 3,
      executed_on: 'here',
      tests: { passed: 0, failed: 4, skipped: 0 },
    });
    expect(split.notices.join()).toMatch(/units? ran here again, since there skipped tests/);
  });

  /** The first run shows how short the suite is. */
  const runsOfShortSuite = sharedRun(async () => {
    const project = ownProject();
    const withLock = await project.split('./test.sh', { options: ['--lock', 'db'] });
    const withoutLock = await project.split('./test.sh');
    return { withLock, withoutLock };
  });

  it('the verdict of a split run names only this node if the suite holds a lock', async () => {
    const { withLock } = await runsOfShortSuite();
    expect(withLock.executed_on).toBe('here');
    expect(withLock.notices.join()).toContain('holds a lock');
  });

  it('the verdict of a split run names only one node if the suite is known to be short', async () => {
    const { withoutLock } = await runsOfShortSuite();
    expect(withoutLock.parts).toHaveLength(1);
    expect(withoutLock.notices.join()).toContain('too short');
    expect(withoutLock.route).toMatch(/^4 units on t?here: 4 passed/);
  });

  it('the verdict of a split run counts the units of a node that dies, which run elsewhere', async () => {
    const project = ownProject();
    project.hold();
    const running = project.split('./test.sh');
    await project.untilRunsThere();
    await mesh.node('there').crash();
    const run = await running.finally(async () => {
      project.release();
      await mesh.node('there').up();
      await mesh.started.linked();
    });
    expect(run).toMatchObject({ code: 0, executed_on: 'here', tests: { passed: 4, failed: 0 } });
    expect(run.notices.join()).toMatch(/there dropped out, so its \d+ \w+ ran elsewhere/);
    expect(project.namesThatRanOn('here')).toEqual(UNITS);
  });
});

describe('the verdict of a split run in MCP', LONG, () => {
  const VERDICT = {
    return_code: 3,
    tests: {
      passed: 3,
      failed: 1,
      failures: [{ file: 'b', message: 'boom', rerun: './test.sh b' }],
    },
  };

  const callsOfOneSession = sharedRun(async () => {
    const { root } = ownProject();
    const mcp = await McpSession.start(mesh.node('here').home, root);
    onTestFinished(() => mcp.close());
    const asked = { command: './test.sh', split: true, cwd: root, env: { FAIL: 'b' } };
    const waited = await mcp.call('cluster_bash', { ...asked, wait_s: 200 });

    const started = await mcp.call('cluster_bash', { ...asked, wait_s: 0 });
    const job = String(started.document['job_id']);
    const { code: codeOfWait } = await mesh.node('here').run(['wait', job]);
    const fetched = await mcp.call('job_output', { job_id: job });
    return { waited, codeOfWait, fetched };
  });

  it('the verdict of a split run reaches cluster_bash', async () => {
    const { waited } = await callsOfOneSession();
    expect(waited.document).toMatchObject({ ...VERDICT, stdout: expect.stringContaining('ran a') });
  });

  it('the verdict of a split run reaches `wait` and job_output if cluster_bash has not waited', async () => {
    const { codeOfWait, fetched } = await callsOfOneSession();
    expect(codeOfWait).toBe(3);
    expect(fetched.document).toMatchObject(VERDICT);
  });
});

describe('a split run that is cut short', LONG, () => {
  const runsThere = async (): Promise<boolean> =>
    (await mesh.node('there').ask((api) => api.call('jobs', { all: false }))).jobs.some(
      ({ state }) => state === 'running',
    );

  describe.each([
    { signal: 'SIGINT', code: 130 },
    { signal: 'SIGTERM', code: 143 },
  ] as const)('by $signal', ({ signal, code }) => {
    const cancelledRun = sharedRun(async () => {
      const project = ownProject();
      await historyOf(project, './test.sh').write(LONG_HISTORY);
      project.hold();
      const running = project.start(['--split', '--junit', 'all.xml', '--', './test.sh']);
      await project.untilRunsThere();

      running.child.kill(signal);
      const ended = printedBy(await running.done);
      return { project, ended, stillRunsThere: await runsThere() };
    });

    it(`a split run ends with all its parts at ${signal}`, async () => {
      const { ended, stillRunsThere } = await cancelledRun();
      expect(ended.code).toBe(code);
      expect(stillRunsThere).toBe(false);
    });

    it(`a split run says at ${signal} that it was cancelled, and not that it failed`, async () => {
      const { ended } = await cancelledRun();
      expect(ended.stderr).toMatch(/: \d passed, 0 failed, the rest cancelled, in [^(]*\n$/);
      expect(ended.stderr).not.toContain('to run it here');
    });

    it(`the report of --junit ends with a failure for the tests that ${signal} has cancelled`, async () => {
      const { project } = await cancelledRun();
      expect(readJunit(project.text('all.xml')).at(-1)).toMatchObject({
        name: './test.sh',
        status: 'failed',
      });
    });

    it(`a split run that ${signal} has cut short does not change the suite's known duration`, async () => {
      const { project } = await cancelledRun();
      const history = await historyOf(project, './test.sh').read();
      expect(history.alone_ms).toBe(LONG_HISTORY.alone_ms);
    });
  });

  it('a split run that is cut short does not blame an unknown test runner if it is cancelled before its test runner starts', async () => {
    const project = nodeProject({ pretest: './hook pre && sleep 200', test: 'node --test' });
    const running = project.start(['--split', '--', 'npm test']);
    await until('pretest runs', () => project.ran.length > 0);
    running.child.kill('SIGTERM');
    const { code, stderr } = await running.done;
    expect(code).toBe(143);
    expect(stderr.toString()).not.toContain('no runner');
  });

  it('a split run that is cut short ends all parts at its time limit', async () => {
    const project = nodeProject({});
    project.hold();
    expect(await project.split('node --test', { options: ['--timeout', '4s'] })).toMatchObject({
      code: 124,
    });
    await until('no part runs any more', async () => !(await runsThere()));
  });
});

describe('a long command without --split', LONG, () => {
  const SCRIPTS = { test: 'node --test', build: 'tsc' };

  /** The hint that this line gets after it has run long. */
  async function hintFor(project: SplitProject, line: string): Promise<string | null> {
    const spec = lineSpec(line, { cwd: project.root, target: { kind: 'bash' }, sync: SHIPPED });
    const { hint } = await mesh.node('here').call('split_offer', { spec, took_ms: 31_000 });
    return hint;
  }

  it('a long suite gets a hint about --split only once', async () => {
    const project = nodeProject(SCRIPTS);
    expect(await hintFor(project, 'npm test')).toMatch(/run --split .*-- 'npm test'/);
    expect(await hintFor(project, 'npm test')).toBeNull();
  });

  it('a long command that is no suite gets no hint about --split', async () => {
    expect(await hintFor(nodeProject(SCRIPTS), 'npm run build')).toBeNull();
  });

  it('a long suite is split unasked under [split] auto', async () => {
    const project = nodeProject(SCRIPTS, { '.meshwork.toml': '[split]\nauto = true\n' });
    await historyOf(project, 'npm test').write(LONG_HISTORY);
    const { code, stderr } = await project.start(['--auto', '--shim', '--', 'npm', 'test']).done;
    expect(code).toBe(0);
    expect(stderr.toString()).toContain('2 files on here and there: 2 passed');
  });
});
