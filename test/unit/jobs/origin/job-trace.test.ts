import { expect, test } from 'vitest';
import { StepTimes } from '../../../../src/jobs/origin/records/job-trace.ts';
import { jobTraceSchema } from '../../../../src/protocol/jobs/job-record.ts';

test('the trace of a job has the time of each step, summed up where a step comes again', () => {
  const steps = new StepTimes(1000);
  steps.onState('reserving', 1010);
  steps.onState('queued', 1012);
  steps.onState('queued', 1500);
  steps.onState('reserving', 2012);
  steps.onState('syncing', 2015);
  steps.addSent({ files: 2, bytes: 30 });
  steps.onState('preparing', 2115);
  // The link was lost, and the job went to another node.
  steps.onState('queued', 3000);
  steps.onState('syncing', 3000);
  steps.addSent({ files: 1, bytes: 5 });
  steps.onState('starting', 3001);
  steps.onState('running', 3002);
  steps.onState('detached', 3100);
  steps.enter('returning', 4002);
  const told = steps.trace(4003.4);
  expect(told).toEqual({
    reading_ms: 10,
    choosing_ms: 5,
    waiting_ms: 1000,
    sending_ms: 101,
    sent_files: 3,
    sent_bytes: 35,
    preparing_ms: 885,
    starting_ms: 1,
    running_ms: 1000,
    returning_ms: 1,
  });
  expect(jobTraceSchema.parse(told)).toEqual(told);
});
