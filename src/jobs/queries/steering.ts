import { hasCode, type JobId, MeshError, type NodeId, RecentMap } from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import type { ApiParams } from '../../protocol/control-requests.ts';
import type { Steered, Steering } from '../../protocol/jobs/steering.ts';
import { errorOfOther } from './peer-questions.ts';
import { endText } from './merge-lists.ts';
import type { LocalSteering } from './own-steering.ts';
import type { JobOutputOptions } from './job-output.ts';

const ANSWER_MS_MAX = 10_000;
const TRY_AGAIN_MS = 200;
const PLACES_MAX = 256;

type JobSteeringOptions = JobOutputOptions & { readonly localSteering: LocalSteering };

interface Place {
  readonly job: JobId;
  readonly attempt: number;
  readonly node: NodeId;
  readonly name: string;
}

/**
 * Forwards a client's keystrokes, stop and continue ("steering") to the executor of any running job
 * of the mesh.
 */
export class JobSteering {
  readonly #options: JobSteeringOptions;
  /**
   * Caches where jobs run, so that keystrokes neither wait for a search of the mesh nor need the
   * origin.
   */
  readonly #places = new RecentMap<string, Place>(PLACES_MAX);
  /**
   * For each job, the latest `stop` or `continue` request that has not reached its executor yet.
   */
  readonly #pending = new Map<string, Steering>();

  constructor(options: JobSteeringOptions) {
    this.#options = options;
  }

  /**
   * @throws as `JobDirectory.find`, and `job_finished`, `job_unreachable`, `not_permitted`,
   *   `protocol_mismatch`
   */
  async steer({ job, steering }: ApiParams<'steer'>, signal: AbortSignal): Promise<Steered> {
    if (steering.act === 'stop' || steering.act === 'continue')
      return this.#sendWithRetry(job, steering, signal);
    const cachedPlace = steering.act === 'look' ? undefined : this.#places.get(job);
    return this.#ask(cachedPlace ?? (await this.#find(job, signal)), steering, signal);
  }

  /**
   * Repeats `stop` or `continue` until it arrives, the client has gone, or the opposite is asked
   * for. The daemon does this because a client that is stopped itself can't repeat its request.
   */
  async #sendWithRetry(job: string, steering: Steering, signal: AbortSignal): Promise<Steered> {
    this.#pending.set(job, steering);
    const isWanted = (): boolean => this.#pending.get(job) === steering && !signal.aborted;
    try {
      while (isWanted()) {
        try {
          const place = await this.#find(job, signal);
          if (isWanted()) return await this.#ask(place, steering, signal);
        } catch (error) {
          if (!hasCode(error, 'job_unreachable')) throw error;
          await pause(TRY_AGAIN_MS, signal);
        }
      }
      throw new MeshError(
        'cancelled',
        `job ${job} was not told to ${steering.act}: that is not wanted any more`,
      );
    } finally {
      if (this.#pending.get(job) === steering) this.#pending.delete(job);
    }
  }

  async #find(name: string, signal: AbortSignal): Promise<Place> {
    const record = await this.#options.directory.find(name, signal);
    const { job, attempt, state, executed_on_id: node } = record;
    if (state === 'finished') throw new MeshError('job_finished', `job ${job} ${endText(record)}`);
    if (state !== 'running' || node === null)
      throw new MeshError('job_unreachable', `job ${job} does not run yet`);
    const place = { job, attempt, node, name: record.executed_on ?? 'its node' };
    this.#places.set(job, place);
    return place;
  }

  async #ask(
    { job, attempt, node, name }: Place,
    steering: Steering,
    signal: AbortSignal,
  ): Promise<Steered> {
    const { self, localSteering, questions } = this.#options;
    const question = { kind: 'steer', job, attempt, steering } as const;
    const answer = await (node === self()
      ? localSteering.answer(node, question)
      : questions.ask(node, question, ANSWER_MS_MAX, signal));
    if (answer.kind === 'steer') return answer.steered;
    throw errorOfOther(answer, name);
  }
}
