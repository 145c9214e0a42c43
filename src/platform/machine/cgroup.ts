import { readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { ifThere, UNREADABLE } from '../if-there.ts';

/** Limits that control groups set for this process (containers, systemd slices). `node:os` does not know them. */
export interface CgroupLimits {
  readonly cpu: { readonly quotaCores: number; readonly usedNanoseconds: () => number | null } | null;
  /** `usedBytes` leaves out inactive page cache, which the kernel frees when needed. */
  readonly memory: { readonly limitBytes: number; readonly usedBytes: () => number | null } | null;
}

const GROUP_DEPTH_MAX = 64;
/** cgroup v1 shows "no limit" as the largest page-aligned 63-bit number. */
const V1_UNLIMITED_BYTES = 2 ** 62;

/** Reads the lowest limits of this group and those above, in cgroup v1, v2 or both. @param root `/` except in tests */
export function findCgroupLimits(root = '/'): CgroupLimits {
  const groups = groupDirectories(root);
  const cpu = lowestLimit([
    ...groups.v2.map(cpuLimitV2),
    ...groups.cpu.map((dir, depth) => cpuLimitV1(dir, groups.cpuacct[depth] ?? null)),
  ]);
  const memory = lowestLimit([...groups.v2.map(memoryLimitV2), ...groups.memory.map(memoryLimitV1)]);
  return {
    cpu: cpu === null ? null : { quotaCores: cpu.limit, usedNanoseconds: cpu.used },
    memory: memory === null ? null : { limitBytes: memory.limit, usedBytes: memory.used },
  };
}

interface LimitAndUse {
  readonly limit: number;
  /** Reads the present use at each call. */
  readonly used: () => number | null;
}

function lowestLimit(limits: readonly (LimitAndUse | null)[]): LimitAndUse | null {
  let found: LimitAndUse | null = null;
  for (const limit of limits) if (limit !== null && (found === null || limit.limit < found.limit)) found = limit;
  return found;
}

function cpuLimitV2(dir: string): LimitAndUse | null {
  const [quota, period] = (readText(join(dir, 'cpu.max')) ?? 'max').split(' ').map(Number);
  if (quota === undefined || period === undefined || !(quota > 0) || !(period > 0)) return null;
  const used = (): number | null => {
    const micros = fieldOf(readText(join(dir, 'cpu.stat')), 'usage_usec');
    return micros === null ? null : micros * 1000;
  };
  return { limit: quota / period, used };
}

function cpuLimitV1(dir: string, cpuacctDir: string | null): LimitAndUse | null {
  const quota = readNumber(join(dir, 'cpu.cfs_quota_us'));
  const period = readNumber(join(dir, 'cpu.cfs_period_us'));
  if (quota === null || period === null || !(quota > 0) || !(period > 0)) return null;
  return {
    limit: quota / period,
    used: () => (cpuacctDir === null ? null : readNumber(join(cpuacctDir, 'cpuacct.usage'))),
  };
}

function memoryLimitV2(dir: string): LimitAndUse | null {
  const limit = readNumber(join(dir, 'memory.max'));
  if (limit === null || !(limit > 0)) return null;
  return { limit, used: () => usedWithoutInactiveCache(dir, 'memory.current', 'inactive_file') };
}

function memoryLimitV1(dir: string): LimitAndUse | null {
  const limit = readNumber(join(dir, 'memory.limit_in_bytes'));
  if (limit === null || !(limit > 0) || limit >= V1_UNLIMITED_BYTES) return null;
  return { limit, used: () => usedWithoutInactiveCache(dir, 'memory.usage_in_bytes', 'total_inactive_file') };
}

function usedWithoutInactiveCache(dir: string, usageFile: string, cacheField: string): number | null {
  const usage = readNumber(join(dir, usageFile));
  if (usage === null) return null;
  return Math.max(0, usage - (fieldOf(readText(join(dir, 'memory.stat')), cacheField) ?? 0));
}

interface GroupDirectories {
  readonly v2: readonly string[];
  readonly cpu: readonly string[];
  readonly cpuacct: readonly string[];
  readonly memory: readonly string[];
}

/** For each hierarchy: the group of this process, then all groups above it up to the mount point. */
function groupDirectories(root: string): GroupDirectories {
  const mounts = cgroupMounts(readText(join(root, 'proc/self/mountinfo')) ?? '');
  const paths = new Map<string, string>();
  for (const line of (readText(join(root, 'proc/self/cgroup')) ?? '').split('\n')) {
    const [, controllers, ...path] = line.split(':');
    if (controllers === undefined || path.length === 0) continue;
    for (const controller of controllers.split(',')) paths.set(controller, path.join(':'));
  }
  const chain = (controller: string): string[] => {
    const mount = mounts.get(controller);
    const path = paths.get(controller);
    return mount === undefined || path === undefined ? [] : groupAndParents(join(root, mount.point), mount.root, path);
  };
  return { v2: chain(''), cpu: chain('cpu'), cpuacct: chain('cpuacct'), memory: chain('memory') };
}

function groupAndParents(mountPoint: string, mountedGroup: string, ownGroup: string): string[] {
  const below = relative(mountedGroup, ownGroup);
  // In a container without its own cgroup namespace, the path lies outside of the mount. Then the mounted group counts.
  let rest = below.startsWith('..') ? '' : below;
  const chain: string[] = [];
  for (let depth = 0; depth < GROUP_DEPTH_MAX; depth++) {
    chain.push(join(mountPoint, rest));
    if (rest === '' || rest === '.') break;
    rest = rest.includes('/') ? rest.slice(0, rest.lastIndexOf('/')) : '';
  }
  return chain;
}

/** By controller, '' for v2. Lines of mountinfo, proc(5): id parent dev root point options… - type source options. */
function cgroupMounts(mountinfo: string): Map<string, { readonly point: string; readonly root: string }> {
  const mounts = new Map<string, { point: string; root: string }>();
  for (const line of mountinfo.split('\n')) {
    const [mount, superBlock] = line.split(' - ');
    const [type, , options] = (superBlock ?? '').split(' ');
    if (type !== 'cgroup' && type !== 'cgroup2') continue;
    const [, , , root, point] = (mount ?? '').split(' ');
    if (root === undefined || point === undefined) continue;
    for (const controller of type === 'cgroup2' ? [''] : (options ?? '').split(',')) {
      if (!mounts.has(controller)) mounts.set(controller, { point, root });
    }
  }
  return mounts;
}

function fieldOf(text: string | null, name: string): number | null {
  for (const line of (text ?? '').split('\n')) {
    if (!line.startsWith(`${name} `)) continue;
    const value = Number(line.slice(name.length + 1));
    return Number.isFinite(value) ? value : null;
  }
  return null;
}

function readNumber(path: string): number | null {
  const text = readText(path);
  const value = text === null || text === '' ? Number.NaN : Number(text);
  return Number.isFinite(value) ? value : null;
}

/** A file may be missing: in the root group, in the other cgroup version, or if the controller is off. */
const readText = (path: string): string | null => ifThere(() => readFileSync(path, 'utf8').trim(), UNREADABLE);
