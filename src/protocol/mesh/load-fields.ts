// Lists the fields of a node's load in one table. The load's schema and type, the test for a change,
// and the columns of `meshwork status` all derive from it.

/**
 * A field of a node's load. By its `kind`, `loadSchema` sets its limits and `loadChangedMuch`
 * detects a change.
 */
interface LoadField {
  readonly kind: 'percent' | 'average' | 'bytes' | 'count' | 'flag' | 'text';
  /** Some systems can't measure this field. Their nodes send null. */
  readonly nullable?: true;
  /**
   * Status reports include the field. With `column`, `meshwork status` shows it under that heading.
   */
  readonly reported?: true;
  readonly column?: string;
  readonly optional?: true;
}

export const LOAD_TEXT_CHARS_MAX = 600;

/**
 * A node's load, sampled at most once a second. Heartbeats carry it between all protocols
 * (../frozen.ts), so a new field must be `optional`.
 */
export const LOAD_FIELDS = {
  jobs_running: { kind: 'count', reported: true },
  /** Those of the running jobs that take no slot. */
  jobs_slotless: { kind: 'count', reported: true, optional: true },
  /** Jobs submitted at this node that wait for a slot. */
  jobs_queued: { kind: 'count', reported: true },
  cpu_percent: { kind: 'percent', reported: true, column: 'CPU' },
  memory_percent: { kind: 'percent', reported: true, column: 'MEM' },
  /** One-minute load average of all cores together. */
  load_1m: { kind: 'average', reported: true, column: '1M' },
  memory_available_bytes: { kind: 'bytes' },
  /** Linux PSI `cpu some avg10` in percent; null if the kernel doesn't measure it. */
  psi_cpu_some_avg10: { kind: 'percent', nullable: true },
  slots_free: { kind: 'count' },
  /** Decided by the node's own limits (`overloaded.*` in config.toml). */
  overloaded: { kind: 'flag' },
  draining: { kind: 'flag', optional: true },
  /**
   * The memory that the running commands leave for a further one. Absent if any command may start.
   */
  memory_room_bytes: { kind: 'bytes', optional: true },
  /**
   * A message on why commands wait in the node's cluster or are refused; '' if none do, absent
   * without a cluster.
   */
  cluster: { kind: 'text', optional: true },
  /** The CPUs that one job should ask of the node's cluster at most. Absent if that is unknown. */
  cluster_job_cpus: { kind: 'count', optional: true },
  /**
   * The speed of one core, about 1000 for an ordinary one. Only ratios matter. Absent until it is
   * measured, and on nodes that hand their commands to a cluster.
   */
  core_speed: { kind: 'average', reported: true, optional: true },
  /** The node's `overloaded.keep_free`. */
  keep_free: { kind: 'text', optional: true },
  /** The room on the disk of the node's trees, if that is nearly full. Absent otherwise. */
  low_disk_bytes: { kind: 'bytes', optional: true },
  /** Set while macOS reports critical pressure on its memory. Absent otherwise. */
  memory_critical: { kind: 'flag', optional: true },
} as const satisfies Record<string, LoadField>;

type Fields = typeof LOAD_FIELDS;
type ValueOf<F extends LoadField> = F extends { kind: 'flag' }
  ? boolean
  : F extends { kind: 'text' }
    ? string
    : F extends { nullable: true }
      ? number | null
      : number;

type OptionalName = {
  [K in keyof Fields]: Fields[K] extends { optional: true } ? K : never;
}[keyof Fields];

export type Load = { [K in Exclude<keyof Fields, OptionalName>]: ValueOf<Fields[K]> } & {
  [K in OptionalName]?: ValueOf<Fields[K]> | undefined;
};
export type ReportedLoadName = {
  [K in keyof Fields]: Fields[K] extends { reported: true } ? K : never;
}[keyof Fields];

export const LOAD_NAMES = Object.keys(LOAD_FIELDS) as (keyof Load)[];
export const REPORTED_LOAD_NAMES = LOAD_NAMES.filter(
  (name): name is ReportedLoadName => 'reported' in LOAD_FIELDS[name],
);
