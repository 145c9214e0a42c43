import { expect, it } from 'vitest';
import type { AttemptKey, JobId } from '../../../../src/util/ids.ts';
import {
  LocalSteering,
  type LocalSteeringOptions,
} from '../../../../src/jobs/queries/own-steering.ts';

it('a daemon learns from the runner which commands were stopped under an earlier daemon', async () => {
  const kept = ['stopped', 'running', 'ended'].map((job) => ({ job: job as JobId, attempt: 1 }));
  const steer = async ({ job }: AttemptKey) =>
    job === 'ended' ? 'ended' : { offset: 0, modes: null, stopped: job === 'stopped' };
  const steering = new LocalSteering({
    runner: () => ({ kept, steer }),
  } as unknown as LocalSteeringOptions);
  await steering.restore();
  const stopped = kept.filter((attempt) => steering.isStopped(attempt));
  expect(stopped.map(({ job }) => job)).toEqual(['stopped']);
});
