// Serves `meshwork ui`, which polls each node for the jobs that have changed there, one page at a time.
import { MeshError, type NodeId } from '../../util/index.ts';
import type { ApiParams, ApiResults } from '../../protocol/control-socket.ts';
import { JOBS_LISTED_MAX, type JobAnswer, type JobQuestion, type WatchQuestion } from '../../protocol/job-query.ts';
import type { JobRecord } from '../../protocol/job-record.ts';
import { errorOf } from './peer-questions.ts';
import { withinBytes } from './merge-lists.ts';

/** The first protocol version that has the `watch` question. */

const WATCH_PROTOCOL = 3;
const ANSWER_MS_MAX = 10_000;
/** Leaves room in the answer for the load of a day. */
const RECORDS_BYTES_MAX = 512 * 1024;

/** One page of the jobs that the question asks for, newest first. */
export function watchedPage(records: readonly JobRecord[], { since_ms: sinceMs, before, only }: WatchQuestion) {
  const isWanted = ({ job, finished_ms: atMs }: JobRecord): boolean =>
    (atMs === null || atMs >= sinceMs) && (before === undefined || job < before) && (only ?? job) === job;
  const wanted = records.filter(isWanted).sort((a, b) => (a.job < b.job ? 1 : -1));
  const page = withinBytes(wanted.slice(0, JOBS_LISTED_MAX), RECORDS_BYTES_MAX).records;
  return { records: page, more: wanted.length - page.length };
}

/** Asks a node, maybe this one. A node of an earlier release tells only its newest jobs. @throws MeshError */
export async function watchNode(
  directory: { ask(node: NodeId, question: JobQuestion, waitMs: number, signal: AbortSignal): Promise<JobAnswer> },
  { node, ...asked }: ApiParams<'watch'>,
  protocol: number | undefined,
  signal: AbortSignal,
): Promise<ApiResults['watch']> {
  const isOlder = (protocol ?? WATCH_PROTOCOL) < WATCH_PROTOCOL;
  const question = isOlder
    ? ({ kind: 'list', all: asked.since_ms === 0 } as const)
    : ({ kind: 'watch', ...asked } as const);
  const answer: JobAnswer = await directory.ask(node as NodeId, question, ANSWER_MS_MAX, signal);
  if (answer.kind === 'error') throw errorOf(answer);
  if (answer.kind !== 'records') throw new MeshError('refused', 'it answered something else');
  const { records, more, now_ms: nowMs = Date.now(), load } = answer;
  return { records, more: isOlder ? 0 : more, now_ms: nowMs, ...(load === undefined ? {} : { load }) };
}
