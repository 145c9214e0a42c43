import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import {
  attemptName,
  messageOf,
  tryOrWarn,
  type AttemptKey,
  type JobId,
  type Logger,
} from '../../util/index.ts';
import { explainingFaults } from '../../platform/files/file-fault.ts';
import { writeJsonFile } from '../../platform/files/json-file.ts';
import type { Outcome } from '../../protocol/jobs/jobs.ts';
import type { Changes } from '../../protocol/sync/changes.ts';
import type { NoticeFact, RoundJob, RoundOutcome, TreeTerms } from '../thread/origin-interface.ts';

/**
 * How many job files are read when the daemon starts: as many as the history keeps jobs
 * (jobs.keep_max).
 */
const JOBS_MAX = 10_000;

type TreeJobStage =
  | RoundJob['stage']
  /** A full round has followed the job's end, and has brought all its changes. */
  | 'returned'
  /** A full round has followed the job's end, but some changes are still in the tree. */
  | 'partly returned';

/**
 * An attempt that was started in a tree, with all that rounds need of it and have brought for it.
 * It is stored whole, so a field that gets a new name must keep its old one in `StoredJob`.
 */
export interface TreeJob extends AttemptKey, Omit<RoundJob, 'stage'> {
  readonly terms: TreeTerms;
  readonly stage: TreeJobStage;
  /** The job only follows containers. */
  readonly isFollower?: boolean;
  /** The job is a run of `compare`, so not even its logs come home. */
  readonly isCompared?: boolean;
  /** How the job has ended, if its node then went out of reach with its changes. */
  readonly cutOffEnd?: Outcome | undefined;
  /** Whether the job's changes come home. With `--no-return`, no round follows its start. */
  readonly returns: boolean;
  readonly asked: readonly string[];
  /** The paths that the words of its command may name. */
  readonly mentioned?: readonly string[];
  /** The untracked secrets that the job did not get, for notices. */
  readonly withheld: readonly string[];
  /** The secrets that the user has skipped, if the job is a build. */
  readonly skipped?: readonly string[];
  /** The job has written files anew with the content that they had, which `changes` does not show. */
  readonly hasRewritten?: boolean;
  /** The build folders that the job did not get, since they would not work on its node. */
  readonly boundHere: readonly string[];
  /** Whether the job's command names one of the folders in `boundHere`. */
  readonly namesBuild: boolean;
  /** The changes that came home while the job ran, and the notices of those rounds. */
  readonly changes: Changes;
  readonly notices: readonly string[];
  readonly noticeFacts?: readonly NoticeFact[];
  readonly doubts?: RoundOutcome['doubts'];
  readonly hasChangedTracked?: RoundOutcome['hasChangedTracked'];
  readonly olderPrograms?: RoundOutcome['olderPrograms'];
}

interface StoredJob extends Omit<TreeJob, 'stage' | 'whyInterrupted'> {
  readonly stage: keyof typeof STAGE_BY_STORED_NAME;
  readonly whyCut: string | null;
}

const STAGE_BY_STORED_NAME = {
  running: 'running',
  done: 'done',
  lost: 'lost',
  cut: 'interrupted',
  home: 'returned',
  owed: 'partly returned',
} as const;

const STORED_NAME_BY_STAGE: Record<TreeJobStage, StoredJob['stage']> = {
  running: 'running',
  done: 'done',
  lost: 'lost',
  interrupted: 'cut',
  returned: 'home',
  'partly returned': 'owed',
};

function toStored({ stage, whyInterrupted, ...job }: TreeJob): StoredJob {
  return { ...job, stage: STORED_NAME_BY_STAGE[stage], whyCut: whyInterrupted };
}

function fromStored({ stage, whyCut, ...job }: StoredJob): TreeJob {
  return { ...job, stage: STAGE_BY_STORED_NAME[stage], whyInterrupted: whyCut };
}

/** Whether a full round has followed the job's end, even if it left changes in the tree. */
export const hadFinalRound = (stage: TreeJobStage): stage is 'returned' | 'partly returned' =>
  stage === 'returned' || stage === 'partly returned';

export const projectKeyOf = ({ terms }: { readonly terms: TreeTerms }): string =>
  terms.scan.project.key;

export type TreeName = Pick<TreeTerms, 'scan' | 'node' | 'tree'>;

export const treeIdOf = ({ scan, node, tree }: TreeName): string =>
  `${scan.project.key} ${node} ${tree}`;

/**
 * Keeps a file in `MESHWORK_HOME/workspaces/jobs` for each attempt in a tree, until all its changes
 * are home.
 */
export class TreeJobs {
  readonly #folder: string;
  readonly #log: Logger;
  readonly #jobs = new Map<string, TreeJob>();

  constructor(folder: string, log: Logger) {
    this.#folder = folder;
    this.#log = log;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const names = readdirSync(folder).filter((name) => name.endsWith('.json'));
    for (const name of names.sort().slice(-JOBS_MAX)) this.#loadOrLog(join(folder, name));
  }

  /** The oldest first. */
  get all(): readonly TreeJob[] {
    return [...this.#jobs.values()];
  }

  get(key: AttemptKey): TreeJob | null {
    return this.#jobs.get(attemptName(key)) ?? null;
  }

  attemptsOf(job: JobId): TreeJob[] {
    return this.all.filter((attempt) => attempt.job === job);
  }

  inTree(terms: TreeName): TreeJob[] {
    const id = treeIdOf(terms);
    return this.all.filter((job) => treeIdOf(job.terms) === id);
  }

  /**
   * @throws MeshError that names the file and the remedy, or else the system's error. The job is
   *   then not kept.
   */
  add(job: TreeJob, { mustFlush }: { readonly mustFlush: boolean }): void {
    explainingFaults(this.#folder, () =>
      writeJsonFile(this.#pathOf(job), toStored(job), { flush: mustFlush }),
    );
    this.addInMemory(job);
  }

  /** Adds a job that need not survive a restart of the daemon. */
  addInMemory(job: TreeJob): void {
    this.#jobs.set(attemptName(job), job);
  }

  /** Changes a job and its file. A forgotten job is ignored, and a failed write is logged. */
  update(key: AttemptKey, change: Partial<TreeJob>): void {
    this.updateInMemory(key, change);
    const job = this.get(key);
    if (job === null) return;
    tryOrWarn(
      this.#log,
      'what is known of a job in a tree cannot be written',
      { job: key.job },
      () => writeJsonFile(this.#pathOf(key), toStored(job)),
    );
  }

  /** Makes a change that a restarted daemon would make again by itself. */
  updateInMemory(key: AttemptKey, change: Partial<TreeJob>): void {
    const job = this.get(key);
    if (job !== null) this.#jobs.set(attemptName(key), { ...job, ...change });
  }

  forget(key: AttemptKey): void {
    const wasKept = this.#jobs.delete(attemptName(key));
    if (wasKept) rmSync(this.#pathOf(key), { force: true });
  }

  #pathOf(key: AttemptKey): string {
    return join(this.#folder, `${attemptName(key)}.json`);
  }

  #loadOrLog(path: string): void {
    try {
      const job = fromStored(JSON.parse(readFileSync(path, 'utf8')) as StoredJob);
      if (path !== this.#pathOf(job) || job.terms.node === undefined)
        throw new Error('it describes another job');
      this.#jobs.set(attemptName(job), job);
    } catch (error) {
      this.#log.error('what is known of a job in a tree cannot be read', {
        path,
        error: messageOf(error),
      });
    }
  }
}
