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
    { line: 'test -race --run X ./a ./b -count 1', packages: ['./a', './b'] },
    { line: 'test ./... -update golden -v', packages: ['./...'] },
    { line: 'test -update ./...', packages: [] },
    { line: 'test ./a -args ./b', packages: ['./a'] },
    { line: 'test ./a -v ./b', packages: ['./a'] },
    { line: '-C sub test -test.run X ./...', packages: ['./...'] },
  ])('the words `go $line` name the packages $packages', ({ line, packages }) => {
    expect(goArgumentsOf(line.split(' '))?.packages).toEqual(packages);
  });

  it.each(['run . test', 'help test', 'test -c', 'test ./... -list .', 'test -h'])(
    'the words `go %s` run no test',
    (line) => {
      expect(go.runsTests(callOf(line))).toBe(false);
    },
  );

  const GOFLAGS = `-v -failfast=false '-ldflags=-s -w'`;

  it.each([
    { name: 'v', isSet: true },
    { name: 'failfast', isSet: false },
  ])('whether GOFLAGS turns on the switch $name is $isSet', ({ name, isSet }) => {
    expect(isOn(defaultFlagsOf(GOFLAGS), name)).toBe(isSet);
  });

  it('a quoted flag in GOFLAGS keeps the blank in its value', () => {
    expect(defaultFlagsOf(GOFLAGS)[2]).toMatchObject({ name: 'ldflags', value: '-s -w' });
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
  it('the events of go test blame a failed package on the test that never ends, not on one that waits', () => {
    const cases = casesIn([
      { Action: 'run', Package: 'p', Test: 'TestWaits' },
      { Action: 'pause', Package: 'p', Test: 'TestWaits' },
      { Action: 'run', Package: 'p', Test: 'TestDies' },
      { Action: 'fail', Package: 'p' },
    ]);
    expect(cases).toMatchObject([
      { name: 'TestWaits', status: 'skipped', isSkippedEverywhere: true },
      { name: 'TestDies', status: 'failed' },
    ]);
  });

  it('the events of go test count a package that does not build as failed', () => {
    const cases = casesIn([
      { Action: 'build-output', ImportPath: 'q [q.test]', Output: 'undefined: x\n' },
      { Action: 'fail', Package: 'q', FailedBuild: 'q [q.test]' },
    ]);
    expect(cases).toMatchObject([
      { unit: 'q', name: '', status: 'failed', message: 'undefined: x' },
    ]);
  });

  it('the events of go test count nothing for a package without tests', () => {
    expect(casesIn([{ Action: 'skip', Package: 'r' }])).toEqual([]);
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
