import { carriesCookie, isServerOfView, type JobTree, membersOf } from '../processes/index.ts';
import { type AttemptKey, attemptName } from '../util/index.ts';
import type { Listener } from '../platform/system/system-interface.ts';
import { system } from '../platform/system/this-system.ts';
import { nowMs } from '../platform/machine-loop.ts';
import type { LoopbackHost } from './loopback.ts';

/**
 * Processes are scanned only if `system.listenersFingerprint` has changed or a job is new. That
 * counts sockets, so it misses a server that starts just as another program's socket closes.
 * Therefore a scan runs anyway, after a time that doubles within these bounds while all looks alike.
 */
const AGE_MS_MIN = 5000;
const AGE_MS_MAX = 30_000;
/**
 * Searches are slow, so each is followed by a pause of this many times its duration, up to
 * PAUSE_MS_MAX.
 */
const SCAN_COST_FACTOR = 20;
const PAUSE_MS_MAX = 1000;
/**
 * The ports of sccache and adb are never forwarded: clients would assume a local server and send it
 * local paths.
 */
const NEVER_OPENED = [4226, 5037];

/** A server that listens on all IPv6 addresses usually accepts IPv4 connections, too. */
const REACHED_AT: Readonly<Record<Listener['on'], readonly LoopbackHost[]>> = {
  ipv4: ['127.0.0.1'],
  ipv6: ['::1'],
  both: ['::1', '127.0.0.1'],
};

type Ports = ReadonlyMap<number, readonly LoopbackHost[]>;

export class JobListeners {
  readonly #running: () => readonly JobTree[];
  #found = new Map<string, Ports>();
  /** The pids of the processes that listened at the last search. */
  #serverPids: readonly number[] = [];
  #last = { fingerprint: '', endMs: Number.NEGATIVE_INFINITY, tookMs: 0 };
  #nextAgeMs = AGE_MS_MIN;
  #scanning: Promise<void> | null = null;

  constructor(running: () => readonly JobTree[]) {
    this.#running = running;
  }

  /**
   * The ports that the last `refresh` has found, each with the addresses at which it is reached.
   */
  of(attempt: AttemptKey): Ports {
    return this.#found.get(attemptName(attempt)) ?? new Map();
  }

  /** Scans again if something may have changed. Rejects if the system does not answer. */
  refresh(): Promise<void> {
    return (this.#scanning ??= this.#scanIfDue().finally(() => (this.#scanning = null)));
  }

  async #scanIfDue(): Promise<void> {
    const ageMs = nowMs() - this.#last.endMs;
    if (ageMs < Math.min(PAUSE_MS_MAX, this.#last.tookMs * SCAN_COST_FACTOR)) return;

    const fingerprint = await system.listenersFingerprint(this.#serverPids);
    const looksUnchanged = fingerprint !== '' && fingerprint === this.#last.fingerprint;
    const hasNewJob = this.#running().some((tree) => !this.#found.has(attemptName(tree)));
    const isRoutine = looksUnchanged && !hasNewJob;
    if (isRoutine && ageMs < this.#nextAgeMs) return;
    this.#nextAgeMs = isRoutine ? Math.min(2 * this.#nextAgeMs, AGE_MS_MAX) : AGE_MS_MIN;

    const startMs = nowMs();
    const found = await searchListeners(this.#running());
    this.#found = new Map(
      found.map(({ tree, listeners }) => [attemptName(tree), portsOf(listeners)]),
    );
    this.#serverPids = [
      ...new Set(found.flatMap(({ listeners }) => listeners.map(({ pid }) => pid))),
    ];
    this.#last = { fingerprint, endMs: nowMs(), tookMs: nowMs() - startMs };
  }
}

export async function searchListeners(
  trees: readonly JobTree[],
): Promise<{ readonly tree: JobTree; readonly listeners: readonly Listener[] }[]> {
  const [{ rows }, environmentOf] = await Promise.all([system.processes(), system.environments()]);
  const environments = new Map(rows.map(({ pid }) => [pid, environmentOf(pid)]));
  const withPids = trees.map((tree) => {
    const members = membersOf(rows, tree.leaderPid, new Map(), ({ pid }) =>
      carriesCookie(environments.get(pid) ?? '', tree),
    );
    return { tree, pids: members.map(({ pid }) => pid) };
  });

  const listeners = await system.listenersOf(withPids.flatMap(({ pids }) => pids));
  const mayBeOpened = listeners.filter(
    ({ pid, port }) =>
      !NEVER_OPENED.includes(port) && !isServerOfView(pid, environments.get(pid) ?? ''),
  );
  return withPids.map(({ tree, pids }) => ({
    tree,
    listeners: mayBeOpened.filter(({ pid }) => pids.includes(pid)),
  }));
}

function portsOf(listeners: readonly Listener[]): Ports {
  const ports = new Map<number, readonly LoopbackHost[]>();
  for (const { port, on } of listeners.toSorted((one, other) => one.port - other.port))
    ports.set(port, [...new Set([...(ports.get(port) ?? []), ...REACHED_AT[on]])]);
  return ports;
}
