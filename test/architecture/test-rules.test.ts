/** The rules of CONTRIBUTING.md for the tests themselves. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';

const THIS_FILE = 'architecture/test-rules.test.ts';
const FILES = readdirSync('test', { recursive: true, encoding: 'utf8' }).filter(
  (file) => /\.(?:ts|mjs|cjs)$/.test(file) && file !== THIS_FILE,
);

const filesWith = (pattern: RegExp): string[] =>
  FILES.filter((file) => pattern.test(readFileSync(`test/${file}`, 'utf8')));

it('only one fixture can ask whether the tests run under --soak', () => {
  expect(filesWith(/MESHWORK_SOAK/)).toEqual(['fixtures/soak.ts']);
});

it('no test is chosen by a size, so none runs only under --soak', () => {
  expect(filesWith(/(?:runIf|skipIf|slice)\([^)]*\bsized\(/)).toEqual([]);
});

it('no test draws a random number that does not derive from the seed of the run', () => {
  expect(filesWith(/Math\.random|\brandomInt\(|seed(?: =|:) Date\.now/i)).toEqual([]);
});

// What earlier files have left running in a shared process sets its next timer on the fake clock.
it('only a file with a process of its own counts timers, or lets them decide how far the clock moves', () => {
  const files = filesWith(/\.(?:runAllTimers|runOnlyPendingTimersAsync|getTimerCount)/);
  expect(files.filter((file) => !file.endsWith('.alone.test.ts'))).toEqual([]);
});
