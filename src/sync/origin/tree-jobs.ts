import { mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import {
  type AttemptKey,
  attemptName,
  type JobId,
  type Logger,
  messageOf,
} from '../../util/index.ts';
import { fileFault } from '../../platform/file-fault.ts';
import type { RoundJob, TreeTerms } from '../thread/origin-interface.ts';
import type { Changes } from '../../protocol/sync/changes.ts';
import { writeJsonFile } from '../../platform/json-file.ts';

/**
 * How many job files are read when the daemon starts: as many as the history keeps jobs
 * (jobs.keep_max).
 */
const JOBS_MAX = 10_000;

/**
 * An attempt that was started in a tree, with all that rounds need of it and have brought for it.
 */
export interface TreeJob extends AttemptKey, Omit<RoundJob, 'stage'> {
  readonly terms: TreeTerms;
  /**
   * `home`: a full round has followed the job's end. `owed`: some changes are still there. These
   * names are on disk.
   */
  readonly stage: RoundJob['stage'] | 'home' | 'owed';
  /** This is false with `--no-return`. Then no round follows the job's start. */
  readonly returns: boolean;
  /**
   * The `outputs` that the job itself named. The others come from the settings, and not every job
   * makes those.
   */
  readonly asked: readonly string[];
  /** The untracked secrets that the job did not get, for notices. */
  readonly withheld: readonly string[];
  /** The build folders that the job did not get, since they would not work on its node. */
  readonly boundHere: readonly string[];
  /** Whether the job's command names one of the folders in `boundHere`. */
  readonly namesBuild: boolean;
  /** The changes that came home while the job ran, and the notices of those rounds. */
  readonly changes: Changes;
  readonly notices: readonly string[];
}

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
    return this.all.filter((one) => one.job === job);
  }

  inTree(terms: TreeName): TreeJob[] {
    const id = treeIdOf(terms);
    return this.all.filter((one) => treeIdOf(one.terms) === id);
  }

  /**
   * @throws MeshError that names the file and the remedy, or else the system's error. The job is
   *   then not kept.
   */
  add(job: TreeJob, durably: boolean): void {
    try {
      writeJsonFile(this.#pathOf(job), job, { flush: durably });
    } catch (error) {
      throw fileFault(error, this.#folder) ?? error;
    }
    this.#jobs.set(attemptName(job), job);
  }

  /** Adds a job that need not survive a restart of the daemon. */
  addInMemory(job: TreeJob): void {
    this.#jobs.set(attemptName(job), job);
  }

  /**
   * Ignores a forgotten job.
   * @param isWritten false for a change that a restarted daemon would make again by itself
   */
  update(key: AttemptKey, change: Partial<TreeJob>, isWritten = true): void {
    const known = this.get(key);
    if (known === null) return;
    const job = { ...known, ...change };
    this.#jobs.set(attemptName(key), job);
    try {
      if (isWritten) writeJsonFile(this.#pathOf(key), job);
    } catch (error) {
      this.#log.warn('what is known of a job in a tree cannot be written', {
        job: key.job,
        error: messageOf(error),
      });
    }
  }

  forget(key: AttemptKey): void {
    if (this.#jobs.delete(attemptName(key))) rmSync(this.#pathOf(key), { force: true });
  }

  #pathOf(key: AttemptKey): string {
    return join(this.#folder, `${attemptName(key)}.json`);
  }

  #loadOrLog(path: string): void {
    try {
      const job = JSON.parse(readFileSync(path, 'utf8')) as TreeJob;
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
