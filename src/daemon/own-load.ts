import { WakeLock } from '../platform/machine/wake-lock.ts';
import { cliCommand, MeshError, GIB, VERSION } from '../util/index.ts';
import { freeDiskSpace } from '../platform/files/disk-space.ts';
import { every } from '../platform/intervals.ts';
import { ifThere, UNREADABLE } from '../platform/files/if-there.ts';
import { system } from '../platform/system/this-system.ts';
import type { Executor } from '../jobs/rules/executor/executor.ts';
import type { Origin } from '../jobs/rules/scheduling/origin.ts';
import type { DetectedFacts, MeasuredLoad } from '../platform/machine/machine-interface.ts';
import type { SettingsReport } from '../protocol/control-reports.ts';
import type { Facts, Load } from '../protocol/mesh/facts.ts';
import type { LoadHistoryReport } from '../protocol/jobs/job-query.ts';
import { SLEPT_MS } from '../protocol/timings.ts';
import { formatHostPort } from '../settings/config-schema.ts';
import { currentMcpRoots, currentRouteOs, slotCount } from '../settings/load-config.ts';
import { nowMs } from '../platform/machine-loop.ts';
import { LoadHistory } from './load-history.ts';
import type { ThisNode } from '../mesh/index.ts';

interface OwnLoadOptions extends ThisNode {
  readonly origin: Origin;
  readonly executor: Executor;
  readonly isDrained: () => boolean;
}

const SAMPLE_MS = 1000;
/**
 * A batch asks for the load several times for each of its jobs, and reading it takes half a
 * millisecond.
 */
const MEASUREMENT_AGE_MS_MAX = 100;

/** With less room than this, a check or build may well fail for lack of it. */
const LOW_DISK_BYTES = GIB;

interface Measured {
  readonly atMs: number;
  readonly machine: MeasuredLoad;
  readonly hasDiskSpace: boolean;
  readonly roomForTreesBytes: number;
}

export class OwnLoad {
  readonly wakeLock: WakeLock;
  readonly #options: OwnLoadOptions;
  readonly #history: LoadHistory;
  #detected: DetectedFacts | null = null;
  #facts: Facts | null = null;
  #stopSampling: (() => void) | null = null;
  #lastWallMs = Date.now();
  #lastMonotonicMs = nowMs();
  #measured: Measured | null = null;

  constructor(options: OwnLoadOptions) {
    this.#options = options;
    this.wakeLock = new WakeLock({ log: options.log });
    this.#history = new LoadHistory(options.home.loadHistory, options.log);
  }

  start(): void {
    this.#reportState();
    this.#stopSampling = every(SAMPLE_MS, () => this.#reportState());
  }

  stop(): void {
    this.#stopSampling?.();
    this.#history.write();
    this.wakeLock.keepAwake(false);
  }

  setDetected(facts: DetectedFacts): void {
    this.#detected = facts;
    this.#facts = null;
  }

  facts(): Facts {
    const { config, name } = this.#options;
    const detected = this.#detected;
    if (detected === null)
      throw new MeshError('internal', 'facts are read before the node has started');
    // The facts are cached, because placement reads them several times for each job.
    this.#facts ??= {
      ...detected,
      name,
      version: VERSION,
      slots: slotCount(config, detected.cores),
    };
    return this.#facts;
  }

  /** Warns if the disk for the output of commands is full; else null. */
  get notice(): string | null {
    if (this.#hasDiskSpace()) return null;
    const remedy = `make room, as by \`${cliCommand('prune --yes')}\``;
    return `the disk of ${this.#options.home.jobs} is full: output of commands is not kept, and commands go to other nodes: ${remedy}`;
  }

  #hasDiskSpace(): boolean {
    // A missing folder does not count as a full disk.
    const space = ifThere(() => freeDiskSpace(this.#options.home.jobs));
    return space === null || space.bytes > 0;
  }

  #roomForTreesBytes(): number {
    const { trees, jobs } = this.#options.home;
    // The folder of the trees is made with the first of them.
    const space =
      ifThere(() => freeDiskSpace(trees), UNREADABLE) ?? ifThere(() => freeDiskSpace(jobs));
    return space === null ? Infinity : space.bytes + space.reserveBytes;
  }

  #measureLoadAndDiskSpace(): Measured {
    if (this.#measured === null || nowMs() - this.#measured.atMs >= MEASUREMENT_AGE_MS_MAX)
      this.#measured = {
        atMs: nowMs(),
        machine: this.#options.probe.sampleLoad(),
        hasDiskSpace: this.#hasDiskSpace(),
        roomForTreesBytes: this.#roomForTreesBytes(),
      };
    return this.#measured;
  }

  load(): Load {
    const { origin, executor, isDrained, launcher, config } = this.#options;
    const measured = this.#measureLoadAndDiskSpace();
    const { isMemoryShort: _, ...machine } = measured.machine;
    const usableMemory = executor.usableMemory(machine.memory_available_bytes);
    // Nodes that can't start commands or keep their output count as overloaded, so that others get
    // the jobs.
    const isImpaired = !executor.runnerAnswers || !measured.hasDiskSpace;
    const { roomForTreesBytes: roomBytes } = measured;
    const keepFree = config.overloaded.keep_free;

    // A node that hands its commands to a cluster adapts this machine's load before it is reported.
    return launcher.load({
      ...machine,
      jobs_running: executor.jobsRunning,
      jobs_slotless: executor.jobsSlotless,
      jobs_queued: origin.jobsQueued,
      slots_free: executor.slotsFree,
      overloaded: isImpaired || this.#exceedsLimits(measured),
      keep_free: isImpaired && keepFree === 'never' ? 'when_overloaded' : keepFree,
      ...(isDrained() ? { draining: true } : {}),
      ...(usableMemory === null ? {} : { memory_room_bytes: usableMemory }),
      ...(roomBytes < LOW_DISK_BYTES ? { low_disk_bytes: Math.round(roomBytes) } : {}),
    });
  }

  #exceedsLimits({ machine }: Measured): boolean {
    const limits = this.#options.config.overloaded;
    const cores = this.#detected?.cores ?? 1;
    return (
      machine.cpu_percent >= limits.cpu_percent ||
      machine.load_1m / cores >= limits.load_per_core ||
      (machine.isMemoryShort ?? machine.memory_percent >= limits.memory_percent)
    );
  }

  readonly loadOfDay = async (seconds: number): Promise<LoadHistoryReport> => ({
    samples: this.#history.last(seconds),
    on_battery: await system.isOnBattery(),
  });

  settings(): Omit<SettingsReport, 'detached' | 'flags' | 'variables' | 'awaiting_restart'> {
    const { config, name, home, probe } = this.#options;
    return {
      name,
      listen: formatHostPort(config.listen),
      peers: config.peers.map(formatHostPort),
      mdns: config.mdns,
      route_os: currentRouteOs(home.config, config),
      notify: config.notify,
      slots: this.facts().slots,
      labels: config.labels,
      path_for_peers: probe.searchPath,
      mcp: {
        ...config.mcp,
        roots: currentMcpRoots(home.config, config),
        output_max_bytes: config.jobs.output_max_bytes,
      },
    };
  }

  /**
   * Tells the mesh this node's load, with the free slots that any other origin (`null`) may have
   * now.
   */
  reportLoad(): void {
    const { mesh, executor, isDrained } = this.#options;
    const slotsFree = isDrained() ? 0 : executor.slotsFreeFor(null, nowMs());
    mesh().loadSampled({ ...this.load(), slots_free: slotsFree });
  }

  #reportState(): void {
    const { mesh, origin, executor, config } = this.#options;
    const wallMs = Date.now();
    const monotonicMs = nowMs();
    // The monotonic clock of some systems stands still during sleep, that of others does not: a gap
    // in either counts.
    const gapMs =
      Math.max(wallMs - this.#lastWallMs, monotonicMs - this.#lastMonotonicMs) - SAMPLE_MS;
    this.#lastWallMs = wallMs;
    this.#lastMonotonicMs = monotonicMs;
    if (gapMs > SLEPT_MS) mesh().woke();
    mesh().watchNetwork();

    this.reportLoad();
    origin.sampleLoads();
    this.#history.note(this.load(), wallMs);
    this.wakeLock.keepAwake(config.share.keep_awake && executor.worksForOthers);
  }
}
