import { formatDuration, messageOf, VERSION } from '../../util/index.ts';
import { system } from '../../platform/system/this-system.ts';
import type { Check, DoctorReport, PeerFindings } from '../../protocol/doctor.ts';
import type { JobSpec } from '../../protocol/jobs/job-spec.ts';
import type { OwnNetwork } from '../../protocol/mesh/link-causes.ts';
import { explainCause, explainDenialOf } from '../../mesh/rules/missing-links/cause-texts.ts';
import type { ApiClient } from '../../client/api-client.ts';
import { checkOf, commandIn, fault, type Finding, pass } from './check.ts';
import { withReinstallAdvice } from './namesakes.ts';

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
  const { peers, network } = report;
  const present = peers.filter(({ state }) => state !== 'left');
  const each = present.map(async (peer) => {
    const link = withReinstallAdvice(linkFinding(peer, network), peer, report);
    const findings = [link, ...denialFindings(peer, network)];
    if (peer.reachable) findings.push(versionFinding(peer), clockFinding(peer), loadFinding(peer));
    if (takesQuestions(peer)) findings.push(await jobsFinding(api, peer));
    return findings.map((finding) => checkOf(peer, finding));
  });
  return (await Promise.all(each)).flat();
}

export const takesQuestions = (peer: PeerFindings): boolean =>
  peer.reachable && !peer.has_other_protocol;

function linkFinding(peer: PeerFindings, network: OwnNetwork): Finding {
  const { name, reachable, refused, cause, linked_at: at } = peer;
  if (reachable) return pass('link', at === null ? 'is linked' : `is linked at ${at}`);
  if (refused !== null) {
    const upgrade = peer.has_other_protocol ? peer.upgrade : null;
    return fault('link', `no link: it ${refused}`, upgrade?.remedy ?? commandIn(refused));
  }

  const found = `no link, ${absenceText(peer)}`;
  if (cause === null) return fault('link', found);

  const { text, remedy } = explainCause(cause, name, network);
  return fault('link', text === '' ? found : `${found}. ${text}`, remedy);
}

function absenceText({ state, stopped, restarting, dials, dialling }: PeerFindings): string {
  if (restarting === true) return 'it is restarting its daemon';

  const silence =
    state === null ? 'nothing was heard of it since the daemon started' : 'it is unreachable';
  const answers = dials
    .filter(({ isOwnKey }) => isOwnKey !== true)
    .slice(-ANSWERS_SHOWN_MAX)
    .map(({ message }) => message);
  const whyNoAnswers = `no address of it ${dialling === true ? 'has answered yet' : 'is known'}`;
  return `${stopped === true ? 'it is stopped' : silence}: ${answers.join('; ') || whyNoAnswers}`;
}

/** A Mac that is denied the local network still accepts links, but can't make any. */
function denialFindings(peer: PeerFindings, network: OwnNetwork): Finding[] {
  if (peer.local_network !== 'denied') return [];
  const { text, remedy } = explainDenialOf(peer.name, network);
  return [fault('local network', text, remedy)];
}

function versionFinding({ version, upgrade }: PeerFindings): Finding {
  if (upgrade === null) return pass('version', version ?? VERSION);
  return fault('version', upgrade.text, upgrade.remedy);
}

function clockFinding({ clock_ahead_ms: aheadMs }: PeerFindings): Finding {
  if (aheadMs === null) return pass('clock', 'is not known yet');
  if (Math.abs(aheadMs) <= CLOCK_MS_MAX) return pass('clock', 'agrees with this machine');
  const found = `is ${formatDuration(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} this machine's: builds take old files for new ones. Set the clock of the one that is wrong`;
  return fault('clock', found, system.clockSyncCommand);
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
    text: texts.join('; ') || (error?.message ?? 'it gave no reason'),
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
