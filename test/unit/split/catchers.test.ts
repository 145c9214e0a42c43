/** The catchers in a PATH, with real build tools. This process answers them, and no daemon runs. */
import { mkdirSync, readFileSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { installBuildCatchers } from '../../../src/split/builds/catching/build-catchers.ts';
import { kindOfStep } from '../../../src/split/builds/tools/build-steps.ts';
import { planTool } from '../../../src/split/builds/tools/build-tools.ts';
import {
  type CaughtProgram,
  CaughtPrograms,
} from '../../../src/split/builds/catching/caught-programs.ts';
import { LocalSteps } from '../../../src/split/builds/tools/local-steps.ts';
import { ProgramLookups } from '../../../src/split/builds/catching/program-lookups.ts';
import { installTestRunnerCatchers } from '../../../src/split/catching.ts';
import { copyOfLoaderVariables } from '../../../src/split/loader-variables.ts';
import { SESSION_PREFIX } from '../../../src/split/catcher-scripts.ts';
import { homeAt } from '../../../src/settings/home-paths.ts';
import { IS_RUN_AS_MAC } from '../../fixtures/machine-needs.ts';
import { barePath } from '../../fixtures/bare-machine.ts';
import { lacks } from '../../fixtures/needs.ts';
import { startProgram } from '../../fixtures/nodes.ts';
import { temporaryFolders, writeScript, writeTree } from '../../fixtures/temporary-folder.ts';

type Texts = Readonly<Record<string, string>>;

const newFolder = temporaryFolders();
const SLOTS = { freeSlots: 8, slotsHere: 1 };

/** A project, the toolchain `sdk` with the compiler `arm-gcc`, and a split run around them. */
class CaughtProject {
  readonly root = newFolder();
  readonly sdk = newFolder();
  home = newFolder();
  /** No compilation begins before so many have been caught. */
  compilationsAwaited = 1;
  readonly compilations: CaughtProgram[] = [];
  readonly #plainPath = `${this.sdk}/links:${this.sdk}/bin:${barePath}`;

  constructor(files: Texts = {}) {
    writeTree(this.root, files);
    writeTree(this.sdk, { 'lib/start.ld': 'of the sdk\n', 'real/lib/start.ld': 'behind it\n' });
    for (const name of ['arm-gcc', 'arm-ld', 'arm-nm', 'arm-objcopy', 'flash'])
      writeScript(join(this.sdk, 'bin', name), `echo ${name} "$@"`);
    for (const name of ['avr-gcc-9', 'avr-size'])
      writeScript(join(this.sdk, 'real/bin', name), `echo ${name} "$@"`);
    mkdirSync(join(this.sdk, 'links'));
    symlinkSync('../real/bin/avr-gcc-9', join(this.sdk, 'links/avr-gcc'));
    symlinkSync('arm-gcc', join(this.sdk, 'bin/arm-cc'));
  }

  plain(line: string, env: Texts = {}) {
    return this.#run(line, { ...env, PATH: this.#plainPath });
  }

  caught(line: string, env: Texts = {}) {
    const home = homeAt(this.home);
    const session = join(newFolder(), `${SESSION_PREFIX}test`);
    writeScript(join(session, 'call'));
    const given = { PATH: this.#plainPath };
    const catchers = installBuildCatchers(home, given);
    const steps = new LocalSteps(session, catchers.stepShell);
    const lookups = new ProgramLookups(catchers.lookups);

    const answer = async (program: CaughtProgram): Promise<void> => {
      const { call } = program;
      if (call.kind === 'step') return steps.run(program);
      if (call.kind === 'which') {
        const path = lookups.answer(call.args[0] ?? '', call.env);
        return path === null ? program.runUncaught() : program.printPath(path);
      }
      if (call.kind !== 'tool') return this.#compile(program);
      const plan = planTool(call, { catchers, canSpread: true, commandFolder: this.root });
      const options = plan.builder && (await steps.optionsFor(program, plan, plan.builder, SLOTS));
      program.start({ ...plan, ...(options?.length && plan.builder?.place(options)) });
    };
    const programs = new CaughtPrograms(session, (program) => void answer(program));
    onTestFinished(() => programs.close());

    const ofTestRunners = installTestRunnerCatchers(
      home,
      given,
      session,
      join(process.cwd(), 'src/split/cli.js'),
    );
    const path = [catchers.which, ...catchers.compilers, catchers.tools, ...ofTestRunners, session];
    return this.#run(line, { ...env, PATH: [...path, this.#plainPath].join(':') });
  }

  #compile(program: CaughtProgram): void {
    if (program.call.cwd.includes('CMakeFiles')) return program.runUncaught();
    this.compilations.push(program);
    if (this.compilations.length > this.compilationsAwaited) void program.compileHere();
    else if (this.compilations.length === this.compilationsAwaited)
      for (const waiting of this.compilations) void waiting.compileHere();
  }

  async #run(line: string, env: Texts) {
    const ran = await startProgram('bash', ['-c', line], { cwd: this.root, env }).done;
    return { code: ran.code, output: `${ran.stdout}${ran.stderr}` };
  }
}

describe.skipIf(lacks('make'))("what a build takes from a compiler's path", () => {
  // Without the semicolon, Apple's make takes `command` for a program.
  it.each([
    { found: '$(shell which arm-gcc)', recipe: '$(dir $(FOUND))arm-objcopy a' },
    { found: '$(shell which arm-gcc)', recipe: '$(dir $(FOUND))flash a' },
    { found: '$(shell which arm-gcc)', recipe: 'cat $(FOUND:%/bin/arm-gcc=%)/lib/start.ld' },
    { found: '$(shell which arm-gcc)', recipe: '$$(readlink -f $(FOUND)) -c a.c' },
    { found: '$(shell which arm-gcc)', recipe: 'env -i $(FOUND) -c a.c' },
    { found: '$(shell which arm-gcc)', recipe: 'ln -fs $(FOUND) mine && ./mine -c a.c' },
    { found: '$(realpath $(shell which avr-gcc))', recipe: 'cat $(dir $(FOUND))../lib/start.ld' },
    { found: '$(realpath $(shell which avr-gcc))', recipe: '$(FOUND:gcc-9=size) a' },
    { found: '$(realpath $(shell which arm-cc))', recipe: 'echo $(notdir $(FOUND))' },
    { found: '$(realpath $(shell which arm-cc))', recipe: '$(FOUND:gcc=objcopy) a' },
    { found: '$(shell command -v arm-gcc;)', recipe: '$(FOUND:gcc=objcopy) a' },
    { found: '$(shell command -v arm-gcc;)', recipe: 'cat $(dir $(FOUND))../lib/start.ld' },
    { found: '$(realpath $(shell command -v avr-gcc;))', recipe: '$(FOUND) -c a.c' },
    { found: '$(realpath $(shell command -v avr-gcc;))', recipe: '$(dir $(FOUND))avr-size a' },
    { found: '$(shell which arm-objcopy)', recipe: 'echo $(FOUND)' },
    { found: '$(shell which node)', recipe: 'echo $(FOUND)' },
  ])('`$recipe` with $found does as it does without catchers', async ({ found, recipe }) => {
    const project = new CaughtProject({ Makefile: `FOUND := ${found}\nall:\n\t@${recipe}\n` });
    const plain = await project.plain('make');
    expect(plain.code).toBe(0);
    expect(await project.caught('make')).toEqual(plain);
  });

  it.each([
    { found: 'which arm-gcc', call: 'arm-gcc a.o -Wl,-rpath,$root/lib:$root/lib64' },
    { found: 'which arm-gcc', call: 'arm-gcc -c a.c "-DROOT=\\"$root\\"" "" "a  *"' },
    { found: 'which arm-gcc', call: 'arm-gcc -c a.c -I$(dirname $found)/../include' },
    { found: 'which avr-gcc', call: 'arm-gcc -L$(dirname $(readlink -f $found))' },
    { found: 'command -v arm-gcc', call: 'arm-gcc a.o -L$root/lib $found' },
    { found: 'which arm-gcc', call: 'meson setup -Dsdk=$root' },
  ])('`$call` gets the real paths for those from `$found`', async ({ found, call }) => {
    const project = new CaughtProject();
    for (const name of ['arm-gcc', 'meson'])
      writeScript(join(project.sdk, 'bin', name), `printf '<%s>' "$@"`);
    const line = `found=$(${found}); root=$(realpath $(dirname $found)/..); ${call}`;
    const plain = await project.plain(line);
    expect(plain.output).toContain(project.sdk);
    expect(await project.caught(line)).toEqual(plain);
  });

  it("a compiler gets the real paths although a link leads to meshwork's home", async () => {
    const project = new CaughtProject();
    project.home = join(newFolder(), 'link');
    symlinkSync(newFolder(), project.home);
    const line = 'arm-gcc $(which arm-gcc) $(realpath $(which arm-gcc))';
    expect(await project.caught(line)).toEqual(await project.plain(line));
  });

  it.each(['which arm-gcc', 'command -v arm-gcc', 'realpath $(which arm-gcc)'])(
    'a compiler gets the path from `%s` as a plain run spells it, so that a tree sees no change',
    async (lookup) => {
      const project = new CaughtProject();
      renameSync(join(project.sdk, 'bin'), join(project.sdk, 'v12'));
      symlinkSync('v12', join(project.sdk, 'bin'));
      const line = `arm-gcc -DCOMPILER=$(${lookup})`;
      expect(await project.caught(line)).toEqual(await project.plain(line));
    },
  );

  it('a compiler gets the real file for the resolved path from `command -v`', async () => {
    const project = new CaughtProject();
    const line = 'arm-gcc -DCOMPILER=$(readlink -f $(command -v avr-gcc))';
    expect(await project.caught(line)).toEqual(await project.plain(line));
  });

  it("a compiler that `which` has found for make's command line is still caught", async () => {
    const project = new CaughtProject({ Makefile: 'all:\n\t$(CC) -c a.c\n' });
    await project.caught('make CC=$(which arm-gcc)');
    expect(project.compilations).toHaveLength(1);
  });

  it('a compiler that `which` has found is still caught', async () => {
    const project = new CaughtProject();
    await project.caught('$(readlink -f $(which avr-gcc)) -c a.c');
    expect(project.compilations).toHaveLength(1);
  });

  it('a compiler beside the file that a link leads to is still caught', async () => {
    const project = new CaughtProject();
    writeScript(join(project.sdk, 'bin/arm-g++'));
    await project.caught('$(dirname $(readlink -f $(which arm-cc)))/arm-g++ -c a.cc');
    expect(project.compilations).toHaveLength(1);
  });

  it('a compiler that acts by its name, as clang does, is called by the same names as without catchers', async () => {
    const project = new CaughtProject();
    writeScript(join(project.sdk, 'bin/arm-gcc'), 'basename "$0"');
    const line = '$(which arm-cc) && $(readlink -f $(which arm-cc))';
    expect(await project.caught(line)).toEqual({ code: 0, output: 'arm-cc\narm-gcc\n' });
  });

  it('a script outside of make finds objcopy beside the compiler that `command -v` names', async () => {
    const line = '$(dirname $(command -v arm-gcc))/arm-objcopy a';
    expect(await new CaughtProject().caught(line)).toEqual({ code: 0, output: 'arm-objcopy a\n' });
  });

  it.each(['arm-ld', 'arm-nm'])(
    'a script that searches the PATH, as configure does, finds the real %s',
    async (name) => {
      const project = new CaughtProject();
      const line = `command -v ${name}`;
      expect(await project.caught(line)).toEqual(await project.plain(line));
    },
  );
});

describe.each([
  { name: 'arm-gcc', args: '-c a.c' },
  { name: 'arm-gcc', args: '--version' },
  { name: 'meson', args: 'compile' },
  { name: 'cargo', args: 'build' },
])('`$name $args` behind its catcher', ({ name, args }) => {
  // A shell would change its variables, and macOS takes DYLD_* from its own programs.
  const TELL_VARIABLES = `#!${process.execPath}
for (const [name, value] of Object.entries(process.env).sort())
  if (/^(CFLAGS_a|SHELLOPTS|DYLD)|greet/.test(name)) console.log(name + '=' + value);\n`;
  const TELL_STATE = `#!/bin/sh
ulimit -c 0
for signal in HUP INT QUIT PIPE TERM; do sh -c "kill -$signal \\$\\$ && echo ignores $signal"; done 2>/dev/null
umask; ulimit -Sn; cat; cat <&3\n`;
  const projectWith = (program: string): CaughtProject => {
    const project = new CaughtProject();
    writeScript(join(project.sdk, 'bin', name));
    writeTree(project.sdk, { [`bin/${name}`]: program });
    return project;
  };

  // On macOS this rests on /bin/sh being bash, which an imitated Mac's is not.
  it.skipIf(IS_RUN_AS_MAC)(
    `\`${name} ${args}\` inherits through its catcher the variables that it has without it`,
    async () => {
      const project = projectWith(TELL_VARIABLES);
      const line = `greet() { echo; }; export -f greet; set -u; export SHELLOPTS; ${name} ${args}`;
      const env = { 'CFLAGS_a.o': '-O0' };
      const plain = await project.plain(line, env);
      expect(plain.output).toMatch(/^(?=[^]*greet)(?=[^]*CFLAGS_a\.o)[^]*SHELLOPTS=.*nounset/);
      // The sh of macOS adds its own option, as it does in any script.
      const { output } = await project.caught(line, env);
      expect(output.replace(':posix', '')).toBe(plain.output);
    },
  );

  it(`\`${name} ${args}\` inherits through its catcher ignored signals, limits and descriptors`, async () => {
    const project = projectWith(TELL_STATE);
    const line = `umask 027; ulimit -Sn 99; trap '' TERM; echo input | ${name} ${args} 3<<<third`;
    const plain = await project.plain(line);
    expect(plain.output).toMatch(/ignores TERM\n0027\n99\ninput\nthird\n$/);
    expect(await project.caught(line)).toEqual(plain);
  });

  it(`\`${name} ${args}\` gets back the DYLD_* that macOS has taken from its catcher`, async () => {
    const copy = copyOfLoaderVariables({ DYLD_LIBRARY_PATH: "/it's a/lib" });
    const { output } = await projectWith(TELL_VARIABLES).caught(`${name} ${args}`, copy);
    expect(output).toContain("DYLD_LIBRARY_PATH=/it's a/lib\n");
  });
});

describe.skipIf(lacks('ninja', 'cmake', 'make', 'gcc'))('a build without -j', () => {
  const NAMES = ['a', 'b', 'c'];
  const STEP = 'mkdir busy || exit 9; sleep 0.1; rmdir busy';
  const RULES = `cc = arm-gcc
rule compile
  command = mkdir -p out && $cc -c $in $
    && touch $out
rule link
  # Two of these at once fail.
  command = ${STEP}; touch $out
`;
  const stepsOf = (more = ''): string =>
    NAMES.map((name) => `build ${name}.o: compile\nbuild ${name}: link\n${more}`).join('');

  it.each([
    { what: 'one manifest', line: 'ninja', files: { 'build.ninja': RULES + stepsOf() } },
    {
      what: 'a wide pool',
      line: 'ninja -vf other',
      files: { other: `pool wide\n  depth = 9\n${RULES}${stepsOf('  pool = wide\n')}` },
    },
    {
      what: 'included files',
      line: 'ninja -C tree',
      files: {
        'tree/build.ninja': 'name = my$ rules\ninclude $name\nsubninja steps\n',
        'tree/my rules': RULES,
        'tree/steps': stepsOf(),
      },
    },
  ])(
    'ninja with $what runs many compilations at once, but other steps one at a time',
    async (row) => {
      const project = new CaughtProject(row.files);
      project.compilationsAwaited = NAMES.length;
      expect(await project.caught(row.line)).toMatchObject({ code: 0 });
      expect((await project.plain(row.line)).output).toContain('no work to do');
    },
  );

  it('ninja starts more compilations than the mesh has free slots, so that the next is ready', async () => {
    const count = 2 * SLOTS.freeSlots;
    const steps = Array.from({ length: count }, (_, at) => `build ${at}.o: compile\n`);
    const project = new CaughtProject({ 'build.ninja': RULES + steps.join('') });
    project.compilationsAwaited = count;
    expect(await project.caught('ninja')).toMatchObject({ code: 0 });
  });

  it('ninja renews an outdated manifest before it builds', async () => {
    const renewal =
      'rule renew\n  command = cp next $out\n  generator = 1\nbuild build.ninja: renew next\n';
    const project = new CaughtProject({
      'build.ninja': `${RULES}${renewal}build old.o: compile\n`,
      next: `${RULES}${renewal}build new.o: compile\n`,
    });
    await project.caught('touch -t 200001010000 build.ninja; ninja');
    expect((await project.plain('ls *.o')).output).toBe('new.o\n');
  });

  it("ninja names the fault of a manifest in the user's own file", async () => {
    const project = new CaughtProject({
      'build.ninja': `${RULES}build a.o: compile\nbuild b: no_such_rule\n`,
    });
    const plain = await project.plain('ninja');
    expect(JSON.stringify(plain)).toMatch(/build\.ninja:\d+: unknown build rule/);
    expect(await project.caught('ninja')).toEqual(plain);
  });

  it("CMake's make runs many compilations at once, but other steps one at a time", async () => {
    const targets = NAMES.map(
      (name) => `add_library(${name} OBJECT a.c)\nadd_custom_target(to-${name} ALL sh ../step)\n`,
    );
    const project = new CaughtProject({
      'CMakeLists.txt': `cmake_minimum_required(VERSION 3.17)\nset(CMAKE_C_COMPILER_WORKS 1)\nproject(p C)\n${targets.join('')}`,
      'a.c': 'int a;\n',
      step: `${STEP}; echo "$MAKEFLAGS $MFLAGS $SHELL" >flags\n`,
    });
    project.compilationsAwaited = NAMES.length;
    const { code, output } = await project.caught('cmake -B build && cmake --build build');
    expect(code, output).toBe(0);
    // The make of another project would take these over.
    expect(readFileSync(join(project.root, 'build/flags'), 'utf8')).not.toMatch(/-j|catchers/);
  });
});

it.each([
  { line: 'cd "/a b" && env /usr/bin/c++ -o a.o -c a.cc', kind: 'compilation' },
  { line: '/usr/bin/ccache /usr/bin/cc -c a.c 2>&1', kind: 'compilation' },
  { line: 'LANG=C gcc -c a.c', kind: 'compilation' },
  { line: 'env ccache g++ -c a.cc', kind: 'compilation' },
  { line: '/usr/lib/ccache/gcc -c a.c', kind: 'compilation' },
  { line: '/home/build-catchers/1/bin/gcc -c a.c', kind: 'compilation' },
  { line: 'ccache /opt/bin/mpicc -c a.c', kind: 'work' },
  { line: 'env /usr/bin/ccache gfortran -c a.f', kind: 'work' },
  { line: '/usr/lib/ccache/nvcc -c a.cu', kind: 'work' },
  { line: '/home/build-catchers/1/bin/gfortran -c a.f', kind: 'work' },
  { line: '/usr/bin/gcc -c a.c', kind: 'work' },
  { line: 'gcc -c a.c && objcopy a.o', kind: 'work' },
  { line: ': && gcc a.o -o a && :', kind: 'work' },
  { line: 'sh -c "gcc -c a.c"', kind: 'work' },
  { line: '/usr/bin/make -f sub/CMakeFiles/a.dir/build.make all', kind: 'trifle' },
  { line: '/usr/bin/make -f Makefile', kind: 'work' },
])('the step `$line` counts as $kind', ({ line, kind }) => {
  const catchesByName = true;
  expect(kindOfStep(line, catchesByName)).toBe(kind);
});
