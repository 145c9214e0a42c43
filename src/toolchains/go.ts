import { wordsIn } from '../util/index.ts';
import { afterSubcommand, anyOption, INSTALL, of } from './forms/commands.ts';
import { LIKE_GO } from './forms/path-roles.ts';
import { valuesIn } from './forms/setting-values.ts';
import { eachVariable, endings, nearest } from './forms/tool-reads.ts';
import { type Toolchain, USUAL_SUBCOMMANDS } from './forms/toolchain.ts';
import { assignments, type UserSettings } from './forms/user-settings.ts';

export const GO_SETTINGS: UserSettings = {
  places: [
    '~/.config/go/env',
    '~/Library/Application Support/go/env',
    '$GOENV',
    '$XDG_CONFIG_HOME/go/env',
  ],
  form: assignments,
  counts: (key) =>
    !/CACHE|PROXY|SUM|^GO(?:PATH|BIN|ROOT|TMPDIR|PRIVATE|INSECURE|VCS|AUTH|TOOLCHAIN)$/.test(key),
};

const GO_TOOL = {
  valueOptions: wordsIn('-C -mod -modfile -overlay -tags -ldflags -gcflags -exec'),
  hasOwnSearchPath: true,
  needsKnownTool: true,
} as const;
/** A package whose path begins with a host: `example.org/lint/v2/cmd/lint@v2.1`, `…/lint/v2`. */
const TOOL_IN_GO_PACKAGE = /^[\w-]+\.[^@]*?\/([^/@]+)(?:\/v\d+)?(?:@.*)?$/;

/**
 * The project's imports also decide what is in `vendor`, so a change of its `modules.txt` causes a
 * new install.
 */
const VENDOR = {
  tool: 'go',
  runtime: null,
  makes: ['vendor'],
  hasEverydayName: true,
  copy: 'works',
  installedListFile: 'modules.txt',
} as const;

/** A module's path without its host and its major version, unless it is marked `// indirect`. */
const DIRECT_MODULE = /\.[a-z]+\/(\S+?)(?:\/v\d+)? v\d(?!.*\/\/ indirect)/g;

export const go: Toolchain = {
  programs: {
    go: {
      version: { args: ['version'], pattern: /go(\d+(?:\.\d+)+)/ },
      isAlwaysInPath: true,
      valuedOptions: '-C',
      changesFolderBy: 'option',
      paths: LIKE_GO,
      installsOutsideBy: INSTALL,
      // Without `-o`, the report on coverage opens in a browser.
      isBoundBy: /\btool (?:trace\b|pprof .*-(?:http|web)|cover (?!.*-o[ =]).*-html)/,
      tests: {
        wordsForTests: afterSubcommand('test'),
        // `-count=1` is the way to have a result printed that does not come from Go's cache.
        prints: anyOption(String.raw`--?(?:v|json|failfast|fullpath), --?count=[1-9]\d*
          --?timeout=\w+, --?(?:p|parallel)=\d+`),
        namesTests: /^--?run[= ]/,
        extras: anyOption('--?cover, --?cover(?:mode|pkg|profile)=.+'),
        flags: anyOption('--?race, --?short, --?benchmem, --?trimpath'),
        operands: 'paths',
      },
    },
    'golangci-lint': {},
  },
  usualLines: [
    { files: 'go.mod', lines: ['go test ./...', 'go vet ./...'] },
    { files: '.golangci.yml .golangci.yaml .golangci.toml', lines: ['golangci-lint run'] },
  ],
  commands: {
    builds: of('go', 'build, test, vet, fmt, fix'),
    checks: [],
    linters: ['gofmt', 'golangci-lint'],
    light: of('go', 'version, env, list, doc, help'),
    // `go generate` rewrites sources with whichever generators a machine has.
    bound: [
      ...of(
        'go',
        `generate, install, mod download, mod vendor, work vendor, env -w, telemetry, bug, doc -http
        clean -cache, clean -testcache, clean -modcache, clean -fuzzcache, clean -i`,
      ),
      'golangci-lint cache',
    ],
    live: [],
  },
  editorCalls: {
    always: 'gopls',
    withoutFile: {
      'gofmt, gofumpt, goimports': '-r -lang -modpath -local -srcdir',
      golines: '-m -t --max-len --tab-len --base-formatter',
      'gci print': '-s --section',
    },
  },
  wrappers: {
    'go run': { ...GO_TOOL, toolInWord: TOOL_IN_GO_PACKAGE },
    'go tool': GO_TOOL,
  },
  // Only with `-v` or `-json` does it tell of a skipped test.
  testSummaries: [{ of: 'go test', counts: /--- (?:PASS|(SKIP)): /, hidesSkips: true }],
  machineCode: { sources: 'go', madeBy: { go: { ...USUAL_SUBCOMMANDS, onlyCompile: 'build' } } },
  dependencies: [
    {
      ...VENDOR,
      locks: ['go.work'],
      inputs: ['go.work', 'go.work.sum', 'go.mod', 'go.sum'],
      run: 'go work vendor',
    },
    {
      ...VENDOR,
      locks: ['go.mod'],
      inputs: ['go.mod', 'go.sum'],
      // If a go.work lies above, Go refuses to do this for a single module.
      run: 'GOWORK=off go mod vendor',
    },
  ],
  lockfiles: 'go.sum',
  serverClients: {
    manifests: /^go\.mod$/,
    dependenciesIn: (text) => valuesIn([DIRECT_MODULE], text),
    names: {
      postgres: 'lib/pq jackc/pgx go-pg/pg',
      mysql: 'go-sql-driver/mysql',
      redis: 'redis/go-redis go-redis/redis gomodule/redigo redis/rueidis',
      mongo: 'mongo-driver',
    },
  },
  reads: [
    {
      readBy: 'go golangci-lint',
      above: [{ ...nearest('go.work'), unless: 'GOWORK' }, nearest('go.mod')],
      manifests: {
        'go.mod': { paths: [/^[^/\n]*(?:\/(?!\/)[^/\n]*)*=>[ \t]*"?([./][^\s"]*)/gm] },
        'go.work': {
          paths: [/^[ \t]*(?:use[ \t]+|[^\s/][^\n]*=>[ \t]*)?"?(\.[^\s"]*|\/[^\s"/][^\s"]*)/gm],
          leadsTo: 'go.mod',
        },
      },
      settings: [GO_SETTINGS],
      store: 'go by ssh',
    },
    { readBy: 'go:build go:test go:run go:install go:vet', programs: eachVariable('CC') },
    { readBy: 'golangci-lint', above: [nearest(endings('.golangci', 'yml yaml toml json'))] },
  ],
  variables: {
    settings: 'GOCACHE GOMODCACHE',
    ownFolders: 'GOPATH GOROOT GOBIN',
    ofPlatform: 'GOROOT',
    outputs: 'GOBIN',
    perNode: 'GOPATH',
    whileAsked: { GOTOOLCHAIN: 'local' },
  },
  family: {
    name: 'go',
    title: 'Go',
    installs: ['mise install go@', 'asdf install golang latest:'],
    programs: 'go',
    companions: 'gofmt',
    plugin: 'golang',
    pinFiles: '.go-version',
  },
};
