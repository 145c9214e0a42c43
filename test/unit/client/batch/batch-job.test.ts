import { expect, it } from 'vitest';
import { BatchJob } from '../../../../src/client/batch/batch-job.ts';

/** A job that may run twice. `executions` has a function for each execution, to send it events. */
function idempotentJob() {
  const executions = [];
  const dispatch = {
    submit(_spec, { onEvent }) {
      executions.push(onEvent);
      return { result: new Promise(() => undefined) };
    },
  };
  const api = { call: () => Promise.resolve({ executed_on_id: 'tower' }) };
  const source = {
    specOf: () => ({ idempotent: true, target: { kind: 'any' }, avoid: [] }),
    outputOf: () => ({}),
    cwd: '/',
  };
  const job = new BatchJob(api, dispatch, source, { item: 'a', estimateS: null });
  return { job, executions };
}

it('a running job of a batch still counts as begun while its second copy is queued', async () => {
  const { job, executions } = idempotentJob();
  const [tellFirst] = executions;
  tellFirst({ kind: 'accepted', job: 'first' });
  tellFirst({ kind: 'state', state: 'running' });

  await job.copyElsewhere();
  const [, tellSecond] = executions;
  tellSecond({ kind: 'state', state: 'queued' });

  expect(job.hasBegun).toBe(true);
});
