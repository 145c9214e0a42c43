// `doctor`'s checks of this node's port and mDNS, and of each peer's link, version, clock, load and
// acceptance of jobs.
import { connect } from 'node:net';
import {
  formatDuration,
  isOlderVersion,
  messageOf,
  olderNodeReport,
  cliCommand,
  VERSION,
} from '../../util/index.ts';
import { system } from '../../platform/system/this-system.ts';
import type { Check, DoctorReport, PeerFindings } from '../../protocol/doctor.ts';
import type { JobSpec } from '../../protocol/job-spec.ts';
import { mayBeBlocked } from '../../platform/local-network-advice.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { checkOf, commandIn, fault, type Finding, pass } from './check.ts';
import { DEFAULT_PORT } from '../../settings/config-schema.ts';

/**
 * The tolerated clock difference: tools such as make compare file times, and invitations expire
 * after minutes.
 */
const CLOCK_MS_MAX = 5000;
const ANSWERS_SHOWN_MAX = 4;
/** Refusals that are not faults: the node's owner chose them, or they are temporary. */
const HARMLESS_REFUSALS = new Set([
  'not_accepted',
  'exec_off',
  'denied',
  'draining',
  'full',
  'overloaded',
  'memory',
]);

/** Checks each peer that has not left the mesh. If a peer has no link, only the link is checked. */
export async function peerChecks(api: ApiClient, report: DoctorReport): Promise<Check[]> {
  const { peers, local_network: advice = null } = report;
  const present = peers.filter(({ state }) => state !== 'left');
  const each = present.map(async (peer) => {
    const findings = [linkFinding(peer, advice)];
    if (peer.reachable)
      findings.push(
        versionFinding(peer),
        clockFinding(peer),
        loadFinding(peer),
        await jobsFinding(api, peer),
      );
    return findings.map((finding) => checkOf(peer.name, finding));
  });
  return (await Promise.all(each)).flat();
}

/** Whether a peer is linked; if not, why this node refused it, or how its addresses answered. */
function linkFinding(peer: PeerFindings, advice: string | null): Finding {
  const { name, reachable, refused, dials } = peer;
  const state = peer.stopped === true ? 'stopped' : peer.state && 'unreachable';
  if (reachable) return pass('link', 'is linked');
  const silent =
    state === null ? 'nothing was heard of it since the daemon started' : `it is ${state}`;
  if (refused !== null) return fault('link', `no link: it ${refused}`, commandIn(refused));
  if (peer.restarting === true)
    return fault(
      'link',
      'no link, it is restarting its daemon; its jobs go on, and it links again by itself',
    );
  const reported = dials.slice(-ANSWERS_SHOWN_MAX).map(({ message }) => message);
  const untried = `no address of it ${peer.dialling === true ? 'has answered yet' : 'is known'}`;
  const found = `no link, ${silent}: ${reported.join('; ') || untried}`;
  const kinds = new Set(dials.map(({ kind }) => kind));
  if (kinds.has('untrusted') || kinds.has('revoked'))
    return fault('link', `${found}. A new invitation lets this node in again`, cliCommand('leave'));
  if (advice !== null && mayBeBlocked(dials))
    return fault('link', `${found}. If it is switched on, ${advice}`);
  // Only a machine that is awake refuses a connection.
  if (peer.stopped === true || kinds.has('refused'))
    return fault('link', found, `on ${name}: meshwork up`);
  const guess =
    'It may be asleep, switched off or on another network, and links by itself once it is back';
  return fault('link', `${found}. ${guess}`);
}

/**
 * If the peer and this node have different releases, reports the older one as a fault, though they
 * work together.
 */
function versionFinding(peer: PeerFindings): Finding {
  const theirs = peer.version ?? VERSION;
  if (isOlderVersion(VERSION, theirs)) {
    const found = `has version ${theirs}, and this node the older ${VERSION}: an admin with that version can upgrade this node, or install it here`;
    return fault('version', found, cliCommand('restart'));
  }
  const older = olderNodeReport(peer);
  return older === null
    ? pass('version', theirs)
    : fault('version', `${older.found}. ${older.advice}`, older.remedy);
}

function clockFinding({ clock_ahead_ms: aheadMs }: PeerFindings): Finding {
  if (aheadMs === null) return pass('clock', 'is not told by its release');
  if (Math.abs(aheadMs) <= CLOCK_MS_MAX) return pass('clock', 'agrees with this machine');
  const found = `is ${formatDuration(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} this machine's: builds take old files for new ones. Set the clock of the one that is wrong`;
  return fault('clock', found, system.setsClock);
}

/** Reports the peer's load. An overloaded peer passes the check, too. */
function loadFinding({ overloaded_ms: overloadedMs }: PeerFindings): Finding {
  if (overloadedMs === null) return pass('load', 'is not overloaded');
  return pass(
    'load',
    `has been overloaded for ${formatDuration(overloadedMs)}: it gets commands last`,
  );
}

/**
 * Asks by a dry run whether the peer would run this node's commands. A refusal by its owner's
 * choice is no fault.
 */
async function jobsFinding(api: ApiClient, { id }: PeerFindings): Promise<Finding> {
  const spec: JobSpec = { ...NOOP_JOB, target: { kind: 'node', node: id } };
  const refusal = await whyRefuses(api, id, spec);
  if (refusal === null) return pass('jobs', 'takes commands of this node');
  return refusal.isFault
    ? fault('jobs', refusal.text, commandIn(refusal.text))
    : pass('jobs', refusal.text);
}

type Refusal = { readonly text: string; readonly isFault: boolean };

/** Why a node would not take a job; null if it would. */
export async function whyRefuses(
  api: ApiClient,
  id: string,
  spec: JobSpec,
): Promise<Refusal | null> {
  const answer = await api.call('explain', { spec }).catch((error: unknown) => messageOf(error));
  if (typeof answer === 'string')
    return { text: `could not be asked whether it runs commands: ${answer}`, isFault: true };
  const { candidates, rejected, error } = answer;
  if (candidates.some((one) => one.id === id)) return null;
  const reasons = rejected.find((one) => one.id === id)?.reasons ?? [];
  // The original text is replaced, because it advises a command that only admins can run.
  const drained = 'is drained: it takes no new jobs of others';
  const texts = reasons.map(({ code, text }) => (code === 'draining' ? drained : text));
  return {
    text: texts.join('; ') || (error?.message ?? 'no reason is told'),
    isFault: reasons.length === 0 || reasons.some(({ code }) => !HARMLESS_REFUSALS.has(code)),
  };
}

/** A job that does nothing, and that every node can run. */
export const NOOP_JOB: JobSpec = {
  command: { kind: 'line', line: ':' },
  cwd: '/',
  env: {},
  umask: 0o022,
  requires: { os: 'any', arch: 'any', capabilities: [], cpus: null, memory_bytes: null },
  target: { kind: 'any' },
  timeout_ms: null,
  merge: false,
  terminal: null,
  durable: false,
  stdin: false,
  retries: 0,
  idempotent: false,
  priority: 0,
  submitter: 'doctor',
  sync: null,
  avoid: [],
};

const ANSWER_MS_MAX = 2000;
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
  if (!(await acceptsConnections(target, port))) {
    const found = `nobody answers at ${target}:${port}, where the daemon listens: a firewall of this machine may be in the way`;
    return fault('port', found, cliCommand('restart'));
  }
  const names = peers.flatMap(({ elsewhere, name }) => (elsewhere ? [name] : [])).join(', ');
  if (LOOPBACK.test(host) && names !== '') {
    const found = `the daemon listens at ${at}, which only this machine reaches: ${names} cannot link to it`;
    return fault(
      'port',
      found,
      cliCommand(`restart --listen 0.0.0.0:${port === 0 ? DEFAULT_PORT : port}`),
    );
  }
  return pass('port', `listens at ${at}`);
}

function acceptsConnections(host: string, port: number): Promise<boolean> {
  const socket = connect({ host, port, timeout: ANSWER_MS_MAX });
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true));
    for (const failure of ['timeout', 'error']) socket.once(failure, () => resolve(false));
  }).finally(() => socket.destroy());
}

export function multicastFinding({
  mdns: { state, message },
  local_network: advice = null,
}: DoctorReport): Finding {
  if (state === 'off')
    return pass('multicast', 'mDNS is off: nodes are found by known addresses and --peer');
  if (state !== 'failed') return pass('multicast', 'mDNS runs');
  const permission = advice === null ? '' : `. ${advice}`;
  const found = `mDNS does not work (${message}): nodes are found by known addresses and --peer alone${permission}`;
  return fault('multicast', found, cliCommand('restart --no-mdns'));
}
