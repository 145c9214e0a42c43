import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startProgram, TestMesh } from '../fixtures/nodes.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';

const MAC = { os: 'darwin', arch: 'arm64' };
/** The laptop has an empty disk of its own at `$1`, and can make no mount namespace. */
const LAPTOP = `mkdir -p "$1" && mount -t tmpfs tmpfs "$1" && shift && exec unshare --user --map-root-user \
sh -c 'echo 0 > /proc/sys/user/max_mnt_namespaces; exec "$@"' sh "$@"`;
/** CMake without a compiler, which would take seconds. Its build notes the same paths. */
const CMAKE = `cmake_minimum_required(VERSION 3.10)
project(app NONE)
add_custom_target(say ALL cmake -E cat \${CMAKE_SOURCE_DIR}/main.c VERBATIM)
`;
const hasCmake = spawnSync('cmake', ['--version']).status === 0;

describe.skipIf(!hasCmake || process.platform !== 'linux')('CMake on two Macs (needs Linux and cmake)', () => {
  let mesh: TestMesh;

  beforeAll(async () => {
    mesh = await TestMesh.start(['desk', 'laptop'], {
      facts: { desk: MAC, laptop: MAC },
      launcherOf: (root) => ({ laptop: ['unshare', '--mount', 'sh', '-c', LAPTOP, 'sh', join(root, 'work')] }),
    });
  });
  afterAll(async () => mesh.stop());

  async function must(words: readonly string[], cwd: string): Promise<string> {
    const [program = '', ...args] = words;
    const ran = await startProgram(program, args, { cwd }).done;
    expect(ran.code, ran.stderr.toString()).toBe(0);
    return ran.stdout.toString();
  }

  async function projectOf(name: string, ignored: string) {
    const root = mesh.folder(name);
    writeTree(root, { '.gitignore': ignored, 'CMakeLists.txt': CMAKE, 'main.c': 'first\n' });
    await must(['git', 'init', '-q'], root);
    const onLaptopsDisk = ['nsenter', '--target', String(mesh.node('laptop').pid), '--mount'];
    return {
      root,
      here: (line: string) => must(['sh', '-c', line], root),
      there: (line: string) => mesh.node('desk').must(['run', '--on', 'laptop', '--', line], { cwd: root }),
      /** Acts as the laptop's owner, with the project's path as `$0`. */
      owner: (line: string) => must([...onLaptopsDisk, 'sh', '-c', line, root], '/'),
    };
  }
  const CLONE = 'rm -f "$0"; mkdir "$0"; echo clone > "$0/main.c"';

  it.each([
    ['ignored', 'build/\n'],
    ['not ignored', ''],
  ])("keeps the laptop's build working when a clone takes the path, and goes again: %s", async (name, ignored) => {
    const { root, here, there, owner } = await projectOf(name, ignored);
    expect(await there(`cmake -S "$PWD" -B build && cmake --build build`)).toContain('first');
    expect(existsSync(join(root, 'build'))).toBe(false);
    expect(await owner('cat "$0/main.c"')).toBe('first\n');

    await owner(CLONE);
    await here('echo second > main.c');
    expect(await there('cmake --build build')).toContain('second');
    expect(await owner('ls -A "$0"; rm -r "$0"')).toBe('main.c\n');

    expect(await here('echo third > main.c; cmake -B build && cmake --build build')).toContain('third');
    expect(await there('cmake --build build')).toContain('third');
    expect(await here('cmake --build build')).toContain('third');
  });

  it('keeps what CMake writes among the sources on its side', async () => {
    const ignored = 'CMakeCache.txt\nCMakeFiles/\nMakefile\n*.cmake\n';
    const { root, here, there, owner } = await projectOf('among', ignored);
    await owner(CLONE);
    await here('cmake .');
    const made = () => ['Makefile', 'cmake_install.cmake'].map((name) => readFileSync(join(root, name), 'utf8'));
    const before = made();
    expect(await there('cmake . && make')).toContain('first');
    expect(made()).toEqual(before);
    expect(await here('echo second > main.c; make')).toContain('second');
    expect(await there('make')).toContain('second');
    expect(await owner('ls -A "$0"')).toBe('main.c\n');
  });
});
