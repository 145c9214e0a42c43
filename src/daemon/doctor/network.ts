// `doctor`'s checks of this machine's network: its port, mDNS, and the permission of macOS.
import { tryConnect } from '../../platform/try-connect.ts';
import { cliCommand } from '../../util/index.ts';
import type { DoctorReport } from '../../protocol/doctor.ts';
import { DEFAULT_PORT } from '../../settings/config-schema.ts';
import { isDenied, networkFaultOf } from '../../mesh/rules/missing-links/cause.ts';
import {
  explainNetworkFault,
  explainOwnDenial,
} from '../../mesh/rules/missing-links/cause-texts.ts';
import { fault, type Finding, pass } from './check.ts';

const ANSWER_MS_MAX = 10_000;
const ANY_HOST = /^(0\.0\.0\.0|::|\*|)$/;
const LOOPBACK = /^(127\.|::1$|localhost$)/;

/**
 * Checks that the daemon's port answers, and is not bound to loopback while peers are on other
 * machines.
 */
export async function portFinding({
  listen: { host, port },
  peers,
}: DoctorReport): Promise<Finding> {
  const at = `${host}:${port}`;
  const target = ANY_HOST.test(host) ? '127.0.0.1' : host;
  if ((await tryConnect({ host: target, port }, ANSWER_MS_MAX)) !== null) {
    const found = `nobody answers at ${target}:${port}, where the daemon listens: a firewall of this machine may be in the way`;
    return fault('port', found, cliCommand('restart'));
  }
  const namesElsewhere = peers
    .flatMap(({ elsewhere, name }) => (elsewhere ? [name] : []))
    .join(', ');
  if (LOOPBACK.test(host) && namesElsewhere !== '') {
    const found = `the daemon listens at ${at}, which only this machine reaches: ${namesElsewhere} cannot link to it`;
    return fault(
      'port',
      found,
      cliCommand(`restart --listen 0.0.0.0:${port === 0 ? DEFAULT_PORT : port}`),
    );
  }
  return pass('port', `listens at ${at}`);
}

const MULTICAST = 'multicast';

export function multicastFinding(report: DoctorReport): Finding {
  const { state } = report.mdns;
  if (state === 'off')
    return pass(MULTICAST, 'mDNS is off: nodes are found by known addresses and --peer');
  if (state !== 'failed') return pass(MULTICAST, 'mDNS runs');
  return networkFaultFinding(report) ?? failedMdnsFinding(report);
}

/** Null unless the state of this machine's network explains that mDNS fails. */
function networkFaultFinding({ network }: DoctorReport): Finding | null {
  const kind = network === undefined ? null : networkFaultOf(network);
  if (network === undefined || kind === null) return null;
  if (kind === 'denied') return fault(MULTICAST, 'mDNS does not work without the local network');

  const { text, remedy } = explainNetworkFault(kind, network);
  const needsNoRemedy = kind === 'only IPv6' && remedy === null;
  return needsNoRemedy ? pass(MULTICAST, text) : fault(MULTICAST, text, remedy);
}

function failedMdnsFinding({ mdns, peers }: DoctorReport): Finding {
  const found = `mDNS does not work (${mdns.message}): nodes are found by known addresses and --peer alone`;
  // Turning mDNS off brings no member back, and ends the search for it on all networks.
  const isAnyMissing = peers.some(({ state, reachable }) => state !== 'left' && !reachable);
  return fault(MULTICAST, found, isAnyMissing ? null : cliCommand('restart --no-mdns'));
}

/** Null unless macOS denies this machine the local network. */
export function localNetworkFinding({ network }: DoctorReport): Finding | null {
  if (network === undefined || !isDenied(network)) return null;
  const { text, remedy } = explainOwnDenial(network);
  return fault('local network', text, remedy);
}
