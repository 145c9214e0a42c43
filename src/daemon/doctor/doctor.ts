import { hasCode, isTable, messageOf, cliCommand, parseJson, VERSION } from '../../util/index.ts';
import { fileFault } from '../../platform/files/file-fault.ts';
import type { Check, DoctorReport } from '../../protocol/doctor.ts';
import { PROTOCOL } from '../../protocol/version.ts';
import { type Config, configSchema } from '../../settings/config-schema.ts';
import { nodeName } from '../../settings/load-config.ts';
import { firstHostName, givenName } from '../../settings/host-name.ts';
import type { Home } from '../../settings/home-paths.ts';
import { buildChecks } from './builds.ts';
import {
  advice,
  type CheckedNode,
  checkOf,
  commandIn,
  fault,
  type Finding,
  pass,
} from './check.ts';
import { claudeFinding } from './claude-code.ts';
import { clusterFinding, controlGroupFinding, loginFindings, ownPathFinding } from './commands.ts';
import { costlyFindings } from './costly-commands.ts';
import { diskFindings } from './disks.ts';
import { groupedByNode, nameFindings } from './namesakes.ts';
import {
  localNetworkFinding,
  multicastFinding,
  portFinding,
  unansweredFindings,
} from './network.ts';
import { peerChecks } from './peers.ts';
import { auditFinding, homeFindings, limitsFinding, settingsFindings } from './stored-files.ts';
import { TRIAL, trialChecks } from './trial.ts';
import { unprovenScriptsFinding } from './unproven-scripts.ts';
import { upkeepChecks } from './upkeep.ts';
import { variablesFinding } from './variables.ts';
import { platformChecks } from './platforms.ts';
import { MISSING, textIn } from '../../platform/files/if-there.ts';
import { holderOf } from '../../platform/storage/process-lock.ts';
import { programHash } from '../../platform/program-hash.ts';
import { type ApiClient, connectDaemon } from '../../client/api-client.ts';
import { reportAfterDials } from '../../client/link-reports.ts';

/**
 * Runs `meshwork doctor`: checks this machine, its agents and each peer, and changes nothing.
 * @param checkAgents checks what `meshwork setup` set up
 * @param trial if given, a tiny project is run on each node until this signal aborts
 */
export async function examine(
  home: Home,
  checkAgents: (hasDaemon: boolean) => Promise<readonly Finding[]>,
  trial: AbortSignal | null,
): Promise<readonly Check[]> {
  const daemon = await checkDaemon(home).catch((error: unknown): DaemonReport => ({
    finding: failedCheck('daemon', error),
    api: null,
    report: null,
  }));
  try {
    const settings = await settingsFindings(home);
    const config = settings.config ?? configSchema.parse({});
    const self: CheckedNode = daemon.report ?? { name: nameWithoutDaemon(home, config) };

    const ofMachine = await machineFindings(home, config, daemon, checkAgents);
    const nodeJs = pass('Node.js', `version ${process.versions.node}`);
    const own = [nodeJs, daemon.finding, ...settings.findings, ...ofMachine];
    const ofMesh = await meshChecks(daemon, self);
    const tried = trial === null ? [] : await tryNodes(daemon, self, config, trial);
    return groupedByNode([...own.map((one) => checkOf(self, one)), ...ofMesh, ...tried]);
  } finally {
    daemon.api?.close();
  }
}

function nameWithoutDaemon(home: Home, config: Config): string {
  const chosen = config.name || givenName(home);
  // An unreadable home is ignored here, because the check of the home reports it.
  return chosen ?? nodeName(config, firstHostName(home, ['ENOENT', 'ENOTDIR', 'EACCES']));
}

/** Runs all checks of this machine at once. One that throws becomes a fault under its name. */
async function machineFindings(
  home: Home,
  config: Config,
  { api, report }: DaemonReport,
  checkAgents: (hasDaemon: boolean) => Promise<readonly Finding[]>,
): Promise<Finding[]> {
  const steps: readonly [name: string, run: () => Findings][] = [
    ['disk', () => diskFindings(home)],
    ['limits', () => limitsFinding(api?.daemon.pid ?? process.pid)],
    ['port', () => report && portFinding(report)],
    ['multicast', () => report && multicastFinding(report)],
    ['local network', () => report && localNetworkFinding(report)],
    ['runner', () => report && runnerFinding(report)],
    ['names', () => report && nameFindings(report)],
    ['peers', () => report && unansweredFindings(report, config)],
    ['own paths', () => (config.exec.launcher === '' ? ownPathFinding(home, report) : null)],
    ['cluster', () => clusterFinding(home, config.exec)],
    ['control groups', () => controlGroupFinding(report)],
    ['login environment', () => loginFindings(config.exec.user, report)],
    ['home', () => homeFindings(home)],
    ['audit log', () => auditFinding(home, report)],
    ['admins', () => report && adminFinding(report)],
    ['time here', () => api && report && costlyFindings(api, report.id, config)],
    ['variables', () => api && report && variablesFinding(api)],
    ['own scripts', () => unprovenScriptsFinding(config)],
    ['Claude Code', () => claudeFinding(process.env['HOME'] ?? '', process.env['PATH'] ?? '')],
    ['agents', () => checkAgents(api !== null)],
  ];
  const found = await Promise.all(steps.map(([name, run]) => findingsOrFault(name, run)));
  return found.flat();
}

async function meshChecks({ api, report }: DaemonReport, self: CheckedNode): Promise<Check[]> {
  if (api === null || report === null) return [];

  const orFault = (name: string, checks: Promise<Check[]>): Promise<Check[]> =>
    checks.catch((error: unknown) => [checkOf(self, failedCheck(name, error))]);
  return [
    ...doubleChecks(report),
    ...(await peerChecks(api, report)),
    ...report.full_quotas.map(fullQuotaCheck),
    ...(await upkeepChecks(api, report)),
    ...(await orFault('platform', platformChecks(api))),
    ...(await orFault('builds', buildChecks(api))),
  ];
}

async function tryNodes(
  { api, report, finding }: DaemonReport,
  self: CheckedNode,
  config: Config,
  interrupted: AbortSignal,
): Promise<Check[]> {
  if (api !== null && report !== null)
    return trialChecks(api, report, config.exec.user, interrupted);
  const found = 'nothing was tried, since that needs the daemon';
  return [checkOf(self, fault(TRIAL, found, finding.remedy))];
}

type Findings = Finding | readonly Finding[] | null | Promise<Finding | readonly Finding[] | null>;

async function findingsOrFault(name: string, run: () => Findings): Promise<readonly Finding[]> {
  try {
    return [(await run()) ?? []].flat();
  } catch (error) {
    return [failedCheck(name, error)];
  }
}

function failedCheck(name: string, error: unknown): Finding {
  const why = messageOf(fileFault(error, name) ?? error);
  return fault(name, `could not be looked at: ${why}`, commandIn(why));
}

const runnerFinding = ({ runner, earlier_runner: earlier }: DoctorReport): Finding =>
  runner === null
    ? pass('runner', earlier ?? 'answers')
    : fault('runner', runner, commandIn(runner));

const doubleChecks = ({ doubles }: DoctorReport): readonly Check[] =>
  doubles.map(({ name, found, remedy }) => checkOf({ name }, fault('identity', found, remedy)));

function fullQuotaCheck(node: string): Check {
  const found =
    'had no room for the last files from here (workspaces.quota_bytes), so commands run elsewhere. The next command that gets there clears this';
  return checkOf({ name: node }, fault('quota', found, `on ${node}: meshwork prune --yes`));
}

/** A mesh without an admin is a fault. A single admin is not, since every mesh begins with one. */
export function adminFinding({
  admins,
  peers,
  name,
}: Pick<DoctorReport, 'admins' | 'peers' | 'name'>): Finding {
  if (peers.length === 0) return pass('admins', 'this node is a mesh of its own');
  const [only, ...others] = admins;
  if (only === undefined)
    return fault(
      'admins',
      'nobody can invite or revoke: the mesh has no admin',
      cliCommand('leave'),
    );
  if (others.length > 0) return pass('admins', admins.join(', '));
  const found = `only ${only} can invite and revoke: if it is lost, nobody can. Make another machine an admin, too`;
  return advice(
    'admins',
    found,
    only === name ? cliCommand('promote NODE') : `on ${only}: meshwork promote NODE`,
  );
}

const DAEMON = 'daemon';

interface DaemonReport {
  readonly finding: Finding;
  readonly api: ApiClient | null;
  /** Null if no daemon answers, or if it gives no report. */
  readonly report: DoctorReport | null;
}

/**
 * Connects to the daemon and asks for its report. The caller closes `api`, which is null if no
 * daemon answers.
 */
async function checkDaemon(home: Home): Promise<DaemonReport> {
  let api: ApiClient;
  try {
    api = await connectDaemon(home.controlSocket);
  } catch (error) {
    return { finding: connectFailure(home, error), api: null, report: null };
  }

  try {
    const report = await reportAfterDials(api);
    return { finding: sameBuildFinding(api, report), api, report };
  } catch (error) {
    return { finding: noReportFinding(api, error), api, report: null };
  }
}

function sameBuildFinding({ daemon: { pid, version } }: ApiClient, report: DoctorReport): Finding {
  if (version === VERSION && report.program === programHash())
    return pass(DAEMON, `runs, version ${version}, pid ${pid}`);

  const found =
    version === VERSION
      ? `runs another build than this program (pid ${pid}): it was started before an upgrade, or from elsewhere`
      : `has version ${version}, and this program has ${VERSION}: it was started before an upgrade`;
  return fault(DAEMON, found, cliCommand('restart'));
}

function noReportFinding(
  { daemon: { pid, version, protocol } }: ApiClient,
  error: unknown,
): Finding {
  if (hasCode(error, 'protocol_mismatch')) {
    const found = `has version ${version} (pid ${pid}), and cannot work with this program, which has ${VERSION}`;
    return fault(DAEMON, found, cliCommand(protocol < PROTOCOL ? 'upgrade' : 'restart'));
  }
  const found = `runs (pid ${pid}), and does not say how it is: ${messageOf(error)}`;
  return fault(DAEMON, found, cliCommand('restart'));
}

function connectFailure(home: Home, error: unknown): Finding {
  if (!hasCode(error, 'daemon_not_running')) {
    const pid = holderOf(home.lock);
    // Killing the daemon is safe: its jobs go on in the runner, as after a crash.
    const remedy = pid === null ? null : `kill -KILL ${pid}; ${cliCommand('up')}`;
    return fault(DAEMON, `does not answer: ${messageOf(error)}`, remedy);
  }
  const why = lastStartFailure(home);
  return fault(
    DAEMON,
    why === null ? 'does not run' : `does not run; its last start failed: ${why}`,
    cliCommand('up'),
  );
}

function lastStartFailure(home: Home): string | null {
  const text = textIn(home.startReport, MISSING);
  const last = text?.trim().split('\n').at(-1);
  if (last === undefined || last === '') return null;
  const entry = parseJson(last);
  return isTable(entry) && typeof entry['message'] === 'string' ? entry['message'] : last;
}
