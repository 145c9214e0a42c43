import { expect, it } from 'vitest';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';
import { coverageWithAbsolutePaths } from '../../../../src/commands/tools/coverage-paths.ts';
import { callsOf } from '../../../../src/commands/tools/followed-calls.ts';
import { SmallFileReader } from '../../../../src/platform/files/small-file-reader.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
const RELATIVE = '[run]\nrelative_files = True\n';
const making = (recipe: string) => ({ line: 'make', files: { Makefile: `all:\n\t${recipe}\n` } });

it.each<{ line: string; files?: Record<string, string>; tool: string | null }>([
  { line: 'coverage run -m pytest', tool: 'coverage' },
  { line: 'python3 -m coverage run a.py', tool: 'coverage' },
  { line: 'uv run coverage report', tool: 'coverage' },
  { line: 'make', files: { Makefile: 'all:\n\tcoverage run a.py\n' }, tool: 'coverage' },
  { line: 'coverage run a.py', files: { '.coveragerc': '# relative_files = 1' }, tool: 'coverage' },
  { line: 'coverage run --rcfile=ci a.py', files: { '.coveragerc': RELATIVE }, tool: 'coverage' },
  { line: 'coverage run --rcfile=ci a.py', files: { ci: RELATIVE }, tool: null },
  { line: 'COVERAGE_RCFILE=ci coverage run a.py', files: { ci: RELATIVE }, tool: null },
  { line: 'coverage run a.py && coverage report', tool: 'coverage' },
  ...[
    'python -m coverage run a.py && python -m coverage html',
    'coverage erase && coverage run -a a.py && coverage report',
    'coverage run -p a.py && coverage combine && coverage report',
  ].map((recipe) => ({ ...making(recipe), tool: 'coverage with report' })),
  ...[
    'coverage report; coverage run a.py',
    'coverage run -a a.py && coverage report',
    'coverage run -am pytest && coverage report',
    'coverage combine && coverage report',
    'coverage run a.py; coverage report; coverage run b.py',
  ].map((recipe) => ({ ...making(recipe), tool: 'coverage' })),
  { line: 'mise run coverage', tool: null },
  { line: './coverage ./api', files: { coverage: '#!/bin/sh\ngo test -cover $1\n' }, tool: null },
  { line: './coverage', files: { coverage: '#!/bin/sh\ncoverage report\n' }, tool: 'coverage' },
  { line: 'pytest --cov=app', tool: 'pytest --cov' },
  { line: 'pytest --cov && coverage xml', tool: 'pytest --cov' },
  { line: 'pytest', files: { 'pytest.ini': 'addopts =\n  -q\n  --cov\n' }, tool: 'pytest --cov' },
  { line: 'pytest', files: { '.pytest.ini': 'addopts = --cov\n' }, tool: 'pytest --cov' },
  { line: 'pytest --no-cov', files: { 'pytest.ini': 'addopts = --cov\n' }, tool: null },
  { line: 'pytest', files: { 'tox.ini': 'addopts = -q\ncommands = pytest --cov\n' }, tool: null },
  { line: 'pytest --cov', files: { 'pyproject.toml': 'run.relative_files = true' }, tool: null },
])('the tool with absolute paths in $line with $files is $tool', async ({ line, files, tool }) => {
  const cwd = folder();
  writeTree(cwd, files ?? {});
  const reader = new SmallFileReader();
  const calls = await callsOf(walkCommand({ kind: 'line', line }).invocations, cwd, reader);
  const caller = { calls, reader, env: {}, machine: { os: 'linux', arch: 'x64' } } as const;
  expect(await coverageWithAbsolutePaths(caller)).toBe(tool);
});
