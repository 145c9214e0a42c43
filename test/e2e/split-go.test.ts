/** `run --split` with the real `go test`, compared with plain runs. */
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { bareHome } from '../fixtures/bare-machine.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import {
  BOTH,
  type Files,
  LONG,
  nodesOf,
  SplitMesh,
  type SplitProject,
} from '../fixtures/split-mesh.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const GO_FOLDER = toolFolder('go');
/** It outlasts the test, since compiling Go's own library takes longer than all else here. */
const GOCACHE = join(process.env['TEST_TOOLS'] ?? tmpdir(), 'go-cache');
// GOCACHE is not sent, and the other node's jobs have the variables of a login, not of its daemon.
beforeAll(() => writeTree(bareHome(), { '.profile': `export GOCACHE='${GOCACHE}'\n` }));
const mesh = new SplitMesh({
  path: [GO_FOLDER ?? []].flat(),
  tools: { go: '1.26.0' },
  env: { GOCACHE },
  nodeEnv: { SHELL: '/bin/sh' },
});

const GO_TEST = 'go test -vet=off -count=1';
const HEADER = `package p
import ("fmt"; "os"; "os/exec"; "testing")
var _, _, _ = fmt.Print, os.Exit, exec.Command
`;
const hooked = (name: string): string =>
  `func TestWorks(t *testing.T) { if exec.Command("../hook", "${name}").Run() != nil { t.Fail() } }\n`;

/**
 * Each of the packages `a` and `b` has the test `TestWorks` and these, so that the other node gets
 * one of them.
 */
function projectWith(tests = '', files: Files = {}): SplitProject {
  const packages = ['a', 'b'].map(
    (name) => [`${name}/p_test.go`, `${HEADER}${hooked(name)}${tests}\n`] as const,
  );
  return mesh.project({
    'go.mod': 'module example.invalid/m\ngo 1.20\n',
    ...Object.fromEntries(packages),
    ...files,
  });
}

const inBoth = (name: string, text: string): Files => ({
  [`a/${name}`]: text,
  [`b/${name}`]: text,
});

/** Parts end in any order, and each that fails has a last line of its own. */
const linesWithoutTimes = (output: string): string[] =>
  output
    .replaceAll(/\d+\.\d+s/g, '')
    .split('\n')
    .filter((line) => line !== 'FAIL')
    .toSorted();

const SUBTESTS = `func TestCart(t *testing.T) {
  fmt.Print("no newline")
  t.Run("adds (tax)", func(t *testing.T) { if os.Getenv("FAIL") != "" { t.Error("got 119\\nwant 120") } })
  t.Run("adds (tax) twice", func(t *testing.T) { t.Log("fine") })
}`;

describe.skipIf(GO_FOLDER === null)('a split run of go test', LONG, () => {
  const runBehindMake = sharedRun(() => {
    const project = projectWith('', {
      'b/cart_test.go': `${HEADER}${SUBTESTS}`,
      'untested/p.go': 'package p\n',
      Makefile: `test:\n\t@${GO_TEST} ./...\n`,
    });
    return project.compare('make test 2>/dev/null', { env: { FAIL: '1' } });
  });

  it('a split run of go test behind make runs each package once, on one of both nodes', async () => {
    const { project, split } = await runBehindMake();
    expect(nodesOf(split)).toEqual(BOTH);
    expect(project.namesThatRan).toEqual(['a', 'b']);
  });

  it('a split run of go test fails as the plain run does, with the same output', async () => {
    const { split, plainOutput } = await runBehindMake();
    expect(split.tests).toMatchObject({ passed: 3, failed: 2, skipped: 0 });
    expect(linesWithoutTimes(split.stdout)).toEqual(linesWithoutTimes(plainOutput));
  });

  it('a split run of go test names a failed subtest with only its message', async () => {
    const { split } = await runBehindMake();
    const [failure] = split.tests.failures;
    expect(failure).toMatchObject({
      name: 'TestCart/adds_(tax)',
      message: expect.stringContaining('got 119'),
    });
    expect(failure?.message).not.toContain('=== RUN');
  });

  it('a split run of go test gives a line that runs a failed subtest alone', async () => {
    const { project, split } = await runBehindMake();
    const [failure] = split.tests.failures;
    const alone = await project.plain(`${failure?.rerun} -v`, { FAIL: '1' });
    const started = alone.stdout.toString().match(/(?<==== RUN +)\S+/g);
    expect(alone.code).toBe(1);
    expect(started).toEqual(['TestCart', 'TestCart/adds_(tax)']);
  });

  const verboseRun = sharedRun(() =>
    projectWith(SUBTESTS).compare(`${GO_TEST} -v -count 2 ./... -run Cart`),
  );

  it('a split run of go test heeds -run and -count', async () => {
    const { split } = await verboseRun();
    // In each of two packages, TestCart and its two subtests run twice.
    expect(split).toMatchObject({ code: 0, tests: { passed: 12, failed: 0 } });
    expect(nodesOf(split)).toEqual(BOTH);
  });

  it('a split run of go test prints what the plain run does with -v, although output lacks a newline', async () => {
    const { split, plainOutput } = await verboseRun();
    expect(linesWithoutTimes(split.stdout)).toEqual(linesWithoutTimes(plainOutput));
  });

  it('a split run of go test keeps the packages together if the settings of go have -p=1', async () => {
    const project = projectWith('', { goenv: 'GOFLAGS=-p=1\n' });
    const split = await project.split(`GOENV=$PWD/goenv ${GO_TEST} ./...`);
    expect(split).toMatchObject({ code: 0, tests: { passed: 2 } });
    expect(split.parts).toHaveLength(1);
    expect(split.notices).toContainEqual(expect.stringContaining("its packages can't run apart"));
  });

  it.each([
    {
      what: 'a test skips itself',
      test: 'func TestShop(t *testing.T) { if key == "" { t.Skip() }; t.Error("refused") }',
    },
    {
      what: 'TestMain runs nothing',
      test: 'func TestMain(m *testing.M) { if key != "" { m.Run(); os.Exit(1) } }',
    },
  ])(
    'a split run of go test fails if $what on a node that is not sent a secret',
    async ({ test }) => {
      const library = 'package p\nimport "os"\nvar key = os.Getenv("SHOP_API_KEY")\n';
      const project = projectWith(test, inBoth('p.go', library));
      const split = await project.split(`${GO_TEST} ./...`, { env: { SHOP_API_KEY: 'k' } });
      expect(split.code).toBe(1);
      expect(split.tests).toMatchObject({ passed: 2, failed: 2, skipped: 0 });
      expect(split.notices).toContainEqual(
        expect.stringContaining('ran here again, since there skipped tests'),
      );
    },
  );

  it('a split run of go test runs packages here whose tests name a secret, since they may return early elsewhere', async () => {
    const project = projectWith(
      'func TestShop(t *testing.T) { if os.Getenv("SHOP_API_KEY") != "" { t.Fail() } }',
    );
    const split = await project.split(`${GO_TEST} ./...`, { env: { SHOP_API_KEY: 'k' } });
    expect(split).toMatchObject({ code: 1, tests: { failed: 2 } });
    expect(project.ran).toEqual(['a here', 'b here']);
  });

  const runWithNativeTests = sharedRun(async () => {
    const project = projectWith('', {
      ...inBoth('p.go', 'package p\nfunc F() int { return 1 }\n'),
      ...inBoth(
        'native_test.go',
        `//go:build native\n\n${HEADER}func TestNative(t *testing.T) { F(); t.Fail() }`,
      ),
      // This go stands for one that has a C compiler on only one of the nodes.
      'bin/go': `#!/bin/sh\ncase $MESHWORK_HOME in */there) ;; *) export GOFLAGS=-tags=native ;; esac\nexec '${GO_FOLDER}/go' "$@"\n`,
    });
    const command = `${GO_TEST} -json -coverprofile c.out ./...`;
    const split = await project.split(command, {
      env: { PATH: `${project.root}/bin:${mesh.path}` },
    });
    return { project, split };
  });

  it('a split run of go test runs a test here that another node does not compile', async () => {
    const { split } = await runWithNativeTests();
    expect(split.tests).toMatchObject({ passed: 2, failed: 2 });
    expect(split.notices).toContainEqual(expect.stringContaining('since there found other tests'));
  });

  it('a split run of go test prints only the events that count of a package that has run twice', async () => {
    const { split } = await runWithNativeTests();
    const lines = split.stdout.trim().split('\n');
    const events = lines.map((line) => JSON.parse(line) as { Action: string; Test?: string });
    const passes = events.filter(({ Test, Action }) => Test === 'TestWorks' && Action === 'pass');
    expect(passes).toHaveLength(2);
    expect(split.stderr).toBe('');
  });

  it('a split run of go test merges only the coverage that counts of a package that has run twice', async () => {
    const { project } = await runWithNativeTests();
    const [mode, ...blocks] = project.text('c.out').trim().split('\n');
    expect(mode).toBe('mode: set');
    expect(blocks.toSorted()).toEqual([
      expect.stringMatching(/^example\.invalid\/m\/a\/p\.go:\S+ 1 1$/),
      expect.stringMatching(/^example\.invalid\/m\/b\/p\.go:\S+ 1 1$/),
    ]);
  });

  it('a split run of go test counts a package that does not build and a test that crashes as failures', async () => {
    const project = projectWith('', {
      'a/broken_test.go': `${HEADER}func TestBroken(t *testing.T) { missing() }`,
      'b/z_test.go': `${HEADER}func TestDies(t *testing.T) { p, _ := os.FindProcess(os.Getpid()); p.Kill(); select {} }`,
    });
    const { split } = await project.compare(`${GO_TEST} ./...`);
    expect(
      split.tests.failures.toSorted((one, other) => one.file.localeCompare(other.file)),
    ).toMatchObject([
      { name: 'example.invalid/m/a', message: expect.stringContaining('undefined: missing') },
      { name: 'TestDies', message: expect.stringContaining('killed') },
    ]);
  });

  it('a split run of go test does not count what -failfast has kept from running as failed', async () => {
    const failing = `${HEADER}func TestFirst(t *testing.T) { t.Error("no") }`;
    const { split } = await projectWith('', inBoth('a_test.go', failing)).compare(
      `${GO_TEST} -failfast ./...`,
    );
    expect(new Set(split.tests.failures.map(({ name }) => name))).toEqual(new Set(['TestFirst']));
    expect(split.tests.passed).toBe(0);
    expect(nodesOf(split)).toEqual(BOTH);
  });

  const runAfterHelp = sharedRun(() =>
    projectWith(SUBTESTS).compare('go help test | grep -c .; go -C a test -vet=off'),
  );

  it('a split run of go test counts the tests of the one package in the folder of -C', async () => {
    const { split } = await runAfterHelp();
    expect(split).toMatchObject({ code: 0, tests: { passed: 4 } });
  });

  it('a split run passes `go help` on to go', async () => {
    const { split, plainOutput } = await runAfterHelp();
    expect(linesWithoutTimes(split.stdout)).toEqual(linesWithoutTimes(plainOutput));
  });
});
