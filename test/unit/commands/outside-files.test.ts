import { realpathSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { classify } from '../../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../../src/commands/rules/classes/class-lists.ts';
import { walkCommand } from '../../../src/commands/rules/shell/command-walk.ts';
import { whatItChanges } from '../../../src/commands/outside-files.ts';
import { callsOf } from '../../../src/commands/tools/followed-calls.ts';
import { whatIsOutside } from '../../../src/commands/tools/tool-needs.ts';
import { SmallFileReader } from '../../../src/platform/files/small-file-reader.ts';
import { thorough } from '../../fixtures/soak.ts';
import { temporaryFolders, writeTree } from '../../fixtures/temporary-folder.ts';

const folder = temporaryFolders();
/** On macOS it is a link. */
const ETC = realpathSync('/etc');

/** A project `app` with a folder `app/sub`, beside other ones. */
function project(files: Readonly<Record<string, string>> = {}): string {
  const base = realpathSync(folder());
  writeTree(base, {
    'app/sub/a.c': '',
    'lib/x.h': '',
    'foo/x': '',
    'common.mk': '',
    notes: '',
    ...files,
  });
  return join(base, 'app');
}

async function reasonFor(root: string, line: string, cwd = root): Promise<string | null> {
  const classified = classify(
    { kind: 'line', line },
    { lists: defaultClassLists, scripts: () => null },
  );
  const reader = new SmallFileReader();
  const env = {
    HOME: join(root, '../home'),
    MAVEN_OPTS: `-Duser.home=${root}/../home`,
    SSH_AUTH_SOCK: '/agent',
  };
  const calls = await callsOf(classified.invocations, cwd, reader);
  const changed = await whatItChanges({ roots: [root], cwd }, classified);
  if (changed !== null) return changed.text;

  const caller = { calls, reader, env, machine: { os: 'linux', arch: 'x64' } } as const;
  const outside = await whatIsOutside({ roots: [root], cwd }, classified.files, caller);
  return outside?.text ?? null;
}

/**
 * Lines of every day that name nothing outside of their project, whatever their words look like.
 */
const EVERYDAY: Readonly<Record<string, readonly string[]>> = {
  dotnet: ['dotnet build -c Release', 'dotnet test --no-logo', 'dotnet run -- --no-build'],
  node: [
    'npm ci && npm test',
    'npm run build -- --base=/app/ --mode production',
    'npx vitest run src/a.test.ts -t "reads ../x" --reporter=json --outputFile=out/r.json',
    'npx prettier --check "src/**/*.{ts,tsx}" !../lib',
    'npx eslint . --ext .ts,.tsx --rule "no-restricted-imports: [2, ../x]" --cache',
    'node --env-file=.env -e "require(\'../lib/x\')"',
    'NODE_ENV=test NODE_OPTIONS=--max-old-space-size=4096 npx jest --runInBand',
    'npx tsc -p tsconfig.json --outDir dist --rootDir ./src',
    'pnpm --filter "./packages/**" -r build',
    'DATABASE_URL=postgres://me:pw@localhost:5432/tmp npm test',
  ],
  rust_and_go: [
    'cargo build --release --target x86_64-unknown-linux-gnu',
    'cargo test -- --test-threads=1 foo::bar',
    'RUSTFLAGS="-C target-cpu=native" cargo bench',
    'CARGO_HOME=/tmp/cargo cargo clippy --all-targets -- -D warnings',
    'go test ./... -run "TestX/a_/b" -count=1',
    'go build -ldflags "-X main.version=$(git describe)" -o bin/app ./cmd/app',
    'GOCACHE=/tmp/gocache GOFLAGS=-mod=mod go vet ./...',
    'cd sub && go test ../...',
  ],
  make_and_c: [
    'make -j8 CC=/usr/bin/clang',
    'make -C sub -f ../Makefile all 2>&1 | tee build.log',
    'cmake -S . -B build -DCMAKE_PREFIX_PATH=/opt/x -DCMAKE_C_COMPILER=/usr/bin/gcc && cmake --build build',
    'mkdir -p build && cd build && cmake .. && make',
    'cd build && ../configure --host=x',
    'gcc -I/usr/include/x -Isub -Wl,-rpath,/usr/lib -o a.out sub/a.c -lm',
    './configure --with-ssl=/usr && make >/dev/null 2>/dev/stdout',
  ],
  python: [
    'pytest -q tests/test_a.py::test_b -k "a and not b"',
    'python3 -m pytest --cov=src --cov-report=xml:cov.xml',
    'PYTHONPATH=src:. python -c "import sys; print(sys.path)"',
    'python - <<EOF\nopen("notes")\nEOF',
    'source .venv/bin/activate && pip install -r requirements.txt',
    'TMPDIR=/tmp PATH="$HOME/.local/bin:$PATH" ruff check .',
  ],
  git: [
    'git log --oneline main..HEAD -- src',
    'git diff HEAD~1...HEAD --stat',
    'git show HEAD:src/a.ts',
    'git commit -m "Read ../lib and /tmp"',
    "git commit -m 'fix: ../x'",
    'git grep -n "../lib"',
    'git -C sub status ../src',
    'git diff origin/main..feature/x',
  ],
  text: [
    'grep -rn "/home" src',
    "grep -rE '^/tmp/[a-z]+' --include '*.ts' .",
    "rg -n '../lib' -g '*.ts'",
    'rg --files | grep -v /tmp/ | head',
    "sed -i 's/a/../' src/x",
    "sed -e 's#../lib#./lib#g' -e '/tmp/d' src/x",
    "sed -n '/home/,/end/p' src/x",
    "awk -F/ '{print $2}' src/x",
    "awk '/tmp/ {print}' src/x",
    "find . -name '*.c' -not -path './build/*' -exec wc -l {} +",
    "find . -path '/tmp/*' -prune -o -type f -print",
    "jq -r '.a[] | .b' package.json",
    'jq \'.paths["/tmp"]\' api.json',
    'echo "see ../notes and /tmp" >> notes.txt',
    'printf "%s\\n" ../notes /tmp',
    "tr '/' '\\n' < src/x | sort | uniq -c",
    "cut -d/ -f2 src/x; perl -pi -e 's{../lib}{lib}' src/x",
    'xargs -n1 grep -l ../lib < files.txt',
  ],
  files: [
    'tar czf build.tgz --exclude=./node_modules .',
    'tar xzf a.tgz -C build',
    'rsync -a --delete src/ build/',
    'cp -r sub/../src build && rm -rf "$PWD/old"',
    'cat $OUT/../x $(dirname $X)/y',
    'zip -r a.zip . -x "*/tmp/*"',
  ],
  web_and_containers: [
    'curl -fsSL https://example.org/tmp/../x -o x.json',
    'curl -X POST -H \'Accept: */*\' -d \'{"path":"../x"}\' http://localhost:3000/home',
    'docker build -t a/b:c .',
    'docker run --rm -v "$PWD:/app" -w /app node:20 npm test',
    'docker compose -f docker-compose.yml up -d',
  ],
};
const lines = Object.values(EVERYDAY).flat();

describe('no reason to stay here', () => {
  it('the table of commands that may leave has at least 60 lines', () => {
    expect(lines.length).toBeGreaterThanOrEqual(60);
  });

  it.runIf(thorough).each(lines)('`%s` has no reason to stay here', async (line) => {
    expect(await reasonFor(project(), line)).toBeNull();
  });

  it('absolute paths within the project are no reason to stay here, also through a link', async () => {
    const root = project();
    symlinkSync(root, join(root, '../link'));
    const words = `${root}/sub/a.c ${root} ${join(root, '../link/new')} "$HOME/../${root}/x"`;
    expect(
      await reasonFor(
        root,
        `cd ${root}/sub && wc ${words} ../new > ${root}/n`,
        join(root, '../link'),
      ),
    ).toBeNull();
  });
});

it.each<[string, string]>([
  ['tar czf ~/backup.tgz .', 'it writes ~/backup.tgz'],
  ['tar czf ~/backup-$(date +%F).tgz .', 'it writes ~/backup-*.tgz'],
  ['make > ../log.txt', 'it writes ../log.txt'],
  ['sort /tmp/x', 'it names /tmp/x'],
  ['cd .. && ls', 'it names ..'],
  ['cd sub && cp a.c ../../new', 'it writes ../new'],
  ['gcc -I../lib sub/a.c', 'it names ../lib'],
  ['cat ../lib/*.h', 'it names ../lib/*.h'],
  ['wc ../notes ../foo/x; cat < ../lib/x.h', 'it names ../notes, ../foo/x, ../lib/x.h'],
  ['cat $HOME/notes', 'it names ~/notes'],
])('`%s` stays here, since it names files outside the project', async (line, reason) => {
  expect(await reasonFor(project(), line)).toBe(`${reason}, outside the project`);
});

/** In this project, the link `etc` leads to /etc, and `dangling` to a path that does not exist. */
function projectWithLinks(): string {
  const root = project();
  symlinkSync('/etc', join(root, 'etc'));
  symlinkSync('/usr/none/x', join(root, 'dangling'));
  return root;
}

it.each<[string, string]>([
  [
    'rm -rf /opt/old; touch /nowhere/new/x',
    'it removes /opt/old and writes /nowhere/new/x, outside the project',
  ],
  ['cd /usr && rm -rf old', 'it removes /usr/old, outside the project'],
  ['tar xf a.tar -C /', 'it writes /, outside the project'],
  ['chmod 600 /etc/x', 'it changes the mode of /etc/x, outside the project'],
  ['echo > etc/new', `it writes etc/new (${ETC}/new), outside the project`],
  ['rm -rf etc/', `it removes etc (${ETC}), outside the project`],
  ['date > dangling', 'it writes dangling (/usr/none/x), outside the project'],
  ['make -C etc', `it names etc (${ETC}), outside the project`],
  ['chgrp staff sub', 'it changes the owner or ACL of sub, which meshwork does not copy'],
  ['frob /etc/new/x', 'it may change /etc/new/x, outside the project'],
  ['python x.py /etc/passwd', 'it may change /etc/passwd, outside the project'],
  ['cd /usr/share && make', 'it may change /usr/share, outside the project'],
  ['rm -rf "$(cat dir.txt)"', 'it changes a path that is known only when it runs ($(…))'],
  ['cd "$(cat dir.txt)" && make', 'it changes a path that is known only when it runs (.)'],
  [
    'eval "$(cat steps)"',
    'it runs a command that is known only when it runs, and may change any file',
  ],
  ['make (x', 'the line is not understood, and may change any file'],
])('`%s` stays here, since %s', async (line, reason) => {
  expect(await reasonFor(projectWithLinks(), line)).toBe(reason);
});

it.each([
  'rm etc; cat etc/passwd; chmod 700 sub',
  'frob /usr/bin/env /proc/cpuinfo /dev/null /api/users; pytest -k /etc/x',
  'cd /usr/include && grep -r x . | wc -l',
  'cp /etc/passwd . && tar xf /opt/a.tar && /usr/bin/env CC=/opt/cc make',
])('`%s` changes nothing outside the project, and may leave', async (line) => {
  expect(await reasonFor(projectWithLinks(), line)).toBeNull();
});

const DEPENDS: readonly (readonly [file: string, text: string, line: string, needs: string])[] = [
  [
    'Cargo.toml',
    '[dependencies]\ndep = { version = "1", path = "../lib" }',
    'cargo test',
    '../lib',
  ],
  ['package.json', '{"dependencies": {"x": "file:../lib"}}', 'npm test', '../lib'],
  ['package.json', '{"dependencies": {"x": "link:../lib"}}', 'pnpm exec vitest', '../lib'],
  ['package.json', '{"workspaces": ["a", "../lib/*"]}', 'yarn build', '../lib'],
  ['go.mod', 'module a\nreplace (\n\tb.c/d v1.0.0 => ../lib\n)', 'go test ./...', '../lib'],
  ['go.work', 'go 1.22\nuse (\n\t.\n\t../lib\n)', 'go build', '../lib'],
  ['Makefile', 'all:\n\ttrue\n-include ../common.mk', 'make', '../common.mk'],
  ['Makefile', 'CFLAGS = -O2 -I$(CURDIR)/../lib', 'make -j8', '../lib'],
  ['requirements.txt', 'pytest==8\n-e ../lib[extra]', 'python -m pytest', '../lib'],
  ['requirements.txt', 'x @ file:../lib', '.venv/bin/pytest', '../lib'],
  [
    'pyproject.toml',
    '[tool.uv.sources]\nx = { path = "../lib", editable = true }',
    'uv run pytest',
    '../lib',
  ],
  ['CMakeLists.txt', 'add_subdirectory(../lib lib)', 'cmake --build build', '../lib'],
  ['settings.gradle.kts', 'includeBuild("../lib")', './gradlew build', '../lib'],
];

describe('a project that needs a folder outside', () => {
  it.each(DEPENDS)(
    'a project that needs a folder outside stays here: %s: %s',
    async (file, text, line, needs) => {
      const root = project({ [`app/${file}`]: text });
      expect(await reasonFor(root, line)).toBe(`${file} names ${needs}, outside the project`);
    },
  );

  it.each(DEPENDS)(
    'a folder outside does not keep a command here that reads no manifest: %s: %s',
    async (file, text) => {
      expect(await reasonFor(project({ [`app/${file}`]: text }), 'ls')).toBeNull();
    },
  );

  it.each(DEPENDS)(
    'a folder outside that does not exist keeps no command here: %s: %s',
    async (file, text, line) => {
      const namingGone = text.replace('../lib', '../gone').replace('../common', '../gone');
      expect(await reasonFor(project({ [`app/${file}`]: namingGone }), line)).toBeNull();
    },
  );

  it('a recipe may use folders that every node has, or paths after a cd, and still leave', async () => {
    const root = project({
      'app/Makefile': 'x:\n\ttar xf x.tar -C /tmp\n\tcd sub && $(CC) -I.. -I$(X)/../lib a.c\n',
    });
    expect(await reasonFor(root, 'make')).toBeNull();
  });

  const IN_SUBFOLDER = {
    'app/sub/Cargo.toml': 'a = { path = "../x" }\nb = { path = "../../lib" }\n# path = "../.."',
  };

  it('a folder outside is also found if the file that names it lies in the directory of the command', async () => {
    const root = project(IN_SUBFOLDER);
    const reason = 'Cargo.toml names ../../lib, outside the project';
    expect(await reasonFor(root, 'cargo test', join(root, 'sub'))).toBe(reason);
  });

  it('a manifest below the directory of the command is not read if no other one names it', async () => {
    expect(await reasonFor(project(IN_SUBFOLDER), 'cargo test')).toBeNull();
  });
});

type Files = Readonly<Record<string, string>>;

const FLAGS = '[build]\nrustflags = [\n  "-C", "target-cpu=native",\n]\n';
const CRATE = { 'app/Cargo.toml': '[package]\nname = "a"' };
const FLAGGED = { ...CRATE, '.cargo/config.toml': FLAGS };
const READS_FLAGS = 'cargo reads ../.cargo/config.toml';
const LFS = { 'app/.gitattributes': '*.bin filter=lfs diff=lfs -text' };
const REPOSITORY = 'home/.m2/repository/org/x/lib';
const SNAPSHOT = { [`${REPOSITORY}/1-SNAPSHOT/lib-1-SNAPSHOT.jar`]: '' };
const INSTALLED = {
  [`${REPOSITORY}/maven-metadata-local.xml`]: '<versions><version>2.0</version></versions>',
};
const named = (name: string, version: string): string =>
  `<groupId>org.x</groupId><artifactId>${name}</artifactId><version>${version}</version>`;
const pom = (name: string, more = ''): string =>
  `<project>${named(name, '1-SNAPSHOT')}${more}</project>`;
const needsLib = (version: string): string => `<dependency>${named('lib', version)}</dependency>`;
const REACTOR = {
  ...SNAPSHOT,
  'app/pom.xml': pom('all', '<modules><module>lib</module><module>sub</module></modules>'),
  'app/lib/pom.xml': pom('lib'),
  'app/sub/pom.xml': pom('sub', needsLib('${project.version}')),
};

const TIED: readonly (readonly [line: string, reason: string, files: Files])[] = [
  ['cargo build', READS_FLAGS, FLAGGED],
  [
    'cargo build',
    READS_FLAGS,
    { '.cargo/config.toml': '[source.crates-io]\nreplace-with = "v"\n[source.v]\ndirectory = "v"' },
  ],
  ['cargo build', READS_FLAGS, { '.cargo/config.toml': '[source."a.b"]\nlocal-registry = "v"' }],
  [
    'cargo build',
    READS_FLAGS,
    { '.cargo/config.toml': `${'# a remark\n'.repeat(100_000)}${FLAGS}` },
  ],
  [
    'cargo build',
    '.cargo/config.toml names ../lib',
    { 'app/.cargo/config.toml': '[source.v]\ndirectory = "../lib"' },
  ],
  ...['make -sC sub b', 'make -Csub b', 'make -ksCsub', 'make -sf sub/Makefile'].map(
    (line) => [line, READS_FLAGS, { ...FLAGGED, 'app/sub/Makefile': 'b: ; cargo b' }] as const,
  ),
  ['cargo xt', 'cargo reads ../.cargo/config', { '.cargo/config': '[alias]\nxt = "test"' }],
  [
    'make -j 4',
    READS_FLAGS,
    { ...FLAGGED, 'app/Makefile': 'CARGO ?= cargo\nall: a\na:\n\t@$(CARGO) \\\n\t  build' },
  ],
  [
    'make',
    READS_FLAGS,
    { ...FLAGGED, 'app/Makefile': 'a:\n\t$(MAKE) -C sub b', 'app/sub/Makefile': 'b: ; cargo b' },
  ],
  [
    'make',
    READS_FLAGS,
    {
      ...FLAGGED,
      'app/Makefile': 'a:\n\tnpm run b',
      'app/package.json': '{"scripts":{"b":"cargo b"}}',
    },
  ],
  ['./build', READS_FLAGS, { ...FLAGGED, 'app/build': '#!/bin/sh\nset -e\ncargo build' }],
  ['bash sub/b.sh', READS_FLAGS, { ...FLAGGED, 'app/sub/b.sh': 'cargo build' }],
  ['make', 'it runs a tool in ../lib', { 'app/Makefile': 'a:\n\tcd ../lib && cargo build' }],
  ['bash ninja.sh', 'it runs a tool in ../lib', { 'app/ninja.sh': 'ninja -C ../lib' }],
  [
    'cargo test',
    'cargo reads ../Cargo.toml',
    { ...CRATE, 'Cargo.toml': '[workspace]\nmembers = ["app"]' },
  ],
  ['cargo test', 'cargo reads ../rust-toolchain.toml', { ...CRATE, 'rust-toolchain.toml': '' }],
  ['cargo fmt', 'cargo reads ../rustfmt.toml', { ...CRATE, 'rustfmt.toml': '' }],
  [
    'cargo test',
    'crates/a/Cargo.toml names ../../../lib',
    {
      'app/Cargo.toml': '[workspace]\nmembers = [\n"crates/*"]',
      'app/crates/a/Cargo.toml': 'x = { path = "../../../lib" }',
    },
  ],
  [
    'cargo test --manifest-path sub/Cargo.toml',
    'sub/Cargo.toml names',
    { 'app/sub/Cargo.toml': 'path = "../../lib"' },
  ],
  ['go test ./...', 'go reads ../go.work', { 'app/go.mod': '', 'go.work': 'use ./app' }],
  [
    'go test ./...',
    'sub/go.mod names',
    { 'app/go.work': 'use ./sub', 'app/sub/go.mod': 'replace a.b/c => ../../lib' },
  ],
  [
    'tsc',
    'tsconfig.json names ../base.json',
    { 'app/tsconfig.json': '{"extends": "../base"}', 'base.json': '{}' },
  ],
  [
    'tsc',
    'b.json names ../base.json',
    {
      'app/tsconfig.json': '{"extends": ["./b"]}',
      'app/b.json': '{"extends": "../base.json"}',
      'base.json': '{}',
    },
  ],
  ['dotnet test --no-build', '`dotnet test --no-build` needs what', {}],
  ['dotnet test --no-build:true', '`dotnet test --no-build:true` needs what', {}],
  ['dotnet test; dotnet test --no-restore', '`dotnet test --no-restore` needs what', {}],
  [
    'make',
    '`dotnet build --no-restore` needs',
    { 'app/Makefile': 'a:\n\tdotnet build --no-restore' },
  ],
  ['node a.js', 'node reads ../node_modules', { 'node_modules/x/index.js': '' }],
  [
    'npm test',
    'npm reads ../node_modules/x',
    {
      'app/package.json': '{"devDependencies": {"y": "1", "x": "1"}}',
      'app/node_modules/y/a': '',
      'node_modules/x/a': '',
    },
  ],
  [
    'npm test',
    'npm reads ../package.json',
    { 'app/package.json': '{}', 'package.json': '{"workspaces": ["app"]}' },
  ],
  ['yarn test', 'yarn reads ../.npmrc', { '.npmrc': 'script-shell=/bin/bash' }],
  ['python -m pytest', 'pytest reads ../conftest.py', { 'conftest.py': '' }],
  ['pytest', 'pytest reads ../pyproject.toml', { 'pyproject.toml': '[tool.pytest.ini_options]' }],
  [
    'npx prettier -c .',
    'prettier reads ../.editorconfig',
    { 'app/.editorconfig': '[*]', '.editorconfig': '[*.js]' },
  ],
  ['clang-format-18 a.c', 'reads ../.clang-format', { '.clang-format': '' }],
  [
    'clang-format a.c',
    'reads ../.clang-format',
    { '.clang-format': '', 'app/.clang-format': 'BasedOnStyle: InheritParentConfig' },
  ],
  [
    'mvn test',
    'mvn reads ../pom.xml',
    { 'pom.xml': pom('up'), 'app/pom.xml': `<parent>${named('up', '1')}</parent>` },
  ],
  [
    'mvn -o verify',
    'needs org.x:lib:1-SNAPSHOT',
    { ...SNAPSHOT, 'app/pom.xml': pom('a', needsLib('1-SNAPSHOT')) },
  ],
  [
    './mvnw test',
    'needs org.x:lib:2.0',
    { ...INSTALLED, 'app/pom.xml': pom('a', `<v>2.0</v>${needsLib('${v}')}`) },
  ],
  ['mvn test -pl sub', 'needs org.x:lib:1-SNAPSHOT', REACTOR],
  ['cd sub && mvn test', 'needs org.x:lib:1-SNAPSHOT', REACTOR],
  [
    './gradlew test',
    'needs org.x:lib:2.0',
    {
      ...INSTALLED,
      'app/settings.gradle': "include ':sub'",
      'app/sub/build.gradle': "mavenLocal()\napi 'org.x:lib:2.0'",
    },
  ],
  [
    'make old',
    '`git checkout` needs what git-lfs keeps',
    { ...LFS, 'app/Makefile': 'a:\nold:\n\tgit checkout HEAD~1 -- a.bin' },
  ],
  ['cargo test', 'ssh agent', { 'app/Cargo.toml': 'x = { git = "ssh://git@example.test/x" }' }],
  [
    'npm test',
    'ssh agent',
    { 'app/package.json': '{"dependencies": {"a": "1", "x": "git@example.test:x.git"}}' },
  ],
  [
    'uv run pytest',
    'ssh agent',
    { 'app/pyproject.toml': 'dependencies = ["x @ git+ssh://example.test/x"]' },
  ],
  ['make', 'ssh agent', { 'app/Makefile': 'a:\n\tgit clone git@example.test:x.git' }],
  [
    'go build',
    'ssh agent',
    {
      'app/go.mod': 'require example.test/x v1.0.0',
      'home/.config/go/env': 'GOPRIVATE=example.test/*',
      'home/.gitconfig': '[url "git@example.test:"]\n\tinsteadOf = https://example.test/',
    },
  ],
  [
    'go vet',
    'ssh agent',
    {
      'app/go.mod': 'require example.test/x v1.0.0',
      'home/Library/Application Support/go/env': 'GOPRIVATE=example.test/*',
      'home/.gitconfig': '[url "git@example.test:"]\n\tinsteadOf = https://example.test/',
    },
  ],
];

const FREE: readonly (readonly [line: string, why: string, files: Files])[] = [
  [
    'cargo test',
    'a mirror above',
    {
      '.cargo/config.toml':
        '[source.crates-io]\nreplace-with = "m"\n[source.m]\nregistry = "https://example.test"',
    },
  ],
  [
    'cargo test',
    'settings above that change no result',
    {
      '.cargo/config.toml':
        '[net]\noffline = true\n[build]\njobs = 2\n[alias]\nb = "build"\n[target.avr-none]\nlinker = "x"',
    },
  ],
  [
    'cargo test',
    'a work tree within its repository',
    {
      'Cargo.toml': '[workspace]',
      'app/Cargo.toml': '[workspace]',
      '.cargo/config.toml': FLAGS,
      'app/.cargo/config.toml': FLAGS,
    },
  ],
  ['cargo test', 'settings of another subcommand', { ...CRATE, 'rustfmt.toml': '' }],
  [
    'make',
    'a tool of another goal',
    { ...FLAGGED, ...LFS, 'app/Makefile': 'a:\n\tcc a.c\nb:\n\tcargo b; git checkout x' },
  ],
  [
    'make',
    'git that only reads',
    { ...LFS, 'app/Makefile': 'V := $(shell git describe)\na:\n\tgit status' },
  ],
  [
    'npm test',
    'stray files above',
    {
      'app/package.json': '{"repository": "git@example.test:x.git", "dependencies": {"x": "1"}}',
      'app/node_modules/x/a': '',
      'node_modules/x/a': '',
      'package.json': '{}',
      '.npmrc': 'fund=false',
      '.editorconfig': '',
    },
  ],
  ['pytest', 'settings of its own', { 'app/pytest.ini': '', 'pytest.ini': '', 'conftest.py': '' }],
  [
    'prettier -c .',
    'a root of its own',
    { 'app/.editorconfig': 'root = true', '.editorconfig': '[*]' },
  ],
  ['mvn verify', 'modules that it builds', REACTOR],
  ['mvn verify -pl sub -am', 'modules that it builds', REACTOR],
  [
    'mvn test',
    'a downloaded version, and another pom above',
    {
      ...INSTALLED,
      'pom.xml': pom('other'),
      'app/pom.xml': `<parent>${named('up', '1')}</parent>${needsLib('1.0')}`,
    },
  ],
  [
    'gradle test',
    'no mavenLocal',
    { ...INSTALLED, 'app/build.gradle': "// mavenLocal()\napi 'org.x:lib:2.0'" },
  ],
  [
    'make',
    'files that name each other',
    { 'app/Makefile': 'include Makefile\nA = $(A)$(A)\na: a\n\t$(A)\n\tmake a' },
  ],
  [
    'cargo test',
    'files that are no TOML',
    { '.cargo/config.toml': '[build\n\0', 'app/Cargo.toml': 'path = "\0"\npath = "."' },
  ],
];

describe('what tools read besides the project', () => {
  it('the search for what tools read counts no file of a folder that `--sync` sends along', async () => {
    const root = project(FLAGGED);
    const reader = new SmallFileReader();
    const command = { kind: 'line', line: 'cargo build' } as const;
    const calls = await callsOf(
      walkCommand(command, { scripts: () => null }).invocations,
      root,
      reader,
    );
    const place = { roots: [root, join(root, '../.cargo')], cwd: root };
    expect(
      await whatIsOutside(place, [], {
        calls,
        reader,
        env: {},
        machine: { os: 'linux', arch: 'x64' },
      }),
    ).toBeNull();
  });

  it.each(TIED)(
    'the search for what tools read keeps `%s` here: %s',
    async (line, reason, files) => {
      expect(await reasonFor(project(files), line)).toContain(reason);
    },
  );

  const targets = Array.from(
    { length: 20_000 },
    (_, at) => `t${at}: $(A)\n\t$(A) ${at}\n$(A): t${at}\n`,
  ).join('');
  it.runIf(thorough).each([
    ['cargo test', 'Cargo.toml', 'a\r'.repeat(400_000)],
    ['cargo test', 'Cargo.toml', 'a\u2028'.repeat(200_000)],
    ['cargo test', 'Cargo.toml', 'members = [\n'.repeat(80_000)],
    ['npm test', 'package.json', '"workspaces":["dependencies":{'.repeat(30_000)],
    ['mvn test', 'pom.xml', '<parent><!--'.repeat(80_000)],
    ['make', 'Makefile', `a${' '.repeat(4000)}b#:\n`.repeat(250)],
    ['make', 'Makefile', `a:\n${'\ta\n'.repeat(300_000)}`],
    ['make', 'Makefile', `A = ${'$(A) a '.repeat(100)}\n${targets}`],
  ])(
    'the search for what tools read gets through a large and odd file: `%s` with %s',
    async (line, name, text) => {
      expect(await reasonFor(project({ [`app/${name}`]: text }), line)).toBeNull();
    },
  );

  it.each(FREE)(
    'the search for what tools read lets `%s` go despite %s',
    async (line, _, files) => {
      expect(await reasonFor(project(files), line)).toBeNull();
    },
  );
});
