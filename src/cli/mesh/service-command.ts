import { Option } from 'commander';
import {
  MeshError,
  messageOf,
  cliCommand,
  countOf,
  type NodeId,
  nothingChanged,
} from '../../util/index.ts';
import {
  checkSettings,
  ensureDaemon,
  isDefaultHome,
  settingsOfEnv,
} from '../../client/daemon-control.ts';
import { linkNotices } from '../../client/link-reports.ts';
import { noteWishOfFailedCommand, noteWishOfService } from '../../client/network-wish.ts';
import { stableSearchPath, SystemService } from '../../client/system-service.ts';
import { killsAtLogout, ownerOfProcess } from '../../platform/machine/logind.ts';
import { ownAccount } from '../../platform/own-account.ts';
import type { Upkeep } from '../../protocol/mesh/upkeep.ts';
import { quote } from '../argument-bytes.ts';
import {
  askDaemon,
  type CliCommand,
  type CliContext,
  nullIfDown,
  withApi,
} from '../command-context.ts';
import { marked, printAnswer } from '../output/print.ts';
import { withRestartLock } from '../../client/restart-lock.ts';
import { handOver, type HandOver, runnerNotices } from './restart-command.ts';

/** A command such as `up` starts the daemon in the background. */
type StartedBy = 'the service' | 'a command' | 'a terminal or supervisor';
type StartedWith = Pick<HandOver, 'flags' | 'env'>;

type Installed = { readonly changed: boolean; readonly jobs: number };

interface InstallOptions {
  readonly system?: boolean;
  readonly force?: boolean;
  /** Refuses a service that would end at logout, since a daemon without one mostly lasts longer. */
  readonly lasting?: boolean;
}

/** What `add` asks of the other machine, which runs the same build by then. */
export interface Outlook {
  /** Null if a service or a supervisor of the user's looks after the daemon. */
  readonly ends_with: 'logout' | 'reboot' | null;
  readonly can_install: boolean;
}

const ENDS_OF_LIVES: Readonly<Record<Upkeep['life'], Outlook['ends_with']>> = {
  from_boot: null,
  // A Mac's service belongs to the login at its screen, and can have no other.
  from_login_at_screen: null,
  not_lingering: 'logout',
  killed_at_logout: 'logout',
  not_enabled: 'reboot',
  by_hand: 'reboot',
  by_hand_until_logout: 'reboot',
};

export function addServiceCommand(program: CliCommand): void {
  const service = program
    .subcommand('service', "start this node's daemon with the machine, by systemd or launchd")
    .example('meshwork service install')
    .ifItFails(async (home, words) =>
      words.includes('install') ? noteWishOfFailedCommand(home, words) : null,
    );
  service
    .subcommand('install', 'start the daemon at boot or login; if it runs already, its jobs run on')
    .option(
      '--system',
      'install it for the whole machine: the daemon runs as root; only root may do this',
    )
    .option('--force', 'replace a unit that was changed by hand')
    .addOption(new Option('--lasting', 'internal: given by `add`').hideHelp())
    .example('meshwork service install')
    .runs(installCommand);
  service
    .subcommand('uninstall', 'remove the service; the daemon and its jobs run on')
    .option('--force', 'remove a unit that was changed by hand')
    .example('meshwork service uninstall')
    .runs(uninstallCommand);
  service
    .subcommand('status', 'show whether the service is installed, enabled and running', {
      isDefault: true,
    })
    .addOption(new Option('--outlook', 'internal: given by `add`').hideHelp())
    .example('meshwork service status --json')
    .runs(async (context, { outlook }: { readonly outlook?: boolean }) =>
      outlook === true
        ? printAnswer(context, await outlookOf(context), [])
        : statusCommand(context),
    );
}

/**
 * `service install`: lets the service run the daemon from now on. If the daemon must restart, its
 * jobs go on.
 */
async function installCommand(
  context: CliContext,
  { system = false, force = false, lasting = false }: InstallOptions,
): Promise<void> {
  await noteWishOfService(context.home);
  const service = new SystemService(context.home, system ? 'system' : 'user');
  await requireInstallable(context, service, system);
  if (!force) service.requireOwnFile();
  await checkSettings(context.home, {});
  service.requireDiskSpace();

  const startedBy = await whoStartedDaemon(context, service);
  if (startedBy === 'a terminal or supervisor') {
    const text = 'the daemon runs in the foreground, in a terminal or under a supervisor of yours';
    throw nothingChanged('refused', text, 'End it there, then install the service');
  }

  if (lasting) await requireLingering(service);

  const wasInstalled = service.isInstalled;
  const isCurrent =
    wasInstalled && (await service.isCurrent({ cliPath: context.cliPath, path: searchPath() }));
  if (isCurrent && startedBy === 'the service' && (await service.host.state()).enabled) {
    const summary = 'the service is installed already, and nothing had to change';
    return finishInstall(context, service, summary, { changed: false, jobs: 0 });
  }

  let jobs = 0;
  if (startedBy === null) await writeAndStart(context, service, null, wasInstalled);
  else jobs = await restartAsService(context, service, wasInstalled);

  const summary = `${wasInstalled ? 'renewed' : 'installed'} the service ${service.file}`;
  await finishInstall(context, service, summary, { changed: true, jobs });
}

/** @returns how many jobs run on */
function restartAsService(
  context: CliContext,
  service: SystemService,
  wasInstalled: boolean,
): Promise<number> {
  return withRestartLock(context.home, async () => {
    const handedOver = await withApi(context.connect, handOver);
    await writeAndStart(context, service, handedOver, wasInstalled);
    return handedOver.jobs_running;
  });
}

async function requireLingering(service: SystemService): Promise<void> {
  const refusal = await service.host.requestStartAtBoot();
  if (refusal === null) return;
  const text = `lingering was refused (${refusal.replace(/\.$/, '')}), and without it a service ends at logout`;
  const remedy = `Run \`sudo loginctl enable-linger ${quote(ownAccount().name)}\` there, then \`add\` with \`--service\` here`;
  throw new MeshError('refused', `${text}. ${remedy}`);
}

const searchPath = (): string => process.env['PATH'] ?? '';

/**
 * Writes the service and has it start the daemon. If that fails, the service is removed or restored,
 * and the earlier daemon is started again.
 * @param handedOver what the earlier daemon has handed over; null if none ran
 */
async function writeAndStart(
  context: CliContext,
  service: SystemService,
  handedOver: HandOver | null,
  wasInstalled: boolean,
): Promise<void> {
  const restore = wasInstalled ? service.snapshot() : null;
  try {
    await service.write({ ...startOf(context, service, handedOver), path: searchPath() });
    await startDaemon(context, service);
  } catch (error) {
    await service.host.stop();
    await (restore === null ? service.remove() : restore());
    if (handedOver !== null) await startDaemon(context, handedOver);

    const code = error instanceof MeshError ? error.code : 'io';
    const state = wasInstalled ? 'The service is as it was' : 'No service was installed';
    const after = handedOver === null ? '' : ', and the daemon runs again';
    throw new MeshError(code, `${messageOf(error).replace(/\.$/, '')}. ${state}${after}`, error);
  }
}

/** How the service starts the daemon: as the earlier daemon was started, if one ran. */
const startOf = ({ cliPath }: CliContext, service: SystemService, handedOver: HandOver | null) =>
  handedOver === null
    ? { cliPath, env: { ...service.env, ...settingsOfEnv(process.env) } }
    : { cliPath, flags: handedOver.flags, env: handedOver.env };

/** @throws MeshError `refused` with what to do instead */
async function requireInstallable(
  context: CliContext,
  service: SystemService,
  isSystem: boolean,
): Promise<void> {
  if (isSystem && service.scope === 'user') {
    const text = `this node has a service of your account already, ${service.file}`;
    throw nothingChanged('refused', text, `Run \`${cliCommand('service uninstall')}\` first`);
  }
  if (service.scope === 'system' && process.getuid?.() !== 0) {
    const text = 'only root may install a service of the whole machine';
    const remedy = `That node has a MESHWORK_HOME of its own: \`sudo ${ownProgram(context)} service install --system\``;
    throw nothingChanged('refused', text, remedy);
  }

  const problem = await service.host.whyUnusable();
  if (problem === null) return;
  const text = `${service.host.manager} can't start this node here (${problem.replace(/\.$/, '')})`;
  const remedy = `With cron, \`crontab -e\` and this line do the same: ${await crontabLine(context)}`;
  throw nothingChanged('refused', text, remedy);
}

/** The words that start this program without the help of a PATH. */
const ownProgram = ({ cliPath }: CliContext): string =>
  [process.execPath, cliPath].map(quote).join(' ');

async function crontabLine(context: CliContext): Promise<string> {
  const settings = await askDaemon(context.connect, 'settings', {}).catch(nullIfDown);
  const path = `PATH=${quote(stableSearchPath(searchPath()))}`;
  const up = ['--home', quote(context.home.path), 'up', ...(settings?.flags ?? []).map(quote)];

  // In a crontab, `%` begins a new line.
  return ['@reboot', path, ownProgram(context), ...up].join(' ').replaceAll('%', '\\%');
}

/** Null if no daemon runs. */
function whoStartedDaemon(context: CliContext, service: SystemService): Promise<StartedBy | null> {
  return withApi(context.connect, async (api) => {
    if (service.isInstalled && (await service.host.state()).pid === api.daemon.pid)
      return 'the service';
    return (await api.call('settings', {})).detached === false
      ? 'a terminal or supervisor'
      : 'a command';
  }).catch(nullIfDown);
}

async function startDaemon(
  { home, cliPath }: CliContext,
  { flags, env }: StartedWith,
): Promise<number> {
  const { api } = await ensureDaemon(home, { cliPath, flags, env });
  api.close();
  return api.daemon.pid;
}

async function finishInstall(
  context: CliContext,
  service: SystemService,
  summary: string,
  { changed, jobs }: Installed,
): Promise<void> {
  const bootRefusal = await service.host.requestStartAtBoot();
  const startsAt = await service.startsAt();

  const ofDaemon = await withApi(context.connect, async (api) => [
    ...(await linkNotices(api)),
    ...(await runnerNotices(api)),
  ]).catch((error: unknown) => [`the links could not be checked: ${messageOf(error)}`]);
  const noLingering = `without lingering the daemon starts when you log in and ends when you log out, with its jobs: \`sudo loginctl enable-linger $USER\` lets it start at boot (${bootRefusal})`;
  const notices = ofDaemon.concat(
    bootRefusal === null ? [] : noLingering,
    service.upgradeWarning ?? [],
  );

  const { pid } = await service.host.state();
  const runs = pid === null ? '' : `, and runs it now (pid ${pid})`;
  const jobsRunOn = jobs === 0 ? '' : `; ${countOf(jobs, 'job runs', 'jobs run')} on`;
  printAnswer(
    context,
    { changed, ...serviceFacts(service), starts_at: startsAt, daemon_pid: pid, notices },
    [`${summary}: it starts the daemon at ${startsAt}${runs}${jobsRunOn}`, ...marked(notices)],
  );
}

const serviceFacts = (service: SystemService) => ({
  installed: service.isInstalled,
  manager: service.host.manager,
  scope: service.scope,
  file: service.file,
});

async function stopAndRemove(service: SystemService): Promise<void> {
  await service.host.stop();
  await service.remove();
}

/** @returns the pid of the next daemon */
function restartWithoutService(context: CliContext, service: SystemService): Promise<number> {
  return withRestartLock(context.home, async () => {
    const handedOver = await withApi(context.connect, handOver);
    await stopAndRemove(service);
    return startDaemon(context, handedOver);
  });
}

function daemonAfterRemoval(restartedPid: number | null, wasRunning: boolean): string {
  if (restartedPid !== null)
    return `the daemon runs on without it (pid ${restartedPid}), until it ends or the machine does`;
  return wasRunning
    ? 'the daemon runs on, as it was not the service that ran it'
    : 'no daemon runs, and none is started with the machine any more';
}

/**
 * `service uninstall`: a daemon that the service ran is restarted without the service. Its jobs
 * keep running.
 */
async function uninstallCommand(
  context: CliContext,
  { force: isForced = false }: InstallOptions,
): Promise<void> {
  const service = new SystemService(context.home);
  if (!isForced)
    service.requireOwnFile(`\`${cliCommand('service uninstall --force')}\` removes it`);
  if (!service.isInstalled && !service.hasForeignFile)
    return printAnswer(context, { removed: false, daemon_pid: null }, ['no service is installed']);

  const { file } = service;
  const startedBy = await whoStartedDaemon(context, service);
  const lingers =
    service.scope === 'user' &&
    service.host.manager === 'systemd' &&
    (await service.host.startsAtBoot());

  let restartedPid: number | null = null;
  if (startedBy === 'the service') restartedPid = await restartWithoutService(context, service);
  else await stopAndRemove(service);

  const after = daemonAfterRemoval(restartedPid, startedBy !== null);
  const lines = [`removed the service ${file}: ${after}`];
  const notices = restartedPid === null ? [] : await withApi(context.connect, runnerNotices);
  if (restartedPid !== null && (await isLoginKilled()))
    notices.push('this machine ends the daemon and its jobs when you log out');
  lines.push(...marked(notices));
  if (lingers)
    lines.push(
      'lingering stays on for other services of yours; `loginctl disable-linger` turns it off',
    );
  printAnswer(context, { removed: true, file, daemon_pid: restartedPid, notices }, lines);
}

async function outlookOf(context: CliContext): Promise<Outlook> {
  const service = new SystemService(context.home);
  const canInstall = (await service.host.whyUnusable()) === null;
  return { ends_with: await endOfDaemon(context, service), can_install: canInstall };
}

async function endOfDaemon(
  context: CliContext,
  service: SystemService,
): Promise<Outlook['ends_with']> {
  if ((await whoStartedDaemon(context, service)) === 'a terminal or supervisor') return null;
  const { life } = await withApi(context.connect, async (api) =>
    api.call('upkeep', { node: (await api.call('status', {})).local_node as NodeId }),
  );
  return ENDS_OF_LIVES[life];
}

/** Whether a daemon that this process starts without the service is killed at logout. */
const isLoginKilled = async (): Promise<boolean> =>
  ownerOfProcess() === 'login' && killsAtLogout(ownAccount().name);

async function statusCommand(context: CliContext): Promise<void> {
  const service = new SystemService(context.home);
  const { enabled, pid } = service.isInstalled
    ? await service.host.state()
    : { enabled: false, pid: null };
  const startsAt = enabled ? await service.startsAt() : null;
  const hasOwnFile = service.isInstalled && !service.hasForeignFile;
  const runsThisProgram = hasOwnFile ? await service.startsProgram(context.cliPath) : null;

  const document = {
    ...serviceFacts(service),
    enabled,
    running: pid !== null,
    daemon_pid: pid,
    starts_at: startsAt,
    changed_by_hand: service.hasForeignFile,
    runs_this_program: runsThisProgram,
  };

  const install = `\`${cliCommand('service install')}\``;
  if (!service.isInstalled) {
    const where = isDefaultHome(context.home) ? '' : ` for ${context.home.path}`;
    const line = `not installed${where}: ${install} has the daemon start with the machine`;
    return printAnswer(context, document, [line]);
  }

  const upOrRestart = `\`${cliCommand(pid === null ? 'up' : 'restart')}\``;
  const lines = [
    `installed: ${service.file}${service.hasForeignFile ? ', changed by hand' : ''}`,
    enabled
      ? `enabled: starts the daemon at ${startsAt}`
      : `not enabled: ${install} has it start again`,
    pid === null ? `not running: ${upOrRestart} starts it` : `running: pid ${pid}`,
  ];
  if (runsThisProgram === false)
    lines.push(`! it starts another program than this one: ${upOrRestart} changes that`);
  printAnswer(context, document, lines);
}
