// Up to protocol 5, only the wording of some errors and notices told what kind they are. Now a field
// does. This is the one place that reads those sentences: it adds the fields to what such nodes send,
// to the records that their releases have stored, and to what their daemons answer a newer client.
// The texts here are theirs, and never change. Clients load this file, so it imports only types.
import type { ApiErrorBody, ApiResponse, ApiResults } from '../protocol/control-reports.ts';
import type { ApiMethod } from '../protocol/control-requests.ts';
import type { QueryMessage } from '../protocol/jobs/job-query.ts';
import type { JobError, JobRecord } from '../protocol/jobs/job-record.ts';
import type { JobMessage } from '../protocol/jobs/jobs.ts';
import type { TreeMessage } from '../protocol/sync/tree-session.ts';

const KINDS_PROTOCOL = 6;

const ORIGIN_DOWN =
  'the daemon of this node went down: what had been started of the command was ended';
const executorDown = (node: string): string =>
  `${node} ended the command before it was done, as it went down: it ran in part`;
const MISSING_CHANGES_START = 'what it changed';
const TUNNEL_END = 'back to this machine while the command runs';
const DIFFERING_PACKAGES_START = 'dependencies there, made by';
const LOG_SIZE = / has (\d+) bytes?;/;
const PORT_NOTICE = /^localhost:|is not open here|opens no port/;

export function recordWithKinds(record: JobRecord): JobRecord {
  const { error } = record;
  if (error === null || error.kind !== undefined) return record;

  const kind = kindOfError(error, record);
  return kind === undefined ? record : { ...record, error: { ...error, kind } };
}

function kindOfError(
  { code, message }: JobError,
  { job, executed_on }: JobRecord,
): JobError['kind'] {
  if (message === ORIGIN_DOWN || message === executorDown(executed_on ?? '')) return 'node_down';
  if (code !== 'incomplete') return undefined;

  if (message.includes(`apply ${job}`)) return 'changes_wait';
  return message.startsWith(MISSING_CHANGES_START) ? 'changes_missing' : undefined;
}

export function queryMessageWithKinds(message: QueryMessage, protocol: number): QueryMessage {
  if (protocol >= KINDS_PROTOCOL || message.t !== 'query.answer') return message;

  const { answer } = message;
  if (answer.kind === 'error') return { ...message, answer: { ...answer, ...logSizeIn(answer) } };
  if (answer.kind !== 'records') return message;
  return { ...message, answer: { ...answer, records: answer.records.map(recordWithKinds) } };
}

function logSizeIn({
  code,
  message,
}: Pick<ApiErrorBody, 'code' | 'message'>): Pick<ApiErrorBody, 'log_bytes'> {
  const digits = code === 'offset_out_of_range' ? LOG_SIZE.exec(message)?.[1] : undefined;
  return digits === undefined ? {} : { log_bytes: Number(digits) };
}

/** For a client whose daemon has not been restarted since an upgrade. */
export function responseWithKinds(response: ApiResponse, method: ApiMethod): ApiResponse {
  if (response.ok) return { ...response, result: resultWithKinds(response.result, method) };
  return { ...response, error: { ...response.error, ...logSizeIn(response.error) } };
}

function resultWithKinds(result: unknown, method: ApiMethod): unknown {
  // The casts are safe: the daemon is this user's own, and each method has its kind of result.
  if (method === 'job') return withPortNotice(recordWithKinds(result as ApiResults['job']));
  if (method === 'wait') return recordWithKinds(result as ApiResults['wait']);
  if (method === 'jobs') {
    const report = result as ApiResults['jobs'];
    return { ...report, jobs: report.jobs.map(recordWithKinds) };
  }
  if (method === 'watch') {
    const report = result as ApiResults['watch'];
    return { ...report, records: report.records.map(recordWithKinds) };
  }
  return result;
}

function withPortNotice(record: JobRecord): JobRecord {
  const notice = record.notices.find((text) => PORT_NOTICE.test(text));
  return notice === undefined ? record : { ...record, port_notice: notice };
}

export function jobMessageWithKinds(message: JobMessage, protocol: number): JobMessage {
  if (protocol >= KINDS_PROTOCOL || message.t !== 'job.reserved') return message;

  const phrase = message.differs?.find((text) => text.endsWith(TUNNEL_END));
  return phrase === undefined ? message : { ...message, tunnel_phrase: phrase };
}

export function treeMessageWithKinds(message: TreeMessage, protocol: number): TreeMessage {
  if (protocol >= KINDS_PROTOCOL || message.t !== 'ws.ready') return message;

  const onPackages = message.notices.filter((text) => text.startsWith(DIFFERING_PACKAGES_START));
  return { ...message, package_notices: onPackages };
}
