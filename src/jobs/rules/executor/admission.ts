import { assert, type AttemptKey, type NodeId, sumOf } from '../../../util/index.ts';
import type { AttemptOf, AttemptTable } from './attempt-table.ts';
import type { Grant, CheckResult } from './executor-state.ts';
import { usableMemory, shortOfMemory } from './available-memory.ts';
import { grantOf, ownsSlot, Reservations } from './reservations.ts';
import type { WaitsFor } from './waiting-origins.ts';
import { reasonOf } from '../../../protocol/jobs/refusal-reasons.ts';
import { requirementReasons } from '../scheduling/requirements.ts';
import type { Facts, Load } from '../../../protocol/mesh/facts.ts';
import { type JobReserve, type Reason, SLOTLESS_MAX } from '../../../protocol/jobs/jobs.ts';

export interface AdmissionOptions {
  readonly self: () => NodeId;
  readonly facts: () => Facts;
  /** Origins get the executor's own counts for `jobs_running`, `jobs_slotless` and `slots_free`. */
  readonly load: () => Load;
  /**
   * How this node shares itself with others (`share.*` in config.toml). These limits never apply to
   * its own jobs.
   */
  readonly share: { readonly onBattery: boolean; readonly yieldToOwner: boolean };
  /**
   * Bytes of memory that an attempt's processes use now; 0 if unknown. Without this function, 0 is
   * assumed.
   */
  readonly memoryOf?: (attempt: AttemptKey) => number;
}

type Decision =
  | { readonly kind: 'admitted'; readonly grant: Grant }
  | { readonly kind: 'full'; readonly reasons: readonly Reason[]; readonly waitsFor: WaitsFor }
  /** Waiting does not help. */
  | { readonly kind: 'impossible'; readonly reasons: readonly Reason[] };

const refuseAsFull = (text: string, waitsFor: WaitsFor): Decision => ({
  kind: 'full',
  reasons: [reasonOf('full', text)],
  waitsFor,
});

export const RUNNER_SILENT =
  'does not answer where it runs commands: that process is stopped, or waits for a disk';

export class Admission {
  readonly #options: AdmissionOptions;
  readonly #reservations: Reservations;
  readonly #owner = new OwnerShare();
  slots: number;
  /**
   * While the runner does not answer, no slot is free: it might accept a command and run it much
   * later.
   */
  runnerAnswers = true;

  constructor(options: AdmissionOptions, table: AttemptTable, slots: number) {
    this.#options = options;
    this.#reservations = new Reservations(table);
    this.slots = slots;
  }

  get slotsFree(): number {
    return this.runnerAnswers ? Math.max(0, this.slots - this.#reservations.slotsTaken) : 0;
  }

  /** Free slots that an origin may have now. `null` stands for any origin other than this node. */
  slotsFreeFor(origin: NodeId | null, nowMs: number): number {
    const self = this.#options.self();
    if (origin === self) return this.slotsFree;
    const left = this.#slotsForOthers(nowMs) - this.#reservations.slotsTakenByOthers(self);
    return Math.max(0, Math.min(this.slotsFree, left));
  }

  slotsFreeByOrigin(nowMs: number): (origin: NodeId) => number {
    const freeForSelf = this.slotsFree;
    const freeForOthers = this.slotsFreeFor(null, nowMs);
    const self = this.#options.self();
    return (origin) => (origin === self ? freeForSelf : freeForOthers);
  }

  usableMemory(availableBytes: number): number | null {
    return usableMemory(
      availableBytes,
      this.#reservations.memoryUses(this.#options.memoryOf ?? (() => 0)),
    );
  }

  /** Whether slots are withheld from other nodes because the machine's owner is using the CPU. */
  isYielding(nowMs: number): boolean {
    return this.#slotsForOthers(nowMs) < this.slots;
  }

  /**
   * Notes an attempt's end. The measured load includes it a moment longer. A borrower of its slot
   * keeps the slot.
   */
  ended(grant: Grant, key: AttemptKey, nowMs: number): void {
    if (ownsSlot(grant)) this.#owner.ended(Math.max(1, grant.cpus), nowMs);
    this.#reservations.onLenderEnded(key, grant);
  }

  /**
   * Decides whether a job gets a slot now, without taking it.
   */
  decide(
    { from, reserve }: AttemptOf<'checking'>,
    checkResult: CheckResult,
    slotsPromisedToOthers: number,
    nowMs: number,
  ): Decision {
    const facts = this.#options.facts();
    const reasons = [
      ...this.#batteryReasons(from, facts),
      ...this.#requirementReasons(reserve, checkResult, facts),
    ];
    if (!checkResult.ok)
      return { kind: 'impossible', reasons: [...checkResult.reasons, ...reasons] };
    if (reasons.length > 0) return { kind: 'impossible', reasons };
    if (!this.runnerAnswers) return refuseAsFull(RUNNER_SILENT, 'slot');

    const noLender = null;
    const hasSlot = this.slotsFreeFor(from, nowMs) - slotsPromisedToOthers > 0;
    const shortage =
      this.#reservations.shortage(reserve, noLender, facts) ?? this.#memoryShortage(reserve);
    const isSlotless = this.#canRunSlotless(reserve);
    if (isSlotless && shortage === null)
      return this.#admit({ ...grantOf(reserve, noLender), slotless: true });
    if (hasSlot && shortage === null) return this.#admit(grantOf(reserve, noLender));

    const lender = this.#reservations.lenderFor(reserve, from, this.#options.self());
    if (lender !== null && lender !== 'lent') {
      const shortageAfterLoan = this.#reservations.shortage(reserve, lender, facts);
      return shortageAfterLoan === null
        ? this.#admit(grantOf(reserve, lender))
        : refuseAsFull(shortageAfterLoan, 'resources');
    }

    if (hasSlot || isSlotless) return refuseAsFull(shortage ?? '', 'resources');
    const waitsFor = lender === 'lent' ? 'lent' : 'slot';
    return refuseAsFull(this.#whyNoSlot(from, nowMs), waitsFor);
  }

  /**
   * Whether the job may run without a slot: not if it reserves cpus or memory, nor on a node with 0
   * slots.
   */
  #canRunSlotless({ slotless, requires }: JobReserve): boolean {
    if (slotless !== true || requires.cpus !== null || requires.memory_bytes !== null) return false;
    return this.slots > 0 && this.#reservations.slotlessTaken < SLOTLESS_MAX;
  }

  /** Throws if the grant needs a slot of its own and none is free (rule E1 of `Executor`). */
  #admit(grant: Grant): Decision {
    const isWithinSlots = !ownsSlot(grant) || this.#reservations.slotsTaken < this.slots;
    assert(isWithinSlots, 'a lease was granted without a free slot');
    return { kind: 'admitted', grant };
  }

  #batteryReasons(from: NodeId, facts: Facts): Reason[] {
    if (from === this.#options.self() || this.#options.share.onBattery || !facts.on_battery)
      return [];
    return [
      reasonOf('not_accepted', 'is on battery and takes no jobs of others then (share.on_battery)'),
    ];
  }

  /**
   * Lists the job's unmet requirements. Memory that other jobs have reserved counts as available,
   * since the job can wait for it. Missing tools are left out if `checkResult` is a refusal, which
   * names them already.
   */
  #requirementReasons(reserve: JobReserve, checkResult: CheckResult, facts: Facts): Reason[] {
    const load = this.#options.load();
    const available = load.memory_available_bytes + this.#reservations.reserved.memoryBytes;
    const hasTool = (tool: string): boolean =>
      Object.hasOwn(facts.tools, tool) || !checkResult.ok || checkResult.toolsFound.includes(tool);
    return requirementReasons(
      reserve.requires,
      facts,
      { ...load, memory_available_bytes: available },
      hasTool,
    );
  }

  /**
   * Returns why the job must wait for memory. Null for a nested job, whose parent may be using that
   * memory.
   */
  #memoryShortage({ memory_peak_bytes: peakBytes, parent }: JobReserve): string | null {
    if (peakBytes === undefined || parent !== null) return null;
    const usableBytes = this.usableMemory(this.#options.load().memory_available_bytes);
    return usableBytes === null || usableBytes >= peakBytes
      ? null
      : shortOfMemory(peakBytes, usableBytes);
  }

  #whyNoSlot(from: NodeId, nowMs: number): string {
    const taken = `${this.#reservations.slotsTaken} of ${this.slots} taken`;
    if (this.slotsFree === 0 || from === this.#options.self()) return `has no free slot: ${taken}`;
    const slotsForOthers = this.#slotsForOthers(nowMs);
    if (slotsForOthers === this.slots)
      return `has no free slot that is not promised to another node: ${taken}`;
    return `is busy with work outside of meshwork, so it gives other nodes only ${slotsForOthers} of its ${this.slots} slots (share.yield_to_owner)`;
  }

  /** How many slots other nodes may have in all, counting those that they have now. */
  #slotsForOthers(nowMs: number): number {
    if (!this.#options.share.yieldToOwner || this.slots === 0) return this.slots;
    const machine = { slots: this.slots, cores: this.#options.facts().cores };
    return this.#owner.slotsForOthers(
      machine,
      this.#options.load(),
      this.#reservations.coresInUse,
      nowMs,
    );
  }
}

/**
 * Below this CPU pressure (Linux PSI `some avg10`, percent) there is enough CPU for the owner and
 * for other nodes.
 */
const OWNER_PSI_PERCENT_MIN = 10;
/**
 * How long a job that has ended still shows in the measured load: one sample, and the time until
 * the next.
 */
export const ENDED_SHOWS_MS = 2500;
/**
 * A busy owner still lends one slot, so that a job need not wait for ever where every owner is
 * busy.
 */
const OTHERS_SLOTS_MIN = 1;
const ENDS_MAX = 1024;

/**
 * How many slots other nodes may have while the owner of this machine works on it
 * (`share.yield_to_owner`).
 *
 * Other nodes may have all slots if hardly anything waits for the CPU (PSI, on Linux). Otherwise
 * the owner keeps a share: the busy cores, less one core (or what was reserved) for each job that
 * runs here or has just ended. Busy cores are the lesser of the last second's and the one-minute
 * load, so that no short peak counts. A job that uses more cores than it reserved looks like a busy
 * owner, which does no harm: the machine is busy then, too.
 */
export class OwnerShare {
  #ends: { readonly atMs: number; readonly cores: number }[] = [];

  ended(cores: number, nowMs: number): void {
    this.#ends.push({ atMs: nowMs, cores });
    if (this.#ends.length > ENDS_MAX) this.#ends.shift();
  }

  slotsForOthers(
    machine: { readonly slots: number; readonly cores: number },
    load: Pick<Load, 'cpu_percent' | 'load_1m' | 'psi_cpu_some_avg10'>,
    coresInUse: number,
    nowMs: number,
  ): number {
    const { slots, cores } = machine;
    if (load.psi_cpu_some_avg10 !== null && load.psi_cpu_some_avg10 < OWNER_PSI_PERCENT_MIN)
      return slots;
    this.#ends = this.#ends.filter(({ atMs }) => atMs > nowMs - ENDED_SHOWS_MS);
    const coresOfEndedJobs = sumOf(this.#ends, (end) => end.cores);
    const busyCores = Math.min((load.cpu_percent / 100) * cores, load.load_1m);
    const ownersCores = Math.max(0, busyCores - coresInUse - coresOfEndedJobs);
    const ownersSlots = Math.floor((ownersCores / cores) * slots);
    return Math.min(slots, Math.max(OTHERS_SLOTS_MIN, slots - ownersSlots));
  }
}
