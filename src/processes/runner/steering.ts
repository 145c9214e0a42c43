import type { SpawnedProcess } from '../spawn.ts';
import { ignoresInterrupt, isStdinRead, isTerminalRead, suspendKeyOf } from '../terminal-keys.ts';
import type { ProcessTree } from '../process-tree.ts';
import { type Logger, messageOf, RecentMap, TerminalModes, unreachable } from '../../util/index.ts';
import { isIdInUse } from '../../platform/signals.ts';
import { system } from '../../platform/system/this-system.ts';
import { pause } from '../../platform/pause.ts';
import type { TerminalSize } from '../../protocol/jobs/job-spec.ts';
import type { Steered, Steering } from '../../protocol/jobs/steering.ts';

const TYPISTS_MAX = 64;
const WAITING_BYTES_MAX = 8 * 1024 * 1024;
/**
 * To force a redraw, the terminal's width is changed by one column for this long, which its program
 * notices.
 */
const REDRAW_MS = 150;
/**
 * The key Ctrl-Z and the request `suspend` arrive separately, so the program gets several short
 * waits to react.
 */
const REACTION_MS = 80;
const REACTION_WAITS_MAX = 6;
const CTRL_Z = 0x1a;

export class CommandSteering {
  readonly #command: SpawnedProcess;
  readonly #processTree: ProcessTree;
  readonly #log: Logger;
  /** Null if the command has no terminal. */
  readonly #modes: TerminalModes | null;
  /** The last piece of input of each client that types. */
  readonly #typists = new RecentMap<
    string,
    { readonly count: number; readonly typed: Promise<void> }
  >(TYPISTS_MAX);
  #size: TerminalSize | null = null;
  #isStopped = false;
  #isOver = false;
  #hasGotKeys = false;
  /** How often the program had left the alternate screen when Ctrl-Z was last typed. */
  #altScreenExitsAtKey = 0;

  constructor(command: SpawnedProcess, processTree: ProcessTree, log: Logger) {
    this.#command = command;
    this.#processTree = processTree;
    this.#log = log;
    const hasTerminal = command.resize !== null;
    const modes = hasTerminal ? new TerminalModes() : null;
    this.#modes = modes;
    if (modes === null) return;
    command.stdout.on('data', (chunk: Buffer) => modes.read(chunk.toString('latin1')));
    command.stdin?.on('typed', (keys: Uint8Array) => {
      this.#hasGotKeys = true;
      if (keys.includes(CTRL_Z)) this.#altScreenExitsAtKey = modes.altScreenExits;
    });
    command.stdin?.on('error', (error) =>
      log.warn('cannot type at a terminal', { error: messageOf(error) }),
    );
  }

  get hasGotKeys(): boolean {
    return this.#hasGotKeys;
  }

  get state(): Omit<Steered, 'offset'> {
    return { modes: this.#modes?.names ?? null, stopped: this.#isStopped };
  }

  /**
   * Called when the command has exited or is being ended. Resumes it if suspended, and ignores
   * later suspends.
   */
  close(): void {
    if (this.#isStopped) this.#setStopped(false);
    this.#isOver = true;
  }

  resize(size: TerminalSize): void {
    this.#size = size;
    this.#command.resize?.(size);
  }

  /**
   * Never rejects.
   * @param submitterSize the size of the submitter's terminal; null for a job in the background
   */
  async steer(steering: Steering, submitterSize: TerminalSize | null): Promise<void> {
    switch (steering.act) {
      case 'look':
      case 'withdraw':
        return;
      case 'type':
        return this.#type(steering);
      case 'resize':
        return steering.redraw ? this.#redraw(steering.size) : this.resize(steering.size);
      case 'leave':
        if (submitterSize !== null) this.resize(submitterSize);
        return;
      case 'suspend':
        if (await this.#wouldShellSuspend()) this.#setStopped(true);
        return;
      case 'stop':
      case 'continue':
        return this.#setStopped(steering.act === 'stop');
      default:
        unreachable(steering);
    }
  }

  /** Whether the command wants keys now; undefined if that can't be known. Never rejects. */
  async isReading(): Promise<boolean | undefined> {
    const { pid, device } = this.#command;
    // Only /proc shows what a process waits for. Without it, a scan would start several programs in
    // vain.
    if (!system.hasProc) return undefined;
    try {
      const pids = (await this.#processTree.scan()).map((row) => row.pid);
      if (device === undefined) return await isStdinRead(pid, pids);
      // A command that ignores SIGINT is ended only by three Ctrl-C, so it must get them as keys.
      // If the client did not read keys, they would be signals, and signals in quick succession
      // merge into one.
      return (await isTerminalRead(device, pids)) || (await ignoresInterrupt(pid));
    } catch (error) {
      this.#log.debug('cannot tell whether a command reads its terminal', {
        pid,
        error: messageOf(error),
      });
      // The terminal of a command that has just ended is gone.
      return isIdInUse(pid) ? undefined : false;
    }
  }

  /** Resolves once the terminal has taken the keys. A command without a terminal gets none. */
  async #type({ typist, count, keys }: Extract<Steering, { act: 'type' }>): Promise<void> {
    const { stdin } = this.#command;
    if (this.#modes === null || stdin === null) return;
    // Each client (`typist`) numbers its pieces of input (`count`), so that a resent piece is typed
    // only once.
    const last = this.#typists.get(typist);
    if (last !== undefined && count <= last.count) return last.typed;
    // A client sends its next keys only after the last ones were taken, so only a faulty client
    // reaches this limit.
    if (stdin.writableLength > WAITING_BYTES_MAX)
      return this.#log.warn('keys are dropped: the terminal takes none');
    const typed = new Promise<void>((resolve) =>
      stdin.write(Buffer.from(keys, 'base64'), () => resolve()),
    );
    this.#typists.set(typist, { count, typed });
    return typed;
  }

  async #redraw(size: TerminalSize): Promise<void> {
    this.#size = size;
    const otherColumns = size.columns > 1 ? size.columns - 1 : size.columns + 1;
    this.#command.resize?.({ ...size, columns: otherColumns });
    await pause(REDRAW_MS);
    this.resize(this.#size);
  }

  /** Whether the Ctrl-Z that was just typed would have stopped the command under a shell. */
  async #wouldShellSuspend(): Promise<boolean> {
    const { pid, device } = this.#command;
    if (device === undefined) return false;
    try {
      for (let checks = 0; checks < REACTION_WAITS_MAX; checks++) {
        await pause(REACTION_MS);
        const meaning = await suspendKeyOf(pid, device);
        if (meaning !== 'is_read') return meaning === 'stops';
        // An editor leaves the alternate screen before it suspends itself.
        if (this.#modes?.altScreenExits !== this.#altScreenExitsAtKey) return true;
      }
    } catch (error) {
      this.#log.warn('cannot tell what Ctrl-Z means to a command', {
        pid,
        error: messageOf(error),
      });
    }
    return false;
  }

  /**
   * Uses SIGSTOP, since the system drops SIGTSTP for a process group that has no shell above it.
   */
  #setStopped(isStopped: boolean): void {
    if (this.#isOver) return;
    this.#isStopped = isStopped;
    this.#processTree.signalGroup(isStopped ? 'SIGSTOP' : 'SIGCONT');
  }
}
