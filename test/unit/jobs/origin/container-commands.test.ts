// Where container commands go from a machine without an engine.
import { beforeAll, describe, expect, it } from 'vitest';
import {
  classListsWith,
  defaultClassLists,
} from '../../../../src/commands/rules/classes/class-lists.ts';
import {
  examineCommand,
  type PreparationContext,
} from '../../../../src/jobs/origin/preparation/examine-command.ts';
import { readCommand } from '../../../../src/jobs/origin/preparation/command-in-project.ts';
import { classOf } from '../../../../src/jobs/origin/preparation/job-class.ts';
import { prepareJob } from '../../../../src/jobs/origin/preparation/job-preparation.ts';
import type { LocalDirectories } from '../../../../src/platform/machine/directory-proofs.ts';
import { InstalledVersions } from '../../../../src/platform/machine/installed-versions.ts';
import type { NodeProbe } from '../../../../src/platform/machine/system-probe.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import { needsDependencyInstall } from '../../../../src/sync/origin/installs/install-plan.ts';
import type { JobId } from '../../../../src/util/ids.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';
import { folderOfRun } from '../../../fixtures/run-folder.ts';
import { writeTree } from '../../../fixtures/temporary-folder.ts';
import { candidate, FACTS, NO_REQUIREMENTS } from '../rules/scheduling/nodes.ts';
import { NEW_NODE } from './new-node.ts';

const MAKEFILE = `DOCKER ?= docker
COMPOSE := $(DOCKER) compose
EITHER := $(shell docker compose version && echo docker compose || echo docker-compose)
test: up
\tpytest
up:
\t@$(COMPOSE) up -d
\tuntil pg_isready -h localhost -p 5432; do sleep 1; done
logs:
\t$(COMPOSE) logs
down:
\t$(EITHER) down
follow: up
\t$(COMPOSE) logs -f
nested:
\t$(MAKE) up
lint:
\truff check
app: $(wildcard *.c)
\tcc -o app *.c
image-%:
\tdocker build -t $* .
$(addprefix run-,a b):
\tdocker run $@
show: up
\topen http://localhost:8080
tag: up
\tgit push
deploy: up
\t./ship.py
check-outside: up
\techo done > ~/report.txt
`;

const JUSTFILE = `compose := "docker compose"
up:
  {{compose}} up -d
test: up
  pytest
lint:
  ruff check
`;

const TASKFILE = `dotenv: [.env]
env:
  DATABASE_URL: postgres://db/app
  UID: { sh: id -u }
vars:
  COMMIT: { sh: git rev-parse HEAD | cut -c1-7 }
  VERSION: { sh: cat VERSION }
  GOPATH: { sh: go env GOPATH }
tasks:
  up: docker compose up -d
  image: docker build -t {{.REGISTRY}}/app:{{.TAG}} .
  stamped: docker build -t app:{{.COMMIT}} -t app:{{.VERSION}} .
  shell: { interactive: true, cmds: ['docker run -it -v {{.PWD}}:/src app sh'] }
  compile: go build -o bin/app
  all: { deps: [compile], cmds: [{ task: image }, { task: up }] }
  fill: ./fill
  fixtures: { deps: [up], cmds: [./fill] }
  both: { deps: [up, fill] }
  runner: '{{.RUNNER | default "docker run app"}} ./fill'
  choice: '{{if .TAG}}docker compose up -d{{end}}'
  guarded: { if: test -n "$TAG", cmds: [docker compose up -d] }
  cached: { status: [test -f done], cmds: [docker build .] }
  mac: { platforms: [darwin], cmds: [docker build .] }
  home: docker build -o {{.HOME}}/out .
  backup: docker save -o {{.BACKUPS}}/app.tar app
  tool: docker build -o {{.GOPATH}}/bin .
  fresh: ['rm -rf {{.REGISTRY}}/cache', docker build .]
  empty: { deps: [up], cmds: [rm -rf $BACKUPS/old] }
  prod: { dotenv: [prod.env], cmds: [docker compose up -d] }
  remote: { env: { DOCKER_HOST: 'ssh://prod' }, cmds: [docker compose up -d] }
  wipe: { env: { IDS: { sh: docker ps -aq } }, cmds: [docker rm -f $IDS] }
  listed: { env: { IDS: { sh: '{{.CLI | default "cat"}} ids' } }, cmds: [docker rm -f $IDS] }
  looped: { env: { IDS: { sh: cat ids } }, cmds: ['for id in $IDS; do docker rm $id; done'] }
  last: { vars: { ID: { sh: docker ps -lq } }, cmds: ["docker rm -f '{{.ID}}'"] }
  each: { vars: { IDS: { sh: cat ids } }, cmds: ['docker rm -f {{.IDS}}'] }
  shared: { dotenv: [../.env], cmds: [docker compose up -d] }
`;

let cwd: string;
beforeAll(() => {
  cwd = folderOfRun('containers-');
  writeTree(cwd, {
    Makefile: MAKEFILE,
    justfile: JUSTFILE,
    'sub/a.txt': '',
    'tasks/Taskfile.yml': TASKFILE,
    'tasks/.env': 'REGISTRY=example.org/acme\nRUNNER=env\nBACKUPS="/srv/backups"\n',
    'tasks/tox.ini': `[testenv:down]
setenv = file|.env
commands = docker compose down -v
[testenv:drop]
commands = docker volume rm app-{env:NAME}
[testenv:recipe]
setenv = file|.env
commands = make down
[testenv:script]
setenv = COMPOSE_PROJECT_NAME = {env:NAME}
commands = sh ./anew.sh
[testenv:folder]
changedir = {env:STACK}
commands = docker compose down -v
[testenv:up]
setenv = DATABASE_URL = postgres://db/app
commands = docker compose up -d
`,
    'tasks/Makefile': 'down:\n\tdocker compose down -v\n',
    'tasks/anew.sh': 'docker compose down -v\ndocker compose up -d\n',
    'tasks/prod.env': 'export DOCKER_HOST=ssh://prod\n',
    'prod/Makefile': 'export DOCKER_HOST = ssh://prod\nlogs:\n\tdocker logs app\n',
    'scripts/test.sh': '#!/bin/sh\ndocker compose up -d\ncurl -f localhost:8080\n',
    'scripts/db': '#!/bin/sh\ndocker compose exec db psql\n',
    'scripts/either.sh': 'if command -v podman; then podman run a; else docker run a; fi\n',
    'scripts/do': '#!/bin/sh\ncase $1 in\nup) docker compose up;;\nunit) docker run a;;\nesac\n',
    'scripts/ci.sh': '#!/bin/sh\ndocker compose up &\npytest\n',
    'engine/Makefile': `NAME = db
IDS := $(shell docker ps -aq)
lint:
\tdocker compose -f ci.yml config -q
\truff check
clean:
\tdocker compose down
\tdocker rm -f $(IDS)
each:
\t$(foreach c,$(shell docker ps -aq),docker rm $(c);)
any:
\tdocker compose down
\t$(if $(IDS), @docker container rm -f $(IDS))
named:
\tdocker compose down
\t$(foreach c,db web,docker rm $(c);)
restart:
\tdocker rm -f $(NAME)
\tdocker run -d --name $(NAME) postgres
`,
    'tagged/Makefile': `TAG := $(shell git rev-parse HEAD)
restart:
\tdocker rm -f app-$(TAG)
\tdocker run -d --name app-$(TAG) app
`,
    'scripts/dev': `#!/bin/sh
wipe() { docker system prune -f; }
case $1 in
up) docker compose up -d;;
clean) docker volume prune -f;;
wipe) wipe;;
reset) "$0" clean; docker compose up -d;;
fresh) wipe; docker compose up -d;;
esac
`,
    'scripts/asks.sh': 'command -v docker || echo none\n',
    'package.json': JSON.stringify({ scripts: { test: 'make test', stack: 'docker compose up' } }),
  });
});

const JOB = '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId;
const ENGINES = ['docker', 'docker-compose', 'podman'];

/** A machine with these engines and all other tools, in a mesh whose builder has docker. */
function machineWith(engines: readonly string[], { isClosed = false } = {}): PreparationContext {
  const probe = {
    refreshManagers: async () => undefined,
    lookFor: async () => undefined,
    managers: new InstalledVersions({}, '/', async () => ''),
    hasTool: async (tool: string) => engines.includes(tool) || !ENGINES.includes(tool),
    bareClientsAmong: async (tools: readonly string[]) =>
      tools.filter((tool) => isClosed && engines.includes(tool)),
    facts: () => FACTS,
  } as unknown as NodeProbe;
  const builder = candidate('builder', { facts: { tools: { docker: '27.0' } } });
  return {
    ...NEW_NODE,
    probe,
    machineLists: defaultClassLists,
    directories: { evidence: async () => ({}) } as unknown as LocalDirectories,
    projects: { ...NEW_NODE.projects, mayLeave: () => true },
    origin: { ...NEW_NODE.origin, candidates: () => [builder] },
    servers: { ...NEW_NODE.servers, serversAmong: async (ports) => new Set(ports) },
  };
}

const specOf = (line: string, more: Partial<JobSpec> = {}): JobSpec =>
  lineSpec(line, { cwd, target: { kind: 'bash' }, ...more });

async function placementOf(line: string, context = machineWith([]), more: Partial<JobSpec> = {}) {
  return (await prepareJob(JOB, specOf(line, more), context)).placement;
}

const NEED_DOCKER = [
  'make test',
  'make up',
  'make logs',
  'make down',
  'make nested',
  'make image-app',
  'just test',
  'cd sub && just up',
  'npm test',
  'scripts/test.sh',
  'bash scripts/test.sh',
  'scripts/db',
  'sh scripts/either.sh',
  'docker compose up -d && curl localhost:8080',
];

describe('a command that calls docker', () => {
  it.each(NEED_DOCKER)('`%s` leaves a machine without it, for a node with it', async (line) => {
    const placement = await placementOf(line);

    expect(placement.mustLeave).toBe('containers');
    expect(placement.tools.filter((tool) => ENGINES.includes(tool))).toEqual(['docker']);
  });

  it.each(NEED_DOCKER)('`%s` is not run in place by shims and hooks', async (line) => {
    const history = { loadProject: async () => undefined, worksLong: () => false };
    const { stays } = await classOf(specOf(line), { ...machineWith([]), history }, null, false);

    expect(stays).toBe(false);
  });

  it.each(NEED_DOCKER)('`%s` stays on a machine that has it', async (line) => {
    const { mustLeave, jobClass, reasonToStay } = await placementOf(line, machineWith(['docker']));

    expect(mustLeave).toBeUndefined();
    expect(jobClass === 'bound' || reasonToStay !== undefined).toBe(true);
  });

  it.each([{ kind: 'node', node: 'builder' }, { kind: 'local' }] as const)(
    'a makefile is seen to use containers with the target $kind',
    async (target) => {
      const placement = await placementOf('make test', machineWith(['docker']), { target });

      expect(placement.usesContainers).toBe(true);
    },
  );

  it.each([
    'make lint',
    'make app',
    'make -n test',
    'just lint',
    'just --list',
    'sh scripts/asks.sh',
  ])('`%s` is not sent for the sake of docker', async (line) =>
    expect((await placementOf(line)).mustLeave).toBeUndefined(),
  );

  it.each([
    { line: 'make tag', cause: '`git` needs this machine or changes something on it' },
    { line: 'make show', cause: '`open` needs this machine or changes something on it' },
    { line: 'make deploy', cause: '`make deploy` needs this machine or changes something on it' },
    { line: 'make check-outside', cause: '~/report.txt' },
    {
      line: 'docker build . && git push',
      cause: '`git` needs this machine or changes something on it',
    },
    {
      line: 'docker compose up -d && psql app',
      cause: '`psql` needs this machine or changes something on it',
    },
    { line: 'sudo docker ps', cause: '`sudo` needs this machine or changes something on it' },
  ])('`$line` stays, and names $cause', async ({ line, cause }) => {
    const { mustLeave, classReason, reasonToStay } = await placementOf(line);

    expect(mustLeave).toBeUndefined();
    expect(reasonToStay?.text ?? classReason).toContain(cause);
  });

  it.each(['make test', 'docker'])('the setting that binds `%s` keeps it here', async (pattern) => {
    const lists = classListsWith({ bound: [pattern] });
    if (!lists.ok) throw new Error(lists.error);

    const placement = await placementOf('make test', {
      ...machineWith([]),
      machineLists: lists.value,
    });

    expect(placement.mustLeave).toBeUndefined();
  });
});

describe('a Taskfile with a dotenv file and other values that are not known', () => {
  const mustLeaveFor = async (line: string) => (await placementOf(`cd tasks && ${line}`)).mustLeave;

  it.each(['task up', 'task image', 'TAG=v1 task image', 'task stamped', 'task shell', 'task all'])(
    '`%s` leaves a machine without docker',
    async (line) => expect(await mustLeaveFor(line)).toBe('containers'),
  );

  it.each(
    [
      { why: 'also runs an unknown program', tasks: ['fixtures', 'both', 'runner'] },
      { why: 'may do without docker', tasks: ['choice', 'guarded', 'cached', 'mac'] },
      { why: 'may change files outside', tasks: ['home', 'backup', 'tool', 'fresh', 'empty'] },
      { why: 'may be meant for another engine', tasks: ['prod', 'remote', 'shared'] },
    ].flatMap(({ why, tasks }) => tasks.map((task) => [task, why])),
  )('`task %s` %s, and stays', async (task) =>
    expect(await mustLeaveFor(`task ${task}`)).toBeUndefined(),
  );
});

it('a machine without a client cleans up the engine that it uses', async () => {
  const { mustLeave } = await placementOf('docker rm -f $(docker ps -aq); docker volume prune');

  expect(mustLeave).toBeDefined();
});

describe('a machine whose engine is closed', () => {
  const closed = machineWith(['docker', 'docker-compose'], { isClosed: true });

  it.each([
    'make test',
    'docker-compose up -d',
    'docker compose -f x.yml up',
    'docker --version && docker run app --help',
    'cd tasks && tox -e up',
  ])('`%s` leaves it', async (line) => {
    expect((await placementOf(line, closed)).mustLeave).toBe('containers');
  });

  it.each([
    'docker --version',
    'docker compose version',
    'docker compose up --help',
    'docker context ls',
    'docker login',
    'docker desktop start && docker compose up -d',
    'open -a Docker && docker ps',
    'docker -H ssh://prod ps',
    'docker --context prod ps',
    'DOCKER_HOST=ssh://prod docker ps',
    'cd prod && make logs',
  ])('`%s` stays on it', async (line) => {
    expect((await placementOf(line, closed)).mustLeave).toBeUndefined();
  });

  it.each([
    'docker compose config',
    'docker compose -f a.yml --env-file .env config --quiet',
    'docker-compose config',
    'docker-compose version',
    'docker buildx bake --print',
    'cd engine && make lint',
  ])('`%s` needs no engine, and stays on it', async (line) => {
    expect((await placementOf(line, closed)).mustLeave).toBeUndefined();
  });

  it.each([
    'docker config ls',
    'docker compose run app config',
    'docker compose config -q && docker compose up -d',
  ])('`%s` needs an engine, and leaves it', async (line) => {
    expect((await placementOf(line, closed)).mustLeave).toBeDefined();
  });

  it.each([
    'docker rm -f $(docker ps -aq); docker volume prune',
    'docker system prune -af',
    'docker --log-level warn builder prune',
    'docker compose down && docker image prune -f',
    'docker volume prune; podman volume prune',
    'docker rm -f `docker ps -aq`',
    'docker volume rm "$(cat volumes)"',
    'docker stop $(docker ps -q)',
    'docker images -q | xargs docker rmi',
    'docker ps -aq | xargs -I{} sh -c "docker container remove {}"',
    'docker compose ls -q | xargs -I{} docker compose -p {} down -v',
    'ids=$(docker ps -aq); docker rm -f $ids',
    'for id in $(docker ps -aq); do docker rm -f "$id"; done',
    'docker ps -aq | while read id; do docker rm -f "$id"; done',
    "sh -c 'docker rm -f $(docker ps -aq)'",
    'cd engine && make clean',
    'cd engine && make each',
    'cd engine && make any',
    'cd tasks && task wipe',
    'cd tasks && task listed',
    'cd tasks && task looped',
    'cd tasks && task last',
    'cd tasks && task each',
    'cd tasks && tox -e down',
    'cd tasks && tox -e drop',
    'cd tasks && tox -e recipe',
    'cd tasks && tox -e script',
    'cd tasks && tox -e folder',
    'scripts/dev clean',
    'scripts/dev reset',
    'scripts/dev fresh',
    'scripts/dev up clean',
    'scripts/dev up && scripts/dev wipe',
    'docker compose up -d && scripts/dev "$TASK"',
  ])('`%s` would remove what another node has, and stays on it', async (line) => {
    const { mustLeave, jobClass, reasonToStay } = await placementOf(line, closed);

    expect(mustLeave).toBeUndefined();
    expect(jobClass === 'bound' || reasonToStay !== undefined).toBe(true);
  });

  it.each([
    'docker compose down -v --rmi all',
    'docker compose -f "$(pwd)/a.yml" down',
    'docker compose stop $SERVICE',
    'docker rm -f db',
    'name=db; docker rm -f "$name"',
    'docker run --rm app npm prune',
    'docker exec app rm $(cat files)',
    'docker build -t app:$(git describe) .',
    'cd engine && make restart',
    'cd engine && make named',
    'cd tagged && make restart',
    'scripts/dev up',
  ])('`%s` removes at most what it names, and leaves it', async (line) => {
    expect((await placementOf(line, closed)).mustLeave).toBeDefined();
  });

  it.each([
    { line: 'pytest', mustLeave: 'requirement' },
    { line: 'docker compose config -q && pytest', mustLeave: 'requirement' },
    { line: 'docker --version', mustLeave: undefined },
    { line: 'docker volume prune', mustLeave: undefined },
  ])('with `--need tool:docker`, `$line` must leave it for: $mustLeave', async (row) => {
    const requires = { ...NO_REQUIREMENTS, capabilities: ['tool:docker'] };

    expect((await placementOf(row.line, closed, { requires })).mustLeave).toBe(row.mustLeave);
  });
});

it.each([
  { line: 'docker compose exec app curl localhost:8080', back: undefined },
  { line: 'docker run -e URL=http://localhost:8080 -p 8080:80 app', back: undefined },
  { line: 'docker run --network host app curl localhost:8080', back: [8080] },
  { line: 'docker compose up -d && curl localhost:8080', back: [8080] },
])('of the servers here, `$line` gets a way back to $back', async ({ line, back }) => {
  const spec = specOf(line, { target: { kind: 'node', node: 'builder' } });

  const { context } = await prepareJob(JOB, spec, machineWith([]));

  expect(context?.ports?.back).toEqual(back);
});

it.each([
  { line: 'docker ps', waits: false },
  { line: 'docker compose -f a.yaml logs app | tail', waits: false },
  { line: 'podman-compose down', waits: false },
  { line: 'make logs', waits: false },
  { line: 'docker compose down && docker compose up -d', waits: true },
  { line: 'docker run --rm app ps', waits: true },
  { line: 'docker compose restart', waits: true },
  { line: 'docker ps && npx jest', waits: true },
])('`$line` waits for an install: $waits', async ({ line, waits }) => {
  const spec = specOf(line);
  const { classified } = await readCommand(spec, defaultClassLists, null);

  expect(needsDependencyInstall(spec.command, classified, [])).toBe(waits);
});

it.each([
  { line: 'docker compose up', serves: true },
  { line: 'npm run stack', serves: true },
  { line: 'make follow', serves: true },
  { line: 'scripts/do up', serves: true },
  { line: 'make logs', serves: false },
  { line: 'make test', serves: false },
  { line: 'scripts/ci.sh', serves: false },
])('`$line` goes to the engine, and as a server: $serves', async ({ line, serves }) => {
  const { mustLeave, slotless = false } = await placementOf(line);

  expect({ mustLeave, slotless }).toEqual({ mustLeave: 'containers', slotless: serves });
});

it('a script is no server for what another of its branches runs', async () => {
  expect((await placementOf('scripts/do unit')).slotless).toBeUndefined();
});

it.each([
  { line: 'npx vitest run', without: 'Testcontainers' },
  { line: 'make test', without: 'Testcontainers' },
  { line: 'docker compose up -d', without: undefined },
])('`$line` that requires docker loses its view for $without', async ({ line, without }) => {
  const spec = specOf(line, { requires: { ...NO_REQUIREMENTS, capabilities: ['tool:docker'] } });

  const { viewNeeds } = await examineCommand(
    { job: JOB, spec, environment: null },
    machineWith([]),
  );

  expect(viewNeeds.without_view?.program).toBe(without);
});
