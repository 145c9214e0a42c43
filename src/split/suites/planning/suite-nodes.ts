// The nodes that may run the parts of a suite, and what each is expected to do and has done.
import type { ExplainReport, StatusReport } from '../../../client/types.ts';
import { MS_PER_SECOND, sumOf } from '../../../util/index.ts';
import type { CallHistory } from '../call-history.ts';
import type { StartedPart } from '../parts/part-jobs.ts';
import type { Suite } from '../test-runner.ts';
import type { Piece } from './pieces.ts';

/** From this use of its processor on, a node is not expected to be as fast as in earlier runs. */
const BUSY_PERCENT = 50;
/** The assumed duration of a suite that has never run. */
export const UNKNOWN_SUITE_MS = 60 * MS_PER_SECOND;
/** A cluster gets one part at once for this much of a suite's time, since each costs a start. */
const CLUSTER_PART_MS_MIN = 2 * MS_PER_SECOND;

export interface Part extends StartedPart {
  readonly pieces: readonly Piece[];
  readonly submittedMs: number;
  /** When the part was asked back, since it had waited too long for its node. */
  reclaimedMs?: number;
}

interface DonePart {
  /** What the plan had expected of its pieces. */
  readonly costMs: number;
  /** What it has taken, without the start of the test runner. */
  readonly workMs: number;
  /** `workMs`, divided among its units. */
  readonly msByUnit: ReadonlyMap<string, number>;
}

/** A place for one part at a time. A cluster may have several, which differ only in `part`. */
export interface SuiteNode {
  readonly id: string;
  readonly name: string;
  readonly isHere: boolean;
  /** Its parts wait in a queue, ask for their CPUs, and are told how many workers to use. */
  readonly isCluster: boolean;
  /** Other parts may run in the same tree at the same time, and on the same machine. */
  readonly isShared: boolean;
  /** How many units the test runner runs at once on that node. */
  readonly width: number;
  /** Relative to the first node. It is known from earlier runs, or else from routing. */
  readonly expectedSpeed: number;
  /** An earlier run has measured that speed, and nothing else keeps the node busy now. */
  readonly isSpeedMeasured: boolean;
  /** When the node is expected to have the project's files and a free slot. */
  readonly readyMs: number;
  /** The build folders here that the tests may use, and that don't travel to the node. */
  readonly lackedBuilds: readonly string[];
  /** The part that it runs or waits for; null if it is free. */
  part: Part | null;
  readonly done: DonePart[];
}

type Candidate = ExplainReport['candidates'][number];
type Member = StatusReport['nodes'][number];

export const hereFirst = (one: SuiteNode, other: SuiteNode): number =>
  Number(other.isHere) - Number(one.isHere);

interface SuiteTerms {
  readonly suite: Suite;
  readonly history: CallHistory;
  /** Whether several of its parts may run in one tree at once. */
  readonly mayShare: boolean;
  /** The user's `--cpus`, which each part gets. */
  readonly cpus: number | null;
}

/** The nodes that automatic routing would take, this one first. */
export function suiteNodesOf(
  { candidates }: Pick<ExplainReport, 'candidates'>,
  status: Pick<StatusReport, 'nodes' | 'local_node'>,
  terms: SuiteTerms,
): SuiteNode[] {
  const { suite, history } = terms;
  const { speeds } = history;
  const coresHere = status.nodes.find(({ id }) => id === status.local_node)?.cores ?? 1;
  // If the user has ruled this node out, the other nodes' own builds are the ones that were asked
  // for.
  const usesBuildsHere =
    suite.buildsOnEachNode !== true && candidates.some(({ id }) => id === status.local_node);

  const nodes: SuiteNode[] = [];
  for (const candidate of candidates) {
    const { id, name, lacked_builds: lackedBuilds } = candidate;
    const member = status.nodes.find((one) => one.id === id);
    const isHere = id === status.local_node;
    if (suite.needsOwnPath === true && member?.other_paths === true && !isHere) continue;

    const isBusy = member !== undefined && hasOtherWork(member, isHere);
    const node: SuiteNode = {
      id,
      name,
      isHere,
      isCluster: false,
      isShared: false,
      width: suite.workers > 1 ? (member?.cores ?? 1) : 1,
      expectedSpeed: speeds[id] ?? speedByRouting(candidate, suite, member?.cores ?? 1, coresHere),
      isSpeedMeasured: id in speeds && !isBusy,
      // A part that runs here borrows the slot of the split run's own job.
      readyMs: performance.now() + (isHere ? 0 : waitMsOf(candidate)),
      lackedBuilds: usesBuildsHere ? (lackedBuilds ?? []) : [],
      part: null,
      done: [],
    };
    const { cluster_job_cpus: jobCpus } = candidate;
    if (jobCpus === undefined || member === undefined || isHere) {
      nodes.push(node);
      continue;
    }

    // The history has a cluster's speed for one worker, since its parts differ from run to run.
    const { count, width } = clusterPartsOf(member, jobCpus, terms);
    const expectedSpeed = width * (speeds[id] ?? 1 / Math.min(suite.workers, coresHere));
    const ofCluster = { isCluster: true, isShared: count > 1, width, expectedSpeed };
    nodes.push(...Array.from({ length: count }, () => ({ ...node, ...ofCluster })));
  }
  return nodes.toSorted(hereFirst);
}

/**
 * How many parts a cluster gets at once, and how many workers each has. Many small parts find room
 * sooner than a few large ones, so parts grow only to use the idle CPUs that the slots leave over.
 * The count ignores the load: a part that waits may yet begin, and is taken over if it does not.
 */
function clusterPartsOf(
  { cores, slots, cpu_percent: takenPercent }: Member,
  jobCpus: number,
  { suite, history, mayShare, cpus }: SuiteTerms,
): { readonly count: number; readonly width: number } {
  const wholeNumberUpTo = (...limits: number[]): number =>
    Math.max(1, Math.floor(Math.min(...limits)));
  const allCpus = cores ?? 1;
  const units = suite.units.length;

  const suiteMs = sumOf(history.costs_ms, ([, ms]) => ms) || UNKNOWN_SUITE_MS;
  const worthStarting = Math.min(units, suiteMs / CLUSTER_PART_MS_MIN);
  const count = mayShare ? wholeNumberUpTo(slots ?? 1, allCpus / (cpus ?? 1), worthStarting) : 1;

  const idleCpus = Math.round(allCpus * (1 - (takenPercent ?? 0) / 100));
  const cpusOfPart = cpus ?? Math.min(jobCpus, idleCpus / count);
  return { count, width: wholeNumberUpTo(cpusOfPart, suite.workers, Math.ceil(units / count)) };
}

/** On this node, one job and some use of the processor are the split run's own. */
function hasOtherWork(
  { jobs_running: jobs, cpu_percent: cpuPercent }: Member,
  isHere: boolean,
): boolean {
  if (isHere) return (jobs ?? 0) > 1;
  return (jobs ?? 0) > 0 || (cpuPercent ?? 0) >= BUSY_PERCENT;
}

/** Routing knows the speed of a core. How many cores help, the suite tells better. */
function speedByRouting(
  { core_slowness: coreSlowness = 1 }: Candidate,
  { workers, units }: Suite,
  cores: number,
  coresHere: number,
): number {
  const usedOf = (count: number): number => (workers > 1 ? Math.min(count, units.length) : 1);
  return usedOf(cores) / usedOf(coresHere) / coreSlowness;
}

const waitMsOf = ({ terms }: Candidate): number =>
  ((terms['sync'] ?? 0) + (terms['queue_wait'] ?? 0)) * MS_PER_SECOND;
