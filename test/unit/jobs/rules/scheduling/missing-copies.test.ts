import { expect, test } from 'vitest';
import {
  NEUTRAL_TERMS,
  type WorkspaceTerms,
} from '../../../../../src/commands/rules/placement-request.ts';
import type { Candidate } from '../../../../../src/jobs/rules/scheduling/candidate.ts';
import type { CopyRequest, JobTerms } from '../../../../../src/jobs/rules/scheduling/origin-job.ts';
import { candidate, historyOf, idOf, type request, self } from './nodes.ts';
import { FULL, jobId, OriginWorld } from './origin-world.ts';

const MB = 1e6;

/** Unless a case says otherwise, a command takes 8 s here, 4 s elsewhere, and 8 s to be sent. */
interface Case {
  readonly hereS?: number;
  readonly slownessThere?: number;
  readonly others?: readonly Candidate[];
  readonly workspace?: Partial<WorkspaceTerms>;
  readonly asked?: Parameters<typeof request>[0];
  readonly terms?: Partial<JobTerms>;
}

/** Submits a job, and lets the node that is asked grant its slot. */
function placed({ hereS = 8, slownessThere = 0.5, others, workspace, asked, terms }: Case = {}) {
  const nodes = others ?? [candidate('beta')];
  const slowness = Object.fromEntries(nodes.map(({ name }) => [name, slownessThere]));
  const world = new OriginWorld([self(), ...nodes], {
    historyOf: () => historyOf(hereS, slowness),
  });
  const unsent = { ...NEUTRAL_TERMS, bytesTo: () => 200 * MB, lacksCopy: () => true };
  const job = world.submit(1, terms, { workspace: { ...unsent, ...workspace }, ...asked });
  const [node = ''] = world.asked().map((text) => text.replace('1@', ''));
  world.grant(node, job);

  const copies = world.effects.flatMap((effect): readonly CopyRequest[] =>
    effect.kind === 'send_ahead' ? effect.copies : [],
  );
  return { world, node, copies, route: world.origin.statusOf(job, world.nowMs)?.route };
}

test('the route says that a command stays here because a node that is twice as fast has no copy', () => {
  expect(placed().route).toBe(
    'Runs locally: beta, which would be faster, has no copy of the project yet',
  );
});

test('a command goes to a node that is twice as fast once that has the copy', () => {
  expect(placed({ workspace: { bytesTo: () => 0, lacksCopy: () => false } }).node).toBe('beta');
});

test('a command goes to a node that copies most files quickly from another work tree', () => {
  const siblingCopyOn = () => ({ bytes: 195 * MB, bytesPerS: 200 * MB });
  expect(placed({ workspace: { siblingCopyOn } }).node).toBe('beta');
});

test('a node that would copy slowly from another work tree gets its copy ahead', () => {
  const siblingCopyOn = () => ({ bytes: 195 * MB, bytesPerS: 20 * MB });
  expect(placed({ workspace: { siblingCopyOn } }).copies).toMatchObject([{ node: idOf('beta') }]);
});

test('the copy is ordered after the start of the command that stays', () => {
  const { effects } = placed().world;
  expect(effects.slice(-2)).toMatchObject([
    { kind: 'start', job: jobId(1) },
    { kind: 'send_ahead', job: jobId(1), copies: [{ node: idOf('beta') }] },
  ]);
});

test('the nodes that may get the copy come in the order of their estimates', () => {
  const others = [candidate('beta', { node: { bytesPerS: 5 * MB } }), candidate('gamma')];
  expect(placed({ others }).copies.map(({ name }) => name)).toEqual(['gamma', 'beta']);
});

test('the node that gets a copy is asked about the command, but to keep nothing that another job could need', () => {
  const asked = { locks: ['db'], memoryPeakBytes: MB, requires: { cpus: 2, memory_bytes: MB } };
  const [copy] = placed({ asked }).copies;

  expect(copy?.reserve).toMatchObject({
    command: { kind: 'line', line: 'make' },
    explicit: false,
    workspace: true,
    slotless: true,
    requires: { cpus: null, memory_bytes: null },
  });
  expect(copy?.reserve).not.toHaveProperty('locks');
  expect(copy?.reserve).not.toHaveProperty('memory_peak_bytes');
});

const beta = (overrides: Parameters<typeof candidate>[1]): Case => ({
  others: [candidate('beta', overrides)],
});

test.each<Case & { readonly when: string }>([
  { when: 'the other node is hardly faster', slownessThere: 0.9 },
  { when: 'the command is known to be short', hereS: 0.9, slownessThere: 0.1 },
  { when: 'the copy takes under a second', hereS: 2, workspace: { bytesTo: () => 20 * MB } },
  { when: 'the other node only lacks changes', workspace: { lacksCopy: () => false } },
  { when: 'the user has asked for this node', asked: { target: { kind: 'local' } } },
  { when: 'the user has named this node', asked: { target: { kind: 'node', node: 'here' } } },
  { when: 'the command is bound to this node', asked: { jobClass: 'bound' } },
  { when: 'a secret is undecided', asked: { reasonToStay: { kind: 'secret file', text: '.env' } } },
  {
    when: 'ignored files are too large',
    workspace: { whyAvoided: () => ({ text: 'data is too large' }) },
  },
  { when: 'the other node is overloaded', ...beta({ load: { overloaded: true } }) },
  { when: 'the other node has no free slot', ...beta({ load: FULL }), hereS: 1.5 },
  { when: 'the other node is drained', ...beta({ load: { draining: true } }) },
  { when: 'the other node has another platform', ...beta({ facts: { os: 'darwin' } }) },
  { when: 'the other node takes no jobs of this one', ...beta({ node: { acceptsOurs: false } }) },
  { when: 'the job is an item of a batch', terms: { isOfBatch: true } },
  { when: 'another job has submitted it', terms: { parent: jobId(9) } },
])('a command stays here, and no copy is sent, when $when', (given) => {
  expect(placed(given)).toMatchObject({ node: 'here', copies: [] });
});

test('no copy is ordered when the command goes to a node that has one', () => {
  const workspace = {
    bytesTo: (node: string) => (node === idOf('gamma') ? 0 : 200 * MB),
    lacksCopy: (node: string) => node !== idOf('gamma'),
  };
  const others = [candidate('beta'), candidate('gamma')];
  expect(placed({ others, workspace })).toMatchObject({ node: 'gamma', copies: [] });
});
