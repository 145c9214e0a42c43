import { realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';
import { callsOf } from '../../../../src/commands/tools/followed-calls.ts';
import { programsChosen } from '../../../../src/commands/tools/chosen-programs.ts';
import { whatToolsChange } from '../../../../src/commands/tools/tool-writes.ts';
import { SmallFileReader } from '../../../../src/platform/files/small-file-reader.ts';
import { temporaryFolders, writeTree } from '../../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();

/**
 * Files of the project, and by names in capitals the variables of the caller. The home lies beside
 * the project.
 */
type Given = Readonly<Record<string, string>>;

async function callerOf(line: string, given: Given) {
  const base = realpathSync(folder());
  const root = join(base, 'app');
  const isVariable = ([name]: readonly [string, string]): boolean =>
    /^(?:[A-Z_]+|npm_\w+)$/.test(name);
  const files = Object.entries(given).filter((entry) => !isVariable(entry));
  writeTree(base, {
    'app/sub/a.c': '',
    ...Object.fromEntries(files.map(([name, text]) => [join('app', name), text])),
  });
  symlinkSync(base, join(root, 'up'));
  const env = {
    HOME: join(base, 'home'),
    ...Object.fromEntries(Object.entries(given).filter(isVariable)),
  };
  const reader = new SmallFileReader();
  const { invocations } = walkCommand({ kind: 'line', line }, { scripts: () => null, env });
  return { base, root, env, reader, calls: await callsOf(invocations, root, reader, env) };
}

async function outputsOf(line: string, given: Given): Promise<string> {
  const { base, root, ...caller } = await callerOf(line, given);
  return (
    (await whatToolsChange({ roots: [root], cwd: root }, caller))?.text.replaceAll(base, '..') ?? ''
  );
}

const CARGO = '.cargo/config.toml';
const PRESETS = {
  'CMakePresets.json': JSON.stringify({
    version: 6,
    configurePresets: [
      { name: 'far', binaryDir: '${sourceDir}/../build-${presetName}' },
      { name: 'near', binaryDir: '${sourceDir}/build' },
    ],
  }),
};
const BY_PATTERN = {
  Makefile: `BIN = /usr/local/bin
all: $(patsubst %.c,%,$(wildcard *.c))
place: $(addprefix $(BIN)/,one two)
$(BIN)/%: %\n\tmkdir -p $(BIN)/../share\n\tcp $< $@`,
};
const EVERYWHERE = {
  DESTDIR: '/opt/d',
  PREFIX: '/usr/local',
  CARGO_TARGET_DIR: '/opt/t',
};

describe('a place of output', () => {
  it.each<[string, string, Given]>([
    [
      'cargo build',
      'cargo writes to /opt/t (set by CARGO_TARGET_DIR), outside the project',
      EVERYWHERE,
    ],
    [
      'cargo +nightly test',
      '../t (set by CARGO_BUILD_TARGET_DIR)',
      { CARGO_BUILD_TARGET_DIR: '../t' },
    ],
    ['cargo b', '/var/b (set by CARGO_BUILD_BUILD_DIR)', { CARGO_BUILD_BUILD_DIR: '/var/b' }],
    ['cargo b', '../app/up/t', { CARGO_TARGET_DIR: 'up/t' }],
    ['CARGO_TARGET_DIR=t cargo b; cargo test', '/opt/t', EVERYWHERE],
    ['export CARGO_TARGET_DIR=~/t; cargo b', '../home/t', {}],
    ['cd sub && cargo b', `../t (set by ${CARGO})`, { [CARGO]: '[build]\ntarget-dir = "../t"' }],
    ['cargo b', '../home/t', { [`../home/${CARGO}`]: '[build]\ntarget-dir = "t"' }],
    [
      'cargo b',
      '../home/.cargo/b',
      { [CARGO]: '[build]\nbuild-dir = "{cargo-cache-home}/b/{workspace-path-hash}"' },
    ],
    ['make place', '/usr/local/bin/*', BY_PATTERN],
    [
      'make',
      '~/go/bin/a',
      { Makefile: 'TO ?= $(shell go env GOPATH)/bin\nall:\n\tgo build -o $(TO)/a' },
    ],
    ['bash < b.sh', '/opt/app', { 'b.sh': 'cp app /opt/app' }],
    ['. ./env.sh; true', '/opt/app', { 'env.sh': 'cp app /opt/app' }],
    ['make', '/opt/t', { ...EVERYWHERE, Makefile: 'a:\n\tcargo b' }],
    [
      'make',
      '/srv/t',
      { Makefile: 'T = /srv\nexport CARGO_TARGET_DIR := $(T)/t # fast\na:\n\tcargo b' },
    ],
    [
      'npx tsc',
      '../dist (set by tsconfig.json)',
      { 'tsconfig.json': '{"$schema":"https://a/b","outDir":"../dist"}' },
    ],
    [
      'tsc',
      '/opt/a.js (set by sub/b.json)',
      { 'tsconfig.json': '{"extends": "./sub/b"}', 'sub/b.json': '{"outFile": "/opt/a.js"}' },
    ],
    [
      'tsc -p sub/x.json',
      '../types',
      { 'sub/x.json': '{"include": ["a/**/*"], "declarationDir": "../../types"}' },
    ],
    [
      'tsc -b',
      '../o',
      {
        'tsconfig.json': '{"references": [{"path": "sub"}]}',
        'sub/tsconfig.json': '{"outDir": "../../o"}',
      },
    ],
    [
      'vite build',
      '../www',
      { 'vite.config.ts': "export default { build: { outDir: '../www' } }" },
    ],
    [
      'vite build',
      '../www',
      { 'vite.config.js': "root: 'sub', outDir: path.resolve(__dirname, '../www')" },
    ],
    [
      'webpack',
      '/srv/www',
      { 'webpack.config.js': "output: { filename: 'a.js', path: '/srv/www' }" },
    ],
    [
      'mvn package',
      '../t',
      { 'pom.xml': '<build><directory>${project.basedir}/../t</directory></build>' },
    ],
    [
      './mvnw test',
      '../home/t',
      { 'pom.xml': '<module>sub</module>', 'sub/pom.xml': '<directory>${user.home}/t</directory>' },
    ],
    [
      './gradlew build',
      '/opt/b',
      { 'build.gradle.kts': 'layout.buildDirectory.set(file("/opt/b"))' },
    ],
    ['gradle jar', '../b', { 'build.gradle': 'buildDir = "$rootDir/../b"' }],
    ['gradle jar', '/opt/b', { '../home/.gradle/gradle.properties': 'buildDir=/opt/b' }],
    ['cmake --preset far', '../build-', PRESETS],
    ['cmake --build --preset near', '../build-', PRESETS],
    ['cargo b --target-dir t', '/opt/t', EVERYWHERE],
    ['mkdocs build', '/var/www', { 'mkdocs.yml': "site_dir: '/var/www'" }],
  ])('a place of output of `%s` is outside: %s', async (line, said, given) => {
    expect(await outputsOf(line, given)).toContain(said);
  });

  it.each<[string, Given]>([
    ['make test; go test ./...; go build; npm test; cmake --build b; ninja; cargo fmt', EVERYWHERE],
    ['make test', { ...EVERYWHERE, Makefile: 'test:\n\tgo test\nrust:\n\tcargo b' }],
    ['env CARGO_TARGET_DIR=$PWD/t cargo b', EVERYWHERE],
    ['cargo b', { CARGO_TARGET_DIR: 't', [CARGO]: 'target-dir = "/opt/t"' }],
    ['cargo b', { [CARGO]: 'target-dir = "t"', [`../home/${CARGO}`]: 'target-dir = "/opt/t"' }],
    ['cargo b', { [CARGO]: '# target-dir = "/opt/t"\nbuild-dir = "{workspace-root}/b"' }],
    ['tsc', { 'tsconfig.json': '{\n// "outDir": "/a",\n"outDir": "./dist"}' }],
    [
      'tsc',
      { 'tsconfig.json': '{"extends": "./tsconfig"}', '../tsconfig.json': '{"outDir": "o"}' },
    ],
    ['tsc --noEmit; vitest run', { 'tsconfig.json': '{"outDir": "../dist"}' }],
    ['vite build', { 'vite.config.ts': "root: 'sub', build: { outDir: '../dist' }" }],
    ['mvn test', { 'pom.xml': '<!-- <directory>/a</directory> -->' }],
    ['mvn test', { 'pom.xml': '<assembly><outputDirectory>/</outputDirectory></assembly>' }],
    ['cmake -S .', PRESETS],
    ['tsc', { 'tsconfig.json': ` "${'\\" /* '.repeat(150_000)}` }],
  ])('`%s` has no place of output outside the project, case %#', async (line, given) => {
    expect(await outputsOf(line, given)).toBe('');
  });
});

describe("a string with `..` in a bundler's settings", () => {
  const SITE = "const site = resolve(__dirname, '..', 'site');\nbuild: { outDir: site }";

  it('a build stays if its settings name a folder above the project, and is told of the file', async () => {
    expect(await outputsOf('vite build', { 'vite.config.ts': SITE })).toBe(
      'vite may write to ../site (set by vite.config.ts), outside the project',
    );
  });

  it.each([
    ['vite build', 'vite.config.ts', "outDir: resolve(__dirname, '..', 'site')"],
    [
      'cd sub && vite build',
      'sub/vite.config.ts',
      "outDir: resolve(__dirname, '..', '..', 'site')",
    ],
    ['vite build', 'vite.config.ts', "outDir: fileURLToPath(new URL('../site', import.meta.url))"],
    ['vite build', 'vite.config.ts', "root: 'sub', outDir: join(dirname(file), '..', 'site')"],
    ['vite build', 'vite.config.ts', "closeBundle: () => cpSync('dist', '../site')"],
    ['vite build', 'svelte.config.js', "adapter: adapter({ pages: '../site' })"],
    ['webpack', 'webpack.config.js', "output: { path: __dirname + '/../site' }"],
    ['webpack -c sub/a.js', 'sub/a.js', 'const out = `${__dirname}/../../site`'],
    ['rollup -c --silent', 'rollup.config.mjs', "output: { dir: './../site' }"],
    ['tsup', 'tsup.config.ts', "outDir: '../site'"],
    ['ng build', 'angular.json', '"outputPath": "../site"'],
  ])('`%s` stays if %s has %s', async (line, file, text) => {
    expect(await outputsOf(line, { [file]: text })).toContain('../site (set by');
  });

  it.each([
    [
      'cd sub && vite build',
      'sub/vite.config.ts',
      "alias: { shared: resolve(__dirname, '../shared') }",
    ],
    [
      'cd sub && vite build',
      'sub/vite.config.ts',
      "defineConfig({ fs: { allow: ['..', '../a'] } })",
    ],
    ['vite build', 'vite.config.ts', "root: 'sub', publicDir: '../public', envDir: '..'"],
    ['vite build', 'vite.config.ts', "// outDir: '../site'\nconsole.log('...')"],
    ['webpack -c sub/a.js', 'sub/a.js', "output: { path: resolve(__dirname, '..', 'dist') }"],
    ['webpack', 'webpack.config.js', "options: { publicPath: '../' }"],
    ['vitest run; eslint .; tsc --noEmit; astro check', 'vite.config.ts', SITE],
  ])('`%s` may leave if %s has %s', async (line, file, text) => {
    expect(await outputsOf(line, { [file]: text })).toBe('');
  });
});

describe('a recipe or a script', () => {
  const INSTALLING = {
    Makefile: [
      'PREFIX ?= /usr/local # as usual',
      'BIN = $(DESTDIR)$(PREFIX)/bin',
      'app: a.c\n\t$(CC) -DPREFIX=\\"$(PREFIX)\\" -I/opt/include -o $@ $< >/dev/null',
      'test: app\n\t./app > /tmp/log; rm /tmp/log; touch /tmp/a.$$$$ $(OUT)/a; cd sub && touch ../b; $(RM) $(OBJECTS)',
      'place: app\n\tinstall -m755 $< $(BIN)/',
      'setup: /etc/app.conf',
      '/etc/app.conf: conf\n\tcp $< $@',
      'put-%:\n\tcp $* /srv/',
      'gone:\n\t$(RM) $(HOME)/bin/app',
    ].join('\n'),
  };

  it.each<[string, string, Given]>([
    ['make place', 'it writes /usr/local/bin', INSTALLING],
    ['make place', 'it writes /opt/app/bin', { ...INSTALLING, PREFIX: '/opt/app' }],
    ['make setup', 'it writes /etc/app.conf', INSTALLING],
    ['make put-app', 'it writes /srv', INSTALLING],
    ['make gone', 'it removes /home/bin/app', { ...INSTALLING, HOME: '/home' }],
    ['make -C sub', 'it writes ../www', { 'sub/Makefile': 'a:\n\tcp a ../b; cp a ../../www/' }],
    ['make', 'it writes /tmp/app', { Makefile: 'a:\n\t$(MAKE) b TO=/tmp\nb:\n\tcp app $(TO)/app' }],
    [
      './b.sh',
      'it writes /usr/local/bin',
      { 'b.sh': 'cp app "$DESTDIR${PREFIX:-/usr/local}/bin"' },
    ],
    ['TO=/srv bash b.sh', 'it removes /srv/old', { 'b.sh': 'rm -rf "$TO/old"' }],
    ['sub/b.sh', 'it writes ../out', { 'sub/b.sh': 'cd "$(dirname "$0")/.."; touch ../out' }],
  ])('a recipe or a script of `%s` keeps it here: %s', async (line, said, given) => {
    expect(await outputsOf(line, given)).toContain(said);
  });

  it.each<[string, Given]>([
    ['make; make test', { ...INSTALLING, ...EVERYWHERE }],
    ['make place DESTDIR=stage', INSTALLING],
    ['make', BY_PATTERN],
    ['make place PREFIX=$PWD/out', INSTALLING],
    [
      'sub/b.sh',
      {
        'sub/b.sh': 'rm -rf "$(dirname "$0")/../build" "$1" "$(mktemp -d)"; cat /etc/hosts > hosts',
      },
    ],
  ])('a recipe or a script of `%s` lets it go', async (line, given) => {
    expect(await outputsOf(line, given)).toBe('');
  });
});

describe('programs that variables and settings name', () => {
  const CACHED = { CC: 'ccache gcc -m32', RUSTC_WRAPPER: 'sccache' };
  const MIXED = {
    ...CACHED,
    Makefile: 'app:\n\t$(CC) a.c\nlint: README.md\n\teslint .\nall: lint\nb: a.o\n\ttrue',
  };
  const programsOf = async (
    line: string,
    given: Given,
    { named = {}, login = {} }: { named?: Given; login?: Given } = {},
  ) => {
    const { root, ...caller } = await callerOf(line, given);
    return programsChosen(caller, root, { named, login });
  };

  it.each<[string, string, Given]>([
    ['make', 'ccache gcc', MIXED],
    ['make b', 'ccache gcc', MIXED],
    ['make hello', 'ccache gcc', CACHED],
    ['make lint all; npm test; cargo fmt; cmake -E echo; echo $CC', '', MIXED],
    ['make', '', { ...CACHED, Makefile: 'CC = cc\napp: a.o\n\t$(CC) a.o' }],
    ['make', 'ccache gcc', { ...CACHED, Makefile: 'CC ?= cc\napp:\n\t$(CC) a.c' }],
    ['make CC=clang-19', 'clang-19', MIXED],
    ['CC="distcc clang" make', 'distcc clang', MIXED],
    ['export CXX=/opt/bin/c++; ./configure', '/opt/bin/c++', {}],
    ['env CC=./own-cc make', '', MIXED],
    ['$CC a.c', 'ccache gcc', CACHED],
    ['./b.sh', 'ccache gcc', { ...CACHED, 'b.sh': 'CC=${CC:-cc}\n"${CC}" a.c' }],
    ['cmake -B b -DCMAKE_C_COMPILER_LAUNCHER:STRING=ccache', 'ccache', {}],
    ['cmake -B b', 'sccache', { CMAKE_CXX_COMPILER_LAUNCHER: 'sccache' }],
    ['cargo test', 'sccache', CACHED],
    ['cargo test', 'sccache ccache gcc', { ...CACHED, 'Cargo.lock': 'name = "cc"' }],
    ['cargo test', 'sccache', { [CARGO]: '[build]\nrustc-wrapper = "sccache"' }],
    ['RUSTC_WRAPPER= cargo test', '', { [CARGO]: '[build]\nrustc-wrapper = "sccache"' }],
    ['cargo test', '', { [`../home/${CARGO}`]: '[build]\nrustc-wrapper = "sccache"' }],
  ])('programs that variables and settings name for `%s` are "%s"', async (line, tools, given) => {
    expect((await programsOf(line, given)).tools.join(' ')).toBe(tools);
  });

  it("a compiler that the caller's variable names counts only on nodes of this platform", async () => {
    expect((await programsOf('make; cargo b', MIXED)).ofPlatform).toEqual(['ccache', 'gcc']);
  });

  it('a compiler that `--env` names counts on every node', async () => {
    expect(
      (await programsOf('make; cargo b', MIXED, { named: { CC: CACHED.CC } })).ofPlatform,
    ).toEqual([]);
  });

  it("a compiler that the command's words name counts on every node", async () => {
    expect((await programsOf('make CC=clang', MIXED)).ofPlatform).toEqual([]);
  });

  it("programs that the login's variables name count only on nodes of this platform", async () => {
    const { tools, ofPlatform } = await programsOf('make; cargo b', MIXED, { login: CACHED });
    expect(tools.toSorted()).toEqual(['ccache', 'gcc', 'sccache']);
    expect(ofPlatform).toEqual(tools);
  });
});
