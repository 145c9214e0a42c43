import { expect, it } from 'vitest';
import { isTooShortToSend } from '../../../../src/jobs/origin/preparation/short-commands.ts';
import type { NodeProbe } from '../../../../src/platform/machine/system-probe.ts';
import type { JobSpec } from '../../../../src/protocol/jobs/job-spec.ts';
import type { JobId } from '../../../../src/util/ids.ts';
import { lineSpec, NOT_REQUIRED } from '../../../fixtures/plain-spec.ts';

const USUAL = {
  usualS: 0.02 as number | null,
  longestS: 0.03 as number | null,
  jobClass: 'heavy' as 'heavy' | 'other',
  slotsFree: 1,
  isOverloaded: false,
  hasTool: true,
  hasProductsElsewhere: false,
  spec: {} as Partial<JobSpec>,
};

function stays(differences: Partial<typeof USUAL>): Promise<boolean> {
  const facts = { ...USUAL, ...differences };
  const spec = lineSpec('make', { target: { kind: 'bash' }, ...facts.spec });
  return isTooShortToSend(
    spec,
    { class: facts.jobClass, tools: ['make'] },
    {
      probe: { hasTool: async () => facts.hasTool } as unknown as NodeProbe,
      projects: { hasProductsElsewhere: () => facts.hasProductsElsewhere },
      history: { estimate: () => facts.usualS, longestS: () => facts.longestS },
      ownLoad: () => ({ slots_free: facts.slotsFree, overloaded: facts.isOverloaded }),
    },
  );
}

it.each([
  ['it has always been short', {}],
  ['it has always been short, and this node is overloaded', { isOverloaded: true }],
  ['it is usually short, and this node is calm', { longestS: 60 }],
])('a build stays here without a scan if %s', async (_, differences) => {
  expect(await stays(differences)).toBe(true);
});

it.each<[string, Partial<typeof USUAL>]>([
  ['it has never run', { usualS: null }],
  ['it usually takes a second', { usualS: 1 }],
  ['it has once been long, and this node is overloaded', { longestS: 60, isOverloaded: true }],
  [
    'it has run only once or twice, and this node is overloaded',
    { longestS: null, isOverloaded: true },
  ],
  ['it is not heavy, and this node is overloaded', { jobClass: 'other', isOverloaded: true }],
  ['this node has no free slot', { slotsFree: 0 }],
  ['this node lacks its tool', { hasTool: false }],
  ['the newest products are on another node', { hasProductsElsewhere: true }],
  ['the user has asked for the best node', { spec: { target: { kind: 'any' } } }],
  ['it requires something of its node', { spec: { requires: { ...NOT_REQUIRED, cpus: 8 } } }],
  ['it is an item of a batch', { spec: { batch: '01ARZ3NDEKZZZZZZZZZZZZZZZZ' as JobId } }],
])('a command is examined like any other if %s', async (_, differences) => {
  expect(await stays(differences)).toBe(false);
});
