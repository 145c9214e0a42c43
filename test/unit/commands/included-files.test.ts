import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import { walkCommand } from '../../../src/commands/rules/shell/command-walk.ts';
import { callsOf } from '../../../src/commands/tools/followed-calls.ts';
import { whatIsOutside } from '../../../src/commands/tools/tool-needs.ts';
import { whatToolsChange } from '../../../src/commands/tools/tool-writes.ts';
import { SmallFileReader } from '../../../src/platform/files/small-file-reader.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

type Files = Readonly<Record<string, string>>;

const folder = temporaryFolders();

/** Why a line stays here, with the home as `~`; null if it may leave. */
async function reasonFor(line: string, files: Files): Promise<string | null> {
  const base = realpathSync(folder());
  const cwd = join(base, 'app');
  const home = join(base, 'home');
  writeTree(home, { '.config/app.mk': '', 'app.just': '', 'Taskfile.yml': '' });
  writeTree(cwd, files);

  const reader = new SmallFileReader();
  const env = { HOME: home, SETTINGS: join(home, '.config') };
  const { invocations } = walkCommand({ kind: 'line', line });
  const calls = await callsOf(invocations, cwd, reader, env, defaultClassLists);
  const caller = { calls, reader, env, machine: { os: 'linux', arch: 'x64' } } as const;
  const job = { roots: [cwd], cwd };
  const reason = (await whatToolsChange(job, caller)) ?? (await whatIsOutside(job, [], caller));
  return reason?.text.replaceAll(home, '~') ?? null;
}

const INSTALL = 'cp app ~/bin/app';
const WRITES_HOME = expect.stringContaining('it writes ~/bin/app');

describe('a makefile', () => {
  const reasonWith = (head: string, files: Files = {}, line = 'make all') =>
    reasonFor(line, { Makefile: `${head}\nall: setup\n\tcc main.c\n`, ...files });

  it.each([
    '-include $(HOME)/.config/app.mk',
    '-include ${SETTINGS}/app.mk # flags',
    'sinclude ~/.config/app.mk',
    '-include local.mk \\\n  ~/.config/*.mk',
    'USER_FLAGS ?= $(HOME)/.config/app.mk\n-include $(USER_FLAGS)',
    'ifndef CI\n  -include $(wildcard ~/.config/app.mk)\nendif',
    'include nested.mk',
  ])('stays if %j finds a file in the home', async (head) => {
    expect(await reasonWith(head, { 'nested.mk': '-include ~/.config/app.mk' })).toBe(
      'make includes ~/.config/app.mk, outside the project',
    );
  });

  it.each([
    '-include $(HOME)/.config/absent.mk',
    '-include $(DEPS)',
    '-include $(OBJECTS:.o=.d) $(patsubst %.c,%.d,$(SOURCES))',
    '-include $(filter-out ~/.config/app.mk ,$(PARTS))',
    '# include ~/.config/app.mk',
    'include Makefile',
    'include mk/*.mk',
  ])('may leave with %j', async (head) => {
    expect(await reasonWith(head, { 'mk/flags.mk': 'CFLAGS = -O2' })).toBeNull();
  });

  it('takes the name of an included file from an operand', async () => {
    const head = 'FLAGS = ~/.config/app.mk\n-include $(FLAGS)';

    expect(await reasonWith(head, {}, 'make FLAGS=none.mk')).toBeNull();
  });

  it.each([
    'include mk/*.mk',
    'include */setup.mk',
    'include mk/flags.mk mk/setup.mk',
    'PARTS := $(CURDIR)/mk\ninclude $(PARTS)/setup.mk',
    'include mk/flags.mk\ninclude $(SETUP)',
  ])('stays if %j brings a recipe that installs', async (head) => {
    const files = { 'mk/flags.mk': 'SETUP = mk/setup.mk', 'mk/setup.mk': `setup:\n\t${INSTALL}` };

    expect(await reasonWith(head, files)).toEqual(WRITES_HOME);
  });

  it('has the first rule of an included file as its default goal, if that comes first', async () => {
    const files = { 'tools.mk': `tools:\n\t${INSTALL}` };

    expect(await reasonWith('include tools.mk', files, 'make')).toEqual(WRITES_HOME);
  });

  it.each([
    { what: 'a template', text: 'define PROGRAM\n$(1): $(1).o\n\tcc $(1).o\nendef' },
    { what: 'a conditional rule', text: 'ifdef CI\nci:\n\tcc main.c\nendif' },
    { what: "a target's variable", text: 'debug: CFLAGS += -g' },
    { what: 'a search path', text: 'vpath %.c src:lib' },
  ])('keeps its own default goal if an included file begins with $what', async ({ text }) => {
    const files = { Makefile: `include common.mk\nall:\n\t${INSTALL}`, 'common.mk': text };

    expect(await reasonFor('make', files)).toEqual(WRITES_HOME);
  });
});

describe('a justfile', () => {
  const reasonWith = (head: string, line = 'just build') =>
    reasonFor(line, {
      justfile: `${head}\ncheck:\n  cc -c main.c\nbuild: setup\n  cc main.c\n`,
      'just/all.just': 'import "setup.just"\nimport "../justfile"',
      'just/setup.just': `setup:\n  ${INSTALL}\n`,
    });

  it.each(["import? '~/app.just'", 'import "../home/app.just"', "mod own '~/app.just'"])(
    'stays if %j finds a file in the home',
    async (head) => {
      expect(await reasonWith(head)).toBe('just includes ~/app.just, outside the project');
    },
  );

  it('may leave if an optional import is absent', async () => {
    expect(await reasonWith("import? '~/absent.just'")).toBeNull();
  });

  it.each(["import 'just/setup.just'", "import 'just/all.just'"])(
    'stays if %j brings a recipe that installs',
    async (head) => expect(await reasonWith(head)).toEqual(WRITES_HOME),
  );

  it('has its own first recipe as the default', async () => {
    expect(await reasonWith("import 'just/setup.just'", 'just')).toBeNull();
  });
});

describe('a Taskfile', () => {
  const reasonWith = (included: string, line = 'task build') =>
    reasonFor(line, {
      'Taskfile.yml': `vars: { PARTS: parts }\nincludes: { own: ${included} }\ntasks: { build: go build }`,
      'nested.yml': 'includes: { again: ./Taskfile.yml, home: ~/Taskfile.yml }',
      'parts/Taskfile.yml': `tasks: { setup: ${INSTALL} }`,
    });

  it.each([
    '~/Taskfile.yml',
    '{ taskfile: "{{.HOME}}", optional: true }',
    '$HOME/Taskfile.yml',
    '../home',
    './nested.yml',
  ])('stays if %s finds a file in the home', async (included) => {
    expect(await reasonWith(included)).toBe('task includes ~/Taskfile.yml, outside the project');
  });

  it.each(['{ taskfile: ~/absent.yml, optional: true }', './parts', '"{{.UNSET}}"'])(
    'may leave with %s',
    async (included) => expect(await reasonWith(included)).toBeNull(),
  );

  it.each(['"{{.ROOT_DIR}}/parts"', '"./{{.PARTS}}"'])(
    'stays if %s brings a task that installs',
    async (included) => expect(await reasonWith(included, 'task own:setup')).toEqual(WRITES_HOME),
  );
});
