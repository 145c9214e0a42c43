import { homedir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { z } from 'zod';
import {
  type Logger,
  messageOf,
  MS_PER_SECOND,
  type NodeId,
  RecentMap,
  systemCodeOf,
} from '../../../util/index.ts';
import {
  commandKey,
  type CommandKey,
  type ProjectLocation,
  DurationHistory,
  COMPARISONS_MAX,
  KEYS_MAX,
  NODES_MAX,
  SAMPLES_MAX,
  type HistorySnapshot,
  type Sample,
} from '../../rules/history/duration-history.ts';
import {
  MemoryHistory,
  PEAKS_MAX,
  type MemorySnapshot,
} from '../../rules/history/memory-history.ts';
import type { JobHistory } from '../../../commands/rules/placement-request.ts';
import { replaceFileAsync } from '../../../platform/replace-file.ts';
import { userFiles } from '../../../platform/user-files.ts';
import type { JobRecord } from '../../../protocol/job-record.ts';
import type { Command, JobSpec } from '../../../protocol/job-spec.ts';
import { nodeIdSchema } from '../../../protocol/trust.ts';
import { readJsonFile } from '../../../platform/json-file.ts';

const WRITE_DELAY_MS = 20_000;
const ESTIMATES_PER_TICK = 100;

/** The parts of a job that its history depends on. Every `Submission` has them. */
export interface HistoryJob {
  readonly command: Command;
  readonly cwd: { readonly path: string };
}

/**
 * Stores the durations and memory peaks of earlier commands in `jobs/history.json`, by hashes of
 * the commands.
 */
export class HistoryStore {
  readonly #path: string;
  readonly #self: () => NodeId;
  readonly #log: Logger;
  readonly #history: DurationHistory;
  readonly #memory: MemoryHistory;
  readonly #places = new ProjectLocator();
  readonly #keys = new WeakMap<HistoryJob, CommandKey>();
  #timer: NodeJS.Timeout | null = null;
  #writing: Promise<void> = Promise.resolve();
  #isFailing = false;

  /**
   * Starts empty if the file is unusable.
   * @param self returns this node's id; the constructor does not call it
   */
  constructor(path: string, self: () => NodeId, log: Logger) {
    this.#path = path;
    this.#self = self;
    this.#log = log;
    const { durations, memory } = readHistory(path, log);
    this.#history = new DurationHistory(durations);
    this.#memory = new MemoryHistory(memory);
  }

  /**
   * Records a job's memory peak and duration. Durations of failed or interactive jobs say little,
   * and are skipped.
   * @param loadFactor how many times longer its node's load made it. It is taken out, since
   *   estimates add the load anew
   */
  onFinished(record: JobRecord, spec: JobSpec, hadInput: boolean, loadFactor = 1): void {
    const { reason, return_code: code, executed_on_id: node, duration_ms: durationMs } = record;
    const { memory_peak_bytes: peakBytes } = record;
    if (peakBytes !== undefined) {
      this.#memory.record(
        this.#keyOf(spec.cwd, spec.command),
        peakBytes,
        reason === 'exited' && code === 0,
      );
      this.#writeSoon();
    }
    const isAttended = spec.terminal !== null && hadInput;
    if (reason !== 'exited' || code !== 0 || node === null || durationMs <= 0 || isAttended) return;
    this.record(spec.cwd, spec.command, node, durationMs / MS_PER_SECOND / loadFactor);
  }

  record(cwd: string, command: Command, node: NodeId, seconds: number): void {
    this.#history.record(this.#keyOf(cwd, command), node, Number(seconds.toPrecision(4)));
    this.#writeSoon();
  }

  /** Finds and caches the project of a directory. The other methods use the cached answer. */
  async loadProject(cwd: string): Promise<void> {
    await this.#places.load(cwd);
  }

  /**
   * The top of the work tree in which a directory lies; the directory itself outside of any
   * project.
   */
  readonly projectOf = (cwd: string): string => this.#places.at(cwd).root;

  /**
   * The id of a command within its project, which is the same in all work trees of a repository.
   */
  idOf({ cwd, command }: Pick<JobSpec, 'cwd' | 'command'>): string {
    return this.#keyOf(cwd, command).exact;
  }

  /** How much memory the command takes at its peak, in bytes; null if that is little or unknown. */
  memoryOf(cwd: string, command: Command): number | null {
    return this.#memory.estimate(this.#keyOf(cwd, command));
  }

  /** How many seconds the command takes here if this node is idle; null if nothing is known. */
  estimate(cwd: string, command: Command): number | null {
    return this.#secondsHere(this.#keyOf(cwd, command));
  }

  /**
   * How many seconds the longest of the command's kept runs took, on any node; null if it has too
   * few.
   */
  longestS(cwd: string, command: Command): number | null {
    return this.#history.longestS(this.#keyOf(cwd, command));
  }

  /** Estimates for many commands in one directory, in seconds; null for unknown ones. */
  async estimates(cwd: string, commands: readonly string[]): Promise<(number | null)[]> {
    const found: (number | null)[] = [];
    await this.loadProject(cwd);
    for (const line of commands) {
      found.push(this.estimate(cwd, { kind: 'line', line }));
      if (found.length % ESTIMATES_PER_TICK === 0) await nextTurn();
    }
    return found;
  }

  /**
   * The history of a job for placement. The key is kept, so asking again for the same object is
   * cheap.
   */
  readonly of = (job: HistoryJob): JobHistory => {
    const key = this.#keys.get(job) ?? this.#keyOf(job.cwd.path, job.command);
    this.#keys.set(job, key);
    return { durationS: this.#secondsHere(key), slownessOf: this.#slownessOf };
  };

  /** How many times longer commands take on that node than here; null if too little is known. */
  readonly #slownessOf = (node: NodeId): number | null => {
    if (node === this.#self()) return 1;
    const there = this.#history.slownessOf(node);
    return there === null ? null : there / (this.#history.slownessOf(this.#self()) ?? 1);
  };

  async close(): Promise<void> {
    if (this.#timer !== null) this.#write();
    await this.#writing;
  }

  #keyOf(cwd: string, command: Command): CommandKey {
    return commandKey(this.#places.at(cwd), command);
  }

  #secondsHere(key: CommandKey): number | null {
    const seconds = this.#history.estimate(key);
    return seconds === null ? null : seconds * (this.#history.slownessOf(this.#self()) ?? 1);
  }

  #writeSoon(): void {
    this.#timer ??= setTimeout(() => this.#write(), WRITE_DELAY_MS).unref();
  }

  #write(): void {
    clearTimeout(this.#timer ?? undefined);
    this.#timer = null;
    this.#writing = this.#writing.then(() => this.#writeOrWarnOnce());
  }

  async #writeOrWarnOnce(): Promise<void> {
    try {
      await writeHistory(this.#path, {
        durations: this.#history.snapshot(),
        memory: this.#memory.snapshot(),
      });
      this.#isFailing = false;
    } catch (error) {
      // The history only makes placement better, so one warning is enough.
      if (!this.#isFailing) {
        this.#log.warn('the history of durations cannot be written', {
          path: this.#path,
          error: messageOf(error),
        });
      }
      this.#isFailing = true;
    }
  }
}

/** The limits below allow no larger file, so a larger one is not from meshwork. */
const FILE_BYTES_MAX = 8 * 1024 * 1024;
const SAMPLE_NODES_MAX = KEYS_MAX;
const SECONDS_MAX = 1e9;
const historyKey = z.string().regex(/^[0-9a-f]{16}$/);

/**
 * A flat list, which is parsed fast: for each sample the node's index in `ids`, and the seconds.
 */
const samplesSchema = z
  .array(z.number().min(0).max(SECONDS_MAX))
  .min(2)
  .max(2 * SAMPLES_MAX);

const historyFileSchema = z.strictObject({
  version: z.literal(1),
  ids: z.array(nodeIdSchema).max(SAMPLE_NODES_MAX),
  nodes: z
    .array(
      z.strictObject({ node: nodeIdSchema, comparisons: z.array(z.number()).max(COMPARISONS_MAX) }),
    )
    .max(NODES_MAX),
  runs: z.array(z.tuple([historyKey, samplesSchema])).max(KEYS_MAX),
  /**
   * Memory peaks in bytes of earlier runs, by the command's key. Files of the first release lack
   * this field.
   */
  memory: z
    .array(z.tuple([historyKey, z.array(z.number().nonnegative()).min(1).max(PEAKS_MAX)]))
    .max(KEYS_MAX)
    .optional(),
});

interface KeptHistory {
  readonly durations: HistorySnapshot;
  readonly memory: MemorySnapshot;
}

function readHistory(path: string, log: Logger): KeptHistory {
  const read = readJsonFile(path, historyFileSchema, FILE_BYTES_MAX);
  if (!read.ok)
    log.warn('the history of durations cannot be used and begins anew', {
      path,
      error: `it ${read.error.what}`,
    });
  const { ids = [], nodes = [], runs = [], memory = [] } = (read.ok ? read.value : null) ?? {};
  const sampled = runs.map(([key, figures]) => ({ key, samples: samplesOf(figures, ids) }));
  return {
    durations: { nodes, runs: sampled.filter(({ samples }) => samples.length > 0) },
    memory: memory.map(([key, peaks]) => ({ key, peaks })),
  };
}

function samplesOf(nodeIndexesAndSeconds: readonly number[], ids: readonly NodeId[]): Sample[] {
  const samples: Sample[] = [];
  for (let at = 0; at + 1 < nodeIndexesAndSeconds.length; at += 2) {
    const node = ids[nodeIndexesAndSeconds[at] ?? -1];
    const seconds = nodeIndexesAndSeconds[at + 1];
    if (node !== undefined && seconds !== undefined) samples.push({ node, seconds });
  }
  return samples;
}

/**
 * Replaces the whole file or, if that fails, nothing.
 * @throws the system's error
 */
async function writeHistory(path: string, { durations, memory }: KeptHistory): Promise<void> {
  const ids = [
    ...new Set(durations.runs.flatMap(({ samples }) => samples.map(({ node }) => node))),
  ];
  const places = new Map(ids.map((id, at) => [id, at]));
  const runs = durations.runs.map(({ key, samples }) => [
    key,
    samples.flatMap(({ node, seconds }) => [places.get(node) ?? 0, seconds]),
  ]);
  const peaks = memory.map(({ key, peaks: bytes }) => [key, bytes]);
  await replaceFileAsync(
    path,
    JSON.stringify({ version: 1, ids, nodes: durations.nodes, runs, memory: peaks }),
  );
}

const LEVELS_UP_MAX = 32;
const PLACES_MAX = 512;
const GIT_FILE_BYTES_MAX = 8192;
const PROJECT_MARKERS = ['.meshwork.toml', '.meshworkignore'];

/**
 * Finds the project of a directory, so that a command has the same history in all work trees of a
 * repository.
 */
export class ProjectLocator {
  readonly #known = new RecentMap<
    string,
    { place: ProjectLocation; readonly learnt: Promise<ProjectLocation> }
  >(PLACES_MAX);

  /**
   * Returns a directory's project without waiting. Until that is found, the directory counts as its
   * own project.
   */
  at(cwd: string): ProjectLocation {
    return this.#entryOf(cwd).place;
  }

  /** @param cwd absolute path. A directory outside of any project counts as a project of its own */
  load(cwd: string): Promise<ProjectLocation> {
    return this.#entryOf(cwd).learnt;
  }

  #entryOf(cwd: string) {
    const known = this.#known.get(cwd);
    const entry = known ?? {
      place: { id: cwd, root: cwd, prefix: '' },
      learnt: locateProject(cwd),
    };
    this.#known.set(cwd, entry);
    if (known !== undefined) return known;
    // A failure is not cached, so the next call searches again.
    entry.learnt.then(
      (place) => (entry.place = place),
      () => this.#known.delete(cwd),
    );
    return entry;
  }
}

async function locateProject(cwd: string): Promise<ProjectLocation> {
  const home = homedir();
  let root = cwd;
  for (let level = 0; level < LEVELS_UP_MAX; level += 1) {
    const above = dirname(root);
    // Home directories and folders above them are no projects.
    if (root === above || root === home || home.startsWith(`${root}/`)) break;
    const repository = await repositoryOf(root);
    if (repository !== null || (await userFiles.hasAny(root, PROJECT_MARKERS))) {
      return { id: repository ?? root, root, prefix: relative(root, cwd) };
    }
    root = above;
  }
  return { id: cwd, root: cwd, prefix: '' };
}

/**
 * The top of the repository's main work tree, if `folder` is the top of any of its work trees; else
 * null.
 */
async function repositoryOf(folder: string): Promise<string | null> {
  const path = join(folder, '.git');
  try {
    const stats = await userFiles.stat(path);
    if (stats.isDirectory()) return folder;
    const file = await userFiles.readStart(path, GIT_FILE_BYTES_MAX);
    if (file === null) return null;
    const linked = /^gitdir: (\/.+)\/\.git\/worktrees\/[^/\n]+\n?$/.exec(file.bytes.toString());
    return linked?.[1] ?? folder;
  } catch (error) {
    if (systemCodeOf(error) === '') throw error;
    return null;
  }
}
