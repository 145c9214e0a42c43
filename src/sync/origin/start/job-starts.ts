import { type JobId, type LeaseId, type NodeId, RecentMap } from '../../../util/index.ts';
import { nowMs } from '../../../platform/machine-loop.ts';
import type { ClientEnvironment, JobSpec } from '../../../protocol/jobs/job-spec.ts';
import type { LeaseKey } from '../../rules/sync-events.ts';
import { JobStart, type SharedByStarts } from './job-start.ts';
import { RepeatedNotices } from './repeated-notices.ts';
import type { JobStartsOptions, LeasedJob, StartMessage } from './start-types.ts';
import { LastGrants } from './tree-grants.ts';

const REMEMBERED_MAX = 1024;

interface Slot extends Pick<LeasedJob, 'node' | 'reservedAtMs'> {
  readonly name: string;
  readonly lease: LeaseId;
}

export class JobStarts {
  readonly #options: JobStartsOptions;
  readonly #shared: SharedByStarts = {
    starts: new Map(),
    roundsAfterInstall: new Map(),
    lastGrants: new LastGrants(),
    startedEarly: new RecentMap(REMEMBERED_MAX),
    passedOver: new RecentMap(REMEMBERED_MAX),
    recurringNotices: new RepeatedNotices(),
  };

  constructor(options: JobStartsOptions) {
    this.#options = options;
  }

  /**
   * Opens the channel for a node's rounds. Call it when asking that node for a slot: both take a
   * round trip.
   */
  openChannelTo(node: NodeId): void {
    const link = this.#options.link(node);
    if (link !== null) this.#options.rounds.openChannel(link);
  }

  /**
   * Begins to get a job's tree ready. Does nothing if the link is down: the scheduler learns of
   * that by itself.
   */
  begin(
    job: JobId,
    attempt: number,
    { node, name, lease, reservedAtMs }: Slot,
    spec: JobSpec,
    environment: ClientEnvironment = {},
  ): void {
    const { jobs } = this.#options;
    const link = this.#options.link(node);
    if (link === null) return;

    for (const earlier of jobs.attemptsOf(job)) {
      if (earlier.attempt === attempt) jobs.forget(earlier);
      else if (earlier.stage === 'running') jobs.update(earlier, { stage: 'lost' });
    }

    const key = { job, attempt, lease };
    const leased = {
      key,
      spec,
      environment,
      node,
      nodeName: name,
      link,
      reservedAtMs,
      grantedAtMs: nowMs(),
    };
    new JobStart(leased, this.#options, this.#shared).begin();
  }

  /** Aborts the job's start, unless that start belongs to another lease. */
  abort({ job, lease }: LeaseKey): void {
    const start = this.#shared.starts.get(job);
    if (start?.job.key.lease === lease) start.giveUp();
  }

  receive(from: NodeId, message: StartMessage): void {
    const start = this.#shared.starts.get(message.job);
    if (start?.job.node === from && start.job.key.attempt === message.attempt)
      start.receive(message);
  }
}
