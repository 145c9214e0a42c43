/**
 * The fields of a job's result. The record's schema, the run object, the schemas and reports of the
 * MCP tools and the page's list of facts are all made from this table. For a new field, add a row
 * here, and give it a value where records are made (a measured one: where the executor reports the
 * end).
 *
 * The table is plain data, because the command line reads it and does not load zod.
 */

export const JOB_STATES = ['queued', 'preparing', 'syncing', 'running', 'finished'] as const;
export const JOB_REASONS = [
  'exited',
  'signaled',
  'timeout',
  'cancelled',
  'refused',
  'lost',
  'unknown',
] as const;
export type JobReason = (typeof JOB_REASONS)[number];

export interface ResultField {
  /** The name of its schema, in job-record.ts and in mcp/results/result-schemas.ts. */
  readonly type: string;
  /**
   * The field's value in a new job. Null makes the field nullable; no `initial` makes it optional.
   */
  readonly initial?: unknown;
  /** What the MCP tools tell a model about it. */
  readonly about?: string;
  /** If set, the web page lists the field under this label. */
  readonly label?: string;
}

/**
 * Numbers that the executor measures. They go from its report of the end into the record unchanged.
 */
export const MEASURED_FIELDS = {
  memory_peak_bytes: {
    type: 'bytes',
    about: 'The most memory that its processes took together. Not measured for short commands.',
    label: 'Most memory',
  },
} as const satisfies Record<string, ResultField>;

/** In the order of the run object, which docs/reference/json.md promises up to `duration_ms`. */
export const RESULT_FIELDS = {
  notices: {
    type: 'notices',
    initial: [] as string[],
    about: 'What could mislead: read these first.',
  },
  state: { type: 'state', initial: 'queued' },
  return_code: {
    type: 'integer',
    initial: null,
    about: "The command's own exit code; 128+n after signal n, 124 after timeout_s.",
  },
  executed_on: { type: 'nodeName', initial: null, label: 'Machine' },
  cwd: { type: 'path', initial: null },
  changes: { type: 'changes', initial: null },
  signal: { type: 'signal', initial: null },
  reason: { type: 'reason', initial: null },
  executed_on_id: { type: 'nodeId', initial: null },
  os: { type: 'os', initial: null },
  arch: { type: 'arch', initial: null },
  tools: { type: 'tools', initial: {}, about: 'Tools of the command whose versions differ there.' },
  route: { type: 'message', initial: '', about: 'Why it ran there.', label: 'Why there' },
  auto_routed: { type: 'flag', initial: false },
  attempts: { type: 'count', initial: 0 },
  stdout_bytes: { type: 'count', initial: 0 },
  stderr_bytes: { type: 'count', initial: 0 },
  truncated: { type: 'flag', initial: false },
  queue_ms: { type: 'ms', initial: 0 },
  dispatch_ms: { type: 'ms', initial: 0 },
  sync_ms: { type: 'ms', initial: 0 },
  duration_ms: { type: 'ms', initial: 0 },
  ports: {
    type: 'ports',
    about:
      'While it runs elsewhere: localhost:port on this machine reaches its server (there), or it reaches yours (here).',
    label: 'Ports',
  },
  ...MEASURED_FIELDS,
} as const satisfies Record<string, ResultField>;

export type ResultFields = typeof RESULT_FIELDS;
export type ResultName = keyof ResultFields;
export type ResultType = ResultFields[ResultName]['type'];

/**
 * Makes an object with a value for each field of a table, in the table's order. Undefined values
 * are left out.
 */
export function mapFields<Name extends string, Field, Value>(
  table: Readonly<Record<Name, Field>>,
  valueOf: (field: Field & ResultField, name: Name) => Value,
): Record<Name, Value> {
  const rows = Object.entries(table) as [Name, Field & ResultField][];
  const values = rows.map(([name, field]) => [name, valueOf(field, name)]);
  return Object.fromEntries(values.filter(([, value]) => value !== undefined)) as Record<
    Name,
    Value
  >;
}

export const pickFields = <Source, Name extends keyof Source & string>(
  table: Readonly<Record<Name, ResultField>>,
  source: Source | null,
): Pick<Source, Name> => mapFields(table, (_, name) => source?.[name]) as Pick<Source, Name>;
