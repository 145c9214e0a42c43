import { setMaxListeners } from 'node:events';
import type { Result } from '../util/index.ts';
import { pause } from '../platform/pause.ts';
import type { Address, DialFailure, PeerLink } from './transport/link-interface.ts';

/** Delay between dialling one address of a peer and the next. */
const STAGGER_MS = 250;

interface DialRace {
  readonly addresses: readonly Address[];
  /** Calls off all dials. */
  readonly stopped: AbortSignal;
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
  const over = new AbortController();
  const { signal } = over;
  setMaxListeners(0, signal);
  let winner: Address | null = null;

  const dialInTurn = async (address: Address, index: number): Promise<void> => {
    if (index > 0) await pause(index * STAGGER_MS, signal);
    if (signal.aborted) return;

    const dialled = await race.dial(address, signal);
    if (!dialled.ok) return race.onFailed(address, dialled.error, signal.aborted);
    if (signal.aborted) return dialled.value.close('another address answered first');

    winner = address;
    over.abort();
    race.onWon(address, dialled.value);
  };

  // No `AbortSignal.any`: in Node.js 20, `stopped` would keep an entry for each such signal until
  // it is aborted itself.
  const callOff = (): void => over.abort();
  race.stopped.addEventListener('abort', callOff);
  try {
    await Promise.all(race.addresses.map(dialInTurn));
  } finally {
    race.stopped.removeEventListener('abort', callOff);
  }
  return winner;
}
