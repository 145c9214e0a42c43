import { isTable, JOB_ID_CHARS } from '../util/index.ts';
import type { JsonDocument } from './shown-text.ts';

const NODE_ID_CHARS = 10;
const LONG_JOB_ID = /(?<=job_id ")[0-9A-Z]{26}(?=")/g;
const NOTED_MS_MIN = 1000;

const always = (): boolean => true;
const isShort = (value: unknown): boolean => Number(value) < NOTED_MS_MIN;

/** Fields that the text leaves out, and when: other fields say it better, or the value is the expected one. */
const SILENT: Readonly<Record<string, (value: unknown) => boolean>> = {
  mesh_id: always,
  daemon_pid: always,
  addresses: always,
  age_ms: always,
  executed_on_id: always,
  would_run_on_id: always,
  auto_routed: always,
  stdout_bytes: always,
  stderr_bytes: always,
  queue_ms: isShort,
  dispatch_ms: isShort,
  sync_ms: isShort,
  attempts: (count) => count === 1,
  truncated: (isCut) => isCut === false,
};

/** The text of a result for a model: without empty and unimportant fields, and with short ids. */
export const resultText = (document: JsonDocument): string => JSON.stringify(shown(document));

function shown(document: JsonDocument): JsonDocument {
  const entries = Object.entries(document)
    .filter(([key, value]) => SILENT[key]?.(value) !== true)
    .map(([key, value]) => [key, shownValue(key, value)] as const);
  return Object.fromEntries(entries.filter(([, value]) => !isEmpty(value)));
}

/** Shortens ids, and applies `shown` to the documents within: those in lists, and a job's changes. */
function shownValue(key: string, value: unknown): unknown {
  if (key === 'changes' && isTable(value)) return shown(value);
  if (key === 'job_id' && typeof value === 'string') return value.slice(0, JOB_ID_CHARS);
  if (key === 'local_node' || key === 'id') return String(value ?? '').slice(0, NODE_ID_CHARS);
  if (key === 'next' || key === 'notices') return shortIds(value);
  // All commands of a call run in the same directory.
  if (key === 'results' && Array.isArray(value)) return value.map((run: JsonDocument) => shown({ ...run, cwd: null }));
  return Array.isArray(value) ? value.map((item: unknown) => (isTable(item) ? shown(item) : item)) : value;
}

const shortIds = (value: unknown): unknown =>
  Array.isArray(value) ? value.map(shortIds) : String(value).replaceAll(LONG_JOB_ID, (id) => id.slice(0, JOB_ID_CHARS));

/** True for null, and for a text, list or object without content. 0 and false are not empty. */
const isEmpty = (value: unknown): boolean =>
  value === null || value === '' || (typeof value === 'object' && Object.keys(value).length === 0);
