import { describe, expect, it } from 'vitest';
import {
  defaultFlagsOf,
  goArgumentsOf,
  isOn,
} from '../../../src/split/suites/test-runners/go/arguments.ts';
import {
  countedCallOf,
  CountedOutput,
} from '../../../src/split/suites/test-runners/go/counted-run.ts';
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

describe('a call of go whose skips are counted', () => {
  const wordsOf = async (line: string, stdout = 'go1.26.3\n\n') => {
    const ask = () => Promise.resolve({ exitCode: 0, stdout, stderr: '' });
    return (await countedCallOf(callOf(line), { ask }))?.words.join(' ') ?? null;
  };

  it('a counted call of go gets -json before the flags of its tests', async () => {
    expect(await wordsOf('test -race ./... -update')).toBe('go test ./... -json -race -update');
  });

  it.each(['test -v ./...', 'test -json', 'test -bench .', 'test -c', 'run . test'])(
    'the skips of `go %s` are not counted by a catcher',
    async (line) => expect(await wordsOf(line)).toBeNull(),
  );

  it.each(['go1.19.4\n\n', 'go1.26.3\n-v\n', ''])(
    'a catcher counts no skips if go tells %j of its version and flags',
    async (settings) => expect(await wordsOf('test ./...', settings)).toBeNull(),
  );
});

describe('the output of go whose skips are counted', () => {
  const printing = (Package: string, Output: string, Test = '') => ({
    Action: 'output',
    Package,
    Test,
    Output,
  });

  function textsOf(events: readonly object[], namesPackages = true): string[] {
    const output = new CountedOutput({ namesPackages });
    return events.map((event) => output.take(JSON.stringify(event)).text);
  }

  it('a counted call prints each package once those before it have ended', () => {
    const ending = (id: string) => [printing(id, `ok ${id}\n`), { Action: 'pass', Package: id }];
    const starts = ['a', 'b', 'c'].map((Package) => ({ Action: 'start', Package }));
    const texts = textsOf([...starts, ...ending('b'), ...ending('a'), ...ending('c')]);
    expect(texts.filter(Boolean)).toEqual(['ok a\nok b\n', 'ok c\n']);
  });

  it('a counted call without packages prints at once what a test prints', () => {
    const events = [{ Action: 'run', Package: 'p', Test: 'T' }, printing('p', 'waits\n', 'T')];
    expect(textsOf(events, false)).toEqual(['', 'waits\n']);
  });

  it('a counted call prints the whole of a summary that takes several events', () => {
    const pieces = ['PASS\n', 'ok p coverage in a, ', 'b\n'].map((text) => printing('p', text));
    expect(textsOf([...pieces, { Action: 'pass', Package: 'p' }]).join('')).toBe(
      'ok p coverage in a, b\n',
    );
  });
});
