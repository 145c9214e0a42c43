import { LONG_WORK_S } from '../../../protocol/limits.ts';
import type { Command } from '../../../protocol/jobs/job-spec.ts';
import { assert, median, type NodeId, RecentMap } from '../../../util/index.ts';

export interface ProjectLocation {
  /** The same for all work trees of one repository. */
  readonly id: string;
  readonly root: string;
  readonly prefix: string;
}

/** Two hashes that stand for a command. Its words are not stored, because they may hold secrets. */
export interface CommandKey {
  /** Hash of the command without parts that are new in every run: temporary files, digests. */
  readonly exact: string;
  /**
   * The same hash with numbers left out as well, so that `shard 3 of 8` and `shard 4 of 8` are
   * alike.
   */
  readonly general: string;
}

const CHARS_MAX = 4096;
const UUID = /\b[0-9a-f]{8}-(?:[0-9a-f]{4}-){3}[0-9a-f]{12}\b/gi;
/** A commit or another digest: hexadecimal, with at least one letter and one digit. */
const HASH = /\b(?=[a-f]*\d)(?=\d*[a-f])[0-9a-f]{7,64}\b/g;
const TEMPORARY = /(?:\/private)?(?:\/tmp|\/var\/tmp|\/var\/folders)\/[^\s'":;,)]+/g;
/** Matches numbers, but not digits that belong to a name: `python3`, `es2020`, `-j8`. */
const NUMBER = /(?<![A-Za-z_\d.])\d+(?:\.\d+)*(?![A-Za-z_\d])/g;

/** Commands of one project and directory that are likely to take equally long have equal keys. */
export function commandKey(place: ProjectLocation, command: Command): CommandKey {
  const exact = normalised(command, place.root);
  const general = exact.replace(NUMBER, '#');
  const folder = `${place.id}\n${place.prefix}\n`;
  return { exact: fingerprint(`${folder}=${exact}`), general: fingerprint(`${folder}~${general}`) };
}

/** A third hash, under which the time is kept for which the command has kept this node busy. */
const workKeyOf = ({ exact }: CommandKey): string => fingerprint(`work ${exact}`);

/** The command without quotes, temporary paths, digests and the project's root. */
function normalised(command: Command, root: string): string {
  const text = (command.kind === 'line' ? command.line : command.argv.join(' ')).slice(
    0,
    CHARS_MAX,
  );
  const withoutRoot = root === '/' ? text : text.replaceAll(root, '.');
  return withoutRoot
    .replace(/['"\\]/g, '')
    .replace(TEMPORARY, '/tmp/*')
    .replace(UUID, '#')
    .replace(HASH, '#')
    .replace(/\s+/g, ' ')
    .trim();
}

/**
 * Makes 64 bits in hexadecimal from two FNV-1a hashes (draft-eastlake-fnv), the second one mixed
 * with the first.
 */
function fingerprint(text: string): string {
  let a = 0x811c9dc5;
  let b = 0x2f0b4c47;
  for (let at = 0; at < text.length; at += 1) {
    const unit = text.charCodeAt(at);
    a = Math.imul(a ^ unit, 0x01000193);
    b = Math.imul(b ^ (unit + (a >>> 16)), 0x01000193);
  }
  return [a, b].map((half) => (half >>> 0).toString(16).padStart(8, '0')).join('');
}

/**
 * How many of a command's newest runs are kept. Old runs say little, because the project changes.
 */
export const SAMPLES_MAX = 9;
/**
 * Limit of stored keys, exact and general: about 0.5 MB on the disk. The least recently used are
 * deleted first.
 */
export const KEYS_MAX = 6000;
export const NODES_MAX = 256;
export const COMPARISONS_MAX = 31;
const COMPARISONS_MIN = 3;
/** A comparison is the logarithm of a ratio of times. */
const AS_FAST_AS_ORDINARY = 0;
/** Shorter runs are mostly start-up, which does not show how fast a node is. */
const COMPARED_S_MIN = 0.1;
/**
 * A larger speed ratio between two nodes is taken for a measuring error, and is clamped to this
 * value.
 */
const SLOWNESS_MAX = 50;
/**
 * Commands that differ only in numbers give an estimate only with at least this many runs, and at
 * most this spread.
 */
const GENERAL_SAMPLES_MIN = 3;
export const GENERAL_SPREAD_MAX = 2;
/** Fewer runs than this don't show how long a command may take. */
const LONGEST_SAMPLES_MIN = 3;
/** A run that was busy for less of its time has mostly waited: for a person, a job or the network. */
const BUSY_SHARE_MIN = 0.5;

export interface Sample {
  readonly node: NodeId;
  readonly seconds: number;
}

export interface HistorySnapshot {
  /** The least recently used key first. */
  readonly runs: readonly { readonly key: string; readonly samples: readonly Sample[] }[];
  /**
   * For each comparison, the base-2 logarithm of a run's time there divided by the time elsewhere.
   */
  readonly nodes: readonly { readonly node: NodeId; readonly comparisons: readonly number[] }[];
}

/**
 * Remembers how long commands take, and how slow nodes are: 2 for one that takes twice as long as
 * an ordinary node.
 */
export class DurationHistory {
  readonly #runs = new RecentMap<string, readonly Sample[]>(KEYS_MAX);
  readonly #comparisons = new RecentMap<NodeId, readonly number[]>(NODES_MAX);
  readonly #slowness = new RecentMap<NodeId, number>(NODES_MAX);

  constructor(snapshot: HistorySnapshot = { runs: [], nodes: [] }) {
    for (const { key, samples } of snapshot.runs) this.#runs.set(key, samples.slice(-SAMPLES_MAX));
    for (const { node, comparisons } of snapshot.nodes) this.#setComparisons(node, comparisons);
  }

  /** Adds a successful run. Compared with runs elsewhere, it also tells how slow the node is. */
  record(key: CommandKey, node: NodeId, seconds: number): void {
    this.#compare(key, node, seconds);
    for (const name of [key.exact, key.general]) this.#add(name, { node, seconds });
  }

  /**
   * Notes how long a successful run has kept this node busy. A command gets such a record only once
   * one of its runs has been long.
   */
  recordWork(key: CommandKey, { node, seconds }: Sample, busyShare: number): void {
    const workS = busyShare >= BUSY_SHARE_MIN ? seconds : 0;
    if (workS >= LONG_WORK_S || this.#runs.has(workKeyOf(key)))
      this.#add(workKeyOf(key), { node, seconds: workS });
  }

  /** Whether the command usually keeps this node busy for long. */
  worksLong(key: CommandKey): boolean {
    const samples = this.#runs.get(workKeyOf(key));
    return samples !== undefined && median(samples.map(({ seconds }) => seconds)) >= LONG_WORK_S;
  }

  /** The expected time on an ordinary node, or null if too little is known. */
  estimate(key: CommandKey): number | null {
    const exact = this.#ordinarySecondsOf(key.exact);
    if (exact.length > 0) return median(exact);
    const general = this.#ordinarySecondsOf(key.general);
    if (general.length < GENERAL_SAMPLES_MIN || spreadOf(general) > GENERAL_SPREAD_MAX) return null;
    return median(general);
  }

  longestS(key: CommandKey): number | null {
    const samples = this.#runs.get(key.exact) ?? [];
    return samples.length < LONGEST_SAMPLES_MIN
      ? null
      : Math.max(...samples.map(({ seconds }) => seconds));
  }

  slownessOf(node: NodeId): number | null {
    return this.#slowness.get(node) ?? null;
  }

  snapshot(): HistorySnapshot {
    return {
      runs: [...this.#runs].map(([key, samples]) => ({ key, samples })),
      nodes: [...this.#comparisons].map(([node, comparisons]) => ({ node, comparisons })),
    };
  }

  #add(name: string, sample: Sample): void {
    const samples = [...(this.#runs.get(name) ?? []), sample].slice(-SAMPLES_MAX);
    this.#runs.set(name, samples);
  }

  #ordinarySecondsOf(name: string): number[] {
    return (this.#runs.get(name) ?? []).map((sample) => this.#inOrdinarySeconds(sample));
  }

  #inOrdinarySeconds({ node, seconds }: Sample): number {
    return seconds / (this.#slowness.get(node) ?? 1);
  }

  /**
   * Notes how this run compares with those on other nodes, of this command or of ones that differ
   * only in numbers.
   */
  #compare(key: CommandKey, node: NodeId, seconds: number): void {
    const runsElsewhere = (name: string): Sample[] =>
      (this.#runs.get(name) ?? []).filter((sample) => sample.node !== node);
    const exact = runsElsewhere(key.exact);
    const samples = exact.length > 0 ? exact : runsElsewhere(key.general);
    const samplesMin = exact.length > 0 ? 1 : GENERAL_SAMPLES_MIN;
    if (samples.length < samplesMin) return;

    const ordinaryS = median(samples.map((sample) => this.#inOrdinarySeconds(sample)));
    if (ordinaryS < COMPARED_S_MIN || seconds <= 0) return;
    const ratio = Math.min(SLOWNESS_MAX, Math.max(1 / SLOWNESS_MAX, seconds / ordinaryS));
    this.#addComparison(node, Math.log2(ratio));

    // The other nodes count as ordinary until more is known of them.
    for (const other of new Set(samples.map((sample) => sample.node))) {
      if (!this.#slowness.has(other)) this.#addComparison(other, AS_FAST_AS_ORDINARY);
    }
  }

  #addComparison(node: NodeId, comparison: number): void {
    this.#setComparisons(node, [...(this.#comparisons.get(node) ?? []), comparison]);
  }

  /**
   * Keeps the newest comparisons, and derives the node's slowness from them once there are enough.
   */
  #setComparisons(node: NodeId, comparisons: readonly number[]): void {
    const kept = comparisons.slice(-COMPARISONS_MAX);
    this.#comparisons.set(node, kept);
    if (kept.length >= COMPARISONS_MIN) this.#slowness.set(node, 2 ** median(kept));
  }
}

/** The third quartile divided by the first. There must be values, all of them positive. */
export function spreadOf(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const quarter = Math.floor((sorted.length - 1) / 4);
  const low = sorted[quarter];
  const high = sorted[sorted.length - 1 - quarter];
  assert(low !== undefined && high !== undefined, 'nothing has a spread');
  return high / Math.max(low, Number.MIN_VALUE);
}
