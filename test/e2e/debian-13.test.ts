/** Debian 12 and Debian 13 in one mesh, with their real libraries, compilers and coreutils. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { RunObject } from '../../src/protocol/control-reports.ts';
import { quoted } from '../../src/util/shell-text.ts';
import { BUILD_MS_MAX, BuildMesh, UNITS } from '../fixtures/build-mesh.ts';
import { hasDebian13, onDebian13 } from '../fixtures/debian-13.ts';
import { lacks } from '../fixtures/needs.ts';
import { cleanEnv, CLI, type Running, startProgram, TestMesh } from '../fixtures/nodes.ts';
import { sharedRun } from '../fixtures/shared-run.ts';
import { writeTree } from '../fixtures/temporary-folder.ts';
import { until } from '../fixtures/until.ts';

/** `rust` is a Debian 13 with the Rust coreutils, and `viewless` a Debian 12 without views. */
const MACHINES = ['twelve', 'thirteen', 'rust', 'viewless'] as const;
type Machine = (typeof MACHINES)[number];

const canRun = hasDebian13 && !lacks('g++', 'make', 'distcc');

const REFUSE_NAMESPACES = 'mount --bind /bin/false /usr/bin/unshare; exec "$@"';
const NO_VIEWS = ['unshare', '--mount', 'sh', '-ec', REFUSE_NAMESPACES, 'sh'];

const programThatSays = (word: string): string =>
  `#include <cerrno>\n#include <cstdio>\nint main() { std::printf("${word}"); }\n`;
const PROGRAM = {
  '.gitignore': 'out\n',
  'main.cc': programThatSays('old'),
  Makefile: 'out/program: main.cc\n\t@mkdir -p out; c++ main.cc -o $@\n',
};

describe.runIf(canRun)('Debian 12 and Debian 13', () => {
  let mesh: TestMesh;
  let launcher: Readonly<Record<Machine, readonly string[]>>;

  beforeAll(async () => {
    launcher = {
      twelve: [],
      thirteen: onDebian13('GNU'),
      rust: onDebian13('Rust'),
      viewless: NO_VIEWS,
    };
    mesh = await TestMesh.start(MACHINES, {
      launcher,
      facts: Object.fromEntries(MACHINES.map((name) => [name, { tools: undefined }])),
    });
  });
  afterAll(() => mesh.stop());

  function project(name: string, files: Readonly<Record<string, string>>): string {
    const root = mesh.folder(name);
    writeTree(root, files);
    execFileSync('git', ['init', '-q'], { cwd: root, env: cleanEnv() });
    return root;
  }

  /** Starts a line in a shell of that machine's user. */
  function start(machine: Machine, cwd: string, line: string): Running {
    const meshwork = `meshwork() { ${quoted(process.execPath)} ${quoted(CLI)} "$@"; }`;
    const [program, ...words] = [...launcher[machine], 'bash', '-ec', `${meshwork}; ${line}`];
    const env = { MESHWORK_HOME: mesh.node(machine).home };
    return startProgram(program, words, { cwd, env });
  }

  async function type(machine: Machine, cwd: string, line: string) {
    const { code, stdout, stderr } = await start(machine, cwd, line).done;
    return { code, stdout: stdout.toString(), stderr: stderr.toString() };
  }

  describe('from Debian 13, `make` on Debian 12', () => {
    const builtInTurns = sharedRun(async () => {
      const root = project('to-older', PROGRAM);
      const buildThere = 'meshwork run --on twelve -- make -s && out/program';
      await type('thirteen', root, 'make');
      writeTree(root, { 'main.cc': programThatSays('new') });
      const there = await type('thirteen', root, buildThere);
      const again = await type('thirteen', root, buildThere);
      const here = await type('thirteen', root, 'make && grep -c "GCC: (Debian 14" out/program');
      return { there, again, here };
    });

    it('brings the edited program home, where it starts', async () => {
      expect((await builtInTurns()).there).toEqual({ code: 0, stdout: 'new', stderr: '' });
    });

    it('passes again when nothing is left to do', async () => {
      expect((await builtInTurns()).again).toEqual({ code: 0, stdout: 'new', stderr: '' });
    });

    it('leaves the next build here a full one', async () => {
      expect((await builtInTurns()).here).toMatchObject({ code: 0, stdout: '1\n' });
    });
  });

  describe('`make` on a node without views', () => {
    const buildThere = 'meshwork run --on viewless -- make -s';

    it('passes and keeps its build, if there is none here', async () => {
      const root = project('only-viewless', PROGRAM);
      expect(await type('twelve', root, buildThere)).toMatchObject({
        code: 0,
        stderr: expect.stringContaining('out stays on viewless'),
      });
    });

    it('ends with 125 if an older program lies here, also when nothing is left to do', async () => {
      const root = project('to-viewless', PROGRAM);
      await type('twelve', root, 'make');
      writeTree(root, { 'main.cc': programThatSays('new') });
      const refused = { code: 125, stderr: expect.stringMatching(/at another path.*--out/) };
      expect(await type('twelve', root, buildThere)).toMatchObject(refused);
      writeTree(root, { 'out/index': 'of an editor' });
      expect(await type('twelve', root, buildThere)).toMatchObject(refused);
    });
  });

  describe('from Debian 12, `make` on Debian 13', () => {
    const builtInTurns = sharedRun(async () => {
      const root = project('to-newer', PROGRAM);
      const buildThere = (options = '') =>
        type('twelve', root, `meshwork run --on thirteen ${options} -- make -s && out/program`);
      await type('twelve', root, 'make');
      writeTree(root, { 'main.cc': programThatSays('new') });
      const first = await buildThere();
      const again = await buildThere();
      writeTree(root, { 'out/index': 'of an editor' });
      const afterEditor = await buildThere();
      return { first, again, afterEditor, fetched: await buildThere('--out out/program') };
    });
    const REFUSED = {
      code: 125,
      stdout: '',
      stderr: expect.stringMatching(/has glibc 2.41 instead of glibc 2.36.*--out.*--no-return/),
    };

    it('ends with 125, so that the old program does not run', async () => {
      expect((await builtInTurns()).first).toEqual(REFUSED);
    });

    it('ends with 125 when nothing is left to do', async () => {
      expect((await builtInTurns()).again).toEqual(REFUSED);
    });

    it('ends with 125 when nothing is left to do, and the folder here is newer', async () => {
      expect((await builtInTurns()).afterEditor).toEqual(REFUSED);
    });

    it('brings the program that `--out` names', async () => {
      expect((await builtInTurns()).fetched).toMatchObject({ code: 0, stdout: 'new' });
    });
  });

  it('a build that makes no machine code passes beside an old build folder on the node', async () => {
    const Makefile = `${PROGRAM.Makefile}build:\n\tdate +%N >bundle.js\n`;
    const root = project('mixed', { ...PROGRAM, Makefile });
    await type('twelve', root, 'meshwork run --on thirteen --os linux -- make; make');
    const ran = await type('twelve', root, 'meshwork run --on thirteen -- make build');
    expect(ran).toMatchObject({ code: 0, stderr: '' });
  });

  describe('from Debian 12, the esbuild of npm on a Debian 13 without a registry', () => {
    const bundled = sharedRun(async () => {
      const binary = `@esbuild/linux-${process.arch}`;
      const root = project('esbuild', {
        '.gitignore': 'node_modules\nout\n*.tgz\n',
        '.meshworkignore': '*.tgz\n',
        '.npmrc': 'offline=true\naudit=false\nfund=false\nupdate-notifier=false\n',
        'package.json': '{}',
        'main.ts': 'const word: string = "bundled"; console.log(word);',
        'addon.c': 'int addon;',
      });
      const packs = ['esbuild', binary].map(
        (name, at) =>
          `tar -czf ${at}.tgz -C ${quoted(resolve('node_modules', name))} --transform 's|^.|package|' .`,
      );
      const installed = await type('twelve', root, `${packs.join('; ')}; npm install 0.tgz 1.tgz`);
      expect(installed).toMatchObject({ code: 0 });

      const there = async (line: string): Promise<RunObject> => {
        const ran = await type('twelve', root, `meshwork run --json --on thirteen -- '${line}'`);
        return JSON.parse(ran.stdout) as RunObject;
      };
      const run = await there('node_modules/.bin/esbuild main.ts --outdir=out');
      const compiled = await there(
        'mkdir node_modules/addon; cc -shared addon.c -o node_modules/addon/addon.node',
      );
      const hasAddon = existsSync(join(root, 'node_modules/addon'));
      return { run, prints: await type('twelve', root, 'node out/main.js'), compiled, hasAddon };
    });

    it('is sent, and its bundle comes home', async () => {
      const { run, prints } = await bundled();
      expect(run).toMatchObject({ executed_on: 'thirteen', return_code: 0, notices: [] });
      expect(prints.stdout).toBe('bundled\n');
    });

    it('gets no package beside it that was compiled there', async () => {
      const { compiled, hasAddon } = await bundled();
      expect(compiled.notices).toEqual([expect.stringMatching(/held, since it has machine code/)]);
      expect(hasAddon).toBe(false);
    });
  });

  describe('with the Rust coreutils', () => {
    it('a shim hands a build to a view on another node, and its program comes home', async () => {
      const Makefile = `${PROGRAM.Makefile}\t@echo "$$PWD on $\${MESHWORK_HOME##*/}"\n`;
      const root = project('shim', { ...PROGRAM, Makefile });
      mesh.node('rust').setFacts({ tools: undefined, cpu_percent: 99, load_1m: 64 });
      onTestFinished(() => mesh.node('rust').setFacts({ tools: undefined }));
      await mesh
        .node('rust')
        .sees('its load', ({ nodes }) => nodes.some(({ status }) => status === 'overloaded'));
      const ran = await type('rust', root, 'eval "$(meshwork shims bash)"; make; out/program');
      expect(ran).toMatchObject({ code: 0, stdout: `${root} on thirteen\nold` });
    });

    it('a command in a view outlives a signal that it handles', async () => {
      const line = 'trap "echo handled" USR1; kill -USR1 0; exit 7';
      const ran = await type(
        'twelve',
        project('signal', PROGRAM),
        `meshwork run --on rust -- '${line}'`,
      );
      expect(ran).toEqual({ code: 7, stdout: 'handled\n', stderr: '' });
    });

    it('a command in a view that is cancelled has time to tidy up', async () => {
      const root = project('cancel', PROGRAM);
      const line = 'trap "sleep 0.2; echo tidy; exit" INT; echo ready; while :; do sleep 0.1; done';
      const words = ['run', '--on', 'rust', '--', line];
      const job = mesh.node('twelve').start(words, { cwd: root });
      await until('the command runs', () => job.stdoutSoFar().includes('ready'));
      job.child.kill('SIGINT');
      const { code, stdout } = await job.done;
      expect({ code, stdout: stdout.toString() }).toEqual({ code: 130, stdout: 'ready\ntidy\n' });
    });
  });
});

const CXX_UNITS = {
  ...Object.fromEntries(
    UNITS.map((unit) => [
      `${unit}.cc`,
      `#include <string>\nstd::string ${unit}() { return std::to_string(errno + EINVAL); }\n`,
    ]),
  ),
  Makefile: `all: ${UNITS.map((unit) => `${unit}.o`).join(' ')}\n%.o: %.cc\n\t@c++ -g -MD -c $< -o $@\n`,
};

describe.runIf(canRun)('a spread build of C++', { timeout: BUILD_MS_MAX }, () => {
  describe('between two Debian 13 with the Rust coreutils', () => {
    const launcherOf = () => ({ here: onDebian13('Rust'), there: onDebian13('Rust') });
    const mesh = new BuildMesh({ launcherOf });

    it('makes the objects and dependency files of a plain build', async () => {
      const project = mesh.project(CXX_UNITS);
      await project.plain(`${onDebian13('Rust').map(quoted).join(' ')} make`);
      const plain = project.takeObjects();
      await project.prove();

      const run = await project.spread('make -j2');
      expect(run).toMatchObject({ return_code: 0, executed_on: 'here, there', notices: [] });
      expect(project.takeObjects()).toEqual(plain);
    });
  });

  describe.each([
    ['from Debian 12 to Debian 13', 'there'],
    ['from Debian 13 to Debian 12', 'here'],
  ])('%s', (_way, newer) => {
    const mesh = new BuildMesh({ launcherOf: () => ({ [newer]: onDebian13('GNU') }) });

    it('compiles here, and names the two compilers', async () => {
      expect(await mesh.project(CXX_UNITS).splitUntilAnswered('make -j2')).toMatchObject({
        return_code: 0,
        executed_on: 'here',
        notices: [expect.stringMatching(/12\.2.*14\.2|14\.2.*12\.2/)],
      });
    });
  });
});
