// A job's variables come with its `open` entry, at submission, or with `detached`, when it goes to
// the background. `values_apart` marks an entry whose variables are in a file. Those that all jobs
// inherit, like LANG, are not moved.
import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { open as openFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { isJobId, type JobId } from '../../../util/index.ts';
import { isInheritedVariable } from '../../../protocol/inherited-variables.ts';
import { ifThere, UNREADABLE } from '../../../platform/if-there.ts';
import { replaceFileAsync, temporaryOf } from '../../../platform/replace-file.ts';
import { clientEnvironmentSchema } from '../../../protocol/job-spec.ts';
import { jobIdSchema } from '../../../protocol/jobs.ts';
import type { OpenEntry, OriginEntry } from '../../../protocol/journal-entries.ts';
import { readJsonFile, writeJsonFile } from '../../../platform/json-file.ts';

const valuesSchema = z.strictObject({
  job: jobIdSchema,
  /** The variables of `--env`. */
  env: clientEnvironmentSchema,
  /**
   * The submitter's environment. It is stored only for jobs that can start without their client.
   */
  environment: clientEnvironmentSchema.optional(),
});
/**
 * A job's variables, which may be secrets. They are needed to start the job, and not after its end.
 */
export type JobVariables = Readonly<z.infer<typeof valuesSchema>>;

export interface SplitEntry {
  /** The complete entry, for the state in memory. */
  readonly noted: OriginEntry;
  /** The entry without the variables, for the journal. */
  readonly line: OriginEntry;
  readonly values: JobVariables | null;
}

/**
 * Separates an entry from its variables, which may be secrets.
 * @param open the entry's job, if it is known
 */
export function splitOffVariables(entry: OriginEntry, open: OpenEntry | undefined): SplitEntry {
  const whole = { noted: entry, line: entry, values: null };
  if (entry.e === 'detached') {
    if (open === undefined || entry.environment === undefined) return whole;
    const { values } = splitOffVariables({ ...open, environment: entry.environment }, undefined);
    const apart = { e: 'detached', job: entry.job, values_apart: true } as const;
    return { noted: { ...entry, values_apart: true }, line: apart, values };
  }
  if (entry.e !== 'open') return whole;
  const { environment, ...rest } = entry;
  const variables = Object.entries(entry.spec.env);
  const named = variables.filter(([name]) => !isInheritedVariable(name));
  if (named.length === 0 && environment === undefined) return whole;
  const plain = Object.fromEntries(variables.filter(([name]) => isInheritedVariable(name)));
  return {
    noted: { ...entry, values_apart: true },
    line: { ...rest, spec: { ...rest.spec, env: plain }, values_apart: true },
    values: {
      job: entry.job,
      env: Object.fromEntries(named),
      ...(environment === undefined ? {} : { environment }),
    },
  };
}

export function withVariables(entry: OpenEntry, { env, environment }: JobVariables): OpenEntry {
  const whole = { ...entry, spec: { ...entry.spec, env: { ...entry.spec.env, ...env } } };
  return environment === undefined ? whole : { ...whole, environment };
}

/**
 * Stores the variables of unfinished jobs outside of the append-only journal, so that they can be
 * deleted.
 */
export type VariableStore = Pick<VariableFiles, keyof VariableFiles>;

/**
 * Stores each job's variables in a file in `MESHWORK_HOME/jobs/values`, readable only by its owner.
 */
export class VariableFiles {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  save(values: JobVariables): void {
    writeJsonFile(this.#pathOf(values.job), values, { makesFolder: true });
  }

  async saveDurably(values: JobVariables): Promise<void> {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    await replaceFileAsync(this.#pathOf(values.job), JSON.stringify(values));
    const folder = await openFile(this.#folder);
    try {
      await folder.sync();
    } finally {
      await folder.close();
    }
  }

  /** Returns null if the job has no stored variables, or if they can't be read. */
  load(job: JobId): JobVariables | null {
    const read = readJsonFile(this.#pathOf(job), valuesSchema);
    return read.ok ? read.value : null;
  }

  remove(job: JobId): void {
    const path = this.#pathOf(job);
    // A crash during a write may have left the temporary file behind.
    for (const file of [path, temporaryOf(path)]) rmSync(file, { force: true });
  }

  jobs(): readonly JobId[] {
    const names = ifThere(() => readdirSync(this.#folder), UNREADABLE) ?? [];
    return names.map((name) => name.replace(/\..*$/, '')).filter(isJobId);
  }

  #pathOf(job: JobId): string {
    return join(this.#folder, `${job}.json`);
  }
}
