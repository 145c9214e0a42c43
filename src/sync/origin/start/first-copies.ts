// Sends a node its first copy of a project, before a command needs it there. These are the steps of
// a job's start, up to the round that fills the tree. Then the tree is closed, so nothing is
// installed or run. Nobody waits for such a copy: it rests while commands run here, stops when a
// command needs a round, and goes on from there afterwards.
import {
  attemptKey,
  err,
  type JobId,
  messageOf,
  MS_PER_SECOND,
  type NodeId,
  ok,
  type Result,
} from '../../../util/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import { Pending } from '../../../platform/pending-requests.ts';
import type { JobSpec } from '../../../protocol/jobs/job-spec.ts';
import { SHARED_TREE } from '../../../protocol/sync/tree-session.ts';
import { SYNC_SILENCE_MS } from '../../../protocol/timings.ts';
import type { TreeLink } from '../../thread/tree-channel.ts';
import { dependenciesTo, linkedRepositoryOf } from '../job-project.ts';
import { fullQuotaNotice } from '../full-quotas.ts';
import { reportRemovedAhead } from '../removed-work-trees.ts';
import { projectKeyOf } from '../tree-jobs.ts';
import type {
  JobStartsOptions,
  LeasedJob,
  SentFiles,
  StartMessage,
  TreeGrant,
} from './start-types.ts';
import { asGranted, needsPrivateTree, treeMessageOf, treeTermsOf } from './tree-request.ts';
import { type CopyTarget, WantedCopies, type WantedCopy } from './wanted-copies.ts';

/** How often a copy that has to give way looks whether it may go on. */
export const RESUME_MS = MS_PER_SECOND;
/** The copy rests for this long after a command, too, since the next one may just be starting. */
export const REST_AFTER_COMMAND_MS = MS_PER_SECOND;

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

/** One try to send a wanted copy. */
interface Copy extends WantedCopy {
  readonly link: TreeLink;
  /** Is aborted when the copy has to give way. */
  readonly signal: AbortSignal;
}

export class FirstCopies {
  readonly #options: FirstCopiesOptions;
  readonly #wanted = new WantedCopies();
  /** By the id of each open request for a tree, the node that was asked. */
  readonly #grants = new Pending<JobId, Result<TreeGrant, string>, NodeId>();
  #isSending = false;
  #resumeTimer: NodeJS.Timeout | undefined;
  #restsUntilMs = 0;

  constructor(options: FirstCopiesOptions) {
    this.#options = options;
  }

  /**
   * Has the job's project sent to the first of these nodes that may get it, if any. The job may be
   * forgotten right after this call. Never rejects: the outcome goes to the log.
   */
  async send(job: JobId, spec: JobSpec, targets: readonly CopyTarget[]): Promise<void> {
    const { config, projects, link } = this.#options;
    const scanned = projects.scannedFor(job);
    if (config.sync.send_ahead && scanned !== null && !needsPrivateTree({ spec }, scanned)) {
      const linked = targets.filter(({ node }) => link(node) !== null);
      const wanted = { spec, scanned, wantedAtMs: nowMs() };
      this.#wanted.addOneOf(linked.map((target) => ({ ...target, ...wanted })));
      await this.#sendWanted();
    }
    this.#tellOfFullQuotas(job, targets);
  }

  /** A copy that has to give way must not rest, since it ends only at its next call. */
  shouldRest(): boolean {
    const { isRunningCommands, rounds } = this.#options;
    if (isRunningCommands()) this.#restsUntilMs = nowMs() + REST_AFTER_COMMAND_MS;
    return nowMs() < this.#restsUntilMs && !rounds.rightOfWay.signal.aborted;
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

  /** Sends one copy after the other, until none is left or they have to give way. */
  async #sendWanted(): Promise<void> {
    if (this.#isSending) return;
    clearTimeout(this.#resumeTimer);

    this.#isSending = true;
    const { signal } = this.#options.rounds.rightOfWay;
    while (!signal.aborted) {
      const wanted = this.#wanted.current().find((one) => !this.#hasJobsElsewhere(one));
      if (wanted === undefined) break;
      const sent = await this.#try(wanted, signal).catch((error: unknown) => err(messageOf(error)));
      this.#conclude(wanted, sent, signal);
    }
    this.#isSending = false;

    if (this.#wanted.current().length > 0)
      this.#resumeTimer = setTimeout(() => void this.#sendWanted(), RESUME_MS).unref();
  }

  /** A project has one round at a time, and jobs in its trees need one every second. */
  #hasJobsElsewhere({ scanned }: WantedCopy): boolean {
    return this.#options.jobs.all.some((job) => projectKeyOf(job) === scanned.project.key);
  }

  async #try(wanted: WantedCopy, signal: AbortSignal): Promise<Result<SentFiles, string>> {
    const { projects, registry, link: linkTo } = this.#options;
    const scanned = await projects.renewedIfOld(wanted.scanned, wanted.spec, { isAhead: true });
    if (!scanned.ok) return err(scanned.error.message);
    if (scanned.value.survey.undecided.length > 0) return err('a secret file is undecided');
    const link = linkTo(wanted.node);
    if (link === null) return err('the link is down');

    void reportRemovedAhead(wanted.node, registry, this.#options);
    return this.#sendUnderLease({ ...wanted, scanned: scanned.value, link, signal });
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

    const demand = { terms, why: 'first copy', signal } as const;
    const { fault, sent } = await rounds.run(demand);
    if (fault?.code === 'quota') projects.fullQuotas.noteRefused(node, scanned.project.key);
    if (fault !== null) return err(fault.message);
    projects.fullQuotas.noteSent(node, scanned.project.key, sent.bytes);
    projects.siblingCopies.noteFilled(scanned, terms);

    // The next round makes the node scan all that has arrived, which the first command would wait
    // for. If this one fails, that command only takes longer.
    if (sent.files > 0) await rounds.run(demand);
    return ok(sent);
  }

  #conclude(copy: WantedCopy, sent: Result<SentFiles, string>, signal: AbortSignal): void {
    const { log, registry } = this.#options;
    const { project, survey } = copy.scanned;
    const about = { project: project.root, node: copy.name };
    if (sent.ok) {
      this.#wanted.noteArrived(copy);
      registry.noteSent(project, copy.node, linkedRepositoryOf(survey));
      log.info('project sent ahead', { ...about, ...sent.value });
    } else if (signal.aborted) {
      log.info('sending ahead has given way', about);
    } else {
      this.#wanted.noteFailed(copy);
      log.info('project not sent ahead', { ...about, why: sent.error });
    }
  }
}
