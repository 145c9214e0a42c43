// A C project that `map` compiles on both nodes, beside `make` on one core, and distcc on both.
import { mkdirSync, readFileSync } from 'node:fs';
import { LARGE_TABLE } from './large-projects.mjs';
import { LINKS } from './network.mjs';
import { check, inTurns } from './programs.mjs';
import { writeFiles } from './projects.mjs';
import { comparison, scaled } from './report.mjs';
import { freePort } from './ssh.mjs';
import { meshwork, withTestbed } from './testbed.mjs';

const FILES = 300;
const FUNCTIONS_PER_FILE = 6;
const FLAGS = '-O2 -c';

const MAKEFILE = `OBJECTS := $(patsubst src/%.c,obj/%.o,$(wildcard src/*.c))
app: $(OBJECTS)
\tgcc -o $@ $^
obj/%.o: src/%.c src/common.h
\t$(CC) ${FLAGS} -o $@ $<
`;

/** A file whose functions the compiler has to unroll and to inline, as it has in real ones. */
function sourceOf(file) {
  const functions = Array.from(
    { length: FUNCTIONS_PER_FILE },
    (_, index) => `static unsigned step_${index}(unsigned *cells, unsigned seed) {
  for (unsigned i = 0; i < CELLS; i++) {
    cells[i] = (cells[i] ^ (seed * ${file + 3}u)) + (cells[(i + ${index + 1}) % CELLS] >> ${(index % 7) + 1});
    if (cells[i] % ${index + 5} == 0) seed += (unsigned)strlen(names[i % 4]) + i;
  }
  return seed;
}
`,
  );
  const calls = functions.map((_, index) => `  seed = step_${index}(cells, seed);\n`).join('');
  return `#include "common.h"\n${functions.join('')}unsigned unit_${file}(unsigned seed) {
  unsigned cells[CELLS] = {seed};
${calls}  return seed ^ cells[CELLS - 1];\n}\n`;
}

const HEADER = `#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#define CELLS 32
static const char *const names[4] = {"one", "three", "seven", "fifteen"};
`;

/** It has no git, so what is built in it comes back like any other file. */
function filesOf(count) {
  const units = Array.from({ length: count - 1 }, (_, file) => file);
  const declared = units.map((file) => `unsigned unit_${file}(unsigned);\n`).join('');
  const sum = units.map((file) => `  sum = unit_${file}(sum);\n`).join('');
  const main = `${declared}int main(void) {\n  unsigned sum = 1;\n${sum}  printf("%u\\n", sum);\n  return 0;\n}\n`;
  return [
    ['.meshwork.toml', ''],
    ['Makefile', MAKEFILE],
    ['src/common.h', HEADER],
    ['src/main.c', `#include "common.h"\n${main}`],
    ...units.map((file) => [`src/unit-${file}.c`, sourceOf(file)]),
  ];
}

/**
 * @returns the environment of distcc. With two jobs there, that core does not wait for the
 *   preprocessor here.
 */
async function startDistcc({ here, there, path, portTo }) {
  const port = await freePort();
  const where = ['--listen', there.address, '--port', String(port), '--allow', here.address];
  await there.serve(
    [
      'distccd',
      '--daemon',
      '--no-detach',
      '--log-stderr',
      '--log-level',
      'info',
      '--jobs',
      '2',
      '--nice',
      '0',
      ...where,
    ],
    /listening on/,
  );
  const hosts = `${there.address}:${await portTo(port)}/2 localhost/1`;
  return { DISTCC_HOSTS: hosts, DISTCC_DIR: path(), DISTCC_FALLBACK: '0' };
}

async function measure(bed, count) {
  const { here, path } = bed;
  const files = filesOf(count);
  const env = await startDistcc(bed);
  let expected;
  const build = (name, run) => ({
    prepare: () => mkdirSync(`${writeFiles(path(name), files)}/obj`),
    run: () => run(path(name)),
    async verify() {
      const printed = await here.run([path(name, 'app')]);
      check(printed === (expected ??= printed), `${name} has built another program than make`);
    },
  });
  const sources = files.map(([name]) => name).filter((name) => name.endsWith('.c'));
  const [make, map, distcc] = await inTurns({ rounds: 1 }, [
    build('make', (cwd) => here.run(['make', 'CC=gcc'], { cwd })),
    build('map', async (cwd) => {
      const words = [
        '--joblog',
        path('joblog'),
        '--',
        `gcc ${FLAGS} -o obj/{/.}.o {}`,
        ':::',
        ...sources,
      ];
      await here.run(meshwork('map', ...words), { cwd });
      // This only links, and fails if an object is missing or older than its source.
      await here.run(['make', 'CC=false'], { cwd });
    }),
    build('distcc', (cwd) => here.run(['make', '-j3', 'CC=distcc gcc'], { cwd, env })),
  ]);
  const sent = readFileSync(path('joblog'), 'utf8').split('\tthere\t').length - 1;
  return [
    [
      `a C project of ${count} files by \`map\` (${sent} there)`,
      '`make` on one core',
      ...comparison(map, make, 0.62),
    ],
    ['', 'distcc', ...comparison(map, distcc, 1)],
  ];
}

export const compile = {
  needs: ['gcc', 'make', 'distcc', 'distccd'],
  table: LARGE_TABLE,
  measure: ({ scale }) => withTestbed(LINKS.lan, (bed) => measure(bed, scaled(FILES, scale, 10))),
};
