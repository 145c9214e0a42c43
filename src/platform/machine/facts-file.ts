// MESHWORK_FACTS_FILE: a file whose values override the detected facts and load of this machine,
// mostly for tests.
import { isDeepStrictEqual } from 'node:util';
import { readFileSync, statSync } from 'node:fs';
import { z } from 'zod';
import { type Logger, MeshError, messageOf, systemCodeOf } from '../../util/index.ts';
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
  })
  .partial();
export type FactsOverrides = z.infer<typeof overridesSchema>;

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
  const { cpu_percent, memory_percent, load_1m = measured.load_1m } = overrides;
  const cpu = cpu_percent === undefined ? {} : { cpu_percent, psi_cpu_some_avg10: null };
  const load = { ...measured, ...cpu, load_1m };
  if (memory_percent === undefined) return load;
  const memory_available_bytes = Math.floor(memoryBytes * (1 - memory_percent / 100));
  return { ...load, memory_percent, memory_available_bytes, isMemoryShort: undefined };
}

function readOverrides(path: string): FactsOverrides {
  const badFacts = (what: string, cause?: unknown): MeshError =>
    new MeshError(
      'bad_config',
      `MESHWORK_FACTS_FILE ${path} ${what}. Correct the file or unset the variable.`,
      cause,
    );
  let json: unknown;
  try {
    if (statSync(path).size <= FACTS_FILE_BYTES_MAX) json = JSON.parse(readFileSync(path, 'utf8'));
  } catch (error) {
    const what = error instanceof SyntaxError ? 'is not JSON' : 'cannot be read';
    throw badFacts(`${what} (${systemCodeOf(error) || messageOf(error)})`, error);
  }
  if (json === undefined) throw badFacts(`is larger than ${FACTS_FILE_BYTES_MAX} bytes`);
  const parsed = overridesSchema.safeParse(json);
  if (!parsed.success) throw badFacts(faultIn(parsed.error, json));
  return parsed.data;
}

function kindOf(json: unknown): string {
  if (json === null) return 'null';
  return Array.isArray(json) ? 'a list' : typeof json;
}

function faultIn(error: z.ZodError, json: unknown): string {
  const issue = error.issues[0];
  if (issue === undefined) return 'is not valid';
  const keysHint = `keys are ${Object.keys(overridesSchema.shape).join(', ')}`;
  if (issue.code === 'unrecognized_keys' && issue.path.length === 0)
    return `has the unknown key "${issue.keys[0] ?? ''}"; ${keysHint}`;
  if (issue.path.length === 0) return `holds ${kindOf(json)}, not an object; ${keysHint}`;
  return `has a bad value at "${issue.path.join('.')}": ${issue.message}`;
}
