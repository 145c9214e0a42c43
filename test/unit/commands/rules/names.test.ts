import { expect, test } from 'vitest';
import { defaultClassLists } from '../../../../src/commands/rules/classes/class-lists.ts';
import { classify } from '../../../../src/commands/rules/classify.ts';

const SCRIPTS: Readonly<Record<string, string>> = {
  build: 'rimraf dist && nest build',
  'build:dev': 'node make.js',
  test: './scripts/test',
  lint: 'grep -L licence src/*',
  clean: 'wipe dist',
  docs: 'docsify .',
  release: 'npm run build && node ship.js',
  'release:test': 'node ship.js',
  'build-and-deploy': 'node all.js',
  'build-watch': 'node make.js',
  'test:e2e:ui': 'node e2e.js',
  'test:upload': 'jest upload',
  'test-server': 'node fake-api.js',
  'test:server': 'jest server',
  'build:server': 'node make.js',
  'start:dev': 'nest start',
  'migration:run': 'node orm.js',
  compile: 'node make.js --watch',
  check: 'node check.js && git push',
};
const classified = (line: string) =>
  classify(
    { kind: 'line', line },
    { lists: defaultClassLists, scripts: (name) => SCRIPTS[name] ?? null },
  );

test.each([
  'npm run build',
  'npm run build:dev',
  'npm test',
  'npm run lint',
  'npm run test:upload',
  'npm run test:server',
  'npm run build:server',
  'npx nest build',
  'node scripts/build.js',
  'python3 -u test/run-tests.py',
  'scripts/test',
  'bin/test test/server_test.rb',
  './test.sh',
  './build.sh --release',
  'bash script/test',
  'uv run bash scripts/lint.sh',
  'just shellcheck',
])('`%s` says check or build, so it is heavy and may run twice', (line) => {
  expect(classified(line)).toMatchObject({ class: 'heavy', rerun: 'harmless' });
});

test.each([
  'npm run release',
  'npm run release:test',
  'npm run build-and-deploy',
  'npm run build-watch',
  'npm run test:e2e:ui',
  'npm run start:dev',
  'npm run migration:run',
  'npm run compile',
  'npm run check',
  'npm run build -- --watch',
  'pnpm -r build:dev',
  'nx test cart --watch',
  'nx run products:build --watch',
  './test.sh --watch',
  'node scripts/release.js',
  'scripts/install',
])('`%s` says or shows more than a check or a build, and is bound', (line) => {
  expect(classified(line).class).toBe('bound');
});

test.each([
  './build-and-notify.sh',
  './build_push.sh',
  './build.sh deploy',
  'node build',
  'node test-server.js',
  'node dist/bundle.js',
  'python infer.py',
  'python seed.py',
  'scripts/sync',
  './reset',
])('nothing is known of `%s`, so it never runs twice', (line) => {
  expect(classified(line)).toMatchObject({
    class: 'other',
    rerun: expect.not.stringMatching('harmless'),
  });
});

test.each(['npm run docs', 'npm run clean', 'npm run test-server'])(
  'the name of `%s` does not make it heavy',
  (line) => {
    expect(classified(line).class).toBe('other');
  },
);

test('a target of CMake that says `run` anywhere is no known build', () => {
  expect(classified('cmake --build build --target app_run').rerun).not.toBe('harmless');
});

test.each(['test -f a', '/usr/bin/test -f a', '.venv/bin/pip list'])('`%s` is light', (line) => {
  expect(classified(line).class).toBe('light');
});

test('a file with the name of a utility does not take its words as that utility does', () => {
  const paths = classified('scripts/hash /etc/app').files.map(({ path }) => path);
  expect(paths).toContain('/etc/app');
});

test('a file with the name of a builtin does not change the shell', () => {
  expect(classified('./source x; make').tools).toEqual(['make']);
});
