// Shortens a result for a model, which pays for every word: fields that are empty, that say what
// others say, or that have the expected value are left out, and ids are shortened.
import { NAMED, sentenceOf } from '../../jobs/rules/scheduling/route-text.ts';
import { isTable, JOB_ID_CHARS } from '../../util/index.ts';
import { saidOnce } from './said-once.ts';
import type { JsonDocument } from './shown-text.ts';

/** For each field: whether it is left out of this document. */
type Omissions = Readonly<Record<string, (value: unknown, document: JsonDocument) => boolean>>;

const NODE_ID_CHARS = 10;
const LONG_JOB_ID = /(?<=job_id ")[0-9A-Z]{26}(?=")/g;
const SHOWN_MS_MIN = 1000;

const always = (): boolean => true;
const isShortTime = (value: unknown): boolean => Number(value) < SHOWN_MS_MIN;

const OMITTED_IN_TEXT: Omissions = {
  mesh_id: always,
  daemon_pid: always,
  named_after_host: always,
  addresses: always,
  age_ms: always,
  executed_on_id: always,
  would_run_on_id: always,
  auto_routed: always,
  stdout_bytes: always,
  stderr_bytes: always,
  queue_ms: isShortTime,
  dispatch_ms: isShortTime,
  sync_ms: isShortTime,
  attempts: (count) => count === 1,
  truncated: (isCut) => isCut === false,
  more: (counts) => isTable(counts) && Object.values(counts).every((count) => count === 0),
};

const hasPassed = (_: unknown, run: JsonDocument): boolean => run['success'] === true;

const OMITTED_FOR_MODELS: Omissions = {
  ...OMITTED_IN_TEXT,
  os: hasPassed,
  arch: hasPassed,
  reason: (reason) => reason === 'exited',
  // A command that exits with 0 is no success if some of its output or changes were lost.
  success: (success, run) => success === (run['return_code'] === 0),
  duration_ms: isShortTime,
  memory_peak_bytes: hasPassed,
  cwd: hasPassed,
  // The route of a longer command may say how it could have reached an idle node.
  route: (route, run) =>
    sentenceOf(String(route)) === NAMED ||
    (run['success'] === true && isShortTime(run['duration_ms'])),
  detail: (detail, { notices }) => Array.isArray(notices) && notices.includes(detail),
  stream: (stream) => stream === 'merged',
};

/** A model looks for the cause first, so these fields stand in front, in this order. */
const FIRST_FIELDS = ['error', 'notices', 'state', 'return_code', 'signal', 'reason', 'success'];

/** The text of a result, beside its whole structured content. */
export const resultText = (document: JsonDocument): string =>
  JSON.stringify(condensed(document, OMITTED_IN_TEXT));

/** The result for a client that shows it to a model as it is. */
export const formForModels = (document: JsonDocument): JsonDocument =>
  shortForm(saidOnce(document));

/** An entry of a batch in the short form. Its repeats stay until all entries can be compared. */
export const entryForModels = (run: JsonDocument): JsonDocument => shortForm({ ...run, cwd: null });

function shortForm(document: JsonDocument): JsonDocument {
  const short = condensed(document, OMITTED_FOR_MODELS);
  const first = FIRST_FIELDS.filter((key) => key in short).map((key) => [key, short[key]]);
  return { ...Object.fromEntries(first), ...short };
}

/** The JSON Schema that the short forms of a schema's documents fit: any field may be missing. */
export function withOptionalFields(schema: JsonDocument): JsonDocument {
  const loosened = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(loosened);
    return isTable(value) ? withOptionalFields(value) : value;
  };
  const kept = Object.entries(schema).filter(([key]) => key !== 'required');
  return Object.fromEntries(kept.map(([key, value]) => [key, loosened(value)]));
}

function condensed(document: JsonDocument, omitted: Omissions): JsonDocument {
  const entries = Object.entries(document)
    .filter(([key, value]) => omitted[key]?.(value, document) !== true)
    .map(([key, value]) => [key, condensedValue(key, value, omitted)] as const);
  return Object.fromEntries(entries.filter(([, value]) => !isEmpty(value)));
}

/**
 * Shortens ids, and applies `condensed` to the documents within: those in lists, and a job's
 * changes.
 */
function condensedValue(key: string, value: unknown, omitted: Omissions): unknown {
  if (key === 'changes' && isTable(value)) return condensed(summedUp(value), omitted);
  if (key === 'job_id' && typeof value === 'string') return value.slice(0, JOB_ID_CHARS);
  if (key === 'local_node' || key === 'id') return String(value ?? '').slice(0, NODE_ID_CHARS);
  if (key === 'next' || key === 'notices') return shortIds(value);
  // All commands of a call run in the same directory.
  if (key === 'results' && Array.isArray(value))
    return value.map((run: JsonDocument) => condensed({ ...run, cwd: null }, omitted));
  return Array.isArray(value)
    ? value.map((item: unknown) => (isTable(item) ? condensed(item, omitted) : item))
    : value;
}

const summedUp = ({ summary, ...changes }: JsonDocument): JsonDocument =>
  isTable(summary) ? { ...changes, ...summary } : changes;

const shortIds = (value: unknown): unknown =>
  Array.isArray(value)
    ? value.map(shortIds)
    : String(value).replaceAll(LONG_JOB_ID, (id) => id.slice(0, JOB_ID_CHARS));

const isEmpty = (value: unknown): boolean =>
  value === null || value === '' || (typeof value === 'object' && Object.keys(value).length === 0);
