// What each version of the protocol between nodes has brought. Version 1 is the first release.
import type { Load } from './mesh/load-fields.ts';

/**
 * Earlier nodes are not sent a feature's fields, so each must be optional. A dot leads into a field
 * or list.
 */
export interface FeatureRow {
  readonly since: number;
  /** Fields by the type of their message. */
  readonly fields?: Readonly<Record<string, readonly string[]>>;
  /** Fields of a node's load, a job's context and a job's record, in each message that has them. */
  readonly load?: readonly (keyof Load)[];
  readonly context?: readonly string[];
  readonly record?: readonly string[];
  /**
   * Its other changes of schemas, from version 13 on. Nothing keeps these from earlier nodes, so the
   * sender asks `hasFeature` unless they ignore the change.
   */
  readonly unguarded?: readonly string[];
}

export const FEATURES = {
  /** Version 1 closes a link over a field that it does not know. */
  unknownFieldsIgnored: {
    since: 2,
    load: ['memory_room_bytes'],
    record: ['mesh', 'memory_peak_bytes', 'session', 'project', 'waits_at', 'trace'],
    fields: {
      'member.heartbeat': ['clock_ms'],
      'job.reserved': ['other_directory'],
      'job.reserve': ['variables', 'memory_peak_bytes'],
      'job.start': ['spec.path_first', 'spec.named_locales'],
      'job.cancel': ['signal'],
      'job.ended': ['lost', 'memory_peak_bytes', 'changes.base', 'changes.others_bring'],
      'ws.open': ['typed', 'parts', 'build_tree', 'ignored', 'repository', 'builds'],
    },
  },
  drain: { since: 2, load: ['draining'] },
  /** The message `ws.gone` and the question `forget`. */
  forgetting: { since: 2 },

  rounds: {
    since: 3,
    fields: {
      'job.ended': ['changed_dependencies'],
      'ws.ready': ['has_run'],
      'ws.failed': ['differs'],
      'ws.gone': ['for_good'],
    },
  },
  tunnels: { since: 3, record: ['ports'] },
  steering: { since: 3, record: ['stopped'] },
  jobContext: {
    since: 3,
    fields: {
      'job.reserve': ['settings', 'context'],
      'job.reserved': ['differs'],
      'job.start': ['spec.context'],
    },
  },
  groups: {
    since: 3,
    record: ['batch', 'group'],
    fields: { 'job.reserve': ['group'], 'job.start': ['spec.group'], 'job.ended': ['items'] },
  },
  slotlessJobs: { since: 3, load: ['jobs_slotless'], fields: { 'job.reserve': ['slotless'] } },
  clusters: { since: 3, load: ['cluster'], record: ['cluster_wait'] },
  watchQuestion: {
    since: 3,
    record: ['away', 'untold', 'again'],
    fields: { 'query.answer': ['answer.now_ms', 'answer.load'] },
  },

  upgrade: { since: 4 },
  locks: { since: 4, fields: { 'job.reserve': ['locks', 'ancestors'] } },
  unrecordedOutput: { since: 4, fields: { 'job.start': ['spec.unrecorded'] } },
  oddVariables: { since: 4, fields: { 'job.start': ['spec.odd_env'] } },
  /** A shell gets the settings of its terminal, and outlasts a lost link. */
  lastingShells: {
    since: 4,
    context: ['stty'],
    record: ['again.activated', 'slotless'],
    fields: {
      'job.start': ['spec.reconnect_ms', 'spec.shell'],
      'job.ended': ['origin_away_ms'],
      'query.ask': ['question.steering.asks_reading'],
    },
  },
  itemTimes: {
    since: 4,
    fields: { 'job.reserve': ['group.item_ms'], 'job.start': ['spec.group.item_ms'] },
  },
  wideTunnels: {
    since: 4,
    fields: {
      'port.ask': ['jobs.forward'],
      'port.list': ['jobs.unlisted'],
      'port.connect': ['wide'],
    },
  },
  /** Calls to a tree, and the start of a job, need not wait for the answer to the call before. */
  pipelinedRounds: {
    since: 4,
    fields: { 'ws.taken': ['cwd'], 'ws.filled': ['after_call', 'starts_in', 'last_look'] },
  },
  /** A tree keeps a receipt of each call that places files. */
  receipts: { since: 4 },
  renames: { since: 4 },
  pnpmState: { since: 4 },

  /** A tree records what was agreed, and goes only if that proves that it holds no only copy. */
  onlyCopies: { since: 5 },
  workspacesCheck: { since: 5 },
  listSections: { since: 5 },
  earlyScans: { since: 5 },
  toolsQuestion: { since: 5 },
  treeRootQuestion: { since: 5 },
  niceness: { since: 5, context: ['niceness'] },
  jobDetails: {
    since: 5,
    record: ['away.restarting', 'first_try'],
    fields: { 'job.start': ['spec.serves'] },
  },

  /** An executor names the variables of its login, and compares environments outside of a project. */
  environments: {
    since: 6,
    context: ['environments'],
    fields: { 'job.reserved': ['login_names'], 'job.start': ['spec.env_if_found'] },
  },
  /** Messages name the kinds of those sentences on which their receiver acts. */
  sentenceKinds: {
    since: 6,
    record: ['error.kind', 'port_notice', 'notice_facts', 'changes.summary'],
    fields: {
      'job.reserved': ['tunnel_phrase'],
      'job.refused': ['reasons.grammar', 'reasons.tool'],
      'job.not_started': ['reason.grammar', 'reason.tool'],
      'query.answer': ['answer.log_bytes'],
      'ws.ready': ['package_notices'],
    },
  },
  sightings: {
    since: 6,
    fields: { 'member.heartbeat': ['missing', 'sightings', 'local_network'] },
  },
  doubles: { since: 6 },
  /** A tree lists the files that were written at left-out paths. */
  writtenFiles: { since: 6 },
  hardLinksInDependencies: { since: 6 },
  /** A tree copies files from the trees of other work trees. */
  siblings: { since: 6 },
  gitListing: { since: 6 },

  checkCodes: {
    since: 7,
    fields: { 'job.start': ['spec.notes_codes'], 'job.ended': ['check_codes'] },
  },
  clusterJobCpus: { since: 7, load: ['cluster_job_cpus'] },
  /** A cluster withdraws a job that has not begun. */
  withdrawing: { since: 7 },

  /** An executor tells which containers an attempt has left, and lists their ports. */
  containers: {
    since: 8,
    fields: {
      'job.reserve': ['standby'],
      'port.ask': ['jobs.containers'],
      'ws.tree': ['only_containers'],
    },
  },
  readsStdin: { since: 8, fields: { 'query.answer': ['answer.steered.reads_stdin'] } },
  configuredInstalls: {
    since: 8,
    fields: {
      'ws.open': ['prepare.is_configured'],
      'ws.tree': ['prepare.is_configured'],
      'ws.filled': ['prepare.is_configured'],
    },
  },
  pnpmRecord: { since: 8, fields: { 'ws.tree': ['pnpm_folders'] } },
  unchangedCall: { since: 8 },

  upkeepQuestion: { since: 9 },
  coreSpeed: { since: 9, load: ['core_speed'] },
  keepFree: { since: 9, load: ['keep_free'] },
  containerMounts: { since: 9, fields: { 'query.answer': ['answer.containers.may_see_tree'] } },

  lowDisk: { since: 10, load: ['low_disk_bytes'] },

  /** A node remembers which work trees were removed at their origin. */
  removedWorkTrees: { since: 11, fields: { 'ws.gone': ['budget', 'only_notes'] } },
  realTreePath: { since: 11, fields: { 'ws.taken': ['real_path'] } },
  memoryPressure: { since: 11, load: ['memory_critical'] },
  /** Only the linked packages of `.pnpm` are compared. */
  pnpmLinks: { since: 11 },

  /** A node tells a removed work tree from one that is only missing, and learns when that is back. */
  missingWorkTrees: { since: 12, fields: { 'ws.gone': ['is_certain'] } },
  pendingLinks: { since: 12, fields: { 'ws.ready': ['is_link_pending'] } },
  explainedNotices: { since: 12, record: ['notice_facts.explained_before'] },

  numberedNames: { since: 13, fields: { 'pair.request': ['may_number'] } },
  optionalPorts: { since: 13, context: ['ports.optional'] },
  silentNodes: { since: 13, record: ['away.silent_ms', 'away.runs_here', 'awaits_node'] },
  subfolders: { since: 13, record: ['subfolder'] },
  ownLinks: { since: 13, unguarded: ['tree.answer.look ownLinks'] },
} as const satisfies Record<string, FeatureRow>;

export type Feature = keyof typeof FEATURES;

/** Whether a link of this version has the feature. Without a version, the answer is no. */
export const hasFeature = (protocol: number | undefined, feature: Feature): boolean =>
  protocol !== undefined && protocol >= FEATURES[feature].since;

/** Whether the link is known to lack the feature. A node's link to itself has no version. */
export const isTooOldFor = (
  link: { readonly protocol?: number | undefined } | null,
  feature: Feature,
): boolean => link?.protocol !== undefined && !hasFeature(link.protocol, feature);

/** The fields that a feature has added to messages of this type. */
export function laterFieldsOf(feature: FeatureRow, type: string): readonly string[] {
  const { fields = {}, load = [], context = [], record = [] } = feature;
  const own = fields[type] ?? [];
  const withThoseIn = (path: string, names: readonly string[]): string[] => [
    ...own,
    ...names.map((name) => `${path}.${name}`),
  ];
  switch (type) {
    case 'member.heartbeat':
    case 'job.reserved':
    case 'job.refused':
    case 'job.slot_free':
      return withThoseIn('load', load);
    case 'job.reserve':
      return withThoseIn('context', context);
    case 'job.start':
      return withThoseIn('spec.context', context);
    case 'query.answer':
      return withThoseIn('answer.records', record);
    default:
      return own;
  }
}
