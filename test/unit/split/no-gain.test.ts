import { expect, it } from 'vitest';
import { KnownHere } from '../../../src/split/suites/known-here.ts';
import type { Node } from '../../../src/split/suites/lanes.ts';
import { planOf } from '../../../src/split/suites/plan.ts';
import { reportOfCases, type Suite } from '../../../src/split/suites/test-runner.ts';

const nodeOf = (name: string, expected: number): Node => ({
  id: name,
  name,
  isHere: name === 'here',
  width: 1,
  expected,
  isSpeedMeasured: true,
  readyMs: 0,
  lackedBuilds: [],
  part: null,
  done: [],
});

function whyWhole(costsMs: Readonly<Record<string, number>>, speedThere: number) {
  const suite: Suite = {
    noun: 'file',
    units: Object.keys(costsMs).map((id) => ({ id })),
    isParallel: false,
    settings: '',
    partLine: () => '',
    read: () => reportOfCases([]),
  };
  const history = {
    costs_ms: Object.entries(costsMs),
    longest_ms: Math.max(...Object.values(costsMs)),
    speeds: {},
    failed: [],
    seen_here: [],
  };
  const call = { program: [], args: [], cwd: '/', env: {} };
  return planOf({
    suite,
    history,
    cwd: '/',
    nodes: [nodeOf('here', 1), nodeOf('there', speedThere)],
    known: new KnownHere(call, suite, history, null),
    tries: { keepsHere: () => false },
    listingMs: 0,
    holdsLock: false,
    route: '',
  }).single?.why;
}

it.each([
  { costsMs: { a: 500, b: 500 }, speedThere: 1, why: 'too short to gain' },
  { costsMs: { a: 500, slow: 60_000 }, speedThere: 1, why: 'most of it for slow, which no split' },
  { costsMs: { a: 9000, b: 9000 }, speedThere: 0.1, why: 'the other nodes are too slow' },
])('a suite that gains nothing from a split is told "$why"', ({ costsMs, speedThere, why }) => {
  expect(whyWhole(costsMs, speedThere)).toContain(why);
});
