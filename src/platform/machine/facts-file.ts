// MESHWORK_FACTS_FILE: a file whose values override the detected facts and load of this machine, mostly for tests.
import { readFileSync, statSync } from 'node:fs';
import { z } from 'zod';
import { type Logger, MeshError, messageOf, systemCodeOf } from '../../util/index.ts';
import type { DetectedFacts, MeasuredLoad } from './machine-interface.ts';
import { factsSchema, loadSchema } from '../../protocol/facts.ts';

/** Content of MESHWORK_FACTS_FILE. `tools` replaces all detected tools, so that one of them can be missing. */
const overridesSchema = z
  .strictObject({
    os: factsSchema.shape.os,
    arch: factsSchema.shape.arch,
    cores: factsSchema.shape.cores,
    tools: factsSchema.shape.tools,
    labels: factsSchema.shape.labels,
    cpu_percent: loadSchema.shape.cpu_percent,
    memory_percent: loadSchema.shape.memory_percent,
    load_1m: loadSchema.shape.load_1m,
  })
  .partial();
export type FactsOverrides = z.infer<typeof overridesSchema>;

const FACTS_FILE_BYTES_MAX = 256 * 1024;
const WARNING_INTERVAL_MS = 60_000;
/** A younger file may change again within one tick of the disk's clock, without a visible difference. */
const SETTLED_MS = 2000;

export interface FactsFile {
  current(): FactsOverrides;
  /** Checks the file; to be called every second. @returns true if its content has changed */
  poll(): boolean;
}

/** Throws `bad_config` if the file is invalid now. If that happens later, `poll` warns, and the old content counts. */
export function openFactsFile(path: string, log: Logger, nowMs: () => number): FactsFile {
  let read = readFacts(path);
  let warnedAtMs = -Infinity;
  const warn = (error: unknown): void => {
    if (nowMs() - warnedAtMs < WARNING_INTERVAL_MS) return;
    warnedAtMs = nowMs();
    log.warn('MESHWORK_FACTS_FILE cannot be used now; what it said last still counts', { error: messageOf(error) });
  };
  return {
    current: () => read.overrides,
    poll(): boolean {
      try {
        if (read.stamp !== null && stampOf(path).text === read.stamp) return false;
        const next = readFacts(path);
        const changed = next.content !== read.content;
        read = next;
        return changed;
      } catch (error) {
        if (!(error instanceof MeshError)) throw error;
        warn(error);
        return false;
      }
    },
  };
}

export function overrideFacts(detected: DetectedFacts, overrides: FactsOverrides): DetectedFacts {
  return {
    ...detected,
    os: overrides.os ?? detected.os,
    arch: overrides.arch ?? detected.arch,
    cores: overrides.cores ?? detected.cores,
    tools: overrides.tools ?? detected.tools,
    labels: { ...detected.labels, ...overrides.labels },
    overridden: true,
  };
}

/** Replaces measured values by those of the file. Values that follow from them, such as free memory, are adapted. */
export function overrideLoad(measured: MeasuredLoad, overrides: FactsOverrides, memoryBytes: number): MeasuredLoad {
  const memoryPercent = overrides.memory_percent;
  return {
    ...measured,
    cpu_percent: overrides.cpu_percent ?? measured.cpu_percent,
    psi_cpu_some_avg10: overrides.cpu_percent === undefined ? measured.psi_cpu_some_avg10 : null,
    memory_percent: memoryPercent ?? measured.memory_percent,
    memory_available_bytes:
      memoryPercent === undefined
        ? measured.memory_available_bytes
        : Math.floor(memoryBytes * (1 - memoryPercent / 100)),
    ...(memoryPercent === undefined ? {} : { isMemoryShort: undefined }),
    load_1m: overrides.load_1m ?? measured.load_1m,
  };
}

interface ReadFacts {
  readonly stamp: string | null;
  readonly content: string;
  readonly overrides: FactsOverrides;
}

function readFacts(path: string): ReadFacts {
  const stamp = stampOf(path);
  if (stamp.size > FACTS_FILE_BYTES_MAX) throw badFacts(path, `is larger than ${FACTS_FILE_BYTES_MAX} bytes`);
  const content = readOrThrowBadConfig(path, () => readFileSync(path, 'utf8'));
  let json: unknown;
  try {
    json = JSON.parse(content);
  } catch (error) {
    throw badFacts(path, `is not JSON (${messageOf(error)})`);
  }
  const parsed = overridesSchema.safeParse(json);
  if (!parsed.success) throw badFacts(path, faultIn(parsed.error, json));
  return { stamp: stamp.isReliable ? stamp.text : null, content, overrides: parsed.data };
}

/** `text` changes with the file. That is reliable only if the last change is longer ago than SETTLED_MS. */
function stampOf(path: string): { readonly text: string; readonly size: number; readonly isReliable: boolean } {
  const stats = readOrThrowBadConfig(path, () => statSync(path, { bigint: true }));
  return {
    text: `${stats.dev}.${stats.ino}.${stats.size}.${stats.mtimeNs}.${stats.ctimeNs}`,
    size: Number(stats.size),
    isReliable: Date.now() - Number(stats.mtimeMs) > SETTLED_MS,
  };
}

function readOrThrowBadConfig<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw badFacts(path, `cannot be read (${systemCodeOf(error) || messageOf(error)})`, error);
  }
}

function faultIn(error: z.ZodError, json: unknown): string {
  const issue = error.issues[0];
  if (issue === undefined) return 'is not valid';
  const keys = `keys are ${Object.keys(overridesSchema.shape).join(', ')}`;
  if (issue.code === 'unrecognized_keys' && issue.path.length === 0)
    return `has the unknown key "${issue.keys[0] ?? ''}"; ${keys}`;
  if (issue.path.length === 0) return `holds ${Array.isArray(json) ? 'a list' : typeof json}, not an object; ${keys}`;
  return `has a bad value at "${issue.path.join('.')}": ${issue.message}`;
}

function badFacts(path: string, what: string, cause?: unknown): MeshError {
  return new MeshError(
    'bad_config',
    `MESHWORK_FACTS_FILE ${path} ${what}. Correct the file or unset the variable.`,
    cause,
  );
}
