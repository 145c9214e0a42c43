import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { seededRandom } from '../../src/util/random.ts';
import { MIB } from '../../src/util/units.ts';
import { nextSecondBegins } from '../fixtures/apples-make.ts';
import { lacks } from '../fixtures/needs.ts';
import { drawSeed } from '../fixtures/seed.ts';
import { sized, someOf } from '../fixtures/soak.ts';
import { MACHINES, platformOf, ranOn, RUST, UnlikeMachines } from '../fixtures/unlike-machines.ts';

interface Kind {
  readonly tools: readonly string[];
  readonly files: Readonly<Record<string, string>>;
  readonly source: string;
  readonly text: (version: number) => string;
  /** Says `Compiling` if it has work to do. */
  readonly build: string;
  /** Says the version and the platform for which the program was built. */
  readonly test: string;
}

const C: Kind = {
  tools: ['make', 'gcc'],
  files: {
    '.gitignore': 'build/\n',
    Makefile: `build/app: main.c
\t@echo Compiling; mkdir -p build; cc -o $@ $<
test: build/app
\t@launch build/app
`,
  },
  source: 'main.c',
  text: (version) => `#include <stdio.h>\nint main(void) { puts("v${version} for " PLATFORM); }\n`,
  build: 'make',
  test: 'make test',
};

const KINDS: Readonly<Record<string, Kind>> = {
  C,
  cargo: {
    tools: [],
    files: {
      '.gitignore': 'target/\n',
      'Cargo.toml': '[package]\nname = "app"\nversion = "0.1.0"\nedition = "2021"\n',
      'Cargo.lock': 'version = 3\n[[package]]\nname = "app"\nversion = "0.1.0"\n',
    },
    source: 'src/main.rs',
    // The test finds its file only if the path that was compiled in is right for the machine.
    text: (version) => `fn main() {}
#[test] fn says() {
  std::fs::read(concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")).unwrap();
  println!("v${version} for {}", if cfg!(target_arch = "aarch64") { "linux" } else { "mac" });
}\n`,
    build: 'cargo build --offline',
    test: 'cargo test --offline -- --nocapture',
  },
  npm: {
    tools: ['npm', 'make', 'gcc'],
    files: {
      '.gitignore': 'build/\ndist/\n',
      'package.json': JSON.stringify({
        name: 'app',
        scripts: { build: 'make', pretest: 'make', test: 'node dist/test.js' },
      }),
      'native.c': '#include <stdio.h>\nint main(void) { puts(PLATFORM); }\n',
      // The script is the same for all machines and travels; the native part is not and does not.
      Makefile: `all: build/native dist/test.js
build/native: native.c
\t@echo Compiling; mkdir -p build; cc -o $@ $<
dist/test.js: test.js
\t@echo Compiling; mkdir -p dist; cp $< $@
`,
    },
    source: 'test.js',
    text: (version) =>
      `console.log('v${version} for ' + require('child_process').execSync('launch build/native'));\n`,
    build: 'npm run build',
    test: 'npm test',
  },
};

/** CMake without a compiler, which would take seconds. Its build notes the same paths. */
const CMAKE = `cmake_minimum_required(VERSION 3.10)
project(app NONE)
add_custom_target(say ALL cmake -E cat \${CMAKE_SOURCE_DIR}/main.c VERBATIM)
`;
/**
 * Large means over the budget for ignored files, so a small budget saves sending hundreds of
 * megabytes.
 */
const SMALL_BUDGET = { MESHWORK_SYNC_IGNORED_BYTES_MAX: String(16 * MIB) };
/** `launch` runs a test's program, and may leave without having computed here first. */
const LISTED = { MESHWORK_CLASSES_HEAVY: 'launch' };
const LARGE_BYTES = 20 * MIB;
const CLONE = 'rm -f "$0"; mkdir "$0"; echo clone > "$0/main.c"';

describe.skipIf(lacks('aarch64-linux-gnu-gcc', 'qemu-aarch64'))(
  'an agent with two Macs and a Linux builder',
  () => {
    let machines: UnlikeMachines;
    beforeAll(
      async () =>
        void (machines = await UnlikeMachines.start(() => ({ ...SMALL_BUDGET, ...LISTED }))),
    );
    afterAll(async () => machines.stop());

    const project = ({ files, source, text }: Kind, more = {}): string =>
      machines.project({ ...files, [source]: text(1), ...more });

    it.for(someOf(Object.entries(KINDS), 1))(
      'an agent on a Mac with a Linux builder builds and tests a %s project on all three in any order',
      async ([, kind], { skip }) => {
        skip(lacks(...kind.tools) || (kind === KINDS['cargo'] && RUST === null));
        const seed = Number(process.env['MESHWORK_SEED'] ?? drawSeed());
        onTestFailed(() => console.error(`MESHWORK_SEED=${seed}`));
        const random = seededRandom(seed);
        const root = project(kind);
        let version = 1;
        for (let pass = 0; pass < sized(8, 2); pass++) {
          const order = MACHINES.map((machine) => ({ machine, at: random.next() })).sort(
            (a, b) => a.at - b.at,
          );
          for (const { machine } of order) {
            if (random.next() < 0.5) {
              await nextSecondBegins();
              writeFileSync(join(root, kind.source), kind.text(++version));
            }
            const run = async (line: string): Promise<string> =>
              ranOn(machine, await machines.on(machine, root, line));
            if (random.next() < 0.5) await run(kind.build);
            expect(await run(kind.test)).toContain(`v${version} for ${platformOf(machine)}`);
            if (pass === 0) await run(kind.build);
          }
        }
        for (const machine of MACHINES)
          ranOn(machine, await machines.on(machine, root, kind.build));
        for (const machine of MACHINES) {
          expect(ranOn(machine, await machines.on(machine, root, kind.build))).not.toContain(
            'Compiling',
          );
        }
      },
    );

    it.each(
      someOf(
        [
          ['docker', { requires_os: 'Linux' }],
          ['podman', { requires_arch: 'x86_64' }],
          ['docker', { requires: ['tool:docker'] }],
          ['podman', {}],
        ],
        1,
      ),
    )(
      'an agent on a Mac with a Linux builder has %s build and run an image on the builder with %j',
      async (tool, requires) => {
        const text = `FROM ${JSON.stringify(requires)}\n`;
        const root = machines.project({ Dockerfile: text });
        expect(
          ranOn('builder', await machines.bash(root, `${tool} build -t app .`, requires)),
        ).toBe('built app\n');
        expect(ranOn('builder', await machines.bash(root, `${tool} run app`))).toBe(text);
      },
    );

    it("meshwork gives docker paths that its daemon finds, which sees the builder's own disk", async () => {
      const root = project(C);
      ranOn('desk', await machines.on('desk', root, 'make'));
      const line = 'docker run -v "$PWD":/src alpine cat /src/main.c';
      expect(ranOn('builder', await machines.bash(root, line))).toBe(C.text(1));
    });

    it('meshwork keeps a line here that does more to this machine than run a container', async () => {
      const root = machines.project({ Dockerfile: 'FROM x\n' });
      expect(await machines.bash(root, 'git tag v1 && podman run app')).toMatchObject({
        executed_on: 'desk',
      });
    });

    it('a large build of the Mac stays behind, without keeping a command from another node', async () => {
      const root = project(C, { 'build/huge.o': Buffer.from('cffaedfe0c000001', 'hex') });
      truncateSync(join(root, 'build/huge.o'), LARGE_BYTES);
      for (const machine of ['builder', 'laptop'] as const) {
        expect(ranOn(machine, await machines.on(machine, root, 'ls'))).toBe('Makefile\nmain.c\n');
      }
    });

    it('meshwork sends large ignored data along if a requirement leads away', async () => {
      const root = machines.project({ '.gitignore': 'data/\n', 'data/set.bin': '' });
      truncateSync(join(root, 'data/set.bin'), LARGE_BYTES);
      expect(ranOn('builder', await machines.on('builder', root, 'wc -c < data/set.bin'))).toBe(
        `${LARGE_BYTES}\n`,
      );
    });

    it('a build stays on the builder until `outputs` fetches it, as its notice advises an agent', async () => {
      const root = project(C);
      const run = await machines.on('builder', root, 'make');
      expect(run.changes.left_there).toMatchObject([{ path: 'build' }]);
      expect(run.notices.join('\n')).toMatch(
        /build stays on builder, which has another platform: .*outputs/,
      );
      expect(run.notices.join('\n')).not.toContain('--out');
      expect(existsSync(join(root, 'build/app'))).toBe(false);
      await machines.bash(root, 'make', { requires_os: 'linux', outputs: ['build/app'] });
      const elfMachineOffset = 18;
      const aarch64 = 183;
      expect(readFileSync(join(root, 'build/app')).readUInt16LE(elfMachineOffset)).toBe(aarch64);
      expect(ranOn('desk', await machines.on('desk', root, 'make test'))).toContain('v1 for mac');
    });

    it('an agent on a Mac with a Linux builder finds the project at its own path on the builder, also with a build of CMake at the desk', async () => {
      const root = project(C, { 'build/CMakeCache.txt': '' });
      expect(ranOn('builder', await machines.on('builder', root, 'pwd -P; uname'))).toBe(
        `${root}\nLinux\n`,
      );
    });

    it('`status` says of both Macs, but not of the builder, that they have projects at other paths', async () => {
      const { nodes } = await machines.mesh.node('desk').status();
      expect(nodes.filter((node) => node['other_paths'] === true).map(({ name }) => name)).toEqual([
        'desk',
        'laptop',
      ]);
    });

    it('variables of toolchains stay on their platform, with a notice to a failed command, unless `env` names them', async () => {
      const root = project(C);
      const failed = await machines.on('builder', root, 'echo "$CC|$CFLAGS"; false');
      expect(failed.stdout).toBe('|\n');
      expect(failed.notices.join()).toContain('on another: CC, CFLAGS;');
      const named = await machines.on('builder', root, 'echo "$CC|$CFLAGS"', { env: ['CFLAGS'] });
      expect(ranOn('builder', named)).toBe('|-arch arm64\n');
    });

    it.each([
      { machine: 'laptop', env: [], value: 'unset' },
      { machine: 'builder', env: [], value: 'false' },
      { machine: 'laptop', env: ['NX_DAEMON=true'], value: 'true' },
      { machine: 'desk', env: [], value: 'unset' },
    ] as const)(
      'NX_DAEMON is $value on $machine, if `env` is $env',
      async ({ machine, env, value }) => {
        const run = await machines.on(machine, project(C), 'printenv NX_DAEMON || echo unset', {
          env,
        });
        expect(ranOn(machine, run)).toBe(`${value}\n`);
      },
    );

    it('a command from a Mac gets a locale that the builder has, unless `env` names one', async () => {
      const root = project(C);
      expect(ranOn('builder', await machines.on('builder', root, 'locale charmap'))).toBe(
        'UTF-8\n',
      );
      const named = await machines.on('builder', root, 'echo $LANG $LC_TIME', {
        env: ['LANG', 'LC_TIME=yy_YY'],
      });
      expect(named.stdout).toBe('xx_XX.UTF-8 yy_YY\n');
    });

    it("meshwork leaves git's settings about the disk on each side", async () => {
      const root = project(C);
      ranOn(
        'desk',
        await machines.on(
          'desk',
          root,
          'git config core.ignorecase true; git config core.filemode false',
        ),
      );
      const line =
        'git config core.ignorecase; git config core.filemode; git config core.trustctime no';
      // Modes arrive as the disk here shows them, so git there has to ignore them, too.
      expect(ranOn('builder', await machines.on('builder', root, line))).toBe('false\n');
      const here = await machines.on(
        'desk',
        root,
        "git config --local --get-regexp 'ignorecase|filemode|trustctime'",
      );
      expect(here.stdout).toBe('core.filemode false\ncore.ignorecase true\n');
    });

    describe.skipIf(lacks('cmake', 'root'))('and CMake on both Macs', () => {
      function cmakeProject(ignored: string) {
        const root = machines.project({
          '.gitignore': ignored,
          'CMakeLists.txt': CMAKE,
          'main.c': 'first\n',
        });
        const onLaptopsDisk = ['--target', String(machines.mesh.node('laptop').pid), '--mount'];
        return {
          root,
          here: async (line: string) => ranOn('desk', await machines.on('desk', root, line)),
          there: async (line: string) => ranOn('laptop', await machines.on('laptop', root, line)),
          /** Acts as the laptop's owner, with the project's path as `$0`. */
          owner: (line: string) =>
            String(execFileSync('nsenter', [...onLaptopsDisk, 'sh', '-c', line, root])),
        };
      }

      it.each(
        someOf(
          [
            ['ignored', 'build/\n'],
            ['not ignored', ''],
          ],
          1,
        ),
      )(
        "meshwork keeps the laptop's build working when a clone takes the path, and goes again: %s",
        async (_, ignored) => {
          const { root, here, there, owner } = cmakeProject(ignored);
          const first = await machines.on(
            'laptop',
            root,
            'cmake -S "$PWD" -B build && cmake --build build',
          );
          expect(ranOn('laptop', first)).toContain('first');
          expect(first.notices.join()).toContain(
            'build stays on laptop, which has the project at another path',
          );
          // Logs come home while a job runs, and only CMake's last step marks its folder as a
          // build.
          const builtFiles = ['.', '-path', './build/*', '!', '-type', 'd', '!', '-name', '*.log'];
          expect(String(execFileSync('find', builtFiles, { cwd: root }))).toBe('');
          expect(owner('cat "$0/main.c"')).toBe('first\n');

          owner(CLONE);
          await here('echo second > main.c');
          expect(await there('cmake --build build')).toContain('second');
          expect(owner('ls -A "$0"; rm -r "$0"')).toBe('main.c\n');

          expect(
            await here('echo third > main.c; cmake -B build && cmake --build build'),
          ).toContain('third');
          expect(await there('cmake --build build')).toContain('third');
          expect(await here('cmake --build build')).toContain('third');
        },
      );

      it('meshwork keeps what CMake writes among the sources on its side', async () => {
        const { root, here, there, owner } = cmakeProject(
          'CMakeCache.txt\nCMakeFiles/\nMakefile\n*.cmake\n',
        );
        owner(`mkdir -p "\${0%/*}"; ${CLONE}`);
        await here('cmake .');
        const made = () =>
          ['Makefile', 'cmake_install.cmake'].map((name) => readFileSync(join(root, name), 'utf8'));
        const before = made();
        expect(await there('cmake . && make')).toContain('first');
        expect(made()).toEqual(before);
        expect(await here('echo second > main.c; make')).toContain('second');
        expect(await there('make')).toContain('second');
        expect(owner('ls -A "$0"')).toBe('main.c\n');
      });
    });

    it('an overloaded desk lets tests go to the laptop, but no builds, which could not come home', async () => {
      await machines.overload('desk');
      const root = project(C);
      const built = await machines.bash(root, 'make');
      ranOn('desk', built);
      expect(built.route).toContain(
        'laptop has the project at another path, so what it builds could not be used here',
      );
      expect(ranOn('laptop', await machines.bash(root, 'make test'))).toContain('v1 for mac');
    });

    it("an agent's tests reach the idle builder by the setting that their route advises in the words of its tools", async () => {
      await machines.overload('desk', 'laptop');
      const root = project(C);
      const { route } = await machines.bash(root, 'make test');
      expect(route).toMatch(
        /builder .*requires_os="any".*\[route\] os = "any" in \.meshwork\.toml/,
      );
      expect(route).not.toContain('--os');
      writeFileSync(join(root, '.meshwork.toml'), '[route]\nos = "any"\n');
      expect(ranOn('builder', await machines.bash(root, 'make test'))).toContain('v1 for linux');
      const built = await machines.bash(root, 'make');
      ranOn('desk', built);
      expect(built.route).not.toContain('[route]');
    });
  },
);
