import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import {
  type AttemptKey,
  type Logger,
  attemptKey,
  attemptName,
  formatSize,
  messageOf,
  RecentMap,
} from '../../util/index.ts';
import { LAUNCH_FILES } from '../../protocol/launch-files.ts';
import { reasonOf } from '../../protocol/refusal-reasons.ts';
import { whenThere } from '../../platform/if-there.ts';
import { waitUpTo } from '../../platform/pause.ts';
import type { Launchable, Launcher, OtherMachines } from '../../processes/index.ts';
import type { DetectedFacts } from '../../platform/machine/machine-interface.ts';
import {
  CORES_MAX,
  GPUS_MAX,
  LABEL_KEY,
  LABELS_MAX,
  type Load,
  SLOTS_MAX,
} from '../../protocol/facts.ts';
import type { JobMessageOf, Outcome, Reason } from '../../protocol/jobs.ts';
import { LOAD_TEXT_CHARS_MAX } from '../../protocol/load-fields.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { Home } from '../../settings/home-paths.ts';
import {
  folderOf,
  launchRequest,
  genericLauncher,
  launchesFolder,
  openLaunches,
} from './launcher.ts';
import type { Machine } from './slurm-answers.ts';
import { notSharedText, SlurmClient } from './slurm-client.ts';
import { srunWords, type JobNeeds } from './srun-words.ts';

/**
 * How often Slurm is polled: often after a job has started or ended, and ever less often while
 * nothing happens.
 */
const POLL_MS_MIN = 2000;
const POLL_MS_MAX = 30_000;
const TICK_MS = 500;
const RECHECK_MS = 60_000;
/**
 * srun rejects a job immediately. If srun is still running after this time, Slurm has accepted the
 * job.
 */
const ACCEPTED_AFTER_MS = 10_000;
const START_WAIT_MS = 3000;
const NEEDS_KEPT_MAX = 4 * SLOTS_MAX;
const NAME_CHARS_MAX = 128;
const NO_NEEDS: JobNeeds = { cpus: null, memoryBytes: null, needsGpu: false, features: [] };
/** What srun prints while Slurm's queue is full. Slurm does not list such a job. */
const QUEUE_FULL = /sleeping and retrying\.?\s*$/;
/** Matches what srun prints for a job that Slurm accepted and somebody then cancelled. */
const WITHDRAWN = /revoked|cancel/i;

type Reserve = JobMessageOf<'job.reserve'>;

export interface SlurmOptions {
  readonly home: Pick<Home, 'path'>;
  readonly login: Readonly<Record<string, string>>;
  readonly options: readonly string[];
  readonly log: Logger;
}

/**
 * Presents a Slurm cluster as one node: reports its machines as facts and load, and starts commands
 * by `srun`.
 */
export class Slurm implements Launcher {
  readonly elsewhere: OtherMachines = {
    whyNoViews: () => this.#whyNoViews,
    onViews: (listener) => void (this.#onViews = listener),
  };
  readonly #options: SlurmOptions;
  readonly #client: SlurmClient;
  readonly #plain: Launcher;
  /** What each attempt has asked for in `job.reserve`, since `job.start` does not repeat it. */
  readonly #needs = new RecentMap<string, JobNeeds>(NEEDS_KEPT_MAX);
  /** Slurm's reason for each attempt that waits, by the attempt's name. */
  #waits = new Map<string, string>();
  #machines: readonly Machine[] = [];
  #pollError: string | null = 'Slurm has not answered yet';
  /** Why srun rejected the probe job. It would reject every command for the same reason. */
  #rejection: string | null = null;
  #isShared: boolean | null = null;
  #whyNoViews: string | null = 'Slurm has not yet run the job that tries them';
  #probing: Promise<void> | null = null;
  #onViews: () => void = () => undefined;
  #polledAtMs = -Infinity;
  #pollAfterMs = POLL_MS_MIN;
  #probedMs = -Infinity;
  #isPolling = false;
  #onMachines: () => void = () => undefined;

  constructor(options: SlurmOptions) {
    this.#options = options;
    this.#client = new SlurmClient(options.login, options.options);
    this.#plain = genericLauncher([], options.home, options.login);
  }

  /**
   * Wraps this machine's probe so that it reports the cluster's size. Platform and tools remain
   * this machine's.
   */
  wrapProbe(own: NodeProbe): NodeProbe {
    let timer: NodeJS.Timeout | undefined;
    const facts = (): DetectedFacts => this.#facts(own.facts());
    return {
      ...withoutOwnLoad(own),
      facts,
      start: async (onFacts) => {
        const asked = this.#pollIfDue().then(() => this.#probing);
        await Promise.all([own.start(() => onFacts(facts())), waitUpTo(asked, START_WAIT_MS)]);
        this.#onMachines = () => onFacts(facts());
        timer = setInterval(() => void this.#pollIfDue(), TICK_MS).unref();
        return facts();
      },
      stop: () => {
        clearInterval(timer);
        this.#client.stop();
        this.#onMachines = () => undefined;
        this.#onViews = () => undefined;
        own.stop();
      },
    };
  }

  load(own: Load): Load {
    const taken = this.#sum('taken');
    const idle = this.#sum('idle');
    const problem = this.#problem();
    const note =
      problem ??
      this.#waitsText() ??
      (idle === 0 ? 'Slurm has no free CPU: commands wait there' : null);
    return {
      ...this.#plain.load(own),
      cpu_percent: taken + idle === 0 ? 100 : (100 * taken) / (taken + idle),
      load_1m: Math.min(CORES_MAX, taken),
      // Slurm lets a command wait for memory, so none is refused for that.
      memory_available_bytes: this.#sum('memoryBytes'),
      overloaded: own.overloaded || problem !== null || idle === 0,
      ...(note === null ? {} : { cluster: note.slice(0, LOAD_TEXT_CHARS_MAX) }),
    };
  }

  adaptReserve(reserve: Reserve): Reserve {
    if (!reserve.dry_run) this.#needs.set(attemptName(reserve), this.#needsOf(reserve));
    return this.#plain.adaptReserve(reserve);
  }

  refusals(reserve: Reserve): readonly Reason[] {
    const problem = this.#problem();
    if (problem !== null) return [reasonOf('other', `takes no commands now, since ${problem}`)];
    const { cpus, memoryBytes, needsGpu, features } = this.#needsOf(reserve);
    const fits = (machine: Machine): boolean =>
      machine.cpus >= (cpus ?? 0) &&
      machine.memoryBytes >= (memoryBytes ?? 0) &&
      (!needsGpu || machine.gpus.length > 0) &&
      features.every((feature) => machine.features.includes(feature));
    if (this.#machines.some(fits)) return [];
    const size = [
      cpus === null ? [] : `${cpus} CPUs`,
      memoryBytes === null ? [] : formatSize(memoryBytes),
    ];
    const wanted = [...size, needsGpu ? 'a GPU' : [], features].flat().join(' and ');
    return [reasonOf('capability', `has no single machine with ${wanted}`)];
  }

  adaptRun<T extends Launchable>(request: T): T {
    const { home, login } = this.#options;
    const folder = folderOf(home, attemptKey(request));
    const limits = this.#machines.map(({ minutesMax }) => minutesMax);
    const site = { options: this.#client.options, minutesMax: Math.max(0, ...limits) || Infinity };
    const words = srunWords(
      request,
      this.#needs.get(attemptName(request)) ?? NO_NEEDS,
      site,
      folder,
    );
    this.#pollAfterMs = POLL_MS_MIN;
    return launchRequest(request, words, folder, login);
  }

  whyWaiting(attempt: AttemptKey): string | undefined {
    const reason = this.#waits.get(attemptName(attempt));
    return reason === undefined ? undefined : `waits in Slurm: ${reason}`.slice(0, NAME_CHARS_MAX);
  }

  /**
   * Also cancels the job in Slurm, since an srun that is killed before its command begins leaves
   * the job queued.
   */
  ended(attempt: AttemptKey, outcome: Outcome): void {
    this.#waits.delete(attemptName(attempt));
    this.#pollAfterMs = POLL_MS_MIN;
    if (['cancelled', 'timeout', 'spawn_failed'].includes(outcome.kind)) void this.#cancel(attempt);
  }

  async #cancel({ job }: AttemptKey): Promise<void> {
    const answer = await this.#client.cancel(job);
    if (!answer.ok)
      this.#options.log.warn('a job may be left in Slurm', { job, error: answer.error });
  }

  #problem(): string | null {
    return (
      this.#pollError ??
      this.#rejection ??
      (this.#isShared === false ? notSharedText(this.#options.home.path) : null)
    );
  }

  #sum(field: 'cpus' | 'taken' | 'idle' | 'memoryBytes'): number {
    return this.#machines.reduce((sum, machine) => sum + machine[field], 0);
  }

  #features(): string[] {
    return [...new Set(this.#machines.flatMap(({ features }) => features))].filter((name) =>
      LABEL_KEY.test(name),
    );
  }

  /**
   * Reports one core until Slurm has answered, so that origins still ask this node and learn why it
   * refuses.
   */
  #facts(own: DetectedFacts): DetectedFacts {
    const labels = [
      ...Object.entries(own.labels),
      ...this.#features().map((name) => [name, 'yes'] as const),
    ];
    const gpus = new Set(this.#machines.flatMap((machine) => machine.gpus));
    return {
      ...own,
      cores: Math.max(1, Math.min(CORES_MAX, this.#sum('cpus'))),
      memory_bytes: this.#sum('memoryBytes'),
      gpus: [...gpus].slice(0, GPUS_MAX).map((name) => name.slice(0, NAME_CHARS_MAX)),
      labels: { ...Object.fromEntries(labels.slice(0, LABELS_MAX)), ...own.labels },
    };
  }

  #needsOf({ requires: { cpus, memory_bytes: memoryBytes, capabilities } }: Reserve): JobNeeds {
    const labels = capabilities.map((capability) => /^label:([^=]+)/.exec(capability)?.[1]);
    const features =
      labels.length === 0 ? [] : this.#features().filter((name) => labels.includes(name));
    return { cpus, memoryBytes, needsGpu: capabilities.includes('gpu'), features };
  }

  #waitsText(): string | null {
    const { size } = this.#waits;
    if (size === 0) return null;
    return `${size === 1 ? '1 job waits' : `${size} jobs wait`} in Slurm: ${[...new Set(this.#waits.values())].join(', ')}`;
  }

  /** Polls Slurm for its machines and waiting jobs, if a poll is due. Never rejects. */
  async #pollIfDue(): Promise<void> {
    if (this.#isPolling || nowMs() - this.#polledAtMs < this.#pollAfterMs) return;
    this.#isPolling = true;
    this.#pollAfterMs = Math.min(POLL_MS_MAX, this.#pollAfterMs * 2);
    try {
      await this.#pollMachines();
      await this.#pollWaits();
    } catch (error) {
      this.#options.log.warn('the waits in Slurm cannot be found out', { error: messageOf(error) });
    }
    this.#polledAtMs = nowMs();
    this.#isPolling = false;
  }

  async #pollMachines(): Promise<void> {
    const answer = await this.#client.machines();
    const trouble = answer.ok ? null : answer.error;
    if (trouble !== null && trouble !== this.#pollError)
      this.#options.log.warn('no commands are taken', { trouble });
    this.#pollError = trouble;
    if (!answer.ok) {
      // The probe job may have failed for the same reason, so it is repeated as soon as Slurm
      // answers again.
      this.#probedMs = -Infinity;
      return;
    }
    const shape = (): string =>
      JSON.stringify(this.#machines.map((machine) => ({ ...machine, taken: 0, idle: 0 })));
    const before = shape();
    this.#machines = answer.value;
    if (shape() !== before) this.#onMachines();
    if (this.#isShared !== true && nowMs() - this.#probedMs >= RECHECK_MS)
      this.#probing ??= this.#probe();
  }

  /**
   * Checks that the cluster sees MESHWORK_HOME, and whether it allows views. Commands are accepted
   * meanwhile and run without views. That is safe, since no command can begin on a machine that
   * does not see the folder.
   */
  async #probe(): Promise<void> {
    const startMs = nowMs();
    const taken = setTimeout(() => (this.#rejection = null), ACCEPTED_AFTER_MS).unref();
    const answer = await this.#client.probe(launchesFolder(this.#options.home), null);
    clearTimeout(taken);
    const isRejected =
      !answer.ok && nowMs() - startMs < ACCEPTED_AFTER_MS && !WITHDRAWN.test(answer.error);
    this.#rejection = isRejected ? `${answer.error}: see exec.launcher_options` : null;
    this.#probedMs = nowMs();
    this.#probing = null;
    if (!answer.ok)
      return this.#options.log.info('the look at the cluster has not run yet', {
        why: answer.error,
      });
    const hadViews = this.#whyNoViews === null;
    this.#isShared = answer.value.isSeen;
    this.#whyNoViews =
      answer.value.whyNoViews === null ? null : `on the cluster: ${answer.value.whyNoViews}`;
    if (hadViews !== (this.#whyNoViews === null)) this.#onViews();
  }

  async #pollWaits(): Promise<void> {
    const { home } = this.#options;
    const open = await openLaunches(home);
    const answer =
      open.length === 0 || this.#pollError !== null ? null : await this.#client.reasons();
    const reasons = answer?.ok === true ? answer.value : null;
    const waits = new Map<string, string>();
    for (const name of reasons === null ? [] : open) {
      const listed = reasons?.get(name.split('.')[0] ?? '');
      const said = await whenThere(
        readFile(join(launchesFolder(home), name, LAUNCH_FILES.said), 'utf8'),
      );
      const reason = listed ?? (QUEUE_FULL.test(said ?? '') ? 'its queue is full' : undefined);
      if (reason !== undefined) waits.set(name, reason);
    }
    this.#waits = waits;
  }
}

/**
 * Wraps a probe so that it reports this machine as idle: commands do not run on it, so its load
 * does not count.
 */
export function withoutOwnLoad(own: NodeProbe): NodeProbe {
  return {
    managers: own.managers,
    facts: () => own.facts(),
    start: (onFacts) => own.start(onFacts),
    stop: () => own.stop(),
    whenProbed: () => own.whenProbed(),
    refreshManagers: () => own.refreshManagers(),
    lookFor: (names) => own.lookFor(names),
    hasTool: (name) => own.hasTool(name),
    toolsOf: (names, caller) => own.toolsOf(names, caller),
    sampleLoad: () => ({ ...own.sampleLoad(), ...IDLE }),
  };
}

const IDLE = {
  cpu_percent: 0,
  memory_percent: 0,
  load_1m: 0,
  psi_cpu_some_avg10: 0,
  isMemoryShort: false,
};
