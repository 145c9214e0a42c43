import { of } from './forms/commands.ts';
import { type Toolchain, USUAL_SUBCOMMANDS } from './forms/toolchain.ts';
import { ANY_VERSION } from './forms/version-probe.ts';

export const zig: Toolchain = {
  programs: { zig: { version: { args: ['version'], pattern: ANY_VERSION } } },
  usualLines: [{ files: 'build.zig', lines: ['zig build test'] }],
  commands: {
    builds: of('zig', 'build, test, cc, c++, build-exe, build-lib, fmt'),
    checks: [],
    light: [],
    bound: [],
    live: of('zig', 'std, build --webui, build --fuzz, build --time-report'),
  },
  editorCalls: { likeLinters: 'zig fmt' },
  testSummaries: [
    {
      of: 'zig test',
      ran: /\b(\d+) tests passed/,
      counts: /(?:All |; \d+\/)\d+ tests passed(?:(?:; | \()(\d+) skipped)?|passed; (\d+) skipped/,
      namesTests: /^--test-filter\b/,
    },
  ],
  machineCode: { sources: 'zig', madeBy: { zig: USUAL_SUBCOMMANDS } },
  dependencies: [],
  reads: [],
};
