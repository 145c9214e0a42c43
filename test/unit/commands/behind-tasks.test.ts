import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { callsOf, examineTasks, whatToolsChange } from '../../../src/commands/index.ts';
import {
  classListsWith,
  defaultClassLists,
} from '../../../src/commands/rules/classes/class-lists.ts';
import { readData } from '../../../src/commands/tasks/task-call.ts';
import { readCommand } from '../../../src/jobs/origin/preparation/command-in-project.ts';
import { SmallFileReader } from '../../../src/platform/files/small-file-reader.ts';
import type { JobSpec } from '../../../src/protocol/jobs/job-spec.ts';
import { lineSpec } from '../../fixtures/plain-spec.ts';
import { folderOfRun } from '../../fixtures/run-folder.ts';
import { writeTree } from '../../fixtures/temporary-folder.ts';

type Files = Readonly<Record<string, string | object>>;
type Classes = Parameters<typeof classListsWith>[0];

function project(files: Files): () => string {
  let folder: string;
  beforeAll(() => {
    folder = folderOfRun('behind-');
    const texts = Object.entries(files).map(([path, data]) => [
      path,
      typeof data === 'string' ? data : JSON.stringify(data),
    ]);
    writeTree(folder, Object.fromEntries(texts));
  });
  return () => folder;
}

async function examine(line: string, more: Partial<JobSpec>, classes: Classes = {}) {
  const lists = classListsWith(classes);
  if (!lists.ok) throw new Error(lists.error);
  const spec = lineSpec(line, { target: { kind: 'bash' }, ...more });
  const reader = new SmallFileReader();
  const { classified, taskLists } = await readCommand(spec, lists.value, null, reader);
  const around = { cwd: spec.cwd, reader, env: {}, taskLists };
  return { classified, ...(await examineTasks(classified, around, lists.value)) };
}

/** What becomes of an agent's line. */
async function verdictOf(line: string, cwd: string, classes?: Classes): Promise<string> {
  const { classified, bound, unknown, evidence } = await examine(line, { cwd }, classes);
  if (classified.class === 'bound' || bound !== null || evidence.kind === 'acts') return 'stays';
  return unknown === null && evidence.kind === 'known' ? 'leaves' : 'needs evidence';
}

/** Declares a test for each line of each verdict. */
function expectVerdicts(folder: () => string, linesByVerdict: Record<string, string>): void {
  const rows = Object.entries(linesByVerdict).flatMap(([verdict, text]) =>
    text.split(/\s*[;\n]\s*/).map((line) => [line, verdict]),
  );
  it.each(rows)('`%s` %s', async (line = '', verdict) => {
    expect(await verdictOf(line, folder())).toBe(verdict);
  });
}

/** Declares a test for each line, of whether it would go to another node for lack of docker here. */
function expectSureOfDocker(folder: () => string, lines: { sure: string; unsure: string }): void {
  const rows = Object.entries(lines).flatMap(([verdict, text]) =>
    text.split(/\s*[;\n]\s*/).map((line) => [line, verdict]),
  );
  it.each(rows)('that `%s` calls docker is %s', async (line = '', verdict) => {
    const { containers } = (await examine(line, { cwd: folder() })).classified;
    const isSure = containers?.isSure === true && containers.tools.includes('docker');
    expect(isSure ? 'sure' : 'unsure').toBe(verdict);
  });
}

/** What a line is seen to write outside its project; null if nothing. */
async function outsideChangeOf(line: string, cwd: string): Promise<string | null> {
  const { invocations } = (await examine(line, { cwd })).classified;
  const reader = new SmallFileReader();
  const calls = await callsOf(invocations, cwd, reader, {}, defaultClassLists);
  return (await whatToolsChange({ cwd, roots: [cwd] }, { calls, reader, env: {} }))?.text ?? null;
}

const PACKAGES: Files = {
  'apps/web/package.json': {
    name: 'web',
    dependencies: { '@acme/ui': 'workspace:*' },
    scripts: { test: 'vitest run', lint: 'eslint .', build: 'next build', e2e: 'playwright test' },
  },
  'apps/api/package.json': {
    name: 'api',
    dependencies: { '@acme/db': 'workspace:*' },
    scripts: { test: 'jest', lint: 'eslint .', build: 'tsc', check: './check.sh' },
  },
  'apps/api/check.sh': 'psql -c "drop table a"',
  'packages/ui/package.json': {
    name: '@acme/ui',
    scripts: {
      test: 'vitest run',
      lint: 'npm run lint:js',
      'lint:js': 'eslint .',
      build: 'tsc',
      clean: 'rm -rf dist',
      check: './check.sh',
      verify: 'tsc',
    },
  },
  'packages/ui/check.sh': 'tsc',
  'packages/db/package.json': {
    name: '@acme/db',
    scripts: {
      test: 'node run.js',
      lint: 'eslint .',
      prebuild: 'prisma migrate deploy',
      build: 'tsc',
      'db:seed': 'node fill.js',
      'test:image': 'docker build .',
    },
  },
};

describe('a workspace of pnpm with turbo', () => {
  const root = project({
    ...PACKAGES,
    'pnpm-workspace.yaml': "packages:\n  - apps/*\n  - 'packages/**' # all\n  - '!**/fixture'\n",
    'packages/ui/fixture/package.json': { scripts: { lint: 'git push' } },
    'package.json': {
      name: 'root',
      scripts: { lint: 'turbo run lint', test: 'turbo run test', 'check:root': 'git push' },
    },
    'turbo.json': `{ // With a comment.
      "tasks": { "build": { "dependsOn": ["^build"] }, "lint": {}, "test": {}, "check": {},
        "verify": { "dependsOn": ["@acme/db#db:seed"] }, "//#check:root": {},
        "typecheck": { "dependsOn": ["//#check:root"] } } }`,
    'apps/api/turbo.json': { extends: ['//'], tasks: { test: { dependsOn: ['build'] } } },
  });

  it.each(['pnpm -F @acme/db test', 'turbo run test -F @acme/db'])(
    '`%s` is a check by its name, although it runs only an unknown program',
    async (line) => {
      const { evidence } = await examine(line, { cwd: root() });

      expect(evidence).toMatchObject({ kind: 'name', unknown: 'node run.js' });
    },
  );

  expectVerdicts(root, {
    leaves: `pnpm -r lint; pnpm -r run lint 2>&1 | tail -20; pnpm --filter web test; pnpm -F ui test -- a.ts
      pnpm --filter=@acme/ui build; pnpm --filter './apps/*' test; pnpm --filter 'web...' build
      pnpm --filter '...ui' test; pnpm -F '!@acme/db' -F '!root' test; pnpm --filter '{apps/web}' test
      pnpm -C apps/web test; cd apps && pnpm --dir web run test --dir src; pnpm -F ui check
      pnpm -F ui clean && pnpm -F ui build; pnpm --filter '[main]' lint; cd apps/web && pnpm -w lint
      pnpm lint; turbo lint; npx turbo run lint build --filter=web; pnpm turbo run test -F web -- -t x
      pnpm test --filter=web; turbo run web#build; cd apps/web && turbo build; turbo run lint --affected
      turbo run build --filter=./apps/web --output-logs errors-only; pnpm -F web exec vitest run`,
    'needs evidence': `pnpm -r test; pnpm -F '@acme/*' test; pnpm -F 'api...' test; pnpm -F nobody test
      pnpm -F "$NAME" test; pnpm -C "$DIR" lint; cd "$DIR" && pnpm -r lint; pnpm -r test:none
      pnpm -r clean; pnpm -F ui run clean; turbo run clean -F @acme/ui
      turbo run test --filter=@acme/db; turbo run "test$X" -F web; turbo run lint --cwd ..`,
    stays: `pnpm -r build; pnpm -F web e2e; pnpm -r check; pnpm -F db test:image; pnpm -F ui build -w
      pnpm -w check:root; turbo build -F api; turbo run test -F api; turbo run verify -F @acme/ui
      pnpm -F '!@acme/db' test; pnpm -F '[main]' check:root
      turbo run typecheck; turbo run lint --force build; turbo run build --filter='...[HEAD^1]'`,
  });

  it.each([
    { line: 'pnpm -F db test', heavy: 'npm test' },
    { line: 'turbo run test -F @acme/db', heavy: 'pnpm run test' },
    { line: 'turbo run test -F @acme/db', heavy: 'node run.js' },
    { line: 'turbo run verify', heavy: 'pnpm db:seed' },
    { line: 'pnpm -r build', heavy: 'pnpm build -r' },
    { line: 'turbo run build', heavy: 'turbo run build' },
  ])('`$line` leaves if [classes] has `$heavy`', async ({ line, heavy }) => {
    expect(await verdictOf(line, root(), { heavy: [heavy] })).toBe('leaves');
  });

  it('a script that [classes] binds stays behind turbo', async () => {
    expect(await verdictOf('turbo lint', root(), { bound: ['npm run lint'] })).toBe('stays');
  });

  it('nothing behind a task keeps a line here that the user sends', async () => {
    const sent = await examine('pnpm -r build', { cwd: root(), target: { kind: 'any' } });
    expect(sent).toMatchObject({ bound: null, classified: { class: 'heavy' } });
  });

  it.each([
    { line: 'pnpm -F db test:image', isSure: true },
    { line: "pnpm -F '[main]' test:image", isSure: false },
  ])('that `$line` needs docker is sure: $isSure', async ({ line, isSure }) => {
    const { classified } = await examine(line, { cwd: root() });
    expect(classified.containers).toMatchObject({ isSure });
  });

  it('a filter begins at the folder of the call', async () => {
    expect(await verdictOf('pnpm -F . test', join(root(), 'apps/web'))).toBe('leaves');
  });
});

describe('a workspace of npm, Yarn, Bun or Lerna', () => {
  const root = project({
    ...PACKAGES,
    'package.json': { workspaces: ['apps/*', 'packages/*'], scripts: { test: 'npm test -w web' } },
    'lerna.json': {},
  });

  expectVerdicts(root, {
    leaves: `npm test; npm run build -w @acme/ui; npm test --workspace=apps/web -- a.ts; npm test -w apps
      npm run lint --workspaces --if-present; npm --prefix apps/web test; yarn workspace web test
      yarn workspace web tsc; yarn workspaces foreach -A run lint; yarn --cwd apps/web build
      bun run --filter '*' lint; bun --filter web test; lerna run lint; lerna run test --scope web
      lerna run lint --no-private --no-prefix; npm test -w web --quiet`,
    'needs evidence':
      'npm test -ws; yarn workspace @acme/db test; bun -F @acme/db test; lerna run test',
    stays: 'npm run build -w packages; yarn workspaces run build; lerna run build',
  });
});

describe('a workspace of nx', () => {
  const commands = (...lines: string[]) => ({
    executor: 'nx:run-commands',
    options: { commands: lines, cwd: '{projectRoot}' },
  });
  const root = project({
    'package.json': { workspaces: ['tools/*'], scripts: { lint: 'nx run-many -t lint' } },
    'nx.json': {
      plugins: [
        { plugin: '@nx/eslint/plugin', options: { targetName: 'lint' } },
        { plugin: '@nx/vite/plugin', options: { testTargetName: 'unit' } },
      ],
      targetDefaults: {
        build: { dependsOn: ['^build'] },
        test: { executor: '@nx/jest:jest', configurations: { live: { watch: true } } },
        integration: { dependsOn: [{ projects: ['api'], target: 'migrate' }] },
      },
    },
    'apps/web/project.json': {
      name: 'web',
      projectType: 'application',
      tags: ['scope:web'],
      targets: {
        test: {},
        build: { executor: '@nx/webpack:webpack' },
        integration: { command: 'jest' },
        e2e: { executor: '@nx/playwright:playwright' },
        check: commands('./check.sh'),
      },
    },
    'apps/web/check.sh': 'tsc',
    'apps/api/project.json': {
      name: 'api',
      projectType: 'application',
      targets: {
        test: { executor: '@acme/tools:test' },
        build: commands('tsc', 'docker build .'),
        migrate: { executor: '@acme/tools:migrate' },
        verify: { command: 'tsc', configurations: { prod: { command: 'git push' } } },
      },
    },
    'libs/shared/ui/project.json': { name: 'ui', targets: { build: { executor: '@nx/js:tsc' } } },
    'tools/cli/package.json': { name: 'cli', scripts: { test: 'node run.js', 'test:js': 'jest' } },
  });

  expectVerdicts(root, {
    leaves: `nx test web; npx nx run web:test --skip-nx-cache 2>&1 | tail; nx build web; nx unit ui
      nx lint api; npm run lint; nx affected -t lint --base=main; nx affected:lint; nx check web
      nx run-many -t test build -p web ui; nx run-many --target=test --projects=tag:scope:web
      nx run-many -t test --exclude api,cli; nx run cli:test:js; nx verify api; cd apps/web && nx test
      nx test --project=web; nx run-many -t build --exclude='apps/a*'; nx run web:test:ci
      nx test web --watch=false; nx test web --no-watch`,
    'needs evidence': `nx test api; nx test cli; nx run-many -t test; nx affected -t test; nx test nobody
      nx run-many -t test -p 'a*'; nx verify api --command=x; nx format:write
      nx run-many -t test --exclude='cli,a*,!api'`,
    stays: `nx build api; nx affected -t build; nx integration web; nx e2e web; nx run api:verify:prod
      nx verify api -c prod; nx run web:test:live; nx test web --watch; nx test web --watch=true`,
  });

  it('a script that [classes] names counts behind nx', async () => {
    expect(await verdictOf('nx test cli', root(), { heavy: ['npm test'] })).toBe('leaves');
  });
});

describe('a workspace of nx with a plugin of its own', () => {
  const root = project({
    'nx.json': { plugins: ['./tools/plugin.ts'] },
    'web/project.json': { name: 'web', targets: { test: { command: 'jest' } } },
  });
  expectVerdicts(root, {
    leaves: 'nx test web; nx run-many -t test -p web',
    'needs evidence': 'nx lint web; nx run-many -t test; nx affected -t test',
  });
});

describe('a workspace with packages deep within another', () => {
  const root = project({
    'package.json': { workspaces: ['packages/**'] },
    'nx.json': {},
    'packages/a/package.json': { name: 'a', scripts: { test: 'jest', lint: 'eslint .' } },
    'packages/a/src/v1.2/x/db/package.json': { name: 'db', scripts: { test: 'psql -f a.sql' } },
    'packages/a/src/e/project.json': { name: 'e', targets: { lint: { command: 'git push' } } },
    'packages/a/node_modules/b/package.json': { name: 'b', scripts: { lint: 'git push' } },
  });
  expectVerdicts(root, {
    leaves: 'npm test -w a; npm run lint --workspaces; nx lint a',
    stays: `npm test --workspaces; pnpm -r test; yarn workspaces run test; bun run --filter '*' test
      nx run-many -t lint`,
  });
});

// Only GNU's find takes a circle for a fault.
describe.runIf(process.platform === 'linux')('a workspace whose folders lead in a circle', () => {
  const root = project({
    'package.json': { workspaces: ['packages/**'] },
    'packages/a/package.json': { name: 'a', scripts: { test: 'jest' } },
  });
  beforeAll(() => symlinkSync('..', join(root(), 'packages/a/src')));
  expectVerdicts(root, { 'needs evidence': 'npm test --workspaces' });
});

describe('a script that is named like a tool, behind `cd`', () => {
  const scripts = { lint: 'cd ../b && yarn eslint', build: 'cd ../b && yarn tsc' };
  const root = project({
    'package.json': { workspaces: ['*'] },
    'a/package.json': { name: 'a', scripts },
    'a/lint.sh': scripts.lint,
    'a/Makefile': `lint:\n\t${scripts.lint}\n`,
    'b/package.json': { name: 'b', scripts: { eslint: 'eslint . && git push' } },
  });
  expectVerdicts(root, {
    leaves: 'pnpm -F a build; cd a && yarn build',
    stays: 'pnpm -F a lint; cd a && yarn lint; cd a && ./lint.sh; make -C a lint',
  });
});

describe('a script that calls a program of the root with the `run -T` of Yarn', () => {
  const root = project({
    'package.json': { workspaces: ['*'], scripts: { eslint: 'eslint . && git push' } },
    'a/package.json': {
      name: 'a',
      scripts: {
        build: 'run -T tsc -p .',
        test: 'run --top-level jest',
        lint: 'run -T eslint',
        check: './run -T tsc',
      },
    },
  });
  const alone = project({ 'package.json': { scripts: { lint: 'run -T tsc', tsc: 'git push' } } });
  expectVerdicts(root, {
    leaves: 'cd a && yarn build; yarn workspace a test; yarn workspaces foreach -A run build',
    'needs evidence': 'cd a && yarn check',
    stays: 'cd a && yarn lint; cd a && yarn run -T eslint',
  });
  expectVerdicts(alone, { stays: 'yarn lint' });
});

describe('the spellings by which mise runs a task', () => {
  const root = project({});
  it.each(['mise run', 'mise r', 'mise tasks run', 'mise -C web tasks run'])(
    '`%s` runs an unknown task',
    async (spelling) => {
      expect((await examine(`${spelling} report`, { cwd: root() })).unknown).toBe('mise report');
    },
  );
});

describe('the wildcard of concurrently', () => {
  const root = project({
    'package.json': { scripts: { 'test:unit': 'jest', 'test:db:fill': 'psql -f a.sql' } },
  });
  expectVerdicts(root, { leaves: "conc 'npm:test:u*'", stays: "conc 'npm:test:*'" });
});

describe('a project whose package.json nests too deeply to be parsed', () => {
  const root = project({ 'package.json': '['.repeat(100_000) });
  expectVerdicts(root, { 'needs evidence': 'pnpm -r test' });
});

describe('the option -t of a test behind nx', () => {
  const root = project({
    'nx.json': {},
    'web/project.json': {
      name: 'web',
      targets: { test: { command: 'jest' }, check: { command: 'git push' } },
    },
  });
  expectVerdicts(root, {
    leaves:
      'pnpm nx run web:test -- a.ts -t upload; yarn nx run-many -t test -- -t check; nx test web -t start',
  });
});

describe('a workspace with scripts whose variant is `dev`', () => {
  const root = project({
    'package.json': { workspaces: ['*'], scripts: { build: 'turbo run build:dev -F a' } },
    'turbo.json': { tasks: { 'build:dev': {}, 'test:dev': {} } },
    'nx.json': {},
    'a/package.json': {
      name: 'a',
      scripts: { 'build:dev': 'tsc', 'test:dev': 'jest', dev: 'tsc', 'dev:build': 'tsc' },
    },
    'b/package.json': {
      name: 'b',
      scripts: { 'build:dev': 'node make.js', 'test:dev': 'jest --watch' },
    },
  });
  expectVerdicts(root, {
    leaves: `npm run build; npm run build:dev -w a; pnpm -F a test:dev; turbo run test:dev -F a
      nx run-many -t build:dev -p a`,
    stays: `pnpm -r build:dev; pnpm -r test:dev; pnpm -F a dev; pnpm -F a dev:build; pnpm -r lint:dev
      turbo run build:dev dev -F a; pnpm -F a build:dev --watch; turbo run build:dev --cwd ..
      pnpm -F a build:dev && pnpm -F b build:dev`,
  });
});

describe('a Taskfile that takes in the tasks of another without a prefix', () => {
  const root = project({
    'Taskfile.yml': 'includes: { operator: { taskfile: ./operator, flatten: true } }',
    'operator/Taskfile.yml': `tasks:
  test: go test ./...
  e2e: { deps: [cluster], cmds: [go test ./e2e] }
  cluster: kind create cluster`,
  });
  expectVerdicts(root, { leaves: 'task test', 'needs evidence': 'task lint', stays: 'task e2e' });
});

describe('a Taskfile with many variables and many tasks', () => {
  const names = Array.from({ length: 24 }, (_, at) => `part${at}`);
  const each = (value: string) => Object.fromEntries(names.map((name) => [name, value]));
  const root = project({
    'Taskfile.yml': { env: each('1'), tasks: { ...each('go test'), test: { deps: names } } },
  });
  expectVerdicts(root, { leaves: 'task test' });
});

describe('a workspace of 300 packages', () => {
  const scripts = { build: 'rm -rf dist && tsc', test: 'vitest run', lint: 'eslint .' };
  const packages = Array.from({ length: 300 }, (_, at) => [
    `packages/p${at}/package.json`,
    { name: `p${at}`, scripts, dependencies: { [`p${at + 1}`]: '*' } },
  ]);
  const root = project({
    ...Object.fromEntries(packages),
    'package.json': { workspaces: ['packages/*'] },
    'turbo.json': { tasks: { build: { dependsOn: ['^build'] }, test: { dependsOn: ['build'] } } },
    'nx.json': { targetDefaults: { test: { dependsOn: ['^build'] } } },
  });
  expectVerdicts(root, { leaves: 'npm test -ws; turbo run test; nx run-many -t test lint' });
});

describe('a project with poe and taskipy', () => {
  const root = project({
    'pyproject.toml': `[tool.poe.tasks]
lint = "ruff check ."
types = { cmd = """mypy # strictly
  src""" }
test = { shell = "coverage run -m pytest && coverage report", deps = ["lint"] }
check = ["lint", "types", { ref = "test -x" }]
test-data = { script = "tools:check" }
test-db = { cmd = "pytest", deps = ["_tables"] }
_tables = "alembic upgrade head"
ci = { sequence = ["pytest", "git push"], default_item_type = "cmd" }
[tool.taskipy.variables]
checker = "mypy"
[tool.taskipy.tasks]
lint = { cmd = "{checker} src", use_vars = true }
check = "task lint && pytest"
test = "python run.py"
build = "python -m build"
post_build = "twine upload dist/*"`,
  });

  expectVerdicts(root, {
    leaves: `poe lint; uv run poe check 2>&1 | tail; poetry run poe -q test -k name; poe types
      task lint; uv run task check`,
    'needs evidence': 'poe test-data; poe test-other; poe -C other lint; task test',
    stays: 'poe test-db; poe ci; task build',
  });

  it('a task that [classes] names counts behind another', async () => {
    expect(await verdictOf('poe test-db', root(), { heavy: ['poe _tables'] })).toBe('leaves');
  });
});

describe('a project with a Taskfile', () => {
  const root = project({
    'Taskfile.yml': `version: '3'
includes:
  web: { taskfile: ./web, dir: ./web }
vars:
  GO: go
  COMMIT: { sh: git rev-parse HEAD }
tasks:
  lint: golangci-lint run
  test:
    aliases: [unit]
    deps: [lint]
    cmds: ['{{.GO}} test {{if .CI}}-race{{end}} {{.CLI_ARGS | default "./..."}}']
  build: { cmd: 'go build -ldflags "-X main.commit={{.COMMIT}}" ./...' }
  ci: { cmds: [{ task: lint }, { task: test }, { task: 'web:check' }] }
  test:any: { cmds: ['{{.TOOL}} ./...'] }
  test:tool: { cmds: [{ task: 'test:any', vars: { TOOL: gotestsum } }] }
  test:either: { cmds: ['{{if .CI}}echo no{{else}}./tool{{end}}'] }
  test:db: { cmds: [go test ./..., { defer: docker compose down }] }
  test:ready: { preconditions: [{ sh: psql -c select }], cmds: [go test ./...] }`,
    'web/Taskfile.yml': 'tasks: { check: { deps: [lint], cmds: [npm test] }, lint: eslint . }',
    'web/package.json': { scripts: { test: 'vitest run' } },
  });

  expectVerdicts(root, {
    leaves: `task lint; task test -- -run A ./a; task unit; task build; task -s ci; task web:check
      task test:tool; task lint test`,
    'needs evidence': `task test:any; task test:either; task test GO=./tool; task -t other.yml lint
      task test:none`,
    stays: 'task test:db; task test:ready; task lint test:db',
  });

  it('is parsed once for all of its tasks', async () => {
    const read = () => readData(join(root(), 'Taskfile.yml'), new SmallFileReader());
    expect(await read()).toBe(await read());
  });
});

describe('a project with tox', () => {
  const root = project({
    'tox.ini': `[tox]
envlist = py{311,312}, lint

[testenv]
setenv =
    cov: RUNNER = coverage run -m
commands =
    # The tests.
    {env:RUNNER:} pytest \\
        --basetemp={envtmpdir} {posargs:tests}
    db: - alembic upgrade head

[testenv:{lint,style}]
commands = {envpython} -m ruff check {toxinidir}

[testenv:unit]
commands_pre =
    poetry install --no-root
    {envpython} -m pip install -e .

[testenv:docs]
commands: git push

[testenv:py3{8-10}-check]
commands = git push

[testenv:integration]
docker = db

[testenv:check]
commands =
    {[testenv:lint]commands}
    python tools/own.py`,
    'toml/pyproject.toml': `[tool.tox]
env_list = ["3.12", "type"]
env_run_base.commands = [["pytest", { replace = "posargs", default = ["tests"], extend = true }]]
env.type.commands = [["mypy", "src"]]
env.docs.commands = [["sphinx-build", "docs", "out"], ["git", "push"]]`,
  });

  expectVerdicts(root, {
    leaves: `tox; tox -e py312 -- -k name; tox run -e py311-cov,style; python -m tox -qe lint
      cd toml && tox; cd toml && tox -e type`,
    'needs evidence': `tox -e check; tox -c other.ini; TOXENV=check tox; tox -m test; tox -e unit
      tox -e integration`,
    stays: 'tox -e py312-db; tox -e docs; tox -e py39-check; cd toml && tox -e docs',
  });
});

describe('a project with Composer', () => {
  const root = project({
    'composer.json': {
      scripts: {
        lint: ['Composer\\Config::disableProcessTimeout', '@putenv A=1', 'phpcs'],
        stan: '@php vendor/bin/phpstan analyse',
        test: ['@lint', '@stan', 'vendor/bin/phpunit'],
        'test:own': 'App\\Checks::run',
        'test:db': ['@php artisan migrate', '@test'],
      },
    },
  });

  expectVerdicts(root, {
    leaves: 'composer lint; composer test -- --filter A; composer run-script test',
    'needs evidence': 'composer test:own; composer test -d other; composer check',
    stays: 'composer test:db',
  });
});

describe('a Taskfile with keys and templates that are not known', () => {
  const root = project({
    'Taskfile.yml': `version: '3'
includes:
  some: { taskfile: ./plain.yml, excludes: [lint] }
  all: ./plain.yml
vars:
  BIN: '{{.ROOT_DIR}}/bin'
  NAME: '{{.NAME | default "tool"}}'
  GOPATH: { sh: go env GOPATH }
tasks:
  build: { desc: Builds, sources: ['*.c'], cmds: ['cc -o {{.BIN}}/{{.NAME}}{{exeExt}} a.c'] }
  build:home: cc -o {{.HOME}}/bin/tool a.c
  build:computed: cc -o {{.GOPATH}}/bin/tool a.c
  build:system: cc -o tool-{{OS}} a.c
  build:plain: { env: { CGO_ENABLED: 0, GOBIN: '{{.BIN}}' }, cmds: [go build ./...] }
  build:outside: { env: { CARGO_TARGET_DIR: /opt/target }, cmds: [cargo build] }
  test:mac: { platforms: [darwin], cmds: [go test ./...] }
  test:line: { cmds: [go vet ./..., { cmd: go test ./..., platforms: [darwin] }] }
  test:dep: { deps: [test:mac], cmds: [go vet ./...] }
  test:again: { watch: true, cmds: [go test ./...] }
  test:once: { watch: false, cmds: [go test ./...] }
  test:file: { dotenv: [.env.test], cmds: [go test ./...] }
  test:done: { status: [test -f done], cmds: [go test ./...] }
  test:push: { platforms: [darwin], cmds: [git push] }
  image: { preconditions: [test -f Dockerfile], cmds: [docker build .] }
  choice: '{{if .USE_DOCKER}}docker compose run app {{end}}./fill'
  guarded: { if: test -n "$USE_DOCKER", cmds: [docker compose up -d] }
  line: { cmds: [{ cmd: docker compose up -d, if: test -n "$USE_DOCKER" }, ./fill] }
  call: { cmds: [{ task: image, if: test -n "$USE_DOCKER" }, ./fill] }
  asking: { status: [docker image inspect app], cmds: [./fill] }`,
    'plain.yml': 'tasks: { lint: eslint . }',
    'global/Taskfile.yml': `vars: { ID: { sh: docker ps -q } }
tasks: { fixtures: ./fill, hello: echo hello, image: docker build . }`,
    'watched/Taskfile.yml': '{ dotenv: [.env], tasks: { lint: eslint . } }',
  });

  expectVerdicts(root, {
    leaves: 'task build; task build:plain; task test:once; task all:lint',
    'needs evidence': `task build:home; task build:computed; task build:system; task build:outside
      task test:mac; task test:line; task test:dep; task test:again; task test:file; task test:done
      task some:lint; cd watched && task lint; NAME=../tool task build`,
    stays: 'task test:push',
  });

  expectSureOfDocker(root, {
    sure: 'task image; cd global && task image',
    unsure: `task choice; task guarded; task line; task call; task asking
      cd global && task fixtures; cd global && task hello`,
  });

  it('the variables of a task count for its commands', async () => {
    expect(await outsideChangeOf('task build:outside', root())).toContain('/opt/target');
  });
});

describe('tasks of poe and taskipy with keys that are not known', () => {
  const root = project({
    'pyproject.toml': `[tool.poe.tasks]
test = { cmd = "pytest", help = "Tests", env = { PYTHONPATH = "src" } }
test-env = { cmd = "pytest", uses_env = "_login" }
test-file = { cmd = "pytest", envfile = ".env.test" }
test-outside = { cmd = "pytest --cov", env = { COVERAGE_FILE = "/opt/coverage" } }
test-item = { sequence = [{ cmd = "pytest", capture_stdout = "/opt/log" }] }
_login = "aws sso login"
image = "docker build ."
stack = { cmd = "docker compose up -d", envfile = ".env" }
prod = { cmd = "docker compose up -d", envfile = "prod.env" }
[tool.poe.tasks.fixtures]
control.cmd = "printenv MODE"
switch = [{ case = "docker", cmd = "docker compose run app ./fill" }, { cmd = "./fill" }]
[tool.taskipy.tasks]
lint = { cmd = "ruff check .", shell = "other" }`,
    'prod.env': 'DOCKER_HOST=ssh://prod',
    'file/pyproject.toml': '[tool.poe]\nenvfile = ".env"\ntasks.test = "pytest"',
  });

  expectVerdicts(root, {
    leaves: 'poe test',
    'needs evidence': `poe test-env; poe test-file; poe test-outside; poe test-item; task lint
      cd file && poe test`,
  });
  expectSureOfDocker(root, { sure: 'poe image; poe stack', unsure: 'poe fixtures; poe prod' });
});

describe('environments of tox with options, keys and templates that are not known', () => {
  const root = project({
    'tox.ini': `[vars]
sources = src
[testenv]
deps = darwin: appnope
setenv = PYTHONPATH = {toxinidir}
commands = pytest
[testenv:release]
commands = twine upload dist/*
[testenv:lint]
setenv = COVERAGE_FILE = {toxworkdir}/.coverage
commands = ruff check {[vars]sources}
[testenv:test-mac]
commands =
    pytest
    darwin: pytest mac
[testenv:test-only]
platform = darwin
[testenv:test-setup]
extra_setup_commands = ./fill
[testenv:test-report]
setenv = COVERAGE_FILE = {toxworkdir}/.coverage
[testenv:test-file]
setenv = file|.env
[testenv:docs]
commands = sphinx-build docs {toxworkdir}/html`,
    'base/tox.toml': `env_run_base.commands = [["pytest"]]
env_base.check = { factors = [["a", "b"]], commands = [["twine", "upload", "dist/a"]] }`,
  });

  expectVerdicts(root, {
    leaves: 'tox -qe py312; tox -qre lint; tox p -e py312,lint; tox -p auto -e py312 -v',
    'needs evidence': `tox -e test-mac; tox -e test-only; tox -e test-setup; tox -e test-report
      tox -e test-file; tox -e docs; cd base && tox -e check-a; tox -e py312 --workdir /opt/tox
      TOX_WORK_DIR=/opt/tox tox -e py312; TOX_OVERRIDE=testenv.commands=./fill tox -e py312`,
    stays: 'tox -qe release; tox --workdir /opt/tox -e release',
  });

  it('a line for one platform is not named as an unknown program', async () => {
    const { evidence } = await examine('tox -e test-mac', { cwd: root() });
    expect(evidence).toEqual({ kind: 'name', what: 'tox -e test-mac' });
  });
});

describe('a workspace whose tools have keys and options that are not known', () => {
  const workspace = {
    'package.json': { workspaces: ['p/*'] },
    'p/a/package.json': { name: 'a', scripts: { test: 'jest', other: 'tsc', lint: 'eslint .' } },
  };
  const jest = (options: object) => ({ executor: '@nx/jest:jest', options });
  const tsc = (outputPath: string) => ({ executor: '@nx/js:tsc', options: { outputPath } });
  const root = project({
    ...workspace,
    'turbo.json': { tasks: { test: { persistent: true }, lint: { persistent: false } } },
    'nx.json': {},
    'p/b/project.json': {
      name: 'b',
      targets: {
        test: jest({ jestConfig: 'p/b/jest.config.ts' }),
        'test:all': jest({ watchAll: true }),
        'test:long': { command: 'jest', continuous: true },
        'test:file': { command: 'jest', options: { envFile: '.env.test' } },
        build: tsc('dist/b'),
        'build:outside': tsc('../site'),
      },
    },
  });
  const withCrates = project({
    ...workspace,
    'turbo.json': { futureFlags: { experimentalCargoWorkspaces: true }, tasks: { test: {} } },
  });

  expectVerdicts(root, {
    leaves: `turbo run lint --continue; nx test b --testFile=a.ts --skip-nx-cache; nx build b
      pnpm -r --parallel --no-bail lint; npm run lint -ws --if-present`,
    'needs evidence': `turbo run test; turbo run lint --profile=/opt/profile; nx run b:test:all
      nx run b:test:long; nx run b:test:file; nx run b:build:outside; nx build b --outputPath=/opt/b
      npm run lint -ws --script-shell=./other`,
  });
  expectVerdicts(withCrates, { 'needs evidence': 'turbo test' });

  it('the reason for an unread task names its call', async () => {
    const line = 'pnpm -r --shell-emulator other';
    expect((await examine(line, { cwd: root() })).evidence).toEqual({ kind: 'none', what: line });
  });
});

describe('a workspace whose packages have the same script', () => {
  const root = project({
    'package.json': { workspaces: ['p/*'] },
    ...Object.fromEntries(
      ['a', 'b', 'c'].map((name) => [`p/${name}/package.json`, { scripts: { build: 'tsc' } }]),
    ),
    'p/b/tsconfig.json': { compilerOptions: { outDir: '/opt/site' } },
  });

  it('the folder of products counts for each package', async () => {
    expect(await outsideChangeOf('npm run build --workspaces', root())).toContain('/opt/site');
  });
});

describe('a workspace of 200 packages that each call tsc three times', () => {
  const scripts = { build: 'tsc -p esm.json && tsc -p cjs.json && cd types && tsc' };
  const packages = Array.from({ length: 200 }, (_, at) => [`p/${at}/package.json`, { scripts }]);
  const root = project({
    ...Object.fromEntries(packages),
    'package.json': { workspaces: ['p/*'] },
    'p/98/types/tsconfig.json': { compilerOptions: { outDir: '/opt/types' } },
  });

  expectVerdicts(root, { leaves: 'pnpm -r build' });

  it('the folder of products counts for a late package, too', async () => {
    expect(await outsideChangeOf('pnpm -r build', root())).toContain('/opt/types');
  });
});
