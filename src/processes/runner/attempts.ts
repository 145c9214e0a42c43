import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { RUNNER_JOBS_FOLDER } from '../../platform/storage/kept-output.ts';
import type { ControlGroup } from '../control-group.ts';
import { killTrees } from '../process-tree.ts';
import {
  attemptKey,
  type AttemptKey,
  attemptName,
  messageOf,
  parseAttemptName,
  tryOrWarn,
} from '../../util/index.ts';
import { Attempt, type AttemptHost } from './attempt.ts';
import { LogReader } from './log-reader.ts';
import { parseResult } from './orders.ts';
import { OutputLog, removeOutputLog } from './output-log.ts';
import type { RunResult } from '../../protocol/jobs/jobs.ts';
import type { FromRunner, ReadEnd, RunnerRead, RunnerRun } from '../../protocol/runner.ts';
import { type StreamMux, STREAMS_MAX } from '../../protocol/streams/stream-mux.ts';

/** Each attempt needs up to three streams (stdin, stdout, stderr); the fourth is spare. */
const ATTEMPTS_OPEN_MAX = STREAMS_MAX / 4;
const ENDED_MAX = 16_384;
/** No limit for logs that were loaded: only a result may still be written to them. */
const LOADED_BYTES_MAX = Number.MAX_SAFE_INTEGER;
const KILLED = 'the runner was killed while it ran this';

export interface AttemptsOptions extends Omit<
  AttemptHost,
  'folder' | 'onStarted' | 'onWaiting' | 'onLastItemRuns'
> {
  /** MESHWORK_HOME. Its folder `jobs` holds a folder for each attempt with its output log. */
  readonly home: string;
  /** Sends a message to the daemon; does nothing while there is none. */
  readonly tell: (message: FromRunner) => void;
  readonly onIdle: () => void;
}

/**
 * All attempts of this runner, whichever daemon ordered them, and those that earlier runners left.
 */
export class Attempts {
  readonly #options: AttemptsOptions;
  readonly #running = new Map<string, { readonly key: AttemptKey; readonly attempt: Attempt }>();
  readonly #ended = new Map<
    string,
    { readonly key: AttemptKey; readonly result: RunResult; output: OutputLog }
  >();
  /** Attempts of an earlier runner that was killed. Their process trees are being ended. */
  readonly #lost = new Map<string, AttemptKey>();

  /**
   * Folder with an empty file for each unacknowledged attempt: after a crash, the next runner ends
   * and reports it.
   */
  readonly #journalFolder: string;

  constructor(options: AttemptsOptions) {
    this.#options = options;
    this.#journalFolder = path.join(options.home, RUNNER_JOBS_FOLDER);
    mkdirSync(this.#journalFolder, { recursive: true, mode: 0o700 });
  }

  get isIdle(): boolean {
    return this.#running.size === 0 && this.#lost.size === 0;
  }

  /** Messages that tell a new daemon about all attempts here. */
  kept(): FromRunner[] {
    const running = [...this.#running.values()].map(({ key, attempt }): FromRunner => ({
      t: 'runner.kept',
      ...key,
      durable: attempt.output.isBackground,
      stdin_bytes: attempt.stdinBytes,
    }));
    const lost = [...this.#lost.values()].map((key): FromRunner => ({
      t: 'runner.kept',
      ...key,
      durable: true,
      stdin_bytes: 0,
    }));
    const ended = [...this.#ended.values()].map(({ key, result }): FromRunner => ({
      t: 'runner.ended',
      ...key,
      ...result,
    }));
    return [...running, ...lost, ...ended];
  }

  running(key: AttemptKey): Attempt | undefined {
    return this.#running.get(attemptName(key))?.attempt;
  }

  /**
   * Loads earlier runners' unacknowledged results. Ends their processes, and those in their
   * cgroups.
   */
  restore(leftoverGroups: ReadonlyMap<string, ControlGroup>): void {
    for (const name of readdirSync(this.#journalFolder)) {
      const key = parseAttemptName(name);
      if (key === null) continue;
      const { output, result: resultJson } = this.#loadOrCreate(name);
      const result = parseResult(resultJson ?? '');
      if (result === null) this.#lost.set(name, key);
      else this.#ended.set(name, { key, result, output });
    }

    // A control group may outlast the attempt's result, and may still have processes.
    const strays = [...leftoverGroups.keys()]
      .filter((name) => !this.#lost.has(name))
      .flatMap((name) => parseAttemptName(name) ?? []);
    if (strays.length > 0) void this.#endTrees(strays, leftoverGroups);
    if (this.#lost.size > 0) void this.#endLost([...this.#lost.values()], leftoverGroups);
  }

  /**
   * Starts an attempt.
   * @returns null, or what is wrong with the request; "it" in that text is the daemon
   */
  run(order: RunnerRun, mux: StreamMux): string | null {
    const fault = this.#whyNotRunnable(order, mux);
    if (fault !== null) return fault;

    const key = attemptKey(order);
    const name = attemptName(key);
    const cookieFile = path.join(this.#journalFolder, name);
    const attempt = new Attempt({ ...order, cookieFile }, mux, this.#hostOf(key));
    this.#running.set(name, { key, attempt });

    // The command runs even without this file. Its processes are then orphaned only if runner and
    // daemon are killed.
    tryOrWarn(this.#options.log, 'cannot note an attempt', { job: key.job }, () =>
      writeFileSync(cookieFile, '', { mode: 0o600 }),
    );
    void attempt.run().then((result) => this.#onEnded(key, result, attempt.output.log));
    return null;
  }

  #whyNotRunnable(order: RunnerRun, mux: StreamMux): string | null {
    const name = attemptName(order);
    if (this.#running.has(name) || this.#ended.has(name) || this.#lost.has(name))
      return `it ordered ${name} twice`;
    if (this.#running.size >= ATTEMPTS_OPEN_MAX)
      return `it ordered more than ${ATTEMPTS_OPEN_MAX} attempts at once`;

    const streams = [order.stdout_stream, order.stderr_stream, order.stdin_stream];
    const canOpen = mux.canOpen(streams.filter((id) => id !== null));
    return canOpen ? null : `it named streams that cannot be opened, for ${name}`;
  }

  #hostOf(key: AttemptKey): AttemptHost {
    const { pool, groups, log, stopGraceMs, tell } = this.#options;
    return {
      pool,
      groups,
      log,
      stopGraceMs,
      folder: this.#folderOf(attemptName(key)),
      onStarted: (pid) => tell({ t: 'runner.started', ...key, pid }),
      onWaiting: () => tell({ t: 'runner.waits', ...key }),
      onLastItemRuns: (ended, pid) => tell({ t: 'runner.items', ...key, pid, ended: [...ended] }),
    };
  }

  /**
   * Ends the attempts that this runner started.
   * @param which `foreground` spares those in the background
   */
  cancelAll(which: 'foreground' | 'all'): void {
    for (const { attempt } of this.#running.values()) {
      if (which === 'all' || !attempt.output.isBackground) attempt.cancel();
    }
  }

  /**
   * Streams an attempt's logged output to the daemon, and then sends `runner.read_end`, also after
   * a failure.
   */
  read(order: RunnerRead, mux: StreamMux): void {
    const { stream_id } = order;
    const onEnd = (end: ReadEnd): void =>
      this.#options.tell({ t: 'runner.read_end', stream_id, end });
    const refuse = (kind: 'unknown' | 'io', message: string): void => {
      mux.openOutgoing(stream_id, 0, {}).abort();
      onEnd({ ok: false, kind, message, end: 0 });
    };
    try {
      const attempt = this.running(order);
      if (attempt !== undefined) return attempt.output.read(mux, order, onEnd);
      const output =
        this.#ended.get(attemptName(order))?.output ?? this.#loadEnded(attemptName(order));
      if (output !== null) return new LogReader(output, mux, order, { onEnd }).start();
      refuse('unknown', 'no output of this attempt is kept here');
    } catch (error) {
      refuse('io', `the output cannot be read: ${messageOf(error)}`);
    }
  }

  /**
   * Called when the daemon has the result. Forgets the attempt, but keeps its output log, cut to
   * its size limit.
   */
  acknowledge(key: AttemptKey): void {
    const name = attemptName(key);
    const ended = this.#ended.get(name);
    if (ended === undefined) return;
    this.#ended.delete(name);
    const cookieFile = path.join(this.#journalFolder, name);
    tryOrWarn(this.#options.log, 'cannot strike an attempt off', { name }, () =>
      rmSync(cookieFile, { force: true }),
    );
    const mayDropAnything = (): boolean => true;
    ended.output.trim(mayDropAnything);
  }

  /** Removes all that is kept of an attempt, unless its processes may still run. */
  drop(key: AttemptKey): void {
    const name = attemptName(key);
    if (this.#running.has(name) || this.#lost.has(name)) return;
    this.acknowledge(key);
    removeOutputLog(this.#folderOf(name), this.#options.log);
  }

  #folderOf(name: string): string {
    return path.join(this.#options.home, 'jobs', name);
  }

  /**
   * Keeps the result until it is acknowledged, or pushed out by ENDED_MAX others, and tells the
   * daemon.
   */
  #onEnded(key: AttemptKey, result: RunResult, output: OutputLog): void {
    const name = attemptName(key);
    this.#running.delete(name);
    this.#lost.delete(name);
    const oldest = this.#ended.values().next().value;
    if (this.#ended.size >= ENDED_MAX && oldest !== undefined) this.acknowledge(oldest.key);
    this.#ended.set(name, { key, result, output });
    this.#options.tell({ t: 'runner.ended', ...key, ...result });
    if (this.isIdle) this.#options.onIdle();
  }

  async #endTrees(
    keys: readonly AttemptKey[],
    leftoverGroups: ReadonlyMap<string, ControlGroup>,
  ): Promise<void> {
    const { log } = this.#options;
    log.warn('ending what an earlier runner left', { attempts: keys.length });
    try {
      await killTrees(keys, leftoverGroups, log, this.#options.stopGraceMs);
    } catch (error) {
      log.error('cannot look for what an earlier runner left', { error: messageOf(error) });
    }
  }

  async #endLost(
    keys: readonly AttemptKey[],
    leftoverGroups: ReadonlyMap<string, ControlGroup>,
  ): Promise<void> {
    await this.#endTrees(keys, leftoverGroups);
    for (const key of keys) {
      const { output } = this.#loadOrCreate(attemptName(key));
      this.#onEnded(key, endUnknown(output, KILLED), output);
    }
  }

  /**
   * Loads a log to write the result to, or makes an empty one if it does not exist or cannot be
   * read.
   */
  #loadOrCreate(name: string): { readonly output: OutputLog; readonly result: string | null } {
    const { log } = this.#options;
    try {
      const loaded = OutputLog.load(this.#folderOf(name), LOADED_BYTES_MAX, log);
      if (loaded !== null) return loaded;
    } catch (error) {
      log.error('an output log cannot be read', { name, error: messageOf(error) });
    }
    return {
      output: new OutputLog(this.#folderOf(name), LOADED_BYTES_MAX, () => false, log),
      result: null,
    };
  }

  /**
   * Loads the log of an acknowledged attempt; null if there is none. A missing result becomes
   * `unknown` for good.
   */
  #loadEnded(name: string): OutputLog | null {
    const output =
      OutputLog.load(this.#folderOf(name), LOADED_BYTES_MAX, this.#options.log)?.output ?? null;
    if (output?.isEnded === false) endUnknown(output, 'no result was kept');
    return output;
  }
}

function endUnknown(output: OutputLog, message: string): RunResult {
  const { stdout, stderr } = output.ends;
  const result: RunResult = {
    outcome: { kind: 'unknown', message },
    stdout_bytes: stdout,
    stderr_bytes: stderr,
    truncated: false,
    left_running: 0,
    duration_ms: 0,
  };
  output.end(JSON.stringify(result));
  return result;
}
