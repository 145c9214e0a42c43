import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import {
  buildsGoByOs,
  callsOf,
  programMakingOf,
  programUseOf,
  runsCtestWithoutBuilding,
} from '../../../src/commands/index.ts';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import { endsInCheck } from '../../../src/commands/rules/purpose.ts';
import { readCommand } from '../../../src/jobs/origin/preparation/command-in-project.ts';
import { SmallFileReader } from '../../../src/platform/files/small-file-reader.ts';
import { lineSpec } from '../../fixtures/plain-spec.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const newFolder = temporaryFolders();

async function read(line: string, files: Record<string, string>, cwd = newFolder()) {
  writeTree(cwd, files);
  const { classified, reader } = await readCommand(lineSpec(line, { cwd }), defaultClassLists, {});
  return { ...classified, calls: await callsOf(classified.invocations, cwd, reader) };
}

const withScripts = (scripts: object) => ({ 'package.json': JSON.stringify({ scripts }) });

test.each([
  { line: 'cargo test', use: 'compiles' },
  { line: 'cargo build && pytest', use: 'compiles' },
  { line: 'ninja -C build', use: 'compiles' },
  { line: 'make test', Makefile: 'test: app\n\t./app\n', use: 'compiles' },
  { line: 'make', Makefile: 'app: $(SOURCES)\n\t$(CC) -o $@ $^\n', use: 'compiles' },
  { line: 'make test', Makefile: 'test:\n\tpytest\n', use: 'tests' },
  { line: 'make test', Makefile: 'test:\n\tninja -C build test\n', use: 'tests' },
  { line: 'uv run pytest | tail', use: 'tests' },
  { line: 'python3 -m unittest', use: 'tests' },
  { line: 'node --test', use: 'tests' },
  { line: 'npm test', use: 'tests' },
  { line: 'cargo clippy && pytest', use: 'tests' },
  { line: 'npm run lint', use: undefined },
  { line: 'uv run ruff check', use: undefined },
  { line: 'cargo clippy', use: undefined },
  { line: 'make docs', Makefile: 'docs:\n\tdoxygen\n', use: undefined },
])('the use that $line makes of programs is $use', async ({ line, Makefile = '', use }) => {
  const scripts = withScripts({ test: 'vitest run', lint: 'eslint . && tsc --noEmit' });
  const { purpose, calls } = await read(line, { Makefile, ...scripts });
  expect(programUseOf(purpose, calls, defaultClassLists)).toBe(use);
});

test.each([
  { line: 'make test', recipe: 'cc -o app main.c', making: 'for tests' },
  { line: 'make test', recipe: 'go build -o app && go test ./...', making: 'for tests' },
  { line: 'make test', recipe: 'cargo test', making: 'by-products' },
  { line: 'make test', recipe: 'go vet ./... && go test ./...', making: 'by-products' },
  { line: 'swift test', making: 'by-products' },
  { line: 'cargo run', making: 'by-products' },
  { line: 'make lint', recipe: 'cc -fsyntax-only main.c', making: 'unknown' },
  { line: 'deno compile main.ts', making: 'unknown' },
])('the programs of $line with the recipe $recipe are $making', async (row) => {
  const { calls } = await read(row.line, { Makefile: `test lint:\n\t${row.recipe ?? ''}\n` });
  expect(programMakingOf(calls)).toBe(row.making);
});

test.each([
  { line: 'cmake --build build && ctest --test-dir build | tail', ends: true },
  { line: 'make all test', ends: true },
  { line: 'npm run build && npm test', ends: true },
  { line: 'make run', ends: true },
  { line: 'make && make bench', ends: true },
  { line: 'make test && make', ends: false },
  { line: 'make && ./app', ends: false },
])('$line ends in a check: $ends', async ({ line, ends }) => {
  const { invocations } = await read(line, withScripts({ build: 'vite build', test: 'jest' }));
  expect(endsInCheck(invocations, defaultClassLists)).toBe(ends);
});

test.each([
  { line: 'cmake --preset dev && ctest', needs: true },
  { line: 'ctest; cmake --build build', needs: true },
  { line: './check.sh && ./compile.sh', needs: true },
  { line: 'cargo test && ctest', needs: true },
  { line: 'make coverage', needs: true },
  { line: 'make check', needs: true },
  { line: 'cmake --build build --target test', needs: true },
  { line: 'cmake --build --preset dev -t test -- ARGS=-V', needs: true },
  { line: 'cmake --build build --target all test', needs: false },
  { line: './compile.sh && cmake --build build --target test', needs: false },
  { line: 'meson setup build && ninja -C build test', needs: false },
  { line: 'make test', needs: false },
  { line: 'npm test', needs: false },
  { line: './compile.sh && ctest', needs: false },
  { line: 'make -C build && ctest', needs: false },
  { line: 'ctest --build-and-test . out', needs: false },
  { line: 'ctest -S ci.cmake', needs: false },
  { line: 'ctest -D Experimental', needs: false },
  { line: 'ctest -T Build -T Test', needs: false },
  { line: 'ctest -D ExperimentalTest', needs: true },
  { line: 'cmake -S . -B out && ctest', needs: true },
  { line: 'pytest', needs: false },
])('whether ctest needs an earlier build in $line is $needs', async ({ line, needs }) => {
  const { calls } = await read(line, {
    ...withScripts({ pretest: 'ninja -C build', test: 'ctest' }),
    'compile.sh': 'cmake --build build\n',
    'check.sh': 'ctest\n',
    Makefile: `configure:\n\tcmake -B build
compile: configure\n\tcmake --build build
check: configure\n\tctest
test: compile\n\tctest
coverage:\n\tctest\n\tcmake --build build --target report\n`,
  });
  expect(runsCtestWithoutBuilding(calls)).toBe(needs);
});

const SUBCOMMANDS = {
  'check.sh': `compile() { cmake --build --preset dev; }
case "$1" in
  build) compile ;;
  test) ctest --preset dev ;;
  all) compile && ctest --preset dev ;;
  both) "$0" build && "$0" test ;;
  e2e) pytest ;;
esac\n`,
};

test.each([
  { line: './check.sh test', needs: true },
  { line: 'sh check.sh test', needs: true },
  { line: './check.sh e2e && ./check.sh test', needs: true },
  { line: './check.sh build && ./check.sh test', needs: false },
  { line: './check.sh all', needs: false },
  { line: './check.sh both', needs: false },
  { line: './check.sh e2e', needs: false },
])('only the chosen branches tell whether ctest needs a build: $line', async ({ line, needs }) => {
  expect(runsCtestWithoutBuilding((await read(line, SUBCOMMANDS)).calls)).toBe(needs);
});

test('a script does not compile just because another of its subcommands does', async () => {
  const { purpose, calls } = await read('./check.sh e2e', SUBCOMMANDS);
  expect(programUseOf(purpose, calls, defaultClassLists)).toBe('tests');
});

test('ctest is found in a script that an earlier branch calls, too', async () => {
  const { calls } = await read('./check.sh slow', {
    'check.sh': 'case $1 in fast) ./suite.sh ;; slow) ./suite.sh ;; esac\n',
    'suite.sh': 'ctest\n',
  });
  expect(runsCtestWithoutBuilding(calls)).toBe(true);
});

const MODULE = { 'go.mod': 'module app\n', 'main.go': 'package main\n' };
const LIBRARY = { 'lib/user_store.go': 'package lib\n' };

test.each([
  { files: LIBRARY, purpose: 'check' },
  { files: { 'lib/lib.go': 'package lib\nimport "C"\n' }, purpose: 'build' },
  { files: { 'lib/lib.go': '// +build tools\n\npackage lib\n' }, purpose: 'build' },
  { files: { 'lib/lib_linux_arm64.go': 'package lib\n' }, purpose: 'build' },
  { files: { 'lib/_lib.go': 'package lib\n' }, purpose: 'build' },
  { files: { ...LIBRARY, 'go.mod': 'module app\nignore ./lib\n' }, purpose: 'build' },
])('`go build ./...` of a program and $files is a $purpose', async ({ files, purpose }) => {
  expect((await read('go build ./...', { ...MODULE, ...files })).purpose).toBe(purpose);
});

test.each([
  'cd "$1" && go build ./...',
  'export GOFLAGS=-o=bin/; go build ./...',
  'go build $FLAGS ./...',
])('%s may write a program, and so is a build', async (line) => {
  expect((await read(line, { ...MODULE, ...LIBRARY })).purpose).toBe('build');
});

test('a link to a folder is no further package of Go', async () => {
  const root = newFolder();
  symlinkSync('_lib', join(root, 'lib'));
  const files = { ...MODULE, '_lib/lib.go': 'package lib\n' };
  expect((await read('go build ./...', files, root)).purpose).toBe('build');
});

test.each([
  { path: 'lib/x_darwin.go', text: '', isByOs: true },
  { path: 'lib/x_linux_arm64.go', text: '', isByOs: true },
  { path: 'lib/yaml.v3/deep/x_darwin.c', text: '', isByOs: true },
  { path: 'lib/x.go', text: '// Copyright\n\n//go:build !linux\n', isByOs: true },
  { path: 'lib/x_windows.go', text: '', isByOs: false },
  { path: 'lib/x.go', text: '//go:build !windows && !plan9\n', isByOs: false },
  { path: 'lib/x.go', text: '//go:build unix\n', isByOs: false },
  { path: 'lib/x.go', text: '//go:build !windows && arm64\n', isByOs: true },
  { path: 'lib/x.go', text: '//go:build windows || darwin\n', isByOs: true },
  { path: 'lib/x.go', text: '//go:build cgo && unix\n', isByOs: true },
  { path: 'lib/x.go', text: '// +build darwin,cgo\n', isByOs: true },
  { path: 'lib/x.go', text: '// #cgo darwin LDFLAGS: -framework Security\n', isByOs: true },
  { path: 'lib/x.go', text: '//go:build tools\n\n// It runs on linux.\n', isByOs: false },
  { path: 'lib/darwin.go', text: '', isByOs: false },
  { path: 'lib/x_linux_helper.go', text: '', isByOs: false },
  { path: 'lib/x_darwin_test.go', text: '//go:build darwin\n', isByOs: false },
  { path: 'docs/setup_windows.md', text: '', isByOs: false },
  { path: 'testdata/x_darwin.go', text: '', isByOs: false },
  { path: 'plugin/x_darwin.go', text: '', isByOs: false },
])('$path with $text makes `go build ./...` differ by OS: $isByOs', async (row) => {
  const files = { ...MODULE, 'plugin/go.mod': 'module plugin\n', [row.path]: row.text };
  const { calls } = await read('go build ./...', files);
  expect(await buildsGoByOs(calls, new SmallFileReader())).toBe(row.isByOs);
});

test('`go build ./...` in an unknown folder may differ by OS', async () => {
  const { calls } = await read('cd "$1" && go build ./...', MODULE);
  expect(await buildsGoByOs(calls, new SmallFileReader())).toBe(true);
});
