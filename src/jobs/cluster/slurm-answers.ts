import { MIB } from '../../util/index.ts';

/**
 * One line for each machine in each partition. Without `--all`, hidden partitions and their jobs
 * are left out.
 */
export const SINFO_WORDS = ['--noheader', '--all', '--Node', '--format=%N|%P|%C|%m|%G|%f|%l'];
export const SQUEUE_WORDS = ['--noheader', '--all', '--me', '--states=PENDING', '--format=%j|%r'];

/** sinfo's `%C`: the CPUs that are taken, idle and in another state, and their total. */
const CPU_COUNTS = /^(\d+)\/(\d+)\/\d+\/(\d+)$/;
/** sinfo puts a star after the name of the default partition. */
const DEFAULT_MARK = /\*$/;
/** What follows a resource in parentheses, as in `gpu:2(S:0,1)`. */
const RESOURCE_DETAILS = /\([^)]*\)/g;
const GPU_RESOURCE = /^gpu(:|$)/;

export interface Machine {
  readonly cpus: number;
  /** How many CPUs are taken by jobs, and how many are idle. The rest are down or drained. */
  readonly taken: number;
  readonly idle: number;
  readonly memoryBytes: number;
  readonly gpus: readonly string[];
  readonly features: readonly string[];
  /** The longest time limit of its partitions; Infinity if one has none. */
  readonly minutesMax: number;
}

/**
 * Parses a time limit such as `30:00`, `1:00:00` or `2-00:00:00`. Other words, such as `infinite`,
 * mean no limit.
 */
function minutesOf(limit: string): number {
  const [, days = 0, hours = 0, minutes = Infinity] =
    /^(?:(\d+)-)?(?:(\d+):)?(\d+):\d+$/.exec(limit) ?? [];
  return (Number(days) * 24 + Number(hours)) * 60 + Number(minutes);
}

const listOf = (text: string): string[] =>
  text === '(null)' ? [] : text.split(',').filter((item) => item !== '');

/**
 * The machines on which jobs may run.
 * @param partitions the configured partitions; null for the default one
 */
export function machinesOf(sinfo: string, partitions: readonly string[] | null): Machine[] {
  const machines = new Map<string, Machine>();
  for (const line of sinfo.split('\n')) {
    const fields = line.trim().split('|');
    const [
      name = '',
      partition = '',
      cpus = '',
      memory = '',
      gres = '',
      features = '',
      limit = '',
    ] = fields;
    const counts = CPU_COUNTS.exec(cpus);
    const isInUsedPartition =
      partitions?.includes(partition.replace(DEFAULT_MARK, '')) ?? partition.endsWith('*');
    if (counts === null || !isInUsedPartition) continue;
    machines.set(name, {
      taken: Number(counts[1]),
      idle: Number(counts[2]),
      cpus: Number(counts[3]),
      memoryBytes: (Number.parseInt(memory, 10) || 0) * MIB,
      gpus: listOf(gres.replace(RESOURCE_DETAILS, '')).filter((item) => GPU_RESOURCE.test(item)),
      features: listOf(features),
      minutesMax: Math.max(minutesOf(limit), machines.get(name)?.minutesMax ?? 0),
    });
  }
  return [...machines.values()];
}

export function reasonsOf(squeue: string): Map<string, string> {
  const rows = squeue.split('\n').map((line) => line.trim().split('|'));
  return new Map(
    rows.flatMap(([name = '', reason]) => (reason === undefined ? [] : [[name, reason]])),
  );
}
