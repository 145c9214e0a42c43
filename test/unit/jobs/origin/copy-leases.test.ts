import { expect, test } from 'vitest';
import { CopyLeases } from '../../../../src/jobs/origin/copy-leases.ts';
import { reserveForCopy } from '../../../../src/jobs/rules/scheduling/reserve-message.ts';
import type { JobMessage } from '../../../../src/protocol/jobs/jobs.ts';
import { idOf, LOAD } from '../rules/scheduling/nodes.ts';
import { jobId, LEASE, submissionOf } from '../rules/scheduling/origin-world.ts';

const BETA = idOf('beta');
const KEY = { job: jobId(2), attempt: 1 };
const GRANT: JobMessage = {
  t: 'job.reserved',
  ...KEY,
  lease: LEASE,
  instance: 'i',
  ttl_ms: 10_000,
  cwd: '',
  load: LOAD,
};

function asked() {
  const sent: JobMessage[] = [];
  const leases = new CopyLeases(
    (_, message) => sent.push(message) > 0,
    () => KEY.job,
  );
  const request = new AbortController();
  const answer = leases.request(BETA, reserveForCopy(submissionOf(1), {}), request.signal);
  return { sent, leases, request, answer };
}

test('a lease for a copy is asked for and released under an id of its own', async () => {
  const { sent, leases, answer } = asked();
  leases.receive(BETA, GRANT);
  const lease = await answer;
  if (lease.ok) lease.value.release();

  expect(sent).toMatchObject([
    { t: 'job.reserve', ...KEY },
    { t: 'job.release', ...KEY, lease: LEASE },
  ]);
});

test('a grant for a copy whose request was given up is not taken', () => {
  const { leases, request } = asked();
  request.abort();
  expect(leases.receive(BETA, GRANT)).toBe(false);
});

test('only the node that was asked can grant a lease for a copy', () => {
  const { leases, request } = asked();
  expect(leases.receive(idOf('gamma'), GRANT)).toBe(false);
  request.abort();
});
