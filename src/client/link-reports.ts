// Waits for what a daemon's dials show: only they tell why a member has no link, and whether macOS
// lets a new daemon use the local network.
import { cliCommand, namesOf } from '../util/index.ts';
import type { DoctorReport, PeerFindings } from '../protocol/doctor.ts';
import { pause } from '../platform/pause.ts';
import { networkNotices } from '../mesh/rules/missing-links/cause-texts.ts';
import type { ApiClient } from './api-client.ts';

const LINKS_MS_MAX = 8000;
const LINKS_POLL_MS = 100;

const hasOpenDials = ({ peers, network }: DoctorReport): boolean =>
  network.isTrying || peers.some(({ dialling }) => dialling === true);

/** The daemon's report, once it no longer `isPending`, or after LINKS_MS_MAX. */
export async function reportAfterDials(
  api: ApiClient,
  isPending = hasOpenDials,
): Promise<DoctorReport> {
  for (const untilMs = performance.now() + LINKS_MS_MAX; ; await pause(LINKS_POLL_MS)) {
    const report = await api.call('doctor', {});
    if (!isPending(report) || performance.now() > untilMs) return report;
  }
}

/**
 * Waits until a new daemon has dialled or linked each peer.
 * @returns notices about the unreachable ones, and about a Mac that is denied the local network
 */
export async function linkNotices(api: ApiClient): Promise<string[]> {
  const mayYetLink = ({ state, reachable, dials }: PeerFindings): boolean =>
    state !== 'left' &&
    !reachable &&
    (dials.length === 0 || dials.some(({ kind }) => kind === 'linked'));
  const isMacTrying = ({ network }: DoctorReport): boolean =>
    network.os === 'darwin' && (network.isTrying || network.mdns === 'starting');
  const report = await reportAfterDials(
    api,
    (soFar) => soFar.peers.some(mayYetLink) || isMacTrying(soFar),
  );

  const peers = report.peers.filter(({ state }) => state !== 'left');
  const unlinked = peers.filter(({ reachable }) => !reachable).map(({ name }) => name);
  const unlinkedNotice = `no link stands to ${namesOf(unlinked)}: \`${cliCommand('doctor')}\` says why`;
  return [...(unlinked.length === 0 ? [] : [unlinkedNotice]), ...noticesOn(peers, report)];
}

/**
 * Waits until a newly linked member has tried a dial of its own, if it is a Mac.
 * @returns a notice for each of the two machines that macOS denies the local network
 */
export async function denialNotices(api: ApiClient, id: string): Promise<string[]> {
  const findingsOfMember = ({ peers }: DoctorReport) => peers.filter((peer) => peer.id === id);
  const isPending = (soFar: DoctorReport): boolean =>
    soFar.network.isTrying ||
    findingsOfMember(soFar).some((peer) => peer.local_network === 'trying');

  const report = await reportAfterDials(api, isPending);
  return noticesOn(findingsOfMember(report), report);
}

function noticesOn(peers: readonly PeerFindings[], { network }: DoctorReport): string[] {
  const members = peers.map(({ name, cause, local_network: permission }) => ({
    name,
    cause,
    isDenied: permission === 'denied',
  }));
  return networkNotices(network, members);
}
