import { expect, it } from 'vitest';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';
import { Makefile } from '../../../../src/commands/rules/recipes/makefile.ts';
import { recipesOf } from '../../../../src/commands/rules/recipes/recipes.ts';
import { programWithoutView } from '../../../../src/commands/view-needs.ts';

/** The program of a makefile's first goal for which the command runs without its view. */
function blockerOf(text: string): string | undefined {
  const all = recipesOf(new Makefile(text, [], {})).lines.flatMap(
    (line) => walkCommand({ kind: 'line', line }, { scripts: () => null }).invocations,
  );
  return programWithoutView([], [], all)?.program;
}

it.each([
  ['define r\n\t@echo a\n\t@sudo true $(1)\nendef\nall:\n\t@$(call r,$(X))\n', 'sudo'],
  ['define r =\r\nsudo true\r\nendef\r\nall:\r\n\t$(r)\r\n', 'sudo'],
  ['define r\nsudo true\nendef\nall:\n\techo\ninstall:\n\t$(r)\n', undefined],
])('the reader of makefiles follows the canned recipes of %j', (text, program) =>
  expect(blockerOf(text)).toBe(program),
);

it.each(['\n', '\r\n'])('the reader of makefiles joins a line that is continued before %j', (end) =>
  expect(blockerOf(['all: \\', ' root', 'root:', '\tsudo true', ''].join(end))).toBe('sudo'),
);

it.each([
  ['export PATH := /usr/local/bin:$(PATH)\nall:\n\tdocker run -v $(CURDIR):/src i\n', 'docker'],
  ['PATH = /usr/bin:/bin\nall:\n\tcd a && docker run i\n', 'docker'],
  ['export PATH := $(PATH):/opt/bin\nall:\n\tdocker run i\n', undefined],
  ['export PATH := $(CURDIR)/bin:$(PATH)\nall:\n\tdocker run i\n', undefined],
  ['PATH = /usr/bin:/bin\nall:\n\tcc a.c\n', undefined],
])(
  'the reader of makefiles sees whether the PATH of %j passes by the wrapper of docker',
  (text, program) => expect(blockerOf(text)).toBe(program),
);
