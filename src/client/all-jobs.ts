// Lists all jobs that the nodes keep. One answer holds only some hundreds, so the others are fetched
// from each node in pages.
import { hasCode, MeshError, type NodeId } from '../util/index.ts';
import {
  mergeReported,
  reportedBy,
  type ReportedRecord,
  sortRecords,
  withWaits,
} from '../jobs/queries/merge-lists.ts';
import { pause } from '../platform/pause.ts';
import { isListed } from '../protocol/jobs/groups.ts';
import { sharesJobs } from './nodes.ts';
import type { ApiClient, JobRecord, JobsReport, NodeReport } from './types.ts';

/** Several times what the largest `jobs.keep_max` takes. */
const REQUESTS_MAX = 2000;
/** A node answers only so many requests for lists in a second. */
const RATE_LIMIT_MS = 200;

interface JobsOfNode {
  readonly reported: readonly ReportedRecord[];
  readonly notices: readonly string[];
}

export async function allJobs(api: Pick<ApiClient, 'call'>): Promise<JobsReport> {
  const newest = await api.call('jobs', { all: true });
  if (newest.more === 0) return newest;

  const { nodes } = await api.call('status', {});
  const ofNodes = await Promise.all(nodes.filter(sharesJobs).map((node) => jobsOf(api, node)));
  const paged = mergeReported(ofNodes.flatMap(({ reported }) => reported));

  const records = [...newest.jobs, ...paged.map(({ record }) => record)];
  const byId = new Map(records.map((record) => [record.job, record]));
  return {
    notices: [...newest.notices, ...ofNodes.flatMap(({ notices }) => notices)],
    jobs: withWaits(sortRecords([...byId.values()].filter(isListed))),
    more: 0,
  };
}

async function jobsOf(api: Pick<ApiClient, 'call'>, { id, name }: NodeReport): Promise<JobsOfNode> {
  const records: JobRecord[] = [];
  const result = (fault?: string): JobsOfNode => ({
    reported: reportedBy(id as NodeId, records),
    notices: fault === undefined ? [] : [`older jobs of ${name} may be missing here: ${fault}`],
  });

  for (let requests = 0; requests < REQUESTS_MAX; requests++) {
    try {
      const page = await api.call('watch', { node: id, since_ms: 0, before: records.at(-1)?.job });
      records.push(...page.records);
      if (page.more === 0) return result();
    } catch (error) {
      if (!(error instanceof MeshError)) throw error;
      if (!hasCode(error, 'limit')) return result(error.message);
      await pause(RATE_LIMIT_MS);
    }
  }
  return result('its list does not end');
}
