// `doctor`'s checks of how this node runs commands: views ("own paths"), cgroups, login
// environment, git and cluster.
import { join } from 'node:path';
import { realpath } from 'node:fs/promises';
import { resolveExecUser } from '../../platform/machine/exec-user.ts';
import { captureLoginEnvironment } from '../../platform/machine/login-environment.ts';
import { findExecutable } from '../../platform/machine/path-scan.ts';
import { cgroupsProblem } from '../../processes/control-groups.ts';
import { MADE_LIST } from '../../processes/rules/made-path.ts';
import { PathViews } from '../../processes/views/path-views.ts';
import { cliCommand, silentLogger, sumOf } from '../../util/index.ts';
import { NO_ACCESS, textIn } from '../../platform/files/if-there.ts';
import { outputOf } from '../../platform/run-program.ts';
import { system } from '../../platform/system/this-system.ts';
import type { LoginEnvironment } from '../../platform/machine/machine-interface.ts';
import type { DoctorReport } from '../../protocol/doctor.ts';
import type { Home } from '../../settings/home-paths.ts';
import { advice, commandIn, fault, type Finding, pass } from './check.ts';
import { lookUpCommand } from '../../processes/program-search.ts';
import { notSharedText, SlurmClient } from '../../jobs/cluster/slurm-client.ts';
import type { Config } from '../../settings/config-schema.ts';

const GIT_MS_MAX = 10_000;

/**
 * Kernel settings that forbid user namespaces to all but root, each with its forbidding and its
 * allowing value.
 */
const USERNS_SETTINGS: readonly (readonly [
  key: string,
  forbiddingValue: string,
  allowingValue: string,
  forbiddenBy: string,
])[] = [
  ['kernel.apparmor_restrict_unprivileged_userns', '1', '0', 'AppArmor'],
  ['kernel.unprivileged_userns_clone', '0', '1', 'The kernel'],
  ['user.max_user_namespaces', '0', '10000', 'The kernel'],
];
/** This file is read at each boot, after Ubuntu's own 10-apparmor.conf. */
const SETTINGS_FILE = '/etc/sysctl.d/60-meshwork.conf';
/**
 * Matches errors that show that the util-linux programs are missing, or are BusyBox's, which need
 * root for a view.
 */
const MISSING_PROGRAMS =
  /BusyBox|unrecognized option|unknown capability|ENOENT|not (found|installed)/;

const kernelSetting = (key: string): string | undefined =>
  textIn(join('/proc/sys', ...key.split('.')), NO_ACCESS)?.trim();

/**
 * Whether commands that other nodes send here see their project at the path that it has on those
 * nodes.
 */
export async function ownPathFinding(home: Home, report: DoctorReport | null): Promise<Finding> {
  const name = 'own paths';
  // The report has `local_network` only if the daemon's facts say that it runs on a Mac.
  const isMac = typeof report?.local_network === 'string';
  if (!system.hasNamespaces || isMac)
    return pass(name, 'only Linux shows projects at their own paths: they are translated');
  const problem = report === null ? await whyNoOwnPaths(home) : report.own_paths;
  if (problem === null) return pass(name, 'projects of other nodes are shown at their own paths');
  return noViewsFinding(problem, kernelSetting);
}

export async function noViewsFinding(
  problem: string,
  settingOf: typeof kernelSetting,
): Promise<Finding> {
  const name = 'own paths';
  const found = `projects of other nodes cannot be shown at their own paths (${problem}): commands that need that go elsewhere`;
  const forbidding = USERNS_SETTINGS.find(([key, value]) => settingOf(key) === value);
  if (forbidding === undefined)
    return fault(
      name,
      found,
      MISSING_PROGRAMS.test(problem) ? await installCommand('util-linux', '') : null,
    );
  const [key, , allowingValue, forbiddenBy] = forbidding;
  const why = `${forbiddenBy} forbids user namespaces to ordinary accounts. The remedy allows them to all accounts, also after a reboot`;
  const allowForGood = `echo ${key}=${allowingValue} | sudo tee -a ${SETTINGS_FILE} && sudo sysctl -p ${SETTINGS_FILE}`;
  return fault(name, `${found}. ${why}`, `${allowForGood} && ${cliCommand('restart')}`);
}

async function whyNoOwnPaths(home: Home): Promise<string | null> {
  const views = new PathViews({
    user: null,
    madeList: join(home.workspaces, MADE_LIST),
    log: silentLogger,
  });
  await views.probe();
  return views.problem;
}

/**
 * Whether commands get cgroups. Having none is no fault: many systems give none without a login
 * session.
 */
export function controlGroupFinding(report: DoctorReport | null): Finding {
  const problem = report === null ? cgroupsProblem() : report.control_groups;
  const without = `none (${problem}): a process that hides from its command may outlive it`;
  return pass('control groups', problem === null ? 'each command gets one' : without);
}

/** Checks the login environment that a daemon would get if it started now, and the git in it. */
export async function loginFindings(
  execUser: string,
  report: DoctorReport | null,
): Promise<Finding[]> {
  const user = await resolveExecUser(execUser, process.env);
  const login = await captureLoginEnvironment({ user, daemonEnv: process.env });
  return [loginFinding(login, report), await gitFinding(login.env)];
}

function loginFinding({ warning, user }: LoginEnvironment, report: DoctorReport | null): Finding {
  const name = 'login environment';
  if (warning !== null) return fault(name, warning, cliCommand('restart'));
  if (report !== null && report.login !== null) {
    return fault(
      name,
      `works now, but did not when the daemon started: ${report.login}`,
      cliCommand('restart'),
    );
  }
  return pass(name, `is that of ${user}`);
}

const INSTALLERS = ['apt-get install', 'dnf install', 'pacman -S', 'zypper install', 'apk add'];

/**
 * The command that installs a package on this machine; null if none is known. On a Mac, only git is
 * ever asked for.
 */
async function installCommand(name: string, searchPath: string): Promise<string | null> {
  for (const command of [
    'xcode-select --install',
    ...INSTALLERS.map((words) => `sudo ${words} ${name}`),
  ]) {
    const [program = ''] = command.replace('sudo ', '').split(' ');
    if ((await findExecutable(program, `${searchPath}:/usr/sbin:/usr/bin:/sbin:/bin`)) !== null)
      return command;
  }
  return null;
}

async function gitFinding(env: LoginEnvironment['env']): Promise<Finding> {
  const path = env['PATH'] ?? '';
  const file = await findExecutable('git', path);
  // macOS has a stub named git, which only offers to install the real one.
  const version =
    file === null
      ? null
      : await outputOf({ file, args: ['--version'], env, timeoutMs: GIT_MS_MAX });
  if (version !== null) return pass('git', version.trim());
  const found = `is not on the PATH of a login shell (${path}): files that git ignores are sent like all others`;
  return fault('git', found, await installCommand('git', path));
}

const CLUSTER = 'cluster';
const PROBE_WAIT_S = 10;
/** What srun prints if Slurm accepted a job, but no machine became free in time. */
const BUSY = /nodes are busy/;

/**
 * Checks that `exec.launcher`, if set, can start commands. With Slurm, a tiny job looks for
 * MESHWORK_HOME.
 */
export async function clusterFinding(home: Home, exec: Config['exec']): Promise<Finding | null> {
  const { launcher, launcher_options: options } = exec;
  if (launcher === '') return null;
  const user = await resolveExecUser(exec.user, process.env);
  const { env } = await captureLoginEnvironment({ user, daemonEnv: process.env });
  if (launcher !== 'slurm') {
    const lookup = await lookUpCommand(launcher[0] ?? '', env['PATH'], '/');
    return lookup.kind === 'found'
      ? pass(CLUSTER, `${lookup.file} starts commands`)
      : fault(CLUSTER, lookup.message);
  }
  return slurmFinding(new SlurmClient(env, options), home.path);
}

export async function slurmFinding(slurm: SlurmClient, home: string): Promise<Finding> {
  const machines = await slurm.machines();
  if (!machines.ok) return fault(CLUSTER, machines.error);
  const survey = await slurm.probe(await realpath(home), PROBE_WAIT_S);
  if (!survey.ok && BUSY.test(survey.error)) {
    const found = `Slurm takes jobs, but had no free machine within ${PROBE_WAIT_S} s, so the shared disk was not checked`;
    return advice(CLUSTER, found, 'run this check again when the cluster has room');
  }
  if (!survey.ok) return fault(CLUSTER, `a tiny job did not run: ${survey.error}`);
  if (!survey.value.seesFolder)
    return fault(CLUSTER, notSharedText(home), commandIn(notSharedText(home)));
  const cpus = sumOf(machines.value, (machine) => machine.cpus);
  const { whyNoViews } = survey.value;
  const paths =
    whyNoViews === null ? 'projects at their own paths' : `projects at other paths (${whyNoViews})`;
  return pass(CLUSTER, `Slurm offers ${cpus} CPUs, and a job there sees ${home}, and ${paths}`);
}
