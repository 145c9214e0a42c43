// Measures a build that is split over the nodes by `meshwork map`, beside `make -j` on this machine alone.
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { join } from 'node:path';
import { installed } from './bench-ssh.mjs';
import { CLI_PATH, runProgram } from './loopback-mesh.mjs';

const FILES = 300;
const FUNCTIONS_PER_FILE = 6;
const BUILD_TIMEOUT_MS = 600_000;

const compile = (source, object) => `gcc -O2 -c -o ${object} ${source}`;

const MAKEFILE = `OBJECTS := $(patsubst src/%.c,obj/%.o,$(wildcard src/*.c))
app: $(OBJECTS)
\tgcc -o $@ $^
obj/%.o: src/%.c src/common.h
\t${compile('$<', '$@')}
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

/** A project without git, so that what is built in it comes back as any other file. */
function makeProject(root, files) {
  mkdirSync(join(root, 'src'), { recursive: true });
  mkdirSync(join(root, 'obj'));
  writeFileSync(join(root, '.meshwork.toml'), '');
  writeFileSync(join(root, 'Makefile'), MAKEFILE);
  writeFileSync(join(root, 'src/common.h'), HEADER);
  const units = Array.from({ length: files }, (_, file) => file);
  for (const file of units) writeFileSync(join(root, `src/unit-${file}.c`), sourceOf(file));
  const declared = units.map((file) => `unsigned unit_${file}(unsigned);\n`).join('');
  const sum = units.map((file) => `  sum = unit_${file}(sum);\n`).join('');
  const main = `${declared}int main(void) {\n  unsigned sum = 1;\n${sum}  printf("%u\\n", sum);\n  return 0;\n}\n`;
  writeFileSync(join(root, 'src/main.c'), `#include "common.h"\n${main}`);
  return root;
}

async function mustRun(file, args, options) {
  const result = await runProgram(file, args, { timeout: BUILD_TIMEOUT_MS, ...options });
  if (result.code !== 0)
    throw new Error(`${file} ${args.slice(0, 3).join(' ')} ended with ${result.code}: ${result.stderr}`);
  return result.stdout;
}

/** Milliseconds of the build, and what the built program prints. */
async function timedBuild(root, files, build) {
  makeProject(root, files);
  const started = performance.now();
  await build({ cwd: root });
  const ms = performance.now() - started;
  return { ms, printed: await mustRun(join(root, 'app'), [], {}) };
}

/** @param scale below 1 for a trial with fewer files */
export async function buildRows(mesh, step, scale) {
  const missing = (await installed('make')) ?? (await installed('gcc'));
  if (missing !== null) return [[`a build over the mesh: ${missing}`]];
  const files = Math.max(30, Math.round(FILES * scale));
  const title = `a C project of ${files} files`;
  const cores = cpus().length;
  const root = (name) => join(mesh.folder, 'build', name);
  step(title);
  const here = await timedBuild(root('here'), files, (at) => mustRun('make', [`-j${cores}`], at));
  const over = await timedBuild(root('over'), files, async ({ cwd }) => {
    const at = { cwd, env: mesh.environmentOf('desk') };
    const sources = readdirSync(join(cwd, 'src')).filter((name) => name.endsWith('.c'));
    const words = ['map', '--', compile('{}', 'obj/{/.}.o'), ':::', ...sources.map((name) => `src/${name}`)];
    await mustRun(process.execPath, [CLI_PATH, ...words], at);
    // Every object is there and newer than its source, so that this links only.
    await mustRun('make', ['app'], at);
  });
  if (here.printed !== over.printed) throw new Error('the two builds made different programs');
  return [
    [`${title}: \`make -j${cores}\` here`, seconds(here.ms)],
    ['… by `meshwork map` over three nodes, first sync included', seconds(over.ms)],
  ];
}

const seconds = (value) => `${(value / 1000).toFixed(1)} s`;
