import { expect, it } from 'vitest';
import {
  compareRuns,
  type Difference,
  type Run,
} from '../../../../src/jobs/verdict/compare-runs.ts';

const RUN: Run = {
  exitCode: 0,
  tests: { passed: 4, skipped: 1 },
  sources: new Map([['version.h', 'a']]),
};

it.each<[string, Partial<Run>, Difference[]]>([
  ['nothing', {}, []],
  ['only whether its output was read', { tests: undefined }, []],
  ['its exit code', { exitCode: 2 }, [{ kind: 'exit code', first: 0, second: 2 }]],
  [
    'a count',
    { tests: { passed: 4, skipped: 3 } },
    [{ kind: 'tests', count: 'skipped', first: 1, second: 3 }],
  ],
  [
    'a missing count',
    { tests: { skipped: 1 } },
    [{ kind: 'tests', count: 'passed', first: 4, second: null }],
  ],
  [
    'a source',
    { sources: new Map([['version.h', 'b']]) },
    [{ kind: 'source', path: 'version.h', first: 'a', second: 'b' }],
  ],
  [
    'a further source',
    { sources: new Map([...RUN.sources, ['new.c', 'b']]) },
    [{ kind: 'source', path: 'new.c', first: null, second: 'b' }],
  ],
])('two runs are compared, of which the second differs in %s', (_, changed, differences) => {
  expect(compareRuns(RUN, { ...RUN, ...changed })).toEqual(differences);
});
