import { describe, expect, it } from 'vitest';
import { cargo } from '../../../src/split/suites/test-runners/cargo/cargo.ts';
import { outcomesIn } from '../../../src/split/suites/test-runners/cargo/report.ts';

const callOf = (line: string) => ({
  program: ['cargo'],
  args: line.split(' '),
  cwd: '/p',
  env: {},
});

const summary = ({ passed = 0, failed = 0, ignored = 0 }): string =>
  `test result: ok. ${passed} passed; ${failed} failed; ${ignored} ignored; 0 measured; 0 filtered out`;

describe('the arguments of cargo', () => {
  it.each([
    { line: '+nightly --color never test', runsTests: true },
    { line: 't -p test', runsTests: true },
    { line: 'test --no-run', runsTests: false },
    { line: 'test -- --list', runsTests: false },
    { line: 'build --test test', runsTests: false },
    { line: 'nextest run test', runsTests: false },
    { line: 'run -- test', runsTests: false },
  ])('whether `cargo $line` runs tests is $runsTests', ({ line, runsTests }) => {
    expect(cargo.runsTests(callOf(line))).toBe(runsTests);
  });

  it('the arguments of cargo keep toolchain, packages and features in the line that runs one test', () => {
    const selector = ['--lib', '--', '--exact', 'a::b'];
    const test = {
      unit: 'u',
      file: 'u',
      name: 'a::b',
      status: 'failed',
      ms: 0,
      message: '',
      selector,
    } as const;
    const words = cargo.wordsToRunAlone(
      callOf('+beta test --workspace --test x -F tls a:: -- --nocapture'),
      test,
    );
    expect(words.join(' ')).toBe('cargo +beta test --workspace -F tls --lib -- --exact a::b');
  });
});

describe("the output of Rust's test harness", () => {
  it("the output of Rust's test harness gives each test its own result, whatever a failed test has printed", () => {
    const output = `running 3 tests
test later ... ignored, slow
test dies - should panic ... ok
test bad ... FAILED

failures:

---- bad stdout ----
test inner ... ok
thread 'bad' (7) panicked at src/lib.rs:8:36:
too much

failures:
    bad

${summary({ passed: 1, failed: 1, ignored: 1 })}`;
    expect(outcomesIn(output)).toMatchObject([
      { name: 'dies', status: 'passed' },
      {
        name: 'bad',
        status: 'failed',
        message: expect.stringMatching(/^src\/lib\.rs:8:36: too much\n/),
      },
      { name: 'later', status: 'skipped' },
    ]);
  });

  it("the output of Rust's test harness gives the counts of each summary, also where it names no test", () => {
    const statuses = outcomesIn(
      `..i\n${summary({ passed: 2, ignored: 1 })}\n.\n${summary({ passed: 1 })}\n`,
    )?.map(({ status }) => status);
    expect(statuses).toEqual(['passed', 'passed', 'skipped', 'passed']);
  });

  it("the output of Rust's test harness gives no result for a program that has crashed", () => {
    expect(outcomesIn('running 2 tests\ntest first ... ok\n')).toBeNull();
  });
});
