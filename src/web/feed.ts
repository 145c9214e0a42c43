import {
  append,
  escapeControls,
  MeshError,
  messageOf,
  MS_PER_SECOND,
  namesOf,
  shortened,
} from '../util/index.ts';
import { isListed } from '../protocol/groups.ts';
import { waitUpTo } from '../platform/pause.ts';
import type { ApiClient, JobRecord, LoadSample, StatusReport } from '../client/types.ts';
import type { MeshUpdate, Result, Row } from './api-types.ts';
import { listedCommand, readPartTitle } from '../jobs/rules/part-title.ts';
import { hasSucceeded } from '../jobs/rules/run-object.ts';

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
  askedMs: number;
  sampledMs: number;
  asking: Promise<void> | null;
  samples: readonly LoadSample[];
  samplesVersion: number;
  isOnBattery: boolean;
  fault: string | null;
}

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
  /**
   * Counts changes. It begins above those of an earlier `meshwork ui` on this port, whose pages may
   * still be open.
   */
  #version = Date.now() * VERSIONS_PER_MS_MAX;
  #firstVersion = 0;

  constructor(api: () => Promise<FeedApi>) {
    this.#api = api;
  }

  async changes(since: number): Promise<MeshUpdate> {
    const fault = await this.#refresh();
    const changed = [...this.#rows].filter(([, { version }]) => version > since);
    const reported = changed.slice(0, ROWS_PER_ANSWER_MAX);
    const hasMore = reported.length < changed.length;
    const watched = [...this.#nodes];
    const { local_node: self = '', nodes = [], nearby = [], notices = [] } = this.#status ?? {};
    const machines = nodes.map((node) => ({
      ...node,
      // Capabilities are the largest part of a status, and the page does not show them.
      capabilities: [],
      isOnBattery: this.#nodes.get(node.id)?.isOnBattery === true,
    }));
    return {
      version: (hasMore ? reported.at(-1)?.[1].version : undefined) ?? this.#version,
      hasMore,
      isNew: since < this.#firstVersion,
      rows: reported.flatMap(([, { row }]) => row ?? []),
      gone: reported.flatMap(([id, { row }]) => (row === null ? id : [])),
      samples: Object.fromEntries(
        watched.flatMap(([id, one]) => (one.samplesVersion > since ? [[id, one.samples]] : [])),
      ),
      ...escapeDeep({
        self,
        machines,
        nearby,
        notices: [...notices, ...this.#faultNotices()],
        fault,
      }),
    };
  }

  /**
   * Updates a row from a record that the page fetched. The daemon's `watch` does not repeat a job
   * after `apply`.
   */
  note(record: JobRecord): void {
    if (this.#rows.has(record.job)) this.#store(record, record.origin_id, Date.now());
  }

  /**
   * Makes one notice for each reason why nodes don't list their jobs. An older daemon here is one
   * reason for all.
   */
  #faultNotices(): string[] {
    const names = new Map<string, string[]>();
    for (const { id, name, reachable } of this.#status?.nodes ?? []) {
      const why = this.#nodes.get(id)?.fault ?? null;
      if (reachable && why !== null) append(names, why, name);
    }
    return [...names].map(
      ([why, all]) =>
        `jobs of ${namesOf(all, all.length, NAMES_SHOWN_MAX)} may be missing here: ${why}`,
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
      const asked = status.nodes
        .filter(({ reachable }) => reachable)
        .map(({ id }) => this.#poll(api, id));
      await waitUpTo(Promise.all(asked), NODES_MS_MAX);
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
    this.#status = status;
    const members = new Set(status.nodes.map(({ id }) => id));
    for (const id of this.#nodes.keys()) {
      if (members.has(id)) continue;
      this.#nodes.delete(id);
      // Nobody will ever report the end of a job whose origin has left.
      const open = [...this.#rows].filter(
        ([, { row }]) => row?.origin === id && row.endMs === null,
      );
      for (const [job] of open) this.#set(job, null, false);
    }
  }

  #poll(api: FeedApi, node: string): Promise<void> {
    const never = Number.NEGATIVE_INFINITY;
    const unseen = { sinceMs: 0, askedMs: never, sampledMs: never, samples: [], samplesVersion: 0 };
    const watched = this.#nodes.get(node) ?? {
      ...unseen,
      asking: null,
      isOnBattery: false,
      fault: null,
    };
    this.#nodes.set(node, watched);
    if (watched.asking !== null || performance.now() - watched.askedMs < POLL_MS_MIN)
      return Promise.resolve();
    watched.askedMs = performance.now();
    watched.asking = this.#readPages(api, node, watched)
      .then(() => null, messageOf)
      .then((fault) => void Object.assign(watched, { asking: null, fault }));
    return watched.asking;
  }

  async #readPages(api: FeedApi, node: string, watched: NodeState): Promise<void> {
    let before: string | undefined;
    let firstMs: number | undefined;
    for (let page = 0; page < ANSWERS_MAX; page++) {
      const samples =
        performance.now() - watched.sampledMs >= SAMPLES_MS ? { samples_s: SAMPLED_S } : {};
      const reported = await api.call('watch', {
        node,
        since_ms: watched.sinceMs,
        before,
        ...samples,
      });
      if (this.#nodes.get(node) !== watched) return;
      firstMs ??= reported.now_ms;
      for (const record of reported.records) this.#store(record, node, reported.now_ms);
      if (reported.load !== undefined) {
        const aheadS = Math.round((reported.now_ms - Date.now()) / MS_PER_SECOND);
        watched.samples = reported.load.samples.map(([atS, ...values]) => [
          atS - aheadS,
          ...values,
        ]);
        watched.samplesVersion = ++this.#version;
        watched.sampledMs = performance.now();
        watched.isOnBattery = reported.load.on_battery;
      }
      before = reported.records.at(-1)?.job;
      if (reported.more === 0 || before === undefined) break;
    }
    watched.sinceMs = Math.max(1, (firstMs ?? 0) - OVERLAP_MS);
    this.#forgetOldest();
  }

  /**
   * Stores a record from node `by`. The executor's counts only until the origin reports one, or
   * while that is away.
   */
  #store(record: JobRecord, by: string, nowMs: number): void {
    const known = this.#rows.get(record.job);
    // No member can take over another's job by naming its id. Only this node's own record may
    // change a job's origin.
    const isOwn = by === this.#status?.local_node && by === record.origin_id;
    if (!isOwn && (known?.row?.origin ?? record.origin_id) !== record.origin_id) return;
    const isOfOrigin = by === record.origin_id;
    const isOriginAway =
      this.#status?.nodes.find(({ id }) => id === record.origin_id)?.reachable !== true;
    if (known?.isOfOrigin === true && !isOfOrigin && !(isOriginAway && known.row?.endMs === null))
      return;
    // Lists leave out ended jobs of `doctor --try`, and an ended group if the outcomes of its items
    // are known.
    if (!isListed(record))
      return known?.row == null ? undefined : this.#set(record.job, null, isOfOrigin);
    // A queued job has no position while it asks for a slot. Its row is kept then, so that the page
    // does not flicker.
    if (
      record.state === 'queued' &&
      record.queue_position === null &&
      known?.row?.queue !== undefined
    )
      return;
    const fresh = rowOf(record, nowMs);
    const startMs = known?.row?.startMs ?? null;
    const isSameStart =
      fresh.endMs === null && Math.abs((fresh.startMs ?? 0) - (startMs ?? 0)) < START_JITTER_MS;
    const row = isSameStart ? { ...fresh, startMs } : fresh;
    if (known?.isOfOrigin !== isOfOrigin || JSON.stringify(row) !== JSON.stringify(known.row))
      this.#set(row.id, row, isOfOrigin);
  }

  #set(job: string, row: Row | null, isOfOrigin: boolean): void {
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

const TEXT_CHARS_MAX = 300;

const brief = (text: string): string => escapeControls(shortened(text, TEXT_CHARS_MAX), '\n\t');

/** Exit codes after Ctrl-C, and after the reader of the output has gone, as with `| head`. */
const ENDED_BY_USER: ReadonlySet<number | null> = new Set([130, 141]);
/**
 * The exit code of a shell for a mistyped command, and of the jobs of `meshwork cp` for a mistyped
 * path.
 */
const MISTYPED = 127;
const NO_SUCH_NAME: ReadonlySet<string> = new Set([
  'unknown_node',
  'ambiguous_node',
  'no_capable_node',
  'cwd_missing',
]);

/**
 * Whether a failure needs no banner: a mistyped name, or a shell, whose last exit code its user has
 * already seen.
 */
const isHarmless = ({ return_code: code, error, command }: JobRecord): boolean =>
  error === null ? code === MISTYPED || command === 'shell' : NO_SUCH_NAME.has(error.code);

function resultOf(record: JobRecord): Result {
  if (record.state !== 'finished')
    return record.state === 'running' || record.duration_ms > 0 ? 'running' : 'waiting';
  const isCancelled =
    record.reason === 'cancelled' ||
    (record.error === null && ENDED_BY_USER.has(record.return_code));
  if (hasSucceeded(record)) return 'ok';
  return isCancelled ? 'cancelled' : 'failed';
}

function textOf({ reason, return_code: code, signal, error, detail, state }: JobRecord): string {
  if (reason === 'exited') return error === null ? `exit ${code}` : `exit ${code}, but incomplete`;
  if (reason === 'signaled') return `ended by ${signal ?? 'a signal'}`;
  if (reason === 'timeout') return 'timed out';
  if (reason === 'unknown') return 'outcome unknown';
  return reason ?? (detail === '' ? state : detail);
}

/**
 * Makes the page's row for a job.
 * @param nowMs the time on the clock of the node that reported the record
 */
export function rowOf(record: JobRecord, nowMs: number): Row {
  const {
    finished_ms: finishedMs,
    duration_ms: durationMs,
    queue_position: position,
    changes,
    batch: run,
  } = record;
  const result = resultOf(record);
  const submittedMs = record.submitted_ms;
  // A clock may be set back while a job runs. Still no job ends before it began.
  const endMs =
    finishedMs === null
      ? null
      : Math.max(submittedMs, finishedMs - (record.trace?.returning_ms ?? 0));
  const hasRun = result === 'running' || (endMs !== null && record.executed_on_id !== null);
  const title = readPartTitle(record.command);
  return {
    id: record.job,
    command: brief(listedCommand(record.command)),
    ...(title === null || run === undefined
      ? {}
      : { split: { run, command: brief(title.command) } }),
    origin: record.origin_id,
    node: record.executed_on_id,
    nodeName: brief(record.executed_on ?? ''),
    project: brief(record.project ?? record.cwd ?? ''),
    result,
    text: brief(textOf(record)),
    submittedMs,
    startMs: hasRun ? Math.max(submittedMs, (endMs ?? nowMs) - durationMs) : null,
    endMs,
    ...(result === 'failed' && !isHarmless(record) ? { isFailure: true } : {}),
    ...(record.slotless === true ? { slotless: true } : {}),
    ...(position === null ? {} : { queue: { position, nodes: record.waits_at ?? [] } }),
    ...(changes !== null && changes.conflicts.length + changes.held_back.length > 0
      ? { needsLook: true }
      : {}),
  };
}

/** Escapes the control characters in all texts of a document, except for ends of lines and tabs. */
export const escapeDeep = <T>(document: T): T =>
  JSON.parse(JSON.stringify(document), (_, value: unknown) =>
    typeof value === 'string' ? escapeControls(value, '\n\t') : value,
  ) as T;
