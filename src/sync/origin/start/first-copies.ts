// Sends a node its first copy of a project, while a command runs here only because that copy is
// missing. These are the steps of a job's start, up to the round that fills the tree. Then the tree
// is closed, so nothing is installed or run. Nobody waits for such a copy: it rests while commands
// run here, and stops when a command needs a round. A later copy or job goes on from there.
import {
  attemptKey,
  err,
  type JobId,
  messageOf,
  MS_PER_SECOND,
  type NodeId,
  ok,
  RecentMap,
  type Result,
} from '../../../util/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import { pause } from '../../../platform/pause.ts';
import { Pending } from '../../../platform/pending-requests.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { SHARED_TREE } from '../../../protocol/sync/tree-session.ts';
import { SYNC_SILENCE_MS } from '../../../protocol/timings.ts';
import type { LeaseKey } from '../../rules/sync-events.ts';
import type { TreeLink } from '../../thread/tree-channel.ts';
import { dependenciesTo, type JobProject, linkedRepositoryOf } from '../job-project.ts';
import { fullQuotaNotice } from '../full-quotas.ts';
import { reportRemovedAhead } from '../removed-work-trees.ts';
import { TREES_MAX } from '../round-records.ts';
import { projectKeyOf } from '../tree-jobs.ts';
import { unlessGivenUp } from '../unless-given-up.ts';
import type {
  JobStartsOptions,
  LeasedJob,
  SentFiles,
  StartMessage,
  TreeGrant,
} from './start-types.ts';
import { asGranted, needsPrivateTree, treeMessageOf, treeTermsOf } from './tree-request.ts';

/** A node gets no further try of a project for this long. The wait grows by the factor each time. */
export const FIRST_WAIT_MS = 60 * MS_PER_SECOND;
export const WAIT_FACTOR = 4;
/** While commands run here, the copy goes on only in the first WORK_MS of each PERIOD_MS. */
export const WORK_MS = 100;
export const PERIOD_MS = 400;

export interface CopyLease {
  readonly key: LeaseKey;
  readonly release: () => void;
}

/** A node that would have got the command if it had the project. */
interface CopyTarget {
  readonly node: NodeId;
  readonly name: string;
  /** The error says why the node grants none. */
  readonly requestLease: (signal: AbortSignal) => Promise<Result<CopyLease, string>>;
}

interface FirstCopiesOptions extends Pick<
  JobStartsOptions,
  | 'config'
  | 'log'
  | 'link'
  | 'hasThisPlatform'
  | 'receiverOf'
  | 'projects'
  | 'rounds'
  | 'jobs'
  | 'registry'
  | 'announce'
> {
  readonly isRunningCommands: () => boolean;
}

interface Copy extends CopyTarget {
  /** The job that has stayed here. */
  readonly job: JobId;
  readonly spec: JobSpec;
  readonly scanned: JobProject;
  readonly link: TreeLink;
  /** Is aborted when the copy has to give way. */
  readonly signal: AbortSignal;
}

/** When a project may be sent to a node again, by the monotonic clock. */
interface Wait {
  readonly lastsMs: number;
  readonly untilMs: number;
}

export class FirstCopies {
  readonly #options: FirstCopiesOptions;
  readonly #waits = new RecentMap<string, Wait>(TREES_MAX);
  /** By the id of each open request for a tree, the node that was asked. */
  readonly #grants = new Pending<JobId, Result<TreeGrant, string>, NodeId>();
  #isSending = false;

  constructor(options: FirstCopiesOptions) {
    this.#options = options;
  }

  /**
   * Sends the job's project to the first of these nodes that may get it now, if any. A node sends
   * one copy at a time. Never rejects: the outcome goes to the log.
   */
  async send(job: JobId, spec: JobSpec, targets: readonly CopyTarget[]): Promise<void> {
    const copy = this.#chooseCopy(job, spec, targets);
    if (copy === null) return this.#tellOfFullQuotas(job, targets);

    void reportRemovedAhead(copy.node, this.#options.registry, this.#options);
    this.#isSending = true;
    const sent = await this.#sendUnderLease(copy).catch((error: unknown) => err(messageOf(error)));
    this.#isSending = false;

    this.#conclude(copy, sent);
    this.#tellOfFullQuotas(job, targets);
  }

  #tellOfFullQuotas(job: JobId, targets: readonly CopyTarget[]): void {
    const { projects, announce } = this.#options;
    for (const { node, name } of targets)
      if (projects.fullQuotas.has(node)) announce(job, fullQuotaNotice(name));
  }

  receive(from: NodeId, message: StartMessage): void {
    if (this.#grants.contextOf(message.job) !== from) return;
    if (message.t === 'ws.taken') this.#grants.settle(message.job, ok(message));
    if (message.t === 'ws.failed') this.#grants.settle(message.job, err(message.message));
  }

  #chooseCopy(job: JobId, spec: JobSpec, targets: readonly CopyTarget[]): Copy | null {
    const { config, projects, rounds, jobs, link: linkTo } = this.#options;
    const { signal } = rounds.rightOfWay;
    if (!config.sync.send_ahead || this.#isSending || signal.aborted) return null;

    const scanned = projects.scannedFor(job);
    if (scanned === null || needsPrivateTree({ spec }, scanned)) return null;
    // A project has one round at a time, and jobs in its other trees need one every second.
    if (jobs.all.some((other) => projectKeyOf(other) === scanned.project.key)) return null;

    for (const target of targets) {
      const link = linkTo(target.node);
      if (link === null) continue;
      const copy = { ...target, job, spec, scanned, link, signal };
      const waitsUntilMs = this.#waits.get(waitKeyOf(copy))?.untilMs ?? 0;
      if (waitsUntilMs <= nowMs()) return copy;
    }
    return null;
  }

  async #sendUnderLease(copy: Copy): Promise<Result<SentFiles, string>> {
    const { node, name: nodeName, link } = copy;
    const reservedAtMs = nowMs();
    const lease = await copy.requestLease(copy.signal);
    if (!lease.ok) return lease;

    const { key, release } = lease.value;
    // Variables serve only installs and the command, so none is sent.
    const spec = { ...copy.spec, env: {} };
    const times = { reservedAtMs, grantedAtMs: nowMs() };
    const leased = { key, spec, environment: {}, node, nodeName, link, ...times };
    try {
      const grant = await this.#askForTree(copy, leased);
      return grant.ok ? await this.#fillTree(copy, leased, grant.value) : grant;
    } finally {
      link.send({ t: 'ws.close', ...attemptKey(key) });
      release();
    }
  }

  #askForTree({ scanned, signal }: Copy, leased: LeasedJob): Promise<Result<TreeGrant, string>> {
    const { key, node, link } = leased;
    const giveUp = (): Result<TreeGrant, string> => err('it has not answered');
    const grant = this.#grants.wait(key.job, node, { waitMs: SYNC_SILENCE_MS, signal, giveUp });

    const pathAsItIs = (_job: JobId, path: string): string => path;
    link.send(treeMessageOf(leased, scanned, pathAsItIs));
    return grant;
  }

  async #fillTree(
    { scanned, node, signal }: Copy,
    leased: LeasedJob,
    grant: TreeGrant,
  ): Promise<Result<SentFiles, string>> {
    const { rounds, projects, receiverOf, hasThisPlatform } = this.#options;
    if (grant.tree !== SHARED_TREE) return err('it has offered a tree that was not asked for');

    const { prepare, ...sending } = dependenciesTo(asGranted(receiverOf(node), grant), scanned);
    if (!prepare.ok) return err(prepare.error.message);
    const steps = [...prepare.value, ...scanned.stepsOnDemand];
    const isOtherPlatform = !hasThisPlatform(node);
    const placeDifference = projects.placeDifference(scanned, node, grant.is_own_path);
    // `--include` lets a secret go with its command, and that runs here.
    const scan = { ...scanned.scan, typedInclude: [] };
    const destination = { grant, isOtherPlatform, placeDifference, sending, steps };
    const terms = treeTermsOf(leased, { ...scanned, scan }, destination);

    const pace = (answering: Promise<Uint8Array>) => this.#pace(answering, signal);
    const { fault, sent } = await rounds.run({ terms, why: 'first copy', signal, pace });
    if (fault?.code === 'quota') projects.fullQuotas.noteRefused(node, scanned.project.key);
    if (fault === null) projects.fullQuotas.noteSent(node, scanned.project.key, sent.bytes);
    return fault === null ? ok(sent) : err(fault.message);
  }

  /** A round has only a few calls under way, so it rests as long as their answers are withheld. */
  async #pace(answering: Promise<Uint8Array>, signal: AbortSignal): Promise<Uint8Array> {
    const answer = await unlessGivenUp(answering, [signal]);

    const inPeriodMs = nowMs() % PERIOD_MS;
    if (inPeriodMs >= WORK_MS && this.#options.isRunningCommands())
      await pause(PERIOD_MS - inPeriodMs, signal);
    return answer;
  }

  /** A copy that has given way was no try, so the next command that stays here resumes it. */
  #conclude(copy: Copy, sent: Result<SentFiles, string>): void {
    const { log, registry } = this.#options;
    const { project, survey } = copy.scanned;
    const about = { job: copy.job, project: project.root, node: copy.name };
    if (!sent.ok && copy.signal.aborted) return log.info('sending ahead has given way', about);

    const earlier = this.#waits.get(waitKeyOf(copy));
    const lastsMs = earlier === undefined ? FIRST_WAIT_MS : earlier.lastsMs * WAIT_FACTOR;
    this.#waits.set(waitKeyOf(copy), { lastsMs, untilMs: nowMs() + lastsMs });
    if (!sent.ok) return log.info('project not sent ahead', { ...about, why: sent.error });

    registry.noteSent(project, copy.node, linkedRepositoryOf(survey));
    log.info('project sent ahead', { ...about, ...sent.value });
  }
}

const waitKeyOf = ({ scanned, node }: Copy): string => `${scanned.project.key} ${node}`;
