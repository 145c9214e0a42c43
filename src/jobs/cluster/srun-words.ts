import { join } from 'node:path';
import { LAUNCH_FILES } from '../../protocol/jobs/launch-files.ts';
import { MIB, MINUTE_MS, optionIn, withoutOptions } from '../../util/index.ts';
import type { Launchable } from '../../processes/index.ts';
import { ONE_TASK } from './slurm-client.ts';

/**
 * The runner enforces time limits exactly. Slurm's limit is in whole minutes and must not expire
 * first.
 */
const SPARE_MINUTES = 1;
const GPU_OPTION = /^(-G|--gpus|--tres-per-task=.*gpu)/;
/** Options that srun refuses together with `--mem`. */
const OTHER_MEMORY = /^--mem-per-(?:cpu|gpu)$/;
/**
 * Keeps srun's own messages out of the output: they go to the file $0, and the real stderr becomes
 * descriptor 3.
 */
const SPLIT_STDERR = 'exec "$@" 3>&2 2>"$0"';

export interface JobNeeds {
  readonly cpus: number | null;
  readonly memoryBytes: number | null;
  readonly needsGpu: boolean;
  readonly features: readonly string[];
}

/**
 * What applies to all jobs: the options from login and settings, and the longest time limit of the
 * partitions.
 */
export interface Site {
  readonly options: readonly string[];
  readonly minutesMax: number;
}

/**
 * Returns a `--gres` option that adds one GPU to the resources in `options`, unless those already
 * ask for GPUs.
 */
function gpuWords(options: readonly string[]): string[] {
  const resources = (optionIn(options, '--gres')?.split(',') ?? []).filter((one) => one !== 'none');
  const hasGpus =
    resources.some((one) => /^(gres[:/])?gpu\b/.test(one)) ||
    options.some((word) => GPU_OPTION.test(word));
  return hasGpus ? [] : [`--gres=${[...resources, 'gpu:1'].join(',')}`];
}

/**
 * The arguments before a job's script. The job's requirements follow the site's options, so they
 * override them.
 */
export function srunWords(
  request: Launchable,
  needs: JobNeeds,
  site: Site,
  folder: string,
): string[] {
  const { options, minutesMax } = site;
  const { cpus, memoryBytes, needsGpu, features } = needs;
  const { job, timeout_ms: timeoutMs, terminal } = request;
  const constraint = [optionIn(options, '--constraint', '-C') ?? [], features].flat().join('&');
  const siteSetsTime = optionIn(options, '--time', '-t') !== undefined;
  // With a longer limit than its partition allows, or than the settings name, the job would wait
  // for ever.
  const minutesFor = (ms: number): number =>
    Math.min(minutesMax, Math.ceil(ms / MINUTE_MS) + SPARE_MINUTES);
  const shell = ['/bin/sh', '-c', SPLIT_STDERR, join(folder, LAUNCH_FILES.said)];
  return [
    ...shell,
    'srun',
    ...(memoryBytes === null ? options : withoutOptions(options, OTHER_MEMORY)),
    ...ONE_TASK,
    `--job-name=${job}`,
    terminal === null ? '--error=/dev/fd/3' : '--pty',
    ...(cpus === null ? [] : [`--cpus-per-task=${Math.ceil(cpus)}`]),
    ...(memoryBytes === null ? [] : [`--mem=${Math.ceil(memoryBytes / MIB)}M`]),
    ...(needsGpu ? gpuWords(options) : []),
    ...(features.length === 0 ? [] : [`--constraint=${constraint}`]),
    ...(timeoutMs === null || siteSetsTime ? [] : [`--time=${minutesFor(timeoutMs)}`]),
  ];
}
