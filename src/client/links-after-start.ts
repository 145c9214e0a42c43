import { namesOf, ownCommand } from '../util/index.ts';
import { pause } from '../platform/pause.ts';
import type { PeerFindings } from '../protocol/doctor.ts';
import { mayBeBarred } from '../platform/local-network-advice.ts';
import type { ApiClient } from './api-client.ts';

const LINKS_MS_MAX = 8000;
const RECHECK_MS = 100;

/** Waits until a new daemon has dialled or linked each peer. @returns notices about the unreachable ones */
export async function linkNotices(api: ApiClient): Promise<string[]> {
  const isOpen = ({ state, reachable, dials }: PeerFindings): boolean =>
    state !== 'left' && !reachable && (dials.length === 0 || dials.some(({ kind }) => kind === 'linked'));
  let report = await api.call('doctor', {});
  for (const untilMs = performance.now() + LINKS_MS_MAX; report.peers.some(isOpen) && performance.now() < untilMs;) {
    await pause(RECHECK_MS);
    report = await api.call('doctor', {});
  }
  const peers = report.peers.filter(({ state }) => state !== 'left');
  const unlinked = peers.filter(({ reachable }) => !reachable).map(({ name }) => name);
  // macOS may block only outgoing connections, so a peer can be linked although this node could not dial it.
  const barred = peers.filter(({ dials }) => mayBeBarred(dials) && dials.every(({ kind }) => kind !== 'linked'));
  const names = [
    ...barred.map(({ name }) => name),
    ...report.unanswered.filter((dial) => mayBeBarred([dial])).map(({ address }) => address),
  ];
  const advice = names.length === 0 ? null : (report.local_network ?? null);
  return [
    ...(unlinked.length === 0 ? [] : [`no link stands to ${namesOf(unlinked)}: \`${ownCommand('doctor')}\` says why`]),
    ...(advice === null ? [] : [`${namesOf(names)} cannot be reached (EHOSTUNREACH). ${advice}`]),
  ];
}
