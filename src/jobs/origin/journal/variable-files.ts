// Keeps the variables of jobs out of the journal. They may be secrets, and a file of their own can
// be deleted when the job ends.
import { mkdirSync, rmSync } from 'node:fs';
import { open as openFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { isJobId, type JobId } from '../../../util/index.ts';
import { isInheritedVariable } from '../../../protocol/jobs/inherited-variables.ts';
import { namesIn, UNREADABLE } from '../../../platform/files/if-there.ts';
import { temporaryOf } from '../../../platform/files/replace-file.ts';
import { clientEnvironmentSchema } from '../../../protocol/jobs/job-spec.ts';
import { jobIdSchema } from '../../../protocol/jobs/jobs.ts';
import type { OpenEntry, OriginEntry } from '../../../protocol/jobs/journal-entries.ts';
import {
  readJsonFile,
  writeJsonFile,
  writeJsonFileAsync,
} from '../../../platform/files/json-file.ts';

const variablesSchema = z.strictObject({
  job: jobIdSchema,
  /** The variables of `--env`. */
  env: clientEnvironmentSchema,
  /**
   * The submitter's environment. It is stored only for jobs that can start without their client.
   */
  environment: clientEnvironmentSchema.optional(),
});
export type JobVariables = Readonly<z.infer<typeof variablesSchema>>;

export interface SplitEntry {
  readonly forMemory: OriginEntry;
  readonly forJournal: OriginEntry;
  /** Null if the entry has no variables that could be secrets. */
  readonly variables: JobVariables | null;
}

const IN_VARIABLE_FILE = { values_apart: true } as const;
/** All from the first dot on, since a temporary file has more than one extension. */
const EXTENSIONS = /\..*$/;

export const hasVariableFile = (entry: OpenEntry): boolean => entry.values_apart === true;

export function splitOffVariables(entry: OriginEntry, openJob: OpenEntry | undefined): SplitEntry {
  if (entry.e === 'open') return splitSubmission(entry);
  if (entry.e === 'detached' && openJob !== undefined) return splitMoveToBackground(entry, openJob);
  return unsplit(entry);
}

const unsplit = (entry: OriginEntry): SplitEntry => ({
  forMemory: entry,
  forJournal: entry,
  variables: null,
});

/** Variables that all jobs inherit, such as LANG, are no secrets and stay in the journal. */
function splitSubmission(entry: OpenEntry): SplitEntry {
  const { environment, ...withoutEnvironment } = entry;
  const all = Object.entries(entry.spec.env);
  const inherited = all.filter(([name]) => isInheritedVariable(name));
  const named = all.filter(([name]) => !isInheritedVariable(name));
  if (named.length === 0 && environment === undefined) return unsplit(entry);

  const spec = { ...entry.spec, env: Object.fromEntries(inherited) };
  return {
    forMemory: { ...entry, ...IN_VARIABLE_FILE },
    forJournal: { ...withoutEnvironment, spec, ...IN_VARIABLE_FILE },
    variables: { job: entry.job, env: Object.fromEntries(named), environment },
  };
}

function splitMoveToBackground(
  entry: Extract<OriginEntry, { e: 'detached' }>,
  openJob: OpenEntry,
): SplitEntry {
  const { environment, ...withoutEnvironment } = entry;
  if (environment === undefined) return unsplit(entry);

  return {
    forMemory: { ...entry, ...IN_VARIABLE_FILE },
    forJournal: { ...withoutEnvironment, ...IN_VARIABLE_FILE },
    variables: splitSubmission({ ...openJob, environment }).variables,
  };
}

export function withVariables(entry: OpenEntry, { env, environment }: JobVariables): OpenEntry {
  const whole = { ...entry, spec: { ...entry.spec, env: { ...entry.spec.env, ...env } } };
  return environment === undefined ? whole : { ...whole, environment };
}

export type VariableStore = Pick<VariableFiles, keyof VariableFiles>;

/**
 * Stores each job's variables in a file in `MESHWORK_HOME/jobs/values`, readable only by its owner.
 */
export class VariableFiles {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  save(variables: JobVariables): void {
    writeJsonFile(this.#pathOf(variables.job), variables, { makesFolder: true });
  }

  async saveDurably(variables: JobVariables): Promise<void> {
    mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
    await writeJsonFileAsync(this.#pathOf(variables.job), variables);

    await using folder = await openFile(this.#folder);
    await folder.sync();
  }

  /** Returns null if the job has no stored variables, or if they can't be read. */
  load(job: JobId): JobVariables | null {
    const read = readJsonFile(this.#pathOf(job), variablesSchema);
    return read.ok ? read.value : null;
  }

  remove(job: JobId): void {
    const path = this.#pathOf(job);
    // A crash during a write may have left the temporary file behind.
    for (const file of [path, temporaryOf(path)]) rmSync(file, { force: true });
  }

  jobs(): readonly JobId[] {
    const names = namesIn(this.#folder, UNREADABLE);
    return names.map((name) => name.replace(EXTENSIONS, '')).filter(isJobId);
  }

  #pathOf(job: JobId): string {
    return join(this.#folder, `${job}.json`);
  }
}
