import { describe, expect, it } from 'vitest';
import { classify } from '../../../../src/commands/rules/classify.ts';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';

const SCRIPTS: Readonly<Record<string, string>> = {
  test: 'node run-tests.js',
  build: 'rm -rf dist && tsc',
  ts: 'tsc --noEmit',
  bump: 'node bump.js',
  ci: 'npm run bump && npm test',
  check: 'make migrate',
};
const classified = (line: string) =>
  classify(
    { kind: 'line', line },
    { lists: defaultClassLists, scripts: (name) => SCRIPTS[name] ?? null },
  );

describe('checks and builds', () => {
  it.each([
    'pytest -x',
    'python -m pytest',
    'source .venv/bin/activate && pytest -q 2>&1 | tail',
    'cargo nextest run',
    'go build ./...',
    'gcc -c a.c',
    'npx eslint .',
    'make',
    'make -j $(nproc) CC=clang',
    'make -sC sub clean all',
    'make test-api 2>&1 | tee log',
    'make mypy > log',
    'mkdir -p build && cd build && cmake .. && cmake --build . --target all',
    'just test tests/a.py',
    './gradlew :app:assembleRelease spotlessCheck',
    'mvn -q clean verify',
    'sbt "clean; testOnly a.B"',
    'tox -e py312,lint -- -k slow',
    'nox -s tests',
    'turbo run build --filter web',
    'turbo --filter www build',
    'gradle app:lintDebug',
    'run-s test build',
    'nx run-many -t test',
    'bazel test //...',
    'npm test',
    'npm run build',
    'npm run ts',
    'pnpm -r test',
  ])('`%s` is known to be a check or a build', (line) => {
    expect(classified(line).rerun).toBe('harmless');
  });

  it.each([
    'ls',
    './script.sh',
    'source setup.sh && pytest',
    'python train.py',
    'tar czf a.tgz src',
    'ffmpeg -i a.mov a.mp4',
    'make migrate',
    'make -k test bump',
    'make reset-all',
    'make docs-deploy',
    'make build-and-push',
    'make $TASK',
    'echo bump | xargs make',
    'just test bump',
    'rake db:test:load',
    'mvn versions:set',
    'gradle compileAndRun',
    'tox -ebump',
    'cmake --build . -t deploy',
    'bazel run //:tool',
    'cargo xtask bump',
    'make test >> log',
    'make test | tee -a log',
    'rm -rf data && make test',
    'sed -i s/a/aa/ a.c; make',
    'make test && git push',
    'make test; ./notify',
    'npm run bump',
    'npm run ci',
    'npm run check',
  ])('`%s` is not known to be only a check or a build', (line) => {
    expect(classified(line).rerun).not.toBe('harmless');
  });
});
