import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { planTool } from '../../../src/split/builds/tools/build-tools.ts';
import {
  TOLD_VARIABLES,
  type ToldVariables,
} from '../../../src/split/builds/catching/caught-programs.ts';
import { temporaryFolders, writeScript, writeTree } from '../../fixtures/temporary-folder.ts';

const PRESETS = {
  configurePresets: [
    { name: 'open', binaryDir: '${sourceDir}/${presetName}' },
    { name: 'new', inherits: 'open' },
    { name: 'earlier', inherits: ['new'] },
    { name: 'any', binaryDir: '$env{TREE}' },
  ],
  buildPresets: [
    { name: 'all', configurePreset: 'open' },
    { name: 'slowly', inherits: 'all', jobs: 1 },
  ],
};

describe('a build tool', () => {
  const newFolder = temporaryFolders();
  const planOf = (
    line: string,
    given: Partial<ToldVariables> = {},
    files: Record<string, string> = {},
  ) => {
    const cwd = newFolder();
    // Of these build trees, only `open` has the launcher by which compilations are caught. The tree
    // `new` does not exist.
    const cache = 'CMAKE_C_FLAGS:STRING=\nCMAKE_GENERATOR:INTERNAL=Ninja\n';
    writeTree(cwd, {
      'CMakePresets.json': JSON.stringify(PRESETS),
      'earlier/CMakeCache.txt': cache,
      'open/CMakeCache.txt': `${cache}CMAKE_C_COMPILER_LAUNCHER:STRING=env\n`,
      ...files,
    });
    const [program = '', ...args] = line.split(' ');
    const unset = Object.fromEntries(TOLD_VARIABLES.map((name) => [name, ''])) as ToldVariables;
    const catchers = {
      compilers: ['/compilers'],
      toolchains: ['/toolchain'],
      tools: '/tools',
      launcher: '/launcher',
      which: '/which',
      stepShell: '/step/sh',
      lookups: '/lookups',
    };
    const env = { ...unset, ...given };
    const call = { kind: 'tool', pid: 1, umask: 0o22, program, args, cwd, env } as const;
    return planTool(call, { catchers, canSpread: true, commandFolder: cwd });
  };

  it.each([
    { line: 'ninja', given: {}, added: { firstArgs: ['-j7'] } },
    { line: 'ninja -f other', given: {}, added: { lastArgs: ['-j7'] } },
    { line: 'ninja -j 1', given: {}, added: undefined },
    { line: 'ninja -vn', given: {}, added: undefined },
    { line: 'ninja', given: { MAKEFLAGS: ' -j2 --jobserver-auth=3,4' }, added: undefined },
    { line: 'make', given: {}, added: undefined },
    { line: 'cmake --build open', given: {}, added: { lastArgs: ['--', '-j7'] } },
    { line: 'cmake --build open -- -k0', given: {}, added: { lastArgs: ['-j7'] } },
    { line: 'cmake --build open -- -j2', given: {}, added: undefined },
    { line: 'cmake --build open', given: { CMAKE_BUILD_PARALLEL_LEVEL: '1' }, added: undefined },
    { line: 'cmake --build --preset all', given: {}, added: { lastArgs: ['--', '-j7'] } },
    { line: 'cmake --build --preset=slowly', given: {}, added: undefined },
    { line: 'cmake --build earlier', given: {}, added: undefined },
  ])(
    'a build tool that is called as $line with $given gets its job count as $added',
    ({ line, given, added }) => {
      expect(planOf(line, given).builder?.place(['-j7'])).toEqual(added);
    },
  );

  it('a build tool keeps its other arguments in the command that is offered for a compiler with a path', () => {
    expect(planOf('make -j4 CC=/usr/bin/gcc CXX=g++ all').remedy).toMatch(
      /^use `make -j4 '?CXX=g\+\+'? all CC='env \/usr\/bin\/gcc'`$/,
    );
  });

  it.each([
    { line: 'cmake -B new', given: {}, launcher: 'env' },
    { line: 'cmake -B new', given: { CMAKE_C_COMPILER_LAUNCHER: 'ccache' }, launcher: 'ccache' },
    { line: 'cmake -Bearlier', given: {}, launcher: undefined },
    { line: 'cmake earlier', given: {}, launcher: undefined },
    { line: 'cmake --preset new', given: {}, launcher: 'env' },
    { line: 'cmake --preset earlier', given: {}, launcher: undefined },
    { line: 'cmake --preset any', given: {}, launcher: undefined },
  ])(
    'a build tool that is called as $line with $given gets the launcher $launcher',
    ({ line, given, launcher }) => {
      expect(planOf(line, given).env.CMAKE_C_COMPILER_LAUNCHER).toBe(launcher);
    },
  );

  const OWN_LAUNCHER = 'set_property(GLOBAL PROPERTY RULE_LAUNCH_COMPILE ccache)\n';
  function withCcache() {
    const folder = newFolder();
    writeScript(join(folder, 'ccache'));
    return { PATH: folder };
  }

  it.each([
    { line: 'cmake -B new', file: 'CMakeLists.txt' },
    { line: 'cmake --preset new', file: 'tools/cmake/Cache.cmake' },
    { line: 'cmake -Slib -B new', file: 'lib/CMakeLists.txt' },
    { line: 'cmake lib', file: 'lib/src/CMakeLists.txt' },
  ])('`$line` gets no launcher if $file puts its own before the compiler', ({ line, file }) => {
    const source = file.startsWith('lib/') ? 'lib/' : '';
    const files = { [`${source}CMakeLists.txt`]: '', [file]: OWN_LAUNCHER };
    expect(planOf(line, withCcache(), files).env).not.toHaveProperty('CMAKE_C_COMPILER_LAUNCHER');
  });

  it('CMake gets the launcher if only a comment or another kind of file names one of the project', () => {
    const files = { 'CMakeLists.txt': `# ${OWN_LAUNCHER}`, 'README.md': OWN_LAUNCHER };
    expect(planOf('cmake -B new', withCcache(), files).env.CMAKE_C_COMPILER_LAUNCHER).toBe('env');
  });

  it("CMake gets the launcher if the PATH has no ccache for the project's own", () => {
    const plan = planOf('cmake -B new', { PATH: newFolder() }, { 'CMakeLists.txt': OWN_LAUNCHER });
    expect(plan.env.CMAKE_C_COMPILER_LAUNCHER).toBe('env');
  });

  it('CMake gets the launcher if only a package of Python names another', () => {
    const files = {
      'CMakeLists.txt': '',
      '.venv/lib/site-packages/cmake/Launchers.cmake': OWN_LAUNCHER,
    };
    expect(planOf('cmake -B new', withCcache(), files).env.CMAKE_C_COMPILER_LAUNCHER).toBe('env');
  });

  it('make gets no advice on a compiler whose path is that of a catcher', () => {
    expect(planOf('make -j4 CC=/home/build-catchers/1/bin/gcc').remedy).toBeNull();
  });
});
