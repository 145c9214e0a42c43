import { expect, test } from 'vitest';
import { NEUTRAL_TERMS } from '../../../../src/commands/rules/placement-request.ts';
import { sendAheadOfJob, sendAheadOfSession } from '../../../../src/jobs/origin/send-ahead.ts';
import type { SharedState } from '../../../../src/jobs/origin/shared-state.ts';
import { Origin } from '../../../../src/jobs/rules/scheduling/origin.ts';
import { reserveForCopy } from '../../../../src/jobs/rules/scheduling/reserve-message.ts';
import { seededRandom } from '../../../../src/util/random.ts';
import { jobRecord } from '../../../fixtures/job-record.ts';
import { fakeNode } from '../../../fixtures/this-node.ts';
import { candidate, FACTS, idOf, RULES, self } from '../rules/scheduling/nodes.ts';
import { jobId, submissionOf } from '../rules/scheduling/origin-world.ts';
import { specOf } from './origin-rig.ts';

const JOB = jobId(1);
const SPEC = specOf({ cwd: '/shop' });

/** A daemon that has last chosen gamma for the project. `targets` are the nodes that may get a copy. */
function daemon({ isOnBattery = false, isCluster = false, lacksCopy = true, isOn = true } = {}) {
  const targets: string[] = [];
  const gamma = candidate('gamma', { load: isCluster ? { cluster: '' } : {} });
  const nodes = [self(), candidate('beta'), gamma];
  const submission = submissionOf(1);
  const workspace = { ...NEUTRAL_TERMS, lacksCopy: () => lacksCopy };
  const lastJob = jobRecord({
    executed_on_id: gamma.id,
    auto_routed: true,
    finished_ms: Date.now(),
    project: SPEC.cwd,
    again: { cwd: SPEC.cwd, node: null, timeout_ms: null },
  });
  const send = (_job: unknown, _spec: unknown, nodesToTry: readonly { name: string }[]): number =>
    targets.push(...nodesToTry.map(({ name }) => name));

  const shared = {
    ...fakeNode({
      config: { sync: { send_ahead: isOn } },
      facts: () => ({ ...FACTS, on_battery: isOnBattery }),
    }),
    origin: new Origin({
      nodes: () => nodes,
      rules: RULES,
      random: seededRandom(1),
      canRerun: () => true,
    }),
    jobs: new Map([[JOB, { spec: SPEC }]]),
    store: { finished: new Map([[lastJob.job, lastJob]]) },
    history: { placeOf: (cwd: string) => ({ id: cwd, root: cwd, prefix: '' }) },
    prepare: async () => ({ ...submission, placement: { ...submission.placement, workspace } }),
    projects: { firstCopies: { send }, noteOnlyAhead: () => undefined, finished: () => undefined },
  } as unknown as SharedState;
  return { shared, targets };
}

test.each([
  { given: {}, sentTo: ['gamma'] },
  { given: { isOnBattery: true }, sentTo: [] },
  { given: { isCluster: true }, sentTo: [] },
  { given: { lacksCopy: false }, sentTo: [] },
  { given: { isOn: false }, sentTo: [] },
])('a new session has its work tree sent to $sentTo with $given', async ({ given, sentTo }) => {
  const { shared, targets } = daemon(given);
  await sendAheadOfSession(shared, JOB, SPEC, null);
  expect(targets).toEqual(sentTo);
});

test.each([
  { given: {}, faster: ['beta', 'gamma'], sentTo: ['gamma'] },
  { given: {}, faster: ['beta'], sentTo: ['beta'] },
  { given: { isOnBattery: true }, faster: ['gamma'], sentTo: ['gamma'] },
  { given: { isCluster: true }, faster: ['beta', 'gamma'], sentTo: ['beta'] },
])(
  'a command that stays although $faster would be faster has its files sent to $sentTo with $given',
  ({ given, faster, sentTo }) => {
    const { shared, targets } = daemon(given);
    const reserve = reserveForCopy(submissionOf(1), {});
    sendAheadOfJob(
      shared,
      JOB,
      faster.map((name) => ({ node: idOf(name), name, reserve })),
    );
    expect(targets).toEqual(sentTo);
  },
);
