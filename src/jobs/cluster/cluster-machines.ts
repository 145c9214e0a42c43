import type { DetectedFacts } from '../../platform/machine/machine-interface.ts';
import { CORES_MAX, GPUS_MAX, LABEL_KEY, LABELS_MAX } from '../../protocol/mesh/facts.ts';
import type { Requirements } from '../../protocol/jobs/job-spec.ts';
import { formatSize, sumOf } from '../../util/index.ts';
import type { Machine } from './slurm-answers.ts';
import type { JobNeeds } from './srun-words.ts';

const GPU_NAME_CHARS_MAX = 128;

/** The most CPUs that every machine has, and that one of them has idle; at least 1. */
export function jobCpusOf(machines: readonly Machine[]): number {
  const mostIdle = machines.reduce((most, { idle }) => Math.max(most, idle), 1);
  return machines.reduce((least, { cpus }) => Math.min(least, cpus), mostIdle);
}

function featuresOf(machines: readonly Machine[]): string[] {
  const all = new Set(machines.flatMap(({ features }) => features));
  return [...all].filter((name) => LABEL_KEY.test(name));
}

/**
 * This machine's facts with the cluster's size. They have one core until Slurm has answered, so that
 * origins still ask this node and learn why it refuses.
 */
export function clusterFacts(own: DetectedFacts, machines: readonly Machine[]): DetectedFacts {
  const ofFeatures = featuresOf(machines).map((name) => [name, 'yes'] as const);
  const labels = [...Object.entries(own.labels), ...ofFeatures].slice(0, LABELS_MAX);
  const gpus = [...new Set(machines.flatMap((machine) => machine.gpus))].slice(0, GPUS_MAX);
  const cpus = sumOf(machines, (one) => one.cpus);

  return {
    ...own,
    cores: Math.max(1, Math.min(CORES_MAX, cpus)),
    memory_bytes: sumOf(machines, (one) => one.memoryBytes),
    gpus: gpus.map((name) => name.slice(0, GPU_NAME_CHARS_MAX)),
    labels: { ...Object.fromEntries(labels), ...own.labels },
  };
}

/** A required label is a need only if it is a feature of some machine. */
export function needsOf(requires: Requirements, machines: readonly Machine[]): JobNeeds {
  const { cpus, memory_bytes: memoryBytes, capabilities } = requires;
  const labels = capabilities.map((capability) => /^label:([^=]+)/.exec(capability)?.[1]);
  const features =
    labels.length === 0 ? [] : featuresOf(machines).filter((name) => labels.includes(name));
  return { cpus, memoryBytes, needsGpu: capabilities.includes('gpu'), features };
}

export const meetsNeeds = (machine: Machine, needs: JobNeeds): boolean =>
  machine.cpus >= (needs.cpus ?? 0) &&
  machine.memoryBytes >= (needs.memoryBytes ?? 0) &&
  (!needs.needsGpu || machine.gpus.length > 0) &&
  needs.features.every((feature) => machine.features.includes(feature));

export function needsText({ cpus, memoryBytes, needsGpu, features }: JobNeeds): string {
  const hardware: string[] = [];
  if (cpus !== null) hardware.push(`${cpus} CPUs`);
  if (memoryBytes !== null) hardware.push(formatSize(memoryBytes));
  if (needsGpu) hardware.push('a GPU');
  return [...hardware, ...features].join(' and ');
}
