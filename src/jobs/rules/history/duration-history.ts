// Remembers how long commands have taken on which node, and how many cores they have used. From that it
// estimates the next run, and compares the nodes.
import { type CoreUse, ONE_CORE, timeShare } from '../../../commands/rules/core-use.ts';
import type { JobHistory } from '../../../commands/rules/placement-request.ts';
import { LONG_WORK_S } from '../../../protocol/limits.ts';
import { assert, median, type NodeId, RecentMap } from '../../../util/index.ts';
import type { NodeView } from '../scheduling/candidate.ts';
import { coreUseSeen, loadFactorOf, type RunLoad } from '../scheduling/run-load.ts';
import type { DurationKeys, EvidenceKey } from './command-key.ts';
import { claimedSlowness, NODES_MAX, type NodeSpeed, NodeSpeeds } from './node-speeds.ts';

/**
 * How many of a command's newest runs are kept. Old runs say little, because the project changes.
 */
export const SAMPLES_MAX = 9;
/** The median of so many runs tells a command's cores, since other work may raise the load, too. */
export const CORE_USES_MAX = 3;
/**
 * Limit of stored keys of all sorts: about 0.5 MB on the disk. The least recently used are deleted
 * first.
 */
export const KEYS_MAX = 6000;
/** Shorter runs are mostly start-up, which does not show how fast a node is. */
const COMPARED_S_MIN = 0.5;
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
/** The variance of the logarithms of a command's times, until its runs have shown theirs. */
const USUAL_VARIANCE = 0.3 ** 2;
/** What is computed of the effects of load and cores may be wrong by this share of itself. */
const MODEL_ERROR_SHARE = 0.5;

export interface Sample {
  readonly node: NodeId;
  /** The time that the run would have taken if the node had been idle. */
  readonly seconds: number;
}

export interface HistorySnapshot {
  /** The least recently used key first. */
  readonly runs: readonly (readonly [key: string, readonly Sample[]])[];
  readonly coreUses: readonly (readonly [kind: string, readonly CoreUse[]])[];
  readonly speeds: readonly (readonly [NodeId, NodeSpeed])[];
}

export const EMPTY_HISTORY: HistorySnapshot = { runs: [], coreUses: [], speeds: [] };

interface PassedRun {
  readonly node: NodeId;
  readonly seconds: number;
  /** Absent if nobody has watched the node. */
  readonly load?: RunLoad | undefined;
  /** Meshwork has chosen the node. */
  readonly isAutomatic?: boolean;
}

interface Processor {
  readonly cores: number;
  readonly coreSpeed: number | undefined;
}

export class DurationHistory {
  readonly #runs = new RecentMap<string, readonly Sample[]>(KEYS_MAX);
  readonly #coreUses = new RecentMap<string, readonly CoreUse[]>(KEYS_MAX);
  readonly #processors = new RecentMap<NodeId, Processor>(NODES_MAX);
  #self: NodeId;
  readonly speeds: NodeSpeeds;

  constructor(self: NodeId, snapshot = EMPTY_HISTORY) {
    this.#self = self;
    for (const [key, samples] of snapshot.runs) this.#runs.set(key, samples.slice(-SAMPLES_MAX));
    for (const [kind, uses] of snapshot.coreUses) this.#coreUses.set(kind, uses);
    this.speeds = new NodeSpeeds(snapshot.speeds, (node) => this.#claimOf(node));
  }

  /** Notes what the nodes say of their processors. Until then, they count as equal to this one. */
  see(nodes: readonly NodeView[]): void {
    for (const { id, isSelf, facts, load } of nodes) {
      // A node that leaves its mesh may get a new id.
      if (isSelf) this.#self = id;
      if (load !== null)
        this.#processors.set(id, { cores: facts.cores, coreSpeed: load.core_speed });
    }
  }

  /** Adds a run. Compared with runs elsewhere, it also tells how slow its node is. */
  record(key: DurationKeys, { node, seconds, load, isAutomatic = false }: PassedRun): void {
    const seen = load === undefined ? null : coreUseSeen(load);
    if (seen !== null) {
      const uses = [...(this.#coreUses.get(key.kind) ?? []), seen];
      this.#coreUses.set(key.kind, uses.slice(-CORE_USES_MAX));
    }

    const loadFactor = load === undefined ? 1 : loadFactorOf(load);
    const sample = { node, seconds: seconds / loadFactor };
    if (seconds >= COMPARED_S_MIN) {
      if (isAutomatic && node !== this.#self) this.speeds.noteChosen(node);
      this.speeds.age(seconds);
      this.#compare(key, sample, this.#coreUseOf(key) ?? load?.coreUse ?? ONE_CORE, loadFactor);
    }
    for (const name of new Set([key.exact, key.general, key.kind])) this.#add(name, sample);
  }

  /**
   * Notes how long a successful run has kept this node busy. A command gets such a record only once
   * one of its runs has been long.
   */
  recordWork(key: EvidenceKey, seconds: number, busyShare: number): void {
    const workS = busyShare >= BUSY_SHARE_MIN ? seconds : 0;
    if (workS >= LONG_WORK_S || this.#runs.has(key))
      this.#add(key, { node: this.#self, seconds: workS });
  }

  /**
   * Whether the command usually keeps this node busy for long.
   * @param ofForm the key of the lines that share its evidence. It counts if the command has no record
   */
  worksLong(key: EvidenceKey, ofForm = key): boolean {
    const samples = this.#runs.get(key) ?? this.#runs.get(ofForm);
    return samples !== undefined && median(samples.map(({ seconds }) => seconds)) >= LONG_WORK_S;
  }

  /** The expected time on this node if it is idle, or null if too little is known. */
  estimate(key: DurationKeys, use = this.#coreUseOf(key) ?? ONE_CORE): number | null {
    const exact = this.#secondsHere(key.exact, use);
    if (exact.length > 0) return median(exact);
    const general = this.#secondsHere(key.general, use);
    if (general.length < GENERAL_SAMPLES_MIN || spreadOf(general) > GENERAL_SPREAD_MAX) return null;
    return median(general);
  }

  longestS(key: DurationKeys): number | null {
    const samples = this.#samplesOf(key.exact);
    return samples.length < LONGEST_SAMPLES_MIN
      ? null
      : Math.max(...samples.map(({ seconds }) => seconds));
  }

  /** @param guess how the command uses cores if no run has shown that */
  of(key: DurationKeys, guess: CoreUse): JobHistory {
    const coreUse = this.#coreUseOf(key) ?? guess;
    const ofKind = this.#secondsHere(key.kind, coreUse);
    const timedOn = this.#samplesOf(key.kind).map(({ node }) => node);
    return {
      durationS: this.estimate(key, coreUse),
      coreUse,
      ofKind:
        ofKind.length === 0
          ? null
          : { usualS: median(ofKind), longestS: Math.max(...ofKind), timedOn },
      coreSlownessOf: (node) => {
        const { slowness, claimed } = this.speeds.of(node);
        return { factor: Math.exp(slowness), isCorrected: slowness !== claimed };
      },
      worthOfTiming: (node, place) => this.speeds.worthOfTiming(node, place),
    };
  }

  snapshot(): HistorySnapshot {
    return {
      runs: [...this.#runs],
      coreUses: [...this.#coreUses],
      speeds: this.speeds.snapshot(),
    };
  }

  #samplesOf(name: string): readonly Sample[] {
    return this.#runs.get(name) ?? [];
  }

  #add(name: string, sample: Sample): void {
    const samples = [...this.#samplesOf(name), sample];
    // The last run here is kept, since later runs on other nodes are compared with it.
    const lastHere = samples.findLastIndex(({ node }) => node === this.#self);
    if (samples.length > SAMPLES_MAX) samples.splice(lastHere === 0 ? 1 : 0, 1);
    this.#runs.set(name, samples);
  }

  #claimOf(node: NodeId): number | null {
    const there = this.#processors.get(node)?.coreSpeed;
    const here = this.#processors.get(this.#self)?.coreSpeed;
    return here && there ? claimedSlowness(here, there) : null;
  }

  #coreUseOf({ kind }: DurationKeys): CoreUse | undefined {
    const uses = this.#coreUses.get(kind) ?? [];
    const sorted = uses.toSorted((one, other) => one.parallelShare - other.parallelShare);
    return sorted[Math.floor((sorted.length - 1) / 2)];
  }

  /** How many times longer a command takes there than here only because of the number of cores. */
  #effectOfCores(node: NodeId, use: CoreUse): number {
    const here = this.#processors.get(this.#self)?.cores ?? 1;
    const there = this.#processors.get(node)?.cores ?? here;
    return timeShare(use, there) / timeShare(use, here);
  }

  #asHere({ node, seconds }: Sample, use: CoreUse): number {
    return seconds / this.#effectOfCores(node, use) / Math.exp(this.speeds.of(node).slowness);
  }

  #secondsHere(name: string, use: CoreUse): number[] {
    return this.#samplesOf(name).map((sample) => this.#asHere(sample, use));
  }

  /**
   * Compares a run with those of the likest commands that have run elsewhere. This node is the
   * measure of all, so its runs count if there are any. A run here is compared only if it is the
   * first, since the runs on other nodes have been compared with that one.
   */
  #compare(key: DurationKeys, run: Sample, use: CoreUse, loadFactor: number): void {
    const self = this.#self;
    const earlier = [key.exact, key.kind, key.general]
      .map((name) => this.#samplesOf(name).filter(({ seconds }) => seconds > 0))
      .find((samples) => samples.some(({ node }) => node !== run.node));
    if (earlier === undefined) return;

    const byNode = Map.groupBy(earlier, ({ node }) => node);
    const spread = varianceWithin([...byNode.values()]);

    const compare = (node: NodeId, there: readonly Sample[], measure: readonly Sample[]): void => {
      const effectOfCores = this.#effectOfCores(node, use);
      const hereS = median(measure.map((sample) => this.#asHere(sample, use)));
      if (hereS < COMPARED_S_MIN) return;

      const thereS = median(there.map(({ seconds }) => seconds));
      const modelled = Math.log(effectOfCores) ** 2 + Math.log(loadFactor) ** 2;
      this.speeds.compare(node, {
        slowness: Math.log(thereS / effectOfCores / hereS),
        variance:
          spread / there.length + spread / measure.length + MODEL_ERROR_SHARE ** 2 * modelled,
      });
    };

    if (run.node !== self) {
      const elsewhere = earlier.filter(({ node }) => node !== run.node);
      compare(run.node, [run], byNode.get(self) ?? elsewhere);
    } else if (!byNode.has(self)) {
      for (const [node, there] of byNode) compare(node, there, [run]);
    }
  }
}

/**
 * How much the logarithms of a command's times vary on one node. It is taken from the median step
 * between two runs, so that a node's sudden change does not look like a command without a usual time.
 */
function varianceWithin(groups: readonly (readonly Sample[])[]): number {
  const steps = groups.flatMap((samples) => {
    const logarithms = samples.map(({ seconds }) => Math.log(seconds));
    return logarithms.slice(1).map((value, at) => Math.abs(value - (logarithms[at] ?? value)));
  });
  const ofRuns = steps.length === 0 ? 0 : median(steps) ** 2;
  return (USUAL_VARIANCE + steps.length * ofRuns) / (1 + steps.length);
}

/** The third quartile divided by the first. There must be values, all of them positive. */
export function spreadOf(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const quarter = Math.floor((sorted.length - 1) / 4);
  const low = sorted[quarter];
  const high = sorted[sorted.length - 1 - quarter];
  assert(low !== undefined && high !== undefined, 'nothing has a spread');
  return high / Math.max(low, Number.MIN_VALUE);
}
