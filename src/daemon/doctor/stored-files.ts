import { accessSync, constants, statSync } from 'node:fs';
import { join } from 'node:path';
import { countOf, messageOf, cliCommand, quoteWord, UNLIMITED } from '../../util/index.ts';
import { findProject, homeFolders } from '../../sync/scan/project-root.ts';
import { fileFault } from '../../platform/files/file-fault.ts';
import { ifThere, MISSING } from '../../platform/files/if-there.ts';
import { limitsOf } from '../../platform/system/limits.ts';
import { checkProjectSettings, SETTINGS_REMEDY } from '../../sync/origin/project-settings.ts';
import type { Config } from '../../settings/config-schema.ts';
import { loadConfig } from '../../settings/load-config.ts';
import type { Home } from '../../settings/home-paths.ts';
import { homeRisk, riskNotice } from '../../settings/home-risk.ts';
import type { DoctorReport } from '../../protocol/doctor.ts';
import { verifyAudit } from '../../client/audit.ts';
import { commandIn, fault, type Finding, pass } from './check.ts';

/**
 * Checks config.toml, the environment and .meshwork.toml. `config` is null if no daemon can start
 * with them.
 */
export async function settingsFindings(
  home: Home,
): Promise<{ config: Config | null; findings: Finding[] }> {
  const ofProject = await projectSettingsFaults();
  try {
    // Access is checked first: an error about the settings would wrongly make the user correct
    // their content.
    ifThere(() => accessSync(home.config, constants.R_OK), MISSING);
    const { config, warnings } = loadConfig(home.config, process.env);
    const problems = [...warnings.map((warning) => fault('settings', warning)), ...ofProject];
    return { config, findings: problems.length > 0 ? problems : [pass('settings', 'are valid')] };
  } catch (error) {
    const whyUnreadable = fileFault(error, home.config)?.message ?? null;
    const found = `${whyUnreadable ?? messageOf(error)}. A daemon that runs keeps its settings, and none can start with these`;
    const remedy = whyUnreadable === null ? null : commandIn(whyUnreadable);
    return { config: null, findings: [fault('settings', found, remedy), ...ofProject] };
  }
}

/** The root of the project in which the current directory lies; null if there is none. */
export function currentProjectRoot(): string | null {
  const project = ifThere(() => findProject(process.cwd(), null, homeFolders([])));
  return project?.ok === true ? (project.value?.root ?? null) : null;
}

async function projectSettingsFaults(): Promise<Finding[]> {
  try {
    const root = currentProjectRoot();
    if (root === null) return [];

    const settings = await checkProjectSettings(root);
    return settings.ok ? [] : [fault('settings', `${settings.error} ${SETTINGS_REMEDY}`)];
  } catch (error) {
    return [fault('settings', messageOf(error))];
  }
}

/**
 * Checks that this account can use MESHWORK_HOME, and that no other account can replace that
 * folder.
 */
export function homeFindings({ path }: Home): Finding[] {
  const obstacle = homeObstacle(path);
  const risk = homeRisk(path);
  const faults = [
    ...(obstacle === null
      ? []
      : [fault('home', `${obstacle}. No daemon can start with it`, commandIn(obstacle))]),
    ...(risk === null ? [] : [fault('home', riskNotice(path, risk), risk.remedy)]),
  ];
  return faults.length > 0 ? faults : [pass('home', `${path} is safe from other accounts`)];
}

/** Why this account cannot use the folder; null if it can, or if there is none yet. */
function homeObstacle(path: string): string | null {
  try {
    const isFolder = ifThere(() => statSync(path).isDirectory());
    if (isFolder === true) accessSync(path, constants.R_OK | constants.W_OK | constants.X_OK);
    return isFolder === false
      ? `${path} is not a folder: name another with --home or MESHWORK_HOME`
      : null;
  } catch (error) {
    return messageOf(fileFault(error, path) ?? error);
  }
}

/**
 * Checks that no line of the audit log is missing or changed.
 * @param report null if no daemon gives one
 */
export async function auditFinding(home: Home, report: DoctorReport | null): Promise<Finding> {
  if (ifThere(() => statSync(home.identity), MISSING) === null)
    return pass('audit log', 'begins with the first start of a daemon');
  const { faults, lines, more } = await verifyAudit(home, async () => report?.audit_last ?? null);
  const [first, ...others] = faults;
  const loss = report?.audit_loss ?? null;
  if (first === undefined && loss !== null) return fault('audit log', loss, commandIn(loss));
  if (first === undefined) return pass('audit log', `is whole, ${countOf(lines, 'line')}`);
  const further = others.length + more.faults;
  const rest = further === 0 ? '' : `, and ${further} more`;
  const found = `is not whole: ${first.found}${rest} (\`${cliCommand('audit verify')}\` tells more). Once you know why, begin a new one`;
  const aside = quoteWord(join(home.path, 'audit.old'));
  const remedy = `mkdir -p ${aside} && mv ${quoteWord(home.auditLog)}* ${aside} && ${cliCommand('restart')}`;
  return fault('audit log', found, remedy);
}

/** Each link needs two file descriptors, each command about ten, and a sync of a project more. */
const OPEN_FILES_MIN = 1024;
/** The system counts all processes and threads of the account. */
const PROCESSES_MIN = 512;
const OPEN_FILES_ADVISED = OPEN_FILES_MIN * 4;
const PROCESSES_ADVISED = PROCESSES_MIN * 8;

/**
 * Whether the process may have enough open files and processes. No fault if the system does not
 * tell.
 */
export function limitsFinding(pid: number): Finding {
  const limits = limitsOf(pid);
  if (limits === null) return pass('limits', 'are unknown on this system');
  const files = limits['n']?.soft ?? UNLIMITED;
  const processes = limits['u']?.soft ?? UNLIMITED;
  const restart = cliCommand('restart');
  if (files < OPEN_FILES_MIN) {
    const found = `let the daemon open ${files} files, ${OPEN_FILES_MIN} are needed for links and commands`;
    return fault('limits', found, `ulimit -n ${OPEN_FILES_ADVISED} && ${restart}`);
  }
  if (processes < PROCESSES_MIN) {
    const found = `let this account have ${processes} processes, ${PROCESSES_MIN} are needed for commands`;
    return fault('limits', found, `ulimit -u ${PROCESSES_ADVISED} && ${restart}`);
  }
  const shown = (limit: number): string => (limit === UNLIMITED ? 'any number of' : String(limit));
  return pass('limits', `${shown(files)} open files, ${shown(processes)} processes`);
}
