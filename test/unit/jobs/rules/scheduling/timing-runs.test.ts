import { expect, it } from 'vitest';
import { place } from '../../../../../src/jobs/rules/scheduling/placement.ts';
import { seededRandom } from '../../../../../src/util/random.ts';
import { candidate, historyOf, type Overrides, request, RULES, self } from './nodes.ts';

interface Case {
  readonly durationS?: number;
  readonly here?: Overrides;
  readonly slow?: Overrides;
}

/** Commands of this kind take 3 s here, and it is worth much to time the slower node. */
function chosenNode({ durationS = 3, here, slow }: Case): string | undefined {
  const history = {
    ...historyOf(durationS, { slow: 2 }),
    ofKind: { usualS: 3, longestS: 3, timedOn: [self().id] },
    worthOfTiming: () => 1000,
  };
  const nodes = [self(here), candidate('slow', slow)];
  const placement = place(request(), { nodes, rules: RULES, random: seededRandom(1), history });
  return placement.kind === 'candidates' ? placement.ordered[0]?.name : undefined;
}

it('a short command goes to a slower node that is in doubt', () => {
  expect(chosenNode({})).toBe('slow');
});

it('a command that is known to be long times no node, although others of its kind are short', () => {
  expect(chosenNode({ durationS: 300 })).toBe('here');
});

it('a node is not timed while another command of ours runs there', () => {
  expect(chosenNode({ slow: { node: { ownThreads: 1 } } })).toBe('here');
});

it('a node that spares overloaded nodes does not time them', () => {
  const here = { load: { keep_free: 'when_overloaded' } };
  expect(chosenNode({ here, slow: { load: { overloaded: true } } })).toBe('here');
});
