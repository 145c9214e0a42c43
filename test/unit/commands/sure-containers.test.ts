// Only a task that surely calls a container tool leaves for its sake.
import { describe, expect, it } from 'vitest';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import { readCommand } from '../../../src/jobs/origin/preparation/command-in-project.ts';
import { whyItMustLeave } from '../../../src/jobs/origin/preparation/missing-here.ts';
import type { NodeProbe } from '../../../src/platform/machine/system-probe.ts';
import { lineSpec } from '../../fixtures/plain-spec.ts';
import { folderOfRun } from '../../fixtures/run-folder.ts';
import { writeTree } from '../../fixtures/temporary-folder.ts';
import { FACTS } from '../jobs/rules/scheduling/nodes.ts';

type Files = Readonly<Record<string, string>>;

const WITHOUT_ENGINE = {
  lookFor: async () => undefined,
  hasTool: async () => false,
  bareClientsAmong: async () => [],
  facts: () => ({ ...FACTS, tools: {} }),
} as unknown as NodeProbe;

const HELPERS = {
  'up.sh': 'docker compose up -d\n',
  'docker.mk': 'up:\n\tdocker compose up -d\n',
};

async function leaves(line: string, files: Files): Promise<boolean> {
  const cwd = folderOfRun('branches-');
  writeTree(cwd, { ...HELPERS, ...files });
  const spec = lineSpec(line, { cwd, target: { kind: 'bash' } });
  const command = await readCommand(spec, defaultClassLists, null);
  return (await whyItMustLeave(command, WITHOUT_ENGINE)) === 'containers';
}

const manyFlags = Array.from({ length: 20 }, (_, at) => ({
  conditional: `ifdef A${at}\nF${at} = -e a\nendif\n`,
  use: `$(F${at})`,
}));

describe('a makefile', () => {
  it.each([
    'a:\nifdef D\n\tdocker run i\nelse\n\t./load\nendif\n',
    'a:\nifndef D\n\t./load\nelse\n\tdocker run i\nendif\n',
    'a:\n\t./load\n  ifeq ($(D),a:b)\n\tdocker run i\n  endif\n',
    'a:\r\nifdef D\r\n\tdocker run i\r\nendif\r\n',
    'a:\nifdef D\n\tdocker run i\nelse ifdef P\n\tpodman run i\nendif\n',
    'a:\nifdef D\nifdef E\n\tdocker run i\nendif\nelse\n\tdocker run i\nendif\n',
    'ifdef D\na:\n\tdocker run i\nelse\na:\n\t./load\nendif\n',
    'a:\n\tdocker run i\nifdef L\na:\n\t./load\nendif\n',
    'a:\n\t./load\nifdef D\na: up\nendif\nup:\n\tdocker run i\n',
    'ifdef D\nNEEDS = up\nendif\na: $(NEEDS)\n\t./load\nup:\n\tdocker run i\n',
    'ifdef D\nRUN = docker run i\nendif\na:\n\t$(RUN) ./load\n',
    'ifdef L\nRUN =\nelse\nRUN = docker run i\nendif\nX = $(RUN)\na:\n\t$(X) ./load\n',
    'RUN = docker run i\nifdef L\n\tRUN =\nendif\na:\n\t$(RUN) ./load\n',
    'ifdef D\nRUN ?= docker run i\nendif\nRUN ?= env\na:\n\t$(RUN) ./load\n',
    'ifdef L\ndefine r\n./load\nendef\nelse\ndefine r\ndocker run i\nendef\nendif\na:\n\t$(r)\n',
    'RUN := $(shell which docker >/dev/null && echo docker run i)\na:\n\t$(RUN) ./load\n',
    'a: up\n\t./load\nifdef D\ninclude docker.mk\nendif\n',
    'a:\nifdef D\n\t$(MAKE) -f docker.mk\nelse\n\t./load\nendif\n',
    'a:\nifdef D\n\t./up.sh\nendif\n',
    'a:\n\t$(if $(D),cd sub && docker run i,./load)\n',
    'a:\n\t$(if $(D),true; docker run i)\n\t./load\n',
    'a:\n\t$(if $(D),$(shell docker ps),./load)\n',
    'a:\n\t@if [ -n "$(D)" ]; then \\\n\tdocker run i; \\\n\telse ./load; fi\n',
    '.ONESHELL:\na:\n\tif [ -n "$$D" ]; then\n\t  docker run i\n\tfi\n\t./load\n',
  ])('%j may never call docker, and stays', async (Makefile) => {
    expect(await leaves('make a', { Makefile })).toBe(false);
  });

  it.each([
    'a:\nifdef D\n\tdocker run i\nelse\n\tdocker run j\nendif\n',
    'a:\nifdef D\n\tdocker run i\nelse ifdef P\n\tpodman run i\nelse\n\t./up.sh\nendif\n',
    'a:\nifdef D\n\tdocker run i\nelse\n\t$(error set D)\nendif\n',
    'a:\nifdef D\n\tdocker pull i\nendif\n\tdocker run i\n',
    'a:\nifdef D\n\t./up.sh\nendif\n\t./up.sh\n',
    'ifdef D\na:\n\tdocker run i\nelse\na: up\nendif\nup:\n\tdocker run j\n',
    'ifdef D\nC = docker compose\nelse\nC = docker-compose\nendif\na:\n\t$(C) up\n',
    'C := docker compose\nifdef CI\nC := $(C) -f ci.yaml\nendif\na:\n\t$(C) up\n',
    'ifndef V\nQ = @\nendif\na:\n\t$(Q)docker run i\n',
    'ifndef DOCKER\nDOCKER = docker\nendif\na:\n\t$(DOCKER) run i\n',
    'define r\n\t@docker run $(1)\nendef\na:\n\t$(call r,i)\n',
    'a: up\n\tpytest\ninclude docker.mk\n',
    'a: a\n\t-docker run $(if $(T),-it) i\n',
    'a:\n\t@command -v docker || exit 0\n\tdocker run i\n',
    '.ONESHELL:\na:\n\t@cd sub\n\tdocker run i\n',
    `${manyFlags.map((one) => one.conditional).join('')}a:\n\tdocker run ${manyFlags.map((one) => one.use).join(' ')} i\n`,
  ])('%j surely calls docker, and leaves', async (Makefile) => {
    expect(await leaves('make a', { Makefile })).toBe(true);
  });

  it('an operand wins over what a conditional sets', async () => {
    const Makefile = 'ifdef L\nRUN = env\nendif\na:\n\t$(RUN) ./load\n';

    expect(await leaves('make RUN="docker run i"', { Makefile })).toBe(true);
  });
});

const MAY_NOT_CALL = [
  'if [ -n "$D" ]; then docker run i; else ./load; fi',
  'if [ -n "$D" ]; then docker run i; elif [ -n "$P" ]; then podman run i; fi',
  'if docker info; then docker run i; else ./load; fi',
  'case "$D" in 1) docker run i;; *) ./load;; esac',
  'case "$D" in 1) docker run i;; 2) docker run j;; esac',
  'command -v docker && docker run i; ./load',
  '[ -n "$D" ] && cd sub && docker run i',
  '[[ -n $D ]] && ./up.sh',
  './wants-it && docker run i; ./load',
  'has() { test -n "$D"; }; has && docker run i',
  '[ -z "$D" ] || docker run i',
  'docker run i || ./load',
  'docker start i 2>/dev/null || ./load',
  'docker start i 2>/dev/null || docker run i 2>/dev/null || true; ./load',
  'if docker inspect i; then ./load; fi',
  'docker run i || { ./load; exit; }',
  'docker info >/dev/null 2>&1 && docker run i; ./load',
  'while [ -n "$D" ]; do docker run i; done',
  'for i in $IMAGES; do docker run $i; done',
  'if ! docker run i; then ./load; fi',
  'if docker ps | grep -q i; then exit 1; fi; ./load',
  'docker rm -f i 2>/dev/null || true; ./load',
  'docker rm -f i 2>/dev/null || true; rm -r out',
  '[ -n "$D" ] && docker run i || true; ./load',
  'docker compose up 2>/dev/null || true; ./load',
  'unused() { docker run i; }; ./load',
  'command -v docker || exit 0; docker run i',
  'if [ -z "$D" ]; then exec ./load; fi; docker run i',
  'f() { [ -n "$D" ] || return; docker run i; }; f',
  'if [ -n "$D" ]; then RUN="docker run i"; fi; $RUN ./load',
  'RUN=env; [ -n "$D" ] && RUN="docker run i"; $RUN ./load',
];

const SURELY_CALL = [
  'cd sub && npx tsc && docker build .',
  './prepare && docker build .',
  'if [ -n "$D" ]; then docker run i; else ./up.sh; fi',
  'case "$1" in up) docker run i;; down) docker rm i;; *) echo usage; exit 2;; esac',
  'case "$1" in -h|--help) echo usage; exit 0;; esac; docker run i',
  '[ -n "$D" ] && docker run i || docker run j',
  'docker compose up || docker-compose up',
  'docker run i || exit',
  'die() { echo "$1"; exit 1; }; docker run i || die failed',
  'command -v docker || { echo none; exit 1; }; docker run i',
  'if [ -n "$D" ]; then exec docker run i; fi; docker run j',
  'docker start db || docker run -d --name db i',
  'docker start db 2>/dev/null || docker run -d --name db i',
  'docker start db >/dev/null 2>&1 || docker run -d i >/dev/null 2>&1; pytest',
  'docker start db 2>/dev/null || docker run -d i || exit 1; pytest',
  'docker ps 2>/dev/null | grep -q db || docker run -d i',
  'docker inspect db >/dev/null 2>&1 && docker start db || docker run -d i',
  'for i in a b; do docker pull $i; done',
  'for d in services/*; do docker build "$d"; done',
  'for d in "$ROOT"/*/; do docker build "$d"; done',
  'for i in {a,b}; do docker pull $i; done',
  'say() { [ -n "$V" ] || return 0; echo; }; say; docker run i | tail',
  `say() { echo; }; main() { ${'say; '.repeat(20)}docker run i; }; main`,
  'if [ -n "$D" ]; then C="docker compose"; else C=docker-compose; fi; $C up',
  'docker run i >/dev/null 2>&1',
  'id=$(docker create i)',
  'if docker info; then docker run i; else echo none; exit 1; fi',
  'if docker compose ls; then C="docker compose"; elif type podman; then C=podman; else exit 1; fi; $C up',
  'docker compose down || true',
  'if ! docker run i; then echo failed; exit 1; fi',
  'if docker run i; then echo passed; else echo failed; exit 1; fi',
  'if [ -z "$D" ]; then echo usage; exit 1; else docker run i; fi',
  'if [ "$1" = --help ]; then echo usage; exit 0; fi; docker run i',
  'while getopts h o; do case $o in h) echo usage; exit 0;; esac; done; docker run i',
];

describe.each([
  { place: 'a shell script', line: 'sh a.sh', filesOf: (text: string) => ({ 'a.sh': text }) },
  {
    place: 'a package script',
    line: 'npm test',
    filesOf: (test: string) => ({ 'package.json': JSON.stringify({ scripts: { test } }) }),
  },
  {
    place: 'a recipe of make',
    line: 'make',
    filesOf: (text: string) => ({ Makefile: `a:\n\t@${text.replaceAll('$', () => '$$')}\n` }),
  },
  {
    place: 'a recipe of just',
    line: 'just a',
    filesOf: (text: string) => ({ justfile: `a:\n  ${text}\n` }),
  },
])('in $place', ({ line, filesOf }) => {
  it.each(MAY_NOT_CALL)('`%s` may never call docker, and stays', async (text) => {
    expect(await leaves(line, filesOf(text))).toBe(false);
  });

  it.each(SURELY_CALL)('`%s` surely calls docker, and leaves', async (text) => {
    expect(await leaves(line, filesOf(text))).toBe(true);
  });
});

it.each([
  'a:\n  {{ if d == "1" { "true && docker run i" } else { "./load" } }}\n',
  'run := if d == "1" { "docker run i" } else { "" }\na:\n  {{run}} ./load\n',
  '[macos]\na:\n  docker run i\n[linux]\na:\n  ./load\n',
  'a:\n  #!/bin/sh\n  if [ -n "$D" ]; then\n    docker run i\n  else\n    ./load\n  fi\n',
  '[script]\na:\n  if [ -n "$D" ]; then\n    docker run i\n  fi\n',
])('the justfile %j may never call docker, and stays', async (justfile) => {
  expect(await leaves('just a', { justfile })).toBe(false);
});

it('a script in a justfile that calls docker in every branch leaves', async () => {
  const justfile =
    'a:\n  #!/bin/sh\n  if [ -n "$D" ]; then\n    docker run i\n  else\n    docker run j\n  fi\n';

  expect(await leaves('just a', { justfile })).toBe(true);
});

it.each([
  'command -v docker && docker ps',
  './up.sh || echo failed',
  'if npm test 2>/dev/null; then echo fine; fi',
])('the branches of the typed line `%s` all count', async (line) => {
  const scripts = { test: 'docker run i' };

  expect(await leaves(line, { 'package.json': JSON.stringify({ scripts }) })).toBe(true);
});

const STOP = 'docker stop i 2>/dev/null || true; docker rm i 2>/dev/null || true';

it.each(['make stop', 'npm run stop'])('`%s` leaves if it only ends containers', async (line) => {
  const files = {
    Makefile: `stop:\n\t${STOP}\n`,
    'package.json': JSON.stringify({ scripts: { stop: STOP } }),
  };

  expect(await leaves(line, files)).toBe(true);
});

describe('a script with subcommands', () => {
  const BRANCHES = 'in start|up) docker compose up -d;; load) ./load;; *) echo usage;; esac';

  it.each([
    `case $1 ${BRANCHES}`,
    `case "\${1:-help}" ${BRANCHES}`,
    `task="$1"; shift; case "$task" ${BRANCHES}`,
    `main() { case "$1" ${BRANCHES}; }; main "$@"`,
  ])('`%s` leaves for the one that calls docker', async (text) => {
    expect(await leaves('./dev.sh up', { 'dev.sh': text })).toBe(true);
  });

  it.each(['./dev.sh load', './dev.sh', './dev.sh $TASK'])('`%s` stays', async (line) => {
    expect(await leaves(line, { 'dev.sh': `case $1 ${BRANCHES}` })).toBe(false);
  });

  it('stays if something else than its operand chooses the branch', async () => {
    expect(await leaves('./dev.sh up', { 'dev.sh': `case $MODE ${BRANCHES}` })).toBe(false);
  });

  it('is judged anew for each subcommand of a line', async () => {
    const files = { 'dev.sh': `case $1 ${BRANCHES}` };

    expect(await leaves('./dev.sh load && bash dev.sh up', files)).toBe(true);
  });
});
