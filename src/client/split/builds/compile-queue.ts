// Decides where each file of a build compiles. A free slot here comes first, since it needs no
// preprocessing and no link.
//
//   waiting ──► preprocessing ──► ready ──► sent ──► the object is placed
//      │              │             │         │
//      └──────────────┴─────────────┴─────────┴────► here
//
// Only an object that another node has made without a word counts. After a warning, an error or any
// fault, the file compiles here, so each message is that of the user's own compiler and terminal.
import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { KeyedQueue, messageOf, MS_PER_SECOND, shortened } from '../../../util/index.ts';
import type { ApiClient, JobSpec } from '../../types.ts';
import type { BuildLog } from './build-log.ts';
import type { BuildNodes } from './build-nodes.ts';
import type { CaughtProgram } from './caught-programs.ts';
import type { CompileSlot } from './compile-slot.ts';
import { mayFailByWarning, readsFileInAssembly, type SendableFile } from './compiler-arguments.ts';
import { type CompileAnswer, type CompileRequest, writeRequest } from './distcc-messages.ts';
import { type CompilerPaths, SlotPool } from './slot-pool.ts';

/** While a slot compiles one file, the next is preprocessed. */
const FILES_PER_SLOT = 2;
const PREPROCESSORS_MAX = 8;
const LOAD_EVERY_MS = MS_PER_SECOND;
/** A shell ends with one of these if it can't start a program. */
const NOT_STARTED_CODES: readonly number[] = [126, 127];
const MESSAGE_CHARS_MAX = 200;
const HAD_MESSAGES = 'warnings or errors';

/** What it takes to compile a file on another node. */
export interface Sending extends SendableFile {
  readonly nodes: CompilerPaths;
  /** The compiler there gets these arguments, too. */
  readonly argsThere: readonly string[];
}

type Stage =
  | { readonly name: 'waiting'; readonly sending: Sending }
  | { readonly name: 'ready'; readonly sending: Sending; readonly request: CompileRequest }
  | { readonly name: 'preprocessing' | 'sent' | 'waiting for here' | 'here' };

export interface QueueOptions {
  readonly api: ApiClient;
  /** The user's job, with its batch. */
  readonly run: JobSpec;
  readonly log: BuildLog;
  readonly nodes: BuildNodes;
}

export class CompileQueue {
  readonly #options: QueueOptions;
  readonly #pool: SlotPool;
  /** In the order of their calls. The build's own -j bounds their number. */
  readonly #files = new Map<CaughtProgram, Stage>();
  readonly #timer: NodeJS.Timeout;
  /** Has a key for each slot here, since a check takes nearly the memory of a compilation. */
  readonly #checks = new KeyedQueue();
  #checkCount = 0;

  constructor(options: QueueOptions) {
    this.#options = options;
    this.#pool = new SlotPool(options.api, options.run, options.log, () => this.#advance());
    this.#timer = setInterval(() => void this.#followLoad(), LOAD_EVERY_MS).unref();
  }

  get hasRoomHere(): boolean {
    return this.#count('here') < this.#options.nodes.slotsHere;
  }

  /** @param sending null if the file has to compile here */
  add(file: CaughtProgram, sending: Sending | null): void {
    const stage: Stage =
      sending === null ? { name: 'waiting for here' } : { name: 'waiting', sending };
    this.#files.set(file, stage);
    this.#advance();
  }

  close(): Promise<void> {
    clearInterval(this.#timer);
    return this.#pool.close();
  }

  async #followLoad(): Promise<void> {
    const { nodes } = this.#options;
    if (this.#files.size > 0) await nodes.updateLoad();
    this.#pool.giveBack(this.#files.size > 0, nodes.queuedCount);
    this.#advance();
  }

  #count(...names: readonly Stage['name'][]): number {
    return [...this.#files.values()].filter(({ name }) => names.includes(name)).length;
  }

  #advance(): void {
    for (const file of this.#files.keys()) if (file.isOver) this.#files.delete(file);
    this.#sendReadyFiles();
    this.#fillSlotsHere();
    this.#preprocessAhead();
  }

  /** Does the work of a stage. If that throws, the file compiles here. */
  #enter(file: CaughtProgram, stage: Stage, work: () => Promise<void>): void {
    this.#files.set(file, stage);
    void work()
      .catch((error: unknown) => {
        this.#keepHere(file, `a fault (${messageOf(error)})`);
        if (stage.name === 'here') file.runUncaught();
      })
      .finally(() => this.#advance());
  }

  #keepHere(file: CaughtProgram, cause: string | null): void {
    if (cause !== null && !file.isOver) this.#options.log.countKept(cause);
    this.#files.set(file, { name: 'waiting for here' });
  }

  #sendReadyFiles(): void {
    for (const [file, stage] of this.#files) {
      if (stage.name !== 'ready') continue;
      const slots = this.#pool.usable(stage.sending.nodes).filter(({ takesFile }) => takesFile);
      const slot = slots.find(({ isIdle }) => isIdle) ?? slots[0];
      if (slot === undefined) continue;
      this.#enter(file, { name: 'sent' }, () =>
        this.#send(file, stage.sending, stage.request, slot),
      );
    }
  }

  #fillSlotsHere(): void {
    const { log, nodes } = this.#options;
    while (this.hasRoomHere) {
      const file = this.#nextForHere();
      if (file === undefined) return;
      this.#enter(file, { name: 'here' }, async () => {
        if ((await file.compileHere()) === 0) log.countCompiled(nodes.here);
      });
    }
  }

  /** A file that is ready comes last, and not at all if a slot is just starting for it. */
  #nextForHere(): CaughtProgram | undefined {
    const files = [...this.#files];
    const isAwaited = ({ nodes }: Sending): boolean =>
      this.#pool.usable(nodes).some(({ state }) => state === 'starting');
    const next =
      files.find(([, { name }]) => name === 'waiting for here') ??
      files.find(([, { name }]) => name === 'waiting') ??
      files.find(([, stage]) => stage.name === 'ready' && !isAwaited(stage.sending));
    return next?.[0];
  }

  #preprocessAhead(): void {
    for (const [file, stage] of this.#files) {
      if (stage.name !== 'waiting' && stage.name !== 'ready') continue;
      const { sending } = stage;
      const isWaiting = stage.name === 'waiting';
      const wanted = this.#count('preprocessing', 'ready', 'sent') + (isWaiting ? 1 : 0);
      if (wanted > this.#pool.usable(sending.nodes).length) this.#pool.grow(sending.nodes);
      const hasRoom = wanted <= FILES_PER_SLOT * this.#pool.usable(sending.nodes).length;
      if (!isWaiting || sending.nodes.size === 0) continue;
      if (!hasRoom || this.#count('preprocessing') >= PREPROCESSORS_MAX) return;
      this.#enter(file, { name: 'preprocessing' }, () => this.#preprocess(file, sending));
    }
  }

  async #preprocess(file: CaughtProgram, sending: Sending): Promise<void> {
    const request = await file.makeRequest(sending.dependencyArgs);
    if (request === null) this.#keepHere(file, HAD_MESSAGES);
    else if (readsFileInAssembly(request.source))
      this.#keepHere(file, 'assembly that reads a file');
    else this.#files.set(file, { name: 'ready', sending, request });
  }

  async #send(
    file: CaughtProgram,
    { nodes, argsThere, object }: Sending,
    { args, source }: CompileRequest,
    slot: CompileSlot,
  ): Promise<void> {
    const compiler = nodes.get(slot.node) ?? '';
    const request = writeRequest(compiler, { args: [...args, ...argsThere], source });
    const [answer, isSourceClean] = await Promise.all([
      slot.compile(request),
      !mayFailByWarning(file.call.args, source) || this.#checkSource(file, argsThere),
    ]);
    if (answer === null || file.isOver) return this.#keepHere(file, null);
    if (NOT_STARTED_CODES.includes(answer.status >> 8)) {
      this.#keepHere(file, null);
      return this.#pool.drop(slot.node, shortened(answer.messages.trim(), MESSAGE_CHARS_MAX));
    }
    if (!isSourceClean || !isSilentSuccess(answer)) return this.#keepHere(file, HAD_MESSAGES);
    // `resolve` would take `..` by its letters, where the compiler follows links.
    const path = isAbsolute(object) ? object : `${file.call.cwd}/${object}`;
    placeObject(path, answer.object, file.call.umask);
    this.#options.log.countCompiled(slot.node);
    file.succeed();
  }

  /**
   * Some warnings need the real source, and a build that fails by one must not pass when it is
   * spread. No other form of the source would do: after a line marker, gcc ignores indentation.
   */
  #checkSource(file: CaughtProgram, moreArgs: readonly string[]): Promise<boolean> {
    this.#checkCount += 1;
    const key = String(this.#checkCount % this.#options.nodes.slotsHere);
    return this.#checks.run(key, () => file.checkSource(moreArgs));
  }
}

const isSilentSuccess = ({ status, messages, object }: CompileAnswer): boolean =>
  status === 0 && messages === '' && object.length > 0;

/** A build would take half an object for a whole one, so it appears at once. */
function placeObject(path: string, content: Buffer, umask: number): void {
  const draft = `${path}.meshwork-${process.pid}`;
  // Setting the mode instead would override the default ACL of a folder.
  const ownUmask = process.umask(umask);
  try {
    writeFileSync(draft, content);
    renameSync(draft, path);
  } catch (error) {
    rmSync(draft, { force: true });
    throw error;
  } finally {
    process.umask(ownUmask);
  }
}
