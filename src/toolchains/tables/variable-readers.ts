// Which files and tools read a variable of the shell. The names of tests, templates and scripts are
// customs that toolchains share, so they stand here. Paths begin at the project's root.

/** As `tests/`, `__tests__/`, `testutil/`, `app_test.go`, `app.spec.ts`, `AppTest.java`, `conftest.py`. */
export const FILE_OF_TESTS =
  /(?<![a-z])(?:[Tt]est|conftest|spec|e2e|cypress|playwright|fixture|mock|bench)|Test|Spec|IT\.|test\/|(?:^|\/)(?:features|integration|t)\//;

/** The tests and examples that runners find in a program's own sources. */
export const INLINE_TESTS =
  /#\[(?:cfg\(.*)?[\w:]*test\b|^\s*\/\/[/!] ?```|^test ["{]|import\.meta\.vitest|\bDeno\.test\b|^\s*(?:>>>|iex>) /m;

/** What a runner, or the build before it, reads. */
export const SETTINGS_OF_RUNNERS =
  /(?:^|\/)(?:[^/]*\.(?:config\.\w+|gradle|gradle\.kts|cmake|prisma|\w\wproj|runsettings|mk)|[^/]*setup[^/]*|\.?(?:jest|vitest|mocharc|rspec|phpunit|mise)[^/]*|(?:pyproject|Cargo|nextest)\.toml|(?:tox|\.?pytest)\.ini|(?:package|deno|composer|turbo|nx|project)\.jsonc?|pom\.xml|build\.(?:rs|zig)|meson\.build|CMakeLists\.txt|mix\.exs|Package\.swift|noxfile\.py|settings(?:\/\w+)?\.py|database\.yml|\.?(?:GNUmake|[Mm]ake|Rake|[Jj]ust|Task)file[^/]*|\.cargo\/[^/]+)$/;

/** Matches a program with its words if a pass may print no count of the skipped tests. */
export const HIDES_SKIPS =
  /^(?:gradle\b|go (?!.*-(?:v|json)\b)|mvn .*\B-(?:q|-quiet)\b)| -q(?:q|.* -q\b)| --(?:test-)?reporters?[= ](?!verbose|default|spec)/;

/** pytest prints no summary if both the line and its settings make it quiet. */
export const QUIET_PYTEST = {
  option: /^-(?:[a-z]*q[a-z]*|-quiet)$/,
  files: ['pyproject.toml', 'pytest.toml', 'pytest.ini', 'tox.ini', 'setup.cfg'],
  setting: /^addopts *=[^\n]*?(?:\n[ \t][^\n]*?)*?[\s"'](?:-[a-z]*q|--quiet\b)/m,
};

/** A package manager that lacks the token of such a file fails, and says so. */
export const LOGIN_OF_PACKAGES = /(?:^|\/)(?:\.npmrc|\.yarnrc(?:\.yml)?|\.pypirc|pip\.conf)$/;

export const TEMPLATE =
  /(?:^|\/)(?:[^/]*env[^/]*\.(?:example|sample|template|dist)|\.?env\.(?:example|sample|template)\.\w+|(?:example|sample)\.env|[^/]+\.(?:example|sample))$/;

export const SHELL_SCRIPT = /\.(?:ba|z)?sh$/;
export const FOLDER_OF_SCRIPTS = /^(?:scripts?|bin|tools|hack|ci)\//;
export const MAKEFILE = /(?:^|\/)(?:GNUmake|[Mm]ake)file$|\.mk$/;

/** In each field, blanks separate the names. */
interface UnaskedReader {
  /** In any case. `*` stands for any text. */
  readonly variables: string;
  readonly programs: string;
  /** They read it only in a project with this file, whose framework they may load. */
  readonly file?: string;
  /** A source with one of these words also shows that the project has that framework. */
  readonly inSources?: string;
}

const PYTHON = 'python* *.py pytest py.test unittest coverage tox nox hatch';

/** The tools that take a URL from a variable which no source names. Any tool may use a proxy. */
export const UNASKED_READERS: readonly UnaskedReader[] = [
  { variables: '*_PROXY', programs: '*' },
  { variables: 'PIP_*', programs: 'pip* tox nox hatch pre-commit build pyproject-build' },
  { variables: 'UV_* POETRY_* PDM_* PIPENV_*', programs: 'uv uvx poetry pdm pipenv tox nox hatch' },
  { variables: 'NPM_CONFIG_* YARN_* BUN_* COREPACK_*', programs: 'npm npx pnpm yarn bun bunx' },
  { variables: 'GOPROXY', programs: 'go' },
  { variables: 'CARGO_*', programs: 'cargo' },
  { variables: 'BUNDLE_*', programs: 'bundle' },
  { variables: 'SPRING_* QUARKUS_* MAVEN_* GRADLE_* *JAVA_*', programs: 'mvn gradle java' },
  { variables: '*DATABASE_URL', programs: 'rails prisma django-admin sqlx diesel' },
  {
    variables: '*DATABASE_URL REDIS_URL',
    programs: 'ruby *.rb bundle rails rake rspec cucumber',
    file: 'config/database.yml',
  },
  {
    variables: '*DATABASE_URL REDIS_URL CACHE_URL CELERY_*',
    programs: PYTHON,
    file: 'manage.py',
    inSources: 'DJANGO_SETTINGS_MODULE',
  },
  // These libraries make the name of a variable from a prefix and the name of a setting.
  { variables: '*', programs: PYTHON, inSources: 'BaseSettings Dynaconf from_prefixed_env' },
  { variables: 'DATABASE_URL', programs: 'cargo', file: '.sqlx' },
];
