// MESHWORK_FACTS_FILE: a file whose values override the detected facts and load of this machine,
// mostly for tests.
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import { type Logger, MeshError, messageOf } from '../../util/index.ts';
import { readJsonFile } from '../files/json-file.ts';
import type { DetectedFacts, MeasuredLoad } from './machine-interface.ts';
import { factsSchema, loadSchema } from '../../protocol/mesh/facts.ts';

/**
 * Content of MESHWORK_FACTS_FILE. `tools` replaces all detected tools, so that one of them can be
 * missing.
 */
const overridesSchema = z
  .strictObject({
    ...factsSchema.pick({ os: true, arch: true, cores: true, tools: true, labels: true }).shape,
    ...loadSchema.pick({ cpu_percent: true, memory_percent: true, load_1m: true }).shape,
    core_speed: z.number().positive(),
  })
  .partial();
type FactsOverrides = z.infer<typeof overridesSchema>;

const FACTS_FILE_BYTES_MAX = 256 * 1024;
const WARNING_INTERVAL_MS = 60_000;

export type FactsFile = ReturnType<typeof openFactsFile>;

/**
 * Throws `bad_config` if the file is invalid now. If that happens later, `poll` warns, and the old
 * content counts.
 */
export function openFactsFile(path: string, log: Logger, nowMs: () => number) {
  let overrides = readOverrides(path);
  let warnedAtMs = -Infinity;
  return {
    current: (): FactsOverrides => overrides,
    /**
     * Checks the file; to be called every second.
     * @returns true if its content has changed
     */
    poll(): boolean {
      const before = overrides;
      try {
        overrides = readOverrides(path);
      } catch (error) {
        if (nowMs() - warnedAtMs < WARNING_INTERVAL_MS) return false;
        warnedAtMs = nowMs();
        log.warn('MESHWORK_FACTS_FILE cannot be used now; what it said last still counts', {
          error: messageOf(error),
        });
      }
      return !isDeepStrictEqual(overrides, before);
    },
  };
}

export function overrideFacts(detected: DetectedFacts, overrides: FactsOverrides): DetectedFacts {
  const {
    os = detected.os,
    arch = detected.arch,
    cores = detected.cores,
    tools = detected.tools,
  } = overrides;
  return {
    ...detected,
    os,
    arch,
    cores,
    tools,
    labels: { ...detected.labels, ...overrides.labels },
    overridden: true,
  };
}

/**
 * Replaces measured values by those of the file. Values that follow from them, such as free memory,
 * are adapted.
 */
export function overrideLoad(
  measured: MeasuredLoad,
  overrides: FactsOverrides,
  memoryBytes: number,
): MeasuredLoad {
  const { cpu_percent, memory_percent, core_speed, load_1m = measured.load_1m } = overrides;
  const cpu = cpu_percent === undefined ? {} : { cpu_percent, psi_cpu_some_avg10: null };
  const speed = core_speed === undefined ? {} : { core_speed };
  const load = { ...measured, ...cpu, ...speed, load_1m };
  if (memory_percent === undefined) return load;
  const memory_available_bytes = Math.floor(memoryBytes * (1 - memory_percent / 100));
  return {
    ...load,
    memory_percent,
    memory_available_bytes,
    isMemoryShort: undefined,
    memory_critical: undefined,
  };
}

function readOverrides(path: string): FactsOverrides {
  const read = readJsonFile(path, overridesSchema, FACTS_FILE_BYTES_MAX);
  if (read.ok && read.value !== null) return read.value;

  const what = read.ok ? 'does not exist' : read.error.what;
  const text = `MESHWORK_FACTS_FILE ${path} ${what}. Correct the file or unset the variable.`;
  throw new MeshError('bad_config', text);
}
