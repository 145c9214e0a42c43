/** Builds of real tools on named nodes with which no build folder is shared. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { waitForDiskClock } from '../../src/platform/files/disk-clock.ts';
import { barePath, MACHINE_TOOLS, PROFILE_FOR_OWN_NODE } from '../fixtures/bare-machine.ts';
import { lacks } from '../fixtures/needs.ts';
import { cleanEnv, TestMesh } from '../fixtures/nodes.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

type Files = Readonly<Record<string, string>>;

/** Each has a home of its own. `tower` has the C library of `here`, and the other two report another. */
const NODES = ['here', 'tower', 'older', 'newer'] as const;
type Node = (typeof NODES)[number];

const cargo = toolFolder('cargo');
const PATH = [barePath, cargo].filter((one) => one !== null).join(':');
const withGlibc = (ldd: string) => ({ tools: { ...MACHINE_TOOLS, cargo: '', ldd } });
let projects = 0;
let mesh: TestMesh;
let homeOf: (node: Node) => string;

beforeAll(async () => {
  mesh = await TestMesh.start(NODES, {
    launcherOf: (root) => {
      homeOf = (node) => join(root, `home-of-${node}`);
      for (const node of NODES)
        writeTree(homeOf(node), { ...PROFILE_FOR_OWN_NODE, 'include/mine.h': '' });
      return Object.fromEntries(
        NODES.map((node) => [node, ['env', `HOME=${homeOf(node)}`, `PATH=${PATH}`]]),
      );
    },
    facts: {
      here: withGlibc('2.36'),
      tower: withGlibc('2.36'),
      older: withGlibc('2.31'),
      newer: withGlibc('2.41'),
    },
  });
});
afterAll(() => mesh.stop());

const envHere = (): Files => ({ HOME: homeOf('here'), PATH });
const shell = (cwd: string, line: string): string =>
  execFileSync('sh', ['-ec', line], { cwd, env: cleanEnv(envHere()), stdio: 'pipe' }).toString();

function project(files: Files): string {
  const root = mesh.folder(`project-${++projects}`);
  writeTree(root, { '.gitignore': 'build\ndist\ntarget\n', ...files });
  shell(root, 'git init -q; git config user.name a; git config user.email a@example.test');
  return root;
}

/** An edit within the same tick of the disk's clock as a build would be none, also to make. */
async function edit(cwd: string, files: Files): Promise<void> {
  await waitForDiskClock(Date.now() + 1, join(mesh.folder('clock'), 'probe'));
  writeTree(cwd, files);
}

async function resultOn(node: Node, cwd: string, line: string) {
  const words = ['run', '--on', node, '--', line];
  const { code, stderr } = await mesh.node('here').run(words, { cwd, env: envHere() });
  return { code, stderr: stderr.toString() };
}

/** @returns the exit code of meshwork */
const runOn = async (node: Node, cwd: string, line: string): Promise<number | null> =>
  (await resultOn(node, cwd, line)).code;

const UP_TO_DATE = { code: 0, stderr: expect.not.stringContaining('out of date') };

const saying = (word: string): Files => ({
  'main.c': `#include <stdio.h>\n#include <mine.h>\nint main() { printf("${word}"); }\n`,
});

describe.skipIf(lacks('Linux') || cargo === null)('cargo, with a macro in each home', () => {
  const crateSaying = (word: string): Files => ({
    'src/main.rs': `fn main() { print!("${word}{}", dep::nothing!()) }`,
  });

  const builtInTurns = sharedRun(async () => {
    const dependency = project({
      'Cargo.toml': 'lib.proc-macro = true\n[package]\nname = "dep"\nedition = "2021"\n',
      'src/lib.rs': `use proc_macro::TokenStream as Tokens;
        #[proc_macro] pub fn nothing(_: Tokens) -> Tokens { "\\"\\"".parse().unwrap() }`,
    });
    shell(dependency, 'git add .; git commit -qm first');
    const cwd = project({
      'Cargo.toml': `[package]\nname = "p"\nedition = "2021"\n[dependencies]\ndep.git = "file://${dependency}"\n`,
      Makefile: 'docs:\n',
      ...crateSaying('first'),
    });
    shell(cwd, 'cargo generate-lockfile');
    await runOn('tower', cwd, 'cargo build');
    await edit(cwd, crateSaying('second'));
    shell(cwd, 'cargo build');

    await runOn('tower', cwd, 'cargo build --release');
    const afterRelease = shell(cwd, 'target/debug/p; echo; target/release/p');
    await runOn('tower', cwd, 'make docs');
    const afterIdle = shell(cwd, 'target/debug/p');

    await edit(cwd, crateSaying('third'));
    await runOn('tower', cwd, 'cargo build');
    const fetched = shell(cwd, 'target/debug/p');
    await edit(cwd, crateSaying('fourth'));
    const compiled = shell(cwd, 'cargo build 2>&1').match(/(?<=Compiling )\w+/g);
    return { afterRelease, afterIdle, fetched, compiled, builtHere: shell(cwd, 'target/debug/p') };
  });

  it('a release build there leaves the newer debug program here', async () => {
    expect((await builtInTurns()).afterRelease).toBe('second\nsecond');
  });

  it('a command with nothing to do leaves the newer program here', async () => {
    expect((await builtInTurns()).afterIdle).toBe('second');
  });

  it('the next build here keeps the dependencies that were compiled here', async () => {
    expect((await builtInTurns()).compiled).toEqual(['p']);
  });

  it('the machines can go on building in turns', async () => {
    expect(await builtInTurns()).toMatchObject({ fetched: 'third', builtHere: 'fourth' });
  });
});

describe.skipIf(lacks('Linux', 'cmake', 'make', 'gcc'))('CMake, with a header in each home', () => {
  const BUILD = 'cmake -B build && cmake --build build';

  const builtOnTower = sharedRun(async () => {
    const cwd = project({
      'CMakeLists.txt': `cmake_minimum_required(VERSION 3.13)
        project(p C)
        find_path(MINE mine.h PATHS $ENV{HOME}/include)
        configure_file(found.in found.h)
        add_executable(p main.c)
        target_include_directories(p PRIVATE \${MINE})
        add_custom_command(TARGET p POST_BUILD COMMAND p > said.txt)\n`,
      'found.in': '@MINE@',
      ...saying('old'),
    });
    shell(cwd, 'cmake -B build -DCMAKE_BUILD_TYPE=Debug; cmake --build build');
    await edit(cwd, saying('new'));
    const { code, stderr } = await resultOn('tower', cwd, BUILD);
    const fetched = { code, stderr, prints: shell(cwd, 'build/p; cat build/said.txt') };
    const namingTower = shell(cwd, `grep -rIl ${homeOf('tower')} build || true`);

    await edit(cwd, saying('newer'));
    const builtHere = shell(cwd, `(${BUILD}) >&2; build/p; grep BUILD_TYPE: build/CMakeCache.txt`);
    return { fetched, namingTower, builtHere };
  });

  it('the program comes home, with what the build has generated', async () => {
    expect((await builtOnTower()).fetched).toEqual({ ...UP_TO_DATE, prints: 'newnew' });
  });

  it('nothing that was configured there comes home', async () => {
    expect((await builtOnTower()).namingTower).toBe('');
  });

  it('the next build here works, with its own settings', async () => {
    expect((await builtOnTower()).builtHere).toBe('newerCMAKE_BUILD_TYPE:STRING=Debug\n');
  });
});

describe.skipIf(lacks('Linux', 'cmake', 'make', 'gcc'))('CMake, configured here earlier', () => {
  const BUILD = 'cmake -B build && cmake --build build';
  const LISTS = `cmake_minimum_required(VERSION 3.13)
    project(p NONE)
    enable_testing()
    configure_file(input.txt input.txt COPYONLY)
    add_test(NAME green COMMAND true)\n`;
  const NEW_TEST = { 'CMakeLists.txt': `${LISTS}add_test(NAME red COMMAND false)\n` };
  const outOfDate = (file: string) => ({
    code: 0,
    stderr: expect.stringMatching(`build/ is out of date here.*build/${file}.*\`cmake build\``),
  });

  async function editedAfterBuild(files: Files): Promise<string> {
    const cwd = project({ 'CMakeLists.txt': LISTS, 'input.txt': 'first' });
    shell(cwd, BUILD);
    await edit(cwd, files);
    return cwd;
  }

  it.each<{ node: Node; files: Files; differing: string }>([
    { node: 'older', files: { 'input.txt': 'second' }, differing: 'input.txt' },
    { node: 'newer', files: NEW_TEST, differing: 'CTestTestfile.cmake' },
  ])('a build on $node says that $differing is out of date here', async (row) => {
    const cwd = await editedAfterBuild(row.files);
    expect(await resultOn(row.node, cwd, BUILD)).toEqual(outOfDate(row.differing));
  });

  it('an edit that changes nothing of the configuration gets no notice', async () => {
    const cwd = await editedAfterBuild({ 'README.md': 'new' });
    expect(await resultOn('older', cwd, BUILD)).toEqual(UP_TO_DATE);
  });

  const withNewTest = sharedRun(async () => {
    const cwd = await editedAfterBuild(NEW_TEST);
    await runOn('older', cwd, BUILD);
    const idle = await resultOn('older', cwd, 'cmake --build build');
    const tested = shell(cwd, 'cmake build; cd build; ctest 2>&1 || true');
    return { idle, tested, afterwards: await resultOn('older', cwd, BUILD) };
  });

  it('a build with nothing to do still says that the tests here are out of date', async () => {
    expect((await withNewTest()).idle).toEqual(outOfDate('CTestTestfile.cmake'));
  });

  it('after the advised command, the new test fails here', async () => {
    expect((await withNewTest()).tested).toContain('1 tests failed out of 2');
  });

  it('after the advised command, a build there gets no notice', async () => {
    expect((await withNewTest()).afterwards).toEqual(UP_TO_DATE);
  });
});

describe.skipIf(lacks('Linux', 'make', 'gcc'))('configure, run here earlier', () => {
  it('a header that differs between the machines is not called out of date', async () => {
    const cwd = project({
      'main.c': 'int main() {}',
      Makefile: 'build/p: main.c\n\tcc -o $@ main.c\n',
      configure: 'mkdir -p build; cd build; echo "$HOME" | tee config.h config.status config.log',
    });
    shell(cwd, 'sh configure; make');
    await edit(cwd, { 'README.md': 'new' });
    expect(await resultOn('older', cwd, 'sh configure && make')).toEqual(UP_TO_DATE);
  });
});

describe.skipIf(lacks('Linux', 'cmake', 'make', 'gcc'))('CMake, never configured here', () => {
  const builtOnOlder = sharedRun(async () => {
    const cwd = project({
      'CMakeLists.txt': `cmake_minimum_required(VERSION 3.13)
        project(p NONE)
        enable_testing()
        configure_file(input.txt input.txt COPYONLY)
        add_test(NAME reads COMMAND grep first input.txt)\n`,
      'input.txt': 'first',
    });
    await runOn('older', cwd, 'cmake -B build && cmake --build build');
    const tested = shell(cwd, 'cd build; ctest 2>&1');
    await edit(cwd, { 'input.txt': 'second' });
    await runOn('older', cwd, 'cmake --build build');
    return { tested, input: shell(cwd, 'cat build/input.txt || true') };
  });

  it('its tests run here, with the files that configuring has copied', async () => {
    expect((await builtOnOlder()).tested).toContain('0 tests failed out of 1');
  });

  it('a later build there brings those files up to date', async () => {
    expect((await builtOnOlder()).input).toBe('second');
  });
});

describe.skipIf(lacks('Linux', 'make', 'gcc'))('make', () => {
  const PROGRAM = {
    Makefile: `build/p: main.c
\tmkdir -p build; cc -MMD -I$$HOME/include main.c -o $@
test app: build/p
docs:
page:
\tmkdir -p build; echo page >build/page.html
-include build/p.d
`,
    'package.json': JSON.stringify({ scripts: { build: 'mkdir -p dist; echo 1 >dist/a.js' } }),
    ...saying('old'),
  };

  /** The project has the old program, and `make test` has left the new one on the node. */
  async function testedOn(node: Node): Promise<string> {
    const cwd = project(PROGRAM);
    shell(cwd, 'make');
    await edit(cwd, saying('new'));
    await runOn(node, cwd, 'make test');
    return cwd;
  }

  describe('on a node with an older C library', () => {
    const withNothingToDo = sharedRun(async () => {
      const cwd = await testedOn('older');
      shell(cwd, 'touch build/index');
      const code = await runOn('older', cwd, 'make && date >stamp');
      const fetched = { code, prints: shell(cwd, 'build/p') };
      return { fetched, headers: shell(cwd, 'cat build/p.d'), next: shell(cwd, 'make') };
    });

    it('brings the program although it had nothing to do, and another file here is newer', async () => {
      expect((await withNothingToDo()).fetched).toEqual({ code: 0, prints: 'new' });
    });

    it("leaves the compiler's list of headers as it is here", async () => {
      expect((await withNothingToDo()).headers).toContain(homeOf('here'));
    });

    it('leaves the program to be made anew by the next build here', async () => {
      expect((await withNothingToDo()).next).toContain('main.c -o build/p');
    });

    it('does not replace a program by an older one, although a fetch has dated it back', async () => {
      const cwd = await testedOn('older');
      await edit(cwd, saying('newest'));
      await runOn('newer', cwd, 'make test');
      const words = ['run', '--on', 'newer', '--out', 'build/p', '--', 'make'];
      await mesh.node('here').must(words, { cwd, env: envHere() });
      await runOn('older', cwd, 'make docs');
      expect(shell(cwd, 'build/p')).toBe('newest');
    });
  });

  describe('on a node with a newer C library', () => {
    const besideTested = sharedRun(() => testedOn('newer'));

    it.each(['npm run build', 'make docs'])(
      '`%s` passes beside a program that is not its own',
      async (line) => {
        expect(await runOn('newer', await besideTested(), line)).toBe(0);
      },
    );

    it('brings a page that it has written beside such a program', async () => {
      const cwd = await besideTested();
      expect(await runOn('newer', cwd, 'make page')).toBe(0);
      expect(shell(cwd, 'build/p; cat build/page.html')).toBe('oldpage\n');
    });

    it.each(['make', 'make app', 'make build/p', 'make && date >stamp'])(
      '`%s` ends with 125 although it had nothing to do, and another file here is newer',
      async (line) => {
        const cwd = await besideTested();
        shell(cwd, 'touch build/index');
        expect(await runOn('newer', cwd, line)).toBe(125);
      },
    );

    it('ends with 125 again although the program beside the outdated one is current', async () => {
      const Makefile = `all: build/p build/other\nbuild/other: | build/p\n\tcp build/p $@\n${PROGRAM.Makefile}`;
      const cwd = project({ ...PROGRAM, Makefile });
      await runOn('newer', cwd, 'make');
      shell(cwd, 'make');
      await edit(cwd, saying('new'));
      await runOn('newer', cwd, 'make');
      expect(await runOn('newer', cwd, 'make')).toBe(125);
    });

    const triedThrice = sharedRun(async () => {
      const cwd = project(PROGRAM);
      shell(cwd, 'make');
      await edit(cwd, saying('new'));
      const first = await runOn('newer', cwd, 'make app');
      const again = await runOn('newer', cwd, 'make app');
      shell(cwd, 'make');
      return { first, again, afterBuildHere: await runOn('newer', cwd, 'make app') };
    });

    it('a goal that has made the program ends with 125, also the second time', async () => {
      expect(await triedThrice()).toMatchObject({ first: 125, again: 125 });
    });

    it('passes with nothing to do once the program was built here, too', async () => {
      expect((await triedThrice()).afterBuildHere).toBe(0);
    });
  });
});
