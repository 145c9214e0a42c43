// The slots that a build holds on other nodes. It takes them as files wait, and gives them back
// when they are idle, or when other jobs wait and they have had their turn.
import { MS_PER_SECOND } from '../../../util/index.ts';
import { waitUpTo } from '../../../platform/pause.ts';
import type { ApiClient, JobSpec, NodeReport } from '../../../client/types.ts';
import type { BuildLog } from '../build-log.ts';
import { CompileSlot } from './compile-slot.ts';
import type { CapableNodes } from '../compilers/compiler-surveys.ts';

const IDLE_MS_MAX = 2 * MS_PER_SECOND;
const TURN_MS = 5 * MS_PER_SECOND;
/** A slot that was given up stays free this long, for a job that waits at another node. */
const YIELD_MS = 500;
const END_MS_MAX = 2 * MS_PER_SECOND;

export class SlotPool {
  readonly #api: ApiClient;
  readonly #run: JobSpec;
  readonly #log: BuildLog;
  readonly #slownessOf: (node: NodeReport) => number;
  readonly #onChange: () => void;
  readonly #slots = new Set<CompileSlot>();
  readonly #yielded = new WeakSet<CompileSlot>();
  readonly #leftOut = new Set<NodeReport>();

  /** @param run the user's job, with its batch */
  constructor(
    api: ApiClient,
    run: JobSpec,
    log: BuildLog,
    slownessOf: (node: NodeReport) => number,
    onChange: () => void,
  ) {
    this.#api = api;
    this.#run = run;
    this.#log = log;
    this.#slownessOf = slownessOf;
    this.#onChange = onChange;
  }

  /** The slots of these nodes that are open, or about to be. The fastest come first. */
  usable(nodes: CapableNodes): CompileSlot[] {
    return [...this.#slots]
      .filter(({ node, state }) => nodes.has(node) && (state === 'open' || state === 'starting'))
      .toSorted((a, b) => this.#slownessOf(a.node) - this.#slownessOf(b.node));
  }

  /**
   * Asks for one more slot, where a file should compile fastest. Cores slow each other down, so a
   * node counts as half as fast once the build holds all its slots.
   */
  grow(nodes: CapableNodes): void {
    const shareOf = (node: NodeReport): number => this.#slotsOf(node).length / (node.slots ?? 1);
    const timeOn = (node: NodeReport): number => this.#slownessOf(node) * (1 + shareOf(node));
    const [node] = [...nodes.keys()]
      .filter((one) => !this.#leftOut.has(one) && shareOf(one) < 1)
      .filter((one) => this.#slotsOf(one).every(({ state }) => state !== 'queued'))
      .toSorted((a, b) => timeOn(a) - timeOn(b));
    if (node !== undefined) this.#takeSlot(node);
  }

  #takeSlot(node: NodeReport): void {
    const slot = new CompileSlot(this.#api, node, this.#run, {
      onChange: this.#onChange,
      onFault: (why) => this.drop(node, why),
    });
    this.#slots.add(slot);

    const forget = (): void => {
      this.#slots.delete(slot);
      this.#onChange();
    };
    void slot.ended.then(() => setTimeout(forget, this.#yielded.has(slot) ? YIELD_MS : 0).unref());
  }

  /** Leaves out a node that has failed, and says so. */
  drop(node: NodeReport, why: string): void {
    if (this.#leftOut.has(node)) return;
    this.#log.note(`${node.name} dropped out, and its files compiled here: ${why}`);
    this.leaveOut(node);
  }

  isLeftOut(node: NodeReport): boolean {
    return this.#leftOut.has(node);
  }

  /** The node gets no more files of this build. */
  leaveOut(node: NodeReport): void {
    this.#leftOut.add(node);
    for (const slot of this.#slotsOf(node)) {
      slot.abandon();
      this.#slots.delete(slot);
    }
    this.#onChange();
  }

  /**
   * @param isBuilding while files compile, a slot that is queued keeps its place
   * @param queuedCount how many jobs wait in the mesh, with those of this build
   */
  giveBack(isBuilding: boolean, queuedCount: number): void {
    for (const slot of this.#slots) {
      const keepsPlace = isBuilding && slot.state !== 'open';
      if (slot.idleMs > IDLE_MS_MAX && !keepsPlace) slot.close();
    }

    const ownQueued = [...this.#slots].filter(({ state }) => state === 'queued');
    const nodes = new Set([...this.#slots].map(({ node }) => node));
    // It is not known for which node a job waits, so each one frees a slot for it.
    for (const node of nodes) this.#yieldSlots(node, queuedCount - ownQueued.length);
  }

  /** Gives up slots that have had their turn, until the node has one for each waiting job. */
  #yieldSlots(node: NodeReport, waitingCount: number): void {
    const slots = this.#slotsOf(node);
    const yieldedCount = slots.filter((slot) => this.#yielded.has(slot)).length;
    const due = slots.filter(({ state, ageMs }) => state === 'open' && ageMs > TURN_MS);

    for (const slot of due.slice(0, Math.max(0, waitingCount - yieldedCount))) {
      this.#yielded.add(slot);
      slot.close();
    }
  }

  async close(): Promise<void> {
    for (const slot of this.#slots) {
      if (slot.isIdle) slot.close();
      else slot.abandon();
    }
    await waitUpTo(Promise.all([...this.#slots].map(({ ended }) => ended)), END_MS_MAX);
  }

  #slotsOf(node: NodeReport): CompileSlot[] {
    return [...this.#slots].filter((slot) => slot.node === node);
  }
}
