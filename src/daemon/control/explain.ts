import type { NodeId, Random } from '../../util/index.ts';
import type { NodeView } from '../../jobs/rules/scheduling/candidate.ts';
import { requestInHome } from '../../jobs/rules/scheduling/home-fallback.ts';
import type { Refusals, Submission } from '../../jobs/rules/scheduling/origin-job.ts';
import type { Origin } from '../../jobs/rules/scheduling/origin.ts';
import {
  hasRequirements,
  type JobHistory,
  type ToolRules,
  whenClassLeaves,
} from '../../commands/rules/placement-request.ts';
import { asObjection } from '../../commands/rules/reasons-to-stay.ts';
import {
  place,
  type Placement,
  type RankedCandidate,
} from '../../jobs/rules/scheduling/placement.ts';
import { isKnownReason } from '../../protocol/jobs/refusal-reasons.ts';
import type { Expectation } from '../../jobs/rules/scheduling/score.ts';
import {
  installStepsOf,
  programsToExclude,
  stepsToLeave,
} from '../../jobs/rules/scheduling/steps-to-leave.ts';
import { pause } from '../../platform/pause.ts';
import { Pending } from '../../platform/pending-requests.ts';
import type { AwaitedSecrets, ExplainReport } from '../../protocol/control-reports.ts';
import type { JobMessage, Reason } from '../../protocol/jobs/jobs.ts';
import { clusterNotices, type PreparedJob } from '../../jobs/index.ts';
import { speedFields } from '../node-views.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { reserveMessage } from '../../jobs/rules/scheduling/reserve-message.ts';

/** How long a node may take to say whether it would run a job. */
const ANSWER_MS_MAX = 2000;
const PENDING_MAX = 1024;
/** How often to decide again while links to more nodes are expected. */
const RECHECK_MS = 100;
/** Reasons against a node that go away once the user decides on secrets, or the node is back. */
const MAY_END: readonly Reason['code'][] = ['secrets', 'state', 'unreachable', 'draining'];

type Candidate = ExplainReport['candidates'][number];

/** What the scheduler and `explain` share, so that both choose the same node. */
export interface PlacementBasis {
  readonly rules: ToolRules;
  readonly random: Random;
  readonly historyOf: (submission: Submission, nodes: readonly NodeView[]) => JobHistory;
}

/**
 * Answers `explain`: chooses a node as for a real job, and sends each candidate a dry run of
 * `job.reserve`, since only an executor knows some reasons to refuse. Unless the user named a node,
 * reachable non-candidates are asked, too.
 */
export class ExplainService {
  readonly #origin: Origin;
  readonly #basis: PlacementBasis;
  readonly #send: (to: NodeId, message: JobMessage) => boolean;
  readonly #pending = new Pending<string, readonly Reason[]>();

  constructor(
    origin: Origin,
    basis: PlacementBasis,
    send: (to: NodeId, message: JobMessage) => boolean,
  ) {
    this.#origin = origin;
    this.#basis = basis;
    this.#send = send;
  }

  /**
   * @returns true if the message answers a dry run, maybe of this node. A node that is only `full`
   *   has not refused
   */
  receive(from: NodeId, message: JobMessage): boolean {
    if (message.t !== 'job.reserved' && message.t !== 'job.refused') return false;
    const key = `${message.job} ${from}`;
    if (this.#pending.contextOf(key) === undefined) return false;
    this.#pending.settle(key, message.t === 'job.refused' && !message.full ? message.reasons : []);
    return true;
  }

  /**
   * Right after this node's start, waits for nodes that are not linked yet, as a real job would.
   */
  async explain(submission: PreparedJob): Promise<ExplainReport> {
    for (;;) {
      const placement = await this.#place(submission);
      if (placement !== null) return reportOf(submission, placement, this.#origin.candidates());
      await pause(RECHECK_MS);
    }
  }

  /** Null unless the job is refused, and a decision on secrets would let some node take it. */
  awaitedSecrets(submission: Submission): AwaitedSecrets | null {
    const { reasonToStay, workspace, onlyAnswered } = submission.placement;
    const question = reasonToStay?.question ?? workspace?.question ?? onlyAnswered?.reason.question;
    if (question === undefined) return null;

    const placement = this.#decide(submission, new Map());
    if (placement.kind !== 'impossible') return null;
    const wouldHelp = placement.rejected.some(({ reasons }) => {
      const codes = reasons.map(({ code }) => code);
      return codes.includes('secrets') && codes.every((code) => MAY_END.includes(code));
    });
    return wouldHelp ? { ...question, refusal: placement.message } : null;
  }

  #decide(submission: Submission, refusals: Refusals): Placement {
    const { rules, random, historyOf } = this.#basis;
    const nodes = this.#origin.candidates();
    const history = historyOf(submission, nodes);
    const unseen = this.#origin.unseen();
    return place(submission.placement, { rules, random, history, nodes, unseen, refusals });
  }

  /**
   * Places the job by the answers to dry runs. Null if links that are still expected may change
   * that.
   */
  async #place(submission: Submission): Promise<Placement | null> {
    const isFinal = (placement: Placement): boolean =>
      placement.kind === 'candidates' || !this.#origin.mayChangeWithLinks(placement, nowMs());

    const beforeAsking = this.#decide(submission, new Map(submission.leftOut));
    if (!isFinal(beforeAsking)) return null;

    const refusals = await this.#askNodes(submission, beforeAsking);
    if (refusals.size === 0) return beforeAsking;
    const afterAsking = this.#decide(submission, refusals);
    if (!isFinal(afterAsking)) return null;

    const inHome = afterAsking.kind === 'impossible' && requestInHome({ submission, refusals });
    return inHome ? this.#place(inHome.submission) : afterAsking;
  }

  /** @returns the reasons against each node: those of the submission, and those that it answers */
  async #askNodes(submission: Submission, placement: Placement): Promise<Refusals> {
    const accepted = placement.kind === 'candidates' ? placement.ordered : [];
    const rejectedToAsk = this.#reachableRejected(
      submission,
      new Set(accepted.map(({ id }) => id)),
    );

    const refusals = new Map(submission.leftOut);
    const addRefusal = (id: NodeId, reasons: readonly Reason[]): void => {
      if (reasons.length > 0) refusals.set(id, [...(refusals.get(id) ?? []), ...reasons]);
    };
    await Promise.all([
      ...accepted.map(async (node) =>
        addRefusal(node.id, await this.#ask(node.id, submission, node)),
      ),
      ...rejectedToAsk.map(async (id) =>
        addRefusal(id, await this.#askForFurtherReasons(id, submission, placement)),
      ),
    ]);
    return refusals;
  }

  async #askForFurtherReasons(
    id: NodeId,
    submission: Submission,
    { rejected }: Placement,
  ): Promise<Reason[]> {
    const answered = await this.#ask(id, submission);
    const knownReasons = rejected.find((node) => node.id === id)?.reasons ?? [];
    return answered.filter((reason) => isFurtherReason(reason, knownReasons, submission));
  }

  /**
   * Reachable nodes that placement has not accepted. Empty if the user chose the node, which rules
   * out all others.
   */
  #reachableRejected(submission: Submission, accepted: ReadonlySet<NodeId>): NodeId[] {
    const { kind } = submission.placement.target;
    if (kind === 'node' || kind === 'local') return [];
    return this.#origin
      .candidates()
      .filter(
        (node) =>
          !node.isSelf && node.reachable && node.state === 'alive' && !accepted.has(node.id),
      )
      .map((node) => node.id);
  }

  /**
   * Sends a node a dry run.
   * @returns why it refuses the job, or `unreachable`; empty if it would run the job
   */
  async #ask(
    node: NodeId,
    submission: Submission,
    ranked: Partial<RankedCandidate> = {},
  ): Promise<readonly Reason[]> {
    // The tool versions that the node's version managers are to provide, and the tools that it need
    // not have.
    const { installed, spared } = ranked;
    if (this.#pending.size >= PENDING_MAX)
      return [{ code: 'other', text: 'too many questions at once', grammar: 'clause' }];

    const key = `${submission.job} ${node}`;
    const giveUp = (): Reason[] => [{ code: 'unreachable', text: 'did not answer in time' }];
    const answer = this.#pending.wait(key, null, { waitMs: ANSWER_MS_MAX, giveUp });

    const isSelf = this.#origin.candidates().some((one) => one.isSelf && one.id === node);
    const dryRun = reserveMessage(submission, {
      attempt: 1,
      dryRun: true,
      isSelf,
      installed,
      spared,
    });
    if (!this.#send(node, dryRun))
      this.#pending.settle(key, [{ code: 'unreachable', text: 'has no link to this node' }]);
    return answer;
  }
}

/** Whether the answer of a node that was rejected already adds to `knownReasons`. */
function isFurtherReason(
  reason: Reason,
  knownReasons: readonly Reason[],
  { placement: request }: Submission,
): boolean {
  // A real job would not ask this node, so its silence is no refusal.
  if (reason.code === 'unreachable' || isKnownReason(reason, knownReasons)) return false;

  // A command that stays for its class would take its project along to a named node, so a missing
  // directory there is irrelevant.
  const when = whenClassLeaves(request);
  const staysForClass =
    when === 'never' || (when === 'if it cannot run here' && !hasRequirements(request.requires));
  const isAboutFiles = reason.code === 'files' || reason.code === 'cwd_missing';
  return !(staysForClass && isAboutFiles);
}

function reportOf(
  submission: PreparedJob,
  placement: Placement,
  nodes: readonly NodeView[],
): ExplainReport {
  const { jobClass, classReason, tools, slotless } = submission.placement;
  const withCandidates = placement.kind === 'candidates' ? placement : null;
  const ordered = withCandidates?.ordered ?? [];
  const [chosen] = ordered;
  const candidateIds = ordered.map(({ id }) => id);
  return {
    notices: [
      ...(submission.notices ?? []),
      ...clusterNotices(nodes.filter(({ id }) => candidateIds.includes(id))),
    ],
    class: jobClass,
    class_reason: classReason,
    ...(slotless ? { slotless } : {}),
    tools,
    would_run_on: chosen?.name ?? null,
    would_run_on_id: chosen?.id ?? null,
    route: withCandidates?.route ?? '',
    ...(chosen?.keptHereBy && { kept_here_by: asObjection(chosen.keptHereBy).text }),
    steps: stepsToLeave(submission.placement, placement.rejected, nodes),
    installs: installStepsOf(submission.placement, placement.rejected, nodes),
    programs_to_exclude: programsToExclude(submission.placement, placement.rejected),
    candidates: ordered.map((one) => candidateOf(one, one === chosen, nodes)),
    expected: withCandidates && expectedOf(withCandidates.expected),
    rejected: placement.rejected.map(({ id, name, reasons }) => ({
      id,
      name,
      reasons: reasons.map(shownReason),
    })),
    ...(placement.kind === 'impossible'
      ? { error: { code: placement.code, message: placement.message } }
      : {}),
  };
}

/** Leaves out the fields that only serve the wording of routes. */
const shownReason = ({ code, text }: Reason): Reason => ({ code, text });

function expectedOf({ hereS, source, memoryPeakBytes }: Expectation): ExplainReport['expected'] {
  const memory = memoryPeakBytes === undefined ? {} : { memory_peak_bytes: memoryPeakBytes };
  return { seconds_here: hereS, source, ...memory };
}

function candidateOf(
  { id, name, score, handicap }: RankedCandidate,
  chosen: boolean,
  nodes: readonly NodeView[],
): Candidate {
  const {
    finishS,
    queueWaitS,
    runS,
    syncS,
    syncBytes,
    rttS,
    slowness,
    slownessSource,
    usableMemoryBytes,
  } = score;
  const view = nodes.find((node) => node.id === id);
  const { cluster, cluster_job_cpus: jobCpus = 1 } = view?.load ?? {};
  return {
    id,
    name,
    score_s: finishS,
    terms: { queue_wait: queueWaitS, run: runS, sync: syncS, rtt: rttS },
    slowness,
    core_slowness: score.coreSlowness,
    slowness_source: slownessSource,
    ...(handicap !== null && { handicap }),
    sync_bytes: syncBytes,
    ...(score.siblingBytes > 0 && { sibling_bytes: score.siblingBytes }),
    ...speedFields(view ?? {}),
    chosen,
    ...(usableMemoryBytes === null ? {} : { memory_room_bytes: usableMemoryBytes }),
    ...(cluster === undefined ? {} : { cluster_job_cpus: jobCpus }),
  };
}
