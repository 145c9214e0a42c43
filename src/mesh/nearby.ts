import { HOUR_MS, RecentMap } from '../util/index.ts';
import type { PeerHint } from './discovery/discovery-interface.ts';
import { formatHostPort } from '../settings/config-schema.ts';

const NEARBY_MAX = 64;
/**
 * Discovery queries all machines at least every two hours, so one that was silent for this long is
 * gone.
 */
const NEARBY_MS = 2.5 * HOUR_MS;

interface Seen {
  readonly name: string;
  readonly address: string;
  readonly atMs: number;
}

/** Machines that announce themselves and are not in this mesh: shown to people, never dialled. */
export class NearbyMachines {
  readonly #seen = new RecentMap<string, Seen>(NEARBY_MAX);

  add(hint: PeerHint, nowMs: number): void {
    const key = hint.claimedId;
    // The first hint of a machine has the address that its packet came from, so later addresses do
    // not replace it.
    const address = this.#seen.get(key)?.address ?? formatHostPort(hint);
    // A machine that left a mesh announces itself at the same address with another key.
    for (const [other, seen] of this.#seen) if (seen.address === address) this.#seen.delete(other);
    const name = hint.claimedName ?? key.slice(0, 8);
    this.#seen.set(key, { name, address, atMs: nowMs });
  }

  forget(id: string): void {
    this.#seen.delete(id);
  }

  /**
   * Lists recently announced machines.
   * @param memberAddresses machines at these are left out, since a member may have a new key
   */
  list(
    nowMs: number,
    memberAddresses: ReadonlySet<string> = new Set(),
  ): { readonly name: string; readonly address: string }[] {
    return [...this.#seen.values()]
      .filter(({ address, atMs }) => nowMs - atMs <= NEARBY_MS && !memberAddresses.has(address))
      .map(({ name, address }) => ({ name, address }));
  }
}
