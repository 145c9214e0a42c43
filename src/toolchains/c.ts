// C and C++: gcc, clang, their linkers and linters, and the `configure` of Autoconf.
import { phrasesIn } from '../util/index.ts';
import { LIKE_GCC, READS } from './forms/path-roles.ts';
import { eachVariable, named, type Search, type ToolChoice } from './forms/tool-reads.ts';
import type { Program, Toolchain } from './forms/toolchain.ts';
import type { VersionProbe } from './forms/version-probe.ts';

/**
 * In `gcc (Debian 12.2.0-14) 12.2.0`, the packager's text comes first. On macOS, gcc is clang and
 * says so.
 */
const GNU: VersionProbe = { args: ['--version'], pattern: /(?:\) |version )(\d+(?:\.\d+)+)/ };
const CLANG: VersionProbe = { args: ['--version'], pattern: /version (\d+(?:\.\d+)+)/ };
const COMPILER: Program = { isAlwaysInPath: true, paths: LIKE_GCC };

/** The variables that name a program to makefiles, and to scripts that run `$CC`. */
export const COMPILER_VARIABLES: readonly ToolChoice[] = eachVariable(
  'CC CXX CPP FC AS AR LD OBJCOPY RANLIB STRIP PKG_CONFIG',
);

/**
 * The search of clang's tools, which goes on to the parent folders if a file sets
 * `InheritParentConfig`.
 */
const ofClang = (names: string): Search => ({
  finds: named(names),
  until: Object.fromEntries(
    names.split(' ').map((name) => [name, /^(?![^]*InheritParentConfig(?!: *false))/]),
  ),
});

export const c: Toolchain = {
  programs: {
    'gcc g++': { ...COMPILER, version: GNU },
    'cc c++': { ...COMPILER, version: GNU, isMinor: true },
    'clang clang++': { ...COMPILER, version: CLANG },
    'as ld': { isMinor: true, paths: LIKE_GCC },
    cpp: { isUnlisted: true, paths: LIKE_GCC },
    ar: { isMinor: true },
    'lld mold clang-format clang-tidy': {},
    configure: { isUnlisted: true, takesVariables: true, paths: READS },
  },
  commands: {
    builds: ['configure'],
    checks: [],
    linters: ['clang-format', 'clang-tidy'],
    compileSteps: phrasesIn('gcc, g++, cc, c++, clang, clang++, cpp, ld, lld, gold, mold, as, ar'),
    light: [],
    bound: [],
    live: [],
  },
  editorCalls: {
    withoutFile: {
      'clang-format':
        '--style --fallback-style --assume-filename --lines --offset --length --cursor',
    },
  },
  testSummaries: [
    { of: 'meson test', ran: /Ok: {4,}(\d+)/, counts: /Ok: {4,}\d|Skipped: {8,}(\d+) *$/ },
  ],
  machineCode: {
    sources: 'c cc cpp cxx m mm s',
    madeBy: {
      'gcc g++ cc c++ clang clang++ ld lld gold mold as ar': 'compiler',
      configure: 'build system',
    },
    buildState: 'config.status config.cache',
  },
  dependencies: [],
  reads: [
    { readBy: 'configure autogen.sh meson:setup node-gyp', programs: COMPILER_VARIABLES },
    { readBy: 'clang-format', above: [ofClang('.clang-format _clang-format')] },
    { readBy: 'clang-tidy run-clang-tidy', above: [ofClang('.clang-tidy')] },
  ],
  variables: {
    inputs: 'CC CXX CPP LD AR AS CROSS_COMPILE',
    ofPlatform: `CC CXX CPP CXXCPP OBJC OBJCXX AS AR LD NM RANLIB STRIP OBJCOPY OBJDUMP LIBTOOL
      LDSHARED CC_* CXX_* AR_* HOST_CC HOST_CXX TARGET_CC TARGET_CXX *CFLAGS *CXXFLAGS
      *CPPFLAGS *LDFLAGS CFLAGS_* CXXFLAGS_* LDFLAGS_* ASFLAGS ARFLAGS ARCHFLAGS LIBS
      LDLIBS CPATH *_INCLUDE_PATH LIBRARY_PATH COMPILER_PATH GCC_EXEC_PREFIX
      CROSS_COMPILE PKG_CONFIG PKG_CONFIG_* ACLOCAL_PATH CONFIG_SITE`,
  },
};
