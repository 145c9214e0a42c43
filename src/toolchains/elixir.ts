// Elixir, with Mix.
import { of } from './forms/commands.ts';
import { valuesIn } from './forms/setting-values.ts';
import type { Toolchain } from './forms/toolchain.ts';

const SUMMARY =
  /Result: (?:[\d/]+ passed(?: \(.{1,200}\))?|0 tests(?=,))(?:, \d+ invalid)?(?:, (\d+) skipped)?(?:, (\d+) excluded)?/;
const SUMMARY_UP_TO_1_19 =
  /(?:tests?|propert(?:y|ies)), \d+ failures?(?:, (\d+) excluded)?(?:, \d+ invalid)?(?:, (\d+) skipped)?(?: \((\d+) excluded)?/;

export const elixir: Toolchain = {
  programs: { 'elixir mix': {} },
  usualLines: [{ files: 'mix.exs', lines: ['mix test'] }],
  commands: {
    builds: [...of('mix', 'test, compile, credo, dialyzer, format, release'), 'elixirc'],
    checks: [],
    light: [],
    bound: of(
      'mix',
      `deps.get, deps.update, deps.clean, local.hex, local.rebar, archive.install, escript.install
      hex.publish, hex.docs, archive.uninstall, docs --open`,
    ),
    live: [...of('mix', 'phx.server, test.watch'), 'iex'],
  },
  editorCalls: { likeLinters: 'mix format, mix credo' },
  testSummaries: [
    {
      of: 'mix test',
      ran: /\b(\d+) tests?, \d+ failure/,
      counts: [SUMMARY_UP_TO_1_19, SUMMARY],
      namesTests: /^--only\b|\.exs:\d/,
    },
  ],
  machineCode: null,
  dependencies: [
    {
      tool: 'mix',
      runtime: 'elixir',
      makes: ['deps'],
      declaredIn: { file: 'mix.exs', holding: /\{:\w+,\s*"/ },
      locks: ['mix.lock'],
      inputs: ['mix.exs', 'mix.lock'],
      run: 'mix deps.get',
      // A value would be wrong in the folders of an umbrella's applications.
      variables: () => ({ MIX_DEPS_PATH: null }),
      copy: 'works',
      installs: ['deps.get'],
      onlyBesideLock: true,
      isProduct: true,
    },
  ],
  serverClients: {
    manifests: /^mix\.exs$/,
    dependenciesIn: (text) => valuesIn([/\{:(\w+),/g], text),
    names: {
      postgres: 'postgrex',
      mysql: 'myxql',
      redis: 'redix',
      mongo: 'mongodb_driver',
    },
  },
  reads: [],
  logins: { variablePrefixes: 'hex' },
};
