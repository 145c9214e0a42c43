// Gets the lease under which a node is sent its first copy of a project. The node is asked as for
// the command itself, so all its reasons to refuse hold. No job is made, and nothing is started.
import { Pending } from '../../platform/pending-requests.ts';
import type { JobMessage, JobMessageOf, JobReserve } from '../../protocol/jobs/jobs.ts';
import { reasonsText } from '../../protocol/jobs/refusal-reasons.ts';
import type { CopyLease } from '../../sync/index.ts';
import { attemptKey, err, type JobId, type NodeId, ok, type Result } from '../../util/index.ts';
import { ANSWER_MS_MAX } from '../rules/scheduling/answer-times.ts';

type Answer = Result<CopyLease, string>;

export class CopyLeases {
  /** By the id of each open request, the node that was asked. */
  readonly #pending = new Pending<JobId, Answer, NodeId>();
  readonly #send: (to: NodeId, message: JobMessage) => boolean;
  readonly #newId: () => JobId;

  constructor(send: (to: NodeId, message: JobMessage) => boolean, newId: () => JobId) {
    this.#send = send;
    this.#newId = newId;
  }

  /**
   * Asks under a new id, since the command's own job may yet come to that node. A grant that
   * arrives too late goes to the scheduler, which releases every lease that no job needs.
   * @returns the lease, or why there is none
   */
  request(node: NodeId, reserve: JobReserve, signal: AbortSignal): Promise<Answer> {
    const job = this.#newId();
    const giveUp = (): Answer => err('it has not answered');
    const answer = this.#pending.wait(job, node, { waitMs: ANSWER_MS_MAX, signal, giveUp });

    if (!this.#send(node, { ...reserve, job })) this.#pending.settle(job, err('the link is down'));
    return answer;
  }

  /** @returns true if the message answers one of these requests */
  receive(from: NodeId, message: JobMessage): boolean {
    if (message.t !== 'job.reserved' && message.t !== 'job.refused') return false;
    if (this.#pending.contextOf(message.job) !== from) return false;

    this.#pending.settle(message.job, this.#answerOf(from, message));
    return true;
  }

  #answerOf(from: NodeId, message: JobMessageOf<'job.reserved' | 'job.refused'>): Answer {
    if (message.t === 'job.refused') return err(reasonsText(message.reasons));
    if (message.lease === null) return err('it has granted no lease');

    const key = { ...attemptKey(message), lease: message.lease };
    return ok({ key, release: () => void this.#send(from, { t: 'job.release', ...key }) });
  }
}
