import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import {
  type AttemptKey,
  attemptName,
  type JobId,
  type Logger,
  messageOf,
} from '../../util/index.ts';
import { namesIn } from '../../platform/files/if-there.ts';
import { replaceFile } from '../../platform/files/replace-file.ts';
import type { Project } from '../../sync/thread/executor-interface.ts';
import { attemptShape } from '../../protocol/jobs/jobs.ts';
import { manifestHashSchema } from '../../protocol/sync/manifest.ts';
import { nodeIdSchema } from '../../protocol/mesh/trust.ts';
import { projectKeySchema } from '../../protocol/sync/tree-session.ts';
import type { TreeTerms } from '../../sync/thread/origin-interface.ts';
import type { ReturnResult } from '../../sync/origin/job-ends.ts';

const texts = z.array(z.string()).readonly().default([]);

/** Earlier releases wrote the same records, without the fields from `terms` on. */
const shippedJobSchema = z.object({
  ...attemptShape,
  node: nodeIdSchema,
  node_name: z.string(),
  project: z.custom<Project>(
    (value) => z.object({ root: z.string(), key: projectKeySchema }).safeParse(value).success,
  ),
  /**
   * True if ignored files and modification times are synced, and jobs share the executor's tree.
   */
  shared: z.boolean().default(false),
  manifest: manifestHashSchema,
  /**
   * The manifest that the job's changes are relative to, if a later job placed another one in its
   * tree.
   */
  base: manifestHashSchema.optional(),
  returns: z.boolean(),
  /** The next six fields mean the same as in `TreeJob`. */
  withheld: texts,
  outputs: texts,
  asked: texts,
  named: texts,
  removed: texts,
  cleared: texts,
  scanned_ms: z.number(),
  /** The change pack; null until the job has ended. */
  held: z.object({ pack_bytes: z.int().nonnegative(), pack_sha256: z.string() }).nullable(),
  /** When the job was sent, or when it ended. */
  at_ms: z.number(),
  /** The job's settings for syncing. */
  terms: z.custom<TreeTerms>().optional(),
  bound_here: texts,
  /** Why the changes are to wait on the shelf; null if the command ended by itself. */
  why_cut: z.string().nullable().optional(),
  /**
   * The result of bringing the changes back. It is kept here until the journal has recorded the
   * job's end.
   */
  home: z.custom<ReturnResult>().optional(),
});
export type ShippedJob = z.infer<typeof shippedJobSchema>;

/**
 * Keeps a JOB.json in `MESHWORK_HOME/workspaces/changes` for each job sent as a manifest, until its
 * changes are in the project or on the shelf. JOB.ATTEMPT.pack beside it holds them once they have
 * been fetched.
 */
export class ShippedJobs {
  readonly #folder: string;
  readonly #jobs = new Map<JobId, ShippedJob>();
  /** If a record can't be read, any stored manifest may still be needed, so none is deleted. */
  hasDamagedRecords = false;

  constructor(folder: string, log: Logger) {
    this.#folder = folder;

    const records = namesIn(folder).filter((name) => name.endsWith('.json'));
    for (const name of records.sort()) {
      const path = join(folder, name);
      try {
        const shipped = shippedJobSchema.parse(JSON.parse(readFileSync(path, 'utf8')));
        this.#jobs.set(shipped.job, shipped);
      } catch (error) {
        this.hasDamagedRecords = true;
        log.error('what is known of a job that was sent cannot be read', {
          path,
          error: messageOf(error),
        });
      }
    }
  }

  get all(): readonly ShippedJob[] {
    return [...this.#jobs.values()];
  }

  get(job: JobId): ShippedJob | null {
    return this.#jobs.get(job) ?? null;
  }

  of({ job, attempt }: AttemptKey): ShippedJob | null {
    return this.#jobs.get(job)?.attempt === attempt ? this.get(job) : null;
  }

  packOf(key: AttemptKey): string {
    return join(this.#folder, `${attemptName(key)}.pack`);
  }

  /** @throws the system's error */
  save(shipped: ShippedJob, { durably }: { readonly durably: boolean }): ShippedJob {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    replaceFile(join(this.#folder, `${shipped.job}.json`), JSON.stringify(shipped), {
      flush: durably,
    });
    this.#jobs.set(shipped.job, shipped);
    return shipped;
  }

  forget(key: AttemptKey): void {
    if (this.of(key) === null) return;
    this.#jobs.delete(key.job);
    const pack = this.packOf(key);
    for (const path of [join(this.#folder, `${key.job}.json`), pack, `${pack}.part`])
      rmSync(path, { force: true });
  }
}
