import { of } from './forms/commands.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { DASHED } from './forms/version-probe.ts';
import { JAVASCRIPT } from './node.ts';

export const bun: Toolchain = {
  programs: {
    bun: {
      version: DASHED,
      printsVersionFor: '-v',
      valuedOptions: '--cwd --config -c --filter -F',
      changesFolderBy: 'option',
      isInterpreter: true,
      packageScripts: {
        subcommands: `a add audit build c ci create exec help i info init install link outdated
          patch pm publish remove repl rm test unlink update upgrade why x`,
        otherPackageBy: '--cwd --filter -F --workspaces',
      },
    },
    bunx: { isUnlisted: true, needs: 'bun' },
  },
  commands: {
    builds: of('bun', 'test, build'),
    checks: [],
    light: of('bun', 'pm ls, pm bin, pm cache, --version, outdated, why'),
    bound: of(
      'bun',
      `install, i, ci, add, a, remove, rm, update, upgrade, link, unlink, publish, init, create, pm
      patch, pm cache rm, *.html`,
    ),
    live: of('bun', '--watch, --hot'),
  },
  wrappers: {
    'bun x': { hasOwnSearchPath: true },
    bunx: { valueOptions: ['--package'], hasOwnSearchPath: true },
  },
  testSummaries: [
    {
      of: 'bun test',
      counts: / \d+ pass$| (\d+) skip$/,
      namesTests: /^(?:-t|--test-name-pattern)\b/,
    },
  ],
  machineCode: null,
  dependencies: [
    {
      ...JAVASCRIPT,
      tool: 'bun',
      locks: ['bun.lock', 'bun.lockb'],
      inputs: ['package.json', 'bun.lock', 'bun.lockb', 'bunfig.toml'],
      run: 'bun install --frozen-lockfile',
      variables: () => ({ BUN_INSTALL_GLOBAL_STORE: '0' }),
      installs: ['install', 'i', 'ci'],
    },
  ],
  // It reads what npm and tsc read, so node.ts and typescript.ts name it.
  reads: [],
  variables: { ownFolders: 'BUN_INSTALL' },
  logins: { variablePrefixes: 'bun', files: 'bunfig.toml' },
  installedIn: '.bun/bin',
};
