// CMake, with ctest and Ninja.
import { LIKE_MAKE, type PathRoles } from './forms/path-roles.ts';
import { quotedValueOf } from './forms/setting-values.ts';
import { eachVariable, type Manifest, sshAfter } from './forms/tool-reads.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { DASHED } from './forms/version-probe.ts';
import { INSTALL } from './forms/commands.ts';

export const CMAKE_PATHS: PathRoles = {
  operands: ['name*'],
  write: ['-B', '--build', '--install-prefix'],
  read: ['-S', '-C', '--toolchain'],
  text: ['-G'],
};
export const CMAKE_MANIFESTS: Readonly<Record<string, Manifest>> = {
  'CMakeLists.txt': {
    paths: [/^[ \t]*(?:add_subdirectory|include|include_directories)[ \t]*\([ \t]*"?([^\s")]+)/gim],
    ssh: sshAfter(/^[^#\n]*GIT_REPOSITORY\s+"?/),
  },
};

const BUILD_MARK = '{*,build/*,out/build/*}/CMakeCache.txt';

export const cmake: Toolchain = {
  programs: {
    cmake: {
      version: DASHED,
      isAlwaysInPath: true,
      valuedOptions: '--preset',
      paths: CMAKE_PATHS,
      takesVariables: true,
      installsOutsideBy: /(?:--|-t |--target )install\b/,
      tasks: { are: 'cmake', listedAmong: 'builds', isBuildTool: true, makesMachineCode: true },
    },
    ctest: {
      isMinor: true,
      // A whole dashboard ends with an upload.
      isBoundBy:
        /(?:^| )(?:(?:-D|--dashboard) ?(?:Experimental|Nightly|Continuous)(?:Submit|MemoryCheck)?|(?:-T|--test-action) ?[Ss]ubmit)\b/,
    },
    ninja: {
      version: DASHED,
      isAlwaysInPath: true,
      valuedOptions: '-C -f -j -k -l -d -t -w',
      changesFolderBy: 'option',
      paths: LIKE_MAKE,
      installsOutsideBy: INSTALL,
      isBoundBy: /(?:^| )-t ?browse\b/,
      tasks: {
        are: 'all operands',
        listedAmong: 'builds',
        isBuildTool: true,
        makesMachineCode: true,
      },
    },
  },
  usualLines: [
    { files: 'CMakeLists.txt', buildMark: BUILD_MARK, lines: ['cmake --build BUILD'] },
    {
      files: 'CMakeLists.txt',
      holding: /^[ \t]*(?:enable_testing\s*\(|include\s*\(\s*CTest\b)/im,
      buildMark: BUILD_MARK,
      lines: ['ctest --test-dir BUILD'],
    },
  ],
  commands: {
    builds: ['ctest', 'cpack', 'ccmake'],
    checks: ['ctest', 'ninja test'],
    light: [],
    bound: ['cmake --install', 'cmake-gui'],
    live: [],
    other: ['cmake -P'],
  },
  testSummaries: [
    {
      of: 'ctest',
      ran: /% tests passed.{0,30} out of (\d+)/,
      counts: /% tests passed|\((Skipped|Disabled)\)(?<=\d - .{1,200})/,
      namesTests: /^(?:-R|--tests-regex)/,
    },
  ],
  machineCode: {
    // Its sources are those of the compilers that it runs.
    sources: '',
    madeBy: { 'cmake cpack': 'build system' },
    buildState: 'CMakeCache.txt .ninja_log .ninja_deps',
  },
  dependencies: [],
  reads: [
    { readBy: 'cmake ctest ninja', manifests: CMAKE_MANIFESTS },
    {
      readBy: 'cmake',
      programs: eachVariable(
        'CC CXX CMAKE_C_COMPILER CMAKE_CXX_COMPILER CMAKE_C_COMPILER_LAUNCHER CMAKE_CXX_COMPILER_LAUNCHER',
        { onlyForWords: /^(?!-[EP] |--(?:install|version|help))/ },
      ),
    },
    {
      readBy: 'cmake ctest cpack',
      outputs: [
        {
          onlyForWords: /--preset\b/,
          files: 'CMakeUserPresets.json CMakePresets.json',
          finds: [quotedValueOf('binaryDir')],
        },
      ],
    },
  ],
  variables: {
    settings: 'CMAKE_*',
    ofPlatform: `CMAKE_OSX_* CMAKE_APPLE_* CMAKE_*_COMPILER CMAKE_*_FLAGS CMAKE_PREFIX_PATH
      CMAKE_TOOLCHAIN_FILE`,
    buildHelpers: 'CMAKE_*_LAUNCHER CMAKE_GENERATOR',
    outputs: 'CMAKE_INSTALL_PREFIX',
  },
};
