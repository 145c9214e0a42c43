// The nodes that may run the parts of a suite, and what each is expected to do and has done.
import type { ExplainReport, StatusReport } from '../../../client/types.ts';
import { MS_PER_SECOND } from '../../../util/index.ts';
import type { CallHistory } from '../call-history.ts';
import type { StartedPart } from '../parts/part-jobs.ts';
import type { Suite } from '../test-runner.ts';
import type { Piece } from './pieces.ts';

/** From this use of its processor on, a node is not expected to be as fast as in earlier runs. */
const BUSY_PERCENT = 50;

/** A part that has been submitted to a node. */
export interface Part extends StartedPart {
  readonly pieces: readonly Piece[];
  readonly submittedMs: number;
  /** It has waited too long for its node, and is being cancelled. */
  isReclaimed?: boolean;
}

/** The times of a part that ran to its end. */
interface DonePart {
  /** What the plan had expected of its pieces. */
  readonly costMs: number;
  /** What it has taken, without the start of the test runner. */
  readonly workMs: number;
  /** `workMs`, divided among its units. */
  readonly msByUnit: ReadonlyMap<string, number>;
}

export interface SuiteNode {
  readonly id: string;
  readonly name: string;
  readonly isHere: boolean;
  /** How many units the test runner runs at once on that node. */
  readonly width: number;
  /** Relative to the first node. It is known from earlier runs, or else from the node's cores. */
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

/** The nodes that automatic routing would take, this one first. */
export function suiteNodesOf(
  { candidates }: ExplainReport,
  status: StatusReport,
  suite: Suite,
  { speeds }: CallHistory,
): SuiteNode[] {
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
    nodes.push({
      id,
      name,
      isHere,
      width: suite.isParallel ? (member?.cores ?? 1) : 1,
      expectedSpeed: speeds[id] ?? speedByRouting(candidate, suite),
      isSpeedMeasured: id in speeds && !isBusy,
      // A part that runs here borrows the slot of the split run's own job.
      readyMs: performance.now() + (isHere ? 0 : waitMsOf(candidate)),
      lackedBuilds: usesBuildsHere ? (lackedBuilds ?? []) : [],
      part: null,
      done: [],
    });
  }
  return nodes.toSorted(hereFirst);
}

/** On this node, one job and some use of the processor are the split run's own. */
function hasOtherWork(
  { jobs_running: jobs, cpu_percent: cpuPercent }: Member,
  isHere: boolean,
): boolean {
  if (isHere) return (jobs ?? 0) > 1;
  return (jobs ?? 0) > 0 || (cpuPercent ?? 0) >= BUSY_PERCENT;
}

/** Without a history, routing goes by cores, which don't help a suite that uses only one. */
function speedByRouting({ slowness, slowness_source: source }: Candidate, suite: Suite): number {
  return suite.isParallel || source === 'history' ? 1 / slowness : 1;
}

const waitMsOf = ({ terms }: Candidate): number =>
  ((terms['sync'] ?? 0) + (terms['queue_wait'] ?? 0)) * MS_PER_SECOND;
