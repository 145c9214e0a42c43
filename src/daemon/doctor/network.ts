import { tryConnect } from '../../platform/try-connect.ts';
import { cliCommand, OPEN_MDNS_ADVICE, quoteWord } from '../../util/index.ts';
import type { DialAnswer, DoctorReport } from '../../protocol/doctor.ts';
import { type Config, DEFAULT_PORT, formatHostPort } from '../../settings/config-schema.ts';
import { isDenied, networkFaultOf } from '../../mesh/rules/missing-links/cause.ts';
import {
  explainNetworkFault,
  explainOwnDenial,
} from '../../mesh/rules/missing-links/cause-texts.ts';
import { advice, fault, type Finding, pass } from './check.ts';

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
  const at = formatHostPort({ host, port });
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
  const kind = networkFaultOf(network);
  if (kind === null) return null;
  if (kind === 'denied') return fault(MULTICAST, 'mDNS does not work without the local network');

  const { text, remedy } = explainNetworkFault(kind, network);
  const needsNoRemedy = kind === 'only IPv6' && remedy === null;
  return needsNoRemedy ? pass(MULTICAST, text) : fault(MULTICAST, text, remedy);
}

function failedMdnsFinding({ mdns, network, peers }: DoctorReport): Finding {
  const found = `mDNS does not work (${mdns.message}): nodes are found by known addresses and --peer alone`;
  if (network.os === 'linux' && mdns.blocked)
    return fault(MULTICAST, `${found}. If a firewall here is the cause, ${OPEN_MDNS_ADVICE}`);

  // Turning mDNS off brings no member back, and ends the search for it on all networks.
  const isAnyMissing = peers.some(({ state, reachable }) => state !== 'left' && !reachable);
  return fault(MULTICAST, found, isAnyMissing ? null : cliCommand('restart --no-mdns'));
}

/** Null unless macOS denies this machine the local network. */
export function localNetworkFinding({ network }: DoctorReport): Finding | null {
  if (!isDenied(network)) return null;
  const { text, remedy } = explainOwnDenial(network);
  return fault('local network', text, remedy);
}

/**
 * Reports each address of `--peer` at which no member of the mesh answers.
 * @param config the settings without the daemon's flags
 */
export function unansweredFindings(report: DoctorReport, config: Pick<Config, 'peers'>): Finding[] {
  return report.unanswered.map((answer) => {
    const { address, message } = answer;
    const isOfFile = config.peers.map(formatHostPort).includes(address);
    const found = `${address}, given by ${isOfFile ? '`peers` in config.toml' : '--peer'}, leads to no node of this mesh: ${message}`;
    const remedy = isOfFile ? null : cliCommand(`restart --no-peer ${quoteWord(address)}`);
    return isLinkedOtherwise(answer, report)
      ? advice('peer address', `${found}. No link needs it, so it can be removed`, remedy)
      : fault('peer address', found, remedy);
  });
}

/** An address that no member is known to have had may be meant for any of them. */
function isLinkedOtherwise({ address, kind }: DialAnswer, { peers }: DoctorReport): boolean {
  // The node of another mesh answers there, and `--peer` can't make it a member.
  if (kind === 'untrusted') return false;
  const present = peers.filter(({ state }) => state !== 'left');
  const owners = present.filter(({ addresses }) => addresses.includes(address));
  const meant = owners.length > 0 ? owners : present;
  return meant.length > 0 && meant.every(({ reachable }) => reachable);
}
