import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { MACHINE_TOOLS } from '../fixtures/bare-machine.ts';
import { diskClockMovedOn } from '../fixtures/disk-clock.ts';
import { lacks } from '../fixtures/needs.ts';
import { cleanEnv, type Ran, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { until } from '../fixtures/until.ts';
import { SLURM_NEEDS, TestSlurm } from '../fixtures/slurm.ts';
import { someOf } from '../fixtures/soak.ts';

/**
 * One line after the other, each in a local shell or on the other node; the project looks the same
 * to all of them.
 */
type Step = readonly ['here' | 'there' | 'edit' | 'begin there' | 'end', string, string?];

const ENV = cleanEnv({
  PATH: process.env['PATH'],
  HOME: process.env['HOME'],
  CARGO_INCREMENTAL: '0',
  NINJA_STATUS: '',
});
const MAKEFILE = `app: a.o b.o
\t@echo LINK; cat a.o b.o > app
a.o: a.c inc.h
\t@echo CC a; cat a.c inc.h > a.o
b.o: b.c inc.h
\t@echo CC b; cat b.c inc.h > b.o
clean:
\t@rm -f a.o b.o app
`;
const MAKE = {
  Makefile: MAKEFILE,
  'a.c': 'a1\n',
  'b.c': 'b1\n',
  'inc.h': 'h1\n',
  '.gitignore': '*.o\napp\n',
};
const CMAKE = {
  'CMakeLists.txt':
    'cmake_minimum_required(VERSION 3.10)\nproject(p C)\nenable_testing()\nadd_executable(app a.c)\nadd_test(NAME t COMMAND app)\n',
  'a.c': '#include <stdio.h>\nint main(void){puts("a1");}\n',
  '.gitignore': 'build/\n',
};
const CARGO = {
  'Cargo.toml': '[package]\nname="app"\nversion="0.1.0"\nedition="2021"\n',
  'Cargo.lock': 'version = 3\n[[package]]\nname = "app"\nversion = "0.1.0"\n',
  'src/main.rs': 'fn main(){println!("a1")}\n',
  '.gitignore': 'target/\n',
};
const CONFIGURE = {
  configure: '#!/bin/sh\necho "VALUE=$(pwd)" > config.mk; echo configured\n',
  Makefile:
    'include config.mk\nout.txt: in.txt config.mk\n\t@echo MAKE; { echo $(VALUE); cat in.txt; } > out.txt\n',
  'in.txt': 'one\n',
  '.gitignore': 'config.mk\nout.txt\n',
};
const NINJA = {
  'build.ninja': `rule cc
  command = sleep $\${S:-0}; cat $in inc.h > $out; echo "$out: inc.h" > $out.d
  deps = gcc
  depfile = $out.d
  description = CC $out
rule gen
  command = cmp -s $in $out || cat $in > $out
  restat = 1
  description = GEN $out
rule link
  command = cat $in > $out
  description = LINK
build g.c: gen g.in
build a.o: cc a.c
build g.o: cc g.c
build app: link a.o g.o
`,
  'a.c': 'a1\n',
  'g.in': 'g1\n',
  'inc.h': 'h1\n',
  '.gitignore': '*.o\n*.d\napp\ng.c\n.ninja*\n',
};
const TOOL_OF = new Map<object, string>([
  [CMAKE, 'cmake'],
  [CARGO, 'cargo'],
  [NINJA, 'ninja'],
]);
const BUILD = 'cmake --build build | sed -n "s/.*Building C.*/CC/p;s/.*Re-running.*/CONFIGURE/p"';
const COMPILE = 'cargo build --offline 2>&1 | grep -o "Compiling app\\|error.*"';

const CASES: readonly (readonly [string, Readonly<Record<string, string>>, readonly Step[]])[] = [
  [
    'make there, edit, make here, and look there',
    MAKE,
    [
      ['there', 'make -s'],
      ['here', 'make -s; cat app'],
      ['edit', 'a.c', 'a2\n'],
      ['here', 'make -s'],
      ['there', 'cat app; make -s'],
      ['edit', 'inc.h', 'h2\n'],
      ['there', 'make -s; cat app'],
      ['here', 'make -s; cat app'],
    ],
  ],
  [
    'make here and clean there, and the other way round',
    MAKE,
    [
      ['here', 'make -s'],
      ['there', 'make -s clean; ls'],
      ['here', 'ls'],
      ['there', 'make -s'],
      ['here', 'make -s clean; ls'],
      ['there', 'ls; make -s; ls'],
      ['there', 'touch a.c'],
      ['here', 'make -s'],
    ],
  ],
  [
    'cmake here, build there, test here',
    CMAKE,
    [
      ['here', 'cmake -B build > /dev/null'],
      ['there', BUILD],
      ['here', `${BUILD}; cd build && ctest | grep -o "100% tests passed"`],
      ['edit', 'a.c', '#include <stdio.h>\nint main(void){puts("a2");}\n'],
      ['there', `${BUILD}; build/app`],
      ['here', `${BUILD}; build/app`],
    ],
  ],
  [
    'configure there, make here, edit, make there',
    CONFIGURE,
    [
      ['there', 'sh configure'],
      ['here', 'make -s; cat out.txt'],
      ['edit', 'in.txt', 'two\n'],
      ['there', 'make -s; cat out.txt'],
      ['here', 'make -s; cat out.txt'],
    ],
  ],
  [
    'ninja on either side, with edits between',
    NINJA,
    [
      ['there', 'ninja -j1'],
      ['here', 'ninja -j1; cat app'],
      ['edit', 'g.in', 'g2\n'],
      ['here', 'ninja -j1'],
      ['there', 'ninja -j1; cat app'],
      ['edit', 'inc.h', 'h2\n'],
      ['there', 'ninja -j1'],
      ['here', 'ninja -j1; cat app'],
    ],
  ],
  [
    'an edit while it builds there, then a build here',
    NINJA,
    [
      ['here', 'ninja > /dev/null'],
      ['edit', 'a.c', 'a2\n'],
      ['begin there', 'touch begun; S=1 ninja > /dev/null'],
      ['edit', 'a.c', 'a3\n'],
      ['end', ''],
      ['here', 'ninja > /dev/null; cat app'],
      ['there', 'ninja -j1; cat app'],
    ],
  ],
  [
    'two commands at once that talk through the project',
    MAKE,
    [
      ['begin there', 'touch begun; until [ -e answer ]; do sleep 0.05; done; cat answer'],
      ['there', 'echo yes > new; mv new answer'],
      ['end', ''],
      ['here', 'cat answer; rm answer begun'],
      ['there', 'ls'],
    ],
  ],
  [
    'cargo build here, run there',
    CARGO,
    [
      ['here', COMPILE],
      ['there', './target/debug/app'],
      ['there', COMPILE],
      ['edit', 'src/main.rs', 'fn main(){println!("a2")}\n'],
      ['there', `${COMPILE}; ./target/debug/app`],
      ['here', `${COMPILE}; ./target/debug/app`],
    ],
  ],
];

/** What each case prints in one folder, which is the same for a machine and for a cluster. */
const inOneFolder = new Map<string, string[]>();

describe.each(['a machine', ...(lacks(...SLURM_NEEDS) ? [] : ['a cluster'])])(
  'a project is one folder here and on %s',
  (place) => {
    let mesh: TestMesh;
    let slurm: TestSlurm | null = null;
    beforeAll(async () => {
      const env = { PATH: ENV['PATH'] ?? '', HOME: ENV['HOME'] ?? '' };
      const facts = { tools: { ...MACHINE_TOOLS, cargo: '1.0.0', cmake: '3.0.0', ninja: '1.0.0' } };
      slurm = place === 'a cluster' ? new TestSlurm(env) : null;
      await slurm?.start();
      mesh = await TestMesh.start(['here', 'there'], {
        env: { here: env, there: slurm?.nodeEnv ?? env },
        facts: { here: facts, there: facts },
      });
      await mesh.node('there').sees('no fault', ({ notices }) => !notices.join().includes('Slurm'));
      await mesh
        .node('here')
        .sees('own paths', ({ nodes }) =>
          nodes.every((node) => node.reachable && !node.other_paths),
        );
    });
    afterAll(async () => mesh.stop().finally(() => slurm?.stop()));

    const env = ENV as Record<string, string>;
    const onThere = (line: string, root: string) =>
      mesh.node('here').run(['run', '--on', 'there', '--', line], { cwd: root, env });
    const locally = (line: string, root: string) =>
      startProgram('bash', ['-c', line], { cwd: root, env }).done;

    /**
     * Runs the steps; where `isShared`, those that are to be there on the other node.
     * @returns what each line printed
     */
    async function play(
      root: string,
      steps: readonly Step[],
      isShared: boolean,
    ): Promise<string[]> {
      const said: string[] = [];
      const there = isShared ? onThere : locally;
      const note = (step: string, { stdout, stderr, code }: Ran): void => {
        said.push(
          `${step}\n${stdout.toString()}${stderr.toString()}exit ${code}`.replaceAll(root, 'ROOT'),
        );
      };
      let underWay: Promise<Ran> | null = null;
      for (const [kind, line, content] of steps) {
        // Build tools compare times: an edit is later than what was built before it.
        await diskClockMovedOn(dirname(root));
        if (kind === 'edit') writeFileSync(join(root, line), content ?? '');
        else if (kind === 'begin there') {
          underWay = there(line, root);
          await until(
            'the command has begun',
            async () => (await there('test -e begun', root)).code === 0,
          );
        } else if (kind !== 'end')
          note(`${kind}: ${line}`, await (kind === 'here' ? locally : there)(line, root));
        else if (underWay !== null) note('what had begun', await underWay);
      }
      return [...said, readdirSync(root).sort().join(' ')];
    }

    it.for(someOf(CASES, 3))(
      'a project is as one folder here and there: %s',
      async ([name, files, steps], { skip }) => {
        skip(lacks(TOOL_OF.get(files) ?? 'make'));
        const root = join(mesh.folder(name.replaceAll(/\W+/g, '-')), 'project');
        const playAnew = async ({ isShared }: { isShared: boolean }): Promise<string[]> => {
          for (const [path, text] of Object.entries(files)) {
            mkdirSync(dirname(join(root, path)), { recursive: true });
            writeFileSync(join(root, path), text);
          }
          const git = (...args: string[]) => execFileSync('git', args, { cwd: root, env: ENV });
          git('init', '-q');
          git('add', '.');
          git('-c', 'user.name=n', '-c', 'user.email=e', 'commit', '-qm', 'first');
          const said = await play(root, steps, isShared);
          expect(readFileSync(join(root, '.gitignore'), 'utf8')).toBe(files['.gitignore']);
          rmSync(root, { recursive: true });
          return said;
        };
        const expected = inOneFolder.get(name) ?? (await playAnew({ isShared: false }));
        inOneFolder.set(name, expected);
        expect(await playAnew({ isShared: true })).toEqual(expected);
      },
    );
  },
);
