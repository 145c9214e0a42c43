import { describe, expect, it } from 'vitest';
import { Makefile } from '../../../../src/commands/rules/recipes/makefile.ts';
import { recipesOf } from '../../../../src/commands/rules/recipes/recipes.ts';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';

function programsOf(text: string, goals = ['test'], env = {}): string[] {
  return recipesOf(new Makefile(text, goals, env))
    .lines.flatMap(
      (line) => walkCommand({ kind: 'line', line }, { scripts: () => null }).invocations,
    )
    .map(({ name }) => name);
}

describe('a function of make', () => {
  it.each([
    'echo $(firstword $(CXX))',
    'echo $(notdir $(lastword $(strip $(CXX))))',
    'echo $(word 2,a b) $(words a b) $(findstring a,b) $(suffix a.c) $(origin CC)',
    'echo $(foreach one,a b,-I$(one)) $(or $(A),b)',
    'echo $(if $(filter 1,$(V)),-v,-q)',
    "$(info It's $(CC)'s turn)",
  ])('is no program in `%s`', (line) => {
    const programs = programsOf(`test:\n\t${line}\n`);

    expect(programs.filter((name) => name !== 'echo' && name !== ':')).toEqual([]);
  });

  it.each([
    'echo $(firstword $(shell kubectl get pods))',
    '$(info $(shell kubectl get pods))',
    'echo $(foreach one,a b,&& kubectl delete $(one))',
    'echo $$(kubectl get pods)',
  ])('hides no program in `%s`', (line) => {
    expect(programsOf(`test:\n\t${line}\n`)).toContain('kubectl');
  });

  it('is not confused with a program that the shell substitutes', () => {
    expect(programsOf('test:\n\techo $$(strip app)\n')).toContain('strip');
  });
});

describe('a pattern rule', () => {
  const withRule = (text: string, pattern: string): string =>
    `.PHONY: test\n${text}\n${pattern}:\n\tkubectl apply\n`;

  it.each([
    ['%.pdf', 'test: app'],
    ['%-deploy', 'test:'],
    ['%.o', 'test:'],
    ['out/%', '.SUFFIXES:\nA = 1\nifdef B\n\tA = 2\nendif\ntest: $(filter a,a)'],
    ['fuzz_%', 'test: $(patsubst %.c,%.o,$(wildcard *.c))\n%.o: %.c\n\tcc -c $<'],
    ['fuzz_%', 'S = a.c b.c\ntest: $(S:.c=.o)\n-include $(S:.c=.d)'],
    ['fuzz_%', 'B = out/$(firstword $(CXX))\ntest: $(B)/app\n$(B)/fuzz_%: fuzz_%.c\n\tcc $<'],
    ['deploy-%', 'test: $(addprefix check-,$(shell ls))'],
    ['deploy-%', 'test: $(addprefix run-,a)\nrun-a: run-%: %\n\t./$<'],
    ['deploy-%', 'test: FLAGS = $(shell ls)'],
    ['$(addprefix deploy-,a b)', 'test:'],
  ])('`%s` does not count after %j', (pattern, text) => {
    expect(programsOf(withRule(text, pattern))).not.toContain('kubectl');
  });

  it.each([
    ['%', 'test: a'],
    ['%.pdf', 'test: docs/a.pdf'],
    ['%.pdf', 'test: ./a.pdf'],
    ['%.c', 'test: a.x\n%.x: %.y\n\tcp $< $@\n%.y: %.c\n\tcp $< $@'],
    ['%.c', 'test: a.o'],
    ['%.y', 'test: app'],
    ['%.md', 'test: a.html\n.md.html:\n\tcp $< $@'],
    ['%.in', 'test: a\na: %: %.in\n\tcp $< $@'],
    ['%.in', 'test: a\n%: %.in\n\tcp $< $@'],
    ['deploy-%', 'test: $(shell cat goals)'],
    ['deploy-%', 'test: $(UNSET)'],
    ['deploy-%', 'test: $(foreach one,a b,deploy-$(one))'],
    ['deploy-%', 'test: $(addprefix deploy-,$(wildcard *.yaml))'],
    ['deploy-%', 'S = a.c deploy-b\ntest: $(S:.c=.o)'],
    ['out/%', 'test: $(UNSET)/a.txt'],
    ['%.pdf', 'N = a\nN += a.pdf\ntest: $(N)'],
    ['%.pdf', 'ifdef A\nN = a.pdf\nelse\nN = a\nendif\ntest: $(N)'],
    ['%.pdf', 'N = a.md\nN := $(N:.md=.pdf)\ntest: $(N)'],
    ['%.pdf', 'N = a\nN != ls\ntest: $(N)'],
    ['%.pdf', '.SECONDEXPANSION:\ntest: $$(N)'],
    ['%.pdf', 'test:\n$(eval test: a.pdf)'],
    ['%.pdf', 'N = a.c\ntest: a.o\n$(N:.c=.o): a.pdf'],
    ['%.mk', 'test:\n-include made.mk'],
    ['%.d', 'test:\n-include $(patsubst %.c,%.d,$(wildcard *.c))'],
    ['%.h', 'test: a.o\n-include a.d'],
    ['%.in', 'test:\nMakefile: Makefile.in\n\tcp $< $@'],
    ['$(UNSET)', 'test: a'],
  ])('`%s` counts after %j', (pattern, text) => {
    expect(programsOf(withRule(text, pattern))).toContain('kubectl');
  });
});

describe('the command of a lazy variable', () => {
  const LAZY = 'POD = $(shell kubectl get pods)\ndeploy:\n\techo $(POD)\ntest:\n\tpytest\n';

  it.each([
    '',
    'OTHER = $(POD)',
    'POD ?= $(shell kubectl get pods)',
    'POD += $(shell kubectl get pods)',
    '# See $(POD).',
    'define show\n\techo $(POD)\nendef\nother:',
    'export OTHER',
    'other:\n\t$(eval A := $(POD))',
    '-include .env',
    'deploy-%:\n\techo $(POD)',
  ])('does not count beside %j', (text) => {
    expect(programsOf(`${text}\n${LAZY}`)).not.toContain('kubectl');
  });

  it.each([
    'test: show\nshow:\n\techo $(POD:a=b)',
    'A = $(B:a=b)\nB = ${POD}\ntest: show\nshow:\n\techo $(A)',
    'test: show\nshow:\n\techo $(P$(UNSET))',
    'test: show\nshow:\n\techo $($(UNSET))',
    'A = $(POD)\ntest: show\nshow:\n\techo $A',
    'A := $(POD)',
    'A := a\nA += $(POD)',
    'A != echo $(POD)',
    'define A :=\n$(POD)\nendef',
    'override define A\n\t$(POD)\nendef',
    'export POD',
    'ifdef A\n  export B POD\nendif',
    'export A = $(POD)',
    'export',
    '.EXPORT_ALL_VARIABLES:',
    'ifeq ($(POD),)\nendif',
    'other: $(POD)',
    '$(POD):',
    'test: A = $(POD)',
    '$(info $(POD))',
    'include $(POD).d',
    'include $(shell pg_config --pgxs)',
    'include made.mk\nmade.mk:\n\t./configure',
    'CFLAGS = $(POD)\ntest: a.o',
    'SHELL = $(POD)',
    'test: $(if $(CI),deploy)',
    'N = a\nN += deploy\ntest: $(N)',
    'test: a.o\n.c.o:\n\techo $(POD)',
    'test: a.o\na.c:\n\techo $(POD)',
    'test: a\n.DEFAULT:\n\techo $(POD)',
    `A := ${'a '.repeat(3000)}$(POD)`,
  ])('counts beside text %#', (text) => {
    expect(programsOf(`${text}\n${LAZY}`)).toContain('kubectl');
  });

  it('counts if the shell exports a variable of its name', () => {
    expect(programsOf(LAZY, ['test'], { POD: 'a' })).toContain('kubectl');
  });

  it('counts if a conditional chooses the default goal', () => {
    expect(programsOf(`ifdef A\nfirst:\nendif\n${LAZY}`, [])).toContain('kubectl');
  });
});

it.each([
  'A := $(shell kubectl get pods)',
  'A ::= $(shell kubectl get pods)',
  'A != kubectl get pods',
])('the command in `%s` counts for every goal', (line) =>
  expect(programsOf(`${line}\ntest:\n\tpytest\n`)).toContain('kubectl'),
);

it.each([
  ['doubles a name', Array.from({ length: 40 }, (_, at) => `A${at} = $(A${at + 1})$(A${at + 1})`)],
  ['has an endless chain', ['A0 = a.x', '%.x: %.x.x']],
])('every pattern counts in a makefile that %s', (_, lines) => {
  const text = [...lines, 'test: $(A0)', '%.pdf:', '\tkubectl apply'].join('\n');

  expect(programsOf(text)).toContain('kubectl');
});
