import {
  addCount,
  isJobId,
  messageOf,
  namesOf,
  type NodeId,
  stackOf,
  TokenBucket,
} from '../../util/index.ts';
import { type OnlyCopies, TREES_REPORTED_MAX } from '../../protocol/sync/only-copies.ts';
import type {
  DrainQuestion,
  JobAnswer,
  JobQuestion,
  QueryMessage,
  ReadQuestion,
} from '../../protocol/jobs/job-query.ts';
import type { UpgradeStep } from '../../protocol/mesh/upgrade.ts';
import type { Upkeep } from '../../protocol/mesh/upkeep.ts';
import type { ExecutorFiles } from '../../sync/index.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import { findContainers, type FindingNode } from '../containers/container-finder.ts';
import { OutputSink } from './output-sink.ts';
import { errorAnswer, type LocalJobs } from './own-jobs.ts';
import type { ThisNode } from '../../mesh/index.ts';
import type { LocalSteering } from './own-steering.ts';

/**
 * How many queries of one member may be unanswered at once, including `wait` and reads that follow
 * a log.
 */
const OPEN_PER_PEER_MAX = 128;
/**
 * Limit of one member's open reads: each may buffer a full stream window here if the member does
 * not read.
 */
const READS_PER_PEER_MAX = 32;
/**
 * Rate limit for a member's queries that list or count jobs, because each one scans all stored
 * jobs.
 */
const LISTS_PER_S = 10;
const LISTS_BURST = 40;
/**
 * Members with one of these roles in this node's own trust set may list, read and cancel the jobs
 * here.
 */
const MAY_ASK = ['submit', 'admin'] as const;

export interface JobAnswersOptions extends ThisNode, Pick<FindingNode, 'attempts'> {
  /** Called when an origin asks for containers, since its command may have changed them. */
  readonly onContainersAsked: () => void;
  readonly own: LocalJobs;
  readonly localSteering: Pick<LocalSteering, 'answer'>;
  readonly executorJobs: { forget(node: NodeId): Promise<void> };
  readonly files: Pick<ExecutorFiles, 'onlyCopies' | 'sharedRoot'>;
  readonly projects: {
    /**
     * Removes a member's projects.
     * @returns how many of them remain, and the only copies for which some do
     */
    forget(
      node: NodeId,
      givesUpOnlyCopies: boolean,
    ): Promise<{ remaining: number; kept: readonly OnlyCopies[] }>;
  };
  readonly drain: { answer(from: NodeId, question: DrainQuestion): JobAnswer };
  readonly upgrades: { answer(from: NodeId, step: UpgradeStep): JobAnswer };
  readonly upkeep: () => Promise<Upkeep>;
}

type Ask = Extract<QueryMessage, { t: 'query.ask' }>;

export class PeerAnswers {
  readonly #options: JobAnswersOptions;
  readonly #open = new Map<NodeId, Map<number, AbortController>>();
  readonly #openReadCounts = new Map<NodeId, number>();
  /**
   * Rate limits for lists, by member. They outlive links, so reconnecting resets none. Only members
   * get an entry.
   */
  readonly #listLimits = new Map<NodeId, TokenBucket>();

  constructor(options: JobAnswersOptions) {
    this.#options = options;
  }

  receive(from: NodeId, message: Extract<QueryMessage, { t: 'query.ask' | 'query.drop' }>): void {
    const open = this.#open.get(from) ?? new Map<number, AbortController>();
    if (message.t === 'query.drop') return open.get(message.id)?.abort();
    const refusal = this.#refusal(from, open, message);
    if (refusal !== null) return this.#send(from, message.id, refusal);
    const dropped = new AbortController();
    this.#open.set(from, open.set(message.id, dropped));
    void this.#serve(from, message, dropped.signal);
  }

  /** Aborts a member's open questions, since they can't be answered without a link. */
  linkDown(node: NodeId): void {
    for (const dropped of this.#open.get(node)?.values() ?? []) dropped.abort();
    this.#open.delete(node);
  }

  /**
   * The error that refuses a query, or null if it may be answered. Charges a query for a list to
   * the rate limit.
   */
  #refusal(
    from: NodeId,
    open: ReadonlyMap<number, unknown>,
    { id, question }: Ask,
  ): JobAnswer | null {
    const member = this.#options.mesh().trust.members.get(from);
    if (!MAY_ASK.some((role) => member?.roles.includes(role))) {
      return errorAnswer(
        'not_permitted',
        'only members with the role submit or admin are told of jobs',
      );
    }
    if (open.has(id)) return errorAnswer('bad_argument', `question ${id} is open already`);
    if (open.size >= OPEN_PER_PEER_MAX) {
      return errorAnswer('limit', `more than ${OPEN_PER_PEER_MAX} open questions of one node`);
    }
    if (question.kind === 'read' && (this.#openReadCounts.get(from) ?? 0) >= READS_PER_PEER_MAX) {
      return errorAnswer('limit', `one node reads at most ${READS_PER_PEER_MAX} outputs at once`);
    }
    const isRateLimited =
      ['list', 'watch', 'stranded', 'tools', 'only_copies', 'upkeep'].includes(question.kind) ||
      (question.kind === 'find' && !isJobId(question.prefix));
    if (!isRateLimited) return null;
    const rateLimit = this.#listLimits.getOrInsertComputed(
      from,
      () => new TokenBucket(LISTS_PER_S, LISTS_BURST, nowMs()),
    );
    if (rateLimit.take(nowMs())) return null;
    return errorAnswer(
      'limit',
      `one node asks for at most ${LISTS_PER_S} lists of jobs a second; ask again`,
    );
  }

  async #serve(from: NodeId, { id, question }: Ask, dropped: AbortSignal): Promise<void> {
    const answer = await this.#answer(from, question, dropped).catch((error: unknown) => {
      const fields = { from, kind: question.kind, error: messageOf(error), stack: stackOf(error) };
      this.#options.log.error('a question about jobs failed', fields);
      return errorAnswer('internal', 'it could not be answered (see the daemon.log there)');
    });
    const open = this.#open.get(from);
    // The member may have reconnected and reused this id, so the entry is deleted only if it is
    // still this query's.
    if (open?.get(id)?.signal === dropped) open.delete(id);
    if (open?.size === 0) this.#open.delete(from);
    if (!dropped.aborted) this.#send(from, id, answer);
  }

  #send(to: NodeId, id: number, answer: JobAnswer): void {
    this.#options.mesh().links.get(to)?.send({ t: 'query.answer', id, answer });
  }

  async #answer(from: NodeId, question: JobQuestion, dropped: AbortSignal): Promise<JobAnswer> {
    switch (question.kind) {
      case 'read':
        return this.#read(from, question, dropped);
      case 'forget':
        return this.#forget(from, question.gives_up);
      case 'only_copies': {
        const trees = await this.#options.files.onlyCopies(from);
        return { kind: 'only_copies', trees: trees.slice(0, TREES_REPORTED_MAX) };
      }
      case 'tree_root':
        return {
          kind: 'tree_root',
          root: await this.#options.files.sharedRoot(from, question.project),
        };
      case 'tools':
        await this.#options.probe.lookFor(question.names);
        return { kind: 'tools', tools: this.#options.facts().tools };
      case 'containers': {
        this.#options.onContainersAsked();
        const found = await findContainers(this.#options, from, question, question.search);
        if (!found.ok) return errorAnswer('io', found.error);
        return { kind: 'containers', containers: found.value };
      }
      case 'upkeep':
        return { kind: 'upkeep', upkeep: await this.#options.upkeep() };
      case 'steer':
        return this.#options.localSteering.answer(from, question);
      case 'upgrade':
        return this.#options.upgrades.answer(from, question.step);
      case 'drain':
      case 'stranded':
        return this.#options.drain.answer(from, question);
      default:
        return this.#options.own.answer(question, dropped);
    }
  }

  async #forget(from: NodeId, givesUpOnlyCopies: boolean): Promise<JobAnswer> {
    await this.#options.executorJobs.forget(from);
    const { remaining, kept: onlyCopies } = await this.#options.projects.forget(
      from,
      givesUpOnlyCopies,
    );
    if (remaining === 0) return { kind: 'records', records: [], more: 0, dropped_ms: null };
    if (onlyCopies.length > 0) {
      const names = namesOf(onlyCopies.flatMap(({ paths }) => paths.map(({ path }) => path)));
      return errorAnswer(
        'refused',
        `it has the only copy of ${names}. \`meshwork workspaces\` there says where`,
      );
    }
    const what =
      remaining === 1 ? 'the files of a project are' : `the files of ${remaining} projects are`;
    return errorAnswer(
      'refused',
      `${what} still in use there. \`meshwork workspaces rm\` there removes them later`,
    );
  }

  async #read(from: NodeId, question: ReadQuestion, dropped: AbortSignal): Promise<JobAnswer> {
    const mux = this.#options.link(from)?.mux;
    if (mux?.canOpen([question.stream_id]) !== true) {
      return errorAnswer(
        'bad_argument',
        'the stream of the question is in use, or there are too many',
      );
    }
    const to = { mux, id: question.stream_id, creditBytes: question.window_bytes };
    const sink = new OutputSink(to, () => undefined);
    addCount(this.#openReadCounts, from, 1);
    const drop = (): void => sink.abort();
    dropped.addEventListener('abort', drop);
    try {
      const answer = await this.#options.own.read(question, sink, from);
      if (answer.kind === 'error') sink.abort();
      else sink.end();
      return answer;
    } finally {
      addCount(this.#openReadCounts, from, -1);
      dropped.removeEventListener('abort', drop);
    }
  }
}
