// Ruby, with RubyGems and Bundler.
import { INSTALL, of } from './forms/commands.ts';
import { LIKE_PYTHON } from './forms/path-roles.ts';
import { valuesIn } from './forms/setting-values.ts';
import { nearest, sshAfter } from './forms/tool-reads.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { pairs, type UserSettings } from './forms/user-settings.ts';
import { DASHED } from './forms/version-probe.ts';

/** Each option, or piece of ERB, with all that stands before the next one. */
const rspecOptions = pairs(/(?<!\S)(?<key>--[\w-]+|-\w|<%)=?(?<value>[^]*?)(?=\s[-<]|$)/g);
const SHAPES_OUTPUT =
  /^(?:-[bcfpw]|--(?:no-|force-)?(?:colou?r|tty|format|backtrace|profile|warnings|fail-fast))$/;
const RSPEC_OPTIONS: UserSettings = {
  places: ['~/.rspec'],
  form: (text) => rspecOptions(text.replaceAll(/^[ \t]*#.*/gm, '')),
  counts: (key) => !SHAPES_OUTPUT.test(key),
};

export const ruby: Toolchain = {
  programs: {
    ruby: {
      version: DASHED,
      printsVersionFor: '-v',
      isAlwaysInPath: true,
      isInterpreter: true,
      paths: LIKE_PYTHON,
    },
    gem: { isMinor: true, installsOutsideBy: INSTALL },
    bundle: { valuedOptions: '--gemfile' },
    rubocop: { script: /(?:^|\/)bin\/(rubocop[^/]*)$/ },
  },
  usualLines: [
    { files: '.rspec', lines: ['bundle exec rspec'] },
    { files: '.rubocop.yml', lines: ['bundle exec rubocop'] },
  ],
  commands: {
    builds: [],
    checks: [],
    linters: ['rubocop'],
    light: [
      ...of('gem', 'list, which, env'),
      ...of('bundle', 'list, show, info, outdated'),
      'ruby -v',
    ],
    bound: [
      ...of(
        'bundle',
        'install, i, update, add, remove, config, clean, pristine, binstubs, cache, package, $',
      ),
      ...of('rubocop', '--server, --start-server, --restart-server, --stop-server'),
      'bundle open',
      'gem',
      'gem push',
    ],
    live: [],
  },
  editorCalls: {
    always: 'rubocop -s, standardrb -s, steep langserver, ruby-lsp, solargraph stdio',
  },
  wrappers: { 'bundle exec': { hasOwnSearchPath: true } },
  testSummaries: [
    {
      of: 'rspec',
      ran: /\b(\d+) examples?, \d+ failure/,
      counts: / examples?, \d+ failures?(?:, (\d+) pending)?/,
      namesTests: /^(?:-[eE]$|--example)/,
    },
    {
      of: 'rake test, rails test',
      ran: /\b(\d+) (?:runs|tests), \d+ assertions,/,
      // minitest has skips, and test-unit has pendings and omissions.
      counts: / errors, (\d+) (?:skips|pendings, (\d+) omissions)/,
      namesTests: /^(?:-n$|--name\b)/,
    },
  ],
  machineCode: null,
  dependencies: [
    {
      tool: 'bundle',
      runtime: 'ruby',
      makes: ['vendor', 'vendor/bundle'],
      hasEverydayName: true,
      locks: ['Gemfile.lock'],
      inputs: ['Gemfile', 'Gemfile.lock', '.ruby-version'],
      // The setting stays in .bundle, where `bundle exec` finds it, and beats those of the user.
      run: 'bundle config set --local path vendor/bundle && BUNDLE_FROZEN=true bundle install',
      variables: () => ({ BUNDLE_APP_CONFIG: '.bundle', BUNDLE_BIN: null }),
      copy: 'is made again',
      installs: ['', 'install'],
    },
  ],
  serverClients: {
    manifests: /^Gemfile$/,
    dependenciesIn: (text) => valuesIn([/^[ \t]*gem[ (]+["']([\w-]+)/gm], text),
    names: {
      postgres: 'pg',
      mysql: 'mysql2 trilogy',
      redis: 'redis redis-client sidekiq',
      mongo: 'mongo mongoid',
    },
  },
  reads: [
    {
      readBy: 'bundle',
      above: [nearest('Gemfile')],
      manifests: {
        Gemfile: {
          paths: [/^[^#\n]*\bpath:[ \t]*["']([^"'\n]+)/gm],
          ssh: sshAfter(/^[^#\n]*\bgit:\s*["']/),
        },
      },
    },
    {
      // `rake:` is rake without a task, which often runs the specs.
      readBy: 'rspec parallel_rspec rake: rake:default rake:spec rails:spec',
      settings: [
        RSPEC_OPTIONS,
        { ...RSPEC_OPTIONS, places: ['~/.config/rspec/options', '$XDG_CONFIG_HOME/rspec/options'] },
      ],
    },
    { readBy: 'rubocop', above: [nearest('.rubocop.yml')] },
  ],
  variables: { ofMachine: 'RUBY_VERSION', settings: 'GEM_* BUNDLE_PATH' },
  logins: { variablePrefixes: 'bundle' },
  family: {
    name: 'ruby',
    title: 'Ruby',
    installs: ['mise install ruby@', 'asdf install ruby latest:'],
    programs: 'ruby',
    companions: 'gem bundle',
    pinFiles: '.ruby-version',
    pinIn: /^[ \t]*ruby-(\S+)/m,
  },
};
