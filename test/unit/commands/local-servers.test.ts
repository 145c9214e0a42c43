import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { callsOf, findLocalServers } from '../../../src/commands/index.ts';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import type { WorkspaceTerms } from '../../../src/commands/rules/placement-request.ts';
import { readCommand } from '../../../src/jobs/origin/preparation/command-in-project.ts';
import { newJobId } from '../../../src/jobs/origin/origin-service.ts';
import type { Variables } from '../../../src/util/index.ts';
import { lineSpec } from '../../fixtures/plain-spec.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();

interface Desk {
  readonly line?: string;
  readonly env?: Variables;
  /** Those of `env` that another node gets; all by default. */
  readonly sent?: Variables;
  readonly listening?: readonly number[];
  readonly cannotRunHere?: boolean;
  readonly hasNoSlots?: boolean;
  /** By default the user has chosen the node. */
  readonly isNamed?: boolean;
}

async function serversOf(files: Record<string, string>, desk: Desk) {
  const { line = 'bundle exec rspec', env = {}, sent = env, listening = [5432, 5433] } = desk;
  const { isNamed = true, cannotRunHere = false, hasNoSlots = false } = desk;
  const root = newFolder();
  writeTree(root, files);
  const spec = lineSpec(line, { cwd: root });
  const { classified, reader } = await readCommand(spec, defaultClassLists, {});
  const outgoing = {
    job: newJobId(),
    spec,
    environment: env,
    variables: env,
    calls: await callsOf(classified.invocations, root, reader),
    classified,
    projectLists: defaultClassLists,
    sent: {
      root,
      settings: Object.keys(files).map((name) => join(root, name)),
      withheldSecrets: [],
    },
    terms: isNamed ? null : ({} as WorkspaceTerms),
    isNamed,
    cannotRunHere,
    hasNoSlots,
  };
  const { ports, reasonToStay, silentPorts } = await findLocalServers(outgoing, {
    sentToAnyNode: () => sent,
    mayMention: async () => true,
    serversAmong: async (named) => new Set(named.filter((port) => listening.includes(port))),
  });
  return {
    back: ports?.back ?? [],
    required: ports?.required,
    optional: ports?.optional,
    silent: ports?.silent,
    stays: reasonToStay?.text,
    silentPorts,
  };
}

describe('a placeholder with a default', () => {
  const URL = 'url=jdbc:postgresql://${DB_HOST:localhost}:${DB_PORT:5432}/app';

  test.each<Desk & { text?: string; back: number[] }>([
    { back: [5432] },
    { env: { DB_PORT: '5433' }, back: [5433] },
    { env: { DB_HOST: 'db.example.org' }, back: [] },
    { line: 'DB_PORT=5433 mvn test', back: [5433] },
    { line: 'ktlint', back: [] },
    { listening: [], back: [] },
    { line: 'mvn package -DskipTests && docker build .', cannotRunHere: true, back: [] },
    { text: 'url=${URL:postgresql://localhost/app}', cannotRunHere: true, back: [5432] },
    { text: 'host: ${DB_HOST:localhost}\nport: ${DB_PORT:5433}', back: [5433] },
    { text: 'url=${URL:postgresql://${db.host:localhost}:${PORT:5433}/app}', back: [5433] },
    { text: 'url=postgresql://localhost:${db.port:5432}', env: { DB_PORT: '5433' }, back: [5433] },
    { text: 'url=${URL:postgresql://localhost/app}', env: { URL: 'postgresql://db/a' }, back: [] },
    { text: 'url=${URL:postgresql://localhost/app}', back: [5432] },
    { text: 'url=${URL:postgresql://localhost/app}', line: 'URL=h2 mvn test', back: [] },
    { text: "url: ${env:URL, 'postgresql://localhost/app'}", env: { ENV: 'test' }, back: [5432] },
    { text: 'url=${URL:postgresql://localhost/app}', line: 'ktlint', back: [5432] },
    { text: 'url=${URL:-postgresql://localhost/app}', back: [5432] },
  ])('leads ports back as in %j', async ({ text = URL, back, ...desk }) => {
    const servers = await serversOf({ 'app.properties': text }, { line: 'mvn test', ...desk });
    expect(servers).toMatchObject({ back, stays: undefined });
  });

  test.each([
    'URL=h2 mvn test && mvn verify',
    'mvn verify && URL=h2 mvn test',
    'if [ -n "$CI" ]; then export URL=h2; fi; mvn test',
  ])('keeps its default for the calls of `%s` that may lack the variable', async (line) => {
    const files = { 'app.properties': 'url=${URL:postgresql://localhost/app}' };
    expect(await serversOf(files, { line })).toMatchObject({ back: [5432] });
  });

  test.each([
    { line: 'mvn test', back: [5432] },
    { line: 'cd api && mvn test', back: [5432] },
    { line: 'cd web && vitest run', back: [] },
  ])('in the sources of api leads $back back for `$line`', async ({ line, back }) => {
    const files = { 'api/src/main/resources/app.properties': URL, 'web/package.json': '{}' };
    expect(await serversOf(files, { line })).toMatchObject({ back });
  });

  test.each([
    { line: 'vitest run', back: [] },
    { line: 'npm test', back: [] },
    { line: 'npm run backend', back: [5432] },
    { line: './mvnw test', back: [5432] },
    { line: 'gradle test', back: [5432] },
    { line: 'sbt test', back: [5432] },
    { line: 'java -jar app.jar', back: [5432] },
    { line: 'run-all', back: [5432] },
  ])("in Java's resources beside a front end leads $back back for `$line`", async (one) => {
    const files = {
      'src/main/resources/app.properties': URL,
      'package.json': JSON.stringify({ scripts: { test: 'jest', backend: './mvnw verify' } }),
      mvnw: '#!/bin/sh\nexec "$JAVACMD" "$@"\n',
    };
    const { back } = await serversOf(files, { line: one.line, isNamed: false });
    expect(back).toEqual(one.back);
  });

  test.each([
    'self=http://localhost:${server.port:8080}',
    'server.port=${APP_PORT:9000}\nself=http://localhost:${APP_PORT:9000}',
    'server:\n  address: 0.0.0.0\n  port: 9000\nredis:\n  host: ${REDIS_HOST:localhost}',
    'server:\n#  port: 80\n\n  port: 9000\nself: http://localhost:${server.port:9000}',
    'server:\r\n  port: 9000\r\nself: http://localhost:${server.port:9000}',
  ])("leaves the application's own port free with %j", async (text) => {
    const desk = { line: 'mvn verify', listening: [8080, 9000] };
    expect(await serversOf({ 'application.yml': text }, desk)).toMatchObject({ back: [] });
  });

  test.each([
    'docker compose up -d db && mvn test',
    'pg_ctl start && mvn test',
    'start-db; mvn test',
    'mvn spring-boot:run',
    'gradle bootRun',
  ])('leaves its port free on a named node for `%s`, which may start a server', async (line) => {
    expect(await serversOf({ 'app.properties': URL }, { line })).toMatchObject({ back: [] });
  });

  test.each<{ line: string; text?: string; required: boolean }>([
    { line: 'mvn compile', required: false },
    { line: './mvnw -q clean package -DskipTests', required: false },
    { line: './gradlew assemble', required: false },
    { line: 'gradle :app:assemble', required: false },
    { line: 'gradle compileJava', required: false },
    { line: 'gradle build -x test', required: false },
    { line: 'mvn spotless:check checkstyle:check', required: false },
    { line: 'gradle ktlintCheck :app:detekt', required: false },
    { line: 'gradle build -x javadoc', required: true },
    { line: 'mvn test', required: true },
    { line: 'mvn package', required: true },
    { line: 'mvn package -DskipTests=false', required: true },
    { line: 'mvn compile && mvn test', required: true },
    { line: 'mvn flyway:migrate -DskipTests', required: true },
    { line: 'mvn flyway:clean', required: true },
    { line: 'mvn docker:build -DskipTests', required: true },
    { line: 'mvn', required: true },
    { line: 'gradle build', required: true },
    { line: 'mvn compile', text: 'url=postgresql://localhost/app', required: true },
    { line: 'mvn compile', text: 'url=${URL:postgresql://localhost/app}', required: true },
  ])('needs its port free on the node as in %j', async ({ line, text = URL, required }) => {
    const servers = await serversOf({ 'app.properties': text }, { line, isNamed: false });
    expect(servers).toMatchObject({ back: [5432], required });
  });

  test('keeps the command here if the variable that gives its port is not sent', async () => {
    const desk = { line: 'mvn test', env: { DB_PORT: '5433' }, sent: {} };
    const { stays } = await serversOf({ 'app.properties': URL }, desk);
    expect(stays).toBe('app.properties names port 5433 of localhost, where something listens');
  });
});

/** Rails's file, with further settings for the tests. */
const railsWith = (...settings: string[]) => ({
  'config/database.yml': [
    '<% name = "shop" %>',
    'default: &default',
    '  adapter: postgresql',
    '  pool: <%= Sidekiq.server? ? 10 : 5 %>',
    'development:',
    '  <<: *default',
    'test:',
    '  <<: *default',
    '  database: <%= name %>_test',
    ...settings.map((setting) => `  ${setting}`),
  ].join('\n'),
});

describe("Rails's database.yml", () => {
  const SOCKET = 'config/database.yml names a server by a socket of this machine';

  test.each([
    '#host: localhost',
    'port: 5432',
    'host: ""',
    "host: <%= ENV['DB_HOST'] %>",
    'host: "<%= ENV.fetch("DB_HOST", nil) %>"',
  ])('names a socket with `%s`', async (setting) => {
    expect(await serversOf(railsWith(setting), {})).toMatchObject({ stays: SOCKET });
  });

  test.each([
    { 'config/database.yml': 'test:\n  primary:\n    adapter: postgresql' },
    { 'spec/dummy/config/database.yml': 'test:\n  adapter: postgis' },
  ])('names a socket in %j', async (files) => {
    expect((await serversOf(files, {})).stays).toContain('by a socket');
  });

  test.each(['bin/test', 'bin/ci', 'ruby a_test.rb', 'rake', 'parallel_rspec', 'make test'])(
    'counts for `%s`, which may load Rails',
    async (line) => {
      expect(await serversOf(railsWith(), { line })).toMatchObject({ stays: SOCKET });
    },
  );

  test.each<Desk & { setting: string }>([
    { setting: 'host: localhost' },
    { setting: 'host: 127.0.0.1' },
    { setting: 'host: localhost', line: 'bin/rails test' },
    { setting: 'host: localhost', line: 'cd . && bundle exec rake spec 2>&1 | tail -20' },
    { setting: "host: <%= ENV['DB_HOST'] || 'localhost' %>" },
    { setting: 'host: <%= ENV.fetch("DB_HOST") { "localhost" } %>' },
    { setting: "host: <%= ENV.fetch('DB_HOST', 'db') %>", env: { DB_HOST: 'localhost' } },
  ])('leads 5432 back with %j', async ({ setting, ...desk }) => {
    const servers = await serversOf(railsWith(setting), desk);
    expect(servers).toMatchObject({ back: [5432], stays: undefined });
  });

  test.each<Desk & { setting?: string; dotenv?: string }>([
    { listening: [] },
    { line: 'node scripts/build.js' },
    { setting: 'host: localhost', listening: [] },
    { setting: 'host: localhost', line: 'bundle exec rubocop' },
    { setting: 'host: localhost', line: 'pg_ctl start && bundle exec rspec' },
    { line: 'bin/rails assets:precompile' },
    { setting: 'host: db' },
    { setting: 'host: <%= Settings.host %>' },
    { setting: 'port: 5433' },
    { setting: 'adapter: sqlite3' },
    { setting: "url: <%= ENV['TEST_URL'] %>" },
    { setting: 'host: [' },
    { env: { DATABASE_URL: 'postgres://db/app' } },
    { env: { PGHOST: 'db' } },
    { env: { PGPORT: '5433' } },
    { dotenv: 'DATABASE_URL=postgres://db/app' },
  ])('names no server with %j', async ({ setting = '', dotenv = '', ...desk }) => {
    const servers = await serversOf({ ...railsWith(setting), '.env.test': dotenv }, desk);
    expect(servers).toEqual({ back: [], stays: undefined, silentPorts: [] });
  });
});

describe('a machine without slots', () => {
  const desk = { isNamed: false, hasNoSlots: true, listening: [5432, 6379] };
  const spring = { 'app.properties': 'url=postgresql://${DB_HOST:localhost}:${DB_PORT:5432}/app' };

  test.each([
    { line: 'mvn test', files: spring },
    { line: 'bundle exec rspec', files: railsWith('host: localhost') },
  ])('leads a guessed port back for `$line`, but also takes a node that has it', async (one) => {
    const servers = await serversOf(one.files, { ...desk, line: one.line });
    expect(servers).toMatchObject({ back: [5432], required: false, stays: undefined });
  });

  test('still needs a port that a variable names, too', async () => {
    const env = { DATABASE_URL: 'postgres://localhost/app' };
    const servers = await serversOf(spring, { ...desk, line: 'mvn test', env });
    expect(servers).toMatchObject({ back: [5432], required: true, optional: undefined });
  });

  test('needs only the named port beside a guessed one', async () => {
    const env = { REDIS_URL: 'redis://localhost:6379' };
    const servers = await serversOf(spring, { ...desk, line: 'mvn test', env });
    expect(servers).toMatchObject({ back: [6379, 5432], required: true, optional: [5432] });
  });
});

describe('a port on which nothing listens here', () => {
  const REDIS = { REDIS_URL: 'redis://localhost' };
  const FILES = {
    'package.json': JSON.stringify({
      scripts: { test: 'node suite.js', build: 'node pack.js && vite build', lint: 'eslint .' },
    }),
    Makefile:
      'all:\n\t./generate\n\tcc -o app app.c\nreport lint check-format test:\n\tpython3 report.py\n',
  };
  const silentFor = async (desk: Desk) =>
    (await serversOf(FILES, { line: 'pytest', env: REDIS, listening: [], isNamed: false, ...desk }))
      .silent;

  test.each<[Variables, number[] | undefined]>([
    [REDIS, [6379]],
    [{ CACHE: 'redis://localhost:6380/1' }, [6380]],
    [{ PGHOST: 'localhost', PGPORT: '5433' }, [5433]],
    [{ STORE: '127.0.0.1:27017', URL: 'mysql+pymysql://app@localhost/app' }, [27_017, 3306]],
    [{ API: 'http://localhost:3000' }, undefined],
    [{ REDIS_URL: 'redis://cache.example.org' }, undefined],
  ])("must be silent on the node if it is a database's: %j", async (env, silent) => {
    expect(await silentFor({ env })).toEqual(silent);
  });

  test.each([
    'npm test',
    'cargo test',
    'mvn package',
    'python3 report.py',
    'make report',
    'make lint test',
    'make lint && python3 report.py',
    'npm run build && npm test',
  ])('must be silent on the node for `%s`', async (line) =>
    expect(await silentFor({ line })).toEqual([6379]),
  );

  test.each([
    'ruff check',
    'npm run lint',
    'make lint',
    'make check-format',
    'npm run build',
    'make',
    'cargo clippy',
    'go build && tar cf a.tar app',
    'tsc',
    'mvn compile',
  ])('may listen on the node for the linter or build `%s`', async (line) =>
    expect(await silentFor({ line })).toBeUndefined(),
  );

  test.each<Desk>([{ isNamed: true }, { hasNoSlots: true }, { cannotRunHere: true }])(
    'may listen on the node of a check with %j',
    async (desk) => expect(await silentFor(desk)).toBeUndefined(),
  );
});

describe("a dependency on a database's client", () => {
  const PYTHON = { 'requirements.txt': 'flask\nredis>=5\n' };
  const withClient = (name: string): string => JSON.stringify({ dependencies: { [name]: '1' } });
  const MONOREPO = {
    'package.json': '{"workspaces": ["packages/*"]}',
    'packages/api/package.json': withClient('pg'),
    'packages/web/package.json': withClient('react'),
  };
  const CRATES = {
    'Cargo.toml': '[workspace]\nmembers = ["api", "cli"]',
    'api/Cargo.toml': '[dependencies]\nsqlx = { version = "1", features = ["mysql"] }',
    'cli/Cargo.toml': '[features]\nredis = []',
  };

  test.each<[string, Record<string, string>, number[] | undefined]>([
    ['pytest', PYTHON, [6379]],
    [
      'pytest',
      { 'pyproject.toml': 'dependencies = ["psycopg[binary]", "PyMongo"]' },
      [5432, 27_017],
    ],
    [
      'pytest',
      { 'pyproject.toml': 'keywords = ["redis"]\ndependencies = ["fakeredis"]' },
      undefined,
    ],
    ['pytest', { 'requirements.txt': 'redis==5.0\n    # via celery\n' }, undefined],
    ['make test', { ...PYTHON, Makefile: 'test:\n\tpython3 run.py\n' }, [6379]],
    ['ruff check', PYTHON, undefined],
    ['jest', PYTHON, undefined],
    ['jest', { 'package.json': withClient('ioredis') }, [6379]],
    ['jest', { 'package.json': '{"scripts": {"redis": "redis-server"}}' }, undefined],
    ['vite build', { 'package.json': withClient('ioredis') }, undefined],
    ['cd packages/api && jest', MONOREPO, [5432]],
    ['cd packages/web && jest', MONOREPO, undefined],
    ['vitest run', MONOREPO, [5432]],
    ['vitest run packages/web', MONOREPO, undefined],
    ['cargo test', CRATES, [3306]],
    ['cargo test -p cli', CRATES, undefined],
    ['go test ./...', { 'go.mod': 'require github.com/redis/go-redis/v9 v9.5.1' }, [6379]],
    ['go test ./...', { 'go.mod': 'require github.com/lib/pq v1.1.0 // indirect' }, undefined],
    ['bundle exec rspec', { Gemfile: 'gem "pg"\n# gem "redis"' }, [5432]],
    ['mvn test', { 'pom.xml': '<artifactId>jedis</artifactId>' }, [6379]],
    ['gradle test', { 'build.gradle': "implementation 'redis.clients:jedis:5.0'" }, [6379]],
    ['dotnet test', { 'a.csproj': '<PackageReference Include="Npgsql" />' }, [5432]],
    ['mix test', { 'mix.exs': '[{:redix, "~> 1.1"}]' }, [6379]],
    ['phpunit', { 'composer.json': '{"require": {"predis/predis": "2"}}' }, [6379]],
  ])('names the usual port for `%s` with %j', async (line, files, silent) => {
    expect(await serversOf(files, { line, listening: [], isNamed: false })).toMatchObject({
      silent,
      stays: undefined,
    });
  });

  test.each<Desk & { files?: Record<string, string>; back: number[] }>([
    { back: [6379] },
    { isNamed: true, back: [6379] },
    { env: { REDIS_URL: 'redis://localhost:6380' }, back: [6380] },
    { env: { REDIS_HOST: 'localhost', REDIS_PORT: '6380' }, back: [6380] },
    { env: { REDIS_URL: 'rediss://cache.example.org' }, back: [] },
    { line: 'REDIS_HOST=cache pytest', back: [] },
    { files: { 'settings.toml': 'url = "redis://cache"' }, back: [] },
    { env: { TEST_REDIS_HOST: 'localhost' }, back: [6379] },
    { env: { DATABASE_URL: 'postgres://db/app' }, back: [6379] },
    { env: { REDIS_URL: 'redis://me:word@cache' }, sent: {}, back: [6379] },
    { files: { 'compose.yml': 'REDIS_URL: redis://redis' }, back: [6379] },
    { files: { 'settings.toml': '# url = "redis://cache"' }, back: [6379] },
  ])(
    'leads that port back unless its server has another address: %j',
    async ({ files, back, ...desk }) => {
      const servers = await serversOf(
        { ...PYTHON, ...files },
        { line: 'pytest', listening: [6379, 6380], isNamed: false, ...desk },
      );
      expect(servers).toMatchObject({ back, silent: undefined, stays: undefined });
    },
  );
});
