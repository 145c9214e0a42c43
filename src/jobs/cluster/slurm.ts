// Presents a Slurm cluster as one node: reports its machines as facts and load, and starts commands
// by `srun`. What it knows of the cluster comes from `slurm-watch.ts` and `slurm-trial.ts`.
import type { DetectedFacts } from '../../platform/machine/machine-interface.ts';
import type { NodeProbe } from '../../platform/machine/system-probe.ts';
import { waitUpTo } from '../../platform/pause.ts';
import type { Launchable, Launcher, OtherMachines } from '../../processes/index.ts';
import { CORES_MAX, type Load, SLOTS_MAX } from '../../protocol/mesh/facts.ts';
import type { JobReserve, Outcome, Reason } from '../../protocol/jobs/jobs.ts';
import { LOAD_TEXT_CHARS_MAX } from '../../protocol/mesh/load-fields.ts';
import { reasonOf } from '../../protocol/jobs/refusal-reasons.ts';
import type { Home } from '../../settings/home-paths.ts';
import {
  attemptKey,
  type AttemptKey,
  attemptName,
  countOf,
  type Logger,
  RecentMap,
  sumOf,
  type Variables,
} from '../../util/index.ts';
import { clusterFacts, jobCpusOf, meetsNeeds, needsOf, needsText } from './cluster-machines.ts';
import { withoutOwnLoad } from './idle-probe.ts';
import { folderOf, genericLauncher, launchRequest } from './launcher.ts';
import { SlurmClient } from './slurm-client.ts';
import { SlurmTrial } from './slurm-trial.ts';
import { SlurmWatch } from './slurm-watch.ts';
import { type JobNeeds, type Site, srunWords } from './srun-words.ts';

const TICK_MS = 500;
const START_WAIT_MS = 3000;
const NEEDS_KEPT_MAX = 4 * SLOTS_MAX;
const WAIT_CHARS_MAX = 128;
const NO_NEEDS: JobNeeds = { cpus: null, memoryBytes: null, needsGpu: false, features: [] };

interface SlurmOptions {
  readonly home: Pick<Home, 'path'>;
  readonly login: Variables;
  readonly options: readonly string[];
  readonly log: Logger;
}

export class Slurm implements Launcher {
  readonly elsewhere: OtherMachines = {
    whyNoViews: () => this.#trial.whyNoViews,
    onViews: (listener) => void (this.#trial.onViewsChanged = listener),
  };
  readonly #options: SlurmOptions;
  readonly #client: SlurmClient;
  readonly #trial: SlurmTrial;
  readonly #watch: SlurmWatch;
  readonly #generic: Launcher;
  /** What each attempt has asked for in `job.reserve`, since `job.start` does not repeat it. */
  readonly #needs = new RecentMap<string, JobNeeds>(NEEDS_KEPT_MAX);
  #ticks: NodeJS.Timeout | undefined;

  constructor(options: SlurmOptions) {
    const { home, login, log } = options;
    this.#options = options;
    this.#client = new SlurmClient(login, options.options);
    this.#generic = genericLauncher([], home, login);

    const access = { client: this.#client, home, log };
    this.#trial = new SlurmTrial(access);
    this.#watch = new SlurmWatch(access, this.#trial);
  }

  /**
   * Wraps this machine's probe so that it reports the cluster's size. Platform and tools remain
   * this machine's.
   */
  wrapProbe(own: NodeProbe): NodeProbe {
    return {
      ...withoutOwnLoad(own),
      facts: () => this.#facts(own),
      start: (onFacts) => this.#start(own, onFacts),
      stop: () => this.#stop(own),
    };
  }

  load(own: Load): Load {
    const { machines, problem } = this.#watch;
    const taken = sumOf(machines, (one) => one.taken);
    const idle = sumOf(machines, (one) => one.idle);
    const note = problem ?? waitingText(this.#watch.waits, idle);

    return {
      ...this.#generic.load(own),
      cpu_percent: taken + idle === 0 ? 100 : (100 * taken) / (taken + idle),
      load_1m: Math.min(CORES_MAX, taken),
      // Slurm lets a command wait for memory, so none is refused for that.
      memory_available_bytes: sumOf(machines, (one) => one.memoryBytes),
      overloaded: own.overloaded || problem !== null || idle === 0,
      // Nobody knows how long a command would wait in a full cluster.
      ...(own.keep_free === 'never' && { keep_free: 'when_overloaded' }),
      cluster_job_cpus: jobCpusOf(machines),
      ...(note !== null && { cluster: note.slice(0, LOAD_TEXT_CHARS_MAX) }),
    };
  }

  adaptReserve(reserve: JobReserve): JobReserve {
    if (!reserve.dry_run)
      this.#needs.set(attemptName(reserve), needsOf(reserve.requires, this.#watch.machines));
    return this.#generic.adaptReserve(reserve);
  }

  refusals({ requires }: JobReserve): readonly Reason[] {
    const { machines, problem } = this.#watch;
    if (problem !== null) return [reasonOf('other', `takes no commands now, since ${problem}`)];

    const needs = needsOf(requires, machines);
    if (machines.some((machine) => meetsNeeds(machine, needs))) return [];
    return [reasonOf('capability', `has no single machine with ${needsText(needs)}`)];
  }

  adaptRun<T extends Launchable>(request: T, changeList?: string): T {
    const { home, login } = this.#options;
    const folder = folderOf(home, attemptKey(request));
    const needs = this.#needs.get(attemptName(request)) ?? NO_NEEDS;
    const words = srunWords(request, needs, this.#site(), folder);

    this.#watch.onStarted();
    return launchRequest(request, words, folder, login, changeList);
  }

  whyWaiting(attempt: AttemptKey): string | undefined {
    const reason = this.#watch.waits.get(attemptName(attempt));
    return reason === undefined ? undefined : `waits in Slurm: ${reason}`.slice(0, WAIT_CHARS_MAX);
  }

  /**
   * Also cancels the job in Slurm, since an srun that is killed before its command begins leaves
   * the job queued.
   */
  ended(attempt: AttemptKey, outcome: Outcome): void {
    this.#watch.onEnded(attempt);
    const mayBeLeftQueued = ['cancelled', 'timeout', 'spawn_failed'].includes(outcome.kind);
    if (mayBeLeftQueued) void this.#cancel(attempt);
  }

  async #start(own: NodeProbe, onFacts: (facts: DetectedFacts) => void): Promise<DetectedFacts> {
    const reportFacts = (): void => onFacts(this.#facts(own));
    const firstAnswers = this.#watch.pollIfDue().then(() => this.#trial.whenEnded());
    await Promise.all([own.start(reportFacts), waitUpTo(firstAnswers, START_WAIT_MS)]);

    this.#watch.onMachinesChanged = reportFacts;
    this.#ticks = setInterval(() => void this.#watch.pollIfDue(), TICK_MS).unref();
    return this.#facts(own);
  }

  #stop(own: NodeProbe): void {
    clearInterval(this.#ticks);
    this.#client.stop();
    this.#watch.onMachinesChanged = () => undefined;
    this.#trial.onViewsChanged = () => undefined;
    own.stop();
  }

  #facts(own: NodeProbe): DetectedFacts {
    return clusterFacts(own.facts(), this.#watch.machines);
  }

  #site(): Site {
    const longest = Math.max(0, ...this.#watch.machines.map(({ minutesMax }) => minutesMax));
    return { options: this.#client.options, minutesMax: longest === 0 ? Infinity : longest };
  }

  async #cancel({ job }: AttemptKey): Promise<void> {
    const answer = await this.#client.cancel(job);
    if (!answer.ok)
      this.#options.log.warn('a job may be left in Slurm', { job, error: answer.error });
  }
}

/** Says that jobs wait in Slurm, or that new ones would; null if they would start at once. */
function waitingText(waits: ReadonlyMap<string, string>, idleCpus: number): string | null {
  if (waits.size === 0) return idleCpus === 0 ? 'Slurm has no free CPU: commands wait there' : null;

  const jobsWait = countOf(waits.size, 'job waits', 'jobs wait');
  return `${jobsWait} in Slurm: ${[...new Set(waits.values())].join(', ')}`;
}
