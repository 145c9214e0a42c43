import { expect, it } from 'vitest';
import { planPassingSuite, suiteNodeOf } from '../../fixtures/planned-suite.ts';

function whyWhole(costsMs: Readonly<Record<string, number>>, speedThere: number) {
  const nodes = [
    suiteNodeOf('here', { isSpeedMeasured: true }),
    suiteNodeOf('there', { isSpeedMeasured: true, expectedSpeed: speedThere }),
  ];
  const earlierRuns = {
    costs_ms: Object.entries(costsMs),
    longest_ms: Math.max(...Object.values(costsMs)),
  };
  return planPassingSuite(Object.keys(costsMs), nodes, earlierRuns).plan.single?.why;
}

it.each([
  { costsMs: { a: 500, b: 500 }, speedThere: 1, why: 'too short to gain' },
  { costsMs: { a: 500, slow: 60_000 }, speedThere: 1, why: 'most of it for slow, which no split' },
  { costsMs: { a: 9000, b: 9000 }, speedThere: 0.1, why: 'the other nodes are too slow' },
])('a suite that gains nothing from a split is told "$why"', ({ costsMs, speedThere, why }) => {
  expect(whyWhole(costsMs, speedThere)).toContain(why);
});
