// Finds and ends all processes that a command has started. "Tree" here means a process tree, not a
// project's copy.
import { groupIdOf } from '../protocol/groups.ts';
import {
  append,
  type AttemptKey,
  attemptName,
  isJobId,
  type Logger,
  tryOrWarn,
} from '../util/index.ts';
import { SERVER_MARKERS, VIEW_VARIABLE } from '../commands/rules/environment/server-tools.ts';
import { pause } from '../platform/pause.ts';
import { DEFAULT_TIMEOUTS } from '../protocol/timings.ts';
import type { ControlGroup } from './control-groups.ts';
import { isIdInUse } from '../platform/signals.ts';
import { lastPid, pidCount, PIDS_MIN } from '../platform/system/linux.ts';
import type { ProcessRow } from '../platform/system/system-interface.ts';
import { system } from '../platform/system/this-system.ts';
import { ifThere } from '../platform/if-there.ts';

export const COOKIE_NAME = 'MESHWORK_JOB_ID';
/**
 * Second and later attempts of a job also have this variable, since two attempts may run on nodes
 * of one machine.
 */
export const ATTEMPT_VARIABLE = 'MW_ATTEMPT';
/**
 * macOS hides the environment of Apple's own programs. So a command there also inherits this
 * descriptor, of a file that is named after its attempt. Scripts don't use descriptors above 9 by
 * themselves.
 */
export const MARK_DESCRIPTOR = 19;
/**
 * How long processes that outlive their command, as in `tee >(gzip)`, may write nothing before they
 * get SIGTERM.
 */
export const LEFTOVER_SETTLE_MS = 200;
/**
 * How long such processes may work on their piped input, as in `> >(sort)`, without writing
 * anything.
 */
export const LEFTOVER_COMPUTE_MS_MAX = 600_000;
export const LEFTOVER_GRACE_MS = 500;

const COOKIE = new RegExp(`\\0${COOKIE_NAME}=(\\w+)\\0`);
const POLL_MS_MIN = 4;
const POLL_MS_MAX = 100;
/** Reading a large process table is slow, so at most a fifth of the time is spent on it. */
const POLL_COST_FACTOR = 4;
const KILL_ROUNDS_MAX = 40;
const KILL_ROUND_MS = 25;
/** No machine can start PIDS_MIN processes within this time. */
const PIDS_MIN_MS = 1000;
const NEW_PIDS_ROUNDS_MAX = 20;

export interface JobTree extends AttemptKey {
  /** Pid, process group and session of the first process; null if only the cookie is known. */
  readonly leaderPid: number | null;
}

/**
 * The "cookie": variables that every child inherits, and by which the processes of an attempt are
 * found.
 */
export function cookieOf({ job, attempt }: AttemptKey): Readonly<Record<string, string>> {
  const cookie = { [COOKIE_NAME]: job };
  return attempt === 1 ? cookie : { ...cookie, [ATTEMPT_VARIABLE]: attemptName({ job, attempt }) };
}

export function carriesCookie(environment: string, { job, attempt }: AttemptKey): boolean {
  if (attempt > 1)
    return environment.includes(`\0${ATTEMPT_VARIABLE}=${attemptName({ job, attempt })}\0`);
  // In a group (batch items that travel as one job), each item has its own id in the cookie.
  const [, own = ''] = COOKIE.exec(environment) ?? [];
  const isOfJob = own === job || (isJobId(own) && groupIdOf(own) === job);
  return isOfJob && !environment.includes(`\0${ATTEMPT_VARIABLE}=${job}.`);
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
  const members = new Map<number, ProcessRow>();
  for (const row of table) {
    if (row.pid === process.pid || row.pid === 1) continue;
    const led =
      leaderPid !== null &&
      (row.pid === leaderPid || row.pgid === leaderPid || row.sid === leaderPid);
    if (led || known.get(row.pid) === row.startTag || isOurs(row)) members.set(row.pid, row);
  }
  const children = new Map<number, ProcessRow[]>();
  for (const row of table) append(children, row.ppid, row);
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
  if (!environment.includes(`\0${VIEW_VARIABLE}=`)) return false;
  const text = environment + system.commandLineOf(pid);
  return SERVER_MARKERS.some((sign) => text.includes(sign));
}

/**
 * Finds and ends the processes of one job. It remembers all it has seen, to reach children that
 * init has adopted.
 */
export class ProcessTree {
  readonly #tree: JobTree;
  readonly #log: Logger;
  readonly #group: ControlGroup | null;
  readonly #known = new Map<number, string>();
  #lastTable: readonly ProcessRow[] = [];

  constructor(tree: JobTree, group: ControlGroup | null, log: Logger) {
    this.#tree = tree;
    this.#group = group;
    this.#log = log;
  }

  /**
   * Finds the job's living processes. Reads every process of the machine, or only those from
   * `fromPid` to `toPid`.
   */
  async scan(fromPid?: number, toPid?: number): Promise<ProcessRow[]> {
    const grouped = new Set(this.#group?.pids());
    // The process table is read last, so that it is fresh when its processes get signals.
    const [environmentOf, marks] = await Promise.all([
      system.environments(),
      system.filesAt(MARK_DESCRIPTOR),
    ]);
    this.#lastTable = withRowsOf((await system.processes(fromPid, toPid)).rows, grouped);
    const isOurs = (row: ProcessRow): boolean =>
      grouped.has(row.pid) ||
      marks.get(row.pid)?.endsWith(`/${attemptName(this.#tree)}`) === true ||
      carriesCookie(environmentOf(row.pid), this.#tree);
    const found = membersOf(this.#lastTable, this.#tree.leaderPid, this.#known, isOurs);
    const isSpared = (row: ProcessRow): boolean =>
      row.sid !== this.#tree.leaderPid && isServerOfView(row.pid, environmentOf(row.pid));
    const spared = new Set(membersOf(found, null, new Map(), isSpared));
    for (const { pid } of spared) if (grouped.has(pid)) this.#group?.moveOut(pid);
    const members = found.filter((row) => !spared.has(row));
    for (const row of members) this.#known.set(row.pid, row.startTag);
    return members;
  }

  /**
   * Signals what the last `scan` found. A process group of only this job is signalled whole, so no
   * fork escapes.
   */
  signal(members: readonly ProcessRow[], signal: 'SIGTERM' | 'SIGCONT' | 'SIGKILL'): void {
    const ours = new Set(members.map((row) => row.pid));
    const foreign = new Set(
      this.#lastTable.filter((row) => !ours.has(row.pid)).map((row) => row.pgid),
    );
    const groups = new Set<number>();
    for (const row of members) {
      if (foreign.has(row.pgid) || row.pgid <= 1) this.#kill(row.pid, signal);
      else groups.add(row.pgid);
    }
    for (const pgid of groups) this.#kill(-pgid, signal);
  }

  /**
   * Waits until no process is left, at most `withinMs`, and sends `signals` to new ones. Time
   * during which this process was held up does not count, as the others may have been held up, too.
   * @returns the processes that are left
   */
  async waitUntilGone(
    first: readonly ProcessRow[],
    withinMs: number,
    signals: readonly ('SIGTERM' | 'SIGCONT')[],
  ): Promise<ProcessRow[]> {
    let members = [...first];
    let pollMs = POLL_MS_MIN;
    let waitedMs = 0;
    for (;;) {
      const startMs = performance.now();
      // Checks known processes first, which is cheap. The whole table is read only when they are
      // gone.
      const left = members.filter((row) => system.mayBeAlive(row));
      if (left.length === 0) {
        members = await this.scan();
        if (members.length === 0) return [];
        for (const signal of signals) this.signal(members, signal);
      } else members = left;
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
  async end(first: readonly ProcessRow[], graceMs: number): Promise<number> {
    this.signal(first, 'SIGTERM');
    this.signal(first, 'SIGCONT');
    let members = await this.waitUntilGone(first, graceMs, ['SIGTERM', 'SIGCONT']);
    for (let round = 0; members.length > 0 && round < KILL_ROUNDS_MAX; round++) {
      this.signal(members, 'SIGKILL');
      this.#group?.kill();
      await pause(KILL_ROUND_MS);
      members = await this.scan();
    }
    if (members.length > 0) {
      const pids = members.slice(0, 20).map((row) => row.pid);
      this.#log.error('processes of a job survive KILL', {
        job: this.#tree.job,
        pids: pids.join(' '),
      });
    }
    return members.length;
  }

  /**
   * Signals the leader's process group without searching for other processes. KILL also reaches the
   * control group.
   */
  signalGroup(signal: 'SIGINT' | 'SIGHUP' | 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): void {
    if (this.#tree.leaderPid !== null) this.#kill(-this.#tree.leaderPid, signal);
    if (signal === 'SIGKILL') this.#group?.kill();
  }

  #kill(target: number, signal: NodeJS.Signals): void {
    const kill = (): unknown => ifThere(() => process.kill(target, signal), ['ESRCH']);
    tryOrWarn(this.#log, 'cannot signal a process', { job: this.#tree.job, target, signal }, kill);
  }
}

/**
 * Finds processes that outlive their leader. Usually there are none, which a scan of the newest
 * pids shows quickly.
 */
export async function findLeftovers(
  processTree: Pick<ProcessTree, 'scan'>,
  leaderPid: number,
  ageMs: number,
): Promise<ProcessRow[]> {
  const first = isIdInUse(-leaderPid) ? await processTree.scan() : [];
  // Without /proc, a search for processes that left the process group is too slow to run after
  // every command.
  if (first.length > 0 || !system.hasProc) return first;
  let seen = leaderPid;
  for (let round = 0; round < NEW_PIDS_ROUNDS_MAX; round++) {
    const last = lastPid();
    if (last === null || last < seen || (ageMs >= PIDS_MIN_MS && ageMs >= wrapMs())) break;
    if (last === seen) return [];
    if ((await processTree.scan(seen + 1, last)).length > 0) {
      const members = await processTree.scan();
      if (members.length > 0) return members;
    }
    // A process may have started another one and ended, just before the scan reached it.
    seen = last;
  }
  return processTree.scan();
}

/** Pids can't wrap around within this time. */
const wrapMs = (): number => (PIDS_MIN_MS * pidCount()) / PIDS_MIN;

/**
 * Adds the rows of those `pids` that the table lacks, because it was read only for a range of pids.
 */
function withRowsOf(
  table: readonly ProcessRow[],
  pids: ReadonlySet<number>,
): readonly ProcessRow[] {
  const there = new Set(table.map((row) => row.pid));
  const more = [...pids].filter((pid) => !there.has(pid)).map((pid) => system.process(pid));
  return [...table, ...more.filter((row) => row !== null)];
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
  return survivors.reduce((sum, count) => sum + count, 0);
}
