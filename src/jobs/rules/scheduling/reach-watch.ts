import { type JobId, MS_PER_SECOND, type NodeId } from '../../../util/index.ts';
import { extraSilenceMs } from '../../../mesh/rules/link-meter.ts';
import type { NodeAway } from '../../../protocol/jobs/job-record.ts';
import { SLEPT_MS } from '../../../protocol/timings.ts';
import type { NodeView } from './candidate.ts';
import type { WatchedJob } from './origin-job.ts';
import type { OriginState } from './origin-state.ts';

/**
 * How often the link to a node with jobs of this origin is checked. If nothing has arrived, the
 * node is probed.
 */
export const CHECK_MS = 500;
/**
 * A node is silent once so many probes in a row have had no answer: two seconds after the last
 * byte.
 */
const PROBES_MAX = 3;
/**
 * The daemon of a heavily loaded ("crowded") machine may stall for two seconds, so such a node gets
 * five seconds.
 */
const CROWDED_PROBES_MAX = 9;
/** A machine is crowded if its one-minute load average per core is above this. */
const CROWDED_LOAD_PER_CORE = 3;
/** If a check comes this late, this process has stalled, and answers may be waiting unread. */
const LATE_MS = CHECK_MS / 2;
/**
 * A node without a link is dialled once in this many checks, even if failed dials have made the
 * pauses longer.
 */
const CHECKS_PER_DIAL = 8;
/** A client is told a job's deadline again if the deadline moves by more than this. */
const MOVED_MS_MIN = MS_PER_SECOND;

/** What becomes of a job if its node stays out of reach, and when; see `NodeAway`. */
export interface AwayForecast {
  readonly fate: NodeAway['fate'];
  readonly atMs: number;
  readonly runsHere?: true;
}

/** Returns what will happen to a job on a silent node; null if there is nothing to report. */
type ForecastOf = (job: JobId, silentSinceMs: number, nowMs: number) => AwayForecast | null;

/** What the client of a job was last told. */
interface Reported extends WatchedJob, AwayForecast {
  readonly isRestarting: boolean;
}

interface Contact {
  /**
   * The latest of: the node's last byte, the start of this watch, and the last stall of this
   * process.
   */
  sinceMs: number;
  heardAtMs: number | null;
  probes: number;
  isSilent: boolean;
}

/**
 * Notices that a node with jobs of this origin is out of reach, usually in two seconds, long before
 * its link is closed.
 *
 * O7 A node counts as silent only after probes that this process has sent and waited for without
 *    stalling itself. The deadline that a client is told is the deadline that `AttemptWatch` keeps.
 */
export class ReachWatch {
  readonly #shared: OriginState;
  readonly #forecastOf: ForecastOf;
  readonly #contacts = new Map<NodeId, Contact>();
  #reported = new Map<JobId, Reported>();
  #checkAtMs = Number.POSITIVE_INFINITY;
  #wokeAtMs = Number.NEGATIVE_INFINITY;

  constructor(shared: OriginState, forecastOf: ForecastOf) {
    this.#shared = shared;
    this.#forecastOf = forecastOf;
  }

  nextDeadlineMs(): number {
    return this.#checkAtMs;
  }

  /**
   * Call this when a job may have come to depend on another node. The checks stop once no job does.
   */
  begin(nowMs: number): void {
    if (this.#shared.options.heardAtMs !== undefined)
      this.#checkAtMs = Math.min(this.#checkAtMs, nowMs + CHECK_MS);
  }

  /** When the last byte was received from a silent node; null if the node is not silent. */
  silentSinceMs(node: NodeId): number | null {
    const contact = this.#contacts.get(node);
    return contact?.isSilent === true ? contact.sinceMs : null;
  }

  /** Before this time, any silence may have been due to this machine: it slept, or had no network. */
  listensSinceMs(nowMs: number): number {
    // The first input after a sleep may come before the mesh has noticed that sleep.
    if (nowMs - this.#checkAtMs > SLEPT_MS) return nowMs;
    return Math.max(this.#wokeAtMs, this.#shared.options.ownNetwork?.().gotAtMs ?? this.#wokeAtMs);
  }

  awayOf(job: JobId, nowMs: number): NodeAway | null {
    const reported = this.#reported.get(job);
    const silentSinceMs = reported === undefined ? null : this.silentSinceMs(reported.node);
    if (reported === undefined || silentSinceMs === null) return null;

    const { name, isRestarting } = reported;
    // The job may have gone to the background since the last check.
    const { fate, atMs, runsHere } = this.#forecastOf(job, silentSinceMs, nowMs) ?? reported;
    return {
      node: name,
      fate,
      in_ms: Math.max(0, Math.round(atMs - nowMs)),
      silent_ms: Math.max(0, Math.round(nowMs - silentSinceMs)),
      ...(runsHere && { runs_here: runsHere }),
      ...(isRestarting && { restarting: true }),
    };
  }

  /** For each node, the forecast of one of its jobs; one that the node will end is preferred. */
  awayNodes(nowMs: number): Map<NodeId, NodeAway> {
    const nodes = new Map<NodeId, NodeAway>();
    for (const { job, node } of this.#reported.values()) {
      const away = this.awayOf(job, nowMs);
      if (away !== null && nodes.get(node)?.fate !== 'ends') nodes.set(node, away);
    }
    return nodes;
  }

  /**
   * Tells clients at once that the node is back, since a job that ends meanwhile is gone by the
   * next check.
   */
  onReceived(node: NodeId): void {
    if (this.silentSinceMs(node) === null) return;
    this.#contacts.delete(node);
    for (const reported of this.#reported.values()) {
      if (reported.node !== node) continue;
      this.#reported.delete(reported.job);
      this.#shared.emit({ kind: 'reach', job: reported.job, name: reported.name, away: null });
    }
  }

  onTimer(nowMs: number): void {
    if (nowMs < this.#checkAtMs) return;
    const hasStalled = nowMs - this.#checkAtMs > LATE_MS;
    this.#wokeAtMs = this.listensSinceMs(nowMs);
    const views = this.#shared.options.nodes();
    const self = views.find(({ isSelf }) => isSelf)?.id;
    const returningJobs = this.#shared.options.returningJobs?.() ?? [];
    const jobs = [...this.#shared.table.placed(), ...returningJobs].filter(
      ({ node }) => node !== self,
    );
    const nodes = new Set(jobs.map(({ node }) => node));
    for (const node of this.#contacts.keys()) if (!nodes.has(node)) this.#contacts.delete(node);
    for (const node of nodes) {
      const probesMax = probesMaxFor(views.find(({ id }) => id === node));
      this.#check(node, probesMax, hasStalled, nowMs);
    }
    this.#notifyClients(jobs, views, nowMs);
    this.#checkAtMs = jobs.length === 0 ? Number.POSITIVE_INFINITY : nowMs + CHECK_MS;
  }

  #check(node: NodeId, probesMax: number, hasStalled: boolean, nowMs: number): void {
    const heardAtMs = this.#shared.options.heardAtMs?.(node) ?? null;
    let contact = this.#contacts.get(node);
    const wasHeardAgain = heardAtMs !== null && heardAtMs !== contact?.heardAtMs;
    if (contact === undefined || wasHeardAgain) {
      this.onReceived(node);
      contact = { sinceMs: heardAtMs ?? nowMs, heardAtMs, probes: 0, isSilent: false };
      this.#contacts.set(node, contact);
    }

    const wasJustHeard = nowMs - contact.sinceMs < CHECK_MS / 2;
    if (hasStalled && !contact.isSilent) {
      contact.sinceMs = nowMs;
      contact.probes = 0;
    } else if (wasJustHeard) return;

    contact.isSilent ||= contact.probes >= probesMax;
    contact.probes += 1;
    const hasLink = heardAtMs !== null;
    // A silent node gets no further pings: they would only pile up behind those under way.
    const isDue = hasLink ? !contact.isSilent : contact.probes % CHECKS_PER_DIAL === 0;
    if (isDue) this.#shared.emit({ kind: 'probe', node });
  }

  #notifyClients(jobs: readonly WatchedJob[], views: readonly NodeView[], nowMs: number): void {
    const before = this.#reported;
    this.#reported = new Map();
    for (const watched of jobs) {
      const sinceMs = this.silentSinceMs(watched.node);
      const forecast = sinceMs === null ? null : this.#forecastOf(watched.job, sinceMs, nowMs);
      if (forecast === null) continue;
      const isRestarting = views.find(({ id }) => id === watched.node)?.restarting === true;
      this.#reported.set(watched.job, { ...watched, ...forecast, isRestarting });
      const told = before.get(watched.job);
      const isSameFate = told?.fate === forecast.fate && told.runsHere === forecast.runsHere;
      const isSame = isSameFate && told.isRestarting === isRestarting;
      if (isSame && Math.abs(told.atMs - forecast.atMs) <= MOVED_MS_MIN) continue;
      this.#shared.emit({
        kind: 'reach',
        job: watched.job,
        name: watched.name,
        away: this.awayOf(watched.job, nowMs),
      });
    }
  }
}

const probesMaxFor = (view: NodeView | undefined): number =>
  (isCrowded(view) ? CROWDED_PROBES_MAX : PROBES_MAX) + Math.ceil(extraSilenceMs(view) / CHECK_MS);

const isCrowded = (view: NodeView | undefined): boolean =>
  view?.load != null && view.load.load_1m > CROWDED_LOAD_PER_CORE * view.facts.cores;
