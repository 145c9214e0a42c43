import type { JobError, JobRecord } from '../../protocol/jobs/job-record.ts';

/**
 * Adds the fields that the stored records of protocols 1 to 5 lack. Only their sentences tell of
 * changes that wait, and of the advice that `apply` outdates.
 */
export function withKinds(record: JobRecord): JobRecord {
  const { job, error, notices, notice_facts: facts } = record;
  const remedies = notices.filter(
    (text) => text.includes(`apply ${job}`) || text.includes(`wait ${job}`),
  );
  return {
    ...record,
    ...(facts === undefined && remedies.length > 0 && { notice_facts: { remedies } }),
    error: error?.code === 'incomplete' && error.kind === undefined ? withKind(error, job) : error,
  };
}

function withKind(error: JobError, job: string): JobError {
  if (error.message.includes(`apply ${job}`)) return { ...error, kind: 'changes_wait' };
  const isOfChanges = error.message.startsWith('what it changed');
  return isOfChanges ? { ...error, kind: 'changes_missing' } : error;
}
