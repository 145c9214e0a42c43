// The evidence of which daemons run. `doubles.ts` collects it, and draws the consequences.
import type { Daemon } from '../../../protocol/mesh/doubles.ts';
import { TOMBSTONE_MS } from '../../../protocol/mesh/membership.ts';
import { MS_PER_SECOND, type NodeId } from '../../../util/index.ts';
import { type DoubledNode, doubledNodeOf, isOriginalOf, isSameHome, isSameRun } from './daemons.ts';

/** A double is remembered for this long after its link was lost, which covers a restart. */
const RETURN_MS = 15 * MS_PER_SECOND;
/** Beyond this number of sightings, none outlasts its link. */
const SIGHTINGS_MAX = 4096;

/** `stopped`: the daemon said that it ends. `silent`: it may be asleep. `lost`: anything else. */
export type LinkEnd = 'stopped' | 'silent' | 'lost';

interface Sighting {
  readonly number: number;
  daemon: Daemon;
  /** The linked daemon on whose word this rests: `daemon` itself, or one that has told of it. */
  readonly witness: Daemon;
  /** The sighting counts only once each of these links has answered a ping, or has ended. */
  readonly awaitedLinks: Set<number>;
  /** Null while the witness is linked. */
  forgetAtMs: number | null;
}

const counts = ({ awaitedLinks }: Sighting): boolean => awaitedLinks.size === 0;
const isFirstHand = ({ daemon, witness }: Sighting): boolean => isSameRun(daemon, witness);
const isLingering = ({ forgetAtMs }: Sighting): boolean => forgetAtMs !== null;

export class Sightings {
  readonly #byNode = new Map<NodeId, Sighting[]>();
  #lastNumber = 0;

  get nodes(): NodeId[] {
    return [...this.#byNode.keys()];
  }

  get nextForgetMs(): number | null {
    const times = this.#all.flatMap(({ forgetAtMs }) => forgetAtMs ?? []);
    return times.length === 0 ? null : Math.min(...times);
  }

  /** The sighting of a daemon by its own links, whether or not it counts yet. */
  firstHandOf(daemon: Daemon): Sighting | null {
    const isOfDaemon = (one: Sighting): boolean =>
      isFirstHand(one) && isSameRun(one.daemon, daemon);
    return this.#of(daemon.node).find(isOfDaemon) ?? null;
  }

  isSeenFirstHand(daemon: Daemon): boolean {
    const sighting = this.firstHandOf(daemon);
    return sighting !== null && counts(sighting);
  }

  /**
   * The daemons that run under one identity. What others tell of a second run in the same home is
   * left out, since it may be a late word of the time before a restart. Only that home's own daemon
   * can know better.
   */
  daemonsOf(node: NodeId): Daemon[] {
    const counted = this.#of(node).filter(counts);
    const seenByOwnHome = counted.filter(({ daemon, witness }) => isSameHome(daemon, witness));

    const daemons: Daemon[] = [];
    for (const { daemon } of [...counted.filter(isFirstHand), ...seenByOwnHome])
      if (!daemons.some((known) => isSameRun(known, daemon))) daemons.push(daemon);
    for (const { daemon } of counted)
      if (!daemons.some((known) => isSameHome(known, daemon))) daemons.push(daemon);
    return daemons;
  }

  doubled(node: NodeId): DoubledNode | null {
    return doubledNodeOf(node, this.daemonsOf(node));
  }

  /** Two daemons that one witness has seen at once, even if `daemonsOf` takes them for one. */
  doubledByHearsay(node: NodeId): DoubledNode | null {
    const told = this.#of(node).filter((one) => counts(one) && !isFirstHand(one));
    const reports = told.map(({ witness }) =>
      told.filter((one) => isSameRun(one.witness, witness)).map(({ daemon }) => daemon),
    );
    return doubledNodeOf(node, reports.find((daemons) => daemons.length > 1) ?? []);
  }

  add(daemon: Daemon, witness: Daemon, awaitedLinks: readonly number[]): Sighting {
    const sighting: Sighting = {
      number: ++this.#lastNumber,
      daemon,
      witness,
      awaitedLinks: new Set(awaitedLinks),
      forgetAtMs: null,
    };
    this.#byNode.set(daemon.node, [...this.#of(daemon.node), sighting]);
    this.#forgetPredecessors(sighting);
    return sighting;
  }

  /**
   * Withdraws what the witness has told before, unless it tells of it again.
   * @returns the daemons that are new in its report
   */
  replaceReport(witness: Daemon, daemons: readonly Daemon[]): Daemon[] {
    const isToldByWitness = (one: Sighting): boolean =>
      isSameRun(one.witness, witness) && !isFirstHand(one);
    this.#remove(
      (one) => isToldByWitness(one) && !daemons.some((daemon) => isSameRun(daemon, one.daemon)),
    );
    const repeated = this.#all.filter(isToldByWitness);
    for (const sighting of repeated) sighting.forgetAtMs = null;

    const known = [witness, ...repeated.map(({ daemon }) => daemon)];
    const isNew = (daemon: Daemon, index: number): boolean =>
      ![...known, ...daemons.slice(0, index)].some((other) => isSameRun(other, daemon));
    return daemons.filter(isNew);
  }

  /** @param onlySighting the sighting for which the link was pinged; null if the link has ended */
  stopAwaiting(link: number, onlySighting: number | null): void {
    for (const sighting of this.#all) {
      if (onlySighting !== null && onlySighting !== sighting.number) continue;
      if (sighting.awaitedLinks.delete(link)) this.#forgetPredecessors(sighting);
    }
  }

  /** The last link to the witness has ended. What it has shown of doubles is kept for a while. */
  witnessLeft(witness: Daemon, end: LinkEnd, nowMs: number): void {
    const all = this.#all;
    const witnessed = all.filter((one) => isSameRun(one.witness, witness) && !isLingering(one));
    const hasRoom = all.length <= SIGHTINGS_MAX;
    for (const sighting of witnessed)
      sighting.forgetAtMs = nowMs + (hasRoom ? this.#keptMs(sighting, end) : 0);
    this.forgetOutdated(nowMs);
  }

  /** A daemon without a link matters only until its time is over, and while it has a double. */
  forgetOutdated(nowMs: number): void {
    this.#remove(({ forgetAtMs }) => forgetAtMs !== null && forgetAtMs <= nowMs);
    this.#remove((one) => isLingering(one) && this.doubled(one.daemon.node) === null);
  }

  #keptMs(sighting: Sighting, end: LinkEnd): number {
    const doubled = this.doubled(sighting.daemon.node);
    if (end === 'stopped' || doubled === null || !counts(sighting)) return 0;
    if (end === 'lost') return RETURN_MS;

    // An original that sleeps must not lose its jobs to the copy.
    return isFirstHand(sighting) && isOriginalOf(doubled, sighting.daemon) ? TOMBSTONE_MS : 0;
  }

  /** Once a new run in a home counts, earlier runs there that have no link are over. */
  #forgetPredecessors(newcomer: Sighting): void {
    if (!isFirstHand(newcomer) || !counts(newcomer)) return;
    const isPredecessor = (one: Sighting): boolean =>
      isLingering(one) && isSameHome(one.daemon, newcomer.daemon);
    this.#remove(isPredecessor);
  }

  get #all(): Sighting[] {
    return [...this.#byNode.values()].flat();
  }

  #of(node: NodeId): readonly Sighting[] {
    return this.#byNode.get(node) ?? [];
  }

  #remove(goes: (sighting: Sighting) => boolean): void {
    for (const [node, sightings] of this.#byNode) {
      const kept = sightings.filter((one) => !goes(one));
      if (kept.length === 0) this.#byNode.delete(node);
      else this.#byNode.set(node, kept);
    }
  }
}
