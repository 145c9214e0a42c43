// One slot of another node: an ordinary job that runs serve-slot.sh, and compiles file after file.
// A job for each file would cost a third as much as a small file does.
import { PassThrough } from 'node:stream';
import { constants, gzipSync } from 'node:zlib';
import { fillScript, messageOf, MS_PER_SECOND } from '../../../util/index.ts';
import type { ApiClient, JobEvent, JobHandle, JobSpec, NodeReport } from '../../../client/types.ts';
import { compileJobOf } from '../compilers/compilers.ts';
import { AnswerReader, type CompileAnswer, writeRequest } from './distcc-messages.ts';
import { FileCopies } from './file-copies.ts';
import SERVE_SLOT from './serve-slot.sh' with { type: 'text' };

/**
 * After a file that took less, the next is sent ahead, so that the slot never waits for the link.
 */
const QUICK_FILE_MS = MS_PER_SECOND;
/** Files wait this long for a slot that is starting, before they compile here. */
const START_MS_MAX = 5 * MS_PER_SECOND;
const LINE_CHARS_MAX = 300;
const FOLDER_LINE = 'folder ';

interface SlotEvents {
  /** The slot may take a file now, or has ceased to be one that files wait for. */
  readonly onChange: () => void;
  /** The job has ended or is out of reach, although it was not closed. */
  readonly onFault: (why: string) => void;
}

export class CompileSlot {
  readonly node: NodeReport;
  /** Never rejects. */
  readonly ended: Promise<void>;
  readonly #job: JobHandle;
  readonly #events: SlotEvents;
  readonly #stdin = new PassThrough();
  readonly #answers = new AnswerReader();
  /** One for each file that was sent and is not answered, the oldest first. */
  readonly #receivers: ((answer: CompileAnswer | null) => void)[] = [];
  #state: 'starting' | 'queued' | 'open' | 'closing' | 'over' = 'starting';
  /** The node has read all that was sent. */
  #isReady = false;
  #wasQuick = false;
  #openedMs = performance.now();
  /** When the current file began, or the last one ended. */
  #changedMs = performance.now();
  #copies: FileCopies | null = null;
  #unfinishedLine = '';
  #lastMessage = '';

  /** @param run the user's job, with its batch */
  constructor(api: ApiClient, node: NodeReport, run: JobSpec, events: SlotEvents) {
    this.node = node;
    this.#events = events;
    const spec: JobSpec = {
      ...compileJobOf(node, run, [fillScript(SERVE_SLOT)]),
      batch: run.batch,
      stdin: true,
      unrecorded: true,
    };
    this.#job = api.submit(spec, {
      stdin: this.#stdin,
      onStdout: (bytes) => this.#onStdout(bytes),
      onStderr: (bytes) => this.#onStderr(bytes),
      onEvent: (event) => this.#onEvent(event),
    });
    this.ended = this.#job.result.then(
      ({ error }) => this.#onEnd(error?.message ?? (this.#lastMessage || 'its job has ended')),
      (error: unknown) => this.#onEnd(messageOf(error)),
    );
  }

  /** A slot that is slow to start counts as `queued`, like one that the node has not free. */
  get state(): 'starting' | 'queued' | 'open' | 'closing' | 'over' {
    return this.#state === 'starting' && this.ageMs > START_MS_MAX ? 'queued' : this.#state;
  }

  /** The time since the slot opened or, before that, since it was asked for. */
  get ageMs(): number {
    return performance.now() - this.#openedMs;
  }

  /** The copies of sources that this slot has. It is known once the slot `takesFile`. */
  get copies(): FileCopies {
    if (this.#copies === null) throw new Error(`${this.node.name} has not named its folder`);
    return this.#copies;
  }

  get isIdle(): boolean {
    return this.#receivers.length === 0;
  }

  get idleMs(): number {
    return this.isIdle ? performance.now() - this.#changedMs : 0;
  }

  get takesFile(): boolean {
    const takesAhead = this.#wasQuick && this.#receivers.length === 1;
    return this.#state === 'open' && this.#isReady && (this.isIdle || takesAhead);
  }

  /**
   * May be called only while the slot `takesFile`.
   * @param archive what `copies` has packed last
   * @returns null if the slot is lost first
   */
  compile(archive: Buffer): Promise<CompileAnswer | null> {
    const packed = gzipSync(writeRequest(archive), { level: constants.Z_BEST_SPEED });
    if (this.isIdle) this.#changedMs = performance.now();
    this.#isReady = false;
    this.#stdin.write(Buffer.concat([Buffer.from(`${packed.length}\n`), packed]));
    return new Promise((resolve) => this.#receivers.push(resolve));
  }

  /** Gives the slot back once its files are compiled. */
  close(): void {
    if (this.#state === 'closing') return;
    if (this.#state !== 'open') return this.abandon();
    this.#state = 'closing';
    this.#stdin.end();
  }

  /** Ends the job, and waits for none of its files. */
  abandon(): void {
    if (this.#state === 'over') return;
    this.#state = 'over';
    this.#job.cancel();
    for (const receiver of this.#receivers.splice(0)) receiver(null);
  }

  /** If this throws, the job is ended, and its result has the error. */
  #onStdout(bytes: Uint8Array): void {
    for (const answer of this.#answers.push(bytes)) {
      this.#wasQuick = performance.now() - this.#changedMs < QUICK_FILE_MS;
      this.#changedMs = performance.now();
      this.#receivers.shift()?.(answer);
    }
  }

  #onStderr(bytes: Uint8Array): void {
    const lines = (this.#unfinishedLine + Buffer.from(bytes).toString()).split('\n');
    this.#unfinishedLine = lines.pop()?.slice(0, LINE_CHARS_MAX) ?? '';
    for (const line of lines) {
      if (line === 'ready') this.#onReady();
      else if (line.startsWith(FOLDER_LINE))
        this.#copies ??= new FileCopies(line.slice(FOLDER_LINE.length));
      else this.#lastMessage = line.slice(0, LINE_CHARS_MAX);
    }
  }

  #onReady(): void {
    if (this.#state === 'starting' || this.#state === 'queued') {
      this.#state = 'open';
      this.#openedMs = performance.now();
      this.#changedMs = this.#openedMs;
    }
    this.#isReady = true;
    this.#events.onChange();
  }

  #onEvent(event: JobEvent): void {
    if (event.kind !== 'state') return;
    if (event.away != null) this.#onEnd('it is out of reach');
    else if (event.state === 'queued' && this.#state === 'starting') {
      this.#state = 'queued';
      this.#events.onChange();
    }
  }

  #onEnd(why: string): void {
    if (this.#state === 'closing' && this.isIdle) this.#state = 'over';
    if (this.#state !== 'over') this.#events.onFault(why);
  }
}
