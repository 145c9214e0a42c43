// The demo's two projects: a program in C that counts primes, and tests in JavaScript that need a
// package. In one project, all tests would go to the node that has the build's object files.
import { spawnSync } from 'node:child_process';
import { cp, mkdir, readFile, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { CHECKOUT } from './loopback-mesh.mjs';

const PROGRAM = 'primes';
/** It is copied from this checkout, so the demo needs no registry. */
const PACKAGE = 'smol-toml';
/** No install makes this file, so the tests pass only where node_modules has gone along. */
const SIGN_OF_ORIGIN = 'node_modules/sent-along';
/** Twice the slots of all nodes, so that each node gets some. */
const TEST_FILES = 12;
const EDIT_AGAIN_MS = 100;

/** @param greeting what an edit changes */
const mainC = (greeting) => `#include <stdio.h>
#include "sieve.h"

int main(void) {
  return printf("${greeting}: there are %ld primes below 10,000,000\\n", count_primes(10000000)) < 0;
}
`;

const SIEVE_C = `#include <stdlib.h>
#include "sieve.h"

long count_primes(long limit) {
  char *is_multiple = calloc(limit, 1);
  long count = 0;
  if (is_multiple == NULL) return -1;
  for (long n = 2; n < limit; n++) {
    if (is_multiple[n]) continue;
    count++;
    for (long multiple = 2 * n; multiple < limit; multiple += n) is_multiple[multiple] = 1;
  }
  free(is_multiple);
  return count;
}
`;

const MAKEFILE = `CFLAGS = -O2
${PROGRAM}: main.o sieve.o
	$(CC) -o $@ main.o sieve.o
main.o: main.c sieve.h
sieve.o: sieve.c sieve.h
`;

const testJs = (part) => `import assert from 'node:assert';
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import { exceptionsIn } from '../goldbach.js';

assert(existsSync('${SIGN_OF_ORIGIN}'), 'node_modules has not gone along');

test('each even number of part ${part} is a sum of two primes', () => assert.deepEqual(exceptionsIn(${part}), []));
`;

/**
 * The tools are tried, since a Mac without Apple's developer tools has stubs of their names, and a
 * compiler may lack the headers of the C library.
 */
function canBuildC() {
  const input = '#include <stdio.h>\nint main(void) { return 0; }\n';
  const compiles = spawnSync('cc', ['-x', 'c', '-fsyntax-only', '-'], { input }).status === 0;
  return compiles && spawnSync('make', ['-f', '-'], { input: 'all: ;\n' }).status === 0;
}

async function writeProject(cwd, files) {
  for (const [path, text] of Object.entries(files)) {
    await mkdir(dirname(join(cwd, path)), { recursive: true });
    await writeFile(join(cwd, path), text);
  }
}

/**
 * Apple's make compares whole seconds, so it misses an edit within the second of the last build.
 * This writes a source until its time lies in a later second than that of the product.
 */
async function writeLaterThan(product, source, text) {
  const secondOf = async (path) => Math.floor((await stat(path)).mtimeMs / 1000);
  for (;;) {
    await writeFile(source, text);
    if ((await secondOf(source)) > (await secondOf(product))) return;
    await delay(EDIT_AGAIN_MS);
  }
}

/** Writes the project with the tests into a new folder within `folder`. */
export async function testsProject(folder) {
  const cwd = join(folder, 'goldbach');
  const files = Array.from(
    { length: TEST_FILES },
    (_, part) => `test/part-${String(part).padStart(2, '0')}.test.js`,
  );
  const installed = `node_modules/${PACKAGE}`;
  const { version } = JSON.parse(await readFile(join(CHECKOUT, installed, 'package.json'), 'utf8'));
  const dependencies = { [PACKAGE]: version };
  const packages = { '': { dependencies }, [installed]: { version } };
  await writeProject(cwd, {
    // It makes this folder a project, without git.
    '.meshwork.toml': '',
    'package.json': JSON.stringify({
      type: 'module',
      scripts: { test: 'node --test' },
      dependencies,
    }),
    'package-lock.json': JSON.stringify({ lockfileVersion: 3, packages }),
    [SIGN_OF_ORIGIN]: '',
    'settings.toml': 'part_size = 20_000\n',
    'goldbach.js': await readFile(new URL('demo-goldbach.mjs', import.meta.url), 'utf8'),
    ...Object.fromEntries(files.map((path, part) => [path, testJs(part)])),
  });
  await cp(join(CHECKOUT, installed), join(cwd, installed), { recursive: true, dereference: true });
  return { cwd, files };
}

/**
 * Writes the project in C into a new folder within `folder`. Without a C compiler, one of `tests`
 * takes its place.
 * @returns `edit` changes one source file, and `product` runs what was built. Both are null where
 *   nothing is built
 */
export async function buildJob(folder, tests) {
  if (!canBuildC()) {
    const command = `npm test -- ${tests.files[0]}`;
    return {
      title: 'one test (no C compiler found)',
      command,
      cwd: tests.cwd,
      outputs: [],
      edit: null,
      product: null,
    };
  }
  const cwd = join(folder, PROGRAM);
  await writeProject(cwd, {
    // It makes this folder a project, and says what is a product.
    '.meshworkignore': `*.o\n${PROGRAM}\n`,
    Makefile: MAKEFILE,
    'main.c': mainC('first build'),
    'sieve.c': SIEVE_C,
    'sieve.h': 'long count_primes(long limit);\n',
  });
  return {
    title: 'build of a C program',
    command: 'make',
    cwd,
    outputs: [PROGRAM],
    edit: () =>
      writeLaterThan(join(cwd, PROGRAM), join(cwd, 'main.c'), mainC('after an edit here')),
    product: `./${PROGRAM}`,
  };
}
