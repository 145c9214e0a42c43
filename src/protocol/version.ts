// The protocol versions that this release speaks, and how messages are trimmed for older nodes.
import { cliCommand } from '../util/index.ts';

/**
 * Version of the messages within one MESHWORK_HOME. It stays at 1: each side ignores fields that it
 * does not know.
 */
export const PROTOCOL_VERSION = 1;

export interface ProtocolRange {
  readonly oldest: number;
  readonly newest: number;
}

/**
 * The versions that this node speaks. Each side sends its range in an HTTP header; the newest
 * common version is used.
 * - 1: the first release. It sends no such header, and closes a link over a field that it does not
 *   know.
 * - 2: the header; unknown fields are ignored.
 * - 3: project files are exchanged in rounds, and ports of jobs are tunnelled through the link.
 * - 4: a tree counts its rounds and records what it places; renames and writes in place arrive as
 *   such.
 * - 5: a tree keeps a record of what was agreed, and answers the calls of `workspaces check`.
 * - 6: an executor names the variables of its login, and compares environments outside of a project.
 *   A tree lists what was written at left-out paths, records who has made its dependencies, shows
 *   hard links in them, and copies files from the trees of other work trees. Heartbeats tell
 *   of missing links. Messages name the kinds of those sentences on which their receiver acts.
 *   Daemons tell of doubles.
 * - 7: an executor tells the exit codes of the checks in a line. A cluster tells how many CPUs
 *   suit one job, and withdraws a job that has not begun.
 * - 8: an executor tells which containers an attempt has left, and lists their ports. A tree
 *   tells whether it has changed. An install step says whether it is the project's own. pnpm's
 *   record of an install travels.
 * - 9: a node's load tells the speed of a core, and when the node wants to be kept free. A node
 *   answers the question `upkeep`, and tells which containers mount nothing of a tree.
 * - 10: a node's load tells if its disk is nearly full.
 * - 11: a node remembers which work trees were removed at their origin.
 *   An executor without views tells the real path of a tree. A Mac's load tells if the pressure on
 *   its memory is critical. Only the linked packages of `.pnpm` are compared.
 * - 12: a node tells a removed work tree from one that is only missing, and learns when that is back.
 *   An executor tells if the link at a project's path waits for a dialog.
 * - 13: a job's record tells for how long its node has been silent, and if it waits for one.
 */
export const PROTOCOLS: ProtocolRange = { oldest: 1, newest: 13 };
/** Before version 4, nodes accept no `odd_env`. A link to itself has no version. */
export const isBeforeProtocol4 = (link: { readonly protocol?: number } | null): boolean =>
  (link?.protocol ?? 4) < 4;
/** The first version whose nodes know `context.environments`, `login_names` and `env_if_found`. */
export const ENVIRONMENTS_PROTOCOL = 6;
/** The first version whose nodes say in heartbeats whether they see a member that a peer misses. */
export const SIGHTINGS_PROTOCOL = 6;
/** The first version whose nodes know `notes_codes`. */
export const CHECK_CODES_PROTOCOL = 7;
/** The first version whose nodes leave the unlinked packages of `.pnpm` out of a comparison. */
export const PNPM_LINKS_PROTOCOL = 11;
/** The first version whose inviters know `may_number`. */
export const NUMBERED_NAMES_PROTOCOL = 13;
const FIRST_RELEASE: ProtocolRange = { oldest: 1, newest: 1 };

export const PROTOCOLS_HEADER = 'x-meshwork-protocols';
const RANGE = /^(\d{1,5})-(\d{1,5})$/;

export const protocolsText = ({ oldest, newest }: ProtocolRange): string => `${oldest}-${newest}`;

/** Reads the other side's header. Without a valid one it counts as a node of the first release. */
export function protocolsOf(header: string | readonly string[] | undefined): ProtocolRange {
  const range = RANGE.exec(typeof header === 'string' ? header : '');
  return range === null ? FIRST_RELEASE : { oldest: Number(range[1]), newest: Number(range[2]) };
}

export function commonProtocol(theirs: ProtocolRange): number | null {
  const newest = Math.min(theirs.newest, PROTOCOLS.newest);
  return newest >= Math.max(theirs.oldest, PROTOCOLS.oldest) ? newest : null;
}

/**
 * Says which protocols both nodes speak, and which node to update. Users read it after the other
 * node's name.
 */
export function mismatchText(theirs: ProtocolRange): string {
  const whichToUpdate =
    theirs.newest < PROTOCOLS.oldest
      ? `it is the older one: ${updateAdvice('there')}`
      : `this node is the older one: ${updateAdvice('here', cliCommand)}`;
  return `speaks protocol ${protocolsText(theirs)}, this node ${protocolsText(PROTOCOLS)}; ${whichToUpdate}`;
}

const updateAdvice = (
  place: string,
  command = (words: string): string => `meshwork ${words}`,
): string =>
  `install the newest meshwork ${place}, then run \`${command('restart')}\`; jobs run on`;

/**
 * Fields that messages got after the first release, by protocol version and message. A dot leads
 * into a field or list. Nodes of earlier versions don't get them, so each must be optional, and
 * code that relies on one must check the link's version.
 */
export type LaterFields = Readonly<Record<number, Readonly<Record<string, readonly string[]>>>>;

export const LATER_FIELDS: LaterFields = {
  2: {
    'member.heartbeat': ['load.draining', 'load.memory_room_bytes', 'clock_ms'],
    'job.reserved': ['other_directory', 'load.draining', 'load.memory_room_bytes'],
    'job.refused': ['load.draining', 'load.memory_room_bytes'],
    'job.slot_free': ['load.draining', 'load.memory_room_bytes'],
    'job.reserve': ['variables', 'memory_peak_bytes'],
    'job.start': ['spec.path_first', 'spec.named_locales'],
    'job.cancel': ['signal'],
    'job.ended': ['lost', 'memory_peak_bytes', 'changes.base', 'changes.others_bring'],
    'query.answer': ['mesh', 'memory_peak_bytes', 'session', 'project', 'waits_at', 'trace'].map(
      (field) => `answer.records.${field}`,
    ),
    'ws.open': ['typed', 'parts', 'build_tree', 'ignored', 'repository', 'builds'],
  },
  3: {
    'member.heartbeat': ['load.jobs_slotless', 'load.cluster'],
    'job.refused': ['load.jobs_slotless', 'load.cluster'],
    'job.slot_free': ['load.jobs_slotless', 'load.cluster'],
    'job.reserve': ['slotless', 'settings', 'context', 'group'],
    'job.reserved': ['load.jobs_slotless', 'load.cluster', 'differs'],
    'job.start': ['spec.context', 'spec.group'],
    'job.ended': ['changed_dependencies', 'items'],
    'query.answer': [
      ...['away', 'untold', 'ports', 'stopped', 'batch', 'group', 'again', 'cluster_wait'].map(
        (field) => `answer.records.${field}`,
      ),
      'answer.now_ms',
      'answer.load',
    ],
    'ws.ready': ['has_run'],
    'ws.failed': ['differs'],
    'ws.gone': ['for_good'],
  },
  4: {
    'port.ask': ['jobs.forward'],
    'port.list': ['jobs.unlisted'],
    'port.connect': ['wide'],
    'job.reserve': ['group.item_ms', 'context.stty', 'locks', 'ancestors'],
    'job.start': [
      'spec.group.item_ms',
      'spec.odd_env',
      'spec.context.stty',
      'spec.reconnect_ms',
      'spec.shell',
      'spec.unrecorded',
    ],
    'job.ended': ['origin_away_ms'],
    'ws.taken': ['cwd'],
    'ws.filled': ['after_call', 'starts_in', 'last_look'],
    'query.ask': ['question.steering.asks_reading'],
    'query.answer': ['answer.records.again.activated', 'answer.records.slotless'],
  },
  5: {
    'job.reserve': ['context.niceness'],
    'job.start': ['spec.context.niceness', 'spec.serves'],
    'query.answer': ['answer.records.away.restarting', 'answer.records.first_try'],
  },
  6: {
    'member.heartbeat': ['missing', 'sightings', 'local_network'],
    'job.reserve': ['context.environments'],
    'job.reserved': ['login_names', 'tunnel_phrase'],
    'job.refused': ['reasons.grammar', 'reasons.tool'],
    'job.not_started': ['reason.grammar', 'reason.tool'],
    'job.start': ['spec.context.environments', 'spec.env_if_found'],
    'query.answer': [
      'answer.records.error.kind',
      'answer.records.port_notice',
      'answer.records.notice_facts',
      'answer.records.changes.summary',
      'answer.log_bytes',
    ],
    'ws.ready': ['package_notices'],
  },
  7: {
    'member.heartbeat': ['load.cluster_job_cpus'],
    'job.reserved': ['load.cluster_job_cpus'],
    'job.refused': ['load.cluster_job_cpus'],
    'job.slot_free': ['load.cluster_job_cpus'],
    'job.start': ['spec.notes_codes'],
    'job.ended': ['check_codes'],
  },
  8: {
    'job.reserve': ['standby'],
    'port.ask': ['jobs.containers'],
    'query.answer': ['answer.steered.reads_stdin'],
    'ws.open': ['prepare.is_configured'],
    'ws.tree': ['only_containers', 'pnpm_folders', 'prepare.is_configured'],
    'ws.filled': ['prepare.is_configured'],
  },
  9: {
    'member.heartbeat': ['load.core_speed', 'load.keep_free'],
    'job.reserved': ['load.core_speed', 'load.keep_free'],
    'job.refused': ['load.core_speed', 'load.keep_free'],
    'job.slot_free': ['load.core_speed', 'load.keep_free'],
    'query.answer': ['answer.containers.may_see_tree'],
  },
  10: {
    'member.heartbeat': ['load.low_disk_bytes'],
    'job.reserved': ['load.low_disk_bytes'],
    'job.refused': ['load.low_disk_bytes'],
    'job.slot_free': ['load.low_disk_bytes'],
  },
  11: {
    'member.heartbeat': ['load.memory_critical'],
    'job.reserved': ['load.memory_critical'],
    'job.refused': ['load.memory_critical'],
    'job.slot_free': ['load.memory_critical'],
    'ws.gone': ['budget', 'only_notes'],
    'ws.taken': ['real_path'],
  },
  12: {
    'ws.gone': ['is_certain'],
    'ws.ready': ['is_link_pending'],
    'query.answer': ['answer.records.notice_facts.explained_before'],
  },
  13: {
    'pair.request': ['may_number'],
    'job.reserve': ['context.ports.optional'],
    'job.start': ['spec.context.ports.optional'],
    'query.answer': [
      'answer.records.away.silent_ms',
      'answer.records.away.runs_here',
      'answer.records.awaits_node',
      'answer.records.subfolder',
    ],
  },
};

/** The message without fields that a node of that version does not know. */
export function messageFor(
  protocol: number,
  message: object,
  later: LaterFields = LATER_FIELDS,
): object {
  if (protocol >= PROTOCOLS.newest) return message;
  const type = 't' in message ? String(message.t) : '';
  const unknownFields = Object.entries(later).flatMap(([version, fields]) =>
    Number(version) > protocol ? (fields[type] ?? []) : [],
  );
  return unknownFields.reduce((trimmed, field) => withoutField(trimmed, field.split('.')), message);
}

function withoutField(value: object, path: readonly string[]): object {
  if (Array.isArray(value)) return value.map((entry: object) => withoutField(entry, path));
  const [name = '', ...inner] = path;
  if (!Object.hasOwn(value, name)) return value;
  const { [name]: field, ...rest } = value as Record<string, unknown>;
  if (inner.length === 0) return rest;
  return typeof field === 'object' && field !== null
    ? { ...rest, [name]: withoutField(field, inner) }
    : value;
}
