// Turns the change packs that protocols 1 and 2 have left in MESHWORK_HOME into plain files.
//
// Nothing happens at a start. A pack is unpacked when somebody asks for it, and stays where it was
// until the daemon has run for a while, since a failed upgrade goes back to a release that needs it.
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { z } from 'zod';
import { namesIn, NO_ACCESS } from '../../platform/files/if-there.ts';
import { readJsonFile } from '../../platform/files/json-file.ts';
import { flushPath } from '../../platform/files/replace-file.ts';
import { HOUR_MS, isJobId, type JobId, KeyedQueue, messageOf } from '../../util/index.ts';
import { DAMAGE_FILE, unpack } from './unpack.ts';

/** By then, the proof of an upgrade is long over. */
const PACKS_KEPT_MS = HOUR_MS;
/** These folders repeat what projects and packs hold, and nothing reads them. */
const UNUSED_FOLDERS = ['mirrors', 'scan', 'sent', 'sent-content', 'store'];
const ATTEMPT_NAME = /^(\w+)\.\d+$/;

/** What an origin noted of a job that it had sent. `home` is set once the changes have arrived. */
const sentJobSchema = z.object({
  node_name: z.string(),
  returns: z.boolean(),
  home: z.unknown().optional(),
});

/** A pack with this mark is not unpacked again, so that its folder may be deleted. */
const markOf = (pack: string): string => `${pack}.unpacked`;

export class PackedChanges {
  readonly #workspaces: string;
  /** Has `JOB.json` for each job that this node has sent, and the packs that it has fetched. */
  readonly #sent: string;
  readonly #unpacked: string;
  readonly #turns = new KeyedQueue();

  constructor(workspaces: string) {
    this.#workspaces = workspaces;
    this.#sent = join(workspaces, 'changes');
    this.#unpacked = join(workspaces, 'unpacked-changes');
  }

  /** Says where a job's packed changes are, here or on its node; nothing if it has none. */
  async noticesOn(job: JobId): Promise<string[]> {
    const here = await this.notices(job);
    const sent = this.#awaited(job);
    if (here.length > 0 || sent === null) return here;
    return [
      `job ${job} was sent by an early release, so what it changed has stayed on ${sent.node_name}: \`meshwork workspaces\` there shows where`,
    ];
  }

  /** Unpacks the packs of this job, or of all, and says for each where its changes are. */
  async notices(job?: JobId): Promise<string[]> {
    const isAsked = (name: string): boolean => job === undefined || name.startsWith(`${job}.`);
    const failures = await this.#unpack(this.#packs().filter((pack) => isAsked(basename(pack))));
    const names = namesIn(this.#unpacked, NO_ACCESS).filter(isAsked);
    return [...failures, ...names.flatMap((name) => this.#noticeOf(name) ?? [])];
  }

  /** Removes the packs that are unpacked, and what else only those protocols used. */
  async sweep(uptimeMs: number): Promise<void> {
    if (uptimeMs < PACKS_KEPT_MS) return;
    const packs = this.#packs();
    await this.#unpack(packs);
    for (const pack of packs.filter((one) => existsSync(markOf(one)))) {
      // The note of the job goes first, or it would say that the changes are on the other node.
      await rm(pack.replace(/(\.\d+)?\.pack$/, '.json'), { force: true });
      await rm(pack);
      await rm(markOf(pack));
    }
    for (const name of UNUSED_FOLDERS)
      await rm(join(this.#workspaces, name), { recursive: true, force: true });
  }

  #awaited(job: JobId): z.infer<typeof sentJobSchema> | null {
    const read = readJsonFile(join(this.#sent, `${job}.json`), sentJobSchema);
    const sent = read.ok ? read.value : null;
    return sent?.returns === true && sent.home === undefined ? sent : null;
  }

  /** The packs that this node has fetched, and those that it keeps for each other node. */
  #packs(): string[] {
    const pathsIn = (folder: string): string[] =>
      namesIn(folder, NO_ACCESS).map((name) => join(folder, name));
    const forOthers = pathsIn(join(this.#workspaces, 'changes-for'));
    return [this.#sent, ...forOthers].flatMap(pathsIn).filter((path) => path.endsWith('.pack'));
  }

  /** @returns a notice for each pack that has to be tried again */
  async #unpack(packs: readonly string[]): Promise<string[]> {
    const failures: string[] = [];
    for (const pack of packs) {
      try {
        await this.#turns.run(pack, () => this.#unpackOnce(pack));
      } catch (error) {
        failures.push(`the changes of a job in ${pack} cannot be unpacked: ${messageOf(error)}`);
      }
    }
    return failures;
  }

  async #unpackOnce(pack: string): Promise<void> {
    if (existsSync(markOf(pack)) || !existsSync(pack)) return;
    const folder = join(this.#unpacked, basename(pack, '.pack'));
    if (!existsSync(folder)) await unpack(pack, folder);
    flushPath(this.#unpacked);
    await writeFile(markOf(pack), '');
  }

  #noticeOf(name: string): string | null {
    const job = ATTEMPT_NAME.exec(name)?.[1] ?? '';
    if (!isJobId(job)) return null;

    const folder = join(this.#unpacked, name);
    const damage = existsSync(join(folder, DAMAGE_FILE))
      ? `, except what ${DAMAGE_FILE} lists`
      : '';
    return `what an early release held of job ${job} is in ${folder} as plain files${damage}: copy what you need, then delete that folder`;
  }
}
