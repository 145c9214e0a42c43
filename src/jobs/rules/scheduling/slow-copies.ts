// A batch takes every free slot, also on a node that first has to be sent the project. On a slow
// link, the other items may all have ended long before that copy arrives. An item that waits for it
// has not begun, so it can go back to the queue, and run here.
import { MS_PER_SECOND } from '../../../util/index.ts';
import { type Candidate, freeSlots } from './candidate.ts';
import { type Possible, sharedPlacements } from './job-placement.ts';
import { type OriginJob, termsOf } from './job-table.ts';
import type { OriginEffect } from './origin-job.ts';
import type { OriginState } from './origin-state.ts';
import { isSpared, TIE_SHARE, tierOf } from './ranking.ts';
import { meanThreadsOf } from './run-load.ts';
import { type Expectation, scoreOf } from './score.ts';
import type { SyncingState, SyncWatch } from './sync-watch.ts';

/** While items wait for their files, they are reviewed this often. */
const REVIEW_MS = 250;
/**
 * A slot here must have been free for this long. It shows that nothing is queued that could use it,
 * also not in the client, which may submit its next item only when one has ended.
 */
const IDLE_MS_MIN = 400;
/** A copy that needs less time than this is left to finish, since later commands gain from it. */
const LEFT_S_MIN = 1;

type WaitingItem = OriginJob & { readonly state: SyncingState };

/** Takes back the items of batches that should end sooner here than where their files are going. */
export class SlowCopies {
  readonly #shared: OriginState;
  readonly #sync: SyncWatch;
  #reviewAtMs: number | null = null;
  #idleSinceMs: number | null = null;

  constructor(shared: OriginState, sync: SyncWatch) {
    this.#shared = shared;
    this.#sync = sync;
  }

  get reviewAtMs(): number | null {
    return this.#reviewAtMs;
  }

  /** Call it at the end of each step, when the queued jobs have asked for the free slots. */
  afterStep(effects: readonly OriginEffect[], nowMs: number): void {
    const { table } = this.#shared;
    const beginsToWait = (effect: OriginEffect): boolean =>
      effect.kind === 'sync' && isWaitingItem(table.get(effect.job));
    if (effects.some(beginsToWait)) this.#reviewAtMs ??= nowMs + REVIEW_MS;

    const isIdle = this.#reviewAtMs !== null && this.#shared.candidates().some(isFreeHere);
    this.#idleSinceMs = isIdle ? (this.#idleSinceMs ?? nowMs) : null;
  }

  onTimer(nowMs: number): void {
    if (this.#reviewAtMs === null || nowMs < this.#reviewAtMs) return;
    const items = this.#shared.table.inState('syncing').filter(isWaitingItem);
    this.#reviewAtMs = items.length === 0 ? null : nowMs + REVIEW_MS;

    const hasIdled = this.#idleSinceMs !== null && nowMs - this.#idleSinceMs >= IDLE_MS_MIN;
    if (hasIdled) this.#takeBackSooner(items, nowMs);
  }

  #takeBackSooner(items: readonly WaitingItem[], nowMs: number): void {
    const nodes = this.#shared.candidates();
    const here = nodes.find(isFreeHere);
    if (here === undefined) return;

    const placementOf = sharedPlacements(this.#shared, nodes);
    let takenCount = 0;
    // The round under way is that of the first item, and it goes on if that item stays.
    for (const item of items.toReversed()) {
      const placement = placementOf(item);
      const there = nodes.find(({ id }) => id === item.state.place.node);
      if (there === undefined || placement.kind === 'impossible') continue;
      if (!mayRunHere(item, here, placement)) continue;

      const expected = expectationOfAll(item, placement.expected);
      const { leftS, runS } = estimateThere(item, there, expected, nowMs);
      const hereS = scoreOf({ ...here, inFlight: here.inFlight + takenCount }, expected).runS;
      if (leftS < LEFT_S_MIN || hereS * (1 + TIE_SHARE) >= leftS + runS) continue;

      this.#sync.takeBack(item, item.state);
      takenCount += 1;
      // Durations are guesses, so no item gives up its place there only to wait here.
      if (takenCount >= freeSlots(here)) return;
    }
  }
}

const isFreeHere = (node: Candidate): boolean => node.isSelf && freeSlots(node) > 0;

/** An item with a lock is left alone: only a request for a slot would tell if it is free here. */
function isWaitingItem(job: OriginJob | undefined): job is WaitingItem {
  if (job?.state.kind !== 'syncing' || job.state.phase !== 'syncing') return false;
  return termsOf(job).isOfBatch === true && job.submission.placement.locks === undefined;
}

function mayRunHere(item: OriginJob, here: Candidate, { ordered, expected }: Possible): boolean {
  const score = ordered.find(({ isSelf }) => isSelf)?.score;
  if (score === undefined || item.avoided.includes(here.id)) return false;
  const scored = { node: here, score };
  return tierOf(scored, expected) === 0 && !isSpared(scored, here);
}

/** Placement expects the time of one command, but a group runs several in a row. */
function expectationOfAll({ submission: { group } }: OriginJob, ofOne: Expectation): Expectation {
  if (group === undefined) return ofOne;
  const itemS = group.item_ms === undefined ? ofOne.hereS : group.item_ms / MS_PER_SECOND;
  return { ...ofOne, hereS: group.commands.length * itemS };
}

/**
 * How long the item still waits for its files, and how long it then runs. Until the transfer has
 * shown its pace, the speed of the link tells the first.
 */
function estimateThere(
  { state }: WaitingItem,
  there: Candidate,
  expected: Expectation,
  nowMs: number,
): { readonly leftS: number; readonly runS: number } {
  // The item's own slot is no load that would slow it down.
  const { load } = state.place;
  const ownThreads = there.ownThreads - (load === undefined ? 0 : meanThreadsOf(load));
  const withoutItem = there.load && { ...there.load, slots_free: there.load.slots_free + 1 };
  const { syncS, runS } = scoreOf({ ...there, ownThreads, load: withoutItem }, expected);

  const arrivesAtMs = state.arrivesAtMs ?? state.sinceMs + syncS * MS_PER_SECOND;
  return { leftS: (arrivesAtMs - nowMs) / MS_PER_SECOND, runS };
}
