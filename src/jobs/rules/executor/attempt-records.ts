import {
  type AttemptKey,
  type JobId,
  type MeshId,
  attemptKey,
  attemptName,
  RecentMap,
  unreachable,
} from '../../../util/index.ts';
import type { AttemptEntry } from '../../../protocol/jobs/journal-entries.ts';
import { attemptResultSchema, emptyResult } from '../../../protocol/jobs/jobs.ts';
import type {
  AttemptResult,
  EarlierAttempts,
  GivenAttempt,
  RestoredAttempt,
  RunState,
} from './executor-state.ts';

export const DROPPED_MAX = 10_000;

export interface AttemptFacts extends GivenAttempt {
  /** The mesh in which the job was submitted. A stored entry may lack it; see `assignMissingMesh`. */
  readonly mesh?: MeshId | undefined;
  readonly cwd: string;
  readonly command: string;
  /** The id of the runner process that got the attempt. */
  readonly instance: string;
  /** `shell --no-record`: the output is written to no disk, and only the origin may read it. */
  readonly unrecorded?: boolean | undefined;
  /** This node's wall clock. */
  readonly startedAtMs: number;
  readonly end: {
    readonly result: AttemptResult;
    readonly atMs: number;
    readonly acked: boolean;
  } | null;
}

/** Limits for keeping the records and logs of ended attempts (`jobs.*` in config.toml). */
export interface RetentionLimits {
  readonly ageMsMax: number;
  readonly bytesMax: number;
  readonly attemptsMax: number;
  readonly logBytesMax: number;
}

/**
 * An attempt that the runner kept while no daemon ran: the KeptAttempt of
 * src/processes/runner-client.ts.
 */
export type KeptAttempt = AttemptKey & RunState;

interface Restored extends EarlierAttempts {
  /** New entries for the journal: attempts that ended while no daemon ran. */
  readonly entries: readonly AttemptEntry[];
}

/**
 * The executor's in-memory copy of its journal: all running attempts, and ended ones within
 * `RetentionLimits`. Attempts beyond these limits are "dropped": only their ids are kept, so that
 * they never start again.
 */
export class AttemptRecords {
  readonly #limits: RetentionLimits;
  readonly #running = new Map<string, AttemptFacts>();
  /** In the order of their ends. */
  readonly #ended = new Map<string, AttemptFacts>();
  readonly #dropped = new RecentMap<JobId, EntryOf<'dropped'>>(DROPPED_MAX);
  #keptBytes = 0;

  constructor(limits: RetentionLimits) {
    this.#limits = limits;
  }

  get(key: AttemptKey): AttemptFacts | undefined {
    return this.#running.get(attemptName(key)) ?? this.#ended.get(attemptName(key));
  }

  get running(): AttemptFacts[] {
    return [...this.#running.values()];
  }

  /**
   * Applies a journal entry in memory only. An end is ignored if the attempt's start is unknown (a
   * damaged entry).
   */
  apply(entry: AttemptEntry): void {
    const name = attemptName(entry);
    const known = this.get(entry);
    const isRunning = known?.end === null;
    switch (entry.e) {
      case 'started':
        if (known === undefined) this.#running.set(name, factsOfStartedAttempt(entry));
        return;
      case 'detached':
        if (known !== undefined) this.#put({ ...known, isBackground: true });
        return;
      case 'ended':
        if (!isRunning) return;
        this.#running.delete(name);
        this.#put({
          ...known,
          end: { result: attemptResultSchema.parse(entry), atMs: entry.at_ms, acked: false },
        });
        this.#keptBytes += this.#bytesOnDisk(this.get(entry));
        return;
      case 'acked':
        if (known?.end) this.#put({ ...known, end: { ...known.end, acked: true } });
        return;
      case 'dropped':
        if (isRunning) return;
        this.#ended.delete(name);
        this.#keptBytes -= this.#bytesOnDisk(known);
        this.#dropped.set(entry.job, entry);
        return;
      default:
        unreachable(entry);
    }
  }

  /** Forgets an attempt that the runner did not get, and whose start is not in the journal. */
  withdraw(key: AttemptKey): void {
    this.#running.delete(attemptName(key));
  }

  assignMissingMesh(mesh: MeshId): void {
    for (const entries of [this.#running, this.#ended, this.#dropped]) fillInMesh(entries, mesh);
  }

  entries(): AttemptEntry[] {
    return [
      ...this.#dropped.values(),
      ...[...this.#ended.values(), ...this.#running.values()].flatMap(journalOf),
    ];
  }

  /** Ended attempts that must be dropped now, the oldest first. */
  expired(nowWallMs: number): AttemptFacts[] {
    const due: AttemptFacts[] = [];
    let bytes = this.#keptBytes;
    let count = this.#ended.size;
    for (const attempt of this.#ended.values()) {
      const isOld = nowWallMs - (attempt.end?.atMs ?? nowWallMs) > this.#limits.ageMsMax;
      if (!isOld && bytes <= this.#limits.bytesMax && count <= this.#limits.attemptsMax) break;
      due.push(attempt);
      bytes -= this.#bytesOnDisk(attempt);
      count -= 1;
    }
    return due;
  }

  find(jobPrefix: string): AttemptFacts[] {
    const found = [...this.#ended.values(), ...this.#running.values()].filter(({ job }) =>
      job.startsWith(jobPrefix),
    );
    return found.toSorted((a, b) => a.attempt - b.attempt);
  }

  droppedAt(prefix: string, onlyMesh: MeshId | null = null): number | null {
    return droppedAt(this.#dropped, prefix, onlyMesh);
  }

  /**
   * Records the ends that came while no daemon ran. An attempt that the runner no longer has ends
   * as `unknown`. The caller journals `entries`.
   */
  restore(keptByRunner: readonly KeptAttempt[], nowWallMs: number): Restored {
    const keptByName = new Map(keptByRunner.map((attempt) => [attemptName(attempt), attempt]));
    const message = 'the runner that ran it is gone';
    const entries = [...this.#running.values()].flatMap((attempt): AttemptEntry[] => {
      const kept = keptByName.get(attemptName(attempt));
      if (kept?.kind === 'running') return [];
      const result = kept === undefined ? emptyResult({ kind: 'unknown', message }) : kept.result;
      return [endedEntry(attempt, result, nowWallMs)];
    });
    const unjournaled = keptByRunner.filter((attempt) => this.get(attempt) === undefined);
    for (const entry of entries) this.apply(entry);

    const attempts: RestoredAttempt[] = this.running.map((facts) => ({
      ...givenAttemptOf(facts),
      kind: 'running',
      // The journal does not say whether it has secrets, or who else may have them.
      secretRecipients: [facts.from],
    }));
    const acked: AttemptKey[] = [];
    for (const facts of this.#ended.values()) {
      if (facts.end?.acked === false)
        attempts.push({ ...givenAttemptOf(facts), kind: 'ended', result: facts.end.result });
      else acked.push(facts);
    }
    return {
      attempts,
      given: [...acked, ...unjournaled, ...this.#droppedAttempts()].map(attemptKey),
      unjournaled: unjournaled.filter(({ kind }) => kind === 'running').map(attemptKey),
      isWhole: this.#dropped.size < DROPPED_MAX,
      entries,
    };
  }

  /**
   * All attempts of dropped jobs, which must never start again. Entries name only the last attempt
   * of each job.
   */
  #droppedAttempts(): AttemptKey[] {
    return [...this.#dropped].flatMap(([job, { attempt: last }]) =>
      Array.from({ length: last }, (_, index) => ({ job, attempt: index + 1 })),
    );
  }

  #put(attempt: AttemptFacts): void {
    (attempt.end === null ? this.#running : this.#ended).set(attemptName(attempt), attempt);
  }

  #bytesOnDisk(attempt: AttemptFacts | undefined): number {
    const result = attempt?.end?.result;
    return result === undefined || attempt?.unrecorded === true
      ? 0
      : Math.min(result.stdout_bytes + result.stderr_bytes, this.#limits.logBytesMax);
  }
}

/**
 * When a job of this mesh (null: of any), whose id begins with `prefix`, was dropped: ms since
 * 1970, or null.
 */
export function droppedAt(
  dropped: ReadonlyMap<JobId, { readonly at_ms: number; readonly mesh?: MeshId | undefined }>,
  prefix: string,
  onlyMesh: MeshId | null,
): number | null {
  for (const [job, { at_ms: atMs, mesh }] of dropped) {
    if (job.startsWith(prefix) && (onlyMesh === null || mesh === onlyMesh)) return atMs;
  }
  return null;
}

export function fillInMesh(
  entries: Map<string, { mesh?: MeshId | undefined }>,
  mesh: MeshId,
): void {
  // A `RecentMap` moves each entry that is set to its end, so the loop takes a copy.
  for (const [key, entry] of Array.from(entries))
    entries.set(key, { ...entry, mesh: entry.mesh ?? mesh });
}

function givenAttemptOf({
  job,
  attempt,
  from,
  isBackground,
  nesting,
  grant,
  reconnectMs,
}: AttemptFacts): GivenAttempt {
  return { job, attempt, from, isBackground, nesting, grant, reconnectMs };
}

type EntryOf<E extends AttemptEntry['e']> = Extract<AttemptEntry, { e: E }>;

function factsOfStartedAttempt(entry: EntryOf<'started'>): AttemptFacts {
  const { e: _started, at_ms: startedAtMs, reconnect_ms: reconnectMs, ...fields } = entry;
  const {
    cpus,
    memory_bytes: memoryBytes,
    parent,
    ancestors,
    locks,
    lender,
    slotless,
    standby,
    durable: isBackground,
    ...facts
  } = fields;
  const grant = { cpus, memoryBytes, parent, ancestors, locks, lender, slotless, standby };
  return { ...facts, isBackground, grant, reconnectMs, startedAtMs, end: null };
}

export function startedEntry(facts: Omit<AttemptFacts, 'end'>): EntryOf<'started'> {
  const { job, attempt, mesh, from, isBackground, cwd, command, instance, nesting } = facts;
  const { memoryBytes, memoryPeakBytes: _notKept, ...granted } = facts.grant;
  const grant = { ...granted, memory_bytes: memoryBytes };
  const rest = {
    at_ms: facts.startedAtMs,
    reconnect_ms: facts.reconnectMs,
    unrecorded: facts.unrecorded,
  };
  return {
    e: 'started',
    job,
    attempt,
    mesh,
    from,
    durable: isBackground,
    cwd,
    command,
    instance,
    nesting,
    ...grant,
    ...rest,
  };
}

/** The count of skips is left out, since 2.1.0 would refuse the entry after a failed upgrade. */
export const endedEntry = (
  key: AttemptKey,
  { counted_skips: _notKept, ...result }: AttemptResult,
  atMs: number,
): EntryOf<'ended'> => ({
  e: 'ended',
  ...attemptKey(key),
  changes: null,
  ...result,
  at_ms: atMs,
});

function journalOf(attempt: AttemptFacts): AttemptEntry[] {
  const { end } = attempt;
  const key = attemptKey(attempt);
  if (end === null) return [startedEntry(attempt)];
  const acked: AttemptEntry[] = end.acked ? [{ e: 'acked', ...key }] : [];
  return [startedEntry(attempt), endedEntry(key, end.result, end.atMs), ...acked];
}
