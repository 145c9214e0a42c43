import { expect, it } from 'vitest';
import type { Row } from '../../../src/web/api-types.ts';
import { withSplitRuns } from '../../../src/web/page/mesh.ts';

const PLAIN: Row = {
  id: 'make',
  command: 'make',
  origin: 'o',
  originName: 'desk',
  node: null,
  nodeName: 'desk',
  project: '/p',
  result: 'ok',
  text: 'exit 0',
  submittedMs: 1,
  startMs: 1,
  endMs: 2,
};
const split = { run: 'run', command: 'npm test' };
const ROWS: Row[] = [
  { ...PLAIN, id: 'second', split, nodeName: 'tower', submittedMs: 5, endMs: 9 },
  PLAIN,
  { ...PLAIN, id: 'first', split, result: 'failed', text: 'exit 1' },
];

it('the page shows a split run as one row', () => {
  const whole = {
    command: 'npm test',
    nodeName: 'desk, tower',
    result: 'failed',
    text: 'exit 1',
    startMs: 1,
    endMs: 9,
  };
  expect(withSplitRuns(ROWS, new Set())).toMatchObject([whole, PLAIN]);
});

it('the row of a split run opens into its parts', () => {
  expect(withSplitRuns(ROWS, new Set(['run'])).map(({ id }) => id)).toEqual([
    'run',
    'first',
    'second',
    'make',
  ]);
});
