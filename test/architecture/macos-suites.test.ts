import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

/** Programs and options that macOS lacks, and fixtures that use them. */
const OF_LINUX =
  /\bstat -c|\bsetsid |\bsed -i |(?<!usr)\/bin\/(true|false)\b|\btouch -d|\bsha256sum\b|'-printf'|\btimeout \d|fixtures\/(rounds-mesh|same-line|played-project|unlike-machines)/;
/** These only read shell lines, or are not run without being asked for. */
const RUNS_NO_LINES =
  /^test\/(agents|architecture|unit\/(\w+\/rules|commands|agents|(jobs|sync)\/origin))\//;

const patternOf = (glob: string): RegExp =>
  new RegExp(
    `^${glob
      .replaceAll('.', '\\.')
      .replaceAll('*', '[^/]*')
      .replace(/!(\(.*\))/, '(?!$1\\.)[^/]*')}$`,
  );

const listed = JSON.parse(readFileSync('test/needs.json', 'utf8')) as Record<string, string[]>;

/** What `sign` finds in the test files that none of the globs names. */
function foundOutside(globs: readonly string[], sign: RegExp): string[] {
  const skipped = [RUNS_NO_LINES, ...globs.map(patternOf)];
  const files = readdirSync('test', { recursive: true, encoding: 'utf8' })
    .map((file) => `test/${file}`)
    .filter((file) => file.endsWith('.test.ts') && !skipped.some((pattern) => pattern.test(file)));
  expect(files.length).toBeGreaterThan(100);
  return files.flatMap(
    (file) => sign.exec(readFileSync(file, 'utf8'))?.[0].replace(/^/, `${file}: `) ?? [],
  );
}

it('the suites that macOS runs need no program of Linux: else list them in test/needs.json', () => {
  expect(foundOutside(Object.values(listed).flat(), OF_LINUX)).toEqual([]);
});

it('the suites that an ordinary user runs mount nothing: else list them in test/needs.json', () => {
  const ofRoot = ['mount namespaces', 'network namespaces'].flatMap((need) => listed[need] ?? []);
  expect(
    foundOutside(ofRoot, /fixtures\/(rounds-mesh|same-line|foreign-peer|netns|lan-pair)\.ts/),
  ).toEqual([]);
});
