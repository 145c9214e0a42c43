import { beforeAll, describe, expect, it } from 'vitest';
import { examineTasks, whyTaskStays } from '../../../src/commands/index.ts';
import {
  classListsWith,
  defaultClassLists,
} from '../../../src/commands/rules/classes/class-lists.ts';
import { commandMayBeHeavy } from '../../../src/commands/rules/classify.ts';
import { readCommand } from '../../../src/jobs/origin/preparation/command-in-project.ts';
import { SmallFileReader } from '../../../src/platform/files/small-file-reader.ts';
import { lineSpec } from '../../fixtures/plain-spec.ts';
import { folderOfRun } from '../../fixtures/run-folder.ts';
import { writeTree } from '../../fixtures/temporary-folder.ts';

const MAKEFILE = `COMPOSE ?= docker compose
CLIENT = true
.PHONY: all notes.txt
all: app
include db.mk
app: main.c
\t$(CC) -o $@ main.c
paper.pdf: paper.tex
\tpdflatex $<
out/%.txt: %.in
\t./convert $< $@
notes.txt:
\t./send $@
test:
\t$(CLIENT) -c 'select 1'; git diff --exit-code
bump:
\tgit commit -am bump
hosts:
\tsudo true
services:
\t@$(COMPOSE) up -d
ship:
\t-git push
report:
\t./report
fixtures:
\t./manage.py $@
test-db: migrate
\tpytest
test-nested:
\t$(MAKE) services
test-script:
\t./with-database.sh
test-just:
\tjust services
`;

const JUSTFILE = `client := "psql"
alias s := services

build:
  cc -o app main.c

[group('db')]
test-db name="a:b": (tables name)
  pytest

tables name:
  @{{ client }} {{name}} -f schema.sql

services:
  docker compose up -d

test *words:
  pytest {{words}}

report:
  ./report
`;

let cwd: string;
beforeAll(() => {
  cwd = folderOfRun('tasks-');
  writeTree(cwd, {
    Makefile: MAKEFILE,
    'db.mk': 'migrate:\n\tpsql app -f schema.sql\n',
    'sub/Makefile': 'all:\n\tsudo true\n',
    'with-database.sh': 'psql app\n',
    'plain.sh': "./server & pid=$!\ntrap 'kill $pid' EXIT\npytest\nkill $pid\n",
    'scripts/test': 'psql app\n',
    'test.db.sh': 'psql app\n',
    'go.sh': 'make migrate\n',
    justfile: JUSTFILE,
    'hello.c': '',
    'build/tool': '',
    'package.json': JSON.stringify({
      scripts: {
        check: 'make test',
        ci: 'make report',
        tables: 'make migrate',
        test: 'sh with-database.sh',
      },
    }),
  });
});

/**
 * Why the line stays here if it is routed `unasked`, as by `cluster_bash`, and if it comes
 * `byRun`; null where it may leave. `heavy` is that setting of `[classes]`.
 */
async function judged(line: string, heavy: readonly string[] = []) {
  const lists = classListsWith({ heavy });
  if (!lists.ok) throw new Error(lists.error);
  const { classified } = await readCommand(lineSpec(line, { cwd }), lists.value, null);
  const around = { cwd, reader: new SmallFileReader(), env: {} };
  const findings = await examineTasks(classified, around, lists.value);
  const whyStays = (kind: 'bash' | 'any') =>
    whyTaskStays(findings, { target: { kind } })?.text ?? null;
  return {
    unasked: whyStays('bash'),
    byRun: whyStays('any'),
    mayRepeat: findings.rerun === 'harmless',
  };
}

describe('tasks', () => {
  it.each([
    'make',
    'make test',
    'make -j 4 clean all',
    'make app',
    'make paper.pdf',
    'make out/a.txt',
    'make hello hello.o',
    'npm run check',
    'just',
    'just test tests/a.py',
    'rake test',
    'ninja -C build tool',
    'cmake --build build --target tool',
    'cmake --build build --target some_library',
    'nx run web:build:production',
    'tox -e typing',
  ])('`%s` is a check or a build, and may leave', async (line) => {
    expect(await judged(line)).toEqual({ unasked: null, byRun: null, mayRepeat: true });
  });

  it.each([
    { line: 'make report', task: 'make report' },
    { line: 'make fixtures', task: 'make fixtures' },
    { line: 'make notes.txt', task: 'make notes.txt' },
    { line: 'make test report', task: 'make report' },
    { line: 'make -f unreadable.mk app', task: 'make app' },
    { line: 'pytest && timeout 9 make report', task: 'make report' },
    { line: 'npm run ci', task: 'make report' },
    { line: 'just report', task: 'just report' },
    { line: 'task report', task: 'task report' },
    { line: 'rake db:rollback', task: 'rake db:rollback' },
    { line: 'invoke bump', task: 'invoke bump' },
    { line: 'nox -s bump', task: 'nox bump' },
    { line: 'tox -e lint,bump', task: 'tox bump' },
    { line: './gradlew update', task: 'gradlew update' },
    { line: 'mvn versions:set', task: 'mvn versions:set' },
    { line: 'ninja -C build report', task: 'ninja report' },
    { line: 'cmake --build build --target deploy', task: 'cmake deploy' },
    { line: 'cmake --build build --target run', task: 'cmake run' },
    { line: 'nx run test:report', task: 'nx report' },
  ])('`$line` has an unknown task, and leaves only by a plain `run`', async ({ line, task }) => {
    expect(await judged(line)).toEqual({
      unasked: expect.stringContaining(`\`${task}\` might change something on this machine`),
      byRun: null,
      mayRepeat: false,
    });
  });

  it.each([
    { line: 'make migrate', program: 'psql' },
    { line: 'make bump', program: 'git' },
    { line: 'make ship', program: 'git' },
    { line: 'make hosts', program: 'sudo' },
    { line: 'make services', program: 'docker' },
    { line: 'make test-db', program: 'psql' },
    { line: 'make test-nested', program: 'docker' },
    { line: 'make test-script', program: 'psql' },
    { line: 'make test-just', program: 'docker' },
    { line: 'make test CLIENT=mysql', program: 'mysql' },
    { line: 'make -C sub', program: 'sudo' },
    { line: 'cd sub && make -j $(nproc)', program: 'sudo' },
    { line: 'make -f db.mk', program: 'psql' },
    { line: 'npm run tables', program: 'psql' },
    { line: 'just test-db', program: 'psql' },
    { line: 'cd sub && just s', program: 'docker' },
  ])(
    '`$line` runs $program, and stays here even under a plain `run`',
    async ({ line, program }) => {
      const reason = expect.stringMatching(`\`${program}\` (needs|uses) this machine`);
      expect(await judged(line)).toEqual({ unasked: reason, byRun: reason, mayRepeat: false });
    },
  );

  it.each([
    { line: 'make report', heavy: 'make report' },
    { line: 'make test report', heavy: 'make report' },
    { line: 'make migrate', heavy: 'make migrate' },
    { line: 'nox -s bump', heavy: 'nox bump' },
  ])('the setting "$heavy" lets `$line` go, but not run twice', async ({ line, heavy }) => {
    expect(await judged(line, [heavy])).toEqual({ unasked: null, byRun: null, mayRepeat: false });
  });

  it.each(['make report fixtures', 'make report test-db'])(
    'a setting for one task does not let `%s` go',
    async (line) => {
      expect((await judged(line, ['make report'])).unasked).not.toBeNull();
    },
  );

  it.each([
    { line: 'just report', needsSlot: true },
    { line: 'rake db:rollback', needsSlot: true },
    { line: 'just --list', needsSlot: false },
    { line: 'make help', needsSlot: false },
    { line: 'make -n report', needsSlot: false },
  ])('whether `$line` needs a slot is $needsSlot', ({ line, needsSlot }) => {
    const context = { lists: defaultClassLists, scripts: () => null };
    expect(commandMayBeHeavy({ kind: 'line', line }, context)).toBe(needsSlot);
  });
});

describe('shell scripts', () => {
  it.each(['./with-database.sh', './go.sh', 'npm test', 'bash scripts/test', './test.db.sh'])(
    '`%s` is seen to run psql, so it stays and never runs twice',
    async (line) => {
      const reason = expect.stringContaining('psql');
      expect(await judged(line)).toEqual({ unasked: reason, byRun: reason, mayRepeat: false });
    },
  );

  it('a script that ends its own server may leave', async () => {
    expect(await judged('./plain.sh')).toMatchObject({ byRun: null });
  });

  it('`[classes]` lets a script go', async () => {
    expect(await judged('./with-database.sh', ['with-database.sh'])).toMatchObject({ byRun: null });
  });
});
