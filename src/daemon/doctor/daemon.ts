import { readFileSync } from 'node:fs';
import { hasCode, isTable, messageOf, NODE_VERSION_MIN, ownCommand, parseJson, VERSION } from '../../util/index.ts';
import { ifThere } from '../../platform/if-there.ts';
import type { DoctorReport } from '../../protocol/doctor.ts';
import type { Home } from '../../settings/home-paths.ts';
import { holderOf } from '../../settings/daemon-lock.ts';
import { programHash } from '../../platform/program-hash.ts';
import { type ApiClient, connectDaemon } from '../../client/api-client.ts';
import { fault, type Finding, well } from './check.ts';

const DAEMON = 'daemon';

export interface DaemonReport {
  readonly finding: Finding;
  readonly api: ApiClient | null;
  /** Null also for a daemon that is too old to tell. */
  readonly report: DoctorReport | null;
}

/** Connects to the daemon and asks for its report. The caller closes `api`, which is null if no daemon answers. */
export async function checkDaemon(home: Home): Promise<DaemonReport> {
  let api: ApiClient;
  try {
    api = await connectDaemon(home.controlSocket, 'cli');
  } catch (error) {
    return { finding: connectFailure(home, error), api: null, report: null };
  }
  const { pid, version } = api.daemon;
  try {
    const report = await api.call('doctor', {});
    const otherVersion = `has version ${version}, and this program has ${VERSION}: it was started before an upgrade`;
    const otherBuild = `runs another build than this program (pid ${pid}): it was started before an upgrade, or from elsewhere`;
    if (version === VERSION && report.program === programHash())
      return { finding: well(DAEMON, `runs, version ${version}, pid ${pid}`), api, report };
    const found = version === VERSION ? otherBuild : otherVersion;
    return { finding: fault(DAEMON, found, ownCommand('restart')), api, report };
  } catch (error) {
    const isOld = hasCode(error, 'protocol_mismatch');
    const found = isOld
      ? `is older than this program (version ${version}, pid ${pid}): it was started before an upgrade`
      : `runs (pid ${pid}), and does not say how it is: ${messageOf(error)}`;
    return { finding: fault(DAEMON, found, ownCommand('restart')), api, report: null };
  }
}

function connectFailure(home: Home, error: unknown): Finding {
  if (!hasCode(error, 'daemon_not_running')) {
    const pid = holderOf(home.lock);
    // Killing the daemon is safe: its jobs go on in the runner, as after a crash.
    const remedy = pid === null ? null : `kill -KILL ${pid}; ${ownCommand('up')}`;
    return fault(DAEMON, `does not answer: ${messageOf(error)}`, remedy);
  }
  const why = lastStartFailure(home);
  return fault(DAEMON, why === null ? 'does not run' : `does not run; its last start failed: ${why}`, ownCommand('up'));
}

function lastStartFailure(home: Home): string | null {
  const text = ifThere(() => readFileSync(home.startReport, 'utf8'), ['ENOENT', 'ENOTDIR']);
  const last = text?.trim().split('\n').at(-1);
  if (last === undefined || last === '') return null;
  const entry = parseJson(last);
  return isTable(entry) && typeof entry['message'] === 'string' ? entry['message'] : last;
}

export function nodeVersionFinding(version = process.versions.node): Finding {
  const isOld = version.localeCompare(NODE_VERSION_MIN, 'en', { numeric: true }) < 0;
  return isOld
    ? fault('Node.js', `is version ${version}; meshwork needs ${NODE_VERSION_MIN} or newer`)
    : well('Node.js', `version ${version}`);
}
