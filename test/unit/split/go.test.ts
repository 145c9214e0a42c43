import { describe, expect, it } from 'vitest';
import {
  defaultFlagsOf,
  goArgumentsOf,
  isOn,
} from '../../../src/split/suites/test-runners/go/arguments.ts';
import {
  casesOf,
  eventsOf,
  packageRunsOf,
} from '../../../src/split/suites/test-runners/go/events.ts';
import { go } from '../../../src/split/suites/test-runners/go/go.ts';

const callOf = (line: string) => ({ program: ['go'], args: line.split(' '), cwd: '/p', env: {} });

const casesIn = (events: readonly object[]) =>
  packageRunsOf(eventsOf(events.map((event) => JSON.stringify(event)).join('\n'))).flatMap(casesOf);

describe('the arguments of go test', () => {
  it.each([
    ['test -race --run X ./a ./b -count 1', ['./a', './b']],
    ['test ./... -update golden -v', ['./...']],
    ['test -update ./...', []],
    ['test ./a -args ./b', ['./a']],
    ['test ./a -v ./b', ['./a']],
    ['-C sub test -test.run X ./...', ['./...']],
  ])('the words `go %s` name the packages %j', (line, packages) => {
    expect(goArgumentsOf(line.split(' '))?.packages).toEqual(packages);
  });

  it.each(['run . test', 'help test', 'test -c', 'test ./... -list .', 'test -h'])(
    'the words `go %s` run no test',
    (line) => {
      expect(go.runsTests(callOf(line))).toBe(false);
    },
  );

  it('the arguments of go test include those of GOFLAGS, where a switch may be turned off', () => {
    const flags = defaultFlagsOf(`-v -failfast=false '-ldflags=-s -w'`);
    expect([isOn(flags, 'v'), isOn(flags, 'failfast'), flags[2]?.value]).toEqual([
      true,
      false,
      '-s -w',
    ]);
  });

  it('the arguments of go test stay in the line that runs one subtest, except for its filter and reports', () => {
    const test = {
      unit: 'm/a',
      file: 'm/a',
      name: 'TestA/x_(1)',
      status: 'failed',
      ms: 0,
      message: '',
    } as const;
    const words = go.wordsToRunAlone(
      callOf('-C sub test -tags db -json -run A ./... -update'),
      test,
    );
    expect(words.join(' ')).toBe(
      String.raw`go test -C sub m/a -run ^TestA$/^x_\(1\)$ -tags db -update`,
    );
  });
});

describe('the events of go test', () => {
  it('the events of go test count a test that never ends, and a package that does not build, as failed', () => {
    const cases = casesIn([
      { Action: 'run', Package: 'p', Test: 'TestWaits' },
      { Action: 'pause', Package: 'p', Test: 'TestWaits' },
      { Action: 'run', Package: 'p', Test: 'TestDies' },
      { Action: 'fail', Package: 'p' },
      { Action: 'build-output', ImportPath: 'q [q.test]', Output: 'undefined: x\n' },
      { Action: 'fail', Package: 'q', FailedBuild: 'q [q.test]' },
      { Action: 'skip', Package: 'r' },
    ]);
    expect(cases).toMatchObject([
      { name: 'TestWaits', status: 'skipped', isSkippedEverywhere: true },
      { name: 'TestDies', status: 'failed' },
      { unit: 'q', name: '', status: 'failed', message: 'undefined: x' },
    ]);
  });

  it('the events of go test count a test whose result is lost in its output as passed, if its package has passed', () => {
    const cases = casesIn([
      { Action: 'run', Package: 'p', Test: 'TestPrints' },
      {
        Action: 'output',
        Package: 'p',
        Test: 'TestPrints',
        Output: 'text--- PASS: TestPrints (0.00s)\n',
      },
      { Action: 'pass', Package: 'p' },
    ]);
    expect(cases).toMatchObject([{ name: 'TestPrints', status: 'passed' }]);
  });
});
