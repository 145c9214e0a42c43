import { setMaxListeners } from 'node:events';
import {
  type JobId,
  type NodeId,
  isJobId,
  MeshError,
  nullOn,
  cliCommand,
  shortened,
} from '../../util/index.ts';
import { pause } from '../../platform/pause.ts';
import type { ApiResults, JobsReport } from '../../protocol/control-reports.ts';
import type { JobAnswer, PlainQuestion } from '../../protocol/jobs/job-query.ts';
import { isListed } from '../../protocol/jobs/groups.ts';
import type { JobRecord } from '../../protocol/jobs/job-record.ts';
import {
  contestedJobs,
  countJobs,
  endText,
  type OriginTotal,
  validRecords,
  listRecords,
  mergeReported,
  reportedBy,
  type ReportedRecord,
  sortRecords,
  withinBytes,
  withWaits,
} from './merge-lists.ts';
import type { LocalJobs } from './own-jobs.ts';
import { errorOf, errorOfOther, isNoAnswer, type PeerQuestions } from './peer-questions.ts';
import type { ThisNode } from '../../mesh/index.ts';

/** How long to wait for a member whose answer is optional. */
const ANSWER_MS_MAX = 2000;
/**
 * How long to wait for a member whose silence would mean "no such job". Longer than a busy machine
 * stalls.
 */
const SURE_ANSWER_MS_MAX = 10_000;
/** A long `wait` is split into requests of this length, so that a link that hangs is noticed. */
const WAIT_SLICE_MS = 20_000;
/** How often to look for a job whose nodes are all out of reach, and for how long. */
const RECHECK_MS = 500;
export const UNREACHABLE_MS_MAX = 60_000;
/**
 * After a job's origin has answered, or several jobs match, other nodes have this long to add their
 * answers.
 */
const FURTHER_ANSWERS_MS = 100;
const PREFIX_CHARS_MIN = 4;
const JOB_ID_PREFIX = /^[0-9A-HJKMNP-TV-Z]{4,26}$/;
const MATCHES_SHOWN_MAX = 8;
const COMMAND_SHOWN_CHARS = 60;

export interface JobDirectoryOptions extends ThisNode {
  readonly own: LocalJobs;
  readonly questions: PeerQuestions;
}

interface MeshAnswers {
  readonly reported: readonly ReportedRecord[];
  /** How many further records the nodes have, but have not sent. */
  readonly more: number;
  /** What each node has told of the number of its jobs, in answer to a list. */
  readonly totals: readonly (OriginTotal & { readonly by: NodeId })[];
  /** A node that has dropped the record of the job that was looked for, and when. */
  readonly dropped: { readonly name: string; readonly atMs: number } | null;
  /** One line for each member that did not answer, with the reason. */
  readonly silent: readonly string[];
}

/**
 * Finds, awaits and cancels jobs of the whole mesh by asking its members. The control socket's
 * handlers call it.
 */
export class JobDirectory {
  readonly #options: JobDirectoryOptions;

  constructor(options: JobDirectoryOptions) {
    this.#options = options;
  }

  get otherMembers(): NodeId[] {
    const { mesh, self } = this.#options;
    return [...mesh().trust.members.keys()].filter((id) => id !== self());
  }

  /**
   * Lists unfinished and newest jobs of nodes in reach; with `all`, older ones, too. Notices name
   * silent members.
   */
  async jobs(all: boolean, signal: AbortSignal): Promise<JobsReport> {
    const question = { kind: 'list', all } as const;
    const isNeverEnough = (): boolean => false;
    const { reported, totals, silent } = await this.#askAll(question, signal, isNeverEnough);
    // After the wait for a silent node, the times in this node's own records are out of date.
    const self = this.#options.self();
    const freshOwn = silent.length === 0 ? [] : await this.#askOne(self, question, signal);
    const merged = mergeReported([...freshOwn, ...reported]).map(({ record }) => record);
    const listed = listRecords(merged.filter(isListed), all);
    const fitting = withinBytes(listed.records);
    const contestedNotices = [...contestedJobs(reported, self)].map(([job, claimants]) =>
      this.#contestedText(job, claimants),
    );
    const notices = [
      ...contestedNotices.slice(0, MATCHES_SHOWN_MAX),
      ...silent.map((line) => `${line}: jobs of that node may be missing here`),
    ];
    return {
      notices,
      jobs: withWaits(fitting.records),
      more: Math.max(countJobs(totals) - fitting.records.length, listed.more + fitting.more),
    };
  }

  async find(name: string, signal: AbortSignal): Promise<JobRecord> {
    return (await this.locate(name, signal)).record;
  }

  /**
   * Finds the job whose id begins with `name`, and who reported it.
   * @throws `job_unknown`, `job_ambiguous`, …
   */
  async locate(name: string, signal: AbortSignal): Promise<ReportedRecord> {
    const prefix = name.trim().toUpperCase();
    if (!JOB_ID_PREFIX.test(prefix)) {
      throw new MeshError(
        'job_unknown',
        `"${name.slice(0, 64)}" is no job id: give one, or at least ${PREFIX_CHARS_MIN} characters of its beginning, as \`${cliCommand('jobs')}\` shows it`,
      );
    }
    const question = { kind: 'find', prefix } as const;
    const hasOriginReported = (reported: readonly ReportedRecord[]): boolean =>
      isJobId(prefix) && reported.some(({ record, by }) => record.origin_id === by);
    const answers = await this.#askAll(question, signal, hasOriginReported);

    const [found, ...others] = mergeReported(answers.reported);
    if (found === undefined) throw notFound(prefix, answers);
    if (others.length > 0) throw ambiguous(prefix, [found, ...others], answers.more);
    const claimants = contestedJobs(answers.reported, this.#options.self()).get(found.record.job);
    if (claimants !== undefined)
      throw new MeshError('job_ambiguous', this.#contestedText(found.record.job, claimants));
    return found;
  }

  /**
   * Waits until the job has finished, or for `waitMs` (null: no limit).
   * @throws as `locate`, and `job_unreachable`
   */
  async wait(name: string, waitMs: number | null, signal: AbortSignal): Promise<JobRecord> {
    const startedMs = performance.now();
    let lastReportAtMs = startedMs;
    let { record, by } = await this.locate(name, signal);
    const leftMs = (): number =>
      waitMs === null ? Infinity : waitMs - (performance.now() - startedMs);
    while (record.state !== 'finished' && leftMs() > 0 && !signal.aborted) {
      const next = await this.#waitOnce(record, by, Math.min(WAIT_SLICE_MS, leftMs()), signal);
      if (next !== null) {
        ({ record, by } = next);
        lastReportAtMs = performance.now();
      } else if (performance.now() - lastReportAtMs > UNREACHABLE_MS_MAX) {
        throw new MeshError(
          'job_unreachable',
          `${unreachableText(record)}; ask again, it may be back later`,
        );
      }
    }
    return record;
  }

  /**
   * Cancels a job at its origin or, if that is unreachable, at its executor.
   * @throws as `wait`, and `job_finished`
   */
  async cancel(name: string, signal: AbortSignal): Promise<ApiResults['cancel']> {
    const { record, by } = await this.locate(name, signal);
    const { job } = record;
    if (record.state === 'finished' && record.reason !== 'unknown') {
      throw new MeshError('job_finished', `job ${job} ${endText(record)}; nothing was done`);
    }
    this.requireSameProtocol(record);
    // Ask the node that reported the job first: it is the origin (even if its id has changed) or
    // the executor.
    const targets = new Set([by, record.origin_id, record.executed_on_id ?? by]);
    for (const node of targets) {
      const answer = await this.ask(node, { kind: 'cancel', job }, SURE_ANSWER_MS_MAX, signal);
      if (answer.kind === 'records') return { cancelled: true, job };
      // The next node is asked only if this one is out of reach: a refusal is final.
      if (answer.kind !== 'error') break;
      if (answer.code !== 'job_unreachable') throw errorOf(answer);
    }
    throw new MeshError(
      'job_unreachable',
      `${unreachableText(record)}, so it may run on; cancel it again later`,
    );
  }

  /** @throws MeshError `protocol_mismatch` if the job's node is linked, but would ignore a cancel */
  requireSameProtocol({ job, executed_on_id: node }: JobRecord): void {
    const mesh = this.#options.mesh();
    if (node === null || mesh.links.get(node) === null) return;
    const advice = mesh.protocols.adviceOn(node);
    if (advice === null) return;
    const text = `job ${job} can only be cancelled on ${mesh.nameOf(node)}, which ${advice.text}`;
    throw new MeshError('protocol_mismatch', text);
  }

  /**
   * Asks a node, possibly this one. The promise never rejects: failures are answers, too (see
   * PeerQuestions).
   */
  async ask(
    node: NodeId,
    question: PlainQuestion,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<JobAnswer> {
    const { self, own, questions } = this.#options;
    if (node === self()) return own.answer(question, signal);
    const answer = await questions.ask(node, question, waitMs, signal);
    if (answer.kind !== 'records') return answer;
    return { ...answer, records: validRecords(node, question, answer.records) };
  }

  #contestedText(job: JobId, claimants: readonly NodeId[]): string {
    const names = claimants.map((id) =>
      this.otherMembers.includes(id) ? this.#options.mesh().nameOf(id) : id,
    );
    return `${names.join(' and ')} each say that job ${job} was submitted at them: one of them lies; ask where you submitted it`;
  }

  /**
   * @returns the job once it has finished, or after about `waitMs` at most; null if no node in
   *   reach knows it
   */
  async #waitOnce(
    record: JobRecord,
    by: NodeId,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<ReportedRecord | null> {
    const { job } = record;
    if (by === record.origin_id) {
      const question = { kind: 'wait', job, wait_ms: Math.ceil(waitMs) } as const;
      const askedMs = performance.now();
      const answer = await this.ask(by, question, waitMs + ANSWER_MS_MAX, signal);
      const newer = answer.kind === 'records' ? answer.records[0] : undefined;
      if (newer !== undefined) {
        // The node answered too early, maybe because too many wait there. A pause keeps this loop
        // from spinning.
        const isEarly = newer.state !== 'finished' && performance.now() - askedMs < waitMs;
        if (isEarly) await pause(Math.min(RECHECK_MS, waitMs), signal);
        return { record: newer, by };
      }
    }
    await pause(Math.min(RECHECK_MS, waitMs), signal);
    // `job_unknown` is not final here: the job's origin or executor may become reachable again.
    return this.locate(job, signal).catch(nullOn('job_unknown'));
  }

  async #askOne(
    node: NodeId,
    question: PlainQuestion,
    signal: AbortSignal,
  ): Promise<ReportedRecord[]> {
    const answer = await this.ask(node, question, ANSWER_MS_MAX, signal);
    return answer.kind === 'records' ? reportedBy(node, answer.records) : [];
  }

  async #askAll(
    question: PlainQuestion,
    signal: AbortSignal,
    isEnough: (reported: readonly ReportedRecord[]) => boolean,
  ): Promise<MeshAnswers> {
    const members = this.otherMembers.map((id) => ({ id, name: this.#options.mesh().nameOf(id) }));
    const self = this.#options.self();
    const waitMs = question.kind === 'find' ? SURE_ANSWER_MS_MAX : ANSWER_MS_MAX;
    const reported: ReportedRecord[] = [];
    const silent: string[] = [];
    let more = 0;
    const totals: MeshAnswers['totals'][number][] = [];
    let dropped: MeshAnswers['dropped'] = null;
    const addAnswer = (id: NodeId, name: string, answer: JobAnswer): void => {
      if (answer.kind !== 'records') {
        if (id !== self) silent.push(whyNoRecords(name, answer));
        return;
      }
      reported.push(...reportedBy(id, answer.records));
      more += answer.more;
      totals.push(...(answer.totals ?? []).map((total) => ({ ...total, by: id })));
      if (answer.dropped_ms !== null) dropped = { name, atMs: answer.dropped_ms };
    };
    const isSettled = (): boolean =>
      isEnough(reported) || (question.kind === 'find' && mergeReported(reported).length > 1);
    addAnswer(self, 'this node', await this.ask(self, question, waitMs, signal));
    if (!isEnough(reported)) {
      const asking = new AbortController();
      const stop = (): void => asking.abort();
      signal.addEventListener('abort', stop);
      // Each question adds a listener, and Node.js warns above ten.
      setMaxListeners(members.length, asking.signal);
      let furtherAnswersTimer: NodeJS.Timeout | undefined;
      const askMember = async (id: NodeId, name: string): Promise<void> => {
        const answer = await this.ask(id, question, waitMs, asking.signal);
        if (!asking.signal.aborted) addAnswer(id, name, answer);
        if (isSettled()) furtherAnswersTimer ??= setTimeout(stop, FURTHER_ANSWERS_MS);
      };
      if (isSettled()) furtherAnswersTimer = setTimeout(stop, FURTHER_ANSWERS_MS);
      await Promise.all(members.map(({ id, name }) => askMember(id, name)));
      clearTimeout(furtherAnswersTimer);
      signal.removeEventListener('abort', stop);
    }
    return { reported, more, totals, dropped, silent };
  }
}

/** Says why a member has told of no jobs, beginning with its name. */
function whyNoRecords(name: string, answer: JobAnswer): string {
  if (isNoAnswer(answer)) return answer.message;
  return `${name}: ${errorOfOther(answer).message}`;
}

function notFound(prefix: string, { dropped, silent }: MeshAnswers): MeshError {
  if (dropped !== null) {
    const when = new Date(dropped.atMs).toISOString();
    const text = `job ${prefix} is not kept any more: ${dropped.name} dropped it at ${when} (settings jobs.keep_days, jobs.keep_max, jobs.keep_max_bytes)`;
    return new MeshError('job_expired', text);
  }
  const unasked =
    silent.length === 0 ? '' : `; not every node could be asked: ${silent.join('; ')}`;
  return new MeshError('job_unknown', `no node of this mesh knows a job ${prefix}${unasked}`);
}

/**
 * Lists the matches in the order of `jobs`: the job that somebody means is most often one of the
 * newest.
 */
function ambiguous(
  prefix: string,
  reported: readonly ReportedRecord[],
  unsentCount: number,
): MeshError {
  const sorted = sortRecords(reported.map(({ record }) => record));
  const lineOf = ({ job, state, command }: JobRecord): string =>
    `${job} (${state}: ${shortened(command, COMMAND_SHOWN_CHARS)})`;
  const shown = sorted.slice(0, MATCHES_SHOWN_MAX).map(lineOf);
  const unshownCount = sorted.length - shown.length + unsentCount;
  const matches = `${shown.join(', ')}${unshownCount > 0 ? `, and ${unshownCount} more` : ''}`;
  return new MeshError(
    'job_ambiguous',
    `several jobs begin with ${prefix}: ${matches}; give more of the id`,
  );
}

function unreachableText({ job, origin, executed_on: executor }: JobRecord): string {
  const nodes =
    executor === null || executor === origin ? `${origin} is` : `${origin} and ${executor} are`;
  return `job ${job} was submitted at ${origin}${executor === null ? '' : ` and ran on ${executor}`}: ${nodes} unreachable`;
}
