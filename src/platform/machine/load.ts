// Measures this machine's processor and memory use, within the limits of its control group.
import { cpus, freemem, loadavg, totalmem } from 'node:os';
import { join } from 'node:path';
import type { MemoryReading } from '../system/system-interface.ts';
import type { MeasuredLoad } from './machine-interface.ts';
import { type CgroupLimits, findCgroupLimits, readText } from './cgroup.ts';
import { KIB } from '../../util/index.ts';

export type LoadSampler = ReturnType<typeof createLoadSampler>;

export interface LoadSamplerOptions {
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

interface CpuTimes {
  readonly atMs: number;
  /** In ticks or milliseconds. Only their ratio is used. */
  readonly busy: number;
  readonly total: number;
  readonly groupNanoseconds: number | null;
}

/**
 * `sample` measures CPU use since the last call, memory, and CPU pressure. Cgroup limits count for
 * the first two.
 */
export function createLoadSampler(options: LoadSamplerOptions) {
  const linux = options.hasProc;
  const proc = join(options.root, 'proc');
  let limits: CgroupLimits = {};
  let allowed: ReadonlySet<number> | null = null;
  let machineCores = 1;
  let machineBytes = 0;
  let cpuPercent: number | null = null;

  const refreshLimits = (): void => {
    machineCores = Math.max(1, cpus().length);
    machineBytes = machineMemory(linux, proc).total;
    if (!linux) return;
    limits = findCgroupLimits(options.root);
    allowed = allowedCoresIn(readText(proc, 'self/status'));
    machineCores = countCores(readText(proc, 'stat')) || machineCores;
  };
  /**
   * Cores that this process may use, by affinity and quota. With a quota, this may be a fraction.
   */
  const cores = (): number =>
    Math.min(allowed?.size ?? machineCores, limits.cpu?.limit ?? Infinity);
  const readTimes = (): CpuTimes => ({
    atMs: options.nowMs(),
    ...(linux ? procTimes(readText(proc, 'stat'), allowed) : timesOfAllCores()),
    groupNanoseconds: limits.cpu?.used() ?? null,
  });
  const load1m = (): number => {
    const whole = linux ? Number.parseFloat(readText(proc, 'loadavg')) || 0 : (loadavg()[0] ?? 0);
    // The kernel counts the whole machine. This node gets the same share of the load as of the
    // cores.
    return round(whole * (cores() / machineCores), 2);
  };
  const measureCpu = (load: number): number => {
    if (options.nowMs() - previous.atMs >= INTERVAL_MS_MIN) {
      const current = readTimes();
      cpuPercent = busyPercent(previous, current, limits.cpu?.limit) ?? cpuPercent;
      previous = current;
    }
    return cpuPercent ?? Math.min(100, (load / cores()) * 100);
  };

  refreshLimits();
  let previous = readTimes();
  return {
    refreshLimits,
    cores,
    memoryBytes: (): number => Math.min(machineBytes, limits.memory?.limit ?? Infinity),
    sample(): MeasuredLoad {
      const load = load1m();
      const { availableBytes = null, isShort = null } = options.memory() ?? {};
      const memory = measureMemory(machineMemory(linux, proc), limits.memory, availableBytes);
      return {
        cpu_percent: round(measureCpu(load), 1),
        memory_percent: round(memory.percent, 1),
        memory_available_bytes: memory.availableBytes,
        load_1m: load,
        psi_cpu_some_avg10: linux ? pressureIn(readText(proc, 'pressure/cpu')) : null,
        ...(isShort === null ? {} : { isMemoryShort: isShort }),
      };
    },
  };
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
  const machine = ((after.busy - before.busy) / total) * 100;
  let group = 0;
  if (
    quotaCores !== undefined &&
    before.groupNanoseconds !== null &&
    after.groupNanoseconds !== null
  ) {
    const grantedNanoseconds = (after.atMs - before.atMs) * 1e6 * quotaCores;
    group = ((after.groupNanoseconds - before.groupNanoseconds) / grantedNanoseconds) * 100;
  }
  // Counters go back when a core goes offline.
  return Math.min(100, Math.max(0, machine, group));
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
  const used = group === undefined || group.limit >= machine.total ? null : group.used();
  if (group !== undefined && used !== null) {
    available = Math.min(available, Math.max(0, group.limit - used));
    percent = Math.max(percent, (used / group.limit) * 100);
  }
  return { percent: Math.min(100, Math.max(0, percent)), availableBytes: available };
}

function machineMemory(linux: boolean, proc: string): MachineMemory {
  const text = linux ? readText(proc, 'meminfo') : '';
  const bytesOf = (name: string): number | null => {
    const kib = new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(text)?.[1];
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
function procTimes(
  stat: string,
  allowed: ReadonlySet<number> | null,
): { busy: number; total: number } {
  let busy = 0;
  let total = 0;
  const wholeMachine = allowed === null || allowed.size >= countCores(stat);
  for (const line of stat.split('\n', 4096)) {
    if (!line.startsWith('cpu')) break;
    const [label = '', ...fields] = line.split(/\s+/);
    const wanted = wholeMachine
      ? label === 'cpu'
      : label !== 'cpu' && allowed.has(Number(label.slice(3)));
    if (!wanted) continue;
    const ticks = fields.slice(0, 8).map(Number);
    const sum = ticks.reduce((a, b) => a + b, 0);
    total += sum;
    busy += sum - (ticks[3] ?? 0) - (ticks[4] ?? 0);
  }
  return { busy, total };
}

const countCores = (stat: string): number => stat.match(/^cpu\d+ /gm)?.length ?? 0;

function timesOfAllCores(): { busy: number; total: number } {
  const all = cpus().map(({ times }) => times);
  const busy = all.reduce((sum, { user, nice, sys, irq }) => sum + user + nice + sys + irq, 0);
  return { busy, total: all.reduce((sum, { idle }) => sum + idle, busy) };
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
    if (first === undefined || last === undefined || !(last >= first) || last > 65_536) return null;
    for (let core = first; core <= last; core++) cores.add(core);
  }
  return cores;
}

const round = (value: number, digits: number): number =>
  Math.round(value * 10 ** digits) / 10 ** digits;
