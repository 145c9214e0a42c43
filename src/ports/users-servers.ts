// Decides which listening ports of this machine are servers of the user's. Only those lead back,
// keep a command here, or are named as missed. Leading back a test's own port would take it from
// the same test on the other node.
import { relative } from 'node:path';
import { readScripts } from '../commands/index.ts';
import { classify } from '../commands/rules/classify.ts';
import type { MachineLists } from '../commands/rules/classes/class-lists.ts';
import { repositoryAt } from '../platform/files/repository.ts';
import { realPathOf, SmallFileReader } from '../platform/files/small-file-reader.ts';
import type { JobSpec } from '../protocol/jobs/job-spec.ts';
import type { JobId } from '../util/index.ts';
import type { Holder, PortHolders } from './port-holders.ts';
import { hasPrivatePorts, type JobWithPort } from './rules/private-ports.ts';

/** What a node knows of an unfinished job, whichever node has submitted it. */
export interface KnownJob extends Pick<JobWithPort, 'isSlotless' | 'isInBatch'> {
  /** As lists of jobs show it. */
  readonly command: string;
  readonly cwd: string;
}

/** A job that names ports. It need not have been submitted: `explain` asks, too. */
interface AskingJob {
  readonly job: JobId;
  readonly spec: Pick<JobSpec, 'command' | 'cwd'>;
}

export interface UsersServersOptions {
  readonly machineLists: MachineLists;
  /** Null if the job has ended. */
  readonly knownJob: (job: JobId) => KnownJob | null;
  readonly shownCommand: (command: JobSpec['command']) => string;
  /** The jobs within which this one was submitted. */
  readonly ancestorsOf: (job: JobId) => readonly JobId[];
}

export class UsersServers {
  readonly #options: UsersServersOptions;
  readonly #holders: Pick<PortHolders, 'of'>;

  constructor(options: UsersServersOptions, holders: Pick<PortHolders, 'of'>) {
    this.#options = options;
    this.#holders = holders;
  }

  /** Those of the ports at which a server for this job listens. Rejects if the system does not answer. */
  async among(ports: readonly number[], asking: AskingJob): Promise<ReadonlySet<number>> {
    const servers = new Set<number>();
    if (ports.length === 0) return servers;

    for (const [port, holder] of await this.#holders.of(ports))
      if (await this.#isServer(holder, asking)) servers.add(port);
    return servers;
  }

  async #isServer(holder: Holder, asking: AskingJob): Promise<boolean> {
    if (holder.kind === 'no job') return true;

    // A script may start a server, and then have other nodes run the tests against it.
    const ancestors = this.#options.ancestorsOf(asking.job);
    if (holder.jobs.some((job) => ancestors.includes(job))) return true;
    if (holder.kind === 'way back') return false;

    const verdicts = await Promise.all(holder.jobs.map((job) => this.#offersServers(job, asking)));
    return verdicts.includes(true);
  }

  async #offersServers(job: JobId, { spec }: AskingJob): Promise<boolean> {
    const { machineLists, knownJob, shownCommand } = this.#options;
    const holdingJob = knownJob(job);
    if (holdingJob === null) return false;

    const reader = new SmallFileReader();
    const scripts = new Map(Object.entries(await readScripts(holdingJob.cwd, reader)));
    const classified = classify(
      { kind: 'line', line: holdingJob.command },
      { lists: machineLists, scripts: (name) => scripts.get(name) ?? null },
    );
    const isTwin =
      holdingJob.command === shownCommand(spec.command) &&
      (await placeOf(holdingJob.cwd, reader)) === (await placeOf(spec.cwd, reader));
    return !hasPrivatePorts({ ...holdingJob, classified, isTwin });
  }
}

/** Names a folder so that it has the same name in all work trees of its repository. */
async function placeOf(cwd: string, reader: SmallFileReader): Promise<string> {
  const folder = await realPathOf(cwd);
  const repository = await repositoryAt(folder, reader);
  if (repository === null) return folder;
  return `${await realPathOf(repository.shared)}\0${relative(repository.workTreeRoot, folder)}`;
}
