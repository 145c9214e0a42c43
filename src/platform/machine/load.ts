import { cpus, freemem, loadavg, totalmem } from 'node:os';
import { join } from 'node:path';
import type { MemoryReading } from '../system/system-interface.ts';
import type { MeasuredLoad } from './machine-interface.ts';
import { type CgroupLimits, findCgroupLimits, readText } from './cgroup.ts';
import { KIB, sumOf, totalOf } from '../../util/index.ts';

interface LoadSamplerOptions {
  readonly hasProc: boolean;
  readonly root: string;
  readonly nowMs: () => number;
  /**
   * macOS: the memory, measured in the background. `os.freemem` leaves out memory that can be
   * reclaimed.
   */
  readonly memory: () => MemoryReading | null;
}

/**
 * In a shorter interval there are too few clock ticks (10 ms each), so the last CPU value is given
 * again.
 */
const INTERVAL_MS_MIN = 200;
const STAT_LINES_MAX = 4096;
const FIELDS_BEFORE_GUESTS = 8;
const CORE_NUMBER_MAX = 65_536;

/** Counters of processor time, in ticks or milliseconds. Only their ratio is used. */
interface BusyTime {
  readonly busy: number;
  readonly total: number;
}

interface CpuTimes extends BusyTime {
  readonly atMs: number;
  readonly groupNanoseconds: number | null;
}

/** The size of the machine, and what this process may use of it. */
interface Capacity {
  readonly machineCores: number;
  readonly machineBytes: number;
  /** The numbers of the cores that affinity and cpusets allow; null if they are unknown. */
  readonly allowedCores: ReadonlySet<number> | null;
  readonly limits: CgroupLimits;
}

interface Counters {
  capacity(): Capacity;
  busyTime(allowedCores: Capacity['allowedCores'], nowMs: number): BusyTime;
  loadAverage(): number;
  memory(): MachineMemory;
  cpuPressure(): number | null;
}

function countersOfProc(root: string): Counters {
  const read = (name: string): string => readText(join(root, 'proc'), name);
  return {
    capacity: () => ({
      machineCores: countCores(read('stat')) || coresByNodeJs(),
      machineBytes: memoryIn(read('meminfo')).total,
      allowedCores: allowedCoresIn(read('self/status')),
      limits: findCgroupLimits(root),
    }),
    busyTime: (allowedCores) => procTimes(read('stat'), allowedCores),
    loadAverage: () => Number.parseFloat(read('loadavg')) || 0,
    memory: () => memoryIn(read('meminfo')),
    cpuPressure: () => pressureIn(read('pressure/cpu')),
  };
}

const COUNTERS_OF_NODE_JS: Counters = {
  capacity: () => ({
    machineCores: coresByNodeJs(),
    machineBytes: totalmem(),
    allowedCores: null,
    limits: {},
  }),
  busyTime: (_, nowMs) => timesOfAllCores(nowMs),
  loadAverage: () => loadavg()[0] ?? 0,
  memory: () => ({ total: totalmem(), available: freemem() }),
  cpuPressure: () => null,
};

const coresByNodeJs = (): number => Math.max(1, cpus().length);

export class LoadSampler {
  readonly #options: LoadSamplerOptions;
  readonly #counters: Counters;
  #capacity: Capacity;
  #lastTimes: CpuTimes;
  #lastCpuPercent: number | null = null;

  constructor(options: LoadSamplerOptions) {
    this.#options = options;
    this.#counters = options.hasProc ? countersOfProc(options.root) : COUNTERS_OF_NODE_JS;
    this.#capacity = this.#counters.capacity();
    this.#lastTimes = this.#readTimes();
  }

  refreshLimits(): void {
    this.#capacity = this.#counters.capacity();
  }

  /** Cores that this process may use, by affinity and quota. With a quota, this may be a fraction. */
  cores(): number {
    const { allowedCores, machineCores, limits } = this.#capacity;
    return Math.min(allowedCores?.size ?? machineCores, limits.cpu?.limit ?? Infinity);
  }

  memoryBytes(): number {
    const { machineBytes, limits } = this.#capacity;
    return Math.min(machineBytes, limits.memory?.limit ?? Infinity);
  }

  /** The processor's use is that since the last call. */
  sample(): MeasuredLoad {
    const { machineCores, limits } = this.#capacity;
    // The kernel counts the whole machine. This node gets the same share of the load as of the
    // cores.
    const load = round(this.#counters.loadAverage() * (this.cores() / machineCores), 2);

    const { availableBytes = null, isShort = null, isCritical } = this.#options.memory() ?? {};
    const memory = measureMemory(this.#counters.memory(), limits.memory, availableBytes);

    const cpuPercent = this.#measureCpu() ?? Math.min(100, (load / this.cores()) * 100);
    return {
      cpu_percent: round(cpuPercent, 1),
      memory_percent: round(memory.percent, 1),
      memory_available_bytes: memory.availableBytes,
      load_1m: load,
      psi_cpu_some_avg10: this.#counters.cpuPressure(),
      ...(isShort === null ? {} : { isMemoryShort: isShort }),
      ...(isCritical === true && { memory_critical: true }),
    };
  }

  /** Null until two readings of the counters differ. */
  #measureCpu(): number | null {
    if (this.#options.nowMs() - this.#lastTimes.atMs >= INTERVAL_MS_MIN) {
      const times = this.#readTimes();
      const percent = busyPercent(this.#lastTimes, times, this.#capacity.limits.cpu?.limit);
      this.#lastCpuPercent = percent ?? this.#lastCpuPercent;
      this.#lastTimes = times;
    }
    return this.#lastCpuPercent;
  }

  #readTimes(): CpuTimes {
    const { allowedCores, limits } = this.#capacity;
    const atMs = this.#options.nowMs();
    return {
      atMs,
      ...this.#counters.busyTime(allowedCores, atMs),
      groupNanoseconds: limits.cpu?.used() ?? null,
    };
  }
}

/**
 * CPU use in percent: of the allowed cores or of the cgroup's quota, whichever is higher. Null if
 * no tick passed.
 */
function busyPercent(
  before: CpuTimes,
  after: CpuTimes,
  quotaCores: number | undefined,
): number | null {
  const total = after.total - before.total;
  if (total <= 0) return null;

  const ofCores = ((after.busy - before.busy) / total) * 100;
  const ofQuota = quotaCores === undefined ? 0 : percentOfQuota(before, after, quotaCores);
  // Counters go back when a core goes offline.
  return Math.min(100, Math.max(0, ofCores, ofQuota));
}

function percentOfQuota(before: CpuTimes, after: CpuTimes, quotaCores: number): number {
  if (before.groupNanoseconds === null || after.groupNanoseconds === null) return 0;
  const grantedNanoseconds = (after.atMs - before.atMs) * 1e6 * quotaCores;
  return ((after.groupNanoseconds - before.groupNanoseconds) / grantedNanoseconds) * 100;
}

type MachineMemory = Readonly<Record<'total' | 'available', number>>;

/**
 * Takes the tighter of two: the machine's memory (`measuredAvailable` if known), and the control
 * group's limit.
 */
function measureMemory(
  machine: MachineMemory,
  group: CgroupLimits['memory'],
  measuredAvailable: number | null,
) {
  let available = Math.min(machine.total, measuredAvailable ?? machine.available);
  let percent = machine.total > 0 ? (1 - available / machine.total) * 100 : 0;
  const usedByGroup = group === undefined || group.limit >= machine.total ? null : group.used();
  if (group !== undefined && usedByGroup !== null) {
    available = Math.min(available, Math.max(0, group.limit - usedByGroup));
    percent = Math.max(percent, (usedByGroup / group.limit) * 100);
  }
  return { percent: Math.min(100, Math.max(0, percent)), availableBytes: available };
}

function memoryIn(meminfo: string): MachineMemory {
  const bytesOf = (name: string): number | null => {
    const kib = new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(meminfo)?.[1];
    return kib === undefined ? null : Number(kib) * KIB;
  };
  return {
    total: bytesOf('MemTotal') ?? totalmem(),
    available: bytesOf('MemAvailable') ?? bytesOf('MemFree') ?? freemem(),
  };
}

/**
 * Clock ticks of the allowed cores (null: all). proc(5): user nice system idle iowait irq softirq
 * steal, guests.
 */
function procTimes(stat: string, allowed: ReadonlySet<number> | null): BusyTime {
  let busy = 0;
  let total = 0;
  const wholeMachine = allowed === null || allowed.size >= countCores(stat);
  for (const line of stat.split('\n', STAT_LINES_MAX)) {
    if (!line.startsWith('cpu')) break;
    const [label = '', ...fields] = line.split(/\s+/);
    const wanted = wholeMachine
      ? label === 'cpu'
      : label !== 'cpu' && allowed.has(Number(label.slice('cpu'.length)));
    if (!wanted) continue;

    const ticks = fields.slice(0, FIELDS_BEFORE_GUESTS).map(Number);
    const [, , , idle = 0, waitingForDisk = 0] = ticks;
    const sum = totalOf(ticks);
    total += sum;
    busy += sum - idle - waitingForDisk;
  }
  return { busy, total };
}

const countCores = (stat: string): number => stat.match(/^cpu\d+ /gm)?.length ?? 0;

/**
 * The total is taken from the clock. Apple's processors park the cores that they don't need, and a
 * parked core may count no idle time, so one busy core would look like a busy machine.
 */
function timesOfAllCores(nowMs: number): BusyTime {
  const all = cpus().map(({ times }) => times);
  const busy = sumOf(all, ({ user, nice, sys, irq }) => user + nice + sys + irq);
  return { busy, total: nowMs * all.length };
}

/**
 * Percentage of the last 10 s in which a process waited for a CPU; null if the kernel does not
 * tell.
 */
function pressureIn(text: string): number | null {
  const match = /^some avg10=([\d.]+)/m.exec(text);
  return match === null ? null : Math.min(100, Number(match[1]));
}

/** `Cpus_allowed_list:	0-3,8` in proc(5) status shows affinity and cpusets. Null if unknown. */
function allowedCoresIn(status: string): ReadonlySet<number> | null {
  const list = /^Cpus_allowed_list:\s*(\S+)/m.exec(status)?.[1];
  if (list === undefined) return null;
  const cores = new Set<number>();
  for (const range of list.split(',')) {
    const [first, last = first] = range.split('-').map(Number);
    if (first === undefined || last === undefined || !(last >= first) || last > CORE_NUMBER_MAX)
      return null;
    for (let core = first; core <= last; core++) cores.add(core);
  }
  return cores;
}

const round = (value: number, digits: number): number =>
  Math.round(value * 10 ** digits) / 10 ** digits;
