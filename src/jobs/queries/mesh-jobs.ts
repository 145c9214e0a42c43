import {
  type AttemptKey,
  attemptKey,
  err,
  isJobId,
  type NodeId,
  ok,
  type Result,
} from '../../util/index.ts';
import type { ContainerSearch, FoundContainer } from '../../protocol/jobs/containers.ts';
import { findContainers } from '../containers/container-finder.ts';
import type { ApiResults } from '../../protocol/control-reports.ts';
import type { ApiParams } from '../../protocol/control-requests.ts';
import type { Upkeep } from '../../protocol/mesh/upkeep.ts';
import type { QueryMessage } from '../../protocol/jobs/job-query.ts';
import { PeerAnswers, type JobAnswersOptions } from './peer-answers.ts';
import { JobDirectory } from './job-directory.ts';
import { callbackSink, OutputSink, type LogsTarget } from './output-sink.ts';
import { JobOutput, type LogsParams } from './job-output.ts';
import type { RunnerHost } from '../executor/runner-host.ts';
import { LocalJobs, RunnerOutput, type LocalJobsOptions } from './own-jobs.ts';
import { errorOfOther, PeerQuestions } from './peer-questions.ts';
import { LocalSteering } from './own-steering.ts';
import type { OnlyCopies } from '../../protocol/sync/only-copies.ts';
import { JobSteering } from './steering.ts';

/**
 * How long a member may take to answer `forget`, for which it ends this node's jobs and removes
 * their files.
 */
const FORGET_MS_MAX = 20_000;
/** How long a member may take to read all trees of this node's projects. */
const ONLY_COPIES_MS_MAX = 120_000;
const WATCH_MS_MAX = 10_000;
const CONTAINERS_MS_MAX = 20_000;
const TREE_ROOT_MS_MAX = 10_000;
const UPKEEP_MS_MAX = 20_000;

type MeshJobsOptions = Omit<
  LocalJobsOptions & JobAnswersOptions,
  'own' | 'localSteering' | 'output' | 'only'
> & { readonly runnerHost: Pick<RunnerHost, 'settledRunner'> };

/** Answers this node's clients about any job of the mesh, and other members about the jobs here. */
export class MeshJobs {
  readonly directory: JobDirectory;
  readonly steering: JobSteering;
  readonly questions: PeerQuestions;
  readonly #options: MeshJobsOptions;
  readonly #answers: PeerAnswers;
  readonly #output: JobOutput;
  readonly #localSteering: LocalSteering;

  constructor(options: MeshJobsOptions) {
    this.#options = options;
    this.#localSteering = new LocalSteering(options);
    const parts = {
      ...options,
      localSteering: this.#localSteering,
      output: new RunnerOutput(() => options.runnerHost.settledRunner()),
    };
    const jobsOfThisMesh = new LocalJobs({ ...parts, only: () => options.mesh().id });
    this.#answers = new PeerAnswers({ ...parts, own: jobsOfThisMesh });

    this.questions = new PeerQuestions(options);
    const jobsOfAllMeshes = new LocalJobs({ ...parts, only: () => null });
    const forClients = { ...parts, own: jobsOfAllMeshes, questions: this.questions };
    this.directory = new JobDirectory(forClients);
    this.steering = new JobSteering({ ...forClients, directory: this.directory });
    this.#output = new JobOutput({ ...forClients, directory: this.directory });
  }

  async cancel({ job }: ApiParams<'cancel'>, signal: AbortSignal): Promise<ApiResults['cancel']> {
    const { originJobs } = this.#options;
    const [own] = isJobId(job) ? originJobs.find(job) : [];
    if (own !== undefined && own.state !== 'finished') this.directory.requireSameProtocol(own);
    // Most jobs are cancelled where they were submitted, so no other node needs to be asked.
    if (isJobId(job) && originJobs.cancel(job)) return { cancelled: true, job };
    return this.directory.cancel(job, signal);
  }

  /**
   * Asks a node for its jobs that have changed.
   * @throws MeshError
   */
  async watch(
    { node, ...asked }: ApiParams<'watch'>,
    signal: AbortSignal,
  ): Promise<ApiResults['watch']> {
    const question = { kind: 'watch', ...asked } as const;
    const answer = await this.directory.ask(node as NodeId, question, WATCH_MS_MAX, signal);
    if (answer.kind !== 'records') throw errorOfOther(answer);
    const { records, more, now_ms: nowMs = Date.now(), load } = answer;
    return { records, more, now_ms: nowMs, ...(load && { load }) };
  }

  async logs(
    request: LogsParams,
    to: LogsTarget,
    signal: AbortSignal,
  ): Promise<ApiResults['logs']> {
    // AbortSignal.any would keep a listener for each link that was tried, and a client may follow a
    // log for days.
    const reading = new AbortController();
    const stopReading = (): void => reading.abort();
    signal.addEventListener('abort', stopReading);
    if (signal.aborted) stopReading();
    const sink = new OutputSink(to, stopReading);
    try {
      const read = await this.#output.read(request, sink, reading.signal);
      sink.end();
      return read;
    } catch (error) {
      sink.abort();
      throw error;
    } finally {
      signal.removeEventListener('abort', stopReading);
    }
  }

  /**
   * Reads a log for this daemon itself.
   * @throws MeshError as `logs`
   */
  readLog(
    request: LogsParams,
    onData: (bytes: Uint8Array) => void,
    signal: AbortSignal,
  ): Promise<ApiResults['logs']> {
    return this.#output.read(request, callbackSink(onData, signal), signal);
  }

  /**
   * Asks a member to end this node's commands and remove its projects and output.
   * @returns null, or why it did not
   */
  async askToForget(node: NodeId, givesUpOnlyCopies: boolean): Promise<string | null> {
    const answer = await this.questions.ask(
      node,
      { kind: 'forget', gives_up: givesUpOnlyCopies },
      FORGET_MS_MAX,
    );
    return answer.kind === 'error' ? answer.message : null;
  }

  /**
   * Asks a linked member for the files that only it has of this node's projects. One that does not
   * say gives none.
   */
  async askForOnlyCopies(node: NodeId): Promise<readonly OnlyCopies[]> {
    const answer = await this.questions.ask(node, { kind: 'only_copies' }, ONLY_COPIES_MS_MAX);
    return answer.kind === 'only_copies' ? answer.trees : [];
  }

  /**
   * Asks a linked member for the path of its shared tree of a project.
   * @returns null if it has none, or does not say
   */
  async askForTreeRoot(node: NodeId, project: string): Promise<string | null> {
    const answer = await this.questions.ask(node, { kind: 'tree_root', project }, TREE_ROOT_MS_MAX);
    return answer.kind === 'tree_root' ? answer.root : null;
  }

  async askForContainers(
    node: NodeId,
    key: AttemptKey,
    search: ContainerSearch,
  ): Promise<Result<FoundContainer[], string>> {
    if (node === this.#options.self()) return findContainers(this.#options, node, key, search);

    const question = { kind: 'containers', ...attemptKey(key), search } as const;
    const answer = await this.questions.ask(node, question, CONTAINERS_MS_MAX);
    if (answer.kind === 'containers') return ok(answer.containers);
    return err(errorOfOther(answer).message);
  }

  /** @throws MeshError */
  async askForUpkeep(node: NodeId): Promise<Upkeep> {
    const { self, upkeep } = this.#options;
    if (node === self()) return upkeep();

    const answer = await this.questions.ask(node, { kind: 'upkeep' }, UPKEEP_MS_MAX);
    if (answer.kind !== 'upkeep') throw errorOfOther(answer);
    return answer.upkeep;
  }

  receive(from: NodeId, message: QueryMessage): void {
    if (message.t === 'query.answer') this.questions.receive(from, message.id, message.answer);
    else this.#answers.receive(from, message);
  }

  /**
   * Called once at the daemon's start. For a second, queries to a member without a link wait for
   * its first link.
   */
  begin(): void {
    const { link } = this.#options;
    for (const node of this.directory.otherMembers)
      if (link(node) === null) this.questions.linkExpected(node);
    void this.#localSteering.restore();
  }

  /**
   * Aborts the peer's open queries. This node's queries that can be repeated wait a second for the
   * next link.
   */
  linkDown(peer: NodeId): void {
    this.questions.linkDown(peer);
    this.#answers.linkDown(peer);
  }
}
