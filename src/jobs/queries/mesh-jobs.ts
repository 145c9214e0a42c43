import { isJobId, type NodeId } from '../../util/ids.ts';
import type { Logger } from '../../util/log.ts';
import type { Runner } from '../../processes/runner-interface.ts';
import type { ApiParams, ApiResults } from '../../protocol/control-socket.ts';
import type { DrainQuestion, JobAnswer, LoadOfDay, QueryMessage } from '../../protocol/job-query.ts';
import { PeerAnswers } from './peer-answers.ts';
import { JobDirectory } from './job-directory.ts';
import { OutputSink, type LogsTarget } from './output-sink.ts';
import { JobOutput } from './job-output.ts';
import { OwnJobs, RunnerOutput } from './own-jobs.ts';
import { PeerQuestions } from './peer-questions.ts';
import { OwnSteering } from './own-steering.ts';
import { JobSteering } from './steering.ts';
import { watchNode } from './job-pages.ts';
import type { AuditLog } from '../../mesh/audit/audit-log.ts';
import type { Config } from '../../settings/config-schema.ts';
import type { ExecutorJobs } from '../executor/executor-options.ts';
import type { Mesh } from '../../mesh/mesh.ts';
import type { OriginJobs } from '../origin/origin-service.ts';

/** How long a member may take to end jobs, and to remove files. */
const FORGET_MS_MAX = 20_000;
/** Members with one of these roles may list, read and cancel the jobs here. */
const MAY_ASK = ['submit', 'admin'] as const;

export interface MeshJobsOptions {
  readonly log: Logger;
  readonly audit: AuditLog;
  readonly config: Config;
  readonly self: () => NodeId;
  readonly nodeName: string;
  readonly load?: (seconds: number) => Promise<LoadOfDay>;
  readonly mesh: () => Mesh;
  readonly origin: OriginJobs;
  readonly executor: ExecutorJobs;
  readonly runner: () => Runner | null;
  readonly forget: (node: NodeId) => Promise<number>;
  readonly drain: (from: NodeId, question: DrainQuestion) => JobAnswer;
}

/** Answers this node's clients about any job of the mesh, and other members about the jobs here. */
export class MeshJobs {
  readonly directory: JobDirectory;
  readonly steering: JobSteering;
  readonly #options: MeshJobsOptions;
  readonly #questions: PeerQuestions;
  readonly #answers: PeerAnswers;
  readonly #output: JobOutput;
  readonly #ownSteering: OwnSteering;

  constructor(options: MeshJobsOptions) {
    this.#options = options;
    const { log, self, nodeName, mesh, origin, executor } = options;
    const ownSteering = new OwnSteering(options);
    this.#ownSteering = ownSteering;
    const isStopped = ownSteering.isStopped.bind(ownSteering);
    const output = new RunnerOutput(options.runner);
    const jobs = { self, nodeName, origin, executor, load: options.load, output, isStopped };
    const own = new OwnJobs({ ...jobs, only: () => null });
    const questions = new PeerQuestions({
      send: (to, message) => mesh().links.get(to)?.send(message) ?? false,
      nameOf: (node) => this.#nameOf(node),
    });
    const members = () => this.#otherMembers().map((id) => ({ id, name: this.#nameOf(id) }));
    this.#questions = questions;
    this.#answers = new PeerAnswers({
      log,
      jobs: new OwnJobs({ ...jobs, only: () => mesh().id }),
      mayAsk: (node) => MAY_ASK.some((role) => mesh().trust.members.get(node)?.roles.includes(role)),
      forget: options.forget,
      drain: options.drain,
      steer: (from, question) => ownSteering.answer(from, question),
      peer: (node) => mesh().links.get(node),
    });
    this.directory = new JobDirectory({ self, own, questions, members });
    this.steering = new JobSteering({
      self,
      own: ownSteering,
      directory: this.directory,
      questions,
      protocolOf: (node) => mesh().links.get(node)?.protocol ?? null,
    });
    this.#output = new JobOutput({
      self,
      own,
      directory: this.directory,
      questions,
      muxOf: (node) => mesh().links.get(node)?.mux ?? null,
    });
  }

  async cancel({ job }: ApiParams<'cancel'>, signal: AbortSignal): Promise<ApiResults['cancel']> {
    // Most jobs are cancelled where they were submitted, so no other node needs to be asked.
    if (isJobId(job) && this.#options.origin.cancel(job)) return { cancelled: true, job };
    return this.directory.cancel(job, signal);
  }

  watch(params: ApiParams<'watch'>, signal: AbortSignal): Promise<ApiResults['watch']> {
    const { mesh, self } = this.#options;
    // Without a link the node's release is unknown, and an older node would close its next link over `watch`.
    const protocol = params.node === self() ? undefined : (mesh().links.get(params.node as NodeId)?.protocol ?? 1);
    return watchNode(this.directory, params, protocol, signal);
  }

  async logs(request: ApiParams<'logs'>, to: LogsTarget, signal: AbortSignal): Promise<ApiResults['logs']> {
    const { job, attempt, stream, offset, follow } = request;
    // AbortSignal.any would keep a listener for each link that was tried, and a client may follow a log for days.
    const gone = new AbortController();
    const leave = (): void => gone.abort();
    signal.addEventListener('abort', leave);
    if (signal.aborted) leave();
    const sink = new OutputSink(to, leave);
    try {
      const read = await this.#output.read({ job, attempt, stream, offset, follow }, sink, gone.signal);
      sink.end();
      return read;
    } catch (error) {
      sink.abort();
      throw error;
    } finally {
      signal.removeEventListener('abort', leave);
    }
  }

  /** Asks a member to end this node's commands and remove its projects and output. @returns null, or why it did not */
  async askToForget(node: NodeId): Promise<string | null> {
    if (this.#options.mesh().links.get(node)?.protocol === 1) return 'its release cannot be asked';
    const answer = await this.#questions.ask(node, { kind: 'forget' }, FORGET_MS_MAX);
    return answer.kind === 'error' ? answer.message : null;
  }

  ask(node: NodeId, question: DrainQuestion, waitMs: number): Promise<JobAnswer> {
    return this.#questions.ask(node, question, waitMs);
  }

  receive(from: NodeId, message: QueryMessage): void {
    if (message.t === 'query.answer') this.#questions.receive(from, message.id, message.answer);
    else this.#answers.receive(from, message);
  }

  /** Called once after the start. For a second, questions to members without a link wait for the first one. */
  begin(): void {
    const { links } = this.#options.mesh();
    for (const node of this.#otherMembers()) if (links.get(node) === null) this.#questions.linkExpected(node);
    void this.#ownSteering.restore();
  }

  linkUp(peer: NodeId): void {
    this.#questions.linkUp(peer);
  }

  /** Drops the peer's questions. This node's questions to the peer, except reads, wait a second for the next link. */
  linkDown(peer: NodeId): void {
    this.#questions.linkDown(peer);
    this.#answers.linkDown(peer);
  }

  #otherMembers(): NodeId[] {
    const { mesh, self } = this.#options;
    return [...mesh().trust.members.keys()].filter((id) => id !== self());
  }

  #nameOf(node: NodeId): string {
    return this.#options.mesh().nameOf(node);
  }
}
