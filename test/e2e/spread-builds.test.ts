/** `run --split` with real build tools, compilers and distcc. */
import { existsSync, mkdirSync, renameSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { SplitReport } from '../../src/split/split-facts.ts';
import { shellWords } from '../../src/split/shell-lines.ts';
import { commandHistory } from '../../src/split/history.ts';
import type { Check } from '../../src/protocol/doctor.ts';
import { homeAt } from '../../src/settings/home-paths.ts';
import { BUILD_MS_MAX, BuildMesh, UNITS } from '../fixtures/build-mesh.ts';
import { McpSession } from '../fixtures/mcp-client.ts';
import { lacks } from '../fixtures/needs.ts';
import { CLI, processesAt } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { until } from '../fixtures/until.ts';
import { toolFolder } from '../fixtures/real-tools.ts';
import { lineSpec, SHIPPED } from '../fixtures/plain-spec.ts';

const MAKEFILE = `all: ${UNITS.map((unit) => `out/${unit}.o`).join(' ')}
out/%.o: %.c
\t@mkdir -p out && $(CC) -O2 -MD $(CFLAGS) -c $< -o $@
`;
const CMAKE_LISTS = `cmake_minimum_required(VERSION 3.17)
project(units C)
add_library(units ${UNITS.map((unit) => `${unit}.c`).join(' ')})
`;
const CMAKE_LISTS_OF_CXX20 = `cmake_minimum_required(VERSION 4.0)
set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_COMPILER_WORKS YES)
project(units CXX)
add_library(units OBJECT ${UNITS.map((unit) => `${unit}.cc`).join(' ')})
`;
const SETUP_PY = `from setuptools import Extension, setup
setup(name='units', ext_modules=[Extension(u, [u + '.c']) for u in ${JSON.stringify(UNITS)}])
`;
const MESON_BUILD = `project('units', 'c', default_options: ['buildtype=release'])
static_library('units', ${UNITS.map((unit) => `'${unit}.c'`).join(', ')})
`;

/** @param more each unit ends with this text */
function filesWith(more = ''): Record<string, string> {
  const sourceOf = (unit: string): string =>
    `#include "common.h"\nnumber ${unit}(number n) { return n * 3; }\n${more}\n`;
  return {
    ...Object.fromEntries(UNITS.map((unit) => [`${unit}.c`, sourceOf(unit)])),
    'common.h': 'typedef int number;\n',
    Makefile: MAKEFILE,
    'CMakeLists.txt': CMAKE_LISTS,
    'meson.build': MESON_BUILD,
    'setup.py': SETUP_PY,
  };
}

const ON_BOTH = { return_code: 0, executed_on: 'here, there', notices: [] };
const onlyHere = (notice: RegExp) => ({
  return_code: 0,
  executed_on: 'here',
  notices: [expect.stringMatching(notice)],
});
const reportedHere = ({ compiled = [] }: SplitReport): number =>
  compiled.find(({ node }) => node === 'here')?.files ?? 0;
const commandIn = (notices: readonly string[]): string => /`(.*)`/.exec(notices.join())?.[1] ?? '';
const hasTools = !lacks('Linux', 'distcc', 'gcc', 'make');

describe.runIf(hasTools)('a spread build', { timeout: BUILD_MS_MAX }, () => {
  const mesh = new BuildMesh();

  const hide = (program: string): void => {
    const path = join(mesh.path, program);
    renameSync(path, `${path}.hidden`);
    onTestFinished(() => renameSync(`${path}.hidden`, path));
  };
  /** The end of `hide` puts the program back over the link. */
  const replace = (program: string, other: string): void => {
    hide(program);
    symlinkSync(other, join(mesh.path, program));
  };
  const doctorOnBuilds = async (): Promise<Check[]> => {
    const { stdout } = await mesh.node('here').run(['doctor', '--json']);
    const { checks } = JSON.parse(stdout.toString()) as { checks: Check[] };
    return checks.filter(({ name }) => name === 'builds');
  };
  // doctor does not wait long for a node that has stalled.
  const expectOfDoctor = () => expect.poll(doctorOnBuilds, { timeout: BUILD_MS_MAX });

  const buildInBothWays = sharedRun(async () => {
    const project = mesh.project(filesWith('char large[1000000] = {1};'));
    await project.plain('make CFLAGS="-g -Werror"');
    const plain = project.takeObjects();
    await project.prove();

    const countJobs = async (): Promise<number> =>
      (await mesh.node('there').ask((api) => api.call('jobs', { all: true }))).jobs.length;
    const jobsBefore = await countJobs();
    const run = await project.spread('make -j2 CFLAGS="-g -Werror"');
    return { run, plain, spread: project.takeObjects(), newJobs: (await countJobs()) - jobsBefore };
  });

  it('a spread build makes the objects and dependency files of a plain build', async () => {
    const { run, plain, spread } = await buildInBothWays();
    expect(run).toMatchObject(ON_BOTH);
    expect(spread).toEqual(plain);
  });

  it('a spread build says how many files have compiled on which nodes', async () => {
    const { run } = await buildInBothWays();
    expect(run.route).toMatch(/^3 files compiled on here and there, in /);
  });

  it('a spread build is one job in the list', async () => {
    expect((await buildInBothWays()).newJobs).toBe(1);
  });

  it.skipIf(lacks('clang'))(
    "a spread build makes the same objects with the user's CC=clang",
    async () => {
      const project = mesh.project(filesWith());
      const make = 'CC=clang make CFLAGS="-g -Werror"';
      await project.plain(make);
      const plain = project.takeObjects();
      await project.prove(make);
      expect(await project.spread(`${make} -j2`)).toMatchObject(ON_BOTH);
      expect(project.takeObjects()).toEqual(plain);
    },
  );

  it("a spread build compiles a node's first files here as well", async () => {
    const run = await mesh.project(filesWith()).spread('make -j2');
    // The compiler here has run more often than the report says, which counts each file once.
    expect(mesh.takeCountHere()).toBeGreaterThan(reportedHere(run));
  });

  it('a spread build compiles no file twice once a node has made the same objects', async () => {
    const project = mesh.project(filesWith());
    await project.prove();
    mesh.takeCountHere();
    const run = await project.spread('make -j2');
    expect(run).toMatchObject(ON_BOTH);
    expect(mesh.takeCountHere()).toBe(reportedHere(run));
  });

  describe.skipIf(lacks('ccache'))('behind ccache, with a node whose objects differ', () => {
    const build = sharedRun(async () => {
      const project = mesh.project(filesWith());
      await project.plain('make CC=gcc');
      const plain = project.takeObjects();

      mesh.mark('differs-there');
      const run = await project.spread('make -j3 CC="ccache gcc"');
      const spread = project.takeObjects();

      await project.plain('make CC="ccache gcc"');
      return { run, plain, spread, cached: project.takeObjects() };
    });

    it('a spread build leaves out a node whose objects differ', async () => {
      const { run, plain, spread } = await build();
      expect(run).toMatchObject(
        onlyHere(/^there was left out, since its object of unit\d\.c differs/),
      );
      expect(spread).toEqual(plain);
    });

    it('a spread build leaves no differing object of a node in the cache', async () => {
      const { plain, cached } = await build();
      expect(cached).toEqual(plain);
    });
  });

  it('a spread build asks a compiler with the variables that make gives it', async () => {
    // With WRAPS, the compilers of `BuildMesh` add -fwrapv. Only the one here gets the variable.
    const run = await mesh.project(filesWith()).splitUntilAnswered('make -j2 WRAPS=yes');
    expect(run).toMatchObject(onlyHere(/^there was left out.*-fwrapv only on this machine$/));
  });

  const cmake4 = toolFolder('ctest-4');
  it.skipIf(cmake4 === null || lacks('cmake', 'ninja', 'clang++-19', 'clang-scan-deps-19'))(
    'a spread build works with C++20, for which CMake 4 looks for modules',
    async () => {
      const project = mesh.project({
        ...Object.fromEntries(UNITS.map((unit) => [`${unit}.cc`, `int ${unit};\n`])),
        'CMakeLists.txt': CMAKE_LISTS_OF_CXX20,
      });
      replace('cmake', `${cmake4}/cmake`);
      const line = 'CXX=clang++-19 cmake -G Ninja -B build && cmake --build build';
      expect(await project.spread(line)).toMatchObject(ON_BOTH);
      await project.plain('grep -q modmap build/CMakeFiles/rules.ninja');
    },
  );

  it.skipIf(lacks('setuptools'))('a spread build works with the -j of setuptools', async () => {
    const run = await mesh.project(filesWith()).spread('CC=gcc python3 setup.py build_ext -j2');
    expect(run).toMatchObject(ON_BOTH);
  });

  it.skipIf(lacks('setuptools'))(
    'a spread build says that setuptools compiles one file at a time without -j',
    async () => {
      const run = await mesh.project(filesWith()).split('python3 setup.py build_ext');
      expect(run).toMatchObject(onlyHere(/^the build compiled one file at a time/));
    },
  );

  it.skipIf(lacks('ccache')).each([
    ['before the compiler', 'make -j2 CC="ccache gcc"'],
    ['under the name of the compiler', 'PATH="$PWD/links:$PATH" make -j2 CC=gcc'],
  ])('a spread build fills the cache that a plain build reads, with ccache %s', async (_, line) => {
    const project = mesh.project(filesWith());
    await project.plain('mkdir links && ln -s "$(command -v ccache)" links/gcc');
    expect(await project.spread(line)).toMatchObject(ON_BOTH);
    project.takeObjects();
    // The only misses are those of the spread build, one for each unit.
    expect(await project.plain(`${line} && ccache --print-stats`)).toMatch(/^cache_miss\s3$/m);
  });

  describe.skipIf(lacks('cmake', 'ninja', 'meson')).each([
    { tool: 'CMake for ninja', setup: 'cmake -G Ninja -B build', build: 'cmake --build build' },
    {
      tool: 'CMake for make',
      setup: 'mkdir build && (cd build && cmake ..)',
      build: 'cmake --build build',
    },
    { tool: 'Meson', setup: 'CC=gcc meson setup build', build: 'meson compile -C build' },
  ])('a new tree of $tool', ({ tool, setup, build }) => {
    const buildInTurns = sharedRun(async () => {
      const project = mesh.project(filesWith());
      const run = await project.spread(`${setup} && ${build}`);
      const traces = await project.plain("grep -rE 'catchers|meshwork-split' build; [ $? -le 1 ]");
      const plainAfterSpread = await project.plain(build);
      const spread = project.takeObjects();

      await project.plain(build);
      const spreadAfterPlain = (await project.split(build)).stdout;
      const plain = project.takeObjects();
      return { run, traces, plainAfterSpread, spreadAfterPlain, spread, plain };
    });

    it(`a spread build needs no -j with ${tool}`, async () => {
      expect((await buildInTurns()).run).toMatchObject(ON_BOTH);
    });

    it(`a spread build leaves no path of meshwork in a tree of ${tool}`, async () => {
      expect((await buildInTurns()).traces).toBe('');
    });

    it(`${tool} builds nothing anew because --split is added or dropped`, async () => {
      const { plainAfterSpread, spreadAfterPlain } = await buildInTurns();
      expect(plainAfterSpread).not.toMatch(/unit\d/);
      expect(spreadAfterPlain).not.toMatch(/unit\d/);
    });

    it(`a spread build makes the objects of a plain build with ${tool}`, async () => {
      const { spread, plain } = await buildInTurns();
      expect(spread).toEqual(plain);
    });
  });

  it.skipIf(lacks('cmake', 'ninja', 'meson')).each([
    ['CMake', 'cmake -G Ninja -B build', 'cmake -B build && ninja -C build'],
    ['Meson', 'CC=$(command -v gcc) meson setup build', 'ninja -C build'],
  ])(
    'a build in a tree that %s made without meshwork is given a line after which it is spread',
    async (_, setup, build) => {
      const project = mesh.project(filesWith());
      await project.plain(setup);
      const whole = await project.split(build);
      expect(whole).toMatchObject(onlyHere(/calls its compilers by their paths/));
      await project.plain(commandIn(whole.notices));
      expect(await project.spread(build)).toMatchObject(ON_BOTH);
    },
  );

  it('a make whose CC is a path is given a line that is spread', async () => {
    const project = mesh.project(filesWith());
    const { notices } = await project.split(`make -j2 CC=${mesh.path}/gcc`);
    expect(await project.spread(`${commandIn(notices)} -B`)).toMatchObject(ON_BOTH);
  });

  it("a spread build gives the objects of another node the command's umask", async () => {
    const project = mesh.project(filesWith());
    await project.prove();
    expect(await project.spread('umask 077 && make -j2')).toMatchObject(ON_BOTH);
    const modes = UNITS.map((unit) => statSync(join(project.root, `out/${unit}.o`)).mode & 0o777);
    expect(new Set(modes)).toEqual(new Set([0o600]));
  });

  it('a spread build compiles here what needs a header that is left out, and spreads the rest', async () => {
    // The first unit holds the only slot here, so the other two are offered to the other node.
    const untilSlotIsTaken = `until [ -e ${mesh.path}/../marks/compiled-here ]; do sleep 0.1; done`;
    const project = mesh.project({
      ...filesWith(),
      '.meshworkignore': 'private.h\n',
      'private.h': 'typedef int hidden;\n',
      'unit2.c': '#include "private.h"\nhidden unit2;\n',
      Makefile: `${MAKEFILE}out/unit2.o out/unit3.o: | taken\ntaken:\n\t@${untilSlotIsTaken}\n`,
    });
    expect(await project.spread('make -j3')).toMatchObject({
      ...ON_BOTH,
      notices: [expect.stringMatching(/^1 file had to compile here, because of private\.h, /)],
    });
  });

  it('a spread build compiles here what runs under a limit that the command has set', async () => {
    const run = await mesh.project(filesWith()).split('ulimit -t 500 && make -j2');
    expect(run).toMatchObject(onlyHere(/had to compile here, because of `ulimit -t`$/));
  });

  it('a build is spread although its makefile finds the compiler and the tools beside it by `which`', async () => {
    const head = 'CC := $(realpath $(shell which gcc))\nBIN := $(dir $(shell which gcc))\n';
    const project = mesh.project({
      ...filesWith(),
      Makefile: `${head}${MAKEFILE}image: all\n\t$(BIN)objcopy out/unit1.o image\n`,
    });
    expect(await project.spread('make -j2 image')).toMatchObject(ON_BOTH);
  });

  it('a spread build has only plain paths in its PATH, although TMPDIR has a blank', async () => {
    const project = mesh.project(filesWith());
    const env = { ...project.options.env, TMPDIR: join(project.root, 'my tmp') };
    mkdirSync(env.TMPDIR);
    const words = ['run', '--split', '--', 'echo "$PATH"'];
    expect(await mesh.node('here').must(words, { ...project.options, env })).toMatch(/^\S+\n?$/);
  });

  it.skipIf(lacks('ninja'))(
    'a spread build runs no more other steps of ninja at once than this machine has slots',
    async () => {
      // `mkdir busy` fails if two steps of `link` overlap.
      const rules = `rule cc\n  command = cc -c $in -o $out
rule link\n  command = mkdir busy && sleep 0.1 && rmdir busy && touch $out\n`;
      const steps = UNITS.map((unit) => `build ${unit}.o: cc ${unit}.c\nbuild ${unit}: link\n`);
      const project = mesh.project({ ...filesWith(), 'build.ninja': rules + steps.join('') });
      expect(await project.split('ninja')).toMatchObject({ return_code: 0 });
    },
  );

  it.skipIf(lacks('cmake'))(
    "a spread build says that it has added jobs if CMake's make fails",
    async () => {
      const project = mesh.project(filesWith('#error broken'));
      const run = await project.split('cmake -B build && cmake --build build');
      expect(run).toMatchObject({
        return_code: 2,
        notices: expect.arrayContaining([expect.stringMatching(/several jobs.*`-j1`/)]),
      });
    },
  );

  it.skipIf(lacks('cmake'))(
    'a spread build says nothing of its added jobs if only a later command fails',
    async () => {
      const line = 'cmake -B build && cmake --build build && exit 3';
      const run = await mesh.project(filesWith()).split(line);
      expect(run).toMatchObject({ return_code: 3, notices: [] });
    },
  );

  it('a spread build gives the -j to type for a plain make, which stays serial', async () => {
    expect(await mesh.project(filesWith()).split('make')).toMatchObject(onlyHere(/`make -j2`/));
  });

  it('a spread build compiles here what depends on this machine', async () => {
    const run = await mesh.project(filesWith()).split('make -j2 CFLAGS=-march=native');
    expect(run).toMatchObject(onlyHere(/^3 files had to compile here, because of -march=native$/));
  });

  it.each([
    { messages: 'warnings', flags: '-Wall', code: 0 },
    { messages: 'errors', flags: '-Wall -Werror', code: 2 },
  ])(
    'a spread build prints the $messages of a plain build, in colour at a terminal',
    async ({ flags, code }) => {
      const project = mesh.project(filesWith('#define IDLE int idle\nvoid f(void) { IDLE; }'));
      const make = ['make', '-Bk', `CFLAGS=${flags}`];
      const atTerminal = (words: readonly string[]): string =>
        `TERM=xterm ${shellWords(['script', '-qec', shellWords(words), '/dev/null'])}`;
      // make may print its own lines in the middle of a compiler's.
      const messagesIn = (output: string): string[] =>
        output
          .replaceAll(/make: .*\r*\n/g, '')
          .split(/\r*\n/)
          .filter((line) => /idle/i.test(line))
          .toSorted();
      const plain = await project.plain(atTerminal(make), code);
      expect(plain).toContain('\u001B[');
      const meshwork = [process.execPath, CLI, '--home', mesh.node('here').home];
      const line = atTerminal([...meshwork, 'run', '--split', '--', ...make, '-j2']);
      const spread = await project.plain(`touch ${mesh.path}/../marks/spreads; ${line}`, code);
      expect(messagesIn(spread)).toEqual(messagesIn(plain));
    },
  );

  it.each([
    ['-Werror', '-Wall -Werror', ''],
    ['a pragma', '', '#pragma GCC diagnostic error "-Wmisleading-indentation"'],
  ])('a spread build fails if %s forbids a misleading indentation', async (_, flags, pragma) => {
    const misleading = 'int f(int n) {\n  if (n)\n    n++;\n    n++;\n  return n;\n}';
    const project = mesh.project(filesWith(`${pragma}\n${misleading}`));
    const run = await project.spread(`make -k -j2 CFLAGS='${flags}'`);
    expect(run.return_code).toBe(2);
    expect(await project.plain('ls out')).not.toContain('.o');
  });

  it('a spread build leaves out a node with another version of the compiler', async () => {
    mesh.mark('other-version');
    const run = await mesh.project(filesWith()).splitUntilAnswered('make -j2');
    expect(run).toMatchObject(onlyHere(/^there was left out.*another version of cc: "cc 4.2.1"/));
  });

  it('doctor says that a node with the same compiler can compile', async () => {
    await expectOfDoctor().toMatchObject([{ found: expect.stringMatching(/^can compile/) }]);
  });

  it("doctor names another version of a node's compiler", async () => {
    mesh.mark('other-version');
    await expectOfDoctor().toMatchObject([
      { node: 'there', ok: true, found: expect.stringMatching(/^can't compile.*4\.2\.1/) },
    ]);
  });

  it("a spread build does without distcc's client", async () => {
    hide('distcc');
    expect(await mesh.project(filesWith()).spread('make -j2')).toMatchObject(ON_BOTH);
  });

  it('a spread build says how to install distcc on a node that lacks it', async () => {
    hide('distccd');
    const run = await mesh.project(filesWith()).splitUntilAnswered('make -j2');
    expect(run).toMatchObject(onlyHere(/lacks distcc.*`sudo apt install distcc`/));
  });

  it('doctor says how to install distcc on a node that lacks it', async () => {
    hide('distccd');
    const remedy = expect.stringContaining('apt install distcc');
    await expectOfDoctor().toMatchObject([{ node: 'there', ok: true, remedy }]);
  });

  it('a spread build does without a node whose compiler does not start', async () => {
    mesh.mark('broken-there');
    const run = await mesh.project(filesWith()).spread('make -j2');
    expect(run).toMatchObject(onlyHere(/^there dropped out.*no such library/));
  });

  it('a spread build leaves no process and no file on the other node after Ctrl-C', async () => {
    const project = mesh.project(filesWith());
    mesh.mark('spreads');
    mesh.mark('held-there');
    const running = project.start('--split', '--', 'make', '-j2');
    const folderThere = await mesh.untilCompilesThere();
    running.child.kill('SIGINT');
    expect((await running.done).code).toBe(130);
    await until('the files there are gone', () => !existsSync(folderThere));
    await until(
      'no process is left',
      () => [folderThere, project.root].flatMap(processesAt).length === 0,
    );
  });

  it('a spread build uses a node that was full when it began, once that is free', async () => {
    const project = mesh.project(filesWith());
    const holding = 'touch held; until [ -e out/unit3.o ]; do sleep 0.1; done';
    const holder = mesh
      .node('there')
      .must(['run', '--local', '--cpus', '1', '--', holding], project.options);
    await until('the slot is held', () => existsSync(join(project.root, 'held')));
    await mesh.untilJobsRun(1);
    const run = await project.split(
      `make -j2 && touch ${mesh.path}/../marks/spreads && make -B -j2`,
    );
    await holder;
    expect(run).toMatchObject(ON_BOTH);
  });

  it('a spread build gives its slot to a job that waits, while it goes on building', async () => {
    const project = mesh.project(filesWith());
    // The build keeps a slot for seconds before it yields. Compilers that sleep fill those cheaply.
    mesh.mark('slow');
    const building = project.spread('until [ -e enough ]; do make -B -j3; done');
    await mesh.untilCompilesThere();
    const withSlot = ['--local', '--cpus', '1'];
    await mesh.node('there').must(['run', ...withSlot, '--', 'touch', 'enough'], project.options);
    expect(await building).toMatchObject(ON_BOTH);
  });

  it('a spread build is followed by the split tests of the same command, also through MCP', async () => {
    const test = "require('node:test')('passes', () => {});";
    const project = mesh.project({ ...filesWith(), 'a.test.js': test });
    const mcp = await McpSession.start(mesh.node('here').home, project.root, project.options.env);
    onTestFinished(() => mcp.close());
    mesh.mark('spreads');
    const asked = {
      command: 'make -j2 && node --test',
      split: true,
      cwd: project.root,
      wait_s: 200,
    };
    expect((await mcp.call('cluster_bash', asked)).document).toMatchObject({
      return_code: 0,
      tests: { passed: 1 },
      compiled: [{ node: 'here' }, { node: 'there' }],
    });
  });

  const hintAfterLong = async (line: string): Promise<string | null> => {
    const { root } = mesh.project(filesWith());
    const spec = lineSpec(line, { cwd: root, target: { kind: 'bash' }, sync: SHIPPED });
    const question = { spec, took_ms: 31_000 };
    return (await mesh.node('here').ask((api) => api.call('split_offer', question))).hint;
  };

  it('a spread build is offered after a long parallel build', async () => {
    expect(await hintAfterLong('make -j2')).toContain('2 nodes could share this build');
  });

  it('a spread build is not offered after a long serial build', async () => {
    expect(await hintAfterLong('make')).toBeNull();
  });

  it('a long parallel build is spread unasked under [split] auto', async () => {
    const project = mesh.project(filesWith());
    const history = commandHistory(homeAt(mesh.node('here').home), project.root, 'make -j2');
    await history.write({ alone_ms: 40_000, costs_ms: [], was_hinted: true });
    await project.plain(String.raw`printf '[split]\nauto = true\n' >.meshwork.toml`);
    mesh.mark('spreads');
    const { stderr } = await project.start('--auto', '--shim', '--', 'make', '-j2').done;
    expect(stderr.toString()).toContain('3 files compiled on here and there');
  });

  it('a spread build makes the objects of a plain build although a node is killed', async () => {
    const project = mesh.project(filesWith());
    await project.plain('make');
    const plain = project.takeObjects();
    mesh.mark('held-there');
    const building = project.spread('make -j2');
    await mesh.untilCompilesThere();
    await mesh.node('there').crash();
    const run = await building.finally(async () => {
      mesh.unmark('held-there');
      await mesh.node('there').up();
      await mesh.started.linked();
    });
    expect(run).toMatchObject(onlyHere(/^there dropped out/));
    expect(project.takeObjects()).toEqual(plain);
  });
});
