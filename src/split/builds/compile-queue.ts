// Decides where each file of a build compiles. A free slot here comes first, since it needs no list
// of headers and no link.
//
//   waiting ──► listing ──► ready ──► sent ──► returned ──► the object is placed
//      │           │          │        │        │    └────► comparing: it compiles here as well
//      └───────────┴──────────┴────────┴────────┴─────────► here
//
// Only an object that another node has made without a word counts. After a warning, an error or any
// fault, the file compiles here, so each message is that of the user's own compiler and terminal.
// And no object is placed while its node owes a proof, so a node that fails one leaves nothing in
// the build, or in a cache behind it.
import { randomUUID } from 'node:crypto';
import { readFileSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { basename } from 'node:path';
import { messageOf, MS_PER_SECOND } from '../../util/index.ts';
import type { ApiClient, JobSpec, NodeReport } from '../../client/types.ts';
import type { BuildLog } from './build-log.ts';
import type { BuildNodes } from './build-nodes.ts';
import type { CaughtProgram } from './catching/caught-programs.ts';
import type { CompileSlot } from './slots/compile-slot.ts';
import { compileThere } from './slots/compile-there.ts';
import { type Compilation, pathFrom } from './compilers/compiler-arguments.ts';
import type { Survey } from './compilers/compiler-surveys.ts';
import { makeParcel, type Parcel } from './sources/parcel.ts';
import type { KeptCause } from './kept-causes.ts';
import type { NodeProof } from './compilers/node-proof.ts';
import { SlotPool } from './slots/slot-pool.ts';
import { SourceFiles } from './sources/source-files.ts';

/** While a slot compiles one file, the headers of the next are listed. */
export const FILES_PER_SLOT = 2;
const LISTINGS_MAX = 8;
const LOAD_EVERY_MS = MS_PER_SECOND;
/** A shell reports a program that a signal has ended with a code above this. */
const SIGNAL_CODES_ABOVE = 128;

interface Sending extends Survey {
  readonly compilation: Compilation;
}

interface Returned {
  readonly compilation: Compilation;
  readonly node: NodeReport;
  readonly proof: NodeProof;
  readonly object: Buffer;
}

type Stage =
  | { readonly name: 'waiting'; readonly sending: Sending }
  | { readonly name: 'ready'; readonly sending: Sending; readonly parcel: Parcel }
  | { readonly name: 'returned' | 'comparing'; readonly returned: Returned }
  | { readonly name: 'waiting for here'; readonly cause: KeptCause | null }
  | { readonly name: 'listing' | 'sent' | 'here' };

interface QueueOptions {
  readonly api: ApiClient;
  /** The user's job, with its batch. */
  readonly run: JobSpec;
  readonly log: BuildLog;
  readonly nodes: BuildNodes;
}

export class CompileQueue {
  readonly #id = randomUUID();
  readonly #options: QueueOptions;
  readonly #pool: SlotPool;
  readonly #sources = new SourceFiles();
  /** In the order of their calls. The build's own -j bounds their number. */
  readonly #files = new Map<CaughtProgram, Stage>();
  readonly #timer: NodeJS.Timeout;

  constructor(options: QueueOptions) {
    this.#options = options;
    const { api, run, log, nodes } = options;
    const slownessOf = (node: NodeReport): number => nodes.slownessOf(node);
    this.#pool = new SlotPool(api, run, log, slownessOf, () => this.advance());
    this.#timer = setInterval(() => void this.#followLoad(), LOAD_EVERY_MS).unref();
  }

  get hasRoomHere(): boolean {
    return this.#count('here', 'comparing') < this.#options.nodes.slotsHere;
  }

  /** Takes a file that may compile on any of these nodes, or here. */
  add(file: CaughtProgram, sending: Sending): void {
    this.#files.set(file, { name: 'waiting', sending });
    this.advance();
  }

  /** @param cause is reported only if the file compiles well, since an error explains itself */
  addForHere(file: CaughtProgram, cause: KeptCause | null): void {
    this.#keepHere(file, cause);
    this.advance();
  }

  /** Takes each step that has become possible. */
  advance(): void {
    for (const file of this.#files.keys()) if (file.isOver) this.#files.delete(file);
    this.#placeProvenObjects();
    this.#sendReadyFiles();
    this.#fillSlotsHere();
    this.#listAhead();
  }

  close(): Promise<void> {
    clearInterval(this.#timer);
    return this.#pool.close();
  }

  async #followLoad(): Promise<void> {
    const { nodes } = this.#options;
    if (this.#files.size > 0) await nodes.updateLoad();
    const isBuilding = this.#files.size > 0;
    this.#pool.giveBack(isBuilding, nodes.queuedCount);
    this.advance();
  }

  #count(...names: readonly Stage['name'][]): number {
    return [...this.#files.values()].filter(({ name }) => names.includes(name)).length;
  }

  #countComparing(proof: NodeProof): number {
    return [...this.#files.values()].filter(
      (stage) => stage.name === 'comparing' && stage.returned.proof === proof,
    ).length;
  }

  /** Does the work of a stage. If that throws, the file compiles here. */
  #enter(file: CaughtProgram, stage: Stage, work: () => Promise<void>): void {
    this.#files.set(file, stage);
    void work()
      .catch((error: unknown) => {
        this.#keepHere(file, faultOf(error));
        // Otherwise the file would enter the stage that has just failed again and again.
        if (stage.name === 'here') file.runUncaught();
      })
      .finally(() => this.advance());
  }

  #keepHere(file: CaughtProgram, cause: KeptCause | null): void {
    this.#files.set(file, { name: 'waiting for here', cause });
  }

  #placeProvenObjects(): void {
    for (const [file, stage] of this.#files) {
      if (stage.name !== 'returned') continue;
      const { node, proof } = stage.returned;
      if (this.#pool.isLeftOut(node)) this.#keepHere(file, null);
      else if (proof.owedFiles === 0 && this.#countComparing(proof) === 0)
        this.#place(file, stage.returned);
    }
  }

  #place(file: CaughtProgram, { compilation, node, object }: Returned): void {
    try {
      placeObject(pathFrom(compilation.cwd, compilation.object), object, file.call.umask);
    } catch (error) {
      return this.#keepHere(file, faultOf(error));
    }
    this.#options.log.countCompiled(node);
    this.#files.delete(file);
    file.exit(0);
  }

  #sendReadyFiles(): void {
    for (const [file, stage] of this.#files) {
      if (stage.name !== 'ready') continue;
      const slots = this.#pool.usable(stage.sending.nodes).filter(({ takesFile }) => takesFile);
      const slot = slots.find(({ isIdle }) => isIdle) ?? slots[0];
      if (slot === undefined) continue;
      this.#enter(file, { name: 'sent' }, () =>
        this.#send(file, stage.sending, stage.parcel, slot),
      );
    }
  }

  #fillSlotsHere(): void {
    while (this.hasRoomHere) {
      const [file, stage] = this.#nextForHere() ?? [];
      if (file === undefined || stage === undefined) return;

      if (stage.name === 'returned') {
        const { returned } = stage;
        this.#enter(file, { name: 'comparing', returned }, () => this.#compare(file, returned));
      } else {
        const cause = stage.name === 'waiting for here' ? stage.cause : null;
        this.#enter(file, { name: 'here' }, () => this.#compileHere(file, cause));
      }
    }
  }

  /**
   * A proof comes first, since other objects wait for it. A file that is ready comes last, and not
   * at all if a slot is just starting for it.
   */
  #nextForHere(): [CaughtProgram, Stage] | undefined {
    const files = [...this.#files];
    const isDueForComparison = ({ proof }: Returned): boolean =>
      this.#countComparing(proof) < proof.owedFiles;
    const hasStartingSlot = ({ nodes }: Sending): boolean =>
      this.#pool.usable(nodes).some(({ state }) => state === 'starting');
    return (
      files.find(([, stage]) => stage.name === 'returned' && isDueForComparison(stage.returned)) ??
      files.find(([, { name }]) => name === 'waiting for here') ??
      files.find(([, { name }]) => name === 'waiting') ??
      files.find(([, stage]) => stage.name === 'ready' && !hasStartingSlot(stage.sending))
    );
  }

  #listAhead(): void {
    for (const [file, stage] of this.#files) {
      if (stage.name === 'ready') this.#askForSlot(stage.sending, this.#countUnderWay());
      if (stage.name !== 'waiting' || stage.sending.nodes.size === 0) continue;

      const { sending } = stage;
      this.#askForSlot(sending, this.#countUnderWay() + 1);
      if (!this.#mayListAnother(sending)) return;
      this.#enter(file, { name: 'listing' }, () => this.#listHeaders(file, sending));
    }
  }

  #countUnderWay(): number {
    return this.#count('listing', 'ready', 'sent');
  }

  #askForSlot({ nodes }: Sending, wantedCount: number): void {
    if (wantedCount > this.#pool.usable(nodes).length) this.#pool.grow(nodes);
  }

  #mayListAnother({ nodes }: Sending): boolean {
    const underWayMax = FILES_PER_SLOT * this.#pool.usable(nodes).length;
    return this.#countUnderWay() < underWayMax && this.#count('listing') < LISTINGS_MAX;
  }

  async #compileHere(file: CaughtProgram, cause: KeptCause | null): Promise<void> {
    const { log, nodes } = this.#options;
    if ((await file.compileHere()) !== 0) return;
    log.countCompiled(nodes.here);
    if (cause !== null) log.countKept(cause);
  }

  async #listHeaders(file: CaughtProgram, sending: Sending): Promise<void> {
    const { compilation, compiler } = sending;
    const parcel = await makeParcel(file, compilation, compiler, this.#sources);
    if (!parcel.ok) return this.#keepHere(file, parcel.error);

    const [kept] = await this.#keptFilesOf(parcel.value);
    if (kept === undefined) this.#files.set(file, { name: 'ready', sending, parcel: parcel.value });
    else this.#keepHere(file, { kind: 'kept file', subject: basename(kept) });
  }

  async #keptFilesOf({ compilation, entries }: Parcel): Promise<readonly string[]> {
    const { api, run } = this.#options;
    const kept = await api.call('kept_files', {
      build: this.#id,
      cwd: run.cwd,
      sync: run.sync,
      source: realpathSync(pathFrom(compilation.cwd, compilation.source)),
      paths: entries
        .filter(({ kind }) => kind === 'file' || kind === 'link')
        .map(({ path }) => path),
    });
    return kept.paths;
  }

  async #send(
    file: CaughtProgram,
    { nodes, compilation }: Sending,
    parcel: Parcel,
    slot: CompileSlot,
  ): Promise<void> {
    const { node } = slot;
    const compilerThere = nodes.get(node);
    if (compilerThere === undefined) return this.#keepHere(file, null);

    const outcome = await compileThere(slot, compilerThere.path, parcel);
    if (outcome.kind === 'object') {
      const returned = { compilation, node, proof: compilerThere.proof, object: outcome.object };
      return void this.#files.set(file, { name: 'returned', returned });
    }
    this.#keepHere(file, outcome.kind === 'kept' ? outcome.cause : null);
    if (outcome.kind === 'slot broken') this.#pool.drop(node, outcome.message);
  }

  /** The build gets the object and the exit code of this machine, whatever the comparison shows. */
  async #compare(file: CaughtProgram, returned: Returned): Promise<void> {
    const { compilation, node, proof, object } = returned;
    const beganMs = performance.now();
    const code = await file.compileAndWait();
    if (code === null) return;
    if (code > SIGNAL_CODES_ABOVE) return file.exit(code);

    // This is read before `exit`, after which the build may move or remove the object.
    const ownObject =
      code === 0 ? readFileSync(pathFrom(compilation.cwd, compilation.object)) : null;
    file.exit(code);

    const { log, nodes } = this.#options;
    const isSame = ownObject?.equals(object) === true;
    if (code === 0) log.countCompiled(isSame ? node : nodes.here);
    if (!isSame) this.#refute(returned);
    else if (!this.#pool.isLeftOut(node)) proof.countSame(performance.now() - beganMs);
  }

  #refute({ compilation, node, proof }: Returned): void {
    proof.countDifference();
    if (this.#pool.isLeftOut(node)) return;
    const difference = `its object of ${basename(compilation.source)} differs from the one that ${basename(compilation.program)} makes here`;
    this.#options.log.note(`${node.name} was left out, since ${difference}`);
    this.#pool.leaveOut(node);
  }
}

const faultOf = (error: unknown): KeptCause => ({ kind: 'fault', subject: messageOf(error) });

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
