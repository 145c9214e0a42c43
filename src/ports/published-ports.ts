// A container's ports belong to its engine, not to a process of the job. So the engine is asked.
import { nowMs } from '../platform/machine-loop.ts';
import type { ContainerSearch, FoundContainer } from '../protocol/jobs/containers.ts';
import type { AttemptKey, JobId, NodeId, Result } from '../util/index.ts';

/** While a command may start containers, each question is followed by this multiple of its time. */
const PAUSE_PER_DURATION = 40;
const PAUSE_MS_MIN = 500;
const PAUSE_MS_MAX = 5000;
/** The ports of followed containers mostly change by a command, which ends this pause. */
const FOLLOWED_PAUSE_MS = 60_000;

export interface PublishedPortsOptions {
  readonly findContainers: (
    origin: NodeId,
    key: AttemptKey,
    search: ContainerSearch,
  ) => Promise<Result<FoundContainer[], string>>;
}

interface Known {
  ports: readonly number[];
  /** Infinite while the engine is being asked. */
  dueAtMs: number;
  isOutdated: boolean;
}

export class PublishedPorts {
  readonly #options: PublishedPortsOptions;
  readonly #known = new Map<JobId, Known>();

  constructor(options: PublishedPortsOptions) {
    this.#options = options;
  }

  of(job: JobId): readonly number[] {
    return this.#known.get(job)?.ports ?? [];
  }

  forget(job: JobId): void {
    this.#known.delete(job);
  }

  /** Call this when containers may have started or stopped. */
  outdate(): void {
    for (const known of this.#known.values()) known.isOutdated = true;
  }

  /**
   * Asks the engine if that is due. Only a job's first answer is waited for, so that a new daemon
   * does not have ports closed that are still there.
   */
  async refresh(origin: NodeId, key: AttemptKey, search: ContainerSearch): Promise<void> {
    const known = this.#known.get(key.job);
    if (known === undefined) {
      const first = { ports: [], dueAtMs: 0, isOutdated: false };
      this.#known.set(key.job, first);
      return this.#ask(first, origin, key, search);
    }

    const isDue = known.isOutdated ? known.dueAtMs < Infinity : known.dueAtMs <= nowMs();
    if (isDue) void this.#ask(known, origin, key, search);
  }

  /** If the engine does not answer, the ports stay as they were. */
  async #ask(
    known: Known,
    origin: NodeId,
    key: AttemptKey,
    search: ContainerSearch,
  ): Promise<void> {
    const beganMs = nowMs();
    known.dueAtMs = Infinity;
    known.isOutdated = false;
    const found = await this.#options.findContainers(origin, key, search);
    if (found.ok) known.ports = found.value.flatMap(({ ports }) => ports);

    const byCostMs = Math.max(PAUSE_MS_MIN, PAUSE_PER_DURATION * (nowMs() - beganMs));
    const isFollower = search.ids !== undefined && found.ok;
    known.dueAtMs = nowMs() + (isFollower ? FOLLOWED_PAUSE_MS : Math.min(byCostMs, PAUSE_MS_MAX));
  }
}
