import { join, relative } from 'node:path';
import { textIn, UNREADABLE } from '../files/if-there.ts';
import { withParents } from '../files/with-parents.ts';

interface Limit {
  readonly limit: number;
  /** Reads the present use at each call; null if it is unknown. */
  readonly used: () => number | null;
}

/**
 * Limits that control groups set for this process (containers, systemd slices). `node:os` does not
 * know them.
 */
export interface CgroupLimits {
  /** The limit is in cores, the use in nanoseconds. */
  readonly cpu?: Limit | undefined;
  /** In bytes. The use leaves out inactive page cache, which the kernel frees when needed. */
  readonly memory?: Limit | undefined;
}
/** cgroup v1 shows "no limit" as the largest page-aligned 63-bit number. */
const V1_UNLIMITED_BYTES = 2 ** 62;
/** In /proc/self/cgroup, the line of v2 names no controller. */
export const V2_CONTROLLER = '';

/**
 * Reads the lowest limits of this process's cgroup (v1, v2) and its ancestors.
 * @param root `/` except in tests
 */
export function findCgroupLimits(root: string): CgroupLimits {
  const groupsOf = (controller: string): string[] => groupDirectories(root, controller);
  const v2 = groupsOf(V2_CONTROLLER);
  const accounting = groupsOf('cpuacct');
  const cpuV1 = groupsOf('cpu').map((dir, depth) => cpuLimitV1(dir, accounting[depth]));
  const memory = [
    ...v2.map((dir) => memoryLimit(dir, 'memory.max', 'memory.current', 'inactive_file')),
    ...groupsOf('memory').map((dir) =>
      memoryLimit(dir, 'memory.limit_in_bytes', 'memory.usage_in_bytes', 'total_inactive_file'),
    ),
  ];
  return { cpu: lowestOf([...v2.map(cpuLimitV2), ...cpuV1]), memory: lowestOf(memory) };
}

/** A group without a limit has NaN, -1 or V1_UNLIMITED_BYTES in its place. */
const lowestOf = (limits: readonly Limit[]): Limit | undefined =>
  limits
    .filter(({ limit }) => limit > 0 && limit < V1_UNLIMITED_BYTES)
    .sort((a, b) => a.limit - b.limit)[0];

function cpuLimitV2(dir: string): Limit {
  const [quota, period] = readText(dir, 'cpu.max').split(' ');
  const used = (): number | null => {
    const micros = fieldOf(readText(dir, 'cpu.stat'), 'usage_usec');
    return micros === null ? null : micros * 1000;
  };
  return { limit: Number(quota) / Number(period), used };
}

const cpuLimitV1 = (dir: string, accountingDir: string | undefined): Limit => ({
  limit: Number(readText(dir, 'cpu.cfs_quota_us')) / Number(readText(dir, 'cpu.cfs_period_us')),
  used: () =>
    accountingDir === undefined ? null : numberIn(readText(accountingDir, 'cpuacct.usage')),
});

function memoryLimit(dir: string, limitFile: string, usageFile: string, cacheField: string): Limit {
  const used = (): number | null => {
    const usage = numberIn(readText(dir, usageFile));
    if (usage === null) return null;
    const cache = fieldOf(readText(dir, 'memory.stat'), cacheField) ?? 0;
    return Math.max(0, usage - cache);
  };
  return { limit: Number(readText(dir, limitFile)), used };
}

/**
 * The folders of this process's cgroup for a controller ('' in v2), and of its ancestors up to the
 * mount point.
 */
function groupDirectories(root: string, controller: string): string[] {
  const [mount] = cgroupMounts(readText(root, 'proc/self/mountinfo'), controller);
  // Each line reads `id:controllers:path`.
  const lines = [...readText(root, 'proc/self/cgroup').matchAll(/^\d+:([^:\n]*):(.*)$/gm)];
  const [, , ownGroup] =
    lines.find(([, controllers = '']) => controllers.split(',').includes(controller)) ?? [];
  if (mount === undefined || ownGroup === undefined) return [];
  const below = relative(mount.root, ownGroup);
  // In a container without its own cgroup namespace, the path lies outside of the mount. Then the
  // mounted group counts.
  return withParents(below.startsWith('..') ? '/' : `/${below}`).map((group) =>
    join(root, mount.point, group),
  );
}

/**
 * The mounts of a controller, each with the group that is its `root`. Lines of mountinfo, proc(5):
 * id parent dev root point options… - type source options.
 */
export function cgroupMounts(
  mountinfo: string,
  controller: string,
): { readonly point: string; readonly root: string }[] {
  return mountinfo.split('\n').flatMap((line) => {
    const [mount = '', superBlock = ''] = line.split(' - ');
    const [type, , options = ''] = superBlock.split(' ');
    const [, , , root, point] = mount.split(' ').map(unescaped);
    const hasController =
      controller === V2_CONTROLLER
        ? type === 'cgroup2'
        : type === 'cgroup' && options.split(',').includes(controller);
    return hasController && root !== undefined && point !== undefined ? { point, root } : [];
  });
}

/** mountinfo writes spaces and other awkward characters of a path as octal numbers. */
const unescaped = (field: string): string =>
  field.replaceAll(/\\([0-7]{3})/g, (_, octal: string) =>
    String.fromCodePoint(Number.parseInt(octal, 8)),
  );

const numberIn = (text = ''): number | null => (/^\d+$/.test(text) ? Number(text) : null);
const fieldOf = (text: string, name: string): number | null =>
  numberIn(new RegExp(`^${name} (.*)$`, 'm').exec(text)?.[1]);

/**
 * Reads a file of /proc or /sys. '' if it is missing, as in the other cgroup version or if a
 * feature is switched off.
 */
export const readText = (dir: string, name: string): string =>
  textIn(join(dir, name), UNREADABLE)?.trim() ?? '';
