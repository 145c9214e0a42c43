// PHP, with Composer.
import { of } from './forms/commands.ts';
import { LIKE_PYTHON } from './forms/path-roles.ts';
import { valuesIn } from './forms/setting-values.ts';
import type { Toolchain } from './forms/toolchain.ts';
import { DASHED } from './forms/version-probe.ts';

const PHPUNIT_SUMMARY = /OK \(\d+ test|, Assertions: \d+(?:.{0,100}, Skipped: (\d+))?/;
/** `artisan test` prints it, too. More blanks follow the same word of jest. */
const PEST_SUMMARY =
  /Tests: {1,4}(?:\d+ (?!skipped)[a-z]+, )*(?:(\d+) skipped|\d+ (?:passed|failed))/;

export const php: Toolchain = {
  programs: {
    php: {
      version: DASHED,
      isAlwaysInPath: true,
      valuedOptions: '-d -c',
      isInterpreter: true,
      paths: LIKE_PYTHON,
    },
    composer: { tasks: { are: 'composer' } },
  },
  usualLines: [{ files: 'phpunit.xml phpunit.xml.dist', lines: ['vendor/bin/phpunit'] }],
  commands: {
    builds: ['php artisan test'],
    checks: [],
    linters: ['php bin/console lint:*'],
    light: ['php -v', 'composer show'],
    bound: [
      ...of('php', 'artisan migrate, artisan tinker, artisan queue:work, artisan db:seed'),
      ...of(
        'composer',
        `install, i, update, u, upgrade, require, r, remove, rm, uninstall, reinstall, global
        create-project, self-update, dump-autoload, dumpautoload, clear-cache, clearcache, cc, browse
        home`,
      ),
    ],
    live: of('php', '-S, artisan serve'),
  },
  wrappers: { 'composer exec': { hasOwnSearchPath: true } },
  testSummaries: [
    {
      of: 'phpunit, pest, php artisan test',
      ran: /OK \((\d+) test|Tests: (\d+), Assertions/,
      counts: [PHPUNIT_SUMMARY, PEST_SUMMARY],
      namesTests: /^--filter\b/,
    },
  ],
  machineCode: null,
  dependencies: [
    {
      tool: 'composer',
      runtime: 'php',
      makes: ['vendor'],
      hasEverydayName: true,
      declaredIn: { file: 'composer.json', holding: /"require(?:-dev)?"\s*:\s*\{[^{}]*\// },
      locks: ['composer.lock'],
      inputs: ['composer.json', 'composer.lock'],
      run: 'composer install --no-interaction',
      // Many projects set `bin-dir` themselves, and one with its own line may set `vendor-dir`.
      variables: (name, step) => ({
        COMPOSER_VENDOR_DIR: step.is_configured === true ? null : name,
        COMPOSER_BIN_DIR: null,
      }),
      copy: 'works',
      installs: ['install', 'i'],
    },
  ],
  serverClients: {
    manifests: /^composer\.json$/,
    dependenciesIn: (text) => valuesIn([/"require(?:-dev)?"\s*:\s*\{([^{}]*)/g], text),
    names: {
      postgres: 'ext-pgsql ext-pdo_pgsql',
      mysql: 'ext-mysqli ext-pdo_mysql',
      redis: 'ext-redis predis/predis',
      mongo: 'ext-mongodb mongodb/mongodb',
    },
  },
  reads: [],
  logins: { variablePrefixes: 'composer', files: 'auth.json' },
};
