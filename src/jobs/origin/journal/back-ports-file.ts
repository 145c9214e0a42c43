// Keeps the ports that lead back here for each attempt, so that the next daemon admits the same
// ones.
import { join } from 'node:path';
import { z } from 'zod';
import type { ThisNode } from '../../../mesh/index.ts';
import { readJsonFile, writeJsonFile } from '../../../platform/files/json-file.ts';
import { type LeaseId, tryOrWarn } from '../../../util/index.ts';
import type { JobStore } from './job-store.ts';

/** By lease. A stored null means that no ports are known. */
const backPortsSchema = z.record(z.string(), z.array(z.int()).nullable());

type Options = Pick<ThisNode, 'home' | 'log'> & { readonly store: Pick<JobStore, 'open'> };

export class BackPortsFile {
  readonly #options: Options;
  readonly #path: string;
  #ports: z.infer<typeof backPortsSchema> = {};

  /** If the file is damaged, no port leads back for the attempts of an earlier daemon. */
  constructor(options: Options) {
    this.#options = options;
    this.#path = join(options.home.jobs, 'back-ports.json');

    const read = readJsonFile(this.#path, backPortsSchema);
    if (!read.ok) options.log.warn('the ports that led back are lost', { error: read.error.what });
    else this.#ports = read.value ?? {};
  }

  of(lease: LeaseId): readonly number[] {
    return this.#ports[lease] ?? [];
  }

  /** Notes the ports of an attempt whose start is in the journal, and drops those of ended ones. */
  note(lease: LeaseId, ports: number[]): void {
    if (ports.length === 0) return;

    const openJobs = [...this.#options.store.open.values()];
    const inUse = new Set<string>(openJobs.flatMap(({ place }) => place?.lease ?? []));
    const others = Object.entries(this.#ports).filter(([other]) => inUse.has(other));
    this.#ports = { ...Object.fromEntries(others), [lease]: ports };
    tryOrWarn(this.#options.log, 'the ports that lead back cannot be written', {}, () =>
      writeJsonFile(this.#path, this.#ports, { makesFolder: true }),
    );
  }
}
