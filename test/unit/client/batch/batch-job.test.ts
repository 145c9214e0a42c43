import { expect, it } from 'vitest';
import { BatchJob } from '../../../../src/client/batch/batch-job.ts';

/** A job that may run twice. `executions` has a function for each execution, to send it events. */
function idempotentJob() {
  const executions: ((event: object) => void)[] = [];
  const dispatch = {
    submit(_spec: unknown, io: { onEvent: (event: object) => void }) {
      executions.push(io.onEvent);
      return { result: new Promise(() => undefined) };
    },
  };
  const api = { call: () => Promise.resolve({ executed_on_id: 'tower' }) };
  const source = {
    specOf: () => ({ idempotent: true, target: { kind: 'any' }, avoid: [] }),
    outputOf: () => ({}),
  };
  const waiting = { item: 'a', seq: 0, estimateS: null };
  const job = new BatchJob(api as never, dispatch as never, source as never, waiting);
  return { job, executions };
}

it('a running job of a batch still counts as begun while its second copy is queued', async () => {
  const { job, executions } = idempotentJob();
  const [tellFirst] = executions;
  tellFirst?.({ kind: 'accepted', job: 'first' });
  tellFirst?.({ kind: 'state', state: 'running' });

  await job.copyElsewhere();
  const [, tellSecond] = executions;
  tellSecond?.({ kind: 'state', state: 'queued' });

  expect(job.hasBegun).toBe(true);
});
