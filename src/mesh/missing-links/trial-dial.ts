import { MS_PER_SECOND, type NodeId } from '../../util/index.ts';
import type { OwnNetwork } from '../../protocol/mesh/link-causes.ts';
import { nowMs } from '../../platform/machine-loop.ts';
import type { Address, DialFailure } from '../transport/link-interface.ts';

const TARGETS_MAX = 3;
/** While the dials fail, they are repeated this often, so that a granted permission is noticed. */
const REPEAT_MS = 5 * MS_PER_SECOND;

/** A linked member, at the address from which its packets come. */
export interface TrialTarget {
  readonly id: NodeId;
  readonly address: Address;
  /** False for a member on this machine, which a Mac reaches without any permission. */
  readonly isOnLan: boolean;
}

type TryDial = (target: TrialTarget) => Promise<DialFailure | null>;

/**
 * Finds out whether macOS lets this daemon use the local network. A denied Mac still accepts links,
 * and its dials fail as those of a sleeping machine do. So it dials members that are sure to be
 * awake: those that are linked.
 */
export class TrialDial {
  readonly #tryDial: TryDial;
  #result: OwnNetwork['trialDial'] = 'unknown';
  #isWanted = false;
  #isUnderWay = false;
  #endedAtMs = Number.NEGATIVE_INFINITY;

  constructor(tryDial: TryDial) {
    this.#tryDial = tryDial;
  }

  get result(): OwnNetwork['trialDial'] {
    return this.#result;
  }

  get isPending(): boolean {
    return this.#isWanted || this.#isUnderWay;
  }

  get isDue(): boolean {
    const isRepeatDue = this.#result === 'no route' && nowMs() - this.#endedAtMs >= REPEAT_MS;
    return !this.#isUnderWay && (this.#isWanted || isRepeatDue);
  }

  want(): void {
    this.#isWanted = true;
  }

  async run(targets: readonly TrialTarget[]): Promise<void> {
    this.#isWanted = false;
    this.#isUnderWay = true;
    // A member on this machine answers even a denied Mac, which would hide that the others don't.
    const onLan = targets.filter(({ isOnLan }) => isOnLan);
    const tried = (onLan.length > 0 ? onLan : targets).slice(0, TARGETS_MAX);
    const failures = await Promise.all(tried.map(this.#tryDial));
    this.#isUnderWay = false;
    this.#endedAtMs = nowMs();

    const hasAnswer = tried.some(({ isOnLan }, at) => isOnLan && isAnswer(failures[at] ?? null));
    const hasNoRoute = tried.length > 0 && failures.every((failure) => failure?.isNoRoute === true);
    if (hasAnswer) this.#result = 'answered';
    else this.#result = hasNoRoute ? 'no route' : 'unknown';
  }
}

/** A refusal, too, has come over the network. */
const isAnswer = (failure: DialFailure | null): boolean =>
  failure === null || failure.kind === 'refused';
