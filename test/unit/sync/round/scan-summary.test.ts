import { homedir } from 'node:os';
import { expect, test } from 'vitest';
import { summaryOfScan } from '../../../../src/sync/round/scan-summary.ts';
import { temporaryFolders } from '../../../fixtures/temporary-folder.ts';
import { Bench } from '../scan/bench.ts';

const temporary = temporaryFolders();
const OWN_CRATE = '[[package]]\nname = "app"\n';
const FETCHED_CRATE = '[[package]]\nname = "dep"\nsource = "git+https://example.test/dep"\n';
const cacheWith = (program: string) => ({
  'build/CMakeCache.txt': `CMAKE_COMMAND:INTERNAL=${program}\n`,
});

test.each<{ project: string; files: Record<string, string>; homes: string[] }>([
  { project: 'a crate without dependencies', files: { 'Cargo.lock': OWN_CRATE }, homes: [] },
  {
    project: 'a crate with a fetched dependency',
    files: { 'core/Cargo.lock': OWN_CRATE + FETCHED_CRATE },
    homes: ['cargo'],
  },
  {
    project: "a project that the system's CMake builds",
    files: cacheWith('/usr/bin/cmake'),
    homes: [],
  },
  {
    project: 'a project that a CMake in the home builds',
    files: cacheWith(`${homedir()}/.local/bin/cmake`),
    homes: ['account'],
  },
])('the builds of $project record the homes $homes', async ({ files, homes }) => {
  const bench = new Bench(temporary(), { '.gitignore': 'build\n', ...files }, []);
  expect(summaryOfScan(await bench.scan(), bench.root).recordedHomes).toEqual(homes);
});

test.each([
  { file: 'src/App/App.fsproj', hasDotnetProjects: true },
  { file: 'build/App.csproj', hasDotnetProjects: false },
])(
  'whether $file makes a project of .NET is $hasDotnetProjects',
  async ({ file, hasDotnetProjects }) => {
    const bench = new Bench(temporary(), { '.gitignore': 'build\n', [file]: '' }, []);
    expect(summaryOfScan(await bench.scan(), bench.root)).toMatchObject({ hasDotnetProjects });
  },
);
