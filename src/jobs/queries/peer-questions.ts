import { type ErrorCode, MeshError, type NodeId, PastEndError } from '../../util/index.ts';
import { Pending } from '../../platform/pending-requests.ts';
import type { JobAnswer, JobQuestion } from '../../protocol/jobs/job-query.ts';
import type { ThisNode } from '../../mesh/index.ts';

/** Limit of this node's unanswered queries, to all members together. */
const OPEN_MAX = 1024;
/**
 * How long questions wait for the next link. When both ends dial, one of the two links is closed at
 * once.
 */
const RELINK_MS_MAX = 1000;

interface Asked {
  readonly node: NodeId;
  readonly question: JobQuestion;
}

/** What this node puts in the place of an answer that has not come. */
type NoAnswer = Extract<JobAnswer, { kind: 'error' }> & { readonly isNoAnswer: true };

const unreachable = (message: string): NoAnswer => ({
  kind: 'error',
  code: 'job_unreachable',
  message,
  isNoAnswer: true,
});

/** No member can send such an answer, since the schema drops unknown fields. */
export const isNoAnswer = (answer: JobAnswer): answer is NoAnswer => 'isNoAnswer' in answer;

/** The stream of a `read` ends with its link, and the callers of the others decide on a repeat. */
const NOT_REPEATED: readonly JobQuestion['kind'][] = ['read', 'steer', 'upgrade'];

/**
 * Sends queries ("questions") to other members. Each gets an answer, maybe an error such as
 * `job_unreachable`. If a link is lost and the next one comes within a second, open queries are
 * sent again, as that does no harm. `NOT_REPEATED` lists the exceptions.
 */
export class PeerQuestions {
  readonly #node: ThisNode;
  readonly #relinkMs: number;
  readonly #open = new Pending<number, JobAnswer, Asked>();
  /** Members whose next link is expected within a moment, with the timer that ends the wait. */
  readonly #awaitedLinks = new Map<NodeId, NodeJS.Timeout>();
  #lastId = 0;

  constructor(node: ThisNode, relinkMs = RELINK_MS_MAX) {
    this.#node = node;
    this.#relinkMs = relinkMs;
  }

  /**
   * @param waitMs the timeout; null waits for as long as the link lasts
   * @param signal aborts the query
   */
  ask(
    node: NodeId,
    question: JobQuestion,
    waitMs: number | null,
    signal?: AbortSignal,
  ): Promise<JobAnswer> {
    const { link, mesh } = this.#node;
    if (signal?.aborted === true)
      return Promise.resolve(unreachable('nobody waits for the answer'));
    if (this.#open.size >= OPEN_MAX) {
      const message = `more than ${OPEN_MAX} questions to other nodes at once; ask again`;
      return Promise.resolve({ kind: 'error', code: 'limit', message });
    }
    const isUpgrade = question.kind === 'upgrade';
    const advice = isUpgrade ? null : mesh().protocols.adviceOn(node);
    if (advice !== null) {
      const message = `${mesh().nameOf(node)} ${advice.text}`;
      return Promise.resolve({ ...unreachable(message), code: 'protocol_mismatch' });
    }
    const id = ++this.#lastId;
    const giveUp = (why: 'timeout' | 'abort'): JobAnswer => {
      link(node)?.send({ t: 'query.drop', id });
      const timeoutText = `${mesh().nameOf(node)} did not answer within ${(waitMs ?? 0) / 1000} s`;
      return unreachable(why === 'timeout' ? timeoutText : 'nobody waits for the answer');
    };
    const answer = this.#open.wait(id, { node, question }, { waitMs, signal, giveUp });
    const peer = isUpgrade ? mesh().links.get(node) : link(node);
    const isSent = peer?.send({ t: 'query.ask', id, question }) === true;
    if (!isSent && !this.#mayWaitForLink({ node, question }))
      this.#open.settle(id, unreachable(`${mesh().nameOf(node)} is not reachable`));
    return answer;
  }

  isLinkAwaited(node: NodeId): boolean {
    return this.#awaitedLinks.has(node);
  }

  /**
   * Ignores answers from a node that was not asked, and answers to questions that were given up.
   */
  receive(from: NodeId, id: number, answer: JobAnswer): void {
    if (this.#open.contextOf(id)?.node === from) this.#open.settle(id, answer);
  }

  /**
   * Called after this node's start: questions to the member wait for its first link as they would
   * after a lost one.
   */
  linkExpected(node: NodeId): void {
    this.#awaitLink(node, `${this.#node.mesh().nameOf(node)} is not reachable`);
  }

  linkDown(node: NodeId): void {
    const text = `${this.#node.mesh().nameOf(node)} is not reachable: the link to it was lost`;
    this.#awaitLink(node, text);
    this.#open.settleAll(
      unreachable(text),
      (asked) => asked.node === node && !this.#mayWaitForLink(asked),
    );
  }

  linkUp(node: NodeId): void {
    this.#stopAwaitingLink(node);
    for (const [id, { node: askedNode, question }] of this.#open.entries()) {
      // If this link is gone again already, `linkDown` follows and settles the question.
      if (askedNode === node) this.#node.link(node)?.send({ t: 'query.ask', id, question });
    }
  }

  /**
   * Lets queries to the node wait for its next link.
   * @param text the error that they get if no link comes in time
   */
  #awaitLink(node: NodeId, text: string): void {
    this.#stopAwaitingLink(node);
    const giveUp = (): void => {
      // A link of another protocol does not end this wait, and may carry an upgrade by now.
      this.#open.settleAll(
        unreachable(text),
        (asked) => asked.node === node && this.#mayWaitForLink(asked),
      );
      this.#awaitedLinks.delete(node);
    };
    // This timer must not keep the daemon alive when it ends.
    this.#awaitedLinks.set(node, setTimeout(giveUp, this.#relinkMs).unref());
  }

  #mayWaitForLink({ node, question }: Asked): boolean {
    return !NOT_REPEATED.includes(question.kind) && this.#awaitedLinks.has(node);
  }

  #stopAwaitingLink(node: NodeId): void {
    clearTimeout(this.#awaitedLinks.get(node));
    this.#awaitedLinks.delete(node);
  }
}

/** Error codes that a member's answer may carry. Any other becomes `refused`. */
const ANSWER_CODES: readonly string[] = [
  'bad_argument',
  'not_permitted',
  'protocol_mismatch',
  'job_unknown',
  'job_expired',
  'job_finished',
  'job_unreachable',
  'offset_out_of_range',
  'limit',
  'io',
  'internal',
] satisfies readonly ErrorCode[];

export function errorOf(answer: Extract<JobAnswer, { kind: 'error' }>): MeshError {
  const code = ANSWER_CODES.includes(answer.code) ? (answer.code as ErrorCode) : 'refused';
  return code === 'offset_out_of_range' && answer.log_bytes !== undefined
    ? new PastEndError(answer.message, answer.log_bytes)
    : new MeshError(code, answer.message);
}

export const errorOfOther = (answer: JobAnswer, who = 'it'): MeshError =>
  answer.kind === 'error'
    ? errorOf(answer)
    : new MeshError('refused', `${who} answered something else`);
