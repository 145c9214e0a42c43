import { of } from './forms/commands.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { JAVASCRIPT } from './node.ts';

export const deno: Toolchain = {
  programs: {
    deno: {
      version: { args: ['--version'], pattern: /deno (\d+(?:\.\d+)+)/ },
      isInterpreter: true,
      tasks: { are: 'first operand', subcommands: ['task'] },
    },
  },
  usualLines: [{ files: 'deno.json deno.jsonc', lines: ['deno test', 'deno lint'] }],
  commands: {
    builds: of('deno', 'test, lint, check, compile, bench, fmt, bundle, coverage, doc'),
    checks: [],
    light: [],
    bound: of(
      'deno',
      'install, i, ci, add, remove, uninstall, publish, deploy, upgrade, jupyter, clean, lsp',
    ),
    live: of('deno', '--watch, run --watch, serve, task dev'),
  },
  editorCalls: { likeLinters: 'deno fmt, deno lint', always: 'deno lsp' },
  testSummaries: [
    {
      of: 'deno test',
      counts: /\| \d+ failed(?: \(\d+ steps?\))?(?: \| (\d+) ignored(?: \((\d+) step)?)?/,
      namesTests: /^--filter\b/,
    },
  ],
  machineCode: null,
  dependencies: [
    {
      ...JAVASCRIPT,
      tool: 'deno',
      runtime: null,
      locks: ['deno.lock'],
      inputs: ['package.json', 'deno.json', 'deno.jsonc', 'deno.lock', '.npmrc'],
      run: 'deno install --frozen',
      installs: ['install', 'i', 'ci'],
      markerFile: 'node_modules/.deno',
      needsMarker: true,
    },
  ],
  reads: [],
  variables: { settings: 'DENO_DIR', ownFolders: 'DENO_INSTALL' },
  logins: { variablePrefixes: 'deno' },
  installedIn: '.deno/bin',
};
