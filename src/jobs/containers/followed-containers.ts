// Keeps a background job running for each set of containers that a command has left on another
// node. That job, the follower, runs `docker wait`. It is live, so files move both ways, and the
// containers' ports are its own.
//
// A record lasts for as long as its containers run, and a follower only for as long as it can: one
// that `down`, a reboot or an upgrade has ended is replaced. Only the user's `cancel` of a follower
// stops containers, by making the next one run `docker stop`.
import { join } from 'node:path';
import { z } from 'zod';
import type { ThisNode } from '../../mesh/index.ts';
import { readJsonFile, writeJsonFile } from '../../platform/files/json-file.ts';
import { containerIdSchema, engineSchema } from '../../protocol/jobs/containers.ts';
import { type JobSpec, jobSpecSchema, syncSpecSchema } from '../../protocol/jobs/job-spec.ts';
import { jobIdSchema } from '../../protocol/jobs/jobs.ts';
import { nodeIdSchema } from '../../protocol/mesh/trust.ts';
import { DAY_MS, type JobId, type NodeId, RecentMap, tryOrWarn } from '../../util/index.ts';
import { namesOfContainers } from '../rules/containers.ts';

/** A follower outlasts a node that is out of reach for this long. Timers end at 24 days. */
export const FOLLOWER_WAIT_MS = 20 * DAY_MS;
/** The pause before a follower is replaced doubles with each that has failed or ended at once. */
const PAUSE_MS_MIN = 250;
const PAUSE_MS_MAX = 300_000;
const LASTED_MS_MIN = 10_000;
/** After so many followers in a row that could learn nothing, which takes an hour, none follows. */
const FAILURES_MAX = 22;
const TREES_MAX = 1024;

const followedSchema = z.object({
  node: nodeIdSchema,
  engine: engineSchema,
  containers: z.array(z.object({ id: containerIdSchema, name: z.string() })),
  /** Null if no files move. */
  project: z.object({ root: z.string(), sync: syncSpecSchema }).nullable(),
  ports: jobSpecSchema.shape.ports,
  verb: z.enum(['wait', 'stop']),
  /** The latest follower; null before the first. */
  job: jobIdSchema.nullable(),
});
export type Followed = z.infer<typeof followedSchema>;

interface Tracked extends Followed {
  /** How many followers in a row have failed or ended at once. */
  shortRuns: number;
  /** How many in a row have learned nothing of the containers. */
  failures: number;
  timer?: NodeJS.Timeout;
}

interface FollowingNode extends Pick<ThisNode, 'home' | 'log' | 'link' | 'mesh'> {
  readonly isNewCopy?: boolean;
  readonly isOpen: (job: JobId) => boolean;
  readonly submit: (spec: JobSpec) => JobId;
}

export class FollowedContainers {
  readonly #node: FollowingNode;
  readonly #path: string;
  readonly #records = new Set<Tracked>();
  readonly #isInDoubt = new RecentMap<string, boolean>(TREES_MAX);
  /** False until the jobs of an earlier daemon are known, and once this daemon goes down. */
  #maySubmit = false;

  /** If the file is damaged, the next container command of each project finds its containers. */
  constructor(node: FollowingNode) {
    this.#node = node;
    this.#path = join(node.home.jobs, 'containers.json');
    // The containers of a copied home belong to the original.
    if (node.isNewCopy === true) this.#write();

    const read = readJsonFile(this.#path, z.array(followedSchema));
    if (!read.ok) node.log.warn('the record of containers is lost', { error: read.error.what });
    for (const followed of (read.ok && read.value) || [])
      this.#records.add({ ...followed, shortRuns: 0, failures: 0 });
  }

  get all(): readonly Followed[] {
    return [...this.#records];
  }

  has(container: string): boolean {
    return this.all.some(({ containers }) => containers.some(({ id }) => id === container));
  }

  /** Undefined if the job is no follower. */
  of(job: JobId): Followed | undefined {
    return this.#trackedBy(job);
  }

  /**
   * Whether a container may write into the project's tree on that node, even while no job runs.
   * Undefined if this daemon has never asked.
   */
  mayWriteInto(node: NodeId, root: string): boolean | undefined {
    const isFollowed = this.all.some((one) => one.node === node && one.project?.root === root);
    return isFollowed || this.#isInDoubt.get(`${node} ${root}`);
  }

  /** A tree's containers are in doubt from a question about them until its answer. */
  noteDoubt(node: NodeId, root: string, isInDoubt: boolean): void {
    this.#isInDoubt.set(`${node} ${root}`, isInDoubt);
  }

  start(): void {
    this.#maySubmit = true;
    for (const tracked of this.#records) this.#ensureFollower(tracked);
  }

  stop(): void {
    this.#maySubmit = false;
  }

  linkUp(node: NodeId): void {
    for (const tracked of this.#records) if (tracked.node === node) this.#ensureFollower(tracked);
  }

  /** @returns the follower; null if none can be submitted now */
  add(followed: Omit<Followed, 'verb' | 'job'>): JobId | null {
    const tracked: Tracked = { ...followed, verb: 'wait', job: null, shortRuns: 0, failures: 0 };
    this.#records.add(tracked);
    this.#write();
    return this.#ensureFollower(tracked);
  }

  /**
   * Ends the pauses of a node's followers, since its engine answers again. Of the containers that it
   * has listed, those without a follower are forgotten, so that they are followed like new ones.
   */
  noteAnswer(node: NodeId, listed: readonly string[]): void {
    for (const tracked of this.#records) {
      if (tracked.node !== node) continue;
      tracked.shortRuns = 0;
      if (tracked.job === null && tracked.verb === 'wait')
        tracked.containers = tracked.containers.filter(({ id }) => !listed.includes(id));
      if (tracked.containers.length === 0) this.#remove(tracked);
      else this.#ensureFollower(tracked);
    }
  }

  /** Notes that the user has cancelled a job. The containers of a follower are to stop then. */
  noteCancelled(job: JobId): void {
    const tracked = this.#trackedBy(job);
    if (tracked === undefined) return;
    tracked.verb = 'stop';
    tracked.shortRuns = 0;
    this.#write();
  }

  /**
   * Replaces a follower whose command has ended, unless its containers are gone.
   * @param running the ids of those that still run; null if that is unknown
   * @returns the next follower, if it was submitted at once
   */
  replace(job: JobId, running: readonly string[] | null, ranMs: number): JobId | null {
    const tracked = this.#trackedBy(job);
    if (tracked === undefined) return null;

    tracked.job = null;
    tracked.containers = tracked.containers.filter(({ id }) => running?.includes(id) ?? true);
    tracked.failures = running === null ? tracked.failures + 1 : 0;
    tracked.shortRuns = ranMs < LASTED_MS_MIN ? tracked.shortRuns + 1 : 0;
    if (tracked.containers.length === 0 || tracked.failures >= FAILURES_MAX) {
      this.#remove(tracked);
      return null;
    }

    this.#write();
    if (tracked.shortRuns <= 1) return this.#ensureFollower(tracked);
    const pauseMs = Math.min(PAUSE_MS_MIN * 2 ** tracked.shortRuns, PAUSE_MS_MAX);
    tracked.timer = setTimeout(() => this.#ensureFollower(tracked), pauseMs).unref();
    return null;
  }

  #trackedBy(job: JobId): Tracked | undefined {
    return this.#records.values().find((tracked) => tracked.job === job);
  }

  #ensureFollower(tracked: Tracked): JobId | null {
    const { link, mesh, isOpen, submit } = this.#node;
    clearTimeout(tracked.timer);
    if (tracked.job !== null && isOpen(tracked.job)) return tracked.job;
    if (!this.#maySubmit) return null;

    if (!mesh().trust.members.has(tracked.node)) this.#remove(tracked);
    if (link(tracked.node) === null) return null;

    tracked.job = submit(followerSpecOf(tracked));
    this.#write();
    return tracked.job;
  }

  #remove(tracked: Tracked): void {
    clearTimeout(tracked.timer);
    this.#records.delete(tracked);
    this.#write();
  }

  #write(): void {
    const stored = [...this.#records].map((tracked) => followedSchema.parse(tracked));
    tryOrWarn(this.#node.log, 'the record of containers cannot be written', {}, () =>
      writeJsonFile(this.#path, stored, { makesFolder: true }),
    );
  }
}

function followerSpecOf({ node, engine, containers, project, ports, verb }: Followed): JobSpec {
  const names = namesOfContainers(containers);
  // Containers must stop even if their project is gone.
  const synced = verb === 'wait' ? project : null;
  return {
    command: { kind: 'argv', argv: [engine, verb, ...containers.map(({ id }) => id)] },
    serves: verb === 'wait' ? `containers: ${names}` : `${engine} stop ${names}`,
    target: { kind: 'node', node },
    cwd: synced?.root ?? '/',
    sync: synced && { ...synced.sync, outputs: [], live: true },
    in_home: true,
    ports: verb === 'wait' ? ports : 'none',
    durable: true,
    submitter: 'containers',
    ...PLAIN_JOB,
  };
}

const PLAIN_JOB = {
  env: {},
  umask: 0o022,
  requires: { os: null, arch: null, capabilities: [], cpus: null, memory_bytes: null },
  timeout_ms: null,
  stdin: false,
  merge: false,
  terminal: null,
  retries: 0,
  idempotent: false,
  priority: 0,
  avoid: [],
} satisfies Partial<JobSpec>;
