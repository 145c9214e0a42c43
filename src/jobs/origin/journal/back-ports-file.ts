// Keeps the ports that lead back here for each attempt, so that the next daemon admits the same
// ones. They are not in the journal, since an earlier release would take such an entry for damaged.
import { join } from 'node:path';
import { z } from 'zod';
import type { ThisNode } from '../../../mesh/index.ts';
import { readJsonFile, writeJsonFile } from '../../../platform/files/json-file.ts';
import { type LeaseId, tryOrWarn } from '../../../util/index.ts';
import type { JobStore } from './job-store.ts';

/** By lease. Null stands for an attempt of a release up to 1.2.0, which noted no ports. */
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
    else if (read.value !== null) this.#ports = read.value;
    else this.#store(new Map(this.#leasesInUse.map((lease) => [lease, null])));
  }

  of(lease: LeaseId): readonly number[] | null {
    const ports = this.#ports[lease];
    return ports === undefined ? [] : ports;
  }

  /** Notes the ports of an attempt whose start is in the journal, and drops those of ended ones. */
  note(lease: LeaseId, ports: number[]): void {
    if (ports.length === 0) return;
    const inUse = new Set<string>(this.#leasesInUse);
    const others = Object.entries(this.#ports).filter(([other]) => inUse.has(other));
    this.#store(new Map(others).set(lease, ports));
  }

  get #leasesInUse(): LeaseId[] {
    return [...this.#options.store.open.values()].flatMap(({ place }) => place?.lease ?? []);
  }

  #store(ports: ReadonlyMap<string, number[] | null>): void {
    this.#ports = Object.fromEntries(ports);
    tryOrWarn(this.#options.log, 'the ports that lead back cannot be written', {}, () =>
      writeJsonFile(this.#path, this.#ports, { makesFolder: true }),
    );
  }
}
