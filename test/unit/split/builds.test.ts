import { describe, expect, it } from 'vitest';
import { planTool } from '../../../src/split/builds/tools/build-tools.ts';
import {
  TOLD_VARIABLES,
  type ToldVariables,
} from '../../../src/split/builds/catching/caught-programs.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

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
  const planOf = (line: string, given: Partial<ToldVariables> = {}) => {
    const cwd = newFolder();
    const cache = 'CMAKE_C_FLAGS:STRING=\nCMAKE_GENERATOR:INTERNAL=Ninja\n';
    writeTree(cwd, {
      'CMakePresets.json': JSON.stringify(PRESETS),
      'earlier/CMakeCache.txt': cache,
      'open/CMakeCache.txt': `${cache}CMAKE_C_COMPILER_LAUNCHER:STRING=env\n`,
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
    ['ninja', {}, { firstArgs: ['-j7'] }],
    ['ninja -f other', {}, { lastArgs: ['-j7'] }],
    ['ninja -j 1', {}, undefined],
    ['ninja -vn', {}, undefined],
    ['ninja', { MAKEFLAGS: ' -j2 --jobserver-auth=3,4' }, undefined],
    ['make', {}, undefined],
    ['cmake --build open', {}, { lastArgs: ['--', '-j7'] }],
    ['cmake --build open -- -k0', {}, { lastArgs: ['-j7'] }],
    ['cmake --build open -- -j2', {}, undefined],
    ['cmake --build open', { CMAKE_BUILD_PARALLEL_LEVEL: '1' }, undefined],
    ['cmake --build --preset all', {}, { lastArgs: ['--', '-j7'] }],
    ['cmake --build --preset=slowly', {}, undefined],
    ['cmake --build earlier', {}, undefined],
  ])(
    'a build tool that is called as `%s` with %j gets its job count as %j',
    (line, given, args) => {
      expect(planOf(line, given).builder?.place(['-j7'])).toEqual(args);
    },
  );

  it('a build tool keeps its other arguments in the command that is offered for a compiler with a path', () => {
    expect(planOf('make -j4 CC=/usr/bin/gcc CXX=g++ all').remedy).toMatch(
      /^use `make -j4 '?CXX=g\+\+'? all CC='env \/usr\/bin\/gcc'`$/,
    );
  });

  it.each([
    ['cmake -B new', {}, 'env'],
    ['cmake -B new', { CMAKE_C_COMPILER_LAUNCHER: 'ccache' }, 'ccache'],
    ['cmake -Bearlier', {}, undefined],
    ['cmake earlier', {}, undefined],
    ['cmake --preset new', {}, 'env'],
    ['cmake --preset earlier', {}, undefined],
    ['cmake --preset any', {}, undefined],
  ])(
    'a build tool that is called as `%s` with %j gets the launcher %s',
    (line, given, launcher) => {
      expect(planOf(line, given).env.CMAKE_C_COMPILER_LAUNCHER).toBe(launcher);
    },
  );
});
