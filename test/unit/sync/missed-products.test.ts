import { expect, it, vi } from 'vitest';
import { noteUnfitBuilds } from '../../../src/sync/round/notices/missed-products.ts';

const SINCE_MS = 1_000_000;
const SKEW_MS = 60_000;

it.each([
  { top: 'coverage', age: 'old', isLost: false },
  { top: 'coverage', age: 'new', isLost: true },
  { top: 'dist', age: 'old', isLost: true },
])('whether a wrong clock makes a build lose its $age $top: $isLost', ({ top, age, isLost }) => {
  const path = `${top}/index.html`;
  const timeUs = (SINCE_MS + SKEW_MS + (age === 'old' ? -5000 : 5000)) * 1000;
  const there = new Map([[path, { kind: 'file', timeUs, top }]]);
  const situation = {
    jobs: [{ purpose: 'build', wantsBuildHere: true, awaitsProducts: true, sinceMs: SINCE_MS }],
    states: { there, overBudget: [{ paths: [path] }], ignoredRootOf: () => top },
    scans: { skewMs: SKEW_MS },
  };
  const report = { doubts: new Map<string, string>(), notify: vi.fn() };

  noteUnfitBuilds({ request: { nodeName: 'tower' }, report } as never, situation as never, [
    { path: top, why: 'over budget', files: 1, bytes: 1 },
  ]);

  expect(report.doubts.has('clocks apart')).toBe(isLost);
});
