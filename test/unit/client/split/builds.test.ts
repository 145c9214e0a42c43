import { describe, expect, it } from 'vitest';
import { planTool } from '../../../../src/client/split/builds/build-tools.ts';
import {
  TOLD_VARIABLES,
  type ToldVariables,
} from '../../../../src/client/split/builds/caught-programs.ts';
import {
  readCompilerArguments,
  readsFileInAssembly,
} from '../../../../src/client/split/builds/compiler-arguments.ts';
import {
  AnswerReader,
  failureAnswer,
  readRequest,
  writeRequest,
} from '../../../../src/client/split/builds/distcc-messages.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

describe("a compiler's arguments", () => {
  const read = (line: string) => readCompilerArguments(line.split(' '));

  it.each([
    ['-c src/a.c', 'a.o', []],
    ['-O2 -g -Wall -fPIC -std=c++17 -march=x86-64-v2 -I x.c -c a.cc -oout/a.o', 'out/a.o', []],
    ['-MMD -c a.c -o out/a.c.o', 'out/a.c.o', ['-MF', 'out/a.c.d', '-MQ', 'out/a.c.o']],
    ['-MD -MT a -MF deps -c a.c', 'a.o', []],
  ])(
    "a compiler's arguments let the file of `%s` go to another node",
    (line, object, dependencyArgs) => {
      expect(read(line)).toEqual({ object, dependencyArgs });
    },
  );

  it.each([
    '-march=native',
    '-mcpu=native',
    '-fprofile-use=x',
    '--coverage',
    '-fmodules-ts',
    '-gsplit-dwarf',
    '-fstack-usage',
    '-save-temps',
    '-Wa,-al=list',
    '-fof-a-later-compiler',
  ])("a compiler's arguments keep the file here with %s", (option) => {
    expect(read(`${option} -c a.c`)).toBe(option);
  });

  it.each(['-c a.c b.c', '-c a.S', '-c a.h', '-c @more a.c', '-c a.c -o -'])(
    "a compiler's arguments keep the call `%s` here",
    (line) => {
      expect(read(line)).toBeTypeOf('string');
    },
  );
});

it('a source that has the assembler read a file is told from one that does not', () => {
  const sources = [String.raw`asm(".incbin \"/logo\"");`, 'options.include_all = 1;'];
  expect(sources.map((text) => readsFileInAssembly(Buffer.from(text)))).toEqual([true, false]);
});

describe("distcc's messages", () => {
  it("distcc's messages are read however they are cut into chunks", () => {
    const success = 'DONE00000001STAT00000000SERR00000001xSOUT00000000DOTO00000003elf';
    const reader = new AnswerReader();
    const bytes = [...Buffer.from(success + failureAnswer(1))];
    expect(bytes.flatMap((byte) => [...reader.push(Uint8Array.of(byte))])).toEqual([
      { status: 0, messages: '', object: Buffer.from('elf') },
      { status: 256, messages: '', object: Buffer.alloc(0) },
    ]);
  });

  it.each(['Welcome to this machine', 'DOTO00000000', 'DONE00000001STAT00000000SERRffffffff'])(
    'distcc\'s messages do not include the answer "%s"',
    (text) => {
      expect(() => [...new AnswerReader().push(Buffer.from(text))]).toThrow(/distcc/);
    },
  );

  it("distcc's messages do not include a request that is cut short", () => {
    const request = writeRequest('cc', { args: ['größe.c'], source: Buffer.from('int a;') });
    expect(readRequest(request).args.at(-1)).toBe('größe.c');
    expect(() => readRequest(request.subarray(0, -1))).toThrow(/no source/);
  });
});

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
