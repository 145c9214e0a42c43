import { expect, test } from 'vitest';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { walkCommand } from '../../../../src/commands/rules/shell/command-walk.ts';
import { wordsWithoutTask } from '../../../../src/commands/rules/purpose.ts';

const SCRIPTS: Record<string, string> = {
  test: 'npm run native && node run.js',
  native: 'node-gyp rebuild',
  build: 'tsc',
  all: 'eslint . && vitest run',
  image: 'docker build .',
};
const classified = (line: string) =>
  classify(
    { kind: 'line', line },
    { lists: defaultClassLists, scripts: (name) => SCRIPTS[name] ?? null },
  );
const lines = (text: string): string[] => text.split(/\s*[;\n]\s*/);

test.each(
  lines(`make test; make -j 4 check CC=clang; make clean test; ninja -C out test; cargo test; cargo t; cargo clippy
    cargo +nightly nextest run; go vet ./...; go test ./...; swift test; ctest; meson test; bazel test //...; pytest -q
    python -m pytest; python3 test_app.py; node --test; npm test; npm run all; yarn lint:css; npx eslint .; tsc --noEmit
    ./run-tests.sh; sh scripts/test.sh; mvn clean verify; ./gradlew :app:testDebugUnitTest; cd sub && nice make check | tail
    make fmt; make mypy; just format; nx run web:test; scripts/test`),
)('%s is a check', (line) => {
  expect(classified(line).purpose).toBe('check');
});

test.each(
  lines(`make; make -j4; make all test; make clean; make build-tests; gcc -c test.c; aarch64-linux-gnu-gcc x.c; cmake -B build
    cmake --build build; ninja; cargo build --release; cargo clean; go build ./...; swift build; xcodebuild; ./configure
    ./build.sh; npm run native; make && make test; meson compile -C out; zig build`),
)('%s is a build', (line) => {
  expect(classified(line).purpose).toBe('build');
});

test.each(
  lines(`npm run build; tsc; vite build; tar czf test.tgz test; gzip test; cargo run; cargo bench; hyperfine ./a; ls test
    pytest && ./report; git commit -m test; mvn package; python train.py`),
)('%s is neither a check nor a build', (line) => {
  expect(classified(line).purpose).toBe('other');
});

test.each([
  { line: 'docker build -t app .', tools: ['docker'], makesImages: true },
  { line: 'docker --context x compose up -d', tools: ['docker'], makesImages: true },
  { line: 'podman run --rm app make build', tools: ['podman'], makesImages: false },
  { line: 'npm run image && podman ps', tools: ['docker', 'podman'], makesImages: true },
  { line: './docker build', tools: [], makesImages: true },
  { line: 'sudo docker ps', tools: ['docker'], makesImages: false },
])('$line uses containers', ({ line, ...containers }) => {
  expect(classified(line).containers).toMatchObject(containers);
});

test.each([
  ['cargo build --target-dir build', 'cargo --target-dir build'],
  ['npm run build', 'npm run'],
  ['docker build build', 'docker build'],
  ['docker compose build', 'docker compose'],
  ['cmake --build build', 'cmake --build build'],
])('without the word that names its task, `%s` is `%s`', (line, words) => {
  const { invocations } = walkCommand({ kind: 'line', line }, { scripts: () => null });
  expect(invocations.flatMap(wordsWithoutTask).join(' ')).toBe(words);
});

test.each(['make docker', 'echo docker build'])('%s uses no containers', (line) => {
  expect(classified(line).containers).toBeNull();
});
