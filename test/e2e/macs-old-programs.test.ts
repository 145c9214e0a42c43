import { spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { nextSecondBegins } from '../fixtures/apples-make.ts';
import { lacks } from '../fixtures/needs.ts';
import { folderOfRun } from '../fixtures/run-folder.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeScript } from '../fixtures/temporary-folder.ts';
import { ranOn, type RunDocument, UnlikeMachines } from '../fixtures/unlike-machines.ts';
import { until } from '../fixtures/until.ts';

const FILES = {
  '.gitignore': 'app\n*.o\nbuild/\n',
  'main.c': 'int main(void) { return 0; }\n',
  Makefile: `app: main.o
\tcc -o $@ $<
main.o: main.c
\tcc -c $<
test: app
\ttest -x app && sleep 1
run: app
\ttest -x app
lint:
\tcc -fsyntax-only main.c
`,
  'test.sh': './app && exit $1\n',
  'app.test.js': `require('node:child_process').execSync('sleep 1; ./app');\n`,
};

/** The real one would download what it needs for these. */
const DENO = `case "$1" in
compile) cc -o "$3" main.c ;;
bundle) sleep 1; mkdir -p dist; pwd -P > "$3" ;;
*) echo deno 1.0.0 ;;
esac`;

const RED_CMAKE = {
  '.gitignore': 'build/\n',
  'CMakeLists.txt': `cmake_minimum_required(VERSION 3.20)
project(app NONE)
enable_testing()
add_test(NAME red COMMAND false)
`,
  'CMakePresets.json': JSON.stringify({
    version: 2,
    configurePresets: [{ name: 'dev', generator: 'Unix Makefiles', binaryDir: 'build' }],
    testPresets: [{ name: 'dev', configurePreset: 'dev' }],
  }),
};

const onPrograms = ({ notices }: RunDocument): string[] =>
  notices.filter((notice) => /\b(?:app|main\.o)\b/.test(notice));

const codeOfApp = (root: string): number | null => spawnSync(join(root, 'app')).status;

async function edit(root: string, exitCode: number): Promise<void> {
  await nextSecondBegins();
  writeFileSync(join(root, 'main.c'), `int main(void) { return ${exitCode}; }\n`);
}

describe.skipIf(lacks('make', 'gcc'))('two Macs that each keep their own build', () => {
  let machines: UnlikeMachines;
  beforeAll(async () => {
    const bin = folderOfRun('deno-');
    writeScript(join(bin, 'deno'), DENO);
    machines = await UnlikeMachines.start(undefined, {
      folders: [bin],
      tools: ['deno'],
      homeFiles: {},
    });
    await machines.overload('desk');
  });
  afterAll(async () => machines.stop());

  it.skipIf(lacks('cmake'))('ctest finds the red test of the build on a busy Mac', async () => {
    const root = machines.project(RED_CMAKE);
    ranOn('desk', await machines.on('desk', root, 'cmake --preset dev'));
    const run = await machines.bash(root, 'ctest --preset dev');
    expect(run).toMatchObject({ executed_on: 'desk', return_code: 8 });
    expect(run.route).toContain("laptop would not get this machine's build, which ctest needs");
  });

  const buildsThere = sharedRun(async () => {
    const root = machines.project(FILES);
    const routedBuild = await machines.bash(root, 'make');
    const beforeEdit = await machines.bash(root, 'make test');
    await edit(root, 7);
    const endsInCheck = await machines.on('laptop', root, 'make && make test');
    const runsIt = await machines.on('laptop', root, 'make run');
    const idleTest = await machines.on('laptop', root, 'make test');
    const idleBuild = await machines.on('laptop', root, 'make');
    const withOs = await machines.bash(root, 'make -s test', { requires_os: 'darwin' });
    const withoutCompiler = await machines.on('laptop', root, 'test -f app');
    const linter = await machines.bash(root, 'make lint');

    const routedTest = await machines.bash(root, 'make test');
    const codeHere = codeOfApp(root);
    await edit(root, 8);
    const nextTest = await machines.bash(root, 'make test 2>&1 | tail -5');
    const namedBuild = await machines.on('laptop', root, 'make');
    const afterBuildHere = await machines.on('laptop', root, 'make test');

    const quiet = { withOs, withoutCompiler, afterBuildHere };
    const routed = { routedBuild, beforeEdit, linter, routedTest, codeHere, nextTest };
    return { ...routed, endsInCheck, runsIt, idleTest, idleBuild, namedBuild, ...quiet };
  });

  it('a task that leaves a program here outdated runs again here', async () => {
    expect(await buildsThere()).toMatchObject({
      routedTest: { executed_on: 'desk', return_code: 0, attempts: 2 },
      codeHere: 7,
    });
  });

  it('such a task does not run twice again', async () => {
    expect((await buildsThere()).nextTest).toMatchObject({ executed_on: 'desk', attempts: 1 });
  });

  it.each(['beforeEdit', 'linter'] as const)(
    'a task that outdates no program runs once, on the other Mac: %s',
    async (step) => void ranOn('laptop', (await buildsThere())[step]),
  );

  it.each(['idleBuild', 'namedBuild'] as const)(
    'a build on the named Mac fails over an older one here: %s',
    async (step) => {
      const { error } = (await buildsThere())[step];
      expect(error?.message).toMatch(/app.* on laptop is not here/);
    },
  );

  it('the route of a compiled build does not advise any platform', async () => {
    const { routedBuild } = await buildsThere();
    expect(routedBuild.route).toContain('could not be used here');
    expect(routedBuild.route).not.toContain('requires_os');
  });

  it('a build that outdates no program here is only said to stay on its node', async () => {
    expect(onPrograms((await buildsThere()).beforeEdit)).toEqual([
      expect.stringContaining('each machine keeps its own build'),
    ]);
  });

  it.each(['endsInCheck', 'runsIt', 'idleTest'] as const)(
    'one line names the outdated program here after a named check that compiles: %s',
    async (step) => {
      const run = (await buildsThere())[step];
      expect(run).toMatchObject({ executed_on: 'laptop', success: true });
      expect(onPrograms(run)).toEqual([expect.stringMatching(/^app here .*outdated.*auto_route/)]);
    },
  );

  it.each(['withOs', 'withoutCompiler', 'afterBuildHere'] as const)(
    'no line names an outdated program: %s',
    async (step) => {
      const run = (await buildsThere())[step];
      ranOn('laptop', run);
      expect(onPrograms(run)).toEqual([]);
    },
  );

  const buildsAgain = sharedRun(async () => {
    const cwd = machines.project(FILES);
    const build = 'mkdir -p build && cc -o build/one main.c';
    const buildInShell = async (): Promise<string> => {
      const env = { CLAUDE_CODE_SESSION_ID: 'another' };
      const words = ['run', '--on', 'laptop', '--', build];
      return (await machines.mesh.node('desk').run(words, { cwd, env })).stderr.toString();
    };
    await machines.on('laptop', cwd, build);
    const again = await machines.on('laptop', cwd, build);
    const withNewPath = await machines.on('laptop', cwd, `${build} && cc -o app main.c`);
    return { again, withNewPath, ofOther: await buildInShell(), inShell: await buildInShell() };
  });

  it('an agent that was told of a build which stays finds it only in left_there', async () => {
    const { again } = await buildsAgain();
    expect(again).toMatchObject({ notices: [], changes: { left_there: [{ path: 'build' }] } });
  });

  it('an agent is told again if a further build stays', async () => {
    expect((await buildsAgain()).withNewPath.notices.join()).toContain('build, app stay on laptop');
  });

  it('another agent is told of a build that stays, too', async () => {
    expect((await buildsAgain()).ofOther).toContain('build stays on laptop');
  });

  it('a shell that was told of a build which stays gets only its name', async () => {
    expect((await buildsAgain()).inShell).toBe('meshwork: left on laptop: build\n');
  });

  const testsThere = sharedRun(async () => {
    const root = machines.project(FILES);
    const buildHere = async (): Promise<void> => {
      await nextSecondBegins();
      ranOn('desk', await machines.on('desk', root, 'make -B'));
    };
    ranOn('laptop', await machines.on('laptop', root, 'make test'));
    await buildHere();
    const failed = await machines.on('laptop', root, 'sh test.sh 1');
    const noTest = await machines.on('laptop', root, 'ls');
    const first = await machines.on('laptop', root, 'sh test.sh');
    const second = await machines.on('laptop', root, 'sh test.sh');
    await buildHere();
    const afterNextBuild = await machines.on('laptop', root, 'sh test.sh');
    return { failed, noTest, first, second, afterNextBuild };
  });

  it.each(['first', 'afterNextBuild'] as const)(
    "a test that passes beside the node's old program is told so: %s",
    async (step) => {
      const run = (await testsThere())[step];
      ranOn('laptop', run);
      expect(onPrograms(run)).toEqual([
        expect.stringMatching(/^app is older on laptop .*auto_route/),
      ]);
    },
  );

  it.each(['failed', 'noTest', 'second'] as const)(
    "no notice names the node's old program: %s",
    async (step) => {
      const { notices } = (await testsThere())[step];
      expect(notices.join()).not.toContain('older on laptop');
    },
  );

  /** The laptop has built `app` before an edit, and the desk after it. */
  async function outdatedOnLaptop(exitCode: number): Promise<string> {
    const root = machines.project(FILES);
    await machines.on('laptop', root, 'make test');
    await edit(root, exitCode);
    // A program with the same bytes on both Macs would not be outdated.
    appendFileSync(join(root, 'main.c'), 'int is_edited = 1;\n');
    await machines.on('desk', root, 'make');
    return root;
  }

  const namedTests = sharedRun(async () => {
    const root = await outdatedOnLaptop(1);
    const startsIt = await machines.on('laptop', root, 'sh test.sh');
    const codeHere = codeOfApp(root);
    const kept = await machines.on('laptop', root, 'ls ../../*.slot/outdated');
    const routed = await machines.bash(root, 'node --test');
    return { startsIt, codeHere, kept, routed };
  });

  it("a suite that starts the named Mac's outdated program fails, and is told why", async () => {
    const { startsIt } = await namedTests();
    expect(startsIt).toMatchObject({ executed_on: 'laptop', return_code: 127 });
    expect(startsIt.notices).toContainEqual(expect.stringMatching(/^app on laptop .*set aside/));
  });

  it('a program that is set aside on the node stays as it is here', async () => {
    expect((await namedTests()).codeHere).toBe(1);
  });

  it('the node keeps a program that is set aside', async () => {
    expect((await namedTests()).kept.stdout).toMatch(/^app\b/);
  });

  it('a routed test still avoids the Mac whose program is set aside', async () => {
    expect((await namedTests()).routed).toMatchObject({
      executed_on: 'desk',
      route: expect.stringContaining('laptop has an older build of app'),
    });
  });

  it('a suite that runs make itself passes on the named Mac whose program is outdated', async () => {
    const root = await outdatedOnLaptop(0);
    const suite = `require('node:child_process').execSync('make && ./app');\n`;
    writeFileSync(join(root, 'app.test.js'), suite);
    ranOn('laptop', await machines.on('laptop', root, 'node --test'));
  });

  it('a downloaded tool that is the same on both Macs is not set aside after an edit', async () => {
    const root = machines.project(FILES);
    for (const machine of ['laptop', 'desk'] as const)
      ranOn(machine, await machines.on(machine, root, 'cat /bin/true > app; chmod +x app'));
    await edit(root, 0);
    ranOn('laptop', await machines.on('laptop', root, 'sh test.sh'));
  });

  const besideJob = sharedRun(async () => {
    const root = await outdatedOnLaptop(0);
    const waits = 'touch begun; until [ -e go ]; do sleep 0.1; done; ./app';
    const words = ['run', '--on', 'laptop', '--live', '--', waits];
    const running = machines.mesh.node('desk').run(words, { cwd: root });
    await until('the other job runs', () => existsSync(join(root, 'begun')));
    const test = await machines.on('laptop', root, 'sh test.sh');
    writeFileSync(join(root, 'go'), '');
    return { test, other: await running };
  });

  it('a test is refused while another job uses the tree with the outdated program', async () => {
    expect((await besideJob()).test).toMatchObject({
      return_code: null,
      error: { message: expect.stringMatching(/app on laptop is outdated.*another job/) },
    });
  });

  it('a job that runs keeps its outdated program', async () => {
    expect((await besideJob()).other).toMatchObject({ code: 0 });
  });

  const routedTests = sharedRun(async () => {
    const root = machines.project(FILES);
    await machines.on('laptop', root, 'make test');
    await edit(root, 1);
    await machines.on('desk', root, 'make');
    const test = await machines.bash(root, 'node --test');
    const linter = await machines.bash(root, 'make lint');
    await edit(root, 0);
    await machines.on('laptop', root, 'make test');
    return { test, linter, afterBuildThere: await machines.bash(root, 'node --test') };
  });

  it('a test that compiles nothing avoids the Mac whose program is older', async () => {
    expect((await routedTests()).test).toMatchObject({
      executed_on: 'desk',
      return_code: 1,
      route: expect.stringContaining('laptop has an older build of app'),
    });
  });

  it.each(['linter', 'afterBuildThere'] as const)('a check still leaves: %s', async (step) => {
    ranOn('laptop', (await routedTests())[step]);
  });

  /** No word of its line says that it compiles. */
  const packing = (): string =>
    machines.project({
      ...FILES,
      '.meshwork.toml': '[classes]\nheavy = ["node pack.js"]\n',
      'pack.js': `require('node:child_process').execSync('sleep 1; cc -o app main.c');\n`,
    });

  it('a script whose program stays on the other Mac fails, and then avoids that Mac', async () => {
    const root = packing();
    const runs = [
      await machines.bash(root, 'node pack.js'),
      await machines.bash(root, 'node pack.js'),
    ];
    expect(runs).toMatchObject([
      { executed_on: 'laptop', error: { message: expect.stringContaining('app on laptop') } },
      { executed_on: 'desk', success: true },
    ]);
  });

  it('a script on the named Mac fails only over an older program here', async () => {
    const root = packing();
    const first = await machines.on('laptop', root, 'node pack.js');
    await machines.on('desk', root, 'make');
    await edit(root, 1);
    expect([first, await machines.on('laptop', root, 'node pack.js')]).toMatchObject([
      { success: true },
      { success: false, return_code: 0 },
    ]);
  });

  it('`deno compile` runs again here', async () => {
    const root = machines.project({ ...FILES, 'main.ts': '' });
    const run = await machines.bash(root, 'deno compile -o app main.ts');
    expect(run).toMatchObject({ executed_on: 'desk', return_code: 0, attempts: 2 });
    expect(codeOfApp(root)).toBe(0);
  });

  it('a build whose bundle holds the path there runs again here, and then avoids that Mac', async () => {
    const root = machines.project({ '.gitignore': 'dist/\n', 'main.ts': '' });
    const line = 'deno bundle -o dist/main.js main.ts';
    const first = await machines.bash(root, line);
    expect(readFileSync(join(root, 'dist/main.js'), 'utf8')).toBe(`${realpathSync(root)}\n`);
    expect([first, await machines.bash(root, line)]).toMatchObject([
      { executed_on: 'desk', return_code: 0, attempts: 2 },
      { route: expect.stringContaining('laptop did not give'), attempts: 1 },
    ]);
  });
});
