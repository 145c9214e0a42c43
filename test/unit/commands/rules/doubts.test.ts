import { expect, it } from 'vitest';
import {
  amongOtherJobs,
  type Doubt,
  type DoubtedJob,
  type DoubtKind,
  judgeDoubts,
} from '../../../../src/commands/rules/doubts.ts';

const BUILD: DoubtedJob = {
  isCheck: false,
  isLive: false,
  accepts: [],
  isNodeChosen: true,
  mayRunAgain: () => true,
};
const JOBS = {
  'a build': BUILD,
  'a named build': { ...BUILD, isNodeChosen: false },
  'a build with --out': { ...BUILD, accepts: ['--out'] },
  'a script': { ...BUILD, mayRunAgain: () => false },
  'a check': { ...BUILD, isCheck: true },
  'a check that only another node can run': { ...BUILD, isCheck: true, mayRunAgain: () => false },
  'a shell': { ...BUILD, isLive: true },
} satisfies Record<string, DoubtedJob>;

const doubtsOf = (...kinds: DoubtKind[]): Doubt[] => kinds.map((kind) => ({ kind, text: kind }));
const followsOf = (doubts: readonly Doubt[], job: DoubtedJob): string =>
  judgeDoubts(doubts, job)?.follows ?? 'exit 0';

it.each<[keyof typeof JOBS, DoubtKind[], string]>([
  ['a build', ['only informs'], 'exit 0'],
  ['a build', ['unfit build'], 'second try'],
  ['a build', ['conflict'], 'exit 125'],
  ['a build', ['unfit build', 'conflict'], 'exit 125'],
  ['a named build', ['unfit build'], 'exit 125'],
  ['a build with --out', ['unfit build'], 'exit 0'],
  ['a build with --out', ['conflict'], 'exit 125'],
  ['a script', ['held change'], 'exit 125'],
  ['a check', ['conflict'], 'exit 0'],
  ['a check', ['held change'], 'second try'],
  ['a check', ['held change', 'conflict'], 'exit 0'],
  ['a check that only another node can run', ['held change'], 'exit 0'],
  ['a shell', ['conflict'], 'exit 0'],
])('%s with the doubts %j gets: %s', (job, kinds, follows) => {
  expect(followsOf(doubtsOf(...kinds), JOBS[job])).toBe(follows);
});

it("a conflict that may be another job's fails no build", () => {
  expect(followsOf(amongOtherJobs(doubtsOf('conflict'), true), BUILD)).toBe('exit 0');
});

it("a conflict that may be another job's still bars a second try", () => {
  const doubts = amongOtherJobs(doubtsOf('conflict', 'unfit build'), true);
  expect(judgeDoubts(doubts, BUILD)).toMatchObject({
    follows: 'exit 125',
    doubt: { kind: 'unfit build' },
  });
});
