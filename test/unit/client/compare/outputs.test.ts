import { expect, it } from 'vitest';
import { linesOnlyIn, testsIn } from '../../../../src/client/compare/outputs.ts';

it.each([
  {
    runner: 'vitest',
    output: ' Test Files  2 passed (2)\n      Tests  412 passed | 3 skipped (415)\n',
    tests: { passed: 412, failed: null, skipped: 3 },
  },
  {
    runner: 'cargo test',
    output:
      'test result: ok. 5 passed; 0 failed; 1 ignored;\ntest result: ok. 2 passed; 0 failed; 0 ignored;\n',
    tests: { passed: 7, failed: 0, skipped: 1 },
  },
  {
    runner: 'pytest',
    output: '===== 1 failed, 8 passed in 0.12s =====\n',
    tests: { passed: 8, failed: 1, skipped: 0 },
  },
  { runner: 'a program without a summary', output: '3 passed the gate\n', tests: null },
])('a comparison counts the tests of $runner', ({ output, tests }) => {
  expect(testsIn(output)).toEqual(tests);
});

it('outputs do not part over times, temporary folders or the order of lines', () => {
  const here = 'a took 12 ms\nwrote /tmp/x1y/out\nb is fine\n';
  const there = 'b is skipped\nwrote /tmp/zq/out\na took 1.5 s\n';
  expect(linesOnlyIn(there, here)).toEqual(['b is skipped']);
});
