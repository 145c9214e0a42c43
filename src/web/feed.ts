// Asks all nodes for their jobs and their load, for the page of `meshwork ui`.
import { append, MeshError, messageOf, MS_PER_SECOND, namesOf } from '../util/index.ts';
import { isListed } from '../protocol/jobs/groups.ts';
import { LINK_CLOSED_MS_MAX } from '../protocol/timings.ts';
import { waitUpTo } from '../platform/pause.ts';
import { sharesJobs } from '../client/nodes.ts';
import type {
  ApiClient,
  JobRecord,
  LoadSample,
  StatusReport,
  ApiResults,
} from '../client/types.ts';
import type { MeshUpdate, Row } from './api-types.ts';
import { asUnknown, escapeDeep, rowOf } from './job-row.ts';

/** The most jobs that are kept. Beyond that, the oldest are dropped. */
const ROWS_MAX = 20_000;
const ROWS_PER_ANSWER_MAX = 2500;
/**
 * An answer to the page waits this long for the nodes. A slower node's data goes into the next
 * answer.
 */
const NODES_MS_MAX = 150;
/** This is the least time between two requests to a node, however many pages are open. */
const POLL_MS_MIN = 250;
/** A node may list its jobs in several answers. At most this many are fetched in a row. */
const ANSWERS_MAX = 64;
const NAMES_SHOWN_MAX = 3;
const VERSIONS_PER_MS_MAX = 1000;
/**
 * Requests to a node overlap by this time, since a job's end may be recorded a moment after the
 * time that it names.
 */
const OVERLAP_MS = 2000;
/**
 * A node is asked for its load samples every SAMPLES_MS. Each request covers the last SAMPLED_S
 * seconds.
 */
const SAMPLES_MS = 10_000;
const SAMPLED_S = 3600;
/** The start of a running job is worked out from two clocks, and so differs a little each time. */
const START_JITTER_MS = 1000;

export type FeedApi = Pick<ApiClient, 'call'>;

interface StoredRow {
  readonly row: Row | null;
  readonly version: number;
  /** Whether the row comes from the job's origin, and not from its executor. */
  readonly isOfOrigin: boolean;
}

interface NodeState {
  /** The node has reported all jobs that ended before this time on its own clock. */
  sinceMs: number;
  /** When it last listed its jobs, on its own clock. */
  heardMs: number;
  /** The node is asked again for its latest ended jobs, since their origin may have gone away. */
  mustRepeatEnds: boolean;
  /** When it was last asked at all, and when for its load samples. */
  askedMs: number;
  sampledMs: number;
  asking: Promise<void> | null;
  samples: readonly LoadSample[];
  samplesVersion: number;
  isOnBattery: boolean;
  /** Why it did not answer the last time; null if it did. */
  fault: string | null;
}

const unseenNode = (): NodeState => ({
  sinceMs: 0,
  heardMs: 0,
  mustRepeatEnds: false,
  askedMs: -Infinity,
  sampledMs: -Infinity,
  asking: null,
  samples: [],
  samplesVersion: 0,
  isOnBattery: false,
  fault: null,
});

/**
 * Collects the jobs and the load of all nodes while a page polls, and gives each page the changes
 * it has not seen.
 */
export class Feed {
  readonly #api: () => Promise<FeedApi>;
  /** In the order of their versions. A null row stands for a job that pages are to forget. */
  readonly #rows = new Map<string, StoredRow>();
  readonly #nodes = new Map<string, NodeState>();
  #status: StatusReport | null = null;
  #statusMs = 0;
  /**
   * Counts changes. It begins above those of an earlier `meshwork ui` on this port, whose pages may
   * still be open.
   */
  #version = Date.now() * VERSIONS_PER_MS_MAX;
  #firstVersion = 0;

  constructor(api: () => Promise<FeedApi>) {
    this.#api = api;
  }

  async changes(sinceVersion: number): Promise<MeshUpdate> {
    const fault = await this.#refresh();

    const changed = [...this.#rows].filter(([, { version }]) => version > sinceVersion);
    const reported = changed.slice(0, ROWS_PER_ANSWER_MAX);
    const hasMore = reported.length < changed.length;
    const lastReportedVersion = reported.at(-1)?.[1].version ?? this.#version;

    return {
      version: hasMore ? lastReportedVersion : this.#version,
      hasMore,
      isNew: sinceVersion < this.#firstVersion,
      rows: reported.flatMap(([, { row }]) => row ?? []),
      gone: reported.flatMap(([id, { row }]) => (row === null ? id : [])),
      samples: this.#samplesSince(sinceVersion),
      nowMs: this.#statusMs,
      ...escapeDeep({ ...this.#stateOfMesh(), fault }),
    };
  }

  #samplesSince(version: number): MeshUpdate['samples'] {
    const sampled = [...this.#nodes].filter(([, node]) => node.samplesVersion > version);
    return Object.fromEntries(sampled.map(([id, node]) => [id, node.samples]));
  }

  #stateOfMesh(): Pick<MeshUpdate, 'self' | 'machines' | 'nearby' | 'notices'> {
    const { local_node: self = '', nodes = [], nearby = [], notices = [] } = this.#status ?? {};
    const machines = nodes.map((node) => ({
      ...node,
      // Capabilities are most of a status, and the page does not show them.
      capabilities: [],
      isOnBattery: this.#nodes.get(node.id)?.isOnBattery === true,
    }));
    return { self, machines, nearby, notices: [...notices, ...this.#faultNotices()] };
  }

  /** Makes one notice for each reason why nodes don't list their jobs. */
  #faultNotices(): string[] {
    const namesByReason = new Map<string, string[]>();
    for (const { id, name, reachable } of this.#status?.nodes ?? []) {
      const why = this.#nodes.get(id)?.fault ?? null;
      if (reachable && why !== null) append(namesByReason, why, name);
    }
    return [...namesByReason].map(
      ([why, names]) =>
        `jobs of ${namesOf(names, names.length, NAMES_SHOWN_MAX)} may be missing here: ${why}`,
    );
  }

  /**
   * Fetches the status, and the jobs of each node.
   * @returns why the daemon does not answer; null if it does
   */
  async #refresh(): Promise<string | null> {
    try {
      const api = await this.#api();
      const status = await api.call('status', {});
      this.#applyStatus(status);

      const asked = status.nodes.filter(sharesJobs).map(({ id }) => this.#poll(api, id));
      await waitUpTo(Promise.all(asked), NODES_MS_MAX);
      this.#markUnknownJobs(status);
      return null;
    } catch (error) {
      if (error instanceof MeshError) return error.message;
      throw error;
    }
  }

  #applyStatus(status: StatusReport): void {
    if (status.mesh_id !== this.#status?.mesh_id) {
      this.#rows.clear();
      this.#nodes.clear();
      this.#firstVersion = ++this.#version;
    }

    const wasReachable = (id: string): boolean =>
      this.#status?.nodes.some((node) => node.id === id && node.reachable) === true;
    const hasAnyGoneAway = status.nodes.some(({ id, reachable }) => !reachable && wasReachable(id));
    if (hasAnyGoneAway) {
      for (const watched of this.#nodes.values()) watched.mustRepeatEnds = true;
    }
    this.#status = status;
    this.#statusMs = Date.now();

    const members = new Set(status.nodes.map(({ id }) => id));
    for (const id of this.#nodes.keys()) if (!members.has(id)) this.#nodes.delete(id);
  }

  /**
   * Marks the unfinished jobs whose rows come from a node that can't be asked any more. The jobs of
   * a daemon that restarts go on.
   */
  #markUnknownJobs({ nodes }: StatusReport): void {
    const present = nodes.filter((node) => sharesJobs(node) || node.restarting === true);
    for (const { row, isOfOrigin } of this.#rows.values()) {
      if (row?.endMs !== null) continue;
      const reporter = isOfOrigin ? row.origin : (row.node ?? '');
      if (present.some(({ id }) => id === reporter)) continue;

      // The row is then no longer the origin's, so that a record of the executor may replace it.
      const heardMs = this.#nodes.get(reporter)?.heardMs ?? Date.now();
      this.#set(row.id, { row: asUnknown(row, heardMs), isOfOrigin: false });
    }
  }

  /** Asks a node for news, unless it is being asked, or was a moment ago. Never rejects. */
  #poll(api: FeedApi, node: string): Promise<void> {
    const watched = this.#nodes.get(node) ?? unseenNode();
    this.#nodes.set(node, watched);
    if (watched.asking !== null || performance.now() - watched.askedMs < POLL_MS_MIN)
      return Promise.resolve();

    watched.askedMs = performance.now();
    watched.asking = this.#readAnswers(api, node, watched)
      .then(() => null, messageOf)
      .then((fault) => void Object.assign(watched, { asking: null, fault }));
    return watched.asking;
  }

  async #readAnswers(api: FeedApi, node: string, watched: NodeState): Promise<void> {
    if (watched.mustRepeatEnds) watched.sinceMs = Math.max(0, watched.sinceMs - LINK_CLOSED_MS_MAX);
    watched.mustRepeatEnds = false;

    let lastJob: string | undefined;
    let firstAnswerMs: number | undefined;
    for (let answers = 0; answers < ANSWERS_MAX; answers++) {
      const areSamplesDue = performance.now() - watched.sampledMs >= SAMPLES_MS;
      const samples = areSamplesDue ? { samples_s: SAMPLED_S } : {};
      const answer = await api.call('watch', {
        node,
        since_ms: watched.sinceMs,
        before: lastJob,
        ...samples,
      });
      // The node may have left meanwhile.
      if (this.#nodes.get(node) !== watched) return;

      firstAnswerMs ??= answer.now_ms;
      watched.heardMs = answer.now_ms;
      for (const record of answer.records) this.#store(record, node, answer.now_ms);
      this.#storeLoad(answer, watched);

      lastJob = answer.records.at(-1)?.job;
      if (answer.more === 0 || lastJob === undefined) break;
    }

    watched.sinceMs = Math.max(0, (firstAnswerMs ?? 0) - OVERLAP_MS);
    this.#forgetOldest();
  }

  /** Moves the times of the samples from the node's clock to this one. */
  #storeLoad({ load, now_ms: nowMs }: ApiResults['watch'], watched: NodeState): void {
    if (load === undefined) return;

    const aheadS = Math.round((nowMs - Date.now()) / MS_PER_SECOND);
    watched.samples = load.samples.map(([atS, ...values]) => [atS - aheadS, ...values]);
    watched.samplesVersion = ++this.#version;
    watched.sampledMs = performance.now();
    watched.isOnBattery = load.on_battery;
  }

  /** @param nowMs the time on the clock of `reporter`, the node that has sent the record */
  #store(record: JobRecord, reporter: string, nowMs: number): void {
    const known = this.#rows.get(record.job);
    if (!this.#mayReport(reporter, record, known)) return;
    const isOfOrigin = reporter === record.origin_id;
    const knownRow = known?.row ?? null;

    // Lists leave out ended jobs of `doctor --try`, and an ended group if the outcomes of its items
    // are known.
    if (!isListed(record)) {
      if (knownRow !== null) this.#set(record.job, { row: null, isOfOrigin });
      return;
    }

    const row = withSteadyStart(rowOf(record, nowMs), knownRow);
    const isUnchanged =
      known?.isOfOrigin === isOfOrigin && JSON.stringify(row) === JSON.stringify(knownRow);
    if (!isUnchanged) this.#set(row.id, { row, isOfOrigin });
  }

  /** Whether the reporter's record of a job counts, in view of what is known of the job. */
  #mayReport(
    reporter: string,
    { origin_id: origin }: JobRecord,
    known: StoredRow | undefined,
  ): boolean {
    // No member can take over another's job by naming its id. Only this node's own record may
    // change a job's origin.
    const isOwn = reporter === origin && reporter === this.#status?.local_node;
    const changesOrigin = (known?.row?.origin ?? origin) !== origin;
    if (changesOrigin && !isOwn) return false;

    // The executor's record counts only until the origin reports one, or while that is away.
    if (reporter === origin || known?.isOfOrigin !== true) return true;
    const isOriginAway = this.#status?.nodes.find(({ id }) => id === origin)?.reachable !== true;
    return isOriginAway && known.row?.endMs === null;
  }

  #set(job: string, { row, isOfOrigin }: Omit<StoredRow, 'version'>): void {
    this.#rows.delete(job);
    this.#rows.set(job, { row, isOfOrigin, version: ++this.#version });
  }

  /**
   * Drops the oldest ended jobs beyond ROWS_MAX; ids sort by age. Pages apply the same limit
   * themselves.
   */
  #forgetOldest(): void {
    if (this.#rows.size <= ROWS_MAX) return;
    const ended = [...this.#rows].flatMap(([id, { row }]) => (row?.endMs === null ? [] : id));
    for (const id of ended.sort().slice(0, this.#rows.size - ROWS_MAX)) this.#rows.delete(id);
  }
}

/** Keeps the known start of a running job, unless the new one differs by more than START_JITTER_MS. */
function withSteadyStart(fresh: Row, known: Row | null): Row {
  const startMs = known?.startMs ?? null;
  const isSameStart = Math.abs((fresh.startMs ?? 0) - (startMs ?? 0)) < START_JITTER_MS;
  return fresh.endMs === null && isSameStart ? { ...fresh, startMs } : fresh;
}
