import { setMaxListeners } from 'node:events';
import type { Result } from '../util/index.ts';
import { pause, waitUpTo } from '../platform/pause.ts';
import type { Address, DialFailure, PeerLink } from './transport/link-interface.ts';

/** Delay between dialling one address of a peer and the next. */
const STAGGER_MS = 250;
/** Detours wait at most this long, since a foreign network may have the numbers of that at home. */
export const HEAD_START_MS = 500;

/** Addresses that are dialled in this order. */
export interface Lane {
  readonly addresses: readonly Address[];
  /** Calls off their dials. */
  readonly stopped: AbortSignal;
}

export interface Lanes {
  readonly first: Lane;
  /** They begin once the first ones have failed, or have had their head start. */
  readonly detours?: Lane;
}

interface DialRace extends Lanes {
  readonly dial: (to: Address, signal: AbortSignal) => Promise<Result<PeerLink, DialFailure>>;
  /** Gets the first link, as soon as it is made. Later ones are closed. */
  readonly onWon: (address: Address, link: PeerLink) => void;
  /** @param wasCalledOff the race was over, so the failure may say nothing about the address */
  readonly onFailed: (address: Address, failure: DialFailure, wasCalledOff: boolean) => void;
}

/**
 * Dials the addresses of one node, each a moment after the one before (RFC 8305).
 * @returns once all dials have ended: the address that answered first, or null if none did
 */
export async function raceDials(race: DialRace): Promise<Address | null> {
  const firstOver = new AbortController();
  const detoursOver = new AbortController();
  let winner: Address | null = null;

  const dialAt = async (address: Address, signal: AbortSignal): Promise<void> => {
    const dialled = await race.dial(address, signal);
    if (!dialled.ok) return race.onFailed(address, dialled.error, signal.aborted);
    if (signal.aborted) return dialled.value.close('another address answered first');

    winner = address;
    firstOver.abort();
    detoursOver.abort();
    race.onWon(address, dialled.value);
  };

  const first = dialLane(race.first, firstOver.signal, dialAt);
  const dialDetours = async (detours: Lane): Promise<void> => {
    await waitUpTo(first, HEAD_START_MS);
    await dialLane(detours, detoursOver.signal, dialAt);
  };
  await Promise.all([first, race.detours && dialDetours(race.detours)]);
  return winner;
}

/** @param over ends the dials of this lane, as `stopped` does */
async function dialLane(
  { addresses, stopped }: Lane,
  over: AbortSignal,
  dialAt: (address: Address, signal: AbortSignal) => Promise<void>,
): Promise<void> {
  if (stopped.aborted) return;
  const signal = AbortSignal.any([over, stopped]);
  setMaxListeners(0, signal);

  const dialInTurn = async (address: Address, index: number): Promise<void> => {
    if (index > 0) await pause(index * STAGGER_MS, signal);
    if (!signal.aborted) await dialAt(address, signal);
  };

  await Promise.all(addresses.map(dialInTurn));
}
