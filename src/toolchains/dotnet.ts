import { wordsIn } from '../util/index.ts';
import { of } from './forms/commands.ts';
import { valuesIn } from './forms/setting-values.ts';
import { EDITORCONFIG, nearest } from './forms/tool-reads.ts';
import { type Toolchain, USUAL_SUBCOMMANDS } from './forms/toolchain.ts';

const DOTNET_FILES =
  'global.json Directory.Build.props Directory.Build.targets Directory.Packages.props';

export const dotnet: Toolchain = {
  programs: { dotnet: { isAlwaysInPath: true, valuedOptions: '--project' } },
  usualLines: [{ files: '*.sln *.slnx *.csproj *.fsproj', lines: ['dotnet test'] }],
  commands: {
    builds: of('dotnet', 'build, test, publish, pack, msbuild, vstest, format, clean'),
    checks: [],
    light: of('dotnet', '--info, --list-sdks, --list-runtimes'),
    bound: of(
      'dotnet',
      `restore, ef, publish -p:PublishProfile, nuget push, nuget delete, tool, workload, dev-certs
      user-secrets, nuget locals --clear, nuget locals -c, build-server`,
    ),
    live: ['dotnet watch'],
  },
  wrappers: { 'dotnet exec': {} },
  testSummaries: [
    {
      of: 'dotnet test',
      ran: /(?:Passed|succeeded): +(\d+)/,
      // Microsoft.Testing.Platform has a line for each number, and so has a verbose VSTest.
      counts: [
        /(?:Passed|succeeded): +\d+, [sS]kipped: +(\d+)/,
        /succeeded: \d+\r?\n.{0,100} skipped: (\d+)/,
        /Total tests: \d+(?:(?:\r?\n.{0,100}){1,3} Skipped: (\d+))?/,
      ],
      namesTests: /^--filter\b/,
    },
  ],
  machineCode: {
    sources: 'cs',
    madeBy: { dotnet: USUAL_SUBCOMMANDS },
    buildState: 'project.assets.json',
  },
  dependencies: [],
  serverClients: {
    manifests: /\.[cf]sproj$/,
    dependenciesIn: (text) => valuesIn([/<PackageReference\s+Include="([^"]+)/g], text),
    names: {
      postgres: 'npgsql npgsql.entityframeworkcore.postgresql',
      mysql: 'mysql.data mysqlconnector',
      redis: 'stackexchange.redis',
      mongo: 'mongodb.driver',
    },
  },
  reads: [
    {
      readBy: 'dotnet',
      above: [EDITORCONFIG, ...wordsIn(DOTNET_FILES).map((name) => nearest(name))],
      outputs: [
        {
          files: 'Directory.Build.props',
          finds: [/<(?:(?:Base)?OutputPath|OutDir|ArtifactsPath)>([^<]+)/g],
        },
      ],
    },
  ],
  variables: { settings: 'DOTNET_* NUGET_*' },
  logins: { maybeSecret: 'nuget.config' },
};
