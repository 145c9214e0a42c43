import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { touchAt } from '../../fixtures/portable-lines.ts';
import { assumeFilesClosed } from '../../fixtures/closed-files.ts';
import { RoundTrips, sh } from '../../fixtures/round-trips.ts';
import { firstOf } from '../../fixtures/short-run.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders } from '../../fixtures/temporary-folder.ts';

const temporaryFolder = temporaryFolders();
const DAY_MS = 86_400_000;
assumeFilesClosed();
const ELSEWHERE = { ignored: { bytesMax: 1e8, filesMax: 1000 }, isElsewhere: true };
const cmake = (side: string): string =>
  `mkdir -p build/CMakeFiles; for f in CMakeCache.txt CMakeFiles/a app; do echo ${side} > build/$f; done`;

async function builtThere() {
  const root = join(temporaryFolder(), 'project');
  sh('/', `mkdir ${root}; cd ${root}; git init -q; : > CMakeLists.txt`);
  const mesh = new RoundTrips(temporaryFolder());
  const there = (line: string, outputs: string[] = []) =>
    mesh.run(root, line, { ...ELSEWHERE, outputs });
  await there(cmake('there'));
  return {
    there,
    here: (line: string) => sh(root, line).stdout,
    begin: () => mesh.begin(root, ELSEWHERE),
  };
}

describe('a folder that git does not ignore, and that CMake has filled at another place', () => {
  it.runIf(thorough)(
    'a folder that CMake has filled elsewhere, and git does not ignore, shares the files that are put into it here, but not its build',
    async () => {
      const { here, there } = await builtThere();
      here('mkdir -p build/data; echo 1 > build/in; echo 2 > build/data/in');
      expect((await there('cat build/in build/data/in')).stdout).toBe('1\n2\n');
      here('echo 3 > build/in');
      const { stdout, applied } = await there(
        'cat build/in; echo 4 > build/data/in; echo again > build/app',
      );
      expect(stdout).toBe('3\n');
      expect(here('find build -type f | sort; cat build/data/in')).toBe(
        'build/data/in\nbuild/in\n4\n',
      );
      expect(applied.changes.returned).toEqual(['build/data/in']);

      here('rm -r build');
      expect((await there('ls build')).stdout).toBe('CMakeCache.txt\nCMakeFiles\napp\n');
      expect(here('ls')).toBe('CMakeLists.txt\n');
    },
  );

  it.each(
    firstOf(
      [
        ['a build of this machine', cmake('here')],
        ['what is left of one', `${cmake('here')}; rm build/CMakeCache.txt`],
      ],
      1,
    ),
  )(
    'a folder that CMake has filled elsewhere, and git does not ignore, gets nothing of %s, which the job is told',
    async (_what, line) => {
      const { here, begin } = await builtThere();
      here(`${line}; : > build/own.o; ${touchAt(Date.now() + DAY_MS)} build/own.o`);
      const { tree, filled } = await begin();
      expect(sh(tree, 'cat build/app; ls build/*.o').stdout).toBe('there\n');
      expect(filled.boundHere).toEqual(['build']);
    },
  );

  it.runIf(thorough)(
    'a folder that CMake has filled elsewhere, and git does not ignore, does not get back what --out has fetched from it',
    async () => {
      const { here, there } = await builtThere();
      await there('true', ['build/app']);
      expect(here('cat build/app')).toBe('there\n');
      await there('rm build/app');
      expect((await there('ls build')).stdout).toBe('CMakeCache.txt\nCMakeFiles\n');
    },
  );
});
