// Up to protocol 5, only the wording of some errors, notices and reasons told what kind they are.
// Now a field does. This is the one place that reads those sentences: it adds the fields to what such nodes send,
// to the records that their releases have stored, and to what their daemons answer a newer client.
// The texts here are theirs, and never change. Clients load this file, so it imports nothing else of
// `compat`, and nothing of `sync`.
import { hasFeature } from '../protocol/features.ts';
import type { ApiErrorBody, ApiResponse, ApiResults } from '../protocol/control-reports.ts';
import type { ApiMethod } from '../protocol/control-requests.ts';
import type { QueryMessage } from '../protocol/jobs/job-query.ts';
import type { JobError, JobRecord } from '../protocol/jobs/job-record.ts';
import type { JobMessage, Reason } from '../protocol/jobs/jobs.ts';
import type { TreeMessage } from '../protocol/sync/tree-session.ts';

const ORIGIN_DOWN =
  'the daemon of this node went down: what had been started of the command was ended';
const executorDown = (node: string): string =>
  `${node} ended the command before it was done, as it went down: it ran in part`;
const MISSING_CHANGES_START = 'what it changed';
const TUNNEL_END = 'back to this machine while the command runs';
const DIFFERING_PACKAGES_START = 'dependencies there, made by';
const FOLDER_ADVICE_START = '. Files go along with a project alone';
const LOG_SIZE = / has (\d+) bytes?;/;
const PORT_NOTICE = /^localhost:|is not open here|opens no port/;
const MISSING_TOOL = /^has no (.+), which the command runs$/s;
const BEGINS_WITH_VERB =
  /^(?:has|is|was|runs|takes|lacks|lets|gives|needs|speaks|said|does|did|could|cannot|can't) /;
/** The texts of these codes follow the node's name if they begin with a verb, and else don't. */
const CODES_OF_BOTH_GRAMMARS: readonly Reason['code'][] = ['files', 'cwd_missing', 'sync', 'other'];

export const recordWithKinds = (record: JobRecord): JobRecord =>
  withRemedies(withErrorKind(record));

function withErrorKind(record: JobRecord): JobRecord {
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

function withRemedies(record: JobRecord): JobRecord {
  if (record.notice_facts !== undefined) return record;
  const { job, notices } = record;

  const remedies = notices.filter(
    (text) => text.includes(`apply ${job}`) || text.includes(`wait ${job}`),
  );
  return remedies.length === 0 ? record : { ...record, notice_facts: { remedies } };
}

export function queryMessageWithKinds(message: QueryMessage, protocol: number): QueryMessage {
  if (hasFeature(protocol, 'sentenceKinds') || message.t !== 'query.answer') return message;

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
  const hasKinds = hasFeature(protocol, 'sentenceKinds');
  if (message.t === 'job.refused') {
    const reasons = message.reasons.map(withoutFolderAdvice);
    return { ...message, reasons: hasKinds ? reasons : reasons.map(reasonWithKinds) };
  }
  if (hasKinds) return message;
  if (message.t === 'job.not_started')
    return { ...message, reason: reasonWithKinds(message.reason) };
  if (message.t !== 'job.reserved') return message;

  const phrase = message.differs?.find((text) => text.endsWith(TUNNEL_END));
  return phrase === undefined ? message : { ...message, tunnel_phrase: phrase };
}

/** Nodes of every release add this advice for origins up to 1.7.0. It fits neither a model nor a home. */
function withoutFolderAdvice(reason: Reason): Reason {
  const [cause = ''] = reason.text.split(FOLDER_ADVICE_START);
  return { ...reason, text: cause };
}

function reasonWithKinds(reason: Reason): Reason {
  const { code, text } = reason;
  if (code === 'tool_missing') return { ...reason, tool: MISSING_TOOL.exec(text)?.[1] };
  if (!CODES_OF_BOTH_GRAMMARS.includes(code)) return reason;
  return { ...reason, grammar: BEGINS_WITH_VERB.test(text) ? 'predicate' : 'clause' };
}

export function treeMessageWithKinds(message: TreeMessage, protocol: number): TreeMessage {
  if (hasFeature(protocol, 'sentenceKinds') || message.t !== 'ws.ready') return message;

  const onPackages = message.notices.filter((text) => text.startsWith(DIFFERING_PACKAGES_START));
  return { ...message, package_notices: onPackages };
}
