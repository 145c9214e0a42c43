// Node.js, with npm, Yarn and pnpm, and the test runners vitest and jest.
import { anyOption, of } from './forms/commands.ts';
import { LIKE_GO, LIKE_PYTHON, type PathRoles } from './forms/path-roles.ts';
import { valuesIn } from './forms/setting-values.ts';
import { ANY_TEXT, named, nearest, sshAfter } from './forms/tool-reads.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { allBut, assignments, blocks, inConfig, type UserSettings } from './forms/user-settings.ts';
import { DASHED } from './forms/version-probe.ts';

const npmCounts = allBut(
  /^(?:\/\/|init[.-]|scope$|prefix$|audit$|key$|yes$|browser$|editor$|prefer-o\w+line$|npm-scopes$|last-update-check$)/,
);
/** These npm settings say what an install writes into package.json and the lockfile. */
const OF_SAVING = /^(?:save|omit-lockfile-)/;
const NPM_SETTINGS: UserSettings = {
  places: ['~/.npmrc', '$NPM_CONFIG_USERCONFIG', '$npm_config_userconfig'],
  form: assignments,
  counts: (key, words) =>
    OF_SAVING.test(key)
      ? words.some((word) => /^(?:i|install|add|up\w*)$/.test(word))
      : npmCounts(key),
};

const SETTINGS_FILES = '.npmrc .yarnrc .yarnrc.yml';

export const JAVASCRIPT = {
  runtime: 'node',
  makes: ['node_modules', '.yarn/cache', '.yarn/unplugged'],
  declaredIn: {
    file: 'package.json',
    holding: /"(?:d|devD)ependencies"\s*:\s*\{\s*"/,
    alsoFor: 'npx',
  },
  copy: 'works',
  isForAllBelow: true,
  leftOut: 'node_modules/',
} as const;
const YARN = {
  ...JAVASCRIPT,
  tool: 'yarn',
  locks: ['yarn.lock'],
  installs: ['', 'install'],
} as const;
const YARN_2 = {
  ...YARN,
  inputs: ['package.json', 'yarn.lock', '.yarnrc.yml'],
  run: 'yarn install --immutable',
};
/** These files of Yarn hold paths to packages, mostly outside the project. */
export const PLUG_N_PLAY_FILES = ['.pnp.cjs', '.pnp.loader.mjs', '.pnp.data.json'];

const WORKSPACES = /"workspaces"\s*:\s*\[([^[\]]*)\]/g;
const YAML_ITEM = /^[ \t]*-[ \t]*["']?([^\s"']+)/gm;

const FNM = { variable: 'FNM_DIR', versions: 'node-versions' };
const GLOBALLY = /(?:^| )(?:-g|--global)\b/;
const TEST_PATHS: PathRoles = { operands: ['name*'], text: ['-t', '-g', '--testNamePattern'] };

/** What vitest and jest have in common among their `prints`. */
const JEST_LIKE_PRINTS = String.raw`--silent, --(?:no-)?colors?, --colors?=false, --no-coverage
  --coverage=false, --watch=false, --logHeapUsage, --passWithNoTests, --maxWorkers=\d+%?
  --testTimeout=\d+`;

export const node: Toolchain = {
  programs: {
    node: {
      version: { args: ['--version'], pattern: /v(\d+(?:\.\d+)+)/ },
      comparesMajorOnly: true,
      printsVersionFor: '-v',
      isAlwaysInPath: true,
      valuedOptions:
        '-r --require --import --loader -C --conditions --env-file --max-old-space-size',
      isInterpreter: true,
      paths: LIKE_PYTHON,
      tests: {
        wordsForTests: (words) =>
          words.includes('--test') ? words.filter((word) => word !== '--test') : null,
        prints: anyOption(String.raw`--test-reporter=(?:spec|tap|dot|junit), --no-warnings
          --test-reporter-destination=std(?:out|err), --test-(?:concurrency|timeout)=\d+
          --test-force-exit, --trace-warnings, --enable-source-maps, --disable-warning=\w+`),
        namesTests: /^--test-name-pattern[= ]/,
        extras: /^--experimental-test-coverage$/,
        flags: /^--(?:(?:no-)?experimental-(?!loader)[\w-]+|test-only)$/,
        operands: 'paths',
      },
    },
    npm: {
      version: DASHED,
      comparesMajorOnly: true,
      printsVersionFor: '-v',
      needs: 'node',
      isAlwaysInPath: true,
      valuedOptions: '--prefix -C -w --workspace --userconfig --registry --loglevel --cache',
      changesFolderBy: 'option',
      installsOutsideBy: GLOBALLY,
      packageScripts: { otherPackageBy: '--prefix -C -w --workspace --workspaces -ws' },
    },
    npx: {
      version: DASHED,
      isMinor: true,
      comparesMajorOnly: true,
      needs: 'node',
      isAlwaysInPath: true,
    },
    yarn: {
      needs: 'node',
      isAlwaysInPath: true,
      valuedOptions: '--cwd',
      changesFolderBy: 'option',
      packageScripts: {
        subcommands: `add audit autoclean bin cache check config constraints create dedupe dlx
          exec explain generate-lock-entry global help import info init install licenses link list
          login logout node npm outdated owner pack patch plugin policies publish rebuild remove
          search set stage tag team unlink unplug up upgrade upgrade-interactive version versions
          why workspace workspaces`,
        otherPackageBy: '--cwd',
      },
    },
    pnpm: {
      needs: 'node',
      isAlwaysInPath: true,
      valuedOptions: '-C --dir --filter -F --loglevel',
      changesFolderBy: 'option',
      paths: LIKE_GO,
      installsOutsideBy: GLOBALLY,
      packageScripts: {
        subcommands: `add approve-builds audit bin catalog cat-file cat-index ci clean-install
          config create dedupe deploy dlx doctor env exec fetch find-hash help i ic import init
          install install-clean install-test it licenses link list ll ln login logout ls outdated
          pack patch patch-commit patch-remove prune publish rb rebuild recursive remove rm root
          runtime self-update server setup store un uninstall unlink up update upgrade why`,
        otherPackageBy: '-C --dir --filter --filter-prod -F -r --recursive -w --workspace-root',
      },
    },
    pnpx: { isUnlisted: true, needs: 'node' },
    corepack: { isMinor: true, comparesMajorOnly: true, needs: 'node' },
    vitest: {
      script: /node_modules\/.+\/(vitest)\.m?js$/,
      paths: TEST_PATHS,
      tests: {
        wordsForTests: (words) =>
          words.some((word) => /^(?:bench|dev|init|list|related|typecheck|watch)$/.test(word))
            ? null
            : words.slice(words[0] === 'run' ? 1 : 0),
        prints: anyOption(String.raw`${JEST_LIKE_PRINTS}, --run, --no-watch, --hideSkippedTests
          --bail=\d+, --reporter=(?:default|verbose|dot|basic|json|tap|tap-flat|tree|agent|minimal)
          --silent=(?:true|false|passed-only), --coverage.enabled=false, --no-file-parallelism
          --printConsoleTrace, --disableConsoleIntercept`),
        namesTests: /^(?:-t|--testNamePattern)[= ]/,
        extras: anyOption('--coverage, --coverage.enabled, --coverage.reporter=.+'),
        flags: anyOption('-u, --globals, --typecheck, --no-isolate'),
        settingsFile: /^vite(?:st)?\.config\./,
        operands: 'paths',
        defaultVariable: 'NODE_ENV=test',
      },
      hasBrowserOption: true,
    },
    jest: {
      heedsLastWatchOption: true,
      paths: TEST_PATHS,
      tests: {
        wordsForTests: (words) => words,
        prints:
          anyOption(String.raw`${JEST_LIKE_PRINTS}, -b, --bail, --bail=\d+, --verbose(?:=false)?
          --noStackTrace, --json, --expand, --ci, -i, --runInBand, --forceExit, --detectOpenHandles
          --watchAll=false, --no-cache, --no-watchman, --reporters=(?:default|summary)`),
        namesTests: /^(?:-t|--testNamePattern)[= ]/,
        namesTargets: anyOption('--testPathPatterns?=.+'),
        extras: anyOption('--coverage, --collectCoverage, --coverageReporters=.+'),
        flags: anyOption('-u, --updateSnapshot, --runTestsByPath'),
        settingsFile: /^jest\.config\./,
        defaultVariable: 'NODE_ENV=test',
        operands: 'paths',
        hasListOptions: true,
      },
    },
  },
  commands: {
    builds: ['npm pack', 'yarn pack', 'pnpm pack'],
    checks: ['node --test', 'vitest', 'vitest run', 'jest'],
    benchmarks: ['vitest bench'],
    light: [
      ...of('node', '-v, --version, --check'),
      ...of(
        'npm',
        `-v, ls, list, ll, la, view, info, show, v, outdated, search, whoami, ping, root, prefix
        bin, help, why, explain, config get, config list, config ls, get, pkg get, query, fund
        run $, help-search, diff`,
      ),
      ...of(
        'yarn',
        `list, info, why, outdated, versions, licenses, config get, config list, bin, help
        --version`,
      ),
      ...of(
        'pnpm',
        'ls, list, ll, why, outdated, root, bin, licenses, config get, config list, help, run $',
      ),
      'jest --showConfig',
    ],
    bound: [
      ...of(
        'npm',
        `i, in, ins*, isn*, add, ci, clean-install*, ic, it, cit, sit, un*, remove, approve-scripts
        rm, r, up*, udpate, link, ln, dedupe, ddp, prune, rebuild, rb, init, create, innit, publ*
        deprecate, dist-tag, login, logout, adduser, owner, token, version, config set, access
        org, team, profile, hook, star, unstar, shrinkwrap, cache, pkg set, audit fix, set
        docs, home, repo, bugs, edit`,
      ),
      ...of(
        'yarn',
        `$, install, add, remove, up, upgrade, upgrade-interactive, link, unlink, global, publish
        login, logout, npm publish, npm login, set, plugin, dedupe, rebuild, version, import, init
        create, cache, config set, workspaces focus, unplug, patch, patch-commit, self-update
        policies`,
      ),
      ...of(
        'pnpm',
        `install*, i, it, ci, clean-install, ic, approve-builds, self-update, runtime, patch-commit
        cache, add, remove, rm, uninstall, un, update, up, upgrade, link, ln, unlink, publish
        import, rebuild, rb, prune, dedupe, fetch, deploy, env, store, setup, login, init, create
        patch, config set`,
      ),
      ...of('vitest', '--api, --standalone'),
      'jest --notify',
      'corepack',
      'bower',
    ],
    live: [
      ...of('node', '--watch, --inspect-brk'),
      ...of('vitest', '--watch, -w, watch, dev, --ui'),
      ...of('jest', '--watch, --watchAll'),
    ],
    other: of('corepack', 'pnpm, yarn, npm'),
  },
  editorCalls: {
    always:
      'biome lsp-proxy, rome lsp-proxy, markdownlint -s, markdownlint-cli2 --format, cspell stdin*, cspell lint stdin*',
    withoutFile: {
      prettier: `--parser --config --config-precedence --plugin --ignore-path --log-level --print-width
        --tab-width --trailing-comma --prose-wrap --end-of-line --range-start --range-end`,
      stylelint: '-c -f --config --formatter --custom-syntax',
    },
  },
  wrappers: {
    'npx, npm exec, npm x': {
      valueOptions: ['-p', '--package', '-w', '--workspace'],
      lineOptions: ['-c', '--call'],
      hasOwnSearchPath: true,
      isTransparent: true,
    },
    'corepack, pnpm exec, yarn exec': { hasOwnSearchPath: true, isTransparent: true },
    'pnpx, pnpm dlx': { valueOptions: ['--package'], hasOwnSearchPath: true },
    'yarn dlx': { valueOptions: ['-p', '--package'], hasOwnSearchPath: true },
  },
  testSummaries: [
    // While it runs at a terminal, only one blank follows `Tests`.
    {
      of: 'vitest',
      counts:
        / Tests {2}(?:\d+ (?:failed|passed|expected fail)(?: \| )?)*(?:(\d+) skipped)?|"numPendingTests": ?(\d+)/,
    },
    {
      of: 'jest',
      counts: /Tests: {5,}(?:\d+ failed, )?(?:(\d+) skipped|\d+ (?:passed|todo))/,
      isRedrawn: true,
    },
    {
      of: 'mocha',
      counts: / {2}\d+ passing \(| {2}(\d+) pending$/,
      namesTests: /^(?:-[fg]$|--f?grep\b)/,
    },
    {
      of: 'node --test, tsx --test',
      counts: /[#\u2139] skipped (\d+)$/,
      // The summary counts neither a skipped `describe` nor the tests in it.
      listsSkipped: /\uFE63 .| # SKIP(?<=ok \d+ - .{1,500})/,
      namesTests: /^--test-(?:name-pattern|only)\b/,
    },
    {
      of: 'playwright test',
      counts: / {2}\d+ passed \(| {2}(\d+) skipped$/,
      namesTests: /^(?:-g$|--grep\b)/,
    },
  ],
  machineCode: null,
  dependencies: [
    {
      ...YARN_2,
      isMeant: (has) => has('.yarnrc.yml'),
      markerFile: 'node_modules/.yarn-state.yml',
      header: '__metadata:',
    },
    {
      ...YARN,
      inputs: ['package.json', 'yarn.lock', '.yarnrc', '.npmrc'],
      run: 'yarn install --frozen-lockfile',
      isMeant: (has) => !has('.yarnrc.yml'),
      markerFile: 'node_modules/.yarn-integrity',
      header: 'yarn lockfile v1',
    },
    {
      ...YARN_2,
      makes: PLUG_N_PLAY_FILES,
      makesFiles: true,
      copy: 'is made again',
      leftOut: '/.pnp.*',
    },
    {
      ...JAVASCRIPT,
      tool: 'pnpm',
      locks: ['pnpm-lock.yaml'],
      inputs: ['package.json', 'pnpm-lock.yaml', 'pnpm-workspace.yaml', '.npmrc', '.pnpmfile.cjs'],
      run: 'pnpm install --frozen-lockfile',
      // Up to version 10, pnpm reads npm's variables, of which npm would warn in a command.
      variables: () => ({ pnpm_config_virtual_store_dir: 'node_modules/.pnpm' }),
      installVariables: () => ({
        npm_config_virtual_store_dir: 'node_modules/.pnpm',
        npm_config_modules_dir: 'node_modules',
      }),
      installs: ['install', 'i', 'ci', 'clean-install', 'install-clean', 'ic'],
      markerFile: 'node_modules/.modules.yaml',
    },
    {
      ...JAVASCRIPT,
      tool: 'npm',
      locks: ['npm-shrinkwrap.json', 'package-lock.json'],
      inputs: ['package.json', 'npm-shrinkwrap.json', 'package-lock.json', '.npmrc'],
      run: 'npm ci',
      installs: ['ci', 'install', 'i', 'clean-install', 'install-clean', 'ic'],
      markerFile: 'node_modules/.package-lock.json',
      lightPrograms: /^(?:tsc|eslint|jest)$/,
    },
    {
      tool: 'bower',
      runtime: null,
      makes: ['bower_components'],
      locks: [],
      inputs: [],
      run: null,
      copy: 'is made again',
      leftOut: 'bower_components/',
    },
  ],
  lockfiles: 'package-lock.json npm-shrinkwrap.json pnpm-lock.yaml',
  serverClients: {
    manifests: /^(?:package\.json|pnpm-workspace\.yaml)$/,
    dependenciesIn: (text) =>
      valuesIn([/"(?:dependencies|devDependencies)"\s*:\s*\{([^{}]*)/g], text),
    members: [WORKSPACES, YAML_ITEM],
    names: {
      postgres: 'pg pg-promise postgres slonik',
      mysql: 'mysql mysql2 mariadb',
      redis: 'redis @redis/client ioredis iovalkey bull bullmq',
      mongo: 'mongodb mongoose',
    },
  },
  reads: [
    { readBy: 'pnpm', settings: [{ ...NPM_SETTINGS, places: inConfig('pnpm/rc', 'Preferences') }] },
    {
      readBy: 'yarn',
      settings: [
        { ...NPM_SETTINGS, places: ['~/.yarnrc'], form: blocks },
        { ...NPM_SETTINGS, places: ['~/.yarnrc.yml'], form: blocks },
      ],
    },
    {
      readBy: 'node npm npx pnpm yarn bun tsc tsx vite vitest jest mocha eslint prettier',
      above: [nearest('package.json')],
      manifests: {
        'pnpm-workspace.yaml': {
          paths: [YAML_ITEM],
          leadsTo: 'package.json',
        },
        'package.json': {
          paths: [/"(?:(?:file|link|portal):|(?=\.\.\/))([^"\n]+)"/g, WORKSPACES],
          ssh: sshAfter(/"\w*[dD]ependencies"\s*:\s*\{[^{}]*:\s*"/),
        },
      },
      store: 'node_modules',
    },
    {
      readBy: 'npm npx pnpm yarn bun',
      above: [
        {
          finds: { 'package.json': /"workspaces"\s*:/, 'pnpm-workspace.yaml': ANY_TEXT },
          until: named('package-lock.json pnpm-workspace.yaml pnpm-lock.yaml yarn.lock bun.lock'),
        },
        { finds: named('.npmrc'), until: {}, like: NPM_SETTINGS },
      ],
      settings: [NPM_SETTINGS],
    },
  ],
  caches: { selfChecking: '.vitest-cache .experimental-vitest-cache install-state.gz' },
  variables: {
    printing: 'NODE_NO_WARNINGS NODE_DISABLE_COLORS',
    settings: 'NODE_OPTIONS NODE_PATH NPM_CONFIG_* npm_* YARN_* COREPACK_*',
    outputs: 'NPM_CONFIG_PREFIX',
    ownFolders: 'NODE PNPM_HOME npm_execpath npm_node_execpath npm_config_*',
    ofPlatform: 'npm_config_arch npm_config_target_arch npm_config_platform',
    whileAsked: { npm_config_update_notifier: 'false' },
  },
  logins: {
    variablePrefixes: 'npm pnpm yarn node_auth',
    files: SETTINGS_FILES,
    maybeSecret: `${SETTINGS_FILES} .bowerrc`,
  },
  family: {
    name: 'node',
    title: 'Node.js',
    // `volta install` would also change the node's default version.
    installs: [
      'fnm install ',
      'volta fetch node@',
      'mise install node@',
      'asdf install nodejs latest:',
    ],
    programs: 'node',
    companions: 'npm npx',
    plugin: 'nodejs',
    pinFiles: '.nvmrc .node-version',
    managers: [
      { variable: 'NVM_DIR', usual: '.nvm', versions: 'versions/node' },
      { ...FNM, usual: '.local/share/fnm' },
      { ...FNM, usual: 'Library/Application Support/fnm' },
      { ...FNM, usual: '.fnm' },
    ],
  },
  installedIn: '.local/share/pnpm .local/share/pnpm/bin Library/pnpm Library/pnpm/bin',
};
