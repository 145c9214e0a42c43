import { expect, it } from 'vitest';
import type { ActiveJob } from '../../../../src/jobs/origin/active-job.ts';
import { secretRecipientsOf } from '../../../../src/jobs/origin/secret-recipients.ts';
import type { SharedState } from '../../../../src/jobs/origin/shared-state.ts';
import type { NodeId } from '../../../../src/util/ids.ts';
import { lineSpec } from '../../../fixtures/plain-spec.ts';

const members = new Map(['desk', 'tower', 'guest'].map((node) => [node, { node }]));
const shared = {
  self: () => 'desk',
  mesh: () => ({ trust: { members } }),
  projects: { recipientsOfSentFiles: () => [] },
} as unknown as SharedState;

function recipientsOnTower(env: Record<string, string>): NodeId[] | undefined {
  const active = { spec: lineSpec('make', { env }) } as ActiveJob;
  return secretRecipientsOf(shared, active, 'tower' as NodeId, []);
}

it('what a job submits goes to no further node if `--env` has sent it a secret', () => {
  expect(recipientsOnTower({ MAPS_KEY: 'hush' })).toEqual(['desk', 'tower']);
});

it('what a job submits may go anywhere if it has only plain variables', () => {
  expect(recipientsOnTower({ CI: '1', TERM: 'xterm-256color' })).toBeUndefined();
});
