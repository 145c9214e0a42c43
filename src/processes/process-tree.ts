// Finds and ends all processes that a command has started. "Tree" here means a process tree, not a
// project's copy.
import {
  append,
  type AttemptKey,
  attemptName,
  type Logger,
  totalOf,
  tryOrWarn,
} from '../util/index.ts';
import { SERVER_MARKERS, VIEW_VARIABLE } from '../commands/rules/environment/server-tools.ts';
import { pause } from '../platform/pause.ts';
import { DEFAULT_TIMEOUTS } from '../protocol/timings.ts';
import { carriesCookie, COOKIE_DESCRIPTOR, jobIn } from './attempt-cookie.ts';
import type { ControlGroup } from './control-group.ts';
import { lastPid } from '../platform/system/linux.ts';
import type { ProcessRow } from '../platform/system/system-interface.ts';
import { system } from '../platform/system/this-system.ts';
import { ifThere } from '../platform/files/if-there.ts';

const POLL_MS_MIN = 4;
const POLL_MS_MAX = 100;
/** Reading a large process table is slow, so at most a fifth of the time is spent on it. */
const POLL_COST_FACTOR = 4;
const KILL_ROUNDS_MAX = 40;
const KILL_ROUND_MS = 25;
const SURVIVORS_LOGGED_MAX = 20;
const NEW_PIDS_ROUNDS_MAX = 20;
/** How long a scan waits for a process to show its variables. Its `exec` may hang on a dead disk. */
const EXEC_MS_MAX = 2000;

export interface JobTree extends AttemptKey {
  /** Pid, process group and session of the first process; null if only the cookie is known. */
  readonly leaderPid: number | null;
}

/**
 * Finds a job's processes: those in the leader's process group or session, those that `isOurs`
 * recognises, those `known` from earlier (pid → start tag), and all descendants of these.
 */
export function membersOf(
  table: readonly ProcessRow[],
  leaderPid: number | null,
  known: ReadonlyMap<number, string>,
  isOurs: (row: ProcessRow) => boolean,
): ProcessRow[] {
  const isOfLeader = ({ pid, pgid, sid }: ProcessRow): boolean =>
    pid === leaderPid || pgid === leaderPid || sid === leaderPid;
  const roots = table
    .filter(({ pid }) => pid !== process.pid && pid !== 1)
    .filter((row) => isOfLeader(row) || known.get(row.pid) === row.startTag || isOurs(row));
  return withDescendants(roots, table);
}

export function withDescendants(
  roots: readonly ProcessRow[],
  table: readonly ProcessRow[],
): ProcessRow[] {
  const children = new Map<number, ProcessRow[]>();
  for (const row of table) append(children, row.ppid, row);

  const members = new Map(roots.map((row) => [row.pid, row]));
  // The loop also visits the members that it adds.
  for (const pid of members.keys()) {
    for (const child of children.get(pid) ?? [])
      if (child.pid !== process.pid) members.set(child.pid, child);
  }
  return [...members.values()];
}

/**
 * Whether this is a build server that all commands in a view share. It ends with the view, not with
 * a command.
 */
export function isServerOfView(pid: number, environment: string): boolean {
  return environment.includes(`\0${VIEW_VARIABLE}=`) && isBuildServer(pid, environment);
}

export function isBuildServer(pid: number, environment: string): boolean {
  const text = environment + system.commandLineOf(pid);
  return SERVER_MARKERS.some((sign) => text.includes(sign));
}

/** Podman gives one of these to each process that it starts to serve a container. */
const PODMAN_VARIABLES = ['\0_CONTAINERS_USERNS_CONFIGURED=', '\0_OCI_SYNCPIPE='];

const isOfPodman = (environment: string): boolean =>
  PODMAN_VARIABLES.some((variable) => environment.includes(variable));

interface Scan {
  readonly members: ProcessRow[];
  /** A process that may be of the job showed no variables at that moment. */
  readonly mayLackSome: boolean;
}

/**
 * Whether the process may belong to the job, which only its own variables can show. A scan waits
 * for the variables of no other process, since on a busy machine some program is always starting.
 */
function mayHaveLeftJob(
  { ppid, sid }: ProcessRow,
  attempt: AttemptKey,
  environmentOf: (pid: number) => string | null,
): boolean {
  // macOS tells no sessions, but gives each orphan to init.
  if (!system.hasProc) return ppid === 1;
  if (ppid === process.pid || sid <= 1) return false;
  // A session belongs to one job at most, so its leader's variables decide for all its processes.
  const ofLeader = environmentOf(sid) ?? '';
  return ofLeader === '' || carriesCookie(ofLeader, attempt);
}

/**
 * Finds and ends the processes of one job. It remembers all it has seen, to reach children that
 * init has adopted.
 */
export class ProcessTree {
  readonly #tree: JobTree;
  readonly #log: Logger;
  readonly #cgroup: ControlGroup | null;
  /** The start tag of each process that a scan has found, by its pid. */
  readonly #knownStartTags = new Map<number, string>();
  #lastTable: readonly ProcessRow[] = [];

  constructor(tree: JobTree, cgroup: ControlGroup | null, log: Logger) {
    this.#tree = tree;
    this.#cgroup = cgroup;
    this.#log = log;
  }

  /** Finds the job's living processes among all of the machine. */
  async scan(): Promise<ProcessRow[]> {
    const newestPid = lastPid();
    const members = await this.#scanUntilCertain();
    if (members.length > 0 || newestPid === null) return members;
    return (await this.scanAfter(newestPid)) ?? this.#scanUntilCertain();
  }

  /**
   * Like `scan`, if the job has no process up to this pid. It is quick if no later pid is in use.
   * @returns null if the pids don't tell which processes are later
   */
  async scanAfter(pid: number): Promise<ProcessRow[] | null> {
    let checkedPid = pid;
    for (let round = 0; round < NEW_PIDS_ROUNDS_MAX; round++) {
      const newestPid = lastPid();
      if (newestPid === null || newestPid < checkedPid) return null;
      if (newestPid === checkedPid) return [];

      const amongNewest = await this.#scanUntilCertain(checkedPid + 1, newestPid);
      const members = amongNewest.length > 0 ? await this.#scanUntilCertain() : [];
      if (members.length > 0) return members;
      // A process may have started another one and ended, just before the scan reached it.
      checkedPid = newestPid;
    }
    return null;
  }

  /**
   * A job without processes counts as over, so an empty scan is repeated if it may have missed one.
   */
  async #scanUntilCertain(fromPid?: number, toPid?: number): Promise<ProcessRow[]> {
    const untilMs = performance.now() + EXEC_MS_MAX;
    for (let pollMs = 1; ; pollMs = Math.min(pollMs * 2, POLL_MS_MAX)) {
      const { members, mayLackSome } = await this.#scanOnce(fromPid, toPid);
      if (members.length > 0 || !mayLackSome || performance.now() >= untilMs) return members;
      await pause(pollMs);
    }
  }

  /** Reads every process of the machine, or only those from `fromPid` to `toPid`. */
  async #scanOnce(fromPid?: number, toPid?: number): Promise<Scan> {
    const inCgroup = new Set(this.#cgroup?.pids());
    // The process table is read last, so that it is fresh when its processes get signals.
    const [environmentOf, cookieFiles] = await Promise.all([
      system.environments(),
      system.filesAt(COOKIE_DESCRIPTOR),
    ]);
    const { rows } = await system.processes(fromPid, toPid);
    this.#lastTable = withRowsOf(rows, inCgroup);

    const unread: ProcessRow[] = [];
    const isOurs = (row: ProcessRow): boolean => {
      if (inCgroup.has(row.pid)) return true;
      if (cookieFiles.get(row.pid)?.endsWith(`/${attemptName(this.#tree)}`) === true) return true;
      const environment = environmentOf(row.pid);
      if (environment === null) unread.push(row);
      return carriesCookie(environment ?? '', this.#tree);
    };
    const found = membersOf(this.#lastTable, this.#tree.leaderPid, this.#knownStartTags, isOurs);

    const servers = this.#serversAmong(found, (pid) => environmentOf(pid) ?? '');
    for (const { pid } of servers) if (inCgroup.has(pid)) this.#cgroup?.moveOut(pid);

    const members = found.filter((row) => !servers.has(row));
    for (const row of members) this.#knownStartTags.set(row.pid, row.startTag);
    const mayLackSome = unread.some((row) => mayHaveLeftJob(row, this.#tree, environmentOf));
    return { members, mayLackSome };
  }

  /**
   * The processes that outlive the job, with their children: the build servers of its view, and
   * those that podman has left to serve a container, which end with that container.
   */
  #serversAmong(
    found: readonly ProcessRow[],
    environmentOf: (pid: number) => string,
  ): ReadonlySet<ProcessRow> {
    const { leaderPid } = this.#tree;
    const pids = new Set(found.map(({ pid }) => pid));
    const isServer = ({ pid, ppid, pgid, sid }: ProcessRow): boolean => {
      const isDetached = pgid !== leaderPid && !pids.has(ppid);
      if (isDetached && isOfPodman(environmentOf(pid))) return true;
      return sid !== leaderPid && isServerOfView(pid, environmentOf(pid));
    };
    return new Set(membersOf(found, null, new Map(), isServer));
  }

  /**
   * Signals what the last `scan` found. A process group of only this job is signalled whole, so no
   * fork escapes.
   */
  signal(members: readonly ProcessRow[], signal: 'SIGTERM' | 'SIGCONT' | 'SIGKILL'): void {
    const ours = new Set(members.map((row) => row.pid));
    const strangers = this.#lastTable.filter((row) => !ours.has(row.pid));
    const groupsWithStrangers = new Set(strangers.map((row) => row.pgid));

    const ownGroups = new Set<number>();
    for (const { pid, pgid } of members) {
      if (groupsWithStrangers.has(pgid) || pgid <= 1) this.#sendSignal(pid, signal);
      else ownGroups.add(pgid);
    }
    for (const pgid of ownGroups) this.#sendSignal(-pgid, signal);
  }

  /**
   * Waits until no process is left, at most `withinMs`, and sends `signals` to new ones. Time
   * during which this process was held up does not count, as the others may have been held up, too.
   * @returns the processes that are left
   */
  async waitUntilGone(
    scanned: readonly ProcessRow[],
    withinMs: number,
    signals: readonly ('SIGTERM' | 'SIGCONT')[],
  ): Promise<ProcessRow[]> {
    let members = [...scanned];
    let pollMs = POLL_MS_MIN;
    let waitedMs = 0;
    for (;;) {
      const startMs = performance.now();
      // Checks known processes first, which is cheap. The whole table is read only when they are
      // gone.
      members = members.filter((row) => system.mayBeAlive(row));
      if (members.length === 0) {
        members = await this.scan();
        if (members.length === 0) return [];
        for (const signal of signals) this.signal(members, signal);
      }
      if (waitedMs >= withinMs) return this.scan();

      const costMs = performance.now() - startMs;
      const pauseMs = Math.min(Math.max(pollMs, costMs * POLL_COST_FACTOR), withinMs - waitedMs);
      await pause(pauseMs);
      waitedMs += costMs + pauseMs;
      pollMs = Math.min(pollMs * 2, POLL_MS_MAX);
    }
  }

  /**
   * Sends TERM, and CONT to wake stopped processes; after `graceMs` KILL.
   * @returns number of survivors
   */
  async end(scanned: readonly ProcessRow[], graceMs: number): Promise<number> {
    this.signal(scanned, 'SIGTERM');
    this.signal(scanned, 'SIGCONT');
    let members = await this.waitUntilGone(scanned, graceMs, ['SIGTERM', 'SIGCONT']);

    for (let round = 0; members.length > 0 && round < KILL_ROUNDS_MAX; round++) {
      this.signal(members, 'SIGKILL');
      this.#cgroup?.kill();
      await pause(KILL_ROUND_MS);
      members = await this.scan();
    }

    if (members.length > 0) this.#logSurvivors(members);
    return members.length;
  }

  #logSurvivors(survivors: readonly ProcessRow[]): void {
    const pids = survivors.slice(0, SURVIVORS_LOGGED_MAX).map((row) => row.pid);
    this.#log.error('processes of a job survive KILL', {
      job: this.#tree.job,
      pids: pids.join(' '),
    });
  }

  /**
   * Signals the leader's process group without searching for other processes. KILL also reaches the
   * control group.
   */
  signalGroup(signal: 'SIGINT' | 'SIGHUP' | 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): void {
    if (this.#tree.leaderPid !== null) this.#sendSignal(-this.#tree.leaderPid, signal);
    if (signal === 'SIGKILL') this.#cgroup?.kill();
  }

  #sendSignal(target: number, signal: NodeJS.Signals): void {
    const kill = (): unknown => ifThere(() => process.kill(target, signal), ['ESRCH']);
    tryOrWarn(this.#log, 'cannot signal a process', { job: this.#tree.job, target, signal }, kill);
  }
}

/**
 * Adds the rows of those `pids` that the table lacks, because it was read only for a range of pids.
 */
function withRowsOf(
  table: readonly ProcessRow[],
  pids: ReadonlySet<number>,
): readonly ProcessRow[] {
  const listed = new Set(table.map((row) => row.pid));
  const more = [...pids].filter((pid) => !listed.has(pid)).map((pid) => system.process(pid));
  return [...table, ...more.filter((row) => row !== null)];
}

/** Finds a living process whose cookie names one of these jobs, other than a helper of podman. */
export async function findProcessOf(jobs: ReadonlySet<string>): Promise<ProcessRow | undefined> {
  const environmentOf = await system.environments();
  const { rows } = await system.processes();
  return rows.find(({ pid }) => {
    const environment = environmentOf(pid) ?? '';
    return jobs.has(jobIn(environment)) && !isOfPodman(environment);
  });
}

/**
 * Ends what a dead runner left, found by cookies and control groups.
 * @returns how many processes survived KILL
 */
export async function killTrees(
  attempts: readonly AttemptKey[],
  groups: ReadonlyMap<string, ControlGroup>,
  log: Logger,
  stopGraceMs = DEFAULT_TIMEOUTS.stopGraceMs,
): Promise<number> {
  const survivors = await Promise.all(
    attempts.map(async ({ job, attempt }) => {
      const group = groups.get(attemptName({ job, attempt })) ?? null;
      const processTree = new ProcessTree({ job, attempt, leaderPid: null }, group, log);
      const members = await processTree.scan();
      const count = members.length === 0 ? 0 : await processTree.end(members, stopGraceMs);
      await group?.remove();
      return count;
    }),
  );
  return totalOf(survivors);
}
