// make. The reader of makefiles is in `src/commands/rules/recipes`.
import { INSTALL, of } from './forms/commands.ts';
import { LIKE_MAKE } from './forms/path-roles.ts';
import { eachVariable, type Manifest } from './forms/tool-reads.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { DASHED } from './forms/version-probe.ts';
import { CMAKE_MANIFESTS } from './cmake.ts';

const MAKEFILE: Manifest = {
  // Recipes may hold `-I..` after a `cd`, or `tar -C /tmp`, so -C, -I and -L count only before
  // `../name` or `$`.
  paths: [/(?:^[-s]?include[ \t]+|[ \t=]-[CIL][ \t]*(?=\.\.\/\w|\$))([^\s#]+)/gm],
  namesFiles: true,
};

export const make: Toolchain = {
  programs: {
    make: {
      version: DASHED,
      isAlwaysInPath: true,
      valuedOptions: '-C --directory -f --file --makefile -I -o -W',
      changesFolderBy: 'option',
      paths: LIKE_MAKE,
      takesVariables: true,
      installsOutsideBy: INSTALL,
      tasks: {
        are: 'make',
        listedAmong: 'builds',
        isBuildTool: true,
        makesMachineCode: true,
        runsAnything: true,
      },
    },
    gmake: { isMinor: true },
  },
  commands: {
    builds: [],
    checks: [],
    light: of('make', '-n, --dry-run'),
    bound: of('make', 'flash*, release*, push*, docker*, stop, up, down'),
    live: of('make', 'dev, serve, server, start, watch'),
    other: ['make help'],
  },
  // It makes none itself, and `tasks` says what its recipes are taken to do.
  machineCode: null,
  dependencies: [],
  reads: [
    {
      readBy: 'make',
      manifests: { GNUmakefile: MAKEFILE, makefile: MAKEFILE, Makefile: MAKEFILE },
    },
    { readBy: 'make', manifests: CMAKE_MANIFESTS },
    { readBy: 'make', outputs: eachVariable('KBUILD_OUTPUT') },
  ],
  variables: { outputs: 'KBUILD_OUTPUT' },
};
