/**
 * What holds for `run --split` with any runner. `node --test` and a project's own runner stand for
 * them all here.
 */
import { describe, expect, it, onTestFinished } from 'vitest';
import { readJunit } from '../../src/split/suites/junit.ts';
import { commandHistory } from '../../src/split/suites/suite-history.ts';
import { homeAt } from '../../src/settings/home-paths.ts';
import { ImitatedMac } from '../fixtures/imitated-mac.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { until } from '../fixtures/until.ts';
import { lineSpec, SHIPPED } from '../fixtures/plain-spec.ts';
import {
  type Files,
  nodesOf,
  SPLIT_MS_MAX,
  SplitMesh,
  type SplitProject,
} from '../fixtures/split-mesh.ts';

const mesh = new SplitMesh();
const UNITS = ['a', 'b', 'c', 'd'];

/**
 * A project whose runner is a shell script. The unit `b` fails if FAIL is set, and each unit writes
 * a snapshot. With SKIP, units skip themselves without SHOP_API_KEY. With PICKY, the runner fails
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
const unitsIn = (ran: readonly string[]): string[] => ran.map((line) => line.split(' ')[0] ?? '');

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

describe('what a caught runner inherits', { timeout: SPLIT_MS_MAX }, () => {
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

  it('a suite whose runner has a further descriptor runs whole, and with that descriptor', async () => {
    const project = mesh.project({ 'a.test.js': "require('node:test')('t', () => {});" });
    const line = 'node --test --test-reporter=tap --test-reporter-destination=/dev/fd/7 7>report';
    const run = await project.split(line);
    expect(run.notices).toEqual([expect.stringMatching(/runs whole.*descriptor 7/)]);
    expect(project.text('report')).toContain('# pass 1');
  });

  it('a suite whose runner is given input runs whole', async () => {
    const run = await projectThatChecks('true').split('node --test <hook');
    expect(run.notices).toEqual([expect.stringMatching(/runs whole.*given input/)]);
  });
});

describe.skipIf(lacks('Linux'))('DYLD_* on a Mac', { timeout: SPLIT_MS_MAX }, () => {
  /** With these, the run's first process sees a Mac. The imitation removes its own option. */
  const onMac = (): string[] => [
    `--env=NODE_OPTIONS=${new ImitatedMac().env.NODE_OPTIONS} --no-warnings`,
  ];

  it('a catcher on a Mac restores the DYLD_* that --env has given', async () => {
    // This is what macOS does when it starts the catcher's shell.
    const script = '#!/bin/sh\nunset DYLD_LIBRARY_PATH\nnode -p process.env.DYLD_LIBRARY_PATH\n';
    const options = [...onMac(), "--env=DYLD_LIBRARY_PATH=/it's/lib"];
    const run = await mesh.project({ script }).split('./script', { options });
    expect(run.stdout).toBe("/it's/lib\n");
  });

  it('a command that sets DYLD_* on a Mac meets no catcher in its PATH, and is told so', async () => {
    const line = 'export DYLD_LIBRARY_PATH=lib; echo "$PATH"';
    const run = await mesh.project({}).split(line, { options: onMac() });
    expect(run.stdout).not.toContain('catchers');
    expect(run.notices).toEqual([expect.stringMatching(/runs whole.*DYLD_.*--env/)]);
  });
});

describe('the command of a split run', { timeout: SPLIT_MS_MAX }, () => {
  it('the command of a split run runs once and here, with the steps before and after its runner', async () => {
    const project = nodeProject({
      pretest: './hook pre',
      test: 'node --test && ./hook lint',
      posttest: './hook post',
    });
    const split = await project.split('npm test', { options: ['--junit', 'out/all.xml'] });
    expect(split).toMatchObject({
      code: 0,
      success: true,
      notices: [],
      tests: { passed: 2, failed: 0 },
    });
    expect(nodesOf(split)).toEqual(['here', 'there']);
    expect(project.ran.filter((line) => !/^[ab] /.test(line))).toEqual([
      'lint here',
      'post here',
      'pre here',
    ]);
    expect(readJunit(project.text('out/all.xml'))).toHaveLength(2);
  });

  it.each([
    ['a script that replaces NODE_OPTIONS', 'npm run other', ''],
    ['node-options in .npmrc', 'npm test', 'node-options=--no-warnings'],
    ['make and a pipe', 'make check | cat', ''],
    ['a tool that drops all variables but the PATH', 'env -i PATH="$PATH" node --test', ''],
  ])('the command of a split run is split behind %s', async (_, command, npmrc) => {
    const scripts = { test: 'node --test', other: 'NODE_OPTIONS=--no-warnings node --test' };
    const project = nodeProject(scripts, { '.npmrc': npmrc, Makefile: 'check:\n\tnode --test\n' });
    const split = await project.split(command);
    expect([split.code, split.tests.passed, nodesOf(split)]).toEqual([0, 2, ['here', 'there']]);
  });

  it('the command of a split run fails with its own exit code if a step after the passing tests fails', async () => {
    const { split } = await nodeProject({}).compare('node --test && exit 4');
    expect(split).toMatchObject({ code: 4, success: false, tests: { passed: 2, failed: 0 } });
  });

  it('the command of a split run has a runner that one of its tests starts left alone', async () => {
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

  it('the command of a split run has simply run if it starts no runner, and one line says so', async () => {
    const { code, stdout, stderr } = await mesh
      .project({})
      .start(['--split', '--', 'echo whole; exit 3']).done;
    expect([code, stdout.toString()]).toEqual([3, 'whole\n']);
    expect(stderr.toString()).toMatch(/^meshwork: the suite runs whole: no runner .*\n$/);
  });

  it('the command of a split run runs on the node that was named if it names no runner, and is refused for no node', async () => {
    const project = mesh.project({});
    expect(await project.split('./hook all', { options: ['--on', 'there'] })).toMatchObject({
      executed_on: 'there',
    });
    expect(await project.split('./hook all', { options: ['--os', 'windows'] })).toMatchObject({
      reason: 'refused',
    });
    expect(project.ran).toEqual(['all there']);
  });
});

describe('the verdict of a split run', { timeout: SPLIT_MS_MAX }, () => {
  it('the verdict of a split run follows the output of the parts, each under its node and failures last', async () => {
    const project = ownProject();
    const { code, stdout, stderr } = await project.start(['--split', '--', './test.sh'], {
      FAIL: 'b',
    }).done;
    expect(stderr.toString()).toMatch(/^meshwork: \d units? on there:$/m);
    expect(stderr.toString()).toMatch(
      /\nmeshwork: failed on t?here: b: t\n {4}boom\n {4}to run it here: \.\/test\.sh b\nmeshwork: 4 units on here and there: 3 passed, 1 failed, in .* on here alone\)\n$/,
    );
    expect(code).toBe(3);
    expect(stdout.toString().trim().split('\n').toSorted()).toEqual([
      'ran a',
      'ran b',
      'ran c',
      'ran d',
    ]);
    expect(stdout.toString()).toMatch(/ran b\n(ran .\n)?$/);
    expect(UNITS.map((unit) => project.text(`${unit}.snap`))).toEqual(Array(4).fill('new\n'));
  });

  it('the verdict of a split run is that of a whole run if a part fails without a failed test, until the settings change', async () => {
    const project = ownProject();
    const { split } = await project.compare('./test.sh', { env: { PICKY: '1' } });
    expect(split.notices.join()).toMatch(/runs whole: a part on t?here ended with exit 9/);
    expect(split).toMatchObject({ code: 0, executed_on: 'here' });
    const again = await project.split('./test.sh', { env: { PICKY: '1' } });
    expect([again.code, again.parts, again.notices.join()]).toEqual([
      0,
      [],
      expect.stringContaining('until its'),
    ]);
    project.write({
      '.meshwork.toml': project.text('.meshwork.toml').replace('cat units', 'sort units'),
    });
    expect(nodesOf(await project.split('./test.sh'))).toEqual(['here', 'there']);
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

  it('the verdict of a split run names only the node that ran the suite if it holds a lock, or is known to be short', async () => {
    const project = ownProject();
    const locked = await project.split('./test.sh', { options: ['--lock', 'db'] });
    expect([locked.executed_on, locked.notices.join()]).toEqual([
      'here',
      expect.stringContaining('holds a lock'),
    ]);
    const short = await project.split('./test.sh');
    expect([short.parts?.length, short.notices.join()]).toEqual([
      1,
      expect.stringContaining('too short'),
    ]);
    expect(short.route).toMatch(/^4 units on t?here: 4 passed/);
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
    expect(unitsIn(project.ran.filter((line) => line.endsWith(' here')))).toEqual(UNITS);
  });

  it('the verdict of a split run reaches cluster_bash, and job_output if the call has not waited', async () => {
    const { root } = ownProject();
    const mcp = await McpSession.start(mesh.node('here').home, root);
    onTestFinished(() => mcp.close());
    const asked = { command: './test.sh', split: true, cwd: root, env: { FAIL: 'b' } };
    const tests = {
      passed: 3,
      failed: 1,
      failures: [{ file: 'b', message: 'boom', rerun: './test.sh b' }],
    };
    const waited = await mcp.call('cluster_bash', { ...asked, wait_s: 200 });
    expect(waited.document).toMatchObject({
      return_code: 3,
      tests,
      stdout: expect.stringContaining('ran a'),
    });
    const job = String(
      (await mcp.call('cluster_bash', { ...asked, wait_s: 0 })).document['job_id'],
    );
    expect((await mesh.node('here').run(['wait', job])).code).toBe(3);
    expect((await mcp.call('job_output', { job_id: job })).document).toMatchObject({
      return_code: 3,
      tests,
    });
  });
});

describe('a split run that is cut short', { timeout: SPLIT_MS_MAX }, () => {
  const runsThere = async (): Promise<boolean> =>
    (await mesh.node('there').ask((api) => api.call('jobs', { all: false }))).jobs.some(
      ({ state }) => state === 'running',
    );

  it.each([
    ['SIGINT', 130],
    ['SIGTERM', 143],
  ] as const)(
    'a split run that is cut short ends all parts at %s, and says that it was cancelled and not that it failed',
    async (signal, code) => {
      const project = ownProject();
      const history = commandHistory(homeAt(mesh.node('here').home), project.root, './test.sh');
      await history.write({ alone_ms: 40_000, costs_ms: [], was_hinted: true });
      project.hold();
      const running = project.start(['--split', '--junit', 'all.xml', '--', './test.sh']);
      await project.untilRunsThere();
      running.child.kill(signal);
      const ended = await running.done;
      expect([ended.code, await runsThere()]).toEqual([code, false]);
      expect(ended.stderr.toString()).toMatch(
        /: \d passed, 0 failed, the rest cancelled, in [^(]*\n$/,
      );
      expect(ended.stderr.toString()).not.toContain('to run it here');
      expect(readJunit(project.text('all.xml')).at(-1)).toMatchObject({
        name: './test.sh',
        status: 'failed',
      });
      expect((await history.read()).alone_ms).toBe(40_000);
    },
  );

  it('a split run that is cut short does not blame an unknown runner if it is cancelled before its runner starts', async () => {
    const project = nodeProject({ pretest: './hook pre && sleep 200', test: 'node --test' });
    const running = project.start(['--split', '--', 'npm test']);
    await until('pretest runs', () => project.ran.length > 0);
    running.child.kill('SIGTERM');
    const { code, stderr } = await running.done;
    expect([code, stderr.toString()]).toEqual([143, expect.not.stringContaining('no runner')]);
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

it(
  'a long suite gets one hint, and is split unasked under [split] auto',
  { timeout: SPLIT_MS_MAX },
  async () => {
    const project = nodeProject({ test: 'node --test', build: 'tsc' });
    const offer = (line: string) => {
      const spec = lineSpec(line, { cwd: project.root, target: { kind: 'bash' }, sync: SHIPPED });
      return mesh.node('here').ask((api) => api.call('split_offer', { spec, took_ms: 31_000 }));
    };
    expect((await offer('npm test')).hint).toMatch(/run --split .*-- 'npm test'/);
    expect([(await offer('npm test')).hint, (await offer('npm run build')).hint]).toEqual([
      null,
      null,
    ]);
    const history = { alone_ms: 40_000, costs_ms: [], was_hinted: true };
    await commandHistory(homeAt(mesh.node('here').home), project.root, 'npm test').write(history);
    project.write({ '.meshwork.toml': '[split]\nauto = true\n' });
    const { code, stderr } = await project.start(['--auto', '--shim', '--', 'npm', 'test']).done;
    expect([code, stderr.toString()]).toEqual([
      0,
      expect.stringContaining('2 files on here and there: 2 passed'),
    ]);
  },
);
