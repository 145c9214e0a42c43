/**
 * Tests that skip themselves under the real `go test` without `-v`. `desk` is busy, so whatever may
 * leave runs on `tower` first.
 */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Comparison } from '../../src/client/compare/comparison.ts';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { homeAt } from '../../src/settings/home-paths.ts';
import { installCounting } from '../../src/split/counting.ts';
import { bareHome, barePath, MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { CLI, PATIENT, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const GO_FOLDER = toolFolder('go');
/** It outlasts the test, since compiling Go's own library takes longer than all else here. */
const GOCACHE = join(process.env['TEST_TOOLS'] ?? tmpdir(), 'go-cache');
const PATH = `${GO_FOLDER}:${barePath}`;

const testsOf = (tests: string): string => `package p
import ("fmt"; "os"; "strings"; "testing")
var _ = fmt.Print
func isOnTower() bool { return strings.HasSuffix(os.Getenv("MESHWORK_HOME"), "tower") }
${tests}
`;
const GREEN = testsOf('func TestA(t *testing.T) {}');
const RED_BUT_SKIPPED_ON_TOWER = testsOf(
  'func TestA(t *testing.T) { if isOnTower() { t.Skip() }; t.Error("red") }',
);
const SKIPPED_EVERYWHERE = testsOf('func TestA(t *testing.T) { t.Skip() }');
const TALKATIVE = testsOf(String.raw`
func TestPrints(t *testing.T) { fmt.Println("{\n    \"a\": 1,\n        deep\n}"); t.Log("unseen") }
func TestSkips(t *testing.T) { t.Skip("unseen") }
func TestFails(t *testing.T) {
  t.Log(strings.Repeat("long ", 1000))
  t.Run("passes", func(t *testing.T) { t.Log("unseen") })
  t.Run("fails", func(t *testing.T) { fmt.Println("printed"); t.Error("got 1\n\nwant 2") })
}`);

const GO_TEST = 'go test ./...';
const ONCE = { executed_on: 'tower', attempts: 1, return_code: 0 };
const TWICE = { executed_on: 'desk', attempts: 2 };

let mesh: TestMesh;
let projects = 0;

function project(files: Readonly<Record<string, string>>) {
  const cwd = mesh.folder(`projects/${++projects}`);
  const options = { cwd, env: { PATH, GOCACHE, GOFLAGS: '-vet=off' }, timeoutMs: 600_000 };
  const Makefile = `test:\n\t@${GO_TEST}\n`;
  writeTree(cwd, { 'go.mod': 'module example.invalid/m\ngo 1.20\n', Makefile, ...files });
  execFileSync('git', ['init', '-q'], { cwd });

  const jsonOf = async (command: string, line: string): Promise<unknown> => {
    const { stdout } = await mesh.node('desk').run([command, '--json', '--', line], options);
    return JSON.parse(stdout.toString());
  };
  return {
    cwd,
    run: async (line = GO_TEST) => (await jsonOf('run', line)) as RunObject,
    compare: async (line: string) => (await jsonOf('compare', line)) as Comparison,
    /**
     * The second try of a failure is not counted, so this gives the catcher to a line itself. It ends
     * with 99 if nothing was counted.
     */
    runCounted: (line: string) => {
      const file = join(mesh.folder('counts'), 'file');
      writeFileSync(file, '');
      const { folders, variables } = installCounting(homeAt(mesh.folder('catchers')), CLI, file);
      const env = { ...options.env, ...variables, PATH: [...folders, PATH].join(':') };
      return startProgram(
        'bash',
        ['-c', `${line}; code=$?; [ -s '${file}' ] && exit $code; exit 99`],
        { ...options, env },
      ).done;
    },
    plain: (line: string) => startProgram('bash', ['-c', line], options).done,
  };
}

const withoutTimes = (output: unknown): string => String(output).replaceAll(/\d+\.\d+s/g, '');

describe.skipIf(GO_FOLDER === null)('plain go test', () => {
  beforeAll(async () => {
    // GOCACHE is not sent, and the jobs of tower have the variables of a login.
    writeTree(bareHome(), { '.profile': `export GOCACHE='${GOCACHE}'\n` });
    const tools = { ...MACHINE_TOOLS, go: '1.26.0' };
    const env = { PATH, SHELL: '/bin/sh' };
    mesh = await TestMesh.start(['desk', 'tower'], {
      env: { desk: { ...PATIENT, ...env }, tower: env },
      facts: { desk: { cpu_percent: 99, tools }, tower: { cpu_percent: 1, tools } },
    });
  });

  afterAll(() => mesh.stop());

  const greenAndThenRed = sharedRun(async () => {
    const { cwd, run } = project({ 'p_test.go': GREEN });
    const first = await run();
    const repeated = await run();
    writeTree(cwd, { 'p_test.go': RED_BUT_SKIPPED_ON_TOWER });
    return { first, repeated, red: await run() };
  });

  it('a green go test runs once, and prints only its summary', async () => {
    const { first } = await greenAndThenRed();
    expect(first).toMatchObject({ ...ONCE, stderr: '' });
    expect(withoutTimes(first.stdout)).toBe('ok  \texample.invalid/m\t\n');
  });

  it("a repeated go test comes from Go's cache", async () => {
    const { repeated } = await greenAndThenRed();
    expect(repeated).toMatchObject({ ...ONCE, stdout: 'ok  \texample.invalid/m\t(cached)\n' });
  });

  it('a red test of Go that skips itself fails, also on a node that has passed the suite', async () => {
    const { red } = await greenAndThenRed();
    expect(red).toMatchObject({ ...TWICE, return_code: 1 });
  });

  it('a test of Go that skips here too costs one second try, also behind make and a pipe', async () => {
    const { run } = project({ 'p_test.go': SKIPPED_EVERYWHERE });
    expect(await run('make test 2>&1 | tail -1')).toMatchObject({ ...TWICE, return_code: 0 });
    expect(await run('make test 2>&1 | tail -1')).toMatchObject(ONCE);
  });

  it('compare counts the skipped tests of Go on both nodes', async () => {
    const { compare } = project({ 'p_test.go': SKIPPED_EVERYWHERE });
    const { runs } = await compare('make test');
    expect(runs.map(({ tests }) => tests?.skipped)).toEqual([1, 1]);
  });

  const failing = sharedRun(async () =>
    project({
      'a/p_test.go': TALKATIVE,
      'broken/p_test.go': testsOf('var _ = unknown'),
      'untested/p.go': 'package p\n',
    }),
  );

  it.each([GO_TEST, 'cd a && go test', 'go test ./missing'])(
    'the output and the exit code of `%s` are the same although its skips are counted',
    async (line) => {
      const { plain, runCounted } = await failing();
      const expected = await plain(line);
      const ran = await runCounted(line);
      expect(withoutTimes(ran.stdout)).toBe(withoutTimes(expected.stdout));
      expect(ran.stderr.toString()).toBe(expected.stderr.toString());
      expect(ran.code).toBe(expected.code);
    },
  );
});
