/** This file imports plain JavaScript, so tsconfig.json leaves it out. */
import { expect, it } from 'vitest';
import { figure, rowsBeside } from '../../scripts/bench/report.mjs';

const OURS = ['a suite', figure(10, '10 s'), figure(20, '20 s')];

it('the benchmark shows a figure alone if the other build has not measured it', () => {
  const [row] = rowsBeside([OURS], [['a suite', figure(20, '20 s')]]);
  expect(row.map(String)).toEqual(['a suite', '10 s (20 s; -50%)', '20 s']);
});

it("the benchmark shows the other build's row if that has no figure at all", () => {
  const [, row] = rowsBeside([OURS], [['a suite', 'not measured']]);
  expect(row).toEqual(['the other build: a suite', 'not measured']);
});
