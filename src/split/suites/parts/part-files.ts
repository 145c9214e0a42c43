// Finds out whether the parts of a call depend on each other through the project's files. The
// daemon keeps a log of who writes which file, since only it sees what rounds do.
import { randomBytes } from 'node:crypto';
import { lstatSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { BatchApi } from '../../../client/batch/batch-job.ts';
import { ignoreFailure } from '../../../client/connection.ts';
import type { RunReport } from '../../../client/types.ts';
import { ifThere, UNREADABLE } from '../../../platform/files/if-there.ts';
import type { SyncSpec } from '../../../protocol/jobs/job-spec.ts';
import type { PartWrites, WriteClash, WritingPart } from '../../../protocol/sync/part-writes.ts';
import { cliCommand, type JobId, makeJobId, messageOf } from '../../../util/index.ts';
import type { Dependence } from './dependence.ts';
import { jobOf } from './part-results.ts';

type Api = Pick<BatchApi, 'call'>;

export interface CountedPart extends WritingPart {
  /** As in `Report`. */
  readonly teardown: string | undefined;
  /** As in `SuiteNode`. */
  readonly isShared: boolean;
}

/** `watch`, `endPartHere` and `findDependence` throw MeshError if the daemon can't keep the log. */
export class PartFiles {
  readonly #api: Api;
  readonly #logId: JobId;
  readonly #root: string;

  /** @returns null if no project's files travel */
  static async watch(api: Api, cwd: string, sync: SyncSpec | null): Promise<PartFiles | null> {
    if (sync === null) return null;
    const log = makeJobId(Date.now(), randomBytes(16));
    const { root } = await api.call('writes_open', { log, cwd, sync });
    return root === null ? null : new PartFiles(api, log, root);
  }

  private constructor(api: Api, log: JobId, root: string) {
    this.#api = api;
    this.#logId = log;
    this.#root = root;
  }

  /** Call this before the next part starts here. */
  async endPartHere(job: JobId): Promise<void> {
    await this.#api.call('writes_part_ended', { log: this.#logId, job });
  }

  async findDependence(counted: readonly CountedPart[]): Promise<Dependence | null> {
    if (counted.length < 2) return null;

    const sharing = counted.filter(({ isShared }) => isShared);
    const sharedPath = sharing.length < 2 ? null : (await this.#judge(sharing)).changedPath;
    if (sharedPath !== null) return { kind: 'shared tree', path: sharedPath };

    const { clash, changedPath } = await this.#judge(counted);
    if (clash !== null) return { kind: 'files', clash };

    const [hook] = counted.flatMap(({ teardown }) => teardown ?? []);
    if (hook === undefined || changedPath === null) return null;
    return { kind: 'teardown', hook, path: changedPath };
  }

  /**
   * Takes back what these jobs have changed on other nodes, and closes the log.
   * @returns the notices about that, also if it has failed
   */
  async takeBack(runs: readonly RunReport[]): Promise<string[]> {
    const log = this.#logId;
    const jobs = runs.flatMap((run) => jobOf(run) ?? []);
    const parts = jobs.map((job) => ({ job, isRepeated: false }));
    try {
      const { changedOnlyHere } = await this.#judge(parts);
      const closed = await this.#api.call('writes_close', { log, take_back: jobs });

      const notices = closed.taken_back ? [takenBackNotice(log)] : [];
      if (changedOnlyHere !== null) notices.push(stayingChangesNotice(changedOnlyHere));
      return notices;
    } catch (error) {
      return [`the changes of its parts can't be taken back: ${messageOf(error)}`];
    }
  }

  #judge(writers: readonly WritingPart[]): Promise<PartWrites> {
    const parts = writers.map(({ job, isRepeated }) => ({ job, isRepeated }));
    return this.#api.call('writes_judge', { log: this.#logId, parts });
  }

  /** A log that stays open is dropped in time. */
  close(): void {
    ignoreFailure(this.#api.call('writes_close', { log: this.#logId, take_back: [] }));
  }

  /** A text that changes when the file is written or deleted, or files come and go beside it. */
  stampOf({ kind, path }: WriteClash): string {
    const file = join(this.#root, path);
    const paths = kind === 'replaced' ? [file] : [file, dirname(file)];
    return paths.map((one) => ifThere(() => lstatSync(one).ctimeMs, UNREADABLE)).join();
  }
}

/** @param shelfId the id under which the shelf has those changes */
const takenBackNotice = (shelfId: string): string =>
  `the changes of its parts on other nodes were taken back: \`${cliCommand(`diff ${shelfId}`)}\``;

const stayingChangesNotice = (path: string): string =>
  `the changes of its parts here stay, since they can't be told from your edits. The whole run finds them, as in ${path}`;
